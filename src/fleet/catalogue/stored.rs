//! Converts the catalogue to and from its two files.
//!
//! Release 0.3.0 must be able to run on the main file after a rollback. It takes an unknown kind of
//! entry for damage, and drops unknown keys when it saves the file. The *supplement*, which 0.3.0
//! ignores, therefore holds the newer kinds of entries, and a copy of each entry that has a newer key.

use std::collections::HashMap;
use std::sync::Arc;

use super::Catalogue;
use super::entry::{Change, Entry, TraitsInterner};
use super::update::subject;
use crate::base::time_zone::Zone;
use crate::model::Wall;

/// The contents of the catalogue's files.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CatalogueFiles<T> {
    pub main: T,
    pub supplement: T,
}

/// Where an entry is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Storage {
    Main,
    Both,
    Supplement,
}

impl Change {
    fn storage(&self) -> Storage {
        let has_newer_keys = match self {
            Change::Terms(..) | Change::WindowTitle(..) => return Storage::Supplement,
            // 0.3.0 can't parse the address of a link-local host.
            Change::Target(_, state) if state.address.host.zoned().is_some() => {
                return Storage::Supplement;
            }
            Change::Target(_, state) => state.traits.has_newer_keys(),
            Change::Defaults(settings) => settings.needs_line.is_some(),
            Change::Agent(_, membership) => !membership.main_line.is_empty(),
            _ => false,
        };
        if has_newer_keys { Storage::Both } else { Storage::Main }
    }
}

impl Catalogue {
    /// Parses the catalogue's files, skipping damaged lines. Returns the catalogue and the number of
    /// lines skipped in each file.
    ///
    /// `load_zone` returns the zone with a given name. A zone that it can't load behaves like UTC.
    pub fn parse(
        files: CatalogueFiles<&[u8]>,
        now: Wall,
        mut load_zone: impl FnMut(&str) -> Option<Zone>,
    ) -> (Catalogue, CatalogueFiles<usize>) {
        let mut interner = TraitsInterner::default();
        let mut damaged = CatalogueFiles::default();
        let mut entries = parse_lines(files.main, &mut interner, &mut damaged.main);
        let supplement = parse_lines(files.supplement, &mut interner, &mut damaged.supplement);
        if !entries.is_empty() {
            add_supplement(&mut entries, supplement);
        }

        load_zones(&mut entries, &mut load_zone);
        (Catalogue::build(entries, now), damaged)
    }

    /// Serializes the catalogue.
    pub fn to_files(&self) -> CatalogueFiles<String> {
        let mut files = CatalogueFiles::<String>::default();
        for entry in &self.entries {
            let storage = entry.change.storage();
            if storage != Storage::Supplement {
                entry.write(&mut files.main);
            }
            if storage != Storage::Main {
                entry.write(&mut files.supplement);
            }
        }
        files
    }
}

pub(super) fn load_zones(
    entries: &mut [Entry],
    mut load_zone: &mut dyn FnMut(&str) -> Option<Zone>,
) {
    for entry in entries {
        match &mut entry.change {
            Change::Window(_, window) if window.clock.is_none() => {
                let clock = window.zone.as_deref().and_then(&mut load_zone);
                Arc::make_mut(window).clock = clock;
            }
            Change::Terms(_, terms) => {
                let loaded = terms.zone.as_ref().and_then(|zone| load_zone(zone.name()));
                terms.zone = loaded.or(terms.zone.take());
            }
            _ => {}
        }
    }
}

pub(super) fn parse_lines(
    bytes: &[u8],
    interner: &mut TraitsInterner,
    damaged: &mut usize,
) -> Vec<Entry> {
    let mut entries = Vec::new();
    for line in bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        match Entry::parse(line, interner) {
            Ok(entry) => entries.push(entry),
            Err(_) => *damaged += 1,
        }
    }
    entries
}

/// Completes the `entries` of the main file. A copy whose original is missing is dropped, because
/// the original was pruned, or was never saved.
fn add_supplement(entries: &mut Vec<Entry>, supplement: Vec<Entry>) {
    let (copies, additions): (Vec<Entry>, Vec<Entry>) =
        supplement.into_iter().partition(|entry| entry.change.storage() != Storage::Supplement);
    if !copies.is_empty() {
        let by_key: HashMap<_, _> =
            copies.iter().map(|copy| ((copy.stamp, subject(&copy.change)), copy)).collect();
        for entry in entries.iter_mut() {
            let copy = by_key.get(&(entry.stamp, subject(&entry.change))).copied();
            if let Some(change) = copy.map(|copy| copy.change.clone()) {
                entry.change = change;
            }
        }
    }

    // Each addition follows the other entries of its edit, as it did when it was recorded.
    entries.reserve_exact(additions.len());
    for addition in additions {
        let index = entries.partition_point(|entry| entry.stamp <= addition.stamp);
        entries.insert(index, addition);
    }
}
