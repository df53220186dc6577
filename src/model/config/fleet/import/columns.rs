//! Applies the group and type columns of a list, and tracks what an import did not use.

use std::collections::{BTreeSet, HashMap};

use super::super::Fleet;
use super::super::target_address::{PresetScheme, preset_scheme};
use super::heading::Role;
use super::{Cell, find_protocol, is_address};
use crate::base::text::format_list;
use crate::model::Name;
use crate::model::config::quoted;

/// Maximum number of different columns, values or lines that each note names.
const NAMED_MAX: usize = 100;

/// The state of an import that spans its rows.
#[derive(Default)]
pub(super) struct Columns {
    /// The fleet's groups, by the [`group_key`] of their names and titles.
    groups: HashMap<String, Name>,
    /// The value of `--group`, which overrides the group column.
    pub given_group: Option<Name>,
    /// The columns with a value that was not used, and those with one that was.
    unused: BTreeSet<String>,
    used: BTreeSet<String>,
    /// The entries whose group column is empty, or names none of the fleet's groups.
    pub ungrouped: BTreeSet<String>,
    /// The columns that were taken for the address because of their cells.
    pub inferred: BTreeSet<String>,
    unknown_groups: BTreeSet<String>,
    unknown_types: BTreeSet<String>,
    /// The lines that belong to no table.
    pub prose: BTreeSet<String>,
}

impl Columns {
    pub fn new(fleet: &Fleet, given_group: Option<&Name>) -> Columns {
        let mut groups = HashMap::new();
        for group in &fleet.groups {
            groups.extend(group.title.as_ref().map(|title| (group_key(title), group.name.clone())));
        }
        let used = fleet.targets.iter().filter_map(|target| target.group.as_ref());
        let names: Vec<&Name> = used.chain(fleet.groups.iter().map(|group| &group.name)).collect();
        // Insert the exact names last, so that they win if two groups differ only in case.
        groups.extend(names.iter().map(|name| (group_key(name.as_str()), Name::clone(name))));
        groups.extend(names.iter().map(|name| (name.to_string(), Name::clone(name))));

        Columns { groups, given_group: given_group.cloned(), ..Columns::default() }
    }

    /// Records that the column `heading` has a value, and whether that was used.
    pub fn record(&mut self, heading: &str, is_used: bool) {
        let columns = if is_used { &mut self.used } else { &mut self.unused };
        if !heading.is_empty() {
            columns.insert(heading.to_string());
        }
    }

    /// Returns the row's group. If a cell names it, that cell is removed, so that it isn't taken for
    /// a name or a host.
    pub fn take_group(&mut self, cells: &mut Vec<Cell<'_>>) -> Option<Name> {
        let mut unknown = None;
        for (index, cell) in cells.iter().enumerate() {
            if cell.role != Role::Group || cell.text.is_empty() || is_address(cell.text) {
                continue;
            }
            let group = self.groups.get(cell.text).or(self.groups.get(&group_key(cell.text)));
            if let Some(group) = group.cloned() {
                self.record(cells.remove(index).heading, self.given_group.is_none());
                return self.given_group.clone().or(Some(group));
            }
            unknown = unknown.or(Some(cell.text.to_string()));
        }
        self.unknown_groups.extend(unknown.filter(|_| self.given_group.is_none()));
        self.given_group.clone()
    }

    /// Returns the preset that one of the row's type columns names.
    pub fn find_type(&mut self, cells: &[&Cell<'_>]) -> Option<PresetScheme> {
        let mut typed = cells.iter().filter(|cell| matches!(cell.role, Role::Type | Role::Service));
        let found = typed.clone().find_map(|cell| Some((cell, preset_scheme(cell.text)?)));
        if let Some((cell, scheme)) = found {
            self.record(cell.heading, true);
            return Some(scheme);
        }
        // A `Service` column usually holds names, so its other values are no news.
        let unknown = typed.find(|cell| {
            cell.role == Role::Type && !cell.text.is_empty() && find_protocol(cell.text).is_none()
        });
        self.unknown_types.extend(unknown.map(|cell| cell.text.to_string()));
        None
    }

    /// Returns a line for each kind of input that the import did not use, or had to interpret.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for (subject, texts) in [
            ("no heading says IP, Host or URL, so the addresses were taken from", &self.inferred),
            ("ignored columns and keys", &(&self.unused - &self.used)),
            ("no such group yet (set group:NAME title=TITLE creates one)", &self.unknown_groups),
            ("listed without a group (set NAME group=GROUP moves a target)", &self.ungrouped),
            ("ignored, because there is no preset for this type", &self.unknown_types),
            ("ignored lines", &self.prose),
        ] {
            let texts: Vec<String> = texts.iter().map(|text| quoted(text)).collect();
            if !texts.is_empty() {
                notes.push(format!("{subject}: {}", format_list(&texts, NAMED_MAX)));
            }
        }
        notes
    }
}

/// Normalizes a group's name or title, so that `Dentist Office` matches `dentist-office`.
fn group_key(text: &str) -> String {
    text.to_lowercase().replace([' ', '_'], "-")
}
