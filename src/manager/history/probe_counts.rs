//! The statistics of probes that reports show and the archive stores.

use crate::model::Wall;
use crate::model::stats::{Histogram, Ratio, ResultAccumulator};

/// Probe counts and latencies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProbeCounts {
    pub probes: u64,
    /// The number of probes whose timestamp is estimated because the agent's clock was wrong.
    pub estimated: u64,
    /// The latencies of successful probes.
    pub latencies: Histogram,
    /// The number of successful results that have no latency, such as heartbeat check-ins.
    pub(super) untimed: u64,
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

    fn add_loss(&mut self, loss: Ratio) {
        self.loss = [self.loss, loss].into_iter().sum();
    }
}

impl ProbeCounts {
    pub(super) fn merge(&mut self, other: &ProbeCounts) {
        self.probes += other.probes;
        self.estimated += other.estimated;
        self.latencies.merge(&other.latencies);
        self.untimed += other.untimed;
        self.loss = [self.loss, other.loss].into_iter().sum();
    }

    pub(super) fn succeeded(&self) -> u64 {
        self.latencies.count() + self.untimed
    }

    pub(super) fn failed(&self) -> u64 {
        self.probes - self.succeeded()
    }

    /// Returns the 50th, 95th and 99th percentiles and the maximum latency, in microseconds.
    pub(super) fn quantiles(&self) -> [Option<u64>; 4] {
        [0.50, 0.95, 0.99, 1.0].map(|quantile| self.latencies.quantile(quantile))
    }
}
