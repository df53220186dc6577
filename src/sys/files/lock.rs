//! Exclusive locks on a data directory, and on a file that is being edited. The kernel releases a
//! lock however the process ends, so it cannot become stale.
//!
//! A lock is held on a file that only its owner can open, because any reader could hold it too.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::path::Path;
use std::time::Duration;

use crate::base::error::{Context, Error, Result};
use crate::sys::clock;

/// The control socket's name in the data directory.
pub const CONTROL_SOCKET: &str = "control";

/// The name of a data directory's lock.
const LOCK: &str = "lock";

/// How often the lock of a data directory is tried, and the time between those tries.
const LOCK_TRIES: u32 = 50;
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How long an edit waits for the others. Each takes about as long as two fsyncs.
const EDIT_LOCK_TIMEOUT: Duration = Duration::from_secs(30);

/// A lock on a directory, which is released when dropped. It has no file on a read-only disk, where
/// there is nothing to protect.
#[derive(Debug)]
pub struct DirLock(Option<File>);

/// Locks an existing directory. Fails if another process still holds the lock after a second.
///
/// The wait is for a program that was killed while it started a child process. That child holds
/// the lock until it has executed its own program.
pub fn lock(dir: &Path) -> Result<DirLock> {
    for _ in 0..LOCK_TRIES {
        if let Some(lock) = try_lock(dir)? {
            return Ok(lock);
        }
        clock::sleep(LOCK_RETRY_INTERVAL);
    }
    let dir = super::display_path(dir);
    Err(Error::new(format!(
        "data directory {dir} is in use by another process: stop it, or choose another directory with --data"
    )))
}

/// Locks an existing directory, or returns `None` if another process holds the lock.
pub fn try_lock(dir: &Path) -> Result<Option<DirLock>> {
    if has_listener(dir) { Ok(None) } else { try_lock_again(dir) }
}

/// Like [`try_lock`], for the program that has lost the lock. The control socket may still be its own.
pub(super) fn try_lock_again(dir: &Path) -> Result<Option<DirLock>> {
    match acquire(&dir.join(LOCK)) {
        Ok(file) => Ok(Some(DirLock(Some(file)))),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(cause)) if cause.kind() == io::ErrorKind::ReadOnlyFilesystem => {
            Ok(Some(DirLock(None)))
        }
        Err(TryLockError::Error(cause)) => Err(cause).file_context("lock data directory", dir),
    }
}

/// Returns whether any process holds the lock on `dir`. This creates no file, which would belong to
/// the caller and could lock out the directory's owner.
pub fn is_locked(dir: &Path) -> Result<bool> {
    let has_file = fs::symlink_metadata(dir.join(LOCK)).is_ok_and(|found| found.is_file());
    Ok(if has_file { try_lock(dir)?.is_none() } else { has_listener(dir) })
}

/// Returns whether `held` is still the lock of the directory at `dir`. That ends if the disk is
/// unmounted or the file is deleted, for example, or if a read-only disk becomes writable.
pub(super) fn still_locks(held: &DirLock, dir: &Path) -> bool {
    let path = dir.join(LOCK);
    match &held.0 {
        Some(file) => is_at(file, &path),
        None => open(&path).is_err(),
    }
}

/// Waits for the lock at `path`, runs `edit`, and removes the lock's file.
///
/// The edit also runs if the file can't be opened, as when another user has left it behind.
pub(super) fn with_lock<T>(path: &Path, edit: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    // The lock is real even in a test with a simulated clock. A child that another test is starting
    // inherits it, and holds it until that child has executed its own program.
    #[cfg(test)]
    let real_time = clock::simulated::suspend();
    let deadline = clock::mono().after(EDIT_LOCK_TIMEOUT);
    let _lock = loop {
        match acquire(path) {
            Err(TryLockError::WouldBlock) => clock::sleep(LOCK_RETRY_INTERVAL),
            outcome => break outcome.ok(),
        }
        if clock::mono() > deadline {
            return Err(io::Error::other("another process is still editing it; try again later"));
        }
    };
    #[cfg(test)]
    drop(real_time);

    let outcome = edit();
    let _ = fs::remove_file(path);
    outcome
}

fn acquire(path: &Path) -> Result<File, TryLockError> {
    let file = open(path).map_err(TryLockError::Error)?;
    file.try_lock()?;
    // The previous holder may have removed the file since it was opened.
    if is_at(&file, path) { Ok(file) } else { Err(TryLockError::WouldBlock) }
}

/// Opens or creates the file of a lock. It replaces a link, or the socket that 0.13.0 leaves there.
fn open(path: &Path) -> io::Result<File> {
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file()) {
        fs::remove_file(path)?;
    }
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.open(path)
}

/// Returns whether `path` still leads to the open `file`. Only Unix can tell.
fn is_at(file: &File, path: &Path) -> bool {
    let (Ok(held), Ok(current)) = (file.metadata(), fs::metadata(path)) else { return false };
    cfg_select! {
        unix => {
            use std::os::unix::fs::MetadataExt;
            (held.dev(), held.ino()) == (current.dev(), current.ino())
        }
        _ => held.is_file() && current.is_file(),
    }
}

/// Returns whether a program listens on the control socket in `dir`. That is the only sign of a
/// running 0.13.0 on Linux, and the only one by which it sees a later release.
fn has_listener(dir: &Path) -> bool {
    let control = dir.join(CONTROL_SOCKET);
    cfg_select! {
        unix => std::os::unix::net::UnixStream::connect(control).is_ok(),
        _ => {
            let _ = control;
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Barrier;

    /// Returns whether a program could start in `dir`. Unlike [`try_lock`], this waits for the child
    /// of another test, which may have inherited a lock that was just dropped.
    fn can_be_locked(dir: &Path) -> bool {
        lock(dir).is_ok()
    }

    #[test]
    fn a_locked_directory_cannot_be_locked_again() {
        let dir = tempfile::tempdir().unwrap();
        let other = tempfile::tempdir().unwrap();
        let held = lock(dir.path()).unwrap();
        let error = lock(dir.path()).unwrap_err().to_string();
        let start = format!("data directory {} is in use by another ", dir.path().display());
        assert!(error.starts_with(&start), "{error}");
        assert!(try_lock(dir.path()).unwrap().is_none());
        let is_locked = |dir: &Path| is_locked(dir).unwrap();
        assert!(is_locked(dir.path()) && !is_locked(other.path()));
        assert!(!is_locked(&other.path().join("missing")));
        assert!(can_be_locked(other.path()));
        drop(held);
        assert!(can_be_locked(dir.path()));
    }

    #[cfg(unix)]
    #[test]
    fn the_sockets_of_the_previous_release_count_only_while_it_runs() {
        use std::os::unix::fs::{FileTypeExt, PermissionsExt};
        use std::os::unix::net::{UnixDatagram, UnixListener};

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(LOCK);
        let old_lock = UnixDatagram::bind(&path).unwrap();
        let control = UnixListener::bind(dir.path().join(CONTROL_SOCKET)).unwrap();
        assert!(is_locked(dir.path()).unwrap());
        assert!(try_lock(dir.path()).unwrap().is_none());
        assert!(fs::metadata(&path).unwrap().file_type().is_socket());

        drop((old_lock, control));
        assert!(can_be_locked(dir.path()));
        let replacement = fs::metadata(&path).unwrap();
        assert!(replacement.is_file());
        assert_eq!(replacement.permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn asking_whether_a_directory_is_locked_leaves_nothing_in_it() {
        let dir = tempfile::tempdir().unwrap();
        assert!(!is_locked(dir.path()).unwrap());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[cfg(unix)]
    #[test]
    fn a_lock_follows_no_link_and_ends_with_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let elsewhere = dir.path().join("elsewhere");
        std::os::unix::fs::symlink(&elsewhere, dir.path().join(LOCK)).unwrap();
        let held = lock(dir.path()).unwrap();
        assert!(!elsewhere.exists() && still_locks(&held, dir.path()));
        fs::remove_file(dir.path().join(LOCK)).unwrap();
        let _next = lock(dir.path()).unwrap();
        assert!(!still_locks(&held, dir.path()));
    }

    #[test]
    fn an_edit_can_wait_for_its_lock_while_a_test_has_stopped_the_clock() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(LOCK);
        let held = acquire(&path).unwrap();
        std::thread::spawn(move || {
            clock::sleep(LOCK_RETRY_INTERVAL * 3);
            drop(held);
        });
        let _time = clock::simulated::start(1);
        let stopped_at = clock::mono().after(Duration::from_secs(7));
        clock::simulated::set_mono(stopped_at);
        assert_eq!(with_lock(&path, || Ok(clock::mono())).unwrap(), stopped_at);
    }

    #[cfg(unix)]
    #[test]
    fn every_path_to_a_directory_means_the_same_lock() {
        let dir = tempfile::tempdir().unwrap();
        let real = dir.path().join("real");
        let link = dir.path().join("link");
        std::fs::create_dir(&real).unwrap();
        std::os::unix::fs::symlink(&real, &link).unwrap();
        let _held = lock(&real).unwrap();
        assert!(try_lock(&link).unwrap().is_none());
    }

    #[test]
    fn only_a_directory_can_be_locked() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("missing");
        let error = lock(&missing).unwrap_err().to_string();
        let start = format!("lock data directory {}: ", missing.display());
        assert!(error.starts_with(&start), "{error}");
        let file = dir.path().join("file");
        std::fs::write(&file, b"").unwrap();
        assert!(lock(&file).is_err());
    }

    #[test]
    fn exactly_one_of_two_racing_threads_gets_the_lock() {
        const ROUNDS: usize = 200;
        let dir = tempfile::tempdir().unwrap();
        for round in 0..ROUNDS {
            std::fs::create_dir(dir.path().join(round.to_string())).unwrap();
        }
        let start = Barrier::new(2);
        let finish = Barrier::new(2);
        // The winner keeps the lock until both have tried.
        let race = || {
            let mut wins = Vec::new();
            for round in 0..ROUNDS {
                let dir = dir.path().join(round.to_string());
                start.wait();
                let lock = try_lock(&dir).unwrap();
                finish.wait();
                wins.push(lock.is_some());
            }
            wins
        };
        let (one, two) = std::thread::scope(|scope| {
            let other = scope.spawn(race);
            (race(), other.join().unwrap())
        });
        for (round, (one, two)) in one.iter().zip(&two).enumerate() {
            assert!(one != two, "round {round}: {one} and {two}");
        }
    }
}
