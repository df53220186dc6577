//! The matrix of targets (rows) and agent locations (columns) that the status page and the terminal
//! both display.
//!
//! A row of failures points to the service, and a column of failures to the location. An agent that
//! is offline or has lost its network is marked as such in each of its cells.

use crate::base::keyword::words;
use crate::base::text::listed;
use crate::base::units::duration_text;
use crate::manager::board::{AgentStatus, Overall, RowStatus, State, TargetStatus};
use crate::manager::evaluate::certificate::about;
use crate::model::{FailureKind, Name, Trust, Wall};

/// Maximum number of locations that a message lists by name.
const NAMED_MAX: usize = 2;

words! {
    /// The visual category of a state, ordered from worst to best. The names are the CSS classes
    /// that set its colour and shape on the status page.
    pub enum Class {
        Down = "down",
        /// Unreachable, or without recent results.
        Unreachable = "unreachable",
        /// Slow or flapping.
        Slow = "slow",
        Muted = "muted",
        Up = "up",
    }
}

pub fn class(status: &Overall) -> Class {
    match status.state {
        _ if status.muted.is_some() => Class::Muted,
        State::Down => Class::Down,
        State::Unreachable | State::Stale | State::Unknown => Class::Unreachable,
        State::Slow => Class::Slow,
        State::Up if status.flapping => Class::Slow,
        State::Up => Class::Up,
    }
}

/// The status of one target from one location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    pub class: Class,
    /// The latency in microseconds. If this is `None`, `text` describes the state instead.
    pub us: Option<u64>,
    pub text: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    pub name: String,
    /// Whether the agent is offline or has lost its network.
    pub is_lost: bool,
}

#[derive(Debug)]
pub struct ServiceLine<'s> {
    pub target: &'s Name,
    pub class: Class,
    pub since: Option<Wall>,
    /// One cell per location; `None` if that location doesn't probe the target.
    pub cells: Vec<Option<Cell>>,
    /// The likely source of the problem, or empty if there is none.
    pub fault: String,
}

#[derive(Debug)]
pub struct Places<'s> {
    pub places: Vec<Place>,
    pub lines: Vec<ServiceLine<'s>>,
}

impl<'s> Places<'s> {
    /// Builds a line for each target, in order, and a column for each agent that probes any of
    /// them.
    pub fn new(targets: &[TargetStatus<'s>], agents: &[AgentStatus]) -> Places<'s> {
        let looks =
            |agent: &&AgentStatus| targets.iter().any(|target| cell(target, agent).is_some());
        let looking: Vec<&AgentStatus> = agents.iter().filter(looks).collect();
        let place =
            |agent: &&AgentStatus| Place { name: agent.name.to_string(), is_lost: agent.is_lost };
        let line = |target: &TargetStatus<'s>| ServiceLine {
            target: target.name,
            class: class(target),
            since: since(target),
            cells: looking.iter().map(|agent| cell(target, agent)).collect(),
            fault: fault(target, agents),
        };
        let places = looking.iter().map(place).collect();
        Places { places, lines: targets.iter().map(line).collect() }
    }

    /// Reduces the matrix to at most `most` columns. The locations that differ most from the rest
    /// keep their own column, and the others are merged into one.
    pub fn narrowed(mut self, most: usize) -> Places<'s> {
        let count = self.places.len();
        if count <= most {
            return self;
        }
        // If every target is probed from a single location, one column is enough.
        let has_one = |line: &ServiceLine<'_>| line.cells.iter().flatten().count() <= 1;
        let own = if self.lines.iter().all(has_one) { 0 } else { most.saturating_sub(1) };
        let class =
            |line: &ServiceLine<'_>, place: usize| line.cells[place].as_ref().map(|is| is.class);
        let looks = |place| self.lines.iter().map(|line| class(line, place)).collect::<Vec<_>>();
        let looks: Vec<_> = (0..count).map(looks).collect();
        let mut order: Vec<usize> = (0..count).collect();
        order.sort_by_cached_key(|place| {
            looks.iter().filter(|other| **other == looks[*place]).count()
        });
        order[..own].sort_unstable();
        let (own, others) = order.split_at(own);
        for line in &mut self.lines {
            let shared = merge_cells(others.iter().filter_map(|place| line.cells[*place].as_ref()));
            let cells = own.iter().map(|place| line.cells[*place].clone());
            line.cells = cells.chain([shared]).collect();
        }
        let name = if own.is_empty() { "places" } else { "others" };
        let is_lost = others.iter().all(|place| self.places[*place].is_lost);
        let shared = Place { name: format!("{} {name}", others.len()), is_lost };
        self.places = own.iter().map(|at| self.places[*at].clone()).chain([shared]).collect();
        self
    }
}

/// Merges the cells of several locations into one.
fn merge_cells<'c>(cells: impl Iterator<Item = &'c Cell> + Clone) -> Option<Cell> {
    let first = cells.clone().next()?;
    let all = cells.clone().count();
    let up = cells.clone().filter(|cell| cell.us.is_some() || cell.class == Class::Up).count();
    let (class, text) = match first.class {
        _ if cells.clone().all(|cell| cell == first) => return Some(first.clone()),
        class if cells.clone().all(|cell| cell.class == class) => (class, class.to_string()),
        _ => (Class::Slow, format!("{up} of {all} up")),
    };
    Some(Cell { class, us: None, text })
}

fn cell(target: &TargetStatus<'_>, agent: &AgentStatus) -> Option<Cell> {
    let row = target.rows.iter().find(|row| row.agent == agent.name)?;
    let reason = row.why.map(reason);
    let limitations = agent.link.as_ref().and_then(|link| link.limitations.as_ref());
    let is_withheld = limitations.is_some_and(|limitations| limitations.withholds(target.name));
    let (class, text) = match row.state {
        _ if agent.is_lost && agent.is_connected() => (Class::Unreachable, "no network"),
        _ if agent.is_lost => (Class::Unreachable, "away"),
        _ if is_withheld => (Class::Unreachable, "needs upgrade"),
        State::Up => (Class::Up, ""),
        State::Slow => (Class::Slow, ""),
        State::Down => (Class::Down, reason.unwrap_or("recovering")),
        _ => (Class::Unreachable, reason.unwrap_or("no data")),
    };
    // Use the latency of the most recent successful probe.
    let us = row.us.filter(|_| row.why.is_none());
    let us = us.or_else(|| row.recent.iter().rev().find_map(|us| us.map(|us| us.get().into())));
    Some(Cell { class, us: us.filter(|_| text.is_empty()), text: text.to_string() })
}

/// Returns when the target entered its state or, if only some agents reach it, when the first of
/// the others saw it go down.
fn since(target: &TargetStatus<'_>) -> Option<Wall> {
    let down = target.rows.iter().filter(|row| target.is_apart && row.state == State::Down);
    down.filter_map(|row| row.since).min().or(target.since)
}

/// Returns a short label for a failure kind.
pub fn reason(why: FailureKind) -> &'static str {
    match why {
        FailureKind::Refused => "refused",
        FailureKind::Timeout => "no answer",
        FailureKind::Unreachable => "no route",
        FailureKind::Reset | FailureKind::Closed => "hangs up",
        FailureKind::Dns => "name unknown",
        FailureKind::Mismatch => "wrong answer",
        FailureKind::Local => "can't probe",
        FailureKind::Unsupported => "other TLS",
    }
}

/// Removes the `connect to 10.0.0.7:443: ` prefix from an error message, if present.
pub fn cause(text: &str) -> String {
    let Some((before, rest)) = text.split_once("connect to ") else { return text.to_string() };
    rest.split_once(": ").map_or(text.to_string(), |(_, cause)| format!("{before}{cause}"))
}

/// Returns the notes for a target: the likely source of a problem, the error and any certificate
/// warnings.
pub fn notes(target: &TargetStatus<'_>, agents: &[AgentStatus], now: Wall) -> String {
    let fault = fault(target, agents);
    let mut notes = Vec::new();
    if let Some(cause) = target.muted {
        notes.push(cause.to_string());
    }
    notes.push(fault.clone());
    notes.push(cause(target.text));

    let caveat = caveat(target, agents);
    let has_caveat = caveat.is_some();
    notes.extend(caveat);

    if fault.is_empty() {
        let is_new = !has_caveat && target.rows.iter().all(|row| row.at.is_none());
        let first_within = target.rows.iter().map(|row| row.first_within).min();
        if let (true, Some(within)) = (is_new, first_within) {
            notes.push(format!("first result within {}", duration_text(within)));
        }
        if target.partly.is_some() {
            notes.push("another certificate from some places".to_string());
        }
    }

    if let Some(certificate) = target.certificate {
        if target.cert_due {
            notes.push(format!("certificate {}", about(certificate, now)));
        }
        if let Some(trust) = certificate.trust {
            // If the target has an error, that already covers an untrusted certificate.
            if target.text.is_empty() && trust != Trust::Trusted && !trust.is_unclear() {
                notes.push(format!("certificate {}", trust.about()));
            }
        }
    }

    notes.retain(|note| !note.is_empty());
    notes.join(", ")
}

/// Describes the first agent that can't check `target` as configured, because it is too old or
/// can't resolve the target's name.
fn caveat(target: &TargetStatus<'_>, agents: &[AgentStatus]) -> Option<String> {
    agents.iter().find_map(|agent| {
        let caveat = agent.link.as_ref()?.caveat_for(target.name)?;
        Some(format!("{} {caveat}", agent.name))
    })
}

/// Describes the agents that can't provide results, such as `attic has lost its network`. Returns
/// `None` if there are none.
pub fn lost<'a>(agents: impl Iterator<Item = &'a AgentStatus>) -> Option<String> {
    let lost: Vec<&AgentStatus> = agents.filter(|agent| agent.is_lost).collect();
    let names: Vec<&str> = lost.iter().map(|agent| agent.name.as_str()).collect();
    let what = match lost[..] {
        [] => return None,
        [one] if one.is_connected() => "has lost its network",
        [_] => "is away",
        _ => "see nothing",
    };
    Some(format!("{} {what}", listed(&names, NAMED_MAX)))
}

/// Infers the likely source of a problem from which agents see it.
fn fault(target: &TargetStatus<'_>, agents: &[AgentStatus]) -> String {
    let is_slow = target.state == State::Slow;
    let fails = |row: &RowStatus| row.state == if is_slow { State::Slow } else { State::Down };
    let names = |is: &dyn Fn(&RowStatus) -> bool| -> Vec<&str> {
        target.rows.iter().filter(|row| is(row)).map(|row| row.agent.as_str()).collect()
    };
    let failing = names(&fails);
    let healthy = names(&|row| !fails(row) && row.state.answers() == Some(true));
    match (failing.len(), healthy.len()) {
        _ if target.state == State::Unreachable => "behind what it depends on".to_string(),
        _ if target.flapping => "comes and goes".to_string(),
        (0, 0) => {
            lost(agents.iter().filter(|agent| cell(target, agent).is_some())).unwrap_or_default()
        }
        (0, _) => String::new(),
        (1, 0) if agents.len() == 1 => String::new(),
        (1, 0) => format!("seen from {} alone", failing[0]),
        (_, 0) => "the service itself".to_string(),
        (failing, count) if failing > count => {
            format!("fine from {} only", listed(&healthy, NAMED_MAX))
        }
        _ => format!("the path from {}", listed(&failing, NAMED_MAX)),
    }
}

#[cfg(test)]
mod tests;
