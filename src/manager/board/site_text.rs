//! Describes the outages of a site and the state of its line, for the event log and for alerts.

use std::time::Duration;

use super::Board;
use super::agents::{LiveAgent, MAX_LISTED_NAMES};
use crate::base::text::format_list;
use crate::base::time_zone::Zone;
use crate::base::units::format_incident_length;
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::{
    LineState, SiteCause, SiteOutage, describe_evidence, describe_trace, trace_during,
};
use crate::model::alert::{Change, Condition, Subject};
use crate::model::config::{BUILT_IN, Selection};
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};

/// An agent that has sent nothing for this long is about to be disconnected.
const OVERDUE_AFTER: Duration = Duration::from_secs(20);
/// A recovery states its total duration only if that differs from the downtime by more than this.
const LENGTH_TOLERANCE: Duration = Duration::from_secs(5);

/// Describes a change that ends an outage of a site, beginning with its cause and length. `state`
/// is what is true of the agent now, such as `is back`. Returns `None` if no outage is known.
pub(super) fn describe_recovery(
    board: &Board,
    agent: AgentNo,
    change: &Change,
    state: &str,
) -> Option<String> {
    let name = &board.agents[agent].name;
    let outages = board.agents.site_timeline(agent).outages_within(change.previous_span());
    let causes = describe_outages(name, &outages)?;
    let downtime: Duration = outages.iter().map(SiteOutage::length).sum();
    let has_one_cause = outages.iter().all(|outage| outage.cause == outages[0].cause);
    let mut text = format!("{causes}; agent {name} {state}");
    if change.is.is_fine() && (!has_one_cause || change.counted() > downtime + LENGTH_TOLERANCE) {
        text += &format!(" after {}", format_incident_length(change.counted()));
    }
    Some(text)
}

/// Describes each distinct cause among `outages` with its length, in the order in which they first
/// occurred.
fn describe_outages(name: &Name, outages: &[SiteOutage]) -> Option<String> {
    let mut texts = Vec::new();
    for (index, first) in outages.iter().enumerate() {
        if outages[..index].iter().any(|earlier| earlier.cause == first.cause) {
            continue;
        }
        let alike = outages.iter().filter(|outage| outage.cause == first.cause);
        let mut length = format_incident_length(alike.clone().map(SiteOutage::length).sum());
        if let count @ 2.. = alike.count() {
            length += &format!(" in {count} outages");
        }
        let mut text = match first.cause {
            SiteCause::Host => format!("{name} lost power or rebooted, and was down for {length}"),
            SiteCause::Agent => format!("the agent at {name} was stopped for {length}"),
            SiteCause::Lan => format!("the LAN of {name} was down for {length}"),
            SiteCause::Line => format!("the line of {name} was down for {length}"),
            SiteCause::Unknown => format!("{name} was down for {length}, for an unknown reason"),
        };
        if let Some(evidence) = first.evidence {
            text += &format!(" ({})", describe_evidence(evidence));
        }
        texts.push(text);
    }
    (!texts.is_empty()).then(|| texts.join(", then "))
}

/// Describes an outage, degraded period or backup period that was over before it was announced.
pub(super) fn describe_past(board: &Board, agent: AgentNo, change: &Change, zone: &Zone) -> String {
    let name = change.subject.name();
    let length = format_incident_length(change.counted());
    let text = match change.subject {
        Subject::Line(_) => format!("the line of {name} was degraded for {length}"),
        Subject::Backup(_) => format!("{name} was on its backup line for {length}"),
        _ => {
            let outages = board.agents.site_timeline(agent).outages_within(change.previous_span());
            describe_outages(name, &outages).unwrap_or(format!("{name} was down for {length}"))
        }
    };
    format!("{text}, from {}", zone.local(change.was.since).through(zone.local(change.is.since)))
}

/// Describes the start or the end of a degraded period or a backup period.
pub(super) fn describe_line(board: &Board, agent: AgentNo, change: &Change, now: Wall) -> String {
    let name = change.subject.name();
    let suffix = match change.lasted() {
        Some(length) => format!(" after {}", format_incident_length(length)),
        None => String::new(),
    };
    match (&change.subject, change.is.is_fine()) {
        (Subject::Backup(_), false) => format!("{name} is on its backup line"),
        (Subject::Backup(_), true) => format!("{name} is back on its main line{suffix}"),
        (_, true) => format!("the line of {name} is no longer degraded{suffix}"),
        (_, false) => match board.agents.line(agent, now).quality.loss().short_percent() {
            Some(loss) => format!("the line of {name} is degraded: {loss} packet loss"),
            None => format!("the line of {name} is degraded"),
        },
    }
}

/// Describes a site that keeps going down. If this takes the place of a recovery, it also says that
/// the site is back.
pub(super) fn describe_flapping(
    board: &Board,
    agent: AgentNo,
    change: &Change,
    now: Wall,
) -> String {
    let name = &board.agents[agent].name;
    let is_back = change.was.condition.is_site_outage() && !is_down(&board.agents[agent], now);
    match describe_outages_since(board, agent, change.is.since) {
        Some(causes) if is_back => format!(
            "{name} is flapping: {causes}; agent {name} is back, but further short outages are not \
             reported"
        ),
        Some(causes) => {
            format!("{name} is flapping: {causes}; further short outages are not reported")
        }
        None => format!("{name} is flapping: its outages are not reported one by one"),
    }
}

/// Describes the end of flapping, beginning with the number and total length of the outages.
pub(super) fn describe_stable(board: &Board, agent: AgentNo, change: &Change) -> Option<String> {
    let name = &board.agents[agent].name;
    let causes = describe_outages_since(board, agent, change.was.since)?;
    let length = format_incident_length(change.counted());
    Some(format!("{causes}; agent {name} is stable again after {length} flapping"))
}

/// Describes the outages since the time `since` that have ended.
fn describe_outages_since(board: &Board, agent: AgentNo, since: Wall) -> Option<String> {
    let mut outages =
        board.agents.site_timeline(agent).outages_within(Span { from: since, ..Span::ALL });
    outages.retain(|outage| outage.until < Span::ALL.until);
    describe_outages(&board.agents[agent].name, &outages)
}

/// Returns what an alert adds to the description of `change`: the site's addresses, traces and note,
/// and the state of the other sites in `selection`. The event log has none of these.
pub(super) fn details(
    board: &Board,
    agent: AgentNo,
    change: &Change,
    selection: &Selection,
    now: Wall,
) -> Vec<String> {
    let mut details = Vec::new();
    let Change { was, is, .. } = change;
    if change.is_recovery() {
        let traces = board.agents.site_timeline(agent).traces.iter();
        if was.condition.is_site_outage()
            || (change.is_past() && matches!(change.subject, Subject::Agent(_)))
        {
            details.extend(describe_trace(trace_during(traces, change.previous_span())));
        }
        return details;
    }
    if was.condition == is.condition || is.condition == Condition::Trouble {
        return details;
    }

    let line = board.agents.line(agent, now);
    let mut addresses = Vec::new();
    addresses.extend(line.public_address.map(|ip| format!("public address {ip}")));
    addresses.extend(line.provider.map(|ip| format!("provider's router {ip}")));
    if !addresses.is_empty() {
        let prefix = if is.condition == Condition::Away { "last " } else { "" };
        details.push(format!("{prefix}{}", addresses.join(", ")));
    }
    if is.condition == Condition::Away {
        details.extend(describe_other_sites(board, agent, selection, now));
    }
    details.extend(board.agents[agent].note.as_ref().map(|note| format!("note: {note}")));
    details
}

fn describe_other_sites(
    board: &Board,
    agent: AgentNo,
    selection: &Selection,
    now: Wall,
) -> Option<String> {
    let others = board.agents.all().filter(|other| *other != agent);
    let others = others.map(|other| &board.agents[other]);
    let (down, mut fine): (Vec<&LiveAgent>, Vec<&LiveAgent>) = others
        .filter(|other| selection.has_agent(&other.name))
        .partition(|other| is_down(other, now));
    if !down.is_empty() {
        // The built-in agent stays connected even if the manager's own line is the cause.
        fine.retain(|other| other.name.as_str() != BUILT_IN || is_line_known(board, other, now));
    }
    let names: Vec<&str> = down.iter().map(|other| other.name.as_str()).collect();
    let names = format_list(&names, MAX_LISTED_NAMES);
    Some(match (down.len(), fine.len()) {
        (0, 0) => return None,
        (0, 1) => "the other site is fine".to_string(),
        (0, count) => format!("the other {count} sites are fine"),
        (_, 0) => {
            format!("no other site is reachable either ({names}), so check the manager's own line")
        }
        (_, 1) => format!("also down: {names}; 1 other site is fine"),
        (_, count) => format!("also down: {names}; {count} other sites are fine"),
    })
}

fn is_line_known(board: &Board, agent: &LiveAgent, now: Wall) -> bool {
    let index = board.agents.find(&agent.name);
    index.is_some_and(|index| board.agents.line(index, now).state != LineState::Unknown)
}

fn is_down(agent: &LiveAgent, now: Wall) -> bool {
    let Some(link) = agent.connected_link() else { return true };
    agent.uplink_down.is_some() || link.last_seen.is_some_and(|at| now.since(at) > OVERDUE_AFTER)
}
