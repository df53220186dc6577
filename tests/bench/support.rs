//! Shared benchmark helpers: child processes, temporary directories, `/proc` statistics and
//! percentiles.
//!
//! Processes are killed and directories removed on drop, so a panic leaves nothing behind.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tcpmon::model::Name;
use tcpmon::sys::clock;

pub const AGENT: &str = env!("CARGO_BIN_EXE_tcpmon-agent");
pub const MANAGER: &str = env!("CARGO_BIN_EXE_tcpmon-manager");
/// The agent's name in fleets, hellos and keys.
pub const NAME: &str = "bench";
/// Longest wait for a program.
pub const SCRIPT_TIMEOUT: Duration = Duration::from_mins(1);
/// Clock ticks of `/proc/PID/stat` in a second: 100 wherever Linux runs.
const TICK_MS: u64 = 10;

/// A directory in the build directory, removed when dropped.
pub struct Dir(PathBuf);

impl Dir {
    pub fn new(bench: &str) -> Dir {
        let unique = format!("{bench}-{}", std::process::id());
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(unique);
        fs::create_dir_all(&path).expect("make a directory");
        Dir(path)
    }

    pub fn join(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for Dir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// A running program, killed when dropped. Its output goes to files beside `place`.
pub struct Running {
    child: Child,
    out: PathBuf,
    log: PathBuf,
}

impl Running {
    /// Starts `program`; `place` is a path that nothing else uses, for its output.
    pub fn start(program: &str, args: &[&str], place: &Path) -> Running {
        Running::start_on(None, program, args, place)
    }

    /// The same on this core only, or on any.
    pub fn start_on(core: Option<usize>, program: &str, args: &[&str], place: &Path) -> Running {
        let (out, log) = (place.with_extension("out"), place.with_extension("log"));
        let file = |path: &Path| File::create(path).expect("make a file for output");
        let mut command = match core {
            None => Command::new(program),
            Some(core) => {
                let mut command = Command::new("taskset");
                command.args(["-c", &core.to_string(), program]);
                command
            }
        };
        let child =
            command.args(args).stdin(Stdio::null()).stdout(file(&out)).stderr(file(&log)).spawn();
        Running { child: child.unwrap_or_else(|error| panic!("{program}: {error}")), out, log }
    }

    /// Its stderr so far.
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// The addresses that it listens on, once it has printed `count` of them.
    pub fn listening(&mut self, count: usize) -> Vec<SocketAddr> {
        until("a program listens", SCRIPT_TIMEOUT, || {
            let said = fs::read_to_string(&self.out).unwrap_or_default();
            let whole = said.split_inclusive('\n').filter(|l| l.ends_with('\n'));
            let addrs: Vec<SocketAddr> = whole
                .filter_map(|line| line.trim_end().strip_prefix("listening on ")?.parse().ok())
                .collect();
            let ended = matches!(self.child.try_wait(), Ok(Some(_)));
            assert!(!ended, "a program ended early: {}", self.log());
            (addrs.len() >= count).then_some(addrs)
        })
    }

    /// Its stdout so far.
    pub fn said(&self) -> String {
        fs::read_to_string(&self.out).unwrap_or_default()
    }

    pub fn has_ended(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(_)))
    }

    /// Waits until it ends. Returns its stdout.
    pub fn wait(&mut self) -> String {
        let ended = self.child.wait().expect("wait for a program");
        assert!(ended.success(), "a program failed: {}", self.log());
        fs::read_to_string(&self.out).unwrap_or_default()
    }

    /// Returns the CPU time that the program and its finished children have used, or 0 without `/proc`.
    pub fn cpu_ms(&self) -> u64 {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.child.id()));
        let stat = stat.unwrap_or_default();
        // The name in parentheses may hold spaces; the four CPU times are fields 14 to 17.
        let after = stat.rsplit_once(')').map_or("", |(_, after)| after);
        let ticks = after.split_whitespace().skip(11).take(4);
        ticks.filter_map(|ticks| ticks.parse::<u64>().ok()).sum::<u64>() * TICK_MS
    }

    /// Waits for `seconds`, and returns the microseconds of CPU time that were used per second.
    pub fn cpu_us_per_second(&self, seconds: u64) -> f64 {
        let before_ms = self.cpu_ms();
        let began = clock::mono();
        clock::sleep(Duration::from_secs(seconds));
        (self.cpu_ms() - before_ms) as f64 * 1e3 / clock::mono().since(began).as_secs_f64()
    }

    /// A figure of `/proc/PID/status`, such as `VmHWM`, without its unit; else 0.
    pub fn status(&self, key: &str) -> f64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()));
        let status = status.unwrap_or_default();
        let line = status.lines().find_map(|line| line.strip_prefix(key)).unwrap_or_default();
        let figure = line.trim_start_matches(':').split_whitespace().next();
        figure.and_then(|figure| figure.parse().ok()).unwrap_or(0.0)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            println!("{} said: {}", self.log.display(), tail(&self.log()));
        }
    }
}

fn tail(text: &str) -> String {
    let lines: Vec<&str> = text.lines().rev().take(10).collect();
    lines.into_iter().rev().collect::<Vec<_>>().join("\n  ")
}

pub fn name(text: &str) -> Name {
    text.parse().expect("a valid name")
}

/// A path as an argument.
pub fn arg(path: &Path) -> &str {
    path.to_str().expect("a path in UTF-8")
}

/// Calls `found` every few milliseconds until it finds something. Panics after `within`.
pub fn until<T>(what: &str, within: Duration, mut found: impl FnMut() -> Option<T>) -> T {
    let deadline = clock::mono().after(within);
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(clock::mono() < deadline, "waited in vain: {what}");
        clock::sleep(Duration::from_millis(5));
    }
}

/// The value below which `per_mille` thousandths of the values lie; 0 when there are none.
pub fn percentile(values: &[u64], per_mille: usize) -> u64 {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    let at = sorted.len() * per_mille / 1000;
    let last = sorted.len().saturating_sub(1);
    sorted.get(at.min(last)).copied().unwrap_or(0)
}
