//! Permanently hides ("forgets") the data of removed targets, groups and agents, for
//! `remove --with-data`.

use std::slice::from_ref;
use std::sync::Arc;

use super::{Core, lock};
use crate::base::error::Result;
use crate::fleet::Fleet;
use crate::manager::fleet_file;
use crate::manager::store::agent_state::{self, AgentState};
use crate::manager::store::archive::ArchiveDir;
use crate::manager::store::matching::agent_names;
use crate::manager::store::{invitations, replay, run_log};
use crate::model::Name;
use crate::model::maintenance::Pattern;
use crate::sys::files;

impl Core {
    /// Returns whether `pattern` selects any history that `remove --with-data` could hide. This is
    /// the case if it matches a removed target, or a group that has ever contained a target.
    pub fn has_data_for(&self, pattern: &Pattern) -> bool {
        let catalogue = &self.fleet().catalogue;
        let mut removed = catalogue.targets().filter(|target| !target.is_listed());
        removed.any(|target| pattern.matches(target.label.as_str()))
            || (pattern.is_group() && catalogue.matches_any(from_ref(pattern)))
    }

    /// Permanently hides the data of the removed targets that match `patterns`. If a pattern
    /// matches a group, also hides all data that was recorded for targets while they were in that
    /// group.
    ///
    /// `names` lists the agents, groups and receivers that were removed along with the targets.
    /// Their names are hidden too, unless they are still in use. The keys of those agents are
    /// deleted, and so are their histories if no other target needs them.
    ///
    /// # Errors
    ///
    /// Fails without hiding anything if the history of fleet changes can't be saved.
    pub fn forget(self: &Arc<Core>, patterns: &[Pattern], names: &[Name]) -> Result<()> {
        let mut file = lock(&self.file);
        let mut fleet = Fleet::clone(&self.fleet());
        fleet.catalogue = Arc::new(fleet.catalogue.forgetting(patterns, names, self.now()));
        fleet_file::save_catalogue(self.data(), &fleet.catalogue)?;
        file.saved_catalogue = Some(Arc::clone(&fleet.catalogue));
        self.apply(fleet)?;
        self.save_announced();
        self.archive.work.notify();
        self.delete_agents(names)
    }

    /// Deletes the keys of the agents in `names` that have left the fleet. Also deletes each such
    /// agent's history and state, unless the history contains results for a target whose data must be kept.
    fn delete_agents(&self, names: &[Name]) -> Result<()> {
        let data = self.data();
        let catalogue = &self.fleet().catalogue;
        let removed: Vec<&Name> =
            names.iter().filter(|name| self.link_named(name).is_none()).collect();
        for name in &removed {
            invitations::revoke(data, name)?;
            invitations::address_file(data, name).remove()?;
        }
        let mut with_history = Vec::new();
        for (agent, id, dir) in replay::histories(data)? {
            if !removed.contains(&&agent) {
                continue;
            }
            let known_as = agent_names(&dir, &agent, catalogue);
            if catalogue.targets().any(|target| !catalogue.assigned(target, &known_as).is_empty()) {
                with_history.push(agent);
                continue;
            }
            *lock(&self.history(id)) = None;
            self.archive.remove_all(&ArchiveDir::new(data, id))?;
            files::remove_dir(&dir)?;
            files::remove(&run_log::path(data, id))?;
        }
        for agent in removed {
            if !with_history.contains(agent) {
                files::remove(&agent_state::path(data, agent))?;
            } else if let Some(mut state) = AgentState::load_own(data, agent)? {
                // Reading the remaining results takes the measurements of the agent's clock.
                state.rows = Default::default();
                state.save(data, agent)?;
            }
        }
        Ok(())
    }
}
