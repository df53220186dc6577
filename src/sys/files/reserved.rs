//! State files that can be updated even when the disk is full.
//!
//! Each state file has a preallocated spare file. If the state file cannot be replaced for lack of
//! space, the new value is written over the first line of the spare file. That line takes
//! precedence on loading, until the next successful save clears it.

use std::path::{Path, PathBuf};

use super::{
    FILE_BYTES_MAX, disk, load_state, placeholder, read_bounded, read_prefix, replace, stamp,
};
use crate::base::error::Result;
use crate::base::json::{self, Field};

/// Base size of the spare file, which is preallocated so that a value can still be saved when the
/// disk is full. Twice the length of the serialized value is added to this size.
const SPARE_BYTES_MIN: usize = 16 * 1024;

/// Saves a value as JSON, falling back to a preallocated spare file if the disk is full. Returns
/// `true` if the value was written to `path`, and `false` if it was written to the spare.
pub fn save_with_spare(path: &Path, value: &impl Field) -> Result<bool> {
    let text = value.json() + "\n";
    let spare = spare_path(path);
    if let Err(error) = replace(path, text.as_bytes()) {
        if error.is_disk_full() && disk::overwrite(&spare, text.as_bytes()).is_ok() {
            return Ok(false);
        }
        return Err(error);
    }

    // Make sure that the spare file, which is used when the disk is full, is large enough. Also
    // clear its first line, so that the next load reads the main file instead.
    if stamp(&spare).is_none_or(|spare| spare.bytes < text.len() as u64 * 5 / 4) {
        let filler = format!("\n{}", placeholder(text.len() * 2 + SPARE_BYTES_MIN));
        let _ = replace(&spare, filler.as_bytes());
    } else if read_prefix(&spare, 0).is_ok_and(|first_byte| first_byte != b"\n") {
        let _ = disk::overwrite(&spare, b"\n");
    }
    Ok(true)
}

/// Loads a value from `path`, or from its spare file if the value was saved there because the disk
/// was full.
///
/// Returns `None` if the file is missing or corrupt. `description` says what the file should
/// contain, for use in log messages.
pub fn load_with_spare<T: Field>(path: &Path, description: &str) -> Result<Option<T>> {
    let spare = read_bounded(&spare_path(path), FILE_BYTES_MAX).unwrap_or_default();
    let line = spare.split(|byte| *byte == b'\n').next().unwrap_or_default();
    match json::parse(line).ok().and_then(|value| T::read(&value).ok()) {
        Some(value) => Ok(Some(value)),
        None => load_state(path, description),
    }
}

fn spare_path(path: &Path) -> PathBuf {
    path.with_extension("spare")
}
