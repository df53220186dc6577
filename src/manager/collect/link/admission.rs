//! Verifies that a connection comes from the expected agent, based on the peer's key, agent ID and
//! process instance.

use super::*;
use crate::manager::store::invitations;

/// Why the connection of a revoked agent was ended or refused.
pub(super) const REVOKED: &str = "its key was revoked";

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

    /// Refuses a connection if a different process is already connected as the same agent.
    pub fn check_instance(&self, theirs: &Hello) -> std::result::Result<(), Refusal> {
        let inner = lock(&self.inner);
        let Some(session) = &inner.session else { return Ok(()) };
        let idle = clock::mono().since(session.last_keepalive);
        if session.instance != theirs.instance && idle.as_secs() < IDLE_TIMEOUT_S {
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
                "agent {other} has the same id, {id}: one agent under two names, or a copied data directory"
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
