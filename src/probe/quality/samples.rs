//! Keeps the fates of the last half hour's packets, in which symptoms are sought.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use super::loss::{Count, POINTS, ROUTER};
use crate::model::{Mono, micros};

/// The point of the gateway, which follows those of the ISP's router and the hosts.
pub(super) const GATEWAY: usize = POINTS;
pub(super) const HOSTS: Range<usize> = ROUTER + 1..POINTS;
/// How long samples are kept. A loss of 3 % can take most of this time to show.
pub(super) const KEPT_FOR: Duration = Duration::from_secs(1800);
/// Maximum number of samples, which only targets with very short intervals reach.
const SAMPLES_MAX: usize = 8192;
/// A reply that takes longer is useless for a call, although it is not lost.
const LATE_US: u64 = 2_000_000;

/// One packet, and what became of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sample {
    pub sent: Mono,
    pub point: usize,
    pub fate: Fate,
    /// Whether it was one of the agent's own pings. `ping` times those itself, so they stay accurate
    /// while the agent is overloaded.
    pub is_echo: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// The reply came after this many microseconds.
    Timed(u64),
    /// There was a reply, whose time says nothing about the line.
    Answered,
    Lost,
}

impl Sample {
    pub fn round_trip_us(&self) -> Option<u64> {
        match self.fate {
            Fate::Timed(us) => Some(us),
            Fate::Answered | Fate::Lost => None,
        }
    }

    pub fn is_lost(&self) -> bool {
        self.fate == Fate::Lost
    }

    /// Returns whether the reply was lost or late.
    pub fn is_missed(&self) -> bool {
        self.is_lost() || self.round_trip_us().is_some_and(|us| us > LATE_US)
    }
}

/// The samples of all points, in the order in which they were sent.
#[derive(Debug, Default)]
pub(super) struct SampleLog(VecDeque<Sample>);

impl SampleLog {
    pub fn add(&mut self, sample: Sample) {
        while self.0.front().is_some_and(|oldest| sample.sent.since(oldest.sent) > KEPT_FOR)
            || self.0.len() >= SAMPLES_MAX
        {
            self.0.pop_front();
        }
        // Of simultaneous pings, the lost one is known last, which must not decide their order.
        let index = self
            .0
            .partition_point(|other| (other.sent, other.point) <= (sample.sent, sample.point));
        self.0.insert(index, sample);
    }

    pub fn remove_point(&mut self, point: usize) {
        self.0.retain(|sample| sample.point != point);
    }

    pub fn remove_within(&mut self, period: Range<Mono>) {
        self.0.retain(|sample| !period.contains(&sample.sent));
    }

    /// Returns the samples that were sent during `period`.
    pub fn during(&self, period: Range<Mono>) -> Vec<Sample> {
        let first = self.0.partition_point(|sample| sample.sent < period.start);
        self.0.range(first..).take_while(|sample| sample.sent < period.end).copied().collect()
    }
}

/// Returns those of the sorted `samples` that were sent at `from` or later.
pub(super) fn sent_from(samples: &[Sample], from: Mono) -> &[Sample] {
    &samples[samples.partition_point(|sample| sample.sent < from)..]
}

/// Splits `samples` into runs that were either all missed or all answered in time.
pub(super) fn runs(samples: &[Sample]) -> impl Iterator<Item = &[Sample]> {
    samples.chunk_by(|a, b| a.is_missed() == b.is_missed())
}

/// Returns whether a run counts as loss. If it has a late reply, the others were probably just later.
pub(super) fn is_loss(run: &[Sample]) -> bool {
    run.iter().all(Sample::is_lost)
}

pub(super) fn count_loss(samples: &[Sample]) -> Count {
    let lost: usize = runs(samples).filter(|run| is_loss(run)).map(<[Sample]>::len).sum();
    Count { sent: samples.len() as u64, lost: lost as u64 }
}

/// Returns the first of the `samples` in each `interval`.
pub(super) fn thin_out(samples: &[Sample], interval: Duration) -> Vec<Sample> {
    let mut kept = samples.to_vec();
    kept.dedup_by_key(|sample| sample.sent.0 / micros(interval));
    kept
}

/// Returns the samples of one `point`.
pub(super) fn of_point(samples: &[Sample], point: usize) -> Vec<Sample> {
    samples.iter().filter(|sample| sample.point == point).copied().collect()
}

/// Returns the median round-trip time, or `None` if no sample has one.
pub(super) fn median_us(samples: &[Sample]) -> Option<u64> {
    median(samples.iter().filter_map(Sample::round_trip_us).collect())
}

/// Returns the middle value, or the higher of the two in the middle.
pub(super) fn median(mut values: Vec<u64>) -> Option<u64> {
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}
