//! Reads single lines at any position of a file, so that a sorted file can be searched.

use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::Path;

use super::disk;

/// An open text file. Its methods return `None` after any error.
pub struct LineFile {
    reader: BufReader<disk::File>,
    pub bytes: u64,
}

impl LineFile {
    pub fn open(path: &Path) -> Option<LineFile> {
        let file = disk::open(path).ok()?;
        let bytes = disk::file_metadata(&file).ok()?.bytes;
        Some(LineFile { reader: BufReader::with_capacity(4096, file), bytes })
    }

    /// Returns the first line that begins at or after `offset`, and the offset of the next one. At
    /// the end of the file, the line is empty.
    pub fn line_from(&mut self, offset: u64) -> Option<(String, u64)> {
        let mut end = self.reader.seek(SeekFrom::Start(offset.saturating_sub(1))).ok()?;
        if offset > 0 {
            end += self.reader.skip_until(b'\n').ok()? as u64;
        }
        let mut line = String::new();
        end += self.reader.read_line(&mut line).ok()? as u64;
        line.truncate(line.trim_end().len());
        Some((line, end))
    }
}
