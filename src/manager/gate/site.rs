//! The rules for the problems of a site.
//!
//! The event log has a problem even while it is held, and it still explains the agent's unchecked targets.

use std::time::Duration;

use super::unsteady::Steadiness;
use super::{Hold, Rule, delays};
use crate::manager::evaluate::site::{Away, OwnSite};
use crate::model::Wall;
use crate::model::alert::{Condition, TimedCondition};

/// A site that has no contact, has lost its network, or has an agent in trouble.
pub(crate) struct Problem {
    pub is: TimedCondition,
    /// When the outage began, which may have had another condition at first.
    pub down_since: Wall,
    pub outage_after: Option<Duration>,
    /// If the problem may be part of the site's return from an outage, the end of that outage.
    pub site_back_at: Option<Wall>,
    pub own_site: OwnSite,
    /// When the manager's host last woke up or regained its network.
    pub resumed_at: Wall,
    /// The disconnection, if that is the problem.
    pub away: Away,
    /// When the manager may have got a new address: its line returned from an interruption, or all
    /// remote places stopped responding together.
    pub new_address_at: Option<Wall>,
}

pub(crate) fn hold(site: &Problem, steadiness: &Steadiness, now: Wall) -> Option<Hold> {
    let mut holds = Vec::from_iter(hold_for_manager(site, now));
    if site.is.condition.is_site_outage() {
        holds.extend(
            site.outage_after.map(|after| Rule::OutageAfter.until(site.is.since.after(after))),
        );
        holds.extend(steadiness.hold_outage(site.down_since, site.outage_after));
    }
    holds.extend(site.site_back_at.map(|at| Rule::Grace.until(at.after(delays::GRACE))));
    Hold::longest(&holds, now)
}

/// Returns the rule under which the problem may be the manager's own, if any.
pub(crate) fn hold_for_manager(site: &Problem, now: Wall) -> Option<Hold> {
    let TimedCondition { condition, since } = site.is;
    let mut holds = Vec::new();
    if condition.is_site_outage() && since < site.resumed_at {
        holds.push(Rule::Reconnect.until(site.resumed_at.after(delays::RECONNECT)));
    }
    if condition == Condition::Away {
        if site.own_site.explains(site.away) {
            holds.push(Rule::OwnLine.for_now());
        }
        holds.extend(site.own_site.may_explain_until(site.away).map(|at| Rule::OwnLine.until(at)));
        holds.extend(
            site.new_address_at.map(|at| Rule::NewAddress.until(at.after(delays::NEW_ADDRESS))),
        );
    }
    Hold::longest(&holds, now)
}

/// Returns whether a site that stopped responding at `since` may only be waiting for dynamic DNS. Ask this
/// only if it dials a name, and no other site can show whether that name still leads to the manager.
pub(crate) fn may_await_dns(since: Wall, now: Wall) -> bool {
    now.since(since) < delays::NEW_ADDRESS
}
