//! Moves stored timestamps along with a step of the manager's clock, so that elapsed times stay
//! correct.

use crate::model::Wall;

#[derive(Debug, Clone, Copy)]
pub(super) struct ClockStep {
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

    /// Shifts those of `times` that the step affects. Zero, which means "never", stays.
    pub fn shift<'t>(self, times: impl IntoIterator<Item = &'t mut Wall>) {
        for time in times {
            if *time >= self.since && *time > Wall(0) {
                *time = time.offset_by(self.by_ms);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_backward_step_moves_times_from_before_the_start() {
        for (by_ms, expected) in [(7, [0, 50, 107]), (-7, [0, 43, 93])] {
            let mut times = [0, 50, 100].map(Wall);
            ClockStep::new(by_ms, Wall(100)).shift(&mut times);
            assert_eq!(times, expected.map(Wall));
        }
    }
}
