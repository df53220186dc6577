//! Follows the periods in which a target is paused, muted or not visible.

use super::LiveTarget;
use crate::manager::board::announced::Announced;
use crate::manager::board::rows::Rows;
use crate::manager::board::saved::FinishedOutage;
use crate::manager::board::targets::missed_turn::has_another_turn;
use crate::manager::board::targets::partial_outage::PartialOutage;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::gate::unsteady::Steadiness;
use crate::manager::silences::{Cause, Muted};
use crate::model::Wall;
use crate::model::alert::{Change, Condition};
use crate::model::maintenance::Span;

impl LiveTarget {
    /// Closes the problems of a target that is no longer probed. If it is still down when the probes
    /// resume, its outage continues, as it does in reports.
    pub fn suspend(&mut self, now: Wall) {
        if self.announced.is(Condition::Down) {
            self.gaps.push(Span { from: now, until: Wall::LAST });
        }
        self.close_problems(now);
    }

    /// Forgets the problems of a target that is paused or relocated, so that they are new if they
    /// persist. An ongoing outage ends here, but not with a recovery, so nobody is notified.
    pub fn close_problems(&mut self, now: Wall) {
        self.record_announced_outage(now);
        self.announced = Announced::default();
        self.certificate = Announced::default();
        self.partial_outage = PartialOutage::default();
        self.held_since = None;
        self.hold = None;
        self.steadiness = Steadiness::default();
        self.loss = Default::default();
        self.lost_at = None;
    }

    /// Records that the announced outage, if any, has ended. The timeline may not show it, and it must
    /// not be taken for a new one if an edit reveals it.
    pub(super) fn record_announced_outage(&mut self, until: Wall) {
        let Some(from) = self.announced.since(Condition::Down) else { return };
        if from <= until && !self.outages.contains(&Span { from, until }) {
            self.outages.push(FinishedOutage::new(0, Span { from, until }));
        }
    }

    /// If `change` ends an outage that continues one from before a pause, moves its start back.
    pub fn extend_across_pauses(&self, change: &mut Change) {
        if change.was.condition == Condition::Down && change.lasted().is_some() {
            change.was.since = self.start_before_pauses(change.was.since);
        }
    }

    /// Returns the start that reports give the outage that began at `from`. It continues one from
    /// before a pause if nothing was measured in between.
    pub fn start_before_pauses(&self, mut from: Wall) -> Wall {
        for gap in self.gaps.spans().iter().rev() {
            if gap.from < from && from <= gap.until {
                let mut outages = self.outages.all().iter();
                let part = outages.rfind(|part| gap.contains(part.until) && part.until <= from);
                from = part.map_or(from, |part| part.from);
            }
        }
        from
    }

    /// Updates why the target is muted. Returns whether it is a job that stays muted after planned
    /// work, because it has yet to get its next turn.
    pub fn update_mute(
        &mut self,
        rows: &Rows,
        target: TargetNo,
        muted: &Muted<'_>,
        now: Wall,
    ) -> bool {
        let cause = if rows.is_paused(target) {
            Some(Cause::Paused)
        } else if rows.has_alerts_off(target) {
            Some(Cause::AlertsOff)
        } else {
            muted.cause(rows.name_and_group(target), now)
        };
        let awaits_turn = match (cause, rows.target_timeline(target).latest()) {
            (None, Some((State::Down, from))) => {
                has_another_turn(rows, target, muted, Span { from, until: now })
            }
            _ => false,
        };
        let cause = cause.or(awaits_turn.then_some(Cause::Maintenance));
        if std::mem::replace(&mut self.muted, cause).is_some() && cause.is_none() {
            self.unmuted_at = Some(now);
        }
        awaits_turn
    }

    /// Records when the target's state becomes stale or unknown, and when it becomes known again.
    pub(super) fn update_visibility(&mut self, rows: &Rows, target: TargetNo, now: Wall) {
        let state = rows.target_timeline(target).state();
        if state.is_unmeasured() && !rows.is_waiting(target) {
            self.lost_at.get_or_insert(now);
        } else if self.lost_at.take().is_some() || self.visible_at.is_none() {
            self.visible_at = Some(now);
        }
    }
}
