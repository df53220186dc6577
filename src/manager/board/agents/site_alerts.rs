//! Follows what has been announced about a site.
//!
//! A site has three subjects: its agent, whose outages are the site's, its line while that is
//! degraded, and its backup line. Each is announced while it lasts, or afterwards if it was over by
//! the time the agent could deliver its records.

use std::time::Duration;

use crate::manager::board::announced::Announced;
use crate::manager::board::outages::FinishedOutages;
use crate::manager::board::saved::{FinishedOutage, SavedSite};
use crate::manager::evaluate::site::{
    CurrentLine, DegradedPeriod, Episodes, SIGNIFICANT, SiteCause, SiteTimeline, Troubles,
};
use crate::manager::gate::damper::Damper;
use crate::manager::gate::site::{Symptoms, hold_line};
use crate::manager::gate::unsteady::Steadiness;
use crate::manager::gate::{Hold, delays};
use crate::model::alert::{Change, Condition, Subject, TimedCondition};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::symptom::{Grade, LossPlace, Symptom};
use crate::model::{Epoch, Name, Wall};

/// How long the record of a fault may lag behind the keepalive that reports a working line.
const RECORDED_WITHIN: Duration = Duration::from_secs(10);
/// The manager's line may share a site's mild loss if it has lost this many hundredths of a percent.
const OWN_LOSS_MIN: u64 = 100;

/// The subjects of a site, in the order of [`SiteAlerts::finished`].
const SUBJECTS: [fn(Name) -> Subject; 3] = [Subject::Agent, Subject::Line, Subject::Backup];

/// What is currently known about a site.
pub(super) struct SiteNow<'a> {
    pub name: &'a Name,
    pub timeline: &'a SiteTimeline,
    /// The agent's last announced condition.
    pub announced: Announced,
    /// Whether the agent is connected, has its network, and has delivered its backlog.
    pub is_current: bool,
    /// Whether the agent has found that its network works. After a start, it doesn't know yet.
    pub is_online: bool,
    /// The time of the agent's latest record.
    pub recorded_until: Wall,
    /// Whether the loss is above its threshold, according to the agent's latest keepalive.
    pub has_heavy_loss: bool,
    /// See [`CurrentLine::is_calm`].
    pub is_calm: bool,
    /// The manager's own line, if it has a built-in agent and this is another site.
    pub own_line: Option<&'a CurrentLine>,
    /// Whether the site is known to be on its main line, or has no other.
    pub is_on_main_line: bool,
    /// Whether the agent counts as connected, but has missed a keepalive.
    pub is_overdue: bool,
    pub is_muted: bool,
}

impl SiteNow<'_> {
    /// Returns the periods of this `grade` that deserve a message.
    fn symptoms(&self, grade: Grade, now: Wall) -> impl Iterator<Item = &DegradedPeriod> {
        self.timeline.degraded.iter().filter(move |period| {
            period.condition.grade == grade
                && !self.timeline.is_latency_of_backup(period)
                && (period.is_heavy_loss() || !self.awaits_own_line(period, now))
        })
    }

    /// Returns whether the manager's own line may yet turn out to explain a period.
    fn awaits_own_line(&self, period: &DegradedPeriod, now: Wall) -> bool {
        let Some(own) = self.own_line else { return false };
        let may_share_loss = period.condition.symptom == Symptom::Loss
            && own.quality.loss().hundredths().is_some_and(|loss| loss >= OWN_LOSS_MIN);
        let wait = if may_share_loss { delays::OWN_MILD_LOSS } else { delays::OWN_SYMPTOM };
        period.condition.place == LossPlace::ManagerPath && now.since(period.noticed_at) < wait
    }
}

/// An outage that the manager sees going on.
#[derive(Debug, Clone, Copy)]
struct Ongoing {
    since: Wall,
    /// Whether nothing suggests that the fault is on the manager's side.
    is_of_site: bool,
}

times!(Ongoing: since; is_of_site);

/// What has been announced about a site.
#[derive(Debug, Default)]
pub struct SiteAlerts {
    /// Periods that ended before this time are not announced. It is `None` until the first
    /// evaluation, unless it was restored.
    known_from: Option<Wall>,
    /// The time up to which the agent's records have been searched for finished periods.
    reviewed_until: Wall,
    /// The recent outages, degraded periods and periods on the backup line.
    finished: [FinishedOutages; 3],
    /// The latest outage whose start and end are in the event log.
    pub(super) logged: Option<Span>,
    ongoing: Option<Ongoing>,
    pub steadiness: Steadiness,
    /// When the site was last seen to be muted.
    muted_at: Option<Wall>,
    pub line: Announced,
    pub mild: Damper,
    pub episodes: Episodes,
    symptoms: Symptoms,
    pub backup: Announced,
    /// The end of the site's latest outage.
    pub recovered_at: Option<Wall>,
    /// Since when the site has been current and online.
    online_since: Option<Wall>,
    /// The last contact before the latest disconnection that all remote places shared.
    pub vanished_at: Option<Wall>,
    /// The same for a disconnection of the only remote place.
    pub vanished_alone_at: Option<Wall>,
    /// Whether the agent counts as connected, but has missed a keepalive.
    pub is_overdue: bool,
    /// Whether a finished outage is waiting to see if another one continues it, or a loss to see if
    /// the manager's line shares it.
    has_pending: bool,
}

times!(SiteAlerts: known_from, reviewed_until, finished, logged, ongoing, steadiness, muted_at, line, mild, episodes, backup,
    recovered_at, online_since, vanished_at, vanished_alone_at; symptoms, is_overdue, has_pending);

impl SiteAlerts {
    /// Compares the site with what has been announced, and returns the changes for the event log.
    /// `last_no` numbers the finished periods that receivers are to be notified of.
    pub(super) fn evaluate(
        &mut self,
        site: &SiteNow<'_>,
        last_no: &mut u64,
        now: Wall,
    ) -> Vec<Change> {
        self.known_from.get_or_insert(now);
        let is_online = site.is_current && site.is_online;
        self.online_since = self.online_since.or(Some(now)).filter(|_| is_online);
        let incidents = site.timeline.incidents();
        let mut ended = incidents.iter().filter(|span| !span.is_ongoing());
        self.recovered_at = ended.next_back().map(|span| span.until);
        if site.is_muted {
            self.muted_at = Some(now);
        }
        let flapping_since = self.flapping_since();
        self.follow_outage(site, &incidents, now);

        let mut changes = Vec::new();
        self.has_pending = false;
        self.symptoms = Symptoms::default();
        if site.is_current {
            // The agent may confirm a short cut only after its reconnection was logged without a cause.
            self.logged.take_if(|logged| incidents.iter().all(|it| logged.overlap(*it).is_none()));
            self.record_outages(site, &incidents, last_no, now, &mut changes);
            self.steadiness.close_notice_if_quiet(now);
            self.announce_line(site, last_no, now, &mut changes);
            if !self.has_pending {
                self.reviewed_until = self.reviewed_until.max(site.recorded_until);
            }
        }
        self.symptoms.may_relapse = self.episodes.is_poor() && self.line.problem().is_none();
        self.is_overdue = site.is_overdue;
        if let Some(is) = site.announced.0 {
            let subject = Subject::Agent(site.name.clone());
            changes.extend(self.steadiness.change_in_notice(
                subject,
                flapping_since,
                self.stable(is),
            ));
        }
        changes
    }

    fn is_new(&self, subject: usize, span: &Span) -> bool {
        !span.is_ongoing()
            && Some(span.until) > self.known_from
            && !self.finished[subject].contains(span)
    }

    fn record_outages(
        &mut self,
        site: &SiteNow<'_>,
        incidents: &[Span],
        last_no: &mut u64,
        now: Wall,
        changes: &mut Vec<Change>,
    ) {
        for &span in incidents {
            let has_grown = !span.is_ongoing() && self.finished[0].has_only_start_of(span);
            if !self.is_new(0, &span) && !has_grown {
                continue;
            }
            // The agent may be about to find that the line has yet to return from the power cut.
            // A cut that was too brief for a message would then hide the whole outage.
            let is_logged = self.logged.is_some_and(|logged| logged.overlaps(span));
            let is_brief = span.length() < SIGNIFICANT;
            let has_just_booted = site
                .timeline
                .restarts()
                .next_back()
                .is_some_and(|last| last.cause == SiteCause::Host && last.until == span.until)
                && now.since(span.until) <= SIGNIFICANT * 2;
            let has_line = self
                .online_since
                .is_some_and(|at| now.since(at.max(span.until)) >= RECORDED_WITHIN);
            if has_just_booted && (is_brief || !(is_logged || has_line)) {
                self.has_pending = true;
                continue;
            }
            let is_quiet = self.was_muted(span) || !self.steadiness.record(span, now);
            self.finished[0].record(span, !is_quiet, last_no);
            if !is_quiet && !is_logged {
                changes.push(Change::past_period(Subject::Agent(site.name.clone()), span));
            }
        }
    }

    /// Announces whether the line is degraded, and whether the site is on its backup line.
    fn announce_line(
        &mut self,
        site: &SiteNow<'_>,
        last_no: &mut u64,
        now: Wall,
        changes: &mut Vec<Change>,
    ) {
        let backup = &site.timeline.backup;
        let above_limit = site.symptoms(Grade::Severe, now).map(DegradedPeriod::span);
        let severe = &Vec::from(Spans::from_iter(above_limit));
        for (index, periods, announced) in [(1, severe, self.line), (2, backup, self.backup)] {
            for &span in periods {
                if !self.is_new(index, &span) {
                    continue;
                }
                self.finished[index].record(span, !site.is_muted, last_no);
                if announced.problem().is_none_or(|problem| problem.since >= span.until) {
                    changes.push(Change::past_period(SUBJECTS[index](site.name.clone()), span));
                }
            }
        }

        let line = self.line_condition(site, severe, now);
        let change = self.line.update(Subject::Line(site.name.clone()), line);
        let all_clear = self.follow_episodes(site, now);
        changes.extend(change.or(all_clear));
        let backup = latest_condition(backup, Condition::OnBackup, now);
        let backup = (site.is_on_main_line || !backup.is_fine()).then_some(backup);
        changes.extend(self.backup.update(Subject::Backup(site.name.clone()), backup));
    }

    /// Updates the episodes. If that of the line is over now, returns its end for the event log.
    fn follow_episodes(&mut self, site: &SiteNow<'_>, now: Wall) -> Option<Change> {
        let alert_since = self.steadiness.open_alert().map(|alert| alert.from);
        let troubles = Troubles {
            poor_since: self.line.problem().map(|problem| problem.since),
            unstable_since: self.flapping_since().or(alert_since),
            is_calm: site.is_calm,
        };
        let is_over = self.episodes.follow(site.timeline, troubles, now);
        let fine = self.line.0.filter(|_| is_over)?;
        // An episode that was only severe makes the next one chronic too.
        self.mild.seen_at.get_or_insert(fine.since);
        let was = Condition::MildlyDegraded.since(fine.since);
        Some(Change::new(Subject::Line(site.name.clone()), was, fine))
    }

    /// Returns the condition to announce for the line, or `None` if the last one stands. The `severe`
    /// periods take precedence over mild symptoms. Their end resolves incidents, even if the all-clear waits.
    fn line_condition(
        &mut self,
        site: &SiteNow<'_>,
        severe: &[Span],
        now: Wall,
    ) -> Option<TimedCondition> {
        let latest = latest_condition(severe, Condition::SeverelyDegraded, now);
        self.symptoms.is_any_present = true;
        if !latest.is_fine() {
            let last_loss = site.timeline.degraded.iter().rfind(|period| period.is_heavy_loss());
            let may_be_own_line = site.own_line.is_some()
                && last_loss.is_some_and(|loss| loss.condition.place == LossPlace::ManagerPath);
            self.symptoms.shared_loss_since = may_be_own_line.then_some(latest.since);
            if self.line_hold(now).is_some() {
                self.has_pending = true;
                return None;
            }
            self.mild.supersede(latest.since);
            return Some(latest);
        }
        // Only a record starts a period of heavy loss, because it brings the figures. The keepalive keeps
        // one going while there are no records, as after a long outage.
        if site.has_heavy_loss && self.line.is(Condition::SeverelyDegraded) {
            return None;
        }

        let was_open = self.mild.open_since.is_some();
        let severe_until = severe.last().map_or(Wall(0), |span| span.until);
        self.follow_mild_symptoms(site, severe_until, now);
        Some(match (self.mild.open_since, self.mild.seen_at) {
            (Some(since), _) => Condition::MildlyDegraded.since(since.max(severe_until)),
            (None, Some(seen_at)) if was_open => Condition::Fine.since(seen_at),
            (None, _) => latest,
        })
    }

    /// Passes the mild symptoms to the damper. Its alert begins no earlier than `severe_until`.
    ///
    /// Only a symptom that is still present opens the alert, so one that was over before the manager
    /// learned of it isn't announced. The all-clear waits up to [`delays::POOR_LINE`] longer while packets
    /// are still lost or slow.
    fn follow_mild_symptoms(&mut self, site: &SiteNow<'_>, severe_until: Wall, now: Wall) {
        self.symptoms.is_any_present = false;
        self.mild.prolong(severe_until);
        for period in site.symptoms(Grade::Mild, now) {
            let is_news = match period.condition.symptom {
                // The notice about flapping has said that already.
                Symptom::DropOuts => self.flapping_since().is_none(),
                // The last packets of heavy loss can pass for mild loss, although none is lost any more.
                Symptom::Loss => !site.is_calm || period.from > severe_until,
                Symptom::Latency => true,
            };
            if !is_news && self.mild.open_since.is_none() {
                continue;
            }
            if period.is_present(now) {
                self.symptoms.is_any_present = true;
                self.mild.open(period.from.max(severe_until));
            }
            self.mild.prolong(period.seen_at);
        }
        if !site.timeline.has_symptom() {
            // The next symptom may be about to be found.
            let delay = if site.is_calm { Duration::ZERO } else { delays::POOR_LINE };
            self.mild.close_if_quiet(self.recovered_at, now.before(delay));
        }
        self.symptoms.awaits_own_line =
            site.timeline.degraded.iter().any(|period| site.awaits_own_line(period, now));
    }

    /// Follows the outage that the manager sees, and passes it to the [`Steadiness`] when it ends. That
    /// can't wait for the site's backlog, because the next outage may come first.
    fn follow_outage(&mut self, site: &SiteNow<'_>, incidents: &[Span], now: Wall) {
        let Some(TimedCondition { condition, since }) = site.announced.0 else { return };
        if condition.is_site_outage() {
            self.ongoing.get_or_insert(Ongoing { since, is_of_site: false });
            return;
        }
        let ended = self.ongoing.take().filter(|ongoing| ongoing.is_of_site);
        let outage = ended
            .map(|ongoing| Span { from: ongoing.since, until: since })
            .filter(|span| now.since(span.from) >= delays::SEEN_BLINK && !self.was_muted(*span));
        if let Some(span) = outage {
            self.steadiness.count(span);
        }
        // A missed keepalive may be the start of the next outage.
        self.steadiness.recover(since, if site.is_overdue { since } else { now });
        let Some(span) = outage else { return };
        if self.is_rest_of_power_cut(site.timeline, incidents, span) {
            return;
        }
        // The records have the exact times, unless only the contact was lost.
        let mut parts: Vec<Span> =
            incidents.iter().filter_map(|incident| incident.overlap(span)).collect();
        if parts.is_empty() {
            parts.push(span);
        }
        for part in parts {
            self.steadiness.record(part, now);
        }
    }

    /// Returns whether the outage that the manager has `seen` is only the end of a power cut, as after its
    /// own. That has yet to be recorded as a whole.
    fn is_rest_of_power_cut(
        &self,
        timeline: &SiteTimeline,
        incidents: &[Span],
        seen: Span,
    ) -> bool {
        let Some(whole) = incidents.iter().find(|it| it.overlaps(seen)) else {
            return false;
        };
        let unseen = timeline.outages_within(Span { from: whole.from, until: seen.from });
        unseen.iter().any(|outage| outage.cause == SiteCause::Host)
            && !self.finished[0].contains(whole)
    }

    /// Records what the gate has made of the ongoing outage, if there is one.
    pub(super) fn follow_verdict(&mut self, is_of_site: bool, is_held: bool, now: Wall) {
        let Some(ongoing) = &mut self.ongoing else { return };
        ongoing.is_of_site = is_of_site;
        if !is_held {
            self.steadiness.announce(ongoing.since, now);
        }
    }

    /// Returns whether the site was muted at the end of `outage`, or has been since.
    fn was_muted(&self, outage: Span) -> bool {
        self.muted_at >= Some(outage.until)
    }

    pub fn last_outage(&self) -> Option<FinishedOutage> {
        self.finished[0].all().last().copied()
    }

    pub fn down_since(&self) -> Option<Wall> {
        self.ongoing.map(|ongoing| ongoing.since)
    }

    /// Returns when the site began to flap, while the notice about that is open.
    pub fn flapping_since(&self) -> Option<Wall> {
        self.steadiness.notice.open_since
    }

    /// Moves the start of the agent's healthy condition to the end of the site's last outage, which
    /// may have been too short for the agent to disconnect.
    pub fn stable(&self, fine: TimedCondition) -> TimedCondition {
        fine.condition.since(fine.since.max(self.recovered_at.unwrap_or_default()))
    }

    /// Returns the gate's hold on news about the line.
    pub fn line_hold(&self, now: Wall) -> Option<Hold> {
        hold_line(&self.symptoms, &self.mild, self.recovered_at, now)
    }

    /// Returns whether the site's announcements can change without any new input.
    pub(super) fn is_unsettled(&self) -> bool {
        self.known_from.is_none()
            || self.has_pending
            || self.steadiness.open_alert().is_some_and(|alert| !alert.is_ongoing())
            || self.is_overdue
    }

    /// Returns the finished periods that have a sequence number greater than `no`.
    pub fn finished_after(&self, name: &Name, no: u64) -> Vec<Change> {
        let mut changes = Vec::new();
        for (subject, finished) in SUBJECTS.iter().zip(&self.finished) {
            changes.extend(
                finished.after(no).map(|span| Change::past_period(subject(name.clone()), span)),
            );
        }
        changes
    }

    pub(super) fn save(&self, agent: &Name, evaluated: Option<(Epoch, u64)>) -> SavedSite {
        let [outages, degraded, backup] = self.finished.each_ref().map(|list| list.all().to_vec());
        SavedSite {
            agent: agent.clone(),
            evaluated,
            reviewed_until: self.known_from.map(|from| from.max(self.reviewed_until)),
            flapping_since: self.flapping_since(),
            steadiness: self.steadiness.clone(),
            vanished_alone_at: self.vanished_alone_at,
            vanished_at: self.vanished_at,
            degraded_since: self.line.since(Condition::SeverelyDegraded),
            mild: self.mild,
            episodes: self.episodes.clone(),
            backup_since: self.backup.since(Condition::OnBackup),
            outages,
            degraded,
            backup,
        }
    }

    pub(super) fn restore(&mut self, saved: &SavedSite) {
        self.known_from = saved.reviewed_until;
        self.steadiness.clone_from(&saved.steadiness);
        self.steadiness.upgrade();
        self.steadiness.notice.open_since = saved.flapping_since;
        self.vanished_alone_at = saved.vanished_alone_at;
        self.vanished_at = saved.vanished_at;
        self.mild = saved.mild;
        self.episodes.clone_from(&saved.episodes);
        let severe = saved.degraded_since.map(|at| Condition::SeverelyDegraded.since(at));
        let mild = saved.mild.open_since.map(|at| Condition::MildlyDegraded.since(at));
        self.line = Announced(severe.or(mild));
        self.backup = Announced(saved.backup_since.map(|since| Condition::OnBackup.since(since)));
        let lists = [&saved.outages, &saved.degraded, &saved.backup];
        for (finished, list) in self.finished.iter_mut().zip(lists) {
            for outage in list {
                finished.push(*outage);
            }
        }
    }
}

/// Returns `problem` if the last of `periods` is ongoing, and a healthy condition otherwise.
fn latest_condition(periods: &[Span], problem: Condition, now: Wall) -> TimedCondition {
    match periods.last() {
        Some(span) if span.is_ongoing() => problem.since(span.from),
        Some(span) => Condition::Fine.since(span.until),
        None => Condition::Fine.since(now),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::{at, name};
    use crate::manager::evaluate::site::SiteOutage;

    fn span(from: u64, until: u64) -> Span {
        Span { from: at(from), until: at(until) }
    }

    /// Returns a site that is connected, and has this `timeline`.
    fn site<'a>(name: &'a Name, timeline: &'a SiteTimeline) -> SiteNow<'a> {
        SiteNow {
            name,
            timeline,
            announced: Announced(Some(Condition::Fine.since(at(0)))),
            is_current: true,
            is_online: true,
            recorded_until: at(0),
            has_heavy_loss: false,
            is_calm: true,
            own_line: None,
            is_on_main_line: true,
            is_overdue: false,
            is_muted: false,
        }
    }

    fn watched_alerts() -> SiteAlerts {
        SiteAlerts { known_from: Some(at(0)), ..SiteAlerts::default() }
    }

    fn with_outage(span: Span, cause: SiteCause) -> SiteTimeline {
        SiteTimeline { outages: vec![SiteOutage::new(span, cause)], ..SiteTimeline::default() }
    }

    #[test]
    fn a_site_is_unsettled_before_its_first_evaluation_and_while_it_is_overdue() {
        let attic = name("attic");
        let timeline = SiteTimeline::default();
        let mut alerts = SiteAlerts::default();
        assert!(alerts.is_unsettled());
        for is_overdue in [false, true, false] {
            alerts.evaluate(&SiteNow { is_overdue, ..site(&attic, &timeline) }, &mut 0, at(9));
            assert_eq!(alerts.is_unsettled(), is_overdue);
        }
    }

    #[test]
    fn a_power_cut_waits_for_the_line_to_return_but_only_for_a_minute() {
        let attic = name("attic");
        for (cause, from, is_online, told_at) in [
            (SiteCause::Line, 100, true, 300),
            (SiteCause::Host, 100, true, 310),
            (SiteCause::Host, 100, false, 361),
            (SiteCause::Host, 290, true, 361),
        ] {
            let timeline = with_outage(span(from, 300), cause);
            let site = SiteNow { is_online, ..site(&attic, &timeline) };
            let mut alerts = watched_alerts();
            for second in 300..400 {
                let changes = alerts.evaluate(&site, &mut 0, at(second));
                let expected = (usize::from(second == told_at), second < told_at);
                assert_eq!(
                    (changes.len(), alerts.is_unsettled()),
                    expected,
                    "{cause:?} at {second}"
                );
            }
        }
    }

    #[test]
    fn an_outage_that_ends_in_a_silence_is_not_told_afterwards() {
        let attic = name("attic");
        let timeline = with_outage(span(100, 300), SiteCause::Line);
        for (muted_at, count) in [(299, 1), (300, 0)] {
            let mut alerts = watched_alerts();
            let muted = SiteNow { is_muted: true, is_current: false, ..site(&attic, &timeline) };
            alerts.evaluate(&muted, &mut 0, at(muted_at));
            let changes = alerts.evaluate(&site(&attic, &timeline), &mut 0, at(400));
            assert_eq!([changes.len(), alerts.finished_after(&attic, 0).len()], [count; 2]);
        }
    }

    #[test]
    fn a_restart_keeps_what_was_announced_and_holds_the_all_clear() {
        let mut before = watched_alerts();
        before.vanished_at = Some(at(1));
        before.vanished_alone_at = Some(at(2));
        before.mild.open(at(3));
        before.backup = Announced(Some(Condition::OnBackup.since(at(4))));
        before.steadiness.notice.open(at(5));
        let saved = before.save(&name("attic"), None);

        let mut after = SiteAlerts::default();
        after.restore(&saved);
        assert_eq!(after.save(&name("attic"), None), saved);
        assert_eq!(after.line.0, Some(Condition::MildlyDegraded.since(at(3))));
        assert!(after.line_hold(at(6)).is_some_and(Hold::mutes));
    }
}
