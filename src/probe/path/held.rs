//! Holds back the results of unanswered probes until their cause is known.
//!
//! An outage of the LAN or the internet connection can be so brief that it ends before the cause of
//! an unanswered probe is determined. In that case, the target is probed again. If it responds, the
//! failure is blamed on the agent's network, and the brief outage is reported. Otherwise the
//! failure is blamed on the target. On a lossy line, the target gets several such chances.

use std::collections::VecDeque;
use std::time::Duration;

use super::older_managers;
use super::peers::Address;
use super::reference::LOSSY_MISSES_MIN;
use super::rules::{LanVerdict, decide_lan};
use super::state::{Awaited, FAMILIES, Interruption, LINE, Part};
use super::{Action, Fault, Findings, Observation, PathMonitor, Response};
use crate::base::units::AddressScope;
use crate::model::Mono;
use crate::model::line::LossPlace;

/// The longest time for which a probe result is held back while its cause is unknown. This is about
/// twice the time needed to detect an unresponsive router (three missed pings).
const HOLD_MAX: Duration = Duration::from_secs(60);
/// Maximum number of probe results to hold back while it is unclear whether the target or the
/// agent's network is at fault. At this limit, the cause is decided without waiting for more
/// evidence.
const HELD_MAX: usize = 4096;
/// After this many consecutive failures have been blamed on a target, its further failures are
/// recorded without delay.
const CONFIRMED_AFTER: u32 = 2;
/// For how long a mere stray loss can explain the failures of a target that may not be probed often.
const STRAY_LOSS_EXPLAINS: Duration = Duration::from_secs(45);
/// A shorter interruption of the line is taken for a few lost packets, and is not reported.
const INTERRUPTION_MIN: Duration = Duration::from_secs(4);
/// The same on a lossy line.
const LOSSY_INTERRUPTION_MIN: Duration = Duration::from_secs(15);

/// A probe result that has not been recorded yet. Either it is a failure whose cause (the target or
/// the agent's network) is still unknown, or it is queued behind an earlier result of the same
/// target.
#[derive(Debug)]
struct Held<T> {
    result: T,
    response: Response,
    /// Whether the response is a failure that a blocked line may have caused.
    is_rejected: bool,
    scope: AddressScope,
    started: Mono,
    /// The brief network outage during which the probe started, if any. If several outages qualify,
    /// this is the one that ended last.
    interruption: Option<Interruption>,
    /// Limits extra probes of the target to one per new result. Holds the number of later results
    /// that were in the queue when an extra probe was last requested, or `None` if none has been
    /// requested.
    rechecked_at: Option<usize>,
}

/// The held results of each target that has any, sorted by target. A `BTreeMap` would add 6 KiB to
/// the static agent, and there are at most about [`HELD_MAX`] entries.
#[derive(Debug)]
pub(super) struct HeldQueues<T> {
    /// Each queue is ordered oldest first.
    queues: Vec<(usize, VecDeque<Held<T>>)>,
    pub count: usize,
    /// A counter that is incremented whenever the set of results changes.
    changes: u64,
    /// The targets for which a result has been held back since the last review.
    new_targets: Vec<usize>,
    /// The target that most recently failed to answer a probe.
    pub last_failed: usize,
    /// The end of the latest interruption that has been reported, of the LAN and of the line.
    reported_until: [Mono; 2],
}

impl<T> HeldQueues<T> {
    pub fn new() -> HeldQueues<T> {
        HeldQueues {
            queues: Vec::new(),
            count: 0,
            changes: 0,
            new_targets: Vec::new(),
            last_failed: 0,
            reported_until: Default::default(),
        }
    }

    fn search(&self, target: usize) -> Result<usize, usize> {
        self.queues.binary_search_by_key(&target, |(target, _)| *target)
    }

    fn get(&self, target: usize) -> Option<&VecDeque<Held<T>>> {
        Some(&self.queues[self.search(target).ok()?].1)
    }

    /// Returns the queue of `target`, which is added if necessary.
    fn queue(&mut self, target: usize) -> &mut VecDeque<Held<T>> {
        let index = self.search(target).unwrap_or_else(|index| {
            self.queues.insert(index, (target, VecDeque::with_capacity(1)));
            index
        });
        &mut self.queues[index].1
    }

    fn iter(&self) -> impl Iterator<Item = &Held<T>> {
        self.queues.iter().flat_map(|(_, queue)| queue)
    }

    /// Returns whether so many results are held back that their cause has to be decided now.
    pub fn is_full(&self) -> bool {
        self.count >= HELD_MAX
    }

    /// Removes and returns the results of `target`.
    pub fn take(&mut self, target: usize) -> Vec<T> {
        let Ok(index) = self.search(target) else { return Vec::new() };
        let (_, queue) = self.queues.remove(index);
        self.count -= queue.len();
        self.changes += 1;
        queue.into_iter().map(|held| held.result).collect()
    }

    /// Returns the scope and start of each unanswered probe.
    pub fn unanswered(&self) -> Vec<(AddressScope, Mono)> {
        let failures = self.iter().filter(|held| held.response == Response::Unanswered);
        failures.map(|held| (held.scope, held.started)).collect()
    }
}

impl<T> PathMonitor<T> {
    /// Returns the probe results that are held back until their cause is known.
    pub fn held(&self) -> impl Iterator<Item = &T> {
        self.held.iter().map(|held| &held.result)
    }

    /// Returns a value that changes with the set of held results, and when the agent's own network
    /// becomes or ceases to be their suspected cause.
    pub fn held_version(&self) -> (u64, bool) {
        (self.held.changes, self.held.count > 0 && self.suspects_own_network())
    }

    /// Returns whether there is evidence that the agent's own network has caused the held failures.
    /// That is their verdict if an edit or a restart cuts the wait short.
    pub fn may_excuse_held(&self) -> bool {
        self.suspects_own_network()
            || self.held.queues.iter().any(|(target, queue)| {
                queue.iter().any(|held| {
                    held.interruption.or(self.interruptions_at(held).next()).is_some()
                        || self.is_behind_lossy_line(*target, held)
                })
            })
    }

    /// Records a probe result immediately if it is already clear whether the agent's own network
    /// affected it. Otherwise, buffers the result until that is known.
    pub(super) fn hold_or_record(&mut self, probe: &Observation, to: Option<Address>, result: T) {
        let target = probe.target;
        let scope = to.map_or(AddressScope::Own, |address| address.scope);
        let held = Held {
            result,
            response: if to.is_some() { probe.response } else { Response::Inconclusive },
            is_rejected: probe.is_rejected && scope == AddressScope::Public,
            scope,
            started: probe.started,
            interruption: None,
            rechecked_at: None,
        };
        if self.held.get(target).is_none() {
            if let Some(is_excused) = self.obvious_verdict(target, &held) {
                return self.release(target, held, is_excused);
            }
        }
        if held.response == Response::Unanswered {
            self.held.last_failed = target;
        }
        self.held.queue(target).push_back(held);
        self.held.count += 1;
        self.held.changes += 1;
        self.review.request();
        self.held.new_targets.push(target);
    }

    /// Decides the cause of a failed probe in the cases where it is obvious. Returns `Some(true)`
    /// if the agent's own network is to blame, `Some(false)` if it is not, or `None` if more
    /// evidence is needed.
    fn obvious_verdict(&self, target: usize, held: &Held<T>) -> Option<bool> {
        if held.is_rejected {
            if older_managers::excuses_refusal(&self.state, held.started) {
                return Some(true);
            }
            // Only a target that has just stopped working can be the first sign of a blocked line.
            let stopped_at = self.evidence.far_ends.stopped_at(target);
            let is_recent = stopped_at.is_some_and(|at| held.started.since(at) < HOLD_MAX);
            return if is_recent { None } else { Some(false) };
        }
        if held.response != Response::Unanswered || held.scope == AddressScope::Own {
            return Some(false);
        }
        if self.state.is_cut_off(held.scope) || held.started < self.state.recovered_at(held.scope) {
            return Some(true);
        }
        let counted = self.counted(target);
        let is_confirmed = counted >= LOSSY_MISSES_MIN
            || (counted >= CONFIRMED_AFTER && !self.is_behind_lossy_line(target, held));
        is_confirmed.then_some(false)
    }

    /// Returns whether packet loss may explain the failure in `held`. When the loss has only just
    /// begun, a stray loss at another point is all that shows it.
    fn is_behind_lossy_line(&self, target: usize, held: &Held<T>) -> bool {
        let Some(peer) = &self.evidence.peers.targets[target] else { return false };
        let Some(address) = peer.address else { return false };
        let is_brief = peer.failed_at.since(peer.failing_since) < STRAY_LOSS_EXPLAINS;
        let meter = &self.evidence.meter;
        let is_lan_lossy = meter.place() == Some(LossPlace::Lan);
        (is_lan_lossy || self.evidence.is_outside_lan(address))
            && (meter.is_lossy() || (is_brief && meter.has_stray_loss(address.ip, held.started)))
    }

    /// Returns how many consecutive unanswered probes were attributed to `target` rather than to
    /// the agent's network.
    fn counted(&self, target: usize) -> u32 {
        self.evidence.peers.targets[target].as_ref().map_or(0, |peer| peer.counted)
    }

    fn release(&mut self, target: usize, held: Held<T>, is_excused: bool) {
        if let Some(peer) = self.evidence.peers.target(target) {
            let is_counted = held.response == Response::Unanswered && !is_excused;
            peer.counted = if is_counted { peer.counted.saturating_add(1) } else { 0 };
            if peer.counted == CONFIRMED_AFTER && peer.latest == Some(Response::Unanswered) {
                self.trace_target(target);
            }
        }
        self.actions.push_back(Action::Record { result: held.result, is_excused });
    }

    /// Releases the buffered probe results for which it is now known whether the agent's own
    /// network caused the failure. For newly buffered failures, requests probes of other hosts to
    /// test the network.
    pub(super) fn release_held(&mut self, now: Mono) {
        for (target, mut queue) in std::mem::take(&mut self.held.queues) {
            // Another interruption may follow before the results in front have been released.
            for held in &mut queue {
                let candidates = self.interruptions_at(held).chain(held.interruption);
                held.interruption = candidates.max_by_key(|candidate| candidate.until);
            }
            while let Some(mut held) = queue.pop_front() {
                let is_overdue =
                    self.evidence.is_out_of_time || now.since(held.started) >= HOLD_MAX;
                let verdict = match self.obvious_verdict(target, &held) {
                    None if is_overdue => Some(false),
                    None if held.is_rejected => (!self.state.awaits_far_ends()).then_some(false),
                    None => self.judge(target, &mut held, &queue, now),
                    obvious => obvious,
                };
                let Some(is_excused) = verdict else {
                    queue.push_front(held);
                    *self.held.queue(target) = queue;
                    break;
                };
                self.held.count -= 1;
                self.held.changes += 1;
                self.release(target, held, is_excused);
            }
        }

        for target in std::mem::take(&mut self.held.new_targets) {
            let Some(held) = self.held.get(target).and_then(VecDeque::back) else { continue };
            if held.response == Response::Unanswered {
                self.tests.wants_lan_check |= self.evidence.lan_answered < Some(held.started);
                self.tests.wants_line_check |= held.scope == AddressScope::Public
                    && self.evidence.line_answered < Some(held.started);
            }
        }
    }

    /// Returns whether the failed probe in `held` was caused by the agent's own network, or `None`
    /// if that is still unknown. `later` contains the target's subsequent results.
    ///
    /// If the probe started during a brief network outage, this may request another probe of the
    /// target, or report that outage.
    fn judge(
        &mut self,
        target: usize,
        held: &mut Held<T>,
        later: &VecDeque<Held<T>>,
        now: Mono,
    ) -> Option<bool> {
        // A brief network outage can explain the failure only if the target was not already
        // failing.
        let Some(interruption) = held.interruption.filter(|_| self.counted(target) == 0) else {
            if !self.is_counted(held, now) {
                return None;
            }
            return self.judge_against_loss(target, held, later);
        };

        let next = later.iter().find(|next| match next.response {
            Response::Answered => true,
            Response::Unanswered => next.started >= interruption.until,
            Response::Inconclusive => false,
        });
        match next {
            Some(next) if next.response == Response::Answered => {
                for cause in self.interruptions_at(held).chain([interruption]) {
                    self.report_interruption(cause);
                }
                Some(true)
            }
            Some(next) if self.is_counted(next, now) => {
                self.judge_against_loss(target, held, later)
            }
            Some(_) => None,
            None => {
                // No probe since the network outage has shown whether the target is up.
                self.recheck(target, held, later);
                None
            }
        }
    }

    /// Decides an unanswered probe that no outage explains. It is excused if the line is lossy and
    /// the target soon responds again.
    fn judge_against_loss(
        &mut self,
        target: usize,
        held: &mut Held<T>,
        later: &VecDeque<Held<T>>,
    ) -> Option<bool> {
        if !self.is_behind_lossy_line(target, held) {
            return Some(false);
        }
        let later_misses = later.iter().take_while(|next| next.response != Response::Answered);
        let misses = 1 + later_misses.count();
        // The first failures may have been counted before the loss was noticed.
        if self.counted(target) as usize + misses >= LOSSY_MISSES_MIN as usize {
            return Some(false);
        }
        if misses <= later.len() {
            return Some(true);
        }
        self.recheck(target, held, later);
        None
    }

    /// Requests an extra probe, unless one has been requested since the target's last result.
    fn recheck(&mut self, target: usize, held: &mut Held<T>, later: &VecDeque<Held<T>>) {
        if held.rechecked_at.replace(later.len()) != Some(later.len()) {
            self.actions.push_back(Action::Recheck(target));
        }
    }

    /// Returns whether the evidence shows that the failed probe in `held` was caused by the target
    /// rather than by the agent's network.
    fn is_counted(&self, held: &Held<T>, now: Mono) -> bool {
        decide_lan(&self.evidence.lan_facts(held.started, now)) == LanVerdict::Works
            && (held.scope != AddressScope::Public || !self.may_be_line(held.started))
    }

    /// Returns whether the line may yet turn out to explain a probe that started at `started`.
    fn may_be_line(&self, started: Mono) -> bool {
        // Even an old connection rules out a cut, while the router raises no suspicion.
        let is_uncut =
            self.evidence.line_answered >= Some(started) && !self.state.is_suspected(LINE);
        let awaits_router = |part| self.state[part].awaited == Some(Awaited::Router);
        self.state.awaits_far_ends()
            || (awaits_router(LINE) && !is_uncut)
            || FAMILIES.map(Part::Line).into_iter().any(awaits_router)
    }

    /// Returns the brief network outages that may have caused the failure in `held`, because they
    /// were in progress when its probe started. Only the latest LAN outage and the latest internet
    /// outage are considered.
    fn interruptions_at(&self, held: &Held<T>) -> impl Iterator<Item = Interruption> + use<T> {
        let started = held.started;
        let parts = [Part::Lan, Part::leading_to(held.scope)];
        let latest = parts.map(|part| self.state[part].interruption).into_iter().flatten();
        latest.filter(move |outage| (outage.fault.since..outage.until).contains(&started))
    }

    /// Reports a brief network outage that has already ended, unless it has been reported before.
    fn report_interruption(&mut self, interruption: Interruption) {
        let is_lan = interruption.part == Part::Lan;
        let length = interruption.until.since(interruption.fault.since);
        let length_min =
            if self.evidence.meter.is_lossy() { LOSSY_INTERRUPTION_MIN } else { INTERRUPTION_MIN };
        if !is_lan && length < length_min {
            return;
        }
        let reported_until = &mut self.held.reported_until[usize::from(!is_lan)];
        if interruption.until <= *reported_until {
            return;
        }
        let since = interruption.fault.since.max(*reported_until);
        *reported_until = interruption.until;
        self.evidence.meter.discard_outage(since, interruption.until);

        let fault = Some(Fault { since, ..interruption.fault });
        let current = self.summary.findings;
        let mut during_outage =
            Findings { router: current.router.or(interruption.router), ..current };
        *(if is_lan { &mut during_outage.lan } else { &mut during_outage.line }) = fault;
        self.actions.push_back(Action::Report(during_outage));
        self.actions.push_back(Action::Report(current));
    }
}
