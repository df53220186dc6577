//! Keeps the places of private addresses in `pinned.json`.

use std::path::Path;

use crate::base::json;
use crate::base::units::Cidr;
use crate::config::FLEET_BYTES_MAX;
use crate::fleet::{Fleet, Placements};
use crate::net::position::HostNetwork;
use crate::sys::files::StateFile;

pub fn file(data: &Path) -> StateFile {
    StateFile::new(data.join("pinned.json"), "a list of pinned targets").with_limit(FLEET_BYTES_MAX)
}

/// Assigns the targets of `fleet` as the manager that uses `data` does, without writing anything.
pub fn assign(data: &Path, fleet: &mut Fleet) {
    let mut placements: Placements = file(data).read_or_default();
    placements.adopt(fleet);
    placements.locate(fleet, None, &|_| None);
    placements.locate_host(fleet, &|_| None);
    fleet.assign(Some(&placements));
}

/// Returns the placements with which a manager will assign new targets of `fleet`. `bytes` is the
/// content of its [`file()`], or empty if it has none.
pub fn foresee(bytes: &[u8], fleet: &Fleet) -> Placements {
    let mut placements: Placements = json::decode(bytes).unwrap_or_default();
    // The manager's own view counts, because a command may run in another container.
    let lans = if placements.lans.is_empty() { lans() } else { None };
    placements.locate(fleet, lans.as_deref(), &|_| None);
    placements
}

/// Returns the manager's IPv4 LANs, if they are known.
pub fn lans() -> Option<Vec<Cidr>> {
    // Unit tests must not depend on the network of the machine that runs them.
    if cfg!(test) { None } else { HostNetwork::read()?.home_networks() }
}
