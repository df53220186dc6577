//! A deterministic simulator that runs a whole fleet in one thread.
//!
//! The real agents and managers run on simulated clocks, disks and connections. A seed decides what
//! fails and when, so the same seed reproduces a run exactly.
//!
//! A run alternates between two phases. During a **storm**, the faults in [`fault`] are injected.
//! During a **calm**, everything is repaired and the fleet must recover: all records are fetched and
//! all states are correct. [`check`] holds the invariants, and [`fleet`] the main loop.
//!
//! The files in `fakes/` replace the clock, the disk and the programs' threads. They need private
//! access to the module that they stand in for, so that module includes each one as `simulated`.
//!
//! # Exemptions
//!
//! [`check`] lists the exemptions for a fleet. The other simulations have these:
//!
//! - `fleet_edits`: An outage in a report need not have been announced if it is shorter than
//!   `group_wait`, or its target was muted or withdrawn. An announced outage may be missing from a
//!   report if its target ever had a dependency, or after an anchor was set, or if it touches
//!   excluded maintenance or a period with late results. In runs with offline agents, the two need
//!   only overlap. Result counts are not compared for withdrawn targets, or once maintenance is
//!   excluded. Devices are muted, and edited only while all managers run. The runs that only pause and
//!   remove a dependency have no exemption for its dependants.
//! - `blinded`: Intervals are at most 20 s, and `group_wait` is 10 s. A flapping target need not be
//!   reported as recovered, and other recoveries may take ten more minutes after the first round.
//! - `topology`: Only its promises hold for every seed, and its other checks are counted. A
//!   target's outage need not be announced if it is shorter than `group_wait`, or the target was
//!   starting after a power cut. A fault may be reported at the nearer object that hid it. Its
//!   times may be off by 20 s, or by one ping and one probe interval after the site recovers.
//!   Faults that look the same from every place may be confused, such as a cut beyond the routers
//!   and the failure of all hosters when there is no witness.
//! - `resolver`: Nothing is required while the agent has no address for the name and the resolver
//!   doesn't respond in time.

mod announced;
mod blinded;
mod chain;
mod check;
mod devices;
pub mod explained;
mod extremes;
mod fault;
mod fleet;
mod fleet_edits;
pub mod fuzz;
mod host;
mod operator;
pub mod ping_limit;
mod poor_line;
pub mod promise;
mod rehearsal;
mod resolver;
mod rollback;
mod topology;
mod wire;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::sys::clock::{self, simulated as time};
use crate::sys::files::simulated as disk;
use check::Violation;
use fleet::Fleet;

/// The parameters of a run.
#[derive(Debug, Clone, Copy)]
struct RunConfig {
    seed: u64,
    duration: Duration,
}

/// The result of a run.
#[derive(Debug, PartialEq, Eq)]
struct Run {
    /// A hash of everything that happened.
    trace: u64,
    records: u64,
    faults: u64,
}

/// Runs a fleet for the given duration, or until an invariant is violated.
fn run(config: RunConfig) -> Result<Run, Violation> {
    let _time = time::start(config.seed);
    let _disk = disk::start();
    let mut fleet = Fleet::new(config.seed);
    if config.seed % 2 == 1 {
        fleet.operator.use_pauses_and_goals();
        fleet.add_heartbeat_and_quiet_hours();
    }
    let end = clock::mono().after(config.duration);
    while clock::mono() < end {
        fleet.storm()?;
        fleet.calm()?;
    }
    fleet.finish()
}

/// Returns the number in the environment variable `name`, or `default` if it is unset.
pub fn setting(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{name}: not a number")),
        Err(_) => default,
    }
}

/// Returns the size of a test: `TCPMON_SCALE` percent of `long`, but at least [`runs`] of `short`.
pub fn scaled(short: u64, long: u64) -> u64 {
    runs(short).max(long * setting("TCPMON_SCALE", 0) / 100)
}

/// Returns how many of a test's `count` runs to make. An unoptimised build only has time for a tenth.
pub fn runs(count: u64) -> u64 {
    brief_or(count.div_ceil(10), count)
}

/// Returns as many of a slow test's `cases` as [`runs`] allows, beginning with the first.
pub fn sample<I>(cases: I) -> impl Iterator<Item = I::Item>
where
    I: IntoIterator<IntoIter: ExactSizeIterator>,
{
    let cases = cases.into_iter();
    let count = runs(cases.len() as u64);
    cases.take(count as usize)
}

/// Returns `brief` in an unoptimised build, and `full` in any other or if `TCPMON_SCALE` is set.
pub fn brief_or<T>(brief: T, full: T) -> T {
    let is_brief = cfg!(debug_assertions) && std::env::var_os("TCPMON_SCALE").is_none();
    if is_brief { brief } else { full }
}

/// Runs `count` seeds on all processors, and prints each violation as it is found.
fn seeds(from: u64, count: u64, duration: Duration) -> Outcome {
    // The `bugs` suite only needs one seed that finds its bug.
    let needs_only_one = std::env::var_os("TCPMON_BUG").is_some();
    let next = std::sync::atomic::AtomicU64::new(from);
    let outcome = std::sync::Mutex::new(Outcome::default());
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
                    let has_failed = !outcome.lock().unwrap().failed.is_empty();
                    if seed >= from + count || (needs_only_one && has_failed) {
                        return;
                    }
                    let config = RunConfig { seed, duration };
                    let done = std::panic::catch_unwind(|| run(config));
                    let done = done.unwrap_or_else(|_| {
                        Err(Violation::new("a panic, see above".into(), time::logged()))
                    });
                    outcome.lock().unwrap().record(seed, done);
                }
            });
        }
    });
    outcome.into_inner().unwrap()
}

/// The results of all seeds together.
#[derive(Debug, Default)]
struct Outcome {
    runs: u64,
    records: u64,
    faults: u64,
    /// The seeds with a violation.
    failed: BTreeSet<u64>,
}

impl Outcome {
    fn record(&mut self, seed: u64, done: Result<Run, Violation>) {
        self.runs += 1;
        match done {
            Ok(run) => {
                self.records += run.records;
                self.faults += run.faults;
            }
            Err(violation) => {
                println!("seed {seed}: {violation}");
                self.failed.insert(seed);
            }
        }
    }
}

#[test]
fn whatever_fails_records_are_kept_and_alerts_are_right() {
    let from = setting("TCPMON_SEED", 1);
    let count = setting("TCPMON_SEEDS", scaled(10, 3000));
    let minutes = setting("TCPMON_MINUTES", brief_or(3, 10));
    let outcome = seeds(from, count, Duration::from_mins(minutes));
    println!(
        "{} runs of {minutes} simulated minutes: {} records, {} faults",
        outcome.runs, outcome.records, outcome.faults
    );
    assert!(outcome.failed.is_empty(), "these seeds failed: {:?}", outcome.failed);
}

/// In this run, an agent's clock is set while its network and its name servers are down.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_held_result_is_dated_by_the_clock_at_its_start() {
    let config = RunConfig { seed: 41_393, duration: Duration::from_hours(1) };
    run(config).unwrap_or_else(|violation| panic!("{violation}"));
}

/// In this run, the record of a clock step is deleted before a stopped manager has fetched it.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_gap_hides_no_clock_step() {
    let config = RunConfig { seed: 41_931, duration: Duration::from_hours(1) };
    run(config).unwrap_or_else(|violation| panic!("{violation}"));
}

/// In this run, a target's fourth outage within an hour begins just before a calm.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_repeat_that_begins_just_before_a_calm_is_announced() {
    let config = RunConfig { seed: 11_000_136, duration: Duration::from_hours(1) };
    run(config).unwrap_or_else(|violation| panic!("{violation}"));
}

/// In this run, a dependency returns just before a calm, and a target that needs it stays down.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_target_that_stays_down_after_its_dependency_is_announced() {
    let config = RunConfig { seed: 12_000_064, duration: Duration::from_hours(1) };
    run(config).unwrap_or_else(|violation| panic!("{violation}"));
}

/// In this run, an agent in a crash loop lists its new runs before one of its host's previous boot.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_crash_loop_keeps_the_boots_in_order() {
    let config = RunConfig { seed: 70_160, duration: Duration::from_hours(1) };
    run(config).unwrap_or_else(|violation| panic!("{violation}"));
}

/// In this run, a restored agent shortens its list of runs while the manager's disk is failing.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_failing_disk_keeps_the_boots_in_order() {
    let config = RunConfig { seed: 14_000_102, duration: Duration::from_hours(1) };
    run(config).unwrap_or_else(|violation| panic!("{violation}"));
}

/// In this run, an agent returns during an outage, and its first results don't confirm that yet.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_returning_agent_retracts_no_real_outage() {
    let config = RunConfig { seed: 71_166, duration: Duration::from_hours(1) };
    run(config).unwrap_or_else(|violation| panic!("{violation}"));
}

/// In this run, an agent and its manager are both restored to a time before one of its runs forked.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_records_of_an_undone_fork_return() {
    let config = RunConfig { seed: 8_000_034, duration: Duration::from_hours(1) };
    run(config).unwrap_or_else(|violation| panic!("{violation}"));
}

/// In this run, a stalled connection delays a record, which then waits for the next sync.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_delayed_record_is_acknowledged_after_the_next_sync() {
    let config = RunConfig { seed: 10_000_148, duration: Duration::from_hours(1) };
    run(config).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_same_seed_repeats_a_run() {
    let config = RunConfig { seed: setting("TCPMON_SEED", 7), duration: Duration::from_mins(20) };
    let first = run(config).unwrap_or_else(|violation| panic!("{violation}"));
    assert_eq!(run(config).ok(), Some(first));
}
