//! The file of an archived day: a header, the site, and a line for each row, all with checksums.

use super::row::DayRow;
use super::site::ArchivedSite;
use super::sources::Sources;
use crate::base::error::{Error, Result};
use crate::base::json::{self, Field, Value, object_fields};
use crate::manager::history::line_stats::LineSamples;
use crate::manager::store::archive::{ArchiveDir, Day};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Name, Wall, record};
use crate::sys::{files, log};

/// The version of the format. A file with a later one is neither read nor replaced.
const FORMAT: u64 = 1;
/// How much of a file is read at first to find its header.
const HEADER_BYTES: usize = 2048;

#[derive(Debug)]
pub(crate) struct ArchivedDay {
    pub header: Header,
    pub site: DaySite,
    pub rows: Vec<DayRow>,
}

#[derive(Debug)]
pub(crate) struct Header {
    pub agent: Name,
    /// The whole day, unless its first records were deleted before it was archived.
    pub span: Span,
    /// Whether the history began on this day.
    pub is_first: bool,
    /// Where a replay of the following time has to start. That is before any pause in the records, or
    /// poor period of the line, that lasts beyond the day.
    pub resume_at: Wall,
    pub sources: Sources,
}

#[derive(Debug)]
pub(crate) struct DaySite {
    pub past: ArchivedSite,
    pub quality: LineSamples,
}

/// The last line, which shows that no other is missing.
struct Trailer {
    format: u64,
    rows: u64,
}

object_fields!(Header: agent, span, is_first or false, resume_at, sources as inline);
object_fields!(DaySite: past as inline, quality);
object_fields!(Trailer: format, rows);

impl Header {
    /// Reads only the header of a day. Returns `None` if it is missing or unusable.
    pub fn read_file(dir: &ArchiveDir, day: Day) -> Option<Header> {
        let start = files::read_prefix(dir.file(day).path(), HEADER_BYTES).ok()?;
        match start.iter().position(|byte| *byte == b'\n') {
            Some(end) => parse_line(std::str::from_utf8(&start[..end]).ok()?),
            None => Some(ArchivedDay::read(dir, day).ok()??.header),
        }
    }
}

impl ArchivedDay {
    /// Reads a day. Returns `None` if it is missing or damaged, and logs the damage.
    pub fn read(dir: &ArchiveDir, day: Day) -> Result<Option<ArchivedDay>> {
        let file = dir.file(day);
        let Some(bytes) = file.read_bytes()? else { return Ok(None) };
        let text = std::str::from_utf8(&bytes).unwrap_or_default();
        if text
            .lines()
            .next_back()
            .and_then(parse_line::<Trailer>)
            .is_some_and(|it| it.format > FORMAT)
        {
            return Err(Error::new(format!(
                "read {}: written by a later release",
                file.path().display()
            )));
        }
        let parsed = ArchivedDay::parse(text)
            .filter(|it| it.header.span.overlap(day.span()) == Some(it.header.span));
        if parsed.is_none() {
            log::line(format_args!(
                "read {}: the file is damaged, so only the remaining records show that day",
                file.path().display()
            ));
        }
        Ok(parsed)
    }

    /// Like [`ArchivedDay::read`], for a query, which can do without a day.
    pub fn read_or_skip(dir: &ArchiveDir, day: Day) -> Option<ArchivedDay> {
        ArchivedDay::read(dir, day).inspect_err(|error| log::line(error)).ok()?
    }

    fn parse(text: &str) -> Option<ArchivedDay> {
        let mut lines = text.lines();
        let header = parse_line(lines.next()?)?;
        let site = parse_line(lines.next()?)?;
        let trailer: Trailer = parse_line(lines.next_back()?)?;
        let rows: Vec<DayRow> = lines.map(parse_line).collect::<Option<_>>()?;
        (rows.len() as u64 == trailer.rows).then_some(ArchivedDay { header, site, rows })
    }

    pub fn text(&self) -> String {
        let mut lines = vec![self.header.json(), self.site.json()];
        lines.extend(self.rows.iter().map(DayRow::json));
        lines.push(Trailer { format: FORMAT, rows: self.rows.len() as u64 }.json());
        lines.iter_mut().for_each(|line| record::add_checksum(line, 0));
        lines.concat()
    }
}

fn parse_line<T: Field>(line: &str) -> Option<T> {
    record::verify(line.as_bytes()).ok()?;
    T::read(&json::parse(line.as_bytes()).ok()?).ok()
}

impl Field for Spans {
    fn read(value: &Value<'_>) -> Result<Spans, String> {
        Field::read(value).map(Spans::new)
    }

    fn write(&self, out: &mut String) {
        Vec::from_iter(self.iter()).write(out);
    }
}
