//! What alerts say about a line, and how the released [`Condition`] represents that.
//!
//! That type can't gain variants, so those of targets are reused here, and nowhere else.

use super::{Condition, Subject, TimedCondition};
use crate::model::Wall;

/// A problem that an alert about a [`Subject::Line`] reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LineAlert {
    Degraded,
    /// The line was degraded, but that was over before it could be reported.
    DegradedEarlier,
}

impl LineAlert {
    /// Returns the problem that a line in this `condition` has, if any.
    pub fn from_condition(condition: Condition) -> Option<LineAlert> {
        match condition {
            Condition::Slow => Some(LineAlert::Degraded),
            Condition::Down => Some(LineAlert::DegradedEarlier),
            _ => None,
        }
    }

    /// Like [`LineAlert::from_condition`], for a `subject` that need not be a line.
    pub fn of(subject: &Subject, condition: Condition) -> Option<LineAlert> {
        LineAlert::from_condition(condition).filter(|_| matches!(subject, Subject::Line(_)))
    }

    pub fn condition(self) -> Condition {
        match self {
            LineAlert::Degraded => Condition::Slow,
            LineAlert::DegradedEarlier => Condition::Down,
        }
    }

    pub fn since(self, since: Wall) -> TimedCondition {
        self.condition().since(since)
    }

    /// Returns the `state` that messages show.
    pub(super) fn display_name(self) -> &'static str {
        match self {
            LineAlert::Degraded => "degraded",
            LineAlert::DegradedEarlier => "degraded earlier",
        }
    }
}
