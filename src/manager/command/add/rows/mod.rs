//! Adds a target for each typed or imported row that the fleet doesn't have yet.

mod matching;
mod new_target;
mod outcome;

use std::collections::{HashMap, HashSet};

use self::matching::{
    TargetIndex, address_key, find_ungrouped, has_namesake_on_host, index_target, look_up,
    named_hosts, names_built_in, row_host_key, twin_at_home,
};
use self::new_target::{RowNames, RowTarget, new_target, unused_name};
use self::outcome::{LISTED_ALIASES_MAX, PING_HINT, UNGROUPED_HINT, label};
use super::{home, names, twins};
use crate::base::hint;
use crate::config::quoted;
use crate::fleet::{
    BUILT_IN, Fleet, NO_PORT, Placements, RowTraits, SCHEMES_HINT, Service, SkipReason, USES_UDP,
};
use crate::model::Name;

pub use outcome::AddOutcome;

/// Adds a target for each input row that isn't in the fleet yet.
///
/// Rows that are invalid or unsupported are skipped, and are listed in the outcome.
pub fn add_rows(fleet: &mut Fleet, rows: &[Service]) -> AddOutcome {
    let mut outcome = add_rows_to(fleet, rows, &RowTraits::default(), None);
    outcome.list_new_targets(fleet, usize::MAX);
    outcome
}

/// Like [`add_rows`]. A row without a port is left out if, within its group, another row gives its host
/// a port, or a target on that host has its name, or had it before a rename.
///
/// One of the [`twins`] stands for the rows of one group, unless a row without a group matches it
/// too. With `group`, the value of `--group`, the user says that the devices are at another site.
pub(super) fn add_rows_to(
    fleet: &mut Fleet,
    rows: &[Service],
    traits: &RowTraits,
    group: Option<&Name>,
) -> AddOutcome {
    let mut index = TargetIndex::new();
    for (position, target) in fleet.targets.iter().enumerate() {
        index_target(&mut index, target, position);
    }

    let mut outcome = AddOutcome::default();
    let mut next_numbers = HashMap::new();
    let first_new = fleet.targets.len();
    // The targets that earlier rows of a list stood for.
    let mut listed = HashSet::new();
    let mut row_names = RowNames::new();
    // The rows without a group that a target in a group stands for.
    let mut found_in_groups = Vec::new();
    // The group whose rows each ungrouped target stands for, by the target's position.
    let mut owners = HashMap::new();
    let mut ungrouped: Vec<_> = rows.iter().map(|row| find_ungrouped(fleet, &index, row)).collect();
    let first_ping = rows.len() - traits.ping_count;
    twins::rule_out_other_sites(fleet, rows, first_ping, &mut ungrouped);
    let checked: HashSet<_> = rows[..first_ping].iter().filter_map(row_host_key).collect();
    let named_hosts = if first_ping < rows.len() { named_hosts(fleet) } else { HashSet::new() };
    for (row, position) in rows.iter().zip(&ungrouped) {
        owners.extend(position.filter(|_| row.group.is_none()).map(|at| (at, &row.group)));
        let Some(name) = row.names.first().filter(|it| !traits.shared_names.contains(*it)) else {
            continue;
        };
        let host = row.endpoint.as_ref().ok().map(|(address, _)| &address.endpoint.host);
        row_names.entry(name).or_default().extend(host);
    }
    for (number, (row, position)) in rows.iter().zip(ungrouped).enumerate() {
        let is_local = traits.is_local(row);
        let schedule = traits.schedule(number);
        let mut found =
            new_target(row, is_local, &row_names, fleet, &index, &mut next_numbers, first_new);
        let is_new_in_group = row.group.is_some() && matches!(found, Ok(RowTarget::New(_)));
        let may_own = |at: &usize| **owners.entry(*at).or_insert(&row.group) == row.group;
        if let Some(at) = position.filter(|_| is_new_in_group).filter(may_own) {
            if group.is_none() {
                found = Ok(RowTarget::Present(&fleet.targets[at]));
            } else {
                outcome.remedies.insert(UNGROUPED_HINT);
            }
        }
        match found {
            Ok(RowTarget::Present(target)) => {
                let is_repeated = !row.is_named && !listed.insert(target.name.clone());
                outcome.record_present(row, target, is_repeated);
                if row.group.is_none() && target.group.is_some() && !is_repeated {
                    found_in_groups.push(row);
                }
                // A disabled row must not pause another one that has taken over its address.
                let position = index[target.name.as_str()][0];
                if position >= first_new {
                    fleet.targets[position].paused &= schedule.is_paused;
                }
            }
            Ok(_)
                if number >= first_ping
                    && (row_host_key(row).is_some_and(|key| checked.contains(&key))
                        || has_namesake_on_host(&named_hosts, row)) =>
            {
                outcome
                    .skipped
                    .push(format!("{} {NO_PORT}, and its host already has a target", label(row)));
                outcome.remedies.insert(PING_HINT);
                outcome.covered += 1;
            }
            Ok(RowTarget::Moved(message)) => outcome.skipped.push(message),
            Ok(RowTarget::New(mut target)) => {
                listed.insert(target.name.clone());
                if !target.kind.is_heartbeat() {
                    target.settings.interval = schedule.interval;
                }
                target.paused = schedule.is_paused;
                if is_local {
                    target.agents = Some(vec![BUILT_IN.parse().expect("a valid name")]);
                    outcome.local.insert(target.name.clone());
                }
                if let Some(cron) = target.kind.cron_mut() {
                    let zone = cron.zone.insert(fleet.zone_of(target.group.as_ref()));
                    outcome.note(format!("the schedule of {{}} is in {zone}; if the job's host uses another time zone, run: {}", hint::manager("set NAME zone=ZONE")), &target.name);
                }
                if let (Some(group), Some(twin)) = (&row.group, twin_at_home(fleet, &index, row)) {
                    let command = hint::manager(&format!("set NAME group={group}"));
                    outcome.note(format!("the same check exists without a group: {{}}; to move that instead, remove the new target, and run: {command}"), &twin.name);
                }
                outcome.record_added(row, &target);
                index_target(&mut index, &target, fleet.targets.len());
                fleet.targets.push(*target);
            }
            Err(SkipReason::Unsupported(reason)) => {
                outcome.remedies.extend(match reason {
                    NO_PORT => Some(PING_HINT),
                    USES_UDP => Some(SCHEMES_HINT),
                    _ => None,
                });
                outcome.skipped.push(format!("{} {reason}", label(row)));
            }
            Err(SkipReason::Unparsable(expected)) => {
                let name = row.names.first().filter(|_| !row.is_named);
                let name = name.map_or_default(|name| format!("{name} at "));
                outcome.skipped.push(format!("{name}{}: {expected}", quoted(&row.text)));
                outcome.invalid += 1;
            }
        }
    }

    if fleet.has_built_in_agent() {
        outcome.missing_at_home = missing_at_home(fleet, index, &found_in_groups);
    }
    outcome.describe_new_targets(fleet, &Placements::default());
    outcome
}

/// Returns a [`home::argument`] with a free name for each of `rows` whose address the built-in agent
/// doesn't probe.
fn missing_at_home(
    fleet: &Fleet,
    mut index: TargetIndex,
    rows: &[&Service],
) -> Vec<Option<String>> {
    let mut arguments = Vec::new();
    for row in rows.iter().take(LISTED_ALIASES_MAX) {
        let Ok((address, _)) = &row.endpoint else { continue };
        let targets = look_up(fleet, &index, &address_key(address, None));
        let is_probed_here = targets.iter().any(|it| it.probers().is_none() || names_built_in(it));
        if is_probed_here || address.kind.is_heartbeat() {
            continue;
        }
        let own = names::candidates(row, address).swap_remove(0);
        let names = [own.clone(), format!("{BUILT_IN}-{own}")];
        let name = unused_name(&names, &index, &mut HashMap::new());
        arguments.push(home::argument(&name, row));
        index.insert(name, Vec::new());
    }
    arguments
}
