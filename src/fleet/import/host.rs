//! Chooses the cell of a row that holds the host.

use std::net::IpAddr;

use super::notes::FURTHER_ADDRESSES;
use super::words::{
    find_address, has_digit, has_letter, is_address, is_domain, is_host_name, is_host_placeholder,
    is_ip, is_one_of, resembles_ip, trim_markup,
};
use super::{Cell, Notes, Role};

/// Further words that are remarks where an IP address belongs, although a host may have such a name.
const IP_REMARKS: &str = "assigned automatic automatisch dhcpv4 dhcpv6 dinamica dinamico dinámica \
    dinámico dyn dynamique dynamisch empty fest fixed free frei keine missing na nil no not null \
    offline pending reserved retired spare static statisch tba tbc todo unassigned unbekannt \
    unused usb variable varies various wifi wlan x xxx";

/// Returns the cell with the host. The best heading for an address decides, and other columns count
/// only if their headings promise the same device.
///
/// If `needs_bare_host` is set, because the row has a port or is marked as ping, an IP address or
/// host name is preferred. Otherwise, an address with a port is.
pub(super) fn choose<'a>(cells: &[Cell<'a>], needs_bare_host: bool) -> Option<Cell<'a>> {
    let cells = cells.iter().copied().filter(|cell| cell.role.is_address());
    let best = cells.clone().min_by_key(|cell| cell.role)?;
    let usable = cells.clone().filter(|cell| is_usable(cell, *cell == best)).min_by_key(|cell| {
        let address = find_address(cell.text);
        (address.is_none_or(is_ip) != needs_bare_host, address.is_none())
    });
    usable.or_else(|| cells.filter(|cell| is_last_resort(cell, &best)).min_by_key(|cell| cell.role))
}

fn is_usable(cell: &Cell, is_best: bool) -> bool {
    let &Cell { role, heading, text, .. } = cell;
    let may_stand_in = matches!(role, Role::Address | Role::HostName | Role::Url);
    // Inventories write the unspecified address for a device that has none.
    let is_unset =
        (!heading.is_empty() && find_address(text) == Some("0.0.0.0")) || is_remark(text);
    let may_be_name = !is_single_word(text) || (is_best && !expects_ip(role));
    (is_address(text) || (may_be_name && is_host_name(text)))
        && (is_best || may_stand_in)
        && !is_unset
}

pub(super) fn is_single_word(host: &str) -> bool {
    !host.contains(['.', ':']) && host != "localhost"
}

/// Returns whether a single word in such a column may be a remark instead of a host name.
pub(super) fn expects_ip(role: Role) -> bool {
    matches!(role, Role::Ip | Role::Qualified)
}

/// Returns whether `cell` can supply the host of a row whose `best` address column has none.
fn is_last_resort(cell: &Cell, best: &Cell) -> bool {
    let is_remark = |word| is_host_placeholder(word) || is_one_of(IP_REMARKS, word);
    let is_name = is_host_name(cell.text) && !cell.text.split(['-', '_']).all(is_remark);
    // Beside `DHCP`, another IP address is likely to be the router's.
    let is_blank = !best.text.contains(char::is_alphanumeric) || is_one_of("n/a none", best.text);
    let is_ip = is_blank && cell.text.parse().is_ok_and(|ip: IpAddr| !ip.is_unspecified());
    match cell.role {
        // The name beside a range is a pattern, such as `worker-N`.
        _ if is_range(best.text) => false,
        // If the column was only inferred from its addresses, its words could be anything.
        _ if cell == best => is_name && Role::of(cell.heading).is_address(),
        // Any other such column belongs to a table beside this one.
        Role::Ip => is_ip && cell.heading.contains("v6"),
        Role::Qualified => is_ip,
        _ => is_name,
    }
}

/// Returns whether any address in `text` may be another device's, as in `DHCP (10.0.0.1)` and
/// `10.0.0.100 - 10.0.0.200`.
fn is_remark(text: &str) -> bool {
    let (word, _) = text.trim_start_matches('(').split_once([' ', '(']).unwrap_or_default();
    is_range(text)
        || is_host_placeholder(word.trim_end_matches([':', ')']))
        || matches!(word, "via" | "behind")
}

fn is_range(text: &str) -> bool {
    let (first, last) = text.split_once(['-', '–', '~']).unwrap_or_default();
    let last = last.split('(').next().unwrap_or_default();
    is_ip(trim_markup(first.trim())) && has_digit(last) && !has_letter(first) && !has_letter(last)
}

/// Returns the host that a Markdown link shows. Under `URL` or `Address`, a name may be that of a
/// proxy with other ports.
pub(super) fn link_text(cell: Cell<'_>) -> Option<&str> {
    let text = trim_markup(cell.text.strip_prefix('[')?.split_once(" (")?.0);
    (is_ip(text) || (is_domain(text) && !matches!(cell.role, Role::Url | Role::Address)))
        .then_some(text)
}

/// Returns the hosts in the `chosen` cell of a row, and notes any doubts about the choice.
pub(super) fn list<'a>(chosen: Cell<'a>, cells: &[Cell], notes: &mut Notes) -> Vec<&'a str> {
    let Cell { role, text, .. } = chosen;
    let mut hosts: Vec<&str> = text.split(", ").filter_map(find_address).collect();
    if hosts.is_empty() {
        hosts.push(text);
    }
    for cell in cells {
        if cell.role < role && matches!(role, Role::Qualified | Role::Host) {
            notes.add("taken from a second address column, because the first has none", text);
        }
        if cell.role < role && resembles_ip(cell.text) && !is_address(cell.text) {
            notes.add("not IP addresses, so another column was used", cell.text);
        }
        for word in cell.text.split_whitespace().filter(|_| cell.role == role) {
            let has_dot = word.trim_end_matches(['.', ')']).contains('.') && !word.starts_with('[');
            let address = find_address(word).or(has_dot.then_some(word));
            if let Some(address) = address.filter(|address| !hosts.contains(address)) {
                notes.add(FURTHER_ADDRESSES, address);
            }
        }
    }
    hosts
}
