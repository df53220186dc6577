//! Decides what one row stands for, without looking at any other row.

use super::super::target_address::{EXPECTED, parse_address};
use super::SkipReason::{Unparsable, Unsupported};
use super::host::is_single_word;
use super::notes::{FURTHER_ADDRESSES, LOCAL_HOSTS, PROSE, SHARED_NAMES};
use super::text::{detect_separator, excerpt};
use super::words::{
    is_address, is_domain, is_ip, is_one_of, resembles_ip, strip_bullet, trim_markup,
};
use super::{
    Cell, Groups, Host, NO_PORT, Notes, Origin, Role, Row, Service, Surroundings, USES_UDP, cells,
    has_role, line, why_no_host,
};

const MISSPELT_GROUP: &str = "has a private address and a group that looks misspelt; correct the group, or import the row with --group";
const UNKNOWN_SITE: &str = "has a private address at a site that is no group, and the manager itself probes nothing; import the row with --group, or first run set --fleet local=true";

/// Returns the services of `row`. If there are none, the notes name it.
pub(super) fn read(row: Row, groups: &Groups, origin: Origin) -> (Vec<Service>, Notes) {
    let mut notes = Notes::default();
    let mut cells = Vec::new();
    let mut group = groups.given.cloned();
    let mut services = match row {
        Row::Cells(row) => {
            cells = row;
            group = groups.take(&mut cells, &mut notes);
            let services = cells::read(&cells, origin, &mut notes);
            if let Some(name) =
                services[0].names.first().filter(|_| has_role(&cells, Role::Purpose))
            {
                notes.add(SHARED_NAMES, name);
            }
            // The text beyond the last heading may be a row that has lost its line break.
            if let Some(Cell { heading: "", text, .. }) = cells.last() {
                note_further_addresses(text, &services, &mut notes);
            }
            services
        }
        Row::Line(line, surroundings) => read_line(line, surroundings, origin, &mut notes)
            .unwrap_or_else(|| {
                notes = Notes::default();
                notes.add(PROSE, &excerpt(line));
                Vec::new()
            }),
        Row::Refused(label, reason) => vec![Service::new(&label, Err(reason))],
    };

    cells.retain(|cell| group.is_none() && cell.role.is_group());
    let unknown = cells.iter().find(|cell| cell.role == Role::Customer && !cell.text.is_empty());
    for service in &mut services {
        service.group = group.clone();
        match service.host() {
            Some(Host::Name(name)) if origin == Origin::Import && resembles_ip(&name) => {
                service.endpoint = Err(why_no_host(&name))
            }
            Some(host) if unknown.is_some() && host.is_local() => {
                if unknown.is_some_and(|cell| groups.has_similar(cell.text)) {
                    service.endpoint = Err(Unsupported(MISSPELT_GROUP));
                } else if groups.has_built_in {
                    notes.add(LOCAL_HOSTS, &host.to_string());
                } else {
                    service.endpoint = Err(Unsupported(UNKNOWN_SITE));
                }
            }
            Some(_) if !cells.is_empty() => {
                let name = service.names.first().unwrap_or(&service.text);
                notes.add("listed without a group (set NAME group=GROUP moves a target)", name);
            }
            _ => {}
        }
    }
    (services, notes)
}

/// Reads a line as a check or, failing that, as a host without a port. Returns `None` for prose.
fn read_line(
    line: &str,
    surroundings: Surroundings,
    origin: Origin,
    notes: &mut Notes,
) -> Option<Vec<Service>> {
    let public = line::without_login(line);
    let line = public.as_deref().unwrap_or(line);
    let item = trim_markup(strip_bullet(line.trim()));
    let is_beside_table = surroundings > Surroundings::Lines;
    // A title such as `Inventory 2026` is no host and port.
    let is_title = (is_beside_table || line.starts_with("VLAN ")) && !line.contains(['.', ':']);
    let (before_link, _) = item.split_once(" [").unwrap_or_default();
    let has_host = line::split_words(before_link).iter().any(|it| is_address(it) || is_domain(it));
    let links_within_sentence =
        !before_link.is_empty() && !has_host && item.contains(") ") && !item.contains('|');
    if is_title || (links_within_sentence && item.contains(" (http")) {
        return None;
    }

    let mut services = read_checks(line, origin, notes);
    let is_check =
        services.iter().any(|it| matches!(it.endpoint, Ok(_) | Err(Unsupported(USES_UDP))));
    if origin == Origin::Import && !is_check {
        let is_remark = item.starts_with(['#', '[', '/'])
            || item.starts_with("; ")
            || (item.ends_with(':') && !item.contains('='));
        if (is_remark && !item.contains("]:")) || (is_beside_table && line.trim().contains(' ')) {
            return None;
        }
        services = read_hosts(item, services, notes);
    }

    note_further_addresses(line, &services, notes);
    if origin == Origin::Import && !line.contains('=') {
        services
            .iter_mut()
            .for_each(|service| service.names.retain(|name| !is_one_of(line::KEYS, name)));
    }

    let is_prose = match surroundings {
        Surroundings::Sheet | Surroundings::Page
            if !services.iter().all(|it| counts_beside_table(item, it, surroundings)) =>
        {
            true
        }
        _ if !services.iter().any(is_unparsable) => false,
        _ if origin == Origin::Import && (line.contains("**") || line.starts_with('|')) => {
            is_beside_table || !line.split('|').any(is_address)
        }
        // These may be headings in a language that we don't know.
        Surroundings::Start => detect_separator(line) != ' ' || Role::of(line).is_address(),
        _ => is_beside_table,
    };
    (!is_prose).then_some(services)
}

/// Notes the IP addresses in `text` that a row with only one service has left unused.
fn note_further_addresses(text: &str, services: &[Service], notes: &mut Notes) {
    let [Service { text: used, endpoint: Ok(_) | Err(Unsupported(NO_PORT)), .. }] = services else {
        return;
    };
    for word in line::split_words(text) {
        if !used.contains(word) && is_ip(word) {
            notes.add(FURTHER_ADDRESSES, word);
        }
    }
}

/// Reads a line as hosts without ports. `failed` is the result of reading it as a check, and is
/// kept if there is no better one.
fn read_hosts(line: &str, mut failed: Vec<Service>, notes: &mut Notes) -> Vec<Service> {
    if line::has_faulty_port(line) {
        for service in failed.iter_mut().filter(|it| it.host().is_some()) {
            service.endpoint = Err(Unparsable(EXPECTED.to_string()));
        }
        return failed;
    }
    let Some(hosts) = line::to_hosts(line) else {
        // The text behind this address was no port.
        for service in failed.iter_mut().filter(|it| is_unparsable(it) && is_ip(&it.text)) {
            service.endpoint = Err(Unsupported(NO_PORT));
        }
        return failed;
    };
    *notes = Notes::default();
    let rows = hosts
        .iter()
        .map(|(name, host)| [Cell::new(Role::Name, name), Cell::new(Role::Address, host)]);
    rows.flat_map(|cells| cells::read(&cells, Origin::Import, notes)).collect()
}

fn is_unparsable(service: &Service) -> bool {
    matches!(service.endpoint, Err(Unparsable(_)))
}

/// Returns whether a `line` that stands apart from a table is meant as a target. It may also be a
/// link, or code such as `setup.sh`, `DB_HOST=10.0.0.9` and `image: redis:7`.
fn counts_beside_table(line: &str, service: &Service, surroundings: Surroundings) -> bool {
    let (name, _) = line.split_once('=').unwrap_or_default();
    let is_assignment = name.contains(char::is_lowercase) && !name.contains([':', '<']);
    if is_assignment {
        // A setting such as `After=network.target` has no host.
        return name.starts_with(char::is_lowercase) || !is_domain(&service.text);
    }
    let Ok((address, _)) = &service.endpoint else { return is_ip(line) || line.contains('|') };
    if service.text.starts_with("http") && !line.contains('|') {
        let is_own = line.contains(": ") && address.endpoint.host.is_local();
        return !line.replace("://[", "").contains('[')
            && (surroundings == Surroundings::Sheet || is_own);
    }
    if line.ends_with('.') {
        return false;
    }
    // A word and a number, such as `Debian 13`, are no host and port.
    service.text.contains('.') || !(line.contains(": ") || is_single_word(&service.text))
}

/// Reads a line that has to say how to check its hosts.
pub(super) fn read_checks(line: &str, origin: Origin, notes: &mut Notes) -> Vec<Service> {
    if let Some(service) = line::parse_cron(line) {
        return vec![service];
    }
    // If the line is just several addresses separated by spaces, parse each one on its own.
    let words: Vec<&str> = line.split_whitespace().collect();
    if words.len() > 1 && words.iter().all(|word| word.contains(':') && !word.ends_with(':')) {
        return words.into_iter().flat_map(|word| read_checks(word, origin, notes)).collect();
    }
    if let Some(cells) = line::to_cells(line, origin) {
        return cells::read(&cells, origin, notes);
    }
    // If the last word resembles an address, explain what is wrong with that address.
    let word = words.last().filter(|word| word.contains(':') || word.contains("${"));
    let word = word.map(|word| match word.split_once('=') {
        Some((name, address)) if !name.contains(':') => address,
        _ => word,
    });
    let error = word.and_then(|word| parse_address(word).err()).unwrap_or(EXPECTED.to_string());
    vec![Service::new(&excerpt(line), Err(Unparsable(error)))]
}
