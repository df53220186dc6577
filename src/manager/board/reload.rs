//! Makes the rows: one for each target of each agent in the fleet file.

use std::collections::HashMap;
use std::sync::Arc;

use super::live_row::LiveRow;
use super::{AnnouncedTarget, Board, Event, LiveAgent};
use crate::manager::evaluate::fleet_timelines::Verdicts;
use crate::manager::evaluate::layout::{AgentNo, Plan, RowNo, TargetNo};
use crate::model::config::{Fleet, FleetAgent, NameHistory};
use crate::model::maintenance::Called;
use crate::model::{self, Name, Wall};

impl Board {
    /// Follows a new fleet file. Agents keep what they know as long as their names stay, targets also under
    /// new ones.
    pub fn set_fleet(&mut self, fleet: &Fleet, now: Wall) {
        if self.began == Wall(0) {
            self.began = now;
        }
        let edited = std::mem::replace(&mut self.edits, Arc::clone(&fleet.edits)).latest;
        self.hide_forgotten(&fleet.edits.names);
        let called = |name: &Name| fleet.edits.names.now(name, edited).clone();
        let names = TargetNo::all(&self.targets).map(|no| called(&self.configured(no).name));
        let targets =
            names.collect::<Vec<Name>>().into_iter().zip(self.targets.drain(..)).collect();
        let rows =
            self.rows.drain(..).map(|row| ((row.agent.clone(), called(&row.target.name)), row));
        let rows = rows.collect();
        self.list_rows(fleet, rows, now);
        self.index(fleet, targets);
    }

    /// Leaves nothing in events and noted outages of what was removed with its data.
    fn hide_forgotten(&mut self, names: &NameHistory) {
        for event in &mut self.events {
            let text = names.cut(&event.text, event.at);
            if text != event.text {
                *event = Arc::new(Event { text, change: None, ..**event });
            }
        }
        self.left.retain(|(name, outage)| !names.has_forgotten(name, outage.from));
    }

    /// Makes the agents of a fleet and their rows. `known` are the rows so far, by agent and target.
    fn list_rows(&mut self, fleet: &Fleet, mut known: HashMap<(Name, Name), LiveRow>, now: Wall) {
        let agents = std::mem::take(&mut self.agents).into_iter();
        let mut agents: HashMap<Name, LiveAgent> = agents.map(|a| (a.name.clone(), a)).collect();
        for FleetAgent { name, .. } in &fleet.agents {
            let before = agents.remove(name).unwrap_or_default();
            let mut agent =
                LiveAgent { name: name.clone(), groups: fleet.groups_of(name), ..before };
            agent.records.follow(fleet, name);
            for watched in fleet.watched_by(name) {
                let old = known.remove(&(name.clone(), watched.target.name.clone()));
                self.rows.push(match old {
                    Some(row) => row.renewed(watched),
                    None => LiveRow::new(name.clone(), watched, now),
                });
            }
            self.agents.push(agent);
        }
    }

    /// Sorts the rows, finds them by agent and target, and begins their verdicts anew.
    fn index(&mut self, fleet: &Fleet, mut known: HashMap<Name, AnnouncedTarget>) {
        self.rows.shrink_to_fit();
        let names = |row: &LiveRow| (row.target.name.clone(), row.agent.clone());
        self.rows.sort_by_cached_key(names);
        let names = self.agents.iter().map(|agent| agent.name.clone());
        self.agent_nos = names.zip((0..).map(AgentNo)).collect();
        self.plan = Plan::new(fleet, self.rows.iter().map(LiveRow::names));
        for target in TargetNo::all(&self.plan.targets) {
            let known = known.remove(&self.configured(target).name).unwrap_or_default();
            self.targets.push(AnnouncedTarget { is_new: true, ..known });
        }
        for (name, left) in known {
            self.left.extend(left.ended.into_iter().map(|ended| (name.clone(), ended)));
        }
        self.verdicts = Verdicts::new(&self.plan);
        self.restore_announced();
        self.look_at_all();
    }

    pub fn target_count(&self) -> usize {
        self.targets.len()
    }

    pub(super) fn row_of(&self, agent: &Name, target: &Name) -> Option<RowNo> {
        self.plan.row(*self.agent_nos.get(agent)?, target)
    }

    pub(super) fn called(&self, target: TargetNo) -> Called<'_> {
        (&self.configured(target).name, self.plan.targets[target].group.as_ref())
    }

    /// A target as the fleet has it.
    pub(super) fn configured(&self, target: TargetNo) -> &model::Target {
        let mut rows = self.plan.rows_of(target);
        &self.rows[rows.next().expect("a target has rows")].target
    }
}
