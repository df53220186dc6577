//! Who may connect as an agent: keys, ids and processes.

use super::*;

impl Link {
    /// The keys of the link as they are now; `None` when it is to have none.
    pub fn keys_now(&self) -> Option<Vec<Key>> {
        let (keys, notice) = self.key_file.as_ref()?.reread();
        if let Some(notice) = notice {
            self.manager.notice(format!("agent {}: {notice}", self.name));
        }
        Some(keys)
    }

    /// Ends the session if its key was removed from the key file.
    pub fn check_key(&self) {
        let used = lock(&self.inner).session.as_ref().and_then(|live| live.key);
        let is_gone = |keys: Vec<Key>| used.is_some_and(|id| keys.iter().all(|key| key.id() != id));
        if self.keys_now().is_some_and(is_gone) {
            self.cut("its key was removed");
        }
    }

    /// Refuses a connection while another process of the same agent is connected.
    pub fn check_instance(&self, theirs: &Hello) -> std::result::Result<(), Refusal> {
        let is_other = |live: &Live| {
            let silence = clock::mono().since(live.heard);
            live.instance != theirs.instance && silence.as_secs() < SILENCE_MAX_S
        };
        if lock(&self.inner).session.as_ref().is_some_and(is_other) {
            return Err(Refusal::explained(
                "another process of that name is connected".to_string(),
            ));
        }
        Ok(())
    }

    /// The key that an agent uses for its connection.
    pub fn pick(&self, theirs: &Open) -> std::result::Result<Option<Key>, Refusal> {
        let keys = self.keys_now();
        match handshake::pick(keys.as_deref(), theirs) {
            // The key's id comes from a stranger, so it is not logged.
            Err(_) if keys.is_some() && theirs.key.is_some() => {
                Err(Refusal::unauthentic("its key is not known here"))
            }
            picked => picked,
        }
    }

    /// Refuses an id that another agent of the fleet has, as one agent under two names would count
    /// twice. Each new id gets a history of its own, so there is a limit for whoever has stolen a key.
    pub(super) fn check_id(&self, id: Id, key: Option<&Key>) -> Result<()> {
        let other = self.manager.board().agent_with(id).cloned();
        if let Some(other) = other.filter(|other| *other != self.name) {
            return Err(Error::new(format!(
                "agent {other} has the same id, {id}: one agent under two names, or a copied data directory"
            )));
        }
        let mut inner = lock(&self.inner);
        if key.is_none() || inner.state.id.is_none_or(|known| known == id) {
            return Ok(());
        }
        let now = clock::mono();
        if inner.new_id_at.is_some_and(|at| now.since(at) < NEW_ID_EVERY) {
            return Err(Error::new("its id has changed twice within 5m"));
        }
        inner.new_id_at = Some(now);
        Ok(())
    }
}
