//! The chart of the last year, which has a bar for each UTC day.

use super::charts::Series;
use super::{Histogram, ResultAccumulator, bucket_midpoint, bucket_of};
use crate::model::Wall;

const DAY_MS: u64 = Series::Days.size().0;
/// The number of days in the chart, including today.
pub const DAYS: usize = 366;
/// See [`Series::size`].
pub const CHART: (u64, usize) = (DAY_MS, DAYS);

/// Returns the start of the chart that ends at `now`.
pub fn begins(now: Wall) -> Wall {
    Wall((now.0 / DAY_MS + 1).saturating_sub(DAYS as u64) * DAY_MS)
}

/// The median latency of one agent's probes of one target on each day.
#[derive(Default)]
pub struct DailyMedians {
    /// The day that was added to last, counted from the Unix epoch, and its latencies.
    day: u32,
    latencies: Histogram,
    /// The other days, each once.
    medians: Vec<Median>,
}

#[derive(Clone, Copy)]
struct Median {
    day: u32,
    count: u32,
    bucket: u16,
}

impl DailyMedians {
    /// Adds the `latencies` of a period that lies within the day of `at`.
    pub fn add_latencies(&mut self, at: Wall, latencies: &Histogram) {
        self.latencies_at(at).merge(latencies);
    }

    /// Returns each day's median in microseconds, or 0, for the chart that ends at `now`.
    pub fn latencies(&self, now: Wall) -> Vec<u64> {
        let first = begins(now).0 / DAY_MS;
        let mut medians = self.medians.clone();
        add_median(&mut medians, self.day, &self.latencies);
        let mut bars = vec![0; DAYS];
        for Median { day, bucket, .. } in medians {
            let index = u64::from(day).checked_sub(first);
            if let Some(bar) = index.and_then(|index| bars.get_mut(index as usize)) {
                *bar = bucket_midpoint(bucket);
            }
        }
        bars
    }

    fn latencies_at(&mut self, at: Wall) -> &mut Histogram {
        let day = (at.0 / DAY_MS) as u32;
        if day != self.day {
            add_median(&mut self.medians, self.day, &std::mem::take(&mut self.latencies));
            self.day = day;
        }
        &mut self.latencies
    }
}

/// Adds the median of a day's `latencies`. A backlog can deliver a day in parts, of which the largest counts.
fn add_median(medians: &mut Vec<Median>, day: u32, latencies: &Histogram) {
    let Some(us) = latencies.quantile(0.5) else { return };
    let median = Median { day, count: latencies.count() as u32, bucket: bucket_of(us) };
    match medians.iter_mut().find(|known| known.day == day) {
        Some(known) if known.count < median.count => *known = median,
        Some(_) => {}
        None => medians.push(median),
    }
}

impl ResultAccumulator for DailyMedians {
    fn add(&mut self, at: Wall, _now: Wall, answered_us: Option<u64>, _is_estimate: bool) {
        if let Some(us) = answered_us.filter(|us| *us > 0) {
            self.latencies_at(at).add(us);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_day_of_the_year_has_the_median_of_its_largest_part() {
        let now = Wall(1_000 * DAY_MS + 5);
        let mut medians = DailyMedians::default();
        for (day, latencies) in [
            (634, &[7][..]),
            (635, &[1, 2, 9]),
            (998, &[3]),
            (999, &[4, 4]),
            (998, &[5, 5]),
            (1_000, &[0, 0, 6]),
            (999, &[8]),
        ] {
            latencies.iter().for_each(|us| medians.add(Wall(day * DAY_MS), now, Some(*us), false));
        }
        let bars = medians.latencies(now);
        assert_eq!((&bars[..2], &bars[DAYS - 3..]), (&[2, 0][..], &[5, 4, 6][..]));
    }
}
