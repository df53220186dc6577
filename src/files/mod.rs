//! Small files: reading with a limit, replacing files, the data directory and its lock, key files,
//! random bytes. Always: after a crash, a replaced file is either the old one or the new one,
//! complete.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use crate::clock;
use crate::crypto::base64_encode;
use crate::error::{Context, Error, Result};
use crate::json::{self, Field};
use crate::key::Identity;
use crate::log;
use crate::model::{Name, Wall};
use crate::units::size_text;

pub mod authorities;
#[cfg(not(test))]
pub mod disk;
mod kept;
mod lock;
mod owner;
mod presence;
mod process;
mod secret;
mod temporary;
mod token;

use disk::FileMode;

/// More than an id needs.
const ID_BYTES_MAX: usize = 128;
/// Largest file that a program keeps for itself, in bytes: enough for a million segments.
const FILE_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Nobody needs so long to change a file.
const CHANGE_MAX: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// More than a host's name needs.
const HOST_NAME_BYTES_MAX: usize = 4096;

pub use disk::FileFacts as Stamp;
pub use kept::{keep_surely, load_surely};
pub use lock::{CONTROL, DirLock, is_locked, is_on, lock, try_lock};
pub use owner::{Deed, Owner, begin, is_trusted, typed};
pub use presence::{check_own, stay};
pub use process::{boot_id, files_max, up_ms, write_process};
pub use secret::{Holder, KeyFile, read_keys, secret, write_keys};
pub use temporary::TempDir;
pub use token::{read_token, read_url};

/// Reads a whole file of at most `max` bytes. A larger one is an error and
/// costs no more memory than `max`.
pub fn read_bounded(path: &Path, max: usize) -> Result<Vec<u8>> {
    let bytes = read_start(path, max)?;
    if bytes.len() > max {
        let (path, limit) = (path.display(), size_text(max as u64));
        return Err(Error::new(format!("read {path}: larger than {limit}")));
    }
    Ok(bytes)
}

/// A file's first bytes: one more than `max` when it is larger.
pub fn read_start(path: &Path, max: usize) -> Result<Vec<u8>> {
    let doing = || format!("read {}", path.display());
    let file = disk::open(path).context(doing)?;
    let most = (max as u64).saturating_add(1);
    let size = disk::look_at_open(&file).map_or(0, |seen| seen.bytes.min(most));
    // One byte more shows the end of the file without more memory.
    let mut bytes = Vec::with_capacity(size as usize + 1);
    file.take(most).read_to_end(&mut bytes).context(doing)?;
    Ok(bytes)
}

/// Reads and parses a file that only this program writes; `None` if there is none. A damaged one
/// is renamed and logged, and gives `None`, too. `what` names its content in the log. Errors: it
/// can't be read, which says nothing of what is in it: then it stays where it is.
pub fn read_own<T>(
    path: &Path,
    max: usize,
    what: &str,
    parse: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<Option<T>> {
    if stamp(path).is_none() {
        return Ok(None);
    }
    let bytes = read_start(path, max)?;
    let fits = bytes.len() <= max;
    let found = fits.then(|| parse(&bytes)).flatten();
    if found.is_none() {
        let aside = set_aside(path)?;
        let path = path.display();
        log::line(format_args!("read {path}: not {what}; the damaged file is kept as {aside}"));
    }
    Ok(found)
}

/// Reads a value that [`keep`] has written; `None` when there is no file.
pub fn load<T: Field>(path: &Path) -> Result<Option<T>> {
    if stamp(path).is_none() {
        return Ok(None);
    }
    let bytes = read_bounded(path, FILE_BYTES_MAX)?;
    let doing = || format!("read {}", path.display());
    let value = json::parse(&bytes).context(doing)?;
    T::read(&value).map(Some).context(doing)
}

/// The same, but a damaged file is renamed and gives `None`. `what` names its content.
pub fn load_own<T: Field>(path: &Path, what: &str) -> Result<Option<T>> {
    read_own(path, FILE_BYTES_MAX, what, |bytes| T::read(&json::parse(bytes).ok()?).ok())
}

/// Replaces a file by one value as JSON, with a newline at its end.
pub fn keep(path: &Path, value: &impl Field) -> Result<()> {
    replace(path, (value.json() + "\n").as_bytes())
}

/// A path as messages show it: in full for the current directory.
pub fn shown(path: &Path) -> String {
    let whole = if path == Path::new(".") { std::env::current_dir().ok() } else { None };
    whole.as_deref().unwrap_or(path).display().to_string()
}

pub fn is_dir(path: &Path) -> bool {
    disk::look(path).is_ok_and(|found| found.is_dir)
}

/// Whether there is anything of this name.
pub fn exists(path: &Path) -> bool {
    let missing = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
    !disk::look(path).is_err_and(|error| missing(&error))
}

pub fn may_change(path: &Path) -> bool {
    fs::OpenOptions::new().append(true).open(path).is_ok()
}

/// Whether a program can be started from this file.
pub fn is_program(path: &Path) -> bool {
    #[cfg(unix)]
    let may_run = |found: &fs::Metadata| std::os::unix::fs::MetadataExt::mode(found) & 0o111 != 0;
    #[cfg(not(unix))]
    let may_run = |_: &fs::Metadata| true;
    fs::metadata(path).is_ok_and(|found| found.is_file() && may_run(&found))
}

/// Replaces a data file, which is for its owner alone, whole and durably: a temporary file
/// beside it is written, synced and renamed over it, then the directory is synced. A symbolic
/// link stays and its file is replaced. On failure the old file is untouched and the temporary
/// one is removed.
pub fn replace(path: &Path, bytes: &[u8]) -> Result<()> {
    replace_as(path, bytes, FileMode::Owner)
}

/// The same for a file of the user's that may still hold `before`, if only that it is not there. An existing
/// one keeps its permissions. Returns whether it did: two changes at once do not replace each other.
pub fn save(path: &Path, before: &[u8], after: &[u8]) -> Result<bool> {
    let real = path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
    let name = real.file_name().unwrap_or_default().to_string_lossy();
    // Whoever can create it changes the file. A program that was killed leaves it.
    let lock = real.with_file_name(format!(".{name}.lock"));
    let until = clock::mono().after(CHANGE_MAX);
    let is_taken = |error: io::Error| error.kind() == io::ErrorKind::AlreadyExists;
    while fs::File::create_new(&lock).is_err_and(is_taken) {
        if clock::mono() > until {
            remove(&lock)?;
        }
        clock::sleep(LOOK_EVERY);
    }
    let is_same = !exists(path) && before.is_empty()
        || read_bounded(path, before.len()).is_ok_and(|now| now == before);
    let saved = if is_same { replace_as(path, after, FileMode::AsBefore) } else { Ok(()) };
    let _ = remove(&lock);
    saved.map(|()| is_same)
}

/// Writes a file that need not outlive a power cut.
pub fn jot(path: &Path, bytes: &[u8]) -> Result<()> {
    let write = || disk::create(path)?.write_all(bytes);
    write().context(|| format!("write {}", path.display()))
}

fn replace_as(path: &Path, bytes: &[u8], mode: FileMode) -> Result<()> {
    replace_real(path, bytes, mode).context(|| format!("write {}", path.display()))
}

fn replace_real(path: &Path, bytes: &[u8], mode: FileMode) -> io::Result<()> {
    let path = match fs::symlink_metadata(path) {
        Ok(found) if found.is_symlink() && !is_trusted(path) => {
            return Err(io::Error::other(
                "it is another user's link: name the file that it leads to",
            ));
        }
        Ok(found) if found.is_symlink() => fs::canonicalize(path)?,
        _ => path.to_path_buf(),
    };
    let temp = beside(&path)?;
    let write = || {
        let mut file = disk::create_new(&temp, &path, mode)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        disk::rename(&temp, &path)
    };
    if let Err(cause) = write() {
        // The first failure is the one to tell; a temp that cannot go either changes nothing.
        let _ = disk::remove(&temp);
        return Err(cause);
    }
    sync_parent(&path)
}

/// A name nobody else uses in the same directory, so that the rename stays
/// within one file system.
fn beside(path: &Path) -> io::Result<PathBuf> {
    let Some(name) = path.file_name() else {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a file's name"));
    };
    let mut temp = OsString::from(".");
    temp.push(name);
    temp.push(format!(".{:016x}.tmp", clock::random()));
    Ok(path.with_file_name(temp))
}

/// Removes what is left of files that were being replaced when a program was killed, if the disk
/// can be written to. Nobody else may write to the directory.
pub fn remove_leftovers(dir: &Path) {
    let names = names_in(dir).unwrap_or_default();
    let temps = names.iter().filter(|name| name.starts_with('.') && name.ends_with(".tmp"));
    temps.for_each(|name| _ = remove(&dir.join(name)));
}

fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    disk::sync_dir(parent.unwrap_or(Path::new(".")))
}

/// What a program's files may take in `dir`: what the user allows, but no more than three quarters of the
/// disk. What others write there changes nothing.
pub fn room_in(dir: &Path, allowed: u64) -> u64 {
    disk::size(dir).map_or(allowed, |size| allowed.min(size / 4 * 3))
}

/// Lines of about so many bytes that hold room for others. Readers of records skip them, and file systems
/// that compress can't shrink them.
pub fn placeholder(bytes: usize) -> String {
    let (mut text, mut random) = (Vec::with_capacity(bytes + 1024), [0; 720]);
    while text.len() < bytes {
        random.chunks_mut(8).for_each(|part| part.copy_from_slice(&clock::random().to_le_bytes()));
        text.extend_from_slice(b"{\"base\":\"");
        base64_encode(&random, &mut text);
        text.extend_from_slice(b"\"}\n");
    }
    String::from_utf8(text).expect("base64 is text")
}

/// Makes a directory and what is missing above it, for the owner alone (mode
/// 0700 on Unix). One that exists is left as it is.
pub fn ensure_dir(path: &Path) -> Result<()> {
    disk::make_dirs(path).context(|| format!("create directory {}", path.display()))
}

/// Takes a data directory, which is made if it is missing. Warns if others may enter it.
pub fn take_dir(dir: &Path) -> Result<DirLock> {
    ensure_dir(dir).map_err(|error| Error::new(format!("{error}: give another --data")))?;
    let lock = lock(dir)?;
    let found = fs::metadata(dir).ok();
    if let Some(mode) = found.and_then(|found| secret::open_to_others(dir, &found)) {
        let dir = shown(dir);
        log::line(format_args!(
            "data directory {dir}: others may enter it (mode {mode:o}): chmod 700 {dir}"
        ));
    }
    Ok(lock)
}

/// Renames a file that can't be used, so that it can be looked at; its new name.
fn set_aside(path: &Path) -> Result<String> {
    let mut aside = path.as_os_str().to_owned();
    aside.push(".bad");
    let aside = PathBuf::from(aside);
    disk::rename(path, &aside).context(|| format!("set {} aside", path.display()))?;
    Ok(aside.display().to_string())
}

pub fn remove_dir(path: &Path) -> Result<()> {
    fs::remove_dir_all(path).context(|| format!("remove {}", path.display()))
}

/// Removes a file, or says why it could not; one that is gone already is fine.
pub fn remove(path: &Path) -> Result<()> {
    match disk::remove(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).context(|| format!("remove {}", path.display()))
        }
        _ => Ok(()),
    }
}

/// When a file was last written; `None` when that can't be told.
pub fn modified(path: &Path) -> Option<Wall> {
    let stamp = disk::look(path).ok()?.modified?;
    let since = stamp.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    u64::try_from(since.as_millis()).ok().map(Wall)
}

/// The names of what is in a directory; none when there is no such directory.
/// Names that are not UTF-8 are nobody's here and left out.
pub fn names_in(dir: &Path) -> Result<Vec<String>> {
    match disk::names(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        names => names.context(|| format!("read {}", dir.display())),
    }
}

/// The host's name as a valid name (from the kernel on Linux, else the environment),
/// or `fallback`.
pub fn host_name(fallback: &str) -> Name {
    let kernel = read_bounded(Path::new("/proc/sys/kernel/hostname"), HOST_NAME_BYTES_MAX);
    let kernel = kernel.ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let names = kernel.into_iter().chain(
        ["HOSTNAME", "COMPUTERNAME"].into_iter().filter_map(|name| std::env::var(name).ok()),
    );
    let mut valid = names.filter_map(|name| name.trim().parse().ok());
    valid.next().unwrap_or_else(|| fallback.parse().expect("a valid fallback"))
}

/// The identity kept in a data directory as the file `id`, made on first use. When that file
/// is damaged, a copy beside it is used. Whoever removes the file wants another identity: that is
/// how a copy of the directory gets its own.
pub fn own_identity(dir: &Path) -> Result<Identity> {
    let (path, copy) = (dir.join("id"), dir.join("id.copy"));
    let parse = |bytes: &[u8]| std::str::from_utf8(bytes).ok()?.trim_end().parse().ok();
    let read = |path: &Path| read_own(path, ID_BYTES_MAX, "an id", parse);
    let mut known: [Option<Identity>; 2] = [None, None];
    if exists(&path) {
        known = [read(&copy)?, read(&path)?];
    }
    let identity = match known.iter().flatten().last() {
        Some(identity) => identity.clone(),
        None => Identity::new(secret()?),
    };
    for (path, known) in [copy, path].iter().zip(known) {
        if known.is_none_or(|known| known.id != identity.id) {
            let kept = replace(path, identity.line().as_bytes());
            let hint = "a first start needs this file: make room for it, or give another --data";
            kept.map_err(|error| Error::new(format!("{error}; {hint}")))?;
        }
    }
    Ok(identity)
}

/// What can be seen of a file; `None` if nothing can. One that was edited or replaced looks different.
pub fn stamp(path: &Path) -> Option<Stamp> {
    disk::look(path).ok()
}

/// Where `program` (`agent` or `manager`) keeps its data: the directory given
/// with `--data`, else `$STATE_DIRECTORY`, else that of the installed service, for root;
/// else `$XDG_STATE_HOME/tcpmon/PROGRAM`, else `~/.local/state/tcpmon/PROGRAM`; where there
/// is one, as on Windows, `%LOCALAPPDATA%\tcpmon\PROGRAM` instead of the last two. Does not
/// create it.
pub fn data_dir(program: &str, given: Option<&str>) -> Result<PathBuf> {
    data_dir_in(program, given, |name| match std::env::var_os(name) {
        None if name == "STATE_DIRECTORY" => service_dir(program).map(PathBuf::into_os_string),
        value => value,
    })
}

/// The data directory of the service that is installed here, for those who may enter it.
pub fn service_dir(program: &str) -> Option<PathBuf> {
    let dir = PathBuf::from(format!("/var/lib/tcpmon-{program}"));
    fs::read_dir(&dir).is_ok().then_some(dir)
}

/// The command that starts the service.
pub fn start_service(program: &str) -> String {
    if is_dir("/run/openrc".as_ref()) {
        format!("rc-service tcpmon-{program} start")
    } else {
        format!("systemctl start tcpmon-{program}")
    }
}

/// Whether a service has run here whose data this user can't reach.
pub fn is_service_closed(program: &str) -> bool {
    let dir = format!("/var/lib/tcpmon-{program}");
    fs::read_dir(&dir).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
}

fn data_dir_in(
    program: &str,
    given: Option<&str>,
    env: impl Fn(&str) -> Option<OsString>,
) -> Result<PathBuf> {
    let set = |name: &str| {
        let value = env(name).filter(|value| !value.is_empty())?;
        Some(PathBuf::from(value))
    };
    match given {
        Some("") => return Err(Error::new("expected a directory after --data, found none")),
        Some(dir) => return Ok(PathBuf::from(dir)),
        None => {}
    }
    // systemd separates several by colons.
    if let Some(dir) = set("STATE_DIRECTORY") {
        let first = dir.to_str().and_then(|dirs| dirs.split(':').next()).map(PathBuf::from);
        return Ok(first.unwrap_or(dir));
    }
    let home = set("LOCALAPPDATA")
        // The XDG base directory specification: a relative path there is to be ignored.
        .or_else(|| set("XDG_STATE_HOME").filter(|dir| dir.has_root()))
        .or_else(|| set("HOME").map(|home| home.join(".local").join("state")));
    let hint = if cfg!(windows) { "LOCALAPPDATA" } else { "HOME" };
    let none =
        || Error::new(format!("no place for the data directory: give --data DIR or set {hint}"));
    Ok(home.ok_or_else(none)?.join("tcpmon").join(program))
}

#[cfg(test)]
pub mod simulated;
#[cfg(test)]
pub use simulated as disk;

#[cfg(test)]
mod tests;
