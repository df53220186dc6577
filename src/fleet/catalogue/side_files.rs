//! Merges the two files in which releases up to 0.12.0 kept parts of the catalogue.
//!
//! - `fleet.supplement` has the entries that 0.3.0 couldn't parse, and a complete copy of each entry
//!   from which 0.3.0 would drop a key.
//! - `fleet.superseded` has a copy of the entries that releases up to 0.7.0 could prune, although the
//!   archive refers to them. Its first entry identifies the catalogue.

use std::collections::{HashMap, HashSet};

use super::entry::{Change, Entry};
use super::update::{Subject, subject};
use crate::base::sort::CompactSort;
use crate::model::Wall;

/// Returns whether the `entries` of the main file are complete, so that side files are only leftovers
/// of a crash. Merging those again would repeat entries, or restore pruned ones.
///
/// The fleet's terms are in every catalogue and are never pruned, but no release with side files
/// saved them in the main file.
pub(super) fn is_merged(entries: &[Entry]) -> bool {
    entries.iter().any(|entry| matches!(entry.change, Change::Terms(..)))
}

/// Completes the `entries` of the main file. A copy whose original is missing is dropped, because
/// the original was pruned, or was never saved.
pub(super) fn add_supplement(entries: &mut Vec<Entry>, supplement: Vec<Entry>) {
    if entries.is_empty() {
        return;
    }
    let (additions, copies): (Vec<Entry>, Vec<Entry>) =
        supplement.into_iter().partition(|entry| match &entry.change {
            Change::Terms(..) | Change::WindowTitle(..) => true,
            Change::Target(_, state) => state.address.host.zoned().is_some(),
            _ => false,
        });
    let by_key: HashMap<_, _> = copies.iter().map(|copy| (key(copy), copy)).collect();
    for entry in entries.iter_mut() {
        if let Some(copy) = by_key.get(&key(entry)).map(|copy| copy.change.clone()) {
            entry.change = copy;
        }
    }

    // Each addition follows the other entries of its edit, as it did when it was recorded.
    for addition in additions {
        let index = entries.partition_point(|entry| entry.stamp <= addition.stamp);
        entries.insert(index, addition);
    }
}

/// Adds the entries that only `superseded` has, unless that belongs to another catalogue.
pub(super) fn add_superseded(entries: &mut Vec<Entry>, mut superseded: Vec<Entry>) {
    if start_of(&superseded).is_none_or(|start| start_of(entries) != Some(start)) {
        return;
    }
    let known: HashSet<_> = entries.iter().map(key).collect();
    superseded.retain(|entry| !known.contains(&key(entry)));
    if superseded.is_empty() {
        return;
    }
    entries.splice(..0, superseded);
    // Within an edit, a group is renamed before its targets change.
    entries.compact_sort_by_key(|entry| {
        (entry.stamp, !matches!(entry.change, Change::Started | Change::GroupRenamed { .. }))
    });
}

/// Returns what an entry has in common with its copies.
fn key(entry: &Entry) -> (Wall, Option<(Subject<'_>, bool)>) {
    (entry.stamp, subject(&entry.change))
}

fn start_of(entries: &[Entry]) -> Option<Wall> {
    Some(entries.iter().find(|entry| entry.change == Change::Started)?.stamp)
}
