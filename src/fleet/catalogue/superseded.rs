//! A copy of the entries that pruning can drop.
//!
//! Releases up to 0.7.0 don't know the archive, so after a rollback they prune entries that it still
//! refers to. They leave this copy alone.

use std::collections::HashSet;

use super::entry::{Change, Entry, TraitsInterner};
use super::stored::{load_zones, parse_lines};
use super::update::{Subject, split_obsolete, subject};
use super::{Catalogue, CatalogueTarget};
use crate::base::sort::CompactSort;
use crate::base::time_zone::Zone;
use crate::model::Wall;

impl Catalogue {
    /// Serializes the copy, which is empty if nothing can be pruned. Its first line identifies the catalogue.
    pub fn superseded_text(&self) -> String {
        let (_, mut entries) = split_obsolete(&self.entries);
        entries.retain(|entry| !self.is_about_forgotten(entry));
        let start = start_of(&self.entries).filter(|_| !entries.is_empty());
        let mut text = String::new();
        start.into_iter().chain(entries).for_each(|entry| entry.write(&mut text));
        text
    }

    fn is_about_forgotten(&self, entry: &Entry) -> bool {
        match subject(&entry.change) {
            Some((Subject::Target(id), _)) => {
                self.by_id(id).is_none_or(CatalogueTarget::is_forgotten)
            }
            Some((Subject::Group(name) | Subject::Agent(name), _)) => {
                self.has_forgotten(name, entry.clock)
            }
            _ => false,
        }
    }

    /// Adds the entries that only the `copy` has, unless it is that of another catalogue.
    pub fn restored(
        self,
        copy: &[u8],
        now: Wall,
        load_zone: &mut dyn FnMut(&str) -> Option<Zone>,
    ) -> Catalogue {
        let mut entries = parse_lines(copy, &mut TraitsInterner::default(), &mut 0);
        let starts = start_of(&entries).zip(start_of(&self.entries));
        if starts.is_none_or(|(copied, own)| copied.stamp != own.stamp) {
            return self;
        }
        let known: HashSet<_> =
            self.entries.iter().map(|entry| (entry.stamp, subject(&entry.change))).collect();
        entries.retain(|entry| !known.contains(&(entry.stamp, subject(&entry.change))));
        if entries.is_empty() {
            return self;
        }
        load_zones(&mut entries, load_zone);
        entries.extend(self.entries);
        // Within an edit, a group is renamed before its targets change.
        entries.compact_sort_by_key(|entry| {
            (entry.stamp, !matches!(entry.change, Change::Started | Change::GroupRenamed { .. }))
        });
        Catalogue::build(entries, now)
    }
}

fn start_of(entries: &[Entry]) -> Option<&Entry> {
    entries.iter().find(|entry| entry.change == Change::Started)
}
