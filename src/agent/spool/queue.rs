//! The in-memory queue of records that are not yet safely on disk.
//!
//! The queue assigns sequence numbers, and holds each record until it has been synced or every
//! manager has acknowledged it. While the disk is failing, records are sent directly from the
//! queue.

use std::collections::VecDeque;

use super::RETRY_EVERY;
use crate::model::record::{self, Body, GapReason, SeqSpan};
use crate::model::{Mono, Wall};
use crate::sys::clock;
use crate::sys::journal::gap_line;

/// Maximum size of one write. A write starts as soon as this many bytes are queued. Writing in
/// batches lets a backlog drain after a disk failure, even if there isn't room for all of it.
pub const BATCH_BYTES: usize = 32 * 1024;
/// Maximum number of queued records.
pub const QUEUE_MAX: usize = if cfg!(test) { 3_000 } else { 65_536 };
/// Maximum number of routine records that wait to be sent together. A larger batch saves hardly any
/// more traffic, and could fill the smallest send window.
const HELD_MAX: usize = 64;
/// The minimum capacity, in bytes, that `Queue::lines` keeps when it is shrunk.
const LINES_BYTES_KEPT: usize = 4 * 1024;

#[derive(Default)]
pub struct Queue {
    pub lines: String,
    /// The number of lines in `lines`.
    pub count: usize,
    /// The length of the prefix of `lines` that has been written to a file.
    written_bytes: usize,
    /// The earliest of the deadlines by which the unwritten records must be written.
    write_by: Mono,
    /// The times by which the latest [`HELD_MAX`] records must be sent, newest first.
    send_deadlines: VecDeque<Mono>,
    /// The last sequence number assigned.
    pub last: u64,
    /// The sequence number of the last record written to a file.
    pub written: u64,
    /// The sequence number of the last record that has been synced to disk.
    pub durable: u64,
    /// The sequence number of the last record that may be sent to managers. It never decreases.
    ready: u64,
    /// Whether the unwritten records must be synced promptly, because they include something other
    /// than successful results.
    is_urgent: bool,
    /// When the next sync is due.
    pub sync_at: Option<Mono>,
    /// The error from the last write or sync, if the disk is failing.
    pub disk_error: Option<String>,
    /// When to try the disk again after a failure.
    retry_at: Mono,
    /// The error from the last attempt to save the run log (the list of the agent's runs), or
    /// `None` if it succeeded.
    pub unsaved: Option<String>,
    /// The range of the newest records that were dropped because the queue is full, and when the
    /// first of them was dropped. `None` unless the queue is overflowing.
    overflow: Option<(SeqSpan, Wall)>,
    /// The number of records dropped since the agent started because the queue was full.
    pub dropped: u64,
}

impl Queue {
    /// Queues a record with its two deadlines. Returns its sequence number, and whether the writer
    /// must be woken. If the queue is full, the record is dropped, but still uses up a sequence
    /// number.
    pub fn push(&mut self, at: Wall, body: &Body, write_by: Mono, send_by: Mono) -> (u64, bool) {
        self.last += 1;
        self.send_deadlines.truncate(HELD_MAX - 1);
        self.send_deadlines.push_front(send_by);
        let span = SeqSpan { first: self.last, seq: self.last };
        if self.count >= QUEUE_MAX {
            let (dropped, _) = self.overflow.get_or_insert((span, at));
            dropped.seq = self.last;
            self.dropped += 1;
            return (self.last, false);
        }
        let write_at_before = self.write_at();
        self.write(span, at, body, write_by);
        (self.last, self.write_at() != write_at_before)
    }

    fn write(&mut self, span: SeqSpan, at: Wall, body: &Body, deadline: Mono) {
        if self.unwritten_bytes() == 0 || deadline < self.write_by {
            self.write_by = deadline;
        }
        record::write_line(&mut self.lines, span, at, body);
        self.is_urgent |= !matches!(body, Body::Result(sample) if sample.ok());
        self.count += 1;
    }

    /// Brings the next write forward to `deadline`, unless it is due earlier, and lets no record so
    /// far wait to be sent.
    pub fn expedite(&mut self, deadline: Mono) {
        self.write_by = self.write_by.min(deadline);
        self.send_deadlines.clear();
    }

    /// Returns the earliest time by which a record after `sent` must be sent. Returns `None` if
    /// there is no such record, or if they can't wait at all.
    pub fn send_by(&self, sent: u64) -> Option<Mono> {
        let unsent = usize::try_from(self.last.saturating_sub(sent)).ok()?;
        let deadlines = self.send_deadlines.iter().take(unsent);
        deadlines.min().copied().filter(|_| unsent <= self.send_deadlines.len())
    }

    fn unwritten_bytes(&self) -> usize {
        self.lines.len() - self.written_bytes
    }

    /// Returns when the next write is due.
    pub fn write_at(&self) -> Option<Mono> {
        match self.unwritten_bytes() {
            _ if self.disk_error.is_some() => Some(self.retry_at),
            0 => None,
            BATCH_BYTES.. => Some(Mono(0)),
            _ => Some(self.write_by),
        }
    }

    /// Returns the sequence number of the last record that may be sent. A record must be written to
    /// disk before it is sent, unless the disk is failing.
    pub fn ready(&mut self) -> u64 {
        let must_be_written = self.disk_error.is_none();
        self.ready = self.ready.max(if must_be_written { self.written } else { self.last });
        self.ready
    }

    /// Returns the next batch of lines to write, and whether it must be synced promptly. `last` is
    /// the sequence number of the last record in the journal. If the batch doesn't directly follow
    /// that record, a gap record is prepended.
    pub fn take_batch(&mut self, last: u64) -> (String, bool) {
        let mut bytes = 0;
        for line in self.lines[self.written_bytes..].split_inclusive('\n') {
            if bytes > 0 && bytes + line.len() > BATCH_BYTES {
                break;
            }
            bytes += line.len();
        }
        let batch = &self.lines[self.written_bytes..][..bytes];
        let batch = with_leading_gap(last, batch);
        self.written_bytes += bytes;
        self.retry_at = clock::mono().after(RETRY_EVERY);
        let is_urgent = self.is_urgent;
        self.is_urgent &= self.unwritten_bytes() > 0;
        (batch, is_urgent)
    }

    /// Marks every record that has not been synced to disk as needing to be written again. Call
    /// this after a failed write or sync.
    pub fn mark_unwritten(&mut self) {
        self.written = self.durable;
        self.written_bytes = 0;
        self.is_urgent = true;
    }

    /// Replaces the lines up to record `last` with `summary`. None of these lines may have been
    /// written to disk yet.
    pub fn summarise(&mut self, last: u64, summary: &str) {
        let (_, bytes) = self.lines_through(last);
        self.lines.replace_range(..bytes, summary);
        self.count = self.lines.lines().count();
        self.end_overflow();
    }

    /// Removes the lines up to record `last`. These records must have been synced to disk or
    /// received by every manager.
    pub fn drop_through(&mut self, last: u64) {
        let (count, bytes) = self.lines_through(last);
        if count > 0 {
            self.lines.drain(..bytes);
            self.lines.shrink_to(LINES_BYTES_KEPT);
            self.count -= count;
            self.written_bytes = self.written_bytes.saturating_sub(bytes);
            self.end_overflow();
        }
    }

    /// Returns the number of queued lines up to and including sequence number `last`, and their
    /// total size in bytes.
    fn lines_through(&self, last: u64) -> (usize, usize) {
        let lines = self.lines.split_inclusive('\n').take_while(|line| span_of(line).seq <= last);
        lines.fold((0, 0), |(count, bytes), line| (count + 1, bytes + line.len()))
    }

    /// Writes a gap record in place of the records that were dropped while the queue was full.
    fn end_overflow(&mut self) {
        if let Some((span, at)) = self.overflow.take() {
            let gap = Body::Gap { first: span.first, why: GapReason::Disk };
            self.write(span, at, &gap, clock::mono());
        }
    }
}

/// Returns the range of sequence numbers covered by `line`, a serialized record from the queue.
pub fn span_of(line: &str) -> SeqSpan {
    record::span(line.as_bytes()).expect("the queue holds only valid lines")
}

/// Returns `lines`, preceded by a gap record if any records are missing between sequence number
/// `last` and the first line. Records can be missing because the queue drops them once every
/// manager has received them.
pub fn with_leading_gap(last: u64, lines: &str) -> String {
    let first = lines.split_inclusive('\n').next().map_or(0, |line| span_of(line).first);
    if first > last + 1 {
        let span = SeqSpan { first: last + 1, seq: first - 1 };
        return gap_line(span, clock::wall(), GapReason::Deleted) + lines;
    }
    lines.to_string()
}
