//! Keeps the identity of each incident at PagerDuty or Alertmanager fixed until it is resolved.
//!
//! Those services recognise an incident by its key or its labels. If these followed the fleet file,
//! renaming or regrouping a target would open a second incident, and orphan the first.
//!
//! Neither service pages anybody for a change within an incident. When a lesser problem turns into
//! an outage, a second incident is therefore opened, and both last until the recovery.

use std::collections::HashMap;

use super::state::{Opened, ReceiverState};
use crate::fleet::Fleet;
use crate::model::Name;
use crate::model::alert::{AlertEvent, AlertRule, Labels, Notification, Subject, Urgency};

/// The groups and tags that a new incident gets.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Routing {
    targets: HashMap<Name, (Option<Name>, Vec<Name>)>,
    agents: HashMap<Name, Name>,
}

impl Routing {
    pub(super) fn new(rule: &AlertRule, fleet: &Fleet) -> Routing {
        let mut routing = Routing::default();
        if !rule.has_incidents() {
            return routing;
        }
        for target in &fleet.targets {
            if target.group.is_some() || !target.tags.is_empty() {
                let labels = (target.group.clone(), target.tags.clone());
                routing.targets.insert(target.name.clone(), labels);
            }
        }
        for agent in &fleet.agents {
            let mut groups = fleet.groups_of(&agent.name);
            // A label holds one group, and must not show another customer's.
            if groups.len() > 1 {
                groups.retain(|group| rule.targets.iter().any(|own| own.matches_group(group)));
            }
            if let [group] = &groups[..] {
                routing.agents.insert(agent.name.clone(), group.clone());
            }
        }
        routing
    }

    fn labels(&self, subject: &Subject, manager: &Name) -> Labels {
        let name = subject.name();
        let (group, tags) = match subject {
            _ if subject.names_target() => self.targets.get(name).cloned().unwrap_or_default(),
            _ if subject.names_agent() => (self.agents.get(name).cloned(), Vec::new()),
            _ => (None, Vec::new()),
        };
        Labels { group, tags, ..Labels::plain(subject, manager) }
    }
}

impl ReceiverState {
    /// Forgets the incidents that are over, and records those that an earlier release opened, which
    /// have neither a group nor tags. No message may be in flight.
    pub(super) fn sync_opened(&mut self, rule: &AlertRule, manager: &Name) {
        let opened = &mut self.opened;
        if !rule.has_incidents() {
            return opened.clear();
        }
        opened.retain(|subject, _| self.notified.contains_key(subject));
        for subject in self.notified.keys() {
            if !opened.contains_key(subject) {
                let labels = Labels::plain(subject, manager);
                opened.insert(subject.clone(), Opened { labels, summary: None });
            }
        }
    }

    /// Gives each event of `message` the labels of its incident, choosing them if it opens one.
    pub(super) fn label_events(&mut self, message: &mut Notification, routing: &Routing) {
        let opened = &mut self.opened;
        // The incidents of targets that have been renamed. Another target may have that name now.
        let mut renamed = Vec::new();
        for (subject, incident) in opened.iter() {
            if incident.labels.name != *subject.name() {
                let original = subject.clone().renamed(|_| incident.labels.name.clone());
                renamed.push((original, incident.labels.serial.unwrap_or(1)));
            }
        }

        for event in message.events.iter_mut().filter(|event| !event.is_past()) {
            let subject = &event.change.subject;
            let open = self.notified.get(subject).filter(|known| !known.is_over());
            let labels = match opened.get(subject) {
                Some(incident) if open.is_some() || event.is_recovery() => {
                    let escalated = incident.labels.escalated
                        || open.is_some_and(|known| known.is_exceeded_by(event.urgency()));
                    Labels { escalated, ..incident.labels.clone() }
                }
                _ => {
                    let namesakes = renamed.iter().filter(|(original, _)| original == subject);
                    let serial = namesakes.map(|(_, serial)| serial + 1).max();
                    Labels {
                        serial,
                        warning: event.urgency() == Urgency::Warning,
                        ..routing.labels(subject, &message.manager)
                    }
                }
            };
            let summary = Some(event.text.clone());
            opened.insert(subject.clone(), Opened { labels: labels.clone(), summary });
            event.labels = Some(labels);
        }
    }

    /// Returns the text that was last sent about the subject of `event`.
    pub(super) fn last_summary(&self, event: &AlertEvent) -> String {
        let subject = &event.subject;
        let sent = self.opened.get(subject).and_then(|opened| opened.summary.clone());
        sent.unwrap_or_else(|| format!("{} {}", subject.name(), event.state_name()))
    }
}
