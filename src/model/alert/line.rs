//! What alerts say about a line, and how the released [`Condition`] represents that.
//!
//! That type can't gain variants, so those of targets are reused here, and nowhere else.

use super::{Change, Condition, Subject, TimedCondition};
use crate::model::Wall;
use crate::model::symptom::Grade;

/// A problem that an alert about a [`Subject::Line`] reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineAlert {
    Degraded(Grade),
    /// The line was degraded, but that was over before it could be reported.
    DegradedEarlier,
}

impl LineAlert {
    /// Returns the problem that a line in this `condition` has, if any.
    pub fn from_condition(condition: Condition) -> Option<LineAlert> {
        match condition {
            Condition::Slow => Some(LineAlert::Degraded(Grade::Severe)),
            Condition::Partly => Some(LineAlert::Degraded(Grade::Mild)),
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
            LineAlert::Degraded(Grade::Severe) => Condition::Slow,
            LineAlert::Degraded(Grade::Mild) => Condition::Partly,
            LineAlert::DegradedEarlier => Condition::Down,
        }
    }

    pub fn since(self, since: Wall) -> TimedCondition {
        self.condition().since(since)
    }

    pub fn grade(self) -> Option<Grade> {
        match self {
            LineAlert::Degraded(grade) => Some(grade),
            LineAlert::DegradedEarlier => None,
        }
    }

    /// Returns the `state` that messages show.
    pub(super) fn display_name(self) -> &'static str {
        match self {
            LineAlert::Degraded(_) => "degraded",
            LineAlert::DegradedEarlier => "degraded earlier",
        }
    }
}

impl Subject {
    /// Returns the grade of this subject's `condition`, if that is a degraded line.
    pub fn grade(&self, condition: Condition) -> Option<Grade> {
        LineAlert::of(self, condition)?.grade()
    }
}

impl Change {
    /// Returns the grades of a line before and after the change.
    pub fn grades(&self) -> (Option<Grade>, Option<Grade>) {
        (self.subject.grade(self.was.condition), self.subject.grade(self.is.condition))
    }
}
