//! Tests the findings in the provider's report.

use super::*;
use crate::base::json;
use crate::base::units::format_spaced_length;
use crate::manager::evaluate::site::{DegradedPeriod, SiteCause, SiteOutage, SiteTimeline};
use crate::manager::view::report::hours::{HourState, grid};
use crate::manager::view::report::line_findings::LineFindings;
use crate::model::line::{GatewayQuality, LineEvidence, LineLatency, LineQuality, LossPlace};
use crate::model::record::ClockDetail;
use crate::model::stats::Ratio;
use crate::model::symptom::{Grade, LineCondition, Symptom, SymptomRecord};
use crate::model::{PathEvidence, PathFault, PathState};
use crate::sys::clock::simulated::SeededRng;

const HOUR: u64 = 3_600 * S;
const DAY: u64 = 24 * HOUR;
const RECORD: u64 = 300 * S;

/// Returns the quality up to `at` of a site that has 800 ms instead of 20 from 17:00 to 19:00 UTC.
fn evenings(at: Wall, place: LossPlace) -> LineQuality {
    let slow_for = (at.0 % DAY).checked_sub(17 * HOUR).filter(|ms| (1..=2 * HOUR).contains(ms));
    let p50_us = if slow_for.is_some() { 800_000 } else { 20_000 };
    let router_us = if place == LossPlace::Lan { p50_us - 19_000 } else { 1_000 };
    let mut quality = LineQuality {
        ms: RECORD,
        sent: 30,
        latency: Some(LineLatency { p50_us, ..LineLatency::default() }),
        gateway: Some(GatewayQuality { p50_us: router_us, lost_per_million: 0 }),
        usual_us: Some(20_000),
        ..LineQuality::default()
    };
    let symptom = Symptom::Latency;
    let condition = LineCondition { symptom, place, is_beyond_provider: false, grade: Grade::Mild };
    quality.symptoms[symptom] = slow_for.map(|began_ms_ago| SymptomRecord {
        condition,
        began_ms_ago,
        seen_ms_ago: 0,
        amount: p50_us,
    });
    quality
}

/// Returns the report on the last `days` whole days, in which the agent recorded `quality`.
fn report(days: u64, zone: &str, quality: &dyn Fn(Wall) -> Option<LineQuality>) -> Report {
    report_with_faults(days, zone, quality, &|_| None)
}

/// Like [`report`]. `fault` gives the state of the network just before a record, if it had failed.
pub(super) fn report_with_faults(
    days: u64,
    zone: &str,
    quality: &dyn Fn(Wall) -> Option<LineQuality>,
    fault: &dyn Fn(Wall) -> Option<PathState>,
) -> Report {
    let data = tempfile::tempdir().unwrap();
    let until = Wall(NOW.0 / DAY * DAY);
    let from = Wall(until.0 - days * DAY);
    called(data.path(), Id(7), "attic");
    let mut run = epoch(data.path(), Id(7), 1, Epoch(1), ONE_SEGMENT);
    run.put(from, start());
    for at in (from.0 + RECORD..=until.0).step_by(RECORD as usize).map(Wall) {
        for path in fault(at).into_iter().flat_map(|path| [path, PathState::default()]) {
            run.put(
                at,
                Body::Clock { boot: String::new(), up_ms: 0, detail: ClockDetail::Path(path) },
            );
        }
        let measured = quality(at).map(|quality| LineEvidence::Quality(quality.into()));
        let evidence = measured.unwrap_or(LineEvidence::Lans(Vec::new()));
        run.put(
            at,
            Body::Clock {
                boot: String::new(),
                up_ms: 0,
                detail: ClockDetail::Line { path: PathState::default(), evidence },
            },
        );
    }
    let fleet = Arc::new(fleet());
    let request = ReportRequest::new(Span { from, until }, NOW, zone.parse().unwrap());
    let subject = Subject::parse(&["attic".to_string()], &fleet).unwrap();
    subject.report(data.path(), &fleet, request, Format::Text, |_| Vec::new()).unwrap()
}

#[track_caller]
fn assert_has(report: &Report, formats: &[Format], texts: &[&str]) {
    for document in formats.iter().map(|format| report.render(*format)) {
        for text in texts {
            assert!(document.contains(text), "{text}: {document}");
        }
    }
}

#[test]
fn congested_evenings_are_summed_up_and_stand_at_their_local_hours() {
    let report = report(7, "<+02>-2", &|at| Some(evenings(at, LossPlace::Line)));
    let summary = [
        "the internet was poor 7 times, for 14 h in total, but never down",
        "lasted 2 h, with 800ms latency instead of the usual 20ms",
    ];
    assert_has(&report, &[Format::Text, Format::Html, Format::Json], &summary);
    assert_has(&report, &[Format::Text, Format::Html], &["across the LAN in 1.0ms with 0% loss"]);
    let figures =
        r#""while_poor":{"duration_ms":50400000,"p50_us":800000,"loss":0,"gateway_p50_us":1000"#;
    assert_has(&report, &[Format::Json], &[figures, r#""line_uptime":1,"#]);
    for day in &grid(&LineFindings::new(&report))[..7] {
        let is_poor =
            |hour: &usize| day.hours[*hour].as_ref().is_some_and(|it| it.state == HourState::Poor);
        assert_eq!(Vec::from_iter((0..24).filter(is_poor)), [19, 20]);
    }
}

#[test]
fn a_slow_lan_does_not_count_against_the_line() {
    let report = report(2, "UTC", &|at| Some(evenings(at, LossPlace::Lan)));
    let texts = ["neither down nor poor", "not counted against the line: LAN poor 2 times"];
    assert_has(&report, &[Format::Text, Format::Html], &texts);
    assert_has(&report, &[Format::Json], &[r#""poor_ms":0"#, r#""hours":[]"#]);
}

#[test]
fn time_in_which_the_line_could_not_be_tested_is_not_uptime() {
    let never = report(1, "UTC", &|_| None);
    assert_has(&never, &[Format::Json], &[r#""line_uptime":null"#, r#""uptime":1,"#]);
    assert_has(&never, &[Format::Text, Format::Html], &["not measured", "add a public target"]);
    assert!(!never.text(usize::MAX).contains("100.00") && !never.text(usize::MAX).contains("none"));

    let later = report(1, "UTC", &|at| {
        ((at.0 - 1) % DAY >= 6 * HOUR).then(|| evenings(at, LossPlace::Line))
    });
    assert_has(&later, &[Format::Text, Format::Html], &["In 18 h of", "not measured for 6 h"]);
}

/// Returns the state of a line that has been cut for a minute at the time `at`.
pub(super) fn cut(at: Wall) -> PathState {
    let fault = PathFault { since: Wall(at.0 - 60 * S), evidence: PathEvidence::Provider };
    PathState { line: Some(fault), ..PathState::default() }
}

/// Like [`evenings`], with 8 % of loss too.
pub(super) fn congested(at: Wall) -> LineQuality {
    let mut quality = evenings(at, LossPlace::Line);
    quality.symptoms[Symptom::Loss] =
        quality.symptoms[Symptom::Latency].map(|slow| SymptomRecord { amount: 80_000, ..slow });
    quality
}

#[test]
fn a_congestion_counts_once_without_its_downtime_and_names_both_symptoms() {
    let fault = |at: Wall| (at.0 % DAY == 18 * HOUR).then(|| cut(at));
    let report = report_with_faults(1, "UTC", &|at| Some(congested(at)), &fault);
    let texts =
        ["poor once, for 1 h 59 min", "packet loss and 800ms latency", "That length leaves out"];
    assert_has(&report, &[Format::Text, Format::Html, Format::Json], &texts);
    assert_has(
        &report,
        &[Format::Text],
        &["internet poor once (1h59m, with packet loss and high latency)"],
    );
    assert_eq!(report.render(Format::Csv).matches("internet poor").count(), 2);
}

#[test]
fn short_outages_are_not_listed_again_as_a_poor_period() {
    let with_drop_outs = |at| {
        let mut quality = congested(at);
        quality.symptoms[Symptom::Loss] = None;
        quality.symptoms[Symptom::DropOuts] =
            quality.symptoms[Symptom::Latency].take().map(|slow| {
                let condition = LineCondition { symptom: Symptom::DropOuts, ..slow.condition };
                SymptomRecord { condition, amount: 4, ..slow }
            });
        Some(quality)
    };
    let mut report = report(1, "UTC", &with_drop_outs);
    let period = report.sites[0].degraded[0];
    let window = Span { from: report.since, until: report.until };
    for (starts_s, expected) in [
        (&[0, 70, 190, 280][..], "down 4 times, for 1 min 20 s in total."),
        (&[70], "with 3 drop-outs"),
    ] {
        let outages = starts_s.iter().map(|second| {
            let from = period.from.offset_by(second * 1000);
            SiteOutage::new(Span { from, until: from.offset_by(20_000) }, SiteCause::Line)
        });
        let timeline = SiteTimeline {
            running: vec![window],
            outages: outages.collect(),
            degraded: vec![period],
            ..SiteTimeline::default()
        };
        report.sites[0] = SiteReport::new(report.sites[0].name.clone(), &timeline, window);
        assert_has(&report, &[Format::Text, Format::Html, Format::Json], &[expected]);
    }
}

#[test]
fn a_poor_period_has_the_loss_of_its_incident() {
    let whole = report(1, "UTC", &|at| Some(LineQuality { lost: 1, ..congested(at) }));
    assert_has(&whole, &[Format::Text], &["with 8.0% packet loss and", "800ms  8.0%"]);
    assert_has(&whole, &[Format::Json], &[r#""duration_ms":7200000,"p50_us":800000,"loss":0.08,"#]);

    let half = report(1, "UTC", &|at| {
        Some(if at.0 % DAY <= 18 * HOUR { congested(at) } else { evenings(at, LossPlace::Line) })
    });
    assert_has(&half, &[Format::Text], &["8.0% packet loss (for 1 h of it) and", "800ms  4.0%"]);
}

#[test]
fn a_short_time_of_severe_loss_is_named_beside_long_mild_loss() {
    let mut report = report(1, "UTC", &|at| Some(congested(at)));
    let from = report.sites[0].degraded[0].until;
    let span = Span { from, until: Wall(from.0 + 3 * RECORD) };
    let severe = DegradedPeriod::of_heavy_loss(span, LossPlace::Line, Ratio(20, 100), span.until);
    report.sites[0].degraded.push(severe);
    let both = "with 20% packet loss (for 15 min of it) and 8.0% packet loss (for 2 h of it)";
    assert_has(&report, &[Format::Html], &["poor once", both]);
}

#[test]
fn lookups_that_fail_only_on_a_poor_line_are_not_set_apart_from_it() {
    for (until_hour, is_set_apart) in [(19, false), (20, true)] {
        let mut report = report(1, "UTC", &|at| Some(congested(at)));
        let [from, until] = [18, until_hour].map(|hour| Wall(report.since.0 + hour * HOUR));
        report.sites[0].unresolved.push(Span { from, until });
        let text = report.text(usize::MAX);
        assert!(text.contains("no name server responded"), "{text}");
        assert_eq!(text.contains("not counted against the line"), is_set_apart, "{text}");
    }
}

#[test]
fn the_average_loss_is_the_mean_of_the_records_weighted_by_time() {
    // The incident has 8 %. The records of its two hours have 6 %, of ten times as many pings.
    let report = report(1, "UTC", &|at| {
        let quality = congested(at);
        let is_poor = quality.symptoms[Symptom::Loss].is_some();
        let (lost, sent) = if is_poor { (18, 300) } else { (0, 30) };
        Some(LineQuality { lost, sent, ..quality })
    });
    assert_has(&report, &[Format::Text], &["800ms  8.0%"]);
    let average = report.sites[0].quality.unwrap().loss().fraction();
    assert!((average - 0.06 / 12.0).abs() < 1e-4, "{average}");
}

#[test]
fn an_open_incident_does_not_spread_its_loss_over_clean_minutes() {
    let began = Wall(NOW.0 / DAY * DAY - 4 * RECORD);
    let last_seen = Wall(began.0 + 2 * RECORD);
    let condition =
        LineCondition { grade: Grade::Mild, ..LineCondition::heavy_loss(LossPlace::Line) };
    let quality = |at: Wall| {
        let mut quality = evenings(Wall(0), LossPlace::Line);
        quality.symptoms[Symptom::Loss] = (at > began).then(|| SymptomRecord {
            condition,
            began_ms_ago: at.0 - began.0,
            seen_ms_ago: at.0.saturating_sub(last_seen.0),
            amount: 80_000,
        });
        quality
    };
    let open_report = |recorded_until: Wall| {
        let mut report = report(1, "UTC", &|at| (at <= recorded_until).then(|| quality(at)));
        report.sites[0].degraded[0].until = Wall::ONGOING;
        report
    };
    let clean_since = open_report(NOW);
    assert_has(
        &clean_since,
        &[Format::Html],
        &["after 20 min, with 8.0% packet loss (for 10 min of it)."],
    );
    assert_has(
        &clean_since,
        &[Format::Json],
        &[r#""duration_ms":1200000,"p50_us":20000,"loss":0.04,"#],
    );

    // Steady mild loss has short pauses too.
    let mut pausing = open_report(NOW);
    pausing.sites[0].degraded[0].seen_at = Wall(pausing.until.0 - 240 * S);
    assert_has(&pausing, &[Format::Html], &["after 20 min, with 8.0% packet loss."]);

    // Minutes that have not been recorded yet are no sign of a recovery.
    let unrecorded = open_report(last_seen);
    assert_has(&unrecorded, &[Format::Html], &["with 8.0% packet loss."]);
    assert_has(&unrecorded, &[Format::Json], &[r#""p50_us":20000,"loss":0.08,"#]);
}

#[test]
fn the_first_pings_of_a_minute_do_not_set_the_highest_latency() {
    for (seconds, peak_us) in [(5, 20_000), (40, 800_000)] {
        let mut report = report(1, "UTC", &|_| Some(evenings(Wall(0), LossPlace::Line)));
        report.request.now = report.until;
        let minute = LineQuality { ms: seconds * S, ..evenings(Wall(18 * HOUR), LossPlace::Line) };
        report.add_unfinished_minutes(&[("attic".parse().unwrap(), minute)], &Default::default());
        assert_eq!(report.samples.peak().unwrap().0, peak_us);
    }
}

#[test]
fn time_without_any_response_is_unmeasured_unless_it_is_an_outage() {
    let is_silent = |at: Wall| at.0 % DAY == HOUR;
    let quality = |at| {
        Some(LineQuality {
            unanswered_ms: is_silent(at).then_some(65 * S),
            ..evenings(Wall(0), LossPlace::Line)
        })
    };
    let unknown = report(1, "UTC", &quality);
    assert_has(&unknown, &[Format::Json], &[r#""unmeasured_ms":65000,"outages":0"#]);
    assert_has(
        &unknown,
        &[Format::Text, Format::Html],
        &["may have been down. That began on", "because no public host answered"],
    );
    assert!(!unknown.text(usize::MAX).contains("add a public target"));
    let down = report_with_faults(1, "UTC", &quality, &|at| is_silent(at).then(|| cut(at)));
    assert_has(&down, &[Format::Json], &[r#""unmeasured_ms":0,"outages":1"#]);
}

#[test]
fn a_lost_default_route_is_a_fault_inside() {
    let fault = |at: Wall| (at.0 % DAY == HOUR).then(|| PathState { unrouted: true, ..cut(at) });
    let report =
        report_with_faults(1, "UTC", &|_| Some(evenings(Wall(0), LossPlace::Line)), &fault);
    assert_has(
        &report,
        &[Format::Text, Format::Html],
        &["neither down nor poor", "inside the building", "lost its default route"],
    );
}

#[test]
fn a_latency_is_not_compared_with_one_that_was_learned_from_it() {
    let quality =
        |at| Some(LineQuality { usual_us: Some(790_000), ..evenings(at, LossPlace::Line) });
    assert_has(&report(1, "UTC", &quality), &[Format::Text], &["with 800ms latency."]);
}

#[test]
fn the_highest_latency_is_left_out_if_the_document_names_a_higher_one() {
    let lan_evenings = |at| evenings(at, LossPlace::Lan);
    let slower_incident = |at| {
        let mut quality = evenings(at, LossPlace::Line);
        quality.symptoms = quality.symptoms.map(|slow| SymptomRecord { amount: 900_000, ..slow });
        quality
    };
    type Quality<'q> = &'q dyn Fn(Wall) -> LineQuality;
    let table: [(&str, Quality<'_>, bool); 5] = [
        ("congested evenings", &|at| evenings(at, LossPlace::Line), true),
        ("a steady line", &|_| steady(20), true),
        ("faster than usual", &|_| steady(18), false),
        ("an average that the LAN has raised", &lan_evenings, false),
        ("an incident that other hosts measured", &slower_incident, false),
    ];
    for (what, quality, is_shown) in table {
        let report = report(1, "UTC", &|at| Some(quality(at)));
        let html = report.render(Format::Html);
        let found = [
            html.contains("at worst"),
            html.contains("Highest latency"),
            report.text(usize::MAX).contains("Highest latency"),
        ];
        assert_eq!(found, [is_shown; 3], "{what}");
    }
}

#[test]
fn a_router_that_was_slow_itself_does_not_clear_the_lan() {
    let quality = |at| {
        let gateway = evenings(at, LossPlace::Lan).gateway;
        Some(LineQuality { gateway, ..evenings(at, LossPlace::Line) })
    };
    let text = report(1, "UTC", &quality).text(usize::MAX);
    assert!(text.contains("across the LAN in 781ms") && !text.contains("arose beyond"), "{text}");
}

#[test]
fn the_average_says_when_its_loss_arose_in_the_lan() {
    for (lost_per_million, ending) in [(200_000, "; most of the loss arises in the LAN"), (0, "\n")]
    {
        let gateway = Some(GatewayQuality { p50_us: 1_000, lost_per_million });
        let quality = LineQuality { lost: 6, gateway, ..evenings(Wall(0), LossPlace::Line) };
        let average = format!("Average quality: latency 20ms, packet loss 20%{ending}");
        assert_has(&report(1, "UTC", &|_| Some(quality)), &[Format::Text], &[&average]);
    }
}

#[test]
fn the_average_names_the_trouble_that_was_not_the_lines() {
    use LossPlace::{Lan, Line, ManagerPath};
    for (places, expected) in [
        ([Line, Line], None),
        ([Line, Lan], Some("in the LAN")),
        ([ManagerPath, ManagerPath], Some("on the path to the manager")),
        ([Lan, ManagerPath], Some("in the LAN and on the path to the manager")),
    ] {
        let quality = |at: Wall| {
            let place = places[(at.0 / DAY % 2) as usize];
            Some(LineQuality { gateway: None, ..evenings(at, place) })
        };
        let text = report(2, "UTC", &quality).text(usize::MAX);
        let caveat = text.lines().find_map(|it| it.split_once("includes trouble that arose "));
        assert_eq!(caveat.map(|(_, places)| places), expected, "{text}");
    }
}

#[test]
fn good_poor_down_and_unknown_time_add_up_to_the_period() {
    for seed in 0..crate::sim::scaled(5, 200) {
        let dice = |at: Wall, times| SeededRng::new(at.0 + 100 * seed + times).once_in(times);
        let quality = |at: Wall| {
            let hour = Wall(at.0 / HOUR * HOUR);
            let degraded = dice(hour, 4).then_some(hour);
            let unanswered_ms = dice(at, 9).then_some(120 * S);
            (!dice(hour, 11)).then(|| LineQuality { degraded, unanswered_ms, ..congested(at) })
        };
        let report = report_with_faults(1, "UTC", &quality, &|at| dice(at, 7).then(|| cut(at)));
        let text = report.json();
        let document = json::parse(text.as_bytes()).unwrap();
        let line = document.get("line").unwrap();
        let good: u64 = line.get("otherwise").unwrap().field("duration_ms").unwrap();
        let [poor, down, unknown, measured]: [u64; 4] =
            ["poor_ms", "down_ms", "unmeasured_ms", "measured_ms"]
                .map(|key| line.field(key).unwrap());
        assert_eq!([good + poor + down, measured + unknown], [measured, DAY], "seed {seed}");

        let unanswered = report.sites[0].unanswered.total_ms();
        for ms in [poor, down, measured, unanswered, unknown - unanswered]
            .into_iter()
            .filter(|ms| *ms > 0)
        {
            assert_has(&report, &[Format::Text, Format::Html], &[&format_spaced_length(ms)]);
        }
        let csv = report.render(Format::Csv).replace('"', "");
        let rows = csv.lines().map(|row| Vec::from_iter(row.split(',')));
        let outages = rows.filter(|row| row[5] == "line").map(|row| row[4].parse::<u64>().unwrap());
        assert_eq!(outages.sum::<u64>(), down, "seed {seed}");
    }
}

/// Returns the quality of a line that has this latency and no symptom.
fn steady(latency_ms: u64) -> LineQuality {
    let latency = LineLatency { p50_us: latency_ms * 1_000, ..LineLatency::default() };
    LineQuality { latency: Some(latency), ..evenings(Wall(0), LossPlace::Line) }
}

#[test]
fn only_the_kinds_of_time_that_occurred_are_compared() {
    for (place, expected) in [
        (None, &[][..]),
        (Some(LossPlace::Line), &["while_poor", "otherwise"]),
        (Some(LossPlace::Lan), &["during_lan_faults", "otherwise"]),
    ] {
        let report = report(1, "UTC", &|at| Some(place.map_or(steady(20), |it| evenings(at, it))));
        let json = report.json();
        for key in ["while_poor", "during_lan_faults", "otherwise"] {
            assert_eq!(json.contains(key), expected.contains(&key), "{key}: {json}");
        }
        let html = report.render(Format::Html);
        for (text, is_shown) in [
            ("Internet latency", place.is_some()),
            ("arose beyond", place == Some(LossPlace::Line)),
            ("most of the delay arises in the LAN", place == Some(LossPlace::Lan)),
            ("includes trouble that arose in the LAN", false),
            ("Faults inside the building", place == Some(LossPlace::Lan)),
            ("Other incidents", false),
            ("That length leaves out", false),
            ("Hour by hour", false),
            ("At the site:", false),
            (">Details<", true),
        ] {
            assert_eq!(html.contains(text), is_shown, "{text} with {place:?}");
        }
    }
}

#[test]
fn a_line_that_was_not_measured_has_no_figures_chart_or_grid() {
    for quality in [Some(steady(20)), None] {
        let html = report(7, "UTC", &|_| quality).render(Format::Html);
        for text in ["Usual latency", "Latency and packet loss", "Hour by hour"] {
            assert_eq!(html.contains(text), quality.is_some(), "{text}");
        }
        assert_eq!(html.contains("In 7 days of measurements"), quality.is_some());
        assert!(!html.contains("were deleted"));
    }
}

#[test]
fn the_router_is_said_to_have_answered_only_as_far_as_that_is_known() {
    use PathEvidence::{Networks, Provider};
    for (outages, expected) in [
        (&[Provider][..], "answered during the outage."),
        (&[Provider, Provider], "answered during every outage."),
        (&[Provider, Networks], "answered during at least 1 of the 2 outages."),
        (&[Networks], "It is not known whether the router answered"),
    ] {
        let fault = |at: Wall| {
            let evidence = *outages.get((at.0 % DAY / HOUR) as usize)?;
            let line = Some(PathFault { since: Wall(at.0 - 60 * S), evidence });
            (at.0 % HOUR == HOUR / 2).then(|| PathState { line, ..PathState::default() })
        };
        let report = report_with_faults(1, "UTC", &|_| Some(steady(20)), &fault);
        assert_has(&report, &[Format::Text], &[expected]);
    }
}

#[test]
fn each_hour_shows_the_worst_that_happened_in_it() {
    let quality = |at: Wall| match (at.0 - 1) % DAY / HOUR {
        1 => Some(steady(34)),
        2 => Some(steady(36)),
        3 => Some(LineQuality { lost: 3, ..steady(20) }),
        4 => Some(LineQuality { lost: 3, ..steady(1_500) }),
        7 | 8 => None,
        _ => Some(evenings(at, LossPlace::Lan)),
    };
    let fault = |at: Wall| (at.0 % DAY == 5 * HOUR + RECORD).then(|| cut(at));
    let report = report_with_faults(7, "UTC", &quality, &fault);
    let days = grid(&LineFindings::new(&report));
    assert_eq!(days.len(), 7);
    let html = report.render(Format::Html);
    for (hour, state, text) in [
        (1, HourState::Good, "34"),
        (2, HourState::Raised, "36"),
        (3, HourState::Raised, "10%"),
        (4, HourState::Raised, "1.5s"),
        (5, HourState::Down, "×"),
        (8, HourState::Unmeasured, ""),
        (17, HourState::Lan, "800"),
    ] {
        assert_eq!(days[3].hours[hour].as_ref().unwrap().state, state, "hour {hour}");
        let cell = format!("<td class=\"{}\">{text}</td>", state.as_str());
        assert!(html.contains(&cell), "{cell}");
    }
    assert_has(&report, &[Format::Text], &["  ....++++++XX..", "..LLLL..........\n"]);
}

#[test]
fn a_symptom_that_was_mostly_on_the_backup_line_does_not_count_against_the_main_one() {
    let mut report = report(1, "UTC", &|at| Some(evenings(at, LossPlace::Line)));
    let from = Wall(report.since.0 + 17 * HOUR);
    for (minutes, poor_ms) in [(59, 2 * HOUR), (61, 0)] {
        report.sites[0].backup = vec![Span { from, until: from.offset_by(minutes * 60_000) }];
        assert_eq!(LineFindings::new(&report).poor.ms(), poor_ms);
    }
}
