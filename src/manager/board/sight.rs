//! Tracks blind spots: targets whose state is unknown because no agent delivers usable results for
//! them.
//!
//! Such a target is neither up nor down, so it would never trigger an outage alert. This module
//! records when each blind spot begins and ends. It also collects the evidence that [`diagnose`]
//! uses to determine the cause and how long to wait before reporting it.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use super::LinkState;
use super::announce::SubjectIndex;
use super::live_row::LiveRow;
use super::{Board, Condition, LiveAgent, State};
use crate::base::units::pluralize;
use crate::manager::evaluate::blindness::{Blindness, Diagnosis, Evidence, LatestProbe, diagnose};
use crate::manager::evaluate::layout::{AgentNo, RowNo, TargetNo};
use crate::model::record::{Body, SkipReason};
use crate::model::{FailureKind, Name, Wall};
use crate::probe::schedule::FIRST_PROBE_WITHIN;

/// The prefix of an agent's error message for a failed DNS lookup.
const UNRESOLVED_PREFIX: &str = "resolve";
/// The prefix of an agent's error message when its network is down.
const NO_NETWORK_PREFIX: &str = "no network";

/// The reason why one agent can't tell whether an unmuted target is up or down.
#[derive(Debug, Clone, Copy)]
pub struct BlindSpot<'a> {
    pub(crate) target: &'a Name,
    pub(crate) agent: &'a Name,
    pub(crate) cause: Blindness,
    /// Describes why the agent can't check the target. It may contain untrusted text.
    pub(crate) reason: &'a str,
    /// When the target's state became stale (no recent results) or unknown.
    pub(crate) since: Wall,
    /// The earliest time at which the problem may be reported. By then, every agent that probes the
    /// target has used up its grace period for delivering a result.
    pub(crate) due: Wall,
    /// When the target was added, last unmuted or last had a conclusive result, whichever is
    /// latest. Any notification sent before this time was about an earlier failure to check the
    /// target, not the current one.
    pub(crate) fine_at: Wall,
    /// Whether the target can't be checked because of a problem that is already reported for the
    /// agent itself, such as a disconnection or an uplink outage.
    pub(crate) is_explained: bool,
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
    /// The target is no longer in the fleet.
    Removed,
}

impl Board {
    /// Returns the reasons why agents can't check targets, for all unmuted targets whose state is
    /// stale or unknown. This includes problems that are too recent to be reported yet.
    pub(super) fn blind_spots(&self) -> Vec<BlindSpot<'_>> {
        let mut spots = Vec::new();
        for &target in &self.dirty.lost {
            let target_state = &self.targets[target];
            let Some(since) = target_state.lost_at else { continue };
            if target_state.muted.is_some() {
                continue;
            }

            let first_spot = spots.len();
            let mut due = since;
            for row in self.plan.rows_of(target) {
                let Some(diagnosis) = diagnose(&self.evidence(row, since)) else { continue };
                due = due.max(diagnosis.due);
                // When replaying stored history, don't report the target as uncheckable if the
                // evidence is inconclusive. A gap in its results may only mean that the manager was
                // not running.
                if !(self.is_rehearsal && self.is_inconclusive(row, diagnosis.cause)) {
                    spots.push(self.blind_spot(row, diagnosis, since));
                }
            }
            for spot in &mut spots[first_spot..] {
                spot.due = due;
            }
        }
        // Report targets that no agent probes, except when replaying stored history, which doesn't
        // record when a target was unassigned.
        if !self.is_rehearsal {
            spots.extend(self.unassigned_blind_spots());
        }
        spots
    }

    /// Returns whether a gap in a target's results may be harmless, for example because the manager
    /// was not running. A replay of stored history raises no "target can't be checked" alert for
    /// such a gap.
    fn is_inconclusive(&self, row: RowNo, cause: Blindness) -> bool {
        // Also treat the gap as harmless if the agent was disconnected and has never reported on
        // the target, because the target may not have been in the fleet yet.
        cause == Blindness::NoResults || (cause == Blindness::Away && self.rows[row].last.is_none())
    }

    /// Builds a `BlindSpot` for the agent-target pair `index`, describing why the agent can't check
    /// the target. `since` is when the target's state became stale or unknown.
    fn blind_spot(&self, index: RowNo, diagnosis: Diagnosis, since: Wall) -> BlindSpot<'_> {
        let Diagnosis { cause, due } = diagnosis;
        let row = &self.rows[index];
        let unmuted_at = self.targets[self.plan.target_of(index)].unmuted_at;
        BlindSpot {
            target: &row.target.name,
            agent: &row.agent,
            cause,
            reason: match cause {
                Blindness::CannotProbe => row.own_error().unwrap_or(cause.description()),
                _ => cause.description(),
            },
            since,
            due,
            fine_at: row.usable_at.max(row.started_at).max(unmuted_at),
            is_explained: self.agents[self.plan.agents[index]].explains(cause, &row.target.name),
        }
    }

    /// Collects the facts needed to diagnose why an agent can't tell a target's state. `index`
    /// identifies the agent-target pair, and `lost_at` is when its state became stale or unknown.
    fn evidence(&self, index: RowNo, lost_at: Wall) -> Evidence {
        let row = &self.rows[index];
        let agent = &self.agents[self.plan.agents[index]];
        let state = self.timelines.row(index).state();
        let interval = row.current().interval.max(row.target.interval);
        // Don't wait for the first result of a heartbeat check, because its state is known as soon
        // as its agent has started.
        let first_within = if row.target.kind.is_heartbeat() {
            Duration::ZERO
        } else {
            interval.min(FIRST_PROBE_WITHIN) + row.target.timeout
        };
        Evidence {
            state,
            latest: row.latest_probe(state),
            is_away: agent.has_condition(Condition::Away),
            is_uplink_down: agent.uplink_down.is_some(),
            lost_at,
            started_at: row.started_at,
            result_at: row.last_seen.unwrap_or_default(),
            stale_at: row.stale_at(),
            resumed_at: agent.resumed_at,
            backlog_at: agent.awaited_record.and(agent.result_at),
            interval,
            timeout: row.target.timeout,
            first_within,
            down_after: self.plan.targets[self.plan.target_of(index)].rules.now.down_after,
        }
    }

    /// Returns whether a target is a heartbeat check that has had no check-in yet and has not
    /// missed a deadline.
    pub(super) fn is_waiting(&self, target: TargetNo) -> bool {
        self.timelines.target(target).state() == State::Unknown
            && self.plan.rows_of(target).any(|row| self.rows[row].is_waiting())
    }

    /// Records when a target's state becomes stale or unknown, and when it becomes known again. A
    /// heartbeat check that is still waiting for its job's first check-in is treated as having a
    /// known state.
    pub(super) fn update_visibility(&mut self, target: TargetNo, now: Wall) {
        let state = self.timelines.target(target).state();
        let is_lost = matches!(state, State::Stale | State::Unknown) && !self.is_waiting(target);
        let target_state = &mut self.targets[target];
        if is_lost {
            target_state.lost_at.get_or_insert(now);
            self.dirty.lost.insert(target);
        } else {
            // Record the time if the target's state has just become known, either again or for the
            // first time. `Wall(0)` means that it has never been known before.
            if target_state.lost_at.take().is_some() || target_state.visible_at == Wall(0) {
                target_state.visible_at = now;
            }
            self.dirty.lost.remove(&target);
        }
    }

    /// Returns whether the manager can tell what state the target `name` is in. Muted targets and
    /// removed targets each get a separate result.
    pub(super) fn visibility(&self, name: &Name) -> Visibility {
        let Some(target) = self.plan.target_index(name) else {
            return self.unassigned_visibility(name);
        };
        let target_state = &self.targets[target];
        // After a restart, the target's state is restored from the stored history and may be out of
        // date. Don't rely on it until an agent has reported on the target.
        let is_confirmed = self.plan.rows_of(target).any(|row| self.rows[row].reported);
        if target_state.muted.is_some() {
            Visibility::Muted
        } else if is_confirmed
            && target_state.lost_at.is_none()
            && target_state.visible_at > Wall(0)
        {
            Visibility::Visible(target_state.visible_at)
        } else {
            Visibility::Lost
        }
    }

    /// Records that the agent is delivering results, if `body` is a probe result or a notice that a
    /// probe was skipped for lack of resources. Other records are ignored.
    pub(super) fn record_delivery(&mut self, name: &Name, body: &Body, now: Wall) {
        let skipped_target = match body {
            Body::Result(_) => None,
            Body::Skip { target, why: SkipReason::Host, .. } => Some(target),
            _ => return,
        };
        let Some(agent) = self.agent_mut(name) else { return };
        agent.has_delivered = true;
        let Some(target) = skipped_target else {
            agent.result_at = Some(now);
            return;
        };
        let label = agent.matcher.target(target, now).map(|matched| matched.label.clone());
        if let Some(row) = label.and_then(|label| self.row_of(name, &label)) {
            self.rows[row].is_skipped = true;
        }
    }

    /// Emits an event if an agent's condition has changed.
    ///
    /// An agent that has reconnected is still reported as disconnected until its results arrive,
    /// because a link can be good enough to connect but too poor to deliver data. The announcement
    /// is also delayed briefly while the cause of a disconnection is being determined, or while
    /// other agents may still disprove a suspected internet outage.
    pub(super) fn announce_agent(&mut self, index: AgentNo, now: Wall) {
        let is_undecided = self.awaits_results(index, now)
            || self.awaits_cause(index, now)
            || self.awaits_witness(index, now);
        if is_undecided {
            return;
        }
        let previous = self.agents[index].announced.map(|announced| announced.condition);
        self.announce(SubjectIndex::Agent(index), self.agents[index].condition(now), now);
        let agent = &mut self.agents[index];
        if let Some(previous @ (Condition::Away | Condition::UplinkDown)) = previous {
            if !agent.has_condition(previous) {
                agent.resumed_at = now;
            }
        }
    }

    /// Logs that an agent has disconnected again before its previous reconnection was announced.
    ///
    /// The agent's condition doesn't change, so there is no event or alert, but the reason for the
    /// disconnect is often the only clue to what is wrong with the link.
    pub(super) fn log_repeated_disconnect(&mut self, index: AgentNo, link: &LinkState, now: Wall) {
        let agent = &self.agents[index];
        let was_connected = agent.link.as_ref().is_some_and(|previous| previous.connected);
        if was_connected && !link.connected && agent.has_condition(Condition::Away) {
            self.log_event(format!("agent {} away again: {}", agent.name, link.last_error), now);
        }
    }

    /// Returns whether the manager is still waiting for results from a reconnected agent. This is
    /// the case if the agent has delivered no results since reconnecting, and at least one of its
    /// targets has an out-of-date result.
    fn awaits_results(&self, index: AgentNo, now: Wall) -> bool {
        let agent = &self.agents[index];
        // Don't wait for results from an agent that has rejected its configuration. It is more
        // useful to report the rejection, which explains why the results are missing.
        let is_ready =
            agent.link.as_ref().is_some_and(|link| link.connected && link.rejected.is_none());
        let is_back = agent.has_condition(Condition::Away) && is_ready;
        if !is_back || agent.has_delivered {
            return false;
        }
        let mut rows = self.plan.agents.iter().zip(&self.rows);
        rows.any(|(owner, row)| *owner == index && row.stale_at() <= now)
    }

    /// Returns the unmuted targets whose state is stale or unknown because `agent` can't check
    /// them.
    pub(super) fn lost_targets_of(&self, agent: AgentNo) -> Vec<&str> {
        let name = &self.agents[agent].name;
        let spots = self.blind_spots().into_iter().filter(|spot| spot.agent == name);
        spots.map(|spot| spot.target.as_str()).collect()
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
        for agent in &self.agents {
            let is_connected = agent.link.as_ref().is_some_and(|link| link.connected);
            if is_connected && agent.has_condition(Condition::Away) && !agent.has_delivered {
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

    /// Restarts the grace period that each agent has to deliver its results. Call this when the
    /// manager's host resumes after being suspended or paused.
    pub(super) fn wake(&mut self, now: Wall) {
        self.woke_at = now;
        for agent in &mut self.agents {
            agent.resumed_at = now;
        }
    }
}

/// The status text for an agent that has reconnected but delivers no results.
pub(super) const NOT_DELIVERING: &str = "connects, but its results do not arrive";
/// Maximum number of reasons that are listed for why an agent can't check its targets.
const NOTES_MAX: usize = 3;

impl LiveAgent {
    /// Returns whether `condition` is the one last announced for the agent.
    pub(super) fn has_condition(&self, condition: Condition) -> bool {
        self.announced.is_some_and(|fact| fact.condition == condition)
    }

    /// Returns whether the problem that was last announced for this agent, such as a disconnection,
    /// already explains why the agent can't check `target`.
    fn explains(&self, cause: Blindness, target: &Name) -> bool {
        let Some(announced) = self.announced else { return false };
        let Some(link) = &self.link else { return false };
        if self.muted.is_some() {
            return false;
        }
        match announced.condition {
            Condition::Away => true,
            Condition::UplinkDown => cause == Blindness::NoNetwork,
            // If the agent has a storage problem, that is the problem that was announced, because a
            // notification names only the most severe one. A storage problem doesn't explain why a
            // target can't be checked, so return `false` even if one of the agent's unannounced
            // problems would explain it.
            Condition::Trouble if !link.spool_error.is_empty() || link.unstored.is_some() => false,
            Condition::Trouble if link.rejected.is_some() => cause == Blindness::NoResults,
            Condition::Trouble if link.unresolved > 0 => cause == Blindness::NoNameServer,
            // If the agent's version is too old to probe the target, the target is left out of its
            // configuration. That problem has already been announced, and it explains the missing
            // results.
            Condition::Trouble => {
                cause == Blindness::NoResults && link.caveat_for(target).is_some()
            }
            _ => false,
        }
    }
}

impl LiveRow {
    /// Returns the error message of the latest probe, or the reason why it was skipped.
    pub(super) fn status_text(&self) -> Box<str> {
        if self.is_skipped && self.is_stale {
            return format!("agent {}: {}", self.agent, Blindness::Exhausted.description()).into();
        }
        self.last.as_ref().map(|last| last.text.clone()).unwrap_or_default()
    }

    /// Returns whether the latest probe got no response, regardless of whether the agent blamed the
    /// target or its own network.
    pub(super) fn is_unresponsive(&self) -> bool {
        self.last.as_ref().is_some_and(|last| match last.why {
            Some(FailureKind::Timeout | FailureKind::Unreachable) => true,
            Some(FailureKind::Local) => last.text.starts_with(NO_NETWORK_PREFIX),
            _ => false,
        })
    }

    /// Classifies the outcome of the latest probe, ignoring a result that is stale. `state` is the
    /// target's state as this agent sees it.
    fn latest_probe(&self, state: State) -> LatestProbe {
        let is_stale = state == State::Stale || self.is_stale;
        let current = if is_stale { None } else { self.last.as_ref() };
        let Some(last) = current else {
            return if self.is_skipped { LatestProbe::Skipped } else { LatestProbe::Missing };
        };
        match last.why {
            Some(FailureKind::Local) if last.text.starts_with(NO_NETWORK_PREFIX) => {
                LatestProbe::NoNetwork
            }
            Some(FailureKind::Local) if last.text.starts_with(UNRESOLVED_PREFIX) => {
                LatestProbe::Unresolved
            }
            Some(why) if why.is_agent_side() => LatestProbe::OwnError,
            _ => LatestProbe::Usable,
        }
    }

    /// Returns the latest error without its leading "connect to HOST: ", so that targets with the
    /// same error can be grouped.
    fn own_error(&self) -> Option<&str> {
        let text = &*self.last.as_ref()?.text;
        let host = self.target.address.host.to_string();
        let error = match text.split_once(": ") {
            Some((operation, error)) if operation.contains(&host) => error,
            _ => text,
        };
        (!error.is_empty()).then_some(error)
    }
}
