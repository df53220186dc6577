//! What a receiver was last told about a subject. This is saved to disk.

use crate::base::json::object_fields;
use crate::manager::evaluate::clock_step::{ClockStep, Times};
use crate::model::Wall;
use crate::model::alert::{AlertEvent, Condition, TimedCondition, Urgency};

/// A condition that was reported to a receiver, and the time of the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Notified {
    pub condition: Condition,
    pub since: Wall,
    pub at: Wall,
    /// Whether a message was abandoned without confirmation, so that the receiver may or may not
    /// have seen it.
    pub unsure: bool,
    /// Whether no message about the problem is known to have arrived.
    pub unheard: bool,
    /// Whether [`AlertEvent::urgent`] was true, and whether it was false.
    pub is_urgent: bool,
    pub is_lowered: bool,
    /// When the last urgent message was sent, if good news about a part of the problem has followed it.
    pub alarmed_at: Option<Wall>,
    /// The ID of the e-mail that first reported the problem. Later e-mails are sent as replies to
    /// it.
    pub thread: Option<u64>,
}

object_fields!(Notified: condition, since, at, unsure or false, unheard or false,
    is_urgent or false, is_lowered or false, alarmed_at, thread);

impl Times for Notified {
    fn shift(&mut self, step: ClockStep) {
        let mut timed = self.timed();
        timed.shift(step);
        self.since = timed.since;
        self.at.shift(step);
        self.alarmed_at.shift(step);
    }
}

impl Notified {
    pub fn new(TimedCondition { condition, since }: TimedCondition, at: Wall) -> Notified {
        Notified {
            condition,
            since,
            at,
            unsure: false,
            unheard: false,
            is_urgent: false,
            is_lowered: false,
            alarmed_at: None,
            thread: None,
        }
    }

    pub fn of(event: &AlertEvent, at: Wall) -> Notified {
        Notified {
            is_urgent: event.urgent == Some(true),
            is_lowered: event.urgent == Some(false),
            ..Notified::new(event.is, at)
        }
    }

    pub fn urgency(&self) -> Urgency {
        if self.is_urgent {
            Urgency::Urgent
        } else if self.is_lowered {
            Urgency::Warning
        } else {
            self.condition.urgency()
        }
    }

    /// Returns whether the same problem has to wake people anew now that it has this `urgency`.
    pub fn is_exceeded_by(&self, urgency: Urgency) -> bool {
        self.urgency() < urgency && urgency.wakes()
    }

    /// Returns the time of the last message that was as urgent as the problem.
    pub fn alarmed_at(&self) -> Wall {
        self.alarmed_at.unwrap_or(self.at)
    }

    pub fn timed(self) -> TimedCondition {
        self.condition.since(self.since)
    }

    /// Returns whether the reported problem has ended. Entries for ended problems are kept only for
    /// receivers that need recovery messages to be repeated, such as Alertmanager.
    pub fn is_over(&self) -> bool {
        matches!(self.condition, Condition::Fine | Condition::Gone)
    }
}
