//! Divides time into the buckets of a chart, and sums up the probes in each.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Histogram, Ratio, ResultAccumulator};
use crate::model::Wall;
use crate::model::maintenance::Span;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 24 * 60 * MINUTE_MS;
/// The lengths of a bucket that are shorter than a day, in minutes. Each divides a day.
const BUCKET_MINUTES: [u64; 8] = [1, 2, 5, 15, 60, 120, 240, 480];
/// The most buckets of less than a day in a chart. On a phone, each still gets more than a pixel.
const SHORT_BUCKETS_MAX: u64 = 200;
/// The most buckets of whole days, which is enough to show each day of a year.
const LONG_BUCKETS_MAX: u64 = 400;

/// Consecutive buckets of equal length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grid {
    pub from: Wall,
    pub bucket_ms: u64,
    pub count: usize,
}

impl Grid {
    /// Returns the round length of a bucket that suits a chart of `period`. It is at least `min_ms`.
    pub fn bucket_ms_for(period: Span, min_ms: u64) -> u64 {
        let mut lengths = [min_ms].into_iter().chain(BUCKET_MINUTES.map(|it| it * MINUTE_MS));
        let fitting =
            lengths.find(|&ms| ms >= min_ms && period.length_ms() <= ms * SHORT_BUCKETS_MAX);
        fitting.unwrap_or(period.length_ms().div_ceil(LONG_BUCKETS_MAX * DAY_MS) * DAY_MS)
    }

    /// Covers `period` with at least one bucket. Each begins at a multiple of `bucket_ms`.
    pub fn covering(period: Span, bucket_ms: u64) -> Grid {
        let numbers = bucket_numbers(period, bucket_ms);
        let count = (numbers.end - numbers.start) as usize;
        Grid { from: Wall(numbers.start * bucket_ms), bucket_ms, count }
    }

    pub fn span(self) -> Span {
        Span { from: self.from, until: Wall(self.from.0 + self.count as u64 * self.bucket_ms) }
    }

    pub fn buckets(self) -> impl Iterator<Item = Span> {
        let starts = (0..self.count as u64).map(move |index| self.from.0 + index * self.bucket_ms);
        starts.map(move |from| Span { from: Wall(from), until: Wall(from + self.bucket_ms) })
    }

    /// Returns the indices of the buckets that overlap `span`.
    pub fn indices(self, span: Span) -> Range<usize> {
        let Some(part) = span.overlap(self.span()) else { return 0..0 };
        let first = (part.from.0 - self.from.0) / self.bucket_ms;
        first as usize..(part.until.0 - self.from.0).div_ceil(self.bucket_ms) as usize
    }
}

/// Returns the numbers of the buckets that `span` touches, counted from the Unix epoch.
fn bucket_numbers(span: Span, bucket_ms: u64) -> Range<u64> {
    let first = span.from.0 / bucket_ms;
    first..span.until.0.div_ceil(bucket_ms).max(first + 1)
}

/// The minimum, the three quartiles and the maximum of some latencies, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Spread {
    pub min_us: u64,
    pub p25_us: u64,
    pub p50_us: u64,
    pub p75_us: u64,
    pub max_us: u64,
}

impl From<[u64; 5]> for Spread {
    fn from([min_us, p25_us, p50_us, p75_us, max_us]: [u64; 5]) -> Spread {
        Spread { min_us, p25_us, p50_us, p75_us, max_us }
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

/// The figures of the probes in one bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Bucket {
    pub probes: Probes,
    pub loss: Ratio,
    /// `None` if no probe succeeded.
    pub spread: Option<Spread>,
}

impl Bucket {
    /// Adds other probes. The quartiles become the means of both, weighted by their successes.
    pub fn merge(&mut self, other: &Bucket) {
        let [weight, other_weight] = [self.probes, other.probes].map(|it| it.answered().0.max(1));
        let mean = |us: u64, other_us: u64| {
            let sum = us as f64 * weight as f64 + other_us as f64 * other_weight as f64;
            (sum / (weight + other_weight) as f64) as u64
        };
        self.spread = match (self.spread, other.spread) {
            (Some(a), Some(b)) => Some(Spread {
                min_us: a.min_us.min(b.min_us),
                p25_us: mean(a.p25_us, b.p25_us),
                p50_us: mean(a.p50_us, b.p50_us),
                p75_us: mean(a.p75_us, b.p75_us),
                max_us: a.max_us.max(b.max_us),
            }),
            (a, b) => a.or(b),
        };
        self.probes.add(other.probes);
        self.loss = [self.loss, other.loss].into_iter().sum();
    }
}

/// Collects one agent's probes of one target in buckets of any length.
#[derive(Default)]
pub struct Buckets {
    bucket_ms: u64,
    /// The number of the bucket that was added to last, its counts and its latencies.
    open_number: u64,
    open: Bucket,
    latencies: Histogram,
    /// The other buckets by their numbers. They keep no histogram, which would take far more memory.
    closed: BTreeMap<u64, Bucket>,
}

impl Buckets {
    /// Adds the sum of the probes during `span` to each bucket that it touches.
    pub fn add_counts(&mut self, span: Span, counts: Bucket, latencies: &Histogram) {
        for number in bucket_numbers(span, self.bucket_ms) {
            self.open_at(Wall(number * self.bucket_ms)).merge(&counts);
            self.latencies.merge(latencies);
        }
    }

    /// Iterates over the buckets that have probes. A backlog can make one appear twice.
    pub fn iter(&self) -> impl Iterator<Item = (Span, Bucket)> {
        let closed = self.closed.iter().map(|(number, bucket)| (*number, *bucket));
        closed.chain([(self.open_number, self.finished())]).map(|(number, bucket)| {
            let from = number * self.bucket_ms;
            (Span { from: Wall(from), until: Wall(from + self.bucket_ms) }, bucket)
        })
    }

    fn open_at(&mut self, at: Wall) -> &mut Bucket {
        let number = at.0 / self.bucket_ms;
        if number != self.open_number {
            let finished = self.finished();
            self.closed.entry(self.open_number).or_default().merge(&finished);
            self.open_number = number;
            self.open = Bucket::default();
            self.latencies = Histogram::default();
        }
        &mut self.open
    }

    fn finished(&self) -> Bucket {
        let quantiles = [0.0, 0.25, 0.5, 0.75, 1.0].map(|it| self.latencies.quantile(it));
        let spread = quantiles[0].map(|_| Spread::from(quantiles.map(Option::unwrap_or_default)));
        Bucket { spread, ..self.open }
    }
}

impl ResultAccumulator for Buckets {
    fn with_bucket_ms(bucket_ms: Option<u64>) -> Buckets {
        Buckets { bucket_ms: bucket_ms.unwrap_or(DAY_MS), ..Buckets::default() }
    }

    fn add(&mut self, at: Wall, _now: Wall, answered_us: Option<u64>, _is_estimate: bool) {
        self.open_at(at).probes.add(Probes { probes: 1, lost: answered_us.is_none().into() });
        if let Some(us) = answered_us.filter(|us| *us > 0) {
            self.latencies.add(us);
        }
    }

    fn add_loss(&mut self, at: Wall, _now: Wall, loss: Ratio) {
        self.open_at(at).merge(&Bucket { loss, ..Bucket::default() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minutes(from: u64, until: u64) -> Span {
        Span { from: Wall(from * MINUTE_MS), until: Wall(until * MINUTE_MS) }
    }

    #[test]
    fn a_period_gets_round_buckets_that_a_phone_can_show() {
        for (length, min_s, bucket_s) in [
            (1, 30, 30),
            (60, 30, 30),
            (60, 900, 900),
            (360, 30, 120),
            (1_440, 30, 900),
            (7 * 1_440, 30, 3_600),
            (30 * 1_440, 30, 14_400),
            (366 * 1_440, 30, 86_400),
            (1_000 * 1_440, 30, 3 * 86_400),
        ] {
            let found = Grid::bucket_ms_for(minutes(7, 7 + length), min_s * 1_000);
            assert_eq!(found, bucket_s * 1_000, "{length} min");
        }
        let grid = Grid::covering(minutes(7, 21), 5 * MINUTE_MS);
        assert_eq!(grid.span(), minutes(5, 25));
        let spans = [minutes(0, 5), minutes(0, 6), minutes(10, 15), minutes(14, 99)];
        assert_eq!(spans.map(|span| grid.indices(span)), [0..0, 0..1, 1..2, 1..4]);
    }

    #[test]
    fn a_bucket_has_the_spread_and_the_loss_of_its_probes_in_any_order() {
        let mut buckets = Buckets::with_bucket_ms(Some(MINUTE_MS));
        for (minute, latencies) in [(1, &[10, 20, 30, 40][..]), (2, &[7]), (1, &[60; 4]), (3, &[9])]
        {
            let at = minutes(minute, 9).from;
            for us in latencies {
                buckets.add(at, at, Some(*us), false);
            }
            buckets.add_loss(at, at, Ratio(1, 5));
        }
        let (_, first) = buckets.iter().find(|(span, _)| *span == minutes(1, 2)).unwrap();
        assert_eq!(first.spread, Some(Spread::from([10, 35, 40, 45, 60])));
        assert_eq!((first.probes.probes, first.loss), (8, Ratio(2, 10)));
    }
}
