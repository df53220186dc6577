//! Simulates faults, and checks that the report, the API, the metrics, the badge and the page all
//! agree with the actual downtime.

use super::*;
use crate::base::units::timestamp;
use crate::manager::history::report;
use crate::manager::history::trends::WINDOWS;
use crate::manager::store::history::History;
use crate::manager::store::replay::tests::made::{self, ONE_SEGMENT, Writing, called, epoch};
use crate::model::record::ClockDetail;
use crate::model::record::TargetSummary;
use crate::model::stats::percent;
use crate::model::{Id, PathEvidence, PathFault, PathState};

const DAY: Duration = Duration::from_hours(24);

const FLEET: &str = r#"{
    "agents":[{"name":"attic","address":"127.0.0.1:1","anchors":["gateway"]},
              {"name":"cellar","address":"127.0.0.1:2"},{"name":"loft","address":"127.0.0.1:3"}],
    "defaults":{"interval":"10s"},
    "targets":[{"name":"gateway","address":"g:1","agents":["attic"]},
               {"name":"web","address":"w:1","group":"shop"},
               {"name":"lonely","address":"l:1","agents":["attic"],"group":"shop"},
               {"name":"db","address":"d:1"},
               {"name":"router","address":"r:1"},
               {"name":"behind","address":"b:1","depends_on":["router"]}],
    "maintenance":[{"targets":["db"],"from":"FROM","to":"UNTIL","exclude":true}]}"#;
/// Three days, in seconds.
const EARLIER: u64 = 3 * 86_400;
/// The same of nine, and a minute.
const FIRST: u64 = 9 * 86_400 + 60;
/// What is down, in seconds before now. An agent's name means its own network.
const FAULTS: [(&str, u64, u64); 7] = [
    ("web", EARLIER + 1_000, EARLIER + 600),
    ("web", 3_000, 2_700),
    ("attic", 2_400, 2_100),
    ("db", 1_800, 1_500),
    ("router", 1_200, 900),
    ("behind", 1_200, 900),
    ("web", 100, 90),
];
/// For how many seconds each target was down, as its users noticed it, in the last day and before.
const DOWN: [(&str, u64, u64); 6] = [
    ("gateway", 0, 0),
    ("web", 300, 400),
    ("lonely", 0, 0),
    ("db", 0, 0),
    ("router", 300, 0),
    ("behind", 0, 0),
];

fn history(data: &Path, id: u64, agent: &str) -> Writing {
    called(data, Id(id), agent);
    epoch(data, Id(id), 1, Epoch(0xe0 + id), ONE_SEGMENT)
}

/// Adds what an agent measures. One of three never gets through to `web`.
fn measure(h: &mut Writing, agent: &str, targets: &[&str], from: u64, to: u64) {
    for left in (to..from).rev().filter(|left| left % 10 == 0) {
        for target in targets {
            let is_broken = |(what, from, to): &(&str, u64, u64)| {
                (*what == agent || what == target) && (*to < left && left <= *from)
            };
            let ok = !FAULTS.iter().any(is_broken) && (agent, *target) != ("loft", "web");
            let at = ago(left * S);
            h.take(h.last() + 1, at, result(target, at, ok));
        }
    }
    h.store();
}

/// What stands between two texts.
fn between<'t>(text: &'t str, before: &str, after: &str) -> &'t str {
    let (_, rest) = text.split_once(before).unwrap_or_else(|| panic!("no {before} in {text}"));
    rest.split_once(after).expect(after).0
}

/// Has the manager know that its agents are away, so that it waits for none.
fn heard(core: &Core) {
    for agent in &core.fleet().agents {
        let link =
            LinkState { since: NOW, last_error: "refused".to_string(), ..LinkState::default() };
        core.board().set_link(&agent.name, link, NOW);
    }
}

/// Checks that all places have the same uptime of each target.
fn check(core: &Arc<Core>, trends: &Arc<Trends>) {
    let (fleet, now) = (core.fleet(), core.now());
    let reports = WINDOWS
        .map(|(_, days)| report::run(core.data(), &fleet, now.before(DAY * days), now).unwrap());
    heard(core);
    let metrics = look(core, trends, "/metrics");
    for (no, (name, day, before)) in DOWN.iter().enumerate() {
        let api = look(core, trends, &format!("/api/v1/targets/{name}"));
        let page = look(core, trends, &format!("/target/{name}"));
        let badge = look(core, trends, &format!("/badge/{name}/uptime.svg"));
        for (((window, days), report), title) in
            WINDOWS.iter().zip(&reports).zip(["Uptime 24 h", "7 days", "9 days"])
        {
            let target = &report.targets[no];
            let uptime = &target.all.uptime;
            let down = if *days > 1 { day + before } else { *day };
            assert_eq!(uptime.down_ms / S, down, "{name} {window}");
            let (fraction, part) =
                (uptime.share().fraction(), uptime.share().hundredths().unwrap());
            let said = between(&api, &format!("{{\"window\":\"{window}\",\"uptime\":"), "}");
            let due = format!(
                "{fraction},\"known_ms\":{},\"down_ms\":{}",
                uptime.known_ms, uptime.down_ms
            );
            assert_eq!(said, due, "{name} {window}");
            let group = target.group.as_ref().map_or_default(|group| format!(",group=\"{group}\""));
            let labels = format!("{{target=\"{name}\"{group},window=\"{window}\"}} ");
            let metric = between(&metrics, &format!("tcpmon_target_uptime_ratio{labels}"), "\n");
            assert_eq!(metric, fraction.to_string(), "{name} {window}");
            let shown = between(&page, &format!("<small>{title}</small><strong>"), "</strong>");
            let due = if part == 10_000 { "<i>100%</i>".to_string() } else { percent(part) + "%" };
            assert_eq!(shown, due, "{name} {window}");
            let due = format!("<title>{name} {window}: {} %</title>", percent(part));
            assert!(*window != "30d" || badge.contains(&due), "{due}: {badge}");
        }
    }
    // That of a group is the down time of all its targets by their known time.
    let shop = &reports[0].groups.iter().find(|(name, _)| name.as_str() == "shop").unwrap().1;
    let part = percent(shop.uptime.share().hundredths().unwrap());
    let status = look(core, trends, "/");
    let group = between(&status, "id=\"g-shop\"", "</summary>");
    assert!(group.contains(&format!("<span class=\"day\">{part}%</span>")), "{part}: {group}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn report_api_metrics_badge_and_page_have_the_same_uptime() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path();
    let silence = format!(
        r#"{{"silences":[{{"cause":"silence","targets":["web"],"from":{},"until":{},"note":""}}]}}"#,
        ago(3_600 * S).0,
        ago(2_000 * S).0
    );
    files::replace(&data.join("silences.json"), silence.as_bytes()).unwrap();
    let time = |left: u64| timestamp(ago(left * S))[..16].to_string() + "Z";
    // Around the outage: these times have no seconds.
    let fleet = FLEET.replace("FROM", &time(1_900)).replace("UNTIL", &time(1_400));
    files::replace(&data.join("fleet.json"), fleet.as_bytes()).unwrap();
    let everywhere = ["web", "db", "router", "behind"];
    let from_attic = ["gateway", "lonely", "web", "db", "router", "behind"];
    let mut attic = history(data, 7, "attic");
    // Else the page would not show all windows.
    measure(&mut attic, "attic", &from_attic, FIRST, FIRST - 100);
    measure(&mut attic, "attic", &from_attic, EARLIER + 2_000, EARLIER);
    measure(&mut attic, "attic", &from_attic, 3_600, 2_800);
    for (id, agent) in [(8, "cellar"), (9, "loft")] {
        let mut h = history(data, id, agent);
        measure(&mut h, agent, &everywhere, EARLIER + 2_000, EARLIER);
        measure(&mut h, agent, &everywhere, 3_600, 0);
    }
    made::note(data);
    let options = ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(data) };
    let core = Core::assemble(options, None).unwrap();
    core.load(&data.join("fleet.json")).unwrap();
    let trends = Trends::of(&core);
    // One agent was away, and delivers its records only now.
    measure(&mut attic, "attic", &from_attic, 2_800, 0);
    check(&core, &trends);
    check(&core, &Trends::of(&core));
}

#[test]
fn every_figure_has_one_value_in_all_formats_and_on_the_pages() {
    let _time = time::start(1);
    time::set_wall_at_zero(ago(1_000 * S).0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path();
    let fleet = r#"{"agents":[{"name":"attic","address":"127.0.0.1:1"}],"defaults":{"interval":"10s"},
        "groups":[{"name":"shop","agents":["attic"],"goal":99.995}],
        "targets":[{"name":"web","address":"w:80","group":"shop"}]}"#;
    files::replace(&data.join("fleet.json"), fleet.as_bytes()).unwrap();
    let options = ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(data) };
    let core = Core::assemble(options, None).unwrap();
    core.load(&data.join("fleet.json")).unwrap();
    // The agent joins 100 s late. The outage lasts 109.7 s, and the line is down for 3.7 s.
    let mut run = history(data, 7, "attic");
    run.put(ago(900 * S), made::start());
    run.put(ago(900 * S), made::began("web", Duration::from_secs(10)));
    for left in (0..=900).rev().step_by(10) {
        let at = ago(left * S - if left == 600 { 300 } else { 0 });
        run.put(at, result("web", at, !(491..=600).contains(&left)));
        if left == 200 {
            let fault = PathFault { since: ago(199 * S), evidence: PathEvidence::Provider };
            for (at, line) in [(ago(198 * S), Some(fault)), (ago(195_300), None)] {
                let path = PathState { line, ..PathState::default() };
                run.put(
                    at,
                    Body::Clock { boot: String::new(), up_ms: 0, detail: ClockDetail::Path(path) },
                );
            }
        }
    }
    made::note(data);
    time::set_mono(clock::mono().after(Duration::from_secs(1_000)));
    heard(&core);
    let trends = Trends::of(&core);

    let target = ["\"uptime\":0.878111,\"observed\":0.9,", "\"down_ms\":109700"];
    let agent = "\"agents\":[{\"name\":\"attic\",\"probes\":90,\"ok\":79,";
    let expected: [(&str, &[&str]); 10] = [
        ("/api/v1/report", &[target[0], target[1], &format!("{agent}{}", target[0])]),
        (
            "/report?since=1d&format=csv",
            &[",0.878111,0.9,790300,109700,0,100000,0,1,109700,109700,"],
        ),
        ("/report?since=1d&format=csv&outages=true", &[",109700,"]),
        (
            "/report?since=1d&format=text",
            &[
                "UTC 1m49s connection refused",
                "web 90 87.811 % 90.00 % 1 1m49s 1m49s",
                "shop 90 87.811 % 90.00 % 1 1m49s 1m49s",
                "web 99.995 % missed 87.811 % 1m49s 45ms 90.00 %",
                "web 13m10s 1m49s - 1m40s monitoring not running 1m40s",
                "shop 99.58 % 1 3s",
                "internet down once (3s)",
            ],
        ),
        (
            "/report?since=1d",
            &[
                "Uptime 87.811% of 1 target",
                "Downtime 1 min 49 s in total Site outages 1 3 s in total Observed 90.00% of the time",
                "web 87.811% 99.995% missed 1 1 min 49 s 45 ms 1 min 40 s 90.00%",
                "1 min 49 s web connection refused",
                "shop 99.58% 1 3 s",
            ],
        ),
        ("/api/v1/targets/web", &["\"uptime\":0.878111,", target[1]]),
        ("/api/v1/outages", &["\"duration_ms\":109700"]),
        ("/target/web", &["87.81% 1 min 49 s down", "UTC 1 min 49 s connection refused"]),
        ("/site/attic", &["99.58% 3 s down", "UTC 3 s internet down"]),
        ("/feed.atom", &["was down for 1 min 49 s"]),
    ];
    for (path, figures) in expected {
        let shown = words(&look(&core, &trends, path));
        for figure in figures {
            assert!(shown.contains(figure), "{path} lacks {figure}: {shown}");
        }
    }
}

#[test]
fn report_api_and_metrics_have_the_same_latencies() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path();
    let fleet = r#"{"agents":[{"name":"attic","address":"127.0.0.1:1"},{"name":"cellar","address":"127.0.0.1:2"}],
        "defaults":{"interval":"10s"},"targets":[{"name":"web","address":"w:1"}]}"#;
    files::replace(&data.join("fleet.json"), fleet.as_bytes()).unwrap();
    for (id, agent, least_us) in [(7, "attic", 110_000), (8, "cellar", 180_000)] {
        let mut h = history(data, id, agent);
        for no in 1..=100 {
            let mut body = result("web", ago((1_000 - no * 10) * S), no % 9 > 0);
            let Body::Result(sample) = &mut body else { unreachable!() };
            sample.us = least_us + no * 7_919 % 5_000;
            h.put(ago((1_000 - no * 10) * S), body);
        }
    }
    made::note(data);
    let options = ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(data) };
    let core = Core::assemble(options, None).unwrap();
    core.load(&data.join("fleet.json")).unwrap();
    // Until the agents have said how it is, old states are not told.
    let started = look(&core, &Trends::of(&core), "/metrics/short");
    assert!(started.contains("tcpmon_build_info") && !started.contains("web"), "{started}");
    heard(&core);
    let [short, whole] =
        ["/metrics/short", "/metrics"].map(|path| look(&core, &Trends::of(&core), path));
    let report = report::run(data, &core.fleet(), ago(2_000 * S), NOW).unwrap().json();
    let (of_target, of_agents) = report.split_once("\"agents\":").unwrap();
    let of_cellar = of_agents.split_once("cellar").unwrap().1;
    for (quantile, key) in [("0.5", "p50_us"), ("0.95", "p95_us")] {
        for (metric, report) in [
            ("tcpmon_target_latency_seconds{target=\"web\"", of_target),
            ("tcpmon_probe_latency_seconds{target=\"web\",agent=\"cellar\"", of_cellar),
        ] {
            let metric = format!("{metric},quantile=\"{quantile}\"}} ");
            let s: f64 = between(&short, &metric, "\n").parse().unwrap();
            let us = between(report, &format!("\"{key}\":"), ",");
            assert_eq!((s * 1e6).round().to_string(), us, "{metric}");
        }
    }
    // Whoever scrapes all has the same metrics.
    for line in short.lines().filter(|line| !line.starts_with("process_")) {
        assert!(whole.lines().any(|all| all == line), "{line}");
    }
    assert!(whole.contains("_bucket{") && !short.contains("_bucket{"));
}

#[test]
fn counters_go_on_after_a_restart_with_what_came_meanwhile() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path();
    let fleet = r#"{"agents":[{"name":"attic","address":"127.0.0.1:1"}],"targets":[{"name":"web","address":"w:1"}]}"#;
    files::replace(&data.join("fleet.json"), fleet.as_bytes()).unwrap();
    let options = ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(data) };
    let core = Core::assemble(options, None).unwrap();
    core.load(&data.join("fleet.json")).unwrap();
    heard(&core);
    let counted = |trends: &Arc<Trends>| -> u64 {
        let (metrics, row) = (look(&core, trends, "/metrics"), "{target=\"web\",agent=\"attic\"");
        let of = |name: &str, end: &str| -> u64 {
            let found = metrics.split(&format!("\n{name}{row}{end}")).nth(1);
            found.map_or(0, |rest| rest.lines().next().unwrap().parse().unwrap())
        };
        let refused = of("tcpmon_probe_failures_total", ",reason=\"refused\"} ");
        of("tcpmon_probe_duration_seconds_count", "} ") + refused
    };
    let mut h = history(data, 7, "attic");
    measure(&mut h, "attic", &["web"], 3_600, 3_500);
    // What was there before the first start does not count.
    let trends = Trends::of(&core);
    assert_eq!(counted(&trends), 0);
    measure(&mut h, "attic", &["web"], 3_050, 2_950);
    trends.refresh(&core, NOW);
    assert_eq!(counted(&trends), 10);
    trends.save(&core);
    measure(&mut h, "attic", &["web"], 2_900, 2_800);
    trends.refresh(&core, NOW);
    assert_eq!(counted(&trends), 20);
    // The manager is away, and the agent has no room for all results.
    let results: Vec<(Wall, u64)> = (0..30).map(|no| (ago((2_700 - no) * S), 1_000)).collect();
    let of = vec![TargetSummary::from_results("web".parse().unwrap(), &results)];
    let first = h.last() + 1;
    h.put_as(first + 29, ago(2_600 * S), Body::Summary { first, of });
    measure(&mut h, "attic", &["web"], 2_500, 2_400);
    assert_eq!(counted(&Trends::of(&core)), 60);
    let since = ago(3_055 * S);
    let report = report::run(data, &core.fleet(), since, NOW).unwrap().json();
    assert_eq!(between(&report, "\"probes\":", ","), "60");
}

#[test]
fn what_is_not_known_yet_is_not_shown() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("fleet.json");
    let fleet = r#"{"agents":[{"name":"attic","address":"127.0.0.1:1"}],"targets":[{"name":"lonely","address":"l:1"}]}"#;
    files::replace(&file, fleet.as_bytes()).unwrap();
    measure(&mut history(dir.path(), 7, "attic"), "attic", &["lonely"], 610, 0);
    made::note(dir.path());
    let options =
        ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(dir.path()) };
    let core = Core::assemble(options, None).unwrap();
    core.load(&file).unwrap();
    let page = look(&core, &Trends::of(&core), "/target/lonely");
    for text in [
        "<li><small>Uptime 10 min</small><strong><i>100%</i></strong><small></small></li><li></li><li></li>",
        "<nav aria-label=\"Range\"></nav>",
        // A unit is half a minute.
        "<svg viewBox=\"-.5 0 20 257\"",
        "<p>None in 10 min.</p>",
    ] {
        assert!(page.contains(text), "{text}: {page}");
    }
}

#[test]
fn deleted_records_change_no_outage() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path();
    let fleet = FLEET.replace("\"maintenance\":[{\"targets\":[\"db\"],\"from\":\"FROM\",\"to\":\"UNTIL\",\"exclude\":true}]", "\"alerts\":[]");
    files::replace(&data.join("fleet.json"), fleet.as_bytes()).unwrap();
    // Only one agent of three sees the first outage; all see the second.
    for (id, agent, fails) in [(7, "attic", 3_000), (8, "cellar", 0), (9, "loft", 0)] {
        called(data, Id(id), agent);
        let mut h = epoch(data, Id(id), 1, Epoch(0xe0 + id), 5_000);
        for left in (0..=3_600).rev().step_by(10) {
            let is_down = (2_900..=fails).contains(&left) || (2_500..=2_600).contains(&left);
            h.put(ago(left * S), result("web", ago(left * S), !is_down));
        }
    }
    made::note(data);
    let options = ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(data) };
    let core = Core::assemble(options, None).unwrap();
    core.load(&data.join("fleet.json")).unwrap();
    let outages = || {
        let found = report::outages(data, &core.fleet(), ago(3_600 * S), NOW).unwrap();
        found.iter().map(|outage| (NOW.0 - outage.from.0) / S).collect::<Vec<_>>()
    };
    assert_eq!(outages(), [2_600]);
    Trends::of(&core).save(&core);
    // The limit deletes what two of them have measured: first until after the second outage, then all.
    for segments in [4, 20] {
        for id in [8, 9] {
            let mut history = History::reopen(data, Id(id)).unwrap();
            (0..segments).for_each(|_| _ = history.delete_oldest().unwrap());
        }
        assert_eq!(outages(), [2_600], "{segments}");
        let shown = look(&core, &Trends::of(&core), "/target/web");
        assert_eq!(between(&shown, "<h2>Outages</h2>", "</section>").matches("<li").count(), 1);
    }
}
