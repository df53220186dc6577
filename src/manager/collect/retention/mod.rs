//! Retention: keeps the total size of all histories within `--history-limit`, or within three
//! quarters of the disk if that is less.
//!
//! Above the limit, the oldest successful results of the agent with the largest history are
//! compacted into summaries. Once summaries make up half of that history, its oldest segment is
//! deleted instead. If other programs fill the disk, stored records are kept and new ones wait on
//! the agents.
//!
//! The archives may take a quarter of the limit, beyond which the largest loses its oldest day. Below
//! that, only records give way, and an agent's archive counts towards the size of its history. Records
//! that aren't archived yet go last, and the time that is lost with them is saved for the reports.
//!
//! An agent that stays within its share (the limit divided by the number of agents) never loses
//! records because of another agent's records. Space that one agent doesn't need is available to the
//! others. Only one history is locked at a time.

mod forgotten;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::sort::CompactSort;
use crate::base::units::{format_count, format_size};
use crate::manager::shared::{HistorySlot, Shared};
use crate::manager::store::archive::{ArchiveDir, Day};
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::history::{History, SEGMENT_BYTES_MAX};
use crate::manager::store::inventory::SegmentExtent;
use crate::manager::store::tail::exported;
use crate::manager::store::{replay, run_log};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Id, Name};
use crate::sys::journal::{InFlight, Segment, compact};
use crate::sys::threads::lock;
use crate::sys::{clock, files, log};

/// Each agent gets a share of the history size limit, which is split into about this many segment
/// files. Only whole segments can be deleted, so each should be a small part of the share.
const SEGMENTS_PER_SHARE: u64 = 16;
const SEGMENT_BYTES_MIN: u64 = 16 * 1024;
/// The archive takes at most one of this many parts of the limit.
const ARCHIVE_DIVISOR: u64 = 4;
/// Maximum number of isolated probe failures, per target and half hour, for which compaction
/// preserves the exact time of recovery. Each such failure needs an extra entry in the summary
/// record.
const SINGLES_MAX: u32 = 12;
/// How long the disk may stay full before old records are deleted to make space for new ones. The
/// agents can be expected to buffer their new records for this long.
const DISK_FULL_GRACE: Duration = Duration::from_hours(24);
/// Time between segment deletions while the disk is full. Deleting slowly limits how much history
/// is lost if another program keeps using up the freed space.
const DISK_FULL_EVICTION_INTERVAL: Duration = Duration::from_hours(1);

/// The disk usage of one agent, across all IDs that it has connected with.
#[derive(Default)]
struct Usage {
    /// The size of the records.
    bytes: u64,
    histories: Vec<Id>,
    archive_bytes: u64,
    archives: Vec<ArchiveDir>,
}

/// The next thing that an agent's records would lose.
struct Cut {
    history: Id,
    action: Action,
    /// The time of the affected records that the archive lacks.
    unarchived: Spans,
}

enum Action {
    /// Compacts a segment, with these boundaries between its summaries.
    Compact(Segment, Vec<InFlight>),
    DeleteOldest,
}

/// Chooses the segment of a history that is compacted next, as [`History::next_to_compact`] does.
type NextSegment = fn(&History) -> Option<(Segment, Vec<InFlight>)>;

impl Shared {
    pub fn history(&self, id: Id) -> HistorySlot {
        Arc::clone(lock(&self.histories).entry(id).or_default())
    }

    /// Opens the history of an agent that has connected, or reopens it if it is already open.
    pub fn open_history(&self, id: Id, name: &Name) -> Result<()> {
        let slot = self.history(id);
        let mut open = lock(&slot);
        *open = None;
        files::check_dir_identity(self.data(), self.identity.id)?;
        let mut history = History::open(self.data(), id, name)?;
        let share = self.history_limit / self.fleet().agents.len().max(1) as u64;
        history.segment_bytes =
            (share / SEGMENTS_PER_SHARE).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX);
        *open = Some(history);
        Ok(())
    }

    /// Saves the last stored sequence number of every agent run. Saving is slow, so this locks only
    /// one agent's history at a time.
    pub fn save_runs(&self) {
        if let Err(error) = self.each_history(History::save_runs) {
            self.report_failure(format!("history: {error}"));
        }
    }

    /// Like [`Shared::save_runs`], but only for the agents that have a run that was never saved.
    pub fn save_new_runs(&self) {
        if let Err(error) = self.each_history(History::save_new_runs) {
            self.report_failure(format!("history: {error}"));
        }
    }

    /// Compacts or deletes records until the total size of all histories is within `history_limit`.
    /// Call this after starting a new segment.
    pub fn enforce_retention(&self) {
        // Leave space for the segments that are still being written.
        let limit = self.history_limit - self.history_limit / SEGMENTS_PER_SHARE;
        // Records wait for the archive in the part of that space that those segments can't fill.
        let open_bytes = self.fleet().agents.len() as u64 * SEGMENT_BYTES_MAX;
        let waiting_limit = self.history_limit.saturating_sub(open_bytes);
        loop {
            match self.shrink_largest(limit, waiting_limit) {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => return self.report_failure(format!("history: {error}")),
            }
        }
        if let Err(error) = self.delete_forgotten_records() {
            self.report_failure(format!("history: {error}"));
        }
    }

    /// Reports that the records of `agent` could not be stored. The agent keeps the records until
    /// storing them succeeds.
    ///
    /// If the disk has been full for a long time, this also frees space by compacting or deleting
    /// the oldest segment of the largest history.
    pub fn handle_storage_error(&self, agent: &Name, error: &Error) {
        let is_disk_full = error.is_disk_full();
        self.report_failure(if is_disk_full {
            // Failures are deduplicated by their text, so omit the file and agent names in order to
            // log a full disk only once.
            format!(
                "no space left in {}: agents keep their records until space is freed",
                self.data().display()
            )
        } else {
            format!(
                "history of {agent}: {error}; the agent keeps its records until they can be stored"
            )
        });
        self.record_storage_error();

        let mut unstored = lock(&self.unstored);
        let Some((since, _)) = unstored.as_mut() else { return };
        if !is_disk_full || clock::mono().since(*since) < DISK_FULL_GRACE {
            return;
        }
        // The disk has been full for longer than `DISK_FULL_GRACE`, so free some space. Move
        // `since` forward, so that this happens only once per `DISK_FULL_EVICTION_INTERVAL`.
        *since = since.after(DISK_FULL_EVICTION_INTERVAL);
        drop(unstored);
        // Pass a size limit of 0, so that space is freed even if the histories are small.
        if let Err(error) = self.shrink_largest(0, 0) {
            self.report_failure(format!("history: {error}"));
        }
    }

    /// If the total size of all histories exceeds `limit`, compacts or deletes the oldest segment
    /// of the largest one. Returns `true` if a segment was compacted or deleted.
    ///
    /// A segment that is not archived yet is spared up to `waiting_limit`.
    fn shrink_largest(&self, limit: u64, waiting_limit: u64) -> Result<bool> {
        let _one_at_a_time = lock(&self.retaining);
        let usages = self.usages()?;
        let archived: u64 = usages.values().map(|usage| usage.archive_bytes).sum();
        if archived > self.history_limit / ARCHIVE_DIVISOR {
            let largest = usages.iter().max_by_key(|(_, usage)| usage.archive_bytes);
            return largest
                .map_or(Ok(false), |(owner, usage)| self.expire_oldest_day(owner, usage));
        }
        let total = archived + usages.values().map(|usage| usage.bytes).sum::<u64>();
        let catch_up_limit = self.catch_up_limit(total);
        let is_disk_full = limit == 0;
        if total <= limit || (!is_disk_full && catch_up_limit.is_some_and(|limit| total <= limit)) {
            return Ok(false);
        }

        let share = limit / usages.len() as u64;
        let mut largest_first = Vec::from_iter(&usages);
        largest_first.compact_sort_by_key(|(_, usage)| Reverse(usage.bytes + usage.archive_bytes));
        for &(owner, usage) in &largest_first {
            let Some(cut) = self.next_cut(owner, usage)? else { continue };
            if !cut.unarchived.is_empty() {
                // This history is large only because of its archive, which needs the records that are left.
                if usage.bytes <= share.min(usage.archive_bytes) {
                    continue;
                }
                if self.is_backlog(&cut.unarchived) {
                    self.archive.is_awaited.store(true, Ordering::Relaxed);
                }
                if total <= waiting_limit {
                    return Ok(false);
                }
            }
            match cut.action {
                Action::Compact(segment, boundaries) => {
                    self.compact(cut.history, &segment, boundaries)?
                }
                Action::DeleteOldest => {
                    let records = format_count(self.delete_oldest(cut.history, &cut.unarchived)?);
                    let total = format_size(total);
                    log::line(format_args!(
                        "history of {owner}: {records} records deleted, because all histories together reached {total}, and this one is the largest"
                    ));
                }
            }
            return Ok(true);
        }
        largest_first
            .first()
            .map_or(Ok(false), |(owner, usage)| self.expire_oldest_day(owner, usage))
    }

    /// Chooses what an agent's records lose next. Returns `None` if it has none.
    fn next_cut(&self, owner: &str, usage: &Usage) -> Result<Option<Cut>> {
        let mut ids = usage.histories.clone();
        if ids.len() > 1 {
            // Shrink the oldest history first. An agent has several histories if its machine was
            // replaced.
            let oldest_first = replay::histories(self.data())?;
            ids.compact_sort_by_key(|id| oldest_first.iter().position(|(_, other, _)| other == id));
        }
        let Some(&oldest) = ids.first() else { return Ok(None) };
        let compaction = |next: NextSegment| {
            ids.iter().find_map(|&id| {
                let (segment, boundaries) = lock(&self.history(id)).as_ref().and_then(next)?;
                let unarchived = self.unarchived_time(owner, id, &segment);
                Some(Cut { history: id, action: Action::Compact(segment, boundaries), unarchived })
            })
        };

        let mut usual = compaction(History::next_to_compact);
        if let Some(cut) = usual.take_if(|cut| cut.unarchived.is_empty()) {
            return Ok(Some(cut));
        }
        let unarchived = self.unarchived_time_of_oldest(owner, oldest);
        let deletion = Cut { history: oldest, action: Action::DeleteOldest, unarchived };
        if deletion.unarchived.is_empty() {
            return Ok(Some(deletion));
        }
        // Summaries keep the outages of a backlog for the archive, so all of it is compacted first.
        let of_backlog = || {
            compaction(History::oldest_uncompacted).filter(|cut| self.is_backlog(&cut.unarchived))
        };
        Ok(Some(usual.or_else(of_backlog).unwrap_or(deletion)))
    }

    /// Returns whether the `unarchived` time begins on a day that is over.
    fn is_backlog(&self, unarchived: &Spans) -> bool {
        unarchived.iter().next().is_some_and(|span| Day::of(span.from) < Day::of(self.now()))
    }

    fn extent(&self, owner: &str, id: Id, segment: &Segment) -> Option<SegmentExtent> {
        let clocks =
            owner.parse().ok().and_then(|agent| Clocks::load(self.data(), &agent, id).ok());
        SegmentExtent::of(segment, &clocks.unwrap_or_default())
    }

    fn unarchived_time(&self, owner: &str, id: Id, segment: &Segment) -> Spans {
        let extent = self.extent(owner, id, segment);
        let dir = ArchiveDir::new(self.data(), id);
        extent.map_or_default(|extent| dir.lacking(&extent, self.now()))
    }

    /// Returns the unarchived time of a history's oldest segment, and of the pause after it.
    fn unarchived_time_of_oldest(&self, owner: &str, id: Id) -> Spans {
        let [oldest, next] = self.oldest_segments(id);
        let mut unarchived = oldest.map_or_default(|it| self.unarchived_time(owner, id, &it));
        let last = unarchived.iter().next_back();
        if let Some(last) = last {
            let next_start = next.and_then(|next| self.extent(owner, id, &next)?.times);
            let until = next_start.map_or(last.until, |(first, _)| first.min(self.now()));
            unarchived.insert(Span { until: until.max(last.until), ..last });
        }
        unarchived
    }

    /// Returns the oldest segment of a history, and the next one of the same run.
    fn oldest_segments(&self, id: Id) -> [Option<Segment>; 2] {
        let slot = self.history(id);
        let history = lock(&slot);
        [0, 1].map(|index| history.as_ref()?.oldest_run().get(index).cloned())
    }

    /// Deletes the oldest segment of a history, and returns the number of its records. `unarchived` is
    /// the time that is lost with them.
    fn delete_oldest(&self, id: Id, unarchived: &Spans) -> Result<u64> {
        let dir = ArchiveDir::new(self.data(), id);
        // On a full disk, saving works only after the deletion.
        let is_saved = unarchived.is_empty() || dir.add_never_archived(unarchived).is_ok();
        let records = lock(&self.history(id)).as_mut().map(History::delete_oldest).transpose()?;
        if !is_saved {
            self.report_if_failed(dir.add_never_archived(unarchived));
        }
        Ok(records.unwrap_or(0))
    }

    /// Returns the size up to which all records are kept, while those found at the start are being
    /// archived. The histories now have `total` bytes.
    fn catch_up_limit(&self, total: u64) -> Option<u64> {
        if !self.archive.is_catching_up.load(Ordering::Relaxed) {
            return None;
        }
        let initial = *self.archive.initial_bytes.get_or_init(|| total);
        if initial <= self.history_limit {
            return Some(self.history_limit);
        }
        // The limit was lowered. Until it takes effect, allow for the archive and for new records.
        Some(
            initial
                + self.history_limit / ARCHIVE_DIVISOR
                + self.history_limit / SEGMENTS_PER_SHARE,
        )
    }

    /// Deletes an agent's oldest archived day, and returns whether it had one.
    fn expire_oldest_day(&self, owner: &str, usage: &Usage) -> Result<bool> {
        let mut oldest = Vec::new();
        for dir in &usage.archives {
            oldest.extend(dir.days()?.first().map(|day| (*day, dir)));
        }
        let Some((day, dir)) = oldest.into_iter().min_by_key(|(day, _)| *day) else {
            usage.archives.iter().for_each(|dir| self.archive.measure_again(dir));
            return Ok(false);
        };
        self.archive.expire(dir, day, self.now())?;
        log::line(format_args!(
            "archive of {owner}: {} deleted, to stay within the history's limit",
            day.date()
        ));
        Ok(true)
    }

    /// Compacts a segment of a history into summaries, none of which crosses the `boundaries`.
    fn compact(&self, id: Id, segment: &Segment, mut boundaries: Vec<InFlight>) -> Result<()> {
        let epoch = segment.header.epoch;
        let sequence_range = segment.header.last + 1..segment.last;
        for cursors in exported(self.data())? {
            let Some(&cursor) = cursors.get(&(id, epoch)) else { continue };
            if sequence_range.contains(&cursor) {
                // Add a boundary at the position where an export will resume reading, so that no
                // summary mixes exported records with records that have yet to be exported.
                boundaries.push(InFlight { acknowledged: cursor, sent: segment.last });
            }
        }

        // Compact without holding the lock, because compaction is slow.
        let compacted = compact(segment, &boundaries, SINGLES_MAX);
        if let Some(history) = lock(&self.history(id)).as_mut() {
            history.compact(segment, compacted.as_deref())?;
        }
        Ok(())
    }

    fn usages(&self) -> Result<BTreeMap<Arc<str>, Usage>> {
        let mut usages: BTreeMap<Arc<str>, Usage> = BTreeMap::new();
        let mut owners = BTreeMap::new();
        self.each_history(|history| {
            owners.insert(history.agent, Arc::clone(&history.owner));
            let usage = usages.entry(Arc::clone(&history.owner)).or_default();
            usage.bytes += history.bytes();
            if history.bytes() > 0 {
                usage.histories.push(history.agent);
            }
            Ok(())
        })?;
        // An unreadable archive must not keep the records from being limited.
        for id in ArchiveDir::ids(self.data()).unwrap_or_default() {
            let owner = owners.remove(&id).unwrap_or_else(|| id.to_string().into());
            let usage = usages.entry(owner).or_default();
            let dir = ArchiveDir::new(self.data(), id);
            usage.archive_bytes += self.archive.bytes(&dir).unwrap_or_default();
            usage.archives.push(dir);
        }
        Ok(usages)
    }

    /// Calls `visit` on each history in turn, and returns the first error from `visit`. A history
    /// that cannot be opened is logged and skipped.
    fn each_history(&self, mut visit: impl FnMut(&mut History) -> Result<()>) -> Result<()> {
        let ids = run_log::agents(self.data())?;
        // Drop the entries of histories that have been deleted from disk, unless an agent's
        // connection still uses them.
        lock(&self.histories).retain(|id, slot| ids.contains(id) || Arc::strong_count(slot) > 1);
        let mut outcome = Ok(());
        for id in ids {
            let slot = self.history(id);
            let mut history_guard = lock(&slot);
            if history_guard.is_none() {
                let opened = History::reopen(self.data(), id);
                *history_guard =
                    opened.map_err(|error| self.report_failure(format!("history: {error}"))).ok();
            }
            if let Some(history) = history_guard.as_mut() {
                outcome = outcome.and(visit(history));
            }
        }
        outcome
    }
}
