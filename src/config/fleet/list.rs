//! Lists of services as people and programs write them: lines, rows of a spreadsheet, tables in Markdown or ASCII, the
//! targets of Prometheus. Each line is cut into cells. The titles of their columns tell what they mean, or else what they
//! hold, in whatever order they stand.

use std::net::IpAddr;
use std::slice::from_ref;
use std::str::FromStr;

use super::FleetTarget;
use super::written::{EXPECTED, address, name_of, on};
use crate::config::script::Exchange;
use crate::model::Name;
use crate::text::QUOTES;
use crate::units::{HostPort, dns_name, is_host};

/// Parts of titles, between commas. A space is the end of a word.
const HOSTS: &str =
    " ip,addr,adress,direcci,indirizz,endpoint, url , uri ,host,server,fqdn,domain,computer";
const PORTS: &str = " port,remoteport , tcp ,puerto,порт,端口,ポート";
const NAMES: &str = " name , nom , nombre , nome ";
const OTHERS: &str = " service, dienst,proto, target , label ,descri,bezeichn";
/// Of who connects, not to whom.
const SOURCES: &str = "source, src ,quelle,client";
/// Of a port behind another one, and of how a row is.
const INSIDE: &str = " intern, container";
const STATES: &str = " status , state , action , aktion ";
/// What a firewall's table says of a port that nobody reaches.
const BLOCKED: [&str; 6] = ["block", "blocked", "deny", "reject", "drop", "closed"];
/// What may stand in the place of a host, and is none.
const NO_HOSTS: [&str; 8] = ["all", "any", "none", "tbd", "dhcp", "total", "sum", "summe"];
/// Ports of services that only speak UDP, such as NTP, SNMP and WireGuard.
const UDP_PORTS: [&str; 9] = ["67", "69", "123", "137", "161", "162", "500", "4500", "51820"];

/// What a list says of a service.
#[derive(Debug)]
pub struct Service {
    /// As it was written.
    pub text: String,
    /// What it may be called, the best first. Any text.
    pub names: Vec<String>,
    /// Whether the first name was given to this one target.
    pub is_named: bool,
    pub group: Option<Name>,
    pub found: Result<(HostPort, Exchange), Lack>,
}

/// Why a row is no target.
#[derive(Debug, Clone)]
pub enum Lack {
    /// It says itself that nothing can be watched: "is UDP".
    Other(&'static str),
    /// It can't be read: what was expected.
    Unclear(String),
}

/// A port as written, and what its protocol says of it: nothing if it is TCP.
type WrittenPort<'a> = (&'a str, Option<&'static str>);

/// What a row has in a column, and the title of that: in lower case, with a space around each word.
struct TitledCell<'a> {
    title: String,
    text: &'a str,
}

impl<'a> TitledCell<'a> {
    fn new(title: &str, text: &'a str) -> TitledCell<'a> {
        let title = title.to_lowercase().replace(|c: char| !c.is_alphanumeric(), " ");
        TitledCell { title: format!(" {title} "), text: bare(text) }
    }

    fn is_about(&self, words: &str) -> bool {
        words.split(',').any(|word| self.title.contains(word))
    }
}

impl FromStr for FleetTarget {
    type Err = String;

    /// Reads a line of a list with one target. Its name has to be valid; without one, the address names it.
    fn from_str(text: &str) -> Result<FleetTarget, String> {
        let Ok([Service { names, found, .. }]) = <[Service; 1]>::try_from(row(text, "")) else {
            return Err("expected one target, not several".to_string());
        };
        let (address, exchange) = found.map_err(|lack| match lack {
            Lack::Other(reason) => format!("it {reason}"),
            Lack::Unclear(expected) => expected,
        })?;
        let name = names.first().cloned().unwrap_or_else(|| name_of(&address)).parse()?;
        Ok(FleetTarget { exchange, ..FleetTarget::new(name, address) })
    }
}

/// The services of a list.
pub fn rows(list: &str) -> Vec<Service> {
    // Links in Markdown, and breaks in its cells.
    let list = list.replace("](", " (").replace("<br>", " ");
    let text = lines(&list).join("\n");
    let (targets, objects) = (prometheus_targets(&text), objects(&text));
    if !objects.is_empty() {
        return objects;
    }
    if !targets.is_empty() {
        let cells = targets.into_iter().map(|text| TitledCell::new("host", text));
        return cells.flat_map(|cell| services(from_ref(&cell), cell.text)).collect();
    }
    let lines = lines(&text);
    let has_table = lines.iter().any(|line| is_heading(line));
    let (mut rows, mut heading, mut above) = (Vec::new(), "", String::new());
    for line in lines.into_iter().filter(|line| !is_rule(line)) {
        if is_heading(line) {
            (heading, above) = (line, String::new());
            continue;
        }
        heading = if line.contains(separator(heading)) { heading } else { "" };
        above = completed(line, &above, heading);
        let found = row(&above, heading);
        let is_clear = found.iter().all(|row| !matches!(row.found, Err(Lack::Unclear(_))));
        // Around a table there may be text, and above it titles in another language.
        let is_text = has_table || rows.is_empty() && separator(line) != ' ' && !has_digit(line);
        if is_clear || !is_text || !heading.is_empty() {
            rows.extend(found);
        }
    }
    rows
}

/// A row that belongs to the one `above`, with the host of that: its first cell is empty, as merged ones are, or has
/// a bullet.
fn completed(line: &str, above: &str, heading: &str) -> String {
    let cut = separator(heading);
    let [titles, mut own, above] = [heading, line, above].map(|of| cells(of, cut, usize::MAX));
    let first = titles.iter().zip(&own).find(|(title, _)| !bare(title).is_empty());
    let goes_on =
        first.is_some_and(|(_, text)| bare(text).chars().next().is_none_or(|c| "-↳└".contains(c)));
    if !goes_on || own.iter().any(|text| place(text).is_some() || is_no_host(text)) {
        return line.to_string();
    }
    for ((own, above), title) in own.iter_mut().zip(above).zip(titles) {
        if bare(own).is_empty() && TitledCell::new(title, "").is_about(HOSTS) {
            *own = above;
        }
    }
    own.join(&cut.to_string())
}

fn is_no_host(text: &str) -> bool {
    NO_HOSTS.contains(&&*bare(text).to_lowercase())
}

/// Lines without remarks. In a spreadsheet, a cell may have several lines.
fn lines(list: &str) -> Vec<&str> {
    let has_pairs = list.matches('"').count() % 2 == 0;
    let lines = if has_pairs { cells(list, '\n', usize::MAX) } else { list.split('\n').collect() };
    lines.into_iter().map(without_remark).collect()
}

/// A line without its remark. A `#` before a number or in a cell of its own is none.
fn without_remark(line: &str) -> &str {
    let is_remark = |(at, _): &(usize, &str)| {
        let after = line[at + 1..].trim_start_matches(' ');
        let is_cell = after.starts_with(|c: char| c.is_ascii_digit() || ",;\t|".contains(c));
        !is_cell && !line[..*at].ends_with(|c: char| !c.is_whitespace())
    };
    line.match_indices('#').find(is_remark).map_or(line, |(at, _)| &line[..at])
}

/// The targets in a configuration of Prometheus, or in a file that it reads, as JSON or YAML.
fn prometheus_targets(text: &str) -> Vec<&str> {
    let lists = text.split("targets").filter_map(|after| {
        let list = after.trim_start_matches('"').strip_prefix(':')?.trim_start();
        Some(list.strip_prefix('[').unwrap_or(list))
    });
    let words = lists.flat_map(|list| {
        let words = list.split([',', ' ', '\n']).filter(|word| !["", "-"].contains(word));
        words.take_while(|word| !word.contains('{') && !word.ends_with(':'))
    });
    words.map(|word| word.trim_end_matches([']', '}'])).filter(|word| !word.is_empty()).collect()
}

/// The services of JSON or YAML whose objects have a name and a host: the keys are titles.
fn objects(text: &str) -> Vec<Service> {
    let start = if text.trim_start().starts_with(['{', '[']) { "{" } else { "- " };
    let object = |text: &str| {
        let members = text.split([',', '\n', '}']).filter_map(|member| member.split_once(':'));
        let cells: Vec<TitledCell> =
            members.map(|(key, value)| TitledCell::new(key, value)).collect();
        let has = |words| cells.iter().any(|cell| cell.is_about(words));
        if has(NAMES) && has(HOSTS) { services(&cells, text) } else { Vec::new() }
    };
    text.split(start).skip(1).flat_map(object).collect()
}

/// Whether a line has the titles of a table. Between single spaces, it might be a sentence.
fn is_heading(line: &str) -> bool {
    let cells = cells(line, separator(line), usize::MAX);
    if cells.iter().any(|cell| place(cell).is_some() || is_ports(bare(cell))) {
        return false;
    }
    let titles = [HOSTS, PORTS, NAMES, OTHERS].join(",");
    let known = cells.iter().filter(|cell| TitledCell::new(cell, "").is_about(&titles)).count();
    let is_table = separator(line) != ' ' || line.contains("  ") || known == cells.len();
    is_table && known > 1
}

/// Whether a line only separates others: it is empty, has empty cells, a rule, or `sep=;`.
fn is_rule(line: &str) -> bool {
    let line = line.strip_prefix("sep=").unwrap_or(line);
    line.chars().all(|c| c.is_whitespace() || ",;|-:=+".contains(c))
}

/// What separates the cells of a line.
fn separator(line: &str) -> char {
    // They may stand in a URL, too.
    let url = line.find("://").filter(|_| line.starts_with(|c: char| c.is_ascii_alphabetic()));
    let before_url = line[..url.unwrap_or(line.len())].trim_matches([' ', '\t', '\u{200b}']);
    // What is copied may end with one.
    let before_url = before_url.strip_suffix([',', ';']).unwrap_or(before_url);
    let is_there = |cut: &char| cells(before_url, *cut, 2).len() > 1;
    ['|', ';', '\t', ','].into_iter().find(is_there).unwrap_or(' ')
}

/// At most so many cells of a line. Separators within quotes are text.
fn cells(line: &str, cut: char, most: usize) -> Vec<&str> {
    let mut is_quoted = false;
    let is_end = |c: char| {
        is_quoted ^= c == '"';
        c == cut && !is_quoted
    };
    match cut {
        ' ' if line.contains("  ") => line.split("  ").filter(|cell| !cell.is_empty()).collect(),
        ' ' => line.split_whitespace().collect(),
        _ => line.splitn(most, is_end).collect(),
    }
}

/// What a line says, by the titles in `heading`, if that has some.
fn row(line: &str, heading: &str) -> Vec<Service> {
    let words: Vec<&str> = line.split_whitespace().collect();
    if words.len() > 1 && words.iter().all(|word| word.contains(':') && !word.ends_with(':')) {
        return words.into_iter().flat_map(|word| row(word, "")).collect();
    }
    let cut = separator(if heading.is_empty() { line } else { heading });
    let titles = cells(heading, cut, usize::MAX);
    // What is too much belongs to the last column.
    let texts = cells(line, cut, if heading.is_empty() { usize::MAX } else { titles.len() });
    let (titles, texts) = match heading {
        "" if cut == ' ' => free(line),
        _ if titles.len() < texts.len() => (guessed(&texts), texts),
        _ => (titles, texts),
    };
    let cells = titles.iter().zip(texts).map(|(title, text)| TitledCell::new(title, text));
    services(&cells.collect::<Vec<_>>(), line)
}

/// Titles for cells without, by what they hold.
fn guessed(texts: &[&str]) -> Vec<&'static str> {
    let port_after = |at: usize| (at..texts.len()).find(|at| is_ports(bare(texts[*at])));
    let place = texts.iter().position(|text| place(text).is_some());
    let Some(host) = place.or_else(|| Some(port_after(1)? - 1)) else { return Vec::new() };
    let mut titles = vec![""; texts.len()];
    titles[host] = "host";
    port_after(host + 1).into_iter().for_each(|port| titles[port] = "port");
    titles
}

/// The same for a line without separators: `NAME HOST:PORT`, `HOST PORTS`, `NAME=HOST PORTS` or `NAME: URL`.
fn free(line: &str) -> (Vec<&str>, Vec<&str>) {
    let line = without_bullet(line.trim());
    let named = line.split_once('=').or_else(|| line.split_once(": "));
    let (name, rest) = match named.filter(|(name, _)| !name.contains(':')) {
        Some(named) => named,
        None if is_ports(first(first(line).1).0) || !line.contains(' ') => ("", line),
        None => first(line),
    };
    let has_more = rest.split(", ").skip(1).any(|part| place(part).is_some());
    let (host, ports) = if has_more { (rest, "") } else { first(rest) };
    let ports = ports.split('(').next().unwrap_or_default().trim();
    let is_alone = ports.is_empty() || lack(ports).is_some();
    let is_read = is_ports(ports) || is_alone && place(host).is_some();
    let cells = (vec!["name", "host", "port"], vec![name, host, ports]);
    if is_read { cells } else { Default::default() }
}

/// A text without what spreadsheets and Markdown put around it.
fn bare(text: &str) -> &str {
    text.trim_matches(|c| " \t`*".contains(c) || QUOTES.contains(&c))
}

/// The first word, and the rest.
fn first(text: &str) -> (&str, &str) {
    text.trim().split_once(char::is_whitespace).unwrap_or((text.trim(), ""))
}

/// A line of a list without the bullet or the number in front of it.
fn without_bullet(line: &str) -> &str {
    let (first, rest) = line.split_once(' ').unwrap_or(("", line));
    let number = first.trim_end_matches(['.', ')']);
    let is_number = number != first && number.bytes().all(|b| b.is_ascii_digit());
    let is_bullet = ["-", "*", "•", "–", ">"].contains(&first);
    if is_bullet || is_number { rest.trim_start() } else { line }
}

/// Whether a cell has ports and nothing else: `443`, `53/udp`, `80, 443`. They may be wrong.
fn is_ports(cell: &str) -> bool {
    let is_part = |part: &str| {
        let is_number = part.starts_with(|c: char| c.is_ascii_digit()) && !part.contains(':');
        is_number || ["", "open"].contains(&part) || lack(part).is_some()
    };
    has_digit(cell) && place(cell).is_none() && cell.split([' ', ',', '/', '&', '+']).all(is_part)
}

fn has_digit(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
}

/// The address in a text: a URL, `HOST:PORT`, or an IP address, also with the length of its network.
fn place(text: &str) -> Option<&str> {
    text.split_whitespace().find_map(|word| {
        let url = word.trim_matches(['(', ')', '<', '>', '`']);
        let word = url.trim_matches(|c| ",`*".contains(c) || QUOTES.contains(&c));
        let (ip, length) = word.split_once('/').unwrap_or((word, ""));
        // That of a whole network is no host's, and `10.0.0.1/.2` is that of several.
        let is_one = !length.starts_with('.') && (length.is_empty() || !ip.ends_with(".0"));
        let ip = Some(ip).filter(|ip| is_one && ip.parse::<IpAddr>().is_ok());
        let whole = word.parse::<HostPort>().ok().map(|_| word);
        ip.or(whole).or(url.contains("://").then_some(url))
    })
}

/// What a protocol says of a target: nothing if it is TCP.
fn lack(text: &str) -> Option<&'static str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '.');
    let words: Vec<String> = words.map(str::to_lowercase).collect();
    let known =
        [("tcp", ""), ("udp", "is UDP"), ("icmp", "is only pinged"), ("ping", "is only pinged")];
    known.into_iter().find(|(name, _)| words.iter().any(|word| word == name)).map(|(_, lack)| lack)
}

/// The services in a row, one for each host and port.
fn services(cells: &[TitledCell], line: &str) -> Vec<Service> {
    let has_ports = |cell: &&TitledCell| {
        cell.is_about(PORTS) && has_digit(cell.text) && place(cell.text).is_none()
    };
    let (columns, others): (Vec<&TitledCell>, Vec<&TitledCell>) = cells.iter().partition(has_ports);
    let at = host_cell(&others, !columns.is_empty());
    let names = names(&others, at.map(|cell| cell.text));
    // Longer texts are remarks.
    let short = others.iter().map(|cell| cell.text).filter(|text| text.split(' ').count() <= 3);
    let usual = lack(&short.collect::<Vec<_>>().join(" "));
    let is_blocked = others
        .iter()
        .any(|cell| cell.is_about(STATES) && BLOCKED.contains(&&*cell.text.to_lowercase()));
    let ports = port_cell(&columns, at).map_or(vec![("", usual)], |cell| ports(cell.text, usual));
    let mut all = Vec::new();
    for host in hosts(at) {
        for port in &ports {
            let found = match host {
                None if cells.is_empty() => Err(Lack::Unclear(expected(line))),
                None => Err(Lack::Other("has no host")),
                Some(_) if is_blocked => Err(Lack::Other("is blocked")),
                Some(host) => service_at(host, *port),
            };
            let text = host.filter(|_| matches!(found, Err(Lack::Other(_)))).unwrap_or(line).into();
            all.push(Service { text, names: names.clone(), is_named: false, group: None, found });
        }
    }
    all
}

fn service_at(host: &str, (port, lack): WrittenPort) -> Result<(HostPort, Exchange), Lack> {
    match lack {
        Some(lack) if !lack.is_empty() => Err(Lack::Other(lack)),
        None if UDP_PORTS.contains(&port) => Err(Lack::Other("is UDP")),
        _ if port.contains('-') => Err(Lack::Other("has a range of ports")),
        _ if !port.is_empty() => on(host, port).map_err(Lack::Unclear),
        _ if host.contains(':') => address(host).map_err(Lack::Unclear),
        _ => Err(Lack::Other("has no port")),
    }
}

/// Of several columns of ports, the one that goes with the host: `Internal port` with `Internal IP`. Else the first
/// that is reached from outside.
fn port_cell<'c, 'a>(
    columns: &[&'c TitledCell<'a>],
    host: Option<&TitledCell>,
) -> Option<&'c TitledCell<'a>> {
    let kind = host.and_then(|host| host.title.split_whitespace().next());
    columns.iter().copied().min_by_key(|cell| {
        let is_alike = cell.title.split_whitespace().next() == kind;
        (!is_alike, cell.is_about(SOURCES) || cell.is_about(INSIDE))
    })
}

fn expected(line: &str) -> String {
    let last = line.split_whitespace().next_back().filter(|last| last.contains(':'));
    last.and_then(|last| address(last).err()).unwrap_or_else(|| EXPECTED.to_string())
}

/// Which cell says where the service is. If there is a port, an address without one is meant, else one that has it.
fn host_cell<'c, 'a>(cells: &[&'c TitledCell<'a>], has_port: bool) -> Option<&'c TitledCell<'a>> {
    let cells = cells.iter().copied().filter(|cell| !cell.is_about(SOURCES));
    let places = cells.clone().filter_map(|cell| Some((cell, place(cell.text)?.parse::<IpAddr>())));
    let [ip, whole] = [true, false]
        .map(|is_ip| places.clone().find(|(_, ip)| ip.is_ok() == is_ip).map(|of| of.0));
    // An address may stand behind the name of its host.
    let named =
        cells.rev().filter(|cell| cell.is_about(HOSTS)).find(|TitledCell { text, .. }| {
            text.contains(char::is_alphabetic) && is_host(&dns_name(text)) && !is_no_host(text)
        });
    if has_port { ip.or(named).or(whole) } else { whole.or(ip).or(named) }
}

/// The hosts in that cell: addresses between commas, or a name. Without a cell, there is one that is not known.
fn hosts<'a>(cell: Option<&TitledCell<'a>>) -> Vec<Option<&'a str>> {
    let parts = cell.iter().flat_map(|cell| cell.text.split(", "));
    let places: Vec<Option<&str>> = parts.filter_map(place).map(Some).collect();
    if places.is_empty() { vec![cell.map(|cell| cell.text)] } else { places }
}

/// What the service may be called: first what a title calls a name. That of its host is one if it stands before others.
fn names(cells: &[&TitledCell], host: Option<&str>) -> Vec<String> {
    let label = |cell: &&TitledCell| {
        let words = cell.text.split_whitespace().filter(|word| place(word).is_none());
        let label = words.collect::<Vec<_>>().join(" ").trim_end_matches(['=', ':']).to_string();
        // A number or an address may be a name, too.
        let is_chosen = cell.is_about(NAMES);
        let label = if is_chosen && label.is_empty() { cell.text.to_string() } else { label };
        let is_name = label.contains(char::is_alphabetic) && lack(&label).is_none();
        (is_name || is_chosen && !label.is_empty()).then_some((!is_chosen, label))
    };
    let cells = cells.iter().filter(|cell| !cell.is_about(STATES));
    let mut labels: Vec<(bool, String)> = cells.filter_map(label).collect();
    labels.sort_by_key(|(is_other, _)| *is_other);
    let count = labels.len();
    let names = labels.into_iter().map(|(_, label)| label).enumerate();
    let names = names.filter(|(no, name)| Some(&**name) != host || *no == 0 && count > 1);
    names.map(|(_, name)| name).collect()
}

/// The ports in a cell, each with what its protocol says: `80, 443`, `53/udp`, `TCP 22 (ssh)`, `8080:80`.
fn ports<'a>(cell: &'a str, mut usual: Option<&'static str>) -> Vec<WrittenPort<'a>> {
    let mut ports = Vec::<WrittenPort>::new();
    let mut is_remark = false;
    for word in cell.split([' ', ',', '/', '&', '+', '\n']).map(bare) {
        // A remark in brackets may name a protocol, but no port.
        is_remark |= word.starts_with('(') && !ports.is_empty();
        // Behind a colon or an arrow stands the port inside.
        let outside = word.split("->").next().unwrap_or_default();
        let number = outside.split(':').find(|word| has_digit(word) && !word.ends_with(')'));
        let number = number.filter(|_| !is_remark);
        is_remark &= !word.ends_with(')');
        match (number, ports.last_mut()) {
            (Some(number), _) => ports.push((number, usual)),
            // A protocol stands behind its port, or else before others.
            (None, Some(last)) if last.1.is_none() => last.1 = lack(word),
            _ => usual = lack(word).or(usual),
        }
    }
    ports
}
