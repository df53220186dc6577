//! Compares the current state of the fleet with what one receiver has been told.

use std::collections::{BTreeMap, BTreeSet};

use super::Receiver;
use crate::base::sort::CompactSort;
use crate::fleet::Selection;
use crate::manager::board::AlertSource;
use crate::manager::gate::Notified;
use crate::model::alert::{
    AlertEvent, Change, Condition, Notification, PayloadFormat, Subject, TimedCondition, Urgency,
};
use crate::model::{Name, Wall};

impl Receiver {
    /// Returns the changes to report to the receiver. Considers every target, agent or other
    /// subject that has a problem now, or had one when it was last reported to this receiver.
    /// `finished_outages` holds the outages that have ended but have not been reported yet.
    pub(super) fn differences(
        &self,
        source: &impl AlertSource,
        finished_outages: &[AlertEvent],
        now: Wall,
    ) -> Vec<Change> {
        let mut failing = source.failing();
        if self.part != Selection::default() {
            // The receiver may not hear of their dependencies.
            failing.extend(source.unreachable());
        }
        // If this receiver is itself failing, don't notify it about the failures of other
        // receivers.
        let is_failing = self.state.failing.is_some();
        failing.retain(|subject| {
            self.concerns(subject) && !(is_failing && matches!(subject, Subject::Receiver(_)))
        });
        // Both lists are mostly in order, so a stable sort merges them quickly. It also keeps the
        // entry with a notification first.
        let notified = self.state.notified.iter().map(|(subject, known)| (subject, Some(known)));
        let mut subjects: Vec<_> = notified.chain(failing.iter().map(|new| (new, None))).collect();
        subjects.compact_sort_by_key(|(subject, _)| *subject);
        subjects.dedup_by_key(|(subject, _)| *subject);
        // Skip the `Coverage` subjects, which report that an agent can't check some targets. Their
        // state is specific to each receiver, so `coverage_changes` handles them separately.
        subjects.retain(|(subject, _)| !matches!(subject, Subject::Coverage(_)));
        let mut last_outages = BTreeMap::new();
        last_outages.extend(finished_outages.iter().map(|outage| (&outage.subject, outage)));
        let mut changes = Vec::new();
        for (subject, known) in subjects {
            let ruling = self.ruling(source, subject);
            let Some(is) = ruling.condition(now) else { continue };
            let notified = last_certain_notification(known, is, now);
            let difference = self
                .difference(notified, last_outages.get(subject).copied(), is, now)
                .or_else(|| ruling.development().map(|_| (notified.timed(), is)));
            changes.extend(difference.map(|(was, is)| Change::new(subject.clone(), was, is)));
        }
        changes
    }

    /// Returns the reminders that keep Alertmanager from resolving the alerts about which there is
    /// nothing to say, because their subjects are muted or their state is unknown. `differences`
    /// holds the changes that are due anyway.
    pub(super) fn renewals(&self, differences: &[Change], now: Wall) -> Vec<Change> {
        if self.rule.format() != Some(&PayloadFormat::Alertmanager) {
            return Vec::new();
        }
        // The first incident must not expire while the quiet hours hold back the second.
        let is_quiet = self.quiet_until(now).is_some();
        let due = differences.iter().filter(|change| !(is_quiet && change.is_escalation()));
        let changed: BTreeSet<&Subject> = due.map(|change| &change.subject).collect();
        let mut renewals = Vec::new();
        for (subject, known) in &self.state.notified {
            // A watchdog alert is meant to expire, and renewing one that never arrived would page.
            let is_open = !known.is_over() && !known.unsure && known.condition != Condition::Alive;
            if is_open && self.is_news(*known, known.timed(), now) && !changed.contains(subject) {
                renewals.push(Change::new(subject.clone(), known.timed(), known.timed()));
            }
        }
        renewals
    }

    /// Returns whether `message` says something that is no longer true, or is about a problem that
    /// has been muted since.
    pub(super) fn is_no_longer_true(
        &self,
        source: &impl AlertSource,
        message: &Notification,
        now: Wall,
    ) -> bool {
        let visibility = |target: &Name| self.visibility(source, target);
        message.events.iter().filter(|event| !event.is_past()).any(|event| match &event.subject {
            Subject::Coverage(agent) => {
                let mut incidents = self.state.incidents_in_flight.iter();
                incidents.any(|open| open.agent == *agent && open.ended_at(&visibility).is_some())
            }
            subject => {
                match self.ruling(source, subject).condition(now) {
                    Some(is) => is.condition != event.is.condition,
                    // The news that an agent has its network again may be held back.
                    None if event.is.condition == Condition::UplinkDown
                        && !source.is_offline(subject.name()) =>
                    {
                        true
                    }
                    None => !event.is_recovery() && source.withheld_fact(subject).is_some(),
                }
            }
        })
    }

    /// Returns the old and the new condition to report for a subject that `is` in this one, if any.
    ///
    /// `last_outage` is the recovery event of the subject's most recent finished outage. Its
    /// `was.since` and `is.since` fields give the start and the end of that outage.
    fn difference(
        &self,
        notified: Notified,
        last_outage: Option<&AlertEvent>,
        is: TimedCondition,
        now: Wall,
    ) -> Option<(TimedCondition, TimedCondition)> {
        // Use `last_outage` only if the last notification to this receiver said that the target was
        // down, and `last_outage` ended after the start time given in that notification.
        let knows_outage = notified.condition == Condition::Down;
        let reported_outage =
            last_outage.filter(|outage| knows_outage && outage.is.since > notified.since);
        Some(match reported_outage {
            // The target or agent is healthy now, so report the end of `outage` as its recovery. If
            // it failed again after `outage`, that failure was too short to count as an outage,
            // because `outage` is the most recent one.
            Some(outage) if is.is_fine() => (outage.was, outage.is),
            // Report a new outage, because the target has recovered and failed again since it was
            // last reported as down.
            Some(outage) if is.condition == Condition::Down => (outage.is, is),
            Some(outage) => (outage.was, is),
            None if self.is_news(notified, is, now) => (notified.timed(), is),
            None => return None,
        })
    }

    /// Returns whether the receiver should be notified. This is the case if the current condition
    /// (`is`) differs from the last reported one (`known`), if a certificate has crossed a warning
    /// threshold, or if a reminder is due.
    pub(super) fn is_news(&self, known: Notified, is: TimedCondition, now: Wall) -> bool {
        // Don't notify about a removed target or agent unless it had an ongoing problem.
        if known.timed().is_fine() && is.condition == Condition::Gone {
            return false;
        }
        let reminds = self.rule.reminder().is_some_and(|repeat| now.since(known.at) >= repeat);
        is.differs_from(known.timed()) || reminds
    }

    /// Returns the gate's urgency for a `change`.
    pub(super) fn urgency(&self, source: &impl AlertSource, change: &Change) -> Urgency {
        self.ruling(source, &change.subject).urgency(change, source.is_minor(&change.subject))
    }

    /// Returns whether `change` would make a message to this receiver urgent.
    pub(super) fn wakes(&self, source: &impl AlertSource, change: &Change) -> bool {
        self.wants(change.on) && self.urgency(source, change).wakes()
    }
}

/// Returns the last notification about a subject that can be assumed to have reached the receiver.
/// `is` is the subject's current condition.
///
/// If the `known` one reported that same condition but may have been lost, this returns a `Fine`
/// notification instead, so that an ongoing problem is reported again.
pub(super) fn last_certain_notification(
    known: Option<&Notified>,
    is: TimedCondition,
    now: Wall,
) -> Notified {
    let known = known.filter(|known| !(known.unsure && known.condition == is.condition));
    known.copied().unwrap_or(Notified::new(Condition::Fine.since(is.since), now))
}
