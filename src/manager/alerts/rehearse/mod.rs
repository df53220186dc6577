//! `tcpmon-manager rehearse`: what the rules of a fleet file would have told people of the past.
//!
//! The board and the receivers of a running manager get the records of all histories again, in the order
//! in which they came, and decide as they do live. Nothing is sent: a message counts as arrived at once.

mod arrivals;
mod print;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::thread;

use crate::base::error::{Error, Result};
use crate::manager::alerts::receiver::{Receiver, ReceiverState};
use crate::manager::board::rounds::{self, Rounds};
use crate::manager::board::{Board, LinkState};
use crate::manager::silences::Silences;
use crate::manager::store::replay::whole_since;
use crate::model::alert::{AlertRule, Condition, Notification, Subject};
use crate::model::config::Fleet;
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};

use arrivals::{Arrivals, Came};

/// An outage that messages told of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ToldOutage {
    pub target: Name,
    pub span: Span,
}

/// What a receiver would have got.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Compared {
    pub receiver: Name,
    /// By the rules in force; `None` if these do not have it.
    pub now: Option<Vec<Notification>>,
    /// By those of the file.
    pub with_file: Option<Vec<Notification>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rehearsal {
    pub window: Span,
    /// When the first of the results came that were played.
    pub first: Option<Wall>,
    /// By name.
    pub receivers: Vec<Compared>,
}

/// Plays the records of `window` to the fleet in force, and to another one.
pub fn run(data: &Path, in_force: &Fleet, other: &Fleet, window: Span) -> Result<Rehearsal> {
    let silences = Silences::load(data)?;
    // What is so when the window begins is nothing new.
    let looks_back = in_force.looks_back().max(other.looks_back());
    let from = window.from.before(looks_back).max(whole_since(data)?).min(window.until);
    let window = Span { from: window.from.max(from.after(looks_back)), ..window };
    let play = |fleet: &Fleet| -> Result<_> {
        let span = Span { from, ..window };
        let stream = Arrivals::new(data, fleet, span)?;
        let mut stage = Stage::new(fleet, &silences, &stream.links, from);
        let mut first = None;
        stream.read(|agent, came| {
            first.get_or_insert(came.at);
            stage.take(agent, &came);
        })?;
        stage.judge_until(window.until);
        Ok((first, stage.told_since(window.from)))
    };
    let (first, mut now, mut with_file) = thread::scope(|scope| {
        let with_file = scope.spawn(|| play(other));
        let (first, now) = play(in_force)?;
        let (_, with_file) = with_file.join().expect("a rehearsal does not panic")?;
        Ok::<_, Error>((first, now, with_file))
    })?;
    let names: BTreeSet<Name> = now.keys().chain(with_file.keys()).cloned().collect();
    let heard = |receiver: Name| {
        let (now, with_file) = (now.remove(&receiver), with_file.remove(&receiver));
        Compared { receiver, now, with_file }
    };
    Ok(Rehearsal { window, first, receivers: names.into_iter().map(heard).collect() })
}

impl Compared {
    /// Outages that the receiver was told of by the rules in force, and would not hear of by the others.
    pub fn missed(&self) -> Vec<ToldOutage> {
        let [now, other] =
            [&self.now, &self.with_file].map(|messages| outages(messages.iter().flatten()));
        let overlaps = |a: &ToldOutage, b: &ToldOutage| {
            a.target == b.target && a.span.from < b.span.until && b.span.from < a.span.until
        };
        now.into_iter()
            .filter(|outage| !other.iter().any(|known| overlaps(outage, known)))
            .collect()
    }
}

/// The outages that messages tell of, each once, in the order in which they are told.
fn outages<'m>(messages: impl Iterator<Item = &'m Notification>) -> Vec<ToldOutage> {
    let mut all: Vec<ToldOutage> = Vec::new();
    for event in messages.flat_map(|message| &message.events) {
        let Subject::Target(target) = &event.subject else {
            continue;
        };
        let [was_down, is_down] = [event.was, event.is].map(|is| is.condition == Condition::Down);
        if !was_down && !is_down {
            continue;
        }
        let until = if is_down { Wall::LAST } else { event.is.since };
        let from = if is_down { event.is.since } else { event.began() };
        let open = all.iter_mut().rfind(|outage| outage.target == *target);
        match open.filter(|outage| outage.span.until == Wall::LAST) {
            Some(outage) if !is_down => outage.span.until = until.max(outage.span.from),
            Some(_) => {}
            None => all.push(ToldOutage { target: target.clone(), span: Span { from, until } }),
        }
    }
    all
}

/// A manager of the past without agents, disk and network: a board, and receivers that take everything.
struct Stage<'f> {
    fleet: &'f Fleet,
    silences: &'f Silences,
    /// Connections that come or go later.
    links: &'f [(Wall, Name, LinkState)],
    board: Board,
    rounds: Rounds,
    /// Each with what it was told.
    receivers: Vec<(Receiver, Vec<Notification>)>,
    /// When it judged last, and when it does next.
    judged: Wall,
    next_at: Wall,
}

impl<'f> Stage<'f> {
    /// It begins without any knowledge.
    fn new(
        fleet: &'f Fleet,
        silences: &'f Silences,
        links: &'f [(Wall, Name, LinkState)],
        from: Wall,
    ) -> Stage<'f> {
        let mut board = Board::default();
        board.is_rehearsal = true;
        board.set_fleet(fleet, from);
        for agent in &fleet.agents {
            let link = LinkState { connected: true, since: from, ..LinkState::default() };
            board.set_link(&agent.name, link, from);
        }
        let receiver = |rule: &AlertRule| {
            let part = fleet.part(&rule.targets);
            (Receiver::new(rule.clone(), part, ReceiverState::default()), Vec::new())
        };
        let (rounds, receivers) = (Rounds::default(), fleet.alerts.iter().map(receiver).collect());
        Stage { fleet, silences, links, board, rounds, receivers, judged: from, next_at: from }
    }

    fn take(&mut self, agent: &Name, came: &Came) {
        self.judge_until(came.at);
        let manager_time = |at: Wall| at.moved(came.ahead_ms.saturating_neg());
        self.board.record(agent, came.epoch, &came.record, manager_time, came.at);
        if self.board.has_changes() {
            self.judge_soon(came.at);
        }
    }

    fn told_since(self, from: Wall) -> BTreeMap<Name, Vec<Notification>> {
        let told = self.receivers.into_iter().map(|(receiver, mut told)| {
            told.retain(|message| message.at >= from);
            (receiver.rule.name, told)
        });
        told.collect()
    }

    fn judge_soon(&mut self, at: Wall) {
        self.next_at = self.next_at.min(self.judged.after(rounds::GAP).max(at));
    }

    fn judge_until(&mut self, end: Wall) {
        loop {
            match self.links {
                [(at, agent, link), later @ ..] if *at <= end.min(self.next_at) => {
                    self.board.set_link(agent, link.clone(), *at);
                    self.links = later;
                    self.judge_soon(*at);
                }
                _ if self.next_at < end => self.judge(self.next_at),
                _ => return,
            }
        }
    }

    /// One round of the judge. Messages arrive at once.
    fn judge(&mut self, now: Wall) {
        let muted = self.silences.muted(self.fleet, now);
        let receivers = &mut self.receivers;
        self.rounds.turn(&mut self.board, &muted, now, |look| {
            for (receiver, told) in &mut *receivers {
                let name = receiver.rule.name.clone();
                receiver.observe(look, &name, now, String::new);
                if let Some(message) = receiver.due(now) {
                    receiver.tried(Ok(()), now);
                    told.push(message);
                }
            }
            receivers.iter().filter_map(|(receiver, _)| receiver.waits_until()).min()
        });
        self.judged = now;
        self.next_at = self.rests_until(now).max(now.after(rounds::GAP));
    }

    /// When a round may find something though nothing has come.
    fn rests_until(&mut self, now: Wall) -> Wall {
        let receivers = self.receivers.iter().map(|(receiver, _)| receiver);
        let is_waiting = receivers.clone().any(|receiver| receiver.waits_until().is_some());
        let rest = self.rounds.rest(now);
        // With a shorter rest, the receivers have not seen yet what this round has found.
        let are_done = !is_waiting && rest == rounds::EVERY;
        let Some(rests_until) = self.board.rests_until().filter(|_| are_done) else {
            return now.after(rest);
        };
        let muted = self.silences.changes_at(self.fleet, now);
        let reminder = receivers.filter_map(Receiver::reminds_at).min();
        muted.into_iter().chain(reminder).fold(rests_until, Wall::min)
    }
}

#[cfg(test)]
mod tests;
