//! Filters the problems of an agent that serves several sites, so that each alert receiver sees
//! only those of its own site.
//!
//! An agent's problems include target names, and the error for a rejected configuration can quote
//! addresses. A receiver that covers only some of the agent's targets must not see the other
//! targets, and doesn't need to know about problems that affect only them.

use super::Board;
use super::agents::LinkState;
use crate::base::units::Host;
use crate::fleet::Selection;
use crate::manager::evaluate::layout::AgentNo;
use crate::model::wording::Problem;
use crate::model::{Name, Target};

/// How much an alert receiver may see of an agent's problems.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VisibleTrouble {
    /// The alert receiver is subscribed to all of the agent's targets, so it gets the unfiltered
    /// message about the agent.
    All,
    /// The receiver is subscribed to only some of the agent's targets. The string describes the
    /// problem without mentioning the other targets, and is worded to follow "agent NAME".
    Restricted(String),
    /// None of the agent's problems affects the targets that the alert receiver subscribes to.
    Unaffected,
}

/// Returns which of the problems of the agent `name` may be shown to a receiver that is
/// subscribed to the targets in `selection`. A restricted description covers only the most
/// severe problem that concerns those targets.
pub fn visible_trouble(board: &Board, name: &Name, selection: &Selection) -> VisibleTrouble {
    match board.agents.find(name).and_then(|agent| restricted_link(board, agent, selection)) {
        Some(link) => {
            link.problems().next().map_or(VisibleTrouble::Unaffected, VisibleTrouble::Restricted)
        }
        None => VisibleTrouble::All,
    }
}

/// Returns the most severe of an agent's problems that concerns the targets in `selection`.
pub fn visible_problem(board: &Board, agent: AgentNo, selection: &Selection) -> Option<Problem> {
    let restricted = restricted_link(board, agent, selection);
    restricted.as_ref().or(board.agents[agent].link.as_ref())?.problem()
}

/// Returns a copy of an agent's connection state that has only the problems of the targets in
/// `selection`, or `None` if there is nothing to hide.
fn restricted_link(board: &Board, agent: AgentNo, selection: &Selection) -> Option<LinkState> {
    let link = board.agents[agent].link.as_ref()?;
    let targets = board.rows.probed_by(agent).map(|row| &row.target);
    let (selected, others): (Vec<&Target>, Vec<&Target>) =
        targets.partition(|target| selection.has_target(&target.name));
    // The agent may still list a target that was taken away from it.
    if others.is_empty() && link.stale.iter().all(|target| selection.has_target(target)) {
        return None;
    }

    let mut restricted = link.clone();
    // Hide the reason why the agent rejected its configuration, because that text can include the
    // addresses of targets that are not selected.
    if let Some(reason) = &mut restricted.rejected {
        reason.clear();
    }
    restricted.stale.retain(|target| selection.has_target(target));

    // `link.unresolved` counts all targets whose host names can't be resolved, but `link.stale` may
    // list only some of them. Assume that any selected target with a host name could be one of the
    // unlisted ones.
    let unlisted = link.unresolved.saturating_sub(link.stale.len() as u64);
    let with_host_name =
        selected.iter().filter(|target| matches!(target.address.host, Host::Name(_)));
    let listed = restricted.stale.len() as u64;
    restricted.unresolved = (listed + unlisted).min(with_host_name.count() as u64);

    Some(restricted)
}
