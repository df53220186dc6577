//! Finds out how the targets of a fleet differ from the rows of a list that have their names.
//!
//! Only targets without a group are compared. One in a group is at another site, where the same
//! name may mean another device.

use std::collections::{HashMap, HashSet};

use super::names;
use super::rows::has_check;
use crate::base::units::format_duration;
use crate::model::config::edit::Setting;
use crate::model::config::{Exchange, Fleet, FleetTarget, List, Service};
use crate::model::{Name, TargetAddress};

/// Returns, for each row of `list`, the position of the target that it stands for.
///
/// The rows that agree with a target take theirs first, because a row with several ports gives its name
/// to only one of their targets. The others then take the target with their name or, failing that, one
/// that has their check under a name that the list lacks.
pub(super) fn find_namesakes(fleet: &Fleet, list: &List) -> Vec<Option<usize>> {
    let index = Index::of(fleet, list);
    let mut namesakes = vec![None; list.services.len()];
    let mut taken = HashSet::new();
    for candidates in [Index::agreeing_with, Index::with_name_of, Index::with_check_of] {
        for (row, namesake) in list.services.iter().zip(&mut namesakes) {
            if namesake.is_none() {
                *namesake = candidates(&index, row).into_iter().find(|at| taken.insert(*at));
            }
        }
    }
    namesakes
}

/// Finds the positions of the targets without a group that a row of a list may stand for.
struct Index<'a> {
    fleet: &'a Fleet,
    list: &'a List,
    by_name: HashMap<&'a str, usize>,
    by_address: HashMap<String, Vec<usize>>,
    listed_names: HashSet<String>,
}

impl<'a> Index<'a> {
    fn of(fleet: &'a Fleet, list: &'a List) -> Index<'a> {
        let mut by_name = HashMap::new();
        let mut by_address: HashMap<String, Vec<usize>> = HashMap::new();
        for (position, target) in ungrouped(fleet) {
            by_name.insert(target.name.as_str(), position);
            by_address.entry(address_key(&target.full_address())).or_default().push(position);
        }
        let listed_names = list.services.iter().map(names::own_name).collect();
        Index { fleet, list, by_name, by_address, listed_names }
    }

    /// Returns the targets that check what `row` says, except for those that another row names.
    fn with_check_of(&self, row: &Service) -> Vec<usize> {
        let Some((address, exchange)) = ungrouped_check(row) else { return Vec::new() };
        let own_name = names::own_name(row);
        let mut positions = self.by_address.get(&address_key(address)).cloned().unwrap_or_default();
        positions.retain(|position| {
            let target = &self.fleet.targets[*position];
            let name = target.name.as_str();
            let is_another_rows = name != own_name && self.listed_names.contains(name);
            !is_another_rows && has_check(target, row, exchange)
        });
        positions
    }

    /// Like [`Index::with_check_of`], but only those whose names could have come from `row`.
    fn agreeing_with(&self, row: &Service) -> Vec<usize> {
        let mut positions = self.with_check_of(row);
        positions.retain(|position| names::fits(row, &self.fleet.targets[*position].name));
        positions
    }

    /// Returns the target with the name of `row`, if there is one and that name isn't just a role.
    fn with_name_of(&self, row: &Service) -> Vec<usize> {
        let Some((address, _)) = ungrouped_check(row) else { return Vec::new() };
        if row.names.first().is_some_and(|name| self.list.traits.shared_names.contains(name)) {
            return Vec::new();
        }
        Vec::from_iter(self.by_name.get(names::candidates(row, address)[0].as_str()).copied())
    }
}

/// Returns the targets without a group that no row names. Even a row with a mistake counts.
pub(super) fn find_unlisted(
    fleet: &Fleet,
    list: &List,
    namesakes: &[Option<usize>],
) -> Vec<FleetTarget> {
    let taken: HashSet<usize> = namesakes.iter().flatten().copied().collect();
    let rows = list.services.iter().zip(namesakes);
    let unmatched = rows.filter(|(_, namesake)| namesake.is_none());
    let other_names: HashSet<String> = unmatched.map(|(row, _)| names::own_name(row)).collect();

    let mut unlisted = Vec::new();
    for (position, target) in ungrouped(fleet) {
        let mut names = [&target.name].into_iter().chain(&target.was);
        if !taken.contains(&position) && !names.any(|name| other_names.contains(name.as_str())) {
            unlisted.push(target.clone());
        }
    }
    unlisted
}

/// Returns the settings that make each of the `namesakes` check what its row says, each with the
/// position of its target. Whatever the row doesn't mention stays as it is.
pub(super) fn edits(
    fleet: &Fleet,
    list: &List,
    namesakes: &[Option<usize>],
) -> Vec<(usize, Setting)> {
    let first_ping = list.services.len() - list.traits.ping_count;
    let mut edits = Vec::new();
    for (number, (row, namesake)) in list.services.iter().zip(namesakes).enumerate() {
        let (Some(position), Ok((listed, exchange))) = (*namesake, &row.endpoint) else { continue };
        let target = &fleet.targets[position];
        let mut address = listed.clone();
        if number >= first_ping && !target.kind.is_heartbeat() {
            // A row without a port only says where the device is.
            address = target.full_address();
            address.endpoint.host = listed.endpoint.host.clone();
        }

        let mut settings = address_settings(target, row, &address, exchange);
        let interval = list.traits.interval(number).filter(|_| !address.kind.is_heartbeat());
        if let Some(interval) = interval.filter(|it| target.settings.interval != Some(*it)) {
            settings.push(Setting::new("interval", &format_duration(interval)));
        }
        edits.extend(settings.into_iter().map(|setting| (position, setting)));
    }
    edits
}

/// Returns the settings that rename those of the `namesakes` whose rows now have other names. Only the
/// targets that were `listed_before` follow, because the user may have chosen the others' names.
pub(super) fn renames(
    fleet: &Fleet,
    list: &List,
    namesakes: &[Option<usize>],
    listed_before: &[Name],
) -> Vec<(usize, Setting)> {
    let listed_before: HashSet<&Name> = listed_before.iter().collect();
    let mut used: HashSet<String> = fleet.targets.iter().map(|it| it.name.to_string()).collect();
    let mut renames = Vec::new();
    for (row, namesake) in list.services.iter().zip(namesakes) {
        let (Some(position), Ok((address, _))) = (*namesake, &row.endpoint) else { continue };
        let name = &fleet.targets[position].name;
        if listed_before.contains(name) && !names::fits(row, name) {
            let free =
                names::candidates(row, address).into_iter().find(|it| used.insert(it.clone()));
            renames.extend(free.map(|name| (position, Setting::new("name", &name))));
        }
    }
    renames
}

/// Returns the settings that give `target` the `address` and the protocol of `row`.
fn address_settings(
    target: &FleetTarget,
    row: &Service,
    address: &TargetAddress,
    exchange: &Exchange,
) -> Vec<Setting> {
    let mut settings = Vec::new();
    let is_new_url = row.text.contains("://") && !has_check(target, row, exchange);
    if is_new_url {
        settings.push(Setting::new("address", &row.text));
    }
    // The port of a URL may be in a column of its own.
    if is_new_url || address_key(address) != address_key(&target.full_address()) {
        settings.push(Setting::new("address", &address.to_string()));
    }
    // A row can also name its protocol as a type.
    if let Some(preset) = exchange.preset_name().filter(|_| !is_new_url) {
        if target.exchange.preset_name() != Some(preset) {
            settings.push(Setting::new("script", preset));
        }
        if target.exchange.tls != exchange.tls {
            settings.push(Setting::new("tls", if exchange.tls.is_some() { "true" } else { "" }));
        }
    }
    settings
}

fn ungrouped(fleet: &Fleet) -> impl Iterator<Item = (usize, &FleetTarget)> {
    fleet.targets.iter().enumerate().filter(|(_, target)| target.group.is_none())
}

/// Returns what `row` checks, unless it has a group or a mistake.
fn ungrouped_check(row: &Service) -> Option<&(TargetAddress, Exchange)> {
    row.endpoint.as_ref().ok().filter(|_| row.group.is_none())
}

fn address_key(address: &TargetAddress) -> String {
    address.to_string().to_lowercase()
}
