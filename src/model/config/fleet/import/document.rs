//! Finds the entries in a JSON or YAML document.
//!
//! Two structures are understood, at any depth: lists under the key `targets`, as Prometheus writes
//! them, and lists of objects that have a name and a host. An object is a row whose keys are the
//! columns. Every key that leads to neither is reported as ignored, and a document without any
//! entry is refused.

use super::notes::{SKIPPED, UNUSED, USED};
use super::words::{has_digit, is_address, is_domain, is_one_of};
use super::yaml::{self, Node, split_key, strip_comment, strip_dash};
use super::{Cell, Duration, NO_HOST, Notes, Role, Row, SkipReason, Surroundings, Table};
use crate::base::units::parse_seconds;
use crate::model::{INTERVAL_MAX, INTERVAL_MIN};

const EXPECTED: &str = "expected a list of objects that each have a name and a host or URL, or Prometheus's \"targets\"";

/// Returns whether `text` is JSON or YAML, rather than a table or lines such as `nas: h:445`.
pub(super) fn is_document(text: &str) -> bool {
    let lines = text.lines().map(strip_comment).filter(|line| !matches!(line.trim(), "" | "---"));
    let lines: Vec<&str> = lines.collect();
    let start: String = lines.iter().flat_map(|line| line.split_whitespace()).take(2).collect();
    if ["{", "[{", "[\"", "[]", "-{"].iter().any(|opening| start.starts_with(opening)) {
        return true;
    }

    // Look for a key that is indented or in an item. Lines such as `- nas: h:445` look like that
    // too, so there must also be a key that is not a target's name.
    let indent = |line: &str| line.len() - line.trim_start().len();
    let mut is_nested = false;
    let mut has_setting = false;
    for line in &lines {
        let item = strip_dash(line.trim());
        let Some((key, value)) = split_key(item.unwrap_or(line.trim())) else { continue };
        if key == "targets" && (value.is_empty() || value.starts_with('[')) {
            return true;
        }
        if key.chars().all(|char| char.is_alphanumeric() || "_-.".contains(char)) {
            let is_target = is_address(value) || has_digit(value);
            is_nested |= item.is_some() || indent(line) > indent(lines[0]);
            has_setting |=
                !value.is_empty() && (is_host_key(&key) || key == "ansible_host" || !is_target);
        }
    }
    is_nested && has_setting
}

/// Returns the documents in a JSON or YAML text.
///
/// # Errors
///
/// Fails if the text is invalid.
pub(super) fn parse(text: &str) -> Result<Vec<Node>, String> {
    let mut documents = yaml::parse(text).map_err(|line| {
        format!("the list looks like JSON or YAML, but line {line} is not valid")
    })?;
    let lacks_entries = |it| find_entries("", it, is_entry_list, &mut Notes::default()).is_none();
    if text.contains("ansible_") && documents.iter().all(lacks_entries) {
        documents.iter_mut().for_each(list_inventory_hosts);
    }
    Ok(documents)
}

/// Returns a table with a row for each entry.
///
/// # Errors
///
/// Fails if the structure is not understood.
pub(super) fn split(documents: &[Node]) -> Result<(Vec<Table<'_>>, Notes), String> {
    let mut entries = Vec::new();
    let mut notes = Notes::default();
    for document in documents {
        if has_key(document, |key| key == "apiVersion") {
            return Err(format!("a Kubernetes manifest can't be imported: {EXPECTED}"));
        }
        // In a Prometheus configuration, the other objects with a URL are not what it monitors.
        let kinds = [|key: &str, _: &[Node]| key == "targets", is_entry_list, is_host_list];
        let found = kinds.into_iter().find_map(|it| find_entries("", document, it, &mut notes));
        let found = found.or_else(|| is_named_host(document).then(|| vec![document]));
        entries.extend(found.unwrap_or_default());
    }
    if entries.is_empty() {
        return Err(format!("the structure of this JSON or YAML is not understood: {EXPECTED}"));
    }
    let rows = (1..).zip(entries).map(|(number, entry)| to_row(number, entry, &mut notes));
    Ok((vec![rows.collect()], notes))
}

/// Returns the interval that an entry gives for its address.
pub(super) fn interval(row: &Row) -> Option<Duration> {
    let Row::Cells(cells) = row else { return None };
    parse_interval(cells.iter().find(|cell| cell.role == Role::Interval)?.text)
}

fn parse_interval(seconds: &str) -> Option<Duration> {
    parse_seconds(seconds).filter(|it| (INTERVAL_MIN..=INTERVAL_MAX).contains(it))
}

/// Turns the `hosts` of an Ansible inventory, whose keys are their names, into lists of objects.
fn list_inventory_hosts(node: &mut Node) {
    let to_entry = |(name, variables): &(String, Node)| {
        let host = text_at(variables, &["ansible_host"]).unwrap_or(name);
        let members = [("name", name.as_str()), ("host", host)];
        Node::Map(members.map(|(key, text)| (key.into(), Node::Text(text.into()))).into())
    };
    let Node::Map(members) = node else { return };
    for (key, it) in members {
        match it {
            Node::Map(all) if key == "hosts" => {
                *it = Node::List(all.iter().map(to_entry).collect())
            }
            _ => list_inventory_hosts(it),
        }
    }
}

/// Returns the items of the lists within `node` for which `is_wanted` holds, or `None` if there is
/// no such list. `key` leads to `node`. Notes the keys beside those lists.
fn find_entries<'n>(
    key: &'n str,
    node: &'n Node,
    is_wanted: fn(&str, &[Node]) -> bool,
    notes: &mut Notes,
) -> Option<Vec<&'n Node>> {
    let children: Vec<(&str, &Node)> = match node {
        Node::List(items) if is_wanted(key, items) => return Some(items.iter().collect()),
        Node::List(items) => items.iter().map(|item| (key, item)).collect(),
        Node::Map(members) => members.iter().map(|(key, value)| (key.as_str(), value)).collect(),
        Node::Text(_) | Node::Opaque => return None,
    };
    let results: Vec<_> =
        children.iter().map(|(key, child)| find_entries(key, child, is_wanted, notes)).collect();
    // The keys of several lists tell them apart, as the names of customers do, and are not used.
    let lists = results.iter().flatten().count();
    for (&(child, _), found) in children.iter().zip(&results) {
        if child != key && (lists > 1 || (lists == 1 && found.is_none())) {
            notes.add(UNUSED, child);
        }
    }
    (lists > 0).then(|| results.into_iter().flatten().flatten().collect())
}

/// Returns a row with the members of `entry` whose keys are known. The others may hold secrets.
fn to_row<'n>(number: usize, entry: &'n Node, notes: &mut Notes) -> Row<'n> {
    let members = match entry {
        Node::Map(members) => &members[..],
        Node::Text(text) if text.contains(' ') => return Row::Line(text, Surroundings::Lines),
        Node::Text(text) if !text.is_empty() => {
            return Row::Cells(vec![Cell::in_column("address", text)]);
        }
        _ => &[],
    };
    let nested_port = text_at(entry, &["tcp", "port"]);
    let mut cells = Vec::new();
    for (key, value) in members {
        let cell = Cell::in_column(key, text_at(value, &[]).unwrap_or_default());
        let is_known = cell.role <= Role::Status || cell.role.is_other_host() || cell.may_name;
        match (value, nested_port) {
            // A form's placeholder, such as `https://`, is no value.
            (Node::Text(_), _) if cell.text.is_empty() || cell.text.ends_with("://") => {}
            (Node::Text(_), _) if is_known => cells.push(cell),
            (_, Some(port)) if key == "tcp" => cells.push(Cell::in_column("port", port)),
            // Only the format with a `tcp` object is known to count seconds.
            (_, Some(_)) if key == "interval" && parse_interval(cell.text).is_some() => {
                cells.push(Cell { role: Role::Interval, ..cell });
                notes.add(USED, key);
            }
            _ => notes.add(SKIPPED, key),
        }
    }

    let reason = if cells.iter().any(|cell| cell.role == Role::Type && cell.text == "dns") {
        "is a DNS query, which is written as dns://SERVER/NAME"
    } else if cells.is_empty() {
        NO_HOST
    } else {
        return Row::Cells(cells);
    };
    let address = cells.iter().find(|cell| cell.role.is_address());
    let label = address.map_or(format!("entry {number}"), |cell| cell.text.to_string());
    Row::Refused(label, SkipReason::Unsupported(reason))
}

/// Returns the scalar to which the `keys` lead from `node`.
fn text_at<'n>(node: &'n Node, keys: &[&str]) -> Option<&'n str> {
    match (node, keys) {
        (Node::Text(text), []) => Some(text),
        (Node::Map(all), [key, rest @ ..]) => text_at(&all.iter().find(|it| it.0 == *key)?.1, rest),
        _ => None,
    }
}

/// Returns whether `key` plainly announces a host, and can't be a target's name, as `server` can.
fn is_host_key(key: &str) -> bool {
    matches!(Role::of(key), Role::Ip | Role::Address | Role::HostName | Role::Url) || key == "host"
}

/// Returns whether `node` is an object with a scalar under a key for which `is_wanted` holds.
fn has_key(node: &Node, is_wanted: fn(&str) -> bool) -> bool {
    let Node::Map(members) = node else { return false };
    members.iter().any(|(key, value)| matches!(value, Node::Text(_)) && is_wanted(key))
}

fn is_named_host(node: &Node) -> bool {
    has_key(node, |key| Role::of(key) == Role::Name)
        && has_key(node, |key| Role::of(key).is_address() || Role::of(key).is_other_host())
}

/// Returns whether `items` are the entries of a document. They need no names at its top level.
fn is_entry_list(key: &str, items: &[Node]) -> bool {
    let has_address = |item: &Node| match item {
        Node::Text(text) => is_address(text) || is_domain(text),
        _ => has_key(item, |key| Role::of(key).is_address()),
    };
    items.iter().any(|item| is_named_host(item) || (key.is_empty() && has_address(item)))
}

/// Returns whether `items` are entries without names, under a key such as `servers`.
fn is_host_list(key: &str, items: &[Node]) -> bool {
    is_one_of("servers hosts devices", key) && is_entry_list("", items)
}
