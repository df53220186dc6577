//! Finds the name, the host and the ports in a line that has no headings.

use std::net::{IpAddr, Ipv4Addr};

use super::heading::is_login;
use super::ports::{find_protocol, is_port_list, resembles_port};
use super::text::{detect_separator, split_cells};
use super::words::{
    find_address, has_digit, has_letter, has_port, is_address, is_digit, is_domain, is_host_name,
    is_ip, is_mac, is_number, is_one_of, resembles_ip, strip_bullet, trim_markup,
};
use super::{Cell, Exchange, Origin, Role, Service};
use crate::base::text::QUOTES;
use crate::base::units::has_leading_zeros;
use crate::model::cron::Cron;

const CELL_SEPARATORS: [char; 3] = [',', ';', '|'];
/// The characters that end a name.
const NAME_ENDS: [char; 5] = [',', ';', '|', '\t', '='];
/// The marks that also end a name, in a line that has no cells.
const MARKS: [&str; 8] = [" - ", " – ", " — ", ": ", " IN A ", " (", "  ", "#"];
/// Common names of accounts, and common passwords without their final digits.
const ACCOUNTS: &str =
    "admin administrator cisco ec2-user netadmin root sysadmin ubnt user username";
const PASSWORDS: &str = "changeme p@ssw0rd pass passwd password pw pwd secret senha";
/// Maximum number of words in a name. A longer text is probably a sentence.
const NAME_WORDS_MAX: usize = 6;
/// The words that announce an address in a configuration file, and so are no names.
pub(super) const KEYS: &str =
    "addr address fixed-address host_name hostname inet ip ip_address ipaddr ipaddress url";
/// The words that follow the address, in place of a name, in the output of `ip neigh` and `arp`.
const NEIGHBOR_WORDS: &str = "at dev dynamic ether lladdr static";

/// Parses a line such as `NAME=heartbeat:0,30 2 * * 1-5`, whose spaces, commas and asterisks would
/// otherwise be taken for separators and markup. Returns `None` if the line has no cron schedule.
pub(super) fn parse_cron(line: &str) -> Option<Service> {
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

/// Returns the cells of a line that has one of the forms of a check.
pub(super) fn to_cells(line: &str, origin: Origin) -> Option<Vec<Cell<'_>>> {
    match detect_separator(line) {
        ' ' if origin == Origin::Import && is_labelled_url(line.trim()) => {
            infer_roles(&line.split(CELL_SEPARATORS).collect::<Vec<_>>(), origin)
        }
        ' ' => parse_free_form(line),
        separator => infer_roles(&split_cells(line, separator), origin),
    }
}

/// Returns whether `line` is a URL with further cells, as `https://h/;shop` is. The separators in
/// `https://h/a;id=1` and `https://h/a,b` belong to the URL.
fn is_labelled_url(line: &str) -> bool {
    let Some(end) = line.find(CELL_SEPARATORS) else { return false };
    let (url, rest) = line.split_at(end);
    let is_in_path = url.matches('/').count() > 2 && !url.ends_with(['/', ' ']);
    let may_continue_path = rest.contains(['=', '/'])
        || (rest.starts_with(',')
            && !rest[1..].starts_with(|c: char| c == ' ' || c.is_uppercase()));
    url.contains("://")
        && !url.trim().contains([' ', '=', '?'])
        && !(is_in_path && may_continue_path)
}

/// Reduces `HOST,USER,PASSWORD…` to its host and ports, so that no part of a login becomes a name.
/// Returns `None` if the line has no login.
pub(super) fn without_login(line: &str) -> Option<String> {
    let separator = detect_separator(line);
    let cells = split_cells(line, separator);
    let [host, user, password] = cells.first_chunk()?.map(trim_markup);
    // Between spaces, two plain words are more likely a name such as `cisco switch`.
    let is_phrase = separator == ' ' && !has_digit(password) && password != user;
    let is_other = is_phrase
        || password.is_empty()
        || is_port_list(password)
        || is_domain(password)
        || is_address(password);
    let is_login = (ACCOUNTS.split(' ').any(|it| it == user) && !is_other)
        || (is_one_of(PASSWORDS, password.trim_end_matches(is_digit)) && !is_port_list(user));
    let ports = cells[3..].iter().find(|it| is_port_list(trim_markup(it))).unwrap_or(&"");
    (is_login && (find_address(host) == Some(host) || is_domain(host)))
        .then(|| format!("{host}|{ports}"))
}

/// Infers the roles of a row's cells from their content. Returns `None` if it finds no host.
///
/// The host is the first cell that contains an address. If there is none, it is the cell just
/// before the first list of ports. The name is in front of the host or right behind it, except in a
/// fleet file, whose targets must keep the names that they have always had.
fn infer_roles<'a>(texts: &[&'a str], origin: Origin) -> Option<Vec<Cell<'a>>> {
    let find_ports = |start| (start..texts.len()).find(|at| is_port_list(trim_markup(texts[*at])));
    let address_index = texts.iter().position(|text| is_address(text));
    let address_index =
        address_index.or_else(|| texts.iter().position(|it| has_leading_zeros(trim_markup(it))));
    let host = address_index.or_else(|| Some(find_ports(1)? - 1))?;
    // A low number that doesn't follow the host is rather a count, or a switch's socket.
    let port = find_ports(host + 1).filter(|at| {
        origin != Origin::Import
            || *at == host + 1
            || texts.iter().any(|text| find_protocol(text).is_some())
            || !matches!(texts[*at].trim().parse(), Ok(0..20))
    });
    let cells = texts.iter().enumerate().map(|(index, text)| {
        let is_host = index == host || is_address(text);
        let role = if is_host { Role::Address } else { Role::Unknown };
        let may_name =
            origin == Origin::FleetFile || (index <= host + 1 && !is_mac(trim_markup(text)));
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

    if let Some(end) = line.find(" (http").filter(|_| line.starts_with('[')) {
        return line.split_at(end);
    }

    let (first_word, rest) = split_first_word(line);
    let (second_word, _) = split_first_word(rest);
    let starts_with_host = is_port_list(second_word) || !line.contains(' ');
    if starts_with_host { ("", line) } else { (first_word, rest) }
}

pub(super) fn split_words(text: &str) -> Vec<&str> {
    text.split(|c| ",;|=#()".contains(c)).flat_map(str::split_whitespace).map(trim_markup).collect()
}

fn split_first_word(text: &str) -> (&str, &str) {
    text.trim().split_once(char::is_whitespace).unwrap_or((text.trim(), ""))
}

/// Returns whether a line that is no check was meant as one, as `nas,10.0.0.7,44x`,
/// `10.0.0.7 445 nas` and `nas 10.0.0.7 port 445` are.
pub(super) fn has_faulty_port(line: &str) -> bool {
    let (first, rest) = split_first_word(line);
    let cells = to_cells(line, Origin::Import).unwrap_or_default();
    cells.iter().any(|cell| cell.role == Role::Port && resembles_port(cell.text))
        || ((is_ip(first) || is_domain(first))
            && split_first_word(rest).0.split(',').all(is_number))
        || split_words(line)
            .array_windows()
            .any(|[label, value]| is_number(value) && Role::of(label) == Role::Port)
}

/// Returns the hosts in a line without a port, each after its name, which may be empty.
///
/// With no port to go by, the line is read more freely: it is a host with a name in front of it or
/// behind it, as in hosts files and dnsmasq's leases. Returns `None` if it is a sentence, or if its
/// address has a port after all.
pub(super) fn to_hosts(line: &str) -> Option<Vec<(String, String)>> {
    let line = line.trim_start_matches("dhcp-host=");
    let mut text = line.replace(" # ", "\t");
    // A cell is one name, whatever it contains.
    let has_cells =
        line.split(CELL_SEPARATORS).map(trim_markup).any(|it| is_ip(it) || is_domain(it));
    if !has_cells {
        text = MARKS.iter().fold(text, |text, mark| text.replace(mark, "\t"));
    }
    if line.split_once(':').is_some_and(|(_, host)| host.parse::<Ipv4Addr>().is_ok()) {
        text = text.replacen(':', "\t", 1);
    }
    let words = split_words(&text);
    if words.len() > 1 && (words.iter().all(|it| is_ip(it)) || words.iter().all(|it| is_domain(it)))
    {
        return Some(words.iter().map(|word| (String::new(), word.to_string())).collect());
    }

    let mut host =
        find_host(&words, line).filter(|host| !has_port(find_address(host).unwrap_or(host)))?;
    let (before, after) = text.split_once(host)?;
    let is_neighbor = words
        .iter()
        .any(|word| is_mac(word) || is_one_of("failed incomplete <incomplete> ifscope", word));
    let name_before = before.split(NAME_ENDS).find_map(to_name);
    let name_behind = after
        .trim_start()
        .split(NAME_ENDS)
        .filter(|field| !is_mac(field))
        .take(2)
        .find_map(to_name)
        .filter(|name| !(is_neighbor && is_one_of(NEIGHBOR_WORDS, name[0])));
    let is_in_sentence =
        before.ends_with(' ') && after.starts_with(' ') && !has_cells && !line.contains('(');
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
    // Such a line is from a table with a device in each column.
    let is_transposed = is_one_of(KEYS, words[0]) && detect_separator(line) != ' ';
    if is_prose || is_transposed || (name.len() > NAME_WORDS_MAX && !has_cells) {
        return None;
    }
    Some(vec![(name.join(" "), host.to_string())])
}

/// Picks the host among the `words` of `line`. An IP address comes first, even an invalid one.
fn find_host<'a>(words: &[&'a str], line: &str) -> Option<&'a str> {
    // A single word could be anything, unless it follows `NAME=` or is numbered like `web01`.
    let is_short_name = |index| match words {
        [word] => has_digit(word) || line.starts_with('='),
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

/// Returns the words of `field` that belong in a name, or `None` if they are no name.
fn to_name(field: &str) -> Option<Vec<&str>> {
    // An unmatched parenthesis encloses the host or a remark.
    let is_matched = field.contains('(') && field.contains(')');
    let field = field.split(|c| "()".contains(c) && !is_matched).find(|it| has_letter(it))?;
    let mut words: Vec<&str> = field.split_whitespace().collect();
    words.retain(|word| {
        !is_mac(word) && !word.starts_with("set:") && !matches!(*word, "*" | "infinite")
    });
    let name = words.concat();
    (has_letter(&name) && !is_one_of(KEYS, &name)).then_some(words)
}
