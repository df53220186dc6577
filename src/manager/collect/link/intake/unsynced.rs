//! Tells when waiting for the next regular fsync would stall an agent.
//!
//! An agent stops sending while its window is full of unacknowledged data. It can reopen the window
//! with a probe, which needs no fsync, but only once that data is older than [`LATE_ACK`].

use std::collections::VecDeque;

use crate::link::protocol::flow_control::LATE_ACK;
use crate::model::Mono;

/// Number of bytes that triggers an early fsync. It must stay below the agent's send window, which
/// shrinks to 12 KiB when acknowledgements are late.
const UNSYNCED_MAX: usize = 8 * 1024;

/// The data that has arrived since the last fsync.
#[derive(Default)]
pub(super) struct Unsynced {
    bytes: usize,
    /// The arrival times of the recent batches, each with the value of `bytes` at its end.
    batches: VecDeque<(Mono, usize)>,
    /// The part of `bytes` that is old enough for a window probe.
    old_bytes: usize,
}

impl Unsynced {
    pub fn add(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes);
    }

    /// Ends a batch from an agent that probes its window, so that older data no longer counts.
    pub fn end_batch(&mut self, now: Mono) {
        while let Some((_, end)) = self.batches.front().filter(|(at, _)| now.since(*at) > LATE_ACK)
        {
            self.old_bytes = *end;
            self.batches.pop_front();
        }
        self.batches.push_back((now, self.bytes));
    }

    pub fn may_fill_window(&self) -> bool {
        self.bytes - self.old_bytes >= UNSYNCED_MAX
    }
}
