//! Explains what a receiver was last told about a subject, and why it has been told no more.

use super::Receiver;
use crate::manager::board::AlertSource;
use crate::manager::gate::{Notified, Rule, Ruling, Verdict, delays};
use crate::model::Wall;
use crate::model::alert::{Condition, EventKind, Subject};
use crate::model::wording::Closure;

/// What stands between a subject and a receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// A rule of the gate. Its end includes the receiver's own wait.
    Gate {
        rule: Rule,
        until: Option<Wall>,
    },
    Paused,
    AlertsOff,
    /// The receiver's `on` lacks this kind of event.
    Unsubscribed(EventKind),
    /// The agent's problem concerns none of the receiver's targets.
    OtherTargets,
    /// A line's mild symptoms open no incident.
    TooMild,
    QuietHours {
        until: Wall,
    },
    GroupWait {
        until: Wall,
    },
    Sending,
    Failure(String),
}

impl Receiver {
    /// Returns the last delivered message about `subject`, if it is still remembered.
    pub fn last_told(&self, subject: &Subject) -> Option<&Notified> {
        let latest = match subject {
            Subject::Target(name) => {
                self.state.latest.iter().rfind(|(known, _)| known == name).map(|(_, told)| told)
            }
            _ => self
                .state
                .latest_others
                .iter()
                .find(|(known, _)| known == subject)
                .map(|(_, told)| told),
        };
        // A change that the receiver doesn't subscribe to is recorded as if it had been sent.
        latest
            .or(self.state.notified.get(subject))
            .filter(|told| told.is_over() || self.wants(told.condition.event_kind(subject)))
    }

    /// Returns whether the receiver's `targets` select the target or site of `subject`.
    pub fn selects(&self, subject: &Subject) -> bool {
        if subject.names_target() {
            self.part.has_target(subject.name())
        } else {
            self.part.has_agent(subject.name())
        }
    }

    /// Returns what keeps news about `subject` from the receiver, or would if there were any.
    pub fn obstacle(
        &self,
        source: &impl AlertSource,
        subject: &Subject,
        now: Wall,
    ) -> Option<Obstacle> {
        let ruling = self.ruling(source, subject);
        let verdict = ruling.verdict;
        match verdict {
            Verdict::Close { reason: Some(Closure::Paused), .. } => return Some(Obstacle::Paused),
            Verdict::Close { reason: Some(Closure::AlertsOff), .. } => {
                return Some(Obstacle::AlertsOff);
            }
            _ => {}
        }
        if let Some(obstacle) = self.filtered_by(source, subject, ruling) {
            return Some(obstacle);
        }
        let has_news = self.has_news(source, subject, now);
        if let Some(hold) = ruling.hold(now).filter(|_| !has_news) {
            let rule = hold.rule();
            let until = hold.until().map(|until| self.sends_at(subject, rule, until));
            return Some(Obstacle::Gate { rule, until });
        }

        if let Some(until) = self.quiet_until(now) {
            Some(Obstacle::QuietHours { until })
        } else if let Some(until) = self.waits_until().filter(|_| has_news) {
            Some(Obstacle::GroupWait { until })
        } else if let Some((_, error)) = self.failure() {
            Some(Obstacle::Failure(error.clone()))
        } else {
            (has_news && self.state.in_flight.is_some()).then_some(Obstacle::Sending)
        }
    }

    /// Returns the receiver's own setting that leaves out the current condition of `subject`, if any.
    fn filtered_by(
        &self,
        source: &impl AlertSource,
        subject: &Subject,
        ruling: Ruling<'_>,
    ) -> Option<Obstacle> {
        let verdict = ruling.verdict;
        // Without `partly` in its `on`, a receiver only hears of the targets that its sites have lost.
        let is_of_others = matches!(subject, Subject::Locations(_))
            && verdict.hold().is_none()
            && !verdict.has_problem()
            && source.verdict(subject, &self.part).has_problem();
        if !self.concerns(subject) || is_of_others {
            return Some(Obstacle::Unsubscribed(Condition::Down.event_kind(subject)));
        }
        let condition = verdict.announcement()?.is.condition;
        let kind = condition.event_kind(subject);
        let knows_problem = self.last_told(subject).is_some_and(|told| !told.is_over());
        if !self.wants(kind) && (condition != Condition::Fine || knows_problem) {
            Some(Obstacle::Unsubscribed(kind))
        } else if ruling.is_too_mild(condition) {
            Some(Obstacle::TooMild)
        } else {
            (condition == Condition::Trouble && self.is_unaffected(source, subject))
                .then_some(Obstacle::OtherTargets)
        }
    }

    /// Returns whether the receiver's next message will be about `subject`.
    pub fn has_news(&self, source: &impl AlertSource, subject: &Subject, now: Wall) -> bool {
        let outages = self.unreported_outages(source);
        outages.iter().any(|outage| outage.subject == *subject)
            || self
                .differences(source, &outages, now)
                .iter()
                .any(|change| change.subject == *subject)
    }

    /// Estimates when a message is sent that `rule` holds `until` that time.
    fn sends_at(&self, subject: &Subject, rule: Rule, until: Wall) -> Wall {
        let is_late = subject.is_site() && !rule.holds_recovery();
        let wait = if is_late {
            self.rule.group_wait.min(delays::AWAY_WAIT)
        } else {
            self.rule.group_wait
        };
        let due = until.after(wait);
        self.quiet_until(due).unwrap_or(due)
    }
}
