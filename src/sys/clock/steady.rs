//! A wall clock that ignores sudden jumps of the host's clock.
//!
//! [`SteadyClock`] normally follows the host's wall clock. A jump relative to the monotonic clock
//! may be a mistake, so `SteadyClock` continues from its previous time. It adopts the new time only
//! once the host's clock has been stable for [`STEP_SETTLE_TIME`]. The caller supplies all clock
//! readings.

use std::fmt;
use std::time::Duration;

use crate::base::units::format_age;
use crate::model::{Mono, Wall};

/// A shift of the wall clock by more than this many milliseconds counts as a jump. Smaller shifts
/// are routine adjustments.
const JUMP_MS: u64 = 500;
/// How long the host's clock must be stable after a jump before the new time is trusted.
pub const STEP_SETTLE_TIME: Duration = Duration::from_mins(5);
/// The start of 2025. If a clock shows an earlier time, it is assumed that the clock was never set.
pub const NEVER_SET: Wall = Wall(1_735_689_600_000);
/// At startup, the host's clock is trusted only if it is at most this far behind the last saved
/// timestamp.
const BEHIND_MAX: Duration = Duration::from_mins(1);
/// The minimum increase in [`Reading::slept_ms`] that counts as the host having been suspended.
const SLEPT_MS_MIN: u64 = 2_000;

/// A simultaneous reading of the host's clocks.
#[derive(Debug, Clone, Copy)]
pub struct Reading {
    pub wall: Wall,
    pub mono: Mono,
    /// Time that the host spent suspended and that `mono` did not count, in milliseconds.
    pub slept_ms: u64,
}

impl Reading {
    /// Returns the wall time that corresponds to monotonic time 0, in milliseconds.
    fn zero_ms(&self) -> i64 {
        signed(self.wall.0) - signed(self.mono.0 / 1000)
    }
}

/// A wall clock that is derived from the monotonic clock and an offset.
#[derive(Debug)]
pub struct SteadyClock {
    /// The wall time that corresponds to a monotonic clock reading of 0, in Unix milliseconds.
    zero_ms: i64,
    /// The time that the host's clock must reach before it is trusted. This is `None` unless that
    /// clock appears never to have been set.
    unset_until: Option<Wall>,
    /// A jump in the host's clock that has not been applied to the steady clock yet. Holds the new
    /// offset of the host's wall clock from its monotonic clock ([`Reading::zero_ms`]), and the
    /// time at which the jump was first seen.
    pending_step: Option<(i64, Mono)>,
    slept_ms: u64,
    /// See [`SteadyClock::set_at`].
    set_at: Option<Wall>,
    /// The latest time that [`SteadyClock::now`] has returned.
    latest: Wall,
}

/// An event that `SteadyClock` reports when it diverges from or rejoins the host's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockChange {
    /// The host's clock jumped by this many milliseconds. The steady clock ignores the jump for
    /// now.
    Jumped(i64),
    /// The host's clock agrees with the steady clock again.
    Back,
    /// The steady clock was set to the host's time. The value is the size of the adjustment in
    /// milliseconds, and is negative if the clock moved back.
    Set(i64),
}

impl SteadyClock {
    /// Creates a clock from a first reading.
    ///
    /// `last_saved` is the latest timestamp that the caller has persisted. If the host's clock is
    /// far behind that timestamp, it is assumed not to be set yet, and time continues from
    /// `last_saved`.
    pub fn new(reading: Reading, last_saved: Wall) -> SteadyClock {
        let earliest = last_saved.max(NEVER_SET);
        let is_unset = reading.wall.after(BEHIND_MAX) < earliest;
        let wall = if is_unset { reading.wall.max(last_saved) } else { reading.wall };
        SteadyClock {
            zero_ms: Reading { wall, ..reading }.zero_ms(),
            unset_until: is_unset.then_some(earliest),
            pending_step: None,
            slept_ms: reading.slept_ms,
            set_at: (!is_unset).then_some(wall),
            latest: Wall(0),
        }
    }

    /// Returns the current time.
    ///
    /// If the host's clock is adjusted backwards slightly, the returned time stands still instead
    /// of decreasing, so that an expired deadline stays expired.
    pub fn now(&mut self, mono: Mono) -> Wall {
        self.latest = self.latest.max(self.at(mono));
        self.latest
    }

    /// Returns when this clock was created or last stepped, or `None` while it is obviously unset.
    pub fn set_at(&self) -> Option<Wall> {
        self.set_at
    }

    /// Converts a monotonic time to this clock's wall time.
    pub fn at(&self, mono: Mono) -> Wall {
        let ms = self.zero_ms.saturating_add(signed(mono.0 / 1000));
        Wall(u64::try_from(ms).unwrap_or(0))
    }

    /// Updates this clock from a reading of the host's clocks. Call it about once per second.
    ///
    /// Returns a `ClockChange` if this clock has just diverged from the host's clock or rejoined
    /// it.
    pub fn update(&mut self, reading: Reading) -> Option<ClockChange> {
        let slept_ms = reading.slept_ms.saturating_sub(self.slept_ms);
        if slept_ms >= SLEPT_MS_MIN {
            // Account for the time spent suspended, which the monotonic clock did not count.
            self.slept_ms = reading.slept_ms;
            self.zero_ms = self.zero_ms.saturating_add(signed(slept_ms));
        }
        let zero_ms = reading.zero_ms();
        let was_just_set = self.unset_until.is_some_and(|until| reading.wall >= until);
        if was_just_set {
            self.unset_until = None;
            self.set_at = Some(reading.wall);
        }
        let step_ms = zero_ms - self.zero_ms;
        if step_ms.unsigned_abs() <= JUMP_MS {
            self.zero_ms = zero_ms;
            return self.pending_step.take().map(|_| ClockChange::Back);
        }
        // A jump is accepted once the clock has been stable for `STEP_SETTLE_TIME`. Restart that
        // wait if the clock has jumped again.
        let stable_since = match self.pending_step {
            Some((pending_ms, since)) if pending_ms.abs_diff(zero_ms) <= JUMP_MS => since,
            _ => reading.mono,
        };
        let has_settled =
            reading.mono.since(stable_since) >= STEP_SETTLE_TIME && reading.wall >= NEVER_SET;
        if was_just_set || has_settled {
            self.zero_ms = zero_ms;
            self.pending_step = None;
            self.set_at = Some(reading.wall);
            // Forget the latest returned time, so that `now` can follow a step backwards.
            self.latest = Wall(0);
            return Some(ClockChange::Set(step_ms));
        }
        let already_reported = self.pending_step.is_some();
        self.pending_step = Some((zero_ms, stable_since));
        if already_reported { None } else { Some(ClockChange::Jumped(step_ms)) }
    }
}

fn signed(ms: u64) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX / 4)
}

impl fmt::Display for ClockChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            ClockChange::Jumped(ms) => {
                let amount = format_age(Duration::from_millis(ms.unsigned_abs()));
                let direction = if ms < 0 { "behind" } else { "ahead" };
                write!(f, "this host's clock is {amount} {direction}, and is ignored for now")
            }
            ClockChange::Back => f.write_str("this host's clock is correct again"),
            ClockChange::Set(ms) => {
                let amount = format_age(Duration::from_millis(ms.unsigned_abs()));
                let direction = if ms < 0 { "back" } else { "forward" };
                write!(f, "this host's clock is used again: time moves {amount} {direction}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The wall time at which the tests begin, and a day, in milliseconds.
    const T0: u64 = 1_800_000_000_000;
    const DAY: i64 = 86_400_000;

    fn reading(second: u64, wall: u64, slept_ms: u64) -> Reading {
        Reading { wall: Wall(wall), mono: Mono(second * 1_000_000), slept_ms }
    }

    /// Looks at the host's clock every second. Each entry of `steps` says from which second on that
    /// clock is off, and by how many milliseconds. Returns each change with its second, and by how much
    /// the steady time is off at the end.
    fn play(past: u64, steps: &[(u64, i64)], lasts: u64) -> (Vec<(u64, ClockChange)>, i64) {
        let wall = |second: u64| {
            let off = steps.iter().rev().find(|(from, _)| *from <= second);
            (T0 + second * 1000).saturating_add_signed(off.map_or(0, |(_, off)| *off))
        };
        let mut steady = SteadyClock::new(reading(0, wall(0), 0), Wall(past));
        let look = |second| Some((second, steady.update(reading(second, wall(second), 0))?));
        let changes = (1..=lasts).filter_map(look).collect();
        let right = T0 + lasts * 1000;
        let off = steady.at(Mono(lasts * 1_000_000)).0 as i64 - right as i64;
        (changes, off)
    }

    #[test]
    fn a_clock_jump_is_adopted_after_five_minutes() {
        use ClockChange::{Back, Jumped, Set};
        let since_1970 = T0 as i64;
        let hour = 3_600_000;
        for (what, past, steps, lasts, changes, off) in [
            ("nothing", T0, &[(0, 0)][..], 900, vec![], 0),
            ("adjusted", T0, &[(0, 0), (5, 400), (9, 800)], 900, vec![], 800),
            (
                "70 s ahead by 40 days",
                T0,
                &[(0, 0), (10, 40 * DAY), (80, 0)],
                900,
                vec![(10, Jumped(40 * DAY)), (80, Back)],
                0,
            ),
            (
                "set for good",
                T0,
                &[(0, 0), (10, -hour)],
                900,
                vec![(10, Jumped(-hour)), (310, Set(-hour))],
                -hour,
            ),
            (
                "another time each minute: reported once",
                T0,
                &[(0, 0), (60, hour), (120, -hour), (180, 2 * hour), (240, 0)],
                900,
                vec![(60, Jumped(hour)), (240, Back)],
                0,
            ),
            (
                "1970 for good: it was never set",
                T0,
                &[(0, 0), (10, -since_1970)],
                900,
                vec![(10, Jumped(-since_1970))],
                0,
            ),
            (
                "started in 1970, after it had run a day ago",
                T0 - DAY as u64,
                &[(0, -since_1970), (50, 0)],
                900,
                vec![(1, Jumped(DAY - since_1970)), (50, Set(DAY))],
                0,
            ),
            (
                "started in 1970 for the first time",
                0,
                &[(0, -since_1970), (50, 0)],
                900,
                vec![(50, Set(since_1970))],
                0,
            ),
            (
                "started with a clock that is an hour before the last write, and set 10 minutes later",
                T0 - DAY as u64,
                &[(0, -DAY - hour), (600, 0)],
                900,
                vec![(1, Jumped(-hour)), (301, Set(-hour)), (600, Set(DAY + hour))],
                0,
            ),
            ("a little behind", T0 + 9_000, &[(0, 0)], 900, vec![], 0),
        ] {
            assert_eq!(play(past, steps, lasts), (changes, off), "{what}");
        }
    }

    #[test]
    fn time_passes_while_the_host_sleeps() {
        let mut steady = SteadyClock::new(reading(0, T0, 40), Wall(T0));
        let woke = reading(5, T0 + 5_000 + 3_600_000, 3_600_050);
        assert_eq!(steady.update(woke), None);
        assert_eq!(steady.at(woke.mono), woke.wall);
    }

    /// Otherwise what has just ended would go on for a moment.
    #[test]
    fn time_never_goes_back_unless_it_says_so() {
        let mut steady = SteadyClock::new(reading(0, T0, 0), Wall(T0));
        let second = |no: u64| Mono(no * 1_000_000);
        assert_eq!(steady.now(second(1)), Wall(T0 + 1_000));
        assert_eq!(steady.update(reading(1, T0 + 700, 0)), None);
        assert_eq!(steady.now(second(1)), Wall(T0 + 1_000));
        assert_eq!(steady.now(second(2)), Wall(T0 + 1_700));
        for no in 2..400 {
            steady.update(reading(no, T0 + no * 1_000 - 90_000, 0));
        }
        assert_eq!(steady.now(second(400)), Wall(T0 + 310_000));
    }

    #[test]
    fn clock_changes_are_described_in_words() {
        for (change, text) in [
            (
                ClockChange::Jumped(40 * DAY),
                "this host's clock is 40d ahead, and is ignored for now",
            ),
            (ClockChange::Back, "this host's clock is correct again"),
            (ClockChange::Set(-10_000), "this host's clock is used again: time moves 10s back"),
        ] {
            assert_eq!(change.to_string(), text);
        }
    }
}
