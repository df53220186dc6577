//! Checks the key files and loads the time zones that a fleet file refers to.

use crate::base::error::Result;
use crate::base::time_zone::Zone;
use crate::config::Problems;
use crate::fleet::Fleet;
use crate::model::maintenance::Maintenance;
use crate::sys::files::zoneinfo::ZoneLoader;
use crate::sys::files::{KeyFile, KeyHolder};

/// Opens each agent's key file, adding failures to `problems`.
pub fn check_key_files(fleet: &Fleet, problems: &mut Problems) {
    for (index, agent) in fleet.agents.iter().enumerate() {
        let Some(path) = fleet.key_file_of(agent) else { continue };
        let holder = KeyHolder::ManagerOf(agent.name.clone());
        if let Err(error) = KeyFile::open(fleet.base.join(path), holder) {
            problems.report(format_args!("agents[{index}].key_file"), || error.to_string());
        }
    }
}

/// Loads the files of the time zones that `fleet` names, adding failures to `problems`.
pub fn load_zones(fleet: &mut Fleet, problems: &mut Problems) {
    let mut loader = ZoneLoader::default();
    load_zone(&mut fleet.zone, "zone", &mut loader, problems);
    for (index, group) in fleet.groups.iter_mut().enumerate() {
        load_zone(&mut group.zone, &format!("groups[{index}].zone"), &mut loader, problems);
    }
    for (index, target) in fleet.targets.iter_mut().enumerate() {
        let Some(cron) = target.kind.cron_mut() else { continue };
        load_zone(&mut cron.zone, &format!("targets[{index}].zone"), &mut loader, problems);
    }
    for (index, window) in fleet.maintenance.iter_mut().enumerate() {
        if let Err(error) = load_window_zone(window, &mut loader) {
            problems.report(format_args!("maintenance[{index}].zone"), || error.to_string());
        }
    }
    fleet.inherit_window_zones();
}

fn load_zone(zone: &mut Option<Zone>, key: &str, loader: &mut ZoneLoader, problems: &mut Problems) {
    let Some(zone) = zone else { return };
    match loader.load(zone.name()) {
        Ok(loaded) => *zone = loaded,
        Err(error) => problems.report(key, || error.to_string()),
    }
}

/// Loads the time zone that `window` names, unless it is loaded already.
pub fn load_window_zone(window: &mut Maintenance, loader: &mut ZoneLoader) -> Result<()> {
    if let (Some(name), None) = (&window.zone, &window.clock) {
        window.clock = Some(loader.load(name)?);
    }
    Ok(())
}
