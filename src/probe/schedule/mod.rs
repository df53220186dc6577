//! Decides when each target is probed. This module does no I/O and takes the time as an argument.
//!
//! Each target has a fixed grid of ticks: an offset derived from its name, plus whole intervals. The
//! interval therefore never drifts, however long probes take. A tick that can't start within
//! [`LATE_MAX`] or half the interval is skipped and counted. A target is never probed twice at once.
//!
//! Probes deviate from the grid for four reasons:
//!
//! - A result that differs from the previous one is confirmed by a few rechecks, which also look
//!   for the recovery of a target with a long interval.
//! - If a target does not respond, other hosts are probed early, to distinguish a failure of the
//!   target from a failure of the agent's network.
//! - Probes slow down where a firewall may limit the rate of connections or pings.
//! - A probe that doesn't fit into the budget waits for its turn.

mod extra_probes;
mod other_servers;
mod rate_limit;
mod rechecks;
mod waiting;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use crate::base::crypto::sha256;
use crate::base::memory;
use crate::base::units::AddressScope;
use crate::model::budget::Class;
use crate::model::key::first_64_bits;
use crate::model::record::{Body, SkipReason};
use crate::model::{CheckKind, INTERVAL_MAX, Mono, Name, Target, micros, millis};

use other_servers::OtherServers;
pub use rate_limit::ConnectOutcome;
use rate_limit::{PortLoad, Ports};
pub use rechecks::Outcome;
use rechecks::Rechecks;
pub use waiting::Demand;

/// Maximum time until the first probe of a new target, however long its interval.
pub const FIRST_PROBE_WITHIN: Duration = Duration::from_secs(10);
/// The minimum period over which the first probes of new targets are spread. The period is normally
/// [`FIRST_APART`] multiplied by the number of new targets.
const FIRST_WITHIN_MIN: Duration = Duration::from_millis(500);
const FIRST_APART: Duration = Duration::from_millis(25);
/// A router may forward only five pings in a row, and the agent needs two to find its routers. If more new
/// targets than this are pinged across the line, their first probes use all of [`FIRST_PROBE_WITHIN`].
const PROMPT_PINGS_MAX: usize = 3;
/// How late a scheduled probe may start. A probe is skipped if it is late by more than this, or by
/// more than half of its interval.
pub const LATE_MAX: Duration = Duration::from_secs(1);
/// How far ahead of schedule a probe may start, so that it can share a wakeup with the previous
/// probe. For targets with short intervals, the limit is reduced to the interval divided by
/// [`AHEAD_DIVISOR`].
const AHEAD_MAX: Duration = Duration::from_millis(50);
const AHEAD_DIVISOR: u32 = 200;

/// How long an extra probe that confirms a state change is assumed to take. If the target's last
/// probe took longer, that duration is used instead. Either way, the estimate is capped at the
/// target's timeout.
const RECHECK_TAKES: Duration = Duration::from_secs(3);
/// A successful probe that takes less than this counts as [`Class::Quick`].
const QUICK_MAX: Duration = Duration::from_secs(1);
/// How often a slowed interval is announced again. It must be well under an hour, because a report
/// reads only that far back before its period, and would otherwise take the results to be overdue.
const REPEAT_SLOWED_MS: u32 = 30 * 60 * 1000;
/// The capacity that the queue of events keeps while it is empty.
const EVENTS_KEPT: usize = 16;

/// A probe that is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    pub target: Arc<Target>,
    pub due: Mono,
    pub started: Mono,
    /// Whether this is the target's first probe.
    pub is_first: bool,
    /// The number of retries allowed. It is reduced if the extra connections could trigger a rate
    /// limit on the target's port.
    pub retries: u32,
    /// The index of the target's slot in the schedule.
    pub slot: usize,
    phase: Mono,
    pub class: Class,
    pub demand: Demand,
}

/// A record that is waiting to be written. A new configuration has one for each target, so this is
/// much smaller than a [`Body`].
#[derive(Debug)]
enum Event {
    Began { target: Arc<Target>, interval_ms: u32, resumed: bool },
    Ended(Arc<Target>),
    Skip { target: Arc<Target>, count: u32, why: SkipReason },
}

/// The scheduling state of one target.
#[derive(Debug)]
struct Slot {
    target: Arc<Target>,
    /// The offset of the target's schedule. Regular probes are due at `phase` plus a multiple of
    /// the interval.
    phase: Mono,
    /// The time of the next probe; `None` while one is running.
    due: Option<Mono>,
    is_first: bool,
    /// Whether the last probe took less than [`QUICK_MAX`].
    was_quick: bool,
    demand: Demand,
    /// Whether a probe is queued for the budget. `due` is then the next tick that it would miss.
    is_waiting: bool,

    rechecks: Rechecks,
    /// `None` unless the target has a name, and exchanges data with it.
    other_servers: Option<Box<OtherServers>>,
    /// The combined probe rate of all targets that share this target's host and port. `None` for
    /// loopback targets and for checks that don't use TCP, which are not rate-limited.
    port: Option<PortLoad>,
    /// The number of consecutive probes that the port refused.
    refusals: u32,
    is_backing_off: bool,
    /// Whether `due` is a time slot that this target has reserved for its next connection.
    ///
    /// If a port keeps refusing connections, the targets that share it take turns to connect. This
    /// lowers the connection rate, so that a possible firewall ban can expire.
    has_turn: bool,
    /// The probe interval that was last reported to managers, which use it to determine when
    /// results are overdue.
    announced_interval_ms: u32,
    /// The number of probes after which a slowed interval is announced again.
    probes_until_repeat: u8,
}

/// The scheduling state of all targets, with a queue ordered by due time.
#[derive(Debug, Default)]
pub struct Schedule {
    /// The targets' slots. A target keeps its index until it is removed. The list never shrinks,
    /// because a running job may refer to any index.
    slots: Vec<Option<Slot>>,
    /// The due times of probes, each with the index of its target's slot. An entry is obsolete if
    /// its time no longer matches the slot's `due`.
    due: BinaryHeap<Reverse<(Mono, usize)>>,
    /// The earliest time for the next unscheduled probe that tests the agent's network. Such probes
    /// are sent to other targets when one target stops responding.
    others_at: Mono,

    ports: Ports,
    /// Events waiting to be recorded: targets that were added or removed, skipped probes and
    /// interval changes.
    events: VecDeque<Event>,
    waiting: waiting::Queues,
}

impl Schedule {
    /// Replaces the list of targets. `resumed` is true if they were already probed before a
    /// restart.
    ///
    /// Unchanged targets keep their probe times and any running probe. A changed target is treated
    /// as removed and added again.
    pub fn replace(&mut self, mut targets: Vec<Target>, resumed: bool, now: Mono) {
        let mut old_slots = std::mem::take(&mut self.slots);
        self.slots.resize_with(targets.len().max(old_slots.len()), || None);
        let mut old_indices: HashMap<Name, usize> = HashMap::with_capacity(old_slots.len());
        for (index, slot) in old_slots.iter().enumerate() {
            if let Some(slot) = slot {
                old_indices.insert(slot.target.name.clone(), index);
            }
        }

        let mut added = Vec::new();
        for target in targets.drain(..).map(Arc::new) {
            if let Some(&index) = old_indices.get(&target.name) {
                match old_slots[index].take() {
                    Some(slot) if has_same_probe(&slot.target, &target) => {
                        self.slots[index] = Some(Slot { target, ..slot });
                        continue;
                    }
                    Some(slot) => self.events.push_back(Event::Ended(slot.target)),
                    None => {}
                }
            }
            added.push(target);
        }
        memory::release(targets);

        // Emit the events for removed targets before those for added ones, so that a renamed target
        // never appears under both names at once.
        self.events.extend(old_slots.drain(..).flatten().map(|slot| Event::Ended(slot.target)));
        memory::release(old_slots);
        let spread = (FIRST_APART * added.len() as u32).clamp(FIRST_WITHIN_MIN, FIRST_PROBE_WITHIN);
        let pings = added.iter().filter(|target| is_public_ping(target)).count();
        let free_slots = self.slots.iter_mut().filter(|slot| slot.is_none());
        for (slot, target) in free_slots.zip(added.drain(..)) {
            let is_crowded = pings > PROMPT_PINGS_MAX && is_public_ping(&target);
            let spread = if is_crowded { FIRST_PROBE_WITHIN } else { spread };
            let new = slot.insert(Slot::new(target, spread, now));
            self.events.push_back(new.began(resumed));
        }
        memory::release(added);
        self.drop_obsolete_waiting();
        self.rebuild_indices();
    }

    /// Rebuilds the data that is derived from `slots`, such as the queue of due probes and the load
    /// on each port.
    fn rebuild_indices(&mut self) {
        let mut due = Vec::with_capacity(self.slots.len());
        let mut loads: HashMap<u64, PortLoad> = HashMap::new();

        for (index, slot) in self.slots.iter().enumerate() {
            let Some(slot) = slot else { continue };
            due.extend(slot.due.map(|at| Reverse((at, index))));
            if let Some(PortLoad { id, .. }) = slot.port {
                let load = loads.entry(id).or_insert(PortLoad { id, ..PortLoad::default() });
                load.add_target(slot.target.interval);
            }
        }
        self.due = due.into();
        for slot in self.slots.iter_mut().flatten() {
            slot.port = slot.port.map(|port| loads[&port.id]);
        }
        self.ports.retain(|id| loads.contains_key(&id));
    }

    /// Returns the number of targets.
    pub fn count(&self) -> usize {
        self.slots.iter().flatten().count()
    }

    /// Returns the index of the slot that holds the target with this name.
    pub fn find(&self, name: &Name) -> Option<usize> {
        self.targets().position(|target| target.is_some_and(|target| target.name == *name))
    }

    /// Returns the target at each index, or `None` for an empty slot.
    pub fn targets(&self) -> impl Iterator<Item = Option<&Target>> {
        self.slots.iter().map(|slot| slot.as_ref().map(|slot| &*slot.target))
    }

    /// Returns whether the slot is empty, or holds a target that has not been probed yet.
    pub fn is_new(&self, index: usize) -> bool {
        self.slots[index].as_ref().is_none_or(|slot| slot.is_first)
    }

    /// Returns when the next probe is due, or `None` if none is scheduled.
    pub fn next_at(&self) -> Option<Mono> {
        self.due.peek().map(|Reverse((at, _))| *at)
    }

    /// Returns when the next probe is due, if it is due soon enough to be started early at `now`.
    pub fn imminent_at(&self, now: Mono) -> Option<Mono> {
        let Reverse((due, index)) = *self.due.peek()?;
        let target = &self.slots[index].as_ref()?.target;
        let ahead_max = AHEAD_MAX.min(target.interval / AHEAD_DIVISOR);
        // A heartbeat's probe may be scheduled for the very moment at which its state changes.
        (!target.kind.is_heartbeat() && due <= now.after(ahead_max)).then_some(due)
    }

    /// Returns the two earliest due times, in order. This takes `&mut self` because the heap's
    /// first entry must be popped temporarily to reach the second.
    pub fn next_two(&mut self) -> impl Iterator<Item = Mono> + use<> {
        let first = self.next_at();
        let taken = self.due.pop();
        let second = self.next_at();
        self.due.extend(taken);
        first.into_iter().chain(second)
    }

    /// Takes the oldest pending event for the caller to record, such as skipped probes or the start
    /// or end of a target's probing.
    pub fn next_event(&mut self) -> Option<Body> {
        let Some(event) = self.events.pop_front() else {
            self.events.shrink_to(EVENTS_KEPT);
            return None;
        };
        Some(match event {
            Event::Began { target, interval_ms, resumed } => Body::Began {
                target: target.name.clone(),
                address: target.address.clone(),
                interval: Duration::from_millis(interval_ms.into()),
                resumed,
            },
            Event::Ended(target) => {
                Body::Ended { target: target.name.clone(), address: target.address.clone() }
            }
            Event::Skip { target, count, why } => {
                Body::Skip { target: target.name.clone(), count: count.into(), why }
            }
        })
    }

    /// Removes and returns the next probe, if one is due. Probes that are too far overdue to start
    /// are recorded as skipped, with `reason` as the cause. Probes that could trigger a rate limit
    /// on their port are skipped or postponed.
    pub fn take_due(&mut self, now: Mono, reason: SkipReason) -> Option<Job> {
        while self.next_at().is_some_and(|due| due <= now) {
            let Reverse((due, index)) = self.due.pop()?;
            let slot = match &mut self.slots[index] {
                Some(slot) if slot.due == Some(due) => slot,
                _ => continue,
            };
            slot.due = None;

            if slot.is_waiting {
                self.skip(index, due, now, SkipReason::Host);
            } else if let Some(until) =
                slot.port.and_then(|port| self.ports.paused_until(port, now))
            {
                self.skip(index, due, until, SkipReason::Busy);
            } else if now > slot.latest_start(due) {
                self.skip(index, due, now, reason);
            } else if let Some(until) = slot.wait_for_port(&mut self.ports, now) {
                self.set_due(index, until);
            } else {
                return Some(Job {
                    target: Arc::clone(&slot.target),
                    due,
                    started: now,
                    is_first: std::mem::take(&mut slot.is_first),
                    retries: slot.allowed_retries(&self.ports, now),
                    slot: index,
                    phase: slot.phase,
                    class: slot.class(),
                    demand: slot.demand,
                });
            }
        }
        None
    }

    /// Returns whether the job's target is still scheduled with the same settings.
    pub fn is_current(&self, job: &Job) -> bool {
        let Some(slot) = &self.slots[job.slot] else {
            return false;
        };
        // Compare the schedule offset (`phase`) too, to detect a target that was removed and then
        // added again with the same settings. Such a target gets a new offset.
        slot.due.is_none() && slot.phase == job.phase && has_same_probe(&slot.target, &job.target)
    }

    /// Records the outcome of a probe that made `tries` connection attempts. Returns whether the
    /// outcome indicates that connections to the port are being rate-limited.
    pub fn record_connect(
        &mut self,
        job: &Job,
        outcome: ConnectOutcome,
        tries: u32,
        now: Mono,
    ) -> bool {
        let Some(slot) = &mut self.slots[job.slot] else {
            return false;
        };
        let Some(port) = slot.port else {
            return false;
        };
        let is_refused = outcome == ConnectOutcome::Refused;
        slot.refusals = if is_refused { slot.refusals.saturating_add(1) } else { 0 };

        if outcome == ConnectOutcome::Accepted && self.ports.has_reservations(port, now) {
            self.end_backoff(port, now);
        }
        self.ports.spend(port, tries.saturating_sub(1) as usize, now);
        self.ports.record(port, outcome, now)
    }

    /// Resumes normal probing of a port that accepts connections again. During the backoff, the
    /// port's targets took turns to connect; those still waiting for their turn become due
    /// immediately.
    fn end_backoff(&mut self, port: PortLoad, now: Mono) {
        for index in 0..self.slots.len() {
            let Some(slot) = &mut self.slots[index] else { continue };
            if slot.is_backing_off && slot.port.is_some_and(|other| other.id == port.id) {
                slot.is_backing_off = false;
                if std::mem::take(&mut slot.has_turn) {
                    self.set_due(index, now);
                }
            }
        }
    }

    /// Makes each target that rate limiting has slowed announce its interval again after its next
    /// probe.
    pub fn repeat_slowed_intervals(&mut self) {
        for slot in self.slots.iter_mut().flatten() {
            slot.probes_until_repeat = 0;
        }
    }

    /// Marks a probe as finished, and schedules the target's next regular probe or an earlier
    /// recheck. Queues an event if rate limiting has changed the target's interval, or if the probe
    /// took so long that later ones must be skipped.
    pub fn finish(&mut self, job: &Job, outcome: Outcome, now: Mono) {
        let index = job.slot;
        let Some(slot) = &mut self.slots[index] else {
            return;
        };
        slot.is_backing_off = slot.needs_backoff(&self.ports, now);
        slot.was_quick = now.since(job.started) < QUICK_MAX;
        let interval = slot.effective_interval(&self.ports, now);
        self.events.extend(slot.announce_interval(interval));

        let tick = slot.next_tick(job.due);
        if let Some(at) = slot.schedule_recheck(outcome, job, tick, now)
            && slot.port.is_none_or(|port| self.ports.try_spend(port, at))
        {
            self.set_due(index, at);
            return;
        }
        if now > slot.latest_start(tick) {
            self.skip(index, tick, now, SkipReason::Busy);
        } else {
            self.set_due(index, tick);
        }
    }

    /// Records a probe as skipped because this host could not run it.
    pub fn record_missed(&mut self, job: &Job, now: Mono) {
        self.skip(job.slot, job.due, now, SkipReason::Host);
    }

    fn set_due(&mut self, index: usize, due: Mono) {
        if let Some(slot) = &mut self.slots[index] {
            slot.due = Some(due);
            self.due.push(Reverse((due, index)));
        }
    }

    /// Skips the probe scheduled for `due`, and all later ones that are already too late at `now`.
    fn skip(&mut self, index: usize, due: Mono, now: Mono, reason: SkipReason) {
        let Some(slot) = &mut self.slots[index] else {
            return;
        };
        slot.has_turn = false;
        let interval_us = micros(slot.target.interval);
        let next = slot.next_tick(due);
        let also_late = micros(now.since(slot.latest_start(next))).div_ceil(interval_us);
        let count = u32::try_from(1 + also_late).unwrap_or(u32::MAX);
        self.events.push_back(Event::Skip { target: Arc::clone(&slot.target), count, why: reason });
        self.set_due(index, Mono(next.0 + also_late * interval_us));
    }
}

impl Slot {
    /// Schedules a new target, with its first probe at most `spread` from now.
    fn new(target: Arc<Target>, spread: Duration, now: Mono) -> Slot {
        // Don't track a rate limit for loopback targets, because firewalls don't limit a host's
        // connections to itself.
        let is_limited = target.kind.uses_tcp() && !target.address.is_loopback();
        let port =
            is_limited.then(|| PortLoad { id: host_no(&target.address), ..PortLoad::default() });
        let hash = name_hash(&target.name);
        Slot {
            phase: now.after(offset(hash, target.interval)),
            due: Some(now.after(offset(hash, target.interval.min(spread)))),
            is_first: true,
            was_quick: false,
            demand: Demand::default(),
            is_waiting: false,

            rechecks: Rechecks::default(),
            other_servers: None,
            port,
            refusals: 0,
            is_backing_off: false,
            has_turn: false,
            announced_interval_ms: interval_ms(target.interval),
            probes_until_repeat: 0,
            target,
        }
    }

    /// Returns the event that announces the target's current interval.
    fn began(&self, resumed: bool) -> Event {
        let interval_ms = self.announced_interval_ms;
        Event::Began { target: Arc::clone(&self.target), interval_ms, resumed }
    }

    /// Returns an event if the actual `interval` has changed since the last probe, or if it is
    /// longer than the configured one and due to be repeated.
    fn announce_interval(&mut self, interval: Duration) -> Option<Event> {
        let interval_ms = interval_ms(interval);
        self.probes_until_repeat = self.probes_until_repeat.saturating_sub(1);
        let is_due = interval > self.target.interval && self.probes_until_repeat == 0;
        if interval_ms == self.announced_interval_ms && !is_due {
            return None;
        }
        self.announced_interval_ms = interval_ms;
        self.probes_until_repeat =
            u8::try_from(REPEAT_SLOWED_MS / interval_ms.max(1)).unwrap_or(u8::MAX);
        Some(self.began(true))
    }

    /// Returns the class in which the target's next probe competes for the budget.
    fn class(&self) -> Class {
        if self.rechecks.remaining > 0 {
            Class::Confirming
        } else if self.rechecks.was_ok == Some(false) {
            Class::Failing
        } else if self.was_quick {
            Class::Quick
        } else {
            Class::Slow
        }
    }

    /// Returns the latest time at which the probe scheduled for `due` may start.
    fn latest_start(&self, due: Mono) -> Mono {
        due.after(LATE_MAX.min(self.target.interval / 2))
    }

    /// Returns the time of the first regular probe after `due`.
    fn next_tick(&self, due: Mono) -> Mono {
        let interval = micros(self.target.interval);
        match due.0.checked_sub(self.phase.0) {
            Some(elapsed) => Mono(self.phase.0 + (elapsed / interval + 1) * interval),
            None => self.phase,
        }
    }

    /// Records the outcome of a probe, and returns the time of a recheck if one is needed.
    ///
    /// A recheck is skipped if it might not finish before the next regular probe, which is due at
    /// `tick`.
    fn schedule_recheck(
        &mut self,
        outcome: Outcome,
        job: &Job,
        tick: Mono,
        now: Mono,
    ) -> Option<Mono> {
        let wait = self.rechecks.record(outcome, &self.target, now)?;
        let at = job.due.after(wait).max(now);
        let duration = self.target.timeout.min(RECHECK_TAKES.max(now.since(job.started)));
        (at < tick && tick.since(at) >= duration).then_some(at)
    }

    /// Returns how many retries the target can make without risking a rate limit on its port.
    fn allowed_retries(&self, ports: &Ports, now: Mono) -> u32 {
        if self.is_backing_off {
            return 0;
        }
        let Some(port) = self.port else {
            return self.target.retries;
        };
        // Reserve part of the port's connection budget for rechecks, which confirm a state change.
        // They take priority because they are more informative than retries.
        let budget = ports.budget(port, now).saturating_sub(self.target.recheck.times as usize);
        budget.min(self.target.retries as usize) as u32
    }

    /// Returns whether to probe the target less often, in case a firewall has banned this agent.
    /// This applies only once enough connections have been refused for the target to count as down.
    fn needs_backoff(&self, ports: &Ports, now: Mono) -> bool {
        let is_confirmed =
            self.refusals >= rate_limit::FAILURES_MIN.max(self.target.recheck.times + 1);
        is_confirmed && self.port.is_some_and(|port| ports.needs_backoff(port, now))
    }

    /// Returns the time until which a due probe must wait to avoid a rate limit on its port, or
    /// `None` if it may start now.
    ///
    /// While a port is in backoff because it keeps refusing connections, its targets take turns to
    /// connect. In that case, this method reserves the next free turn for the target, unless it
    /// already has one.
    fn wait_for_port(&mut self, ports: &mut Ports, now: Mono) -> Option<Mono> {
        let port = self.port?;
        if !self.is_backing_off {
            return ports.recovering_until(port, now);
        }
        if std::mem::take(&mut self.has_turn) {
            return None;
        }
        let turn = ports.reserve_turn(port, now);
        self.has_turn = turn > now;
        self.has_turn.then_some(turn)
    }

    /// Returns the actual interval between probes. It can exceed the configured interval while
    /// probing is slowed down to avoid a rate limit.
    fn effective_interval(&self, ports: &Ports, now: Mono) -> Duration {
        let mut interval = self.target.interval;
        let Some(port) = self.port else {
            return interval;
        };
        if ports.is_paced(port, now) {
            interval = interval.max(rate_limit::WINDOW);
        }
        if self.is_backing_off {
            interval = interval.max((rate_limit::BACKOFF * port.targets).min(INTERVAL_MAX));
        }
        interval
    }
}

/// Hashes a host, or a host and port, into a number that serves as its ID.
pub fn host_no(host: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    host.hash(&mut hasher);
    hasher.finish()
}

/// Returns whether `target` is pinged at a public address, or at a name that may have one.
fn is_public_ping(target: &Target) -> bool {
    target.kind == CheckKind::Ping
        && target.address.literal().is_none_or(|addr| AddressScope::is_public(addr.ip()))
}

fn interval_ms(interval: Duration) -> u32 {
    u32::try_from(millis(interval)).unwrap_or(u32::MAX)
}

/// Returns whether two targets are equal apart from their `recheck` settings, which control the
/// extra probes that confirm a state change.
fn has_same_probe(a: &Arc<Target>, b: &Arc<Target>) -> bool {
    if a == b {
        return true;
    }
    let mut adjusted = Target::clone(a);
    Arc::make_mut(&mut adjusted.settings).recheck = b.recheck;
    adjusted == **b
}

fn name_hash(name: &Name) -> u64 {
    first_64_bits(&sha256(name.as_str().as_bytes()))
}

/// Maps the hash of a name to an offset within `range`, so that targets are spread evenly.
fn offset(hash: u64, range: Duration) -> Duration {
    Duration::from_micros(((u128::from(hash) * u128::from(micros(range))) >> 64) as u64)
}

#[cfg(test)]
mod tests;
