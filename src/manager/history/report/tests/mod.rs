//! Reports on synthetic histories, for which the correct statistics are known.

mod accounting;
mod clocks;
mod closed;
mod customers;
mod figures;
mod identity;
mod inherited;
mod list;
mod live;
mod provider;
mod sites;
mod suppressed;
mod totals;

use std::time::Duration;

use super::*;
use crate::base::units::timestamp;
use crate::fleet::{FleetTarget, KeyRule, parse_fleet};
use crate::manager::store::agent_state::ClockSetting;
use crate::manager::store::history::History;
use crate::manager::store::replay::tests::made::{
    self, NOW, ONE_SEGMENT, Writing, ago, began, called, ended, epoch, goes_on, result, save, start,
};
use crate::model::maintenance::{Maintenance, Span};
use crate::model::record::Body;
use crate::model::{DownWhen, Epoch, Id, Tls, Want};
use crate::sys::journal::{Depth, Index, compact};

const E: Epoch = Epoch(0xe);
const S: u64 = 1_000;
const TEN: Duration = Duration::from_secs(10);
/// Reports cover the last 1,000 seconds.
const SINCE: Wall = Wall(NOW.0 - 1_000 * S);

fn fleet() -> Fleet {
    let text = r#"{
      "agents": [{"name":"attic","address":"h:1"},{"name":"cellar","address":"h:2"}],
      "targets": [
        {"name":"web","address":"w:80","interval":"10s"},
        {"name":"db","address":"w:80","interval":"10s","agents":["attic"]}]}"#;
    parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
}

/// Reports as the command does. First it notes what a manager notes while it stores histories.
fn run(data: &Path, fleet: &Fleet, since: Wall, until: Wall) -> Result<Report> {
    made::note(data);
    super::run(data, &Arc::new(fleet.clone()), since, until)
}

/// Reports on a part of the fleet, as of the end of `window`.
fn run_selected(data: &Path, fleet: &Fleet, window: Span, selection: &Selection) -> Report {
    let request = ReportRequest::new(window, window.until, fleet.zone_of(None));
    build(data, &Arc::new(fleet.clone()), request, selection).unwrap()
}

fn history(data: &Path, id: u64, agent: &str) -> Writing {
    called(data, Id(id), agent);
    epoch(data, Id(id), 1, Epoch(0xe0 + id), ONE_SEGMENT)
}

/// Adds results of `web`, one every ten seconds: from `from` seconds ago until `to` seconds ago.
fn probe(h: &mut Writing, from: u64, to: u64, ok: bool) {
    let mut left = from;
    while left > to {
        h.put(ago(left * S), result("web", ago(left * S), ok));
        left = left.saturating_sub(10);
    }
}

/// Of one target from one agent: probes, answers, and the seconds up, known and scheduled.
type Expected = (u64, u64, u64, u64, u64);

fn row_stats(report: &Report, target: &str, agent: &str) -> Expected {
    let target = report.targets.iter().find(|t| t.name.as_str() == target);
    let agents = &target.unwrap().agents;
    let (_, numbers) = agents.iter().find(|(a, ..)| a.as_str() == agent).unwrap();
    let (counted, uptime) = (&numbers.counted, &numbers.uptime);
    let up_ms = uptime.known_ms - uptime.down_ms;
    let ok = counted.latencies.count();
    (counted.probes, ok, up_ms / S, uptime.known_ms / S, numbers.scheduled_ms / S)
}

type Case = (&'static str, fn(&mut Writing), Expected);

fn check(cases: &[Case]) {
    for (what, write, expected) in cases {
        let data = tempfile::tempdir().unwrap();
        let mut h = history(data.path(), 7, "attic");
        write(&mut h);
        let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
        assert_eq!(row_stats(&report, "web", "attic"), *expected, "{what}");
    }
}

#[test]
fn only_time_with_results_counts_as_measured() {
    check(&[
        ("no results", |_| {}, (0, 0, 0, 0, 1_000)),
        (
            "the whole window and before",
            |h| probe(h, 1_205, 0, true),
            (100, 100, 1_000, 1_000, 1_000),
        ),
        (
            "down for a while",
            |h| {
                probe(h, 1_000, 500, true);
                probe(h, 500, 400, false);
                probe(h, 400, 0, true);
            },
            (100, 90, 900, 1_000, 1_000),
        ),
        (
            "not measured for a while",
            |h| {
                probe(h, 1_000, 500, true);
                probe(h, 400, 0, true);
            },
            (90, 90, 900, 900, 1_000),
        ),
    ]);
}

#[test]
fn time_is_scheduled_while_the_target_should_be_probed() {
    check(&[
        (
            "began within the window",
            |h| {
                h.put(ago(900 * S), start());
                h.put(ago(600 * S), began("web", TEN));
                probe(h, 600, 0, true);
            },
            (60, 60, 600, 600, 600),
        ),
        (
            "began before the window",
            |h| {
                h.put(ago(1_100 * S), began("web", TEN));
                probe(h, 600, 0, true);
            },
            (60, 60, 600, 600, 1_000),
        ),
        (
            "the agent was off, then probed it again",
            |h| {
                h.put(ago(600 * S), start());
                h.put(ago(600 * S), goes_on("web", TEN));
                probe(h, 600, 0, true);
            },
            (60, 60, 600, 600, 1_000),
        ),
        (
            "the agent restarted in between",
            |h| {
                probe(h, 1_000, 500, true);
                h.put(ago(505 * S), start());
                h.put(ago(505 * S), goes_on("web", TEN));
                probe(h, 400, 0, true);
            },
            (90, 90, 900, 900, 1_000),
        ),
        (
            "new on an agent that had restarted before",
            |h| {
                h.put(ago(900 * S), start());
                h.put(ago(900 * S), goes_on("db", TEN));
                h.put(ago(300 * S), began("web", TEN));
                probe(h, 300, 0, true);
            },
            (30, 30, 300, 300, 300),
        ),
        (
            "ended, and began again later",
            |h| {
                probe(h, 1_000, 800, true);
                h.put(ago(805 * S), ended("web"));
                h.put(ago(200 * S), began("web", TEN));
                probe(h, 200, 0, true);
            },
            (40, 40, 395, 395, 395),
        ),
        ("ended, no other record", |h| h.put(ago(700 * S), ended("web")), (0, 0, 0, 0, 300)),
        (
            "its interval was changed",
            |h| {
                h.put(ago(1_000 * S), began("web", Duration::from_secs(100)));
                h.put(ago(1_000 * S), result("web", ago(1_000 * S), true));
                h.put(ago(900 * S), result("web", ago(900 * S), false));
                h.put(ago(800 * S), began("web", TEN));
                h.put(ago(800 * S), result("web", ago(800 * S), true));
            },
            (3, 2, 210, 210, 1_000),
        ),
    ]);
}

#[test]
fn a_result_just_before_the_window_covers_its_start() {
    let data = tempfile::tempdir().unwrap();
    called(data.path(), Id(7), "attic");
    let mut h = epoch(data.path(), Id(7), 1, E, 1);
    h.put(ago(1_300 * S), result("web", ago(1_300 * S), true));
    h.put(ago(700 * S), result("web", ago(700 * S), true));
    let mut fleet = fleet();
    fleet.targets[0].settings.interval = Some(Duration::from_mins(10));
    let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
    assert_eq!(row_stats(&report, "web", "attic"), (1, 1, 1_000, 1_000, 1_000));
}

/// The agent's record of the longer interval is older than the report's window.
#[test]
fn all_is_observed_although_a_target_was_probed_less_often() {
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 7, "attic");
    for left in (2..=30).rev().map(|minute| minute * 60) {
        h.put(ago(left * S), result("web", ago(left * S), true));
    }
    h.put(ago(70 * S), began("web", TEN));
    probe(&mut h, 70, 0, true);
    let [mut fleet, mut before] = [fleet(), fleet()];
    before.targets[0].settings.interval = Some(Duration::from_mins(1));
    fleet.catalogue = before.migrated().updated(&fleet, ago(70 * S));
    let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
    let observed = report.targets[0].all.observed().fraction();
    assert!(observed > 0.95, "{observed}");
}

#[test]
fn a_report_says_since_when_there_are_records() {
    let data = tempfile::tempdir().unwrap();
    called(data.path(), Id(7), "attic");
    let mut h = epoch(data.path(), Id(7), 1, E, 4_096);
    probe(&mut h, 900, 0, true);
    let text = || run(data.path(), &fleet(), SINCE, NOW).unwrap().text(usize::MAX);
    assert!(!text().contains("deleted"));
    let mut history = History::open(data.path(), Id(7), &"attic".parse().unwrap()).unwrap();
    let deleted = history.delete_oldest().unwrap();
    let first = timestamp(ago((900 - deleted * 10) * S));
    let expected = format!("Records of attic from before {} {}", &first[..10], &first[11..19]);
    assert!(text().contains(&expected), "{expected} {}", text());
}

#[test]
fn a_removed_row_is_scheduled_until_its_last_result_expires() {
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 8, "cellar");
    h.put(ago(500 * S), began("db", TEN));
    h.put(ago(500 * S), result("db", ago(500 * S), true));
    h.put(ago(480 * S), result("db", ago(480 * S), true));
    let mut gone = history(data.path(), 9, "gone");
    probe(&mut gone, 1_000, 0, true);
    let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
    assert_eq!(row_stats(&report, "db", "cellar"), (2, 2, 30, 30, 30));
    h.put(ago(470 * S), result("db", ago(470 * S), false));
    h.put(ago(460 * S), result("db", ago(460 * S), false));
    h.put(ago(450 * S), result("db", ago(450 * S), false));
    let later = run(data.path(), &fleet(), SINCE, ago(400 * S)).unwrap();
    assert_eq!(down(&later.targets[1].all), (1, 30, 0, 0));
    // What an agent measured that has left the fleet still counts.
    assert_eq!(report.targets[0].agents.len(), 3);
}

#[test]
fn rows_of_two_machines_with_the_same_name_are_joined() {
    let data = tempfile::tempdir().unwrap();
    let mut old = history(data.path(), 7, "attic");
    probe(&mut old, 1_000, 500, true);
    let mut new = history(data.path(), 3, "attic");
    new.put(ago(300 * S), start());
    new.put(ago(290 * S), began("web", TEN));
    probe(&mut new, 290, 0, true);
    let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
    assert_eq!(row_stats(&report, "web", "attic"), (79, 79, 790, 790, 1_000));
}

#[test]
fn a_report_lists_what_only_one_place_saw() {
    let data = tempfile::tempdir().unwrap();
    for (id, agent) in [(7, "attic"), (8, "cellar")] {
        probe(&mut history(data.path(), id, agent), 1_000, 0, true);
    }
    let all = |report: Report| report.text(usize::MAX);
    let report = || run(data.path(), &fleet(), SINCE, NOW).unwrap();
    assert!(!all(report()).contains("PARTIAL OUTAGE"));
    let mut far = history(data.path(), 9, "far");
    probe(&mut far, 1_000, 900, true);
    probe(&mut far, 900, 200, false);
    probe(&mut far, 200, 0, true);
    let mut fleet = fleet();
    let far = crate::fleet::FleetAgent { name: made::name("far"), ..fleet.agents[0].clone() };
    fleet.agents.push(far);
    let text = all(run(data.path(), &fleet, SINCE, NOW).unwrap());
    let expected = "\
PARTIAL OUTAGE  BEGAN                    ENDED         LASTED  WHY
web             2026-11-24 19:46:02 UTC  19:57:42 UTC  11m40s  from far: connection refused
";
    assert!(text.contains(expected), "{text}");
    assert!(text.contains("No target was down overall"), "{text}");

    let during = run(data.path(), &fleet, SINCE, NOW.offset_by(-300_000)).unwrap().text(usize::MAX);
    assert!(during.contains("19:46:02 UTC  ongoing"), "{during}");
}

/// Two agents that see the same target differently.
fn two_agent_report(data: &Path) -> Report {
    let mut attic = history(data, 7, "attic");
    for i in 0..100u64 {
        let at = ago((1_000 - 10 * i) * S);
        let mut body = result("web", at, i % 33 != 5);
        if let crate::model::record::Body::Result(sample) = &mut body {
            // Twice, the first packet is lost.
            sample.us = 900 + 700 * i + u64::from(i % 50 == 10) * 1_000_000;
            sample.phases.connect = sample.phases.connect.map(|_| sample.us);
        }
        attic.put(at, body);
    }
    let mut cellar = history(data, 8, "cellar");
    probe(&mut cellar, 500, 300, true);
    probe(&mut cellar, 300, 260, false);
    probe(&mut cellar, 260, 0, true);
    let mut fleet = fleet();
    fleet.targets[0].settings.down_when = Some(DownWhen::Any);
    fleet.targets[0].group = Some(made::name("shop"));
    fleet.targets[0].tags = vec![made::name("public"), made::name("https")];
    fleet.targets[1].group = Some(made::name("shop"));
    run(data, &fleet, SINCE, NOW).unwrap()
}

#[test]
fn reports_match_the_golden_files() {
    let data = tempfile::tempdir().unwrap();
    let report = two_agent_report(data.path());
    made::golden("report.txt", &report.text(usize::MAX));
    made::golden("report.json", &report.json());
    let empty = run(data.path(), &Fleet::default(), SINCE, NOW).unwrap();
    made::golden("report-empty.txt", &empty.text(usize::MAX));
}

/// Outages: how many, seconds of the longest, how many ended, and the seconds of those.
type Down = (u64, u64, u64, u64);

fn down(numbers: &ReportStats) -> Down {
    crate::manager::history::uptime::tests::sums(&numbers.uptime)
}

/// Two agents probe `web` for the whole window and before. Each has the times in which its probes
/// fail, in seconds before now.
fn failing(data: &Path, attic: &[(u64, u64)], cellar: &[(u64, u64)]) {
    for (id, agent, times) in [(7, "attic", attic), (8, "cellar", cellar)] {
        let mut h = history(data, id, agent);
        let mut left = 1_100;
        for (from, to) in times {
            probe(&mut h, left, *from, true);
            probe(&mut h, *from, *to, false);
            left = *to;
        }
        probe(&mut h, left, 0, true);
    }
}

#[test]
fn reports_show_the_days_that_a_certificate_has_left() {
    let dir = tempfile::tempdir().unwrap();
    // The latest certificate of each agent counts. Of those, the one that ends first is shown.
    for (id, agent, ends) in [(7, "attic", [1, 40]), (8, "cellar", [2, 13])] {
        let mut history = history(dir.path(), id, agent);
        for (seconds, days) in [20, 10].into_iter().zip(ends) {
            let mut body = result("web", ago(seconds * S), true);
            if let Body::Result(sample) = &mut body {
                let until = Wall(NOW.0 + days * 86_400 * S);
                let certificate = Some(Certificate {
                    until,
                    from: None,
                    issuer: String::new(),
                    flaw: None,
                    trust: None,
                    redirect: None,
                });
                let (version, cipher) = (String::new(), String::new());
                sample.tls = Some(Box::new(Tls { version, cipher, certificate }));
            }
            history.put(ago(seconds * S), body);
        }
    }
    let report = run(dir.path(), &fleet(), SINCE, NOW).unwrap();
    assert!(
        report.text(usize::MAX).ends_with("\n\nCERTIFICATE  LEFT\nweb           13d\n"),
        "{}",
        report.text(usize::MAX)
    );
    let until = format!("\"cert_until\":{}", NOW.0 + 13 * 86_400 * S);
    assert!(report.json().contains(&until));

    let before_renewal = run(dir.path(), &fleet(), SINCE, ago(15 * S)).unwrap().json();
    let until = format!("\"cert_until\":{}", NOW.0 + 86_400 * S);
    assert!(before_renewal.contains(&until), "{before_renewal}");
}

#[test]
fn outages_follow_down_when_and_down_after() {
    use DownWhen::{All, Any, AtLeast, Majority};
    for (what, attic, cellar, rule, expected) in [
        ("none", &[][..], &[][..], Any, (0, 0, 0, 0)),
        ("one failure too few", &[(500, 480)], &[], Any, (0, 0, 0, 0)),
        ("just enough failures", &[(500, 470)], &[], Any, (1, 30, 1, 30)),
        ("not seen by all", &[(500, 400)], &[], All, (0, 0, 0, 0)),
        ("a tie", &[(500, 400)], &[], Majority, (0, 0, 0, 0)),
        ("by both in part", &[(500, 400)], &[(450, 350)], Majority, (1, 50, 1, 50)),
        ("by either", &[(500, 400)], &[(450, 350)], Any, (1, 150, 1, 150)),
        ("by two", &[(500, 400)], &[(450, 350)], AtLeast(2), (1, 50, 1, 50)),
        ("twice", &[(500, 400), (200, 170)], &[], Any, (2, 100, 2, 130)),
        ("from before the window", &[(1_050, 900)], &[], Any, (1, 100, 1, 100)),
        // Its third failure is the last result before the window.
        ("decided before it", &[(1_030, 990)], &[], Any, (1, 10, 1, 10)),
        ("still under way", &[(500, 400), (60, 0)], &[], Any, (2, 100, 1, 100)),
        ("not decided yet", &[(20, 0)], &[], Any, (0, 0, 0, 0)),
    ] {
        let data = tempfile::tempdir().unwrap();
        failing(data.path(), attic, cellar);
        let mut fleet = fleet();
        fleet.targets[0].settings.down_when = Some(rule);
        let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
        assert_eq!(down(&report.targets[0].all), expected, "{what}");
    }
}

#[test]
fn an_outage_is_known_from_the_results_just_before_the_window() {
    let data = tempfile::tempdir().unwrap();
    called(data.path(), Id(7), "attic");
    let mut h = epoch(data.path(), Id(7), 1, E, 1);
    // Reports skip segments that are too old.
    for left in [1_200, 1_100, 1_000, 900, 800] {
        h.put(ago(left * S), result("web", ago(left * S), left <= 900));
    }
    let mut fleet = fleet();
    fleet.targets[0].settings.interval = Some(Duration::from_secs(100));
    let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
    assert_eq!(down(&report.targets[0].all), (1, 100, 1, 100));
}

#[test]
fn each_agent_has_the_outages_that_it_saw() {
    let data = tempfile::tempdir().unwrap();
    failing(data.path(), &[(500, 400)], &[(450, 350), (100, 50)]);
    let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
    let web = &report.targets[0];
    let agents = [0, 1].map(|i| down(&web.agents[i].1));
    assert_eq!(agents, [(1, 100, 1, 100), (2, 100, 2, 150)]);
    assert_eq!(down(&web.all), (1, 50, 1, 50));
}

#[test]
fn unmeasured_time_neither_ends_nor_lengthens_an_outage() {
    type Write = fn(&mut Writing);
    let cases: [(&str, Write, Down); 5] = [
        (
            "a hole within",
            |h| {
                probe(h, 500, 450, false);
                probe(h, 300, 250, false);
                probe(h, 250, 0, true);
            },
            (1, 100, 1, 100),
        ),
        (
            "the outage ended in the hole",
            |h| {
                probe(h, 500, 450, false);
                probe(h, 300, 0, true);
            },
            (1, 50, 1, 50),
        ),
        ("nothing came after", |h| probe(h, 500, 450, false), (1, 50, 0, 0)),
        (
            "the agent was away",
            |h| {
                probe(h, 500, 450, false);
                h.put(ago(425 * S), start());
                h.put(ago(425 * S), goes_on("web", TEN));
                probe(h, 425, 375, false);
                probe(h, 375, 0, true);
            },
            (1, 100, 1, 100),
        ),
        (
            "the agent stopped probing it",
            |h| {
                probe(h, 500, 450, false);
                h.put(ago(455 * S), ended("web"));
            },
            (1, 45, 0, 0),
        ),
    ];
    for (what, write, expected) in cases {
        let data = tempfile::tempdir().unwrap();
        let mut h = history(data.path(), 7, "attic");
        probe(&mut h, 1_000, 500, true);
        write(&mut h);
        let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
        assert_eq!(down(&report.targets[0].all), expected, "{what}");
    }
}

#[test]
fn target_settings_decide_what_counts_as_down() {
    type Set = fn(&mut FleetTarget);
    let rules: [(&str, Set, Down); 4] = [
        ("the defaults", |_| {}, (1, 30, 1, 30)),
        ("slow is not down", |t| t.settings.slow = Some(Duration::from_micros(10)), (1, 30, 1, 30)),
        ("one more failure needed", |t| t.settings.down_after = "4".parse().ok(), (0, 0, 0, 0)),
        (
            "a port that should be closed",
            |t| {
                t.want = Want::Closed;
                t.settings.slow = Some(Duration::from_micros(10));
            },
            (1, 30, 1, 30),
        ),
    ];
    for (what, set, expected) in rules {
        let data = tempfile::tempdir().unwrap();
        failing(data.path(), &[(500, 470)], &[(500, 470)]);
        let mut fleet = fleet();
        set(&mut fleet.targets[0]);
        let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
        assert_eq!(down(&report.targets[0].all), expected, "{what}");
    }
}

#[test]
fn groups_and_tags_are_the_sums_of_their_targets() {
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 7, "attic");
    let mut put = |target: &str, from: u64, to: u64, ok: bool| {
        for left in (to + 1..=from).rev().filter(|left| left % 10 == 0) {
            h.put(ago(left * S), result(target, ago(left * S), ok));
        }
    };
    for (target, down) in [("web", 100), ("db", 50), ("mail", 0)] {
        put(target, 1_000, 500, true);
        put(target, 500, 500 - down, false);
        put(target, 500 - down, 0, true);
    }
    let mut fleet = fleet();
    fleet.agents.truncate(1);
    let mail = FleetTarget::new(made::name("mail"), "m:25".parse().unwrap());
    fleet.targets.push(mail);
    for (target, group, tags) in [(0, "shop", "a"), (1, "shop", "a b"), (2, "office", "b")] {
        fleet.targets[target].group = Some(made::name(group));
        fleet.targets[target].tags = tags.split(' ').map(made::name).collect();
    }
    let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
    let shown = |(name, n): &(Name, ReportStats)| {
        let ok = n.counted.latencies.count();
        let text = format!("{name} {ok}/{} {:?}", n.counted.probes, down(n));
        (text, n.uptime.mttr_ms().map(|ms| ms / S), n.scheduled_ms / S)
    };
    let row = |text: &str, mttr, scheduled| (text.to_string(), mttr, scheduled);
    let groups: Vec<_> = report.groups.iter().map(shown).collect();
    let shop = row("shop 185/200 (2, 100, 2, 150)", Some(75), 2_000);
    assert_eq!(groups, [row("office 100/100 (0, 0, 0, 0)", None, 1_000), shop]);
    let tags: Vec<_> = report.tags.iter().map(shown).collect();
    let a = row("a 185/200 (2, 100, 2, 150)", Some(75), 2_000);
    assert_eq!(tags, [a, row("b 195/200 (1, 50, 1, 50)", Some(50), 2_000)]);
    assert_eq!(report.groups[1].1.counted.latencies.count(), 185);
}

#[test]
fn excluded_maintenance_does_not_count() {
    let out = |targets: &str, from: u64, to: u64| Maintenance {
        comment: None,
        targets: vec![targets.parse().unwrap()],
        weekly: None,
        span: Span { from: ago(from * S), until: ago(to * S) },
        exclude: true,
        is_utc: false,
        zone: None,
        clock: None,
        title: None,
    };
    // `web` fails from 500 until 400 seconds ago.
    for (what, maintenance, expected, outages) in [
        ("none", vec![], (100, 90, 900, 1_000, 1_000), (1, 100, 1, 100)),
        ("of others", vec![out("db*", 500, 400)], (100, 90, 900, 1_000, 1_000), (1, 100, 1, 100)),
        ("all of it", vec![out("w*", 500, 400)], (90, 90, 900, 900, 900), (0, 0, 0, 0)),
        ("its middle", vec![out("web", 470, 430)], (96, 90, 900, 960, 960), (1, 60, 1, 60)),
        ("its end", vec![out("*", 450, 300)], (85, 80, 800, 850, 850), (1, 50, 1, 50)),
        (
            "overlapping",
            vec![out("*", 500, 440), out("w*", 460, 430)],
            (93, 90, 900, 930, 930),
            (1, 30, 1, 30),
        ),
        ("across a result", vec![out("*", 505, 485)], (98, 90, 895, 980, 980), (1, 85, 1, 85)),
        ("around the window", vec![out("*", 5_000, 0)], (0, 0, 0, 0, 0), (0, 0, 0, 0)),
    ] {
        let data = tempfile::tempdir().unwrap();
        failing(data.path(), &[(500, 400)], &[(500, 400)]);
        let report = run(data.path(), &Fleet { maintenance, ..fleet() }, SINCE, NOW).unwrap();
        assert_eq!(row_stats(&report, "web", "attic"), expected, "{what}");
        let web = &report.targets[0];
        assert_eq!(down(&web.all), outages, "{what}");
        let answered: u64 = web.agents.iter().map(|(.., n)| n.counted.latencies.count()).sum();
        assert_eq!(web.all.counted.latencies.count(), answered, "{what}");
    }
}

#[test]
fn a_window_that_was_written_afterwards_counts_until_it_is_corrected() {
    let out = |from: u64, to: u64| Maintenance {
        targets: vec!["web".parse().unwrap()],
        span: Span { from: ago(from * S), until: ago(to * S) },
        exclude: true,
        ..Maintenance::default()
    };
    let (written, muting) = (out(900, 400), Maintenance { exclude: false, ..out(900, 400) });
    // `web` fails from 500 until 400 seconds ago. The edits come after that.
    let data = tempfile::tempdir().unwrap();
    failing(data.path(), &[(500, 400)], &[(500, 400)]);
    for (what, edits, down_s) in [
        ("it stays", vec![vec![written.clone(), out(350, 340)]], 0),
        ("it is deleted", vec![vec![]], 0),
        ("another one takes its place", vec![vec![out(350, 340)]], 0),
        ("its end is corrected", vec![vec![out(900, 450)]], 50),
        ("it excludes no more", vec![vec![muting.clone()]], 100),
        ("the same after it was deleted", vec![vec![], vec![muting.clone()], vec![]], 100),
    ] {
        let mut fleet = fleet();
        for (ago_s, maintenance) in
            (1..30).rev().zip([vec![written.clone()]].into_iter().chain(edits))
        {
            let next = Fleet { maintenance, ..fleet.clone() };
            fleet = Fleet { catalogue: fleet.migrated().updated(&next, ago(ago_s * S)), ..next };
        }
        let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
        assert_eq!(report.targets[0].all.uptime.down_ms / S, down_s, "{what}");
    }
}

#[test]
fn too_much_excluded_maintenance_is_an_error() {
    let daily = Maintenance {
        comment: None,
        targets: vec!["web".parse().unwrap()],
        weekly: "Mon-Sun 01:00-02:00".parse().ok(),
        span: Span { from: Wall(0), until: NOW },
        exclude: true,
        is_utc: false,
        zone: None,
        clock: None,
        title: None,
    };
    let plain = Maintenance { exclude: false, ..daily.clone() };
    let window = |years: u64| Span { from: ago(years * 365 * 86_400 * S), until: NOW };
    for (maintenance, years, fits) in [(&daily, 27, true), (&daily, 28, false), (&plain, 28, true)]
    {
        let fleet = Fleet { maintenance: vec![maintenance.clone()], ..fleet() };
        assert_eq!(Scope::new(window(years), &fleet, 1).is_ok(), fits, "{years} years");
    }
}

/// Replaces the plain results of a history by summaries.
fn compact_history(h: &Writing) {
    let mut index = Index::open(&h.dir, Depth::Everything).unwrap().0;
    let segment = index.oldest_uncompacted(None).unwrap().clone();
    let text = compact(&segment, &[], 12).expect("worth it");
    assert!(text.len() < segment.bytes as usize / 3);
    crate::sys::files::replace(&segment.path, text.as_bytes()).unwrap();
    index.mark_compacted(&segment, Some(&text)).unwrap();
}

#[test]
fn summaries_give_the_same_report_as_the_results_they_replace() {
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 7, "attic");
    h.put(ago(2_000 * S), began("web", TEN));
    probe(&mut h, 2_000, 800, true);
    probe(&mut h, 800, 760, false);
    probe(&mut h, 760, 500, true);
    // Nobody measured for a while.
    h.put(ago(400 * S), start());
    h.put(ago(400 * S), goes_on("web", TEN));
    probe(&mut h, 400, 90, true);
    probe(&mut h, 90, 80, false);
    probe(&mut h, 80, 0, true);
    let ask = || run(data.path(), &fleet(), SINCE, NOW).unwrap();
    let before = ask();
    compact_history(&h);
    let after = ask();
    let figures = |report: &Report| {
        let (probes, ok, _, measured, scheduled) = row_stats(report, "web", "attic");
        let outages = report.targets[0].all.uptime.outages.clone();
        (probes, ok, measured, scheduled, outages)
    };
    assert_eq!(figures(&after), figures(&before));
    // A summary spreads its results evenly. A single failure between them may then count for less
    // than an interval.
    let up = |report: &Report| row_stats(report, "web", "attic").2;
    assert!(up(&after).abs_diff(up(&before)) <= 5);
    let quantile = |report: &Report| report.targets[0].all.counted.latencies.quantile(0.95);
    assert_eq!(quantile(&after), quantile(&before));
}
