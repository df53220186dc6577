//! Extra probes, which help to distinguish a target's failure from a failure of the agent's network.

use std::time::Duration;

use super::{Job, RECHECK_TAKES, Schedule};
use crate::model::Mono;

/// The maximum delay before an extra probe that tests whether the agent's own network works.
pub(super) const CROSS_CHECK_WITHIN: Duration = Duration::from_secs(2);
/// Minimum time between cross-checks, which are extra probes that test whether the agent's own
/// network works. The limit is the same no matter how many targets are unresponsive.
const CROSS_CHECK_SPACING: Duration = Duration::from_millis(200);

impl Schedule {
    /// Brings a target's next probe forward to `at`, unless the extra connection could trigger a
    /// rate limit on its port.
    pub fn bring_forward(&mut self, index: usize, at: Mono) {
        let Some(slot) = &mut self.slots[index] else {
            return;
        };
        if slot.is_waiting || slot.due.is_none_or(|due| due <= at) {
            return;
        }
        if slot.port.is_none_or(|port| self.ports.try_spend(port, at)) {
            slot.has_turn = slot.is_backing_off;
            self.set_due(index, at);
        }
    }

    /// Puts a `job` back if it is an extra probe that would start before `free_at`, and returns whether it
    /// has. Regular probes never wait.
    pub fn postpone_extra(&mut self, job: &Job, free_at: Mono) -> bool {
        let Some(slot) = &self.slots[job.slot] else { return false };
        let tick = slot.next_tick(job.due.before(Duration::from_micros(1)));
        let waits = job.due < tick && job.due.max(job.started) < free_at;
        if waits {
            // A later probe might still be running at the tick.
            self.set_due(
                job.slot,
                if free_at.after(RECHECK_TAKES) < tick { free_at } else { tick },
            );
        }
        waits
    }

    /// Resumes the probes that were slowed down because an outage of the line, which began at
    /// `since` and has now ended, looked like a rate limit. Their targets would otherwise seem to
    /// stay down.
    pub fn resume_after_outage(&mut self, since: Mono, now: Mono) {
        let ports = self.ports.end_pacing_since(since);
        for index in 0..self.slots.len() {
            let Some(slot) = &self.slots[index] else { continue };
            let was_paced = slot.port.is_some_and(|port| ports.contains(&port.id));
            if was_paced && !slot.is_waiting && slot.due.is_some_and(|due| due > now) {
                self.set_due(index, now);
            }
        }
    }

    /// Probes a target ahead of schedule as a cross-check: if it responds, the agent's network works.
    /// Does nothing if the target's next probe is due soon anyway.
    pub fn cross_check(&mut self, index: usize, now: Mono) {
        let soon = now.after(CROSS_CHECK_WITHIN);
        let at = self.others_at.max(now);
        let due = self.slots[index].as_ref().and_then(|slot| slot.due);
        if at < soon && due.is_some_and(|due| due > soon) {
            self.bring_forward(index, at);
            self.others_at = at.after(CROSS_CHECK_SPACING);
        }
    }
}
