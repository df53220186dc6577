//! The bars of a target's charts: its uptime, its probe counts, and whether it lost packets.

use super::HistoryWindow;
use super::long_term::days::Days;
use crate::fleet::Selection;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::packet_loss::{WINDOW_LEN, highest_loss, is_notable, was_lossy};
use crate::manager::evaluate::quorum::agreed_loss;
use crate::manager::evaluate::site::QualitySummary;
use crate::manager::evaluate::timeline::periods_in;
use crate::manager::history::uptime::Uptime;
use crate::manager::store::archive::{DAY_MS, Day};
use crate::model::maintenance::Span;
use crate::model::stats::Ratio;
use crate::model::stats::buckets::{Bucket, Grid};
use crate::model::stats::charts::{Charts, Probes, Series};
use crate::model::{DownWhen, Name, Wall};

/// One bar of a chart: a target's uptime and probe counts for an hour or a day.
#[derive(Debug, Clone, Default)]
pub struct Bar {
    pub uptime: Uptime,
    pub probes: Probes,
    /// Whether the target was lossy, or lost notably many packets or probes.
    pub is_poor: bool,
}

impl Bar {
    /// Creates the bar for a day of which only the probe counts were kept. The probes are assumed
    /// to be spread evenly over the day.
    fn estimated(probes: Probes) -> Bar {
        let mut uptime = Uptime::default();
        if probes.probes > 0 {
            uptime.known_ms = DAY_MS;
            uptime.down_ms = (DAY_MS * u64::from(probes.lost)).div_ceil(probes.probes.into());
        }
        Bar { uptime, probes, is_poor: has_many_failures(probes) }
    }

    pub fn merge(&mut self, other: &Bar) {
        self.uptime.merge(&other.uptime);
        self.probes.add(other.probes);
        self.is_poor |= other.is_poor;
    }
}

/// Returns whether several probes failed, and at least 1 %.
fn has_many_failures(probes: Probes) -> bool {
    probes.lost > 1 && u64::from(probes.lost) * 100 >= u64::from(probes.probes)
}

/// Returns whether one agent's `counts` make a bar poor, although the agent's line lost the
/// fraction `line_loss` of its packets meanwhile.
pub(super) fn is_poor(counts: &Bucket, line_loss: f64) -> bool {
    // The line explains up to twice its own loss, and what chance adds to that.
    let beyond_line = |lost: u64, total: u64| {
        let expected = total as f64 * line_loss;
        let excess = lost as f64 - expected;
        if excess > expected + 3.0 * expected.sqrt() { excess.round() as u64 } else { 0 }
    };
    let Bucket { probes, loss: Ratio(lost, sent), .. } = *counts;
    let lost = beyond_line(lost, sent);
    let failed = beyond_line(probes.lost.into(), probes.probes.into()) as u32;
    is_notable(Ratio(lost, sent)) || has_many_failures(Probes { lost: failed, ..probes })
}

/// Returns the indices of the `bars` whose loss is notable together with that of their neighbours. At a long
/// interval, one bar has too few packets to show any but heavy loss. `line_loss` returns that of a bar's line.
fn poor_together(bars: &[Bucket], line_loss: &dyn Fn(usize) -> f64) -> Vec<usize> {
    let mut poor = Vec::new();
    for first in (0..bars.len()).filter(|index| bars[*index].loss.0 > 0) {
        let mut total = Bucket::default();
        let mut expected = 0.0;
        let mut losing = Vec::new();
        for (index, Bucket { loss, .. }) in bars.iter().enumerate().skip(first) {
            if total.loss.1 + loss.1 > WINDOW_LEN.into() {
                break;
            }
            total.loss = [total.loss, *loss].into_iter().sum();
            expected += loss.1 as f64 * line_loss(index);
            losing.extend((loss.0 > 0).then_some(index));
        }
        if losing.len() > 1 && is_poor(&total, expected / total.loss.1 as f64) {
            poor.extend(losing);
        }
    }
    poor
}

/// Returns the fraction of packets that an agent's network lost on the way to a target, during some bars of its line.
pub(super) fn loss_on_the_way(bars: &[QualitySummary], is_in_lan: bool) -> f64 {
    let mut line = QualitySummary::default();
    bars.iter().for_each(|bar| line.merge(bar));
    // Unconfirmed loss may be that of the target itself.
    let applies = !line.is_unconfirmed() && (!is_in_lan || line.lan_explains_loss());
    if applies && line.loss().0 > 0 { line.loss().fraction() } else { 0.0 }
}

impl HistoryWindow<Charts> {
    /// Returns a target's probe counts per hour or day, from `agent` or summed over all agents.
    pub fn probes(
        &self,
        target: &Name,
        agent: Option<&Name>,
        by: Series,
        now: Wall,
        selection: &Selection,
    ) -> Vec<Probes> {
        let mut totals = vec![Probes::default(); by.size().1];
        let agents = self.agents_of(target).filter(|name| agent.is_none_or(|agent| agent == *name));
        for agent in agents {
            for (sum, bar) in totals.iter_mut().zip(self.series(target, agent, by, now, selection))
            {
                sum.add(bar.probes);
            }
        }
        totals
    }

    /// Returns one agent's counts in each bar of `series`, oldest first.
    pub(super) fn series(
        &self,
        target: &Name,
        agent: &Name,
        series: Series,
        now: Wall,
        selection: &Selection,
    ) -> Vec<Bucket> {
        let mut bars = vec![Bucket::default(); series.size().1];
        for counts in self.counts(target, agent, selection) {
            bars.iter_mut().zip(counts.counts(series, now)).for_each(|(sum, bar)| sum.merge(&bar));
        }
        bars
    }

    /// Returns a target's bars for the buckets of `grid`, overall or as `agent` saw them.
    ///
    /// For a day whose records have been deleted, the uptime is estimated from the saved probe
    /// counts.
    pub fn bars(
        &self,
        target: &Name,
        agent: Option<&Name>,
        grid: Grid,
        now: Wall,
        selection: &Selection,
    ) -> Vec<Bar> {
        let mut bars = vec![Bar::default(); grid.count];
        // Look up the state changes and the target's settings once, rather than for each bar.
        let Some(scoped) = self.scope.targets.get(target) else { return bars };
        let Some(known) = self.scope.catalogue.get(target) else { return bars };
        let changes = self.changes(target, agent, grid.from, selection);
        let slow = periods_in(&changes, &[State::Slow]);
        let agents = self.agents_of(target).filter(|name| agent.is_none_or(|agent| agent == *name));
        let views = Vec::from_iter(agents.map(|it| self.judged(target, it, grid, now, selection)));
        let has_saved_days = grid.bucket_ms == DAY_MS && agent.is_none();
        let saved = if has_saved_days { self.days(target, now, selection) } else { Days::new() };

        for (index, (bar, span)) in bars.iter_mut().zip(grid.buckets()).enumerate() {
            let span = Span { until: span.until.min(now), ..span };
            bar.uptime = Uptime::new(span, &scoped.excluded, &changes);
            let views = views.iter().map(|view| view[index]).filter(|(it, _)| it.probes.probes > 0);
            views.clone().for_each(|(counts, _)| bar.probes.add(counts.probes));

            let rules = known.rules.at(span.until);
            if views.clone().any(|(_, is_poor)| is_poor) {
                let votes = views.clone().map(|(_, is_poor)| Ratio(is_poor.into(), 1));
                let down_when = if agent.is_some() { DownWhen::Any } else { rules.down_when };
                bar.is_poor = agreed_loss(down_when, votes).0 > 0;
            }
            if slow.overlaps(span) {
                bar.is_poor |= was_lossy(rules, highest_loss(views.map(|(counts, _)| counts.loss)));
            }
            let is_empty = bar.probes.probes == 0 && bar.uptime.known_ms == 0;
            if let Some(saved) = saved.get(&Day::of(span.from).0).filter(|_| is_empty) {
                *bar = Bar::estimated(*saved);
            }
            bar.is_poor &= !rules.ignores_loss;
        }
        bars
    }

    /// Returns one agent's counts for each bucket of `grid`, and whether they make it poor. Buckets that
    /// no series has get the counts of the bars that they touch.
    fn judged(
        &self,
        target: &Name,
        agent: &Name,
        grid: Grid,
        now: Wall,
        selection: &Selection,
    ) -> Vec<(Bucket, bool)> {
        let same = Series::ALL.into_iter().find(|series| series.grid(now) == grid);
        let finest = Series::ALL.into_iter().find(|series| series.begins(now) <= grid.from);
        let series = same.or(finest).unwrap_or(Series::Days);
        let spans = series.grid(now);
        let bars = self.series(target, agent, series, now, selection);

        let mut judged = vec![(Bucket::default(), false); grid.count];
        for (span, mut bar) in spans.buckets().zip(bars.iter().copied()) {
            if same.is_none() {
                // The failures of an outage would mark the buckets beside it.
                bar.probes.lost = 0;
            }
            judged[grid.indices(span)].iter_mut().for_each(|(sum, _)| sum.merge(&bar));
        }
        if !judged.iter().any(|(counts, _)| is_poor(counts, 0.0))
            && poor_together(&bars, &|_| 0.0).is_empty()
        {
            return judged;
        }

        let line = self.line_chart(agent, series.size(), now);
        let is_in_lan = self.is_in_lan_of(target, agent) == Some(true);
        for ((counts, verdict), span) in judged.iter_mut().zip(grid.buckets()) {
            *verdict = is_poor(counts, loss_on_the_way(&line[spans.indices(span)], is_in_lan));
        }
        let line_losses = Vec::from_iter(line.chunks(1).map(|bar| loss_on_the_way(bar, is_in_lan)));
        let poor = poor_together(&bars, &|index| line_losses[index]);
        for (_, span) in spans.buckets().enumerate().filter(|(index, _)| poor.contains(index)) {
            judged[grid.indices(span)].iter_mut().for_each(|(_, verdict)| *verdict = true);
        }
        judged
    }

    /// Returns the earliest time at which the target had a known state (up, slow or down).
    pub fn since(&self, target: &Name, selection: &Selection) -> Option<Wall> {
        let changes = self.changes(target, None, self.scope.read.from, selection);
        changes.iter().find(|(_, state)| state.is_responding().is_some()).map(|(at, _)| *at)
    }

    /// Returns up to a year of daily probe counts, including days whose records have been deleted.
    pub fn days(&self, target: &Name, now: Wall, selection: &Selection) -> Days {
        let first = Series::Days.begins(now).0 / Series::Days.size().0;
        let counted = (first..).zip(self.probes(target, None, Series::Days, now, selection));
        let counted: Days = counted.filter(|(_, bar)| bar.probes > 0).collect();
        let mut days = self.saved.days.days(target, counted.clone());
        // Keep a day's saved counts only if the target belonged to the selected groups for that
        // whole day, because the counts can't be split into parts of a day.
        let selected = self.selected_spans(target, selection);
        days.retain(|day, _| selected.covers(Day(*day).span()));
        for (day, probes) in counted {
            days.entry(day).or_insert(probes);
        }
        days
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_is_poor_from_two_percent_and_four_packets_that_the_line_does_not_explain() {
        for (lost, sent, failed, line_loss, expected) in [
            (7, 360, 0, 0.0, false),
            (8, 360, 0, 0.0, true),
            (3, 15, 0, 0.0, false),
            (4, 16, 0, 0.0, true),
            (12, 360, 0, 0.002, true),
            (18, 360, 0, 0.03, false),
            (60, 360, 9, 0.12, false),
            (108, 360, 9, 0.03, true),
            // Failed probes count too, because most checks can't tell what was lost.
            (0, 24, 1, 0.0, false),
            (0, 24, 2, 0.0, true),
            (0, 8_640, 86, 0.0, false),
            (0, 8_640, 87, 0.0, true),
        ] {
            let probes = Probes { probes: sent as u32, lost: failed };
            let counts = Bucket { probes, loss: Ratio(lost, sent), spread: None };
            assert_eq!(is_poor(&counts, line_loss), expected, "{counts:?}, {line_loss}");
        }
    }

    #[test]
    fn bars_with_few_packets_are_judged_together() {
        for (lost, sent, line_loss, expected) in [
            (&[1, 0, 2, 1, 0, 0, 0, 0, 1][..], 30, 0.0, &[0, 2, 3][..]),
            (&[1, 0, 2, 1], 30, 0.03, &[]),
            (&[1, 0, 2, 0, 1], 30, 0.0, &[]),
            (&[3, 3, 3], 360, 0.0, &[]),
        ] {
            let bars =
                lost.iter().map(|lost| Bucket { loss: Ratio(*lost, sent), ..Bucket::default() });
            assert_eq!(poor_together(&Vec::from_iter(bars), &|_| line_loss), expected, "{lost:?}");
        }
    }

    #[test]
    fn a_day_with_only_probe_counts_weighs_as_much_as_a_measured_day() {
        let uptime = Uptime { known_ms: DAY_MS, ..Uptime::default() };
        let mut total = Bar { uptime, probes: Probes { probes: 1440, lost: 0 }, is_poor: false };
        total.merge(&Bar::estimated(Probes { probes: 1440, lost: 720 }));
        total.merge(&Bar::estimated(Probes::default()));
        assert_eq!(total.uptime.known_ms, 2 * DAY_MS);
        assert_eq!(total.uptime.down_ms, DAY_MS / 2);
    }
}
