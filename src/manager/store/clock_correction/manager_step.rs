//! Decides which of an agent's results move when the manager's clock is stepped.
//!
//! If the clock was wrong, so are the offsets that were measured with it. If it has only missed some time,
//! as in a paused virtual machine, they are right. The step looks the same in both cases, so a clock that
//! has gone uncorrected for a day is taken to have been right, unless it was obviously unset.
//!
//! The agent's own clock is a witness. An offset that the step cancels was measured while the manager's
//! clock was wrong, such as between the end of the pause and the step. It moves if it is new.

use super::{diff_ms, is_near, signed};
use crate::manager::evaluate::clock_step::{ClockAge, ClockStep, TRUSTED_AFTER, Times};
use crate::manager::store::agent_state::{AgentState, ClockSetting};
use crate::model::{Epoch, Wall, millis};
use crate::sys::clock::steady::NEVER_SET;

impl ClockSetting {
    fn is_open(&self) -> bool {
        self.ahead_ms.is_some() && self.is_settled.is_none()
    }

    /// Returns the time of the first record on the manager's clock, if it was measured.
    fn began_ms(&self) -> Option<i64> {
        self.first_record_ms(self.booted_ms()?)
    }

    fn is_old(&self, now_ms: i64) -> bool {
        self.began_ms().is_none_or(|ms| now_ms.saturating_sub(ms) >= signed(millis(TRUSTED_AFTER)))
    }

    fn was_measured_by_unset_clock(&self) -> bool {
        self.began_ms().is_some_and(|ms| ms < signed(NEVER_SET.0))
    }

    fn is_cancelled_by(&self, step_ms: i64) -> bool {
        self.ahead_ms.is_some_and(|ms| is_near(ms, step_ms))
    }
}

impl AgentState {
    /// Follows a `step` of the manager's clock, which now shows `now`. The disconnections move only if the
    /// results do, because reports show them side by side.
    pub(crate) fn follow_clock_step(&mut self, step: ClockStep, age: ClockAge, now: Wall) {
        let stepped_at = now.offset_by(step.by_ms.saturating_neg());
        if self.move_offsets(step.by_ms, age, diff_ms(stepped_at, Wall(0))) {
            let oldest =
                if age == ClockAge::Unset { Wall(0) } else { stepped_at.before(TRUSTED_AFTER) };
            let step = ClockStep { since: step.since.max(oldest), ..step };
            // One that began too early to move doesn't change its length either.
            for away in self.away.iter_mut().filter(|away| away.heard >= oldest) {
                away.shift(step);
            }
        }
        if let Some(ongoing) = self.away.last_mut().filter(|away| away.until.is_none()) {
            ongoing.heard = ongoing.heard.min(now);
            ongoing.from = ongoing.from.min(now);
        }
    }

    /// Follows a step by `by_ms` of a clock that showed `stepped_at_ms`. Returns whether that clock is taken
    /// to have been wrong.
    pub(super) fn move_offsets(&mut self, by_ms: i64, age: ClockAge, stepped_at_ms: i64) -> bool {
        if let Some(offset_ms) = &mut self.clock_offset_ms {
            *offset_ms = offset_ms.saturating_sub(by_ms);
        }
        // Don't adjust the measurements if no keepalive has arrived since the manager restarted.
        // They date from before the restart, and `reconcile_after_restart` will decide whether they
        // need correcting.
        if !self.has_compared {
            return age != ClockAge::Trusted;
        }
        for (_, booted_ms) in &mut self.boots {
            *booted_ms = booted_ms.saturating_add(by_ms);
        }

        let was_wrong = self.was_clock_wrong(by_ms, age, stepped_at_ms);
        // A small step only corrects drift, so the offsets were right when they were measured.
        if is_near(by_ms, 0) {
            return was_wrong;
        }
        for set in self.clock_sets.iter_mut().filter(|set| set.is_open()) {
            let is_misdated = set.was_measured_by_unset_clock()
                || (set.is_cancelled_by(by_ms) && !set.is_old(stepped_at_ms));
            if was_wrong || is_misdated {
                set.ahead_ms = set.ahead_ms.map(|ms| ms.saturating_sub(by_ms));
            } else {
                set.is_settled = Some(true);
            }
        }
        self.has_earlier_offsets &= was_wrong;
        was_wrong
    }

    fn was_clock_wrong(&self, by_ms: i64, age: ClockAge, stepped_at_ms: i64) -> bool {
        let mut old = self.clock_sets.iter().filter(|set| {
            set.is_open() && set.is_old(stepped_at_ms) && !set.was_measured_by_unset_clock()
        });
        match age {
            ClockAge::Trusted => false,
            // The clock is older than the process.
            _ if self.has_earlier_offsets => old.next().is_none(),
            ClockAge::Unset => true,
            // Old results came as a backlog, and move only back to the times that their agent gave them.
            ClockAge::Recent => old.all(|set| set.is_cancelled_by(by_ms)),
        }
    }

    /// Applies the latest offset to the records of `epoch` from `seq` on, as the next keepalive would.
    pub(crate) fn apply_latest_offset(&mut self, epoch: Epoch, seq: u64) {
        let Some((boot, booted_ms)) = self.boots.last().cloned().filter(|_| self.has_compared)
        else {
            return;
        };
        let measured = ClockSetting {
            epoch,
            boot,
            base_ms: booted_ms.saturating_add(self.clock_offset_ms.unwrap_or(0)),
            up_ms: self.compared_up_ms.map(|ms| (ms, ms)),
            ahead_ms: self.clock_offset_ms,
            ..ClockSetting::default()
        };
        self.record_measurement(measured, seq);
    }
}
