//! Finds the time in which an agent ran, but would not have noticed that its line was down.

use std::time::Duration;

use super::{DegradedPeriod, SIGNIFICANT, SiteOutage, subtract};
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::line::LineQuality;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{PathState, Wall};

/// An agent that measures its line writes the next quality record within this time.
pub(super) const NEXT_RECORD_WITHIN: Duration = Duration::from_secs(330);

#[derive(Debug, Clone, Default)]
pub(super) struct Coverage {
    /// The periods in which an agent measured its line, oldest first. The last extends to when its next
    /// record is due.
    measured: Vec<Span>,
    /// The periods in which no far end responded, oldest first.
    pub unanswered: Vec<Span>,
}

times!(Coverage: measured, unanswered);

impl Coverage {
    /// Applies the quality of the period that ended at `at`, when the network was in the state `path`.
    pub fn apply(&mut self, quality: &LineQuality, path: &PathState, at: Wall) {
        if let Some(ms) = quality.unanswered_ms.filter(|_| !quality.private) {
            let from = at.before(Duration::from_millis(ms));
            match self.unanswered.last_mut() {
                Some(last) if from <= last.until => last.until = last.until.max(at),
                _ => self.unanswered.push(Span { from, until: at }),
            }
        }
        let from = at.before(Duration::from_millis(quality.ms));
        // The records of an outage have no figures, although the agent keeps testing.
        let is_down = path.lan.or(path.line).is_some() || path.doubt.is_some();
        if quality.private || (quality.sent == 0 && quality.latency.is_none() && !is_down) {
            return self.end(from);
        }
        let until = at.after(NEXT_RECORD_WITHIN);
        match self.measured.last_mut() {
            Some(last) if (last.from..=last.until).contains(&from) => last.until = until,
            _ => self.measured.push(Span { from, until }),
        }
    }

    /// Stops assuming that the measurements continue after `at`.
    pub fn end(&mut self, at: Wall) {
        if let Some(last) = self.measured.last_mut() {
            last.until = last.until.min(at);
        }
    }

    /// Returns whether the measurements are assumed to continue after `at`.
    pub fn continues_after(&self, at: Wall) -> bool {
        self.measured.last().is_some_and(|last| last.until > at)
    }

    pub fn periods(&self) -> &[Span] {
        &self.measured
    }

    pub fn keep_latest(&mut self, limit: usize) {
        keep_latest(&mut self.measured, limit);
        keep_latest(&mut self.unanswered, limit);
    }
}

/// Returns the parts of `running` in which the line was neither `measured` nor known to be down.
pub(super) fn unmeasured(
    running: &[Span],
    measured: Vec<Span>,
    outages: &[SiteOutage],
) -> Vec<Span> {
    let has_measurements = !measured.is_empty();
    if !has_measurements && outages.iter().any(SiteOutage::is_of_line) {
        // An agent before 0.4 tests its line without recording that.
        return Vec::new();
    }
    let known = measured.into_iter().chain(outages.iter().map(SiteOutage::span)).collect();
    let mut gaps = Vec::from(Spans::new(running.to_vec()).without(&Spans::new(known)));
    // After each start, an agent needs a moment to find its far ends.
    gaps.retain(|gap| !has_measurements || gap.length() >= SIGNIFICANT);
    gaps
}

/// Returns the parts of the `unanswered` time that aren't known to be the site's fault. A short one is
/// only the edge of an outage that it overlaps, or a drop-out of a `degraded` line.
pub(super) fn unexplained(
    unanswered: Vec<Span>,
    outages: &[SiteOutage],
    degraded: &[DegradedPeriod],
) -> Vec<Span> {
    let down: Vec<Span> = outages.iter().map(SiteOutage::span).collect();
    let troubled = Spans::from_iter(degraded.iter().map(DegradedPeriod::span).chain(down.clone()));
    let mut parts = Vec::new();
    for span in Spans::new(unanswered).iter() {
        let length_min = if troubled.overlaps(span) { SIGNIFICANT } else { Duration::ZERO };
        parts.extend(subtract(span, &down).into_iter().filter(|it| it.length() >= length_min));
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds((from, until): (u64, u64)) -> Span {
        Span { from: Wall(from * 1000), until: Wall(until * 1000) }
    }

    #[test]
    fn a_line_is_unmeasured_outside_its_records() {
        let minute = LineQuality { ms: 60_000, sent: 6, ..LineQuality::default() };
        let private = LineQuality { private: true, ..minute };
        let empty = LineQuality { sent: 0, ..minute };
        for (records, gaps) in [
            (&[][..], &[(0, 600)][..]),
            (&[(60, private), (120, private)], &[(0, 600)]),
            (&[(70, minute), (300, minute)], &[]),
            (&[(400, minute)], &[(0, 340)]),
            (&[(60, minute), (120, empty)], &[(60, 600)]),
        ] {
            let mut coverage = Coverage::default();
            for (second, quality) in records {
                coverage.apply(quality, &PathState::default(), Wall(second * 1000));
            }
            let found = unmeasured(&[seconds((0, 600))], coverage.measured, &[]);
            assert_eq!(found, Vec::from_iter(gaps.iter().copied().map(seconds)));
        }
    }
}
