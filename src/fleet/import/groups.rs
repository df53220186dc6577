//! Finds the group that a row names.

use std::collections::HashMap;

use super::notes::{Notes, UNUSED, USED};
use super::words::is_address;
use super::{Cell, Fleet, Name};
use crate::base::text::closest_match;

const UNKNOWN: &str = "no such group yet (set NAME group=GROUP moves a target to a new one)";

#[derive(Default)]
pub(super) struct Groups<'f> {
    /// The fleet's groups, by the [`key`] of their names and titles.
    by_key: HashMap<String, &'f Name>,
    /// The value of `--group`, which overrides the group column.
    pub given: Option<&'f Name>,
    /// Whether any group has agents of its own.
    pub have_agents: bool,
    /// Whether a target may name the built-in agent.
    pub has_built_in: bool,
}

impl<'f> Groups<'f> {
    pub fn new(fleet: &'f Fleet, given: Option<&'f Name>) -> Self {
        let mut by_key = HashMap::new();
        for group in &fleet.groups {
            by_key.extend(group.title.as_ref().map(|title| (key(title), &group.name)));
        }
        by_key.extend(fleet.group_names().map(|name| (key(name.as_str()), name)));
        // Insert the exact names last, so that they win if two groups differ only in case.
        by_key.extend(fleet.group_names().map(|name| (name.to_string(), name)));
        let have_agents = fleet.groups.iter().any(|group| !group.agents.is_empty());
        let has_built_in = fleet.agents.iter().any(|it| it.is_built_in() && !it.is_implied);
        Groups { by_key, given, have_agents, has_built_in }
    }

    pub fn find(&self, text: &str) -> Option<&Name> {
        self.by_key.get(text).or(self.by_key.get(&key(text))).copied()
    }

    /// Returns whether `text` may be a misspelling of a group's name or title.
    pub fn has_similar(&self, text: &str) -> bool {
        closest_match(&key(text), self.by_key.keys().map(String::as_str)).is_some()
    }

    /// Returns the row's group. A cell that names it is removed, so that it isn't taken for a name.
    pub fn take(&self, cells: &mut Vec<Cell>, notes: &mut Notes) -> Option<Name> {
        let mut unknown = None;
        let mut found = None;
        cells.retain(|cell| {
            if !cell.role.is_group() || cell.text.is_empty() || is_address(cell.text) {
                return true;
            }
            match self.find(cell.text) {
                None => unknown = unknown.or(Some(cell.text)),
                Some(group) if *found.get_or_insert(group) == group => {
                    notes.add(if self.given.is_some() { UNUSED } else { USED }, cell.heading);
                    return false;
                }
                Some(_) => notes.add("ignored, because their rows have another group", cell.text),
            }
            true
        });
        let group = self.given.or(found);
        if let (Some(unknown), None) = (unknown, group) {
            notes.add(UNKNOWN, unknown);
        }
        group.cloned()
    }
}

/// Normalizes a group's name or title, so that `Dentist Office` matches `dentist-office`.
fn key(text: &str) -> String {
    text.to_lowercase().replace([' ', '_'], "-")
}
