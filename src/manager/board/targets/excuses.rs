//! Finds out until when a target's problem had an excuse, and whether a probe has seen it since.
//!
//! The excuses are silences and maintenance, the grace after an outage of a site, a dependency that was or
//! may have been down, and a threshold such as `outage_after`. A heartbeat has no use for this, because its
//! state is always current.

use std::time::Duration;

use super::{Evidence, LiveTarget, Round};
use crate::manager::board::rows::LiveRow;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::evaluate::suppression::min_outage;
use crate::manager::gate::target::LatestResults;
use crate::manager::gate::{Hold, delays};
use crate::model::Wall;
use crate::model::alert::{Condition, TimedCondition};
use crate::model::maintenance::Span;

impl LiveTarget {
    /// Returns the gate's hold if the target `is` down or slow only according to excused results.
    pub(super) fn hold_after_excuse(
        &self,
        target: TargetNo,
        is: TimedCondition,
        Round { evidence, muted, now }: Round<'_>,
    ) -> Option<Hold> {
        let rows = evidence.rows;
        if self.muted.is_some() || !matches!(is.condition, Condition::Down | Condition::Slow) {
            return None;
        }
        let results = latest_results(&rows.agreeing(target, is.condition), is.condition)?;
        let last_seen_at = results.failed_at.unwrap_or(is.since);

        let mut ends = Vec::from_iter(self.unmuted_at);
        let started_at = rows.any_row(target).created_at;
        if last_seen_at < started_at
            && muted.cause(rows.name_and_group(target), last_seen_at).is_some()
        {
            // The mute may have ended before the manager started.
            ends.push(started_at);
        }
        if is.condition == Condition::Down {
            ends.extend(self.steadiness.must_fail_at(is.since));
        }
        if is.condition == Condition::Down && !self.announced.is(Condition::Down) {
            let outage = Span { from: is.since, until: last_seen_at };
            ends.extend(evidence.site_back_at(target, outage).map(|at| at.after(delays::GRACE)));
            ends.extend(evidence.dependencies_excuse_until(target, is.since));
            ends.extend(evidence.suppressed_until(target));
        }
        results.hold(ends.into_iter().filter(|end| *end <= now).max(), now)
    }
}

impl Evidence<'_> {
    /// See [`LatestResults::proven_part`].
    pub(super) fn proven_part(&self, target: TargetNo, outage: Span) -> Span {
        let last_moment = outage.until.offset_by(-1);
        let mut voters = Vec::new();
        for row in self.rows.of_target(target) {
            if self.rows.timeline(row).at(last_moment) == Some(State::Down) {
                voters.push(&self.rows[row]);
            }
        }
        match latest_results(&voters, Condition::Down) {
            Some(results) => results.proven_part(outage),
            None => Span { until: last_moment, ..outage },
        }
    }

    /// Returns until when the dependencies that count as up excuse an outage of `target` that began at `since`.
    /// Until they answer, they may be down without enough probes to confirm it, or without any probe that
    /// sees it. The target therefore also gets time to return after that answer.
    ///
    /// Rows only keep their latest results, so this may go by a later answer than the first. It assumes that no
    /// dependency is probed less often than the target, or a daily one would excuse nearly everything.
    pub(super) fn dependencies_excuse_until(&self, target: TargetNo, since: Wall) -> Option<Wall> {
        let rows = self.rows;
        let mut latest_end = None;
        for parent in rows.layout().parents(target) {
            let interval = rows.rules(parent).interval.min(rows.rules(target).interval);
            let witnesses = rows.agreeing(parent, Condition::Fine);
            let ends = witnesses.iter().map(|row| end_of_excuse(row, interval, since));
            latest_end = latest_end.max(ends.min());
        }
        latest_end
    }

    /// If the target has stayed down after an outage of a dependency, returns when that began to count.
    fn suppressed_until(&self, target: TargetNo) -> Option<Wall> {
        match self.rows.target_timeline(target).changes[..] {
            [.., (_, State::Unreachable), (back_at, State::Down)] => {
                Some(back_at.after(min_outage(self.rows.rules(target))))
            }
            _ => None,
        }
    }
}

/// Returns until when one agent's view of a `dependency` excuses an outage that began at `since`.
fn end_of_excuse(dependency: &LiveRow, interval: Duration, since: Wall) -> Wall {
    let answered_at = dependency.last_success_at.filter(|at| *at >= since).unwrap_or(Wall::LAST);
    if dependency.last_failure_at >= Some(since) {
        answered_at.min(since.after(interval * 2)).after(delays::return_after_dependency(interval))
    } else {
        answered_at.min(since.after(interval)).after(delays::return_after_unseen_reboot(interval))
    }
}

/// Sums up the results of `rows`, which see their target in this `condition`. Returns `None` if there are
/// no rows, or they are a heartbeat's.
pub(super) fn latest_results(rows: &[&LiveRow], condition: Condition) -> Option<LatestResults> {
    let settings = &rows.first().filter(|row| !row.target.kind.is_heartbeat())?.target;
    Some(LatestResults {
        failed_at: rows.iter().filter_map(|row| last_seen_in(row, condition)).max(),
        probed_at: rows.iter().filter_map(|row| row.last_success_at.max(row.last_failure_at)).max(),
        next_within: delays::next_result(settings),
    })
}

/// Returns when a probe last found the target of `row` down, or else slow, if that is known.
fn last_seen_in(row: &LiveRow, condition: Condition) -> Option<Wall> {
    if condition == Condition::Down { row.last_failure_at } else { row.last_slow_at }
}
