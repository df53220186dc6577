//! Collects the evidence from which the gate decides whether to hold an agent's problem.

use super::live_agent::LiveAgent;
use super::origin::Origin;
use super::site::Sites;
use crate::base::units::AddressScope;
use crate::manager::board::rows::Rows;
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::{OwnSite, SiteTimeline};
use crate::manager::gate::site::Problem;
use crate::model::Wall;
use crate::model::alert::Condition;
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

/// How an agent stopped responding, if no remote place is left in contact.
pub(super) enum Vanished {
    /// There is no other place, or the others were gone before.
    Alone,
    Together,
}

/// Returns how `agent`, which has been away `since` that time, has vanished. Returns `None` if it closed
/// its connection, or another remote agent has responded since.
pub(super) fn vanished(
    agents: &[LiveAgent],
    sites: &Sites,
    agent: &LiveAgent,
    since: Wall,
) -> Option<Vanished> {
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
        return None;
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
            return None;
        }
    }
    Some(if has_other_place { Vanished::Together } else { Vanished::Alone })
}

/// Returns the facts about the agent's problem, if it has one. `resumed_at` is when the manager's host last
/// woke up or regained its network, and `own_timeline` is that of its site.
pub(super) fn problem(
    agent: &LiveAgent,
    timeline: &SiteTimeline,
    own: &OwnSite,
    own_timeline: Option<&SiteTimeline>,
    resumed_at: Wall,
    now: Wall,
) -> Option<Problem> {
    let is = agent.announced.problem()?;
    let away = agent.away(is.since);
    let own_timeline = own_timeline.filter(|_| away.is_apart);
    let returned_at = own_timeline.and_then(|own| own.line_returned_at(is.since));
    // The manager's own sleep loses all places too, but leaves its address alone.
    let vanished_at =
        agent.site.vanished_at.filter(|at| *at >= resumed_at && away.coincides_with(*at));
    let grace_end = match is.condition {
        Condition::UplinkDown => agent
            .site
            .restart_explaining(Span { from: is.since, until: now }, true)
            .map(|at| timeline.grace_end(at)),
        // Name servers often return later than the line.
        Condition::Trouble if agent.has_only_unresolved_names() => {
            timeline.lookups_due_at(is.since)
        }
        _ => None,
    };
    Some(Problem {
        is,
        grace_end,
        own_site: *own,
        resumed_at,
        away,
        new_address_at: returned_at.max(vanished_at),
    })
}
