//! Keeps outage durations in notifications consistent with those in reports.
//!
//! Reports don't count two kinds of periods as downtime: those without measurements, and
//! maintenance windows that have `exclude` set. The in-memory timelines cover only the recent past,
//! so these periods are tracked separately and saved across restarts.

use crate::manager::evaluate::timeline::{Timeline, keep_latest};
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// Maximum number of gaps to keep per target. The oldest are dropped first.
const GAPS_MAX: usize = 256;

/// The parts of a target's outages that don't count as downtime, oldest first.
#[derive(Debug, Default)]
pub struct Gaps(Vec<Span>);

times!(Gaps: 0);

impl Gaps {
    /// Recomputes the gaps from the target's timeline, which is complete within `delivered`.
    /// `excluded` returns the excluded maintenance within a period. Returns whether the gaps have
    /// changed.
    pub fn update<E: IntoIterator<Item = Span>>(
        &mut self,
        timeline: &Timeline,
        delivered: Span,
        excluded: impl Fn(Span) -> E,
        now: Wall,
    ) -> bool {
        if self.0.is_empty() && timeline.changes.iter().all(|(_, state)| !state.is_problem()) {
            return false;
        }
        let first_result =
            timeline.changes.iter().find(|(_, state)| state.is_responding().is_some());
        let Some((first_result, _)) = first_result else { return false };

        // Recompute the periods without results from `horizon` on, because late results may have
        // filled some of them. Keep the earlier periods as they are, because the timeline is
        // incomplete before `horizon`.
        let horizon = delivered.from.max(*first_result);
        let mut gaps = Vec::new();
        for gap in self.0.iter().filter(|gap| gap.from < horizon) {
            let is_open = gap.until > now;
            gaps.push(if is_open { Span { until: horizon, ..*gap } } else { *gap });
        }
        let complete = Span { from: horizon, ..delivered };
        gaps.extend(unmeasured_spans(timeline).into_iter().filter_map(|gap| gap.overlap(complete)));
        for outage in timeline.outages() {
            gaps.extend(excluded(Span { until: outage.until.min(now), ..outage }));
        }

        let mut gaps = Vec::from(Spans::new(gaps));
        keep_latest(&mut gaps, GAPS_MAX);
        let has_changed = gaps != self.0;
        self.0 = gaps;
        has_changed
    }

    /// Returns how many milliseconds of `span` don't count as downtime.
    pub fn uncounted_ms(&self, span: Span) -> u64 {
        Spans::new(self.0.clone()).overlap_ms(span.from, span.until)
    }

    pub fn spans(&self) -> &[Span] {
        &self.0
    }

    /// Adds a gap. One without an end lasts until the target's next result.
    pub fn push(&mut self, gap: Span) {
        self.0.push(gap);
    }
}

/// Returns the periods in which the target's state was unknown and its last known state was down or
/// slow.
fn unmeasured_spans(timeline: &Timeline) -> Vec<Span> {
    let mut gaps = Vec::new();
    let mut has_problem = false;
    for (span, state) in timeline.periods() {
        if state.is_responding().is_some() {
            has_problem = state.is_problem();
        } else if has_problem {
            gaps.push(span);
        }
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::at;
    use crate::manager::evaluate::health::State;

    #[test]
    fn time_without_results_and_excluded_maintenance_do_not_count() {
        let changes = vec![
            (at(0), State::Stale),
            (at(10), State::Down),
            (at(20), State::Stale),
            (at(50), State::Down),
            (at(90), State::Up),
        ];
        let timeline = Timeline { changes: changes.into(), ..Timeline::default() };
        let window = Span { from: at(80), until: at(200) };
        let mut gaps = Gaps::default();
        assert!(gaps.update(&timeline, Span::ALL, |span| span.overlap(window), at(100)));
        assert!(!gaps.update(&timeline, Span::ALL, |span| span.overlap(window), at(110)));
        assert_eq!(gaps.uncounted_ms(Span { from: at(0), until: at(100) }), 40_000);
    }
}
