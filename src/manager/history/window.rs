//! What the histories say of some time: the timelines of rows and targets, and what is counted beside
//! them. `report` reads one for its window. The pages have one that goes on with each record.
//!
//! Always: both answer the same, as both take the same records in the same order.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;

use super::agent_rows::{PastRow, Walk};
use super::daily_stats::Saved;
use super::scope::{Scope, ScopeTarget};
use super::uptime::{DownSpan, Uptime};
use crate::base::error::Result;
use crate::manager::evaluate::fleet_timelines::{Verdicts, of_target};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{Plan, RowNo};
use crate::manager::evaluate::timeline::{StateChange, Timeline};
use crate::manager::store::agent_state::AgentState;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::replay;
use crate::manager::store::run_log::{self, Runs};
use crate::manager::store::tail::RunId;
use crate::model::config::Fleet;
use crate::model::maintenance::Span;
use crate::model::record::Record;
use crate::model::stats::{Counts, Spans};
use crate::model::{Epoch, Failure, Id, Name, Timed, Wall};

/// Most outages in a list; the oldest are dropped.
pub const OUTAGES_MAX: usize = 1_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    pub target: Name,
    /// If it began before the window, the beginning of the window.
    pub from: Wall,
    /// The first answer; `None` while it lasts.
    pub until: Option<Wall>,
    /// How long it is known to have lasted.
    pub ms: u64,
    /// The failure that it began with, if one is known; its text is from outside, not escaped.
    pub cause: Option<Failure>,
    /// Which agents saw it, by name.
    pub agents: Vec<Name>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RowName {
    target: Name,
    agent: Name,
}

#[derive(Default)]
pub struct Past<C> {
    pub scope: Scope,
    pub fleet: Arc<Fleet>,
    /// By agent. Another machine may have had its name.
    walks: HashMap<Name, BTreeMap<Id, Walk<C>>>,
    /// By agent: when its oldest record was made, if others were deleted.
    certain_from: BTreeMap<Name, Wall>,
    /// Numbered in this order in plan and verdicts.
    rows: Vec<RowName>,
    /// How many rows the histories had when these were listed. None ever goes, so another number means new rows.
    listed: Option<usize>,
    plan: Plan,
    verdicts: Verdicts,
    pub saved: Saved,
}

impl<C: Counts> Past<C> {
    /// Reads what each agent has recorded until `now`, also those that have left the fleet. `each` gets every record, too.
    pub fn read(
        data: &Path,
        fleet: &Arc<Fleet>,
        scope: Scope,
        now: Wall,
        mut each: impl FnMut(&Scope, &Name, RunId, &Record),
    ) -> Result<Past<C>> {
        let (fleet, saved) = (Arc::clone(fleet), Saved::load(data, &fleet.edits.names));
        let mut past = Past { scope, fleet, saved, ..Past::default() };
        for (agent, id, dir) in replay::histories(data)? {
            let clocks = Clocks::new(&AgentState::load(data, &agent)?, id);
            let mut walk = Walk::new(&past.fleet, &agent);
            replay::replay(&dir, &clocks, past.scope.read.from, |epoch, record| {
                walk.take(&past.scope, &clocks, epoch, &record, now);
                each(&past.scope, &agent, (id, epoch), &record);
            })?;
            walk.catch_up(&past.scope, now);
            // Some may have been deleted meanwhile. What is left now was read.
            let cut = cut_at(data, id, &dir, &clocks)?;
            past.certain_from.extend(cut.map(|from| (agent.clone(), from)));
            past.walks.entry(agent).or_default().insert(id, walk);
        }
        Ok(past)
    }

    pub fn take(
        &mut self,
        (agent, id): (&Name, Id),
        clocks: &Clocks,
        epoch: Epoch,
        record: &Record,
        now: Wall,
    ) {
        let walks = self.walks.entry(agent.clone()).or_default();
        let walk = walks.entry(id).or_insert_with(|| Walk::new(&self.fleet, agent));
        walk.take(&self.scope, clocks, epoch, record, now);
    }

    /// Works out all timelines up to `now`: anew only where a row has changed, or fallen silent.
    pub fn settle(&mut self, now: Wall) {
        let mut changed = self.take_changed_rows(now);
        let count =
            self.walks.values().flat_map(BTreeMap::values).map(|walk| walk.rows.len()).sum();
        if self.listed != Some(count) {
            self.listed = Some(count);
            self.list_rows();
            // The verdicts begin anew, so they need every row.
            changed.clone_from(&self.rows);
        }
        for RowName { target, agent } in changed {
            if let Some(row) = self.row_no(&target, &agent) {
                self.verdicts.set_row(&self.plan, row, self.measured(&target, &agent, now));
            }
        }
        self.verdicts.update(&self.plan, now);
    }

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

    /// Lists the rows that have records or should have, and begins their verdicts anew.
    fn list_rows(&mut self) {
        let walked = self.walks.iter().flat_map(|(agent, walks)| {
            let targets = walks.values().flat_map(|walk| walk.rows.keys());
            targets.map(|target| RowName { target: target.clone(), agent: agent.clone() })
        });
        let due = self.fleet.agents.iter().flat_map(|agent| {
            let targets = self.fleet.probed_by(&agent.name);
            targets.map(|of| RowName { target: of.name.clone(), agent: agent.name.clone() })
        });
        self.rows = walked.chain(due).collect();
        self.rows.sort();
        self.rows.dedup();
        self.rows.shrink_to_fit();
        self.plan = Plan::new(&self.fleet, self.rows.iter().map(|row| (&row.target, &row.agent)));
        self.verdicts = Verdicts::new(&self.plan);
    }

    /// The timeline of a row, out of all histories of its agent.
    fn measured(&self, target: &Name, agent: &Name, now: Wall) -> Timeline {
        let place = self.scope.targets[target].place;
        let is_due = self.fleet.targets.get(place).is_some_and(|target| target.probed_by(agent));
        let silent =
            || PastRow::<C>::new(&self.scope, target, self.scope.read.from).timeline(true, now);
        let rows = self.rows_of(target, agent).map(|row| row.timeline(is_due, now));
        rows.reduce(join).unwrap_or_else(silent)
    }

    /// What each history of an agent says of a target.
    pub fn rows_of(&self, target: &Name, agent: &Name) -> impl Iterator<Item = &PastRow<C>> {
        let walks = self.walks.get(agent).into_iter().flat_map(BTreeMap::values);
        walks.filter_map(|walk| walk.rows.get(target).map(|row| &**row))
    }

    fn row_no(&self, target: &Name, agent: &Name) -> Option<RowNo> {
        let mut rows = self.plan.rows_of(self.plan.target_no(target)?);
        rows.find(|row| self.rows[*row].agent == *agent)
    }

    /// The agents that have probed a target, or should.
    pub fn agents_of(&self, target: &Name) -> impl Iterator<Item = &Name> {
        let rows = self.plan.target_no(target).map(|no| self.plan.rows_of(no));
        rows.into_iter().flatten().map(|row| &self.rows[row].agent)
    }

    /// When a target was up and down from `since` on, or as one agent saw it. Without the records of an
    /// agent, the others might make it another outage: then what was saved counts.
    pub fn changes(
        &self,
        target: &Name,
        agent: Option<&Name>,
        since: Wall,
    ) -> Cow<'_, [StateChange]> {
        let timeline = match agent {
            Some(agent) => self.row_no(target, agent).map(|row| self.verdicts.row(row)),
            None => self.plan.target_no(target).map(|no| self.verdicts.target(no)),
        };
        let known = timeline.map_or(&[][..], |timeline| &timeline.changes);
        let certain = self.agents_of(target).filter_map(|agent| self.certain_from.get(agent));
        let from = certain.copied().fold(self.scope.read.from, Wall::max);
        match agent {
            None if since < from => self.saved.timeline(target, known, from).into(),
            _ => known.into(),
        }
    }

    /// The uptime of a target within a window, or of what one agent saw of it.
    pub fn uptime(&self, target: &Name, agent: Option<&Name>, window: Span) -> Uptime {
        let changes = self.changes(target, agent, window.from);
        let uptime = |of: &ScopeTarget| Uptime::new(window, &of.excluded, &changes);
        self.scope.targets.get(target).map(uptime).unwrap_or_default()
    }

    /// The outages of a target as an agent measured them, whatever their cause was.
    pub fn measured_outages(&self, target: &Name, agent: &Name) -> Vec<DownSpan> {
        let row = self.row_no(target, agent).map(|row| &*self.verdicts.measured[row].changes);
        let excluded = &self.scope.targets[target].excluded;
        Uptime::new(self.scope.window, excluded, row.map_or(&[], |changes| changes)).outages
    }

    /// Agents of the fleet whose records from before some time within the window were deleted.
    pub fn deleted(&self) -> Vec<(Name, Wall)> {
        let within = |from: Wall| self.scope.window.from < from && from < Wall::LAST;
        let is_listed = |agent: &Name| self.fleet.agents.iter().any(|known| known.name == *agent);
        let mut all = self.certain_from.clone();
        all.retain(|agent, from| within(*from) && is_listed(agent));
        all.into_iter().collect()
    }

    /// For how long a target was to be probed within the window, by one agent or by any.
    pub fn scheduled_ms(&self, target: &Name, agent: Option<&Name>) -> u64 {
        let rows = self.agents_of(target).filter(|name| agent.is_none_or(|agent| agent == *name));
        let spans =
            rows.filter_map(|agent| Some(&self.verdicts.measured[self.row_no(target, agent)?]));
        let spans = Spans::new(spans.flat_map(|row| row.scheduled.iter().copied()).collect());
        let excluded = &self.scope.targets[target].excluded;
        let within =
            Vec::from(spans).into_iter().filter_map(|span| span.overlap(self.scope.window));
        let ms = |Span { from, until }| until.0 - from.0 - excluded.overlap_ms(from, until);
        within.map(ms).sum()
    }

    /// The outages of a window, the newest first, of the targets that are asked for.
    pub fn outages(&self, window: Span, is_asked: impl Fn(&Name) -> bool) -> Vec<Outage> {
        let mut all: Vec<(DownSpan, &Name)> = Vec::new();
        let names = self.fleet.targets.iter().map(|target| &target.name);
        for name in names.filter(|name| is_asked(name)) {
            let outages = self.uptime(name, None, window).outages;
            all.extend(outages.into_iter().map(|outage| (outage, name)));
        }
        all.sort_by_key(|(outage, target)| (Reverse(outage.from), *target));
        all.truncate(OUTAGES_MAX);
        all.into_iter().map(|(outage, target)| self.described(outage, target, window)).collect()
    }

    fn described(&self, outage: DownSpan, target: &Name, window: Span) -> Outage {
        let DownSpan { from, until, ms } = outage;
        let span = Span { from, until: until.unwrap_or(window.until) };
        let is_down = |(at, state): (Span, State)| {
            state == State::Down && at.from < span.until && span.from < at.until
        };
        let saw = |agent: &&Name| {
            let row = self.row_no(target, agent).map(|row| self.verdicts.row(row));
            row.is_some_and(|row| row.stretches().any(is_down))
        };
        let agents: Vec<Name> = self.agents_of(target).filter(saw).cloned().collect();
        let rows = agents.iter().flat_map(|agent| self.rows_of(target, agent));
        let causes = rows.flat_map(|row| &row.causes);
        let cause = causes.min_by_key(|(since, _)| since.0.abs_diff(from.0));
        let cause = cause.map(|(_, failure)| failure.clone());
        Outage { target: target.clone(), from, until, ms, cause, agents }
    }
}

/// When the oldest record of a history was made, if others were deleted: [`Wall::LAST`] if all were.
fn cut_at(data: &Path, id: Id, dir: &Path, clocks: &Clocks) -> Result<Option<Wall>> {
    let (runs, _) = Runs::read(&run_log::path(data, id))?;
    if runs.oldest_first().iter().all(|run| run.deleted.last == 0) {
        return Ok(None);
    }
    let oldest = replay::epochs(dir)?.into_iter().flatten().next();
    Ok(oldest.and_then(|oldest| replay::begins(dir, &oldest, clocks)).or(Some(Wall::LAST)))
}

/// Joins what two machines with the same name measured.
fn join(a: Timeline, b: Timeline) -> Timeline {
    // If one has no results at a time, the other counts.
    let both = of_target(&Timed::default(), &[&a, &b]);
    let scheduled = Spans::new([a.scheduled, b.scheduled].concat()).into();
    Timeline { scheduled, ..both }
}
