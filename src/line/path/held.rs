//! Holds back the results of unanswered probes until their [cause](super::blame) is known. Later
//! results of the same target queue up behind them, so that all are recorded in order.

use std::collections::VecDeque;
use std::time::Duration;

use super::observation::{Observation, Response};
use super::state::{Interruption, State};
use super::surroundings::Address;
use crate::base::units::AddressScope;
use crate::line::quality::Grant;
use crate::model::Mono;

/// Maximum number of results to hold back. At this limit, their cause is decided without waiting
/// for more evidence.
const HELD_MAX: usize = 4096;

/// A probe whose result has not been recorded yet.
#[derive(Debug, Clone, Copy)]
pub(super) struct HeldProbe {
    /// The target's index.
    pub target: usize,
    pub response: Response,
    /// Whether the response is a failure that a blocked line may have caused.
    pub is_rejected: bool,
    pub scope: AddressScope,
    pub started: Mono,
    pub took: Duration,
    /// The brief network outage during which the probe started, if any. If several outages qualify,
    /// this is the one that ended last.
    pub interruption: Option<Interruption>,
    /// What the budget for pings has allowed it.
    pub grant: Grant,
}

impl HeldProbe {
    /// Describes a probe of `address`, which is `None` if it says nothing about the agent's
    /// network.
    pub fn new(
        probe: &Observation,
        address: Option<Address>,
        grant: Grant,
        now: Mono,
    ) -> HeldProbe {
        let scope = address.map_or(AddressScope::Own, |address| address.scope);
        HeldProbe {
            target: probe.target,
            response: if address.is_some() { probe.response } else { Response::Inconclusive },
            is_rejected: probe.is_rejected && scope == AddressScope::Public,
            scope,
            started: probe.started,
            took: now.since(probe.started),
            interruption: None,
            grant,
        }
    }

    pub fn is_unanswered(&self) -> bool {
        self.response == Response::Unanswered
    }

    /// Returns the interruptions on the way to the target during which this probe started: the
    /// latest ones in `state`, and the one that the probe remembers. They may be the same.
    pub fn interruptions(&self, state: &State) -> impl Iterator<Item = Interruption> {
        state.interruptions_at(self.scope, self.started).chain(self.interruption)
    }
}

/// The held probes of one target and their results, oldest first. It is never empty.
#[derive(Debug)]
struct Queue<T> {
    target: usize,
    probes: VecDeque<HeldProbe>,
    results: VecDeque<T>,
    /// Whether an extra probe has been requested since the queue last changed.
    is_rechecked: bool,
}

/// The held results of all targets.
#[derive(Debug)]
pub(super) struct HeldResults<T> {
    /// Sorted by target. A `BTreeMap` would add 6 KiB to the static agent, and there are at most
    /// about [`HELD_MAX`] entries.
    queues: VecDeque<Queue<T>>,
    count: usize,
    version: u64,
    /// The targets for which a result has been held back since the last review.
    new_targets: Vec<usize>,
    last_failed: usize,
}

impl<T> HeldResults<T> {
    pub fn new() -> HeldResults<T> {
        HeldResults {
            queues: VecDeque::new(),
            count: 0,
            version: 0,
            new_targets: Vec::new(),
            last_failed: 0,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns whether so many results are held back that their cause has to be decided now.
    pub fn is_full(&self) -> bool {
        self.count >= HELD_MAX
    }

    /// Returns a number that changes whenever a result is added or removed.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns the target of the unanswered probe that was held back most recently.
    pub fn last_failed(&self) -> usize {
        self.last_failed
    }

    /// Returns the targets that have held results.
    pub fn targets(&self) -> Vec<usize> {
        self.queues.iter().map(|queue| queue.target).collect()
    }

    pub fn results(&self) -> impl Iterator<Item = &T> {
        self.queues.iter().flat_map(|queue| &queue.results)
    }

    pub fn probes(&self) -> impl Iterator<Item = &HeldProbe> {
        self.queues.iter().flat_map(|queue| &queue.probes)
    }

    /// Returns the held probes of `target`, oldest first, or `None` if there are none.
    pub fn probes_of(&self, target: usize) -> Option<&VecDeque<HeldProbe>> {
        let index = self.search(target).ok()?;
        Some(&self.queues[index].probes)
    }

    /// Returns the scope and start of each unanswered probe.
    pub fn unanswered(&self) -> Vec<(AddressScope, Mono)> {
        let failures = self.probes().filter(|probe| probe.is_unanswered());
        failures.map(|probe| (probe.scope, probe.started)).collect()
    }

    /// Returns the position of the queue of `target`, or else where to insert it.
    fn search(&self, target: usize) -> Result<usize, usize> {
        self.queues.binary_search_by_key(&target, |queue| queue.target)
    }

    /// Holds back the `result` of a `probe`, behind any others of its target.
    pub fn push(&mut self, probe: HeldProbe, result: T) {
        let target = probe.target;
        match self.search(target) {
            Ok(index) => {
                let queue = &mut self.queues[index];
                queue.probes.push_back(probe);
                queue.results.push_back(result);
                queue.is_rechecked = false;
            }
            Err(index) => {
                let queue = Queue {
                    target,
                    probes: [probe].into(),
                    results: [result].into(),
                    is_rechecked: false,
                };
                self.queues.insert(index, queue);
            }
        }
        self.count += 1;
        self.version += 1;
        self.new_targets.push(target);
        if probe.is_unanswered() {
            self.last_failed = target;
        }
    }

    /// Removes and returns the oldest probe of `target`, with its result.
    pub fn pop(&mut self, target: usize) -> Option<(HeldProbe, T)> {
        let index = self.search(target).ok()?;
        let queue = &mut self.queues[index];
        let probe = queue.probes.pop_front()?;
        let result = queue.results.pop_front()?;
        queue.is_rechecked = false;
        if queue.probes.is_empty() {
            self.queues.remove(index);
        }
        self.count -= 1;
        self.version += 1;
        Some((probe, result))
    }

    /// Removes and returns all results of `target`, oldest first.
    pub fn take(&mut self, target: usize) -> Vec<T> {
        let mut results = Vec::new();
        while let Some((_, result)) = self.pop(target) {
            results.push(result);
        }
        results
    }

    /// Claims the one extra probe that `target` may have per result. Returns `false` if it is used
    /// up.
    pub fn claim_recheck(&mut self, target: usize) -> bool {
        let Ok(index) = self.search(target) else { return false };
        let was_rechecked = std::mem::replace(&mut self.queues[index].is_rechecked, true);
        !was_rechecked
    }

    /// Makes each probe remember the interruption during which it started. `state` has only the
    /// latest ones, and another may follow before the probe is released.
    pub fn remember_interruptions(&mut self, state: &State) {
        for probe in self.queues.iter_mut().flat_map(|queue| &mut queue.probes) {
            probe.interruption =
                probe.interruptions(state).max_by_key(|interruption| interruption.until);
        }
    }

    /// Returns the unanswered probes that were added since the last call, are still held, and are
    /// the latest of their targets.
    pub fn take_new_failures(&mut self) -> Vec<HeldProbe> {
        let targets = std::mem::take(&mut self.new_targets);
        let latest = targets.into_iter().filter_map(|target| self.probes_of(target)?.back());
        latest.filter(|probe| probe.is_unanswered()).copied().collect()
    }
}
