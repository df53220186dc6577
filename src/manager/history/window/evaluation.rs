//! Turns the replayed results into the timelines of rows and targets.

use std::collections::{BTreeMap, BTreeSet};

use super::agent_rows::HistoricalRow;
use super::{HistoryWindow, RowName, long_failures};
use crate::manager::evaluate::behind_line::NetworkFaults;
use crate::manager::evaluate::fleet_timelines::{FleetTimelines, combine_rows};
use crate::manager::evaluate::layout::{AgentNo, FleetLayout};
use crate::manager::evaluate::own_address::Voter;
use crate::manager::evaluate::site::network_faults;
use crate::manager::evaluate::timeline::Timeline;
use crate::model::stats::{ResultAccumulator, Spans};
use crate::model::{Name, Versioned, Wall};

impl<C: ResultAccumulator> HistoryWindow<C> {
    /// Brings all timelines up to `now`, recomputing only those that have new results or have gone
    /// stale.
    pub fn update_timelines(&mut self, now: Wall) {
        let mut changed = self.take_changed_rows(now);
        let replays = self.replays.values().flat_map(BTreeMap::values);
        let row_count = replays.map(|agent_replay| agent_replay.rows.len()).sum();
        let has_new_rows = self.listed_row_count.replace(row_count) != Some(row_count);
        if has_new_rows {
            self.rebuild_rows();
            // Treat every agent-target pair as changed, because the rebuild has reset all evaluated
            // timelines.
            changed.clone_from(&self.rows);
        }
        // If the queried period lies in the past, check staleness as of its end. Otherwise its
        // results would be considered stale merely because time has passed since then.
        let measured_at = now.min(self.scope.window.until);
        for name in changed {
            let reached_at = self.reached_at.get(&name).copied();
            let earlier = self.earlier.get(&name);
            let RowName { target, agent } = name;
            if let Some(row) = self.row_no(&target, &agent) {
                let mut measured = self.measured(&target, &agent, measured_at);
                if let Some(earlier) = earlier {
                    long_failures::prepend(earlier, &mut measured, self.scope.window.from);
                }
                let own =
                    self.rows_of(&target, &agent).flat_map(|row| Vec::from(row.at_own_address()));
                let voter = Voter::new(&agent, &measured, Spans::from_iter(own), reached_at);
                self.timelines.set_voter(row, voter);
                self.timelines.set_row(&self.layout, row, measured);
                let resolved = self.rows_of(&target, &agent).find_map(|row| row.resolved);
                self.timelines.set_resolved(row, resolved);
            }
        }
        self.update_faults(has_new_rows, now);
        self.timelines.update(&self.layout, now);
        self.updated_at = now;
    }

    /// Passes each agent's outages of the LAN and the line to the timelines of its targets, if they
    /// may have changed or the timelines `are_new`.
    fn update_faults(&mut self, are_new: bool, now: Wall) {
        let mut changed = Vec::new();
        for (agent, replays) in &mut self.replays {
            // A new or changed verdict is always the last.
            let verdict = self.connections.get(agent).and_then(|context| context.verdicts.last());
            let applied = self.applied_verdicts.entry(agent.clone()).or_default();
            let mut has_changed =
                std::mem::replace(applied, verdict.copied()) != *applied || are_new;
            for replay in replays.values_mut() {
                has_changed |= std::mem::take(&mut replay.has_new_faults);
            }
            changed.extend(has_changed.then(|| agent.clone()));
        }
        for agent in changed {
            if let Some(agent_no) = self.agent_no(&agent) {
                let faults = self.faults(&agent, now);
                self.timelines.set_faults(&self.layout, agent_no, faults);
            }
        }
    }

    /// Returns the faults that excuse an agent's targets.
    pub fn faults(&self, agent: &Name, now: Wall) -> NetworkFaults {
        let context = self.connections.get(agent).cloned().unwrap_or_default();
        let recorded = network_faults(&self.site_records(agent), &context, now);
        let archived = self.archived_time(agent);
        if archived.is_empty() {
            return recorded;
        }
        let mut faults = NetworkFaults::default();
        for replay in self.replays_of(agent) {
            faults.add_within(&replay.archived_site.faults, &replay.archived);
        }
        faults.add_within(&recorded, &archived.complement());
        faults
    }

    pub(super) fn agent_no(&self, agent: &Name) -> Option<AgentNo> {
        if let Some(index) = self.fleet.agents.iter().position(|known| known.name == *agent) {
            return Some(AgentNo(index));
        }
        let row = self.rows.iter().position(|row| row.agent == *agent)?;
        Some(self.layout.agents[row])
    }

    /// Returns the agent-target pairs that have changed since the last call, and clears their dirty
    /// flags.
    fn take_changed_rows(&mut self, now: Wall) -> Vec<RowName> {
        let mut changed = Vec::new();
        for (agent, replays) in &mut self.replays {
            for (target, row) in
                replays.values_mut().flat_map(|agent_replay| &mut agent_replay.rows)
            {
                if row.take_changed(now) {
                    changed.push(RowName { target: target.clone(), agent: agent.clone() });
                }
            }
        }
        changed
    }

    /// Rebuilds the list of agent-target pairs, and resets their computed timelines. A pair is
    /// listed if it has records, or if the agent was assigned to the target during the time window.
    fn rebuild_rows(&mut self) {
        let recorded = self.replays.iter().flat_map(|(agent, replays)| {
            let targets = replays.values().flat_map(|agent_replay| agent_replay.rows.keys());
            targets.map(|target| RowName { target: target.clone(), agent: agent.clone() })
        });
        let mut rows: BTreeSet<RowName> = recorded.collect();
        let catalogue = &self.scope.catalogue;
        for target in self.scope.known_targets() {
            for agent in catalogue.candidate_agents(target) {
                let has_records = self.rows_of(&target.label, agent).next().is_some();
                if !has_records
                    && self.scope.has_agent(agent)
                    && self.assigned(target, agent).overlaps(self.scope.window)
                {
                    rows.insert(RowName { target: target.label.clone(), agent: agent.clone() });
                }
            }
        }
        self.rows = Vec::from_iter(rows);
        let rows = self.rows.iter().map(|row| (&row.target, &row.agent));
        self.layout = FleetLayout::new(&self.fleet, catalogue, self.scope.read, rows);
        self.timelines = FleetTimelines::new(&self.layout);
    }

    /// Returns the timeline that `agent` measured for `target`. If several machines have run under
    /// this agent name, their timelines are merged.
    pub(super) fn measured(&self, target: &Name, agent: &Name, now: Wall) -> Timeline {
        let timelines = self.rows_of(target, agent).map(|row| row.timeline(now));
        if let Some(timeline) = timelines.reduce(merge_timelines) {
            return timeline;
        }
        // The agent has no records for this target, so build an empty timeline from the periods in
        // which the target was assigned to it.
        let Some(target) = self.scope.catalogue.get(target) else { return Timeline::default() };
        let assigned = self.assigned(target, agent);
        HistoricalRow::<C>::new(&self.scope, target, assigned, self.scope.read.from).timeline(now)
    }
}

/// Merges the timelines of two machines that have used the same agent name.
fn merge_timelines(a: Timeline, b: Timeline) -> Timeline {
    // Merge the two timelines, so that each fills in the periods in which the other has no results.
    let both = combine_rows(&Versioned::default(), &[&a, &b]);
    let scheduled = Spans::new([a.scheduled, b.scheduled].concat()).into();
    Timeline { scheduled, last_failures: [a.last_failures, b.last_failures].concat(), ..both }
}
