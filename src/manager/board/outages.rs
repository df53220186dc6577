//! The recent finished outages of one target or site.
//!
//! Each outage is recorded once, so that an alert receiver can be notified of those that it missed.

use crate::manager::board::saved::FinishedOutage;
use crate::manager::evaluate::site::SIGNIFICANT;
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::Wall;
use crate::model::maintenance::Span;

/// Maximum number of finished outages kept per target.
const OUTAGES_MAX: usize = 64;

/// The most recent finished outages, in the order in which the manager learned of them.
#[derive(Debug, Default)]
pub struct FinishedOutages {
    list: Vec<FinishedOutage>,
    /// The latest outage whose end was corrected, as it was first recorded.
    uncorrected: Option<Span>,
    /// The highest sequence number so far, which spares [`FinishedOutages::after`] the search.
    last_no: u64,
}

times!(FinishedOutages: list, uncorrected; last_no);

impl FinishedOutages {
    pub fn all(&self) -> &[FinishedOutage] {
        &self.list
    }

    pub fn push(&mut self, outage: FinishedOutage) {
        self.last_no = self.last_no.max(outage.no);
        self.list.push(outage);
        keep_latest(&mut self.list, OUTAGES_MAX);
    }

    /// Adds an outage during `span`. If it `is_news` for the receivers, it gets the number after `last_no`.
    pub fn record(&mut self, span: Span, is_news: bool, last_no: &mut u64) {
        *last_no += u64::from(is_news);
        self.push(FinishedOutage::new(if is_news { *last_no } else { 0 }, span));
    }

    /// Marks the outage that was added last as a failure that its job has reported.
    pub fn mark_reported(&mut self) {
        if let Some(last) = self.list.last_mut() {
            last.is_reported = true;
        }
    }

    /// Iterates over the outages that have a sequence number greater than `no`.
    pub fn after(&self, no: u64) -> impl Iterator<Item = Span> {
        let list = if self.last_no > no { self.all() } else { &[] };
        list.iter().filter(move |outage| outage.no > no).map(FinishedOutage::span)
    }

    /// Returns whether `outage` overlaps one that is already recorded, or lies within the part that
    /// a correction has cut off.
    ///
    /// If the list is full, this also returns `true` for an outage that is older than all of its
    /// entries, because the outage may have been dropped from the list.
    pub fn contains(&self, outage: &Span) -> bool {
        let is_full = self.list.len() == OUTAGES_MAX;
        (is_full && outage.until <= self.list[0].until)
            || self.uncorrected.is_some_and(|known| known.overlap(*outage) == Some(*outage))
            || self
                .list
                .iter()
                .any(|known| known.from <= outage.until && outage.from <= known.until)
    }

    /// Returns whether the latest recorded outage was too brief for a message, and has turned out to be only
    /// the start of a much longer `outage`. That happens if a router reboots, and its line then stays down.
    pub fn has_only_start_of(&self, outage: Span) -> bool {
        self.list.last().map(FinishedOutage::span).is_some_and(|start| {
            start.length() < SIGNIFICANT
                && outage.overlaps(start)
                && outage.until.since(start.until) >= SIGNIFICANT
        })
    }

    /// Moves the end of the latest outage forward if the target's current `outages` show that it
    /// recovered earlier. Returns the old and the new end.
    ///
    /// This can happen because the first agent to confirm a recovery is not always the first one
    /// that saw it, for example when probes were backing off. With the correction, a notification
    /// that is still delayed by `group_wait` states the same outage duration as the uptime report.
    pub fn correct_last_recovery(&mut self, outages: &[Span]) -> Option<(Wall, Wall)> {
        let recorded = self.list.last_mut()?;
        let outage = outages.iter().find(|outage| outage.contains(recorded.from))?;
        let has_later_outage =
            outages.iter().any(|other| other.from > outage.from && other.from < recorded.until);
        if outage.until >= recorded.until || has_later_outage {
            return None;
        }
        let span = recorded.span();
        self.uncorrected = self.uncorrected.filter(|first| first.from == span.from).or(Some(span));
        Some((std::mem::replace(&mut recorded.until, outage.until), outage.until))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(from: u64, until: u64) -> Span {
        Span { from: Wall(from), until: Wall(until) }
    }

    fn recorded(count: u64) -> FinishedOutages {
        let mut outages = FinishedOutages::default();
        for no in 1..=count {
            outages.push(FinishedOutage::new(no, span(no * 100, no * 100 + 50)));
        }
        outages
    }

    #[test]
    fn an_outage_that_may_have_been_dropped_counts_as_recorded() {
        assert!(recorded(2).contains(&span(140, 170)));
        assert!(!recorded(2).contains(&span(10, 20)));
        assert!(recorded(OUTAGES_MAX as u64 + 1).contains(&span(10, 20)));
        assert!(!recorded(OUTAGES_MAX as u64 + 1).contains(&span(260, 270)));
    }

    #[test]
    fn only_a_brief_outage_can_be_the_start_of_a_much_longer_one() {
        let seconds = |(from, until): (u64, u64)| span(from * 1000, until * 1000);
        for (known, outage, expected) in [
            ((100, 110), (100, 140), true),
            ((100, 110), (100, 139), false),
            ((100, 130), (100, 300), false),
            ((100, 110), (120, 300), false),
        ] {
            let mut outages = FinishedOutages::default();
            outages.record(seconds(known), true, &mut 0);
            assert_eq!(
                outages.has_only_start_of(seconds(outage)),
                expected,
                "{known:?} {outage:?}"
            );
        }
    }

    #[test]
    fn a_recovery_moves_only_to_an_earlier_time() {
        for (outages, expected) in [
            (vec![span(100, 130)], Some((Wall(150), Wall(130)))),
            (vec![span(100, 160)], None),
            (vec![span(100, 120), span(130, 150)], None),
        ] {
            assert_eq!(recorded(1).correct_last_recovery(&outages), expected, "{outages:?}");
        }
    }

    #[test]
    fn the_part_that_a_correction_cuts_off_is_no_new_outage() {
        let mut outages = recorded(1);
        for until in [130, 120] {
            assert!(outages.correct_last_recovery(&[span(100, until)]).is_some());
            assert!(outages.contains(&span(140, 150)));
            // Nobody knows of an outage that outlasts the recorded one.
            assert!(!outages.contains(&span(140, 160)));
        }
    }
}
