//! Schedules evaluation rounds.
//!
//! Each round evaluates the targets and agents that have changed. The alert receivers then inspect
//! the new state if there are new events or one of their timers is due, and otherwise once per
//! [`MAX_ROUND_INTERVAL`], unless a great many targets are without results.
//!
//! This module performs no I/O, so it is shared by the live manager, replays of stored history and
//! simulations.

use std::time::Duration;

use super::{Board, BoardView};
use crate::manager::silences::Muted;
use crate::model::Wall;

/// Minimum time between evaluation rounds.
pub const MIN_ROUND_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum time between evaluation rounds.
pub const MAX_ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// A gap of at least this length between evaluation rounds indicates that the manager's host was
/// asleep or paused.
const PAUSE_MIN: Duration = Duration::from_secs(10);

/// Each inspection goes through all targets whose state is unknown, as in a new fleet. The receivers
/// therefore get one [`MAX_ROUND_INTERVAL`] for this many of them, which makes at most ten.
const LOST_PER_INTERVAL: usize = 10_000;

/// Schedules and runs evaluation rounds, each of which re-evaluates the targets and agents that
/// have changed.
#[derive(Debug, Default)]
pub struct Rounds {
    /// When the alert receivers must next check for changes, even without new events.
    observe_at: Wall,
    /// When the alert receivers last checked for changes.
    pub observed_at: Wall,
    /// When the previous evaluation round ran.
    previous: Option<Wall>,
}

impl Rounds {
    /// Re-evaluates the targets and agents that have changed, and returns whether that produced new
    /// events.
    ///
    /// The `observe` callback must pass the current state to all alert receivers, and return the
    /// earliest time at which any of them needs to run again.
    pub fn run_round(
        &mut self,
        board: &mut Board,
        muted: &Muted<'_>,
        now: Wall,
        observe: impl FnOnce(&BoardView<'_>) -> Option<Wall>,
    ) -> bool {
        self.detect_sleep(board, now);
        let has_events = board.settle(now, muted);
        let clock_went_back = now < self.observed_at;
        if has_events || now >= self.observe_at || clock_went_back {
            let intervals = (board.targets.lost.len() / LOST_PER_INTERVAL).max(1);
            let deadline = now.after(MAX_ROUND_INTERVAL * intervals as u32);
            self.observed_at = now;
            self.observe_at = observe(&BoardView { board, now }).unwrap_or(deadline).min(deadline);
        }
        has_events
    }

    /// Tells the board if the manager has been asleep since the previous round. Also call this for a
    /// round that is left out on purpose, so that the gap is not mistaken for sleep.
    pub fn detect_sleep(&mut self, board: &mut Board, now: Wall) {
        let has_paused = self.previous.replace(now).is_some_and(|at| now.since(at) >= PAUSE_MIN);
        // A rehearsal skips idle rounds.
        if has_paused && !board.agents.is_rehearsal {
            board.agents.wake(now);
        }
    }

    /// Returns how long to wait before the next evaluation round, unless new input triggers one
    /// sooner.
    pub fn time_until_next(&self, now: Wall) -> Duration {
        MAX_ROUND_INTERVAL.min(self.observe_at.since(now))
    }
}
