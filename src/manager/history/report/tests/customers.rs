//! Tests what each customer is charged with and shown: parts, goals and the customer's document.

use super::*;
use crate::base::json;
use crate::base::time_zone::Month;
use crate::base::units::format_utc;
use crate::manager::history::report::customer::customer_selection;
use crate::model::FailureKind;
use crate::model::wording::assert_plain;

/// The report's period, which has ended and been delivered.
pub(super) const PERIOD: Span = Span { from: SINCE, until: Wall(NOW.0 - 200 * S) };
/// Both groups stay in the fleet, so that a move is not taken for a group's new name.
const GROUPS: &str = r#""groups":[{"name":"acme"},{"name":"bolt"}]"#;

/// Returns the last of several fleets, each of which is loaded the given number of seconds ago. Each
/// text has the keys besides `agents` and `defaults`.
pub(super) fn fleet_after(edits: &[(u64, String)]) -> Arc<Fleet> {
    let mut fleet = Fleet::default();
    for (seconds, keys) in edits {
        let text = format!(
            r#"{{"agents":[{{"name":"attic","address":"127.0.0.1:1","note":"contract 4711"}}],
                "defaults":{{"interval":"10s","down_after":1,"up_after":1}},{keys}}}"#
        );
        let next = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        fleet = Fleet { catalogue: fleet.catalogue.updated(&next, ago(seconds * S)), ..next };
    }
    Arc::new(fleet)
}

/// Returns whether a target was down the given number of seconds ago.
pub(super) type WasDown = fn(u64) -> bool;

/// Writes a result of each target every ten seconds.
pub(super) fn probed(targets: &[(&str, WasDown)]) -> tempfile::TempDir {
    let data = tempfile::tempdir().unwrap();
    let mut history = history(data.path(), 7, "attic");
    for left in (1..=120).rev().map(|step| step * 10) {
        for (name, is_down) in targets {
            history.put(ago(left * S), result(name, ago(left * S), !is_down(left)));
        }
    }
    drop(history);
    made::note(data.path());
    data
}

pub(super) fn operators(
    data: &Path,
    fleet: &Arc<Fleet>,
    period: Span,
    selection: &Selection,
) -> Report {
    let request = ReportRequest::new(period, NOW, fleet.zone_of(None));
    build(data, fleet, request, selection).unwrap()
}

pub(super) fn customers(data: &Path, fleet: &Arc<Fleet>, pattern: &str) -> Report {
    let selection = customer_selection(fleet, &[pattern.parse().unwrap()]).unwrap();
    operators(data, fleet, PERIOD, &selection).for_customer(fleet, &selection)
}

/// Returns the given columns of each row, separated by spaces.
pub(super) fn columns(csv: &str, keys: &[&str]) -> Vec<String> {
    let mut rows = csv.lines().map(|line| line.split(',').collect::<Vec<_>>());
    let head = rows.next().unwrap();
    let index = |key: &&str| head.iter().position(|title| title == key).unwrap();
    let cells = |row: Vec<&str>| -> String {
        let cells: Vec<_> = keys.iter().map(|key| row[index(key)].trim_matches('"')).collect();
        cells.join(" ").trim_end().to_string()
    };
    rows.map(cells).collect()
}

/// Returns the words of an HTML report's body.
pub(super) fn words(report: &Report) -> String {
    let html = report.render(Format::Html);
    let (_, body) = html.split_once("<body>").unwrap();
    let texts = body.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text));
    // The headings of columns keep their words.
    let prose = texts.clone().filter(|text| !["Degraded", "Unobserved"].contains(text));
    assert_plain(&Vec::from_iter(prose).join(" | "));
    assert_plain(&report.text(usize::MAX).replace("UNOBSERVED", ""));
    texts.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

pub(super) fn assert_has(text: &str, wanted: &[&str]) {
    for part in wanted {
        assert!(text.contains(part), "{part:?} is not in {text}");
    }
}

/// `web` is at acme, then at bolt, then in no group. It is down during the first move.
fn moving() -> (tempfile::TempDir, Arc<Fleet>) {
    let web =
        |keys: &str| format!(r#"{GROUPS},"targets":[{{"name":"web","address":"w:80"{keys}}}]"#);
    let fleet = fleet_after(&[
        (2_000, web(r#","group":"acme","title":"Till","tags":["gold"]"#)),
        (600, web(r#","group":"bolt","title":"Lift""#)),
        (400, web("")),
    ]);
    (probed(&[("web", |left| (571..=700).contains(&left) || left == 300)]), fleet)
}

#[test]
fn the_csv_of_a_period_before_the_upgrade_keeps_one_row_for_a_moved_target() {
    let (data, fleet) = moving();
    let report = operators(data.path(), &fleet, PERIOD, &Selection::default());
    let csv = Report { predates_upgrade: true, ..report }.targets_csv();
    assert_eq!(columns(&csv, &["name", "group", "up_ms", "down_ms"]), ["web  660000 140000"]);
}

#[test]
fn failures_at_the_former_customers_address_are_not_charged_to_the_new_one() {
    let web = |keys: &str| format!(r#"{GROUPS},"targets":[{{"name":"web",{keys}}}]"#);
    let fleet = fleet_after(&[
        (2_000, web(r#""address":"w:80","group":"acme""#)),
        (600, web(r#""address":"n:80","group":"bolt""#)),
    ]);
    // The agent never learns of the move.
    let data = probed(&[("web", |left| (401..=500).contains(&left) || left == 700)]);
    let report = operators(data.path(), &fleet, PERIOD, &Selection::default());
    assert_eq!(columns(&report.targets_csv(), &["group", "down_ms"]), ["acme 10000", "bolt 0"]);
}

#[test]
fn an_outage_that_moves_to_another_group_keeps_its_cause() {
    let (data, fleet) = moving();
    let bolt = fleet.select(&["group:bolt".parse().unwrap()]);
    let report = operators(data.path(), &fleet, PERIOD, &bolt);
    assert_eq!(columns(&report.outages_csv(), &["duration_ms", "why"]), ["30000 refused"]);
}

#[test]
fn an_outage_at_the_former_customers_address_ends_with_the_move() {
    let web = |keys: &str| format!(r#"{GROUPS},"targets":[{{"name":"web",{keys}}}]"#);
    let fleet = fleet_after(&[
        (2_000, web(r#""address":"w:80","group":"acme""#)),
        (605, web(r#""address":"n:80","group":"bolt""#)),
    ]);
    let data = probed(&[("web", |left| (601..=700).contains(&left))]);
    let report = operators(data.path(), &fleet, PERIOD, &Selection::default());
    assert_eq!(columns(&report.targets_csv(), &["group", "down_ms"]), ["acme 95000", "bolt 0"]);
}

#[test]
fn a_moved_target_has_a_row_for_each_group() {
    let (data, fleet) = moving();
    let report = operators(data.path(), &fleet, PERIOD, &Selection::default());
    let rows = columns(&report.targets_csv(), &["name", "group", "tags", "up_ms", "down_ms"]);
    assert_eq!(
        rows,
        ["web acme gold 300000 100000", "web bolt  170000 30000", "web   190000 10000"]
    );
    let outages = columns(&report.outages_csv(), &["duration_ms", "group"]);
    assert_eq!(outages, ["10000", "30000 bolt", "100000 acme"]);

    let text = report.json();
    let document = json::parse(text.as_bytes()).unwrap();
    let [web] = document.get("targets").unwrap().array().unwrap()[..] else { panic!("{text}") };
    assert_eq!(web.field("down_ms"), Ok(140 * S));
    assert_eq!(web.get("parts").unwrap().array().unwrap().len(), 3);
    assert_eq!(document.get("outages").unwrap().array().unwrap().len(), 2);

    assert_has(
        &report.text(usize::MAX),
        &["\nweb (in acme) ", "\nweb (in bolt) ", "\nweb (in no group) "],
    );
    assert_has(
        &words(&report),
        &[
            "acme 75.00% 1 1 min 40 s 100% – – 1 target web (moved) 75.00% 1 1 min 40 s",
            "bolt 85.00% 1 30 s 100% – – 1 target web (moved) 85.00% 1 30 s",
            "web (in bolt), from 24 Nov 2026 19:51 UTC until 24 Nov 2026 19:54 UTC.",
        ],
    );
}

#[test]
fn a_former_customer_sees_neither_the_next_one_nor_its_title() {
    let (data, fleet) = moving();
    let text = words(&customers(data.path(), &fleet, "group:acme"));
    assert_has(&text, &["Till 75.00%", "Till, until 24 Nov 2026 19:51 UTC."]);
    assert!(!text.contains("bolt") && !text.contains("Lift"), "{text}");
}

#[test]
fn a_target_that_is_selected_by_name_is_shown_for_its_time_with_the_customer() {
    let web = |group| {
        format!(r#"{GROUPS},"targets":[{{"name":"web","address":"w:80","group":"{group}"}}]"#)
    };
    let fleet = fleet_after(&[(2_000, web("acme")), (600, web("bolt"))]);
    let data = probed(&[("web", |left| left == 700)]);
    let text = words(&customers(data.path(), &fleet, "web"));
    assert_has(&text, &["web 100%", "No outage of a target was observed."]);
    assert!(!text.contains("acme"), "{text}");
    assert_eq!(customer_selection(&fleet, &[]), None);
    assert_eq!(customer_selection(&fleet, &["*".parse().unwrap()]), None);
}

fn with_goals(till_goal: &str) -> (tempfile::TempDir, Arc<Fleet>) {
    let keys = format!(
        r#""groups":[{{"name":"acme","goal":99}}],"targets":[
            {{"name":"backup","address":"w:80","group":"acme","goal":false}},
            {{"name":"oven","address":"w:80","group":"acme"}},
            {{"name":"till","address":"w:80","group":"acme","title":"Till"{till_goal}}}]"#
    );
    let data = probed(&[
        ("backup", |left| (500..900).contains(&left)),
        ("oven", |_| false),
        ("till", |left| left == 500),
    ]);
    (data, fleet_after(&[(2_000, keys)]))
}

#[test]
fn every_format_has_the_verdicts() {
    let (data, fleet) = with_goals("");
    let report = operators(data.path(), &fleet, PERIOD, &Selection::default());
    let rows = columns(&report.targets_csv(), &["name", "goal", "goal_met", "allowed_down_ms"]);
    assert_eq!(rows, ["backup", "oven 0.99 true 8000", "till 0.99 false 8000"]);
    assert_has(&report.json(), &[r#""goal":0.99,"goal_met":false}],"tags""#]);
    let table = "
GOAL        WANTED  VERDICT        UPTIME   DOWN  ALLOWED  OBSERVED
group:acme    99 %  missed              -      -        -         -
backup           -  not counted   50.00 %  6m40s        -  100.00 %
oven          99 %  met          100.00 %      -       8s  100.00 %
Till          99 %  missed        98.75 %    10s       8s  100.00 %
";
    assert_has(&report.text(usize::MAX), &[table, "\nacme      240  82.91 %  100.00 %        2 "]);
    assert_has(
        &words(&customers(data.path(), &fleet, "group:acme")),
        &[
            "Goal of 99% Missed by 1 of 2 targets Uptime 82.91% average of 3 targets Outages 2 ",
            "Counted in the figures above, but not towards the goal: backup.",
            "backup (not counted) 50.00% – 1 6 min 40 s – 100%",
            "oven 100% 99% met – – 8 s 100% 1.0 ms 0% Till 98.75% 99% missed 1 10 s 8 s 100%",
        ],
    );
}

#[test]
fn a_targets_own_goal_decides_and_an_exempt_target_does_not() {
    let (data, fleet) = with_goals(r#","goal":98.75"#);
    let verdict = |period| {
        let report = operators(data.path(), &fleet, period, &Selection::default());
        report.assess_group(&made::name("acme")).unwrap().1.unwrap().is_met()
    };
    assert_eq!(verdict(PERIOD), Some(true));
    // The last results are still to be delivered.
    assert_eq!(verdict(Span { until: NOW, ..PERIOD }), None);

    // Some of a group's targets can't speak for all of them.
    let oven = fleet.select(&["oven".parse().unwrap()]);
    assert_eq!(
        operators(data.path(), &fleet, PERIOD, &oven).assess_group(&made::name("acme")),
        None
    );
}

#[test]
fn the_customers_document_names_the_sender_and_has_nothing_private() {
    let [from, to] = [900, 800].map(|seconds| format_utc(ago(seconds * S)));
    let keys = |groups: &str| {
        format!(
            r#""page":{{"title":"Northwind","note":"Call 555"}},"groups":[{groups}],
            "targets":[{{"name":"web","address":"w:80","group":"acme"}}],
            "maintenance":[{{"targets":["web"],"from":"{from}","to":"{to}","title":"New cabling","comment":"bolt pays"}}]"#
        )
    };
    let data = probed(&[("web", |left| left == 500)]);
    let acme = r#"{"name":"acme","agents":["attic"]}"#;
    let report = customers(data.path(), &fleet_after(&[(2_000, keys(acme))]), "group:acme");
    let outage = "19:52:42 UTC 19:52:52 10 s web refused connections";
    assert_has(
        &words(&report),
        &["From Northwind Call 555", "New cabling", outage, "acme not measured"],
    );
    assert_eq!(report.outages[0].cause.as_ref().unwrap().why, FailureKind::Refused);
    for format in Format::ALL {
        let text = report.render(format);
        assert!(["bolt", "4711", "w:80"].iter().all(|private| !text.contains(private)), "{text}");
    }

    // An agent that is in no group, or in several, is not at the customer's own site.
    for groups in [String::new(), format!(r#"{acme},{{"name":"bolt","agents":["attic"]}}"#)] {
        let report = customers(data.path(), &fleet_after(&[(2_000, keys(&groups))]), "group:acme");
        assert_eq!(report.sites, []);
    }
}

#[test]
fn the_operator_gets_the_customers_document_only_in_html() {
    let keys = r#""targets":[{"name":"web","address":"w:80","group":"acme"}]"#;
    let fleet = fleet_after(&[(2_000, keys.to_string())]);
    let data = probed(&[("web", |left| left == 500)]);
    for pattern in ["group:acme", "web"] {
        let subject = Subject::parse(&[pattern.to_string()], &fleet).unwrap();
        for format in Format::ALL {
            let request = ReportRequest::new(PERIOD, NOW, fleet.zone_of(None));
            let report =
                subject.report(data.path(), &fleet, request, format, |_| Vec::new()).unwrap();
            let is_reduced = format == Format::Html;
            assert_eq!(report.audience == Audience::Customer, is_reduced, "{pattern} {format:?}");
            assert_eq!(report.targets[0].agents.is_empty(), is_reduced, "{pattern} {format:?}");
        }
    }
}

#[test]
fn a_long_list_is_summarised_by_day_only_in_html() {
    let keys = r#""targets":["a w:80","b w:80"]"#.to_string();
    let fleet = fleet_after(&[(2_000, keys)]);
    let flaps: fn(u64) -> bool = |left| left % 20 == 0;
    let short = probed(&[("a", flaps)]);
    let report = operators(short.path(), &fleet, PERIOD, &Selection::default());
    assert_eq!(words(&report).matches(" 10 s a connection refused").count(), 40);

    let long = probed(&[("a", flaps), ("b", flaps)]);
    let report = operators(long.path(), &fleet, PERIOD, &Selection::default());
    let day = "Tue 24 Nov: 80 outages 13 min 20 s a, b connection refused longest 10 s , at 19:44";
    assert_has(&words(&report), &[day]);
    assert_eq!(report.outages_csv().lines().count(), 81);
}

#[test]
fn a_heartbeat_has_no_probe_count_and_its_own_causes() {
    let keys = r#""targets":[{"name":"job","heartbeat":"1d","agents":["attic"],"group":"acme"},
        {"name":"web","address":"w:80","group":"acme"}]"#;
    let fleet = fleet_after(&[(2_000, keys.to_string())]);
    let data = probed(&[("job", |left| left == 500), ("web", |_| false)]);
    let selection = Selection::of_group(&made::name("acme"));
    let mut report = operators(data.path(), &fleet, PERIOD, &selection);
    assert_has(&report.text(usize::MAX), &["\njob          -  ", "\nacme       80  "]);

    report.outages[0].cause.as_mut().unwrap().why = FailureKind::Timeout;
    assert_has(&words(&report.for_customer(&fleet, &selection)), &["did not run"]);
}

#[test]
fn a_gap_of_less_than_a_second_is_not_mentioned() {
    let fleet = fleet_after(&[(1_200, r#""targets":["web w:80"]"#.to_string())]);
    let data = tempfile::tempdir().unwrap();
    let mut history = history(data.path(), 7, "attic");
    let first = ago(1_200 * S - 300);
    history.put(first, result("web", first, true));
    probe(&mut history, 1_190, 0, true);
    made::note(data.path());
    let period = Span { from: ago(1_200 * S + 400), ..PERIOD };
    let report = operators(data.path(), &fleet, period, &Selection::default());
    assert_eq!(report.targets[0].all.time.unobserved_ms, 300);
    assert_eq!(report.caveats(), [""; 0]);
    assert!(!report.text(usize::MAX).contains("300ms"), "{}", report.text(usize::MAX));
    assert_has(
        &words(&report),
        &["Observed 99.97% of the time", "web 100% 99.97% 1.0 ms 0% Outages"],
    );
}

#[test]
fn a_short_lived_target_is_folded_unless_it_outlived_the_period_and_keeps_its_verdict() {
    let keys = |more: &str| {
        format!(
            r#""groups":[{{"name":"acme","goal":99}}],
            "targets":[{{"name":"web","address":"w:80","group":"acme"}}{more}]"#
        )
    };
    let typo = keys(r#",{"name":"wbe","address":"w:80","group":"acme"}"#);
    let data = probed(&[("web", |_| false), ("wbe", |_| true)]);
    for (added, removed, is_folded) in [(800, 700, true), (4_400, 700, false), (800, 100, false)] {
        let fleet = fleet_after(&[(5_000, keys("")), (added, typo.clone()), (removed, keys(""))]);
        let report = operators(data.path(), &fleet, PERIOD, &Selection::default());
        assert_has(&report.json(), &[r#""goal_met":false}],"tags""#]);
        let text = report.text(usize::MAX);
        assert_eq!(text.contains("\nwbe (removed) "), !is_folded, "{text}");
        assert!(!text.contains("No outage"), "{text}");
        let headline = "Missed by 1 of 2 targets";
        assert_has(&words(&customers(data.path(), &fleet, "group:acme")), &[headline]);
    }
}

#[test]
fn only_html_has_a_footnote_mark() {
    let [from, to] = [900, 800].map(|seconds| format_utc(ago(seconds * S)));
    let web = r#""targets":["web w:80"]"#;
    let window = format!(r#"{{"targets":["web"],"from":"{from}","to":"{to}","exclude":true}}"#);
    let fleet =
        fleet_after(&[(2_000, web.into()), (500, format!(r#"{web},"maintenance":[{window}]"#))]);
    let data = probed(&[("web", |left| left == 850)]);
    let report = operators(data.path(), &fleet, PERIOD, &Selection::default());
    assert_has(&report.text(usize::MAX), &["entered afterwards, on"]);
    assert_has(&words(&report), &["100% †", "Figures marked †", "entered afterwards, on"]);
}

/// On paper, a strip can be as narrow as three labels.
#[test]
fn the_dates_above_a_strip_leave_room_for_each_other() {
    let fleet = fleet_after(&[(2_000, r#""targets":["web w:80"]"#.into())]);
    let data = probed(&[("web", |_| false)]);
    let mut report = operators(data.path(), &fleet, PERIOD, &Selection::default());
    report.request.month = Month::parse("2026-11");
    report.since = ago(23 * 86_400 * S);
    assert_has(&words(&report), &["Loss 1 Nov 16 Nov web"]);
}

#[test]
fn html_does_not_deny_that_unobserved_time_counts_as_downtime() {
    let (data, fleet) = with_goals("");
    let selection = Selection::default();
    let mut report = operators(data.path(), &fleet, PERIOD, &selection);
    report.audience = Audience::Customer;
    report.request.unobserved = UnobservedRule::Down;
    let text = words(&report);
    assert_has(&text, &["A site is down while", "not measured counts as downtime"]);
    assert!(!text.contains("not as down"), "{text}");
}

#[test]
fn the_uptime_of_the_targets_that_must_be_on_comes_first() {
    let data = probed(&[("till", |_| false), ("printer", |left| left > 600)]);
    let report = |till: bool, printer: bool| {
        let keys = format!(
            r#""targets":[{{"name":"till","address":"w:80","group":"acme","alerts":{till}}},
            {{"name":"printer","address":"w:81","group":"acme","alerts":{printer}}}]"#
        );
        customers(data.path(), &fleet_after(&[(2_000, keys)]), "group:acme")
    };
    let mixed = report(true, false);
    assert_has(
        &words(&mixed),
        &["Uptime 100% of 1 target that must be on", "(printer): uptime 75.00%"],
    );
    assert_has(
        &mixed.text(usize::MAX),
        &["Uptime 100.00 % for the targets that must be on", "(printer): 75.00 %"],
    );
    for alike in [report(true, true), report(false, false)] {
        assert_has(&words(&alike), &["Uptime 75.00% average of 2 targets Outages"]);
    }
}

#[test]
fn a_sleeping_device_is_in_no_list_or_total_unless_it_has_a_goal_or_its_own_report() {
    let data = probed(&[("till", |_| false), ("printer", |left| left > 600), ("tv", |_| true)]);
    let report = |printer_keys: &str, pattern: &str| {
        let keys = format!(
            r#""targets":[{{"name":"till","address":"w:80","group":"acme","tags":["shop"]}},
            {{"name":"printer","address":"w:81","group":"acme","tags":["shop"],{printer_keys}}},
            {{"name":"tv","address":"w:82","group":"toys","alerts":false}}]"#
        );
        let fleet = fleet_after(&[(2_000, keys)]);
        operators(data.path(), &fleet, PERIOD, &fleet.select(&[pattern.parse().unwrap()]))
    };
    let asleep = report(r#""alerts":false"#, "*");
    let no_outage = "No outage of a target that must be on";
    assert_has(
        &words(&asleep),
        &[no_outage, "acme 100%", "printer (may be off) 50.00% 1", "1 target that may be off"],
    );
    assert_has(&asleep.render(Format::Html), &["with time off"]);
    let text = asleep.text(usize::MAX);
    assert_has(&text, &[no_outage, "printer (may be off)"]);
    for total in ["acme (must be on)", "shop (must be on)"] {
        let line = text.lines().find(|line| line.starts_with(total)).expect(&text);
        assert!(!line.contains("75.00"), "{text}");
    }

    let required = report(r#""alerts":true"#, "*");
    assert_eq!(asleep.json(), required.json());
    assert_eq!(asleep.outages_csv(), required.outages_csv());

    let with_goal = report(r#""alerts":false,"goal":99"#, "*");
    assert_has(&words(&with_goal), &["acme 75.00%"]);
    for report in [required, with_goal, report(r#""alerts":false"#, "printer")] {
        let listed = Vec::from_iter(report.outage_entries().into_iter().map(|it| it.targets));
        assert_eq!(listed, ["printer"]);
    }
}
