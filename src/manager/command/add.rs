//! `tcpmon-manager add` and `remove`: the targets of the fleet file.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::slice::from_ref;

use crate::cli::{Args, Fail, Program};
use crate::config::{
    Exchange, FLEET_BYTES_MAX, Fleet, FleetTarget, KeyRule, Lack, Service, TARGETS_MAX, name_of,
    quoted, rows,
};
use crate::error::{Context, Error, Result};
use crate::files;
use crate::manager::command::args::{self, CONFIG_IN_USE, DATA, fleet_path};
use crate::manager::command::control::{self, FLEET_FILE, SERVICE_FLEET_FILE};
use crate::manager::fleet_file::{self, whole};
use crate::model::Name;
use crate::muted::{Pattern, means};
use crate::text::{cut, listed, saved};
use crate::units::{HostPort, counted, size_text};

/// Longest part of a name that is made of a text, in bytes.
const NAME_PART_MAX: usize = 50;
/// Letters, each with the plain ones for it.
const PLAIN: &str = "äae öoe üue ÄAe ÖOe ÜUe ßss æae øoe åa àa áa âa ãa çc čc èe ée êe ëe ìi íi îi łl ñn òo óo ôo õo šs ùu úu ûu ýy žz";
const PROBLEMS_MAX: usize = 10;
const NAMED_MAX: usize = 8;

pub const ADD: Program = Program {
    name: "tcpmon-manager add",
    about: "Adds targets to the fleet file.",
    usage: &[
        "tcpmon-manager add NAME=HOST:PORT... [--group NAME] [--config FILE] [--data DIR]",
        "tcpmon-manager add - <LIST",
    ],
    opts: &["--group NAME  the group of these targets", CONFIG_IN_USE, DATA],
    more: "\
Without NAME= a target is called HOST-PORT. A URL also chooses what is asked:
https://www.example.org/health. The fleet file is created if it is missing.
Targets that it already has stay as they are.
A LIST has lines such as NAME HOST:PORT, or a table; # begins a comment. What
has no TCP port is left out, and named. With exit code 1, a line can't be read.",
    free_max: TARGETS_MAX,
};

pub const REMOVE: Program = Program {
    name: "tcpmon-manager remove",
    about: "Removes targets from the fleet file.",
    usage: &["tcpmon-manager remove PATTERN... [--with-data] [--config FILE] [--data DIR]"],
    opts: &[
        "--with-data  also forget what was measured; with group:NAME, also its agents, and who is told of it",
        CONFIG_IN_USE,
        DATA,
    ],
    more: "A PATTERN is a target's name, in which * stands for any characters, its address, or group:NAME.\nA target that another one depends on stays. Without --with-data, the history is kept.",
    free_max: TARGETS_MAX,
};

pub fn add(args: &Args) -> Result<String, Fail> {
    let (mut rows, is_list) = match args.free() {
        [] => return Err(Fail::Usage("NAME=HOST:PORT is missing".into())),
        [list] if list == "-" => (rows(&read_list(io::stdin().lock())?), true),
        words => (typed(words), false),
    };
    let group = args.parsed("--group", str::parse::<Name>)?;
    rows.iter_mut().for_each(|row| row.group.clone_from(&group));
    let path = match fleet_path(args) {
        Err(Fail::Usage(_)) => PathBuf::from(FLEET_FILE),
        path => path?,
    };
    let outcome = fleet_file::change(&path, KeyRule::Waived, |fleet| {
        let mut outcome = add_rows(fleet, &rows);
        // A few lines of a list may be wrong. If they are not few, it is another text.
        if is_list && outcome.added.len() + outcome.known > outcome.unclear {
            return Ok(outcome);
        }
        outcome.left.truncate(if is_list && outcome.unclear > 0 { 1 } else { usize::MAX });
        outcome.whole()
    })?;
    let monitored = if args::in_use(args).is_some_and(|used| used == whole(&path)) {
        let data = args::data(args)?;
        control::ask(&data, &[control::LOAD])?;
        format!("monitored by the manager on {}", files::shown(&data))
    } else {
        let is_chosen = args.flag("--config") || path == Path::new(SERVICE_FLEET_FILE);
        let config = format!(" --config {SERVICE_FLEET_FILE}");
        let service = if is_chosen { String::new() } else { control::or_service(&config) };
        format!("not monitored yet: start a manager with {}{service}", control::start(&path))
    };
    let text = format!("{}: {outcome}\n{monitored}\n", path.display());
    // Scripts have to notice what could not be read.
    if outcome.unclear == 0 { Ok(text) } else { Err(Fail::Printed(text, ExitCode::FAILURE)) }
}

/// Targets that somebody types, each with its name. Without quotes, the shell makes several words of one.
pub fn typed(words: &[String]) -> Vec<Service> {
    let is_one = words.first().is_some_and(|first| !first.contains(':'));
    let mut rows = rows(&words.join(if is_one { " " } else { "\n" }));
    // A row of a table is known by its address.
    rows.iter_mut().for_each(|row| row.is_named = !row.text.contains(['|', ';', ',', '\t']));
    rows
}

pub fn remove(args: &Args) -> Result<String, Fail> {
    let names = args.free();
    if names.is_empty() {
        return Err(Fail::Usage("PATTERN is missing".into()));
    }
    let path = fleet_path(args)?;
    let groups = names.iter().filter(|_| args.flag("--with-data"));
    let groups: Vec<Pattern> = groups.filter_map(|text| text.parse().ok()).collect();
    let (removed, others) = fleet_file::change(&path, KeyRule::Waived, |fleet| {
        Ok((remove_all(fleet, names)?, fleet.remove_groups(&groups)))
    })?;
    let names: Vec<&str> = removed.iter().map(|target| target.name.as_str()).collect();
    if args.flag("--with-data") {
        let data = args::data(args)?;
        control::must_ask(&data, &[control::LOAD])?;
        let gone = names.iter().copied().chain(others.iter().map(Name::as_str));
        let request: Vec<&str> = std::iter::once(control::FORGET).chain(gone).collect();
        control::must_ask(&data, &request)?;
    }
    let (path, count) = (path.display(), counted(names.len(), "target"));
    Ok(format!("{path}: {} removed ({count})\n", listed(&names, NAMED_MAX)))
}

fn first_problems(mut problems: Vec<String>) -> Result<()> {
    let more = problems.len().saturating_sub(PROBLEMS_MAX);
    problems.truncate(PROBLEMS_MAX);
    problems.extend((more > 0).then(|| format!("and {}", counted(more, "more problem"))));
    if problems.is_empty() { Ok(()) } else { Err(Error::new(problems.join("\n"))) }
}

/// The text of a list. Errors: it can't be read, or is too long.
fn read_list(input: impl Read) -> Result<String> {
    let (mut bytes, max) = (Vec::new(), FLEET_BYTES_MAX);
    input.take(max as u64 + 1).read_to_end(&mut bytes).context(|| "read the list".into())?;
    if bytes.len() > max {
        return Err(Error::new(format!("the list is longer than {}", size_text(max as u64))));
    }
    let text = String::from_utf8(saved::plain(&bytes).into());
    // Spreadsheets may write a letter as one byte.
    Ok(text.unwrap_or_else(|error| error.as_bytes().iter().copied().map(char::from).collect()))
}

/// What became of a list.
#[derive(Debug, Default)]
pub struct Added {
    /// The names of new targets.
    added: Vec<String>,
    known: usize,
    /// What can't be watched or read, and why.
    left: Vec<String>,
    /// How much of that can't be read.
    unclear: usize,
    /// The groups that have agents, if a new target belongs to none of them.
    sites: Vec<Name>,
}

impl Added {
    /// The same if everything could be added. Else the problems.
    pub fn whole(self) -> Result<Added> {
        first_problems(self.left.clone()).map(|()| self)
    }
}

impl fmt::Display for Added {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} added, {} there already", self.added.len(), self.known)?;
        if !self.left.is_empty() {
            write!(f, ", {} left out: {}", self.left.len(), listed(&self.left, NAMED_MAX))?;
        }
        if !self.added.is_empty() {
            write!(f, "\nnew: {}", listed(&self.added, NAMED_MAX))?;
        }
        if !self.sites.is_empty() {
            let sites = listed(&self.sites, NAMED_MAX);
            write!(f, "\nprobed from every site: for one alone, --group takes {sites}")?;
        }
        Ok(())
    }
}

/// The places of targets in the fleet by name and by address. Only addresses have a colon.
type TargetIndex = HashMap<String, Vec<usize>>;

/// Adds the rows that are new.
pub fn add_rows(fleet: &mut Fleet, rows: &[Service]) -> Added {
    let (mut outcome, mut known) = (Added::default(), TargetIndex::new());
    (0..fleet.targets.len()).for_each(|at| note(&mut known, fleet, at));
    for row in rows {
        match new_target(row, fleet, &known) {
            Ok(None) => outcome.known += 1,
            Ok(Some(target)) => {
                outcome.added.push(target.name.to_string());
                fleet.targets.push(target);
                note(&mut known, fleet, fleet.targets.len() - 1);
            }
            Err(Lack::Other(reason)) => {
                outcome.left.push(format!("{} {reason}", row.names.first().unwrap_or(&row.text)));
            }
            Err(Lack::Unclear(expected)) => {
                outcome.left.push(format!("{}: {expected}", quoted(&row.text)));
                outcome.unclear += 1;
            }
        }
    }
    let sites = fleet.groups.iter().filter(|group| !group.agents.is_empty());
    let sites: Vec<Name> = sites.map(|group| group.name.clone()).collect();
    let is_of_site = |row: &Service| row.group.as_ref().is_some_and(|group| sites.contains(group));
    if !outcome.added.is_empty() && !rows.iter().all(is_of_site) {
        outcome.sites = sites;
    }
    outcome
}

fn note(known: &mut TargetIndex, fleet: &Fleet, at: usize) {
    let FleetTarget { name, address, group, .. } = &fleet.targets[at];
    let place = address.to_string().to_lowercase();
    // Many sites have the same private addresses.
    let in_group = group.iter().map(|group| format!("{place} {group}"));
    for key in [name.to_string(), place.clone()].into_iter().chain(in_group) {
        known.entry(key).or_default().push(at);
    }
}

/// The target that a row stands for; `None` if it is there. What is typed is known by its name, a row of a list by its
/// address, and by what a URL asks there.
fn new_target(
    row: &Service,
    fleet: &Fleet,
    known: &TargetIndex,
) -> Result<Option<FleetTarget>, Lack> {
    let (address, exchange) = row.found.clone()?;
    let mut names = names_for(row, &address);
    // Many sites have a device of this name.
    let mut others = known.get(&names[0]).into_iter().flatten().map(|at| &fleet.targets[*at].group);
    let is_taken = others.any(|other| *other != row.group && (other.is_some() || !row.is_named));
    if let (Some(group), true) = (&row.group, is_taken) {
        names.iter_mut().for_each(|name| *name = format!("{group}-{name}"));
    }
    let key = match &row.group {
        _ if row.is_named => names[0].clone(),
        Some(group) => format!("{} {group}", address.to_string().to_lowercase()),
        None => address.to_string().to_lowercase(),
    };
    let same = || known.get(&key).into_iter().flatten().map(|at| &fleet.targets[*at]);
    let is_there = |target: &FleetTarget| {
        let is_asked = exchange == Exchange::default() || exchange == target.exchange;
        is_asked && (!row.is_named || address == target.address)
    };
    if same().any(is_there) {
        return Ok(None);
    }
    if let Some(FleetTarget { name, address, .. }) = same().next().filter(|_| row.is_named) {
        let text = format!("target {name} is there already, with the address {address}");
        return Err(Lack::Unclear(text));
    }
    let numbered = (2..).map(|number| format!("{}-{number}", names[0]));
    let name = names.iter().cloned().chain(numbered).find(|name| !known.contains_key(name));
    let name = name.unwrap_or_default().parse().map_err(Lack::Unclear)?;
    Ok(Some(FleetTarget { exchange, group: row.group.clone(), ..FleetTarget::new(name, address) }))
}

/// Names for a row, the best first: its own, also with the service or the port. Without one, the address.
fn names_for(row: &Service, address: &HostPort) -> Vec<String> {
    let name = row.names.first().map(|name| valid(name)).filter(|name| !name.is_empty());
    let Some(name) = name else { return vec![name_of(address)] };
    // Several words say more than the service.
    let service = row.names.get(1).filter(|service| !service.contains([' ', '.']));
    let service = service.map_or(name.clone(), |service| format!("{name}-{}", valid(service)));
    vec![name.clone(), service, format!("{name}-{}", address.port)]
}

/// A text as a name: `Web shop` is `Web-shop`, `Küche` is `Kueche`.
fn valid(text: &str) -> String {
    if text.parse::<Name>().is_ok() {
        return text.to_string();
    }
    let mut name = String::new();
    for letter in text.chars() {
        match PLAIN.split(' ').find_map(|plain| plain.strip_prefix(letter)) {
            Some(plain) => name += plain,
            None if letter.is_ascii_alphanumeric() || "._".contains(letter) => name.push(letter),
            None if name.ends_with('-') => {}
            None => name.push('-'),
        }
    }
    cut(name.trim_matches('-'), NAME_PART_MAX).to_string()
}

/// Removes the targets with these names, patterns or addresses, and returns them. Else the first problems.
fn remove_all(fleet: &mut Fleet, texts: &[String]) -> Result<Vec<FleetTarget>> {
    // There may be many of each, so they are looked up.
    let mut known = HashMap::<String, Vec<&str>>::new();
    for FleetTarget { name, address, .. } in &fleet.targets {
        known.entry(name.to_string()).or_default().push(name.as_str());
        known.entry(address.to_string()).or_default().push(name.as_str());
    }
    let (mut gone, mut problems) = (HashSet::<String>::new(), Vec::new());
    for text in texts {
        let pattern = text.parse::<Pattern>().ok().filter(|of| text.contains('*') || of.is_group());
        let found = match &pattern {
            Some(pattern) => {
                let is_meant = |of: &&FleetTarget| means(from_ref(pattern), of.called());
                fleet.targets.iter().filter(is_meant).map(|of| of.name.as_str()).collect()
            }
            None => {
                let address = text.parse::<HostPort>().map(|address| address.to_string());
                known.get(address.as_ref().unwrap_or(text)).cloned().unwrap_or_default()
            }
        };
        match found[..] {
            // The search for a similar name takes long, and the others are only counted.
            [] if problems.len() >= PROBLEMS_MAX => problems.push(String::new()),
            [] if pattern.as_ref().is_some_and(|of| fleet.has(of)) => {}
            [] => problems.push(fleet.unknown(text)),
            [_, _, ..] if pattern.is_none() => {
                let names = listed(&found, NAMED_MAX);
                problems.push(format!("{text} is the address of {names}: write a name"));
            }
            _ => gone.extend(found.into_iter().map(str::to_string)),
        }
    }
    let is_gone = |target: &FleetTarget| gone.contains(target.name.as_str());
    let (removed, kept) = std::mem::take(&mut fleet.targets).into_iter().partition(is_gone);
    fleet.targets = kept;
    for target in &fleet.targets {
        let needed = target.depends_on.iter().filter(|name| gone.contains(name.as_str()));
        problems.extend(needed.map(|name| format!("{name}: {} depends on it", target.name)));
    }
    first_problems(problems).map(|()| removed)
}

/// Adds the targets of a list to an empty fleet. Returns the fleet file.
#[cfg(test)]
pub fn tried(list: &str) -> Result<String> {
    let mut fleet = Fleet::default();
    add_rows(&mut fleet, &rows(list)).whole()?;
    Ok(fleet.to_json())
}

#[cfg(test)]
mod tests;
