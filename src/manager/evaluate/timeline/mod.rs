//! A timeline: when a row or a target was up, slow or down, and when that was not known.
//!
//! Pure. Always: changes are in order of time, and each differs from the one before.

use std::sync::Arc;

use super::health::State;
use crate::model::Wall;
use crate::model::maintenance::Span;

/// The state from that moment on. [`State::Stale`] means that nobody measured,
/// [`State::Unknown`] that the results did not decide anything.
pub type StateChange = (Wall, State);

/// A target that goes down and comes back so often, within so long, is flapping.
const FLAP_TURNS: usize = 6;
const FLAP_WITHIN_MS: u64 = 600_000;

/// The states of a row over time, or of a target over all its rows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Timeline {
    /// Each lasts until the next, the last one for ever. Before the first, nothing was measured.
    pub changes: Arc<Vec<StateChange>>,
    /// When it was supposed to be probed.
    pub scheduled: Vec<Span>,
}

impl Timeline {
    pub fn has_failed(&self) -> bool {
        self.changes.iter().any(|(_, state)| *state == State::Down)
    }

    /// The state at some time; `None` while it is not to be probed.
    pub fn at(&self, at: Wall) -> Option<State> {
        self.scheduled.iter().find(|span| span.contains(at))?;
        let next = self.changes.partition_point(|(from, _)| *from <= at);
        Some(next.checked_sub(1).map_or(State::Unknown, |last| self.changes[last].1))
    }

    /// The state at the end.
    pub fn state(&self) -> State {
        self.changes.last().map_or(State::Unknown, |(_, state)| *state)
    }

    /// Each state and how long it lasted.
    pub fn stretches(&self) -> impl Iterator<Item = (Span, State)> + '_ {
        let ends = self.changes.iter().skip(1).map(|(at, _)| *at).chain([Wall(u64::MAX)]);
        let stretch = |(&(from, state), until): (&StateChange, Wall)| (Span { from, until }, state);
        self.changes.iter().zip(ends).map(stretch)
    }

    /// Whether it was up, slow or down when that was known last, and since when. Times without
    /// results do not end it.
    pub fn latest(&self) -> Option<(State, Wall)> {
        let mut known = self.changes.iter().rev().filter(|(_, state)| state.answers().is_some());
        let (at, latest) = known.next()?;
        let before = known.take_while(|(_, state)| state == latest);
        Some((*latest, before.last().map_or(*at, |(began, _)| *began)))
    }

    /// The outages. Each ends with the first answer; the end of one that still lasts is the
    /// largest time.
    pub fn outages(&self) -> Vec<Span> {
        let ends = self.turns().skip(1).map(|(at, _)| at).chain([Wall(u64::MAX)]);
        let turns = self.turns().zip(ends).filter(|((_, down), _)| *down);
        turns.map(|((from, _), until)| Span { from, until }).collect()
    }

    /// Since when it is flapping. It stops flapping when it has kept its state for as long as its
    /// latest turns took.
    pub fn flapping(&self, now: Wall) -> Option<Wall> {
        if self.changes.len() < FLAP_TURNS {
            return None;
        }
        let turns = self.turns().skip(1).map(|(at, _)| at);
        let turns: Vec<Wall> = turns.take_while(|at| *at <= now).collect();
        let (last, first) = (*turns.last()?, *turns.iter().rev().nth(FLAP_TURNS - 1)?);
        let took_ms = last.0 - first.0;
        let holds = took_ms <= FLAP_WITHIN_MS && now.0.saturating_sub(last.0) < took_ms;
        holds.then_some(first)
    }

    /// Whether it was flapping when an outage began.
    pub fn flapped_before(&self, outage: Wall) -> bool {
        self.flapping(Wall(outage.0.saturating_sub(1))).is_some()
    }

    /// The first known state, then each time it went down (`true`) or came back.
    fn turns(&self) -> impl Iterator<Item = (Wall, bool)> + '_ {
        let mut before = None;
        let known = self.changes.iter().filter_map(|(at, state)| Some((*at, !state.answers()?)));
        known.filter(move |(_, down)| before.replace(*down) != Some(*down))
    }
}

#[cfg(test)]
pub mod tests;
