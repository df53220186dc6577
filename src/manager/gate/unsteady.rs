//! The rule for the repeated outages of a site, a target or a lost target, which wakes people only for
//! what is still broken.
//!
//! The first outages are announced at once. Further ones are *repeats*, which have to last. Whatever
//! adds up to three minutes of downtime within ten is announced too, as a *series*, so no pattern of
//! failures slips through. The recovery from either has to last. Shorter repeats and frequent *blinks*
//! share one *notice* that the subject is unstable, which is only a warning. Only a good period ends it.
//!
//! For example, a camera drops out for a minute every five. Three outages are announced, and the fourth
//! opens the notice. If it then stays down, that is urgent after at most three minutes.
//!
//! The board reports an outage with [`Steadiness::announce`] while it lasts and no other rule holds it,
//! with [`Steadiness::record`] once its times are known, and with [`Steadiness::recover`] afterwards.

use std::time::Duration;

use super::damper::Damper;
use super::series::Series;
use super::{Facts, Hold, Holds, Rule, delays};
use crate::base::json::object_fields;
use crate::manager::evaluate::downtime::leading_up_to;
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::Wall;
use crate::model::alert::{Change, Condition, Subject, TimedCondition};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// Maximum number of outages that are remembered to recognise repeats.
const COUNTED_MAX: usize = 8;
/// Maximum number of outages whose downtime is added up. That is enough for outages of a second.
const RECENT_MAX: usize = 256;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Kind {
    Site,
    #[default]
    Target,
    LostTarget,
}

/// What the rule remembers of one subject's outages.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Steadiness {
    /// These two aren't saved, because they follow from the fleet.
    pub kind: Kind,
    pub outage_after: Option<Duration>,
    /// The time after which all of a target's failures were wrong answers. This follows from its results.
    pub only_wrong_after: Option<Wall>,
    /// The latest outages that were no blinks, oldest first.
    counted: Vec<Span>,
    /// The outages since the last announced recovery that may still add up, oldest first.
    recent: Vec<Span>,
    /// The latest blinks, even from before that recovery.
    blinks: Vec<Span>,
    /// The end of the latest finished outage.
    pub recorded_until: Option<Wall>,
    /// The period of the latest alert, which has no end while the subject is down.
    alert: Option<Span>,
    /// Whether the recovery from that alert is still to come.
    is_open: bool,
    /// Whether it covers several outages.
    is_series: bool,
    series: Series,
    pub notice: Damper,
    /// While there is a warning about one of a name's servers, its start and the latest wrong answer.
    /// People see it as the notice, but it affects no outage.
    pub broken_server: Option<Span>,
    /// What 0.8.0 saved instead of `counted`, `recent` and `alert`, until [`Steadiness::upgrade`] converts it.
    unsteady: Option<Span>,
    repeats: Vec<Span>,
    announced: Option<Span>,
}

times!(Steadiness: counted, recent, blinks, recorded_until, alert, series, notice, broken_server, only_wrong_after;
    kind, outage_after, is_open, is_series, unsteady, repeats, announced);
object_fields!(Steadiness: counted or Vec::new(), recent or Vec::new(), blinks or Vec::new(), recorded_until,
    alert, is_open or false, is_series or false, series or Series::default(), notice or Damper::default(),
    broken_server, unsteady, repeats or Vec::new(), announced; kind, outage_after, only_wrong_after);

/// Inputs.
impl Steadiness {
    /// Opens the alert for an outage that has lasted `since` that time if it is due, or continues it.
    pub fn announce(&mut self, since: Wall, now: Wall) {
        self.close_if_over(since);
        if self.is_open {
            self.continue_alert(Span { from: since, until: Wall::LAST });
        } else if self.hold(Some(since), now).is_none() {
            let is_long_enough = now.since(since) >= self.wait(self.is_repeat(since));
            let earlier = leading_up_to(&self.recent, since, self.threshold());
            let from = if is_long_enough { since } else { earlier.from };
            self.open(from, Span { from: since, until: Wall::LAST });
        }
    }

    /// Records that the subject has been working `since` that time. Returns the period of the alert if
    /// that ends it, and its recovery had to wait.
    pub fn recover(&mut self, since: Wall, now: Wall) -> Option<Span> {
        if let Some(alert) = self.alert.as_mut().filter(|alert| alert.is_ongoing()) {
            alert.until = since.max(alert.from);
        }
        let damped = self.alert.filter(|_| self.is_damped());
        self.close_if_over(now);
        damped.filter(|_| !self.is_open)
    }

    /// Counts an `outage` that was no blink towards repeats.
    pub fn count(&mut self, outage: Span) {
        self.counted = merged(&self.counted, outage, COUNTED_MAX);
    }

    /// Records a finished `outage` that was not silenced, and returns whether it deserves a message of
    /// its own. Recording it again changes nothing.
    pub fn record(&mut self, outage: Span, now: Wall) -> bool {
        self.record_with(outage, false, now)
    }

    /// Like [`Steadiness::record`]. If the outage `is_reported` by a job, its length says nothing about the
    /// failure, so it is no blink, and only has to last if it is a repeat.
    pub fn record_with(&mut self, outage: Span, is_reported: bool, now: Wall) -> bool {
        let length = outage.length();
        let is_blink = length < delays::BLINK && !is_reported;
        // The notice is about the present, so it can't stand for an outage in an old backlog.
        let is_repeat = self.is_repeat(outage.from) && now.since(outage.until) < delays::WINDOW;
        self.close_if_over(outage.from);
        self.recorded_until = self.recorded_until.max(Some(outage.until));
        if is_blink {
            self.blinks = merged(&self.blinks, outage, delays::BLINKS);
        } else {
            self.count(outage);
        }
        if is_repeat && !is_blink {
            self.notice.prolong(outage.until);
        }
        // A site's records may arrive after its recovery. A blink counts even if it caused a loss of contact.
        let is_announced = !self.is_open && self.alert.is_some_and(|it| it.overlaps(outage));
        if is_announced && (!is_blink || self.is_series) {
            return !is_blink;
        }

        self.recent = merged(&self.recent, outage, RECENT_MAX);
        self.recent.retain(|earlier| outage.from.since(earlier.until) < delays::WINDOW);
        if self.open_alert().is_some_and(|alert| alert.from < outage.until) {
            self.continue_alert(outage);
            // Most receivers leave out the alert about a blink, so it can't replace the notice.
            if is_blink && !self.is_series {
                self.open_notice(self.blinking_since(), outage);
            }
            return !(is_blink && self.is_series);
        }
        let earlier = leading_up_to(&self.recent, outage.from, self.threshold());
        let is_exempt = is_reported && !is_repeat;
        if (is_exempt || length >= self.wait(is_repeat)) && !is_blink {
            self.recent.retain(|later| later.from > outage.until);
        } else if earlier.downtime + length >= self.threshold()
            && now.since(outage.until) < delays::RECOVERY
            && earlier.from < outage.from
        {
            // Short outages are often over by the time that they are known.
            self.open(earlier.from, outage);
            return false;
        } else if is_blink {
            self.open_notice(self.blinking_since(), outage);
        } else {
            self.open_notice(is_repeat.then_some(outage.from).or(self.notice.open_since), outage);
        }
        is_exempt || length >= self.wait(is_repeat)
    }

    /// Closes the notice of a subject that works, if it has done so for long enough.
    pub fn close_notice_if_quiet(&mut self, now: Wall) {
        if self.quiet_at() <= Some(now) {
            self.notice.open_since = None;
        }
    }

    /// Converts the state of a site that 0.8.0 has saved.
    pub fn upgrade(&mut self) {
        /// The period `unsteady` began a blink after the first outage, and ended this long after the last.
        const UNSTEADY_FOR: Duration = Duration::from_hours(12);
        let Some(unsteady) = self.unsteady.take() else { return };
        for until in [unsteady.from.before(delays::BLINK), unsteady.until.before(UNSTEADY_FOR)] {
            self.count(Span { from: until.before(delays::BLINK), until });
        }
        self.recent = std::mem::take(&mut self.repeats);
        if let Some(alert) = self.announced.take() {
            self.open(alert.from, alert);
        }
    }

    /// Opens or prolongs the notice for `outage`, if the subject has been unstable `since` some time.
    fn open_notice(&mut self, since: Option<Wall>, outage: Span) {
        if let Some(since) = since {
            self.notice.open(since);
            self.notice.prolong(outage.until);
        }
    }

    /// Opens an alert for the `latest` outage, and for any earlier ones since the time `from`.
    fn open(&mut self, from: Wall, latest: Span) {
        self.alert = Some(Span { from, ..latest });
        self.is_open = true;
        self.is_series = from < latest.from;
        self.series = Series::default();
        let earlier = self.recent.iter().filter(|it| (from..latest.from).contains(&it.from));
        let mut ended_at = from;
        for outage in earlier.chain([&latest]) {
            self.series.add(*outage, ended_at);
            ended_at = outage.until;
        }
    }

    /// Makes `outage` part of the open alert.
    fn continue_alert(&mut self, outage: Span) {
        let Some(alert) = &mut self.alert else { return };
        if alert.until <= outage.from {
            self.is_series = true;
            self.series.relapsed_at = Some(outage.from);
        }
        self.series.add(outage, alert.until);
        if alert.until < outage.until || alert.is_ongoing() {
            alert.until = outage.until;
        }
    }

    /// Closes the alert if its recovery has lasted for long enough by the time `at`.
    fn close_if_over(&mut self, at: Wall) {
        let Some(alert) = self.open_alert() else { return };
        if at < alert.until.after(self.recovery_wait(alert)) {
            return;
        }
        self.is_open = false;
        if !self.is_series && self.counted.last().is_none_or(|last| last.until <= alert.from) {
            // Receivers leave out a blink, so its downtime still counts.
            self.alert = None;
            return;
        }
        self.recent.retain(|later| later.from >= alert.until);
    }
}

/// Queries.
impl Steadiness {
    /// Returns the facts about a site or target that `is` in this condition, and has been `down_since`
    /// that time if it is down. `is_held` is whether another rule holds that news.
    pub fn facts(
        &self,
        is: TimedCondition,
        down_since: Option<Wall>,
        is_held: bool,
        now: Wall,
    ) -> Facts {
        let hold = self.hold(down_since, now);
        let mut facts = Facts {
            holds: Vec::from_iter(hold),
            broken_server: self.broken_server,
            ..Facts::default()
        };
        let is_due = !is_held && down_since.is_some() && hold.is_none();
        facts.relapsed_at = self.lasting_relapse(down_since, now).filter(|_| is_due);
        facts.condition = if is_due {
            Some(is.condition.since(self.series_since().unwrap_or(is.since)))
        } else if self.keeps_failing() {
            let outage =
                if self.kind == Kind::Site { Condition::UplinkDown } else { Condition::Down };
            self.series_since().map(|since| outage.since(since))
        } else if is.condition == Condition::Trouble && !is_held {
            Some(is)
        } else if self.is_open {
            None
        } else if self.notice.open_since.is_some() {
            self.add_notice(&mut facts, is_held, now);
            // An outage that has ended during a silence is neither recorded nor kept as an alert.
            let ended_at = self.recorded_until.max(down_since.is_none().then_some(is.since));
            facts.recovered_at = self.alert.map(|alert| alert.until).or(ended_at);
            facts.condition
        } else {
            (!is_held && hold.is_none()).then_some(is)
        };
        facts
    }

    /// Makes the open notice the condition in `facts`. Its all-clear waits, unless anything else `is_held`.
    pub fn add_notice(&self, facts: &mut Facts, is_held: bool, now: Wall) {
        facts.condition = self.notice.open_since.map(|since| Condition::Flapping.since(since));
        facts.notice_at = self.notice.seen_at.or(self.notice.open_since);
        if !is_held && facts.holds.is_empty() && !self.is_flapping(now) {
            facts.holds.extend(Holds::at(now).until(Rule::Lull, self.quiet_at()).decisive);
        }
    }

    /// Returns the hold on the outage if the subject has been `down_since` some time, or else on its recovery.
    pub fn hold(&self, down_since: Option<Wall>, now: Wall) -> Option<Hold> {
        let holds = Holds::at(now);
        match (self.open_alert(), down_since) {
            (Some(alert), None) => {
                holds.after(Rule::Damping, Some(alert.until), self.recovery_wait(alert))
            }
            (None, Some(since)) => {
                let is_repeat = self.is_repeat(since);
                let earlier = leading_up_to(&self.recent, since, self.threshold());
                let wait = self.wait(is_repeat);
                let rule = if self.outage_after == Some(wait) {
                    Rule::OutageAfter
                } else if self.kind == Kind::LostTarget && !is_repeat {
                    Rule::Partial
                } else {
                    Rule::Unsteady
                };
                let remaining =
                    self.threshold().saturating_sub(earlier.downtime + self.head_start());
                holds.after(rule, Some(since), wait.min(remaining))
            }
            _ => holds,
        }
        .decisive
    }

    /// Returns from when a failure shows that the outage `since` that time has reached its threshold. Returns
    /// `None` if it is part of a series, or has no threshold.
    pub fn must_fail_at(&self, since: Wall) -> Option<Wall> {
        let wait = self.wait(self.is_repeat(since)).checked_sub(delays::FAILURE_COUNTS_FOR)?;
        self.series_since().is_none().then(|| since.after(wait))
    }

    /// Returns the part of a finished `outage` to record. It stays just below the threshold if it last
    /// `failed_at` too early a time to have reached that, and so still adds up with further outages.
    pub fn counted_part(&self, outage: Span, failed_at: Wall) -> Span {
        if self.is_open || self.must_fail_at(outage.from) <= Some(failed_at) {
            return outage;
        }
        let due = outage.from.after(self.wait(self.is_repeat(outage.from)));
        Span { until: outage.until.min(due.offset_by(-1)), ..outage }
    }

    /// Returns when the alert or the notice may next change without any new input.
    pub fn next_change_at(&self, down_since: Option<Wall>, now: Wall) -> Option<Wall> {
        let quiet_at = self.notice.open_since.and(self.quiet_at()).filter(|at| now < *at);
        let reminds_at = self.reminds_at(down_since).filter(|at| now < *at);
        self.hold(down_since, now).and_then(Hold::until).or(reminds_at).or(quiet_at)
    }

    /// Returns when the ongoing outage deserves a reminder, if it is a relapse.
    pub fn reminds_at(&self, down_since: Option<Wall>) -> Option<Wall> {
        self.open_alert().and(self.series.relapsed_at)?;
        Some(down_since?.after(self.wait(true).max(self.series.reminder_wait())))
    }

    /// Returns when that relapse began, once it deserves its reminder.
    pub fn lasting_relapse(&self, down_since: Option<Wall>, now: Wall) -> Option<Wall> {
        self.reminds_at(down_since).filter(|at| *at <= now).and(self.series.relapsed_at)
    }

    /// Returns the time between the outages of the latest alert, if it was a series that ended in `period`.
    pub fn uptime_within(&self, period: Span) -> Option<Duration> {
        self.alert.filter(|_| self.is_series && !self.is_open)?.overlap(period)?;
        Some(Duration::from_millis(self.series.uptime_ms))
    }

    /// Returns the period of the alert, unless its recovery has been announced.
    pub fn open_alert(&self) -> Option<Span> {
        self.alert.filter(|_| self.is_open)
    }

    /// Returns whether the alert or a warning is open.
    pub fn has_problem(&self) -> bool {
        self.is_open || self.warned_since().is_some()
    }

    /// Returns when the notice or else the warning about a broken server began, if one is open.
    pub fn warned_since(&self) -> Option<Wall> {
        self.notice.open_since.or(self.broken_server.map(|warning| warning.from))
    }

    /// Returns whether the subject is back from its open alert, but that recovery has to last.
    pub fn is_damped(&self) -> bool {
        let ended = self.open_alert().filter(|alert| !alert.is_ongoing());
        ended.is_some_and(|alert| !self.recovery_wait(alert).is_zero())
    }

    /// Returns when the open alert began, if it is about a series.
    pub fn series_since(&self) -> Option<Wall> {
        self.open_alert().filter(|_| self.is_series).map(|alert| alert.from)
    }

    /// Returns whether a series has so much downtime that receivers must hear of it even between its
    /// outages, each of which may be shorter than their `group_wait`.
    pub fn keeps_failing(&self) -> bool {
        let downtime: Duration = self.recent.iter().map(|outage| outage.length()).sum();
        self.series_since().is_some() && downtime >= self.threshold()
    }

    /// Returns whether the notice is open, and its latest outage is recent.
    pub fn is_flapping(&self, now: Wall) -> bool {
        self.notice
            .open_since
            .and(self.notice.seen_at)
            .is_some_and(|at| now.since(at) < delays::WINDOW)
    }

    /// Returns the change for the event log, if the notice about `subject` has opened or closed. It
    /// `was_open_since` that time, and the subject otherwise `is` in this condition.
    pub fn change_in_notice(
        &self,
        subject: Subject,
        was_open_since: Option<Wall>,
        is: TimedCondition,
    ) -> Option<Change> {
        match (was_open_since, self.warned_since()) {
            _ if !is.is_fine() => None,
            (None, Some(since)) => Some(Change::new(subject, is, Condition::Flapping.since(since))),
            (Some(since), None) => Some(Change::new(subject, Condition::Flapping.since(since), is)),
            _ => None,
        }
    }

    fn is_repeat(&self, from: Wall) -> bool {
        // A target that often answers wrongly has streaks by chance, and the notice has said so.
        if self.notice.open_since.is_some() && self.only_wrong_after.is_some_and(|at| at < from) {
            return true;
        }
        let (needed, within) = match self.kind {
            Kind::Site => (1, delays::SITE_REPEATS_WITHIN),
            Kind::Target | Kind::LostTarget => (delays::REPEATS_AFTER, delays::REPEATS_WITHIN),
        };
        let mut next = from;
        let earlier = self.counted.iter().rev().filter(|it| from.since(it.until) >= delays::BLINK);
        let in_a_row = earlier.take_while(|outage| {
            std::mem::replace(&mut next, outage.from).since(outage.until) < within
        });
        in_a_row.count() >= needed
    }

    /// Returns how long any outage has to last, whatever the user has chosen.
    fn least_wait(&self) -> Duration {
        if self.kind == Kind::LostTarget {
            delays::LOST_TARGET
        } else if self.notice.open_since.is_some() {
            // The notice has said that there are blinks.
            delays::SEEN_BLINK
        } else {
            Duration::ZERO
        }
    }

    /// Returns how long an outage has to last by itself.
    fn wait(&self, is_repeat: bool) -> Duration {
        match self.outage_after {
            None if is_repeat => delays::DOWNTIME - self.head_start(),
            chosen => chosen.unwrap_or_default().max(self.least_wait()),
        }
    }

    /// Returns the downtime to which several outages have to add up.
    fn threshold(&self) -> Duration {
        self.outage_after.filter(|after| *after > self.least_wait()).unwrap_or(delays::DOWNTIME)
    }

    /// Returns how much earlier an outage is due. A site's three minutes include the receiver's wait.
    fn head_start(&self) -> Duration {
        let has_one = self.kind == Kind::Site && self.outage_after.is_none();
        if has_one { delays::AWAY_WAIT } else { Duration::ZERO }
    }

    /// Returns how long the recovery from `alert` has to last.
    pub fn recovery_wait(&self, alert: Span) -> Duration {
        let is_repeat = self.is_series || self.is_repeat(alert.from);
        let is_long = alert.length() >= delays::DOWNTIME;
        let previous = self.counted.iter().rfind(|outage| outage.until <= alert.from);
        let is_relapse = self.is_series
            || previous.is_some_and(|outage| alert.from.since(outage.until) < delays::WINDOW);
        if is_relapse && (is_repeat || is_long) && self.outage_after != Some(Duration::ZERO) {
            delays::WINDOW
        } else if is_repeat {
            delays::RECOVERY
        } else {
            Duration::ZERO
        }
    }

    /// Returns when the notice ends. A site's is damped like a poor line.
    fn quiet_at(&self) -> Option<Wall> {
        match self.kind {
            Kind::Site => self.notice.quiet_at(self.recorded_until),
            _ => self.recorded_until.map(|at| at.after(delays::REPEATS_WITHIN)),
        }
    }

    /// Returns when the latest blinks began, if they are frequent enough for the notice.
    fn blinking_since(&self) -> Option<Wall> {
        let from = self.blinks.first()?.from;
        let until = self.blinks.get(delays::BLINKS - 1)?.until;
        (until.since(from) <= delays::WINDOW).then_some(from)
    }
}

/// Returns the latest `limit` periods of the union of `spans` and `span`.
fn merged(spans: &[Span], span: Span, limit: usize) -> Vec<Span> {
    let mut all = Vec::from(Spans::new([spans, &[span]].concat()));
    keep_latest(&mut all, limit);
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use Kind::{LostTarget, Site, Target};

    const HOUR: u64 = 3600;
    /// Three outages, after which a target has repeats.
    const THREE: [(u64, u64); 3] = [(0, 60), (1000, 1060), (2000, 2060)];

    fn at(second: u64) -> Wall {
        Wall(second * 1000)
    }

    /// Returns the state after the `outages`, each of which the manager has watched.
    fn after(kind: Kind, outage_after_s: Option<u64>, outages: &[(u64, u64)]) -> Steadiness {
        let outage_after = outage_after_s.map(Duration::from_secs);
        let mut subject = Steadiness { kind, outage_after, ..Steadiness::default() };
        for &(from, until) in outages {
            subject.close_notice_if_quiet(at(from));
            (from + 1..until).for_each(|second| subject.announce(at(from), at(second)));
            let outage = Span { from: at(from), until: at(until) };
            // A site's records arrive after its recovery.
            if kind == Site && until - from < 30 {
                subject.recover(at(until), at(until));
            }
            subject.record(outage, at(until));
            subject.recover(at(until), at(until));
            let once = subject.clone();
            subject.record(outage, at(until));
            assert_eq!(subject, once, "{outages:?}");
        }
        subject
    }

    fn seconds_held(hold: Option<Hold>, from: u64) -> u64 {
        hold.map_or(0, |hold| hold.until().unwrap().since(at(from)).as_secs())
    }

    #[test]
    fn an_outage_waits_if_it_is_a_repeat_until_its_downtime_adds_up() {
        let blinks = Vec::from_iter((0..8).map(|minute| (60 * minute, 60 * minute + 20)));
        let short = [(0, 60), (200, 250), (300, 320)];
        let brief = [(0, 9), (50, 59), (100, 109)];
        for (what, kind, outage_after_s, outages, since, wait_s) in [
            ("a first outage", Site, None, &[][..], 500, 0),
            ("after a blink", Site, None, &[(0, 29)], 500, 0),
            ("after an outage", Site, None, &[(0, 30)], 500, 169),
            ("the first outage continues", Site, None, &[(0, 60)], 89, 0),
            ("announced downtime doesn't count again", Site, None, &[(0, 600)], 640, 169),
            ("the next night", Site, None, &[(0, 60)], 26 * HOUR + 59, 169),
            ("after 26 hours", Site, None, &[(0, 60)], 26 * HOUR + 60, 0),
            (
                "a blink doesn't extend them",
                Site,
                None,
                &[(0, 60), (HOUR, HOUR + 20)],
                27 * HOUR,
                0,
            ),
            ("repeats add up", Site, None, &short, 690, 99),
            ("but only within ten minutes", Site, None, &short, 691, 149),
            ("after frequent blinks", Site, None, &brief, 150, 41),
            ("a target's too", Target, None, &blinks[..3], 180, 41),
            ("even with a lower threshold", Target, Some(30), &brief, 180, 41),
            ("and much later", Target, Some(30), &brief, 2000, 41),
            ("announced blinks add up", Target, Some(0), &blinks, 480, 20),
            ("a third outage", Target, None, &THREE[..2], 2000, 0),
            ("a fourth", Target, None, &THREE, 2060 + HOUR - 1, 180),
            ("an hour later", Target, None, &THREE, 2060 + HOUR, 0),
            ("a good hour before", Target, None, &[(0, 60), (3660, 3720), (4000, 4060)], 5000, 0),
            ("a first loss", LostTarget, None, &[], 500, 120),
            ("first losses add up too", LostTarget, None, &[(0, 95)], 120, 85),
            ("a fourth loss", LostTarget, None, &THREE, 3000, 180),
            ("a threshold of zero", Site, Some(0), &[(0, 60)], 500, 0),
            ("the same for a target", Target, Some(0), &THREE, 3000, 0),
            ("a threshold for first outages", Target, Some(300), &[], 500, 300),
            ("and for repeats", Target, Some(60), &THREE, 3000, 60),
            ("downtime adds up towards it", Target, Some(300), &[(0, 200)], 400, 100),
            ("one above ten minutes", Target, Some(900), &[(0, 800)], 810, 900),
            ("a loss with a shorter one", LostTarget, Some(0), &THREE, 3000, 120),
            ("a loss with a longer one", LostTarget, Some(300), &[], 500, 300),
        ] {
            let hold = after(kind, outage_after_s, outages).hold(Some(at(since)), at(since));
            assert_eq!(seconds_held(hold, since), wait_s, "{what}");
        }
    }

    #[test]
    fn a_recovery_has_to_last_if_its_outage_was_a_repeat_or_a_long_relapse() {
        for (what, kind, outage_after_s, outages, wait_s) in [
            ("a first outage", Site, None, &[(0, 900)][..], 0),
            ("a repeat", Site, None, &[(0, 60), (660, 900)], 90),
            ("within ten minutes of another", Site, None, &[(0, 60), (659, 900)], 600),
            ("a further one during the wait", Site, None, &[(0, 60), (700, 900), (980, 990)], 600),
            ("with a threshold of zero", Site, Some(0), &[(0, 60), (200, 260)], 90),
            ("a target's second outage", Target, None, &[(0, 60), (200, 379)], 0),
            ("one of three minutes", Target, None, &[(0, 60), (200, 380)], 600),
            ("a later one", Target, None, &[(0, 60), (660, 900)], 0),
            ("a long one after a blink", Target, None, &[(0, 20), (200, 900)], 0),
            ("losses that add up", LostTarget, None, &[(0, 95), (120, 215)], 600),
        ] {
            let until = outages[outages.len() - 1].1;
            let hold = after(kind, outage_after_s, outages).hold(None, at(until));
            assert_eq!(seconds_held(hold, until), wait_s, "{what}");
        }
    }

    #[test]
    fn short_repeats_and_frequent_blinks_share_a_notice() {
        let fourth = [&THREE[..], &[(3000, 3060)]].concat();
        for (what, kind, outages, ends_after_s) in [
            ("a first outage", Site, &[(0, 60)][..], None),
            ("a short repeat", Site, &[(0, 60), (500, 668)], Some(1800)),
            ("a long repeat", Site, &[(0, 60), (500, 670)], None),
            (
                "every night",
                Site,
                &[(0, 60), (86_400, 86_460), (172_800, 172_860)],
                Some(72 * HOUR),
            ),
            ("a blink after an outage", Site, &[(0, 60), (500, 520)], None),
            ("frequent blinks", LostTarget, &[(0, 9), (300, 309), (590, 600)], Some(HOUR)),
            ("blinks that opened alerts", Target, &[(0, 9), (300, 309), (590, 600)], Some(HOUR)),
            ("rare blinks", Site, &[(0, 9), (300, 309), (590, 601)], None),
            ("three outages", Target, &THREE, None),
            ("a fourth", Target, &fourth, Some(HOUR)),
        ] {
            let subject = after(kind, None, outages);
            let until = outages[outages.len() - 1].1;
            let found = subject.notice.open_since.and(subject.quiet_at());
            assert_eq!(found, ends_after_s.map(|wait| at(until + wait)), "{what}");
        }
    }

    #[test]
    fn outages_that_are_only_known_afterwards_open_an_alert_unless_they_are_long_past() {
        for (delay_s, is_open) in [(5, true), (90, false)] {
            let mut site = after(Site, None, &[]);
            for from in (0..8).map(|count| count * 50) {
                assert!(site.open_alert().is_none());
                site.record(Span { from: at(from), until: at(from + 25) }, at(from + 25 + delay_s));
            }
            assert_eq!(site.keeps_failing(), is_open, "{delay_s}");
        }
    }

    #[test]
    fn a_relapse_gets_a_reminder_if_it_reaches_the_threshold_and_stands_out() {
        for (what, outages, wait_s) in [
            ("no alert is open", &[(0, 100)][..], None),
            ("short outages", &[(0, 70), (100, 170), (200, 270)], Some(180)),
            ("the longest came before the alert", &[(0, 150), (200, 250)], Some(300)),
            ("the longest was a relapse", &[(0, 100), (200, 300), (400, 800)], Some(800)),
            ("a long outage opened the alert", &[(0, 100), (200, 4000)], Some(1800)),
            ("nearly half an hour", &[(0, 100), (200, 300), (400, 2199)], Some(1800)),
            ("half an hour has had its turn", &[(0, 100), (200, 300), (400, 2200)], Some(3600)),
            ("an earlier alert", &[(0, 5000), (9000, 9100), (9200, 9300)], Some(200)),
        ] {
            let mut target = after(Target, Some(180), outages);
            let since = outages[outages.len() - 1].1 + 300;
            let found = (0..2 * HOUR).find(|lasted| {
                target.announce(at(since), at(since + lasted));
                target.lasting_relapse(Some(at(since)), at(since + lasted)) == Some(at(since))
            });
            assert_eq!(found, wait_s, "{what}");
            let timer = target.next_change_at(Some(at(since)), at(since));
            assert_eq!(timer, wait_s.map(|wait| at(since + wait)), "{what}");
        }
    }

    #[test]
    fn the_repeats_that_earlier_releases_have_saved_carry_over() {
        use crate::base::json::{self, Field};
        // The outages are in the seconds 40 to 100, and 500 to 560.
        let unsteady = r#""unsteady":[130000,43760000],"repeats":[[500000,560000]]"#;
        let counted = r#""counted":[[40000,100000],[500000,560000]],"recent":[[500000,560000]]"#;
        let announced = format!(r#"{unsteady},"announced":[500000,560000]"#);
        for (saved, since, wait_s) in [
            (unsteady, 600, 109),
            (unsteady, 26 * HOUR + 559, 169),
            (unsteady, 26 * HOUR + 560, 0),
            (&announced, 600, 0),
            (&announced, HOUR, 169),
            (counted, 600, 109),
        ] {
            let text = format!("{{{saved}}}");
            let mut site = Steadiness::read(&json::parse(text.as_bytes()).unwrap()).unwrap();
            site.kind = Site;
            site.upgrade();
            site.announce(at(since), at(since));
            assert_eq!(
                seconds_held(site.hold(Some(at(since)), at(since)), since),
                wait_s,
                "{saved}"
            );
            assert!(!site.json().contains("unsteady"));
        }
    }

    #[test]
    fn a_repeat_in_an_old_backlog_gets_a_message_of_its_own() {
        for (now, has_message) in [(3659, false), (3660, true)] {
            let mut target = after(Target, None, &THREE);
            assert_eq!(
                target.record(Span { from: at(3000), until: at(3060) }, at(now)),
                has_message
            );
            assert_eq!(target.has_problem(), !has_message);
        }
    }

    #[test]
    fn an_outage_does_not_reopen_the_notice_about_old_blinks() {
        let site = after(Site, None, &[(0, 9), (50, 59), (100, 109), (10 * HOUR, 11 * HOUR)]);
        assert_eq!(site.notice.open_since, None);
    }
}
