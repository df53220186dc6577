//! The state of a target over time, and the outages and flapping derived from it.
//!
//! A timeline is a list of state changes, each of which holds until the next one. The changes are
//! sorted by time, and consecutive changes have different states.
//!
//! Only up, slow and down are observations. The other states (stale, unknown, unreachable) are gaps
//! in our knowledge, so they neither start nor end an outage: the sequence down, stale, down is a
//! single outage.

use std::borrow::Cow;
use std::sync::Arc;

use super::health::State;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// A time and the state that starts at it. [`State::Stale`] means that nothing was measured, and
/// [`State::Unknown`] that the results were inconclusive.
pub type StateChange = (Wall, State);

/// A target is flapping if it switches between up and down this many times within
/// [`FLAP_WINDOW_MS`].
const FLAP_TRANSITIONS: usize = 6;
const FLAP_WINDOW_MS: u64 = 600_000;

/// The states of a target over time, either as one agent sees it or combined across all agents.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Timeline {
    /// The state changes, oldest first. Nothing was measured before the first change, and the last
    /// state holds indefinitely.
    pub changes: Arc<Vec<StateChange>>,
    /// The periods in which probing was scheduled.
    pub scheduled: Vec<Span>,
}

/// Returns `changes` with everything outside `spans` replaced by [`State::Stale`].
pub(crate) fn restrict<'c>(
    changes: Cow<'c, [StateChange]>,
    spans: &Spans,
) -> Cow<'c, [StateChange]> {
    if changes.first().is_none_or(|(from, _)| spans.covers(Span { from: *from, ..Span::ALL })) {
        return changes;
    }
    let ends = changes.iter().skip(1).map(|(at, _)| *at).chain([Span::ALL.until]);
    let mut restricted: Vec<StateChange> = Vec::new();
    for (&(from, state), until) in changes.iter().zip(ends) {
        for part in spans.within(Span { from, until }) {
            if restricted.last().is_some_and(|(at, _)| *at == part.from) {
                restricted.pop();
            }
            restricted.push((part.from, state));
            if part.until < Span::ALL.until {
                restricted.push((part.until, State::Stale));
            }
        }
    }
    restricted.dedup_by_key(|(_, state)| *state);
    Cow::Owned(restricted)
}

impl Timeline {
    /// Returns the timeline as if nothing had been scheduled or measured outside `spans`.
    pub(crate) fn restricted_to(self, spans: &Spans) -> Timeline {
        let scheduled = self.scheduled.iter().flat_map(|span| spans.within(*span)).collect();
        let changes = match restrict(Cow::Borrowed(&self.changes), spans) {
            Cow::Borrowed(_) => Arc::clone(&self.changes),
            Cow::Owned(changes) => Arc::new(changes),
        };
        Timeline { changes, scheduled }
    }

    /// Returns whether the state was ever down.
    pub fn has_failed(&self) -> bool {
        self.changes.iter().any(|(_, state)| *state == State::Down)
    }

    /// Returns the state at time `at`, or `None` if probing was not scheduled then.
    pub fn at(&self, at: Wall) -> Option<State> {
        self.scheduled.iter().find(|span| span.contains(at))?;
        let next = self.changes.partition_point(|(from, _)| *from <= at);
        Some(next.checked_sub(1).map_or(State::Unknown, |last| self.changes[last].1))
    }

    /// Returns the most recent state.
    pub fn state(&self) -> State {
        self.changes.last().map_or(State::Unknown, |(_, state)| *state)
    }

    /// Iterates over the periods of constant state. The last one ends at `Wall(u64::MAX)`.
    pub fn periods(&self) -> impl Iterator<Item = (Span, State)> + '_ {
        let ends = self.changes.iter().skip(1).map(|(at, _)| *at).chain([Wall(u64::MAX)]);
        self.changes.iter().zip(ends).map(|(&(from, state), until)| (Span { from, until }, state))
    }

    /// Returns the last observed state (up, slow or down) and when it began. Periods in any other
    /// state are ignored.
    pub fn latest(&self) -> Option<(State, Wall)> {
        let mut observed =
            self.changes.iter().rev().filter(|(_, state)| state.is_responding().is_some());
        let (at, latest) = observed.next()?;
        let earlier = observed.take_while(|(_, state)| state == latest);
        Some((*latest, earlier.last().map_or(*at, |(began, _)| *began)))
    }

    /// Returns the outages, oldest first. Each ends with the first successful probe, or at
    /// `Wall(u64::MAX)` if it is ongoing.
    pub fn outages(&self) -> Vec<Span> {
        let mut outages: Vec<Span> = Vec::new();
        for (at, is_down) in self.transitions() {
            if is_down {
                outages.push(Span { from: at, until: Wall(u64::MAX) });
            } else if let Some(outage) = outages.last_mut() {
                outage.until = at;
            }
        }
        outages
    }

    /// Returns when the target started flapping, or `None` if it is not flapping at `now`.
    ///
    /// Flapping ends once the target has been stable for as long as its last `FLAP_TRANSITIONS`
    /// switches between up and down took. For example, if those switches spanned two minutes,
    /// flapping ends two minutes after the last one.
    pub fn flapping(&self, now: Wall) -> Option<Wall> {
        if self.changes.len() < FLAP_TRANSITIONS {
            return None;
        }
        let times: Vec<Wall> =
            self.transitions().skip(1).map(|(at, _)| at).take_while(|at| *at <= now).collect();
        let last = *times.last()?;
        let first = *times.iter().rev().nth(FLAP_TRANSITIONS - 1)?;

        let burst_ms = last.0 - first.0;
        let stable_ms = now.0.saturating_sub(last.0);
        if burst_ms <= FLAP_WINDOW_MS && stable_ms < burst_ms { Some(first) } else { None }
    }

    /// Returns whether the target was flapping just before the outage that started at `outage`.
    pub fn flapped_before(&self, outage: Wall) -> bool {
        self.flapping(Wall(outage.0.saturating_sub(1))).is_some()
    }

    /// Yields the first observed state and then every switch between up and down, as `(time,
    /// is_down)`.
    fn transitions(&self) -> impl Iterator<Item = (Wall, bool)> + '_ {
        let mut previous = None;
        let observed =
            self.changes.iter().filter_map(|(at, state)| Some((*at, !state.is_responding()?)));
        observed.filter(move |(_, is_down)| previous.replace(*is_down) != Some(*is_down))
    }
}

/// Drops the oldest items of a chronological list, so that at most `limit` remain.
pub(crate) fn keep_latest<T>(list: &mut Vec<T>, limit: usize) {
    if list.len() > limit {
        list.drain(..list.len() - limit);
    }
}

/// Tries to shorten `changes` to `limit` entries by treating the oldest slow periods as up. This
/// preserves the uptime, whereas dropping the oldest changes would lose outages. The newer half of
/// `changes` is never modified, so the result may still exceed `limit`.
pub(crate) fn merge_old_slow_periods(changes: &mut Vec<StateChange>, limit: usize) {
    while changes.len() > limit {
        let older_half = &changes[..changes.len() / 2];
        let slow_period = older_half.windows(3).position(|states| {
            matches!(states, [(_, State::Up), (_, State::Slow), (_, State::Up)])
        });
        let Some(index) = slow_period else { return };
        changes.drain(index + 1..index + 3);
    }
}

#[cfg(test)]
pub mod tests;
