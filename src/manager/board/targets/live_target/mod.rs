//! Follows the conditions of a target and its certificate, as far as the gate lets them change.
//!
//! A certificate is a separate subject, unless the target is down because of it. A new outage is
//! held back briefly while the evidence is [uncertain](super::certainty).
//!
//! The event log has all of those changes. Receivers get fewer, because the [`Steadiness`] holds repeats.

mod certificate;
mod muting;
mod past_outages;

use std::time::Duration;

use super::absent_votes::{AlertTimeline, has_improved};
use super::certainty::Round;
use super::gaps::Gaps;
use super::loss;
use super::lost_sites::LostSite;
use super::partial_outage::{PARTIAL_OUTAGE_DELAY, PartialOutage};
use crate::manager::board::announced::Announced;
use crate::manager::board::outages::FinishedOutages;
use crate::manager::board::rows::{Rows, latest_result};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::evaluate::timeline::Timeline;
use crate::manager::gate::loss::LossAlert;
use crate::manager::gate::target::{FastAgain, NewState, hold_change};
use crate::manager::gate::unsteady::Steadiness;
use crate::manager::gate::{Facts, Hold, Rule};
use crate::manager::silences::Cause;
use crate::model::alert::{Change, Condition, Subject, TimedCondition};
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};

/// What has been announced about a target, and the state needed to decide what to announce next.
#[derive(Debug, Default)]
pub struct LiveTarget {
    pub name: Name,
    /// This is [`Condition::Gone`] after a problem whose end nobody has measured.
    pub announced: Announced,
    /// When the vote of an absent agent expires, if only that keeps the announced problem open.
    pub vote_expires_at: Option<Wall>,
    /// Whether the fleet was edited during the announced problem.
    pub(super) is_edited: bool,
    pub certificate: Announced,
    /// Whether a certificate from a trusted issuer has expired while it was being watched.
    pub has_lapsed_certificate: bool,
    pub partial_outage: PartialOutage,
    pub muted: Option<Cause>,
    /// When the target was last unmuted.
    pub unmuted_at: Option<Wall>,
    /// When the target became stale or unknown. `None` in any other state, and for a heartbeat that
    /// is still waiting for its first check-in.
    pub lost_at: Option<Wall>,
    /// When the target's state last became known.
    pub visible_at: Option<Wall>,
    /// When the announcement of the current outage was first delayed to wait for more evidence.
    pub(super) held_since: Option<Wall>,
    /// The rule that keeps a change from being announced.
    pub hold: Option<Hold>,
    /// The dependency that this rule waits for, if any.
    pub awaited: Option<Name>,
    pub steadiness: Steadiness,
    pub loss: LossAlert,
    /// The most recent finished outages, in the order in which the manager learned of them.
    pub outages: FinishedOutages,
    /// The same for its failures together with a dependency, which are news only to some receivers.
    pub shared_outages: FinishedOutages,
    pub gaps: Gaps,
    /// The periods in which the target had, or could still turn out to have, an outage before the
    /// latest edit or restart. `None` once it has been evaluated since.
    ///
    /// Any other past outage that this evaluation finds triggers no notification, because it may be
    /// spurious. For example, once an agent is removed, its successful results no longer count, so
    /// the target can appear to have been down.
    pub(super) before_edit: Option<Vec<Span>>,
    /// The time of the target's entry in the queue of timers.
    pub(super) timer_at: Option<Wall>,
}

times!(LiveTarget: announced, certificate, partial_outage, unmuted_at, lost_at, visible_at,
    held_since, hold, steadiness, loss, outages, shared_outages, gaps, before_edit, vote_expires_at;
    name, muted, timer_at, is_edited, has_lapsed_certificate, awaited);

/// The outcome of evaluating a target.
#[derive(Debug, Default)]
pub struct Evaluation {
    /// The changes to announce, in order.
    pub changes: Vec<Change>,
    /// Whether something must be saved even if there is nothing to announce.
    pub is_unsaved: bool,
    /// Whether the target must be evaluated in the next round too, because it is in a state that
    /// can end without new input.
    pub(super) is_unsettled: bool,
    /// When the certificate crosses an expiry threshold, an absent agent's vote expires, or the agents
    /// will have disagreed for long enough to count as a partial outage.
    pub(super) timer_at: Option<Wall>,
}

impl Evaluation {
    /// Makes sure that the target is evaluated again by the time `at`, if there is one.
    fn wake_at(&mut self, at: Option<Wall>) {
        self.timer_at = self.timer_at.into_iter().chain(at).min();
    }
}

impl LiveTarget {
    /// Creates a target that has just been added, so that its earlier outages are no news.
    pub(super) fn added() -> LiveTarget {
        LiveTarget { before_edit: Some(Vec::new()), ..LiveTarget::default() }
    }

    /// Compares the target's timeline with what has been announced. `last_outage_no` is advanced
    /// for each finished outage that receivers are to be notified of.
    pub(super) fn evaluate(
        &mut self,
        target: TargetNo,
        round: Round<'_>,
        last_outage_no: &mut u64,
    ) -> Evaluation {
        let Round { evidence, muted, now } = round;
        let rows = evidence.rows;
        if rows.is_paused(target) {
            let is_unsaved = self.announced.is(Condition::Down);
            self.suspend(now);
            return Evaluation { is_unsaved, ..Evaluation::default() };
        }
        let awaits_turn = rows.target_config(target).kind.is_heartbeat()
            && self.update_mute(rows, target, muted, now);
        self.update_visibility(rows, target, now);
        let mut evaluation = self.evaluate_state(target, round, last_outage_no);
        evaluation.is_unsettled |= awaits_turn;
        evaluation.is_unsettled |= self.record_shared_outages(target, round, last_outage_no);
        self.evaluate_certificate(rows, target, now, &mut evaluation);
        self.evaluate_partial_outage(target, round, last_outage_no, &mut evaluation);
        self.before_edit = None;
        evaluation
    }

    /// Evaluates whether the target is or was down, slow or unstable.
    fn evaluate_state(
        &mut self,
        target: TargetNo,
        round: Round<'_>,
        last_outage_no: &mut u64,
    ) -> Evaluation {
        let Round { evidence, muted, now } = round;
        let rows = evidence.rows;
        let AlertTimeline { timeline, held_until, expired_at } =
            AlertTimeline::new(rows, target, now);
        let timeline = &*timeline;
        self.vote_expires_at = held_until;
        self.steadiness.outage_after = rows.any_row(target).outage_after;
        self.steadiness.only_wrong_after = rows.only_wrong_after(target);
        let steadiness = self.steadiness.clone();
        let loss = self.loss;
        let excluded = |span| muted.excluded(rows.name_and_group(target), span);
        let has_new_gaps = self.gaps.update(timeline, rows.delivered(target), excluded, now);

        let outages = timeline.outages();
        self.correct_last_recovery(&outages);
        self.correct_announced_start(&outages);
        let unrecorded = outages.last().copied().filter(|last| !self.outages.contains(last));
        let unfinished = unrecorded.filter(|last| evidence.may_continue(target, *last));
        let (certain, pending): (Vec<Span>, Vec<Span>) = outages
            .into_iter()
            .filter(|outage| !outage.is_ongoing() && !self.outages.contains(outage))
            .partition(|outage| {
                Some(*outage) != unfinished && self.is_certain(target, outage, round)
            });
        let mut changes = Vec::new();
        for outage in certain {
            changes.extend(self.record_outage(target, outage, round, last_outage_no));
        }
        changes.extend(self.announce_previous_recovery(timeline));

        let condition = self.current_condition(timeline).filter(|_| unfinished.is_none());
        let condition = condition.map(|is| loss::refine(rows, target, is));
        let condition =
            condition.map(|is| self.unless_unconfirmed(rows, target, is, expired_at, now));
        self.update_hold(timeline, target, condition, unfinished.is_some(), round);
        if self.hold.is_none() {
            if let Some(next) = condition.filter(|next| next.condition != Condition::Down) {
                self.record_announced_outage(next.since);
            }
            changes.extend(self.announced.update(Subject::Target(self.name.clone()), condition));
        }

        self.follow_wrong_answers(target, round);
        let server_quiet_at = self.follow_broken_server(target, round);
        self.follow_repeats(timeline, last_outage_no, now);
        self.follow_loss(rows, target, now);
        if let Some(is) = self.announced.0 {
            let subject = Subject::Target(self.name.clone());
            let was_open_since = steadiness.warned_since();
            changes.extend(self.steadiness.change_in_notice(subject, was_open_since, is));
        }
        self.is_edited &= changes.is_empty();
        changes.iter_mut().for_each(|change| self.extend_across_pauses(change));

        let loss_quiet_at = self.loss.quiet_at().filter(|at| now < *at);
        let repeat_at = self.steadiness.next_change_at(self.down_since(timeline), now);
        Evaluation {
            changes,
            is_unsaved: has_new_gaps || self.steadiness != steadiness || self.loss != loss,
            is_unsettled: !pending.is_empty() || self.hold.is_some(),
            timer_at: [held_until, repeat_at, server_quiet_at, loss_quiet_at]
                .into_iter()
                .flatten()
                .min(),
        }
    }

    fn evaluate_partial_outage(
        &mut self,
        target: TargetNo,
        round: Round<'_>,
        last_outage_no: &mut u64,
        evaluation: &mut Evaluation,
    ) {
        let partial = &mut self.partial_outage;
        evaluation.is_unsaved |=
            partial.sites.update(target, round, self.before_edit.as_deref(), last_outage_no);
        evaluation.is_unsettled |= partial.sites.is_unsettled();
        let condition = partial.evaluate(round.evidence.rows, target, round.now);
        let subject = Subject::Locations(self.name.clone());
        evaluation.changes.extend(partial.announced.update(subject, condition));
        evaluation.wake_at(partial.disagreed_since.map(|since| since.after(PARTIAL_OUTAGE_DELAY)));
    }

    /// Asks the gate whether the target's current `condition` has to wait. It is `None` if the state is unknown,
    /// or if the latest outage `may_continue`.
    fn update_hold(
        &mut self,
        timeline: &Timeline,
        target: TargetNo,
        condition: Option<TimedCondition>,
        may_continue: bool,
        round: Round<'_>,
    ) {
        let Round { evidence, now, .. } = round;
        let noticed_at = self.held_since.unwrap_or(now).min(now);
        let is_new_outage = condition.is_some_and(|is| is.condition == Condition::Down)
            && !self.announced.is(Condition::Down);
        let facts = match condition {
            Some(is) if is_new_outage => {
                let outage = evidence.ongoing_outage(target, is.since, noticed_at);
                let excuse = round.excuses(target, outage).into_iter().max_by_key(|it| it.until);
                NewState { excuse, ..evidence.new_outage(target, noticed_at, now) }
            }
            Some(is) => self.new_response(timeline, target, is, round),
            None => NewState { awaits_results: may_continue, ..NewState::default() },
        };
        self.hold = hold_change(&facts, now)
            .or_else(|| self.hold_old_result(target, condition?, facts.excuse, round));
        self.held_since = (is_new_outage && self.hold.is_some()).then_some(noticed_at);

        let awaited = facts.excuse.filter(|it| now < it.until).and_then(|it| it.dependency);
        self.awaited = awaited.map(|it| evidence.rows.target_config(it).name.clone());
    }

    /// Returns the current condition of the target, or `None` if its state is unknown.
    fn current_condition(&self, timeline: &Timeline) -> Option<TimedCondition> {
        timeline.state().is_responding()?;
        let (state, mut since) = timeline.latest()?;
        if state == State::Down {
            return Some(Condition::Down.since(since));
        }
        // The timeline drops an announced outage if the target returns just after its grace.
        if let Some(failed_at) = self.announced.since(Condition::Down).filter(|at| since < *at) {
            let mut later = timeline.periods().skip_while(|(period, _)| period.until <= failed_at);
            let (response, _) = later.find(|(_, state)| state.responds())?;
            if response.from > failed_at {
                since = response.from;
            }
        }
        Some(if state == State::Slow { Condition::Slow } else { Condition::Fine }.since(since))
    }

    /// Passes the target's state on to the [`Steadiness`], unless a rule holds it.
    fn follow_repeats(&mut self, timeline: &Timeline, last_outage_no: &mut u64, now: Wall) {
        if self.announced.is(Condition::Gone) {
            self.steadiness = Steadiness::default();
        }
        let Some((state, since)) = timeline
            .latest()
            .filter(|(state, _)| *state == timeline.state() && self.hold.is_none())
        else {
            return;
        };
        if state == State::Down {
            return self.steadiness.announce(since, now);
        }
        self.steadiness.close_notice_if_quiet(now);
        let ended = self.steadiness.recover(since, now);
        if let Some(alert) = ended.filter(|_| self.muted.is_none()) {
            // This is for the receivers that have missed the alert. Its outages have no numbers.
            self.outages.record(alert, true, last_outage_no);
            // A backlog may have shown that its last outages never happened.
            self.correct_last_recovery(&timeline.outages());
        }
    }

    /// Returns when the announced outage began. Late results may have corrected that.
    fn down_since(&self, timeline: &Timeline) -> Option<Wall> {
        let announced = self.announced.since(Condition::Down)?;
        match timeline.latest() {
            Some((State::Down, since)) => Some(since),
            _ => Some(announced),
        }
    }

    /// Collects what the gate needs to know of the announced condition.
    pub fn facts(&self, timeline: &Timeline, now: Wall) -> Facts {
        let mut facts = match self.announced.0 {
            Some(is) => {
                // The log has a muted problem, which receivers may yet be spared.
                let is_held =
                    !is.is_fine() && self.hold.is_some_and(|hold| hold.rule() == Rule::OldResult);
                self.steadiness.facts(is, self.down_since(timeline), is_held, now)
            }
            None => Facts::default(),
        };
        facts.holds.extend(self.hold);
        Facts { muted: self.muted, vote_expires_at: self.vote_expires_at, ..facts }
    }

    /// Returns [`Condition::Gone`] if the target `is` better than was announced, but no result shows that.
    /// `expired_at` is when the vote of an absent agent last stopped prolonging a problem.
    fn unless_unconfirmed(
        &self,
        rows: &Rows,
        target: TargetNo,
        is: TimedCondition,
        expired_at: Option<Wall>,
        now: Wall,
    ) -> TimedCondition {
        let Some(was) = self.announced.0 else { return is };
        let problem = match (was.condition, is.condition) {
            (Condition::Down, Condition::Fine | Condition::Slow | Condition::Lossy) => State::Down,
            (Condition::Slow | Condition::Lossy, Condition::Fine) => State::Slow,
            (Condition::Gone, Condition::Fine | Condition::Slow | Condition::Lossy) => {
                return if has_improved(rows, target, State::Down, was.since) { is } else { was };
            }
            _ => return is,
        };
        let has_lost_witness = self.is_edited || !rows.absent_after(target, problem).is_empty();
        let is_unconfirmed = expired_at == Some(is.since)
            || (has_lost_witness && !has_improved(rows, target, problem, was.since));
        if is_unconfirmed { Condition::Gone.since(now) } else { is }
    }

    /// Returns the announced problems of the target and its certificate, and its partial outage.
    pub(super) fn problems(&self) -> impl Iterator<Item = TimedCondition> {
        [self.announced, self.certificate, self.partial_outage.announced]
            .into_iter()
            .filter_map(Announced::problem)
    }

    /// Iterates over the subjects of this target that have an open alert.
    pub fn failing(&self) -> impl Iterator<Item = Subject> {
        let partial = &self.partial_outage;
        let subjects = [
            (self.announced.has_problem() || self.steadiness.has_problem())
                .then(|| Subject::Target(self.name.clone())),
            self.certificate.has_problem().then(|| Subject::Certificate(self.name.clone())),
            (partial.announced.has_problem() || partial.sites.has_problem())
                .then(|| Subject::Locations(self.name.clone())),
        ];
        subjects.into_iter().flatten()
    }

    /// Restores one of the [`LiveTarget::problems`] after a restart.
    pub(super) fn restore_problem(&mut self, problem: TimedCondition) {
        let announced = match problem.condition {
            Condition::Certificate => &mut self.certificate,
            Condition::Partly => &mut self.partial_outage.announced,
            _ => &mut self.announced,
        };
        *announced = Announced(Some(problem));
    }

    /// Returns what is known of the losses of this target by the site of `agent`.
    pub(super) fn lost_site(&mut self, agent: &Name) -> &mut LostSite {
        self.partial_outage.sites.by_agent.entry(agent.clone()).or_default()
    }

    pub fn outage_change(&self, outage: Span) -> Change {
        Change::outage(self.name.clone(), outage.from, outage.until)
    }

    /// Collects the facts about a condition that the target `is` in, other than a new outage.
    fn new_response(
        &self,
        timeline: &Timeline,
        target: TargetNo,
        is: TimedCondition,
        Round { evidence, now, .. }: Round<'_>,
    ) -> NewState {
        let denies_outage = is.is_fine() && Some(is.since) < self.announced.since(Condition::Down);
        // The first result after a cut decides alone, although it may only have waited for the line.
        let is_slow_start = self.announced.is(Condition::Fine)
            && is.condition == Condition::Slow
            && now.since(is.since) < evidence.rows.rules(target).interval
            && matches!(timeline.changes[..], [.., (_, State::Unknown), _]);
        NewState {
            awaits_results: is_slow_start || (denies_outage && evidence.may_be_confirming(target)),
            fast_again: self.fast_again(evidence.rows, target, is),
            ..NewState::default()
        }
    }

    /// Returns the facts about the end of the announced slow period, if the target `is` fine again.
    fn fast_again(&self, rows: &Rows, target: TargetNo, is: TimedCondition) -> Option<FastAgain> {
        let rules = rows.rules(target);
        let limit = rules.slow.filter(|_| self.announced.is(Condition::Slow) && is.is_fine())?;
        let previous_gap = match rows.target_timeline(target).changes[..] {
            [.., (_, State::Slow), (up_at, State::Up), (slow_at, State::Slow), _] => {
                Some((up_at, slow_at))
            }
            _ => None,
        };
        let latest = latest_result(&rows.agreeing(target, Condition::Fine));
        let is_near_limit = latest.is_some_and(|last| Duration::from_micros(last.us) > limit / 2);
        Some(FastAgain { since: is.since, interval: rules.interval, previous_gap, is_near_limit })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::{MAJORITY, Play, at};
    use crate::manager::silences::Muted;

    const WEB: TargetNo = TargetNo(0);

    fn span(from: u64, until: u64) -> Span {
        Span { from: at(from), until: at(until) }
    }

    fn announced(condition: Condition, second: u64) -> LiveTarget {
        LiveTarget {
            announced: Announced(Some(condition.since(at(second)))),
            ..LiveTarget::default()
        }
    }

    #[test]
    fn a_pause_ends_only_an_announced_outage_and_records_it_once() {
        for (condition, paused_at, is_recorded, outages, gaps) in [
            (Condition::Down, 200, false, 1, 1),
            (Condition::Down, 200, true, 1, 1),
            (Condition::Down, 99, false, 0, 1),
            (Condition::Slow, 200, false, 0, 0),
        ] {
            let mut target = announced(condition, 100);
            if is_recorded {
                target.outages.record(span(100, 150), true, &mut 0);
            }
            target.suspend(at(paused_at));
            assert_eq!((target.outages.all().len(), target.gaps.spans().len()), (outages, gaps));
            assert_eq!(target.failing().count(), 0);
        }
    }

    #[test]
    fn only_the_end_of_an_outage_that_began_with_the_end_of_a_pause_reaches_back() {
        let mut target = LiveTarget::default();
        for outage in [span(10, 20), span(100, 200), span(250, 280)] {
            target.outages.record(outage, false, &mut 0);
        }
        target.gaps.push(span(50, 60));
        target.gaps.push(span(200, 300));
        for (was, since, is, expected) in [
            (Condition::Down, 250, Condition::Fine, 100),
            (Condition::Down, 300, Condition::Fine, 250),
            (Condition::Down, 301, Condition::Fine, 301),
            (Condition::Down, 200, Condition::Fine, 200),
            (Condition::Down, 60, Condition::Fine, 60),
            (Condition::Down, 250, Condition::Down, 250),
            (Condition::Slow, 250, Condition::Fine, 250),
        ] {
            let subject = Subject::Target(target.name.clone());
            let mut change = Change::new(subject, was.since(at(since)), is.since(at(400)));
            target.extend_across_pauses(&mut change);
            assert_eq!(change.was.since, at(expected), "{was} {since} {is}");
        }
    }

    #[test]
    fn an_earlier_recovery_moves_only_the_condition_that_began_with_it() {
        for (condition, since, expected) in
            [(Condition::Fine, 200, 180), (Condition::Fine, 250, 250), (Condition::Down, 200, 200)]
        {
            let mut target = announced(condition, since);
            target.outages.record(span(100, 200), true, &mut 0);
            target.correct_last_recovery(&[span(100, 180)]);
            assert_eq!(target.announced.since(condition), Some(at(expected)));
        }
    }

    #[test]
    fn the_announced_start_moves_only_past_an_outage_that_was_just_revealed() {
        for (since, is_revealed, is_recorded, expected) in [
            (50, true, false, 300),
            (200, true, false, 200),
            (50, false, false, 50),
            (50, true, true, 50),
        ] {
            let mut target = announced(Condition::Down, since);
            target.before_edit = is_revealed.then(Vec::new);
            if is_recorded {
                target.outages.record(span(100, 200), true, &mut 0);
            }
            target.correct_announced_start(&[span(100, 200), span(300, 400)]);
            assert_eq!(target.announced.since(Condition::Down), Some(at(expected)));
        }
    }

    #[test]
    fn a_series_gets_one_number_when_its_recovery_has_lasted_unless_that_is_muted() {
        for (muted, expected) in [(None, &[span(10, 120)][..]), (Some(Cause::Silence), &[])] {
            let mut play = Play::new(&["a"], &["web"], MAJORITY);
            play.fleet.targets[0].outage_after = Some(Duration::from_mins(1));
            play.show(0);
            play.rows(0, "a", "+ x x x x + + + x x x x +");
            play.board.has_unsaved_times = false;
            play.rows(130, "a", "+");
            assert!(play.board.has_unsaved_times);
            assert_eq!(play.board.targets.idle_until(), Some(at(720)));
            assert_eq!(play.board.targets[WEB].failing().count(), 1);

            play.muted = muted;
            play.rows(140, "a", &"+ ".repeat(60));
            assert_eq!(Vec::from_iter(play.board.targets[WEB].outages.after(0)), expected);
        }
    }

    #[test]
    fn a_target_remembers_when_it_was_unmuted_and_when_its_state_became_known() {
        let mut play = Play::new(&["a"], &["web"], MAJORITY);
        for (second, muted, unmuted_at) in [
            (10, None, None),
            (20, Some(Cause::Silence), None),
            (30, Some(Cause::Maintenance), None),
            (40, None, Some(at(40))),
        ] {
            play.muted = muted;
            play.rows(second, "a", "+");
            let target = &play.board.targets[WEB];
            assert_eq!((target.unmuted_at, target.visible_at), (unmuted_at, Some(at(10))));
        }
        play.settle(200);
        assert_eq!(play.board.targets[WEB].lost_at, Some(at(200)));
        play.rows(300, "a", "+");
        assert_eq!(play.board.targets[WEB].visible_at, Some(at(300)));
    }

    /// Returns a board whose only target has these results, one for every ten seconds from second 10.
    fn played(results: &str) -> Play {
        let mut play = Play::new(&["a"], &["web"], MAJORITY);
        play.rows(10, "a", results);
        play
    }

    #[test]
    fn a_failed_probe_holds_the_denial_of_an_outage_but_not_its_end() {
        let play = played("+ + x");
        let muted = Muted::always(None, &[]);
        let round = Round { evidence: play.board.evidence(), muted: &muted, now: at(30) };
        let timeline = play.board.rows.target_timeline(WEB);
        for (down_since, is_held) in [(20, true), (5, false)] {
            let target = announced(Condition::Down, down_since);
            let facts = target.new_response(timeline, WEB, Condition::Fine.since(at(10)), round);
            assert_eq!(facts.awaits_results, is_held, "{down_since}");
        }
    }

    #[test]
    fn the_wait_of_an_outage_ends_with_its_announcement() {
        let mut play = played("+ x x");
        play.one(41, "a", "web", false);
        let target = &play.board.targets[WEB];
        assert!(target.announced.is(Condition::Down) && target.held_since.is_none());
    }

    #[test]
    fn only_the_end_of_a_slow_period_may_have_to_last() {
        let play = played("+ +");
        for (was, is, expected) in [
            (Condition::Slow, Condition::Fine, true),
            (Condition::Slow, Condition::Slow, false),
            (Condition::Down, Condition::Fine, false),
        ] {
            let facts = announced(was, 0).fast_again(&play.board.rows, WEB, is.since(at(10)));
            assert_eq!(facts.is_some(), expected, "{was} {is}");
        }
    }

    #[test]
    fn a_problem_that_was_closed_unmeasured_ends_with_a_later_recovery() {
        let play = played("x x x + +");
        for (closed_at, expected) in [(35, Condition::Fine), (45, Condition::Gone)] {
            let target = announced(Condition::Gone, closed_at);
            let is = Condition::Fine.since(at(40));
            let found = target.unless_unconfirmed(&play.board.rows, WEB, is, None, at(50));
            assert_eq!(found.condition, expected);
        }
    }

    #[test]
    fn an_alert_needs_a_current_outage_that_no_rule_holds_and_ends_with_its_closure() {
        let mut play = played("x x x");
        let down = play.board.rows.target_timeline(WEB).clone();
        play.settle(200);
        let stale = play.board.rows.target_timeline(WEB);
        let hold = hold_change(&NewState { awaits_results: true, ..NewState::default() }, at(200));
        for (timeline, hold, is_open) in
            [(&down, None, true), (&down, hold, false), (stale, None, false)]
        {
            let mut target = LiveTarget { hold, ..LiveTarget::default() };
            target.follow_repeats(timeline, &mut 0, at(200));
            assert_eq!(target.steadiness.has_problem(), is_open);

            target.announced = Announced(Some(Condition::Gone.since(at(200))));
            target.follow_repeats(stale, &mut 0, at(200));
            assert!(!target.steadiness.has_problem());
        }
    }
}
