//! Keeps an agent that joins from another network away from the fleet's private targets.
//!
//! At 192.168.1.1 it would find its own router, and its results would outvote a real failure.

use std::sync::Arc;

use super::Core;
use crate::base::error::{Error, Result};
use crate::base::text::format_list;
use crate::manager::board::{Origin, ProbedFrom};
use crate::manager::fleet_file;
use crate::manager::pins::{self, Pin};
use crate::model::Name;
use crate::model::config::KeyRule;

/// Maximum number of targets or agents that a message lists by name.
const NAMED_MAX: usize = 10;

impl Core {
    /// Pins the private and loopback targets that are up to the agents that reach them, if the new
    /// `agent` is in another network. Call this before the agent becomes active.
    ///
    /// # Errors
    ///
    /// Fails if the pins are needed but can't take effect. The details are logged rather than
    /// returned, because the new agent must not learn about other sites.
    pub(super) fn pin_private_targets(
        self: &Arc<Core>,
        agent: &Name,
        origin: Origin,
    ) -> Result<()> {
        let Some(path) = self.fleet_path() else { return Ok(()) };
        let fleet = self.fleet();
        let mut names = Vec::new();
        let mut pins = Vec::new();
        let found = self.board().targets_to_pin(origin);
        for ProbedFrom { target, agents } in found {
            if let Some(entry) = fleet.target(&target).filter(|entry| entry.probers().is_none()) {
                pins.push(Pin::new(entry, agents));
                names.push(target);
            }
        }
        if pins.is_empty() {
            return Ok(());
        }

        let written =
            fleet_file::change(&path, KeyRule::Waived, |fleet| Ok(pins::apply(&pins, fleet)));
        let (saved, outcome) = match written {
            Ok(_) => (Ok(()), format!("\"agents\" was added to them in {}", path.display())),
            Err(error) if fleet_file::read(&path).is_err() => (Err(error), String::new()),
            Err(error) => (
                pins::save(self.data(), &pins),
                format!("this is saved in the data directory instead of the fleet file ({error})"),
            ),
        };
        if let Err(error) = saved.and_then(|()| self.load(&path)) {
            self.report_failure(format!("agent {agent} cannot join: {error}"));
            return Err(Error::new(
                "the manager cannot update its configuration: see its log, then join again",
            ));
        }
        self.notice(format!(
            "agent {agent} is in another network, so these targets with private addresses stay \
             with the agents that reach them: {}; {outcome}",
            format_list(&names, NAMED_MAX)
        ));
        Ok(())
    }

    /// Returns a line for each private address that is probed from different networks, and one for
    /// the pins that are missing from the fleet file.
    pub(crate) fn private_address_warnings(&self) -> Vec<String> {
        let fleet = self.fleet();
        let ambiguous = self.board().ambiguous_targets();
        let mut lines = Vec::new();
        for ProbedFrom { target, agents } in ambiguous.iter().take(NAMED_MAX) {
            let Some(entry) = fleet.target(target) else { continue };
            lines.push(format!(
                "{target}: the private address {} is probed from different networks ({}), where it \
                 may be a different device; set the target's \"agents\"",
                entry.address.host,
                format_list(agents, NAMED_MAX)
            ));
        }
        if ambiguous.len() > NAMED_MAX {
            lines.push(format!("the same applies to {} more", ambiguous.len() - NAMED_MAX));
        }
        lines.extend(self.unwritten_pins_warning());
        lines
    }

    fn unwritten_pins_warning(&self) -> Option<String> {
        if !pins::are_saved(self.data()) {
            return None;
        }
        let path = self.fleet_path()?;
        let pinned = pins::apply_saved(self.data(), fleet_file::read_bytes(&path).ok()?).targets;
        let fleet = self.fleet();
        let mut texts = Vec::new();
        for target in pinned.iter().filter_map(|name| fleet.target(name)) {
            let agents = target.probers().unwrap_or_default();
            texts.push(format!("{} ({})", target.name, format_list(agents, NAMED_MAX)));
        }
        if texts.is_empty() {
            return None;
        }
        Some(format!(
            "the manager could not write {}, so only its data directory pins these targets to their \
             agents: {}; set their \"agents\" in that file",
            path.display(),
            format_list(&texts, NAMED_MAX)
        ))
    }
}
