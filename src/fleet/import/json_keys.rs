//! Reads the keys `ports` and `interval` of a JSON list.
//!
//! In YAML, they stay unused, because they often mean something else there, such as the port
//! mappings of a container.

use std::time::Duration;

use super::super::settings::PLAIN_INTERVALS;
use super::yaml::Node;
use super::{Role, Row};
use crate::base::units::{parse_duration, parse_seconds};
use crate::model::{INTERVAL_MAX, INTERVAL_MIN};

pub(super) const INTERVAL: &str = "interval";

/// Returns whether `text` is meant as JSON, whether or not it is valid.
pub fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '['])
}

/// Turns each list of numbers under `ports` into a text such as `80, 443`, as a table would have it.
/// If the same object has a `port`, the numbers are appended to that.
pub(super) fn join_ports(node: &mut Node) {
    node.children.iter_mut().for_each(join_ports);
    let Some(position) = node.children.iter().position(is_list_of_ports) else { return };
    let single = node.children.iter().position(|it| it.key == "port" && is_port(it));

    let mut ports: Vec<&str> = Vec::new();
    let listed = &node.children[position].children;
    for port in single.map(|index| &node.children[index]).into_iter().chain(listed) {
        ports.extend(port.text.as_deref().filter(|text| !ports.contains(text)));
    }
    let text = Some(ports.join(", "));
    node.children[position] = Node { key: "ports".to_string(), text, children: Vec::new() };
    if let Some(index) = single {
        node.children.remove(index);
    }
}

fn is_list_of_ports(node: &Node) -> bool {
    node.key == "ports"
        && !node.children.is_empty()
        && node.children.iter().all(|item| item.key.is_empty() && is_port(item))
}

fn is_port(node: &Node) -> bool {
    matches!(node.text.as_deref().map(str::parse::<u16>), Some(Ok(1..)))
}

/// Returns whether `text` is an interval that `entry` can have.
pub(super) fn is_valid_interval(text: &str, entry: &Node) -> bool {
    // The format with a `tcp` object is known to count seconds, however many.
    let is_unambiguous = parse_duration(text).is_ok() || entry.get("tcp").is_some();
    parse_interval(text).is_some_and(|it| is_unambiguous || PLAIN_INTERVALS.contains(&it))
}

/// Returns the interval of the targets that `row` stands for, if it has one.
pub(super) fn interval(row: &Row) -> Option<Duration> {
    let Row::Cells(cells) = row else { return None };
    parse_interval(cells.iter().find(|cell| cell.role == Role::Interval)?.text)
}

fn parse_interval(text: &str) -> Option<Duration> {
    let interval = parse_duration(text).ok().or_else(|| parse_seconds(text))?;
    (INTERVAL_MIN..=INTERVAL_MAX).contains(&interval).then_some(interval)
}
