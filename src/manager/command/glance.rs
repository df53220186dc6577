//! A brief status of targets, which `add`, `up` and the menu show beside their edits.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use crate::base::json::{self, Field, object_fields};
use crate::base::text::{escape, limit_lines};
use crate::base::units::format_latency;
use crate::fleet::Fleet;
use crate::manager::board::{AgentStatus, Perspective, Snapshot, State, TargetStatus};
use crate::manager::command::editor::escaped_lines;
use crate::manager::command::live::AskManager;
use crate::manager::runtime::Core;
use crate::model::Name;
use crate::model::wording::NOT_MEASURED;
use crate::sys::clock;

/// The control request for a list of [`Glance`]s: those of the named targets, or else of all.
pub(super) const REQUEST: &str = "glance";
/// Maximum number of names in a request, and of first results that are listed.
const NAMES_MAX: usize = 40;
/// How long to wait for first results. It allows for a probe that runs into the default timeout.
const FIRST_RESULT_WAIT: Duration = Duration::from_secs(5);
/// How long to wait for the further failures that make a target down.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The brief status of one target.
pub(super) struct Glance {
    name: String,
    pub state: String,
    /// The sites that probe the target.
    pub sites: Vec<String>,
    /// The outcome of the latest probe, preferring an agent that has succeeded.
    result: Option<String>,
    is_ok: bool,
    /// Whether an agent may still deliver the first success.
    is_awaited: bool,
    /// Whether its state doesn't reflect its latest results yet.
    is_unconfirmed: bool,
}

object_fields!(Glance: name, state, sites, result, is_ok, is_awaited, is_unconfirmed or false);

impl Glance {
    fn of(target: &TargetStatus<'_>, snapshot: &Snapshot, fleet: &Fleet) -> Glance {
        let (probed, pending): (Vec<_>, Vec<_>) =
            target.rows.iter().copied().partition(|row| row.at.is_some());
        let success = probed.iter().find(|row| row.why.is_none());
        let result = match success {
            _ if target.is_paused() => Some("paused".to_string()),
            Some(row) => Some(format!("ok in {}", format_latency(row.us.unwrap_or_default()))),
            None => probed.first().map(|row| format!("failed: {}", escape(&row.text))),
        };
        let is_pending = pending.iter().any(|row| {
            // An agent that has just been added needs a moment to connect.
            let may_deliver = |agent: &AgentStatus| agent.is_connected() || !agent.is_lost;
            snapshot.agents.iter().any(|agent| agent.name == row.agent && may_deliver(agent))
        });
        let is_ok = success.is_some() || target.is_paused();
        let is_probed = !target.is_paused() && !target.address.kind.is_heartbeat();
        let is_unconfirmed = match target.state {
            State::Unknown => !probed.is_empty(),
            State::Up | State::Slow => !is_ok,
            _ => false,
        };
        let sites: BTreeSet<_> = target.rows.iter().map(|row| site_of(&row.agent, fleet)).collect();
        Glance {
            name: target.name.to_string(),
            state: target.status().to_string(),
            sites: sites.into_iter().collect(),
            result,
            is_ok,
            is_awaited: is_pending && !is_ok && is_probed,
            is_unconfirmed: is_unconfirmed && is_probed,
        }
    }

    /// Returns how long it is worth waiting for this target's state.
    fn wait_limit(&self) -> Duration {
        if self.is_unconfirmed {
            CONFIRMATION_WAIT
        } else if self.is_awaited || (self.is_ok && self.state == NOT_MEASURED) {
            FIRST_RESULT_WAIT
        } else {
            Duration::ZERO
        }
    }
}

fn site_of(agent: &Name, fleet: &Fleet) -> String {
    match fleet.groups_of(agent).first() {
        Some(group) => group.to_string(),
        None if agent.names_built_in() => "here".to_string(),
        None => agent.to_string(),
    }
}

pub(super) fn handle_request(core: &Core, names: &[&str]) -> String {
    let snapshot = core.snapshot_for(Perspective::Screen, core.now());
    let fleet = core.fleet();
    let mut targets = snapshot.targets();
    targets.retain(|target| names.is_empty() || names.contains(&target.name.as_str()));
    targets.iter().map(|target| Glance::of(target, &snapshot, &fleet)).collect::<Vec<_>>().json()
}

/// Asks the manager about the targets with these `names`. Returns `None` if it doesn't answer, or is
/// too old to know the request.
pub(super) fn fetch(ask: &AskManager<'_>, names: &[&str]) -> Option<HashMap<String, Glance>> {
    let names = if names.len() <= NAMES_MAX { names } else { &[] };
    let response = ask(&[&[REQUEST], names].concat()).ok()?;
    let glances: Vec<Glance> = json::decode(response.as_bytes()).ok()?;
    Some(glances.into_iter().map(|glance| (glance.name.clone(), glance)).collect())
}

/// Waits a few seconds until every target has a result, and longer until those that fail are down.
pub(super) fn wait_for_states(ask: &AskManager<'_>) {
    let started = clock::mono();
    while let Some(glances) = fetch(ask, &[]) {
        let waited = clock::mono().since(started);
        if !glances.values().any(|glance| waited + POLL_INTERVAL < glance.wait_limit()) {
            return;
        }
        clock::sleep(POLL_INTERVAL);
    }
}

/// Like [`fetch`], but first waits a few seconds for those of the targets that have no result yet.
fn wait_for_results(ask: &AskManager<'_>, names: &[&str]) -> Option<HashMap<String, Glance>> {
    let deadline = clock::mono().after(FIRST_RESULT_WAIT);
    loop {
        let glances = fetch(ask, names)?;
        let is_awaited = names.iter().filter_map(|name| glances.get(*name)).any(|it| it.is_awaited);
        if !is_awaited || clock::mono() >= deadline {
            return Some(glances);
        }
        clock::sleep(POLL_INTERVAL);
    }
}

/// Waits a few seconds for the first results of new targets, and returns a line for each, with the
/// successes last.
pub(super) fn first_results(ask: &AskManager<'_>, names: &[&str]) -> String {
    if names.is_empty() {
        return String::new();
    }
    let Some(glances) = wait_for_results(ask, names) else { return String::new() };

    let mut lines = Vec::new();
    let mut successes = Vec::new();
    for name in names {
        let glance = glances.get(*name);
        let result = glance.and_then(|it| it.result.as_deref()).unwrap_or("no result yet");
        let list = if glance.is_some_and(|it| it.is_ok) { &mut successes } else { &mut lines };
        list.push(format!("{name}: {result}"));
    }
    lines.append(&mut successes);
    limit_lines(&mut lines, NAMES_MAX, |count| format!("and {count} more"));
    escaped_lines(lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_is_awaited_for_a_limited_time_and_only_if_it_may_change() {
        for (members, expected_s) in [
            (r#""state":"up","is_ok":true,"is_awaited":false"#, 0),
            (r#""state":"down","is_ok":false,"is_awaited":false"#, 0),
            (r#""state":"not measured","is_ok":false,"is_awaited":true"#, 5),
            (r#""state":"not measured","is_ok":true,"is_awaited":false"#, 5),
            (r#""state":"up","is_ok":false,"is_awaited":false,"is_unconfirmed":true"#, 20),
        ] {
            let text = format!(r#"{{"name":"a","sites":[],{members}}}"#);
            let glance = Glance::read(&json::parse(text.as_bytes()).unwrap()).unwrap();
            assert_eq!(glance.wait_limit().as_secs(), expected_s, "{members}");
        }
    }

    #[test]
    fn failures_are_listed_first_and_an_older_manager_is_no_error() {
        let response = r#"[
            {"name":"a","state":"up","sites":[],"result":"ok in 1ms","is_ok":true,"is_awaited":false},
            {"name":"b","state":"unknown","sites":[],"result":"failed: refused","is_ok":false,"is_awaited":false},
            {"name":"c","state":"unknown","sites":[],"is_ok":false,"is_awaited":false}]"#;
        let text = first_results(&|_| Ok(response.to_string()), &["a", "b", "c"]);
        assert_eq!(text, "b: failed: refused\nc: no result yet\na: ok in 1ms\n");
        assert_eq!(first_results(&|_| Err("unknown request".to_string().into()), &["a"]), "");
    }
}
