//! Finds the place of each private address from the agents' latest results.
//!
//! A private address means one device in one place. An address in the manager's LAN stays there,
//! whether or not it answers. To any other, the manager's place has the first claim, then the agents
//! without a group, and then the others. Once a place holds an address, failures never move it,
//! because a device that is off must not be replaced by its twin in another house.
//!
//! For a loopback address, each host is a place of its own. Most such targets simply stay on the
//! manager's host, so that there is nothing to learn about them.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use super::placement::{Placement, Placements, Stage, UNTRIED, add_name, key_of, written_scope};
use super::{BUILT_IN_ONLY, Candidate, Roster, Rule};
use crate::base::memory;
use crate::base::sort::CompactSort;
use crate::base::units::AddressScope;
use crate::fleet::{Fleet, FleetTarget};
use crate::model::{FailureKind, Name, Want};

/// Where an agent is. Agents at the same location see the same devices.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Location {
    /// The manager's LAN or, for a loopback address, only its host.
    Home,
    /// Another network, identified by the address or IPv6 prefix that its agents connect from.
    Behind(IpAddr),
    /// For a loopback address, another host. Those behind one NAT differ in the address that they report.
    Host { seen: IpAddr, reported: IpAddr },
}

/// What an agent's latest probe of an address says about its place. Later variants say more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Outcome {
    #[default]
    Untried,
    /// The probe failed on the agent's side.
    Inconclusive,
    /// The host name doesn't exist for the agent.
    Unresolved,
    Unanswered,
    /// The device has answered, even if its answer failed the check.
    Answered,
}

impl Outcome {
    /// Classifies a probe that failed with `why`, or succeeded if that is `None`.
    pub fn of(why: Option<FailureKind>, want: Want) -> Outcome {
        match why {
            // A port that must be closed passes its check from any network.
            None if want == Want::Closed => Outcome::Unanswered,
            None => Outcome::Answered,
            Some(why) if why.is_agent_side() => Outcome::Inconclusive,
            Some(FailureKind::Dns) => Outcome::Unresolved,
            // A refusal may come from a firewall, or from another device at the same address.
            Some(FailureKind::Refused) => Outcome::Unanswered,
            Some(why) if why.is_response() => Outcome::Answered,
            Some(_) => Outcome::Unanswered,
        }
    }
}

/// What the manager knows about one agent and one target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Sighting {
    /// `None` if the agent has not connected since the manager started.
    pub location: Option<Location>,
    /// Whether the agent is connected and has the target, so that a result can be expected.
    pub is_probing: bool,
    pub outcome: Outcome,
    /// The scope of the address that the target's host name last resolved to.
    pub scope: Option<AddressScope>,
    /// Whether the target's host name last resolved to an address in the manager's LAN.
    pub resolves_to_lan: bool,
    /// Whether the latest probe has failed, with or without an answer.
    pub is_failing: bool,
    /// Whether the latest probe was refused.
    pub is_refused: bool,
    /// Whether any recent probe has succeeded.
    pub has_succeeded: bool,
    /// Whether the agent's key was revoked, so that it is only a placeholder in the fleet.
    pub is_revoked: bool,
}

impl Sighting {
    fn has_failed(self) -> bool {
        matches!(self.outcome, Outcome::Unresolved | Outcome::Unanswered)
    }
}

/// An agent that could be given an address, and what it has seen there.
struct Scout<'f> {
    name: &'f Name,
    is_grouped: bool,
    seen: Sighting,
}

impl Scout<'_> {
    /// Returns the agent's location if it currently gets an answer.
    fn answer_location(&self) -> Option<Location> {
        self.seen.location.filter(|_| self.seen.outcome == Outcome::Answered)
    }

    /// Returns the order in which agents may claim an address, lowest first.
    fn rank(&self) -> u8 {
        if self.seen.location == Some(Location::Home) { 0 } else { 1 + u8::from(self.is_grouped) }
    }

    /// Returns whether an agent with an earlier claim is about to send its first result.
    fn must_wait_for(&self, others: &[Scout<'_>]) -> bool {
        let mut earlier = others.iter().filter(|other| other.rank() < self.rank());
        earlier.any(|other| other.seen.is_probing && other.seen.outcome == Outcome::Untried)
    }
}

impl Placements {
    /// Returns the placements that follow from the agents' latest results. `sighting` looks up an
    /// agent (the second argument) and a target. Addresses that have left the fleet are dropped,
    /// unless they were [set aside](Self::set_aside).
    pub fn learn(
        &self,
        fleet: &Fleet,
        sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
    ) -> Placements {
        let unnamed = fleet.targets_to_place();
        let mut keyed: Vec<(String, &FleetTarget)> = unnamed
            .filter(|target| !self.on_host.contains(&target.name))
            .filter(|target| {
                written_scope(target) != Some(AddressScope::Public) || self.of(target).is_some()
            })
            .map(|target| (key_of(target), target))
            .collect();
        keyed.compact_sort_by(|a, b| a.0.cmp(&b.0));

        let roster = Roster::of(fleet);
        let mut learned = Placements {
            by_address: BTreeMap::new(),
            is_current: self.is_current,
            home: self.home.clone(),
            host: self.host.clone(),
            on_host: self.on_host.clone(),
            lans: self.lans.clone(),
            anchored_elsewhere: self.anchored_elsewhere.clone(),
            revoked: fleet.agents.iter().map(|agent| agent.name.clone()).collect(),
            answered_groups: self.answered_groups.clone(),
        };
        // Every sighting of an agent tells whether it is revoked.
        let any_target = fleet.targets.first();
        learned.revoked.retain(|agent| any_target.is_some_and(|it| sighting(it, agent).is_revoked));
        let mut absent = self.by_address.clone();
        absent.retain(|_, placement| placement.is_set_aside);
        for at_address in keyed.chunk_by_mut(|a, b| a.0 == b.0) {
            let address = std::mem::take(&mut at_address[0].0);
            absent.remove(&address);
            let targets: Vec<&FleetTarget> = at_address.iter().map(|(_, target)| *target).collect();
            let mut placement = self.of(targets[0]).unwrap_or(&UNTRIED).clone();
            placement.is_set_aside = false;
            placement.forget_absent(fleet, |agent| sighting(targets[0], agent).is_revoked);
            let mut scouts = roster.scouts(&targets, &placement, sighting);
            if !self.anchored_elsewhere.contains(&address) {
                placement.stay_in_lan(&self.home, &targets, &scouts, sighting);
            }
            if written_scope(targets[0]).is_none() && placement.stage != Stage::Pinned {
                placement.learn_resolution(targets[0], &scouts);
                // An agent that has thereby lost another group's name must not claim it.
                scouts = roster.scouts(&targets, &placement, sighting);
            }
            if targets[0].is_on_loopback() && targets.iter().any(|it| it.derived.is_down_on_any) {
                placement.learn_loopback_of_lan(&self.home, &scouts);
            } else {
                placement.learn(targets[0], &scouts);
            }
            if placement != *UNTRIED {
                learned.push(address, placement);
            }
        }
        learned.by_address.extend(absent);
        learned.answered_groups = learned.learn_answered_groups(fleet, sighting);
        memory::release(keyed);
        learned
    }

    /// Keeps the places of all addresses while another fleet file is loaded, so that a device that is
    /// off when its file returns isn't replaced by its twin.
    pub fn set_aside(&mut self) {
        for placement in self.by_address.values_mut() {
            Arc::make_mut(placement).is_set_aside = true;
        }
    }

    /// Keeps the loopback addresses that are failing in `current` from the agents that are new in
    /// `next`, until their hosts are known. An answer from such an agent's own port would end the outage.
    pub fn hold_back_newcomers(
        &mut self,
        current: &Fleet,
        next: &Fleet,
        sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
    ) {
        let names = next.agents.iter().map(|agent| &agent.name);
        let newcomers: Vec<&Name> = names.filter(|name| current.agent(name).is_none()).collect();
        if newcomers.is_empty() {
            return;
        }
        for target in current.targets.iter().filter(|target| target.is_on_loopback()) {
            let Some(placement) = self.by_address.get_mut(&key_of(target)) else { continue };
            if placement.holders.iter().any(|holder| sighting(target, holder).is_failing) {
                for name in &newcomers {
                    add_name(&mut Arc::make_mut(placement).private_for, name);
                }
            }
        }
    }

    /// Leaves a private address with an agent that was named for it in `current` and has reached it,
    /// if `next` moves the target to a group without agents. Returns whether there was any.
    pub fn keep_found(
        &mut self,
        current: &Fleet,
        next: &Fleet,
        sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
    ) -> bool {
        let labelled =
            next.targets.iter().filter(|it| it.group.is_some() && it.probers().is_none());
        let labelled: HashMap<&Name, &FleetTarget> = labelled.map(|it| (&it.name, it)).collect();
        let mut has_changed = false;
        for old in &current.targets {
            let (Some(agents), Some(new)) = (old.probers(), labelled.get(&old.name)) else {
                continue;
            };
            let has_place = self.of(new).is_some_and(|it| it.is_held() && !it.is_unconfirmed);
            if has_place || new.address != old.address {
                continue;
            }
            let finder = agents.iter().find(|agent| {
                let seen = sighting(old, agent);
                let scope = written_scope(old).or(seen.scope);
                seen.has_succeeded && scope.is_some_and(|scope| scope != AddressScope::Public)
            });
            if let Some(finder) = finder {
                let holders = vec![finder.clone()];
                let placement = Placement { stage: Stage::Elsewhere, holders, ..UNTRIED.clone() };
                self.by_address.insert(key_of(new), Arc::new(placement));
                has_changed = true;
            }
        }
        has_changed
    }

    /// Returns the devices that an edit moves from a site's group to one without agents, and that the
    /// manager's LAN would then claim, each with the site's agents. These must be named, or the manager
    /// would probe another device. The edit must not have removed or reordered any targets.
    pub fn claimed_by_label(&self, before: &Fleet, after: &Fleet) -> Vec<(Name, Vec<Name>)> {
        let is_label = |name: &Name| after.site_group(name).is_none();
        let mut claimed = Vec::new();
        for (old, new) in before.targets.iter().zip(&after.targets) {
            let Some(agents) = &old.derived.group_agents else { continue };
            let is_unnamed = old.agents.is_none() && new.agents.is_none();
            let is_labelled =
                old.address == new.address && new.group.as_ref().is_some_and(is_label);
            let is_remote = !agents.iter().any(|agent| self.home.holders.contains(agent));
            if is_unnamed && is_labelled && is_remote && self.is_at_home(new) {
                claimed.push((new.name.clone(), agents.clone()));
            }
        }
        claimed
    }

    /// Returns the targets that another place holds only because the manager's LAN has had no
    /// answer. The manager should keep trying them, and report an answer as the [`Sighting`] of the
    /// agents in its LAN.
    pub fn held_elsewhere<'f>(
        &self,
        fleet: &'f Fleet,
        sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
    ) -> Vec<&'f FleetTarget> {
        if self.by_address.values().all(|placement| placement.stage != Stage::Elsewhere) {
            return Vec::new();
        }
        let roster = Roster::of(fleet);
        let mut targets = Vec::new();
        for target in fleet.targets_to_place() {
            let placement = self.of(target).filter(|placement| placement.stage == Stage::Elsewhere);
            let is_waiting_at_home = |(candidate, rule): (Candidate<'_>, Rule)| {
                rule == Rule::OtherPlace
                    && sighting(target, &candidate.agent.name).location == Some(Location::Home)
            };
            let is_held = placement.is_some() && !target.paused;
            if is_held && roster.rules(target, placement).any(is_waiting_at_home) {
                targets.push(target);
            }
        }
        targets
    }
}

impl<'f> Roster<'f> {
    /// Returns the agents that only the placement could keep from the `targets` at one address.
    fn scouts(
        &self,
        targets: &[&FleetTarget],
        placement: &Placement,
        sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
    ) -> Vec<Scout<'f>> {
        let mut best: Vec<Option<Sighting>> = vec![None; self.candidates.len()];
        for target in targets {
            for ((candidate, rule), best) in self.rules(target, Some(placement)).zip(&mut best) {
                if rule.assigns() || rule == Rule::OtherPlace {
                    let seen = sighting(target, &candidate.agent.name);
                    *best = best.filter(|best| best.outcome >= seen.outcome).or(Some(seen));
                }
            }
        }
        let mut scouts = Vec::new();
        for (&Candidate { agent, is_grouped }, seen) in self.candidates.iter().zip(best) {
            let seen = seen.filter(|seen| !seen.is_revoked);
            scouts.extend(seen.map(|seen| Scout { name: &agent.name, is_grouped, seen }));
        }
        scouts
    }
}

impl Placement {
    /// Drops the agents that have left the fleet or were revoked, and searches again if they were
    /// the only holders.
    fn forget_absent(&mut self, fleet: &Fleet, is_revoked: impl Fn(&Name) -> bool) {
        let agents = || fleet.declared_agents().chain(&fleet.invited);
        let had_holders = !self.holders.is_empty();
        for names in
            [&mut self.holders, &mut self.rivals, &mut self.private_for, &mut self.public_for]
        {
            names.retain(|name| agents().any(|agent| agent.name == *name) && !is_revoked(name));
        }
        // The manager's LAN can hold an address without having an agent.
        if had_holders {
            self.restart_without_holders();
        }
    }

    /// Keeps an address in the manager's LAN with the agents that are `home`, until it answers.
    fn stay_in_lan(
        &mut self,
        home: &Placement,
        targets: &[&FleetTarget],
        scouts: &[Scout<'_>],
        sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
    ) {
        let mut at_home = scouts.iter().filter(|it| it.seen.location == Some(Location::Home));
        if !self.is_held() && at_home.any(|scout| scout.seen.resolves_to_lan) {
            self.stage = Stage::Home;
            self.is_unconfirmed = true;
        }
        if self.is_unconfirmed || (self.stage == Stage::Home && self.holders.is_empty()) {
            self.holders.clone_from(&home.holders);
            // The manager itself probes the address if its LAN has no other agent.
            let mut agents = home.holders.iter().chain(&*BUILT_IN_ONLY);
            self.is_unconfirmed &= !agents.any(|agent| {
                targets.iter().any(|target| sighting(target, agent).outcome == Outcome::Answered)
            });
        }
    }

    fn restart_without_holders(&mut self) {
        if self.is_held() && self.holders.is_empty() {
            self.stage = Stage::Ungrouped;
            self.is_unconfirmed = false;
            self.rivals.clear();
            self.private_for.clear();
        }
    }

    fn learn(&mut self, target: &FleetTarget, scouts: &[Scout<'_>]) {
        if self.stage == Stage::Pinned {
            return;
        }
        if target.is_on_loopback() {
            return self.learn_loopback(scouts);
        }
        let inside: Vec<&Scout<'_>> =
            scouts.iter().filter(|scout| self.is_private_for(target, scout.name)).collect();
        if inside.is_empty() {
            return;
        }

        let answered = inside.iter().filter(|scout| scout.answer_location().is_some());
        match answered.min_by_key(|scout| scout.rank()) {
            Some(first) if first.rank() == 0 && self.stage != Stage::Home => {
                self.rivals
                    .extend(self.holders.drain(..).filter(|name| name != first.name).take(1));
                self.stage = Stage::Home;
                self.holders.push(first.name.clone());
            }
            _ if self.is_held() => {}
            Some(first) if first.must_wait_for(scouts) => {}
            Some(first) => {
                self.stage = Stage::Elsewhere;
                self.holders.push(first.name.clone());
            }
            None => self.advance_search(&inside),
        }
        if self.is_held() {
            self.follow_agents(scouts, &inside);
        }
    }

    /// Keeps a loopback address with one host once it has answered, preferably with the manager's.
    /// Every host has that address, so there is no trial, and other hosts are no rivals.
    fn learn_loopback(&mut self, scouts: &[Scout<'_>]) {
        // The manager's whole LAN may hold the address, from 0.7.0 or from `down_when=any`.
        let mut holders = scouts.iter().filter(|scout| self.holders.contains(scout.name));
        let is_held_by_lan = self.stage == Stage::Home
            && holders.any(|scout| scout.seen.location.is_some_and(|it| it != Location::Home));
        let answered = scouts.iter().filter(|scout| scout.answer_location().is_some());
        match answered.min_by_key(|scout| scout.rank()) {
            Some(first) if first.rank() == 0 => {
                if self.stage != Stage::Home {
                    self.private_for.append(&mut self.holders);
                }
                self.stage = Stage::Home;
            }
            _ if self.is_held() && !is_held_by_lan => {}
            Some(first) if !first.must_wait_for(scouts) => {
                self.stage = Stage::Elsewhere;
                self.holders = vec![first.name.clone()];
            }
            _ => return,
        }

        let Some(host) = self.place(scouts) else { return };
        for Scout { name, seen, .. } in scouts {
            if let Some(location) = seen.location {
                self.set_holder(name, location == host);
            }
        }
        self.restart_without_holders();
    }

    /// Keeps a loopback address with all agents that are `home`, once it has answered one of them.
    /// With `down_when=any`, the user wants to know if it fails on any of their hosts.
    fn learn_loopback_of_lan(&mut self, home: &Placement, scouts: &[Scout<'_>]) {
        let is_at_home = |scout: &Scout<'_>| home.holders.contains(scout.name);
        match self.stage {
            Stage::Pinned => return,
            Stage::Home => {}
            _ if scouts.iter().any(|it| is_at_home(it) && it.answer_location().is_some()) => {}
            _ => {
                // Another host may have held the address before the target had that setting.
                self.holders.clear();
                self.private_for.clear();
                self.stage = Stage::Ungrouped;
                return;
            }
        }
        self.stage = Stage::Home;
        for scout in scouts.iter().filter(|scout| scout.seen.location.is_some()) {
            self.set_holder(scout.name, is_at_home(scout));
        }
        self.restart_without_holders();
    }

    /// Records whether `agent` is one of the holders of a loopback address, or has to leave it alone.
    fn set_holder(&mut self, agent: &Name, is_holder: bool) {
        let (add_to, remove_from) = if is_holder {
            (&mut self.holders, &mut self.private_for)
        } else {
            (&mut self.private_for, &mut self.holders)
        };
        add_name(add_to, agent);
        remove_from.retain(|other| other != agent);
    }

    /// Records for which agents a host name is private.
    fn learn_resolution(&mut self, target: &FleetTarget, scouts: &[Scout<'_>]) {
        for scout in scouts {
            // A portal may hijack a name that used to work. An agent in a group would lose another
            // group's name for good, and miss that outage.
            let may_be_hijacked = scout.is_grouped
                && target.group.is_some()
                && scout.seen.has_succeeded
                && scout.seen.is_failing;
            match scout.seen.scope {
                Some(AddressScope::Public) => {
                    add_name(&mut self.public_for, scout.name);
                    self.private_for.retain(|name| name != scout.name);
                    self.holders.retain(|name| name != scout.name);
                }
                Some(_) if !may_be_hijacked => {
                    add_name(&mut self.private_for, scout.name);
                    self.public_for.retain(|name| name != scout.name);
                }
                _ => {}
            }
        }
        self.restart_without_holders();
        if self.private_for.is_empty() {
            self.public_for.clear();
            return;
        }
        // An agent that has never resolved a name that is private for others is outside their
        // network.
        for Scout { name, seen, .. } in scouts {
            if seen.outcome == Outcome::Unresolved && !self.public_for.contains(name) {
                add_name(&mut self.private_for, name);
            }
        }
    }

    /// Widens or ends the search, once the agents that were trying have had no answer.
    fn advance_search(&mut self, scouts: &[&Scout<'_>]) {
        let mut ungrouped = scouts.iter().filter(|scout| !scout.is_grouped);
        if scouts.iter().all(|scout| scout.seen.has_failed()) {
            self.stage = Stage::Unanswered;
        } else if self.stage == Stage::Ungrouped
            && scouts.iter().any(|scout| scout.is_grouped)
            && ungrouped
                .all(|scout| !matches!(scout.seen.outcome, Outcome::Untried | Outcome::Answered))
        {
            self.stage = Stage::Everyone;
        }
    }

    /// Returns where the holders are, if that is known.
    fn place(&self, scouts: &[Scout<'_>]) -> Option<Location> {
        if self.stage == Stage::Home {
            return Some(Location::Home);
        }
        scouts.iter().find(|scout| self.holders.first() == Some(scout.name))?.seen.location
    }

    /// Adds the agents that are at the holders' place, drops holders that have moved away from it,
    /// and records answers from other places.
    fn follow_agents(&mut self, all: &[Scout<'_>], inside: &[&Scout<'_>]) {
        let place = self.place(all);
        let is_here = |scout: &Scout<'_>| place.is_some() && scout.seen.location == place;
        let here: Vec<&Scout<'_>> = inside.iter().copied().filter(|w| is_here(w)).collect();
        // On a standby manager at another place, the holders may all be elsewhere.
        if !here.iter().any(|scout| self.holders.contains(scout.name)) {
            return;
        }
        let answers_here = here.iter().any(|scout| scout.answer_location().is_some());

        for scout in inside {
            if is_here(scout) {
                add_name(&mut self.holders, scout.name);
                self.rivals.retain(|name| name != scout.name);
            } else if !self.holders.contains(scout.name) {
                if scout.answer_location().is_some() {
                    add_name(&mut self.rivals, scout.name);
                }
            } else if answers_here && scout.seen.location.is_some() {
                self.holders.retain(|name| name != scout.name);
            }
        }
    }
}
