//! Follows whether a target is lossy, and collects the facts for its [warning](crate::manager::gate::loss).

use super::{LiveTarget, Targets};
use crate::fleet::Selection;
use crate::manager::board::rows::Rows;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::gate::loss::{LossAlert, LossFacts, LossWarning};
use crate::model::Wall;
use crate::model::alert::{Condition, TimedCondition};

/// A dependency that has lost none of this many packets is unlikely to cause the loss of others.
const CLEAN_PACKETS: u32 = 32;

/// Tells a target that `is` slow because it loses packets from any other.
pub(super) fn refine(rows: &Rows, target: TargetNo, is: TimedCondition) -> TimedCondition {
    let is_lossy = is.condition == Condition::Slow && rows.is_lossy(target);
    if is_lossy { Condition::Lossy.since(is.since) } else { is }
}

impl LiveTarget {
    /// Passes the announced condition on to the alert about loss. Call this after the notice has been updated.
    pub(super) fn follow_loss(&mut self, rows: &Rows, target: TargetNo, now: Wall) {
        if rows.rules(target).loss.is_none() || self.announced.is(Condition::Gone) {
            self.loss = LossAlert::default();
        } else if rows.target_timeline(target).responds() && !self.announced.is(Condition::Down) {
            let lossy_since = self.announced.since(Condition::Lossy);
            if lossy_since.is_some() && self.loss.damper.open_since.is_none() {
                self.loss.began_at = rows.loss_began_at(target).or(lossy_since);
            }
            let is_raised = rows.has_raised_loss(target, now);
            self.loss.follow(lossy_since, is_raised, &self.steadiness.notice, now);
        }
    }
}

impl Targets {
    /// Returns the warning about the loss of `target`. Only the dependencies that `audience` hears of explain it.
    pub fn loss_warning(
        &self,
        rows: &Rows,
        target: TargetNo,
        audience: &Selection,
        now: Wall,
    ) -> Option<LossWarning> {
        let live = &self[target];
        live.loss.damper.open_since?;
        let suspicions = rows.views_of(target).flat_map(|row| &row.current().loss().suspicion);
        let mut facts = LossFacts {
            interval: rows.rules(target).interval,
            confirmed_at: suspicions.filter_map(|suspicion| suspicion.confirmed_at).max(),
            unmuted_at: live.unmuted_at,
            ..LossFacts::default()
        };
        for &dependency in rows.layout().ancestors(target) {
            let rules = rows.rules(dependency);
            if rules.loss.is_none() || !audience.has_target(&self[dependency].name) {
                continue;
            }
            let LossAlert { damper, is_lossy, .. } = self[dependency].loss;
            let lossy_until = if is_lossy { Some(Wall::LAST) } else { damper.seen_at };
            facts.explained_until = facts.explained_until.max(lossy_until);
            let mut losses = rows.views_of(dependency).map(|row| row.current().loss());
            if !is_lossy && losses.any(|loss| loss.share_of_latest(CLEAN_PACKETS).0 > 0) {
                facts.suspect_interval = facts.suspect_interval.max(Some(rules.interval));
            }
        }
        live.loss.warning(&facts, &live.steadiness.notice, now)
    }
}
