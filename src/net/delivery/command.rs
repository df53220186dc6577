//! Delivers a notification by running a program.
//!
//! The program is started directly, without a shell. It receives the notification as a line of JSON
//! on stdin and as `TCPMON_*` environment variables, and exits with 0 to acknowledge it. Its stderr
//! goes to our log.
//!
//! A program that exceeds the timeout is killed along with its process group, so it cannot block
//! the caller. If it exits in time, any background processes that it started keep running.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf, absolute};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::time::Duration;

use super::webhook_formats::value;
use crate::base::error::{Context, Error, Result};
use crate::base::json::Field;
use crate::base::secret::Written;
use crate::base::text;
use crate::base::units::format_duration;
use crate::model::alert::{Notification, PLACEHOLDERS};
use crate::sys::child_process::{kill, wait};
use crate::sys::threads::{self, STACK_BYTES};
use crate::sys::{clock, log};

/// Maximum length of a line that is logged for a program. A longer one is split.
const LOGGED_BYTES_MAX: u64 = 1_024;
/// Maximum length of an environment variable's value. Longer values are truncated, to stay well
/// below the 128 KiB at which Linux refuses to execute a program.
const VARIABLE_BYTES_MAX: usize = 16 * 1024;
/// The exit code of shells and `env` when a command is not found.
const EXIT_NOT_FOUND: i32 = 127;
/// The `ENOEXEC` error number on Unix.
const ENOEXEC: i32 = 8;
/// The Windows equivalent of `ENOEXEC`: the file is not a valid executable.
const ERROR_BAD_EXE_FORMAT: i32 = 193;

/// Runs the program `argv[0]` in `dir` until it exits or `timeout` expires. A relative path is
/// resolved against `dir`, and a bare name is looked up in `PATH`.
///
/// # Errors
///
/// Fails if the program cannot be started, exits unsuccessfully or times out.
pub fn run(argv: &[String], message: &Notification, timeout: Duration, dir: &Path) -> Result<()> {
    let Some((program, args)) = argv.split_first() else {
        return Err(Error::new("run: no program was specified"));
    };
    let error_context = || format!("run {}", text::escape(&Written::Program(program).shown()));
    let deadline = clock::mono().after(timeout);
    let mut child = start(program, args, message, dir).context(error_context)?;
    let problem = match wait(&mut child, deadline).context(error_context)? {
        Some(status) if status.success() => return Ok(()),
        Some(status) if status.code() == Some(EXIT_NOT_FOUND) => {
            format!("{status}: it calls a program that was not found")
        }
        Some(status) => status.to_string(),
        None => {
            kill(&mut child);
            format!("killed after {}", format_duration(timeout))
        }
    };
    Err(Error::new(format!("{}: {problem}", error_context())))
}

/// Spawns `program` in `dir`, passing it `message` in environment variables and as a line of JSON
/// on stdin. Its stdout is discarded.
fn start(program: &str, args: &[String], message: &Notification, dir: &Path) -> io::Result<Child> {
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    // Make a relative program path absolute, because platforms differ in whether they resolve it
    // before or after changing the working directory.
    let is_path = program.contains(std::path::is_separator);
    let path = if is_path { absolute(dir.join(program))? } else { PathBuf::from(program) };
    let mut command = Command::new(&path);
    command.args(args).current_dir(dir).envs(variables(message));
    // Use a new process group, so that a timeout can kill the program's children too.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    command.stdin(Stdio::piped()).stdout(Stdio::null());
    // The program must not write into the live view either.
    if log::is_paused() {
        command.stderr(Stdio::piped());
    }
    let mut child = command.spawn().map_err(|error| explain_spawn_error(error, &path, dir))?;

    let stdin = child.stdin.take();
    let line = message.json() + "\n";
    // Write from another thread, because the write blocks if the program does not read its stdin.
    threads::start("alert-stdin", STACK_BYTES, move || {
        if let Some(mut stdin) = stdin {
            let _ = stdin.write_all(line.as_bytes());
        }
    })
    .inspect_err(|_| kill(&mut child))
    .map_err(io::Error::other)?;
    if let Some(stderr) = child.stderr.take() {
        threads::start("alert-stderr", STACK_BYTES, move || log_lines(stderr))
            .inspect_err(|_| kill(&mut child))
            .map_err(io::Error::other)?;
    }
    Ok(child)
}

/// Logs what a program writes on `stderr`, until that is closed.
fn log_lines(stderr: ChildStderr) {
    let mut reader = BufReader::new(stderr);
    let mut line = Vec::new();
    while let Ok(1..) = reader.by_ref().take(LOGGED_BYTES_MAX).read_until(b'\n', &mut line) {
        log::line(String::from_utf8_lossy(&line).trim_end());
        line.clear();
    }
}

/// Replaces misleading OS errors with their likely cause.
fn explain_spawn_error(error: io::Error, path: &Path, dir: &Path) -> io::Error {
    // If the program itself exists, "not found" must refer to its interpreter or to a library.
    if error.kind() == io::ErrorKind::NotFound && path.is_file() && dir.is_dir() {
        return io::Error::other(
            "a library or the interpreter in its first line is missing; check also that the line does not end with CR LF",
        );
    }
    if cfg!(windows) && error.raw_os_error() == Some(ERROR_BAD_EXE_FORMAT) {
        return io::Error::other(
            r#"it is not a program; name its interpreter first, such as ["powershell", "-File", "alert.ps1"]"#,
        );
    }
    if cfg!(unix) && error.raw_os_error() == Some(ENOEXEC) {
        return io::Error::other(
            "it was built for another system, or is a script that does not begin with #! (save it as UTF-8 without a byte order mark)",
        );
    }
    error
}

/// Returns one environment variable per template placeholder, except `json`. Variables are set even
/// if they are empty, so that the program cannot inherit other values from our environment.
pub fn variables(message: &Notification) -> Vec<(String, String)> {
    let mut variables = Vec::new();
    for name in PLACEHOLDERS.iter().filter(|name| **name != "json") {
        let value = value(message, name).unwrap_or_default();
        let value = text::truncate(&value, VARIABLE_BYTES_MAX).to_string();
        variables.push((format!("TCPMON_{}", name.to_ascii_uppercase()), value));
    }
    variables
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::net::delivery::examples::{AWAY, DOWN, HOSTILE, example, message};
    use crate::net::delivery::webhook_formats::tests::{golden, root};

    const LONG: Duration = Duration::from_secs(20);
    const SHORT: Duration = Duration::from_millis(200);

    /// Runs a shell script. Its arguments are `$1`, `$2` and so on.
    fn shell(message: &Notification, script: &str, args: &[&str], timeout: Duration) -> Result<()> {
        let argv = [&["/bin/sh", "-c", script, "sh"], args].concat();
        let argv: Vec<String> = argv.into_iter().map(str::to_string).collect();
        run(&argv, message, timeout, Path::new("/"))
    }

    fn outcome_text(outcome: Result<()>) -> String {
        match outcome {
            Ok(()) => "fine".to_string(),
            Err(error) => error.to_string(),
        }
    }

    /// What a script prints when it gets a message.
    fn written(message: &Notification, script: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out");
        let script = format!("{{ {script}\n}} > \"$1\"");
        shell(message, &script, &[path.to_str().unwrap()], LONG).unwrap();
        std::fs::read_to_string(&path).unwrap()
    }

    #[test]
    fn a_program_gets_the_message_as_one_line_on_stdin() {
        let message = message(&[HOSTILE, DOWN]);
        assert_eq!(written(&message, "cat"), message.json() + "\n");
        // More than a pipe holds.
        let mut large = example();
        large.events = vec![large.events[0].clone(); 2000];
        assert!(large.json().len() > 500_000);
        assert_eq!(written(&large, "cat"), large.json() + "\n");
    }

    #[test]
    fn a_program_finds_the_message_in_its_environment() {
        let mut given = String::new();
        let messages = [example(), message(&[AWAY]), message(&[HOSTILE])];
        for message in messages {
            let mut variables = variables(&message);
            variables.sort();
            let seen = written(&message, "env");
            for (name, value) in variables {
                let first = format!("{name}={}", value.lines().next().unwrap_or_default());
                assert!(seen.lines().any(|line| line == first), "{first}: {seen}");
                given += &format!("{name}={value}\n");
            }
            given.push('\n');
            let whole = written(&message, "printf '%s' \"$TCPMON_TEXT\"");
            assert_eq!(whole, message.text());
        }
        golden("variables.txt", given.trim_end());
        for line in given.lines() {
            assert_eq!(line, text::escape(line));
        }
    }

    #[test]
    fn variables_are_documented_and_never_too_long() {
        let docs = std::fs::read_to_string(root().join("docs/reference/alerts.md")).unwrap();
        for (name, _) in variables(&example()) {
            assert!(docs.contains(&format!("`{name}`")), "{name}");
        }
        let mut large = example();
        large.events[0].text = "é".repeat(100_000);
        assert_eq!(outcome_text(shell(&large, "exit 0", &[], LONG)), "fine");
    }

    #[test]
    fn exit_codes_and_signals_are_reported() {
        for (script, expected) in [
            ("echo loud; exit 0", "fine"),
            ("exit 3", "run /bin/sh: exit status: 3"),
            ("kill -s KILL $$", "run /bin/sh: signal: 9 (SIGKILL)"),
            (
                "no-such-program 2>/dev/null",
                "run /bin/sh: exit status: 127: it calls a program that was not found",
            ),
        ] {
            assert_eq!(outcome_text(shell(&example(), script, &[], LONG)), expected, "{script}");
        }
    }

    #[test]
    fn a_program_cannot_hold_up_the_caller() {
        let mut large = example();
        large.events = vec![large.events[0].clone(); 2000];
        let killed = "run /bin/sh: killed after 200ms";
        for (script, timeout, expected) in [
            // These three do not read their stdin.
            ("exec <&-; exit 0", LONG, "fine"),
            ("exit 0", LONG, "fine"),
            ("exec sleep 60", SHORT, killed),
            // Writes more than a pipe holds.
            ("while :; do echo more; done", SHORT, killed),
            // Leaves a process behind that keeps its streams open.
            ("sleep 1 & exit 0", LONG, "fine"),
            // Ignores the signals that it can.
            ("trap '' TERM INT HUP; while :; do :; done", SHORT, killed),
        ] {
            let began = clock::mono();
            assert_eq!(outcome_text(shell(&large, script, &[], timeout)), expected, "{script}");
            let took = clock::mono().since(began);
            // Waiting for the long timeout, or for `sleep 60`, would take at least this long.
            assert!(took < LONG, "{script} took {took:?}");
        }
    }

    #[test]
    fn programs_are_found_by_path_or_by_name() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/bin/sh", dir.path().join("notify")).unwrap();
        std::fs::create_dir(dir.path().join("empty")).unwrap();
        let nowhere = dir.path().join("nowhere");
        let missing = |program: &str| format!("run {program}: no such file or directory");
        for (program, dir, expected) in [
            ("./notify", dir.path(), "fine"),
            ("../notify", &dir.path().join("empty"), "fine"),
            ("sh", dir.path(), "fine"),
            ("notify", dir.path(), &missing("notify")),
            ("./other", dir.path(), &missing("./other")),
            ("/no/such\u{1b}", Path::new(""), &missing("/no/such\\x1b")),
            ("./empty", dir.path(), "run ./empty: permission denied"),
            ("sh", &nowhere, &missing("sh")),
        ] {
            let argv = [program, "-c", "exit 0"].map(str::to_string);
            assert_eq!(outcome_text(run(&argv, &example(), LONG, dir)), expected, "{program}");
        }
        let none = run(&[], &example(), LONG, Path::new("/"));
        assert_eq!(outcome_text(none), "run: no program was specified");
    }

    #[test]
    fn errors_say_what_a_program_may_lack() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify.sh");
        let needed = "a library or the interpreter in its first line is missing; check also that the line does not end with CR LF";
        for (text, expected) in [
            ("#!/no/such/bash\n", needed),
            (
                "\u{feff}#!/bin/sh\n",
                "it was built for another system, or is a script that does not begin with #! (save it as UTF-8 without a byte order mark)",
            ),
            ("#!/bin/sh\r\nexit 0\r\n", needed),
        ] {
            // If this process wrote the file, a child of another test could inherit the descriptor
            // for a moment, and a file that is open for writing can't be executed.
            let write = r#"printf %s "$1" >"$2" && chmod 755 "$2""#;
            shell(&example(), write, &[text, path.to_str().unwrap()], LONG).unwrap();
            let outcome = run(&["./notify.sh".to_string()], &example(), LONG, dir.path());
            assert_eq!(outcome_text(outcome), format!("run ./notify.sh: {expected}"));
        }
    }
}
