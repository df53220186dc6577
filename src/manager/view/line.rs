//! Describes a site's line in words, for the terminal, the pages and the report.

use std::cmp::Reverse;
use std::time::Duration;

use crate::base::sort::CompactSort;
use crate::base::text::capitalise;
use crate::base::units::format_latency;
use crate::manager::board::AgentStatus;
use crate::manager::evaluate::site::{LineState, QualitySummary};
use crate::model::Wall;
use crate::model::line::LossPlace;
use crate::model::symptom::LineCondition;
use crate::model::wording::{
    INTERNET_DOWN, LAN_DOWN, NO_CONTACT, NOT_MEASURED, SiteProblem, Status, describe_part,
};

use super::locations::StateClass;

const USUAL_LATENCY: &str = "Usual latency";
const LOOKUPS: &str = "Name lookups";

/// What screens call a poor line that only waits for its all-clear.
pub const GOOD_AGAIN: &str = "good again";

/// What the operator can do about a line that is not measured.
pub const REMEDY: &str =
    "To monitor the line, add a public target (any host on the internet) for the site's agent.";

/// Formats the packet loss, as in `2.1%` or `2.1% (unconfirmed)`, or returns `None` if it is unknown.
pub fn describe_loss(quality: &QualitySummary) -> Option<String> {
    let share = quality.loss().short_percent()?;
    Some(if quality.is_unconfirmed() { format!("{share} (unconfirmed)") } else { share })
}

/// Describes the measurements, as in `latency 18ms, jitter 2.1ms, packet loss 0%`, or returns `None`
/// if there are none.
pub fn describe_quality(quality: &QualitySummary) -> Option<String> {
    let mut parts = Vec::new();
    if let Some(latency) = quality.latency() {
        parts.push(format!("latency {}", format_latency(latency.p50_us)));
        parts.extend(latency.jitter_us.map(|us| format!("jitter {}", format_latency(us))));
    }
    parts.extend(describe_loss(quality).map(|loss| format!("packet loss {loss}")));
    let origin = blame_lan(quality).map_or_default(|verdict| format!("; {verdict}"));
    if parts.is_empty() { None } else { Some(parts.join(", ") + &origin) }
}

/// Returns the labelled measurements that go beside those of the whole line: its usual latency, the way
/// to the site's router, and the name server.
pub fn local_facts(quality: &QualitySummary) -> Vec<(&'static str, String)> {
    let mut facts = Vec::new();
    facts.extend(quality.usual_us().map(|us| (USUAL_LATENCY, format_latency(us))));
    facts.extend(describe_gateway(quality).map(|text| ("To the router", text)));
    facts.extend(quality.lookup_us().map(|us| (LOOKUPS, format_latency(us))));
    facts
}

/// Returns a clause that names the LAN, if that explains most of the latency or the loss.
pub fn blame_lan(quality: &QualitySummary) -> Option<&'static str> {
    match (quality.lan_explains_delay(), quality.lan_explains_loss()) {
        (true, true) => Some("most of the delay and the loss arise in the LAN"),
        (true, false) => Some("most of the delay arises in the LAN"),
        (false, true) => Some("most of the loss arises in the LAN"),
        (false, false) => None,
    }
}

/// Describes the way to the router.
fn describe_gateway(quality: &QualitySummary) -> Option<String> {
    let gateway = quality.gateway()?;
    let verdict = blame_lan(quality).map_or_default(|verdict| format!(", so {verdict}"));
    Some(format!(
        "latency {}, packet loss {}{verdict}",
        format_latency(gateway.p50_us),
        gateway.loss().short_percent()?
    ))
}

pub fn is_lan_down(agent: &AgentStatus) -> bool {
    agent.line.state == LineState::Unknown && agent.is_connected() && agent.uplink_down.is_some()
}

fn has_no_name_server(agent: &AgentStatus) -> bool {
    matches!(agent.site_problem(), Some((SiteProblem::NoNameServer, _)))
}

/// Returns since when a site's line has been good, if the wait for its all-clear is the worst problem.
pub fn good_since(agent: &AgentStatus) -> Option<Wall> {
    agent
        .line
        .good_since
        .filter(|_| matches!(agent.site_problem(), Some((SiteProblem::Poor(_), _))))
}

/// Returns the words that follow [`GOOD_AGAIN`] if that applies, as in `for 8m, after packet loss`.
pub fn describe_recovery(
    agent: &AgentStatus,
    now: Wall,
    format_age: fn(Duration) -> String,
) -> Option<String> {
    let age = format_age(now.since(good_since(agent)?));
    Some(format!("for {age}, after {}", agent.name_symptoms()?))
}

/// Returns the sentence about the `problem` of a site.
pub fn problem_sentence(agent: &AgentStatus, problem: SiteProblem) -> String {
    match problem {
        SiteProblem::Poor(part) if good_since(agent).is_some() => {
            capitalise(&describe_part(part, agent.place(), GOOD_AGAIN))
        }
        _ => problem.sentence(agent.place()),
    }
}

/// Returns the state of a site in a few words, which name the part that is at fault.
pub fn site_state(agent: &AgentStatus) -> &'static str {
    match agent.line.state {
        LineState::Unknown if !agent.is_connected() && !agent.is_outdated() => NO_CONTACT,
        LineState::Unknown if is_lan_down(agent) => LAN_DOWN,
        _ if matches!(agent.site_problem(), Some((SiteProblem::LostTarget, _))) => {
            "target unreachable"
        }
        _ if has_no_name_server(agent) => "cannot resolve names",
        LineState::Unknown => NOT_MEASURED,
        LineState::Down => INTERNET_DOWN,
        LineState::Degraded if good_since(agent).is_some() => GOOD_AGAIN,
        LineState::Degraded => agent.line.place().label(),
        LineState::Up if agent.line.is_backup == Some(true) => "on the backup line",
        LineState::Up if agent.has_unstable_line() => Status::Unstable.as_str(),
        LineState::Up => "up",
    }
}

/// Returns whether a site's latest measurements are from before an outage that still lasts.
fn has_outdated_figures(agent: &AgentStatus) -> bool {
    agent.is_lost || agent.line.state == LineState::Down || agent.line.is_unanswered
}

/// Describes notable packet loss at a site, unless that was measured before its outage.
pub fn current_loss(agent: &AgentStatus) -> Option<String> {
    agent.describe_loss().filter(|_| !has_outdated_figures(agent))
}

/// Returns whether something is wrong with a site or its agent now.
pub fn has_problem(agent: &AgentStatus) -> bool {
    !agent.is_connected() || agent.needs_attention() || agent.site_problem().is_some()
}

/// Returns the key that sorts sites with the worst current problem first.
pub fn site_rank(agent: &AgentStatus) -> impl Ord + use<> {
    let severity: u64 = agent.line.symptoms.values().map(|period| period.extent().severity()).sum();
    let is_muted = agent.is_muted && has_problem(agent);
    Reverse((
        has_problem(agent),
        !is_muted,
        agent.is_lost,
        agent.managers_outage.is_none(),
        severity,
        agent.site_problem().map(|(problem, _)| Reverse(problem)),
    ))
}

pub fn worst_first(agents: &[AgentStatus]) -> Vec<&AgentStatus> {
    let mut sorted = Vec::from_iter(agents);
    sorted.compact_sort_by_key(|agent| site_rank(agent));
    sorted
}

/// Returns the class that gives the agent's line its colour.
pub fn line_class(agent: &AgentStatus) -> StateClass {
    match agent.line.state {
        _ if agent.is_in_maintenance => StateClass::Muted,
        LineState::Unknown if is_lan_down(agent) => StateClass::Down,
        LineState::Down => StateClass::Down,
        LineState::Degraded => StateClass::Slow,
        LineState::Up if agent.site_problem().is_some() => StateClass::Slow,
        LineState::Up => StateClass::Up,
        LineState::Unknown => StateClass::Unreachable,
    }
}

/// Returns sentences that explain what is not known about the line, and what to do about it.
pub fn line_hints(agent: &AgentStatus) -> Vec<&'static str> {
    let mut hints = Vec::new();
    if agent.line.needs_public_target {
        hints.push(REMEDY);
    } else if agent.line.is_unanswered {
        hints.push("No public host answers, so the internet may be down. To tell, this agent needs public targets in three different networks.");
    } else if agent.line.quality.is_unconfirmed() {
        hints.push("Only one far end is measured. To confirm packet loss and be alerted to it, add a public target in another network for this agent.");
    }
    if agent.line.state == LineState::Degraded {
        hints.push("It counts as poor until it has been good for several minutes.");
    }
    if agent.line.cannot_trace {
        hints.push(
            "The agent can't trace paths, because its host has no ping that reports routers. Install the package iputils-ping there, and let the agent's user run it.",
        );
    }
    hints
}

/// Returns what else is known about the site, such as its last addresses and its note, each with a
/// label. They are untrusted text.
pub fn line_facts(agent: &AgentStatus) -> Vec<(&'static str, String)> {
    let line = &agent.line;
    let mut facts = local_facts(&line.quality);
    facts.extend(describe_quality(&line.manager_path).map(|text| ("Path to the manager", text)));
    facts.extend(local_facts(&line.manager_path));
    facts.retain(|(label, _)| *label != LOOKUPS || !has_no_name_server(agent));
    facts.retain(|(label, _)| *label != USUAL_LATENCY);
    facts.splice(..0, line.usual_us.map(|us| (USUAL_LATENCY, format_latency(us))));
    if let Some(family) = line.dead_family {
        facts.push(("IP families", format!("IPv{family} is down, and the other family works")));
    }
    for period in line.symptoms.values() {
        let LineCondition { symptom, place, is_beyond_provider, .. } = period.condition;
        if place != LossPlace::Line {
            facts.push((symptom.title(), format!("in the {}", place.describe(&agent.title))));
        } else if is_beyond_provider {
            facts.push((symptom.title(), "beyond the provider's first router".to_string()));
        }
    }
    let addresses = [("Public address", line.public_address), ("Provider's router", line.provider)];
    for (label, address) in addresses {
        facts.push((label, address.map_or("not known".to_string(), |address| address.to_string())));
    }
    facts.extend(agent.note.clone().map(|note| ("Note", note)));
    facts
}
