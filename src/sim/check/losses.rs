//! Tracks which records the faults may have cost, so that a fault excuses nothing else.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::link::protocol::Fork;
use crate::model::{Epoch, Mono};
use crate::sys::clock;

/// An agent writes a record within this time, after which a kill must not lose it.
pub const WRITTEN_WITHIN: Duration = Duration::from_millis(50);
/// A program syncs a record within this time, and then notices if its file is gone. Successful
/// results wait for 15 s, and a slow disk takes up to 10 s more.
pub const SYNCED_WITHIN: Duration = Duration::from_secs(30);

/// The records that a fault affects.
#[derive(Debug, Clone)]
struct Loss {
    /// Their run, or `None` for all runs.
    run: Option<Epoch>,
    /// When they were made.
    made: RangeInclusive<Mono>,
}

/// The losses of one kind that an agent or a manager may have had.
#[derive(Debug, Clone, Default)]
pub struct Losses(Vec<Loss>);

impl Losses {
    /// Adds the records of all runs from the time `from` until now.
    pub fn add_since(&mut self, from: Mono) {
        self.0.push(Loss { run: None, made: from..=clock::mono() });
    }

    pub fn append(&mut self, other: &mut Losses) {
        self.0.append(&mut other.0);
    }

    /// Adds the records of a file that is removed or damaged now, and may still be appended to.
    pub fn add_file(&mut self, run: Epoch, first_made: Mono) {
        self.0.push(Loss { run: Some(run), made: first_made..=clock::mono().after(SYNCED_WITHIN) });
    }

    /// Returns whether the record that `run` made at the time `made` is affected.
    pub fn has(&self, run: Epoch, made: Mono) -> bool {
        self.0.iter().any(|loss| loss.run.is_none_or(|of| of == run) && loss.made.contains(&made))
    }

    /// Returns whether `run` has lost a file.
    pub fn has_file_of(&self, run: Epoch) -> bool {
        self.0.iter().any(|loss| loss.run == Some(run))
    }
}

/// When each record was made.
#[derive(Debug, Default)]
pub struct RecordTimes {
    /// Each run's last sequence number whenever it has changed.
    runs: BTreeMap<Epoch, Vec<(Mono, u64)>>,
    /// The epoch from which each fork branched off.
    parents: BTreeMap<Epoch, Epoch>,
    /// The forks that are older than a restore of their agent, which may have undone them.
    undone: BTreeSet<Epoch>,
    /// When a rollback erased records of an epoch, and the number of the last one.
    erased: BTreeMap<Epoch, Vec<(Mono, u64)>>,
}

impl RecordTimes {
    /// Records that `run` has reached sequence number `last`.
    pub fn add(&mut self, run: Epoch, last: u64) {
        let times = self.runs.entry(run).or_default();
        if times.last().is_none_or(|(_, before)| *before < last) {
            times.push((clock::mono(), last));
        }
    }

    /// Records that `run` ends, so that any further number that it has announced is from now.
    pub fn end(&mut self, run: Epoch) {
        self.add(run, u64::MAX);
    }

    pub fn add_fork(&mut self, fork: &Fork) {
        self.parents.insert(fork.epoch, fork.of);
    }

    /// Records that the agent of `epochs` was restored from a backup, which may lack their forks.
    pub fn undo_forks(&mut self, epochs: impl Iterator<Item = Epoch>) {
        self.undone.extend(epochs.filter(|epoch| self.parents.contains_key(epoch)));
    }

    pub fn add_erased(&mut self, epoch: Epoch, last: u64) {
        self.erased.entry(epoch).or_default().push((clock::mono(), last));
    }

    /// Returns when rollbacks may have erased other versions of record `seq` of `epoch`.
    pub fn erased_at(&self, epoch: Epoch, seq: u64) -> impl Iterator<Item = Mono> {
        let rollbacks = self.erased.get(&epoch).into_iter().flatten();
        rollbacks.filter(move |(_, last)| seq <= *last).map(|(at, _)| *at)
    }

    pub fn forks_of(&self, run: Epoch) -> impl Iterator<Item = Epoch> {
        self.parents.keys().copied().filter(move |fork| self.run_of(*fork) == run)
    }

    /// Returns the other epochs under which a restored manager may get the records of `epoch` again.
    /// Those are its forks. If `epoch` is itself a fork that was undone, its parent takes its place.
    pub fn successors_of(&self, epoch: Epoch) -> Vec<Epoch> {
        let forks = self.parents.iter().filter(|(_, parent)| **parent == epoch);
        let mut successors: Vec<Epoch> = forks.map(|(fork, _)| *fork).collect();
        if self.undone.contains(&epoch) {
            let parent = self.parents[&epoch];
            successors.push(parent);
            successors.extend(self.successors_of(parent));
        }
        successors
    }

    /// Returns the run whose records a manager knows as `epoch`.
    pub fn run_of(&self, epoch: Epoch) -> Epoch {
        self.parents.get(&epoch).map_or(epoch, |parent| self.run_of(*parent))
    }

    /// Returns when `run` made record `seq`. That is now if it has yet to make it.
    pub fn made_at(&self, run: Epoch, seq: u64) -> Mono {
        let times = self.runs.get(&run).map_or(&[][..], Vec::as_slice);
        let index = times.partition_point(|(_, last)| *last < seq);
        times.get(index).map_or(clock::mono(), |(at, _)| *at)
    }

    /// Returns the last record that `run` made before the time `at`.
    pub fn last_before(&self, run: Epoch, at: Mono) -> Option<u64> {
        let times = self.runs.get(&run)?;
        let count = times.partition_point(|(made, _)| *made < at);
        Some(times[..count].last()?.1)
    }
}

#[test]
fn a_fault_excuses_only_the_records_of_its_time_and_run() {
    let _time = clock::simulated::start(1);
    let second = |second: u64| Mono(second * 1_000_000);
    let mut losses = Losses::default();
    clock::simulated::set_mono(second(100));
    losses.add_since(second(70));
    clock::simulated::set_mono(second(200));
    losses.add_file(Epoch(2), second(150));
    for (run, made, is_excused) in [
        (1, 69, false),
        (1, 70, true),
        (1, 101, false),
        (1, 160, false),
        (2, 149, false),
        (2, 230, true),
        (2, 231, false),
    ] {
        assert_eq!(losses.has(Epoch(run), second(made)), is_excused, "{run} {made}");
    }
}
