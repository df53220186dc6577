//! Decides when a new condition of a target, its certificate or an agent becomes an event.
//!
//! Always: there is an event when a condition differs from the one that was announced last. An
//! outage is held back for a moment while it may still have another cause, or while an agent that
//! may see the target answer has not reported yet. While a target flaps, its outages do not become
//! events one by one: it counts as down from the next one until it is steady. A certificate never
//! changes whether a target is up.

use std::time::Duration;

use super::live_row::LiveRow;
use super::{Board, Condition, Fact, State};
use crate::base::json::object_fields;
use crate::manager::evaluate::certificate::{ending_since, worst};
use crate::manager::evaluate::layout::{AgentNo, RowNo, TargetNo};
use crate::manager::evaluate::quorum::state_of;
use crate::manager::silences::Cause;
use crate::model::alert::{Change, Subject};
use crate::model::maintenance::Span;
use crate::model::{Certificate, Wall};

/// Longest time for which an outage is held back because it may have another cause.
const DOUBT_MAX: Duration = Duration::from_secs(60);
/// Longest time for which it waits for an agent that has not reported since the start.
const REPORTS_WITHIN: Duration = Duration::from_secs(15);

/// What conditions are announced of.
#[derive(Debug, Clone, Copy)]
pub(super) enum What {
    Target(TargetNo),
    Certificate(TargetNo),
    Agent(AgentNo),
    Places(TargetNo),
}

impl What {
    pub fn target(self) -> Option<TargetNo> {
        match self {
            What::Target(target) | What::Certificate(target) | What::Places(target) => Some(target),
            What::Agent(_) => None,
        }
    }
}

/// An outage that is over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ended {
    /// Counts the outages of all targets, from 1, as they become known; 0 if nobody is notified.
    pub no: u64,
    pub from: Wall,
    pub until: Wall,
}

object_fields!(Ended: no, from, until);

#[derive(Debug, Default)]
pub(super) struct AnnouncedTarget {
    pub announced: Option<Fact>,
    /// The same of its certificate.
    pub certificate: Option<Fact>,
    /// The same of whether it is up from all places.
    pub partly: Option<Fact>,
    /// Since when its agents see different certificates.
    pub differs_since: Option<Wall>,
    /// When its certificate is nearer to its end by a step, or places have differed for long.
    pub next_step: Option<Wall>,
    pub muted: Option<Cause>,
    /// Since when an outage is held back.
    pub held_since: Option<Wall>,
    /// The latest outages that are over, as they became known.
    pub ended: Vec<Ended>,
    /// The fleet is new, and the board has only the rows that it lists: without those of an agent that has left, the
    /// others may seem to have seen an outage. Nobody is notified of those that the first round finds.
    pub is_new: bool,
    /// Since when it is stale or unknown, if it is.
    pub lost_at: Option<Wall>,
    /// When it last got a state after having none, and when it was last unmuted. Zero means never.
    pub visible_at: Wall,
    pub unmuted_at: Wall,
    /// The times within its outages that reports don't count, in order.
    pub gaps: Vec<Span>,
}

impl Board {
    /// Makes an event if a condition differs from the one that was announced last. `None` is not
    /// known for now.
    pub(super) fn announce(&mut self, what: What, is: Option<Fact>, now: Wall) {
        let announced = match what {
            What::Target(target) => &mut self.targets[target].announced,
            What::Certificate(target) => &mut self.targets[target].certificate,
            What::Agent(agent) => &mut self.agents[agent].announced,
            What::Places(target) => &mut self.targets[target].partly,
        };
        let Some(is) = is.filter(|is| announced.is_none_or(|was| is.differs_from(was))) else {
            return;
        };
        let was = announced.replace(is);
        // The first thing known of a target is no event if it is good.
        if was.is_some() || is.condition != Condition::Fine || matches!(what, What::Agent(_)) {
            let was = was.unwrap_or(Condition::Fine.since(is.since));
            self.push_change(Change::new(self.subject(what), was, is), now);
        }
    }

    /// The condition of a target; `None` while it is not known, or flaps.
    pub(super) fn condition(&self, target: TargetNo, now: Wall) -> Option<Fact> {
        let timeline = self.verdicts.target(target);
        let (state, since) = timeline.latest().filter(|_| timeline.state().answers().is_some())?;
        let down_since = self.targets[target].announced_down();
        Some(match (state, timeline.flapping(now)) {
            (State::Down, _) => Condition::Down.since(since),
            (_, Some(_)) if down_since.is_some_and(|at| timeline.flapped_before(at)) => {
                return None;
            }
            (_, Some(since)) => Condition::Flapping.since(since),
            (State::Slow, None) => Condition::Slow.since(since),
            (_, None) => Condition::Fine.since(since),
        })
    }

    /// Whether to hold back a condition for now. Only an outage that was not announced yet is:
    /// 1. soon after the start, while an agent has still to report on the target or a possible cause (parent, anchor);
    /// 2. for a minute at most while it is not certain that the target itself is down.
    pub(super) fn is_held(&self, target: TargetNo, is: Fact, now: Wall) -> bool {
        if is.condition != Condition::Down || self.targets[target].announced_down().is_some() {
            return false;
        }
        let held_for = now.since(self.targets[target].held_since.unwrap_or(now));
        self.waits_for_report(target, now)
            || (held_for < DOUBT_MAX && self.certain_state(target) != State::Down)
    }

    fn waits_for_report(&self, target: TargetNo, now: Wall) -> bool {
        let rows = self.plan.rows_of(target);
        let parents = self.plan.parents(target).flat_map(|parent| self.plan.rows_of(parent));
        let anchors = rows.clone().flat_map(|row| &self.plan.anchors[self.plan.agents[row]]);
        rows.chain(parents).chain(anchors.copied()).any(|row| self.is_silent_yet(row, now))
    }

    /// A target's state if rows that have just answered, or whose failures may have another cause, do not count.
    fn certain_state(&self, target: TargetNo) -> State {
        let certain = |row: RowNo| match self.verdicts.row(row).state() {
            State::Down if self.rows[row].answers() => State::Unknown,
            State::Down if self.may_have_other_cause(target, row) => State::Unknown,
            state => state,
        };
        let rule = self.plan.targets[target].rules.now.down_when;
        state_of(rule, self.plan.rows_of(target).map(certain))
    }

    /// Whether the manager has just started, and knows less than before, as agents have still to report.
    pub fn has_just_started(&self, now: Wall) -> bool {
        let mut rows = RowNo::all(&self.rows);
        now.since(self.began) < REPORTS_WITHIN && rows.any(|row| self.is_silent_yet(row, now))
    }

    /// Whether a row's agent has not reported on it since the row was made, but probably will.
    fn is_silent_yet(&self, row: RowNo, now: Wall) -> bool {
        let announced = self.agents[self.plan.agents[row]].announced;
        let is_away = announced.is_some_and(|is| is.condition == Condition::Away);
        let row = &self.rows[row];
        !row.reported && !is_away && now.since(row.born) < REPORTS_WITHIN
    }

    /// Whether all anchors of its agent may be down since a row went down, or all rows of a parent.
    fn may_have_other_cause(&self, target: TargetNo, row: RowNo) -> bool {
        let since = self.verdicts.row(row).latest().map(|(_, since)| since);
        let anchors = &self.plan.anchors[self.plan.agents[row]];
        let mut parents = self.plan.parents(target);
        self.may_be_down(anchors.iter().copied(), since)
            || parents.any(|parent| self.may_be_down(self.plan.rows_of(parent), since))
    }

    /// Whether none of these rows has answered since then, although one is probed.
    fn may_be_down(&self, rows: impl Iterator<Item = RowNo> + Clone, since: Option<Wall>) -> bool {
        let is_probed = |row: RowNo| match self.verdicts.row(row).state() {
            State::Stale => false,
            // It may have failed too seldom for a decision.
            State::Unknown => self.rows[row].fails(),
            _ => true,
        };
        rows.clone().any(is_probed) && !rows.clone().any(|row| self.rows[row].answered >= since)
    }

    /// Updates since when an agent's uplink is down: while all its anchors are, targets that always answer, or by its
    /// own word. Once it is, that holds until it is known to be up.
    pub(super) fn update_uplink(&mut self, agent: AgentNo) {
        let anchors = &self.plan.anchors[agent];
        let (is_up, down_since) = if anchors.is_empty() {
            // The agent says since when it has no network: 0 if it has one, nothing if it does not know.
            let offline = self.agents[agent].link.as_ref().and_then(|link| link.offline);
            (offline == Some(Wall(0)), offline)
        } else {
            // By what was measured: `Verdicts::row` itself depends on whether the uplink is down.
            let mut states = anchors.iter().map(|row| self.verdicts.measured[*row].state());
            let is_up = states.any(|state| state.answers() == Some(true));
            (is_up, self.verdicts.uplink_down(agent))
        };
        let known = &mut self.agents[agent].uplink_down;
        *known = if is_up { None } else { known.or(down_since) };
    }

    /// The certificate of a target. If its agents see several, the one that matters most.
    pub(super) fn certificate(&self, target: TargetNo) -> Option<&Certificate> {
        let rows = self.plan.rows_of(target).map(|row| &self.rows[row]);
        worst(rows.filter_map(|row| row.certificate.as_ref()))
    }

    /// Whether a certificate ends soon or can't be used.
    pub(super) fn certificate_condition(&self, target: TargetNo, now: Wall) -> Option<Fact> {
        let certificate = self.certificate(target)?;
        let days = self.plan.targets[target].rules.now.cert_days;
        let known = self.targets[target].certificate.filter(|was| !was.is_fine());
        let flawed = certificate.flaw.map(|_| known.map_or(now, |was| was.since));
        let since = ending_since(certificate, days, now).or(flawed.filter(|_| days != Some(0)));
        Some(since.map_or(Condition::Fine.since(now), |since| Condition::Certificate.since(since)))
    }

    pub(super) fn subject(&self, what: What) -> Subject {
        let name = |target| self.configured(target).name.clone();
        match what {
            What::Target(target) => Subject::Target(name(target)),
            What::Certificate(target) => Subject::Certificate(name(target)),
            What::Agent(agent) => Subject::Agent(self.agents[agent].name.clone()),
            What::Places(target) => Subject::Places(name(target)),
        }
    }

    /// The rows that see a target like this.
    pub(super) fn agreeing(&self, target: TargetNo, is: Condition) -> Vec<&LiveRow> {
        let agrees = |row: &RowNo| {
            let timeline = self.verdicts.row(*row);
            match (is, timeline.state()) {
                (Condition::Flapping, _) => timeline.changes.len() > 1,
                (Condition::Down, state) => state == State::Down,
                (Condition::Slow, state) => state == State::Slow,
                (_, state) => state.answers() == Some(true),
            }
        };
        self.plan.rows_of(target).filter(agrees).map(|row| &self.rows[row]).collect()
    }
}
