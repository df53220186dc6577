//! The daily latencies of the last year, for the charts of targets and sites.
//!
//! A history's year is read from the archive when a page first needs it, and kept until that changes.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use super::archive::day::ArchivedDay;
use crate::manager::evaluate::site::QualitySummary;
use crate::manager::runtime::Core;
use crate::manager::store::archive::{ArchiveDir, Day};
use crate::model::config::{Catalogue, TargetId};
use crate::model::maintenance::Span;
use crate::model::stats::charts::Series;
use crate::model::stats::{Spans, bucket_midpoint, bucket_of};
use crate::model::{Id, Name, Wall};
use crate::sys::threads::lock;

/// The number of days in a chart, including today.
pub(crate) const DAYS: usize = 366;

#[derive(Default)]
pub(crate) struct Years(Mutex<HashMap<Id, Arc<Year>>>);

/// The figures of one history for each day, oldest first.
struct Year {
    first: Day,
    /// The size of the archive that was read, which shows whether it has changed.
    bytes: u64,
    /// The histogram bucket of each day's median, or 0.
    medians: HashMap<TargetId, Vec<u16>>,
    line: Vec<QualitySummary>,
}

impl Year {
    fn read(dir: &ArchiveDir, catalogue: &Catalogue, first: Day, bytes: u64) -> Year {
        let mut year = Year {
            first,
            bytes,
            medians: HashMap::new(),
            line: vec![QualitySummary::default(); DAYS],
        };
        for index in 0..DAYS {
            let Some(day) = ArchivedDay::read_or_skip(dir, Day(first.0 + index as u64)) else {
                continue;
            };
            day.site.quality.iter().for_each(|(_, quality)| year.line[index].merge(quality));
            for row in &day.rows {
                let median_us =
                    row.figures.as_ref().and_then(|it| it.total()?.counts.latencies.quantile(0.5));
                if let Some((target, us)) =
                    row.find_target(catalogue, day.header.span).zip(median_us)
                {
                    year.medians.entry(target.id).or_insert_with(|| vec![0; DAYS])[index] =
                        bucket_of(us);
                }
            }
        }
        year
    }
}

impl Years {
    fn get(&self, core: &Core, id: Id, now: Wall) -> Arc<Year> {
        let dir = ArchiveDir::new(core.data(), id);
        let first = first_day(now);
        let bytes = core.archive.bytes(&dir).unwrap_or_default();
        let mut years = lock(&self.0);
        years.retain(|other, year| year.first == first && (*other != id || year.bytes == bytes));
        Arc::clone(
            years.entry(id).or_insert_with(|| {
                Arc::new(Year::read(&dir, &core.fleet().catalogue(), first, bytes))
            }),
        )
    }

    /// Returns the median latency of `target` on each day that is `visible` as a whole, or 0. The days
    /// that the `machines` of an agent haven't archived come from the chart of the last `month`.
    pub fn latencies(
        &self,
        core: &Core,
        machines: &[Id],
        target: &Name,
        visible: &Spans,
        month: &[u64],
        now: Wall,
    ) -> Vec<u64> {
        let catalogue = core.fleet().catalogue();
        let mut days = vec![0; DAYS];
        for (index, mut bars) in by_day(month, now) {
            bars.retain(|us| *us > 0);
            bars.sort_unstable();
            days[index] = bars.get(bars.len() / 2).copied().unwrap_or(0);
        }
        for year in machines.iter().map(|id| self.get(core, *id, now)) {
            let of_target = year
                .medians
                .iter()
                .filter(|(id, _)| catalogue.by_id(**id).is_some_and(|it| it.label == *target));
            for (index, bucket) in of_target.flat_map(|(_, medians)| medians.iter().enumerate()) {
                if *bucket > 0 && visible.covers(Day(year.first.0 + index as u64).span()) {
                    days[index] = bucket_midpoint(*bucket);
                }
            }
        }
        days
    }

    /// Like [`Years::latencies`], for the quality of the agent's line.
    pub fn line(
        &self,
        core: &Core,
        machines: &[Id],
        month: &[QualitySummary],
        now: Wall,
    ) -> Vec<QualitySummary> {
        let mut days = vec![QualitySummary::default(); DAYS];
        for year in machines.iter().map(|id| self.get(core, *id, now)) {
            days.iter_mut().zip(&year.line).for_each(|(day, quality)| day.merge(quality));
        }
        for (index, bars) in by_day(month, now) {
            if days[index] == QualitySummary::default() {
                bars.iter().for_each(|quality| days[index].merge(quality));
            }
        }
        days
    }
}

pub(crate) fn first_day(now: Wall) -> Day {
    Day((Day::of(now).0 + 1).saturating_sub(DAYS as u64))
}

/// Returns the period of a year's chart.
pub(crate) fn until(now: Wall) -> Span {
    Span { from: first_day(now).span().from, until: now }
}

/// Groups the bars of the last month's chart by the index of their day in the year's.
fn by_day<T: Copy>(month: &[T], now: Wall) -> HashMap<usize, Vec<T>> {
    let (bar_ms, _) = Series::LastMonth.size();
    let starts = (Series::LastMonth.begins(now).0..).step_by(bar_ms as usize);
    let mut days: HashMap<usize, Vec<T>> = HashMap::new();
    for (from, bar) in starts.zip(month) {
        days.entry((Day::of(Wall(from)).0 - first_day(now).0) as usize).or_default().push(*bar);
    }
    days
}
