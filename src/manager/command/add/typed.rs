//! Parses the targets that a user types on the command line or in the menu.

use std::collections::VecDeque;
use std::net::IpAddr;

use crate::base::text::QUOTES;
use crate::base::units::refuse_mistaken_host;
use crate::config::Exchange;
use crate::fleet::edit::is_target_key;
use crate::fleet::{
    Check, Service, SkipReason, UDP_PORTS, parse_service_list, parse_typed_address,
};
use crate::model::TargetAddress;
use crate::model::cron::Cron;

const EXPECTED: &str = "expected NAME=HOST:PORT such as \"nas=10.0.0.7:443\"";
const HOST_EXPECTED: &str =
    "expected a host name, an IP address, or a URL that starts with https://";
const AFTER_URL_EXPECTED: &str =
    "expected NAME=HOST:PORT after the URL; write a space in a URL as %20";
const RANGE: &str = "expected one address, not a range";
const HEARTBEAT: &str = "heartbeat:";
/// The characters that separate the cells of a table row.
const SEPARATORS: [char; 4] = ['|', ';', ',', '\t'];

/// Parses targets that were typed on the command line or in the menu.
///
/// A target is `[NAME=]ADDRESS`, and spaces can stand for the `=` and for the colon in front of a
/// port, as in `nas 10.0.0.7 445`. A host without a port is pinged. Only a line that was pasted from
/// a table or a list is left to the importer.
pub fn parse_typed_targets(args: &[String]) -> Vec<Service> {
    let Some(first) = args.first() else { return Vec::new() };
    let pasted = || parse_service_list(&args.join(if first.contains(':') { "\n" } else { " " }));
    if args.iter().any(|arg| is_table_row(arg)) && !args.iter().any(|arg| has_heartbeat(arg)) {
        // A mistake after `NAME=` is better explained as a mistake in the address.
        let rows = pasted();
        if split_name(first).is_none() || rows.iter().any(|row| row.endpoint.is_ok()) {
            return rows;
        }
    }

    let mut words: VecDeque<&str> = args.iter().flat_map(|arg| split_words(arg)).collect();
    let mut rows: Vec<Service> = Vec::new();
    let mut follows_setting = false;
    while let Some(mut row) = next_target(&mut words) {
        if follows_setting && (row.endpoint.is_err() || is_setting(&row.text)) {
            // Further settings, and the other words of their values, are the same mistake.
            continue;
        }
        let is_fragment = row.endpoint.is_err() && split_name(&row.text).is_none();
        if let Some(url) = rows.last_mut().filter(|last| is_fragment && last.text.contains("://")) {
            // It may be the rest of a password, which an error hides only as part of its URL.
            url.text += &format!(" {}", row.text);
            url.endpoint = Err(SkipReason::Unparsable(AFTER_URL_EXPECTED.to_string()));
            continue;
        }
        if !rows.is_empty() && is_setting(&row.text) {
            let expected = "expected a target; put --set in front of a setting".to_string();
            row.text = row.names.concat();
            row.endpoint = Err(SkipReason::Unparsable(expected));
            follows_setting = true;
        }
        rows.push(row);
    }

    let is_valid = |rows: &[Service]| rows.iter().all(|row| row.endpoint.is_ok());
    if !is_valid(&rows) && split_name(first).is_none() && !first.contains("://") {
        // The line may have a bullet or a remark.
        let mut listed = pasted();
        if !listed.is_empty() && is_valid(&listed) {
            listed.iter_mut().for_each(|row| row.is_named = true);
            return listed;
        }
    }
    rows
}

/// Returns whether `text` has the separators of a table in front of any URL.
fn is_table_row(text: &str) -> bool {
    text.split("://").next().unwrap_or_default().contains(SEPARATORS)
}

/// Returns whether `text` is a setting such as `interval=30s`, which would otherwise be a target
/// that pings the host `30s`.
pub(in crate::manager::command) fn is_setting(text: &str) -> bool {
    match split_name(text) {
        // `urgent=nas` and `outage_after=nas` were targets before these keys existed.
        Some(("urgent", value)) => matches!(value, "true" | "false" | ""),
        Some(("outage_after", value)) if value.starts_with(char::is_alphabetic) => false,
        Some((key, value)) => is_target_key(key) && !value.contains([':', '.']),
        None => false,
    }
}

fn has_heartbeat(text: &str) -> bool {
    text.to_ascii_lowercase().contains(HEARTBEAT)
}

/// Splits an argument at its spaces, except for those in a name that ends with `=`.
fn split_words(arg: &str) -> Vec<&str> {
    let arg = arg.trim();
    let name_len = split_name(arg).map_or(0, |(name, _)| name.len());
    let first_len = arg[name_len..].find(char::is_whitespace).map_or(arg.len(), |at| name_len + at);
    let (first, rest) = arg.split_at(first_len);
    [first].into_iter().chain(rest.split_whitespace()).filter(|word| !word.is_empty()).collect()
}

/// Splits `NAME=ADDRESS`. An `=` after a colon belongs to a URL.
pub(super) fn split_name(word: &str) -> Option<(&str, &str)> {
    word.split_once('=').filter(|(name, _)| !name.contains(':'))
}

/// Takes the words of one target from the front of `words`.
fn next_target<'a>(words: &mut VecDeque<&'a str>) -> Option<Service> {
    let first = words.pop_front()?;
    let mut text = first.to_string();
    let mut take_if = |is_wanted: &dyn Fn(&str) -> bool| -> Option<&'a str> {
        let word = words.front().copied().filter(|word| is_wanted(word))?;
        words.pop_front();
        text += &format!(" {word}");
        Some(word)
    };

    let (name, address, has_equals_sign) = match split_name(first) {
        Some((name, "")) => (name, take_if(&|next| split_name(next).is_none()).unwrap_or(""), true),
        Some((name, address)) => (name, address, true),
        None if first.contains(':') || is_ip(first) => ("", first, false),
        None if take_if(&|next| next == "=").is_some() => {
            (first, take_if(&|_| true).unwrap_or(""), true)
        }
        None => match take_if(&|next| !is_port(next) && split_name(next).is_none()) {
            Some(address) => (first, address, false),
            None => ("", first, false),
        },
    };

    let mut address = address.trim_matches(QUOTES).to_string();
    if address.to_ascii_lowercase().starts_with(HEARTBEAT) {
        let schedule = address[HEARTBEAT.len()..].to_string();
        let is_field = |next: &str| {
            let resembles_cron = schedule.is_empty() || Cron::resembles(&format!("{schedule} 0"));
            resembles_cron && !next.contains(['=', ':'])
        };
        while let Some(field) = take_if(&is_field) {
            address += &format!(" {}", field.trim_matches(QUOTES));
        }
    } else if !address.contains("://")
        && let Some(port) = take_if(&is_port)
    {
        let is_ipv6 = is_ip(&address) && address.contains(':');
        address = if is_ipv6 { format!("[{address}]:{port}") } else { format!("{address}:{port}") };
    }

    let endpoint = parse_endpoint(&address, has_equals_sign);
    let service = Service::with_name(name.trim().trim_matches(QUOTES), &text, endpoint);
    Some(Service { is_named: true, ..service })
}

/// Parses an address. Without `NAME=` in front, a word could be anything, so only an IP address
/// counts as a host to ping.
fn parse_endpoint(address: &str, has_equals_sign: bool) -> Result<Check, String> {
    let is_range = address.split_once('-').is_some_and(|(first, _)| is_ip(first));
    if is_range && !address.contains(char::is_alphabetic) {
        return Err(RANGE.to_string());
    }
    let has_port = address.contains(':') && !is_ip(address) && !address.ends_with(']');
    if address.contains("://") {
        return parse_typed_address(address);
    }
    refuse_mistaken_host(address)?;
    if has_port {
        let (address, exchange) = parse_typed_address(address)?;
        if address.kind.uses_tcp() && UDP_PORTS.contains(&address.endpoint.port) {
            return Err(format!(
                "this port usually needs UDP, which can't be checked; leave it out to ping the \
                 host, or write tcp://{address} if it does accept TCP"
            ));
        }
        return Ok((address, exchange));
    }
    if address.is_empty() || !(has_equals_sign || is_ip(address)) {
        return Err(EXPECTED.to_string());
    }
    match TargetAddress::ping(address) {
        Ok(address) => Ok((address, Exchange::default())),
        Err(_) => Err(HOST_EXPECTED.to_string()),
    }
}

fn is_ip(text: &str) -> bool {
    let (ip, _interface) = text.split_once('%').unwrap_or((text, ""));
    ip.parse::<IpAddr>().is_ok()
}

fn is_port(word: &str) -> bool {
    word.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses arguments that are separated by `~`, and returns each target's name and address.
    fn parsed(args: &str) -> String {
        let args: Vec<String> = args.split('~').map(str::to_string).collect();
        let rows = parse_typed_targets(&args).into_iter().map(|row| match row.endpoint {
            Ok((address, _)) => format!("{}={address}", row.names.first().map_or("", |name| name)),
            Err(SkipReason::Unparsable(expected)) => expected,
            Err(SkipReason::Unsupported(reason)) => reason.to_string(),
        });
        rows.collect::<Vec<_>>().join(" + ")
    }

    #[test]
    fn typed_targets_mean_what_they_say() {
        for (args, expected) in [
            ("nas=h:1~h:2~tv=tv.lan", "nas=h:1 + =h:2 + tv=ping://tv.lan"),
            ("nas~h~445", "nas=h:445"),
            ("nas = h:445", "nas=h:445"),
            ("nas~=~h:445", "nas=h:445"),
            ("a=h:1 b=fd00::1 22", "a=h:1 + b=[fd00::1]:22"),
            ("10.0.0.7~10.0.0.8", "=ping://10.0.0.7 + =ping://10.0.0.8"),
            ("Web shop=https://h/?a=b,c", "Web shop=h:443"),
            // Words that mean something in a spreadsheet are ordinary names here.
            ("udp=h:53~ping=h:80~host=h:1", "udp=h:53 + ping=h:80 + host=h:1"),
            ("name=http://h/targets:a~status=h:1", "name=h:80 + status=h:1"),
            (
                "job=heartbeat:0,30 2 * * 1-5~b=heartbeat:1d",
                "job=heartbeat:0,30 2 * * 1-5 + b=heartbeat:1d",
            ),
            ("job=heartbeat:30~2~*~*~Mon", "job=heartbeat:30 2 * * Mon"),
            ("* nas h:445 # in the attic", "nas=h:445"),
            ("nas;h;445", "nas=h:445"),
            ("a=h:1~interval=30s", "a=h:1 + expected a target; put --set in front of a setting"),
            ("pcs=10.0.0.10-20", RANGE),
            ("pcs=10.0.0.10-10.0.0.20:22", RANGE),
            ("dsl=10.0.0.10-static.example.org:22", "dsl=10.0.0.10-static.example.org:22"),
            ("vpn=tcp://h:51820~web=http://h:500", "vpn=h:51820 + web=h:500"),
            ("printer=10.0.0.020", "expected an IP address without leading zeros"),
            ("nas", EXPECTED),
            ("nas=", EXPECTED),
            ("web interval", EXPECTED),
        ] {
            assert_eq!(parsed(args), expected, "{args}");
        }
    }

    #[test]
    fn a_bare_udp_port_is_refused() {
        for args in ["vpn=h:51820", "h:51820", "vpn h 51820"] {
            assert!(parsed(args).contains("write tcp://h:51820 "), "{args}");
        }
    }

    #[test]
    fn every_displayed_address_can_be_typed() {
        for host in ["nas", "10.0.0.7", "[2001:db8::1]", "[fd00::]", "[fe80::1%eth0]"] {
            for form in ["HOST:22", "ping://HOST", "dns://HOST/a.org", "dns://HOST:54/a.org"] {
                let address = form.replace("HOST", host);
                assert_eq!(parsed(&address), format!("={address}"));
                assert_eq!(parsed(&format!("g={address}")), format!("g={address}"));
            }
            assert_eq!(parsed(&format!("g~http://{host}")), format!("g={host}:80"));
            assert_eq!(parsed(&format!("g={host}")), format!("g=ping://{host}"));
        }
    }

    #[test]
    fn an_invalid_schedule_gets_the_error_of_the_schedule() {
        for schedule in ["*/0 * * * *", "@reboot", "61 * * * *", "1 2 3"] {
            let expected = schedule.parse::<Cron>().unwrap_err();
            assert_eq!(parsed(&format!("x=heartbeat:{schedule}")), expected);
        }
    }
}
