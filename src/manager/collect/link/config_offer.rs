//! Builds an agent's configuration, and sends it until the agent has applied it. Each transmission
//! is an *offer*, which the agent may reject.
//!
//! An agent only accepts a revision whose counter is higher than that of its current one. Since the
//! fleet may change again before the agent has answered, several offers can be in flight. Each
//! offer therefore gets a counter above all earlier ones. Every answer, even one to a superseded
//! offer, tells the manager which revision the agent now has.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use super::{
    Contact, Inner, LEAVE_TIMEOUT, Link, NEVER, STACK_BYTES, lock, next_keepalive, only_reads,
};
use crate::base::memory;
use crate::config;
use crate::fleet::FleetAgent;
use crate::link::protocol::{self, Message, Offer, Status};
use crate::model::heartbeat::{KnownCheckIn, SecretHash};
use crate::model::line::LineSettings;
use crate::model::record::{Body, ClockDetail};
use crate::model::{ContentHash, Mono, Name, Revision, Target, micros};
use crate::sys::{clock, threads};

/// The pause before a configuration that the agent rejected is sent again.
const OFFER_AGAIN: Duration = Duration::from_mins(2);
/// How late an agent's blank keepalive may be before the manager sends one of its own. Answering
/// is cheaper, because the same packet then carries TCP's acknowledgement.
const KEEPALIVE_SLACK: Duration = Duration::from_millis(500);

/// The configuration that an agent should have.
pub(super) struct AgentConfig {
    targets: Arc<[Target]>,
    heartbeats: HashMap<Name, SecretHash>,
    pub(super) hash: ContentHash,
}

impl AgentConfig {
    fn new(targets: Arc<[Target]>) -> AgentConfig {
        let text = config::agent_config_json(&targets);
        let hash = protocol::content_hash(&text);
        memory::release(text.into_bytes());
        let heartbeats = targets
            .iter()
            .filter_map(|target| Some((target.name.clone(), target.kind.timing()?.secret_hash()?)))
            .collect();
        AgentConfig { targets, heartbeats, hash }
    }
}

impl Link {
    /// Sets the agent's targets. If they have changed, they are sent to the agent once it is
    /// connected.
    pub fn set_targets(&self, mut targets: Vec<Target>) {
        let reads_only = self.current_keys().is_some_and(|keys| only_reads(keys.first()));
        // Don't hold the lock while building the configuration, because hashing a large one is
        // slow.
        let config = AgentConfig::new(targets.drain(..).collect());
        memory::release(targets);

        let mut inner = lock(&self.inner);
        inner.reads_only = reads_only;
        inner.set_config(config);
        drop(inner);

        self.notifier.notify();
        self.publish();
    }

    /// Sets the limits at which the agent's line is degraded, and the latencies above which its
    /// targets are slow. The agent gets the former in reply to its next keepalive, and needs the
    /// latter to tell which successes are not routine.
    pub fn set_thresholds(&self, agent: &FleetAgent, limits: Vec<(Name, Duration)>) {
        let mut inner = lock(&self.inner);
        inner.line_settings = agent.line_settings();
        inner.main_line.clone_from(&agent.main_line);
        inner.are_slow_limits_due |= inner.slow_limits != limits;
        inner.slow_limits = limits;
        drop(inner);
        self.notifier.notify();
    }

    /// Asks the agent to send its waiting results and its next ones at once. It does that whenever it
    /// gets the slow limits, so a repeated request only needs them once per keepalive.
    pub fn request_results(&self) {
        let mut inner = lock(&self.inner);
        if clock::mono() >= inner.request_at {
            inner.request_at = next_keepalive();
            inner.are_slow_limits_due = true;
            self.notifier.notify();
        }
    }

    /// Queues the settings of the agent's line if `status` shows different ones, unless another
    /// manager configures the agent.
    pub(super) fn correct_line_settings(&self, status: &Status) {
        let Some(line) = &status.line else { return };
        let mut inner = lock(&self.inner);
        let public = inner.shown.origin.and_then(|origin| origin.public_address());
        let mut settings = LineSettings { public, ..inner.line_settings };
        settings.symptoms.is_backup = line.addresses.is_backup(&inner.main_line) == Some(true);
        let revision = status.revision.as_ref();
        let is_owner = revision.is_none_or(|revision| revision.owner == self.manager.identity.id);
        if is_owner && !inner.reads_only && !line.has_applied(settings) {
            inner.outbox.retain(|message| !matches!(message, Message::LineSettings { .. }));
            inner.outbox.push_back(Message::LineSettings { at: self.manager.now(), settings });
        }
    }

    /// Blocks until the agent has applied or rejected its configuration, or until `deadline`.
    pub fn wait_until_configured(&self, deadline: Mono) {
        self.wait_for(deadline, |inner| {
            let has_answered = !inner.is_config_pending() || inner.shown.rejected.is_some();
            has_answered.then_some(())
        });
    }

    /// Ends the link to an agent that was removed from the fleet.
    ///
    /// A connected agent is first sent an empty configuration, so that it stops probing. All
    /// further messages from the agent are ignored, except the confirmation of that configuration.
    pub fn leave(self: &Arc<Link>) {
        let mut inner = lock(&self.inner);
        if inner.is_leaving || self.is_stopped() {
            return;
        }
        let can_configure = inner.shown.connected && !inner.reads_only;
        inner.is_leaving = can_configure;
        inner.wanted = None;
        drop(inner);

        if !can_configure {
            self.close_absence();
            self.end_after_leaving("there is no contact with it, so it was not told to stop");
            return;
        }
        self.set_targets(Vec::new());

        // Use a separate thread, because the link's own threads may be blocked on an unresponsive
        // agent.
        let link = Arc::clone(self);
        let deadline = clock::mono().after(LEAVE_TIMEOUT);
        let started = threads::start("leave", STACK_BYTES, move || {
            link.wait_for(deadline, |_| None::<()>);
            link.end_session("it left the fleet");
        });
        if started.is_err() {
            self.end_session("it left the fleet");
        }
    }

    /// Stops the link to an agent that was removed from the fleet, and logs the removal. `outcome`
    /// is appended to the log message, and says whether the agent is still probing.
    pub(super) fn end_after_leaving(&self, outcome: &str) {
        self.stop();
        let name = &self.name;
        if self.contact == Contact::BuiltIn {
            self.manager.notice(format!("the manager's own agent is no longer used: {outcome}"));
        } else if !self.manager.fleet().catalogue.has_forgotten(name, self.manager.now()) {
            self.manager.notice(format!("agent {name} was removed from the fleet: {outcome}"));
        }
    }

    /// Returns the lines to send now: queued messages, plus a keepalive, the slow limits and the
    /// configuration if they are due.
    pub(super) fn take_outgoing(&self, keepalive_at: &mut Mono) -> String {
        let mut messages: Vec<Message> = lock(&self.inner).outbox.drain(..).collect();
        let mut out = String::new();
        if self.with(|inner| std::mem::take(&mut inner.are_check_ins_due)) {
            let now = self.manager.now();
            out = Message::check_in_lines(&lock(&self.inner).state.check_ins, now);
        }
        if std::mem::take(&mut lock(&self.inner).owes_blank) {
            *keepalive_at = next_keepalive().after(KEEPALIVE_SLACK);
            out.push('\n');
        } else if clock::mono() >= *keepalive_at {
            *keepalive_at = next_keepalive();
            messages.push(Message::Beat { at: self.manager.now(), status: None });
        }
        messages.extend(self.take_due_slow_limits());
        messages.extend(self.take_due_offer());
        out.extend(messages.iter().map(Message::line));
        out
    }

    fn take_due_slow_limits(&self) -> Option<Message> {
        let mut inner = lock(&self.inner);
        if !std::mem::take(&mut inner.are_slow_limits_due) {
            return None;
        }
        let distinct: BTreeSet<u64> = inner.slow_limits.iter().map(|(_, at)| micros(*at)).collect();
        let us = distinct.into_iter().take(protocol::SLOW_LIMITS_MAX).collect();
        Some(Message::SlowLimits { at: self.manager.now(), us })
    }

    /// Returns the messages that carry the agent's configuration if it is due to be sent, and marks
    /// it as sent.
    fn take_due_offer(&self) -> Vec<Message> {
        let mut inner = lock(&self.inner);
        let Some(config) = &inner.wanted else { return Vec::new() };
        let is_due = inner.shown.connected
            && !inner.reads_only
            && clock::mono() >= inner.offer_at
            && (inner.is_leaving || inner.is_config_pending());
        if !is_due {
            return Vec::new();
        }

        let targets = Arc::clone(&config.targets);
        let applied_counter = inner.applied.as_ref().map_or(0, |applied| applied.counter);
        let revision = Revision {
            owner: self.manager.identity.id,
            owner_name: self.manager.options.name.clone(),
            counter: (applied_counter.max(inner.offered_counter) + 1).min(protocol::COUNTER_MAX),
            hash: config.hash,
        };
        inner.offered_counter = revision.counter;
        // Don't send the configuration again until a rejection, a disconnect or a change schedules
        // a resend.
        inner.offer_at = NEVER;
        let is_leaving = inner.is_leaving;
        drop(inner);

        let text = config::agent_config_json(&targets);
        let take_over = self.manager.options.take_over;
        let messages = Offer::messages(&revision, take_over, is_leaving, &text).collect();
        memory::release(text.into_bytes());
        messages
    }

    /// Handles the agent's confirmation that it has applied `revision`. If this is the final, empty
    /// configuration of an agent that was removed from the fleet, stops the link.
    pub(super) fn handle_applied(&self, revision: Revision) {
        let mut inner = lock(&self.inner);
        inner.applied = Some(revision);
        let mut has_left = false;
        if inner.wanted.is_some() && !inner.is_config_pending() {
            inner.shown.rejected = None;
            has_left = std::mem::take(&mut inner.is_leaving);
        }
        drop(inner);

        if has_left {
            self.end_after_leaving("it has stopped probing");
        }
        // Wake the sending thread, because it may have to send another configuration now. This
        // happens if a fleet edit was undone while the edited configuration was in flight.
        self.notifier.notify();
        self.publish();
    }

    /// Handles the agent's rejection of the configuration with this `hash`. The agent keeps using
    /// the revision `current`. If the rejected configuration is still wanted, schedules another
    /// attempt to send it.
    pub(super) fn handle_rejected(
        &self,
        hash: ContentHash,
        problems: &[String],
        current: Option<Revision>,
    ) {
        let mut inner = lock(&self.inner);
        // Check whether the agent rejected the configuration only because it already has one from
        // this manager with the same or a higher revision number. This happens if this manager sent
        // a configuration just before restarting, and it reached the agent late.
        let was_overtaken = current.as_ref().is_some_and(|current| {
            current.owner == self.manager.identity.id
                && (inner.offered_counter..protocol::COUNTER_MAX).contains(&current.counter)
        });
        inner.applied = current;
        if inner.wanted.as_ref().is_some_and(|config| config.hash == hash) {
            if was_overtaken {
                inner.offer_at = Mono(0); // Due immediately.
            } else {
                inner.shown.rejected = Some(problems.join("; "));
                inner.offer_at = clock::mono().after(OFFER_AGAIN);
            }
        }
        drop(inner);

        self.notifier.notify();
        self.publish();
    }
}

impl Inner {
    /// Returns whether the agent has yet to apply its intended configuration.
    pub(super) fn is_config_pending(&self) -> bool {
        let Some(config) = &self.wanted else { return false };
        self.applied.as_ref().is_none_or(|applied| applied.hash != config.hash)
    }

    /// Keeps the check-in in a record, if it has one. A change of outcome is saved promptly.
    pub(super) fn remember_check_in(&mut self, body: &Body) {
        let (Some(ClockDetail::CheckIn { target, run }), Some(config)) =
            (body.detail(), &self.wanted)
        else {
            return;
        };
        let Some(&secret_hash) = config.heartbeats.get(target) else { return };
        let check_ins = &mut self.state.check_ins;
        let index = check_ins.iter().position(|known| known.secret_hash == secret_hash);
        let previous = index.map(|index| check_ins.swap_remove(index));
        check_ins.push(KnownCheckIn { secret_hash, at: run.at, failed: run.has_failed });
        self.is_save_due |= previous.is_none_or(|previous| previous.failed != run.has_failed);
    }

    fn set_config(&mut self, config: AgentConfig) {
        let hashes: BTreeSet<&SecretHash> = config.heartbeats.values().collect();
        self.state.check_ins.retain(|known| hashes.contains(&known.secret_hash));
        if self.wanted.as_ref().is_none_or(|previous| previous.hash != config.hash) {
            self.shown.rejected = None;
            self.offer_at = Mono(0); // Due immediately.
        }
        self.wanted = Some(config);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::base::units::AddressFilter;
    use crate::link::protocol::{EpochRange, Hello, Role};
    use crate::manager::simulated::{SimLink, SimManager};
    use crate::model::{Epoch, Id, Wall};
    use crate::sys::clock::simulated as time;
    use crate::sys::files::{self, simulated as disk};

    /// A manager's session with an agent that the test plays.
    struct Fixture {
        _manager: SimManager,
        session: SimLink,
    }

    impl Fixture {
        /// Connects an agent that has no targets yet.
        fn connect() -> Fixture {
            let data = Path::new("/manager");
            let fleet = data.join("fleet.json");
            files::ensure_dir(data).unwrap();
            let text = r#"{"agents":[{"name":"attic","address":"127.0.0.1:1"}],"targets":[]}"#;
            files::replace(&fleet, text.as_bytes()).unwrap();
            let name = "main".parse().unwrap();
            let manager = SimManager::start(data, &name, &fleet, false, u64::MAX).unwrap();

            let name = "attic".parse().unwrap();
            let hello = Hello::new(Role::Agent, Id(7), name, Id(8), Wall(0));
            let session = manager.begin(&hello.name, &hello).unwrap();

            let mut fixture = Fixture { _manager: manager, session };
            let epochs = vec![EpochRange { epoch: Epoch(1), first: 1, last: 0 }];
            let status = Some(Status { epochs, ..Status::default() });
            fixture.send(Message::Beat { at: Wall(0), status: status.map(Box::new) });
            let first = fixture.next_offer().unwrap();
            fixture.send(Message::Applied(first.revision));
            fixture
        }

        fn send(&mut self, message: Message) {
            self.session.hear(message.line().trim_end().as_bytes()).unwrap();
        }

        fn next_offer(&mut self) -> Option<Offer> {
            self.session.say().lines().find_map(|line| match Message::parse(line.as_bytes()) {
                Ok(Message::Config(offer)) => Some(offer),
                _ => None,
            })
        }

        /// Assigns one target with `"cert": "trusted"`, and returns the resulting offer.
        fn assign(&mut self, name: &str) -> Option<Offer> {
            let text = format!(
                r#"{{"targets":[{{"name":"{name}","address":"h:1","interval_ms":1000,"timeout_ms":500,
            "retries":0,"script":[{{"tls":"h","cert":"trusted"}}]}}]}}"#
            );
            let targets =
                config::parse_agent_config(text.as_bytes(), &AddressFilter::default()).unwrap();
            self.session.link.set_targets(targets);
            self.next_offer()
        }
    }

    #[test]
    fn offers_in_flight_have_rising_counters() {
        let (_time, _disk) = (time::start(1), disk::start());
        let mut fixture = Fixture::connect();
        let first = fixture.assign("nas").unwrap().revision;
        let second = fixture.assign("cam").unwrap().revision;
        fixture.session.link.leave();
        let last = fixture.next_offer().unwrap().revision;
        assert_eq!([first.counter, second.counter, last.counter], [2, 3, 4]);

        fixture.send(Message::Applied(second));
        assert!(!fixture.session.link.is_stopped());
        fixture.send(Message::Applied(last));
        assert!(fixture.session.link.is_stopped());
    }

    #[test]
    fn an_edit_that_is_undone_in_flight_is_undone_on_the_agent() {
        let (_time, _disk) = (time::start(1), disk::start());
        let mut fixture = Fixture::connect();
        let original = fixture.assign("nas").unwrap().revision;
        fixture.send(Message::Applied(original.clone()));
        let edit = fixture.assign("cam").unwrap().revision;
        assert_eq!(fixture.assign("nas"), None);

        fixture.send(Message::Applied(edit));
        let undo = fixture.next_offer().unwrap().revision;
        assert_eq!(undo.hash, original.hash);
        fixture.send(Message::Applied(undo));
        assert_eq!(fixture.next_offer(), None);
        assert!(!fixture.session.link.shown().pending);
    }

    #[test]
    fn only_an_overtaken_offer_is_repeated_at_once() {
        for (is_own, behind, is_repeated) in [(true, 0, true), (true, 1, false), (false, 0, false)]
        {
            let (_time, _disk) = (time::start(1), disk::start());
            let mut fixture = Fixture::connect();
            let offered = fixture.assign("nas").unwrap().revision;
            let current = Some(Revision {
                owner: if is_own { offered.owner } else { Id(9) },
                counter: offered.counter - behind,
                hash: ContentHash(1),
                ..offered.clone()
            });
            fixture.send(Message::Rejected {
                hash: offered.hash,
                problems: vec!["no".into()],
                current,
            });

            let counter = fixture.next_offer().map(|offer| offer.revision.counter);
            assert_eq!(counter, is_repeated.then_some(offered.counter + 1));
            assert_eq!(fixture.session.link.shown().rejected.is_none(), is_repeated);
        }
    }
}
