//! Drops root privileges for work in directories that another user controls.
//!
//! Root must not follow a path that another user can modify, or give that user access to root's
//! terminal. Work in such a directory, for example a service's data directory, is therefore done by
//! a process running as the directory's owner. A planted symlink then grants no extra access, and
//! new files belong to the right user.
//!
//! The standard library can switch users only when it executes a program, and it cannot create a
//! new session to detach from the terminal. So root runs this program again, through `setsid` if
//! there is a terminal. The new process first enters the directory, because the owner may lack
//! access to its parent directories (as with systemd's `DynamicUser=`). It then re-executes itself
//! as the owner. None of this applies outside Unix.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::path::{Path, PathBuf, absolute};
use std::process::{Child, Command, Stdio, exit};

use crate::base::error::{Context, Error, ErrorKind, Result, tidy_os_message};
use crate::base::text::Join;
use crate::base::{hint, text};
use crate::sys::terminal::{self, RELAYED_COLUMNS};
use crate::sys::threads::{self, STACK_BYTES, Thread};

#[cfg(not(unix))]
use non_unix as system;
pub use system::is_root;
pub use system::is_trusted;
#[cfg(unix)]
use unix as system;

/// A hidden first argument that tells a child process to exit when its parent does. It is passed
/// when root re-runs a command as the user who owns the files.
const CHILD_MARKER: &str = "@attend";
/// The exit code with which a child reports `Ok(None)`.
const EXIT_NOT_FOUND: i32 = 3;
/// The exit code with which a child reports that it was denied access.
const EXIT_PERMISSION_DENIED: i32 = 4;
/// Maximum number of bytes to buffer when relaying a child process's output line by line. Longer
/// lines are relayed in parts.
const PART_BYTES_MAX: u64 = 1 << 20;

/// The output of a file operation, or `None` if it found nothing.
pub type OperationResult = Result<Option<Vec<u8>>>;

/// A file operation, which takes a path and input bytes. It has a name so that a child process can
/// be told to run it.
pub struct FileOperation(pub &'static str, pub fn(&Path, &[u8]) -> OperationResult);

impl FileOperation {
    /// Runs the operation. If this process is root and another user controls `path`, the operation
    /// runs in a child process as that user.
    pub fn run(&self, path: &Path, input: &[u8]) -> OperationResult {
        let Some(owner) = Owner::controlling(path) else {
            return (self.1)(path, input);
        };
        let mut child = owner.start(&[self.0.into(), path.into()], None)?;
        if let Some(mut stdin) = child.stdin.take() {
            // Ignore write errors: if the child has already exited, the reason is read from its
            // stderr.
            let _ = stdin.write_all(input);
        }
        let output = child.wait_with_output().context(|| "wait for the child process")?;
        let message = String::from_utf8_lossy(&output.stderr);
        match (output.status.code(), message.trim_end()) {
            (Some(0), _) => Ok(Some(output.stdout)),
            (Some(EXIT_NOT_FOUND), _) => Ok(None),
            (Some(EXIT_PERMISSION_DENIED), message) => Err(Error::new(format!(
                "{message} to user {}, who owns {}: give it to that user, or move it",
                owner.uid,
                owner.dir.display()
            ))),
            (_, message) => Err(Error::new(message)),
        }
    }

    /// Runs the operation in the child process, as the owner of `path`, and returns the exit code.
    ///
    /// The operation's input is read from stdin. Its output goes to stdout, and an error to stderr.
    fn run_in_child(&self, path: &Path) -> i32 {
        let mut input = Vec::new();
        // Treat special files as missing, because opening a FIFO would block.
        let is_special_file = path.exists() && !path.is_file() && !path.is_dir();
        let outcome = match Owner::controlling(path) {
            Some(owner) => {
                Err(owner.continue_as_owner(&[self.0.into(), owner.rest.display().to_string()]))
            }
            None if is_special_file => Ok(None),
            None => {
                let read = io::stdin().read_to_end(&mut input);
                read.context(|| "read the request").and_then(|_| (self.1)(path, &input))
            }
        };
        match outcome {
            Ok(Some(output)) => i32::from(io::stdout().write_all(&output).is_err()),
            Ok(None) => EXIT_NOT_FOUND,
            Err(error) => {
                let _ = writeln!(io::stderr(), "{error}");
                if error.kind() == ErrorKind::PermissionDenied { EXIT_PERMISSION_DENIED } else { 1 }
            }
        }
    }
}

/// A non-root user who can change which file a path leads to, for example by owning one of its
/// directories.
#[derive(Debug)]
pub struct Owner {
    pub uid: u32,
    #[cfg(unix)]
    gid: u32,
    /// The leading part of the path, up to and including the directory that this user controls.
    dir: PathBuf,
    /// The remainder of the path, relative to `dir`.
    pub rest: PathBuf,
}

impl Owner {
    /// Rewrites `path` for the child process, which runs as another user and has a different
    /// working directory.
    pub fn translate_path(&self, path: &Path) -> PathBuf {
        let resolved = match Owner::controlling(path) {
            Some(other) => other.dir.join(other.rest),
            None => absolute(path).unwrap_or_else(|_| path.to_path_buf()),
        };
        resolved.strip_prefix(&self.dir).map_or_else(|_| resolved.clone(), Path::to_path_buf)
    }

    /// Re-executes this program with `args`, as the user who owns the directory. Returns only on
    /// failure.
    ///
    /// That user must not get access to root's terminal. If there is a terminal, this process
    /// therefore reruns its original command line in a child process that has no terminal, and the
    /// child switches users. This process relays the child's output and exits with its exit code.
    pub fn continue_as_owner(&self, args: &[String]) -> Error {
        if has_terminal() {
            let mut child_args = vec![OsString::from(CHILD_MARKER)];
            child_args.extend(std::env::args_os().skip(1));
            match self.start(&child_args, terminal::columns()) {
                Ok(child) => exit(relay_output(child)),
                Err(error) => return error,
            }
        }
        let entered_dir =
            std::env::set_current_dir(&self.dir).and_then(|()| std::env::current_dir());
        let error = match entered_dir {
            // Fail if we ended up in a different directory, which means that the owner of
            // `self.dir` has replaced that directory with a symlink.
            Ok(dir) if dir != self.dir => io::ErrorKind::NotADirectory.into(),
            Ok(_) => self.exec_as_owner(args),
            Err(error) => error,
        };
        let dir = self.dir.display();
        let cause = tidy_os_message(&error);
        Error::new(format!("act as user {} in {dir}: {cause}", self.uid))
    }

    /// Spawns this program with piped standard streams and no controlling terminal. `columns` is the
    /// width to which it should fit its output.
    fn start(&self, args: &[OsString], columns: Option<usize>) -> Result<Child> {
        let executable = std::env::current_exe().context(|| "locate this program's executable")?;
        let mut command = if has_terminal() {
            let mut setsid = Command::new("setsid");
            setsid.arg(&executable);
            setsid
        } else {
            Command::new(&executable)
        };
        command.args(args).envs(columns.map(|columns| (RELAYED_COLUMNS, columns.to_string())));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().map_err(|error| {
            let uid = self.uid;
            let cause = tidy_os_message(&error);
            let alternative = command_line_with(&format!("sudo -u '#{uid}'"));
            Error::new(format!(
                "start setsid, which isolates this terminal from user {uid}: {cause}; run this instead: {alternative}"
            ))
        })
    }
}

/// Returns whether a child would inherit a terminal, either as a standard stream or as `/dev/tty`.
fn has_terminal() -> bool {
    let streams =
        [io::stdin().is_terminal(), io::stdout().is_terminal(), io::stderr().is_terminal()];
    File::open("/dev/tty").is_ok() || streams.contains(&true)
}

/// Returns this process's command line with `prefix` (such as `sudo`) prepended, for use in a hint.
pub fn command_line_with(prefix: &str) -> String {
    let words = std::env::args_os().filter(|word| word != CHILD_MARKER);
    let words = words.map(|word| hint::quote(&word.to_string_lossy()));
    format!("{prefix} {}", words.join(" "))
}

/// Handles the hidden arguments that a root process passes when it re-executes itself as a file's
/// owner. Every program calls this first.
///
/// If `args` names one of `operations`, this function runs that operation and exits. Otherwise, it
/// removes any hidden argument from `args` and returns.
pub fn handle_delegation(args: &mut Vec<OsString>, operations: &[FileOperation]) {
    if args.first().is_some_and(|word| word == CHILD_MARKER) {
        args.remove(0);
        let _ = threads::start("stdin", STACK_BYTES, || {
            let _ = io::stdin().read_to_end(&mut Vec::new());
            exit(1);
        });
    }
    let operation =
        args.first().and_then(|word| operations.iter().find(|operation| operation.0 == word));
    if let (Some(operation), Some(path)) = (operation, args.get(1)) {
        exit(operation.run_in_child(path.as_ref()));
    }
}

/// Relays a child's output with terminal control characters escaped, and returns its exit code.
fn relay_output(mut child: Child) -> i32 {
    // The child exits when its stdin is closed, so keep it open.
    let _stdin = child.stdin.take();
    let mut stdout = child.stdout.take().expect("stdout is piped");
    let mut stderr = child.stderr.take().expect("stderr is piped");
    let stderr_thread =
        threads::start("stderr", STACK_BYTES, move || copy_escaped(&mut stderr, &mut io::stderr()));
    copy_escaped(&mut stdout, &mut io::stdout());
    let _ = stderr_thread.map(Thread::join);
    child.wait().ok().and_then(|status| status.code()).unwrap_or(1)
}

fn copy_escaped(from: &mut dyn Read, to: &mut dyn Write) {
    let mut from = BufReader::new(from);
    let mut line = Vec::new();
    while from.by_ref().take(PART_BYTES_MAX).read_until(b'\n', &mut line).is_ok_and(|len| len > 0) {
        let text = text::escape_lines(&String::from_utf8_lossy(&line));
        if to.write_all(text.as_bytes()).and_then(|()| to.flush()).is_err() {
            return;
        }
        line.clear();
    }
}

#[cfg(unix)]
mod unix {
    use std::fs::{self, Metadata};
    use std::os::fd::OwnedFd;
    use std::os::unix::fs::MetadataExt;
    use std::os::unix::net::UnixStream;
    use std::os::unix::process::CommandExt;
    use std::sync::LazyLock;

    use super::*;
    use crate::sys::child_process;

    /// The environment variables that are kept when root runs this program as another user. All
    /// others are removed, because they might contain root's secrets.
    const INHERITED_VARIABLES: [&str; 7] =
        ["PATH", "TERM", "TZ", "LANG", "LC_ALL", "NO_COLOR", RELAYED_COLUMNS];
    /// Maximum number of symlinks followed in one path, as on Linux.
    const LINKS_MAX: usize = 40;

    /// Returns this process's user ID. The standard library has no equivalent of `getuid`.
    ///
    /// On Linux, this creates a socket and reads its owner. Other kernels may not record a socket's
    /// owner, so there it runs `id -u` instead.
    fn uid() -> io::Result<u32> {
        if cfg!(not(target_os = "linux")) {
            static UID: LazyLock<Option<u32>> = LazyLock::new(|| {
                child_process::output("/usr/bin/id", &["-u"])?.trim().parse().ok()
            });
            return UID.ok_or_else(|| io::Error::other("id -u failed"));
        }
        let (socket, _) = UnixStream::pair()?;
        Ok(File::from(OwnedFd::from(socket)).metadata()?.uid())
    }

    pub fn is_root() -> bool {
        uid().is_ok_and(|uid| uid == 0)
    }

    /// Returns whether it is safe to use a file that the user did not name explicitly.
    ///
    /// The file must belong to the current user, root or the user who invoked `sudo`; otherwise it
    /// may have been planted. A symlink owned by root is judged by its target, if it has one.
    pub fn is_trusted(path: &Path) -> bool {
        let metadata = fs::symlink_metadata(path);
        let is_roots_link =
            metadata.as_ref().is_ok_and(|metadata| metadata.is_symlink() && metadata.uid() == 0);
        let metadata = if is_roots_link { fs::metadata(path).or(metadata) } else { metadata };
        let (Ok(owner), Ok(own_uid)) = (metadata.map(|metadata| metadata.uid()), uid()) else {
            return false;
        };
        let is_sudo_user =
            own_uid == 0 && std::env::var("SUDO_UID").is_ok_and(|uid| uid == owner.to_string());
        owner == own_uid || owner == 0 || is_sudo_user
    }

    impl Owner {
        /// Returns the non-root user who can change what `path` refers to, for example by owning
        /// one of its parent directories. Returns `None` if there is no such user, or if this
        /// process is not running as root.
        ///
        /// Symbolic links are followed as the kernel would follow them, until one is reached that a
        /// non-root user can replace.
        pub fn controlling(path: &Path) -> Option<Owner> {
            if !is_root() {
                return None;
            }
            // Keep the unresolved path components on a stack, with the next one on top.
            let mut remaining = reversed_components(&absolute(path).ok()?);
            let mut dir = PathBuf::new();
            let mut links_followed = 0;
            while let Some(part) = remaining.pop() {
                let next = dir.join(&part);
                match fs::symlink_metadata(&next) {
                    _ if part == ".." => _ = dir.pop(),
                    Ok(metadata) if metadata.is_dir() => dir = next,
                    Ok(metadata)
                        if metadata.is_symlink()
                            && find_controlling_user(&dir, &part).is_none() =>
                    {
                        if links_followed == LINKS_MAX {
                            return None;
                        }
                        links_followed += 1;
                        remaining.extend(reversed_components(&fs::read_link(next).ok()?));
                    }
                    _ => {
                        remaining.push(part);
                        break;
                    }
                }
            }
            let (owner_dir, metadata) =
                find_controlling_user(&dir, remaining.last().unwrap_or(&".".into()))?;
            let remaining: PathBuf = remaining.iter().rev().collect();
            let rest = dir.strip_prefix(&owner_dir).ok()?.join(remaining);
            let rest = if rest.as_os_str().is_empty() { ".".into() } else { rest };
            // Never run with root's group, which could grant more access than the user has. Use the
            // user ID as the group ID instead.
            let gid = if metadata.gid() == 0 { metadata.uid() } else { metadata.gid() };
            Some(Owner { uid: metadata.uid(), gid, dir: owner_dir, rest })
        }

        /// Re-executes this program as the owner with the given arguments. Returns only on failure.
        pub(super) fn exec_as_owner(&self, args: &[String]) -> io::Error {
            if let Ok(executable) = std::env::current_exe() {
                let _ = self.exec(&executable, args);
            }
            // Execute through `/proc`, because the new user may be unable to enter the directory
            // that holds the executable.
            self.exec(Path::new("/proc/self/exe"), args)
        }

        fn exec(&self, executable: &Path, args: &[String]) -> io::Error {
            let marker = std::env::args_os().nth(1).filter(|word| word == CHILD_MARKER);
            let variables =
                INHERITED_VARIABLES.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
            let mut command = Command::new(executable);
            command.args(marker).args(args).env_clear().envs(variables);
            command.uid(self.uid).gid(self.gid).exec()
        }
    }

    fn reversed_components(path: &Path) -> Vec<OsString> {
        path.iter().rev().map(OsString::from).collect()
    }

    /// Finds a non-root user who can replace `entry` in `dir`. Returns the directory that the user
    /// controls, and metadata that identifies the user.
    ///
    /// This searches from `dir` upwards for a directory that is not owned by root, and picks its
    /// owner. If root owns them all but `dir` is shared, like `/tmp`, it picks the owner of `entry`
    /// instead.
    fn find_controlling_user(dir: &Path, entry: &OsString) -> Option<(PathBuf, Metadata)> {
        for ancestor in dir.ancestors() {
            if let Some(metadata) = fs::metadata(ancestor).ok().filter(|it| it.uid() != 0) {
                return Some((ancestor.to_path_buf(), metadata));
            }
        }

        // 0o022 is write permission for the group or for others.
        let is_shared = fs::metadata(dir).is_ok_and(|metadata| metadata.mode() & 0o022 != 0);
        let entry = fs::symlink_metadata(dir.join(entry)).ok()?;
        if is_shared && entry.uid() != 0 { Some((dir.to_path_buf(), entry)) } else { None }
    }
}

#[cfg(not(unix))]
mod non_unix {
    use super::*;

    pub fn is_root() -> bool {
        false
    }

    pub fn is_trusted(_: &Path) -> bool {
        true
    }

    impl Owner {
        pub fn controlling(_: &Path) -> Option<Owner> {
            None
        }

        pub(super) fn exec_as_owner(&self, _: &[String]) -> io::Error {
            io::ErrorKind::Unsupported.into()
        }
    }
}
