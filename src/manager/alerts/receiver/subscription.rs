//! Which subjects and kinds of event a receiver has subscribed to.

use super::Receiver;
use crate::fleet::Selection;
use crate::manager::board::{AlertSource, SiteReach, VisibleTrouble};
use crate::manager::gate::Verdict;
use crate::model::alert::{EventKind, Subject};

impl Receiver {
    /// Returns the gate's verdict on the part of `subject` that concerns this receiver.
    pub(super) fn verdict(&self, source: &impl AlertSource, subject: &Subject) -> Verdict {
        match self.site_reach(source, subject) {
            Some(reach) => reach.verdict,
            None => source.verdict(subject, &self.part),
        }
    }

    /// If `subject` is a partial outage, and the receiver only hears of those that affect its sites,
    /// returns how they are affected.
    pub(super) fn site_reach(
        &self,
        source: &impl AlertSource,
        subject: &Subject,
    ) -> Option<SiteReach> {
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
