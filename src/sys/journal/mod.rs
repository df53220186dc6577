//! The append-only record store, which holds an agent's outgoing records and a manager's history.
//!
//! A journal is a directory of segment files. Each segment starts with a header line, followed by
//! consecutive records of one epoch. Only the process that created a segment appends to it, and
//! only until a write or fsync fails. Records that were not yet durable are then rewritten to a new
//! segment, so segments can overlap and readers must skip duplicates. An incomplete last line is
//! ignored, and corruption elsewhere is reported as a gap.

mod append;
mod compact;
mod follow;
mod index;
mod segment;
mod walk;

pub use append::{Appender, SyncJob};
pub use compact::{compact, shrink, summary};
pub use follow::Follower;
pub use index::{
    Depth, EpochIndex, InFlight, Index, Segment, SegmentName, SyncTrust, gap_of, list_segments,
};
pub(crate) use segment::first_line;
pub use segment::{Item, Scanner, SegmentHeader, Totals, gap_line, last_line, read_header};
pub use walk::{DamagedLines, Walked, walk};

#[cfg(test)]
mod tests;
