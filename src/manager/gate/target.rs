//! The rules for a target's outage and recovery, and for a site that has lost a target.

use std::time::Duration;

use super::delays::{self, Damping};
use super::{Hold, Rule};
use crate::model::Wall;
use crate::model::maintenance::Span;

/// An outage that has not been announced yet.
pub(crate) struct NewOutage {
    pub noticed_at: Wall,
    /// Whether an agent has yet to send its first report on the target, a dependency or an anchor.
    pub awaits_first_report: bool,
    /// Whether a quorum remains without the failures that a dependency or a line may yet explain.
    pub is_certain: bool,
    /// If an outage of a site took the target with it, the time at which that site was back.
    pub site_back_at: Option<Wall>,
}

pub(crate) fn hold_outage(outage: &NewOutage, now: Wall) -> Option<Hold> {
    let mut holds = Vec::new();
    if outage.awaits_first_report {
        holds.push(Rule::Uncertain.for_now());
    }
    if !outage.is_certain {
        holds.push(Rule::Uncertain.until(outage.noticed_at.after(delays::UNCERTAIN)));
    }
    holds.extend(outage.site_back_at.map(|at| Rule::Grace.until(at.after(delays::GRACE))));
    Hold::longest(&holds, now)
}

/// A target that was announced as slow, and is fast again.
pub(crate) struct FastAgain {
    pub since: Wall,
    pub interval: Duration,
    /// The end of the previous slow period and the start of the latest, if there were two.
    pub previous_gap: Option<(Wall, Wall)>,
    /// Whether its replies still take more than half of its limit.
    pub is_near_limit: bool,
}

pub(crate) fn hold_end_of_slowness(target: &FastAgain, now: Wall) -> Option<Hold> {
    let within = delays::SLOW_TARGET.within.max(target.interval * delays::SLOW_TARGET_PROBES);
    let damping = Damping { within, ..delays::SLOW_TARGET };
    let is_wavering = target.is_near_limit
        || target
            .previous_gap
            .is_some_and(|(ended_at, from)| damping.is_relapse(Some(ended_at), from));
    hold_recovery(damping, 1 + u64::from(is_wavering), target.since, now)
}

/// Holds the recovery from the last of so many `episodes` in a row, which `ended_at` that time.
pub(crate) fn hold_recovery(
    damping: Damping,
    episodes: u64,
    ended_at: Wall,
    now: Wall,
) -> Option<Hold> {
    let wait = damping.recovery_wait(episodes);
    (now.since(ended_at) < wait).then_some(Rule::Damping.until(ended_at.after(wait)))
}

/// A site's failure to reach a target that is up overall, which has not been announced yet.
pub(crate) struct NewLoss {
    /// When the failure began, or when the site regained the target's dependencies if that is later.
    pub from: Wall,
    /// Whether the site has lost one of those too, or resolves no name while this is a DNS check.
    pub has_lost_dependency: bool,
    /// When the agent connected, or `None` unless it is online and its results are current.
    pub connected_at: Option<Wall>,
    /// The finished outages of the site, and of the manager's, where shared targets often are.
    pub site_outages: Vec<Span>,
    /// The time of the site's latest probe, if that failed.
    pub failed_at: Option<Wall>,
    /// The latest time at which another agent reached the target.
    pub reached_at: Option<Wall>,
}

/// Agents notice at different times that a server has failed or returned. A site's failure is therefore
/// its own only if it has lasted, and the target has answered somebody else in the meantime.
pub(crate) fn hold_loss(loss: &NewLoss, now: Wall) -> Option<Hold> {
    let Some(connected_at) = loss.connected_at else { return Some(Rule::Uncertain.for_now()) };
    if loss.has_lost_dependency {
        return Some(Rule::Dependency.for_now());
    }
    // A line that keeps dropping must not put the loss off for ever.
    let explains_until = loss.from.after(delays::GRACE + delays::LOST_TARGET);
    let outages = loss.site_outages.iter().filter(|outage| outage.from < explains_until);
    let grace_end =
        outages.map(|outage| outage.until.after(delays::GRACE)).max().unwrap_or_default();
    let unexplained_from = loss.from.max(grace_end);
    let due = unexplained_from.after(delays::LOST_TARGET);
    if now < due {
        let rule = if now < grace_end { Rule::Grace } else { Rule::Partial };
        return Some(rule.until(due));
    }

    let halfway = unexplained_from.after(delays::LOST_TARGET / 2);
    let must_fail_at = halfway.max(connected_at.after(delays::GRACE_AFTER_RECONNECT));
    let is_proven = loss.failed_at >= Some(must_fail_at) && loss.reached_at >= Some(halfway);
    (!is_proven).then_some(Rule::Uncertain.for_now())
}
