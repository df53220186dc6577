//! Settles what a table's headings leave open, by looking at whole columns.
//!
//! Deciding row by row would let any other address stand in wherever a device has none.

use std::collections::{BTreeMap, HashSet};

use super::super::target_address::{parse_address, parse_host_and_port};
use super::heading::{heads_sites, is_label_id, is_purpose};
use super::notes::LOW_NUMBERS;
use super::ports::{Protocol, has_ports, parse_ports, row_protocol};
use super::words::{
    has_digit, has_letter, has_port, is_address, is_digit, is_domain, is_host_name,
    is_host_placeholder, is_one_of,
};
use super::{Cell, Groups, Notes, Role, Row, Table};

/// A table with this many addresses that have no name is an address plan, in which they are unused.
const SPARES_MIN: usize = 3;
/// The number of sockets of a large switch: 48, and four uplinks.
const SOCKETS_MAX: u16 = 52;
/// The TCP ports up to [`SOCKETS_MAX`] that are in use, from echo to TACACS+.
const LOW_PORTS: [u16; 9] = [7, 9, 21, 22, 23, 25, 37, 43, 49];

struct Column<'a> {
    heading: &'a str,
    role: Role,
    may_name: bool,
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

    /// Returns whether the column has too few different values to tell the rows apart.
    fn is_repetitive(&self) -> bool {
        2 * self.texts.iter().collect::<HashSet<_>>().len() < self.texts.len()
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

/// Gives the cells of `table` their final roles, fills in merged cells, and removes the blank rows
/// of an address plan.
pub(super) fn assign<'a>(mut table: Table<'a>, groups: &Groups) -> (Table<'a>, Notes) {
    let mut notes = Notes::default();
    let mut rows = Vec::new();
    for row in &mut table {
        if let Row::Cells(cells) = row {
            rows.push(cells);
        }
    }
    settle_roles(&mut rows, groups, &mut notes);

    let spares = rows.iter().filter_map(|cells| spare_address(cells)).count();
    let is_plan = (SPARES_MIN..rows.len()).contains(&spares);
    let mut above: &[Cell] = &[];
    for cells in rows {
        fill_merged_cells(cells, above);
        above = cells;
    }
    table.retain(|row| {
        let Row::Cells(cells) = row else { return true };
        let Some(address) = spare_address(cells).filter(|_| is_plan) else { return true };
        notes.add("left out as unused addresses, because their rows have no name", address);
        false
    });
    (table, notes)
}

fn settle_roles(rows: &mut [&mut Vec<Cell>], groups: &Groups, notes: &mut Notes) {
    let mut by_heading = BTreeMap::new();
    for &Cell { heading, role, text, may_name } in rows.iter().flat_map(|cells| cells.iter()) {
        let column = Column { heading, role, may_name, texts: Vec::new() };
        by_heading.entry(heading).or_insert(column).texts.push(text);
    }
    let mut columns: Vec<Column> = by_heading.into_values().collect();

    let headed = columns.iter().filter(|column| column.role.is_address()).count();
    if headed == 0 {
        infer_address_column(&mut columns, notes);
    }
    // Of `Server` and `Host`, one may have only labels.
    let has_host_names = columns.iter().any(|it| {
        it.role == Role::HostName
            || (it.role == Role::Host && headed > 1 && !it.has(resembles_host))
    });
    let has_names = columns.iter().any(|it| match it.role {
        Role::Host => headed > 1,
        Role::Address | Role::Url | Role::Type | Role::Ip | Role::Qualified | Role::Port => false,
        Role::Name | Role::Label | Role::HostName => true,
        _ => it.may_name && it.has(has_letter),
    });
    let address = columns.iter().min_by_key(|column| column.role).map_or("", |it| it.heading);
    let best_port = columns.iter().filter_map(|column| rank_port(column, address)).min();

    let has_switch = columns.iter().any(Column::names_switch);

    let mut roles = BTreeMap::new();
    for column in &columns {
        let role = match column.role {
            // A postal address.
            Role::Address if headed > 1 && !column.has(resembles_host) => Role::Foreign,
            // Beside a host name, an address under `Host` is that host's, as in a scanner's output.
            Role::Host if has_host_names && column.has(is_address) => Role::Qualified,
            Role::Port if has_switch && column.may_have_sockets() => Role::Foreign,
            Role::Port if best_port.is_some() && rank_port(column, address) == best_port => {
                Role::Port
            }
            Role::Port if column.has(has_digit) => Role::Foreign,
            Role::Port if column.has(has_letter) => Role::PortKind,
            Role::Group if groups.have_agents && column.has(|it| groups.find(it).is_some()) => {
                Role::Customer
            }
            Role::Unknown if !has_names && column.has(|it| is_label_id(column.heading, it)) => {
                Role::Label
            }
            role => role,
        };
        // In a list of websites or branches, these are the only labels.
        let names_sites =
            role.is_group() && !has_names && heads_sites(column.heading) && !column.is_repetitive();
        roles.insert(column.heading, (role, column.may_name || names_sites || role == Role::Label));
    }
    let has_labels = has_names
        || roles
            .values()
            .any(|(role, may_name)| *may_name && (role.is_group() || *role == Role::Label));
    if let Some(column) =
        columns.iter().find(|it| !has_labels && it.role == Role::Unknown && is_purpose(it.heading))
    {
        roles.insert(column.heading, (Role::Purpose, true));
    }
    for cell in rows.iter_mut().flat_map(|cells| cells.iter_mut()) {
        (cell.role, cell.may_name) = roles[cell.heading];
    }
    rule_out_shared_hosts(rows, address);
    if let Some(column) = columns.iter().find(|it| it.may_have_sockets()) {
        rows.iter_mut().for_each(|cells| settle_low_port(cells, column.heading, notes));
    }
}

/// Keeps a row with nothing usable under the heading `address` from falling back on a host that
/// other devices have too, such as their hypervisor or their router's public address.
fn rule_out_shared_hosts(rows: &mut [&mut Vec<Cell>], address: &str) {
    let mut shared = HashSet::new();
    let mut fallbacks = Vec::new();
    for row in rows {
        if row.iter().any(|it| it.heading == address && is_address(it.text)) {
            shared.extend(row.iter().map(|it| it.text).filter(|it| !it.is_empty()));
        } else {
            fallbacks.extend(row.iter_mut());
        }
    }
    for cell in fallbacks {
        let may_stand_in =
            matches!(cell.role, Role::Qualified | Role::Host) && cell.heading != address;
        if may_stand_in && shared.contains(cell.text) {
            cell.role = Role::Foreign;
        }
    }
}

/// Notes the low port that a row has under `heading`. It is taken for a socket instead if the row is
/// marked as ping, if its address has a port already, or if it is a name such as `Gi1/0/12`.
fn settle_low_port(cells: &mut [Cell], heading: &str, notes: &mut Notes) {
    let is_ping = row_protocol(cells) == Some(Protocol::Icmp);
    let address = cells.iter().filter(|it| !it.text.is_empty()).min_by_key(|it| it.role);
    let has_port = address.is_some_and(|cell| parse_address(cell.text).is_ok());
    for cell in cells.iter_mut().filter(|it| it.heading == heading && has_ports(it)) {
        let ports = parse_ports(cell.text, None);
        let is_valid = ports.iter().all(|port| parse_host_and_port("host", port.number).is_ok());
        let is_mistyped =
            cell.text.starts_with(is_digit) && cell.text.ends_with(char::is_alphabetic);
        if (is_valid || is_mistyped) && !is_ping && !has_port {
            notes.add(LOW_NUMBERS, cell.text);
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
fn rank_port(column: &Column, address: &str) -> Option<[bool; 4]> {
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

/// Picks the column that holds the devices' addresses, when no heading announces one. If two have
/// addresses, it picks neither. A neighbor's column is the last resort.
fn infer_address_column(columns: &mut [Column], notes: &mut Notes) {
    // Such cells are too little to go by, but suggest that the gateway is not the device.
    let may_have_own = columns.iter().any(|it| it.role == Role::Unknown && it.has(resembles_host));
    let has_own =
        may_have_own || columns.iter().any(|it| it.role != Role::Neighbor && it.has_hosts());
    let mut candidates =
        columns.iter_mut().filter(|it| it.has_hosts() && !(has_own && it.role == Role::Neighbor));
    let (Some(column), None) = (candidates.next(), candidates.next()) else { return };
    column.role = if column.role == Role::OtherHost { Role::Host } else { Role::Qualified };
    notes.add("no heading says IP, Host or URL, so the addresses were taken from", column.heading);
}

/// Returns whether `text` is typical of a column of network addresses, as even `DHCP` is.
fn resembles_host(text: &str) -> bool {
    is_domain(text) || is_host_placeholder(text) || is_address(text)
}

/// Returns the IP address of a row that has nothing else, although it has a column for a name.
fn spare_address<'a>(cells: &[Cell<'a>]) -> Option<&'a str> {
    let is_spare = cells.iter().all(|cell| cell.text.is_empty() != (cell.role == Role::Ip))
        && cells.iter().any(|cell| matches!(cell.role, Role::Name | Role::Label | Role::HostName));
    cells.iter().map(|cell| cell.text).find(|text| is_spare && has_digit(text) && !has_port(text))
}

/// Fills in the host and group of a row that only adds a service to the device `above` it, as merged
/// cells do. Such a row has no address, no name and nothing in front of the address column, except
/// after a bullet.
fn fill_merged_cells<'a>(cells: &mut [Cell<'a>], above: &[Cell<'a>]) {
    let address = cells.iter().position(|cell| cell.role.is_address());
    for (index, cell) in cells.iter().enumerate() {
        let is_own = (Some(index) < address && !cell.role.is_group())
            || (cell.role <= Role::Label && cell.role != Role::Port);
        let is_blank = cell.text.is_empty() || cell.text.starts_with(['-', '↳', '└']);
        if (is_own && !is_blank) || is_address(cell.text) || is_host_placeholder(cell.text) {
            return;
        }
    }
    for (cell, above) in cells.iter_mut().zip(above) {
        if cell.text.is_empty() && (cell.role.is_address() || cell.role.is_group()) {
            cell.text = above.text;
        }
    }
}
