//! Sends an alert (`--alert`) when no manager has been connected for a while, and another when a
//! manager reconnects.
//!
//! All other alerts come from managers, so a dead manager would otherwise go unnoticed. To avoid
//! false alarms, nothing is sent while this host's own network is down, or before a manager has had
//! time to reconnect afterwards. [`Watchdog`] makes that decision, and does no I/O.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::Agent;
use crate::base::error::Result;
use crate::base::units::{HostPort, format_spaced_length, millis};
use crate::model::alert::{AlertEvent, Change, Condition, Notification, Subject};
use crate::model::{Mono, Name, Wall};
use crate::net::delivery::{Webhook, run_program};
use crate::net::http::{DeliveryError, Dialer, HOURLY, Retry};
use crate::net::{dial::dial_once, listen, resolve::Resolver};
use crate::sys::files::StateFile;
use crate::sys::threads::{self, STACK_BYTES, lock};
use crate::sys::{clock, log};

/// How long all managers must be disconnected before an alert is sent. It outlasts a reboot,
/// and the alert still arrives within three minutes.
const ALERT_AFTER: Duration = Duration::from_secs(150);
/// How long this host must have been online before it alerts that no manager is connected. This
/// exceeds the 40 s that a manager may need to reconnect.
const ONLINE_FOR: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum delay before retrying a failed delivery.
const RETRY_DELAY_MIN: Duration = Duration::from_mins(1);
/// How often the webhook's name is looked up, in case the name server fails along with the manager.
const PREFETCH_INTERVAL: Duration = Duration::from_hours(1);
/// Timeout for the connectivity check.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for delivering an alert.
pub(super) const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// The receiver of an agent's alerts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AlertReceiver {
    /// The absolute path of a program.
    Program(String),
    Webhook(Webhook),
}

impl AlertReceiver {
    fn deliver(&self, resolver: &Resolver, message: &Notification) -> Result<(), DeliveryError> {
        match self {
            AlertReceiver::Program(path) => {
                let argv = std::slice::from_ref(path);
                Ok(run_program(argv, message, DELIVERY_TIMEOUT, Path::new(""))?)
            }
            AlertReceiver::Webhook(webhook) => {
                webhook.post(message, &|post| post.send(&Dialer::new(resolver)))
            }
        }
    }
}

/// Decides when to alert that no manager is connected.
#[derive(Debug, Default)]
struct Watchdog {
    /// The time of the last contact with a manager. This is `Some` only if a "no manager is
    /// connected" alert has been sent.
    notified: Option<Wall>,
    /// When this host's network was first found to be working while no manager was connected.
    /// `None` if the network is down or has not been tested yet. It is only tested when an alert is
    /// about to be sent.
    online: Option<Mono>,
    /// The ID of a message whose delivery failed, and the time of the next attempt.
    failed: Option<(u64, Mono)>,
}

impl Watchdog {
    /// Updates the state, and returns the condition to report if a notification is due.
    ///
    /// `last_contact` is the time of the last message from a manager, if there was any.
    /// `is_online` is called only when an alert is imminent, because it may use the network.
    fn due(
        &mut self,
        last_contact: Option<Mono>,
        now: Mono,
        is_online: impl FnOnce() -> bool,
    ) -> Option<Condition> {
        let absence = now.since(last_contact.unwrap_or_default());
        let condition = if absence >= ALERT_AFTER { Condition::Away } else { Condition::Fine };
        let is_due = if self.notified.is_some() {
            // Report a recovery only if a manager has actually made contact. Just after a restart,
            // `absence` is short even if no manager has connected.
            condition == Condition::Fine && last_contact.is_some()
        } else {
            if absence + ONLINE_FOR >= ALERT_AFTER && is_online() {
                self.online.get_or_insert(now);
            } else {
                self.online = None;
            }
            let is_stable = self.online.is_some_and(|since| now.since(since) >= ONLINE_FOR);
            condition == Condition::Away && is_stable
        };

        if !is_due {
            self.failed = None;
            return None;
        }
        if self.failed.is_some_and(|(_, retry_at)| now < retry_at) {
            return None;
        }
        Some(condition)
    }
}

/// Starts the watchdog thread, which sends its alerts to `receiver` and keeps its state in `dir`.
pub fn start(
    agent: &Arc<Agent>,
    resolver: Resolver,
    receiver: AlertReceiver,
    dir: &Path,
) -> Result<()> {
    let agent = Arc::clone(agent);
    let file = StateFile::new(dir.join("away.json"), "a time");
    let notified = file.load()?;
    let mut watchdog = Watchdog { notified, ..Watchdog::default() };
    threads::start("alert", STACK_BYTES, move || {
        loop {
            if let AlertReceiver::Webhook(webhook) = &receiver {
                resolver.prefetch(&webhook.endpoint.url.address, PREFETCH_INTERVAL);
            }
            clock::sleep(POLL_INTERVAL);
            poll(&agent, &resolver, &receiver, &mut watchdog, &file);
        }
    })?;
    Ok(())
}

/// Delivers a notification if one is due, and saves the new state to `file`. If the delivery fails,
/// a later call retries it with the same message ID.
fn poll(
    agent: &Agent,
    resolver: &Resolver,
    receiver: &AlertReceiver,
    watchdog: &mut Watchdog,
    file: &StateFile,
) {
    let Some((manager, last_contact)) = lock(&agent.managers).last_contact() else {
        return;
    };
    let now = clock::mono();
    let wall = clock::wall();
    let absence = now.since(last_contact.unwrap_or_default());
    let due = watchdog.due(last_contact, now, || {
        !agent.prober.is_cut_off_from_managers() && reaches_receiver(resolver, receiver)
    });
    let Some(condition) = due else {
        return;
    };

    let since = watchdog.notified.unwrap_or(wall.before(absence));
    let id = watchdog.failed.map_or_else(clock::random, |(id, _)| id);
    let message = message(id, &manager, (condition, since), &agent.name, wall);
    if let Err(failed) = receiver.deliver(resolver, &message) {
        if watchdog.failed.is_none() {
            log::line(format!("alert: {}", failed.error));
        }
        let retry_at = match failed.retry {
            Retry::After(pause) => clock::mono().after(pause.max(RETRY_DELAY_MIN)),
            Retry::Shorter | Retry::SkipMessage | Retry::Hourly => clock::mono().after(HOURLY),
        };
        watchdog.failed = Some((id, retry_at));
        return;
    }

    *watchdog = Watchdog::default();
    let saved = if condition == Condition::Away {
        watchdog.notified = Some(since);
        file.save(&since)
    } else {
        file.remove()
    };
    saved.unwrap_or_else(log::line);
}

/// Returns whether `receiver` accepts connections, if it is a webhook on another host.
fn reaches_receiver(resolver: &Resolver, receiver: &AlertReceiver) -> bool {
    let AlertReceiver::Webhook(webhook) = receiver else {
        return true;
    };
    let address = &webhook.endpoint.url.address;
    let deadline = clock::mono().after(CONNECT_TIMEOUT);
    !is_remote(resolver, address, deadline)
        || dial_once(resolver, address, deadline).outcome.is_ok()
}

/// Returns whether `address` is on another host. A name that doesn't resolve counts as remote.
fn is_remote(resolver: &Resolver, address: &HostPort, deadline: Mono) -> bool {
    let addrs = resolver.resolve(address, deadline).unwrap_or_default();
    !addrs.iter().any(|addr| listen::is_local_address(addr.ip()))
}

/// Builds the notification that `manager` is now in `condition`. `since` is when the manager
/// disconnected.
fn message(
    id: u64,
    manager: &Name,
    (condition, since): (Condition, Wall),
    agent: &Name,
    now: Wall,
) -> Notification {
    let subject = Subject::Manager(manager.clone());
    let absence = format_spaced_length(millis(now.since(since)));
    let (change, text) = if condition == Condition::Away {
        (
            Change::new(subject, Condition::Fine.since(since), condition.since(since)),
            format!("no contact with manager {manager} for {absence}, says {agent}"),
        )
    } else {
        (
            Change::new(subject, Condition::Away.since(since), condition.since(now)),
            format!("manager {manager} is back after {absence}, says {agent}"),
        )
    };
    Notification {
        id: format!("{id:016x}"),
        at: now,
        alert: agent.clone(),
        manager: manager.clone(),
        test: false,
        listed_max: None,
        saved_subject: None,
        events: vec![AlertEvent::new(change, text)],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json::Field;

    type Span = std::ops::Range<u64>;

    /// The messages that arrive within half an hour: when, and whether they say that it is away. No manager
    /// is there during `away`, this host's network fails during `offline`, and the receiver refuses during
    /// `refuses`. A look comes every 10 s.
    fn alerts_sent(away: &Span, offline: &Span, refuses: &Span) -> Vec<(u64, bool)> {
        let (mut watch, mut heard) = (Watchdog::default(), Vec::new());
        for second in (0..1800).step_by(10) {
            let now = Mono(second * 1_000_000);
            let last = if away.contains(&second) { Mono(away.start * 1_000_000) } else { now };
            let Some(is) = watch.due(Some(last), now, || !offline.contains(&second)) else {
                continue;
            };
            if refuses.contains(&second) {
                watch.failed = Some((1, now.after(RETRY_DELAY_MIN)));
                continue;
            }
            let is_away = is == Condition::Away;
            watch = Watchdog { notified: is_away.then_some(Wall(1)), ..Watchdog::default() };
            heard.push((second, is_away));
        }
        heard
    }

    #[test]
    fn a_manager_that_stays_away_is_reported_unless_the_agent_is_offline() {
        const NEVER: Span = 0..0;
        for (away, offline, refuses, expected) in [
            (100..9999, NEVER, NEVER, &[(250, true)][..]),
            (100..240, NEVER, NEVER, &[]),
            (100..1000, NEVER, NEVER, &[(250, true), (1000, false)]),
            // The agent's cable is out, and the manager comes back soon after that, or does not.
            (100..940, 100..900, NEVER, &[]),
            (100..340, 100..300, NEVER, &[]),
            (100..9999, 100..900, NEVER, &[(1020, true)]),
            (100..9999, 200..600, NEVER, &[(720, true)]),
            (100..9999, 100..130, NEVER, &[(250, true)]),
            // The receiver refuses: tried again, and forgotten once it is not true any more.
            (100..9999, NEVER, 0..275, &[(310, true)]),
            (100..900, NEVER, 0..900, &[]),
            (100..900, NEVER, 900..910, &[(250, true), (960, false)]),
        ] {
            let case = format!("away {away:?}, offline {offline:?}, refuses {refuses:?}");
            assert_eq!(alerts_sent(&away, &offline, &refuses), expected, "{case}");
        }
    }

    #[test]
    fn after_a_restart_only_a_manager_that_was_heard_is_back() {
        let mut watch = Watchdog { notified: Some(Wall(1)), ..Watchdog::default() };
        assert_eq!(watch.due(None, Mono(10_000_000), || true), None);
        assert_eq!(watch.due(None, Mono(900_000_000), || true), None);
        let heard = Mono(900_000_000);
        assert_eq!(watch.due(Some(heard), Mono(910_000_000), || true), Some(Condition::Fine));
    }

    #[test]
    fn messages_say_who_misses_whom_and_for_how_long() {
        let (hq, attic) = ("hq".parse().unwrap(), "attic".parse().unwrap());
        let (since, now) = (Wall(1_764_037_800_000), Wall(1_764_038_105_000));
        for (is, expected) in [
            (
                Condition::Away,
                r#"{"id":"0000000000000007","at":1764038105000,"alert":"attic","manager":"hq","subject":"hq: no contact","text":"no contact with manager hq for 5 min 5 s, says attic","count":1,"events":[{"kind":"alive","manager":"hq","state":"away","was":"connected","since":1764037800000,"text":"no contact with manager hq for 5 min 5 s, says attic","agents":[]}]}"#,
            ),
            (
                Condition::Fine,
                r#"{"id":"0000000000000007","at":1764038105000,"alert":"attic","manager":"hq","subject":"hq back again","text":"manager hq is back after 5 min 5 s, says attic","count":1,"events":[{"kind":"alive","manager":"hq","state":"connected","was":"away","since":1764038105000,"lasted_ms":305000,"text":"manager hq is back after 5 min 5 s, says attic","agents":[]}]}"#,
            ),
        ] {
            let message = message(7, &hq, (is, since), &attic, now);
            assert_eq!(message.json(), expected);
            assert_eq!(
                Notification::read(&crate::base::json::parse(expected.as_bytes()).unwrap()),
                Ok(message)
            );
        }
    }
}
