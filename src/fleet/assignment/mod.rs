//! Decides which agents probe each target.
//!
//! [`Fleet::assign`] is a pure function of the fleet and of the [`Placements`], which record where
//! private addresses have answered. The first row of this table that applies to a target and an
//! agent decides:
//!
//! | # | if | the agent probes the target |
//! |---|---|---|
//! | 1 | the target or its group has `agents` | if it is listed |
//! | 2 | the target is a new device that is [`waiting`] for its group's agent | no |
//! | 3 | the target is a heartbeat or has credentials | if it is the manager |
//! | 4 | the target is one of the agent's anchors | yes |
//! | 5 | the agent is in a group, and the check is likely to have a secret | no |
//! | 6 | the agent is in a group, and the target is another group's own | no |
//! | 7 | the agent's group has a `token_file`, and the check has a path or query | no |
//! | 8 | the address is private for the agent | if the [`Placement`] admits it |
//!
//! Otherwise it does. If the rows from 4 on leave nobody, the manager probes the target.
//!
//! Whichever row applies, a revoked agent keeps only the targets that have no other agent.
//!
//! A target is a group's own if its address is private, or if the group has a `token_file`. Rows 6
//! and 7 don't apply to an agent that has found the target's private address. Nor does row 5, if that
//! agent already has this very check, and its secret is not certain.

mod describe;
mod learn;
mod placement;
mod waiting;

use std::collections::{HashMap, HashSet};
use std::ptr;
use std::sync::{Arc, LazyLock};

pub use learn::{Location, Outcome, Sighting};
pub use placement::Placements;

use super::{Fleet, FleetAgent, FleetTarget};
use crate::base::secret::Secrecy;
use crate::base::units::AddressScope;
use crate::model::Name;
use placement::{Placement, Stage, written_scope};

/// An agent list that contains only the built-in agent.
static BUILT_IN_ONLY: LazyLock<[Name; 1]> = LazyLock::new(|| [FleetAgent::built_in().name]);

/// The agents of a target, unless they are simply those that it names, or all agents.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Assignment {
    pub agents: Vec<Name>,
    /// Whether the agents are only trying whether they can reach the target, so that their failures
    /// don't make it down.
    pub is_trial: bool,
    /// Whether a revoked agent was left out, in which case this also replaces a list of names.
    omits_revoked: bool,
    /// Whether there are no agents because the target is [`waiting`] for one in its group.
    pub is_waiting: bool,
}

/// The rule of the table that decides whether an agent probes a target that names no agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    Anchor,
    Secret,
    OtherGroup,
    Path,
    OtherPlace,
    Default,
}

impl Rule {
    fn assigns(self) -> bool {
        matches!(self, Rule::Anchor | Rule::Default)
    }
}

/// An agent that may be given targets that don't name it.
#[derive(Clone, Copy)]
struct Candidate<'f> {
    agent: &'f FleetAgent,
    is_grouped: bool,
}

/// All that the rules read of a target. They are applied once for each class, so that their cost
/// doesn't grow with the product of the targets and the agents.
#[derive(PartialEq, Eq, Hash)]
struct Class<'t> {
    /// Only set if a rule may single the target out.
    name: Option<&'t Name>,
    has_named_agents: bool,
    is_heartbeat: bool,
    has_credentials: bool,
    secrecy: Secrecy,
    has_path: bool,
    has_group: bool,
    is_of_customer: bool,
    scope: Option<AddressScope>,
    is_local: bool,
    is_down_on_any: bool,
    placement: Option<*const Placement>,
}

/// What the rules need to know about a fleet, looked up once for all targets.
struct Roster<'f> {
    fleet: &'f Fleet,
    candidates: Vec<Candidate<'f>>,
    /// The agents that would be candidates if they had joined.
    invited: Vec<Candidate<'f>>,
    has_ungrouped: bool,
    /// The remote agents that are in a group.
    grouped: HashSet<&'f Name>,
    /// The agents of the `customer_groups`.
    customer_agents: HashSet<&'f Name>,
    /// The targets that are an anchor of any agent.
    anchors: HashSet<&'f Name>,
    /// The groups with a `token_file`, which belong to customers even if they have no agents.
    customer_groups: HashSet<&'f Name>,
    /// Whether the manager can take a target, which it can't if a remote agent has its name.
    has_fallback: bool,
}

impl<'f> Roster<'f> {
    fn of(fleet: &'f Fleet) -> Roster<'f> {
        let customers = fleet.groups.iter().filter(|group| group.token_file.is_some());
        let mut grouped: HashSet<&Name> = fleet.groups.iter().flat_map(|it| &it.agents).collect();
        let has_fallback =
            fleet.all_agents().all(|agent| agent.is_built_in() || !agent.name.names_built_in());
        // The manager is never at a customer's site, even if a group lists it.
        grouped.retain(|name| !(has_fallback && name.names_built_in()));
        let candidate =
            |agent: &'f FleetAgent| Candidate { agent, is_grouped: grouped.contains(&agent.name) };
        let agents = fleet.declared_agents();
        let candidates: Vec<Candidate<'f>> = agents.map(candidate).collect();
        Roster {
            fleet,
            has_ungrouped: candidates.iter().any(|candidate| !candidate.is_grouped),
            candidates,
            invited: fleet.invited.iter().map(candidate).collect(),
            grouped,
            customer_agents: customers.clone().flat_map(|group| &group.agents).collect(),
            anchors: fleet.all_agents().flat_map(|agent| &agent.anchors).collect(),
            customer_groups: customers.map(|group| &group.name).collect(),
            has_fallback,
        }
    }

    fn class_of<'t>(&self, target: &'t FleetTarget, placement: Option<&Placement>) -> Class<'t> {
        let found = placement.filter(|placement| !placement.is_unconfirmed);
        let mut holders = found.into_iter().flat_map(|placement| &placement.holders);
        let is_special = self.anchors.contains(&target.name)
            || holders.any(|holder| self.grouped.contains(holder));
        Class {
            name: is_special.then_some(&target.name),
            has_named_agents: target.named_agents().is_some(),
            is_heartbeat: target.kind.is_heartbeat(),
            has_credentials: target.has_credentials(),
            secrecy: target.exchange.secrecy(),
            has_path: target.has_path(),
            has_group: target.group.is_some(),
            is_of_customer: self.is_of_customer(target),
            scope: written_scope(target),
            is_local: target.address.host.is_local(),
            is_down_on_any: target.derived.is_down_on_any,
            placement: placement.map(ptr::from_ref),
        }
    }

    /// Returns each candidate with the rule that decides for it. `placement` is `None` if the
    /// target's address is to be treated as if it had no place.
    fn rules<'a>(
        &'a self,
        target: &'a FleetTarget,
        placement: Option<&'a Placement>,
    ) -> impl Iterator<Item = (Candidate<'f>, Rule)> + 'a {
        let secrecy = target.exchange.secrecy();
        let candidates = self.candidates.iter();
        candidates.map(move |&it| (it, self.rule(it, target, secrecy, placement)))
    }

    /// Returns the rule that decides for one candidate. `secrecy` is that of the target's check.
    ///
    /// Whatever this reads of the target must be part of its [`Class`].
    fn rule(
        &self,
        Candidate { agent, is_grouped }: Candidate<'_>,
        target: &FleetTarget,
        secrecy: Secrecy,
        placement: Option<&Placement>,
    ) -> Rule {
        let name = &agent.name;
        if agent.anchors.contains(&target.name) {
            return Rule::Anchor;
        }
        if is_grouped {
            // Other targets may share the address, so holding it is not enough.
            let is_holder = placement.is_some_and(|placement| placement.was_found_by(name));
            let keeps_check = || is_holder && self.fleet.had_check(name, target);
            if secrecy >= Secrecy::Secret || (secrecy == Secrecy::Likely && !keeps_check()) {
                return Rule::Secret;
            }
            let keeps_target = || is_holder && self.fleet.had_target(name, target);
            if self.is_groups_own(target, name, placement) && !keeps_target() {
                return Rule::OtherGroup;
            }
            // An agent that is being prepared in the manager's LAN holds all the addresses there.
            let is_at_own_site = is_holder && placement.is_some_and(|it| it.stage != Stage::Home);
            let is_kept_out = target.has_path() && self.customer_agents.contains(name);
            if is_kept_out && !is_at_own_site && !keeps_target() {
                return Rule::Path;
            }
        }
        let must_wait = is_grouped && self.has_ungrouped;
        if placement.is_some_and(|placement| !placement.admits(target, name, must_wait)) {
            return Rule::OtherPlace;
        }
        Rule::Default
    }

    fn is_of_customer(&self, target: &FleetTarget) -> bool {
        target.group.as_ref().is_some_and(|group| self.customer_groups.contains(group))
    }

    /// Returns whether `target` is in a group, and must be kept from `agent` if that is in another.
    fn is_groups_own(
        &self,
        target: &FleetTarget,
        agent: &Name,
        placement: Option<&Placement>,
    ) -> bool {
        if target.group.is_none() {
            return false;
        }
        let is_private = match written_scope(target) {
            Some(AddressScope::Private) => true,
            Some(AddressScope::Public) => false,
            // With `down_when=any`, a loopback address is meant to be a different host everywhere.
            Some(AddressScope::Own) => !target.derived.is_down_on_any,
            None => {
                target.address.host.is_local()
                    || placement.is_some_and(|placement| placement.private_for.contains(agent))
            }
        };
        is_private || self.is_of_customer(target)
    }

    /// Returns the assignment of a target that names no agents, or `None` if all agents probe it.
    fn assignment(
        &self,
        target: &FleetTarget,
        placement: Option<&Placement>,
    ) -> Option<Assignment> {
        let assigned = self.rules(target, placement).filter(|(_, rule)| rule.assigns());
        let mut agents: Vec<Name> = assigned.map(|(it, _)| it.agent.name.clone()).collect();
        let is_trial = placement.is_some_and(|placement| placement.is_trial(target, &agents))
            && self.rules(target, None).filter(|(_, rule)| rule.assigns()).count() > 1;
        if agents.len() == self.candidates.len() && !is_trial {
            return None;
        }
        if agents.is_empty() {
            // Wait for a holder whose machine is being replaced.
            for &candidate in &self.invited {
                let name = &candidate.agent.name;
                if placement.is_some_and(|placement| placement.holders.contains(name))
                    && self.rule(candidate, target, target.exchange.secrecy(), placement).assigns()
                {
                    agents.push(name.clone());
                }
            }
        }
        if agents.is_empty() && self.has_fallback {
            agents.extend_from_slice(&*BUILT_IN_ONLY);
        }
        Some(Assignment { agents, is_trial, ..Assignment::default() })
    }

    /// Takes the `revoked` agents out of the `assignment` of `target`, if it has others.
    fn without_revoked(
        &self,
        target: &FleetTarget,
        assignment: Option<Assignment>,
        revoked: &[Name],
    ) -> Option<Assignment> {
        if revoked.is_empty() {
            return assignment;
        }
        let mut agents = match assignment.as_ref().map(|it| &it.agents[..]).or(target.probers()) {
            Some(agents) => agents.to_vec(),
            None => self.candidates.iter().map(|it| it.agent.name.clone()).collect(),
        };
        let count = agents.len();
        agents.retain(|agent| !revoked.contains(agent));
        let is_active = |name: &Name| self.fleet.invited.iter().all(|agent| agent.name != *name);
        if agents.len() == count || !agents.iter().any(is_active) {
            return assignment;
        }
        let is_trial = assignment.is_some_and(|it| it.is_trial);
        Some(Assignment { agents, is_trial, omits_revoked: true, is_waiting: false })
    }
}

impl FleetTarget {
    /// Returns whether the target's agents must be chosen explicitly instead of defaulting to all
    /// agents. This applies to heartbeats, whose check-ins go to only one agent, and to targets
    /// with credentials, which must not be stored at every site.
    fn needs_named_agents(&self) -> bool {
        self.kind.is_heartbeat() || self.has_credentials()
    }

    /// Returns whether the target is an HTTP check of anything but `/`. No rule can tell every key in
    /// a URL from an ordinary word.
    fn has_path(&self) -> bool {
        let path = self.exchange.http_preset().and_then(|preset| preset.path.as_deref());
        path.is_some_and(|path| path != "/")
    }

    /// Returns the agents that the target's own entry or its group lists.
    fn named_agents(&self) -> Option<&[Name]> {
        self.agents.as_deref().or(self.derived.group_agents.as_deref())
    }

    /// Returns whether nobody probes the target until its group has an agent.
    pub fn is_waiting(&self) -> bool {
        self.derived.assignment.as_ref().is_some_and(|assignment| assignment.is_waiting)
    }

    /// Returns whether the target's address leads each agent to its own host.
    pub fn is_on_loopback(&self) -> bool {
        written_scope(self) == Some(AddressScope::Own)
    }

    /// Returns the agents to which the target's own entry or its group restricts it, or `None` if
    /// the choice is left to the manager. Use [`FleetTarget::probed_by`] for the result.
    pub fn probers(&self) -> Option<&[Name]> {
        let named = self.named_agents();
        if named.is_none() && self.needs_named_agents() {
            return Some(&*BUILT_IN_ONLY);
        }
        named
    }

    /// Returns the agents that probe the target, or `None` if all of them do.
    pub fn assigned_agents(&self) -> Option<&[Name]> {
        match &self.derived.assignment {
            Some(it) if it.omits_revoked || it.is_waiting => Some(&it.agents),
            assignment => self.probers().or_else(|| Some(&assignment.as_ref()?.agents)),
        }
    }

    pub fn probed_by(&self, agent: &Name) -> bool {
        match self.assigned_agents() {
            Some(list) => list.contains(agent),
            None => !self.derived.skips_built_in || !agent.names_built_in(),
        }
    }
}

impl Fleet {
    /// Assigns the targets that name no agents.
    ///
    /// Without `placements`, no address has a place, and no target waits.
    pub(crate) fn assign(&mut self, placements: Option<&Placements>) {
        let assignments = self.assignments(placements);
        for (target, assignment) in self.targets.iter_mut().zip(assignments) {
            target.derived.assignment = assignment;
        }
        self.imply_built_in_agent();
    }

    /// Returns whether [`Fleet::assign`] would change no assignment.
    pub(crate) fn is_assigned_by(&self, placements: &Placements) -> bool {
        let current = self.targets.iter().map(|target| &target.derived.assignment);
        current.eq(&self.assignments(Some(placements)))
    }

    /// Returns the targets that each agent probes, in one pass over the targets.
    pub(crate) fn targets_by_agent(&self) -> HashMap<&Name, Vec<&FleetTarget>> {
        let mut lists: HashMap<&Name, Vec<&FleetTarget>> =
            self.agents.iter().map(|agent| (&agent.name, Vec::new())).collect();
        let all: Vec<Name> = self.agents.iter().map(|agent| agent.name.clone()).collect();
        for target in &self.targets {
            for agent in target.assigned_agents().unwrap_or(&all) {
                let Some(list) = lists.get_mut(agent) else { continue };
                // A target may list an agent twice.
                let is_repeated = list.last().is_some_and(|last| last.name == target.name);
                if target.probed_by(agent) && !is_repeated {
                    list.push(target);
                }
            }
        }
        lists
    }

    fn assignments(&self, placements: Option<&Placements>) -> Vec<Option<Arc<Assignment>>> {
        let roster = Roster::of(self);
        let mut assignments = Vec::with_capacity(self.targets.len());
        let mut by_class = HashMap::new();
        let revoked = placements.map_or_default(|placements| &placements.revoked[..]);
        for target in &self.targets {
            let placement = placements.and_then(|placements| placements.of(target));
            let assign =
                |assignment| roster.without_revoked(target, assignment, revoked).map(Arc::new);
            assignments.push(match target.probers() {
                Some(_) => assign(None),
                None => by_class
                    .entry(roster.class_of(target, placement))
                    .or_insert_with(|| assign(roster.assignment(target, placement)))
                    .clone(),
            });
        }
        if let Some(placements) = placements {
            roster.hold_back_new_devices(placements, &mut assignments);
        }
        assignments
    }

    /// Adds the built-in agent if a target needs it, even though the fleet file doesn't enable it.
    /// An agent added this way gets no other targets by default, and is not written to the file.
    pub(super) fn imply_built_in_agent(&mut self) {
        let [built_in] = &*BUILT_IN_ONLY;
        self.agents.retain(|agent| !agent.is_implied);
        let is_implied = self.agent(built_in).is_none()
            && self
                .targets
                .iter()
                .filter_map(FleetTarget::assigned_agents)
                .any(|list| list.contains(built_in));
        if is_implied {
            self.agents.push(FleetAgent::implied());
        }
        for target in &mut self.targets {
            target.derived.skips_built_in = is_implied;
        }
    }
}

#[cfg(test)]
mod tests;
