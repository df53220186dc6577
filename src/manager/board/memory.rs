//! Saves what an agent's rows know of their past, and a restart's replay of the last hour may not show.

use super::Board;
use super::rows::{RowState, TrustHistory};
use crate::base::json::object_fields;
use crate::fleet::TargetId;
use crate::manager::evaluate::suppression::Suppression;
use crate::model::{Name, Wall};

/// What is saved of an agent's rows. The lists differ in their keys and in the rows that they cover: a
/// row has a state only while it is probed and decided, but keeps its memory through a pause.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SavedRows {
    pub states: Vec<RowState>,
    pub memories: Vec<RowMemory>,
}

object_fields!(SavedRows: states, memories or Vec::new());

/// The saved past of one of an agent's rows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RowMemory {
    pub id: TargetId,
    /// The first success. It is saved only for a target that is at some agent's own address.
    pub reached_at: Option<Wall>,
    pub trust: TrustHistory,
    /// The outages of paused and removed dependencies. They are saved only for a row that has failed.
    pub former_causes: Vec<Suppression>,
}

object_fields!(RowMemory: id, reached_at, trust or TrustHistory::default(), former_causes or Vec::new());

impl Board {
    /// Returns what [`Board::restore_rows`] needs to restore the rows of `agent` after a restart.
    pub fn saved_rows(&self, agent: &Name) -> SavedRows {
        let states = self.row_states(agent);
        let Some(agent) = self.agents.find(agent) else { return SavedRows::default() };
        let mut memories = Vec::new();
        for &no in self.rows.layout().rows_of_agent(agent) {
            let row = &self.rows[no];
            let mut views = self.rows.views_of(self.rows.target_of(no));
            let is_needed = views.any(|view| !view.own_address.periods().is_empty());
            let reached_at = row.reached_at.filter(|_| is_needed);
            let former_causes =
                if row.timeline.has_failed() { row.former_causes.clone() } else { Vec::new() };
            if reached_at.is_some() || row.trust.was_trusted() || !former_causes.is_empty() {
                let target = self.catalogue.listed(&row.target.name);
                memories.extend(target.map(|it| RowMemory {
                    id: it.id,
                    reached_at,
                    trust: row.trust,
                    former_causes,
                }));
            }
        }
        SavedRows { states, memories }
    }

    /// Adds what was `saved` at `saved_at` to what the replay of the history of `agent` has shown.
    pub fn restore_rows(&mut self, agent: &Name, saved: &SavedRows, saved_at: Wall) {
        let Some(agent) = self.agents.find(agent) else { return };
        for memory in &saved.memories {
            let target = self.catalogue.by_id(memory.id);
            let Some(row) = target.and_then(|it| self.rows.layout().row(agent, &it.label)) else {
                continue;
            };
            self.rows.update(row, |row| {
                row.reached_at = memory.reached_at.or(row.reached_at);
                row.trust.restore(memory.trust);
                row.former_causes.clone_from(&memory.former_causes);
                row.mark_changed();
            });
        }
        for state in &saved.states {
            let target = self.catalogue.current_name(&state.target, saved_at);
            if let Some(row) = self.rows.layout().row(agent, &target) {
                self.rows.restore(row, state);
            }
        }
    }
}
