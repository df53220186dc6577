//! Sends an agent its configuration: offers it until the agent has applied it.

use std::sync::Arc;

use super::{FOR_EVER, Inner, LEAVE_WITHIN, Link, STACK_BYTES, lock, next_beat, only_reads};
use crate::model::config;
use crate::model::{ContentHash, Mono, Revision};
use crate::net::link::protocol::{self, Message, Offer};
use crate::sys::clock;
use crate::sys::threads;

impl Link {
    /// Sets the agent's configuration. A new one is offered when the agent is connected.
    pub fn want(&self, text: &str) {
        let hash = protocol::content_hash(text);
        let reads_only = self.keys_now().is_some_and(|keys| only_reads(keys.first()));
        let mut inner = lock(&self.inner);
        inner.reads_only = reads_only;
        inner.older = for_older(text).map(|older| (protocol::content_hash(&older), older));
        let wanted = inner.wanted.replace((hash, text.to_string()));
        if wanted.is_none_or(|(known, _)| known != hash) {
            inner.shown.rejected = None;
            inner.offer_at = Mono(0);
        }
        drop(inner);
        self.bell.ring();
        self.publish();
    }

    /// Ends the link of an agent that left the fleet. A connected one gets an empty configuration
    /// first, so that it stops probing. Whatever else it sends from now on is ignored.
    pub fn leave(self: &Arc<Link>) {
        let mut inner = lock(&self.inner);
        if inner.is_leaving || self.is_stopped() {
            return;
        }
        let is_leaving = inner.shown.connected && !inner.reads_only;
        inner.is_leaving = is_leaving;
        // The old configuration is not offered any more.
        (inner.wanted, inner.older) = (None, None);
        drop(inner);
        if !is_leaving {
            return self.end_after_leaving("it is not connected, and goes on probing");
        }
        self.want(&config::agent_config_json(&[]));
        // The link's own threads may wait for an agent that neither reads nor sends.
        let (link, until) = (Arc::clone(self), clock::mono().after(LEAVE_WITHIN));
        let end = move || {
            link.wait_for(until, |_| None::<()>);
            link.cut("it left the fleet");
        };
        if threads::start("leave", STACK_BYTES, end).is_err() {
            self.cut("it left the fleet");
        }
    }

    /// Ends the link, and reports whether the agent still probes.
    pub(super) fn end_after_leaving(&self, how: &str) {
        self.stop();
        let (names, now) = (&self.manager.fleet().edits.names, self.manager.now());
        if !names.has_forgotten(&self.name, now) {
            self.manager.notice(format!("agent {} was removed from the fleet: {how}", self.name));
        }
    }

    /// The lines to send now: messages that wait, and the configuration and a beat if they are due.
    pub(super) fn to_say(&self, beat_at: &mut Mono) -> String {
        let is_due = clock::mono() >= *beat_at;
        let beat = is_due.then(|| Message::Beat { at: self.manager.now(), status: None });
        if is_due {
            *beat_at = next_beat();
        }
        let mut inner = lock(&self.inner);
        let messages = inner.outbox.drain(..).chain(beat);
        let lines = messages.map(|message| message.line()).collect::<String>();
        lines + &self.offer_if_due(&mut inner).unwrap_or_default()
    }

    fn offer_if_due(&self, inner: &mut Inner) -> Option<String> {
        let (hash, text) = inner.offered()?;
        let applied = inner.applied.as_ref();
        let is_due = inner.shown.connected
            && !inner.reads_only
            && clock::mono() >= inner.offer_at
            && (inner.is_leaving || applied.is_none_or(|applied| applied.hash != *hash));
        if !is_due {
            return None;
        }
        let revision = Revision {
            owner: self.manager.identity.id,
            owner_name: self.manager.options.name.clone(),
            // The agent takes only what is newer than what it has.
            counter: applied.map_or(1, |applied| applied.counter + 1).min(protocol::COUNTER_MAX),
            hash: *hash,
        };
        let take_over = self.manager.options.take_over;
        let offer = Offer::messages(&revision, take_over, inner.is_leaving, text);
        let lines = offer.map(|message| message.line()).collect();
        inner.offer_at = FOR_EVER;
        Some(lines)
    }
}

impl Inner {
    /// The configuration for this agent. An older one would refuse a word that it does not know.
    pub(super) fn offered(&self) -> Option<&(ContentHash, String)> {
        self.older.as_ref().filter(|_| !self.verifies).or(self.wanted.as_ref())
    }
}

/// A configuration for agents that don't know the word "trusted", if it has that. In a string, quotes are
/// escaped, so nothing else is replaced.
fn for_older(text: &str) -> Option<String> {
    let older = text.replace(r#""cert":"trusted""#, r#""cert":"required""#);
    (older != text).then_some(older)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agents_of_earlier_releases_get_a_word_that_they_know() {
        let config = |text: &str| (protocol::content_hash(text), text.to_string());
        let text = r#"[{"tls":"h","cert":"trusted"},{"send":"\"cert\":\"trusted\""}]"#;
        let older = r#"[{"tls":"h","cert":"required"},{"send":"\"cert\":\"trusted\""}]"#;
        assert_eq!(for_older(text).as_deref(), Some(older));
        assert_eq!(for_older(older), None);
        let mut inner = Inner { wanted: Some(config(text)), ..Inner::default() };
        assert_eq!(inner.offered(), Some(&config(text)));
        inner.older = Some(config(older));
        assert_eq!(inner.offered(), Some(&config(older)));
        inner.verifies = true;
        assert_eq!(inner.offered(), Some(&config(text)));
    }
}
