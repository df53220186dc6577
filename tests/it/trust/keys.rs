//! Tests mismatched, replaced, removed and misused keys: which peers get a session, and which side
//! reports the reason for a rejection.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};

use tcpmon::testing::{Opening, Side, parse_file};

use super::{INTERVAL, LISTEN, dialled, dials_in, times, welcome_a_guest};
use crate::support::{Meddler, Peer, Proxy, Running, Site, Way, own_loopback};

/// The only answer to a peer with a wrong key.
const UNAUTHENTIC_BYE: &str = r#"{"msg":"bye","text":"authentication failed"}"#;

/// Keys of two sides that do not match: the agent's name, its key file, the manager's key file for
/// it, and the reason that the agent logs when the manager dials.
type Mismatch = (&'static str, Option<&'static str>, Option<&'static str>, &'static str);

const MISMATCHES: [Mismatch; 3] = [
    ("other", Some("stray.key"), Some("master.key"), "which is not known here"),
    ("bare", None, Some("master.key"), "has a key, but this side has none"),
    ("keyed", Some("keyed.key"), None, "has no key, but this side has one"),
];

/// A site with the key files of [`MISMATCHES`].
fn site_with_keys() -> Site {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--out", "others.key"]);
    let stray = ["--agent", "other", "--master", "others.key"];
    site.keygen(&[&stray[..], &["--out", "stray.key"]].concat());
    site.keygen(&["--agent", "keyed"]);
    site
}

/// Starts an agent with this key file, if any.
fn agent(site: &Site, name: &str, key_file: Option<&str>, args: &[&str]) -> Running {
    let mut args = args.to_vec();
    args.extend(["--name", name]);
    args.extend(key_file.iter().flat_map(|file| ["--key-file", file]));
    site.agent_with(name, &args)
}

/// Fails the test unless only openings, each with its own public key, and [`UNAUTHENTIC_BYE`] have
/// passed.
fn only_openings_passed(link: &Meddler) {
    let mut publics = Vec::new();
    for line in link.text().lines() {
        if line == UNAUTHENTIC_BYE {
            continue;
        }
        assert!(line.starts_with(r#"{"msg":"open""#), "{line}");
        let public = line.split(r#""public":"#).nth(1).unwrap().to_string();
        assert!(!publics.contains(&public), "{line}");
        publics.push(public);
    }
    assert!(publics.len() > 1);
}

#[test]
fn a_manager_with_a_wrong_key_gets_no_session() {
    let site = site_with_keys();
    let mut agents = Vec::new();
    let mut entries = Vec::new();
    for (name, own, theirs, _) in MISMATCHES {
        let mut agent = agent(&site, name, own, &LISTEN);
        let link = Meddler::start(agent.listening(), Vec::new());
        entries.push(dialled(name, link.addr, theirs));
        agents.push((agent, link));
    }
    site.fleet_of(&entries, INTERVAL, 1);
    let mut manager = site.serve(&[]);
    for ((name, _, _, why), (agent, link)) in MISMATCHES.iter().zip(&mut agents) {
        let port = link.over(2);
        let line = agent.stderr.line(&format!("from 127.0.0.1:{port}: "));
        assert!(line.contains(why), "{name}: {line}");
        only_openings_passed(link);
        assert_eq!(times(agent, "connected"), 0);
        assert_eq!(times(agent, "configuration"), 0);
    }
    for (name, ..) in MISMATCHES {
        manager.stderr.has_times(&format!("agent {name}:"), 1);
        let log = manager.stderr.seen();
        let of_agent = |line: &&str| line.contains(&format!("agent {name}:"));
        let lines: Vec<&str> = log.lines().filter(of_agent).collect();
        assert_eq!(lines.len(), 1, "{log}");
        assert!(lines[0].ends_with("refused: authentication failed"), "{log}");
        assert_eq!(site.results(name), 0);
    }
    let mut programs: Vec<&mut Running> = agents.iter_mut().map(|(agent, _)| agent).collect();
    programs.push(&mut manager);
    site.keeps_secrets(&mut programs);
}

#[test]
fn an_agent_with_a_wrong_key_gets_no_session() {
    let site = site_with_keys();
    site.keygen(&["--agent", "guest"]);
    let entry = |(name, _, theirs, _): Mismatch| dials_in(name, theirs);
    let mut entries = MISMATCHES.map(entry).to_vec();
    entries.push(dials_in("guest", Some("master.key")));
    site.fleet_of(&entries, INTERVAL, 1);
    let mut manager = site.serve(&LISTEN);
    let at = manager.listening();
    // The sides are swapped: here the manager logs what the agent would log.
    let whys = [MISMATCHES[0].3, MISMATCHES[2].3, MISMATCHES[1].3];
    for ((name, own, ..), why) in MISMATCHES.into_iter().zip(whys) {
        let link = Meddler::start(at, Vec::new());
        let mut agent = agent(&site, name, own, &["--manager", &link.addr.to_string()]);
        let line = agent.stderr.line("manager at ");
        assert!(line.contains("refused: authentication failed; to join again, run "), "{line}");
        link.over(2);
        only_openings_passed(&link);
        assert_eq!(times(&mut agent, "\n"), 1, "{}", agent.stderr.seen());
        let asks = format!("agent {name} asks to join: ");
        let line = manager.stderr.line(&asks);
        // The side that connects chooses the id of the key, so the manager does not log that id.
        let why = why.replace("which is not known here", "its key is unknown");
        assert!(line.contains(&why), "{line}");
        assert_eq!(times(&mut manager, &asks), 1);
        assert_eq!(site.results(name), 0);
        assert_eq!(times(&mut manager, &format!("agent {name} connected")), 0);
        agent.kill();
        welcome_a_guest(&site, &mut manager, at);
    }
}

/// Starts an agent with its own key file. Returns it and its address.
fn keyed(site: &Site, name: &str) -> (Running, SocketAddr) {
    keyed_at(site, name, own_loopback())
}

fn keyed_at(site: &Site, name: &str, host: Ipv4Addr) -> (Running, SocketAddr) {
    let key_file = format!("{name}.key");
    let listen = format!("{host}:0");
    let mut agent = agent(site, name, Some(&key_file), &["--listen", &listen]);
    let addr = agent.listening();
    (agent, addr)
}

/// Restarts attic at its address, as an agent reads its key file only when it starts.
fn restart(site: &Site, attic: &mut Running, at: SocketAddr) {
    attic.kill();
    *attic = agent(site, "attic", Some("attic.key"), &["--listen", &at.to_string()]);
}

/// Follows the steps of the manual: the agent gets the new key, the manager uses it, the agent
/// drops the old one. Another agent, cellar, never gets the new key.
#[test]
fn keys_rotate_without_gaps_and_the_old_key_stops_working() {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--out", "new.key"]);
    site.keygen(&["--out", "old.key"]);
    site.rekey("old.key", &["master.key"]);
    site.keygen(&["--agent", "attic"]);
    site.keygen(&["--agent", "cellar"]);
    // Behind proxies, two addresses would pass for two hosts, and only one would keep the loopback targets.
    let host = own_loopback();
    let (mut attic, attic_at) = keyed_at(&site, "attic", host);
    let (mut cellar, cellar_at) = keyed_at(&site, "cellar", host);
    let attic_link = Proxy::start(attic_at);
    let link = Proxy::start(cellar_at);
    let defaults = format!(r#"{INTERVAL},"key_file":"master.key""#);
    let agents = [dialled("attic", attic_link.addr, None), dialled("cellar", link.addr, None)];
    site.fleet_of(&agents, &defaults, 2);
    let mut manager = site.serve(&[]);
    site.grows("attic", 5);
    site.grows("cellar", 5);

    // attic gets both keys, as the master key file has both now.
    site.rekey("master.key", &["old.key", "new.key"]);
    site.keygen(&["--agent", "attic", "--out", "attic-both.key"]);
    let new_only = ["--agent", "attic", "--out", "attic-new.key"];
    site.keygen(&[&new_only[..], &["--master", "new.key"]].concat());
    site.rekey("attic.key", &["attic-both.key"]);
    restart(&site, &mut attic, attic_at);
    site.rekey("master.key", &["new.key", "old.key"]);
    // cellar has only the old key. The manager tries the new one, then the old one.
    link.cut();
    let line = cellar.stderr.line("connection from");
    assert!(line.contains("which is not known here"), "{line}");
    cellar.stderr.line("manager main connected");
    site.grows("cellar", 5);

    site.rekey("attic.key", &["attic-new.key"]);
    restart(&site, &mut attic, attic_at);
    attic.stderr.line("manager main connected");
    site.grows("attic", 5);
    site.rekey("master.key", &["new.key"]);
    manager.stderr.line("no contact with agent cellar: its key was removed");
    let refused = cellar.stderr.line("connection from");
    assert!(refused.contains("which is not known here"), "{refused}");
    manager.stderr.line("agent cellar: handshake with 127.0.0.1:");
    // The manager uses the old master key again, but attic does not accept it any more.
    site.rekey("master.key", &["old.key"]);
    let refused = attic.stderr.line("connection from");
    assert!(refused.contains("which is not known here"), "{refused}");
    manager.stderr.line("cellar is back");
    site.rekey("master.key", &["new.key", "old.key"]);
    manager.stderr.line("attic is back");
    site.audited();
    for lines in site.stored().values() {
        assert!(!lines.iter().any(|line| line.contains(r#""event":"gap""#)));
    }
    assert_eq!(times(&mut attic, "authentication failed"), 0);
    site.keeps_secrets(&mut [&mut attic, &mut cellar, &mut manager]);
}

#[test]
fn an_agent_cannot_pose_as_another_with_its_own_key() {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--agent", "attic"]);
    site.keygen(&["--agent", "cellar"]);
    let defaults = format!(r#"{INTERVAL},"key_file":"master.key""#);
    let agents = [dials_in("attic", None), dials_in("cellar", None)];
    site.fleet_of(&agents, &defaults, 1);
    let mut manager = site.serve(&LISTEN);
    let at = manager.listening().to_string();
    let dial = |data: &str, key_file: &str| {
        site.agent_with(data, &["--key-file", key_file, "--manager", &at])
    };
    let mut cellar = dial("house", "cellar.key");
    site.grows("cellar", 2);
    // Somebody uses attic's key with cellar's name while cellar is connected.
    let key = fs::read(site.path("attic.key")).unwrap();
    let key = parse_file(&key).unwrap().remove(0);
    let named = "cellar".parse().unwrap();
    let opening = Opening::new(Side::Dialler, Some(&named), Some(key), [1; 32]);
    let mut thief = Peer::connect(at.parse().unwrap());
    thief.send(opening.line.as_bytes());
    assert_eq!(thief.line().unwrap(), UNAUTHENTIC_BYE);
    assert!(thief.closed());
    let line = manager.stderr.line("agent cellar asks to join");
    assert!(line.contains("its key is unknown"), "{line}");
    site.grows("cellar", 2);
    assert_eq!(times(&mut manager, "agent cellar connected"), 1);
    assert_eq!(times(&mut manager, "no contact with agent cellar"), 0);
    cellar.kill();
    manager.stderr.line("no contact with agent cellar");
    let before = site.results("cellar");
    // An agent runs on cellar's data directory, and so with its id, but with attic's key.
    let mut attic = dial("house", "attic.key");
    let line = attic.stderr.line("closed the session: agent cellar has the same id, ");
    let why = "one agent under two names";
    assert!(line.contains(why), "{line}");
    manager.stderr.line(why);
    attic.kill();
    assert_eq!((site.results("attic"), site.results("cellar")), (0, before));
}

/// Sends once more what the dialler sent on a recorded connection. Returns the answer.
fn replayed(link: &Meddler, to: SocketAddr) -> String {
    let mut peer = Peer::connect(to);
    let lines = link.lines(0, Way::Up, 4);
    peer.send(&lines.concat());
    let mut answer = String::new();
    while let Some(line) = peer.line() {
        answer += &(line + "\n");
    }
    answer
}

#[test]
fn a_replayed_session_is_rejected() {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--agent", "attic"]);
    site.keygen(&["--agent", "cellar"]);
    let (mut attic, attic_at) = keyed(&site, "attic");
    let link = Meddler::start(attic_at, Vec::new());
    let defaults = format!(r#"{INTERVAL},"key_file":"master.key""#);
    let agents = [dialled("attic", link.addr, None), dials_in("cellar", None)];
    site.fleet_of(&agents, &defaults, 1);
    let mut manager = site.serve(&LISTEN);
    let at = manager.listening();
    let inward = Meddler::start(at, Vec::new());
    let to = inward.addr.to_string();
    let mut cellar = agent(&site, "cellar", Some("cellar.key"), &["--manager", &to]);
    site.grows("attic", 2);
    site.grows("cellar", 2);
    let answer = replayed(&link, attic_at);
    assert!(answer.trim_end().ends_with(UNAUTHENTIC_BYE), "{answer}");
    assert_eq!(answer.lines().count(), 2, "{answer}");
    let line = attic.stderr.line("connection from");
    assert!(line.contains("its hello can't be decrypted"), "{line}");
    // A manager rejects it too, even when the recorded session is over.
    cellar.kill();
    manager.stderr.line("no contact with agent cellar");
    let answer = replayed(&inward, at);
    assert!(answer.trim_end().ends_with(UNAUTHENTIC_BYE), "{answer}");
    assert_eq!(answer.lines().count(), 2, "{answer}");
    let line = manager.stderr.line("agent cellar asks to join");
    assert!(line.contains("its hello can't be decrypted"), "{line}");
    assert_eq!(times(&mut attic, "connected from"), 1);
    assert_eq!(times(&mut manager, "agent cellar connected"), 1);
}
