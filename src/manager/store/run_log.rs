//! Records the last sequence number of each run of an agent (from process start to exit). This is
//! stored separately from the history, so that lost history files can be detected.
//!
//! Each history has a run log, `runs/ID.jsonl`, with one line per run. A sequence number is logged
//! only once its record is durable in the history, and the logged number never decreases. When old
//! history expires, the deletion is logged before it is carried out. A damaged or missing run log
//! is rebuilt from the history, but files that were lost before the rebuild can no longer be
//! detected.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use crate::base::error::{Context, Result};
use crate::base::json::{self, Field, object_fields};
use crate::base::sort::CompactSort;
use crate::model::{Epoch, Id, record};
use crate::sys::files::{self, StateFile, disk};
use crate::sys::journal::{Index, SegmentHeader, SyncTrust, Totals};
use crate::sys::log;

/// Maximum number of agent runs to remember after all their records have been deleted. The manager
/// remembers these runs so that it doesn't fetch their records from the agent again.
const DELETED_MAX: usize = 1000;
/// Maximum size of the run log, enough for more than 100,000 agent runs.
const FILE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The number of padding bytes in the run log's last line. They reserve disk space for entries that
/// are added later.
const PADDING_BYTES: usize = 1024;
/// Additional padding for each run in the log, in bytes. It reserves disk space so that the run's
/// entry can grow when some of its records are deleted.
const PADDING_BYTES_PER_RUN: usize = 32;

/// A sequence number within one run of an agent, with the record totals up to that point.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Mark {
    pub last: u64,
    pub totals: Totals,
}

/// The log entry for one run of an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KnownRun {
    /// The epoch that identifies this run of the agent.
    pub run: Epoch,
    /// The run's position among the agent's runs, oldest first.
    pub order: u64,
    /// The position of the last record that was durably stored in the history, even if it has since
    /// been deleted.
    pub end: Mark,
    /// The position of the last record that the retention policy has deleted.
    pub deleted: Mark,
}

/// The file's last line. It states the number of runs, so that missing lines can be detected.
struct Trailer {
    runs: u64,
}

object_fields!(Mark: last, totals);
object_fields!(KnownRun: run, order, end, deleted);
object_fields!(Trailer: runs);

/// The list of one agent's runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Runs {
    file: StateFile,
    runs: HashMap<Epoch, KnownRun>,
    is_dirty: bool,
    /// Whether the file lacks a run altogether, rather than only its latest records.
    pub(super) has_new_run: bool,
}

/// Returns the path of the file that lists an agent's runs. Each start of the agent begins a new
/// run.
pub fn path(data: &Path, id: Id) -> PathBuf {
    data.join("runs").join(format!("{id}.jsonl"))
}

/// Returns the ids of all agents that have or once had a history.
pub fn agents(data: &Path) -> Result<BTreeSet<Id>> {
    let mut names = files::list_dir(&data.join("history"))?;
    let lists = files::list_dir(&data.join("runs"))?;
    names.extend(lists.iter().filter_map(|name| Some(name.strip_suffix(".jsonl")?.into())));
    Ok(names.iter().filter_map(|name| name.parse().ok()).collect())
}

impl Runs {
    /// Reads a list of runs, and returns it with a flag that says whether the file was intact.
    /// Damaged lines are skipped.
    pub fn read(path: &Path) -> Result<(Runs, bool)> {
        let file = StateFile::new(path.to_path_buf(), "a list of runs").with_limit(FILE_BYTES_MAX);
        let mut runs =
            Runs { file: file.clone(), runs: HashMap::new(), is_dirty: false, has_new_run: false };
        let is_intact = file.read_with(|bytes| Ok(runs.add_lines(bytes)))?;
        Ok((runs, is_intact == Some(true)))
    }

    /// Adds the runs on the intact lines of a file, and returns whether none is missing.
    fn add_lines(&mut self, bytes: &[u8]) -> bool {
        let mut expected_count = None;
        let lines = bytes.split(|byte| *byte == b'\n');
        for value in lines.filter(|line| record::verify(line).is_ok()).flat_map(json::parse) {
            if let Ok(run) = KnownRun::read(&value) {
                self.runs.insert(run.run, run);
            } else if let Ok(trailer) = Trailer::read(&value) {
                expected_count = Some(trailer.runs);
            }
        }
        expected_count == Some(self.runs.len() as u64)
    }

    /// Keeps a copy of a file that was not intact, unless it is missing, and logs the outcome.
    pub(super) fn keep_damaged_file(&self) {
        if files::exists(self.file.path()) {
            match self.file.keep_copy() {
                Ok(copy) => log::line(format_args!(
                    "history: a damaged list of runs is kept as {}",
                    copy.display()
                )),
                Err(error) => log::line(error),
            }
        }
    }

    /// Saves the list of the agent's runs if it has changed.
    pub fn save(&mut self) -> Result<()> {
        if !self.is_dirty {
            return Ok(());
        }
        self.forget_oldest();
        let mut text = String::new();
        for run in self.oldest_first() {
            push_line(&mut text, &run);
        }
        self.write_padded(&text)?;
        self.is_dirty = false;
        self.has_new_run = false;
        Ok(())
    }

    /// Replaces the file's content with `text` and a padded trailer. If the disk is full,
    /// overwrites the file in place instead.
    ///
    /// The padding lets the text grow without enlarging the file. This matters because deleting
    /// records from the history adds to the text, and deletion must work on a full disk.
    fn write_padded(&self, text: &str) -> Result<()> {
        let padded_len = text.len() + PADDING_BYTES + PADDING_BYTES_PER_RUN * self.runs.len();
        match self.file.save_bytes(&self.with_trailer(text, padded_len)) {
            Err(error) if error.is_disk_full() => {
                let len = files::stamp(self.file.path()).map_or(0, |stamp| stamp.bytes as usize);
                disk::overwrite(self.file.path(), &self.with_trailer(text, len))
                    .map(drop)
                    .file_context("write", self.file.path())
            }
            result => result,
        }
    }

    /// Returns `text` followed by a trailer line, a JSON object that holds the number of runs. The
    /// trailer is padded with spaces so that the result is at least `len` bytes long. The padding
    /// goes inside the braces, so every line stays valid JSON.
    fn with_trailer(&self, text: &str, len: usize) -> Vec<u8> {
        let trailer = Trailer { runs: self.runs.len() as u64 };
        let mut line = String::new();
        push_line(&mut line, &trailer);
        let padding = " ".repeat(len.saturating_sub(text.len() + line.len()));

        let mut content = text.to_string();
        trailer.write(&mut content);
        content.insert_str(content.len() - "}".len(), &padding);
        record::add_checksum(&mut content, text.len());
        content.into_bytes()
    }

    /// Limits the number of runs whose records have all been deleted to [`DELETED_MAX`], by
    /// removing the oldest ones from the log.
    fn forget_oldest(&mut self) {
        let mut deleted = self.oldest_first();
        deleted.retain(|run| run.deleted.last >= run.end.last);
        let surplus = deleted.len().saturating_sub(DELETED_MAX);
        for run in &deleted[..surplus] {
            self.runs.remove(&run.run);
        }
    }

    /// Returns all known runs, oldest first.
    pub fn oldest_first(&self) -> Vec<KnownRun> {
        let mut runs: Vec<KnownRun> = self.runs.values().copied().collect();
        runs.compact_sort_by_key(|run| (run.order, run.run));
        runs
    }

    pub fn contains(&self, epoch: Epoch) -> bool {
        self.runs.contains_key(&epoch)
    }

    /// Returns the entry for `epoch`, or an empty entry if the run is unknown.
    pub fn get(&self, epoch: Epoch) -> KnownRun {
        KnownRun { run: epoch, ..self.runs.get(&epoch).copied().unwrap_or_default() }
    }

    /// Returns the `order` value for a new run, which sorts after all known runs.
    pub fn next_order(&self) -> u64 {
        self.runs.values().map(|run| run.order + 1).max().unwrap_or(1)
    }

    /// Notes that the records of an agent run are durably stored, up to sequence number `end.last`.
    pub fn record_end(&mut self, end: &SegmentHeader) {
        let run = self.runs.entry(end.epoch).or_default();
        run.run = end.epoch;
        run.order = end.order;
        if end.last >= run.end.last && run.end != mark(end) {
            self.has_new_run |= run.end.last == 0;
            run.end = mark(end);
            self.is_dirty = true;
        }
    }

    /// Notes that the retention policy is deleting a run's records up to and including sequence
    /// number `through.last`.
    pub fn record_deletion(&mut self, through: &SegmentHeader) {
        let run = self.runs.entry(through.epoch).or_default();
        run.run = through.epoch;
        run.order = through.order;
        if through.last > run.deleted.last {
            run.deleted = mark(through);
        }
        if through.last > run.end.last {
            run.end = mark(through);
        }
        self.is_dirty = true;
    }

    /// Updates this list of runs from the stored records. The list can lag behind them if the
    /// manager was killed before saving it.
    ///
    /// `is_intact` is false if the list's file was damaged or missing. In that case, any records
    /// before a run's first remaining segment are assumed to have been deleted by the retention
    /// policy.
    pub fn catch_up(&mut self, index: &Index, agent: Id, is_intact: bool) -> Result<()> {
        self.is_dirty |= !is_intact;
        self.has_new_run |= !is_intact;
        for epoch in index.epochs() {
            let first = &epoch.segments[0].header;
            if !is_intact && first.last > self.get(epoch.epoch).deleted.last {
                self.record_deletion(first);
            }
            let tail = epoch.tail(agent);
            if tail.last > self.get(epoch.epoch).end.last {
                index.make_durable(epoch.epoch, SyncTrust::Whole)?;
                self.record_end(&tail);
            }
        }
        Ok(())
    }
}

fn mark(base: &SegmentHeader) -> Mark {
    Mark { last: base.last, totals: base.totals }
}

fn push_line(text: &mut String, line: &impl Field) {
    let start = text.len();
    line.write(text);
    record::add_checksum(text, start);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn base(epoch: u64, last: u64) -> SegmentHeader {
        SegmentHeader {
            agent: Id(7),
            epoch: Epoch(epoch),
            order: epoch,
            last,
            totals: Totals { stored: last, ..Totals::default() },
            thinned: false,
        }
    }

    #[test]
    fn runs_are_read_as_written_and_damage_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x.jsonl");
        let (mut runs, is_intact) = Runs::read(&path).unwrap();
        assert!(!is_intact);
        runs.record_end(&base(1, 9));
        runs.record_end(&base(2, 5));
        runs.record_deletion(&base(1, 4));
        runs.save().unwrap();
        assert_eq!(Runs::read(&path).unwrap(), (runs, true));
        let whole = std::fs::read(&path).unwrap().trim_ascii_end().to_vec();
        for len in 0..whole.len() {
            std::fs::write(&path, &whole[..len]).unwrap();
            assert!(!Runs::read(&path).unwrap().1, "{len}");
        }
        for at in 0..whole.len() {
            let mut bad = whole.clone();
            bad[at] ^= 1;
            std::fs::write(&path, &bad).unwrap();
            assert!(!Runs::read(&path).unwrap().1, "{at}");
        }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn deletions_are_saved_while_the_disk_is_full() {
        let _disk = files::simulated::start();
        let dir = Path::new("/runs");
        files::ensure_dir(dir).unwrap();
        let path = dir.join("x.jsonl");
        let (mut runs, _) = Runs::read(&path).unwrap();
        for epoch in 1..=300 {
            runs.record_end(&base(epoch, 1_000_000));
        }
        runs.save().unwrap();

        files::simulated::with(|disk| disk.fail(dir, Some((0, files::simulated::Failing::Full))));
        for epoch in 1..=300 {
            runs.record_deletion(&base(epoch, 1_000_000));
            runs.save().unwrap();
        }
        assert_eq!(Runs::read(&path).unwrap(), (runs, true));
    }

    #[test]
    fn the_end_of_a_run_never_goes_back() {
        let (mut runs, _) = Runs::read(Path::new("none")).unwrap();
        runs.record_end(&base(1, 9));
        runs.record_end(&base(1, 3));
        runs.record_deletion(&base(1, 5));
        runs.record_deletion(&base(1, 4));
        let run = runs.get(Epoch(1));
        assert_eq!((run.end.last, run.deleted.last), (9, 5));
        assert_eq!(runs.next_order(), 2);
    }

    #[test]
    fn the_oldest_of_many_deleted_runs_are_forgotten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x.jsonl");
        let (mut runs, _) = Runs::read(&path).unwrap();
        let most = DELETED_MAX as u64;
        // The first one still has files.
        runs.record_end(&base(1, 2));
        for epoch in 2..most + 12 {
            runs.record_end(&base(epoch, 2));
            runs.record_deletion(&base(epoch, 2));
        }
        runs.save().unwrap();
        let (runs, _) = Runs::read(&path).unwrap();
        let left = runs.oldest_first();
        assert_eq!((left.len(), left[0].run, left[1].run), (DELETED_MAX + 1, Epoch(1), Epoch(12)));
    }
}
