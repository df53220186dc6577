//! Notifies people when no manager is there, and when one is back: alerts come from managers.
//!
//! [`Watch`] decides, and is pure. Always: while this host's own network is down, and until a manager
//! has had time to come back after that, nothing is sent.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::Agent;
use crate::base::error::Result;
use crate::base::units::{HostPort, age_text};
use crate::model::alert::{AlertEvent, AlertRule, Change, Condition, Notification, Subject, Way};
use crate::model::{Mono, Name, Wall};
use crate::net::delivery::deliver;
use crate::net::http::Retry;
use crate::net::link::protocol::TargetNow;
use crate::net::{dial::dial_once, listen, resolve::Resolver};
use crate::sys::clock;
use crate::sys::files;
use crate::sys::log;
use crate::sys::threads::{self, STACK_BYTES, lock};

const AWAY_AFTER: Duration = Duration::from_secs(300);
/// So long the network has to work before that. Managers and agents connect again within 40 s.
const ONLINE_FOR: Duration = Duration::from_secs(120);
const LOOK_EVERY: Duration = Duration::from_secs(10);
const TRY_EVERY: Duration = Duration::from_secs(60);
const CONNECT_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
struct Watch {
    /// Since when no manager is there, if people were notified of that.
    notified: Option<Wall>,
    /// Since when this host is online, while no manager is there.
    online: Option<Mono>,
    /// The id of the message that could not be delivered, and when to try again.
    failed: Option<(u64, Mono)>,
}

impl Watch {
    /// What to notify people of now, if a manager was `heard` last then, or never.
    fn due(
        &mut self,
        heard: Mono,
        now: Mono,
        is_online: impl FnOnce() -> bool,
    ) -> Option<Condition> {
        let away = now.since(heard);
        let is = if away >= AWAY_AFTER { Condition::Away } else { Condition::Fine };
        let is_due = match self.notified {
            Some(_) => is == Condition::Fine && heard > Mono(0),
            None => {
                let may_be_due = away + ONLINE_FOR >= AWAY_AFTER && is_online();
                self.online = may_be_due.then(|| self.online.unwrap_or(now));
                let is_sure = self.online.is_some_and(|since| now.since(since) >= ONLINE_FOR);
                is == Condition::Away && is_sure
            }
        };
        if !is_due {
            self.failed = None;
        }
        (is_due && self.failed.is_none_or(|(_, again)| again <= now)).then_some(is)
    }
}

/// Watches from now on, and notifies the receiver in `rule`. What it knows is kept in `dir`.
pub fn start(agent: &Arc<Agent>, resolver: Resolver, rule: AlertRule, dir: &Path) -> Result<()> {
    let (agent, path) = (Arc::clone(agent), dir.join("away.json"));
    let notified = files::load_own(&path, "a time")?;
    let mut watch = Watch { notified, ..Watch::default() };
    let watch = move || loop {
        clock::sleep(LOOK_EVERY);
        look(&agent, &resolver, &rule, &mut watch, &path);
    };
    threads::start("alert", STACK_BYTES, watch).map(drop)
}

fn look(agent: &Agent, resolver: &Resolver, rule: &AlertRule, watch: &mut Watch, path: &Path) {
    let Some((manager, heard)) = lock(&agent.managers).last_heard() else {
        return;
    };
    let (now, wall) = (clock::mono(), clock::wall());
    let away = now.since(heard);
    let is_online = || {
        let targets = agent.recorder.states(&agent.recorder.targets(), u64::MAX).1;
        // An answer of the first half may be older than the failure.
        is_online(resolver, &rule.way, &targets, wall.before(away / 2))
    };
    let Some(is) = watch.due(heard, now, is_online) else {
        return;
    };
    let since = watch.notified.unwrap_or(wall.before(away));
    let id = watch.failed.map_or_else(clock::random, |(id, _)| id);
    let message = message(id, &manager, (is, since), &agent.name, wall);
    if let Err(failed) = deliver(resolver, rule, &message, Path::new("")) {
        if watch.failed.is_none() {
            log::line(format!("alert: {}", failed.error));
        }
        let again = match failed.next {
            Retry::Again(pause) => clock::mono().after(pause.max(TRY_EVERY)),
            Retry::Less | Retry::SomethingElse | Retry::Nothing => Mono(u64::MAX),
        };
        watch.failed = Some((id, again));
        return;
    }
    *watch = Watch { notified: (is == Condition::Away).then_some(since), ..Watch::default() };
    let kept =
        watch.notified.map_or_else(|| files::remove(path), |since| files::keep(path, &since));
    kept.unwrap_or_else(log::line);
}

/// Whether this host reaches others: the webhook's or, if that is here or there is none, that of a
/// target. Answers from before `since` do not count.
fn is_online(resolver: &Resolver, way: &Way, targets: &[TargetNow], since: Wall) -> bool {
    let deadline = clock::mono().after(CONNECT_WITHIN);
    let is_elsewhere = |address: &HostPort| {
        let addrs = resolver.resolve(address, deadline).unwrap_or_default();
        !addrs.iter().any(|addr| listen::is_own(addr.ip()))
    };
    match way {
        Way::Webhook { url, .. } if is_elsewhere(&url.address) => {
            dial_once(resolver, &url.address, deadline).outcome.is_ok()
        }
        _ => {
            let is_heard = |target: &TargetNow| {
                let why = target.failure.as_ref().map(|(why, _)| why);
                target.at >= since && why.is_none_or(|why| why.is_heard())
            };
            let mut others = targets.iter().filter(|t| is_elsewhere(&t.address)).peekable();
            // If all are here, nobody can tell.
            others.peek().is_none() || others.any(is_heard)
        }
    }
}

/// `is` is the manager's condition, and since when it is or was away.
fn message(
    id: u64,
    manager: &Name,
    (is, since): (Condition, Wall),
    agent: &Name,
    now: Wall,
) -> Notification {
    let (was, is, what) = match is {
        Condition::Away => (Condition::Fine.since(since), is.since(since), "away for"),
        _ => (Condition::Away.since(since), is.since(now), "back after"),
    };
    let text = format!("manager {manager} is {what} {}, says {agent}", age_text(now.since(since)));
    let change = Change::new(Subject::Manager(manager.clone()), was, is);
    Notification {
        id: format!("{id:016x}"),
        at: now,
        alert: agent.clone(),
        manager: manager.clone(),
        test: false,
        events: vec![AlertEvent { change, address: None, why: None, text, agents: Vec::new() }],
    }
}

#[cfg(test)]
mod tests;
