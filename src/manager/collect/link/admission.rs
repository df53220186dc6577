//! Verifies that a connection comes from the expected agent, based on the peer's key, agent ID and
//! process instance, and that its release is supported.

use super::*;
use crate::manager::store::invitations;

/// Why the connection of a revoked agent was ended or refused.
pub(super) const REVOKED: &str = "its key was revoked";

/// How long one process must keep another out to count as a clone. The session of a process that
/// has been restarted times out sooner.
const CLONED_AFTER: Duration = Duration::from_secs(2 * IDLE_TIMEOUT_S);
/// How long a clone must stay away to count as gone. It would retry many times within that time.
const CLONE_GONE_AFTER: Duration = Duration::from_mins(3);

/// A series of refusals in favour of the same process.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rivalry {
    /// The instance that is connected, or `None` if nobody has been refused yet.
    holder: Option<Id>,
    since: Mono,
    latest: Mono,
}

impl Rivalry {
    /// Returns the series that includes a refusal in favour of `holder` at `now`.
    fn after_refusal(previous: Option<Rivalry>, holder: Id, now: Mono) -> Rivalry {
        let holder = Some(holder);
        let ongoing =
            previous.filter(|it| it.holder == holder && now.since(it.latest) < CLONED_AFTER);
        Rivalry { holder, since: ongoing.map_or(now, |it| it.since), latest: now }
    }

    fn proves_clone(self) -> bool {
        self.latest.since(self.since) >= CLONED_AFTER
    }
}

impl Link {
    /// Rereads the key file and returns its keys that are not revoked, or `None` if no key file is
    /// configured for this agent.
    pub fn current_keys(&self) -> Option<Vec<Key>> {
        let (mut keys, notice) = self.key_file.as_ref()?.reread();
        if let Some(notice) = notice {
            self.manager.notice(format!("agent {}: {notice}", self.name));
        }
        match invitations::revoked_keys(self.manager.data(), &self.name) {
            Ok(revoked) => keys.retain(|key| !revoked.contains(&key.id())),
            Err(error) => {
                let name = &self.name;
                self.manager.report_failure(format!("agent {name} is refused until its list of revoked keys is repaired or deleted: {error}"));
                keys.clear();
            }
        }
        Some(keys)
    }

    fn revoked_keys(&self) -> Vec<KeyId> {
        invitations::revoked_keys(self.manager.data(), &self.name).unwrap_or_default()
    }

    /// Ends the current session if the key that authenticated it has been removed from the key
    /// file, and records whether the agent has only revoked keys.
    pub fn check_key(&self) {
        let session_key = self.with(|inner| inner.session.as_ref().map(|session| session.key));
        let keys = self.current_keys().unwrap_or_default();
        // An agent that is leaving must still receive its empty configuration.
        if session_key.flatten().is_some_and(|id| keys.iter().all(|key| key.id() != id))
            && !self.is_leaving()
        {
            self.end_session("its key was removed");
        }

        let needs_no_key = session_key == Some(None);
        let is_revoked = keys.is_empty() && !needs_no_key && !self.revoked_keys().is_empty();
        if self.with(|inner| std::mem::replace(&mut inner.shown.is_revoked, is_revoked))
            != is_revoked
        {
            // The link may have stopped, while its agent is still in the fleet.
            self.publish_even_if_stopped();
        }
    }

    /// Updates whether the agent has a clone. A verdict from before the manager's start stands until
    /// the clone has had time to connect again.
    pub fn check_clone(&self) {
        let now = clock::mono();
        let mut inner = lock(&self.inner);
        let was_cloned = inner.state.is_cloned;
        let rivalry =
            *inner.rivalry.get_or_insert(Rivalry { holder: None, since: now, latest: now });
        inner.state.is_cloned =
            (was_cloned || rivalry.proves_clone()) && now.since(rivalry.latest) < CLONE_GONE_AFTER;
        if inner.state.is_cloned != was_cloned {
            inner.unsaved = true;
            inner.is_save_due = true;
            drop(inner);
            self.publish();
        }
    }

    /// Refuses an agent that is too old, once it has sent a keepalive. That is a contact, so
    /// the agent then counts as outdated instead of away.
    ///
    /// The agent gets no `bye`, after which it might forget this manager and delete its records.
    pub(super) fn check_release(&self, now: Wall) -> Result<()> {
        let inner = &mut *lock(&self.inner);
        let release = inner.session.as_ref().and_then(|session| session.release);
        inner.shown.version = release.filter(|release| *release != Release::current());
        if release >= Some(Release::OLDEST_PEER) {
            return Ok(());
        }
        if !std::mem::replace(&mut inner.shown.is_outdated, true) {
            inner.shown.since = now;
            inner.state.record_reconnect(now);
            inner.is_save_due = true;
        }
        inner.shown.last_seen = Some(now);
        inner.refused_at = clock::mono();
        Err(Error::new(format!("it is older than {}", Release::OLDEST_PEER)))
    }

    /// Lets an outdated agent count as away once it has stopped trying to connect.
    pub fn check_outdated(&self) {
        let mut inner = lock(&self.inner);
        if inner.shown.is_outdated && clock::mono().since(inner.refused_at) >= board::AWAY_AFTER {
            let now = self.manager.now();
            let last_seen = inner.shown.last_seen.unwrap_or(now);
            let reason = inner.shown.last_error.clone();
            inner.state.record_disconnect(last_seen, now, &reason);
            inner.shown.is_outdated = false;
            inner.shown.since = now;
            inner.is_save_due = true;
            drop(inner);
            self.publish();
        }
    }

    /// Refuses a connection if a different process is already connected as the same agent.
    pub fn check_instance(&self, theirs: &Hello) -> std::result::Result<(), Refusal> {
        let mut inner = lock(&self.inner);
        let Some(session) = &inner.session else { return Ok(()) };
        let idle = clock::mono().since(session.last_keepalive);
        if session.instance != theirs.instance && idle.as_secs() < IDLE_TIMEOUT_S {
            let rivalry = Rivalry::after_refusal(inner.rivalry, session.instance, clock::mono());
            inner.rivalry = Some(rivalry);
            return Err(Refusal::with_reply("another process of that name is connected".into()));
        }
        Ok(())
    }

    /// Selects the key whose ID the agent sent in its `open` message.
    pub fn select_key(&self, theirs: &Open) -> std::result::Result<Option<Key>, Refusal> {
        if theirs.key.is_some_and(|id| self.revoked_keys().contains(&id)) {
            return Err(Refusal::unauthenticated(REVOKED));
        }
        let keys = self.current_keys();
        match handshake::select_key(keys.as_deref(), theirs) {
            // Leave the key ID out of the error, because it comes from an unauthenticated peer and
            // must not be logged.
            Err(_) if keys.is_some() && theirs.key.is_some() => {
                Err(Refusal::unauthenticated("its key is unknown"))
            }
            picked => picked,
        }
    }

    /// Fails if another agent in the fleet already has this ID, because one agent under two names
    /// would be counted twice.
    ///
    /// Also fails if the agent changes its ID too often. Each new ID gets its own history, so an
    /// attacker with a stolen key could otherwise create any number of histories.
    pub(super) fn check_id(&self, id: Id, key: Option<&Key>) -> Result<()> {
        let other = self.manager.board().agent_name_by_id(id).cloned();
        if let Some(other) = other.filter(|other| *other != self.name) {
            return Err(Error::new(format!(
                "agent {other} has the same id, {id}: one agent under two names, or a copied data directory; remove one name, or delete the copy"
            )));
        }
        let mut inner = lock(&self.inner);
        if key.is_none() || inner.state.id.is_none_or(|saved_id| saved_id == id) {
            return Ok(());
        }
        let now = clock::mono();
        if inner.new_id_at.is_some_and(|at| now.since(at) < ID_CHANGE_INTERVAL_MIN) {
            return Err(Error::new("its id has changed twice within 5m"));
        }
        inner.new_id_at = Some(now);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_process_that_keeps_another_out_for_a_minute_has_a_clone() {
        for (refusals, expected) in [
            (&[(1, 0), (1, 20), (1, 40), (1, 60)][..], true),
            // After a power cut, the old session lasts until it times out.
            (&[(1, 0), (1, 10), (1, 29)], false),
            (&[(1, 0), (1, 29), (2, 50), (2, 79)], false),
            (&[(1, 0), (1, 3_600)], false),
        ] {
            let mut rivalry = None;
            for &(holder, second) in refusals {
                let now = Mono(0).after(Duration::from_secs(second));
                rivalry = Some(Rivalry::after_refusal(rivalry, Id(holder), now));
            }
            assert_eq!(rivalry.unwrap().proves_clone(), expected, "{refusals:?}");
        }
    }
}
