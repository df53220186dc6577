//! The statistics of probes that a query can collect for each row.

use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::buckets::{Bucket, Buckets};
use crate::model::stats::charts::{Charts, Probes};
use crate::model::stats::{Histogram, Ratio, ResultAccumulator};

/// Statistics that can be built from sums of results as well as from single ones.
pub trait Statistics: ResultAccumulator {
    /// Whether a sum may cover at most an hour. Otherwise it may cover a UTC day.
    const IS_HOURLY: bool = false;

    fn add_sum(&mut self, span: Span, counts: &ProbeCounts, now: Wall);
}

impl Statistics for ProbeCounts {
    fn add_sum(&mut self, _span: Span, counts: &ProbeCounts, _now: Wall) {
        self.merge(counts);
    }
}

impl Statistics for Buckets {
    fn add_sum(&mut self, span: Span, counts: &ProbeCounts, _now: Wall) {
        self.add_counts(span, counts.bucket(), &counts.latencies);
    }
}

impl Statistics for Charts {
    const IS_HOURLY: bool = true;

    fn add_sum(&mut self, span: Span, counts: &ProbeCounts, now: Wall) {
        self.add_counts(span, now, counts.bucket(), &counts.latencies);
    }
}

/// Probe counts and latencies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProbeCounts {
    pub probes: u64,
    /// The number of probes whose timestamp is estimated because the agent's clock was wrong.
    pub estimated: u64,
    /// The number of probes that failed while their agent saw the target as down. The archive doesn't
    /// store it, so it is an estimate for archived days.
    pub outage_failures: u64,
    /// The latencies of successful probes.
    pub latencies: Histogram,
    /// The number of successful results that have no latency, such as heartbeat check-ins.
    pub untimed: u64,
    /// The packet loss: the fraction of connections or requests that lost a packet.
    pub loss: Ratio,
}

impl ResultAccumulator for ProbeCounts {
    fn add(&mut self, _at: Wall, _now: Wall, answered_us: Option<u64>, is_estimate: bool) {
        self.probes += 1;
        self.estimated += u64::from(is_estimate);
        match answered_us {
            Some(0) => self.untimed += 1,
            Some(us) => self.latencies.add(us),
            None => {}
        }
    }

    fn add_loss(&mut self, _at: Wall, _now: Wall, loss: Ratio) {
        self.loss = [self.loss, loss].into_iter().sum();
    }

    fn add_outage_failures(&mut self, count: u64) {
        self.outage_failures += count;
    }
}

impl ProbeCounts {
    pub(super) fn merge(&mut self, other: &ProbeCounts) {
        self.probes += other.probes;
        self.estimated += other.estimated;
        self.outage_failures += other.outage_failures;
        self.latencies.merge(&other.latencies);
        self.untimed += other.untimed;
        self.loss = [self.loss, other.loss].into_iter().sum();
    }

    /// Returns the counts without the latencies.
    fn bucket(&self) -> Bucket {
        let probes = Probes { probes: self.probes as u32, lost: self.failed() as u32 };
        Bucket { probes, loss: self.loss, spread: None }
    }

    pub fn succeeded(&self) -> u64 {
        self.latencies.count() + self.untimed
    }

    pub fn failed(&self) -> u64 {
        self.probes - self.succeeded()
    }

    /// Returns the 50th, 95th and 99th percentiles and the maximum latency, in microseconds.
    pub fn quantiles(&self) -> [Option<u64>; 4] {
        [0.50, 0.95, 0.99, 1.0].map(|quantile| self.latencies.quantile(quantile))
    }
}
