//! Checks that each alert is consistent with the states previously sent to its receiver, and that
//! each recovery is reported once.

use std::collections::{BTreeMap, BTreeSet};

use super::super::operator::first_name;
use super::CheckResult;
use crate::base::crc32::crc32;
use crate::base::json::Field;
use crate::model::Wall;
use crate::model::alert::{AlertEvent, Change, Condition, Notification, Subject};

/// What happens to a message when a manager tries to deliver it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    Delivered,
    /// The message arrives, but the manager gets no response.
    Unanswered,
    /// The message does not arrive.
    Lost,
}

/// The alerts that one manager's receiver has received, and what the manager can know about them.
#[derive(Debug, Clone, Default)]
pub struct Notified {
    /// The last reported state of each target or agent.
    states: BTreeMap<Subject, Condition>,
    /// The checksum of each message that has arrived, by its id.
    seen: BTreeMap<String, u32>,
    /// The subject and end time of each outage that was reported as over.
    ended: BTreeSet<(Subject, Wall)>,
    /// Subjects whose last message may or may not have arrived, so the manager may repeat it.
    uncertain: BTreeSet<Subject>,
    /// Those of them whose last message has arrived, although the manager got no response.
    unanswered: BTreeSet<Subject>,
    /// The states between which the manager has to guess, because deliveries have failed since the
    /// last confirmed one.
    possible: BTreeSet<(Subject, Condition)>,
    /// The subjects of the latest message.
    latest: Vec<Subject>,
    /// The subjects of the messages that the manager may have been unable to record on its disk.
    unsaved_subjects: BTreeSet<Subject>,
    /// The entries of `ended` that those messages added.
    unsaved_ends: BTreeSet<(Subject, Wall)>,
    /// Subjects that were unsaved when the manager stopped. It can't know their last reported
    /// state until it has reported them again.
    forgotten: BTreeSet<Subject>,
}

impl Notified {
    /// Returns the last reported state of `subject`, which is `up` before any message.
    pub fn state(&self, subject: &Subject) -> &str {
        self.states.get(subject).map_or("up", |state| state.display_name(subject))
    }

    /// Records a delivery attempt, and checks the message if it arrives.
    pub fn tried(&mut self, message: &Notification, delivery: Delivery) -> CheckResult {
        let check = crc32(message.json().as_bytes());
        // Track a renamed target under its original name.
        let mut message = message.clone();
        for event in &mut message.events {
            event.change.subject = event.subject.clone().renamed(first_name);
        }
        let mut possible = Vec::new();
        for event in &message.events {
            let states = self.states.get(&event.subject).into_iter().chain([&event.is.condition]);
            possible.extend(states.map(|state| (event.subject.clone(), *state)));
        }
        let arrived = match delivery {
            Delivery::Lost => Ok(()),
            _ => self.arrived(&message, check),
        };
        let subjects = message.events.iter().map(|event| event.subject.clone());
        self.latest = subjects.clone().collect();
        self.unsaved_subjects.extend(subjects.clone());
        match delivery {
            Delivery::Delivered => self.unanswered.retain(|of| !self.latest.contains(of)),
            Delivery::Unanswered => self.unanswered.extend(subjects.clone()),
            Delivery::Lost => {}
        }
        if delivery == Delivery::Delivered {
            self.uncertain.retain(|of| !self.latest.contains(of));
            self.possible.retain(|(of, _)| !self.latest.contains(of));
        } else {
            self.uncertain.extend(subjects);
            self.possible.extend(possible);
        }
        arrived
    }

    /// Records that the manager has restarted, and may not know whether the latest message arrived.
    pub fn mark_latest_uncertain(&mut self) {
        self.uncertain.extend(self.latest.iter().cloned());
    }

    /// Records that the manager has had the chance to save all its messages so far.
    pub fn mark_saved(&mut self) {
        self.unsaved_subjects.clear();
        self.unsaved_ends.clear();
    }

    /// Records that the manager has stopped, and has lost what it was unable to save.
    pub fn forget_unsaved(&mut self) {
        self.forgotten.append(&mut self.unsaved_subjects);
        for end in std::mem::take(&mut self.unsaved_ends) {
            self.ended.remove(&end);
        }
    }

    /// Returns whether the manager has lost its record of the last message about `subject`.
    pub fn is_forgotten(&self, subject: &Subject) -> bool {
        self.forgotten.contains(subject)
    }

    pub fn is_unanswered(&self, subject: &Subject) -> bool {
        self.unanswered.contains(subject)
    }

    fn arrived(&mut self, message: &Notification, check: u32) -> CheckResult {
        if let Some(before) = self.seen.insert(message.id.clone(), check) {
            let (id, is_same) = (&message.id, before == check);
            return is_same.then_some(()).ok_or(format!("message {id} had other content before"));
        }
        // An outage of zero length is a retraction, not a recovery.
        let is_end = |e: &&AlertEvent| {
            (e.was.condition, e.is.condition) == (Condition::Down, Condition::Fine)
                && e.began() < e.is.since
        };
        for event in message.events.iter().filter(is_end) {
            let end = (event.subject.clone(), event.is.since);
            self.unsaved_ends.insert(end.clone());
            if !self.ended.insert(end) && !self.uncertain.contains(&event.subject) {
                return Err(format!("an outage ends again: {}", event.text));
            }
        }
        let (past, present): (Vec<&AlertEvent>, Vec<&AlertEvent>) =
            message.events.iter().partition(|event| event.is_past());
        // Unless the message also has a target's current state, a past outage counts as its
        // recovery.
        let has_current_state =
            |past: &AlertEvent| present.iter().any(|event| event.subject == past.subject);
        for event in past.iter().filter(|past| !has_current_state(past)) {
            let known = self.states.get_mut(&event.subject);
            known
                .filter(|known| **known == Condition::Down)
                .into_iter()
                .for_each(|k| *k = event.is.condition);
        }
        for event in present {
            let subject = &event.subject;
            if event.is.condition == Condition::Down {
                // The outage has turned out to be ongoing, so its end will be reported again.
                self.ended.retain(|(of, end)| of != subject || *end <= event.is.since);
            }
            // The same message reports an earlier outage as over, and this is the next one.
            let is_next = event.was.condition == Condition::Fine
                && past.iter().any(|past| past.subject == *subject);
            let known = match event.is.condition {
                // A removed target starts from scratch if it is added again.
                Condition::Gone => self.states.remove(subject),
                state => self.states.insert(subject.clone(), state),
            };
            let was_forgotten = self.forgotten.remove(subject);
            let fits = |known: &Condition| {
                let is_uncertain = self.uncertain.contains(subject);
                *known == event.was.condition
                    || is_next
                    || self.possible.contains(&(subject.clone(), event.was.condition))
                    || (is_uncertain
                        && (*known == event.is.condition || event.is.condition == Condition::Gone))
            };
            if !known.as_ref().is_none_or(fits) && !was_forgotten {
                let (name, was) = (subject.name(), event.was.condition);
                return Err(format!(
                    "{name} is reported as {} after {was}, but the last report was {known:?}",
                    event.is.condition
                ));
            }
        }
        Ok(())
    }
}

#[test]
fn an_outage_may_end_in_only_one_message() {
    let name = |text: &str| text.parse().unwrap();
    let outage = |from, until| Change::outage(name("t1"), Wall(from), Wall(until));
    let event = |change| AlertEvent::new(change, String::new());
    let message = |id: &str, change: Change| Notification {
        id: id.to_string(),
        at: change.is.since,
        alert: name("log"),
        manager: name("main"),
        test: false,
        listed_max: None,
        saved_subject: None,
        events: vec![event(change)],
    };
    let mut notified = Notified::default();
    for (id, from, until, is_right) in [
        ("a", 10, 20, true),
        // A retry, a correction, and the next outage.
        ("a", 10, 20, true),
        ("b", 20, 20, true),
        ("c", 30, 40, true),
        ("d", 10, 20, false),
    ] {
        let found = notified.tried(&message(id, outage(from, until)), Delivery::Delivered);
        assert_eq!(found.is_ok(), is_right, "{id} {found:?}");
    }
    // The last outage turns out to be ongoing, and then ends at the time that was first reported.
    let (was, is) = (Condition::Fine.since(Wall(20)), Condition::Down.since(Wall(30)));
    let down = Change { was, is, ..outage(30, 40) };
    for (id, change) in [("e", down), ("f", outage(30, 40))] {
        assert_eq!(notified.tried(&message(id, change), Delivery::Delivered), Ok(()), "{id}");
    }
}
