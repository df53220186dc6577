//! Restricts the problems of an agent that serves several sites to those of one site.
//!
//! An agent's problems name targets, and a rejected configuration can quote their addresses. A
//! receiver that covers only some of the agent's targets must not learn about the others, and has
//! no use for a problem that affects only them.

use super::{Board, LinkState};
use crate::base::units::Host;
use crate::model::config::Selection;
use crate::model::{Name, Target};

/// What a receiver may be told about an agent that is in trouble.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VisibleTrouble {
    /// The receiver covers all of the agent's targets, and gets the usual message.
    All,
    /// The receiver gets this description instead of the usual one.
    Restricted(String),
    /// No problem affects the receiver's targets.
    Unaffected,
}

impl Board {
    pub(super) fn visible_trouble(&self, name: &Name, selection: &Selection) -> VisibleTrouble {
        let agent = self.agent_nos.get(name).map(|agent| &self.agents[*agent]);
        let Some(link) = agent.and_then(|agent| agent.link.as_ref()) else {
            return VisibleTrouble::All;
        };
        let targets = self.rows.iter().filter(|row| row.agent == *name).map(|row| &row.target);
        let (selected, others): (Vec<&Target>, Vec<&Target>) =
            targets.partition(|target| selection.has_target(&target.name));
        if others.is_empty() {
            return VisibleTrouble::All;
        }
        match restrict_link(link, &selected, selection).problems().next() {
            Some(problem) => VisibleTrouble::Restricted(format!("agent {name} {problem}")),
            None => VisibleTrouble::Unaffected,
        }
    }
}

/// Returns `link` without anything that refers to targets other than the `selected` ones.
fn restrict_link(link: &LinkState, selected: &[&Target], selection: &Selection) -> LinkState {
    let mut restricted = link.clone();
    if let Some(reason) = &mut restricted.rejected {
        reason.clear();
    }
    restricted.stale.retain(|target| selection.has_target(target));

    // The agent only counts the unresolved targets that it doesn't list, so any target with a host
    // name may be among them.
    let unlisted = link.unresolved.saturating_sub(link.stale.len() as u64);
    let named = selected.iter().filter(|target| matches!(target.address.host, Host::Name(_)));
    let listed = restricted.stale.len() as u64;
    restricted.unresolved = (listed + unlisted).min(named.count() as u64);

    // A limitation names nothing but targets, and the receiver redacts those names itself.
    restricted.limitations.take_if(|limitations| {
        selected.iter().all(|target| limitations.describe_target(&target.name).is_none())
    });
    restricted
}
