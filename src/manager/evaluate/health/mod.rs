//! Decides from the results of a row whether it is up, slow or down.
//!
//! Pure. Always: a decision holds until enough results speak against it. Results from before an
//! outage began or ended do not count afterwards.

use std::collections::VecDeque;

use super::packet_loss::Loss;
use crate::base::keyword::words;
use crate::model::{RESULTS_MAX, Rules, Wall, micros};

words! {
    /// The state of a row or a target, in the order in which rows are listed.
    pub enum State {
        Down = "down",
        /// It fails, and so does something that it depends on.
        Unreachable = "unreachable",
        /// It answers, but takes too long.
        Slow = "slow",
        /// The last result is too old.
        Stale = "stale",
        /// No result yet, or too few failures to decide.
        Unknown = "unknown",
        Up = "up",
    }
}

impl State {
    /// Of one result: an answer after so many microseconds, or none.
    fn of(answered_us: Option<u64>, rules: &Rules) -> State {
        match (answered_us, rules.slow) {
            (None, _) => State::Down,
            (Some(us), Some(limit)) if us > micros(limit) => State::Slow,
            (Some(_), _) => State::Up,
        }
    }

    /// Whether it answers; `None` when that is not known.
    pub fn answers(self) -> Option<bool> {
        match self {
            State::Up | State::Slow => Some(true),
            State::Down => Some(false),
            State::Unreachable | State::Stale | State::Unknown => None,
        }
    }
}

/// Equal results, one after another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Streak {
    /// How long the answer took; `None` for failures.
    pub answered_us: Option<u64>,
    /// How long connecting took, if that is known.
    pub connect_us: Option<u64>,
    /// How many there were: at least 1.
    pub times: u32,
    /// When the first of them began.
    pub since: Wall,
}

#[derive(Debug, Clone, Default)]
pub struct Health {
    /// Whether it is up, slow or down, and since when.
    pub decided: Option<(State, Wall)>,
    /// The latest results that may still decide something, oldest first.
    recent: VecDeque<(State, Wall)>,
    /// Also of the time before that.
    pub loss: Loss,
}

impl Health {
    /// All its times, for a clock that was set.
    pub fn times(&mut self) -> impl Iterator<Item = &mut Wall> {
        self.decided.iter_mut().chain(&mut self.recent).map(|(_, at)| at)
    }

    pub fn take(&mut self, rules: &Rules, streak: Streak) {
        streak.connect_us.into_iter().for_each(|us| self.loss.take(us));
        let is_lossy = rules.loss.is_some_and(|percent| self.loss.note_high(percent));
        let state = match State::of(streak.answered_us, rules) {
            State::Up if is_lossy => State::Slow,
            state => state,
        };
        let back = rules.down_after.max(rules.up_after) as usize;
        // No rule looks back on more.
        for _ in 0..streak.times.min(RESULTS_MAX) {
            self.recent.push_back((state, streak.since));
        }
        let surplus = self.recent.len().saturating_sub(back);
        self.recent.drain(..surplus);
        let Some((new, since)) = self.decision(rules) else {
            return;
        };
        let before = self.decided;
        let since = before.map_or(since, |(_, began)| since.max(began));
        self.decided = Some((new, since));
        if before.is_some_and(|(old, _)| old.answers() != new.answers()) {
            self.recent.clear();
        }
    }

    /// The new decision, if the latest results lead to one, and since when it is so.
    fn decision(&self, rules: &Rules) -> Option<(State, Wall)> {
        let (newest, at) = *self.recent.back()?;
        let since = match (self.decided.map(|(state, _)| state), newest) {
            (Some(same), _) if same == newest => None,
            (_, State::Down) => self.in_a_row(rules.down_after, |s| s == State::Down),
            (None, _) => Some(at),
            (Some(State::Down), _) => self.in_a_row(rules.up_after, |s| s != State::Down),
            _ => self.in_a_row(rules.up_after, |s| s == newest),
        };
        since.map(|since| (newest, since))
    }

    /// Since when the latest results are so, if at least `least` are.
    fn in_a_row(&self, least: u32, so: impl Fn(State) -> bool) -> Option<Wall> {
        let latest = self.recent.iter().rev().take_while(|(state, _)| so(*state));
        let is_enough = latest.clone().count() >= least as usize;
        latest.last().filter(|_| is_enough).map(|(_, at)| *at)
    }
}

#[cfg(test)]
mod tests;
