//! Keeps an agent's problem from the alert receivers while it is probably not worth a message.
//!
//! The event log still has the problem, and it still explains the agent's unchecked targets.

use std::time::Duration;

use super::link_state::AWAY_AFTER;
use super::live_agent::LiveAgent;
use super::origin::Origin;
use super::site::Sites;
use crate::base::units::AddressScope;
use crate::manager::board::rows::Rows;
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::{OwnSite, SiteTimeline};
use crate::model::Wall;
use crate::model::alert::{Condition, TimedCondition};
use crate::model::maintenance::Span;
use crate::net::link::protocol::KEEPALIVE_INTERVAL_S;

/// How long the sites may take to find the manager at a new address. A receiver then waits a little
/// more than a keepalive interval, which makes three minutes.
const NEW_ADDRESS_WITHIN: Duration = Duration::from_secs(180 - KEEPALIVE_INTERVAL_S - 1);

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

/// Returns whether all remote places, and at least two, stopped responding along with `agent`, which
/// has been away `since` that time. Those that were gone before don't count.
pub(super) fn have_all_vanished(
    agents: &[LiveAgent],
    sites: &Sites,
    agent: &LiveAgent,
    since: Wall,
) -> bool {
    // No agent can respond while the manager is stopped.
    let mut away = agent.away(since);
    let stopped = sites.stops.within(Span { from: since, until: away.noticed_at });
    away.noticed_at = away.noticed_at.before(stopped);
    // The place of an agent that has not connected since the manager's start is unknown.
    let is_unplaced = |agent: &LiveAgent| {
        agent.link.as_ref().is_some_and(|it| !it.connected && it.since <= sites.stops.started_at)
    };
    let is_remote = |agent: &LiveAgent| {
        is_unplaced(agent) || agent.origin().is_some_and(Origin::is_apart_from_manager)
    };
    if !is_remote(agent) || !away.has_timed_out() {
        return false;
    }
    let mut has_other_place = false;
    for (index, other) in AgentNo::all(agents).zip(agents).filter(|(_, other)| is_remote(other)) {
        let last_seen = other.link.as_ref().and_then(|link| link.last_seen);
        // It may have reconnected already.
        if last_seen.into_iter().chain(sites.last_lost_at(index)).any(|at| away.coincides_with(at))
        {
            has_other_place |=
                agent.is_apart_from(other) || (is_unplaced(other) && other.name != agent.name);
        } else if last_seen > Some(away.since) {
            return false;
        }
    }
    has_other_place
}

/// Returns the time until which the agent's announced problem is held back, if it is at `now`.
/// `resumed_at` is when the manager's host last woke up or regained its network, and
/// `own_timeline` is that of its site.
pub(super) fn held_until(
    agent: &LiveAgent,
    own: &OwnSite,
    own_timeline: Option<&SiteTimeline>,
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
        Condition::Away => {
            let away = agent.away(since);
            holds.extend(own.may_explain_until(away));
            let own_timeline = own_timeline.filter(|_| away.is_apart);
            let returned_at = own_timeline.and_then(|own| own.line_returned_at(since));
            // The manager's own sleep loses all places too, but leaves its address alone.
            let vanished_at =
                agent.site.vanished_at.filter(|at| *at >= resumed_at && away.coincides_with(*at));
            holds.extend(returned_at.max(vanished_at).map(|at| at.after(NEW_ADDRESS_WITHIN)));
        }
        Condition::UplinkDown if agent.site.is_startup(Span { from: since, until: now }, true) => {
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
