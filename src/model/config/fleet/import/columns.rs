//! Applies the group and type columns of a list, and tracks what an import did not use.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use super::super::Fleet;
use super::super::target_address::{PresetScheme, preset_scheme};
use super::heading::Role;
use super::{Cell, find_protocol, is_address};
use crate::base::text::format_list;
use crate::base::units::HostPort;
use crate::model::Name;
use crate::model::config::quoted;

/// Maximum number of different columns, values or lines that each note names.
const NAMED_MAX: usize = 100;

// The subjects of the notes on what an import did not use, or had to interpret.
pub(super) const LOW_NUMBERS: &str = "taken for TCP ports, although all are low (for a switch's sockets, use the heading Switch port)";
pub(super) const STAND_INS: &str = "taken from a second address column, because the first has none";
pub(super) const UNGROUPED: &str = "listed without a group (set NAME group=GROUP moves a target)";
pub(super) const SPARES: &str = "left out as unused addresses, because their rows have no name";
pub(super) const PROSE: &str = "ignored lines";
pub(super) const UNUSED: &str = "ignored columns and keys";
const UNKNOWN_GROUPS: &str = "no such group yet (set NAME group=GROUP moves a target to a new one)";

/// The state of an import that spans its rows.
#[derive(Clone, Default)]
pub(crate) struct Columns {
    /// The fleet's groups, by the [`group_key`] of their names and titles.
    groups: HashMap<String, Name>,
    /// The value of `--group`, which overrides the group column.
    pub given_group: Option<Name>,
    /// Whether a row has had a port, or has said in another way how to check it.
    pub(super) has_ports: bool,
    /// Whether the list is known to have no such row.
    pub(super) is_portless: bool,
    /// Whether the input is a target of a fleet file.
    pub(super) is_fleet_line: bool,
    /// The intervals that the list gives for its addresses.
    pub intervals: HashMap<HostPort, Duration>,
    /// Whether any value of a column was used, by its heading.
    used: HashMap<String, bool>,
    /// The values that each note names, by its subject.
    notes: BTreeMap<&'static str, BTreeSet<String>>,
}

impl Columns {
    /// Starts an import into `fleet`.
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

    /// Adds `text` to the note on `subject`.
    pub fn note(&mut self, subject: &'static str, text: &str) {
        self.notes.entry(subject).or_default().insert(text.to_string());
    }

    /// Records that the column `heading` has a value, and whether that was used.
    pub fn record(&mut self, heading: &str, is_used: bool) {
        if !heading.is_empty() {
            *self.used.entry(heading.to_string()).or_default() |= is_used;
        }
    }

    /// Returns the row's group. If a cell names it, that cell is removed, so that it isn't taken for
    /// a name or a host.
    pub(super) fn take_group(&mut self, cells: &mut Vec<Cell<'_>>) -> Option<Name> {
        let mut unknown = None;
        let mut found = None;
        for (index, cell) in cells.iter().enumerate() {
            if cell.role != Role::Group || cell.text.is_empty() || is_address(cell.text) {
                continue;
            }
            match self.groups.get(cell.text).or(self.groups.get(&group_key(cell.text))).cloned() {
                None => unknown = unknown.or(Some(cell.text)),
                Some(group) if found.get_or_insert((index, group.clone())).1 == group => {}
                Some(_) => self.note("ignored, because their rows have another group", cell.text),
            }
        }
        if let Some((index, _)) = found {
            self.record(cells.remove(index).heading, self.given_group.is_none());
        } else if let (Some(unknown), None) = (unknown, &self.given_group) {
            self.note(UNKNOWN_GROUPS, unknown);
        }
        self.given_group.clone().or(found.map(|(_, group)| group))
    }

    /// Returns the preset that one of the row's type columns names.
    pub(super) fn find_type(&mut self, cells: &[&Cell<'_>]) -> Option<PresetScheme> {
        let mut typed = cells.iter().filter(|cell| matches!(cell.role, Role::Type | Role::Service));
        if let Some(cell) = typed.find(|cell| preset_scheme(cell.text).is_some()) {
            self.record(cell.heading, true);
            return preset_scheme(cell.text);
        }
        // A `Service` column usually holds names, so its other values are no news.
        let mut types = cells.iter().filter(|it| it.role == Role::Type).map(|it| it.text);
        let unknown = types.find(|text| !text.is_empty() && find_protocol(text).is_none())?;
        self.note("ignored types, which have no preset", unknown);
        None
    }

    /// Returns a line for each kind of input that the import did not use, or had to interpret.
    pub fn into_notes(mut self) -> Vec<String> {
        for (heading, _) in self.used.into_iter().filter(|(_, is_used)| !is_used) {
            self.notes.entry(UNUSED).or_default().insert(heading);
        }
        let mut lines = Vec::new();
        for (subject, texts) in self.notes {
            let texts: Vec<String> = texts.iter().map(|text| quoted(text)).collect();
            lines.push(format!("{subject}: {}", format_list(&texts, NAMED_MAX)));
        }
        lines
    }
}

/// Normalizes a group's name or title, so that `Dentist Office` matches `dentist-office`.
fn group_key(text: &str) -> String {
    text.to_lowercase().replace([' ', '_'], "-")
}
