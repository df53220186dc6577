//! The file system operations used for stored data. Unit tests substitute a simulated disk that can
//! fail, fill up and lose unsynced writes.

use std::fs::{self, OpenOptions};
pub use std::fs::{File, remove_file as remove, rename};
use std::io::{self, Write};
use std::path::Path;

use std::time::SystemTime;

/// The subset of file metadata that the simulated disk can also provide.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileMetadata {
    pub modified: Option<SystemTime>,
    pub bytes: u64,
    pub is_dir: bool,
    /// The device and inode numbers, which identify the file. Both are 0 on non-Unix systems.
    pub device: u64,
    pub inode: u64,
}

fn from_metadata(metadata: &fs::Metadata) -> FileMetadata {
    #[cfg(unix)]
    let (device, inode) = {
        use std::os::unix::fs::MetadataExt;
        (metadata.dev(), metadata.ino())
    };
    #[cfg(not(unix))]
    let (device, inode) = (0, 0);
    FileMetadata {
        modified: metadata.modified().ok(),
        bytes: metadata.len(),
        is_dir: metadata.is_dir(),
        device,
        inode,
    }
}

pub fn open(path: &Path) -> io::Result<File> {
    File::open(path)
}

/// Creates a file with mode 0600 on Unix, or truncates an existing one.
pub fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false);
    // Use append mode on Unix, so that truncation by another process does not leave a hole in the
    // file. On Windows, append mode would make `set_len` fail.
    #[cfg(unix)]
    options.append(true);
    let file = owner_only(&mut options).open(path)?;
    file.set_len(0)?;
    Ok(file)
}

/// The permissions of a new file.
#[derive(Debug, Clone, Copy)]
pub enum FileMode {
    /// The file is accessible only to its owner (mode 0600 on Unix).
    Owner,
    /// The permissions are copied from the file being replaced. If there is no such file, the umask
    /// determines them.
    Preserve,
    /// Like `Preserve`, but clears the permission bits for "others" (`chmod o-rwx`). If there is no
    /// file to replace, only the owner has access.
    PreserveUnlessPublic,
}

/// Creates a new file that is going to replace `old`. Permissions are set before any data is
/// written.
pub fn create_new(path: &Path, old: &Path, mode: FileMode) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    let previous = fs::symlink_metadata(old).ok().filter(fs::Metadata::is_file);
    // A user who opened the file while it was empty could still read it later.
    if previous.is_some() || !matches!(mode, FileMode::Preserve) {
        owner_only(&mut options);
    }
    let file = options.open(path)?;
    if let Some(previous) = previous.filter(|_| !matches!(mode, FileMode::Owner)) {
        let permissions = inherited_permissions(&previous, mode);
        #[cfg(unix)]
        {
            copy_ownership(&file, &previous)?;
            check_access_is_kept(&file.metadata()?, &previous, &permissions)?;
        }
        file.set_permissions(permissions)?;
    }
    Ok(file)
}

fn inherited_permissions(previous: &fs::Metadata, mode: FileMode) -> fs::Permissions {
    match mode {
        #[cfg(unix)]
        FileMode::PreserveUnlessPublic => {
            use std::os::unix::fs::PermissionsExt;
            fs::Permissions::from_mode(previous.permissions().mode() & !0o007)
        }
        _ => previous.permissions(),
    }
}

/// Gives `file` the owner and group of the file that it replaces, as far as permitted.
///
/// Unprivileged users can only change the group, and only to a group that they belong to. The
/// `chown` call is skipped if nothing would change, because systemd's system call filter kills a
/// service that attempts it.
#[cfg(unix)]
fn copy_ownership(file: &File, previous: &fs::Metadata) -> io::Result<()> {
    use std::os::unix::fs::{MetadataExt, fchown};
    let new = file.metadata()?;
    let uid = previous.uid();
    let gid = previous.gid();
    if (new.uid(), new.gid()) != (uid, gid) {
        let _ = fchown(file, Some(uid), Some(gid)).or_else(|_| fchown(file, None, Some(gid)));
    }
    Ok(())
}

/// Fails if a `new` file with `permissions` would lock out the owner or the group of the file that
/// it replaces, which may be how a service reads it.
#[cfg(unix)]
fn check_access_is_kept(
    new: &fs::Metadata,
    previous: &fs::Metadata,
    permissions: &fs::Permissions,
) -> io::Result<()> {
    use std::os::unix::fs::{MetadataExt, PermissionsExt};
    if permissions.mode() & 0o004 != 0 {
        return Ok(());
    }
    let group_can_read = permissions.mode() & 0o040 != 0;
    let uid = previous.uid();
    let gid = previous.gid();
    // Root needs no permission, and its group is usually what `chown USER` has left behind.
    if new.gid() != gid && gid != 0 && group_can_read {
        return Err(io::Error::other(format!(
            "group {gid} would lose access to it, because user {} can't give a file to that group; \
             give the directory that group with chgrp, and then run chmod g+s on it",
            new.uid()
        )));
    }
    if new.uid() != uid && uid != 0 && !(group_can_read && is_in_group(uid, new.gid())) {
        return Err(io::Error::other(format!(
            "user {uid} would lose access to it, because its owner would change; edit it as that \
             user, or add that user to the file's group"
        )));
    }
    Ok(())
}

/// Returns whether a user is known to be in a group. The standard library can't look that up.
#[cfg(unix)]
fn is_in_group(uid: u32, gid: u32) -> bool {
    let groups = crate::sys::child_process::output("/usr/bin/id", &["-G", &uid.to_string()]);
    groups.is_some_and(|groups| groups.split_whitespace().any(|group| group.parse() == Ok(gid)))
}

fn owner_only(options: &mut OpenOptions) -> &mut OpenOptions {
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(options, 0o600);
    options
}

/// Flushes a file's data to disk, including data written through other handles.
pub fn sync_file(path: &Path) -> io::Result<()> {
    OpenOptions::new().write(true).open(path)?.sync_data()
}

/// Returns the metadata of a file, following symlinks.
pub fn metadata(path: &Path) -> io::Result<FileMetadata> {
    fs::metadata(path).map(|metadata| from_metadata(&metadata))
}

/// Returns the metadata of an open file, even if it has since been renamed or replaced.
pub fn file_metadata(file: &File) -> io::Result<FileMetadata> {
    file.metadata().map(|metadata| from_metadata(&metadata))
}

pub fn names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        names.extend(entry?.file_name().into_string());
    }
    Ok(names)
}

/// Overwrites the start of an existing file and fsyncs it. The file never grows, so this works on a
/// full disk. Fails with `StorageFull` if the file is too short.
pub fn overwrite(path: &Path, bytes: &[u8]) -> io::Result<File> {
    let mut file = OpenOptions::new().write(true).open(path)?;
    if file.metadata()?.len() < bytes.len() as u64 {
        return Err(io::ErrorKind::StorageFull.into());
    }
    file.write_all(bytes)?;
    file.sync_data()?;
    Ok(file)
}

/// Returns the total size in bytes of the file system that holds `dir`, or `None` if it is unknown.
/// The standard library has no `statvfs`, so this runs the POSIX `df` utility.
pub fn size(dir: &Path) -> Option<u64> {
    if cfg!(not(unix)) {
        return None;
    }
    let dir = fs::canonicalize(dir).ok()?;
    parse_df_size(&crate::sys::child_process::output("df", &[Path::new("-Pk"), &dir])?)
}

/// Parses the output of `df -Pk`. POSIX specifies a device name, which may contain spaces, followed
/// by three block counts and a percentage.
fn parse_df_size(text: &str) -> Option<u64> {
    let fields: Vec<&str> = text.lines().last()?.split_whitespace().collect();
    for columns in fields.windows(4) {
        let has_counts =
            columns[..3].iter().all(|column| column.bytes().all(|byte| byte.is_ascii_digit()));
        if has_counts && columns[3].ends_with('%') {
            return columns[0].parse::<u64>().ok()?.checked_mul(1024);
        }
    }
    None
}

pub fn make_dirs(path: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(path)
}

/// Fsyncs a directory, making changes to its entries durable.
#[cfg(unix)]
pub fn sync_dir(path: &Path) -> io::Result<()> {
    match File::open(path)?.sync_all() {
        // Ignore EINVAL, which file systems such as FUSE and SMB return because they can't fsync
        // directories.
        Err(cause) if cause.kind() == io::ErrorKind::InvalidInput => Ok(()),
        other => other,
    }
}

/// Does nothing: directories cannot be opened for syncing on Windows, and NTFS journals their
/// entries.
#[cfg(not(unix))]
pub fn sync_dir(_: &Path) -> io::Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_of_a_disk_is_read_from_df() {
        let head = "Filesystem 1024-blocks Used Available Capacity Mounted on\n";
        for (line, size) in [
            ("/dev/sda1 7908 5900 2008 75% /overlay", Some(7908 * 1024)),
            ("//nas/my files 2 264212084 29468376 65817512 31% /mnt/my files", Some(270553174016)),
            ("tmpfs 1024 1024 0 100% /tmp", Some(1024 * 1024)),
            ("none - - - - /proc", None),
        ] {
            assert_eq!(parse_df_size(&format!("{head}{line}\n")), size, "{line}");
        }
        assert_eq!(parse_df_size(""), None);
    }
}
