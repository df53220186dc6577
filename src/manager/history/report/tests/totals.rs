//! Tests that all formats of a report have the same totals of a site's incidents.

use super::provider::{congested, cut, report_with_faults};
use super::*;
use crate::base::json;
use crate::base::units::{format_length, format_spaced_length, pluralize};
use crate::manager::history::report::Audience;
use crate::model::line::{LineQuality, LossPlace};
use crate::sys::clock::simulated::SeededRng;

const HOUR: u64 = 3_600 * S;

/// Returns a report on two days with overlapping symptoms, cuts, unmeasured time and a backup line.
fn random_report(seed: u64) -> Report {
    let dice = |at: Wall, times| SeededRng::new(at.0 + 100 * seed + times).once_in(times);
    let quality = |at: Wall| {
        let hour = Wall(at.0 / HOUR * HOUR);
        let degraded = dice(hour, 4).then_some(hour);
        let place = if dice(hour, 5) { LossPlace::Lan } else { LossPlace::Line };
        (!dice(hour, 11)).then(|| LineQuality { degraded, place, ..congested(at) })
    };
    let mut report = report_with_faults(2, "UTC", &quality, &|at| dice(at, 9).then(|| cut(at)));
    let from = Wall(report.since.0 + seed % 24 * HOUR);
    report.sites[0].backup = vec![Span { from, until: Wall(from.0 + 12 * HOUR) }];
    report
}

fn without_tags(html: &str) -> String {
    html.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text)).collect()
}

/// Returns the words that follow each `label` that has a count, up to the end of its length.
fn claims<'d>(document: &'d str, label: &str) -> Vec<&'d str> {
    let rests = document.split(label).skip(1).map(|rest| rest.trim_start_matches([' ', '(']));
    let counted = rests.filter(|rest| {
        rest.starts_with("once")
            || rest.trim_start_matches(|c: char| c.is_ascii_digit()).starts_with(" times")
    });
    counted.map(|rest| rest.split(", with").next().unwrap().split(')').next().unwrap()).collect()
}

#[test]
fn text_html_and_json_have_the_same_counts_and_totals() {
    for seed in 0..crate::sim::scaled(5, 200) {
        let report = random_report(seed);
        let json = report.json();
        let document = json::parse(json.as_bytes()).unwrap();
        let line = document.get("line").unwrap();
        let text = report.text(usize::MAX);
        let html = without_tags(&report.render(Format::Html));
        for (label, title, noun, count_key, ms_key) in [
            ("internet poor", "Poor", "period", "poor_periods", "poor_ms"),
            ("internet down", "Down", "outage", "outages", "down_ms"),
        ] {
            let count: u64 = line.field(count_key).unwrap();
            let ms: u64 = line.field(ms_key).unwrap();
            let times = if count == 1 { "once".to_string() } else { format!("{count} times") };
            let length = format_spaced_length(ms);
            assert_eq!(claims(&text, label), [format!("{times} ({}", format_length(ms))], "{seed}");
            assert_eq!(claims(&html, label), [format!("{times} ({length}")], "{seed}");

            let sentence = format!("{} {times}, for {length}", title.to_lowercase());
            assert!([&text, &html, &json].iter().all(|it| it.contains(&sentence)), "{seed}");
            let figure = format!("{title}{length}{}", pluralize(count as usize, noun));
            assert!(html.contains(&figure), "{seed}: {figure}");
        }
        for label in ["LAN poor", "backup line poor"] {
            let mut all = claims(&html, label);
            assert_eq!(all.len(), claims(&text, label).len(), "{seed}: {label}");
            all.dedup();
            assert!(all.len() <= 1, "{seed}: {all:?}");
        }
    }
}

#[test]
fn the_days_and_the_table_of_sites_count_overlapping_symptoms_once_and_no_downtime() {
    let fault = |at: Wall| (at.0 % HOUR == HOUR / 2).then(|| cut(at));
    let mut report = report_with_faults(2, "UTC", &|at| Some(congested(at)), &fault);
    report.audience = Audience::Operator;
    let html = without_tags(&report.render(Format::Html));
    let (whole, day) = ("2 times (3 h 56 min", "once (1 h 58 min");
    assert_eq!(claims(&html, "internet poor"), [whole, whole, day, day]);
    assert!(html.contains("48 min3 h 56 min") && html.contains("26 incidents2 h 22 min"), "{html}");
}
