//! One agent's history: its record lines, stored unchanged in segment files and grouped by epoch
//! (run of the agent).
//!
//! After a reconnect, the agent resumes from the last sequence number stored for each epoch. If a
//! crash loses an acknowledgement, the only effect is that some records arrive twice, and the
//! duplicates are skipped. A record that would leave a gap in the sequence numbers is an error and
//! ends the session.
//!
//! [`Runs`] separately tracks where each epoch ended, and how many of its records the retention
//! policy has deleted.

use std::path::Path;
use std::sync::Arc;

use crate::base::error::{Error, Result};
use crate::manager::store::agent_state;
use crate::manager::store::run_log::{self, Mark, Runs};
use crate::model::record::{self, Body, GapReason, Record, SeqSpan};
use crate::model::{Epoch, Id, NAME_LEN_MAX, Name, Wall};
use crate::net::link::protocol::EpochRange;
use crate::sys::clock;
use crate::sys::files;
use crate::sys::journal::{
    Appender, Depth, EpochIndex, InFlight, Index, Segment, SegmentHeader, SyncJob, SyncTrust,
    list_segments, shrink,
};
use crate::sys::log;

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_manager_store_history::*;

/// Maximum size of a segment.
pub const SEGMENT_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Maximum number of agent runs in a history, because each run makes the history slower to open.
/// Beyond this limit, the oldest segment is deleted whenever a new one is started.
const RUNS_MAX: usize = if cfg!(test) { 400 } else { 10_000 };
/// The file that names the agent to which a history belongs.
const NAME_FILE: &str = "agent";
/// The file that lists the agent's former names, each with the time at which it was replaced.
const FORMER_NAMES_FILE: &str = "former-names.json";
/// Maximum number of former names kept per agent. The oldest are dropped first.
const FORMER_NAMES_MAX: usize = 100;

/// One agent's history, open for writing.
pub struct History {
    index: Index,
    pub agent: Id,
    /// The agent's last known name, or its id if the name is unknown.
    pub owner: Arc<str>,
    /// The size in bytes at which a segment file is closed.
    pub segment_bytes: u64,
    runs: Runs,
    /// The open appender for the agent run (epoch) whose records were written most recently.
    writer: Option<Appender>,
    /// Whether `writer` has received any records from the agent. Markers for lost records don't
    /// count, because the manager writes those itself.
    has_received: bool,
    /// The positions, as `(epoch, sequence number)`, of records that are safely on disk but have
    /// not been acknowledged to the agent yet.
    durable: Vec<(Epoch, u64)>,
}

/// Reads the agent's name from the history in `dir`. Returns `None` if it is missing or invalid.
pub fn read_agent_name(dir: &Path) -> Option<Name> {
    let bytes = files::read_bounded(&dir.join(NAME_FILE), NAME_LEN_MAX + 1).ok()?;
    std::str::from_utf8(&bytes).ok()?.trim_end().parse().ok()
}

/// Reads the former names of the agent whose history is in `dir`, oldest first. Each is paired with
/// the time at which the agent first connected under the next name.
pub(crate) fn read_former_names(dir: &Path) -> Vec<(Wall, Name)> {
    files::load_json(&dir.join(FORMER_NAMES_FILE)).ok().flatten().unwrap_or_default()
}

/// Saves the agent's name. Its former name is kept too, because past target assignments refer to
/// that name.
fn write_agent_name(dir: &Path, name: &Name) -> Result<()> {
    match read_agent_name(dir) {
        Some(saved_name) if saved_name == *name => return Ok(()),
        Some(saved_name) => {
            let mut former = read_former_names(dir);
            former.push((clock::wall(), saved_name));
            former.drain(..former.len().saturating_sub(FORMER_NAMES_MAX));
            files::save_json(&dir.join(FORMER_NAMES_FILE), &former)?;
        }
        None => {}
    }
    files::replace(&dir.join(NAME_FILE), format!("{name}\n").as_bytes())
}

/// Registers in `runs` every agent run that has no readable segment, so that the run keeps the
/// ordinal number (`order`) in its segments' file names.
///
/// A failed write or a power cut can leave a run's first segment empty, and the index ignores such
/// a file. If the run keeps its number, the next write replaces the empty file. If it got a new
/// number, readers would find the run twice, and the audit would report the empty copy as missing.
fn reserve_orders(runs: &mut Runs, index: &Index, agent: Id) -> Result<()> {
    for segment in list_segments(&index.dir)? {
        if !runs.contains(segment.epoch) && index.epoch(segment.epoch).is_none() {
            runs.record_end(&SegmentHeader::new(agent, segment.epoch, segment.order));
        }
    }
    Ok(())
}

impl History {
    /// Opens or creates the history of agent `id` in the data directory, and records the agent's
    /// name.
    pub fn open(data: &Path, id: Id, name: &Name) -> Result<History> {
        let dir = agent_state::history_dir(data, id);
        files::ensure_dir(&dir)?;
        write_agent_name(&dir, name)?;
        let mut history = History::reopen(data, id)?;
        history.save_runs()?;
        Ok(history)
    }

    /// Opens a history by agent id, without a name. This lets the retention policy shrink the
    /// histories of agents that have left the fleet.
    ///
    /// Creates the history's directory if it doesn't exist. Also rebuilds a missing or damaged run
    /// log from the records.
    pub fn reopen(data: &Path, agent: Id) -> Result<History> {
        let dir = agent_state::history_dir(data, agent);
        files::ensure_dir(&dir)?;
        files::remove_leftovers(&dir);
        let (index, notes) = Index::open(&dir, Depth::Tails)?;
        for note in notes {
            log::line(format_args!("history: {note}"));
        }
        let path = run_log::path(data, agent);
        files::ensure_dir(&data.join("runs"))?;
        let (mut runs, is_intact) = Runs::read(&path)?;
        runs.catch_up(&index, agent, is_intact)?;
        reserve_orders(&mut runs, &index, agent)?;
        if !is_intact && index.epochs().len() > 0 {
            let path = path.display();
            log::line(format_args!(
                "history: {path} is missing or damaged: rebuilt from the records"
            ));
        }
        let owner = read_agent_name(&dir).map_or(agent.to_string(), |name| name.to_string());
        Ok(History {
            index,
            agent,
            owner: owner.into(),
            segment_bytes: SEGMENT_BYTES_MAX,
            runs,
            writer: None,
            has_received: false,
            durable: Vec::new(),
        })
    }

    /// Returns the sequence number of the last record accepted for `epoch` (one run of the agent),
    /// or 0 if there is none.
    pub fn cursor(&self, epoch: Epoch) -> u64 {
        match &self.writer {
            Some(writer) if writer.durable.epoch == epoch => writer.taken.last,
            _ => {
                let held = self.index.epoch(epoch).map_or(0, EpochIndex::last);
                held.max(self.runs.get(epoch).deleted.last)
            }
        }
    }

    /// Returns the header for a new segment of `epoch`. The segment starts after the epoch's last
    /// record, even if the retention policy has deleted that record.
    fn tail(&self, epoch: Epoch) -> SegmentHeader {
        let run = self.runs.get(epoch);
        let indexed = self.index.epoch(epoch).filter(|indexed| indexed.last() >= run.deleted.last);
        if let Some(indexed) = indexed {
            return indexed.tail(self.agent);
        }
        let order = match run.order {
            // An `order` of 0 means that this agent run has no position in the history yet. Place
            // it after all known runs.
            0 => self.index.next_order().max(self.runs.next_order()),
            order => order,
        };
        let Mark { last, totals } = run.deleted;
        SegmentHeader { last, totals, ..SegmentHeader::new(self.agent, epoch, order) }
    }

    /// Syncs the records of `epoch` to disk and returns the last sequence number (see
    /// [`History::cursor`]). The records up to that number can then be acknowledged to the agent.
    pub fn durable_cursor(&mut self, epoch: Epoch, trust: SyncTrust) -> Result<u64> {
        match &self.writer {
            Some(writer) if writer.durable.epoch == epoch => self.store()?,
            _ => {
                self.index.make_durable(epoch, trust)?;
                if self.index.epoch(epoch).is_some() {
                    self.runs.record_end(&self.tail(epoch));
                }
            }
        }
        Ok(self.cursor(epoch))
    }

    /// Returns the checksum of a record, or of the gap marker or summary that has replaced it.
    /// Returns `None` if the record is gone.
    pub fn checksum(&self, epoch: Epoch, seq: u64) -> Option<String> {
        self.index.locate(epoch, seq)?.checksum(seq).ok()?
    }

    /// Records that `epoch` starts at sequence number `after + 1`. This happens when an agent is
    /// restored from a snapshot, and `epoch` branches off an earlier epoch.
    pub fn begin_after(&mut self, epoch: Epoch, after: u64) -> Result<()> {
        // If the epoch already has records, they determine its starting sequence number, so there
        // is nothing to set.
        if self.cursor(epoch) == 0 && after > 0 {
            self.runs.record_deletion(&SegmentHeader { last: after, ..self.tail(epoch) });
            // Save the epoch's starting sequence number immediately. Without it, readers would
            // report records 1 to `after` as lost.
            self.save_runs()?;
        }
        Ok(())
    }

    /// Returns the number of records still to be fetched from the agent. `held` lists the ranges of
    /// records that the agent has.
    pub fn to_fetch(&self, held: &[EpochRange]) -> u64 {
        held.iter().map(|range| range.last.saturating_sub(self.cursor(range.epoch))).sum()
    }

    /// Buffers a record and its line for the next write. Returns false if the record is a
    /// duplicate.
    ///
    /// # Errors
    ///
    /// Fails if the record doesn't directly follow the previous one, or if it starts another epoch
    /// and the previous epoch's records can't be stored.
    pub fn push(&mut self, epoch: Epoch, record: &Record, line: &str) -> Result<bool> {
        let span = record.span();
        let cursor = self.cursor(epoch);
        if span.seq <= cursor {
            return Ok(false);
        }
        if span.first != cursor + 1 {
            return Err(Error::new(format!(
                "record {} of epoch {epoch} came after {cursor}",
                span.first
            )));
        }
        self.append(epoch, span, &record.body, line)?;
        self.has_received = true;
        Ok(true)
    }

    /// Appends a gap record, which marks the missing records up to `through` as lost for good.
    pub fn append_gap(
        &mut self,
        epoch: Epoch,
        through: u64,
        why: GapReason,
        now: Wall,
    ) -> Result<()> {
        if through <= self.cursor(epoch) {
            return Ok(());
        }
        // Sync the preceding records first, so that the gap record can't reach the disk before they
        // do.
        let cursor = self.durable_cursor(epoch, SyncTrust::Lost)?;
        let span = SeqSpan { first: cursor + 1, seq: through };
        let body = Body::Gap { first: span.first, why };
        let mut line = String::new();
        record::write_line(&mut line, span, now, &body);
        self.append(epoch, span, &body, &line)
    }

    fn append(&mut self, epoch: Epoch, span: SeqSpan, body: &Body, line: &str) -> Result<()> {
        if self.writer.as_ref().is_none_or(|writer| writer.durable.epoch != epoch) {
            self.close_writer()?;
            let base = self.tail(epoch);
            self.writer = Some(Appender::new(&self.index.dir, base, self.segment_bytes));
        }
        let writer = self.writer.as_mut().expect("the writer was just created");
        writer.add(line, span, body.gap_reason());
        Ok(())
    }

    /// Stores the buffered records and closes the current segment.
    fn close_writer(&mut self) -> Result<()> {
        self.store()?;
        self.writer = None;
        self.has_received = false;
        Ok(())
    }

    /// Writes the buffered records, and returns whether that started a new segment. If it did, and
    /// the history has more than `RUNS_MAX` runs, the oldest segment is deleted.
    ///
    /// # Errors
    ///
    /// After an error, the caller must reopen the history. The lost records were not acknowledged,
    /// so the agent sends them again.
    pub fn write(&mut self) -> Result<bool> {
        let Some(writer) = self.writer.as_mut().filter(|writer| writer.is_dirty()) else {
            return Ok(false);
        };
        writer.segment_bytes_max = self.segment_bytes;
        if writer.begins_segment() {
            // Sync the old segment before starting a new one, because crash recovery only syncs the
            // newest segment.
            writer.sync()?;
        }
        let written = writer.write()?;
        let is_new_segment = written.fresh.is_some();
        if let Some(segment) = written.fresh {
            self.index.add(segment);
        }
        self.index.grow(&writer.taken, written.bytes);
        if is_new_segment && self.index.epochs().len() > RUNS_MAX {
            let records = self.delete_oldest()?;
            let owner = &self.owner;
            log::line(format_args!("history of {owner}: too many runs: {records} records deleted"));
        }
        Ok(is_new_segment)
    }

    /// Writes and syncs the buffered records.
    pub fn store(&mut self) -> Result<()> {
        self.write()?;
        let Some(writer) = &mut self.writer else {
            return Ok(());
        };
        writer.sync()?;
        self.record_durable();
        Ok(())
    }

    fn record_durable(&mut self) {
        let Some(durable) = self.writer.as_ref().map(|writer| writer.durable) else {
            return;
        };
        self.runs.record_end(&durable);
        // Queue an acknowledgement only if the writer has stored records from the agent. The
        // placeholders that the manager itself writes for lost records need no acknowledgement.
        if self.has_received {
            self.durable.push((durable.epoch, durable.last));
        }
    }

    /// Returns a job that syncs the written records, and can run without the history's lock.
    /// Returns `None` if there is nothing to sync, or if a sync is in progress.
    pub fn begin_sync(&mut self) -> Option<Arc<SyncJob>> {
        self.writer.as_mut()?.begin_sync()
    }

    /// Applies the result of a job from [`History::begin_sync`].
    pub fn end_sync(&mut self, job: &Arc<SyncJob>) -> Result<()> {
        if let Some(writer) = &mut self.writer {
            writer.end_sync(job)?;
        }
        Ok(())
    }

    /// Removes and returns the positions (epoch and sequence number) up to which records are safely
    /// on disk, and can therefore be acknowledged to the agent.
    pub fn take_durable(&mut self) -> Vec<(Epoch, u64)> {
        self.record_durable();
        std::mem::take(&mut self.durable)
    }

    pub fn save_runs(&mut self) -> Result<()> {
        self.runs.save()
    }

    pub fn bytes(&self) -> u64 {
        self.index.bytes()
    }

    /// Returns the next segment to compact into summaries, or `None` once compacted segments make
    /// up half of the history's size.
    ///
    /// Also returns a list of record ranges. A summary must not cross the start or end of any of
    /// these ranges.
    pub fn next_to_compact(&self) -> Option<(Segment, Vec<InFlight>)> {
        let live = self.writer.as_ref().map(|writer| writer.durable.epoch);
        let segment = self.index.oldest_uncompacted(live)?;
        if !self.index.is_mostly_uncompacted() {
            return None;
        }

        let mut boundaries = self.index.edges_in(segment);
        // Exclude the segment's last record from compaction. An agent that still has this record
        // compares its checksum with that of the manager's copy, so the copy must not change.
        boundaries
            .push(InFlight { acknowledged: segment.last.saturating_sub(1), sent: segment.last });
        Some((segment.clone(), boundaries))
    }

    /// Replaces a segment's content with the summarized `text`. If `text` is `None`, only marks the
    /// segment as compacted.
    pub fn compact(&mut self, segment: &Segment, text: Option<&str>) -> Result<()> {
        if let Some(text) = text {
            shrink(&segment.path, text)?;
        }
        self.index.mark_compacted(segment, text)
    }

    /// Deletes the oldest segment and returns the number of records that it held.
    pub fn delete_oldest(&mut self) -> Result<u64> {
        let Some(oldest) = self.index.epochs().next() else {
            return Ok(0);
        };
        let epoch = oldest.epoch;
        let is_last = oldest.segments.len() == 1;
        if is_last && self.writer.as_ref().is_some_and(|writer| writer.durable.epoch == epoch) {
            self.close_writer()?;
        }
        let through = self.index.epoch(epoch).map_or(0, |indexed| indexed.segments[0].last);
        let end = self.end_of_oldest(epoch)?;
        let records = end.last.saturating_sub(self.runs.get(epoch).deleted.last);
        self.runs.record_deletion(&end);
        // Record the deletion in the run log on disk before removing the segment file. In the
        // opposite order, a crash between the two steps would make the deleted records look like
        // data loss. If saving the log fails, for example on a full disk, retry once the removal
        // has freed space.
        let saved = self.save_runs();
        self.index.remove_through(epoch, through, None)?;
        saved.or_else(|_| self.save_runs())?;
        Ok(records)
    }

    /// Returns the journal position (last sequence number and record counts) at the end of the
    /// oldest segment of `epoch`.
    fn end_of_oldest(&self, epoch: Epoch) -> Result<SegmentHeader> {
        let segments = self.index.epoch(epoch).map_or(&[][..], |indexed| &indexed.segments);
        let [oldest, next, ..] = segments else {
            return Ok(self.tail(epoch));
        };
        // If the oldest segment's file is gone, assume that it ended where the next segment starts.
        // Otherwise, read its real end from the file. The assumption is a last resort: if a segment
        // between the two was lost, its records would be counted as deliberately deleted.
        if files::stamp(&oldest.path).is_none() {
            return Ok(next.base);
        }
        let end = oldest.end()?;
        Ok(if end.last > 0 { end } else { next.base })
    }
}

#[cfg(test)]
mod tests;
