//! What a receiver has been told, and the message that is on its way. This state is saved to disk.

use std::collections::BTreeMap;

use super::recipients::Recipients;
use crate::base::json::object_fields;
use crate::fleet::{Catalogue, FORGOTTEN, Selection};
use crate::manager::alerts::coverage::{AgentReview, Incident, Review};
use crate::manager::board::AlertSource;
use crate::manager::evaluate::timeline::keep_latest;
use crate::manager::gate::Notified;
use crate::manager::gate::loss::LossPace;
use crate::model::alert::{
    AlertEvent, AlertRule, Change, Condition, DeliveryMethod, Labels, Notification, Subject,
    TimedCondition,
};
use crate::model::{Name, Wall};
use crate::net::delivery::{Attempt, KnownServer};

/// Maximum number of targets for which the last reported condition is remembered.
const LATEST_MAX: usize = 200;
/// Maximum number of earlier e-mails that one message references. Mail clients use these references
/// to show the message as a reply.
const THREADS_MAX: usize = 20;
/// Maximum number of ended problems of sites that are remembered.
const SITE_PROBLEMS_MAX: usize = 200;

/// What PagerDuty or Alertmanager was last sent about an incident.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Opened {
    pub labels: Labels,
    /// The text of the latest event, unless an earlier release sent it.
    pub summary: Option<String>,
}

object_fields!(Opened: labels, summary);

/// The part of a receiver's state that is saved to disk.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReceiverState {
    /// The problems that have been reported to the receiver.
    pub notified: BTreeMap<Subject, Notified>,
    /// The message that has yet to be delivered. The other `_in_flight` fields are meaningful only
    /// while there is one.
    pub in_flight: Option<Notification>,
    /// The sequence number of the last finished outage that was reported to the receiver.
    pub ended_notified: Option<u64>,
    /// The sequence number of the latest outage that had ended by the time the message in flight
    /// was created. It is copied to `ended_notified` once that message is delivered.
    pub ended_in_flight: Option<u64>,
    /// The targets that the message in flight calls back but still unstable, and since when they have been.
    pub warnings_in_flight: Vec<(Subject, Wall)>,
    pub delivered: u64,
    pub delivered_at: Option<Wall>,
    pub failing: Option<(Wall, String)>,
    /// How long deliveries have been failing while the manager's own line was up.
    pub failing_ms: u64,
    /// The earliest time for the next attempt, as requested by `Retry-After`.
    pub not_before: Option<Wall>,
    /// The time of the last fleet edit whose target renames have been applied to this state.
    /// Renames in later edits have yet to be applied.
    pub named_at: Option<Wall>,
    /// The targets that were most recently reported to this receiver, each with its last reported
    /// condition. The list is oldest first, and holds at most `LATEST_MAX` targets.
    pub latest: Vec<(Name, Notified)>,
    /// The same for the other subjects of targets, and for those of sites.
    pub latest_others: Vec<(Subject, Notified)>,
    /// The open incidents that have been reported to the receiver. Each incident is a set of
    /// targets that one agent can't check.
    pub incidents: Vec<Incident>,
    /// The value that replaces `incidents` once the pending message has been delivered.
    pub incidents_in_flight: Vec<Incident>,
    /// Tracks the e-mail recipients that the mail server refused.
    pub recipients: Recipients,
    /// The start and end of the last problem of each site whose recovery was reported. The agent's
    /// records may reveal that problem only later, and it must not be reported again then.
    pub site_problems: Vec<(Subject, (Wall, Wall))>,
    /// The identities of the problems in `notified` and `in_flight`, if the receiver
    /// [has incidents](AlertRule::has_incidents).
    pub opened: BTreeMap<Subject, Opened>,
    pub server: Option<KnownServer>,
    pub loss_pace: LossPace,
}

times!(ReceiverState: notified, delivered_at, failing, not_before, latest, latest_others, incidents,
    incidents_in_flight, recipients, site_problems, warnings_in_flight, loss_pace; in_flight, ended_notified,
    ended_in_flight, delivered, failing_ms, named_at, opened, server);

object_fields!(ReceiverState: notified, in_flight, ended_notified, ended_in_flight, delivered,
    delivered_at, failing, failing_ms or 0, not_before, named_at, latest or Vec::new(),
    incidents or Vec::new(), incidents_in_flight or Vec::new(),
    recipients or Recipients::default(), site_problems or Vec::new(),
    opened or BTreeMap::new(), server, latest_others or Vec::new(), warnings_in_flight or Vec::new(),
    loss_pace or LossPace::default());

/// A receiver's file, as any release saved it.
pub struct SavedReceiver {
    state: ReceiverState,
    /// Where releases up to 0.12.0 kept a message with a cron schedule or a link-local address.
    newer_in_flight: Option<Notification>,
}

object_fields!(SavedReceiver: state as inline, newer_in_flight);

impl SavedReceiver {
    pub fn into_state(self) -> ReceiverState {
        ReceiverState { in_flight: self.state.in_flight.or(self.newer_in_flight), ..self.state }
    }
}

impl ReceiverState {
    /// Gives lines their own conditions, which the saved form doesn't tell from those of targets.
    pub(super) fn restore_conditions(&mut self) {
        let latest = self.latest_others.iter_mut().map(|(subject, told)| (&*subject, told));
        for (subject, told) in self.notified.iter_mut().chain(latest) {
            told.condition = told.condition.for_subject(subject);
        }
    }

    /// Clears the message in flight and records its contents as reported.
    pub(super) fn mark_delivered(&mut self, rule: &AlertRule) {
        let Some(message) = self.in_flight.take() else {
            return;
        };
        self.ended_notified = self.ended_in_flight;
        self.incidents = std::mem::take(&mut self.incidents_in_flight);
        for event in message.events.iter().filter(|event| event.subject.is_site()) {
            let known = self.notified.get_mut(&event.subject);
            if let Some(known) = known.filter(|it| event.is_past() && covers(it.timed(), event)) {
                // The receiver has now heard of the outage, and waits for the all-clear.
                known.unsure = false;
                known.unheard = false;
            }
            if is_site_problem(event.was.condition) && event.lasted().is_some() {
                let problems = &mut self.site_problems;
                problems.retain(|(subject, _)| *subject != event.subject);
                problems.push((event.subject.clone(), (event.was.since, event.is.since)));
                keep_latest(problems, SITE_PROBLEMS_MAX);
            }
        }
        for (subject, reported) in self.reported(rule, &message) {
            self.set_notified(rule, &subject, reported);
        }
        for (subject, since) in std::mem::take(&mut self.warnings_in_flight) {
            self.keep_warning(subject, since, message.at);
        }
    }

    /// Records that `subject` is known to have been unstable `since` that time, although its latest event
    /// was a recovery. The warning then isn't repeated, and gets its all-clear.
    pub(super) fn keep_warning(&mut self, subject: Subject, since: Wall, now: Wall) {
        let warning = Notified::new(Condition::Flapping.since(since), now);
        self.notified.entry(subject).or_insert(Notified { is_lowered: true, ..warning });
    }

    /// Returns whether the receiver has been told about the finished `period` of a site, or will be
    /// by the recovery of a problem that it knows.
    pub(super) fn knows_of(&self, period: &Change) -> bool {
        let notified = self.notified.get(&period.subject);
        let mut ended = self.site_problems.iter();
        notified.is_some_and(|notified| covers(notified.timed(), period))
            || ended.any(|(subject, (from, until))| {
                *subject == period.subject && *from < period.is.since && period.was.since < *until
            })
    }

    /// Forgets the past problems of sites that have left the fleet, and returns whether there were
    /// any. Nothing may name a customer whose data was removed.
    pub(super) fn forget_removed_sites(&mut self, source: &impl AlertSource) -> bool {
        let count = self.site_problems.len() + self.latest_others.len();
        self.site_problems.retain(|(site, _)| source.has_agent(site.name()));
        self.latest_others
            .retain(|(subject, _)| subject.names_target() || source.has_agent(subject.name()));
        self.site_problems.len() + self.latest_others.len() < count
    }

    /// Abandons the message that is being sent.
    ///
    /// The message may or may not have arrived. For each target or other subject in it, the
    /// receiver is therefore assumed to know the worse of two conditions: the one reported earlier
    /// and the one in this message.
    pub(super) fn give_up(&mut self, rule: &AlertRule) {
        let Some(message) = self.in_flight.take() else { return };
        for incident in self.incidents_in_flight.drain(..) {
            if !self.incidents.contains(&incident) {
                self.incidents.push(incident);
            }
        }
        for (subject, reported) in self.reported(rule, &message) {
            if reported.condition != self.reported_condition(&subject) {
                let previous = self.notified.get(&subject).copied();
                // Keep the more severe of the two conditions. A more severe condition compares as
                // less.
                let worse = previous
                    .filter(|previous| previous.condition < reported.condition)
                    .unwrap_or(reported);
                let unheard = previous.is_none_or(|previous| previous.unheard);
                self.notified.insert(subject, Notified { unsure: true, unheard, ..worse });
            }
        }
    }

    /// Returns the condition that `message` reports for each target, agent or other subject in it.
    ///
    /// If a subject was last reported as down, an event about a finished outage counts as the
    /// subject's recovery. This rule does not apply to services that track incidents, such as
    /// PagerDuty.
    fn reported(&self, rule: &AlertRule, message: &Notification) -> BTreeMap<Subject, Notified> {
        let mut reported = BTreeMap::new();
        // An event about a past outage counts as a recovery, except for incident services such as
        // PagerDuty. Those services are never sent such events, so their incident stays open until
        // an explicit recovery event closes it.
        let past_outages = message.events.iter().filter(|event| {
            event.is_past()
                && !rule.has_incidents()
                && self.reported_condition(&event.subject) == Condition::Down
        });
        let current_events = message.events.iter().filter(|event| !event.is_past());
        for event in past_outages.chain(current_events) {
            let thread = self.thread_after(rule, message, &event.subject);
            let mut notified = Notified { thread, ..Notified::of(event, message.at) };
            // The good news that one site has regained a target leaves the others' loss urgent.
            if let Some(known) = self.notified.get(&event.subject)
                && known.is_urgent
                && event.urgent.is_none()
                && !event.is.differs_from(event.was)
            {
                notified.is_urgent = true;
                notified.alarmed_at = Some(known.alarmed_at());
            }
            reported.insert(event.subject.clone(), notified);
        }
        reported
    }

    /// Returns the ID of the e-mail thread in which to send further alerts about `subject` after
    /// `message`. If `subject` has no thread yet, `message` starts one. Returns `None` if this
    /// receiver or subject doesn't use threads.
    fn thread_after(
        &self,
        rule: &AlertRule,
        message: &Notification,
        subject: &Subject,
    ) -> Option<u64> {
        // Only e-mail has message threads. Don't use them for the manager's periodic "alive"
        // messages, which would form one endless thread.
        if !matches!(rule.method, DeliveryMethod::Mail(_)) || matches!(subject, Subject::Manager(_))
        {
            return None;
        }
        // Start a new e-mail thread if the previous message may not have arrived.
        let known = self.notified.get(subject).filter(|known| !known.unsure);
        known.and_then(|known| known.thread).or(u64::from_str_radix(&message.id, 16).ok())
    }

    /// Prepares `message` for delivery as a reply to the e-mails that first reported its problems,
    /// so that mail clients show them in one thread.
    pub fn add_to_threads(&self, message: Notification) -> Attempt {
        let mut replies_to = Vec::new();
        for event in &message.events {
            let thread = self.notified.get(&event.subject).and_then(|known| known.thread);
            let Some(id) = thread.map(|id| format!("{id:016x}")) else { continue };
            if replies_to.len() < THREADS_MAX && !replies_to.contains(&id) {
                replies_to.push(id);
            }
        }
        Attempt { message, replies_to, only_to: None }
    }

    /// Returns the condition that was last reported to the receiver for `subject` (such as a target
    /// or an agent), or `Fine` if none was.
    pub(super) fn reported_condition(&self, subject: &Subject) -> Condition {
        self.notified.get(subject).map_or(Condition::Fine, |known| known.condition)
    }

    /// Records that the receiver has been notified of the condition `reported` for `subject`.
    fn set_notified(&mut self, rule: &AlertRule, subject: &Subject, reported: Notified) {
        let known = self.notified.remove(subject).filter(Notified::is_over);
        if !reported.is_over() {
            self.notified.insert(subject.clone(), reported);
        } else if !rule.ends_repeated_for().is_zero() {
            let since = known.map_or(reported.at, |known| known.since);
            self.notified.insert(subject.clone(), Notified { since, ..reported });
        }
    }

    /// Treats `change` as reported, although the receiver is not subscribed to it.
    pub(super) fn skip(&mut self, rule: &AlertRule, change: &Change, now: Wall) {
        let thread = self.notified.get(&change.subject).and_then(|notified| notified.thread);
        let reported = Notified { thread, ..Notified::new(change.is, now) };
        self.set_notified(rule, &change.subject, reported);
    }

    /// Remembers the condition that the message in flight reports for each target and site.
    pub(super) fn record_latest(&mut self, now: Wall) {
        let latest = &mut self.latest;
        // Iterate in reverse, because a message lists a target's current state before its past
        // outages. The current state is then stored last, and overwrites the outages.
        for event in self.in_flight.iter().flat_map(|message| message.events.iter().rev()) {
            let told = Notified::of(event, now);
            if let Subject::Target(target) = &event.subject {
                latest.retain(|(known, _)| known != target);
                latest.push((target.clone(), told));
                keep_latest(latest, LATEST_MAX);
            } else if event.subject.names_target() || event.subject.names_agent() {
                self.latest_others.retain(|(known, _)| *known != event.subject);
                self.latest_others.push((event.subject.clone(), told));
                keep_latest(&mut self.latest_others, LATEST_MAX);
            }
            // The target may have been removed with its data.
            if event.is.condition == Condition::Gone && event.closure.is_none() {
                latest.retain(|(known, _)| known != event.subject.name());
                self.latest_others.retain(|(known, _)| *known != event.subject);
            }
        }
    }

    /// Removes obsolete entries from the list of problems that were reported to the receiver.
    ///
    /// A resolved problem is removed once its recovery no longer has to be resent. (Recoveries are
    /// only resent to Alertmanager.) If the manager was renamed, the entry under its old name is
    /// removed too.
    pub(super) fn drop_obsolete_entries(&mut self, rule: &AlertRule, manager: &Name, now: Wall) {
        let repeated_for = rule.ends_repeated_for();
        self.notified.retain(|subject, known| {
            let is_expired = known.is_over() && now.since(known.since) >= repeated_for;
            let is_former_name = matches!(subject, Subject::Manager(name) if name != manager);
            !is_expired && !is_former_name
        });
    }

    /// Applies target renames to this state, and returns whether it needs to be saved.
    ///
    /// A problem keeps its old name if the target has left `audience`, because the new name is
    /// somebody else's. So does one whose target was removed with its data, until its alert is
    /// closed, because all such targets share a placeholder.
    pub(super) fn apply_renames(&mut self, audience: &Selection, catalogue: &Catalogue) -> bool {
        let named_at = self.named_at.replace(catalogue.stamp()).unwrap_or_default();
        if named_at >= catalogue.stamp() {
            return false;
        }
        let current_name = |name: &Name| catalogue.current_name(name, named_at);
        let mut needs_saving = false;
        for (target, _) in &mut self.latest {
            *target = current_name(target);
            needs_saving = true;
        }
        for (subject, _) in &mut self.latest_others {
            *subject = subject.clone().renamed(current_name);
            needs_saving = true;
        }
        for incident in &mut self.incidents {
            incident.targets = incident.targets.iter().map(current_name).collect();
            needs_saving = true;
        }
        let visible_name = |name: &Name| {
            let current = current_name(name);
            let has_left = catalogue
                .holder(name, named_at)
                .is_some_and(|target| !audience.has_part(target, target.group_at(Wall::LAST)));
            if has_left || current.as_str() == FORGOTTEN { name.clone() } else { current }
        };
        self.notified = rename_keys(std::mem::take(&mut self.notified), visible_name);
        self.opened = rename_keys(std::mem::take(&mut self.opened), visible_name);
        needs_saving || !self.opened.is_empty()
    }

    /// Returns the incidents that will be open after a message with these `events` is delivered, or
    /// `None` if there will be none. An incident is open while the receiver has been told that an
    /// agent can't check some of its targets.
    pub(super) fn incidents_after(&self, events: &[AlertEvent], review: &Review) -> Vec<Incident> {
        let mut incidents = self.incidents.clone();
        for event in events {
            if let Subject::Coverage(agent) = &event.subject {
                incidents.retain(|incident| incident.agent != *agent);
                let open = review.agents.get(agent).into_iter().flat_map(AgentReview::open);
                incidents.extend(open.cloned());
            }
        }
        incidents
    }

    pub(super) fn forget_former_recipients(&mut self, rule: &AlertRule) {
        match &rule.method {
            DeliveryMethod::Mail(mail) => self.recipients.retain(&mail.to),
            _ => self.recipients = Recipients::default(),
        }
    }
}

fn rename_keys<T>(
    map: BTreeMap<Subject, T>,
    rename: impl Fn(&Name) -> Name,
) -> BTreeMap<Subject, T> {
    map.into_iter().map(|(subject, value)| (subject.renamed(&rename), value)).collect()
}

/// Returns whether a site in this condition is down, flapping, degraded, on its backup line or without a target.
pub(super) fn is_site_problem(condition: Condition) -> bool {
    condition.is_site_outage()
        || condition.grade().is_some()
        || matches!(condition, Condition::Flapping | Condition::Partly | Condition::OnBackup)
}

/// Returns whether the finished `period` of a site is part of its `ongoing` problem. Notices about mild
/// symptoms and flapping cover none, because they can stay open for days.
pub(super) fn covers(ongoing: TimedCondition, period: &Change) -> bool {
    let is_mild = matches!(ongoing.condition, Condition::MildlyDegraded | Condition::Flapping);
    is_site_problem(ongoing.condition) && !is_mild && ongoing.since < period.is.since
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json::{Field, parse};

    #[test]
    fn an_undelivered_message_is_read_from_either_key_and_saved_under_one() {
        let empty = ReceiverState::default().json();
        for key in ["in_flight", "newer_in_flight"] {
            let text = format!(
                r#"{{"{key}":{{"id":"8f3a52c10e6d4b97","at":9,"alert":"ops","manager":"hq","events":[{{"kind":"down",
                "target":"job","address":"heartbeat:30 2 * * *","state":"down","was":"up","since":5,"text":"","agents":[]}}]}},{}"#,
                &empty[1..]
            );
            let state = SavedReceiver::read(&parse(text.as_bytes()).unwrap()).unwrap().into_state();
            assert!(state.json().contains(r#""in_flight":{"#), "{key}");
        }
    }
}
