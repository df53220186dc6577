//! The chart data for one agent's probes of one target: probe and loss counts per hour and per day
//! (UTC), and median latencies at four time scales.
//!
//! A manager may hold this data for 100,000 agent-target pairs, so it is compressed. Latencies are
//! stored as histogram bucket numbers (accurate to 1.6%), and every bar of a chart except the
//! newest is delta-encoded. Updating an older bar means re-encoding the series, but that is rare
//! because results arrive almost in time order.

use super::{Ratio, ResultAccumulator, bucket_midpoint, bucket_of};
use crate::base::keyword::words;
use crate::model::Wall;

words! {
    /// A series of chart bars that each cover the same length of time, ending at the current time.
    pub enum Series {
        Hours = "hour",
        Days = "day",
        // The latency charts, named after the period that they cover.
        LastHour = "1h",
        LastDay = "24h",
        LastWeek = "7d",
        LastMonth = "30d",
    }
}

/// Maximum number of latencies sampled to estimate a bar's median.
const SAMPLE_MAX: usize = 24;

impl Series {
    pub const CHARTS: [Series; 4] =
        [Series::LastHour, Series::LastDay, Series::LastWeek, Series::LastMonth];

    /// Returns the time that one bar of the chart covers, in milliseconds, and the number of bars.
    pub const fn size(self) -> (u64, usize) {
        match self {
            Series::Hours => (3_600_000, 90),
            Series::Days => (86_400_000, 90),
            Series::LastHour => (30_000, 120),
            Series::LastDay => (900_000, 96),
            Series::LastWeek => (7_200_000, 84),
            Series::LastMonth => (28_800_000, 90),
        }
    }

    /// Returns the start of the oldest bar.
    pub fn begins(self, now: Wall) -> Wall {
        let (bar_ms, count) = self.size();
        Wall((now.0 / bar_ms + 1).saturating_sub(count as u64) * bar_ms)
    }

    /// Returns the number of the bar that contains `at`, counting from the Unix epoch.
    fn number(self, at: Wall) -> u32 {
        (at.0 / self.size().0) as u32
    }

    /// Returns the indices of the chart's bars, from the oldest bar to the one that contains `now`.
    /// Indices are absolute: bar 0 starts at the Unix epoch.
    fn numbers(self, now: Wall) -> impl Iterator<Item = u32> {
        let last = self.number(now);
        (0..self.size().1 as u32).rev().map(move |back| last.wrapping_sub(back))
    }

    /// Returns whether `at` is recent enough to appear in this chart at time `now`.
    fn covers(self, at: Wall, now: Wall) -> bool {
        let (bar_ms, count) = self.size();
        now.0.saturating_sub(at.0) < bar_ms * count as u64
    }
}

/// The number of probes in a period, and how many of them failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Probes {
    pub probes: u32,
    pub lost: u32,
}

impl Probes {
    pub fn answered(self) -> Ratio {
        Ratio((self.probes - self.lost).into(), self.probes.into())
    }

    pub fn add(&mut self, other: Probes) {
        self.probes = self.probes.saturating_add(other.probes);
        self.lost = self.lost.saturating_add(other.lost);
    }
}

/// All chart series for one agent's probes of one target.
#[derive(Debug, Clone, Default)]
pub struct Charts {
    /// The total number of probes and the number of failed probes in each hour.
    hours: Bars<2>,
    days: Bars<2>,
    latencies: [Latencies; Series::CHARTS.len()],
}

/// The most recent bars of a chart, with `N` values per bar.
#[derive(Debug, Clone)]
struct Bars<const N: usize> {
    /// The index of the newest bar (time bucket), counted from the Unix epoch.
    number: u32,
    newest: [u32; N],
    /// The older bars of the chart, newest first. Each value is stored as its difference from the
    /// corresponding value in the next newer bar, so that it usually fits in one byte.
    older: Box<[u8]>,
}

impl<const N: usize> Default for Bars<N> {
    fn default() -> Bars<N> {
        Bars { number: 0, newest: [0; N], older: Box::default() }
    }
}

impl<const N: usize> Bars<N> {
    /// Applies `update` to the bar that contains `at`, unless that bar is too old to be retained.
    fn update(&mut self, series: Series, at: Wall, update: impl Fn(&mut [u32; N])) {
        let number = series.number(at);
        if number == self.number {
            update(&mut self.newest);
            return;
        }

        let (_, bars_max) = series.size();
        let mut bars = self.decode();
        let new_bar_count = number.saturating_sub(self.number).min(bars_max as u32);
        bars.splice(..0, (0..new_bar_count).map(|_| [0; N]));
        self.number = self.number.max(number);

        let index = (self.number - number) as usize;
        bars.resize(bars.len().max(index.saturating_add(1)).min(bars_max), [0; N]);
        if let Some(bar) = bars.get_mut(index) {
            update(bar);
        }
        self.encode(&bars);
    }

    /// Stores `bars`, which are ordered newest first.
    fn encode(&mut self, bars: &[[u32; N]]) {
        self.newest = bars[0];
        // Omit the empty bars before the first result, so that a new series takes no memory.
        let oldest_used = bars.iter().rposition(|bar| *bar != [0; N]).unwrap_or_default();
        let mut older = Vec::with_capacity(4 * bars.len());
        let mut previous = [0; N];
        for bar in &bars[1..=oldest_used] {
            for (from, to) in previous.iter().zip(bar) {
                write_delta(&mut older, *from, *to);
            }
            previous = *bar;
        }
        self.older = older.into();
    }

    /// Decodes the values of all stored chart bars, newest first.
    fn decode(&self) -> Vec<[u32; N]> {
        let mut bars = vec![self.newest];
        let mut previous = [0; N];
        let mut bytes = self.older.iter();
        while bytes.len() > 0 {
            previous = previous.map(|value| read_delta(&mut bytes, value));
            bars.push(previous);
        }
        bars
    }

    /// Returns the bars of the chart `series`, oldest first and ending at `now`. Bars without data
    /// are zero.
    fn until(&self, series: Series, now: Wall) -> impl Iterator<Item = [u32; N]> {
        let bars = self.decode();
        let bar = move |number| bars.get(self.number.checked_sub(number)? as usize).copied();
        series.numbers(now).map(move |number| bar(number).unwrap_or([0; N]))
    }
}

/// Appends the difference between two values as a zigzag-encoded LEB128 varint.
fn write_delta(out: &mut Vec<u8>, from: u32, to: u32) {
    let delta = to.wrapping_sub(from) as i32;
    // Apply zigzag encoding, so that small negative deltas become small unsigned numbers.
    let mut rest = ((delta << 1) ^ (delta >> 31)) as u32;
    while rest > 127 {
        out.push(rest as u8 | 128);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// Reads a signed difference, encoded as a zigzag varint, and adds it to `from`.
fn read_delta(bytes: &mut std::slice::Iter<'_, u8>, from: u32) -> u32 {
    let mut delta = 0;
    let mut bits = 0;
    for byte in bytes {
        delta |= u32::from(byte & 127) << bits;
        bits += 7;
        if *byte < 128 {
            break;
        }
    }
    from.wrapping_add((delta >> 1) ^ (delta & 1).wrapping_neg())
}

/// The median latency for each bar of a chart. A median is stored as the index of its histogram
/// bucket, or as 0 if no probe succeeded.
#[derive(Debug, Clone, Default)]
struct Latencies {
    /// The median latency of each completed bar of the chart. The newest bar's median is computed
    /// from `sample` on demand.
    medians: Bars<1>,
    /// A sample of the latencies in the chart's newest bar, which keeps one in every `2^halved`
    /// values. When the array fills up, every second entry is discarded and `halved` is
    /// incremented.
    sample: [u16; SAMPLE_MAX],
    len: u8,
    halved: u8,
    seen: u32,
}

impl Latencies {
    /// Adds a latency in microseconds to the values from which the median of the chart's newest bar
    /// is computed. If `at` belongs to a later bar, the current bar's median is finalized first. If
    /// it belongs to an earlier bar, the latency is dropped.
    fn add(&mut self, series: Series, at: Wall, us: u64) {
        let number = series.number(at);
        if number > self.medians.number {
            self.medians.newest = self.median();
            // Advance to the new bar, leaving it empty.
            self.medians.update(series, at, |_| {});
            self.len = 0;
            self.halved = 0;
            self.seen = 0;
        }
        self.seen += 1;
        // Skip the result if it belongs to an earlier bar, whose median is already final.
        // Otherwise, sample one in every `2^self.halved` results.
        if number < self.medians.number || !self.seen.is_multiple_of(1 << self.halved) {
            return;
        }
        if usize::from(self.len) == SAMPLE_MAX {
            for i in 0..SAMPLE_MAX / 2 {
                self.sample[i] = self.sample[2 * i];
            }
            self.len /= 2;
            self.halved += 1;
        }
        // Round the latency up to at least 1 µs, because bucket 0 is reserved to mean that no probe
        // succeeded.
        self.sample[usize::from(self.len)] = bucket_of(us.max(1));
        self.len += 1;
    }

    fn median(&self) -> [u32; 1] {
        let mut sample = self.sample;
        let sorted = &mut sample[..self.len.into()];
        sorted.sort_unstable();
        [sorted.get(sorted.len().saturating_sub(1) / 2).copied().unwrap_or(0).into()]
    }
}

impl ResultAccumulator for Charts {
    fn add(&mut self, at: Wall, now: Wall, answered_us: Option<u64>, _is_estimate: bool) {
        self.add_probes(at, now, Probes { probes: 1, lost: answered_us.is_none().into() });
        if let Some(us) = answered_us {
            self.add_latency(at, now, us);
        }
    }
}

impl Charts {
    pub fn add_probes(&mut self, at: Wall, now: Wall, Probes { probes, lost }: Probes) {
        for (bars, series) in [(&mut self.hours, Series::Hours), (&mut self.days, Series::Days)] {
            // Skip results that are too old for this chart. In a long history, that is most of
            // them.
            if series.covers(at, now) {
                bars.update(series, at, |bar| {
                    *bar = [bar[0].saturating_add(probes), bar[1].saturating_add(lost)]
                });
            }
        }
    }

    pub fn add_latency(&mut self, at: Wall, now: Wall, us: u64) {
        for (latencies, series) in self.latencies.iter_mut().zip(Series::CHARTS) {
            if series.covers(at, now) {
                latencies.add(series, at, us);
            }
        }
    }

    /// Returns the median latency of each bar in microseconds, oldest first. A bar without
    /// successful probes is 0.
    pub fn latencies(&self, series: Series, now: Wall) -> Vec<u64> {
        let chart = Series::CHARTS.iter().position(|chart| *chart == series).unwrap_or_default();
        let latencies = &self.latencies[chart];
        let medians = Bars { newest: latencies.median(), ..latencies.medians.clone() };
        medians.until(series, now).map(|[bucket]| bucket_midpoint(bucket as u16)).collect()
    }

    /// Returns the probe counts of each hour or day, oldest first.
    pub fn probes(&self, by: Series, now: Wall) -> Vec<Probes> {
        let bars = if by == Series::Days { &self.days } else { &self.hours };
        bars.until(by, now).map(|[probes, lost]| Probes { probes, lost }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    fn at(hour: u64) -> Wall {
        Wall(1_000 * 24 * HOUR + hour * HOUR + 5)
    }

    fn counted(charts: &Charts, by: Series, now: Wall) -> Vec<(usize, u32, u32)> {
        let bars = charts.probes(by, now).into_iter().enumerate();
        bars.filter(|(_, bar)| bar.probes > 0).map(|(at, bar)| (at, bar.probes, bar.lost)).collect()
    }

    #[test]
    fn results_count_in_the_bar_of_their_time() {
        let (mut charts, now) = (Charts::default(), at(100));
        for (hour, answered_us) in
            [(10, None), (11, None), (11, Some(10)), (100, Some(50)), (100, None), (11, Some(70))]
        {
            charts.add(at(hour), now, answered_us, false);
        }
        assert_eq!(counted(&charts, Series::Hours, now), [(0, 3, 1), (89, 2, 1)]);
        assert_eq!(counted(&charts, Series::Days, now), [(85, 4, 2), (89, 2, 1)]);
        assert_eq!(Series::Hours.begins(now), Wall(at(11).0 - 5));
        // Only the last ninety bars are kept.
        assert_eq!(counted(&charts, Series::Hours, at(101)), [(88, 2, 1)]);
        // No bar begins before 1970.
        assert_eq!(Charts::default().probes(Series::Days, Wall(5)).len(), 90);
        assert_eq!(Series::Days.begins(Wall(5)), Wall(0));
    }

    #[test]
    fn each_chart_has_the_medians_of_its_bars() {
        let mut charts = Charts::default();
        // For ten minutes, answers take 10, 20 and 30 µs. Two days later, one takes 40.
        for no in 0..600 {
            let at = Wall(at(0).0 + no * 1_000);
            charts.add(at, at, Some(no % 3 * 10 + 10), false);
        }
        charts.add(at(48), at(48), Some(40), false);
        for (series, expected) in
            Series::CHARTS.into_iter().zip([vec![40], vec![40], vec![20, 40], vec![20, 40]])
        {
            let bars = charts.latencies(series, at(48)).into_iter();
            assert_eq!(bars.filter(|us| *us > 0).collect::<Vec<_>>(), expected, "{series}");
        }
    }

    #[test]
    fn bars_differ_by_any_step() {
        let mut bars = Bars::<1>::default();
        let values = [0, 63, 64, 0, 127, 1 << 20, 5, u32::MAX, 1, 8_191];
        let hour = |hour: usize| at(hour as u64);
        // The later ones come first.
        for (place, value) in values.into_iter().enumerate().rev() {
            bars.update(Series::Hours, hour(place), |bar| bar[0] = value);
        }
        let until = |now| bars.until(Series::Hours, now).map(|[value]| value).collect::<Vec<_>>();
        assert_eq!(until(hour(9))[80..], values);
        assert_eq!(until(hour(89))[..10], values);
        assert_eq!(until(hour(98))[..2], [8_191, 0]);
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn the_charts_of_a_row_take_little_memory() {
        let older = |charts: &Charts| {
            let medians = charts.latencies.iter().map(|of| of.medians.older.len());
            charts.hours.older.len() + charts.days.older.len() + medians.sum::<usize>()
        };
        let mut charts = Charts::default();
        charts.add(at(0), at(0), Some(800), false);
        assert_eq!(older(&charts), 0);
        // Every 5 min for 90 days, with some noise.
        for no in 0..90 * 24 * 12_u64 {
            let noise = no.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
            let (at, us) = (Wall(at(0).0 + no * 300_000), 800 + noise % 400);
            charts.add(at, at, (noise % 200 > 0).then_some(us), false);
        }
        let bytes = size_of::<Charts>() + older(&charts);
        assert!(bytes <= 1_200, "{bytes}");
    }
}
