//! Root follows no path that another user can change, and gives nobody its terminal. What lies in a
//! directory of another user, such as that of a service, is done by a process of that user. A link
//! leads it only to where that user may go, and what it leaves is that user's.
//!
//! The standard library can change the user only of a program that it starts, and can't begin a
//! session. So root starts this program again, by `setsid` if there is a terminal. That process enters
//! the directory, as its owner may not be able to do so from outside (`DynamicUser=` of systemd), and
//! goes on as the owner. Elsewhere than on Unix, users have no such rights over others' files.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::path::{Path, PathBuf, absolute};
use std::process::{Child, Command, Stdio, exit};

use crate::error::{Context, Error, Result, plain};
use crate::text;
use crate::threads::{self, STACK_BYTES, Thread};

#[cfg(not(unix))]
use others as system;
pub use system::is_trusted;
#[cfg(unix)]
use unix as system;

/// The first word of a process that does the work of root's, and ends with that.
const ATTEND: &str = "@attend";
/// The exit code of a process that has found nothing.
const NOTHING: i32 = 3;
/// Longest part of a line that is passed on in one piece, in bytes.
const PART_BYTES_MAX: u64 = 1 << 20;

/// What a deed returns; `None` if there is nothing.
pub type DeedResult = Result<Option<Vec<u8>>>;

/// Something that is done with a path and an input, also by other processes, which know it by its name.
pub struct Deed(pub &'static str, pub fn(&Path, &[u8]) -> DeedResult);

impl Deed {
    /// Does it. If another user can change what root's path leads to, a process of that user does.
    pub fn on(&self, path: &Path, input: &[u8]) -> DeedResult {
        let Some(owner) = Owner::of(path) else {
            return (self.1)(path, input);
        };
        let mut child = owner.start(&[self.0.into(), path.into()])?;
        // If it has ended already, it says why.
        let _ = child.stdin.take().map(|mut stdin| stdin.write_all(input));
        let done = child.wait_with_output().context(|| "wait for another process".to_string())?;
        let said = String::from_utf8_lossy(&done.stderr);
        match (done.status.code(), said.trim_end()) {
            (Some(0), _) => Ok(Some(done.stdout)),
            (Some(NOTHING), _) => Ok(None),
            (_, said) if said.ends_with("permission denied") => Err(Error::new(format!(
                "{said} to user {}, who owns {}: give it to that user, or move it",
                owner.uid,
                owner.dir.display()
            ))),
            (_, said) => Err(Error::new(said)),
        }
    }

    /// Does it for another process, as the owner of the path. Returns the exit code.
    fn answer(&self, path: &Path) -> i32 {
        let mut input = Vec::new();
        // Nobody waits for a pipe.
        let is_pipe = path.exists() && !path.is_file() && !path.is_dir();
        let done = match Owner::of(path) {
            Some(owner) => Err(owner.take_over(&[self.0.into(), owner.rest.display().to_string()])),
            None if is_pipe => Ok(None),
            None => {
                let read = io::stdin().read_to_end(&mut input);
                read.context(|| "read the request".to_string()).and_then(|_| (self.1)(path, &input))
            }
        };
        match done {
            Ok(Some(answer)) => i32::from(io::stdout().write_all(&answer).is_err()),
            Ok(None) => NOTHING,
            Err(error) => {
                let _ = writeln!(io::stderr(), "{error}");
                1
            }
        }
    }
}

/// Another user who can change what a path of root's leads to.
#[derive(Debug)]
pub struct Owner {
    pub uid: u32,
    gid: u32,
    /// That user's directory on the way.
    dir: PathBuf,
    /// The path, from there.
    pub rest: PathBuf,
}

impl Owner {
    /// A path of this process, as one of the owner has it in its directory.
    pub fn sees(&self, path: &Path) -> PathBuf {
        let whole = match Owner::of(path) {
            Some(other) => other.dir.join(other.rest),
            None => absolute(path).unwrap_or_else(|_| path.to_path_buf()),
        };
        whole.strip_prefix(&self.dir).map_or_else(|_| whole.clone(), Path::to_path_buf)
    }

    /// Has the owner go on with the work of this process, which then has these arguments. Returns only if
    /// that fails.
    pub fn take_over(&self, args: &[String]) -> Error {
        if has_terminal() {
            let own = [ATTEND.into()].into_iter().chain(std::env::args_os().skip(1));
            let begun = self.start(&own.collect::<Vec<_>>());
            return begun.map_or_else(|error| error, |child| exit(pass_on(child)));
        }
        let moved = std::env::set_current_dir(&self.dir).and_then(|()| std::env::current_dir());
        let error = match moved {
            // Its owner has put a link in its place.
            Ok(dir) if dir != self.dir => io::ErrorKind::NotADirectory.into(),
            Ok(_) => self.go_on(args),
            Err(error) => error,
        };
        let (dir, cause) = (self.dir.display(), plain(&error.to_string()));
        Error::new(format!("act as user {} in {dir}: {cause}", self.uid))
    }

    /// Starts this program again, without a terminal that the owner could get.
    fn start(&self, args: &[OsString]) -> Result<Child> {
        let itself = std::env::current_exe().context(|| "find this program".to_string())?;
        let mut command = Command::new(if has_terminal() { Path::new("setsid") } else { &itself });
        command.args(has_terminal().then_some(&itself)).args(args);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().map_err(|error| {
            let (uid, cause) = (self.uid, plain(&error.to_string()));
            let instead = typed(&format!("sudo -u '#{uid}'"));
            Error::new(format!(
                "start setsid, which keeps this terminal from user {uid}: {cause}; instead, type: {instead}"
            ))
        })
    }
}

/// Whether this process could pass on a terminal. A process opens its own by this name.
fn has_terminal() -> bool {
    let streams =
        [io::stdin().is_terminal(), io::stdout().is_terminal(), io::stderr().is_terminal()];
    File::open("/dev/tty").is_ok() || streams.contains(&true)
}

/// This command line, for whoever types `first` before it.
pub fn typed(first: &str) -> String {
    let word = |word: OsString| match word.to_string_lossy() {
        word if word.contains(|c: char| " *?&;$'\"".contains(c)) => format!("{word:?}"),
        word => word.into_owned(),
    };
    let words = std::env::args_os().filter(|word| word != ATTEND).map(word);
    format!("{first} {}", words.collect::<Vec<_>>().join(" "))
}

/// What each program does first, as root may have started it for another user: one of these `deeds`, or
/// else what its other arguments say.
pub fn begin(args: &mut Vec<OsString>, deeds: &[Deed]) {
    if args.first().is_some_and(|word| word == ATTEND) {
        args.remove(0);
        let _ = threads::start("stdin", STACK_BYTES, || {
            let _ = io::stdin().read_to_end(&mut Vec::new());
            exit(1);
        });
    }
    let deed = args.first().and_then(|word| deeds.iter().find(|deed| deed.0 == word));
    if let (Some(deed), Some(path)) = (deed, args.get(1)) {
        exit(deed.answer(path.as_ref()));
    }
}

/// Prints what a process prints, as text that does nothing to a terminal. Returns its exit code.
fn pass_on(mut child: Child) -> i32 {
    // The process ends when this is closed.
    let _stdin = child.stdin.take();
    let (out, errors) = (child.stdout.take(), child.stderr.take());
    let (mut out, mut errors) = (out.expect("a pipe"), errors.expect("a pipe"));
    let print_errors = move || print(&mut errors, &mut io::stderr());
    let printing = threads::start("stderr", STACK_BYTES, print_errors);
    print(&mut out, &mut io::stdout());
    let _ = printing.map(Thread::join);
    child.wait().ok().and_then(|status| status.code()).unwrap_or(1)
}

fn print(from: &mut dyn Read, to: &mut dyn Write) {
    let (mut from, mut line) = (BufReader::new(from), Vec::new());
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

    use super::*;

    /// Variables that the owner's process gets from root. Others may be secret.
    const VARIABLES: [&str; 6] = ["PATH", "TERM", "TZ", "LANG", "LC_ALL", "NO_COLOR"];
    /// As many links in a path as Linux follows.
    const LINKS_MAX: usize = 40;

    /// The user of this process: the one to whom a new socket belongs.
    fn uid() -> io::Result<u32> {
        let (socket, _) = UnixStream::pair()?;
        Ok(File::from(OwnedFd::from(socket)).metadata()?.uid())
    }

    /// Whether a file that nobody has named may be used: it is this user's, root's, or that of whoever
    /// has called `sudo`. Others could have put it there. A link of root's is as good as what it leads to.
    pub fn is_trusted(path: &Path) -> bool {
        let found = fs::symlink_metadata(path);
        let is_roots_link =
            found.as_ref().is_ok_and(|found| found.is_symlink() && found.uid() == 0);
        let found = if is_roots_link { fs::metadata(path) } else { found };
        let (Ok(owner), Ok(me)) = (found.map(|found| found.uid()), uid()) else {
            return false;
        };
        let caller = std::env::var("SUDO_UID").ok().filter(|_| me == 0);
        owner == me || owner == 0 || caller.is_some_and(|uid| uid == owner.to_string())
    }

    impl Owner {
        /// Who else can change what a path leads to, if this is root's process. Follows the path as the system does,
        /// up to the first thing that others can replace.
        pub fn of(path: &Path) -> Option<Owner> {
            if uid().ok()? != 0 {
                return None;
            }
            // What is left of the path: its next part comes last.
            let parts = |path: &Path| path.iter().rev().map(OsString::from).collect::<Vec<_>>();
            let mut left = parts(&absolute(path).ok()?);
            let (mut dir, mut links) = (PathBuf::new(), 0..LINKS_MAX);
            while let Some(part) = left.pop() {
                let next = dir.join(&part);
                match fs::symlink_metadata(&next) {
                    _ if part == ".." => _ = dir.pop(),
                    Ok(found) if found.is_dir() => dir = next,
                    Ok(found) if found.is_symlink() && who_replaces(&dir, &part).is_none() => {
                        links.next()?;
                        left.extend(parts(&fs::read_link(next).ok()?));
                    }
                    _ => {
                        left.push(part);
                        break;
                    }
                }
            }
            let (theirs, found) = who_replaces(&dir, left.last().unwrap_or(&".".into()))?;
            let rest = dir.strip_prefix(&theirs).ok()?.join(left.iter().rev().collect::<PathBuf>());
            let rest = if rest.as_os_str().is_empty() { ".".into() } else { rest };
            // A group of root's would have more rights than the user.
            let gid = if found.gid() == 0 { found.uid() } else { found.gid() };
            Some(Owner { uid: found.uid(), gid, dir: theirs, rest })
        }

        /// Makes this process the owner's, with these arguments. Returns only if that fails.
        pub(super) fn go_on(&self, args: &[String]) -> io::Error {
            let attends = std::env::args_os().nth(1).filter(|word| word == ATTEND);
            let known = VARIABLES.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
            let again = |path: &Path| {
                let mut command = Command::new(path);
                command.args(&attends).args(args).env_clear().envs(known.clone());
                command.uid(self.uid).gid(self.gid).exec()
            };
            // By its own name, unless others can't enter its directory.
            let _ = std::env::current_exe().map(|itself| again(&itself));
            again(Path::new("/proc/self/exe"))
        }
    }

    /// Who, beside root, can replace an entry of a directory, and where that user's rights begin: the owner of
    /// the last directory on the way that is not root's. In one for all, such as /tmp, whoever has made the entry.
    fn who_replaces(dir: &Path, entry: &OsString) -> Option<(PathBuf, Metadata)> {
        let with_found = |dir: &Path| Some((dir.to_path_buf(), fs::metadata(dir).ok()?));
        let theirs = dir.ancestors().filter_map(with_found).find(|(_, found)| found.uid() != 0);
        let is_for_all = fs::metadata(dir).is_ok_and(|found| found.mode() & 0o022 != 0);
        let entry = fs::symlink_metadata(dir.join(entry)).ok();
        let entry = entry.filter(|entry| is_for_all && entry.uid() != 0);
        theirs.or_else(|| Some((dir.to_path_buf(), entry?)))
    }
}

#[cfg(not(unix))]
mod others {
    use super::*;

    pub fn is_trusted(_: &Path) -> bool {
        true
    }

    impl Owner {
        pub fn of(_: &Path) -> Option<Owner> {
            None
        }

        pub(super) fn go_on(&self, _: &[String]) -> io::Error {
            io::ErrorKind::Unsupported.into()
        }
    }
}
