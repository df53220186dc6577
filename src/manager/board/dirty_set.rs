//! Incremental evaluation of targets and agents.
//!
//! The [`DirtySet`] holds the agent-target pairs that have new input, along with timers for
//! everything that changes with time alone, such as a result going stale or a certificate nearing
//! expiry. An evaluation round processes only those, so its cost depends on the number of changes
//! rather than the number of targets.
//!
//! A round first recomputes the affected timelines, then updates the agents' conditions and the
//! mute state, and finally announces the changes of each affected target.
//!
//! Invariant: a full evaluation directly after a round finds nothing new. Test builds check this
//! periodically.

use std::collections::BTreeSet;

use super::announce::SubjectIndex;
use super::live_row::LiveRow;
use super::{Board, TimedCondition};
use crate::manager::evaluate::certificate::next_warning;
use crate::manager::evaluate::fleet_timelines::take_due;
use crate::manager::evaluate::layout::{AgentNo, RowNo, TargetNo};
use crate::manager::silences::{Cause, Muted};
use crate::model::Wall;
use crate::model::maintenance::Pattern;

/// Tracks which targets need to be re-evaluated and when, and which ones currently have problems.
#[derive(Debug, Default)]
pub(super) struct DirtySet {
    /// The agent-target pairs whose state may have changed, without duplicates.
    rows: Vec<RowNo>,
    /// The targets to re-evaluate in the next evaluation round, even if no agent's view of them has
    /// changed.
    targets: BTreeSet<TargetNo>,
    /// One timer per agent-target pair, set to the earliest time at which the pair's last result
    /// can become out of date.
    stale: BTreeSet<(Wall, RowNo)>,
    /// Timers for re-evaluating targets. Each one fires when a certificate expiry warning or a
    /// partial outage is due to be announced.
    steps: BTreeSet<(Wall, TargetNo)>,
    /// The silences and maintenance windows that were active in the last evaluation round. `None`
    /// forces the next round to recompute which targets and agents are muted.
    muted: Option<Vec<(Cause, Vec<Pattern>)>>,
    /// The targets that have an announced problem, including certificate problems and partial
    /// outages.
    pub failing: BTreeSet<TargetNo>,
    /// The targets whose state is unknown, or whose latest results are too old to rely on.
    pub lost: BTreeSet<TargetNo>,
}

impl DirtySet {
    /// Queues an agent-target pair for re-evaluation if new input may have changed its timeline.
    pub fn mark_dirty(&mut self, no: RowNo, row: &mut LiveRow) {
        let may_have_changed = row.current().changed || row.is_stale;
        if may_have_changed && !row.is_dirty {
            row.is_dirty = true;
            self.rows.push(no);
        }
    }
}

impl Board {
    /// Evaluates everything that has changed, emits the resulting events, and returns whether there
    /// were any.
    ///
    /// Call this after records have arrived, and at least once a second. Does nothing while stored
    /// history is being loaded.
    pub fn settle(&mut self, now: Wall, muted: &Muted<'_>) -> bool {
        if self.is_loading_history {
            return false;
        }
        let previous_event = self.last_event();
        self.run_round(now, muted);
        // Run the consistency check only occasionally. It re-evaluates everything, so running it in
        // every round would hide bugs in the timers that trigger re-evaluation.
        #[cfg(test)]
        if now.0 / 1_000 % 5 == 0 {
            self.check_round(now, muted);
        }
        self.last_event() > previous_event
    }

    /// Queues every target and every agent-target pair for re-evaluation.
    pub(super) fn mark_all_dirty(&mut self) {
        let targets = TargetNo::all(&self.targets).collect();
        self.dirty = DirtySet { targets, ..DirtySet::default() };
        for (no, row) in (0..).map(RowNo).zip(&mut self.rows) {
            row.invalidate();
            self.dirty.mark_dirty(no, row);
        }
    }

    /// Returns whether any agent-target pair is waiting to be re-evaluated.
    pub fn has_changes(&self) -> bool {
        !self.dirty.rows.is_empty()
    }

    /// Returns the time until which evaluation can be skipped, provided that no new input arrives.
    /// Returns `None` if an evaluation is needed now.
    pub fn idle_until(&mut self) -> Option<Wall> {
        if !self.dirty.targets.is_empty() || self.has_changes() {
            return None;
        }
        for agent in AgentNo::all(&self.agents) {
            let is_down = self.timelines.uplink_down(agent).is_some();
            let was_down = self.agents[agent].uplink_down.is_some();
            if !self.plan.anchors[agent].is_empty() && is_down != was_down {
                return None;
            }
        }

        // Each timer is set for when an agent-target pair's next result becomes overdue. A timer is
        // too early if a result has arrived since it was set, so reschedule timers until the first
        // one in the queue is accurate.
        while let Some((at, row_no)) = self.dirty.stale.first().copied() {
            let row = &mut self.rows[row_no];
            // Mark the pair as having no timer, so that a new one can be set.
            row.stale_timer_at = Wall(0);
            let Some(later) = row.arm_stale_timer(at) else { break };
            self.dirty.stale.pop_first();
            self.dirty.stale.insert((later, row_no));
        }

        let next_stale = self.dirty.stale.first().map_or(Wall::LAST, |(at, _)| *at);
        let next_step = self.dirty.steps.first().map_or(Wall::LAST, |(at, _)| *at);
        Some(next_stale.min(next_step))
    }

    fn run_round(&mut self, now: Wall, muted: &Muted<'_>) {
        let targets = self.update_timelines(now);
        for agent in AgentNo::all(&self.agents) {
            self.update_uplink(agent);
            self.review_absence(agent, now);
            self.announce_agent(agent, now);
        }
        self.update_mutes(now, muted);
        for target in targets {
            self.evaluate_target(target, now, muted);
        }
    }

    /// Emits an event for each change in a target's condition, and schedules its next evaluation.
    fn evaluate_target(&mut self, target: TargetNo, now: Wall, muted: &Muted<'_>) {
        self.update_visibility(target, now);
        self.update_gaps(target, now, muted);
        self.correct_last_recovery(target);
        let waits_for_backlog = self.record_finished_outages(target, now, muted);
        // If the announced outage has ended and a new one has already begun, announce the recovery
        // first.
        self.announce_previous_recovery(target, now);

        let condition = self.target_condition(target, now);
        let is_held = condition.is_some_and(|current| self.is_held(target, current, now));
        let held_since = &mut self.targets[target].held_since;
        if is_held {
            *held_since = Some(held_since.unwrap_or(now).min(now));
        } else {
            *held_since = None;
            self.announce(SubjectIndex::Target(target), condition, now);
        }
        self.announce(
            SubjectIndex::Certificate(target),
            self.certificate_condition(target, now),
            now,
        );
        let (partial_outage, partial_outage_at) = self.evaluate_partial_outage(target, now);
        self.announce(SubjectIndex::PartialOutage(target), partial_outage, now);
        self.update_failing(target);

        // Evaluate the target again in the next round if it is waiting for an agent's backlog, its
        // announcement is being delayed, or it is flapping. Each of these can end without new
        // input.
        if waits_for_backlog || is_held || self.timelines.target(target).flapping(now).is_some() {
            self.dirty.targets.insert(target);
        }
        let warning_days = self.plan.targets[target].rules.now.cert_days;
        let next_warning_at =
            self.certificate(target).and_then(|cert| next_warning(cert, warning_days, now));
        self.set_timer(target, next_warning_at.into_iter().chain(partial_outage_at).min());
    }

    /// Adds a target to [`DirtySet::failing`] if it has an announced problem, and removes it
    /// otherwise.
    fn update_failing(&mut self, target: TargetNo) {
        let target_state = &self.targets[target];
        let conditions =
            [target_state.announced, target_state.certificate, target_state.partial_outage];
        if conditions.into_iter().flatten().all(TimedCondition::is_fine) {
            self.dirty.failing.remove(&target);
        } else {
            self.dirty.failing.insert(target);
        }
    }

    /// Sets the time of a target's next scheduled evaluation, or cancels it if `next` is `None`.
    fn set_timer(&mut self, target: TargetNo, next: Option<Wall>) {
        if let Some(previous) = std::mem::replace(&mut self.targets[target].timer_at, next) {
            self.dirty.steps.remove(&(previous, target));
        }
        if let Some(next) = next {
            self.dirty.steps.insert((next, target));
        }
    }

    /// Recomputes each per-agent timeline that has new input or has just gone stale, and returns
    /// the targets that need to be evaluated.
    pub(super) fn update_timelines(&mut self, now: Wall) -> BTreeSet<TargetNo> {
        let mut targets = std::mem::take(&mut self.dirty.targets);
        let dirty = std::mem::take(&mut self.dirty.rows);
        targets.extend(dirty.iter().map(|row| self.plan.target_of(*row)));

        let expired: Vec<RowNo> = take_due(&mut self.dirty.stale, now).collect();
        for &row_no in &expired {
            self.rows[row_no].stale_timer_at = Wall(0);
        }
        for row_no in dirty.into_iter().chain(expired) {
            let row = &mut self.rows[row_no];
            row.is_dirty = false;
            if let Some(timeline) = row.take_changed_timeline(now) {
                self.timelines.set_row(&self.plan, row_no, timeline);
            }
            if let Some(at) = row.arm_stale_timer(now) {
                self.dirty.stale.insert((at, row_no));
            }
        }

        targets.extend(self.timelines.update(&self.plan, now));
        targets.extend(take_due(&mut self.dirty.steps, now));
        targets
    }

    /// Updates which targets and agents are muted, if the active silences or maintenance windows
    /// have changed.
    fn update_mutes(&mut self, now: Wall, muted: &Muted<'_>) {
        let active =
            muted.active.iter().map(|(cause, targets)| (*cause, targets.to_vec())).collect();
        if self.dirty.muted.as_ref() != Some(&active) {
            self.dirty.muted = Some(active);
            for target in TargetNo::all(&self.targets) {
                let cause = muted.cause(self.name_and_group(target), now);
                let target_state = &mut self.targets[target];
                if target_state.muted.is_some() && cause.is_none() {
                    target_state.unmuted_at = now;
                }
                target_state.muted = cause;
            }
            self.update_unassigned_mutes(muted, now);
            for agent in &mut self.agents {
                agent.muted = agent.groups.iter().find_map(|group| muted.cause_of_group(group));
            }
        }
    }

    /// Asserts that a full evaluation finds nothing that the incremental round missed.
    #[cfg(test)]
    fn check_round(&mut self, now: Wall, muted: &Muted<'_>) {
        let capture_state = |board: &Board| {
            let agents = board.agents.iter().map(|agent| (agent.announced, agent.uplink_down));
            let targets = board.targets.iter().map(|t| (t.announced, t.certificate, t.muted));
            let all = TargetNo::all(&board.targets);
            let changes = all.map(|target| board.timelines.target(target).changes.clone());
            (
                (
                    board.last_sequence_numbers(),
                    board.dirty.failing.clone(),
                    board.dirty.lost.clone(),
                ),
                agents.collect::<Vec<_>>(),
                targets.zip(changes).collect::<Vec<_>>(),
            )
        };
        let before = capture_state(self);
        self.mark_all_dirty();
        self.run_round(now, muted);
        assert_eq!(
            capture_state(self),
            before,
            "the incremental update differs from a full evaluation"
        );
    }
}
