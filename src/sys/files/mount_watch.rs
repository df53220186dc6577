//! Watches the data directory, whose disk may be removed and reattached, or mounted only after the
//! program has started.

use std::path::Path;
use std::time::Duration;

use super::identity::{ID_BYTES_MAX, parse_identity};
use super::lock::{DirLock, still_locks, try_lock_again};
use super::{disk, display_path, read_bounded};
use crate::base::error::{Error, Result};
use crate::model::Id;
use crate::sys::clock;
use crate::sys::log;
use crate::sys::threads::{self, STACK_BYTES};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Starts a thread that holds `lock` and watches the data directory, whose stored ID is `id`.
///
/// The program keeps running while the directory is missing. When the directory reappears, the
/// thread locks it again and calls `on_return`. If a disk with a different ID is mounted over the
/// directory, the program restarts with the data on that disk. The process exits if another process
/// has locked the directory in the meantime.
pub fn watch_data_dir(
    dir: &Path,
    mut lock: DirLock,
    id: Id,
    on_return: impl Fn() -> Result<()> + Send + 'static,
) -> Result<()> {
    let original_device = device(dir);
    let dir = dir.to_path_buf();
    threads::start("data", STACK_BYTES, move || {
        loop {
            clock::sleep(POLL_INTERVAL);
            let stored_id = if still_locks(&lock, &dir) { None } else { read_id(&dir, id) };
            let dir_name = display_path(&dir);
            match stored_id {
                Some(stored_id) if stored_id == id => {}
                // The directory holds a different ID, and its parent is on the file system that the
                // directory itself was on at startup. A disk must have been mounted over the
                // directory, so restart with the data on that disk.
                Some(_) if original_device.is_some() && parent_device(&dir) == original_device => {
                    log::line(format_args!("a disk was mounted at {dir_name}; restarting"));
                    log::exit_with(restart(&dir));
                }
                _ => continue,
            }
            match try_lock_again(&dir) {
                Ok(Some(new_lock)) => lock = new_lock,
                Ok(None) => log::exit_with(format!(
                    "data directory {dir_name} is in use by another process"
                )),
                Err(_) => continue,
            }
            match on_return() {
                Ok(()) => log::line(format_args!("data directory {dir_name} is available again")),
                Err(error) => log::line(error),
            }
        }
    })?;
    Ok(())
}

/// Returns the number of the device that holds `dir`.
fn device(dir: &Path) -> Option<u64> {
    disk::metadata(dir).ok().map(|found| found.device)
}

/// Returns the device number of the parent file system. For example, if `dir` is on a disk mounted
/// at `/mnt/data`, this is the device that holds `/mnt`.
fn parent_device(dir: &Path) -> Option<u64> {
    let own = device(dir);
    // Canonicalize first, because the ancestors of a relative or symlinked path are not the real
    // parent directories.
    let canonical = dir.canonicalize().ok()?;
    canonical.ancestors().skip(1).map(device).find(|device| *device != own).flatten()
}

/// Fails if the ID stored in the data directory `dir` differs from `id`. This can happen when the
/// directory's disk is unmounted, revealing another data directory beneath the mount point.
pub fn check_dir_identity(dir: &Path, id: Id) -> Result<()> {
    match read_id(dir, id) {
        Some(stored_id) if stored_id != id => Err(Error::new(format!(
            "data directory {} now belongs to a different instance; check that its disk is mounted",
            display_path(dir)
        ))),
        _ => Ok(()),
    }
}

/// Returns the ID stored in `dir`. Verifying it against its key is slow, so that is only done if it
/// isn't the `expected` one.
fn read_id(dir: &Path, expected: Id) -> Option<Id> {
    let bytes = read_bounded(&dir.join("id"), ID_BYTES_MAX).ok()?;
    if bytes.starts_with(format!("{expected} ").as_bytes()) {
        return Some(expected);
    }
    parse_identity(&bytes).ok().map(|identity| identity.id)
}

/// Re-executes this program in the current process. Returns only on failure.
#[cfg(unix)]
fn restart(dir: &Path) -> Error {
    use std::ffi::OsString;
    use std::os::unix::process::CommandExt;
    let executable = std::env::current_exe().unwrap_or_else(|_| "/proc/self/exe".into());
    let mut args: Vec<OsString> = std::env::args_os().skip(1).collect();
    // If the agent was started with the `join` command, drop that command on restart, because an
    // invitation can be used only once.
    if args.first().is_some_and(|first| first == "join") {
        args = vec!["--data".into(), dir.into()];
    }
    let cause = std::process::Command::new(executable).args(args).exec();
    Error::new(format!("restart this program: {cause}"))
}

/// Returns an error that asks for a restart. This platform has no `exec`, so the service manager
/// must restart the program.
#[cfg(not(unix))]
fn restart(_: &Path) -> Error {
    Error::new("this program must be restarted")
}
