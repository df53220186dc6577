//! What a manager remembers about the place of each private address.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::{Arc, LazyLock};

use super::{Candidate, Location, Roster, Rule};
use crate::base::json::{self, Field, Value, object_fields};
use crate::base::keyword::words;
use crate::base::units::{AddressScope, Cidr, Host, HostPort};
use crate::fleet::{Contact, Fleet, FleetAgent, FleetTarget};
use crate::model::Name;

words! {
    /// How far the search for the place of an address has come.
    #[derive(Default)]
    pub enum Stage {
        /// The agents without a group are trying the address.
        #[default]
        Ungrouped = "ungrouped",
        /// None of those got an answer, so the agents in groups are trying it too.
        Everyone = "everyone",
        /// Every agent has tried in vain. They keep probing, and their failures count.
        Unanswered = "unanswered",
        /// The address belongs to the manager's LAN, or has answered there.
        Home = "home",
        /// The address has answered at another place, but not in the manager's LAN.
        Elsewhere = "elsewhere",
        /// An earlier release pinned the address to its agents.
        Pinned = "pinned",
    }
}

/// What is known about the place of one address. It applies to the targets at that address that
/// name no agents, so it survives a rename.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Placement {
    pub(super) stage: Stage,
    /// The agents at the place where the address has answered, starting with the first that got an
    /// answer.
    pub(super) holders: Vec<Name>,
    /// The agents at other places that have had an answer too.
    pub(super) rivals: Vec<Name>,
    /// For a host name, the agents that resolve it to a private address or not at all. For a
    /// loopback address that one host holds, the agents on other hosts. All other agents
    /// probe it like any public address.
    pub(super) private_for: Vec<Name>,
    /// For such a name, the agents that have resolved it to a public address. If they fail to
    /// resolve it later, that is an outage.
    pub(super) public_for: Vec<Name>,
    /// Whether the manager's LAN holds the address although it has never answered there.
    pub(super) is_unconfirmed: bool,
    /// Whether the address is in another fleet file than the current one.
    pub(super) is_set_aside: bool,
}

object_fields!(Placement: holders or Vec::<Name>::new(), rivals or Vec::<Name>::new(),
    private_for or Vec::<Name>::new(), public_for or Vec::<Name>::new(),
    is_unconfirmed or false, is_set_aside or false; stage);

/// The placement of an address about which nothing is known yet.
pub(super) static UNTRIED: LazyLock<Placement> = LazyLock::new(Placement::default);

impl Placement {
    pub(super) fn is_held(&self) -> bool {
        matches!(self.stage, Stage::Home | Stage::Elsewhere | Stage::Pinned)
    }

    /// Returns the placement of an address in the manager's LAN that has not answered yet.
    fn in_lan(holders: Vec<Name>) -> Placement {
        Placement { stage: Stage::Home, holders, is_unconfirmed: true, ..UNTRIED.clone() }
    }

    /// Returns whether `agent` is at the place where the address has answered.
    pub(super) fn was_found_by(&self, agent: &Name) -> bool {
        !self.is_unconfirmed && self.holders.contains(agent)
    }

    /// Makes `agents` the holders if only a place can explain why the target had just those.
    fn recover(&mut self, roster: &Roster<'_>, target: &FleetTarget, agents: &[Name]) {
        let mut holders = Vec::new();
        let mut others = Vec::new();
        let mut is_explained = true;
        for (Candidate { agent, .. }, rule) in roster.rules(target, None) {
            if matches!(rule, Rule::Default | Rule::OtherGroup) {
                let had_target = agents.contains(&agent.name);
                is_explained &= had_target == rule.assigns();
                let names = if had_target { &mut holders } else { &mut others };
                names.push(agent.name.clone());
            }
        }
        let scope = written_scope(target);
        if holders.is_empty() || is_explained || scope == Some(AddressScope::Public) {
            return;
        }
        if !self.is_held() {
            let is_home = scope == Some(AddressScope::Own)
                || holders.iter().any(|name| name.names_built_in());
            self.stage = if is_home { Stage::Home } else { Stage::Elsewhere };
            if scope != Some(AddressScope::Private) {
                self.private_for = [&holders[..], &others].concat();
            }
            self.holders = holders;
        }
    }

    pub(super) fn is_private_for(&self, target: &FleetTarget, agent: &Name) -> bool {
        match written_scope(target) {
            _ if self.stage == Stage::Pinned => true,
            Some(AddressScope::Private) => true,
            Some(AddressScope::Public) => false,
            Some(AddressScope::Own) | None => self.private_for.contains(agent),
        }
    }

    /// Returns whether `agent` may probe the address. `must_wait` is whether other agents are tried
    /// before this one.
    pub(super) fn admits(&self, target: &FleetTarget, agent: &Name, must_wait: bool) -> bool {
        if !self.is_private_for(target, agent) {
            return true;
        }
        if self.is_held() {
            return self.holders.contains(agent);
        }
        // A name is known to be private only for agents that are already probing it.
        let is_staged = written_scope(target) == Some(AddressScope::Private);
        !(is_staged && must_wait && self.stage == Stage::Ungrouped)
    }

    /// Returns whether `agents` are still searching for the target.
    pub(super) fn is_trial(&self, target: &FleetTarget, agents: &[Name]) -> bool {
        matches!(self.stage, Stage::Ungrouped | Stage::Everyone)
            && !agents.is_empty()
            && agents.iter().all(|agent| self.is_private_for(target, agent))
    }
}

/// Returns the scope of the target's address, or `None` if it depends on how a name resolves.
pub(super) fn written_scope(target: &FleetTarget) -> Option<AddressScope> {
    scope_of(&target.address)
}

pub(super) fn scope_of(address: &HostPort) -> Option<AddressScope> {
    if address.is_loopback() {
        return Some(AddressScope::Own);
    }
    Some(AddressScope::classify(address.literal()?.ip(), |_| false))
}

/// The [`Placement`] of each address, as the fleet file writes it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Placements {
    /// Most addresses have the same placement as their neighbour, and share it.
    pub(super) by_address: BTreeMap<String, Arc<Placement>>,
    /// Whether these rules have been applied to the fleet before.
    pub(super) is_current: bool,
    /// The placement with which an address in the manager's LAN starts. Its holders are the agents
    /// that last connected from that LAN.
    pub(super) home: Placement,
    /// The placement of the loopback targets that stay on the manager's host. Its holders are the
    /// agents on that host.
    pub(super) host: Placement,
    /// The names of those targets. They are not saved.
    pub(super) on_host: HashSet<Name>,
    /// The manager's IPv4 LANs, as far as they are known.
    pub lans: Vec<Cidr>,
    /// The addresses that agents outside the manager's LAN have as anchors. They are not saved.
    pub(super) anchored_elsewhere: HashSet<String>,
    /// The agents that are only placeholders, because their keys were revoked.
    pub(super) revoked: Vec<Name>,
    /// The groups without agents in which a private address has answered.
    pub(super) answered_groups: BTreeSet<Name>,
}

pub(super) fn key_of(target: &FleetTarget) -> String {
    target.full_address().to_string()
}

impl Placements {
    /// Returns the placement of the target's address, or `None` if the address is public as far as
    /// anybody knows.
    pub(super) fn of(&self, target: &FleetTarget) -> Option<&Placement> {
        if self.on_host.contains(&target.name) {
            return Some(&self.host);
        }
        let is_private = written_scope(target).is_some_and(|scope| scope != AddressScope::Public);
        let known =
            if self.by_address.is_empty() { None } else { self.by_address.get(&key_of(target)) };
        let known = known.map(Arc::as_ref);
        let is_held = known.is_some_and(Placement::is_held);
        if target.is_on_loopback() && !is_held {
            let other = self.of_other_spelling(target).filter(|_| !target.derived.is_down_on_any);
            return other.or(known).or(Some(&*UNTRIED));
        }
        let is_in_lan = written_scope(target) == Some(AddressScope::Private)
            && self.lans.iter().any(|lan| {
                target.address.literal().is_some_and(|address| lan.contains(address.ip()))
            });
        if !self.anchored_elsewhere.is_empty() && self.anchored_elsewhere.contains(&key_of(target))
        {
            return known.filter(|known| !known.is_unconfirmed).or(is_private.then_some(&*UNTRIED));
        }
        if is_in_lan && !is_held {
            return Some(&self.home);
        }
        known.or(is_private.then_some(&*UNTRIED))
    }

    /// Returns the placement of a loopback address that a host holds under another spelling.
    fn of_other_spelling(&self, target: &FleetTarget) -> Option<&Placement> {
        let hosts = [
            Host::Ip(Ipv4Addr::LOCALHOST.into()),
            Host::from("localhost"),
            Host::Ip(Ipv6Addr::LOCALHOST.into()),
        ];
        let mut address = target.full_address();
        hosts.into_iter().find_map(|host| {
            address.endpoint.host = host;
            let placement: &Placement = self.by_address.get(&address.to_string())?;
            let has_answered = matches!(placement.stage, Stage::Home | Stage::Elsewhere);
            has_answered.then_some(placement)
        })
    }

    /// Returns whether the target's address belongs to the manager's LAN.
    pub fn is_at_home(&self, target: &FleetTarget) -> bool {
        self.of(target).is_some_and(|placement| placement.stage == Stage::Home)
    }

    /// Adds the placement of an address, which should follow the others in alphabetical order.
    pub(super) fn push(&mut self, address: String, placement: Placement) {
        let last = self.by_address.values().next_back().filter(|last| ***last == placement);
        let shared = last.cloned().unwrap_or_else(|| Arc::new(placement));
        self.by_address.insert(address, shared);
    }

    /// Records the manager's `lans` and the agents in them, and returns whether anything has
    /// changed. Where `lans` or an agent's `location` is unknown, the last known value stays.
    pub fn locate(
        &mut self,
        fleet: &Fleet,
        lans: Option<&[Cidr]>,
        location: &dyn Fn(&Name) -> Option<Location>,
    ) -> bool {
        let mut holders = Vec::new();
        let mut anchors = HashSet::new();
        for agent in fleet.declared_agents() {
            let is_at_home = match location(&agent.name) {
                Some(location) => location == Location::Home,
                None => agent.is_built_in() || self.home.holders.contains(&agent.name),
            };
            if is_at_home {
                holders.push(agent.name.clone());
            } else {
                anchors.extend(&agent.anchors);
            }
        }
        let lans = lans.unwrap_or(&self.lans).to_vec();
        let has_changed = holders != self.home.holders || lans != self.lans;
        self.home = Placement::in_lan(holders);
        self.lans = lans;
        let anchored = fleet.targets.iter().filter(|target| anchors.contains(&target.name));
        self.anchored_elsewhere = anchored.map(key_of).collect();
        has_changed
    }

    /// Records which agents are on the manager's host, and which targets stay there. Returns whether
    /// anything has changed. Where `is_on_host` doesn't know an agent, the last known value stays.
    pub fn locate_host(
        &mut self,
        fleet: &Fleet,
        is_on_host: &dyn Fn(&Name) -> Option<bool>,
    ) -> bool {
        let mut host = Placement { stage: Stage::Home, ..UNTRIED.clone() };
        for agent in fleet.declared_agents() {
            let is_here = is_on_host(&agent.name).unwrap_or_else(|| self.was_on_host(agent));
            let names = if is_here { &mut host.holders } else { &mut host.private_for };
            names.push(agent.name.clone());
        }
        let staying = fleet.targets.iter().filter(|target| stays_on_host(target, fleet, &host));
        let on_host: HashSet<Name> = staying.map(|target| target.name.clone()).collect();

        let has_changed = host != self.host || on_host != self.on_host;
        self.host = host;
        self.on_host = on_host;
        has_changed
    }

    fn was_on_host(&self, agent: &FleetAgent) -> bool {
        match &agent.contact {
            Contact::BuiltIn => true,
            Contact::Dial(address) if address.is_loopback() => {
                !self.host.private_for.contains(&agent.name)
            }
            Contact::Dial(_) | Contact::DialsIn => self.host.holders.contains(&agent.name),
        }
    }

    /// Recovers the places of addresses from the agents that the fleet's catalogue last recorded,
    /// if there is no saved list. Returns whether there was none.
    pub fn adopt(&mut self, fleet: &Fleet) -> bool {
        if std::mem::replace(&mut self.is_current, true) {
            return false;
        }
        let roster = Roster::of(fleet);
        for target in fleet.targets_to_place() {
            let Some(agents) = fleet.catalogue.last_agents(target) else { continue };
            if fleet.catalogue.was_placed(target) {
                let placement = Arc::make_mut(self.by_address.entry(key_of(target)).or_default());
                placement.recover(&roster, target, &agents);
            }
        }
        true
    }
}

/// Returns whether `target` is a loopback target that means the manager's `host`, whether or not it
/// answers there. A stopped service must not be replaced by its twin on another host.
///
/// A target that is being probed from another host already, as it may be after an upgrade, is left to
/// the rules of [`Placements::learn`].
fn stays_on_host(target: &FleetTarget, fleet: &Fleet, host: &Placement) -> bool {
    let has_other_meaning =
        target.probers().is_some() || target.group.is_some() || target.derived.is_down_on_any;
    if !target.is_on_loopback() || has_other_meaning || host.holders.is_empty() {
        return false;
    }
    let last_agents = fleet.catalogue.last_agents(target).unwrap_or_default();
    let elsewhere = last_agents.iter().filter(|name| host.private_for.contains(name));
    elsewhere.filter_map(|name| fleet.agent(name)).all(|agent| agent.anchors.contains(&target.name))
}

pub(super) fn add_name(names: &mut Vec<Name>, name: &Name) {
    if !names.contains(name) {
        names.push(name.clone());
    }
}

/// One entry of the saved list. An entry without an address marks the list as written by a release
/// that has these rules, and has the manager's `lans`, and the agents in them as `holders`. It
/// also has the placement of the manager's `host`, the `revoked` agents and the `answered_groups`.
#[derive(Default)]
struct Saved {
    address: String,
    /// The agents to which 0.3.0 pinned the address. They only count in an entry without a `stage`.
    agents: Vec<Name>,
    stage: Option<Stage>,
    placement: Placement,
    lans: Vec<Cidr>,
    host: Option<Placement>,
    revoked: Vec<Name>,
    answered_groups: Vec<Name>,
}

object_fields!(Saved: address, agents or Vec::<Name>::new(), stage, placement as inline, lans or Vec::<Cidr>::new(), host,
    revoked or Vec::<Name>::new(), answered_groups or Vec::<Name>::new());

impl Field for Placements {
    fn read(value: &Value<'_>) -> Result<Placements, String> {
        let mut placements = Placements::default();
        for saved in Vec::<Saved>::read(value)? {
            let Saved { address, agents, stage, placement, lans, host, revoked, answered_groups } =
                saved;
            let placement = match stage {
                _ if address.is_empty() => {
                    placements.is_current = stage.is_some();
                    placements.home = Placement::in_lan(placement.holders);
                    placements.lans = lans;
                    placements.revoked = revoked;
                    placements.answered_groups = answered_groups.into_iter().collect();
                    placements.host = Placement { stage: Stage::Home, ..host.unwrap_or_default() };
                    continue;
                }
                Some(stage) => Placement { stage, ..placement },
                None if agents.is_empty() => continue,
                None => Placement { stage: Stage::Pinned, holders: agents, ..UNTRIED.clone() },
            };
            placements.push(address, placement);
        }
        Ok(placements)
    }

    fn write(&self, out: &mut String) {
        let addresses = self.by_address.iter().map(|(address, placement)| Saved {
            address: address.clone(),
            stage: Some(placement.stage),
            placement: Placement::clone(placement),
            ..Saved::default()
        });
        let marker = self.is_current.then(|| Saved {
            stage: Some(Stage::Pinned),
            placement: Placement { holders: self.home.holders.clone(), ..UNTRIED.clone() },
            lans: self.lans.clone(),
            host: Some(self.host.clone()),
            revoked: self.revoked.clone(),
            answered_groups: self.answered_groups.iter().cloned().collect(),
            ..Saved::default()
        });
        json::array(out, addresses.chain(marker), |out, saved| saved.write(out));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    fn names(text: &str) -> Vec<Name> {
        text.split(' ').map(|name| name.parse().unwrap()).collect()
    }

    #[test]
    fn a_place_is_recovered_only_if_nothing_else_explains_the_agents() {
        for (host, agents, expected) in [
            ("192.168.1.10", "local", Some(Stage::Home)),
            ("192.168.1.10", "cabin", Some(Stage::Elsewhere)),
            ("nas.lan", "cabin", Some(Stage::Elsewhere)),
            ("192.168.1.10", "cabin local", None),
            ("192.168.1.10", "removed", None),
            ("203.0.113.1", "cabin", None),
        ] {
            let text = format!(
                r#"{{"local": true, "agents": [{{"name": "cabin", "dials_in": true}}],
                    "targets": ["nas {host}:445"]}}"#
            );
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let mut placement = Placement::default();
            placement.recover(&Roster::of(&fleet), &fleet.targets[0], &names(agents));
            let is_recovered = placement.is_held();
            assert_eq!(is_recovered.then_some(placement.stage), expected, "{host} {agents}");
            if is_recovered {
                assert_eq!(placement.holders, names(agents), "{host}");
            } else {
                assert_eq!(placement, *UNTRIED, "{host} {agents}");
            }
        }
    }
}
