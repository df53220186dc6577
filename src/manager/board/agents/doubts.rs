//! Keeps the verdicts on one agent's doubts about its line, and decides when each is due.

use std::time::Duration;

use crate::manager::evaluate::site::{
    Comparison, DegradedPeriod, DoubtedPeriod, SiteCause, SiteContext, Verdict,
};
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::symptom::LineCondition;

/// How long to wait for the testimony of other places.
const WITNESSES_WITHIN: Duration = Duration::from_mins(1);
/// How often places are compared while a verdict is pending, or while a disproved doubt lasts.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);
const DISPROVED_REVIEW_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of verdicts that are kept. It matches the number of saved outages of a site.
const VERDICTS_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub struct Doubts {
    /// The verdicts, oldest first. One that blames the line is final, and so is any on a doubt that
    /// has ended.
    pub verdicts: Vec<Verdict>,
    is_unsaved: bool,
    /// The number of doubts without a verdict, and since when there have been any.
    pending: usize,
    pending_since: Wall,
    /// When places were last compared, unless there is new input.
    reviewed_at: Option<Wall>,
}

times!(Doubts: pending_since, reviewed_at; verdicts, is_unsaved, pending);

impl Doubts {
    pub fn is_pending(&self) -> bool {
        self.pending > 0
    }

    /// Returns the context in which a doubt without a verdict `is_line` or isn't.
    pub fn context(&self, is_line: bool) -> SiteContext {
        let verdicts = self.verdicts.clone();
        SiteContext { verdicts, unsettled: Some(is_line), ..SiteContext::default() }
    }

    pub fn review_now(&mut self) {
        self.reviewed_at = None;
    }

    /// Returns those of `periods` for which places should be compared now.
    pub fn take_due(
        &mut self,
        periods: impl Iterator<Item = DoubtedPeriod>,
        now: Wall,
    ) -> Vec<DoubtedPeriod> {
        let interval = if self.is_pending() { REVIEW_INTERVAL } else { DISPROVED_REVIEW_INTERVAL };
        if self.reviewed_at.is_some_and(|at| (at..at.after(interval)).contains(&now)) {
            return Vec::new();
        }
        self.reviewed_at = Some(now);
        let mut due = Vec::new();
        let was_pending = std::mem::take(&mut self.pending) > 0;
        self.pending_since = if was_pending { self.pending_since.min(now) } else { now };
        for period in periods {
            let verdict = period.verdict(&self.verdicts);
            self.pending += usize::from(verdict.is_none());
            if verdict.is_none_or(|is_line| !is_line && period.span.is_ongoing()) {
                due.push(period);
            }
        }
        due
    }

    /// Gives the verdict on `period`, unless more testimony is expected. Returns whether it is new.
    pub fn settle(&mut self, period: &DoubtedPeriod, comparison: &Comparison, now: Wall) -> bool {
        let previous = period.verdict(&self.verdicts);
        let may_wait = now.since(self.pending_since) < WITNESSES_WITHIN;
        let cause = comparison.cause();
        let is_kept = match previous {
            Some(was_line) => was_line || cause.is_none(),
            None => may_wait && comparison.is_open(),
        };
        if is_kept {
            return false;
        }
        let is_shared = cause == Some(SiteCause::Unknown);
        self.record(Verdict { is_shared, ..Verdict::new(period.doubt.since, cause.is_some()) });
        self.pending = self.pending.saturating_sub(previous.is_none().into());
        true
    }

    /// Gives the verdicts on the symptoms of the `path` to the manager, whose `own` line was degraded in
    /// these periods. Returns whether any is new.
    pub fn settle_symptoms(
        &mut self,
        path: &[(LineCondition, Span)],
        own: &[DegradedPeriod],
    ) -> bool {
        let mut verdicts: Vec<Verdict> = path
            .iter()
            .filter_map(|&(condition, span)| Verdict::on_path(condition, span, own))
            .collect();
        verdicts.retain(|verdict| !self.verdicts.contains(verdict));
        verdicts.iter().for_each(|verdict| self.record(*verdict));
        !verdicts.is_empty()
    }

    fn record(&mut self, verdict: Verdict) {
        self.verdicts.retain(|known| !known.concerns(verdict.since, verdict.subject()));
        self.verdicts.push(verdict);
        keep_latest(&mut self.verdicts, VERDICTS_MAX);
        self.is_unsaved = true;
    }

    /// Returns the verdicts if they have changed since the last call.
    pub fn take_changed(&mut self) -> Option<Vec<Verdict>> {
        std::mem::take(&mut self.is_unsaved).then(|| self.verdicts.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::Family;
    use crate::manager::board::tests::at;
    use crate::model::Doubt;

    #[test]
    fn a_pending_doubt_is_reviewed_sooner_than_a_disproved_one_and_a_final_one_never() {
        let since = at(0);
        let doubt =
            Doubt { since, family: Family::Any, networks: 1, manager: false, evidence: None };
        // The last column is the number of reviews in 20 seconds.
        for (is_line, until, expected) in [
            (None, Wall::ONGOING, 20),
            (None, at(5), 20),
            (Some(false), Wall::ONGOING, 2),
            (Some(false), at(5), 0),
            (Some(true), Wall::ONGOING, 0),
        ] {
            let period =
                DoubtedPeriod { doubt, span: Span { from: since, until }, recorded_at: since };
            let mut doubts = Doubts::default();
            doubts.verdicts.extend(is_line.map(|line| Verdict::new(since, line)));
            let mut reviews = 0;
            for now in (at(10).0..at(30).0).step_by(500) {
                reviews += doubts.take_due([period].into_iter(), Wall(now)).len();
            }
            assert_eq!(reviews, expected, "{is_line:?} {until:?}");
            assert_eq!(doubts.is_pending(), is_line.is_none());
        }
    }
}
