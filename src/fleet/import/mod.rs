//! Imports lists of targets in the formats that users already have.
//!
//! A list passes through four stages. Each is a pure function, and returns [`Notes`] on the input
//! that it ignored or had to interpret, so that nothing is skipped silently.
//!
//! 1. The text becomes tables of [`Row`]s: [`blocks`] and [`table`], or [`document`] for JSON and
//!    YAML.
//! 2. The columns get their [`roles`], from their [`heading`]s and their values.
//! 3. Each [`row`] becomes targets, or a reason for leaving it out. No other row affects that.
//! 4. The hosts that still have no target become [`pings`].

mod blocks;
mod cells;
mod disabled;
mod document;
mod groups;
mod guesses;
mod heading;
mod host;
mod json_keys;
mod line;
mod notes;
mod pings;
mod ports;
mod roles;
mod row;
mod table;
mod text;
mod words;
mod yaml;

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

use super::target_address::{default_name_for, parse_address, protect_passwords, url_mistake};
use super::{Fleet, FleetTarget};
use crate::base::units::{Host, HostPort, has_leading_zeros};
use crate::config::script::Exchange;
use crate::model::{CheckKind, Name, TargetAddress};
use groups::Groups;
use guesses::Guesses;
use heading::{Role, heads_names};
use notes::Notes;
use words::trim_markup;

pub use disabled::DisabledRows;
pub use json_keys::is_json;
pub use table::is_header_row;

/// The reason of a row that names a host, but doesn't say how to check it.
pub const NO_PORT: &str = "has no port";
pub const USES_UDP: &str = "uses UDP, which can't be checked";
const NO_HOST: &str = "has no usable IP address or host name";
const LEADING_ZEROS: &str = "has an IP address with leading zeros; remove them";
/// The remedy for a format that can't be imported.
const USE_LINES: &str = "list one host per line, such as router=10.0.0.1 or nas=10.0.0.7:445";
/// What a message calls a row that has neither a name nor an address.
const ROW: &str = "a row";

/// An address, and the script with which to probe it.
pub type Check = (TargetAddress, Exchange);

/// A potential target that was found in an imported list.
#[derive(Debug)]
pub struct Service {
    /// The original text, for error messages.
    pub text: String,
    /// Candidate names for the target, best first. They have not been validated as a [`Name`].
    pub names: Vec<String>,
    /// Whether the first entry in `names` was chosen by the user for this target.
    pub is_named: bool,
    pub group: Option<Name>,
    /// The address and script to probe, or the reason why there is none.
    pub endpoint: Result<(TargetAddress, Exchange), SkipReason>,
}

impl Service {
    fn new(text: &str, endpoint: Result<Check, SkipReason>) -> Service {
        Service { text: text.into(), names: Vec::new(), is_named: false, group: None, endpoint }
    }

    /// Returns the host that the service checks, or that it names without a port.
    pub fn host(&self) -> Option<Host> {
        match &self.endpoint {
            Ok((address, _)) if !address.kind.is_heartbeat() => Some(address.endpoint.host.clone()),
            Err(SkipReason::Unsupported(NO_PORT)) => Some(Host::from(&*self.text)),
            _ => None,
        }
    }

    /// Returns the service for `NAME=ADDRESS`, where `name` may be empty.
    pub fn with_name(name: &str, text: &str, check: Result<Check, String>) -> Service {
        let names = if name.is_empty() { Vec::new() } else { vec![name.to_string()] };
        Service { names, ..Service::new(text, check.map_err(SkipReason::Unparsable)) }
    }
}

/// The reason why a row does not yield a target.
#[derive(Debug, Clone)]
pub enum SkipReason {
    /// The input row is valid, but describes a service that can't be monitored. The text gives the
    /// reason as a verb phrase, such as "has no port".
    Unsupported(&'static str),
    /// The row could not be parsed. The text describes what was expected.
    Unparsable(String),
}

/// The result of an import.
#[derive(Default)]
pub struct List {
    pub services: Vec<Service>,
    pub traits: RowTraits,
    /// Lines that name the columns whose roles were guessed, and the headings that settle them.
    pub guesses: Vec<String>,
    pub notes: Notes,
}

/// What a list says about its rows besides their [`Service`]s.
#[derive(Default)]
pub struct RowTraits {
    /// The number of services, at the end, that are pinged only because they have no port.
    pub ping_count: usize,
    /// The names that say what a device is for, and so don't identify it.
    pub shared_names: BTreeSet<String>,
    local_hosts: BTreeSet<String>,
    /// The schedule of each service, in the same order.
    schedules: Vec<Schedule>,
}

/// When a list wants a service to be probed.
#[derive(Clone, Copy, Default)]
pub struct Schedule {
    pub interval: Option<Duration>,
    pub is_paused: bool,
}

impl RowTraits {
    /// Returns the schedule that the list gives the service at `index`.
    pub fn schedule(&self, index: usize) -> Schedule {
        self.schedules.get(index).copied().unwrap_or_default()
    }

    /// Returns whether `row` has a private address at a site that is no group, such as head office.
    pub fn is_local(&self, row: &Service) -> bool {
        row.group.is_none()
            && row.host().is_some_and(|host| self.local_hosts.contains(&host.to_string()))
    }
}

/// The rows of one table or document, and the lines up to the next one.
type Table<'a> = Vec<Row<'a>>;

#[derive(Clone)]
enum Row<'a> {
    Cells(Vec<Cell<'a>>),
    /// A line without headings.
    Line(&'a str, Surroundings),
    /// A row that can't be read, and what a message calls it.
    Refused(String, SkipReason),
}

/// What is around a line without headings. Beside a table, most such lines are prose.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Surroundings {
    /// The list has no known headings, and this line precedes its first host.
    Start,
    /// The list has no headings at all.
    Lines,
    /// The line is among the rows of a table, or the list has no table of addresses.
    Headings,
    /// The line stands apart from a spreadsheet's table of addresses.
    Sheet,
    /// The line stands apart from a wiki's table of addresses, so a URL is only a link.
    Page,
}

/// A table cell together with the meaning of its column.
#[derive(Clone, Copy, PartialEq)]
struct Cell<'a> {
    role: Role,
    /// The column's heading, or empty if the role was inferred from the content.
    heading: &'a str,
    text: &'a str,
    /// Whether the text may become the target's name, which is public.
    may_name: bool,
}

impl<'a> Cell<'a> {
    fn new(role: Role, text: &'a str) -> Cell<'a> {
        Cell { role, heading: "", text: trim_markup(text), may_name: true }
    }

    fn in_column(heading: &'a str, text: &'a str) -> Cell<'a> {
        let cell = Cell::new(Role::of(heading), text);
        Cell { heading: trim_markup(heading), may_name: heads_names(heading, cell.role), ..cell }
    }
}

/// Returns the reason for leaving out a row that has `text` in place of a host.
fn why_no_host(text: &str) -> SkipReason {
    let (_, host) = text.split_once("://").unwrap_or(("", text));
    SkipReason::Unsupported(if has_leading_zeros(host) { LEADING_ZEROS } else { NO_HOST })
}

fn has_role(cells: &[Cell], role: Role) -> bool {
    cells.iter().any(|cell| cell.role == role)
}

/// Where the text comes from.
#[derive(Clone, Copy, PartialEq)]
enum Origin {
    /// A target of a fleet file, which must keep the name that it has always had.
    FleetFile,
    /// Pasted lines, each of which has to say how to check its host.
    Paste,
    /// An import, in which a host needs no port.
    Import,
}

impl FromStr for FleetTarget {
    type Err = String;

    /// Parses a line that describes exactly one target. If the line includes a name, that name must
    /// be valid. Otherwise the name is derived from the address.
    fn from_str(text: &str) -> Result<FleetTarget, String> {
        let services =
            row::read_checks(&protect_passwords(text), Origin::FleetFile, &mut Notes::default());
        let Ok([service]) = <[Service; 1]>::try_from(services) else {
            return Err("expected one target, not several".to_string());
        };
        // A fleet file doesn't treat a bare host as a ping target.
        let suggest_ping = || format!("it {NO_PORT}; to ping it, write ping://{}", service.text);
        let (address, exchange) = service.endpoint.map_err(|skip_reason| match skip_reason {
            // An IPv6 address may end in what was meant as its port.
            SkipReason::Unsupported(NO_PORT) if service.text.contains(':') => {
                parse_address(&service.text).err().unwrap_or_default()
            }
            SkipReason::Unsupported(NO_PORT) => suggest_ping(),
            SkipReason::Unsupported(reason) => format!("it {reason}"),
            SkipReason::Unparsable(expected) => expected,
        })?;
        if address.kind == CheckKind::Ping && !text.contains("://") {
            return Err(suggest_ping());
        }
        let name =
            service.names.first().cloned().unwrap_or_else(|| default_name_for(&address)).parse()?;
        let mistake = url_mistake(&service.text).filter(|_| address.kind.uses_tcp());
        let exchange = Exchange { url_mistake: mistake, ..exchange };
        Ok(FleetTarget { exchange, ..FleetTarget::at(name, address) })
    }
}

/// Detects the format of `list` and returns the services in it. A list whose structure is not
/// understood gives one unparsable service.
pub fn parse_service_list(list: &str) -> Vec<Service> {
    match read(list, &Groups::default(), Origin::Paste, DisabledRows::Probe) {
        Ok(list) => list.services,
        Err(error) => vec![Service::with_name("", "", Err(error))],
    }
}

/// Reads a list that is to be added to `fleet`. `group` is the value of `--group`.
///
/// # Errors
///
/// Fails if the structure of the list is not understood.
pub fn parse_list(
    text: &str,
    fleet: &Fleet,
    group: Option<&Name>,
    disabled: DisabledRows,
) -> Result<List, String> {
    let list = read(&blocks::flatten(text)?, &Groups::new(fleet, group), Origin::Import, disabled)?;
    Ok(pings::add(list))
}

/// Runs the first three stages.
fn read(
    text: &str,
    groups: &Groups,
    origin: Origin,
    disabled: DisabledRows,
) -> Result<List, String> {
    let mut text = text::without_fences(text);
    let mut list = List::default();
    let mut documents;
    let tables;
    if document::is_document(&text) && !text::has_markdown_table(&text) {
        documents = yaml::parse(&text).map_err(|line| {
            format!("the list looks like JSON or YAML, but line {line} is not valid; correct it, or {USE_LINES}")
        })?;
        let is_json = json_keys::is_json(&text);
        if is_json {
            documents.iter_mut().for_each(json_keys::join_ports);
        }
        let (found, notes) =
            document::split(&documents, text.contains("ansible_"), is_json, disabled)?;
        tables = found.into_iter().map(|table| (table, None)).collect();
        list.notes = notes;
    } else {
        (text, list.notes) = text::clean(&text);
        tables = table::split(&text);
    }

    for (table, separator) in tables {
        let mut guesses = Guesses::new(separator);
        let (table, notes) = roles::assign(table, groups);
        list.notes.merge(notes);
        for row in table {
            let interval = json_keys::interval(&row);
            let is_paused =
                disabled == DisabledRows::Pause && disabled::read(&row, &mut list.notes);
            let (services, notes) = row::read(row.clone(), groups, origin);
            guesses.observe(&row, &services);
            if interval.is_some() {
                list.notes.add(notes::USED, json_keys::INTERVAL);
            }
            list.services.extend(services);
            list.traits.schedules.resize(list.services.len(), Schedule { interval, is_paused });
            list.notes.merge(notes);
        }
        list.guesses.extend(guesses.into_lines());
    }
    list.traits.local_hosts = list.notes.take(notes::LOCAL_HOSTS);
    list.traits.shared_names = list.notes.take(notes::SHARED_NAMES);
    Ok(list)
}
