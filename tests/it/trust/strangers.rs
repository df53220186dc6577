//! Tests unauthenticated links and the escaping of untrusted text. Outside loopback, a link without
//! a key requires `--insecure`, which logs a warning.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

use tcpmon::model::{Id, Wall};
use tcpmon::testing::{Hello, LocalEndpoint, Message, Role, channel};

use super::{INTERVAL, LISTEN, dialled, dials_in, times};
use crate::support::{Peer, Running, SCRIPT_TIMEOUT, Site, manager, program, run, until};

/// Clears the screen, reverses the reading direction, and forges a line.
const HOSTILE: &str = "\u{1b}[2J\u{202e}olleh\r\nforged";
const ESCAPED: &str = r"\x1b[2J\u{202e}olleh\x0d\x0aforged";

#[test]
fn links_beyond_loopback_need_a_key_or_insecure() {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--agent", "attic"]);
    let both = ["--insecure", "--key-file", "attic.key"];
    site.agent_with("attic", &both)
        .finish()
        .code(2)
        .stderr_has("--insecure: this agent has a key, and never connects without it");
    let far = ["--manager", "192.0.2.7:1"];
    site.agent_with("attic", &far)
        .finish()
        .code(2)
        .stderr_has("--manager 192.0.2.7:1: a non-loopback link needs a key");

    site.fleet_of(&[dials_in("attic", None)], INTERVAL, 1);
    let mut warned = site.serve(&["--listen", "0.0.0.0:0", "--insecure"]);
    warned.stderr.line("--insecure: links have no keys");
    warned.listening();
    drop(warned);

    let attic = [dials_in("attic", Some("master.key"))];
    site.fleet_of(&attic, INTERVAL, 1);
    let mut keyed = site.serve(&["--listen", "0.0.0.0:0"]);
    keyed.listening();
    assert_eq!(times(&mut keyed, "insecure"), 0);
    let fleet = r#"{"agents":[{"name":"a","address":"192.0.2.7:1"}]}"#;
    std::fs::write(site.path("far.json"), fleet).unwrap();
    run(program("tcpmon-manager").arg("validate").arg(site.path("far.json")))
        .code(1)
        .stderr_has("192.0.2.7 is not a loopback address, so the link needs a key");
}

/// Checks that a program has logged [`HOSTILE`] at least `at_least` times, and always escaped.
fn shown_escaped(program: &mut Running, at_least: usize) {
    let log = until("hostile text", || {
        let log = program.stderr.seen();
        (log.matches(ESCAPED).count() >= at_least).then_some(log)
    });
    assert!(!log.contains(['\u{1b}', '\u{202e}', '\r']), "{log:?}");
    assert!(!log.lines().any(|line| line.starts_with("forged")), "{log}");
}

/// A peer that the programs dial, played by the test.
struct Dialled {
    listener: TcpListener,
    addr: SocketAddr,
}

impl Dialled {
    fn new() -> Dialled {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap();
        Dialled { listener, addr }
    }

    fn next(&self) -> TcpStream {
        let (stream, _) = self.listener.accept().unwrap();
        stream.set_read_timeout(Some(SCRIPT_TIMEOUT)).unwrap();
        stream
    }

    /// Answers the first line of the next connection with this, and ignores all others.
    fn answer(&self, with: &str) {
        let mut reader = BufReader::new(self.next());
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        // The other side may have closed already.
        let _ = reader.get_mut().write_all(with.as_bytes());
        while reader.read_line(&mut line).unwrap_or(0) > 0 {}
    }

    /// Greets the next connection as an agent, and says goodbye with this text.
    fn greet(&self, text: &str) {
        let me = LocalEndpoint {
            identity: &manager(7),
            role: Role::Agent,
            name: &"attic".parse().unwrap(),
            instance: Id(1),
        };
        let greeted = channel::accept_handshake(self.next(), &me, |_| Ok(None), |_, _, _| Ok(()));
        greeted.unwrap().0.refuse(text);
    }

    /// Sends back all that comes on the next connection. Returns it.
    fn mirror(&self) -> String {
        let mut reader = BufReader::new(self.next());
        let mut said = String::new();
        loop {
            let start = said.len();
            if reader.read_line(&mut said).unwrap_or(0) == 0 {
                return said;
            }
            let _ = reader.get_mut().write_all(&said.as_bytes()[start..]);
        }
    }
}

fn bye() -> String {
    let text = HOSTILE.to_string();
    Message::Bye { text }.line()
}

#[test]
fn a_manager_escapes_text_from_strangers() {
    let site = Site::new(1);
    let stranger = Dialled::new();
    let agents = [dialled("attic", stranger.addr, None), dials_in("porch", None)];
    site.fleet_of(&agents, INTERVAL, 1);
    let mut manager = site.serve(&LISTEN);
    let at = manager.listening();
    stranger.answer(&bye());
    manager.stderr.line("no contact with agent attic: handshake with 127.0.0.1:");
    stranger.answer(&format!("{HOSTILE}\n"));
    manager.stderr.line("expected an opening: not JSON");
    stranger.greet(HOSTILE);
    manager.stderr.line("agent attic: the agent closed the session: ");
    shown_escaped(&mut manager, 2);
    let no_opening = ": expected an opening";
    for (said, why) in [
        (bye(), ": refused: "),
        (format!("{HOSTILE}\n"), no_opening),
        ("\u{1b}]0;x\u{7}\n".to_string(), no_opening),
    ] {
        let mut peer = Peer::connect(at);
        peer.send(said.as_bytes());
        assert!(peer.closed());
        let line = manager.stderr.line("connection from 127.0.0.1:");
        assert!(line.contains(why), "{line}");
    }
    shown_escaped(&mut manager, 3);
    assert!(!manager.stderr.seen().contains('\u{7}'));
    assert!(manager.alive());
}

#[test]
fn an_agent_escapes_text_from_strangers() {
    let site = Site::new(1);
    let stranger = Dialled::new();
    let to = stranger.addr.to_string();
    let mut agent = site.agent_with("attic", &[&LISTEN[..], &["--manager", &to]].concat());
    let at = agent.listening();
    stranger.answer(&bye());
    agent.stderr.line("refused: ");
    let mut peer = Peer::connect(at);
    peer.send(bye().as_bytes());
    assert!(peer.closed());
    agent.stderr.line("refused: ");
    let mut peer = Peer::greet(at, 1, 1);
    peer.send(bye().as_bytes());
    assert!(peer.closed());
    agent.stderr.line("closed the session: ");
    let mut peer = Peer::connect(at);
    peer.send(format!("{HOSTILE}\n").as_bytes());
    assert!(peer.closed());
    agent.stderr.line("expected an opening: not JSON");
    shown_escaped(&mut agent, 3);
}

#[test]
fn a_peer_that_echoes_every_line_is_rejected() {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--agent", "attic"]);
    let (to_manager, to_agent) = (Dialled::new(), Dialled::new());
    let to = to_agent.addr.to_string();
    let args = ["--key-file", "attic.key", "--manager", &to];
    let mut agent = site.agent_with("attic", &args);
    let attic = [dialled("attic", to_manager.addr, Some("master.key"))];
    site.fleet_of(&attic, INTERVAL, 1);
    let mut manager = site.serve(&[]);
    for (mirror, program) in [(&to_manager, &mut manager), (&to_agent, &mut agent)] {
        let said = mirror.mirror();
        program.stderr.line("its hello can't be decrypted");
        let lines: Vec<&str> = said.lines().collect();
        assert_eq!(lines.len(), 3, "{said}");
        assert!(!lines[1].contains('{'), "{said}");
        assert_eq!(lines[2], r#"{"msg":"bye","text":"authentication failed"}"#);
        assert_eq!(times(program, " connected"), 0);
        assert!(program.alive());
    }
}

/// On a link without a key anybody who can connect may read. But nobody can pose as a manager by
/// its id alone.
#[test]
fn managers_without_keys_cannot_pose_as_each_other() {
    let site = Site::new(1);
    let mut agent = site.agent_with("attic", &LISTEN);
    let at = agent.listening();
    let main = Peer::greet(at, 1, 1);
    let hello = Hello::new(Role::Manager, manager(1).id, "m1".parse().unwrap(), Id(1), Wall(0));
    let mut thief = Peer::introduce_as(at, None, &manager(2), &hello);
    let answer = thief.line().unwrap();
    assert!(answer.contains("is not its own"), "{answer}");
    assert!(thief.closed());
    agent.stderr.line("is not its own");
    assert_eq!(times(&mut agent, "replaced by a newer connection"), 0);
    drop(main);
}
