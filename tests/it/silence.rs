//! Tests the silence commands, which use the running manager's control socket.

use std::fs;

use super::support::{Finished, Running, Site, run, until};

fn command(site: &Site, words: &[&str]) -> Finished {
    run(&mut site.reading_command(words))
}

fn list(site: &Site) -> String {
    let done = command(site, &["silence", "--json"]);
    done.code(0);
    done.stdout
}

/// A site with two targets, t0 and t1, of an agent that does not run.
fn site() -> Site {
    let site = Site::new(1);
    let nobody = site.ports[0];
    site.fleet(&[("away", nobody)], 2, "1s");
    site
}

/// Starts a manager, and waits until it has its control socket.
fn serve(site: &Site) -> Running {
    let mut manager = site.serve(&[]);
    manager.stderr.line("monitoring 2 targets");
    manager
}

#[test]
fn a_silence_survives_a_restart_of_the_manager() {
    let site = site();
    command(&site, &["silence", "t*"]).code(1).stderr_has("no manager is running on ");
    let mut manager = serve(&site);
    command(&site, &["silence", "t*", "--note", "moving house"])
        .code(0)
        .stdout_has("Z: moving house\n");
    // The silence is on disk before the command ends.
    manager.kill();
    let _manager = serve(&site);
    let text = list(&site);
    assert!(text.contains(r#""targets":["t*"]"#), "{text}");
    command(&site, &["unsilence", "2"]).code(1).stderr_has("there is no silence of 2");
    command(&site, &["unsilence", "t*"]).code(0).stdout_has("silence of t* is lifted\n");
    command(&site, &["silence"]).code(0).stdout_has("Nothing is silenced");
    command(&site, &["unsilence", "--all"]).code(0).stdout_has("nothing is silenced\n");
}

#[cfg(unix)]
#[test]
fn a_manager_is_asked_over_a_socket_that_only_its_owner_can_use() {
    use std::os::unix::fs::PermissionsExt;
    let site = site();
    let mut manager = serve(&site);
    let mode = |name| fs::metadata(site.path(name)).unwrap().permissions().mode() & 0o777;
    assert_eq!([mode("manager"), mode("manager/control")], [0o700, 0o600]);
    let done = command(&site, &["silence", "t0", "t1", "--for", "2h"]);
    done.code(0).stdout_has("silence of t0, t1 until ");
    manager.stderr.line("silence of t0, t1 until ");
    for words in [&["silence", "x"][..], &["silence", "t0", "tt2"]] {
        command(&site, words).code(1).stderr_has("no target is named ");
    }
    command(&site, &["unsilence", "t0", "t1"]).code(0).stdout_has("silence of t0, t1 is lifted\n");
    manager.stderr.line("silence of t0, t1 is lifted");
}

#[test]
fn a_silence_ends_by_itself() {
    let site = site();
    let _manager = serve(&site);
    command(&site, &["silence", "t1", "--for", "1s"]).code(0);
    until("a list without it", || (!list(&site).contains("t1")).then_some(()));
}

#[test]
fn an_outage_is_acknowledged_with_a_silence_until_the_target_is_up() {
    let site = site();
    let _manager = serve(&site);
    let done = command(&site, &["silence", "t1", "--until-up", "--note", "on it"]);
    done.code(0).stdout_has("silence of t1 until up again: on it\n");
    let text = list(&site);
    assert!(text.contains(r#","until_up":true,"note":"on it"}"#), "{text}");
    command(&site, &["silence"]).code(0).stdout_has("  up again  on it\n");
    command(&site, &["silence", "x", "--until-up"]).code(1).stderr_has("no target is named x");
}

#[test]
fn wrong_arguments_are_rejected_with_a_reason() {
    let site = site();
    let _manager = serve(&site);
    for (words, error) in [
        (&["silence", "d b"][..], "no target is named d b"),
        (&["silence", "t0", "--for", "31d"], "--for: expected a duration from 1s to 30d"),
        (&["silence", "t0", "2h"], "for a duration, write --for 2h"),
        (&["unsilence"], "expected PATTERN or --all"),
        (&["unsilence", "1", "--all"], "or --all"),
    ] {
        command(&site, words).code(1).stderr_has(error);
    }
}

#[test]
fn a_health_check_fails_without_a_running_manager() {
    let site = site();
    let check = || command(&site, &["status", "--check"]);
    check().code(1).stderr_has("no manager is running on ");
    let mut manager = serve(&site);
    check().code(0).stdout_has("monitoring 2 targets from ");
    manager.kill();
    check().code(1);
}
