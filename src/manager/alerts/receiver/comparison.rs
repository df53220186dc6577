//! Compares the current state of the fleet with what one receiver has been told, to find the events
//! of its next message.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use super::Receiver;
use super::state::{Notified, covers};
use crate::base::sort::CompactSort;
use crate::base::text::format_list;
use crate::fleet::Selection;
use crate::manager::alerts::coverage::{AgentReview, Observer, Review};
use crate::manager::board::{AlertSource, BlindSpot, SiteReach, Visibility, VisibleTrouble};
use crate::manager::evaluate::blindness::Blindness;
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
/// The number of targets that a recovery names as still down.
const REMAINING_MAX: usize = 5;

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
    fn is_news(&self, known: Notified, is: TimedCondition, now: Wall) -> bool {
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
    fn urgency(&self, source: &impl AlertSource, change: &Change) -> Urgency {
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

    /// Returns the gate's verdict on the part of `subject` that concerns this receiver.
    pub(super) fn verdict(&self, source: &impl AlertSource, subject: &Subject) -> Verdict {
        match self.site_reach(source, subject) {
            Some(reach) => reach.verdict,
            None => source.verdict(subject, &self.part),
        }
    }

    /// If `subject` is a partial outage, and the receiver only hears of those that affect its sites,
    /// returns how they are affected.
    fn site_reach(&self, source: &impl AlertSource, subject: &Subject) -> Option<SiteReach> {
        match subject {
            Subject::Locations(target)
                if self.rule.has_default_events() && self.concerns(subject) =>
            {
                source.site_reach(target, &self.part)
            }
            _ => None,
        }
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
        let known = self.state.reported_condition(subject);
        // Any other problem and its recovery come first.
        let is_calm = is.is_fine() && matches!(known, Condition::Fine | Condition::Flapping);
        let Some(warning) = verdict.server_warning().filter(|_| is_calm) else { return Some(is) };
        let has_paused = warning.notice_at < Some(now.before(delays::WINDOW));
        let mute = verdict.hold().filter(|hold| hold.mutes()).map(Hold::rule);
        self.as_notice(subject, warning, mute.or(has_paused.then_some(Rule::Lull)), now)
    }

    /// Like [`Self::wanted_condition`], without the warning about a broken server.
    ///
    /// A slow target counts as up unless the receiver subscribes to `slow`, and so does a line with
    /// mild symptoms if the receiver would open an incident.
    fn own_condition(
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
            Condition::MildlyDegraded if self.rule.has_incidents() => Condition::Fine,
            other => other,
        };
        condition.since(current.since)
    }

    /// Returns whether `subject` is an agent whose problems concern only other receivers' targets.
    pub(super) fn is_unaffected(&self, source: &impl AlertSource, subject: &Subject) -> bool {
        let Subject::Agent(agent) = subject else { return false };
        source.visible_trouble(agent, &self.part) == VisibleTrouble::Unaffected
    }

    /// Returns the outages that have ended but have not been reported to this receiver yet.
    ///
    /// An outage shorter than `group_wait` is included only if its start was sent, or if it is a
    /// failure that a job has reported. A new receiver skips all outages that ended before it was added.
    pub(super) fn unreported_outages(&self, source: &impl AlertSource) -> Vec<AlertEvent> {
        let Some(no) = self.state.ended_notified.filter(|no| *no < source.last_outage_no()) else {
            return Vec::new();
        };
        let mut outages = source.finished_outages_after(no);
        outages.retain(|outage| {
            if !self.concerns(&outage.subject) {
                return false;
            }
            let is_long = outage.lasted() >= Some(self.rule.group_wait);
            if !matches!(outage.subject, Subject::Target(_)) {
                let is_visible = outage.subject.is_site()
                    || !source.event(outage.change.clone(), &self.part).sites.is_empty();
                let is_known = (self.state.knows_of(outage)
                    && !self.has_missed(source, &outage.subject))
                    || self.knows_as_chronic(source, &outage.subject);
                return is_long && is_visible && !is_known;
            }
            let notified = self.state.notified.get(&outage.subject);
            let was_start_reported = notified.is_some_and(|notified| {
                notified.condition == Condition::Down
                    && outage.previous_span().contains(notified.since)
            });
            let is_news = is_long || source.is_reported_failure(outage);
            ((is_news && !self.has_just_joined(source, outage)) || was_start_reported)
                && self.wants(EventKind::Down)
        });
        for outage in source.hidden_outages_after(no, &self.part, self.rule.group_wait) {
            // Its recovery may have overtaken a backlog.
            let told = self.last_told(&outage.subject);
            let is_known = told.is_some_and(|told| told.is_over() && told.at >= outage.is.since);
            if self.wants(EventKind::Down) && !is_known && !self.has_just_joined(source, &outage) {
                outages.push(outage);
            }
        }
        outages.compact_sort_by_key(|outage| outage.began());
        outages
    }

    /// Returns whether the alert about a site never arrived, as when the manager's own line was cut, and the
    /// all-clear that would tell of that outage has to wait.
    fn has_missed(&self, source: &impl AlertSource, subject: &Subject) -> bool {
        let notified = self.state.notified.get(subject);
        notified.is_some_and(|known| known.unsure && known.condition.is_site_outage())
            && self.verdict(source, subject).is_held_by(Rule::Damping)
    }

    /// Returns whether the target of a finished `outage` joined the receiver's groups less than
    /// `group_wait` before the end, so that the outage was essentially another group's.
    fn has_just_joined(&self, source: &impl AlertSource, outage: &AlertEvent) -> bool {
        let Subject::Target(name) = &outage.subject else { return false };
        let at = outage.is.since.before(self.rule.group_wait);
        let known = source.catalogue().listed(name);
        known.is_some_and(|known| !self.part.has_part(known, known.group_at(at)))
    }

    /// Returns the targets that an agent can't check, limited to those that the receiver is
    /// subscribed to. A target is omitted if another alert already explains the problem. The name
    /// of an agent that the receiver may not see is replaced by `other_agents`.
    pub(super) fn blind_spots<'f>(
        &self,
        source: &'f impl AlertSource,
        other_agents: &'f Name,
    ) -> Vec<BlindSpot<'f>> {
        if !self.wants(EventKind::Agent) {
            return Vec::new();
        }
        let mut spots = source.blind_spots();
        spots.retain_mut(|spot| {
            let may_see_agent = self.part.has_agent(spot.agent);
            if !may_see_agent {
                spot.agent = other_agents;
                if spot.cause == Blindness::CannotProbe {
                    spot.reason = spot.cause.description();
                }
            }
            let is_explained = match spot.cause {
                // Some agents see the target down, but too few for a quorum. Don't alert about that
                // if this receiver has already been told that the target is down.
                Blindness::NoQuorum => {
                    self.state.reported_condition(&Subject::Target(spot.target.clone()))
                        == Condition::Down
                }
                _ => may_see_agent && spot.is_explained,
            };
            self.part.has_target(spot.target) && !is_explained
        });
        spots
    }

    pub(super) fn visibility(&self, source: &impl AlertSource, target: &Name) -> Visibility {
        let is_wanted = self.wants(EventKind::Agent) && self.part.has_target(target);
        if is_wanted { source.visibility(target) } else { Visibility::Removed }
    }

    /// Returns the alerts and reminders that are due because an agent can't check some of its
    /// targets, or can check them again. Each alert is paired with its message text.
    pub(super) fn coverage_changes(
        &self,
        review: &Review,
        observer: &Observer<'_>,
    ) -> Vec<(Change, String)> {
        let mut agents: BTreeSet<&Name> = review.agents.keys().collect();
        for subject in self.state.notified.keys() {
            if let Subject::Coverage(agent) = subject {
                agents.insert(agent);
            }
        }
        let nothing_open = AgentReview::default();
        let mut changes = Vec::new();
        for agent in agents {
            let review = review.agents.get(agent).unwrap_or(&nothing_open);
            let Some(current) = review.condition(observer) else { continue };
            let subject = Subject::Coverage(agent.clone());
            let notified =
                last_certain_notification(self.state.notified.get(&subject), current, observer.now);
            if review.has_news() || self.is_news(notified, current, observer.now) {
                let change = Change::new(subject, notified.timed(), current);
                changes.push((change, review.text(agent, observer)));
            }
        }
        changes
    }

    /// Selects the events for the next alert message: first the new problems, in order of
    /// urgency, then any reminders, then the recoveries, and finally the outages that have ended.
    ///
    /// Changes that the receiver is not subscribed to are returned separately. An
    /// entry in `texts` replaces the default description of the events about that subject.
    pub(super) fn pick_events(
        &self,
        source: &impl AlertSource,
        differences: Vec<Change>,
        texts: &HashMap<Subject, String>,
        finished_outages: Vec<AlertEvent>,
        now: Wall,
    ) -> (Vec<AlertEvent>, Vec<Change>) {
        let closes_incident = |change: &Change| self.rule.has_incidents() && change.is_recovery();
        let (wanted, unwanted): (Vec<Change>, Vec<Change>) =
            differences.into_iter().partition(|change| {
                let is_moot = (change.is.condition == Condition::Gone && self.is_unheard(change))
                    || self.only_confirms(change)
                    || self.is_usual_swing(source, change, now);
                (self.wants(change.on) && !is_moot) || closes_incident(change)
            });
        let mut ranked = Vec::new();
        for change in wanted {
            let Change { subject, was, is, .. } = &change;
            let is_reminder = !is.differs_from(*was) && !self.has_developed(source, subject);
            let urgency = Reverse(self.urgency(source, &change));
            ranked.push(((is_reminder, urgency, source.is_minor(subject), is.condition), change));
        }
        ranked.compact_sort_by_key(|(rank, _)| *rank);
        // Limit the number of state changes in this message. The rest go into the next one.
        ranked.truncate(self.events_max());
        // A lock screen shows only the beginning, which must not be good news beside a problem.
        ranked.compact_sort_by_key(|(_, change)| change.is_recovery());
        let mut events: Vec<AlertEvent> =
            ranked.into_iter().map(|(_, change)| source.event(change, &self.part)).collect();
        let for_audience = |outage: AlertEvent| source.event(outage.change, &self.part);
        let all_outages: Vec<AlertEvent> = finished_outages.into_iter().map(for_audience).collect();
        let mut own_entries = all_outages.clone();
        // A past outage opens no incident.
        own_entries.retain(|outage| {
            !self.rule.has_incidents() && self.needs_own_entry(outage, &all_outages, &events)
        });
        events.extend(own_entries);
        for event in &mut events {
            event.set_urgency(self.urgency(source, event));

            let has_ended = event.was.condition == Condition::Down && event.is.is_fine();
            if has_ended && !event.is_past() && self.is_unheard(event) {
                // This is a recovery if the first message arrived, and the whole story if not.
                let outage = Change { on: EventKind::Down, ..event.change.clone() };
                event.text = source.event(outage, &self.part).text;
                continue;
            }
            if let Some(text) = texts.get(&event.subject) {
                event.text.clone_from(text);
            }
            source.add_details(event, &self.part);
        }
        self.mention_remaining_outages(source, &mut events);
        (events, unwanted)
    }

    /// Keeps a message from reading as an all-clear if only some of the targets that were reported down
    /// together have recovered. Services with incidents show that by themselves.
    fn mention_remaining_outages(&self, source: &impl AlertSource, events: &mut [AlertEvent]) {
        let reported_at = |subject: &Subject| {
            let known = self.state.notified.get(subject)?;
            (matches!(subject, Subject::Target(_)) && known.condition == Condition::Down)
                .then_some(known.at)
        };
        let is_recovery = |event: &AlertEvent| {
            event.on == EventKind::Up && event.is.is_fine() && reported_at(&event.subject).is_some()
        };
        let recovery = events.iter().rposition(is_recovery);
        let Some(recovery) = recovery.filter(|_| !self.rule.has_incidents()) else { return };

        let mut remaining = Vec::from_iter(self.state.notified.keys());
        remaining.retain(|subject| {
            reported_at(subject) == reported_at(&events[recovery].subject)
                && self.concerns(subject)
                && source.fact(subject).is_some_and(|is| is.condition == Condition::Down)
                && !source.is_responding(subject)
                && events.iter().all(|event| event.subject != **subject)
        });
        remaining.compact_sort_by_key(|subject| source.is_minor(subject));
        let remaining = Vec::from_iter(remaining.iter().map(|it| source.title_of(it.name())));
        if !remaining.is_empty() {
            events[recovery].text +=
                &format!("; still down: {}", format_list(&remaining, REMAINING_MAX));
        }
    }

    /// Returns whether the finished `outage` needs its own entry in the message, because the
    /// receiver would otherwise not learn of it. `events` holds the message's other events, and
    /// `finished_outages` holds all finished outages that are still unreported.
    fn needs_own_entry(
        &self,
        outage: &AlertEvent,
        finished_outages: &[AlertEvent],
        events: &[AlertEvent],
    ) -> bool {
        if outage.subject.is_site() {
            let mut same_subject = events.iter().filter(|event| event.subject == outage.subject);
            return !same_subject.any(|event| covers(event.is, outage));
        }
        if let Some(event) = events.iter().find(|event| event.subject == outage.subject) {
            // The message already has an event about the same target or agent. Give `outage` its
            // own entry only if that event is about a different condition or a later outage.
            return event.was.condition != outage.was.condition || outage.began() < event.began();
        }
        let Some(notified) = self.state.notified.get(&outage.subject) else { return true };
        // If the receiver was told that the latest outage began, it will get a normal recovery
        // event. In that case, don't add a separate entry for that outage or for any earlier one.
        let last = finished_outages.iter().rfind(|other| other.subject == outage.subject);
        let knows_outage = notified.condition == Condition::Down && !notified.unsure;
        !knows_outage || notified.at < last.unwrap_or(outage).began()
    }

    /// Returns whether `change` only proves that the trouble in the last message exceeds a limit. A loss of
    /// 10 % is found to be above 3 % minutes before that.
    fn only_confirms(&self, change: &Change) -> bool {
        let notified = self.state.notified.get(&change.subject).filter(|known| !known.unsure);
        change.grades() == (Some(Grade::Mild), Some(Grade::Severe))
            && notified.is_some_and(|known| known.at.since(change.is.since) >= SAME_TROUBLE_AFTER)
    }

    /// Returns whether `subject` is a chronically poor line whose episode the receiver has been told of.
    fn knows_as_chronic(&self, source: &impl AlertSource, subject: &Subject) -> bool {
        self.state.notified.get(subject).is_some_and(|known| !known.unheard)
            && self.verdict(source, subject).latest().is_some_and(|it| it.is_chronic)
    }

    /// Returns whether such a line has only become better, or worse for the second time in a day.
    fn is_usual_swing(&self, source: &impl AlertSource, change: &Change, now: Wall) -> bool {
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

    /// Returns whether the problem that `change` ends may be news to the person who reads it.
    fn is_unheard(&self, change: &Change) -> bool {
        let notified = self.state.notified.get(&change.subject);
        !self.rule.tracks_messages() && notified.is_some_and(|notified| notified.unheard)
    }

    /// Returns the maximum number of events per message. The end of an escalated problem takes two
    /// requests.
    pub(super) fn events_max(&self) -> usize {
        let has_escalated = self.state.opened.values().any(|opened| opened.labels.escalated);
        if has_escalated { self.rule.events_max() / 2 } else { self.rule.events_max() }
    }

    pub(super) fn wants(&self, on: EventKind) -> bool {
        self.rule.on.contains(&on) || (on == EventKind::Partly && self.rule.has_default_events())
    }

    /// Returns whether the receiver is subscribed to events about `subject`.
    pub fn concerns(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Certificate(_) if !self.wants(EventKind::Certificate) => false,
            Subject::Locations(_) if !self.wants(EventKind::Partly) => false,
            Subject::Receiver(name) if *name == self.rule.name => false,
            Subject::Target(name) | Subject::Certificate(name) | Subject::Locations(name) => {
                self.part.has_target(name)
            }
            Subject::Agent(name) | Subject::Line(name) | Subject::Backup(name) => {
                self.wants(EventKind::Agent) && self.part.has_agent(name)
            }
            Subject::Receiver(_) | Subject::Export(_) | Subject::FleetFile(_) => {
                self.wants(EventKind::Agent) && self.part == Selection::default()
            }
            Subject::Coverage(_) => self.wants(EventKind::Agent),
            Subject::Manager(_) => self.wants(EventKind::Alive),
        }
    }
}

/// Returns the last notification about a subject that can be assumed to have reached the receiver.
/// `is` is the subject's current condition.
///
/// If the `known` one reported that same condition but may have been lost, this returns a `Fine`
/// notification instead, so that an ongoing problem is reported again.
fn last_certain_notification(known: Option<&Notified>, is: TimedCondition, now: Wall) -> Notified {
    let known = known.filter(|known| !(known.unsure && known.condition == is.condition));
    known.copied().unwrap_or(Notified::new(Condition::Fine.since(is.since), now))
}
