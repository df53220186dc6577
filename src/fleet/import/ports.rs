//! Reads the ports of a row, and their protocols.

use super::super::target_address::preset_scheme;
use super::words::{
    has_digit, has_letter, is_address, is_digit, is_number, is_one_of, trim_markup,
};
use super::{Cell, Role, has_role};
use crate::base::units::has_leading_zeros;

/// The well-known TCP ports that could also be the two parts of a number such as `22,443`.
const SHORT_PORTS: &str = "21 22 23 25 53 110 111 135 139 143 389 443 445 465 515 548 554 587 631 \
    636 853 873 990 993 995";
/// The values with which a column such as `UDP` says no.
pub(super) const UNTICKED: &str = " - – — 0 [] ☐ ✗ ✘ ❌ falsch false n n/a nein no non none";

/// A protocol that is named explicitly in an imported list of targets, in order of precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Protocol {
    Tcp,
    Udp,
    Icmp,
}

/// A port that was parsed from an imported list of targets.
#[derive(Clone, Copy)]
pub(super) struct ListedPort<'a> {
    /// The unvalidated port number or range. Empty if the row has no port.
    pub number: &'a str,
    pub protocol: Option<Protocol>,
}

pub(super) fn has_ports(cell: &Cell) -> bool {
    // An address in parentheses is where the port links to.
    let (linked, _) = cell.text.split_once('(').unwrap_or_default();
    cell.role == Role::Port
        && has_digit(cell.text)
        && (!is_address(cell.text) || is_port_list(linked.trim_matches(['[', ':', '`', '*', ' '])))
}

/// Returns whether `cell` looks like one or more ports, such as `443`, `53/udp` or `80, 443`. The
/// numbers are not validated.
pub(super) fn is_port_list(cell: &str) -> bool {
    let is_port = |it: &str| it.starts_with(is_digit) && !it.contains(':');
    let is_part = |it| is_port(it) || matches!(it, "" | "open") || find_protocol(it).is_some();
    let is_host = is_address(cell) || has_leading_zeros(cell);
    has_digit(cell) && !is_host && cell.split([' ', ',', '/', '&', '+']).all(is_part)
}

/// Returns whether a `cell` without a heading is meant as a port, as `70000` and `44x` are. It may
/// also be a date, a version, a quantity such as `12h`, or a name such as `3dprinter`.
pub(super) fn resembles_port(cell: &str) -> bool {
    let is_range = cell.matches('-').count() == 1 && !has_letter(cell);
    let is_short = cell.len() < 10 && cell.matches(char::is_alphabetic).count() <= 1;
    let is_quantity = cell.contains(|c| ".dhmFGTU".contains(c));
    has_digit(cell) && (is_range || find_protocol(cell).is_some() || (is_short && !is_quantity))
}

/// Parses a table cell such as `80, 443`, `53/udp`, `TCP 22 (ssh)` or `8080:80`. `protocol` is the
/// default. A protocol named in the cell overrides it for the ports that follow. An empty cell
/// gives one port without a number.
pub(super) fn parse_ports(cell: &str, mut protocol: Option<Protocol>) -> Vec<ListedPort<'_>> {
    let mut ports = Vec::<ListedPort>::new();
    let mut in_parentheses = false;
    for word in cell.split([' ', ',', ';', '/', '&', '+', '[', '\n']).map(trim_markup) {
        // Treat text in parentheses after a port as a remark. It may name a protocol, but numbers
        // in it are not ports.
        in_parentheses |= word.starts_with('(') && !ports.is_empty();
        // Of a mapping such as `8080:80` or `8080->80`, only the external port counts.
        let mut parts = word.split("->").take(1).flat_map(|external| external.split(':'));
        let number = parts.find(|part| has_digit(part) && !part.ends_with(')') && !in_parentheses);
        in_parentheses &= !word.ends_with(')');

        match (number, ports.last_mut()) {
            (Some(number), _) => ports.push(ListedPort { number, protocol }),
            // A protocol applies to the preceding port if that port has no protocol yet. Otherwise
            // it applies to the following ports.
            (None, Some(last)) if last.protocol.is_none() => last.protocol = find_protocol(word),
            _ => protocol = find_protocol(word).or(protocol),
        }
    }
    // The other numbers in a cell such as `Gi1/0/12` are no ports either, unlike `7, 13`.
    let is_list = cell.split(',').count() == ports.len();
    let is_fragment = |text: &str| {
        text.parse().is_ok_and(|number: u16| number < 20 && !is_list)
            || text.starts_with(|c: char| c == '0' || c.is_alphabetic())
    };
    if cell.is_empty() || (ports.len() > 1 && ports.iter().any(|port| is_fragment(port.number))) {
        return vec![ListedPort { number: cell, protocol }];
    }
    ports
}

/// Returns whether `cell` has a number such as `32,400`, which may be one port or two.
pub(super) fn has_thousands(cell: &str) -> bool {
    cell.split(", ").flat_map(|part| part.split([';', '/', '&', '+', '\n', '('])).any(|part| {
        let number = part.trim_matches(|c| !is_digit(c));
        let (high, low) =
            number.split_once(|c| ",. '’\u{a0}\u{202f}".contains(c)).unwrap_or_default();
        let is_port = low.len() == 3 && is_number(&[high, low].concat());
        is_port && !(is_one_of(SHORT_PORTS, high) && is_one_of(SHORT_PORTS, low))
    })
}

/// Returns the protocol that `text` mentions. TCP takes precedence, as in `TCP/UDP`.
pub(super) fn find_protocol(text: &str) -> Option<Protocol> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '.');
    let known = [("tcp", Protocol::Tcp), ("udp", Protocol::Udp), ("icmp ping", Protocol::Icmp)];
    let is_mentioned = |names| words.clone().any(|word| is_one_of(names, word));
    known.into_iter().find_map(|(names, protocol)| is_mentioned(names).then_some(protocol))
}

/// Looks for a protocol name in a row's type columns or, if the table has none, in any cell of up to
/// three words. `cells` excludes the port column.
pub(super) fn row_protocol(cells: &[Cell]) -> Option<Protocol> {
    if has_only_udp_ticked(cells) {
        return Some(Protocol::Udp);
    }
    let has_type = has_role(cells, Role::Type);
    let is_type =
        |cell: &Cell| matches!(cell.role, Role::Type | Role::Service | Role::Port | Role::PortKind);
    let short =
        cells.iter().filter(|it| (is_type(it) || !has_type) && it.text.split(' ').count() <= 3);
    // Skip URLs, because a word in a URL's path could be mistaken for a protocol name.
    let is_web_address = |word: &str| word.contains("http://") || word.contains("https://");
    let words = short.flat_map(|cell| cell.text.split(' ')).filter(|word| !is_web_address(word));
    // A type such as `printer` leaves it to another column to mark the row as ping.
    let has_preset = cells.iter().any(|it| is_type(it) && preset_scheme(it.text).is_some());
    let is_ping = !has_preset && cells.iter().any(|it| is_one_of("ping icmp", it.text));
    words.filter_map(find_protocol).min().or(is_ping.then_some(Protocol::Icmp))
}

/// Returns whether a row has a tick under the heading `UDP`, and none under `TCP`.
fn has_only_udp_ticked(cells: &[Cell]) -> bool {
    let [tcp, udp] = ["tcp", "udp"].map(|heading| {
        let cell = cells.iter().find(|cell| is_one_of(heading, cell.heading));
        cell.map(|cell| cell.text).filter(|text| !is_one_of(UNTICKED, text))
    });
    // Beside another kind of tick, an `x` means no.
    let has_tcp = tcp.is_some_and(|tick| !is_one_of("x", tick) || udp == tcp);
    udp.is_some_and(|tick| tick == "1" || !has_digit(tick)) && !has_tcp
}
