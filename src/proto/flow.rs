//! Limits how much a session sends ahead: enough to use the link, but so little that urgent
//! messages do not wait long.
//!
//! The operating system accepts megabytes even for a slow connection. So records, repeated states
//! and parts of a configuration wait while more than a window's worth is sent and not acknowledged.
//! The window grows up to four times what was under way while acknowledgements come soon, and
//! shrinks to what the link has carried within [`SOON`] when they come late.

use std::collections::VecDeque;
use std::time::Duration;

use crate::model::{Epoch, Mono};

/// The window of a new session, in bytes.
pub const WINDOW_START: u64 = 64 * 1024;
/// The smallest window, in bytes.
pub const WINDOW_MIN: u64 = 16 * 1024;
/// Acknowledgements that take no longer let the window grow; a manager's come half a second
/// late even where the link takes no time.
pub const SOON: Duration = Duration::from_secs(2);
/// Those that take longer make it smaller.
pub const LATE: Duration = Duration::from_secs(4);
/// Everything sent within this time counts as one.
const TOGETHER: Duration = Duration::from_millis(50);

/// Bulk that is under way.
#[derive(Debug, Clone, Copy)]
struct SentBulk {
    /// The last record of it.
    epoch: Epoch,
    seq: u64,
    /// When the first of it was sent.
    at: Mono,
    /// All bytes sent by then.
    sent: u64,
    /// Bytes under way then.
    under_way: u64,
}

#[derive(Debug)]
pub struct Flow {
    window: u64,
    /// Bytes sent, and those of them that must have arrived.
    sent: u64,
    arrived: u64,
    marks: VecDeque<SentBulk>,
}

impl Default for Flow {
    fn default() -> Flow {
        Flow { window: WINDOW_START, sent: 0, arrived: 0, marks: VecDeque::new() }
    }
}

impl Flow {
    /// How many bytes may be sent now; 0 if it is not worth it yet.
    pub fn room(&self) -> u64 {
        let under_way = self.under_way();
        if under_way > self.window * 3 / 4 { 0 } else { self.window - under_way }
    }

    /// Bytes that may not have arrived; nothing is known of what came after the last mark.
    fn under_way(&self) -> u64 {
        if self.marks.is_empty() { 0 } else { self.sent - self.arrived }
    }

    /// Bytes sent since the last mark, for which no acknowledgement will come.
    pub fn unmarked(&self) -> u64 {
        self.sent - self.marks.back().map_or(self.arrived, |mark| mark.sent)
    }

    pub fn sent(&mut self, bytes: usize) {
        self.sent += bytes as u64;
    }

    /// The last bytes end with this record.
    pub fn mark(&mut self, epoch: Epoch, seq: u64, now: Mono) {
        let under_way = self.sent - self.arrived;
        let last = self.marks.back_mut();
        if let Some(last) = last.filter(|last| now.since(last.at) < TOGETHER) {
            *last = SentBulk { epoch, seq, at: last.at, sent: self.sent, under_way };
            return;
        }
        self.marks.push_back(SentBulk { epoch, seq, at: now, sent: self.sent, under_way });
    }

    /// Everything up to this record has arrived. Returns whether there is room now that was not
    /// there before.
    pub fn acknowledged(&mut self, epoch: Epoch, seq: u64, now: Mono) -> bool {
        let was_full = self.room() == 0;
        let last = self.marks.iter().rposition(|mark| mark.epoch == epoch && mark.seq <= seq);
        let Some(mark) = last.and_then(|last| self.marks.drain(..=last).next_back()) else {
            return false;
        };
        self.arrived = if self.marks.is_empty() { self.sent } else { mark.sent };
        let took = now.since(mark.at);
        if took <= SOON {
            self.window = self.window.max(mark.under_way.saturating_mul(4));
        } else if took > LATE {
            let carried = u128::from(mark.under_way) * SOON.as_millis() / took.as_millis();
            self.window = u64::try_from(carried).unwrap_or(u64::MAX).max(WINDOW_MIN);
        }
        was_full && self.room() > 0
    }
}

#[cfg(test)]
mod tests;
