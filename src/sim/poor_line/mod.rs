//! Simulates a line that works badly, and checks the incidents and the number of messages.

mod days;
mod episodes;
mod limited;
mod lossy_targets;
mod recording;
mod site;
mod unsteady;

use crate::base::json::{self, Field};
use crate::model::alert::AlertEvent;
use crate::model::symptom::Symptom;
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files::simulated as disk;
use site::{Line, Site, second_of};

const MINUTE: u64 = 60;
const HOUR: u64 = 3600;

const DEGRADED: &str = "Internet at shop is poor";
const WITHIN_LIMITS: &str = "Internet at shop is within its limits again";
const RECOVERED: &str = "Internet at shop is back to normal";

fn clean(_: u64) -> Option<u64> {
    Some(20)
}

fn slow(_: u64) -> Option<u64> {
    Some(300)
}

fn stuttering(second: u64) -> Option<u64> {
    (second % 117 >= 4).then_some(20)
}

fn lossy(percent: u64) -> impl Fn(u64) -> Option<u64> {
    let rng = std::cell::RefCell::new(SeededRng::new(percent));
    move |_| (rng.borrow_mut().below(100) >= percent).then_some(20)
}

/// Runs `test` on a site without public targets, whose line has been clean for five minutes.
fn simulate(agent_keys: &str, receiver_keys: &str, test: impl FnOnce(&mut Site)) {
    let _time = time::start(1);
    let _disk = disk::start();
    let mut site = Site::new(0, agent_keys, receiver_keys);
    site.run(5 * MINUTE, &clean);
    test(&mut site);
    // A message that waits for a retry is saved in this form.
    for told in &site.told {
        let text = told.event.json();
        let read = AlertEvent::read(&json::parse(text.as_bytes()).unwrap()).unwrap();
        assert_eq!((read.grades(), read.json()), (told.event.grades(), text));
    }
}

#[track_caller]
fn assert_told(site: &Site, receiver: &str, starts: &[&str]) {
    let texts = site.texts(receiver);
    let is_right = texts.len() == starts.len()
        && texts.iter().zip(starts).all(|(text, start)| text.starts_with(start));
    assert!(is_right, "{receiver}: {texts:#?}");
}

/// Checks that the report has exactly these periods of `symptom`, within `tolerance_s`.
#[track_caller]
fn assert_periods(site: &Site, symptom: Symptom, expected: &[(u64, u64)], tolerance_s: u64) {
    let periods = site.degraded_periods();
    let found: Vec<_> = periods
        .iter()
        .map(|it| (it.condition.symptom, second_of(it.from), second_of(it.until)))
        .collect();
    let is_right = found.len() == expected.len()
        && found.iter().zip(expected).all(|(found, (from, until))| {
            found.0 == symptom
                && found.1.abs_diff(*from).max(found.2.abs_diff(*until)) <= tolerance_s
        });
    assert!(is_right, "{found:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn each_symptom_is_one_incident_whatever_restarts() {
    let table: [(Symptom, Line<'_>); 3] =
        [(Symptom::Loss, &lossy(5)), (Symptom::DropOuts, &stuttering), (Symptom::Latency, &slow)];
    for (symptom, line) in table {
        for restart in [|_: &mut Site| {}, Site::restart_agent, Site::restart_manager] {
            simulate("", "", |site| {
                site.run(20 * MINUTE, line);
                restart(site);
                site.run(20 * MINUTE, line);
                site.run(20 * MINUTE, &clean);
                restart(site);
                site.run(MINUTE, &clean);
                assert_told(site, "phone", &[DEGRADED]);
                site.run(12 * MINUTE, &clean);
                assert_told(site, "phone", &[DEGRADED, RECOVERED]);
                assert_told(site, "pager", &[]);
                assert!(site.told.iter().all(|told| told.event.symptoms == [symptom]));
                assert_periods(site, symptom, &[(5 * MINUTE, 45 * MINUTE)], 6 * MINUTE);
            });
        }
    }
}

#[test]
fn the_alert_about_a_congestion_names_its_latency_too() {
    simulate("", "", |site| {
        let loss = lossy(15);
        site.run(10 * MINUTE, &|second| loss(second).and(slow(second)));
        let texts = site.texts("phone");
        assert!(texts[0].contains("loss, 300 ms latency; the usual latency is 20"), "{texts:#?}");
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_shortest_gaps_keep_an_incident_going() {
    simulate("", "", |site| {
        site.run(10 * MINUTE, &stuttering);
        site.run(2 * HOUR, &|second| (second % 173 >= 3).then_some(20));
        site.run(15 * MINUTE, &clean);
        assert_periods(site, Symptom::DropOuts, &[(5 * MINUTE, 135 * MINUTE)], 6 * MINUTE);
    });
}

#[test]
fn the_usual_latency_survives_a_restart_into_a_slow_line() {
    simulate("", "", |site| {
        site.restart_agent();
        site.run(8 * MINUTE, &slow);
        assert_told(
            site,
            "phone",
            &["Internet at shop is poor: 300 ms latency; the usual latency is 20"],
        );
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn heavy_loss_and_an_outage_are_announced_at_once_while_a_mild_alert_is_open() {
    simulate("", "", |site| {
        site.run(10 * MINUTE, &slow);
        site.run(10 * MINUTE, &clean);
        site.run(2 * MINUTE, &|_| None);
        site.run(2 * MINUTE, &clean);
        site.run(5 * MINUTE, &lossy(30));
        site.run(7 * MINUTE, &clean);
        let severe = ["no contact with agent shop", "Internet at shop was down", DEGRADED];
        assert_told(site, "pager", &[&severe[..], &[WITHIN_LIMITS]].concat());
        assert_told(site, "phone", &[&[DEGRADED], &severe[..]].concat());
        site.run(8 * MINUTE, &clean);
        assert_told(site, "phone", &[&[DEGRADED], &severe[..], &[RECOVERED]].concat());
    });
}

#[test]
fn the_end_of_an_outage_is_no_all_clear_while_the_line_is_slow() {
    simulate("", "", |site| {
        site.run(10 * MINUTE, &slow);
        site.run(MINUTE, &|_| None);
        site.run(2 * MINUTE, &slow);
        let texts = site.texts("phone");
        assert!(
            texts.last().unwrap().split(';').next().unwrap().contains("is still poor"),
            "{texts:#?}"
        );
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_end_of_heavy_loss_is_no_all_clear_while_the_line_is_slow() {
    simulate("", "", |site| {
        site.run(10 * MINUTE, &slow);
        let loss = lossy(30);
        site.run(5 * MINUTE, &|second| loss(second).and(slow(second)));
        site.run(10 * MINUTE, &slow);
        assert_told(
            site,
            "phone",
            &[DEGRADED, DEGRADED, "Internet at shop is better, but still poor"],
        );
        assert_told(site, "pager", &[DEGRADED, WITHIN_LIMITS]);
        site.run(35 * MINUTE, &clean);
        assert!(site.texts("phone").last().unwrap().starts_with(RECOVERED));
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn loss_that_turns_out_to_be_heavy_is_announced_once() {
    simulate("", "", |site| {
        // One second in every nine is lost. Purely random loss can really be mild for its first minutes.
        site.run(30 * MINUTE, &|second| {
            (SeededRng::new(second / 9).below(9) != second % 9).then_some(20)
        });
        site.run(8 * MINUTE, &clean);
        assert_told(site, "phone", &[DEGRADED, RECOVERED]);
        assert_told(site, "pager", &[DEGRADED, RECOVERED]);
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn an_explicit_latency_limit_pages_and_recovers_every_time() {
    simulate(r#","line_latency":"50ms""#, "", |site| {
        for _ in 0..2 {
            site.run(8 * MINUTE, &|_| Some(80));
            site.run(8 * MINUTE, &clean);
        }
        assert_told(site, "pager", &[DEGRADED, RECOVERED, DEGRADED, WITHIN_LIMITS]);
        // For people, the second time makes the line chronic.
        assert_told(site, "phone", &[DEGRADED, RECOVERED, DEGRADED]);
    });
}

#[test]
fn a_new_latency_limit_is_no_recovery() {
    let limit = r#","line_latency":"100ms""#;
    for (new, is_closed) in crate::sim::sample([
        ("", true),
        (r#","line_latency":"1s""#, true),
        (r#","line_latency":"200ms""#, false),
    ]) {
        simulate(limit, "", |site| {
            site.run(8 * MINUTE, &slow);
            site.edit(limit, new);
            site.run(4 * MINUTE, &slow);
            let phone = site.told.iter().filter(|told| told.receiver == "phone");
            assert_eq!(phone.count(), 1 + usize::from(is_closed), "{:?}", site.told);
            assert!(site.told.iter().all(|told| !told.event.is.is_fine()), "{:?}", site.told);

            if !is_closed {
                site.run(8 * MINUTE, &clean);
                assert_told(site, "phone", &[DEGRADED, RECOVERED]);
            }
        });
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn zero_turns_the_default_rules_off() {
    for keys in [r#","line_latency":0"#, r#","line_latency":"0""#, r#","line_loss":0"#] {
        simulate(keys, "", |site| {
            site.run(10 * MINUTE, &slow);
            assert_eq!(site.degraded_periods(), [], "{keys}");
        });
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn reminders_stop_with_the_symptom() {
    simulate("", r#","repeat":"10m""#, |site| {
        site.run(20 * MINUTE, &slow);
        site.run(35 * MINUTE, &clean);
        assert_told(site, "phone", &[DEGRADED, DEGRADED, RECOVERED]);
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_gaps_of_a_flapping_line_send_nothing_more() {
    for length_s in [28, 45] {
        simulate("", "", |site| {
            site.run(15 * MINUTE, &|second| (second % 117 >= length_s).then_some(20));
            site.run(HOUR, &clean);
            let texts = site.texts("phone");
            assert!(texts.iter().any(|text| text.contains("unstable")), "{texts:#?}");
            assert!(texts.iter().all(|text| !text.contains("is poor")), "{texts:#?}");
        });
    }
}
