//! Keeps a copy and the path of the last fleet file that was applied, so that a manager can still start
//! if the file has become invalid.

use std::path::{Path, PathBuf};

use super::revise::{discard_previous, has_content, previous_path};
use super::{absolute_path, try_read};
use crate::base::error::Result;
use crate::sys::files::{self, Owner};

/// Saves the path and content of the fleet file in the data directory. Files that are already up to
/// date are not rewritten.
pub fn save_copy(data: &Path, path: &Path, bytes: &[u8]) -> Result<()> {
    // The file may have been edited by hand since a removal.
    if files::modified(path) > files::modified(&previous_path(data)) {
        discard_previous(data)?;
    }
    let copy = copy_path(data);
    let path = absolute_path(path);
    let path = path.to_string_lossy();
    if !has_content(&last_path_file(data), path.as_bytes()) {
        // The fleet file's path has changed, so remove the saved copy, which belongs to the
        // previous file.
        files::remove(&copy)?;
        files::replace(&last_path_file(data), path.as_bytes())?;
    }
    if !has_content(&copy, bytes) {
        files::replace(&copy, bytes)?;
    }
    Ok(())
}

/// Returns the file in which a running manager that misses its fleet file at `path` names its data
/// directory, so that a command without `--data` can find it.
pub fn missing_marker(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!(".{name}.missing"))
}

/// Creates the [`missing_marker`] if the file at `path` is missing, and otherwise removes it.
pub fn update_missing_marker(data: &Path, path: &Path) {
    let marker = missing_marker(path);
    // Ignore errors. A command finds the installed service, which can't write there, without it.
    let _ = match (files::exists(path), files::exists(&marker)) {
        _ if Owner::controlling(&marker).is_some() => Ok(()),
        (true, true) => files::remove(&marker),
        (false, false) => files::replace(&marker, absolute_path(data).to_string_lossy().as_bytes()),
        _ => Ok(()),
    };
}

/// Returns the file that stores the path of the most recently used fleet file.
pub fn last_path_file(data: &Path) -> PathBuf {
    data.join("fleet")
}

/// Returns the path of the most recently used fleet file. The owner of `data` controls it, so the
/// caller must not trust it.
pub fn last_path(data: &Path) -> Option<PathBuf> {
    let stored = read_record(data, &last_path_file(data))?;
    Some(String::from_utf8(stored).ok()?.into())
}

/// Reads a `file` in the data directory `data`, as the owner of that directory.
pub fn read_record(data: &Path, file: &Path) -> Option<Vec<u8>> {
    // Reject anything but a regular file, because opening a named pipe would block. If root is
    // reading another user's directory, leave this check to `READ.run` below.
    if Owner::controlling(data).is_none() && !file.is_file() {
        return None;
    }
    try_read(file)
}

/// Returns the file that stores a copy of the last applied fleet file.
pub fn copy_path(data: &Path) -> PathBuf {
    data.join("fleet.copy")
}
