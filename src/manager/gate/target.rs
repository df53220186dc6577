//! The rules for a target's outage and recovery, and for a site that has lost a target.

use std::time::Duration;

use super::unsteady::Steadiness;
use super::{Hold, Holds, Rule, delays};
use crate::model::Wall;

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

/// Returns the hold on a target's recovery, which has left a site behind `since` that time.
pub(crate) fn hold_recovery(since: Option<Wall>, now: Wall) -> Option<Hold> {
    Holds::at(now).after(Rule::Partial, since, delays::PARTIAL).decisive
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

/// A site's failure to reach a target that is up overall, which has not been announced yet.
pub(crate) struct NewLoss {
    /// When the failure began, without the time that has another cause. `None` while it has one.
    pub from: Option<Wall>,
    /// Whether the site has lost a dependency too, or resolves no name while this is a DNS check.
    pub has_lost_dependency: bool,
    /// When the agent connected, or `None` unless it is online and its results are current.
    pub connected_at: Option<Wall>,
    /// The time of the site's latest probe, if that failed.
    pub failed_at: Option<Wall>,
    /// The latest time at which another agent reached the target.
    pub reached_at: Option<Wall>,
}

/// Agents notice at different times that a server has failed or returned. A site's failure is therefore
/// its own only if it has lasted, and the target has answered somebody else in the meantime.
pub(crate) fn hold_loss(loss: &NewLoss, steadiness: &Steadiness, now: Wall) -> Option<Hold> {
    let wait = loss.from.and_then(|from| steadiness.hold(Some(from), now));
    let is_proven = loss.from.zip(loss.connected_at).is_some_and(|(from, connected_at)| {
        let halfway = from.after(now.since(from).min(delays::LOST_TARGET) / 2);
        let must_fail_at = halfway.max(connected_at.after(delays::GRACE_AFTER_RECONNECT));
        wait.is_some() || (loss.failed_at >= Some(must_fail_at) && loss.reached_at >= Some(halfway))
    });
    Holds::at(now)
        .and(wait)
        .when(Rule::Dependency, loss.has_lost_dependency)
        .when(Rule::Uncertain, !is_proven)
        .decisive
}
