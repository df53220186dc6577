//! Rebuilds the in-memory state of agents and targets when a fleet file is loaded.

use std::collections::HashMap;
use std::sync::Arc;

use super::live_row::LiveRow;
use super::{AnnouncedTarget, Board, Event, LiveAgent};
use crate::manager::evaluate::fleet_timelines::FleetTimelines;
use crate::manager::evaluate::layout::{AgentNo, FleetLayout, RowNo, TargetNo};
use crate::model::config::{AgentNames, Fleet, FleetAgent};
use crate::model::maintenance::{Span, TargetAndGroup};
use crate::model::{self, Name, Wall};

impl Board {
    /// Applies a new fleet configuration.
    ///
    /// A renamed target keeps its state, but a renamed agent does not.
    pub fn set_fleet(&mut self, fleet: &Fleet, now: Wall) {
        // Set `started_at` if it is still `Wall(0)`, which means that this is the first fleet
        // configuration since the manager started.
        if self.started_at == Wall(0) {
            self.started_at = now;
        }
        self.zone = fleet.zone_of(None);
        self.group_zones.clear();
        for group in &fleet.groups {
            if let Some(zone) = &group.zone {
                self.group_zones.insert(group.name.clone(), zone.clone());
            }
        }

        let catalogue = fleet.catalogue();
        let named_at = std::mem::replace(&mut self.catalogue, Arc::clone(&catalogue)).stamp();
        self.redact_forgotten();
        for (name, _) in &mut self.removed_outages {
            *name = catalogue.current_name(name, named_at);
        }

        // Key the existing state by each target's new name.
        let new_names: Vec<Name> = TargetNo::all(&self.targets)
            .map(|target| catalogue.current_name(&self.target_config(target).name, named_at))
            .collect();
        let old_targets = new_names.into_iter().zip(self.targets.drain(..)).collect();
        let mut old_rows = HashMap::with_capacity(self.rows.len());
        for row in self.rows.drain(..) {
            let target = catalogue.current_name(&row.target.name, named_at);
            old_rows.insert((row.agent.clone(), target), row);
        }

        self.rebuild_rows(fleet, old_rows, now);
        self.rebuild_targets(fleet, old_targets);
        self.update_unassigned(fleet, now);
    }

    /// Redacts the event log, removing the names of targets, groups and agents that were deleted
    /// with `remove --with-data`.
    fn redact_forgotten(&mut self) {
        for event in &mut self.events {
            let text = self.catalogue.redact(&event.text, event.at);
            if text != event.text {
                *event = Arc::new(Event { text, change: None, ..**event });
            }
        }
    }

    /// Builds the state of each agent in the fleet, and of each agent-target pair. Existing pairs
    /// are taken from `old_rows`, which is keyed by agent and target name.
    fn rebuild_rows(
        &mut self,
        fleet: &Fleet,
        mut old_rows: HashMap<(Name, Name), LiveRow>,
        now: Wall,
    ) {
        let agents = std::mem::take(&mut self.agents).into_iter();
        let mut agents: HashMap<Name, LiveAgent> =
            agents.map(|agent_state| (agent_state.name.clone(), agent_state)).collect();
        for FleetAgent { name, .. } in &fleet.agents {
            let old_agent = agents.remove(name).unwrap_or_default();
            let mut agent =
                LiveAgent { name: name.clone(), groups: fleet.groups_of(name), ..old_agent };
            agent.records.set_anchors(&self.catalogue, name);
            agent.matcher.set_catalogue(&self.catalogue, AgentNames::only(name));
            for monitored in fleet.watched_by(name) {
                let old_row = old_rows.remove(&(name.clone(), monitored.target.name.clone()));
                self.rows.push(match old_row {
                    Some(row) => row.reconfigured(monitored),
                    None => LiveRow::new(name.clone(), monitored, now),
                });
            }
            self.agents.push(agent);
        }
    }

    /// Sorts and indexes the agent-target pairs, rebuilds the list of targets, and schedules a full
    /// evaluation. Targets that are still in the fleet keep their previous state, which is taken
    /// from `old_targets`. The finished outages of the other targets move to `removed_outages`.
    fn rebuild_targets(&mut self, fleet: &Fleet, mut old_targets: HashMap<Name, AnnouncedTarget>) {
        self.rows.shrink_to_fit();
        self.rows.sort_by_cached_key(|row| (row.target.name.clone(), row.agent.clone()));
        let agent_names = self.agents.iter().map(|agent| agent.name.clone());
        self.agent_nos = agent_names.zip((0..).map(AgentNo)).collect();
        self.plan = FleetLayout::new(
            fleet,
            &self.catalogue,
            Span::ALL,
            self.rows.iter().map(LiveRow::names),
        );

        for target in TargetNo::all(&self.plan.targets) {
            let previous = old_targets.remove(&self.target_config(target).name).unwrap_or_default();
            self.targets.push(AnnouncedTarget { is_new: true, ..previous });
        }
        for (name, removed) in old_targets {
            self.removed_outages
                .extend(removed.finished_outages.into_iter().map(|outage| (name.clone(), outage)));
        }

        self.timelines = FleetTimelines::new(&self.plan);
        self.restore_announced();
        self.mark_all_dirty();
    }

    pub fn target_count(&self) -> usize {
        self.targets.len()
    }

    pub(super) fn row_of(&self, agent: &Name, target: &Name) -> Option<RowNo> {
        self.plan.row(*self.agent_nos.get(agent)?, target)
    }

    /// Returns a target's name and group, which silences and maintenance windows match against.
    pub(super) fn name_and_group(&self, target: TargetNo) -> TargetAndGroup<'_> {
        (&self.target_config(target).name, self.plan.targets[target].group.as_ref())
    }

    /// Returns a target as configured in the fleet file.
    pub(super) fn target_config(&self, target: TargetNo) -> &model::Target {
        let mut rows = self.plan.rows_of(target);
        &self.rows[rows.next().expect("every target has at least one row")].target
    }
}
