//! Adds a target for each typed or imported row that the fleet doesn't have yet, and describes the
//! outcome.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt;

use super::{LISTED_NAMES_MAX, home, names, preview, twins};
use crate::base::error::Result;
use crate::base::hint;
use crate::base::secret::Credentials;
use crate::base::text::{format_list, limit_lines, list_if_any};
use crate::base::units::Host;
use crate::config::{Exchange, PROBLEMS_MAX, quoted};
use crate::fleet::edit::{Setting, fail_on_problems};
use crate::fleet::{
    BUILT_IN, Fleet, FleetTarget, NO_PORT, Placements, RowTraits, SCHEMES_HINT, Service,
    SkipReason, USES_UDP, default_name_for, has_udp_scheme, naming, require_interface,
    unspoken_scheme, url_problem,
};
use crate::model::{CheckKind, Name, TargetAddress};
use crate::sys::container;

const PING_HINT: &str =
    "to ping a host that has no port, give it the Type ping in a table, or write it as ping://HOST";
const PINGED: &str = "checked with ping, because there is no port: {}";
const RENAMED: &str = "a name can have only Latin letters, so {}, with the original as the title; to change a name, run";
const CONTAINER_HINT: &str = "on a bridge, localhost is this container; to check its host, use the host's address in the LAN";
const COLLISION_HINT: &str = "rows with the same address may be devices at different sites: give each row an existing group, or import each site with --group";
const UNGROUPED_HINT: &str = "the fleet already had some of these names and addresses without a group; set NAME group=GROUP moves such a target, and remove NAME deletes a duplicate";

/// Maximum number of rows that a hint names as already present.
const LISTED_ALIASES_MAX: usize = 100;

/// The outcome of adding a list of targets to a fleet.
#[derive(Debug, Default)]
pub struct AddOutcome {
    /// The names of the new targets.
    pub added: Vec<String>,
    /// A line with the name and address of each new target.
    listing: Vec<String>,
    /// The new targets that were given to the built-in agent, because their site is no group.
    local: HashSet<Name>,
    /// For each input row whose target was already in the fleet, that target's name.
    pub(super) present: Vec<Name>,
    /// A note for each row whose target has another name, or a group that the row lacks.
    aliases: Vec<String>,
    /// Whether any row whose target was present has no group.
    lacks_group: bool,
    /// The [`home::argument`] of each row that only other sites check.
    missing_at_home: Vec<Option<String>>,
    /// The values of `--set`.
    pub(super) settings: Vec<Setting>,
    /// The targets that were present, and don't have those settings.
    pub(super) lacking_settings: Vec<Name>,
    /// One message for each input row that was skipped, with the reason.
    pub(super) skipped: Vec<String>,
    /// The number of skipped rows that were invalid, as opposed to valid but unsupported.
    pub(super) invalid: usize,
    /// The number of skipped rows that have no port, and whose hosts have other targets.
    pub(super) covered: usize,
    /// Lines that name the columns, values and lines of a list that were not used.
    pub(super) ignored: Vec<String>,
    /// The names of the new heartbeat targets.
    pub heartbeats: Vec<Name>,
    /// The new targets that each note is about, by its text, in which `{}` stands for them.
    notes: BTreeMap<String, Vec<String>>,
    /// Lines that say who probes the new targets, and that warn about their settings.
    warnings: Vec<String>,
    /// Lines that say how to limit the new targets to a site, which is a group with its own agents.
    site_hints: Vec<String>,
    /// What to do about the skipped rows, and about likely mistakes.
    pub(super) remedies: BTreeSet<&'static str>,
    /// Whether the new targets won't be saved, so that no other command can change them.
    pub(super) is_dry_run: bool,
    /// Whether the rows come from item 1 of the menu, which has no options.
    pub(in crate::manager::command) is_from_menu: bool,
}

impl AddOutcome {
    /// Returns hints about anything in the new targets that may surprise the user.
    pub fn hints(&self) -> Vec<String> {
        let mut hints = self.ignored.clone();
        if let Some(names) = list_if_any(&self.lacking_settings, LISTED_ALIASES_MAX) {
            hints.push(format!("already present, and not changed by --set: {names}"));
        }
        hints.extend(self.alias_hint());
        for (text, names) in &self.notes {
            hints.push(text.replacen("{}", &format_list(names, LISTED_NAMES_MAX), 1));
        }
        hints.extend(self.warnings.iter().cloned());
        hints.extend(self.remedies.iter().map(|remedy| remedy.to_string()));
        if self.is_dry_run && hints.iter().any(|hint| hint.contains("set NAME")) {
            hints.push("set works on the new targets only once they are added".to_string());
        }
        hints
    }

    /// Names the rows that are present under another name or in a group, and says what to do if they
    /// are other devices.
    fn alias_hint(&self) -> Option<String> {
        let aliases = list_if_any(&self.aliases, LISTED_ALIASES_MAX)?;
        let remedy = if !self.missing_at_home.is_empty() {
            let instructions = home::instructions(&self.missing_at_home, &self.settings);
            format!("for a device at the manager's site, {instructions}")
        } else if self.is_from_menu {
            format!("to rename a target, type: {}", hint::manager("set NAME name=NEW"))
        } else if self.lacks_group {
            "for a device at another site, add --group SITE".to_string()
        } else {
            return Some(format!("already present: {aliases}"));
        };
        Some(format!("already present: {aliases}; {remedy}"))
    }

    /// Fails if a target that was present lacks the settings, because `add` doesn't change it.
    pub(super) fn require_settings(&self) -> Result<()> {
        let Some(name) = self.lacking_settings.first() else { return Ok(()) };
        let command = hint::manager(&format!("set {name} KEY=VALUE"));
        let mut lines = vec![format!(
            "target {name} already exists, with other settings; to change them, run: {command}"
        )];
        lines.extend(self.alias_hint());
        Err(lines.join("\n").into())
    }

    /// Returns a line with the name and address of each new target, followed by the hints.
    pub(in crate::manager::command) fn brief_lines(&self) -> Vec<String> {
        self.listing.iter().map(|line| format!("  {line}")).chain(self.hints()).collect()
    }

    /// Returns one sentence for the whole outcome, if that is one new target of `fleet` and nothing
    /// about it needs explaining. Its address already shows whether it is pinged.
    pub(super) fn as_sentence(&self, fleet: &Fleet) -> Option<String> {
        let is_alone = self.added.len() == 1 && self.present.is_empty();
        let has_hints = self.hints().len() > usize::from(self.notes.contains_key(PINGED));
        let target = fleet.targets.last().filter(|_| is_alone && !has_hints)?;
        Some(format!("Added {} ({}).", target.name, preview::masked_address(target)))
    }

    /// Returns the lines that describe the targets of a list, and whatever else of it is ignored.
    pub(in crate::manager::command) fn conversion_lines(&self) -> Vec<String> {
        let mut skipped =
            Vec::from_iter(self.skipped.iter().map(|reason| format!("left out: {reason}")));
        limit_lines(&mut skipped, PROBLEMS_MAX, |count| format!("left out: {count} more"));
        self.brief_lines().into_iter().chain(skipped).collect()
    }

    /// Records that `target` was added for `row`.
    fn record_added(&mut self, row: &Service, target: &FleetTarget) {
        let FleetTarget { name, address, kind, .. } = target;
        self.added.push(name.to_string());
        if let Some(typed) = row.names.first().filter(|typed| naming::loses_letters(typed)) {
            let text = format!("{RENAMED}: {}", hint::manager("set NAME name=NEW"));
            self.note(text, format!("{} is {name}", quoted(typed)));
        }
        if let Some(scheme) = unspoken_scheme(&row.text) {
            let check = match target.exchange.tls {
                Some(_) => "a TLS check, which tests the handshake and watches the certificate",
                None => "a TCP check, which only connects to the port",
            };
            self.note(
                format!("{{}}: there is no check for {scheme}://, so this becomes {check}"),
                name,
            );
        }
        if *kind == CheckKind::Ping {
            self.note(PINGED, name);
        }
        if kind.is_heartbeat() {
            self.heartbeats.push(name.clone());
        } else if address.is_loopback() && container::is_inside() {
            self.remedies.insert(CONTAINER_HINT);
        }
    }

    fn note(&mut self, text: impl Into<String>, target: impl fmt::Display) {
        self.notes.entry(text.into()).or_default().push(target.to_string());
    }

    /// Records that the fleet has a `target` for `row`. `is_repeated` says whether an earlier row
    /// stood for that target too, although the two may be different devices.
    fn record_present(&mut self, row: &Service, target: &FleetTarget, is_repeated: bool) {
        let label = label(row);
        let name = &target.name;
        if is_repeated {
            self.skipped.push(format!("{label} has the same address as an earlier row ({name})"));
            self.remedies.insert(COLLISION_HINT);
            return;
        }
        self.present.push(name.clone());
        self.lacks_group |= row.group.is_none();
        match (&target.group, &row.group) {
            (Some(group), None) => {
                self.aliases.push(format!("{label} (as {name} in the group {group})"));
            }
            (None, Some(group)) => {
                let command = hint::manager(&format!("set NAME group={group}"));
                self.note(format!("already present without a group: {{}}; if {group} has other devices at these addresses, import their rows with --group {group}; otherwise, run for each: {command}"), name);
            }
            _ if names::fits(row, name) => {}
            _ => self.aliases.push(format!("{label} (as {name})")),
        }
    }

    /// Records who will probe the new targets, which are the last ones of `fleet`, and any warnings
    /// about their settings.
    pub fn describe_new_targets(&mut self, fleet: &Fleet, placements: &Placements) {
        let first_new = fleet.targets.len() - self.added.len();
        let added = &fleet.targets[first_new..];
        self.warnings.clear();
        if !added.is_empty() && fleet.has_separate_agents() {
            let is_obvious = hint::IS_IN_MENU.get() && fleet.is_single_site();
            let mut fleet = fleet.clone();
            fleet.targets.drain(..first_new);
            fleet.derive_targets();
            let placements = &mut placements.clone();
            placements.locate_host(&fleet, &|_| None);
            fleet.assign(Some(placements));
            self.warnings = if is_obvious {
                fleet.exclusions_since(&Fleet::default(), placements)
            } else {
                fleet.describe_all(fleet.targets.iter(), placements)
            };
            self.site_hints = site_hints(&fleet, placements, self.is_dry_run);
        }
        // `--set` may have chosen other agents.
        let local = added.iter().filter(|it| self.local.contains(&it.name) && names_built_in(it));
        if let Some(names) = list_if_any(local.map(|target| &target.name), LISTED_NAMES_MAX) {
            let command = hint::manager("set NAME group=GROUP agents=");
            self.warnings.push(format!("added with agents=local, because their site is no group: {names}; to move one to another site, run: {command}"));
        }
        self.warnings.extend(added.iter().find_map(|it| it.check_warnings().pop()));
    }

    /// Has the outcome show up to `limit` of the new targets, the last ones of `fleet`, with their addresses.
    pub(super) fn list_new_targets(&mut self, fleet: &Fleet, limit: usize) {
        self.listing =
            preview::listing(&fleet.targets[fleet.targets.len() - self.added.len()..], limit);
    }

    /// Returns `self` if no input row was skipped, and otherwise an error that lists the reasons.
    pub fn require_none_skipped(self) -> Result<AddOutcome> {
        fail_on_problems(self.skipped.clone())?;
        Ok(self)
    }
}

impl fmt::Display for AddOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} added, {} already present", self.added.len(), self.present.len())?;
        match self.skipped.len() {
            0 => {}
            1 => write!(f, ", 1 left out: {}", self.skipped[0])?,
            count => write!(f, ", {count} left out:\n  {}", self.skipped.join("\n  "))?,
        }
        if !self.listing.is_empty() {
            write!(f, "\nnew:\n  {}", self.listing.join("\n  "))?;
        }
        self.hints().iter().chain(&self.site_hints).try_for_each(|hint| write!(f, "\n{hint}"))
    }
}

/// Maps a target's name and its [`address_key`]s to indices into [`Fleet::targets`].
///
/// The two kinds of key can't collide, because only addresses contain a colon.
type TargetIndex = HashMap<String, Vec<usize>>;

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

/// Returns the row's name or, if it has none, its text without any password.
fn label(row: &Service) -> String {
    row.names.first().cloned().unwrap_or_else(|| Credentials::take_from(&row.text).0)
}

/// Returns how to limit a target of `fleet` to one site, unless all of them have their agents.
fn site_hints(fleet: &Fleet, placements: &Placements, is_dry_run: bool) -> Vec<String> {
    let mut hints = Vec::new();
    let open: Vec<_> = fleet.targets_to_place().collect();
    let Some(target) = open.first() else { return hints };
    let unplaced: Vec<_> = open.iter().filter(|it| !placements.is_at_home(it)).collect();
    let sites = fleet.groups.iter().filter(|group| !group.agents.is_empty());
    let sites: Vec<&str> = sites.map(|group| group.name.as_str()).collect();
    if let ([first, rest @ ..], [site, others @ ..]) = (&unplaced[..], &sites[..]) {
        let name = if rest.is_empty() { first.name.as_str() } else { "NAME" };
        let has_choice = first.assigned_agents().is_none_or(|agents| agents.len() > 1);
        if has_choice && fleet.has_built_in_agent() {
            let command = hint::manager(&format!("set {name} agents=local"));
            let how = if is_dry_run {
                "use --set agents=local".into()
            } else {
                format!("run: {command}")
            };
            hints.push(format!("to probe only from the manager's site, {how}"));
        }
        // With several sites, a command that is ready to paste would probably name the wrong one.
        let (site, place) = match others {
            [] => (*site, site.to_string()),
            _ => ("SITE", format!("one site ({})", format_list(&sites, LISTED_NAMES_MAX))),
        };
        let mut option = format!("--group {site}");
        if !is_dry_run {
            option += &format!(", or run: {}", hint::manager(&format!("set {name} group={site}")));
        }
        hints.push(format!("to probe only from {place}, use {option}"));
    }
    if let Some(group) = &target.group {
        let command = hint::manager(&format!("invite NAME --group {group}"));
        hints.push(format!("if {group} is a site of its own, give it an agent now: {command}"));
    }
    hints
}

fn index_target(index: &mut TargetIndex, target: &FleetTarget, position: usize) {
    let mut keys = vec![target.name.to_string(), address_key(&target.full_address(), None)];
    if let Some(group) = &target.group {
        keys.push(address_key(&target.full_address(), Some(group)));
    }
    for key in keys {
        index.entry(key).or_default().push(position);
    }
}

/// Returns the key under which an address is looked up. The key includes the group, because
/// different locations often use the same private addresses.
fn address_key(address: &TargetAddress, group: Option<&Name>) -> String {
    let address = address.to_string().to_lowercase();
    format!("{address} {}", group.map_or("", Name::as_str))
}

/// Identifies a host within a group.
type HostKey = (String, Option<Name>);

fn host_key(host: &Host, group: &Option<Name>) -> HostKey {
    (host.to_string().to_lowercase(), group.clone())
}

fn row_host_key(row: &Service) -> Option<HostKey> {
    Some(host_key(&row.host()?, &row.group))
}

/// Returns the name of each target, and its previous name, together with its host.
fn named_hosts(fleet: &Fleet) -> HashSet<(String, HostKey)> {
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
fn has_namesake_on_host(named: &HashSet<(String, HostKey)>, row: &Service) -> bool {
    let (Ok((address, _)), Some(host)) = (&row.endpoint, row_host_key(row)) else { return false };
    let name = names::candidates(row, address).swap_remove(0);
    let with_group = row.group.as_ref().map(|group| format!("{group}-{name}"));
    with_group.into_iter().chain([name]).any(|name| named.contains(&(name, host.clone())))
}

/// Returns whether `target` or its group lists the built-in agent.
fn names_built_in(target: &FleetTarget) -> bool {
    target.probers().into_iter().flatten().any(|agent| agent.names_built_in())
}

/// Returns the targets that are indexed under `key`.
fn look_up<'f>(fleet: &'f Fleet, index: &TargetIndex, key: &str) -> Vec<&'f FleetTarget> {
    index.get(key).into_iter().flatten().map(|position| &fleet.targets[*position]).collect()
}

/// Returns the position of a target without a group that has the name and the check of a listed `row`.
fn find_ungrouped(fleet: &Fleet, index: &TargetIndex, row: &Service) -> Option<usize> {
    let (address, exchange) = row.endpoint.as_ref().ok().filter(|_| !row.is_named)?;
    index.get(&address_key(address, None))?.iter().copied().find(|position| {
        let target = &fleet.targets[*position];
        target.group.is_none() && names::fits(row, &target.name) && has_check(target, row, exchange)
    })
}

/// Returns a target without a group that has the check of a typed `row`, unless the row's group is
/// another site.
fn twin_at_home<'f>(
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
    let targets = look_up(fleet, index, &address_key(address, None));
    targets.into_iter().find(|it| it.group.is_none() && has_check(it, row, exchange))
}

/// The target that an input row stands for.
enum RowTarget<'f> {
    New(Box<FleetTarget>),
    Present(&'f FleetTarget),
    /// The row has the name of a target, but another host. The text says how to move the target.
    Moved(String),
}

/// The names of all entries in the input, each with its hosts.
type RowNames<'r> = HashMap<&'r String, HashSet<&'r Host>>;

/// Builds the target for one entry of the input, unless the fleet already has that target.
///
/// Duplicates are normally detected by address and group. Heartbeat checks and targets typed on the
/// command line are compared by name and address instead. For a URL, the HTTP request must match
/// too. If the entry has a group, only that group's targets count, and if it `is_local`, those of other
/// sites don't. The targets from `first_new` on are those of earlier entries.
///
/// Fails if the entry is invalid or unsupported, or if it is compared by name and a different
/// target already has that name.
fn new_target<'f>(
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
    let find_same = |key: &str| {
        look_up(fleet, index, key).into_iter().filter(counts).find(|target| {
            has_check(target, row, &exchange) && (!is_named || address == target.full_address())
        })
    };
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

    let key = if is_named { names[0].clone() } else { address_key(&address, row.group.as_ref()) };
    // Also look for an existing target that has no explicit name, and so is named after its
    // address.
    let unnamed = look_up(fleet, index, &default_name_for(&address));
    let unnamed = unnamed.into_iter().filter(counts).find(|target| {
        let is_unnamed = row.names.is_empty() && target.name.as_str().starts_with('-');
        is_unnamed && target.full_address() == address
    });
    if let Some(target) = find_same(&key).or(unnamed) {
        return Ok(RowTarget::Present(target));
    }
    if let Some(target) = look_up(fleet, index, &key).first().filter(|_| is_named) {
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
    Ok(RowTarget::New(Box::new(target)))
}

/// Returns whether `target` has everything that a URL can express about the check `listed` in `row`.
/// Settings that were added to it later, such as an expected text, make no difference.
fn has_check(target: &FleetTarget, row: &Service, listed: &Exchange) -> bool {
    let existing = &target.exchange;
    let (Some(old), Some(new)) = (existing.http_preset(), listed.http_preset()) else {
        let is_same_protocol = existing.tls == listed.tls && existing.script == listed.script;
        // Earlier releases ignored a list's type column, and importing it again must add nothing.
        let only_connects =
            Exchange { is_tls_implied: existing.is_tls_implied, ..Exchange::default() };
        let lacks_only_type = *existing == only_connects && !row.text.contains("://");
        return is_same_protocol || lacks_only_type || *listed == Exchange::default();
    };
    let is_same_login = (&old.user, &old.http.password) == (&new.user, &new.http.password);
    old.name == new.name && old.path == new.path && (is_same_login || new.user.is_none())
}

/// Returns the first of `names` that no target has. If all are taken, returns the first with a number
/// appended. `next` holds the next number to try for each name.
fn unused_name(names: &[String], index: &TargetIndex, next: &mut HashMap<String, usize>) -> String {
    if let Some(name) = names.iter().find(|name| !index.contains_key(*name)) {
        return name.clone();
    }
    let number = next.entry(names[0].clone()).or_insert(2);
    while index.contains_key(&format!("{}-{number}", names[0])) {
        *number += 1;
    }
    format!("{}-{number}", names[0])
}
