//! Runs other programs: collects their output, waits for them with a deadline, and kills them
//! together with their descendants.

use std::ffi::OsStr;
use std::io;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use super::clock;
use crate::model::Mono;

/// How long to wait for a killed program to exit.
const KILL_WAIT: Duration = Duration::from_millis(20);

/// Runs a system utility to completion and returns its stdout, or `None` if it fails.
pub fn output(program: impl AsRef<OsStr>, args: &[impl AsRef<OsStr>]) -> Option<String> {
    let mut command = Command::new(program);
    let output = command.args(args).stdin(Stdio::null()).stderr(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy_owned(output.stdout))
}

/// If this process has PID 1, as in a container, re-executes the program as the child of a shell.
///
/// PID 1 inherits every orphaned process and must reap it, but the standard library can wait only
/// for the children that it started. A shell reaps all of its children while it waits for one. If
/// there is no shell, this function returns; in that case there are also no scripts that could
/// leave orphans.
pub fn hand_process_one_to_shell() {
    #[cfg(unix)]
    if std::process::id() == 1 {
        let mut shell = Command::new("/bin/sh");
        // The final `exit` keeps the shell from replacing itself with the program.
        shell.args(["-c", r#""$0" "$@"; exit $?"#]).args(std::env::args_os());
        let _ = std::os::unix::process::CommandExt::exec(&mut shell);
    }
}

/// Returns how long to sleep before checking again on a program that has run for `elapsed`.
///
/// The interval grows with the running time, so that a quick exit is noticed soon and a long wait
/// causes few wakeups. The shortest is enough for a `ping` within the LAN.
pub fn poll_interval(elapsed: Duration) -> Duration {
    (elapsed / 2).clamp(Duration::from_millis(5), Duration::from_millis(100))
}

/// Waits for the child to exit. Returns `None` if it is still running at `deadline`.
pub fn wait(child: &mut Child, deadline: Mono) -> io::Result<Option<ExitStatus>> {
    let started = clock::mono();
    loop {
        let status = child.try_wait()?;
        if status.is_some() || clock::mono() >= deadline {
            return Ok(status);
        }
        let now = clock::mono();
        clock::sleep(poll_interval(now.since(started)).min(deadline.since(now)));
    }
}

/// Kills the child and its process group. The child must not have been reaped yet, or its ID could
/// already belong to another process.
pub fn kill(child: &mut Child) {
    // The standard library cannot signal a process group, so use the shell's `kill` builtin
    // (without `--`, which some shells reject). In a container without a shell, only the child is
    // killed.
    if cfg!(unix) {
        output("/bin/sh", &["-c", &format!("kill -KILL -{}", child.id())]);
    } else {
        output("taskkill", &["/F", "/T", "/PID", &child.id().to_string()]);
    }
    // Bound the wait: a killed process can linger, for example on a hung network file system.
    let _ = child.kill().and_then(|()| wait(child, clock::mono().after(KILL_WAIT)));
}
