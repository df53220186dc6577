//! Adds a target for each typed or imported row that the fleet doesn't have yet, and describes the
//! outcome.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::net::IpAddr;

use super::{LISTED_NAMES_MAX, fail_on_problems, names};
use crate::base::error::Result;
use crate::base::secret::Credentials;
use crate::base::text::{format_list, truncate};
use crate::base::units::Host;
use crate::model::config::{
    Exchange, Fleet, FleetAgent, FleetTarget, NO_PORT, Placements, Service, SkipReason,
    default_name_for, misspelled_scheme, quoted,
};
use crate::model::{CheckKind, Name, TargetAddress};

pub(super) const PING_HINT: &str = "to ping a host that has no port, write it as ping://HOST";

/// If the user enters a name with letters that can't be transliterated for use in a target name,
/// the original name is saved as the target's comment. This is the maximum length of that comment
/// in bytes.
const TYPED_NAME_BYTES_MAX: usize = 200;

/// The outcome of adding a list of targets to a fleet.
#[derive(Debug, Default)]
pub struct AddOutcome {
    /// The names of the new targets.
    pub(super) added: Vec<String>,
    /// For each input row whose target was already in the fleet, that target's name.
    pub(super) present: Vec<Name>,
    /// One message for each input row that was skipped, with the reason.
    pub(super) skipped: Vec<String>,
    /// The number of skipped rows that were invalid, as opposed to valid but unsupported.
    pub(super) invalid: usize,
    /// Lines that name the columns, values and lines of a list that were not used.
    pub(super) ignored: Vec<String>,
    /// The sites to suggest as values for `--group`. A site is a group that has its own agents. The
    /// list is empty if every added target already belongs to a site.
    sites: Vec<Name>,
    /// The group of the new targets, if that group has no agents of its own.
    group_without_agent: Option<Name>,
    /// A note for each new target whose name was changed because it contained unsupported letters.
    /// Each note shows the original name and the new one.
    renamed: Vec<String>,
    /// The names of the new heartbeat targets.
    pub(super) heartbeats: Vec<Name>,
    /// The names of the new targets with a cron schedule, by the schedule's time zone.
    scheduled: BTreeMap<String, Vec<String>>,
    /// Lines that say who probes the new targets, if the fleet has agents to choose from.
    probers: Vec<String>,
    /// Whether a new target puts a password or token into the fleet file.
    stores_secret: bool,
    /// The names of the new ping targets.
    pinged: Vec<String>,
    /// Whether an input row was skipped only because it has no port.
    pub(super) lacks_port: bool,
    /// The first new target that was written as `dns://HOST:PORT`, without a name to look up. Such
    /// a target sends no DNS query, and only checks that the TCP port is open.
    dns_port: Option<FleetTarget>,
    /// A warning about the first new target whose URL has a variable that isn't expanded.
    unexpanded: Option<String>,
}

impl AddOutcome {
    /// Returns hints about anything in the new targets that may surprise the user.
    pub(crate) fn hints(&self) -> Vec<String> {
        let mut hints = self.ignored.clone();
        if !self.renamed.is_empty() {
            let renamed = format_list(&self.renamed, LISTED_NAMES_MAX);
            hints.push(format!("a name can have only Latin letters, so {renamed}; to change a name, run: set NAME name=NEW"));
        }
        if !self.pinged.is_empty() {
            let names = format_list(&self.pinged, LISTED_NAMES_MAX);
            hints.push(format!("checked with ping, because there is no port: {names}"));
        }
        for (zone, names) in &self.scheduled {
            let names = format_list(names, LISTED_NAMES_MAX);
            hints.push(format!("the schedule of {names} is in {zone}; if the job's host uses another time zone, run: set NAME zone=ZONE"));
        }
        hints.extend(self.probers.iter().cloned());
        if self.stores_secret {
            hints.push("the password is stored in the file; to keep it out, write ${NAME} in its place, in single quotes".to_string());
        }
        if self.lacks_port {
            hints.push(PING_HINT.to_string());
        }
        if let Some(FleetTarget { name, address, .. }) = &self.dns_port {
            hints.push(format!("{name} only checks that the TCP port is open; to send a query, add a name: dns://{address}/example.org"));
        }
        hints.extend(self.unexpanded.clone());
        hints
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
            count @ ..=LISTED_NAMES_MAX => {
                write!(f, ", {count} left out: {}", self.skipped.join(", "))?
            }
            count => write!(f, ", {count} left out:\n  {}", self.skipped.join("\n  "))?,
        }
        if !self.added.is_empty() {
            write!(f, "\nnew: {}", format_list(&self.added, LISTED_NAMES_MAX))?;
        }
        for hint in self.hints() {
            write!(f, "\n{hint}")?;
        }
        if let Some(site) = self.sites.first() {
            write!(f, "\nto probe from one site only, add --group {site}")?;
            if self.sites.len() > 1 {
                write!(f, " (other sites: {})", format_list(&self.sites[1..], LISTED_NAMES_MAX))?;
            }
        }
        if let Some(group) = &self.group_without_agent {
            write!(
                f,
                "\nif {group} is a site of its own, give it an agent now: tcpmon-manager invite NAME --group {group}"
            )?;
        }
        Ok(())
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
    let mut index = TargetIndex::new();
    for (position, target) in fleet.targets.iter().enumerate() {
        index_target(&mut index, target, position);
    }

    let mut outcome = AddOutcome::default();
    let mut next_numbers = HashMap::new();
    for row in rows {
        match new_target(row, fleet, &index, &mut next_numbers) {
            Ok(RowTarget::Present(name)) => outcome.present.push(name),
            Ok(RowTarget::New(mut target)) => {
                outcome.added.push(target.name.to_string());
                if let Some(typed) = row.names.first().filter(|typed| names::loses_letters(typed)) {
                    outcome.renamed.push(format!("{} is {}", quoted(typed), target.name));
                    target.comment = Some(truncate(typed, TYPED_NAME_BYTES_MAX).to_string());
                }
                if let Some(cron) = target.kind.cron_mut() {
                    let zone = fleet.zone_of(target.group.as_ref());
                    let names = outcome.scheduled.entry(zone.to_string()).or_default();
                    names.push(target.name.to_string());
                    cron.zone = Some(zone);
                }
                if target.kind.has_check_in_url() {
                    outcome.heartbeats.push(target.name.clone());
                }
                if target.kind == CheckKind::Ping {
                    outcome.pinged.push(target.name.to_string());
                }
                if target.kind.uses_tcp() && row.text.to_lowercase().contains("dns://") {
                    outcome.dns_port.get_or_insert_with(|| FleetTarget::clone(&target));
                }
                let preset = target.exchange.http_preset();
                if let Some(warning) = preset.and_then(|preset| preset.literal_warnings().pop()) {
                    outcome.unexpanded.get_or_insert(format!("{}: {warning}", target.name));
                }
                index_target(&mut index, &target, fleet.targets.len());
                fleet.targets.push(*target);
            }
            Err(SkipReason::Unsupported(reason)) => {
                outcome.lacks_port |= reason == NO_PORT;
                let (text, _) = Credentials::take_from(&row.text);
                outcome.skipped.push(format!("{} {reason}", row.names.first().unwrap_or(&text)));
            }
            Err(SkipReason::Unparsable(expected)) => {
                outcome.skipped.push(format!("{}: {expected}", quoted(&row.text)));
                outcome.invalid += 1;
            }
        }
    }

    describe_new_targets(fleet, &mut outcome);
    outcome
}

/// Records in `outcome` who will probe its new targets, which are the last ones of `fleet`, and
/// whether they contain a secret.
pub(super) fn describe_new_targets(fleet: &Fleet, outcome: &mut AddOutcome) {
    let first_new = fleet.targets.len() - outcome.added.len();
    outcome.stores_secret =
        fleet.targets[first_new..].iter().any(FleetTarget::has_literal_credentials);
    outcome.sites.clear();
    outcome.group_without_agent = None;
    if outcome.added.is_empty() || fleet.agents.iter().all(FleetAgent::is_built_in) {
        return;
    }
    let mut fleet = fleet.clone();
    fleet.targets.drain(..first_new);
    fleet.inherit_group_agents();
    let untried = Placements::default();
    fleet.assign(Some(&untried));
    outcome.probers = fleet.describe_all(fleet.targets.iter(), &untried);
    let exposed = fleet.exposure_warnings(&fleet.targets, None);
    outcome.probers.extend(exposed.iter().map(|warning| format!("warning: {warning}")));

    if let Some(unnamed) = fleet.targets.iter().find(|target| target.probers().is_none()) {
        let sites = fleet.groups.iter().filter(|group| !group.agents.is_empty());
        outcome.sites = sites.map(|group| group.name.clone()).collect();
        outcome.group_without_agent.clone_from(&unnamed.group);
    }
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
    match group {
        Some(group) => format!("{address} {group}"),
        None => address,
    }
}

/// Returns the targets that are indexed under `key`.
fn look_up<'a>(
    fleet: &'a Fleet,
    index: &'a TargetIndex,
    key: &str,
) -> impl Iterator<Item = &'a FleetTarget> + use<'a> {
    index.get(key).into_iter().flatten().map(|position| &fleet.targets[*position])
}

/// The target that an input row stands for.
enum RowTarget {
    New(Box<FleetTarget>),
    /// The fleet already has the target, under this name.
    Present(Name),
}

/// Builds the target for one entry of the input, unless the fleet already has that target.
///
/// Duplicates are normally detected by address and group. Heartbeat checks and targets typed on the
/// command line are compared by name and address instead. For a URL, the HTTP request must match
/// too.
///
/// Fails if the entry is invalid or unsupported, or if it is compared by name and a different
/// target already has that name.
fn new_target(
    row: &Service,
    fleet: &Fleet,
    index: &TargetIndex,
    next_numbers: &mut HashMap<String, usize>,
) -> Result<RowTarget, SkipReason> {
    if let Some(message) = misspelled_scheme(&row.text) {
        return Err(SkipReason::Unparsable(message));
    }
    let (address, exchange) = row.endpoint.clone()?;
    if matches!(address.endpoint.host, Host::Ip(IpAddr::V6(ip)) if ip.is_unicast_link_local()) {
        let expected =
            "expected a link-local address with its interface, such as [fe80::7%eth0]:22";
        return Err(SkipReason::Unparsable(expected.to_string()));
    }
    let mut names = names::candidates(row, &address);
    let is_named = row.is_named || !address.kind.uses_network();
    if let Some(group) = &row.group {
        // Devices at different locations often have the same name. If the name is already taken
        // outside this group, prefix it with the group's name.
        let is_taken = look_up(fleet, index, &names[0])
            .any(|other| other.group != row.group && (other.group.is_some() || !is_named));
        if is_taken {
            for name in &mut names {
                *name = format!("{group}-{name}");
            }
        }
    }

    let key = if is_named { names[0].clone() } else { address_key(&address, row.group.as_ref()) };
    let present = look_up(fleet, index, &key).find(|target| {
        has_same_url(&target.exchange, &exchange) && (!is_named || address == target.full_address())
    });
    // Also look for an existing target that has no explicit name, and so is named after its
    // address.
    let default_name = default_name_for(&address);
    let unnamed = look_up(fleet, index, &default_name).find(|target| {
        let is_unnamed = row.names.is_empty() && target.name.as_str().starts_with('-');
        is_unnamed && target.full_address() == address
    });
    if let Some(target) = present.or(unnamed) {
        return Ok(RowTarget::Present(target.name.clone()));
    }
    if is_named {
        if let Some(target) = look_up(fleet, index, &key).next() {
            let name = &target.name;
            let address = target.full_address();
            let message = format!(
                "target {name} already exists, with the address {address}; to change it, run: set {name} address=ADDRESS"
            );
            return Err(SkipReason::Unparsable(message));
        }
    }

    let name = unused_name(names, index, next_numbers).parse().map_err(SkipReason::Unparsable)?;
    let target =
        FleetTarget { exchange, group: row.group.clone(), ..FleetTarget::at(name, address) };
    Ok(RowTarget::New(Box::new(target)))
}

/// Returns whether an `existing` check has everything that a URL can express about the `listed`
/// one. Settings that were added to it later, such as an expected text, make no difference.
fn has_same_url(existing: &Exchange, listed: &Exchange) -> bool {
    let (Some(old), Some(new)) = (existing.http_preset(), listed.http_preset()) else {
        let is_same_protocol = existing.tls == listed.tls && existing.script == listed.script;
        return is_same_protocol || *listed == Exchange::default();
    };
    let is_same_login = (&old.user, &old.http.password) == (&new.user, &new.http.password);
    old.name == new.name && old.path == new.path && (is_same_login || new.user.is_none())
}

/// Returns the first name in `candidates` that no target has. If all are taken, returns the first
/// candidate with a number appended. `next_numbers` holds the next number to try for each name.
fn unused_name(
    candidates: Vec<String>,
    index: &TargetIndex,
    next_numbers: &mut HashMap<String, usize>,
) -> String {
    let base = candidates[0].clone();
    if let Some(name) = candidates.into_iter().find(|name| !index.contains_key(name)) {
        return name;
    }
    let number = next_numbers.entry(base.clone()).or_insert(2);
    loop {
        let name = format!("{base}-{number}");
        if !index.contains_key(&name) {
            return name;
        }
        *number += 1;
    }
}
