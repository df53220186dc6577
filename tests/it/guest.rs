//! Tests that probes close connections gracefully: servers receive the expected closing commands
//! and never a reset.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use tcpmon::model::record::{Body, Record};
use tcpmon::model::{ProbeSettings, Target};
use tcpmon::testing::{Preset, Script, agent_config_json, mysql_login, mysql_packet};

use super::support::{Peer, Running, SCRIPT_TIMEOUT, own_loopback, program, until, verdict};

/// An agent that probes a listener of the test.
struct Guest {
    host: TcpListener,
    agent: Running,
    peer: Peer,
    _dir: tempfile::TempDir,
}

impl Guest {
    /// Without a preset, only connects, five times a second. With one, probes once, and waits for as
    /// long as the test takes to answer.
    fn start(preset: Option<Preset>) -> Guest {
        let host = TcpListener::bind((own_loopback(), 0)).unwrap();
        let address = host.local_addr().unwrap().to_string().parse().unwrap();
        let interval = if preset.is_some() { SCRIPT_TIMEOUT } else { Duration::from_millis(200) };
        let steps = preset.map_or_default(|preset| preset.steps());
        let terms = ProbeSettings {
            script: Script { steps },
            interval,
            timeout: interval,
            ..ProbeSettings::default()
        };
        let target = Target::new("host".parse().unwrap(), address, terms);
        let dir = tempfile::tempdir().unwrap();
        let mut command = program("tcpmon-agent");
        command.args(["--listen", "127.0.0.1:0", "--data"]).arg(dir.path());
        let mut agent = Running::start(&mut command);
        let mut peer = Peer::greet(agent.listening(), 1, 1);
        assert!(verdict(&peer.configure(1, 1, false, &agent_config_json(&[target]))).is_ok());
        Guest { host, agent, peer, _dir: dir }
    }

    fn arrives(&self) -> TcpStream {
        self.host.accept().unwrap().0
    }

    /// The next result: the failure's text, or nothing.
    fn result(&mut self) -> String {
        loop {
            let record = Record::parse(self.peer.record().as_bytes()).unwrap();
            if let Body::Result(sample) = record.body {
                return sample.failure.map_or_default(|failure| failure.text);
            }
        }
    }
}

/// All that still comes.
fn rest(mut visit: TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    visit.read_to_end(&mut bytes).expect("no reset");
    bytes
}

/// The next packet of a MySQL client.
fn packet(visit: &mut TcpStream) -> Vec<u8> {
    let mut bytes = vec![0; 4];
    visit.read_exact(&mut bytes).expect("a packet");
    bytes.resize(4 + usize::from(bytes[0]), 0);
    visit.read_exact(&mut bytes[4..]).expect("a whole packet");
    bytes
}

#[test]
fn a_late_greeting_is_answered_and_holds_up_no_probe() {
    let mut guest = Guest::start(None);
    let mut visit = guest.arrives();
    // The server greets nobody before the next one is there.
    for _ in 0..20 {
        let next = guest.arrives();
        visit.write_all(b"220 mx ESMTP\r\n").unwrap();
        let heard = rest(visit);
        assert_eq!(guest.result(), "");
        if heard == b"QUIT\r\n" {
            return;
        }
        assert_eq!(heard, b"", "before it is known that the server greets");
        visit = next;
    }
    panic!("{} does not answer the greeting", guest.agent.pid());
}

const GREETING: &[u8] = b"\x0a9.7.4\0numb12345678\0\xff\xff\x21";

#[test]
fn a_plain_target_on_a_mysql_port_gets_a_whole_handshake() {
    let mut guest = Guest::start(None);
    let login = mysql_packet(1, &mysql_login("", false));
    // Until the agent knows that the server greets, it may leave before the greeting.
    let mut visit = until("a visit that waits for the greeting", || {
        let mut visit = guest.arrives();
        visit.write_all(&mysql_packet(0, GREETING)).unwrap();
        assert_eq!(guest.result(), "");
        matches!(visit.peek(&mut [0]), Ok(1)).then_some(visit)
    });
    assert_eq!(packet(&mut visit), login);
    visit.write_all(&mysql_packet(2, b"\xfecaching_sha2_password\0")).unwrap();
    assert_eq!(packet(&mut visit), mysql_packet(3, b""));
    visit.write_all(&mysql_packet(4, b"\0\0\0\x02\0\0\0")).unwrap();
    assert_eq!(rest(visit), mysql_packet(0, b"\x01"));
}

#[test]
fn the_mysql_preset_leaves_as_the_answer_to_its_login_asks() {
    let preset = Preset { user: Some("probe".to_string()), ..Preset::new("mysql") };
    for (answer, words) in [
        (&b"\0\0\0\x02\0\0\0"[..], mysql_packet(0, b"\x01")),
        (b"\xff\x15\x04#28000Access denied", Vec::new()),
    ] {
        let mut guest = Guest::start(Some(preset.clone()));
        let mut visit = guest.arrives();
        visit.write_all(&mysql_packet(0, GREETING)).unwrap();
        assert_eq!(packet(&mut visit), mysql_packet(1, &mysql_login("probe", false)));
        visit.write_all(&mysql_packet(2, answer)).unwrap();
        assert_eq!(rest(visit), words);
        assert_eq!(guest.result(), "");
    }
}

#[test]
fn a_refusal_that_comes_before_the_question_is_an_answer() {
    let mut guest = Guest::start(Some(Preset::new("redis")));
    let mut visit = guest.arrives();
    // Redis closes without reading, so the connection is reset.
    visit.write_all(b"-DENIED Redis is running in protected mode\r\n").unwrap();
    drop(visit);
    assert_eq!(guest.result(), "");
}
