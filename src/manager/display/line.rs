//! Describes a site's line in words, for the terminal, the pages and the report.

use crate::base::units::format_latency;
use crate::manager::board::AgentStatus;
use crate::manager::evaluate::site::{LineState, QualitySummary};
use crate::model::line::LossPlace;
use crate::model::symptom::Symptom;

use super::locations::StateClass;

/// Formats the packet loss, as in `2.1%` or `2.1% (unconfirmed)`, or returns `None` if it is unknown.
pub(crate) fn describe_loss(quality: &QualitySummary) -> Option<String> {
    let share = quality.loss().short_percent()?;
    Some(if quality.is_unconfirmed() { format!("{share} (unconfirmed)") } else { share })
}

/// Describes the measurements, as in `latency 18ms, jitter 2.1ms, packet loss 0%`, or returns `None`
/// if there are none.
pub(crate) fn describe_quality(quality: &QualitySummary) -> Option<String> {
    let mut parts = Vec::new();
    if let Some(latency) = quality.latency() {
        parts.push(format!("latency {}", format_latency(latency.p50_us)));
        parts.extend(latency.jitter_us.map(|us| format!("jitter {}", format_latency(us))));
    }
    parts.extend(describe_loss(quality).map(|loss| format!("packet loss {loss}")));
    if parts.is_empty() { None } else { Some(parts.join(", ")) }
}

/// Returns the class that gives the agent's line its colour.
pub(crate) fn line_class(agent: &AgentStatus) -> StateClass {
    match agent.line.state {
        LineState::Down => StateClass::Down,
        LineState::Degraded => StateClass::Slow,
        LineState::Up if agent.line.is_backup == Some(true) => StateClass::Slow,
        LineState::Up => StateClass::Up,
        LineState::Unknown => StateClass::Unreachable,
    }
}

/// Returns sentences that explain what is not known about the line, and what to do about it.
pub(crate) fn line_hints(agent: &AgentStatus) -> Vec<&'static str> {
    let mut hints = Vec::new();
    if agent.line.needs_public_target {
        hints.push("To monitor the line, add one public target for this agent.");
    } else if agent.line.quality.is_unconfirmed() {
        hints.push("Only one far end is measured. To confirm packet loss and be alerted to it, add a public target in another network for this agent.");
    }
    if agent.line.state == LineState::Degraded && agent.line.is_recovering {
        hints.push("The loss has stopped. The line recovers after five minutes without it.");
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
pub(crate) fn line_facts(agent: &AgentStatus) -> Vec<(&'static str, String)> {
    let line = &agent.line;
    let mut facts = Vec::new();
    facts.extend(describe_quality(&line.manager_path).map(|text| ("Path to the manager", text)));
    if let Some(family) = line.dead_family {
        facts.push(("IP families", format!("IPv{family} is down, and the other family works")));
    }
    if line.state == LineState::Degraded && line.place != LossPlace::Line {
        facts.push((
            Symptom::Loss.title(),
            format!("in the {}", line.place.describe(agent.name.as_str())),
        ));
    }
    let addresses = [("Public address", line.public_address), ("Provider's router", line.provider)];
    for (label, address) in addresses {
        facts.push((label, address.map_or("unknown".to_string(), |address| address.to_string())));
    }
    facts.extend(agent.note.clone().map(|note| ("Note", note)));
    facts
}
