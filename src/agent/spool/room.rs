//! Keeps the spool within its limit, and goes on while its disk is full.
//!
//! Beyond the limit, the oldest plain results become summaries, and then the oldest records are dropped. If
//! others fill the disk, all that is stored stays. What is new waits in memory, and a summary of it is
//! written over a **reserve**, a file that was made while there was room. So it survives the program's end,
//! and nobody can take that room. Only if even the summaries are too many, older records make room.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::queue::{QUEUE_MAX, following};
use super::{Spool, UnderWay, lock};
use crate::clock;
use crate::error::{Error, Result};
use crate::files::{self, disk};
use crate::journal::{Base, EpochIndex, Index, Segment, Totals, base_of, shrink, summary, thin};
use crate::log;
use crate::model::Mono;

/// A segment is this part of the limit, within the bounds below. A summary has figures for each target, so
/// the longer a segment, the smaller its summary.
pub(super) const SEGMENTS_PER_LIMIT: u64 = 8;
pub(super) const SEGMENT_BYTES_MIN: u64 = 16 * 1024;
const SEGMENT_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Each run that ends on a full disk leaves a reserve behind. One is a quarter of a segment, up to this size.
const RESERVES: usize = 4;
const RESERVE_BYTES_MAX: usize = 128 * 1024;
/// Shortest pause between two writes to a reserve. For each 2 KB it is a second, as flash wears out.
const RESERVE_EVERY: Duration = Duration::from_secs(5);
/// A summary goes into the file of those before it if that is not larger: each file takes whole blocks.
const JOINED_BYTES_MAX: usize = 32 * 1024;
/// How often older records make room at most: others may take it.
const MAKE_WAY_EVERY: Duration = Duration::from_secs(3600);
/// Ends what a reserve says: readers of records skip the rest of such a line.
const END: &str = "{\"base\":";

pub(super) struct Room {
    data: PathBuf,
    /// What all segments may take, in bytes.
    limit: u64,
    /// A segment ends at this size.
    pub segment_bytes: u64,
    /// The reserve that this run writes to, once it has needed one.
    own_reserve: Option<PathBuf>,
    reserve_at: Mono,
    make_way_at: Mono,
}

fn reserves(data: &Path) -> impl Iterator<Item = PathBuf> {
    (1..=RESERVES).map(|no| data.join(format!("reserve.{no}")))
}

/// Turns the records that earlier runs left only in a reserve into segments, and erases the other
/// used reserves. Returns whether it added a segment, in which case `index` is out of date.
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

/// Returns the base line of a reserve if the reserve reaches beyond the segments of its run.
fn base_of_unique_records(path: &Path, index: &Index) -> Option<Base> {
    let base = base_of(path).ok()?;
    let end = Segment { path: path.to_path_buf(), base, last: 0, bytes: 0 }.end().ok()?;
    let last_stored = index.epoch(base.epoch).map_or(0, EpochIndex::last);
    (end.last > last_stored).then_some(base)
}

/// Returns whether a reserve exists and contains no records.
fn is_blank(path: &Path) -> bool {
    files::read_bounded(path, 2 * RESERVE_BYTES_MAX)
        .is_ok_and(|bytes| !String::from_utf8_lossy(&bytes).contains("{\"seq\":"))
}

/// Overwrites a whole reserve with filler. If that fails, the reserve stays out of use until the
/// next start.
///
/// Record lines don't name their run. Any line left behind the end of a later, shorter summary
/// would therefore pass for a record of the later run.
fn erase(path: &Path) {
    let Some(stamp) = files::stamp(path) else {
        return;
    };
    let len = stamp.bytes.min(2 * RESERVE_BYTES_MAX as u64) as usize;
    let _ = disk::overwrite(path, &files::placeholder(len).as_bytes()[..len]);
}

impl Room {
    /// The room for a spool in the data directory `data`.
    pub fn new(data: &Path, allowed: u64) -> Room {
        let limit = files::room_in(data, allowed);
        let segment_bytes =
            (limit / SEGMENTS_PER_LIMIT).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX);
        let (reserve_at, make_way_at) = (Mono(0), Mono(0));
        Room { data: data.into(), limit, segment_bytes, own_reserve: None, reserve_at, make_way_at }
    }

    /// Makes the reserves that are missing, as long as there is room.
    pub fn reserve(&self) {
        // Earlier versions had another one.
        let _ = files::remove(&self.data.join("reserve"));
        let missing = reserves(&self.data).filter(|path| !files::exists(path));
        for path in missing {
            let bytes = (self.segment_bytes as usize / 4).min(RESERVE_BYTES_MAX);
            if files::replace(&path, files::placeholder(bytes).as_bytes()).is_err() {
                return;
            }
        }
    }

    /// Overwrites this run's reserve with `text`. Returns false if there is no usable reserve, or
    /// if it is too small.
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

fn in_vain(error: Error) -> bool {
    log::line(format_args!("spool: {error}"));
    false
}

impl Spool {
    /// The disk is full: has what waits in memory survive the end of the program. `durable` is the end of what is
    /// on disk.
    pub(super) fn make_way(&self, durable: &Base) {
        let mut room = lock(&self.room);
        let now = clock::mono();
        if now >= room.reserve_at
            && !self.reserve_waiting(&mut room, durable)
            && now >= room.make_way_at
        {
            room.make_way_at = now.after(MAKE_WAY_EVERY);
            self.make_room(durable.last, 0).unwrap_or_else(in_vain);
        }
    }

    /// Writes a summary of what waits to the reserve. If much waits, that also takes its place in memory.
    /// Returns whether both have room for more.
    fn reserve_waiting(&self, room: &mut Room, durable: &Base) -> bool {
        let (lines, last) = {
            let queue = lock(&self.queue);
            (following(durable.last, &queue.lines), queue.last)
        };
        if lines.is_empty() {
            return true;
        }
        let began = clock::mono();
        let base = Base { totals: Totals::default(), ..*durable };
        let under_way = lock(&self.runs).under_way(self.epoch);
        let text = summary(&base, lines.as_bytes(), &under_way);
        let fits = room.write(&text);
        let took = clock::mono().since(began);
        let rest = Duration::from_millis(text.len() as u64 / 2).max(RESERVE_EVERY).max(took * 20);
        room.reserve_at = began.after(rest);
        let mut queue = lock(&self.queue);
        if queue.count > QUEUE_MAX / 2 {
            queue.summarise(last, &text[base.line().len()..]);
        }
        fits && queue.count <= QUEUE_MAX / 2
    }

    /// `durable` is the current run's last number that is on disk.
    pub(super) fn keep_within_limit(&self, durable: u64) {
        // Nobody else makes room meanwhile.
        let room = lock(&self.room);
        while self.make_room(durable, room.limit).unwrap_or_else(in_vain) {}
    }

    /// Puts the summary of a segment into the file of the summaries before it, if that is small. Until the
    /// segment is deleted, readers skip what they find in both. Returns whether that was possible.
    fn join(&self, segment: &Segment, text: &str) -> Result<bool> {
        let (epoch, last) = (segment.base.epoch, segment.base.last);
        let before = lock(&self.index).locate(epoch, last).cloned();
        let Some(before) = before.filter(|b| b.base.thinned && b.last == last) else {
            return Ok(false);
        };
        let mut joined = files::read_bounded(&before.path, JOINED_BYTES_MAX)?;
        joined.extend_from_slice(text.as_bytes());
        files::replace(&before.path, &joined)?;
        lock(&self.index).note_joined(&before.path, segment, joined.len())
    }

    /// If the segments take more than `limit`, summarises the oldest that is still whole, or drops the oldest
    /// if none is. The one that is being written stays. Returns whether there may be more to do.
    fn make_room(&self, durable: u64, limit: u64) -> Result<bool> {
        let mut index = lock(&self.index);
        if index.bytes() <= limit {
            return Ok(false);
        }
        match index.oldest_whole(Some(self.epoch)).cloned() {
            None => self.drop_oldest(&mut index),
            // Not all of it is durable: its turn comes after the next sync.
            Some(current) if current.base.epoch == self.epoch && current.last > durable => {
                Ok(false)
            }
            Some(segment) => {
                // After a failed sync, other segments may begin or end within this one: no summary goes across that.
                let edges = index.edges_in(&segment);
                // To summarise takes a while.
                drop(index);
                self.summarise(&segment, edges)?;
                Ok(true)
            }
        }
    }

    /// Returns whether there was one to drop.
    fn drop_oldest(&self, index: &mut Index) -> Result<bool> {
        let Some(gone) = index.drop_oldest(self.epoch)? else { return Ok(false) };
        let (count, run) = (gone.last - gone.base.last, gone.base.epoch);
        if count > 0 && index.epoch(run).is_none() {
            log::line(format_args!(
                "spool: no room for run {run}: its last {count} records are dropped, too"
            ));
        }
        Ok(true)
    }

    /// Replaces a segment by its summary. That does not go across `edges`, the ends of other segments, and leaves out
    /// what managers are being sent.
    fn summarise(&self, segment: &Segment, edges: Vec<UnderWay>) -> Result<()> {
        let mut stays = edges;
        stays.extend(lock(&self.runs).under_way(segment.base.epoch));
        // With no `singles`: the exact ends of single failures would take room.
        let text = thin(segment, &stays, 0);
        if let Some(text) = &text {
            if self.join(segment, text).unwrap_or(false) {
                return Ok(());
            }
            shrink(&segment.path, text)?;
        }
        // What can't be read or gets no smaller counts as summarised, and is dropped sooner. What can't be
        // written does not, as the disk fails: it is tried again after the next sync that works.
        lock(&self.index).note_thinned(segment, text.as_deref())
    }
}
