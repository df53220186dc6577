//! Debounces one agent's results for a target into a state: up, slow or down.
//!
//! The state changes only when enough consecutive results contradict it. It takes `down_after`
//! failures to go down, and `up_after` results to recover or to switch between up and slow. If
//! there is no state yet, one success is enough. The count of consecutive results restarts whenever
//! an outage begins or ends. A target that is [lossy](super::lossy) counts as slow.

use std::collections::VecDeque;

use super::packet_loss::{Loss, Packets};
use crate::base::keyword::words;
use crate::model::{RESULTS_MAX, Rules, Wall, micros};

words! {
    /// The state of a target, overall or as one agent sees it. The variants are in display order.
    pub enum State {
        Down = "down",
        /// Probes fail, but a target that this one depends on is also down.
        Unreachable = "unreachable",
        /// Probes succeed, but latency or packet loss exceeds its threshold.
        Slow = "slow",
        /// The latest result is too old to show the target's current state.
        Stale = "stale",
        /// There is no result yet, or there have been too few failures to declare the target down.
        Unknown = "unknown",
        Up = "up",
    }
}

times!(State);

impl State {
    /// Classifies a single result by its latency, which is `None` for a failure.
    fn from_latency(answered_us: Option<u64>, rules: &Rules) -> State {
        match (answered_us, rules.slow) {
            (None, _) => State::Down,
            (Some(us), Some(limit)) if us > micros(limit) => State::Slow,
            (Some(_), _) => State::Up,
        }
    }

    /// Returns whether this is a measured problem of the target.
    pub fn is_problem(self) -> bool {
        matches!(self, State::Down | State::Slow)
    }

    /// Returns whether there is no current result that would decide the state.
    pub fn is_unmeasured(self) -> bool {
        matches!(self, State::Stale | State::Unknown)
    }

    /// Returns whether the target is known to respond in this state.
    pub fn responds(self) -> bool {
        self.is_responding() == Some(true)
    }

    /// Returns whether the target responds in this state, or `None` if that is unknown.
    pub fn is_responding(self) -> Option<bool> {
        match self {
            State::Up | State::Slow => Some(true),
            State::Down => Some(false),
            State::Unreachable | State::Stale | State::Unknown => None,
        }
    }
}

/// A series of consecutive, identical probe results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Streak {
    /// The latency in microseconds, or `None` for failures.
    pub answered_us: Option<u64>,
    /// The measurement from which packet loss is estimated, or `None` if these probes don't provide
    /// one.
    pub packets: Option<Packets>,
    /// The number of consecutive results in this streak. Always at least 1.
    pub count: u32,
    /// The start time of the first probe in this series of identical results.
    pub since: Wall,
}

/// The debounced state of a target as one agent sees it, and the recent results that may change it.
#[derive(Debug, Clone, Default)]
pub struct Health {
    /// The current state (up, slow or down) and when it began, or `None` if there are too few
    /// results to tell.
    pub decided: Option<(State, Wall)>,
    /// The recent results that can still contribute to a state change, oldest first.
    pub recent: VecDeque<(State, Wall)>,
    /// The packet loss estimate, which is kept across state changes.
    pub loss: Loss,
}

times!(Health: decided, recent, loss);

impl Health {
    /// Applies a series of identical probe results, and changes the target's state if the
    /// thresholds in `rules` are met.
    pub fn apply(&mut self, rules: &Rules, streak: Streak) {
        let was_lossy = self.loss.is_lossy();
        if let Some(packets) = streak.packets {
            self.loss.record(packets);
            if streak.answered_us.is_some() {
                self.loss.judge(rules.loss, streak.since);
            }
        }
        let is_lossy = self.loss.lossy_since().is_some_and(|since| since <= streak.since);
        let state = match State::from_latency(streak.answered_us, rules) {
            State::Up if is_lossy => State::Slow,
            state => state,
        };

        let lookback = rules.down_after.max(rules.up_after) as usize;
        // A verdict on loss rests on many results already, so it needs no confirmation.
        let is_confirmed = match (self.decided, state) {
            (Some((State::Up, _)), State::Slow) => is_lossy,
            (Some((State::Slow, _)), State::Up) => was_lossy,
            _ => false,
        };
        // Cap the count, because no rule considers more than `RESULTS_MAX` results.
        let count = if is_confirmed { lookback } else { streak.count.min(RESULTS_MAX) as usize };
        self.recent.extend(std::iter::repeat_n((state, streak.since), count));
        self.recent.drain(..self.recent.len().saturating_sub(lookback));

        if let Some((new_state, since)) = self.decision(rules) {
            self.change_to(new_state, since);
        }
        let is_unanswered = streak.packets.is_some() && self.loss.last_share().1 == 0;
        if self.is_down() && is_unanswered {
            self.loss.interrupt();
        }
    }

    /// A shortcut for [`Health::apply`], for a success that lost no packet. Returns false, and does nothing,
    /// unless the result merely confirms the state.
    pub fn try_confirm(&mut self, rules: &Rules, at: Wall, us: u64, packets: Packets) -> bool {
        let state = State::from_latency(Some(us), rules);
        if self.loss.suspicion.is_some() || self.decided.is_none_or(|(known, _)| known != state) {
            return false;
        }
        self.loss.record(packets);
        self.recent.push_back((state, at));
        while self.recent.len() > rules.down_after.max(rules.up_after) as usize {
            self.recent.pop_front();
        }
        true
    }

    fn is_down(&self) -> bool {
        matches!(self.decided, Some((State::Down, _)))
    }

    fn change_to(&mut self, new_state: State, since: Wall) {
        let previous = self.decided;
        let since = previous.map_or(since, |(_, began)| since.max(began));
        self.decided = Some((new_state, since));
        if previous.is_some_and(|(old, _)| old.is_responding() != new_state.is_responding()) {
            self.recent.clear();
        }
    }

    /// Returns the new state and the time at which it began, or `None` if the recent results don't
    /// justify a change of state.
    fn decision(&self, rules: &Rules) -> Option<(State, Wall)> {
        let (newest, at) = *self.recent.back()?;
        let since = match (self.decided.map(|(state, _)| state), newest) {
            (Some(current), _) if current == newest => None,
            (_, State::Down) => self.run_start(rules.down_after, |s| s == State::Down),
            (None, _) => Some(at),
            (Some(State::Down), _) => self.run_start(rules.up_after, |s| s != State::Down),
            _ => self.run_start(rules.up_after, |s| s == newest),
        };
        since.map(|since| (newest, since))
    }

    /// Returns when the most recent unbroken series of results that satisfy `matches` began, or
    /// `None` if the series has fewer than `min_len` results.
    fn run_start(&self, min_len: u32, matches: impl Fn(State) -> bool) -> Option<Wall> {
        let run = self.recent.iter().rev().take_while(|(state, _)| matches(*state));
        if run.clone().count() < min_len as usize {
            return None;
        }
        run.last().map(|(_, at)| *at)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::model::Measurement;

    fn at(second: u64) -> Wall {
        Wall(1_000_000_000 + second * 1000)
    }

    fn rules(down_after: &str, up_after: u32) -> Rules {
        Rules {
            slow: Some(Duration::from_millis(200)),
            down_after: down_after.parse().unwrap(),
            up_after,
            ..Rules::default()
        }
    }

    /// `+` answers, `~` answers slowly, `x` fails.
    fn answer(letter: char) -> Option<u64> {
        match letter {
            '+' => Some(200_000),
            '~' => Some(200_001),
            'x' => None,
            _ => panic!("{letter}"),
        }
    }

    fn run(letter: char, second: u64) -> Streak {
        Streak { answered_us: answer(letter), packets: None, count: 1, since: at(second) }
    }

    fn state(health: &Health) -> State {
        health.decided.map_or(State::Unknown, |(state, _)| state)
    }

    /// The first letter of the state after each of the results, the first at second 1.
    fn run_script(rules: &Rules, results: &str) -> String {
        let mut health = Health::default();
        let each = (1..).zip(results.chars()).map(|(second, letter)| {
            health.apply(rules, run(letter, second));
            state(&health).as_str()[..1].to_uppercase()
        });
        each.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn enough_results_in_a_row_change_the_state() {
        for (down_after, up_after, results, expected) in [
            // The first answer decides at once, the first failure does not.
            ("3", 2, "+", "U"),
            ("3", 2, "~", "S"),
            ("3", 2, "xxx", "U U D"),
            ("3", 2, "xx+", "U U U"),
            // Only failures in a row count.
            ("3", 2, "+xxx", "U U U D"),
            ("3", 2, "+xx+xx", "U U U U U U"),
            ("1", 1, "+x+x", "U D U D"),
            ("2", 1, "+xx+", "U U D U"),
            // Only answers in a row end an outage.
            ("1", 2, "x++", "D D U"),
            ("1", 2, "x+x+xx++", "D D D D D D D U"),
            ("1", 3, "x+++", "D D D U"),
            // Results from before an outage began or ended do not count afterwards.
            ("2", 2, "+xx+x++x", "U U D D D D U U"),
        ] {
            let got = run_script(&rules(down_after, up_after), results);
            assert_eq!(got, expected, "{down_after} {up_after} {results}");
        }
    }

    #[test]
    fn a_target_is_slow_after_enough_answers_over_the_limit() {
        let limit = Duration::from_millis(200);
        for (us, slow, expected) in [
            (200_000, Some(limit), State::Up),
            (200_001, Some(limit), State::Slow),
            (u64::MAX, None, State::Up),
        ] {
            let rules = Rules { slow, ..Rules::default() };
            assert_eq!(State::from_latency(Some(us), &rules), expected);
            assert_eq!(State::from_latency(None, &rules), State::Down);
        }
        for (results, expected) in [
            ("+~+~~", "U U U U S"),
            ("~+~++", "S S S S U"),
            // A failure is neither slow nor fast, and breaks the row.
            ("+~x~", "U U U U"),
            ("~xxx", "S S S D"),
            // Fast and slow answers end an outage. The newest decides which state follows.
            ("xxx+~", "U U D D S"),
            ("xxx~+", "U U D D U"),
            // Two failures before slow answers change nothing.
            ("+xx~~", "U U U U S"),
        ] {
            assert_eq!(run_script(&rules("3", 2), results), expected, "{results}");
        }
    }

    #[test]
    fn a_state_begins_at_the_first_result_that_led_to_it() {
        for (down_after, results, since) in [
            ("3", "+++", 1),
            ("3", "+xxx", 2),
            ("3", "+x+xxxx", 4),
            ("3", "xxx+x++", 6),
            ("3", "+~+~~", 4),
        ] {
            let mut health = Health::default();
            for (second, letter) in (1..).zip(results.chars()) {
                health.apply(&rules(down_after, 2), run(letter, second));
            }
            assert_eq!(
                health.decided.map(|(_, since)| since),
                Some(at(since)),
                "{down_after} {results}"
            );
        }
    }

    #[test]
    fn a_streak_counts_as_several_results() {
        for (times, state) in
            [(1, State::Up), (2, State::Up), (3, State::Down), (u32::MAX, State::Down)]
        {
            let rules = rules("3", 2);
            let mut health = Health::default();
            health.apply(&rules, run('+', 1));
            let failures = Streak { count: times, since: at(2), ..run('x', 90) };
            health.apply(&rules, failures);
            assert_eq!(super::tests::state(&health), state, "{times}");
            let since = if times < 3 { 1 } else { 2 };
            assert_eq!(health.decided.map(|(_, since)| since), Some(at(since)));
        }
    }

    #[test]
    fn stricter_rules_apply_from_the_next_result() {
        let (lax, strict) = (rules("5", 4), rules("2", 1));
        let mut health = Health::default();
        for (second, letter) in (1..).zip("+xxx".chars()) {
            health.apply(&lax, run(letter, second));
        }
        assert_eq!(state(&health), State::Up);
        health.apply(&strict, run('x', 5));
        assert_eq!(state(&health), State::Down);
    }

    #[test]
    fn lost_echoes_count_as_loss_unless_they_border_on_an_outage() {
        // `r` is answered at the second request.
        for (results, lost) in [
            ("++x++xx+", 3),
            ("++xxx++", 0),
            ("++xxxxx+x++", 0),
            ("+xxx++x+", 1),
            ("++xxxr+", 0),
            ("++xxxrr", 1),
            ("++xxr+", 3),
        ] {
            let mut health = Health::default();
            for (second, letter) in (1..).zip(results.chars()) {
                let (letter, measured) = match letter {
                    'x' => ('x', Measurement::Unanswered(1)),
                    _ => ('+', Measurement::Answered(u32::from(letter == 'r'))),
                };
                let packets = Some(measured.into());
                health.apply(&rules("3", 2), Streak { packets, ..run(letter, second) });
            }
            assert_eq!(health.loss.share().0, lost, "{results}");
        }
    }
}
