//! Tests that a target that can't be checked is reported once, unless it is muted.

use std::fs;

use super::alerts::{fleet, noted, ops, subjects};
use super::support::{Running, Site, program};

#[cfg(unix)]
#[test]
fn targets_that_the_agent_may_not_probe_are_reported_once_and_again_when_they_work() {
    let site = Site::new(1);
    let mut server = Running::start(program("tcpmon-server").args(["--listen", "127.0.0.1:0"]));
    let port = server.listening().port();
    let denying = ["--listen", "127.0.0.1:0", "--name", "a", "--deny", "127.0.0.0/8"];
    let mut agent = site.agent_with("a", &denying);
    let at = agent.listening();
    let targets = ["db", "lab", "web"]
        .map(|name| format!(r#"{{"name":"{name}","address":"localhost:{port}","family":"4"}}"#));
    fleet(&site, &[("a", at)], &targets.join(","), &ops(""));
    let text = fs::read_to_string(site.path("fleet.json")).unwrap();
    let muted = r#"{"maintenance":[{"targets":["lab"],"from":"2020-01-01T00:00Z","to":"2099-01-01T00:00Z"}],"#;
    fs::write(site.path("fleet.json"), text.replacen('{', muted, 1)).unwrap();

    let manager = site.serve(&[]);
    assert_eq!(subjects(&site, 1), ["a cannot check targets"]);
    let message = fs::read_to_string(site.path("got")).unwrap();
    assert!(message.contains(r#""kind":"agent","agent":"a""#), "{message}");
    assert!(
        message.contains("agent a cannot check db, web: 127.0.0.1 is within --deny"),
        "{message}"
    );
    let status = site.reading(&["status"]);
    assert!(status.contains("cannot check 2 targets: 127.0.0.1 is within --deny"), "{status}");
    agent.stderr.text(": cannot check: ");

    // The next manager remembers what the receiver knows.
    noted(&site, 1);
    drop((manager, agent));
    let (_agent, at) = site.agent("a", "127.0.0.1:0");
    fleet(&site, &[("a", at)], &[&*targets[0], &*targets[2]].join(","), &ops(""));
    let _manager = site.serve(&[]);
    assert_eq!(subjects(&site, 2), ["a cannot check targets", "a monitoring again"]);
    let messages = fs::read_to_string(site.path("got")).unwrap();
    assert!(messages.contains("monitoring of db, web resumed after "), "{messages}");
}
