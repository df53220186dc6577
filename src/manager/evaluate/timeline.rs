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
    /// When the last failed probe of each period of downtime started. Only an agent's own timeline has these,
    /// and days that were archived by 0.12.0 or earlier don't.
    pub last_failures: Vec<Wall>,
}

/// Iterates over the periods between `changes`, each with its value. The last one never ends.
pub fn periods<T: Copy>(changes: &[(Wall, T)]) -> impl Iterator<Item = (Span, T)> {
    let ends = changes.iter().skip(1).map(|(at, _)| *at).chain([Wall::ONGOING]);
    changes.iter().zip(ends).map(|(&(from, value), until)| (Span { from, until }, value))
}

/// Returns the time during which `changes` show one of `states`.
pub fn periods_in(changes: &[StateChange], states: &[State]) -> Spans {
    let matching = periods(changes).filter(|(_, state)| states.contains(state));
    Spans::from_iter(matching.map(|(span, _)| span))
}

/// Returns `changes` with everything outside `spans` replaced by [`State::Stale`].
pub fn restrict<'c>(changes: Cow<'c, [StateChange]>, spans: &Spans) -> Cow<'c, [StateChange]> {
    if changes.first().is_none_or(|(from, _)| spans.covers(Span::starting_at(*from))) {
        return changes;
    }
    let mut restricted: Vec<StateChange> = Vec::new();
    for (period, state) in periods(&changes) {
        for part in spans.within(period) {
            if restricted.last().is_some_and(|(at, _)| *at == part.from) {
                restricted.pop();
            }
            restricted.push((part.from, state));
            if !part.is_ongoing() {
                restricted.push((part.until, State::Stale));
            }
        }
    }
    restricted.dedup_by_key(|(_, state)| *state);
    Cow::Owned(restricted)
}

/// Returns the changes that equal `top` within `spans`, and `base` at other times.
pub fn overlay(base: &[StateChange], top: &[StateChange], spans: &Spans) -> Vec<StateChange> {
    let mut times: Vec<Wall> = base.iter().chain(top).map(|(at, _)| *at).collect();
    times.extend(
        spans.iter().flat_map(|span| [span.from, span.until]).filter(|at| *at < Wall::LAST),
    );
    times.sort_unstable();
    let mut changes = Vec::new();
    for at in times {
        let source = if spans.contains(at) { top } else { base };
        match source[..source.partition_point(|(from, _)| *from <= at)].last() {
            Some((_, state)) => changes.push((at, *state)),
            None if changes.is_empty() => {}
            None => changes.push((at, State::Stale)),
        }
    }
    changes.dedup_by_key(|(_, state)| *state);
    changes
}

impl Timeline {
    /// Returns the timeline as if nothing had been scheduled or measured outside `spans`.
    pub fn restricted_to(self, spans: &Spans) -> Timeline {
        let scheduled = self.scheduled.iter().flat_map(|span| spans.within(*span)).collect();
        let changes = match restrict(Cow::Borrowed(&self.changes), spans) {
            Cow::Borrowed(_) => Arc::clone(&self.changes),
            Cow::Owned(changes) => Arc::new(changes),
        };
        Timeline { changes, scheduled, ..self }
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

    /// Returns whether the most recent state is up or slow.
    pub fn responds(&self) -> bool {
        self.state().responds()
    }

    /// Iterates over the periods of constant state. The last one ends at `Wall::ONGOING`.
    pub fn periods(&self) -> impl Iterator<Item = (Span, State)> + '_ {
        periods(&self.changes)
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
    /// `Wall::ONGOING` if it is ongoing.
    pub fn outages(&self) -> Vec<Span> {
        let mut outages: Vec<Span> = Vec::new();
        for (at, is_down) in self.transitions() {
            if is_down {
                outages.push(Span::starting_at(at));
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
pub fn keep_latest<T>(list: &mut Vec<T>, limit: usize) {
    if list.len() > limit {
        list.drain(..list.len() - limit);
    }
}

/// Tries to shorten `changes` to `limit` entries by treating the oldest slow periods as up. This
/// preserves the uptime, whereas dropping the oldest changes would lose outages. The newer half of
/// `changes` is never modified, so the result may still exceed `limit`.
pub fn merge_old_slow_periods(changes: &mut Vec<StateChange>, limit: usize) {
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
pub mod tests {
    use super::*;

    /// The changes in a text with one letter a second: `u` up, `d` down, `b` unreachable, `?` and `!` unknown,
    /// `.` stale; `x` up, and `r` down, whatever the result is. A space changes nothing.
    pub fn changes(text: &str) -> Vec<StateChange> {
        let mut changes: Vec<StateChange> = Vec::new();
        for (second, c) in text.chars().enumerate().filter(|(_, c)| *c != ' ') {
            let state = match c {
                'u' | 'x' => State::Up,
                'd' | 'r' => State::Down,
                'b' => State::Unreachable,
                '?' | '!' => State::Unknown,
                _ => State::Stale,
            };
            if changes.last().is_none_or(|(_, last)| *last != state) {
                changes.push((Wall(second as u64), state));
            }
        }
        changes
    }

    pub fn text(changes: &[StateChange], len: u64) -> String {
        let at = |second| {
            let so_far = changes.partition_point(|(from, _)| from.0 <= second);
            match so_far.checked_sub(1).map(|last| changes[last].1) {
                None => ' ',
                Some(State::Up | State::Slow) => 'u',
                Some(State::Down) => 'd',
                Some(State::Unreachable) => 'b',
                Some(State::Unknown) => '?',
                Some(State::Stale) => '.',
            }
        };
        (0..len).map(at).collect()
    }

    /// A timeline that is probed every second, except at spaces.
    pub fn timeline(text: &str) -> Timeline {
        Timeline {
            changes: changes(text).into(),
            scheduled: spans(text, |c| c != ' '),
            ..Timeline::default()
        }
    }

    /// The seconds with such letters.
    fn spans(text: &str, is_in: impl Fn(char) -> bool) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        for (second, _) in text.chars().enumerate().filter(|(_, c)| is_in(*c)) {
            let (from, until) = (Wall(second as u64), Wall(second as u64 + 1));
            match spans.last_mut() {
                Some(last) if last.until == from => last.until = until,
                _ => spans.push(Span { from, until }),
            }
        }
        spans
    }

    #[test]
    fn an_outage_ends_with_the_next_answer() {
        const MAX: u64 = u64::MAX;
        for (seen, outages, latest) in [
            ("", &[][..], None),
            ("uuu", &[], Some((State::Up, 0))),
            ("uudduu", &[(2, 4)], Some((State::Up, 4))),
            ("dduudd", &[(0, 2), (4, MAX)], Some((State::Down, 4))),
            // Stale, unknown and unreachable times do not end it.
            ("udd..ddu", &[(1, 7)], Some((State::Up, 7))),
            ("udd?bdd.", &[(1, MAX)], Some((State::Down, 1))),
            ("uu..uu??", &[], Some((State::Up, 0))),
            ("?.b", &[], None),
        ] {
            let timeline = timeline(seen);
            let found: Vec<_> = timeline.outages().iter().map(|o| (o.from.0, o.until.0)).collect();
            assert_eq!(found, outages, "{seen}");
            let found = timeline.latest().map(|(verdict, since)| (verdict, since.0));
            assert_eq!(found, latest, "{seen}");
        }
    }

    #[test]
    fn six_changes_within_ten_minutes_count_as_flapping() {
        for (seen, now, since) in [
            ("uduuduudu", 9, Some(1)),
            ("uduuduud", 9, None),
            // It stops when it has been steady for as long as the six changes took.
            ("uduuduudu", 14, Some(1)),
            ("uduuduudu", 15, None),
            // Changes to stale or unreachable do not count.
            ("u.u.u.u.u.u.u", 13, None),
            ("ububububububu", 13, None),
            ("dududud", 7, Some(1)),
        ] {
            let found = timeline(seen).flapping(Wall(now)).map(|at| at.0);
            assert_eq!(found, since, "{seen} {now}");
        }
        let flaps_within = |ms| {
            let mut slow = timeline("uduuduudu");
            Arc::make_mut(&mut slow.changes).iter_mut().for_each(|(at, _)| at.0 *= ms);
            slow.flapping(slow.changes[6].0).is_some()
        };
        assert!(flaps_within(600_000 / 7) && !flaps_within(600_000 / 7 + 1));
    }

    #[test]
    fn slow_periods_make_room_before_outages_do() {
        let outage = [(Wall(0), State::Up), (Wall(1), State::Down), (Wall(2), State::Up)];
        let mut changes = outage.to_vec();
        for at in (10..1_000).step_by(10) {
            changes.extend([(Wall(at), State::Slow), (Wall(at + 1), State::Up)]);
            merge_old_slow_periods(&mut changes, 20);
        }
        assert_eq!(changes.len(), 19);
        assert_eq!(changes[..3], outage);
        assert_eq!(changes[17..], [(Wall(990), State::Slow), (Wall(991), State::Up)]);
    }
}
