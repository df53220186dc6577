//! `tcpmon-manager status agent:NAME`: the state of one site and its line, and what happened there
//! recently.

use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::text::table::fitted_table;
use crate::base::text::{escape, format_list, wrap};
use crate::base::time_zone::Zone;
use crate::base::units::{format_age, format_incident_length, format_length};
use crate::manager::board::{AgentStatus, Devices, Snapshot, State};
use crate::manager::command::alert_status::alert_table;
use crate::manager::display::line::{
    current_quality, describe_quality, is_lan_down, line_facts, line_hints,
};
use crate::manager::evaluate::site::LineState;
use crate::manager::history::report::site_history;
use crate::manager::history::site_incidents::{address_table, incident_table};
use crate::manager::runtime::Core;
use crate::model::Name;
use crate::model::alert::Subject;
use crate::model::config::Fleet;
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::wording::{NOT_MEASURED, POOR, Status};

/// How far back incidents are listed. They are read from the stored records on each request.
const RECENT: Duration = Duration::from_secs(24 * 3600);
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
    let mut out = current_state(agent, snapshot, &devices, columns);
    let mut subjects = [Subject::Agent, Subject::Line, Subject::Backup, Subject::Coverage]
        .map(|subject| subject(agent.name.clone()))
        .to_vec();
    let lost = snapshot.rows.iter().filter(|row| {
        row.agent == agent.name && row.state == State::Down && row.overall.is_partly_down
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

/// Returns the error for a `name` that no agent has.
pub(super) fn unknown_agent(snapshot: &Snapshot, name: &str) -> Error {
    let names: Vec<&str> = snapshot.agents.iter().map(|agent| agent.name.as_str()).collect();
    let known = if names.is_empty() { "none".to_string() } else { format_list(&names, LISTED_MAX) };
    Error::new(format!("no agent is named {}; the fleet has {known}", escape(name)))
}

/// Lists the latest disconnections that were no outages, newest first.
fn disconnection_table(spans: &[Span], zone: &Zone, columns: usize) -> String {
    let mut rows = Vec::new();
    for span in spans.iter().rev().take(LISTED_MAX) {
        let lasted = format_incident_length(span.until.since(span.from));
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

/// Lists the devices of a site, and apart from them its other targets, as the site sees them.
fn describe_targets(
    snapshot: &Snapshot,
    devices: &Devices,
    agent: &Name,
) -> Vec<(&'static str, String)> {
    let mut own = Vec::new();
    let mut others = Vec::new();
    for target in snapshot.targets() {
        let row = target.rows.iter().find(|row| row.agent == *agent);
        let status = row.map_or(target.overall, |row| row.own_status()).status();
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
        let names = Vec::from_iter(targets.iter().filter(|it| it.0 == status).map(|it| it.1));
        if !names.is_empty() {
            parts.push(format!("{} {status}", format_list(&names, TARGETS_MAX)));
        }
    }
    parts.join("; ")
}

fn current_state(
    agent: &AgentStatus,
    snapshot: &Snapshot,
    devices: &Devices,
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
        LineState::Up if agent.is_flapping => Status::Unstable.to_string(),
        state => state.to_string(),
    };
    if let Some(since) = agent.line.since {
        line += &format!(" for {}", format_age(now.since(since)));
    }
    line.extend(agent.line.describe_symptoms().map(|text| format!(", with {text}")));
    if agent.line.is_backup == Some(true) {
        line += ", on the backup line";
    }

    let mut facts =
        vec![("Agent", format!("{}: {}", agent.name, connection.join(", "))), (part, line)];
    if agent.title != agent.name.as_str() {
        facts.insert(0, ("Site", agent.title.clone()));
    }
    facts.extend(describe_targets(snapshot, devices, &agent.name));
    facts.extend(describe_quality(&current_quality(agent)).map(|quality| ("Quality", quality)));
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
