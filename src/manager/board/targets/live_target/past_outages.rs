//! Records a target's finished outages, and corrects what was announced when late results change them.

use super::LiveTarget;
use crate::manager::board::announced::Announced;
use crate::manager::board::targets::certainty::{Round, is_revealed};
use crate::manager::board::targets::excuses::NewOutage;
use crate::manager::board::targets::missed_turn::has_another_turn;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::evaluate::timeline::{Timeline, periods_in};
use crate::manager::gate::Rule;
use crate::model::alert::{Change, Condition};
use crate::model::maintenance::Span;

impl LiveTarget {
    pub(super) fn correct_last_recovery(&mut self, outages: &[Span]) {
        let Some((recorded, actual)) = self.outages.correct_last_recovery(outages) else { return };
        if let Some(announced) = &mut self.announced.0
            && announced.condition != Condition::Down
            && announced.since == recorded
        {
            announced.since = actual;
        }
    }

    /// Moves the start of the announced outage past any that a restart or an edit reveals, so that
    /// their ends aren't taken for its own. The start may have been saved while the clock was behind.
    pub(super) fn correct_announced_start(&mut self, outages: &[Span]) {
        let Some(since) = self.announced.since(Condition::Down) else { return };
        for (earlier, next) in outages.iter().zip(outages.iter().skip(1)) {
            if since < earlier.until
                && is_revealed(self.before_edit.as_deref(), *earlier)
                && !self.outages.contains(earlier)
            {
                self.announced = Announced(Some(Condition::Down.since(next.from)));
            }
        }
    }

    /// Returns whether a finished outage can be recorded without waiting for more probe results.
    /// This is the case if any of the following is true:
    ///
    /// - Results that arrive later can't change the outage.
    /// - The outage was already announced.
    /// - The outage triggers no notification, because an edit has revealed it.
    pub(super) fn is_certain(&self, target: TargetNo, outage: &Span, round: Round<'_>) -> bool {
        let timeline = round.evidence.rows.target_timeline(target);
        // If the outage starts at the very beginning of the timeline, treat its start time as
        // unknown, because it may have begun earlier.
        let has_beginning = timeline.changes[0].0 < outage.from;
        let down_since = self.announced.since(Condition::Down);
        (has_beginning
            && !round.evidence.has_backlog(target, round.now)
            && !round.evidence.may_yet_be_excused(target))
            || down_since.is_some_and(|announced| announced < outage.until)
            || is_revealed(self.before_edit.as_deref(), *outage)
    }

    /// Records a finished outage, and returns a change for it if it was never announced. It gets a
    /// sequence number only if receivers are to hear of it by itself.
    pub(super) fn record_outage(
        &mut self,
        target: TargetNo,
        outage: Span,
        round: Round<'_>,
        last_outage_no: &mut u64,
    ) -> Option<Change> {
        let until = outage.until;
        let rows = round.evidence.rows;
        let proven = round.evidence.proven_part(target, outage);
        // Use the target's mute state at the end of the outage, because that is when the
        // notification would have been sent. It has ended somewhere between these two times.
        let ends = [proven.until, until.offset_by(-1)];
        let is_muted =
            ends.iter().any(|at| round.muted.cause(rows.name_and_group(target), *at).is_some())
                || rows.has_alerts_off(target)
                || has_another_turn(rows, target, round.muted, outage);
        let was_announced =
            self.announced.since(Condition::Down).is_some_and(|since| since < until);
        let mut excuses = round.excuses(target, NewOutage { proven, noticed_at: None });
        excuses.retain(|excuse| !was_announced && proven.until < excuse.until);
        let is_reported = rows.reported_failure(target, outage).is_some();
        // A job's next step often succeeds before a dependency has had its next probe.
        excuses.retain(|excuse| !is_reported || excuse.rule != Rule::Uncertain);
        // A site's outages are counted as its own. Those that a dependency excuses still add up, because that
        // dependency may never be announced.
        let is_of_site = excuses.iter().any(|excuse| excuse.dependency.is_none());
        let downtime = self.steadiness.counted_part(outage, proven.until);
        let counts = !is_muted && !is_of_site && !is_revealed(self.before_edit.as_deref(), outage);
        let is_news = counts
            && (is_reported || !round.evidence.has_stopped_first(target, outage))
            && self.steadiness.record_with(downtime, is_reported, round.now)
            && !self.steadiness.is_damped()
            && excuses.is_empty();
        self.outages.record(outage, is_news, last_outage_no);
        if is_reported {
            self.outages.mark_reported();
        }
        (counts && !was_announced).then(|| self.outage_change(outage))
    }

    /// Records the finished failures during which the target was unreachable. Returns whether one of them waits
    /// for a backlog.
    pub(super) fn record_shared_outages(
        &mut self,
        target: TargetNo,
        round: Round<'_>,
        last_outage_no: &mut u64,
    ) -> bool {
        let rows = round.evidence.rows;
        let changes = &rows.target_timeline(target).changes;
        let unreachable = periods_in(changes, &[State::Unreachable]);
        if unreachable.is_empty() {
            return false;
        }
        let unexcused = changes.iter().map(|&(at, state)| {
            (at, if state == State::Unreachable { State::Down } else { state })
        });
        let timeline =
            Timeline { changes: Vec::from_iter(unexcused).into(), ..Timeline::default() };
        let mut is_waiting = false;
        for outage in timeline.outages() {
            if outage.is_ongoing()
                || unreachable.within(outage).next().is_none()
                || self.shared_outages.contains(&outage)
            {
                continue;
            }
            let is_new = !is_revealed(self.before_edit.as_deref(), outage);
            if is_new && round.evidence.has_backlog(target, round.now) {
                is_waiting = true;
                continue;
            }
            let end = Span { from: outage.until.offset_by(-1), ..outage };
            let is_news = is_new
                && round.muted.cause(rows.name_and_group(target), end.from).is_none()
                && round.muted_dependency(target, end).is_none()
                && self.outages.after(0).all(|own| own.overlap(outage).is_none());
            self.shared_outages.record(outage, is_news, last_outage_no);
        }
        is_waiting
    }

    /// If the target has recovered from its last announced outage and has already gone down again,
    /// returns that recovery.
    pub(super) fn announce_previous_recovery(&mut self, timeline: &Timeline) -> Option<Change> {
        if timeline.state() != State::Down {
            return None;
        }
        let (_, current_start) = timeline.latest()?;
        let announced_start = self.announced.since(Condition::Down)?;
        let mut outages = self.outages.all().iter();
        let outage = outages
            .rfind(|outage| announced_start < outage.until && outage.until <= current_start)?;
        self.announced = Announced(Some(Condition::Fine.since(outage.until)));
        Some(self.outage_change(outage.span()))
    }
}
