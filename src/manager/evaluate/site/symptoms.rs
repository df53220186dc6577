//! Turns the symptoms in an agent's quality records into periods.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{SIGNIFICANT, SiteOutage};
use crate::base::json::object_fields;
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::Wall;
use crate::model::line::LineQuality;
use crate::model::maintenance::Span;
use crate::model::stats::Ratio;
use crate::model::symptom::{
    Extent, Grade, LineCondition, LossPlace, PER_MILLION, Symptom, SymptomRecord,
};

/// Mild loss that began less than this before heavy loss was only the first sign of that.
const SAME_ONSET_WITHIN: Duration = Duration::from_mins(2);
/// Fewer drop-outs than this are no symptom.
const DROP_OUTS_MIN: u64 = 3;

/// A period in which a line had one symptom.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DegradedPeriod {
    pub from: Wall,
    /// The end, or [`Wall::ONGOING`].
    pub until: Wall,
    pub condition: LineCondition,
    /// The [extent](Self::extent). That of loss is a share `out_of` a whole.
    amount: u64,
    out_of: u64,
    /// When the agent first recorded the symptom, and when it last saw it.
    pub noticed_at: Wall,
    pub seen_at: Wall,
}

times!(DegradedPeriod: from, until, noticed_at, seen_at; condition, amount, out_of);

object_fields!(DegradedPeriod: from, until, condition as inline, amount, out_of or PER_MILLION,
    noticed_at, seen_at);

impl DegradedPeriod {
    /// Returns a period in which the `loss` had reached its threshold, and was measured up to `seen_at`.
    pub fn of_heavy_loss(
        span: Span,
        place: LossPlace,
        loss: Ratio,
        seen_at: Wall,
    ) -> DegradedPeriod {
        DegradedPeriod {
            from: span.from,
            until: span.until,
            condition: LineCondition::heavy_loss(place),
            amount: loss.0,
            out_of: loss.1,
            noticed_at: span.from,
            seen_at,
        }
    }

    pub fn span(&self) -> Span {
        Span { from: self.from, until: self.until }
    }

    /// Returns the part of the period that lies within `span`, or `None` if they don't overlap.
    pub fn within(&self, span: Span) -> Option<DegradedPeriod> {
        let Span { from, until } = self.span().overlap(span)?;
        Some(DegradedPeriod { from, until, ..*self })
    }

    /// Returns the period without the short ones among `outages`, which the agent counts as drop-outs too.
    /// Returns `None` if they are most of its drop-outs, and the rest would be no symptom.
    pub(super) fn besides(&self, outages: &[SiteOutage]) -> Option<DegradedPeriod> {
        if self.condition.symptom != Symptom::DropOuts {
            return Some(*self);
        }
        let short = outages.iter().filter(|it| it.is_of_network() && it.length() < SIGNIFICANT);
        let listed = short.filter_map(|outage| outage.within(self.span())).count() as u64;
        let amount = self.amount.saturating_sub(listed);
        (amount >= DROP_OUTS_MIN.min(listed)).then_some(DegradedPeriod { amount, ..*self })
    }

    /// Returns whether the symptom has been seen recently, rather than only waiting to be declared over.
    pub fn is_present(&self, now: Wall) -> bool {
        self.span().is_ongoing()
            && now.since(self.seen_at) < self.condition.symptom.ends_after() * 2 / 3
    }

    pub fn extent(&self) -> Extent {
        match self.condition.symptom {
            Symptom::Loss => Extent::Loss(self.loss()),
            Symptom::DropOuts => Extent::DropOuts(self.amount),
            Symptom::Latency => Extent::Latency { us: self.amount },
        }
    }

    /// Returns the share of lost packets, if the symptom is loss.
    pub fn loss(&self) -> Ratio {
        Ratio(self.amount.min(self.out_of), self.out_of)
    }

    pub(super) fn set_loss(&mut self, loss: Ratio) {
        Ratio(self.amount, self.out_of) = loss;
    }

    pub fn is_heavy_loss(&self) -> bool {
        self.condition.is_heavy_loss()
    }

    pub fn is_mild_loss(&self) -> bool {
        self.condition.symptom == Symptom::Loss && !self.is_heavy_loss()
    }

    /// Ends an ongoing period at the time at which its symptom was last seen.
    fn end(&mut self) {
        if self.span().is_ongoing() {
            self.until = self.seen_at.max(self.from);
        }
    }
}

/// The periods in one agent's records, in the order in which they were noticed.
#[derive(Debug, Clone, Default)]
pub(super) struct DegradedPeriods(Vec<DegradedPeriod>);

times!(DegradedPeriods: 0);

impl DegradedPeriods {
    /// Applies the symptoms in the `quality` from the time `at`. A new period begins no earlier than
    /// `measured_from`, if the line had not been measured for a long time before that.
    pub fn apply(&mut self, quality: &LineQuality, at: Wall, measured_from: Option<Wall>) {
        if measured_from.is_some() {
            self.0.iter_mut().for_each(DegradedPeriod::end);
        }
        for symptom in Symptom::ALL {
            let last = self
                .0
                .iter_mut()
                .rfind(|period| period.condition.symptom == symptom && !period.is_heavy_loss());
            let Some(SymptomRecord { condition, began_ms_ago, seen_ms_ago, amount }) =
                quality.symptoms[symptom]
            else {
                match last {
                    // Heavy loss has replaced the mild loss, so there was no recovery between them.
                    Some(period) if symptom == Symptom::Loss && quality.degraded.is_some() => {
                        period.until = period.until.min(at);
                    }
                    Some(period) => period.end(),
                    None => {}
                }
                continue;
            };
            // Heavy loss has keys of its own in a record.
            let grade = if symptom == Symptom::Loss { Grade::Mild } else { condition.grade };
            let condition = LineCondition { symptom, grade, ..condition };
            let seen_at = at.before(Duration::from_millis(seen_ms_ago));
            match last {
                Some(period) if period.span().is_ongoing() => {
                    *period = DegradedPeriod { condition, amount, seen_at, ..*period };
                }
                ended => {
                    let earliest = measured_from.or(ended.map(|period| period.until));
                    let from = at
                        .before(Duration::from_millis(began_ms_ago))
                        .max(earliest.unwrap_or_default());
                    self.0.push(DegradedPeriod {
                        from,
                        until: Wall::ONGOING,
                        condition,
                        amount,
                        out_of: PER_MILLION,
                        noticed_at: at,
                        seen_at,
                    });
                }
            }
        }
    }

    pub fn push(&mut self, period: DegradedPeriod) {
        self.0.push(period);
    }

    pub fn last_heavy_loss(&self) -> Option<&DegradedPeriod> {
        self.0.iter().rfind(|period| period.is_heavy_loss())
    }

    pub fn ongoing_heavy_loss(&mut self) -> Option<&mut DegradedPeriod> {
        self.0
            .iter_mut()
            .rfind(|period| period.is_heavy_loss())
            .filter(|period| period.span().is_ongoing())
    }

    pub fn ongoing(&self) -> impl Iterator<Item = &DegradedPeriod> {
        self.0.iter().filter(|period| period.span().is_ongoing())
    }

    /// Returns the periods. Mild loss ends where heavy loss begins, or becomes part of it if it was only
    /// its first sign. Nothing is ongoing unless the line `is_measured`.
    pub fn all(&self, is_measured: bool) -> Vec<DegradedPeriod> {
        let heavy_loss: Vec<_> = self.0.iter().filter(|period| period.is_heavy_loss()).collect();
        let mut periods = Vec::new();
        // The starts of heavy loss, each with that of its first sign.
        let mut onsets = BTreeMap::new();
        for mut period in self.0.iter().copied() {
            if !is_measured {
                period.end();
            }
            let next_heavy = heavy_loss.iter().find(|heavy| period.noticed_at < heavy.until);
            if let Some(heavy) = next_heavy.filter(|_| period.is_mild_loss()) {
                let continues_loss = heavy_loss.iter().any(|earlier| {
                    earlier.until <= period.noticed_at && period.from <= earlier.until
                });
                if heavy.from.since(period.from) < SAME_ONSET_WITHIN && !continues_loss {
                    onsets.entry(heavy.from).or_insert(period.from.min(heavy.from));
                    continue;
                }
                period.until = period.until.min(heavy.from);
            }
            if period.from < period.until {
                periods.push(period);
            }
        }
        for period in periods.iter_mut().filter(|period| period.is_heavy_loss()) {
            period.from = onsets.get(&period.from).copied().unwrap_or(period.from);
        }
        periods
    }

    pub fn keep_latest(&mut self, limit: usize) {
        keep_latest(&mut self.0, limit);
    }
}

/// Returns the periods that equal `earlier` before `at`, and `later` from then on.
pub(super) fn splice(
    earlier: &[DegradedPeriod],
    at: Wall,
    later: &[DegradedPeriod],
) -> Vec<DegradedPeriod> {
    let before = Span { from: Wall(0), until: at };
    let mut periods: Vec<_> = earlier.iter().filter_map(|period| period.within(before)).collect();
    for period in later.iter().filter_map(|it| it.within(Span::starting_at(at))) {
        let first_part = periods.iter_mut().find(|part| {
            part.until == period.from
                && part.condition.symptom == period.condition.symptom
                && part.is_heavy_loss() == period.is_heavy_loss()
        });
        match first_part {
            // The figure of heavy loss is summed from the records, of which either side may lack some.
            Some(part) if part.is_heavy_loss() && part.out_of > period.out_of => {
                *part = DegradedPeriod { until: period.until, seen_at: period.seen_at, ..*part }
            }
            Some(part) => *part = DegradedPeriod { from: part.from, ..period },
            None => periods.push(period),
        }
    }
    periods
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::evaluate::site::{SiteCause, SiteTimeline};

    fn heavy(from_s: u64, until_s: u64) -> DegradedPeriod {
        let span = Span { from: Wall(from_s * 1000), until: Wall(until_s * 1000) };
        DegradedPeriod::of_heavy_loss(span, LossPlace::Line, Ratio(20, 100), span.until)
    }

    fn mild(symptom: Symptom, from_s: u64, until_s: u64) -> DegradedPeriod {
        let mut period = heavy(from_s, until_s);
        period.condition = LineCondition { symptom, grade: Grade::Mild, ..period.condition };
        period
    }

    fn seconds(periods: &[DegradedPeriod]) -> Vec<(u64, u64)> {
        periods.iter().map(|period| (period.from.0 / 1000, period.until.0 / 1000)).collect()
    }

    #[test]
    fn a_short_outage_is_not_counted_as_a_drop_out_too() {
        let cuts = [(98, 118), (170, 195), (310, 326), (380, 402)];
        for (symptom, amount, outages, expected) in [
            (Symptom::DropOuts, 4, &cuts[..], None),
            (Symptom::DropOuts, 6, &cuts, None),
            (Symptom::DropOuts, 7, &cuts, Some(3)),
            (Symptom::DropOuts, 3, &cuts[..1], Some(2)),
            (Symptom::DropOuts, 3, &[(10, 30), (150, 190), (200, 300), (500, 520)], Some(3)),
            (Symptom::Latency, 4, &cuts, Some(4)),
        ] {
            let outage =
                |&(from, until)| SiteOutage::new(heavy(from, until).span(), SiteCause::Line);
            let period = DegradedPeriod { amount, ..mild(symptom, 100, 400) };
            let rest = period.besides(&Vec::from_iter(outages.iter().map(outage)));
            assert_eq!(rest.map(|it| it.amount), expected, "{amount} {outages:?}");
        }
    }

    #[test]
    fn splicing_joins_only_the_touching_parts_of_one_symptom() {
        for (later, expected) in [
            (mild(Symptom::Loss, 15, 30), &[(10, 30)][..]),
            (mild(Symptom::Loss, 21, 30), &[(10, 20), (21, 30)]),
            (mild(Symptom::Latency, 15, 30), &[(10, 20), (20, 30)]),
            (heavy(15, 30), &[(10, 20), (20, 30)]),
        ] {
            let spliced = splice(&[mild(Symptom::Loss, 10, 25)], Wall(20_000), &[later]);
            assert_eq!(seconds(&spliced), expected, "{later:?}");
        }
    }

    #[test]
    fn spliced_heavy_loss_has_the_figure_from_more_packets_and_mild_loss_the_later_one() {
        for (earlier, loss, expected) in [
            (heavy(10, 30), Ratio(9, 50), Ratio(20, 100)),
            (heavy(10, 30), Ratio(90, 500), Ratio(90, 500)),
            (mild(Symptom::Loss, 10, 30), Ratio(2, 50), Ratio(2, 50)),
        ] {
            let mut later = earlier;
            later.set_loss(loss);
            let spliced = splice(&[earlier], Wall(20_000), &[later]);
            assert_eq!((seconds(&spliced), spliced[0].loss()), (vec![(10, 30)], expected));
        }
    }

    #[test]
    fn heavy_loss_ends_mild_loss_and_absorbs_its_own_first_sign() {
        for (other, expected) in [
            (mild(Symptom::Loss, 380, 700), &[(500, 600), (380, 500)][..]),
            (mild(Symptom::Loss, 381, 700), &[(381, 600)]),
            (mild(Symptom::Loss, 550, 700), &[(500, 600)]),
            (mild(Symptom::Loss, 600, 700), &[(500, 600), (600, 700)]),
            (mild(Symptom::Latency, 450, 700), &[(500, 600), (450, 700)]),
            (mild(Symptom::Latency, 450, 450), &[(500, 600)]),
        ] {
            let all = DegradedPeriods(vec![heavy(500, 600), other]).all(true);
            assert_eq!(seconds(&all), expected, "{other:?}");
        }
    }

    #[test]
    fn mild_loss_keeps_two_periods_of_heavy_loss_together_however_short_it_is() {
        let between = DegradedPeriod { noticed_at: Wall(700_000), ..mild(Symptom::Loss, 400, 750) };
        let all = DegradedPeriods(vec![heavy(100, 400), between, heavy(450, 900)]).all(true);
        assert_eq!(seconds(&all), [(100, 400), (400, 450), (450, 900)]);
    }

    #[test]
    fn the_backup_line_explains_only_latency_that_begins_and_ends_with_it() {
        let timeline =
            SiteTimeline { backup: vec![heavy(100, 300).span()], ..SiteTimeline::default() };
        for (period, expected) in [
            (mild(Symptom::Latency, 100, 420), true),
            (mild(Symptom::Latency, 100, 421), false),
            (mild(Symptom::Latency, 99, 300), false),
            (mild(Symptom::Loss, 100, 300), false),
        ] {
            assert_eq!(timeline.is_latency_of_backup(&period), expected, "{period:?}");
        }
    }

    #[test]
    fn a_symptom_is_present_only_while_it_is_ongoing_measured_and_recent() {
        let ended = mild(Symptom::Latency, 10, 20);
        let ongoing = DegradedPeriod { until: Wall::ONGOING, ..ended };
        assert!(ongoing.is_present(Wall(21_000)));
        assert!(!ongoing.is_present(Wall(3_600_000)));
        assert!(!ended.is_present(Wall(21_000)));
        assert_eq!(DegradedPeriods(vec![ongoing]).all(true), [ongoing]);
        assert_eq!(DegradedPeriods(vec![ongoing]).all(false), [ended]);
    }
}
