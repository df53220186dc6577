//! The append-only record store: an agent's spool and a manager's history alike.
//!
//! A journal is a directory of segment files. A segment begins with a base line (agent, epoch, last
//! number before it, totals so far), followed by the records of one epoch in order. Only the
//! process that created a segment writes to it, until the first failed write or sync. Lines that
//! were not durable are then repeated in the next segment, and readers skip the numbers that they
//! have seen. An incomplete last line is ignored, and damage becomes a gap.

mod append;
mod follow;
mod index;
mod segment;
mod thin;
mod walk;

pub use append::{Appender, SyncJob};
pub use follow::Follower;
pub use index::{
    Depth, EpochIndex, Index, Segment, SegmentName, SyncTrust, UnderWay, gap_of, list_segments,
};
pub use segment::{Base, Item, Scanner, Totals, base_of, gap_line, last_line};
pub use thin::{shrink, summary, thin};
pub use walk::{DamagedLines, Walked, walk};

#[cfg(test)]
mod tests;
