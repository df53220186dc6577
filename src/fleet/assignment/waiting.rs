//! Keeps a group's new devices from being probed until the group has an agent.
//!
//! A *device* is a target with a private address. The manager's LAN may have another one at that
//! address, which would get the customer's password, and whose uptime would be reported as theirs.
//!
//! A group without agents may also be a mere label for devices at home. It is taken for one if any of
//! its devices has answered, or if it has no token and the fleet has no other site. A device that is
//! being probed already never starts to wait. One that is waiting isn't released by another's answer,
//! because choosing an agent for one device says nothing about the rest.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use super::placement::{Placements, scope_of};
use super::{Assignment, Outcome, Roster, Sighting};
use crate::base::units::{AddressScope, HostPort};
use crate::fleet::catalogue::PreviousState;
use crate::fleet::{Fleet, FleetTarget};
use crate::model::Name;

fn is_private(address: &HostPort) -> bool {
    address.host.is_local() && scope_of(address) != Some(AddressScope::Own)
}

/// Returns the group of `target`, if that has no agents and the target is a device.
pub(super) fn group_without_agents(target: &FleetTarget) -> Option<&Name> {
    let group = target.group.as_ref().filter(|_| target.derived.group_agents.is_none())?;
    (is_private(&target.address) && !target.kind.is_heartbeat()).then_some(group)
}

/// Returns whether `target` was already being probed, and not only from a site that it has now left.
/// `agents` are those that it would get, or `None` for all.
fn is_established(
    target: &FleetTarget,
    previous: &PreviousState<'_>,
    agents: Option<&[Name]>,
) -> bool {
    let is_same_device = *previous.address == target.address
        || (previous.group == target.group.as_ref() && is_private(previous.address));
    let was_probed = previous.agents.is_none_or(|earlier| {
        earlier.iter().any(|it| previous.is_derived || agents.is_none_or(|all| all.contains(it)))
    });
    is_same_device && was_probed
}

impl Roster<'_> {
    /// Returns whether `target` would have to wait if it were its group's first device.
    fn may_wait(&self, target: &FleetTarget) -> bool {
        (self.is_of_customer(target) || !self.grouped.is_empty())
            && group_without_agents(target).is_some()
            && target.agents.is_none()
            && !self.anchors.contains(&target.name)
    }

    /// Replaces the `assignments` of the targets that have to wait. There is one for each target.
    pub(super) fn hold_back_new_devices(
        &self,
        placements: &Placements,
        assignments: &mut [Option<Arc<Assignment>>],
    ) {
        let Fleet { targets, catalogue, .. } = self.fleet;
        if !targets.iter().any(|target| self.may_wait(target)) {
            return;
        }
        let waiting = Arc::new(Assignment { is_waiting: true, ..Assignment::default() });
        let mut answered: HashSet<&Name> = placements.answered_groups.iter().collect();
        let mut new_devices = Vec::new();
        let states = targets.iter().zip(catalogue.previous_states(self.fleet));
        for ((target, previous), assignment) in states.zip(assignments) {
            let Some(group) = target.group.as_ref().filter(|_| self.may_wait(target)) else {
                continue;
            };
            let agents = target.probers().or(assignment.as_ref().map(|it| &it.agents[..]));
            match previous {
                Some(previous) if previous.was_waiting() && previous.group == Some(group) => {
                    *assignment = Some(Arc::clone(&waiting));
                }
                Some(previous) if is_established(target, &previous, agents) => {
                    // Just after an upgrade or a rename, the group isn't listed yet.
                    answered.extend(placements.has_answered(target).then_some(group));
                }
                _ => new_devices.push((group, assignment)),
            }
        }
        for (group, assignment) in new_devices {
            if !answered.contains(group) {
                *assignment = Some(Arc::clone(&waiting));
            }
        }
    }
}

impl Placements {
    /// Returns whether the address of `target` has answered at the place from which it is probed.
    fn has_answered(&self, target: &FleetTarget) -> bool {
        let placement = self.of(target).filter(|_| target.probers().is_none());
        placement.is_some_and(|placement| placement.is_held() && !placement.is_unconfirmed)
    }

    /// Returns the groups without agents in which a device has answered. A group is forgotten once
    /// none of its devices is probed.
    pub(super) fn learn_answered_groups(
        &self,
        fleet: &Fleet,
        sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
    ) -> BTreeSet<Name> {
        let mut groups = BTreeSet::new();
        for target in fleet.targets.iter().filter(|target| !target.is_waiting()) {
            let Some(group) = group_without_agents(target) else { continue };
            // A target that names its agents has no placement.
            let mut agents = target.probers().into_iter().flatten();
            if self.answered_groups.contains(group)
                || self.has_answered(target)
                || agents.any(|agent| sighting(target, agent).outcome == Outcome::Answered)
            {
                groups.insert(group.clone());
            }
        }
        groups
    }
}
