//! The `targets` section of a fleet file: what is probed, how, and by which agents.

use super::settings::Settings;
use super::target_address::default_target_name;
use crate::base::units::{Family, HostPort};
use crate::model::config::parse_context::ParseContext;
use crate::model::config::schema::{Entry, Keys};
use crate::model::config::script::{Exchange, check_port, port_keys};
use crate::model::config::{AGENTS_MAX, NAMES_MAX};
use crate::model::{Name, Want};

/// An entry of the `targets` section, as written, without defaults applied.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct FleetTarget {
    pub comment: Option<String>,
    pub name: Name,
    pub address: HostPort,
    pub settings: Settings,
    pub family: Family,
    pub want: Want,
    pub exchange: Exchange,
    /// The target's own list of agents. Use [`FleetTarget::probers`] for the effective list.
    pub agents: Option<Vec<Name>>,
    /// The agents of the target's group, which probe it unless `agents` is set. `None` if it has no
    /// group, or the group has no agents.
    pub group_agents: Option<Vec<Name>>,
    pub depends_on: Vec<Name>,
    pub group: Option<Name>,
    pub tags: Vec<Name>,
    /// The target's previous name, for renames that can't be detected automatically.
    pub was: Option<Name>,
}

impl FleetTarget {
    pub fn new(name: Name, address: HostPort) -> FleetTarget {
        FleetTarget { name, address, ..FleetTarget::default() }
    }

    /// Returns whether the target has the default name that is derived from its address.
    pub fn is_named_by_address(&self) -> bool {
        default_target_name(&self.address) == self.name.as_str()
    }
}

impl Entry for FleetTarget {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name", "address"]);
        let name = "a name in quotes";
        keys.describe("the target's name");
        keys.name(&mut self.name);
        keys.describe(
            "the host and port. If the host has several addresses, one of them must respond",
        );
        keys.address(&mut self.address);
        self.settings.visit_probe_keys(keys);
        port_keys(keys, &mut self.family, &mut self.want);
        self.exchange.keys(keys);
        self.settings.visit_rule_keys(keys);
        keys.describe(
            "the agents that probe it; by default its group's agents, or else all agents",
        );
        keys.string_list("agents", &mut self.agents, AGENTS_MAX, name);
        keys.describe("targets that this one is reached through");
        keys.string_list("depends_on", &mut self.depends_on, NAMES_MAX, name);
        keys.describe("the group that it belongs to: see `groups`");
        keys.text::<Name>("group", &mut self.group, name);
        keys.describe("labels in reports and on the page");
        keys.string_list("tags", &mut self.tags, NAMES_MAX, name);
        keys.describe("the previous name; keeps the history when both name and address change");
        keys.text::<Name>("was", &mut self.was, name);
        keys.comment(&mut self.comment);
    }

    fn parse_shorthand(&mut self, cx: &mut ParseContext<'_, '_>) -> bool {
        let Some(text) = cx.value.str() else {
            return false;
        };
        if let Some(target) = cx.or_report(text.parse::<FleetTarget>()) {
            *self = target;
        }
        true
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        check_port(&self.address, self.family, self.want, object);
        self.exchange.check(object);
    }
}
