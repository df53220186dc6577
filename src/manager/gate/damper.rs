//! Damps the messages about trouble that keeps coming back. Pages and reports have every episode.
//!
//! Such trouble is chronic, and its recovery waits until it has really stopped. A line that is poor
//! every evening therefore causes three messages, and a fourth once that is over.

use super::delays::{CHRONIC, POOR_LINE};
use crate::base::json::object_fields;
use crate::model::Wall;

/// An alert about a poor line or an unstable subject, which stays open between episodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Damper {
    /// When the trouble began, while its alert is open.
    pub open_since: Option<Wall>,
    /// When a symptom was last seen while the alert was open.
    pub seen_at: Option<Wall>,
    pub is_chronic: bool,
}

times!(Damper: open_since, seen_at; is_chronic);

object_fields!(Damper: open_since, seen_at, is_chronic or false);

impl Damper {
    /// Opens the alert for a symptom that is present and began at `since`, unless it is open already.
    pub fn open(&mut self, since: Wall) {
        if self.open_since.is_none() {
            self.open_since = Some(since);
            self.is_chronic = self.seen_at.is_some_and(|at| since.since(at) < CHRONIC);
        }
    }

    /// Gives way to a severe alert that began at `since`, unless the trouble is chronic. A symptom that
    /// outlasts that alert is no relapse.
    pub fn supersede(&mut self, since: Wall) {
        self.open(since);
        if !self.is_chronic {
            *self = Damper::default();
        }
    }

    /// Keeps an open alert open for a symptom that was seen at that time.
    pub fn prolong(&mut self, seen_at: Wall) {
        if self.open_since.is_some() {
            self.seen_at = self.seen_at.max(Some(seen_at));
        }
    }

    /// Returns when the all-clear is due. The line must also have been measured for a while since the
    /// site last `recovered_at`, because an outage is not quiet.
    pub(super) fn quiet_at(&self, recovered_at: Option<Wall>) -> Option<Wall> {
        let wait = if self.is_chronic { CHRONIC } else { POOR_LINE };
        let quiet_at = self.seen_at.map(|at| at.after(wait));
        quiet_at.max(recovered_at.map(|at| at.after(POOR_LINE)))
    }

    /// Closes the alert if its all-clear is due.
    pub fn close_if_quiet(&mut self, recovered_at: Option<Wall>, now: Wall) {
        if self.quiet_at(recovered_at) <= Some(now) {
            self.open_since = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the hours of the messages about a line that is poor in each of `poor_hours`.
    fn messages(poor_hours: &[u64]) -> Vec<u64> {
        let mut damper = Damper::default();
        let mut hours = Vec::new();
        for hour in 0..500 {
            let now = Wall(hour * 3_600_000);
            let was_open = damper.open_since.is_some();
            if poor_hours.contains(&hour) {
                damper.open(now);
                damper.prolong(now);
            }
            damper.close_if_quiet(None, now);
            if damper.open_since.is_some() != was_open {
                hours.push(hour);
            }
        }
        hours
    }

    #[test]
    fn chronic_trouble_ends_after_three_quiet_days_and_is_then_new_again() {
        assert_eq!(messages(&[1, 2, 100]), [1, 3, 100, 101]);
        assert_eq!(messages(&[1, 25, 49, 113, 300]), [1, 2, 25, 185, 300, 301]);
    }

    #[test]
    fn an_outage_is_not_quiet() {
        let mut damper =
            Damper { open_since: Some(Wall(1)), seen_at: Some(Wall(2)), is_chronic: false };
        damper.close_if_quiet(Some(Wall(9_000_000)), Wall(9_060_000));
        assert!(damper.open_since.is_some());
    }
}
