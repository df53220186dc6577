//! The recent chart data for one agent's probes of one target: counts of probes and packets at four
//! time scales, and the spread of the latencies at the two finer ones.
//!
//! A manager may hold this data for 100,000 agent-target pairs, so it is compressed. Latencies are
//! stored as histogram bucket numbers (accurate to 1.6%), and every bar of a chart except the
//! newest is delta-encoded. Updating an older bar means re-encoding the series, but that is rare
//! because results arrive almost in time order.

use super::buckets::{Bucket, Grid, Spread};
use super::{Histogram, Ratio, ResultAccumulator, bucket_midpoint, bucket_of};
use crate::base::keyword::words;
use crate::model::Wall;
use crate::model::maintenance::Span;

pub use super::buckets::Probes;

words! {
    /// A series of chart bars that each cover the same length of time, ending at the current time.
    pub enum Series {
        HalfMinutes = "half minute",
        Quarters = "quarter hour",
        Hours = "hour",
        Days = "day",
    }
}

/// Maximum number of latencies sampled to estimate a bar's quartiles.
const SAMPLE_MAX: usize = 48;
/// The bits that mark an encoded byte as a run of empty bars, or of bars that equal the last one that wasn't.
const EMPTY_RUN: u8 = 0x80;
const EQUAL_RUN: u8 = 0x40;
/// The remaining bits hold the length of the run.
const RUN_MAX: u8 = 0x3f;

impl Series {
    /// The series that have latencies.
    pub const CHARTS: [Series; 2] = [Series::HalfMinutes, Series::Quarters];

    /// Returns the time that one bar of the chart covers, in milliseconds, and the number of bars.
    pub const fn size(self) -> (u64, usize) {
        match self {
            // An hour, and the current bar.
            Series::HalfMinutes => (30_000, 121),
            // A day, and the hours until that is archived.
            Series::Quarters => (900_000, 108),
            Series::Hours => (3_600_000, 90),
            Series::Days => (86_400_000, 90),
        }
    }

    /// Returns the coarsest of [`Series::CHARTS`] whose bars add up to buckets of this length.
    pub fn for_bucket(bucket_ms: u64) -> Series {
        let fits = bucket_ms.is_multiple_of(Series::Quarters.size().0);
        if fits { Series::Quarters } else { Series::HalfMinutes }
    }

    pub fn grid(self, now: Wall) -> Grid {
        let (bucket_ms, count) = self.size();
        Grid { from: self.begins(now), bucket_ms, count }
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

/// All chart series for one agent's probes of one target.
#[derive(Debug, Clone, Default)]
pub struct Charts {
    /// For each series, the numbers of probes, failed probes, lost packets and all packets.
    counts: [Bars<4>; Series::ALL.len()],
    latencies: [Latencies; Series::CHARTS.len()],
}

/// The most recent bars of a chart, with `N` values per bar.
#[derive(Debug, Clone)]
struct Bars<const N: usize> {
    /// The index of the newest bar (time bucket), counted from the Unix epoch.
    number: u32,
    newest: [u32; N],
    /// The older bars of the chart, newest first. Unless it is part of a run, each has a byte whose bits mark the
    /// values that differ from the last bar that wasn't empty, and then the differences, which usually fit in a byte.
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
        for run in bars[1..=oldest_used].chunk_by(|a, b| a == b) {
            let bar = run[0];
            let kind = if bar == [0; N] { EMPTY_RUN } else { EQUAL_RUN };
            let mut repeated = run;
            if kind == EQUAL_RUN && bar != previous {
                let marks = older.len();
                older.push(0);
                for index in (0..N).filter(|index| bar[*index] != previous[*index]) {
                    older[marks] |= 1 << index;
                    write_delta(&mut older, previous[index], bar[index]);
                }
                previous = bar;
                repeated = &run[1..];
            }
            older.extend(repeated.chunks(RUN_MAX.into()).map(|part| kind | part.len() as u8));
        }
        self.older = older.into();
    }

    /// Decodes the values of all stored chart bars, newest first.
    fn decode(&self) -> Vec<[u32; N]> {
        let mut bars = vec![self.newest];
        let mut previous = [0; N];
        let mut bytes = self.older.iter();
        while let Some(&marks) = bytes.next() {
            if marks > RUN_MAX {
                let bar = if marks & EMPTY_RUN != 0 { [0; N] } else { previous };
                bars.resize(bars.len() + usize::from(marks & RUN_MAX), bar);
                continue;
            }
            for index in (0..N).filter(|index| marks & (1 << index) != 0) {
                previous[index] = read_delta(&mut bytes, previous[index]);
            }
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

/// The [`Spread`] of each bar of a chart. A latency is stored as the index of its histogram bucket, or
/// as 0 if no probe succeeded.
#[derive(Debug, Clone)]
struct Latencies {
    /// Each bar has its minimum and the steps up to the other four figures, because those change less often. The
    /// newest bar has only its extremes, and the rest is computed from `sample` on demand.
    spreads: Bars<5>,
    /// A sample of the latencies in the chart's newest bar, which keeps one in every `2^halved`
    /// values. When the array fills up, every second entry is discarded and `halved` is
    /// incremented.
    sample: [u16; SAMPLE_MAX],
    len: u8,
    halved: u8,
    seen: u32,
}

impl Default for Latencies {
    fn default() -> Latencies {
        Latencies { spreads: Bars::default(), sample: [0; SAMPLE_MAX], len: 0, halved: 0, seen: 0 }
    }
}

impl Latencies {
    /// Adds a latency in microseconds to the newest bar. If `at` belongs to a later bar, the current one
    /// is finalized first. If it belongs to an earlier bar, which is final, the latency is dropped.
    fn add(&mut self, series: Series, at: Wall, us: u64) {
        let number = series.number(at);
        if number < self.spreads.number {
            return;
        }
        if number > self.spreads.number {
            self.spreads.newest = self.newest();
            // Advance to the new bar, leaving it empty.
            self.spreads.update(series, at, |_| {});
            self.len = 0;
            self.halved = 0;
            self.seen = 0;
        }
        // Round the latency up to at least 1 µs, because bucket 0 is reserved to mean that no probe
        // succeeded.
        let bucket = bucket_of(us.max(1));
        let [min, .., max] = &mut self.spreads.newest;
        *min = if self.seen == 0 { bucket.into() } else { u32::from(bucket).min(*min) };
        *max = u32::from(bucket).max(*max);

        self.seen += 1;
        if !self.seen.is_multiple_of(1 << self.halved) {
            return;
        }
        if usize::from(self.len) == SAMPLE_MAX {
            for i in 0..SAMPLE_MAX / 2 {
                self.sample[i] = self.sample[2 * i];
            }
            self.len /= 2;
            self.halved += 1;
        }
        self.sample[usize::from(self.len)] = bucket;
        self.len += 1;
    }

    fn newest(&self) -> [u32; 5] {
        let mut sample = self.sample;
        let sorted = &mut sample[..self.len.into()];
        sorted.sort_unstable();
        let [p25, p50, p75]: [u32; 3] = [1, 2, 3].map(|quarters| {
            let rank = (sorted.len() * quarters).div_ceil(4);
            sorted.get(rank.saturating_sub(1)).copied().unwrap_or(0).into()
        });
        let [min, .., max] = self.spreads.newest;
        [min, p25 - min, p50 - p25, p75 - p50, max - p75]
    }

    /// Returns the spread of each bar of `series`, oldest first.
    fn spreads(&self, series: Series, now: Wall) -> Vec<Option<Spread>> {
        let spreads = Bars { newest: self.newest(), ..self.spreads.clone() };
        let to_spread = |steps: [u32; 5]| {
            let mut bucket = 0;
            Spread::from(steps.map(|step| {
                bucket += step as u16;
                bucket_midpoint(bucket)
            }))
        };
        spreads.until(series, now).map(|bar| (bar[0] > 0).then(|| to_spread(bar))).collect()
    }
}

impl ResultAccumulator for Charts {
    fn add(&mut self, at: Wall, now: Wall, answered_us: Option<u64>, _is_estimate: bool) {
        for series in Series::ALL {
            self.count(series, at, now, [1, answered_us.is_none().into(), 0, 0]);
        }
        if let Some(us) = answered_us {
            for series in Series::CHARTS {
                self.add_latency(series, at, now, us);
            }
        }
    }

    fn add_loss(&mut self, at: Wall, now: Wall, Ratio(lost, sent): Ratio) {
        for series in Series::ALL {
            self.count(series, at, now, [0, 0, lost as u32, sent as u32]);
        }
    }
}

impl Charts {
    /// Adds the sum of the probes during `span`, which is at most an hour, to each bar that it touches.
    pub fn add_counts(&mut self, span: Span, now: Wall, counts: Bucket, latencies: &Histogram) {
        let Bucket { probes: Probes { probes, lost: failed }, loss: Ratio(lost, sent), .. } =
            counts;
        for series in [Series::Hours, Series::Days] {
            self.count(series, span.from, now, [probes, failed, lost as u32, sent as u32]);
        }
        if !Series::Quarters.covers(span.until, now) {
            return;
        }
        for quarter in Grid::covering(span, Series::Quarters.size().0).buckets() {
            self.count(
                Series::Quarters,
                quarter.from,
                now,
                [probes, failed, lost as u32, sent as u32],
            );
            for us in
                [0.0, 0.25, 0.5, 0.75, 1.0].into_iter().filter_map(|it| latencies.quantile(it))
            {
                self.add_latency(Series::Quarters, quarter.from, now, us);
            }
        }
    }

    fn count(&mut self, series: Series, at: Wall, now: Wall, counts: [u32; 4]) {
        // Skip results that are too old for this chart. In a long history, that is most of them.
        if series.covers(at, now) {
            self.counts[series as usize].update(series, at, |bar| {
                for (sum, count) in bar.iter_mut().zip(counts) {
                    *sum = sum.saturating_add(count);
                }
            });
        }
    }

    fn add_latency(&mut self, series: Series, at: Wall, now: Wall, us: u64) {
        if series.covers(at, now) {
            self.latencies[series as usize].add(series, at, us);
        }
    }

    /// Returns the counts of each bar of `series`, oldest first and without latencies.
    pub fn counts(&self, series: Series, now: Wall) -> impl Iterator<Item = Bucket> {
        self.counts[series as usize].until(series, now).map(|[probes, failed, lost, sent]| Bucket {
            probes: Probes { probes, lost: failed },
            loss: Ratio(lost.into(), sent.into()),
            spread: None,
        })
    }

    /// Returns the bars of one of [`Series::CHARTS`] with their periods, oldest first.
    pub fn buckets(&self, series: Series, now: Wall) -> impl Iterator<Item = (Span, Bucket)> {
        let bars =
            self.counts(series, now).zip(self.latencies[series as usize].spreads(series, now));
        series.grid(now).buckets().zip(bars.map(|(counts, spread)| Bucket { spread, ..counts }))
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
        let bars = charts.counts(by, now).map(|bar| bar.probes).enumerate();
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
        assert_eq!(Charts::default().counts(Series::Days, Wall(5)).count(), 90);
        assert_eq!(Series::Days.begins(Wall(5)), Wall(0));
    }

    #[test]
    fn each_chart_has_the_spread_and_the_loss_of_its_bars() {
        let mut charts = Charts::default();
        // For ten minutes, answers take 10 to 50 µs, and one is slower. Two hours later, one takes 40.
        for no in 0..600 {
            let at = Wall(at(0).0 + no * 1_000);
            charts.add(at, at, Some(if no == 333 { 63 } else { no % 5 * 10 + 10 }), false);
            charts.add_loss(at, at, Ratio((no % 100 == 0).into(), 1));
        }
        charts.add(at(2), at(2), Some(40), false);
        let measured = |series| {
            let bars = charts.buckets(series, at(2));
            Vec::from_iter(bars.filter_map(|(_, bar)| Some((bar.spread?, bar.loss))))
        };
        let latest = (Spread::from([40; 5]), Ratio(0, 0));
        assert_eq!(measured(Series::HalfMinutes), [latest]);
        let earlier = (Spread::from([10, 20, 30, 40, 63]), Ratio(6, 600));
        assert_eq!(measured(Series::Quarters), [earlier, latest]);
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
    fn runs_of_equal_or_empty_bars_have_any_length() {
        for (equal, empty) in [(1, 1), (2, 63), (64, 2), (65, 0), (3, 70)] {
            let values = [vec![7; equal], vec![0; empty], vec![7, 7, 0, 9]].concat();
            let mut bars = Bars::<1>::default();
            bars.encode(&Vec::from_iter(values.iter().map(|value| [*value])));
            assert_eq!(bars.decode().as_flattened(), values);
        }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn the_charts_of_a_row_take_little_memory() {
        let older = |charts: &Charts| {
            let spreads = charts.latencies.iter().map(|of| of.spreads.older.len());
            charts.counts.iter().map(|of| of.older.len()).chain(spreads).sum::<usize>()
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
