//! Chooses the fleet file with which the menu starts.
//!
//! Like every command, the menu prefers `fleet.json` in the current directory to the file that was
//! used last. But if it ran last in this very directory, it resumes that file, because the user has
//! chosen it over `fleet.json` there.

use std::path::{Path, PathBuf};

use super::List;
use crate::base::error::Result;
use crate::manager::command::args;
use crate::manager::command::control_client::FLEET_FILE;
use crate::manager::fleet_file::{absolute_path, is_same_file};
use crate::sys::cli::{Args, EarlyExit};
use crate::sys::files::StateFile;

/// The fleet file for a list that has the default name itself.
const FLEET_FILE_FOR_LIST: &str = "fleet-from-list.json";

/// Returns the file to open or, if there is none yet, to create. `starts_manager` is `false` if the
/// menu attaches to a manager in another process.
pub(in crate::manager::command) fn find(
    args: &Args,
    starts_manager: bool,
) -> Result<PathBuf, EarlyExit> {
    match args.get("--config") {
        Some(path) => Ok(path.into()),
        None => find_default(args, starts_manager),
    }
}

/// Returns the fleet file that is to get the targets of the `list` that [`find`] has returned.
pub(in crate::manager::command) fn for_list(
    args: &Args,
    list: &Path,
    starts_manager: bool,
) -> Result<PathBuf, EarlyExit> {
    if starts_manager && list.ends_with(FLEET_FILE) {
        return Ok(beside(list));
    }
    find_default(args, starts_manager)
}

/// Returns `fleet_path`, unless that is a list, which must not be overwritten.
pub(super) fn avoid_list(fleet_path: PathBuf) -> PathBuf {
    if List::read(&fleet_path).is_some() { beside(&fleet_path) } else { fleet_path }
}

fn beside(list: &Path) -> PathBuf {
    list.with_file_name(FLEET_FILE_FOR_LIST)
}

fn find_default(args: &Args, starts_manager: bool) -> Result<PathBuf, EarlyExit> {
    let preferred = if starts_manager { resumed(args) } else { args::running_fleet_path(args) };
    match preferred.map_or_else(|| args::default_fleet_path(args), Ok) {
        Err(EarlyExit::Usage(_)) => Ok(FLEET_FILE.into()),
        path => path,
    }
}

/// Returns the file that the menu used last, if it ran in the current directory then.
fn resumed(args: &Args) -> Option<PathBuf> {
    let directory: String = directory_file(&args::data_dir(args).ok()?).load().ok()??;
    let path = args::last_fleet_path(args).filter(|path| path.is_file())?;
    let is_default = is_same_file(&path, FLEET_FILE.as_ref());
    (directory == current_directory() && !is_default).then_some(path)
}

/// Records that the menu runs in the current directory.
pub(in crate::manager::command) fn remember_directory(data: &Path) -> Result<()> {
    directory_file(data).save(&current_directory())
}

/// Records that the file that was used last is not the menu's choice.
pub(in crate::manager::command) fn forget_directory(data: &Path) -> Result<()> {
    directory_file(data).remove()
}

fn current_directory() -> String {
    absolute_path(".".as_ref()).to_string_lossy().into_owned()
}

fn directory_file(data: &Path) -> StateFile {
    StateFile::new(data.join("menu.directory"), "a path")
}
