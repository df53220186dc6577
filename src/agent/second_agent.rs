//! Suggests a directory, a port and a name for a further agent on the same host.
//!
//! The hints have whole commands instead of options, because `make` may have started this program.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{self, Path};

use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::model::Name;
use crate::net::listen;
use crate::sys::files::{self, StateFile};

/// The first port after the defaults of the three programs.
const FIRST_SPARE_PORT: u16 = 65435;
/// The highest number to try in the name of a directory.
const DIRECTORY_NUMBER_MAX: u32 = 100;

/// Returns the `error` of opening `dir`, or how to start a second agent if one is running there.
pub(super) fn explain_directory(error: Error, dir: &Path, listen: Option<SocketAddr>) -> Error {
    if !files::is_locked(dir).unwrap_or(false) {
        return error;
    }
    let Some(command) = spare_directory(dir).and_then(|spare| start_command(&spare, listen)) else {
        return error;
    };
    Error::new(format!(
        "data directory {} is in use by another process: stop it, or start a second agent with: {command}",
        files::display_path(dir)
    ))
}

/// Adds a command with another port to the `error` of listening on the default one.
pub(super) fn explain_port(error: Error, dir: &Path) -> Error {
    match absolute(dir).and_then(|dir| start_command(&dir, None)) {
        Some(command) => Error::new(format!("{error}; to use another port, run: {command}")),
        None => error,
    }
}

/// Returns a directory beside `dir` on which no agent is running.
pub(super) fn spare_directory(dir: &Path) -> Option<String> {
    let dir = absolute(dir)?;
    let mut candidates = (2..=DIRECTORY_NUMBER_MAX).map(|number| format!("{dir}-{number}"));
    candidates.find(|spare| files::is_locked(spare.as_ref()) == Ok(false))
}

fn absolute(dir: &Path) -> Option<String> {
    Some(path::absolute(dir).ok()?.components().as_path().display().to_string())
}

/// Returns the command for an agent on `dir` with a free loopback address, if possible the `wanted` one.
fn start_command(dir: &str, wanted: Option<SocketAddr>) -> Option<String> {
    let spares = (FIRST_SPARE_PORT..=u16::MAX).map(|port| (Ipv4Addr::LOCALHOST, port).into());
    let mut candidates = wanted.into_iter().chain(spares);
    let address = candidates.find(|it| it.ip().is_loopback() && listen::bind(*it).is_ok())?;
    Some(hint::command("tcpmon-agent", &["--data", dir, "--listen", &address.to_string()]))
}

/// Chooses the name under which a manager is to add a new agent that is named after its `host`.
///
/// All agents on a host share that name, so one with a `special_port` appends it. The result is saved,
/// because a hint has to name the same entry after the port has changed.
pub(super) fn choose_alias(dir: &Path, host: &Name, special_port: Option<u16>) -> Result<()> {
    match special_port {
        Some(port) => alias_file(dir).save(&format!("{host}-{port}")),
        None => alias_file(dir).remove(),
    }
}

/// Returns the name that [`choose_alias`] has saved, if any.
pub(super) fn load_alias(dir: &Path) -> Option<Name> {
    alias_file(dir).load().ok()?
}

fn alias_file(dir: &Path) -> StateFile {
    StateFile::new(dir.join("alias"), "a name")
}
