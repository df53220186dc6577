//! Finds the target or agent that a [`Subject`] names.

use super::agents::Agents;
use super::rows::Rows;
use crate::manager::evaluate::layout::{AgentNo, TargetNo};
use crate::model::alert::Subject;

/// A [`Subject`] that identifies its target or agent by index instead of by name.
#[derive(Debug, Clone, Copy)]
pub(super) enum SubjectIndex {
    Target(TargetNo),
    Certificate(TargetNo),
    /// An agent, or the line or backup line of its site.
    Agent(AgentNo),
    /// A partial outage, in which the target is down for only some of its agents.
    PartialOutage(TargetNo),
}

impl SubjectIndex {
    /// Resolves a subject's name to an index. Returns `None` if it is not a target or agent in the
    /// fleet.
    pub fn find(subject: &Subject, rows: &Rows, agents: &Agents) -> Option<SubjectIndex> {
        Some(match subject {
            Subject::Target(name) => SubjectIndex::Target(rows.layout().target_index(name)?),
            Subject::Certificate(name) => {
                SubjectIndex::Certificate(rows.layout().target_index(name)?)
            }
            Subject::Agent(name) | Subject::Line(name) | Subject::Backup(name) => {
                SubjectIndex::Agent(agents.find(name)?)
            }
            Subject::Locations(name) => {
                SubjectIndex::PartialOutage(rows.layout().target_index(name)?)
            }
            Subject::Manager(_)
            | Subject::Receiver(_)
            | Subject::Export(_)
            | Subject::FleetFile(_)
            | Subject::Coverage(_) => return None,
        })
    }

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
