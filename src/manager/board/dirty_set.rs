//! What a round of the judge has to look at: rows that have changed, and whatever may change with time alone.
//! So a round costs as much as there are changes, however large the fleet is.
//!
//! Always: after a round, looking at everything finds nothing more. Tests check that now and then.

use std::collections::BTreeSet;

use super::announce::What;
use super::live_row::LiveRow;
use super::{Board, Fact};
use crate::manager::evaluate::certificate::next_step;
use crate::manager::evaluate::fleet_timelines::due;
use crate::manager::evaluate::layout::{AgentNo, RowNo, TargetNo};
use crate::manager::silences::{Cause, Muted};
use crate::model::Wall;
use crate::model::maintenance::Pattern;

#[derive(Debug, Default)]
pub(super) struct Agenda {
    /// Rows that may have changed, each once.
    rows: Vec<RowNo>,
    /// Targets to look at in the next round, whatever happens.
    targets: BTreeSet<TargetNo>,
    /// When rows may be stale, and when certificates are nearer to their end by a step.
    stale: BTreeSet<(Wall, RowNo)>,
    steps: BTreeSet<(Wall, TargetNo)>,
    /// What mutes targets; `None` if it has to be looked at.
    muted: Option<Vec<(Cause, Vec<Pattern>)>>,
    /// Targets whose condition, or that of their certificate, is not fine.
    pub failing: BTreeSet<TargetNo>,
    /// Targets that are stale or unknown.
    pub lost: BTreeSet<TargetNo>,
}

impl Agenda {
    /// Notes that something has come for a row.
    pub fn note(&mut self, no: RowNo, row: &mut LiveRow) {
        let may_have_changed = row.current().changed || row.is_stale;
        if may_have_changed && !std::mem::replace(&mut row.is_noted, true) {
            self.rows.push(no);
        }
    }
}

impl Board {
    /// Works out the states of what has changed, and makes events of what is new. Call it when records
    /// have come, and once a second. Returns whether there are new events.
    pub fn settle(&mut self, now: Wall, muted: &Muted<'_>) -> bool {
        if self.is_filling {
            return false;
        }
        let before = self.last_event();
        self.round(now, muted);
        // Not each time: what a round leaves for later has to be right, too.
        #[cfg(test)]
        if now.0 / 1_000 % 5 == 0 {
            self.check_round(now, muted);
        }
        self.last_event() > before
    }

    /// Has the next round look at everything.
    pub(super) fn look_at_all(&mut self) {
        let targets = TargetNo::all(&self.targets).collect();
        self.agenda = Agenda { targets, ..Agenda::default() };
        for (no, row) in (0..).map(RowNo).zip(&mut self.rows) {
            row.renew();
            self.agenda.note(no, row);
        }
    }

    /// Whether something has come that the next round looks at.
    pub fn has_changes(&self) -> bool {
        !self.agenda.rows.is_empty()
    }

    /// When a round may find something though nothing has come; `None` if the next one may.
    pub fn rests_until(&mut self) -> Option<Wall> {
        let may_change = |agent: AgentNo| {
            let is_down = self.verdicts.uplink_down(agent).is_some();
            let was_down = self.agents[agent].uplink_down.is_some();
            !self.plan.anchors[agent].is_empty() && is_down != was_down
        };
        let is_open = !self.agenda.targets.is_empty() || self.has_changes();
        if is_open || AgentNo::all(&self.agents).any(may_change) {
            return None;
        }
        // Most rows have had results since it was noted when they would be stale.
        while let Some((at, row)) = self.agenda.stale.first().copied() {
            let of = &mut self.rows[row];
            of.look_at = Wall(0);
            let Some(later) = of.look_again(at) else { break };
            self.agenda.stale.pop_first();
            self.agenda.stale.insert((later, row));
        }
        let stale = self.agenda.stale.first().map(|(at, _)| *at);
        let step = self.agenda.steps.first().map(|(at, _)| *at);
        Some(stale.into_iter().chain(step).min().unwrap_or(Wall::LAST))
    }

    fn round(&mut self, now: Wall, muted: &Muted<'_>) {
        let targets = self.changed_targets(now);
        for agent in AgentNo::all(&self.agents) {
            self.update_uplink(agent);
            self.announce_agent(agent, now);
        }
        self.mute(now, muted);
        for target in targets {
            self.look_at(target, now, muted);
        }
    }

    /// Announces what is new of a target, and notes when to look at it again though nothing has come.
    fn look_at(&mut self, target: TargetNo, now: Wall, muted: &Muted<'_>) {
        self.update_sight(target, now);
        self.update_gaps(target, now, muted);
        let waits_for_backlog = self.note_ended(target, now, muted);
        // Another outage may have begun since the announced one ended.
        self.end_earlier(target, now);
        let condition = self.condition(target, now);
        let is_held = condition.is_some_and(|is| self.is_held(target, is, now));
        let held_since = &mut self.targets[target].held_since;
        *held_since = is_held.then(|| held_since.map_or(now, |since| since.min(now)));
        self.announce(What::Target(target), condition.filter(|_| !is_held), now);
        self.announce(What::Certificate(target), self.certificate_condition(target, now), now);
        let (partly, partly_at) = self.partly(target, now);
        self.announce(What::Places(target), partly, now);
        self.note_failing(target);
        if waits_for_backlog || is_held || self.verdicts.target(target).flapping(now).is_some() {
            self.agenda.targets.insert(target);
        }
        let days = self.plan.targets[target].rules.now.cert_days;
        let next = self.certificate(target).and_then(|known| next_step(known, days, now));
        self.look_again_at(target, next.into_iter().chain(partly_at).min());
    }

    fn note_failing(&mut self, target: TargetNo) {
        let known = &self.targets[target];
        let facts = [known.announced, known.certificate, known.partly];
        if facts.into_iter().flatten().all(Fact::is_fine) {
            self.agenda.failing.remove(&target);
        } else {
            self.agenda.failing.insert(target);
        }
    }

    fn look_again_at(&mut self, target: TargetNo, next: Option<Wall>) {
        let known = std::mem::replace(&mut self.targets[target].next_step, next);
        known.iter().for_each(|at| _ = self.agenda.steps.remove(&(*at, target)));
        self.agenda.steps.extend(next.map(|at| (at, target)));
    }

    /// Updates the timelines of rows that have changed. Returns the targets to look at, in order.
    pub(super) fn changed_targets(&mut self, now: Wall) -> BTreeSet<TargetNo> {
        let mut targets = std::mem::take(&mut self.agenda.targets);
        let rows = std::mem::take(&mut self.agenda.rows);
        targets.extend(rows.iter().map(|row| self.plan.target_of(*row)));
        let stale: Vec<RowNo> = due(&mut self.agenda.stale, now).collect();
        stale.iter().for_each(|row| self.rows[*row].look_at = Wall(0));
        for row in rows.into_iter().chain(stale) {
            let of = &mut self.rows[row];
            of.is_noted = false;
            if let Some(timeline) = of.changed_timeline(now) {
                self.verdicts.set_row(&self.plan, row, timeline);
            }
            self.agenda.stale.extend(of.look_again(now).map(|at| (at, row)));
        }
        targets.extend(self.verdicts.update(&self.plan, now));
        targets.extend(due(&mut self.agenda.steps, now));
        targets
    }

    /// Notes which targets and agents are muted, if that is to change.
    fn mute(&mut self, now: Wall, muted: &Muted<'_>) {
        let open = muted.open.iter().map(|(cause, targets)| (*cause, targets.to_vec())).collect();
        if self.agenda.muted.as_ref() != Some(&open) {
            self.agenda.muted = Some(open);
            for target in TargetNo::all(&self.targets) {
                let cause = muted.cause(self.called(target), now);
                let known = &mut self.targets[target];
                if known.muted.is_some() && cause.is_none() {
                    known.unmuted_at = now;
                }
                known.muted = cause;
            }
            for agent in &mut self.agents {
                agent.muted = agent.groups.iter().find_map(|group| muted.cause_of_group(group));
            }
        }
    }

    #[cfg(test)]
    fn check_round(&mut self, now: Wall, muted: &Muted<'_>) {
        let known = |board: &Board| {
            let agents = board.agents.iter().map(|agent| (agent.announced, agent.uplink_down));
            let targets = board.targets.iter().map(|t| (t.announced, t.certificate, t.muted));
            let all = TargetNo::all(&board.targets);
            let changes = all.map(|target| board.verdicts.target(target).changes.clone());
            (
                (board.last_noted(), board.agenda.failing.clone(), board.agenda.lost.clone()),
                agents.collect::<Vec<_>>(),
                targets.zip(changes).collect::<Vec<_>>(),
            )
        };
        let before = known(self);
        self.look_at_all();
        self.round(now, muted);
        assert_eq!(known(self), before, "a round has missed something");
    }
}
