//! Whether the fleet file is loaded or was rejected, and what the alert receivers learn of that.

use std::time::Duration;

use crate::base::error::Error;
use crate::model::Wall;
use crate::model::alert::{Condition, TimedCondition};

/// How long the file must stay rejected to cause an alert. Somebody who is editing it by hand has
/// usually corrected a typo by then.
const ALERT_AFTER: Duration = Duration::from_mins(5);

/// The outcome of the attempts to load the fleet file.
#[derive(Debug, Clone, Default)]
pub(super) struct LoadStatus {
    /// When the file was first rejected, or first accepted again.
    pub since: Wall,
    /// The problems that the latest attempt found, one per line.
    pub error: Option<Error>,
}

times!(LoadStatus: since; error);

impl LoadStatus {
    /// Records the outcome of an attempt, and returns whether it differs from the previous one.
    pub fn update(&mut self, error: Option<Error>, now: Wall) -> bool {
        if self.error.is_some() != error.is_some() || self.since == Wall(0) {
            self.since = now;
        }
        let is_new = self.error != error;
        self.error = error;
        is_new
    }

    /// Returns the condition to report and its cause. The condition is `None` while a rejection is
    /// recent, so that a restart neither repeats nor resolves an earlier alert.
    pub fn fact(&self, now: Wall) -> (Option<TimedCondition>, String) {
        let Some(error) = &self.error else {
            return (Some(Condition::Fine.since(self.since)), String::new());
        };
        let is_due = now.since(self.since) >= ALERT_AFTER;
        let problems = error.to_string();
        let mut lines = problems.lines();
        let mut cause = lines.next().unwrap_or_default().to_string();
        let omitted = lines.count();
        if omitted > 0 {
            cause += &format!(" (and {omitted} more)");
        }
        (is_due.then(|| Condition::Trouble.since(self.since)), cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_different_mistake_does_not_restart_the_wait() {
        let mut status = LoadStatus::default();
        assert!(status.update(Some(Error::new("a")), Wall(1_000)));
        assert!(!status.update(Some(Error::new("a")), Wall(2_000)));
        assert!(status.update(Some(Error::new("b\nc\nd")), Wall(200_000)));
        assert_eq!(status.fact(Wall(300_999)).0, None);
        let due = Some(Condition::Trouble.since(Wall(1_000)));
        assert_eq!(status.fact(Wall(301_000)), (due, "b (and 2 more)".to_string()));
    }
}
