//! Decides when a change in the condition of a target, certificate or agent becomes an event.
//!
//! For each of these subjects, an event is emitted whenever its current condition differs from the
//! one that was last announced. A certificate is a separate subject, and never affects whether its
//! target is up. Two rules prevent false or excessive alarms.
//!
//! First, the announcement of a new outage is delayed briefly while the evidence is incomplete.
//! Probes are not synchronized, so a target's failure may be detected before that of its dependency
//! or of the agent's uplink. And just after startup, an agent that can reach the target may not
//! have reported yet.
//!
//! Second, once a target is flapping, only one more outage is announced. The target then counts as
//! down until it is stable again.

use std::time::Duration;

use super::live_row::LiveRow;
use super::{Board, Condition, State, TimedCondition};
use crate::base::json::object_fields;
use crate::manager::evaluate::certificate::{latest_warning, worst};
use crate::manager::evaluate::layout::{AgentNo, RowNo, TargetNo};
use crate::manager::evaluate::quorum::target_state;
use crate::manager::silences::Cause;
use crate::model::alert::{Change, Subject};
use crate::model::maintenance::Span;
use crate::model::{Certificate, Wall};

/// Maximum delay before a target's outage is announced. The announcement is delayed while the real
/// cause might be the agent's uplink or one of the target's dependencies.
const DOUBT_MAX: Duration = Duration::from_secs(60);
/// Maximum time to wait for an agent's first report on a target.
const REPORTS_WITHIN: Duration = Duration::from_secs(15);

/// A [`Subject`] that identifies its target or agent by index instead of by name.
#[derive(Debug, Clone, Copy)]
pub(super) enum SubjectIndex {
    Target(TargetNo),
    Certificate(TargetNo),
    Agent(AgentNo),
    /// A partial outage, in which the target is down for only some of its agents.
    PartialOutage(TargetNo),
}

impl SubjectIndex {
    /// Returns the target that this subject refers to, or `None` if the subject is an agent.
    pub fn target(self) -> Option<TargetNo> {
        match self {
            SubjectIndex::Target(target)
            | SubjectIndex::Certificate(target)
            | SubjectIndex::PartialOutage(target) => Some(target),
            SubjectIndex::Agent(_) => None,
        }
    }
}

/// The period of an outage that has ended, and the outage's sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FinishedOutage {
    /// The outage's sequence number, or 0 if it triggers no notification. Outages are numbered from
    /// 1 across all targets, in order of discovery.
    pub no: u64,
    pub from: Wall,
    pub until: Wall,
}

object_fields!(FinishedOutage: no, from, until);

/// What has been announced about a target, and the state needed to decide what to announce next.
#[derive(Debug, Default)]
pub(super) struct AnnouncedTarget {
    /// The last announced condition of the target.
    pub announced: Option<TimedCondition>,
    /// The last announced condition of the target's TLS certificate.
    pub certificate: Option<TimedCondition>,
    /// The last announced condition regarding partial outages. In a partial outage, for example,
    /// the target is down for only some of its agents.
    pub partial_outage: Option<TimedCondition>,
    /// When the target's agents started seeing different certificates.
    pub differs_since: Option<Wall>,
    /// When the target must next be evaluated: either when its certificate crosses an expiry
    /// threshold, or when its agents have disagreed for long enough to count as a partial outage.
    pub timer_at: Option<Wall>,
    pub muted: Option<Cause>,
    /// When the announcement of the current outage was first delayed to wait for more evidence.
    pub held_since: Option<Wall>,
    /// The most recent finished outages, in the order in which the manager learned of them.
    pub finished_outages: Vec<FinishedOutage>,
    /// Whether the target is still awaiting its first evaluation since the fleet was loaded.
    ///
    /// Past outages found in that evaluation trigger no notification, because they may be spurious.
    /// For example, once an agent is removed, its successful results no longer count, so the target
    /// can appear to have been down.
    pub is_new: bool,
    /// When the target became stale (no recent results) or unknown (inconclusive results). `None`
    /// in any other state, and for a heartbeat that is still waiting for its first check-in.
    pub lost_at: Option<Wall>,
    /// When the target last returned to a known state after being stale or unknown, or `Wall(0)` if
    /// it never has.
    pub visible_at: Wall,
    /// When the target was last unmuted. Zero means never.
    pub unmuted_at: Wall,
    /// The parts of the target's outages that don't count as downtime, oldest first. These are
    /// periods in which the target's state was unknown, and maintenance windows that are excluded
    /// from the uptime calculation.
    pub gaps: Vec<Span>,
}

impl Board {
    /// Emits an event if `current` differs from the last condition that was announced for the
    /// given `subject`.
    ///
    /// Does nothing if the current condition is unknown (`None`).
    pub(super) fn announce(
        &mut self,
        subject: SubjectIndex,
        current: Option<TimedCondition>,
        now: Wall,
    ) {
        let Some(current) = current else { return };
        let announced = match subject {
            SubjectIndex::Target(target) => &mut self.targets[target].announced,
            SubjectIndex::Certificate(target) => &mut self.targets[target].certificate,
            SubjectIndex::Agent(agent) => &mut self.agents[agent].announced,
            SubjectIndex::PartialOutage(target) => &mut self.targets[target].partial_outage,
        };
        if announced.is_some_and(|previous| !current.differs_from(previous)) {
            return;
        }
        let previous = announced.replace(current);

        // Don't emit an event if the first condition seen is healthy, except for an agent. An
        // agent's first condition is always announced.
        let is_agent = matches!(subject, SubjectIndex::Agent(_));
        if previous.is_none() && current.condition == Condition::Fine && !is_agent {
            return;
        }
        let previous = previous.unwrap_or(Condition::Fine.since(current.since));
        self.push_change(Change::new(self.subject(subject), previous, current), now);
    }

    /// Returns the current condition of a target.
    ///
    /// Returns `None` if the target's state is unknown. Also returns `None` if the target is up but
    /// still flapping after an announced outage, because that outage is treated as ongoing.
    pub(super) fn target_condition(&self, target: TargetNo, now: Wall) -> Option<TimedCondition> {
        let timeline = self.timelines.target(target);
        // Return `None` if the target's state is `Stale`, `Unknown` or `Unreachable`.
        timeline.state().is_responding()?;
        let (state, since) = timeline.latest()?;
        let down_since = self.targets[target].announced_down();
        Some(match (state, timeline.flapping(now)) {
            (State::Down, _) => Condition::Down.since(since),
            (_, Some(_)) if down_since.is_some_and(|at| timeline.flapped_before(at)) => {
                return None;
            }
            (_, Some(since)) => Condition::Flapping.since(since),
            (State::Slow, None) => Condition::Slow.since(since),
            (_, None) => Condition::Fine.since(since),
        })
    }

    /// Returns whether the announcement of a condition should be delayed.
    ///
    /// Only new outages are delayed, in two cases:
    ///
    /// - An agent has yet to send its first report on the target, on one of its dependencies, or on
    ///   a target that tests the agent's uplink.
    /// - It is uncertain whether the target itself is at fault. This delay is limited to
    ///   [`DOUBT_MAX`].
    pub(super) fn is_held(&self, target: TargetNo, current: TimedCondition, now: Wall) -> bool {
        if current.condition != Condition::Down || self.targets[target].announced_down().is_some() {
            return false;
        }
        let held_for = now.since(self.targets[target].held_since.unwrap_or(now));
        self.waits_for_report(target, now)
            || (held_for < DOUBT_MAX && self.certain_state(target) != State::Down)
    }

    /// Returns whether an agent has yet to send its first report on the target, on one of its
    /// dependencies, or on a target that tests the agent's uplink.
    fn waits_for_report(&self, target: TargetNo, now: Wall) -> bool {
        let rows = self.plan.rows_of(target);
        let parents = self.plan.parents(target).flat_map(|parent| self.plan.rows_of(parent));
        let anchors = rows.clone().flat_map(|row| self.anchors_for(row));
        rows.chain(parents).chain(anchors.copied()).any(|row| self.awaits_first_report(row, now))
    }

    /// Returns the target's state, based only on reliable evidence. An agent that reports the
    /// target as down is ignored if its latest probe succeeded. It is also ignored if the failures
    /// could be due to an outage of its uplink or of a dependency of the target.
    fn certain_state(&self, target: TargetNo) -> State {
        let states = self.plan.rows_of(target).map(|row| match self.timelines.row(row).state() {
            State::Down if self.rows[row].last_probe_succeeded() => State::Unknown,
            State::Down if self.may_have_other_cause(target, row) => State::Unknown,
            state => state,
        });
        target_state(self.plan.targets[target].rules.now.down_when, states)
    }

    /// Returns whether the manager started recently and is still waiting for some agent's first
    /// report on a target.
    pub fn has_just_started(&self, now: Wall) -> bool {
        let mut rows = RowNo::all(&self.rows);
        now.since(self.started_at) < REPORTS_WITHIN
            && rows.any(|row| self.awaits_first_report(row, now))
    }

    /// Returns whether the manager is still waiting for an agent's first report on a recently
    /// assigned target. `row` identifies the agent and the target.
    fn awaits_first_report(&self, row: RowNo, now: Wall) -> bool {
        let announced = self.agents[self.plan.agents[row]].announced;
        let is_disconnected = announced.is_some_and(|fact| fact.condition == Condition::Away);
        let row = &self.rows[row];
        !row.reported && !is_disconnected && now.since(row.created_at) < REPORTS_WITHIN
    }

    /// Returns whether an agent's failures to reach `target` could be explained by an outage of the
    /// agent's uplink or of one of the target's dependencies. `row` identifies the agent-target
    /// pair.
    fn may_have_other_cause(&self, target: TargetNo, row: RowNo) -> bool {
        let since = self.timelines.row(row).latest().map(|(_, since)| since);
        let anchors = self.anchors_for(row);
        let mut parents = self.plan.parents(target);
        self.may_be_down(anchors.iter().copied(), since)
            || parents.any(|parent| self.may_be_down(self.plan.rows_of(parent), since))
    }

    /// Returns the targets that test an agent's uplink, as agent-target pairs. The agent is the one
    /// in the pair `row`.
    ///
    /// The list is empty if the target in `row` is a heartbeat check, because an uplink outage
    /// doesn't suppress heartbeat failures.
    fn anchors_for(&self, row: RowNo) -> &[RowNo] {
        if self.rows[row].target.kind.is_heartbeat() {
            return &[];
        }
        &self.plan.anchors[self.plan.agents[row]]
    }

    /// Returns whether the agent-target pairs in `rows` may all be down: at least one is being
    /// probed, and none has had a successful probe since the time `since`.
    fn may_be_down(&self, rows: impl Iterator<Item = RowNo> + Clone, since: Option<Wall>) -> bool {
        let is_probed = rows.clone().any(|row| match self.timelines.row(row).state() {
            State::Stale => false,
            // If the state is still unknown, count this agent-target pair as being probed only if
            // its latest probe failed. In that case the target may be down, but has not yet failed
            // often enough to confirm it.
            State::Unknown => self.rows[row].last_probe_failed(),
            _ => true,
        });
        is_probed && !rows.clone().any(|row| self.rows[row].last_success_at >= since)
    }

    /// Updates whether an agent's uplink is considered down.
    ///
    /// The uplink is down if all of the agent's anchors (the targets configured to test it) are
    /// down. If the agent has no anchors, its own report of its network state is used. An uplink
    /// that is down stays down until there is evidence that it is up.
    pub(super) fn update_uplink(&mut self, agent: AgentNo) {
        let anchors = &self.plan.anchors[agent];
        let (is_up, down_since) = if anchors.is_empty() {
            // Use the agent's own report. `offline` is the time at which its network went down,
            // `Some(Wall(0))` if the network is up, or `None` if that is unknown.
            let offline = self.agents[agent].link.as_ref().and_then(|link| link.offline);
            (offline == Some(Wall(0)), offline)
        } else {
            // Use the raw timelines rather than `FleetTimelines::row`. That method masks failures
            // while the uplink is down, so its result depends on the uplink state that is being
            // computed here.
            let mut states = anchors.iter().map(|row| self.timelines.measured[*row].state());
            let is_up = states.any(|state| state.is_responding() == Some(true));
            (is_up, self.timelines.uplink_down(agent))
        };
        let uplink_down = &mut self.agents[agent].uplink_down;
        *uplink_down = if is_up { None } else { uplink_down.or(down_since) };
    }

    /// Returns a target's certificate, or the worst one if its agents see several.
    pub(super) fn certificate(&self, target: TargetNo) -> Option<&Certificate> {
        let rows = self.plan.rows_of(target).map(|row| &self.rows[row]);
        worst(rows.filter_map(|row| row.certificate.as_ref()))
    }

    /// Returns the condition of a target's certificate (fine, expiring or invalid), or `None` if the
    /// target has no certificate.
    pub(super) fn certificate_condition(
        &self,
        target: TargetNo,
        now: Wall,
    ) -> Option<TimedCondition> {
        let certificate = self.certificate(target)?;
        let warning_days = self.plan.targets[target].rules.now.cert_days;
        if let Some(since) = latest_warning(certificate, warning_days, now) {
            return Some(Condition::Certificate.since(since));
        }
        // Report no problem if the certificate is valid, or if the user has disabled certificate
        // warnings by setting `cert_days` to 0.
        if certificate.flaw.is_none() || warning_days == Some(0) {
            return Some(Condition::Fine.since(now));
        }
        let since = match self.targets[target].certificate {
            Some(announced) if !announced.is_fine() => announced.since,
            _ => now,
        };
        Some(Condition::Certificate.since(since))
    }

    /// Converts a `SubjectIndex` into a `Subject`, which identifies the target or agent by name.
    pub(super) fn subject(&self, index: SubjectIndex) -> Subject {
        match index {
            SubjectIndex::Target(target) => {
                Subject::Target(self.target_config(target).name.clone())
            }
            SubjectIndex::Certificate(target) => {
                Subject::Certificate(self.target_config(target).name.clone())
            }
            SubjectIndex::Agent(agent) => Subject::Agent(self.agents[agent].name.clone()),
            SubjectIndex::PartialOutage(target) => {
                Subject::Locations(self.target_config(target).name.clone())
            }
        }
    }

    /// Returns the agent-target pairs of `target` whose results are consistent with `condition`.
    pub(super) fn agreeing_rows(&self, target: TargetNo, condition: Condition) -> Vec<&LiveRow> {
        let mut rows = Vec::new();
        for row in self.plan.rows_of(target) {
            let timeline = self.timelines.row(row);
            let agrees = match condition {
                Condition::Flapping => timeline.changes.len() > 1,
                Condition::Down => timeline.state() == State::Down,
                Condition::Slow => timeline.state() == State::Slow,
                _ => timeline.state().is_responding() == Some(true),
            };
            if agrees {
                rows.push(&self.rows[row]);
            }
        }
        rows
    }
}
