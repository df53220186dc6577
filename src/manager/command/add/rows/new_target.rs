//! Makes the target for a row, under a name that is still free.

use std::collections::{HashMap, HashSet};

use super::matching::{
    TargetIndex, address_key, has_check, look_up, names_built_in, similar_checks,
};
use crate::base::error::Result;
use crate::base::hint;
use crate::base::units::Host;
use crate::fleet::{
    Fleet, FleetTarget, Service, SkipReason, USES_UDP, default_name_for, has_udp_scheme, naming,
    require_interface, url_problem,
};
use crate::manager::command::add::names;

/// The target that an input row stands for.
pub(super) enum RowTarget<'f> {
    New(Box<FleetTarget>),
    Present(&'f FleetTarget),
    /// The row has the name of a target, but another host. The text says how to move the target.
    Moved(String),
}

/// The names of all entries in the input, each with its hosts.
pub(super) type RowNames<'r> = HashMap<&'r String, HashSet<&'r Host>>;

/// Builds the target for one entry of the input, unless the fleet already has that target.
///
/// Duplicates are normally detected by address and group. Heartbeat checks and targets typed on the
/// command line are compared by name and address instead. For a URL, the HTTP request must match
/// too. If the entry has a group, only that group's targets count, and if it `is_local`, those of other
/// sites don't. The targets from `first_new` on are those of earlier entries.
///
/// Fails if the entry is invalid or unsupported, or if it is compared by name and a different
/// target already has that name.
pub(super) fn new_target<'f>(
    row: &Service,
    is_local: bool,
    row_names: &RowNames<'_>,
    fleet: &'f Fleet,
    index: &TargetIndex,
    next_numbers: &mut HashMap<String, usize>,
    first_new: usize,
) -> Result<RowTarget<'f>, SkipReason> {
    if !row.is_named && has_udp_scheme(&row.text) {
        return Err(SkipReason::Unsupported(USES_UDP));
    }
    if let Some(message) = url_problem(&row.text) {
        return Err(SkipReason::Unparsable(message));
    }
    let (address, exchange) = row.endpoint.clone()?;
    require_interface(&address.endpoint.host).map_err(SkipReason::Unparsable)?;
    let mut names = names::candidates(row, &address);
    let is_named = row.is_named || address.kind.is_heartbeat();
    let counts = |target: &&FleetTarget| match &target.group {
        Some(group) if is_local => names_built_in(target) || fleet.site_group(group).is_none(),
        group => row.group.is_none() || *group == row.group,
    };
    let is_same = |target: &&FleetTarget| {
        counts(target)
            && has_check(target, row, &exchange)
            && (!is_named || address == target.full_address())
    };
    let find_same = |name: &str| look_up(fleet, index, name).into_iter().find(is_same);
    if let Some(group) = &row.group {
        // Devices at different locations often have the same name. If the name is already taken
        // outside this group, prefix it with the group's name.
        let is_taken = look_up(fleet, index, &names[0]).iter().any(|it| it.group != row.group);
        // The name may also have been taken only when this target was added.
        let prefixed = format!("{group}-{}", names[0]);
        let was_taken = is_named
            && !row_names.contains_key(&prefixed)
            && find_same(&prefixed).is_some()
            && find_same(&names[0]).is_none();
        if is_taken || was_taken {
            names = names.iter().map(|name| format!("{group}-{name}")).collect();
        }
    }

    let same = if is_named {
        find_same(&names[0])
    } else {
        let positions =
            similar_checks(index, &address_key(&address, row.group.as_ref()), &exchange);
        positions.into_iter().map(|position| &fleet.targets[position]).find(is_same)
    };
    // Also look for an existing target that has no explicit name, and so is named after its
    // address.
    let unnamed = look_up(fleet, index, &default_name_for(&address));
    let unnamed = unnamed.into_iter().filter(counts).find(|target| {
        let is_unnamed = row.names.is_empty() && target.name.as_str().starts_with('-');
        is_unnamed && target.full_address() == address
    });
    if let Some(target) = same.or(unnamed) {
        return Ok(RowTarget::Present(target));
    }
    if let Some(target) = look_up(fleet, index, &names[0]).first().filter(|_| is_named) {
        let name = &target.name;
        let address = target.full_address();
        let place = target.group.as_ref().map_or_default(|it| format!(" in the group {it}"));
        let remedy = if target.group == row.group {
            format!("to change it, run: {}", hint::manager(&format!("set {name} address=ADDRESS")))
        } else {
            "choose another name".to_string()
        };
        return Err(SkipReason::Unparsable(format!(
            "target {name} already exists{place}, with the address {address}; {remedy}"
        )));
    }

    // A device has moved if no entry with its name has its host any more.
    let hosts = row.names.first().and_then(|name| row_names.get(name));
    let find_moved = |name: &String| {
        let target = fleet.targets[..first_new].get(*index.get(name)?.first()?)?;
        (counts(&target) && !hosts?.contains(&target.address.host)).then_some(target)
    };
    // An earlier import may also have taken the name for the host.
    let by_host =
        names.last().and_then(find_moved).filter(|it| it.address.host == Host::from(&*names[0]));
    let moved = find_moved(&names[0]).or(by_host.filter(|_| !is_named));
    if let Some(target) = moved.filter(|target| !target.kind.is_heartbeat()) {
        let same_port =
            names.iter().filter_map(find_moved).find(|it| it.address.port == address.endpoint.port);
        let target @ FleetTarget { name, .. } = same_port.unwrap_or(target);
        let old = target.full_address();
        let set =
            hint::manager(&format!("set {name} {}", hint::quote(&format!("address={address}"))));
        return Ok(RowTarget::Moved(format!("{name} is at {old} so far; to move it, run: {set}")));
    }

    let name = unused_name(&names, index, next_numbers).parse().map_err(SkipReason::Unparsable)?;
    let title = row.names.first().and_then(|typed| naming::title(typed));
    let target =
        FleetTarget { exchange, title, group: row.group.clone(), ..FleetTarget::at(name, address) };
    match target.mistakes().pop() {
        Some(mistake) => Err(SkipReason::Unparsable(mistake)),
        None => Ok(RowTarget::New(Box::new(target))),
    }
}

/// Returns the first of `names` that no target has. If all are taken, returns the first with a number
/// appended. `next` holds the next number to try for each name.
pub(super) fn unused_name(
    names: &[String],
    index: &TargetIndex,
    next: &mut HashMap<String, usize>,
) -> String {
    if let Some(name) = names.iter().find(|name| !index.contains_key(*name)) {
        return name.clone();
    }
    let number = next.entry(names[0].clone()).or_insert(2);
    while index.contains_key(&format!("{}-{number}", names[0])) {
        *number += 1;
    }
    format!("{}-{number}", names[0])
}
