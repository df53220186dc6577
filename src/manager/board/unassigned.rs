//! Tracks the targets that no agent is assigned to.
//!
//! Such a target is never probed, so it never gets a state and can't go down. It is reported like
//! any other target that can't be checked.

use std::collections::HashMap;
use std::sync::LazyLock;
use std::time::Duration;

use super::{BlindSpot, Board, Visibility};
use crate::manager::evaluate::blindness::Blindness;
use crate::manager::silences::Muted;
use crate::model::config::{Fleet, FleetTarget};
use crate::model::{Name, Wall};

/// How long a target may be without an agent before this is reported. The delay allows the fleet
/// file to be edited in several steps.
const EDIT_GRACE: Duration = Duration::from_secs(60);
/// The delay before a target is reported as unassigned, if its agent has been invited but has not
/// joined yet. This allows time to install the agent.
const JOIN_GRACE: Duration = Duration::from_secs(3600);
const NOT_JOINED: &str = "the invited agent has not joined";

/// The placeholder for the agent's name in alerts about unassigned targets.
static NO_AGENT: LazyLock<Name> = LazyLock::new(|| "none".parse().expect("a valid name"));

#[derive(Debug)]
pub(super) struct UnassignedTarget {
    name: Name,
    group: Option<Name>,
    /// When the target was added or lost its last agent, or when the manager started if that is
    /// later.
    pub since: Wall,
    /// Whether the target is assigned to an invited agent that has not joined yet.
    awaits_invited_agent: bool,
    is_muted: bool,
}

impl Board {
    /// Updates the list of targets in `fleet` that no agent probes. The agent-target pairs in
    /// `self.rows` must already be up to date.
    pub(super) fn update_unassigned(&mut self, fleet: &Fleet, now: Wall) {
        let unassigned_since: HashMap<Name, Wall> =
            self.unassigned.drain(..).map(|target| (target.name, target.since)).collect();
        for target in &fleet.targets {
            if self.plan.target_index(&target.name).is_none() {
                let since = unassigned_since.get(&target.name).copied().unwrap_or(now);
                self.unassigned.push(UnassignedTarget::new(fleet, target, since));
            }
        }
        self.unassigned.sort_by(|a, b| a.name.cmp(&b.name));
    }

    pub(super) fn update_unassigned_mutes(&mut self, muted: &Muted<'_>, now: Wall) {
        for target in &mut self.unassigned {
            target.is_muted = muted.cause((&target.name, target.group.as_ref()), now).is_some();
        }
    }

    /// Returns a `BlindSpot` (a report that a target can't be checked) for each unmuted target that
    /// no agent probes.
    pub(super) fn unassigned_blind_spots(&self) -> impl Iterator<Item = BlindSpot<'_>> {
        self.unassigned.iter().filter(|target| !target.is_muted).map(UnassignedTarget::blind_spot)
    }

    /// Returns why the manager can't tell the state of a target that no agent probes: `Muted` if
    /// the target is muted, `Removed` if it is no longer in the fleet, and otherwise `Lost` (it
    /// can't be checked).
    pub(super) fn unassigned_visibility(&self, name: &Name) -> Visibility {
        match self.unassigned.binary_search_by(|target| target.name.cmp(name)) {
            Ok(index) if self.unassigned[index].is_muted => Visibility::Muted,
            Ok(_) => Visibility::Lost,
            Err(_) => Visibility::Removed,
        }
    }
}

impl UnassignedTarget {
    fn new(fleet: &Fleet, target: &FleetTarget, since: Wall) -> UnassignedTarget {
        UnassignedTarget {
            name: target.name.clone(),
            group: target.group.clone(),
            since,
            awaits_invited_agent: fleet.invited.iter().any(|agent| target.probed_by(&agent.name)),
            is_muted: false,
        }
    }

    /// Builds the report that this target can't be checked because no agent probes it. The report
    /// is due after a grace period, which is longer if the target's agent has been invited but has
    /// not joined yet.
    fn blind_spot(&self) -> BlindSpot<'_> {
        let cause = Blindness::Unassigned;
        let (reason, grace) = if self.awaits_invited_agent {
            (NOT_JOINED, JOIN_GRACE)
        } else {
            (cause.description(), EDIT_GRACE)
        };
        BlindSpot {
            target: &self.name,
            agent: &NO_AGENT,
            cause,
            reason,
            since: self.since,
            due: self.since.after(grace),
            fine_at: self.since,
            is_explained: false,
        }
    }
}
