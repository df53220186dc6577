//! Latency and loss statistics.
//!
//! Quantiles come from a log-linear histogram and are within 1.6% of the exact value. This module
//! does not decide whether a target is up.

use std::iter::Sum;
use std::num::NonZeroU32;

use crate::model::Wall;

pub mod buckets;
pub mod charts;
mod spans;

pub use spans::Spans;

/// Base-2 logarithm of the number of buckets per octave. With 32 buckets, a bucket's midpoint has a
/// relative error of at most 1/64.
const SUB_BITS: u32 = 5;

/// A log-linear histogram of latencies in microseconds.
///
/// Values below 64 µs are exact. Above that, each power of two is divided into 32 buckets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Histogram {
    /// Bucket counts, from the lowest non-empty bucket to the highest.
    buckets: Vec<u64>,
    /// The bucket number of `buckets[0]`.
    first: u16,
    count: u64,
    /// The exact minimum in microseconds. Like `max_us`, it is 0 while the histogram is empty.
    min_us: u64,
    max_us: u64,
}

/// Returns the number of the bucket that contains a latency. The number also serves as a compact
/// encoding of the latency.
pub fn bucket_of(us: u64) -> u16 {
    let top = u64::BITS - 1 - (us | 1).leading_zeros();
    let shift = top.saturating_sub(SUB_BITS);
    // `shift` is at most 58 and `us >> shift` at most 63, so the result (at most 58 * 32 + 63) fits
    // in a `u16`.
    ((shift << SUB_BITS) as u64 + (us >> shift)) as u16
}

/// Returns the midpoint of a bucket in microseconds.
pub fn bucket_midpoint(bucket: u16) -> u64 {
    let shift = (u32::from(bucket) >> SUB_BITS).saturating_sub(1);
    let low = (u64::from(bucket) - (u64::from(shift) << SUB_BITS)) << shift;
    low + ((1 << shift) >> 1)
}

impl Histogram {
    /// Creates a histogram from the counts of the buckets from `first` on. Each of the two extremes is used
    /// if it fits the outermost bucket on its side.
    pub fn from_buckets(first: u16, counts: &[u64], (min_us, max_us): (u64, u64)) -> Histogram {
        let Some(start) = counts.iter().position(|count| *count > 0) else {
            return Histogram::default();
        };
        let end = counts.iter().rposition(|count| *count > 0).unwrap_or(start);
        let [lowest, highest] = [start, end].map(|index| first + index as u16);
        // A maximum that is a few buckets higher still fits, because the counts may be estimates.
        let max_us =
            if bucket_of(max_us) < highest + 4 { max_us } else { bucket_midpoint(highest) };
        let min_us = if bucket_of(min_us) >= lowest { min_us } else { bucket_midpoint(lowest) };
        Histogram {
            buckets: counts[start..=end].to_vec(),
            first: lowest,
            count: counts.iter().sum(),
            min_us: min_us.min(max_us),
            max_us,
        }
    }

    /// Returns the number of the lowest bucket in use, and the counts from there on.
    pub fn buckets(&self) -> (u16, &[u64]) {
        (self.first, &self.buckets)
    }

    /// Returns the minimum and the maximum in microseconds.
    pub fn extremes(&self) -> (u64, u64) {
        (self.min_us, self.max_us)
    }

    pub fn add(&mut self, us: u64) {
        self.add_to(bucket_of(us), 1);
        self.min_us = if self.count == 0 { us } else { self.min_us.min(us) };
        self.max_us = self.max_us.max(us);
        self.count += 1;
    }

    /// Adds `count` to a bucket, growing the range of stored buckets if necessary. The caller must
    /// update the total count, minimum and maximum.
    fn add_to(&mut self, bucket: u16, count: u64) {
        if self.buckets.is_empty() {
            self.first = bucket;
        }
        let missing_below = self.first.saturating_sub(bucket);
        if missing_below > 0 {
            self.buckets.splice(..0, std::iter::repeat_n(0, missing_below.into()));
            self.first = bucket;
        }
        let index = usize::from(bucket - self.first);
        if index >= self.buckets.len() {
            self.buckets.resize(index + 1, 0);
        }
        self.buckets[index] += count;
    }

    pub fn merge(&mut self, other: &Histogram) {
        if other.count == 0 {
            return;
        }
        for (bucket, count) in (other.first..).zip(&other.buckets) {
            self.add_to(bucket, *count);
        }
        self.min_us = if self.count == 0 { other.min_us } else { self.min_us.min(other.min_us) };
        self.max_us = self.max_us.max(other.max_us);
        self.count += other.count;
    }

    /// Returns the midpoint and count of each non-empty bucket, in ascending order.
    pub fn counts(&self) -> impl Iterator<Item = (u64, u64)> {
        let all = (self.first..).zip(&self.buckets).filter(|(_, count)| **count > 0);
        all.map(|(bucket, count)| (bucket_midpoint(bucket), *count))
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the `q`-quantile for `q` between 0 and 1, or `None` if the histogram is empty. The
    /// minimum and maximum are exact; other results are bucket midpoints.
    pub fn quantile(&self, q: f64) -> Option<u64> {
        if self.count == 0 {
            return None;
        }
        // The conversion to `f64` rounds only above 2^53, where the error is negligible.
        let rank = ((q.clamp(0.0, 1.0) * self.count as f64).ceil() as u64).max(1);
        if rank == 1 {
            return Some(self.min_us);
        }
        if rank == self.count {
            return Some(self.max_us);
        }

        let mut cumulative = 0;
        for (us, count) in self.counts() {
            cumulative += count;
            if cumulative >= rank {
                return Some(us.clamp(self.min_us, self.max_us));
            }
        }
        None
    }
}

/// A probe's latency in microseconds, or `None` if it failed. Takes four bytes.
pub type CompactLatency = Option<NonZeroU32>;

/// Latency quantiles and the failure ratio of recent results, computed as in reports.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct RecentStats {
    pub p50_us: Option<u64>,
    pub p95_us: Option<u64>,
    pub failed: Ratio,
}

impl RecentStats {
    pub fn from_results<'r>(results: impl IntoIterator<Item = &'r CompactLatency>) -> RecentStats {
        let mut latencies = Histogram::default();
        let mut failures = 0;
        for result in results {
            match result {
                Some(us) => latencies.add(us.get().into()),
                None => failures += 1,
            }
        }
        let failed = Ratio(failures, failures + latencies.count);
        RecentStats { p50_us: latencies.quantile(0.50), p95_us: latencies.quantile(0.95), failed }
    }
}

/// Accumulates one agent's probe results for one target.
pub trait ResultAccumulator: Default {
    /// Creates an accumulator for a query that may ask for buckets of this length.
    fn with_bucket_ms(_bucket_ms: Option<u64>) -> Self {
        Self::default()
    }

    /// Records a probe that started at `at`, which must not be after `now`. `answered_us` is its
    /// latency, or `None` if it failed. `is_estimate` is set if the latency was reconstructed from
    /// a summary.
    fn add(&mut self, at: Wall, now: Wall, answered_us: Option<u64>, is_estimate: bool);

    /// Records how many of a probe's connections or requests were affected by packet loss.
    fn add_loss(&mut self, _at: Wall, _now: Wall, _loss: Ratio) {}

    /// Records that `count` of the failed probes belong to an outage.
    fn add_outage_failures(&mut self, _count: u64) {}
}

/// A ratio, stored as `(part, total)`. Conversions round down, so it shows as 100% only if `part`
/// equals `total`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Ratio(pub u64, pub u64);

impl Sum for Ratio {
    fn sum<I: Iterator<Item = Ratio>>(all: I) -> Ratio {
        all.fold(Ratio::default(), |sum, one| Ratio(sum.0 + one.0, sum.1 + one.1))
    }
}

impl Ratio {
    /// Returns the ratio in hundredths of a percent, or `None` if the total is zero.
    pub fn hundredths(self) -> Option<u64> {
        self.scaled(10_000)
    }

    /// Returns the ratio truncated to six decimal places, or NaN if the total is zero.
    pub fn fraction(self) -> f64 {
        self.scaled(1_000_000).map_or(f64::NAN, |part| part as f64 / 1e6)
    }

    /// Returns one minus the ratio, in hundredths of a percent, or `None` if the total is zero. The
    /// result is rounded up, so that a small loss is not reported as zero.
    pub fn missing(self) -> Option<u64> {
        self.hundredths().map(|part| 10_000 - part)
    }

    /// Formats the ratio as a short percentage such as `0.3%` or `12%`, or returns `None` if the
    /// total is zero. The result is `0%` or `100%` only if that is exact.
    pub fn short_percent(self) -> Option<String> {
        if self.1 == 0 {
            return None;
        }
        Some(match self.0 as f64 * 100.0 / self.1 as f64 {
            p if p <= 0.0 => "0%".to_string(),
            p if p < 9.95 => format!("{:.1}%", p.max(0.1)),
            p if p < 100.0 => format!("{:.0}%", p.min(99.0)),
            _ => "100%".to_string(),
        })
    }

    /// Returns the ratio multiplied by `scale`, rounded down.
    fn scaled(self, scale: u64) -> Option<u64> {
        let scaled = u128::from(self.0.min(self.1)) * u128::from(scale);
        // The quotient is at most `scale`, so the cast is lossless.
        scaled.checked_div(self.1.into()).map(|part| part as u64)
    }
}

/// Formats a value given in hundredths of a percent. For example, 9995 becomes `99.95`.
pub fn percent(hundredths: u64) -> String {
    format!("{}.{:02}", hundredths / 100, hundredths % 100)
}

#[cfg(test)]
mod tests;
