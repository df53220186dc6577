//! Applies the group and type columns of a list, and tracks what an import did not use.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;

use super::super::Fleet;
use super::super::target_address::{PresetScheme, preset_scheme};
use super::{SkipReason, TitledCell, find_address, find_protocol};
use crate::base::text::format_list;
use crate::base::units::AddressScope;
use crate::model::config::quoted;
use crate::model::config::script::Exchange;
use crate::model::{Name, TargetAddress};

/// Names of columns that may hold a group.
pub(super) const GROUP_TITLES: &str =
    " group , gruppe , site , standort , location , customer , kunde , tenant ";
/// Names of columns that may hold the protocol to check.
pub(super) const TYPE_TITLES: &str =
    " type , typ , kind , check , proto, scheme , service , dienst ";

/// Maximum number of different columns, values or lines that each note names.
const NAMED_MAX: usize = 100;

/// Distinct texts in the order of their first appearance. Beyond [`NAMED_MAX`], they are only
/// counted, repeats included.
#[derive(Default)]
struct Mentions {
    texts: Vec<String>,
    omitted: usize,
}

impl Mentions {
    fn add(&mut self, text: &str) {
        if self.texts.iter().any(|known| known == text) {
            return;
        }
        if self.texts.len() < NAMED_MAX {
            self.texts.push(text.to_string());
        } else {
            self.omitted += 1;
        }
    }

    /// Lists the texts, except those in `except`. Returns `None` if there are none.
    fn list(&self, except: &[String]) -> Option<String> {
        let texts = self.texts.iter().filter(|text| !except.contains(text));
        let mut texts: Vec<String> = texts.map(|text| quoted(text)).collect();
        let named = texts.len();
        texts.resize(named + self.omitted, String::new());
        (named > 0).then(|| format_list(&texts, named))
    }
}

/// The state of an import that spans its rows.
#[derive(Default)]
pub(super) struct Columns {
    /// The fleet's groups, by the [`group_key`] of their names and titles.
    groups: HashMap<String, Name>,
    /// The value of `--group`, which overrides the group column.
    pub given_group: Option<Name>,
    /// The addresses at which the fleet only checks that the port is open. Each is listed with its
    /// target's group, and without one.
    plain_checks: HashSet<(String, Option<Name>)>,
    /// The value of the group column in the first row with each address, or the group of the
    /// fleet's target there.
    owners: HashMap<String, String>,
    /// The columns that had a value in some row.
    filled: Mentions,
    used: Mentions,
    unknown_groups: Mentions,
    unknown_types: Mentions,
    /// The lines that belong to no table.
    prose: Mentions,
}

/// What the group columns say about a row.
pub(super) enum RowGroup {
    Known(Name),
    /// A value that names none of the fleet's groups.
    Unknown(String),
}

impl RowGroup {
    pub fn name(&self) -> Option<Name> {
        match self {
            RowGroup::Known(name) => Some(name.clone()),
            RowGroup::Unknown(_) => None,
        }
    }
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

        let mut owners = HashMap::new();
        let mut plain_checks = HashSet::new();
        for target in &fleet.targets {
            let address = target.full_address().to_string();
            if target.exchange == Exchange::default() {
                plain_checks
                    .extend([(address.clone(), None), (address.clone(), target.group.clone())]);
            }
            owners.extend(target.group.as_ref().map(|group| (address, group.to_string())));
        }
        let given_group = given_group.cloned();
        Columns { groups, given_group, plain_checks, owners, ..Columns::default() }
    }

    /// Records that the column `heading` has a value, and whether that was used.
    pub fn record(&mut self, heading: &str, is_used: bool) {
        if heading.is_empty() {
            return;
        }
        self.filled.add(heading);
        if is_used {
            self.used.add(heading);
        }
    }

    pub fn record_prose(&mut self, line: &str) {
        self.prose
            .add(line.trim_matches(|char: char| char.is_whitespace() || ",;|".contains(char)));
    }

    /// Returns the row's group. If that is known, its cell is removed, so that it isn't taken for a
    /// name or a host.
    pub fn take_group(&mut self, cells: &mut Vec<TitledCell<'_>>) -> Option<RowGroup> {
        let mut unknown = None;
        for (index, cell) in cells.iter().enumerate() {
            let is_label = !cell.text.is_empty() && find_address(cell.text).is_none();
            if !is_label || !cell.title_matches(GROUP_TITLES) {
                continue;
            }
            let group = self.groups.get(cell.text).or(self.groups.get(&group_key(cell.text)));
            if let Some(group) = group.cloned() {
                self.record(cells.remove(index).heading, self.given_group.is_none());
                return Some(RowGroup::Known(self.given_group.clone().unwrap_or(group)));
            }
            unknown = unknown.or(Some(cell.text));
        }
        if let Some(group) = &self.given_group {
            return Some(RowGroup::Known(group.clone()));
        }
        let unknown = unknown?;
        self.unknown_groups.add(unknown);
        Some(RowGroup::Unknown(unknown.to_string()))
    }

    /// Passes a row's `endpoint` through, unless it would be mistaken for another site's device at
    /// the same address, which only a group can tell apart.
    pub fn claim(
        &mut self,
        endpoint: (TargetAddress, Exchange),
        group: Option<&RowGroup>,
    ) -> Result<(TargetAddress, Exchange), SkipReason> {
        let value = match group {
            Some(RowGroup::Known(name)) => name.as_str(),
            Some(RowGroup::Unknown(value)) => value,
            None => return Ok(endpoint),
        };
        let owner = self.owners.entry(endpoint.0.to_string()).or_insert_with(|| value.to_string());
        let is_private = |address: SocketAddr| {
            AddressScope::classify(address.ip(), |_| false) != AddressScope::Public
        };
        let is_ambiguous = matches!(group, Some(RowGroup::Unknown(_)))
            && owner != value
            && endpoint.0.endpoint.literal().is_some_and(is_private);
        if is_ambiguous {
            let reason =
                "has the same private address as another site's device, so create its group first";
            return Err(SkipReason::Unsupported(reason));
        }
        Ok(endpoint)
    }

    /// Drops the preset from a typed row's `endpoint` if the fleet already has a plain check of that
    /// port. Earlier releases ignored the type, and importing their list again must add nothing.
    pub fn keep_plain_check(
        &self,
        (address, exchange): (TargetAddress, Exchange),
        group: Option<&Name>,
    ) -> (TargetAddress, Exchange) {
        let is_plain = self.plain_checks.contains(&(address.to_string(), group.cloned()));
        (address, if is_plain { Exchange::default() } else { exchange })
    }

    /// Returns the preset that one of the row's type columns names.
    pub fn find_type(&mut self, cells: &[&TitledCell<'_>]) -> Option<PresetScheme> {
        let mut typed = cells.iter().filter(|cell| cell.title_matches(TYPE_TITLES));
        let found = typed.clone().find_map(|cell| Some((cell, preset_scheme(cell.text)?)));
        if let Some((cell, scheme)) = found {
            self.record(cell.heading, true);
            return Some(scheme);
        }
        // A `Service` column usually holds names, so its other values are no news.
        let unknown = typed.find(|cell| {
            let is_type = !cell.title_matches(" service , dienst ");
            is_type && !cell.text.is_empty() && find_protocol(cell.text).is_none()
        });
        if let Some(cell) = unknown {
            self.unknown_types.add(cell.text);
        }
        None
    }

    /// Returns a line for each kind of input that the import did not use.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if let Some(list) = self.filled.list(&self.used.texts) {
            notes.push(format!(
                "ignored columns and keys: {list}; to add a setting, run: set NAME KEY=VALUE"
            ));
        }
        if let Some(list) = self.unknown_groups.list(&[]) {
            notes.push(format!("ignored, because the fleet has no such group: {list}"));
        }
        if let Some(list) = self.unknown_types.list(&[]) {
            notes.push(format!("ignored, because there is no preset for this type: {list}"));
        }
        if let Some(list) = self.prose.list(&[]) {
            notes.push(format!("ignored lines: {list}"));
        }
        notes
    }
}

/// Normalizes a group's name or title, so that `Dentist Office` matches `dentist-office`.
fn group_key(text: &str) -> String {
    text.to_lowercase().replace([' ', '_'], "-")
}
