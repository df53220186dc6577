//! Runs the board's evaluation rounds, which turn new input into events.

use std::collections::BTreeSet;

use super::Board;
use super::conditions::{BoardView, Wording};
use super::targets::{Round, TargetEvidence};
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::Verdict;
use crate::manager::silences::Muted;
use crate::model::alert::Change;
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};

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
        if (now.0 / 1_000).is_multiple_of(5) {
            self.check_round(now, muted);
        }
        self.last_event() > previous_event
    }

    /// Returns whether any agent-target pair is waiting to be re-evaluated.
    pub fn has_changes(&self) -> bool {
        self.rows.has_dirty()
    }

    /// Returns the time until which evaluation can be skipped, provided that no new input arrives.
    /// Returns `None` if an evaluation is needed now.
    pub fn idle_until(&mut self) -> Option<Wall> {
        if self.has_changes() {
            return None;
        }
        let next_timer = self.targets.idle_until()?.min(self.agents.idle_until(&self.rows)?);
        Some(self.rows.next_stale_at().map_or(next_timer, |at| at.min(next_timer)))
    }

    /// Returns the agents whose next results an alert is waiting for: those that probe a failed
    /// target's dependencies, or the targets of an agent that doubts its line.
    pub fn awaited_agents(&self) -> BTreeSet<Name> {
        /// A few results settle a question, and asking hundreds of sites would cost each of them traffic.
        const AGENTS_PER_TARGET_MAX: usize = 8;
        let rows = &self.rows;
        let parents = self.targets.uncertain().flat_map(|target| rows.layout().parents(target));
        let in_doubt = self.agents.iter().filter(|agent| agent.history.doubts.is_pending());
        let doubted = in_doubt.flat_map(|agent| rows.of_agent(agent.no));
        let targets = parents.chain(doubted.map(|row| rows.target_of(row)));
        let views = targets.flat_map(|target| rows.views_of(target).take(AGENTS_PER_TARGET_MAX));
        views.map(|row| row.agent.clone()).collect()
    }

    /// Returns the period of the agent's latest disconnection, if it is assumed to be an outage at
    /// the agent's location that no record explains. Each disconnection is returned only once.
    pub fn take_unexplained_absence(&mut self, agent: &Name) -> Option<Span> {
        self.agents.get_mut(agent)?.history.unsaved.take()
    }

    /// Returns all verdicts on an agent's doubts, if they have changed since the last call.
    pub fn take_changed_verdicts(&mut self, agent: &Name) -> Option<Vec<Verdict>> {
        self.agents.get_mut(agent)?.history.doubts.take_changed()
    }

    /// Restores the verdicts on an agent's doubts from before the manager restarted.
    pub(super) fn restore_verdicts(&mut self, agent: &Name, verdicts: &[Verdict]) {
        if let Some(agent) = self.agents.get_mut(agent) {
            agent.history.doubts.verdicts = verdicts.to_vec();
            agent.history.mark_dirty();
        }
    }

    /// Evaluates whatever has changed or is due. Each step reads what the earlier ones have decided:
    ///
    /// 1. The sites' faults, then the rows' timelines, because a fault sets aside the failed probes
    ///    of its agent.
    /// 2. The doubts, which are settled by what the timelines of other agents show. A new verdict
    ///    changes the faults, so step 1 is repeated.
    /// 3. The agents and the mutes, then the sites, which announce only what an agent's own
    ///    condition hasn't said, and decide how long its targets' alerts are held back.
    /// 4. After a restart, the outages that the last run may have missed. This needs complete
    ///    timelines, and must precede the first evaluation of a target.
    /// 5. The targets, whose alerts depend on all of the above.
    fn run_round(&mut self, now: Wall, muted: &Muted<'_>) {
        self.has_unsaved_times |= self.agents.record_running(now);
        self.agents.update_faults(&mut self.rows, now);
        let mut targets = self.rows.update_timelines(now);
        if self.agents.settle_doubts(&self.rows, now) {
            self.agents.update_faults(&mut self.rows, now);
            targets.append(&mut self.rows.update_timelines(now));
        }
        for agent in Vec::from_iter(self.agents.active().map(|agent| agent.no)) {
            if let Some(notice) = self.agents.evaluate(&self.rows, agent, now) {
                self.log_event(notice, now);
            }
            self.announce_agent(agent, now);
        }
        self.update_mutes(now, muted);
        for change in self.agents.evaluate_sites(&self.rows, &mut self.targets.last_outage_no, now)
        {
            self.log_change(change, now);
        }
        self.has_unsaved_times |= std::mem::take(&mut self.agents.is_unsaved);
        if std::mem::take(&mut self.is_resuming) {
            self.targets.resume(TargetEvidence { rows: &self.rows, agents: &self.agents });
        }
        targets.append(&mut self.targets.take_due(now));
        for target in targets {
            let evidence = TargetEvidence { rows: &self.rows, agents: &self.agents };
            let evaluation = self.targets.evaluate(target, Round { evidence, muted, now });
            self.has_unsaved_times |= evaluation.is_unsaved;
            for change in evaluation.changes {
                self.log_change(change, now);
            }
        }
        // A rehearsal skips the time in which all agents are at rest, so it can skip single ones too.
        if self.agents.is_rehearsal {
            self.agents.deactivate_resting(&self.rows);
        }
    }

    pub(super) fn announce_agent(&mut self, agent: AgentNo, now: Wall) {
        if let Some(change) = self.agents.announce(&self.rows, agent, now) {
            self.log_change(change, now);
        }
    }

    /// Updates which targets and agents are muted, if the active silences or maintenance windows
    /// have changed.
    fn update_mutes(&mut self, now: Wall, muted: &Muted<'_>) {
        let active =
            muted.active.iter().map(|(cause, targets)| (*cause, targets.to_vec())).collect();
        if self.active_mutes.as_ref() != Some(&active) || self.muted_sites != muted.sites {
            self.active_mutes = Some(active);
            self.muted_sites.clone_from(&muted.sites);
            self.targets.update_mutes(&self.rows, muted, now);
            self.unassigned.update_mutes(muted, now);
            self.agents.update_mutes(muted);
        }
    }

    /// Adds an event that describes `change` to the event log.
    pub(super) fn log_change(&mut self, mut change: Change, now: Wall) {
        if change.was.is_fine() && !change.is_recovery() {
            self.unwatched.forget(&change.subject);
        } else if !change.is_past() {
            change.is = self.unwatched.correct(&change.subject, change.is);
        }
        let change = self.without_gaps(change);
        let text = BoardView { board: self, now }.log_line(&change);
        self.events.push(&text, Some(change), now);
    }

    /// Asserts that a full evaluation finds nothing that the incremental round missed.
    #[cfg(test)]
    fn check_round(&mut self, now: Wall, muted: &Muted<'_>) {
        let capture_state = |board: &Board| {
            let agents = board.agents.iter().map(|agent| (agent.announced, agent.uplink_down));
            let targets = board.targets.all().map(|no| {
                let target = &board.targets[no];
                let changes = board.rows.target_timeline(no).changes.clone();
                (target.announced, target.certificate, target.muted, changes)
            });
            (
                board.last_sequence_numbers(),
                board.targets.failing.clone(),
                board.targets.lost.clone(),
                agents.collect::<Vec<_>>(),
                targets.collect::<Vec<_>>(),
            )
        };
        let before = capture_state(self);
        self.active_mutes = None;
        self.rows.mark_all_dirty();
        self.targets.mark_all_dirty();
        self.agents.activate_all();
        self.run_round(now, muted);
        assert_eq!(
            capture_state(self),
            before,
            "the incremental update differs from a full evaluation"
        );
    }
}
