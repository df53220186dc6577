//! Exclusive locks on a data directory, and on a file that is being edited. The kernel releases a
//! lock however the process ends, so it cannot become stale.
//!
//! On Linux, the lock is a Unix socket in the directory. A socket that refuses connections was left
//! by a dead process and can be replaced. To stop two processes from replacing it at once, each
//! first binds an abstract socket (see unix(7)) named after the directory's device and inode. Any
//! user can bind that name, so a process that holds only the abstract socket is ignored after a
//! timeout. On file systems without sockets, the abstract socket is the only lock.
//!
//! On macOS and the BSDs, the lock is a file that is opened and locked atomically with `O_EXLOCK`
//! (see open(2)). On Windows, it is opened with sharing disabled.

use std::io;
use std::path::Path;
use std::time::Duration;

use crate::base::error::{Context, Error, Result};
use crate::sys::clock;

/// The control socket's name in the data directory.
pub const CONTROL_SOCKET: &str = "control";

pub use system::{DirLock, still_locks};

/// The name of a data directory's lock.
const LOCK: &str = "lock";

/// How often the lock of a data directory is tried, and the time between those tries.
const LOCK_TRIES: u32 = 50;
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How long an edit waits for the others. Each takes about as long as two fsyncs.
const EDIT_LOCK_TIMEOUT: Duration = Duration::from_secs(30);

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
    match system::acquire(&dir.join(LOCK)) {
        Ok(lock) => Ok(Some(lock)),
        Err(cause) if system::is_contended(&cause) => Ok(None),
        Err(cause) => Err(cause).file_context("lock data directory", dir),
    }
}

/// Returns whether any process holds the lock on `dir`. A missing directory is not locked.
pub fn is_locked(dir: &Path) -> Result<bool> {
    Ok(dir.is_dir() && try_lock(dir)?.is_none())
}

/// Waits for the lock at `path`, runs `edit`, and removes the lock's file.
pub(super) fn with_lock<T>(path: &Path, edit: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    // The lock is real even in a test with a simulated clock. A child that another test is starting
    // inherits it, and holds it until that child has executed its own program.
    #[cfg(test)]
    let real_time = clock::simulated::suspend();
    let deadline = clock::mono().after(EDIT_LOCK_TIMEOUT);
    let lock = loop {
        match system::acquire(path) {
            Err(cause) if system::is_contended(&cause) => clock::sleep(LOCK_RETRY_INTERVAL),
            lock => break lock?,
        }
        if clock::mono() > deadline {
            return Err(io::Error::other("another process is still editing it; try again later"));
        }
    };
    #[cfg(test)]
    drop(real_time);

    let outcome = edit();
    // Windows can't remove a file that is open. Elsewhere, the next holder's file would be at risk.
    if cfg!(windows) {
        drop(lock);
    }
    let _ = std::fs::remove_file(path);
    outcome
}

#[cfg(target_os = "linux")]
mod system {
    use super::{CONTROL_SOCKET, Duration, LOCK, Path, clock, io};
    use std::fs::{self, Permissions};
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
    use std::os::unix::net::{SocketAddr, UnixDatagram, UnixListener, UnixStream};

    use crate::base::text::truncate;
    use crate::sys::files::parent_dir;

    /// How much of a lock's file name goes into its abstract address, which holds 107 bytes.
    const NAME_BYTES_MAX: usize = 64;
    /// How long to wait for a competing process to finish taking the lock. Locking has two steps:
    /// binding the abstract socket, and then binding the socket in the directory.
    const BIND_TIMEOUT: Duration = Duration::from_secs(1);
    const POLL_INTERVAL: Duration = Duration::from_millis(10);

    /// A lock on a directory, which is released when dropped.
    #[derive(Debug)]
    pub struct DirLock {
        name: Option<UnixListener>,
        socket: Option<UnixDatagram>,
    }

    /// Returns whether `held` still locks the directory that `dir` currently refers to.
    pub fn still_locks(held: &DirLock, dir: &Path) -> bool {
        if held.socket.is_some() {
            // If no socket can be created to check the lock (for lack of file descriptors), assume
            // that it is still held.
            return UnixDatagram::unbound()
                .map_or(true, |socket| socket.connect(dir.join(LOCK)).is_ok());
        }
        // Without a socket file, the only lock is the socket in Linux's abstract namespace. Its
        // name contains the locked directory's device and inode numbers, so check that they still
        // match those of `dir`.
        let held_address = held.name.as_ref().and_then(|name| name.local_addr().ok());
        let held_name = held_address.as_ref().and_then(SocketAddr::as_abstract_name);
        abstract_address(&dir.join(LOCK))
            .is_ok_and(|current| current.as_abstract_name() == held_name)
    }

    fn abstract_address(path: &Path) -> io::Result<SocketAddr> {
        let metadata = fs::metadata(parent_dir(path))?;
        if !metadata.is_dir() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        let file = truncate(&file, NAME_BYTES_MAX);
        let name = format!("tcpmon-{file}-{:x}-{:x}", metadata.dev(), metadata.ino());
        SocketAddr::from_abstract_name(name)
    }

    /// Takes a lock by binding two Unix sockets: an abstract one, and one at `path`. Succeeds if at
    /// least one of them can be bound. Waits up to `BIND_TIMEOUT` if the abstract socket is taken.
    /// Fails with `AddrInUse` if another process holds the lock.
    pub fn acquire(path: &Path) -> io::Result<DirLock> {
        let address = abstract_address(path)?;
        let deadline = clock::mono().after(BIND_TIMEOUT);
        let abstract_socket = loop {
            let bound = UnixListener::bind_addr(&address);
            if has_listener(path) {
                return Err(io::ErrorKind::AddrInUse.into());
            }
            match bound {
                Err(error) if is_contended(&error) && clock::mono() < deadline => {
                    clock::sleep(POLL_INTERVAL)
                }
                bound => break bound,
            }
        };
        match (abstract_socket, bind(path)) {
            (Err(error), Err(_)) => Err(error),
            (name, socket) => Ok(DirLock { name: name.ok(), socket: socket.ok() }),
        }
    }

    /// Binds the lock socket, replacing one that a dead process has left behind.
    fn bind(path: &Path) -> io::Result<UnixDatagram> {
        if fs::symlink_metadata(path).is_ok_and(|metadata| metadata.file_type().is_socket()) {
            fs::remove_file(path)?;
        }
        let socket = UnixDatagram::bind(path)?;
        fs::set_permissions(path, Permissions::from_mode(0o600))?;
        Ok(socket)
    }

    /// Returns whether a process in any network namespace is listening on the lock's socket. In a
    /// data directory, earlier releases bind only the control socket.
    fn has_listener(path: &Path) -> bool {
        let lock = UnixDatagram::unbound().and_then(|socket| socket.connect(path));
        let control = path.with_file_name(CONTROL_SOCKET);
        lock.is_ok() || (path.ends_with(LOCK) && UnixStream::connect(control).is_ok())
    }

    pub fn is_contended(cause: &io::Error) -> bool {
        cause.kind() == io::ErrorKind::AddrInUse
    }
}

#[cfg(any(
    windows,
    target_vendor = "apple",
    target_os = "freebsd",
    target_os = "netbsd",
    target_os = "openbsd",
    target_os = "dragonfly"
))]
mod system {
    use super::{Path, io};
    use std::fs::{File, OpenOptions};

    /// A lock on a directory, which is released when dropped.
    pub type DirLock = File;

    /// Returns whether `held` is still the lock of the directory at `dir`. This can stop being true
    /// if, for example, the disk is unmounted. Always returns `true` on Windows, where a disk that
    /// is in use cannot be unmounted.
    pub fn still_locks(held: &DirLock, dir: &Path) -> bool {
        #[cfg(unix)]
        {
            use std::os::unix::fs::MetadataExt;
            let (Ok(current), Ok(held)) =
                (std::fs::metadata(dir.join(super::LOCK)), held.metadata())
            else {
                return false;
            };
            current.dev() == held.dev() && current.ino() == held.ino()
        }
        #[cfg(not(unix))]
        {
            let _ = (held, dir);
            true
        }
    }

    pub fn acquire(path: &Path) -> io::Result<DirLock> {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false);
        #[cfg(windows)]
        std::os::windows::fs::OpenOptionsExt::share_mode(&mut options, 0);
        // `O_NONBLOCK | O_EXLOCK`, as defined in `<fcntl.h>` on these systems.
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::custom_flags(&mut options, 0x4 | 0x20);
        options.open(path)
    }

    /// Returns whether the error means that another process holds the lock. On Windows, 32 is
    /// `ERROR_SHARING_VIOLATION` from `<winerror.h>`.
    pub fn is_contended(cause: &io::Error) -> bool {
        if cfg!(windows) {
            cause.raw_os_error() == Some(32)
        } else {
            cause.kind() == io::ErrorKind::WouldBlock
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

    #[cfg(target_os = "linux")]
    #[test]
    fn a_lock_in_another_network_namespace_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join(CONTROL_SOCKET);
        let listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
        assert!(is_locked(dir.path()).unwrap());
        assert!(try_lock(dir.path()).unwrap().is_none());
        // A socket that an ended program has left does not count.
        drop(listener);
        assert!(socket.exists() && can_be_locked(dir.path()));
    }

    /// Binds only the abstract socket of the lock in `dir`.
    #[cfg(target_os = "linux")]
    fn take_name(dir: &Path) -> std::os::unix::net::UnixListener {
        use std::os::linux::net::SocketAddrExt;
        use std::os::unix::fs::MetadataExt;
        use std::os::unix::net::{SocketAddr, UnixListener};

        let found = std::fs::metadata(dir).unwrap();
        let name = format!("tcpmon-lock-{:x}-{:x}", found.dev(), found.ino());
        UnixListener::bind_addr(&SocketAddr::from_abstract_name(name).unwrap()).unwrap()
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn nobody_can_keep_a_program_from_starting_by_taking_its_name() {
        let dir = tempfile::tempdir().unwrap();
        let _taken = take_name(dir.path());
        let held = lock(dir.path()).unwrap();
        assert!(is_locked(dir.path()).unwrap());
        drop(held);
        assert!(can_be_locked(dir.path()));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn an_edit_can_wait_for_its_lock_while_a_test_has_stopped_the_clock() {
        let dir = tempfile::tempdir().unwrap();
        let _taken = take_name(dir.path());
        let _time = clock::simulated::start(1);
        let stopped_at = clock::mono().after(Duration::from_secs(7));
        clock::simulated::set_mono(stopped_at);
        let edited_at = with_lock(&dir.path().join(LOCK), || Ok(clock::mono())).unwrap();
        assert_eq!(edited_at, stopped_at);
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
