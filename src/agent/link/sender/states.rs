//! Which targets' latest states to send next: at first all; during a backlog those that have changed, and
//! all from time to time.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use crate::agent::recorder::Recorder;
use crate::model::{Mono, Name};
use crate::net::link::protocol::TargetNow;
use crate::sys::clock;

/// While there is a backlog, changed states are sent at most this often.
const CHANGED_EVERY: Duration = Duration::from_millis(500);
/// While there is a backlog, every state is sent again after this time. On a slow link it takes
/// longer, so that states use at most a fifth of it.
const ALL_EVERY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct States {
    /// Targets whose states are still to be sent: the urgent ones, and all in turn.
    urgent: VecDeque<Name>,
    round: VecDeque<Name>,
    /// Changes up to this record were sent, or are in one of these lists; `None` before the first round.
    mark: Option<u64>,
    looked_at: Mono,
    /// When the round began, and when the next one is due.
    round_at: Mono,
    all_at: Mono,
}

impl States {
    /// When to look for changes again during a backlog; `None` before the first look.
    pub fn look_at(&self) -> Option<Mono> {
        self.mark.map(|_| self.looked_at.after(CHANGED_EVERY))
    }

    pub fn has_urgent(&self) -> bool {
        !self.urgent.is_empty()
    }

    /// Whether any are to be sent.
    pub fn are_waiting(&self) -> bool {
        self.has_urgent() || !self.round.is_empty()
    }

    /// Looks for states to send, if it is time. Returns whether it was.
    pub fn look(&mut self, recorder: &Recorder, is_behind: bool, now: Mono) -> bool {
        let look_at = self.look_at();
        if look_at.is_some_and(|at| !is_behind || now < at) {
            return false;
        }
        self.looked_at = now;
        if look_at.is_none() || now >= self.all_at && self.round.is_empty() {
            self.round = recorder.targets().into();
            self.round_at = now;
        }
        if let Some(mark) = self.mark {
            let (seq, _, changed) = recorder.states(&[], mark);
            self.note_changed(seq, changed);
        }
        true
    }

    /// Takes at most this many, and up to which record they hold: urgent ones first, then the others in
    /// turn.
    pub fn take(
        &mut self,
        recorder: &Recorder,
        urgent: usize,
        all: usize,
    ) -> (u64, Vec<TargetNow>) {
        let urgent = self.urgent.len().min(urgent);
        let in_turn = self.round.len().min(all.saturating_sub(urgent));
        let names = self.urgent.drain(..urgent);
        let names: Vec<Name> = names.chain(self.round.drain(..in_turn)).collect();
        // The message replaces all records up to its number, so everything that has changed until
        // then has to be in it.
        let (seq, targets, more) = recorder.states(&names, self.mark.unwrap_or(u64::MAX));
        self.note_changed(seq, more);
        if in_turn > 0 && self.round.is_empty() {
            let now = clock::mono();
            let took = now.since(self.round_at);
            self.all_at = now.after(ALL_EVERY.max(took * 3 / 2));
        }
        (seq, targets)
    }

    /// These have changed up to this number. States that are decided can wait for their turn.
    fn note_changed(&mut self, seq: u64, names: Vec<(Name, bool)>) {
        self.mark = Some(seq);
        if names.is_empty() {
            return;
        }
        let (urgent, decided): (Vec<_>, Vec<_>) =
            names.into_iter().partition(|(_, urgent)| *urgent);
        for (queue, names) in [(&mut self.urgent, urgent), (&mut self.round, decided)] {
            let waiting: HashSet<Name> = queue.iter().cloned().collect();
            let names = names.into_iter().map(|(name, _)| name);
            queue.extend(names.filter(|name| !waiting.contains(name)));
        }
    }
}
