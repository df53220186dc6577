//! The fleet file, which describes what is monitored, from where, and who is alerted.
//!
//! [`parse_fleet`] first parses the individual keys and then validates the rules that span several
//! entries, so every [`Fleet`] that it returns is valid. To validate a fleet that was built or
//! modified in code, serialize it with `Fleet::to_json` and parse the result.

use std::path::PathBuf;
use std::sync::Arc;

use crate::base::hint;
use crate::base::secret::Environment;
use crate::base::text::list_if_any;
use crate::base::time_zone::Zone;
use crate::base::units::pluralize;
use crate::config::parse_context::locate_problems;
use crate::config::schema::{Entry, Keys, members_of};
use crate::config::unknown_keys::parse_with_advice;
use crate::config::{
    AGENTS_MAX, ALERTS_MAX, EXPORTS_MAX, INTERVAL_DEFAULT, MAINTENANCE_MAX, RETRIES_DEFAULT,
    TARGETS_MAX, TIMEOUT_DEFAULT,
};
use crate::model::alert::AlertRule;
use crate::model::influx::ExportRule;
use crate::model::maintenance::{GROUP, Maintenance};
use crate::model::script::{SCRIPT_TIMEOUT, Script};
use crate::model::{DownWhen, Name, ProbeSettings, SettingsInterner, Target, Want};

pub(crate) mod agents;
mod assignment;
mod catalogue;
mod check_summary;
mod check_warnings;
mod credentials;
mod dependencies;
mod diff;
pub(crate) mod edit;
pub(crate) mod groups;
mod heartbeats;
mod import;
mod maintenance;
pub(crate) mod naming;
mod receivers;
mod rules;
pub(crate) mod settings;
mod spellings;
mod target_address;
pub(crate) mod targets;
mod validate;
mod written_secrets;
mod zones;

pub use crate::config::Problem;
pub use agents::KeyRule;
pub(crate) use agents::{BUILT_IN, Contact, FleetAgent, missing_key_message};
pub(crate) use assignment::{Location, Outcome, Placements, Sighting};
pub(crate) use catalogue::Catalogue;
pub(crate) use catalogue::{
    AgentNames, CatalogueTarget, FORGOTTEN, LaterEdits, MaintenancePeriod, Match, Matcher, Probing,
    RevisionKind, TargetId, former_name,
};
pub(crate) use groups::{FleetGroup, Selection};
pub(crate) use import::{
    Check, DisabledRows, List, NO_PORT, RowTraits, USES_UDP, is_header_row, is_json, parse_list,
};
pub(crate) use import::{Service, SkipReason, parse_service_list};
pub(crate) use settings::{Defaults, PageSettings, Settings};
pub(crate) use target_address::{
    SCHEMES_HINT, UDP_PORTS, default_name_for, has_udp_scheme, parse_typed_address,
    require_interface, unspoken_scheme, url_problem,
};
pub(crate) use targets::FleetTarget;
pub(crate) use written_secrets::WrittenSecrets;

/// The contents of a fleet file.
#[derive(Debug, Clone, PartialEq)]
pub struct Fleet {
    pub(crate) comment: Option<String>,
    /// The time zone in which times are displayed and parsed. `None` means UTC.
    pub(crate) zone: Option<Zone>,
    /// The active agents. The built-in agent comes last, unless the file lists it explicitly.
    pub(crate) agents: Vec<FleetAgent>,
    /// Agents that were invited but have not joined yet. They take no part in monitoring.
    pub(crate) invited: Vec<FleetAgent>,
    pub(crate) defaults: Defaults,
    pub(crate) groups: Vec<FleetGroup>,
    pub(crate) targets: Vec<FleetTarget>,
    pub(crate) maintenance: Vec<Maintenance>,
    pub(crate) alerts: Vec<AlertRule>,
    pub(crate) export: Vec<ExportRule>,
    pub(crate) page: PageSettings,
    /// The directory against which relative paths in the file are resolved.
    pub(crate) base: PathBuf,
    /// The history of changes to the fleet, needed to evaluate old results with the names and rules
    /// that applied at the time. It is empty until the fleet is loaded together with a data
    /// directory.
    pub(crate) catalogue: Arc<Catalogue>,
    /// Whether the catalogue's current targets are still those of another fleet file.
    pub(crate) is_other_file: bool,
}

impl Default for Fleet {
    /// Returns the equivalent of an empty fleet file: the built-in agent and no targets.
    fn default() -> Fleet {
        Fleet {
            comment: None,
            zone: None,
            agents: vec![FleetAgent::built_in()],
            invited: Vec::new(),
            defaults: Defaults::default(),
            groups: Vec::new(),
            targets: Vec::new(),
            maintenance: Vec::new(),
            alerts: Vec::new(),
            export: Vec::new(),
            page: PageSettings::default(),
            base: PathBuf::new(),
            catalogue: Arc::default(),
            is_other_file: false,
        }
    }
}

impl Entry for Fleet {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.always(&["targets"]);
        keys.comment(&mut self.comment);
        keys.describe("the time zone of the times that people read and type; by default UTC");
        keys.text::<Zone>("zone", &mut self.zone, zones::ZONE_EXPECTED);
        self.visit_agent_keys(keys);
        keys.describe("default settings for targets and agents");
        keys.object("defaults", &mut self.defaults);
        keys.describe("groups of targets, and the agents that probe them");
        keys.entries("groups", &mut self.groups, AGENTS_MAX);
        keys.describe("what to probe. Shorthand: `\"NAME HOST:PORT\"`, `\"HOST:PORT\"`, or a URL");
        keys.entries("targets", &mut self.targets, TARGETS_MAX);
        keys.describe("windows in which targets are silenced");
        keys.entries("maintenance", &mut self.maintenance, MAINTENANCE_MAX);
        keys.describe("the receivers of alerts");
        keys.entries("alerts", &mut self.alerts, ALERTS_MAX);
        keys.describe("time-series databases that receive every result");
        keys.entries("export", &mut self.export, EXPORTS_MAX);
        keys.describe("the title of the status page, and the targets that it hides");
        keys.object("page", &mut self.page);
    }
}

/// Parses and validates a fleet file. `rule` determines whether agents on non-loopback addresses
/// must have an authentication key.
///
/// # Errors
///
/// Returns the problems found in individual settings and in the targets' names. If there are none,
/// returns any other problems that involve several entries.
pub fn parse_fleet(text: &[u8], rule: KeyRule) -> Result<Fleet, Vec<Problem>> {
    let mut fleet = parse_with_advice(text, spellings::read_fleet)?;
    fleet.derive_targets();
    fleet.imply_built_in_agent();
    fleet.inherit_window_zones();
    let problems = validate::validate(&fleet, rule);
    if !problems.is_empty() {
        return Err(locate_problems(text, problems));
    }
    // Assign only now, so that the rules never make a valid file invalid.
    fleet.assign(None);
    Ok(fleet)
}

/// Lays out the top-level keys of a fleet file and their JSON values.
fn format_file<'k>(top_level: impl Iterator<Item = (&'k str, String)>) -> String {
    let mut members = Vec::new();
    for (name, json) in top_level {
        let label = format!("  {:<11} ", format!("\"{name}\":"));
        // Indent after every newline. This can't alter a string value, because newlines inside
        // strings are escaped.
        let indented_newline = format!("\n{:1$}", "", label.len() + 2);
        members.push(label + &json.replace('\n', &indented_newline));
    }
    format!("{{\n{}\n}}\n", members.join(",\n"))
}

impl Fleet {
    /// Parses or serializes the `agents` and `local` keys, which together determine
    /// [`Fleet::agents`].
    ///
    /// The built-in agent is active if the file has no `agents` list or sets `"local": true`. When
    /// serializing, it is included in `agents` only if it has settings of its own.
    fn visit_agent_keys(&mut self, keys: &mut Keys<'_, '_>) {
        // First convert `self.agents` to the values of the `agents` and `local` keys. These values
        // are what gets written when this function is used for serializing.
        self.agents.retain(|agent| *agent != FleetAgent::implied());
        let count = self.agents.len();
        self.agents.retain(|agent| *agent != FleetAgent::built_in());
        let has_built_in = self.agents.len() < count;
        let (mut listed, mut local) = match (has_built_in, self.agents.is_empty()) {
            (true, true) => (None, None),
            (true, false) => (Some(std::mem::take(&mut self.agents)), Some(true)),
            (false, _) => (Some(std::mem::take(&mut self.agents)), None),
        };

        keys.describe("where to probe from. Without it, only the manager probes, as `local`");
        keys.entries("agents", &mut listed, AGENTS_MAX);
        keys.describe("whether the manager also probes when there are `agents`");
        keys.flag("local", &mut local);

        // Rebuild `self.agents` from `listed` and `local`. When parsing, the `keys` calls above
        // have overwritten both with the values from the file.
        let wants_built_in = local.unwrap_or(listed.is_none());
        self.agents = listed.unwrap_or_default();
        if wants_built_in && !self.has_built_in_agent() {
            self.agents.push(FleetAgent::built_in());
        }
    }

    /// Serializes the fleet with one agent or target per line and a trailing newline. The output is
    /// deterministic and round-trips through [`parse_fleet`].
    pub(crate) fn to_json(&self) -> String {
        format_file(members_of(self))
    }

    pub(crate) fn target(&self, name: &Name) -> Option<&FleetTarget> {
        self.targets.iter().find(|target| target.name == *name)
    }

    /// Returns the active agent called `name`.
    pub(crate) fn agent(&self, name: &Name) -> Option<&FleetAgent> {
        self.agents.iter().find(|agent| agent.name == *name)
    }

    pub(crate) fn has_built_in_agent(&self) -> bool {
        self.agents.iter().any(FleetAgent::is_built_in)
    }

    /// Returns whether any active agent is a program of its own, and not built into the manager.
    pub(crate) fn has_separate_agents(&self) -> bool {
        !self.agents.iter().all(FleetAgent::is_built_in)
    }

    /// Returns the group called `name`, if it has agents.
    pub(crate) fn site_group(&self, name: &Name) -> Option<&FleetGroup> {
        self.groups.iter().find(|group| group.name == *name && !group.agents.is_empty())
    }

    /// Returns whether an active or invited agent is called `name`.
    pub(crate) fn lists_agent(&self, name: &Name) -> bool {
        self.all_agents().any(|agent| agent.name == *name)
    }

    /// Iterates over the active agents, except a built-in one that is only implied.
    pub(crate) fn declared_agents(&self) -> impl Iterator<Item = &FleetAgent> {
        self.agents.iter().filter(|agent| !agent.is_implied)
    }

    /// Iterates over the targets whose agents the manager has to choose.
    pub(crate) fn targets_to_place(&self) -> impl Iterator<Item = &FleetTarget> {
        self.targets.iter().filter(|target| target.probers().is_none() && !target.is_waiting())
    }

    /// Iterates over the group of each target that has one.
    pub(crate) fn used_groups(&self) -> impl Iterator<Item = &Name> {
        self.targets.iter().filter_map(|target| target.group.as_ref())
    }

    /// Returns whether there is only one agent and no group, so that sites need no mention.
    pub(crate) fn is_single_site(&self) -> bool {
        self.all_agents().filter(|agent| !agent.is_implied).count() == 1
            && self.groups.is_empty()
            && self.targets.iter().all(|target| target.group.is_none())
    }

    /// Returns the number of agents with its noun, or `None` if only the manager probes.
    pub(crate) fn count_agents(&self) -> Option<String> {
        let is_manager_alone = matches!(&self.agents[..], [only] if only.is_built_in());
        (!is_manager_alone).then(|| pluralize(self.agents.len(), "agent"))
    }

    /// Iterates over the active agents, and then the invited ones.
    pub(crate) fn all_agents(&self) -> impl Iterator<Item = &FleetAgent> {
        self.agents.iter().chain(&self.invited)
    }

    /// Moves the agents for which `is_invited` returns true into [`Fleet::invited`], and the rest
    /// into [`Fleet::agents`]. An agent counts as invited until it has joined.
    pub(crate) fn set_invited(&mut self, is_invited: impl Fn(&FleetAgent) -> bool) {
        self.agents.append(&mut self.invited);
        self.agents.sort_by_key(FleetAgent::is_built_in);
        (self.invited, self.agents) = self.agents.drain(..).partition(is_invited);
    }

    /// Removes an agent, along with all references to it in targets and groups. Returns whether the
    /// agent existed. If no agent remains, the built-in agent takes over. A target's quorum
    /// (`down_when`) is lowered if it exceeds the number of remaining agents.
    ///
    /// # Errors
    ///
    /// Fails if this is the only agent of a target or group, or if it is the built-in agent and
    /// there is no other. The fleet is then left unchanged.
    pub(crate) fn remove_agent(&mut self, name: &Name) -> Result<bool, String> {
        if let Some((reason, remedy)) = self.need_for(name) {
            return Err(format!("{reason}: {remedy}"));
        }

        for agents in self.targets.iter_mut().filter_map(|target| target.agents.as_mut()) {
            agents.retain(|agent| agent != name);
        }
        for group in &mut self.groups {
            group.agents.retain(|agent| agent != name);
        }
        self.derive_targets();

        self.agents.retain(|agent| !agent.is_implied);
        let count_before = self.agents.len();
        self.agents.retain(|agent| agent.name != *name);
        let existed = self.agents.len() < count_before;
        if existed && self.agents.is_empty() {
            self.agents.push(FleetAgent::built_in());
        }
        for target in &mut self.targets {
            let agent_count = target.probers().map_or(self.agents.len(), <[Name]>::len);
            if let Some(DownWhen::AtLeast(quorum)) = &mut target.settings.down_when {
                *quorum = (*quorum).min(agent_count.max(1) as u32);
            }
        }
        Ok(existed)
    }

    /// Returns why `agent` can't be removed and how to change that, or `None` if it can be.
    pub(crate) fn need_for(&self, agent: &Name) -> Option<(String, String)> {
        let only_agent = std::slice::from_ref(agent);
        let targets = self.targets.iter().filter(|it| it.agents.as_deref() == Some(only_agent));
        let mut names: Vec<String> = targets.map(|target| target.name.to_string()).collect();
        let groups = self.groups.iter().filter(|group| group.agents == only_agent);
        names.extend(groups.map(|group| format!("{GROUP}{}", group.name)));
        if !names.is_empty() {
            let command = hint::manager("set NAME agents=AGENT");
            let remedy = format!("first choose another agent, with: {command}");
            return Some((format!("only {agent} probes {}", names.join(", ")), remedy));
        }
        let is_only_agent =
            matches!(&self.agents[..], [only] if only.name == *agent && !only.is_implied);
        let remedy = format!("let another one join first, with {}", hint::manager("invite NAME"));
        (is_only_agent && agent.names_built_in())
            .then(|| (format!("{agent} is the only agent"), remedy))
    }

    /// Returns the target's settings, falling back to the fleet's `defaults`.
    fn settings_of(&self, target: &FleetTarget) -> Settings {
        target.effective_settings(self.defaults.settings)
    }

    /// Converts a target to the form that is sent to agents. All defaults are filled in, and an
    /// inherited timeout is capped at the target's interval.
    ///
    /// Environment variables are not expanded, so a check that needs one is disabled.
    pub(crate) fn resolved(&self, target: &FleetTarget) -> Target {
        self.resolved_in(target, &|_| None)
    }

    /// Converts a target to the form that is sent to agents, with all defaults filled in and its
    /// variables expanded from `environment`. The timeout is capped at the interval.
    pub(crate) fn resolved_in(&self, target: &FleetTarget, environment: Environment<'_>) -> Target {
        let settings = self.settings_of(target);
        let interval = settings.interval.unwrap_or(INTERVAL_DEFAULT);
        let mut resolved = ProbeSettings {
            kind: self.kind_with_zone(target),
            interval,
            timeout: TIMEOUT_DEFAULT,
            // Don't retry a port that is expected to be closed.
            retries: match target.want {
                Want::Open => settings.retries.unwrap_or(RETRIES_DEFAULT),
                Want::Refused | Want::Closed => 0,
            },
            family: target.family,
            want: target.want,
            script: Script::default(),
            recheck: self.recheck_of(target),
            redirect_cert: None,
            has_client_defaults: false,
        };
        target.exchange.apply_to(&mut resolved, &target.address, environment);
        let default_timeout =
            if resolved.has_exchange() { SCRIPT_TIMEOUT } else { TIMEOUT_DEFAULT };
        resolved.timeout = settings.timeout.unwrap_or(default_timeout).min(interval);
        Target::new(target.name.clone(), target.address.clone(), resolved)
    }

    /// Returns the targets in file order, with all defaults filled in. A check that needs an
    /// environment variable is disabled.
    pub fn targets(&self) -> impl Iterator<Item = Target> {
        self.targets.iter().map(|target| self.resolved(target))
    }

    /// Returns the targets that `agent` probes, in file order.
    #[cfg(test)]
    pub(crate) fn probed_by(&self, agent: &Name) -> impl Iterator<Item = &FleetTarget> {
        self.targets.iter().filter(|target| target.probed_by(agent))
    }

    /// Returns the targets assigned to `agent`, in their [resolved](Fleet::resolved) form.
    #[cfg(test)]
    pub(crate) fn targets_for(&self, agent: &Name) -> Vec<Target> {
        self.resolve_all(self.probed_by(agent), &|_| None).collect()
    }

    /// Returns the configuration of `agent`: its targets that are not paused, with their variables
    /// expanded.
    #[cfg(test)]
    pub(crate) fn targets_to_send(
        &self,
        agent: &Name,
        environment: Environment<'_>,
    ) -> Vec<Target> {
        self.resolve_all(self.probed_by(agent).filter(|target| !target.paused), environment)
            .collect()
    }

    /// Like [`Fleet::resolved_in`] for each of `entries`. Targets with equal settings share them.
    pub(crate) fn resolve_all<'f>(
        &self,
        entries: impl Iterator<Item = &'f FleetTarget>,
        environment: Environment<'_>,
    ) -> impl Iterator<Item = Target> {
        let mut interner = SettingsInterner::default();
        entries.map(move |entry| {
            let mut target = self.resolved_in(entry, environment);
            interner.intern(&mut target);
            target
        })
    }

    /// Returns the path of the agent's key file as written in the fleet file, falling back to the
    /// one in `defaults`. The built-in agent has no key.
    pub(crate) fn key_file_of<'a>(&'a self, agent: &'a FleetAgent) -> Option<&'a str> {
        if agent.is_built_in() {
            return None;
        }
        agent.key_file.as_deref().or(self.defaults.key_file.as_deref())
    }

    /// Returns whether `target` is assigned to any active agent.
    pub(crate) fn is_probed(&self, target: &FleetTarget) -> bool {
        self.agents.iter().any(|agent| target.probed_by(&agent.name))
    }

    /// Returns a warning if the fleet has targets but no agent to probe them.
    pub(crate) fn no_agent_warning(&self) -> Option<String> {
        let is_unprobed = self.agents.is_empty() && !self.targets.is_empty();
        is_unprobed.then(|| "there is no agent to probe the targets".to_string())
    }

    /// Like [`Fleet::no_agent_warning`], but also warns about individual targets that no agent
    /// probes. This happens if a target's `agents` list is empty, or names only agents that have
    /// yet to join. Targets that wait for their group's agent have a warning of their own.
    pub(crate) fn unprobed_warning(&self) -> Option<String> {
        const NAMED_MAX: usize = 20;
        if self.agents.is_empty() {
            return self.no_agent_warning();
        }
        let active = self.targets.iter().filter(|target| !target.paused && !target.is_waiting());
        let unprobed = active.filter(|target| !self.is_probed(target));
        let names = list_if_any(unprobed.map(|target| &target.name), NAMED_MAX)?;
        Some(format!("there is no agent to probe {names}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_without_an_agent_are_named() {
        let text = r#"{"local":true,"agents":[{"name":"attic","dials_in":true}],"targets":[
            {"name":"db","address":"db:1","agents":[]},
            {"name":"nas","address":"nas:1","agents":["attic"]},
            {"name":"web","address":"web:1"}]}"#;
        let mut fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        assert_eq!(fleet.unprobed_warning().unwrap(), "there is no agent to probe db");
        fleet.set_invited(|agent| !agent.is_built_in());
        assert_eq!(fleet.unprobed_warning().unwrap(), "there is no agent to probe db, nas");
        fleet.targets.drain(..2);
        assert_eq!(fleet.unprobed_warning(), None);
    }
}
