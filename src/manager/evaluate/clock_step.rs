//! Moves the timestamps in memory along with a step of the manager's clock, so that elapsed times
//! stay correct.
//!
//! A [`ClockStep`] visits every value that implements [`Times`]. Structs implement that with
//! `times!`, which doesn't compile until each field is listed as moving or as staying.
//!
//! Stored results are another matter. A step doesn't say whether the clock was wrong before, or has only
//! missed some time, as in a paused virtual machine. Whether they move depends on the [`ClockAge`].

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use crate::base::units::Cidr;
use crate::model::alert::{Condition, Subject, TimedCondition};
use crate::model::heartbeat::JobRun;
use crate::model::line::{LineAddresses, LineQuality};
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};

#[derive(Debug, Clone, Copy)]
pub struct ClockStep {
    /// The earliest timestamp that the step affects.
    pub since: Wall,
    pub by_ms: i64,
}

impl ClockStep {
    /// Describes a step by `by_ms` of the clock of a manager that started at `started_at`.
    ///
    /// A forward step doesn't affect timestamps from before the start. Such a step is typical of a
    /// host without a real-time clock, which boots with its clock in the past and then corrects it.
    /// The timestamps saved before the reboot are already correct.
    pub fn new(by_ms: i64, started_at: Wall) -> ClockStep {
        ClockStep { since: if by_ms > 0 { started_at } else { Wall(0) }, by_ms }
    }
}

/// A clock that has run this long without a correction is taken to have been right.
pub const TRUSTED_AFTER: Duration = Duration::from_hours(24);

/// How long the running manager's clock had gone uncorrected before a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockAge {
    /// It was obviously never set.
    Unset,
    /// Less than [`TRUSTED_AFTER`].
    Recent,
    Trusted,
}

impl ClockAge {
    pub fn new(set_at: Option<Wall>, now: Wall) -> ClockAge {
        match set_at {
            None => ClockAge::Unset,
            Some(at) if now.since(at) < TRUSTED_AFTER => ClockAge::Recent,
            Some(_) => ClockAge::Trusted,
        }
    }
}

/// A value that may contain times on the manager's clock.
pub trait Times {
    /// Moves those of its times that `step` affects.
    fn shift(&mut self, step: ClockStep);
}

/// Implements [`Times`] for a struct. The fields before the semicolon move. Those after it stay,
/// because they have no times, have times on another clock, or are recomputed after a step.
macro_rules! times {
    ($type:ty $(: $($moved:tt),* $(; $($kept:ident),*)?)?) => {
        impl $crate::manager::evaluate::clock_step::Times for $type {
            fn shift(&mut self, _step: $crate::manager::evaluate::clock_step::ClockStep) {
                $(
                    let Self { $($moved: _,)* $($($kept: _,)*)? } = self;
                    $($crate::manager::evaluate::clock_step::Times::shift(&mut self.$moved, _step);)*
                )?
            }
        }
    };
}

times!(Span: from, until);
times!(JobRun: at; has_failed);

// These have no times on the manager's clock, but are paired with one.
times!(String);
times!(Name);
times!(Subject);
times!(Cidr);
times!(LineAddresses);
times!(LineQuality);

impl Times for Wall {
    fn shift(&mut self, step: ClockStep) {
        // The two ends of the range stand for "never" and "ongoing".
        if *self >= step.since && Wall(0) < *self && *self < Wall::LAST {
            *self = self.offset_by(step.by_ms);
        }
    }
}

impl Times for TimedCondition {
    fn shift(&mut self, step: ClockStep) {
        // A warning is dated by the certificate's expiry, and a later date would be a new warning.
        if self.condition != Condition::Certificate {
            self.since.shift(step);
        }
    }
}

impl<A: Times, B: Times> Times for (A, B) {
    fn shift(&mut self, step: ClockStep) {
        self.0.shift(step);
        self.1.shift(step);
    }
}

/// Implements [`Times`] for collections of `T`.
macro_rules! collections {
    ($($type:ty),*) => {$(
        impl<T: Times> Times for $type {
            fn shift(&mut self, step: ClockStep) {
                self.iter_mut().for_each(|item| item.shift(step));
            }
        }
    )*};
}

collections!(Option<T>, [T; 3], Vec<T>, VecDeque<T>);

impl<K, T: Times> Times for BTreeMap<K, T> {
    fn shift(&mut self, step: ClockStep) {
        self.values_mut().for_each(|item| item.shift(step));
    }
}

impl<T: Times> Times for Box<T> {
    fn shift(&mut self, step: ClockStep) {
        T::shift(self, step);
    }
}

impl<T: Times + Clone> Times for Arc<T> {
    fn shift(&mut self, step: ClockStep) {
        Arc::make_mut(self).shift(step);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_is_trusted_after_a_day_unless_it_is_unset() {
        let ages = [None, Some(6), Some(5)].map(|at| ClockAge::new(at.map(Wall), Wall(86_400_005)));
        assert_eq!(ages, [ClockAge::Unset, ClockAge::Recent, ClockAge::Trusted]);
    }

    #[test]
    fn only_a_backward_step_moves_times_from_before_the_start() {
        for (by_ms, expected) in [(7, [0, 50, 107, u64::MAX]), (-7, [0, 43, 93, u64::MAX])] {
            let mut times = [0, 50, 100, u64::MAX].map(Wall).to_vec();
            times.shift(ClockStep::new(by_ms, Wall(100)));
            assert_eq!(times, expected.map(Wall));
        }
    }
}
