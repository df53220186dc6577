//! Ranks the changes that are due, and turns them into the events of one message.

use std::cmp::Reverse;
use std::collections::HashMap;

use super::Receiver;
use crate::base::sort::CompactSort;
use crate::base::text::format_list;
use crate::manager::board::AlertSource;
use crate::model::Wall;
use crate::model::alert::{AlertEvent, Change, Condition, EventKind, Subject};

/// The number of targets that a recovery names as still down.
const REMAINING_MAX: usize = 5;

impl Receiver {
    /// Selects the events for the next alert message: first the new problems, in order of
    /// urgency, then any reminders, then the recoveries, and finally the outages that have ended.
    ///
    /// Changes that the receiver is not subscribed to are returned separately. An
    /// entry in `texts` replaces the default description of the events about that subject.
    pub(super) fn pick_events(
        &self,
        source: &impl AlertSource,
        differences: Vec<Change>,
        texts: &HashMap<Subject, String>,
        finished_outages: Vec<AlertEvent>,
        now: Wall,
    ) -> (Vec<AlertEvent>, Vec<Change>) {
        let (wanted, unwanted): (Vec<Change>, Vec<Change>) =
            differences.into_iter().partition(|change| {
                let is_moot = (change.is.condition == Condition::Gone && self.is_unheard(change))
                    || self.ruling(source, &change.subject).is_moot(change, now);
                (self.wants(change.on) && !is_moot) || self.closes_incident(change)
            });
        let mut ranked = Vec::new();
        for change in wanted {
            let Change { subject, was, is, .. } = &change;
            let is_reminder =
                !is.differs_from(*was) && !self.ruling(source, subject).has_developed();
            let urgency = Reverse(self.urgency(source, &change));
            ranked.push(((is_reminder, urgency, source.is_minor(subject), is.condition), change));
        }
        ranked.compact_sort_by_key(|(rank, _)| *rank);
        // Limit the number of state changes in this message. The rest go into the next one.
        ranked.truncate(self.events_max());
        // A lock screen shows only the beginning, which must not be good news beside a problem.
        ranked.compact_sort_by_key(|(_, change)| change.is_recovery());
        let mut events: Vec<AlertEvent> =
            ranked.into_iter().map(|(_, change)| source.event(change, &self.part)).collect();
        let for_audience = |outage: AlertEvent| source.event(outage.change, &self.part);
        let all_outages: Vec<AlertEvent> = finished_outages.into_iter().map(for_audience).collect();
        let mut own_entries = all_outages.clone();
        // A past outage opens no incident.
        own_entries.retain(|outage| {
            !self.rule.has_incidents() && self.needs_own_entry(outage, &all_outages, &events)
        });
        events.extend(own_entries);
        for event in &mut events {
            event.set_urgency(self.urgency(source, event));

            let has_ended = event.was.condition == Condition::Down && event.is.is_fine();
            if has_ended && !event.is_past() && self.is_unheard(event) {
                // This is a recovery if the first message arrived, and the whole story if not.
                let outage = Change { on: EventKind::Down, ..event.change.clone() };
                event.text = source.event(outage, &self.part).text;
                continue;
            }
            if let Some(text) = texts.get(&event.subject) {
                event.text.clone_from(text);
            }
            source.add_details(event, &self.part);
        }
        self.mention_remaining_outages(source, &mut events);
        self.mention_loss_setting(&mut events);
        (events, unwanted)
    }

    /// Keeps a message from reading as an all-clear if only some of the targets that were reported down
    /// together have recovered. Services with incidents show that by themselves.
    fn mention_remaining_outages(&self, source: &impl AlertSource, events: &mut [AlertEvent]) {
        let reported_at = |subject: &Subject| {
            let known = self.state.notified.get(subject)?;
            (matches!(subject, Subject::Target(_)) && known.condition == Condition::Down)
                .then_some(known.at)
        };
        let is_recovery = |event: &AlertEvent| {
            event.on == EventKind::Up && event.is.is_fine() && reported_at(&event.subject).is_some()
        };
        let recovery = events.iter().rposition(is_recovery);
        let Some(recovery) = recovery.filter(|_| !self.rule.has_incidents()) else { return };

        let mut remaining = Vec::from_iter(self.state.notified.keys());
        remaining.retain(|subject| {
            reported_at(subject) == reported_at(&events[recovery].subject)
                && self.concerns(subject)
                && source.fact(subject).is_some_and(|is| is.condition == Condition::Down)
                && !source.is_responding(subject)
                && events.iter().all(|event| event.subject != **subject)
        });
        remaining.compact_sort_by_key(|subject| source.is_minor(subject));
        let remaining = Vec::from_iter(remaining.iter().map(|it| source.title_of(it.name())));
        if !remaining.is_empty() {
            events[recovery].text +=
                &format!("; still down: {}", format_list(&remaining, REMAINING_MAX));
        }
    }

    /// Returns whether the problem that `change` ends may be news to the person who reads it.
    fn is_unheard(&self, change: &Change) -> bool {
        let notified = self.state.notified.get(&change.subject);
        !self.rule.tracks_messages() && notified.is_some_and(|notified| notified.unheard)
    }

    /// Returns the maximum number of events per message. The end of an escalated problem takes two
    /// requests.
    pub(super) fn events_max(&self) -> usize {
        let has_escalated = self.state.opened.values().any(|opened| opened.labels.escalated);
        if has_escalated { self.rule.events_max() / 2 } else { self.rule.events_max() }
    }
}
