//! Keeps the fates of the last half hour's packets, in which symptoms are sought.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use super::count::Count;
use crate::model::{Mono, micros};

/// Packets go to *points*, which are identified by an index: the ISP's router, the hosts and the gateway.
pub(super) const ROUTER: usize = 0;
pub(super) const HOSTS: Range<usize> = ROUTER + 1..GATEWAY;
pub(super) const GATEWAY: usize = 5;
pub(super) const MINUTE: Duration = Duration::from_mins(1);
/// Newer samples are ignored, because their replies are known before their losses.
pub(super) const SETTLED_AFTER: Duration = Duration::from_secs(6);
/// For how long a stray loss makes the line a suspect for the failure of a target.
const STRAY_LOSS_WITHIN: Duration = Duration::from_secs(30);
/// For how long a late reply does. On a line that stays slow, each host is pinged more often than this.
const SLOW_WITHIN: Duration = Duration::from_secs(45);
/// How long samples are kept. A loss of 3 % can take most of this time to show.
pub(super) const KEPT_FOR: Duration = Duration::from_mins(30);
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
    pub source: Source,
    /// Whether its loss may help to excuse a failed probe. That of an optional ping may not.
    pub is_evidence: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// One of the agent's own pings. `ping` times those itself, so they stay accurate while the agent is
    /// overloaded.
    Echo,
    /// A ping that expires at a router. `ping` prints no time for that, so there is only an estimate.
    Expiry,
    /// A probe or a test connection.
    Probe,
    /// A probe of a host that is being sampled. The pings are preferred, because a probe with a short
    /// timeout takes a late reply for lost.
    SpareProbe,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// The reply came after this many microseconds.
    Timed(u64),
    /// There was a reply, whose time says nothing about the line.
    Answered,
    Lost,
    /// It fell into a short outage, which is a gap, but is not counted as loss too.
    Cut,
}

impl Sample {
    pub(crate) fn is_of_host(&self) -> bool {
        HOSTS.contains(&self.point)
    }

    pub(crate) fn is_echo(&self) -> bool {
        self.source == Source::Echo
    }

    pub(crate) fn round_trip_us(&self) -> Option<u64> {
        match self.fate {
            Fate::Timed(us) => Some(us),
            Fate::Answered | Fate::Lost | Fate::Cut => None,
        }
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.fate == Fate::Lost
    }

    /// Returns whether the reply was lost or late.
    pub(crate) fn is_missed(&self) -> bool {
        matches!(self.fate, Fate::Lost | Fate::Cut)
            || self.round_trip_us().is_some_and(|us| us > LATE_US)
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

    /// Attributes the losses during `period` to an outage.
    pub fn mark_cut(&mut self, period: Range<Mono>) {
        for sample in self.0.iter_mut().filter(|it| it.is_lost() && period.contains(&it.sent)) {
            sample.fate = Fate::Cut;
        }
    }

    /// Returns whether `point` has lost a packet shortly before `at` or since, and has answered afterwards.
    pub fn has_stray_loss(&self, point: usize, at: Mono) -> bool {
        let first = self.0.partition_point(|sample| at.since(sample.sent) > STRAY_LOSS_WITHIN);
        let mut samples = self.0.range(first..).filter(|sample| sample.point == point);
        samples.any(|sample| sample.is_lost() && sample.is_evidence)
            && samples.any(|sample| !sample.is_missed())
    }

    /// Returns whether a probe that was sent at `sent` had no chance within its `timeout`: replies were
    /// late then, and two points took longer than that. If the probe went to a point, `own` is its index, and
    /// its latest ping must not have been lost.
    pub fn was_slower_than(&self, timeout: Duration, own: Option<usize>, sent: Mono) -> bool {
        let mut slow_points = 0_u8;
        let mut is_late = false;
        let mut is_dead = false;
        for sample in self.during(sent.before(SLOW_WITHIN)..sent.after(timeout + SETTLED_AFTER)) {
            if own == Some(sample.point) && sample.is_echo() {
                is_dead = sample.is_lost();
            }
            let Some(us) = sample.round_trip_us().filter(|_| sample.point != GATEWAY) else {
                continue;
            };
            is_late = us > LATE_US || (is_late && sample.sent > sent);
            if us > LATE_US && us >= micros(timeout) {
                slow_points |= 1 << sample.point;
            }
        }
        is_late && !is_dead && slow_points.count_ones() >= 2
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
pub(super) fn runs(samples: &[Sample]) -> impl DoubleEndedIterator<Item = &[Sample]> {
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

/// Returns when the latest lost packet was sent.
pub(super) fn last_loss(samples: &[Sample]) -> Option<Mono> {
    runs(samples).rfind(|run| is_loss(run))?.last().map(|sample| sample.sent)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_replies_excuse_a_probe_only_if_they_took_longer_than_its_timeout() {
        let sent = Mono(60_000_000);
        for (round_trip_us, is_excused) in [(2_500_000, false), (3_500_000, true)] {
            let mut log = SampleLog::default();
            for point in HOSTS.take(2) {
                let fate = Fate::Timed(round_trip_us);
                log.add(Sample { sent, point, fate, source: Source::Echo, is_evidence: true });
            }
            assert_eq!(log.was_slower_than(Duration::from_secs(3), None, sent), is_excused);
        }
    }
}
