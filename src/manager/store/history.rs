//! The records of one agent, as the manager stores them: the agent's own lines, by epoch. The last
//! number in an epoch's segments is the place to go on from. So a crash before an acknowledgement
//! only leads to records that come twice, and are skipped. A line that would leave a gap ends the
//! session. Where each epoch ended, and what retention has deleted of it, is kept in `runs`.

use std::path::Path;
use std::sync::Arc;

use crate::error::{Error, Result};
use crate::files;
use crate::journal::{
    Appender, Base, Depth, EpochIndex, Index, Segment, SyncJob, SyncTrust, UnderWay, shrink,
};
use crate::log;
use crate::manager::store::runs::{self, Mark, Runs};
use crate::manager::store::state;
use crate::model::{Epoch, Id, NAME_LEN_MAX, Name, Wall};
use crate::proto::EpochRange;
use crate::record::{self, Body, GapWhy, Record, SeqSpan};

/// No segment is larger.
pub const SEGMENT_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Most runs kept, as each takes time to open. Beyond it, the oldest segment goes with each new one.
const RUNS_MAX: usize = if cfg!(test) { 400 } else { 10_000 };
/// The file that names the agent a history belongs to.
const NAME_FILE: &str = "agent";

/// One agent's history, open for writing.
pub struct History {
    index: Index,
    pub agent: Id,
    /// The agent's last known name, or else its id.
    pub owner: Arc<str>,
    /// A segment is closed at this size.
    pub segment_bytes: u64,
    runs: Runs,
    /// Appends to one epoch.
    writer: Option<Appender>,
    /// Whether anything of that epoch came from the agent.
    has_received: bool,
    /// Epochs that were made durable since the last acknowledgement.
    durable: Vec<(Epoch, u64)>,
}

/// The name of the agent that the history in `dir` belongs to, when it says so.
pub fn name_in(dir: &Path) -> Option<Name> {
    let bytes = files::read_bounded(&dir.join(NAME_FILE), NAME_LEN_MAX + 1).ok()?;
    std::str::from_utf8(&bytes).ok()?.trim_end().parse().ok()
}

impl History {
    /// Opens the history of agent `id`, called `name`, in the data directory `data`.
    pub fn open(data: &Path, id: Id, name: &Name) -> Result<History> {
        let dir = state::history_dir(data, id);
        files::ensure_dir(&dir)?;
        if name_in(&dir).as_ref() != Some(name) {
            files::replace(&dir.join(NAME_FILE), format!("{name}\n").as_bytes())?;
        }
        let mut history = History::reopen(data, id)?;
        history.save_runs()?;
        Ok(history)
    }

    /// Opens a history for retention, whether or not its agent is in the fleet file.
    pub fn reopen(data: &Path, agent: Id) -> Result<History> {
        let dir = state::history_dir(data, agent);
        files::ensure_dir(&dir)?;
        files::remove_leftovers(&dir);
        let (index, notes) = Index::open(&dir, Depth::Tails)?;
        for note in notes {
            log::line(format_args!("history: {note}"));
        }
        let path = runs::path(data, agent);
        files::ensure_dir(&data.join("runs"))?;
        let (mut runs, is_whole) = Runs::read(&path)?;
        runs.learn(&index, agent, is_whole)?;
        if !is_whole && index.epochs().len() > 0 {
            let path = path.display();
            log::line(format_args!("history: {path} is gone or damaged: rebuilt from the records"));
        }
        let owner = name_in(&dir).map_or(agent.to_string(), |name| name.to_string());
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

    /// The last number taken of `epoch`; 0 when there is none.
    pub fn cursor(&self, epoch: Epoch) -> u64 {
        match &self.writer {
            Some(writer) if writer.durable.epoch == epoch => writer.taken.last,
            _ => {
                let held = self.index.epoch(epoch).map_or(0, EpochIndex::last);
                held.max(self.runs.get(epoch).deleted.last)
            }
        }
    }

    /// The last number that is stored, or was deleted by retention: the agent goes on after it.
    fn tail(&self, epoch: Epoch) -> Base {
        let run = self.runs.get(epoch);
        let known = self.index.epoch(epoch).filter(|known| known.last() >= run.deleted.last);
        if let Some(known) = known {
            return known.tail(self.agent);
        }
        let order = match run.order {
            0 => self.index.next_order().max(self.runs.next_order()),
            known => known,
        };
        let Mark { last, totals } = run.deleted;
        Base { last, totals, ..Base::new(self.agent, epoch, order) }
    }

    /// As [`History::cursor`], but durable: the agent takes this number for acknowledged.
    pub fn durable_cursor(&mut self, epoch: Epoch, trust: SyncTrust) -> Result<u64> {
        match &self.writer {
            Some(writer) if writer.durable.epoch == epoch => self.store()?,
            _ => {
                self.index.secure(epoch, trust)?;
                if self.index.epoch(epoch).is_some() {
                    self.runs.note(&self.tail(epoch));
                }
            }
        }
        Ok(self.cursor(epoch))
    }

    /// The checksum of a record, or of the gap or summary that stands for it; `None` if it is gone.
    pub fn checksum(&self, epoch: Epoch, seq: u64) -> Option<String> {
        self.index.locate(epoch, seq)?.checksum(seq).ok()?
    }

    /// Notes that an epoch begins after this number: what is before has another epoch.
    pub fn begin_after(&mut self, epoch: Epoch, after: u64) -> Result<()> {
        // Of a run that has records here, nothing was left out.
        if self.cursor(epoch) == 0 && after > 0 {
            self.runs.note_deleted(&Base { last: after, ..self.tail(epoch) });
            // Saved first, so that the numbers before never look like lost ones.
            self.save_runs()?;
        }
        Ok(())
    }

    /// How many records of what an agent holds are still to be fetched.
    pub fn to_fetch(&self, held: &[EpochRange]) -> u64 {
        let lacking = |r: &EpochRange| r.last.saturating_sub(self.cursor(r.epoch));
        held.iter().map(lacking).sum()
    }

    /// Takes a record of `epoch` and its line, to be stored with the next write. Returns whether any of
    /// its numbers is new.
    pub fn take(&mut self, epoch: Epoch, record: &Record, line: &str) -> Result<bool> {
        let (span, cursor) = (record.span(), self.cursor(epoch));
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

    /// Records of `epoch` up to `through` that are not stored are lost. Adds a gap record for them.
    pub fn give_up(&mut self, epoch: Epoch, through: u64, why: GapWhy, now: Wall) -> Result<()> {
        if through <= self.cursor(epoch) {
            return Ok(());
        }
        // The gap must not be durable before the records that it follows.
        let cursor = self.durable_cursor(epoch, SyncTrust::Lost)?;
        let span = SeqSpan { first: cursor + 1, seq: through };
        let body = Body::Gap { first: span.first, why };
        let mut line = String::new();
        record::write_line(&mut line, span, now, &body);
        self.append(epoch, span, &body, &line)
    }

    fn append(&mut self, epoch: Epoch, span: SeqSpan, body: &Body, line: &str) -> Result<()> {
        if self.writer.as_ref().is_none_or(|writer| writer.durable.epoch != epoch) {
            self.end_writer()?;
            let (dir, base) = (&self.index.dir, self.tail(epoch));
            self.writer = Some(Appender::new(dir, base, self.segment_bytes));
        }
        let writer = self.writer.as_mut().expect("it was just made");
        writer.add(line, span, body.gap_why());
        Ok(())
    }

    /// The next line begins a segment.
    fn end_writer(&mut self) -> Result<()> {
        self.store()?;
        self.writer = None;
        self.has_received = false;
        Ok(())
    }

    /// Writes the lines that were taken. Returns whether that began a segment. After an error, open
    /// the history again: what was not stored was not acknowledged, and comes again.
    pub fn write(&mut self) -> Result<bool> {
        let Some(writer) = self.writer.as_mut().filter(|writer| writer.is_dirty()) else {
            return Ok(false);
        };
        writer.segment_bytes_max = self.segment_bytes;
        if writer.begins_segment() {
            // After a start, only the last one is made durable.
            writer.sync()?;
        }
        let written = writer.write()?;
        let has_begun = written.fresh.is_some();
        if let Some(segment) = written.fresh {
            self.index.add(segment);
        }
        self.index.grow(&writer.taken, written.bytes);
        if has_begun && self.index.epochs().len() > RUNS_MAX {
            let (owner, records) = (Arc::clone(&self.owner), self.delete_oldest()?);
            log::line(format_args!("history of {owner}: too many runs: {records} records deleted"));
        }
        Ok(has_begun)
    }

    /// Writes the lines that were taken, and makes them durable.
    pub fn store(&mut self) -> Result<()> {
        self.write()?;
        let Some(writer) = &mut self.writer else {
            return Ok(());
        };
        writer.sync()?;
        self.note_durable();
        Ok(())
    }

    fn note_durable(&mut self) {
        let Some(durable) = self.writer.as_ref().map(|writer| writer.durable) else {
            return;
        };
        self.runs.note(&durable);
        // Of an epoch of which the agent has sent nothing, it knows no number.
        if self.has_received {
            self.durable.push((durable.epoch, durable.last));
        }
    }

    /// What has to be done to make durable what was written. It needs no lock of this history. `None`
    /// if nothing was written, or a sync is under way.
    pub fn begin_sync(&mut self) -> Option<Arc<SyncJob>> {
        self.writer.as_mut()?.begin_sync()
    }

    pub fn end_sync(&mut self, job: &Arc<SyncJob>) -> Result<()> {
        self.writer.as_mut().map_or(Ok(false), |writer| writer.end_sync(job)).map(drop)
    }

    /// The epochs and numbers to acknowledge.
    pub fn take_durable(&mut self) -> Vec<(Epoch, u64)> {
        self.note_durable();
        std::mem::take(&mut self.durable)
    }

    pub fn save_runs(&mut self) -> Result<()> {
        self.runs.save()
    }

    pub fn bytes(&self) -> u64 {
        self.index.bytes()
    }

    /// The oldest segment that can be summarised, as long as these take more than summaries; and what
    /// stays of it.
    pub fn to_thin(&self) -> Option<(Segment, Vec<UnderWay>)> {
        let live = self.writer.as_ref().map(|writer| writer.durable.epoch);
        let segment = self.index.oldest_whole(live).filter(|_| self.index.is_mostly_whole())?;
        let mut stays = self.index.edges_in(segment);
        // An agent that still has the run compares the last record.
        stays.push(UnderWay { acknowledged: segment.last.saturating_sub(1), sent: segment.last });
        Some((segment.clone(), stays))
    }

    /// Replaces a segment by its summary, if that is worth it.
    pub fn thin(&mut self, segment: &Segment, text: Option<&str>) -> Result<()> {
        text.map_or(Ok(()), |text| shrink(&segment.path, text))?;
        self.index.note_thinned(segment, text)
    }

    /// Deletes the oldest segment. Returns how many records it had.
    pub fn delete_oldest(&mut self) -> Result<u64> {
        let Some(oldest) = self.index.epochs().next() else {
            return Ok(0);
        };
        let (epoch, is_last) = (oldest.epoch, oldest.segments.len() == 1);
        if is_last && self.writer.as_ref().is_some_and(|writer| writer.durable.epoch == epoch) {
            self.end_writer()?;
        }
        let through = self.index.epoch(epoch).map_or(0, |known| known.segments[0].last);
        let end = self.end_of_oldest(epoch)?;
        let records = end.last.saturating_sub(self.runs.get(epoch).deleted.last);
        self.runs.note_deleted(&end);
        // Saved first, so that deleted records never look like lost ones. A full disk takes the
        // list only once there is room.
        let saved = self.save_runs();
        self.index.remove_through(epoch, through, None)?;
        saved.or_else(|_| self.save_runs())?;
        Ok(records)
    }

    /// Where the oldest segment of an epoch ends. It is deleted through there.
    fn end_of_oldest(&self, epoch: Epoch) -> Result<Base> {
        let segments = self.index.epoch(epoch).map_or(&[][..], |known| &known.segments);
        let [oldest, next, ..] = segments else {
            return Ok(self.tail(epoch));
        };
        // Not where the next one begins: a segment lost between them was not deleted. But if the
        // oldest file was removed by somebody, only the next one tells.
        let is_there = files::stamp(&oldest.path).is_some();
        let end = is_there.then(|| oldest.end()).transpose()?.filter(|end| end.last > 0);
        Ok(end.unwrap_or(next.base))
    }
}

#[cfg(test)]
mod tests;
