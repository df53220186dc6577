//! Tests a manager whose clock is temporarily wrong, and an agent whose clock runs fast.
//!
//! `clock.c` is compiled into a library that alters the time seen by the program. That takes
//! `cc`, which Rust needs for linking anyway, and dynamically linked programs.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::support::{Running, Sink, Site, program, run, until};

/// Compiles the library that changes the clock.
fn wrong_clock(site: &Site) -> PathBuf {
    let library = site.path("clock.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/account/clock.c");
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-o"]).arg(&library).arg(source);
    run(&mut cc).code(0);
    library
}

/// Sets how many seconds the clock of programs with `library` is ahead.
fn set_clock(site: &Site, seconds: i64) {
    fs::write(site.path("clock.new"), seconds.to_string()).unwrap();
    fs::rename(site.path("clock.new"), site.path("clock")).unwrap();
}

/// Starts the manager with a clock that can be set.
fn serve(site: &Site, library: &PathBuf) -> Running {
    let mut command = site.manager(&["serve"]);
    command.env("LD_PRELOAD", library);
    Running::start(command.env("TCPMON_TEST_CLOCK", site.path("clock")))
}

#[test]
fn brief_clock_errors_end_no_silence_and_send_no_reminder() {
    let mut site = Site::new(1);
    let library = wrong_clock(&site);
    let (_agent, at) = site.agent("alpha", "127.0.0.1:0");
    let target = site.ports[0];
    let fleet = format!(
        r#"{{"agents":[{{"name":"alpha","address":"{at}"}}],
            "defaults":{{"interval":"100ms","retries":0}},
            "targets":[{{"name":"db","address":"{target}"}},{{"name":"web","address":"{target}"}}],
            "alerts":[{{"name":"ops","group_wait":"0s","repeat":"1h",
                        "run":["/bin/sh","-c","echo $TCPMON_SUBJECT >> told"]}}]}}"#
    );
    fs::write(site.path("fleet.json"), fleet).unwrap();
    set_clock(&site, 0);
    let mut manager = serve(&site, &library);
    manager.stderr.line("monitoring 2 targets");
    run(&mut site.reading_command(&["silence", "db", "--for", "1h"])).code(0);
    site.server.kill();
    let notified = || fs::read_to_string(site.path("told")).unwrap_or_default();
    until("the alert about web", || notified().contains("web down").then_some(()));
    set_clock(&site, 7200);
    site.grows("alpha", 60);
    set_clock(&site, 0);
    site.grows("alpha", 20);
    assert_eq!(notified(), "web down\n");
}

#[test]
fn an_agent_says_when_no_manager_is_there_and_when_one_is_back() {
    let mut site = Site::new(1);
    let library = wrong_clock(&site);
    set_clock(&site, 0);
    let sink = Sink::start("127.0.0.1:0".parse().unwrap(), Some("200 OK"), 4);
    let mut agent = program("tcpmon-agent");
    agent.args(["--listen", "127.0.0.1:0", "--name", "attic", "--data"]).arg(site.path("attic"));
    agent.args(["--alert", &format!("http://{}/", sink.addr)]);
    agent.env("LD_PRELOAD", library).env("TCPMON_TEST_CLOCK", site.path("clock"));
    let mut agent = Running::start(agent.env("TCPMON_TEST_THREAD", "alert"));
    site.fleet(&[("attic", agent.listening())], 1, "200ms");
    let mut manager = site.serve(&[]);
    let signal = |manager: &Running, name: &str| {
        run(Command::new("kill").args([name, &manager.pid().to_string()])).code(0);
    };
    for is_killed in [false, true] {
        site.grows("attic", 5);
        if is_killed {
            manager.kill()
        } else {
            signal(&manager, "-STOP")
        }
        let mut ahead = 0;
        let away = until("the agent to miss its manager", || {
            // Between two looks of the agent, and while it sends the message, the clock stands still.
            ahead += 130;
            set_clock(&site, ahead);
            site.server.stderr.line(" on port ");
            sink.deliveries.try_recv().ok()
        });
        assert!(away.contains(r#""text":"no contact with manager main for "#), "{away}");
        assert!(away.contains(r#", says attic","count":1,"#), "{away}");
        set_clock(&site, 0);
        if is_killed {
            manager = site.serve(&[])
        } else {
            signal(&manager, "-CONT")
        }
        let back = until("the manager to be back", || sink.deliveries.try_recv().ok());
        assert!(back.contains(r#""text":"manager main is back after "#), "{back}");
    }
}
