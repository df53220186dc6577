//! Decides when to send each target's latest state to the manager.
//!
//! All states are sent at the start of a session. After that, the stream of records normally keeps
//! the manager up to date. If a backlog delays the records, each state is also sent when it
//! changes, and all states are resent periodically.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use crate::agent::recorder::Recorder;
use crate::link::protocol::TargetNow;
use crate::model::{Mono, Name};
use crate::sys::clock;

/// Minimum interval between checks for changed target states while there is a backlog of records.
const REFRESH_INTERVAL: Duration = Duration::from_millis(500);
/// While there is a backlog of records, the agent periodically sends the state of every target.
/// This is the minimum pause between two such rounds. On a slow link the pause is longer, so that
/// the states use at most a fifth of the bandwidth.
const ROUND_PAUSE_MIN: Duration = Duration::from_secs(2);

/// A queue in which each name occurs at most once.
#[derive(Default)]
struct NameQueue {
    order: VecDeque<Name>,
    members: HashSet<Name>,
}

impl NameQueue {
    fn push(&mut self, name: Name) {
        if self.members.insert(name.clone()) {
            self.order.push_back(name);
        }
    }

    fn pop(&mut self) -> Option<Name> {
        let name = self.order.pop_front()?;
        self.members.remove(&name);
        if self.order.is_empty() {
            // Free the memory of a round that had every target.
            *self = NameQueue::default();
        }
        Some(name)
    }

    fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}

/// The targets whose states are waiting to be sent.
#[derive(Default)]
pub(super) struct StateQueue {
    /// The targets that have an urgent state change. Their states are sent before all others.
    urgent: NameQueue,
    /// The targets whose states have yet to be sent in the current pass over all targets.
    round: NameQueue,
    /// The sequence number of the last record whose changes to target states have been sent or
    /// queued. `None` until the states of all targets have been queued for the first time.
    queued_through: Option<u64>,
    refreshed_at: Mono,
    /// When the current pass over all targets started.
    round_started: Mono,
    /// The earliest time at which to start sending the states of all targets again.
    next_round: Mono,
}

impl StateQueue {
    /// Returns when to next check for changed target states while a backlog of records is being
    /// sent. Returns `None` if no states have been queued yet.
    pub fn next_refresh(&self) -> Option<Mono> {
        self.queued_through.map(|_| self.refreshed_at.after(REFRESH_INTERVAL))
    }

    pub fn has_urgent(&self) -> bool {
        !self.urgent.is_empty()
    }

    pub fn has_pending(&self) -> bool {
        self.has_urgent() || !self.round.is_empty()
    }

    /// Queues the targets whose states have changed, or all targets if a full resend is due.
    /// Returns whether a refresh took place.
    ///
    /// The first call always refreshes. Later calls do so only if there is a backlog of records
    /// (`is_behind`) and `REFRESH_INTERVAL` has passed since the last refresh.
    pub fn refresh(&mut self, recorder: &Recorder, is_behind: bool, now: Mono) -> bool {
        if !is_behind {
            // The records have kept all states current, so a brief backlog needs no full resend.
            self.next_round = self.next_round.max(now.after(ROUND_PAUSE_MIN));
        }
        let next_refresh = self.next_refresh();
        if next_refresh.is_some_and(|at| !is_behind || now < at) {
            return false;
        }
        self.refreshed_at = now;
        if next_refresh.is_none() || (now >= self.next_round && self.round.is_empty()) {
            for name in recorder.targets() {
                self.round.push(name);
            }
            self.round_started = now;
        }
        if let Some(queued_through) = self.queued_through {
            let (seq, _, changed) = recorder.states(&[], queued_through);
            self.enqueue_changed(seq, changed);
        }
        true
    }

    /// Dequeues at most `total_max` target states. Up to `urgent_max` urgent states are taken
    /// first, followed by non-urgent ones.
    ///
    /// Returns the states, preceded by the sequence number of the last record that they reflect.
    pub fn take(
        &mut self,
        recorder: &Recorder,
        urgent_max: usize,
        total_max: usize,
    ) -> (u64, Vec<TargetNow>) {
        let is_in_round = !self.round.is_empty();
        let mut names = Vec::new();
        for (queue, max) in [(&mut self.urgent, urgent_max), (&mut self.round, total_max)] {
            while names.len() < max {
                let Some(name) = queue.pop() else { break };
                names.push(name);
            }
        }

        // Fetch the states of the dequeued targets as of the latest record, `seq`. The manager will
        // assume that it is being told about every change up to `seq`, so also queue any other
        // targets that have changed.
        let (seq, targets, changed) =
            recorder.states(&names, self.queued_through.unwrap_or(u64::MAX));
        self.enqueue_changed(seq, changed);

        if is_in_round && self.round.is_empty() {
            let now = clock::mono();
            let round_duration = now.since(self.round_started);
            // The states of all targets have now been sent. Pause in proportion to how long that
            // took before sending them again, so that most of a slow link's bandwidth is left for
            // records.
            self.next_round = now.after(ROUND_PAUSE_MIN.max(round_duration * 3 / 2));
        }
        (seq, targets)
    }

    /// Queues the targets in `changed`, and records that all state changes up to sequence number
    /// `seq` have been queued.
    ///
    /// Each entry of `changed` is `(name, is_urgent)`. Urgent targets are added to `self.urgent`,
    /// and the others to `self.round`.
    fn enqueue_changed(&mut self, seq: u64, changed: Vec<(Name, bool)>) {
        self.queued_through = Some(seq);
        for (name, is_urgent) in changed {
            if is_urgent { self.urgent.push(name) } else { self.round.push(name) }
        }
    }
}
