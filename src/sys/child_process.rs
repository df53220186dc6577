//! Waits for child processes with a deadline, and kills them together with their descendants.

use std::io;
use std::process::{Child, ExitStatus};
#[cfg(unix)]
use std::process::{Command, Stdio};
use std::time::Duration;

use super::clock;
use crate::model::Mono;

/// How often to check whether the program has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Waits for the child to exit. Returns `None` if it is still running at `deadline`.
pub(crate) fn wait(child: &mut Child, deadline: Mono) -> io::Result<Option<ExitStatus>> {
    loop {
        let status = child.try_wait()?;
        if status.is_some() || clock::mono() >= deadline {
            return Ok(status);
        }
        clock::sleep(POLL_INTERVAL);
    }
}

/// Kills the child and its process group. The child must not have been reaped yet, or its ID could
/// already belong to another process.
pub(crate) fn kill(child: &mut Child) {
    // The standard library cannot signal a process group, so use the shell's `kill` builtin
    // (without `--`, which some shells reject). In a container without a shell, only the child is
    // killed.
    #[cfg(unix)]
    let _ = Command::new("/bin/sh")
        .args(["-c", &format!("kill -KILL -{}", child.id())])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    // Bound the wait: a killed process can linger, for example on a hung network file system.
    let _ = child.kill().and_then(|()| wait(child, clock::mono().after(POLL_INTERVAL)));
}
