//! Queries on a target: who probed it, its states, and its uptime.

use std::borrow::Cow;

use super::HistoryWindow;
use crate::base::sort::CompactSort;
use crate::fleet::{AgentNames, CatalogueTarget, Selection};
use crate::manager::board::is_in_lan;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::RowNo;
use crate::manager::evaluate::root_causes::root_causes;
use crate::manager::evaluate::timeline::{StateChange, overlay, periods_in, restrict};
use crate::manager::history::uptime::Uptime;
use crate::model::heartbeat::JobRun;
use crate::model::maintenance::Span;
use crate::model::stats::{ResultAccumulator, Spans};
use crate::model::{Name, Wall};

impl<C: ResultAccumulator> HistoryWindow<C> {
    /// Returns whether `target` was in the LAN of `agent` at the end of the period, or `None` if its
    /// address isn't known.
    pub fn is_in_lan_of(&self, target: &Name, agent: &Name) -> Option<bool> {
        let row = self.row_no(target, agent)?;
        let known = &self.layout.targets[self.layout.target_of(row)];
        let end = self.scope.window.until;
        let resolved = self.rows_of(target, agent).find_map(|row| row.resolved);
        let is_vouched = known.rules.at(end).needs_line == Some(false);
        let lans = self.timelines.lans(self.layout.agents[row]).filter(|_| !is_vouched);
        Some(is_in_lan(known.literal.at(end).or(resolved)?, lans))
    }

    /// Returns the periods in which `target` was assigned to `agent`.
    ///
    /// This omits periods in which the name `agent` belonged to an agent that has since been
    /// renamed. Those periods are listed under that agent's new name.
    pub fn assigned(&self, target: &CatalogueTarget, agent: &Name) -> Spans {
        let renamed = Spans::new(self.renamed_agents.get(agent).cloned().unwrap_or_default());
        let names = AgentNames::only(agent);
        self.scope.catalogue.assigned_since(target, &names, self.scope.read.from).without(&renamed)
    }

    /// Returns the periods in which results for the target are expected from `agent`, because the
    /// agent was assigned to the target or was probing it.
    pub fn expected_from(&self, target: &Name, agent: &Name) -> Spans {
        let mut periods = Vec::from(self.scheduled(target, Some(agent), &Selection::default()));
        if let Some(known) = self.scope.catalogue.get(target) {
            periods.extend(self.assigned(known, agent).iter());
        }
        Spans::new(periods)
    }

    pub fn paused(&self, target: &Name) -> Spans {
        self.scope.catalogue.get(target).map_or_default(CatalogueTarget::paused)
    }

    /// Returns the time for which the state of `target` stays known even if its results are deleted.
    pub fn known_without_results(&self, target: &Name) -> Spans {
        Spans::from_iter(self.saved.days.saved_period(target))
    }

    /// Iterates over one agent's probe statistics for a target. There is a separate item for each
    /// machine that has run as this agent, and for each group that the target has belonged to.
    /// Groups that are not in `selection` are skipped.
    pub fn counts<'w>(
        &'w self,
        target: &'w Name,
        agent: &'w Name,
        selection: &'w Selection,
    ) -> impl Iterator<Item = &'w C> {
        let known = self.scope.catalogue.get(target).into_iter();
        known.flat_map(move |known| {
            self.rows_of(target, agent).flat_map(move |row| row.counts(known, selection))
        })
    }

    /// Returns the periods in which `target` was part of `selection`. This can change over time,
    /// for example when the target moves to another group.
    pub fn selected_spans(&self, target: &Name, selection: &Selection) -> Spans {
        self.scope.catalogue.get(target).map_or_default(|known| selection.spans_of(known))
    }

    /// Returns the latest check-ins of a heartbeat, oldest first.
    pub fn check_ins(&self, target: &Name, selection: &Selection) -> Vec<JobRun> {
        let selected = self.selected_spans(target, selection);
        let rows = self.agents_of(target).flat_map(|agent| self.rows_of(target, agent));
        let mut runs: Vec<_> = rows.flat_map(|row| &row.check_ins).map(|(_, run)| *run).collect();
        runs.retain(|run| selected.contains(run.at));
        runs.compact_sort_by_key(|run| run.at);
        runs
    }

    /// Returns the agents that have probed the target or are configured to.
    pub fn agents_of(&self, target: &Name) -> impl Iterator<Item = &Name> {
        self.row_nos(target, None).map(|row| &self.rows[row].agent)
    }

    /// Returns the state changes of each target that `agent` has results for.
    pub fn changes_seen_by(&self, agent: &Name) -> Vec<(&CatalogueTarget, &[StateChange])> {
        let mut all = Vec::new();
        for name in self.replays_of(agent).flat_map(|replay| replay.rows.keys()) {
            let row = self.rows.binary_search_by_key(&(name, agent), |it| (&it.target, &it.agent));
            if let (Some(target), Ok(row)) = (self.scope.catalogue.get(name), row) {
                all.push((target, &self.timelines.row(RowNo(row)).changes[..]));
            }
        }
        all
    }

    /// Returns the periods in which `target` was unreachable that count as its downtime all the same,
    /// because it has a goal, and the cause was outside its group and not in excluded maintenance.
    pub(super) fn inherited_downtime(&self, target: &Name) -> Spans {
        let catalogue = &self.scope.catalogue;
        let index = self.layout.target_index(target);
        let index = index.filter(|index| !self.layout.targets[*index].parents.is_empty());
        let Some((index, known)) = index.zip(catalogue.get(target)) else {
            return Spans::default();
        };

        let mut downtime = Vec::new();
        for (cause, periods) in root_causes(&self.layout, &self.timelines, index) {
            let name = self.layout.rows_of(cause).next().map(|row| &self.rows[row].target);
            let Some(dependency) = name.and_then(|name| catalogue.get(name)) else { continue };
            let mut liable = periods.intersection(&catalogue.liable_periods(known, dependency));
            if let Some(scoped) = self.scope.targets.get(&dependency.label) {
                liable = liable.without(&scoped.excluded);
            }
            downtime.extend(liable.iter());
        }
        Spans::new(downtime)
    }

    /// Returns a target's state changes, either overall or as seen by `agent`. The result is only
    /// accurate from `since` onwards. The overall state is down during any
    /// [inherited downtime](Self::inherited_downtime).
    ///
    /// If an agent's records for a period have been deleted, the overall state for that period
    /// comes from the target's saved timeline. Recomputing it from the other agents' records could
    /// produce different outages.
    pub fn changes(
        &self,
        target: &Name,
        agent: Option<&Name>,
        since: Wall,
        selection: &Selection,
    ) -> Cow<'_, [StateChange]> {
        let timeline = match agent {
            Some(agent) => self.row_no(target, agent).map(|row| self.timelines.row(row)),
            None => self.layout.target_index(target).map(|index| self.timelines.target(index)),
        };
        let mut changes = Cow::Borrowed(timeline.map_or(&[][..], |timeline| &timeline.changes));
        let inherited =
            if agent.is_none() { self.inherited_downtime(target) } else { Spans::default() };
        if !inherited.is_empty() {
            changes = Cow::Owned(overlay(&changes, &[(Wall(0), State::Down)], &inherited));
        }

        let lacking = self.lacking_time(self.agents_of(target).filter(|_| agent.is_none()));
        let complete_from = lacking.iter().next_back().unwrap_or_default().until;
        let selected = self.selected_spans(target, selection);
        if agent.is_some() || since >= complete_from {
            return restrict(changes, &selected);
        }
        // End the timeline when the target was removed. The saved timeline may predate the removal,
        // in which case it doesn't end there by itself. Results count until their agent has stopped.
        let removed = self.scope.catalogue.get(target).and_then(CatalogueTarget::removed);
        let end = removed.map(|at| changes.last().map_or(at, |(last, _)| at.max(*last)));
        let lifetime = end.map_or(Span::ALL, |until| Span { until, ..Span::ALL });
        let spliced = self.saved.days.timeline(target, &changes, &lacking);
        restrict(Cow::Owned(spliced), &Spans::from_iter(selected.within(lifetime)))
    }

    /// Returns the uptime of a target within `window`, overall or as seen by `agent`.
    pub fn uptime(
        &self,
        target: &Name,
        agent: Option<&Name>,
        window: Span,
        selection: &Selection,
    ) -> Uptime {
        let Some(scoped) = self.scope.targets.get(target) else { return Uptime::default() };
        Uptime::new(window, &scoped.excluded, &self.changes(target, agent, window.from, selection))
    }

    /// Returns for how long results of the target were expected within the window, from `agent` or,
    /// if that is `None`, at all. That includes the time before the agent joined, but not maintenance
    /// that is excluded from uptime. A pause counts only for the target as a whole.
    pub fn scheduled_ms(&self, target: &Name, agent: Option<&Name>, selection: &Selection) -> u64 {
        let mut expected = self.existed(target, selection);
        if let Some(agent) = agent {
            // Before the catalogue began, only an agent's records show what it was to probe.
            let mut known = Vec::from(self.scheduled(target, Some(agent), selection));
            known.push(Span::starting_at(self.scope.catalogue.started()));
            let assigned = self.expected_from(target, agent).intersection(&Spans::new(known));
            expected = expected.intersection(&assigned);
        }
        expected.without(&self.scope.targets[target].excluded).total_ms()
    }

    /// Returns the periods within the window in which `agent` (or any agent, if `None`) was
    /// scheduled to probe `target`. Periods in which the target was not part of `selection` are
    /// left out.
    pub fn scheduled(&self, target: &Name, agent: Option<&Name>, selection: &Selection) -> Spans {
        let mut scheduled = Vec::new();
        for row in self.row_nos(target, agent) {
            let spans = self.timelines.measured[row].scheduled.iter();
            scheduled.extend(spans.filter_map(|span| span.overlap(self.scope.window)));
        }
        Spans::new(scheduled).intersection(&self.selected_spans(target, selection))
    }

    /// Returns the periods within the queried time window in which the target was in the fleet or
    /// had results.
    ///
    /// If the target is older than the recorded history of the fleet, we don't know when it was
    /// added. It is then assumed to exist from the time its probing was first scheduled.
    pub fn existed(&self, target: &Name, selection: &Selection) -> Spans {
        let catalogue = &self.scope.catalogue;
        let Some(catalogue_target) = catalogue.get(target) else { return Spans::default() };
        let window = self.scope.window;
        let whole_fleet = Selection::default();

        let mut spans = Vec::from(self.scheduled(target, None, &whole_fleet));
        let changes = self.changes(target, None, window.from, &whole_fleet);
        spans.extend(periods_in(&changes, &[State::Up, State::Slow, State::Down]).within(window));
        let first = spans.iter().map(|span| span.from).fold(catalogue.started(), Wall::min);
        spans.extend(
            catalogue_target.lifetime().within(Span { from: first.max(window.from), ..window }),
        );
        Spans::new(spans).intersection(&selection.spans_of(catalogue_target))
    }
}
