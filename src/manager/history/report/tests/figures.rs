//! Tests verdicts despite lost results, the causes of gaps, and what the text report puts first.

use super::customers::{PERIOD, assert_has, customers, fleet_after, operators, probed, words};
use super::*;
use crate::model::heartbeat::WAITING;
use crate::model::record::ClockDetail;
use crate::model::record::{GapReason, TargetSummary};
use crate::model::{Failure, FailureKind};

fn whole(data: &Path, fleet: &Arc<Fleet>) -> Report {
    made::note(data);
    operators(data, fleet, PERIOD, &Selection::default())
}

/// Formats the first target's gaps in seconds before now, as in `agent 900-800`.
fn gaps(report: &Report) -> Vec<String> {
    let left = |at: Wall| (NOW.0 - at.0) / S;
    let gaps = report.targets[0].ledger.unobserved();
    gaps.map(|(span, cause)| format!("{cause} {}-{}", left(span.from), left(span.until))).collect()
}

#[test]
fn lost_results_leave_a_verdict_open_only_if_they_could_change_it() {
    use UnobservedRule::{Down, Ignore};
    // Of 800 seconds, `web` is up for 500 and down for 100, and 200 are lost.
    let data = tempfile::tempdir().unwrap();
    let mut old = history(data.path(), 7, "attic");
    probe(&mut old, 1_200, 900, true);
    probe(&mut old, 900, 800, false);
    probe(&mut old, 800, 600, true);
    let mut new = history(data.path(), 8, "attic");
    new.put(ago(400 * S), start());
    new.put(ago(400 * S), began("web", TEN));
    probe(&mut new, 400, 0, true);

    for (goal, expected) in
        [(62.5, Some(true)), (62.6, None), (85.0, None), (87.5, None), (87.6, Some(false))]
    {
        let keys = format!(r#""targets":[{{"name":"web","address":"w:80","goal":{goal}}}]"#);
        let mut report = whole(data.path(), &fleet_after(&[(2_000, keys)]));
        assert!(report.is_final() && report.has_lost_results);
        for rule in [Ignore, Down] {
            report.request.unobserved = rule;
            let assessment = report.assess(report.rows().next().unwrap()).unwrap();
            assert_eq!(assessment.verdict.is_met(), expected, "{goal} {rule}");
        }
    }
}

#[test]
fn the_wait_for_a_first_check_in_keeps_its_cause_before_any_gap() {
    type Gap = fn(&Path, &mut Writing);
    let cases: [(Gap, &[&str]); 3] = [
        (|_, _| {}, &["uncheckable 1000-600", "pending 600-200"]),
        (
            |data, _| {
                let mut next = epoch(data, Id(7), 2, Epoch(2), ONE_SEGMENT);
                next.put(ago(100 * S), start());
                next.put(
                    ago(100 * S),
                    Body::Clock { boot: "a".into(), up_ms: 9_000 * S, detail: ClockDetail::Set },
                );
                next.put(ago(100 * S), goes_on("job", TEN));
                next.put(ago(100 * S), result("job", ago(100 * S), true));
            },
            &["uncheckable 1000-600", "agent 600-200"],
        ),
        (
            |_, run| {
                run.gap(50, GapReason::Deleted);
                run.put(ago(100 * S), result("job", ago(100 * S), true));
            },
            &["uncheckable 1000-600", "history 600-200"],
        ),
    ];
    let keys = r#""targets":[{"name":"job","heartbeat":"1d","agents":["attic"]}]"#;
    for (gap, expected) in cases {
        let data = tempfile::tempdir().unwrap();
        let mut run = history(data.path(), 7, "attic");
        for at in (61..=120).rev().map(|step| ago(step * 10 * S)) {
            let Body::Result(mut sample) = result("job", at, false) else { unreachable!() };
            sample.failure = Some(Failure { why: FailureKind::Local, text: WAITING.into() });
            run.put(at, Body::Result(sample));
        }
        gap(data.path(), &mut run);
        assert_eq!(gaps(&whole(data.path(), &fleet_after(&[(2_000, keys.into())]))), expected);
    }
}

#[test]
fn a_few_lost_records_say_nothing_about_an_earlier_gap() {
    let data = tempfile::tempdir().unwrap();
    let mut run = history(data.path(), 7, "attic");
    for left in (1..=120).rev().map(|step| step * 10) {
        let at = ago(left * S);
        let Body::Result(mut sample) = result("web", at, true) else { unreachable!() };
        if left == 620 {
            sample.failure = Some(Failure { why: FailureKind::Local, text: "no memory".into() });
        }
        run.put(at, Body::Result(sample));
        if left == 600 {
            run.gap(8, GapReason::Summarised);
        }
    }
    let report = whole(data.path(), &fleet_after(&[(2_000, r#""targets":["web w:80"]"#.into())]));
    assert_eq!(gaps(&report), ["uncheckable 620-610"]);
    assert!(!report.has_lost_results);
}

/// Only the first summary of a half hour has statistics. A manager that already has some of the
/// records which that one replaces gets only the empty summaries that follow it.
#[test]
fn results_whose_summary_never_arrived_are_lost() {
    for (has_statistics, expected) in [(false, &["history 800-500"][..]), (true, &[])] {
        let data = tempfile::tempdir().unwrap();
        let mut run = history(data.path(), 7, "attic");
        probe(&mut run, 1_200, 800, true);
        let results: Vec<_> = (51..=80).rev().map(|step| (ago(step * 10 * S), 1_000)).collect();
        let mut of = Vec::new();
        of.extend(has_statistics.then(|| TargetSummary::from_results(made::name("web"), &results)));
        for left in [740, 680, 620, 560, 505] {
            let first = run.last() + 1;
            run.put_as(first + 5, ago(800 * S), Body::Summary { first, of: of.split_off(0) });
            run.put(ago(left * S), result("other", ago(left * S), false));
        }
        probe(&mut run, 500, 0, true);
        let fleet = fleet_after(&[(2_000, r#""targets":["web w:80"]"#.into())]);
        let report = whole(data.path(), &fleet);
        assert_eq!(gaps(&report), expected);
        assert_eq!(report.has_lost_results, !has_statistics);
    }
}

#[test]
fn an_outage_is_ongoing_only_in_a_period_that_ends_now() {
    let fleet = fleet_after(&[(2_000, r#""targets":["web w:80"]"#.into())]);
    let data = probed(&[("web", |left| left <= 300)]);
    let mut report = whole(data.path(), &fleet);
    for text in [report.text(usize::MAX), words(&report)] {
        assert!(text.contains("continued into the next period") && !text.contains("ongoing"));
    }
    report.request.now = report.until;
    for text in [report.text(usize::MAX), words(&report)] {
        assert!(text.contains("ongoing") && !text.contains("next period"), "{text}");
    }

    // Nobody knows whether an outage continued if the results stop in the middle of it.
    let data = tempfile::tempdir().unwrap();
    probe(&mut history(data.path(), 7, "attic"), 1_200, 500, false);
    assert_has(&whole(data.path(), &fleet).text(usize::MAX), &["end not measured"]);
}

#[test]
fn the_operators_text_starts_with_the_outages_and_folds_short_lived_targets() {
    let keys = |names: &[&str]| {
        let entry =
            |(port, name)| format!(r#"{{"name":"{name}","address":"w:{port}","group":"acme"}}"#);
        let entries: Vec<String> = (80..).zip(names).map(entry).collect();
        format!(r#""targets":[{}]"#, entries.join(","))
    };
    let fleet = fleet_after(&[
        (5_000, keys(&["web", "retired"])),
        (800, keys(&["web", "retired", "wbe"])),
        (700, keys(&["web"])),
    ]);
    let data = probed(&[("web", |left| left == 500)]);
    let report = whole(data.path(), &fleet);
    let text = report.text(usize::MAX);
    let titles: Vec<_> =
        text.split("\n\n").filter_map(|part| part.split_whitespace().next()).collect();
    assert_eq!(titles[..6], ["Report:", "OUTAGE", "TARGET", "GROUP", "TIME", "SITE"], "{text}");
    assert_eq!(text.matches("wbe").count(), 1, "{text}");
    assert_has(&text, &["\nretired (removed) ", "within an hour of being added"]);

    assert_has(&report.render(Format::Csv), &["\"wbe\""]);
    assert_has(&words(&report), &["wbe (removed)"]);
    assert_has(
        &customers(data.path(), &fleet, "group:acme").text(usize::MAX),
        &["\nwbe (removed) "],
    );
    let alone = fleet.select(&["wbe".parse().unwrap()]);
    assert_has(
        &operators(data.path(), &fleet, PERIOD, &alone).text(usize::MAX),
        &["\nwbe (removed) "],
    );
}

#[test]
fn the_text_lists_the_probes_that_failed_outside_outages() {
    for (singles, expected) in [(0, None), (4, Some("4"))] {
        let data = tempfile::tempdir().unwrap();
        let mut results = history(data.path(), 7, "attic");
        probe(&mut results, 1_200, 900, true);
        probe(&mut results, 900, 800, false);
        for (index, from) in [800, 700, 600, 500, 400, 300, 200, 100].into_iter().enumerate() {
            probe(&mut results, from, from - 50, true);
            probe(&mut results, from - 50, from - 60, index >= singles);
            probe(&mut results, from - 60, from - 100, true);
        }
        let keys = r#""targets":[{"name":"web","address":"w:80","down_after":3}]"#.to_string();
        let text = whole(data.path(), &fleet_after(&[(2_000, keys)])).text(usize::MAX);
        let table = text.split_once("FAILED PROBES").map(|(_, table)| table);
        let count = table.and_then(|table| table.lines().nth(1)?.split_whitespace().nth(1));
        assert_eq!(count, expected, "{text}");
    }
}
