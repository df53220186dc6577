//! One segment file: its name, its base line, and reading its records. Damage becomes gaps.

use std::io::{ErrorKind, Seek, SeekFrom};
use std::path::Path;

use crate::error::{Context, Error, Result};
use crate::files::disk::{self, File};
use crate::json::{self, Field, object_fields};
use crate::model::{Epoch, Id, Wall};
use crate::net::line::{LineEnd, LineReader};
use crate::record::{self, Body, GapWhy, LINE_BYTES_MAX, SeqSpan};

/// What became of an epoch's numbers, up to some point. Sums never exceed the largest number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Totals {
    /// Numbers whose own record was written.
    pub stored: u64,
    /// Numbers that are in summaries.
    pub summarised: u64,
    /// Numbers that are in gaps.
    pub dropped: u64,
}

object_fields!(Totals: stored, summarised, dropped);

impl Totals {
    /// The sum of all.
    #[cfg(test)]
    pub fn all(&self) -> u64 {
        let sum = self.stored.saturating_add(self.summarised);
        sum.saturating_add(self.dropped)
    }

    /// Counts a line that covers `span`.
    pub fn add(&mut self, span: SeqSpan, gap: Option<GapWhy>) {
        let sum = match gap {
            None => &mut self.stored,
            Some(GapWhy::Summarised) => &mut self.summarised,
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

/// A segment's first line: its epoch, and what lies before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Base {
    pub agent: Id,
    pub epoch: Epoch,
    /// The epoch's place among its agent's epochs, oldest first.
    pub order: u64,
    /// The last number before this segment.
    pub last: u64,
    /// The epoch's totals before this segment.
    pub totals: Totals,
    /// Its plain results were summarised, or that is not worth it.
    pub thinned: bool,
}

impl Base {
    /// Where an epoch begins.
    pub fn new(agent: Id, epoch: Epoch, order: u64) -> Base {
        Base { agent, epoch, order, ..Base::default() }
    }

    /// The file name: sorts by epoch order, then by number.
    pub fn file_name(&self) -> String {
        format!("{:08}-{}-{:020}.jsonl", self.order, self.epoch, self.last + 1)
    }

    /// Reads order, epoch and first number from a file name; `None` for other files.
    pub fn parse_name(name: &str) -> Option<(u64, Epoch, u64)> {
        let mut parts = name.strip_suffix(".jsonl")?.split('-');
        let order = parts.next()?.parse().ok()?;
        let epoch = parts.next()?.parse().ok()?;
        let first = parts.next()?.parse().ok().filter(|n| *n > 0)?;
        parts.next().is_none().then_some((order, epoch, first))
    }

    /// The base line, newline included.
    pub fn line(&self) -> String {
        let mut line = String::new();
        json::object(&mut line, |o| {
            o.field("base", &self.epoch)
                .field("agent", &self.agent)
                .u64("order", self.order)
                .u64("last", self.last)
                .fields_of(&self.totals);
            if self.thinned {
                o.field("thinned", &true);
            }
        });
        record::add_checksum(&mut line, 0);
        line
    }

    fn parse(line: &[u8]) -> Option<Base> {
        record::verify(line).ok()?;
        let value = json::parse(line).ok()?;
        Some(Base {
            agent: value.field("agent").ok()?,
            epoch: value.field("base").ok()?,
            order: value.field("order").ok()?,
            last: value.field("last").ok()?,
            totals: Totals::read(&value).ok()?,
            thinned: value.get("thinned").is_some(),
        })
    }
}

/// The base line of the segment at `path`. Without a complete one, that is an error.
pub fn base_of(path: &Path) -> Result<Base> {
    let mut scanner = Scanner::open(path, 0)?;
    scanner.base().ok_or_else(|| Error::new(format!("read {}: first line damaged", path.display())))
}

/// The last line of the segment at `path`.
pub fn last_line(path: &Path) -> Result<Option<Vec<u8>>> {
    let mut scanner = Scanner::open(path, 0)?;
    scanner.skip_to_last(LINE_BYTES_MAX as u64).context(|| format!("read {}", path.display()))?;
    let mut last = None;
    loop {
        match scanner.item()? {
            Item::Line(_, line) => last = Some(line.to_vec()),
            Item::Hole(_) => {}
            Item::End => return Ok(last),
        }
    }
}

/// The line of a gap record for these numbers, newline included.
pub fn gap_line(span: SeqSpan, at: Wall, why: GapWhy) -> String {
    let mut line = String::new();
    record::write_line(&mut line, span, at, &Body::Gap { first: span.first, why });
    line
}

/// The next thing in a segment.
#[derive(Debug, PartialEq, Eq)]
pub enum Item<'a> {
    /// A record line, without its newline, that covers `Span`.
    Line(SeqSpan, &'a [u8]),
    /// Numbers whose lines are damaged or missing.
    Hole(SeqSpan),
    /// Nothing more, for now.
    End,
}

/// Reads a segment's lines in order, skipping numbers that were seen before.
#[derive(Debug)]
pub struct Scanner {
    pub(super) reader: LineReader<File>,
    /// The number expected next: one past the last that was handed out.
    pub next: u64,
    /// The current line, if a gap before it was returned first.
    held: Option<SeqSpan>,
    /// How many lines failed their check, the base line's included.
    pub damaged: u64,
    /// How many numbers it has skipped.
    pub repeated: u64,
    /// It ended within a line.
    pub torn: bool,
}

impl Scanner {
    /// Reads `path` from its start. Numbers below `next` are skipped.
    pub fn open(path: &Path, next: u64) -> Result<Scanner> {
        let file = disk::open(path).context(|| format!("open {}", path.display()))?;
        Ok(Scanner {
            reader: LineReader::new(file, LINE_BYTES_MAX),
            next,
            held: None,
            damaged: 0,
            repeated: 0,
            torn: false,
        })
    }

    /// Skips all but the last `bytes`. The first line after that may be incomplete.
    pub(super) fn skip_to_last(&mut self, bytes: u64) -> std::io::Result<u64> {
        let file = self.reader.source();
        let end = file.seek(SeekFrom::End(0))?;
        file.seek(SeekFrom::Start(end.saturating_sub(bytes)))
    }

    /// Reads the base line; only before the first [`Scanner::item`].
    pub fn base(&mut self) -> Option<Base> {
        match self.reader.step() {
            Ok(LineEnd::Whole) => Base::parse(self.reader.line()),
            _ => None,
        }
    }

    /// The next item. An incomplete line at the end counts as not there yet, and a line that is too
    /// long as damage.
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
            self.next = span.first;
            self.held = Some(span);
            return Ok(Item::Hole(hole));
        }
        self.next = span.seq + 1;
        Ok(Item::Line(span, self.reader.line()))
    }

    /// Gives back the line just handed out: it comes again.
    pub fn unread(&mut self, span: SeqSpan) {
        self.next = span.first;
        self.held = Some(span);
    }

    /// Goes to the next good line with new numbers in it.
    fn advance(&mut self) -> Result<Option<SeqSpan>> {
        loop {
            match self.reader.step() {
                Ok(LineEnd::Whole) => {}
                Ok(LineEnd::End) => return Ok(None),
                Ok(LineEnd::Torn) => {
                    self.torn = true;
                    return Ok(None);
                }
                Err(too_long) if too_long.kind() == ErrorKind::InvalidData => {
                    self.damaged += 1;
                    continue;
                }
                Err(error) => return Err(error).context(|| "read segment".to_string()),
            }
            let line = self.reader.line();
            match record::span(line) {
                Ok(span) if span.seq < self.next => self.repeated += span.count(),
                Ok(span) => {
                    self.repeated += self.next.saturating_sub(span.first);
                    return Ok(Some(span));
                }
                Err(_) if line.starts_with(b"{\"base\":") => {}
                Err(_) => self.damaged += 1,
            }
        }
    }
}
