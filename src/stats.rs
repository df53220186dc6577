//! Latencies as numbers: what a row's results add up to.
//!
//! Pure. What counts as up is decided elsewhere. Always: a quantile is within 1.6 % of the exact one.

use std::iter::Sum;
use std::num::NonZeroU32;

use crate::model::Wall;

pub mod charts;
mod spans;

pub use spans::Spans;

/// Buckets per octave, as a power of two: 32 of them bound the error of a bucket's middle to 1/64.
const SUB_BITS: u32 = 5;

/// Counts of latencies in microseconds, in log-linear buckets: exact below 64 µs,
/// then 32 buckets per octave, so that a bucket's middle is within 1.6 % of all it holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Histogram {
    /// The counts of all buckets from the first to the last in use.
    buckets: Vec<u64>,
    first: u16,
    count: u64,
    /// The largest latency, and the largest of all with inverted bits, which is the smallest.
    ends: [u64; 2],
}

/// The bucket that a latency lies in, as a short way to write it.
pub fn bucket_of(us: u64) -> u16 {
    let top = u64::BITS - 1 - (us | 1).leading_zeros();
    let shift = top.saturating_sub(SUB_BITS);
    // At most 58 * 32 + 63.
    ((shift << SUB_BITS) as u64 + (us >> shift)) as u16
}

pub fn middle_of(bucket: u16) -> u64 {
    let shift = (u32::from(bucket) >> SUB_BITS).saturating_sub(1);
    let low = (u64::from(bucket) - (u64::from(shift) << SUB_BITS)) << shift;
    low + ((1 << shift) >> 1)
}

impl Histogram {
    pub fn add(&mut self, us: u64) {
        self.add_to(bucket_of(us), 1);
        self.count += 1;
        self.ends = [self.ends[0].max(us), self.ends[1].max(!us)];
    }

    fn add_to(&mut self, bucket: u16, count: u64) {
        if self.buckets.is_empty() {
            self.first = bucket;
        }
        let before = self.first.saturating_sub(bucket);
        if before > 0 {
            self.buckets.splice(..0, std::iter::repeat_n(0, before.into()));
            self.first = bucket;
        }
        let place = usize::from(bucket - self.first);
        if place >= self.buckets.len() {
            self.buckets.resize(place + 1, 0);
        }
        self.buckets[place] += count;
    }

    pub fn merge(&mut self, other: &Histogram) {
        (other.first..).zip(&other.buckets).for_each(|(bucket, count)| self.add_to(bucket, *count));
        self.count += other.count;
        self.ends = [0, 1].map(|end| self.ends[end].max(other.ends[end]));
    }

    /// How many latencies lie in each bucket in use, by the bucket's middle.
    pub fn counts(&self) -> impl Iterator<Item = (u64, u64)> {
        let all = (self.first..).zip(&self.buckets).filter(|(_, count)| **count > 0);
        all.map(|(bucket, count)| (middle_of(bucket), *count))
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// The latency that a fraction `q` (0 to 1) of all do not exceed: the middle of
    /// its bucket, exact at both ends. `None` when nothing was counted.
    pub fn quantile(&self, q: f64) -> Option<u64> {
        // A fraction of a count: beyond 2^53 the rank is as good as exact.
        let rank = ((q.clamp(0.0, 1.0) * self.count as f64).ceil() as u64).max(1);
        let mut seen = 0;
        let reaches = |(_, count): &(u64, u64)| {
            seen += count;
            seen >= rank
        };
        let (us, _) = self.counts().find(reaches)?;
        Some(match rank {
            1 => !self.ends[1],
            _ if rank == self.count => self.ends[0],
            _ => us.clamp(!self.ends[1], self.ends[0]),
        })
    }
}

/// How many microseconds a probe took to answer, if it did: four bytes.
pub type Brief = Option<NonZeroU32>;

/// What the latest results of one row or several add up to, as a report of them would say.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Latest {
    pub p50_us: Option<u64>,
    pub p95_us: Option<u64>,
    pub failed: Share,
}

impl Latest {
    pub fn of<'r>(results: impl IntoIterator<Item = &'r Brief>) -> Latest {
        let (mut latencies, mut failed) = (Histogram::default(), Share::default());
        for result in results {
            result.iter().for_each(|us| latencies.add(us.get().into()));
            failed = Share(failed.0 + u64::from(result.is_none()), failed.1 + 1);
        }
        Latest { p50_us: latencies.quantile(0.50), p95_us: latencies.quantile(0.95), failed }
    }
}

/// What is counted of the results of a row.
pub trait Counts: Default {
    /// A probe began at `at`, not after `now`, and was answered after so many microseconds, or not at
    /// all. Its time may be an estimate.
    fn add(&mut self, at: Wall, now: Wall, answered_us: Option<u64>, is_estimate: bool);

    /// It connected. A packet may have been repeated for that.
    fn connected(&mut self, _is_repeated: bool) {}
}

/// So much of a whole. In figures it is cut, not rounded: only the whole is 100 %.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Share(pub u64, pub u64);

impl Sum for Share {
    fn sum<I: Iterator<Item = Share>>(all: I) -> Share {
        all.fold(Share::default(), |sum, one| Share(sum.0 + one.0, sum.1 + one.1))
    }
}

impl Share {
    /// How many hundredths of a percent; `None` of nothing.
    pub fn hundredths(self) -> Option<u64> {
        self.parts(10_000)
    }

    /// A fraction with six decimals; of nothing, not a number.
    pub fn fraction(self) -> f64 {
        self.parts(1_000_000).map_or(f64::NAN, |part| part as f64 / 1e6)
    }

    /// How many hundredths of a percent are missing: a single one shows.
    pub fn missing(self) -> Option<u64> {
        self.hundredths().map(|part| 10_000 - part)
    }

    /// In percent, such as `0.3%` or `12%`; `None` of nothing. Only none is `0%`, and only all is `100%`.
    pub fn brief(self) -> Option<String> {
        let percent = self.0 as f64 * 100.0 / self.1 as f64;
        (self.1 > 0).then(|| match percent {
            p if p <= 0.0 => "0%".to_string(),
            p if p < 9.95 => format!("{:.1}%", p.max(0.1)),
            p if p < 100.0 => format!("{:.0}%", p.min(99.0)),
            _ => "100%".to_string(),
        })
    }

    fn parts(self, whole: u64) -> Option<u64> {
        let all = u128::from(self.0.min(self.1)) * u128::from(whole);
        // No more than the whole.
        all.checked_div(self.1.into()).map(|part| part as u64)
    }
}

/// Hundredths of a percent as `99.95`.
pub fn percent(hundredths: u64) -> String {
    format!("{}.{:02}", hundredths / 100, hundredths % 100)
}

#[cfg(test)]
mod tests;
