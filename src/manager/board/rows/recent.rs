//! A row's most recent latencies, in a compact form.

use std::collections::VecDeque;
use std::num::NonZeroU32;

use crate::model::stats::CompactLatency;

/// Maximum number of recent results kept per row, for statistics and the sparkline.
const RECENT_MAX: usize = 128;
/// How many bytes the buffer grows by. Doubling it would waste what the encoding saves.
const GROWTH: usize = 56;
/// The bit that is set in all bytes of a number but the last.
const CONTINUES: u8 = 0x80;

/// Latencies as LEB128 numbers, which take two bytes up to 16 ms and three up to 2 s. Zero stands for
/// a failed probe.
#[derive(Debug, Default)]
pub struct RecentLatencies {
    bytes: VecDeque<u8>,
    count: usize,
}

impl RecentLatencies {
    /// Adds a probe's latency, or `None` if it failed. The oldest one makes room if necessary.
    pub fn push(&mut self, answered_us: Option<u64>) {
        if self.count == RECENT_MAX {
            while self.bytes.pop_front() >= Some(CONTINUES) {}
        } else {
            self.count += 1;
        }
        let mut rest = answered_us.map_or(0, |us| us.clamp(1, u32::MAX.into()));
        while rest >= CONTINUES.into() {
            self.push_byte(rest as u8 | CONTINUES);
            rest >>= 7;
        }
        self.push_byte(rest as u8);
    }

    fn push_byte(&mut self, byte: u8) {
        if self.bytes.len() == self.bytes.capacity() {
            self.bytes.reserve_exact(GROWTH);
        }
        self.bytes.push_back(byte);
    }

    /// Returns the latencies, oldest first.
    pub fn to_vec(&self) -> Vec<CompactLatency> {
        let mut latencies = Vec::with_capacity(self.count);
        let (mut us, mut shift) = (0, 0);
        for &byte in &self.bytes {
            us |= u32::from(byte & !CONTINUES) << shift;
            shift += 7;
            if byte < CONTINUES {
                latencies.push(NonZeroU32::new(us));
                (us, shift) = (0, 0);
            }
        }
        latencies
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_latencies_are_kept_exactly() {
        let around_powers = (0..32).flat_map(|bit| [(1u32 << bit) - 1, 1 << bit, (1 << bit) + 1]);
        let all: Vec<_> = around_powers.cycle().take(400).map(NonZeroU32::new).collect();
        let mut recent = RecentLatencies::default();
        for (index, latency) in all.iter().enumerate() {
            recent.push(latency.map(|us| us.get().into()));
            assert_eq!(recent.to_vec(), all[index.saturating_sub(127)..=index]);
        }
    }

    #[test]
    fn an_extreme_latency_is_still_a_success() {
        let mut recent = RecentLatencies::default();
        recent.push(Some(0));
        recent.push(Some(1 << 32));
        assert_eq!(recent.to_vec(), [1, u32::MAX].map(NonZeroU32::new));
    }

    #[test]
    fn latencies_in_a_lan_take_little_more_than_two_bytes() {
        let mut recent = RecentLatencies::default();
        (0..1_000).for_each(|index| recent.push(Some(if index % 10 == 0 { 50_000 } else { 900 })));
        assert!(recent.bytes.capacity() < 300, "{}", recent.bytes.capacity());
    }
}
