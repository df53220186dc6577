//! File system helpers: size-limited reads, atomic replacement, state files, the data directory and
//! its lock, key files and random bytes.
//!
//! Replacement is crash-safe: after a crash, a file has either its complete old content or its
//! complete new content.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::base::crypto::base64_encode;
use crate::base::error::{Context, Error, Result, tidy_os_message};
use crate::base::units::{format_size, millis};
use crate::model::Wall;
use crate::sys::{clock, log};

pub mod ca_store;
#[cfg(not(test))]
pub mod disk;
mod edit;
mod identity;
mod limits;
mod line_file;
mod lock;
mod mount_watch;
mod procfs;
mod run_as_owner;
mod secret;
mod state_file;
mod temp_dir;
mod token;
mod windows_roots;
pub mod zoneinfo;

use disk::FileMode;

pub use disk::FileMetadata as Stamp;
pub use edit::{Account, OthersAccess, compare_and_replace, has_acl};
pub use identity::load_or_create_identity;
pub use limits::process_limits;
pub use line_file::LineFile;
pub use lock::{CONTROL_SOCKET, DirLock, is_locked, lock, try_lock};
pub use mount_watch::{check_dir_identity, watch_data_dir};
pub use procfs::{boot_id, read_text, uptime_ms, write_process_metrics};
pub use run_as_owner::is_root;
pub use run_as_owner::{FileOperation, Owner, command_line_with, handle_delegation, is_trusted};
pub use secret::read_private;
pub use secret::{KeyFile, KeyHolder, random_secret, read_keys, write_keys};
pub use state_file::StateFile;
pub use temp_dir::TempDir;
#[cfg(test)]
pub use token::write_password;
pub use token::{STORE_SECRET, read_password, token_instructions};
pub use token::{read_token, read_url};

/// Reads a whole file. Fails if it is larger than `max` bytes, without reading the excess.
pub fn read_bounded(path: &Path, max: usize) -> Result<Vec<u8>> {
    let bytes = read_prefix(path, max)?;
    if bytes.len() > max {
        let path = path.display();
        let limit = format_size(max as u64);
        return Err(Error::new(format!("read {path}: larger than {limit}")));
    }
    Ok(bytes)
}

/// Reads up to `max + 1` bytes of a file, so that the caller can tell whether it exceeds `max`.
pub fn read_prefix(path: &Path, max: usize) -> Result<Vec<u8>> {
    let operation = || format!("read {}", path.display());
    let file = disk::open(path).context(operation)?;
    let limit = (max as u64).saturating_add(1);
    let size = disk::file_metadata(&file).map_or(0, |metadata| metadata.bytes.min(limit));
    // The extra byte lets `read_to_end` detect the end of the file without reallocating.
    let mut bytes = Vec::with_capacity(size as usize + 1);
    file.take(limit).read_to_end(&mut bytes).context(operation)?;
    Ok(bytes)
}

/// Formats a path for messages, expanding `.` to the current directory.
pub fn display_path(path: &Path) -> String {
    let expanded = if path == Path::new(".") { std::env::current_dir().ok() } else { None };
    expanded.as_deref().unwrap_or(path).display().to_string()
}

pub fn is_dir(path: &Path) -> bool {
    disk::metadata(path).is_ok_and(|metadata| metadata.is_dir)
}

/// Returns whether `path` exists. A path that cannot be inspected is assumed to exist.
pub fn exists(path: &Path) -> bool {
    !disk::metadata(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Returns whether this process can open the file for writing.
pub fn is_writable(path: &Path) -> bool {
    fs::OpenOptions::new().append(true).open(path).is_ok()
}

/// Returns whether `path` is an executable file.
pub fn is_executable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|metadata| metadata.is_file() && has_execute_bit(&metadata))
}

#[cfg(unix)]
fn has_execute_bit(metadata: &fs::Metadata) -> bool {
    std::os::unix::fs::MetadataExt::mode(metadata) & 0o111 != 0
}

#[cfg(not(unix))]
fn has_execute_bit(_: &fs::Metadata) -> bool {
    true
}

/// Atomically and durably replaces a file, making it accessible only to its owner.
///
/// The content is written to a temporary file in the same directory, which is fsynced and renamed
/// over `path`; then the directory is fsynced. If `path` is a symlink, its target is replaced. If
/// writing fails, the old file is untouched and the temporary file is removed.
pub fn replace(path: &Path, bytes: &[u8]) -> Result<()> {
    replace_atomically(path, bytes).file_context("write", path)
}

/// Writes a file without fsync, for data that does not need to survive a power cut.
pub fn write_unsynced(path: &Path, bytes: &[u8]) -> Result<()> {
    disk::create(path).and_then(|mut file| file.write_all(bytes)).file_context("write", path)
}

/// Returns the file that a write to `path` replaces: its target if it is a symlink, and otherwise
/// `path` itself. Fails for a link that leads nowhere or belongs to an untrusted user.
pub fn resolve_link(path: &Path) -> io::Result<PathBuf> {
    let Ok(target) = fs::read_link(path) else { return Ok(path.to_path_buf()) };
    let resolved = fs::canonicalize(path).map_err(|cause| {
        let cause = tidy_os_message(&cause);
        io::Error::other(format!("it is a symlink to {}: {cause}", target.display()))
    })?;
    if !is_trusted(path) {
        return Err(io::Error::other(
            "it is a symlink owned by another user; specify the file that it points to",
        ));
    }
    Ok(resolved)
}

/// Writes `bytes` to a temporary file, renames it over `path` and fsyncs the directory.
fn replace_atomically(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let path = resolve_link(path)?;
    let temp = temp_path_for(&path)?;
    let written = write_new(&temp, bytes).and_then(|()| disk::rename(&temp, &path));
    if let Err(cause) = written {
        // Report the original error even if the cleanup fails too.
        let _ = disk::remove(&temp);
        return Err(cause);
    }
    sync_parent(&path)
}

/// Creates, writes and fsyncs a file that only its owner can access.
fn write_new(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = disk::create_new(path, path, FileMode::Owner)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// Returns a unique temporary path in the same directory as `path`, so that renaming it does not
/// cross file systems.
fn temp_path_for(path: &Path) -> io::Result<PathBuf> {
    let Some(name) = path.file_name() else {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "the path has no file name"));
    };
    let mut temp = OsString::from(".");
    temp.push(name);
    temp.push(format!(".{:016x}.tmp", clock::random()));
    Ok(path.with_file_name(temp))
}

/// Returns whether [`temp_path_for`] could have chosen `name` for `path`.
fn is_temp_name_for(name: &str, path: &Path) -> bool {
    let prefix = format!(".{}.", path.file_name().unwrap_or_default().to_string_lossy());
    let random = name.strip_circumfix(&prefix, ".tmp");
    random.is_some_and(|digits| digits.len() == 16 && u64::from_str_radix(digits, 16).is_ok())
}

/// Removes temporary files left behind by interrupted file replacements, ignoring errors. The
/// caller must ensure that no other process is writing to `dir`.
pub fn remove_leftovers(dir: &Path) {
    for name in list_dir(dir).unwrap_or_default() {
        if name.starts_with('.') && name.ends_with(".tmp") {
            let _ = remove(&dir.join(name));
        }
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    disk::sync_dir(parent_dir(path))
}

fn parent_dir(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Returns the storage quota for `dir` in bytes: `allowed`, capped at three quarters of the disk's
/// total size. The quota does not depend on how much of the disk is free.
pub fn disk_quota(dir: &Path, allowed: u64) -> u64 {
    disk::size(dir).map_or(allowed, |size| allowed.min(size / 4 * 3))
}

/// Returns at least `bytes` bytes of filler lines for reserving disk space. Record readers skip
/// these lines, and their content is random so that file system compression cannot eliminate them.
pub fn placeholder(bytes: usize) -> String {
    let mut text = Vec::with_capacity(bytes + 1024);
    let mut random = [0; 720];
    while text.len() < bytes {
        for chunk in random.chunks_mut(8) {
            chunk.copy_from_slice(&clock::random().to_le_bytes());
        }
        text.extend_from_slice(b"{\"base\":\"");
        base64_encode(&random, &mut text);
        text.extend_from_slice(b"\"}\n");
    }
    String::from_utf8(text).expect("base64 is valid UTF-8")
}

/// Creates a directory and any missing parents with mode 0700 on Unix. Existing directories are
/// left unchanged.
pub fn ensure_dir(path: &Path) -> Result<()> {
    disk::make_dirs(path).file_context("create directory", path)
}

/// Creates the data directory if necessary and locks it. Logs a warning if other users can access
/// it.
pub fn open_data_dir(dir: &Path) -> Result<DirLock> {
    ensure_dir(dir)
        .map_err(|error| Error::new(format!("{error}; choose another directory with --data")))?;
    let lock = lock(dir)?;
    let metadata = fs::metadata(dir).ok();
    if let Some(mode) = metadata.and_then(|metadata| secret::open_to_others(dir, &metadata)) {
        let dir = display_path(dir);
        log::line(format_args!(
            "data directory {dir}: accessible to other users (mode {mode:o}): chmod 700 {dir}"
        ));
    }
    Ok(lock)
}

pub fn remove_dir(path: &Path) -> Result<()> {
    fs::remove_dir_all(path).file_context("remove", path)
}

/// Removes a file. Succeeds if the file does not exist.
pub fn remove(path: &Path) -> Result<()> {
    match disk::remove(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).file_context("remove", path)
        }
        _ => Ok(()),
    }
}

/// Returns a file's modification time, or `None` if it is unavailable.
pub fn modified(path: &Path) -> Option<Wall> {
    let stamp = disk::metadata(path).ok()?.modified?;
    let since = stamp.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    Some(Wall(millis(since)))
}

/// Lists the entries of a directory, treating a missing directory as empty. Names that are not
/// UTF-8 are skipped, because tcpmon never creates them.
pub fn list_dir(dir: &Path) -> Result<Vec<String>> {
    match disk::names(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        names => names.file_context("read", dir),
    }
}

/// Returns a file's metadata, or `None` if it is unavailable. Comparing the results of two calls
/// shows whether the file was modified or replaced in between.
pub fn stamp(path: &Path) -> Option<Stamp> {
    disk::metadata(path).ok()
}

/// Returns the data directory of `program` (`agent` or `manager`), without creating it.
///
/// The first of these that is available is used:
///
/// - `given`, the value of `--data`
/// - `$STATE_DIRECTORY`
/// - the installed service's directory, if this user can read it
/// - `%LOCALAPPDATA%\tcpmon\PROGRAM`
/// - `$XDG_STATE_HOME/tcpmon/PROGRAM`
/// - `~/.local/state/tcpmon/PROGRAM`
pub fn data_dir(program: &str, given: Option<&str>) -> Result<PathBuf> {
    data_dir_in(program, given, |name| match std::env::var_os(name) {
        None if name == "STATE_DIRECTORY" => service_dir(program).map(PathBuf::into_os_string),
        value => value,
    })
}

/// Returns the installed service's data directory, if it exists and this user can read it.
pub fn service_dir(program: &str) -> Option<PathBuf> {
    let dir = PathBuf::from(format!("/var/lib/tcpmon-{program}"));
    fs::read_dir(&dir).is_ok().then_some(dir)
}

/// Returns whether the service's data directory exists but is inaccessible to this user.
pub fn is_service_dir_inaccessible(program: &str) -> bool {
    let dir = format!("/var/lib/tcpmon-{program}");
    fs::read_dir(&dir).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
}

/// Chooses the data directory as `data_dir` describes, using `env` to look up environment
/// variables. `given` is the value of `--data`.
fn data_dir_in(
    program: &str,
    given: Option<&str>,
    env: impl Fn(&str) -> Option<OsString>,
) -> Result<PathBuf> {
    let env_path = |name: &str| {
        let value = env(name).filter(|value| !value.is_empty())?;
        Some(PathBuf::from(value))
    };
    match given {
        Some("") => return Err(Error::new("expected a directory after --data, found none")),
        Some(dir) => return Ok(PathBuf::from(dir)),
        None => {}
    }
    // Use the first entry, because systemd passes multiple directories as a colon-separated list.
    if let Some(dir) = env_path("STATE_DIRECTORY") {
        let first = dir.to_str().and_then(|dirs| dirs.split(':').next()).map(PathBuf::from);
        return Ok(first.unwrap_or(dir));
    }
    let base = env_path("LOCALAPPDATA")
        // Ignore a relative path, as the XDG Base Directory Specification requires.
        .or_else(|| env_path("XDG_STATE_HOME").filter(|dir| dir.has_root()))
        .or_else(|| env_path("HOME").map(|home| home.join(".local").join("state")));
    let Some(base) = base else {
        let variable = if cfg!(windows) { "LOCALAPPDATA" } else { "HOME" };
        return Err(Error::new(format!(
            "can't determine the data directory; pass --data DIR or set {variable}"
        )));
    };
    Ok(base.join("tcpmon").join(program))
}

#[cfg(test)]
#[path = "../../sim/fakes/disk.rs"]
pub mod simulated;
#[cfg(test)]
pub use simulated as disk;

#[cfg(test)]
mod tests;
