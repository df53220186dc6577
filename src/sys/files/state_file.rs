//! The files in which a program keeps its state between runs.
//!
//! A state file is replaced atomically, so it can only be damaged from outside, for example by a
//! failing disk or an interrupted copy. What happens then depends on who finds the damage:
//!
//! - The program that owns the data directory calls [`StateFile::load`]. That renames a damaged file
//!   to `FILE.bad` and logs it, so that the next save can't destroy what is left of it.
//! - A command that only reads calls [`StateFile::read`], which fails and changes nothing. So does a
//!   program that must not continue without the file.
//!
//! An I/O error says nothing about a file's content, so both return it and leave the file in place.

use std::path::{Path, PathBuf};

use super::{disk, exists, placeholder, read_bounded, read_prefix, replace, stamp};
use crate::base::error::{Context, Result};
use crate::base::json::{self, Field};
use crate::base::memory;
use crate::base::units::format_size;
use crate::sys::log;

/// The default size limit. It is large enough for a list of a million journal segments.
const FILE_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Base size of a spare file. Twice the length of the serialized value is added to it.
const SPARE_BYTES_MIN: usize = 16 * 1024;
/// Maximum number of earlier damaged versions of one file, `FILE.bad.1` and so on, that are kept
/// besides `FILE.bad`. Beyond that the last one is replaced, because the first hold the most data.
const EARLIER_BAD_MAX: usize = 5;

/// A file in a data directory that only tcpmon writes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StateFile {
    path: PathBuf,
    /// What the file should contain, such as "a list of runs". The log shows this instead of the
    /// parser's error, which could quote a secret.
    description: String,
    bytes_max: usize,
}

impl StateFile {
    pub fn new(path: PathBuf, description: &str) -> StateFile {
        StateFile { path, description: description.to_string(), bytes_max: FILE_BYTES_MAX }
    }

    /// Sets the size above which the file counts as damaged.
    pub fn with_limit(self, bytes_max: usize) -> StateFile {
        StateFile { bytes_max, ..self }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the file as JSON without changing anything. Returns `None` if it doesn't exist.
    ///
    /// # Errors
    ///
    /// Fails if the file is damaged or can't be read.
    pub fn read<T: Field>(&self) -> Result<Option<T>> {
        self.read_with(json::decode)
    }

    /// Like [`StateFile::read`], but logs an error, and returns the default if there is no value.
    pub fn read_or_default<T: Field + Default>(&self) -> T {
        self.read().inspect_err(|error| log::line(error)).ok().flatten().unwrap_or_default()
    }

    /// Like [`StateFile::read`], for a format other than JSON.
    pub fn read_with<T>(
        &self,
        parse: impl FnOnce(&[u8]) -> Result<T, String>,
    ) -> Result<Option<T>> {
        let parsed = self.parse(parse)?.transpose();
        parsed.file_context("read", &self.path)
    }

    /// Like [`StateFile::read`], but returns the bytes unparsed.
    pub fn read_bytes(&self) -> Result<Option<Vec<u8>>> {
        exists(&self.path).then(|| read_bounded(&self.path, self.bytes_max)).transpose()
    }

    /// Reads the file as JSON, and sets it aside if it is damaged. Returns `None` in that case, or
    /// if it doesn't exist. The caller must hold the lock on the data directory.
    ///
    /// # Errors
    ///
    /// Fails if the file can't be read or set aside. It may still hold valuable data then, so the
    /// caller shouldn't save over it.
    pub fn load<T: Field>(&self) -> Result<Option<T>> {
        self.load_with(json::decode)
    }

    /// Like [`StateFile::load`], but logs an error, and returns `None` then.
    pub fn load_or_log<T: Field>(&self) -> Option<T> {
        self.load().inspect_err(|error| log::line(error)).ok()?
    }

    /// Like [`StateFile::load`], for a format other than JSON.
    pub fn load_with<T>(
        &self,
        parse: impl FnOnce(&[u8]) -> Result<T, String>,
    ) -> Result<Option<T>> {
        match self.parse(parse)? {
            None => Ok(None),
            Some(Ok(value)) => Ok(Some(value)),
            Some(Err(_)) => self.set_aside().map(|()| None),
        }
    }

    /// Reads and parses the file if it exists. The outer error is from I/O, and the inner one
    /// describes damage.
    fn parse<T>(
        &self,
        parse: impl FnOnce(&[u8]) -> Result<T, String>,
    ) -> Result<Option<Result<T, String>>> {
        if !exists(&self.path) {
            return Ok(None);
        }
        let bytes = read_prefix(&self.path, self.bytes_max)?;
        if bytes.len() > self.bytes_max {
            return Ok(Some(Err(format!("larger than {}", format_size(self.bytes_max as u64)))));
        }
        let parsed = parse(&bytes);
        memory::release(bytes);
        Ok(Some(parsed))
    }

    /// Atomically replaces the file with `value`, serialized as one line of JSON.
    pub fn save(&self, value: &impl Field) -> Result<()> {
        let line = (value.json() + "\n").into_bytes();
        let saved = self.save_bytes(&line);
        memory::release(line);
        saved
    }

    /// Like [`StateFile::save`], for a format other than JSON.
    pub fn save_bytes(&self, bytes: &[u8]) -> Result<()> {
        replace(&self.path, bytes)
    }

    /// Removes the file. Succeeds if it doesn't exist.
    pub fn remove(&self) -> Result<()> {
        super::remove(&self.path)
    }

    /// Like [`StateFile::save`], for state that must be saved even on a full disk. The value is then
    /// written over the first line of a preallocated spare file, and the result is `false`.
    pub fn save_with_spare(&self, value: &impl Field) -> Result<bool> {
        let line = (value.json() + "\n").into_bytes();
        let saved = self.save_line_with_spare(&line);
        memory::release(line);
        saved
    }

    fn save_line_with_spare(&self, line: &[u8]) -> Result<bool> {
        let spare = self.spare_path();
        if let Err(error) = self.save_bytes(line) {
            if error.is_disk_full() && disk::overwrite(&spare, line).is_ok() {
                return Ok(false);
            }
            return Err(error);
        }

        // Make sure that the spare file is large enough. Also clear its first line, so that the
        // next load reads the main file instead.
        if stamp(&spare).is_none_or(|spare| spare.bytes < line.len() as u64 * 5 / 4) {
            let mut filler = placeholder(line.len() * 2 + SPARE_BYTES_MIN).into_bytes();
            filler.insert(0, b'\n');
            let _ = replace(&spare, &filler);
            memory::release(filler);
        } else if read_prefix(&spare, 0).is_ok_and(|first_byte| first_byte != b"\n") {
            let _ = disk::overwrite(&spare, b"\n");
        }
        Ok(true)
    }

    /// Like [`StateFile::load`], but prefers a value that [`StateFile::save_with_spare`] left in the
    /// spare file.
    pub fn load_with_spare<T: Field>(&self) -> Result<Option<T>> {
        let spare = read_bounded(&self.spare_path(), self.bytes_max).unwrap_or_default();
        let line = spare.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let parsed = json::decode(line);
        memory::release(spare);
        parsed.map(Some).or_else(|_| self.load())
    }

    fn spare_path(&self) -> PathBuf {
        self.path.with_extension("spare")
    }

    /// Copies a partly damaged file to `FILE.bad`, and returns that path. The file stays in place,
    /// so that its intact lines survive a crash before the next save.
    pub fn keep_copy(&self) -> Result<PathBuf> {
        let bytes = read_bounded(&self.path, self.bytes_max)?;
        let bad = self.vacate_bad_path()?;
        replace(&bad, &bytes)?;
        Ok(bad)
    }

    fn set_aside(&self) -> Result<()> {
        let bad = self.vacate_bad_path()?;
        move_aside(&self.path, &bad)?;
        log::line(format_args!(
            "read {}: not {}; the damaged file is kept as {}",
            self.path.display(),
            self.description,
            bad.display()
        ));
        Ok(())
    }

    /// Returns the path `FILE.bad`, after giving a number to any earlier file there that would be
    /// worth keeping.
    fn vacate_bad_path(&self) -> Result<PathBuf> {
        let bad = self.with_suffix(".bad");
        if stamp(&bad).is_none_or(|earlier| earlier.bytes == 0) {
            return Ok(bad);
        }
        let earlier = read_bounded(&bad, self.bytes_max);
        if earlier.is_ok() && earlier == read_bounded(&self.path, self.bytes_max) {
            return Ok(bad);
        }
        let numbered = |number: usize| self.with_suffix(&format!(".bad.{number}"));
        let free = (1..EARLIER_BAD_MAX).find(|number| !exists(&numbered(*number)));
        move_aside(&bad, &numbered(free.unwrap_or(EARLIER_BAD_MAX)))?;
        Ok(bad)
    }

    fn with_suffix(&self, suffix: &str) -> PathBuf {
        let mut path = self.path.clone().into_os_string();
        path.push(suffix);
        PathBuf::from(path)
    }
}

fn move_aside(from: &Path, to: &Path) -> Result<()> {
    disk::rename(from, to).context(|| format!("move {} aside", from.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn numbers(dir: &Path) -> StateFile {
        StateFile::new(dir.join("n.json"), "a list of numbers").with_limit(10)
    }

    /// Returns `NAME=CONTENT` for each file in `dir`.
    fn contents(dir: &Path) -> Vec<String> {
        let mut names = crate::sys::files::list_dir(dir).unwrap();
        names.sort();
        let content = |name: &String| fs::read_to_string(dir.join(name)).unwrap();
        names.iter().map(|name| format!("{name}={}", content(name))).collect()
    }

    #[test]
    fn only_loading_sets_a_damaged_file_aside() {
        for damaged in ["", "[1,", "{}", "[1,2,3,4,5]"] {
            let dir = tempfile::tempdir().unwrap();
            let file = numbers(dir.path());
            assert_eq!(file.read::<Vec<u64>>(), Ok(None));
            fs::write(file.path(), damaged).unwrap();

            assert!(file.read::<Vec<u64>>().is_err());
            assert_eq!(contents(dir.path()), [format!("n.json={damaged}")]);

            assert_eq!(file.load::<Vec<u64>>(), Ok(None));
            file.save(&vec![7u64]).unwrap();
            assert_eq!(file.load(), Ok(Some(vec![7u64])));
            let expected = ["n.json=[7]\n".to_string(), format!("n.json.bad={damaged}")];
            assert_eq!(contents(dir.path()), expected);
        }
    }

    #[test]
    fn earlier_damaged_files_are_kept_unless_they_are_empty_or_repeated() {
        let dir = tempfile::tempdir().unwrap();
        let file = numbers(dir.path());
        for damaged in ["a", "a", "", "b", "c", "d", "e", "f", "g"] {
            fs::write(file.path(), damaged).unwrap();
            assert_eq!(file.load::<Vec<u64>>(), Ok(None));
        }
        let expected = ["=g", ".1=a", ".2=b", ".3=c", ".4=d", ".5=f"];
        assert_eq!(contents(dir.path()), expected.map(|end| format!("n.json.bad{end}")));
    }

    #[test]
    fn a_file_that_cannot_be_read_stays_where_it_is() {
        let dir = tempfile::tempdir().unwrap();
        let file = numbers(dir.path());
        fs::create_dir(file.path()).unwrap();
        assert!(file.load::<Vec<u64>>().is_err() && file.path().exists());
    }
}
