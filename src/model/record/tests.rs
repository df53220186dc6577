//! Tests record round trips, corrupt and invalid lines, and limits.

use super::*;
use crate::model::heartbeat::JobRun;
use crate::model::{Certificate, FailureKind, Flaw, Trust};
use crate::model::{PathEvidence, PathFault};

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn sample(failure: Option<Failure>) -> Sample {
    Sample {
        target: name("web"),
        at: Wall(1_763_820_000_123),
        us: 12_345,
        failure,
        tries: 1,
        late_us: 0,
        network: None,
        slow_addr: None,
        other_server: None,
        addr: None,
        phases: Phases::default(),
        tls: None,
    }
}

fn sums(target: &str) -> TargetSummary {
    TargetSummary {
        target: name(target),
        count: 3,
        from: Wall(1),
        to: Wall(9),
        min_us: 10,
        mean_us: 20,
        max_us: 40,
        p95_us: 30,
    }
}

fn every_body() -> Vec<Body> {
    let failed = Sample {
        tries: 2,
        late_us: 150_000,
        network: None,
        slow_addr: Some(Box::new("10.0.0.7:5432".parse().unwrap())),
        other_server: Some(Box::new(crate::model::ServerFailure {
            count: 3,
            why: crate::model::FailureKind::Mismatch,
            text: "500 Oops".to_string(),
        })),
        addr: Some(Box::new("[::1]:5432".parse().unwrap())),
        phases: Phases {
            dns: Some(1),
            connect: Some(2),
            tls: Some(6),
            first_byte: Some(3),
            matched: Some(4),
            close: Some(5),
        },
        tls: Some(Box::new(Tls {
            version: "TLS 1.3".to_string(),
            cipher: "TLS_AES_128_GCM_SHA256".to_string(),
            certificate: Some(Certificate {
                until: Wall(1_800_000_000_000),
                from: Some(Wall(7)),
                issuer: "Let's Encrypt".to_string(),
                flaw: Some(Flaw::OtherName),
                trust: Some(Trust::SelfSigned),
                redirect: None,
            }),
        })),
        ..sample(Some(Failure {
            why: FailureKind::Timeout,
            text: "connect to \"x\": timed out\u{1b}".into(),
        }))
    };
    let mut bodies = vec![
        Body::Result(sample(None)),
        Body::Result(failed),
        Body::Start { version: "0.1.0".into() },
        Body::Clock { boot: "b-1".into(), up_ms: 7, detail: ClockDetail::Set },
        Body::Clock {
            boot: "b-1".into(),
            up_ms: 7,
            detail: ClockDetail::CheckIn {
                target: "backup".parse().unwrap(),
                run: JobRun { at: Wall(5), has_failed: true },
            },
        },
        Body::Clock {
            boot: "b-1".into(),
            up_ms: 7,
            detail: ClockDetail::Note { target: "web".parse().unwrap(), text: "a login".into() },
        },
        Body::Clock {
            boot: "b-1".into(),
            up_ms: 7,
            detail: ClockDetail::Path(PathState::default()),
        },
        Body::Clock {
            boot: "b-1".into(),
            up_ms: 7,
            detail: ClockDetail::Line {
                path: PathState::default(),
                evidence: LineEvidence::Lans(vec!["10.0.0.0/22".parse().unwrap()]),
            },
        },
        Body::Clock {
            boot: "b-1".into(),
            up_ms: 7,
            detail: ClockDetail::Path(PathState {
                unrouted: false,
                lan: Some(PathFault { since: Wall(5), evidence: PathEvidence::Gateway }),
                line: Some(PathFault { since: Wall(3), evidence: PathEvidence::Guess }),
                guessing: true,
                overruled: true,
                doubt: Some(crate::model::Doubt {
                    since: Wall(4),
                    family: crate::base::units::Family::V6,
                    networks: 2,
                    manager: true,
                    evidence: None,
                }),
                router: Some(crate::model::Router {
                    state: crate::model::RouterState::Down,
                    since: Wall(5),
                }),
                unresolved: Some(Wall(2)),
            }),
        },
        Body::Began {
            target: name("web"),
            address: "[::1]:80".parse().unwrap(),
            interval: Duration::from_millis(1500),
            resumed: false,
        },
        Body::Began {
            target: name("web"),
            address: "h:80".parse().unwrap(),
            interval: Duration::from_millis(1500),
            resumed: true,
        },
        Body::Ended { target: name("web"), address: "www.example.org:80".parse().unwrap() },
        Body::Summary { first: 7, of: vec![sums("web"), sums("db")] },
        Body::Summary { first: 7, of: Vec::new() },
    ];
    for why in [SkipReason::Busy, SkipReason::Workers, SkipReason::Stall] {
        bodies.push(Body::Skip { target: name("web"), count: 3, why });
    }
    for why in [
        GapReason::Deleted,
        GapReason::Damaged,
        GapReason::Disk,
        GapReason::Summarised,
        GapReason::Vanished,
    ] {
        bodies.push(Body::Gap { first: 2, why });
    }
    bodies
}

#[test]
fn summaries_with_invalid_sums_are_rejected() {
    for (was, is) in [
        ("\"count\":3", "\"count\":0"),
        ("\"to\":9", "\"to\":0"),
        ("\"target\":\"web\",", ""),
        ("\"web\"", "\"w b\""),
    ] {
        let mut line = String::new();
        let of = vec![sums("web")];
        let body = Body::Summary { first: 7, of };
        write_line(&mut line, SeqSpan { first: 7, seq: 9 }, Wall(1), &body);
        let end = line.len() - CHECKSUM_LEN - 2;
        let mut bad = line[..end].replace(was, is) + "}";
        add_checksum(&mut bad, 0);
        assert!(Record::parse(bad.as_bytes()).is_err(), "{bad}");
    }
}

#[test]
fn every_record_reads_back_as_written() {
    for body in every_body() {
        let record = Record { seq: 7, at: Wall(1_763_820_000_123), body };
        let mut line = String::new();
        record.write(&mut line);
        assert!(line.ends_with("\"}\n"), "{line}");
        assert_eq!(span(line.as_bytes()), Ok(record.span()), "{line}");
        assert_eq!(Record::parse(line.as_bytes()), Ok(record), "{line}");
    }
}

#[test]
fn a_result_has_the_documented_shape() {
    let mut line = String::new();
    let body = Body::Result(sample(None));
    write_line(&mut line, SeqSpan { first: 7, seq: 7 }, Wall(1_763_820_000_123), &body);
    let sum = crc32(br#"{"seq":7,"at":1763820000123,"target":"web","ok":true,"us":12345,"#);
    let expected = format!(
        "{{\"seq\":7,\"at\":1763820000123,\"target\":\"web\",\"ok\":true,\"us\":12345,\"c\":\"{sum:08x}\"}}\n"
    );
    assert_eq!(line, expected);
}

#[test]
fn a_flipped_bit_or_a_cut_line_is_detected() {
    for body in every_body() {
        let record = Record { seq: 7, at: Wall(1), body };
        let mut line = String::new();
        record.write(&mut line);
        let good = line.into_bytes();
        for at in 0..good.len() - 1 {
            for bit in 0..8 {
                let mut bad = good.clone();
                bad[at] ^= 1 << bit;
                assert!(span(&bad).is_err(), "byte {at} bit {bit}");
            }
        }
        for len in 0..good.len() - 1 {
            assert!(span(&good[..len]).is_err(), "cut at {len}");
        }
    }
}

#[test]
fn lines_with_invalid_fields_are_rejected() {
    for body in [
        r#"{"seq":0}"#,
        r#"{"seq":3,"first":4}"#,
        r#"{"seq":3,"first":0}"#,
        r#"{"seq":18446744073709551616}"#,
        r#"{"at":3}"#,
        r#"{"seq":3,"at":1,"target":"web","ok":false,"us":1}"#,
        r#"{"seq":3,"at":1,"target":"a b","ok":true,"us":1}"#,
        r#"{"seq":3,"at":1,"event":"party"}"#,
        r#"{"seq":3,"at":-1,"target":"web","ok":true,"us":1}"#,
    ] {
        let mut line = body.to_string();
        add_checksum(&mut line, 0);
        assert!(Record::parse(line.as_bytes()).is_err(), "{body}");
    }
}

#[test]
fn unknown_keys_are_ignored() {
    let mut line = r#"{"seq":3,"at":1,"target":"web","ok":true,"us":1,"new":[{}]}"#.to_string();
    add_checksum(&mut line, 0);
    assert!(Record::parse(line.as_bytes()).is_ok());
}

/// Reads a record in which one value is replaced. Returns what is wrong with it, if anything.
fn with(fields: &str, key: &str, was: &str, value: &str) -> Result<(), String> {
    let field = format!("\"{key}\":{was}");
    assert!(fields.contains(&field), "{fields}: {field}");
    let fields = fields.replacen(&field, &format!("\"{key}\":{value}"), 1);
    let mut line = format!("{{\"seq\":9,{fields}}}");
    add_checksum(&mut line, 0);
    let record = Record::parse(line.as_bytes());
    record.map(drop).map_err(|damage| damage.to_string())
}

const RESULT: &str = r#""at":1,"target":"web","ok":false,"us":1,"dns_us":1,"why":"reset","text":"","tries":1,"late_us":1"#;
const CLOCK: &str = r#""at":1,"event":"clock","boot":"","up_ms":1"#;
const START: &str = r##""at":1,"event":"start","version":"""##;

#[test]
fn each_number_has_a_limit_and_the_error_names_it() {
    let skip = r#""at":1,"event":"skip","target":"web","count":1,"why":"busy""#;
    let began = r#""at":1,"event":"began","target":"web","address":"h:1","interval_ms":999"#;
    let sums = r#""first":1,"at":1,"event":"summary","of":[{"target":"web","count":2,"from":7,"to":9,"min_us":5,"mean_us":6,"max_us":8,"p95_us":7}]"#;
    let last = Wall::LAST.0;
    for (fields, key, was, most, more) in [
        (RESULT, "at", 1, last, last + 1),
        (RESULT, "us", 1, US_MAX, US_MAX + 1),
        (RESULT, "dns_us", 1, US_MAX, u64::MAX),
        (RESULT, "late_us", 1, US_MAX, u64::MAX),
        (RESULT, "tries", 1, 65_535, 65_536),
        (CLOCK, "up_ms", 1, last, last + 1),
        (skip, "count", 1, SKIPPED_MAX, SKIPPED_MAX + 1),
        (skip, "count", 1, 1, 0),
        (began, "interval_ms", 999, 604_800_000, 604_800_001),
        (began, "interval_ms", 999, 100, 99),
        (sums, "count", 2, SUMMARY_RESULTS_MAX, SUMMARY_RESULTS_MAX + 1),
        (sums, "count", 2, 1, 0),
        (sums, "to", 9, 1_800_007, 1_800_008),
        (sums, "to", 9, 7, 6),
        (sums, "max_us", 8, US_MAX, US_MAX + 1),
        (sums, "mean_us", 6, 5, 4),
        (sums, "mean_us", 6, 8, 9),
        (sums, "p95_us", 7, 8, 9),
        (sums, "min_us", 5, 6, 7),
    ] {
        let read = |value: u64| with(fields, key, &was.to_string(), &value.to_string());
        assert_eq!(read(most), Ok(()), "{key}");
        let error = read(more).unwrap_err();
        assert!(error.contains(key), "{key} {more}: {error}");
    }
}

#[test]
fn each_text_has_a_limit_and_the_error_names_it() {
    for (fields, key) in [(RESULT, "text"), (CLOCK, "boot"), (START, "version")] {
        let read = |len| with(fields, key, "\"\"", &format!("\"{}\"", "x".repeat(len)));
        assert_eq!(read(TEXT_LEN_MAX), Ok(()), "{key}");
        let expected = format!("{key} is beyond its limit: 301, at most 300");
        assert_eq!(read(TEXT_LEN_MAX + 1), Err(expected));
    }
}

#[test]
fn the_rows_and_results_of_a_summary_are_limited() {
    let is_accepted = |rows: usize, count: u64| {
        let sums = TargetSummary { count, ..sums("web") };
        let body = Body::Summary { first: 7, of: vec![sums; rows] };
        let mut line = String::new();
        write_line(&mut line, SeqSpan { first: 7, seq: 9 }, Wall(1), &body);
        Record::parse(line.as_bytes()).is_ok()
    };
    for (rows, count, expected) in [
        (SUMMARY_TARGETS_MAX, 1, true),
        (SUMMARY_TARGETS_MAX + 1, 1, false),
        (2, SUMMARY_RESULTS_MAX / 2, true),
        (2, SUMMARY_RESULTS_MAX / 2 + 1, false),
    ] {
        assert_eq!(is_accepted(rows, count), expected, "{rows} {count}");
    }
}
