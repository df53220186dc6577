//! Prevents an agent that joins from another network from probing targets with private addresses.
//!
//! For example, if such an agent probed 192.168.1.1, it would reach its own router, and its
//! successful probes could mask a real failure.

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
    /// Prevents a new `agent` in another network from probing private and loopback addresses. Each
    /// target that has such an address and is up is restricted ("pinned") to the agents that
    /// already reach it. Call this before the agent becomes active.
    ///
    /// # Errors
    ///
    /// Fails if targets must be pinned but the change can't be saved or loaded. The details are
    /// logged rather than returned, because they could reveal other sites to the new agent.
    pub(super) fn pin_private_targets(
        self: &Arc<Core>,
        agent: &Name,
        origin: Origin,
    ) -> Result<()> {
        let Some(path) = self.fleet_path() else { return Ok(()) };
        let fleet = self.fleet();
        let mut names = Vec::new();
        let mut pins = Vec::new();
        let candidates = self.board().targets_to_pin(origin);
        for ProbedFrom { target, agents } in candidates {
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
            // If the fleet file can't be updated, save the pins (the targets' agent restrictions)
            // in the data directory instead. That only works if the fleet file is valid, because it
            // must be reloaded to apply the pins.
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

    /// Returns a warning for each target whose private address is probed from several networks,
    /// because the address may belong to a different device in each network.
    ///
    /// The manager avoids this problem by restricting such targets to the agents that can reach
    /// them. If it could not save those restrictions in the fleet file, the result includes a
    /// warning about that too.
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

    /// Returns a warning that lists the targets whose restriction to certain agents is saved only
    /// in the data directory, and not in the fleet file. Returns `None` if there are none.
    fn unwritten_pins_warning(&self) -> Option<String> {
        let pins = pins::read(self.data());
        if pins.is_empty() {
            return None;
        }
        let path = self.fleet_path()?;
        let pinned = pins::apply_to_text(&pins, fleet_file::read_bytes(&path).ok()?).targets;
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::manager::shared::ManagerOptions;
    use crate::manager::silences::Muted;
    use crate::manager::store::invitations;
    use crate::manager::store::replay::tests::made::{NOW, name, result};
    use crate::model::Epoch;
    use crate::model::config::Fleet;
    use crate::model::record::Record;
    use crate::sys::clock::simulated as time;

    const FLEET: &str = r#"{"agents":[{"name":"attic","dials_in":true},{"name":"cottage","dials_in":true}],
        "targets":["router 192.168.1.1:80","www 203.0.113.1:80"]}"#;

    /// Starts a manager whose agent `attic` reaches both targets, and which has invited `cottage`.
    fn manager(data: &Path, path: &Path) -> Arc<Core> {
        time::set_wall_at_zero(NOW.0 as i64);
        let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
        invitations::invite(data, &name("cottage"), false).unwrap();
        std::fs::write(path, FLEET).unwrap();
        core.load(path).unwrap();
        let now = core.now();
        for (seq, target) in [(1, "router"), (2, "www")] {
            let record = Record { seq, at: now, body: result(target, now, true) };
            core.board().record(&name("attic"), Epoch(1), &record, |at| at, now);
        }
        core.board().settle(now, &Muted::never());
        core
    }

    fn join_from(core: &Arc<Core>, address: &str) -> Result<()> {
        let origin = Origin::new(address.parse().unwrap(), [192, 168, 1, 5].into(), None);
        core.pin_private_targets(&name("cottage"), origin)
    }

    fn probers(fleet: &Fleet) -> Vec<Option<String>> {
        fleet.targets.iter().map(|target| Some(target.probers()?.join(" "))).collect()
    }

    #[test]
    fn pins_are_written_to_the_fleet_file_and_announced() {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("fleet.json");
        let core = manager(dir.path(), &path);
        join_from(&core, "192.168.1.6").unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), FLEET);

        join_from(&core, "198.51.100.2").unwrap();
        let expected = [Some("attic".to_string()), None];
        assert_eq!(probers(&fleet_file::read(&path).unwrap()), expected);
        assert_eq!(probers(&core.fleet()), expected);
        let notice = core.take_notices().pop().unwrap();
        assert!(notice.starts_with("agent cottage is in another network"), "{notice}");
        assert_eq!(core.private_address_warnings(), [""; 0]);
    }

    #[test]
    fn pins_apply_even_if_the_fleet_file_cannot_be_replaced() {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        // The name leaves no room for that of a temporary file, which stops even root.
        let path = dir.path().join("f".repeat(255));
        let core = manager(dir.path(), &path);
        join_from(&core, "198.51.100.2").unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), FLEET);

        core.load(&path).unwrap();
        let expected = [Some("attic".to_string()), None];
        assert_eq!(probers(&core.fleet()), expected);
        assert_eq!(probers(&invitations::load_active_fleet(dir.path(), &path).unwrap()), expected);
        let warnings = core.private_address_warnings();
        assert!(warnings[0].contains("router (attic)"), "{warnings:?}");
    }

    #[test]
    fn an_agent_cannot_join_while_the_fleet_file_is_too_broken_for_its_pins() {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("fleet.json");
        let core = manager(dir.path(), &path);
        std::fs::write(&path, "{").unwrap();
        let error = join_from(&core, "198.51.100.2").unwrap_err().to_string();
        assert!(!error.contains("fleet.json") && error.ends_with("join again"), "{error}");
    }
}
