//! What the menu finds on this host: fleet files, and an agent that has no manager yet.

use std::io;
use std::path::Path;

use super::{Console, Menu, add_line};
use crate::base::sort::CompactSort;
use crate::base::{hint, json};
use crate::manager::command::control_client::FREE_AGENT;
use crate::manager::fleet_file;
use crate::model::config::edit::{Section, Selector, Setting};
use crate::model::config::{BUILT_IN, Contact, Fleet, FleetAgent, KeyRule, parse_fleet};
use crate::sys::files;

/// An agent's default listening address.
pub(super) const AGENT_LISTENS_ON: &str = "127.0.0.1:65432";
/// Maximum number of JSON files to read in search of fleet files.
const INSPECTED_FILES_MAX: usize = 200;

/// Returns the names of the fleet files in `dir`, including those with invalid settings.
pub(super) fn fleet_files(dir: &Path) -> Vec<String> {
    let mut names = files::list_dir(dir).unwrap_or_default();
    names.retain(|name| name.ends_with(".json") && dir.join(name).is_file());
    names.compact_sort();
    names.truncate(INSPECTED_FILES_MAX);
    names.retain(|name| {
        let bytes = fleet_file::read_bytes(&dir.join(name)).unwrap_or_default();
        json::parse(&bytes).is_ok_and(|value| value.get("targets").is_some())
            || parse_fleet(&bytes, KeyRule::Waived).is_ok_and(|fleet| fleet != Fleet::default())
    });
    names
}

impl Menu<'_> {
    /// Looks for an agent on this host that has no manager yet and isn't in `fleet`. Returns a name
    /// for it that the fleet doesn't use.
    fn find_waiting_agent(&self, fleet: &Fleet) -> Option<String> {
        let is_listed = |agent: &FleetAgent| {
            matches!(&agent.contact, Contact::Dial(address)
                if address.is_loopback() && AGENT_LISTENS_ON.ends_with(&format!(":{}", address.port)))
        };
        if fleet.all_agents().any(is_listed) {
            return None;
        }
        let found = (self.ask)(&[FREE_AGENT, AGENT_LISTENS_ON]).ok()?;
        let mut name = found.split(' ').nth(1)?.to_string();
        while name == BUILT_IN || fleet.all_agents().any(|agent| agent.name.as_str() == name) {
            name += "-2";
        }
        Some(name)
    }

    /// Makes the new fleet at `path` use the waiting agent, if there is one, instead of the built-in one.
    /// Returns the line that tells the user about it.
    pub(super) fn adopt_waiting_agent(&self, path: &Path) -> Option<String> {
        let name = self.find_waiting_agent(&fleet_file::read(path).unwrap_or_default())?;
        let adopted = fleet_file::change(path, self.key_rule, |fleet| {
            fleet.agents.retain(|agent| !agent.is_built_in());
            add_line(fleet, &format!("agent {name} {AGENT_LISTENS_ON}"))
        });
        adopted.is_ok().then(|| format!("{} It will probe these targets.", found(&name)))
    }

    /// Offers to add the waiting agent, if there is one, to the loaded fleet. A script doesn't
    /// expect a question, so it only gets the command.
    pub(super) fn offer_waiting_agent(&self, console: &mut Console<'_>) -> io::Result<()> {
        let fleet = fleet_file::read(&self.fleet_path()).ok();
        let Some(name) = fleet.and_then(|fleet| self.find_waiting_agent(&fleet)) else {
            return Ok(());
        };
        console.print_line(&found(&name))?;
        if !self.confirms {
            let command = hint::manager(&format!("set agent:{name} address={AGENT_LISTENS_ON}"));
            return console.print_line(&format!("To probe from it too, type: {command}"));
        }
        if console.confirm("Probe from it too?")? {
            let agent = Selector::new(Section::Agent, &name);
            console
                .print_outcome(self.set(&agent, &[Setting::new("address", AGENT_LISTENS_ON)]))?;
        }
        Ok(())
    }
}

fn found(name: &str) -> String {
    format!("Found the unused agent {name} on this host.")
}
