//! Restricts ("pins") targets to the agents that already reach them, so that an agent in another
//! network doesn't probe a different device at the same private address.
//!
//! Pins are normally written to the fleet file. A manager that runs as a service often can't write
//! that file, so it keeps them in `pinned.json` instead, and applies them whenever the fleet file
//! is read. A pin in `pinned.json` is ignored once the fleet file lists agents for the target.

use std::path::Path;

use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::model::config::{Fleet, FleetTarget, KeyRule, TARGETS_MAX, parse_fleet};
use crate::model::{DownWhen, Name};
use crate::sys::files::StateFile;
use crate::sys::log;

/// A rule that allows only certain agents to probe the targets at an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pin {
    /// The target's address, as written in the fleet file. Pins identify targets by address so that
    /// they still apply after a target is renamed.
    address: String,
    agents: Vec<Name>,
}

object_fields!(Pin: address, agents);

impl Pin {
    pub fn new(target: &FleetTarget, agents: Vec<Name>) -> Pin {
        Pin { address: target.full_address().to_string(), agents }
    }
}

/// Applies `pins`, each of which restricts the targets at one address to certain agents. Returns
/// the names of the changed targets. A pin is ignored if the fleet file already assigns agents to
/// the target or its group.
///
/// A target's quorum (`down_when`) is lowered if it exceeds the number of remaining agents.
pub(crate) fn apply(pins: &[Pin], fleet: &mut Fleet) -> Vec<Name> {
    let mut pinned = Vec::new();
    for target in fleet.targets.iter_mut().filter(|target| target.probers().is_none()) {
        let address = target.full_address().to_string();
        let Some(pin) = pins.iter().find(|pin| pin.address == address) else { continue };
        // Also allow any agent that uses this target as an anchor (to test its own network
        // connection).
        let agents = fleet.agents.iter().filter(|agent| {
            pin.agents.contains(&agent.name) || agent.anchors.contains(&target.name)
        });
        let agents: Vec<Name> = agents.map(|agent| agent.name.clone()).collect();
        if !agents.is_empty() {
            if let Some(DownWhen::AtLeast(quorum)) = &mut target.settings.down_when {
                *quorum = (*quorum).min(agents.len() as u32);
            }
            target.agents = Some(agents);
            pinned.push(target.name.clone());
        }
    }
    pinned
}

/// Adds `pins` to those saved in the data directory, replacing any saved pin for the same address.
/// A pin restricts which agents may probe the targets at an address.
pub(crate) fn save(data: &Path, pins: &[Pin]) -> Result<()> {
    let mut all = pins.to_vec();
    let earlier = load(data)?.into_iter();
    all.extend(earlier.filter(|old| pins.iter().all(|new| new.address != old.address)));
    all.truncate(TARGETS_MAX);
    file(data).save(&all)
}

/// Loads the saved pins for the manager that owns `data`. See [`StateFile::load`].
pub(crate) fn load(data: &Path) -> Result<Vec<Pin>> {
    Ok(file(data).load()?.unwrap_or_default())
}

/// Reads the saved pins without changing anything. An unusable file is logged and ignored.
pub(crate) fn read(data: &Path) -> Vec<Pin> {
    file(data).read().inspect_err(|error| log::line(error)).unwrap_or_default().unwrap_or_default()
}

fn file(data: &Path) -> StateFile {
    StateFile::new(data.join("pinned.json"), "a list of pinned targets")
}

/// A fleet file with the saved pins applied. A pin restricts a target to certain agents.
pub(crate) struct Pinned {
    pub bytes: Vec<u8>,
    /// The targets that were restricted ("pinned") to certain agents.
    pub targets: Vec<Name>,
}

/// Restricts the targets in a fleet file's content to certain agents, according to `pins`.
/// Invalid content is returned unchanged, so that errors refer to the right positions.
pub(crate) fn apply_to_text(pins: &[Pin], bytes: Vec<u8>) -> Pinned {
    if !pins.is_empty() {
        if let Ok(mut fleet) = parse_fleet(&bytes, KeyRule::Waived) {
            let targets = apply(pins, &mut fleet);
            if !targets.is_empty() {
                return Pinned { bytes: fleet.to_json().into_bytes(), targets };
            }
        }
    }
    Pinned { bytes, targets: Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLEET: &str = r#"{"local":true,
        "agents":[{"name":"attic","dials_in":true,"anchors":["gate"]},{"name":"shop","dials_in":true}],
        "groups":[{"name":"shop","agents":["shop"]}],
        "targets":[{"name":"nas","address":"10.0.0.9:80","down_when":3},
            "gate 10.0.0.1:80", "www 203.0.113.1:80",
            {"name":"till","address":"10.0.0.9:80","group":"shop"},
            {"name":"own","address":"10.0.0.9:80","agents":["attic"]}]}"#;

    fn pin(address: &str, agent: &str) -> Pin {
        Pin { address: address.to_string(), agents: vec![agent.parse().unwrap()] }
    }

    fn probers(bytes: &[u8]) -> Vec<String> {
        let fleet = parse_fleet(bytes, KeyRule::Waived).unwrap();
        let targets = fleet.targets.iter();
        targets.map(|target| target.probers().map_or("all".into(), |list| list.join(" "))).collect()
    }

    #[test]
    fn saved_pins_apply_only_to_targets_that_the_file_does_not_assign() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        assert_eq!(apply_to_text(&read(data), FLEET.into()).bytes, FLEET.as_bytes());

        save(data, &[pin("10.0.0.9:80", "shop"), pin("10.0.0.1:80", "local")]).unwrap();
        save(data, &[pin("10.0.0.9:80", "local"), pin("203.0.113.1:80", "removed")]).unwrap();
        let pinned = apply_to_text(&read(data), FLEET.into());
        assert_eq!(pinned.targets.join(" "), "nas gate");
        assert_eq!(probers(&pinned.bytes), ["local", "attic local", "all", "shop", "attic"]);
        assert_eq!(apply_to_text(&read(data), b"{".into()).bytes, b"{");
    }
}
