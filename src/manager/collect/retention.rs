//! Keeps all histories together within `--history-limit`, or within three quarters of a smaller disk.
//! Beyond that, the oldest good results of the agent that takes the most are summarised, until half of what
//! it takes are summaries. Then it loses its oldest segment. If others fill the disk, what is stored stays,
//! and what is new waits at the agents.
//!
//! Always: an agent that takes no more than its share, which is the limit divided by the number of
//! agents, loses nothing to the size of others. Space that some agents do not need is free for
//! others. Only one history is locked at a time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::units::{count_text, size_text};
use crate::manager::shared::{HistorySlot, Shared};
use crate::manager::store::history::{History, SEGMENT_BYTES_MAX};
use crate::manager::store::tail::exported;
use crate::manager::store::{replay, run_log};
use crate::model::{Id, Name};
use crate::sys::clock;
use crate::sys::files;
use crate::sys::journal::{UnderWay, thin};
use crate::sys::log;
use crate::sys::threads::lock;

/// An agent's share has about this many segments, within bounds. Only whole segments are
/// deleted.
const SEGMENTS_PER_SHARE: u64 = 16;
const SEGMENT_BYTES_MIN: u64 = 16 * 1024;
/// Of so many single failures of a target within half an hour, summaries keep when they ended.
const SINGLES_MAX: u32 = 12;
/// Agents keep all details for some time. If the disk is full for longer than this, older records make room
/// for newer ones, one segment at a time: others may take it.
const WAITS_FOR: Duration = Duration::from_secs(24 * 3600);
const MAKE_WAY_EVERY: Duration = Duration::from_secs(3600);

/// What one agent takes, with all ids that it came with.
#[derive(Default)]
struct Usage {
    bytes: u64,
    histories: Vec<Id>,
}

impl Shared {
    pub fn history(&self, id: Id) -> HistorySlot {
        Arc::clone(lock(&self.histories).entry(id).or_default())
    }

    /// Opens the history of an agent that has connected. If it was open, it is opened again.
    pub fn open_history(&self, id: Id, name: &Name) -> Result<()> {
        let slot = self.history(id);
        let mut open = lock(&slot);
        *open = None;
        files::check_own(self.data(), self.identity.id)?;
        let mut history = History::open(self.data(), id, name)?;
        history.segment_bytes = self.segment_bytes();
        *open = Some(history);
        Ok(())
    }

    /// A segment ends at this size.
    fn segment_bytes(&self) -> u64 {
        let share = self.room / self.fleet().agents.len().max(1) as u64;
        (share / SEGMENTS_PER_SHARE).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX)
    }

    /// Saves the ends of runs, one agent after the other, as this takes the disk a while.
    pub fn save_runs(&self) {
        if let Err(error) = self.each_history(History::save_runs) {
            self.failed(format!("history: {error}"));
        }
    }

    /// Summarises or deletes what is beyond the limit. Call it whenever a segment was begun.
    pub fn retain(&self) {
        // The segments that are being written still grow.
        let room = self.room - self.room / SEGMENTS_PER_SHARE;
        let failed = loop {
            match self.make_room(room) {
                Ok(true) => {}
                done => break done.err(),
            }
        };
        failed.into_iter().for_each(|error| self.failed(format!("history: {error}")));
    }

    /// The history of this agent could not be stored. The agent keeps its records meanwhile.
    pub fn make_way(&self, agent: &Name, error: &Error) {
        self.failed(if error.is_of_full_disk() {
            // Whichever file it was, and whoever's.
            format!(
                "no room left in {}: agents keep their records meanwhile",
                self.data().display()
            )
        } else {
            format!("history of {agent}: {error}; the agent keeps its records meanwhile")
        });
        self.not_stored();
        let mut unstored = lock(&self.unstored);
        let lasting =
            unstored.as_mut().filter(|(since, _)| clock::mono().since(*since) >= WAITS_FOR);
        if let Some((since, _)) = lasting.filter(|_| error.is_of_full_disk()) {
            *since = since.after(MAKE_WAY_EVERY);
            drop(unstored);
            let made = self.make_room(0);
            made.err().into_iter().for_each(|error| self.failed(format!("history: {error}")));
        }
    }

    /// If all histories take more than `room`, summarises the oldest results of the largest, or deletes them.
    /// Returns whether there were any.
    fn make_room(&self, room: u64) -> Result<bool> {
        let _one_at_a_time = lock(&self.retaining);
        let usages = self.usages()?;
        let total: u64 = usages.values().map(|usage| usage.bytes).sum();
        let most = usages.into_iter().max_by_key(|(_, usage)| usage.bytes);
        let Some((owner, mut usage)) = most.filter(|_| total > room) else { return Ok(false) };
        if let [_, _, ..] = &*usage.histories {
            // The machine that had the name first comes first.
            let all = replay::histories(self.data())?;
            usage.histories.sort_by_key(|id| all.iter().position(|(_, known, _)| known == id));
        }
        for id in &usage.histories {
            if self.thin_oldest(*id)? {
                return Ok(true);
            }
        }
        let Some(id) = usage.histories.first() else { return Ok(false) };
        let slot = self.history(*id);
        let mut history = lock(&slot);
        let deleted = history.as_mut().map(History::delete_oldest).transpose()?;
        let (records, total) = (count_text(deleted.unwrap_or(0)), size_text(total));
        log::line(format_args!(
            "history of {owner}: {records} records deleted, because all histories together reached {total}, and this one is the largest"
        ));
        Ok(true)
    }

    /// Summarises the oldest segment of a history. Returns false if summaries take half of it already.
    fn thin_oldest(&self, id: Id) -> Result<bool> {
        let slot = self.history(id);
        let found = lock(&slot).as_ref().and_then(History::to_thin);
        let Some((segment, mut stays)) = found else { return Ok(false) };
        let (epoch, numbers) = (segment.base.epoch, segment.base.last + 1..segment.last);
        for places in exported(self.data())? {
            // This export has a part of the results, and goes on within them.
            let place = places.get(&(id, epoch)).filter(|place| numbers.contains(place));
            stays.extend(place.map(|at| UnderWay { acknowledged: *at, sent: segment.last }));
        }
        // Not under the lock: this takes a while.
        let text = thin(&segment, &stays, SINGLES_MAX);
        let mut history = lock(&slot);
        history.as_mut().map_or(Ok(()), |history| history.thin(&segment, text.as_deref()))?;
        Ok(true)
    }

    fn usages(&self) -> Result<BTreeMap<Arc<str>, Usage>> {
        let mut usages: BTreeMap<Arc<str>, Usage> = BTreeMap::new();
        self.each_history(|history| {
            let usage = usages.entry(Arc::clone(&history.owner)).or_default();
            usage.bytes += history.bytes();
            usage.histories.extend(Some(history.agent).filter(|_| history.bytes() > 0));
            Ok(())
        })?;
        Ok(usages)
    }

    /// Calls `look` for every history, one after the other. One that can't be opened is reported.
    /// Returns the first error.
    fn each_history(&self, mut look: impl FnMut(&mut History) -> Result<()>) -> Result<()> {
        let ids = run_log::agents(self.data())?;
        // A link may still use a history that somebody removed.
        lock(&self.histories).retain(|id, slot| ids.contains(id) || Arc::strong_count(slot) > 1);
        let mut outcome = Ok(());
        for id in ids {
            let slot = self.history(id);
            let mut open = lock(&slot);
            if open.is_none() {
                let opened = History::reopen(self.data(), id);
                *open = opened.map_err(|error| self.failed(format!("history: {error}"))).ok();
            }
            outcome = outcome.and(open.as_mut().map_or(Ok(()), &mut look));
        }
        outcome
    }
}
