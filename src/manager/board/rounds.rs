//! The rounds of the judge. In each, the board works out what has changed, and the receivers of alerts look at it.
//!
//! Pure. A running manager, a rehearsal and a simulated fleet have the same rounds.

use std::time::Duration;

use super::{Board, Look};
use crate::manager::silences::Muted;
use crate::model::Wall;

/// Least and longest time between two rounds.
pub const GAP: Duration = Duration::from_millis(100);
pub const EVERY: Duration = Duration::from_secs(1);
/// A longer time between two rounds means that the manager's host was asleep or paused.
const PAUSE_MIN: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub struct Rounds {
    /// When receivers look again though nothing has happened.
    observe_at: Wall,
    /// When the previous round took place.
    previous: Option<Wall>,
}

impl Rounds {
    /// One round. `observe` has all receivers look at the board, and returns until when the first of them waits.
    /// Returns whether there are new events.
    pub fn turn(
        &mut self,
        board: &mut Board,
        muted: &Muted<'_>,
        now: Wall,
        observe: impl FnOnce(&Look<'_>) -> Option<Wall>,
    ) -> bool {
        let was_paused = self.previous.replace(now).is_some_and(|at| now.since(at) >= PAUSE_MIN);
        // A rehearsal skips the rounds in which nothing can happen.
        if was_paused && !board.is_rehearsal {
            board.wake(now);
        }
        let has_events = board.settle(now, muted);
        let latest = now.after(EVERY);
        let was_set_back = latest < self.observe_at;
        if has_events || now >= self.observe_at || was_set_back {
            self.observe_at = observe(&Look { board, now }).unwrap_or(latest).min(latest);
        }
        has_events
    }

    /// How long to rest if nothing comes.
    pub fn rest(&self, now: Wall) -> Duration {
        EVERY.min(self.observe_at.since(now))
    }
}
