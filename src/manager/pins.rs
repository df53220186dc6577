//! Keeps the places of private addresses in `pinned.json`.

use std::path::Path;

use crate::base::error::Result;
use crate::model::config::{FLEET_BYTES_MAX, Fleet, Placements};
use crate::sys::files::StateFile;
use crate::sys::log;

fn file(data: &Path) -> StateFile {
    StateFile::new(data.join("pinned.json"), "a list of pinned targets").with_limit(FLEET_BYTES_MAX)
}

/// Reads the saved placements. If the file is missing or damaged, [`Placements::adopt`] recovers
/// each target's agents from the catalogue.
pub(crate) fn load(data: &Path) -> Result<Placements> {
    Ok(file(data).load()?.unwrap_or_default())
}

pub(crate) fn save(data: &Path, placements: &Placements) -> Result<()> {
    file(data).save(placements)
}

/// Assigns the targets of `fleet` as the manager that uses `data` does, without writing anything.
pub(crate) fn assign(data: &Path, fleet: &mut Fleet) {
    let saved = file(data).read().inspect_err(|error| log::line(error));
    let mut placements: Placements = saved.unwrap_or_default().unwrap_or_default();
    placements.adopt(fleet);
    fleet.assign(Some(&placements));
}
