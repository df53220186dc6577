//! Estimates a row's packet loss from the connect times of its recent probes.
//!
//! TCP retransmits a lost SYN after one second (RFC 6298), so a handshake that loses a packet takes
//! about a second longer than normal. Loss later in a connection is not counted, because it can't
//! be distinguished from a slow server.

use crate::model::stats::Ratio;

/// The number of recent connections that the estimate covers.
const CONNECTIONS_MAX: u32 = u128::BITS;
/// TCP's initial retransmission timeout, in microseconds.
const INITIAL_RTO_US: u64 = 1_000_000;

/// A sliding window of connections, recording which of them needed a retransmission.
#[derive(Debug, Clone, Copy, Default)]
pub struct Loss {
    /// One bit per connection, set if it needed a retransmission. The lowest bit is the newest.
    retransmitted: u128,
    count: u32,
    /// The normal connect time, which follows the fastest connections. For some hosts it exceeds a
    /// second.
    baseline_us: u64,
    is_high: bool,
}

impl Loss {
    /// Records a connection that took `us` microseconds to establish.
    pub fn record_connect(&mut self, us: u64) {
        let baseline_us = if self.count == 0 { us } else { self.baseline_us };
        // Allow a margin, because the retransmitted handshake may be faster than the baseline.
        let threshold_us = baseline_us + INITIAL_RTO_US * 4 / 5;
        let is_retransmitted = us >= threshold_us.max(INITIAL_RTO_US);
        self.retransmitted = self.retransmitted << 1 | u128::from(is_retransmitted);
        self.count = (self.count + 1).min(CONNECTIONS_MAX);
        // Let the baseline rise slowly, so that it adapts if the route gets longer.
        self.baseline_us = us.min(baseline_us + INITIAL_RTO_US / 64);
    }

    /// Returns whether the latest connection needed a retransmission.
    pub fn last_was_retransmitted(&self) -> bool {
        self.retransmitted & 1 == 1
    }

    /// Returns the share of recent connections that needed a retransmission.
    pub fn share(&self) -> Ratio {
        Ratio(self.retransmitted.count_ones().into(), self.count.into())
    }

    /// Updates and returns whether loss is high, with hysteresis.
    ///
    /// Loss becomes high at `percent` of a full window, and stays high until it falls below half of
    /// that.
    pub fn update_is_high(&mut self, percent: u32) -> bool {
        let scale = if self.is_high { 200 } else { 100 };
        self.is_high = self.retransmitted.count_ones() * scale >= percent * CONNECTIONS_MAX;
        self.is_high
    }
}

/// Returns the highest of several shares, or an empty one if there are none.
pub(crate) fn highest_loss(shares: impl Iterator<Item = Ratio>) -> Ratio {
    shares.max_by_key(|share| share.hundredths()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records connections with these connect times, and returns the number of retransmissions.
    fn repeated(ms: impl IntoIterator<Item = u64>) -> u64 {
        let mut loss = Loss::default();
        ms.into_iter().for_each(|ms| loss.record_connect(ms * 1_000));
        loss.share().0
    }

    #[test]
    fn a_repeated_packet_takes_a_second_longer_than_usual() {
        for (ms, expected) in [
            (&[1, 999, 1_001, 3_001, 2][..], 2),
            // By satellite, and by two of them.
            (&[600, 700, 1_600, 950, 1_100, 640], 1),
            (&[1_200, 1_300, 2_200, 1_250, 1_999, 4_200], 2),
            // Of the first one, nobody can say what is usual.
            (&[1_600, 600, 1_600], 1),
        ] {
            assert_eq!(repeated(ms.iter().copied()), expected, "{ms:?}");
        }
        // The route gets longer for good.
        let longer = repeated([20].into_iter().chain([1_300; 100]));
        assert!(longer < 40, "{longer}");
        // Half of all packets are lost for long.
        let lossy = repeated((0..128).map(|no| if no / 8 % 2 == 0 { 600 } else { 1_600 }));
        assert_eq!(lossy, 64);
    }

    #[test]
    fn loss_is_high_until_it_is_half_as_high() {
        let mut loss = Loss::default();
        let connections = (0..500).map(|no| no < 200 && no % 5 == 0);
        let high: Vec<bool> = connections
            .map(|is_lost| {
                loss.record_connect(if is_lost { 1_001_000 } else { 1_000 });
                loss.update_is_high(10)
            })
            .collect();
        let changes: Vec<usize> = (1..500).filter(|no| high[*no] != high[no - 1]).collect();
        assert_eq!(changes, [65, 293]);
    }
}
