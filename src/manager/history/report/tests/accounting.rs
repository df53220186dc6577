//! Checks that a report accounts for all time, gives the right causes, and says whether it is final.

use super::*;
use crate::base::json;
use crate::base::time_zone::Zone;
use crate::base::units::{format_length, parse_utc};
use crate::manager::history::report::ledger::TimeTotals;
use crate::manager::history::site_totals;
use crate::manager::store::agent_state::history_dir;
use crate::manager::store::replay::replay_period;
use crate::model::record::ClockDetail;
use crate::model::record::GapReason;
use crate::model::{Failure, FailureKind, PathEvidence, PathFault, PathState};
use crate::sim::scaled;
use crate::sys::clock::simulated::SeededRng;

const BERLIN: &str = "CET-1CEST,M3.5.0,M10.5.0/3";
const MINUTE: u64 = 60 * S;
const TARGETS: [&str; 2] = ["router", "nas"];

/// Returns the fleet of one agent or two, in which `nas` depends on `router`.
fn site_fleet(agents: &[&str], more: &str) -> Arc<Fleet> {
    let agent = |(port, name)| format!(r#"{{"name":"{name}","address":"h:{port}"}}"#);
    let agents: Vec<String> = (1..).zip(agents).map(agent).collect();
    let text = format!(
        r#"{{"agents":[{}],"defaults":{{"interval":"1m"}}{more},
        "targets":[{{"name":"router","address":"w:80"}},
                   {{"name":"nas","address":"w:80","depends_on":["router"]}}]}}"#,
        agents.join(",")
    );
    Arc::new(parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap())
}

/// Writes an agent's history from a script with one letter per minute, starting at `from`.
///
/// | letter | what happens |
/// |---|---|
/// | `u` | both targets are up |
/// | `d`, `r` | `nas` is down; the router is down, and with it `nas` |
/// | `l` | the line is down |
/// | `?` | the agent is out of file descriptors |
/// | `g` | the agent probes, but loses the records |
/// | `a`, `h` | the agent is stopped; the host is off |
fn write_script(data: &Path, id: u64, agent: &str, from: Wall, script: &str) {
    called(data, Id(id), agent);
    let mut run: Option<Writing> = None;
    let mut run_count = 0;
    let mut booted = from.offset_by(-3_600_000);
    let mut previous = 'u';
    for (minute, letter) in (0..).zip(script.chars()) {
        let at = Wall(from.0 + minute * MINUTE);
        if letter == 'h' {
            booted = at.offset_by(50_000);
        }
        if matches!(letter, 'a' | 'h') {
            run.take().iter_mut().for_each(Writing::store);
            previous = letter;
            continue;
        }

        let boot = booted.0.to_string();
        let up_ms = at.0 - booted.0;
        let history = run.get_or_insert_with(|| {
            run_count += 1;
            let mut history = epoch(data, Id(id), run_count, Epoch(id * 1_000 + run_count), 4_096);
            history.put(at, start());
            history.put(at, Body::Clock { boot: boot.clone(), up_ms, detail: ClockDetail::Set });
            let begin = if run_count == 1 { began } else { goes_on };
            for target in TARGETS {
                history.put(at, begin(target, Duration::from_mins(1)));
            }
            history
        });
        if (letter == 'l') != (previous == 'l') {
            let fault = PathFault { since: at, evidence: PathEvidence::Provider };
            let path = PathState { line: (letter == 'l').then_some(fault), ..PathState::default() };
            history.put(at, Body::Clock { boot, up_ms, detail: ClockDetail::Path(path) });
        }
        write_minute(history, at, letter);
        previous = letter;
    }
}

fn write_minute(history: &mut Writing, minute: Wall, letter: char) {
    if letter == 'g' {
        return history.gap(2, GapReason::Deleted);
    }
    // `nas` is probed first, so it fails before the router is known to be down.
    for (target, offset_ms) in [("nas", 5_000), ("router", 20_000)] {
        let at = minute.offset_by(offset_ms);
        let is_down = letter == 'r' || (letter == 'd' && target == "nas");
        let mut body = result(target, at, !is_down);
        if let (Body::Result(sample), 'l' | '?') = (&mut body, letter) {
            sample.failure = Some(Failure { why: FailureKind::Local, text: "no".into() });
            sample.network = (letter == 'l').then_some(false);
        }
        history.put(at, body);
    }
}

fn report_on(data: &Path, fleet: &Arc<Fleet>, from: Wall, until: Wall) -> Report {
    let request = ReportRequest::new(Span { from, until }, NOW, BERLIN.parse().unwrap());
    build(data, fleet, request, &Selection::default()).unwrap()
}

/// Reports on a script, without its first five minutes and its last `trailing` ones.
fn report_on_script(script: &str, trailing: u64) -> Report {
    let data = tempfile::tempdir().unwrap();
    let from = ago(600 * MINUTE);
    write_script(data.path(), 7, "attic", from, script);
    made::note(data.path());
    let until = Wall(from.0 + (script.len() as u64 - trailing) * MINUTE);
    report_on(data.path(), &site_fleet(&["attic"], ""), Wall(from.0 + 5 * MINUTE), until)
}

#[test]
fn unobserved_time_has_its_cause() {
    for (middle, expected) in [
        ("uuuuuu", &[][..]),
        ("dddddd", &[]),
        ("llllll", &[("line", 6)]),
        ("hhhhhh", &[("host", 6)]),
        ("aaaaaa", &[("agent", 6)]),
        ("rrrrrr", &[("dependency", 6)]),
        ("??????", &[("uncheckable", 6)]),
        ("gggggg", &[("history", 6)]),
        ("hhhhhhuuuuuulllll", &[("line", 5), ("host", 6)]),
        ("hhhhhhuuuuuuggggg", &[("host", 6), ("history", 5)]),
        ("llllluuuuuugggggg", &[("line", 5), ("history", 6)]),
    ] {
        let report = report_on_script(&format!("uuuuuuuuuu{middle}uuuuuuuuuu"), 5);
        let causes = report.targets[1].unobserved_by_cause();
        let causes: Vec<_> = causes.iter().map(|(cause, ms)| (cause.as_str(), *ms)).collect();
        // A result doesn't last into a power cut, and the next one comes five seconds after it.
        let ms = |cause, minutes| minutes * MINUTE + if cause == "host" { 5_000 } else { 0 };
        let expected: Vec<_> =
            expected.iter().map(|&(cause, min)| (cause, ms(cause, min))).collect();
        assert_eq!(causes, expected, "{middle}");
        assert!(report.is_final(), "{middle}");
        assert_eq!(report.has_lost_results, middle.contains('g'), "{middle}");
    }
}

#[test]
fn a_power_cut_is_no_uptime_even_if_it_is_too_short_for_the_results_to_go_stale() {
    let report = report_on_script("uuuuuuuuuuhhuuuuuuuuuu", 5);
    let causes = Vec::from_iter(report.targets[1].unobserved_by_cause());
    assert!(matches!(causes[..], [(cause, ms)] if cause.as_str() == "host" && ms == 2 * MINUTE));
}

#[test]
fn deleted_records_are_history_that_is_no_longer_kept() {
    let data = tempfile::tempdir().unwrap();
    let from = ago(600 * MINUTE);
    write_script(data.path(), 7, "attic", from, &"u".repeat(90));
    let mut history = History::open(data.path(), Id(7), &made::name("attic")).unwrap();
    assert!(history.delete_oldest().unwrap() > 0);
    let report = report_on(data.path(), &site_fleet(&["attic"], ""), from, ago(520 * MINUTE));
    let nas = &report.targets[1];
    assert_eq!(nas.all.time.total_ms(), 80 * MINUTE);
    let causes: Vec<_> =
        nas.unobserved_by_cause().into_keys().map(|cause| cause.as_str()).collect();
    assert_eq!(causes, ["history"]);
    assert!(
        report.text(usize::MAX).contains("\n\nRecords of attic from before "),
        "{}",
        report.text(usize::MAX)
    );
}

#[test]
fn a_replay_of_a_period_reads_just_one_segment_after_it() {
    let data = tempfile::tempdir().unwrap();
    let from = ago(600 * MINUTE);
    write_script(
        data.path(),
        7,
        "attic",
        from,
        &format!("uuuuu{}{}", "h".repeat(95), "u".repeat(200)),
    );
    let period = Span { from, until: ago(590 * MINUTE) };
    let mut last = from;
    let dir = history_dir(data.path(), Id(7));
    replay_period(&dir, &Default::default(), period, |_, record| last = record.at).unwrap();
    assert!((ago(500 * MINUTE)..ago(470 * MINUTE)).contains(&last), "{last:?}");
}

#[test]
fn a_report_is_not_final_until_the_agent_has_delivered() {
    let report = report_on_script("uuuuuuuuuuaaaaaaaaaa", 0);
    let expected =
        "Not final: results are still to be delivered by attic (after 2026-11-24 11:10:22 CET).";
    assert_eq!(report.describe_finality().unwrap(), expected);
    let causes = report.targets[1].unobserved_by_cause();
    assert_eq!(causes.keys().map(|cause| cause.as_str()).collect::<Vec<_>>(), ["pending"]);

    let hidden = report.for_customer(&site_fleet(&["attic"], ""), &Selection::default());
    assert_eq!(
        hidden.describe_finality().unwrap(),
        "Not final: some results are still to be delivered."
    );
    // The agent's return, long after the period, settles what happened.
    let report = report_on_script(&format!("uuuuuuuuuu{}u", "h".repeat(300)), 290);
    assert!(report.is_final());
    assert_eq!(report.gap_entries()[0].kind, "power cut or reboot");
}

fn causes_of(target: &TargetReport) -> Vec<&'static str> {
    target.unobserved_by_cause().into_keys().map(|cause| cause.as_str()).collect()
}

#[test]
fn the_last_results_of_a_replaced_or_removed_agent_never_arrived() {
    let from = ago(600 * MINUTE);
    let [replaced_at, until] = [30, 40].map(|minutes| Wall(from.0 + minutes * MINUTE));
    let data = tempfile::tempdir().unwrap();
    write_script(data.path(), 7, "attic", from, "uuuuuuuuuu");
    made::note(data.path());
    let before = site_fleet(&["attic"], "");
    let mut removed = Fleet::clone(&site_fleet(&["cellar"], ""));
    removed.catalogue = removed.catalogue.updated(&before, from).updated(&removed, NOW);
    let after_removal = report_on(data.path(), &Arc::new(removed), from, until);

    write_script(data.path(), 8, "attic", replaced_at, "uuuuuuuuuuuuuuu");
    made::note(data.path());
    let after_replacement = report_on(data.path(), &before, Wall(from.0 + MINUTE), until);
    assert!(after_replacement.sites[0].outages.iter().all(|of| of.cause.as_str() == "unknown"));
    for report in [after_removal, after_replacement] {
        let causes = causes_of(&report.targets[1]);
        assert!(causes.contains(&"lost") && !causes.contains(&"host"), "{causes:?}");
        assert!(report.is_final());
        assert!(report.describe_finality().unwrap().starts_with("Incomplete: "));
    }
}

#[test]
fn a_run_that_was_lost_whole_is_not_an_outage_of_the_agent() {
    let from = ago(600 * MINUTE);
    let minute = |count: u64| Wall(from.0 + count * MINUTE);
    let data = tempfile::tempdir().unwrap();
    // The second of four runs is lost, and the agent is stopped between the last two.
    let script = format!("{0}a{0}a{0}aaaaaaaaaa{0}", "u".repeat(40));
    write_script(data.path(), 7, "attic", from, &script);
    let dir = history_dir(data.path(), Id(7));
    for segment in &crate::manager::store::replay::epochs(&dir).unwrap()[1] {
        std::fs::remove_file(dir.join(&segment.name)).unwrap();
    }
    epoch(data.path(), Id(7), 2, Epoch(7_002), 4_096).gap(84, GapReason::Deleted);
    made::note(data.path());

    let fleet = site_fleet(&["attic"], "");
    for (since, until, expected) in [(50, 70, "history"), (110, 140, "agent"), (128, 140, "agent")]
    {
        let report = report_on(data.path(), &fleet, minute(since), minute(until));
        assert_eq!(causes_of(&report.targets[1]), [expected], "{since}");
        assert_eq!(report.has_lost_results, expected == "history", "{since}");
    }
}

#[test]
fn the_unsynced_results_before_a_power_cut_do_not_make_a_report_incomplete() {
    let data = tempfile::tempdir().unwrap();
    called(data.path(), Id(7), "attic");
    for (order, from, until) in [(1, 2_000, 700), (2, 300, 0)] {
        let mut history = epoch(data.path(), Id(7), order, Epoch(order), ONE_SEGMENT);
        history.put(ago(from * S), start());
        history.put(
            ago(from * S),
            Body::Clock { boot: order.to_string(), up_ms: 5_000, detail: ClockDetail::Set },
        );
        history.put(ago(from * S), goes_on("web", TEN));
        probe(&mut history, from, until, true);
        if order == 1 {
            history.gap(1, GapReason::Vanished);
        }
    }
    let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
    assert!(causes_of(&report.targets[0]).contains(&"host"));
    assert!(!report.has_lost_results);
}

#[test]
fn a_rolling_period_is_not_called_not_final() {
    let mut report = report_on_script("uuuuuuuuuuuuuuu", 0);
    assert!(report.describe_finality().unwrap().starts_with("Not final: "));
    report.request.now = report.until;
    assert!(
        !report.text(usize::MAX).contains("deliver")
            && !report.render(Format::Html).contains("deliver")
    );
    assert!(report.json().contains(r#""final":false"#));
    let mut customers = report.for_customer(&site_fleet(&["attic"], ""), &Selection::default());
    assert_eq!(customers.describe_finality(), None);
    customers.request = ReportRequest::for_month("this", NOW, &BERLIN.parse().unwrap()).unwrap();
    assert_eq!(customers.describe_finality().unwrap(), "Not final: the month is not over.");

    let mut report = report_on_script("uuuuuuuuuuaaaaaaaaaa", 0);
    report.request.now = report.until;
    assert!(
        report
            .describe_finality()
            .unwrap()
            .starts_with("Results are still to be delivered by attic")
    );
    let customers = report.for_customer(&site_fleet(&["attic"], ""), &Selection::default());
    assert_eq!(customers.describe_finality().unwrap(), "Some results are still to be delivered.");
}

#[test]
fn a_month_that_is_not_over_is_not_final() {
    let zone: Zone = BERLIN.parse().unwrap();
    let month = |text| ReportRequest::for_month(text, NOW, &zone);
    assert!(month("2026-11").unwrap().is_month_open());
    assert_eq!(month("2026-11").unwrap().period.until, NOW);
    assert!(!month("last").unwrap().is_month_open());
    assert_eq!(month("last"), month("2026-10"));
    assert_eq!(month("this"), month("2026-11"));
    assert!(month("2026-12").unwrap_err().contains("has begun"));
    assert!(month("November").unwrap_err().contains("\"2026-11\", \"this\" or \"last\""));
}

#[test]
fn unobserved_time_can_count_as_downtime() {
    let mut report = report_on_script("uuuuuuuuuudddduuuuaaaaaauuuuuu", 5);
    assert_eq!(report.uptime_of(&report.targets[1].all), Ratio(10 * MINUTE, 14 * MINUTE));
    report.request.unobserved = UnobservedRule::Down;
    assert_eq!(report.uptime_of(&report.targets[1].all), Ratio(10 * MINUTE, 20 * MINUTE));
    for format in [Format::Text, Format::Html] {
        let text = report.render(format);
        assert!(text.contains("50.00") && text.contains("counts as downtime"), "{text}");
    }
}

#[test]
fn a_failure_that_one_agent_sees_is_listed_but_the_edge_of_an_outage_is_not() {
    let data = tempfile::tempdir().unwrap();
    let from = ago(600 * MINUTE);
    write_script(data.path(), 7, "attic", from, "uuuuudddduuuuuddddduuuuu");
    write_script(data.path(), 8, "cellar", from, "uuuuuuuuuuuuuuudddduuuuu");
    let fleet = site_fleet(&["attic", "cellar"], "");
    let report = report_on(data.path(), &fleet, from, Wall(from.0 + 22 * MINUTE));
    assert_eq!(report.outages.len(), 1);
    let [partial] = &report.partial_outages[..] else { panic!("{:?}", report.partial_outages) };
    assert_eq!((partial.target.as_str(), partial.agent.as_str()), ("nas", "attic"));
    assert_eq!(partial.span.until.since(partial.span.from), Duration::from_mins(4));
    assert_eq!(partial.cause.as_ref().map(|cause| cause.why), Some(FailureKind::Refused));
}

#[test]
fn csv_rows_have_the_values_of_the_json_report() {
    let mut report = report_on_script("uuuuuuuuuudddduuuuhhhhhhuuuuuu", 5);
    let text = report.json();
    let document = json::parse(text.as_bytes()).unwrap();
    let nas = document.get("targets").unwrap().array().unwrap()[1];
    let csv = report.render(Format::Csv);
    let rows: Vec<Vec<&str>> = csv.split("\r\n").map(|row| row.split(',').collect()).collect();
    assert_eq!((rows.len(), rows[0][0], rows[2][0]), (4, "name", "\"nas\""));
    for (key, cell) in rows[0].iter().zip(&rows[2]).skip(3) {
        let value = nas.get(key).map_or_default(json::Value::brief);
        assert_eq!(value.replace("null", ""), *cell, "{key}");
    }
    let outage = "\"nas\",\"2026-11-24 11:11:07\",\"2026-11-24 11:15:07\"";
    assert!(report.outages_csv().lines().nth(1).unwrap().starts_with(outage));

    report.outages[0].cause.as_mut().unwrap().text = "größe".into();
    assert!(report.outages_csv().starts_with("\u{feff}target,"));
}

fn random_script(rng: &mut SeededRng, minutes: usize) -> String {
    let mut script = "uuuuu".to_string();
    while script.len() < minutes {
        let letter = *rng.one_of(&["u", "u", "u", "u", "d", "r", "l", "?", "g", "a", "h"]);
        script += &letter.repeat(1 + rng.below(9) as usize);
    }
    script + "uuuuu"
}

fn totals(report: &Report) -> Vec<TimeTotals> {
    report.targets.iter().map(|target| target.all.time).collect()
}

/// Replaces the plain results of a history with summaries, wherever that saves space.
fn summarise(data: &Path, id: Id) {
    let dir = history_dir(data, id);
    let mut index = Index::open(&dir, Depth::Everything).unwrap().0;
    let mut summarised = 0;
    while let Some(segment) = index.oldest_uncompacted(None).cloned() {
        let text = compact(&segment, &[], 12);
        if let Some(text) = &text {
            crate::sys::files::replace(&segment.path, text.as_bytes()).unwrap();
            summarised += 1;
        }
        index.mark_compacted(&segment, text.as_deref()).unwrap();
    }
    assert!(summarised > 0);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_parts_add_up_to_the_period_and_two_halves_to_the_whole() {
    let maintenance = format!(
        r#","maintenance":[{{"targets":["nas"],"weekly":"Sun 01:40-03:10","zone":"{BERLIN}","exclude":true}}]"#
    );
    for seed in 0..scaled(12, 120) {
        let mut rng = SeededRng::new(seed);
        let data = tempfile::tempdir().unwrap();
        // The clocks change at 01:00 UTC on these days. The period includes local midnight too.
        let from =
            parse_utc(["2026-03-28T21:30Z", "2026-10-24T21:30Z"][seed as usize % 2]).unwrap();
        let agents = &["attic", "cellar"][..1 + rng.below(2) as usize];
        for (id, agent) in (7..).zip(agents) {
            write_script(data.path(), id, agent, from, &random_script(&mut rng, 320));
        }
        made::note(data.path());
        if seed % 3 == 0 {
            summarise(data.path(), Id(7));
        }

        let fleet = site_fleet(agents, &maintenance);
        let since = Wall(from.0 + rng.below(20 * MINUTE));
        let until = Wall(since.0 + 300 * MINUTE);
        let whole = report_on(data.path(), &fleet, since, until);
        for target in &whole.targets {
            let ReportStats { time, uptime, .. } = &target.all;
            assert_eq!(time.total_ms(), until.0 - since.0, "seed {seed}");
            assert_eq!((time.down_ms, time.up_ms), (uptime.down_ms, uptime.share().0));
            assert_eq!(target.unobserved_by_cause().values().sum::<u64>(), time.unobserved_ms);
        }
        let excluded_minutes = if seed % 2 == 0 { 30 } else { 150 };
        assert_eq!(whole.targets[1].all.time.excluded_ms, excluded_minutes * MINUTE);

        let midnight = whole.local(until).date().start(&whole.request.zone);
        let random = (0..3).map(|_| Wall(since.0 + 1 + rng.below(299 * MINUTE)));
        for middle in random.chain([midnight]) {
            let mut sums = totals(&report_on(data.path(), &fleet, since, middle));
            let second = totals(&report_on(data.path(), &fleet, middle, until));
            sums.iter_mut().zip(&second).for_each(|(sum, more)| sum.merge(more));
            assert_eq!(sums, totals(&whole), "seed {seed}, split at {middle:?}");
        }
    }
}

#[test]
fn a_target_without_results_is_final_once_its_agent_has_delivered_later_records() {
    for (later_s, is_final) in [(110, false), (130, true)] {
        let data = tempfile::tempdir().unwrap();
        let mut history = history(data.path(), 7, "attic");
        probe(&mut history, 1_000, 490 - later_s, true);
        drop(history);
        made::note(data.path());
        let mut fleet = fleet();
        fleet.agents.truncate(1);
        let report = report_on(data.path(), &Arc::new(fleet), SINCE, ago(500 * S));
        assert_eq!(report.is_final(), is_final, "{:?}", report.describe_finality());
    }
}

#[test]
fn an_eventful_period_matches_the_golden_files_in_every_format() {
    let data = tempfile::tempdir().unwrap();
    let from = ago(600 * MINUTE);
    let attic = "uuuuuuuuuudddddduuuuulllllluuuuurrrrruuuuuhhhhhuuuuu?????uuuuuggggguuuuuaaaaauuuuudddddddddddduuuuuuuuuu";
    write_script(data.path(), 7, "attic", from, attic);
    write_script(data.path(), 8, "cellar", from, &format!("{}{}", &attic[..37], "u".repeat(60)));
    made::note(data.path());
    let [start, end] =
        [12, 14].map(|minute| crate::base::units::format_utc(Wall(from.0 + minute * MINUTE)));
    let more = format!(
        r#","maintenance":[{{"targets":["nas"],"from":"{start}","to":"{end}","exclude":true,"title":"New disk"}}]"#
    );
    let fleet = site_fleet(&["attic", "cellar"], &more);
    let report =
        report_on(data.path(), &fleet, Wall(from.0 + 5 * MINUTE), Wall(from.0 + 100 * MINUTE));
    let customers = report.clone().for_customer(&fleet, &Selection::default());
    for (audience, report) in [("operator", report), ("customer", customers)] {
        for (format, extension) in
            [(Format::Text, "txt"), (Format::Csv, "csv"), (Format::Html, "html")]
        {
            let program = concat!("tcpmon ", env!("CARGO_PKG_VERSION"));
            let text = report.render(format).replace(program, "tcpmon VERSION");
            let text = text.split_once("<body>").map_or(&*text, |(_, body)| body);
            made::golden(&format!("eventful-{audience}.{extension}"), text);
        }
        let narrow = report.text(80);
        assert!(narrow.lines().all(|line| line.chars().count() <= 80), "{narrow}");
        made::golden(&format!("eventful-{audience}-80.txt"), &narrow);
    }
}

#[test]
fn a_site_lists_the_shared_targets_that_it_alone_lost() {
    let groups = r#","groups":[{"name":"shop","agents":["attic"]}]"#;
    for (groups, own, other, expected) in [
        (groups, "uuuddddduuuu", "uuuuuuuuuuuu", Some("shared service unreachable: nas")),
        (groups, "uuuuuudddddd", "uuuuuuuuuuuu", Some("shared service unreachable: nas")),
        // Losses that add up are one incident, which says how much of it they took.
        (
            groups,
            "uuddduuddduu",
            "uuuuuuuuuuuu",
            Some("shared service unreachable: nas; 2 times, 6m in total"),
        ),
        // The server failed, the site never reached it, the line was cut, and the agent is no site.
        (groups, "uuudddddduuu", "uuuuddddduuu", None),
        (groups, "dddddddddddd", "uuuuuuuuuuuu", None),
        (groups, "uuullllluuuu", "uuuuuuuuuuuu", None),
        ("", "uuuddddduuuu", "uuuuuuuuuuuu", None),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        let from = ago(600 * MINUTE);
        let window = Span { from, until: Wall(from.0 + 12 * MINUTE) };
        write_script(data, 7, "attic", from, own);
        write_script(data, 8, "cellar", from, other);
        made::note(data);
        let fleet = site_fleet(&["attic", "cellar"], groups);
        let losses = |site: &SiteReport| {
            let all = site.incidents(window.until).into_iter().map(|it| it.describe());
            Vec::from_iter(all.filter(|text| text.starts_with("shared")))
        };

        let report = report_on(data, &fleet, from, window.until);
        let agent = &report.sites[0].name;
        assert_eq!(losses(&report.sites[0]), expected.as_slice(), "{own}");
        let status = site_history(data, &fleet, agent, window, Vec::new()).unwrap();
        assert_eq!(losses(&status), expected.as_slice(), "{own}");

        let request = || ReportRequest::new(window, NOW, BERLIN.parse().unwrap());
        let shop = fleet.select(&["group:shop".parse().unwrap()]);
        let customer = build(data, &fleet, request(), &shop).unwrap().for_customer(&fleet, &shop);
        let provider = super::super::provider::build(data, &fleet, request(), agent).unwrap();
        for report in [customer, provider] {
            let told: Vec<String> = report.sites.iter().flat_map(losses).collect();
            let nameless = expected.map(|text| text.replace("nas; ", "").replace(": nas", ""));
            assert_eq!(told, nameless.as_slice(), "{own}");
        }
    }
}

#[test]
fn every_report_sums_up_the_whole_time_in_which_a_site_lacked_a_target() {
    for (own, other, expected) in [
        ("uuddddddddduuuuu", "uuddddduuuuuuuuu", "once (9m)"),
        ("uuddddddddduuuuu", "uuuuuuddddduuuuu", "once (9m)"),
        ("uuddddddddddduuu", "uuuuudddduuuuuuu", "once (11m)"),
        ("uuddduuudddduuuu", "uuuuuuuuuuuuuuuu", "2 times (7m)"),
        ("uuddduuudddduuuu", "uuddduuuuuuuuuuu", "once (4m)"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        let from = ago(600 * MINUTE);
        let window = Span { from, until: Wall(from.0 + 16 * MINUTE) };
        write_script(data, 7, "attic", from, own);
        write_script(data, 8, "cellar", from, other);
        made::note(data);
        let groups = r#","groups":[{"name":"shop","agents":["attic"]}]"#;
        let fleet = site_fleet(&["attic", "cellar"], groups);

        let report = report_on(data, &fleet, from, window.until);
        let alone = site_history(data, &fleet, &report.sites[0].name, window, Vec::new()).unwrap();
        let partial = Spans::new(report.partial_outages.iter().map(|it| it.span).collect());
        let total = format_length(partial.total_ms());
        assert!(expected.ends_with(&format!("({total})")), "{own} {other}: {total}");
        for site in [&report.sites[0], &alone] {
            let incidents = site.incidents(window.until);
            let summary = site_totals::summarise(&incidents, &|_| "lost", format_length);
            assert_eq!(summary, format!("lost {expected}"), "{own} {other}");
        }
    }
}
