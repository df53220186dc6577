//! Settles what a table's headings leave open, by looking at whole columns.
//!
//! Deciding row by row would let any other address stand in wherever a device has none.

use std::collections::{BTreeMap, HashSet};

use super::super::target_address::{parse_address, parse_host_and_port};
use super::columns::{Columns, LOW_NUMBERS};
use super::heading::Role;
use super::hosts::is_domain;
use super::{
    Cell, Protocol, has_digit, is_address, is_host_name, is_host_placeholder, is_one_of,
    parse_ports, row_protocol,
};

/// The number of sockets of a large switch: 48, and four uplinks.
const SOCKETS_MAX: u16 = 52;
/// The TCP ports up to [`SOCKETS_MAX`] that are in use, from echo to TACACS+.
const LOW_PORTS: [u16; 9] = [7, 9, 21, 22, 23, 25, 37, 43, 49];

struct Column<'a> {
    heading: &'a str,
    role: Role,
    texts: Vec<&'a str>,
}

impl Column<'_> {
    fn has(&self, is_match: impl Fn(&str) -> bool) -> bool {
        self.texts.iter().any(|text| is_match(text))
    }

    /// Returns whether the heading names a switch or a patch panel, but not the socket on it.
    fn names_switch(&self) -> bool {
        let heading = self.heading.to_lowercase().replace([' ', '_', '-'], "");
        let is_switch = ["switch", "patchpanel", "patchfeld"].iter().any(|it| heading.contains(it));
        is_switch && !heading.contains("port")
    }

    /// Returns whether a column that is only headed `Port` could number the sockets of a switch.
    fn may_have_sockets(&self) -> bool {
        let words = self.texts.iter().flat_map(|text| text.split(|c: char| !c.is_alphanumeric()));
        let mut numbers = words.filter_map(|word| word.parse::<u16>().ok());
        is_one_of("port portnumber portnummer portnr", self.heading)
            && numbers.clone().all(|number| number <= SOCKETS_MAX)
            && numbers.any(|number| !LOW_PORTS.contains(&number))
    }

    fn has_hosts(&self) -> bool {
        match self.role {
            Role::Foreign | Role::Port => false,
            Role::OtherHost if self.has(is_host_name) => true,
            Role::Neighbor if self.has(is_domain) => true,
            _ => self.has(is_address),
        }
    }
}

/// Corrects the roles in the `rows` of one table or document.
pub(super) fn settle_roles(rows: &mut [&mut Vec<Cell<'_>>], notes: &mut Columns) {
    let mut by_heading = BTreeMap::new();
    for &Cell { heading, role, text, .. } in rows.iter().flat_map(|cells| cells.iter()) {
        let column = Column { heading, role, texts: Vec::new() };
        by_heading.entry(heading).or_insert(column).texts.push(text);
    }
    let mut columns: Vec<Column> = by_heading.into_values().collect();

    let headed = columns.iter().filter(|column| column.role.is_address()).count();
    if let Some(heading) = infer_address_column(&mut columns) {
        notes.note("no heading says IP, Host or URL, so the addresses were taken from", heading);
    }
    let has_role = |role| columns.iter().any(|column| column.role == role);
    let address = columns.iter().min_by_key(|column| column.role).map_or("", |it| it.heading);
    let best_port = columns.iter().filter_map(|column| rank_port(column, address)).min();
    let is_best_port = |column| best_port.is_some() && rank_port(column, address) == best_port;

    let has_switch = columns.iter().any(Column::names_switch);
    let low_ports = columns.iter().find(|it| it.may_have_sockets()).map(|it| it.heading);

    let mut roles = BTreeMap::new();
    for column in &columns {
        let role = match column.role {
            // A postal address.
            Role::Address if headed > 1 && !column.has(resembles_host) => Role::Foreign,
            // Beside a host name, an address under `Host` is that host's, as in a scanner's output.
            Role::Host if has_role(Role::HostName) && column.has(is_address) => Role::Qualified,
            Role::Port if has_switch && column.may_have_sockets() => Role::Foreign,
            Role::Port if column.has(has_digit) && !is_best_port(column) => Role::Foreign,
            role => role,
        };
        roles.insert(column.heading, role);
    }
    for cell in rows.iter_mut().flat_map(|cells| cells.iter_mut()) {
        cell.role = roles[cell.heading];
    }
    rule_out_shared_hosts(rows, address);
    if let Some(heading) = low_ports {
        rows.iter_mut().for_each(|cells| settle_low_port(cells, heading, notes));
    }
}

/// Keeps a row with nothing usable under the heading `address` from falling back on a host that
/// other devices have too, such as their hypervisor or their router's public address.
fn rule_out_shared_hosts(rows: &mut [&mut Vec<Cell<'_>>], address: &str) {
    let has_own = |row: &[Cell]| row.iter().any(|it| it.heading == address && is_address(it.text));
    let others = rows.iter().filter(|row| has_own(row)).flat_map(|row| row.iter());
    let shared: HashSet<&str> = others.map(|it| it.text).filter(|it| !it.is_empty()).collect();
    for cell in rows.iter_mut().filter(|row| !has_own(row)).flat_map(|row| row.iter_mut()) {
        let may_stand_in =
            matches!(cell.role, Role::Qualified | Role::Host) && cell.heading != address;
        if may_stand_in && shared.contains(cell.text) {
            cell.role = Role::Foreign;
        }
    }
}

/// Notes the low port that a row has under `heading`. It is taken for a socket instead if the row is
/// marked as ping, if its address has a port already, or if it is a name such as `Gi1/0/12`.
fn settle_low_port(cells: &mut [Cell<'_>], heading: &str, notes: &mut Columns) {
    let is_ping = row_protocol(&cells.iter().collect::<Vec<_>>()) == Some(Protocol::Icmp);
    let address = cells.iter().filter(|it| !it.text.is_empty()).min_by_key(|it| it.role);
    let has_port = address.is_some_and(|cell| parse_address(cell.text).is_ok());
    let is_low =
        |it: &&mut Cell| it.heading == heading && it.role == Role::Port && has_digit(it.text);
    for cell in cells.iter_mut().filter(is_low) {
        let ports = parse_ports(cell.text, None);
        let is_valid = ports.iter().all(|port| parse_host_and_port("host", port.number).is_ok());
        if is_valid && !is_ping && !has_port {
            notes.note(LOW_NUMBERS, cell.text);
        } else {
            cell.role = Role::Foreign;
        }
    }
}

/// Ranks a column of ports for the addresses under the heading `address`, best first. Returns `None`
/// if it has no ports, or if they are on the other side of a port forwarding.
///
/// A heading that starts like the address's is best, so that `Internal port` goes with `Internal IP`.
/// Next is the plainest one that is not the inner side of a mapping. Possible sockets come last.
fn rank_port(column: &Column<'_>, address: &str) -> Option<[bool; 4]> {
    let [port, address] = [column.heading, address].map(str::to_lowercase);
    let is_outer =
        |heading: &str| ["ext", "public", "wan"].iter().any(|it| heading.starts_with(it));
    let is_inner = port.starts_with("int") || port.starts_with("container");
    let is_other_side = if is_outer(&address) { is_inner } else { is_outer(&port) };
    let [port_word, address_word] = [&port, &address].map(|it| it.split([' ', '_', '-']).next());
    let rank = [column.may_have_sockets(), port_word != address_word, is_inner, port.contains(' ')];
    let has_ports = column.role == Role::Port && column.has(has_digit);
    (has_ports && !is_other_side).then_some(rank)
}

/// Picks the column that holds the devices' addresses, unless a heading announces one. If two have
/// addresses, it picks neither. A neighbor's column is the last resort.
fn infer_address_column<'a>(columns: &mut [Column<'a>]) -> Option<&'a str> {
    if columns.iter().any(|column| column.role.is_address()) {
        return None;
    }
    // Such cells are too little to go by, but suggest that the gateway is not the device.
    let may_have_own = columns.iter().any(|it| it.role == Role::Unknown && it.has(resembles_host));
    let has_others = columns.iter().any(|it| it.role != Role::Neighbor && it.has_hosts());
    let mut candidates: Vec<&mut Column> = columns.iter_mut().filter(|it| it.has_hosts()).collect();
    candidates.retain(|it| it.role != Role::Neighbor || !(has_others || may_have_own));
    let [column] = &mut candidates[..] else { return None };
    column.role = if column.role == Role::OtherHost { Role::Host } else { Role::Qualified };
    Some(column.heading)
}

/// Returns whether `text` is typical of a column of network addresses, as even `DHCP` is.
fn resembles_host(text: &str) -> bool {
    is_domain(text) || is_host_placeholder(text) || is_address(text)
}
