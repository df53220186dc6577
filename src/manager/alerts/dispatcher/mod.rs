//! The receivers of a running manager. Each compares the board with what it was notified of. The
//! difference becomes a message. A thread delivers it, and a file keeps it.
//!
//! Always: a message is on disk before it is first sent, so that a restart may repeat it but never
//! loses it. No lock is held while a message is sent or a file written, so a slow receiver or disk
//! holds up nobody.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::receiver::{Receiver, ReceiverState};
use crate::base::error::Result;
use crate::manager::board::Look;
use crate::manager::shared::Shared;
use crate::model::alert::{AlertRule, Fact, Notification};
use crate::model::config::{Fleet, Part};
use crate::model::{Mono, Name, Wall};
use crate::net::delivery::deliver;
use crate::net::http::Failed;
use crate::sys::clock;
use crate::sys::files;
use crate::sys::notifier::Notifier;
use crate::sys::threads::{self, STACK_BYTES, lock};

/// Longest pause of a thread that has nothing to deliver.
const REST: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub struct Receivers(Mutex<BTreeMap<Name, Arc<Running>>>);

#[derive(Debug, Default)]
struct Running {
    path: PathBuf,
    receiver: Mutex<Receiver>,
    bell: Notifier,
    /// Locked while the file is written or removed.
    stopped: Mutex<bool>,
}

impl Receivers {
    /// Follows a new fleet file. Receivers that stay keep what they know. Returns lines for the log.
    pub fn set_rules(&self, manager: &Arc<Shared>, fleet: &Fleet) -> Result<Vec<String>> {
        let known = self.running();
        let has = |name: &str| fleet.alerts.iter().any(|rule| rule.name.as_str() == name);
        for (name, gone) in known.iter().filter(|(name, _)| !has(name.as_str())) {
            lock(&self.0).remove(name);
            *lock(&gone.stopped) = true;
            gone.bell.ring();
        }
        let notices = manager.forget_removed("alert", has)?;
        for rule in &fleet.alerts {
            let part = fleet.part(&rule.targets);
            if let Some(running) = known.get(&rule.name) {
                lock(&running.receiver).set_rule(rule, part);
                running.bell.ring();
                continue;
            }
            let running = Running::start(manager, rule.clone(), part)?;
            lock(&self.0).insert(rule.name.clone(), running);
        }
        Ok(notices)
    }

    /// Lock it for a moment only.
    fn running(&self) -> BTreeMap<Name, Arc<Running>> {
        lock(&self.0).clone()
    }

    pub fn all(&self) -> Vec<Receiver> {
        self.running().values().map(|running| lock(&running.receiver).clone()).collect()
    }

    /// What [`Receiver::fact`] says of each.
    pub fn facts(&self) -> BTreeMap<Name, (Option<Fact>, String)> {
        let all = self.running().into_iter();
        all.map(|(name, running)| (name, lock(&running.receiver).fact())).collect()
    }

    /// Moves all times by as much as the manager's clock was set.
    pub fn move_times(&self, by_ms: i64) {
        for running in self.running().values() {
            lock(&running.receiver).move_times(by_ms);
            running.bell.ring();
        }
    }

    /// Has every receiver look at the current state. Returns when to do so again, even if nothing
    /// happens.
    pub fn observe(&self, manager: &Name, look: &Look<'_>) -> Option<Wall> {
        let all = self.running();
        let next_at = all.values().filter_map(|running| {
            let mut receiver = lock(&running.receiver);
            let fresh_id = || format!("{:016x}", clock::random());
            receiver.observe(look, manager, look.now, fresh_id);
            if receiver.next_at(look.now).is_some_and(|at| at <= look.now) {
                running.bell.ring();
            }
            receiver.waits_until()
        });
        next_at.min()
    }
}

impl Running {
    fn start(manager: &Arc<Shared>, rule: AlertRule, part: Part) -> Result<Arc<Running>> {
        let name = rule.name.clone();
        let path = manager.data().join("alerts").join(format!("{name}.json"));
        let kept = files::load_surely(&path, "a receiver's state")?.unwrap_or_default();
        let receiver = Mutex::new(Receiver::new(rule, part, kept));
        let running = Arc::new(Running { path, receiver, ..Running::default() });
        let (started, manager) = (Arc::clone(&running), Arc::clone(manager));
        threads::start(&format!("alert-{name}"), STACK_BYTES, move || started.run(&manager))?;
        Ok(running)
    }

    /// The thread of a receiver. It ends when the fleet file does not have it any more.
    fn run(&self, manager: &Shared) {
        let send = |rule: &AlertRule, message: &Notification| {
            deliver(&manager.resolver, rule, message, &manager.fleet().base)
        };
        while !*lock(&self.stopped) {
            let heard = self.bell.heard();
            if let Some(until) = self.turn(manager, send) {
                self.bell.wait(heard, until);
            }
        }
    }

    /// Writes the file if it has changed, or else sends the message that is due. If there is nothing
    /// to do, returns when to look again.
    fn turn(
        &self,
        manager: &Shared,
        send: impl FnOnce(&AlertRule, &Notification) -> std::result::Result<(), Failed>,
    ) -> Option<Mono> {
        let now = manager.now();
        let mut receiver = lock(&self.receiver);
        if let Some(kept) = receiver.to_save(now) {
            drop(receiver);
            // First the board's file: a restart that has forgotten a past outage would give its number to
            // another, and notify the receiver of this one again.
            manager.save_announced();
            self.save(manager, &kept);
            return None;
        }
        let (rule, next_at) = (receiver.rule.clone(), receiver.next_at(now));
        let Some(message) = receiver.due(now) else {
            let rest = next_at.map_or(REST, |at| at.since(now).min(REST));
            return Some(clock::mono().after(rest));
        };
        drop(receiver);
        let result = send(&rule, &message);
        let notice = lock(&self.receiver).tried(result, manager.now());
        notice.into_iter().for_each(|notice| manager.notice(notice));
        None
    }

    fn save(&self, manager: &Shared, kept: &ReceiverState) {
        let stopped = lock(&self.stopped);
        if *stopped {
            return;
        }
        let kept = files::keep_surely(&self.path, kept);
        if kept != Ok(true) {
            lock(&self.receiver).not_saved(manager.now());
            manager.not_stored();
        }
        kept.err().into_iter().for_each(|error| manager.failed(error.to_string()));
    }
}

#[cfg(test)]
mod simulated;
