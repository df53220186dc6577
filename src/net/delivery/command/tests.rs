//! Tests for alert programs that succeed, fail, hang or are missing.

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
    let docs = std::fs::read_to_string(root().join("docs/reference.md")).unwrap();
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
        assert!(took < LONG / 2, "{script} took {took:?}");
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
        std::fs::write(&path, text).unwrap();
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(&path, mode).unwrap();
        let outcome = run(&["./notify.sh".to_string()], &example(), LONG, dir.path());
        assert_eq!(outcome_text(outcome), format!("run ./notify.sh: {expected}"));
    }
}
