//! Heuristic import of target lists in whatever format users already have.
//!
//! Supported inputs are free-form lines, spreadsheet exports, Markdown and ASCII tables, JSON or
//! YAML objects, and Prometheus target lists. Each is reduced to rows of [`Cell`]s. A cell's role
//! (host, port or name) follows from its [`heading`], and only if the table has no such heading from
//! its content, so columns can be in any order. A row yields one [`Service`] for each combination of
//! host and port. Rows that can't be monitored are returned as well, with the reason, and
//! [`columns`] tracks the rest of the input, so that nothing is skipped silently. A list without any
//! ports is read a second time, as one of [`hosts`].

mod blocks;
mod columns;
mod document;
mod heading;
mod hosts;
mod layout;
mod table;
mod yaml;

use std::collections::HashSet;
use std::net::IpAddr;
use std::str::FromStr;

pub(crate) use self::columns::Columns;
use self::columns::{LOW_NUMBERS, PROSE, SPARES, STAND_INS, UNGROUPED};
use self::heading::{Role, heads_names};
use self::table::Table;
use super::FleetTarget;
use super::target_address::{
    EXPECTED, PresetScheme, default_name_for, has_udp_scheme, needs_udp, parse_address,
    parse_host_and_port, preset_scheme, protect_passwords,
};
use crate::base::text::QUOTES;
use crate::base::units::{HostPort, host_to_ascii, is_host};
use crate::model::config::script::Exchange;
use crate::model::cron::Cron;
use crate::model::{CheckKind, Name, TargetAddress};

/// Status values that mark a port as blocked in a table of firewall rules.
const BLOCKED: &str = "block blocked deny reject drop closed";
/// Words that appear in host columns but are not host names.
const PLACEHOLDERS: &str = "all any none tbd dhcp auto dynamic unknown total sum summe port ip";
/// Further words that are remarks where an IP address belongs, although a host may have such a name.
const IP_REMARKS: &str = "assigned automatic automatisch dhcpv4 dhcpv6 dinamica dinamico dinámica \
    dinámico dyn dynamique dynamisch empty fest fixed free frei keine missing na nil no not null \
    offline pending reserved retired spare static statisch tba tbc todo unassigned unbekannt \
    unused usb variable varies various wifi wlan x xxx";
/// Well-known ports of UDP-only services, such as NTP, SNMP and WireGuard.
const UDP_PORTS: [&str; 9] = ["67", "69", "123", "137", "161", "162", "500", "4500", "51820"];
/// The well-known TCP ports that could also be the two parts of a number such as `22,443`.
const SHORT_PORTS: &str = "21 22 23 25 53 110 111 135 139 143 389 443 445 465 515 548 554 587 631 \
    636 853 873 990 993 995";
/// The values with which a column such as `UDP` says no.
const UNTICKED: &str = " - – — 0 [] ☐ ✗ ✘ ❌ falsch false n n/a nein no non none";
/// A table with this many addresses that have no name is an address plan, in which they are unused.
const SPARES_MIN: usize = 3;
/// Maximum number of combinations of several hosts and several ports in one row.
const COMBINATIONS_MAX: usize = 256;
/// The values allowed in the port column for a ping target: an empty string, or the ICMP type of an
/// echo reply (0) or echo request (8).
const ICMP_PORTS: [&str; 3] = ["", "0", "8"];

/// The reason given for skipping an imported line that names a host, but has no port and doesn't
/// mention ping.
pub(crate) const NO_PORT: &str = "has no port";
/// What a message calls a row that has neither a name nor an address.
const ROW: &str = "a row";
const NO_HOST: &str = "has no usable IP address or host name";
const MISALIGNED: &str = "expected one cell under each heading; check the separators and quotes";
const DHCPD_LEASES: &str =
    "these are dhcpd's leases, whose addresses change; list the hosts as NAME=HOST";
const HAS_RANGE: &str = "has a range of ports instead of one";
pub(crate) const USES_UDP: &str = "uses UDP, which can't be checked";

/// An address, and the script with which to probe it.
pub(crate) type Check = (TargetAddress, Exchange);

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

    /// Returns the service for `NAME=ADDRESS`, where `name` may be empty.
    pub(crate) fn with_name(name: &str, text: &str, check: Result<Check, String>) -> Service {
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

/// A protocol that is named explicitly in an imported list of targets, in order of precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Protocol {
    Tcp,
    Udp,
    Icmp,
}

/// A port that was parsed from an imported list of targets.
#[derive(Clone, Copy)]
struct ListedPort<'a> {
    /// The unvalidated port number or range. Empty if the row has no port.
    number: &'a str,
    protocol: Option<Protocol>,
}

/// A table cell together with the meaning of its column.
#[derive(Clone, Copy)]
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

impl FromStr for FleetTarget {
    type Err = String;

    /// Parses a line that describes exactly one target. If the line includes a name, that name must
    /// be valid. Otherwise the name is derived from the address.
    fn from_str(text: &str) -> Result<FleetTarget, String> {
        let mut columns = Columns::default();
        columns.is_fleet_line = true;
        let services = parse_row(&protect_passwords(text), &mut columns);
        let Ok([service]) = <[Service; 1]>::try_from(services) else {
            return Err("expected one target, not several".to_string());
        };
        // A fleet file doesn't treat a bare host as a ping target.
        let suggest_ping = |host: &str| format!("it {NO_PORT}; to ping it, write ping://{host}");
        let (address, exchange) = service.endpoint.map_err(|skip_reason| match skip_reason {
            SkipReason::Unsupported(NO_PORT) => suggest_ping(&service.text),
            SkipReason::Unsupported(reason) => format!("it {reason}"),
            SkipReason::Unparsable(expected) => expected,
        })?;
        if address.kind == CheckKind::Ping && !text.contains("://") {
            return Err(suggest_ping(&address.endpoint.host.to_string()));
        }
        let name =
            service.names.first().cloned().unwrap_or_else(|| default_name_for(&address)).parse()?;
        Ok(FleetTarget { exchange, ..FleetTarget::at(name, address) })
    }
}

/// Detects the format of `list` and returns the services in it. A list whose structure is not
/// understood gives one unparsable service.
pub fn parse_service_list(list: &str) -> Vec<Service> {
    parse_services(list, &mut Columns::default())
        .unwrap_or_else(|error| vec![Service::new("", Err(SkipReason::Unparsable(error)))])
}

/// Detects the format of `list` and reads it. If it has no ports at all, its hosts are pinged.
/// `columns` supplies the groups, and collects the notes.
///
/// # Errors
///
/// Fails if the list is JSON or YAML whose structure is not understood.
pub(crate) fn parse_list(list: &str, columns: &mut Columns) -> Result<Vec<Service>, String> {
    if list.lines().any(|line| line.starts_with("lease ") && line.trim_end().ends_with('{')) {
        return Err(DHCPD_LEASES.to_string());
    }
    let flattened = blocks::flatten(list);
    let list = flattened.as_deref().unwrap_or(list);

    let mut portless = columns.clone();
    portless.is_portless = true;
    let services = parse_services(list, columns)?;
    if columns.has_ports {
        return Ok(services);
    }
    // These sections of an Ansible inventory have settings and groups instead of hosts.
    let mut sections: Vec<&str> = list.split("\n[").collect();
    sections.retain(|section| !section.contains(":vars]") && !section.contains(":children]"));
    let mut hosts = parse_services(&sections.join("\n["), &mut portless)?;
    if portless.has_ports {
        return Ok(services);
    }
    *columns = portless;
    // An inventory gives a host's address once, and only its name in further groups.
    let names = hosts.iter().filter_map(|host| host.names.first().filter(|it| **it != host.text));
    let names: HashSet<String> = names.cloned().collect();
    hosts
        .retain(|host| host.names.iter().any(|it| *it != host.text) || !names.contains(&host.text));
    Ok(hosts.into_iter().filter_map(|host| hosts::ping(host, columns)).collect())
}

/// Returns whether `line` has the headings of a table.
pub(crate) fn is_header_row(line: &str) -> bool {
    detect_separator(line) != ' ' && Table::start(line, false).is_some()
}

fn parse_services(list: &str, columns: &mut Columns) -> Result<Vec<Service>, String> {
    // Blank the lines that enclose a block of code in Markdown.
    let is_fence = |line: &str| line.trim().starts_with("```") && line.matches('`').count() == 3;
    let lines: Vec<_> = list.lines().map(|line| if is_fence(line) { "" } else { line }).collect();
    let list = &lines.join("\n");
    if document::is_document(list) {
        return document::parse_document(list, columns);
    }
    // A Markdown heading is read as a comment, but may name the customer of the rows below it.
    list.lines().filter(|line| line.starts_with("## ")).for_each(|line| columns.note(PROSE, line));
    // Turn Markdown links and line breaks within cells into separate words.
    let list = protect_passwords(list).replace("](", " (").replace("<br>", " ");
    Ok(parse_table(&split_lines(&split_lines(&list).join("\n")), columns))
}

/// A line of a list, with its cells if it belongs to a table.
type Line<'a> = (&'a str, Option<Vec<Cell<'a>>>);

/// Parses a mix of free-form lines and tables. Each table starts with a header row.
fn parse_table(lines: &[&str], columns: &mut Columns) -> Vec<Service> {
    let mut services = Vec::new();
    let mut table: Option<Table> = None;
    let mut section = Vec::new();
    let mut is_in_table = false;
    let mut has_header = false;
    for (index, &line) in lines.iter().enumerate() {
        if is_divider(line) {
            is_in_table &= line.contains(['-', '=']);
        } else if let Some(next) = Table::start(line, is_in_table) {
            services.extend(parse_section(std::mem::take(&mut section), true, columns));
            table = Some(next);
            is_in_table = true;
            has_header = true;
        } else if let Some(table) = table.as_ref().filter(|table| table.is_misaligned(line)) {
            let reason = Err(SkipReason::Unparsable(MISALIGNED.to_string()));
            services.extend(line.lines().map(|row| Service::new(table.label(row), reason.clone())));
        } else {
            // Without ports, the rows of a table with unknown headings could pass for hosts.
            let is_underlined =
                lines.get(index + 1).is_some_and(|it| it.contains('-') && is_divider(it));
            if columns.is_portless && !is_in_table && is_underlined && line.contains('|') {
                table = None;
            }
            let cells = table.as_ref().and_then(|it| it.split_row(line));
            is_in_table = cells.is_some();
            section.push((line, cells));
        }
    }
    services.extend(parse_section(section, has_header, columns));
    services
}

/// Parses the lines up to the next header row. `has_header` says whether the list has any.
fn parse_section(mut lines: Vec<Line>, has_header: bool, columns: &mut Columns) -> Vec<Service> {
    let mut rows: Vec<_> = lines.iter_mut().filter_map(|(_, cells)| cells.as_mut()).collect();
    layout::settle_roles(&mut rows, columns);
    let spares = rows.iter().filter(|cells| table::is_spare(cells)).count();
    let is_plan = columns.is_portless && (SPARES_MIN..rows.len()).contains(&spares);
    let mut above: &[Cell] = &[];
    for cells in rows {
        table::fill_merged_cells(cells, above);
        above = cells;
    }

    let mut services = Vec::new();
    for (line, cells) in lines {
        let is_in_table = cells.is_some();
        let row = match cells {
            // A title such as `Inventory 2026` is no host and port.
            None if has_header && !line.contains(['.', ':']) => Vec::new(),
            None if has_header && columns.is_portless && line.trim().contains(' ') => Vec::new(),
            None if columns.is_portless => hosts::parse_line(line, columns),
            Some(cells) if is_plan && table::is_spare(&cells) => {
                columns.note(SPARES, &cells.iter().map(|cell| cell.text).collect::<String>());
                Vec::new()
            }
            Some(cells) if parse_cron_row(line).is_none() => services_in_row(cells, ROW, columns),
            _ => parse_row(line, columns),
        };

        // Ignore an unparsable line if it is probably prose outside a table, or a table header in a
        // language that we don't recognize.
        let is_unparsable = row.is_empty()
            || row.iter().any(|it| matches!(it.endpoint, Err(SkipReason::Unparsable(_))));
        let has_headings = detect_separator(line) != ' ' || Role::of(line).is_address();
        let may_be_header = services.is_empty() && has_headings && !has_digit(line);
        if is_unparsable && !is_in_table && (has_header || may_be_header) {
            columns.note(PROSE, &excerpt(line));
        } else {
            services.extend(row);
        }
    }
    services
}

/// Returns the start of `line` for a message. The rest of a row may have a password.
fn excerpt(line: &str) -> String {
    let mut cells = split_cells(line, detect_separator(line), usize::MAX);
    cells.retain(|cell| !cell.trim().is_empty());
    // Of the words of a line, keep enough for `NAME HOST:PORT`.
    let shown = if detect_separator(line) == ' ' { 2 } else { 1 };
    let rest = if cells.len() > shown { " …" } else { "" };
    cells.truncate(shown);
    cells.join(" ").trim().to_string() + rest
}

fn is_host_placeholder(text: &str) -> bool {
    is_one_of(PLACEHOLDERS, trim_markup(text))
}

fn is_one_of(words: &str, text: &str) -> bool {
    words.split(' ').any(|word| word.eq_ignore_ascii_case(text))
}

/// Splits `list` into lines and strips comments. A quoted cell may span several lines, as in CSV.
fn split_lines(list: &str) -> Vec<&str> {
    split_cells(list, '\n', usize::MAX).into_iter().map(strip_comment).collect()
}

/// Removes a trailing `#` comment. A `#` does not start a comment if it is inside a word, precedes
/// a number (`rack #2`), or is part of a row, as in `# | Host` or `rack #A,10.0.0.7`. It does at the
/// start of a line such as `#10.0.0.7 nas`.
fn strip_comment(line: &str) -> &str {
    let last_separator = line.rfind([',', ';', '\t', '|']);
    let indent = line.len() - line.trim_start().len();
    for (offset, _) in line.match_indices('#') {
        let before = &line[..offset];
        let after = line[offset + 1..].trim_start_matches(' ');
        let is_inside_word = before.ends_with(|c: char| !c.is_whitespace());
        let is_data = after.starts_with(|c: char| c.is_ascii_digit() || ",;\t|".contains(c));
        let is_in_cell =
            offset > indent && !line[offset..].starts_with("# ") && last_separator > Some(offset);
        let mut words = after.split([' ', ',', ';', '\t', '|']);
        let is_disabled = offset == indent && words.next().is_some_and(is_address);
        if is_disabled || (!is_inside_word && !is_data && !is_in_cell) {
            return before;
        }
    }
    line
}

/// Returns whether `line` carries no data: it is blank, a row of empty cells, a horizontal rule, or
/// Excel's `sep=;` directive.
fn is_divider(line: &str) -> bool {
    let line = line.strip_prefix("sep=").unwrap_or(line);
    line.chars().all(|c| c.is_whitespace() || ",;|-:=+".contains(c))
}

/// Guesses the character that separates the cells of `line`, falling back to a space.
fn detect_separator(line: &str) -> char {
    // Examine only the text before any URL, because a URL can contain separator characters. If the
    // line starts with a quoted URL, however, the first separator comes after it.
    let start = line.split("://").next().unwrap_or_default().trim_start();
    let is_quoted = !start.starts_with(char::is_alphanumeric) && !start.contains([' ', '\t', '=']);
    let text = if is_quoted { line } else { start }.trim_matches([' ', '\t', '\u{200b}']);
    // Ignore a trailing separator, which is often left over from copying an item out of a list.
    let text = text.strip_suffix([',', ';']).unwrap_or(text);
    ['|', ';', '\t', ',']
        .into_iter()
        .find(|separator| split_cells(text, *separator, 2).len() > 1)
        .unwrap_or(' ')
}

/// Splits `line` into at most `limit` cells, ignoring separators inside double quotes if those are
/// balanced.
///
/// If `separator` is a space, quotes and `limit` have no effect. The line is then split at double
/// spaces if it has any, and at whitespace otherwise.
fn split_cells(line: &str, separator: char, limit: usize) -> Vec<&str> {
    if separator == ' ' {
        if line.contains("  ") {
            return line.split("  ").filter(|cell| !cell.is_empty()).collect();
        }
        return line.split_whitespace().collect();
    }

    let is_balanced = line.matches('"').count() % 2 == 0;
    let mut in_quotes = false;
    let mut previous = ' ';
    let cells = line.splitn(limit, |c: char| {
        // After a digit, a quote that closes nothing stands for inches.
        in_quotes ^= c == '"' && is_balanced && (in_quotes || !previous.is_ascii_digit());
        previous = c;
        c == separator && !in_quotes
    });
    cells.collect()
}

/// Parses a line that has no headings.
fn parse_row(line: &str, columns: &mut Columns) -> Vec<Service> {
    if let Some(service) = parse_cron_row(line) {
        columns.has_ports = true;
        return vec![Service { group: columns.given_group.clone(), ..service }];
    }

    // If the line is just several addresses separated by spaces, parse each one on its own.
    let words: Vec<&str> = line.split_whitespace().collect();
    if words.len() > 1 && words.iter().all(|word| word.contains(':') && !word.ends_with(':')) {
        return words.into_iter().flat_map(|word| parse_row(word, columns)).collect();
    }

    let cells = match detect_separator(line) {
        ' ' => parse_free_form(line),
        separator => infer_roles(&split_cells(line, separator, usize::MAX), columns.is_fleet_line),
    };
    if let Some(cells) = cells {
        return services_in_row(cells, ROW, columns);
    }
    // If the last word resembles an address, explain what is wrong with that address.
    let word = words.last().filter(|word| word.contains(':') || word.contains("${"));
    let error = word.and_then(|word| parse_address(word).err()).unwrap_or(EXPECTED.to_string());
    vec![Service::new(&excerpt(line), Err(SkipReason::Unparsable(error)))]
}

/// Parses a line such as `NAME=heartbeat:0,30 2 * * 1-5`, whose spaces, commas and asterisks would
/// otherwise be taken for separators and markup. Returns `None` if the line has no cron schedule.
fn parse_cron_row(line: &str) -> Option<Service> {
    const PREFIX: &str = "heartbeat:";
    let is_padding = |c: char| " \t\r`|;,=:".contains(c) || QUOTES.contains(&c);
    let (before, address) = line.split_at(line.to_ascii_lowercase().rfind(PREFIX)?);
    let address = address.trim_end_matches(is_padding);
    let starts_a_word = before.is_empty() || before.ends_with(is_padding);
    if !starts_a_word || !Cron::resembles(address.get(PREFIX.len()..)?) {
        return None;
    }
    let name = strip_bullet(before.trim_start()).trim_matches(is_padding);
    let endpoint = address.parse().map(|address| (address, Exchange::default()));
    Some(Service::with_name(name, line, endpoint))
}

/// Infers the roles of a row's cells from their content. Returns `None` if it finds no host.
///
/// The host is the first cell that contains an address. If there is none, it is the cell just
/// before the first list of ports. The name is in front of the host or right behind it, except in a
/// fleet file, whose targets must keep the names that they have always had.
fn infer_roles<'a>(texts: &[&'a str], is_fleet_line: bool) -> Option<Vec<Cell<'a>>> {
    let find_ports = |start| (start..texts.len()).find(|at| is_port_list(trim_markup(texts[*at])));
    let address_index = texts.iter().position(|text| is_address(text));
    let host = address_index.or_else(|| Some(find_ports(1)? - 1))?;
    let port = find_ports(host + 1);
    let cells = texts.iter().enumerate().map(|(index, text)| {
        let is_host = index == host || is_address(text);
        let role = if is_host { Role::Address } else { Role::Unknown };
        let may_name = is_fleet_line || (index <= host + 1 && !is_mac(trim_markup(text)));
        Cell { may_name, ..Cell::new(if port == Some(index) { Role::Port } else { role }, text) }
    });
    // A line such as `Ports,445,80` is from a table with a device in each column.
    let is_transposed = matches!(Role::of(texts[0]), Role::Ip | Role::Port) && !has_digit(texts[0]);
    (!is_transposed).then(|| cells.collect())
}

/// Splits a line without cell separators into name, host and port cells. Returns `None` unless
/// the line looks like `NAME HOST:PORT`, `HOST PORTS`, `NAME=HOST PORTS` or `NAME: URL`.
fn parse_free_form(line: &str) -> Option<Vec<Cell<'_>>> {
    let (name, rest) = split_name(strip_bullet(line.trim()));
    let has_several_hosts = rest.split(", ").skip(1).any(is_address);
    let (host, ports) = if has_several_hosts { (rest, "") } else { split_first_word(rest) };
    // Drop a trailing remark in parentheses.
    let ports = ports.split('(').next().unwrap_or_default().trim();

    let has_no_other_text = ports.is_empty() || find_protocol(ports).is_some();
    let is_target = is_port_list(ports) || (has_no_other_text && is_address(host));
    let cells = [(Role::Name, name), (Role::Address, host), (Role::Port, ports)];
    is_target.then(|| cells.map(|(role, text)| Cell::new(role, text)).into())
}

/// Splits a free-form line into its leading name, which may be empty, and the rest.
fn split_name(line: &str) -> (&str, &str) {
    // After a colon, an `=` or `: ` is probably part of a URL.
    let split = line.split_once('=').or_else(|| line.split_once(": "));
    if let Some((name, rest)) = split.filter(|(name, _)| !name.contains(':')) {
        return (name, rest);
    }

    let (first_word, rest) = split_first_word(line);
    let (second_word, _) = split_first_word(rest);
    let starts_with_host = is_port_list(second_word) || !line.contains(' ');
    if starts_with_host { ("", line) } else { (first_word, rest) }
}

/// Trims whitespace, quotes and Markdown emphasis from both ends of `text`.
fn trim_markup(text: &str) -> &str {
    text.trim_matches(|c| " \t`*".contains(c) || QUOTES.contains(&c))
}

fn split_first_word(text: &str) -> (&str, &str) {
    text.trim().split_once(char::is_whitespace).unwrap_or((text.trim(), ""))
}

/// Removes a leading bullet or item number, such as `-` or `3.`.
fn strip_bullet(line: &str) -> &str {
    let (first, rest) = line.split_once(' ').unwrap_or(("", line));
    let number = first.trim_end_matches(['.', ')']);
    let is_number = number != first && number.bytes().all(|b| b.is_ascii_digit());
    let is_bullet = ["-", "*", "•", "–", ">"].contains(&first);
    if is_bullet || is_number { rest.trim_start() } else { line }
}

/// Returns whether `cell` looks like one or more ports, such as `443`, `53/udp` or `80, 443`. The
/// numbers are not validated.
fn is_port_list(cell: &str) -> bool {
    let is_number = |it: &str| it.starts_with(|c: char| c.is_ascii_digit()) && !it.contains(':');
    let is_part = |it| is_number(it) || matches!(it, "" | "open") || find_protocol(it).is_some();
    has_digit(cell) && !is_address(cell) && cell.split([' ', ',', '/', '&', '+']).all(is_part)
}

fn has_digit(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
}

/// Returns whether `word` is a MAC address, or a DHCP client's ID.
fn is_mac(word: &str) -> bool {
    word.len() >= 17 && word.chars().all(|c| c.is_ascii_hexdigit() || ":-".contains(c))
}

fn is_address(text: &str) -> bool {
    find_address(text).is_some()
}

/// Returns the first IP address, `HOST:PORT` or URL in `text`. A prefix length such as `/24` is
/// dropped from an IP address.
fn find_address(text: &str) -> Option<&str> {
    for word in text.split_whitespace() {
        let url = strip_brackets(word);
        let word = url.trim_matches(|c| ",`*".contains(c) || QUOTES.contains(&c));

        // Accept an IP address only if it refers to a single host. Skip networks (`10.0.0.0/24`)
        // and several hosts (`10.0.0.1/.2`), but not an address with a netmask.
        let (ip, suffix) = word.split_once('/').unwrap_or((word, ""));
        let is_network = !suffix.is_empty() && ip.ends_with(".0");
        let has_several = suffix.contains('.') && !suffix.starts_with("255.");
        if !is_network && !has_several && ip.parse::<IpAddr>().is_ok() {
            return Some(ip);
        }
        if word.parse::<HostPort>().is_ok() || TargetAddress::heartbeat_period(word).is_some() {
            return Some(word);
        }
        if url.contains("://") {
            return Some(url);
        }
    }
    None
}

/// Removes the brackets and backticks around a word. A closing parenthesis is kept if it belongs to
/// the word, as in `https://en.wikipedia.org/wiki/Rust_(language)`.
fn strip_brackets(word: &str) -> &str {
    const BRACKETS: [char; 4] = ['(', '<', '>', '`'];
    let mut word = word.trim_start_matches(')').trim_matches(BRACKETS);
    while word.ends_with(')') && word.matches(')').count() > word.matches('(').count() {
        word = word[..word.len() - 1].trim_end_matches(BRACKETS);
    }
    word
}

/// Returns the protocol that `text` mentions. TCP takes precedence, as in `TCP/UDP`.
fn find_protocol(text: &str) -> Option<Protocol> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '.');
    let known = [("tcp", Protocol::Tcp), ("udp", Protocol::Udp), ("icmp ping", Protocol::Icmp)];
    let is_mentioned = |names| words.clone().any(|word| is_one_of(names, word));
    known.into_iter().find_map(|(names, protocol)| is_mentioned(names).then_some(protocol))
}

/// Returns one `Service` (a potential target) for each combination of host and port in a row of the
/// imported list. Messages refer to a row without any address as `label`, and never quote its other
/// cells, which may have a password.
fn services_in_row(mut cells: Vec<Cell>, label: &str, columns: &mut Columns) -> Vec<Service> {
    let group = columns.take_group(&mut cells);
    let has_ports =
        |it: &&Cell| it.role == Role::Port && has_digit(it.text) && !is_address(it.text);
    // Tables may stand side by side, so the ports end at the next address.
    let from_ports = cells.iter().skip_while(|cell| cell.role != Role::Port);
    let port_cell = from_ports.take_while(|cell| cell.role != Role::Ip).find(has_ports);
    let other_cells: Vec<&Cell> = cells.iter().filter(|cell| !has_ports(cell)).collect();
    let protocol = row_protocol(&other_cells);
    let needs_bare_host = port_cell.is_some() || protocol == Some(Protocol::Icmp);
    // Without a port, nothing suggests that a single word under `IP` is more than a remark.
    let host_cell = choose_host_cell(&other_cells, needs_bare_host).filter(|cell| {
        let is_word = matches!(cell.role, Role::Ip | Role::Qualified) && !cell.text.contains('.');
        !(columns.is_portless && is_word) || is_address(cell.text)
    });
    let names = candidate_names(&other_cells, host_cell.map(|cell| cell.text));
    let is_blocked = cells.iter().any(|it| it.role == Role::Status && is_one_of(BLOCKED, it.text));

    let ports = parse_ports(port_cell.map_or("", |cell| cell.text), protocol);
    // A number without a heading may also be a time, or a name such as `3dprinter`.
    let is_number = |text: &str| text.len() < 10 && !text.contains(|c: char| c == '.' || c > ':');
    columns.has_ports |= port_cell.is_some_and(|it| !it.heading.is_empty() || is_number(it.text))
        && cells.iter().any(|cell| cell.role.is_address());
    let is_low = |it: &&Cell| it.heading.is_empty() && it.text.parse().is_ok_and(|it: u8| it < 20);
    if let Some(cell) = port_cell.filter(is_low) {
        columns.note(LOW_NUMBERS, cell.text);
    }
    let has_url = host_cell.is_some_and(|cell| cell.text.contains("://"));
    // A URL's scheme overrules the row's type.
    let types = if has_url { &[] } else { &other_cells[..] };
    let preset = columns.find_type(types);

    for cell in cells.iter().filter(|cell| !cell.text.is_empty()) {
        let is_used = host_cell.into_iter().chain(port_cell).any(|it| std::ptr::eq(it, cell))
            || names.first().is_some_and(|name| *name == label_of(cell))
            || (cell.role == Role::Type && find_protocol(cell.text).is_some())
            || (cell.role == Role::Status && is_blocked);
        columns.record(cell.heading, is_used);
    }

    let service = |text: &str, endpoint| Service {
        names: names.clone(),
        group: group.clone(),
        ..Service::new(text, endpoint)
    };
    let Some(host_cell) = host_cell else {
        let faulty = cells.iter().find(|cell| cell.role.is_address() && !cell.text.is_empty());
        let text = faulty.map_or(label, |cell| cell.text);
        return vec![service(text, Err(SkipReason::Unsupported(NO_HOST)))];
    };

    if group.is_none() && cells.iter().any(|cell| cell.role == Role::Group) {
        columns.note(UNGROUPED, names.first().map_or(host_cell.text, String::as_str));
    }

    let mut hosts: Vec<&str> = host_cell.text.split(", ").filter_map(find_address).collect();
    if hosts.is_empty() {
        hosts.push(host_cell.text);
    }
    let alike = cells.iter().filter(|cell| cell.role == host_cell.role);
    for word in alike.flat_map(|cell| cell.text.split_whitespace()) {
        let has_dot = word.trim_end_matches(['.', ')']).contains('.');
        let address = find_address(word).or(has_dot.then_some(word));
        if let Some(address) = address.filter(|address| !hosts.contains(address)) {
            columns.note("ignored, because their rows have another address", address);
        }
    }
    if !host_cell.text.contains(['.', ':']) && host_cell.text != "localhost" {
        columns.note("taken for host names, although they are single words", host_cell.text);
    }
    let may_be_other_device = matches!(host_cell.role, Role::Qualified | Role::Host);
    if may_be_other_device && cells.iter().any(|cell| cell.role < host_cell.role) {
        columns.note(STAND_INS, host_cell.text);
    }

    let is_too_many = hosts.len() > 1 && ports.len() > COMBINATIONS_MAX.div_ceil(hosts.len());
    if let Some(cell) = port_cell.filter(|cell| is_too_many || has_thousands(cell.text)) {
        columns.note("unclear ports (write 32400 for one port, or 32, 400 for two)", cell.text);
        return vec![service(hosts[0], Err(SkipReason::Unsupported("has unclear ports")))];
    }

    let mut services = Vec::new();
    for host in hosts {
        for port in &ports {
            // A type describes one port, so of several it applies only to its usual one.
            let preset = preset.filter(|it| ports.len() == 1 || it.is_usual_port(port.number));
            let endpoint = if is_blocked {
                Err(SkipReason::Unsupported("is listed as blocked"))
            } else {
                to_check(host, *port, preset, types)
            };
            columns.has_ports |= endpoint.is_ok();
            let text = match host.split_once("://") {
                // The row's protocol overrules the scheme, for which `add` would refuse it.
                Some((_, rest)) if port.protocol == Some(Protocol::Tcp) && has_udp_scheme(host) => {
                    rest.rsplit('@').next().unwrap_or(rest)
                }
                _ => host,
            };
            services.push(service(text, endpoint));
        }
    }
    services
}

/// Looks for a protocol name in a row's type columns or, if the table has none, in any cell of up to
/// three words. `cells` excludes the port column.
fn row_protocol(cells: &[&Cell]) -> Option<Protocol> {
    if has_only_udp_ticked(cells) {
        return Some(Protocol::Udp);
    }
    let has_type = cells.iter().any(|cell| cell.role == Role::Type);
    let is_type = |cell: &Cell| matches!(cell.role, Role::Type | Role::Service | Role::Port);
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
fn has_only_udp_ticked(cells: &[&Cell]) -> bool {
    let [tcp, udp] = ["tcp", "udp"].map(|heading| {
        let cell = cells.iter().find(|cell| is_one_of(heading, cell.heading));
        cell.map(|cell| cell.text).filter(|text| !is_one_of(UNTICKED, text))
    });
    // Beside another kind of tick, an `x` means no.
    let has_tcp = tcp.is_some_and(|tick| !is_one_of("x", tick) || udp == tcp);
    udp.is_some_and(|tick| tick == "1" || !has_digit(tick)) && !has_tcp
}

/// Converts a host and a port into a target address and the settings for probing it. The `preset`
/// that the row's type names also gives the default port. Unless the row names a protocol, UDP is
/// assumed for a well-known UDP port, and for a type such as `SNMP` among its `cells`.
fn to_check(
    host: &str,
    port: ListedPort,
    preset: Option<PresetScheme>,
    cells: &[&Cell],
) -> Result<Check, SkipReason> {
    let ListedPort { number, protocol } = port;
    let parsed = parse_address(host);
    // An address such as `ping://HOST` stands, whichever protocol the rest of the row mentions.
    if number.is_empty() && parsed.as_ref().is_ok_and(|(address, _)| !address.kind.uses_tcp()) {
        return parsed.map_err(SkipReason::Unparsable);
    }
    let port = number.parse().ok().or(host.parse().ok().map(|it: HostPort| it.port));
    let has_udp_type = cells.iter().any(|it| it.role == Role::Type && needs_udp(it.text, port));
    let suggests_udp = UDP_PORTS.contains(&number) || (port.is_some() && has_udp_type);
    if protocol.map_or(suggests_udp, |protocol| protocol == Protocol::Udp) {
        return Err(SkipReason::Unsupported(USES_UDP));
    }
    let is_ping = protocol == Some(Protocol::Icmp) && ICMP_PORTS.contains(&number);
    if let Some(Ok(address)) = is_ping.then(|| TargetAddress::ping(host)) {
        return Ok((address, Exchange::default()));
    }

    let parsed = match (number, preset) {
        _ if number.contains('-') => return Err(SkipReason::Unsupported(HAS_RANGE)),
        ("", Some(preset)) if parsed.is_err() => {
            parse_host_and_port(host, &preset.port.to_string())
        }
        ("", _) if host.contains(':') => parsed,
        ("", _) => return Err(SkipReason::Unsupported(NO_PORT)),
        _ => parse_host_and_port(host, number),
    };
    let (address, exchange) = parsed.map_err(SkipReason::Unparsable)?;
    let exchange = preset.map_or(exchange, |preset| preset.exchange_at(address.endpoint.port));
    Ok((address, exchange))
}

/// Chooses the cell of a row that holds the host.
///
/// The best heading for an address decides, and other columns count only if their headings promise
/// the same device.
///
/// If `needs_bare_host` is set, an IP address or host name without a port is preferred. Otherwise,
/// an address with a port is preferred. Callers set it if the table has a port column or the row
/// describes a ping target.
fn choose_host_cell<'c, 'a>(cells: &[&'c Cell<'a>], needs_bare_host: bool) -> Option<&'c Cell<'a>> {
    let cells = cells.iter().copied().filter(|cell| cell.role.is_address());
    let best = cells.clone().min_by_key(|cell| cell.role)?;
    let is_usable = |cell: &&Cell| {
        let is_best = std::ptr::eq(best, *cell);
        let may_stand_in = matches!(cell.role, Role::Address | Role::HostName | Role::Url);
        // Inventories write the unspecified address for a device that has none.
        let is_unset = (!cell.heading.is_empty() && cell.text == "0.0.0.0") || is_remark(cell.text);
        // A single word where an IP address belongs may be a remark, so it is a last resort.
        let may_be_word = is_best && !matches!(cell.role, Role::Ip | Role::Qualified);
        let may_be_name = may_be_word || cell.text.contains('.') || cell.text == "localhost";
        let has_host = is_address(cell.text) || (may_be_name && is_host_name(cell.text));
        has_host && (is_best || may_stand_in) && !is_unset
    };
    let usable = cells.clone().filter(is_usable).min_by_key(|cell| {
        let address = find_address(cell.text);
        let is_bare = address.is_none_or(|address| address.parse::<IpAddr>().is_ok());
        (is_bare != needs_bare_host, address.is_none())
    });
    usable.or_else(|| cells.filter(|cell| is_last_resort(cell, best)).min_by_key(|cell| cell.role))
}

/// Returns whether `cell` can supply the host of a row whose `best` address column has none.
fn is_last_resort(cell: &Cell, best: &Cell) -> bool {
    let is_remark = |word| is_host_placeholder(word) || is_one_of(IP_REMARKS, word);
    let is_name = is_host_name(cell.text) && !cell.text.split(['-', '_']).all(is_remark);
    // Beside `DHCP`, another IP address is likely to be the router's.
    let is_blank = !best.text.contains(char::is_alphanumeric) || is_one_of("n/a none", best.text);
    let is_ip = is_blank && cell.text.parse().is_ok_and(|ip: IpAddr| !ip.is_unspecified());
    match cell.role {
        // If the column was only inferred from its addresses, its words could be anything.
        _ if std::ptr::eq(best, cell) => is_name && Role::of(cell.heading).is_address(),
        // Any other such column belongs to a table beside this one.
        Role::Ip => is_ip && cell.heading.contains("v6"),
        Role::Qualified => is_ip,
        _ => is_name,
    }
}

/// Returns whether any address in `text` may be another device's, as in `DHCP (10.0.0.1)`.
fn is_remark(text: &str) -> bool {
    let (word, _) = text.trim_start_matches('(').split_once([' ', '(']).unwrap_or_default();
    is_host_placeholder(word.trim_end_matches([':', ')'])) || matches!(word, "via" | "behind")
}

fn is_host_name(text: &str) -> bool {
    text.contains(char::is_alphabetic)
        && is_host(&host_to_ascii(text))
        && !is_host_placeholder(text)
}

/// Returns the name of a row, followed by the services that may extend it. The `host` serves as the
/// name only if it is the first of several texts.
fn candidate_names(cells: &[&Cell], host: Option<&str>) -> Vec<String> {
    let mut cells = cells.to_vec();
    cells.sort_by_key(|cell| match cell.role {
        Role::Name => 0,
        Role::HostName if Some(cell.text) != host => 1,
        Role::Label => 1,
        Role::Foreign | Role::Neighbor | Role::Ip => 3,
        _ => 2,
    });
    let mut labels = Vec::new();
    for cell in cells.iter().filter(|cell| cell.role != Role::Status && !cell.text.is_empty()) {
        let label = label_of(cell);
        // A name column may have any text, even a number or only an address.
        let is_word = label.contains(char::is_alphabetic) && find_protocol(&label).is_none();
        if is_word || cell.role == Role::Name {
            labels.push((cell, if label.is_empty() { cell.text.to_string() } else { label }));
        }
    }

    let mut names = Vec::new();
    for (index, (cell, label)) in labels.iter().enumerate() {
        let may_be_type = cell.role == Role::Type || cell.heading.is_empty();
        let is_name = cell.may_name && cell.role != Role::Foreign;
        let is_wanted = (is_name && (names.is_empty() || cell.role == Role::Service))
            || (may_be_type && preset_scheme(label).is_some());
        if is_wanted && (Some(label.as_str()) != host || (index == 0 && labels.len() > 1)) {
            names.push(label.clone());
        }
    }
    names
}

/// Returns a cell's text without any addresses.
fn label_of(cell: &Cell) -> String {
    let words: Vec<_> = cell.text.split_whitespace().filter(|word| !is_address(word)).collect();
    let label = words.join(" ");
    // A Markdown link leaves its opening bracket behind.
    let label = label.strip_prefix('[').filter(|rest| !rest.contains(']')).unwrap_or(&label);
    label.trim_end_matches(['=', ':']).to_string()
}

/// Parses a table cell such as `80, 443`, `53/udp`, `TCP 22 (ssh)` or `8080:80`. `protocol` is the
/// default. A protocol named in the cell overrides it for the ports that follow. An empty cell
/// gives one port without a number.
fn parse_ports(cell: &str, mut protocol: Option<Protocol>) -> Vec<ListedPort<'_>> {
    let mut ports = Vec::<ListedPort>::new();
    let mut in_parentheses = false;
    for word in cell.split([' ', ',', ';', '/', '&', '+', '\n']).map(trim_markup) {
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
fn has_thousands(cell: &str) -> bool {
    let is_other = |c: char| !c.is_ascii_digit();
    cell.split(", ").flat_map(|part| part.split([';', '/', '&', '+', '\n', '('])).any(|part| {
        let number = part.trim_matches(is_other);
        let (high, low) =
            number.split_once(|c| ",. '’\u{a0}\u{202f}".contains(c)).unwrap_or_default();
        let is_port = low.len() == 3 && [high, low].concat().parse::<u16>().is_ok();
        is_port && !(is_one_of(SHORT_PORTS, high) && is_one_of(SHORT_PORTS, low))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searching the rest of the line for each `#` would take minutes here.
    #[test]
    fn a_line_full_of_hashes_is_read_in_one_pass() {
        let data = "a".to_string() + &" #1".repeat(1_000_000);
        assert_eq!(strip_comment(&(data.clone() + " # note")).len(), data.len() + 1);
    }
}
