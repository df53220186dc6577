//! The records that are not durable yet. The queue gives them their numbers, and keeps them until they are, or
//! until every manager has them. While the disk fails, they are sent from here.

use std::time::Duration;

use super::RETRY_EVERY;
use crate::clock;
use crate::journal::gap_line;
use crate::model::{Mono, Wall};
use crate::record::{self, Body, GapWhy, SeqSpan};

/// About so many bytes are written together, and at once. After the disk has failed, more may wait than fit on
/// it.
pub const PART_BYTES: usize = 32 * 1024;
/// Most records that wait for the disk.
pub const QUEUE_MAX: usize = if cfg!(test) { 3_000 } else { 65_536 };
/// Memory that is kept for lines.
const LINES_BYTES_KEPT: usize = 4 * 1024;

#[derive(Default)]
pub struct Queue {
    pub lines: String,
    /// How many lines there are.
    pub count: usize,
    /// How much of them is in a file.
    written_bytes: usize,
    /// When the oldest record came that is in none.
    since: Mono,
    /// The number given out last.
    pub last: u64,
    /// The last one that is in a file, the last durable one, and the last one that can be sent.
    pub written: u64,
    pub durable: u64,
    ready: u64,
    /// What is not written has more than results without a failure.
    is_urgent: bool,
    /// When to make durable what was written.
    pub sync_at: Option<Mono>,
    /// Why the disk takes nothing, and when to try again.
    pub trouble: Option<String>,
    retry_at: Mono,
    /// Why the end of this run can't be saved.
    pub unsaved: Option<String>,
    /// Numbers at the end for which there was no room, and since when.
    overflow: Option<(SeqSpan, Wall)>,
    /// How many those were since the start.
    pub dropped: u64,
}

impl Queue {
    /// Adds a record. Returns its number, and whether the writer has to know of it.
    pub fn push(&mut self, at: Wall, body: &Body) -> (u64, bool) {
        self.last += 1;
        let span = SeqSpan { first: self.last, seq: self.last };
        if self.count >= QUEUE_MAX {
            self.overflow.get_or_insert((span, at)).0.seq = self.last;
            self.dropped += 1;
            return (self.last, false);
        }
        let before = self.unwritten_bytes();
        self.write(span, at, body);
        let is_full = before < PART_BYTES && self.unwritten_bytes() >= PART_BYTES;
        (self.last, before == 0 || is_full)
    }

    fn write(&mut self, span: SeqSpan, at: Wall, body: &Body) {
        if self.unwritten_bytes() == 0 {
            self.since = clock::mono();
        }
        record::write_line(&mut self.lines, span, at, body);
        self.is_urgent |= !matches!(body, Body::Result(sample) if sample.ok());
        self.count += 1;
    }

    fn unwritten_bytes(&self) -> usize {
        self.lines.len() - self.written_bytes
    }

    /// When to write the next lines, at most this long after the first of them came.
    pub fn write_at(&self, flush: Duration) -> Option<Mono> {
        match self.unwritten_bytes() {
            _ if self.trouble.is_some() => Some(self.retry_at),
            0 => None,
            PART_BYTES.. => Some(self.since),
            _ => Some(self.since.after(flush)),
        }
    }

    /// The last number that can be sent. While the disk fails, that is the last one here.
    pub fn ready(&mut self) -> u64 {
        let is_held = self.trouble.is_none();
        self.ready = self.ready.max(if is_held { self.written } else { self.last });
        self.ready
    }

    /// Takes the next lines to write after number `last`, and whether there are more than good results.
    pub fn take_part(&mut self, last: u64) -> (String, bool) {
        let mut bytes = 0;
        for line in self.lines[self.written_bytes..].split_inclusive('\n') {
            if bytes > 0 && bytes + line.len() > PART_BYTES {
                break;
            }
            bytes += line.len();
        }
        let part = &self.lines[self.written_bytes..][..bytes];
        let part = following(last, part);
        self.written_bytes += bytes;
        self.retry_at = clock::mono().after(RETRY_EVERY);
        let is_urgent = self.is_urgent;
        self.is_urgent &= self.unwritten_bytes() > 0;
        (part, is_urgent)
    }

    /// A write or sync has failed: what is not durable is to be written again.
    pub fn write_again(&mut self) {
        (self.written, self.written_bytes, self.is_urgent) = (self.durable, 0, true);
    }

    /// Puts a summary in the place of the lines up to number `last`, of which none is written.
    pub fn summarise(&mut self, last: u64, summary: &str) {
        let done = self.lines_through(last).1;
        self.lines.replace_range(..done, summary);
        self.count = self.lines.lines().count();
        self.end_overflow();
    }

    /// Drops the lines up to number `last`: they are durable, or every manager has them.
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

    /// How many lines have no number above `last`, and their bytes.
    fn lines_through(&self, last: u64) -> (usize, usize) {
        let is_later = |line: &str| span_of(line).seq > last;
        let lines = self.lines.split_inclusive('\n').take_while(|line| !is_later(line));
        lines.fold((0, 0), |(count, bytes), line| (count + 1, bytes + line.len()))
    }

    /// There is room again: a gap tells which numbers had none.
    fn end_overflow(&mut self) {
        if let Some((span, at)) = self.overflow.take() {
            self.write(span, at, &Body::Gap { first: span.first, why: GapWhy::Disk });
        }
    }
}

/// The numbers of a line written here.
pub fn span_of(line: &str) -> SeqSpan {
    record::span(line.as_bytes()).expect("a line written here")
}

/// Lines that are to follow number `last`. If one between is missing, every manager has it: a gap comes first.
pub fn following(last: u64, lines: &str) -> String {
    let first = lines.split_inclusive('\n').next().map_or(0, |line| span_of(line).first);
    if first > last + 1 {
        let span = SeqSpan { first: last + 1, seq: first - 1 };
        return gap_line(span, clock::wall(), GapWhy::Deleted) + lines;
    }
    lines.to_string()
}
