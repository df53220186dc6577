//! Checks that an episode has one start and one all-clear, and that the latter has the report's figures.

use super::unsteady::cut;
use super::*;
use crate::base::units::format_spaced_length;
use crate::manager::evaluate::site::DegradedPeriod;
use crate::manager::history::sites::SiteReport;
use crate::model::stats::Spans;
use crate::model::symptom::Extent;

fn lossy_with_seed(percent: u64, seed: u64) -> impl Fn(u64) -> Option<u64> {
    let rng = std::cell::RefCell::new(SeededRng::new(1000 * seed + percent));
    move |_| (rng.borrow_mut().below(100) >= percent).then_some(20)
}

/// Runs `test` with several seeds, in turn without public targets and with three.
fn with_seeds(test: impl Fn(&mut Site, u64)) {
    for seed in 0..crate::sim::scaled(2, 20) {
        let _time = time::start(1);
        let _disk = disk::start();
        let mut site = Site::new(if seed % 2 == 0 { 0 } else { 3 }, "", "");
        site.run(5 * MINUTE, &clean);
        test(&mut site, seed);
    }
}

/// Returns how many messages about the line the phone got that begin an episode, and that end one.
fn starts_and_ends(site: &Site) -> (usize, usize) {
    let told = site.told.iter().filter(|told| told.receiver == "phone");
    let events = told.map(|told| &told.event).filter(|event| event.grades() != (None, None));
    let starts = events.clone().filter(|event| event.was.is_fine()).count();
    (starts, events.filter(|event| event.is.is_fine()).count())
}

#[track_caller]
fn assert_last_has(site: &Site, words: &str) {
    let texts = site.texts("phone");
    assert!(texts.last().unwrap().contains(words), "{words}: {texts:#?}");
}

/// Checks that the last message has the whole report's poor time in each place.
#[track_caller]
fn assert_sums_up_poor_time(site: &Site) {
    let report = site.report();
    let SiteReport { degraded, working, .. } = &report.sites[0];
    for place in degraded.iter().map(|period| period.condition.place) {
        let alike = degraded.iter().filter(|period| period.condition.place == place);
        let periods = Spans::new(alike.map(DegradedPeriod::span).collect());
        let length = format_spaced_length(periods.intersection(working).total_ms());
        match periods.iter().count() {
            1 => assert_last_has(site, &format!("was poor for {length}, with")),
            count => {
                assert_last_has(site, &format!("was poor for {length} in {count} periods, with"))
            }
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn loss_that_falls_to_a_mild_level_is_one_episode_and_resolves_the_incident() {
    with_seeds(|site, seed| {
        site.run(10 * MINUTE, &lossy_with_seed(20, seed));
        site.run(20 * MINUTE, &lossy_with_seed(5, seed));
        // Loss this close to half the threshold often stays heavy for long, and mild loss is slow to find.
        site.run(HOUR, &lossy_with_seed(4, seed));
        assert_eq!(starts_and_ends(site), (1, 0), "{seed}: {:#?}", site.texts("phone"));
        site.run(10 * MINUTE, &clean);
        assert_told(site, "pager", &[DEGRADED, WITHIN_LIMITS]);
        site.run(25 * MINUTE, &clean);
        assert_eq!(starts_and_ends(site), (1, 1), "{seed}: {:#?}", site.texts("phone"));
        assert_last_has(site, RECOVERED);
        let report = site.report();
        let severe = report.sites[0].degraded.iter().find(|it| it.is_heavy_loss()).unwrap();
        let length = format_spaced_length(severe.until.0 - severe.from.0);
        assert_last_has(site, &format!("loss on average in the worst {length};"));
        assert_sums_up_poor_time(site);
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn loss_that_stays_near_its_limit_is_one_episode() {
    with_seeds(|site, seed| {
        site.run(5 * MINUTE, &lossy_with_seed(20, seed));
        site.run(4 * HOUR, &lossy_with_seed(9, seed));
        assert_eq!(starts_and_ends(site), (1, 0), "{seed}: {:#?}", site.texts("phone"));
        site.run(35 * MINUTE, &clean);
        assert_eq!(starts_and_ends(site), (1, 1), "{seed}: {:#?}", site.texts("phone"));
        assert!(site.texts("phone").len() <= 6, "{seed}: {:#?}", site.texts("phone"));
        assert_sums_up_poor_time(site);
    });
}

#[test]
fn heavy_loss_that_stops_gets_its_all_clear_within_minutes() {
    with_seeds(|site, seed| {
        site.run(8 * MINUTE, &lossy_with_seed(20, seed));
        site.run(7 * MINUTE, &clean);
        assert_eq!(starts_and_ends(site), (1, 1), "{seed}: {:#?}", site.texts("phone"));
        assert_last_has(site, RECOVERED);
        assert_sums_up_poor_time(site);
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn loss_that_is_too_rare_for_a_symptom_delays_the_all_clear_only_for_half_an_hour() {
    simulate("", "", |site| {
        site.run(8 * MINUTE, &lossy(30));
        site.run(7 * MINUTE, &|second| (second % 97 != 0).then_some(20));
        site.restart_manager();
        site.run(8 * MINUTE, &|second| (second % 97 != 0).then_some(20));
        assert_eq!(starts_and_ends(site), (1, 0), "{:#?}", site.texts("phone"));
        site.run(20 * MINUTE, &|second| (second % 97 != 0).then_some(20));
        assert_eq!(starts_and_ends(site), (1, 1), "{:#?}", site.texts("phone"));
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_end_of_the_cuts_is_no_all_clear_while_the_line_loses_packets() {
    simulate("", "", |site| {
        for _ in 0..2 {
            site.run(60, &cut);
            site.run(200, &clean);
        }
        site.run(15 * MINUTE, &clean);
        site.run(15 * MINUTE, &lossy(18));
        assert_last_has(site, "Internet at shop has had no further outage, but ");
        assert_last_has(site, "is still poor: ");
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_end_of_heavy_loss_is_no_all_clear_while_the_line_keeps_failing() {
    simulate("", "", |site| {
        for _ in 0..2 {
            site.run(60, &cut);
            site.run(200, &clean);
        }
        site.run(6 * MINUTE, &lossy(30));
        site.run(8 * MINUTE, &clean);
        assert_last_has(site, "Internet at shop is within its limits again after");
        assert_last_has(site, ", but is still unstable");
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_last_message_after_hours_of_cuts_has_them_all_whatever_restarts() {
    // The second rhythm is announced as one outage, and the first as several.
    for (up_s, count) in [(15 * MINUTE, 16), (100, 70)] {
        for has_restarts in [false, true] {
            simulate("", "", |site| {
                for no in 0..count {
                    site.run(if no % 5 == 4 { 240 } else { 65 }, &cut);
                    site.run(up_s, &clean);
                    if has_restarts && no % 7 == 0 {
                        site.restart_manager();
                    }
                }
                site.run(45 * MINUTE, &clean);
                let report = site.report();
                let length = format_spaced_length(report.sites[0].uptime.down_ms);
                let outages = report.sites[0].outages.len();
                assert_last_has(site, &format!("was down for {length} in {outages} outages"));
            });
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_all_clear_sums_up_every_poor_period_whatever_restarts() {
    for has_restarts in [false, true] {
        simulate("", "", |site| {
            for _ in 0..5 {
                site.run(20 * MINUTE, &slow);
                site.run(15 * MINUTE, &clean);
                if has_restarts {
                    site.restart_manager();
                }
            }
            site.run(20 * MINUTE, &clean);
            assert_told(site, "phone", &[DEGRADED, RECOVERED]);
            assert_sums_up_poor_time(site);
            assert_last_has(
                site,
                "in 5 periods, with 300 ms latency on average in the worst 20 min",
            );
        });
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn heavy_loss_that_comes_back_is_chronic_but_still_opens_incidents() {
    simulate("", "", |site| {
        for _ in 0..4 {
            site.run(10 * MINUTE, &lossy(30));
            site.run(HOUR, &clean);
        }
        assert_told(site, "phone", &[DEGRADED, RECOVERED, DEGRADED]);
        assert_eq!(site.texts("pager").len(), 8, "{:#?}", site.texts("pager"));
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_all_clear_mentions_an_open_warning_however_old_its_outages_are() {
    simulate("", "", |site| {
        for _ in 0..3 {
            site.run(60, &cut);
            site.run(HOUR, &clean);
        }
        site.run(6 * MINUTE, &lossy(30));
        site.run(8 * MINUTE, &clean);
        assert_last_has(site, ", but is still unstable");
    });
}

#[test]
fn short_cuts_are_summed_up_as_outages_or_as_drop_outs_but_not_as_both() {
    with_seeds(|site, seed| {
        let mut dice = SeededRng::new(seed + 1);
        for _ in 0..4 {
            site.run(18 + dice.below(8), &cut);
            site.run(50 + dice.below(50), &clean);
        }
        site.run(2 * MINUTE, &clean);
        let report = site.report();
        let SiteReport { outages, degraded, .. } = &report.sites[0];
        let drop_outs = degraded.iter().map(|period| match period.extent() {
            Extent::DropOuts(count) => count as usize,
            other => panic!("{other:?}"),
        });
        let listed = outages.len() + drop_outs.sum::<usize>();
        assert!((2..=4).contains(&listed), "seed {seed}: {outages:?} {degraded:?}");
    });
}
