//! Simulates a line that fails again and again, and checks who is woken.

use super::*;
use crate::model::Wall;
use crate::model::alert::Subject;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::sim::host::BEGINS_MS;
use crate::sim::promise::{self, Watched};

pub(super) fn cut(_: u64) -> Option<u64> {
    None
}

/// Returns the states of the site that `receiver` was told. Urgent ones end with `!`.
pub(super) fn states(site: &Site, receiver: &str) -> String {
    let told = site.told.iter().filter(|told| told.receiver == receiver);
    let events =
        told.map(|told| &told.event).filter(|event| matches!(event.subject, Subject::Agent(_)));
    let states: Vec<String> = events
        .map(|event| {
            format!("{}{}", event.state_name(), if event.urgency().wakes() { "!" } else { "" })
        })
        .collect();
    states.join(" ")
}

/// Each run restarts the manager after another of the steps, and the last one never.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_flapping_line_that_dies_pages_each_time_whenever_the_manager_restarts() {
    let steps: [(u64, Line<'_>); 9] = [
        (70, &cut),
        (200, &clean),
        (60, &cut),
        (200, &clean),
        (100, &cut),
        (140, &cut),
        (40, &clean),
        (660, &clean),
        (240, &cut),
    ];
    for restart_after in 0..=steps.len() {
        simulate("", "", |site| {
            for (index, (seconds, line)) in steps.into_iter().enumerate() {
                site.run(seconds, line);
                if index == restart_after {
                    site.restart_manager();
                }
            }
            site.run(200, &clean);
            let phone = "away! connected flapping away! flapping away! flapping";
            assert_eq!(states(site, "phone"), phone, "{restart_after}: {:#?}", site.texts("phone"));
            // Alertmanager can only tell the notice from an outage by this label.
            for event in site
                .told
                .iter()
                .map(|told| &told.event)
                .filter(|event| event.state_name() == "flapping")
            {
                assert!(
                    event.labels.as_ref().is_none_or(|labels| labels.warning && !labels.escalated)
                );
            }
            // A recovery doesn't open the warning again.
            let pager = "away! connected flapping away! connected away! connected";
            assert_eq!(states(site, "pager"), pager, "{restart_after}: {:#?}", site.texts("pager"));
        });
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_notice_ends_with_one_all_clear_and_its_reminders_stop_with_the_outages() {
    simulate("", r#","repeat":"15m""#, |site| {
        for _ in 0..3 {
            site.run(60, &cut);
            site.run(200, &clean);
        }
        site.run(25 * MINUTE, &clean);
        assert_eq!(states(site, "phone"), "away! connected flapping");
        site.run(5 * MINUTE, &clean);
        for receiver in ["phone", "pager"] {
            assert_eq!(states(site, receiver), "away! connected flapping connected");
        }
        assert_eq!(site.report().sites[0].outages.len(), 3);
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_line_that_is_down_half_the_time_wakes_its_owner_in_any_rhythm() {
    let wall = |second: u64| Wall(BEGINS_MS as u64 + second * 1000);
    // The agent takes shorter cuts for drop-outs, which make its line poor instead of down.
    for (down_s, up_s) in [(30, 20), (35, 30), (50, 20), (95, 25), (160, 100)] {
        simulate("", "", |site| {
            let mut cuts = Vec::new();
            for _ in 0..20 * MINUTE / (down_s + up_s) {
                let from = crate::sys::clock::mono().0 / 1_000_000;
                cuts.push(Span { from: wall(from), until: wall(from + down_s) });
                site.run(down_s, &cut);
                site.run(up_s, &clean);
            }
            let subjects = [Subject::Agent("shop".parse().unwrap())];
            let watched = Watched { outages: &Spans::new(cuts), subjects: &subjects, causes: &[] };
            let told = site.told.iter().filter(|told| told.receiver == "phone");
            let events: Vec<_> = told.map(|told| (wall(told.second), &told.event)).collect();
            let texts = site.texts("phone");
            assert_eq!(promise::check(&watched, &events), Ok(()), "{down_s} {up_s}: {texts:#?}");
            assert!(texts.len() <= 10, "{down_s} {up_s}: {texts:#?}");
        });
    }
}
