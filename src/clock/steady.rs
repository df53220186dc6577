//! Wall time that does not jump when the host's clock is set.
//!
//! Pure: what the clocks say comes in. It follows the host's wall clock. When that jumps
//! against the monotonic one, this time goes on from where it was, and takes the new one over
//! once that has held for a while: a clock that was just set may be set wrong.

use std::fmt;
use std::time::Duration;

use crate::model::{Mono, Wall};
use crate::units::age_text;

/// Beyond this, a difference is a jump, in milliseconds. Less is a clock that is adjusted.
const JUMP_MS: u64 = 500;
/// How long a new time has to hold before it is taken over.
pub const HELD: Duration = Duration::from_secs(300);
/// A clock that stands before 2025 was never set.
pub const NEVER_SET: Wall = Wall(1_735_689_600_000);
/// How far a clock may stand behind what was written down before, and still be right.
const BEHIND_MAX: Duration = Duration::from_secs(60);
/// The host has slept when its time since boot is ahead by so much, in milliseconds.
const SLEPT_MS_MIN: u64 = 2_000;

/// What the host's clocks say at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Reading {
    pub wall: Wall,
    pub mono: Mono,
    /// How much longer the host is up than `mono` has counted, in milliseconds: that clock
    /// may stand still while the host sleeps.
    pub slept_ms: u64,
}

impl Reading {
    /// The wall time at monotonic time 0, in milliseconds.
    fn zero_ms(&self) -> i64 {
        signed(self.wall.0) - signed(self.mono.0 / 1000)
    }
}

#[derive(Debug)]
pub struct Steady {
    /// This time at monotonic time 0, in milliseconds.
    zero_ms: i64,
    /// The host's clock was not set yet; it is once it has reached this.
    unset_until: Option<Wall>,
    /// What the host's clock says instead, as [`Reading::zero_ms`], and since when.
    doubted: Option<(i64, Mono)>,
    slept_ms: u64,
    /// The latest time that [`Steady::now`] gave.
    latest: Wall,
}

/// What came of a look at the host's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockChange {
    /// It is off by so many milliseconds from now on, and is ignored.
    Jumped(i64),
    /// It is back where it was.
    Back,
    /// It is used again: this time has moved by so many milliseconds.
    Set(i64),
}

impl Steady {
    /// Begins with what the clocks say. `past` is when its owner last wrote something down:
    /// a clock that stands far behind that will be set soon, and time goes on from there.
    pub fn new(at: Reading, past: Wall) -> Steady {
        let earliest = past.max(NEVER_SET);
        let is_unset = at.wall.after(BEHIND_MAX) < earliest;
        let wall = if is_unset { at.wall.max(past) } else { at.wall };
        Steady {
            zero_ms: Reading { wall, ..at }.zero_ms(),
            unset_until: is_unset.then_some(earliest),
            doubted: None,
            slept_ms: at.slept_ms,
            latest: Wall(0),
        }
    }

    /// The time now. It stands still while the host's clock is adjusted back by less than a jump, so that what
    /// was ended is over.
    pub fn now(&mut self, mono: Mono) -> Wall {
        self.latest = self.latest.max(self.at(mono));
        self.latest
    }

    /// The time at any moment.
    pub fn at(&self, mono: Mono) -> Wall {
        let ms = self.zero_ms.saturating_add(signed(mono.0 / 1000));
        Wall(u64::try_from(ms).unwrap_or(0))
    }

    /// Compares itself with the host's clock; to be called every second or so.
    pub fn look(&mut self, at: Reading) -> Option<ClockChange> {
        let slept_ms = at.slept_ms.saturating_sub(self.slept_ms);
        if slept_ms >= SLEPT_MS_MIN {
            // That time has passed, though the monotonic clock did not count it.
            self.slept_ms = at.slept_ms;
            self.zero_ms = self.zero_ms.saturating_add(signed(slept_ms));
        }
        let zero_ms = at.zero_ms();
        let is_first = self.unset_until.is_some_and(|until| at.wall >= until);
        if is_first {
            self.unset_until = None;
        }
        let by_ms = zero_ms - self.zero_ms;
        if by_ms.unsigned_abs() <= JUMP_MS {
            self.zero_ms = zero_ms;
            return self.doubted.take().map(|_| ClockChange::Back);
        }
        let same = |(known, _): &(i64, Mono)| known.abs_diff(zero_ms) <= JUMP_MS;
        let since = self.doubted.filter(same).map_or(at.mono, |(_, since)| since);
        let has_held = at.mono.since(since) >= HELD && at.wall >= NEVER_SET;
        if is_first || has_held {
            (self.zero_ms, self.doubted, self.latest) = (zero_ms, None, Wall(0));
            return Some(ClockChange::Set(by_ms));
        }
        let was_told = self.doubted.replace((zero_ms, since)).is_some();
        (!was_told).then_some(ClockChange::Jumped(by_ms))
    }
}

fn signed(ms: u64) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX / 4)
}

impl fmt::Display for ClockChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let long = |ms: i64| age_text(Duration::from_millis(ms.unsigned_abs()));
        match *self {
            ClockChange::Jumped(ms) => {
                let (long, way) = (long(ms), if ms < 0 { "behind" } else { "ahead" });
                write!(f, "this host's clock is {long} {way}, and is ignored for now")
            }
            ClockChange::Back => f.write_str("this host's clock is right again"),
            ClockChange::Set(ms) => {
                let (long, way) = (long(ms), if ms < 0 { "back" } else { "forward" });
                write!(f, "this host's clock is used again: time moves {long} {way}")
            }
        }
    }
}

#[cfg(test)]
mod tests;
