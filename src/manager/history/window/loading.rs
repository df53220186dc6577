//! Fills a window from the stored histories, and follows later records and edits.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::{replace, take};
use std::path::Path;
use std::sync::Arc;

use super::agent_rows::AgentReplay;
use super::long_term::LongTermFiles;
use super::reading::{StoredHistory, histories};
use super::{HistoryWindow, RowName};
use crate::base::error::Result;
use crate::fleet::{Catalogue, Fleet, Matcher};
use crate::manager::history::scope::Scope;
use crate::manager::history::statistics::Statistics;
use crate::manager::store::agent_state::history_dir;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::tail::RunId;
use crate::model::maintenance::Span;
use crate::model::record::Record;
use crate::model::stats::{ResultAccumulator, Spans};
use crate::model::{Epoch, Id, Name, Wall};
use crate::sys::{cancellation, log};

impl<C: Statistics> HistoryWindow<C> {
    /// Reads the stored histories of all agents, including agents that have left the fleet.
    ///
    /// Every replayed record is also passed to `on_record`. Call [`HistoryWindow::update_timelines`] before
    /// querying timelines.
    pub fn read(
        data: &Path,
        fleet: &Arc<Fleet>,
        scope: Scope,
        now: Wall,
        mut on_record: impl FnMut(&Matcher, &Name, RunId, &Record),
    ) -> Result<HistoryWindow<C>> {
        let mut history = HistoryWindow {
            scope,
            fleet: Arc::clone(fleet),
            data: data.to_path_buf(),
            ..HistoryWindow::default()
        };
        if history.scope.archiving.is_none() {
            history.saved.read(data, &history.scope.catalogue).unwrap_or_else(log::line);
        }
        for machines in histories(data, &history.scope.catalogue)?.chunk_by(|a, b| a.0 == b.0) {
            if history.scope.has_agent(&machines[0].0) {
                history.read_agent(machines, now, &mut on_record)?;
            }
        }
        Ok(history)
    }

    /// Reads the histories of the `machines` that have used one agent's name, oldest first. If that fails,
    /// nothing is added.
    fn read_agent(
        &mut self,
        machines: &[(Name, Id)],
        now: Wall,
        on_record: &mut dyn FnMut(&Matcher, &Name, RunId, &Record),
    ) -> Result<()> {
        let agent = &machines[0].0;
        let mut replays = BTreeMap::new();
        let mut deleted: Vec<Span> = Vec::new();
        for &(_, id) in machines {
            cancellation::check()?;
            let stored = StoredHistory::open(&self.data, agent, id)?;
            self.connections.insert(agent.clone(), stored.state.site_context(stored.state.saved));
            for memory in &stored.state.rows.memories {
                if let (Some(target), Some(at)) =
                    (self.scope.catalogue.by_id(memory.id), memory.reached_at)
                {
                    self.reached_at
                        .insert(RowName { target: target.label.clone(), agent: agent.clone() }, at);
                }
            }
            let replay = stored.read(&self.scope, now, &mut |matcher, epoch, record| {
                on_record(matcher, agent, (id, epoch), record);
            })?;

            // A machine without any records left was in use at most until the next one began.
            if let Some(last) = deleted.last_mut().filter(|span| span.is_ongoing()) {
                last.until = stored.oldest()?;
            }
            // Look this up only after the replay, because the manager may delete old records at any
            // time. Any record that still exists now is certain to have been replayed.
            deleted.extend(stored.deleted_time(self.scope.read, &replay.archived)?.iter());
            replays.insert(id, replay);
        }

        let names = replays.values().flat_map(|replay| replay.matcher.agent_names().iter());
        for (span, name) in names.filter(|(_, name)| *name != agent) {
            self.renamed_agents.entry(name.clone()).or_default().push(span);
        }
        self.deleted.insert(agent.clone(), Spans::new(deleted));
        self.replays.insert(agent.clone(), replays);
        Ok(())
    }

    /// Reads the period of `scope`, and evaluates it as of its end.
    pub fn evaluate(data: &Path, fleet: &Arc<Fleet>, scope: Scope) -> Result<HistoryWindow<C>> {
        let now = scope.read.until;
        let mut history = HistoryWindow::read(data, fleet, scope, now, |_, _, _, _| {})?;
        history.add_witnesses()?;
        Ok(history)
    }

    /// Evaluates the period, and widens it if only other agents can tell whether a site has lost a target.
    fn add_witnesses(&mut self) -> Result<()> {
        self.update_timelines(self.scope.read.until);
        self.read_more(self.missing_witnesses().into_iter().collect())?;
        self.update_timelines(self.scope.read.until);
        self.date_long_failures()
    }

    /// Reads those of `agents` that are not in the scope yet.
    fn read_more(&mut self, agents: BTreeSet<Name>) -> Result<()> {
        let Some(known) = &self.scope.agents else { return Ok(()) };
        if agents.is_subset(known) {
            return Ok(());
        }
        self.listed_row_count = None;
        for machines in histories(&self.data, &self.scope.catalogue)?.chunk_by(|a, b| a.0 == b.0) {
            let agent = &machines[0].0;
            if !self.scope.has_agent(agent) && agents.contains(agent) {
                self.read_agent(machines, self.scope.read.until, &mut |_, _, _, _| {})?;
            }
        }
        self.scope.agents.get_or_insert_default().extend(agents);
        Ok(())
    }
}

impl<C: ResultAccumulator> HistoryWindow<C> {
    /// Switches to an edited `fleet`, and evaluates the timelines as of `now`. Returns false, and changes
    /// nothing, if the history has to be read again instead.
    pub fn follow_edit(&mut self, fleet: &Arc<Fleet>, now: Wall) -> bool {
        let Ok(edited) = Scope::new(self.scope.window, fleet, self.scope.changes_max) else {
            return false;
        };
        if !self.can_follow(fleet, &edited) {
            return false;
        }
        self.fleet = Arc::clone(fleet);
        self.scope.targets = edited.targets;
        let old = replace(&mut self.scope.catalogue, edited.catalogue);
        let new = &self.scope.catalogue;
        for (agent, replays) in &mut self.replays {
            replays.values_mut().for_each(|replay| replay.follow_edit(agent, &old, &self.scope));
        }
        for (RowName { target, agent }, at) in take(&mut self.reached_at) {
            if let Some(target) = new.successor(&old, &target) {
                self.reached_at.insert(RowName { target: target.label.clone(), agent }, at);
            }
        }
        self.saved.days = take(&mut self.saved.days).with_current_labels(new);
        self.listed_row_count = None;
        self.update_timelines(now);
        true
    }

    /// Returns whether all that has been read is still right for `fleet`, whose scope is `edited`.
    fn can_follow(&self, fleet: &Fleet, edited: &Scope) -> bool {
        let old = &self.scope.catalogue;
        let new = &edited.catalogue;
        let Some(edits) = new.edits_since(old) else { return false };
        // An agent that has left may have been renamed, and then takes its history along.
        let agents = BTreeSet::from_iter(fleet.agents.iter().map(|agent| &agent.name));
        if self.fleet.agents.iter().any(|agent| !agents.contains(&agent.name)) {
            return false;
        }
        // Results during excluded maintenance aren't counted, and it can be entered for the past.
        let past = Span { until: edits.since, ..Span::ALL };
        for id in &edits.targets {
            let [before, after] = [&self.scope, edited]
                .map(|scope| scope.targets.get(&scope.catalogue.by_id(*id)?.label));
            if let (Some(before), Some(after)) = (before, after)
                && before.excluded.within(past).ne(after.excluded.within(past))
            {
                return false;
            }
        }
        let mut replays = self.replays.values().flat_map(BTreeMap::values);
        !replays.any(|replay| replay.is_outdated_by(&edits, old, new))
    }

    /// Applies a record that was stored after the call to [`HistoryWindow::read`]. Returns the
    /// matcher that maps this agent's records to targets.
    pub fn apply(
        &mut self,
        (agent, id): (&Name, Id),
        clocks: &Clocks,
        epoch: Epoch,
        record: &Record,
        now: Wall,
    ) -> &Matcher {
        let replays = self.replays.entry(agent.clone()).or_default();
        let agent_replay = replays
            .entry(id)
            .or_insert_with(|| AgentReplay::new(&self.scope, agent, &history_dir(&self.data, id)));
        agent_replay.apply(&self.scope, clocks, epoch, record, now);
        &agent_replay.matcher
    }
}

/// Returns the earliest time of which anything is stored, or [`Wall::LAST`] if nothing is.
pub fn oldest(data: &Path, catalogue: &Catalogue) -> Result<Wall> {
    let mut saved = LongTermFiles::default();
    saved.read(data, catalogue)?;
    let mut oldest = saved.oldest();
    for (agent, id) in histories(data, catalogue)? {
        oldest = oldest.min(StoredHistory::open(data, &agent, id)?.oldest()?);
    }
    Ok(oldest)
}
