//! Loads and saves the fleet's catalogue in the data directory.

use std::path::Path;
use std::sync::Arc;

use super::applied::{copy_path, last_path, last_path_file};
use super::other_files::load_window_zone;
use super::{is_switch, pins, read};
use crate::base::error::Result;
use crate::base::memory;
use crate::config::FLEET_BYTES_MAX;
use crate::fleet::{Catalogue, Fleet, KeyRule, parse_fleet};
use crate::model::Wall;
use crate::model::maintenance::Maintenance;
use crate::sys::files::zoneinfo::ZoneLoader;
use crate::sys::files::{self, StateFile};

/// Maximum size of the catalogue file (the history of changes to the fleet). This is enough for
/// about four million changes.
const CATALOGUE_BYTES_MAX: usize = 512 << 20;
/// The file in which earlier releases stored the fleet's edits. It is never modified, but may
/// be newer than the catalogue if such a release has run since.
const EDITS_FILE: &str = "fleet.edits";
const EDITS_BYTES_MAX: usize = 32 << 20;

/// Reads a fleet file, and attaches its history of changes from `data`. See [`attach_catalogue`].
pub fn read_with_catalogue(data: &Path, path: &Path, now: Wall) -> Result<Fleet> {
    let mut fleet = read(path)?;
    attach_catalogue(&mut fleet, data, now)?;
    fleet.is_other_file = last_path(data).is_some_and(|last| is_switch(&last, path));
    pins::assign(data, &mut fleet);
    Ok(fleet)
}

/// How the catalogue was obtained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CatalogueSource {
    /// The catalogue was read from its file, which is intact.
    File,
    /// The catalogue was read from a damaged file. Holds the number of damaged lines.
    DamagedFile(usize),
    /// The catalogue is new, or was completed from the data of an earlier release.
    Created,
}

/// Loads the catalogue from the data directory into `fleet`, without writing anything. It doesn't
/// include edits that no manager has loaded yet.
///
/// # Errors
///
/// Fails if a file exists but can't be read, because continuing would overwrite the history in that
/// file.
pub fn attach_catalogue(fleet: &mut Fleet, data: &Path, now: Wall) -> Result<CatalogueSource> {
    // A manager deletes the side files only after it has merged them, so they are read first.
    let [supplement, superseded, main] = catalogue_files(data).map(|file| file.read_bytes());
    let contents = [supplement?, superseded?, main?];
    let has_side_files = contents[..2].iter().any(Option::is_some);
    let mut loader = ZoneLoader::default();
    let (mut catalogue, damaged) = Catalogue::parse(contents, now, |name| loader.load(name).ok());
    let mut source = match damaged {
        0 if catalogue.is_empty() || has_side_files => CatalogueSource::Created,
        0 => CatalogueSource::File,
        lines => CatalogueSource::DamagedFile(lines),
    };

    let edits = StateFile::new(data.join(EDITS_FILE), "edits").with_limit(EDITS_BYTES_MAX);
    let edits = edits.read_bytes()?.unwrap_or_default();
    let edits = String::from_utf8_lossy(&edits);
    let is_behind =
        if catalogue.is_empty() { has_been_used(data) } else { catalogue.lacks(&edits) };
    if is_behind {
        let copy = files::read_bounded(&copy_path(data), FLEET_BYTES_MAX).ok();
        let applied = copy.and_then(|copy| parse_fleet(&copy, KeyRule::Waived).ok());
        let applied = applied.as_ref().unwrap_or(fleet);
        // Ignore errors. If the time zone file of a maintenance window no longer exists, the window
        // is interpreted in UTC.
        let load_zone = |window: &mut Maintenance| _ = load_window_zone(window, &mut loader);
        catalogue = if catalogue.is_empty() {
            Catalogue::migrate(&edits, applied, now, load_zone)
        } else {
            catalogue.caught_up(&edits, applied, now, load_zone)
        };
        if source == CatalogueSource::File {
            source = CatalogueSource::Created;
        }
    }
    fleet.catalogue = Arc::new(catalogue);
    Ok(source)
}

/// Returns whether a data directory contains any history, or has ever been used to load a fleet.
fn has_been_used(data: &Path) -> bool {
    let has_records = files::list_dir(&data.join("history")).is_ok_and(|names| !names.is_empty());
    let traces = [last_path_file(data), data.join(EDITS_FILE), data.join("days.json")];
    has_records || traces.iter().any(|path| files::exists(path))
}

/// Saves the catalogue, and only then deletes the side files, so that a failure loses nothing.
pub fn save_catalogue(data: &Path, catalogue: &Catalogue) -> Result<()> {
    let [supplement, superseded, main] = catalogue_files(data);
    let text = catalogue.to_text().into_bytes();
    let saved = main.save_bytes(&text);
    memory::release(text);
    saved?;
    supplement.remove()?;
    superseded.remove()
}

/// Backs up the catalogue's files before their damaged lines are dropped. Returns the paths of the
/// backups, as text.
pub fn back_up_catalogue(data: &Path) -> Result<String> {
    let mut backups = Vec::new();
    for file in catalogue_files(data).iter().filter(|file| files::exists(file.path())) {
        backups.push(file.keep_copy()?.display().to_string());
    }
    Ok(backups.join(" and "))
}

/// Returns the two files in which releases up to 0.12.0 kept parts of the catalogue, and its own file.
fn catalogue_files(data: &Path) -> [StateFile; 3] {
    ["fleet.supplement", "fleet.superseded", "fleet.catalogue"]
        .map(|name| StateFile::new(data.join(name), "a catalogue").with_limit(CATALOGUE_BYTES_MAX))
}
