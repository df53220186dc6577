//! Finds the entries in a JSON or YAML document.
//!
//! Three structures are understood, at any depth: lists under the key `targets`, as Prometheus writes
//! them, lists of objects that have a name and a host, and the `hosts` of an Ansible inventory. An
//! object is a row whose keys are the columns. Every key that leads to no entry is reported as
//! ignored, and a document without any entry is refused.

use std::collections::HashSet;

use super::disabled::{DisabledRows, switch_cells};
use super::heading::is_label_id;
use super::json_keys::{INTERVAL, is_valid_interval};
use super::notes::{SKIPPED, UNUSED};
use super::words::{has_digit, is_address, is_domain, is_one_of};
use super::yaml::{Node, split_key, strip_comment, strip_dash};
use super::{Cell, NO_HOST, Notes, Role, Row, SkipReason, Surroundings, Table, USE_LINES};

const EXPECTED: &str = "expected a list of objects that each have a name and a host or URL, or Prometheus's \"targets\"";
const INVALID_INTERVALS: &str =
    "ignored values of interval (write 1 to 3600, or such as 90s or 5m)";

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
        if item.is_some_and(|item| item.starts_with('{') && item.contains(": ")) {
            return true;
        }
        let Some((key, value)) = split_key(item.unwrap_or(line.trim())) else { continue };
        if key == "hosts" && value.is_empty() && lines[0] == "all:" {
            return true;
        }
        if key == "targets" && (value.is_empty() || value.starts_with('[')) {
            return true;
        }
        if key.chars().all(|char| char.is_alphanumeric() || "_-.".contains(char)) {
            let is_target = (is_address(value) || has_digit(value)) && !value.starts_with('{');
            is_nested |= item.is_some() || indent(line) > indent(lines[0]);
            has_setting |= !value.is_empty() && (is_host_key(&key) || !is_target);
        }
    }
    is_nested && has_setting
}

/// Returns a table with a row for each entry.
///
/// # Errors
///
/// Fails if the structure is not understood.
pub(super) fn split(
    documents: &[Node],
    is_ansible: bool,
    is_json: bool,
    disabled: DisabledRows,
) -> Result<(Vec<Table<'_>>, Notes), String> {
    let is_ansible = is_ansible || documents.iter().any(|it| it.get("all").is_some());
    // In a Prometheus configuration, the other objects with a URL are not what it monitors.
    let kinds: [&Filter; 3] = [
        &|key, node| key == "targets" && node.text.is_none() && is_list(node),
        &|key, node| is_entry_list(key, node) || (key == "hosts" && is_ansible && !is_list(node)),
        &|key, node| is_one_of("servers hosts devices", key) && is_entry_list("", node),
    ];
    let mut rows = Vec::new();
    let mut notes = Notes::default();
    for document in documents {
        if document.get("apiVersion").is_some() {
            return Err(format!(
                "a Kubernetes manifest can't be imported: {EXPECTED}; or {USE_LINES}"
            ));
        }
        let found = kinds.iter().find_map(|it| find_entries("", document, it, &mut notes));
        let found = found.or_else(|| is_named_host(document).then(|| vec![document]));
        let shared_interval = document.text_of(INTERVAL).filter(|_| is_json);
        // An inventory repeats the name of a host in each of its groups.
        let mut hosts = HashSet::new();
        for entry in found.unwrap_or_default() {
            if entry.key.is_empty()
                || hosts.insert(&entry.key)
                || entry.get("ansible_host").is_some()
            {
                let mut row = to_row(rows.len() + 1, entry, &mut notes);
                if let Row::Cells(cells) = &mut row {
                    cells.extend(interval_cell(entry, shared_interval, is_json, &mut notes));
                    if disabled == DisabledRows::Pause {
                        cells.extend(switch_cells(entry));
                    }
                }
                rows.push(row);
            }
        }
    }
    if rows.is_empty() {
        return Err(format!(
            "the structure of this JSON or YAML is not understood: {EXPECTED}; or {USE_LINES}"
        ));
    }
    Ok((vec![rows], notes))
}

/// Returns a cell with the interval of `entry`, or else the `shared` one of its document.
fn interval_cell<'n>(
    entry: &'n Node,
    shared: Option<&'n str>,
    is_json: bool,
    notes: &mut Notes,
) -> Option<Cell<'n>> {
    let own = entry.text_of(INTERVAL).filter(|_| is_json || entry.get("tcp").is_some());
    let text = own.into_iter().chain(shared).find(|text| !text.is_empty())?;
    if !is_valid_interval(text, entry) {
        notes.add(INVALID_INTERVALS, text);
        return None;
    }
    Some(Cell { role: Role::Interval, ..Cell::in_column(INTERVAL, text) })
}

/// Decides whether the children of a node are entries, given the last key that leads to it.
type Filter<'f> = dyn Fn(&str, &Node) -> bool + 'f;

/// Returns the children of the collections within `node` for which `is_wanted` holds, or `None` if
/// there is no such collection. `key` leads to `node`. Notes the keys beside those collections.
fn find_entries<'n>(
    key: &str,
    node: &'n Node,
    is_wanted: &Filter,
    notes: &mut Notes,
) -> Option<Vec<&'n Node>> {
    if is_wanted(key, node) {
        return Some(node.children.iter().collect());
    }
    let mut results = Vec::new();
    for child in &node.children {
        let key = if child.key.is_empty() { key } else { &child.key };
        results.push(find_entries(key, child, is_wanted, notes));
    }
    // The keys of several lists tell them apart, as the names of customers do, and are not used.
    let lists = results.iter().flatten().count();
    for (child, found) in node.children.iter().zip(&results) {
        if !child.key.is_empty() && (lists > 1 || (lists == 1 && found.is_none())) {
            notes.add(if child.key == INTERVAL { SKIPPED } else { UNUSED }, &child.key);
        }
    }
    (lists > 0).then(|| results.into_iter().flatten().flatten().collect())
}

/// Returns a row with the members of `entry` whose keys are known. The others may hold secrets.
fn to_row<'n>(number: usize, entry: &'n Node, notes: &mut Notes) -> Row<'n> {
    // Only the hosts of an inventory have keys, which are their names.
    if !entry.key.is_empty() {
        if let Some(port) = entry.get("ansible_port") {
            notes.add(UNUSED, &port.key);
        }
        let host = entry.text_of("ansible_host").unwrap_or(&entry.key);
        return Row::Cells(vec![
            Cell::in_column("name", &entry.key),
            Cell::in_column("host", host),
        ]);
    }
    let mut cells = Vec::new();
    match entry.text.as_deref() {
        None | Some("") => {}
        Some(text) if text.contains([' ', ',', ';', '|']) => {
            return Row::Line(text, Surroundings::Lines);
        }
        Some(text) => cells.push(Cell::in_column("address", text)),
    }
    for member @ Node { key, text, .. } in &entry.children {
        let cell = Cell::in_column(key, text.as_deref().unwrap_or_default());
        let is_known = cell.role <= Role::Status
            || cell.role.is_other_host()
            || cell.may_name
            || is_label_id(key, cell.text);
        match (text, member.text_of("port")) {
            // A form's placeholder, such as `https://`, is no value.
            (Some(_), _) if cell.text.is_empty() || cell.text.ends_with("://") => {}
            (Some(_), _) if is_known => cells.push(cell),
            (_, Some(port)) if key == "tcp" => cells.push(Cell::in_column("port", port)),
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

/// Returns whether `key` plainly announces a host, and can't be a target's name, as `server` can.
fn is_host_key(key: &str) -> bool {
    matches!(Role::of(key), Role::Ip | Role::Address | Role::HostName | Role::Url)
        || matches!(key, "host" | "ansible_host")
}

/// Returns whether `node` has a scalar under a key with such a role.
fn has_key(node: &Node, is_wanted: fn(Role) -> bool) -> bool {
    node.children.iter().any(|it| it.text.is_some() && is_wanted(Role::of(&it.key)))
}

fn is_named_host(node: &Node) -> bool {
    has_key(node, |role| role == Role::Name)
        && has_key(node, |role| role.is_address() || role.is_other_host())
}

fn is_list(node: &Node) -> bool {
    node.children.iter().all(|child| child.key.is_empty())
}

/// Returns whether `node` lists the entries of a document. They need no names at its top level.
fn is_entry_list(key: &str, node: &Node) -> bool {
    let has_address = |item: &Node| match &item.text {
        Some(text) => is_address(text) || is_domain(text),
        None => has_key(item, Role::is_address),
    };
    is_list(node)
        && node.children.iter().any(|it| is_named_host(it) || (key.is_empty() && has_address(it)))
}
