//! Records the fleet file that a person has chosen with item 1 of the menu, and in which directory.
//!
//! In that directory, it is the default of every command. A script's choice isn't recorded here,
//! because other scripts rely on getting `fleet.json`.

use std::path::{Path, PathBuf};

use crate::base::error::Result;
use crate::base::json;
use crate::manager::fleet_file::{absolute_path, is_same_file, read_record};
use crate::sys::files::StateFile;

fn record(data: &Path) -> StateFile {
    StateFile::new(data.join("menu.choice"), "two paths")
}

/// Records that the file at `path` was chosen in the current directory.
pub(super) fn save(data: &Path, path: &Path) -> Result<()> {
    let paths = [Path::new("."), path].map(|path| absolute_path(path).display().to_string());
    record(data).save(&paths.to_vec())
}

/// Returns the file that was chosen last, if that was in the current directory. The owner of `data`
/// controls the result, so the caller may only compare it with a path that it trusts.
pub(super) fn read(data: &Path) -> Option<PathBuf> {
    let bytes = read_record(data, record(data).path())?;
    let paths: Vec<String> = json::decode(&bytes).ok()?;
    let [directory, file] = &paths[..] else { return None };
    is_same_file(directory.as_ref(), ".".as_ref()).then(|| file.into())
}
