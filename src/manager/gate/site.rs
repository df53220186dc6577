//! The rules for the problems of a site.
//!
//! The event log has a problem even while it is held, and it still explains the agent's unchecked targets.

use super::damper::Damper;
use super::{Hold, Holds, Rule, delays};
use crate::manager::evaluate::site::{Away, OwnSite};
use crate::model::Wall;
use crate::model::alert::{Condition, TimedCondition};

/// A site that has no contact, has lost its network, or has an agent in trouble.
pub struct Problem {
    pub is: TimedCondition,
    /// If the problem may be part of the site's return from an outage, the end of the time for that.
    pub grace_end: Option<Wall>,
    pub own_site: OwnSite,
    /// When the manager's host last woke up or regained its network.
    pub resumed_at: Wall,
    /// The disconnection, if that is the problem.
    pub away: Away,
    /// When the manager may have got a new address: its line returned from an interruption, or all
    /// remote places stopped responding together.
    pub new_address_at: Option<Wall>,
}

/// Returns the rule under which the problem may have a cause elsewhere, if any.
pub fn hold(site: &Problem, now: Wall) -> Option<Hold> {
    Holds::at(now).and(hold_for_manager(site, now)).until(Rule::Grace, site.grace_end).decisive
}

/// Returns the rule under which the problem may be the manager's own, if any.
pub fn hold_for_manager(site: &Problem, now: Wall) -> Option<Hold> {
    let TimedCondition { condition, since } = site.is;
    let resumed_at = Some(site.resumed_at).filter(|at| condition.is_site_outage() && since < *at);
    let mut holds = Holds::at(now).after(Rule::Reconnect, resumed_at, delays::RECONNECT);
    if condition == Condition::Away {
        holds = holds
            .when(Rule::OwnLine, site.own_site.explains(site.away))
            .until(Rule::OwnLine, site.own_site.may_explain_until(site.away))
            .after(Rule::NewAddress, site.new_address_at, delays::NEW_ADDRESS);
    }
    holds.decisive
}

/// What is known about the symptoms of a line. Nothing is, while its site is out of contact.
#[derive(Debug, Default)]
pub struct Symptoms {
    pub is_any_present: bool,
    /// Whether a severe period has ended, but not yet its episode. This stands while the site is out of contact.
    pub may_relapse: bool,
    /// When severe loss began on the path to the manager, whose own line may share it.
    pub shared_loss_since: Option<Wall>,
    /// Whether the manager's own line may yet turn out to explain a mild symptom.
    pub awaits_own_line: bool,
}

/// Returns the hold on news about a line, whose alert about `mild` symptoms may be open. Its site last
/// `recovered_at` that time.
pub fn hold_line(
    line: &Symptoms,
    mild: &Damper,
    recovered_at: Option<Wall>,
    now: Wall,
) -> Option<Hold> {
    let has_paused = mild.open_since.is_some() && !line.is_any_present;
    let quiet_at = mild.quiet_at(recovered_at).filter(|at| now < *at).unwrap_or(Wall::LAST);
    Holds::at(now)
        .until(Rule::Lull, has_paused.then_some(quiet_at))
        .when(Rule::Lull, line.may_relapse)
        .after(Rule::OwnLine, line.shared_loss_since, delays::OWN_SYMPTOM)
        .when(Rule::OwnLine, line.awaits_own_line)
        .decisive
}

/// Returns whether a site that stopped responding at `since` may only be waiting for dynamic DNS. Ask this
/// only if it dials a name, and no other site can show whether that name still leads to the manager.
pub fn may_await_dns(since: Wall, now: Wall) -> bool {
    now.since(since) < delays::NEW_ADDRESS
}
