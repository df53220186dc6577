//! Converts the catalogue to and from its file, which has one entry on each line.

use std::sync::Arc;

use super::Catalogue;
use super::entry::{Change, Entry, Terms, TraitsInterner};
use super::side_files::{add_superseded, add_supplement, is_merged};
use crate::base::time_zone::Zone;
use crate::model::Wall;

impl Catalogue {
    /// Parses the catalogue's file, and merges the [side files](super::side_files) of earlier releases
    /// into it. A missing file is `None`. Returns the catalogue and the number of damaged lines, which
    /// are skipped.
    ///
    /// `load_zone` returns the zone with a given name. A zone that it can't load behaves like UTC.
    pub fn parse(
        [supplement, superseded, main]: [Option<Vec<u8>>; 3],
        now: Wall,
        mut load_zone: impl FnMut(&str) -> Option<Zone>,
    ) -> (Catalogue, usize) {
        let mut damaged = 0;
        let mut entries = parse_lines(main, &mut damaged);
        if !is_merged(&entries) {
            add_supplement(&mut entries, parse_lines(supplement, &mut damaged));
            add_superseded(&mut entries, parse_lines(superseded, &mut damaged));
        }

        for entry in &mut entries {
            match &mut entry.change {
                Change::Window(_, window) if window.clock.is_none() => {
                    Arc::make_mut(window).clock = window.zone.as_deref().and_then(&mut load_zone);
                }
                Change::Terms(_, Terms { zone: Some(zone), .. }) => {
                    if let Some(loaded) = load_zone(zone.name()) {
                        *zone = loaded;
                    }
                }
                _ => {}
            }
        }
        (Catalogue::build(entries, now), damaged)
    }

    /// Serializes the catalogue.
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for entry in &self.entries {
            entry.write(&mut text);
        }
        text
    }
}

fn parse_lines(file: Option<Vec<u8>>, damaged: &mut usize) -> Vec<Entry> {
    let Some(bytes) = file else { return Vec::new() };
    let mut interner = TraitsInterner::default();
    let mut entries = Vec::new();
    // No file is saved without entries, so an empty one counts as a damaged line.
    for line in bytes.trim_ascii_end().split(|byte| *byte == b'\n') {
        match Entry::parse(line, &mut interner) {
            Ok(entry) => entries.push(entry),
            Err(_) => *damaged += 1,
        }
    }
    entries
}
