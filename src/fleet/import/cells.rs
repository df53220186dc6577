//! Turns the cells of one row into a service for each of its hosts and ports.

use super::super::target_address::{
    PresetScheme, UDP_PORTS, has_udp_scheme, needs_udp, parse_address, parse_host_and_port,
    preset_scheme,
};
use super::SkipReason::{self, Unparsable, Unsupported};
use super::notes::{LOW_NUMBERS, SKIPPED, USED};
use super::ports::{
    ListedPort, Protocol, UNTICKED, find_protocol, has_ports, has_thousands, parse_ports,
    row_protocol,
};
use super::words::{has_letter, has_port, is_address, is_host_placeholder, is_one_of};
use super::{
    Cell, Check, Exchange, HostPort, NO_HOST, NO_PORT, Notes, Origin, ROW, Role, Service,
    TargetAddress, USES_UDP, has_role, host, why_no_host,
};
use crate::base::text::Join;

/// Status values that mark a port as blocked in a table of firewall rules.
const BLOCKED: &str = "block blocked deny reject drop closed";
/// Maximum number of combinations of several hosts and several ports in one row.
const COMBINATIONS_MAX: usize = 256;
/// The values allowed in the port column for a ping target: an empty string, or the ICMP type of an
/// echo reply (0) or echo request (8).
const ICMP_PORTS: [&str; 3] = ["", "0", "8"];

/// Returns at least one service. Messages quote only the row's name and address, because its other
/// cells may have a password.
pub(super) fn read(cells: &[Cell], origin: Origin, notes: &mut Notes) -> Vec<Service> {
    // Tables may stand side by side, so the ports end at the next address.
    let from_ports = cells.iter().copied().skip_while(|cell| cell.role != Role::Port);
    let port_cell = from_ports.take_while(|cell| cell.role != Role::Ip).find(has_ports);
    let port_text = port_cell.map_or("", |cell| cell.text);
    let mut others = cells.to_vec();
    others.retain(|cell| !has_ports(cell));
    let protocol = row_protocol(&others);
    let host_cell = host::choose(&others, port_cell.is_some() || protocol == Some(Protocol::Icmp));
    let host_text = host_cell.map_or("", |cell| cell.text);
    let names = candidate_names(others, host_text);
    // A URL's scheme overrules the row's type.
    let types = if host_text.contains("://") { &[] } else { cells };
    let preset = find_preset(types, notes);

    for cell in cells.iter().filter(|cell| !cell.text.is_empty() && !cell.heading.is_empty()) {
        let is_used = [host_cell, host_cell.and(port_cell)].contains(&Some(*cell))
            || (cell.may_name
                && (cell.text == host_text || names.first() == Some(&label_of(cell))))
            || (cell.role == Role::Type
                && find_protocol(cell.text).is_some()
                && !cell.text.contains(':'))
            || is_blocked(cell);
        notes.add(if is_used { USED } else { SKIPPED }, cell.heading);
    }
    if port_cell.is_some_and(|it| it.heading.is_empty()) && matches!(port_text.parse(), Ok(0..20)) {
        notes.add(LOW_NUMBERS, port_text);
    }

    let service = |text, endpoint| Service { names: names.clone(), ..Service::new(text, endpoint) };
    let Some(host_cell) = host_cell else {
        let faulty = cells.iter().find(|cell| cell.role.is_address() && !cell.text.is_empty());
        let text = faulty.map_or(ROW, |cell| cell.text);
        return vec![service(text, Err(why_no_host(text)))];
    };
    let hosts = host::list(host_cell, cells, notes);
    let ports = parse_ports(port_text, protocol);
    let is_too_many = hosts.len() > 1 && ports.len() > COMBINATIONS_MAX.div_ceil(hosts.len());
    if is_too_many || has_thousands(port_text) {
        notes.add("unclear ports (write 32400 for one port, or 32, 400 for two)", port_text);
        return vec![service(hosts[0], Err(Unsupported("has unclear ports")))];
    }

    let mut services = Vec::new();
    for host in hosts {
        for port in &ports {
            // A link's text is the host of any port that the link doesn't lead to.
            let host = match host::link_text(host_cell) {
                Some(text)
                    if port_cell.is_some() && parse_host_and_port(host, port.number).is_err() =>
                {
                    text
                }
                _ => host,
            };
            // A type describes one port, so of several it applies only to its usual one.
            let preset = preset.filter(|it| ports.len() == 1 || it.is_usual_port(port.number));
            let endpoint = match to_check(host, *port, preset, types, origin) {
                _ if cells.iter().any(is_blocked) => Err(Unsupported("is listed as blocked")),
                Err(Unsupported(NO_PORT)) => Err(Unsupported(why_no_port(cells, host_cell))),
                endpoint => endpoint,
            };
            if host::is_single_word(host) && matches!(endpoint, Ok(_) | Err(Unsupported(NO_PORT))) {
                notes.add("taken for host names, although they are single words", host);
            }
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

fn is_blocked(cell: &Cell) -> bool {
    cell.role == Role::Status && is_one_of(BLOCKED, cell.text)
}

/// Returns [`NO_PORT`] if a row without a TCP port may be pinged, and otherwise the reason why not.
fn why_no_port(cells: &[Cell], host: Cell) -> &'static str {
    for &Cell { role, heading, text, .. } in cells {
        if is_one_of(UNTICKED, text) || is_host_placeholder(text) {
            continue;
        }
        if role == Role::Port && has_letter(text) && !is_address(text) {
            return "has a word instead of a port; write a number, or nothing to ping it";
        }
        if find_protocol(heading) == Some(Protocol::Udp) {
            return USES_UDP;
        }
    }
    // Without a port, nothing suggests that a single word under `IP` is more than a remark.
    let is_remark = host::expects_ip(host.role) && host::is_single_word(host.text);
    if is_remark || is_section_title(cells, host) { NO_HOST } else { NO_PORT }
}

/// Returns whether a row of a table with IP addresses and ports has only a word such as `Production`.
fn is_section_title(cells: &[Cell], host: Cell) -> bool {
    has_role(cells, Role::Ip)
        && has_role(cells, Role::Port)
        && cells.iter().all(|cell| *cell == host || cell.text.is_empty())
        && host.text.starts_with(char::is_uppercase)
        && host.text.chars().all(char::is_alphabetic)
}

/// Returns the preset that one of the row's type columns names.
fn find_preset(cells: &[Cell], notes: &mut Notes) -> Option<PresetScheme> {
    let mut unknown = None;
    for &Cell { role, heading, text, .. } in cells {
        match role {
            Role::Type | Role::Service if preset_scheme(text).is_some() => {
                notes.add(USED, heading);
                return preset_scheme(text);
            }
            // A `Service` column usually holds names, so its other values are no news.
            Role::Type if !text.is_empty() && find_protocol(text).is_none() => unknown = Some(text),
            _ => {}
        }
    }
    notes.add("ignored types, which have no preset", unknown?);
    None
}

/// Converts a host and a port into a target address and the settings for probing it. The `preset`
/// that the row's type names also gives the default port. Unless the row names a protocol, UDP is
/// assumed for a well-known UDP port, and for a type such as `SNMP` among its `cells`.
fn to_check(
    host: &str,
    port: ListedPort,
    preset: Option<PresetScheme>,
    cells: &[Cell],
    origin: Origin,
) -> Result<Check, SkipReason> {
    let ListedPort { number, protocol } = port;
    let parsed = parse_address(host);
    // An address such as `ping://HOST` stands, whichever protocol the rest of the row mentions.
    if number.is_empty() && parsed.as_ref().is_ok_and(|(address, _)| !address.kind.uses_tcp()) {
        return parsed.map_err(Unparsable);
    }
    let port = number.parse().ok().or(host.parse().ok().map(|it: HostPort| it.port));
    let has_udp_type = cells.iter().any(|it| it.role == Role::Type && needs_udp(it.text, port));
    // In a fleet file, `HOST:PORT` is how any TCP check is written.
    let is_canonical = origin == Origin::FleetFile && number.is_empty();
    let has_udp_port = !is_canonical && port.is_some_and(|port| UDP_PORTS.contains(&port));
    let suggests_udp = has_udp_port || (port.is_some() && has_udp_type);
    if protocol.map_or(suggests_udp, |protocol| protocol == Protocol::Udp) {
        return Err(Unsupported(USES_UDP));
    }
    let is_ping = protocol == Some(Protocol::Icmp) && ICMP_PORTS.contains(&number);
    if let Some(Ok(address)) = is_ping.then(|| TargetAddress::ping(host)) {
        return Ok((address, Exchange::default()));
    }

    let parsed = match (number, preset) {
        _ if number.contains('-') => {
            return Err(Unsupported("has a range of ports instead of one"));
        }
        ("", Some(preset)) if parsed.is_err() => {
            parse_host_and_port(host, &preset.port.to_string())
        }
        ("", _) if has_port(host) => parsed,
        ("", _) => return Err(Unsupported(NO_PORT)),
        _ => parse_host_and_port(host, number),
    };
    let (address, exchange) = parsed.map_err(Unparsable)?;
    let exchange = preset.map_or(exchange, |preset| preset.exchange_at(address.endpoint.port));
    Ok((address, exchange))
}

/// Returns the name of a row, followed by the services that may extend it. The `host` serves as the
/// name only if it is the first of several texts.
fn candidate_names(mut cells: Vec<Cell>, host: &str) -> Vec<String> {
    cells.sort_by_key(|cell| match cell.role {
        Role::Name => 0,
        Role::HostName if cell.text != host => 1,
        Role::Label => 1,
        Role::Foreign | Role::Neighbor | Role::Ip => 3,
        _ => 2,
    });
    let mut labels = Vec::new();
    for cell in cells.iter().filter(|cell| cell.role != Role::Status && !cell.text.is_empty()) {
        let label = label_of(cell);
        // A name column may have any text, even a number or only an address.
        let is_word = has_letter(&label) && find_protocol(&label).is_none();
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
        if is_wanted && (label != host || (index == 0 && labels.len() > 1)) {
            names.push(label.clone());
        }
    }
    names
}

/// Returns a cell's text without any addresses.
fn label_of(cell: &Cell) -> String {
    let words = cell.text.split_whitespace().filter(|word| !is_address(word));
    let label = words.join(" ");
    // A Markdown link leaves its opening bracket behind.
    let label = label.strip_prefix('[').filter(|rest| !rest.contains(']')).unwrap_or(&label);
    label.trim_end_matches(['=', ':']).to_string()
}
