//! The append-only record store, which holds an agent's outgoing records and a manager's history.
//!
//! A journal is a directory of segment files. Each segment starts with a header line, followed by
//! consecutive records of one epoch. Only the process that created a segment appends to it, and
//! only until a write or fsync fails. Records that were not yet durable are then rewritten to a new
//! segment, so segments can overlap and readers must skip duplicates. An incomplete last line is
//! ignored, and corruption elsewhere is reported as a gap.

pub(crate) mod append;
mod compact;
mod follow;
pub(crate) mod index;
mod segment;
mod walk;

pub(crate) use append::{Appender, SyncJob};
pub(crate) use compact::{compact, shrink, summary};
pub(crate) use follow::Follower;
pub(crate) use index::{
    Depth, EpochIndex, InFlight, Index, Segment, SegmentName, SyncTrust, gap_of, list_segments,
};
pub use segment::SegmentHeader;
pub(crate) use segment::first_line;
pub(crate) use segment::{IgnoredTargets, Item, Scanner, Totals, gap_line, last_line, read_header};
pub(crate) use walk::{DamagedLines, Walked, walk, walk_ignoring};

#[cfg(test)]
mod tests;
