//! `tcpmon-manager status agent:NAME`: the state of one site and its line, and what happened there
//! recently.

use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::text::table::fitted_table;
use crate::base::text::{escape, list_if_any, wrap};
use crate::base::time_zone::Zone;
use crate::base::units::{format_age, format_incident_length, format_length};
use crate::fleet::Fleet;
use crate::manager::board::{AgentStatus, Board, Devices, RowStatus, Snapshot, State};
use crate::manager::command::alert_status::alert_table;
use crate::manager::evaluate::site::LineState;
use crate::manager::history::report::site_history;
use crate::manager::history::site_incidents::{address_table, incident_table};
use crate::manager::runtime::Core;
use crate::manager::view::line::{
    GOOD_AGAIN, describe_quality, describe_recovery, is_lan_down, line_facts, line_hints,
};
use crate::manager::view::terminal::targets_table;
use crate::model::Name;
use crate::model::alert::Subject;
use crate::model::line::LossPlace;
use crate::model::maintenance::{AGENT, GROUP, Span};
use crate::model::wording::{NOT_MEASURED, POOR, Status};

/// How far back incidents are listed. They are read from the stored records on each request.
const RECENT: Duration = Duration::from_hours(24);
/// Maximum number of incidents, and of addresses, that are listed.
const LISTED_MAX: usize = 10;
/// Maximum number of targets that are named for each state.
const TARGETS_MAX: usize = 50;

/// Formats the status of the agent called `name`, with tables at most `columns` wide.
///
/// # Errors
///
/// Fails if there is no such agent, or if its history can't be read.
pub(super) fn site_status(
    core: &Core,
    snapshot: &Snapshot,
    name: &str,
    columns: usize,
) -> Result<String> {
    let Some(agent) = snapshot.agents.iter().find(|agent| agent.name.as_str() == name) else {
        if snapshot.invited.iter().any(|(invited, _)| invited.as_str() == name) {
            return Ok(format!("agent {name} is invited, but has not joined yet\n"));
        }
        return Err(unknown_agent(snapshot, name));
    };

    let now = snapshot.now;
    let window = Span { from: now.before(RECENT), until: now };
    let contexts = core.site_contexts(now);
    let context = contexts.iter().find(|(name, _)| *name == agent.name).cloned();
    let site = site_history(core.data(), &core.fleet(), &agent.name, window, contexts)?;
    let (_, context) = context.unwrap_or_default();
    let disconnections = context.disconnections_without_outage(&site.outages, window);
    let mut incidents = site.incidents(now);
    incidents.reverse();
    let (listed, omitted) = incidents.split_at(incidents.len().min(LISTED_MAX));

    let fleet = core.fleet();
    let devices = core.board().devices(&fleet);
    let silence = silence_end(core, agent, snapshot);
    let mut out = current_state(agent, snapshot, &devices, silence, columns);
    out += &failing_devices_table(snapshot, &devices, &agent.name, columns);
    let mut subjects = [Subject::Agent, Subject::Line, Subject::Backup, Subject::Coverage]
        .map(|subject| subject(agent.name.clone()))
        .to_vec();
    let lost = snapshot.rows.iter().filter(|row| {
        let is_lost = row.state == State::Down && row.overall.is_partly_down;
        row.agent == agent.name && (is_lost || has_open_loss(&core.board(), row))
    });
    subjects.extend(lost.take(LISTED_MAX).map(|row| Subject::Locations(row.target.clone())));
    out += &alert_table(core, &subjects, columns);
    out += &incident_table(listed, &snapshot.zone, "ongoing", columns);
    out += &address_table(&site, LISTED_MAX, &snapshot.zone, columns);
    out += &disconnection_table(&disconnections, &snapshot.zone, columns);
    if !site.unmeasured.is_empty() {
        let length = format_length(site.unmeasured.total_ms());
        out += &format!("\nInternet was {NOT_MEASURED} for {length} of the last 24 hours.\n");
    }
    if incidents.is_empty() && disconnections.is_empty() {
        out += if site.unmeasured.is_empty() {
            "\nThe site itself had no incident in the last 24 hours.\n"
        } else {
            "Otherwise, the site itself had no incident.\n"
        };
    } else if !omitted.is_empty() {
        out += &format!(
            "\nThere were {} more in the last 24 hours; `{}` lists them all.\n",
            omitted.len(),
            hint::manager("report")
        );
    }
    Ok(out)
}

/// Returns whether an alert is open about the loss of a row's target by its site, as it is between repeated losses.
fn has_open_loss(board: &Board, row: &RowStatus) -> bool {
    let Some(target) = board.rows.find_target(&row.target) else { return false };
    let site = board.targets[target].partial_outage.sites.by_agent.get(&row.agent);
    site.is_some_and(|site| site.steadiness.has_problem())
}

/// Returns the error for a `name` that no agent has.
pub(super) fn unknown_agent(snapshot: &Snapshot, name: &str) -> Error {
    let names = snapshot.agents.iter().map(|agent| &agent.name);
    let known = list_if_any(names, LISTED_MAX).unwrap_or_else(|| "none".to_string());
    Error::new(format!("no agent is named {}; the fleet has {known}", escape(name)))
}

/// Lists the latest disconnections that were no outages, newest first.
fn disconnection_table(spans: &[Span], zone: &Zone, columns: usize) -> String {
    let mut rows = Vec::new();
    for span in spans.iter().rev().take(LISTED_MAX) {
        let lasted = format_incident_length(span.length());
        let note = "the agent found no fault at its site";
        rows.push([zone.local(span.from).to_string(), lasted, note.to_string()]);
    }
    fitted_table(["NO CONTACT", "LASTED", "NOTE"], rows, &[], columns)
}

/// Returns a name by which commands accept the site of `agent`, or `None` if targets have them all.
pub(super) fn site_name<'f>(fleet: &'f Fleet, agent: &'f Name) -> Option<&'f Name> {
    let mut names = fleet.own_group(agent).into_iter().chain([agent]);
    names.find(|name| fleet.target(name).is_none() && fleet.find_site(name.as_str()) == Some(agent))
}

/// Points to the site's status if `selector` is a site's group, and the site has devices outside it.
pub(super) fn other_devices_note(core: &Core, selector: &str) -> Option<String> {
    let fleet = core.fleet();
    let group = selector.strip_prefix(GROUP)?;
    let devices = core.board().devices(&fleet);
    let ungrouped = fleet.targets.iter().filter(|target| target.group.is_none());
    let agent = ungrouped
        .filter_map(|target| devices.site_of(&target.name))
        .find(|agent| fleet.own_group(agent).is_some_and(|own| own.as_str() == group))?;
    Some(format!(
        "The site has devices outside this group; to list them all, run: {}\n",
        status_command(&fleet, agent)
    ))
}

/// Returns the command that shows the site of `agent`.
pub(super) fn status_command(fleet: &Fleet, agent: &Name) -> String {
    let site = site_name(fleet, agent).map_or(format!("{AGENT}{agent}"), Name::to_string);
    hint::manager(&format!("status {site}"))
}

/// Lists the devices of a site, and apart from them its other targets, as the site sees them.
fn describe_targets(
    snapshot: &Snapshot,
    devices: &Devices,
    agent: &Name,
) -> Vec<(&'static str, String)> {
    let mut own = Vec::new();
    let mut others = Vec::new();
    for target in snapshot.targets() {
        let row = target.row_of(agent);
        let status = row.map_or(target.overall, |row| row.own_status()).counted_as();
        if devices.site_of(target.name) == Some(agent) {
            own.push((status, target.name.as_str()));
        } else if row.is_some() {
            others.push((status, target.name.as_str()));
        }
    }
    let lists = [("Devices", own), ("Also probes", others)];
    let lists = lists.into_iter().filter(|(_, targets)| !targets.is_empty());
    lists.map(|(label, targets)| (label, list_by_status(&targets))).collect()
}

/// Names targets by their state, as in `till down; printer, router up`.
fn list_by_status(targets: &[(Status, &str)]) -> String {
    let mut parts = Vec::new();
    for status in Status::ALL {
        let names = targets.iter().filter(|it| it.0 == status).map(|it| it.1);
        parts.extend(list_if_any(names, TARGETS_MAX).map(|names| format!("{names} {status}")));
    }
    parts.join("; ")
}

/// Shows why and since when devices of the site are down.
fn failing_devices_table(
    snapshot: &Snapshot,
    devices: &Devices,
    agent: &Name,
    columns: usize,
) -> String {
    let mut failing = snapshot.targets_by_severity();
    failing.retain(|it| it.status() == Status::Down && devices.site_of(it.name) == Some(agent));
    failing.truncate(LISTED_MAX);
    let separator = if failing.is_empty() { "" } else { "\n" };
    format!("{separator}{}", targets_table(snapshot, &failing, columns))
}

/// Says until when the site of `agent` is muted, if it is.
fn silence_end(core: &Core, agent: &AgentStatus, snapshot: &Snapshot) -> Option<String> {
    let fleet = core.fleet();
    let mut periods = core.mute_periods(snapshot.now);
    periods.retain(|period| {
        period.from <= snapshot.now && fleet.selects_site(&period.targets, &agent.name)
    });
    let last = periods.iter().max_by_key(|period| period.until).filter(|_| agent.is_muted)?;
    Some(format!("until {}", last.until_text(&snapshot.zone)))
}

fn current_state(
    agent: &AgentStatus,
    snapshot: &Snapshot,
    devices: &Devices,
    silence_end: Option<String>,
    columns: usize,
) -> String {
    let now = snapshot.now;
    let mut connection = Vec::from_iter(agent.is_connected().then(|| "connected".to_string()));
    connection.extend(agent.notes(now));
    let part =
        if is_lan_down(agent) || agent.line.place() == LossPlace::Lan { "LAN" } else { "Internet" };
    let mut line = match agent.line.state {
        LineState::Unknown if is_lan_down(agent) => LineState::Down.to_string(),
        LineState::Unknown => NOT_MEASURED.to_string(),
        LineState::Degraded => POOR.to_string(),
        LineState::Up if agent.has_unstable_line() => Status::Unstable.to_string(),
        state => state.to_string(),
    };
    if let Some(recovery) = describe_recovery(agent, now, format_age) {
        line = format!("{GOOD_AGAIN} {recovery}");
    } else {
        if let Some(since) = agent.line.since {
            line += &format!(" for {}", format_age(now.since(since)));
        }
        line.extend(agent.line.describe_symptoms().map(|text| format!(", now with {text}")));
    }
    if agent.line.is_backup == Some(true) {
        line += ", on the backup line";
    }

    let mut facts =
        vec![("Agent", format!("{}: {}", agent.name, connection.join(", "))), (part, line)];
    if agent.title != agent.name.as_str() {
        facts.insert(0, ("Site", agent.title.clone()));
    }
    facts.extend(silence_end.map(|end| ("Silenced", end)));
    facts.extend(describe_targets(snapshot, devices, &agent.name));
    facts.extend(describe_quality(&agent.line.quality).map(|quality| ("Quality", quality)));
    facts.extend(line_facts(agent));

    let width = facts.iter().map(|(label, _)| label.len()).max().unwrap_or_default();
    let mut out = String::new();
    for (label, value) in facts {
        out += &wrap(&format!("{label:width$}  {}", escape(&value)), columns, width + 2);
    }
    for hint in line_hints(agent) {
        out += &format!("\n{hint}\n");
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::{MAJORITY, Play, at};

    #[test]
    fn a_site_names_the_targets_that_fail_from_there() {
        let mut play = Play::new(&["a", "b"], &["db", "web"], MAJORITY);
        play.rows(10, "a", "x+ x+ x+");
        let snapshot = play.board.snapshot(at(31));
        for (agent, expected) in [("a", "db down; web up"), ("b", "db, web not measured")] {
            let facts = describe_targets(&snapshot, &Devices::default(), &agent.parse().unwrap());
            assert_eq!(facts, [("Also probes", expected.to_string())]);
        }
    }
}
