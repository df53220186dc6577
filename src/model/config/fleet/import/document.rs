//! Finds the entries in a JSON or YAML document.
//!
//! Two structures are understood, at any depth: lists under the key `targets`, as Prometheus writes
//! them, and lists of objects that have a name and a host. An object is a row whose keys are the
//! columns. Every key that leads to neither is reported as ignored, and a document without any
//! entry is refused.

use super::super::target_address::protect_passwords;
use super::columns::Columns;
use super::heading::Role;
use super::yaml::{self, Node, split_key, strip_comment, strip_dash};
use super::{Cell, NO_HOST, Service, SkipReason, find_address, parse_row, services_in_row};

const EXPECTED: &str = "expected a list of objects that each have a name and a host or URL, or Prometheus's \"targets\"";

/// Returns whether `text` is JSON or YAML, rather than a table or lines such as `nas: h:445`.
pub(super) fn is_document(text: &str) -> bool {
    let lines = text.lines().map(strip_comment).filter(|line| !matches!(line.trim(), "" | "---"));
    let lines: Vec<&str> = lines.collect();
    let start: String = lines.iter().flat_map(|line| line.split_whitespace()).take(2).collect();
    if ["{", "[{", "[\"", "[]", "-{"].iter().any(|opening| start.starts_with(opening)) {
        return true;
    }

    // Look for a key that contains another, or an item with several. Headings above lines such as
    // `nas: h:445` look like that too, so there must also be a key that is not a target's name.
    let mut is_nested = false;
    let mut has_setting = false;
    let mut opens_block = false;
    for line in lines {
        let item = strip_dash(line.trim());
        let Some((key, value)) = split_key(item.unwrap_or(line.trim())) else {
            opens_block = item == Some("");
            continue;
        };
        if key == "targets" && (value.is_empty() || value.starts_with('[')) {
            return true;
        }
        let is_word = key.chars().all(|char| char.is_alphanumeric() || "_-.".contains(char));
        is_nested |= opens_block && is_word && (line.starts_with(' ') || item.is_some());
        let is_target =
            find_address(value).is_some() || value.contains(|c: char| c.is_ascii_digit());
        has_setting |= is_word && !value.is_empty() && (is_host_key(&key) || !is_target);
        opens_block = is_word && (value.is_empty() || item.is_some());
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
    let mut services = Vec::new();
    for document in &mut documents {
        adopt_only_host_key(document);
        if member(document, "apiVersion").is_some() {
            return Err(format!("a Kubernetes manifest can't be imported: {EXPECTED}"));
        }
        // In a Prometheus configuration, the other objects with a URL are not what it monitors.
        let reads_objects = !has_target_list(document);
        let mut walk = Walk { columns, services: Vec::new(), reads_objects };
        walk.visit_root(document);
        services.append(&mut walk.services);
    }
    if services.is_empty() {
        return Err(format!("the structure of this JSON or YAML is not understood: {EXPECTED}"));
    }
    Ok(services)
}

/// Renames a key such as `mail_server` to `host`, if no other key in `document` announces a host.
fn adopt_only_host_key(document: &mut Node) {
    fn collect<'n>(node: &'n mut Node, keys: &mut Vec<&'n mut String>) {
        match node {
            Node::List(items) => items.iter_mut().for_each(|item| collect(item, keys)),
            Node::Map(members) => {
                for (key, value) in members {
                    if !matches!(value, Node::Text(_)) {
                        collect(value, keys);
                    } else if Role::of(key).is_address() || Role::is_qualified_host(key) {
                        keys.push(key);
                    }
                }
            }
            Node::Text(_) | Node::Opaque => {}
        }
    }

    let mut keys = Vec::new();
    collect(document, &mut keys);
    if keys.iter().all(|key| *key == keys[0] && Role::is_qualified_host(key)) {
        keys.into_iter().for_each(|key| *key = "host".to_string());
    }
}

struct Walk<'c> {
    columns: &'c mut Columns,
    services: Vec<Service>,
    /// Whether lists of objects count, and not just those under the key `targets`.
    reads_objects: bool,
}

impl Walk<'_> {
    fn visit_root(&mut self, root: &Node) {
        match root {
            Node::List(items) if self.reads_objects && items.iter().any(is_address_or_host) => {
                self.read_entries(items);
            }
            _ if self.reads_objects && is_named_host(root) && !has_entry_list(root) => {
                self.read_entries(std::slice::from_ref(root));
            }
            _ => self.visit(root),
        }
    }

    fn visit(&mut self, node: &Node) {
        match node {
            Node::List(items) if self.reads_objects && items.iter().any(is_named_host) => {
                self.read_entries(items);
            }
            Node::List(items) => items.iter().for_each(|item| self.visit(item)),
            Node::Map(members) => {
                for (key, value) in members {
                    match value {
                        Node::List(items) if key == "targets" => self.read_entries(items),
                        _ if self.leads_to_entries(value) => self.visit(value),
                        _ => self.ignore(key, value),
                    }
                }
            }
            Node::Text(_) | Node::Opaque => {}
        }
    }

    fn leads_to_entries(&self, node: &Node) -> bool {
        if self.reads_objects { has_entry_list(node) } else { has_target_list(node) }
    }

    fn ignore(&mut self, key: &str, value: &Node) {
        let is_empty = match value {
            Node::Text(text) => text.is_empty(),
            Node::List(items) => items.is_empty(),
            Node::Map(members) => members.is_empty(),
            Node::Opaque => false,
        };
        if !is_empty {
            self.columns.record(key, false);
        }
    }

    /// Adds at least one service for each item, so that every item is accounted for.
    fn read_entries(&mut self, items: &[Node]) {
        for (number, item) in (1..).zip(items) {
            let label = format!("entry {number}");
            let services = match item {
                Node::Text(text) if text.contains(' ') => {
                    parse_row(&protect_passwords(text), self.columns)
                }
                Node::Text(text) if !text.is_empty() => {
                    let text = protect_passwords(text);
                    services_in_row(vec![Cell::new(Role::Address, &text)], &text, self.columns)
                }
                Node::Map(members) => self.read_object(members, label),
                _ => vec![Service::skipped(label, SkipReason::Unsupported(NO_HOST))],
            };
            self.services.extend(services);
        }
    }

    fn read_object(&mut self, members: &[(String, Node)], label: String) -> Vec<Service> {
        let mut values = Vec::new();
        for (key, value) in members {
            let is_column = Role::of(key) <= Role::Status;
            match value {
                // A form's placeholder, such as `https://`, is no value.
                Node::Text(text) if text.is_empty() || text.ends_with("://") => {}
                Node::Text(text) if is_column => values.push((key, protect_passwords(text))),
                _ => self.ignore(key, value),
            }
        }

        let cells: Vec<_> = values.iter().map(|(key, text)| Cell::in_column(key, text)).collect();
        // Describe the entry without its other values, which may be secrets.
        let mut described = cells.iter().filter(|cell| cell.role.is_address());
        let text = described.next().map_or(label, |cell| cell.text.to_string());
        let is_dns = |cell: &Cell| cell.role == Role::Type && cell.text == "dns";
        if cells.iter().any(is_dns) {
            let reason = "is a DNS query, which is written as dns://SERVER/NAME";
            return vec![Service::skipped(text, SkipReason::Unsupported(reason))];
        }
        if cells.is_empty() {
            return vec![Service::skipped(text, SkipReason::Unsupported(NO_HOST))];
        }
        services_in_row(cells, &text, self.columns)
    }
}

/// Returns whether `key` plainly announces a host, and can't be a target's name, as `server` can.
fn is_host_key(key: &str) -> bool {
    matches!(Role::of(key), Role::Ip | Role::Address | Role::HostName | Role::Url) || key == "host"
}

fn member<'n>(node: &'n Node, name: &str) -> Option<&'n Node> {
    let Node::Map(members) = node else { return None };
    members.iter().find(|(key, _)| key == name).map(|(_, value)| value)
}

/// Returns whether `node` is an object with a scalar whose key has a role that `is_wanted`.
fn has_scalar(node: &Node, is_wanted: fn(Role) -> bool) -> bool {
    let Node::Map(members) = node else { return false };
    members.iter().any(|(key, value)| matches!(value, Node::Text(_)) && is_wanted(Role::of(key)))
}

fn is_named_host(node: &Node) -> bool {
    has_scalar(node, |role| role == Role::Name) && has_scalar(node, Role::is_address)
}

fn is_address_or_host(node: &Node) -> bool {
    matches!(node, Node::Text(text) if find_address(text).is_some())
        || has_scalar(node, Role::is_address)
}

/// Returns whether `is_match` holds for `node` or anything within it.
fn contains(node: &Node, is_match: fn(&Node) -> bool) -> bool {
    is_match(node)
        || match node {
            Node::List(items) => items.iter().any(|item| contains(item, is_match)),
            Node::Map(members) => members.iter().any(|(_, value)| contains(value, is_match)),
            Node::Text(_) | Node::Opaque => false,
        }
}

fn has_target_list(node: &Node) -> bool {
    contains(node, |node| matches!(member(node, "targets"), Some(Node::List(_))))
}

fn has_entry_list(node: &Node) -> bool {
    contains(node, |node| matches!(node, Node::List(items) if items.iter().any(is_named_host)))
}
