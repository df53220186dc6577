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
//!
//! Each seed runs twice, the second time with restarts of the agent and the manager. There are two
//! kinds of check: the [`promises`] hold for every seed, and the failures of [`accuracy`] are listed.

mod accuracy;
mod alerts;
mod check;
mod intervals;
mod irregular;
mod office;
mod promises;
mod restarts;
mod site;
mod world;

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{brief_or, scaled, setting};
use crate::base::sort::CompactSort;
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files::simulated as disk;
use accuracy::{Accuracy, KNOWN_FAILURES, LAST_KNOWN};
use site::{Outcome, Site};
use world::World;

/// One sequence of faults, and the same sequence with restarts.
struct Twins {
    world: World,
    plain: Outcome,
    restarted_world: World,
    restarted: Outcome,
}

/// The checks that one seed has failed. There is at least one.
struct Failure {
    seed: u64,
    has_broken_promise: bool,
    inaccuracies: Vec<Accuracy>,
    /// One line for each failed check, and then the faults, the reports and the alerts.
    description: String,
}

fn simulate(seed: u64, has_restarts: bool) -> (World, Outcome) {
    let _time = time::start(seed);
    let _disk = disk::start();
    let mut dice = SeededRng::new(seed);
    let mut world = World::random(&mut dice);
    if has_restarts {
        world.add_restarts(&mut dice);
    }
    let outcome = Site::new(&world, seed).run_until_all_clear();
    (world, outcome)
}

/// Runs a seed with and without restarts, and applies every check.
fn run(seed: u64) -> Option<Failure> {
    let (world, plain) = simulate(seed, false);
    let (restarted_world, restarted) = simulate(seed, true);
    let twins = Twins { world, plain, restarted_world, restarted };

    let mut problems = promises::broken(&twins.world, &twins.plain);
    for problem in promises::broken(&twins.restarted_world, &twins.restarted) {
        problems.push(format!("with the restarts, {problem}"));
    }
    let has_broken_promise = !problems.is_empty();
    let mut inaccuracies = Vec::new();
    for check in Accuracy::ALL {
        if let Err(problem) = check.check(&twins) {
            inaccuracies.push(check);
            problems.push(format!("inaccurate ({check:?}): {problem}"));
        }
    }
    if problems.is_empty() {
        return None;
    }

    let mut description = String::new();
    for problem in problems {
        description += &format!("seed {seed}: {problem}\n");
    }
    let [plain, restarted] = [&twins.plain, &twins.restarted].map(describe);
    description += &format!("{}{plain}  with the restarts:\n{restarted}", twins.restarted_world);
    Some(Failure { seed, has_broken_promise, inaccuracies, description })
}

fn describe(run: &Outcome) -> String {
    check::describe(&run.report) + &alerts::describe(run)
}

/// Returns whether the `bugs` suite runs this test. It needs one seed that fails any check.
fn is_looking_for_bug() -> bool {
    std::env::var_os("TCPMON_BUG").is_some()
}

/// Runs `seeds` on all processors, and prints each failure as it is found.
fn run_all(seeds: &Range<u64>) -> Vec<Failure> {
    let next = AtomicU64::new(seeds.start);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let mut failures: Vec<Failure> = std::thread::scope(|scope| {
        let workers: Vec<_> =
            (0..threads).map(|_| scope.spawn(|| run_until(&next, seeds.end))).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    failures.compact_sort_by_key(|failure| failure.seed);
    failures
}

/// Runs seeds until `next` reaches `end`, and returns the failures.
fn run_until(next: &AtomicU64, end: u64) -> Vec<Failure> {
    let mut failures = Vec::new();
    loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= end {
            return failures;
        }
        let result = std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|_| {
            let description = format!("seed {seed}: a panic, see above\n");
            Some(Failure { seed, has_broken_promise: true, inaccuracies: Vec::new(), description })
        });
        let Some(failure) = result else { continue };
        print!("{}", failure.description);
        failures.push(failure);
        if is_looking_for_bug() {
            next.store(end, Ordering::Relaxed);
        }
    }
}

/// Returns what is wrong with the `failures` on `seeds`: broken promises, or inaccuracies that differ from
/// the `known` ones.
fn judge(seeds: &Range<u64>, failures: &[Failure], known: &[(u64, Accuracy)]) -> Vec<String> {
    /// How many of a thousand new seeds may break one.
    const BROKEN_PER_THOUSAND: u64 = 3;

    let mut complaints = Vec::new();
    let broken = seeds_where(failures, &|failure| failure.has_broken_promise);
    let tolerated = (seeds.end - seeds.start) * BROKEN_PER_THOUSAND / 1000;
    if broken.len() as u64 > tolerated || broken.iter().any(|seed| *seed <= LAST_KNOWN) {
        complaints.push(format!("these seeds break a promise: {broken:?}"));
    }
    for check in Accuracy::ALL {
        let mut failed = seeds_where(failures, &|failure| failure.inaccuracies.contains(&check));
        failed.retain(|seed| *seed <= LAST_KNOWN);
        let listed = known.iter().filter(|(seed, it)| *it == check && seeds.contains(seed));
        let listed: Vec<u64> = listed.map(|(seed, _)| *seed).collect();
        if failed != listed {
            complaints.push(format!("{check:?} is listed for {listed:?}, but fails on {failed:?}"));
        }
    }
    complaints
}

fn seeds_where(failures: &[Failure], condition: &dyn Fn(&Failure) -> bool) -> Vec<u64> {
    failures.iter().filter(|failure| condition(failure)).map(|failure| failure.seed).collect()
}

fn print_failures(seeds: &Range<u64>, failures: &[Failure]) {
    println!("seeds {} to {}: {} fail a check", seeds.start, seeds.end - 1, failures.len());
    println!(
        "  broken promises: {:?}",
        seeds_where(failures, &|failure| failure.has_broken_promise)
    );
    for check in Accuracy::ALL {
        let failed = seeds_where(failures, &|failure| failure.inaccuracies.contains(&check));
        println!("  {check:?}: {failed:?}");
    }
}

/// Checks that `seeds` pass every check, including those of accuracy.
fn assert_exact(seeds: &[u64]) {
    for seed in seeds {
        if let Some(failure) = run(*seed) {
            panic!("{}", failure.description);
        }
    }
}

/// These seeds have a dead provider with the manager behind a VPN, a cut that follows the failure of a
/// hoster, a line that stays down after a brief power cut, and a cut seconds after a portal has gone.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn rare_sequences_are_reported_rightly() {
    assert_exact(&[506, 978, 160, 948]);
}

/// In these seeds, the agent restarts during a doubt, before it has confirmed a cut, during a router's
/// reboot, and before a server with a rate limit fails.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn restarts_at_awkward_times_change_no_verdict() {
    assert_exact(&[359, 398, 342, 101]);
}

/// In these seeds, the manager restarts as a cut begins, and as the backlog of one arrives. In the
/// last, a blocked line looks like a server's rate limit.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn restarts_hide_no_cut_and_blame_no_healthy_target() {
    assert_exact(&[301, 384, 907]);
}

/// In this seed, a server behind the VPN fails just over half a minute before a power cut.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_power_cut_hides_no_earlier_outage() {
    assert_exact(&[925]);
}

/// The first seed has heavy loss in the LAN, one far end and a provider's router with a rate limit. In the
/// second, a portal answers a few probes during an outage.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn rare_losses_get_the_right_symptom() {
    assert_exact(&[651, 653]);
}

#[test]
fn only_broken_promises_or_a_difference_from_the_list_fail_a_run() {
    let failure = |has_broken_promise, inaccuracies: &[Accuracy]| Failure {
        seed: 5,
        has_broken_promise,
        inaccuracies: inaccuracies.to_vec(),
        description: String::new(),
    };
    let broken = || failure(true, &[]);
    let new = |count| Vec::from_iter((5000..).take(count).map(|seed| Failure { seed, ..broken() }));
    let different = || failure(false, &[Accuracy::SameAfterRestarts]);
    let elsewhere = |seed| Failure { seed, ..different() };
    let known = [(5, Accuracy::SameAfterRestarts)];
    for (seeds, failures, passes) in [
        (1..301, vec![different()], true),
        (1..301, vec![different(), elsewhere(6)], false),
        (1..301, vec![elsewhere(6)], false),
        (1..301, vec![], false),
        (1..5, vec![], true),
        (1..301, vec![failure(false, &[Accuracy::SiteCauses])], false),
        (1..1001, vec![failure(true, &[Accuracy::SameAfterRestarts])], false),
        (5000..6000, vec![elsewhere(5000), elsewhere(5001)], true),
        (5000..6000, new(3), true),
        (5000..6000, new(4), false),
        (5000..5001, new(1), false),
    ] {
        assert_eq!(judge(&seeds, &failures, &known).is_empty(), passes, "{seeds:?}");
    }
}

#[test]
fn every_fault_is_reported_at_the_right_object() {
    let first = setting("TCPMON_SEED", 1);
    let seeds = first..first + setting("TCPMON_SEEDS", scaled(brief_or(1, 12), 3000).min(1000));
    let failures = run_all(&seeds);
    if is_looking_for_bug() {
        assert!(failures.is_empty());
    }
    print_failures(&seeds, &failures);
    let complaints = judge(&seeds, &failures, KNOWN_FAILURES);
    assert!(complaints.is_empty(), "{}", complaints.join("\n"));
}

/// In this seed, the last packets of heavy loss are recorded as mild loss.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_clean_line_is_not_called_still_poor() {
    assert_exact(&[335]);
}

/// In these seeds, the agent restarts as the power returns, the manager is stopped while a switch's short
/// reboot turns into a long outage, and the manager restarts after it has lost a site whose IPv4 was down.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn restarts_neither_hide_an_outage_nor_repeat_its_alert() {
    assert_exact(&[9_002_798, 9_006_528, 9_007_072]);
}

/// In these seeds, a firewall lets only the manager through, whose answers keep ending a suspected cut.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_managers_answers_hide_no_blockade() {
    assert_exact(&[10_017_473, 10_043_713]);
}

/// In these seeds, a target's last failed probe is within its grace, and its first success is after it.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_target_that_no_probe_finds_down_after_its_grace_needs_no_alert() {
    assert_exact(&[115, 422, 427, 915]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_checks_demand_an_alert_for_a_target_that_still_fails_after_its_grace() {
    // Without restarts, this seed has one failed probe of the device after its grace.
    let (world, mut outcome) = simulate(422, false);
    assert_eq!(alerts::check_targets(&world, &outcome), Ok(()));
    outcome.alerts.retain(|(_, event)| !event.subject.names_target());
    let problem = alerts::check_targets(&world, &outcome).unwrap_err();
    assert!(problem.starts_with("no message covers the outage of device1"), "{problem}");
}
