//! Tests when ping targets that lose packets are called lossy, and how many messages that takes.

use std::net::IpAddr;

use super::site::Told;
use super::*;
use crate::manager::evaluate::packet_loss::Loss;
use crate::manager::gate::damper::Damper;
use crate::manager::gate::loss::LossAlert;
use crate::model::alert::{Condition, Subject};
use crate::model::{Measurement, Wall};
use crate::sim::ping_limit::PingLimit;
use crate::sim::{brief_or, runs, sample};

/// The intervals in seconds, each with the factor by which it stretches all times.
const INTERVALS: [(u64, u64); 2] = [(10, 1), (300, 30)];
const WEEK: u64 = 7 * 24 * HOUR;

fn device(number: u64) -> IpAddr {
    [192, 168, 1, 20 + number as u8].into()
}

fn server(number: u64) -> IpAddr {
    [192, 10 + number as u8, 2, 10].into()
}

/// Runs `test` on a site that has pinged `hosts` for five minutes. They are named `t0`, `t1` and so on.
fn with_hosts<T>(
    hosts: &[IpAddr],
    interval_s: u64,
    seed: u64,
    test: impl FnOnce(&mut Site) -> T,
) -> T {
    let _time = time::start(1);
    let _disk = disk::start();
    let mut site = Site::new(0, "", "");
    site.dice = SeededRng::new(seed);
    let mut targets = format!(r#""defaults":{{"interval":"{interval_s}s"}},"targets":["#);
    for (number, ip) in hosts.iter().enumerate() {
        targets += &format!(r#"{{"name":"t{number}","address":"ping://{ip}"}},"#);
    }
    site.edit(r#""targets":["#, &targets);
    site.run(5 * MINUTE, &clean);
    test(&mut site)
}

fn devices(count: u64) -> Vec<IpAddr> {
    (0..count).map(device).collect()
}

fn losing(hosts: &[IpAddr], percent: u64) -> Vec<(IpAddr, u64)> {
    hosts.iter().map(|ip| (*ip, percent)).collect()
}

/// Returns the events for people that begin or end a warning. The end of an outage is not one of them.
fn warnings_and_all_clears(site: &Site) -> Vec<&Told> {
    let is_warning = |it| matches!(it, Condition::Lossy | Condition::Flapping);
    let told = site.told.iter().filter(|Told { receiver, event, .. }| {
        receiver == "phone"
            && matches!(event.subject, Subject::Target(_))
            && (is_warning(event.was.condition) || is_warning(event.is.condition))
            && ![event.was.condition, event.is.condition].contains(&Condition::Down)
    });
    told.collect()
}

/// Sums up those events, as in `t0 lossy, t0 fine`.
fn story(site: &Site) -> String {
    let events = warnings_and_all_clears(site).into_iter().map(|told| &told.event);
    Vec::from_iter(events.map(|it| format!("{} {}", it.subject.name(), it.is.condition))).join(", ")
}

/// Runs the site on `line`, and returns the targets that were lossy at some time.
fn ever_lossy(site: &mut Site, seconds: u64, line: Line<'_>) -> Vec<String> {
    let mut names = std::collections::BTreeSet::new();
    // A target stays lossy for longer than this.
    const STEP: u64 = 10 * MINUTE;
    for _ in 0..seconds / STEP {
        site.run(STEP, line);
        names.extend(site.lossy_targets());
    }
    Vec::from_iter(names)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn steady_loss_is_found_and_ends_in_time_for_nine_targets_of_ten() {
    for (interval_s, factor) in INTERVALS {
        for (percent, minutes) in [(30, 10), (20, 18)] {
            let hosts = devices(100);
            with_hosts(&hosts, interval_s, percent, |site| {
                site.lossy = losing(&hosts, percent);
                site.run(minutes * MINUTE * factor, &clean);
                let found = site.lossy_targets().len();
                site.run(10 * MINUTE * factor, &clean);
                site.lossy.clear();
                site.run(20 * MINUTE * factor, &clean);
                let left = site.lossy_targets().len();
                eprintln!("{interval_s} s, {percent} %: {found} found, {left} left");
                assert!(found >= 90 && left <= 10);
            });
        }
    }
}

/// Returns how often the alert opens or closes in a week in which a target loses this share of its requests.
fn changes_in_a_week(interval_s: u64, per_mille: u64, seed: u64) -> usize {
    let mut dice = SeededRng::new(seed);
    let mut loss = Loss::default();
    let mut alert = LossAlert::default();
    let mut changes = 0;
    for now in (1..WEEK / interval_s).map(|number| Wall(number * interval_s * 1000)) {
        let level = (loss.is_raised(), loss.is_lossy());
        let answered = (0..2).find(|_| dice.below(1000) >= per_mille);
        loss.record(answered.map_or(Measurement::Unanswered(2), Measurement::Answered).into());
        if answered.is_some() {
            loss.judge(Some(10), now);
        }
        // Like the board, look at the target only if something has changed.
        if level != (loss.is_raised(), loss.is_lossy())
            || alert.quiet_at().is_some_and(|at| at <= now)
        {
            let was_open = alert.damper.open_since.is_some();
            alert.follow(loss.lossy_since(), loss.is_raised(), &Damper::default(), now);
            changes += usize::from(alert.damper.open_since.is_some() != was_open);
        }
    }
    changes
}

#[test]
fn a_week_of_loss_causes_at_most_four_messages_and_three_percent_none() {
    for (interval_s, _) in INTERVALS {
        for per_mille in [30, 40, 45, 50, 55, 60, 70, 80, 100, 150, 200, 300] {
            let weeks = (0..runs(50)).map(|seed| changes_in_a_week(interval_s, per_mille, seed));
            let counts = Vec::from_iter(weeks);
            let limit = if per_mille <= 30 { 0 } else { 4 };
            let excessive = counts.iter().filter(|count| **count > limit).count();
            eprintln!(
                "{interval_s} s, {per_mille} per mille: {:?} at most, {excessive} over",
                counts.iter().max()
            );
            assert!(excessive * 10 <= counts.len(), "{counts:?}");
            assert!(per_mille < 150 || !counts.contains(&0), "{counts:?}");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn short_outages_add_no_warnings_in_such_a_week() {
    let hosts = devices(4);
    with_hosts(&hosts, 10, 1, |site| {
        site.lossy = hosts.iter().copied().zip([3, 8, 20, 30]).collect();
        assert_eq!(ever_lossy(site, WEEK, &clean), ["t1", "t2", "t3"]);
        let story = story(site);
        eprintln!("{story}; {} messages with those about outages", site.texts("phone").len());
        assert!(["t1", "t2", "t3"].iter().all(|name| story.matches(name).count() <= 4));
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn fifty_targets_cause_at_most_three_warnings_and_all_clears() {
    for (interval_s, factor) in INTERVALS {
        for percent in [15, 20, 30] {
            let hosts = devices(50);
            with_hosts(&hosts, interval_s, percent, |site| {
                site.lossy = losing(&hosts, percent);
                site.run(90 * MINUTE * factor, &clean);
                site.lossy.clear();
                site.run(90 * MINUTE * factor, &clean);
                for condition in [Condition::Lossy, Condition::Fine] {
                    let mut told = warnings_and_all_clears(site);
                    told.retain(|told| told.event.is.condition == condition);
                    let named = told.len();
                    told.dedup_by_key(|told| told.second);
                    eprintln!("{interval_s} s, {percent} %: {named} {condition} in {}", told.len());
                    assert!(named >= 45 && told.len() <= 3);
                }
            });
        }
    }
}

#[test]
fn a_warning_outlasts_restarts_and_ends_with_the_loss() {
    for (interval_s, factor) in sample(INTERVALS) {
        with_hosts(&devices(1), interval_s, 1, |site| {
            site.lossy = vec![(device(0), 25)];
            site.run(20 * MINUTE * factor, &clean);
            for restart in [Site::restart_manager, Site::restart_agent, Site::restart_manager] {
                restart(site);
                site.run(2 * MINUTE * factor, &clean);
                assert_eq!(site.lossy_targets(), ["t0"]);
            }
            site.lossy.clear();
            site.run(10 * MINUTE * factor, &clean);
            site.restart_manager();
            site.run(MINUTE, &clean);
            assert_eq!(story(site), "t0 lossy");
            site.run(9 * MINUTE * factor, &clean);
            assert_eq!(story(site), "t0 lossy, t0 fine");

            let event = &warnings_and_all_clears(site)[0].event;
            assert!(event.text.ends_with("; loss=0 turns this warning off"), "{}", event.text);
            assert!(event.json().contains(r#""state":"slow""#) && !event.urgency().wakes());
            for Told { event, .. } in &site.told {
                let read =
                    AlertEvent::read(&json::parse(event.json().as_bytes()).unwrap()).unwrap();
                assert_eq!((read.was.condition, read.is), (event.was.condition, event.is));
            }
        });
    }
}

#[test]
fn the_pause_that_a_warning_begins_does_not_outdate_it_while_it_is_refused() {
    let [at_once, delayed] = [false, true].map(|is_refused| {
        with_hosts(&devices(1), 10, 1, |site| {
            // A chat gets no message that has become outdated while it waited.
            site.edit(r#""run":["/log"]"#, r#""webhook":"http://127.0.0.1/","body":"slack""#);
            site.lossy = vec![(device(0), 25)];
            site.is_delivery_failing = is_refused;
            site.run(8 * MINUTE, &clean);
            site.is_delivery_failing = false;
            site.run(10 * MINUTE, &clean);
            assert_eq!(story(site), "t0 lossy");
            site.texts("phone").concat()
        })
    });
    assert_eq!(delayed, at_once);
}

#[test]
fn turning_the_warning_off_claims_no_recovery() {
    with_hosts(&devices(1), 10, 1, |site| {
        site.lossy = vec![(device(0), 25)];
        site.run(15 * MINUTE, &clean);
        site.edit(r#""name":"t0""#, r#""name":"t0","loss":0"#);
        site.run(15 * MINUTE, &clean);
        assert_eq!(story(site), "t0 lossy, t0 fine");
        let text = &warnings_and_all_clears(site)[1].event.text;
        assert!(text.contains("no longer watched"), "{text}");
    });
}

#[test]
fn a_lossy_dependency_explains_its_dependants_until_it_recovers() {
    for (interval_s, factor) in sample(INTERVALS) {
        for seed in 0..runs(10) {
            let hosts = devices(brief_or(3, 10));
            with_hosts(&hosts, interval_s, seed, |site| {
                for number in 1..hosts.len() {
                    let name = format!(r#""name":"t{number}""#);
                    site.edit(&name, &format!(r#"{name},"depends_on":["t0"]"#));
                }
                site.lossy = losing(&hosts, 22);
                site.run(30 * MINUTE * factor, &clean);
                assert_eq!(story(site), "t0 lossy", "{interval_s} s, seed {seed}");
                site.lossy = vec![(device(1), 22)];
                site.run(30 * MINUTE * factor, &clean);
                let story = story(site);
                let mut events = Vec::from_iter(story.split(", "));
                events.sort_unstable();
                assert_eq!(
                    events,
                    ["t0 fine", "t0 lossy", "t1 lossy"],
                    "{interval_s} s, seed {seed}"
                );
            });
        }
    }
}

#[test]
fn loss_that_causes_outages_is_one_problem_and_they_mention_it() {
    for seed in 0..runs(10) {
        with_hosts(&devices(1), 10, seed, |site| {
            site.lossy = vec![(device(0), 55)];
            site.run(brief_or(1, 4) * HOUR, &clean);
            assert!(warnings_and_all_clears(site).len() <= 1, "{:#?}", site.texts("phone"));
            // The very first failures can't be told from an outage.
            let later = site.told.iter().filter(|told| told.second > 10 * MINUTE);
            let texts = Vec::from_iter(later.map(|told| &told.event.text));
            assert!(texts.iter().all(|text| text.contains("packet loss")), "{texts:#?}");
            assert!(site.texts("phone").concat().contains("packet loss"));
        });
    }
}

#[test]
fn a_message_about_loss_says_if_short_outages_are_left_out() {
    with_hosts(&devices(1), 10, 1, |site| {
        site.lossy = vec![(device(0), 25)];
        site.run(15 * MINUTE, &clean);
        // The fourth outage makes the target unstable.
        for minutes in [1, 1, 1, 1, 10] {
            site.dead = devices(1);
            site.run(minutes * MINUTE, &clean);
            site.dead.clear();
            site.run(15 * MINUTE, &clean);
        }

        let texts = site.texts("phone");
        let mentions =
            |text: &&str| text.contains("it keeps dropping out, and further short outages");
        assert!(!mentions(&texts[0]) && texts.last().is_some_and(mentions), "{texts:#?}");
    });
}

#[test]
fn the_figure_includes_the_outages_that_loss_causes_but_no_cut() {
    for (interval_s, factor) in sample(INTERVALS) {
        with_hosts(&devices(4), interval_s, 1, |site| {
            site.lossy = devices(4).into_iter().zip([0, 20, 50, 65]).collect();
            site.run(HOUR * factor, &clean);
            site.dead = devices(3);
            site.run(3 * MINUTE * factor, &clean);
            site.dead.clear();
            site.run(5 * HOUR * factor, &clean);
            let report = site.report();
            for (number, (_, percent)) in site.lossy.iter().enumerate() {
                let target =
                    report.targets.iter().find(|it| it.name.as_str() == format!("t{number}"));
                let found = target.unwrap().agents[0].1.counted.loss.hundredths().unwrap();
                eprintln!("{interval_s} s, {percent} %: {found}");
                // The first five minutes were clean.
                assert!(found.abs_diff(percent * 100) <= 200.min(percent * 100));
            }
        });
    }
}

#[test]
fn all_messages_give_the_start_of_the_loss_and_each_names_its_setting_once() {
    with_hosts(&devices(8), 10, 1, |site| {
        site.lossy = losing(&devices(8), 30);
        site.run(30 * MINUTE, &clean);
        site.dead = vec![device(0)];
        site.run(3 * MINUTE, &clean);
        site.dead.clear();
        site.run(15 * MINUTE, &clean);
        site.lossy.clear();
        site.run(45 * MINUTE, &clean);

        let mut told = Vec::from_iter(site.told.iter().filter(|it| it.receiver == "phone"));
        told.retain(|it| it.event.is.condition == Condition::Lossy);
        for message in told.chunk_by(|a, b| a.second == b.second) {
            assert_eq!(message.iter().filter(|it| it.event.text.contains("loss=0")).count(), 1);
        }
        let mut texts = site.texts("phone");
        texts.retain(|text| text.starts_with("t0 ") && !text.starts_with("t0 down"));
        assert!(texts.len() == 3 && texts[1].contains("responds again"), "{texts:#?}");
        let start = |text: &str| {
            text.split_once(" UTC").map(|(head, _)| head[head.len() - 5..].to_string())
        };
        assert!(texts.iter().all(|text| start(text) == start(texts[0])), "{texts:#?}");
        let all_clear = site.told.iter().rfind(|it| it.event.text == texts[2]).unwrap();
        assert!(
            (5 * MINUTE..7 * MINUTE).contains(&site::second_of(all_clear.event.was.since)),
            "{texts:#?}"
        );
    });
}

#[test]
fn a_lossy_line_makes_no_target_lossy() {
    let mut faults = Vec::new();
    for (interval_s, factor) in sample(INTERVALS) {
        for (count, percent) in sample([(3, 25), (3, 12), (3, 40), (1, 12), (1, 25), (6, 18)]) {
            // A run at the long interval takes thirty times as long.
            for seed in 0..runs(10).div_ceil(factor) {
                let hosts = Vec::from_iter((0..count).map(server));
                with_hosts(&hosts, interval_s, seed, |site| {
                    let rng = std::cell::RefCell::new(SeededRng::new(seed));
                    let line = |_| (rng.borrow_mut().below(100) >= percent).then_some(20);
                    let lossy = ever_lossy(site, 20 * MINUTE * factor, &line);
                    if !lossy.is_empty() || !site.texts("phone").concat().contains(DEGRADED) {
                        faults.push(format!(
                            "{interval_s} s, {count} at {percent} %, seed {seed}: {lossy:?}"
                        ));
                    }
                });
            }
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn one_lossy_server_is_found_on_a_good_line() {
    let mut faults = Vec::new();
    for (count, line_per_mille) in sample([(3, 0), (1, 0), (3, 5)]) {
        for seed in 0..runs(10) {
            let hosts = Vec::from_iter((0..count).map(server));
            with_hosts(&hosts, 10, seed, |site| {
                site.lossy = vec![(server(0), 30)];
                let rng = std::cell::RefCell::new(SeededRng::new(seed + 100));
                site.run(20 * MINUTE, &|_| {
                    (rng.borrow_mut().below(1000) >= line_per_mille).then_some(20)
                });
                if story(site) != "t0 lossy" {
                    faults.push(format!(
                        "{count}, {line_per_mille}, seed {seed}: {:?}",
                        site.texts("phone")
                    ));
                }
            });
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn a_limit_on_pings_makes_no_target_lossy() {
    let mut faults = Vec::new();
    for (count, burst) in sample([(20, 5), (12, 5), (20, 50), (12, 200)]) {
        for seed in 0..runs(5) {
            let hosts = Vec::from_iter((0..count).map(server));
            with_hosts(&hosts, 10, seed, |site| {
                site.run(7 * seed, &clean);
                site.ping_limit = Some(PingLimit::new(1, burst));
                let lossy = ever_lossy(site, brief_or(10, 60) * MINUTE, &clean);
                if !lossy.is_empty() {
                    faults.push(format!("{count}, burst {burst}, seed {seed}: {lossy:?}"));
                }
            });
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}
