//! Schedules a task that runs on request, but not too often.

use std::time::Duration;

use crate::model::Mono;

#[derive(Debug, Default)]
pub(super) struct Throttled {
    due: Option<Mono>,
    not_before: Mono,
}

impl Throttled {
    /// Returns when the task has to run, or `None` if it hasn't been requested.
    pub fn due(&self) -> Option<Mono> {
        self.due
    }

    /// Requests a run as soon as the spacing allows.
    pub fn request(&mut self) {
        self.due = Some(self.not_before);
    }

    /// Replaces any request with one for the time `due`, or with none.
    pub fn reschedule(&mut self, due: Option<Mono>) {
        self.due = due;
    }

    /// Returns whether the task has to run now. If so, it won't run again within `spacing`.
    pub fn take(&mut self, spacing: Duration, now: Mono) -> bool {
        let is_due = self.due.is_some_and(|due| due <= now);
        if is_due {
            self.due = None;
            self.not_before = now.after(spacing);
        }
        is_due
    }
}
