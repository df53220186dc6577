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
mod site;
mod world;

use std::sync::atomic::{AtomicU64, Ordering};

use super::setting;
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files::simulated as disk;
use site::{Outcome, Site};
use world::World;

/// Runs one sequence of faults, and returns what the report gets wrong.
fn run(seed: u64) -> Result<(), String> {
    let _time = time::start(seed);
    let _disk = disk::start();
    let world = World::random(&mut SeededRng::new(seed));
    let Outcome { report, alerts } = Site::new(&world, seed).run();
    check::compare(&world, &report)
        .and_then(|()| alerts::compare(&world, &report, &alerts))
        .map_err(|problem| {
            let seen = check::describe(&report) + &alerts::describe(&alerts);
            format!("seed {seed}: {problem}\n{world}{seen}")
        })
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
    }
}

/// These seeds have a dead provider with the manager behind a VPN, a cut that follows the failure of a
/// hoster, a line that stays down after a brief power cut, and a cut seconds after a portal has gone.
#[test]
fn rare_sequences_are_reported_rightly() {
    for seed in [506, 978, 160, 948] {
        assert_eq!(run(seed), Ok(()));
    }
}

#[test]
fn every_fault_is_reported_at_the_right_object() {
    let first = setting("TCPMON_SEED", 1);
    let count = setting("TCPMON_TOPOLOGIES", 12);
    let next = AtomicU64::new(first);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let failures: Vec<String> = std::thread::scope(|scope| {
        let workers: Vec<_> =
            (0..threads).map(|_| scope.spawn(|| run_until(&next, first + count))).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    assert!(failures.is_empty(), "{}\n{} of {count} failed", failures.join("\n"), failures.len());
}
