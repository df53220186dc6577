//! Enforces the spool's size limit, and keeps records safe while the disk is full.
//!
//! When the spool exceeds its limit, the oldest successful results are compacted into summaries. If
//! that is not enough, the oldest segment files are deleted.
//!
//! If other programs fill the disk, the stored records are kept, and new records wait in memory. So
//! that the new records survive a restart, a summary of them is periodically written to a
//! **reserve**: a file that was preallocated while there was space. At the next start, the reserve
//! becomes a segment.
//!
//! Stored records are deleted to make room only if even the summary doesn't fit. If there is no
//! reserve, nothing is deleted for this purpose in the first hour after the agent starts, so that a
//! crash loop doesn't delete a segment on every start.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::queue::{QUEUE_MAX, with_leading_gap};
use super::{InFlight, Spool, lock};
use crate::base::error::{Error, Result};
use crate::model::Mono;
use crate::sys::files::{self, disk};
use crate::sys::journal::{
    EpochIndex, Index, Segment, SegmentHeader, Totals, compact, read_header, shrink, summary,
};
use crate::sys::{clock, log};

/// The desired number of segment files in a full spool. The actual number may differ, because
/// segments have a minimum and a maximum size. A few large segments compact better than many small
/// ones, because each segment's summary repeats the statistics for every target.
pub(super) const SEGMENTS_PER_LIMIT: u64 = 8;
pub(super) const SEGMENT_BYTES_MIN: u64 = 16 * 1024;
const SEGMENT_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// The number of files that are preallocated so that a summary of new records can be saved even
/// when the disk is full. One file is used up each time the agent exits with a full disk.
const RESERVES: usize = 4;
/// Maximum size of a reserve file, which is preallocated for use when the disk is full. A reserve
/// file is a quarter of the segment size, up to this limit.
const RESERVE_BYTES_MAX: usize = 128 * 1024;
/// Minimum delay between writes to the preallocated file that holds records while the disk is full.
/// To reduce wear on flash storage, a large write extends the delay to one second for every 2 KB
/// written.
const RESERVE_EVERY: Duration = Duration::from_secs(5);
/// Maximum size of a file into which several summaries are merged. Merging saves space because
/// every file occupies whole disk blocks.
const MERGED_BYTES_MAX: usize = 32 * 1024;
/// Minimum time between deletions of old records to make room on a full disk. Other programs may
/// use up the freed space, so deleting continuously could empty the spool without solving the
/// problem.
const EVICTION_INTERVAL: Duration = Duration::from_hours(1);
/// The marker that is written after the last record in a preallocated reserve file.
///
/// The file is overwritten in place, so the remains of an older line may follow the marker. The
/// marker looks like the start of a header line, so readers skip those remains instead of reporting
/// them as corrupt.
const END: &str = "{\"base\":";

/// The spool's size limits, and its preallocated files for use on a full disk.
#[derive(Default)]
pub(super) struct SpaceLimits {
    data: PathBuf,
    /// Maximum size of all segments, in bytes.
    limit: u64,
    /// The size in bytes at which a segment file is closed and a new one is started.
    pub segment_bytes: u64,
    /// The preallocated file that this agent process writes to while the disk is full, or `None` if
    /// it has not needed one yet.
    own_reserve: Option<PathBuf>,
    next_reserve_write: Mono,
    next_sacrifice: Mono,
    /// The end of the grace period after startup.
    ///
    /// If the disk is full and there is no preallocated reserve file to write to, old records are
    /// normally deleted to make room. That doesn't happen during the grace period. Otherwise, an
    /// agent in a crash loop would delete a segment on every start, because a restart resets the
    /// timer that rate-limits deletions (`next_sacrifice`).
    grace_until: Mono,
}

fn reserves(data: &Path) -> impl Iterator<Item = PathBuf> {
    (1..=RESERVES).map(|number| data.join(format!("reserve.{number}")))
}

/// Recovers the records that earlier runs wrote to preallocated reserve files while the disk was
/// full. A reserve file becomes a segment if it holds the only copy of its records, and is erased
/// otherwise.
///
/// Returns whether a segment was added, in which case `index` is out of date.
pub(super) fn recover(data: &Path, index: &Index) -> bool {
    let mut recovered = false;
    for path in reserves(data) {
        if let Some(base) = base_of_unique_records(&path, index) {
            let target = index.dir.join(base.file_name());
            recovered |= disk::rename(&path, &target).is_ok();
        } else if !is_blank(&path) {
            erase(&path);
        }
    }
    recovered
}

/// Returns the header of the preallocated reserve file at `path`, if the file holds the only copy
/// of some records. That is the case if it ends with a later record than the regular segment files
/// do.
fn base_of_unique_records(path: &Path, index: &Index) -> Option<SegmentHeader> {
    let base = read_header(path).ok()?;
    let end = Segment { path: path.to_path_buf(), header: base, last: 0, bytes: 0 }.end().ok()?;
    let last_stored = index.epoch(base.epoch).map_or(0, EpochIndex::last);
    (end.last > last_stored).then_some(base)
}

/// Returns whether the preallocated reserve file at `path` exists and contains no records.
fn is_blank(path: &Path) -> bool {
    files::read_bounded(path, 2 * RESERVE_BYTES_MAX)
        .is_ok_and(|bytes| !String::from_utf8_lossy(&bytes).contains("{\"seq\":"))
}

/// Overwrites an entire reserve file with filler. Reserve files are preallocated for use when the
/// disk is full. If the write fails, the file is not used again until the agent restarts.
///
/// A partial erase would not be enough, because a later run of the agent could write a shorter
/// summary to the file. Records don't identify their run, so the leftover lines would be mistaken
/// for that run's records.
fn erase(path: &Path) {
    let Some(stamp) = files::stamp(path) else {
        return;
    };
    let len = stamp.bytes.min(2 * RESERVE_BYTES_MAX as u64) as usize;
    let _ = disk::overwrite(path, &files::placeholder(len).as_bytes()[..len]);
}

impl SpaceLimits {
    /// Computes the limits for a spool in the directory `data`. The size limit is `allowed` bytes
    /// or three quarters of the disk, whichever is smaller.
    pub fn new(data: &Path, allowed: u64) -> SpaceLimits {
        let limit = files::disk_quota(data, allowed);
        let segment_bytes =
            (limit / SEGMENTS_PER_LIMIT).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX);
        let grace_until = clock::mono().after(EVICTION_INTERVAL);
        SpaceLimits { data: data.into(), limit, segment_bytes, grace_until, ..Default::default() }
    }

    /// Creates any missing reserve files, as far as disk space allows. These files are preallocated
    /// so that a summary of new records can still be saved when the disk is full.
    pub fn create_reserves(&self) {
        // Remove the single reserve file that earlier versions used.
        let _ = files::remove(&self.data.join("reserve"));
        let missing = reserves(&self.data).filter(|path| !files::exists(path));
        for path in missing {
            let bytes = (self.segment_bytes as usize / 4).min(RESERVE_BYTES_MAX);
            if files::replace(&path, files::placeholder(bytes).as_bytes()).is_err() {
                return;
            }
        }
    }

    /// Writes `text` to this run's reserve file, which was preallocated for use when the disk is
    /// full. Returns `false` if there is no usable reserve file, or if it is too small.
    fn write(&mut self, text: &str) -> bool {
        if !self.own_reserve.as_deref().is_some_and(files::exists) {
            self.own_reserve = reserves(&self.data).find(|path| is_blank(path));
        }
        let Some(path) = &self.own_reserve else {
            return false;
        };
        disk::overwrite(path, format!("{text}{END}").as_bytes()).is_ok()
    }
}

pub(super) fn log_error(error: Error) {
    log::line(format_args!("spool: {error}"));
}

impl Spool {
    /// Saves as much of the in-memory queue as possible while the disk is full. If the preallocated
    /// reserve file is not enough, compacts or deletes one old segment, at most once per
    /// `EVICTION_INTERVAL`. `durable` is the position of the last record on disk.
    pub(super) fn handle_full_disk(&self, durable: &SegmentHeader) {
        let mut limits = lock(&self.room);
        let now = clock::mono();
        if now < limits.next_reserve_write {
            return;
        }
        let has_space = self.save_queue_to_reserve(&mut limits, durable);
        if has_space || now < limits.next_sacrifice {
            return;
        }

        limits.next_sacrifice = now.after(EVICTION_INTERVAL);
        if let Err(error) = self.free_space(durable.last, 0) {
            log_error(error);
        }
    }

    /// Writes a summary of the queued records to the reserve file, which is preallocated for use
    /// when the disk is full. If the queue is more than half full, the summary also replaces the
    /// queued records.
    ///
    /// Returns `true` if the summary fit in the file and the queue is now at most half full, so
    /// that there is no need to free disk space. Shortly after startup (until `grace_until`), a
    /// missing reserve file is treated as if the summary had fit.
    fn save_queue_to_reserve(&self, limits: &mut SpaceLimits, durable: &SegmentHeader) -> bool {
        let (lines, last) = {
            let queue = lock(&self.queue);
            (with_leading_gap(durable.last, &queue.lines), queue.last)
        };
        if lines.is_empty() {
            return true;
        }
        let began = clock::mono();
        let header = SegmentHeader { totals: Totals::default(), ..*durable };
        let in_flight = lock(&self.runs).in_flight(self.epoch);
        let text = summary(&header, lines.as_bytes(), &in_flight);
        let fits = limits.write(&text);
        let took = clock::mono().since(began);
        // Delay the next write, so that writing averages at most about 2 KB per second (to reduce
        // flash wear) and takes at most 5% of the time.
        let delay = Duration::from_millis(text.len() as u64 / 2).max(RESERVE_EVERY).max(took * 20);
        limits.next_reserve_write = began.after(delay);
        let mut queue = lock(&self.queue);
        if queue.count > QUEUE_MAX / 2 {
            queue.summarise(last, &text[header.line().len()..]);
        }
        let can_wait = limits.own_reserve.is_none() && began < limits.grace_until;
        (fits || can_wait) && queue.count <= QUEUE_MAX / 2
    }

    /// Frees space until the spool is within its size limit. `durable` is the sequence number of
    /// the current run's last synced record.
    pub(super) fn keep_within_limit(&self, durable: u64) {
        // Hold the lock so that the writer thread can't free space at the same time.
        let limits = lock(&self.room);
        loop {
            match self.free_space(durable, limits.limit) {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => return log_error(error),
            }
        }
    }

    /// Appends a segment's summary (`text`) to the preceding segment, and then deletes the
    /// summarised segment. Does nothing and returns `false` if the preceding segment is missing or
    /// has not been compacted yet.
    ///
    /// Between the append and the deletion, both files cover the same records. Readers skip the
    /// duplicates.
    fn merge_summary(&self, segment: &Segment, text: &str) -> Result<bool> {
        let SegmentHeader { epoch, last, .. } = segment.header;
        let before = lock(&self.index).locate(epoch, last).cloned();
        let Some(before) = before.filter(|b| b.header.thinned && b.last == last) else {
            return Ok(false);
        };
        let mut joined = files::read_bounded(&before.path, MERGED_BYTES_MAX)?;
        joined.extend_from_slice(text.as_bytes());
        files::replace(&before.path, &joined)?;
        lock(&self.index).record_merge(&before.path, segment, joined.len())
    }

    /// Frees some space if the spool exceeds `limit`, and returns whether another call may be
    /// needed.
    ///
    /// Each call summarises the oldest uncompacted segment or, if there is none, drops the oldest
    /// segment. The segment that is being written is left alone.
    fn free_space(&self, durable: u64, limit: u64) -> Result<bool> {
        let mut index = lock(&self.index);
        if index.bytes() <= limit {
            return Ok(false);
        }
        match index.oldest_uncompacted(Some(self.epoch)).cloned() {
            None => self.drop_oldest(&mut index),
            // Don't compact a segment that is not fully durable; wait for the next sync.
            Some(current) if current.header.epoch == self.epoch && current.last > durable => {
                Ok(false)
            }
            Some(segment) => {
                // Segments can overlap after a failed sync. Find where other segments start or end
                // within this one. A summary must not span those points, because a reader may
                // switch segments there.
                let edges = index.edges_in(&segment);
                // Unlock the index first, because summarising is slow.
                drop(index);
                self.summarise(&segment, edges)?;
                Ok(true)
            }
        }
    }

    /// Drops the oldest segment, and returns whether there was one to drop.
    fn drop_oldest(&self, index: &mut Index) -> Result<bool> {
        let Some(dropped) = index.drop_oldest(self.epoch)? else { return Ok(false) };
        let count = dropped.last - dropped.header.last;
        let run = dropped.header.epoch;
        if count > 0 && index.epoch(run).is_none() {
            log::line(format_args!(
                "spool: no space for run {run}: its last {count} records are dropped too"
            ));
        }
        Ok(true)
    }

    /// Compacts a segment by replacing its ordinary results with summary records. Records that were
    /// sent to a manager but not yet acknowledged are left unchanged.
    ///
    /// Segments can overlap after a failed sync. `edges` holds the points at which other segments
    /// start or end within this one. No summary spans such a point, because a reader may switch
    /// segments there.
    fn summarise(&self, segment: &Segment, edges: Vec<InFlight>) -> Result<()> {
        let mut boundaries = edges;
        boundaries.extend(lock(&self.runs).in_flight(segment.header.epoch));
        // Pass 0 for `singles`, so that a target's successful probes stay in one summary entry even
        // if an isolated failure lies between them. This saves space, but loses the exact time at
        // which the target recovered.
        let text = compact(segment, &boundaries, 0);
        if let Some(text) = &text {
            if self.merge_summary(segment, text).unwrap_or(false) {
                return Ok(());
            }
            shrink(&segment.path, text)?;
        }
        // Mark the segment as compacted even if it couldn't be read or didn't shrink, so that it is
        // deleted instead of being compacted again. After a write error, this line isn't reached,
        // so compaction is retried after the next successful sync.
        lock(&self.index).mark_compacted(segment, text.as_deref())
    }
}
