//! Recognises addresses, host names and placeholders.

use std::net::IpAddr;

use crate::base::text::QUOTES;
use crate::base::units::{HostPort, host_to_ascii, is_host};
use crate::model::TargetAddress;

/// Words that appear in host columns but are not host names.
const PLACEHOLDERS: &str = "all any none tbd dhcp auto dynamic unknown total sum summe port ip";

/// Returns whether `text` is one of the space-separated `words`, ignoring case.
pub(super) fn is_one_of(words: &str, text: &str) -> bool {
    words.split(' ').any(|word| word.eq_ignore_ascii_case(text))
}

/// Trims whitespace, quotes and Markdown emphasis from both ends of `text`.
pub(super) fn trim_markup(text: &str) -> &str {
    text.trim_matches(|c| " \t`*".contains(c) || QUOTES.contains(&c))
}

/// Removes a leading bullet or item number, such as `-` or `3.`.
pub(super) fn strip_bullet(line: &str) -> &str {
    let (first, rest) = line.split_once(' ').unwrap_or(("", line));
    let number = first.trim_end_matches(['.', ')']);
    let is_number = number != first && number.chars().all(is_digit);
    let is_bullet = ["-", "*", "•", "–", ">"].contains(&first);
    if is_bullet || is_number { rest.trim_start() } else { line }
}

pub(super) fn is_digit(char: char) -> bool {
    char.is_ascii_digit()
}

pub(super) fn has_digit(text: &str) -> bool {
    text.contains(is_digit)
}

pub(super) fn has_letter(text: &str) -> bool {
    text.contains(char::is_alphabetic)
}

/// Returns whether `text` is a number in the range of ports.
pub(super) fn is_number(text: &str) -> bool {
    text.parse::<u16>().is_ok()
}

/// Returns whether `word` is a MAC address, or a DHCP client's ID.
pub(super) fn is_mac(word: &str) -> bool {
    word.len() >= 17 && word.chars().all(|c| c.is_ascii_hexdigit() || ":-".contains(c))
}

pub(super) fn is_ip(word: &str) -> bool {
    word.parse::<IpAddr>().is_ok()
}

/// Returns whether `word` is meant as an IPv4 address, as `10.0.0.256` and `192.168.1.x` are.
pub(super) fn resembles_ip(word: &str) -> bool {
    word.matches('.').count() == 3 && word.chars().all(|c| "0123456789.:/-xyzXYZ".contains(c))
}

pub(super) fn is_host_placeholder(text: &str) -> bool {
    is_one_of(PLACEHOLDERS, trim_markup(text))
}

pub(super) fn is_host_name(text: &str) -> bool {
    has_letter(text) && is_host(&host_to_ascii(text)) && !is_host_placeholder(text)
}

pub(super) fn is_domain(word: &str) -> bool {
    let (_, top_level) = word.rsplit_once('.').unwrap_or_default();
    top_level.len() > 1 && top_level.starts_with(char::is_alphabetic) && is_host_name(word)
}

/// Returns whether `host` is more than a host, because it has a port or a scheme.
pub(super) fn has_port(host: &str) -> bool {
    host.contains(':') && !is_ip(host)
}

pub(super) fn is_address(text: &str) -> bool {
    find_address(text).is_some()
}

/// Returns the first IP address, `HOST:PORT` or URL in `text`. A prefix length such as `/24` is
/// dropped from an IP address.
pub(super) fn find_address(text: &str) -> Option<&str> {
    for word in text.split_whitespace().filter(|word| word.contains(['.', ':'])) {
        let url = strip_brackets(word);
        let word = url.trim_matches(|c| ",`*".contains(c) || QUOTES.contains(&c));

        // Accept an IP address only if it refers to a single host. Skip networks (`10.0.0.0/24`)
        // and several hosts (`10.0.0.1/.2`), but not an address with a netmask.
        let (ip, suffix) = word.split_once('/').unwrap_or((word, ""));
        let is_network = !suffix.is_empty() && ip.ends_with(".0");
        let has_several = suffix.contains('.') && !suffix.starts_with("255.");
        if !is_network && !has_several && is_ip(ip) {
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
