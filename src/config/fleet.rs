//! The fleet file and its model. What a person may write, key by key, with each key's reading beside
//! its writing; the rules that join keys are in `check`. Whatever [`parse_fleet`] returns is valid; a
//! model built by hand is checked by writing it and reading it again.

use std::path::PathBuf;
use std::sync::Arc;

use super::fields::{Problem, parse, problems_at};
use super::keys::{Entry, Keys, explicit};
use super::{
    AGENTS_MAX, ALERTS_MAX, EXPORTS_MAX, INTERVAL_DEFAULT, MAINTENANCE_MAX, RETRIES_DEFAULT,
    TARGETS_MAX, TIMEOUT_DEFAULT,
};
use crate::alert::AlertRule;
use crate::influx::ExportRule;
use crate::model::{Name, Target, Terms, TermsSeen, Want};
use crate::muted::{GROUP, Maintenance};
use crate::script::PATIENCE;

mod agents;
mod changes;
mod edits;
mod groups;
mod list;
mod maintenance;
mod problems;
mod receivers;
mod rules;
mod settings;
mod targets;
mod written;

pub use agents::{BUILT_IN, Contact, FleetAgent, KeyRule, key_needed};
pub use edits::{Edits, NameHistory};
pub use groups::{FleetGroup, Part};
pub use list::{Lack, Service, rows};
pub use settings::{Defaults, PageSettings, Settings};
pub use targets::FleetTarget;
pub use written::name_of;

/// All that is monitored, and from where.
#[derive(Debug, Clone, PartialEq)]
pub struct Fleet {
    pub comment: Option<String>,
    /// The built-in agent stands last, unless the file has it elsewhere.
    pub agents: Vec<FleetAgent>,
    /// Agents that were invited and have not joined yet. Until then they count nowhere.
    pub invited: Vec<FleetAgent>,
    pub defaults: Defaults,
    pub groups: Vec<FleetGroup>,
    pub targets: Vec<FleetTarget>,
    pub maintenance: Vec<Maintenance>,
    pub alerts: Vec<AlertRule>,
    pub export: Vec<ExportRule>,
    pub page: PageSettings,
    /// Where the file's relative paths start.
    pub base: PathBuf,
    pub edits: Arc<Edits>,
}

impl Default for Fleet {
    /// What an empty file says: the built-in agent, and nothing to probe.
    fn default() -> Fleet {
        Fleet {
            comment: None,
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
            edits: Arc::default(),
        }
    }
}

impl Entry for Fleet {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.always(&["targets"]);
        keys.comment(&mut self.comment);
        self.agents(keys);
        keys.means("settings for all targets and agents without their own");
        keys.object("defaults", &mut self.defaults);
        keys.means("what belongs together: the agents of groups of targets");
        keys.entries("groups", &mut self.groups, AGENTS_MAX);
        keys.means("what to probe. Short: `\"NAME HOST:PORT\"`, `\"HOST:PORT\"`, or a URL");
        keys.entries("targets", &mut self.targets, TARGETS_MAX);
        keys.means("when targets are muted");
        keys.entries("maintenance", &mut self.maintenance, MAINTENANCE_MAX);
        keys.means("who is notified");
        keys.entries("alerts", &mut self.alerts, ALERTS_MAX);
        keys.means("time-series databases that get every result");
        keys.entries("export", &mut self.export, EXPORTS_MAX);
        keys.means("the title of the status page, and what it hides");
        keys.object("page", &mut self.page);
    }
}

/// Reads a fleet file. Errors: all problems of single keys, else those of rules that join keys. `rule`
/// says whether an agent beyond loopback without a key is one of them.
pub fn parse_fleet(text: &[u8], rule: KeyRule) -> Result<Fleet, Vec<Problem>> {
    let mut fleet: Fleet = parse(text, |spot| spot.entry())?;
    fleet.join_groups();
    let found = problems::problems(&fleet, rule);
    if found.is_empty() { Ok(fleet) } else { Err(problems_at(text, found)) }
}

impl Fleet {
    /// The agents. The built-in one probes when there is no list, and beside the others when `"local"`
    /// says so. It has an entry only if that says more.
    fn agents(&mut self, keys: &mut Keys<'_, '_>) {
        let count = self.agents.len();
        self.agents.retain(|agent| *agent != FleetAgent::built_in());
        let (has_others, is_local) = (!self.agents.is_empty(), self.agents.len() < count);
        let mut others = (has_others || !is_local).then(|| std::mem::take(&mut self.agents));
        let mut local = (has_others && is_local).then_some(true);
        keys.means("where to probe from. Without it, only the manager probes, as `local`");
        keys.entries("agents", &mut others, AGENTS_MAX);
        keys.means("whether the manager also probes when there are `agents`");
        keys.flag("local", &mut local);
        let is_local = local.unwrap_or(others.is_none());
        self.agents = others.unwrap_or_default();
        if is_local && !self.agents.iter().any(FleetAgent::is_built_in) {
            self.agents.push(FleetAgent::built_in());
        }
    }

    /// The fleet file for this model: one agent or target per line, a newline at the
    /// end, the same text for the same model; [`parse_fleet`] reads it back as equal.
    pub fn to_json(&self) -> String {
        let member = |(name, json): (&str, String)| {
            let name = format!("  {:<11} ", format!("\"{name}\":"));
            // Strings hold no line ends, so these are the ones between the items.
            let next = format!("\n{:1$}", "", name.len() + 2);
            name + &json.replace('\n', &next)
        };
        let members = explicit(std::iter::once(self.clone())).flatten();
        let members: Vec<String> = members.map(member).collect();
        format!("{{\n{}\n}}\n", members.join(",\n"))
    }

    pub fn target(&self, name: &Name) -> Option<&FleetTarget> {
        self.targets.iter().find(|target| target.name == *name)
    }

    /// Sorts the agents into those that take part and those that have not joined yet.
    pub fn set_invited(&mut self, is_invited: impl Fn(&FleetAgent) -> bool) {
        self.agents.append(&mut self.invited);
        self.agents.sort_by_key(FleetAgent::is_built_in);
        (self.invited, self.agents) = self.agents.drain(..).partition(is_invited);
    }

    /// Removes an agent, also from the lists of targets and groups. Without any other, the built-in one probes.
    /// Returns whether there was such an agent. Errors: what nobody would probe then.
    pub fn remove_agent(&mut self, name: &Name) -> Result<bool, String> {
        let is_alone = |names: &[Name]| names == [name.clone()];
        let targets = self.targets.iter().filter(|of| of.agents.as_deref().is_some_and(is_alone));
        let groups = self.groups.iter().filter(|group| is_alone(&group.agents));
        let alone = targets.map(|target| target.name.to_string());
        let alone: Vec<_> = alone.chain(groups.map(|of| format!("{GROUP}{}", of.name))).collect();
        if !alone.is_empty() {
            let alone = alone.join(", ");
            return Err(format!("only {name} probes {alone}: change \"agents\" there first"));
        }
        let lists = self.targets.iter_mut().filter_map(|target| target.agents.as_mut());
        let lists = lists.chain(self.groups.iter_mut().map(|group| &mut group.agents));
        lists.for_each(|names| names.retain(|other| other != name));
        let count = self.agents.len();
        self.agents.retain(|agent| agent.name != *name);
        let is_known = self.agents.len() < count;
        if is_known && self.agents.is_empty() {
            if name.as_str() == BUILT_IN {
                return Err(format!(
                    "{name} is the only agent: let another one join first, with tcpmon-manager invite NAME"
                ));
            }
            self.agents.push(FleetAgent::built_in());
        }
        Ok(is_known)
    }

    fn settings_of(&self, target: &FleetTarget) -> Settings {
        target.settings.or(self.defaults.settings)
    }

    /// What an agent is told about a target: the defaults filled in, an inherited
    /// timeout cut to the target's interval.
    pub fn resolved(&self, target: &FleetTarget) -> Target {
        let settings = self.settings_of(target);
        let interval = settings.interval.unwrap_or(INTERVAL_DEFAULT);
        let script = target.exchange.expand(&target.address);
        let usual = if script.steps.is_empty() { TIMEOUT_DEFAULT } else { PATIENCE };
        let timeout = settings.timeout.unwrap_or(usual);
        Target::new(
            target.name.clone(),
            target.address.clone(),
            Terms {
                interval,
                timeout: timeout.min(interval),
                // A port that is to stay shut gains nothing by being tried again.
                retries: match target.want {
                    Want::Open => settings.retries.unwrap_or(RETRIES_DEFAULT),
                    Want::Refused | Want::Closed => 0,
                },
                family: target.family,
                want: target.want,
                script,
                recheck: self.recheck_of(target),
            },
        )
    }

    pub fn targets_for(&self, agent: &Name) -> Vec<Target> {
        let mut seen = TermsSeen::default();
        let shared = |target| {
            let mut target = self.resolved(target);
            seen.share(&mut target);
            target
        };
        self.probed_by(agent).map(shared).collect()
    }

    pub fn probed_by(&self, agent: &Name) -> impl Iterator<Item = &FleetTarget> {
        self.targets.iter().filter(|target| target.probed_by(agent))
    }

    /// The file with the key of the link to this agent, as written: its own, else the
    /// one in the defaults.
    pub fn key_file_of<'a>(&'a self, agent: &'a FleetAgent) -> Option<&'a str> {
        let own = agent.key_file.as_deref();
        own.or(self.defaults.key_file.as_deref()).filter(|_| !agent.is_built_in())
    }

    pub fn unprobed(&self) -> Option<String> {
        let is_unprobed = self.agents.is_empty() && !self.targets.is_empty();
        is_unprobed.then(|| "there is no agent to probe the targets".to_string())
    }
}
