//! Saves what a row knows of its past, and a restart's replay of the last hour may not show.

use super::Board;
use super::rows::TrustHistory;
use crate::base::json::object_fields;
use crate::fleet::TargetId;
use crate::model::{Name, Wall};

/// The saved past of one of an agent's rows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RowMemory {
    pub id: TargetId,
    /// The first success. It is saved only for a target that is at some agent's own address.
    pub reached_at: Option<Wall>,
    pub trust: TrustHistory,
}

object_fields!(RowMemory: id, reached_at, trust or TrustHistory::default());

impl Board {
    /// Returns the memories of those rows of `agent` that have any.
    pub fn row_memories(&self, agent: &Name) -> Vec<RowMemory> {
        let Some(agent) = self.agents.find(agent) else { return Vec::new() };
        let mut memories = Vec::new();
        for &no in self.rows.layout().rows_of_agent(agent) {
            let row = &self.rows[no];
            let mut views = self.rows.views_of(self.rows.target_of(no));
            let is_needed = views.any(|view| !view.own_address.periods().is_empty());
            let reached_at = row.reached_at.filter(|_| is_needed);
            if reached_at.is_some() || row.trust.was_trusted() {
                let target = self.catalogue.listed(&row.target.name);
                memories.extend(target.map(|it| RowMemory {
                    id: it.id,
                    reached_at,
                    trust: row.trust,
                }));
            }
        }
        memories
    }

    /// Adds the saved `memories` to what the replay of the history of `agent` has shown.
    pub fn restore_memories(&mut self, agent: &Name, memories: &[RowMemory]) {
        let Some(agent) = self.agents.find(agent) else { return };
        for memory in memories {
            let target = self.catalogue.by_id(memory.id);
            let Some(row) = target.and_then(|it| self.rows.layout().row(agent, &it.label)) else {
                continue;
            };
            self.rows.update(row, |row| {
                row.reached_at = memory.reached_at.or(row.reached_at);
                row.trust.restore(memory.trust);
                row.mark_changed();
            });
        }
    }
}
