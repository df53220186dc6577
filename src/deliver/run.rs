//! Runs a program for a message. It gets the line of JSON on its stdin, and `TCPMON_*` variables.
//! Exit code 0 means that it has taken the message. What it says on stderr is in the manager's log.
//!
//! Never through a shell. A program that is still running after the timeout is killed, together with
//! the processes that it has started. Nothing that a program does can hold up the caller for longer.
//! What it leaves behind when it ends by itself goes on.

use std::io::{self, Write};
use std::path::{Path, PathBuf, absolute};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use super::forms::value;
use crate::alert::{Notification, PLACEHOLDERS};
use crate::clock;
use crate::error::{Context, Error, Result};
use crate::json::Field;
use crate::model::Mono;
use crate::text;
use crate::threads::{self, STACK_BYTES};
use crate::units::duration_text;

/// Longest variable: Linux refuses a program one of 128 KiB.
const VARIABLE_BYTES_MAX: usize = 16 * 1024;
/// What shells and `env` end with if they don't find a program.
const NOT_FOUND: i32 = 127;
/// How often to check whether the program has ended.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Runs the program `argv[0]`, in `dir`, until it ends or `timeout` has passed. A relative path with a
/// `/` counts from `dir`, a bare name is looked for in `PATH`. Errors: `run PROGRAM: ` and why it may
/// not have taken the message.
pub fn run(argv: &[String], message: &Notification, timeout: Duration, dir: &Path) -> Result<()> {
    let Some((program, args)) = argv.split_first() else {
        return Err(Error::new("run: no program is named"));
    };
    let doing = || format!("run {}", text::escape(program));
    let deadline = clock::mono().after(timeout);
    let mut child = start(program, args, message, dir).context(doing)?;
    match wait(&mut child, deadline).context(doing)? {
        Some(status) if status.success() => Ok(()),
        Some(status) if status.code() == Some(NOT_FOUND) => {
            Err(Error::new(format!("{}: {status}: it calls a program that is missing", doing())))
        }
        Some(status) => Err(Error::new(format!("{}: {status}", doing()))),
        None => {
            kill(&mut child);
            Err(Error::new(format!("{}: killed after {}", doing(), duration_text(timeout))))
        }
    }
}

fn start(program: &str, args: &[String], message: &Notification, dir: &Path) -> io::Result<Child> {
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    // Systems differ in whether they look for it before or after they go to `dir`.
    let is_path = program.contains(std::path::is_separator);
    let path = if is_path { absolute(dir.join(program))? } else { PathBuf::from(program) };
    let mut command = Command::new(&path);
    command.args(args).current_dir(dir).envs(variables(message));
    // A process group of its own, for `kill`.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
    let explain = |error: io::Error| match error.kind() {
        // The system's error is the same as if it were missing itself.
        io::ErrorKind::NotFound if path.is_file() && dir.is_dir() => io::Error::other(
            "it needs what is missing: a library, or the interpreter in its first line, which must not end with CR LF",
        ),
        // Unix can't run such a file.
        _ if cfg!(unix) && error.raw_os_error() == Some(8) => io::Error::other(
            "it is for another system, or a script that does not begin with #! in UTF-8 without a mark",
        ),
        _ => error,
    };
    let mut child = child.map_err(explain)?;
    let (stdin, line) = (child.stdin.take(), message.json() + "\n");
    // On a thread of its own, as the program need not read it.
    threads::start("alert-stdin", STACK_BYTES, move || {
        let _ = stdin.map(|mut stdin| stdin.write_all(line.as_bytes()));
    })
    .inspect_err(|_| kill(&mut child))
    .map_err(io::Error::other)?;
    Ok(child)
}

/// Waits for the exit status; `None` when there is none at `deadline`.
fn wait(child: &mut Child, deadline: Mono) -> io::Result<Option<ExitStatus>> {
    loop {
        let ended = child.try_wait()?;
        if ended.is_some() || clock::mono() >= deadline {
            return Ok(ended);
        }
        clock::sleep(LOOK_EVERY);
    }
}

/// Kills a program for which nobody has waited yet: until then, no other process or group gets its
/// number.
fn kill(child: &mut Child) {
    // The standard library can't kill a group. Every shell has this built in, but not every shell
    // accepts a `--` here. Where there is no shell, as in some containers, only the program ends.
    #[cfg(unix)]
    let _ = Command::new("/bin/sh")
        .args(["-c", &format!("kill -KILL -{}", child.id())])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    // It may survive that for a while, for instance on a dead network file system.
    let _ = child.kill().and_then(|()| wait(child, clock::mono().after(LOOK_EVERY)));
}

/// The environment of a program: what a template has placeholders for. All variables are set, even to
/// nothing, so that none is inherited.
pub fn variables(message: &Notification) -> Vec<(String, String)> {
    let names = PLACEHOLDERS.iter().filter(|name| **name != "json");
    let variable = |name: &&str| {
        let value = value(message, name).unwrap_or_default();
        let value = text::cut(&value, VARIABLE_BYTES_MAX).to_string();
        (format!("TCPMON_{}", name.to_uppercase()), value)
    };
    names.map(variable).collect()
}

#[cfg(all(test, unix))]
mod tests;
