//! Tracks the targets that no agent is assigned to.
//!
//! Such a target is never probed, so it never gets a state and can't go down. It is reported like
//! any other target that can't be checked.

use std::collections::HashMap;
use std::time::Duration;

use crate::base::sort::CompactSort;
use crate::fleet::Fleet;
use crate::manager::evaluate::blindness::Blindness;
use crate::manager::evaluate::layout::FleetLayout;
use crate::manager::silences::Muted;
use crate::model::{Name, Wall};

/// How long a target may be without an agent before this is reported. The delay allows the fleet
/// file to be edited in several steps.
const EDIT_GRACE: Duration = Duration::from_mins(1);
/// The delay before a target is reported as unassigned, if it is waiting for an agent. This allows
/// time to install one.
const JOIN_GRACE: Duration = Duration::from_hours(1);
const NOT_JOINED: &str = "the invited agent has not joined";
const NONE_IN_GROUP: &str = "the group has no agent yet";

#[derive(Debug)]
pub struct UnassignedTarget {
    pub name: Name,
    group: Option<Name>,
    /// When the target was added or lost its last agent, or when the manager started if that is
    /// later.
    pub since: Wall,
    /// Why the target is waiting for an agent, if it is.
    waiting_reason: Option<&'static str>,
    pub has_alerts_off: bool,
    pub is_muted: bool,
}

times!(UnassignedTarget: since; name, group, waiting_reason, has_alerts_off, is_muted);

impl UnassignedTarget {
    /// Returns why no agent probes the target, and when that is to be reported.
    pub fn reason_and_due_time(&self) -> (&'static str, Wall) {
        match self.waiting_reason {
            Some(reason) => (reason, self.since.after(JOIN_GRACE)),
            None => (Blindness::Unassigned.description(), self.since.after(EDIT_GRACE)),
        }
    }
}

/// The targets that no agent probes, sorted by name.
#[derive(Debug, Default)]
pub struct Unassigned(Vec<UnassignedTarget>);

times!(Unassigned: 0);

impl Unassigned {
    /// Lists the targets of `fleet` that have no row in `layout`, unless they are paused.
    pub fn set_fleet(&mut self, fleet: &Fleet, layout: &FleetLayout, now: Wall) {
        let unassigned_since: HashMap<Name, Wall> =
            self.0.drain(..).map(|target| (target.name, target.since)).collect();
        let active = fleet.targets.iter().filter(|target| !target.paused);
        for target in active.filter(|target| layout.target_index(&target.name).is_none()) {
            let is_invited = fleet.invited.iter().any(|agent| target.probed_by(&agent.name));
            let waiting_reason = if target.is_waiting() {
                Some(NONE_IN_GROUP)
            } else {
                is_invited.then_some(NOT_JOINED)
            };
            self.0.push(UnassignedTarget {
                name: target.name.clone(),
                group: target.group.clone(),
                since: unassigned_since.get(&target.name).copied().unwrap_or(now),
                waiting_reason,
                has_alerts_off: target.has_alerts_off,
                is_muted: false,
            });
        }
        self.0.compact_sort_by(|a, b| a.name.cmp(&b.name));
    }

    pub fn update_mutes(&mut self, muted: &Muted<'_>, now: Wall) {
        for target in &mut self.0 {
            target.is_muted = target.has_alerts_off
                || muted.cause((&target.name, target.group.as_ref()), now).is_some();
        }
    }

    pub fn all(&self) -> &[UnassignedTarget] {
        &self.0
    }

    pub fn get(&self, name: &Name) -> Option<&UnassignedTarget> {
        Some(&self.0[self.0.binary_search_by(|target| target.name.cmp(name)).ok()?])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::{at, fleet, name};

    #[test]
    fn another_edit_does_not_restart_the_grace_period() {
        let mut unassigned = Unassigned::default();
        unassigned.set_fleet(&fleet(&["a"], &["web"], "1"), &FleetLayout::default(), at(0));
        unassigned.set_fleet(&fleet(&["a"], &["web", "db"], "1"), &FleetLayout::default(), at(50));
        let due =
            |target| unassigned.get(&name(target)).map(|target| target.reason_and_due_time().1);
        assert_eq!([due("web"), due("db"), due("nas")], [Some(at(60)), Some(at(110)), None]);
    }
}
