//! Saves what an agent's rows know of their past, and a restart's replay of the last hour may not show.

use super::Board;
use super::rows::{RowState, TrustHistory};
use crate::base::json::object_fields;
use crate::fleet::TargetId;
use crate::manager::evaluate::layout::{AgentNo, RowNo};
use crate::manager::evaluate::lossy::Suspicion;
use crate::manager::evaluate::suppression::Suppression;
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};

/// What is saved of an agent's rows. The lists differ in their keys and in the rows that they cover: a
/// row has a state only while it is probed and decided, but keeps its memory through a pause.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SavedRows {
    pub states: Vec<RowState>,
    pub memories: Vec<RowMemory>,
    /// The time of the first edit of a check that the agent has yet to apply.
    pub pending_edit: Option<Wall>,
}

object_fields!(SavedRows: states, memories or Vec::new(), pending_edit);

/// The saved past of one of an agent's rows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RowMemory {
    pub id: TargetId,
    /// The first success. It is saved only for a target that is at some agent's own address.
    pub reached_at: Option<Wall>,
    pub trust: TrustHistory,
    /// The outages of paused and removed dependencies. They are saved only for a row that has failed.
    pub former_causes: Vec<Suppression>,
    /// The latest lasting period in which a dependant responded before a failure. It may show that the dependant
    /// doesn't need a dependency that was already down.
    pub responded: Option<Span>,
    /// The evidence of loss, which may be older than the replayed history.
    pub suspicion: Option<Suspicion>,
}

object_fields!(RowMemory: id, reached_at, trust or TrustHistory::default(), former_causes or Vec::new(), responded,
    suspicion);

impl Board {
    /// Returns what [`Board::restore_rows`] needs to restore the rows of `agent` after a restart.
    pub fn saved_rows(&self, agent: &Name) -> SavedRows {
        let states = self.row_states(agent);
        let Some(agent) = self.agents.find(agent) else { return SavedRows::default() };
        let mut memories = Vec::new();
        for &no in self.rows.layout().rows_of_agent(agent) {
            let row = &self.rows[no];
            let target = self.rows.target_of(no);
            let is_needed =
                self.rows.views_of(target).any(|view| !view.own_address.periods().is_empty());
            let mut memory = RowMemory {
                reached_at: row.reached_at.filter(|_| is_needed),
                suspicion: row.timeline.loss().suspicion.as_deref().copied(),
                ..RowMemory::default()
            };
            if row.timeline.has_failed() {
                memory.former_causes.clone_from(&row.former_causes);
                memory.responded = self
                    .rows
                    .layout()
                    .parents(target)
                    .next()
                    .and(row.timeline.last_lasting_response());
            }
            if memory != RowMemory::default() || row.trust.was_trusted() {
                let listed = self.catalogue.listed(&row.target.name);
                memories.extend(listed.map(|it| RowMemory {
                    id: it.id,
                    trust: row.trust,
                    ..memory
                }));
            }
        }
        let pending_edit = self.rows.probed_by(agent).filter_map(|row| row.pending_edit).min();
        SavedRows { states, memories, pending_edit }
    }

    /// Restores the part of what was `saved` on which the replay of the history of `agent` builds.
    pub fn restore_suspicions(&mut self, agent: &Name, saved: &SavedRows, now: Wall) {
        let Some(agent) = self.agents.find(agent) else { return };
        for memory in &saved.memories {
            if let (Some(row), Some(it)) = (self.remembered_row(agent, memory), memory.suspicion) {
                self.rows.update(row, |row| row.timeline.restore_suspicion(it, now));
            }
        }
    }

    fn remembered_row(&self, agent: AgentNo, memory: &RowMemory) -> Option<RowNo> {
        self.rows.layout().row(agent, &self.catalogue.by_id(memory.id)?.label)
    }

    /// Adds what was `saved` at `saved_at` to what the replay of the history of `agent` has shown.
    pub fn restore_rows(&mut self, agent: &Name, saved: &SavedRows, saved_at: Wall) {
        let Some(agent) = self.agents.find(agent) else { return };
        for state in &saved.states {
            let target = self.catalogue.current_name(&state.target, saved_at);
            if let Some(row) = self.rows.layout().row(agent, &target) {
                self.rows.restore(row, state);
            }
        }
        for memory in &saved.memories {
            let Some(row) = self.remembered_row(agent, memory) else { continue };
            self.rows.update(row, |row| {
                row.reached_at = memory.reached_at.or(row.reached_at);
                row.trust.restore(memory.trust);
                row.former_causes.clone_from(&memory.former_causes);
                if let Some(period) = memory.responded {
                    row.timeline.restore_response(period);
                }
                row.mark_changed();
            });
        }
    }
}
