//! Failures that are suppressed because an uplink or a dependency is down.

use super::*;

/// An agent, and for each of its targets the times in which it fails, in seconds before now.
type Sees<'a> = (&'a str, &'a [(&'a str, &'a [(u64, u64)])]);

/// Writes a history for each agent. Every target is probed every ten seconds, for the whole window
/// and before: `db` on the tick, `db+4` four seconds later.
fn write_histories(data: &Path, agents: &[Sees<'_>]) {
    for (id, (agent, targets)) in (7..).zip(agents) {
        let mut h = history(data, id, agent);
        for tick in (1..=110).rev().map(|tens| tens * 10) {
            for (target, times) in *targets {
                let (target, later) = target.split_once('+').unwrap_or((target, "0"));
                let left = tick - later.parse::<u64>().unwrap();
                let at = ago(left * S);
                let fails = times.iter().any(|(from, to)| left <= *from && left > *to);
                h.put(at, result(target, at, !fails));
            }
        }
    }
}

fn outages(fleet: &str, agents: &[Sees<'_>]) -> Vec<(String, Down)> {
    let data = tempfile::tempdir().unwrap();
    write_histories(data.path(), agents);
    let fleet = parse_fleet(fleet.as_bytes(), KeyRule::Waived).unwrap();
    let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
    let targets = report.targets.iter();
    targets.map(|t| (t.name.to_string(), down(&t.all))).collect()
}

const NONE: Down = (0, 0, 0, 0);

#[test]
fn failures_seen_with_the_uplink_down_are_no_outage() {
    let fleet = |down_when: &str| {
        format!(
            r#"{{"agents":[{{"name":"attic","address":"h:1","anchors":["gateway"]}},{{"name":"cellar","address":"h:2"}}],
            "defaults":{{"interval":"10s","down_when":"{down_when}"}},
            "targets":[{{"name":"web","address":"w:80"}},{{"name":"gateway","address":"w:80"}}]}}"#
        )
    };
    let none = ("cellar", &[("web", &[][..])][..]);
    for (what, anchor, web, other, expected) in [
        ("both fail", &[(500, 300)][..], &[(500, 300)][..], none, NONE),
        ("the anchor answers", &[], &[(500, 300)], none, (1, 200, 1, 200)),
        ("uplink down for a part of it", &[(400, 300)], &[(500, 300)], none, (1, 100, 1, 100)),
        // Meanwhile, what other agents see counts.
        (
            "others see it too",
            &[(500, 300)],
            &[(500, 300)],
            ("cellar", &[("web", &[(500, 400)][..])][..]),
            (1, 100, 1, 100),
        ),
    ] {
        let attic = ("attic", &[("web", web), ("gateway", anchor)][..]);
        let got = outages(&fleet("any"), &[attic, other]);
        assert_eq!(got[0].1, expected, "{what}");
    }
}

#[test]
fn failures_are_suppressed_by_the_anchors_of_their_time() {
    let fleet = |(anchors, gateway): (&str, &str)| {
        let attic = format!(r#"{{"name":"attic","address":"h:1","anchors":[{anchors}]}}"#);
        let attic = if anchors == "left" { "" } else { &attic };
        let text =
            format!(r#"{{"agents":[{attic}],"local":true,"targets":["web w:80",{gateway}]}}"#);
        parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
    };
    let (gateway, router) = (r#""gateway g:80""#, r#""router g:80""#);
    let (with, without) = ((r#""gateway""#, gateway), ("", gateway));
    let (first, second) = ((1, 200, 1, 200), (1, 100, 1, 100));
    let times = &[(800, 600), (300, 200)][..];
    let data = tempfile::tempdir().unwrap();
    write_histories(data.path(), &[("attic", &[("web", times), ("gateway", times)])]);
    for (what, before, after, expected) in [
        ("an anchor is added", without, with, first),
        ("it is no anchor any more", with, without, second),
        ("it leaves the fleet", with, ("", r#""other o:80""#), second),
        // The agent's later results count for nothing, and its earlier ones stay suppressed.
        ("its agent leaves the fleet", with, ("left", gateway), NONE),
        ("it gets another name", with, (r#""router""#, router), NONE),
    ] {
        let (before, mut after) = (fleet(before), fleet(after));
        after.catalogue = before.migrated().updated(&after, ago(500 * S));
        let report = run(data.path(), &after, SINCE, NOW).unwrap();
        assert_eq!(down(&report.targets[0].all), expected, "{what}");
    }
}

#[test]
fn failures_behind_a_target_that_is_down_are_no_outage() {
    let fleet = r#"{"agents":[{"name":"attic","address":"h:1"}],
        "defaults":{"interval":"10s"},
        "targets":[{"name":"db","address":"w:80","depends_on":["switch"]},
                   {"name":"switch","address":"w:80","depends_on":["router"]},
                   {"name":"router","address":"w:80"}]}"#;
    for (what, router, switch, db, expected) in [
        ("all fail", (500, 300), (500, 300), (500, 300), [NONE, NONE, (1, 200, 1, 200)]),
        (
            "db fails for longer",
            (500, 300),
            (500, 300),
            (500, 100),
            [(1, 200, 1, 200), NONE, (1, 200, 1, 200)],
        ),
        ("the router answers", (0, 0), (500, 300), (500, 300), [NONE, (1, 200, 1, 200), NONE]),
    ] {
        let sees: Vec<(&str, Vec<(u64, u64)>)> =
            vec![("db", vec![db]), ("switch", vec![switch]), ("router", vec![router])];
        let sees: Vec<(&str, &[(u64, u64)])> =
            sees.iter().map(|(name, times)| (*name, times.as_slice())).collect();
        let got: Vec<Down> =
            outages(fleet, &[("attic", &sees)]).into_iter().map(|(_, d)| d).collect();
        assert_eq!(got, expected, "{what}");
    }
}

#[test]
fn a_dependency_that_other_agents_see_down_suppresses_failures() {
    let fleet = r#"{"agents":[{"name":"attic","address":"h:1"},{"name":"cellar","address":"h:2"}],
        "defaults":{"interval":"10s"},
        "targets":[{"name":"db","address":"w:80","agents":["attic"],"depends_on":["router"]},
                   {"name":"router","address":"w:80","agents":["cellar"]}]}"#;
    let sees = [
        ("attic", &[("db", &[(500, 300)][..])][..]),
        ("cellar", &[("router", &[(500, 300)][..])][..]),
    ];
    let got = outages(fleet, &sees);
    assert_eq!((got[0].1, got[1].1), (NONE, (1, 200, 1, 200)));
}

#[test]
fn failures_just_before_or_after_their_cause_are_suppressed() {
    let fleet = r#"{"agents":[{"name":"attic","address":"h:1","anchors":["gateway"]}],
        "defaults":{"interval":"10s"},
        "targets":[{"name":"db","address":"w:80","depends_on":["router"]},
                   {"name":"router","address":"w:80"},
                   {"name":"gateway","address":"g:1"},
                   {"name":"far","address":"f:1","depends_on":["db"]}]}"#;
    let cause = [(500, 300)];
    for (what, phase, db, expected) in [
        ("begins and ends after its cause", 4, &[(500, 300)][..], NONE),
        ("begins just before its cause", 4, &[(510, 300)], NONE),
        ("starts two minutes after its cause", 4, &[(510, 180)], NONE),
        ("is still down for the next probe", 4, &[(510, 170)], (1, 134, 1, 134)),
        // The cause still answered after db had failed.
        ("begins before its cause", 4, &[(520, 300)], (1, 16, 1, 16)),
        ("begins long before its cause", 4, &[(600, 300)], (1, 96, 1, 96)),
        ("twice", 4, &[(510, 400), (390, 300)], NONE),
        ("an outage of its own before", 4, &[(900, 800), (510, 300)], (1, 100, 1, 100)),
        ("an outage of its own after", 4, &[(510, 300), (200, 100)], (1, 100, 1, 100)),
        ("goes on after its cause", 4, &[(510, 0)], (1, 300, 0, 0)),
        ("probed at the same moment", 0, &[(500, 300)], NONE),
    ] {
        let db_name = format!("db+{phase}");
        for (by, cause_name) in [("router", "router"), ("gateway", "gateway")] {
            let other = if by == "router" { "gateway" } else { "router" };
            let sees = [(db_name.as_str(), db), ("far+8", db), (cause_name, &cause), (other, &[])];
            let got = outages(fleet, &[("attic", &sees)]);
            assert_eq!(got[0].1, expected, "{what}, by {by}");
            // `far` depends on db, so its failures are suppressed in every case.
            assert_eq!(got[3].1, NONE, "{what}, by {by}");
        }
    }
}

#[test]
fn an_ongoing_failure_counts_two_minutes_after_its_cause() {
    let fleet = r#"{"agents":[{"name":"attic","address":"h:1"}],
        "defaults":{"interval":"10s"},
        "targets":[{"name":"db","address":"w:80","depends_on":["router"]},
                   {"name":"router","address":"w:80"}]}"#;
    for (until, expected) in [(110, NONE), (120, (1, 120, 0, 0))] {
        let sees = [("db", &[(200, 0)][..]), ("router", &[(200, until)])];
        assert_eq!(outages(fleet, &[("attic", &sees)])[0].1, expected, "{until}");
    }
}

#[test]
fn an_agent_with_its_uplink_down_suppresses_nothing_for_others() {
    // Only attic probes the bridge. With its uplink down, nobody knows whether the bridge is down.
    let fleet = r#"{"agents":[{"name":"attic","address":"h:1","anchors":["gateway"]},{"name":"cellar","address":"h:2"}],
        "defaults":{"interval":"10s"},
        "targets":[{"name":"db","address":"w:80","agents":["cellar"],"depends_on":["bridge"]},
                   {"name":"bridge","address":"b:1","agents":["attic"],"depends_on":["router"]},
                   {"name":"router","address":"w:80","agents":["cellar"]},
                   {"name":"gateway","address":"g:1","agents":["attic"]}]}"#;
    let fails = &[(500, 300)][..];
    for (gateway, expected) in [(&[][..], NONE), (fails, (1, 200, 1, 200))] {
        let attic = [("bridge", fails), ("gateway", gateway)];
        let cellar = [("db", fails), ("router", fails)];
        let got = outages(fleet, &[("attic", &attic), ("cellar", &cellar)]);
        assert_eq!(got[0].1, expected, "{gateway:?}");
    }
}

#[test]
fn agents_that_stopped_probing_a_dependency_use_its_verdict() {
    let fleet = r#"{"agents":[{"name":"attic","address":"h:1"},{"name":"cellar","address":"h:2"}],
        "defaults":{"interval":"10s"},
        "targets":[{"name":"db","address":"w:80","agents":["attic"],"depends_on":["router"]},
                   {"name":"router","address":"w:80","agents":["cellar"]}]}"#;
    let fleet = parse_fleet(fleet.as_bytes(), KeyRule::Waived).unwrap();
    let data = tempfile::tempdir().unwrap();
    let fails = &[(500, 300)][..];
    write_histories(data.path(), &[("attic", &[("db", fails)]), ("cellar", &[("router", fails)])]);
    // attic probed the router once, and recorded that it stopped.
    let mut h = epoch(data.path(), Id(7), 2, Epoch(0xf7), ONE_SEGMENT);
    h.put(ago(900 * S), result("router", ago(900 * S), true));
    h.put(ago(800 * S), ended("router"));
    let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
    assert_eq!(down(&report.targets[0].all), NONE);
}

/// Returns a fleet in which `db` depends on `router`.
fn pair(interval_s: u64) -> Fleet {
    let text = format!(
        r#"{{"agents":[{{"name":"attic","address":"h:1"}}], "defaults":{{"interval":"{interval_s}s"}},
        "targets":[{{"name":"db","address":"w:80","depends_on":["router"]}}, "router r:1"]}}"#
    );
    parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
}

/// Writes the results of that fleet at these `times`. Each target fails within its period. All are in seconds
/// before now.
fn write_pair(data: &Path, times: impl Iterator<Item = u64>, db: (u64, u64), router: (u64, u64)) {
    called(data, Id(7), "attic");
    let mut h = epoch(data, Id(7), 1, E, 4_000);
    for left in times {
        for (target, (from, to)) in [("db", db), ("router", router)] {
            h.put(ago(left * S), result(target, ago(left * S), left > from || left <= to));
        }
    }
}

#[test]
fn a_report_has_the_same_verdict_however_long_ago_the_dependency_failed() {
    for (interval_s, failed_s) in [(10, 9_000), (300, 9_000), (300, 150_000)] {
        for (db_from, expected_s) in [(failed_s, 0), (failed_s - 900, 1_000)] {
            let data = tempfile::tempdir().unwrap();
            let times = (1..=failed_s / interval_s + 5).rev().map(|count| count * interval_s);
            write_pair(data.path(), times, (db_from, 0), (failed_s, 0));
            let report = run(data.path(), &pair(interval_s), SINCE, NOW).unwrap();
            let down_s = report.targets[0].all.uptime.down_ms / S;
            assert_eq!(down_s, expected_s, "{interval_s} {failed_s}");
        }
    }
}

#[test]
fn a_target_that_fails_a_probe_after_its_two_minutes_has_an_outage() {
    // The dependency is back 600 s ago. As after any failure, the probes are 30 s apart.
    for (db_to, expected) in [(480, NONE), (420, (1, 180, 1, 180))] {
        let data = tempfile::tempdir().unwrap();
        write_pair(data.path(), (1..=40).rev().map(|count| count * 30), (900, db_to), (900, 600));
        let report = run(data.path(), &pair(300), SINCE, NOW).unwrap();
        assert_eq!(down(&report.targets[0].all), expected, "{db_to}");
    }
}

#[test]
fn resuming_a_failed_dependency_excuses_nothing_that_happened_during_its_pause() {
    let mut fleet = pair(10);
    for (left, is_paused) in [(2_000, false), (800, true), (300, false)] {
        fleet.targets[1].paused = is_paused;
        fleet.update_catalogue(ago(left * S));
    }
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 7, "attic");
    for left in (1..=100).rev().map(|tens| tens * 10) {
        let at = ago(left * S);
        h.put(at, result("db", at, left > 760));
        if !(301..=800).contains(&left) {
            h.put(at, result("router", at, left > 850));
        }
    }
    let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
    assert_eq!(report.targets[0].all.uptime.down_ms, 460 * S);
}

#[test]
fn a_target_has_its_two_minutes_after_a_gap_that_hides_the_return_of_its_dependency() {
    // The results resume 600 s ago.
    for gap_from in [670, 850] {
        for (db_to, expected_s) in [(500, 0), (400, 200)] {
            let data = tempfile::tempdir().unwrap();
            let times = (1..=100).rev().map(|tens| tens * 10);
            let times = times.filter(|left| !(601..gap_from).contains(left));
            write_pair(data.path(), times, (900, db_to), (900, 620));
            let report = run(data.path(), &pair(10), SINCE, NOW).unwrap();
            assert_eq!(report.targets[0].all.uptime.down_ms, expected_s * S, "{gap_from} {db_to}");
        }
    }
}

#[test]
fn a_brief_pause_of_a_failed_dependency_is_no_return() {
    let mut fleet = pair(10);
    for (left, is_paused) in [(2_000, false), (800, true), (750, false)] {
        fleet.targets[1].paused = is_paused;
        fleet.update_catalogue(ago(left * S));
    }
    let data = tempfile::tempdir().unwrap();
    write_pair(data.path(), (1..=100).rev().map(|tens| tens * 10), (870, 620), (870, 720));
    let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
    assert_eq!(down(&report.targets[0].all), NONE);
}
