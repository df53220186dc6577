//! Compares the current state of the fleet with what one receiver has been told.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Receiver;
use super::state::Notified;
use crate::base::sort::CompactSort;
use crate::fleet::Selection;
use crate::manager::board::AlertSource;
use crate::manager::gate::urgency::{self, Stakes};
use crate::manager::gate::{Announcement, Hold, Rule, Verdict, delays};
use crate::model::alert::{
    AlertEvent, Change, Condition, EventKind, Notification, PayloadFormat, Subject, TimedCondition,
    Urgency,
};
use crate::model::symptom::Grade;
use crate::model::{Name, Wall};

/// A severe period that began this long before a message about mild symptoms is the same trouble.
const SAME_TROUBLE_AFTER: Duration = Duration::from_secs(90);

/// What has happened to a problem that a receiver knows, although its condition is the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Development {
    /// It has become urgent, another site has lost the target, or it has begun to drop out.
    Worse,
    /// It has come back since the last urgent message, and lasts.
    Relapse,
    /// A site has regained the target. That changes no incident, so only people are told.
    Better,
}

impl Receiver {
    /// Returns the changes to report to the receiver. Considers every target, agent or other
    /// subject that has a problem now, or had one when it was last reported to this receiver.
    /// `finished_outages` holds the outages that have ended but have not been reported yet.
    pub(super) fn differences(
        &self,
        source: &impl AlertSource,
        finished_outages: &[AlertEvent],
        now: Wall,
    ) -> Vec<Change> {
        let mut failing = source.failing();
        if self.part != Selection::default() {
            // The receiver may not hear of their dependencies.
            failing.extend(source.unreachable());
        }
        // If this receiver is itself failing, don't notify it about the failures of other
        // receivers.
        let is_failing = self.state.failing.is_some();
        failing.retain(|subject| {
            self.concerns(subject) && !(is_failing && matches!(subject, Subject::Receiver(_)))
        });
        // Both lists are mostly in order, so a stable sort merges them quickly. It also keeps the
        // entry with a notification first.
        let notified = self.state.notified.iter().map(|(subject, known)| (subject, Some(known)));
        let mut subjects: Vec<_> = notified.chain(failing.iter().map(|new| (new, None))).collect();
        subjects.compact_sort_by_key(|(subject, _)| *subject);
        subjects.dedup_by_key(|(subject, _)| *subject);
        // Skip the `Coverage` subjects, which report that an agent can't check some targets. Their
        // state is specific to each receiver, so `coverage_changes` handles them separately.
        subjects.retain(|(subject, _)| !matches!(subject, Subject::Coverage(_)));
        let mut last_outages = BTreeMap::new();
        last_outages.extend(finished_outages.iter().map(|outage| (&outage.subject, outage)));
        let mut changes = Vec::new();
        for (subject, known) in subjects {
            let verdict = self.verdict(source, subject);
            let Some(is) = self.wanted_condition(source, subject, verdict, now) else { continue };
            let notified = last_certain_notification(known, is, now);
            let difference = self
                .difference(notified, last_outages.get(subject).copied(), is, now)
                .or_else(|| {
                    let development = self.development_since(source, subject, known?, verdict);
                    development.map(|_| (notified.timed(), is))
                });
            changes.extend(difference.map(|(was, is)| Change::new(subject.clone(), was, is)));
        }
        changes
    }

    /// Returns the reminders that keep Alertmanager from resolving the alerts about which there is
    /// nothing to say, because their subjects are muted or their state is unknown. `differences`
    /// holds the changes that are due anyway.
    pub(super) fn renewals(&self, differences: &[Change], now: Wall) -> Vec<Change> {
        if self.rule.format() != Some(&PayloadFormat::Alertmanager) {
            return Vec::new();
        }
        // The first incident must not expire while the quiet hours hold back the second.
        let is_quiet = self.quiet_until(now).is_some();
        let due = differences.iter().filter(|change| !(is_quiet && change.is_escalation()));
        let changed: BTreeSet<&Subject> = due.map(|change| &change.subject).collect();
        let mut renewals = Vec::new();
        for (subject, known) in &self.state.notified {
            // A watchdog alert is meant to expire, and renewing one that never arrived would page.
            let is_open = !known.is_over() && !known.unsure && known.condition != Condition::Alive;
            if is_open && self.is_news(*known, known.timed(), now) && !changed.contains(subject) {
                renewals.push(Change::new(subject.clone(), known.timed(), known.timed()));
            }
        }
        renewals
    }

    /// Returns whether `message` says something that is no longer true, or is about a problem that
    /// has been muted since.
    pub(super) fn is_no_longer_true(
        &self,
        source: &impl AlertSource,
        message: &Notification,
        now: Wall,
    ) -> bool {
        let visibility = |target: &Name| self.visibility(source, target);
        message.events.iter().filter(|event| !event.is_past()).any(|event| match &event.subject {
            Subject::Coverage(agent) => {
                let mut incidents = self.state.incidents_in_flight.iter();
                incidents.any(|open| open.agent == *agent && open.ended_at(&visibility).is_some())
            }
            subject => {
                match self.wanted_condition(source, subject, self.verdict(source, subject), now) {
                    Some(is) => is.condition != event.is.condition,
                    // The news that an agent has its network again may be held back.
                    None if event.is.condition == Condition::UplinkDown
                        && !source.is_offline(subject.name()) =>
                    {
                        true
                    }
                    None => !event.is_recovery() && source.withheld_fact(subject).is_some(),
                }
            }
        })
    }

    /// Returns the old and the new condition to report for a subject that `is` in this one, if any.
    ///
    /// `last_outage` is the recovery event of the subject's most recent finished outage. Its
    /// `was.since` and `is.since` fields give the start and the end of that outage.
    fn difference(
        &self,
        notified: Notified,
        last_outage: Option<&AlertEvent>,
        is: TimedCondition,
        now: Wall,
    ) -> Option<(TimedCondition, TimedCondition)> {
        // Use `last_outage` only if the last notification to this receiver said that the target was
        // down, and `last_outage` ended after the start time given in that notification.
        let knows_outage = notified.condition == Condition::Down;
        let reported_outage =
            last_outage.filter(|outage| knows_outage && outage.is.since > notified.since);
        Some(match reported_outage {
            // The target or agent is healthy now, so report the end of `outage` as its recovery. If
            // it failed again after `outage`, that failure was too short to count as an outage,
            // because `outage` is the most recent one.
            Some(outage) if is.is_fine() => (outage.was, outage.is),
            // Report a new outage, because the target has recovered and failed again since it was
            // last reported as down.
            Some(outage) if is.condition == Condition::Down => (outage.is, is),
            Some(outage) => (outage.was, is),
            None if self.is_news(notified, is, now) => (notified.timed(), is),
            None => return None,
        })
    }

    /// Returns whether the receiver should be notified. This is the case if the current condition
    /// (`is`) differs from the last reported one (`known`), if a certificate has crossed a warning
    /// threshold, or if a reminder is due.
    pub(super) fn is_news(&self, known: Notified, is: TimedCondition, now: Wall) -> bool {
        // Don't notify about a removed target or agent unless it had an ongoing problem.
        if known.timed().is_fine() && is.condition == Condition::Gone {
            return false;
        }
        let reminds = self.rule.reminder().is_some_and(|repeat| now.since(known.at) >= repeat);
        is.differs_from(known.timed()) || reminds
    }

    fn development(&self, source: &impl AlertSource, subject: &Subject) -> Option<Development> {
        let known = self.state.notified.get(subject)?;
        self.development_since(source, subject, known, self.verdict(source, subject))
    }

    /// Compares the `known` message about `subject` with the gate's current `verdict`.
    fn development_since(
        &self,
        source: &impl AlertSource,
        subject: &Subject,
        known: &Notified,
        verdict: Verdict,
    ) -> Option<Development> {
        if known.is_over() {
            return None;
        }
        let current = verdict.announcement();
        let has_become_urgent = current.is_some_and(|it| {
            it.is.condition == known.condition && known.is_exceeded_by(it.urgency)
        });
        let lost_at = self.site_reach(source, subject).and_then(|reach| reach.lost_at);
        // The warning about a broken server has not said that short outages are left out.
        let has_new_notice = known.condition == Condition::Flapping
            && verdict
                .notice()
                .is_some_and(|it| it.broken_server.is_some() && it.is.since > known.at);
        if has_become_urgent || has_new_notice || lost_at > Some(known.at) {
            Some(Development::Worse)
        } else if current.and_then(|it| it.relapsed_at) > Some(known.alarmed_at()) {
            Some(Development::Relapse)
        } else {
            let is_better = self.is_regained(source, subject, known) && !self.rule.has_incidents();
            is_better.then_some(Development::Better)
        }
    }

    /// Returns whether a site has regained the target since the `known` message about its loss.
    fn is_regained(&self, source: &impl AlertSource, subject: &Subject, known: &Notified) -> bool {
        self.site_reach(source, subject).and_then(|reach| reach.regained_at) > Some(known.at)
    }

    /// Returns whether there is more to say about a problem that the receiver knows than a reminder does.
    pub(super) fn has_developed(&self, source: &impl AlertSource, subject: &Subject) -> bool {
        self.development(source, subject).is_some_and(|it| it != Development::Relapse)
    }

    /// Returns whether an incident has paged for something that is over, and only a warning remains.
    fn has_subsided(&self, source: &impl AlertSource, subject: &Subject, verdict: Verdict) -> bool {
        if !self.rule.has_incidents() {
            return false;
        }
        let known = self.state.notified.get(subject).filter(|known| known.urgency().wakes());
        let (Some(known), Some(latest)) = (known, verdict.latest()) else { return false };
        let has_changed = latest.is.differs_from(known.timed())
            || (verdict.hold().is_none() && self.is_regained(source, subject, known));
        let is_warning = latest.urgency.max(latest.is.condition.urgency()) == Urgency::Warning;
        has_changed && is_warning
    }

    /// Returns the gate's urgency for a `change`. A known problem stays as urgent as it was while the gate
    /// has no verdict or its evidence wavers, unless the user has lowered it.
    pub(super) fn urgency(&self, source: &impl AlertSource, change: &Change) -> Urgency {
        let Change { subject, was, is, .. } = change;
        let stakes = Stakes { is_minor: source.is_minor(subject), ..Stakes::default() };
        let plain = urgency::of(is.condition, stakes);
        if !is.differs_from(*was) && self.development(source, subject) == Some(Development::Better)
        {
            return plain;
        }
        let verdict = self.verdict(source, subject);
        let current = verdict
            .announcement()
            .or(verdict.notice())
            .filter(|it| it.is.condition == is.condition);
        let known = self
            .state
            .notified
            .get(subject)
            .filter(|known| !is.differs_from(known.timed()) && !stakes.is_minor);
        current.map(|it| it.urgency).max(known.map(Notified::urgency)).unwrap_or(plain)
    }

    /// Returns whether `change` would make a message to this receiver urgent.
    pub(super) fn wakes(&self, source: &impl AlertSource, change: &Change) -> bool {
        self.wants(change.on) && self.urgency(source, change).wakes()
    }

    /// Returns how to report the `notice` that a subject is unstable, which the gate may `hold`.
    pub(super) fn as_notice(
        &self,
        subject: &Subject,
        notice: Announcement,
        hold: Option<Rule>,
        now: Wall,
    ) -> Option<TimedCondition> {
        let known = self.state.reported_condition(subject);
        let has_incidents = self.rule.has_incidents();
        let is_muted = matches!(hold, Some(Rule::Silence | Rule::Maintenance));
        if known < Condition::Flapping || known == Condition::Partly {
            // The worse incident is resolved first, so that the next outage pages again. A target's
            // outage always ends with its recovery.
            let is_merged = subject.is_site() && !has_incidents;
            let condition = if is_merged { Condition::Flapping } else { Condition::Fine };
            let is_over = matches!(hold, None | Some(Rule::Lull)) || (is_muted && has_incidents);
            let recovered_at = notice.recovered_at.filter(|_| !subject.is_site());
            return is_over.then_some(condition.since(recovered_at.unwrap_or(now)));
        }
        // Good news opens no incident, so after a recovery it takes another short outage.
        if let Some(told) = self.last_told(subject).filter(|told| has_incidents && told.is_over())
            && notice.notice_at <= Some(told.at)
        {
            return Some(told.timed());
        }
        let is_stale = hold == Some(Rule::Lull) && (has_incidents || known == Condition::Flapping);
        (!is_muted && !is_stale).then_some(notice.is)
    }

    /// If `change` tells people that a target is back but still unstable, returns since when it has been that.
    pub(super) fn remaining_warning(
        &self,
        source: &impl AlertSource,
        change: &Change,
    ) -> Option<Wall> {
        if !change.is.is_fine() || change.subject.is_site() || self.rule.has_incidents() {
            return None;
        }
        let verdict = self.verdict(source, &change.subject);
        Some(verdict.notice().or(verdict.server_warning())?.is.since)
    }

    /// Returns the condition to report to this receiver for `subject`, or `None` if there is
    /// nothing to report yet.
    fn wanted_condition(
        &self,
        source: &impl AlertSource,
        subject: &Subject,
        verdict: Verdict,
        now: Wall,
    ) -> Option<TimedCondition> {
        let is = self.own_condition(source, subject, verdict, now)?;
        let is = self.with_loss(subject, verdict, is, now).condition?;
        let known = self.state.reported_condition(subject);
        // Any other problem and its recovery come first.
        let is_calm = is.is_fine() && matches!(known, Condition::Fine | Condition::Flapping);
        let Some(warning) = verdict.server_warning().filter(|_| is_calm) else { return Some(is) };
        let has_paused = warning.notice_at < Some(now.before(delays::WINDOW));
        let mute = verdict.hold().filter(|hold| hold.mutes()).map(Hold::rule);
        self.as_notice(subject, warning, mute.or(has_paused.then_some(Rule::Lull)), now)
    }

    /// Like [`Self::wanted_condition`], without the warnings about loss and a broken server.
    ///
    /// A slow target counts as up unless the receiver subscribes to `slow`, and so does a line with
    /// mild symptoms if the receiver would open an incident.
    pub(super) fn own_condition(
        &self,
        source: &impl AlertSource,
        subject: &Subject,
        verdict: Verdict,
        now: Wall,
    ) -> Option<TimedCondition> {
        if let Some(notice) = verdict.notice().filter(|_| self.concerns(subject)) {
            return self.as_notice(subject, notice, verdict.hold().map(Hold::rule), now);
        }
        // The incident is resolved first, and the warning then gets one of its own.
        if self.concerns(subject) && self.has_subsided(source, subject, verdict) {
            return verdict.known().map(|is| Condition::Fine.since(is.since));
        }
        if let Some(current) = verdict.announcement() {
            // A site's series of outages is one problem, however each of them shows.
            if current.is.condition.is_site_outage() && self.concerns(subject) {
                let series = self.state.notified.get(subject).filter(|known| {
                    known.condition.is_site_outage() && known.since == current.is.since
                });
                if let Some(known) = series {
                    return (!verdict.is_held_by(Rule::Damping)).then_some(known.timed());
                }
            }
            // A target that responds is only called down to announce its series.
            let is_new_series = verdict.is_held_by(Rule::Damping)
                && self.state.reported_condition(subject) != Condition::Down;
            let is = self.as_reported(source, subject, current.is);
            let is_outdated = is.condition == Condition::Down && source.is_responding(subject);
            return (is_new_series || !is_outdated).then_some(is);
        }
        // One site has regained a target, while another's loss is unconfirmed or its recovery has to last.
        let is_waiting = verdict.is_held_by(Rule::Unconfirmed) || verdict.is_held_by(Rule::Damping);
        let is_better =
            is_waiting && self.development(source, subject) == Some(Development::Better);
        // Only a new alert needs a newer result, so an open one keeps its reminders.
        if is_better || verdict.is_held_by(Rule::OldResult) {
            return self.state.notified.get(subject).map(|known| known.timed());
        }
        if !self.rule.has_incidents() {
            return None;
        }
        // Resolving an incident pages nobody, so it needn't wait for the end of a silence.
        if !self.concerns(subject) {
            return Some(Condition::Gone.since(now));
        }
        let withheld = self.as_reported(source, subject, verdict.known()?);
        matches!(withheld.condition, Condition::Fine | Condition::Gone).then_some(withheld)
    }

    /// Translates the `current` condition of `subject` for [`Self::wanted_condition`].
    fn as_reported(
        &self,
        source: &impl AlertSource,
        subject: &Subject,
        current: TimedCondition,
    ) -> TimedCondition {
        let condition = match current.condition {
            _ if !self.concerns(subject) => Condition::Gone,
            Condition::Trouble if self.is_unaffected(source, subject) => Condition::Fine,
            Condition::Slow if !self.wants(EventKind::Slow) => Condition::Fine,
            // Its warning is added afterwards.
            Condition::Lossy => Condition::Fine,
            Condition::MildlyDegraded if self.rule.has_incidents() => Condition::Fine,
            other => other,
        };
        condition.since(current.since)
    }

    /// Returns whether `change` only proves that the trouble in the last message exceeds a limit. A loss of
    /// 10 % is found to be above 3 % minutes before that.
    pub(super) fn only_confirms(&self, change: &Change) -> bool {
        let notified = self.state.notified.get(&change.subject).filter(|known| !known.unsure);
        change.grades() == (Some(Grade::Mild), Some(Grade::Severe))
            && notified.is_some_and(|known| known.at.since(change.is.since) >= SAME_TROUBLE_AFTER)
    }

    /// Returns whether `subject` is a chronically poor line whose episode the receiver has been told of.
    pub(super) fn knows_as_chronic(&self, source: &impl AlertSource, subject: &Subject) -> bool {
        self.state.notified.get(subject).is_some_and(|known| !known.unheard)
            && self.verdict(source, subject).latest().is_some_and(|it| it.is_chronic)
    }

    /// Returns whether such a line has only become better, or worse for the second time in a day.
    pub(super) fn is_usual_swing(
        &self,
        source: &impl AlertSource,
        change: &Change,
        now: Wall,
    ) -> bool {
        let is_usual = match change.grades() {
            (Some(Grade::Severe), Some(Grade::Mild)) => true,
            (Some(Grade::Mild), Some(Grade::Severe)) => {
                self.last_told(&change.subject).is_some_and(|told| {
                    told.condition == change.is.condition
                        && now.since(told.at) < delays::CHRONIC_NEWS
                })
            }
            _ => false,
        };
        is_usual && self.knows_as_chronic(source, &change.subject)
    }
}

/// Returns the last notification about a subject that can be assumed to have reached the receiver.
/// `is` is the subject's current condition.
///
/// If the `known` one reported that same condition but may have been lost, this returns a `Fine`
/// notification instead, so that an ongoing problem is reported again.
pub(super) fn last_certain_notification(
    known: Option<&Notified>,
    is: TimedCondition,
    now: Wall,
) -> Notified {
    let known = known.filter(|known| !(known.unsure && known.condition == is.condition));
    known.copied().unwrap_or(Notified::new(Condition::Fine.since(is.since), now))
}
