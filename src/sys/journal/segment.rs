//! Segment files: their names, their header line and a scanner for their records.

use std::collections::HashSet;
use std::hash::BuildHasherDefault;
use std::io::{ErrorKind, Seek, SeekFrom};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use crate::base::error::{Context, Error, Result};
use crate::base::json::{self, Field, object_fields};
use crate::model::record::{self, Body, GapReason, LINE_BYTES_MAX, SeqSpan};
use crate::model::{Epoch, Id, QuickHash, Wall};
use crate::sys::files::disk::{self, File};
use crate::sys::line_reader::{LineEnd, LineReader};

/// How many records of one epoch were stored, summarised or dropped. The counts saturate instead of
/// overflowing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Totals {
    /// The number of records that were stored individually.
    pub stored: u64,
    /// The number of records that were replaced by summary statistics.
    pub summarised: u64,
    /// The number of records that were dropped, leaving only a gap marker in the journal.
    pub dropped: u64,
}

object_fields!(Totals: stored, summarised, dropped);

impl Totals {
    #[cfg(test)]
    pub fn all(&self) -> u64 {
        let sum = self.stored.saturating_add(self.summarised);
        sum.saturating_add(self.dropped)
    }

    /// Adds the records in `span` to the counts. If they were summarised or dropped, `gap` says
    /// why.
    pub fn add(&mut self, span: SeqSpan, gap: Option<GapReason>) {
        let sum = match gap {
            None => &mut self.stored,
            Some(GapReason::Summarised) => &mut self.summarised,
            Some(_) => &mut self.dropped,
        };
        *sum = sum.saturating_add(span.count());
    }
}

impl std::ops::AddAssign for Totals {
    fn add_assign(&mut self, other: Totals) {
        self.stored = self.stored.saturating_add(other.stored);
        self.summarised = self.summarised.saturating_add(other.summarised);
        self.dropped = self.dropped.saturating_add(other.dropped);
    }
}

/// The header line of a segment file. It identifies the epoch, and says how many of that run's
/// records precede this segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SegmentHeader {
    pub(crate) agent: Id,
    pub(crate) epoch: Epoch,
    /// The ordinal number of the epoch, used to sort runs chronologically.
    pub(crate) order: u64,
    /// The sequence number of the last record before this segment.
    pub(crate) last: u64,
    /// The numbers of stored, summarised and dropped records that precede this segment in the same
    /// run of the agent.
    pub(crate) totals: Totals,
    /// Whether the segment has been compacted, or was found not to be worth compacting.
    pub(crate) thinned: bool,
}

object_fields!(SegmentHeader: epoch as "base", agent, order, last, totals as inline, thinned or false);

impl SegmentHeader {
    /// Returns the header for the first segment file of an epoch.
    pub fn new(agent: Id, epoch: Epoch, order: u64) -> SegmentHeader {
        SegmentHeader { agent, epoch, order, ..SegmentHeader::default() }
    }

    /// Returns the segment's file name. Names sort chronologically: by agent run, then by sequence
    /// number.
    pub fn file_name(&self) -> String {
        format!("{:08}-{}-{:020}.jsonl", self.order, self.epoch, self.last + 1)
    }

    /// Parses a segment's file name. Returns the run's ordinal number, its epoch, and the segment's
    /// first sequence number.
    pub(crate) fn parse_name(name: &str) -> Option<(u64, Epoch, u64)> {
        let mut parts = name.strip_suffix(".jsonl")?.split('-');
        let order = parts.next()?.parse().ok()?;
        let epoch = parts.next()?.parse().ok()?;
        let first = parts.next()?.parse().ok().filter(|n| *n > 0)?;
        parts.next().is_none().then_some((order, epoch, first))
    }

    /// Serializes the header, including the trailing newline.
    pub fn line(&self) -> String {
        let mut line = self.json();
        record::add_checksum(&mut line, 0);
        line
    }

    fn parse(line: &[u8]) -> Option<SegmentHeader> {
        record::verify(line).ok()?;
        json::decode(line).ok()
    }
}

/// Reads the header of the segment at `path`. Fails if it is incomplete or corrupt.
pub fn read_header(path: &Path) -> Result<SegmentHeader> {
    let mut scanner = Scanner::open(path, 0)?;
    scanner.base().ok_or_else(|| Error::new(format!("read {}: first line damaged", path.display())))
}

/// Returns the first intact record line of the segment at `path`.
pub fn first_line(path: &Path) -> Result<Option<Vec<u8>>> {
    Scanner::open(path, 0)?.find(|_, line| match line {
        Some(line) => ControlFlow::Break(line.to_vec()),
        None => ControlFlow::Continue(()),
    })
}

/// Returns the last intact record line of the segment at `path`.
pub fn last_line(path: &Path) -> Result<Option<Vec<u8>>> {
    /// Enough for most records.
    const USUAL_BYTES: usize = 1024;
    match last_line_within(path, USUAL_BYTES)? {
        None => last_line_within(path, LINE_BYTES_MAX),
        found => Ok(found),
    }
}

fn last_line_within(path: &Path, bytes: usize) -> Result<Option<Vec<u8>>> {
    let mut scanner = Scanner::open(path, 0)?;
    scanner.skip_to_last(bytes as u64).file_context("read", path)?;
    let mut last = None;
    scanner.for_each(|_, line| {
        if let Some(line) = line {
            last = Some(line.to_vec());
        }
    })?;
    Ok(last)
}

/// Serializes a gap record that covers `span`, including the trailing newline.
pub fn gap_line(span: SeqSpan, at: Wall, why: GapReason) -> String {
    let mut line = String::new();
    record::write_line(&mut line, span, at, &Body::Gap { first: span.first, why });
    line
}

/// An item read from a segment.
#[derive(Debug, PartialEq, Eq)]
pub enum Item<'a> {
    /// A record line without its newline, and the sequence numbers that it covers.
    Line(SeqSpan, &'a [u8]),
    /// A range of records that are corrupt or missing.
    Hole(SeqSpan),
    /// The end of the file was reached. More records may be appended later.
    End,
}

/// The names of the targets whose results a reader ignores. Passing over a line is several times as
/// fast as verifying it.
pub type IgnoredTargets = Arc<HashSet<Box<[u8]>, BuildHasherDefault<QuickHash>>>;

/// Reads a segment's records in order, skipping duplicates.
#[derive(Debug)]
pub struct Scanner {
    pub(super) reader: LineReader<File>,
    /// The next expected sequence number.
    pub next: u64,
    /// The sequence numbers covered by the buffered line, if it has been read but not yet returned
    /// to the caller. This happens after `unread`, and when missing or corrupt records must be
    /// reported before the line.
    held: Option<SeqSpan>,
    /// The number of corrupt lines so far, including a corrupt header.
    pub damaged: u64,
    /// The number of duplicate sequence numbers skipped so far.
    pub repeated: u64,
    /// Whether the file ended in the middle of a line.
    pub torn: bool,
    pub(super) ignored: Option<IgnoredTargets>,
}

impl Scanner {
    /// Opens a segment at its start. Records numbered below `next` will be skipped.
    pub fn open(path: &Path, next: u64) -> Result<Scanner> {
        let file = disk::open(path).file_context("open", path)?;
        Ok(Scanner {
            reader: LineReader::new(file, LINE_BYTES_MAX),
            next,
            held: None,
            damaged: 0,
            repeated: 0,
            torn: false,
            ignored: None,
        })
    }

    /// Seeks to `bytes` bytes before the end of the file. The new position may be in the middle of
    /// a line.
    pub(super) fn skip_to_last(&mut self, bytes: u64) -> std::io::Result<u64> {
        let file = self.reader.source();
        let end = file.seek(SeekFrom::End(0))?;
        file.seek(SeekFrom::Start(end.saturating_sub(bytes)))
    }

    /// Reads the segment's header, or returns `None` if it is missing or invalid. Must be called
    /// before the first call to [`Scanner::item`].
    pub fn base(&mut self) -> Option<SegmentHeader> {
        match self.reader.read_line() {
            Ok(LineEnd::Complete) => SegmentHeader::parse(self.reader.line()),
            _ => None,
        }
    }

    /// Returns the next item. An incomplete last line is treated as not yet written, and an
    /// overlong line as corrupt.
    pub fn item(&mut self) -> Result<Item<'_>> {
        let span = match self.held.take() {
            Some(span) => span,
            None => match self.advance()? {
                Some(span) => span,
                None => return Ok(Item::End),
            },
        };
        if span.first > self.next {
            let hole = SeqSpan { first: self.next, seq: span.first - 1 };
            self.unread(span);
            return Ok(Item::Hole(hole));
        }
        self.next = span.seq + 1;
        Ok(Item::Line(span, self.reader.line()))
    }

    /// Calls `each` with every remaining record line and its sequence numbers, until it returns
    /// `Break`. Missing records are passed without a line. Returns `None` at the end of the file.
    pub fn find<T>(
        &mut self,
        mut each: impl FnMut(SeqSpan, Option<&[u8]>) -> ControlFlow<T>,
    ) -> Result<Option<T>> {
        loop {
            let (span, line) = match self.item()? {
                Item::Line(span, line) => (span, Some(line)),
                Item::Hole(span) => (span, None),
                Item::End => return Ok(None),
            };
            if let ControlFlow::Break(found) = each(span, line) {
                return Ok(Some(found));
            }
        }
    }

    /// Like [`Scanner::find`], but always reads to the end of the file.
    pub(super) fn for_each(&mut self, mut each: impl FnMut(SeqSpan, Option<&[u8]>)) -> Result<()> {
        let outcome = self.find(|span, line| {
            each(span, line);
            ControlFlow::<()>::Continue(())
        });
        outcome.map(drop)
    }

    /// Pushes back the line that was just returned, so that the next call returns it again.
    pub fn unread(&mut self, span: SeqSpan) {
        self.next = span.first;
        self.held = Some(span);
    }

    /// Advances to the next line, and returns its range of sequence numbers. Skips damaged lines,
    /// ignored results, and lines that only repeat earlier records. Returns `None` at the end of the file.
    fn advance(&mut self) -> Result<Option<SeqSpan>> {
        loop {
            match self.reader.read_line() {
                Ok(LineEnd::Complete) => {}
                Ok(LineEnd::Eof) => return Ok(None),
                Ok(LineEnd::Partial) => {
                    self.torn = true;
                    return Ok(None);
                }
                Err(too_long) if too_long.kind() == ErrorKind::InvalidData => {
                    self.damaged += 1;
                    continue;
                }
                Err(error) => return Err(error).context(|| "read segment"),
            }
            let line = self.reader.line();
            // The number hasn't been verified, so trust only the expected one.
            if let Some(ignored) = &self.ignored
                && let Some((seq, target)) = record::peek_result(line)
                && seq == self.next
                && ignored.contains(target)
            {
                self.next += 1;
                continue;
            }
            match record::span(line) {
                Ok(span) if span.seq < self.next => self.repeated += span.count(),
                Ok(span) => {
                    self.repeated += self.next.saturating_sub(span.first);
                    return Ok(Some(span));
                }
                // Don't count the header, or the filler lines that reserve disk space, as damaged
                // records. Both start with this prefix.
                Err(_) if line.starts_with(b"{\"base\":") => {}
                Err(_) => self.damaged += 1,
            }
        }
    }
}
