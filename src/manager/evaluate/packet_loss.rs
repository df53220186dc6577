//! In how many of a row's latest connections a packet was lost, as far as that shows.
//!
//! Pure. TCP sends the first packet of a connection again after a second (RFC 6298), so connecting takes
//! a second longer than usual. A packet that is lost later can't be told from a server that takes its time.

use crate::model::stats::Share;

/// How many connections count.
const CONNECTIONS_MAX: u32 = u128::BITS;
/// How long the first packet waits for an answer, in microseconds.
const REPEATED_AFTER_US: u64 = 1_000_000;

#[derive(Debug, Clone, Copy, Default)]
pub struct Loss {
    /// A bit for each connection, the last one lowest: whether a packet was repeated.
    repeated: u128,
    count: u32,
    /// How long the fastest ones take: for some hosts, that is more than a second.
    usual_us: u64,
    is_high: bool,
}

impl Loss {
    /// Takes how long the next connection took.
    pub fn take(&mut self, us: u64) {
        let usual_us = if self.count == 0 { us } else { self.usual_us };
        // The second answer may come a little faster than usual.
        let late_us = usual_us + REPEATED_AFTER_US * 4 / 5;
        let is_repeated = us >= late_us.max(REPEATED_AFTER_US);
        self.repeated = self.repeated << 1 | u128::from(is_repeated);
        self.count = (self.count + 1).min(CONNECTIONS_MAX);
        // If the route gets longer, that is usual after a while.
        self.usual_us = us.min(usual_us + REPEATED_AFTER_US / 64);
    }

    /// Whether a packet was repeated for the last connection.
    pub fn is_new(&self) -> bool {
        self.repeated & 1 == 1
    }

    /// In how many of the connections that was so.
    pub fn share(&self) -> Share {
        Share(self.repeated.count_ones().into(), self.count.into())
    }

    /// Notes whether it was so in so many percent of them. That ends when it is half as many.
    pub fn note_high(&mut self, percent: u32) -> bool {
        let parts = if self.is_high { 200 } else { 100 };
        self.is_high = self.repeated.count_ones() * parts >= percent * CONNECTIONS_MAX;
        self.is_high
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes connections that take so many milliseconds. Returns how many packets were repeated.
    fn repeated(ms: impl IntoIterator<Item = u64>) -> u64 {
        let mut loss = Loss::default();
        ms.into_iter().for_each(|ms| loss.take(ms * 1_000));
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
                loss.take(if is_lost { 1_001_000 } else { 1_000 });
                loss.note_high(10)
            })
            .collect();
        let changes: Vec<usize> = (1..500).filter(|no| high[*no] != high[no - 1]).collect();
        assert_eq!(changes, [65, 293]);
    }
}
