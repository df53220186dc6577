//! Starts the real programs and watches them.
//!
//! ```ignore
//! let mut agent = Running::start(program("tcpmon-agent").args(["--listen", "127.0.0.1:0"]));
//! let addr = agent.listening();              // the next "listening on ADDR" on stdout
//! agent.stderr.line("manager");              // the next line on stderr with this in it
//! agent.send("1");                           // a line on its stdin
//! agent.kill();                              // as SIGKILL; dropping does the same
//! let done = run(program("tcpmon-manager").args(["validate", "x.json"]));
//! done.code(1).stderr_has("x.json:1:1");
//! ```
//!
//! A wait ends when the expected output arrives or one of the test's programs fails, so tests are
//! insensitive to load. A failing test prints each of its programs: command, directory,
//! status, stdout, stderr. Each test has its own directory for files, from `tempfile::tempdir()`.

mod account;
mod http;
mod meddler;
mod output;
mod peer;
mod proxy;
mod site;

use std::cell::RefCell;
use std::fmt;
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

pub use account::Account;
pub use http::{Answer, Sink, Stream, ask, get, get_with};
pub use meddler::{Meddler, Step, Trick, Way};
pub use output::Output;
pub use peer::{Peer, manager, verdict};
pub use proxy::{Link, Proxy};
pub use site::{Site, copy_dir, files_in, has_more_than_zero, secret_of, segments};

/// The timeout after which a waiting test gives up.
pub const SCRIPT_TIMEOUT: Duration = Duration::from_mins(10);

thread_local! {
    /// The programs that this test has started.
    static STARTED: RefCell<Vec<Weak<Process>>> = const { RefCell::new(Vec::new()) };
}

/// A program that was started.
struct Process {
    child: Mutex<Child>,
    described: String,
}

impl Process {
    fn child(&self) -> MutexGuard<'_, Child> {
        self.child.lock().unwrap()
    }

    /// Returns whether the program exited with an error. Being killed does not count.
    fn has_failed(&self) -> bool {
        let status = self.child().try_wait();
        status.is_ok_and(|status| status.and_then(|s| s.code()).is_some_and(|code| code != 0))
    }
}

/// Returns one of this test's programs that has failed, so that waits can abort early.
fn failed_program() -> Option<String> {
    STARTED.with_borrow(|started| {
        let mut running = started.iter().filter_map(Weak::upgrade);
        running.find(|process| process.has_failed()).map(|process| process.described.clone())
    })
}

/// Returns whether the `torture` suite is running, which enables the long variants of tests.
pub fn is_long() -> bool {
    std::env::var_os("TCPMON_SCALE").is_some()
}

/// `long` in the suite `torture`, else `short`.
pub fn long<T>(long: T, short: T) -> T {
    if is_long() { long } else { short }
}

/// Waits until no other test needs hundreds of probes a second, and keeps it so until the guard is
/// dropped.
///
/// Agents probe at their own pace, on many threads. Several busy ones on a slow machine would leave
/// their managers too little time ever to catch up.
pub fn take_turn_at_high_load() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Builds a command for one of the three programs, isolated from the user's environment.
///
/// Variables for colours, terminal sizes and directories are removed, and the working directory has
/// no fleet file. `TCPMON_BINS` selects another directory of programs, such as wrappers that run
/// the Windows builds under Wine.
pub fn program(name: &str) -> Command {
    let given = std::env::var_os("TCPMON_BINS").map(|dir| Path::new(&dir).join(name));
    let path = match name {
        "tcpmon-server" => env!("CARGO_BIN_EXE_tcpmon-server"),
        "tcpmon-agent" => env!("CARGO_BIN_EXE_tcpmon-agent"),
        "tcpmon-manager" => env!("CARGO_BIN_EXE_tcpmon-manager"),
        other => panic!("no program {other}"),
    };
    let path = given.unwrap_or_else(|| path.into());
    let mut command = Command::new(&path);
    // Hints name a program by its path unless it is installed.
    let others = std::env::var_os("PATH").unwrap_or_default();
    let dirs = path.parent().map(Path::to_owned).into_iter().chain(std::env::split_paths(&others));
    command.env("PATH", std::env::join_paths(dirs).unwrap());
    for name in [
        "NO_COLOR",
        "TERM",
        "COLUMNS",
        "LINES",
        "STATE_DIRECTORY",
        "XDG_STATE_HOME",
        "RUST_BACKTRACE",
    ] {
        command.env_remove(name);
    }
    let elsewhere = env!("CARGO_TARGET_TMPDIR");
    command.env("HOME", elsewhere).current_dir(elsewhere);
    command
}

/// A running program. Dropping it kills it, and prints all its output if the test is failing.
pub struct Running {
    /// The program's stdout. See [`Output`] for how to wait for text.
    pub stdout: Output,
    /// The program's stderr.
    pub stderr: Output,
    stdin: Option<ChildStdin>,
    process: Arc<Process>,
    reported: bool,
}

impl Running {
    /// Starts the program, with pipes for all three streams.
    pub fn start(command: &mut Command) -> Running {
        let described = describe(command);
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("{described}: {error}"));
        let stdout = Output::follow("stdout", child.stdout.take().unwrap());
        let stderr = Output::follow("stderr", child.stderr.take().unwrap());
        let stdin = child.stdin.take();
        let process = Arc::new(Process { child: Mutex::new(child), described });
        STARTED.with_borrow_mut(|started| started.push(Arc::downgrade(&process)));
        Running { stdout, stderr, stdin, process, reported: false }
    }

    /// The address in the next `listening on` line.
    pub fn listening(&mut self) -> SocketAddr {
        let line = self.stdout.line("listening on ");
        let addr = line.strip_prefix("listening on ").map(str::parse);
        addr.and_then(Result::ok).unwrap_or_else(|| panic!("not an address: {line}"))
    }

    /// Writes a line to the program's stdin.
    pub fn send(&mut self, line: &str) {
        let stdin = self.stdin.as_mut().expect("stdin is open");
        let written = stdin.write_all(format!("{line}\n").as_bytes());
        written.unwrap_or_else(|error| panic!("write to stdin: {error}"));
    }

    /// Closes the program's stdin.
    pub fn close_stdin(&mut self) {
        self.stdin = None;
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.process.child().id()
    }

    /// Returns whether the program is still running.
    pub fn alive(&mut self) -> bool {
        matches!(self.process.child().try_wait(), Ok(None))
    }

    /// Kills the program and waits for it to exit. Its output remains readable.
    pub fn kill(&mut self) {
        let mut child = self.process.child();
        let _ = child.kill();
        let _ = child.wait();
    }

    /// Closes stdin and waits for the program to exit.
    pub fn finish(mut self) -> Finished {
        self.close_stdin();
        let (stdout, stderr) = (self.stdout.rest(), self.stderr.rest());
        let status = self.process.child().wait().expect("wait for a child");
        self.reported = true;
        Finished { described: self.process.described.clone(), code: status.code(), stdout, stderr }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let status = self.process.child().try_wait();
        self.kill();
        if std::thread::panicking() && !self.reported {
            let status = match status {
                Ok(Some(status)) => status.to_string(),
                _ => "was running".to_string(),
            };
            let (stdout, stderr) = (self.stdout.seen(), self.stderr.seen());
            eprintln!("{}", outcome(&self.process.described, &status, &stdout, &stderr));
        }
    }
}

/// A program that has ended, with all its output.
pub struct Finished {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
    described: String,
}

impl Finished {
    /// Asserts that the program exited with the given code.
    #[track_caller]
    pub fn code(&self, expected: i32) -> &Finished {
        assert_eq!(self.code, Some(expected), "exit code\n{self}");
        self
    }

    /// Asserts that stdout contains the given text.
    #[track_caller]
    pub fn stdout_has(&self, text: &str) -> &Finished {
        assert!(self.stdout.contains(text), "no {text:?} on stdout\n{self}");
        self
    }

    /// Asserts that stderr contains the given text.
    #[track_caller]
    pub fn stderr_has(&self, text: &str) -> &Finished {
        assert!(self.stderr.contains(text), "no {text:?} on stderr\n{self}");
        self
    }
}

impl fmt::Display for Finished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = format!("exit code {:?}", self.code);
        f.write_str(&outcome(&self.described, &status, &self.stdout, &self.stderr))
    }
}

/// Runs a program to completion with no input.
pub fn run(command: &mut Command) -> Finished {
    run_with(command, "")
}

/// Runs a program to completion with the given input, killing it after [`SCRIPT_TIMEOUT`].
pub fn run_with(command: &mut Command, input: &str) -> Finished {
    let described = describe(command);
    let mut whole = assert_cmd::Command::new(command.get_program());
    whole.args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => whole.env(name, value),
            None => whole.env_remove(name),
        };
    }
    if let Some(dir) = command.get_current_dir() {
        whole.current_dir(dir);
    }
    let output = whole.write_stdin(input).timeout(SCRIPT_TIMEOUT).output();
    let output = output.unwrap_or_else(|error| panic!("{described}: {error}"));
    Finished {
        described,
        code: output.status.code(),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

/// Returns a loopback address unique to this test, so that no other test can take a port between
/// closing and reopening it. Only Linux has more than one loopback address.
pub fn own_loopback() -> std::net::Ipv4Addr {
    static COUNT: AtomicU8 = AtomicU8::new(1);
    let [low, high, ..] = std::process::id().to_le_bytes();
    if cfg!(target_os = "linux") {
        [127, 1 + high % 250, low, COUNT.fetch_add(1, Ordering::SeqCst)].into()
    } else {
        std::net::Ipv4Addr::LOCALHOST
    }
}

/// Polls `found` until it returns a value. Use this for state that no program prints, such as file
/// contents; otherwise wait for a line of output.
#[track_caller]
pub fn until<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + SCRIPT_TIMEOUT;
    loop {
        let began = Instant::now();
        // Look at the programs first: one may have done what the test waits for, and then ended.
        let failed = failed_program();
        if let Some(found) = found() {
            return found;
        }
        if let Some(program) = failed {
            panic!("waited for {what}, but this has failed: {program}");
        }
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        rest_after(began.elapsed());
    }
}

/// Sleeps between polls, longer if the last poll was slow, so that polling doesn't starve the
/// programs.
fn rest_after(look: Duration) {
    std::thread::park_timeout((look * 3).max(Duration::from_millis(20)));
}

fn describe(command: &Command) -> String {
    let program = Path::new(command.get_program()).file_name();
    let mut text = program.unwrap_or_default().to_string_lossy().into_owned();
    for arg in command.get_args() {
        text.push(' ');
        text.push_str(&arg.to_string_lossy());
    }
    let dir = command.get_current_dir().map(Path::to_path_buf);
    let dir = dir.or_else(|| std::env::current_dir().ok());
    format!("{text}\ndirectory: {}", dir.unwrap_or_default().display())
}

fn outcome(described: &str, status: &str, stdout: &str, stderr: &str) -> String {
    format!(
        "command: {described}\nstatus: {status}\n--- stdout\n{stdout}\n--- stderr\n{stderr}\n---"
    )
}

#[cfg(unix)]
#[test]
fn a_test_sees_all_output_of_a_program() {
    let script = "read a; printf 'name [%s]: ' $a; read b; echo; echo got $b >&2; cat; exit 3";
    let mut child = Running::start(Command::new("sh").args(["-c", script]));
    assert!(child.alive() && child.pid() > 0);
    child.send("x");
    child.stdout.text("[x]: ");
    child.send("one two");
    assert_eq!(child.stderr.line("got"), "got one two");
    child.send("tail");
    let done = child.finish();
    done.code(3).stdout_has("tail\n").stderr_has("got");
    assert_eq!(done.stdout, "name [x]: \ntail\n");
    let done = run_with(Command::new("sh").args(["-c", script]), "a\nb\nc");
    assert_eq!(done.code(3).stdout, "name [a]: \nc");
    let mut killed = Running::start(Command::new("cat").args(["-"]));
    killed.kill();
    assert!(!killed.alive());
    assert_eq!(killed.stdout.rest(), "");
}

#[cfg(unix)]
#[test]
fn a_test_waits_no_longer_once_a_program_has_failed() {
    let mut lasting = Running::start(Command::new("cat").args(["-"]));
    let mut killed = Running::start(Command::new("cat").args(["-"]));
    killed.kill();
    assert_eq!(failed_program(), None);
    let _failing = Running::start(Command::new("sh").args(["-c", "exit 3"]));
    let wait = std::panic::AssertUnwindSafe(|| lasting.stdout.line("never"));
    let panic = std::panic::catch_unwind(wait).unwrap_err();
    let text = panic.downcast_ref::<String>().unwrap();
    assert!(text.contains("has failed: sh -c exit 3"), "{text}");
}
