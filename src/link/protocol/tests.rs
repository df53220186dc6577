//! Round-trip tests for protocol messages.

use super::*;

pub fn revision() -> Revision {
    Revision {
        owner: Id(1),
        owner_name: "main".parse().unwrap(),
        counter: 7,
        hash: ContentHash(0xabc),
    }
}

fn every_message() -> Vec<Message> {
    let hello = |role| {
        let hello = Hello::new(role, Id(1), "attic".parse().unwrap(), Id(2), Wall(3));
        let addr = Some([192, 168, 1, 6].into());
        Message::Hello(Hello { addr, ..hello }, Proof { public: [4; 32], proof: [5; 32] })
    };
    let open = |agent: Option<&str>| {
        Message::Open(Open {
            version: VERSION,
            agent: agent.map(|name| name.parse().unwrap()),
            key: agent.map(|_| KeyId(6)),
            public: [7; 32],
        })
    };
    let status = Status {
        more: true,
        epochs: vec![EpochRange { epoch: Epoch(5), first: 1, last: 9 }],
        forks: vec![Fork { epoch: Epoch(5), of: Epoch(4), after: 3 }],
        compare: Some((Epoch(5), 8).into()),
        revision: Some(revision()),
        trouble: Some("write /x: no space left on device".into()),
        offline: Some(Wall(1_763_820_000_000)),
        path: Some(PathState { guessing: true, ..PathState::default() }),
        line: Some(LineStatus { cannot_trace: true, ..LineStatus::default() }.into()),
        unresolved: 12,
        stale: vec!["web".parse().unwrap()],
        up: Some(HostUptime { boot: "b".into(), up_ms: 4 }),
        http: None,
    };
    let target = |failure: Option<(FailureKind, String)>| TargetNow {
        target: "web".parse().unwrap(),
        address: "www.example.org:80".parse().unwrap(),
        ok: failure.is_none(),
        at: Wall(10),
        us: 20,
        since: Wall(5),
        failure,
    };
    vec![
        open(None),
        open(Some("attic")),
        hello(Role::Agent),
        hello(Role::Manager),
        Message::Beat { at: Wall(1), status: None },
        Message::LineSettings { at: Wall(1), settings: LineSettings::default() },
        Message::SlowLimits { at: Wall(1), us: vec![5_000, 300_000] },
        Message::SlowLimits { at: Wall(1), us: Vec::new() },
        Message::Beat { at: Wall(1), status: Some(Box::new(Status::default())) },
        Message::Beat { at: Wall(1), status: Some(Box::new(status)) },
        Message::Resume(vec![
            Cursor { record: Some(8), c: Some("9a0c44e1".into()), ..(Epoch(5), 9).into() },
            (Epoch(6), 0).into(),
        ]),
        Message::Ack { epoch: Epoch(5), seq: crate::model::record::SEQ_MAX },
        Message::Epoch(Epoch(5)),
        Message::Now {
            epoch: Epoch(5),
            seq: 8,
            targets: vec![target(None), target(Some((FailureKind::Dns, "no\nsuch".into())))],
        },
        Message::Config(Offer {
            revision: revision(),
            take_over: true,
            more: true,
            leaves: true,
            text: "{\"targets\":[".into(),
        }),
        Message::Applied(revision()),
        Message::Rejected {
            hash: ContentHash(4),
            problems: vec!["targets[0]: no".into()],
            current: Some(revision()),
        },
        Message::Bye { text: "enough".into() },
    ]
}

#[test]
fn every_message_reads_back_as_written() {
    for message in every_message() {
        let line = message.line();
        assert_eq!(Message::parse(line.trim_end().as_bytes()), Ok(message), "{line}");
    }
}

#[test]
fn errors_say_why_a_line_is_not_a_message() {
    for (line, text) in [
        ("", "not JSON: unexpected end"),
        ("[]", "not a message"),
        ("{\"msg\":\"party\"}", "unknown message \"party\""),
        ("{\"msg\":\"ack\",\"seq\":1}", "ack: epoch is missing"),
        (
            "{\"msg\":\"ack\",\"epoch\":\"0000000000000001\",\"seq\":-1}",
            "ack: seq: expected a whole number, found -1",
        ),
        (
            "{\"msg\":\"ack\",\"epoch\":\"0000000000000001\",\"seq\":281474976710657}",
            "ack: seq is beyond its limit: 281474976710657, at most 281474976710656",
        ),
        (
            "{\"msg\":\"hello\",\"version\":1,\"role\":\"cat\"}",
            "hello: role: expected \"agent\" or \"manager\", found \"cat\"",
        ),
    ] {
        assert_eq!(Message::parse(line.as_bytes()), Err(text.to_string()), "{line}");
    }
}

#[test]
fn the_largest_lists_fit_a_line() {
    let epochs = (0..EPOCHS_MAX as u64).map(|n| EpochRange {
        epoch: Epoch(n),
        first: u64::MAX,
        last: u64::MAX,
    });
    let status = Status {
        more: true,
        epochs: epochs.collect(),
        forks: vec![Fork { epoch: Epoch(5), of: Epoch(4), after: u64::MAX }; EPOCHS_MAX],
        compare: Some((Epoch(5), u64::MAX).into()),
        revision: Some(revision()),
        trouble: Some("x".repeat(1000)),
        offline: None,
        path: None,
        line: None,
        unresolved: u64::MAX,
        stale: vec!["x".repeat(crate::model::NAME_LEN_MAX).parse().unwrap(); STALE_TARGETS_MAX],
        up: Some(HostUptime { boot: "x".repeat(1000), up_ms: u64::MAX }),
        http: None,
    };
    let beat = Message::Beat { at: Wall(u64::MAX), status: Some(Box::new(status)) };
    assert!(beat.line().len() <= LINE_BYTES_MAX);
    let target = TargetNow {
        target: "x".repeat(128).parse().unwrap(),
        address: format!("{}:65535", ["x"; 127].join(".")).parse().unwrap(),
        ok: false,
        at: Wall(u64::MAX),
        us: u64::MAX,
        since: Wall(u64::MAX),
        failure: Some((FailureKind::Unreachable, "\"".repeat(crate::model::TEXT_LEN_MAX))),
    };
    let now =
        Message::Now { epoch: Epoch(1), seq: u64::MAX, targets: vec![target; NOW_TARGETS_MAX] };
    assert!(now.line().len() <= LINE_BYTES_MAX, "{}", now.line().len());
}

#[test]
fn a_long_configuration_is_split_into_short_messages() {
    let (text, mut whole) = ("\"é".repeat(50_000), String::new());
    for message in Offer::messages(&revision(), false, false, &text) {
        assert!(message.line().len() <= LINE_BYTES_MAX, "{}", message.line().len());
        let Message::Config(Offer { more, text: part, .. }) = message else {
            panic!("{message:?}");
        };
        whole += &part;
        assert_eq!(more, whole.len() < text.len());
    }
    assert_eq!(whole, text);
}
