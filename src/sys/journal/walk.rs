//! Reads all records of one epoch for commands such as `report`, even while they are being written.
//!
//! Each sequence number is reported once, either with its record or as missing. If a failed fsync
//! left a record in two segments, the copy in the older segment is used. Segments that disappear
//! during the walk are skipped.

use std::path::{Path, PathBuf};

use super::index::SegmentName;
use super::segment::{IgnoredTargets, Item, Scanner};
use crate::base::error::Result;
use crate::model::record::SeqSpan;
use crate::sys::files;

/// A segment file that contains corrupt lines, and the number of those lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamagedLines {
    pub path: PathBuf,
    pub lines: u64,
}

/// The result of reading all records from one run of an agent: where they end, and any problems
/// that were found.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Walked {
    /// One past the last sequence number.
    pub next: u64,
    pub damage: Vec<DamagedLines>,
    /// The number of duplicate sequence numbers, not counting the overlap between segments that is
    /// expected after a failed fsync.
    pub repeated: u64,
    /// Whether a segment file disappeared before it could be read.
    pub vanished: bool,
}

/// Calls `each` for every record line in `segments`, and for every gap in the sequence numbers. The
/// segments must be in order and belong to one epoch.
///
/// Each line is passed with the range of sequence numbers that it covers, minus any that an earlier
/// call already covered.
pub fn walk(dir: &Path, segments: &[SegmentName], each: impl FnMut(Item<'_>)) -> Result<Walked> {
    walk_ignoring(dir, segments, None, each)
}

/// Like [`walk`], but passes over results of the `ignored` targets. The range of a line then begins with
/// those that directly precede it.
pub fn walk_ignoring(
    dir: &Path,
    segments: &[SegmentName],
    ignored: Option<&IgnoredTargets>,
    mut each: impl FnMut(Item<'_>),
) -> Result<Walked> {
    let next = segments.first().map_or(1, |s| s.first);
    let mut walked = Walked { next, ..Walked::default() };
    // This is ahead of `walked.next` if a segment ends with ignored results.
    let mut expected = next;
    for segment in segments {
        if expected < segment.first {
            each(Item::Hole(SeqSpan { first: expected, seq: segment.first - 1 }));
            walked.next = segment.first;
            expected = segment.first;
        }
        // After a failed fsync, a segment may repeat the last records of the previous one. This is
        // expected, so don't count those records as duplicates.
        let overlap = walked.next.saturating_sub(segment.first);
        let path = dir.join(&segment.name);
        let mut scanner = match Scanner::open(&path, walked.next.max(segment.first)) {
            Err(_) if !files::exists(&path) => {
                walked.vanished = true;
                continue;
            }
            opened => opened?,
        };
        scanner.reader = scanner.reader.with_large_buffer();
        scanner.ignored = ignored.cloned();
        scanner.for_each(|span, line| {
            let unseen = SeqSpan { first: walked.next, ..span };
            each(line.map_or(Item::Hole(span), |line| Item::Line(unseen, line)));
            walked.next = span.seq + 1;
        })?;
        expected = expected.max(scanner.next);
        walked.repeated += scanner.repeated.saturating_sub(overlap);
        if scanner.damaged > 0 {
            walked.damage.push(DamagedLines { path, lines: scanner.damaged });
        }
    }
    Ok(walked)
}
