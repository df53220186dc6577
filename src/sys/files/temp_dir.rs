//! Temporary data directories.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use super::{ensure_dir, is_locked, is_trusted, list_dir, modified};
use crate::base::error::Result;
use crate::model::Id;
use crate::sys::clock;

/// A temporary directory counts as abandoned once it is this old and not locked. A newer one may
/// belong to a process that has not locked it yet.
const ABANDONED_AFTER: Duration = Duration::from_mins(1);

/// Maximum number of attempts to remove the directory on drop.
const REMOVALS_MAX: usize = 10;

/// A temporary directory that is removed with its contents when dropped.
pub struct TempDir {
    pub path: PathBuf,
}

impl TempDir {
    /// Creates a temporary directory. Also removes directories with the same `prefix` that were
    /// left behind by killed processes.
    pub fn new(prefix: &str) -> Result<TempDir> {
        let parent = std::env::temp_dir();
        let cutoff = clock::wall().before(ABANDONED_AFTER);
        for name in list_dir(&parent)?.iter().filter(|name| name.starts_with(prefix)) {
            let dir = parent.join(name);
            // Do not follow a symlink that another user may have planted.
            let is_own = fs::symlink_metadata(&dir).is_ok_and(|metadata| metadata.is_dir())
                && is_trusted(&dir);
            let is_old = modified(&dir).is_some_and(|at| at < cutoff);
            if is_own && is_old && is_locked(&dir).is_ok_and(|locked| !locked) {
                let _ = fs::remove_dir_all(dir);
            }
        }
        let path = parent.join(format!("{prefix}{}", Id(clock::random())));
        ensure_dir(&path)?;
        Ok(TempDir { path })
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        // Retry, because removal can fail while other threads are still writing. If every attempt
        // fails, a later `TempDir::new` cleans up.
        for _ in 0..REMOVALS_MAX {
            if fs::remove_dir_all(&self.path).is_ok() {
                break;
            }
        }
    }
}
