//! Finds the targets of the fleet that a row already stands for.

use std::collections::{HashMap, HashSet};
use std::iter::once;

use crate::base::units::Host;
use crate::config::script::{Exchange, TlsMode};
use crate::fleet::{Fleet, FleetTarget, Service};
use crate::manager::command::add::names;
use crate::model::script::preset::Preset;
use crate::model::{Name, TargetAddress};

/// Maps a target's name, its [`address_key`]s and its [`request_key`]s to indices into [`Fleet::targets`].
///
/// The keys can't collide, because they differ in their number of spaces.
pub(super) type TargetIndex = HashMap<String, Vec<usize>>;

pub(super) fn index_target(index: &mut TargetIndex, target: &FleetTarget, position: usize) {
    let mut keys = vec![target.name.to_string()];
    for group in once(None).chain(target.group.as_ref().map(Some)) {
        let address = address_key(&target.full_address(), group);
        keys.extend([request_key(&address, target.exchange.http_preset()), address]);
    }
    for key in keys {
        index.entry(key).or_default().push(position);
    }
}

/// Returns the key under which an address is looked up. The key includes the group, because
/// different locations often use the same private addresses.
pub(super) fn address_key(address: &TargetAddress, group: Option<&Name>) -> String {
    let address = address.to_string().to_lowercase();
    format!("{address} {}", group.map_or("", Name::as_str))
}

/// Returns the key of the targets under an [`address_key`] that request the same path as `http`, or
/// that are no HTTP checks if that is `None`.
fn request_key(address_key: &str, http: Option<&Preset>) -> String {
    format!("{address_key} {}", http.map_or("", |preset| preset.path.as_deref().unwrap_or("/")))
}

/// Returns the positions of the targets under an [`address_key`] that may have the `listed` check, in
/// ascending order. That leaves out other paths, of which one host can have thousands.
pub(super) fn similar_checks(
    index: &TargetIndex,
    address_key: &str,
    listed: &Exchange,
) -> Vec<usize> {
    let keys = match listed.http_preset() {
        None => vec![address_key.to_string()],
        http => vec![request_key(address_key, http), request_key(address_key, None)],
    };
    let mut positions =
        Vec::from_iter(keys.iter().filter_map(|key| index.get(key)).flatten().copied());
    positions.sort_unstable();
    positions
}

/// Identifies a host within a group.
type HostKey = (String, Option<Name>);

fn host_key(host: &Host, group: &Option<Name>) -> HostKey {
    (host.to_string().to_lowercase(), group.clone())
}

pub(super) fn row_host_key(row: &Service) -> Option<HostKey> {
    Some(host_key(&row.host()?, &row.group))
}

/// Returns the name of each target, and its previous name, together with its host.
pub(super) fn named_hosts(fleet: &Fleet) -> HashSet<(String, HostKey)> {
    let mut named = HashSet::new();
    for target in &fleet.targets {
        for name in [&target.name].into_iter().chain(&target.was) {
            named.insert((name.to_string(), host_key(&target.address.host, &target.group)));
        }
    }
    named
}

/// Returns whether the row's host is among the [`named_hosts`] with the row's name, which may follow
/// its group's.
pub(super) fn has_namesake_on_host(named: &HashSet<(String, HostKey)>, row: &Service) -> bool {
    let (Ok((address, _)), Some(host)) = (&row.endpoint, row_host_key(row)) else { return false };
    let name = names::candidates(row, address).swap_remove(0);
    let with_group = row.group.as_ref().map(|group| format!("{group}-{name}"));
    with_group.into_iter().chain([name]).any(|name| named.contains(&(name, host.clone())))
}

/// Returns whether `target` or its group lists the built-in agent.
pub(super) fn names_built_in(target: &FleetTarget) -> bool {
    target.probers().into_iter().flatten().any(|agent| agent.names_built_in())
}

/// Returns the targets that are indexed under `key`.
pub(super) fn look_up<'f>(
    fleet: &'f Fleet,
    index: &TargetIndex,
    key: &str,
) -> Vec<&'f FleetTarget> {
    index.get(key).into_iter().flatten().map(|position| &fleet.targets[*position]).collect()
}

/// Returns the position of a target without a group that has the name and the check of a listed `row`.
pub(super) fn find_ungrouped(fleet: &Fleet, index: &TargetIndex, row: &Service) -> Option<usize> {
    let (address, exchange) = row.endpoint.as_ref().ok().filter(|_| !row.is_named)?;
    similar_checks(index, &address_key(address, None), exchange).into_iter().find(|position| {
        let target = &fleet.targets[*position];
        target.group.is_none() && names::fits(row, &target.name) && has_check(target, row, exchange)
    })
}

/// Returns a target without a group that has the check of a typed `row`, unless the row's group is
/// another site.
pub(super) fn twin_at_home<'f>(
    fleet: &'f Fleet,
    index: &TargetIndex,
    row: &Service,
) -> Option<&'f FleetTarget> {
    let (address, exchange) = row.endpoint.as_ref().ok().filter(|_| row.is_named)?;
    let name = row.group.as_ref()?;
    let group = fleet.site_group(name);
    let is_elsewhere =
        group.is_some_and(|it| it.agents.iter().all(|agent| !agent.names_built_in()));
    if is_elsewhere || address.kind.is_heartbeat() {
        return None;
    }
    let positions = similar_checks(index, &address_key(address, None), exchange);
    positions
        .into_iter()
        .map(|position| &fleet.targets[position])
        .find(|it| it.group.is_none() && has_check(it, row, exchange))
}

/// Returns whether `target` has everything that a URL can express about the check `listed` in `row`.
/// Settings that were added to it later, such as an expected text, make no difference.
pub(super) fn has_check(target: &FleetTarget, row: &Service, listed: &Exchange) -> bool {
    let existing = &target.exchange;
    let (Some(old), Some(new)) = (existing.http_preset(), listed.http_preset()) else {
        // STARTTLS is only the default of `submission://`, so the target may have another `tls`.
        let is_same_tls = existing.tls == listed.tls || listed.tls == Some(TlsMode::StartTls);
        let is_same_protocol = is_same_tls && existing.script == listed.script;
        // Earlier releases ignored a list's type column, and importing it again must add nothing.
        let only_connects =
            Exchange { is_tls_implied: existing.is_tls_implied, ..Exchange::default() };
        let lacks_only_type = *existing == only_connects && !row.text.contains("://");
        return is_same_protocol || lacks_only_type || *listed == Exchange::default();
    };
    let is_same_login = (&old.user, &old.http.password) == (&new.user, &new.http.password);
    old.name == new.name && old.path == new.path && (is_same_login || new.user.is_none())
}
