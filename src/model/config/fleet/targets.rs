//! The `targets` section of a fleet file: what is probed, how, and by which agents.

use super::settings::Settings;
use super::target_address::name_of;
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
    pub of_group: Option<Vec<Name>>,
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
        name_of(&self.address) == self.name.as_str()
    }
}

impl Entry for FleetTarget {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name", "address"]);
        let name = "a name in quotes";
        keys.means("the target's name");
        keys.name(&mut self.name);
        keys.means(
            "the host and port. If the host has several addresses, one of them must respond",
        );
        keys.address(&mut self.address);
        self.settings.visit_probe_keys(keys);
        port_keys(keys, &mut self.family, &mut self.want);
        self.exchange.keys(keys);
        self.settings.visit_rule_keys(keys);
        keys.means("the agents that probe it; by default its group's agents, or else all agents");
        keys.texts("agents", &mut self.agents, AGENTS_MAX, name);
        keys.means("targets that this one is reached through");
        keys.texts("depends_on", &mut self.depends_on, NAMES_MAX, name);
        keys.means("the group that it belongs to: see `groups`");
        keys.text::<Name>("group", &mut self.group, name);
        keys.means("labels in reports and on the page");
        keys.texts("tags", &mut self.tags, NAMES_MAX, name);
        keys.means("the previous name; keeps the history when both name and address change");
        keys.text::<Name>("was", &mut self.was, name);
        keys.comment(&mut self.comment);
    }

    fn short(&mut self, cx: &mut ParseContext<'_, '_>) -> bool {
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
