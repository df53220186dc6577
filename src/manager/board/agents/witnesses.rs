//! Collects what agents at other locations see of the targets that one agent has lost, so that its
//! [guess](crate::manager::evaluate::site::Guess) about its line can be reviewed.

use super::live_agent::LiveAgent;
use crate::manager::board::rows::{LiveRow, Rows};
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::Witness;
use crate::model::Wall;

/// Returns the agents that are connected, and at a different location than `agent`.
pub(super) fn candidates(agents: &[LiveAgent], agent: &LiveAgent) -> impl Iterator<Item = AgentNo> {
    AgentNo::all(agents).filter(move |other| {
        let other = &agents[other.0];
        other.connected_link().is_some() && agent.is_apart_from(other)
    })
}

/// Returns how each candidate has fared since `since` with the targets that agent `index` has lost.
pub(super) fn collect(
    agents: &[LiveAgent],
    rows: &Rows,
    index: AgentNo,
    since: Wall,
) -> Vec<Witness> {
    let mut witnesses = vec![Witness::default(); agents.len()];
    for own_row in rows.of_agent(index).filter(|row| is_lost(&rows[*row])) {
        let others = rows.layout().rows_of(rows.layout().target_of(own_row));
        for other in others.filter(|other| rows[*other].last_seen >= Some(since)) {
            let witness = &mut witnesses[rows.layout().agents[other]];
            if is_lost(&rows[other]) {
                witness.failing += 1;
            } else {
                witness.reached += 1;
            }
        }
    }
    candidates(agents, &agents[index.0]).map(|other| witnesses[other]).collect()
}

fn is_lost(row: &LiveRow) -> bool {
    !row.is_stale && row.is_unresponsive()
}
