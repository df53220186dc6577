//! `tcpmon-manager add` and `remove`: edit the targets in the fleet file.

pub(super) mod forget;
mod names;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::io::{self, Read};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::slice::from_ref;

use crate::base::error::{Context, Error, Result};
use crate::base::secret::Credentials;
use crate::base::text::{encoding, format_list, truncate};
use crate::base::units::{Host, format_size, pluralize};
use crate::manager::command::args::{self, CONFIG_IN_USE, DATA, fleet_path};
use crate::manager::command::control_client::{self, FLEET_FILE, SERVICE_FLEET_FILE};
use crate::manager::command::live::AskManager;
use crate::manager::fleet_file::{self, absolute_path};
use crate::model::config::{
    Exchange, FLEET_BYTES_MAX, Fleet, FleetAgent, FleetTarget, KeyRule, NO_PORT, Placements,
    Service, SkipReason, TARGETS_MAX, default_name_for, misspelled_scheme, parse_service_list,
    quoted,
};
use crate::model::maintenance::{Pattern, any_matches};
use crate::model::{CheckKind, Name, TargetAddress};
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::files;

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_manager_command_add::*;

/// If the user enters a name with letters that can't be transliterated for use in a target name,
/// the original name is saved as the target's comment. This is the maximum length of that comment
/// in bytes.
const TYPED_NAME_BYTES_MAX: usize = 200;
/// Maximum number of problems that an error lists.
const PROBLEMS_MAX: usize = 10;
/// Maximum number of names that a message lists.
const LISTED_NAMES_MAX: usize = 8;
/// The number of heartbeat URLs to ask for in one request. The limit keeps requests small.
const URLS_PER_REQUEST: usize = 20;

pub const ADD: Program = Program {
    name: "tcpmon-manager add",
    about: "Adds targets to the fleet file.",
    usage: &[
        "tcpmon-manager add NAME=HOST:PORT... [--group NAME] [--config FILE] [--data DIR]",
        "tcpmon-manager add NAME=HOST NAME=dns://SERVER/NAME...",
        "tcpmon-manager add NAME=heartbeat:PERIOD...",
        "tcpmon-manager add - <LIST",
    ],
    opts: &["--group NAME  add the targets to this group", CONFIG_IN_USE, DATA],
    more: "\
Without NAME=, a target is named HOST-PORT. A URL such as
https://www.example.org/health also selects the protocol to check. A HOST
without a port is pinged, and dns://SERVER/NAME sends a DNS query. The fleet
file is created if it is missing, and existing targets are left unchanged.
A heartbeat, such as backup=heartbeat:1d, is a job that must call a secret URL
once per period, or with backup='heartbeat:30 2 * * 1-5' after each start of
that cron schedule. `status NAME` prints the URL.
A LIST is a table, or lines such as NAME HOST:PORT; # starts a comment. Entries
without a TCP port are pinged if they are marked as ping or ICMP, and are
otherwise skipped and reported. The exit code is 1 if a line can't be parsed.",
    free_max: TARGETS_MAX,
};

pub const REMOVE: Program = Program {
    name: "tcpmon-manager remove",
    about: "Removes targets from the fleet file.",
    usage: &["tcpmon-manager remove PATTERN... [--with-data] [--config FILE] [--data DIR]"],
    opts: &[
        "--with-data  also delete the targets' history; with group:NAME, also remove the group's \
         agents, alerts and exports",
        CONFIG_IN_USE,
        DATA,
    ],
    more: "A PATTERN is a target's name (* matches any characters), a target's address, or \
           group:NAME.\n\
           A target can't be removed while another one depends on it. Without --with-data, the \
           history is kept.\n\
           --with-data needs the running manager, and also accepts what was removed earlier. For a \
           group, it deletes only the time that targets spent in that group.",
    free_max: TARGETS_MAX,
};

/// Runs the `add` command, which adds the targets from the command line or stdin to the fleet file.
/// Creates the file if necessary, and makes the running manager reload it.
pub fn add(args: &Args) -> Result<String, EarlyExit> {
    let is_list = args.positionals() == ["-"];
    let mut rows = match args.positionals() {
        [] => return Err(EarlyExit::Usage("NAME=HOST:PORT is missing".into())),
        _ if is_list => parse_service_list(&read_list(io::stdin().lock())?),
        words => parse_typed_targets(words),
    };
    let group = args.parsed("--group", str::parse::<Name>)?;
    for row in &mut rows {
        row.group.clone_from(&group);
    }

    let path = match fleet_path(args) {
        Err(EarlyExit::Usage(_)) => PathBuf::from(FLEET_FILE),
        path => path?,
    };
    let outcome = fleet_file::change(&path, KeyRule::Waived, |fleet| {
        let mut outcome = add_rows(fleet, &rows);
        // If most lines of a list are valid, skip the invalid ones. Otherwise the input is probably
        // not a list of targets at all, so fail and show only the first error.
        if is_list && outcome.added.len() + outcome.existing > outcome.invalid {
            return Ok(outcome);
        }
        if is_list && outcome.invalid > 0 {
            outcome.skipped.truncate(1);
        }
        outcome.require_none_skipped()
    })?;

    let monitoring = reload_if_in_use(args, &path, &outcome.heartbeats)?;
    let text = format!("{}: {outcome}\n{monitoring}\n", path.display());
    // Exit with a failure code if any line was invalid, so that scripts notice.
    if outcome.invalid == 0 { Ok(text) } else { Err(EarlyExit::Printed(text, ExitCode::FAILURE)) }
}

/// If the running manager uses the fleet file at `path`, asks it to reload that file.
///
/// Returns a message that tells the user whether the file's targets are being monitored, and gives
/// the check-in URL of each target in `heartbeats`.
fn reload_if_in_use(args: &Args, path: &Path, heartbeats: &[Name]) -> Result<String> {
    if args::running_fleet_path(args).is_some_and(|used| used == absolute_path(path)) {
        let data = args::data_dir(args)?;
        control_client::send_request(&data, &[control_client::LOAD])?;
        let urls = heartbeat_urls(heartbeats, &|words| {
            control_client::send_request_or_fail(&data, words)
        })?;
        return Ok(format!("{urls}monitored by the manager on {}", files::display_path(&data)));
    }
    let service_hint = if args.flag("--config") || path == Path::new(SERVICE_FLEET_FILE) {
        String::new()
    } else {
        control_client::service_hint(&format!(" --config {SERVICE_FLEET_FILE}"))
    };
    let url_hint = if heartbeats.is_empty() {
        ""
    } else {
        "a heartbeat needs --http IP:PORT on the manager or its agent; tcpmon-manager status NAME then prints the URL\n"
    };
    Ok(format!(
        "{url_hint}not monitored yet: start a manager with {}{service_hint}",
        control_client::start_command(path)
    ))
}

/// Asks the manager for the URLs of `heartbeats`, and returns a line for each.
pub(super) fn heartbeat_urls(heartbeats: &[Name], ask: &AskManager) -> Result<String> {
    let mut lines = String::new();
    for names in heartbeats.chunks(URLS_PER_REQUEST) {
        let mut request = vec![control_client::HEARTBEAT_URLS];
        request.extend(names.iter().map(Name::as_str));
        lines += &ask(&request)?;
    }
    Ok(lines)
}

/// Parses targets that were typed on the command line or in the menu.
///
/// If the first word has no colon, the words are joined into one target, such as `nas 10.0.0.7
/// 445`, so that it doesn't have to be quoted in the shell. A host without a port becomes a ping
/// target.
pub fn parse_typed_targets(words: &[String]) -> Vec<Service> {
    let words = with_explicit_pings(words);
    let is_single_target = words.first().is_some_and(|first| !first.contains(':'));
    let text = words.join(if is_single_target { " " } else { "\n" });
    let mut rows = parse_service_list(&text);
    for row in &mut rows {
        // Detect duplicates by name for a typed target, because the user chose that name. For a
        // line pasted from a table, detect them by address instead.
        row.is_named = !is_table_row(&row.text);

        let lacks_port = matches!(row.endpoint, Err(SkipReason::Unsupported(NO_PORT)));
        // Don't turn the row into a ping target if its name would be an IP address. A user who
        // types `10.0.0.7 10.0.0.8` means two hosts, not one target named `10.0.0.7` that pings
        // `10.0.0.8`.
        let is_named_by_ip = row.names.first().is_some_and(|name| name.parse::<IpAddr>().is_ok());
        if lacks_port && !is_named_by_ip && !is_table_row(&text) {
            if let Ok(address) = TargetAddress::ping(&row.text) {
                row.endpoint = Ok((address, Exchange::default()));
            }
        }
    }
    rows
}

/// Returns whether `text` looks like a table row, meaning that it contains `|`, `;`, `,` or a tab.
/// Everything from `dns://` onwards is ignored, because the query of such a URL can contain a
/// semicolon.
fn is_table_row(text: &str) -> bool {
    let before_dns = text.split_once("dns://").map_or(text, |(before, _)| before);
    before_dns.contains(['|', ';', ',', '\t'])
}

/// Rewrites each `NAME=HOST` as `NAME=ping://HOST`, unless the next word could be the host's port,
/// as in `web=example.com 443`.
fn with_explicit_pings(words: &[String]) -> Vec<String> {
    let mut rewritten = words.to_vec();
    for (index, word) in words.iter().enumerate() {
        let Some((name, host)) = word.split_once('=') else { continue };
        let is_complete = words.get(index + 1).is_none_or(|next| next.contains(['=', ':']));
        if !is_complete || name.contains(':') {
            continue;
        }
        if let Ok(address) = TargetAddress::ping(host.trim()) {
            rewritten[index] = format!("{name}={address}");
        }
    }
    rewritten
}

/// Runs the `remove` command, which removes the matching targets from the fleet file. Their history
/// is kept unless `--with-data` is given.
pub fn remove(args: &Args) -> Result<String, EarlyExit> {
    let patterns = args.positionals();
    if patterns.is_empty() {
        return Err(EarlyExit::Usage("PATTERN is missing".into()));
    }
    let path = fleet_path(args)?;
    if args.flag("--with-data") {
        return forget::remove_with_data(args, &path);
    }
    let removed = fleet_file::change(&path, KeyRule::Waived, |fleet| {
        let removed = remove_targets(fleet, patterns)?;
        require_matching_patterns(fleet)?;
        Ok(removed)
    })?;
    Ok(describe_removal(&path, &removed))
}

/// Returns the line that confirms the removal of `targets` from the fleet file at `path`.
fn describe_removal(path: &Path, targets: &[FleetTarget]) -> String {
    let names: Vec<&str> = targets.iter().map(|target| target.name.as_str()).collect();
    let count = pluralize(names.len(), "target");
    format!("{}: {} removed ({count})\n", path.display(), format_list(&names, LISTED_NAMES_MAX))
}

/// Fails if there are any problems, listing the first [`PROBLEMS_MAX`] and counting the rest.
fn fail_on_problems(mut problems: Vec<String>) -> Result<()> {
    if problems.is_empty() {
        return Ok(());
    }
    if problems.len() > PROBLEMS_MAX {
        let omitted = problems.len() - PROBLEMS_MAX;
        problems.truncate(PROBLEMS_MAX);
        problems.push(format!("and {}", pluralize(omitted, "more problem")));
    }
    Err(Error::new(problems.join("\n")))
}

/// Reads a list of targets to import, and decodes it as text. Fails if the input exceeds
/// [`FLEET_BYTES_MAX`] bytes.
fn read_list(input: impl Read) -> Result<String> {
    let limit = FLEET_BYTES_MAX as u64;
    let mut bytes = Vec::new();
    input.take(limit + 1).read_to_end(&mut bytes).context(|| "read the list".into())?;
    if bytes.len() > FLEET_BYTES_MAX {
        return Err(Error::new(format!("the list is longer than {}", format_size(limit))));
    }
    match String::from_utf8(encoding::normalize(&bytes).into()) {
        Ok(text) => Ok(text),
        // Fall back to Latin-1, which some spreadsheets export.
        Err(error) => Ok(error.as_bytes().iter().copied().map(char::from).collect()),
    }
}

/// The outcome of adding a list of targets to a fleet.
#[derive(Debug, Default)]
pub struct AddOutcome {
    /// The names of the new targets.
    added: Vec<String>,
    /// The number of input rows whose target was already in the fleet.
    existing: usize,
    /// One message for each input row that was skipped, with the reason.
    skipped: Vec<String>,
    /// The number of skipped rows that were invalid, as opposed to valid but unsupported.
    invalid: usize,
    /// The sites to suggest as values for `--group`. A site is a group that has its own agents. The
    /// list is empty if every added target already belongs to a site.
    sites: Vec<Name>,
    /// The group of the new targets, if that group has no agents of its own.
    group_without_agent: Option<Name>,
    /// A note for each new target whose name was changed because it contained unsupported letters.
    /// Each note shows the original name and the new one.
    renamed: Vec<String>,
    /// The names of the new heartbeat targets.
    heartbeats: Vec<Name>,
    /// The names of the new targets with a cron schedule, by the schedule's time zone.
    scheduled: BTreeMap<String, Vec<String>>,
    /// Lines that say who probes the new targets, if the fleet has agents to choose from.
    probers: Vec<String>,
    /// Whether a new target puts a password or token into the fleet file.
    stores_secret: bool,
    /// The names of the new ping targets.
    pinged: Vec<String>,
    /// Whether an input row was skipped only because it has no port.
    lacks_port: bool,
    /// The first new target that was written as `dns://HOST:PORT`, without a name to look up. Such
    /// a target sends no DNS query, and only checks that the TCP port is open.
    dns_port: Option<FleetTarget>,
    /// A warning about the first new target whose URL has a variable that isn't expanded.
    unexpanded: Option<String>,
}

impl AddOutcome {
    /// Returns hints about anything in the new targets that may surprise the user.
    pub(super) fn hints(&self) -> Vec<String> {
        let mut hints = Vec::new();
        if !self.renamed.is_empty() {
            let renamed = format_list(&self.renamed, LISTED_NAMES_MAX);
            hints.push(format!("a name can have only Latin letters, so {renamed}; to change a name, edit the fleet file"));
        }
        if !self.pinged.is_empty() {
            let names = format_list(&self.pinged, LISTED_NAMES_MAX);
            hints.push(format!("checked with ping, because there is no port: {names}"));
        }
        for (zone, names) in &self.scheduled {
            let names = format_list(names, LISTED_NAMES_MAX);
            hints.push(format!("the schedule of {names} is in {zone}; if the job's host uses another time zone, change the target's \"zone\" in the fleet file"));
        }
        hints.extend(self.probers.iter().cloned());
        if self.stores_secret {
            hints.push("the password is stored in the file, which other users can't read; to keep it out, write ${NAME} in its place, in single quotes".to_string());
        }
        if self.lacks_port {
            hints.push("to ping a host that has no port, write it as ping://HOST".to_string());
        }
        if let Some(FleetTarget { name, address, .. }) = &self.dns_port {
            hints.push(format!("{name} only checks that the TCP port is open; to send a query, add a name: dns://{address}/example.org"));
        }
        hints.extend(self.unexpanded.clone());
        hints
    }
}

impl AddOutcome {
    /// Returns `self` if no input row was skipped, and otherwise an error that lists the reasons.
    pub fn require_none_skipped(self) -> Result<AddOutcome> {
        fail_on_problems(self.skipped.clone())?;
        Ok(self)
    }
}

impl fmt::Display for AddOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} added, {} already present", self.added.len(), self.existing)?;
        if !self.skipped.is_empty() {
            let reasons = format_list(&self.skipped, LISTED_NAMES_MAX);
            write!(f, ", {} left out: {reasons}", self.skipped.len())?;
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
            Ok(None) => outcome.existing += 1,
            Ok(Some(mut target)) => {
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
                outcome.stores_secret |= target.has_literal_credentials();
                if target.kind == CheckKind::Ping {
                    outcome.pinged.push(target.name.to_string());
                }
                if target.kind.uses_tcp() && row.text.to_lowercase().contains("dns://") {
                    outcome.dns_port.get_or_insert_with(|| target.clone());
                }
                let preset = target.exchange.http_preset();
                if let Some(warning) = preset.and_then(|preset| preset.literal_warnings().pop()) {
                    outcome.unexpanded.get_or_insert(format!("{}: {warning}", target.name));
                }
                index_target(&mut index, &target, fleet.targets.len());
                fleet.targets.push(target);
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

    describe_assignment(fleet, &mut outcome);
    outcome
}

/// Records in `outcome` who will probe its new targets, which are the last ones of `fleet`.
fn describe_assignment(fleet: &Fleet, outcome: &mut AddOutcome) {
    if outcome.added.is_empty() || fleet.agents.iter().all(FleetAgent::is_built_in) {
        return;
    }
    let mut fleet = fleet.clone();
    fleet.targets.drain(..fleet.targets.len() - outcome.added.len());
    fleet.inherit_group_agents();
    let untried = Placements::default();
    fleet.assign(Some(&untried));
    outcome.probers = fleet.describe_all(fleet.targets.iter(), &untried);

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

/// Builds the target for one entry of the input, or returns `None` if the fleet already has that
/// target.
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
) -> Result<Option<FleetTarget>, SkipReason> {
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
    let exists = look_up(fleet, index, &key).any(|target| {
        let exchange_matches = exchange == Exchange::default() || exchange == target.exchange;
        exchange_matches && (!is_named || address == target.full_address())
    });
    // Also look for an existing target that has no explicit name, and so is named after its
    // address.
    let exists_unnamed = row.names.is_empty()
        && look_up(fleet, index, &default_name_for(&address)).any(|target| {
            target.name.as_str().starts_with('-') && target.full_address() == address
        });
    if exists || exists_unnamed {
        return Ok(None);
    }
    if is_named {
        if let Some(target) = look_up(fleet, index, &key).next() {
            let name = &target.name;
            let address = target.full_address();
            let message = format!(
                "target {name} already exists, with the address {address}; to replace it, remove it first"
            );
            return Err(SkipReason::Unparsable(message));
        }
    }

    let name = unused_name(names, index, next_numbers).parse().map_err(SkipReason::Unparsable)?;
    Ok(Some(FleetTarget { exchange, group: row.group.clone(), ..FleetTarget::at(name, address) }))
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

/// Removes and returns the targets that match the given names, patterns or addresses.
///
/// # Errors
///
/// Fails if a selector matches nothing, an address is ambiguous, or a remaining target depends on a
/// removed one. The caller must then discard `fleet`.
fn remove_targets(fleet: &mut Fleet, selectors: &[String]) -> Result<Vec<FleetTarget>> {
    // Index the targets to avoid a linear search per selector, because there may be thousands of
    // targets and selectors.
    let mut index = HashMap::<String, Vec<&str>>::new();
    for target in &fleet.targets {
        let name = target.name.as_str();
        index.entry(name.to_string()).or_default().push(name);
        index.entry(target.full_address().to_string()).or_default().push(name);
    }

    let mut selected = HashSet::<String>::new();
    let mut problems = Vec::new();
    for selector in selectors {
        let pattern = selector.parse::<Pattern>().ok();
        let pattern = pattern.filter(|pattern| selector.contains('*') || pattern.is_group());
        let matches = match &pattern {
            Some(pattern) => fleet
                .targets
                .iter()
                .filter(|target| any_matches(from_ref(pattern), target.name_and_group()))
                .map(|target| target.name.as_str())
                .collect(),
            None => {
                let address = selector.parse::<TargetAddress>().map(|address| address.to_string());
                index.get(address.as_ref().unwrap_or(selector)).cloned().unwrap_or_default()
            }
        };
        match matches[..] {
            // Push an empty placeholder, because problems beyond `PROBLEMS_MAX` are only counted,
            // not shown. Building the real message would need an expensive search for similar
            // names.
            [] if problems.len() >= PROBLEMS_MAX => problems.push(String::new()),
            [] if pattern.as_ref().is_some_and(|pattern| fleet.matches_any(pattern)) => {}
            [] => problems.push(fleet.no_match_message(selector)),
            [_, _, ..] if pattern.is_none() => {
                let names = format_list(&matches, LISTED_NAMES_MAX);
                problems.push(format!("{selector} is the address of {names}: use a name instead"));
            }
            _ => selected.extend(matches.into_iter().map(str::to_string)),
        }
    }

    let (removed, kept) = std::mem::take(&mut fleet.targets)
        .into_iter()
        .partition(|target| selected.contains(target.name.as_str()));
    fleet.targets = kept;
    for target in &fleet.targets {
        for dependency in &target.depends_on {
            if selected.contains(dependency.as_str()) {
                problems.push(format!("{dependency}: {} depends on it", target.name));
            }
        }
    }
    fail_on_problems(problems)?;
    Ok(removed)
}

/// Fails if a removal has left a maintenance window, a receiver, an export or the status page with
/// a pattern that matches nothing.
fn require_matching_patterns(fleet: &Fleet) -> Result<()> {
    let mut problems = Vec::new();
    for (path, pattern) in fleet.unmatched_patterns() {
        let pattern = pattern.as_str();
        problems.push(format!(
            "{path}: {pattern} would no longer match any target; first change or delete that entry in the fleet file"
        ));
    }
    fail_on_problems(problems)
}

/// Test helper that imports the targets in `list` into an empty fleet, and returns the resulting
/// fleet file.
#[cfg(test)]
pub fn tried(list: &str) -> Result<String> {
    let mut fleet = Fleet::default();
    add_rows(&mut fleet, &parse_service_list(list)).require_none_skipped()?;
    Ok(fleet.to_json())
}

#[cfg(test)]
mod tests;
