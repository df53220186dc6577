//! Which subjects and kinds of event a receiver has subscribed to.

use super::Receiver;
use crate::fleet::Selection;
use crate::manager::board::{AlertSource, SiteReach, VisibleTrouble};
use crate::manager::gate::{self, ReceiverFacts, ReceiverKind, Ruling};
use crate::model::alert::{Change, EventKind, Subject};

impl Receiver {
    /// Asks the gate what this receiver is to know about `subject`.
    pub(super) fn ruling(&self, source: &impl AlertSource, subject: &Subject) -> Ruling<'_> {
        let reach = self.site_reach(source, subject);
        let verdict = reach.map_or_else(|| source.verdict(subject, &self.part), |it| it.verdict);
        let facts = ReceiverFacts {
            is_site: subject.is_site(),
            is_subscribed: self.concerns(subject),
            wants_slow: self.wants(EventKind::Slow),
            is_unaffected: self.is_unaffected(source, subject),
            is_responding: source.is_responding(subject),
            lost_at: reach.and_then(|reach| reach.lost_at),
            regained_at: reach.and_then(|reach| reach.regained_at),
            known: self.state.notified.get(subject),
            last_told: if verdict.is_recurring() { self.last_told(subject) } else { None },
            loss_pace: self.loss_pace(),
        };
        let kind =
            if self.rule.has_incidents() { ReceiverKind::Incidents } else { ReceiverKind::People };
        gate::rule_for(verdict, kind, facts)
    }

    /// Returns whether `change` resolves an incident, which is sent whatever the receiver has subscribed to.
    pub(super) fn closes_incident(&self, change: &Change) -> bool {
        self.rule.has_incidents() && change.is_recovery()
    }

    /// If `subject` is a partial outage, and the receiver only hears of those that affect its sites,
    /// returns how they are affected.
    fn site_reach(&self, source: &impl AlertSource, subject: &Subject) -> Option<SiteReach> {
        match subject {
            Subject::Locations(target)
                if self.rule.has_default_events() && self.concerns(subject) =>
            {
                source.site_reach(target, &self.part)
            }
            _ => None,
        }
    }

    /// Returns whether `subject` is an agent whose problems concern only other receivers' targets.
    pub(super) fn is_unaffected(&self, source: &impl AlertSource, subject: &Subject) -> bool {
        let Subject::Agent(agent) = subject else { return false };
        source.visible_trouble(agent, &self.part) == VisibleTrouble::Unaffected
    }

    pub(super) fn wants(&self, on: EventKind) -> bool {
        self.rule.on.contains(&on) || (on == EventKind::Partly && self.rule.has_default_events())
    }

    /// Returns whether the receiver is subscribed to events about `subject`.
    pub fn concerns(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Certificate(_) if !self.wants(EventKind::Certificate) => false,
            Subject::Locations(_) if !self.wants(EventKind::Partly) => false,
            Subject::Receiver(name) if *name == self.rule.name => false,
            Subject::Target(name) | Subject::Certificate(name) | Subject::Locations(name) => {
                self.part.has_target(name)
            }
            Subject::Agent(name) | Subject::Line(name) | Subject::Backup(name) => {
                self.wants(EventKind::Agent) && self.part.has_agent(name)
            }
            Subject::Receiver(_) | Subject::Export(_) | Subject::FleetFile(_) => {
                self.wants(EventKind::Agent) && self.part == Selection::default()
            }
            Subject::Coverage(_) => self.wants(EventKind::Agent),
            Subject::Manager(_) => self.wants(EventKind::Alive),
        }
    }
}
