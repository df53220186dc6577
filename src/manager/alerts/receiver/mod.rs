//! One receiver of alerts: what it was notified of, and the message in flight.
//!
//! Pure. A message is the difference between the current state and what the receiver was notified
//! of last. While one is in flight, no other is made. If it can't be delivered for too long, a new
//! message with the state of then takes its place. As the old one may have arrived all the same, the
//! new one repeats what is still true, and reports the end of what is over. Outages that came and
//! went unnoticed are listed in the next message.
//! Always: whatever was not delivered is kept until it is.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::coverage::{self, AgentReview, Incident, Observer, Review};
use crate::base::json::object_fields;
use crate::base::units::age_text;
use crate::manager::board::{BlindSpot, Facts, Sight};
use crate::manager::evaluate::blindness::Blindness;
use crate::model::alert::{
    AlertEvent, AlertRule, Change, Condition, Fact, Notification, On, Subject, Way,
};
use crate::model::config::{Edits, Part};
use crate::model::{Name, Wall};
use crate::net::http::{Failed, Retry};

const TRIED_FOR: Duration = Duration::from_secs(300);
/// Shortest and longest pause between tries. It is as long as they have failed so far.
const RETRY_MIN: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(300);
/// After a message of so many changes, the next one waits for the rest of them.
const BURST_MIN: usize = 10;
const GATHERED_FOR: Duration = Duration::from_secs(80);
const SAVE_AGAIN: Duration = Duration::from_secs(5);
/// Of so many targets it is kept what a receiver heard last.
const LATEST_MAX: usize = 200;

/// What a receiver was notified of, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Notified {
    pub condition: Condition,
    pub since: Wall,
    pub at: Wall,
    /// Set if a message said that it is so, or that it is better, and may not have arrived.
    unsure: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReceiverState {
    /// The problems that it was notified of.
    pub notified: BTreeMap<Subject, Notified>,
    pub in_flight: Option<Notification>,
    /// Up to which number it was notified of outages that are over, and up to which it will be when
    /// the message in flight has arrived.
    pub ended_notified: Option<u64>,
    pub ended_in_flight: Option<u64>,
    pub delivered: u64,
    pub delivered_at: Option<Wall>,
    pub failing: Option<(Wall, String)>,
    /// Until when the service wants no other message.
    pub not_before: Option<Wall>,
    /// Targets are called as they were then.
    pub named_at: Option<Wall>,
    /// What the latest messages that arrived said of targets, oldest first.
    pub latest: Option<Vec<(Name, Notified)>>,
    /// The unchecked targets that it knows of, and those that it will know of when the message in
    /// flight has arrived.
    pub(crate) incidents: Option<Vec<Incident>>,
    pub(crate) incidents_in_flight: Option<Vec<Incident>>,
}

object_fields!(Notified: condition, since, at, unsure or false);

impl Notified {
    fn of(Fact { condition, since }: Fact, at: Wall) -> Notified {
        Notified { condition, since, at, unsure: false }
    }

    fn fact(self) -> Fact {
        self.condition.since(self.since)
    }

    /// Whether it was notified that the problem is over. That is kept only where it is repeated.
    fn is_over(&self) -> bool {
        matches!(self.condition, Condition::Fine | Condition::Gone)
    }
}

object_fields!(ReceiverState: notified, in_flight, ended_notified, ended_in_flight, delivered, delivered_at, failing, not_before, named_at, latest, incidents, incidents_in_flight);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Receiver {
    pub rule: AlertRule,
    /// What its `targets` mean in the fleet.
    part: Part,
    pub kept: ReceiverState,
    /// Since when changes wait for others, to share a message.
    waiting_since: Option<Wall>,
    /// Until when they wait.
    due_at: Wall,
    /// When the last message of many changes was made.
    burst_at: Wall,
    /// When to try the message in flight next; never, while it is being tried.
    try_at: Wall,
    /// It refuses for good, until its URL is another one.
    is_gone: bool,
    save_at: Option<Wall>,
    /// When a target that can't be checked will be worth a message.
    incident_at: Option<Wall>,
}

impl Receiver {
    pub fn new(rule: AlertRule, part: Part, kept: ReceiverState) -> Receiver {
        let try_at = kept.not_before.unwrap_or_default();
        Receiver { rule, part, kept, try_at, ..Receiver::default() }
    }

    /// Follows the fleet file. Another service has not asked for any pause, nor refused anything. A file may have
    /// another URL by now.
    pub fn set_rule(&mut self, rule: &AlertRule, part: Part) {
        let may_be_other = self.rule.way != rule.way || matches!(rule.way, Way::WebhookFile { .. });
        let has_waited = self.kept.not_before.is_some() || self.is_gone;
        if may_be_other && has_waited {
            (self.kept.not_before, self.is_gone, self.try_at) = (None, false, Wall(0));
        }
        (self.rule, self.part) = (rule.clone(), part);
    }

    /// Whether it takes messages, and why not. If it may take them again, that is not known.
    pub fn fact(&self) -> (Option<Fact>, String) {
        let works = Condition::Fine.since(self.kept.delivered_at.unwrap_or_default());
        self.kept.failing.clone().map_or((Some(works), String::new()), |(since, why)| {
            (self.is_gone.then_some(Condition::Trouble.since(since)), why)
        })
    }

    /// Compares the current state with what it was notified of. Makes a message of what differs, and of outages that
    /// came and went, once these have waited `group_wait` for others.
    pub fn observe(
        &mut self,
        facts: &impl Facts,
        manager: &Name,
        now: Wall,
        fresh_id: impl FnOnce() -> String,
    ) {
        if self.is_outdated(now) {
            self.give_up(now);
        }
        if self.kept.in_flight.is_some() {
            return;
        }
        self.rename(facts.edits());
        self.forget(manager, now);
        let ended = self.ended(facts);
        let mut differences = self.differences(facts, &ended, now);
        let other_agents = coverage::other_agents();
        let spots = self.blind_spots(facts, &other_agents);
        let mut incidents = self.kept.incidents.take().unwrap_or_default();
        let sight = |target: &Name| self.sight(facts, target);
        let group_wait = self.rule.group_wait;
        let observer = Observer { spots: &spots, sight: &sight, group_wait, now };
        let review = coverage::review(&mut incidents, &observer);
        let mut texts = BTreeMap::new();
        for (change, text) in self.coverage_changes(&review, &observer) {
            texts.insert(change.subject.clone(), text);
            differences.push(change);
        }
        self.keep_review(incidents, &review, now);
        if self.still_gathers(&differences, &ended, now) {
            return;
        }
        self.waiting_since = None;
        let events = self.pick_events(facts, differences, &texts, ended, now);
        let last_ended = Some(facts.last_ended());
        if !events.is_empty() {
            self.kept.ended_in_flight = last_ended;
            self.kept.incidents_in_flight = self.incidents_after(&events, &review);
            let (id, alert, manager) = (fresh_id(), self.rule.name.clone(), manager.clone());
            self.begin(Notification { id, at: now, alert, manager, test: false, events });
        } else if self.kept.ended_notified != last_ended {
            // No outage up to this number has to be listed.
            (self.kept.ended_notified, self.save_at) = (last_ended, Some(now));
        }
    }

    /// Returns the blind spots of its targets that no other message to it explains.
    fn blind_spots<'f>(&self, facts: &'f impl Facts, other_agents: &'f Name) -> Vec<BlindSpot<'f>> {
        if !self.wants(On::Agent) {
            return Vec::new();
        }
        let mut spots = facts.blind_spots();
        spots.retain_mut(|spot| {
            let knows_agent = self.part.has_agent(spot.agent);
            if !knows_agent {
                spot.agent = other_agents;
            }
            let is_explained = match spot.cause {
                Blindness::NoQuorum => {
                    self.known(&Subject::Target(spot.target.clone())) == Condition::Down
                }
                _ => knows_agent && spot.is_explained,
            };
            self.part.has_target(spot.target) && !is_explained
        });
        spots
    }

    fn sight(&self, facts: &impl Facts, target: &Name) -> Sight {
        let is_wanted = self.wants(On::Agent) && self.part.has_target(target);
        if is_wanted { facts.sight(target) } else { Sight::Removed }
    }

    /// Returns what to report about each agent's unchecked targets, with the text for it.
    fn coverage_changes(&self, review: &Review, observer: &Observer<'_>) -> Vec<(Change, String)> {
        let mut agents: BTreeSet<&Name> = review.agents.keys().collect();
        for subject in self.kept.notified.keys() {
            if let Subject::Coverage(agent) = subject {
                agents.insert(agent);
            }
        }
        let nothing_open = AgentReview::default();
        let mut changes = Vec::new();
        for agent in agents {
            let review = review.agents.get(agent).unwrap_or(&nothing_open);
            let Some(is) = review.fact(observer) else { continue };
            let subject = Subject::Coverage(agent.clone());
            let known = self.surely_known(&subject, is, observer.now);
            if review.has_news() || self.is_news(known, is, observer.now) {
                changes
                    .push((Change::new(subject, known.fact(), is), review.text(agent, observer)));
            }
        }
        changes
    }

    /// Stores the outcome of a review that doesn't depend on a message being delivered.
    fn keep_review(&mut self, incidents: Vec<Incident>, review: &Review, now: Wall) {
        self.kept.incidents = Some(incidents).filter(|incidents| !incidents.is_empty());
        self.incident_at = review.next_at;
        if review.has_edited {
            self.save_at = Some(now);
        }
        if review.agents.values().any(AgentReview::has_opened) {
            // A new incident has already waited for `group_wait`.
            let waited_since = now.before(self.rule.group_wait);
            self.waiting_since = Some(self.waiting_since.unwrap_or(now).min(waited_since));
        }
    }

    /// Returns the incidents that are open once a message with these events has arrived.
    fn incidents_after(&self, events: &[AlertEvent], review: &Review) -> Option<Vec<Incident>> {
        let mut incidents = self.kept.incidents.clone().unwrap_or_default();
        for event in events {
            if let Subject::Coverage(agent) = &event.subject {
                incidents.retain(|incident| incident.agent != *agent);
                let open = review.agents.get(agent).into_iter().flat_map(AgentReview::open);
                incidents.extend(open.cloned());
            }
        }
        Some(incidents).filter(|incidents| !incidents.is_empty())
    }

    /// Puts a message in flight, to be saved and then sent.
    fn begin(&mut self, message: Notification) {
        let now = message.at;
        if message.events.len() >= BURST_MIN {
            self.burst_at = now;
        }
        (self.try_at, self.save_at) = (now, Some(now));
        // What changes until it has arrived waits from now on.
        self.waiting_since = Some(now);
        self.kept.in_flight = Some(message);
    }

    /// Forgets problems that are over, once their ends need not be repeated, and the manager's former name.
    fn forget(&mut self, manager: &Name, now: Wall) {
        let repeated_for = self.rule.ends_repeated_for();
        let is_other = |of: &Subject| matches!(of, Subject::Manager(name) if name != manager);
        self.kept.notified.retain(|subject, it| {
            (!it.is_over() || now.since(it.since) < repeated_for) && !is_other(subject)
        });
    }

    /// Has changes wait for others, to share a message. Returns whether they still do. Only that the manager is alive
    /// is told at once.
    fn still_gathers(&mut self, differences: &[Change], ended: &[AlertEvent], now: Wall) -> bool {
        let is_other = |change: &Change| change.on != On::Alive;
        let has_others = !ended.is_empty() || differences.iter().any(is_other);
        if self.rule.on == [On::Alive] || !has_others {
            return false;
        }
        let since = *self.waiting_since.get_or_insert(now);
        // Services with incidents sort changes by themselves.
        let minds_bursts = !self.rule.group_wait.is_zero() && !self.rule.has_incidents();
        let burst_ends = if minds_bursts { self.burst_at.after(GATHERED_FOR) } else { Wall(0) };
        self.due_at = since.after(self.rule.group_wait).max(burst_ends);
        now < self.due_at
    }

    /// Calls targets as they are called now. An incident ends under the name that it began with.
    fn rename(&mut self, edits: &Edits) {
        let then = self.kept.named_at.replace(edits.latest).unwrap_or_default();
        if then >= edits.latest {
            return;
        }
        let called = |name: &Name| edits.names.now(name, then).clone();
        for (target, _) in self.kept.latest.iter_mut().flatten() {
            (*target, self.save_at) = (called(target), Some(Wall(0)));
        }
        for incident in self.kept.incidents.iter_mut().flatten() {
            incident.targets = incident.targets.iter().map(called).collect();
            self.save_at = Some(Wall(0));
        }
        if !self.rule.has_incidents() {
            let all = std::mem::take(&mut self.kept.notified).into_iter();
            self.kept.notified = all.map(|(of, said)| (of.renamed(called), said)).collect();
        }
    }

    /// Outages that are over, and came after those of which it was notified. Short ones count only if it knows of
    /// them. A new receiver begins with the next one.
    fn ended(&self, facts: &impl Facts) -> Vec<AlertEvent> {
        let mut ended = facts.ended(self.kept.ended_notified.unwrap_or(facts.last_ended()));
        ended.retain(|outage| {
            let is_long = outage.lasted() >= Some(self.rule.group_wait);
            let is_it = |it: &Notified| {
                let span = outage.was.since..outage.is.since;
                it.condition == Condition::Down && span.contains(&it.since)
            };
            let is_known = self.kept.notified.get(&outage.subject).is_some_and(is_it);
            (is_long || is_known) && self.wants(On::Down) && self.concerns(&outage.subject)
        });
        ended
    }

    /// The changes for a message, the most important first, then the outages that are over. Changes
    /// that it does not ask for count as notified. `texts` words the changes that the board can't.
    fn pick_events(
        &mut self,
        facts: &impl Facts,
        mut differences: Vec<Change>,
        texts: &BTreeMap<Subject, String>,
        mut ended: Vec<AlertEvent>,
        now: Wall,
    ) -> Vec<AlertEvent> {
        // Reminders come after what is new.
        differences.sort_by_key(|change| {
            (change.was.condition == change.is.condition, change.is.condition)
        });
        let closes = |change: &Change| self.rule.has_incidents() && change.is_well();
        let (mut wanted, others): (Vec<Change>, Vec<Change>) =
            differences.into_iter().partition(|change| self.wants(change.on) || closes(change));
        // The next message has the others.
        wanted.truncate(self.rule.events_max());
        let mut events: Vec<AlertEvent> = wanted.into_iter().map(|of| facts.event(of)).collect();
        let all = ended.clone();
        ended.retain(|outage| self.has_missed(outage, &all, &events));
        events.extend(ended);
        for event in &mut events {
            if let Some(text) = texts.get(&event.subject) {
                event.text.clone_from(text);
            }
            event.agents.retain(|view| self.part.has_agent(&view.name));
            let is_target = |name: &Name| name != event.subject.name() && facts.has_target(name);
            event.text = self.part.cut(&event.text, is_target);
        }
        for change in others {
            self.set_notified(&change.subject, Notified::of(change.is, now));
        }
        events
    }

    /// Whether an outage that is over has to be listed beside these events. `ended` are all of them.
    fn has_missed(&self, outage: &AlertEvent, ended: &[AlertEvent], events: &[AlertEvent]) -> bool {
        let is_same = |event: &&AlertEvent| event.subject == outage.subject;
        match events.iter().find(is_same) {
            // That event may say itself that this outage is over.
            Some(event) => {
                event.was.condition != outage.was.condition || outage.began() < event.began()
            }
            // If it knows of the last one, it is notified of the end as of any other.
            None => self.kept.notified.get(&outage.subject).is_none_or(|known| {
                let last = ended.iter().rfind(is_same).unwrap_or(outage);
                let is_known = known.condition == Condition::Down && !known.unsure;
                !is_known || known.at < last.began()
            }),
        }
    }

    /// Until when it waits for other changes; `None` while a message is in flight.
    pub fn waits_until(&self) -> Option<Wall> {
        self.waiting_since.filter(|_| self.kept.in_flight.is_none()).map(|_| self.due_at)
    }

    /// When it gets the next reminder, or hears of an unchecked target, if nothing changes.
    pub fn reminds_at(&self) -> Option<Wall> {
        let oldest = self.kept.notified.values().map(|known| known.at).min();
        let reminder = oldest.zip(self.rule.reminder()).map(|(at, repeat)| at.after(repeat));
        reminder.into_iter().chain(self.incident_at).min()
    }

    /// Moves all times by as much as the manager's clock was set.
    pub fn move_times(&mut self, by_ms: i64) {
        let known = self.kept.notified.values_mut();
        let known = known.flat_map(|known| [&mut known.since, &mut known.at]);
        let times = [&mut self.waiting_since, &mut self.save_at, &mut self.kept.not_before];
        let own = [&mut self.try_at, &mut self.burst_at];
        let incidents = [&mut self.kept.incidents, &mut self.kept.incidents_in_flight];
        let incidents = incidents.into_iter().flatten().flatten();
        let incidents = incidents.flat_map(|of| [&mut of.since, &mut of.notified_at]);
        let all = known.chain(times.into_iter().flatten()).chain(own).chain(incidents);
        all.for_each(|at| *at = at.moved(by_ms));
        self.save_at.get_or_insert(Wall(0));
    }

    /// What has to be written to disk now, before the message is delivered.
    pub fn to_save(&mut self, now: Wall) -> Option<ReceiverState> {
        self.save_at.take_if(|at| *at <= now).map(|_| self.kept.clone())
    }

    /// The write has failed. Messages are sent all the same: better twice than never. But a manager that
    /// can't write does not say that it is alive.
    pub fn not_saved(&mut self, now: Wall) {
        self.save_at.get_or_insert(now.after(SAVE_AGAIN));
        self.kept.in_flight.take_if(|message| message.events.iter().all(|e| e.on == On::Alive));
    }

    /// When there is something to save or to send, if nothing else happens.
    pub fn next_at(&self, now: Wall) -> Option<Wall> {
        let try_at = self.kept.in_flight.as_ref().map(|_| self.try_at);
        try_at.filter(|_| !self.is_outdated(now)).into_iter().chain(self.save_at).min()
    }

    pub fn due(&mut self, now: Wall) -> Option<Notification> {
        let is_due = self.try_at <= now && !self.is_outdated(now);
        let message = self.kept.in_flight.clone().filter(|_| is_due)?;
        self.try_at = Wall(u64::MAX);
        Some(message)
    }

    /// Takes the result of a try. Returns a line for the log, if there is something new to say.
    pub fn tried(&mut self, result: Result<(), Failed>, now: Wall) -> Option<String> {
        self.save_at = Some(now);
        let (name, failing) = (self.rule.name.clone(), self.kept.failing.take());
        self.kept.not_before = None;
        let Err(Failed { error, next }) = result else {
            (self.kept.delivered, self.kept.delivered_at) = (self.kept.delivered + 1, Some(now));
            self.note_latest(now);
            self.arrived();
            let lasted = failing.map(|(since, _)| age_text(now.since(since)));
            return lasted.map(|lasted| format!("alert {name}: delivered after {lasted}"));
        };
        let since = failing.as_ref().map_or(now, |(since, _)| *since);
        let text = match next {
            Retry::Again(pause) => {
                self.try_at = now.after(now.since(since).clamp(RETRY_MIN, RETRY_MAX).max(pause));
                self.kept.not_before = Some(self.try_at).filter(|_| !pause.is_zero());
                error.to_string()
            }
            // Nobody was notified, but the same message would not change that.
            Retry::Less | Retry::SomethingElse => {
                self.arrived();
                format!("{error}: it refuses this message for good")
            }
            // The message stays in flight, but `due` has set its next try to never.
            Retry::Nothing => {
                self.is_gone = true;
                format!("{error}: it refuses everything for good, and needs another URL")
            }
        };
        let is_news = failing.is_none() || !matches!(next, Retry::Again(_));
        let told = is_news.then(|| format!("alert {name}: {text}"));
        self.kept.failing = Some((since, text));
        told
    }

    fn note_latest(&mut self, now: Wall) {
        let latest = self.kept.latest.get_or_insert_default();
        // The present comes first in a message, and counts.
        for event in self.kept.in_flight.iter().flat_map(|message| message.events.iter().rev()) {
            if let Subject::Target(target) = &event.subject {
                latest.retain(|(known, _)| known != target);
                latest.push((target.clone(), Notified::of(event.is, now)));
                latest.drain(..latest.len().saturating_sub(LATEST_MAX));
            }
        }
    }

    /// What it heard of a target last; `None` if that is not kept.
    pub fn latest_of(&self, target: &Name) -> Option<&Notified> {
        let latest = self.kept.latest.iter().flatten().rfind(|(known, _)| known == target);
        latest.map(|(_, said)| said).or(self.kept.notified.get(&Subject::Target(target.clone())))
    }

    fn arrived(&mut self) {
        let Some(message) = self.kept.in_flight.take() else {
            return;
        };
        self.kept.ended_notified = self.kept.ended_in_flight;
        self.kept.incidents = self.kept.incidents_in_flight.take();
        self.said(&message).iter().for_each(|(subject, said)| self.set_notified(subject, *said));
    }

    /// Whether to give up the message in flight, as it may no longer be true.
    fn is_outdated(&self, now: Wall) -> bool {
        let age_ms = self.kept.in_flight.as_ref().map_or(0, |message| message.at.0.abs_diff(now.0));
        self.try_at <= now && Duration::from_millis(age_ms) >= TRIED_FOR
    }

    /// Gives up the message in flight. It may or may not have arrived, so the receiver may believe the worse of what
    /// that says and what it knew.
    fn give_up(&mut self, now: Wall) {
        let message = self.kept.in_flight.take();
        for (subject, said) in message.map_or(Vec::new(), |message| self.said(&message)) {
            if said.condition != self.known(&subject) {
                let known = self.kept.notified.get(&subject).copied();
                let worse = known.filter(|known| known.condition < said.condition).unwrap_or(said);
                self.kept.notified.insert(subject, Notified { unsure: true, ..worse });
            }
        }
        self.save_at = Some(now);
    }

    /// What a message says of each subject's condition. It may only list outages that are over: if a
    /// subject was known to be down, that is over, too.
    fn said(&self, message: &Notification) -> Vec<(Subject, Notified)> {
        let mut said = BTreeMap::new();
        let (past, present): (Vec<&AlertEvent>, Vec<&AlertEvent>) =
            message.events.iter().partition(|event| event.is_past());
        // No outage that is over closes an incident: only its end does.
        let has_incidents = self.rule.has_incidents();
        let is_down = |past: &&AlertEvent| self.known(&past.subject) == Condition::Down;
        let past = past.into_iter().filter(|past| !has_incidents && is_down(past));
        for event in past.chain(present) {
            said.insert(event.subject.clone(), Notified::of(event.is, message.at));
        }
        said.into_iter().collect()
    }

    /// The condition that it was notified of last.
    fn known(&self, subject: &Subject) -> Condition {
        self.kept.notified.get(subject).map_or(Condition::Fine, |known| known.condition)
    }

    /// Notes that it was notified of this, or need not be.
    fn set_notified(&mut self, subject: &Subject, said: Notified) {
        self.save_at = Some(said.at);
        let known = self.kept.notified.remove(subject).filter(Notified::is_over);
        if !said.is_over() {
            self.kept.notified.insert(subject.clone(), said);
        } else if !self.rule.ends_repeated_for().is_zero() {
            let since = known.map_or(said.at, |known| known.since);
            self.kept.notified.insert(subject.clone(), Notified { since, ..said });
        }
    }

    fn wants(&self, on: On) -> bool {
        self.rule.on.contains(&on)
    }

    /// Whether it wants to be notified of this.
    pub fn concerns(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Certificate(_) if !self.wants(On::Certificate) => false,
            Subject::Places(_) if !self.wants(On::Partly) => false,
            Subject::Target(name) | Subject::Certificate(name) | Subject::Places(name) => {
                self.part.has_target(name)
            }
            Subject::Agent(name) => self.wants(On::Agent) && self.part.has_agent(name),
            Subject::Receiver(_) => self.wants(On::Agent) && self.part == Part::default(),
            Subject::Coverage(_) => self.wants(On::Agent),
            Subject::Manager(_) => self.wants(On::Alive),
        }
    }

    /// What to report of all that fails, or did by the last message. `ended` are outages of which it was not notified.
    fn differences(&self, facts: &impl Facts, ended: &[AlertEvent], now: Wall) -> Vec<Change> {
        let mut subjects: BTreeSet<Subject> = facts.failing().into_iter().collect();
        // Whoever takes no messages either is not told of another receiver.
        let fails = self.kept.failing.is_some();
        subjects.retain(|of| self.concerns(of) && !(fails && matches!(of, Subject::Receiver(_))));
        subjects.extend(self.kept.notified.keys().cloned());
        // These differ from receiver to receiver: see `coverage_changes`.
        subjects.retain(|subject| !matches!(subject, Subject::Coverage(_)));
        let difference = |subject: Subject| {
            let last = ended.iter().rfind(|outage| outage.subject == subject);
            self.difference(facts, last, subject, now)
        };
        subjects.into_iter().filter_map(difference).collect()
    }

    /// What to report of a subject, if anything. `ended` is its last outage that is over: its `was` says since when
    /// the subject was down, its `is` since when it was up again.
    fn difference(
        &self,
        facts: &impl Facts,
        ended: Option<&AlertEvent>,
        subject: Subject,
        now: Wall,
    ) -> Option<Change> {
        let is = self.wanted_fact(facts, &subject)?;
        let known = self.surely_known(&subject, is, now);
        // If it knows of an outage, that may be over, and others after it. This is the last of them.
        let knows_outage = known.condition == Condition::Down;
        let over = ended.filter(|outage| knows_outage && outage.is.since > known.since);
        let (was, is) = match over {
            // It may have failed again since, but too briefly to count: the end is that of this outage.
            Some(outage) if is.is_fine() => (outage.was, outage.is),
            // It knows that this is down, but not that it was up in between.
            Some(outage) if is.condition == Condition::Down => (outage.is, is),
            Some(outage) => (outage.was, is),
            None if self.is_news(known, is, now) => (known.fact(), is),
            None => return None,
        };
        Some(Change::new(subject, was, is))
    }

    /// What it was notified of. If the message that a subject `is` so may have been lost, it knows of no problem.
    fn surely_known(&self, subject: &Subject, is: Fact, now: Wall) -> Notified {
        let known = self.kept.notified.get(subject).copied();
        let known = known.filter(|known| !(known.unsure && known.condition == is.condition));
        known.unwrap_or(Notified::of(Condition::Fine.since(is.since), now))
    }

    /// Whether a condition is worth a message: it is another one, a certificate's end is nearer, or a reminder is due.
    fn is_news(&self, known: Notified, is: Fact, now: Wall) -> bool {
        // Whoever knows of no problem need not hear that its subject is gone.
        if known.fact().is_fine() && is.condition == Condition::Gone {
            return false;
        }
        let reminds = self.rule.reminder().is_some_and(|repeat| now.since(known.at) >= repeat);
        is.differs_from(known.fact()) || reminds
    }

    /// A condition as this receiver sees it, if it is known: slow targets are up if it does not want to know of them. A
    /// flapping one may count as down while it answers. Nobody is notified of an outage then, nor that one is over.
    fn wanted_fact(&self, facts: &impl Facts, subject: &Subject) -> Option<Fact> {
        let is = facts.fact(subject)?;
        let condition = match is.condition {
            _ if !self.concerns(subject) => Condition::Gone,
            Condition::Slow if !self.wants(On::Slow) => Condition::Fine,
            Condition::Down if !facts.answers(subject) => Condition::Down,
            Condition::Down if self.known(subject) == Condition::Down => return None,
            Condition::Down => Condition::Flapping,
            other => other,
        };
        Some(condition.since(is.since))
    }
}

#[cfg(test)]
mod tests;
