//! Chooses the fleet file with which the menu starts.
//!
//! Like every command, the menu prefers the file that was chosen on a terminal in this directory, and
//! then `fleet.json`. Unlike the others, it also resumes a file that a script has loaded here with item 1.

use std::path::{Path, PathBuf};

use super::converted_file::conversion_path;
use crate::base::error::Result;
use crate::manager::command::args;
use crate::manager::command::control_client::FLEET_FILE;
use crate::manager::command::list_file::{FLEET_FROM_LIST, List};
use crate::manager::fleet_file::{absolute_path, is_same_file};
use crate::sys::cli::{Args, EarlyExit};
use crate::sys::files::StateFile;

/// How the menu was started.
#[derive(Clone, Copy)]
pub(in crate::manager::command) struct Start {
    /// This is `false` if the menu attaches to a manager in another process.
    pub runs_manager: bool,
    pub is_terminal: bool,
}

/// What the menu starts with.
pub(in crate::manager::command) struct FirstFile {
    /// The fleet file to open or, if there is none yet, to create.
    pub path: PathBuf,
    /// A list to ask about before any file is loaded.
    pub list: Option<List>,
}

pub(in crate::manager::command) fn find(args: &Args, start: Start) -> Result<FirstFile, EarlyExit> {
    let path = match args.get("--config") {
        Some(path) => path.into(),
        None => find_default(args, start)?,
    };
    if !start.is_terminal
        && start.runs_manager
        && !args.flag("--config")
        && resumed(args).is_none()
        && let Some(list) = args::superseded_list(args)
    {
        return Ok(FirstFile { path, list: Some(list) });
    }

    if !args.flag("--config")
        && args::chosen_fleet_path(args).is_some_and(|chosen| is_same_file(&chosen, &path))
    {
        return Ok(FirstFile { path, list: None });
    }
    let Some(list) = List::read(&path) else { return Ok(FirstFile { path, list: None }) };
    if list.is_fleet_file && start.is_terminal {
        // An earlier conversion may have receivers and other settings that the list lacks.
        let last = args::last_fleet_path(args).unwrap_or_default();
        let conversion = conversion_path(&path, &last, ".".as_ref());
        if start.runs_manager && conversion.is_file() && !was_used_last(args, &path) {
            return Ok(FirstFile { path: conversion, list: Some(list) });
        }
        return Ok(FirstFile { path, list: None });
    }
    let destination = if start.runs_manager && path.ends_with(FLEET_FILE) {
        path.with_file_name(FLEET_FROM_LIST)
    } else {
        find_default(args, start)?
    };
    // A file that was the configuration stays that, unless a script may be adding it to another.
    let may_be_added =
        !start.is_terminal && destination.is_file() && !is_same_file(&destination, &path);
    if was_used_last(args, &path) && !may_be_added {
        return Ok(FirstFile { path, list: None });
    }
    Ok(FirstFile { path: destination, list: Some(list) })
}

fn find_default(args: &Args, start: Start) -> Result<PathBuf, EarlyExit> {
    let preferred = if start.runs_manager { resumed(args) } else { args::running_fleet_path(args) };
    if let Some(path) = preferred {
        args::mention_superseded_list(args, &path);
        return Ok(path);
    }
    match args::default_fleet_path(args) {
        Err(EarlyExit::Usage(_)) => Ok(FLEET_FILE.into()),
        path => path,
    }
}

pub(in crate::manager::command) fn was_used_last(args: &Args, path: &Path) -> bool {
    args::last_fleet_path(args).is_some_and(|last| is_same_file(&last, path))
}

/// Returns the file that was used last, if item 1 has chosen it in the current directory.
fn resumed(args: &Args) -> Option<PathBuf> {
    let directory: String = directory_file(&args::data_dir(args).ok()?).load().ok()??;
    let path = args::last_fleet_path(args).filter(|path| path.is_file())?;
    let is_default = is_same_file(&path, FLEET_FILE.as_ref());
    // A script's import into this file is no choice.
    let is_overruled =
        is_same_file(&path, FLEET_FROM_LIST.as_ref()) && args::is_conversion_overruled(args);
    (directory == current_directory() && !is_default && !is_overruled).then_some(path)
}

/// Records that item 1 has chosen the file in use, in the current directory.
pub(super) fn remember_choice(data: &Path) -> Result<()> {
    directory_file(data).save(&current_directory())
}

/// Records that the file that was used last is not the menu's choice.
pub(in crate::manager::command) fn forget_choice(data: &Path) -> Result<()> {
    directory_file(data).remove()
}

fn current_directory() -> String {
    absolute_path(".".as_ref()).to_string_lossy().into_owned()
}

fn directory_file(data: &Path) -> StateFile {
    StateFile::new(data.join("menu.directory"), "a path")
}
