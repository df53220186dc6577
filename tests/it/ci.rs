//! Tests the scripts that run the checks, with stand-ins for `make` and `cargo`.

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::support::{Finished, run, run_with};

const TEST_LIST: &str = "net::tls::accepts: test\nsim::repeats: test\n\n2 tests, 0 benchmarks\n";

/// Creates a checkout that has the real `scripts`, and the given other files.
fn checkout(scripts: &[&str], files: &[(&str, &str)]) -> TempDir {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir_all(dir.path().join("tests/suites")).unwrap();
    fs::create_dir(dir.path().join(".ci")).unwrap();
    for script in scripts {
        fs::copy(root.join(script), dir.path().join(script)).unwrap();
    }
    for (path, text) in files {
        fs::write(dir.path().join(path), text).unwrap();
    }
    dir
}

fn sh(dir: &TempDir, args: &[&str]) -> Command {
    let mut command = Command::new("sh");
    command.args(args).current_dir(dir.path());
    command
}

/// Runs `.ci/run` on a machine that can't run the suite `arm`. If `failing` names a suite, it can't
/// run that either. Otherwise, `make` fails if those are its arguments.
fn run_ci(args: &[&str], failing: &str) -> Finished {
    let files = [
        ("tests/needs.sh", r#"case $1 in arm | "$FAILING") echo "$1: not root"; exit 1; esac"#),
        ("tests/called.sh", ""),
        ("tests/filters.sh", ""),
        ("tests/suites/page.sh", ""),
        ("tests/suites/new.sh", ""),
    ];
    let dir = checkout(&[".ci/run"], &files);
    let script = r#"
        make() { echo "test result: make $*"; [ "$*" != "$FAILING" ]; }
        cargo() { :; }
        rustup() { :; }
        . .ci/run"#;
    run(sh(&dir, &["-c", script, ".ci/run"]).args(args).env("FAILING", failing))
}

#[test]
fn the_last_line_of_ci_accounts_for_every_step() {
    for (args, failing, code, expected) in [
        (&[][..], "", 0, "steps passed: 16; failed: none; skipped: none"),
        (&[], "test", 1, "steps passed: 15; failed: test; skipped: none"),
        (&[], "suite NAME=tls", 1, "steps passed: 15; failed: tls; skipped: none"),
        (&[], "loss", 1, "steps passed: 15; failed: loss; skipped: none"),
        (
            &["dist", "arm", "soak-2"],
            "",
            0,
            "steps passed: 2; failed: none; skipped: arm (not root)",
        ),
    ] {
        let done = run_ci(args, failing);
        assert_eq!(done.code(code).stdout.lines().last(), Some(expected), "{done}");
    }
    run_ci(&[], "").stdout_has("summary\ntest result: make test\n");
    run_ci(&["dist", "sock"], "").code(2).stderr_has("unknown part 'sock'");
}

#[test]
fn a_full_ci_run_includes_each_suite_once() {
    let done = run_ci(&["all"], "");
    for suite in ["page", "new"] {
        assert_eq!(done.stdout.matches(&format!("NAME={suite}\n")).count(), 1, "{done}");
    }
}

#[test]
fn each_test_filter_must_match_on_its_own() {
    let cargo = r#"if [ "$2" = --list ]; then cat; else echo "ran $*"; fi"#;
    let dir = checkout(&["tests/filters.sh"], &[("cargo", cargo)]);
    for (args, stale) in [
        ("", None),
        ("tls:: sim:: --nocapture --test-threads 1 --skip repeats", None),
        ("--exact sim::repeats", None),
        ("tls::path sim::", Some("tls::path")),
        ("sim:: --skip gone", Some("gone")),
        ("--skip=gone", Some("gone")),
        ("--exact sim::", Some("sim::")),
        ("benchmarks", Some("benchmarks")),
    ] {
        let mut command = sh(&dir, &["tests/filters.sh", "run", "sh", "cargo", "--"]);
        let done = run_with(command.args(args.split_whitespace()), TEST_LIST);
        match stale {
            None => done.code(0).stdout_has(format!("ran -- {args}").trim_end()),
            Some(filter) => done.code(1).stderr_has(&format!("the filter '{filter}'")),
        };
    }
}

#[test]
fn stale_filters_and_paths_are_found_without_running_the_suite() {
    let filtered = "sh tests/filters.sh run cargo test";
    for (suite, problem) in [
        (format!("# For: tests\n{filtered} --lib -- tls:: \\\n  sim:: \"$@\"\n"), None),
        (format!("{filtered} --lib -- tls:: \\\n  --skip gone\n"), Some("'gone'")),
        (format!("{filtered} --test it -- tls::\n"), Some("'tls::'")),
        ("make crypto ARGS=sim\n".to_string(), Some("'sim'")),
        ("cargo test --lib -- tls::\n".to_string(), Some("can't check the filters")),
        ("# For: tests src/gone\n".to_string(), Some("src/gone does not exist")),
    ] {
        let files = [
            ("tests/suites/one.sh", suite.as_str()),
            ("tests/suites/bugs.py", ""),
            (".ci/run", ""),
            ("library", TEST_LIST),
            ("programs", "agent::starts: test\n"),
        ];
        let dir = checkout(&["tests/filters.sh", "tests/stale.sh"], &files);
        let done = run(&mut sh(&dir, &["tests/stale.sh", "library", "programs"]));
        match problem {
            None => done.code(0),
            Some(problem) => done.code(1).stderr_has("suites/one.sh: ").stderr_has(problem),
        };
    }
}
