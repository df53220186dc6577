//! Tests the sites in a report, also for periods whose records were summarised or deleted.

use std::path::PathBuf;

use super::*;
use crate::manager::history::report::part::Row;
use crate::manager::history::window::LongTermFiles;
use crate::manager::runtime::Core;
use crate::manager::shared::ManagerOptions;
use crate::manager::store::agent_state::AgentState;
use crate::model::line::{Hop, LineAddresses, LineEvidence, LineQuality, Trace};
use crate::model::record::ClockDetail;
use crate::model::stats::charts::Charts;
use crate::model::{Failure, FailureKind, PathEvidence, PathFault, PathState};
use crate::sys::clock::simulated as time;

const DAY: u64 = 86_400;

/// Starts the agent's run number `order`, `left` seconds ago, on a host that has just booted.
fn boot(data: &Path, order: u64, left: u64, segment_bytes: u64) -> Writing {
    called(data, Id(7), "attic");
    let mut run = epoch(data, Id(7), order, Epoch(order), segment_bytes);
    run.put(ago(left * S), start());
    run.put(
        ago(left * S),
        Body::Clock { boot: format!("boot-{order}"), up_ms: 5 * S, detail: ClockDetail::Set },
    );
    run.put(ago(left * S), goes_on("web", TEN));
    run
}

/// Records, `left` seconds ago, since when the line has been down.
fn line(run: &mut Writing, left: u64, since: Option<u64>) {
    let line =
        since.map(|since| PathFault { since: ago(since * S), evidence: PathEvidence::Provider });
    let path = PathState { line, ..PathState::default() };
    run.put(
        ago(left * S),
        Body::Clock { boot: String::new(), up_ms: 0, detail: ClockDetail::Path(path) },
    );
}

/// Writes a line cut from 900 to 800 seconds ago, and a power cut from 600 to 450.
fn troubled_history(data: &Path, segment_bytes: u64) -> PathBuf {
    let mut first = boot(data, 1, 1_000, segment_bytes);
    probe(&mut first, 1_000, 870, true);
    line(&mut first, 870, Some(900));
    probe(&mut first, 870, 800, true);
    line(&mut first, 800, None);
    probe(&mut first, 800, 600, true);
    let mut second = boot(data, 2, 450, segment_bytes);
    probe(&mut second, 450, 0, true);
    second.put(NOW, result("web", NOW, true));
    second.dir
}

/// Formats a site's outages in seconds before now, as in `line 900-800`.
fn site_outages(report: &Report, site: &str) -> Vec<String> {
    let site = report.sites.iter().find(|known| known.name.as_str() == site).unwrap();
    let left = |at: Wall| ((NOW.0 - at.0) / S).to_string();
    let mut texts = Vec::new();
    for outage in &site.outages {
        let until = site.end_of(outage).map_or_default(left);
        texts.push(format!("{} {}-{until}", outage.cause, left(outage.from)));
    }
    texts
}

#[test]
fn every_agent_is_a_site_with_its_outages_and_availability() {
    let data = tempfile::tempdir().unwrap();
    troubled_history(data.path(), ONE_SEGMENT);
    let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
    let [line_from, line_until, host_from, host_until] = [900, 800, 600, 450].map(|s| ago(s * S).0);
    let expected = format!(
        r#""sites":[{{"name":"attic","uptime":0.75,"outages":[{{"from":{line_from},"until":{line_until},"cause":"line"}},{{"from":{host_from},"until":{host_until},"cause":"host"}}],"degraded":[],"backup":[],"loss":0}},{{"name":"cellar","uptime":null,"outages":[],"degraded":[],"backup":[],"loss":null}}]"#
    );
    assert!(report.json().contains(&expected), "{}", report.json());
    assert!(
        report.text(usize::MAX).contains("power cut or reboot once (2m30s)"),
        "{}",
        report.text(usize::MAX)
    );
    assert!(report.outages.is_empty());
    let html = report.render(Format::Html);
    let (headline, _) = html.split_once("<section").unwrap();
    assert!(
        headline.contains("Site outages") && headline.contains("4 min 10 s in total"),
        "{html}"
    );

    let part = run(data.path(), &fleet(), ago(850 * S), ago(500 * S)).unwrap();
    assert_eq!(site_outages(&part, "attic"), ["line 850-800", "host 600-"]);
}

#[test]
fn a_report_for_a_group_has_no_other_site() {
    let data = tempfile::tempdir().unwrap();
    troubled_history(data.path(), ONE_SEGMENT);
    let mut fleet = fleet();
    fleet.add_to_group(&made::name("attic"), &made::name("home"));
    fleet.add_to_group(&made::name("cellar"), &made::name("shop"));
    let shop = fleet.select(&["group:shop".parse().unwrap()]);
    let report = run_selected(data.path(), &fleet, Span { from: SINCE, until: NOW }, &shop);
    assert!(report.json().contains("cellar") && !report.json().contains("attic"));
}

#[test]
fn an_outage_that_began_days_before_the_period_is_found() {
    let data = tempfile::tempdir().unwrap();
    probe(&mut boot(data.path(), 1, 3 * DAY, ONE_SEGMENT), 3 * DAY, 3 * DAY - 100, true);
    probe(&mut boot(data.path(), 2, 400, ONE_SEGMENT), 400, 0, true);
    let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
    assert_eq!(site_outages(&report, "attic"), ["host 1000-400"]);
}

#[test]
fn failures_that_an_older_agent_excused_are_an_outage_of_its_site() {
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 7, "attic");
    probe(&mut h, 1_000, 500, true);
    for left in [500, 490, 480, 470] {
        let Body::Result(mut sample) = result("web", ago(left * S), false) else { unreachable!() };
        sample.failure = Some(Failure { why: FailureKind::Local, text: "no network".into() });
        sample.network = Some(false);
        h.put(sample.at, Body::Result(sample));
    }
    probe(&mut h, 460, 0, true);
    let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
    assert_eq!(site_outages(&report, "attic"), ["unknown 500-460"]);
}

#[test]
fn an_agent_that_is_still_disconnected_has_an_ongoing_outage() {
    let data = tempfile::tempdir().unwrap();
    probe(&mut boot(data.path(), 1, 1_000, ONE_SEGMENT), 1_000, 300, true);
    let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
    assert_eq!(site_outages(&report, "attic"), [""; 0], "the manager may have been stopped");

    let attic = made::name("attic");
    let mut state = AgentState::load(data.path(), &attic).unwrap();
    state.record_disconnect(ago(305 * S), ago(275 * S), "silent for 30 s");
    state.save(data.path(), &attic).unwrap();
    let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
    assert_eq!(site_outages(&report, "attic"), ["unknown 305-"]);
}

#[test]
fn outages_outlive_their_records() {
    let data = tempfile::tempdir().unwrap();
    let data = data.path();
    troubled_history(data, 4_096);
    let expected = ["line 900-800", "host 600-450"];
    assert_eq!(site_outages(&run(data, &fleet(), SINCE, NOW).unwrap(), "attic"), expected);

    let fleet = Arc::new(fleet());
    let scope = Scope::new(Span { from: SINCE, until: NOW }, &fleet, 100).unwrap();
    let mut past: HistoryWindow<Charts> =
        HistoryWindow::read(data, &fleet, scope, NOW, |_, _, _, _| {}).unwrap();
    past.update_timelines(NOW);
    past.long_term_files(NOW, &HistoryWindow::saved_days).save(data).unwrap();

    let mut history = History::open(data, Id(7), &made::name("attic")).unwrap();
    loop {
        history.delete_oldest().unwrap();
        let report = run(data, &fleet, SINCE, NOW).unwrap();
        assert_eq!(site_outages(&report, "attic"), expected);
        if report.deleted.iter().all(|(_, from)| *from >= ago(450 * S)) {
            break;
        }
    }
}

#[test]
fn a_running_manager_restores_saved_outages_whose_file_is_damaged() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let data = tempfile::tempdir().unwrap();
    let data = data.path();
    troubled_history(data, 4_096);
    made::note(data);
    let options = ManagerOptions::of_test(data);
    let core = Core::assemble(options, None).unwrap();
    std::fs::write(data.join("fleet.json"), customer_fleet(Some("acme"))).unwrap();
    core.load(&data.join("fleet.json")).unwrap();
    LongTermFiles::update(&core).unwrap();

    let fleet = Arc::new(fleet());
    let report = || run(data, &fleet, SINCE, NOW).unwrap();
    let mut history = History::open(data, Id(7), &made::name("attic")).unwrap();
    while !report().deleted.iter().any(|(_, from)| *from >= ago(450 * S)) {
        assert!(history.delete_oldest().unwrap() > 0);
    }
    let scope = Scope::new(Span { from: SINCE, until: NOW }, &fleet, 100).unwrap();
    let mut past: HistoryWindow<Charts> =
        HistoryWindow::read(data, &fleet, scope, NOW, |_, _, _, _| {}).unwrap();

    // From now on, the only copy of the outages is in memory.
    std::fs::write(data.join("sites.json"), "{").unwrap();
    let days =
        |past: &HistoryWindow<Charts>, target: &Name| past.days(target, NOW, &Selection::default());
    past.updated_long_term_files(&core, &days).unwrap().save(data).unwrap();
    assert_eq!(site_outages(&report(), "attic"), ["line 900-800", "host 600-450"]);
}

#[test]
fn saved_timelines_are_not_replaced_while_one_of_their_files_cannot_be_read() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let data = tempfile::tempdir().unwrap();
    let data = data.path();
    troubled_history(data, 4_096);
    made::note(data);
    let options = ManagerOptions::of_test(data);
    let core = Core::assemble(options, None).unwrap();
    std::fs::write(data.join("fleet.json"), customer_fleet(Some("acme"))).unwrap();
    core.load(&data.join("fleet.json")).unwrap();

    std::fs::create_dir(data.join("days.json")).unwrap();
    let error = LongTermFiles::update(&core).unwrap_err().to_string();
    assert!(error.starts_with("read ") && !data.join("sites.json").exists(), "{error}");

    std::fs::remove_dir(data.join("days.json")).unwrap();
    std::fs::write(data.join("sites.json"), "{").unwrap();
    LongTermFiles::update(&core).unwrap();
    assert_eq!(std::fs::read(data.join("sites.json.bad")).unwrap(), b"{");
}

/// Returns a fleet file in which `attic` probes `web` for `group`, or one without that agent.
fn customer_fleet(group: Option<&str>) -> String {
    let Some(group) = group else {
        return r#"{"agents":[{"name":"cellar","address":"127.0.0.1:2"}]}"#.to_string();
    };
    format!(
        r#"{{"agents":[{{"name":"attic","address":"127.0.0.1:1"}}],
            "groups":[{{"name":"{group}","agents":["attic"]}}],
            "targets":[{{"name":"web","address":"w:80","group":"{group}"}}]}}"#
    )
}

#[test]
fn a_site_has_only_the_outages_from_its_time_in_the_group_or_the_fleet() {
    let data = tempfile::tempdir().unwrap();
    troubled_history(data.path(), ONE_SEGMENT);
    made::note(data.path());
    let mut fleet = Fleet::default();
    for (seconds, group) in [(2_000, Some("acme")), (700, None), (500, Some("bolt"))] {
        let next = parse_fleet(customer_fleet(group).as_bytes(), KeyRule::Waived).unwrap();
        fleet = Fleet { catalogue: fleet.catalogue.updated(&next, ago(seconds * S)), ..next };
    }

    for (group, expected) in [
        (None, &["line 900-800", "host 500-450"][..]),
        (Some("acme"), &["line 900-800"][..]),
        (Some("bolt"), &["host 500-450"][..]),
    ] {
        let part = group.map_or_default(|group| Selection::of_group(&made::name(group)));
        let report = run_selected(data.path(), &fleet, Span { from: SINCE, until: NOW }, &part);
        assert_eq!(site_outages(&report, "attic"), expected, "{group:?}");
    }
}

fn evidence(run: &mut Writing, left: u64, evidence: LineEvidence) {
    let path = PathState::default();
    run.put(
        ago(left * S),
        Body::Clock { boot: String::new(), up_ms: 0, detail: ClockDetail::Line { path, evidence } },
    );
}

fn traced(target: Option<&str>, router: &str) -> LineEvidence {
    let hops = vec![Hop { hop: 2, address: router.parse().unwrap() }];
    let destination = "203.0.113.10".parse().unwrap();
    LineEvidence::Trace(Trace { target: target.map(made::name), destination, hops })
}

/// Writes a cut from 900 to 800 seconds ago, the backup line from 800 to 700, and 20 % loss from
/// 600 to 500.
fn line_history(data: &Path) {
    let provider = |address: &str| {
        let provider = address.parse().ok();
        LineEvidence::Addresses(LineAddresses { provider, ..LineAddresses::default() })
    };
    let quality = |lost, degraded| {
        let quality = LineQuality { ms: 50 * S, sent: 10, lost, degraded, ..Default::default() };
        LineEvidence::Quality(quality.into())
    };
    let mut run = boot(data, 1, 1_000, 4_096);
    evidence(&mut run, 1_000, provider("198.51.100.1"));
    probe(&mut run, 1_000, 870, true);
    line(&mut run, 870, Some(900));
    evidence(&mut run, 870, traced(None, "198.51.100.1"));
    line(&mut run, 800, None);
    evidence(&mut run, 800, provider("192.0.2.1"));
    evidence(&mut run, 700, provider("198.51.100.1"));
    evidence(&mut run, 550, quality(3, Some(ago(600 * S))));
    evidence(&mut run, 500, quality(1, None));
    probe(&mut run, 500, 0, true);
}

#[test]
fn the_periods_and_traces_of_a_line_outlive_their_records() {
    let data = tempfile::tempdir().unwrap();
    let data = data.path();
    line_history(data);
    let mut fleet = fleet();
    fleet.agents[0].main_line = vec!["198.51.100.0/24".parse().unwrap()];
    fleet.update_catalogue(SINCE);
    let fleet = Arc::new(fleet);
    let [t900, t800, t700, t600, t500] = [900, 800, 700, 600, 500].map(|left| ago(left * S).0);
    let expected = format!(
        r#""outages":[{{"from":{t900},"until":{t800},"cause":"line","trace":[{{"hop":2,"address":"198.51.100.1"}}]}}],"degraded":[{{"from":{t600},"until":{t500},"loss":0.2,"symptom":"loss","place":"line","grade":"severe"}}],"backup":[{{"from":{t800},"until":{t700}}}],"loss":"#
    );
    let json = run(data, &fleet, SINCE, NOW).unwrap().json();
    assert!(json.contains(&format!("{expected}0.2")), "{json}");

    let scope = Scope::new(Span { from: SINCE, until: NOW }, &fleet, 100).unwrap();
    let mut past: HistoryWindow<Charts> =
        HistoryWindow::read(data, &fleet, scope, NOW, |_, _, _, _| {}).unwrap();
    past.update_timelines(NOW);
    past.long_term_files(NOW, &HistoryWindow::saved_days).save(data).unwrap();
    let mut history = History::open(data, Id(7), &made::name("attic")).unwrap();
    loop {
        history.delete_oldest().unwrap();
        let report = run(data, &fleet, SINCE, NOW).unwrap();
        assert!(report.json().contains(&expected), "{}", report.json());
        if report.deleted.iter().all(|(_, from)| *from > ago(500 * S)) {
            break;
        }
    }
}

#[test]
fn the_providers_report_has_one_line_and_no_target_in_any_format() {
    let data = tempfile::tempdir().unwrap();
    line_history(data.path());
    probe(&mut history(data.path(), 8, "cellar"), 1_000, 0, false);
    made::note(data.path());
    let mut fleet = fleet();
    fleet.agents[0].note = Some("circuit <4711>".to_string());
    fleet.update_catalogue(SINCE);
    let fleet = Arc::new(fleet);
    let report_until = |until: Wall| {
        let request = ReportRequest::new(Span { from: SINCE, until }, NOW, fleet.zone_of(None));
        let subject = Subject::parse(&["agent:attic".to_string()], &fleet).unwrap();
        subject.report(data.path(), &fleet, request, Format::Text, |_| Vec::new()).unwrap()
    };

    let report = report_until(ago(100 * S));
    assert!(report.is_final() && !report_until(NOW).is_final());
    assert_eq!(report.sites[0], run(data.path(), &fleet, SINCE, report.until).unwrap().sites[0]);
    for format in Format::ALL {
        let text = report.render(format);
        let text = text.split_once("<body>").map_or(&*text, |(_, body)| body);
        assert!(text.contains("19:46:02") && text.contains("after hop 2, 198.51.100.1"), "{text}");
        assert!(text.contains("20% packet loss") && !text.contains("cellar"), "{text}");
        assert!(!text.contains("web") && !text.contains("w:80"), "{text}");
        assert_eq!(text.contains("4711") && text.contains("192.0.2.1"), format != Format::Csv);
    }
    assert_eq!(report.render(Format::Csv).lines().count(), 3);
    assert!(report_until(ago(850 * S)).text(usize::MAX).contains("continued into the next period"));

    for (arguments, error) in [
        ("agent:atic", "no agent is named atic: did you mean attic?"),
        ("agent:attic web", "can't be combined"),
    ] {
        let arguments: Vec<String> = arguments.split(' ').map(String::from).collect();
        let refusal = Subject::parse(&arguments, &fleet).err().unwrap().to_string();
        assert!(refusal.contains(error), "{refusal}");
    }
}

#[test]
fn the_providers_uptime_leaves_out_the_outages_that_are_not_the_lines() {
    let data = tempfile::tempdir().unwrap();
    troubled_history(data.path(), 1 << 20);
    let fleet = Arc::new(fleet());
    let window = Span { from: ago(1_000 * S), until: NOW };
    let request = ReportRequest::new(window, NOW, fleet.zone_of(None));
    let subject = Subject::parse(&["agent:attic".to_string()], &fleet).unwrap();
    let report =
        subject.report(data.path(), &fleet, request, Format::Text, |_| Vec::new()).unwrap();

    // The line was down for 100 of the 850 seconds in which the host was on.
    let json = report.json();
    assert!(json.contains(r#""line_uptime":0.88"#) && json.contains(r#""uptime":0.75"#), "{json}");
    for text in [report.text(usize::MAX), report.render(Format::Html)] {
        assert!(text.contains("88.23") && !text.contains("75.00"), "{text}");
    }
}

#[test]
fn an_outage_keeps_its_trace_unless_its_agent_is_hidden() {
    let data = tempfile::tempdir().unwrap();
    let mut writing = boot(data.path(), 1, 1_000, ONE_SEGMENT);
    probe(&mut writing, 1_000, 500, true);
    probe(&mut writing, 500, 480, false);
    evidence(&mut writing, 485, traced(Some("web"), "198.51.100.9"));
    probe(&mut writing, 480, 400, false);
    probe(&mut writing, 400, 0, true);
    let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
    assert!(report.json().contains(r#""trace":[{"hop":2,"address":"198.51.100.9"}]"#));
    assert_eq!(Outage { agents: Vec::new(), ..report.outages[0].clone() }.trace(), []);
}

#[test]
fn an_edit_of_needs_line_applies_from_its_time_on() {
    for (edited_left, outage_count) in [(950, 0), (700, 1)] {
        let data = tempfile::tempdir().unwrap();
        let mut writing = boot(data.path(), 1, 1_000, ONE_SEGMENT);
        probe(&mut writing, 1_000, 900, true);
        line(&mut writing, 900, Some(900));
        probe(&mut writing, 900, 800, false);
        line(&mut writing, 800, None);
        probe(&mut writing, 800, 720, false);
        probe(&mut writing, 720, 0, true);

        let mut fleet = fleet();
        fleet.agents.truncate(1);
        fleet.update_catalogue(ago(2_000 * S));
        let web = fleet.targets.iter_mut().find(|target| target.name.as_str() == "web").unwrap();
        web.settings.needs_line = Some(true);
        fleet.update_catalogue(ago(edited_left * S));
        let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
        assert_eq!(report.outages.len(), outage_count, "{edited_left}");
        let is_excused = report.json().contains(r#""duration_ms":180000,"cause":"line""#);
        assert_eq!(is_excused, outage_count == 0, "{}", report.json());
    }
}

#[test]
fn a_long_table_of_addresses_has_only_the_last_change_of_each_day() {
    for (count, rows) in [(1, 0), (40, 40), (41, 1)] {
        let data = tempfile::tempdir().unwrap();
        let mut writing = boot(data.path(), 1, 1_000, ONE_SEGMENT);
        for number in 1..=count {
            let public = Some([192, 0, 2, number].into());
            let provider = Some([198, 51, 100, number].into());
            let addresses = LineAddresses { public, provider, lan: None };
            evidence(&mut writing, 1_000 - u64::from(number), LineEvidence::Addresses(addresses));
        }
        line(&mut writing, 870, Some(900));
        line(&mut writing, 800, None);
        probe(&mut writing, 800, 0, true);
        let html = run(data.path(), &fleet(), SINCE, NOW).unwrap().render(Format::Html);
        assert_eq!(html.matches("<td>192.0.2.").count(), rows, "{count}");
        let summaries = html.matches(&format!("the last of {count} changes that day")).count();
        assert_eq!([summaries, html.matches("that day").count()], [usize::from(rows == 1); 2]);
    }
}

#[test]
fn a_device_without_a_group_stands_under_the_only_site_that_reaches_it() {
    for (is_shared, heading) in [(false, "attic"), (true, "Other targets")] {
        let data = tempfile::tempdir().unwrap();
        probe(&mut history(data.path(), 7, "attic"), 1_000, 0, true);
        probe(&mut history(data.path(), 8, "cellar"), 1_000, 0, is_shared);
        let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
        let target = report.targets.iter().find(|it| it.name.as_str() == "web").unwrap();
        let section = report.headings.section(Row { target, part: &target.parts[0] });
        assert_eq!(report.headings.of_section(section), heading);
    }
}
