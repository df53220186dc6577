//! Maintains the timelines of all targets in a fleet, given the timelines that each agent measured.
//!
//! A target is evaluated in two steps. First, each agent's failures are
//! [suppressed](super::suppression) wherever the agent's uplink or one of the target's dependencies
//! was down. Then the per-agent timelines are combined by [quorum](super::quorum). An agent's
//! uplink is down while all of its *anchors* are down. Anchors are targets that the fleet file
//! marks as always expected to respond.
//!
//! Evaluation is incremental. Changing a per-agent timeline marks its target dirty, and a target
//! whose timeline changes marks its dependents dirty. Dirty targets are processed in dependency
//! order, so each is evaluated at most once per update.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use super::behind_line::{Candidate, Lans, NetworkFaults, excuse, span_cuts};
use super::health::State;
use super::layout::{AgentNo, FleetLayout, RowNo, TargetLayout, TargetNo};
use super::own_address::Voter;
use super::quorum::target_state;
use super::site::SiteContext;
use super::suppression::{
    Excused, Suppression, end_of_gap, merged, suppress, suppressions, while_needed,
};
use super::timeline::{StateChange, Timeline, overlay, periods_in, restrict};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{DownWhen, Rules, Versioned, Wall};

/// The per-agent and overall timelines of the targets in a [`FleetLayout`].
#[derive(Debug, Default)]
pub struct FleetTimelines {
    /// The timeline of each agent-target pair, before failures are masked during uplink or
    /// dependency outages.
    pub measured: Vec<Timeline>,
    /// Each agent-target pair's timeline, with failures masked while the agent's uplink or one of
    /// the target's dependencies was down. An entry is `None` if there is nothing to mask, and is
    /// boxed because it is rarely set.
    suppressed: Vec<Option<Box<Timeline>>>,
    /// For each agent, the periods in which its uplink was down.
    uplinks: Vec<Vec<Suppression>>,
    /// For each agent, the faults that it measured in its network while it had no anchors.
    faults: Vec<NetworkFaults>,
    /// The address that the host name of a failed row last resolved to.
    resolved: BTreeMap<RowNo, IpAddr>,
    voters: BTreeMap<RowNo, Voter>,
    /// See [`FleetTimelines::causes_before_edit`].
    former_causes: BTreeMap<RowNo, Vec<Suppression>>,
    /// See [`FleetTimelines::set_before_pause`].
    before_pause: BTreeMap<RowNo, Timeline>,
    /// The rows whose ongoing outage is excused by a fault of their site.
    excused: BTreeSet<RowNo>,
    /// The rows whose ongoing failure has or had another cause, each with the end of its grace.
    grace_ends: BTreeMap<RowNo, Wall>,
    targets: Vec<Timeline>,
    /// The agents whose uplink needs to be re-evaluated.
    dirty_uplinks: BTreeSet<AgentNo>,
    /// The targets that need to be re-evaluated, identified by their position in dependency order.
    dirty_ranks: BTreeSet<usize>,
    /// The times at which targets must be re-evaluated even if no results arrive.
    rechecks: BTreeSet<(Wall, TargetNo)>,
}

impl FleetTimelines {
    /// Creates empty per-agent and overall timelines for the targets of `layout`.
    pub fn new(layout: &FleetLayout) -> FleetTimelines {
        FleetTimelines {
            measured: vec![Timeline::default(); layout.agents.len()],
            suppressed: vec![None; layout.agents.len()],
            uplinks: vec![Vec::new(); layout.anchors.len()],
            faults: vec![NetworkFaults::default(); layout.anchors.len()],
            targets: vec![Timeline::default(); layout.targets.len()],
            ..FleetTimelines::default()
        }
    }

    /// Replaces the timeline of the agent-target pair `row`. The change takes effect at the next
    /// [`FleetTimelines::update`].
    pub fn set_row(&mut self, layout: &FleetLayout, row: RowNo, timeline: Timeline) {
        self.measured[row] = timeline;
        let target = layout.target_of(row);
        self.dirty_ranks.insert(layout.targets[target].rank);
        let agent = layout.agents[row];
        if layout.anchors_over_time[agent].iter().any(|(_, anchors)| anchors.contains(&row)) {
            self.dirty_uplinks.insert(agent);
        }
    }

    /// Records the address that a row's host name resolves to. Call this after
    /// [`FleetTimelines::set_row`].
    pub fn set_resolved(&mut self, row: RowNo, address: Option<IpAddr>) {
        match address.filter(|_| self.measured[row].has_failed()) {
            Some(address) => self.resolved.insert(row, address),
            None => self.resolved.remove(&row),
        };
    }

    /// Sets the weight of a row's vote. Call this together with [`FleetTimelines::set_row`].
    pub fn set_voter(&mut self, row: RowNo, voter: Option<Voter>) {
        match voter {
            Some(voter) => self.voters.insert(row, voter),
            None => self.voters.remove(&row),
        };
    }

    /// Adds causes to those that the other rows show. Call this together with [`FleetTimelines::set_row`].
    pub fn set_former_causes(&mut self, row: RowNo, causes: &[Suppression]) {
        if !causes.is_empty() {
            self.former_causes.insert(row, causes.to_vec());
        }
    }

    /// Sets what `row` measured before its latest pause, if its timeline lacks that. Only its dependants use it.
    pub fn set_before_pause(&mut self, layout: &FleetLayout, row: RowNo, timeline: Timeline) {
        self.before_pause.insert(row, timeline);
        let children = &layout.targets[layout.target_of(row)].children;
        self.dirty_ranks.extend(children.iter().map(|child| layout.targets[*child].rank));
    }

    /// Returns the outages up to `now` that excuse `row`, if any may rest on the rows that an edit has `dropped`.
    ///
    /// The board forgets the results of a target that is paused or removed, but reports don't. Its dependants
    /// therefore keep these outages, or they would be blamed for them afterwards.
    pub fn causes_before_edit(
        &self,
        layout: &FleetLayout,
        row: RowNo,
        dropped: &dyn Fn(RowNo) -> bool,
        now: Wall,
    ) -> Option<Vec<Suppression>> {
        let target = &layout.targets[layout.target_of(row)];
        let agent = layout.agents[row];
        let parents = target.parents.iter().flat_map(|(parent, _)| layout.rows_of(*parent));
        parents.chain(layout.anchors[agent].iter().copied()).find(|row| dropped(*row))?;

        let mut causes = self.dependency_outages(layout, row, self.row(row));
        causes.extend(self.uplinks[agent].iter().filter(|_| target.uses_network));
        Some(causes.iter().filter_map(|it| it.within(Span { until: now, ..Span::ALL })).collect())
    }

    /// Returns the state that `target` has at the time `at` if each of its rows casts this `vote`.
    pub fn count_votes(
        &self,
        layout: &FleetLayout,
        target: TargetNo,
        at: Wall,
        vote: &dyn Fn(RowNo) -> Option<State>,
    ) -> State {
        let rules = layout.targets[target].rules.at(at);
        let mut votes = Vec::new();
        for row in layout.rows_of(target) {
            votes.extend(vote(row).map(|state| (self.voters.get(&row), state)));
        }
        let is_lost = votes
            .iter()
            .any(|(voter, state)| voter.is_some_and(|it| it.has_lost_target(*state, at)));
        if is_lost && !rules.has_explicit_quorum {
            votes.retain(|(voter, state)| {
                !voter.is_some_and(|it| it.vouches_for_itself(*state, at))
            });
        }
        target_state(rules.down_when, votes.into_iter().map(|(_, state)| state))
    }

    /// Replaces the faults that an agent has measured in its network. Those from a time in which it
    /// had anchors are ignored.
    pub fn set_faults(&mut self, layout: &FleetLayout, agent: AgentNo, mut faults: NetworkFaults) {
        let eras = &layout.anchors_over_time[agent];
        let is_anchored = |span: Span| eras.iter().any(|(era, _)| era.contains(span.from));
        faults.cuts.retain(|cut| !is_anchored(cut.span));
        faults.lan.retain(|fault| !is_anchored(fault.span));
        faults.doubts.retain(|(_, fault)| !is_anchored(fault.span));
        if faults.power_cuts != self.faults[agent].power_cuts {
            let targets = layout.rows_of_agent(agent).iter().map(|row| layout.target_of(*row));
            self.dirty_ranks.extend(targets.map(|target| layout.targets[target].rank));
        }
        if faults != self.faults[agent] {
            self.faults[agent] = faults;
            self.mark_failed_rows(layout, agent);
        }
    }

    /// Returns whether a row is failing, but excused until it has had time to return after the line or the LAN.
    pub fn is_in_grace(&self, row: RowNo) -> bool {
        self.excused.contains(&row)
    }

    /// If the ongoing failure of `row` had another cause at first, returns when it began to count.
    pub fn grace_end(&self, row: RowNo) -> Option<Wall> {
        self.grace_ends.get(&row).copied()
    }

    /// Returns whether a failure of `row` at the time `at` would be excused if the line turned out
    /// to be down.
    pub fn needs_line(&self, layout: &FleetLayout, row: RowNo, at: Wall) -> bool {
        let lans = self.lans(layout.agents[row]);
        self.candidate(&layout.targets[layout.target_of(row)], row).needs_line(lans, at)
    }

    /// Returns the current LANs of `agent`, if it has recorded them.
    pub fn lans(&self, agent: AgentNo) -> Option<&Lans> {
        self.faults[agent].lans.as_ref()
    }

    fn candidate<'l>(&self, target: &'l TargetLayout, row: RowNo) -> Candidate<'l> {
        let resolved = self.resolved.get(&row).copied();
        Candidate { rules: &target.rules, literal: &target.literal, resolved }
    }

    /// Returns one agent's timeline for a target, with failures masked during uplink or dependency
    /// outages.
    pub fn row(&self, row: RowNo) -> &Timeline {
        self.suppressed[row].as_deref().unwrap_or(&self.measured[row])
    }

    pub fn target(&self, target: TargetNo) -> &Timeline {
        &self.targets[target]
    }

    /// Returns when the agent's uplink went down, or `None` if it is not down now.
    pub fn uplink_down(&self, agent: AgentNo) -> Option<Wall> {
        let last = self.uplinks[agent].last()?;
        if last.span.is_ongoing() { Some(last.span.from) } else { None }
    }

    /// Stores in `context` the periods in which `agent` had anchors, and the periods in which all
    /// of them were down. Anchors are the targets that test an agent's uplink.
    pub fn add_anchors(&self, layout: &FleetLayout, agent: AgentNo, context: &mut SiteContext) {
        context.anchored = layout.anchors_over_time[agent].iter().map(|(era, _)| *era).collect();
        context.anchors_down = self.uplinks[agent].iter().map(|outage| outage.span).collect();
    }

    /// Re-evaluates the targets that may have changed since the last call, and returns them.
    pub fn update(&mut self, layout: &FleetLayout, now: Wall) -> Vec<TargetNo> {
        for agent in std::mem::take(&mut self.dirty_uplinks) {
            let outages = self.uplink_outages(layout, agent);
            if outages != self.uplinks[agent] {
                self.uplinks[agent] = outages;
                self.mark_failed_rows(layout, agent);
            }
        }
        for target in take_due(&mut self.rechecks, now) {
            self.dirty_ranks.insert(layout.targets[target].rank);
        }

        let mut evaluated = Vec::new();
        while let Some(rank) = self.dirty_ranks.pop_first() {
            let target = layout.order[rank];
            self.update_target(layout, target, now);
            evaluated.push(target);
        }
        evaluated
    }

    /// Queues every target that `agent` has seen down for re-evaluation.
    fn mark_failed_rows(&mut self, layout: &FleetLayout, agent: AgentNo) {
        for &row in layout.rows_of_agent(agent) {
            if self.measured[row].has_failed() {
                self.dirty_ranks.insert(layout.targets[layout.target_of(row)].rank);
            }
        }
    }

    /// Re-evaluates a target. If its timeline or its excuses have changed, marks its dependents as dirty.
    fn update_target(&mut self, layout: &FleetLayout, target: TargetNo, now: Wall) {
        let TargetLayout { rules, children, .. } = &layout.targets[target];
        let mut has_new_excuses = false;
        for row in layout.rows_of(target) {
            let before = self.suppressed[row].take();
            self.update_row(layout, row, now);
            has_new_excuses |= self.suppressed[row] != before;
        }

        let rows: Vec<&Timeline> = layout.rows_of(target).map(|row| self.row(row)).collect();
        let voters = layout.rows_of(target).filter_map(|row| self.voters.get(&row));
        let own_periods = voters.flat_map(|voter| voter.at_own_address.iter());
        let bounds: Vec<Wall> = own_periods.flat_map(|span| [span.from, span.until]).collect();
        let timeline = if bounds.is_empty() {
            combine_rows(rules, &rows)
        } else {
            let state_at = |at| self.count_votes(layout, target, at, &|row| self.row(row).at(at));
            combine_with(&rows, rules.changes().chain(bounds).collect(), &state_at)
        };
        if has_new_excuses || timeline != self.targets[target] {
            self.dirty_ranks.extend(children.iter().map(|child| layout.targets[*child].rank));
            self.targets[target] = timeline;
        }
    }

    /// Returns the periods in which an agent's uplink was down, according to the targets that were
    /// configured to test it at the time.
    fn uplink_outages(&self, layout: &FleetLayout, agent: AgentNo) -> Vec<Suppression> {
        let mut outages = Vec::new();
        for (era, anchors) in &layout.anchors_over_time[agent] {
            let rows: Vec<&Timeline> = anchors.iter().map(|row| &self.measured[*row]).collect();
            let rules = anchors.iter().map(|row| &layout.targets[layout.target_of(*row)].rules);
            let down = suppressions(&uplink_timeline(&rows), |at| {
                rules.clone().map(|rules| rules.at(at).interval).max().unwrap_or_default()
            });
            outages.extend(down.into_iter().filter_map(|outage| outage.within(*era)));
        }
        outages
    }

    /// Returns the periods within `era` in which `agent` failed to reach `target`, but that is excused.
    ///
    /// The servers behind a tunnel share its excuse. They are seen to return a little later, so their own
    /// grace can run out first.
    fn excused_failures(
        &self,
        layout: &FleetLayout,
        target: TargetNo,
        agent: AgentNo,
        era: Span,
    ) -> Vec<Suppression> {
        let Some(row) = layout.rows_of(target).find(|row| layout.agents[*row] == agent) else {
            return Vec::new();
        };
        let unknown = periods_in(&self.row(row).changes, &[State::Unknown]);
        let interval = |at| layout.targets[target].rules.at(at).interval;
        let mut excused = Vec::new();
        for failure in suppressions(&self.measured[row], interval) {
            for span in unknown.within(failure.span) {
                let is_start = span.from == failure.span.from;
                let last_answer = if is_start { failure.last_answer } else { span.from };
                excused.extend(Suppression { last_answer, span }.within(era));
            }
        }
        excused
    }

    /// Recomputes which results of the agent-target pair `row` are set aside, because the agent's host was
    /// off, or its uplink or one of the target's dependencies was down.
    fn update_row(&mut self, layout: &FleetLayout, row: RowNo, now: Wall) {
        self.excused.remove(&row);
        self.grace_ends.remove(&row);
        let power_cuts = &self.faults[layout.agents[row]].power_cuts;
        if power_cuts.is_empty() && !self.measured[row].has_failed() {
            return;
        }
        // With a long interval, a result would otherwise stand for the time in which the host was off.
        let mut timeline = self.measured[row].clone();
        let powered = restrict(Cow::Borrowed(&timeline.changes), &power_cuts.complement());
        timeline.changes = powered.into_owned().into();
        if timeline.has_failed() {
            let grace_ends = self.suppress_failures(layout, row, &mut timeline, now);
            let pending = grace_ends.iter().filter(|end| now < **end && **end < Wall::LAST);
            self.rechecks.extend(pending.min().map(|at| (*at, layout.target_of(row))));
            let grace_end = grace_ends.into_iter().max();
            self.grace_ends.extend(grace_end.map(|end| (row, end)));
            if grace_end > Some(now) && timeline.state() != State::Unreachable {
                self.excused.insert(row);
            }
        }
        self.suppressed[row] = (timeline != self.measured[row]).then(|| timeline.into());
    }

    /// Replaces the failures in the `timeline` of `row` that have another cause. Returns when each cause of
    /// the ongoing one stops excusing it.
    fn suppress_failures(
        &self,
        layout: &FleetLayout,
        row: RowNo,
        timeline: &mut Timeline,
        now: Wall,
    ) -> Vec<Wall> {
        let target = &layout.targets[layout.target_of(row)];
        let agent = layout.agents[row];
        let NetworkFaults { cuts, lan, interruptions, doubts, lans, .. } = &self.faults[agent];
        let candidate = self.candidate(target, row);
        let mut grace_ends = Vec::new();
        if target.uses_network && !cuts.is_empty() {
            let Excused { changes, until } = excuse(timeline, &candidate, cuts, now);
            timeline.changes = changes.into();
            grace_ends.extend(until);
        }

        // The agent's own excuses don't apply to a target that doesn't need the line, so the outages
        // of the LAN must be applied here.
        let mut lan_faults = lan.clone();
        lan_faults.retain(|fault| target.rules.at(fault.span.from).needs_line == Some(false));
        let doubts = doubts
            .iter()
            .filter(|(family, doubt)| candidate.is_far(*family, lans.as_ref(), doubt.span.from));
        // Each run of a restarted agent records the same doubt.
        let doubts = merged(doubts.map(|(_, doubt)| *doubt).collect());

        let mut apply = |timeline: &mut Timeline, causes: &[Suppression], replacement| {
            if !causes.is_empty() {
                let excused = suppress(timeline, &target.rules, causes, now, replacement);
                timeline.changes = excused.changes.into();
                grace_ends.extend(excused.until);
            }
        };
        let uplink = target.uses_network.then_some(&self.uplinks[agent]);
        for causes in uplink.into_iter().chain([&lan_faults, &doubts]) {
            apply(timeline, causes, State::Unknown);
        }
        if let Some(changes) = span_cuts(timeline, &target.rules, interruptions) {
            timeline.changes = changes.into();
        }
        if target.uses_network && !cuts.is_empty() {
            for &(parent, era) in &target.parents {
                let mut failures = self.excused_failures(layout, parent, agent, era);
                failures.retain(|it| candidate.needs_line(lans.as_ref(), it.span.from));
                apply(timeline, &failures, State::Unknown);
            }
        }
        let outages = self.dependency_outages(layout, row, timeline);
        apply(timeline, &outages, State::Unreachable);
        grace_ends
    }

    /// Returns the outages of all dependencies that can explain the failures in the `timeline` of `row`.
    fn dependency_outages(
        &self,
        layout: &FleetLayout,
        row: RowNo,
        timeline: &Timeline,
    ) -> Vec<Suppression> {
        let target = &layout.targets[layout.target_of(row)];
        let mut causes = self.former_causes.get(&row).cloned().unwrap_or_default();
        for &(parent, era) in &target.parents {
            let TargetLayout { rules, paused, .. } = &layout.targets[parent];
            let seen = self.across_pause(layout, parent);
            let mut outages = suppressions(&seen, |at| rules.at(at).interval);
            // A heartbeat counts as up until its deadline, which shows nothing about its dependency.
            if target.uses_network {
                outages = while_needed(&outages, timeline, &target.rules);
            }
            // An outage counts only while the dependency was configured, and not paused.
            let periods = Spans::from_iter(paused.complement().within(era));
            let first = causes.len();
            for period in periods.iter() {
                causes.extend(outages.iter().filter_map(|outage| outage.within(period)));
            }
            let changes = restrict(Cow::Borrowed(&seen.changes), &periods);
            let gaps = causes[first..].iter().filter_map(|it| end_of_gap(it.span, &changes, rules));
            causes.extend(Vec::from_iter(gaps));
        }
        merged(causes)
    }

    /// Returns the timeline of `target`, including what was measured before its latest pause.
    fn across_pause(&self, layout: &FleetLayout, target: TargetNo) -> Cow<'_, Timeline> {
        let TargetLayout { rules, paused, .. } = &layout.targets[target];
        let timeline = &self.targets[target];
        let rows =
            Vec::from_iter(layout.rows_of(target).filter_map(|row| self.before_pause.get(&row)));
        let Some(pause) = paused.iter().next_back().filter(|_| !rows.is_empty()) else {
            return Cow::Borrowed(timeline);
        };
        let earlier = Spans::new(vec![Span { from: Wall(0), ..pause }]);
        let changes = overlay(&timeline.changes, &combine_rows(rules, &rows).changes, &earlier);
        Cow::Owned(Timeline { changes: changes.into(), ..Timeline::default() })
    }
}

/// Removes the entries of `queue` that are due at or before `now`, and returns their values.
pub fn take_due<N: Ord + Default>(
    queue: &mut BTreeSet<(Wall, N)>,
    now: Wall,
) -> impl Iterator<Item = N> + use<N> {
    let later = queue.split_off(&(now.after(Duration::from_millis(1)), N::default()));
    std::mem::replace(queue, later).into_iter().map(|(_, value)| value)
}

/// Combines a target's per-agent timelines into one, using the quorum in `rules` to decide when the
/// target is down. An agent has a vote only while it is scheduled to probe the target.
pub fn combine_rows(rules: &Versioned<Rules>, rows: &[&Timeline]) -> Timeline {
    let state_at =
        |at| target_state(rules.at(at).down_when, rows.iter().filter_map(|row| row.at(at)));
    combine_with(rows, rules.changes().collect(), &state_at)
}

/// Builds a timeline from `state_at`, whose result changes only with `rows`, or at the `rule_changes`.
fn combine_with(
    rows: &[&Timeline],
    rule_changes: Vec<Wall>,
    state_at: &dyn Fn(Wall) -> State,
) -> Timeline {
    // Collect the times at which the target's state may change: whenever the rules change, or an
    // agent's state or schedule for the target changes.
    let mut times: Vec<Wall> = Vec::new();
    for row in rows {
        times.extend(row.scheduled.iter().flat_map(|span| [span.from, span.until]));
        times.extend(row.changes.iter().map(|(at, _)| *at));
    }
    if let Some(first) = times.iter().min().copied() {
        times.extend(rule_changes.into_iter().filter(|at| *at > first));
    }
    // Drop `Wall::ONGOING`, which is not a real time but marks a period that has not ended.
    times.retain(|at| *at < Wall::ONGOING);
    times.sort_unstable();
    times.dedup();

    let mut changes: Vec<StateChange> = times.into_iter().map(|at| (at, state_at(at))).collect();
    changes.dedup_by_key(|(_, state)| *state);
    changes.shrink_to_fit();
    Timeline { changes: changes.into(), ..Timeline::default() }
}

/// Derives an uplink's timeline from the timelines of its anchors, the targets that are used to
/// test it. The uplink is down only while all anchors are down. An anchor without results doesn't
/// count as down, because it may still be reachable.
fn uplink_timeline(anchors: &[&Timeline]) -> Timeline {
    let down_when = DownWhen::AtLeast(anchors.len() as u32);
    combine_rows(&Versioned::new(Rules { down_when, ..Rules::default() }, Vec::new()), anchors)
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::manager::evaluate::timeline::tests::{text, timeline};

    pub fn when(down_when: DownWhen) -> Versioned<Rules> {
        Rules { down_when, ..Rules::default() }.into()
    }

    #[test]
    fn a_target_changes_its_state_when_enough_rows_do() {
        let seen = ["uuddddu.", "uuuddu..", " .dddddd"].map(timeline);
        let seen: Vec<&Timeline> = seen.iter().collect();
        for (rule, expected) in [
            (DownWhen::Majority, "uuddddud"),
            (DownWhen::All, "uuudduud"),
            (DownWhen::Any, "uudddddd"),
        ] {
            assert_eq!(text(&combine_rows(&when(rule), &seen).changes, 8), expected, "{rule:?}");
        }
    }

    #[test]
    fn agents_that_do_not_probe_a_target_do_not_count() {
        let one = [timeline("uuddddddu")];
        let gone = [timeline("uuddddddu"), timeline("uuuuu  uu")];
        for (rule, seen, expected) in [
            (DownWhen::AtLeast(2), &one[..], "uuddddddu"),
            (DownWhen::AtLeast(2), &gone, "uuuuudduu"),
            (DownWhen::All, &gone, "uuuuudduu"),
        ] {
            let seen: Vec<&Timeline> = seen.iter().collect();
            assert_eq!(text(&combine_rows(&when(rule), &seen).changes, 9), expected, "{rule:?}");
        }
    }

    /// No edit changes what was so before.
    #[test]
    fn a_rule_holds_from_its_edit_on() {
        let [any, all] = [DownWhen::Any, DownWhen::All].map(|rule| *when(rule).at(Wall(0)));
        let seen = ["udduudduddd", "uuuuuuuuuuu"].map(timeline);
        let seen: Vec<&Timeline> = seen.iter().collect();
        for (edits, expected) in [
            (vec![], "uuuuuuuuuuu"),
            (vec![(Wall(4), any)], "udduuuuuuuu"),
            // In the middle of an outage.
            (vec![(Wall(6), any)], "udduuduuuuu"),
            (vec![(Wall(4), all), (Wall(9), any)], "uuuuudduduu"),
        ] {
            let rules =
                Versioned::new(all, edits.into_iter().map(|(at, was)| (at, was.into())).collect());
            assert_eq!(text(&combine_rows(&rules, &seen).changes, 11), expected, "{rules:?}");
        }
    }

    #[test]
    fn an_uplink_is_down_only_while_all_its_anchors_are_down() {
        for (anchors, expected) in
            [(["uudddddu", "uuudduuu"], "uuudduuu"), (["ddddddu", "??..ddu"], "????ddu")]
        {
            let anchors = anchors.map(timeline);
            let uplink = uplink_timeline(&anchors.iter().collect::<Vec<_>>());
            assert_eq!(text(&uplink.changes, expected.len() as u64), expected);
        }
    }
}
