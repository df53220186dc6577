//! Heuristic import of target lists in whatever format users already have.
//!
//! Supported inputs are free-form lines, spreadsheet exports, Markdown and ASCII tables, JSON or
//! YAML objects, and Prometheus target lists. Each is reduced to rows of [`Cell`]s. A cell's role
//! (host, port or name) follows from its [`heading`], and only if the table has no such heading from
//! its content, so columns can be in any order. A row yields one [`Service`] for each combination of
//! host and port. Rows that can't be monitored are returned as well, with the reason, and
//! [`columns`] tracks the rest of the input, so that nothing is skipped silently.

mod columns;
mod document;
mod heading;
mod layout;
mod table;
mod yaml;

use std::net::IpAddr;
use std::str::FromStr;

use self::columns::Columns;
use self::heading::Role;
use self::table::Table;
use super::target_address::{
    EXPECTED, PresetScheme, default_name_for, is_udp_scheme, parse_address, parse_host_and_port,
    protect_passwords,
};
use super::{Fleet, FleetTarget};
use crate::base::text::QUOTES;
use crate::base::units::{HostPort, host_to_ascii, is_host};
use crate::model::config::script::Exchange;
use crate::model::cron::Cron;
use crate::model::{CheckKind, Name, TargetAddress};

/// Status values that mark a port as blocked in a table of firewall rules.
const BLOCKED_STATUSES: [&str; 6] = ["block", "blocked", "deny", "reject", "drop", "closed"];
/// Words that appear in host columns but are not host names.
const HOST_PLACEHOLDERS: [&str; 11] =
    ["all", "any", "none", "tbd", "dhcp", "auto", "dynamic", "unknown", "total", "sum", "summe"];
/// Well-known ports of UDP-only services, such as NTP, SNMP and WireGuard.
const UDP_PORTS: [&str; 9] = ["67", "69", "123", "137", "161", "162", "500", "4500", "51820"];
/// The values allowed in the port column for a ping target: an empty string, or the ICMP type of an
/// echo reply (0) or echo request (8).
const ICMP_PORTS: [&str; 3] = ["", "0", "8"];

/// The reason given for skipping an imported line that names a host, but has no port and doesn't
/// mention ping.
pub(crate) const NO_PORT: &str = "has no port";
const NO_HOST: &str = "has no usable IP address or host name";
const SHARES_CELL: &str = "follows another address in its cell without a comma";
pub(crate) const USES_UDP: &str = "uses UDP, which can't be checked";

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
    fn skipped(text: String, reason: SkipReason) -> Service {
        Service { text, names: Vec::new(), is_named: false, group: None, endpoint: Err(reason) }
    }
}

/// The entries of a list, and what else it contained.
#[derive(Debug)]
pub(crate) struct ImportedList {
    pub services: Vec<Service>,
    /// Lines for the user that name the columns, values and lines that were not used.
    pub ignored: Vec<String>,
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

/// A protocol that is named explicitly in an imported list of targets.
#[derive(Clone, Copy)]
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
}

impl<'a> Cell<'a> {
    fn new(role: Role, text: &'a str) -> Cell<'a> {
        Cell { role, heading: "", text: trim_markup(text) }
    }

    fn in_column(heading: &'a str, text: &'a str) -> Cell<'a> {
        Cell { heading: trim_markup(heading), ..Cell::new(Role::of(heading), text) }
    }
}

impl FromStr for FleetTarget {
    type Err = String;

    /// Parses a line that describes exactly one target. If the line includes a name, that name must
    /// be valid. Otherwise the name is derived from the address.
    fn from_str(text: &str) -> Result<FleetTarget, String> {
        let services = parse_row(&protect_passwords(text), &mut Columns::default());
        let Ok([service]) = <[Service; 1]>::try_from(services) else {
            return Err("expected one target, not several".to_string());
        };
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

/// Returns the error message for a fleet file target that has a host but no port. The message
/// suggests writing `ping://HOST`, because a fleet file doesn't treat a bare host as a ping target.
fn suggest_ping(host: &str) -> String {
    format!("it {NO_PORT}; to ping it, write ping://{host}")
}

/// Detects the format of `list` and returns the services in it. A list whose structure is not
/// understood gives one unparsable service.
pub fn parse_service_list(list: &str) -> Vec<Service> {
    match parse_list(list, &Fleet::default(), None) {
        Ok(imported) => imported.services,
        Err(error) => vec![Service::skipped(String::new(), SkipReason::Unparsable(error))],
    }
}

/// Detects the format of `list` and reads it for an import into `fleet`. If `group` is given, it
/// overrides the list's group column.
///
/// # Errors
///
/// Fails if the list is JSON or YAML whose structure is not understood.
pub(crate) fn parse_list(
    list: &str,
    fleet: &Fleet,
    group: Option<&Name>,
) -> Result<ImportedList, String> {
    let list = &without_code_fences(list);
    let mut columns = Columns::new(fleet, group);
    let services = if document::is_document(list) {
        document::parse_document(list, &mut columns)?
    } else {
        // Turn Markdown links and line breaks within cells into separate words.
        let list = protect_passwords(list).replace("](", " (").replace("<br>", " ");
        parse_table(&split_lines(&split_lines(&list).join("\n")), &mut columns)
    };
    Ok(ImportedList { services, ignored: columns.notes() })
}

/// Blanks the lines that enclose a block of code in Markdown.
fn without_code_fences(list: &str) -> String {
    let is_fence = |line: &str| {
        let language = line.trim().strip_prefix("```");
        language.is_some_and(|language| language.chars().all(|char| char.is_ascii_alphabetic()))
    };
    list.lines().map(|line| if is_fence(line) { "" } else { line }).collect::<Vec<_>>().join("\n")
}

/// Parses a mix of free-form lines and tables. Each table starts with a header row.
fn parse_table(lines: &[&str], columns: &mut Columns) -> Vec<Service> {
    let mut sections: Vec<(Option<Table>, Vec<&str>)> = Vec::new();
    let mut table: Option<Table> = None;
    let mut rows = Vec::new();
    let mut is_in_table = false;
    for &line in lines {
        if is_divider(line) {
            is_in_table &= line.contains(['-', '=']);
        } else if let Some(next) = Table::start(line, is_in_table) {
            sections.push((table.replace(next), std::mem::take(&mut rows)));
            is_in_table = true;
        } else {
            is_in_table = table.as_ref().is_some_and(|table| table.split_row(line).is_some());
            rows.push(line);
        }
    }
    sections.push((table, rows));

    let has_header = sections.len() > 1;
    let mut services = Vec::new();
    for (mut table, lines) in sections {
        if let Some(table) = &mut table {
            columns.inferred.extend(table.settle_roles(&lines).map(str::to_string));
        }
        services.extend(parse_section(table, &lines, has_header, columns));
    }
    services
}

/// Parses the lines up to the next header row. `has_header` says whether the list has any.
fn parse_section<'a>(
    mut table: Option<Table<'a>>,
    lines: &[&'a str],
    has_header: bool,
    columns: &mut Columns,
) -> Vec<Service> {
    let mut services = Vec::new();
    for &line in lines {
        let cells = table.as_mut().and_then(|table| table.read_row(line));
        let is_in_table = cells.is_some();
        let row = match cells {
            Some(cells) if parse_cron_row(line).is_none() => services_in_row(cells, line, columns),
            _ => parse_row(line, columns),
        };

        // Ignore an unparsable line if it is probably prose outside a table, or a table header in a
        // language that we don't recognize.
        let is_unparsable =
            row.iter().any(|service| matches!(service.endpoint, Err(SkipReason::Unparsable(_))));
        let may_be_header =
            services.is_empty() && detect_separator(line) != ' ' && !has_digit(line);
        if is_unparsable && !is_in_table && (has_header || may_be_header) {
            columns.record_prose(line);
        } else {
            services.extend(row);
        }
    }
    services
}

fn is_host_placeholder(text: &str) -> bool {
    HOST_PLACEHOLDERS.contains(&trim_markup(text).to_lowercase().as_str())
}

/// Splits `list` into lines and strips comments. If the quotes are balanced, a quoted cell may span
/// several lines, as in CSV.
fn split_lines(list: &str) -> Vec<&str> {
    let has_balanced_quotes = list.matches('"').count() % 2 == 0;
    let lines = if has_balanced_quotes {
        split_cells(list, '\n', usize::MAX)
    } else {
        list.split('\n').collect()
    };
    lines.into_iter().map(strip_comment).collect()
}

/// Removes a trailing `#` comment. A `#` does not start a comment if it is inside a word, precedes
/// a number (`rack #2`), or is part of a row, as in `# | Host` or `rack #A,10.0.0.7`.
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
        if !is_inside_word && !is_data && !is_in_cell {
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

/// Returns whether `start`, the text before a line's first `://`, looks like the start of a quoted
/// URL, such as `"https`: a single word preceded by a quote or similar character. If so, the first
/// cell separator may come after the URL.
fn is_quoted_scheme(start: &str) -> bool {
    let start = start.trim_start();
    !start.starts_with(char::is_alphanumeric) && !start.contains([' ', '\t', '='])
}

/// Guesses the character that separates the cells of `line`, falling back to a space.
fn detect_separator(line: &str) -> char {
    // Examine only the text before any URL, because a URL can contain separator characters.
    let end = match line.find("://") {
        Some(offset) if !is_quoted_scheme(&line[..offset]) => offset,
        _ => line.len(),
    };
    let text = line[..end].trim_matches([' ', '\t', '\u{200b}']);
    // Ignore a trailing separator, which is often left over from copying an item out of a list.
    let text = text.strip_suffix([',', ';']).unwrap_or(text);
    ['|', ';', '\t', ',']
        .into_iter()
        .find(|separator| split_cells(text, *separator, 2).len() > 1)
        .unwrap_or(' ')
}

/// Splits `line` into at most `limit` cells, ignoring separators inside double quotes.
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

    let mut in_quotes = false;
    let cells = line.splitn(limit, |c: char| {
        if c == '"' {
            in_quotes = !in_quotes;
        }
        c == separator && !in_quotes
    });
    cells.collect()
}

/// Parses a line that has no headings.
fn parse_row(line: &str, columns: &mut Columns) -> Vec<Service> {
    if let Some(service) = parse_cron_row(line) {
        return vec![Service { group: columns.given_group.clone(), ..service }];
    }

    // If the line is just several addresses separated by spaces, parse each one on its own.
    let words: Vec<&str> = line.split_whitespace().collect();
    if words.len() > 1 && words.iter().all(|word| word.contains(':') && !word.ends_with(':')) {
        return words.into_iter().flat_map(|word| parse_row(word, columns)).collect();
    }

    let cells = match detect_separator(line) {
        ' ' => parse_free_form(line),
        separator => infer_roles(&split_cells(line, separator, usize::MAX)),
    };
    services_in_row(cells, line, columns)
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
    Some(Service {
        text: line.to_string(),
        names: if name.is_empty() { Vec::new() } else { vec![name.to_string()] },
        is_named: false,
        group: None,
        endpoint: endpoint.map_err(SkipReason::Unparsable),
    })
}

/// Infers the roles of a row's cells from their content. Returns no cells if it finds no host.
///
/// The host is the first cell that contains an address. If there is none, it is the cell just
/// before the first list of ports.
fn infer_roles<'a>(texts: &[&'a str]) -> Vec<Cell<'a>> {
    let find_ports = |start| (start..texts.len()).find(|at| is_port_list(trim_markup(texts[*at])));
    let address_index = texts.iter().position(|text| find_address(text).is_some());
    let Some(host_index) = address_index.or_else(|| Some(find_ports(1)? - 1)) else {
        return Vec::new();
    };

    let mut cells: Vec<Cell> = texts.iter().map(|text| Cell::new(Role::Unknown, text)).collect();
    cells[host_index].role = Role::Address;
    if let Some(port_index) = find_ports(host_index + 1) {
        cells[port_index].role = Role::Port;
    }
    cells
}

/// Splits a line without cell separators into name, host and port cells. Returns no cells unless
/// the line looks like `NAME HOST:PORT`, `HOST PORTS`, `NAME=HOST PORTS` or `NAME: URL`.
fn parse_free_form(line: &str) -> Vec<Cell<'_>> {
    let (name, rest) = split_name(strip_bullet(line.trim()));
    let has_several_hosts = rest.split(", ").skip(1).any(|part| find_address(part).is_some());
    let (host, ports) = if has_several_hosts { (rest, "") } else { split_first_word(rest) };
    // Drop a trailing remark in parentheses.
    let ports = ports.split('(').next().unwrap_or_default().trim();

    let has_no_other_text = ports.is_empty() || find_protocol(ports).is_some();
    if is_port_list(ports) || (has_no_other_text && find_address(host).is_some()) {
        vec![
            Cell::new(Role::Name, name),
            Cell::new(Role::Address, host),
            Cell::new(Role::Port, ports),
        ]
    } else {
        Vec::new()
    }
}

/// Splits a free-form line into its leading name, which may be empty, and the rest.
fn split_name(line: &str) -> (&str, &str) {
    if let Some((name, rest)) = line.split_once('=').or_else(|| line.split_once(": ")) {
        // Don't split here if `name` contains a colon, because the `=` or `: ` that was found is
        // then probably part of a URL.
        if !name.contains(':') {
            return (name, rest);
        }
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
    if !has_digit(cell) || find_address(cell).is_some() {
        return false;
    }
    cell.split([' ', ',', '/', '&', '+']).all(|part| {
        let is_number = part.starts_with(|c: char| c.is_ascii_digit()) && !part.contains(':');
        is_number || matches!(part, "" | "open") || find_protocol(part).is_some()
    })
}

fn has_digit(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
}

/// Returns the first IP address, `HOST:PORT` or URL in `text`. A prefix length such as `/24` is
/// dropped from an IP address.
fn find_address(text: &str) -> Option<&str> {
    for word in text.split_whitespace() {
        let url = strip_brackets(word);
        let word = url.trim_matches(|c| ",`*".contains(c) || QUOTES.contains(&c));

        // Accept an IP address only if it refers to a single host. Skip networks (`10.0.0.0/24`)
        // and shorthand for several hosts (`10.0.0.1/.2`).
        let (ip, suffix) = word.split_once('/').unwrap_or((word, ""));
        let is_network = !suffix.is_empty() && ip.ends_with(".0");
        if !is_network && !suffix.starts_with('.') && ip.parse::<IpAddr>().is_ok() {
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
    let mut word = word.trim_start_matches(['(', ')', '<', '>', '`']);
    loop {
        word = word.trim_end_matches(['(', '<', '>', '`']);
        let url = word.split_once("://").map_or("", |(_, url)| url);
        let is_paired = url.contains('(') && url.matches(')').count() <= url.matches('(').count();
        match word.strip_suffix(')') {
            Some(rest) if !is_paired => word = rest,
            _ => return word,
        }
    }
}

/// Returns the protocol that `text` mentions. TCP takes precedence, as in `TCP/UDP`.
fn find_protocol(text: &str) -> Option<Protocol> {
    const KEYWORDS: [(&str, Protocol); 4] = [
        ("tcp", Protocol::Tcp),
        ("udp", Protocol::Udp),
        ("icmp", Protocol::Icmp),
        ("ping", Protocol::Icmp),
    ];
    let words: Vec<String> =
        text.split(|c: char| !c.is_alphanumeric() && c != '.').map(str::to_lowercase).collect();
    KEYWORDS
        .into_iter()
        .find(|(keyword, _)| words.iter().any(|word| word == keyword))
        .map(|(_, protocol)| protocol)
}

/// Returns one `Service` (a potential target) for each combination of host and port in a row of the
/// imported list. `cells` is empty if `line` could not be split into cells.
fn services_in_row(mut cells: Vec<Cell>, line: &str, columns: &mut Columns) -> Vec<Service> {
    let group = columns.take_group(&mut cells);
    let (port_cells, other_cells): (Vec<&Cell>, Vec<&Cell>) = cells.iter().partition(|cell| {
        cell.role == Role::Port && has_digit(cell.text) && find_address(cell.text).is_none()
    });
    let protocol = row_protocol(&other_cells);
    let needs_bare_host = !port_cells.is_empty() || matches!(protocol, Some(Protocol::Icmp));
    let host_cell = choose_host_cell(&other_cells, needs_bare_host);
    let names = candidate_names(&other_cells, host_cell.map(|cell| cell.text));
    let is_blocked = other_cells.iter().any(|cell| {
        cell.role == Role::Status && BLOCKED_STATUSES.contains(&cell.text.to_lowercase().as_str())
    });

    if group.is_none() && host_cell.is_some() && cells.iter().any(|cell| cell.role == Role::Group) {
        columns.ungrouped.extend(names.first().cloned());
    }

    let port_cell = choose_port_cell(&port_cells, host_cell);
    let mut ports = match port_cell {
        Some(cell) => parse_ports(cell.text, protocol),
        None => vec![ListedPort { number: "", protocol }],
    };
    // The other numbers in a cell such as `Gi1/0/12` or `1/0/12` are no ports either.
    let is_socket = |number: &str| number == "0" || number.starts_with(char::is_alphabetic);
    if let Some(invalid) = ports.iter().find(|port| is_socket(port.number)) {
        ports = vec![*invalid];
    }
    let has_url = host_cell.is_some_and(|cell| cell.text.contains("://"));
    let scheme = if has_url { None } else { columns.find_type(&other_cells) };

    for cell in cells.iter().filter(|cell| !cell.text.is_empty()) {
        let is_used = host_cell.into_iter().chain(port_cell).any(|it| std::ptr::eq(it, cell))
            || names.first().is_some_and(|name| *name == label_of(cell))
            || (cell.role == Role::Type && find_protocol(cell.text).is_some())
            || (cell.role == Role::Status && is_blocked);
        columns.record(cell.heading, is_used);
    }

    let mut services = Vec::new();
    let hosts = hosts_in_cell(host_cell);
    let words = host_cell
        .iter()
        .filter(|cell| !cell.heading.is_empty())
        .flat_map(|cell| cell.text.split_whitespace());
    for extra in words.filter_map(find_address).filter(|address| !hosts.contains(&Some(address))) {
        services.push(Service::skipped(extra.to_string(), SkipReason::Unsupported(SHARES_CELL)));
    }
    for host in hosts {
        for port in &ports {
            // A type describes one port, so of several it applies only to its usual one.
            let scheme = scheme.filter(|it| ports.len() == 1 || it.is_usual_port(port.number));
            let endpoint = match (host, scheme) {
                (None, _) if cells.is_empty() => Err(SkipReason::Unparsable(parse_error(line))),
                (None, _) => Err(SkipReason::Unsupported(NO_HOST)),
                _ if is_blocked => Err(SkipReason::Unsupported("is listed as blocked")),
                (Some(host), Some(scheme)) => to_typed_endpoint(host, *port, scheme),
                (Some(host), None) => to_endpoint(host, *port),
            };
            let is_invalid = matches!(endpoint, Err(SkipReason::Unparsable(_)));
            let text = host.filter(|_| !is_invalid).unwrap_or(line).to_string();
            let group = group.clone();
            services.push(Service { text, names: names.clone(), is_named: false, group, endpoint });
        }
    }
    services
}

/// Looks for a protocol name in a row's type columns or, if the table has none, in any cell of up to
/// three words. `cells` excludes the port column.
fn row_protocol(cells: &[&Cell]) -> Option<Protocol> {
    let has_type = cells.iter().any(|cell| cell.role == Role::Type);
    let mut words = Vec::new();
    let mut needs_udp = false;
    for cell in cells.iter().filter(|cell| cell.text.split(' ').count() <= 3) {
        let is_type = matches!(cell.role, Role::Type | Role::Service | Role::Port);
        needs_udp |= cell.role == Role::Type && is_udp_scheme(cell.text);
        // Skip URLs, because a word in a URL's path could be mistaken for a protocol name.
        let is_web_address = |word: &str| word.contains("http://") || word.contains("https://");
        if is_type || !has_type {
            words.extend(cell.text.split(' ').filter(|word| !is_web_address(word)));
        }
    }
    find_protocol(&words.join(" ")).or(needs_udp.then_some(Protocol::Udp))
}

/// Converts a host and a port into a target address and the settings for probing it. A well-known
/// UDP port is rejected unless the row names another protocol for it.
fn to_endpoint(host: &str, port: ListedPort) -> Result<(TargetAddress, Exchange), SkipReason> {
    // Use a non-TCP address such as `ping://HOST` as it is, ignoring any protocol mentioned
    // elsewhere in the row.
    if let Ok((address, exchange)) = parse_address(host) {
        if port.number.is_empty() && !address.kind.uses_tcp() {
            return Ok((address, exchange));
        }
    }

    match port.protocol {
        Some(Protocol::Udp) => return Err(SkipReason::Unsupported(USES_UDP)),
        None if UDP_PORTS.contains(&port.number) => return Err(SkipReason::Unsupported(USES_UDP)),
        Some(Protocol::Icmp) if ICMP_PORTS.contains(&port.number) => {
            if let Ok(address) = TargetAddress::ping(host) {
                return Ok((address, Exchange::default()));
            }
        }
        _ => {}
    }

    if port.number.contains('-') {
        Err(SkipReason::Unsupported("has a range of ports instead of one"))
    } else if !port.number.is_empty() {
        parse_host_and_port(host, port.number).map_err(SkipReason::Unparsable)
    } else if host.contains(':') {
        parse_address(host).map_err(SkipReason::Unparsable)
    } else {
        Err(SkipReason::Unsupported(NO_PORT))
    }
}

/// Like [`to_endpoint`], but for a row whose type names a preset. That also gives the default port.
fn to_typed_endpoint(
    host: &str,
    port: ListedPort,
    scheme: PresetScheme,
) -> Result<(TargetAddress, Exchange), SkipReason> {
    let default_port = scheme.port.to_string();
    let has_port = !port.number.is_empty() || host.parse::<HostPort>().is_ok();
    let is_ping = matches!(port.protocol, Some(Protocol::Icmp));
    let port =
        if has_port || is_ping { port } else { ListedPort { number: &default_port, ..port } };
    let (address, exchange) = to_endpoint(host, port)?;
    if !address.kind.uses_tcp() {
        return Ok((address, exchange));
    }
    let exchange = scheme.exchange_at(address.endpoint.port);
    Ok((address, exchange))
}

/// Chooses among several port columns.
///
/// Prefers a column whose heading starts with the same word as the host's, so that `Internal port`
/// goes with `Internal IP`. Otherwise, chooses the first that is not the inner side of a mapping.
fn choose_port_cell<'c, 'a>(ports: &[&'c Cell<'a>], host: Option<&Cell>) -> Option<&'c Cell<'a>> {
    let first_word =
        |cell: &Cell| cell.heading.split([' ', '_', '-']).next().map(str::to_lowercase);
    ports.iter().copied().min_by_key(|cell| {
        let word = first_word(cell);
        (
            word != host.and_then(first_word),
            matches!(word.as_deref(), Some("internal" | "container")),
        )
    })
}

/// Returns the error for an unparsable line. If its last word resembles an address, the error
/// explains what is wrong with that address.
fn parse_error(line: &str) -> String {
    let last_word = line.split_whitespace().next_back().unwrap_or_default();
    if last_word.contains(':') || last_word.contains("${") {
        if let Err(error) = parse_address(last_word) {
            return error;
        }
    }
    EXPECTED.to_string()
}

/// Chooses the cell of a row that holds the host.
///
/// The best heading for an address decides, and other columns count only if their headings promise
/// the same device. Without such a heading, any cell that [`layout`] hasn't ruled out may hold it.
///
/// If `needs_bare_host` is set, an IP address or host name without a port is preferred. Otherwise,
/// an address with a port is preferred. Callers set it if the table has a port column or the row
/// describes a ping target.
fn choose_host_cell<'c, 'a>(cells: &[&'c Cell<'a>], needs_bare_host: bool) -> Option<&'c Cell<'a>> {
    let headed = cells.iter().filter(|cell| cell.role.is_address() && !cell.heading.is_empty());
    let best = headed.clone().min_by_key(|cell| cell.role);
    let has_full_name = headed.into_iter().any(|cell| cell.text.contains('.'));
    let mut ip = None;
    let mut full_address = None;
    let mut host_name = None;
    for &cell in cells.iter().filter(|cell| !matches!(cell.role, Role::Foreign | Role::Neighbor)) {
        let is_best = best.is_none_or(|best| std::ptr::eq(*best, cell));
        // Inventories write the unspecified address for a device that has none.
        let is_unset = (best.is_some() && cell.text == "0.0.0.0") || is_remark(cell.text);
        if is_unset || !(is_best || matches!(cell.role, Role::Address | Role::HostName | Role::Url))
        {
            continue;
        }
        // A single word where an IP address belongs is a remark, such as `dynamic`. As an
        // `Address` next to a host's full name, it may be a town.
        let may_be_town = cell.role == Role::Address && has_full_name;
        let may_be_word =
            is_best && !may_be_town && !matches!(cell.role, Role::Ip | Role::Qualified);
        let may_be_name = may_be_word || cell.text.contains('.') || cell.text == "localhost";
        match find_address(cell.text) {
            Some(address) if address.parse::<IpAddr>().is_ok() => ip = ip.or(Some(cell)),
            Some(_) => full_address = full_address.or(Some(cell)),
            None if cell.role.is_address() && may_be_name && is_host_name(cell.text) => {
                host_name = host_name.or(Some(cell));
            }
            None => {}
        }
    }
    if needs_bare_host {
        ip.or(host_name).or(full_address)
    } else {
        full_address.or(ip).or(host_name)
    }
}

/// Returns whether any address in `text` may be another device's, as in `DHCP (10.0.0.1)`.
fn is_remark(text: &str) -> bool {
    let Some((word, _)) = text.split_once([' ', '(']) else { return false };
    is_host_placeholder(word.trim_end_matches(':')) || matches!(word, "via" | "behind")
}

fn is_host_name(text: &str) -> bool {
    text.contains(char::is_alphabetic)
        && is_host(&host_to_ascii(text))
        && !is_host_placeholder(text)
}

/// Splits the host cell into its comma-separated addresses, or returns the cell's whole text if it
/// contains none. If there is no host cell, returns `[None]`, so that the row is still reported.
fn hosts_in_cell<'a>(cell: Option<&Cell<'a>>) -> Vec<Option<&'a str>> {
    let Some(cell) = cell else {
        return vec![None];
    };
    let addresses: Vec<_> = cell.text.split(", ").filter_map(find_address).map(Some).collect();
    if addresses.is_empty() { vec![Some(cell.text)] } else { addresses }
}

/// Returns candidate names for the services in a row: first the values in the name columns, then the
/// text labels in other columns. A candidate equal to `host` is dropped, unless it is the first of
/// several candidates.
fn candidate_names(cells: &[&Cell], host: Option<&str>) -> Vec<String> {
    let mut cells = cells.to_vec();
    cells.sort_by_key(|cell| match cell.role {
        Role::Name => 0,
        Role::HostName if Some(cell.text) != host => 1,
        Role::Label => 1,
        Role::Foreign | Role::Neighbor | Role::Ip => 3,
        _ => 2,
    });
    let mut names = Vec::new();
    for cell in cells.iter().filter(|cell| cell.role != Role::Status && !cell.text.is_empty()) {
        let label = label_of(cell);
        if cell.role == Role::Name {
            // In a name column, accept any text as a name, even a number. Use an address as the
            // name only if the cell contains nothing else.
            names.push(if label.is_empty() { cell.text.to_string() } else { label });
        } else if label.contains(char::is_alphabetic) && find_protocol(&label).is_none() {
            names.push(label);
        }
    }

    let has_several = names.len() > 1;
    names
        .into_iter()
        .enumerate()
        .filter(|(index, name)| Some(name.as_str()) != host || (*index == 0 && has_several))
        .map(|(_, name)| name)
        .collect()
}

/// Returns a cell's text without any addresses.
fn label_of(cell: &Cell) -> String {
    let words: Vec<_> =
        cell.text.split_whitespace().filter(|word| find_address(word).is_none()).collect();
    words.join(" ").trim_end_matches(['=', ':']).to_string()
}

/// Parses a table cell such as `80, 443`, `53/udp`, `TCP 22 (ssh)` or `8080:80`. `protocol` is the
/// default. A protocol named in the cell overrides it for the ports that follow.
fn parse_ports(cell: &str, mut protocol: Option<Protocol>) -> Vec<ListedPort<'_>> {
    let mut ports = Vec::<ListedPort>::new();
    let mut in_parentheses = false;
    for word in cell.split([' ', ',', ';', '/', '&', '+', '\n']).map(trim_markup) {
        // Treat text in parentheses after a port as a remark. It may name a protocol, but numbers
        // in it are not ports.
        if word.starts_with('(') && !ports.is_empty() {
            in_parentheses = true;
        }
        let number = if in_parentheses { None } else { external_port(word) };
        if word.ends_with(')') {
            in_parentheses = false;
        }

        match (number, ports.last_mut()) {
            (Some(number), _) => ports.push(ListedPort { number, protocol }),
            // A protocol applies to the preceding port if that port has no protocol yet. Otherwise
            // it applies to the following ports.
            (None, Some(last)) if last.protocol.is_none() => last.protocol = find_protocol(word),
            _ => protocol = find_protocol(word).or(protocol),
        }
    }
    ports
}

/// Returns the port in `word`. For a mapping such as `8080:80` or `8080->80`, returns the external
/// port, `8080`.
fn external_port(word: &str) -> Option<&str> {
    let external = word.split("->").next().unwrap_or_default();
    external.split(':').find(|part| has_digit(part) && !part.ends_with(')'))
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
