//! Computes uptime and outages from a timeline. Reports, the status page, badges, the API and
//! metrics all use this calculation.
//!
//! Uptime is the share of observed time in which the target was not down. An outage ends with the
//! first successful probe. Unobserved and excluded periods neither end an outage nor add to its
//! duration, but an outage that is repaired during excluded maintenance ends there unless the
//! target fails again before any of its time counts. An outage that began before the window is counted from the start of the window.

use crate::manager::evaluate::health::State;
use crate::manager::evaluate::timeline::StateChange;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::{Ratio, Spans};

/// One outage of a target, clipped to the time window being examined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DownSpan {
    pub from: Wall,
    /// The time of the successful probe that ended the outage, or `None` if the outage did not end
    /// within the window.
    pub until: Option<Wall>,
    /// The outage's duration in milliseconds, not counting unobserved periods or excluded
    /// maintenance.
    pub ms: u64,
}

/// Observed time, downtime and outages within a window.
///
/// For several targets, observed time and downtime are summed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Uptime {
    /// The time for which the state was known, meaning up, slow or down.
    pub known_ms: u64,
    /// The part of `known_ms` in which the state was down.
    pub down_ms: u64,
    /// Downtime during maintenance windows that are excluded from uptime. It is not part of
    /// `known_ms` or `down_ms`.
    pub excluded_ms: u64,
    /// The outages, oldest first. After `merge` they may be out of order, because it only
    /// concatenates the lists.
    pub outages: Vec<DownSpan>,
}

impl Uptime {
    /// Computes the uptime within `window` from a target's state changes, either overall or as one
    /// agent saw them.
    pub fn new(window: Span, excluded: &Spans, changes: &[StateChange]) -> Uptime {
        let first = changes.partition_point(|(at, _)| *at <= window.from).saturating_sub(1);
        let changes = changes[first..].iter().take_while(|(at, _)| *at < window.until);

        let mut uptime = Uptime::default();
        let mut from = window.from;
        let mut state = State::Stale;
        // The first success since the target was last down, including excluded time.
        let mut repaired_at = None;
        // Append a sentinel change to close the last period at the end of the window.
        for (at, next_state) in changes.copied().chain([(window.until, State::Stale)]) {
            let until = at.max(from);
            let excluded_ms = excluded.overlap_ms(from, until);
            match state.is_responding() {
                Some(true) if from < until => repaired_at = repaired_at.or(Some(from)),
                Some(false) => repaired_at = None,
                _ => {}
            }
            uptime.add_period(repaired_at.unwrap_or(from), until.0 - from.0 - excluded_ms, state);
            if state == State::Down {
                uptime.excluded_ms += excluded_ms;
            }
            from = until;
            state = next_state;
        }
        if let Some(last) = uptime.outages.last_mut() {
            last.until = last.until.or(repaired_at);
        }
        uptime
    }

    /// Accounts for `ms` milliseconds spent in `state`. An outage that this begins or ends does so at
    /// `from`.
    fn add_period(&mut self, from: Wall, ms: u64, state: State) {
        let Some(is_up) = state.is_responding() else { return };
        if ms == 0 {
            return;
        }
        self.known_ms += ms;
        if !is_up {
            self.down_ms += ms;
        }

        let ongoing = self.outages.last_mut().filter(|last| last.until.is_none());
        match (is_up, ongoing) {
            (true, Some(outage)) => outage.until = Some(from),
            (true, None) => {}
            (false, Some(outage)) => outage.ms += ms,
            (false, None) => self.outages.push(DownSpan { from, until: None, ms }),
        }
    }

    pub fn merge(&mut self, other: &Uptime) {
        self.known_ms += other.known_ms;
        self.down_ms += other.down_ms;
        self.excluded_ms += other.excluded_ms;
        self.outages.extend(&other.outages);
    }

    /// Returns the share of observed time in which the target was not down.
    pub fn share(&self) -> Ratio {
        Ratio(self.known_ms - self.down_ms, self.known_ms)
    }

    pub fn longest_ms(&self) -> Option<u64> {
        self.outages.iter().map(|outage| outage.ms).max()
    }

    /// Returns the mean time to recovery (MTTR) of the outages that have ended, or `None` if none
    /// has.
    pub fn mttr_ms(&self) -> Option<u64> {
        let ended = self.outages.iter().filter(|outage| outage.until.is_some());
        let total_ms: u64 = ended.clone().map(|outage| outage.ms).sum();
        total_ms.checked_div(ended.count() as u64)
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::manager::evaluate::fleet_timelines::combine_rows;
    use crate::manager::evaluate::fleet_timelines::tests::when;
    use crate::manager::evaluate::timeline::Timeline;
    use crate::model::DownWhen;

    /// Parses one letter per second: `u` up, `s` slow, `d` down, `?` unknown, `.` not measured.
    fn changes(text: &str) -> Vec<StateChange> {
        let state = |c| match c {
            'u' => State::Up,
            's' => State::Slow,
            'd' => State::Down,
            '?' => State::Unknown,
            _ => State::Stale,
        };
        let seconds = text.chars().enumerate();
        seconds.map(|(i, c)| (Wall(i as u64 * 1_000), state(c))).collect()
    }

    /// Returns the outage statistics (see [`sums`]) for the window from 2 s to 12 s. Each string in
    /// `agents` is one agent's timeline, with one character per second.
    fn outage_sums(
        rule: DownWhen,
        agents: &[&str],
        excluded: &[(u64, u64)],
    ) -> (u64, u64, u64, u64) {
        let window = Span { from: Wall(2_000), until: Wall(12_000) };
        let span = |&(from, until): &(u64, u64)| Span {
            from: Wall(from * 1_000),
            until: Wall(until * 1_000),
        };
        let excluded = Spans::from_iter(excluded.iter().map(span));
        let rows = agents.iter().map(|text| Timeline {
            changes: changes(text).into(),
            scheduled: vec![Span::ALL],
            ..Timeline::default()
        });
        let rows: Vec<Timeline> = rows.collect();
        let rows: Vec<&Timeline> = rows.iter().collect();
        sums(&Uptime::new(window, &excluded, &combine_rows(&when(rule), &rows).changes))
    }

    /// Returns `(number of outages, longest outage, number of ended outages, total duration of
    /// ended outages)`. Durations are in seconds.
    pub fn sums(uptime: &Uptime) -> (u64, u64, u64, u64) {
        let outages = &uptime.outages;
        assert_eq!(uptime.down_ms, outages.iter().map(|o| o.ms).sum::<u64>());
        let ended: Vec<&DownSpan> = outages.iter().filter(|o| o.until.is_some()).collect();
        let ended_ms: u64 = ended.iter().map(|o| o.ms).sum();
        let longest_ms = outages.iter().map(|o| o.ms).max().unwrap_or(0);
        (outages.len() as u64, longest_ms / 1_000, ended.len() as u64, ended_ms / 1_000)
    }

    #[test]
    fn only_measured_time_counts_as_outage() {
        for (seen, expected) in [
            ("", (0, 0, 0, 0)),
            ("uuuuuuuuuuuu", (0, 0, 0, 0)),
            ("uuuddduuuddu", (2, 3, 2, 5)),
            // An outage that began before the window is counted from the start of the window. One
            // that also ended before the window is not counted.
            ("dddduuuuuuuu", (1, 2, 1, 2)),
            ("dduuuuuuuuuu", (0, 0, 0, 0)),
            // An outage that is in progress at the end of the window counts as ongoing, whatever
            // happens afterwards.
            ("uuuddduuuudd", (2, 3, 1, 3)),
            ("uuuuuuuuuudduuu", (1, 2, 0, 0)),
            ("dddddddddddddd", (1, 10, 0, 0)),
            // A period without results neither ends an outage nor adds to its duration.
            ("uuudd...dduu", (1, 4, 1, 4)),
            ("uuudd??ddduu", (1, 5, 1, 5)),
            ("uuudd...uuuu", (1, 2, 1, 2)),
            ("uuudd.......", (1, 2, 0, 0)),
            ("uuuddsssdduu", (2, 2, 2, 4)),
        ] {
            assert_eq!(outage_sums(DownWhen::Majority, &[seen], &[]), expected, "{seen}");
        }
    }

    #[test]
    fn down_when_says_how_many_agents_decide() {
        use DownWhen::{All, Any, AtLeast, Majority};
        let seen = ["uuudddduuuuu", "uuuuudddduuu", "uuuuuuuuuuuu"];
        for (rule, agents, expected) in [
            (Any, 2, (1, 6, 1, 6)),
            (All, 2, (1, 2, 1, 2)),
            (Majority, 2, (1, 2, 1, 2)),
            (Any, 3, (1, 6, 1, 6)),
            (All, 3, (0, 0, 0, 0)),
            (Majority, 3, (1, 2, 1, 2)),
            (AtLeast(2), 3, (1, 2, 1, 2)),
            (AtLeast(3), 3, (0, 0, 0, 0)),
        ] {
            assert_eq!(outage_sums(rule, &seen[..agents], &[]), expected, "{rule:?} {agents}");
        }
        // An agent without results is ignored when deciding whether the target is down.
        for (other, expected) in
            [("uuuu....uuuu", (1, 3, 1, 3)), ("uuuuuuuuu...", (0, 0, 0, 0)), ("", (1, 4, 1, 4))]
        {
            assert_eq!(outage_sums(All, &[seen[0], other], &[]), expected, "{other}");
        }
    }

    #[test]
    fn excluded_times_shorten_an_outage() {
        let seen = ["uuudddddduuu"];
        for (excluded, expected) in [
            (&[(4, 6)][..], (1, 4, 1, 4)),
            (&[(0, 5)], (1, 4, 1, 4)),
            (&[(3, 9)], (0, 0, 0, 0)),
            (&[(8, 12)], (1, 5, 1, 5)),
            (&[(2, 4), (5, 6), (8, 9)], (1, 3, 1, 3)),
        ] {
            let got = outage_sums(DownWhen::Majority, &seen, excluded);
            assert_eq!(got, expected, "{excluded:?}");
        }
        // A successful probe during excluded maintenance does not end the outage.
        let got = outage_sums(DownWhen::Majority, &["uuuddudduuuu"], &[(5, 6)]);
        assert_eq!(got, (1, 4, 1, 4));
        // Neither does one that is followed by another failure in the same window.
        let got = outage_sums(DownWhen::Majority, &["uuuddudddddd"], &[(5, 12)]);
        assert_eq!(got, (1, 2, 0, 0));
    }
}
