//! The bars of a target's charts: its uptime and probe counts for each hour or day.

use super::HistoryWindow;
use super::long_term::days::Days;
use crate::fleet::Selection;
use crate::manager::history::uptime::Uptime;
use crate::manager::store::archive::{DAY_MS, Day};
use crate::model::maintenance::Span;
use crate::model::stats::charts::{Charts, Probes, Series};
use crate::model::{Name, Wall};

/// One bar of a chart: a target's uptime and probe counts for an hour or a day.
#[derive(Debug, Clone, Default)]
pub struct Bar {
    pub uptime: Uptime,
    pub probes: Probes,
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
        Bar { uptime, probes }
    }

    pub fn merge(&mut self, other: &Bar) {
        self.uptime.merge(&other.uptime);
        self.probes.add(other.probes);
    }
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
        for counts in agents.flat_map(|agent| self.counts(target, agent, selection)) {
            for (sum, probes) in totals.iter_mut().zip(counts.probes(by, now)) {
                sum.add(probes);
            }
        }
        totals
    }

    /// Returns a target's uptime and probe counts per hour or day.
    ///
    /// For a day whose records have been deleted, the uptime is estimated from the saved probe
    /// counts.
    pub fn bars(
        &self,
        target: &Name,
        agent: Option<&Name>,
        by: Series,
        now: Wall,
        selection: &Selection,
    ) -> Vec<Bar> {
        let has_saved_days = by == Series::Days && agent.is_none();
        let daily_counts =
            if has_saved_days { self.days(target, now, selection) } else { Days::new() };
        let first_index = by.begins(now).0 / by.size().0;
        let mut bars = self.uptime_bars(target, agent, by.begins(now), by.size(), now, selection);
        let counted = (first_index..).zip(self.probes(target, agent, by, now, selection));
        for (bar, (index, probes)) in bars.iter_mut().zip(counted) {
            bar.probes = probes;
            let is_empty = probes.probes == 0 && bar.uptime.known_ms == 0;
            if let Some(saved) = daily_counts.get(&index).filter(|_| is_empty) {
                *bar = Bar::estimated(*saved);
            }
        }
        bars
    }

    /// Returns `count` bars of `bar_ms` each from the time `begins`, without probe counts.
    pub fn uptime_bars(
        &self,
        target: &Name,
        agent: Option<&Name>,
        begins: Wall,
        (bar_ms, count): (u64, usize),
        now: Wall,
        selection: &Selection,
    ) -> Vec<Bar> {
        let mut bars = vec![Bar::default(); count];
        // Look up the state changes and the target's settings once, rather than for each bar.
        let Some(scoped) = self.scope.targets.get(target) else { return bars };
        let changes = self.changes(target, agent, begins, selection);
        for (index, bar) in (0..).zip(&mut bars) {
            let from = Wall(begins.0 + index * bar_ms);
            let span = Span { from, until: Wall(from.0 + bar_ms).min(now) };
            bar.uptime = Uptime::new(span, &scoped.excluded, &changes);
        }
        bars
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
    fn a_day_with_only_probe_counts_weighs_as_much_as_a_measured_day() {
        let uptime = Uptime { known_ms: DAY_MS, ..Uptime::default() };
        let mut total = Bar { uptime, probes: Probes { probes: 1440, lost: 0 } };
        total.merge(&Bar::estimated(Probes { probes: 1440, lost: 720 }));
        total.merge(&Bar::estimated(Probes::default()));
        assert_eq!(total.uptime.known_ms, 2 * DAY_MS);
        assert_eq!(total.uptime.down_ms, DAY_MS / 2);
    }
}
