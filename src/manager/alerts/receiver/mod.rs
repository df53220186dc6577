//! The state machine of one alert receiver. This module performs no I/O.
//!
//! Alerts are level-triggered. Instead of queueing events, a receiver remembers what it was last
//! sent, and each message is the difference between that and the current state. A restart or a long
//! delivery failure therefore produces neither duplicates nor a flood of stale messages.
//!
//! At most one message is in flight. If it is overtaken by events while it waits for a retry, or
//! cannot be delivered for several minutes, it is replaced by one with the current state. The old
//! message may have arrived despite the error, so the new one repeats the problems that persist and
//! reports the end of those that don't. A message that was never sent, because it was still waiting
//! for the disk, leaves no such doubt.
//!
//! Comparing states would miss an outage that began and ended between two messages. Finished
//! outages therefore have sequence numbers, and each message lists those that the receiver has not
//! been sent yet.
//!
//! During its quiet hours, a receiver is treated as if it were unreachable for everything but
//! watchdog messages and the ends of incidents, so the same comparison catches it up afterwards.

mod blind_spots;
mod comparison;
mod events;
mod explanation;
mod identities;
mod loss;
mod outcomes;
mod past_outages;
mod recipients;
mod state;
mod subscription;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

pub use self::explanation::Obstacle;
use self::identities::Routing;
use self::state::is_site_problem;
pub use self::state::{ReceiverState, SavedReceiver};
use super::coverage::{self, AgentReview, Incident, Observer, Review};
use crate::base::time_zone::Zone;
use crate::fleet::{BUILT_IN, Fleet, Selection};
use crate::manager::board::AlertSource;
use crate::manager::evaluate::clock_step::{ClockStep, Times};
use crate::manager::gate::delays;
use crate::model::alert::{
    AlertEvent, AlertRule, Change, Condition, DeliveryMethod, EventKind, Notification,
    PayloadFormat, Subject, Urgency,
};
use crate::model::wording::Closure;
use crate::model::{Name, Wall};

/// How long to keep retrying a message. After that, it is abandoned and a new one is built from the
/// current state.
const MESSAGE_LIFETIME: Duration = Duration::from_mins(5);
/// The minimum and maximum delay before a retry. Between these limits, the delay equals the time
/// since the first failure.
const RETRY_MIN: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_mins(5);
/// A message with at least this many events indicates a large incident. The next message is then
/// delayed by [`BURST_WAIT`], so that it can include the incident's remaining events.
const BURST_MIN: usize = 10;
const BURST_WAIT: Duration = Duration::from_secs(80);
/// The pause after a message with as many events as its format allows. For PagerDuty that is 20,
/// and it accepts 120 a minute.
const FULL_MESSAGE_WAIT: Duration = Duration::from_secs(10);
const SAVE_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The progress of the message in [`ReceiverState::in_flight`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Delivery {
    /// No message is in flight.
    #[default]
    Idle,
    /// The message is waiting for its first or next attempt.
    Waiting { until: Wall },
    /// An attempt is in progress. The message can't be replaced until its result is known.
    Sending,
}

impl Times for Delivery {
    fn shift(&mut self, step: ClockStep) {
        match self {
            Delivery::Waiting { until } => until.shift(step),
            Delivery::Idle | Delivery::Sending => {}
        }
    }
}

/// What a receiver has not been told yet.
struct News {
    differences: Vec<Change>,
    finished_outages: Vec<AlertEvent>,
    /// The number of the last finished outage that the receiver knows of once it has been told.
    last_outage_no: Option<u64>,
    /// The texts of the differences in coverage.
    texts: HashMap<Subject, String>,
    /// The subjects whose alerts are only renewed.
    renewed: HashSet<Subject>,
    review: Review,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Receiver {
    pub rule: AlertRule,
    /// The targets and agents that the rule's `targets` patterns select.
    part: Selection,
    /// The time zone of the rule's quiet hours.
    zone: Zone,
    routing: Arc<Routing>,
    pub state: ReceiverState,
    /// When the receiver began collecting changes for its next message (the `group_wait` period),
    /// or `None` if it isn't collecting any.
    waiting_since: Option<Wall>,
    /// When the current `group_wait` period ends. Changes during this period are collected into one
    /// message.
    due_at: Wall,
    /// When each unreported outage of a target was noticed. This is `None` while the board isn't being
    /// compared, which is before the first observation and during a delivery.
    noticed_at: Option<BTreeMap<Subject, Wall>>,
    /// When the receiver first observed the board, if it has the state of an earlier run.
    resumed_at: Option<Wall>,
    /// The end of the pause that follows a large message.
    paused_until: Option<Wall>,
    delivery: Delivery,
    /// Whether the message in flight is known not to have been sent yet.
    is_unsent: bool,
    /// Whether the message in flight was no longer true when the state was last observed.
    is_overtaken: bool,
    /// Whether the manager's own line was down when the state was last observed.
    pub(super) is_offline: bool,
    /// Whether deliveries are being rejected for a reason that is unlikely to go away by itself,
    /// such as a bad address. If so, the other receivers are notified of the failure.
    is_rejecting: bool,
    /// Whether deliveries have failed for so long that the other receivers are notified, whatever
    /// the reason.
    is_unreachable: bool,
    observed_at: Option<Wall>,
    /// Whether the last delivery failure concerned a message that is no longer pending. If so, the
    /// next failure restarts the retry backoff.
    is_failure_past: bool,
    /// When and why the receiver was disabled, or `None` if it is enabled. A receiver is disabled
    /// if its settings can't be used in this process's environment.
    disabled: Option<(Wall, String)>,
    /// When the alert receiver was last enabled, or last recovered from a delivery failure.
    repaired_at: Option<Wall>,
    save_at: Option<Wall>,
    /// When the next notification about targets that can't be checked is due, if any.
    incident_at: Option<Wall>,
}

times!(Receiver: state, waiting_since, due_at, noticed_at, resumed_at, paused_until, delivery, disabled,
    repaired_at, save_at, incident_at, observed_at; rule, part, zone, routing, is_unsent, is_overtaken,
    is_offline, is_rejecting, is_unreachable, is_failure_past);

impl Receiver {
    pub fn new(rule: AlertRule, selection: Selection, state: ReceiverState) -> Receiver {
        let delivery = match state.in_flight {
            Some(_) => Delivery::Waiting { until: state.not_before.unwrap_or_default() },
            None => Delivery::Idle,
        };
        let is_failure_past = state.failing.is_some() && state.in_flight.is_none();
        let mut receiver = Receiver {
            rule,
            part: selection,
            state,
            delivery,
            is_failure_past,
            ..Receiver::default()
        };
        receiver.state.restore_conditions();
        receiver.state.forget_former_recipients(&receiver.rule);
        receiver
    }

    /// Replaces the receiver's alert rule.
    ///
    /// If the destination may have changed, this clears any backoff or permanent rejection. A
    /// webhook whose URL is read from a file is always treated as changed, because the file can be
    /// edited at any time.
    pub fn set_rule(&mut self, rule: &AlertRule, selection: Selection) {
        let may_have_new_destination = self.rule.method != rule.method
            || self.rule.headers != rule.headers
            || self.rule.proxy != rule.proxy
            || matches!(rule.method, DeliveryMethod::WebhookFile { .. });
        if may_have_new_destination {
            self.state.not_before = None;
            self.is_rejecting = false;
            if let Delivery::Waiting { until } = &mut self.delivery {
                // Retry immediately.
                *until = Wall::default();
            }
        }
        self.rule = rule.clone();
        self.part = selection;
        self.state.forget_former_recipients(rule);
    }

    /// Takes from `fleet` the time zone of the quiet hours, and the groups and tags for new incidents.
    pub fn set_fleet(&mut self, fleet: &Fleet) {
        self.zone = fleet.zone_of(None);
        self.routing = Arc::new(Routing::new(&self.rule, fleet));
    }

    /// Returns when the quiet hours end, or `None` if `at` is outside them.
    pub fn quiet_until(&self, at: Wall) -> Option<Wall> {
        self.rule.quiet?.end_after(at, &self.zone)
    }

    /// Returns whether `change` is sent even during quiet hours.
    ///
    /// Besides watchdog messages, that applies to the end of an incident, which would otherwise keep
    /// escalating, and to renewals of Alertmanager's alerts, which would otherwise expire.
    fn ignores_quiet_hours(&self, change: &Change) -> bool {
        let was_open = !matches!(change.was.condition, Condition::Fine | Condition::Gone);
        let is_renewal = self.rule.format() == Some(&PayloadFormat::Alertmanager) && was_open;
        change.on == EventKind::Alive
            || self.closes_incident(change)
            || (is_renewal && !change.is_escalation())
    }

    /// Compares the current state with the state that was last reported to the receiver. Once
    /// `group_wait` has passed, creates a message that reports the differences, along with any
    /// outages that ended before they could be reported. Does nothing while the receiver is
    /// disabled or a message is in flight, except that an outdated message is abandoned and
    /// replaced.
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
        if self.observed_at.is_none() && self.state.ended_notified.is_some() {
            self.resumed_at = Some(now);
        }
        if self.state.forget_removed_sites(source) {
            self.save_at = Some(now);
        }
        self.count_failing_time(now);
        self.follow_own_line(source, now);
        self.abandon_outdated_message(source, now);
        if self.delivery != Delivery::Idle {
            return;
        }
        self.follow_fleet(source, manager, now);
        let mut news = self.find_news(source, now);
        if self.continue_grouping(source, &news, now) {
            self.hold_back(&mut news, now);
        } else {
            self.waiting_since = None;
        }
        self.report(news, source, manager, now, new_id);
    }

    fn abandon_outdated_message(&mut self, source: &impl AlertSource, now: Wall) {
        // An incident about the manager's own line would page just when that line has returned.
        let replaceable = self.state.in_flight.as_ref().filter(|message| {
            !self.rule.tracks_messages()
                || (self.rule.has_incidents() && reports_own_outage(message))
        });
        self.is_overtaken =
            replaceable.is_some_and(|message| self.is_no_longer_true(source, message, now));
        if self.is_outdated(now) {
            if self.is_unsent {
                self.state.in_flight = None;
                self.state.incidents_in_flight.clear();
            } else {
                self.state.give_up(&self.rule);
            }
            self.delivery = Delivery::Idle;
            self.is_overtaken = false;
            self.save_at = Some(now);
            // The changes of the old message have waited already.
            self.waiting_since = Some(now.before(self.rule.group_wait));
            self.paused_until = None;
        }
    }

    /// Adapts the saved state to the current fleet and rule.
    fn follow_fleet(&mut self, source: &impl AlertSource, manager: &Name, now: Wall) {
        if self.state.ended_notified.is_none() {
            // This receiver is new. Mark all outages that have already ended as reported, so that
            // it is notified only of those that end from now on.
            self.state.ended_notified = Some(source.last_outage_no());
            self.save_at = Some(now);
        }
        self.state.sync_opened(&self.rule, manager);
        if self.state.apply_renames(&self.part, source.catalogue()) {
            self.save_at = Some(now);
        }
        self.state.drop_obsolete_entries(&self.rule, manager, now);
    }

    /// Compares the current state with what the receiver has been told, and reviews its incidents.
    fn find_news(&mut self, source: &impl AlertSource, now: Wall) -> News {
        let mut incidents = std::mem::take(&mut self.state.incidents);
        let finished_outages = self.unreported_outages(source);
        let mut differences = self.differences(source, &finished_outages, now);
        let other_agents = coverage::other_agents();
        let spots = self.blind_spots(source, &other_agents);
        let visibility = |target: &Name| self.visibility(source, target);
        let group_wait = self.rule.group_wait;
        let title = |target: &Name| source.title_of(target);
        let observer =
            Observer { spots: &spots, sight: &visibility, title: &title, group_wait, now };
        let review = coverage::review(&mut incidents, &observer);
        let mut texts = HashMap::new();
        for (change, text) in self.coverage_changes(&review, &observer) {
            texts.insert(change.subject.clone(), text);
            differences.push(change);
        }
        let renewals = self.renewals(&differences, now);
        let renewed = renewals.iter().map(|change| change.subject.clone()).collect();
        differences.extend(renewals);
        self.apply_review(incidents, &review, now);

        let last_outage_no = Some(source.last_outage_no());
        News { differences, finished_outages, last_outage_no, texts, renewed, review }
    }

    /// Removes from `news` what has to wait for the next message. A watchdog ("manager is alive")
    /// message never waits, because the receiver would raise an alarm if it didn't arrive.
    fn hold_back(&self, news: &mut News, now: Wall) {
        let is_quiet = self.quiet_until(now).is_some() && self.paused_until <= Some(now);
        news.differences.retain(|change| {
            change.on == EventKind::Alive || (is_quiet && self.ignores_quiet_hours(change))
        });
        news.finished_outages.clear();
        news.last_outage_no = self.state.ended_notified;
    }

    /// Puts the part of `news` that the receiver wants into a message, and marks the rest as handled.
    fn report(
        &mut self,
        news: News,
        source: &impl AlertSource,
        manager: &Name,
        now: Wall,
        new_id: impl FnOnce() -> String,
    ) {
        let News { differences, finished_outages, last_outage_no, texts, renewed, review } = news;
        let (mut events, unwanted) =
            self.pick_events(source, differences, &texts, finished_outages, now);
        for event in &mut events {
            if renewed.contains(&event.subject) {
                event.text = self.state.last_summary(event);
            }
            if let Subject::Coverage(agent) = &event.subject {
                let has_resumed = review.agents.get(agent).is_some_and(AgentReview::has_news);
                event.closure = (event.is_recovery() && !has_resumed).then_some(Closure::Unwatched);
            }
            event.is_reminder = self.is_reminder(event, &review)
                && !self.ruling(source, &event.subject).has_developed();
            if let Some(reminder) = event.describe_reminder(now) {
                event.text += &format!("; {reminder}");
            }
        }
        for change in &unwanted {
            self.state.skip(&self.rule, change, now);
            if let Some(since) = self.ruling(source, &change.subject).remaining_warning(change) {
                self.state.keep_warning(change.subject.clone(), since, now);
            }
            self.save_at = Some(now);
        }
        if !events.is_empty() {
            let warnings = events.iter().filter_map(|event| {
                let since = self.ruling(source, &event.subject).remaining_warning(event)?;
                Some((event.subject.clone(), since))
            });
            self.state.warnings_in_flight = warnings.collect();
            let message = Notification {
                id: new_id(),
                at: now,
                alert: self.rule.name.clone(),
                manager: manager.clone(),
                test: false,
                events,
                listed_max: None,
                saved_subject: None,
            };
            // A message that bypasses the `group_wait` period doesn't restart it.
            let grouping_since = self.waiting_since;
            self.pace_loss(source, &message);
            self.begin_delivery(message, last_outage_no, &review);
            self.waiting_since = grouping_since.or(self.waiting_since);
        } else if self.state.ended_notified != last_outage_no {
            // None of the finished outages needs a notification, so mark them all as handled.
            self.state.ended_notified = last_outage_no;
            self.save_at = Some(now);
        }
    }

    /// Returns whether `change` repeats a known problem to people. Alertmanager sends its own
    /// reminders, and only needs its alerts renewed.
    fn is_reminder(&self, change: &Change, review: &Review) -> bool {
        let has_news = match &change.subject {
            Subject::Coverage(agent) => review.agents.get(agent).is_some_and(AgentReview::has_news),
            _ => change.is.differs_from(change.was),
        };
        !has_news
            && !change.is_recovery()
            && self.rule.format() != Some(&PayloadFormat::Alertmanager)
    }

    /// Records whether the manager's own line is down. Its return ends the wait for a retry, unless
    /// the receiver has asked for that.
    fn follow_own_line(&mut self, source: &impl AlertSource, now: Wall) {
        let is_offline = source.is_offline(&BUILT_IN.parse().expect("a valid name"));
        let has_returned = std::mem::replace(&mut self.is_offline, is_offline) && !is_offline;
        if has_returned
            && self.state.not_before.is_none()
            && !self.is_rejecting
            && let Delivery::Waiting { until } = &mut self.delivery
        {
            *until = now;
        }
    }

    /// Updates the receiver with the open `incidents` and the result of checking them, `review`. An
    /// incident is a reported problem that prevents an agent from checking its targets.
    ///
    /// The incidents are stored immediately, without waiting for a message to be delivered. The
    /// time of the next incident alert is recorded too. If `review` opened a new incident, the rest
    /// of the `group_wait` delay is skipped.
    fn apply_review(&mut self, incidents: Vec<Incident>, review: &Review, now: Wall) {
        self.state.incidents = incidents;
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

    /// Returns whether messages may wait to be combined. Services with incidents group events themselves.
    fn combines_messages(&self) -> bool {
        !self.rule.group_wait.is_zero() && !self.rule.has_incidents()
    }

    /// Starts the delivery of `message`, which is first saved to disk and then sent.
    fn begin_delivery(
        &mut self,
        mut message: Notification,
        last_outage_no: Option<u64>,
        review: &Review,
    ) {
        if self.rule.has_incidents() {
            self.state.label_events(&mut message, &self.routing);
        }
        let now = message.at;
        self.save_at = Some(now);
        // Start the next `group_wait` period now, so that it overlaps with this delivery.
        self.waiting_since = Some(now);
        // Warnings must not delay urgent news.
        let groups_bursts = self.combines_messages() && message.urgency() != Urgency::Warning;
        if message.events.len() >= self.events_max() {
            // The changes that did not fit have waited already, so only the rate limit delays them.
            self.waiting_since = Some(now.before(self.rule.group_wait));
            self.paused_until = Some(now.after(FULL_MESSAGE_WAIT));
        } else if groups_bursts && message.events.len() >= BURST_MIN {
            self.paused_until = Some(now.after(BURST_WAIT));
        }
        self.state.incidents_in_flight = self.state.incidents_after(&message.events, review);
        self.state.ended_in_flight = last_outage_no;
        self.state.in_flight = Some(message);
        self.delivery = Delivery::Waiting { until: now };
        self.is_unsent = true;
        self.noticed_at = None;
    }

    /// Records when the new outages of targets in `news` were noticed. If nothing else is urgent,
    /// returns the earliest of those times.
    fn notice_outages(
        &mut self,
        source: &impl AlertSource,
        news: &News,
        now: Wall,
    ) -> Option<Wall> {
        let mut noticed_at = BTreeMap::new();
        let mut is_urgent_anyway = false;
        for change in news.differences.iter().filter(|change| self.wakes(source, change)) {
            if change.is.condition == Condition::Down && change.was.condition != Condition::Down {
                let at = match &self.noticed_at {
                    Some(known) => known.get(&change.subject).copied(),
                    None => self.waiting_since,
                };
                noticed_at.insert(change.subject.clone(), at.unwrap_or(now));
            } else {
                is_urgent_anyway = true;
            }
        }
        let earliest = self.noticed_at.insert(noticed_at).values().min().copied();
        earliest.filter(|_| !is_urgent_anyway)
    }

    /// Returns whether to hold back the next message until the `group_wait` delay and any quiet
    /// hours have passed, and starts that delay if necessary. Watchdog (`alive`) messages are never delayed.
    fn continue_grouping(&mut self, source: &impl AlertSource, news: &News, now: Wall) -> bool {
        let noticed_at = self.notice_outages(source, news, now);
        let has_non_watchdog_events = !news.finished_outages.is_empty()
            || news.differences.iter().any(|change| change.on != EventKind::Alive);
        if self.rule.on == [EventKind::Alive] || !has_non_watchdog_events {
            return false;
        }
        let since = *self.waiting_since.get_or_insert(now);
        // Lesser news must not cut an outage's own wait short, or a blink would wake people. The limit
        // keeps one blink after another from holding back that news.
        let start =
            noticed_at.map_or(since, |at| at.clamp(since, since.after(self.rule.group_wait)));
        self.due_at = start.after(self.rule.group_wait);
        // A site's problem is noticed long after it began, so count its wait from the beginning. Do
        // the same for an outage from before a restart, or repeated restarts would hold it back.
        let restarted_at = self.resumed_at.filter(|at| since < at.after(self.rule.group_wait));
        for Change { subject, was, is, .. } in &news.differences {
            let is_late = if subject.is_site() {
                is_site_problem(is.condition)
            } else {
                matches!(is.condition, Condition::Down | Condition::Partly)
                    && restarted_at.is_some_and(|at| is.since < at)
            };
            let was_warning =
                self.state.notified.get(subject).is_some_and(|known| known.is_lowered);
            let is_outage = is.condition.is_site_outage() || !subject.is_site();
            if is_late && (was.is_fine() || (was_warning && is_outage)) {
                let outlasted_at = is.since.after(self.rule.group_wait);
                let wait = if is.condition == Condition::Away {
                    delays::AWAY_WAIT
                } else {
                    delays::LATE_WAIT
                };
                self.due_at = self.due_at.min(outlasted_at.max(since.after(wait)));
            }
        }
        for until in self.paused_until.into_iter().chain(self.quiet_until(now)) {
            self.due_at = self.due_at.max(until);
        }
        now < self.due_at
    }

    /// Returns when the receiver will stop collecting changes into one message (the `group_wait`
    /// period). Returns `None` if it isn't collecting any, or if a message is in flight.
    pub fn waits_until(&self) -> Option<Wall> {
        let is_grouping = self.waiting_since.is_some() && self.delivery == Delivery::Idle;
        is_grouping.then_some(self.due_at)
    }

    /// Returns when the next reminder or the next "target can't be checked" alert is due, whichever
    /// comes first. Assumes that nothing changes until then.
    pub fn reminds_at(&self) -> Option<Wall> {
        let oldest = self.state.notified.values().map(|known| known.at).min();
        let reminder = oldest.zip(self.rule.reminder()).map(|(at, repeat)| at.after(repeat));
        reminder.into_iter().chain(self.incident_at).min()
    }

    /// Shifts all stored times after a step of the manager's clock.
    pub(super) fn follow_clock_step(&mut self, step: ClockStep) {
        self.shift(step);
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
        let is_watchdog = |message: &mut Notification| {
            message.events.iter().all(|event| event.on == EventKind::Alive)
        };
        if self.state.in_flight.take_if(is_watchdog).is_some() {
            self.delivery = Delivery::Idle;
        }
    }

    /// Returns when the next save or delivery attempt is due.
    pub fn next_at(&self, now: Wall) -> Option<Wall> {
        self.save_at.into_iter().chain(self.next_attempt_at(now)).min()
    }

    /// Returns when the message in flight should be sent, or `None` if none is waiting for that.
    fn next_attempt_at(&self, now: Wall) -> Option<Wall> {
        match self.delivery {
            Delivery::Waiting { until } if self.disabled.is_none() && !self.is_outdated(now) => {
                Some(until)
            }
            _ => None,
        }
    }

    /// Starts a delivery attempt and returns its message, if one is due. The caller must report the
    /// result with [`Receiver::record_attempt`].
    pub fn begin_attempt(&mut self, now: Wall) -> Option<Notification> {
        if self.next_attempt_at(now)? > now {
            return None;
        }
        self.delivery = Delivery::Sending;
        self.is_unsent = false;
        self.state.in_flight.clone()
    }

    /// Returns whether the message in flight must be abandoned instead of being sent, because it is
    /// overtaken or too old, or because the quiet hours have begun.
    fn is_outdated(&self, now: Wall) -> bool {
        let Delivery::Waiting { until } = self.delivery else { return false };
        let Some(message) = self.state.in_flight.as_ref().filter(|_| until <= now) else {
            return false;
        };
        let is_held = self.quiet_until(now).is_some()
            && !message.events.iter().all(|event| self.ignores_quiet_hours(event));
        let age = Duration::from_millis(message.at.0.abs_diff(now.0));
        is_held || self.is_overtaken || age >= MESSAGE_LIFETIME
    }
}

fn reports_own_outage(message: &Notification) -> bool {
    message.events.iter().any(|event| {
        event.is.condition == Condition::UplinkDown && event.subject.name().names_built_in()
    })
}

#[cfg(test)]
mod tests;
