//! Runs the alert receivers of a live manager, each with a delivery thread and a state file.
//!
//! A message is saved before it is first sent, so a restart may repeat it but never loses it. No
//! shared lock is held while sending or saving, so a slow receiver or disk delays nothing else.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::receiver::{Receiver, ReceiverState, SavedReceiver};
use crate::base::error::Result;
use crate::fleet::{Fleet, Selection};
use crate::manager::board::BoardView;
use crate::manager::evaluate::clock_step::ClockStep;
use crate::manager::shared::Shared;
use crate::model::alert::{AlertRule, Notification, Subject, TimedCondition};
use crate::model::{Mono, Name, Wall};
use crate::net::delivery::{Attempt, Receipt, deliver, prefetch_server};
use crate::net::http::{DeliveryError, Dialer};
use crate::sys::files::StateFile;
use crate::sys::notifier::Notifier;
use crate::sys::threads::{self, STACK_BYTES, lock};
use crate::sys::{clock, environment, log};

/// Maximum time that an idle delivery thread waits before it checks for work.
const IDLE_WAIT_MAX: Duration = Duration::from_mins(1);
/// How often a server's new address is saved. Some names lead elsewhere with every lookup.
const ADDRESS_INTERVAL: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub struct Receivers(Mutex<BTreeMap<Name, Arc<Running>>>);

#[derive(Debug, Default)]
struct Running {
    file: StateFile,
    receiver: Mutex<Receiver>,
    notifier: Notifier,
    /// Whether the receiver has been removed. This lock is held while writing the state file, so
    /// that a removed receiver can't recreate it.
    stopped: Mutex<bool>,
}

impl Receivers {
    /// Starts, updates and stops receivers to match `fleet`, and returns the messages to log.
    /// Receivers that remain in the fleet keep their state, also under a new name. The state files
    /// of removed receivers are deleted.
    pub fn set_rules(&self, manager: &Arc<Shared>, fleet: &Fleet) -> Result<Vec<String>> {
        let previous = self.running();
        let is_configured = |name: &str| fleet.alerts.iter().any(|rule| rule.name.as_str() == name);
        let mut former = Vec::new();
        for (name, removed) in previous.iter().filter(|(name, _)| !is_configured(name.as_str())) {
            lock(&self.0).remove(name);
            *lock(&removed.stopped) = true;
            removed.notifier.notify();
            former.push(lock(&removed.receiver).clone());
        }
        let mut notices = manager.forget_removed("alert", is_configured)?;
        for rule in &fleet.alerts {
            let selection = fleet.select(&rule.targets);
            if let Some(running) = previous.get(&rule.name) {
                let mut receiver = lock(&running.receiver);
                receiver.set_rule(rule, selection);
                notices.extend(configure(&mut receiver, fleet, manager.now()));
                running.notifier.notify();
                continue;
            }
            let running = Running::load(manager, rule.clone(), selection.clone())?;
            let is_renamed =
                |old: &Receiver| old.rule.method == rule.method && old.rule.targets == rule.targets;
            if let Some(index) = former.iter().position(is_renamed) {
                let state = former.remove(index).state;
                running.save(manager, &state);
                *lock(&running.receiver) = Receiver::new(rule.clone(), selection, state);
            }
            notices.extend(configure(&mut lock(&running.receiver), fleet, manager.now()));
            let (worker, manager) = (Arc::clone(&running), Arc::clone(manager));
            threads::start(&format!("alert-{}", rule.name), STACK_BYTES, move || {
                worker.run(&manager)
            })?;
            lock(&self.0).insert(rule.name.clone(), running);
        }
        Ok(notices)
    }

    /// Updates a receiver's delivery status with the result of `alert test`.
    pub fn record_test(
        &self,
        manager: &Shared,
        attempt: &Attempt,
        result: &Result<Receipt, DeliveryError>,
    ) {
        let Some(running) = self.running().remove(&attempt.message.alert) else { return };
        if result.is_ok() {
            log_delivery(&attempt.message);
        }
        let notices = lock(&running.receiver).record_extra_attempt(attempt, result, manager.now());
        running.notifier.notify();
        for notice in notices {
            manager.notice(notice);
        }
    }

    /// Returns a copy of the map of running receivers, so that its lock is held only briefly.
    fn running(&self) -> BTreeMap<Name, Arc<Running>> {
        lock(&self.0).clone()
    }

    pub fn all(&self) -> Vec<Receiver> {
        self.running().values().map(|running| lock(&running.receiver).clone()).collect()
    }

    /// Returns each receiver's health and last delivery error, as [`Receiver::fact`] reports them.
    pub fn facts(&self) -> BTreeMap<Subject, (Option<TimedCondition>, String)> {
        let all = self.running().into_iter();
        all.map(|(name, running)| (Subject::Receiver(name), lock(&running.receiver).fact()))
            .collect()
    }

    pub fn follow_clock_step(&self, step: ClockStep) {
        for running in self.running().values() {
            lock(&running.receiver).follow_clock_step(step);
            running.notifier.notify();
        }
    }

    /// Lets each receiver check whether it has anything new to send. Returns the time at which this
    /// method must be called again, even if nothing changes.
    pub fn observe(&self, manager: &Name, view: &BoardView<'_>) -> Option<Wall> {
        let receivers = self.running();
        let next_at = receivers.values().filter_map(|running| {
            let mut receiver = lock(&running.receiver);
            receiver.observe(view, manager, view.now, || format!("{:016x}", clock::random()));
            if receiver.next_at(view.now).is_some_and(|at| at <= view.now) {
                running.notifier.notify();
            }
            receiver.waits_until()
        });
        next_at.min()
    }
}

impl Running {
    fn load(manager: &Shared, rule: AlertRule, selection: Selection) -> Result<Arc<Running>> {
        let name = &rule.name;
        let path = manager.data().join("alerts").join(format!("{name}.json"));
        let file = StateFile::new(path, "a receiver's state");
        let mut state = file.load_with_spare()?.map_or_default(SavedReceiver::into_state);
        // If the list of outages could not be saved or was damaged, its numbers are used again. The
        // receiver must not skip those outages as already reported.
        let last_outage = manager.last_saved_outage();
        for number in [&mut state.ended_notified, &mut state.ended_in_flight] {
            *number = number.map(|number| number.min(last_outage));
        }
        let receiver = Mutex::new(Receiver::new(rule, selection, state));
        Ok(Arc::new(Running { file, receiver, ..Running::default() }))
    }

    /// Runs the delivery thread until the receiver is removed from the fleet file.
    fn run(&self, manager: &Shared) {
        let send = |rule: &AlertRule, attempt: &Attempt| {
            let mut dialer = Dialer::new(&manager.resolver);
            dialer.is_offline = lock(&self.receiver).is_offline;
            deliver(&dialer, rule, attempt, &manager.fleet().base)
        };
        let mut save_at = clock::mono();
        self.follow_server(manager, &mut save_at);
        while !*lock(&self.stopped) {
            let generation = self.notifier.generation();
            if let Some(until) = self.turn(manager, send) {
                self.follow_server(manager, &mut save_at);
                self.notifier.wait(generation, until);
            }
        }
    }

    /// Keeps the address of the receiver's server in the cache and in the state file. A change alone
    /// causes no write before `save_at`.
    fn follow_server(&self, manager: &Shared, save_at: &mut Mono) {
        let rule = lock(&self.receiver).rule.clone();
        let known = lock(&self.receiver).state.server;
        let new = prefetch_server(&manager.resolver, &rule, &manager.fleet().base, known);
        if let Some(server) = new.filter(|_| *save_at <= clock::mono()) {
            *save_at = clock::mono().after(ADDRESS_INTERVAL);
            lock(&self.receiver).set_server(server, manager.now());
            self.notifier.notify();
        }
    }

    /// Runs one iteration of the dispatch loop: saves the receiver's state if it has changed, or
    /// else sends a message if one is due. Returns `None` if it did either. Otherwise, returns the
    /// time until which the caller can sleep.
    fn turn(
        &self,
        manager: &Shared,
        send: impl FnOnce(&AlertRule, &Attempt) -> Result<Receipt, DeliveryError>,
    ) -> Option<Mono> {
        let now = manager.now();
        let mut receiver = lock(&self.receiver);
        if let Some(state) = receiver.take_unsaved_state(now) {
            drop(receiver);
            self.save(manager, &state);
            return None;
        }
        let rule = receiver.rule.clone();
        let mut notices = Vec::new();
        if let Some(message) = receiver.begin_attempt(now) {
            let attempt = receiver.state.add_to_threads(message);
            drop(receiver);
            let result = send(&rule, &attempt);
            if result.is_ok() {
                log_delivery(&attempt.message);
            }
            let mut receiver = lock(&self.receiver);
            if let Ok(receipt) = &result {
                notices = receiver.record_receipt(&attempt, receipt, manager.now());
            }
            notices.extend(receiver.record_attempt(result.map(drop), manager.now()));
        } else if let Some(attempt) = receiver.deferred_attempt(now) {
            drop(receiver);
            let result = send(&rule, &attempt);
            notices = lock(&self.receiver).record_extra_attempt(&attempt, &result, manager.now());
        } else {
            let next_at = receiver.next_at(now).into_iter().chain(receiver.deferred_at(now)).min();
            let wait = next_at.map_or(IDLE_WAIT_MAX, |at| at.since(now).min(IDLE_WAIT_MAX));
            return Some(clock::mono().after(wait));
        }
        for notice in notices {
            manager.notice(notice);
        }
        None
    }

    /// Writes the receiver's state file, unless the receiver has been removed. If the write fails,
    /// or only the spare file could be written, records a storage error and schedules a retry.
    fn save(&self, manager: &Shared, state: &ReceiverState) {
        // Save the list of finished outages before the receiver's state, which refers to them
        // by sequence number. Otherwise, a restart could reuse a number and report an outage twice.
        manager.save_announced();
        let stopped = lock(&self.stopped);
        if *stopped {
            return;
        }
        let result = self.file.save_with_spare(state);
        // Treat `Ok(false)` as a failure too. It means that the disk is full, and that the state
        // was written to a preallocated spare file instead.
        if result != Ok(true) {
            lock(&self.receiver).handle_save_failure(manager.now());
            manager.record_storage_error();
        }
        manager.report_if_failed(result.map(drop));
    }
}

/// Applies the settings that a receiver takes from the rest of the fleet file and from the environment.
/// Returns a line to log if that disables it.
fn configure(receiver: &mut Receiver, fleet: &Fleet, now: Wall) -> Option<String> {
    receiver.set_fleet(fleet);
    receiver.set_problem(receiver.rule.check_environment(&environment::variable).err(), now)
}

fn log_delivery(message: &Notification) {
    let urgency = message.urgency();
    log::line(format_args!("sent to {} ({urgency}): {}", message.alert, message.subject()));
}

#[cfg(test)]
#[path = "../../sim/fakes/receivers.rs"]
mod simulated;
