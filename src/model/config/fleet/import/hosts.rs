//! Reads a list that has no ports at all, and whose hosts are therefore pinged.
//!
//! Without a port to go by, a line has to be read more freely: it is a host with a name in front of
//! it or behind it. That covers `nas=10.0.0.7`, hosts files, dnsmasq's leases and simple inventories.

use std::net::{IpAddr, Ipv4Addr};

use super::columns::{Columns, PROSE};
use super::heading::{Role, is_login};
use super::{
    Cell, NO_HOST, NO_PORT, Service, SkipReason, excerpt, has_digit, is_address, is_host_name,
    is_mac, parse_row, services_in_row, strip_bullet, trim_markup,
};
use crate::model::TargetAddress;

/// The characters that end a name.
const SEPARATORS: [char; 8] = [',', ';', '|', '\t', '=', '#', '(', ')'];
/// The marks that do so too, although a name may contain their characters.
const MARKS: [&str; 5] = [" - ", " – ", " — ", ": ", "  "];
/// Maximum number of words in a name. A longer text is probably a sentence.
const NAME_WORDS_MAX: usize = 6;

/// Parses a line that has no headings.
pub(super) fn parse_line(line: &str, columns: &mut Columns) -> Vec<Service> {
    let line = trim_markup(strip_bullet(line.trim())).trim_start_matches("dhcp-host=");
    if line.starts_with(['#', '[', '/']) || line.starts_with("; ") || line.ends_with(':') {
        columns.note(PROSE, &excerpt(line));
        return Vec::new();
    }
    let mut text = MARKS.iter().fold(line.to_string(), |text, mark| text.replace(mark, "\t"));
    if line.split_once(':').is_some_and(|(_, host)| host.parse::<Ipv4Addr>().is_ok()) {
        text = text.replacen(':', "\t", 1);
    }
    let words = text.split(SEPARATORS).flat_map(str::split_whitespace);
    let words: Vec<&str> = words.map(trim_markup).collect();
    let is_port = |pair: &[&str]| Role::of(pair[0]) == Role::Port && pair[1].parse::<u16>().is_ok();
    columns.has_ports |= words.windows(2).any(is_port);
    if words.len() > 1 && (words.iter().all(|it| is_ip(it)) || words.iter().all(|it| is_domain(it)))
    {
        return words.into_iter().flat_map(|word| parse_line(word, columns)).collect();
    }

    let Some(mut host) = find_host(&words, line) else { return parse_row(line, columns) };
    let (before, after) = text.split_once(host).unwrap_or_default();
    let behind = after.trim_start().split("ansible_").take(1).flat_map(|it| it.split(SEPARATORS));
    let name_before = before.split(SEPARATORS).find_map(to_name);
    let name_behind = behind.filter(|field| !is_mac(field)).take(2).find_map(to_name);
    let is_in_sentence = before.ends_with(' ') && after.starts_with(' ') && !after.contains('(');
    let is_prose = is_in_sentence && name_before.is_some() && name_behind.is_some();
    let mut name = name_before.or(name_behind).unwrap_or_default();

    let mut aliases = line.split_whitespace().skip(1).take_while(|word| !word.starts_with('#'));
    if before.is_empty() && is_ip(host) && !name.is_empty() && aliases.all(is_host_name) {
        // This is a line of a hosts file, unless the name is a phrase such as `Living room`.
        if name.concat().contains('.') || !name[0].starts_with(char::is_uppercase) {
            name.truncate(1);
        }
        if host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()) || name == ["localhost"] {
            host = "localhost";
        }
    }
    if is_prose || name.len() > NAME_WORDS_MAX {
        return parse_row(line, columns);
    }
    let name = name.join(" ");
    let cells = vec![Cell::new(Role::Name, &name), Cell::new(Role::Address, host)];
    services_in_row(cells, host, columns)
}

/// Picks the host among the `words` of `line`. An IP address comes first, even an invalid one.
fn find_host<'a>(words: &[&'a str], line: &str) -> Option<&'a str> {
    // A single word could be anything, unless it follows `NAME=` or is numbered like `web01`.
    let is_short_name = |index| match words {
        [word] => has_digit(word),
        _ => index == 1 && words.len() == 2 && line.contains('='),
    };
    let is_named_host = |&(index, word): &(usize, &&str)| {
        let is_host = is_domain(word) || *word == "localhost" || is_short_name(index);
        // A later cell may be a password.
        let is_early = line.split([',', ';']).take(2).any(|cell| cell.contains(*word));
        is_host && is_early && is_host_name(word) && !(index > 0 && is_login(words[index - 1]))
    };
    let address = words.iter().find(|word| is_address(word) || resembles_ip(word));
    address.or_else(|| Some(words.iter().enumerate().find(is_named_host)?.1)).copied()
}

/// Returns the words of `field` that belong in a name, or `None` if they have no letters.
fn to_name(field: &str) -> Option<Vec<&str>> {
    let mut words: Vec<&str> = field.split_whitespace().collect();
    words.retain(|word| !is_mac(word) && !word.starts_with("ansible_") && *word != "*");
    words.concat().contains(char::is_alphabetic).then_some(words)
}

fn is_ip(word: &str) -> bool {
    word.parse::<IpAddr>().is_ok()
}

/// Returns whether `word` is meant as an IPv4 address, as `10.0.0.256` and `192.168.1.x` are.
fn resembles_ip(word: &str) -> bool {
    word.matches('.').count() == 3 && word.chars().all(|c| "0123456789.:/-xyzXYZ".contains(c))
}

pub(super) fn is_domain(word: &str) -> bool {
    let (_, top_level) = word.rsplit_once('.').unwrap_or_default();
    top_level.len() > 1 && top_level.starts_with(char::is_alphabetic) && is_host_name(word)
}

/// Turns a row without a port into a ping target. Returns `None` if its host is no device.
pub(super) fn ping(mut service: Service, columns: &mut Columns) -> Option<Service> {
    let host = service.text.as_str();
    match service.endpoint {
        Err(SkipReason::Unsupported(NO_PORT)) => {}
        // An IPv6 address has been taken for a faulty `HOST:PORT`.
        Err(SkipReason::Unparsable(_)) if is_ip(host) => {}
        _ => return Some(service),
    }
    // Hosts files have `fe00::0` for the local network, and 0.0.0.0 for a blocked name.
    let is_special = |ip: IpAddr| ip.is_unspecified() || ip.is_multicast();
    let is_local = host == "localhost" || host.starts_with("fe00::");
    if host.parse().is_ok_and(is_special) || host.starts_with("255.") || is_local {
        columns.note("ignored, because they are local, multicast or blocked addresses", host);
        return None;
    }
    service.endpoint = match TargetAddress::ping(host) {
        Ok(address) if is_ip(host) || !resembles_ip(host) => Ok((address, Default::default())),
        _ => Err(SkipReason::Unsupported(NO_HOST)),
    };
    Some(service)
}
