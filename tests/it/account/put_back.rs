//! Tests an agent whose virtual machine is rolled back to a snapshot that includes its memory.
//!
//! The agent resumes unaware of the rollback, but its manager has records from after the snapshot.
//! No virtual machine is needed: the test suspends the agent, continues its run with a stand-in
//! that has the same identity, and then resumes the agent.

use std::fs;
use std::process::Command;

use tcpmon::model::record::{Body, Record};
use tcpmon::model::{Epoch, Id, Wall};
use tcpmon::testing::{EpochRange, Hello, Identity, Message, Role, SkipReason, Status, parse_file};

use crate::support::{Account, Peer, Proxy, Running, Site, own_loopback, run, segments};

/// Records that the agent has made after the snapshot, and does not know any more.
const FORGOTTEN: u64 = 2_000;

/// Stops a program with `STOP`, or lets it go on with `CONT`.
fn signal(program: &Running, name: &str) {
    run(Command::new("kill").args([&format!("-{name}"), &program.pid().to_string()])).code(0);
}

/// The records of the agent's only run, as it has them on disk.
fn spool(site: &Site) -> (Epoch, Vec<String>) {
    let segments = segments(&site.path("alpha/spool"));
    let name = segments[0].file_name().unwrap().to_string_lossy().into_owned();
    let text: String = segments.iter().map(|path| fs::read_to_string(path).unwrap()).collect();
    let lines = text.split_inclusive('\n').filter(|line| line.starts_with("{\"seq\":"));
    let lines = lines.filter(|line| line.ends_with('\n')).map(str::to_string);
    (name.split('-').nth(1).unwrap().parse().unwrap(), lines.collect())
}

/// Connects as the agent, and continues its run until the manager has acknowledged everything.
fn stand_in(site: &Site, manager: std::net::SocketAddr) {
    let (epoch, lines) = spool(site);
    let seq = |line: &str| Record::parse(line.as_bytes()).unwrap().seq;
    let last = seq(lines.last().unwrap());
    let key = parse_file(&fs::read(site.path("alpha.key")).unwrap()).unwrap().remove(0);
    let identity = fs::read_to_string(site.path("alpha/id")).unwrap();
    let identity: Identity = identity.trim_end().parse().unwrap();
    let name = "alpha".parse().unwrap();
    let hello = Hello::new(Role::Agent, identity.id, name, Id(1), Wall(0));
    let mut peer = Peer::introduce_as(manager, Some(key), &identity, &hello);
    peer.hear(|m| matches!(m, Message::Hello(..)));
    let epochs = vec![EpochRange { epoch, first: 1, last }];
    let status = Some(Status { epochs, ..Status::default() });
    peer.say(&Message::Beat { at: Wall(0), status: status.map(Box::new) });
    let Message::Resume(cursors) = peer.hear(|m| matches!(m, Message::Resume(_))) else {
        unreachable!("a resume was heard");
    };
    peer.say(&Message::Epoch(epoch));
    for line in lines.iter().filter(|line| seq(line) > cursors[0].seq) {
        peer.send(line.as_bytes());
    }
    let at = Record::parse(lines.last().unwrap().as_bytes()).unwrap().at;
    for seq in last + 1..=last + FORGOTTEN {
        let target = "alpha-0".parse().unwrap();
        let body = Body::Skip { target, count: 1, why: SkipReason::Busy };
        let mut line = String::new();
        Record { seq, at, body }.write(&mut line);
        peer.send(line.as_bytes());
    }
    peer.hear(|m| matches!(m, Message::Ack { seq, .. } if *seq == last + FORGOTTEN));
}

#[cfg(unix)]
#[test]
fn an_agent_that_is_put_back_with_its_memory_loses_no_result() {
    let site = Site::new(1);
    let account = Account::start(&["alpha"]);
    site.keygen(&[]);
    site.keygen(&["--agent", "alpha"]);
    let unused = site.ports[0];
    account.fleet(&site, &[("alpha", unused)], 4);
    let fleet = fs::read_to_string(site.path("fleet.json")).unwrap();
    let dials_in = r#""dials_in":true,"key_file":"master.key""#;
    let fleet = fleet.replace(&format!(r#""address":"{unused}""#), dials_in);
    fs::write(site.path("fleet.json"), fleet).unwrap();
    // The stand-in sends no keepalives, so it can't wait a minute for its last acknowledgement.
    let mut manager = site.serve(&["--listen", &format!("{}:0", own_loopback()), "--flush", "1s"]);
    let at = manager.listening();
    let proxy = Proxy::start(at);
    let to = proxy.addr.to_string();
    let agent = site.agent_with("alpha", &["--key-file", "alpha.key", "--manager", &to]);
    account.comes("alpha", 40);
    signal(&agent, "STOP");
    proxy.cut();
    manager.stderr.line("no contact with agent alpha");
    stand_in(&site, at);
    manager.stderr.line("no contact with agent alpha");
    signal(&agent, "CONT");
    account.comes("alpha", 40);
    account.holds(&site);
    // The same after both were started again.
    manager.kill();
    let _manager = site.serve(&["--listen", &at.to_string()]);
    account.comes("alpha", 40);
    account.holds(&site);
    let audit = site.audit_of("manager");
    assert!(audit.contains("\"ok\":true"), "{audit}");
}
