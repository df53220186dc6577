//! Finds blind spots: targets whose state is unknown because no agent delivers usable results for
//! them.
//!
//! Such a target is neither up nor down, so it would never trigger an outage alert. This module
//! collects the evidence that [`diagnose`] uses to determine the cause, and how long to wait before
//! reporting it.

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;
use std::time::Duration;

use super::Board;
use super::unassigned::UnassignedTarget;
use crate::base::units::pluralize;
use crate::manager::evaluate::blindness::{Blindness, Diagnosis, RowEvidence, diagnose};
use crate::manager::evaluate::layout::RowNo;
use crate::manager::silences::Cause;
use crate::model::alert::{self, Condition};
use crate::model::{Name, Wall};
use crate::probe::schedule::FIRST_PROBE_WITHIN;

/// The status text for an agent that has reconnected but delivers no results.
pub const NOT_DELIVERING: &str = "connects, but its results do not arrive";
/// Maximum number of reasons that are listed for why an agent can't check its targets.
const NOTES_MAX: usize = 3;

/// The placeholder for the agent's name in alerts about unassigned targets.
static NO_AGENT: LazyLock<Name> = LazyLock::new(|| alert::NO_AGENT.parse().expect("a valid name"));

/// The reason why one agent can't tell whether an unmuted target is up or down.
#[derive(Debug, Clone, Copy)]
pub struct BlindSpot<'a> {
    pub target: &'a Name,
    pub agent: &'a Name,
    pub cause: Blindness,
    /// Describes why the agent can't check the target. It may contain untrusted text.
    pub reason: &'a str,
    /// When the target's state became stale (no recent results) or unknown.
    pub since: Wall,
    /// The earliest time at which the problem may be reported. By then, every agent that probes the
    /// target has used up its grace period for delivering a result.
    pub due: Wall,
    /// When the target was added, last unmuted or last had a conclusive result, whichever is
    /// latest. Any notification sent before this time was about an earlier failure to check the
    /// target, not the current one.
    pub fine_at: Wall,
    /// Whether the target can't be checked because of a problem that is already reported for the
    /// agent itself, such as a disconnection or an uplink outage.
    pub is_explained: bool,
    pub is_ungrouped_at_silenced_site: bool,
}

/// Whether the manager can tell what state a target is in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Visibility {
    /// The manager has been able to tell the target's state since the given time.
    Visible(Wall),
    /// The manager can't tell the target's state: it is stale or unknown, or no agent has confirmed
    /// it yet.
    Lost,
    Muted,
    /// The target is no longer in the fleet, or is paused.
    Removed,
}

impl Board {
    /// Returns the reasons why agents can't check targets, for all unmuted targets whose state is
    /// stale or unknown. This includes problems that are too recent to be reported yet.
    pub(super) fn blind_spots(&self) -> Vec<BlindSpot<'_>> {
        let mut spots = Vec::new();
        let is_rehearsal = self.agents.is_rehearsal;
        let has_records = |row: RowNo| self.agent_of(row).newest.is_some();
        for &target in &self.targets.lost {
            // Everything is inconclusive before an agent's first record, so skip the diagnosis.
            if is_rehearsal && !self.rows.of_target(target).any(has_records) {
                continue;
            }
            let target_state = &self.targets[target];
            let (Some(since), None) = (target_state.lost_at, target_state.muted) else { continue };

            let first_spot = spots.len();
            let mut due = since;
            for row in self.rows.of_target(target) {
                let Some(diagnosis) = diagnose(&self.blindness_evidence(row, since)) else {
                    continue;
                };
                // A target may take a while to return after its line or its power.
                let agent = self.agent_of(row);
                if diagnosis.cause == Blindness::Undecided && self.rows.timelines().is_in_grace(row)
                {
                    continue;
                }
                due = due
                    .max(diagnosis.due)
                    .max(agent.history.timeline.starts_up_until().unwrap_or_default());
                // In stored history, a gap may only mean that the manager was not running, or that the
                // target was not yet in the fleet when its agent disconnected.
                let is_inconclusive = diagnosis.cause == Blindness::NoResults
                    || (diagnosis.cause == Blindness::Away && self.rows[row].last.is_none());
                if !(is_rehearsal && is_inconclusive) {
                    spots.push(self.blind_spot(row, diagnosis, since));
                }
            }
            for spot in &mut spots[first_spot..] {
                spot.due = due;
            }
        }
        // Report targets that no agent probes, except when replaying stored history, which doesn't
        // record when a target was unassigned.
        if !is_rehearsal {
            let unmuted = self.unassigned.all().iter().filter(|target| !target.is_muted);
            spots.extend(unmuted.map(unassigned_blind_spot));
        }
        spots
    }

    /// Builds a `BlindSpot` for the agent-target pair `index`, describing why the agent can't check
    /// the target. `since` is when the target's state became stale or unknown.
    fn blind_spot(&self, index: RowNo, diagnosis: Diagnosis, since: Wall) -> BlindSpot<'_> {
        let Diagnosis { cause, due } = diagnosis;
        let row = &self.rows[index];
        let own_error = if cause == Blindness::CannotProbe { row.own_error() } else { None };
        let target = self.rows.target_of(index);
        let agent = self.agent_of(index);
        let unmuted_at = self.targets[target].unmuted_at;
        BlindSpot {
            target: &row.target.name,
            agent: &row.agent,
            cause,
            reason: own_error.unwrap_or(cause.description()),
            since,
            due,
            fine_at: row.usable_at.into_iter().chain(unmuted_at).fold(row.started_at, Wall::max),
            is_explained: agent.explains(cause),
            is_ungrouped_at_silenced_site: agent.muted == Some(Cause::Silence)
                && self.rows.name_and_group(target).1.is_none(),
        }
    }

    /// Collects the facts needed to diagnose why an agent can't tell a target's state. `index`
    /// identifies the agent-target pair, and `lost_at` is when its state became stale or unknown.
    fn blindness_evidence(&self, index: RowNo, lost_at: Wall) -> RowEvidence {
        let row = &self.rows[index];
        let agent = self.agent_of(index);
        let state = self.rows.timeline(index).state();
        let interval = row.current().interval.max(row.target.interval);
        let first_within = if row.target.kind.is_heartbeat() {
            Duration::ZERO
        } else {
            interval.min(FIRST_PROBE_WITHIN) + row.target.timeout
        };
        RowEvidence {
            state,
            latest: row.latest_probe(state),
            is_away: agent.announced.is(Condition::Away),
            is_uplink_down: agent.uplink_down.is_some(),
            is_name_suspect: agent.connected_link().is_some_and(|link| link.unresolved == 0),
            lost_at,
            started_at: row.started_at,
            result_at: row.last_seen.unwrap_or_default(),
            stale_at: row.stale_at(),
            resumed_at: agent.resumed_at,
            backlog_at: agent.awaited_record.and(agent.result_at),
            interval,
            timeout: row.target.timeout,
            first_within,
            down_after: self.rows.rules(self.rows.target_of(index)).down_after,
        }
    }

    /// Returns whether the manager can tell what state the target `name` is in.
    pub(super) fn visibility(&self, name: &Name) -> Visibility {
        let Some(index) = self.rows.find_target(name) else {
            return match self.unassigned.get(name) {
                Some(target) if target.has_alerts_off => Visibility::Removed,
                Some(target) if target.is_muted => Visibility::Muted,
                Some(_) => Visibility::Lost,
                None => Visibility::Removed,
            };
        };
        let target = &self.targets[index];
        if self.sends_no_alerts(index) {
            Visibility::Removed
        } else if target.muted.is_some() {
            Visibility::Muted
        } else {
            let is_known = self.rows.is_reported(index) && target.lost_at.is_none();
            target.visible_at.filter(|_| is_known).map_or(Visibility::Lost, Visibility::Visible)
        }
    }

    /// Returns the unmuted targets whose state is stale or unknown because `agent` can't check
    /// them.
    pub fn lost_targets_of(&self, agent: &Name) -> Vec<&Name> {
        let spots = self.blind_spots().into_iter().filter(|spot| spot.agent == agent);
        spots.map(|spot| spot.target).collect()
    }

    /// Describes, for each agent, how many targets it can't check and why. Causes that are already
    /// reported as a problem of the agent itself are omitted. So are problems that are still within
    /// their grace period. An agent that has reconnected but delivers no results gets a note that
    /// says so.
    pub(super) fn blindness_notes(&self, now: Wall) -> HashMap<&Name, Vec<String>> {
        let mut counts: BTreeMap<(&Name, &str), usize> = BTreeMap::new();
        for spot in self.blind_spots() {
            if spot.due <= now && !spot.is_explained && spot.cause != Blindness::Away {
                *counts.entry((spot.agent, spot.reason)).or_default() += 1;
            }
        }
        let mut notes: HashMap<&Name, Vec<String>> = HashMap::new();
        for agent in self.agents.iter() {
            if agent.is_connected() && agent.announced.is(Condition::Away) && !agent.has_delivered {
                notes.insert(&agent.name, vec![NOT_DELIVERING.to_string()]);
            }
        }
        for ((agent, reason), count) in counts {
            let notes = notes.entry(agent).or_default();
            if notes.len() < NOTES_MAX {
                notes.push(format!("cannot check {}: {reason}", pluralize(count, "target")));
            }
        }
        notes
    }
}

fn unassigned_blind_spot(target: &UnassignedTarget) -> BlindSpot<'_> {
    let (reason, due) = target.reason_and_due_time();
    BlindSpot {
        target: &target.name,
        agent: &NO_AGENT,
        cause: Blindness::Unassigned,
        reason,
        since: target.since,
        due,
        fine_at: target.since,
        is_explained: false,
        is_ungrouped_at_silenced_site: false,
    }
}
