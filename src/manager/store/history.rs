//! One agent's history: its record lines, stored unchanged in segment files and grouped by epoch.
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
use crate::link::protocol::EpochRange;
use crate::manager::store::agent_state;
use crate::manager::store::run_log::{self, Mark, Runs};
use crate::model::record::{self, Body, GapReason, Record, SeqSpan};
use crate::model::{Epoch, Id, NAME_LEN_MAX, Name, Wall};
use crate::sys::files::{self, StateFile};
use crate::sys::journal::{
    Appender, Depth, EpochIndex, InFlight, Index, Segment, SegmentHeader, SyncJob, SyncTrust,
    list_segments, shrink,
};
use crate::sys::{clock, log};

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
    /// The open appender for the epoch whose records were written most recently.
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
    name_file(dir).read_with(parse_name).ok()?
}

/// Reads the former names of the agent whose history is in `dir`, oldest first. Each is paired with
/// the time at which the agent first connected under the next name.
pub fn read_former_names(dir: &Path) -> Vec<(Wall, Name)> {
    former_names_file(dir).read().ok().flatten().unwrap_or_default()
}

/// Saves the agent's name. Its former name is kept too, because past target assignments refer to
/// that name.
fn write_agent_name(dir: &Path, name: &Name) -> Result<()> {
    let former = former_names_file(dir).load::<Vec<(Wall, Name)>>();
    // An unreadable name doesn't justify refusing the agent's records.
    let saved = name_file(dir).load_with(parse_name).inspect_err(|error| log::line(error));
    match saved.unwrap_or_default() {
        Some(saved_name) if saved_name == *name => return Ok(()),
        Some(saved_name) => {
            let mut former = former?.unwrap_or_default();
            former.push((clock::wall(), saved_name));
            former.drain(..former.len().saturating_sub(FORMER_NAMES_MAX));
            former_names_file(dir).save(&former)?;
        }
        None => {}
    }
    name_file(dir).save_bytes(format!("{name}\n").as_bytes())
}

/// Parses the file that names an agent. The newline is required, because a truncated name would
/// pass for the name of another agent.
fn parse_name(bytes: &[u8]) -> Result<Name, String> {
    let text = String::from_utf8_lossy(bytes);
    text.strip_suffix('\n').ok_or("the line is incomplete")?.trim_end().parse()
}

fn name_file(dir: &Path) -> StateFile {
    StateFile::new(dir.join(NAME_FILE), "an agent's name").with_limit(NAME_LEN_MAX + 1)
}

fn former_names_file(dir: &Path) -> StateFile {
    StateFile::new(dir.join(FORMER_NAMES_FILE), "a list of former names")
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
        if !is_intact {
            runs.keep_damaged_file();
        }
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

    /// Returns the sequence number of the last record accepted for `epoch`,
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

    /// Returns the last sequence number that is already synced, if `epoch` is being written.
    pub fn synced_cursor(&self, epoch: Epoch) -> Option<u64> {
        let durable = self.writer.as_ref()?.durable;
        (durable.epoch == epoch).then_some(durable.last)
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

    pub fn save_new_runs(&mut self) -> Result<()> {
        if self.runs.has_new_run { self.runs.save() } else { Ok(()) }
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
        self.oldest_uncompacted().filter(|_| self.index.is_mostly_uncompacted())
    }

    /// Like [`History::next_to_compact`], however much is compacted already.
    pub fn oldest_uncompacted(&self) -> Option<(Segment, Vec<InFlight>)> {
        let live = self.writer.as_ref().map(|writer| writer.durable.epoch);
        let segment = self.index.oldest_uncompacted(live)?;
        let mut boundaries = self.index.edges_in(segment);
        // Exclude the segment's last record from compaction. An agent that still has this record
        // compares its checksum with that of the manager's copy, so the copy must not change.
        boundaries
            .push(InFlight { acknowledged: segment.last.saturating_sub(1), sent: segment.last });
        Some((segment.clone(), boundaries))
    }

    /// Returns the segments of the oldest run. [`History::delete_oldest`] deletes the first.
    pub fn oldest_run(&self) -> &[Segment] {
        self.index.epochs().next().map_or(&[], |run| &run.segments)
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
            return Ok(next.header);
        }
        let end = oldest.end()?;
        Ok(if end.last > 0 { end } else { next.header })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::files::simulated::{self, Failing};

    const E: Epoch = Epoch(0xe);
    const F: Epoch = Epoch(0xf);

    fn line(first: u64, seq: u64) -> Vec<u8> {
        let mut line = String::new();
        let body = if first == seq {
            Body::Ended {
                target: "x".repeat(100).parse().unwrap(),
                address: "h:1".parse().unwrap(),
            }
        } else {
            Body::Gap { first, why: GapReason::Deleted }
        };
        record::write_line(&mut line, SeqSpan { first, seq }, Wall(1), &body);
        line.trim_end().into()
    }

    impl History {
        /// Takes a record's line, without its newline. Returns the record, if it is new.
        pub fn take_line(&mut self, epoch: Epoch, line: &[u8]) -> Result<Option<Record>> {
            let record = Record::parse(line).unwrap();
            let line = String::from_utf8_lossy(line).into_owned() + "\n";
            Ok(self.push(epoch, &record, &line)?.then_some(record))
        }

        /// Makes durable what was taken. Returns what to acknowledge.
        pub fn sync(&mut self) -> Result<Vec<(Epoch, u64)>> {
            self.store()?;
            Ok(std::mem::take(&mut self.durable))
        }
    }

    fn open(dir: &Path) -> History {
        History::open(dir, Id(7), &"attic".parse().unwrap()).unwrap()
    }

    fn store(history: &mut History, epoch: Epoch, from: u64, to: u64) {
        for seq in from..=to {
            assert!(history.take_line(epoch, &line(seq, seq)).unwrap().is_some());
        }
        history.write().unwrap();
        assert_eq!(history.sync().unwrap().last(), Some(&(epoch, to)));
    }

    #[test]
    fn every_epoch_written_since_the_last_sync_is_acknowledged() {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        for (epoch, seq) in [(E, 1), (E, 2), (F, 1)] {
            let taken = history.take_line(epoch, &line(seq, seq)).unwrap();
            assert!(taken.is_some());
        }
        history.write().unwrap();
        assert_eq!(history.sync().unwrap(), [(E, 2), (F, 1)]);
        assert_eq!(history.sync().unwrap(), [(F, 1)]);
        // Numbers that the agent never sent are not acknowledged: that would end the session.
        history.append_gap(E, 9, GapReason::Vanished, Wall(1)).unwrap();
        history.store().unwrap();
        assert_eq!(history.sync().unwrap(), [(F, 1)]);
    }

    #[test]
    fn a_reopened_history_continues_after_its_last_records() {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        store(&mut history, E, 1, 5);
        store(&mut history, F, 1, 3);
        store(&mut history, E, 6, 6);
        drop(history);
        let mut history = open(dir.path());
        assert_eq!((history.cursor(E), history.cursor(F)), (6, 3));
        assert_eq!(history.take_line(E, &line(6, 6)).unwrap(), None);
        assert!(history.take_line(E, &line(7, 9)).unwrap().is_some());
        assert_eq!(history.cursor(E), 9);
    }

    #[test]
    fn a_record_that_leaves_a_hole_or_overlaps_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        store(&mut history, E, 1, 5);
        let error = history.take_line(E, &line(7, 7)).unwrap_err();
        assert_eq!(error.to_string(), format!("record 7 of epoch {E} came after 5"));
        assert!(history.take_line(E, &line(4, 8)).is_err());
        store(&mut history, E, 6, 6);
    }

    #[test]
    fn a_written_record_is_not_durable_before_the_sync() {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        store(&mut history, E, 1, 2);
        history.take_line(E, &line(3, 3)).unwrap();
        history.write().unwrap();
        assert!(history.writer.as_ref().unwrap().is_dirty());
        assert_eq!(history.writer.as_ref().unwrap().durable.last, 2);
    }

    #[test]
    fn records_before_a_gap_survive_a_power_cut() {
        use crate::sys::clock::simulated::SeededRng;
        let dir = Path::new("/manager");
        for seed in 1..=20 {
            let _time = crate::sys::clock::simulated::start(seed);
            let _disk = files::simulated::start();
            crate::sys::files::ensure_dir(dir).unwrap();
            // The manager wrote these records, and was killed before it synced them.
            let mut history = open(dir);
            for seq in 1..=3 {
                history.take_line(E, &line(seq, seq)).unwrap();
            }
            history.write().unwrap();
            drop(history);
            let mut history = open(dir);
            let gap = history.append_gap(E, 9, GapReason::Vanished, Wall(5));
            gap.and_then(|()| history.store()).unwrap();
            drop(history);
            files::simulated::with(|disk| disk.cut_power(dir, &mut SeededRng::new(seed)));
            assert_eq!(open(dir).cursor(E), 9, "seed {seed}");
            let path = dir.join("history").join(Id(7).to_string());
            let names = crate::sys::journal::list_segments(&path).unwrap();
            let mut numbers = Vec::new();
            let walked = crate::sys::journal::walk(&path, &names, |found| {
                if let crate::sys::journal::Item::Line(span, _) = found {
                    numbers.push((span.first, span.seq));
                }
            });
            walked.unwrap();
            assert_eq!(numbers, [(1, 1), (2, 2), (3, 3), (4, 9)], "seed {seed}");
        }
    }

    #[test]
    fn lost_records_are_stored_as_one_gap() {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        store(&mut history, E, 1, 2);
        history.append_gap(E, 9, GapReason::Vanished, Wall(5)).unwrap();
        history.append_gap(E, 9, GapReason::Vanished, Wall(5)).unwrap();
        history.store().unwrap();
        drop(history);
        let history = open(dir.path());
        let epoch = history.index.epoch(E).unwrap();
        assert_eq!((epoch.last(), epoch.totals.stored, epoch.totals.dropped), (9, 2, 7));
    }

    /// The first number of each segment, by run.
    fn firsts(history: &History) -> Vec<(Epoch, u64)> {
        let epochs = history.index.epochs();
        epochs.flat_map(|e| e.segments.iter().map(|s| (e.epoch, s.header.last + 1))).collect()
    }

    #[test]
    fn retention_deletes_files_but_keeps_the_last_numbers() {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        store(&mut history, E, 1, 50);
        drop(history);
        let mut history = open(dir.path());
        store(&mut history, E, 51, 100);
        store(&mut history, F, 1, 100);
        assert_eq!(firsts(&history), [(E, 1), (E, 51), (F, 1)]);
        assert_eq!(history.delete_oldest().unwrap(), 50);
        assert_eq!(history.index.epoch(E).unwrap().first(), 51);
        assert_eq!(history.delete_oldest().unwrap(), 50);
        assert!(history.index.epoch(E).is_none());
        drop(history);
        let mut history = open(dir.path());
        assert_eq!((history.cursor(E), history.cursor(F)), (100, 100));
        assert_eq!(history.delete_oldest().unwrap(), 100);
        assert_eq!((history.delete_oldest().unwrap(), history.bytes()), (0, 0));
        let left = files::list_dir(&history.index.dir).unwrap();
        assert_eq!(left, [NAME_FILE]);
        // Both epochs continue after their last number.
        store(&mut history, E, 101, 103);
        store(&mut history, F, 101, 101);
        drop(history);
        assert_eq!(open(dir.path()).cursor(E), 103);
    }

    #[test]
    fn retention_frees_a_full_disk_and_notes_what_it_deleted() {
        let _disk = simulated::start();
        let data = Path::new("/manager").to_path_buf();
        for from in [1, 51, 101] {
            store(&mut open(&data), E, from, from + 49);
        }
        let mut history = open(&data);
        simulated::with(|disk| disk.fail(&data, Some((0, Failing::Full))));
        assert_eq!(history.delete_oldest().unwrap(), 50);
        simulated::with(|disk| disk.fail(&data, None));
        drop(history);
        let history = open(&data);
        assert_eq!((firsts(&history), history.cursor(E)), (vec![(E, 51), (E, 101)], 150));
        assert_eq!(history.runs.get(E).deleted.last, 50);
    }

    #[test]
    fn a_run_keeps_its_order_after_its_first_segment_was_left_empty() {
        let _disk = simulated::start();
        let data = Path::new("/manager");
        let mut history = open(data);
        history.take_line(E, &line(1, 1)).unwrap();
        history.write().unwrap();

        // The failed write truncates the segment, because none of it was synced.
        simulated::with(|disk| disk.fail(data, Some((0, Failing::Full))));
        history.take_line(E, &line(2, 2)).unwrap();
        assert!(history.write().is_err());
        drop(history);
        simulated::with(|disk| disk.fail(data, None));

        // A fork of the run is registered before the agent resends the run's records.
        let mut history = open(data);
        assert_eq!(history.cursor(E), 0);
        history.begin_after(F, 2).unwrap();
        store(&mut history, E, 1, 2);
        store(&mut history, F, 3, 4);

        let segments = list_segments(&history.index.dir).unwrap();
        let orders: Vec<_> =
            segments.iter().map(|segment| (segment.order, segment.epoch)).collect();
        assert_eq!(orders, [(1, E), (2, F)]);
    }

    #[test]
    fn a_run_whose_files_are_lost_is_fetched_again() {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        store(&mut history, E, 1, 50);
        store(&mut history, F, 1, 9);
        history.save_runs().unwrap();
        let path = history.index.dir.clone();
        drop(history);
        std::fs::remove_dir_all(path).unwrap();
        let mut history = open(dir.path());
        assert_eq!((history.cursor(E), history.cursor(F)), (0, 0));
        store(&mut history, F, 1, 2);
        assert_eq!(history.runs.get(F).end.last, 9);
    }

    #[test]
    fn records_lost_with_a_later_segment_do_not_count_as_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        store(&mut history, E, 1, 50);
        drop(history);
        let mut history = open(dir.path());
        store(&mut history, E, 51, 60);
        history.save_runs().unwrap();
        let second = history.index.epoch(E).unwrap().segments[1].path.clone();
        drop(history);
        std::fs::remove_file(second).unwrap();
        let mut history = open(dir.path());
        assert_eq!(history.delete_oldest().unwrap(), 50);
        let run = history.runs.get(E);
        assert_eq!((run.deleted.last, run.end.last), (50, 60));
    }

    #[test]
    fn retention_can_delete_a_segment_whose_file_is_missing() {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        store(&mut history, E, 1, 50);
        drop(history);
        let mut history = open(dir.path());
        store(&mut history, E, 51, 60);
        std::fs::remove_file(&history.index.epoch(E).unwrap().segments[0].path).unwrap();
        assert_eq!(history.delete_oldest().unwrap(), 50);
        assert_eq!(firsts(&history), [(E, 51)]);
    }

    #[test]
    fn a_damaged_list_of_runs_is_rebuilt_from_the_history() {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        store(&mut history, E, 1, 50);
        store(&mut history, F, 1, 9);
        drop(history);
        let mut history = open(dir.path());
        store(&mut history, E, 51, 60);
        history.delete_oldest().unwrap();
        let runs = history.runs.clone();
        drop(history);
        let path = run_log::path(dir.path(), Id(7));
        for damage in ["", "x"] {
            std::fs::write(&path, damage).unwrap();
            assert_eq!(open(dir.path()).runs, runs);
            assert_eq!(Runs::read(&path).unwrap(), (runs.clone(), true));
        }
    }

    #[test]
    fn records_deleted_with_the_open_segment_are_acknowledged() {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        let take = |history: &mut History, seq| {
            history.take_line(E, &line(seq, seq)).unwrap();
        };
        take(&mut history, 1);
        history.write().unwrap();
        // This record is not written yet. It is deleted, too.
        take(&mut history, 2);
        assert_eq!(history.delete_oldest().unwrap(), 2);
        assert_eq!(history.bytes(), 0);
        assert_eq!(history.sync().unwrap(), [(E, 2)]);
        take(&mut history, 3);
        history.write().unwrap();
        assert_eq!(history.sync().unwrap(), [(E, 3)]);
        assert_eq!(history.bytes(), 4096);
        drop(history);
        let history = open(dir.path());
        assert_eq!(firsts(&history), [(E, 3)]);
    }
}
