//! Tests for the matrix. Each case has a line per target, with one character per location.

use std::time::Duration;

use super::*;
use crate::manager::board::{Board, LinkState};
use crate::manager::silences::Muted;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Failure, MonitoredTarget, Phases, ProbeSettings, Sample, Target};

const NOW: Wall = Wall(1_795_550_462_000);

/// What the table says: its titles, then a line for each of its lines. Each target is `+` up or `x` down from
/// each place, or `.` where that does not look. A `-` behind a place's name: it is away.
fn seen(places: &str, targets: &[&str]) -> Vec<String> {
    let names: Vec<&str> = places.split(' ').map(|place| place.trim_end_matches('-')).collect();
    let terms = ProbeSettings::every(Duration::from_secs(10), Duration::from_secs(3));
    let target = |no: usize| {
        Target::new(format!("t{no:02}").parse().unwrap(), "h:1".parse().unwrap(), terms.clone())
    };
    let watched = |(at, name): (usize, &&str)| {
        let looks = |no: &usize| &targets[*no][at..=at] != ".";
        let all = (0..targets.len()).filter(looks).map(|no| MonitoredTarget::from(target(no)));
        (name.parse::<Name>().unwrap(), all.collect::<Vec<_>>())
    };
    let mut board = Board::default();
    board.watch(&names.iter().enumerate().map(watched).collect::<Vec<_>>());
    for (at, name) in places.split(' ').enumerate() {
        let agent = names[at].parse().unwrap();
        let connected = !name.ends_with('-');
        let link =
            LinkState { connected, since: NOW.before(terms.interval), ..LinkState::default() };
        board.set_link(&agent, link, NOW);
        for seq in 1..=500u64 {
            let no = seq as usize % targets.len();
            let is_down = match &targets[no][at..=at] {
                "." => continue,
                letter => letter == "x" && seq > 250,
            };
            let text = "connect to h:1: refused".to_string();
            let sample = Sample {
                target: target(no).name,
                at: NOW.before(Duration::from_millis((500 - seq) * 20)),
                us: 7_000,
                failure: is_down.then_some(Failure { why: FailureKind::Refused, text }),
                tries: 1,
                late_us: 0,
                network: Some(true),
                slow_addr: None,
                addr: None,
                phases: Phases::default(),
                tls: None,
            };
            let record = Record { seq, at: sample.at, body: Body::Result(sample) };
            board.record(&agent, Epoch(1), &record, |at| at, NOW);
        }
    }
    board.settle(NOW, &Muted::never());
    let snapshot = board.snapshot(NOW);
    let mut wrong = snapshot.targets_by_severity();
    wrong.retain(|target| target.needs_attention());
    let wrong = LocationMatrix::new(&wrong, &snapshot.agents).narrowed(4);
    let text = |cell: &Option<Cell>| match cell {
        None => ".".to_string(),
        Some(cell) => cell.us.map_or(cell.text.clone(), |us| format!("{}ms", us / 1000)),
    };
    let line = |line: &MatrixRow<'_>| {
        let cells: Vec<String> = line.cells.iter().map(text).collect();
        format!("{}: {}: {}", line.target, cells.join(", "), line.fault)
    };
    let place =
        |place: &LocationColumn| format!("{}{}", place.name, if place.is_lost { "-" } else { "" });
    let titles = wrong.locations.iter().map(place).collect::<Vec<_>>().join(" ");
    [titles]
        .into_iter()
        .filter(|text| !text.is_empty())
        .chain(wrong.rows.iter().map(line))
        .collect()
}

#[test]
fn an_http_status_is_the_label_of_its_failure() {
    for (text, expected) in [
        ("502 Bad Gateway after a redirect to /app/", "502"),
        ("599, expected 200", "599"),
        ("shop:443 returned 404 Not Found", "404"),
        ("192.0.2.7:25: got \"554 no\", which is rejected", "wrong answer"),
        ("json: code is 500, expected 0", "wrong answer"),
    ] {
        assert_eq!(short_reason(FailureKind::Mismatch, text), expected);
    }
}

#[test]
fn a_line_of_failures_is_the_service_and_a_column_a_place() {
    for (places, targets, expected) in [
        // All is well, from everywhere or from where somebody looks.
        ("a b c", &["+++", "+.+"][..], &[][..]),
        (
            "a b c",
            &["+++", "xxx"],
            &["a b c", "t01: refused, refused, refused: the service itself"],
        ),
        ("a b c", &["+++", "xx+"], &["a b c", "t01: refused, refused, 7ms: fine from c only"]),
        (
            "a b c",
            &["+x+", "+x+", "+++"],
            &[
                "a b c",
                "t00: 7ms, refused, 7ms: the path from b",
                "t01: 7ms, refused, 7ms: the path from b",
            ],
        ),
        ("a", &["x", "+"], &["a", "t00: refused: "]),
        // A place that is away is nobody's outage, but is told.
        ("a b-", &["++", "++"], &[][..]),
        ("a b-", &["xx", "++"], &["a b-", "t00: refused, away: the service itself"]),
    ] {
        assert_eq!(seen(places, targets), expected, "{places}: {targets:?}");
    }
}

#[test]
fn places_that_see_the_same_share_a_column() {
    let paths = ["++x+++"];
    let expected = ["a b c 3 others", "t00: 7ms, 7ms, refused, 7ms: the path from c"];
    assert_eq!(seen("a b c d e f", &paths), expected);
    // Each site has a place and a service of its own.
    let sites = ["x.....", ".x....", "..+...", "...+..", "....+.", ".....+"];
    assert_eq!(
        seen("a b c d e f", &sites),
        ["a b", "t00: refused, .: seen only from a", "t01: ., refused: seen only from b"]
    );
    let sites = ["x.....", ".x....", "..x...", "...x..", "....x.", "....+."];
    let shown = seen("a b c d e f", &sites);
    assert_eq!(shown[..2], ["5 agents", "t00: refused: seen only from a"], "{shown:?}");
    assert_eq!(shown.len(), 6);
}
