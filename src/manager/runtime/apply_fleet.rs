//! Applies a fleet atomically: every step that can fail happens before anything is changed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use super::{Core, lock};
use crate::base::error::{Error, Result};
use crate::fleet::{Contact, Fleet, FleetAgent};
use crate::manager::board::{Board, Replay, StoredAgent};
use crate::manager::collect::link::Link;
use crate::manager::fleet_file;
use crate::manager::store::agent_state::AgentState;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::{invitations, replay};
use crate::model::maintenance::Span;
use crate::model::{Id, Name, Wall};
use crate::sys::files::{self, KeyFile};

type Links = BTreeMap<Name, Arc<Link>>;

fn stored_agent(link: &Link, lookback: Duration, now: Wall) -> StoredAgent {
    let state = link.state();
    StoredAgent {
        name: link.name.clone(),
        replay_from: state.resume_at(now).before(lookback),
        last_contact: state.last_contact(),
        was_away: link.has_open_absence(),
        verdicts: state.verdicts,
        rows: state.rows,
        saved_at: state.saved,
    }
}

/// Passes the stored records of the agent of `link` to `apply`, starting at the time `from`.
fn read_history(
    link: &Link,
    from: Wall,
    histories: &[(Name, Id, PathBuf)],
    apply: &mut Replay<'_>,
) -> Result<()> {
    let state = link.state();
    for (_, id, dir) in histories.iter().filter(|(name, ..)| *name == link.name) {
        let clocks = Clocks::in_run_order(&state, *id);
        replay::replay_period(dir, &clocks, Span::starting_at(from), |epoch, record| {
            apply(epoch, record, &|at| clocks.manager_time(epoch, record.seq, at));
            link.advance_board_cursor(epoch, record.seq);
        })?;
    }
    Ok(())
}

impl Core {
    /// Applies `fleet` to the board, the agents, the exports and the receivers. The caller must
    /// hold the lock on [`Core::file`].
    pub(super) fn apply(self: &Arc<Core>, fleet: Fleet) -> Result<()> {
        self.apply_from(fleet, None)
    }

    /// Like [`Core::apply`]. `path` is the file from which `fleet` has just been read, if any.
    pub(super) fn apply_from(
        self: &Arc<Core>,
        mut fleet: Fleet,
        path: Option<&Path>,
    ) -> Result<()> {
        fleet.set_invited(|agent| invitations::is_invited(self.data(), agent));
        let withdrawals = self.assign_targets(&mut fleet);
        fleet.update_catalogue(self.now());
        let links = self.links_for(&fleet)?;

        // Nothing can fail from here on.
        let evaluation = lock(&self.evaluation);
        self.replace_links(&fleet, &links);
        self.apply_renames(&fleet.catalogue);
        self.assign_heartbeat_secrets(&fleet, path);

        // Make the fleet the current one first, so that any thread started for it sees it.
        self.set_fleet(fleet);
        let fleet = self.fleet();
        self.configure_workers(&fleet, &links);
        withdrawals.into_iter().for_each(|line| self.notice(line));
        self.evaluate_now(&evaluation);
        Ok(())
    }

    /// Applies a change of the silences at once, instead of in the next round.
    pub fn apply_silences(&self) {
        self.evaluate_now(&lock(&self.evaluation));
    }

    /// Evaluates the targets, so that the next query already sees their states.
    fn evaluate_now(&self, _evaluation: &MutexGuard<'_, ()>) {
        let fleet = self.fleet();
        let silences = self.silences();
        let now = self.now();
        self.board().settle(now, &silences.muted(&fleet, now));
        self.notifier.notify();
    }

    /// Configures the agents, the exports and the receivers.
    fn configure_workers(self: &Arc<Core>, fleet: &Fleet, links: &Links) {
        let targets_by_agent = fleet.targets_by_agent();
        for agent in &fleet.agents {
            let Some(link) = links.get(&agent.name) else { continue };
            let targets = &targets_by_agent[&agent.name];
            link.set_targets(self.configuration_of(fleet, targets));
            let slow_limits = targets.iter().filter_map(|target| {
                fleet.rules_of(target).slow.map(|limit| (target.name.clone(), limit))
            });
            link.set_thresholds(agent, slow_limits.collect());
        }
        for outcome in
            [self.receivers.set_rules(self, fleet), self.exports.set_rules(self, &fleet.export)]
        {
            for notice in outcome.unwrap_or_else(|error| vec![error.to_string()]) {
                self.notice(notice);
            }
        }
    }

    /// Runs `change`, which modifies agent keys or invitations, and then reapplies the fleet so
    /// that a newly joined agent becomes active. Calls are serialized.
    pub fn change_keys<T>(self: &Arc<Core>, change: impl FnOnce() -> Result<T>) -> Result<T> {
        let _file = lock(&self.file);
        let result = change()?;
        self.apply(Fleet::clone(&self.fleet()))?;
        Ok(result)
    }

    /// Returns a link (connection handler) for each agent in the fleet, reusing existing ones. A
    /// new link is idle until its agent's configuration is set.
    fn links_for(self: &Arc<Core>, fleet: &Fleet) -> Result<Links> {
        let existing = lock(&self.links).clone();
        let mut links = Links::new();
        for agent in &fleet.agents {
            let link = self.link_for(fleet, agent).inspect_err(|_| {
                // Stop the connection handlers that this call has already started.
                links_not_in(&links, &existing).for_each(|link| link.stop());
            })?;
            links.insert(agent.name.clone(), link);
        }
        Ok(links)
    }

    /// Returns the existing connection handler if the agent's address and key file are unchanged,
    /// and otherwise starts a new one.
    fn link_for(self: &Arc<Core>, fleet: &Fleet, agent: &FleetAgent) -> Result<Arc<Link>> {
        let name = &agent.name;
        if let Some(notice) = invitations::replace_damaged_key(self.data(), agent)? {
            self.notice(notice);
        }
        let key_file = invitations::open_keys(self.data(), fleet, agent)?;

        let state = match self.link_named(name) {
            Some(link) if is_reusable(&link, agent, key_file.as_ref()) => return Ok(link),
            Some(link) => link.state(),
            None => AgentState::load_own(self.data(), name)?.unwrap_or_default(),
        };
        Link::start(self, name.clone(), agent.contact.clone(), key_file, state)
    }

    /// Installs the new agent connection handlers, applies `fleet` to the board, and stops the handlers
    /// that are no longer needed. A removed agent is told to stop probing.
    fn replace_links(&self, fleet: &Fleet, links: &Links) {
        let previous = std::mem::replace(&mut *lock(&self.links), links.clone());
        let now = self.now();
        let lookback = fleet.lookback();
        let added = links.values().filter(|link| !previous.contains_key(&link.name));
        let stored = Vec::from_iter(added.map(|link| stored_agent(link, lookback, now)));
        let histories = replay::histories(self.data());
        let read = |agent: &StoredAgent, apply: &mut Replay<'_>| {
            let histories = histories.as_ref().map_err(Error::clone)?;
            read_history(&links[&agent.name], agent.replay_from, histories, apply)
        };
        for notice in Board::resume(&|| self.board(), fleet, &stored, &read, now) {
            self.notice(notice);
        }

        for link in links_not_in(&previous, links) {
            // Treat the agent as renamed rather than removed if the new fleet has an agent at the
            // same address.
            let is_renamed = link.contact != Contact::DialsIn
                && links.values().any(|other| other.contact == link.contact);
            if is_renamed || links.contains_key(&link.name) { link.stop() } else { link.leave() }
        }
    }

    /// Drops the recorded fleet changes that only affect times before `horizon`.
    pub fn prune_catalogue(self: &Arc<Core>, horizon: Wall) -> Result<()> {
        let _file = lock(&self.file);
        let fleet = self.fleet();
        let Some(pruned) = fleet.catalogue.pruned(horizon, self.now()) else { return Ok(()) };
        self.apply(Fleet { catalogue: Arc::new(pruned), ..Fleet::clone(&fleet) })
    }

    /// Reloads the fleet file immediately if it has changed, and returns any load error.
    pub fn reload_now(self: &Arc<Core>) -> Result<()> {
        self.reload_if_changed();
        self.load_error().map_or(Ok(()), Err)
    }

    /// Loads the fleet file at startup. If it is invalid, for example after a power cut, the last
    /// version that loaded successfully is used instead.
    ///
    /// # Errors
    ///
    /// Fails if the file doesn't exist, or if it is invalid and there is no usable earlier version.
    pub fn load_at_startup(self: &Arc<Core>, path: &Path) -> Result<()> {
        let _loading = lock(&self.loading);
        let Err(error) = self.read_and_apply(path) else {
            fleet_file::update_missing_marker(self.data(), path);
            return Ok(());
        };
        let last = fleet_file::load_copy(self.data(), path, self.options.key_rule, self.now());
        let Some(fleet) = last.filter(|_| files::exists(path)) else { return Err(error) };

        // Record the rejection before the receivers start, or they would report that it is over.
        let now = self.now();
        lock(&self.load_status).update(Some(error.clone()), now);
        let mut file = lock(&self.file);
        if self.apply_from(fleet, Some(path)).is_err() {
            lock(&self.load_status).update(None, now);
            return Err(error);
        }
        file.path = Some(path.to_path_buf());
        self.log_rejection(&path.display().to_string(), &error);
        Ok(())
    }

    /// Reloads the fleet file if it has changed. A failed load is always retried, because the cause
    /// may be in a file that the fleet file refers to.
    pub(super) fn reload_if_changed(self: &Arc<Core>) {
        // Reload the fleet file if the system clock was stepped, in either direction, and the
        // recorded time of a fleet edit is now wrong. Reloading corrects that time.
        if self.is_file_pending() || self.fleet().catalogue.is_misdated(self.now()) {
            // The error has been logged and recorded.
            let _ = self.reload();
        }
    }

    /// Returns whether the fleet file has changed since it was applied, or was rejected.
    fn is_file_pending(&self) -> bool {
        let file = lock(&self.file);
        let has_changed = file.path.as_ref().is_some_and(|path| files::stamp(path) != file.stamp);
        has_changed || self.load_error().is_some()
    }

    /// Applies the fleet file, even if its size and modification time are unchanged. Does nothing
    /// if no file has been loaded yet.
    ///
    /// # Errors
    ///
    /// Fails like [`Core::load`], and records that the file is rejected.
    pub fn reload(self: &Arc<Core>) -> Result<()> {
        let _loading = lock(&self.loading);
        let Some(path) = self.fleet_path() else { return Ok(()) };
        let was_pending = self.is_file_pending();
        let changed = format!("{} changed on disk", path.display());
        let outcome = self.read_and_apply(&path);
        fleet_file::update_missing_marker(self.data(), &path);
        match &outcome {
            Ok(()) if was_pending => self.notice(format!("{changed}: loaded")),
            Ok(()) => {}
            Err(error) => {
                let now = self.now();
                let is_new = lock(&self.load_status).update(Some(error.clone()), now);
                if is_new {
                    self.log_rejection(&changed, error);
                }
            }
        }
        outcome
    }

    fn log_rejection(&self, subject: &str, error: &Error) {
        self.notice(format!("{subject}: not loaded; the previous configuration stays active"));
        self.notice_lines(error);
    }

    /// Logs each line of `error` as a notice.
    pub fn notice_lines(&self, error: &Error) {
        error.to_string().lines().for_each(|line| self.notice(line.to_string()));
    }
}

/// Returns whether `link` can be reused for `agent`: it is not shutting down, and the agent's
/// address and key file are unchanged.
fn is_reusable(link: &Link, agent: &FleetAgent, key_file: Option<&KeyFile>) -> bool {
    let has_same_key_file =
        link.key_file.as_ref().map(|file| &file.path) == key_file.map(|file| &file.path);
    link.contact == agent.contact && has_same_key_file && !link.is_leaving()
}

/// Returns the links in `links` that are not in `others`, comparing by identity.
fn links_not_in<'l>(links: &'l Links, others: &'l Links) -> impl Iterator<Item = &'l Arc<Link>> {
    links
        .values()
        .filter(|link| !others.get(&link.name).is_some_and(|other| Arc::ptr_eq(other, link)))
}
