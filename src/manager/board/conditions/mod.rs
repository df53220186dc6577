//! The board as alerts see it: the condition of each target, certificate and agent.
//!
//! For a target this is the condition that was announced last. So an outage that is held back or
//! unreachable changes nothing here.

use super::announce::What;
use super::live_row::latest;
use super::{BlindSpot, Board, Condition, Fact, Sight};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{AgentNo, RowNo, TargetNo};
use crate::manager::evaluate::row::stale_after;
use crate::model::alert::{AgentView, AlertEvent, Change, Subject};
use crate::model::config::Edits;
use crate::model::{Name, Wall};

/// What alerts need to know. Tests have their own.
pub trait Facts {
    /// The condition of a target or an agent; `None` while it is muted or not known.
    fn fact(&self, subject: &Subject) -> Option<Fact>;
    /// Whether it is a target that answers now.
    fn answers(&self, subject: &Subject) -> bool;
    fn has_target(&self, name: &Name) -> bool;
    /// All whose condition is not fine.
    fn failing(&self) -> Vec<Subject>;
    /// The outages that are over, of those noted after number `no`, in the order in which they began.
    fn ended(&self, no: u64) -> Vec<AlertEvent>;
    /// The number of the latest.
    fn last_ended(&self) -> u64;
    /// What targets were called before.
    fn edits(&self) -> &Edits;
    fn event(&self, change: Change) -> AlertEvent;
    /// Why unmuted targets have no state, including the causes that are still excused.
    fn blind_spots(&self) -> Vec<BlindSpot<'_>>;
    fn sight(&self, target: &Name) -> Sight;
}

/// The board at one moment, as of the last [`Board::settle`].
pub struct Look<'b> {
    pub board: &'b Board,
    pub now: Wall,
}

impl Look<'_> {
    /// The manager's name, if it gets usable results and stores them.
    fn alive(&self) -> Option<&Name> {
        self.board.storing.as_ref().filter(|_| self.board.is_fed(self.now))
    }
}

impl Facts for Look<'_> {
    fn fact(&self, subject: &Subject) -> Option<Fact> {
        match self.board.find(subject) {
            Some(what) => self.board.fact(what),
            None => match subject {
                Subject::Manager(_) => self.alive().map(|_| Condition::Alive.since(self.now)),
                Subject::Receiver(name) if self.board.receivers.contains_key(name) => {
                    self.board.receivers[name].0
                }
                _ => Some(Condition::Gone.since(self.now)),
            },
        }
    }

    fn answers(&self, subject: &Subject) -> bool {
        matches!(subject, Subject::Target(name) if self.board.is_up(name))
    }

    fn has_target(&self, name: &Name) -> bool {
        self.board.plan.target_no(name).is_some()
    }

    fn failing(&self) -> Vec<Subject> {
        let board = self.board;
        let fails = |fact: Option<Fact>| fact.is_some_and(|fact| !fact.is_fine());
        let targets = board.agenda.failing.iter().map(|target| (*target, &board.targets[*target]));
        let certificates = targets.clone().filter(|(_, target)| fails(target.certificate));
        let certificates = certificates.map(|(target, _)| board.subject(What::Certificate(target)));
        let partly = targets.clone().filter(|(_, target)| fails(target.partly));
        let partly = partly.map(|(target, _)| board.subject(What::Places(target)));
        let targets = targets.filter(|(_, target)| fails(target.announced));
        let targets = targets.map(|(target, _)| board.subject(What::Target(target)));
        let agents = board.agents.iter().filter(|agent| fails(agent.announced));
        let agents = agents.map(|agent| Subject::Agent(agent.name.clone()));
        let manager = self.alive().map(|name| Subject::Manager(name.clone()));
        let receivers = board.receivers.iter().filter(|(_, (fact, _))| fails(*fact));
        let own = receivers.map(|(name, _)| Subject::Receiver(name.clone())).chain(manager);
        targets.chain(certificates).chain(partly).chain(agents).chain(own).collect()
    }

    fn ended(&self, no: u64) -> Vec<AlertEvent> {
        if no >= self.last_ended() {
            return Vec::new();
        }
        let targets = &self.board.targets;
        let ended = TargetNo::all(targets).zip(targets).flat_map(|(of, target)| {
            let new = target.ended.iter().filter(move |ended| ended.no > no);
            new.map(move |ended| self.event(self.board.ended_change(of, ended)))
        });
        let mut ended: Vec<AlertEvent> = ended.collect();
        ended.sort_by_key(|event| event.began());
        ended
    }

    fn last_ended(&self) -> u64 {
        self.board.ended
    }

    fn edits(&self) -> &Edits {
        &self.board.edits
    }

    fn blind_spots(&self) -> Vec<BlindSpot<'_>> {
        self.board.blind_spots()
    }

    fn sight(&self, target: &Name) -> Sight {
        self.board.sight(target)
    }

    fn event(&self, change: Change) -> AlertEvent {
        let change = self.board.without_gaps(change);
        let (board, text) = (self.board, self.board.text(&change, self.now));
        let mut event = AlertEvent { change, address: None, why: None, text, agents: Vec::new() };
        let what = board.find(&event.subject).filter(|_| event.is.condition != Condition::Gone);
        if let Some(target) = what.and_then(What::target) {
            event.address = Some(board.configured(target).address.clone());
        }
        if let Some(What::Target(target) | What::Places(target)) = what.filter(|_| !event.is_past())
        {
            event.agents = board.views(target);
            let failing = board.agreeing(target, Condition::Down);
            let has_cause = matches!(event.is.condition, Condition::Down | Condition::Partly);
            let last = latest(&failing).filter(|_| has_cause);
            event.why = last.and_then(|last| last.why);
        }
        event
    }
}

impl Board {
    /// Notes that a usable result has come, of this row if it is known and no older one.
    pub(super) fn feed(&mut self, row: Option<RowNo>, now: Wall) {
        if let Some(interval) = row.map(|row| self.rows[row].target.interval) {
            self.fed.1 = if self.is_fed(now) { self.fed.1.min(interval) } else { interval };
        }
        self.fed.0 = now;
    }

    /// Whether results come as often as they did.
    fn is_fed(&self, now: Wall) -> bool {
        now.since(self.fed.0) < stale_after(self.fed.1)
    }

    /// Whether a target is known to be up now.
    pub fn is_up(&self, target: &Name) -> bool {
        self.plan.target_no(target).and_then(|target| self.answers(target)) == Some(true)
    }

    /// Whether a target answers; `None` until an agent has reported on it since the start.
    fn answers(&self, target: TargetNo) -> Option<bool> {
        let is_reported = self.plan.rows_of(target).any(|row| self.rows[row].reported);
        self.verdicts.target(target).state().answers().filter(|_| is_reported)
    }

    pub(super) fn find(&self, subject: &Subject) -> Option<What> {
        Some(match subject {
            Subject::Target(name) => What::Target(self.plan.target_no(name)?),
            Subject::Certificate(name) => What::Certificate(self.plan.target_no(name)?),
            Subject::Agent(name) => What::Agent(*self.agent_nos.get(name)?),
            Subject::Places(name) => What::Places(self.plan.target_no(name)?),
            Subject::Manager(_) | Subject::Receiver(_) | Subject::Coverage(_) => return None,
        })
    }

    /// What was announced last, unless it is muted or may have changed since a restart.
    fn fact(&self, what: What) -> Option<Fact> {
        let is_muted = |target: TargetNo| self.targets[target].muted.is_some();
        match what {
            _ if what.target().is_some_and(is_muted) => None,
            What::Target(target) => self.answers(target).and(self.targets[target].announced),
            What::Certificate(target) => {
                self.certificate(target).and(self.targets[target].certificate)
            }
            What::Places(target) => self.known_partly(target),
            What::Agent(agent) => self.fact_of_agent(agent),
        }
    }

    /// With anchors, nothing is known of its uplink until it reports on one, or while all of them are muted.
    fn fact_of_agent(&self, agent: AgentNo) -> Option<Fact> {
        let (anchors, known) = (&self.plan.anchors[agent], &self.agents[agent]);
        let has_reported = anchors.iter().any(|row| self.rows[*row].reported);
        let mut targets = anchors.iter().map(|row| &self.targets[self.plan.target_of(*row)]);
        let is_known = match known.announced?.condition {
            _ if anchors.is_empty() => true,
            Condition::UplinkDown => has_reported && targets.any(|anchor| anchor.muted.is_none()),
            Condition::Fine => has_reported,
            _ => true,
        };
        known.announced.filter(|_| is_known && known.muted.is_none())
    }

    /// How each agent sees a target that has told something of it.
    fn views(&self, target: TargetNo) -> Vec<AgentView> {
        let view = |row: RowNo| AgentView {
            name: self.rows[row].agent.clone(),
            state: self.verdicts.row(row).state().to_string(),
            why: self.rows[row].last.as_ref().and_then(|last| last.why),
        };
        let rows = self.plan.rows_of(target);
        let is_known = |row: &RowNo| {
            self.rows[*row].last.is_some() || self.verdicts.row(*row).state() != State::Unknown
        };
        rows.filter(is_known).map(view).collect()
    }
}

#[cfg(test)]
mod tests;
