//! Deletes the records of agents that were removed with their data.
//!
//! Such a history is kept if it has results for a target that remains. It no longer grows, so its size
//! would never make it give way. It therefore reaches only as far back as the other histories do.

use crate::base::error::Result;
use crate::base::units::format_count;
use crate::manager::shared::Shared;
use crate::manager::store::agent_state::AgentState;
use crate::manager::store::replay;
use crate::manager::store::run_log::{self, Runs};
use crate::model::stats::Spans;
use crate::model::{Id, Name, Wall};
use crate::sys::log;
use crate::sys::threads::lock;

impl Shared {
    pub(super) fn delete_forgotten_records(&self) -> Result<()> {
        let catalogue = self.fleet().catalogue();
        if catalogue.last_forgetting().is_none() {
            return Ok(());
        }
        let _one_at_a_time = lock(&self.retaining);
        let mut forgotten = Vec::new();
        let mut others = Vec::new();
        for (agent, id, _) in replay::histories(self.data())? {
            let until = catalogue.agent_forgotten_until(&agent);
            match until.filter(|until| self.can_delete_oldest(&agent, id, *until)) {
                Some(until) => forgotten.push((agent, id, until)),
                None => others.push((agent, id)),
            }
        }
        if forgotten.is_empty() {
            return Ok(());
        }

        let mut horizon = Wall(0);
        for (agent, id) in &others {
            horizon = horizon.max(self.deleted_until(agent, *id)?.unwrap_or_default());
        }
        for (agent, id, until) in forgotten {
            self.delete_archived_records(&agent, id, horizon.min(until))?;
        }
        Ok(())
    }

    /// Returns the time of the first and the last record in a history's oldest segment.
    fn oldest_times(&self, agent: &Name, id: Id) -> Option<(Wall, Wall)> {
        let [oldest, _] = self.oldest_segments(id);
        // A segment that has only gaps, or is unreadable, is of no use to any report.
        Some(self.extent(agent.as_str(), id, &oldest?).and_then(|it| it.times).unwrap_or_default())
    }

    /// Returns whether a history's oldest segment ends before `until`, and is archived.
    fn can_delete_oldest(&self, agent: &Name, id: Id, until: Wall) -> bool {
        self.oldest_times(agent, id).is_some_and(|(_, last)| last < until)
            && self.unarchived_time_of_oldest(agent.as_str(), id).is_empty()
    }

    /// Returns the time of a history's oldest record, if retention has deleted earlier ones.
    fn deleted_until(&self, agent: &Name, id: Id) -> Result<Option<Wall>> {
        let (runs, _) = Runs::read(&run_log::path(self.data(), id))?;
        // A run that continues a restored one also begins late, but nothing of it was ever stored.
        let has_deleted =
            runs.oldest_first().iter().any(|run| run.deleted.totals != Default::default());
        Ok(self.oldest_times(agent, id).filter(|_| has_deleted).map(|(first, _)| first))
    }

    /// Deletes the segments of a history that end before `until`, as far as they are archived.
    fn delete_archived_records(&self, agent: &Name, id: Id, until: Wall) -> Result<()> {
        let mut records = 0;
        while self.can_delete_oldest(agent, id, until) {
            records += self.delete_oldest(id, &Spans::default())?;
        }
        if records == 0 {
            return Ok(());
        }
        let records = format_count(records);
        log::line(format_args!(
            "history: {records} records of an agent that was removed with its data deleted"
        ));

        // The reason for a disconnection may have the site's address. If the name is in use again, the
        // state belongs to the new agent's link.
        if self.fleet().agent(agent).is_none()
            && let Some(mut state) = AgentState::load_own(self.data(), agent)?
        {
            state.away.iter_mut().for_each(|away| away.text.clear());
            state.save(self.data(), agent)?;
        }
        Ok(())
    }
}
