//! Tests agents that connect to the manager, including after link failures and restarts of either
//! side. A rejected agent is logged once.

use std::fs;

use super::{INTERVAL, LISTEN, dialled, dials_in, times, welcome_a_guest};
use crate::support::{Meddler, Running, Site, Step, Trick, Way, own_loopback, program, run, until};

/// Starts an agent that dials in through this link.
fn start_dialling(site: &Site, data: &str, key_file: &str, to: &Meddler) -> Running {
    let to = to.addr.to_string();
    let mut agent = site.agent_with(data, &["--key-file", key_file, "--manager", &to]);
    let first = agent.stdout.line("");
    assert_eq!(first, "not listening: this agent connects to its managers");
    agent
}

fn keyed(interval: &str) -> String {
    format!(r#"{interval},"key_file":"master.key""#)
}

/// Steps that each cut the link in the middle of a line, up or down.
fn cuts() -> Vec<Step> {
    let cut = |(way, line)| Step { way, line, trick: Trick::Truncate };
    [(Way::Up, 1), (Way::Up, 4), (Way::Down, 3), (Way::Up, 2), (Way::Up, 30), (Way::Down, 5)]
        .map(cut)
        .to_vec()
}

#[test]
fn an_agent_that_dials_in_is_monitored_like_any_other() {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--agent", "attic"]);
    site.keygen(&["--agent", "cellar"]);
    let mut cellar =
        site.agent_with("cellar", &[&LISTEN[..], &["--key-file", "cellar.key"]].concat());
    let agents = [dials_in("attic", None), dialled("cellar", cellar.listening(), None)];
    site.fleet_of(&agents, &keyed(INTERVAL), 2);
    let mut manager = site.serve(&["--listen", &format!("{}:0", own_loopback())]);
    let at = manager.listening();
    let link = Meddler::start(at, cuts());
    let mut attic = start_dialling(&site, "attic", "attic.key", &link);
    for n in 0..cuts().len() {
        link.over(n);
    }
    for name in ["attic", "cellar"] {
        site.grows(name, 5);
    }
    for _ in 0..2 {
        manager.stderr.line("closed by the agent within a line");
    }
    // The manager restarts, and both sides go on where they were.
    manager.kill();
    attic.stderr.line("closed by the manager");
    let mut manager = site.serve(&["--listen", &at.to_string()]);
    manager.stderr.line("agent attic connected");
    site.grows("attic", 5);
    // The same when the agent restarts.
    attic.kill();
    let mut attic = start_dialling(&site, "attic", "attic.key", &link);
    attic.stderr.line("of manager main loaded: 2 targets");
    manager.stderr.line("attic is back");
    site.grows("attic", 5);
    site.audited();
    until("a status in which nothing is pending or unknown", || {
        // An agent without a public address can't measure its line.
        let status =
            site.reading(&["status", "--json"]).replace(r#""line":{"state":"unknown""#, "");
        let is_settled =
            status.contains(r#""pending":false"#) && !status.contains(r#""pending":true"#);
        (is_settled && !status.contains(r#""state":"unknown""#)).then_some(())
    });
    site.keeps_secrets(&mut [&mut attic, &mut cellar, &mut manager]);
}

#[test]
fn a_revoked_agent_does_not_fall_back_to_the_default_key() {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--agent", "attic"]);
    let fleet = format!(
        r#"{{"agents":[{}],"defaults":{{{}}},"targets":[{{"name":"t0","address":"{}","agents":["attic"]}}]}}"#,
        dials_in("attic", None),
        keyed(INTERVAL),
        site.ports[0],
    );
    fs::write(site.path("fleet.json"), fleet).unwrap();
    let mut manager = site.serve(&LISTEN);
    manager.listening();
    let mut revoke = program("tcpmon-manager");
    revoke.args(["revoke", "attic", "--data"]).arg(site.path("manager"));
    run(&mut revoke).code(0).stdout_has("so it stays in");
    manager.kill();

    let mut manager = site.serve(&LISTEN);
    let link = Meddler::start(manager.listening(), Vec::new());
    let mut attic = start_dialling(&site, "attic", "attic.key", &link);
    attic.stderr.line("refused: authentication failed");
}

#[test]
fn a_pending_agent_is_logged_once_however_often_it_dials() {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--out", "others.key"]);
    for name in ["attic-pi", "cellar", "porch", "guest"] {
        site.keygen(&["--agent", name]);
    }
    site.keygen(&["--agent", "porch", "--master", "others.key", "--out", "stray.key"]);
    let agents =
        [dialled("cellar", site.ports[0], None), dials_in("porch", None), dials_in("guest", None)];
    site.fleet_of(&agents, &keyed(INTERVAL), 1);
    let mut manager = site.serve(&LISTEN);
    let at = manager.listening();
    let refused = [
        ("attic-pi.key", "attic-pi asks to join: it is not in the fleet file"),
        ("stray.key", "porch asks to join: its key is unknown"),
        ("cellar.key", "cellar asks to join: the fleet file has an address for it"),
    ];
    for (key_file, text) in refused {
        let link = Meddler::start(at, Vec::new());
        let mut agent = start_dialling(&site, key_file.trim_end_matches(".key"), key_file, &link);
        link.over(2);
        let line = agent.stderr.line("manager at");
        assert!(line.contains("refused: authentication failed; to join again, run "), "{line}");
        let text = format!("agent {text}");
        manager.stderr.line(&text);
        assert_eq!(times(&mut agent, "manager at"), 1);
        agent.kill();
        welcome_a_guest(&site, &mut manager, at);
    }
    let log = manager.stderr.seen();
    assert_eq!(log.matches("asks to join").count(), 3, "{log}");
    // An agent that belongs to the fleet still gets in.
    let link = Meddler::start(at, Vec::new());
    let _porch = start_dialling(&site, "porch", "porch.key", &link);
    manager.stderr.line("agent porch connected");
}

#[test]
fn a_second_process_of_a_connected_agent_is_refused() {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--agent", "attic"]);
    site.fleet_of(&[dials_in("attic", None)], &keyed(INTERVAL), 1);
    let mut manager = site.serve(&LISTEN);
    let link = Meddler::start(manager.listening(), Vec::new());
    let mut first = start_dialling(&site, "first", "attic.key", &link);
    site.grows("attic", 2);
    let mut second = start_dialling(&site, "second", "attic.key", &link);
    let line = second.stderr.line("manager at");
    assert!(line.contains("another process of that name is connected"), "{line}");
    manager.stderr.line("attic asks to join: another process");
    site.grows("attic", 2);
    first.stderr.has_times("main connected", 1);
    assert_eq!(times(&mut second, "main connected"), 0);
}
