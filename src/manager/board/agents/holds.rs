//! Keeps an agent's problem from the alert receivers while it is probably not worth a message.
//!
//! The event log still has the problem, and it still explains the agent's unchecked targets.

use std::time::Duration;

use super::link_state::AWAY_AFTER;
use super::live_agent::LiveAgent;
use super::origin::Origin;
use crate::base::units::AddressScope;
use crate::manager::board::rows::Rows;
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::SIGNIFICANT;
use crate::model::Wall;
use crate::model::alert::{Condition, TimedCondition};
use crate::model::config::BUILT_IN;
use crate::model::maintenance::Span;

/// How long the built-in agent may take to detect that its line is down.
const DETECTED_WITHIN: Duration = Duration::from_secs(60);
/// How long after an agent's last message its connection may still have worked.
const CONTACT_SPACING: Duration = Duration::from_secs(15);

/// What is known about the manager's own ability to reach its agents.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct OwnSite {
    /// When the built-in agent lost its network, while that lasts.
    offline_since: Option<Wall>,
    is_lan_down: bool,
    /// When the manager's host last woke up or regained its network.
    resumed_at: Wall,
    /// When the manager's line last worked, or `None` if nothing would detect its failure.
    confirmed_at: Option<Wall>,
}

impl OwnSite {
    pub fn new(agents: &[LiveAgent], rows: &Rows, woke_at: Wall, now: Wall) -> OwnSite {
        let Some(index) = agents.iter().position(|agent| agent.name.as_str() == BUILT_IN) else {
            return OwnSite { resumed_at: woke_at, ..OwnSite::default() };
        };
        let own = &agents[index];
        let path = own.link.as_ref().and_then(|link| link.path);
        // This takes time in proportion to the number of rows, so skip it unless it matters.
        let mut absences = agents.iter().filter_map(|agent| agent.announced.since(Condition::Away));
        let is_needed = absences.any(|since| now.since(since) < DETECTED_WITHIN);
        OwnSite {
            offline_since: own.uplink_down,
            is_lan_down: path.is_some_and(|path| path.lan.is_some()),
            resumed_at: woke_at.max(own.resumed_at),
            confirmed_at: if is_needed { confirmed_at(agents, rows, AgentNo(index)) } else { None },
        }
    }

    /// Returns the time until which the manager's own site may explain why `agent` has been away
    /// since `since`.
    fn explains_until(&self, agent: &LiveAgent, since: Wall, now: Wall) -> Option<Wall> {
        let origin = agent.origin();
        let needs_network = self.is_lan_down || origin.is_none_or(Origin::is_apart_from_manager);
        let is_offline = self.offline_since.is_some_and(|at| since.after(SIGNIFICANT) >= at);
        if is_offline && needs_network {
            return Some(now.after(AWAY_AFTER));
        }
        let is_unconfirmed = self.confirmed_at.is_some_and(|at| at < since.after(CONTACT_SPACING));
        // An agent that closed its connection itself was still reachable.
        let has_timed_out =
            agent.link.as_ref().is_some_and(|link| link.since.since(since) > CONTACT_SPACING);
        (is_unconfirmed && has_timed_out && needs_network).then(|| since.after(DETECTED_WITHIN))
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
pub(super) fn held_until(agent: &LiveAgent, own: &OwnSite, now: Wall) -> Option<Wall> {
    let TimedCondition { condition, since } = agent.announced.problem()?;
    let mut holds = Vec::new();
    if condition.is_site_outage() {
        holds.push(since.after(agent.outage_after));
        // Connections and networks need a moment to return after the manager has been away.
        holds.extend((since < own.resumed_at).then(|| own.resumed_at.after(AWAY_AFTER)));
    }
    match condition {
        Condition::Away => holds.extend(own.explains_until(agent, since, now)),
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
