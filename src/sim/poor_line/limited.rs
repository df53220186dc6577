//! Tests sites with ping targets, behind a router that limits pings and behind one that doesn't.

use super::*;
use crate::model::alert::Subject;
use crate::sim::ping_limit::PingLimit;
use crate::sim::{brief_or, sample, scaled};

/// The bursts that routers allow beyond one ping a second, starting with the default of nftables.
const BURSTS: [u32; 6] = [5, 10, 25, 35, 50, 200];

/// Ping targets on the internet and in the LAN.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Beacons {
    public: u8,
    local: u8,
    interval: &'static str,
    /// The pings that the router forwards each second, if it has a limit.
    limit: u32,
}

/// With the pings of the ISP's router, these cross the line 0.7 times a second.
const SIX: Beacons = Beacons { public: 6, local: 0, interval: "10s", limit: 1 };
const SITES: [Beacons; 5] = [
    SIX,
    Beacons { local: 12, ..SIX },
    Beacons { public: 3, ..SIX },
    Beacons { public: 1, ..SIX },
    Beacons { interval: "5m", ..SIX },
];

fn address(number: u8) -> [u8; 4] {
    [192, 10 + number, 2, 10]
}

/// Runs `test` for several seeds, and returns what it has found wrong. The line has been clean for ten
/// minutes by then.
///
/// Every optimised build also makes those of the `hard_runs` that have this `burst`. Their seeds cluster the
/// probes, or lose packets, in a way that few others do.
fn find_faults(
    beacons: Beacons,
    burst: Option<u32>,
    hard_runs: &[(Option<u32>, u64)],
    test: impl Fn(&mut Site, u64) -> Option<String>,
) -> Vec<String> {
    find_faults_after(10 * MINUTE, beacons, burst, hard_runs, test)
}

/// Like [`find_faults`], on a line that has been clean for `clean_s`.
fn find_faults_after(
    clean_s: u64,
    beacons: Beacons,
    burst: Option<u32>,
    hard_runs: &[(Option<u32>, u64)],
    test: impl Fn(&mut Site, u64) -> Option<String>,
) -> Vec<String> {
    let mut faults = Vec::new();
    let count = scaled(6, 60);
    let hard_seeds = hard_runs.iter().filter(|(it, seed)| *it == burst && *seed >= count);
    for seed in (0..count).chain(hard_seeds.map(|(_, seed)| *seed).take(brief_or(0, usize::MAX))) {
        let _time = time::start(1);
        let _disk = disk::start();
        let mut site = Site::new(0, "", "");
        site.ping_limit = burst.map(|burst| PingLimit::new(beacons.limit, burst));
        let public = (0..beacons.public).map(address);
        let local = (0..beacons.local).map(|number| [192, 168, 1, 20 + number]);
        let mut targets = String::from(r#""targets":["#);
        for (number, ip) in public.chain(local).map(std::net::IpAddr::from).enumerate() {
            // The name decides when a target is probed.
            targets += &format!(
                r#"{{"name":"b{number}-{seed}","address":"ping://{ip}","interval":"{}"}},"#,
                beacons.interval
            );
        }
        site.edit(r#""targets":["#, &targets);
        site.run(clean_s + seed, &clean);
        let fault = test(&mut site, seed);
        faults.extend(fault.map(|it| format!("{beacons:?}, burst {burst:?}, seed {seed}: {it}")));
    }
    faults
}

/// Returns the seconds until the first message while the site runs on `line`, up to `seconds_max`.
fn time_to_message(site: &mut Site, line: Line<'_>, seconds_max: u64) -> u64 {
    let mut seconds = 0;
    while site.told.is_empty() && seconds < seconds_max {
        site.run(1, line);
        seconds += 1;
    }
    seconds
}

#[test]
fn the_first_probes_stay_below_a_limit() {
    let mut faults = Vec::new();
    for public in sample([6, 5, 4]) {
        faults.extend(find_faults_after(
            MINUTE,
            Beacons { public, ..SIX },
            Some(5),
            &[],
            |site, _| {
                let dropped = site.ping_limit.as_ref().unwrap().dropped;
                (dropped > 0).then(|| format!("{dropped} pings were dropped"))
            },
        ));
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn dead_targets_and_loss_behind_a_limit_are_no_outage_of_the_line() {
    let hard_runs = [(5, 7), (5, 19), (5, 20), (10, 26), (25, 12), (25, 39), (25, 54), (25, 59)]
        .map(|(burst, seed)| (Some(burst), seed));
    let mut faults = Vec::new();
    for (dead, percent) in sample([(3, 0), (1, 0), (0, 30)]) {
        for burst in sample([25, 10, 5]) {
            faults.extend(find_faults_after(MINUTE, SIX, Some(burst), &hard_runs, |site, seed| {
                let rng = std::cell::RefCell::new(SeededRng::new(seed));
                let numbers = (0..dead).map(|number| ((seed + number) % 6) as u8);
                site.dead = numbers.map(|number| address(number).into()).collect();
                site.run(3 * MINUTE, &|_| (rng.borrow_mut().below(100) >= percent).then_some(20));
                let outages = &site.report().sites[0].outages;
                (!outages.is_empty()).then(|| format!("{dead} dead, {percent} %: {outages:?}"))
            }));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn a_short_outage_of_the_line_is_not_put_down_to_a_limit() {
    let mut faults = Vec::new();
    for (burst, cut_s) in sample([(Some(5), 20), (Some(25), 20), (None, 12)]) {
        faults.extend(find_faults_after(MINUTE, SIX, burst, &[], |site, seed| {
            // After this drop, the agent is sampling the line.
            site.run(4 * (seed % 2), &|_| None);
            site.run(MINUTE, &clean);
            site.run(cut_s, &|_| None);
            site.run(2 * MINUTE, &clean);
            let outages = &site.report().sites[0].outages;
            let is_reported = outages.iter().any(|it| second_of(it.until) > 2 * MINUTE + seed);
            (!is_reported).then(|| format!("{cut_s} s: {outages:?}"))
        }));
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn a_short_drop_behind_a_limit_alarms_nobody() {
    let hard_runs = [10, 31, 43].map(|seed| (Some(25), seed));
    let mut faults = Vec::new();
    for beacons in sample(SITES) {
        for burst in sample(BURSTS) {
            faults.extend(find_faults(beacons, Some(burst), &hard_runs, |site, seed| {
                site.run(4 + 3 * (seed % 3), &|_| None);
                site.run(20 * MINUTE, &clean);
                let report = site.report();
                let incidents = report.outages.len() + report.sites[0].degraded.len();
                let is_quiet = site.told.is_empty() && incidents == 0;
                (!is_quiet).then(|| format!("{incidents} incidents: {:?}", site.texts("phone")))
            }));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn dead_targets_behind_a_limit_are_announced_in_time_and_nothing_else_is() {
    let hard_runs = [(5, 21), (5, 33), (5, 56), (5, 57), (10, 25), (10, 56), (35, 56)]
        .map(|(burst, seed)| (Some(burst), seed));
    let mut faults = Vec::new();
    for (dead, within_s) in sample([(1, 90), (3, 120)]) {
        for burst in sample(BURSTS) {
            faults.extend(find_faults(SIX, Some(burst), &hard_runs, |site, seed| {
                if seed % 2 == 1 {
                    site.run(4, &|_| None);
                    site.run(3 * MINUTE, &clean);
                }
                let numbers = (0..dead).map(|number| ((seed + number) % 6) as u8);
                site.dead = numbers.map(|number| address(number).into()).collect();
                let seconds = time_to_message(site, &clean, 300);
                site.run(20 * MINUTE, &clean);
                let mut told = site.told.iter().filter(|told| told.receiver == "phone");
                let is_right = seconds <= within_s
                    && told.clone().count() as u64 == dead
                    && told.all(|told| matches!(told.event.subject, Subject::Target(_)));
                (!is_right).then(|| format!("after {seconds} s: {:?}", site.texts("phone")))
            }));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

/// Stops `count` of the public targets from answering, and returns the seconds until all are announced.
fn time_to_announce(site: &mut Site, count: u8, line: Line<'_>) -> u64 {
    site.dead = (0..count).map(|number| address(number).into()).collect();
    let mut seconds = 0;
    while count_down(site) < usize::from(count) && seconds < 10 * MINUTE {
        site.run(1, line);
        seconds += 1;
    }
    seconds
}

fn count_down(site: &Site) -> usize {
    site.texts("phone").iter().filter(|text| text.contains("down from shop")).count()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn other_sites_announce_their_dead_targets_and_nothing_else() {
    let hard_runs = [6, 52, 58].map(|seed| (Some(5), seed));
    let mut faults = Vec::new();
    for (beacons, burst, dead, within_s) in [
        (SIX, None, 1, 90),
        (Beacons { public: 40, ..SIX }, None, 20, 60),
        (Beacons { public: 8, ..SIX }, Some(5), 2, 120),
        (Beacons { public: 15, limit: 2, ..SIX }, Some(5), 3, 120),
        // The third failed probe starts up to 450 s later.
        (Beacons { interval: "5m", ..SIX }, None, 2, 510),
        (Beacons { interval: "5m", ..SIX }, Some(5), 2, 510),
    ] {
        faults.extend(find_faults(beacons, burst, &hard_runs, |site, seed| {
            site.run(4 * (seed % 2), &|_| None);
            site.run(MINUTE, &clean);
            let seconds = time_to_announce(site, dead, &clean);
            site.run(3 * MINUTE, &clean);
            let texts = site.texts("phone");
            let is_right = seconds <= within_s && texts.len() == usize::from(dead);
            (!is_right).then(|| format!("after {seconds} s: {texts:?}"))
        }));
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn a_short_outage_of_one_target_is_not_put_down_to_a_limit() {
    let mut faults = Vec::new();
    for burst in sample([None, Some(5), Some(50), Some(200)]) {
        faults.extend(find_faults(SIX, burst, &[], |site, seed| {
            site.run(4, &|_| None);
            site.run(3 * MINUTE, &clean);
            site.dead = vec![address((seed % 6) as u8).into()];
            site.run(90, &clean);
            site.dead.clear();
            site.run(5 * MINUTE, &clean);
            let outages = site.report().outages;
            (outages.len() != 1).then(|| format!("{outages:?}"))
        }));
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

/// The runs at the site [`SIX`] whose warning is late or names a target, by burst, percentage of loss and seed.
/// Remove an entry when a change fixes it, and never add one.
const KNOWN_FAILURES: [(Option<u32>, u64, u64); 2] = [
    // By chance, only one ping of the test's second burst is answered, which looks like a limit. The retries
    // then leave no room for the samples that would prove the loss, or start another test.
    (None, 75, 48),
    // Paced samples take four minutes to show that all hosts lose packets. By then, one target has lost 12 of 37.
    (Some(5), 30, 10),
];

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn cuts_and_loss_are_announced_in_time_at_sites_with_ping_targets() {
    let mut hard_runs = vec![(Some(5), 28), (None, 12), (None, 36), (None, 53), (None, 58)];
    hard_runs.extend(KNOWN_FAILURES.map(|(burst, _, seed)| (burst, seed)));
    let mut faults = Vec::new();
    for beacons in [SITES[0], SITES[2], SITES[4]] {
        for (burst, percent, within_s) in [
            (None, 100, 120),
            (None, 75, 360),
            (None, 60, 360),
            (None, 45, 300),
            (None, 30, 300),
            (None, 15, 900),
            (Some(5), 100, 120),
            (Some(5), 30, 1200),
            (Some(50), 30, 1200),
        ] {
            faults.extend(find_faults(beacons, burst, &hard_runs, |site, seed| {
                let rng = std::cell::RefCell::new(SeededRng::new(seed));
                let line = |_| (rng.borrow_mut().below(100) >= percent).then_some(20);
                let seconds = time_to_message(site, &line, 2 * within_s);
                eprintln!("{beacons:?}, burst {burst:?}, {percent} % loss: {seconds} s");
                let is_target =
                    |told: &site::Told| matches!(told.event.subject, Subject::Target(_));
                // With this much loss, a target can miss six probes in a row by chance.
                let may_blame = (60..100).contains(&percent);
                let is_right =
                    seconds <= within_s && (may_blame || !site.told.iter().any(is_target));
                let is_expected =
                    if beacons == SIX && KNOWN_FAILURES.contains(&(burst, percent, seed)) {
                        !is_right && !site.told.is_empty() && count_down(site) == 0
                    } else {
                        is_right
                    };
                let texts = site.texts("phone");
                (!is_expected).then(|| format!("{percent} %, {seconds} s: {texts:?}"))
            }));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn on_a_lossy_line_behind_a_limit_only_a_dead_target_is_blamed() {
    let hard_runs = [22, 25, 27, 29, 33, 46].map(|seed| (Some(50), seed));
    let mut faults = Vec::new();
    for burst in [5, 50] {
        faults.extend(find_faults(SIX, Some(burst), &hard_runs, |site, seed| {
            let rng = std::cell::RefCell::new(SeededRng::new(seed));
            let line = |_| (rng.borrow_mut().below(100) >= 30).then_some(20);
            site.run(30 * MINUTE, &line);
            let false_outages = site.report().outages;
            site.dead = vec![address((seed % 6) as u8).into()];
            site.run(3 * MINUTE, &line);
            let texts = site.texts("phone");
            let outages = site.report().outages;
            let is_checked = site.told.iter().all(|told| !told.event.text.contains("cannot check"));
            let is_right = false_outages.is_empty()
                && outages.len() == 1
                && count_down(site) == 1
                && is_checked;
            (!is_right).then(|| format!("{outages:?}: {texts:?}"))
        }));
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn loss_behind_a_limit_ends_when_the_line_recovers() {
    let mut faults = Vec::new();
    for (burst, percent) in [(5, 30), (5, 60), (50, 30)] {
        faults.extend(find_faults(SIX, Some(burst), &[], |site, seed| {
            let rng = std::cell::RefCell::new(SeededRng::new(seed));
            site.run(15 * MINUTE, &|_| (rng.borrow_mut().below(100) >= percent).then_some(20));
            site.run(25 * MINUTE, &clean);
            let periods = site.degraded_periods();
            let has_ended = periods.iter().all(|period| second_of(period.until) < 27 * MINUTE);
            (!has_ended).then(|| format!("{percent} %: {periods:?}"))
        }));
    }
    assert!(faults.is_empty(), "{faults:#?}");
}
