//! The one reader of the past: the timelines and statistics of all targets and sites in a period.
//!
//! The archive answers for the days that it has, and the records for the rest. The long-term files fill in
//! what neither has. Callers see none of that, only which time is no longer known.
//!
//! The `report` command builds a [`HistoryWindow`] once for its period. The status page keeps one
//! and updates it with each new record. Both give the same answers, because both apply the same
//! records in the same order.

mod agent_rows;
mod charts;
mod evaluation;
mod loading;
mod long_failures;
mod long_term;
mod ongoing_loss;
mod outages;
pub(super) mod reading;
mod sites;
mod targets;

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use self::agent_rows::{AgentReplay, HistoricalRow};
use super::archive::site::ArchivedSite;
use super::scope::Scope;
use crate::fleet::{Fleet, Selection};
use crate::manager::evaluate::fleet_timelines::FleetTimelines;
use crate::manager::evaluate::layout::{FleetLayout, RowNo};
use crate::manager::evaluate::site::{SiteContext, SiteRecords, Verdict};
use crate::manager::evaluate::timeline::Timeline;
use crate::model::maintenance::Span;
use crate::model::stats::{ResultAccumulator, Spans};
use crate::model::{Id, Name, Wall};

pub use charts::Bar;
pub use loading::oldest;
pub(super) use long_term::LongTermFiles;
pub use ongoing_loss::OngoingLoss;
pub use outages::{OUTAGES_MAX, Outage, closest_cause};
pub use reading::has_deleted_records;

/// The length of the day on which summer time begins.
const SHORTEST_DAY: Duration = Duration::from_hours(23);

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
    /// The long-term files, which cover the time in `deleted`.
    pub saved: LongTermFiles,
    /// The connection status and past disconnections of each agent, as the manager observed them.
    pub(super) connections: HashMap<Name, SiteContext>,
    /// When agents first reached their targets, as far as the manager has saved that.
    reached_at: BTreeMap<RowName, Wall>,
    /// What some rows measured before the period that is read. See [`long_failures`].
    earlier: BTreeMap<RowName, Timeline>,
    /// The latest verdict on each agent's doubts that `timelines` reflects.
    applied_verdicts: HashMap<Name, Option<Verdict>>,
}

impl<C: ResultAccumulator> HistoryWindow<C> {
    pub(super) fn archived_time(&self, agent: &Name) -> Spans {
        Spans::from_iter(self.replays_of(agent).flat_map(|replay| replay.archived.iter()))
    }

    pub(super) fn take_replay(&mut self, agent: &Name, id: Id) -> Option<AgentReplay<C>> {
        self.replays.get_mut(agent)?.remove(&id)
    }

    /// Iterates over the replays of the machines that have used an agent's name.
    fn replays_of(&self, agent: &Name) -> impl Iterator<Item = &AgentReplay<C>> + use<'_, C> {
        self.replays.get(agent).into_iter().flat_map(BTreeMap::values)
    }

    fn site_records(&self, agent: &Name) -> Vec<&SiteRecords> {
        self.replays_of(agent).map(|replay| &replay.site).collect()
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

    /// Returns the time for which the long-term files answer, because it wasn't read or one of `agents` lacks it.
    fn lacking_time<'n>(&self, agents: impl Iterator<Item = &'n Name>) -> Spans {
        let deleted = agents.filter_map(|agent| self.deleted.get(agent)).flat_map(Spans::iter);
        Spans::from_iter(deleted.chain([Span { until: self.scope.read.from, ..Span::ALL }]))
    }

    /// Returns the results for `target` that were read from the stored history of `agent`. There is
    /// one item for each machine that has used that agent name.
    pub fn rows_of(&self, target: &Name, agent: &Name) -> impl Iterator<Item = &HistoricalRow<C>> {
        self.replays_of(agent).filter_map(|replay| replay.rows.get(target).map(|row| &**row))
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
}
