//! The file of an archived day: a header, the site, and a line for each row in the order of their
//! IDs, all with checksums.

use std::cmp::Ordering;

use super::row::DayRow;
use super::site::ArchivedSite;
use super::sources::Sources;
use crate::base::error::{Error, Result};
use crate::base::json::{Field, object_fields};
use crate::fleet::TargetId;
use crate::manager::history::line_stats::LineSamples;
use crate::manager::history::scope::Scope;
use crate::manager::store::archive::{ArchiveDir, Day, parse_line};
use crate::model::maintenance::Span;
use crate::model::{Name, Wall, record};
use crate::sys::files::LineFile;
use crate::sys::log;

/// The version of the format. A file with a later one is neither read nor replaced.
const FORMAT: u64 = 1;
/// More than the length of the trailer, and less than that together with any other line.
const TRAILER_BYTES: u64 = 64;
/// The size of a part of the file in which a search goes on line by line.
const SCANNED_BYTES: u64 = 2048;

#[derive(Debug)]
pub struct ArchivedDay {
    pub header: Header,
    pub site: DaySite,
    pub rows: Vec<DayRow>,
}

#[derive(Debug)]
pub struct Header {
    pub agent: Name,
    /// The whole day, unless its first records were deleted before it was archived.
    pub span: Span,
    /// Whether the history began on this day.
    pub is_first: bool,
    /// Where a replay of the following time has to start. That is before any pause in the records, or
    /// poor period of the line, that lasts beyond the day.
    pub resume_at: Wall,
    /// The end of the *margin*: the time after the day that a report on it reads too. The timelines of the
    /// site and the rows include it, and stand in for the next day until that is archived.
    pub margin_until: Option<Wall>,
    pub sources: Sources,
}

#[derive(Debug)]
pub struct DaySite {
    pub past: ArchivedSite,
    pub quality: LineSamples,
}

/// The last line, which shows that no other is missing.
struct Trailer {
    format: u64,
    rows: u64,
}

/// The part of a row by which the file is sorted.
struct RowKey {
    id: TargetId,
}

object_fields!(RowKey: id);
object_fields!(Header: agent, span, is_first or false, resume_at, margin_until, sources as inline);
object_fields!(DaySite: past as inline, quality);
object_fields!(Trailer: format, rows);

impl Header {
    /// Returns the day together with its margin.
    pub fn with_margin(&self) -> Span {
        Span { until: self.margin_until.unwrap_or_default().max(self.span.until), ..self.span }
    }

    /// Reads only the header of a day. Returns `None` if it is missing or unusable.
    pub fn read_file(dir: &ArchiveDir, day: Day) -> Option<Header> {
        parse_line(&dir.header_line(day)?)
    }

    /// Reads the last usable header of an archive.
    pub fn read_newest(dir: &ArchiveDir) -> Result<Option<Header>> {
        Ok(dir.days()?.into_iter().rev().find_map(|day| Header::read_file(dir, day)))
    }
}

impl ArchivedDay {
    /// Reads a day. Returns `None` if it is missing or damaged, and logs the damage.
    pub fn read(dir: &ArchiveDir, day: Day) -> Result<Option<ArchivedDay>> {
        let file = dir.file(day);
        let path = file.path().display();
        let Some(bytes) = file.read_bytes()? else { return Ok(None) };
        if is_of_later_release(&bytes) {
            return Err(Error::new(format!("read {path}: written by a later release")));
        }
        let parsed = ArchivedDay::parse(&bytes, day);
        if parsed.is_none() {
            log::line(format_args!(
                "read {path}: the file is damaged, so only the remaining records show that day"
            ));
        }
        Ok(parsed)
    }

    /// Reads a day with only the rows of the targets in `scope`, which it finds by binary search.
    /// Returns `None` if anything is unusual, so that the day has to be [read](Self::read) whole.
    pub fn search(dir: &ArchiveDir, day: Day, scope: &Scope) -> Option<ArchivedDay> {
        let mut file = LineFile::open(dir.file(day).path())?;
        let (header, site_start) = file.line_from(0)?;
        let header: Header = parse_line(&header)?;
        let (site, rows_start) = file.line_from(site_start)?;
        let (trailer, _) = file.line_from(file.bytes.checked_sub(TRAILER_BYTES)?)?;
        let Trailer { format, .. } = parse_line(&trailer)?;
        // In a catalogue that was lost and created again, the rows are found by their names.
        let first: RowKey = parse_line(&file.line_from(rows_start)?.0)?;
        let has_other_ids =
            scope.catalogue.by_id(first.id).is_none() && scope.catalogue.predates(header.span.from);
        if format != FORMAT || has_other_ids || header.span.overlap(day.span()) != Some(header.span)
        {
            return None;
        }

        let mut rows = Vec::new();
        for target in scope.targets.keys().filter_map(|label| scope.catalogue.get(label)) {
            let mut low = rows_start;
            let mut high = file.bytes;
            while low < high {
                let offset = if high - low < SCANNED_BYTES { low } else { low.midpoint(high) };
                let (line, end) = file.line_from(offset)?;
                let is_row = end < file.bytes;
                let order = if is_row {
                    parse_line::<RowKey>(&line)?.id.cmp(&target.id)
                } else {
                    Ordering::Greater
                };
                match order {
                    Ordering::Less => low = end,
                    Ordering::Greater => high = offset,
                    Ordering::Equal => {
                        rows.push(parse_line(&line)?);
                        break;
                    }
                }
            }
        }
        Some(ArchivedDay { header, site: parse_line(&site)?, rows })
    }

    /// Returns whether a day has a file that is damaged or unreadable.
    pub fn is_damaged(dir: &ArchiveDir, day: Day) -> bool {
        let Ok(bytes) = dir.file(day).read_bytes() else { return true };
        bytes.is_some_and(|it| !is_of_later_release(&it) && ArchivedDay::parse(&it, day).is_none())
    }

    fn parse(bytes: &[u8], day: Day) -> Option<ArchivedDay> {
        let mut lines = std::str::from_utf8(bytes).ok()?.lines();
        let header: Header = parse_line(lines.next()?)?;
        let site = parse_line(lines.next()?)?;
        let trailer: Trailer = parse_line(lines.next_back()?)?;
        let rows: Vec<DayRow> = lines.map(parse_line).collect::<Option<_>>()?;
        let is_of_day = header.span.overlap(day.span()) == Some(header.span);
        (is_of_day && rows.len() as u64 == trailer.rows).then_some(ArchivedDay {
            header,
            site,
            rows,
        })
    }

    pub fn text(&self) -> String {
        let mut lines = vec![self.header.json(), self.site.json()];
        lines.extend(self.rows.iter().map(DayRow::json));
        lines.push(Trailer { format: FORMAT, rows: self.rows.len() as u64 }.json());
        lines.iter_mut().for_each(|line| record::add_checksum(line, 0));
        lines.concat()
    }
}

fn is_of_later_release(bytes: &[u8]) -> bool {
    let last = std::str::from_utf8(bytes).unwrap_or_default().lines().next_back();
    last.and_then(parse_line::<Trailer>).is_some_and(|trailer| trailer.format > FORMAT)
}
