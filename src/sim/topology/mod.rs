//! Simulates a site whose devices, switch, router, line, provider, hosters and power fail in random,
//! overlapping ways, and compares the manager's report and alerts with what really happened. The
//! router's connection table may fill up, IPv4 may fail alone, and a portal or a firewall may block the
//! line. The LAN, the line or the provider may lose packets, the line may be slow or be replaced by a
//! backup line, and the provider's router may limit its replies.
//!
//! ```text
//! agent ─┬─ switch ── router ── line ── provider ─┬─ up to four hosters ── a witness
//! devices┘                                        ├─ a server behind a VPN
//!                                                 └─ manager, unless it runs on the agent's host
//! ```

mod alerts;
mod check;
mod office;
mod restarts;
mod site;
mod world;

use std::sync::atomic::{AtomicU64, Ordering};

use super::{scaled, setting};
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files::simulated as disk;
use site::{Outcome, Site};
use world::World;

fn simulate(seed: u64, has_restarts: bool) -> (World, Outcome) {
    let _time = time::start(seed);
    let _disk = disk::start();
    let mut dice = SeededRng::new(seed);
    let mut world = World::random(&mut dice);
    if has_restarts {
        world.add_restarts(&mut dice);
    }
    let outcome = Site::new(&world, seed).run();
    (world, outcome)
}

/// Runs one sequence of faults, and again with restarts. Returns what a report gets wrong.
fn run(seed: u64) -> Result<(), String> {
    let (world, plain) = simulate(seed, false);
    check::compare(&world, &plain.report)
        .and_then(|()| alerts::compare(&world, &plain.report, &plain.alerts))
        .map_err(|problem| format!("seed {seed}: {problem}\n{world}{}", describe(&plain)))?;
    let (world, twin) = simulate(seed, true);
    restarts::check(seed, &world, &plain.report, &twin.report).map_err(|problem| {
        let [plain, twin] = [&plain, &twin].map(describe);
        format!("seed {seed}: {problem}\n{world}{plain}  with the restarts:\n{twin}")
    })
}

fn describe(run: &Outcome) -> String {
    check::describe(&run.report) + &alerts::describe(&run.alerts)
}

/// Runs seeds until `next` reaches `end`, and returns the failures.
fn run_until(next: &AtomicU64, end: u64) -> Vec<String> {
    let mut failures = Vec::new();
    loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= end {
            return failures;
        }
        failures.extend(run(seed).err());
        // The `bugs` suite only needs one seed that finds its bug.
        if !failures.is_empty() && std::env::var_os("TCPMON_BUG").is_some() {
            next.store(end, Ordering::Relaxed);
        }
    }
}

/// These seeds have a dead provider with the manager behind a VPN, a cut that follows the failure of a
/// hoster, a line that stays down after a brief power cut, and a cut seconds after a portal has gone.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn rare_sequences_are_reported_rightly() {
    for seed in [506, 978, 160, 948] {
        assert_eq!(run(seed), Ok(()));
    }
}

/// In these seeds, the agent restarts during a doubt, before it has confirmed a cut, during a router's
/// reboot, and before a server with a rate limit fails.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn restarts_at_awkward_times_change_no_verdict() {
    for seed in [359, 398, 342, 101] {
        assert_eq!(run(seed), Ok(()));
    }
}

/// In these seeds, the manager restarts as a cut begins, and as the backlog of one arrives. In the
/// last, a blocked line looks like a server's rate limit.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn restarts_hide_no_cut_and_blame_no_healthy_target() {
    for seed in [301, 384, 907] {
        assert_eq!(run(seed), Ok(()));
    }
}

/// In this seed, a server behind the VPN fails just over half a minute before a power cut.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_power_cut_hides_no_earlier_outage() {
    assert_eq!(run(925), Ok(()));
}

/// The first seed has heavy loss in the LAN, one far end and a provider's router with a rate limit. In the
/// second, a portal answers a few probes during an outage.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn rare_losses_get_the_right_symptom() {
    for seed in [651, 653] {
        assert_eq!(run(seed), Ok(()));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_known_differences_between_twins_remain() {
    for (seed, _) in restarts::KNOWN_DIFFERENCES {
        assert_eq!(run(*seed), Ok(()));
    }
}

#[test]
fn every_fault_is_reported_at_the_right_object() {
    let first = setting("TCPMON_SEED", 1);
    let count = setting("TCPMON_SEEDS", scaled(12, 3000).min(1000));
    let next = AtomicU64::new(first);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let failures: Vec<String> = std::thread::scope(|scope| {
        let workers: Vec<_> =
            (0..threads).map(|_| scope.spawn(|| run_until(&next, first + count))).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    assert!(failures.is_empty(), "{}\n{} of {count} failed", failures.join("\n"), failures.len());
}
