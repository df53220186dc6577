//! Gives a fleet the agent that runs on this host, so that results are saved while the manager is away.
//!
//! That agent is either *waiting* at the default address without a manager, or in use by the fleet
//! file that is about to be replaced. Whether the user is asked depends on the [`Occasion`] and the fleet:
//!
//! | | a fleet without agents | a fleet with agents |
//! |---|---|---|
//! | a new file | adopts it | adopts it |
//! | a loaded file | is offered it | is offered it, with no as the default |
//! | item 3 | is offered it | |
//!
//! A waiting agent may also be one that the fleet expects at another port. The menu then offers to
//! correct that. A script gets no offers, so it never changes a file that it only loads.

use std::io;
use std::path::Path;

use super::{Console, Menu, parse_yes_or_no};
use crate::base::text::{encoding, list_if_any};
use crate::base::units::HostPort;
use crate::base::{hint, json};
use crate::fleet::edit::{Section, Selector, Setting};
use crate::fleet::{Contact, Fleet, FleetAgent};
use crate::manager::board::MAX_LISTED_NAMES;
use crate::manager::command::control_client::FREE_AGENT;
use crate::manager::fleet_file::{self, absolute_path, is_same_file};
use crate::model::Name;

/// An agent's default listening address.
pub(super) const AGENT_LISTENS_ON: &str = "127.0.0.1:65432";

/// Why the menu looks for an agent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Occasion {
    Created,
    Loaded,
    /// The user has chosen item 3.
    Results,
}

/// What the user is asked about an agent.
#[derive(Clone, Copy)]
enum Question {
    TakeOver,
    ProbeToo,
    /// Whether to connect to it at its new address.
    Follow,
}

/// An agent on this host.
struct HostAgent {
    name: Name,
    address: HostPort,
    /// Whether the manager is connected to it.
    is_in_use: bool,
}

impl Menu<'_> {
    /// Like [`Menu::add_host_agent`], for the file that the manager uses already.
    pub(super) fn add_agent_to_current_file(
        &self,
        console: &mut Console<'_>,
        occasion: Occasion,
    ) -> io::Result<()> {
        let path = self.fleet_path();
        if self.add_host_agent(console, &path, occasion)? {
            self.apply_file(&path).or_else(|error| console.print_error(&error))?;
        }
        Ok(())
    }

    /// Adds this host's agent, if there is one, to the fleet file at `path`, which the caller then
    /// loads. Returns whether the file has changed.
    pub(super) fn add_host_agent(
        &self,
        console: &mut Console<'_>,
        path: &Path,
        occasion: Occasion,
    ) -> io::Result<bool> {
        let Ok(fleet) = fleet_file::read(path) else { return Ok(false) };
        let has_agents = fleet.has_separate_agents();
        let missing = self.missing_agents(&fleet);
        let is_needed = !self.is_declined(path) && (!has_agents || !missing.is_empty());
        if occasion == Occasion::Results && !is_needed {
            return Ok(false);
        }
        // If the file in use lacks an agent that is still connected, the user has just removed it.
        let in_use = self.agent_in_use(&fleet).filter(|_| !is_same_file(path, &self.fleet_path()));
        let Some(mut agent) = in_use.or_else(|| self.waiting_agent(&fleet)) else {
            return Ok(false);
        };
        if occasion != Occasion::Created && missing.contains(&agent.name) {
            return self.correct_address(console, path, &agent);
        }
        if occasion == Occasion::Results && has_agents {
            return Ok(false);
        }

        agent.name = unused_name(&fleet, agent.name);
        let found = if agent.is_in_use {
            format!("The agent {} runs on this host.", agent.name)
        } else {
            format!("Found the unused agent {} on this host.", agent.name)
        };
        if occasion == Occasion::Created {
            console.print_line(&format!("{found} It will probe these targets."))?;
        } else {
            console.print_line(&found)?;
            let question = if has_agents { Question::ProbeToo } else { Question::TakeOver };
            if !self.agrees(console, path, &agent, question)? {
                return Ok(false);
            }
        }

        let takes_over = occasion == Occasion::Created || (!has_agents && !enables_built_in(path));
        let added = self.change_file(path, |fleet| {
            add_agent(fleet, &agent, takes_over);
            Ok(())
        });
        if let Err(error) = added {
            return console.print_error(&error).map(|()| false);
        }
        if occasion != Occasion::Created {
            console.print_line(&format!("Added it to {}.", path.display()))?;
        }
        self.mention_targets_with_passwords(console, &fleet)?;
        Ok(true)
    }

    /// Names the targets that a new agent doesn't get, because they have credentials.
    fn mention_targets_with_passwords(
        &self,
        console: &mut Console<'_>,
        fleet: &Fleet,
    ) -> io::Result<()> {
        let kept = fleet.targets.iter().filter(|target| {
            target.has_credentials()
                && target.agents.is_none()
                && target.derived.group_agents.is_none()
        });
        let Some(names) = list_if_any(kept.map(|target| &target.name), MAX_LISTED_NAMES) else {
            return Ok(());
        };
        let process = if self.core.is_some() { "the menu" } else { "it" };
        console.print_line(&format!(
            "Targets with a password stay with the manager, and stop with {process}: {names}"
        ))
    }

    /// Offers to correct the address of `agent`, which the file at `path` has under the same name.
    /// Returns whether the file has changed.
    fn correct_address(
        &self,
        console: &mut Console<'_>,
        path: &Path,
        agent: &HostAgent,
    ) -> io::Result<bool> {
        let HostAgent { name, address, .. } = agent;
        console.print_line(&format!("The agent {name} now listens on {address}."))?;
        if !self.agrees(console, path, agent, Question::Follow)? {
            return Ok(false);
        }
        let entry = Selector::new(Section::Agent, name);
        let setting = [Setting::new("address", &address.to_string())];
        match self.change_file(path, |fleet| Ok(fleet.set(&entry, &setting, None)?)) {
            Ok(_) => Ok(true),
            Err(error) => console.print_error(&error).map(|()| false),
        }
    }

    /// Asks whether the file at `path` is to use `agent`. A script doesn't expect a question, and nobody
    /// wants the same one twice, so they get the command instead.
    fn agrees(
        &self,
        console: &mut Console<'_>,
        path: &Path,
        agent: &HostAgent,
        question: Question,
    ) -> io::Result<bool> {
        if !self.confirms || self.is_declined(path) {
            let command =
                hint::manager(&format!("set agent:{} address={}", agent.name, agent.address));
            return console
                .print_line(&format!("To probe from it, type: {command}"))
                .map(|()| false);
        }
        let (question, is_default) = match question {
            Question::TakeOver => {
                ("Let it probe, and save results while the manager is away?", true)
            }
            Question::ProbeToo => ("Probe from it too?", false),
            Question::Follow => ("Connect to it there?", true),
        };
        let choices = if is_default { "[Y/n]" } else { "[y/N]" };
        let prompt = format!("{question} This rewrites {}. {choices} ", path.display());
        let answer = console.prompt_or_item(&prompt, &[], true, |text| match text {
            "" => Ok(is_default),
            _ => parse_yes_or_no(text),
        })?;
        let is_accepted = answer == Some(true);
        // Somebody who starts item 1 again hasn't decided yet.
        if !is_accepted && console.chosen_item.as_deref() != Some("1") {
            self.without_agent.borrow_mut().push(absolute_path(path));
        }
        Ok(is_accepted)
    }

    fn is_declined(&self, path: &Path) -> bool {
        self.without_agent.borrow().contains(&absolute_path(path))
    }

    /// Returns the agents that `fleet` expects on this host, and that the manager has no contact with.
    fn missing_agents(&self, fleet: &Fleet) -> Vec<Name> {
        let Some(core) = self.core else { return Vec::new() };
        let current = core.fleet();
        let connected = self.connected_agents();
        let is_connected = |agent: &FleetAgent| {
            let same = current.agents.iter().find(|other| other.contact == agent.contact);
            same.is_some_and(|same| connected.contains(&same.name))
        };
        let on_host = fleet.agents.iter().filter(|agent| loopback_address(agent).is_some());
        on_host.filter(|agent| !is_connected(agent)).map(|agent| agent.name.clone()).collect()
    }

    /// Returns the agents that the manager in this process is connected to.
    fn connected_agents(&self) -> Vec<Name> {
        let Some(core) = self.core else { return Vec::new() };
        let now = core.now();
        let agents = core.board().agent_statuses(now);
        agents.into_iter().filter(|agent| agent.is_connected()).map(|agent| agent.name).collect()
    }

    /// Returns an agent that the manager reaches on loopback without a key, unless `next` lists it.
    fn agent_in_use(&self, next: &Fleet) -> Option<HostAgent> {
        let current = self.core?.fleet();
        self.connected_agents().iter().filter_map(|name| current.agent(name)).find_map(|agent| {
            let address = loopback_address(agent)?.clone();
            let is_kept = current.key_file_of(agent).is_none() && !lists(next, &address);
            is_kept.then(|| HostAgent { name: agent.name.clone(), address, is_in_use: true })
        })
    }

    fn waiting_agent(&self, next: &Fleet) -> Option<HostAgent> {
        let address: HostPort = AGENT_LISTENS_ON.parse().ok()?;
        // A second connection from the same manager would replace the first.
        let is_dialled = self.core.is_some_and(|core| lists(&core.fleet(), &address));
        if is_dialled || lists(next, &address) {
            return None;
        }
        let response = (self.ask)(&[FREE_AGENT, AGENT_LISTENS_ON]).ok()?;
        let name = response.split(' ').nth(1)?.parse().ok()?;
        Some(HostAgent { name, address, is_in_use: false })
    }

    /// Says how to start the agents that the fleet expects on this host, and that can't be reached.
    pub(super) fn mention_absent_agents(&self, console: &mut Console<'_>) -> io::Result<()> {
        let Some(core) = self.core else { return Ok(()) };
        let fleet = core.fleet();
        let now = core.now();
        let statuses = core.board().agent_statuses(now);
        for status in &statuses {
            let Some(agent) = fleet.agent(&status.name) else { continue };
            let Some((address, error)) = loopback_address(agent).zip(status.link_error()) else {
                continue;
            };
            let command = start_command(address, fleet.key_file_of(agent).is_some());
            console.print_lines([
                format!("There is no contact with the agent {}: {error}", agent.name),
                format!("If it isn't running, start it in another terminal: {command}"),
            ])?;
        }
        Ok(())
    }

    /// Warns about the agents that the fleet file at `previous_path` had, and that the current one lacks.
    pub(super) fn warn_of_dropped_agents(
        &self,
        console: &mut Console<'_>,
        previous_path: &Path,
        previous: &Fleet,
    ) -> io::Result<()> {
        let Some(core) = self.core.filter(|_| !is_same_file(&self.fleet_path(), previous_path))
        else {
            return Ok(());
        };
        let dropped = dropped_agents(previous, &core.fleet());
        let Some(names) = list_if_any(dropped, MAX_LISTED_NAMES) else { return Ok(()) };
        console.print_lines([
            format!("Warning: the agents that this file lacks stop probing: {names}"),
            format!("To get them back, type 1 and load {} again.", previous_path.display()),
        ])
    }
}

/// Returns the command that starts an agent at a loopback `address`.
fn start_command(address: &HostPort, has_key: bool) -> String {
    let mut options = Vec::new();
    if !AGENT_LISTENS_ON.ends_with(&format!(":{}", address.port)) {
        let listen = address.literal().map_or(address.port.to_string(), |it| it.to_string());
        options.push(format!("--listen {}", hint::quote(&listen)));
    }
    if has_key {
        options.push("--key-file FILE".to_string());
    }
    hint::agent(&options.join(" ")).trim_end().to_string()
}

/// Adds `agent` to `fleet`. If it `takes_over`, the manager stops probing, unless the fleet has
/// settings or targets for the built-in agent.
fn add_agent(fleet: &mut Fleet, agent: &HostAgent, takes_over: bool) {
    let built_in = FleetAgent::built_in();
    let of_targets = fleet.targets.iter().filter_map(|target| target.agents.as_ref());
    let of_groups = fleet.groups.iter().map(|group| &group.agents);
    let is_named = of_targets.chain(of_groups).any(|agents| agents.contains(&built_in.name));
    if takes_over && !is_named {
        fleet.agents.retain(|agent| *agent != built_in);
    }
    fleet.agents.push(FleetAgent::new(agent.name.clone(), Contact::Dial(agent.address.clone())));
}

/// Returns `name`, with a suffix if `fleet` has an agent that is called so.
fn unused_name(fleet: &Fleet, name: Name) -> Name {
    let is_used = name.names_built_in() || fleet.lists_agent(&name);
    match format!("{name}-2").parse() {
        Ok(longer) if is_used => unused_name(fleet, longer),
        _ => name,
    }
}

/// Returns whether the file has the key `local`, which a parsed fleet doesn't tell from the default.
fn enables_built_in(path: &Path) -> bool {
    let bytes = fleet_file::read_bytes(path).unwrap_or_default();
    json::parse(&encoding::decode_json(&bytes).unwrap_or_default())
        .is_ok_and(|document| document.get("local").is_some())
}

/// Returns the names of the agents that `previous` has and `next` lacks, apart from the built-in one.
pub(super) fn dropped_agents(previous: &Fleet, next: &Fleet) -> Vec<Name> {
    let stays = |agent: &FleetAgent| {
        next.all_agents().any(|other| {
            other.name == agent.name
                || (other.contact == agent.contact && agent.contact != Contact::DialsIn)
        })
    };
    let dropped = previous.all_agents().filter(|agent| !agent.is_built_in() && !stays(agent));
    dropped.map(|agent| agent.name.clone()).collect()
}

fn loopback_address(agent: &FleetAgent) -> Option<&HostPort> {
    match &agent.contact {
        Contact::Dial(address) if address.is_loopback() => Some(address),
        _ => None,
    }
}

/// Returns whether `fleet` has the agent at a loopback `address`, however that is spelt.
fn lists(fleet: &Fleet, address: &HostPort) -> bool {
    fleet.all_agents().filter_map(loopback_address).any(|listed| listed.port == address.port)
}
