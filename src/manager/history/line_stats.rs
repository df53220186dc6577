//! Accumulates the quality of a site's line for reports and charts, in bounded memory.

use std::collections::BTreeMap;

use crate::base::sort::CompactSort;
use crate::manager::evaluate::site::QualitySummary;
use crate::model::Wall;
use crate::model::line::LineQuality;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// The number of parts into which a query's window is divided, so that a total can leave out the
/// time in which the site belonged to somebody else.
const PARTS: u64 = 128;
/// The number of measurements that are kept one by one, which is more than those of a month. Later
/// ones are merged by quarters of an hour, which suit every time zone.
const SAMPLES_MAX: usize = 50_000;
const QUARTER_HOUR_MS: u64 = 900_000;

/// The measurements of one line, oldest first, each with the period that it covers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LineSamples(Vec<(Span, QualitySummary)>);

impl LineSamples {
    pub fn join(parts: impl Iterator<Item = LineSamples>) -> LineSamples {
        let mut all: Vec<_> = parts.flat_map(|part| part.0).collect();
        all.compact_sort_by_key(|(span, _)| span.until);
        LineSamples(all)
    }

    /// Adds the quality of the period that ended at `until`.
    pub fn add(&mut self, quality: &LineQuality, until: Wall) {
        let from = Wall(until.0.saturating_sub(quality.ms.min(QUARTER_HOUR_MS)));
        let is_full = self.0.len() >= SAMPLES_MAX;
        match self.0.last_mut() {
            Some((span, sum))
                if is_full && span.from.0 / QUARTER_HOUR_MS == from.0 / QUARTER_HOUR_MS =>
            {
                span.until = span.until.max(until);
                sum.add(quality);
            }
            _ => {
                let mut summary = QualitySummary::default();
                summary.add(quality);
                self.0.push((Span { from, until }, summary));
            }
        }
    }

    pub fn push(&mut self, span: Span, quality: QualitySummary) {
        self.0.push((span, quality));
    }

    pub fn iter(&self) -> impl Iterator<Item = &(Span, QualitySummary)> {
        self.0.iter()
    }

    /// Merges the measurements of each half hour, but not across the sorted `edges`. The [peak](Self::peak)
    /// stays by itself.
    pub fn condensed(mut self, edges: &[Wall]) -> LineSamples {
        self.0.compact_sort_by_key(|(span, _)| span.until);
        let peak_at = self.peak().map(|(_, at)| at);
        let mut condensed = LineSamples::default();
        let mut previous = None;
        for (span, quality) in self.0 {
            let half_hour = span.middle().0 / (2 * QUARTER_HOUR_MS);
            let phase = edges.partition_point(|edge| *edge <= span.middle());
            let key = (peak_at != Some(span.from)).then_some((half_hour, phase));
            match condensed.0.last_mut().filter(|_| key == previous) {
                Some((merged, sum)) => {
                    *merged = merged.hull(span);
                    sum.merge(&quality);
                }
                None => condensed.push(span, quality),
            }
            previous = key;
        }
        condensed
    }

    /// Sums the measurements that lie mostly within one of `periods`, or cover most of one.
    pub fn during(&self, periods: impl IntoIterator<Item = Span>) -> QualitySummary {
        let mut total = QualitySummary::default();
        for period in periods {
            let first = self.0.partition_point(|(span, _)| span.until <= period.from);
            let samples = self.0[first..].iter().take_while(|(span, _)| span.from < period.until);
            for (span, summary) in samples {
                let shorter = span.length().min(period.length());
                if span.overlap(period).is_some_and(|both| both.length() * 2 >= shorter) {
                    total.merge(summary);
                }
            }
        }
        total
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the highest median latency in microseconds, and when it was measured. Times at which
    /// the LAN caused most of it are left out.
    pub fn peak(&self) -> Option<(u64, Wall)> {
        let latencies = self.0.iter().filter_map(|(span, quality)| {
            let us = quality.latency()?.p50_us;
            (!quality.lan_explains_delay()).then_some((us, span.from))
        });
        latencies.max()
    }
}

/// The time that one bar of a chart covers, in milliseconds, and the number of bars.
pub type ChartSize = (u64, usize);

/// The quality of one agent's line over time.
#[derive(Debug, Default)]
pub(super) struct LineStats {
    /// The parts of the window, by number, each with the period that its records cover.
    parts: BTreeMap<u64, (Span, QualitySummary)>,
    /// The bars of each chart that is wanted, by their number since the Unix epoch.
    charts: BTreeMap<ChartSize, BTreeMap<u64, QualitySummary>>,
    /// The measurements within the window, if they are wanted.
    pub samples: Option<LineSamples>,
}

impl LineStats {
    pub fn new(charts: &[ChartSize], samples: Option<LineSamples>) -> LineStats {
        let charts = charts.iter().map(|size| (*size, BTreeMap::new())).collect();
        LineStats { charts, samples, ..LineStats::default() }
    }

    /// Adds the quality of the period that ended at `at`, unless it need not be that of the line.
    pub fn add(&mut self, quality: &LineQuality, at: Wall, window: Span, now: Wall) {
        if quality.private {
            return;
        }
        let until = at.min(now);
        let period = Span { from: Wall(until.0.saturating_sub(quality.ms)), until };
        if let Some(samples) = self.samples.as_mut().filter(|_| window.contains(period.middle())) {
            samples.add(quality, until);
        }
        let mut summary = QualitySummary::default();
        summary.add(quality);
        self.add_to_sums(period, &summary, window, now);
    }

    /// Adds the quality of a `period` from the archive.
    pub fn add_archived(
        &mut self,
        period: Span,
        quality: &QualitySummary,
        window: Span,
        now: Wall,
    ) {
        // A short window gets the figures of the period around it.
        let period =
            period.overlap(window).filter(|_| period.contains(window.middle())).unwrap_or(period);
        if let Some(samples) = self.samples.as_mut().filter(|_| window.contains(period.middle())) {
            samples.push(period, *quality);
        }
        self.add_to_sums(period, quality, window, now);
    }

    fn add_to_sums(&mut self, period: Span, quality: &QualitySummary, window: Span, now: Wall) {
        let Span { from: Wall(from), until } = period;
        let middle = period.middle();
        if window.contains(middle) {
            let part_ms = window.length_ms().div_ceil(PARTS);
            let number = (middle.0 - window.from.0) / part_ms;
            let first = (Span { from: middle, until: middle }, QualitySummary::default());
            let (span, summary) = self.parts.entry(number).or_insert(first);
            *span = span.hull(Span { from: middle, until: middle.offset_by(1) });
            summary.merge(quality);
        }

        for (&(bar_ms, count), bars) in &mut self.charts {
            let newest = now.0 / bar_ms;
            let oldest = (newest + 1).saturating_sub(count as u64);
            // A record can be longer than a bar, so it goes into each bar whose middle it covers,
            // and at least into the one that contains its own middle.
            let first = ((from + bar_ms / 2) / bar_ms).min(middle.0 / bar_ms);
            let last = (until.0.saturating_sub(bar_ms / 2 + 1) / bar_ms).max(middle.0 / bar_ms);
            for number in first.max(oldest)..=last.min(newest) {
                bars.entry(number).or_default().merge(quality);
            }
            while bars.first_key_value().is_some_and(|(number, _)| *number < oldest) {
                bars.pop_first();
            }
        }
    }

    /// Returns the quality during `periods`.
    pub fn total(&self, periods: &Spans) -> QualitySummary {
        let mut total = QualitySummary::default();
        for (_, summary) in self.parts.values().filter(|(span, _)| periods.covers(*span)) {
            total.merge(summary);
        }
        total
    }

    /// Merges the chart of this `size` into `bars`, the last of which contains `now`.
    pub fn merge_chart(&self, size: ChartSize, now: Wall, bars: &mut [QualitySummary]) {
        let Some(chart) = self.charts.get(&size) else { return };
        let oldest = (now.0 / size.0 + 1).saturating_sub(size.1 as u64);
        for (number, bar) in (oldest..).zip(bars) {
            if let Some(summary) = chart.get(&number) {
                bar.merge(summary);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 100 * 86_400_000;
    const LAST_HOUR: ChartSize = (30_000, 120);

    fn minute(number: u64) -> Wall {
        Wall(START + number * 60_000)
    }

    /// Returns the statistics of two hours, of which the second lost half of its packets.
    fn two_hours() -> LineStats {
        let window = Span { from: minute(0), until: minute(120) };
        let mut stats = LineStats::new(&[LAST_HOUR], None);
        for number in 1..=120 {
            let lost = if number > 60 { 5 } else { 0 };
            let quality = LineQuality { ms: 60_000, sent: 10, lost, ..LineQuality::default() };
            stats.add(&quality, minute(number), window, minute(number));
        }
        stats
    }

    #[test]
    fn a_total_covers_only_the_given_periods() {
        for (from, until, loss) in [(0, 120, Some(2_500)), (60, 120, Some(5_000)), (130, 140, None)]
        {
            let periods = Spans::new(vec![Span { from: minute(from), until: minute(until) }]);
            assert_eq!(two_hours().total(&periods).loss().hundredths(), loss, "{from}");
        }
    }

    #[test]
    fn a_record_fills_all_the_bars_that_it_covers() {
        let stats = two_hours();
        let mut bars = vec![QualitySummary::default(); LAST_HOUR.1];
        stats.merge_chart(LAST_HOUR, minute(120), &mut bars);
        assert_eq!(bars.pop().unwrap().loss().hundredths(), None);
        assert!(bars.iter().all(|bar| bar.loss().hundredths() == Some(5_000)));
        assert!(stats.charts[&LAST_HOUR].len() <= LAST_HOUR.1);
    }

    #[test]
    fn archived_quality_from_after_a_chart_adds_no_bars() {
        let mut stats = two_hours();
        let window = Span { from: minute(0), until: minute(120) };
        let later = Span { from: minute(120), until: minute(9_000) };
        stats.add_archived(later, &QualitySummary::default(), window, minute(120));
        assert_eq!(stats.charts[&LAST_HOUR].len(), LAST_HOUR.1);
    }
}
