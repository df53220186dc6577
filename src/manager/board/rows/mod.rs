//! What the agents have measured: the rows, and the timelines of rows and targets that follow from
//! them.
//!
//! New input only marks its row dirty. [`Rows::update_timelines`] then processes the dirty rows and
//! those whose last result has become too old, so its cost depends on the number of changes rather
//! than the number of targets.

mod live_row;
mod recent;
mod rotation;
mod trust;
mod wrong_answers;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Index;
use std::time::Duration;

use crate::base::memory;
use crate::fleet::{Catalogue, CatalogueTarget, Fleet, FleetTarget, Matcher};
use crate::manager::evaluate::behind_line::NetworkFaults;
use crate::manager::evaluate::certificate::worst;
use crate::manager::evaluate::fleet_timelines::{FleetTimelines, take_due};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{AgentNo, FleetLayout, IndexRange, RowNo, TargetNo};
use crate::manager::evaluate::lost_target;
use crate::manager::evaluate::own_address::Voter;
use crate::manager::evaluate::quorum::agreed_start;
use crate::manager::evaluate::record_router::RecordRouter;
use crate::manager::evaluate::row_driver::{self, RowRef, RowUpdate};
use crate::manager::evaluate::timeline::{Timeline, keep_latest};
use crate::model::alert::Condition;
use crate::model::maintenance::{Span, TargetAndGroup};
use crate::model::record::Record;
use crate::model::{Certificate, DownWhen, Name, Rules, Target, Wall};

use live_row::CHANGES_MAX;
pub use live_row::RowState;
pub use live_row::{LiveRow, Role, RowResult, latest_failure, latest_result};
pub use trust::TrustHistory;

/// The rows of the fleet, and their timelines.
#[derive(Debug, Default)]
pub struct Rows {
    /// Sorted by target name and then by agent name.
    rows: Vec<LiveRow>,
    layout: FleetLayout,
    timelines: FleetTimelines,
    /// The rows whose timeline may have changed, without duplicates.
    dirty: Vec<RowNo>,
    /// One timer per row, set to the earliest time at which its last result can become too old.
    stale_timers: BTreeSet<(Wall, RowNo)>,
    replayed_from: Wall,
    /// The time of the fleet's latest edit.
    edited_at: Wall,
    /// When each agent connected, if it has confirmed that it runs the current fleet's configuration.
    pub configured_since: Vec<Option<Wall>>,
}

times!(Rows: rows, replayed_from; layout, timelines, dirty, stale_timers, edited_at, configured_since);

impl Index<RowNo> for Rows {
    type Output = LiveRow;

    fn index(&self, row: RowNo) -> &LiveRow {
        &self.rows[row]
    }
}

impl Rows {
    /// Rebuilds the rows for `fleet`, keeping the results of those that remain. `rename` gives each
    /// target's name in the new fleet.
    ///
    /// Returns the targets that start from scratch, because they have moved to another group and a
    /// new address.
    pub fn set_fleet(
        &mut self,
        fleet: &Fleet,
        catalogue: &Catalogue,
        rename: impl Fn(&Name) -> Name,
        now: Wall,
    ) -> BTreeSet<Name> {
        // Rows are large, so they wait in a list, whose memory can be released, unlike that of a map.
        let mut old_rows = Vec::with_capacity(self.rows.len());
        let mut old_indices = HashMap::with_capacity(self.rows.len());
        let mut relocated = BTreeSet::new();
        for row in self.rows.drain(..) {
            let name = rename(&row.target.name);
            let known = catalogue.listed(&name);
            if known.is_some_and(|known| known.is_foreign_address(&row.target.address, Wall::LAST))
            {
                relocated.insert(name);
            } else {
                old_indices.insert((row.agent.clone(), name), old_rows.len());
            }
            old_rows.push(Some(row));
        }
        // The old and the new index of each row that keeps its results.
        let mut kept = Vec::new();
        let grouped: HashSet<&Name> = fleet.groups.iter().flat_map(|group| &group.agents).collect();
        for (name, entries) in fleet.targets_by_agent() {
            let is_site = lost_target::is_site(name, grouped.iter().copied());
            self.rows.reserve(entries.len());
            for (monitored, entry) in fleet.monitored(&entries).zip(&entries) {
                let old_index = old_indices.get(&(name.clone(), entry.name.clone()));
                let old_row = old_index.and_then(|index| {
                    let row = old_rows[*index].take_if(|row| row.is_paused() == entry.paused)?;
                    kept.push((RowNo(*index), self.rows.len()));
                    Some(row)
                });
                let role = role(entry, monitored.rules.now.down_when, is_site);
                let mut row = match old_row {
                    Some(row) => row.reconfigured(monitored),
                    None => {
                        let mut row = LiveRow::new(name.clone(), monitored, now);
                        row.resumed_at = resumed_at(entry, catalogue, now);
                        if let Some(old) = old_index.and_then(|index| old_rows[*index].as_mut()) {
                            row.trust = old.trust;
                            row.reached_at = old.reached_at;
                            row.before_pause = match old.timeline.decided() {
                                Some(_) => Some(Box::new(old.timeline.clone())),
                                None => old.before_pause.take(),
                            };
                            row.own_address = std::mem::take(&mut old.own_address);
                        }
                        row
                    }
                };
                row.role = role;
                row.trust.moved_at =
                    catalogue.listed(&entry.name).and_then(CatalogueTarget::moved_at);
                row.has_alerts_off = entry.has_alerts_off;
                row.outage_after = fleet.outage_after(entry.outage_after);
                self.rows.push(row);
            }
        }
        let is_dropped = |row: RowNo| old_rows[row].is_some();
        for (old, new) in kept {
            self.rows[new].find_pending_edit(catalogue, self.edited_at);
            if let Some(mut causes) =
                self.timelines.causes_before_edit(&self.layout, old, &is_dropped, now)
            {
                keep_latest(&mut causes, CHANGES_MAX);
                self.rows[new].former_causes = causes;
            }
        }
        drop(old_indices);
        memory::release(old_rows);
        self.rows.shrink_to_fit();
        self.rows.sort_by_cached_key(|row| (row.target.name.clone(), row.agent.clone()));
        self.layout = FleetLayout::new(
            fleet,
            catalogue,
            Span::ALL,
            self.rows.iter().map(|row| (&row.target.name, &row.agent)),
        );
        self.timelines = FleetTimelines::new(&self.layout);
        self.edited_at = catalogue.stamp();
        self.configured_since = vec![None; self.layout.anchors.len()];
        self.mark_all_dirty();
        relocated
    }

    /// Applies `change` to a row, and marks the row dirty if its timeline may have changed.
    pub fn update(&mut self, row: RowNo, change: impl FnOnce(&mut LiveRow)) {
        change(&mut self.rows[row]);
        mark_dirty(&mut self.dirty, row, &mut self.rows[row]);
    }

    /// Applies `change` to each row of `agent`.
    pub fn update_agent(&mut self, agent: AgentNo, change: impl Fn(&mut LiveRow)) {
        for &row in self.layout.rows_of_agent(agent) {
            change(&mut self.rows[row]);
            mark_dirty(&mut self.dirty, row, &mut self.rows[row]);
        }
    }

    /// Applies a record of `agent`, whose connection began at `connected_at`, to the rows that it concerns. If the record is a result, returns
    /// its row.
    pub fn apply_record<'c>(
        &mut self,
        (agent, connected_at): (AgentNo, Wall),
        router: &mut RecordRouter,
        matcher: &'c Matcher,
        record: &Record,
        manager_time: impl FnMut(Wall) -> Wall,
        now: Wall,
    ) -> Option<RowNo> {
        let layout = &self.layout;
        let mut result_row = None;
        let find = |target: &'c CatalogueTarget| {
            let index = layout.target_index(&target.label)?;
            let key = layout.rows_of(index).find(|row| layout.agents[*row] == agent)?;
            Some(RowRef { target, key, host: layout.targets[index].host })
        };
        let update = |RowRef { key, .. }: RowRef<'_, RowNo>, at, update: RowUpdate<'_>| {
            let row = &mut self.rows[key];
            let is_current = row.follow_address(at, &update, matcher, self.configured_since[agent]);
            if is_current || at < connected_at {
                if matches!(update, RowUpdate::Timeline(_, Some(_))) && !row.ignores(at) {
                    result_row = Some(key);
                }
                row.apply(at, update, now);
            }
            mark_dirty(&mut self.dirty, key, row);
        };
        let restarted_at =
            row_driver::apply(router, matcher, record, manager_time, now, find, update);
        if let Some(at) = restarted_at {
            self.update_agent(agent, |row| row.timeline.mark_stale_if_overdue(at.min(now)));
        }
        result_row
    }

    /// Records that a live result has arrived. `seen_at` is set if that shows the target to be
    /// probed at that time.
    pub fn mark_reported(&mut self, row: RowNo, seen_at: Option<Wall>) {
        let row = &mut self.rows[row];
        row.reported = true;
        row.last_seen = row.last_seen.max(seen_at);
    }

    /// Starts the timelines of `agent`, if it is in the fleet, at `since`.
    pub fn set_replay_start(&mut self, agent: Option<AgentNo>, since: Wall) {
        self.replayed_from = self.replayed_from.max(since);
        if let Some(agent) = agent {
            self.update_agent(agent, |row| row.timeline.set_start(since));
        }
    }

    /// Restores the state that a row had before the manager restarted.
    pub fn restore(&mut self, row: RowNo, state: &RowState) {
        if self.rows[row].ignores(state.since) {
            return;
        }
        self.update(row, |LiveRow { timeline, .. }| {
            timeline.interval = state.interval_ms.map_or(timeline.interval, Duration::from_millis);
            timeline.restore(state.verdict, state.since);
        });
    }

    /// Replaces the outages of an agent's LAN and line, which excuse the targets behind them.
    pub fn set_faults(&mut self, agent: AgentNo, faults: NetworkFaults) {
        self.timelines.set_faults(&self.layout, agent, faults);
    }

    pub fn mark_all_dirty(&mut self) {
        self.dirty.clear();
        self.stale_timers.clear();
        for (no, row) in (0..).map(RowNo).zip(&mut self.rows) {
            row.invalidate();
            mark_dirty(&mut self.dirty, no, row);
        }
    }

    pub fn has_dirty(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Recomputes the timeline of each row that has new input or has just gone stale, and returns
    /// the targets that this may affect.
    pub fn update_timelines(&mut self, now: Wall) -> BTreeSet<TargetNo> {
        let dirty = std::mem::take(&mut self.dirty);
        let mut targets: BTreeSet<TargetNo> =
            dirty.iter().map(|row| self.layout.target_of(*row)).collect();

        let expired: Vec<RowNo> = take_due(&mut self.stale_timers, now).collect();
        for &row_no in &expired {
            self.rows[row_no].stale_timer_at = None;
        }
        for row_no in dirty.into_iter().chain(expired) {
            let row = &mut self.rows[row_no];
            row.is_dirty = false;
            if let Some(timeline) = row.take_changed_timeline(now) {
                let voter =
                    Voter::new(&row.agent, &timeline, row.own_address.periods(), row.reached_at);
                self.timelines.set_voter(row_no, voter);
                self.timelines.set_former_causes(row_no, &row.former_causes);
                if let Some(mut earlier) = row.before_pause.as_deref().cloned() {
                    earlier.mark_stale(Wall::LAST);
                    self.timelines.set_before_pause(&self.layout, row_no, earlier.finish());
                }
                self.timelines.set_row(&self.layout, row_no, timeline);
                self.timelines.set_resolved(row_no, row.resolved);
            }
            self.stale_timers.extend(row.arm_stale_timer(now).map(|at| (at, row_no)));
        }
        targets.extend(self.timelines.update(&self.layout, now));
        targets
    }

    /// Returns when the next row goes stale unless a result arrives.
    pub fn next_stale_at(&mut self) -> Option<Wall> {
        // A timer is too early if a result has arrived since it was set, so reschedule timers until
        // the first one is accurate.
        while let Some((at, row_no)) = self.stale_timers.first().copied() {
            let row = &mut self.rows[row_no];
            row.stale_timer_at = None;
            let Some(later) = row.arm_stale_timer(at) else { return Some(at) };
            self.stale_timers.pop_first();
            self.stale_timers.insert((later, row_no));
        }
        None
    }

    pub fn layout(&self) -> &FleetLayout {
        &self.layout
    }

    pub fn timelines(&self) -> &FleetTimelines {
        &self.timelines
    }

    /// Returns the timeline of a row, without the failures that something else explains.
    pub fn timeline(&self, row: RowNo) -> &Timeline {
        self.timelines.row(row)
    }

    pub fn target_timeline(&self, target: TargetNo) -> &Timeline {
        self.timelines.target(target)
    }

    /// See [`FleetTimelines::count_votes`].
    pub fn count_votes(
        &self,
        target: TargetNo,
        at: Wall,
        vote: &dyn Fn(RowNo) -> Option<State>,
    ) -> State {
        self.timelines.count_votes(&self.layout, target, at, vote)
    }

    /// Returns the period for which a target's timeline has all results: from the start of the
    /// replayed history to that of any backlog that is still arriving.
    pub fn delivered(&self, target: TargetNo) -> Span {
        let backlogs = self.views_of(target).filter_map(|row| row.backlog_from);
        Span { from: self.replayed_from, until: backlogs.min().unwrap_or(Wall::LAST) }
    }

    pub fn all(&self) -> IndexRange<RowNo> {
        RowNo::all(&self.rows)
    }

    /// Returns the rows that `agent` probes, which excludes those of paused targets.
    pub fn of_agent(&self, agent: AgentNo) -> impl Iterator<Item = RowNo> + Clone {
        let rows = self.layout.rows_of_agent(agent).iter().copied();
        rows.filter(|row| !self.rows[*row].is_paused())
    }

    /// Like [`Rows::of_agent`], but returns the rows themselves.
    pub fn probed_by(&self, agent: AgentNo) -> impl Iterator<Item = &LiveRow> + Clone {
        self.of_agent(agent).map(|row| &self.rows[row])
    }

    /// Returns the rows in which `agent` probes the targets that test its uplink.
    pub fn anchors(&self, agent: AgentNo) -> &[RowNo] {
        &self.layout.anchors[agent]
    }

    pub fn of_target(&self, target: TargetNo) -> IndexRange<RowNo> {
        self.layout.rows_of(target)
    }

    /// Like [`Rows::of_target`], but returns the rows themselves.
    pub fn views_of(&self, target: TargetNo) -> impl Iterator<Item = &LiveRow> + Clone {
        self.of_target(target).map(|row| &self.rows[row])
    }

    /// Returns the failure that the job of a heartbeat has reported during `outage`.
    pub fn reported_failure(&self, target: TargetNo, outage: Span) -> Option<&str> {
        self.views_of(target).find_map(|row| row.reported_failure(outage))
    }

    pub fn find_target(&self, name: &Name) -> Option<TargetNo> {
        self.layout.target_index(name)
    }

    pub fn target_of(&self, row: RowNo) -> TargetNo {
        self.layout.target_of(row)
    }

    pub fn agent_of(&self, row: RowNo) -> AgentNo {
        self.layout.agents[row]
    }

    /// Returns one of a target's rows, for the settings that they share.
    pub fn any_row(&self, target: TargetNo) -> &LiveRow {
        self.views_of(target).next().expect("every target has at least one row")
    }

    /// Returns a target as configured in the fleet file.
    pub fn target_config(&self, target: TargetNo) -> &Target {
        &self.any_row(target).target
    }

    /// Returns a target's name and group, which silences and maintenance windows match against.
    pub fn name_and_group(&self, target: TargetNo) -> TargetAndGroup<'_> {
        (&self.target_config(target).name, self.layout.targets[target].group.as_ref())
    }

    /// Returns a target's current rules.
    pub fn rules(&self, target: TargetNo) -> &Rules {
        &self.layout.targets[target].rules.now
    }

    /// Returns whether any agent has reported on a target since the manager started. Until then,
    /// its state is restored from the stored history and may be out of date.
    pub fn is_reported(&self, target: TargetNo) -> bool {
        self.views_of(target).any(|row| row.reported)
    }

    /// Returns whether a target is responding, or `None` if that is unknown or unconfirmed.
    pub fn is_responding(&self, target: TargetNo) -> Option<bool> {
        self.timelines.target(target).state().is_responding().filter(|_| self.is_reported(target))
    }

    /// Returns whether a row that is slow is so because it loses packets.
    pub fn is_row_lossy(&self, row: RowNo) -> bool {
        self.timeline(row).state() == State::Slow && self.rows[row].current().loss().is_lossy()
    }

    /// Returns whether a target that is slow is so because it loses packets, according to any agent.
    pub fn is_lossy(&self, target: TargetNo) -> bool {
        self.of_target(target).any(|row| self.is_row_lossy(row))
    }

    /// Returns when the loss began that makes a target lossy.
    pub fn loss_began_at(&self, target: TargetNo) -> Option<Wall> {
        let responding = self.of_target(target).filter(|row| self.timeline(*row).responds());
        let starts = responding.map(|row| self.rows[row].current().loss().began_at());
        agreed_start(self.rules(target).down_when, &Vec::from_iter(starts))
    }

    /// Returns whether enough agents see a target lose more packets than it should, if not enough to be lossy.
    pub fn has_raised_loss(&self, target: TargetNo, now: Wall) -> bool {
        let vote = |row: RowNo| {
            let is_raised = self.rows[row].current().loss().is_raised();
            self.timeline(row).responds().then_some(if is_raised { State::Slow } else { State::Up })
        };
        self.count_votes(target, now, &vote) == State::Slow
    }

    pub fn is_paused(&self, target: TargetNo) -> bool {
        self.any_row(target).is_paused()
    }

    pub fn has_alerts_off(&self, target: TargetNo) -> bool {
        self.any_row(target).has_alerts_off
    }

    /// Returns whether a target is a heartbeat check that has had no check-in yet and has not
    /// missed a deadline.
    pub fn is_waiting(&self, target: TargetNo) -> bool {
        self.timelines.target(target).state() == State::Unknown
            && self.views_of(target).any(LiveRow::is_waiting)
    }

    /// Returns a target's certificate, or the worst one if its agents see several.
    pub fn certificate(&self, target: TargetNo) -> Option<&Certificate> {
        self.lost_trust(target)
            .or_else(|| worst(self.views_of(target).filter_map(|row| row.certificate.as_deref())))
    }

    /// Returns the rows of `target` that have no current result, and whose last one was `state`.
    pub fn absent_after(&self, target: TargetNo, state: State) -> Vec<&LiveRow> {
        let rows = self.of_target(target).filter(|row| {
            let timeline = self.timelines.row(*row);
            timeline.state() != state && timeline.latest().is_some_and(|(last, _)| last == state)
        });
        rows.map(|row| &self.rows[row]).collect()
    }

    /// Returns the agent-target pairs of `target` whose results are consistent with `condition`.
    pub fn agreeing(&self, target: TargetNo, condition: Condition) -> Vec<&LiveRow> {
        let is_unreachable = self.target_timeline(target).state() == State::Unreachable;
        let agrees = |row: &RowNo| {
            let timeline = self.timelines.row(*row);
            match condition {
                Condition::Flapping => timeline.changes.len() > 1,
                // A receiver that doesn't hear of a dependency's outage is told that the target is down.
                Condition::Down if is_unreachable => timeline.state() == State::Unreachable,
                Condition::Down => timeline.state() == State::Down,
                Condition::Slow => timeline.state() == State::Slow,
                Condition::Lossy => {
                    self[*row].current().loss().is_lossy() && timeline.state() != State::Stale
                }
                _ => timeline.responds(),
            }
        };
        self.of_target(target).filter(agrees).map(|row| &self.rows[row]).collect()
    }
}

/// Returns the role of an agent that probes `target`.
fn role(target: &FleetTarget, down_when: DownWhen, is_site: bool) -> Role {
    if !is_site || !lost_target::applies_to(down_when) {
        Role::Viewpoint
    } else if target.agents.is_some() || target.derived.group_agents.is_some() {
        Role::NamedSite
    } else {
        Role::Site
    }
}

/// Returns the value of [`LiveRow::resumed_at`] for a new row of `target`.
fn resumed_at(target: &FleetTarget, catalogue: &Catalogue, now: Wall) -> Wall {
    if target.paused {
        return Wall::LAST;
    }
    let Some(known) = catalogue.listed(&target.name) else { return Wall(0) };
    let pause_end = Vec::from(known.paused()).pop().map(|pause| pause.until);
    pause_end.max(known.relocated_by(Wall::LAST)).map_or(Wall(0), |at| at.min(now))
}

/// Adds a row to `dirty` if new input may have changed its timeline.
fn mark_dirty(dirty: &mut Vec<RowNo>, no: RowNo, row: &mut LiveRow) {
    let may_have_changed = row.current().changed || row.is_stale();
    if may_have_changed && !row.is_dirty {
        row.is_dirty = true;
        dirty.push(no);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::{at, fleet, name, record, rows_of};
    use crate::manager::evaluate::row::RowRecord;
    use crate::model::record::Body;
    use crate::model::stats::Spans;

    #[test]
    fn only_rows_with_new_input_or_an_overdue_result_are_recomputed() {
        let mut rows =
            rows_of(&fleet(&["a"], &["db", "web"], "1"), &[("a", "db", "++"), ("a", "web", "++")]);
        assert!(rows.update_timelines(at(11)).is_empty());

        let stale_at = rows.next_stale_at().unwrap();
        assert!(rows.update_timelines(stale_at.before(Duration::from_millis(1))).is_empty());
        rows.mark_reported(RowNo(0), Some(at(30)));
        assert_eq!(rows.update_timelines(stale_at), BTreeSet::from([TargetNo(1)]));
        let states = [0, 1].map(|target| rows.timelines().target(TargetNo(target)).state());
        assert_eq!(states, [State::Up, State::Stale]);
    }

    #[test]
    fn a_power_cut_changes_the_timeline_of_a_target_that_never_failed() {
        let mut rows = rows_of(&fleet(&["a"], &["db"], "1"), &[("a", "db", "++++")]);
        let power_cuts = Spans::new(vec![Span { from: at(12), until: at(28) }]);
        rows.set_faults(AgentNo(0), NetworkFaults { power_cuts, ..NetworkFaults::default() });
        rows.update_timelines(at(30));
        let expected = [(at(0), State::Up), (at(12), State::Stale), (at(28), State::Up)];
        assert_eq!(*rows.target_timeline(TargetNo(0)).changes, expected);
    }

    #[test]
    fn a_renamed_target_keeps_its_results() {
        let mut rows = rows_of(&fleet(&["a"], &["db"], "1"), &[("a", "db", "xxx")]);
        let renamed = fleet(&["a"], &["sql"], "1");
        rows.set_fleet(&renamed, &renamed.catalogue(), |_| name("sql"), at(21));
        rows.update_timelines(at(21));
        assert_eq!(rows.is_responding(TargetNo(0)), Some(false));
    }

    #[test]
    fn a_repeated_result_can_move_the_start_of_a_stale_period() {
        let mut rows = rows_of(&fleet(&["a"], &["db"], "1"), &[("a", "db", "++")]);
        // As after a backlog that ends with a later result than the agent had sent ahead of it.
        rows.update(RowNo(0), |row| row.last_seen = Some(at(0).before(Duration::from_secs(15))));
        rows.mark_all_dirty();
        rows.update_timelines(at(100));
        let repeated = RowResult::new(at(10), 1_000, None);
        rows.update(RowNo(0), |row| row.apply_latest_result(repeated, at(0), |at| at, false));
        rows.update_timelines(at(100));
        let changes = &rows.timelines().target(TargetNo(0)).changes;
        assert_eq!(**changes, [(at(0), State::Up), (at(20), State::Stale)]);
    }

    #[test]
    fn only_a_new_address_calls_for_an_evaluation_of_a_failing_row() {
        let mut rows = rows_of(&fleet(&["a"], &["db"], "1"), &[("a", "db", "xxx")]);
        for (second, address, is_new) in
            [(30, "192.0.2.1:80", true), (40, "192.0.2.1:80", false), (50, "10.0.0.1:80", true)]
        {
            let failure = record(0, second, "db", 1_000, Some("timed out"));
            let Body::Result(mut sample) = failure.body else { unreachable!() };
            sample.addr = Some(Box::new(address.parse().unwrap()));
            let result = RowRecord::Result { answered_us: None, packets: None };
            let update = RowUpdate::Timeline(result, Some(&sample));
            rows.update(RowNo(0), |row| row.apply(at(second), update, at(second)));
            assert_eq!(rows.has_dirty(), is_new, "{second}");
            rows.update_timelines(at(second));
        }
    }

    #[test]
    fn the_latest_failure_outlasts_any_number_of_successes() {
        for (results, second) in
            [("++", None), ("x+x", Some(20)), ("xx+", Some(10)), ("+x+++", Some(10))]
        {
            let rows = rows_of(&fleet(&["a"], &["db"], "1"), &[("a", "db", results)]);
            let failure = live_row::latest_failure(&[&rows[RowNo(0)]]);
            assert_eq!(failure.map(|failure| failure.at), second.map(at), "{results}");
        }
    }
}
