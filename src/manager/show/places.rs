//! Who sees what: services as lines, places as columns. The page and the terminal only draw it.
//!
//! Pure. A line of failures is the service, a column of them a place. A place that sees nothing itself says so in
//! each of its cells.

use crate::manager::board::{AgentStatus, Overall, RowStatus, State, TargetStatus};
use crate::manager::judge::certificate::about;
use crate::model::{Name, Trust, Wall, Why};
use crate::text::listed;
use crate::units::duration_text;
use crate::words::words;

/// Most places named in a text.
const NAMED_MAX: usize = 2;

words! {
    /// What a state looks like: a class of the page's style, which sets colour and shape. The worst first.
    pub enum Class {
        Down = "down",
        /// Or without results.
        Unreachable = "unreachable",
        /// Or flapping.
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

/// What a place gets from a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    pub class: Class,
    /// How long the answer took; else `text` says what there is instead.
    pub us: Option<u64>,
    pub text: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    pub name: String,
    /// It sees nothing now.
    pub is_lost: bool,
}

#[derive(Debug)]
pub struct ServiceLine<'s> {
    pub target: &'s Name,
    pub class: Class,
    pub since: Option<Wall>,
    /// By place; `None` where it does not look.
    pub cells: Vec<Option<Cell>>,
    /// Whose fault it looks.
    pub fault: String,
}

#[derive(Debug)]
pub struct Places<'s> {
    pub places: Vec<Place>,
    pub lines: Vec<ServiceLine<'s>>,
}

impl<'s> Places<'s> {
    /// A line for each target, in this order, and a column for each agent that looks at one of them.
    pub fn new(targets: &[TargetStatus<'s>], agents: &[AgentStatus]) -> Places<'s> {
        let looks = |of: &&AgentStatus| targets.iter().any(|target| cell(target, of).is_some());
        let looking: Vec<&AgentStatus> = agents.iter().filter(looks).collect();
        let place = |of: &&AgentStatus| Place { name: of.name.to_string(), is_lost: of.is_lost };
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

    /// The same with at most `most` columns: the places that differ from the others, and one for these.
    pub fn narrowed(mut self, most: usize) -> Places<'s> {
        let count = self.places.len();
        if count <= most {
            return self;
        }
        // Where each target has a place of its own, one column is enough.
        let has_one = |line: &ServiceLine<'_>| line.cells.iter().flatten().count() <= 1;
        let own = if self.lines.iter().all(has_one) { 0 } else { most.saturating_sub(1) };
        let class =
            |line: &ServiceLine<'_>, place: usize| line.cells[place].as_ref().map(|is| is.class);
        let looks = |place| self.lines.iter().map(|line| class(line, place)).collect::<Vec<_>>();
        let looks: Vec<_> = (0..count).map(looks).collect();
        let mut order: Vec<usize> = (0..count).collect();
        order.sort_by_cached_key(|place| looks.iter().filter(|of| **of == looks[*place]).count());
        order[..own].sort_unstable();
        let (own, others) = order.split_at(own);
        for line in &mut self.lines {
            let shared = together(others.iter().filter_map(|place| line.cells[*place].as_ref()));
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

/// What several cells say in one.
fn together<'c>(cells: impl Iterator<Item = &'c Cell> + Clone) -> Option<Cell> {
    let (first, all) = (cells.clone().next()?, cells.clone().count());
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
    let (class, text) = match row.state {
        _ if agent.is_lost && agent.is_connected() => (Class::Unreachable, "no network"),
        _ if agent.is_lost => (Class::Unreachable, "away"),
        State::Up => (Class::Up, ""),
        State::Slow => (Class::Slow, ""),
        State::Down => (Class::Down, reason.unwrap_or("recovering")),
        _ => (Class::Unreachable, reason.unwrap_or("no data")),
    };
    // Of the latest answer.
    let us = row.us.filter(|_| row.why.is_none());
    let us = us.or_else(|| row.recent.iter().rev().find_map(|us| us.map(|us| us.get().into())));
    Some(Cell { class, us: us.filter(|_| text.is_empty()), text: text.to_string() })
}

/// Since when a target is as it is; of one that only some reach, since when the others don't.
fn since(target: &TargetStatus<'_>) -> Option<Wall> {
    let down = target.rows.iter().filter(|row| target.is_apart && row.state == State::Down);
    down.filter_map(|row| row.since).min().or(target.since)
}

/// Why a probe failed, in a few words.
pub fn reason(why: Why) -> &'static str {
    match why {
        Why::Refused => "refused",
        Why::Timeout => "no answer",
        Why::Unreachable => "no route",
        Why::Reset | Why::Closed => "hangs up",
        Why::Dns => "name unknown",
        Why::Mismatch => "wrong answer",
        Why::Local => "can't probe",
        Why::Unsupported => "other TLS",
    }
}

/// An error without `connect to 10.0.0.7:443: `, where that is known.
pub fn cause(text: &str) -> String {
    let Some((before, rest)) = text.split_once("connect to ") else { return text.to_string() };
    rest.split_once(": ").map_or(text.to_string(), |(_, cause)| format!("{before}{cause}"))
}

/// All that there is to say of a target: whose fault it looks, the reason, and its certificate.
pub fn notes(target: &TargetStatus<'_>, agents: &[AgentStatus], now: Wall) -> String {
    let fault = fault(target, agents);
    let is_new = target.rows.iter().all(|row| row.at.is_none()) && fault.is_empty();
    let within = target.rows.iter().map(|row| row.first_within).min().filter(|_| is_new);
    let differs = target.partly.filter(|_| fault.is_empty());
    let due = target.certificate.filter(|_| target.cert_due);
    // If it is why the target is down, that is said already.
    let trust = target.certificate.and_then(|is| is.trust).filter(|_| target.text.is_empty());
    let trust = trust.filter(|trust| *trust != Trust::Trusted && !trust.is_unclear());
    let notes = [
        target.muted.map(|cause| cause.to_string()),
        Some(fault),
        Some(cause(target.text)),
        within.map(|within| format!("first result within {}", duration_text(within))),
        differs.map(|_| "another certificate from some places".to_string()),
        due.map(|certificate| format!("certificate {}", about(certificate, now))),
        trust.map(|trust| format!("certificate {}", trust.about())),
    ];
    let notes = notes.into_iter().flatten().filter(|note| !note.is_empty());
    notes.collect::<Vec<_>>().join(", ")
}

/// Which agents see nothing, and why: `attic has lost its network`.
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

/// Whose fault it looks, by who sees the same.
fn fault(target: &TargetStatus<'_>, agents: &[AgentStatus]) -> String {
    let is_slow = target.state == State::Slow;
    let fails = |row: &RowStatus| row.state == if is_slow { State::Slow } else { State::Down };
    let names = |is: &dyn Fn(&RowStatus) -> bool| -> Vec<&str> {
        target.rows.iter().filter(|row| is(row)).map(|row| row.agent.as_str()).collect()
    };
    let (ill, well) =
        (names(&fails), names(&|row| !fails(row) && row.state.answers() == Some(true)));
    match (ill.len(), well.len()) {
        _ if target.state == State::Unreachable => "behind what it depends on".to_string(),
        _ if target.flapping => "comes and goes".to_string(),
        (0, 0) => lost(agents.iter().filter(|of| cell(target, of).is_some())).unwrap_or_default(),
        (0, _) => String::new(),
        (1, 0) if agents.len() == 1 => String::new(),
        (1, 0) => format!("seen from {} alone", ill[0]),
        (_, 0) => "the service itself".to_string(),
        (ill, count) if ill > count => format!("fine from {} only", listed(&well, NAMED_MAX)),
        _ => format!("the path from {}", listed(&ill, NAMED_MAX)),
    }
}

#[cfg(test)]
mod tests;
