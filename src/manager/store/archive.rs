//! The files of the archive, one for each history and day: their names, sizes and deletion, and
//! which records they have.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Mutex, OnceLock};

use super::inventory::SegmentExtent;
use crate::base::error::Result;
use crate::base::json::{self, Field, Value, object_fields};
use crate::base::units::{parse_utc, timestamp};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Epoch, Id, Wall, record};
use crate::sys::files::{self, StateFile};
use crate::sys::notifier::Notifier;
use crate::sys::threads::lock;

pub const DAY_MS: u64 = 86_400_000;
/// How much of a day's file is read at first to find its header.
const HEADER_BYTES: usize = 2048;
/// The maximum number of separate periods that were deleted without being archived. The oldest are joined.
const NEVER_ARCHIVED_MAX: usize = 1_000;

/// A UTC day, counted from the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Day(pub u64);

impl Day {
    pub fn of(at: Wall) -> Day {
        Day(at.0 / DAY_MS)
    }

    pub fn span(self) -> Span {
        Span { from: Wall(self.0 * DAY_MS), until: Wall((self.0 + 1) * DAY_MS) }
    }

    /// Returns the days from that of the start of `span` to that of its end.
    pub fn all_in(span: Span) -> impl Iterator<Item = Day> {
        (Day::of(span.from).0..=Day::of(span.until).0).map(Day)
    }

    pub fn date(self) -> String {
        timestamp(self.span().from).split('T').take(1).collect()
    }
}

/// How far a run had been delivered when a day was archived.
#[derive(Debug)]
pub struct RunEnd {
    pub epoch: Epoch,
    pub seq: u64,
    pub at: Wall,
}

/// The part of a day's header that shows which records it has.
struct Delivered {
    span: Span,
    runs: Vec<RunEnd>,
}

object_fields!(RunEnd: epoch, seq, at);
object_fields!(Delivered: span, runs);

impl Field for Spans {
    fn read(value: &Value<'_>) -> Result<Spans, String> {
        Field::read(value).map(Spans::new)
    }

    fn write(&self, out: &mut String) {
        Vec::from_iter(self.iter()).write(out);
    }
}

/// Parses one line of a day's file. Returns `None` if it is damaged.
pub fn parse_line<T: Field>(line: &str) -> Option<T> {
    record::verify(line.as_bytes()).ok()?;
    T::read(&json::parse(line.as_bytes()).ok()?).ok()
}

/// The directory with the archived days of one history.
pub struct ArchiveDir {
    id: Id,
    path: PathBuf,
    /// The periods that should have a file. The list is kept elsewhere, to outlast the loss of the directory.
    pub expected: StateFile,
}

impl ArchiveDir {
    pub fn new(data: &Path, id: Id) -> ArchiveDir {
        let expected = data.join("runs").join(format!("{id}.archived"));
        let expected = StateFile::new(expected, "a list of periods");
        ArchiveDir { id, path: data.join("archive").join(id.to_string()), expected }
    }

    /// Returns the IDs of the histories that have such a directory.
    pub fn ids(data: &Path) -> Result<Vec<Id>> {
        let names = files::list_dir(&data.join("archive"))?;
        Ok(names.iter().filter_map(|name| name.parse().ok()).collect())
    }

    /// Returns the days that have a file, oldest first.
    pub fn days(&self) -> Result<Vec<Day>> {
        let mut days = Vec::new();
        for name in files::list_dir(&self.path)? {
            let Some(date) = name.strip_suffix(".jsonl") else { continue };
            days.extend(parse_utc(date).map(Day::of).ok().filter(|day| day.date() == date));
        }
        days.sort_unstable();
        Ok(days)
    }

    pub fn file(&self, day: Day) -> StateFile {
        StateFile::new(self.path.join(day.date() + ".jsonl"), "an archived day")
    }

    /// Reads only the first line of a day.
    pub fn header_line(&self, day: Day) -> Option<String> {
        let mut bytes = files::read_prefix(self.file(day).path(), HEADER_BYTES).ok()?;
        if !bytes.contains(&b'\n') {
            bytes = self.file(day).read_bytes().ok()??;
        }
        String::from_utf8(bytes.split(|byte| *byte == b'\n').next()?.to_vec()).ok()
    }

    /// Returns the time up to `now` in which `segment` has records that are yet to be archived.
    pub fn lacking(&self, segment: &SegmentExtent, now: Wall) -> Spans {
        let wanted = Span { from: self.expired_until(), until: now.offset_by(1) };
        let mut lacking = Spans::default();
        for period in segment.periods().into_iter().filter_map(|period| period.overlap(wanted)) {
            for day in Day::all_in(period) {
                let header = self.header_line(day).and_then(|line| parse_line::<Delivered>(&line));
                let mut runs = header.into_iter().flat_map(|header| header.runs);
                let from = match runs.find(|run| run.epoch == segment.epoch) {
                    Some(run) if run.seq >= segment.numbers.seq => continue,
                    Some(run) => run.at.max(period.from),
                    None => period.from,
                };
                if let Some(part) = day.span().overlap(Span { from, ..period }) {
                    lacking.insert(part);
                }
            }
        }
        lacking
    }

    /// Returns the periods whose records retention had to delete before they were archived.
    pub fn never_archived(&self) -> Spans {
        self.never_archived_file().read_or_default()
    }

    pub fn add_never_archived(&self, periods: &Spans) -> Result<()> {
        let mut all =
            Vec::from(Spans::new(self.never_archived().iter().chain(periods.iter()).collect()));
        let surplus = all.len().saturating_sub(NEVER_ARCHIVED_MAX);
        if surplus > 0 {
            all[surplus].from = all[0].from;
            all.drain(..surplus);
        }
        files::ensure_dir(&self.path)?;
        self.never_archived_file().save(&all)
    }

    fn never_archived_file(&self) -> StateFile {
        StateFile::new(self.path.join("never-archived"), "a list of periods")
    }

    /// Returns the end of the last day that retention has deleted. Earlier days aren't archived again.
    pub fn expired_until(&self) -> Wall {
        self.expiry_file().read_or_default()
    }

    fn expiry_file(&self) -> StateFile {
        StateFile::new(self.path.join("expired"), "a time")
    }

    fn file_bytes(&self, day: Day) -> u64 {
        files::stamp(self.file(day).path()).map_or(0, |stamp| stamp.bytes)
    }
}

/// A manager's access to its archive. All changes go through it, so that it knows the sizes.
#[derive(Default)]
pub struct ArchiveStore {
    /// The size of each directory that has been measured. The lock is held during a change.
    bytes: Mutex<HashMap<Id, u64>>,
    /// Notified when there may be something to archive or to erase.
    pub work: Notifier,
    /// Whether retention is about to shrink a backlog, so that the next pass should not be put off.
    pub is_awaited: AtomicBool,
    /// The number of passes that have written a day.
    pub additions: AtomicUsize,
    /// Whether the records that the manager found at its start have yet to be archived.
    pub is_catching_up: AtomicBool,
    /// The size of the records and the archive when retention first measured them.
    pub initial_bytes: OnceLock<u64>,
}

impl ArchiveStore {
    pub fn bytes(&self, dir: &ArchiveDir) -> Result<u64> {
        let mut sizes = lock(&self.bytes);
        if let Some(bytes) = sizes.get(&dir.id) {
            return Ok(*bytes);
        }
        files::remove_leftovers(&dir.path);
        let bytes = dir.days()?.into_iter().map(|day| dir.file_bytes(day)).sum();
        sizes.insert(dir.id, bytes);
        Ok(bytes)
    }

    pub fn save(&self, dir: &ArchiveDir, day: Day, text: &str) -> Result<()> {
        files::ensure_dir(&dir.path)?;
        self.change(dir, day, &|file| file.save_bytes(text.as_bytes()))
    }

    pub fn remove(&self, dir: &ArchiveDir, day: Day) -> Result<()> {
        self.change(dir, day, &StateFile::remove)?;
        self.update_expected(dir, &Spans::new(vec![day.span()]))
    }

    /// Adds the days that have a file to those that are expected to have one, and drops the `removed` time.
    pub fn update_expected(&self, dir: &ArchiveDir, removed: &Spans) -> Result<()> {
        let _one_at_a_time = lock(&self.bytes);
        let saved: Spans = dir.expected.read_or_default();
        let mut expected = saved.clone().without(removed);
        for day in dir.days()? {
            if !expected.covers(day.span()) {
                let header = dir.header_line(day).and_then(|line| parse_line::<Delivered>(&line));
                header.into_iter().for_each(|header| expected.insert(header.span));
            }
        }
        if expected == saved {
            return Ok(());
        }
        dir.expected.path().parent().map_or(Ok(()), files::ensure_dir)?;
        dir.expected.save(&expected)
    }

    /// Deletes a day for good, to free its space.
    pub fn expire(&self, dir: &ArchiveDir, day: Day, now: Wall) -> Result<()> {
        let until = day.span().until.min(now).max(dir.expired_until());
        // Save first, or an audit could take the day for lost. On a full disk, that only works afterwards.
        let saved = dir.expiry_file().save(&until);
        let removed = self.remove(dir, day);
        saved.or_else(|_| dir.expiry_file().save(&until)).and(removed)
    }

    pub fn remove_all(&self, dir: &ArchiveDir) -> Result<()> {
        let mut sizes = lock(&self.bytes);
        sizes.remove(&dir.id);
        dir.expected.remove()?;
        if files::exists(&dir.path) { files::remove_dir(&dir.path) } else { Ok(()) }
    }

    /// Forgets the size of a directory, in case somebody else has changed its files.
    pub fn measure_again(&self, dir: &ArchiveDir) {
        lock(&self.bytes).remove(&dir.id);
    }

    fn change(
        &self,
        dir: &ArchiveDir,
        day: Day,
        change: &dyn Fn(&StateFile) -> Result<()>,
    ) -> Result<()> {
        let mut sizes = lock(&self.bytes);
        let before = dir.file_bytes(day);
        let outcome = change(&dir.file(day));
        if let Some(bytes) = sizes.get_mut(&dir.id) {
            *bytes = bytes.saturating_sub(before) + dir.file_bytes(day);
        }
        outcome
    }
}
