//! Flow control for bulk data: a send window that fills the link without delaying urgent messages.
//!
//! The operating system buffers megabytes even for a slow connection, and an urgent message would
//! queue behind all of it. Bulk data (records, resent target states and configuration fragments) is
//! therefore delayed while a full window is unacknowledged. When an acknowledgement arrives
//! promptly, the window grows to four times the data that was in flight. When one arrives late, the
//! window shrinks to the amount that the link carries in [`PROMPT_ACK`].

use std::collections::VecDeque;
use std::time::Duration;

use crate::model::{Epoch, Mono};

/// The initial window, in bytes.
pub const WINDOW_START: u64 = 64 * 1024;
/// The smallest window, in bytes.
pub const WINDOW_MIN: u64 = 16 * 1024;
/// The send window may grow if an acknowledgement arrives within this time. The value is generous
/// because the manager may delay an acknowledgement by up to half a second, even on a fast link.
pub const PROMPT_ACK: Duration = Duration::from_secs(2);
/// An acknowledgement that takes longer than this shrinks the window.
pub const LATE_ACK: Duration = Duration::from_secs(4);
/// Data sent within this interval is tracked as a single batch.
const BATCH_INTERVAL: Duration = Duration::from_millis(50);

/// A batch of data that has been sent but not yet acknowledged.
#[derive(Debug, Clone, Copy)]
struct Batch {
    /// The epoch of the batch's last record. `seq` is that record's sequence number.
    epoch: Epoch,
    seq: u64,
    /// When the batch's first bytes were sent.
    at: Mono,
    /// The total number of bytes sent in the session, up to the end of the batch.
    sent: u64,
    /// The number of unacknowledged bytes just after the batch was sent.
    in_flight: u64,
}

/// The send window of one session.
#[derive(Debug)]
pub struct SendWindow {
    window: u64,
    /// The total number of bytes sent.
    sent: u64,
    /// The number of sent bytes that are known to have arrived.
    arrived: u64,
    batches: VecDeque<Batch>,
    /// The pending window probe: a request that is sent when acknowledgements stall, to check
    /// whether data still reaches the peer. Holds the time of the request and the last batch sent
    /// before it.
    probe: Option<(Mono, Batch)>,
}

impl Default for SendWindow {
    fn default() -> SendWindow {
        SendWindow {
            window: WINDOW_START,
            sent: 0,
            arrived: 0,
            batches: VecDeque::new(),
            probe: None,
        }
    }
}

impl SendWindow {
    /// Returns the number of bytes that may be sent now.
    ///
    /// To avoid small writes, this is 0 until at least a quarter of the window is free.
    pub fn available(&self) -> u64 {
        let in_flight = self.in_flight();
        if in_flight > self.window * 3 / 4 { 0 } else { self.window - in_flight }
    }

    /// Returns how long the session's first records have been waiting for an acknowledgement, or zero
    /// once the peer is known to have received anything.
    pub fn undelivered_for(&self, now: Mono) -> Duration {
        let first = self.batches.front().filter(|_| self.arrived == 0);
        first.map_or(Duration::ZERO, |first| now.since(first.at))
    }

    /// Returns the number of unacknowledged bytes, or 0 if no acknowledgement is expected.
    fn in_flight(&self) -> u64 {
        if self.batches.is_empty() { 0 } else { self.sent - self.arrived }
    }

    /// Returns the number of bytes sent since the last call to [`SendWindow::mark`], which marks
    /// the end of a record. The peer only acknowledges records, so no pending acknowledgement
    /// covers these bytes.
    pub fn unmarked(&self) -> u64 {
        self.sent - self.batches.back().map_or(self.arrived, |batch| batch.sent)
    }

    /// Records that `bytes` more bytes were sent.
    pub fn sent(&mut self, bytes: usize) {
        self.sent += bytes as u64;
    }

    /// Notes that the data sent so far ends with record `seq`. When the peer acknowledges that
    /// record, all of this data is known to have arrived.
    pub fn mark(&mut self, epoch: Epoch, seq: u64, now: Mono) {
        let in_flight = self.sent - self.arrived;
        let last = self.batches.back_mut();
        if let Some(last) = last.filter(|last| now.since(last.at) < BATCH_INTERVAL) {
            *last = Batch { epoch, seq, at: last.at, sent: self.sent, in_flight };
            return;
        }
        self.batches.push_back(Batch { epoch, seq, at: now, sent: self.sent, in_flight });
    }

    /// Handles the acknowledgement of all records up to `seq`, and adjusts the window.
    ///
    /// Returns whether this reopened a window that was full.
    pub fn acknowledge(&mut self, epoch: Epoch, seq: u64, now: Mono) -> bool {
        let was_full = self.available() == 0;
        let last_acknowledged =
            self.batches.iter().rposition(|batch| batch.epoch == epoch && batch.seq <= seq);
        let Some(index) = last_acknowledged else {
            return false;
        };
        let batch = self.batches[index];
        self.batches.drain(..=index);
        self.arrived = if self.batches.is_empty() { self.sent } else { batch.sent };

        let round_trip = now.since(batch.at);
        if round_trip <= PROMPT_ACK {
            self.window = self.window.max(batch.in_flight.saturating_mul(4));
        } else if round_trip > LATE_ACK {
            let bytes_per_prompt_ack =
                u128::from(batch.in_flight) * PROMPT_ACK.as_millis() / round_trip.as_millis();
            self.window = u64::try_from(bytes_per_prompt_ack).unwrap_or(u64::MAX).max(WINDOW_MIN);
        }
        was_full && self.available() > 0
    }

    /// Starts a window probe if one is due, and returns whether it did. A window probe is a request
    /// whose answer proves that all earlier data has arrived. The caller must send that request,
    /// and call [`SendWindow::end_probe`] when the peer answers.
    ///
    /// This is needed because a manager displays records at once, but acknowledges them only after
    /// its next fsync, or never if its disk has failed. Without window probes, the send window would
    /// stay full and that manager would stop getting new results.
    pub fn start_probe(&mut self, now: Mono) -> bool {
        let (Some(oldest), Some(newest)) = (self.batches.front(), self.batches.back()) else {
            return false;
        };
        if self.probe.is_some() || self.available() > 0 || now.since(oldest.at) <= LATE_ACK {
            return false;
        }
        self.probe = Some((now, *newest));
        true
    }

    /// Handles the peer's reply to a window probe, a request that is sent when acknowledgements
    /// stall. The reply proves that all data sent before the request has arrived.
    pub fn end_probe(&mut self, now: Mono) {
        let Some((sent_at, batch)) = self.probe.take() else {
            return;
        };
        // Save the send window's size, because `acknowledge` treats a late acknowledgement as a
        // sign of a slow network and shrinks the window. If the window probe was answered promptly,
        // the network is not slow, so the size is restored below.
        let window = self.window;
        self.acknowledge(batch.epoch, batch.seq, now);
        if now.since(sent_at) <= PROMPT_ACK {
            self.window = window;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1000;
    const RUN: Epoch = Epoch(1);

    /// Sends as much as the window allows, for `seconds`, over a link that carries `rate` bytes a
    /// second. Each piece is acknowledged `late` ms after it has arrived. Returns the window at the
    /// end, and the longest time in ms that a piece took to arrive, from second `warm` on.
    fn simulate_link(rate: u64, late: u64, seconds: u64, warm: u64) -> (u64, u64) {
        let mut flow = SendWindow::default();
        let (mut free_at, mut seq, mut worst) = (0, 0, 0);
        let mut acks = VecDeque::new();
        for ms in 0..seconds * 1000 {
            let now = Mono(ms * MS);
            while acks.front().is_some_and(|(at, _)| *at <= ms) {
                let (_, acked) = acks.pop_front().unwrap();
                flow.acknowledge(RUN, acked, now);
            }
            while flow.available() > 0 && acks.len() < 5000 {
                let bytes = flow.available().min(64 * 1024);
                seq += 1;
                free_at = free_at.max(ms) + bytes * 1000 / rate;
                flow.sent(bytes as usize);
                flow.mark(RUN, seq, now);
                acks.push_back((free_at + late, seq));
                if ms >= warm * 1000 {
                    worst = worst.max(free_at - ms);
                }
            }
        }
        (flow.window, worst)
    }

    #[test]
    fn the_window_fits_the_speed_of_the_link() {
        // Bytes a second, delay of acknowledgements in ms, smallest window at the end, and longest
        // time that a piece may take to arrive, in ms.
        for (rate, late, least, waits) in [
            (10 * 1024, 500, WINDOW_MIN, 4_000),
            (10 * 1024, 1100, WINDOW_MIN, 4_000),
            (100 * 1024, 500, WINDOW_START, 4_000),
            (1024, 500, WINDOW_MIN, 17_000),
            (50 << 20, 500, 50 << 20, 4_000),
        ] {
            let (window, worst) = simulate_link(rate, late, 60, 20);
            assert!(window >= least, "{rate}: {window}");
            assert!(worst <= waits, "{rate}: {worst} ms");
        }
    }

    #[test]
    fn it_waits_only_if_an_acknowledgement_will_come() {
        let mut flow = SendWindow::default();
        // States alone are never acknowledged.
        flow.sent(10 * WINDOW_START as usize);
        assert_eq!(flow.available(), WINDOW_START);
        assert_eq!(flow.unmarked(), 10 * WINDOW_START);
        flow.mark(RUN, 7, Mono(0));
        assert_eq!((flow.available(), flow.unmarked()), (0, 0));
        flow.sent(100);
        assert_eq!(flow.unmarked(), 100);
        assert!(!flow.acknowledge(RUN, 6, Mono(MS)));
        assert!(flow.acknowledge(RUN, 7, Mono(3000 * MS)));
        assert_eq!((flow.available(), flow.unmarked()), (WINDOW_START, 0));
    }

    #[test]
    fn records_sent_within_50_ms_are_acknowledged_together() {
        let mut flow = SendWindow::default();
        for ms in 0..200 {
            flow.sent(10);
            flow.mark(RUN, ms, Mono(ms * MS));
        }
        assert_eq!(flow.batches.len(), 4);
        assert!(!flow.acknowledge(RUN, 120, Mono(500 * MS)));
        assert_eq!((flow.arrived, flow.batches.len()), (1000, 2));
    }
}
