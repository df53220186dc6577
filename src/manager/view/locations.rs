//! The matrix of targets (rows) and agent locations (columns) that the status page and the terminal
//! both display.
//!
//! A row of failures suggests a problem with the service, and a column of failures a problem with
//! the location.

use std::borrow::Borrow;
use std::collections::{BTreeMap, HashMap};

use crate::base::keyword::words;
use crate::base::text::list_if_any;
use crate::base::time_zone::Zone;
use crate::base::units::format_duration;
use crate::manager::board::{AgentStatus, OverallStatus, RowStatus, State, TargetStatus};
use crate::manager::evaluate::certificate::describe;
use crate::manager::evaluate::packet_loss::highest_loss;
use crate::model::wording::{
    Diagnosis, INTERNET_DOWN, INTERNET_OR_LAN_DOWN, LAN_DOWN, NO_CONTACT, NOT_MEASURED, Problem,
    Reason, SiteProblem, Status, WITHOUT_ALERTS,
};
use crate::model::{FailureDetail, Name, Wall};

/// Maximum number of locations that a message lists by name.
const NAMED_MAX: usize = 2;

words! {
    /// The display category of a target's state, ordered from worst to best. Each variant's string
    /// is the CSS class that sets its colour and shape on the status page.
    pub enum StateClass {
        Down = "down",
        /// The target either has no recent results, or is failing while one of its dependencies is
        /// down.
        Unreachable = "unreachable",
        /// Slow, unstable, or failing without being down yet.
        Slow = "slow",
        /// Off, paused or in maintenance. A silence doesn't change a target's class.
        Muted = "muted",
        Up = "up",
    }
}

impl StateClass {
    pub fn of(status: Status) -> StateClass {
        match status {
            Status::Down => StateClass::Down,
            Status::Unreachable | Status::NotMeasured | Status::Waiting => StateClass::Unreachable,
            Status::Failing | Status::Slow | Status::Lossy | Status::Unstable => StateClass::Slow,
            Status::Off | Status::Maintenance | Status::Paused => StateClass::Muted,
            Status::Up => StateClass::Up,
        }
    }

    /// Returns what people read for the class as a whole.
    pub fn word(self) -> &'static str {
        if self == StateClass::Muted { WITHOUT_ALERTS } else { self.as_str() }
    }
}

/// Returns the visual category (colour and shape) for a target's status.
pub fn class(status: &OverallStatus) -> StateClass {
    StateClass::of(status.counted_as())
}

/// The status of one target, as seen from one agent location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    pub class: StateClass,
    /// The latency in microseconds. If this is `None`, `text` describes the state instead.
    pub us: Option<u64>,
    pub text: String,
}

impl Cell {
    fn with_text(class: StateClass, text: &str) -> Cell {
        Cell { class, us: None, text: text.to_string() }
    }

    fn with_latency(class: StateClass, row: &RowStatus) -> Cell {
        Cell { class, us: latest_latency(row), text: String::new() }
    }
}

/// Returns the latency of a row's latest successful probe, in microseconds. A row is still up after
/// a single failure, whose duration is no latency.
pub fn latest_latency(row: &RowStatus) -> Option<u64> {
    let us = row.us?;
    if row.why.is_none() {
        return Some(us);
    }
    row.recent.iter().flatten().next_back().map(|us| us.get().into())
}

/// Returns the [`latest_latency`] of a target that is up or slow.
pub fn current_latency(target: &TargetStatus<'_>) -> Option<u64> {
    latest_latency(target.latest_row()?).filter(|_| target.state.responds())
}

/// A row of the matrix: one target.
#[derive(Debug)]
pub struct MatrixRow<'s> {
    pub target: &'s Name,
    pub class: StateClass,
    pub since: Option<Wall>,
    /// One cell per location; `None` if that location doesn't probe the target.
    pub cells: Vec<Option<Cell>>,
    /// A description of where the problem probably lies, or empty if there is no problem.
    pub fault: String,
}

/// The status of several targets, as seen from each agent location.
#[derive(Debug)]
pub struct LocationMatrix<'s> {
    /// The title of each column, which shows one agent, or several that were merged.
    pub locations: Vec<String>,
    pub rows: Vec<MatrixRow<'s>>,
}

/// The cells of one row that aren't blank, each with the index of its location.
type SparseCells = Vec<(usize, Cell)>;

/// Finds a target's agents without going through all others.
pub struct AgentIndex<'a> {
    agents: &'a [AgentStatus],
    positions: HashMap<&'a Name, usize>,
}

impl<'a> AgentIndex<'a> {
    pub fn new(agents: &'a [AgentStatus]) -> AgentIndex<'a> {
        AgentIndex { agents, positions: agents.iter().map(|agent| &agent.name).zip(0..).collect() }
    }

    /// Returns the agents that probe `target`, in their original order.
    pub fn of(&self, target: &TargetStatus<'_>) -> Vec<&'a AgentStatus> {
        let positions = target.rows.iter().filter_map(|row| self.positions.get(&row.agent));
        let mut positions: Vec<usize> = positions.copied().collect();
        positions.sort_unstable();
        positions.into_iter().map(|position| &self.agents[position]).collect()
    }
}

impl<'s> LocationMatrix<'s> {
    /// Builds a row for each target, in order, and a column for each agent that probes any of them.
    /// Beyond `max_columns`, the locations whose results differ most from the rest keep their own
    /// column, and the others are merged into one. `cell` gives the content of each cell.
    pub fn within(
        targets: &[TargetStatus<'s>],
        agents: &[AgentStatus],
        max_columns: usize,
        cell: fn(&TargetStatus<'_>, &AgentStatus) -> Option<Cell>,
    ) -> LocationMatrix<'s> {
        let index = AgentIndex::new(agents);
        let mut rows = Vec::new();
        let mut cells = Vec::new();
        for target in targets {
            let probers = index.of(target);
            let indexed =
                |agent: &&AgentStatus| Some((index.positions[&agent.name], cell(target, agent)?));
            cells.push(probers.iter().filter_map(indexed).collect());
            rows.push(MatrixRow {
                target: target.name,
                class: class(target),
                since: since(target),
                cells: Vec::new(),
                fault: diagnose(target, &probers).map_or_default(|it| it.to_string()),
            });
        }
        let locations = agents.iter().map(|agent| agent.name.to_string()).collect();
        LocationMatrix { locations, rows }.filled(cells, max_columns)
    }

    /// Gives the rows their `cells`, in at most `max_columns` columns. Locations without any cell
    /// are dropped.
    pub fn filled(mut self, cells: Vec<SparseCells>, max_columns: usize) -> LocationMatrix<'s> {
        let mut kept = columns_by_rarity(&cells);
        let mut merged = Vec::new();
        if kept.len() > max_columns {
            // If each target is probed from at most one location, merge all locations into one column.
            let is_sparse = cells.iter().all(|row| row.len() <= 1);
            merged = kept.split_off(if is_sparse { 0 } else { max_columns.saturating_sub(1) });
        }
        kept.sort_unstable();

        for (row, cells) in self.rows.iter_mut().zip(&cells) {
            row.cells = vec![None; kept.len()];
            let mut to_merge = Vec::new();
            for (column, cell) in cells {
                match kept.binary_search(column) {
                    Ok(index) => row.cells[index] = Some(cell.clone()),
                    Err(_) => to_merge.push(cell),
                }
            }
            row.cells.extend((!merged.is_empty()).then(|| merge_cells(&to_merge)));
        }

        let noun = if kept.is_empty() { "agents" } else { "others" };
        let others = (!merged.is_empty()).then(|| format!("{} {noun}", merged.len()));
        let kept = kept.iter().map(|&column| self.locations[column].clone());
        LocationMatrix { locations: kept.chain(others).collect(), rows: self.rows }
    }
}

/// Returns the indices of the columns that have cells, those with the rarest pattern of target states
/// first. Two columns have the same pattern if they show the same state for every target.
fn columns_by_rarity(rows: &[SparseCells]) -> Vec<usize> {
    let mut patterns: BTreeMap<usize, Vec<(usize, StateClass)>> = BTreeMap::new();
    for (row, cells) in rows.iter().enumerate() {
        for (column, cell) in cells {
            patterns.entry(*column).or_default().push((row, cell.class));
        }
    }
    let mut counts: HashMap<_, usize> = HashMap::new();
    for pattern in patterns.values() {
        *counts.entry(pattern).or_default() += 1;
    }
    let mut columns: Vec<usize> = patterns.keys().copied().collect();
    columns.sort_by_cached_key(|column| counts[&patterns[column]]);
    columns
}

/// Merges the cells of several locations into one. Returns `None` if there are none.
fn merge_cells(cells: &[&Cell]) -> Option<Cell> {
    let first = *cells.first()?;
    if cells.iter().all(|cell| *cell == first) {
        return Some(first.clone());
    }
    if cells.iter().all(|cell| cell.class == first.class) {
        // These classes stand for several states.
        let is_vague = matches!(first.class, StateClass::Unreachable | StateClass::Muted);
        return Some(Cell::with_text(first.class, if is_vague { "-" } else { first.class.word() }));
    }
    let up = cells.iter().filter(|cell| cell.us.is_some() || cell.class == StateClass::Up).count();
    Some(Cell { class: StateClass::Slow, us: None, text: format!("{up} of {} up", cells.len()) })
}

/// Returns the status of `target` from `agent`, or `None` if that agent doesn't probe it.
pub fn state_cell(target: &TargetStatus<'_>, agent: &AgentStatus) -> Option<Cell> {
    let row = target.row_of(&agent.name)?;
    if target.is_paused() {
        return Some(Cell::with_text(StateClass::Muted, "-"));
    }
    if agent.is_outdated() {
        return Some(Cell::with_text(StateClass::Unreachable, "needs upgrade"));
    }
    if agent.is_lost && !agent.is_connected() {
        return Some(Cell::with_text(StateClass::Unreachable, NO_CONTACT));
    }
    if row.is_excused {
        let text = match agent.outage() {
            Some(SiteProblem::LanDown) => LAN_DOWN,
            Some(_) => INTERNET_DOWN,
            None => Status::Unreachable.as_str(),
        };
        return Some(Cell::with_text(StateClass::Unreachable, text));
    }

    let kind = &target.address.kind;
    let reason = row.why.map(|why| Reason::new(kind, why, &row.text).label());
    Some(match row.state {
        State::Unknown if target.is_waiting => {
            Cell::with_text(StateClass::Unreachable, Status::Waiting.as_str())
        }
        State::Up if kind.is_heartbeat() => Cell::with_text(StateClass::Up, "on time"),
        State::Up => Cell::with_latency(StateClass::Up, row),
        State::Slow => Cell::with_latency(StateClass::Slow, row),
        State::Down => {
            Cell::with_text(class(&row.own_status()), reason.as_deref().unwrap_or("recovering"))
        }
        _ => Cell::with_text(StateClass::Unreachable, reason.as_deref().unwrap_or(NOT_MEASURED)),
    })
}

/// Like [`state_cell`], but has the reason of a failed check in place of an earlier latency.
pub fn latest_check_cell(target: &TargetStatus<'_>, agent: &AgentStatus) -> Option<Cell> {
    let cell = state_cell(target, agent)?;
    let row = target.row_of(&agent.name)?;
    match (cell.class, row.why) {
        (StateClass::Up | StateClass::Slow, Some(why)) => {
            let reason = Reason::new(&target.address.kind, why, &row.text);
            Some(Cell::with_text(StateClass::Slow, &reason.label()))
        }
        _ => Some(cell),
    }
}

/// Returns when the target entered its current state. If it is down for only some agents, returns
/// when the first of them saw it go down.
fn since(target: &TargetStatus<'_>) -> Option<Wall> {
    let down = target.rows.iter().filter(|row| target.is_partly_down && row.state == State::Down);
    down.filter_map(|row| row.since).min().or(target.since)
}

/// Returns the error with which a target fails, overall or from some locations. An unreachable target
/// has none, because the fault lies elsewhere.
pub fn reason(target: &TargetStatus<'_>) -> Option<String> {
    let failed = target.rows.iter().filter(|row| {
        (row.state == State::Down && row.why.is_some())
            || (row.is_failing && target.status() == Status::Failing)
    });
    let text = failed.max_by_key(|row| row.at).map_or(target.text, |row| &row.text);
    match target.status() {
        Status::Unreachable => None,
        Status::Down | Status::Off if text.is_empty() => {
            Some("has just answered again".to_string())
        }
        Status::Lossy if text.is_empty() => {
            let lossy = target.rows.iter().filter(|row| row.is_lossy);
            Some(format!(
                "{} packet loss",
                highest_loss(lossy.map(|row| row.loss)).short_percent()?
            ))
        }
        Status::Unstable if text.is_empty() => {
            target.rows.iter().find_map(|row| row.wrong_answers.clone())
        }
        _ if text.is_empty() => None,
        _ => Some(FailureDetail::without_destination(FailureDetail::without_excuse(text))),
    }
}

/// Returns what else is unusual about the target itself: where its problem lies, what limits its
/// check, and warnings about its certificate.
pub fn remarks(
    target: &TargetStatus<'_>,
    agents: &[impl Borrow<AgentStatus>],
    now: Wall,
    zone: &Zone,
) -> Vec<String> {
    let mut remarks = Vec::from_iter(diagnose(target, agents).map(|found| found.to_string()));
    if let Some(caveat) = caveat(target, agents) {
        remarks.push(caveat);
    } else if target.muted.is_none()
        && target.rows.iter().all(|row| row.at.is_none())
        && describe_missing_agents(target, agents).is_none()
    {
        remarks.extend(describe_wait(target, agents));
    }
    remarks.extend(certificate_remarks(target, now, zone));
    remarks
}

/// Says when to expect a target's first result, unless none of its agents could be reached.
fn describe_wait(target: &TargetStatus<'_>, agents: &[impl Borrow<AgentStatus>]) -> Option<String> {
    let within = target.rows.iter().map(|row| row.first_within).min()?;
    let probers = agents.iter().map(Borrow::borrow);
    let absent =
        probers.filter(|it| it.link_error().is_some() && target.row_of(&it.name).is_some());
    if absent.count() == target.rows.len() {
        return Some(NO_CONTACT.to_string());
    }
    Some(format!("first result within {}", format_duration(within)))
}

/// Returns whether a warning about a target's certificate is open, even if it is silenced.
pub fn has_certificate_warning(target: &OverallStatus) -> bool {
    (target.cert_due || target.has_other_certificate)
        && !target.has_alerts_off
        && !target.is_paused()
}

/// Returns those of the [`remarks`] that are about the certificate.
pub fn certificate_remarks(target: &TargetStatus<'_>, now: Wall, zone: &Zone) -> Vec<String> {
    let mut remarks = Vec::new();
    if target.has_other_certificate {
        remarks.push(Problem::CertificateDiffers.describe().to_string());
    }
    if let Some(certificate) = target.certificate {
        let warning = format!("certificate {}", describe(certificate, now, zone));
        // If only the trust is lost, the date would distract from that.
        let is_only_distrusted = certificate.distrust().is_some()
            && certificate.flaw.is_none()
            && certificate.until.since(now) > certificate.default_warning_lead();
        if target.cert_due && !is_only_distrusted && !target.text.contains(&warning) {
            remarks.push(warning);
        }
        // Mention an untrusted certificate only if there is no error, because an error would
        // already report it.
        let distrust = certificate.distrust().filter(|_| target.text.is_empty());
        remarks.extend(distrust.map(|trust| format!("certificate {}", trust.description())));
    }
    remarks
}

/// If a target has no current results, describes those of its agents that can't provide any.
pub fn describe_missing_agents(
    target: &TargetStatus<'_>,
    agents: &[impl Borrow<AgentStatus>],
) -> Option<String> {
    if !target.state.is_unmeasured() || target.is_paused() {
        return None;
    }
    let probes = |agent: &&AgentStatus| target.rows.iter().any(|row| row.agent == agent.name);
    describe_unavailable_agents(agents.iter().map(Borrow::borrow).filter(probes))
        .or_else(|| target.is_excused.then(|| format!("{INTERNET_OR_LAN_DOWN} a moment ago")))
}

/// Describes the first agent that can't check `target` as configured, because it has
/// rejected its configuration or can't resolve the target's name.
fn caveat(target: &TargetStatus<'_>, agents: &[impl Borrow<AgentStatus>]) -> Option<String> {
    agents.iter().map(Borrow::borrow).find_map(|agent: &AgentStatus| {
        let link = agent.link.as_ref()?;
        let row = target.row_of(&agent.name)?;
        if link.rejected.is_some() && row.at.is_none() {
            return Some(format!("{} rejected its configuration", agent.name));
        }
        (link.connected && link.stale.contains(target.name)).then(|| {
            format!("{} cannot resolve the name, and probes its last known address", agent.name)
        })
    })
}

/// Returns a description of the agents that can't provide results, such as `internet at
/// Home is down`, or `None` if there are no such agents.
pub fn describe_unavailable_agents<'a>(
    agents: impl Iterator<Item = &'a AgentStatus>,
) -> Option<String> {
    let mut parts = Vec::new();
    let mut by_problem: BTreeMap<SiteProblem, Vec<&str>> = BTreeMap::new();
    for agent in agents.filter(|agent| agent.is_lost) {
        if let Some(outage) = &agent.managers_outage {
            parts = vec![outage.clone()];
        } else if let Some((problem, _)) = agent.site_problem() {
            by_problem.entry(problem).or_default().extend(agent.place());
        }
    }
    for (problem, sites) in by_problem.iter().rev() {
        let list = list_if_any(sites, NAMED_MAX);
        let clause = problem.clause(list.as_deref());
        if !parts.contains(&clause) {
            parts.push(clause);
        }
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}

/// Returns what people call the site of the agent `name`, or that name if it is not among `agents`.
pub fn site_title<'a>(name: &'a str, agents: &'a [impl Borrow<AgentStatus>]) -> &'a str {
    let mut agents = agents.iter().map(Borrow::<AgentStatus>::borrow);
    agents.find(|agent| agent.name.as_str() == name).map_or(name, |agent| &agent.title)
}

fn site_titles<'a>(names: Vec<&'a str>, agents: &'a [impl Borrow<AgentStatus>]) -> Vec<&'a str> {
    names.into_iter().map(|name| site_title(name, agents)).collect()
}

fn blame_dependencies<'s>(target: &TargetStatus<'s>) -> Option<Diagnosis<'s>> {
    let all = target.rows.iter().map(|row| &row.dependencies).find(|all| !all.is_empty())?;
    let down = Vec::from_iter(all.iter().filter(|it| it.is_down).map(|it| it.title.as_str()));
    if down.is_empty() {
        return Some(Diagnosis::DependsOn(all.iter().map(|it| it.title.as_str()).collect()));
    }
    Some(Diagnosis::DependencyDown(down))
}

/// Compares a target's states at its locations. Returns `None` if that adds nothing to its state, as
/// with a single location.
fn diagnose<'s>(
    target: &TargetStatus<'s>,
    agents: &'s [impl Borrow<AgentStatus>],
) -> Option<Diagnosis<'s>> {
    match target.status() {
        Status::Unreachable if !target.is_excused => return blame_dependencies(target),
        Status::Down if target.flapping => return Some(Diagnosis::Unstable),
        Status::Unstable | Status::Off => return None,
        _ => {}
    }

    let (bad_state, status) = if target.state == State::Slow && !target.is_partly_down {
        (State::Slow, target.status())
    } else {
        (State::Down, Status::Down)
    };
    let mut failing = Vec::new();
    let mut healthy = Vec::new();
    for &row in &target.rows {
        if row.state == bad_state {
            failing.push(row.agent.as_str());
        } else if row.state.responds() {
            healthy.push(row.agent.as_str());
        }
    }
    if failing.is_empty() || target.rows.len() == 1 {
        return None;
    }

    Some(if failing.len() == target.rows.len() {
        Diagnosis::Everywhere(status)
    } else if status == Status::Down && !healthy.is_empty() && failing.len() > healthy.len() {
        Diagnosis::UpOnlyFrom(site_titles(healthy, agents))
    } else {
        Diagnosis::From(status, site_titles(failing, agents))
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::manager::board::{Board, LinkState};
    use crate::manager::silences::Muted;
    use crate::model::record::{Body, Record};
    use crate::model::{
        Epoch, Failure, FailureKind, MonitoredTarget, Phases, ProbeSettings, Sample, Target,
    };

    const NOW: Wall = Wall(1_795_550_462_000);

    /// What the table says: its titles, then a line for each of its lines. Each target is `+` up or `x` down from
    /// each place, or `.` where that does not look. A `-` behind a place's name: it is away.
    fn seen(places: &str, targets: &[&str]) -> Vec<String> {
        let names: Vec<&str> = places.split(' ').map(|place| place.trim_end_matches('-')).collect();
        let terms = ProbeSettings::every(Duration::from_secs(10), Duration::from_secs(3));
        let target = |no: usize| {
            Target::new(format!("t{no:02}").parse().unwrap(), "h:1".parse().unwrap(), terms.clone())
        };
        let watched = |(at, name): (usize, &&str)| {
            let looks = |no: &usize| &targets[*no][at..=at] != ".";
            let all = (0..targets.len()).filter(looks).map(|no| MonitoredTarget::from(target(no)));
            (name.parse::<Name>().unwrap(), all.collect::<Vec<_>>())
        };
        let mut board = Board::default();
        board.watch(&names.iter().enumerate().map(watched).collect::<Vec<_>>());
        for (at, name) in places.split(' ').enumerate() {
            let agent = names[at].parse().unwrap();
            let connected = !name.ends_with('-');
            let link =
                LinkState { connected, since: NOW.before(terms.interval), ..LinkState::default() };
            board.set_link(&agent, link, NOW);
            for seq in 1..=500u64 {
                let no = seq as usize % targets.len();
                let is_down = match &targets[no][at..=at] {
                    "." => continue,
                    letter => letter == "x" && seq > 250,
                };
                let text = "connect to h:1: refused".to_string();
                let sample = Sample {
                    target: target(no).name,
                    at: NOW.before(Duration::from_millis((500 - seq) * 20)),
                    us: 7_000,
                    failure: is_down.then_some(Failure { why: FailureKind::Refused, text }),
                    tries: 1,
                    late_us: 0,
                    network: Some(true),
                    slow_addr: None,
                    other_server: None,
                    addr: None,
                    phases: Phases::default(),
                    tls: None,
                };
                let record = Record { seq, at: sample.at, body: Body::Result(sample) };
                board.record(&agent, Epoch(1), &record, |at| at, NOW);
            }
        }
        board.settle(NOW, &Muted::never());
        let snapshot = board.snapshot(NOW);
        let mut wrong = snapshot.targets_by_severity();
        wrong.retain(|target| target.needs_attention());
        let wrong = LocationMatrix::within(&wrong, &snapshot.agents, 4, state_cell);
        let text = |cell: &Option<Cell>| match cell {
            None => ".".to_string(),
            Some(cell) => cell.us.map_or(cell.text.clone(), |us| format!("{}ms", us / 1000)),
        };
        let line = |line: &MatrixRow<'_>| {
            let cells: Vec<String> = line.cells.iter().map(text).collect();
            format!("{}: {}: {}", line.target, cells.join(", "), line.fault)
        };
        let titles = wrong.locations.join(" ");
        [titles]
            .into_iter()
            .filter(|text| !text.is_empty())
            .chain(wrong.rows.iter().map(line))
            .collect()
    }

    #[test]
    fn a_line_of_failures_is_the_service_and_a_column_a_place() {
        for (places, targets, expected) in [
            // All is well, from everywhere or from where somebody looks.
            ("a b c", &["+++", "+.+"][..], &[][..]),
            (
                "a b c",
                &["+++", "xxx"],
                &["a b c", "t01: refused, refused, refused: down everywhere"],
            ),
            ("a b c", &["+++", "xx+"], &["a b c", "t01: refused, refused, 7ms: up only from c"]),
            (
                "a b c",
                &["+x+", "+x+", "+++"],
                &[
                    "a b c",
                    "t00: 7ms, refused, 7ms: down from b",
                    "t01: 7ms, refused, 7ms: down from b",
                ],
            ),
            ("a", &["x", "+"], &["a", "t00: refused: "]),
            // A place that is away is nobody's outage, but is told.
            ("a b-", &["++", "++"], &[][..]),
            ("a b-", &["xx", "++"], &["a b", "t00: refused, no contact: down everywhere"]),
        ] {
            assert_eq!(seen(places, targets), expected, "{places}: {targets:?}");
        }
    }

    #[test]
    fn places_that_see_the_same_share_a_column() {
        let paths = ["++x+++"];
        let expected = ["a b c 3 others", "t00: 7ms, 7ms, refused, 7ms: down from c"];
        assert_eq!(seen("a b c d e f", &paths), expected);
        // Each site has a place and a service of its own.
        let sites = ["x.....", ".x....", "..+...", "...+..", "....+.", ".....+"];
        assert_eq!(seen("a b c d e f", &sites), ["a b", "t00: refused, .: ", "t01: ., refused: "]);
        let sites = ["x.....", ".x....", "..x...", "...x..", "....x.", "....+."];
        let shown = seen("a b c d e f", &sites);
        assert_eq!(shown[..2], ["5 agents", "t00: refused: "], "{shown:?}");
        assert_eq!(shown.len(), 6);
    }
}
