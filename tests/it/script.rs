//! Tests how a real agent evaluates and times scripts against real listeners.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tcpmon::model::record::{Body, Record};
use tcpmon::model::{FailureKind, ProbeSettings, Sample, Target, Want};
use tcpmon::testing::{Expect, Preset, Script, Step, agent_config_json};

use super::support::{Peer, Running, SCRIPT_TIMEOUT, own_loopback, program, verdict};

/// A test server in this mode, and where it listens.
fn server(args: &[&str]) -> (Running, SocketAddr) {
    let mut command = program("tcpmon-server");
    command.args(["--quiet", "--listen", &format!("{}:0", own_loopback())]).args(args);
    let mut server = Running::start(&mut command);
    let addr = server.listening();
    (server, addr)
}

/// A target whose timeout is so long that only the server's answer decides the result.
fn target(name: &str, addr: SocketAddr, want: Want, steps: Vec<Step>) -> Target {
    Target::new(
        name.parse().unwrap(),
        addr.to_string().parse().unwrap(),
        ProbeSettings {
            want,
            script: Script { steps },
            interval: SCRIPT_TIMEOUT,
            timeout: SCRIPT_TIMEOUT,
            ..ProbeSettings::default()
        },
    )
}

fn send(text: &str) -> Step {
    Step::Send(text.as_bytes().to_vec())
}

fn expect(text: &str) -> Step {
    Step::Expect(Expect { anywhere: vec![text.as_bytes().to_vec()], ..Expect::default() })
}

/// The first result of each of these targets.
fn results(targets: &[Target]) -> Vec<Sample> {
    let dir = tempfile::tempdir().unwrap();
    let mut command = program("tcpmon-agent");
    command.args(["--listen", "127.0.0.1:0", "--data"]).arg(dir.path());
    let mut agent = Running::start(&mut command);
    let mut peer = Peer::greet(agent.listening(), 1, 1);
    let answer = peer.configure(1, 1, false, &agent_config_json(targets));
    assert!(verdict(&answer).is_ok(), "{answer:?}");
    let mut found: Vec<Option<Sample>> = vec![None; targets.len()];
    while found.iter().any(Option::is_none) {
        let record = Record::parse(peer.record().as_bytes()).unwrap();
        if let Body::Result(sample) = record.body {
            let at = targets.iter().position(|t| t.name == sample.target);
            found[at.unwrap()].get_or_insert(sample);
        }
    }
    found.into_iter().flatten().collect()
}

#[test]
fn a_target_is_up_if_it_answers_as_expected() {
    let (_banner, banner) = server(&["--mode", "banner", "--banner", "220 mx1 ready"]);
    let (_echo, echo) = server(&["--mode", "echo"]);
    let (_silent, silent) = server(&["--mode", "silent"]);
    let (_close, close) = server(&["--mode", "close"]);
    let hints = r"HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n";
    let chunks =
        r"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nwe\r\n5\r\nlcome\r\n0\r\n\r\n";
    let (_web, web) = server(&["--mode", "banner", "--banner", &format!("{hints}{chunks}")]);
    let status = Expect { start: vec![b"HTTP/1.1 200".to_vec()], ..Expect::default() };
    let page = vec![send("GET / HTTP/1.1\r\n\r\n"), Step::Expect(status), expect("welcome")];
    let (mut gone, refused) = server(&[]);
    gone.kill();
    let cases = [
        ("greets", banner, Want::Open, vec![expect("220 ")], "ok"),
        ("echoes", echo, Want::Open, vec![send("a\r\nb"), expect("\nb")], "ok"),
        ("web", web, Want::Open, page, "ok"),
        ("shut", refused, Want::Refused, vec![], "ok"),
        ("closed", refused, Want::Closed, vec![], "ok"),
        (
            "other",
            banner,
            Want::Open,
            vec![Step::Expect(Expect { start: vec![b"250 ".to_vec()], ..Expect::default() })],
            "mismatch: ADDR: expected \"250 \", got \"220 mx1 ready",
        ),
        (
            "mute",
            silent,
            Want::Open,
            vec![expect("220 ")],
            "timeout: ADDR: expected \"220 \", got nothing within",
        ),
        (
            "leaves",
            close,
            Want::Open,
            vec![expect("220 ")],
            "closed: ADDR: expected \"220 \", the connection closed",
        ),
        ("open", echo, Want::Refused, vec![], "mismatch: connect to ADDR: open, expected refused"),
        ("gone", refused, Want::Open, vec![], "refused: connect to ADDR: refused"),
    ];
    let mut targets: Vec<Target> = cases
        .iter()
        .map(|(name, addr, want, steps, _)| target(name, *addr, *want, steps.clone()))
        .collect();
    let mute = targets.iter_mut().find(|target| target.name.as_str() == "mute").unwrap();
    Arc::make_mut(&mut mute.settings).timeout = Duration::from_millis(500);
    for ((name, addr, _, _, expected), sample) in cases.iter().zip(results(&targets)) {
        let found = match &sample.failure {
            None => "ok".to_string(),
            Some(failure) => format!("{}: {}", failure.why.as_str(), failure.text),
        };
        let expected = expected.replace("ADDR", &addr.to_string());
        assert!(found.starts_with(&expected), "{name}: {found}");
    }
}

#[test]
fn a_record_has_the_time_of_each_phase() {
    let (_banner, banner) = server(&["--mode", "banner", "--delay", "50ms"]);
    let (_plain, plain) = server(&[]);
    let (mut gone, refused) = server(&[]);
    gone.kill();
    let localhost = Target {
        address: format!("localhost:{}", plain.port()).parse().unwrap(),
        ..target("named", plain, Want::Open, vec![])
    };
    let all = results(&[
        target("script", banner, Want::Open, vec![expect("\n")]),
        target("plain", plain, Want::Open, vec![]),
        target("refused", refused, Want::Open, vec![]),
        localhost,
    ]);
    let [script, plain, refused, named] = &all[..] else {
        panic!("{all:?}");
    };
    let phases = script.phases;
    assert!(script.ok(), "{script:?}");
    let (first, matched) = (phases.first_byte.unwrap(), phases.matched.unwrap());
    // The server's delay may begin before the agent knows that it is connected.
    assert!(phases.connect.unwrap() + first >= 50_000 && matched >= first, "{phases:?}");
    assert!(script.us >= phases.connect.unwrap() + matched, "{script:?}");
    assert!(phases.close.is_some() && phases.dns.is_none());
    let phases = plain.phases;
    assert!(phases.connect.is_some() && phases.close.is_some());
    assert_eq!((phases.dns, phases.first_byte, phases.matched), (None, None, None));
    assert_eq!(refused.failure.as_ref().map(|f| f.why), Some(FailureKind::Refused));
    assert_eq!(refused.phases, Default::default());
    assert!(named.phases.dns.is_some() && named.addr.is_some(), "{named:?}");
}

#[test]
fn presets_accept_only_answers_of_their_protocol() {
    let (_banner, banner) = server(&["--mode", "banner", "--banner", "SSH-2.0-Other"]);
    let (_echo, echo) = server(&["--mode", "echo"]);
    let of = |name, addr: SocketAddr| {
        let steps = Preset::new(name).steps();
        target(name, addr, Want::Open, steps)
    };
    let all = results(&[of("ssh", banner), of("imap", banner), of("redis", echo)]);
    assert!(all[0].ok(), "{:?}", all[0]);
    let texts: Vec<&str> =
        all[1..].iter().map(|s| s.failure.as_ref().map_or("", |f| f.text.as_str())).collect();
    assert!(texts[0].contains("got \"SSH-2.0-Other"), "{texts:?}");
    assert!(texts[1].contains("got \"PING\\r\\n\""), "{texts:?}");
    // Their beginnings were enough.
    assert!(texts.iter().all(|text| !text.contains("within")), "{texts:?}");
}
