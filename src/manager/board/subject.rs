//! Finds the target or agent that a [`Subject`] names.

use super::Board;
use crate::manager::evaluate::layout::{AgentNo, TargetNo};
use crate::model::alert::Subject;

/// A [`Subject`] that identifies its target or agent by index instead of by name.
#[derive(Debug, Clone, Copy)]
pub enum SubjectIndex {
    Target(TargetNo),
    Certificate(TargetNo),
    /// An agent, or the line or backup line of its site.
    Agent(AgentNo),
    /// A partial outage, in which the target is down for only some of its agents.
    PartialOutage(TargetNo),
}

impl Board {
    /// Resolves a subject's name to an index. Returns `None` if it is not a target or agent in the
    /// fleet.
    pub fn find_subject(&self, subject: &Subject) -> Option<SubjectIndex> {
        let index = match subject {
            Subject::Target(_) => SubjectIndex::Target,
            Subject::Certificate(_) => SubjectIndex::Certificate,
            Subject::Locations(_) => SubjectIndex::PartialOutage,
            _ if subject.is_site() => {
                return self.agents.find(subject.name()).map(SubjectIndex::Agent);
            }
            _ => return None,
        };
        self.rows.find_target(subject.name()).map(index)
    }
}

impl SubjectIndex {
    /// Returns the target that this subject refers to, or `None` if the subject is an agent.
    pub fn target(self) -> Option<TargetNo> {
        match self {
            SubjectIndex::Target(target)
            | SubjectIndex::Certificate(target)
            | SubjectIndex::PartialOutage(target) => Some(target),
            SubjectIndex::Agent(_) => None,
        }
    }
}
