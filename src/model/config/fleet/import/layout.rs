//! Settles what a table's headings leave open, by looking at whole columns.
//!
//! Deciding row by row would let any other address stand in wherever a device has none.

use std::net::IpAddr;

use super::heading::Role;
use super::{Cell, find_address, has_digit, is_host_name, split_first_word};

/// The number of sockets of a large switch: 48, and four uplinks.
const SOCKETS_MAX: u16 = 52;

pub(super) struct Column<'a> {
    heading: &'a str,
    pub role: Role,
    pub texts: Vec<&'a str>,
}

impl<'a> Column<'a> {
    pub fn under(cell: &Cell<'a>) -> Column<'a> {
        Column { heading: cell.heading, role: cell.role, texts: Vec::new() }
    }

    fn has(&self, is_match: impl Fn(&str) -> bool) -> bool {
        self.texts.iter().any(|text| is_match(text))
    }

    fn mentions(&self, word: &str) -> bool {
        self.heading.to_lowercase().contains(word)
    }

    fn has_hosts(&self) -> bool {
        match self.role {
            Role::Foreign | Role::Port => false,
            Role::OtherHost if self.has(is_host_name) => true,
            Role::Neighbor if Role::is_qualified_host(self.heading) && self.has(is_full_name) => {
                true
            }
            _ => self.has(|text| find_address(split_first_word(text).0).is_some()),
        }
    }
}

/// Corrects the roles of `columns`. Returns the heading of the address column if its cells had to
/// identify it.
pub(super) fn settle_roles<'a>(columns: &mut [Column<'a>]) -> Option<&'a str> {
    let headed = columns.iter().filter(|column| column.role.is_address()).count();
    for column in columns.iter_mut().filter(|column| column.role == Role::Address && headed > 1) {
        if column.has(is_street) && !column.has(|text| find_address(text).is_some()) {
            column.role = Role::Foreign;
        }
    }
    let inferred = if headed == 0 { infer_address_column(columns) } else { None };
    for index in 0..columns.len() {
        if holds_sockets(columns, index) {
            columns[index].role = Role::Foreign;
        }
    }
    inferred
}

/// Picks the column that holds the devices' addresses, and rules out the others that have some.
/// If two are equally likely, it picks neither.
fn infer_address_column<'a>(columns: &mut [Column<'a>]) -> Option<&'a str> {
    let has_ports = columns.iter().any(|column| column.role == Role::Port);
    // Such cells are too little to go by, but suggest that the gateway is not the device.
    let may_have_own = columns.iter().any(|column| {
        column.role == Role::Unknown
            && column.has(|text| {
                is_full_name(text)
                    || text.eq_ignore_ascii_case("dhcp")
                    || find_address(text).is_some()
            })
    });

    let mut ranked = Vec::new();
    for column in columns.iter_mut().filter(|column| column.has_hosts()) {
        let role = column.role;
        if role > Role::Status {
            column.role = Role::Foreign;
        }
        // A port column goes with bare hosts. Without one, the address has to bring its port.
        let is_misfit = column.has(has_port_or_scheme) == has_ports;
        let rank =
            [role == Role::Neighbor, is_misfit, role == Role::OtherHost, role <= Role::Status];
        if role != Role::Neighbor || !may_have_own {
            ranked.push((rank, role, column));
        }
    }
    let best = ranked.iter().map(|(rank, ..)| *rank).min()?;
    ranked.retain(|(rank, ..)| *rank == best);
    let [(_, role, column)] = &mut ranked[..] else { return None };
    match role {
        Role::OtherHost => column.role = Role::Host,
        _ if *role > Role::Status => column.role = Role::Ip,
        _ => {}
    }
    Some(column.heading)
}

/// Returns whether a column that is only headed `Port` may say where each device is plugged in.
fn holds_sockets(columns: &[Column<'_>], index: usize) -> bool {
    let column = &columns[index];
    let is_too_high = |text: &str| {
        let mut numbers = text.split(|char: char| !char.is_ascii_digit());
        numbers.any(|number| number.parse().is_ok_and(|number: u16| number > SOCKETS_MAX))
    };
    if !column.heading.eq_ignore_ascii_case("port") || column.has(is_too_high) {
        return false;
    }

    // In a table without names, such as `Switch, IP, Port`, the switches are the devices.
    let has_names =
        columns.iter().any(|it| matches!(it.role, Role::Name | Role::Label | Role::HostName));
    let mut has_switch = false;
    for (at, other) in columns.iter().enumerate().filter(|(_, other)| !other.role.is_address()) {
        if other.mentions("switch") && other.mentions("port") {
            return false;
        }
        let is_switch = other.mentions("switch") || other.mentions("panel");
        has_switch |=
            is_switch && other.role != Role::Unknown && (has_names || at.abs_diff(index) == 1);
    }
    has_switch
}

fn has_port_or_scheme(text: &str) -> bool {
    find_address(text).is_some_and(|address| address.parse::<IpAddr>().is_err())
}

fn is_full_name(text: &str) -> bool {
    text.contains('.') && is_host_name(text)
}

/// Returns whether `text` has words and a house number.
fn is_street(text: &str) -> bool {
    text.contains(' ') && text.contains(char::is_alphabetic) && has_digit(text)
}
