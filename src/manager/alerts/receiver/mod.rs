//! The state machine of one alert receiver. This module performs no I/O.
//!
//! Alerts are level-triggered. Instead of queueing events, a receiver remembers what it was last
//! sent, and each message is the difference between that and the current state. A restart or a long
//! delivery failure therefore produces neither duplicates nor a flood of stale messages.
//!
//! At most one message is in flight. If it cannot be delivered for several minutes, it is replaced
//! by one with the current state. The old message may have arrived despite the error, so the new
//! one repeats the problems that persist and reports the end of those that don't.
//!
//! Comparing states would miss an outage that began and ended between two messages. Finished
//! outages therefore have sequence numbers, and each message lists those that the receiver has not
//! been sent yet.

mod outcomes;
mod recipients;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use self::recipients::Recipients;
use super::coverage::{self, AgentReview, Incident, Observer, Review};
use crate::base::json::object_fields;

use crate::manager::board::{AlertSource, BlindSpot, Visibility, VisibleTrouble};
use crate::manager::evaluate::blindness::Blindness;
use crate::model::alert::{
    AlertEvent, AlertRule, Change, Condition, DeliveryMethod, EventKind, Notification, Subject,
    TimedCondition,
};
use crate::model::config::{Catalogue, Selection};
use crate::model::{Name, Wall};
use crate::net::delivery::Attempt;

/// How long to keep retrying a message. After that, it is abandoned and a new one is built from the
/// current state.
const MESSAGE_LIFETIME: Duration = Duration::from_secs(300);
/// The minimum and maximum delay before a retry. Between these limits, the delay equals the time
/// since the first failure.
const RETRY_MIN: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(300);
/// A message with at least this many events indicates a large incident. The next message is then
/// delayed by [`BURST_WAIT`], so that it can include the incident's remaining events.
const BURST_MIN: usize = 10;
const BURST_WAIT: Duration = Duration::from_secs(80);
const SAVE_RETRY_DELAY: Duration = Duration::from_secs(5);
/// Maximum number of targets for which the last reported condition is remembered.
const LATEST_MAX: usize = 200;
/// Maximum number of earlier e-mails that one message references. Mail clients use these references
/// to show the message as a reply.
const THREADS_MAX: usize = 20;
/// The value that `try_at` holds while a delivery attempt is in progress.
const ATTEMPT_RUNNING: Wall = Wall(u64::MAX);

/// A condition that was reported to a receiver, and the time of the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Notified {
    pub condition: Condition,
    pub since: Wall,
    pub at: Wall,
    /// Whether a message was abandoned without confirmation, so that the receiver may or may not
    /// have seen it.
    unsure: bool,
    /// The ID of the e-mail that first reported the problem. Later e-mails are sent as replies to
    /// it.
    thread: Option<u64>,
}

/// The part of a receiver's state that is saved to disk.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReceiverState {
    /// The problems that have been reported to the receiver.
    pub notified: BTreeMap<Subject, Notified>,
    pub in_flight: Option<Notification>,
    /// The sequence number of the last finished outage that was reported to the receiver.
    pub ended_notified: Option<u64>,
    /// The sequence number of the latest outage that had ended by the time the message in flight
    /// was created. It is copied to `ended_notified` once that message is delivered.
    pub ended_in_flight: Option<u64>,
    pub delivered: u64,
    pub delivered_at: Option<Wall>,
    pub failing: Option<(Wall, String)>,
    /// The earliest time for the next attempt, as requested by `Retry-After`.
    pub not_before: Option<Wall>,
    /// The time of the last fleet edit whose target renames have been applied to this state.
    /// Renames in later edits have yet to be applied.
    pub named_at: Option<Wall>,
    /// The targets that were most recently reported to this receiver, each with its last reported
    /// condition. The list is oldest first, and holds at most `LATEST_MAX` targets.
    pub latest: Option<Vec<(Name, Notified)>>,
    /// The open incidents that have been reported to the receiver. Each incident is a set of
    /// targets that one agent can't check.
    pub(crate) incidents: Option<Vec<Incident>>,
    /// The value that replaces `incidents` once the pending message has been delivered.
    pub(crate) incidents_in_flight: Option<Vec<Incident>>,
    /// Tracks the e-mail recipients that the mail server refused. `None` if it has never refused
    /// one.
    pub(crate) recipients: Option<Recipients>,
}

object_fields!(Notified: condition, since, at, unsure or false, thread);

impl Notified {
    fn new(TimedCondition { condition, since }: TimedCondition, at: Wall) -> Notified {
        Notified { condition, since, at, unsure: false, thread: None }
    }

    fn timed(self) -> TimedCondition {
        self.condition.since(self.since)
    }

    /// Returns whether the reported problem has ended. Entries for ended problems are kept only for
    /// receivers that need recovery messages to be repeated, such as Alertmanager.
    fn is_over(&self) -> bool {
        matches!(self.condition, Condition::Fine | Condition::Gone)
    }
}

object_fields!(ReceiverState: notified, in_flight, ended_notified, ended_in_flight, delivered, delivered_at, failing, not_before, named_at, latest, incidents, incidents_in_flight, recipients);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Receiver {
    pub rule: AlertRule,
    /// The targets and agents that the rule's `targets` patterns select.
    part: Selection,
    pub state: ReceiverState,
    /// When the receiver began collecting changes for its next message (the `group_wait` period),
    /// or `None` if it isn't collecting any.
    waiting_since: Option<Wall>,
    /// When the current `group_wait` period ends. Changes during this period are collected into one
    /// message.
    due_at: Wall,
    /// When the last large message (one with at least [`BURST_MIN`] events) was created.
    burst_at: Wall,
    /// The time of the next delivery attempt, or [`ATTEMPT_RUNNING`] while an attempt is in
    /// progress.
    try_at: Wall,
    /// Whether deliveries are being rejected for a reason that is unlikely to go away by itself,
    /// such as a bad address. If so, the other receivers are notified of the failure.
    is_rejecting: bool,
    /// Whether the last delivery failure concerned a message that is no longer pending. If so, the
    /// next failure restarts the retry backoff.
    is_failure_past: bool,
    /// When and why the receiver was disabled, or `None` if it is enabled. A receiver is disabled
    /// if its settings can't be used in this process's environment.
    disabled: Option<(Wall, String)>,
    /// When the alert receiver was last enabled, or last recovered from a delivery failure.
    repaired_at: Wall,
    save_at: Option<Wall>,
    /// When the next notification about targets that can't be checked is due, if any.
    incident_at: Option<Wall>,
}

impl Receiver {
    pub fn new(rule: AlertRule, selection: Selection, state: ReceiverState) -> Receiver {
        let try_at = state.not_before.unwrap_or_default();
        let is_failure_past = state.failing.is_some() && state.in_flight.is_none();
        let mut receiver = Receiver {
            rule,
            part: selection,
            state,
            try_at,
            is_failure_past,
            ..Receiver::default()
        };
        receiver.forget_former_recipients();
        receiver
    }

    /// Replaces the receiver's alert rule.
    ///
    /// If the destination may have changed, this clears any backoff or permanent rejection. A
    /// webhook whose URL is read from a file is always treated as changed, because the file can be
    /// edited at any time.
    pub fn set_rule(&mut self, rule: &AlertRule, selection: Selection) {
        let may_have_new_destination = self.rule.way != rule.way
            || self.rule.headers != rule.headers
            || self.rule.proxy != rule.proxy
            || matches!(rule.way, DeliveryMethod::WebhookFile { .. });
        let is_backing_off = self.state.not_before.is_some() || self.is_rejecting;
        if may_have_new_destination && is_backing_off {
            self.state.not_before = None;
            self.is_rejecting = false;
            // Retry immediately.
            self.try_at = Wall(0);
        }
        self.rule = rule.clone();
        self.part = selection;
        self.forget_former_recipients();
    }

    fn forget_former_recipients(&mut self) {
        match (&self.rule.way, &mut self.state.recipients) {
            (DeliveryMethod::Mail(mail), Some(recipients)) => recipients.retain(&mail.to),
            (_, recipients) => *recipients = None,
        }
    }

    /// Compares the current state with the state that was last reported to the receiver. Once
    /// `group_wait` has passed, creates a message that reports the differences, along with any
    /// outages that ended before they could be reported. Does nothing while the receiver is
    /// disabled or a message is in flight, except that a message that is too old to be retried is
    /// abandoned and replaced.
    pub fn observe(
        &mut self,
        source: &impl AlertSource,
        manager: &Name,
        now: Wall,
        new_id: impl FnOnce() -> String,
    ) {
        if self.disabled.is_some() {
            return;
        }
        if self.is_outdated(now) {
            self.give_up(now);
        }
        if self.state.in_flight.is_some() {
            return;
        }
        if self.state.ended_notified.is_none() {
            // This receiver is new. Mark all outages that have already ended as reported, so that
            // it is notified only of those that end from now on.
            self.state.ended_notified = Some(source.last_outage_no());
            self.save_at = Some(now);
        }
        self.apply_renames(source.catalogue());
        self.drop_obsolete_entries(manager, now);
        let mut finished_outages = self.unreported_outages(source);
        let mut differences = self.differences(source, &finished_outages, now);
        let other_agents = coverage::other_agents();
        let spots = self.blind_spots(source, &other_agents);
        let mut incidents = self.state.incidents.take().unwrap_or_default();
        let visibility = |target: &Name| self.visibility(source, target);
        let group_wait = self.rule.group_wait;
        let observer = Observer { spots: &spots, sight: &visibility, group_wait, now };
        let review = coverage::review(&mut incidents, &observer);
        let mut texts = HashMap::new();
        for (change, text) in self.coverage_changes(&review, &observer) {
            texts.insert(change.subject.clone(), text);
            differences.push(change);
        }
        self.apply_review(incidents, &review, now);

        let mut last_outage_no = Some(source.last_outage_no());
        let is_grouping = self.continue_grouping(&differences, &finished_outages, now);
        if is_grouping {
            // Hold back the other changes so that they can be grouped into one message, but don't
            // delay a watchdog ("manager is alive") message. The receiver would raise an alarm if
            // that message didn't arrive.
            differences.retain(|change| change.on == EventKind::Alive);
            finished_outages.clear();
            last_outage_no = self.state.ended_notified;
        } else {
            self.waiting_since = None;
        }
        let grouping_since = self.waiting_since;
        let events = self.pick_events(source, differences, &texts, finished_outages, now);
        if !events.is_empty() {
            self.state.ended_in_flight = last_outage_no;
            self.state.incidents_in_flight = self.incidents_after(&events, &review);
            self.begin_delivery(Notification {
                id: new_id(),
                at: now,
                alert: self.rule.name.clone(),
                manager: manager.clone(),
                test: false,
                events,
                listed_max: None,
            });
            if is_grouping {
                self.waiting_since = grouping_since;
            }
        } else if self.state.ended_notified != last_outage_no {
            // None of the finished outages needs a notification, so mark them all as handled.
            self.state.ended_notified = last_outage_no;
            self.save_at = Some(now);
        }
    }

    /// Returns the targets that an agent can't check, limited to those that the receiver is
    /// subscribed to. A target is omitted if another alert already explains the problem. The name
    /// of an agent that the receiver may not see is replaced by `other_agents`.
    fn blind_spots<'f>(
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
            }
            let is_explained = match spot.cause {
                // Some agents see the target down, but too few for a quorum. Don't alert about that
                // if this receiver has already been told that the target is down.
                Blindness::NoQuorum => {
                    self.reported_condition(&Subject::Target(spot.target.clone()))
                        == Condition::Down
                }
                _ => may_see_agent && spot.is_explained,
            };
            self.part.has_target(spot.target) && !is_explained
        });
        spots
    }

    fn visibility(&self, source: &impl AlertSource, target: &Name) -> Visibility {
        let is_wanted = self.wants(EventKind::Agent) && self.part.has_target(target);
        if is_wanted { source.visibility(target) } else { Visibility::Removed }
    }

    /// Returns the alerts and reminders that are due because an agent can't check some of its
    /// targets, or can check them again. Each alert is paired with its message text.
    fn coverage_changes(&self, review: &Review, observer: &Observer<'_>) -> Vec<(Change, String)> {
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
            let notified = self.last_certain_notification(&subject, current, observer.now);
            if review.has_news() || self.is_news(notified, current, observer.now) {
                changes.push((
                    Change::new(subject, notified.timed(), current),
                    review.text(agent, observer),
                ));
            }
        }
        changes
    }

    /// Updates the receiver with the open `incidents` and the result of checking them, `review`. An
    /// incident is a reported problem that prevents an agent from checking its targets.
    ///
    /// The incidents are stored immediately, without waiting for a message to be delivered. The
    /// time of the next incident alert is recorded too. If `review` opened a new incident, the rest
    /// of the `group_wait` delay is skipped.
    fn apply_review(&mut self, incidents: Vec<Incident>, review: &Review, now: Wall) {
        self.state.incidents = Some(incidents).filter(|incidents| !incidents.is_empty());
        self.incident_at = review.next_at;
        if review.has_edited {
            self.save_at = Some(now);
        }
        if review.agents.values().any(AgentReview::has_opened) {
            // Skip the `group_wait` delay by backdating its start. An incident is opened only after
            // its problem has lasted for `group_wait`, so there is no need to wait again.
            let waited_since = now.before(self.rule.group_wait);
            self.waiting_since = Some(self.waiting_since.unwrap_or(now).min(waited_since));
        }
    }

    /// Returns the incidents that will be open after a message with these `events` is delivered, or
    /// `None` if there will be none. An incident is open while the receiver has been told that an
    /// agent can't check some of its targets.
    fn incidents_after(&self, events: &[AlertEvent], review: &Review) -> Option<Vec<Incident>> {
        let mut incidents = self.state.incidents.clone().unwrap_or_default();
        for event in events {
            if let Subject::Coverage(agent) = &event.subject {
                incidents.retain(|incident| incident.agent != *agent);
                let open = review.agents.get(agent).into_iter().flat_map(AgentReview::open);
                incidents.extend(open.cloned());
            }
        }
        Some(incidents).filter(|incidents| !incidents.is_empty())
    }

    /// Starts the delivery of `message`, which is first saved to disk and then sent.
    fn begin_delivery(&mut self, message: Notification) {
        let now = message.at;
        if message.events.len() >= BURST_MIN {
            self.burst_at = now;
        }
        self.try_at = now;
        self.save_at = Some(now);
        // Start the next `group_wait` period now, so that it overlaps with this delivery.
        self.waiting_since = Some(now);
        self.state.in_flight = Some(message);
    }

    /// Removes obsolete entries from the list of problems that were reported to the receiver.
    ///
    /// A resolved problem is removed once its recovery no longer has to be resent. (Recoveries are
    /// only resent to Alertmanager.) If the manager was renamed, the entry under its old name is
    /// removed too.
    fn drop_obsolete_entries(&mut self, manager: &Name, now: Wall) {
        let repeated_for = self.rule.ends_repeated_for();
        self.state.notified.retain(|subject, known| {
            let is_expired = known.is_over() && now.since(known.since) >= repeated_for;
            let is_former_name = matches!(subject, Subject::Manager(name) if name != manager);
            !is_expired && !is_former_name
        });
    }

    /// Returns whether to hold back the next message until the `group_wait` delay has passed, and
    /// starts that delay if necessary. Watchdog (`alive`) messages are never delayed.
    fn continue_grouping(
        &mut self,
        differences: &[Change],
        finished_outages: &[AlertEvent],
        now: Wall,
    ) -> bool {
        let has_non_watchdog_events = !finished_outages.is_empty()
            || differences.iter().any(|change| change.on != EventKind::Alive);
        if self.rule.on == [EventKind::Alive] || !has_non_watchdog_events {
            return false;
        }
        let since = *self.waiting_since.get_or_insert(now);
        // After a message with many events, delay the next message so that it can include the rest
        // of the burst. Skip this for services such as PagerDuty, which group events themselves.
        let groups_bursts = !self.rule.group_wait.is_zero() && !self.rule.has_incidents();
        let burst_ends = if groups_bursts { self.burst_at.after(BURST_WAIT) } else { Wall(0) };
        self.due_at = since.after(self.rule.group_wait).max(burst_ends);
        now < self.due_at
    }

    /// Applies target renames to the receiver's state.
    ///
    /// If the receiver is an incident service such as PagerDuty, open problems keep their old
    /// target name, because an incident must be resolved under the name that it was opened with.
    fn apply_renames(&mut self, catalogue: &Catalogue) {
        let named_at = self.state.named_at.replace(catalogue.stamp()).unwrap_or_default();
        if named_at >= catalogue.stamp() {
            return;
        }
        let current_name = |name: &Name| catalogue.current_name(name, named_at);
        // Setting `save_at` to `Wall(0)` makes a save due immediately.
        for (target, _) in self.state.latest.iter_mut().flatten() {
            *target = current_name(target);
            self.save_at = Some(Wall(0));
        }
        for incident in self.state.incidents.iter_mut().flatten() {
            incident.targets = incident.targets.iter().map(current_name).collect();
            self.save_at = Some(Wall(0));
        }
        if !self.rule.has_incidents() {
            let all = std::mem::take(&mut self.state.notified).into_iter();
            self.state.notified =
                all.map(|(subject, notified)| (subject.renamed(current_name), notified)).collect();
        }
    }

    /// Returns the outages that have ended but have not been reported to this receiver yet.
    ///
    /// An outage shorter than `group_wait` is included only if its start was reported. A new
    /// receiver skips all outages that ended before it was added.
    fn unreported_outages(&self, source: &impl AlertSource) -> Vec<AlertEvent> {
        let mut outages = source
            .finished_outages_after(self.state.ended_notified.unwrap_or(source.last_outage_no()));
        outages.retain(|outage| {
            let is_long = outage.lasted() >= Some(self.rule.group_wait);
            let span = outage.was.since..outage.is.since;
            let notified = self.state.notified.get(&outage.subject);
            let was_start_reported = notified.is_some_and(|notified| {
                notified.condition == Condition::Down && span.contains(&notified.since)
            });
            (is_long || was_start_reported)
                && self.wants(EventKind::Down)
                && self.concerns(&outage.subject)
        });
        outages
    }

    /// Selects the events for the next alert message: first the state changes, in order of
    /// severity, then any reminders, and finally the outages that have ended.
    ///
    /// Changes that the receiver is not subscribed to are omitted, but are still marked as sent. An
    /// entry in `texts` replaces the default description of the events about that subject. Agents
    /// and targets that the receiver may not see are removed from the events.
    fn pick_events(
        &mut self,
        source: &impl AlertSource,
        mut differences: Vec<Change>,
        texts: &HashMap<Subject, String>,
        mut finished_outages: Vec<AlertEvent>,
        now: Wall,
    ) -> Vec<AlertEvent> {
        // Sort new events before reminders.
        differences.sort_by_key(|change| {
            (change.was.condition == change.is.condition, change.is.condition)
        });
        let closes_incident = |change: &Change| self.rule.has_incidents() && change.is_recovery();
        let (mut wanted, unwanted): (Vec<Change>, Vec<Change>) = differences
            .into_iter()
            .partition(|change| self.wants(change.on) || closes_incident(change));
        // Limit the number of state changes in this message. The rest go into the next one.
        wanted.truncate(self.rule.events_max());
        let mut events: Vec<AlertEvent> =
            wanted.into_iter().map(|change| source.event(change)).collect();
        let all_outages = finished_outages.clone();
        finished_outages.retain(|outage| self.needs_own_entry(outage, &all_outages, &events));
        events.extend(finished_outages);
        for event in &mut events {
            if let Some(text) = texts.get(&event.subject) {
                event.text.clone_from(text);
            }
            if let VisibleTrouble::Restricted(text) =
                self.visible_trouble(source, &event.subject, event.is)
            {
                event.text = text;
            }
            event.agents.retain(|view| self.part.has_agent(&view.name));
            event.text = self.part.redact(&event.text, |name| {
                name != event.subject.name() && source.has_target(name)
            });
        }
        for change in unwanted {
            let thread =
                self.state.notified.get(&change.subject).and_then(|notified| notified.thread);
            self.set_notified(
                &change.subject,
                Notified { thread, ..Notified::new(change.is, now) },
            );
        }
        events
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
        if let Some(event) = events.iter().find(|event| event.subject == outage.subject) {
            // The message already has an event about the same target or agent. Give `outage` its
            // own entry only if that event is about a different condition or a later outage.
            return event.was.condition != outage.was.condition || outage.began() < event.began();
        }
        let Some(notified) = self.state.notified.get(&outage.subject) else { return true };
        // If the receiver was told that the latest outage began, it will get a normal recovery
        // event. In that case, don't add a separate entry for that outage or for any earlier one.
        let last = finished_outages
            .iter()
            .rfind(|other| other.subject == outage.subject)
            .unwrap_or(outage);
        let knows_outage = notified.condition == Condition::Down && !notified.unsure;
        !knows_outage || notified.at < last.began()
    }

    /// Returns when the receiver will stop collecting changes into one message (the `group_wait`
    /// period). Returns `None` if it isn't collecting any, or if a message is in flight.
    pub fn waits_until(&self) -> Option<Wall> {
        if self.waiting_since.is_some() && self.state.in_flight.is_none() {
            Some(self.due_at)
        } else {
            None
        }
    }

    /// Returns when the next reminder or the next "target can't be checked" alert is due, whichever
    /// comes first. Assumes that nothing changes until then.
    pub fn reminds_at(&self) -> Option<Wall> {
        let oldest = self.state.notified.values().map(|known| known.at).min();
        let reminder = oldest.zip(self.rule.reminder()).map(|(at, repeat)| at.after(repeat));
        reminder.into_iter().chain(self.incident_at).min()
    }

    /// Shifts all stored times after the manager's clock was stepped by `by_ms` milliseconds.
    pub fn move_times(&mut self, by_ms: i64) {
        let mut times = vec![&mut self.burst_at];
        if self.try_at != ATTEMPT_RUNNING {
            times.push(&mut self.try_at);
        }
        times.extend(&mut self.waiting_since);
        times.extend(&mut self.save_at);
        times.extend(&mut self.state.not_before);
        times.extend(self.state.recipients.iter_mut().flat_map(Recipients::times_mut));
        for notified in self.state.notified.values_mut() {
            times.extend([&mut notified.since, &mut notified.at]);
        }
        for incidents in [&mut self.state.incidents, &mut self.state.incidents_in_flight] {
            for incident in incidents.iter_mut().flatten() {
                times.extend([&mut incident.since, &mut incident.notified_at]);
            }
        }
        for time in times {
            *time = time.offset_by(by_ms);
        }
        // Save immediately, unless a save is already scheduled.
        self.save_at.get_or_insert(Wall(0));
    }

    /// If a save is due, returns the state to save and marks the save as done. The caller must
    /// write the state to disk before delivering a message.
    pub fn take_unsaved_state(&mut self, now: Wall) -> Option<ReceiverState> {
        self.save_at.take_if(|at| *at <= now).map(|_| self.state.clone())
    }

    /// Schedules a retry after saving the receiver's state has failed.
    ///
    /// Alerts are still sent. A restart may then repeat them, but a duplicate is better than a lost
    /// alert. A watchdog ("manager is alive") message is dropped, because a manager that cannot
    /// save its state is not healthy.
    pub fn handle_save_failure(&mut self, now: Wall) {
        self.save_at.get_or_insert(now.after(SAVE_RETRY_DELAY));
        self.state
            .in_flight
            .take_if(|message| message.events.iter().all(|e| e.on == EventKind::Alive));
    }

    /// Returns when the next save or delivery attempt is due.
    pub fn next_at(&self, now: Wall) -> Option<Wall> {
        if self.state.in_flight.is_none() || self.disabled.is_some() || self.is_outdated(now) {
            return self.save_at;
        }
        Some(self.save_at.map_or(self.try_at, |save_at| save_at.min(self.try_at)))
    }

    /// Starts a delivery attempt and returns its message, if one is due. The caller must report the
    /// result with [`Receiver::record_attempt`].
    pub fn begin_attempt(&mut self, now: Wall) -> Option<Notification> {
        if self.try_at > now || self.disabled.is_some() || self.is_outdated(now) {
            return None;
        }
        let message = self.state.in_flight.clone()?;
        self.try_at = ATTEMPT_RUNNING;
        Some(message)
    }

    /// Prepares `message` for delivery as a reply to the e-mails that first reported its problems,
    /// so that mail clients show them in one thread.
    pub(crate) fn add_to_threads(&self, message: Notification) -> Attempt {
        let mut replies_to = Vec::new();
        for event in &message.events {
            let thread = self.state.notified.get(&event.subject).and_then(|known| known.thread);
            let Some(id) = thread.map(|id| format!("{id:016x}")) else { continue };
            if replies_to.len() < THREADS_MAX && !replies_to.contains(&id) {
                replies_to.push(id);
            }
        }
        Attempt { message, replies_to, only_to: None }
    }

    fn record_latest(&mut self, now: Wall) {
        let latest = self.state.latest.get_or_insert_default();
        // Iterate in reverse, because a message lists a target's current state before its past
        // outages. The current state is then stored last, and overwrites the outages.
        for event in self.state.in_flight.iter().flat_map(|message| message.events.iter().rev()) {
            if let Subject::Target(target) = &event.subject {
                latest.retain(|(known, _)| known != target);
                latest.push((target.clone(), Notified::new(event.is, now)));
                latest.drain(..latest.len().saturating_sub(LATEST_MAX));
            }
        }
    }

    /// Returns the last condition that was reported for `target`, if it is still remembered.
    pub fn last_reported(&self, target: &Name) -> Option<&Notified> {
        let latest = self.state.latest.iter().flatten().rfind(|(known, _)| known == target);
        latest
            .map(|(_, reported)| reported)
            .or(self.state.notified.get(&Subject::Target(target.clone())))
    }

    /// Clears the message in flight and records its contents as reported.
    fn mark_delivered(&mut self) {
        let Some(message) = self.state.in_flight.take() else {
            return;
        };
        self.state.ended_notified = self.state.ended_in_flight;
        self.state.incidents = self.state.incidents_in_flight.take();
        for (subject, reported) in self.reported(&message) {
            self.set_notified(&subject, reported);
        }
    }

    /// Returns whether the message in flight is too old to be retried.
    fn is_outdated(&self, now: Wall) -> bool {
        let age_ms =
            self.state.in_flight.as_ref().map_or(0, |message| message.at.0.abs_diff(now.0));
        self.try_at <= now && Duration::from_millis(age_ms) >= MESSAGE_LIFETIME
    }

    /// Abandons the message that is being sent.
    ///
    /// The message may or may not have arrived. For each target or other subject in it, the
    /// receiver is therefore assumed to know the worse of two conditions: the one reported earlier
    /// and the one in this message.
    fn give_up(&mut self, now: Wall) {
        let message = self.state.in_flight.take();
        for (subject, reported) in message.map_or(Vec::new(), |message| self.reported(&message)) {
            if reported.condition != self.reported_condition(&subject) {
                let previous = self.state.notified.get(&subject).copied();
                // Keep the more severe of the two conditions. A more severe condition compares as
                // less.
                let worse = previous
                    .filter(|previous| previous.condition < reported.condition)
                    .unwrap_or(reported);
                self.state.notified.insert(subject, Notified { unsure: true, ..worse });
            }
        }
        self.save_at = Some(now);
    }

    /// Returns the condition that `message` reports for each target, agent or other subject in it.
    ///
    /// If a subject was last reported as down, an event about a finished outage counts as the
    /// subject's recovery. This rule does not apply to services that track incidents, such as
    /// PagerDuty.
    fn reported(&self, message: &Notification) -> Vec<(Subject, Notified)> {
        let mut reported = BTreeMap::new();
        // An event about a past outage counts as a recovery, except for incident services such as
        // PagerDuty. Those services are never sent such events, so their incident stays open until
        // an explicit recovery event closes it.
        let past_outages = message.events.iter().filter(|event| {
            event.is_past()
                && !self.rule.has_incidents()
                && self.reported_condition(&event.subject) == Condition::Down
        });
        let current_events = message.events.iter().filter(|event| !event.is_past());
        for event in past_outages.chain(current_events) {
            let thread = self.thread_after(message, &event.subject);
            reported.insert(
                event.subject.clone(),
                Notified { thread, ..Notified::new(event.is, message.at) },
            );
        }
        reported.into_iter().collect()
    }

    /// Returns the ID of the e-mail thread in which to send further alerts about `subject` after
    /// `message`. If `subject` has no thread yet, `message` starts one. Returns `None` if this
    /// receiver or subject doesn't use threads.
    fn thread_after(&self, message: &Notification, subject: &Subject) -> Option<u64> {
        // Only e-mail has message threads. Don't use them for the manager's periodic "alive"
        // messages, which would form one endless thread.
        if !matches!(self.rule.way, DeliveryMethod::Mail(_))
            || matches!(subject, Subject::Manager(_))
        {
            return None;
        }
        // Start a new e-mail thread if the previous message may not have arrived.
        let known = self.state.notified.get(subject).filter(|known| !known.unsure);
        known.and_then(|known| known.thread).or(u64::from_str_radix(&message.id, 16).ok())
    }

    /// Returns the condition that was last reported to the receiver for `subject` (such as a target
    /// or an agent), or `Fine` if none was.
    fn reported_condition(&self, subject: &Subject) -> Condition {
        self.state.notified.get(subject).map_or(Condition::Fine, |known| known.condition)
    }

    /// Records that the receiver has been notified of the condition `reported` for `subject`.
    fn set_notified(&mut self, subject: &Subject, reported: Notified) {
        self.save_at = Some(reported.at);
        let known = self.state.notified.remove(subject).filter(Notified::is_over);
        if !reported.is_over() {
            self.state.notified.insert(subject.clone(), reported);
        } else if !self.rule.ends_repeated_for().is_zero() {
            let since = known.map_or(reported.at, |known| known.since);
            self.state.notified.insert(subject.clone(), Notified { since, ..reported });
        }
    }

    fn wants(&self, on: EventKind) -> bool {
        self.rule.on.contains(&on)
    }

    /// Returns whether the receiver is subscribed to events about `subject`.
    pub fn concerns(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Certificate(_) if !self.wants(EventKind::Certificate) => false,
            Subject::Locations(_) if !self.wants(EventKind::Partly) => false,
            Subject::Target(name) | Subject::Certificate(name) | Subject::Locations(name) => {
                self.part.has_target(name)
            }
            Subject::Agent(name) => self.wants(EventKind::Agent) && self.part.has_agent(name),
            Subject::Receiver(_) | Subject::Export(_) => {
                self.wants(EventKind::Agent) && self.part == Selection::default()
            }
            Subject::Coverage(_) => self.wants(EventKind::Agent),
            Subject::Manager(_) => self.wants(EventKind::Alive),
        }
    }

    /// Returns the changes to report to the receiver. Considers every target, agent or other
    /// subject that has a problem now, or had one when it was last reported to this receiver.
    /// `finished_outages` holds the outages that have ended but have not been reported yet.
    fn differences(
        &self,
        source: &impl AlertSource,
        finished_outages: &[AlertEvent],
        now: Wall,
    ) -> Vec<Change> {
        let mut subjects: BTreeSet<Subject> = source.failing().into_iter().collect();
        // If this receiver is itself failing, don't notify it about the failures of other
        // receivers.
        let is_failing = self.state.failing.is_some();
        subjects.retain(|subject| {
            self.concerns(subject) && !(is_failing && matches!(subject, Subject::Receiver(_)))
        });
        subjects.extend(self.state.notified.keys().cloned());
        // Skip the `Coverage` subjects, which report that an agent can't check some targets. Their
        // state is specific to each receiver, so `coverage_changes` handles them separately.
        subjects.retain(|subject| !matches!(subject, Subject::Coverage(_)));
        let mut changes = Vec::new();
        for subject in subjects {
            let last_outage = finished_outages.iter().rfind(|outage| outage.subject == subject);
            changes.extend(self.difference(source, last_outage, subject, now));
        }
        changes
    }

    /// Returns the change to report for `subject`, if any.
    ///
    /// `last_outage` is the recovery event of the subject's most recent finished outage. Its
    /// `was.since` and `is.since` fields give the start and the end of that outage.
    fn difference(
        &self,
        source: &impl AlertSource,
        last_outage: Option<&AlertEvent>,
        subject: Subject,
        now: Wall,
    ) -> Option<Change> {
        let is = self.wanted_condition(source, &subject)?;
        let notified = self.last_certain_notification(&subject, is, now);
        // Use `last_outage` only if the last notification to this receiver said that the target was
        // down, and `last_outage` ended after the start time given in that notification.
        let knows_outage = notified.condition == Condition::Down;
        let reported_outage =
            last_outage.filter(|outage| knows_outage && outage.is.since > notified.since);
        let (was, is) = match reported_outage {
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
        };
        Some(Change::new(subject, was, is))
    }

    /// Returns the last notification about `subject` (such as a target or agent) that can be
    /// assumed to have reached the receiver. `is` is the subject's current condition.
    ///
    /// If the last notification reported that same condition but may have been lost, this returns a
    /// `Fine` notification instead, so that an ongoing problem is reported again.
    fn last_certain_notification(
        &self,
        subject: &Subject,
        is: TimedCondition,
        now: Wall,
    ) -> Notified {
        let known = self.state.notified.get(subject).copied();
        let known = known.filter(|known| !(known.unsure && known.condition == is.condition));
        known.unwrap_or(Notified::new(Condition::Fine.since(is.since), now))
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

    /// Returns the condition to report to this receiver for `subject`, or `None` if there is
    /// nothing to report yet.
    ///
    /// A slow target counts as up unless the receiver subscribes to `slow`.
    ///
    /// A flapping target can have the condition `Down` even while it is responding, because its
    /// outage lasts until the flapping ends. Such a target is reported as flapping, unless the
    /// receiver was already told that it is down. In that case, the result is `None`.
    fn wanted_condition(
        &self,
        source: &impl AlertSource,
        subject: &Subject,
    ) -> Option<TimedCondition> {
        let current = source.fact(subject)?;
        let condition = match current.condition {
            _ if !self.concerns(subject) => Condition::Gone,
            _ if self.visible_trouble(source, subject, current) == VisibleTrouble::Unaffected => {
                Condition::Fine
            }
            Condition::Slow if !self.wants(EventKind::Slow) => Condition::Fine,
            Condition::Down if !source.is_responding(subject) => Condition::Down,
            Condition::Down if self.reported_condition(subject) == Condition::Down => return None,
            Condition::Down => Condition::Flapping,
            other => other,
        };
        Some(condition.since(current.since))
    }

    /// If `subject` is an agent with a problem, returns the details of that problem that this
    /// receiver is allowed to see.
    fn visible_trouble(
        &self,
        source: &impl AlertSource,
        subject: &Subject,
        is: TimedCondition,
    ) -> VisibleTrouble {
        match subject {
            Subject::Agent(agent) if is.condition == Condition::Trouble => {
                source.visible_trouble(agent, &self.part)
            }
            _ => VisibleTrouble::All,
        }
    }
}

#[cfg(test)]
mod tests;
