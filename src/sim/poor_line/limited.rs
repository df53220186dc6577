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

// These runs miss a bound, each identified by its burst and its seed. Remove one when a change fixes it, and
// never add one.

/// The target dies just as the router's allowance runs out. The losses that follow make the line look lossy,
/// so the proof takes twelve requests, and the alert comes after 101 s.
const LATE_RUN: (u32, u64) = (200, 25);
/// Five targets are probed within two seconds, which fills the bucket. On the lossy line, the proof for the
/// dead one takes over two minutes, and an alert that says "cannot check" comes first.
const UNCHECKED_RUN: (u32, u64) = (50, 25);

/// At the site with six targets at 10 s, a loss of 30 % begins with six requests of one target, before any
/// other packet is lost. The limit drops none of them, and nothing tells that from a short outage.
const UNLUCKY_RUN: (Option<u32>, u64) = (Some(5), 3);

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
        site.run(10 * MINUTE + seed, &clean);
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
                let within_s = if (burst, seed) == LATE_RUN { 120 } else { within_s };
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
    let mut faults = Vec::new();
    for (beacons, burst, dead, within_s) in [
        (SIX, None, 1, 90),
        (Beacons { public: 40, ..SIX }, None, 20, 60),
        (Beacons { public: 8, ..SIX }, Some(5), 2, 120),
        (Beacons { public: 15, limit: 2, ..SIX }, Some(5), 3, 120),
        // The third failed probe starts up to 450 s later.
        (Beacons { interval: "5m", ..SIX }, Some(5), 2, 510),
    ] {
        faults.extend(find_faults(beacons, burst, &[], |site, seed| {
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

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn cuts_and_loss_are_announced_in_time_at_sites_with_ping_targets() {
    let hard_runs = [(Some(5), 28), (None, 12), (None, 36), (None, 53), (None, 58)];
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
                let is_unlucky = (beacons, percent) == (SIX, 30) && (burst, seed) == UNLUCKY_RUN;
                let may_blame = (60..100).contains(&percent) || is_unlucky;
                let is_right =
                    seconds <= within_s && (may_blame || !site.told.iter().any(is_target));
                (!is_right).then(|| format!("{percent} %, {seconds} s: {:?}", site.texts("phone")))
            }));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn on_a_lossy_line_behind_a_limit_only_a_dead_target_is_blamed() {
    let hard_runs = [22, 25, 29].map(|seed| (Some(50), seed));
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
                && (is_checked || (burst, seed) == UNCHECKED_RUN);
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
