//! Finds the entries in a JSON or YAML document.
//!
//! Two structures are understood, at any depth: lists under the key `targets`, as Prometheus writes
//! them, and lists of objects that have a name and a host. An object is a row whose keys are the
//! columns. Every key that leads to neither is reported as ignored, and a document without any
//! entry is refused.

use super::super::target_address::protect_passwords;
use super::columns::{Columns, UNUSED};
use super::heading::{Role, heads_names};
use super::hosts::is_domain;
use super::yaml::{self, Node, split_key, strip_comment, strip_dash};
use super::{
    Cell, NO_HOST, Service, SkipReason, is_address, is_one_of, layout, parse_row, services_in_row,
};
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
            let is_target = is_address(value) || super::has_digit(value);
            is_nested |= item.is_some() || indent(line) > indent(lines[0]);
            has_setting |=
                !value.is_empty() && (is_host_key(&key) || key == "ansible_host" || !is_target);
        }
    }
    is_nested && has_setting
}

/// Returns the services in a JSON or YAML text.
///
/// # Errors
///
/// Fails if the text is invalid, or if its structure is not understood.
pub(super) fn parse_document(text: &str, columns: &mut Columns) -> Result<Vec<Service>, String> {
    let mut documents = yaml::parse(text).map_err(|line| {
        format!("the list looks like JSON or YAML, but line {line} is not valid")
    })?;
    let lacks_entries = |it| find_entries("", it, is_entry_list, &mut Vec::new()).is_none();
    if text.contains("ansible_") && documents.iter().all(lacks_entries) {
        documents.iter_mut().for_each(list_inventory_hosts);
    }
    let mut entries = Vec::new();
    let mut ignored = Vec::new();
    for document in &documents {
        if has_key(document, |key| key == "apiVersion") {
            return Err(format!("a Kubernetes manifest can't be imported: {EXPECTED}"));
        }
        // In a Prometheus configuration, the other objects with a URL are not what it monitors.
        let kinds = [|key: &str, _: &[Node]| key == "targets", is_entry_list, is_host_list];
        let found = kinds.into_iter().find_map(|it| find_entries("", document, it, &mut ignored));
        let found = found.or_else(|| is_named_host(document).then(|| vec![document]));
        entries.extend(found.unwrap_or_default());
    }
    if entries.is_empty() {
        return Err(format!("the structure of this JSON or YAML is not understood: {EXPECTED}"));
    }
    ignored.into_iter().for_each(|key| columns.note(UNUSED, key));

    let values: Vec<_> = entries.iter().map(|entry| known_values(entry, columns)).collect();
    let mut rows: Vec<Vec<Cell>> = values
        .iter()
        .map(|values| values.iter().map(|(key, text)| Cell::in_column(key, text)).collect())
        .collect();
    layout::settle_roles(&mut rows.iter_mut().collect::<Vec<_>>(), columns);

    let mut services = Vec::new();
    // Each entry gives at least one service, so that all are accounted for.
    for ((number, entry), cells) in (1..).zip(entries).zip(rows) {
        let found = match entry {
            Node::Text(text) if text.contains(' ') => parse_row(&protect_passwords(text), columns),
            _ => read_object(cells, format!("entry {number}"), columns),
        };
        let address = found.first().and_then(|service| service.endpoint.as_ref().ok());
        // Only the format with a `tcp` object is known to count seconds.
        let seconds = text_at(entry, &["tcp", "port"]).and(text_at(entry, &["interval"]));
        let interval =
            seconds.and_then(parse_seconds).filter(|it| (INTERVAL_MIN..=INTERVAL_MAX).contains(it));
        if let Some((interval, (address, _))) = interval.zip(address) {
            columns.intervals.insert(address.endpoint.clone(), interval);
            columns.record("interval", true);
        }
        services.extend(found);
    }
    Ok(services)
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
/// no such list. `key` leads to `node`. Adds the keys beside those lists to `ignored`.
fn find_entries<'n>(
    key: &'n str,
    node: &'n Node,
    is_wanted: fn(&str, &[Node]) -> bool,
    ignored: &mut Vec<&'n str>,
) -> Option<Vec<&'n Node>> {
    let children: Vec<(&str, &Node)> = match node {
        Node::List(items) if is_wanted(key, items) => return Some(items.iter().collect()),
        Node::List(items) => items.iter().map(|item| (key, item)).collect(),
        Node::Map(members) => members.iter().map(|(key, value)| (key.as_str(), value)).collect(),
        Node::Text(_) | Node::Opaque => return None,
    };
    let results: Vec<_> =
        children.iter().map(|(key, child)| find_entries(key, child, is_wanted, ignored)).collect();
    // The keys of several lists tell them apart, as the names of customers do, and are not used.
    let lists = results.iter().flatten().count();
    let keys = children.iter().zip(&results).filter(|(_, found)| found.is_none() || lists > 1);
    ignored.extend(keys.map(|(child, _)| child.0).filter(|child| lists > 0 && *child != key));
    (lists > 0).then(|| results.into_iter().flatten().flatten().collect())
}

/// Returns the members of `entry` whose keys are known. The others may hold secrets.
fn known_values<'n>(entry: &'n Node, columns: &mut Columns) -> Vec<(&'n str, String)> {
    let members = match entry {
        Node::Map(members) => members,
        Node::Text(text) if !text.is_empty() => return vec![("address", protect_passwords(text))],
        _ => return Vec::new(),
    };
    let mut values = Vec::new();
    for (key, value) in members {
        let role = Role::of(key);
        let is_known = role <= Role::Status || role.is_other_host() || heads_names(key, role);
        match (value, text_at(value, &["port"])) {
            // A form's placeholder, such as `https://`, is no value.
            (Node::Text(text), _) if text.is_empty() || text.ends_with("://") => {}
            (Node::Text(text), _) if is_known => values.push((&**key, protect_passwords(text))),
            (_, Some(port)) if key == "tcp" => values.push(("port", port.to_string())),
            _ => columns.record(key, false),
        }
    }
    values
}

/// Returns the scalar to which the `keys` lead from `node`.
fn text_at<'n>(node: &'n Node, keys: &[&str]) -> Option<&'n str> {
    match (node, keys) {
        (Node::Text(text), []) => Some(text),
        (Node::Map(all), [key, rest @ ..]) => text_at(&all.iter().find(|it| it.0 == *key)?.1, rest),
        _ => None,
    }
}

/// Reads one entry, which `label` describes if it has no address.
fn read_object(cells: Vec<Cell>, label: String, columns: &mut Columns) -> Vec<Service> {
    // Describe the entry without its other values, which may be secrets.
    let mut described = cells.iter().filter(|cell| cell.role.is_address());
    let text = described.next().map_or(label, |cell| cell.text.to_string());
    let reason = if cells.iter().any(|cell| cell.role == Role::Type && cell.text == "dns") {
        "is a DNS query, which is written as dns://SERVER/NAME"
    } else if cells.is_empty() {
        NO_HOST
    } else {
        return services_in_row(cells, &text, columns);
    };
    vec![Service::new(&text, Err(SkipReason::Unsupported(reason)))]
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
