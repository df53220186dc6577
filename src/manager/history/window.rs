//! The timelines and statistics of all rows and targets over a time window, built from stored
//! records.
//!
//! The `report` command builds a [`HistoryWindow`] once for its window. The status page keeps one and
//! updates it with each new record. Both give the same answers, because both apply the same records
//! in the same order.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;

use super::agent_rows::{AgentReplay, HistoricalRow};
use super::daily_stats::DailyStats;
use super::scope::Scope;
use super::sites::{SavedSites, SiteReport};
use super::uptime::{DownSpan, Uptime};
use crate::base::error::Result;
use crate::manager::evaluate::fleet_timelines::{FleetTimelines, combine_rows};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{AgentNo, FleetLayout, RowNo};
use crate::manager::evaluate::site::{SiteContext, SiteRecords, SiteTimeline};
use crate::manager::evaluate::timeline::{StateChange, Timeline};
use crate::manager::store::agent_state::AgentState;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::replay;
use crate::manager::store::run_log::{self, Runs};
use crate::manager::store::tail::RunId;
use crate::model::config::Fleet;
use crate::model::maintenance::Span;
use crate::model::record::Record;
use crate::model::stats::{ResultAccumulator, Spans};
use crate::model::{Epoch, Failure, Id, Name, Versioned, Wall};

/// The maximum number of outages in a list. The oldest ones are dropped.
pub const OUTAGES_MAX: usize = 1_000;

/// An outage of a target, with its cause and the agents that observed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    pub target: Name,
    /// The start of the outage, or of the window if the outage began earlier.
    pub from: Wall,
    /// The time of the first successful probe, or `None` if the outage is ongoing.
    pub until: Option<Wall>,
    /// The observed downtime in milliseconds.
    pub ms: u64,
    /// The failure that started the outage, if known. Its text is untrusted and not escaped.
    pub cause: Option<Failure>,
    /// The agents that saw the target down, sorted by name.
    pub agents: Vec<Name>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RowName {
    target: Name,
    agent: Name,
}

/// The evaluated history of a fleet within a [`Scope`]. `C` collects each row's probe statistics.
#[derive(Default)]
pub struct HistoryWindow<C> {
    pub scope: Scope,
    pub fleet: Arc<Fleet>,
    /// The replay state by agent name and ID. Several machines may have used the same name.
    walks: HashMap<Name, BTreeMap<Id, AgentReplay<C>>>,
    /// For each agent with deleted records, the time of its oldest remaining record.
    certain_from: BTreeMap<Name, Wall>,
    /// All rows, sorted. `plan` and `verdicts` number the rows in this order.
    rows: Vec<RowName>,
    /// The number of rows in `walks` when `rows` was last rebuilt. Rows are never removed, so a
    /// different count means that there are new rows.
    listed_row_count: Option<usize>,
    plan: FleetLayout,
    verdicts: FleetTimelines,
    /// Long-term statistics, which cover the time for which records have been deleted.
    pub saved: DailyStats,
    saved_sites: SavedSites,
    /// What the manager has observed of each agent's connection.
    pub(super) connections: HashMap<Name, SiteContext>,
}

impl<C: ResultAccumulator> HistoryWindow<C> {
    /// Replays the stored histories of all agents, including agents that have left the fleet.
    ///
    /// Every record is also passed to `on_record`. Call [`HistoryWindow::update_timelines`] before querying timelines.
    pub fn read(
        data: &Path,
        fleet: &Arc<Fleet>,
        scope: Scope,
        now: Wall,
        mut on_record: impl FnMut(&Scope, &Name, RunId, &Record),
    ) -> Result<HistoryWindow<C>> {
        let saved = DailyStats::load(data, &fleet.edits.names);
        let mut past =
            HistoryWindow { scope, fleet: Arc::clone(fleet), saved, ..HistoryWindow::default() };
        past.saved_sites = SavedSites::load(data);
        for (agent, id, dir) in replay::histories(data)? {
            let state = AgentState::load(data, &agent)?;
            past.connections.insert(agent.clone(), state.site_context(state.saved));
            let clocks = Clocks::new(&state, id);
            let mut walk = AgentReplay::new(&past.fleet, &agent);
            // The window may begin in the middle of a site's outage.
            if let Some((epoch, end)) =
                replay::last_end_before(&dir, &clocks, past.scope.read.from)?
            {
                walk.site.add_earlier_run(epoch, end);
            }
            replay::replay(&dir, &clocks, past.scope.read.from, |epoch, record| {
                walk.apply(&past.scope, &clocks, epoch, &record, now);
                on_record(&past.scope, &agent, (id, epoch), &record);
            })?;
            walk.flush(&past.scope, now);

            // Check for deletions only after the replay. Records can be deleted while we read, but
            // whatever remains now has certainly been read.
            if let Some(from) = retained_since(data, id, &dir, &clocks)? {
                past.certain_from.insert(agent.clone(), from);
            }
            past.walks.entry(agent).or_default().insert(id, walk);
        }
        Ok(past)
    }

    /// Applies a record that was stored after [`HistoryWindow::read`].
    pub fn apply(
        &mut self,
        (agent, id): (&Name, Id),
        clocks: &Clocks,
        epoch: Epoch,
        record: &Record,
        now: Wall,
    ) {
        let walks = self.walks.entry(agent.clone()).or_default();
        let walk = walks.entry(id).or_insert_with(|| AgentReplay::new(&self.fleet, agent));
        walk.apply(&self.scope, clocks, epoch, record, now);
    }

    /// Brings all timelines up to `now`, recomputing only rows that have changed or gone stale.
    pub fn update_timelines(&mut self, now: Wall) {
        let mut changed = self.take_changed_rows(now);
        let count =
            self.walks.values().flat_map(BTreeMap::values).map(|walk| walk.rows.len()).sum();
        if self.listed_row_count != Some(count) {
            self.listed_row_count = Some(count);
            self.rebuild_rows();
            // The verdicts were reset, so every row has to be set again.
            changed.clone_from(&self.rows);
        }
        for RowName { target, agent } in changed {
            if let Some(row) = self.row_no(&target, &agent) {
                self.verdicts.set_row(&self.plan, row, self.measured(&target, &agent, now));
            }
        }
        self.verdicts.update(&self.plan, now);
    }

    /// Returns the rows that have changed since the last call, and clears their dirty flags.
    fn take_changed_rows(&mut self, now: Wall) -> Vec<RowName> {
        let mut changed = Vec::new();
        for (agent, walks) in &mut self.walks {
            for (target, row) in walks.values_mut().flat_map(|walk| &mut walk.rows) {
                if row.take_changed(now) {
                    changed.push(RowName { target: target.clone(), agent: agent.clone() });
                }
            }
        }
        changed
    }

    /// Rebuilds the list of rows that have records or are configured, and resets the verdicts.
    fn rebuild_rows(&mut self) {
        let recorded = self.walks.iter().flat_map(|(agent, walks)| {
            let targets = walks.values().flat_map(|walk| walk.rows.keys());
            targets.map(|target| RowName { target: target.clone(), agent: agent.clone() })
        });
        let configured = self.fleet.agents.iter().flat_map(|agent| {
            let targets = self.fleet.probed_by(&agent.name);
            targets.map(|target| RowName { target: target.name.clone(), agent: agent.name.clone() })
        });
        self.rows = recorded.chain(configured).collect();
        self.rows.sort();
        self.rows.dedup();
        self.rows.shrink_to_fit();
        self.plan =
            FleetLayout::new(&self.fleet, self.rows.iter().map(|row| (&row.target, &row.agent)));
        self.verdicts = FleetTimelines::new(&self.plan);
    }

    /// Returns the timeline of a row, merged from all histories with the agent's name.
    fn measured(&self, target: &Name, agent: &Name, now: Wall) -> Timeline {
        let index = self.scope.targets[target].index;
        let is_due = self.fleet.targets.get(index).is_some_and(|target| target.probed_by(agent));
        let timelines = self.rows_of(target, agent).map(|row| row.timeline(is_due, now));
        match timelines.reduce(merge_timelines) {
            Some(timeline) => timeline,
            // The row is configured but has no records.
            None => HistoricalRow::<C>::new(&self.scope, target, self.scope.read.from)
                .timeline(true, now),
        }
    }

    /// Returns the target's row from each history with the agent's name.
    pub fn rows_of(&self, target: &Name, agent: &Name) -> impl Iterator<Item = &HistoricalRow<C>> {
        let walks = self.walks.get(agent).into_iter().flat_map(BTreeMap::values);
        walks.filter_map(|walk| walk.rows.get(target).map(|row| &**row))
    }

    fn row_no(&self, target: &Name, agent: &Name) -> Option<RowNo> {
        let mut rows = self.plan.rows_of(self.plan.target_index(target)?);
        rows.find(|row| self.rows[*row].agent == *agent)
    }

    /// Returns the agents that have probed the target or are configured to.
    pub fn agents_of(&self, target: &Name) -> impl Iterator<Item = &Name> {
        let rows = self.plan.target_index(target).map(|no| self.plan.rows_of(no));
        rows.into_iter().flatten().map(|row| &self.rows[row].agent)
    }

    /// Returns the state changes of a target, or of its row for `agent`, valid from `since`
    /// onwards.
    ///
    /// Once an agent's records have been deleted, the remaining agents alone could produce
    /// different outages. For that period, the target's saved timeline is used instead.
    pub fn changes(
        &self,
        target: &Name,
        agent: Option<&Name>,
        since: Wall,
    ) -> Cow<'_, [StateChange]> {
        let timeline = match agent {
            Some(agent) => self.row_no(target, agent).map(|row| self.verdicts.row(row)),
            None => self.plan.target_index(target).map(|no| self.verdicts.target(no)),
        };
        let changes = timeline.map_or(&[][..], |timeline| &timeline.changes);

        let retained = self.agents_of(target).filter_map(|agent| self.certain_from.get(agent));
        let complete_from = retained.copied().fold(self.scope.read.from, Wall::max);
        if agent.is_none() && since < complete_from {
            Cow::Owned(self.saved.timeline(target, changes, complete_from))
        } else {
            Cow::Borrowed(changes)
        }
    }

    /// Returns the uptime of a target within `window`, overall or as seen by `agent`.
    pub fn uptime(&self, target: &Name, agent: Option<&Name>, window: Span) -> Uptime {
        let changes = self.changes(target, agent, window.from);
        match self.scope.targets.get(target) {
            Some(scoped) => Uptime::new(window, &scoped.excluded, &changes),
            None => Uptime::default(),
        }
    }

    /// Returns the outages of a target as `agent` measured them, including suppressed ones.
    pub fn measured_outages(&self, target: &Name, agent: &Name) -> Vec<DownSpan> {
        let row = self.row_no(target, agent).map(|row| &*self.verdicts.measured[row].changes);
        let excluded = &self.scope.targets[target].excluded;
        Uptime::new(self.scope.window, excluded, row.map_or(&[], |changes| changes)).outages
    }

    /// Returns the fleet's agents whose records were deleted up to a time within the window, each
    /// with the time of its oldest remaining record.
    pub fn deleted(&self) -> Vec<(Name, Wall)> {
        let mut deleted = Vec::new();
        for (agent, &from) in &self.certain_from {
            let is_in_window = self.scope.window.from < from && from < Wall::LAST;
            if is_in_window && self.fleet.agents.iter().any(|known| known.name == *agent) {
                deleted.push((agent.clone(), from));
            }
        }
        deleted
    }

    /// Returns how long the target was scheduled to be probed within the window, by `agent` or by
    /// any agent. Excluded maintenance does not count.
    pub fn scheduled_ms(&self, target: &Name, agent: Option<&Name>) -> u64 {
        let mut scheduled = Vec::new();
        for name in self.agents_of(target) {
            if agent.is_some_and(|agent| agent != name) {
                continue;
            }
            if let Some(row) = self.row_no(target, name) {
                scheduled.extend(&self.verdicts.measured[row].scheduled);
            }
        }

        let excluded = &self.scope.targets[target].excluded;
        let mut total_ms = 0;
        // `Spans` merges overlaps, so time covered by several agents is counted once.
        for span in Vec::from(Spans::new(scheduled)) {
            if let Some(Span { from, until }) = span.overlap(self.scope.window) {
                total_ms += until.0 - from.0 - excluded.overlap_ms(from, until);
            }
        }
        total_ms
    }

    /// Returns the outages of the selected targets within `window`, newest first, up to
    /// [`OUTAGES_MAX`].
    pub fn outages(&self, window: Span, is_selected: impl Fn(&Name) -> bool) -> Vec<Outage> {
        let mut all: Vec<(DownSpan, &Name)> = Vec::new();
        let names = self.fleet.targets.iter().map(|target| &target.name);
        for name in names.filter(|name| is_selected(name)) {
            let outages = self.uptime(name, None, window).outages;
            all.extend(outages.into_iter().map(|outage| (outage, name)));
        }
        all.sort_by_key(|(outage, target)| (Reverse(outage.from), *target));
        all.truncate(OUTAGES_MAX);
        all.into_iter()
            .map(|(outage, target)| self.describe_outage(outage, target, window))
            .collect()
    }

    /// Adds to an outage the agents that observed it and the failure recorded closest to its start.
    fn describe_outage(&self, outage: DownSpan, target: &Name, window: Span) -> Outage {
        let DownSpan { from, until, ms } = outage;
        let span = Span { from, until: until.unwrap_or(window.until) };
        let agents: Vec<Name> = self
            .agents_of(target)
            .filter(|agent| self.saw_down(target, agent, span))
            .cloned()
            .collect();

        let rows = agents.iter().flat_map(|agent| self.rows_of(target, agent));
        let closest = rows.flat_map(|row| &row.causes).min_by_key(|(at, _)| at.0.abs_diff(from.0));
        let cause = closest.map(|(_, failure)| failure.clone());
        Outage { target: target.clone(), from, until, ms, cause, agents }
    }

    /// Returns whether `agent` saw the target down at any time during `span`.
    fn saw_down(&self, target: &Name, agent: &Name, span: Span) -> bool {
        let Some(row) = self.row_no(target, agent) else { return false };
        self.verdicts.row(row).periods().any(|(period, state)| {
            state == State::Down && period.from < span.until && span.from < period.until
        })
    }
}

impl<C: ResultAccumulator> HistoryWindow<C> {
    /// Returns the availability within `window` of the fleet's sites, in fleet file order, followed
    /// by those that have left the fleet but were monitored then.
    pub(crate) fn sites(&self, window: Span, now: Wall) -> Vec<SiteReport> {
        let current: Vec<&Name> = self.fleet.agents.iter().map(|agent| &agent.name).collect();
        let mut former: Vec<&Name> =
            self.walks.keys().filter(|name| !current.contains(name)).collect();
        former.sort();

        let report = |name: &Name| SiteReport::new(name.clone(), &self.site(name, now), window);
        let mut sites: Vec<SiteReport> = current.into_iter().map(report).collect();
        sites.extend(former.into_iter().map(report).filter(|site| site.uptime.known_ms > 0));
        sites
    }

    /// Returns the timeline of an agent's site as of `now`. For the time whose records were deleted,
    /// the saved timeline is used.
    pub(crate) fn site(&self, agent: &Name, now: Wall) -> SiteTimeline {
        let Some(walks) = self.walks.get(agent) else { return SiteTimeline::default() };
        let histories: Vec<&SiteRecords> = walks.values().map(|walk| &walk.site).collect();
        let timeline = SiteTimeline::new(&histories, &self.site_context(agent, now), now);

        let retained_from = self.certain_from.get(agent).copied().unwrap_or_default();
        let ids: Vec<Id> = walks.keys().copied().collect();
        self.saved_sites.complete(&ids, timeline, retained_from.max(self.scope.read.from))
    }

    fn site_context(&self, agent: &Name, now: Wall) -> SiteContext {
        let mut context = self.connections.get(agent).cloned().unwrap_or_default();
        let listed = self.fleet.agents.iter().position(|known| known.name == *agent).map(AgentNo);
        let agent_no = listed.or_else(|| {
            let row = self.rows.iter().position(|row| row.agent == *agent)?;
            Some(self.plan.agents[row])
        });
        if let Some(agent_no) = agent_no {
            self.verdicts.add_anchors(&self.plan, agent_no, &mut context);
        }
        if context.connected_at.is_some() {
            return context;
        }

        let built_in = self.fleet.agents.iter().find(|known| known.is_built_in());
        if listed.is_none() {
            // Nobody expects a former agent to reconnect.
            context.excuse_disconnection(Wall(0));
        } else if let Some(built_in) = built_in.filter(|built_in| built_in.name != *agent) {
            if let Some(since) = self.site(&built_in.name, now).offline_since() {
                context.excuse_disconnection(since);
            }
        }
        context
    }

    /// Returns the timelines of all sites in the form in which they are saved.
    pub(super) fn sites_to_save(&self, now: Wall) -> SavedSites {
        let timelines = self
            .walks
            .iter()
            .filter_map(|(agent, walks)| Some((*walks.keys().next()?, self.site(agent, now))));
        SavedSites::new(timelines, now)
    }
}

/// Returns the time of a history's oldest remaining record.
///
/// The result is `None` if no records were ever deleted, and [`Wall::LAST`] if all of them were.
fn retained_since(data: &Path, id: Id, dir: &Path, clocks: &Clocks) -> Result<Option<Wall>> {
    let (runs, _) = Runs::read(&run_log::path(data, id))?;
    if runs.oldest_first().iter().all(|run| run.deleted.last == 0) {
        return Ok(None);
    }
    let oldest = replay::epochs(dir)?.into_iter().flatten().next();
    let start = oldest.and_then(|oldest| replay::segment_start(dir, &oldest, clocks));
    Ok(Some(start.unwrap_or(Wall::LAST)))
}

/// Merges the timelines of two machines that have used the same agent name.
fn merge_timelines(a: Timeline, b: Timeline) -> Timeline {
    // Wherever one timeline has no results, the other one decides.
    let both = combine_rows(&Versioned::default(), &[&a, &b]);
    let scheduled = Spans::new([a.scheduled, b.scheduled].concat()).into();
    Timeline { scheduled, ..both }
}
