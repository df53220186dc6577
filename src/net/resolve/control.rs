//! Follows whether the resolver works while other lookups fail.
//!
//! A broken domain gets errors or no reply, and so does every name if the resolver or the line is
//! dead. Lookups of random names, which no cache holds, tell those apart.

use std::ops::Range;
use std::time::Duration;

use crate::model::Mono;

/// The shortest pause between two lookups of an unrelated name.
const PAUSE: Duration = Duration::from_secs(5);
/// The longest time between two answers that show the resolver to have worked in between.
const GAP_MAX: Duration = Duration::from_secs(30);

/// The outcome of the lookups of random names.
#[derive(Debug, Default)]
pub(super) struct Control {
    is_pending: bool,
    finished_at: Option<Mono>,
    /// The period of the latest series of answers, or `None` if the latest lookup got none.
    pub answered: Option<Range<Mono>>,
}

impl Control {
    /// Records the start of a lookup and returns `true`, if one is due.
    pub fn begin_if_due(&mut self, now: Mono) -> bool {
        let is_due = !self.is_pending && self.finished_at.is_none_or(|at| now.since(at) >= PAUSE);
        self.is_pending |= is_due;
        is_due
    }

    pub fn finish(&mut self, is_answered: bool, now: Mono) {
        let series = self.answered.take().filter(|it| now.since(it.end) <= GAP_MAX);
        self.answered = is_answered.then_some(series.map_or(now, |it| it.start)..now);
        self.finished_at = Some(now);
        self.is_pending = false;
    }

    /// Returns whether the latest lookup got no answer.
    pub fn has_failed(&self) -> bool {
        self.finished_at.is_some() && self.answered.is_none()
    }
}
