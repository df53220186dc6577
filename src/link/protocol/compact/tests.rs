//! Tests that the compact form is lossless, small, and safe to read.

use std::net::SocketAddr;
use std::sync::Arc;

use super::results::{LABELS_MAX, ROWS_MAX};
use super::*;
use crate::link::protocol::encryption::sealed_len;
use crate::link::protocol::{EpochRange, HostUptime};
use crate::model::line::{LineLatency, LineQuality, LineStatus};
use crate::model::record::{Body, GapReason, LINE_BYTES_MAX, Record, SEQ_MAX, US_MAX};
use crate::model::{Epoch, Failure, FailureKind, Phases, Sample, Wall};
use crate::sim::fuzz::fuzz;
use crate::sys::clock::simulated::SeededRng;

fn success(target: &str, at: u64, us: u64) -> Sample {
    Sample {
        target: target.parse().unwrap(),
        at: Wall(at),
        us,
        phases: Phases { connect: Some(us), close: Some(us), ..Phases::default() },
        failure: None,
        network: None,
        tries: 1,
        late_us: 0,
        addr: None,
        slow_addr: None,
        other_server: None,
        tls: None,
    }
}

fn line_of(seq: u64, sample: Sample) -> String {
    let mut line = String::new();
    Record { seq, at: sample.at, body: Body::Result(sample) }.write(&mut line);
    line
}

/// Returns the lines that `compact` stands for.
fn expand(expander: &mut Expander, compact: &[u8]) -> Result<String, String> {
    let mut text = String::new();
    for line in compact.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        assert!(line.len() < LINE_BYTES_MAX, "a line has {} bytes", line.len());
        let mut lines = VecDeque::new();
        if !expander.expand(line, &mut lines)? {
            lines.push_back(String::from_utf8_lossy(line).into_owned());
        }
        text.extend(lines.into_iter().map(|line| line + "\n"));
    }
    Ok(text)
}

/// Returns the compact form of `lines`, after checking that it restores them.
fn round_trip(lines: &str) -> String {
    let compact = Compactor::default().compact(lines.as_bytes());
    assert_eq!(expand(&mut Expander::default(), &compact).as_deref(), Ok(lines));
    String::from_utf8(compact).unwrap()
}

fn any_number(dice: &mut SeededRng, max: u64) -> u64 {
    let any = dice.below(max);
    *dice.one_of(&[0, 7, any % 100_000, any, max])
}

fn maybe_us(dice: &mut SeededRng) -> Option<u64> {
    dice.once_in(2).then(|| any_number(dice, US_MAX))
}

fn any_sample(dice: &mut SeededRng, targets: u64) -> Sample {
    let target = format!("t{}", dice.below(targets));
    let mut sample = success(&target, any_number(dice, Wall::LAST.0), any_number(dice, US_MAX));
    sample.phases = Phases {
        dns: maybe_us(dice),
        connect: maybe_us(dice),
        tls: maybe_us(dice),
        first_byte: maybe_us(dice),
        matched: maybe_us(dice),
        close: maybe_us(dice),
    };
    let addr = dice.one_of(&["192.0.2.7:443", "[2001:db8::7]:80", "[fe80::1%3]:22"]);
    let addr: Box<SocketAddr> = Box::new(addr.parse().unwrap());
    match dice.below(20) {
        0 => sample.failure = Some(Failure { why: FailureKind::Reset, text: "\"é\n".into() }),
        1 => sample.tries = 2,
        2 => sample.late_us = 200_000,
        3 => sample.slow_addr = Some(addr),
        4..10 => sample.addr = Some(addr),
        _ => {}
    }
    sample
}

/// Changes `status` as time would, and now and then in other ways.
fn advance(status: &mut Status, last: u64, dice: &mut SeededRng) {
    status.epochs = vec![EpochRange { epoch: Epoch(u64::from(dice.once_in(20))), first: 1, last }];
    status.up = Some(HostUptime { boot: "b".into(), up_ms: dice.below(1 << 30) });
    status.trouble = dice.once_in(20).then(|| "the disk is full".into());
    let jitter_us = dice.once_in(2).then(|| dice.below(999));
    let latency = LineLatency { p50_us: dice.below(99_999), jitter_us, ..LineLatency::default() };
    let quality = LineQuality {
        ms: dice.below(60_000),
        sent: 9,
        lost: dice.below(9),
        unconfirmed: dice.once_in(2),
        latency: dice.once_in(2).then_some(latency),
        degraded: dice.once_in(20).then_some(Wall(5)),
        ..LineQuality::default()
    };
    let quality = (!dice.once_in(20)).then_some(quality);
    status.line = Some(Arc::new(LineStatus { quality, ..LineStatus::default() }));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn any_sequence_of_lines_survives_byte_for_byte() {
    for seed in 0..crate::sim::runs(12) {
        let mut dice = SeededRng::new(seed);
        let targets = *dice.one_of(&[1, 30, 5 * LABELS_MAX as u64]);
        let mut compactor = Compactor::default();
        let mut expander = Expander::default();
        let mut status = Status::default();
        let mut seq = 0;
        let mut sent = String::new();
        for _ in 0..20 {
            let mut lines = String::new();
            for _ in 0..dice.below(400) {
                seq = if dice.once_in(100) { 1 + dice.below(SEQ_MAX / 2) } else { seq + 1 };
                let line = line_of(seq, any_sample(&mut dice, targets));
                match dice.below(50) {
                    0 => {
                        let body = Body::Gap { first: seq, why: GapReason::Deleted };
                        Record { seq, at: Wall(1), body }.write(&mut lines);
                    }
                    1 => lines += &Message::Epoch(Epoch(seq)).line(),
                    // A damaged record must not get a new checksum.
                    2 => lines += &line.replacen("\"us\":", "\"us\":1", 1),
                    3..6 => {
                        advance(&mut status, seq, &mut dice);
                        let status = Some(status.clone());
                        lines += &Message::Beat {
                            at: Wall(dice.below(1 << 41)),
                            status: status.map(Box::new),
                        }
                        .line();
                    }
                    _ => lines += &line,
                }
            }
            let compact = compactor.compact(lines.as_bytes());
            assert_eq!(expand(&mut expander, &compact), Ok(lines), "seed {seed}");
            sent += std::str::from_utf8(&compact).unwrap();
        }
        assert!(sent.contains(results::PREFIX) && sent.contains(keepalive::PREFIX), "seed {seed}");
    }
}

#[test]
fn a_result_with_a_key_of_a_later_release_is_sent_as_it_is() {
    let plain = line_of(1, success("web", 5, 900));
    let mut line = format!("{}\"novel\":1}}", plain.split("\"c\":").next().unwrap());
    crate::model::record::add_checksum(&mut line, 0);
    assert_eq!(round_trip(&line), line);
}

#[test]
fn the_longest_rows_fit_in_a_line() {
    let addr = "[ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff%4294967295]:65535";
    let mut lines = String::new();
    for index in 0..=ROWS_MAX as u64 {
        let mut sample = success(&format!("{index:x>128}"), index % 2 * Wall::LAST.0, US_MAX);
        let us = Some(US_MAX);
        sample.phases = Phases { dns: us, tls: us, first_byte: us, matched: us, ..sample.phases };
        sample.addr = Some(Box::new(addr.parse().unwrap()));
        lines += &line_of(SEQ_MAX / 2 + index, sample);
    }
    assert_eq!(round_trip(&lines).lines().count(), 2);
}

#[test]
fn a_backlog_of_tcp_results_takes_less_than_38_encrypted_bytes_for_each() {
    const RESULTS: u64 = 2_000;
    let result = |seq: u64| {
        let target = format!("branch-device-{}", seq % 20);
        line_of(seq, success(&target, 1_763_820_000_000 + seq * 500, 20_000 + seq))
    };
    let compact = round_trip(&(1..=RESULTS).map(result).collect::<String>());
    let bytes: usize = compact.lines().map(|line| sealed_len(line.len())).sum();
    assert!(bytes as u64 / RESULTS < 38, "{bytes} bytes");
}

#[test]
fn malformed_messages_are_refused_with_the_reason() {
    let rows = |rows: &str| format!(r#"{{"msg":"results","seq":1,"at":5,"rows":[{rows}]}}"#);
    for (line, expected) in [
        (rows(""), "results: expected 1 to 160 rows"),
        (rows(&vec![r#"["a",0,1]"#; ROWS_MAX + 1].join(",")), "results: expected 1 to 160 rows"),
        (rows(r#"["a",0,1],[1,0,1]"#), "results: row 1: no target has the number 1"),
        (rows(r#"["a",-6,1]"#), "results: row 0: its time is out of range"),
        (rows(r#"["a b",0,1]"#), "results: row 0: expected IP:PORT after the target"),
        (rows(r#"["a",0]"#), "results: row 0: expected 3 values and up to 6 phases"),
        (
            rows(r#"["a",0,1,1,1,1,1,1,1,1]"#),
            "results: row 0: expected 3 values and up to 6 phases",
        ),
        (r#"{"msg":"same","at":1,"last":1}"#.into(), "same: no keepalive came before it"),
    ] {
        let expanded = expand(&mut Expander::default(), line.as_bytes());
        assert_eq!(expanded, Err(expected.to_string()), "{line}");
    }
}

/// The example to which the manual refers, and its compact form.
const ORIGINAL: &str = include_str!("../../../../tests/data/protocol/original.jsonl");
const COMPACT: &str = include_str!("../../../../tests/data/protocol/compact.jsonl");

#[test]
fn the_published_example_is_right() {
    assert_eq!(round_trip(ORIGINAL), COMPACT);
}

#[test]
fn any_input_is_refused_or_expanded_to_a_bounded_number_of_lines() {
    let golden: Vec<Vec<u8>> = COMPACT.lines().map(|line| line.as_bytes().to_vec()).collect();
    fuzz("compact lines", &golden, |input| {
        let mut expander = Expander::default();
        expand(&mut expander, COMPACT.as_bytes()).unwrap();
        let mut lines = VecDeque::new();
        if expander.expand(input, &mut lines) == Ok(true) {
            assert!((1..=ROWS_MAX).contains(&lines.len()));
            for line in lines {
                assert!(json::parse(line.as_bytes()).is_ok() && !line.contains('\n'), "{line}");
            }
        }
    });
}
