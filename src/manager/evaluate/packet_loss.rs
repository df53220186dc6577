//! Estimates the packet loss between an agent and a target from recent probes.
//!
//! TCP retransmits a lost SYN after one second (RFC 6298), so a handshake that loses a packet takes
//! about a second longer than normal. Loss later in a connection is not counted, because it can't
//! be distinguished from a slow server. Nor is a handshake that is only as slow as the agent's line.
//!
//! Ping and DNS probes report how many of their requests were lost. If a probe gets no reply at
//! all, its requests count as lost only if the target replies again before it is declared down.
//! This prevents an outage from also being reported as packet loss.

use std::net::IpAddr;

use crate::base::units::Cidr;
use crate::model::line::LineEvidence;
use crate::model::stats::Ratio;
use crate::model::{INITIAL_RTO_US, Measurement};

/// The number of recent connections or requests from which packet loss is estimated.
const WINDOW_LEN: u32 = u128::BITS;
/// The delay from which a handshake has lost a packet, in microseconds. It is only 80% of the
/// retransmission timeout, because the second attempt may be faster than normal.
const RETRANSMITTED_US: u64 = INITIAL_RTO_US * 4 / 5;

/// The delay that an agent's line currently adds to every handshake, as during a large upload.
#[derive(Debug, Default)]
pub struct LineDelay {
    slow_us: Option<u64>,
    lans: Vec<Cidr>,
}

impl LineDelay {
    pub fn apply(&mut self, evidence: &LineEvidence) {
        match evidence {
            LineEvidence::Quality(quality) => self.slow_us = quality.slow_us,
            LineEvidence::Lans(lans) => self.lans.clone_from(lans),
            LineEvidence::Addresses(_) | LineEvidence::Trace(_) => {}
        }
    }

    /// Returns a connection to the address `ip` as one without loss, if the line explains how long it took.
    pub fn discount(&self, packets: Measurement, ip: impl Fn() -> Option<IpAddr>) -> Measurement {
        let is_in_lan = || ip().is_some_and(|ip| self.lans.iter().any(|lan| lan.contains(ip)));
        match (packets, self.slow_us) {
            (Measurement::Connected(us), Some(slow_us))
                if us < slow_us + RETRANSMITTED_US && !is_in_lan() =>
            {
                Measurement::Connected(us.min(INITIAL_RTO_US - 1))
            }
            _ => packets,
        }
    }
}

/// Tracks which of the most recent connections or requests lost a packet.
#[derive(Debug, Clone, Copy, Default)]
pub struct Loss {
    /// One bit per connection or request, set if it lost a packet. The least significant bit
    /// represents the most recent one.
    retransmitted: u128,
    count: u32,
    /// How many of those followed the last excused probe. Only they are held against the target.
    unexcused_count: u32,
    /// The normal connect time, estimated from the fastest connections. Some hosts always take more
    /// than a second, so a slow connection alone doesn't prove that a packet was lost.
    baseline_us: u64,
    is_high: bool,
    /// The number of unanswered attempts since the last reply. They are not counted as packet loss
    /// yet, because they may turn out to be part of an outage.
    unanswered: u32,
    /// The number of connections or requests that the latest probe added to the sliding window in
    /// `retransmitted`.
    last_count: u32,
}

impl Loss {
    /// Records the packets of one probe.
    pub fn record(&mut self, packets: Measurement) {
        self.last_count = 0;
        match packets {
            Measurement::Connected(us) => {
                self.discard_unanswered();
                self.record_connect(us);
            }
            Measurement::Answered(lost) => {
                let lost = lost.saturating_add(std::mem::take(&mut self.unanswered));
                for _ in 0..lost.min(WINDOW_LEN) {
                    self.push(true);
                }
                self.push(false);
            }
            Measurement::Unanswered(tries) => {
                self.unanswered = self.unanswered.saturating_add(tries)
            }
        }
    }

    /// Discards the unanswered attempts since the last reply, because they are part of an outage
    /// rather than packet loss.
    pub fn discard_unanswered(&mut self) {
        self.unanswered = 0;
    }

    /// Returns the estimate after a probe that failed on the agent's side. The figure stays, but the
    /// earlier losses can no longer make it high, because they were probably the line's too.
    pub(super) fn excused(self) -> Loss {
        Loss { retransmitted: self.retransmitted, count: self.count, ..Loss::default() }
    }

    /// Counts the losses among the latest `count` connections or requests.
    fn lost_among_latest(&self, count: u32) -> u32 {
        self.retransmitted.checked_shl(WINDOW_LEN - count).unwrap_or(0).count_ones()
    }

    fn push(&mut self, is_lost: bool) {
        self.retransmitted = (self.retransmitted << 1) | u128::from(is_lost);
        self.count = (self.count + 1).min(WINDOW_LEN);
        self.unexcused_count = (self.unexcused_count + 1).min(WINDOW_LEN);
        self.last_count = (self.last_count + 1).min(WINDOW_LEN);
    }

    /// Records a connection that took `us` microseconds to establish.
    pub fn record_connect(&mut self, us: u64) {
        let baseline_us = if self.unexcused_count == 0 { us } else { self.baseline_us };
        let is_retransmitted = us >= (baseline_us + RETRANSMITTED_US).max(INITIAL_RTO_US);
        self.push(is_retransmitted);
        // Let the baseline connect time fall immediately but rise only slowly. It must be able to
        // rise, because the route may get longer.
        self.baseline_us = us.min(baseline_us + INITIAL_RTO_US / 64);
    }

    /// Returns the latest probe's packet loss, as the ratio of lost to total packets.
    pub fn last_share(&self) -> Ratio {
        // Fast path: most probes send a single packet, so read its bit directly instead of counting
        // the set bits of a `u128`.
        if self.last_count == 1 {
            return Ratio(self.retransmitted as u64 & 1, 1);
        }
        Ratio(self.lost_among_latest(self.last_count).into(), self.last_count.into())
    }

    /// Returns the fraction of recent connections or requests that lost a packet.
    pub fn share(&self) -> Ratio {
        Ratio(self.retransmitted.count_ones().into(), self.count.into())
    }

    /// Re-evaluates whether packet loss is high, and returns the result.
    ///
    /// Loss becomes high when the number of recent connections with a retransmission reaches
    /// `percent` percent of `WINDOW_LEN`, even if fewer connections than that have been made. To
    /// avoid flapping, it stays high until that number falls below half of the threshold.
    pub fn update_is_high(&mut self, percent: u32) -> bool {
        let scale = if self.is_high { 200 } else { 100 };
        self.is_high = self.lost_among_latest(self.unexcused_count) * scale >= percent * WINDOW_LEN;
        self.is_high
    }
}

/// Returns the highest of several loss ratios, or an empty ratio if there are none.
pub fn highest_loss(shares: impl Iterator<Item = Ratio>) -> Ratio {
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
    fn a_handshake_that_is_as_slow_as_the_line_has_lost_nothing() {
        use crate::model::line::LineQuality;
        let mut delay = LineDelay::default();
        delay.apply(&LineEvidence::Lans(vec!["192.168.1.0/24".parse().unwrap()]));
        for (slow_us, ip, us, is_lost) in [
            (Some(1_600_000), [192, 0, 2, 1], 1_700_000, false),
            (Some(1_600_000), [192, 0, 2, 1], 2_600_000, true),
            (Some(1_600_000), [192, 168, 1, 9], 1_001_000, true),
            (None, [192, 0, 2, 1], 1_020_000, true),
        ] {
            delay.apply(&LineEvidence::Quality(
                LineQuality { slow_us, ..Default::default() }.into(),
            ));
            let mut loss = Loss::default();
            loss.record_connect(20_000);
            loss.record(delay.discount(Measurement::Connected(us), || Some(ip.into())));
            assert_eq!(loss.share().0 == 1, is_lost, "{slow_us:?} {ip:?} {us}");
        }
    }

    #[test]
    fn lost_requests_count_once_another_is_answered() {
        use Measurement::{Answered, Connected, Unanswered};
        for (probes, share, last_share) in [
            (&[Answered(0), Answered(1)][..], Ratio(1, 3), Ratio(1, 2)),
            (&[Answered(1), Unanswered(2)], Ratio(1, 2), Ratio(0, 0)),
            (&[Answered(0), Unanswered(2), Answered(1)], Ratio(3, 5), Ratio(3, 4)),
            (&[Unanswered(2), Connected(900)], Ratio(0, 1), Ratio(0, 1)),
            (&[Unanswered(u32::MAX), Answered(9)], Ratio(127, 128), Ratio(127, 128)),
        ] {
            let mut loss = Loss::default();
            for packets in probes {
                loss.record(*packets);
            }
            assert_eq!((loss.share(), loss.last_share()), (share, last_share), "{probes:?}");
        }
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
