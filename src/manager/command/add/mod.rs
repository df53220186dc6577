//! `tcpmon-manager add` and `remove`: edit the targets in the fleet file.

pub(super) mod forget;
mod list;
mod names;
mod rows;

use std::collections::{HashMap, HashSet};
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::slice::from_ref;

use crate::base::error::{Error, Result};
use crate::base::text::format_list;
use crate::base::units::pluralize;
use crate::manager::command::args::{self, CONFIG_IN_USE, DATA, fleet_path};
use crate::manager::command::control_client::{self, FLEET_FILE, SERVICE_FLEET_FILE};
use crate::manager::command::live::AskManager;
use crate::manager::fleet_file::{self, absolute_path};
use crate::model::config::{
    Exchange, Fleet, FleetTarget, KeyRule, NO_PORT, Service, SkipReason, TARGETS_MAX,
    parse_service_list,
};
use crate::model::maintenance::{Pattern, any_matches};
use crate::model::{Name, TargetAddress};
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::files;

pub use rows::{AddOutcome, add_rows};

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_manager_command_add::*;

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
    let list = match args.positionals() {
        [] => return Err(EarlyExit::Usage("NAME=HOST:PORT is missing".into())),
        [word] if word == "-" => Some(list::read_list(io::stdin().lock())?),
        _ => None,
    };
    let group = args.parsed("--group", str::parse::<Name>)?;

    let path = match fleet_path(args) {
        Err(EarlyExit::Usage(_)) => PathBuf::from(FLEET_FILE),
        path => path?,
    };
    let outcome = fleet_file::change(&path, KeyRule::Waived, |fleet| {
        if let Some(list) = &list {
            return list::add_list(fleet, list, group.as_ref());
        }
        let mut rows = parse_typed_targets(args.positionals());
        for row in &mut rows {
            row.group.clone_from(&group);
        }
        add_rows(fleet, &rows).require_none_skipped()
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
