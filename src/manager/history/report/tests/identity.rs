//! Reports on fleets whose targets are added, removed, renamed and moved.

use super::*;
use crate::base::units::format_utc;
use crate::manager::history::trends::Trends;
use crate::manager::runtime::Core;
use crate::manager::shared::ManagerOptions;
use crate::model::stats::charts::Charts;
use crate::sys::clock::simulated as time;

/// Returns the last of several fleets, each of which is loaded the given number of seconds ago. The
/// group `acme` has the agent `attic`, and `bolt` has `cellar`.
fn edited(edits: &[(u64, &str)]) -> Fleet {
    let files: Vec<_> = edits.iter().map(|(seconds, list)| (*seconds, fleet_text(list))).collect();
    loaded(&files)
}

/// Like [`edited`], for complete fleet files.
fn loaded(files: &[(u64, String)]) -> Fleet {
    let mut fleet = Fleet::default();
    for (seconds, text) in files {
        let next = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        fleet = Fleet { catalogue: fleet.catalogue.updated(&next, ago(seconds * S)), ..next };
    }
    fleet
}

/// Returns a fleet file for targets that are given as `NAME ADDRESS GROUP [WAS]`.
fn fleet_text(targets: &str) -> String {
    let mut entries = Vec::new();
    for target in targets.split(", ").filter(|target| !target.is_empty()) {
        let words: Vec<&str> = target.split(' ').collect();
        let was = words.get(3).map_or_default(|was| format!(r#","was":"{was}""#));
        let [name, address, group] = [words[0], words[1], words[2]];
        entries
            .push(format!(r#"{{"name":"{name}","address":"{address}","group":"{group}"{was}}}"#));
    }
    format!(
        r#"{{"agents":[{{"name":"attic","address":"127.0.0.1:1"}},{{"name":"cellar","address":"127.0.0.1:2"}}],
            "groups":[{{"name":"acme","agents":["attic"]}},{{"name":"bolt","agents":["cellar"]}}],"targets":[{}]}}"#,
        entries.join(",")
    )
}

/// Describes each target as its name, group, probes, and the seconds that it existed and was down.
fn summary(data: &Path, fleet: &Fleet, group: Option<&str>) -> Vec<String> {
    made::note(data);
    let part = group.map_or_default(|group| Selection::of_group(&made::name(group)));
    let window = Span { from: SINCE, until: NOW };
    let report = run_selected(data, fleet, window, &part);

    let mut lines = Vec::new();
    for TargetReport { name, group, removed, existed, all, .. } in &report.targets {
        let group = group.as_ref().unwrap();
        let [existed, down] = [existed.total_ms(), all.uptime.down_ms].map(|ms| ms / S);
        let mark = if *removed { " removed" } else { "" };
        lines.push(format!("{name} {group} {} {existed} {down}{mark}", all.counted.probes));
    }
    for (group, total) in &report.groups {
        lines.push(format!("group:{group} {} {}", total.counted.probes, total.uptime.down_ms / S));
    }
    for outage in &report.outages {
        let state = if outage.until.is_some() { "ended" } else { "ongoing" };
        lines.push(format!("outage {} {} {state}", outage.target, outage.ms / S));
    }
    lines
}

/// Writes a history in which `web` begins at `from` seconds ago, and fails during `failing`.
fn probe_web(data: &Path, id: u64, agent: &str, from: u64, failing: (u64, u64)) {
    let mut history = history(data, id, agent);
    history.put(ago(from * S), began("web", TEN));
    probe(&mut history, from, failing.0, true);
    probe(&mut history, failing.0, failing.1, false);
    probe(&mut history, failing.1, 0, true);
}

#[test]
fn a_moved_target_has_a_part_in_each_group() {
    let data = tempfile::tempdir().unwrap();
    // The first agent is offline, and continues to probe after the move.
    probe_web(data.path(), 7, "attic", 2_000, (500, 100));
    probe_web(data.path(), 8, "cellar", 400, (200, 150));
    let fleet = edited(&[(2_000, "web w:80 acme"), (400, "web w:80 bolt"), (5, "www w:80 bolt")]);

    let whole = ["www bolt 100 1000 150", "group:acme 60 100", "group:bolt 40 50"];
    assert_eq!(summary(data.path(), &fleet, None)[..3], whole);
    let acme = ["web acme 60 600 100", "group:acme 60 100", "outage web 100 ended"];
    assert_eq!(summary(data.path(), &fleet, Some("acme")), acme);
    let bolt = ["www bolt 40 400 50", "group:bolt 40 50", "outage www 50 ended"];
    assert_eq!(summary(data.path(), &fleet, Some("bolt")), bolt);
}

#[test]
fn a_former_customers_report_does_not_wait_for_the_new_customers_agent() {
    let data = tempfile::tempdir().unwrap();
    probe_web(data.path(), 7, "attic", 2_000, (0, 0));
    made::note(data.path());
    let fleet = edited(&[(2_000, "web w:80 acme"), (800, "web w:80 bolt")]);
    let is_final = ["acme", "bolt"].map(|group| {
        let period = Span { from: SINCE, until: ago(500 * S) };
        run_selected(data.path(), &fleet, period, &Selection::of_group(&made::name(group)))
            .is_final()
    });
    assert_eq!(is_final, [true, false]);
}

#[test]
fn a_pause_is_unobserved_and_ends_an_outage() {
    let data = tempfile::tempdir().unwrap();
    // The agent is cut off, so it keeps probing.
    probe_web(data.path(), 7, "attic", 2_000, (700, 0));
    let running = fleet_text("web w:80 acme");
    let paused = running.replace(r#""group""#, r#""paused":true,"group""#);
    let fleet = loaded(&[(2_000, running), (600, paused)]);
    let mut report = run(data.path(), &fleet, SINCE, NOW).unwrap();
    report.request.unobserved = UnobservedRule::Down;

    let web = &report.targets[0];
    let causes = Vec::from_iter(web.unobserved_by_cause());
    assert_eq!(causes, [(ledger::UnobservedCause::Paused, 600 * S)]);
    assert_eq!(web.all.observed(), Ratio(400 * S, 1_000 * S));
    assert_eq!(report.uptime_of(&web.all), Ratio(300 * S, 1_000 * S));
    assert_eq!(report.outages[0].until, Some(ago(600 * S)));
    assert!(report.is_final());
}

#[test]
fn targets_share_a_listed_pause_only_if_they_were_paused_for_the_same_time() {
    let data = tempfile::tempdir().unwrap();
    probe_web(data.path(), 7, "attic", 2_000, (0, 0));
    let running = fleet_text("db d:80 acme, nas n:80 acme, web w:80 acme");
    let paused = |count| running.replacen(r#""group""#, r#""paused":true,"group""#, count);
    let fleet = loaded(&[(2_000, paused(0)), (600, paused(3)), (500, paused(2)), (200, paused(0))]);

    let report = run(data.path(), &fleet, SINCE, NOW).unwrap();

    let pauses = report.gap_entries().into_iter().filter(|entry| entry.kind == "paused");
    let pauses: Vec<_> = pauses.map(|entry| (entry.names, entry.ms / S)).collect();
    assert_eq!(pauses, [(vec!["web"], 100), (vec!["db", "nas"], 400)]);
}

/// Reports on `group` from 1,000 to 500 seconds ago, during which both agents were running.
fn finished_report(fleet: &Fleet, group: &str) -> Report {
    let data = tempfile::tempdir().unwrap();
    probe_web(data.path(), 7, "attic", 2_000, (700, 600));
    probe_web(data.path(), 8, "cellar", 2_000, (0, 0));
    made::note(data.path());
    let part = fleet.select(&[format!("group:{group}").parse().unwrap()]);
    run_selected(data.path(), fleet, Span { from: SINCE, until: ago(500 * S) }, &part)
}

#[test]
fn a_report_names_the_targets_that_it_covers_only_in_part() {
    let whole = finished_report(&edited(&[(2_000, "web w:80 acme")]), "acme");
    assert_eq!(whole.caveats(), [""; 0]);
    let moved = edited(&[(2_000, "web w:80 acme"), (800, "web w:80 bolt")]);
    let part = finished_report(&moved, "bolt");
    let expected = "Monitored for only part of this period: web, from 24 Nov 2026 19:47 UTC.";
    assert_eq!(part.caveats(), [expected]);

    let same_minute = edited(&[
        (2_000, "web w:80 acme, db d:80 acme"),
        (800, "web w:80 bolt, db d:80 acme"),
        (799, "web w:80 bolt, db d:80 bolt"),
    ]);
    let mut caveats = finished_report(&same_minute, "bolt").caveats();
    caveats.retain(|caveat| caveat.starts_with("Monitored"));
    assert_eq!(caveats, [expected.replace("web", "web, db")]);
}

#[test]
fn only_tags_from_before_the_end_of_a_period_count() {
    let tagged = |tag: &str| {
        fleet_text("web w:80 acme").replace(r#""group""#, &format!(r#""tags":["{tag}"],"group""#))
    };
    let fleet =
        loaded(&[(2_000, tagged("bronze")), (600, tagged("silver")), (400, tagged("gold"))]);
    let totals = finished_report(&fleet, "acme").tags;
    let tags: Vec<&str> = totals.iter().map(|(tag, _)| tag.as_str()).collect();
    assert_eq!(tags, ["silver"]);
}

#[test]
fn a_group_does_not_see_the_tags_from_after_a_move() {
    let tagged = |group: &str| {
        let tags = format!(r#""tags":["{group}-gold"],"group""#);
        fleet_text(&format!("web w:80 {group}")).replace(r#""group""#, &tags)
    };
    let fleet = loaded(&[(2_000, tagged("acme")), (400, tagged("bolt"))]);
    assert_eq!(finished_report(&fleet, "acme").targets[0].tags, [made::name("acme-gold")]);
}

#[test]
fn a_group_does_not_see_the_earlier_site_of_its_agent() {
    // The target keeps its agent, because a new one would claim its earlier results.
    let own_agent = r#""agents":["attic"],"group""#;
    let before = fleet_text("web w:80 acme").replace(r#""group""#, own_agent);
    let after = before.replace(r#"["attic"]}"#, r#"["attic","cellar"]}"#);
    let report = finished_report(&loaded(&[(2_000, before), (400, after)]), "acme");
    let sites: Vec<&str> = report.sites.iter().map(|site| site.name.as_str()).collect();
    assert_eq!(sites, ["attic"]);
}

#[test]
fn an_edited_window_counts_as_entered_afterwards_only_if_it_adds_time() {
    let with_window = |name: &str, until: u64| {
        let [from, to] = [700, until].map(|seconds| format_utc(ago(seconds * S)));
        let window = format!(
            r#""maintenance":[{{"targets":["{name}"],"from":"{from}","to":"{to}","exclude":true}}],"groups""#
        );
        fleet_text(&format!("{name} w:80 acme")).replace(r#""groups""#, &window)
    };
    for (until, expected) in [(600, &[false][..]), (550, &[false, true])] {
        let fleet = loaded(&[(2_000, with_window("web", 600)), (400, with_window("www", until))]);
        let entries = finished_report(&fleet, "acme").maintenance;
        let marks: Vec<bool> =
            entries.iter().map(|entry| entry.entered_afterwards.is_some()).collect();
        assert_eq!(marks, expected);
    }
}

#[test]
fn two_targets_with_one_name_stay_apart() {
    let data = tempfile::tempdir().unwrap();
    probe_web(data.path(), 7, "attic", 2_000, (700, 0));
    probe_web(data.path(), 8, "cellar", 300, (0, 0));
    let fleet = edited(&[(2_000, "web w:80 acme"), (600, ""), (300, "web w:80 bolt")]);

    let whole = summary(data.path(), &fleet, None);
    assert_eq!(whole[..2], ["web bolt 30 300 0", "web.former acme 40 400 100 removed"]);
    assert_eq!(whole[4..], ["outage web.former 100 ended"]);
    assert_eq!(summary(data.path(), &fleet, Some("acme"))[0], "web acme 40 400 100 removed");
}

#[test]
fn a_new_assignment_claims_earlier_results() {
    let data = tempfile::tempdir().unwrap();
    probe_web(data.path(), 7, "attic", 800, (700, 600));
    let fleet = edited(&[(2_000, ""), (300, "web w:80 acme, new n:80 acme")]);
    assert_eq!(
        summary(data.path(), &fleet, None)[..2],
        ["web acme 80 800 100", "new acme 0 300 0"]
    );
}

#[test]
fn a_renamed_agent_keeps_the_results_of_removed_targets() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let data = tempfile::tempdir().unwrap();
    probe_web(data.path(), 7, "attic", 2_000, (700, 600));
    let fleet = edited(&[(2_000, "web w:80 acme"), (500, "")]);
    let before = summary(data.path(), &fleet, None);
    assert_eq!(before[0], "web acme 50 500 100 removed");
    History::open(data.path(), Id(7), &made::name("loft")).unwrap();
    assert_eq!(summary(data.path(), &fleet, None), before);
}

#[test]
fn a_began_record_from_before_the_window_decides_between_swapped_names() {
    let data = tempfile::tempdir().unwrap();
    called(data.path(), Id(7), "attic");
    let mut history = epoch(data.path(), Id(7), 1, E, 4_096);
    history.put(ago(20_000 * S), began("web", TEN));
    probe(&mut history, 20_000, 0, true);
    // The agent has been offline since before the swap.
    let fleet = edited(&[
        (20_000, "web w:80 acme, db d:80 acme"),
        (15_000, "db w:80 acme web, web d:80 acme db"),
    ]);
    assert_eq!(
        summary(data.path(), &fleet, None)[..2],
        ["db acme 100 1000 0", "web acme 0 1000 0"]
    );
}

#[test]
fn summarised_results_follow_a_name_to_its_next_target() {
    let data = tempfile::tempdir().unwrap();
    let mut history = history(data.path(), 7, "attic");
    history.put(ago(1_000 * S), began("web", TEN));
    probe(&mut history, 1_000, 600, true);
    history.put(ago(600 * S), ended("web"));
    let address = "n:80".parse().unwrap();
    history.put(
        ago(500 * S),
        Body::Began { target: made::name("web"), address, interval: TEN, resumed: false },
    );
    probe(&mut history, 500, 0, true);
    let fleet = edited(&[(1_000, "web w:80 acme"), (600, ""), (500, "web n:80 acme")]);

    let expected = ["web acme 50 500 0", "web.former acme 40 400 0 removed"];
    assert_eq!(summary(data.path(), &fleet, None)[..2], expected);
    compact_history(&history);
    assert_eq!(summary(data.path(), &fleet, None)[..2], expected);
}

#[test]
fn the_first_start_migrates_the_edits_and_keeps_their_file() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path();
    let edits = format!(
        r#"{{"until":{},"targets":[{{"name":"web","address":"w:80","group":"acme"}}],"renamed":[{{"was":"web","is":"www"}}]}}"#,
        ago(5 * S).0
    );
    std::fs::write(data.join("fleet.edits"), &edits).unwrap();
    std::fs::write(data.join("fleet.json"), fleet_text("www w:80 acme")).unwrap();
    // This agent had the target at the time, but nothing recorded that.
    probe_web(data, 8, "cellar", 2_000, (700, 600));

    for _ in 0..2 {
        let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
        core.load(&data.join("fleet.json")).unwrap();
        assert_eq!(summary(data, &core.fleet(), None)[0], "www acme 100 1000 100");
        assert!(data.join("fleet.catalogue").exists());
        // The second start must not need the old file.
        if data.join("fleet.edits").exists() {
            assert_eq!(std::fs::read_to_string(data.join("fleet.edits")).unwrap(), edits);
            std::fs::remove_file(data.join("fleet.edits")).unwrap();
        }
    }
}

#[test]
fn daily_figures_follow_the_target_and_not_its_name() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path();
    probe_web(data, 7, "attic", 2_000, (700, 600));
    let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
    let load = |targets| {
        std::fs::write(data.join("fleet.json"), fleet_text(targets)).unwrap();
        core.load(&data.join("fleet.json")).unwrap();
    };
    let probes = |label| {
        let scope = Scope::new(Span { from: SINCE, until: NOW }, &core.fleet(), 100).unwrap();
        let past = HistoryWindow::<Charts>::evaluate(data, &core.fleet(), scope).unwrap();
        let days = past.saved_days(&made::name(label));
        days.values().map(|day| day.probes).sum::<u32>()
    };
    load("web w:80 acme");
    Trends::of(&core).save(&core);
    load("");
    load("web n:80 bolt");
    assert_eq!(["web", "web.former"].map(probes), [0, 200]);
    core.forget(&["group:acme".parse().unwrap()], &[]).unwrap();
    assert_eq!(["web", "web.former"].map(probes), [0, 0]);
}

#[test]
fn a_groups_report_reads_only_the_agents_that_can_affect_it() {
    let data = tempfile::tempdir().unwrap();
    probe_web(data.path(), 7, "attic", 2_000, (0, 0));
    probe_web(data.path(), 8, "cellar", 2_000, (0, 0));
    made::note(data.path());
    let read_for_acme = |fleet: Fleet| {
        let acme = Selection::of_group(&made::name("acme"));
        let agents = agents_of_selection(data.path(), &fleet, &acme).unwrap().unwrap();
        Vec::from_iter(agents).join(" ")
    };
    let separate = fleet_text("web w:80 acme, db d:80 bolt");
    assert_eq!(read_for_acme(loaded(&[(2_000, separate.clone())])), "attic");
    let dependent = separate.replace(r#""w:80""#, r#""w:80","depends_on":["db"]"#);
    assert_eq!(read_for_acme(loaded(&[(2_000, dependent)])), "attic cellar");
    let moved = edited(&[(2_000, "web w:80 bolt"), (400, "web w:80 acme")]);
    assert_eq!(read_for_acme(moved), "attic cellar");
}
