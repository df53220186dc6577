//! Shows a target's failure as its own to a receiver that hears nothing of the dependency that caused it.
//!
//! Such a receiver follows the alert about the dependency, so it is spared the same short and repeated outages.
//! A failure that was over before it could be told, as after the manager's absence, is sent as a past outage.

use std::time::Duration;

use super::Board;
use super::targets::LiveTarget;
use crate::fleet::Selection;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::evaluate::lost_target::{failed_since, whole_failures};
use crate::manager::gate::Facts;
use crate::model::Wall;
use crate::model::alert::{Condition, TimedCondition};
use crate::model::maintenance::Span;

impl Board {
    /// Adapts the `facts` about `target` to an `audience` that may know nothing of its failed dependencies.
    pub(super) fn hide_causes(
        &self,
        facts: &mut Facts,
        target: TargetNo,
        audience: &Selection,
        now: Wall,
    ) {
        let timeline = self.rows.target_timeline(target);
        let latest = timeline.periods().filter(|(_, state)| *state == State::Unreachable).last();
        let Some((unreachable, _)) = latest else { return };
        let Some(causes) = self.hidden_causes(target, audience) else { return };

        if timeline.state() == State::Unreachable {
            if self.rows.is_reported(target) && causes.iter().any(|it| self.is_told_down(*it, now))
            {
                let since = failed_since(&timeline.changes, unreachable.from);
                let hold = self.targets[target].steadiness.hold(Some(since), now);
                facts.condition = hold.is_none().then_some(Condition::Down.since(since));
                facts.holds = Vec::from_iter(hold);
                facts.has_failed_dependency = false;
                facts.grace_end = None;
            }
            return;
        }

        // Nothing was announced about this failure, so the target's condition dates from before it.
        facts.recovered_at = facts.recovered_at.map(|at| at.max(unreachable.until));
        let is_earlier = |is: &TimedCondition| {
            is.since < unreachable.from
                && matches!(is.condition, Condition::Fine | Condition::Slow | Condition::Lossy)
        };
        if let Some(is) = facts.condition.filter(is_earlier) {
            let alerts = causes.iter().map(|cause| &self.targets[*cause].steadiness);
            let hold = alerts.filter(|it| it.is_damped()).find_map(|it| it.hold(None, now));
            let is_back = timeline.responds() && hold.is_none();
            facts.condition = is_back.then_some(is.condition.since(unreachable.until));
            facts.holds.extend(hold);
        }
    }

    /// Returns when the outage of `target` that counts `since` that time began for `audience`.
    pub fn visible_start(&self, target: TargetNo, since: Wall, audience: &Selection) -> Wall {
        let dependencies = self.rows.layout().ancestors(target);
        let is_visible = |it: &TargetNo| audience.has_target(&self.targets[*it].name);
        if dependencies.is_empty() || dependencies.iter().any(is_visible) {
            return since;
        }
        failed_since(&self.rows.target_timeline(target).changes, since)
    }

    /// Returns whether a finished `outage` of `target` is news to `audience`. That takes an alert about a
    /// dependency that has overlapped it for `group_wait`, and no failed dependency that the audience hears of.
    pub(super) fn has_hidden_cause(
        &self,
        target: TargetNo,
        outage: Span,
        audience: &Selection,
        group_wait: Duration,
    ) -> bool {
        let mut has_cause = false;
        for &dependency in self.rows.layout().ancestors(target) {
            let LiveTarget { name, outages, steadiness, .. } = &self.targets[dependency];
            let open = steadiness.open_alert().filter(|_| steadiness.series_since().is_none());
            let alerts = outages.after(0).chain(open);
            let overlap = alerts.filter_map(|alert| alert.overlap(outage)).map(Span::length).max();
            let changes = &self.rows.target_timeline(dependency).changes;
            if audience.has_target(name)
                && (overlap.is_some() || !whole_failures(changes, &[outage]).is_empty())
            {
                return false;
            }
            has_cause |= overlap >= Some(group_wait);
        }
        has_cause
    }

    /// Returns the dependencies of `target` that are failing or have an open alert. Returns `None` if one of them
    /// is muted, or if `audience` hears of it.
    fn hidden_causes(&self, target: TargetNo, audience: &Selection) -> Option<Vec<TargetNo>> {
        if *audience == Selection::default() {
            return None;
        }
        let mut causes = Vec::new();
        for &dependency in self.rows.layout().ancestors(target) {
            let live = &self.targets[dependency];
            let state = self.rows.target_timeline(dependency).state();
            if matches!(state, State::Down | State::Unreachable) || live.steadiness.is_damped() {
                if live.muted.is_some() || audience.has_target(&live.name) {
                    return None;
                }
                causes.push(dependency);
            }
        }
        Some(causes)
    }

    /// Returns whether the receivers that select `target` are told that it is down.
    fn is_told_down(&self, target: TargetNo, now: Wall) -> bool {
        let facts = self.targets[target].facts(self.rows.target_timeline(target), now);
        facts.condition.is_some_and(|is| is.condition == Condition::Down)
    }
}
