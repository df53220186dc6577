//! Settles what a table's headings leave open, by looking at whole columns.
//!
//! Deciding row by row would let any other address stand in wherever a device has none.

use super::heading::Role;
use super::{Cell, is_address, is_host_name, is_host_placeholder};

/// The number of sockets of a large switch: 48, and four uplinks.
const SOCKETS_MAX: u16 = 52;

struct Column<'a> {
    heading: &'a str,
    role: Role,
    texts: Vec<&'a str>,
}

impl Column<'_> {
    fn has(&self, is_match: impl Fn(&str) -> bool) -> bool {
        self.texts.iter().any(|text| is_match(text))
    }

    fn has_hosts(&self) -> bool {
        match self.role {
            Role::Foreign | Role::Port => false,
            Role::OtherHost if self.has(is_host_name) => true,
            Role::Neighbor if self.has(is_full_name) => true,
            _ => self.has(is_address),
        }
    }
}

/// Corrects the roles in the `rows` of one table, which all have the same headings. Returns the
/// heading of the address column if its cells had to identify it.
pub(super) fn settle_roles<'a>(rows: &mut [&mut Vec<Cell<'a>>]) -> Option<&'a str> {
    let mut columns = Vec::new();
    for (index, &Cell { heading, role, .. }) in rows.first()?.iter().enumerate() {
        let texts = rows.iter().map(|cells| cells[index].text).collect();
        columns.push(Column { heading, role, texts });
    }

    let headed = columns.iter().filter(|column| column.role.is_address()).count();
    let inferred = if headed == 0 { infer_address_column(&mut columns) } else { None };
    let has_role = |role| columns.iter().any(|column| column.role == role);
    // In a table without names, the switches are the devices.
    let has_names = [Role::Name, Role::Label, Role::HostName].into_iter().any(has_role);
    let has_sockets = has_names && lists_sockets(&columns);
    for (index, column) in columns.iter().enumerate() {
        let is_postal = column.role == Role::Address && headed > 1 && !column.has(resembles_host);
        let is_socket =
            has_sockets && column.heading.eq_ignore_ascii_case("port") && !column.has(is_too_high);
        let role = match column.role {
            _ if is_postal || is_socket => Role::Foreign,
            // Beside a host name, an address under `Host` is that host's, as in a scanner's output.
            Role::Host if has_role(Role::HostName) && column.has(is_address) => Role::Qualified,
            role => role,
        };
        rows.iter_mut().for_each(|cells| cells[index].role = role);
    }
    inferred
}

/// Picks the column that holds the devices' addresses. If two are equally likely, it picks neither.
fn infer_address_column<'a>(columns: &mut [Column<'a>]) -> Option<&'a str> {
    // Such cells are too little to go by, but suggest that the gateway is not the device.
    let may_have_own = columns.iter().any(|it| it.role == Role::Unknown && it.has(resembles_host));
    let has_ports = columns.iter().any(|it| it.role == Role::Port);
    let mut candidates: Vec<&mut Column> = columns.iter_mut().collect();
    candidates.retain(|it| it.has_hosts() && !(it.role == Role::Neighbor && may_have_own));
    // A neighbor is the last resort, and a remark or a link beside a port is little better. Any
    // other heading that is known suggests another purpose.
    let rank = |it: &Column| {
        let is_remark = it.texts.iter().all(|text| text.is_empty() || text.contains(' '));
        let is_link = has_ports && it.has(|text| text.contains("://"));
        (it.role == Role::Neighbor, is_remark || is_link, it.role != Role::Unknown)
    };
    let best = candidates.iter().map(|column| rank(column)).min()?;
    candidates.retain(|column| rank(column) == best);
    let [column] = &mut candidates[..] else { return None };
    column.role = if column.role == Role::OtherHost { Role::Host } else { Role::Qualified };
    Some(column.heading)
}

/// Returns whether the table says which switch or patch panel each device is on, and has no column
/// such as `Switch port` for the socket.
fn lists_sockets(columns: &[Column<'_>]) -> bool {
    let others = columns.iter().filter(|it| matches!(it.role, Role::Neighbor | Role::Foreign));
    let mut headings: Vec<String> = others.map(|it| it.heading.to_lowercase()).collect();
    headings.retain(|heading| heading.contains("switch") || heading.contains("panel"));
    !headings.is_empty() && !headings.iter().any(|heading| heading.contains("port"))
}

/// Returns whether `text` has a number that is too high for a socket.
fn is_too_high(text: &str) -> bool {
    let mut numbers = text.split(|char: char| !char.is_ascii_digit());
    numbers.any(|number| number.parse().is_ok_and(|number: u16| number > SOCKETS_MAX))
}

pub(super) fn is_full_name(text: &str) -> bool {
    text.contains('.') && is_host_name(text)
}

/// Returns whether `text` is typical of a column of network addresses, as even `DHCP` is.
fn resembles_host(text: &str) -> bool {
    is_full_name(text) || is_host_placeholder(text) || is_address(text)
}
