//! Tests `revoke`: an agent that obeys stops probing, and one that does not is disconnected. Nothing
//! that it sends after that is stored.

use tcpmon::model::record::Body;
use tcpmon::model::{Id, Wall};
use tcpmon::testing::{EpochRange, Hello, Message, Role, Status};

use super::hostile::{epoch, key_of, record};
use super::{INTERVAL, LISTEN};
use crate::support::{Peer, Running, Site, manager, program, run, run_with, until};

/// `tcpmon-manager invite` or `revoke`. Returns what it prints.
fn command(site: &Site, word: &str, name: &str) -> String {
    let mut command = program("tcpmon-manager");
    let done = run(command.args([word, name, "--data"]).arg(site.path("manager")));
    done.code(0).stdout.clone()
}

/// Has an agent join the manager. Its key is in `NAME/manager.key` then.
fn join(site: &Site, name: &str) {
    let invited = command(site, "invite", name);
    let line = invited.split('\'').nth(1).expect("an invitation");
    let mut command = program("tcpmon-agent");
    command.args(["join", line, "--no-run", "--data"]).arg(site.path(name));
    run(&mut command).code(0);
}

/// A manager with its built-in agent.
fn serve(site: &Site) -> Running {
    let text =
        format!(r#"{{"defaults":{{{INTERVAL}}},"local":true,"targets":["t0 {}"]}}"#, site.ports[0]);
    std::fs::write(site.path("fleet.json"), text).unwrap();
    let serving = site.serve(&LISTEN);
    site.grows("local", 1);
    serving
}

#[test]
fn a_revoked_agent_stops_probing() {
    let site = Site::new(1);
    let mut serving = serve(&site);
    join(&site, "attic");
    let mut attic = site.agent_with("attic", &[]);
    site.grows("attic", 2);
    command(&site, "revoke", "attic");
    serving.stderr.line("attic was removed from the fleet: it has stopped probing");
    attic.stderr.line("of manager main applied: 0 targets");
    attic.stderr.line("refused: ");
}

#[test]
fn a_revoked_agent_keeps_only_the_targets_that_have_no_other_agent() {
    let site = Site::new(1);
    let serving = serve(&site);
    join(&site, "attic");
    let status = |target, text| site.reading_until(&["status", target], text);
    let add = |name: &str, setting: &str| {
        let target = format!("{name}={}", site.ports[0]);
        site.reading(&["add", &target, "--set", setting])
    };
    add("own", "agents=attic");
    add("both", "agents=attic,local");
    command(&site, "revoke", "attic");
    status("t0", "probed by local, because");
    status("both", "probed by local, because");
    status("own", "probed by attic, because");
    run_with(&mut site.manager(&[]), "4\n").stdout_has("attic is revoked: invite it again");

    drop(serving);
    let mut serving = site.serve(&LISTEN);
    serving.listening();
    assert!(site.reading(&["status", "t0"]).contains("probed by local, because"));
    join(&site, "attic");
    status("both", "probed by attic, local, because");
}

/// The test plays an agent that ignores what its manager says.
#[test]
fn a_revoked_agent_that_does_not_obey_is_cut_and_nothing_more_is_stored() {
    let site = Site::new(1);
    let mut serving = serve(&site);
    let at = serving.listening();
    join(&site, "attic");
    let identity = manager(66);
    let hello = Hello::new(Role::Agent, identity.id, "attic".parse().unwrap(), Id(1), Wall(0));
    let key = key_of(&site, "attic/manager.key");
    let mut attic = Peer::introduce_as(at, Some(key), &identity, &hello);
    attic.hear(|m| matches!(m, Message::Hello(..)));
    let range = EpochRange { epoch: epoch(0), first: 1, last: 40 };
    let status = Some(Status { epochs: vec![range], ..Status::default() });
    attic.say(&Message::Beat { at: Wall(0), status: status.map(Box::new) });
    attic.hear(|m| matches!(m, Message::Resume(_)));
    attic.say(&Message::Epoch(epoch(0)));
    let mut send = |numbers: std::ops::RangeInclusive<u64>| {
        let start = |seq| record(seq, Body::Start { version: "9".to_string() });
        attic.send(numbers.map(start).collect::<String>().as_bytes());
    };
    let stored = || site.stored().get("attic").map_or(0, Vec::len);
    send(1..=20);
    until("the first records", || (stored() == 20).then_some(()));
    command(&site, "revoke", "attic");
    send(21..=40);
    assert!(attic.closed());
    assert_eq!(stored(), 20);
    serving.stderr.line("attic was removed from the fleet: it may still be probing");
}
