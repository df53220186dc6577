//! Replaces a file that several processes may be editing, without losing any of their edits.
//!
//! Writers queue for a [lock](mod@super::lock) that the kernel releases. It can admit two of them, for
//! example of different users or releases, so the temporary files also act as a fence: each writer
//! creates its own, deletes all others, and only then compares the content. Of two writers that saw
//! the same content, at least one has lost its temporary file and can't rename it. That also cleans
//! up after writers that were killed.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use super::disk::{self, FileMode};
use super::lock::with_lock;
use super::{
    exists, is_temp_name_for, parent_dir, read_bounded, resolve_link, sync_parent, temp_path_for,
};
use crate::base::error::{Context, Result};
use crate::sys::child_process;

/// The permissions of users other than a file's owner and group: the last octal digit of its mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OthersAccess(pub u8);

impl OthersAccess {
    pub const NONE: OthersAccess = OthersAccess(0);

    /// Returns [`OthersAccess::NONE`] for a missing file, and on systems without modes.
    pub fn of(path: &Path) -> OthersAccess {
        match fs::metadata(path) {
            #[cfg(unix)]
            Ok(metadata) => {
                OthersAccess(std::os::unix::fs::MetadataExt::mode(&metadata) as u8 & 0o7)
            }
            _ => OthersAccess::NONE,
        }
    }

    pub fn can_read(self) -> bool {
        self.0 & 0o4 != 0
    }

    /// Returns whether they can reach the files in a directory.
    pub fn can_enter(self) -> bool {
        self.0 & 0o1 != 0
    }
}

/// The user and group that a file belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Account {
    pub uid: u32,
    pub gid: u32,
}

impl Account {
    /// Returns `None` for a missing file, and on systems without such IDs.
    pub fn owning(path: &Path) -> Option<Account> {
        match fs::metadata(path) {
            #[cfg(unix)]
            Ok(metadata) => {
                use std::os::unix::fs::MetadataExt;
                Some(Account { uid: metadata.uid(), gid: metadata.gid() })
            }
            _ => None,
        }
    }

    /// Makes this account the owner of a file. Does nothing on systems without such IDs.
    pub fn take(self, path: &Path) -> Result<()> {
        #[cfg(unix)]
        let outcome = std::os::unix::fs::lchown(path, Some(self.uid), Some(self.gid));
        #[cfg(not(unix))]
        let outcome = io::Result::Ok(());
        outcome.context(|| format!("give {} to user {}", path.display(), self.uid))
    }
}

/// Returns whether a file has an access control list. The standard library can't read one, so this
/// looks for the `+` with which `ls` marks it.
pub fn has_acl(path: &Path) -> bool {
    let list = || child_process::output("ls", &[Path::new("-ldnL"), Path::new("--"), path]);
    cfg!(unix) && path.exists() && list().is_some_and(|line| line.get(10..11) == Some("+"))
}

/// Atomically replaces a user's file with `after`, provided that it still contains `before`.
///
/// Returns `false` if the file has changed, so concurrent edits cannot overwrite each other. A
/// missing file counts as empty. An existing file keeps its permissions, unless `others` sets the
/// access of other users. A new file is then closed to its group too.
pub fn compare_and_replace(
    path: &Path,
    before: &[u8],
    after: &[u8],
    others: Option<OthersAccess>,
) -> Result<bool> {
    let replace = || {
        let path = resolve_link(path)?;
        let temp = temp_path_for(&path)?;
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        with_lock(&path.with_file_name(format!(".{name}.lock")), || {
            match commit(&path, &temp, before, after, others) {
                Ok(true) => sync_parent(&path).map(|()| true),
                outcome => {
                    let _ = disk::remove(&temp);
                    outcome
                }
            }
        })
    };
    replace().file_context("write", path)
}

/// Writes `after` to `temp` and renames that to `path`, unless another writer has got there first.
fn commit(
    path: &Path,
    temp: &Path,
    before: &[u8],
    after: &[u8],
    others: Option<OthersAccess>,
) -> io::Result<bool> {
    let mode = if others.is_some() { FileMode::PreserveUnlessPublic } else { FileMode::Preserve };
    let mut file = disk::create_new(temp, path, mode)?;
    for name in disk::names(parent_dir(path)).unwrap_or_default() {
        if is_temp_name_for(&name, path) && !temp.ends_with(&name) {
            let _ = super::remove(&path.with_file_name(name));
        }
    }
    let is_unchanged = (!exists(path) && before.is_empty())
        || read_bounded(path, before.len()).is_ok_and(|current| current == before);
    if !is_unchanged {
        return Ok(false);
    }

    file.write_all(after)?;
    file.sync_all()?;
    drop(file);
    match grant(temp, others.unwrap_or(OthersAccess::NONE)).and_then(|()| disk::rename(temp, path))
    {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => Err(io::Error::other(
            "it is a mount of its own, which can't be replaced; mount its directory instead",
        )),
        renamed => renamed.map(|()| true),
    }
}

/// Adds to the permissions that other users have on a file.
fn grant(path: &Path, access: OthersAccess) -> io::Result<()> {
    if access == OthersAccess::NONE {
        return Ok(());
    }
    let permissions = fs::metadata(path)?.permissions();
    #[cfg(unix)]
    let permissions = {
        use std::os::unix::fs::PermissionsExt;
        fs::Permissions::from_mode(permissions.mode() | u32::from(access.0))
    };
    fs::set_permissions(path, permissions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_removes_only_what_killed_edits_of_that_file_have_left() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        let others =
            [temp_path_for(&dir.path().join("f.bak")).unwrap(), dir.path().join(".f.a.tmp")];
        let leftovers = [temp_path_for(&path).unwrap(), dir.path().join(".f.lock")];
        for file in others.iter().chain(&leftovers) {
            fs::write(file, "secret").unwrap();
        }
        assert_eq!(compare_and_replace(&path, b"", b"new", None), Ok(true));
        assert!(others.iter().all(|file| file.exists()));
        assert!(!leftovers.iter().any(|file| file.exists()));
    }

    #[test]
    fn writers_that_the_lock_does_not_separate_lose_nothing() {
        const APPENDS: usize = 200;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        fs::write(&path, "").unwrap();
        let append = || {
            let is_saved = |_: &usize| {
                let before = fs::read(&path).unwrap();
                let after = [&before[..], b"x"].concat();
                commit(&path, &temp_path_for(&path).unwrap(), &before, &after, None).unwrap()
            };
            (0..APPENDS).filter(is_saved).count()
        };
        let saved: usize = std::thread::scope(|scope| {
            let writers = [(); 4].map(|()| scope.spawn(append));
            writers.into_iter().map(|writer| writer.join().unwrap()).sum()
        });
        assert_eq!(fs::read(&path).unwrap().len(), saved);
    }

    #[cfg(unix)]
    #[test]
    fn a_dangling_link_is_reported_as_such() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("link");
        std::os::unix::fs::symlink("gone", &link).unwrap();
        let error = compare_and_replace(&link, b"", b"new", None).unwrap_err().to_string();
        assert!(error.ends_with("it is a symlink to gone: no such file or directory"), "{error}");
    }
}
