//! The one reader of the past: the timelines and statistics of all targets and sites in a period.
//!
//! The archive answers for the days that it has, and the records for the rest. The older formats fill in
//! what neither has. Callers see none of that, only which time is no longer known.
//!
//! The `report` command builds a [`HistoryWindow`] once for its period. The status page keeps one
//! and updates it with each new record. Both give the same answers, because both apply the same
//! records in the same order.

mod agent_rows;
mod charts;
mod long_failures;
mod older_formats;
pub(super) mod reading;

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use self::agent_rows::{AgentReplay, HistoricalRow};
use self::reading::{StoredHistory, histories};
use super::archive::site::ArchivedSite;
use super::line_stats::{ChartSize, LineSamples};
use super::scope::Scope;
use super::sites::{LostTargets, SiteReport, clip, write_trace};
use super::statistics::Statistics;
use super::uptime::{DownSpan, Uptime};
use crate::base::error::Result;
use crate::base::json::Object;
use crate::base::sort::CompactSort;
use crate::fleet::{AgentNames, Catalogue, CatalogueTarget, Fleet, Matcher, Selection};
use crate::manager::board::is_in_lan;
use crate::manager::evaluate::behind_line::NetworkFaults;
use crate::manager::evaluate::fleet_timelines::{FleetTimelines, combine_rows};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{AgentNo, FleetLayout, RowNo};
use crate::manager::evaluate::own_address::Voter;
use crate::manager::evaluate::site::{
    QualitySummary, SiteContext, SiteRecords, SiteTimeline, Verdict, network_faults, trace_during,
};
use crate::manager::evaluate::timeline::{self, StateChange, Timeline, periods_in, restrict};
use crate::manager::store::agent_state::history_dir;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::tail::RunId;
use crate::model::heartbeat::JobRun;
use crate::model::line::Hop;
use crate::model::maintenance::Span;
use crate::model::record::Record;
use crate::model::stats::{ResultAccumulator, Spans};
use crate::model::wording::Reason;
use crate::model::{Epoch, Failure, Id, Name, Versioned, Wall};
use crate::sys::{cancellation, log};

pub use charts::Bar;
pub(super) use older_formats::OlderFiles;
pub use reading::has_deleted_records;

/// The maximum number of outages that pages and the API list. The oldest ones are dropped.
pub const OUTAGES_MAX: usize = 1_000;
/// The length of the day on which summer time begins.
const SHORTEST_DAY: Duration = Duration::from_hours(23);

/// An outage of a target, with its cause and the agents that observed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    pub target: Name,
    /// The start of the outage, clamped to the start of the window.
    pub from: Wall,
    /// When the outage ended, either with a successful probe or with the target's removal. `None`
    /// if the outage is ongoing.
    pub until: Option<Wall>,
    /// The observed downtime in milliseconds.
    pub ms: u64,
    /// How many milliseconds of the outage are no downtime, because a dependency was down too.
    pub unreachable_ms: u64,
    /// How many milliseconds of the outage are no downtime, because there were no results.
    pub unmeasured_ms: u64,
    /// The failure that started the outage, if known. Its text is untrusted and not escaped.
    pub cause: Option<Failure>,
    /// The agents that saw the target down, sorted by name.
    pub agents: Vec<Name>,
    /// The path that each agent traced to the target. Read it through [`Outage::trace`].
    pub traces: Vec<(Name, Vec<Hop>)>,
}

impl Outage {
    /// Returns the outage under the name `target`, without its cause and its agents.
    pub fn anonymous(&self, target: &Name) -> Outage {
        let target = target.clone();
        Outage { target, cause: None, agents: Vec::new(), traces: Vec::new(), ..*self }
    }

    /// Returns the hops that replied on the way to the target, or none if it wasn't traced.
    ///
    /// A trace reveals where its agent is, so it is hidden if that agent is removed from `agents`.
    pub fn trace(&self) -> &[Hop] {
        let visible = self.traces.iter().find(|(agent, _)| self.agents.contains(agent));
        visible.map_or(&[], |(_, hops)| hops)
    }

    /// Writes the outage's JSON fields that appear both in reports and in the HTTP API.
    pub fn write(&self, o: &mut Object<'_>) {
        let cause = self.cause.as_ref();
        o.field("target", &self.target)
            .field("from", &self.from)
            .or_null("until", self.until)
            .field("duration_ms", &self.ms)
            .or_null("why", cause.map(|cause| cause.why))
            .str("cause", cause.map_or("", |cause| &cause.text))
            .field("agents", &self.agents);
        write_trace(o, self.trace());
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RowName {
    target: Name,
    agent: Name,
}

/// The evaluated history of a fleet within a [`Scope`]. `C` collects the probe statistics of each
/// agent-target pair.
///
/// Targets are identified by their unique names in the catalogue. A query that takes a
/// [`Selection`] covers only the time that the target spent in the selected groups.
#[derive(Default)]
pub struct HistoryWindow<C> {
    pub scope: Scope,
    pub fleet: Arc<Fleet>,
    data: PathBuf,

    /// The replay state, keyed by agent name and then by agent ID, because several machines may
    /// have used the same name.
    replays: HashMap<Name, BTreeMap<Id, AgentReplay<C>>>,
    /// For each agent, the time of which it has neither records nor an archived day any more.
    deleted: BTreeMap<Name, Spans>,
    /// For each former agent name, the periods in which it was in use. The results from these
    /// periods are listed under the agent's new name.
    renamed_agents: HashMap<Name, Vec<Span>>,
    /// All agent-target pairs, sorted. `layout` and `timelines` refer to a pair by its index in this
    /// list.
    rows: Vec<RowName>,
    /// The number of agent-target pairs that `replays` held when `rows` was last rebuilt. Pairs are
    /// never removed, so comparing counts is enough to detect new ones.
    listed_row_count: Option<usize>,
    layout: FleetLayout,
    timelines: FleetTimelines,
    /// The time up to which `timelines` have been evaluated.
    pub(super) updated_at: Wall,
    /// The older formats, which cover the time in `deleted`.
    pub saved: OlderFiles,
    /// The connection status and past disconnections of each agent, as the manager observed them.
    pub(super) connections: HashMap<Name, SiteContext>,
    /// When agents first reached their targets, as far as the manager has saved that.
    reached_at: BTreeMap<RowName, Wall>,
    /// What some rows measured before the period that is read. See [`long_failures`].
    earlier: BTreeMap<RowName, Timeline>,
    /// The latest verdict on each agent's doubts that `timelines` reflects.
    applied_verdicts: HashMap<Name, Option<Verdict>>,
}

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
    pub(super) fn evaluate(
        data: &Path,
        fleet: &Arc<Fleet>,
        scope: Scope,
    ) -> Result<HistoryWindow<C>> {
        let now = scope.read.until;
        let mut history = HistoryWindow::read(data, fleet, scope, now, |_, _, _, _| {})?;
        history.add_witnesses()?;
        Ok(history)
    }

    /// Widens an evaluated period to include `agents`, or all agents if that is `None`.
    pub(super) fn add_agents(&mut self, agents: Option<BTreeSet<Name>>) -> Result<()> {
        self.read_more(agents)?;
        if self.listed_row_count.is_none() { self.add_witnesses() } else { Ok(()) }
    }

    /// Evaluates the period, and widens it if only other agents can tell whether a site has lost a target.
    fn add_witnesses(&mut self) -> Result<()> {
        self.update_timelines(self.scope.read.until);
        self.read_more(Some(self.missing_witnesses().into_iter().collect()))?;
        self.update_timelines(self.scope.read.until);
        self.date_long_failures()
    }

    /// Reads those of `agents` that are not in the scope yet. After a failure, it has those that were read.
    fn read_more(&mut self, agents: Option<BTreeSet<Name>>) -> Result<()> {
        let Some(known) = &self.scope.agents else { return Ok(()) };
        if agents.as_ref().is_some_and(|agents| agents.is_subset(known)) {
            return Ok(());
        }
        self.listed_row_count = None;
        for machines in histories(&self.data, &self.scope.catalogue)?.chunk_by(|a, b| a.0 == b.0) {
            let agent = &machines[0].0;
            if !self.scope.has_agent(agent) && agents.as_ref().is_none_or(|it| it.contains(agent)) {
                self.read_agent(machines, self.scope.read.until, &mut |_, _, _, _| {})?;
                self.scope.agents.get_or_insert_default().insert(agent.clone());
            }
        }
        self.scope.agents = self.scope.agents.take().zip(agents).map(|(old, new)| &old | &new);
        Ok(())
    }
}

impl<C: ResultAccumulator> HistoryWindow<C> {
    /// Switches to an edited `fleet`. Returns false if the history has to be read again for that.
    pub(super) fn follow_edit(&mut self, fleet: &Arc<Fleet>) -> bool {
        if Arc::ptr_eq(&self.fleet, fleet) {
            return true;
        }
        let catalogue = fleet.catalogue();
        let [before, after] =
            [&self.fleet, fleet].map(|it| it.agents.iter().map(|agent| &agent.name));
        if !before.eq(after) || !catalogue.evaluates_like(&self.scope.catalogue) {
            return false;
        }
        for (agent, replays) in &mut self.replays {
            for replay in replays.values_mut() {
                replay.matcher.update(agent, &catalogue);
            }
        }
        self.scope.catalogue = catalogue;
        self.fleet = Arc::clone(fleet);
        true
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
    pub(super) fn faults(&self, agent: &Name, now: Wall) -> NetworkFaults {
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

    pub(super) fn archived_time(&self, agent: &Name) -> Spans {
        Spans::from_iter(self.replays_of(agent).flat_map(|replay| replay.archived.iter()))
    }

    /// Returns a time up to which `agent`, whose timeline is `site`, has delivered its records.
    pub(super) fn delivered_until(&self, agent: &Name, site: &SiteTimeline) -> Option<Wall> {
        let archived =
            self.replays_of(agent).filter_map(|replay| replay.archived_site.delivered_until);
        archived.chain(site.running.last().map(|span| span.until)).max()
    }

    pub(super) fn take_replay(&mut self, agent: &Name, id: Id) -> Option<AgentReplay<C>> {
        self.replays.get_mut(agent)?.remove(&id)
    }

    fn agent_no(&self, agent: &Name) -> Option<AgentNo> {
        if let Some(index) = self.fleet.agents.iter().position(|known| known.name == *agent) {
            return Some(AgentNo(index));
        }
        let row = self.rows.iter().position(|row| row.agent == *agent)?;
        Some(self.layout.agents[row])
    }

    /// Iterates over the replays of the machines that have used an agent's name.
    fn replays_of(&self, agent: &Name) -> impl Iterator<Item = &AgentReplay<C>> + use<'_, C> {
        self.replays.get(agent).into_iter().flat_map(BTreeMap::values)
    }

    fn site_records(&self, agent: &Name) -> Vec<&SiteRecords> {
        self.replays_of(agent).map(|replay| &replay.site).collect()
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

    /// Returns the periods in which `target` was assigned to `agent`.
    ///
    /// This omits periods in which the name `agent` belonged to an agent that has since been
    /// renamed. Those periods are listed under that agent's new name.
    pub(super) fn assigned(&self, target: &CatalogueTarget, agent: &Name) -> Spans {
        let renamed = Spans::new(self.renamed_agents.get(agent).cloned().unwrap_or_default());
        let names = AgentNames::only(agent);
        self.scope.catalogue.assigned_since(target, &names, self.scope.read.from).without(&renamed)
    }

    /// Returns the periods in which results for the target are expected from `agent`, because the
    /// agent was assigned to the target or was probing it.
    pub(super) fn expected_from(&self, target: &Name, agent: &Name) -> Spans {
        let mut periods = Vec::from(self.scheduled(target, Some(agent), &Selection::default()));
        if let Some(known) = self.scope.catalogue.get(target) {
            periods.extend(self.assigned(known, agent).iter());
        }
        Spans::new(periods)
    }

    pub(super) fn paused(&self, target: &Name) -> Spans {
        self.scope.catalogue.get(target).map_or_default(CatalogueTarget::paused)
    }

    /// Returns the periods whose records `agent` wrote, but that were dropped, damaged or deleted too early.
    pub(super) fn lost_records(&self, agent: &Name) -> Vec<Span> {
        let recorded = self.replays_of(agent).flat_map(|replay| replay.site.lost_periods());
        let mut lost = self.with_archived(agent, recorded.collect(), |site| &site.lost);
        lost.extend(self.replays_of(agent).flat_map(|replay| replay.never_archived.iter()));
        Spans::new(lost).into()
    }

    /// Returns the time whose measurements by `agent` were deleted to stay within the history's limit.
    pub(super) fn deleted_time(&self, agent: &Name) -> Spans {
        self.deleted.get(agent).cloned().unwrap_or_default()
    }

    /// Returns the time for which the state of `target` stays known even if its results are deleted.
    pub(super) fn known_without_results(&self, target: &Name) -> Spans {
        Spans::from_iter(self.saved.days.saved_period(target))
    }

    /// Returns whether anything that `agent` measured for `selection` within the window is no longer known.
    pub(super) fn has_deleted(&self, agent: &Name, selection: &Selection) -> bool {
        let mut orphaned = self.replays_of(agent).flat_map(|replay| &replay.orphaned);
        let deleted = Spans::from_iter(self.deleted_time(agent).within(self.scope.window));
        orphaned.any(|group| selection.matches((agent, group.as_ref())))
            || (!deleted.is_empty()
                && !deleted.intersection(&self.site_periods(agent, selection)).is_empty())
    }

    /// Returns whether the window is so short that the archive's hours blur the figures of `agent`.
    pub(super) fn is_approximate(&self, agent: &Name) -> bool {
        self.scope.window.length() < SHORTEST_DAY
            && self.replays_of(agent).any(|it| it.has_hourly_figures)
    }

    /// See [`SiteRecords::handovers`].
    pub(super) fn handovers(&self, agent: &Name) -> Vec<Span> {
        self.with_archived(agent, SiteRecords::handovers(&self.site_records(agent)), |site| {
            &site.handovers
        })
    }

    /// Replaces the `recorded` periods of an agent by the `archived` ones, on the days that have those.
    fn with_archived(
        &self,
        agent: &Name,
        recorded: Vec<Span>,
        archived: fn(&ArchivedSite) -> &Spans,
    ) -> Vec<Span> {
        let mut periods = Vec::from(Spans::new(recorded).without(&self.archived_time(agent)));
        periods.extend(
            self.replays_of(agent).flat_map(|replay| archived(&replay.archived_site).iter()),
        );
        Spans::new(periods).into()
    }

    /// Returns the time for which the older formats answer, because it wasn't read or one of `agents` lacks it.
    fn lacking_time<'n>(&self, agents: impl Iterator<Item = &'n Name>) -> Spans {
        let deleted = agents.filter_map(|agent| self.deleted.get(agent)).flat_map(Spans::iter);
        Spans::from_iter(deleted.chain([Span { until: self.scope.read.from, ..Span::ALL }]))
    }

    /// Returns the timeline that `agent` measured for `target`. If several machines have run under
    /// this agent name, their timelines are merged.
    fn measured(&self, target: &Name, agent: &Name, now: Wall) -> Timeline {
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

    /// Returns the results for `target` that were read from the stored history of `agent`. There is
    /// one item for each machine that has used that agent name.
    pub fn rows_of(&self, target: &Name, agent: &Name) -> impl Iterator<Item = &HistoricalRow<C>> {
        self.replays_of(agent).filter_map(|replay| replay.rows.get(target).map(|row| &**row))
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

    /// Iterates over the rows of `target`: that of `agent`, or all of them if that is `None`.
    fn row_nos(&self, target: &Name, agent: Option<&Name>) -> impl Iterator<Item = RowNo> {
        let rows = self.layout.target_index(target).map(|index| self.layout.rows_of(index));
        let rows = rows.into_iter().flatten();
        rows.filter(move |row| agent.is_none_or(|agent| self.rows[*row].agent == *agent))
    }

    fn row_no(&self, target: &Name, agent: &Name) -> Option<RowNo> {
        self.row_nos(target, Some(agent)).next()
    }

    /// Returns the agents that have probed the target or are configured to.
    pub fn agents_of(&self, target: &Name) -> impl Iterator<Item = &Name> {
        self.row_nos(target, None).map(|row| &self.rows[row].agent)
    }

    /// Returns the state changes of each target that `agent` has results for.
    pub(super) fn changes_seen_by(&self, agent: &Name) -> Vec<(&CatalogueTarget, &[StateChange])> {
        let mut all = Vec::new();
        for name in self.replays_of(agent).flat_map(|replay| replay.rows.keys()) {
            let row = self.rows.binary_search_by_key(&(name, agent), |it| (&it.target, &it.agent));
            if let (Some(target), Ok(row)) = (self.scope.catalogue.get(name), row) {
                all.push((target, &self.timelines.row(RowNo(row)).changes[..]));
            }
        }
        all
    }

    /// Returns a target's state changes, either overall or as seen by `agent`. The result is only
    /// accurate from `since` onwards.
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
        let changes = timeline.map_or(&[][..], |timeline| &timeline.changes);

        let lacking = self.lacking_time(self.agents_of(target).filter(|_| agent.is_none()));
        let complete_from = lacking.iter().next_back().unwrap_or_default().until;
        let selected = self.selected_spans(target, selection);
        if agent.is_some() || since >= complete_from {
            return restrict(Cow::Borrowed(changes), &selected);
        }
        // End the timeline when the target was removed. The saved timeline may predate the removal,
        // in which case it doesn't end there by itself. Results count until their agent has stopped.
        let removed = self.scope.catalogue.get(target).and_then(CatalogueTarget::removed);
        let end = removed.map(|at| changes.last().map_or(at, |(last, _)| at.max(*last)));
        let lifetime = end.map_or(Span::ALL, |until| Span { until, ..Span::ALL });
        let spliced = self.saved.days.timeline(target, changes, &lacking);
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

    /// Returns all of a target's outages as measured by `agent`. This includes outages caused by a
    /// failure of the agent's internet connection or of one of the target's dependencies.
    pub fn measured_outages(
        &self,
        target: &Name,
        agent: &Name,
        selection: &Selection,
    ) -> Vec<DownSpan> {
        let Some(row) = self.row_no(target, agent) else { return Vec::new() };
        let changes = Cow::Borrowed(&self.timelines.measured[row].changes[..]);
        let changes = restrict(changes, &self.selected_spans(target, selection));
        Uptime::new(self.scope.window, &self.scope.targets[target].excluded, &changes).outages
    }

    /// Returns the current agents whose measurements have been deleted for part of this time window,
    /// each with the time at which that part ends.
    pub fn deleted(&self) -> Vec<(Name, Wall)> {
        let mut all = Vec::new();
        for (agent, deleted) in
            self.deleted.iter().filter(|(agent, _)| self.fleet.agent(agent).is_some())
        {
            let last = deleted.iter().rfind(|span| span.overlaps(self.scope.window));
            all.extend(
                last.filter(|span| !span.is_ongoing()).map(|span| (agent.clone(), span.until)),
            );
        }
        all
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

    /// Returns up to [`OUTAGES_MAX`] outages that reach into `window`, newest first. One that began
    /// earlier keeps its start and length.
    pub fn whole_outages(
        &self,
        window: Span,
        selection: &Selection,
        is_shown: impl Fn(&Name) -> bool,
    ) -> Vec<Outage> {
        let reaches_window = |until: Option<Wall>| until.is_none_or(|until| until > window.from);
        let always = Span { from: Wall(0), ..window };
        let mut outages =
            self.newest_outages(OUTAGES_MAX, always, selection, &is_shown, &|it, _| {
                reaches_window(it.until)
            });
        // A pause or a removal ends an outage too.
        outages.retain(|outage| reaches_window(outage.until));
        outages
    }

    /// Returns up to `limit` outages within `window` that `is_listed` accepts, newest first. Only
    /// targets that are in `selection` and accepted by `is_shown` are included.
    pub fn newest_outages(
        &self,
        limit: usize,
        window: Span,
        selection: &Selection,
        is_shown: &dyn Fn(&Name) -> bool,
        is_listed: &dyn Fn(&DownSpan, &Name) -> bool,
    ) -> Vec<Outage> {
        let mut down_spans: Vec<(DownSpan, &Name)> = Vec::new();
        for name in self.scope.targets.keys().filter(|name| is_shown(name)) {
            let outages = self.uptime(name, None, window, selection).outages;
            down_spans.extend(outages.into_iter().map(|outage| (outage, name)));
        }
        down_spans.retain(|(outage, target)| is_listed(outage, target));
        down_spans.compact_sort_by_key(|(outage, target)| (Reverse(outage.from), *target));
        down_spans.truncate(limit);
        let describe = |(outage, target)| self.describe_outage(outage, target, window, selection);
        down_spans.into_iter().map(describe).collect()
    }

    /// Returns the time from which the timelines of the selected targets are complete, if one of
    /// them changed its state so often that its older changes were dropped.
    pub fn trimmed_until(&self, selection: &Selection, now: Wall) -> Option<Wall> {
        let selected =
            self.rows.iter().filter(|row| !self.selected_spans(&row.target, selection).is_empty());
        let rows = selected.flat_map(|row| self.rows_of(&row.target, &row.agent));
        let timelines = rows.map(|row| row.timeline(now));
        let full = timelines.filter(|timeline| timeline.changes.len() >= self.scope.changes_max);
        full.filter_map(|timeline| Some(timeline.changes.first()?.0)).max()
    }

    /// Builds an `Outage` from a period of downtime. The result includes the agents that observed
    /// the downtime, and the failure that was recorded closest to its start.
    fn describe_outage(
        &self,
        outage: DownSpan,
        target: &Name,
        window: Span,
        selection: &Selection,
    ) -> Outage {
        let DownSpan { from, until, ms } = outage;
        let whole = Span { from, until: until.unwrap_or(window.until) };
        let until = self.final_pause(target, whole, selection).or(until);
        // Close an ongoing outage at the time when the target was removed.
        let until = until.or_else(|| {
            let removed_at = self.existed(target, selection).within(window).last()?.until;
            (removed_at < window.until).then_some(removed_at)
        });
        let span = Span { from, until: until.unwrap_or(window.until) };
        let observers = self.agents_of(target).filter(|agent| self.saw_down(target, agent, span));
        let agents: Vec<Name> = observers.cloned().collect();

        let cause = self.visible_cause(target, &agents, span, selection);

        let mut traces = Vec::new();
        for agent in &agents {
            let hops = trace_during(self.rows_of(target, agent).flat_map(|row| &row.traces), span);
            if !hops.is_empty() {
                traces.push((agent.clone(), hops.to_vec()));
            }
        }
        let changes = self.changes(target, None, from, selection);
        let unreachable_ms =
            periods_in(&changes, &[State::Unreachable]).overlap_ms(from, span.until);
        // Results that are missing at the end of an ongoing outage may only be on their way.
        let unmeasured = periods_in(&changes, &[State::Stale, State::Unknown]);
        let gaps = unmeasured.within(span).filter(|gap| until.is_some() || gap.until < span.until);
        let unmeasured_ms = gaps.map(Span::length_ms).sum();
        Outage {
            target: target.clone(),
            from,
            until,
            ms,
            unreachable_ms,
            unmeasured_ms,
            cause,
            agents,
            traces,
        }
    }

    /// Returns the failure with which an `outage` began for those of its `agents` that `selection` may
    /// see. If there is none, it returns only the kind of the others' failure.
    fn visible_cause(
        &self,
        target: &Name,
        agents: &[Name],
        outage: Span,
        selection: &Selection,
    ) -> Option<Failure> {
        let catalogue = &self.scope.catalogue;
        let known = catalogue.get(target);
        // A job's message is the job's own, whichever agent has received it.
        let (visible, others): (Vec<&Name>, Vec<&Name>) = agents.iter().partition(|agent| {
            selection.has_agent(agent)
                || known.is_some_and(|known| {
                    !known.used_network_at(outage.from)
                        || catalogue.shows_agent(selection, known, agent, outage)
                })
        });

        let selected = self.selected_spans(target, selection);
        // An outage that the target has brought along from another group keeps its cause.
        let endpoint_at = |at| known.map(|known| known.endpoint_at(at));
        let [own, other] = [visible, others].map(|agents| {
            let rows = agents.into_iter().flat_map(|agent| self.rows_of(target, agent));
            let causes = rows.flat_map(|row| &row.causes).filter(|(at, _)| {
                selected.contains(*at) || endpoint_at(*at) == endpoint_at(outage.from)
            });
            // Ignore failures recorded after this outage ended. Otherwise, an outage that began before
            // the window could be given the next outage's cause, which may be closer in time than its
            // own.
            closest_cause(causes, outage)
        });
        own.or(other.map(|failure| Reason::without_details(failure.why, &failure.text)))
    }

    /// Returns when a target was paused during an `outage`, unless it was still down afterwards.
    fn final_pause(&self, target: &Name, outage: Span, selection: &Selection) -> Option<Wall> {
        let paused = self.paused(target);
        paused.within(outage).map(|pause| pause.from).find(|paused_at| {
            let rest = Span { from: *paused_at, ..outage };
            self.uptime(target, None, rest, selection).down_ms == 0
        })
    }

    /// Returns whether `agent` saw the target down at any time during `span`.
    fn saw_down(&self, target: &Name, agent: &Name, span: Span) -> bool {
        let Some(row) = self.row_no(target, agent) else { return false };
        self.timelines.row(row).periods().any(|(period, state)| {
            state == State::Down && period.from < span.until && span.from < period.until
        })
    }

    /// Returns the availability of each agent's site within `window`.
    ///
    /// Current sites come first, in the order of the fleet file, followed by former sites that were
    /// monitored during `window`. Each report covers only the time during which the site belonged
    /// to `selection`.
    pub fn sites(&self, window: Span, selection: &Selection, now: Wall) -> Vec<SiteReport> {
        let current = self.fleet.agents.iter().map(|agent| &agent.name);
        let current: Vec<&Name> = current.filter(|name| self.scope.has_agent(name)).collect();
        let listed: HashSet<&Name> = current.iter().copied().collect();
        let mut former: Vec<&Name> =
            self.replays.keys().filter(|name| !listed.contains(name)).collect();
        former.retain(|name| !self.scope.catalogue.has_forgotten(name, now));
        former.compact_sort();

        let report = |name: &Name| self.site_report(name, window, selection, now);
        let mut sites: Vec<SiteReport> = current.into_iter().map(report).collect();
        sites.extend(former.into_iter().map(report).filter(|site| site.uptime.known_ms > 0));
        sites
    }

    pub fn site_report(
        &self,
        agent: &Name,
        window: Span,
        selection: &Selection,
        now: Wall,
    ) -> SiteReport {
        let periods = self.site_periods(agent, selection);
        let periods = periods.without(&self.scope.catalogue.interruptions(agent));
        let mut timeline = self.site(agent, now).restricted(&periods);
        // An earlier agent of this name may have been removed with its data.
        let forgotten_until = self.scope.catalogue.agent_forgotten_until(agent).unwrap_or_default();
        timeline.traces.retain(|trace| trace.at >= forgotten_until);
        let mut report = SiteReport::new(agent.clone(), &timeline, window);
        for mut loss in self.lost_targets(agent, window, &periods, selection) {
            // The timeline of a target's overall state ends with the period.
            if loss.span.until >= window.until {
                loss.span.until = Wall::LAST;
            }
            report
                .lost
                .extend(clip(&[loss.span], window).pop().map(|span| LostTargets { span, ..loss }));
        }
        // The agent may have moved to another customer since.
        report.title = self.fleet.site_title(agent, &|group| {
            (!selection.has_only_groups() || selection.has_group(group))
                && self.scope.catalogue.was_member(&Selection::of_group(group), agent, window)
        });

        let covered = Spans::from_iter(periods.within(window));
        let known = timeline
            .outages
            .iter()
            .map(|outage| outage.span())
            .chain(timeline.running.iter().copied());
        report.deleted =
            self.deleted_time(agent).intersection(&covered).without(&Spans::from_iter(known));
        for replay in self.replays_of(agent).filter(|replay| replay.has_line_evidence()) {
            report.quality.get_or_insert_default().merge(&replay.line.total(&covered));
            for (period, addresses) in timeline::periods(&replay.addresses()) {
                if period.from < forgotten_until {
                    continue;
                }
                // An agent that was off when the period began has shown no address yet.
                let seen = timeline.running.iter().find_map(|span| {
                    Span { until: span.until.offset_by(1), ..*span }
                        .overlap(period)?
                        .overlap(self.scope.read)
                });
                let first =
                    seen.and_then(|seen| covered.within(Span { from: seen.from, ..period }).next());
                report.addresses.extend(first.map(|span| (span.from, addresses)));
            }
        }
        report.addresses.compact_sort_by_key(|(at, _)| *at);
        // Earlier notes are not kept, and the current one may be about a later customer's line.
        if periods.covers(Span { from: window.until, until: Wall::LAST }) {
            report.note = self.fleet.agent(agent).and_then(|entry| entry.note.clone());
        }
        report
    }

    /// Returns the quality of an agent's line in each bar of one of [`Scope::line_charts`], from the
    /// oldest bar to the one that contains `now`.
    pub fn line_chart(&self, agent: &Name, size: ChartSize, now: Wall) -> Vec<QualitySummary> {
        let mut bars = vec![QualitySummary::default(); size.1];
        for replay in self.replays_of(agent) {
            replay.line.merge_chart(size, now, &mut bars);
        }
        bars
    }

    /// Removes and returns the measurements of the line of [`Scope::detailed_site`].
    pub(super) fn take_line_samples(&mut self) -> LineSamples {
        let replays = self.replays.values_mut().flat_map(BTreeMap::values_mut);
        LineSamples::join(replays.filter_map(|replay| replay.line.samples.take()))
    }

    /// Returns the periods in which the agent's site (its host and network) is included in
    /// `selection`.
    ///
    /// If the selection consists only of groups, these are the periods in which the agent was a
    /// member of a selected group or probed one of that group's targets. At other times, the same
    /// agent name may have referred to another customer's site. Any other selection includes the
    /// site at all times.
    fn site_periods(&self, agent: &Name, selection: &Selection) -> Spans {
        if !selection.has_only_groups() {
            return Spans::new(vec![Span::ALL]);
        }
        let mut periods = Vec::from(self.scope.catalogue.membership(selection, agent));
        for row in self.rows.iter().filter(|row| row.agent == *agent) {
            let selected = self.selected_spans(&row.target, selection);
            periods.extend(self.expected_from(&row.target, agent).intersection(&selected).iter());
        }
        Spans::new(periods)
    }

    /// Returns when an agent's site (its host, LAN and internet connection) was up or down, as of
    /// `now`. Periods whose records have been deleted are filled in from the saved timeline.
    pub fn site(&self, agent: &Name, now: Wall) -> SiteTimeline {
        let Some(replays) = self.replays.get(agent) else { return SiteTimeline::default() };
        let histories = self.site_records(agent);
        let mut timeline = SiteTimeline::new(&histories, &self.site_context(agent, now), now);
        if let Some((saved, period)) = self.saved.sites.timeline(&|id| replays.contains_key(id)) {
            let lacking = self.lacking_time([agent].into_iter());
            timeline = timeline.overlaid(&saved, &Spans::from_iter(lacking.within(period)));
        }
        for replay in replays.values() {
            timeline = timeline.overlaid(&replay.archived_site.timeline, &replay.archived);
        }
        timeline
    }

    /// Returns the evidence about outages at an agent's location that doesn't come from the agent's
    /// records of its own host and network. This consists of the agent's disconnections and the
    /// state of its anchors (targets that test its uplink).
    ///
    /// An ongoing disconnection is left out if the agent has been removed, or if an outage of the
    /// manager's own network explains it.
    fn site_context(&self, agent: &Name, now: Wall) -> SiteContext {
        let mut context = self.connections.get(agent).cloned().unwrap_or_default();
        context.main_line = self.scope.catalogue.main_line(agent);
        if let Some(agent_no) = self.agent_no(agent) {
            self.timelines.add_anchors(&self.layout, agent_no, &mut context);
        }
        if context.connected_at.is_some() {
            return context;
        }

        let built_in = self.fleet.agents.iter().find(|fleet_agent| fleet_agent.is_built_in());
        if self.fleet.agent(agent).is_none() {
            // Don't count the ongoing disconnection of a removed agent as an outage, because the
            // agent is not expected to reconnect.
            context.absences.retain(|absence| !absence.span.is_ongoing());
        } else if let Some(built_in) = built_in.filter(|built_in| built_in.name != *agent) {
            // If the manager's own network is down, don't count the resulting disconnection as an
            // outage of this agent. The built-in agent runs on the manager's host, so its timeline
            // shows whether that network is down.
            if let Some(since) = self.site(&built_in.name, now).offline_since() {
                context.excuse_disconnection(since);
            }
        }
        context
    }
}

/// Returns the earliest time of which anything is stored, or [`Wall::LAST`] if nothing is.
pub(super) fn oldest(data: &Path, catalogue: &Catalogue) -> Result<Wall> {
    let mut saved = OlderFiles::default();
    saved.read(data, catalogue)?;
    let mut oldest = saved.oldest();
    for (agent, id) in histories(data, catalogue)? {
        oldest = oldest.min(StoredHistory::open(data, &agent, id)?.oldest()?);
    }
    Ok(oldest)
}

/// Merges the timelines of two machines that have used the same agent name.
fn merge_timelines(a: Timeline, b: Timeline) -> Timeline {
    // Merge the two timelines, so that each fills in the periods in which the other has no results.
    let both = combine_rows(&Versioned::default(), &[&a, &b]);
    let scheduled = Spans::new([a.scheduled, b.scheduled].concat()).into();
    Timeline { scheduled, last_failures: [a.last_failures, b.last_failures].concat(), ..both }
}

/// Returns the cause that is closest to the start of `outage`, of those recorded before its end.
pub(super) fn closest_cause<'c>(
    causes: impl Iterator<Item = &'c (Wall, Failure)>,
    outage: Span,
) -> Option<Failure> {
    let earlier = causes.filter(|(at, _)| *at < outage.until);
    earlier.min_by_key(|(at, _)| at.0.abs_diff(outage.from.0)).map(|(_, failure)| failure.clone())
}
