//! Tests the Makefile and the scripts that run the checks, with stand-ins for `make` and `cargo`.

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::support::{Finished, run, run_with};

const TEST_LIST: &str = "net::tls::accepts: test\nsim::repeats: test\n\n2 tests, 0 benchmarks\n";

/// Creates a checkout that has the real `scripts`, and the given other files.
fn checkout(scripts: &[&str], files: &[(&str, &str)]) -> TempDir {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let dir = tempfile::Builder::new().prefix("my checkout").tempdir().unwrap();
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
///
/// If nothing fails, `alertmanager` and `small` wait for each other in their namespaces, so a release
/// check that ran them one after the other would never end.
fn run_ci(args: &[&str], failing: &str) -> Finished {
    let isolate = r#"
        [ "$FAILING" != isolation ] || { echo 'not permitted'; exit 1; }
        case $3 in
        NAME=alertmanager) [ -n "$FAILING" ] || read -r _ <meeting ;;
        NAME=small) [ -n "$FAILING" ] || echo >meeting ;;
        esac
        echo "isolated: $*"
        shift
        [ -z "$FAILING" ] || [ "$*" != "$FAILING" ]"#;
    let files = [
        ("tests/needs.sh", r#"case $1 in arm | "$FAILING") echo "$1: not root"; exit 1; esac"#),
        ("tests/filters.sh", ""),
        ("tests/isolate.sh", isolate),
        ("tests/suites/new.sh", ""),
        ("Cargo.toml", "[package]\nversion = \"1.9.2\"\nrust-version = \"1.100\"\n"),
    ];
    let dir = checkout(&[".ci/run"], &files);
    for suite in suites() {
        fs::write(dir.path().join(format!("tests/suites/{suite}.sh")), "").unwrap();
    }
    let script = r#"
        make() { echo "test result: make $*${TCPMON_BINS:+ with other programs}"; [ "$*" != "$FAILING" ]; }
        cargo() { echo "cargo $*"; }
        rustup() { :; }
        nice() { "$@"; }
        mkfifo meeting
        . .ci/run"#;
    let mut ci = sh(&dir, &["-c", script, ".ci/run"]);
    run(ci.args(args).env("FAILING", failing).env_remove("TCPMON_BINS"))
}

/// Returns the names of the repository's suites.
fn suites() -> Vec<String> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/suites");
    let names = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name());
    names.filter_map(|name| Some(name.to_str()?.strip_suffix(".sh")?.to_string())).collect()
}

/// Returns how often a run of CI has started `suite`.
fn count_runs(done: &Finished, suite: &str) -> usize {
    let name = format!("NAME={suite}");
    done.stdout.split_whitespace().filter(|word| *word == name).count()
}

fn last_line(done: &Finished) -> &str {
    done.stdout.lines().last().unwrap_or_default()
}

#[test]
fn the_last_line_of_ci_accounts_for_every_step() {
    for (args, failing, code, expected) in [
        (&[][..], "", 0, "steps passed: 18; failed: none; skipped: none"),
        (&[], "test", 1, "steps passed: 17; failed: test; skipped: none"),
        (&[], "suite NAME=tls", 1, "steps passed: 17; failed: tls; skipped: none"),
        (&[], "loss", 1, "steps passed: 17; failed: loss; skipped: none"),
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
    run_ci(&["dist", "sock"], "").code(2).stderr_has("unknown part 'sock'");
}

#[test]
fn ci_runs_make_test_as_the_readme_gives_it() {
    run_ci(&[], "").stdout_has("summary\ntest result: make test\n");
    run_ci(&["optimised"], "").stdout_has("make test with other programs\n");
}

#[test]
fn a_full_ci_run_includes_each_suite_once() {
    let done = run_ci(&["all"], "");
    for suite in ["page", "new"] {
        assert_eq!(count_runs(&done, suite), 1, "{done}");
    }
    done.stdout_has("NAME=torture ARGS=library topology\n")
        .stdout_has("NAME=torture ARGS=fleets SEEDS=2500 SEED=7501\n")
        .stdout_has("NAME=soak SOAK_S=3000 SEED=3\n");
}

#[test]
fn the_release_check_runs_every_suite_that_needs_only_this_machine() {
    let left_out = "arm containers deb dist guests install portable static cert-chains recordings";
    let done = run_ci(&["release"], "");
    for suite in suites().iter().map(String::as_str).chain(["new"]) {
        let expected = match suite {
            "torture" => 5,
            // It runs again for the simulation `blinded`, at its full length.
            "library" => 2,
            _ => usize::from(!left_out.split(' ').any(|name| name == suite)),
        };
        assert_eq!(count_runs(&done, suite), expected, "{suite}: {done}");
    }
    let reason = "(needs a file that you have to fetch)";
    let ending = format!("; failed: none; skipped: cert-chains {reason}, recordings {reason}");
    assert!(last_line(done.code(0)).ends_with(&ending), "{done}");
}

#[test]
fn the_release_check_builds_three_profiles_before_it_tests() {
    let done = run_ci(&["release"], "");
    let steps = done.stdout.lines().filter_map(|line| line.strip_prefix("== ")?.split(' ').nth(1));
    let first: Vec<&str> = steps.take(5).collect();
    assert_eq!(first, ["install", "build", "build-quick", "build-unit", "check"]);
    for line in done.stdout.lines() {
        let is_long = line.contains("NAME=torture") || line.contains("NAME=soak");
        assert!(!is_long || line.ends_with(" TEST_PROFILE=unit"), "{line}");
    }
}

#[test]
fn the_release_check_isolates_waiting_suites_and_adds_the_seeds_of_its_version() {
    run_ci(&["release"], "")
        .stdout_has("isolated: make suite NAME=netns\n")
        .stdout_has("isolated: make suite NAME=soak SOAK_S=3000 SEED=109020000 ")
        .stdout_has("NAME=torture ARGS=fleets SEED=109020000 ")
        .stdout_has("NAME=torture ARGS=topology SEED=109020000 ")
        .stdout_has("NAME=torture ARGS=topology TEST_PROFILE");
}

#[test]
fn a_failed_or_skipped_suite_fails_the_release_check() {
    for (args, failing, expected) in [
        ("release", "suite NAME=netns", "; failed: netns; "),
        ("release", "suite NAME=zones", "; failed: zones; "),
        ("release", "mail", " mail (not root)"),
        ("release mail", "mail", "; failed: none; skipped: mail (not root)"),
        ("release cron", "cron", "; failed: none; skipped: cron (not root)"),
        ("release soak", "isolation", "; skipped: soak (cannot isolate it: not permitted)"),
    ] {
        let done = run_ci(&args.split(' ').collect::<Vec<_>>(), failing);
        assert!(last_line(done.code(1)).contains(expected), "{done}");
    }
}

#[test]
fn a_step_of_the_release_check_can_be_repeated_alone() {
    let done = run_ci(&["release", "netns", "topology-new"], "");
    assert_eq!(done.code(0).stdout.matches("make ").count(), 2, "{done}");
    done.stdout_has("isolated: make suite NAME=netns\n");

    let (_, summary) = done.stdout.split_once(" summary\n").unwrap();
    let without_digits = summary.replace(|c: char| c.is_ascii_digit(), "");
    let mut lines: Vec<String> = without_digits
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
        .collect();
    lines.pop();
    assert_eq!(lines, ["netns min s passed", "topology-new min s passed", "in total min s"]);

    run_ci(&["release", "arm"], "").code(2).stderr_has("unknown step 'arm'").stderr_has(" netns ");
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
fn stale_filters_are_found_without_running_the_suite() {
    let filtered = "sh tests/filters.sh run cargo test";
    for (suite, problem) in [
        (format!("{filtered} --lib -- tls:: \\\n  sim:: \"$@\"\n"), None),
        (format!("{filtered} --lib -- tls:: \\\n  --skip gone\n"), Some("'gone'")),
        (format!("{filtered} --test it -- tls::\n"), Some("'tls::'")),
        ("make crypto ARGS=sim\n".to_string(), Some("'sim'")),
        ("cargo test --lib -- tls::\n".to_string(), Some("can't check the filters")),
        ("cargo test --no-run --lib\n".to_string(), None),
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

/// Runs the Makefile with a `cargo` whose programs print their profile, and log their data directory
/// and arguments. Its tests fail if they are selected by `failing`.
///
/// Only Linux is sure to call GNU make `make`.
#[cfg(target_os = "linux")]
fn make(args: &[&str], failing: &str) -> Finished {
    make_after(":", args, failing).1
}

/// Like [`make`], but first runs the shell commands in `setup`, and also returns the checkout.
#[cfg(target_os = "linux")]
fn make_after(setup: &str, args: &[&str], failing: &str) -> (TempDir, Finished) {
    let cargo = r#"
        case $1 in
        metadata) echo "{\"target_directory\":\"$PWD/target\"}" ;;
        build)
            mkdir -p "target/$3"
            for program in server agent manager; do ln -s "$PWD/program" "target/$3/tcpmon-$program"; done ;;
        test)
            echo "ran $*"
            [ "$4" != "$FAILING" ] || { echo "test result: FAILED. 3 passed; 2 failed; 1 ignored"; exit 1; }
            echo "test result: ok. 5 passed; 0 failed; 1 ignored" ;;
        esac"#;
    let files = [
        ("cargo", cargo),
        (
            "program",
            "#!/bin/sh\nbasename \"${0%/*}\"\necho \"[${STATE_DIRECTORY##*/target/}] $*.\" >&2",
        ),
        ("tests/demo.sh", "\"$1/tcpmon-manager\""),
    ];
    let dir = checkout(&["Makefile", "tests/count.sh"], &files);
    // Copying in a child process avoids ETXTBSY, which a file written by this process can cause.
    let script = format!(r#"mv program text && install text program && {setup} && exec make "$@""#);
    let mut make = sh(&dir, &["-c", &script, "make", "CARGO=sh cargo", "MAKE_COMMAND=echo ran"]);
    // Don't inherit the variables of the `make test` that runs this test.
    for name in [
        "MAKEFLAGS",
        "MAKELEVEL",
        "STATE_DIRECTORY",
        "JOIN",
        "LISTEN",
        "CONFIG",
        "DATA",
        "ARGS",
        "PROFILE",
        "TCPMON_BINS",
    ] {
        make.env_remove(name);
    }
    let done = run(make.args(args).env("FAILING", failing));
    (dir, done)
}

#[cfg(target_os = "linux")]
#[test]
fn a_first_try_uses_the_quick_build_and_prints_no_commands() {
    for (args, profile) in [
        (&["demo"][..], "quick"),
        (&["run-server"], "quick"),
        (&["run-agent"], "quick"),
        (&["run-manager"], "quick"),
        (&["run-server", "LISTEN=127.0.0.1:0"], "quick"),
        (&["run-agent", "DATA=data"], "release"),
        (&["run-manager", "CONFIG=fleet.json"], "release"),
        (&["run-manager", "ARGS=serve"], "release"),
        (&["demo", "PROFILE=dist"], "dist"),
    ] {
        assert_eq!(make(args, "").code(0).stdout, format!("{profile}\n"), "{args:?}");
    }
    assert!(make(&["programs"], "").code(0).stdout.ends_with("/target/release\n"));
    assert_eq!(make(&["programs", "TCPMON_BINS=/other"], "").code(0).stdout, "/other\n");
}

#[cfg(target_os = "linux")]
#[test]
fn listening_and_joining_keep_the_data_directory() {
    for (args, expected) in [
        ("run-agent", "[tryout/agent] ."),
        ("run-agent LISTEN=[::]:1", "[tryout/agent] --listen [::]:1."),
        ("run-agent JOIN=tcpmon:a", "[tryout/agent] join tcpmon:a --data agent."),
        ("run-agent JOIN=tcpmon:a DATA=d", "[] join tcpmon:a --data d."),
        ("run-agent JOIN=tcpmon:a LISTEN=[::]:1", "[tryout/agent] --listen [::]:1."),
        ("run-manager LISTEN=[::]:1", "[tryout/manager] --config "),
        ("run-manager LISTEN=[::]:1", "/target/tryout/fleet.json --listen [::]:1."),
        ("run-manager LISTEN=[::]:1 ARGS=serve", "[] serve --listen [::]:1."),
    ] {
        make(&args.split(' ').collect::<Vec<_>>(), "").code(0).stderr_has(expected);
    }
}

#[cfg(target_os = "linux")]
const USED_TRYOUT: &str = r#"mkdir -p target/tryout/manager target/quick-old
    printf %s "$PWD/my own.json" >target/tryout/manager/fleet"#;

#[cfg(target_os = "linux")]
#[test]
fn the_tryout_resumes_its_last_file_if_that_still_exists() {
    for (setup, expected) in
        [("touch 'my own.json'", "/my own.json."), (":", "/tryout/fleet.json.")]
    {
        let (_, done) = make_after(&format!("{USED_TRYOUT} && {setup}"), &["run-manager"], "");
        done.code(0).stderr_has(expected);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn make_says_when_it_leaves_an_existing_tryout_alone() {
    for (setup, args, is_said) in [
        (USED_TRYOUT, &["run-manager", "CONFIG=a.json"][..], true),
        (USED_TRYOUT, &["run-manager", "ARGS=status"], true),
        (USED_TRYOUT, &["run-agent", "DATA=d"], true),
        (USED_TRYOUT, &["run-manager", "LISTEN=[::]:1"], false),
        (":", &["run-manager", "CONFIG=a.json"], false),
    ] {
        let (_, done) = make_after(setup, args, "");
        let first_line = done.code(0).stderr.lines().next().unwrap();
        assert_eq!(first_line.contains("do not use the tryout"), is_said, "{done}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn make_clean_spares_the_tryout() {
    let (dir, done) = make_after(USED_TRYOUT, &["clean"], "");
    done.code(0);
    assert!(dir.path().join("target/tryout/manager/fleet").exists());
    assert!(!dir.path().join("target/quick-old").exists());
}

#[cfg(target_os = "linux")]
#[test]
fn make_test_runs_every_part_and_names_those_that_failed() {
    for (failing, part) in [
        ("", None),
        ("--test", Some("programs")),
        ("--lib", Some("library")),
        ("--doc", Some("examples")),
    ] {
        let done = make(&["test"], failing);
        done.stdout_has("ran test --profile quick --test it -- --quiet --skip tidy::\n")
            .stdout_has("ran test --profile quick --lib -- --quiet\n")
            .stdout_has("ran test --profile quick --doc\n")
            .stdout_has("crypto\n");
        let left = "3 left to CI and the suites";
        let (code, counts) = match part {
            None => (0, format!("15 passed, 0 failed, {left}")),
            Some(part) => (2, format!("13 passed, 2 failed, {left}; these parts failed: {part}")),
        };
        assert!(done.code(code).stdout.ends_with(&format!("\nall tests: {counts}\n")), "{done}");
    }
}
