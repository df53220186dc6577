//! The timelines of a whole fleet: each target's comes from those of its rows.
//!
//! Pure. A row does not count while its agent's uplink is down, or while something that the target
//! depends on is down.

use std::collections::BTreeSet;
use std::time::Duration;

use super::health::State;
use super::layout::{AgentNo, Plan, PlannedTarget, RowNo, TargetNo};
use super::quorum::state_of;
use super::suppression::{Suppression, suppressed, suppressions};
use super::timeline::{StateChange, Timeline};
use crate::model::maintenance::Span;
use crate::model::{DownWhen, Rules, Timed, Wall};

#[derive(Debug, Default)]
pub struct Verdicts {
    pub measured: Vec<Timeline>,
    /// The same where some of it is suppressed. In a box, as that is seldom.
    suppressed: Vec<Option<Box<Timeline>>>,
    /// By agent: when its uplink was down.
    uplinks: Vec<Vec<Suppression>>,
    targets: Vec<Timeline>,
    /// What may have changed: uplinks of agents, and targets by rank.
    agents: BTreeSet<AgentNo>,
    changed: BTreeSet<usize>,
    /// When to work out targets again though no row has changed.
    again: BTreeSet<(Wall, TargetNo)>,
}

impl Verdicts {
    /// Nothing was measured yet of the rows and targets of `plan`.
    pub fn new(plan: &Plan) -> Verdicts {
        Verdicts {
            measured: vec![Timeline::default(); plan.agents.len()],
            suppressed: vec![None; plan.agents.len()],
            uplinks: vec![Vec::new(); plan.anchors.len()],
            targets: vec![Timeline::default(); plan.targets.len()],
            ..Verdicts::default()
        }
    }

    /// Replaces the timeline that an agent measured.
    pub fn set_row(&mut self, plan: &Plan, row: RowNo, timeline: Timeline) {
        self.measured[row] = timeline;
        let target = plan.target_of(row);
        self.changed.insert(plan.targets[target].rank);
        let agent = plan.agents[row];
        if plan.anchors_over_time[agent].iter().any(|(_, anchors)| anchors.contains(&row)) {
            self.agents.insert(agent);
        }
    }

    /// A row's timeline without suppressed outages.
    pub fn row(&self, row: RowNo) -> &Timeline {
        self.suppressed[row].as_deref().unwrap_or(&self.measured[row])
    }

    pub fn target(&self, target: TargetNo) -> &Timeline {
        &self.targets[target]
    }

    /// Since when an agent's uplink is down.
    pub fn uplink_down(&self, agent: AgentNo) -> Option<Wall> {
        let last = self.uplinks[agent].last()?;
        (last.span.until == Wall(u64::MAX)).then_some(last.span.from)
    }

    /// Works out up to `now` what may have changed since the last call. Returns these targets.
    pub fn update(&mut self, plan: &Plan, now: Wall) -> Vec<TargetNo> {
        for agent in std::mem::take(&mut self.agents) {
            let down = self.uplink(plan, agent);
            if std::mem::replace(&mut self.uplinks[agent], down.clone()) != down {
                let theirs = RowNo::all(&plan.agents).filter(|row| plan.agents[*row] == agent);
                let fails = theirs.filter(|row| self.measured[*row].has_failed());
                self.changed.extend(fails.map(|row| plan.targets[plan.target_of(row)].rank));
            }
        }
        let again = due(&mut self.again, now);
        self.changed.extend(again.map(|target| plan.targets[target].rank));
        let mut worked_out = Vec::new();
        while let Some(rank) = self.changed.pop_first() {
            let target = plan.order[rank];
            let PlannedTarget { rules, parents, children, .. } = &plan.targets[target];
            let outages = |(parent, span)| self.outages_of(plan, parent, span);
            let parents: Vec<Vec<Suppression>> = parents.iter().copied().map(outages).collect();
            for row in plan.rows_of(target) {
                let uplink = plan.agents[row];
                let again_at = self.suppress(row, rules, uplink, &parents, now);
                self.again.extend(again_at.map(|at| (at, target)));
            }
            let rows: Vec<&Timeline> = plan.rows_of(target).map(|row| self.row(row)).collect();
            let timeline = of_target(rules, &rows);
            if timeline != self.targets[target] {
                self.changed.extend(children.iter().map(|child| plan.targets[*child].rank));
                self.targets[target] = timeline;
            }
            worked_out.push(target);
        }
        worked_out
    }

    /// When an agent's uplink was down, by the anchors that it had then.
    fn uplink(&self, plan: &Plan, agent: AgentNo) -> Vec<Suppression> {
        let mut all = Vec::new();
        for (era, anchors) in &plan.anchors_over_time[agent] {
            let rows: Vec<&Timeline> = anchors.iter().map(|row| &self.measured[*row]).collect();
            let rules = anchors.iter().map(|row| &plan.targets[plan.target_of(*row)].rules);
            let interval = |at| rules.clone().map(|rules| rules.at(at).interval).max();
            let down = suppressions(&of_uplink(&rows), |at| interval(at).unwrap_or_default());
            all.extend(down.into_iter().filter_map(|down| down.within(*era)));
        }
        all
    }

    /// When something failed while a target depended on it.
    fn outages_of(&self, plan: &Plan, parent: TargetNo, era: Span) -> Vec<Suppression> {
        let rules = &plan.targets[parent].rules;
        let all = suppressions(&self.targets[parent], |at| rules.at(at).interval);
        all.into_iter().filter_map(|outage| outage.within(era)).collect()
    }

    /// Suppresses outages of a row that have another cause, among them the uplink of this agent. Returns
    /// when to do so again though nothing has changed.
    fn suppress(
        &mut self,
        row: RowNo,
        rules: &Timed<Rules>,
        agent: AgentNo,
        parents: &[Vec<Suppression>],
        now: Wall,
    ) -> Option<Wall> {
        self.suppressed[row] = None;
        if !self.measured[row].has_failed() {
            return None;
        }
        let mut again_at = None;
        let uplink = (&self.uplinks[agent], State::Unknown);
        let all =
            [uplink].into_iter().chain(parents.iter().map(|parent| (parent, State::Unreachable)));
        for (when, state) in all.filter(|(when, _)| !when.is_empty()) {
            let timeline = self.suppressed[row].as_deref().unwrap_or(&self.measured[row]);
            let (changes, again) = suppressed(timeline, rules, when, now, state);
            again_at = again_at.into_iter().chain(again).min();
            let timeline = Timeline { changes: changes.into(), ..timeline.clone() };
            self.suppressed[row] = Some(timeline.into());
        }
        again_at
    }
}

/// Takes what is due by then.
pub fn due<N: Ord + Default>(
    all: &mut BTreeSet<(Wall, N)>,
    now: Wall,
) -> impl Iterator<Item = N> + use<N> {
    let later = all.split_off(&(now.after(Duration::from_millis(1)), N::default()));
    std::mem::replace(all, later).into_iter().map(|(_, of)| of)
}

/// A target's timeline out of those of its rows. One counts only while it is to be probed.
pub fn of_target(rules: &Timed<Rules>, rows: &[&Timeline]) -> Timeline {
    let probed =
        rows.iter().flat_map(|row| &row.scheduled).flat_map(|span| [span.from, span.until]);
    let changed = rows.iter().flat_map(|row| row.changes.iter().map(|(at, _)| *at));
    let mut times: Vec<Wall> = probed.chain(changed).filter(|at| *at < Wall(u64::MAX)).collect();
    let first = times.iter().min().copied();
    times.extend(rules.changes().filter(|at| first.is_some_and(|first| *at > first)));
    times.sort_unstable();
    times.dedup();
    let state = |at| state_of(rules.at(at).down_when, rows.iter().filter_map(|row| row.at(at)));
    let mut changes: Vec<StateChange> = times.into_iter().map(|at| (at, state(at))).collect();
    changes.dedup_by_key(|(_, state)| *state);
    changes.shrink_to_fit();
    Timeline { changes: changes.into(), scheduled: Vec::new() }
}

/// An uplink's timeline out of those of its anchors: down while all of them are. An anchor without
/// results may well answer.
fn of_uplink(anchors: &[&Timeline]) -> Timeline {
    let down_when = DownWhen::AtLeast(anchors.len() as u32);
    of_target(&Timed::new(Rules { down_when, ..Rules::default() }, Vec::new()), anchors)
}

#[cfg(test)]
pub mod tests;
