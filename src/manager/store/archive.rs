//! The files of the archive, one for each history and day: their names, sizes and deletion.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, OnceLock};

use crate::base::error::Result;
use crate::base::units::{parse_utc, timestamp};
use crate::model::maintenance::Span;
use crate::model::{Id, Wall};
use crate::sys::files::{self, StateFile};
use crate::sys::notifier::Notifier;
use crate::sys::threads::lock;

const DAY_MS: u64 = 86_400_000;

/// A UTC day, counted from the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Day(pub u64);

impl Day {
    pub fn of(at: Wall) -> Day {
        Day(at.0 / DAY_MS)
    }

    pub fn span(self) -> Span {
        Span { from: Wall(self.0 * DAY_MS), until: Wall((self.0 + 1) * DAY_MS) }
    }

    pub fn date(self) -> String {
        timestamp(self.span().from).split('T').take(1).collect()
    }
}

/// The directory with the archived days of one history.
pub(crate) struct ArchiveDir {
    id: Id,
    path: PathBuf,
}

impl ArchiveDir {
    pub fn new(data: &Path, id: Id) -> ArchiveDir {
        ArchiveDir { id, path: data.join("archive").join(id.to_string()) }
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

    /// Returns the end of the last day that retention has deleted. Earlier days aren't archived again.
    pub fn expired_until(&self) -> Result<Wall> {
        Ok(self.expiry_file().load()?.unwrap_or_default())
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
pub(crate) struct ArchiveStore {
    /// The size of each directory that has been measured. The lock is held during a change.
    bytes: Mutex<HashMap<Id, u64>>,
    /// Notified when there may be something to archive or to erase.
    pub work: Notifier,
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
        self.change(dir, day, &StateFile::remove)
    }

    /// Deletes a day for good, to free its space.
    pub fn expire(&self, dir: &ArchiveDir, day: Day, now: Wall) -> Result<()> {
        self.remove(dir, day)?;
        dir.expiry_file().save(&day.span().until.min(now).max(dir.expired_until()?))
    }

    pub fn remove_all(&self, dir: &ArchiveDir) -> Result<()> {
        let mut sizes = lock(&self.bytes);
        sizes.remove(&dir.id);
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
