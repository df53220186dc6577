//! Checks that each alert is consistent with the states previously sent to its receiver, and that
//! each recovery is reported once.

use std::collections::{BTreeMap, BTreeSet};

use super::super::operator::first_name;
use super::Found;
use crate::base::crc32::crc32;
use crate::base::json::Field;
use crate::model::Wall;
use crate::model::alert::{AlertEvent, Change, Condition, Notification, Subject};

/// What happens to a message when a manager tries to deliver it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Delivered,
    /// It arrives, but the manager gets no answer.
    Unanswered,
    /// It does not arrive.
    Lost,
}

/// What one manager's receiver was notified of, as far as the manager remembers.
#[derive(Debug, Clone, Default)]
pub struct Notified {
    /// The last state that was reported of each target or agent.
    states: BTreeMap<Subject, Condition>,
    /// The checksum of each message that has arrived, by its id.
    seen: BTreeMap<String, u32>,
    /// The outages that were reported as over: their targets and ends.
    ended: BTreeSet<(Subject, Wall)>,
    /// The manager can't know which state of these has arrived, and may report it again.
    doubted: BTreeSet<Subject>,
    /// What the latest message was about.
    latest: Vec<Subject>,
    /// The manager may have forgotten messages that it has sent, so states are not compared.
    pub forgetful: bool,
}

impl Notified {
    /// The state that the receiver knows. Before any message, that is `up`.
    pub fn state(&self, subject: &Subject) -> &str {
        self.states.get(subject).map_or("up", |state| state.display_name(subject))
    }

    /// Notes that a message was tried, and checks it if it arrives.
    pub fn tried(&mut self, message: &Notification, fate: Fate) -> Found {
        let check = crc32(message.json().as_bytes());
        // A target stays the same under another name.
        let mut message = message.clone();
        for event in &mut message.events {
            event.change.subject = event.subject.clone().renamed(first_name);
        }
        let arrived = match fate {
            Fate::Lost => Ok(()),
            _ => self.arrived(&message, check),
        };
        let subjects = message.events.iter().map(|event| event.subject.clone());
        self.latest = subjects.clone().collect();
        match fate {
            Fate::Delivered => subjects.for_each(|subject| _ = self.doubted.remove(&subject)),
            _ => self.doubted.extend(subjects),
        }
        arrived
    }

    /// The manager was stopped. It may not remember whether the latest message has arrived.
    pub fn doubt_latest(&mut self) {
        self.doubted.extend(self.latest.iter().cloned());
    }

    fn arrived(&mut self, message: &Notification, check: u32) -> Found {
        if let Some(before) = self.seen.insert(message.id.clone(), check) {
            let (id, is_same) = (&message.id, before == check);
            return is_same.then_some(()).ok_or(format!("message {id} had other content before"));
        }
        // An outage that lasted no time has turned out to be none.
        let is_end = |e: &&AlertEvent| {
            (e.was.condition, e.is.condition) == (Condition::Down, Condition::Fine)
                && e.began() < e.is.since
        };
        for event in message.events.iter().filter(is_end) {
            let is_new = self.ended.insert((event.subject.clone(), event.is.since));
            if !is_new && !self.forgetful && !self.doubted.contains(&event.subject) {
                return Err(format!("an outage ends again: {}", event.text));
            }
        }
        let (past, present): (Vec<&AlertEvent>, Vec<&AlertEvent>) =
            message.events.iter().partition(|event| event.is_past());
        // If the message does not say how a target is now, its outage is over for the receiver.
        let is_told = |past: &AlertEvent| present.iter().any(|event| event.subject == past.subject);
        for event in past.iter().filter(|past| !is_told(past)) {
            let known = self.states.get_mut(&event.subject);
            known
                .filter(|known| **known == Condition::Down)
                .into_iter()
                .for_each(|k| *k = event.is.condition);
        }
        for event in present {
            let subject = &event.subject;
            if event.is.condition == Condition::Down {
                // By what is known now, it was not over then, and goes on. So it will end again.
                self.ended.retain(|(of, end)| of != subject || *end <= event.is.since);
            }
            // The same message reports an earlier outage as over, and this is the next one.
            let is_next = event.was.condition == Condition::Fine
                && past.iter().any(|past| past.subject == *subject);
            let known = match event.is.condition {
                // A target that was removed begins anew if it comes back.
                Condition::Gone => self.states.remove(subject),
                state => self.states.insert(subject.clone(), state),
            };
            let fits = |known: &Condition| {
                let is_doubted = self.doubted.contains(subject);
                *known == event.was.condition
                    || is_next
                    || (is_doubted
                        && (*known == event.is.condition || event.is.condition == Condition::Gone))
            };
            if !known.as_ref().is_none_or(fits) && !self.forgetful {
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
    let event = |change| AlertEvent {
        change,
        address: None,
        why: None,
        text: String::new(),
        agents: Vec::new(),
    };
    let message = |id: &str, change: Change| Notification {
        id: id.to_string(),
        at: change.is.since,
        alert: name("log"),
        manager: name("main"),
        test: false,
        listed_max: None,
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
        let found = notified.tried(&message(id, outage(from, until)), Fate::Delivered);
        assert_eq!(found.is_ok(), is_right, "{id} {found:?}");
    }
    // The last one goes on after all, and then ends when it was first said to.
    let (was, is) = (Condition::Fine.since(Wall(20)), Condition::Down.since(Wall(30)));
    let down = Change { was, is, ..outage(30, 40) };
    for (id, change) in [("e", down), ("f", outage(30, 40))] {
        assert_eq!(notified.tried(&message(id, change), Fate::Delivered), Ok(()), "{id}");
    }
}
