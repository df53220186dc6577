//! All calls to the file system. Tests have `simulated.rs` in its place, whose disk fails, forgets
//! and fills up.

use std::fs::{self, OpenOptions};
pub use std::fs::{File, remove_file as remove, rename};
use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::SystemTime;

/// What can be seen of a file without reading it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileFacts {
    pub modified: Option<SystemTime>,
    pub bytes: u64,
    pub is_dir: bool,
    /// Device and inode, which tell two files apart; 0 where there are none.
    pub device: u64,
    pub inode: u64,
}

fn seen(found: &fs::Metadata) -> FileFacts {
    #[cfg(unix)]
    let (device, inode) = {
        use std::os::unix::fs::MetadataExt;
        (found.dev(), found.ino())
    };
    #[cfg(not(unix))]
    let (device, inode) = (0, 0);
    FileFacts {
        modified: found.modified().ok(),
        bytes: found.len(),
        is_dir: found.is_dir(),
        device,
        inode,
    }
}

pub fn open(path: &Path) -> io::Result<File> {
    File::open(path)
}

/// Creates a file for its owner alone (mode 0600 on Unix), or empties the one that is there.
pub fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false);
    // If others shorten it, the next write leaves no hole. On Windows, appending forbids that.
    #[cfg(unix)]
    options.append(true);
    let file = for_owner(&mut options).open(path)?;
    file.set_len(0)?;
    Ok(file)
}

/// Who may use a new file.
#[derive(Debug, Clone, Copy)]
pub enum FileMode {
    /// Its owner alone (mode 0600 on Unix).
    Owner,
    /// Whoever may use the file that it replaces; without one, whom the user's umask lets.
    AsBefore,
}

/// Creates a file that was not there, to replace `old`. It has its mode before it has content.
pub fn create_new(path: &Path, old: &Path, mode: FileMode) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    if let FileMode::Owner = mode {
        for_owner(&mut options);
    }
    let file = options.open(path)?;
    let before = fs::symlink_metadata(old).ok();
    let before = before.filter(|found| matches!(mode, FileMode::AsBefore) && found.is_file());
    if let Some(found) = before {
        #[cfg(unix)]
        give(&file, &found)?;
        file.set_permissions(found.permissions())?;
    }
    Ok(file)
}

/// The new file belongs to whom the old one did. Users other than root can only keep a group, and only if it
/// is theirs. A service has nothing to change here: systemd would end it for trying.
#[cfg(unix)]
fn give(file: &File, before: &fs::Metadata) -> io::Result<()> {
    use std::os::unix::fs::{MetadataExt, fchown};
    let (new, uid, gid) = (file.metadata()?, before.uid(), before.gid());
    if (new.uid(), new.gid()) != (uid, gid) {
        let _ = fchown(file, Some(uid), Some(gid)).or_else(|_| fchown(file, None, Some(gid)));
    }
    Ok(())
}

fn for_owner(options: &mut OpenOptions) -> &mut OpenOptions {
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(options, 0o600);
    options
}

/// Makes durable what others have written to a file.
pub fn sync_file(path: &Path) -> io::Result<()> {
    OpenOptions::new().write(true).open(path)?.sync_data()
}

/// Looks at a file, or at what a symbolic link points to.
pub fn look(path: &Path) -> io::Result<FileFacts> {
    fs::metadata(path).map(|found| seen(&found))
}

/// Looks at an open file itself, whatever its name leads to by now.
pub fn look_at_open(file: &File) -> io::Result<FileFacts> {
    file.metadata().map(|found| seen(&found))
}

pub fn names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        names.extend(entry?.file_name().into_string());
    }
    Ok(names)
}

/// Writes over the beginning of a file that is there, durably. So it takes no room that it does not have.
pub fn overwrite(path: &Path, bytes: &[u8]) -> io::Result<File> {
    let mut file = OpenOptions::new().write(true).open(path)?;
    if file.metadata()?.len() < bytes.len() as u64 {
        return Err(io::ErrorKind::StorageFull.into());
    }
    file.write_all(bytes)?;
    file.sync_data()?;
    Ok(file)
}

/// How large a directory's disk is, in bytes; `None` if nothing tells. The standard library can't ask, but
/// POSIX has `df`.
pub fn size(dir: &Path) -> Option<u64> {
    if cfg!(not(unix)) {
        return None;
    }
    let mut df = Command::new("df");
    df.arg("-Pk").arg(fs::canonicalize(dir).ok()?);
    let told = df.stdin(Stdio::null()).stderr(Stdio::null()).output().ok()?;
    size_in(&String::from_utf8_lossy(&told.stdout))
}

/// Reads what POSIX says `df -P` prints: after the device's name, which may have spaces, three numbers
/// of blocks and a percentage.
fn size_in(text: &str) -> Option<u64> {
    let fields: Vec<&str> = text.lines().last()?.split_whitespace().collect();
    let is_number = |field: &&str| field.bytes().all(|byte| byte.is_ascii_digit());
    let is_told = |four: &&[&str]| four[..3].iter().all(is_number) && four[3].ends_with('%');
    let found = fields.windows(4).find(is_told)?;
    found[0].parse::<u64>().ok()?.checked_mul(1024)
}

pub fn make_dirs(path: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(path)
}

/// Makes the names in a directory durable.
#[cfg(unix)]
pub fn sync_dir(path: &Path) -> io::Result<()> {
    match File::open(path)?.sync_all() {
        // Some file systems (FUSE, SMB) know no sync of a directory and say so with EINVAL.
        Err(cause) if cause.kind() == io::ErrorKind::InvalidInput => Ok(()),
        other => other,
    }
}

/// A directory can't be opened for syncing here; NTFS journals names itself.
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
            assert_eq!(size_in(&format!("{head}{line}\n")), size, "{line}");
        }
        assert_eq!(size_in(""), None);
    }
}
