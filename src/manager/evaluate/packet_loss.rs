//! Estimates the packet loss between an agent and a target from recent probes.
//!
//! TCP retransmits a lost SYN after one second (RFC 6298), so a handshake that loses a packet takes
//! about a second longer than normal. Loss later in a connection is not counted, because it can't
//! be distinguished from a slow server. Nor is a handshake that is only as slow as the agent's line.
//!
//! Ping and DNS probes report how many of their requests were lost. If a probe gets no reply at
//! all, its requests count as lost only if the target replies again before it is declared down.
//! Otherwise they belong to the outage, like all others up to the next reply. But heavy loss causes short
//! outages by chance, and leaving those out would understate it. So their requests count if the loss just
//! before makes a run of that length plausible.

use super::lossy::Suspicion;
use crate::model::stats::Ratio;
use crate::model::{INITIAL_RTO_US, Measurement, Rules, Wall};

/// The number of recent connections or requests from which packet loss is estimated.
pub const WINDOW_LEN: u32 = u128::BITS;
/// The least loss that screens point out, in hundredths of a percent and as a number of packets.
pub const NOTABLE_SHARE: u64 = 200;
const NOTABLE_COUNT: u64 = 4;
/// The number of requests before an outage that show how likely it was. More would be slow to follow new loss.
const BEFORE_OUTAGE: u32 = 32;
/// The least probability with which a run of lost requests is put down to chance. That allows for 16 requests
/// at a loss of 50 %, and for no outage below 15 %.
const CHANCE_MIN: f64 = 1e-5;
/// The delay from which a handshake has lost a packet, in microseconds. It is only 80% of the
/// retransmission timeout, because the second attempt may be faster than normal.
pub(super) const RETRANSMITTED_US: u64 = INITIAL_RTO_US * 4 / 5;

/// What a probe shows about packet loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Packets {
    pub measured: Measurement,
    /// Whether the agent's [line or LAN](super::line_loss) would explain any loss.
    pub is_excused: bool,
}

impl From<Measurement> for Packets {
    fn from(measured: Measurement) -> Packets {
        Packets { measured, is_excused: false }
    }
}

/// What has happened since the last reply.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Interruption {
    #[default]
    None,
    Outage,
    /// A probe failed on the agent's side.
    Excuse,
}

/// Tracks which of the most recent connections or requests lost a packet, and whether those are too many.
#[derive(Debug, Clone, Default)]
pub struct Loss {
    /// One bit per connection or request, set if it lost a packet. The least significant bit
    /// represents the most recent one.
    lost: u128,
    count: u32,
    /// How many of those followed the last excused probe.
    unexcused_count: u32,
    /// The number of connections or requests that the latest probe added.
    last_count: u32,
    /// The number of unanswered attempts since the last reply. They are not counted as packet loss
    /// yet, because they may turn out to be part of an outage.
    unanswered: u32,
    interruption: Interruption,
    /// The normal connect time, estimated from the fastest connections. Some hosts always take more
    /// than a second, so a slow connection alone doesn't prove that a packet was lost.
    baseline_us: Option<u64>,
    /// This is boxed because most rows have none.
    pub suspicion: Option<Box<Suspicion>>,
}

times!(Loss: suspicion; lost, count, unexcused_count, last_count, unanswered, interruption, baseline_us);

impl Loss {
    /// Records the packets of one probe.
    pub fn record(&mut self, packets: Packets) {
        self.last_count = 0;
        match packets.measured {
            Measurement::Unanswered(tries) => {
                self.unanswered = self.unanswered.saturating_add(tries);
                return;
            }
            Measurement::Connected(us) => self.record_connect(us),
            Measurement::Answered(lost) => {
                let run = lost.saturating_add(self.unanswered);
                if self.is_loss(run) {
                    for _ in 0..run.min(WINDOW_LEN) {
                        self.push(true);
                    }
                }
                self.push(false);
            }
        }
        self.unanswered = 0;
        self.interruption = Interruption::None;
        if packets.is_excused {
            self.unexcused_count = 0;
        }
    }

    /// Returns whether the `run` of unanswered requests since the last reply counts as loss.
    fn is_loss(&self, run: u32) -> bool {
        match self.interruption {
            Interruption::None => true,
            Interruption::Outage => {
                let before = Ratio(self.share_of_latest(BEFORE_OUTAGE).0, BEFORE_OUTAGE.into());
                is_notable(before) && before.fraction().powf(run.into()) >= CHANCE_MIN
            }
            Interruption::Excuse => false,
        }
    }

    /// Leaves out the requests between the last reply and the next, after a probe that failed on the agent's
    /// side. The route may have changed too, so the next connection sets the normal connect time.
    pub fn excuse(&mut self) {
        self.interruption = Interruption::Excuse;
        self.baseline_us = None;
    }

    /// Marks the requests that are lost between the last reply and the next as part of an outage.
    pub fn interrupt(&mut self) {
        self.interruption = self.interruption.max(Interruption::Outage);
    }

    /// Records a connection that took `us` microseconds to establish.
    fn record_connect(&mut self, us: u64) {
        let baseline_us = self.baseline_us.unwrap_or(us);
        let is_retransmitted = us >= (baseline_us + RETRANSMITTED_US).max(INITIAL_RTO_US);
        self.push(is_retransmitted);
        // Let the baseline connect time fall immediately but rise only slowly. It must be able to
        // rise, because the route may get longer.
        self.baseline_us = Some(us.min(baseline_us + INITIAL_RTO_US / 64));
    }

    fn push(&mut self, is_lost: bool) {
        self.lost = (self.lost << 1) | u128::from(is_lost);
        for count in [&mut self.count, &mut self.unexcused_count, &mut self.last_count] {
            *count = (*count + 1).min(WINDOW_LEN);
        }
    }

    /// Compares the probe that was just recorded, and started `at` that time, with a `limit` in percent.
    ///
    /// An excused probe ends any suspicion. It shows no recovery though, so a row that is lossy already is
    /// judged as before.
    pub fn judge(&mut self, limit: Option<u32>, at: Wall) {
        // After a restart, the saved suspicion already includes the results that are replayed.
        if self.suspicion.as_ref().is_some_and(|suspicion| at <= suspicion.weighed_at) {
            return;
        }
        let was_lossy = self.is_lossy();
        let Some(percent) = limit.filter(|_| was_lossy || self.unexcused_count > 0) else {
            self.suspicion = None;
            return;
        };
        let share = self.last_share();
        if share.0 == 0 && self.suspicion.is_none() {
            return;
        }
        let suspicion = self.suspicion.get_or_insert_default();
        if !suspicion.weigh(share, percent, at) {
            self.suspicion = None;
        } else if !was_lossy && suspicion.lossy_since.is_some() {
            // The good time before the loss began would make its figure too low.
            self.count = suspicion.packets.min(self.count.into()) as u32;
        }
    }

    pub fn lossy_since(&self) -> Option<Wall> {
        self.suspicion.as_ref()?.lossy_since
    }

    pub fn is_lossy(&self) -> bool {
        self.lossy_since().is_some()
    }

    /// Returns when the loss of a lossy row began, which is some time before the verdict.
    pub fn began_at(&self) -> Option<Wall> {
        self.suspicion.as_ref()?.began_at.filter(|_| self.is_lossy())
    }

    /// Returns whether the row is lossy, or has been halfway there since it last was beyond suspicion.
    pub fn is_raised(&self) -> bool {
        self.suspicion.as_ref().is_some_and(|suspicion| suspicion.raised_at.is_some())
    }

    /// Returns the share of the latest `count` connections or requests that lost a packet.
    pub fn share_of_latest(&self, count: u32) -> Ratio {
        let count = count.min(self.count);
        let lost = self.lost.checked_shl(WINDOW_LEN - count).unwrap_or(0).count_ones();
        Ratio(lost.into(), count.into())
    }

    /// Returns the latest probe's packet loss, as the ratio of lost to total packets.
    pub fn last_share(&self) -> Ratio {
        // Fast path: most probes send a single packet, so read its bit directly instead of counting
        // the set bits of a `u128`.
        if self.last_count == 1 {
            return Ratio(self.lost as u64 & 1, 1);
        }
        self.share_of_latest(self.last_count)
    }

    /// Returns the fraction of recent connections or requests that lost a packet.
    pub fn share(&self) -> Ratio {
        self.share_of_latest(WINDOW_LEN)
    }

    /// Like [`Loss::share`], without the losses that the agent's line or LAN explains.
    pub fn own_share(&self) -> Ratio {
        if self.is_lossy() {
            return self.share();
        }
        Ratio(self.share_of_latest(self.unexcused_count).0, self.count.into())
    }
}

/// Returns whether screens point out this `loss`. Fewer packets are no evidence, whatever their share.
pub fn is_notable(loss: Ratio) -> bool {
    loss.0 >= NOTABLE_COUNT && loss.hundredths() >= Some(NOTABLE_SHARE)
}

/// Returns the highest of several loss ratios, or an empty ratio if there are none.
pub fn highest_loss(shares: impl Iterator<Item = Ratio>) -> Ratio {
    shares.max_by_key(|share| share.hundredths()).unwrap_or_default()
}

/// Returns whether a past period in which a target was slow, and had this `loss`, was one in which it was lossy.
/// Timelines don't tell the two apart.
pub fn was_lossy(rules: &Rules, loss: Ratio) -> bool {
    let Some(percent) = rules.loss else { return false };
    rules.slow.is_none() || loss.hundredths() >= Some(u64::from(percent) * 100 / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_connection_after_an_outage_is_loss_unless_the_agent_was_cut_off() {
        for (pause, lost) in [(Loss::interrupt as fn(&mut Loss), 1), (Loss::excuse, 0)] {
            let mut loss = Loss::default();
            loss.record(Measurement::Connected(20_000).into());
            pause(&mut loss);
            loss.record(Measurement::Connected(1_020_000).into());
            assert_eq!(loss.share(), Ratio(lost, 2));
        }
    }

    #[test]
    fn an_outage_is_loss_only_if_the_loss_before_it_makes_it_likely() {
        let [outage, excuse] = [Loss::interrupt as fn(&mut Loss), Loss::excuse];
        for (lost_before, pause, run, is_loss) in [
            (16, outage, 6, true),
            (16, outage, 16, true),
            (16, excuse, 6, false),
            // A cut of two minutes.
            (16, outage, 24, false),
            (10, outage, 8, true),
            (10, outage, 12, false),
            (4, outage, 6, false),
            (3, outage, 2, false),
            (0, outage, 1, false),
        ] {
            let mut loss = Loss::default();
            (0..lost_before).for_each(|_| loss.record(Measurement::Answered(1).into()));
            loss.record(Measurement::Unanswered(run).into());
            pause(&mut loss);
            loss.interrupt();
            loss.record(Measurement::Answered(0).into());
            assert_eq!(loss.last_share().0 > 0, is_loss, "{run} after {lost_before}");
        }
    }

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
                loss.record((*packets).into());
            }
            assert_eq!((loss.share(), loss.last_share()), (share, last_share), "{probes:?}");
        }
    }

    /// Returns the letters `l` for lossy and `u` for up, after each series of probes with a limit of 10 %. These
    /// lose a request (`x`), do so with an excuse (`e`), or lose nothing (`+`).
    fn verdicts(interval_s: u64, series: &[(char, u64)]) -> String {
        let mut loss = Loss::default();
        let mut at = Wall(0);
        let mut verdicts = String::new();
        for &(letter, count) in series {
            for _ in 0..count {
                at = Wall(at.0 + interval_s * 1_000);
                let measured = Measurement::Answered(u32::from(letter != '+'));
                loss.record(Packets { measured, is_excused: letter == 'e' });
                loss.judge(Some(10), at);
            }
            verdicts.push(if loss.is_lossy() { 'l' } else { 'u' });
        }
        verdicts
    }

    #[test]
    fn loss_must_last_and_be_the_targets_own() {
        for (interval_s, series, expected) in [
            (300, &[('x', 9), ('x', 1), ('+', 90), ('+', 10)][..], "ullu"),
            (10, &[('x', 16), ('x', 1)], "ul"),
            (1, &[('x', 60), ('+', 120), ('x', 60)], "uuu"),
            (300, &[('x', 9), ('e', 100), ('x', 9), ('x', 1)], "uuul"),
            (300, &[('x', 10), ('e', 200), ('+', 100)], "llu"),
        ] {
            assert_eq!(verdicts(interval_s, series), expected, "{series:?}");
        }
    }

    #[test]
    fn the_figure_of_a_lossy_row_begins_with_its_loss() {
        let mut loss = Loss::default();
        for number in 1..=210 {
            loss.record(Measurement::Answered(u32::from(number > 200)).into());
            loss.judge(Some(10), Wall(number * 300_000));
        }
        assert_eq!((loss.is_lossy(), loss.share()), (true, Ratio(10, 20)));
        assert_eq!(loss.began_at(), Some(Wall(201 * 300_000)));
    }
}
