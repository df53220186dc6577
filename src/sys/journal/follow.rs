//! Reads the records of one epoch from its segment files while they are still being written, like
//! `tail -f`. Agents use this to stream records to managers.

use std::path::PathBuf;
use std::sync::Mutex;

use crate::base::error::Result;
use crate::model::record::{self, GapReason, Record, SeqSpan};
use crate::model::{Epoch, Name, Wall};
use crate::sys::files;
use crate::sys::journal::index::Index;
use crate::sys::journal::segment::{Item, Scanner, gap_line};
use crate::sys::threads::lock;

/// A read cursor over the journal records of one epoch.
#[derive(Debug)]
pub struct Follower {
    pub epoch: Epoch,
    pub next: u64,
    /// The open segment: its path, its scanner and the sequence number at which reading started.
    open: Option<(PathBuf, Scanner, u64)>,
}

impl Follower {
    pub fn new(epoch: Epoch, next: u64) -> Follower {
        Follower { epoch, next, open: None }
    }

    /// Appends complete lines to `out` until about `byte_limit` bytes have been added. Stops early
    /// after sequence number `until` or at the end of the journal. Missing and corrupt records are
    /// replaced by gap records with the timestamp `now`.
    pub fn read(
        &mut self,
        index: &Mutex<Index>,
        until: u64,
        byte_limit: usize,
        now: Wall,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let out_len_limit = out.len() + byte_limit;
        while self.next <= until && out.len() < out_len_limit {
            if self.open.is_none() && !self.open_segment(index, until, now, out)? {
                return Ok(());
            }
            let Some((path, scanner, opened_at_seq)) = &mut self.open else {
                return Ok(());
            };
            match scanner.item() {
                Ok(Item::Line(span, line)) => {
                    if span.seq > until {
                        scanner.unread(span);
                        return Ok(());
                    }
                    push_from(out, span, line, self.next, now);
                    self.next = span.seq + 1;
                }
                Ok(Item::Hole(span)) => {
                    let part = SeqSpan { seq: span.seq.min(until), ..span };
                    out.extend(gap_line(part, now, GapReason::Damaged).bytes());
                    self.next = part.seq + 1;
                    if part != span {
                        // Only part of this range of missing records was reported, but the scanner
                        // has already moved past all of it. Close the scanner, so that the next
                        // read reopens the segment and reports the rest.
                        self.open = None;
                    }
                }
                Ok(Item::End) => {
                    let mut locked_index = lock(index);
                    if *opened_at_seq == self.next {
                        // The segment file ended before the first record that we expected to read,
                        // so it may have been truncated. Correct the segment's last sequence number
                        // in the index.
                        locked_index.shorten(path, self.next - 1);
                    }
                    // Reopen if the index lists more records, either in another segment file or in
                    // a longer file that has replaced this one. Otherwise, stop reading.
                    let next_segment = locked_index.locate(self.epoch, self.next);
                    if next_segment.is_none_or(|s| s.path == *path && s.last < self.next) {
                        return Ok(());
                    }
                    drop(locked_index);
                    self.open = None;
                }
                Err(error) => {
                    self.open = None;
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Like [`Follower::read`], but reads from `lines`, which holds records that have not been
    /// written to disk yet. Any records that are missing before or between those lines are reported
    /// as deleted.
    pub fn read_lines(
        &mut self,
        lines: &[u8],
        until: u64,
        byte_limit: usize,
        now: Wall,
        out: &mut Vec<u8>,
    ) {
        // Close the open segment file, because its read position becomes stale once records are
        // read from memory.
        self.open = None;
        let out_len_limit = out.len() + byte_limit;
        for line in lines.split(|byte| *byte == b'\n') {
            let Ok(span) = record::span(line) else {
                return;
            };
            if span.seq > until || out.len() >= out_len_limit {
                return;
            }
            if span.seq < self.next {
                continue;
            }
            if span.first > self.next {
                self.give_up(span.first - 1, GapReason::Deleted, now, out);
            }
            push_from(out, span, line, self.next, now);
            self.next = span.seq + 1;
        }
    }

    /// Skips the records up to sequence number `through`, and appends a gap record for them to
    /// `out`.
    pub fn give_up(&mut self, through: u64, why: GapReason, now: Wall, out: &mut Vec<u8>) {
        if self.next <= through {
            let span = SeqSpan { first: self.next, seq: through };
            out.extend(gap_line(span, now, why).bytes());
            self.next = through + 1;
            self.open = None;
        }
    }

    /// Opens the segment file that holds the next record, and returns whether there is a record to
    /// read. If earlier records are missing, appends a gap record for them. Segments whose files no
    /// longer exist are removed from the index.
    fn open_segment(
        &mut self,
        index: &Mutex<Index>,
        until: u64,
        now: Wall,
        out: &mut Vec<u8>,
    ) -> Result<bool> {
        let mut locked_index = lock(index);
        let (path, preceding_seq, scanner) = loop {
            let Some(segment) = locked_index.locate(self.epoch, self.next) else {
                return Ok(false);
            };
            let path = segment.path.clone();
            let preceding_seq = segment.header.last;
            // Open the file while holding the lock, so that no other thread deletes it first.
            match Scanner::open(&path, self.next.max(preceding_seq + 1)) {
                Ok(scanner) => break (path, preceding_seq, scanner),
                Err(error) if files::exists(&path) => return Err(error),
                Err(_) => locked_index.forget(&path),
            }
        };
        let is_oldest =
            locked_index.epoch(self.epoch).is_some_and(|e| e.first() == preceding_seq + 1);
        drop(locked_index);
        // Segments are deleted oldest first. Report the missing records as deleted if they precede
        // the oldest remaining segment, and as damaged otherwise.
        let reason = if is_oldest { GapReason::Deleted } else { GapReason::Damaged };
        self.give_up(preceding_seq.min(until), reason, now, out);
        self.open = (preceding_seq < until).then_some((path, scanner, self.next));
        Ok(self.open.is_some())
    }
}

/// Appends a record line to `out`, omitting sequence numbers below `next`.
///
/// A gap or summary record that starts before `next` is replaced by a gap record for the rest of
/// its range. A line with a valid checksum but invalid content is also replaced by a gap record.
fn push_from(out: &mut Vec<u8>, span: SeqSpan, line: &[u8], next: u64, now: Wall) {
    let record = Record::parse_unverified(line, &mut Name::from_bytes).ok();
    let record = record.filter(|record| record.span() == span);
    let (at, reason) = match record {
        Some(_) if span.first >= next => {
            out.extend_from_slice(line);
            out.push(b'\n');
            return;
        }
        Some(Record { at, body, .. }) => (at, body.gap_reason().unwrap_or(GapReason::Damaged)),
        None => (now, GapReason::Damaged),
    };
    let first = span.first.max(next);
    out.extend(gap_line(SeqSpan { first, ..span }, at, reason).bytes());
}
