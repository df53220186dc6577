//! Finds the finished outages that a receiver has not been told of.

use super::Receiver;
use super::state::covers;
use crate::base::sort::CompactSort;
use crate::manager::board::AlertSource;
use crate::model::alert::{AlertEvent, Condition, EventKind, Subject};

impl Receiver {
    /// Returns the outages that have ended but have not been reported to this receiver yet.
    ///
    /// An outage shorter than `group_wait` is included only if its start was sent, or if it is a
    /// failure that a job has reported. A new receiver skips all outages that ended before it was added.
    pub(super) fn unreported_outages(&self, source: &impl AlertSource) -> Vec<AlertEvent> {
        let Some(no) = self.state.ended_notified.filter(|no| *no < source.last_outage_no()) else {
            return Vec::new();
        };
        let mut outages = source.finished_outages_after(no);
        outages.retain(|outage| {
            if !self.concerns(&outage.subject) {
                return false;
            }
            let is_long = outage.lasted() >= Some(self.rule.group_wait);
            if !matches!(outage.subject, Subject::Target(_)) {
                let is_visible = outage.subject.is_site()
                    || !source.event(outage.change.clone(), &self.part).sites.is_empty();
                let ruling = self.ruling(source, &outage.subject);
                let is_known = (self.state.knows_of(outage) && !ruling.has_missed_outage())
                    || ruling.knows_as_chronic();
                return is_long && is_visible && !is_known;
            }
            let notified = self.state.notified.get(&outage.subject);
            let was_start_reported = notified.is_some_and(|notified| {
                notified.condition == Condition::Down
                    && outage.previous_span().contains(notified.since)
            });
            let is_news = is_long || source.is_reported_failure(outage);
            ((is_news && !self.has_just_joined(source, outage)) || was_start_reported)
                && self.wants(EventKind::Down)
        });
        for outage in source.hidden_outages_after(no, &self.part, self.rule.group_wait) {
            // Its recovery may have overtaken a backlog.
            let told = self.last_told(&outage.subject);
            let is_known = told.is_some_and(|told| told.is_over() && told.at >= outage.is.since);
            if self.wants(EventKind::Down) && !is_known && !self.has_just_joined(source, &outage) {
                outages.push(outage);
            }
        }
        outages.compact_sort_by_key(|outage| outage.began());
        outages
    }

    /// Returns whether the target of a finished `outage` joined the receiver's groups less than
    /// `group_wait` before the end, so that the outage was essentially another group's.
    fn has_just_joined(&self, source: &impl AlertSource, outage: &AlertEvent) -> bool {
        let Subject::Target(name) = &outage.subject else { return false };
        let at = outage.is.since.before(self.rule.group_wait);
        let known = source.catalogue().listed(name);
        known.is_some_and(|known| !self.part.has_part(known, known.group_at(at)))
    }

    /// Returns whether the finished `outage` needs its own entry in the message, because the
    /// receiver would otherwise not learn of it. `events` holds the message's other events, and
    /// `finished_outages` holds all finished outages that are still unreported.
    pub(super) fn needs_own_entry(
        &self,
        outage: &AlertEvent,
        finished_outages: &[AlertEvent],
        events: &[AlertEvent],
    ) -> bool {
        if outage.subject.is_site() {
            let mut same_subject = events.iter().filter(|event| event.subject == outage.subject);
            return !same_subject.any(|event| covers(event.is, outage));
        }
        if let Some(event) = events.iter().find(|event| event.subject == outage.subject) {
            // The message already has an event about the same target or agent. Give `outage` its
            // own entry only if that event is about a different condition or a later outage.
            return event.was.condition != outage.was.condition || outage.began() < event.began();
        }
        let Some(notified) = self.state.notified.get(&outage.subject) else { return true };
        // If the receiver was told that the latest outage began, it will get a normal recovery
        // event. In that case, don't add a separate entry for that outage or for any earlier one.
        let last = finished_outages.iter().rfind(|other| other.subject == outage.subject);
        let knows_outage = notified.condition == Condition::Down && !notified.unsure;
        !knows_outage || notified.at < last.unwrap_or(outage).began()
    }
}
