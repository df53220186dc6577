//! Keeps an agent's problem from the alert receivers while it is probably not worth a message.
//!
//! The event log still has the problem, and it still explains the agent's unchecked targets.

use super::link_state::AWAY_AFTER;
use super::live_agent::LiveAgent;
use super::origin::Origin;
use crate::base::units::AddressScope;
use crate::manager::board::rows::Rows;
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::OwnSite;
use crate::model::Wall;
use crate::model::alert::{Condition, TimedCondition};
use crate::model::maintenance::Span;

/// Collects what is known about the manager's own site. `own` is the built-in agent.
pub(super) fn own_site(agents: &[LiveAgent], rows: &Rows, own: AgentNo, now: Wall) -> OwnSite {
    let path = agents[own.0].link.as_ref().and_then(|link| link.path);
    // This takes time in proportion to the number of rows, so skip it unless it matters.
    let mut absences = agents.iter().filter_map(|agent| agent.announced.since(Condition::Away));
    let is_needed = absences.any(|since| now.since(since) < OwnSite::DETECTED_WITHIN);
    OwnSite {
        offline_since: agents[own.0].uplink_down,
        is_lan_down: path.is_some_and(|path| path.lan.is_some()),
        confirmed_at: if is_needed { confirmed_at(agents, rows, own) } else { None },
    }
}

/// Returns the last time at which anything beyond the manager's line responded, or `None` if the
/// built-in agent, `own`, has no way to detect an outage of that line.
fn confirmed_at(agents: &[LiveAgent], rows: &Rows, own: AgentNo) -> Option<Wall> {
    let mut public = rows
        .of_agent(own)
        .map(|row| &rows[row])
        .filter(|row| row.scope() == Some(AddressScope::Public))
        .peekable();
    let line = agents[own.0].link.as_ref().and_then(|link| link.line);
    if public.peek().is_none() && line.is_none_or(|line| line.addresses.provider.is_none()) {
        return None;
    }
    let outside = agents.iter().filter(|agent| agent.origin().is_some_and(Origin::is_outside));
    let contacts = outside.filter_map(|agent| agent.link.as_ref()?.last_seen);
    Some(public.filter_map(|row| row.last_success_at).chain(contacts).max().unwrap_or_default())
}

/// Returns the time until which the agent's announced problem is held back, if it is at `now`.
/// `resumed_at` is when the manager's host last woke up or regained its network.
pub(super) fn held_until(
    agent: &LiveAgent,
    own: &OwnSite,
    resumed_at: Wall,
    now: Wall,
) -> Option<Wall> {
    let TimedCondition { condition, since } = agent.announced.problem()?;
    let mut holds = Vec::new();
    if condition.is_site_outage() {
        holds.push(since.after(agent.outage_after));
        // Connections and networks need a moment to return after the manager has been away.
        holds.extend((since < resumed_at).then(|| resumed_at.after(AWAY_AFTER)));
    }
    match condition {
        Condition::Away if own.explains(agent.away(since)) => holds.push(now.after(AWAY_AFTER)),
        Condition::Away => holds.extend(own.may_explain_until(agent.away(since))),
        Condition::UplinkDown if agent.site.is_power_cut(Span { from: since, until: now }) => {
            holds.extend(agent.site.starts_up_until());
        }
        // Name servers often return later than the line.
        Condition::Trouble if agent.has_only_unresolved_names() => {
            holds.extend(agent.site.settles_at());
        }
        _ => {}
    }
    holds.into_iter().max().filter(|until| *until > now)
}
