//! Finds out until when a target's problem has an excuse, and whether a probe has seen it since.
//!
//! [`Round::excuses`] lists the other causes that an outage may have. An ongoing outage waits for them and then
//! for a newer failure, and a finished one is only news if it has outlasted them. The end of a silence or of a
//! threshold such as `outage_after` calls for a newer failure too. A heartbeat needs none, because its state is
//! always current.

use std::time::Duration;

use super::{LiveTarget, Round, TargetEvidence};
use crate::manager::board::rows::LiveRow;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::evaluate::lost_target::failed_since;
use crate::manager::gate::target::{Excuse, LatestResults};
use crate::manager::gate::{Hold, Rule, delays};
use crate::model::alert::{Condition, TimedCondition};
use crate::model::maintenance::Span;
use crate::model::{Wall, millis};

/// A reboot takes at least this long, so it can only fall between two probes at a longer interval.
const REBOOT_MIN: Duration = Duration::from_mins(1);

/// An outage that has not been announced.
#[derive(Clone, Copy)]
pub(super) struct NewOutage {
    /// From its first failed probe to the latest.
    pub proven: Span,
    /// When the manager noticed it, if it is ongoing.
    pub noticed_at: Option<Wall>,
}

impl Round<'_> {
    /// Lists the excuses for an `outage` of `target`, including those that have ended.
    pub(super) fn excuses(&self, target: TargetNo, outage: NewOutage) -> Vec<Excuse> {
        let evidence = self.evidence;
        let rows = evidence.rows;
        let since = outage.proven.from;

        let mut site_back_at = evidence.power_cut_end(target, outage.proven);
        if outage.noticed_at.is_some() {
            site_back_at = site_back_at.max(evidence.own_cut_end(target));
        }
        let grace_end = site_back_at.map(|at| at.after(delays::GRACE));
        let mut excuses = Vec::from_iter(grace_end.map(|until| Excuse {
            rule: Rule::Grace,
            until,
            dependency: None,
        }));
        if failed_since(&rows.target_timeline(target).changes, since) < since {
            // It has had its grace after a confirmed outage of a dependency.
            return excuses;
        }

        // A server that shuts down stops its services first, so only a later answer shows that it is staying up.
        let mut answer_from = since;
        if let Some(dependency) = self.muted_dependency(target, outage.proven) {
            answer_from = since.after(delays::GRACE);
            excuses.push(Excuse {
                rule: Rule::Uncertain,
                until: answer_from,
                dependency: Some(dependency),
            });
        }
        for parent in rows.layout().parents(target) {
            excuses.extend(self.excuse_by(parent, target, outage, answer_from));
        }
        excuses
    }

    /// Returns a direct or indirect dependency of `target` that was silenced or in maintenance when the `failure`
    /// was new.
    pub(super) fn muted_dependency(&self, target: TargetNo, failure: Span) -> Option<TargetNo> {
        let rows = self.evidence.rows;
        let times = [failure.from, failure.until.min(failure.from.after(delays::GRACE))];
        rows.layout().ancestors(target).iter().copied().find(|dependency| {
            times.iter().any(|at| self.muted.cause(rows.name_and_group(*dependency), *at).is_some())
        })
    }

    /// Returns the excuse that a `dependency` gives an `outage` of `target`, because it may be down too, or may
    /// have been. It has to answer any one of its agents after the time `answer_from`.
    fn excuse_by(
        &self,
        dependency: TargetNo,
        target: TargetNo,
        outage: NewOutage,
        answer_from: Wall,
    ) -> Option<Excuse> {
        let rows = self.evidence.rows;
        if failed_since(&rows.target_timeline(dependency).changes, self.now) < outage.proven.from {
            // The timeline would have excused the target if it needed what had failed before it.
            return None;
        }
        let interval = rows.rules(target).interval;
        // The timeline shows only the ends of a failure whose results are still in a backlog.
        let streaks = rows.views_of(target).filter_map(|row| row.overtaking_streak);
        let streaks = streaks.filter(|streak| outage.proven.from < streak.until);
        let failed_at = streaks.map(|streak| streak.from).fold(outage.proven.from, Wall::min);
        let wait = AnswerWait {
            last_answer: failed_at.before(interval),
            from: answer_from,
            until: answer_from
                .max(outage.noticed_at.unwrap_or_default())
                .after(delays::uncertain(interval)),
            interval: interval.min(rows.rules(dependency).interval),
        };
        // During a backlog, a row goes stale between two rounds of latest results, although it is probed.
        let witnesses = rows
            .of_target(dependency)
            .filter(|row| self.evidence.is_probed(*row) || rows[*row].overtaking_streak.is_some());
        let ends = witnesses.map(|row| wait.end_of_excuse(&rows[row]));
        let (until, rule) = ends.min_by_key(|(until, _)| *until)?;
        // An alert that has waited in vain is sent at once.
        let has_expired = outage.noticed_at.is_some() && until == wait.until && until <= self.now;
        (!has_expired).then_some(Excuse { rule, until, dependency: Some(dependency) })
    }
}

/// The time in which a dependency has to show whether it has failed together with a target.
struct AnswerWait {
    /// When the target last answered.
    last_answer: Wall,
    from: Wall,
    until: Wall,
    /// The shorter of their two intervals. A daily dependency would otherwise excuse nearly everything.
    interval: Duration,
}

impl AnswerWait {
    /// Returns until when one agent's view of the `dependency` excuses the target, and under which rule.
    fn end_of_excuse(&self, dependency: &LiveRow) -> (Wall, Rule) {
        let back_at = self.return_of(dependency).filter(|at| self.last_answer <= *at);
        let answered_at = dependency.last_success_at.filter(|at| *at >= self.from);
        let Some(answered_at) = answered_at.filter(|_| back_at != Some(Wall::LAST)) else {
            return (self.until, Rule::Uncertain);
        };
        // Rows only keep their latest success, which may be later than the first.
        let mut estimate = answered_at.min(self.from.after(self.interval)).min(self.until);
        if self.interval > REBOOT_MIN {
            // That error would excuse minutes of a backlog, so go back by whole intervals.
            let phase_ms =
                millis(answered_at.since(self.from)) % millis(dependency.target.interval);
            estimate = estimate.min(self.from.after(Duration::from_millis(phase_ms)));
        }
        let answered_at = back_at.filter(|at| *at >= self.from).unwrap_or(estimate);
        let unseen_return = (self.interval > REBOOT_MIN).then_some(answered_at);
        match back_at.max(unseen_return) {
            Some(back_at) => (back_at.after(delays::GRACE).max(answered_at), Rule::Grace),
            None => (answered_at, Rule::Uncertain),
        }
    }

    /// Returns when the `dependency` was back after its latest failed probes, or [`Wall::LAST`] if it isn't.
    fn return_of(&self, dependency: &LiveRow) -> Option<Wall> {
        // Those probes may still be in a backlog, for which no alert waits.
        if let Some(streak) = dependency.overtaking_streak.filter(|it| !it.is_ongoing()) {
            return Some(streak.until.min(self.until));
        }
        let streak = dependency.failure_streaks.iter().rfind(|it| it.from <= self.until)?;
        Some(streak.until)
    }
}

impl LiveTarget {
    /// Returns the gate's hold if the target `is` down or slow only according to results from before the end of
    /// its `excuse`, a silence or its threshold.
    pub(super) fn hold_old_result(
        &self,
        target: TargetNo,
        is: TimedCondition,
        excuse: Option<Excuse>,
        Round { evidence, muted, now }: Round<'_>,
    ) -> Option<Hold> {
        let rows = evidence.rows;
        if self.muted.is_some() || !matches!(is.condition, Condition::Down | Condition::Slow) {
            return None;
        }
        let results = latest_results(&rows.agreeing(target, is.condition), is.condition)?;
        let last_seen_at = results.failed_at.unwrap_or(is.since);

        let mut ends = Vec::from_iter(self.unmuted_at);
        ends.extend(excuse.map(|excuse| excuse.until));
        let started_at = rows.any_row(target).created_at;
        if last_seen_at < started_at
            && muted.cause(rows.name_and_group(target), last_seen_at).is_some()
        {
            // The mute may have ended before the manager started.
            ends.push(started_at);
        }
        if is.condition == Condition::Down {
            ends.extend(self.steadiness.must_fail_at(is.since));
            // An outage from before that of a dependency may not have reached every receiver.
            ends.extend(evidence.grace_end(target));
        }
        results.hold(ends.into_iter().filter(|end| *end <= now).max(), now)
    }
}

impl TargetEvidence<'_> {
    /// If the ongoing outage of `target` has had another cause, returns when it began to count.
    fn grace_end(&self, target: TargetNo) -> Option<Wall> {
        let rows = self.rows;
        let down = rows.of_target(target).filter(|row| rows.timeline(*row).state() == State::Down);
        down.filter_map(|row| rows.timelines().grace_end(row)).max()
    }

    /// Returns whether an agent's failure counts only because its grace has ended by the clock. Its next results
    /// may excuse it again, together with any outage that its vote alone has caused.
    pub(super) fn may_yet_be_excused(&self, target: TargetNo) -> bool {
        let rows = self.rows;
        rows.of_target(target).any(|row| {
            rows.timeline(row).state() == State::Down
                && rows.timelines().grace_end(row) > rows[row].last_failure_at
        })
    }

    /// Returns whether a finished `outage` began just before that of a dependency, and ended with it. A server
    /// that shuts down stops its services first, and the next probe shows that it is gone too.
    pub(super) fn has_stopped_first(&self, target: TargetNo, outage: Span) -> bool {
        let lead_max = delays::GRACE + delays::next_result(self.rows.target_config(target));
        let changes = self.rows.target_timeline(target).changes.iter();
        let within = changes.filter(|(at, _)| outage.contains(*at));
        let mut rest = within.skip_while(|(_, state)| *state != State::Unreachable);
        rest.next().is_some_and(|(at, _)| at.since(outage.from) <= lead_max)
            && rest.all(|(_, state)| *state != State::Down)
    }

    /// Returns the outage of `target` that has lasted `since` that time, and was `noticed_at` another.
    pub(super) fn ongoing_outage(
        &self,
        target: TargetNo,
        since: Wall,
        noticed_at: Wall,
    ) -> NewOutage {
        let failed_at = self
            .rows
            .agreeing(target, Condition::Down)
            .iter()
            .filter_map(|row| row.last_failure_at)
            .max();
        let proven = Span { from: since, until: failed_at.unwrap_or(since) };
        NewOutage { proven, noticed_at: Some(noticed_at) }
    }

    /// Returns the [proven part](LatestResults::proven_part) of a finished `outage`. That ends where a dependency
    /// has failed too, unless the target stayed down afterwards.
    pub(super) fn proven_part(&self, target: TargetNo, mut outage: Span) -> Span {
        let changes = &self.rows.target_timeline(target).changes;
        let end = changes.partition_point(|(at, _)| *at < outage.until);
        if let [.., (_, State::Down), (unreachable_at, State::Unreachable)] = changes[..end] {
            outage.until = unreachable_at;
        }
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
