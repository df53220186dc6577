//! Debounces one agent's results for a target into a state: up, slow or down.
//!
//! The state changes only when enough consecutive results contradict it. It takes `down_after`
//! failures to go down, and `up_after` results to recover or to switch between up and slow. If
//! there is no state yet, one success is enough. The count of consecutive results restarts whenever
//! an outage begins or ends.

use std::collections::VecDeque;

use super::packet_loss::Loss;
use crate::base::keyword::words;
use crate::manager::evaluate::packet_loss::Packets;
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

impl State {
    /// Classifies a single result by its latency, which is `None` for a failure.
    fn from_latency(answered_us: Option<u64>, rules: &Rules) -> State {
        match (answered_us, rules.slow) {
            (None, _) => State::Down,
            (Some(us), Some(limit)) if us > micros(limit) => State::Slow,
            (Some(_), _) => State::Up,
        }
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
    recent: VecDeque<(State, Wall)>,
    /// The packet loss estimate, which is kept across state changes.
    pub loss: Loss,
}

impl Health {
    /// Returns all stored timestamps, so that they can be shifted after a clock step.
    pub fn timestamps_mut(&mut self) -> impl Iterator<Item = &mut Wall> {
        self.decided.iter_mut().chain(&mut self.recent).map(|(_, at)| at)
    }

    /// Applies a series of identical probe results, and changes the target's state if the
    /// thresholds in `rules` are met.
    pub fn apply(&mut self, rules: &Rules, streak: Streak) {
        if matches!(self.decided, Some((State::Down, _))) {
            self.loss.discard_unanswered();
        }
        if let Some(packets) = streak.packets {
            self.loss.record(packets);
        }
        let is_lossy = rules.loss.is_some_and(|percent| self.loss.update_is_high(percent));
        let state = match State::from_latency(streak.answered_us, rules) {
            State::Up if is_lossy => State::Slow,
            state => state,
        };

        let lookback = rules.down_after.max(rules.up_after) as usize;
        // Cap the number of iterations, because no rule considers more than `RESULTS_MAX` results.
        for _ in 0..streak.count.min(RESULTS_MAX) {
            self.recent.push_back((state, streak.since));
        }
        while self.recent.len() > lookback {
            self.recent.pop_front();
        }

        let Some((new_state, since)) = self.decision(rules) else {
            return;
        };
        let previous = self.decided;
        let since = previous.map_or(since, |(_, began)| since.max(began));
        self.decided = Some((new_state, since));
        if previous
            .is_some_and(|(old_state, _)| old_state.is_responding() != new_state.is_responding())
        {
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
mod tests;
