//! The rules for a target's outage and recovery, and for a site that has lost a target.

use std::time::Duration;

use super::unsteady::Steadiness;
use super::{Hold, Holds, Rule, delays};
use crate::manager::evaluate::layout::TargetNo;
use crate::model::Wall;
use crate::model::maintenance::Span;

/// What is known about a change of a target that has not been announced yet.
#[derive(Default)]
pub struct NewState {
    /// Whether a result that is about to arrive may undo it, such as an agent's first report.
    pub awaits_results: bool,
    /// When an outage was noticed, if a line may yet explain it.
    pub uncertain_since: Option<Wall>,
    pub interval: Duration,
    /// The longest excuse for an outage.
    pub excuse: Option<Excuse>,
    pub fast_again: Option<FastAgain>,
}

/// A reason why an outage may not be the target's own, unless a probe fails after the time `until`.
#[derive(Debug, Clone, Copy)]
pub struct Excuse {
    pub rule: Rule,
    pub until: Wall,
    /// The dependency that it concerns. Otherwise the timeline or an outage of a site provides it.
    pub dependency: Option<TargetNo>,
}

pub fn hold_change(target: &NewState, now: Wall) -> Option<Hold> {
    let excused =
        target.excuse.and_then(|it| Holds::at(now).until(it.rule, Some(it.until)).decisive);
    Holds::at(now)
        .and(excused)
        .when(Rule::Uncertain, target.awaits_results)
        .after(Rule::Uncertain, target.uncertain_since, delays::uncertain(target.interval))
        .until(Rule::Damping, target.fast_again.as_ref().and_then(FastAgain::steady_at))
        .decisive
}

/// The latest results of the agents that see a problem.
#[derive(Debug, Clone, Copy)]
pub struct LatestResults {
    /// When the latest probe started that showed the problem.
    pub failed_at: Option<Wall>,
    /// When the latest probe started, whatever it showed.
    pub probed_at: Option<Wall>,
    /// See [`delays::next_result`].
    pub next_within: Duration,
}

impl LatestResults {
    /// Holds a problem that was `excused_until` some past time, unless it has been seen since.
    ///
    /// Excuses end by the clock, when the latest result may be minutes old. A success in the meantime
    /// renews the wait, because the next result either confirms the recovery or shows the problem again.
    pub fn hold(&self, excused_until: Option<Wall>, now: Wall) -> Option<Hold> {
        let end = excused_until.filter(|end| self.failed_at < Some(*end) && *end <= now)?;
        let start = self.probed_at.max(Some(end));
        Holds::at(now).after(Rule::OldResult, start, self.next_within).decisive
    }

    /// Returns the part of a finished `outage` that an excuse has to cover. The rest was only the wait for
    /// the probe that found the recovery.
    pub fn proven_part(&self, outage: Span) -> Span {
        let last_moment = outage.until.offset_by(-1);
        let failed_at = self.failed_at.unwrap_or(last_moment).min(last_moment);
        Span { until: failed_at.max(outage.until.before(self.next_within)), ..outage }
    }
}

/// Returns the hold on a target's recovery, which has left a site behind `since` that time.
pub fn hold_recovery(since: Option<Wall>, now: Wall) -> Option<Hold> {
    Holds::at(now).after(Rule::Partial, since, delays::PARTIAL).decisive
}

/// A target that was announced as slow, and is fast again.
pub struct FastAgain {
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
pub struct NewLoss {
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
pub fn hold_loss(loss: &NewLoss, steadiness: &Steadiness, now: Wall) -> Option<Hold> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ProbeSettings;

    fn at(second: u64) -> Wall {
        Wall(second * 1000)
    }

    fn results(interval_s: u64, failed_s: u64, probed_s: u64) -> LatestResults {
        let settings =
            ProbeSettings::every(Duration::from_secs(interval_s), Duration::from_secs(3));
        LatestResults {
            failed_at: Some(at(failed_s)),
            probed_at: Some(at(probed_s)),
            next_within: delays::next_result(&settings),
        }
    }

    #[test]
    fn an_alert_waits_for_one_result_after_an_excuse() {
        for (what, results, now_s, until_s) in [
            ("the default interval", results(10, 999, 999), 1000, Some(1013)),
            ("five minutes", results(300, 999, 999), 1000, Some(1303)),
            ("a day", results(86_400, 999, 999), 1000, Some(1360)),
            ("a newer failure", results(300, 1000, 1000), 1003, None),
            ("a first success", results(300, 990, 1290), 1310, Some(1593)),
            ("no result in time", results(300, 999, 999), 1303, None),
            ("the excuse lasts", results(300, 900, 900), 999, None),
        ] {
            let hold = results.hold(Some(at(1000)), at(now_s));
            assert_eq!(hold.and_then(Hold::until), until_s.map(at), "{what}");
        }
    }

    #[test]
    fn an_outage_is_proven_until_its_last_failure_or_the_limit_of_the_wait() {
        let outage = Span { from: at(100), until: at(1000) };
        for (failed_s, until) in [(800, at(800)), (200, at(640)), (2000, at(1000).offset_by(-1))] {
            assert_eq!(results(86_400, failed_s, 2000).proven_part(outage).until, until);
        }
    }

    #[test]
    fn an_outage_waits_two_intervals_for_its_line() {
        for (interval_s, until_s) in [(10, 60), (60, 120), (300, 600), (86_400, 600)] {
            let interval = Duration::from_secs(interval_s);
            let outage = NewState { uncertain_since: Some(at(0)), interval, ..NewState::default() };
            assert_eq!(hold_change(&outage, at(0)).and_then(Hold::until), Some(at(until_s)));
        }
    }
}
