//! Keeps outage durations in notifications consistent with those in reports.
//!
//! Reports don't count two kinds of periods as downtime: those without measurements, and
//! maintenance windows that have `exclude` set. The in-memory timelines cover only the recent past,
//! so these periods are tracked separately and saved across restarts.

use super::{Board, Condition, State};
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::evaluate::timeline::Timeline;
use crate::manager::silences::Muted;
use crate::model::alert::{Change, Subject};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Name, Wall};

/// Maximum number of gaps (periods that don't count as downtime) to keep per target. The oldest are
/// dropped first.
const GAPS_MAX: usize = 256;

impl Board {
    /// Recomputes which parts of a target's outages don't count as downtime, such as periods
    /// without results and maintenance windows that are excluded from uptime. Sets
    /// `has_unsaved_gaps` if they have changed.
    pub(super) fn update_gaps(&mut self, target: TargetNo, now: Wall, muted: &Muted<'_>) {
        let timeline = self.timelines.target(target);
        let old_gaps = &self.targets[target].gaps;
        if old_gaps.is_empty() && timeline.changes.iter().all(|(_, state)| !is_problem(*state)) {
            return;
        }
        let first_result =
            timeline.changes.iter().find(|(_, state)| state.is_responding().is_some());
        let Some((first_result, _)) = first_result else { return };

        // Recompute the periods without results from `horizon` on, because late results may have
        // filled some of them. Keep the earlier periods as they are, because the timeline is
        // incomplete before `horizon`.
        let horizon = self.replayed_from.max(*first_result);
        let mut gaps = Vec::new();
        for gap in old_gaps.iter().filter(|gap| gap.from < horizon) {
            let is_open = gap.until > now;
            gaps.push(if is_open { Span { until: horizon, ..*gap } } else { *gap });
        }
        let complete = Span { from: horizon, until: Wall::LAST };
        gaps.extend(unmeasured_spans(timeline).into_iter().filter_map(|gap| gap.overlap(complete)));
        for outage in timeline.outages() {
            let elapsed = Span { until: outage.until.min(now), ..outage };
            gaps.extend(muted.excluded(self.name_and_group(target), elapsed));
        }

        let mut gaps = Vec::from(Spans::new(gaps));
        gaps.drain(..gaps.len().saturating_sub(GAPS_MAX));
        if gaps != *old_gaps {
            self.targets[target].gaps = gaps;
            self.has_unsaved_gaps = true;
        }
    }

    /// Returns how many milliseconds of `span` don't count as downtime for `target`, because its
    /// state was unknown or it was in a maintenance window that is excluded from uptime.
    pub(crate) fn uncounted_ms(&self, target: &Name, span: Span) -> u64 {
        let Some(target) = self.plan.target_index(target) else { return 0 };
        Spans::new(self.targets[target].gaps.clone()).overlap_ms(span.from, span.until)
    }

    /// If `change` ends a down or slow period, sets its `uncounted_ms` to the part of that period
    /// that doesn't count as downtime. This is the time without measurements, plus the time in
    /// maintenance windows that are excluded from uptime.
    pub(super) fn without_gaps(&self, mut change: Change) -> Change {
        let Subject::Target(target) = &change.subject else { return change };
        let has_ended = matches!(change.was.condition, Condition::Down | Condition::Slow)
            && change.is.condition != change.was.condition;
        if has_ended {
            let span = Span { from: change.was.since, until: change.is.since };
            change.uncounted_ms = self.uncounted_ms(target, span);
        }
        change
    }
}

fn is_problem(state: State) -> bool {
    matches!(state, State::Down | State::Slow)
}

/// Returns the periods in which the target's state was unknown and its last known state was down or
/// slow.
fn unmeasured_spans(timeline: &Timeline) -> Vec<Span> {
    let mut gaps = Vec::new();
    let mut has_problem = false;
    for (span, state) in timeline.periods() {
        if state.is_responding().is_some() {
            has_problem = is_problem(state);
        } else if has_problem {
            gaps.push(span);
        }
    }
    gaps
}
