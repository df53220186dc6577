//! Reduces the status of agents to what a group may see: the lines of the sites that it has to itself.

use crate::fleet::Catalogue;
use crate::manager::board::{AgentStatus, LinkState};
use crate::model::symptom::Symptom;
use crate::model::{Name, Wall};

/// Returns the lines of those `agents` that belong to `group` alone. An agent that serves several
/// groups is at the operator's site, for all we know.
pub(super) fn lines_of_group(
    agents: &[AgentStatus],
    group: &Name,
    catalogue: &Catalogue,
) -> Vec<AgentStatus> {
    let mut lines = Vec::new();
    for agent in agents {
        if let Some(since) = catalogue.exclusive_since(&agent.name, group) {
            lines.push(line_only(agent, since));
        }
    }
    lines
}

/// Returns the state of an agent's line from `visible_from` on, without addresses, notes, errors, or
/// anything about targets and other sites. Every field is listed, so that a new one can't be passed
/// on by accident.
fn line_only(agent: &AgentStatus, visible_from: Wall) -> AgentStatus {
    let clamp = |at: Wall| at.max(visible_from);
    let mut line = agent.line;
    line.provider = None;
    line.public_address = None;
    line.since = line.since.map(clamp);
    line.good_since = line.good_since.map(clamp);
    for symptom in Symptom::ALL {
        if let Some(period) = &mut line.symptoms[symptom] {
            period.from = clamp(period.from);
        }
    }
    let link = agent.link.as_ref().map(|link| LinkState {
        connected: link.connected,
        since: clamp(link.last_contact()),
        ..LinkState::default()
    });
    AgentStatus {
        name: agent.name.clone(),
        title: agent.title.clone(),
        is_only_site: false,
        managers_outage: None,
        link,
        uplink_down: agent.uplink_down.map(clamp),
        has_reported: agent.has_reported,
        is_lost: agent.is_lost,
        loss: line.quality.loss(),
        blindness: Vec::new(),
        is_guessing: false,
        is_line_unmonitored: false,
        line,
        note: None,
        is_muted: agent.is_muted,
        is_in_maintenance: agent.is_in_maintenance,
        is_alert_held: false,
        instability: agent.instability.filter(|it| it.last_failed_at >= visible_from),
        lost_target_since: None,
        line_alert: None,
    }
}
