//! The rules for a target's outage and recovery, and for a site that has lost a target.

use std::time::Duration;

use super::{Hold, Holds, Rule, delays};
use crate::model::Wall;
use crate::model::maintenance::Span;

/// What is known about a change of a target that has not been announced yet.
#[derive(Default)]
pub(crate) struct NewState {
    /// Whether a result that is about to arrive may undo it, such as an agent's first report.
    pub awaits_results: bool,
    /// When an outage was noticed, if a dependency or a line may yet explain it.
    pub uncertain_since: Option<Wall>,
    /// If an outage of a site took the target with it, the time at which that site was back.
    pub site_back_at: Option<Wall>,
    pub fast_again: Option<FastAgain>,
}

pub(crate) fn hold_change(target: &NewState, now: Wall) -> Option<Hold> {
    Holds::at(now)
        .when(Rule::Uncertain, target.awaits_results)
        .after(Rule::Uncertain, target.uncertain_since, delays::UNCERTAIN)
        .after(Rule::Grace, target.site_back_at, delays::GRACE)
        .until(Rule::Damping, target.fast_again.as_ref().and_then(FastAgain::steady_at))
        .decisive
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

impl FastAgain {
    /// Returns when the target will have been fast for long enough, if it may well be slow again.
    fn steady_at(&self) -> Option<Wall> {
        let wait = delays::SLOW_TARGET.max(self.interval * delays::SLOW_TARGET_PROBES);
        let has_relapsed = self.previous_gap.is_some_and(|(end, start)| start.since(end) < wait);
        (self.is_near_limit || has_relapsed).then(|| self.since.after(wait))
    }
}

/// Holds the recovery from the last of so many `losses` in a row, which `ended_at` that time.
pub(crate) fn hold_recovery(
    losses: u64,
    ended_at: Wall,
    is_flapping: bool,
    now: Wall,
) -> Option<Hold> {
    Holds::at(now)
        .when(Rule::Damping, is_flapping)
        .after(Rule::Damping, Some(ended_at), delays::REPEATED_LOSS.recovery_wait(losses))
        .decisive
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
    // A line that keeps dropping must not put the loss off for ever.
    let explains_until = loss.from.after(delays::GRACE + delays::LOST_TARGET);
    let outages = loss.site_outages.iter().filter(|outage| outage.from < explains_until);
    let grace_end =
        outages.map(|outage| outage.until.after(delays::GRACE)).max().unwrap_or_default();
    let unexplained_from = loss.from.max(grace_end);
    let due = unexplained_from.after(delays::LOST_TARGET);
    let halfway = unexplained_from.after(delays::LOST_TARGET / 2);
    let is_proven = loss.connected_at.is_some_and(|at| {
        let must_fail_at = halfway.max(at.after(delays::GRACE_AFTER_RECONNECT));
        now < due || (loss.failed_at >= Some(must_fail_at) && loss.reached_at >= Some(halfway))
    });
    Holds::at(now)
        .when(Rule::Dependency, loss.has_lost_dependency)
        .when(Rule::Uncertain, !is_proven)
        .until(if now < grace_end { Rule::Grace } else { Rule::Partial }, Some(due))
        .decisive
}
