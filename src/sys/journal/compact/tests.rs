//! Tests which results are compacted, and that the summaries account for all of them.

use super::*;
use crate::model::{Epoch, Failure, FailureKind, Id, Phases};
use crate::sim::setting;
use crate::sys::clock::simulated::SeededRng;
use crate::sys::journal::{Appender, Depth, Follower, Index, SegmentHeader, Totals};
use std::path::Path;
use std::sync::Mutex;

const BASE: SegmentHeader = SegmentHeader {
    agent: Id(1),
    epoch: Epoch(0xe),
    order: 1,
    last: 0,
    totals: Totals { stored: 0, summarised: 0, dropped: 0 },
    thinned: false,
};

fn result(target: &str, at: u64, ok: bool) -> Body {
    Body::Result(Sample {
        target: target.parse().unwrap(),
        at: Wall(at),
        us: 1000 + at % 1000,
        phases: Phases::default(),
        failure: (!ok).then(|| Failure { why: FailureKind::Refused, text: "refused".into() }),
        tries: 1,
        late_us: 0,
        network: None,
        slow_addr: None,
        addr: None,
        tls: None,
    })
}

/// Writes records to one segment in `dir`. Returns the directory's index.
fn written(dir: &Path, records: &[(u64, Body)]) -> Index {
    let mut appender = Appender::new(dir, BASE, u64::MAX);
    for (seq, (at, body)) in (1..).zip(records) {
        let (span, mut line) = (SeqSpan { first: seq, seq }, String::new());
        record::write_line(&mut line, span, Wall(*at), body);
        appender.add(&line, span, None);
    }
    appender.write().unwrap();
    Index::open(dir, Depth::Everything).unwrap().0
}

/// One result a second for each target: `.` is an answer, `f` a failure.
fn results(rows: &[(&str, &str)]) -> Vec<(u64, Body)> {
    let length = rows[0].1.len();
    let at = |i: usize| 1_000_000 + i as u64 * 1000;
    let second = |i: usize| {
        let of = rows.iter().map(move |(target, answers)| {
            let ok = answers.as_bytes()[i] == b'.';
            (at(i), result(target, at(i), ok))
        });
        of.collect::<Vec<_>>()
    };
    (0..length).flat_map(second).collect()
}

/// Summarises the oldest segment and reads it. `in_flight` has two numbers for each manager: the
/// last that it has acknowledged, and the last that it was sent.
fn thinned(dir: &Path, index: &mut Index, in_flight: &[(u64, u64)]) -> Vec<Record> {
    let segment = index.oldest_uncompacted(None).unwrap().clone();
    let in_flight = in_flight
        .iter()
        .map(|(acknowledged, sent)| InFlight { acknowledged: *acknowledged, sent: *sent });
    let text = summarised(&segment, &in_flight.collect::<Vec<_>>(), 12).unwrap();
    crate::sys::files::replace(&segment.path, text.as_bytes()).unwrap();
    index.mark_compacted(&segment, Some(&text)).unwrap();
    let (again, notes) = Index::open(dir, Depth::Everything).unwrap();
    assert_eq!(notes, Vec::<String>::new());
    assert!(again.oldest_uncompacted(None).is_none(), "not recognised as summarised");
    assert_eq!(again.bytes(), index.bytes());
    read(index, 1)
}

fn read(index: &Index, next: u64) -> Vec<Record> {
    let last = index.epochs().next().unwrap().last();
    let index = Index::open(&index.dir, Depth::Tails).unwrap().0;
    let mut out = Vec::new();
    let mut follower = Follower::new(BASE.epoch, next);
    let index = Mutex::new(index);
    follower.read(&index, last, usize::MAX / 2, Wall(9), &mut out).unwrap();
    let lines = out.split(|b| *b == b'\n').filter(|line| !line.is_empty());
    lines.map(|line| Record::parse(line).unwrap()).collect()
}

/// Records as text: `S3-9:2` is a summary with two sets of figures, `s3-9` one without figures,
/// `g3-9:damaged` a gap, `f7` a failure, `k8` any other record.
fn shown(records: &[Record]) -> String {
    let one = |record: &Record| {
        let SeqSpan { first, seq } = record.span();
        match &record.body {
            Body::Summary { of, .. } if of.is_empty() => format!("s{first}-{seq}"),
            Body::Summary { of, .. } => format!("S{first}-{seq}:{}", of.len()),
            Body::Gap { why, .. } => format!("g{first}-{seq}:{}", why.as_str()),
            Body::Result(sample) if !sample.ok() => format!("f{seq}"),
            _ => format!("k{seq}"),
        }
    };
    records.iter().map(one).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_summary_ends_where_the_clock_was_set() {
    let dir = tempfile::tempdir().unwrap();
    let mut records = results(&[("a", "....................")]);
    records.insert(10, (1_009_500, Body::Clock { boot: "b".into(), up_ms: 9 }));
    let mut index = written(dir.path(), &records);
    assert_eq!(shown(&thinned(dir.path(), &mut index, &[])), "S1-10:1 k11 S12-21:1");
}

#[test]
fn many_results_become_several_summaries() {
    let dir = tempfile::tempdir().unwrap();
    let result = |n: u64| (n * 100, result("a", n * 100, true));
    let mut index = written(dir.path(), &(0..5_000).map(result).collect::<Vec<_>>());
    let records = thinned(dir.path(), &mut index, &[]);
    let of = records.iter().flat_map(|record| match &record.body {
        Body::Summary { of, .. } => of.as_slice(),
        _ => &[],
    });
    let counts: Vec<u64> = of.map(|sums| sums.count).collect();
    assert_eq!(counts, [SUMMARY_RESULTS_MAX, SUMMARY_RESULTS_MAX, 1000]);
}

#[test]
fn failures_and_changes_are_kept_and_other_results_summarised() {
    for (rows, cuts, expected) in [
        (&[("a", ".........")][..], &[][..], "S1-9:1"),
        // After a failure, the target's figures begin anew.
        (&[("a", "....ff.......")], &[], "S1-4:2 f5 f6 s7-13"),
        (&[("a", "....f........")], &[], "S1-4:2 f5 s6-13"),
        (&[("a", "......"), ("b", "..f...")], &[], "S1-5:3 f6 s7-12"),
        // A manager that has the records up to 5 lacks all of the second summary.
        (&[("a", "..........")], &[(5, 5)], "S1-5:1 S6-10:1"),
        (&[("a", "..........")], &[(1, 1), (10, 10), (77, 78)], "S1-1:1 S2-10:1"),
        // A manager that was sent 5 to 7 may have any of them.
        (&[("a", "..........")], &[(4, 7)], "S1-4:1 k5 k6 k7 S8-10:1"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let mut index = written(dir.path(), &results(rows));
        let records = thinned(dir.path(), &mut index, cuts);
        assert_eq!(shown(&records), expected);
    }
}

/// An outage ends with the answer after it, also if a single failure is one.
#[test]
fn no_summarised_result_is_between_a_failure_and_the_next_answer() {
    let dir = tempfile::tempdir().unwrap();
    let rows = [("a", "....f.......ff..........f.........f.....")];
    let mut index = written(dir.path(), &results(&rows));
    let records = thinned(dir.path(), &mut index, &[]);
    let sums = records.iter().flat_map(|record| match &record.body {
        Body::Summary { of, .. } => of.as_slice(),
        _ => &[],
    });
    let seconds = sums.flat_map(TargetSummary::results).map(|(at, _)| at.0 / 1000 - 1000);
    let answers = rows[0].1.bytes().zip(0..).filter(|(answer, _)| *answer == b'.');
    assert_eq!(seconds.collect::<Vec<_>>(), answers.map(|(_, at)| at).collect::<Vec<_>>());
}

/// Readers keep 16 figures of a target in order.
#[test]
fn a_target_that_often_fails_has_few_figures() {
    let dir = tempfile::tempdir().unwrap();
    let mut index = written(dir.path(), &results(&[("a", &"...f".repeat(100))]));
    let text = shown(&thinned(dir.path(), &mut index, &[]));
    assert!(text.starts_with("S1-3:13 f4 s5-7 f8 "), "{text}");
}

#[test]
fn a_reader_that_starts_within_a_summary_gets_a_gap_for_the_rest() {
    let dir = tempfile::tempdir().unwrap();
    let mut index = written(dir.path(), &results(&[("a", ".......f........")]));
    let whole = thinned(dir.path(), &mut index, &[]);
    assert_eq!(shown(&whole), "S1-7:2 f8 s9-16");
    assert_eq!(shown(&read(&index, 5)), "g5-7:summarised f8 s9-16");
    assert_eq!(shown(&read(&index, 12)), "g12-16:summarised");
}

#[test]
fn a_summary_ends_at_an_acknowledged_record_before_a_damaged_line() {
    let dir = tempfile::tempdir().unwrap();
    let mut index = written(dir.path(), &results(&[("a", "................")]));
    let path = index.oldest_uncompacted(None).unwrap().path.clone();
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, text.replace("\"seq\":9,", "\"seq\":x,")).unwrap();
    assert_eq!(shown(&thinned(dir.path(), &mut index, &[(8, 8)])), "S1-8:1 g9-9:damaged S10-16:1");
}

#[test]
fn a_summary_covers_at_most_half_an_hour() {
    let dir = tempfile::tempdir().unwrap();
    let mut index = written(dir.path(), &results(&[("a", &".".repeat(4000))]));
    let records = thinned(dir.path(), &mut index, &[]);
    assert_eq!(shown(&records), "S1-1800:1 S1801-3600:1 S3601-4000:1");
}

#[test]
fn figures_for_many_targets_are_spread_over_several_summaries() {
    let names: Vec<String> = (0..250).map(|n| format!("target-{n}")).collect();
    let rows: Vec<(&str, &str)> = names.iter().map(|n| (n.as_str(), "......")).collect();
    let dir = tempfile::tempdir().unwrap();
    let mut index = written(dir.path(), &results(&rows));
    let records = thinned(dir.path(), &mut index, &[]);
    let text = shown(&records);
    assert!(text == "S1-1:100 S2-2:100 S3-1500:50", "{text}");
}

#[test]
fn a_segment_that_would_hardly_shrink_is_not_summarised() {
    let dir = tempfile::tempdir().unwrap();
    let index = written(dir.path(), &results(&[("a", "f.f.f.f.f.f.f.f")]));
    let segment = index.oldest_uncompacted(None).unwrap();
    assert_eq!(compact(segment, &[], 12), None);
}

/// Every number occurs once, in order. Records that are kept are unchanged, and the summaries have
/// the figures of all others.
#[test]
fn whatever_is_thinned_adds_up_to_the_same_totals() {
    for seed in 0..setting("TCPMON_THINNED", 60) {
        let mut dice = SeededRng::new(seed);
        let mut at = 1_000_000;
        let count = 200 + dice.below(400);
        let records: Vec<(u64, Body)> = (0..count)
            .map(|_| {
                at += dice.below(60_000);
                let target = *dice.one_of(&["a", "b", "c"]);
                let body = if dice.once_in(40) {
                    Body::Ended { target: target.parse().unwrap(), address: "h:1".parse().unwrap() }
                } else {
                    result(target, at, !dice.once_in(30))
                };
                (at, body)
            })
            .collect();
        let dir = tempfile::tempdir().unwrap();
        let mut index = written(dir.path(), &records);
        let in_flight = [0, 1].map(|_| {
            let acknowledged = dice.below(count);
            (acknowledged, acknowledged + dice.below(20))
        });
        let got = thinned(dir.path(), &mut index, &in_flight);
        let (mut next, mut replaced, mut summed) = (1, (0, 0), (0, 0));
        for record in got {
            let span = record.span();
            assert_eq!(span.first, next, "seed {seed}");
            next = span.seq + 1;
            let was = &records[span.first as usize - 1..span.seq as usize];
            let Body::Summary { of, .. } = record.body else {
                assert_eq!((record.at.0, record.body), was[0].clone(), "seed {seed}");
                continue;
            };
            let whole = |cursor: u64| cursor < span.first || cursor >= span.seq;
            assert!(in_flight.iter().all(|(from, to)| (*from..=*to).all(whole)));
            for (_, body) in was {
                let Body::Result(sample) = body else {
                    panic!("{body:?} was summarised");
                };
                assert!(sample.ok());
                replaced = (replaced.0 + 1, replaced.1 + sample.us);
            }
            for sums in of {
                summed = (summed.0 + sums.count, summed.1 + sums.mean_us * sums.count);
            }
        }
        assert_eq!(next, count + 1);
        assert_eq!(summed.0, replaced.0, "seed {seed}");
        assert!(replaced.1 - summed.1 <= replaced.0, "rounded down, seed {seed}");
    }
}
