//! Replays stored results to find out which alerts a fleet file would have sent.
//!
//! The records of all histories are fed, in order of arrival, to the same `Board` and `Receiver`
//! types that a running manager uses. Nothing is sent: every notification counts as delivered
//! immediately.

mod arrivals;
mod print;

use std::collections::BTreeSet;
use std::path::Path;
use std::thread;

use crate::base::error::Result;
use crate::fleet::Fleet;
use crate::manager::alerts::receiver::{Receiver, ReceiverState};
use crate::manager::board::rounds::{self, Rounds};
use crate::manager::board::{Board, LinkState};
use crate::manager::silences::Silences;
use crate::manager::store::replay::uncompacted_since;
use crate::model::alert::{Condition, Notification, Subject};
use crate::model::maintenance::Span;
use crate::model::record::ClockDetail;
use crate::model::{ByName, Name, Wall};

use arrivals::{Arrival, Arrivals, LinkChange};

/// An outage that was reported in a notification. If its end was not reported, the span ends at
/// [`Wall::LAST`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportedOutage {
    pub target: Name,
    pub span: Span,
}

/// The notifications that one receiver would have been sent under the current rules and under the
/// candidate rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiverComparison {
    pub receiver: Name,
    /// The notifications under the current rules, or `None` if those rules don't define this
    /// receiver.
    pub current: Option<Vec<Notification>>,
    /// The notifications that the proposed alert rules would have sent, or `None` if those rules
    /// don't define this receiver.
    pub candidate: Option<Vec<Notification>>,
}

/// The outcome of replaying past results under two sets of alert rules, so that they can be
/// compared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rehearsal {
    /// The period that was replayed. It starts later than requested if the older results have been
    /// compacted into summaries.
    pub window: Span,
    /// When the first replayed record arrived, or `None` if there were no records.
    pub first_arrival: Option<Wall>,
    /// One comparison for each receiver in the current or the candidate alert rules, sorted by
    /// name.
    pub receivers: Vec<ReceiverComparison>,
}

/// The outcome of replaying a period of stored history under one set of alert rules.
#[derive(Clone)]
struct Replay {
    first_arrival: Option<Wall>,
    /// The notifications sent, by receiver.
    sent: ByName<Vec<Notification>>,
}

/// Replays the records in `window` under the `current` and the `candidate` rules, in parallel, or
/// only once if they are the same.
///
/// # Errors
///
/// Fails if the data directory cannot be read.
pub fn run(data: &Path, current: &Fleet, candidate: &Fleet, window: Span) -> Result<Rehearsal> {
    let silences = Silences::read(data);
    // Start the replay before the window, so that the initial states aren't reported as changes.
    let lookback = current.lookback().max(candidate.lookback());
    let start = window.from.before(lookback).max(uncompacted_since(data)?).min(window.until);
    let window = Span { from: window.from.max(start.after(lookback)), ..window };

    thread::scope(|scope| {
        let worker = (current != candidate)
            .then(|| scope.spawn(|| replay(data, candidate, &silences, start, window)));
        let mut baseline = replay(data, current, &silences, start, window)?;
        let mut trial = match worker {
            Some(worker) => worker.join().expect("rehearsal thread panicked")?,
            None => baseline.clone(),
        };

        let names: BTreeSet<Name> =
            baseline.sent.keys().chain(trial.sent.keys()).cloned().collect();
        let compare = |receiver: Name| ReceiverComparison {
            current: baseline.sent.remove(&receiver),
            candidate: trial.sent.remove(&receiver),
            receiver,
        };
        let receivers = names.into_iter().map(compare).collect();
        Ok(Rehearsal { window, first_arrival: baseline.first_arrival, receivers })
    })
}

/// Replays the records from `start` to the end of `window`, and collects the notifications that are
/// sent within `window`.
fn replay(
    data: &Path,
    fleet: &Fleet,
    silences: &Silences,
    start: Wall,
    window: Span,
) -> Result<Replay> {
    let arrivals = Arrivals::new(data, fleet, Span { from: start, ..window })?;
    let mut manager = ReplayManager::new(fleet, silences, &arrivals.link_changes, start);
    let mut first_arrival = None;
    arrivals.for_each(|agent, arrival| {
        first_arrival.get_or_insert(arrival.at);
        manager.receive(agent, &arrival);
    })?;
    manager.advance_to(window.until);
    Ok(Replay { first_arrival, sent: manager.into_sent_since(window.from) })
}

impl ReceiverComparison {
    /// Returns the outages that the current rules report to this receiver, but the candidate rules
    /// do not.
    pub fn missed_outages(&self) -> Vec<ReportedOutage> {
        let mut still_reported: ByName<Vec<Span>> = ByName::default();
        for outage in reported_outages(self.candidate.as_deref().unwrap_or_default()) {
            still_reported.entry(outage.target).or_default().push(outage.span);
        }
        let mut missed = reported_outages(self.current.as_deref().unwrap_or_default());
        missed.retain(|ReportedOutage { target, span }| {
            let mut others = still_reported.get(target).into_iter().flatten();
            !others.any(|other| span.from < other.until && other.from < span.until)
        });
        missed
    }
}

/// Returns the distinct outages that `messages` report, in order of first mention.
fn reported_outages(messages: &[Notification]) -> Vec<ReportedOutage> {
    let mut outages: Vec<ReportedOutage> = Vec::new();
    let mut latest_indexes = ByName::default();
    for event in messages.iter().flat_map(|message| &message.events) {
        let Subject::Target(target) = &event.subject else {
            continue;
        };
        let is_down = event.is.condition == Condition::Down;
        let span = match event.was.condition {
            _ if is_down => Span { from: event.is.since, until: Wall::LAST },
            Condition::Down => Span { from: event.began(), until: event.is.since },
            _ => continue,
        };
        let latest = latest_indexes.get(target).map(|index: &usize| &mut outages[*index]);
        match latest.filter(|outage| outage.span.is_ongoing()) {
            Some(ongoing) if !is_down => ongoing.span.until = span.until.max(ongoing.span.from),
            Some(_) => {}
            None => {
                latest_indexes.insert(target.clone(), outages.len());
                outages.push(ReportedOutage { target: target.clone(), span });
            }
        }
    }
    outages
}

/// A simulated manager that only evaluates results and raises alerts. It takes the time from the
/// replayed records, and performs no I/O.
struct ReplayManager<'f> {
    fleet: &'f Fleet,
    silences: &'f Silences,
    /// The agents' connects and disconnects that have not been replayed yet.
    link_changes: &'f [LinkChange],
    board: Board,
    rounds: Rounds,
    /// Each receiver, with the notifications sent to it so far.
    receivers: Vec<(Receiver, Vec<Notification>)>,
    last_round_at: Wall,
    next_round_at: Wall,
}

impl<'f> ReplayManager<'f> {
    /// Creates a simulated manager whose clock starts at `from`. Initially, it has no results and
    /// all agents are connected.
    fn new(
        fleet: &'f Fleet,
        silences: &'f Silences,
        link_changes: &'f [LinkChange],
        from: Wall,
    ) -> ReplayManager<'f> {
        let mut board = Board::for_rehearsal();
        board.set_fleet(fleet, from);
        for agent in &fleet.agents {
            let link = LinkState { connected: true, since: from, ..LinkState::default() };
            board.set_link(&agent.name, link, from);
        }

        let mut receivers = Vec::new();
        for rule in &fleet.alerts {
            let selection = fleet.select(&rule.targets);
            let mut receiver = Receiver::new(rule.clone(), selection, ReceiverState::default());
            receiver.set_fleet(fleet);
            receivers.push((receiver, Vec::new()));
        }
        ReplayManager {
            fleet,
            silences,
            link_changes,
            board,
            rounds: Rounds::default(),
            receivers,
            last_round_at: from,
            next_round_at: from,
        }
    }

    /// Advances the simulated time to a record's arrival, and updates the targets' states from it.
    fn receive(&mut self, agent: &Name, arrival: &Arrival) {
        self.advance_to(arrival.at);
        let manager_time = |at: Wall| at.offset_by(arrival.ahead_ms.saturating_neg());
        self.board.record(agent, arrival.epoch, &arrival.record, manager_time, arrival.at);
        if self.board.has_changes()
            || matches!(arrival.record.body.detail(), Some(ClockDetail::Path(_)))
        {
            self.request_round(arrival.at);
        }
    }

    /// Returns the notifications that were sent at or after `from`, by receiver.
    fn into_sent_since(self, from: Wall) -> ByName<Vec<Notification>> {
        let mut by_receiver = ByName::default();
        for (receiver, mut sent) in self.receivers {
            sent.retain(|message| message.at >= from);
            by_receiver.insert(receiver.rule.name, sent);
        }
        by_receiver
    }

    /// Schedules the next evaluation round for `at`, or later if the minimum interval between
    /// rounds requires it. Does nothing if an earlier round is already scheduled.
    fn request_round(&mut self, at: Wall) {
        let earliest = self.last_round_at.after(rounds::MIN_ROUND_INTERVAL).max(at);
        self.next_round_at = self.next_round_at.min(earliest);
    }

    /// Advances the replay to `end`, applying agents' connection changes and running evaluation
    /// rounds in chronological order.
    fn advance_to(&mut self, end: Wall) {
        loop {
            match self.link_changes {
                [change, rest @ ..] if change.at <= end.min(self.next_round_at) => {
                    self.board.set_link(&change.agent, change.state.clone(), change.at);
                    self.link_changes = rest;
                    self.request_round(change.at);
                }
                _ if self.next_round_at < end => self.run_round(self.next_round_at),
                _ => return,
            }
        }
    }

    /// Runs one evaluation round, and treats every notification that is due as delivered.
    fn run_round(&mut self, now: Wall) {
        let muted = self.silences.muted(self.fleet, now);
        let receivers = &mut self.receivers;
        self.rounds.run_round(&mut self.board, &muted, now, |view| {
            for (receiver, sent) in &mut *receivers {
                let name = receiver.rule.name.clone();
                receiver.observe(view, &name, now, String::new);
                if let Some(message) = receiver.begin_attempt(now) {
                    receiver.record_attempt(Ok(()), now);
                    sent.push(message);
                }
            }
            receivers.iter().filter_map(|(receiver, _)| receiver.waits_until()).min()
        });
        self.last_round_at = now;
        self.next_round_at = self.idle_until(now).max(now.after(rounds::MIN_ROUND_INTERVAL));
    }

    /// Returns the earliest time at which a state or alert could change even if no new records
    /// arrive. Skipping ahead to that time keeps long replays fast.
    fn idle_until(&mut self, now: Wall) -> Wall {
        // Don't skip ahead while the receivers have yet to see the results of this round.
        let is_observed = self.rounds.observed_at == now;
        let Some(board_idle_until) = self.board.idle_until().filter(|_| is_observed) else {
            return now.after(self.rounds.time_until_next(now));
        };
        let receivers = self.receivers.iter().map(|(receiver, _)| receiver);
        let timers = receivers.flat_map(|it| it.waits_until().into_iter().chain(it.reminds_at()));
        timers.chain(self.silences.next_change(self.fleet, now)).fold(board_idle_until, Wall::min)
    }
}

#[cfg(test)]
mod tests;
