//! Reads one epoch from its first segment to its last, even while it is being written, for commands
//! such as `report`.
//!
//! Every number comes once: in a line, or in a gap. A failed sync can leave numbers in two
//! segments: those of the older one count. Segments that are gone are skipped.

use std::path::{Path, PathBuf};

use super::index::SegmentName;
use super::segment::{Item, Scanner};
use crate::error::Result;
use crate::files;
use crate::record::SeqSpan;

/// Lines of a segment that fail their check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamagedLines {
    pub path: PathBuf,
    pub lines: u64,
}

/// What else was found.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Walked {
    /// One past the last number.
    pub next: u64,
    pub damage: Vec<DamagedLines>,
    /// How many numbers came a second time.
    pub repeated: u64,
    /// A segment disappeared before it was read.
    pub vanished: bool,
}

/// Walks over `segments`, all of one epoch in `dir`, in order. Passes on lines, of whose numbers the
/// span holds the new ones, and holes.
pub fn walk(
    dir: &Path,
    segments: &[SegmentName],
    mut each: impl FnMut(Item<'_>),
) -> Result<Walked> {
    let next = segments.first().map_or(1, |s| s.first);
    let mut walked = Walked { next, ..Walked::default() };
    for segment in segments {
        if walked.next < segment.first {
            each(Item::Hole(SeqSpan { first: walked.next, seq: segment.first - 1 }));
            walked.next = segment.first;
        }
        // Left by a failed sync.
        let overlap = walked.next.saturating_sub(segment.first);
        let path = dir.join(&segment.name);
        let mut scanner = match Scanner::open(&path, walked.next) {
            Err(_) if !files::exists(&path) => {
                walked.vanished = true;
                continue;
            }
            opened => opened?,
        };
        scanner.reader = scanner.reader.reading_ahead();
        loop {
            match scanner.item()? {
                Item::End => break,
                Item::Hole(span) => each(Item::Hole(span)),
                Item::Line(span, line) => {
                    each(Item::Line(SeqSpan { first: span.first.max(walked.next), ..span }, line));
                }
            }
            walked.next = scanner.next;
        }
        walked.repeated += scanner.repeated.saturating_sub(overlap);
        if scanner.damaged > 0 {
            walked.damage.push(DamagedLines { path, lines: scanner.damaged });
        }
    }
    Ok(walked)
}
