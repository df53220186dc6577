//! Alert receivers as configured in the fleet file, and the notifications that are sent to them.
//!
//! This module holds only the types and their serialization. The manager decides when to send.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;
use std::time::Duration;

use crate::base::json::{Field, Value, object, object_fields};
use crate::base::keyword::{expected_one_of, words};
use crate::base::secret::{Environment, HeaderTemplate};
use crate::base::units::HttpUrl;
use crate::model::maintenance::{Pattern, Span};
use crate::model::symptom::Symptom;
use crate::model::wording::{Closure, FailedPart, Problem, Remark};
use crate::model::{FailureKind, Name, TargetAddress, Wall};

mod condition;
mod endpoint;
mod mail;
mod message;
mod quiet;
mod service;
mod subject_line;

pub use condition::Urgency;
pub use condition::{Condition, TimedCondition};
pub use endpoint::{Endpoint, ProxyUrl, ServerUrl, UrlTemplate};
pub use mail::{MailSettings, Mailbox, RECIPIENTS_MAX, SmtpUrl, is_atom_char};
pub use quiet::QuietHours;

/// The placeholder names that a webhook template may use. Those that describe an event refer to the
/// first event in the message.
pub const PLACEHOLDERS: [&str; 14] = [
    "id", "alert", "manager", "subject", "text", "count", "kind", "target", "state", "was", "why",
    "since", "url", "json",
];

/// The `state` of an event that closes an incident because its target was paused.
const PAUSED: &str = "paused";

/// The name in a [`Subject::Coverage`] for agents that the receiver may not see.
pub const OTHER_AGENTS: &str = "others";
/// The name in a [`Subject::Coverage`] for targets that no agent probes.
pub const NO_AGENT: &str = "none";

const ALERTMANAGER_REPEAT: Duration = Duration::from_mins(5);
const PAGERDUTY_EVENTS_MAX: usize = 20;

words! {
    /// The kinds of event that a receiver can subscribe to. The order of the variants is their
    /// order in a saved fleet file.
    pub enum EventKind {
        /// A target is down, or flapping.
        Down = "down",
        Up = "up",
        Slow = "slow",
        /// A certificate expires soon, is invalid, or is valid again.
        Certificate = "certificate",
        /// An agent or its line has a problem, or has recovered.
        Agent = "agent",
        /// A target is up overall, but can't be reached from some locations.
        Partly = "partly",
        /// A watchdog message. The manager sends one periodically to show that it is running, and
        /// an agent sends one if its manager is unreachable.
        Alive = "alive",
    }
}

/// How a receiver's messages are delivered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeliveryMethod {
    /// A program and its arguments, run without a shell.
    Run(Vec<String>),
    Webhook {
        url: UrlTemplate<HttpUrl>,
        body: PayloadFormat,
    },
    /// A webhook whose URL is kept in a separate file. `file` is the path as configured.
    WebhookFile {
        file: String,
        body: PayloadFormat,
    },
    Mail(Box<MailSettings>),
}

/// The format of a webhook's payload.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum PayloadFormat {
    /// The JSON form of [`Notification`].
    #[default]
    Json,
    /// For Slack and compatible services (Mattermost, Rocket.Chat).
    Slack,
    /// For the ntfy push notification service. The last segment of the URL's path names the ntfy
    /// topic.
    Ntfy,
    Discord,
    /// For the Workflows app of Microsoft Teams.
    Teams,
    Telegram,
    PagerDuty,
    Alertmanager,
    Gotify,
    Pushover,
    /// A template whose `{{placeholders}}` are replaced with values from the message.
    Template(String),
}

static FORMS: [(&str, PayloadFormat); 10] = [
    ("json", PayloadFormat::Json),
    ("slack", PayloadFormat::Slack),
    ("ntfy", PayloadFormat::Ntfy),
    ("discord", PayloadFormat::Discord),
    ("teams", PayloadFormat::Teams),
    ("telegram", PayloadFormat::Telegram),
    ("pagerduty", PayloadFormat::PagerDuty),
    ("alertmanager", PayloadFormat::Alertmanager),
    ("gotify", PayloadFormat::Gotify),
    ("pushover", PayloadFormat::Pushover),
];

const OLDER_TEAMS_DOMAIN: &str = ".logic.azure.com";

impl PayloadFormat {
    /// Guesses the format from the URL's host name, falling back to JSON.
    pub fn detect(url: &HttpUrl) -> PayloadFormat {
        if let Some(format) = PayloadFormat::of_service(url) {
            return format;
        }
        let host = url.address.host.to_string();
        if host.ends_with(OLDER_TEAMS_DOMAIN) {
            return PayloadFormat::Teams;
        }
        match FORMS.iter().find(|(word, _)| host.contains(word)) {
            // Other hosts with these words in their names are bridges, which take JSON.
            None | Some((_, PayloadFormat::Gotify | PayloadFormat::Pushover)) => {
                PayloadFormat::Json
            }
            Some((_, format)) => format.clone(),
        }
    }

    /// Checks that `url` has the path and parameters that the service requires. The error names the
    /// missing part and gives an example.
    pub fn check(&self, url: &HttpUrl) -> Result<(), String> {
        let (required_parts, example) = match self {
            PayloadFormat::Telegram => (
                ["/sendMessage", "chat_id="],
                "https://api.telegram.org/bot<token>/sendMessage?chat_id=<id>",
            ),
            PayloadFormat::PagerDuty => (
                ["/v2/enqueue", "routing_key="],
                "https://events.pagerduty.com/v2/enqueue?routing_key=<key>",
            ),
            PayloadFormat::Alertmanager => {
                (["/api/v2/alerts", ""], "http://localhost:9093/api/v2/alerts")
            }
            _ => return Ok(()),
        };
        match required_parts.iter().find(|part| !url.target.contains(**part)) {
            Some(part) => Err(format!("{part} is missing: expected a URL such as {example}")),
            None => Ok(()),
        }
    }
}

impl FromStr for PayloadFormat {
    type Err = String;

    /// Parses the name of a built-in format. Text that contains a placeholder is a template.
    fn from_str(text: &str) -> Result<PayloadFormat, String> {
        if let Some(format) = PayloadFormat::named(&text.to_ascii_lowercase()) {
            return Ok(format);
        }
        if text.contains("{{") {
            return check_template(text).map(|()| PayloadFormat::Template(text.to_string()));
        }
        let words = PayloadFormat::names();
        Err(format!("{}, or a text with {{{{placeholders}}}}", expected_one_of(&words)))
    }
}

impl fmt::Display for PayloadFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name().or(self.template()).unwrap_or_default())
    }
}

/// Checks that each `{{` in a template starts one of the [`PLACEHOLDERS`] and is closed. An
/// unmatched `}}` is literal text.
fn check_template(template: &str) -> Result<(), String> {
    for part in template.split("{{").skip(1) {
        let (name, _) = part.split_once("}}").ok_or("expected }} after {{")?;
        if !PLACEHOLDERS.contains(&name) {
            return Err(format!("expected placeholders among {}", PLACEHOLDERS.join(", ")));
        }
    }
    Ok(())
}

/// The configuration of one alert receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertRule {
    pub comment: Option<String>,
    pub name: Name,
    /// The kinds of event that the receiver subscribes to. The list is sorted, has no duplicates
    /// and is never empty.
    pub on: Vec<EventKind>,
    /// Whether the fleet file has `on`, even if with the default value.
    pub is_on_given: bool,
    /// The targets that this receiver is notified about.
    pub targets: Vec<Pattern>,
    pub method: DeliveryMethod,
    /// Whether the fleet file has no `body`, so that a webhook's URL decides the format.
    pub infers_format: bool,
    /// Additional headers for a webhook's requests.
    pub headers: Vec<HeaderTemplate>,
    pub proxy: Option<UrlTemplate<ProxyUrl>>,
    pub timeout: Duration,
    /// How often to send a reminder while a problem persists.
    pub repeat: Option<Duration>,
    /// How long to delay a notification, so that further events can be included in the same
    /// message.
    pub group_wait: Duration,
    /// The daily period, in the fleet's zone, in which all messages except `alive` are held back.
    pub quiet: Option<QuietHours>,
}

/// The value of `on` for a receiver that doesn't set it.
pub const DEFAULT_EVENTS: [EventKind; 5] =
    [EventKind::Down, EventKind::Up, EventKind::Slow, EventKind::Certificate, EventKind::Agent];

impl AlertRule {
    /// Returns whether the receiver has no `on` of its own. It then also gets those `partly` events in
    /// which a site has lost a target.
    pub fn has_default_events(&self) -> bool {
        !self.is_on_given && self.on == DEFAULT_EVENTS
    }

    /// Checks that every environment variable in the rule is set and has a valid value.
    pub fn check_environment(&self, environment: Environment<'_>) -> Result<(), String> {
        match &self.method {
            DeliveryMethod::Webhook { url, .. } => {
                let endpoint = url.resolve(environment)?;
                self.format_for(&endpoint.url)
                    .check(&endpoint.url)
                    .map_err(|reason| url.describe_invalid(reason))?;
            }
            DeliveryMethod::Mail(mail) => {
                mail.resolve(environment)?;
            }
            DeliveryMethod::Run(_) | DeliveryMethod::WebhookFile { .. } => {}
        }
        for header in &self.headers {
            header.expand(environment)?;
        }
        if let Some(proxy) = &self.proxy {
            proxy.resolve(environment)?;
        }
        Ok(())
    }

    /// Returns a warning if a webhook's URL or headers have a placeholder, which is sent as it is.
    pub fn placeholder_warning(&self) -> Option<String> {
        let is_in_url = matches!(&self.method, DeliveryMethod::Webhook { url, .. } if url.source().contains("{{"));
        let is_in_header = self.headers.iter().any(|header| header.value.source().contains("{{"));
        let key = if is_in_url { "webhook" } else { is_in_header.then_some("headers")? };
        let remedy = "placeholders are only replaced in \"body\"";
        Some(format!("alert {}: {{{{…}}}} in \"{key}\" is sent literally; {remedy}", self.name))
    }

    /// Returns the webhook's payload format, or `None` if the receiver is not a webhook.
    pub fn format(&self) -> Option<&PayloadFormat> {
        match &self.method {
            DeliveryMethod::Run(_) | DeliveryMethod::Mail(_) => None,
            DeliveryMethod::Webhook { body, .. } | DeliveryMethod::WebhookFile { body, .. } => {
                Some(body)
            }
        }
    }

    /// Returns the format in which to post to `url`. Without a `body`, that is the format of the URL's
    /// service, if the URL has what that needs.
    pub fn format_for(&self, url: &HttpUrl) -> PayloadFormat {
        if !self.infers_format {
            return self.format().cloned().unwrap_or_default();
        }
        PayloadFormat::of_service(url)
            .filter(|format| format.check(url).is_ok())
            .unwrap_or_default()
    }

    /// Returns the interval at which the alert for an ongoing problem is resent, or `None` if it is
    /// sent only once.
    ///
    /// Alerts to Alertmanager are always resent, because it keeps them only in memory and expects
    /// clients to repeat them (see its "Alerts API" documentation). It deduplicates them, so users
    /// see each alert once.
    pub fn reminder(&self) -> Option<Duration> {
        let is_alertmanager = self.format() == Some(&PayloadFormat::Alertmanager);
        if is_alertmanager { Some(ALERTMANAGER_REPEAT) } else { self.repeat }
    }

    /// Returns whether the service opens incidents that stay open until a recovery is sent.
    pub fn has_incidents(&self) -> bool {
        matches!(self.format(), Some(PayloadFormat::PagerDuty | PayloadFormat::Alertmanager))
    }

    /// Returns whether the receiver may keep track of messages by their IDs and order, so that one
    /// that is no longer true must still be delivered as it is.
    pub fn tracks_messages(&self) -> bool {
        self.has_incidents() || self.format() == Some(&PayloadFormat::Json)
    }

    /// Returns how long to keep resending a recovery message.
    ///
    /// Only Alertmanager needs this. When it restarts, it forgets its alerts but remembers whom it
    /// has notified. If the recovery were sent only once, those people might never be told about
    /// it.
    pub fn ends_repeated_for(&self) -> Duration {
        let is_alertmanager = self.format() == Some(&PayloadFormat::Alertmanager);
        if is_alertmanager { ALERTMANAGER_REPEAT * 3 } else { Duration::ZERO }
    }

    /// Returns the maximum number of events per message. Only PagerDuty has a limit, because it
    /// needs one request per event, and a retry repeats all of the requests.
    pub fn events_max(&self) -> usize {
        if self.format() == Some(&PayloadFormat::PagerDuty) {
            PAGERDUTY_EVENTS_MAX
        } else {
            usize::MAX
        }
    }
}

/// The target, agent or other entity that an alert event is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subject {
    Target(Name),
    Certificate(Name),
    Agent(Name),
    /// The reachability of a target from all locations. Its events report partial outages, in which
    /// the target is up overall but down for some agents.
    Locations(Name),
    Manager(Name),
    /// An alert receiver. Events for this subject report whether the receiver is accepting
    /// messages.
    Receiver(Name),
    /// An export of probe results. Its events report whether a missing environment variable has
    /// disabled it.
    Export(Name),
    /// Whether an agent is able to check its targets. Events for this subject concern only the
    /// targets for which no other agent has results.
    Coverage(Name),
    /// The line of an agent's site. Its events report whether it is degraded.
    Line(Name),
    /// The backup line of an agent's site. Its events report whether it is in use.
    Backup(Name),
    /// The fleet file of the named manager. It is [`Condition::Trouble`] while it is rejected.
    FleetFile(Name),
}

impl Subject {
    pub fn name(&self) -> &Name {
        match self {
            Subject::Target(name)
            | Subject::Certificate(name)
            | Subject::Agent(name)
            | Subject::Locations(name)
            | Subject::Manager(name)
            | Subject::Receiver(name)
            | Subject::Export(name)
            | Subject::Coverage(name)
            | Subject::Line(name)
            | Subject::Backup(name)
            | Subject::FleetFile(name) => name,
        }
    }

    /// Returns the name, or words for people if that is only a placeholder.
    pub fn plain_name(&self) -> &str {
        match (self, self.name().as_str()) {
            (Subject::Coverage(_), OTHER_AGENTS) => "another agent",
            (Subject::Coverage(_), NO_AGENT) => "the manager",
            (_, name) => name,
        }
    }

    /// Returns whether this is one of the subjects of a site: its agent, line or backup line.
    pub fn is_site(&self) -> bool {
        matches!(self, Subject::Agent(_) | Subject::Line(_) | Subject::Backup(_))
    }

    /// Returns whether the subject's name is that of a target.
    pub fn names_target(&self) -> bool {
        matches!(self, Subject::Target(_) | Subject::Certificate(_) | Subject::Locations(_))
    }

    /// Returns whether the subject's name is that of an agent.
    pub fn names_agent(&self) -> bool {
        self.is_site() || matches!(self, Subject::Coverage(_))
    }

    /// Applies `rename` to the subject's name if the subject refers to a target. Other subjects are
    /// returned unchanged.
    pub fn renamed(self, rename: impl Fn(&Name) -> Name) -> Subject {
        match self {
            Subject::Target(name) => Subject::Target(rename(&name)),
            Subject::Certificate(name) => Subject::Certificate(rename(&name)),
            Subject::Locations(name) => Subject::Locations(rename(&name)),
            other => other,
        }
    }
}

/// The state of a target as one agent sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentView {
    pub name: Name,
    /// The name of the state, such as `up`, `down` or `unknown`.
    pub state: String,
    pub why: Option<FailureKind>,
}

/// A change in the condition of a target, agent or other entity that alerts report on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub on: EventKind,
    pub subject: Subject,
    /// The condition that was last reported. In a reminder, it is the same as the current one.
    pub was: TimedCondition,
    pub is: TimedCondition,
    /// The milliseconds that don't count when a message says how long a problem lasted: time
    /// without measurements, and maintenance that is excluded from uptime.
    pub uncounted_ms: u64,
}

impl Field for Change {
    fn read(value: &Value<'_>) -> Result<Change, String> {
        let mut change = Change {
            on: value.field("on")?,
            subject: value.field("subject")?,
            was: value.field("was")?,
            is: value.field("is")?,
            uncounted_ms: value.field_or_default("uncounted_ms")?,
        };
        for timed in [&mut change.was, &mut change.is] {
            timed.condition = timed.condition.for_subject(&change.subject);
        }
        Ok(change)
    }

    fn write(&self, out: &mut String) {
        object(out, |o| {
            o.field("on", &self.on)
                .field("subject", &self.subject)
                .field("was", &self.was)
                .field("is", &self.is)
                .field("uncounted_ms", &(self.uncounted_ms > 0).then_some(self.uncounted_ms));
        });
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertEvent {
    pub change: Change,
    pub address: Option<TargetAddress>,
    pub why: Option<FailureKind>,
    /// A one-line description: the news, and then any details, each after a semicolon. It can contain
    /// untrusted text, and must be escaped for display.
    pub text: String,
    /// Each agent's view of the target. Empty if the event is about an agent.
    pub agents: Vec<AgentView>,
    /// The title of the event's target or site, if it has one. It must be escaped for display.
    pub title: Option<String>,
    /// What the reader calls the sites at which the event's target is, or from which it can't be reached.
    pub sites: Vec<String>,
    /// The group of the event's target, which a subject line names in place of many targets.
    pub group: Option<EventGroup>,
    /// Why the event closes an alert without a recovery, unless its subject was removed.
    pub closure: Option<Closure>,
    /// Whether the event is urgent or a warning, if its condition suggests otherwise.
    pub urgent: Option<bool>,
    /// What is wrong, if the condition can have several causes.
    pub problem: Option<Problem>,
    /// What had failed, if the event ends an outage of a site.
    pub cause: Option<FailedPart>,
    /// What qualifies good news. It is saved as part of the [subject line](Notification::saved_subject).
    pub remark: Option<Remark>,
    /// What is or was wrong with a degraded line.
    pub symptoms: Vec<Symptom>,
    /// Whether the event only repeats a problem that the receiver knows.
    pub is_reminder: bool,
    /// The page of the event's target or site, if the fleet has a `page.url`.
    pub url: Option<String>,
    /// The identity of the event's incident, if the receiver [has incidents](AlertRule::has_incidents).
    pub labels: Option<Labels>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventGroup {
    /// The group's title or name. It must be escaped for display.
    pub title: String,
    /// The number of its targets.
    pub size: usize,
}

/// What identifies an incident at PagerDuty or Alertmanager. It is fixed when the incident opens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Labels {
    pub manager: Name,
    /// The name of the [`Subject`].
    pub name: Name,
    pub group: Option<Name>,
    pub tags: Vec<Name>,
    /// Tells the incident from an earlier one of another target that had the same name.
    pub serial: Option<u64>,
    /// Whether a lesser problem has turned into an outage, which has a second incident.
    pub escalated: bool,
    /// Whether the first incident was opened with the label of a warning.
    pub warning: bool,
}

object_fields!(Labels: manager, name, group, tags, serial, escalated or false, warning or false);

impl Labels {
    /// Returns labels with nothing but the names.
    pub fn plain(subject: &Subject, manager: &Name) -> Labels {
        let name = subject.name().clone();
        let manager = manager.clone();
        Labels {
            manager,
            name,
            group: None,
            tags: Vec::new(),
            serial: None,
            escalated: false,
            warning: false,
        }
    }
}

/// One message to one receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notification {
    /// Identifies the message, and stays the same across retries.
    pub id: String,
    pub at: Wall,
    pub alert: Name,
    pub manager: Name,
    pub test: bool,
    /// The events to report, most important first. Outages that have already ended come last. Never
    /// empty.
    pub events: Vec<AlertEvent>,
    /// If set, the maximum number of events listed in the message's text and JSON. Any further
    /// events are only counted.
    pub listed_max: Option<usize>,
    /// The subject line of a message that was read from JSON, if its events alone would give another.
    /// A retry after a restart or an upgrade therefore has the same one.
    pub saved_subject: Option<String>,
}

impl AlertEvent {
    /// Creates an event that has no details besides its description.
    pub fn new(change: Change, text: String) -> AlertEvent {
        AlertEvent {
            change,
            address: None,
            why: None,
            text,
            agents: Vec::new(),
            title: None,
            sites: Vec::new(),
            group: None,
            closure: None,
            urgent: None,
            problem: None,
            cause: None,
            remark: None,
            symptoms: Vec::new(),
            is_reminder: false,
            url: None,
            labels: None,
        }
    }

    /// Returns the name of the new state, as users see it.
    pub fn state_name(&self) -> &'static str {
        match self.closure {
            Some(Closure::Paused) => PAUSED,
            _ => self.is.condition.display_name(&self.subject),
        }
    }

    pub fn urgency(&self) -> Urgency {
        match self.urgent {
            Some(true) => Urgency::Urgent,
            Some(false) => Urgency::Warning,
            None => self.is.condition.urgency(),
        }
    }

    pub fn set_urgency(&mut self, urgency: Urgency) {
        // Scripts rely on `"urgent": false` to tell these two from an outage.
        let is_ambiguous = matches!(self.is.condition, Condition::Trouble | Condition::Flapping);
        self.urgent =
            (is_ambiguous || urgency != self.is.condition.urgency()).then_some(urgency.wakes());
    }
}

impl Deref for AlertEvent {
    type Target = Change;

    fn deref(&self) -> &Change {
        &self.change
    }
}

impl Change {
    pub fn new(subject: Subject, was: TimedCondition, is: TimedCondition) -> Change {
        Change { on: is.condition.event_kind(&subject), subject, was, is, uncounted_ms: 0 }
    }

    /// Creates the event for an outage that ended before it could be reported.
    pub fn outage(target: Name, from: Wall, until: Wall) -> Change {
        let subject = Subject::Target(target);
        let was = Condition::Down.since(from);
        let is = Condition::Fine.since(until);
        Change { on: EventKind::Down, subject, was, is, uncounted_ms: 0 }
    }

    /// Creates the event for a problem of a site that ended before it could be reported. Unless
    /// it is the line's, `Down` marks it as such, because a site never has that condition otherwise.
    pub fn past_period(subject: Subject, span: Span) -> Change {
        let was = Condition::Down.for_subject(&subject).since(span.from);
        Change::new(subject, was, Condition::Fine.since(span.until))
    }

    /// Returns the period for which the previous condition lasted.
    pub fn previous_span(&self) -> Span {
        Span { from: self.was.since, until: self.is.since }
    }

    /// If this change ends a problem, returns how long the problem lasted.
    pub fn lasted(&self) -> Option<Duration> {
        let previous = self.was.condition;
        if matches!(previous, Condition::Fine | Condition::Gone) || previous == self.is.condition {
            return None;
        }
        Some(self.counted())
    }

    /// Returns how long the previous condition lasted, minus any time that was not measured or is
    /// excluded from reports.
    pub fn counted(&self) -> Duration {
        let elapsed = self.is.since.since(self.was.since);
        elapsed.saturating_sub(Duration::from_millis(self.uncounted_ms))
    }

    /// Returns whether this event reports an outage that is already over, rather than the current
    /// state.
    pub fn is_past(&self) -> bool {
        let is_past_period = match self.was.condition {
            Condition::DegradedEarlier | Condition::BackupEarlier => true,
            Condition::Down => matches!(self.subject, Subject::Agent(_) | Subject::Locations(_)),
            _ => false,
        };
        (self.on == EventKind::Down || is_past_period) && self.is_recovery()
    }

    pub fn began(&self) -> Wall {
        match self.lasted() {
            Some(_) => self.was.since.min(self.is.since),
            None => self.is.since,
        }
    }

    /// Returns whether this event's subject, such as a target or agent, has recovered or was
    /// removed from the fleet file.
    pub fn is_recovery(&self) -> bool {
        matches!(self.is.condition, Condition::Fine | Condition::Gone | Condition::Alive)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_accept_only_known_placeholders() {
        for good in ["", "no {placeholder}", "}}", "{{text}}}}", "{\"a\":{\"b\":\"{{why}}\"}}"] {
            assert_eq!(check_template(good), Ok(()), "{good}");
        }
        for name in PLACEHOLDERS {
            assert_eq!(check_template(&format!("a {{{{{name}}}}} b")), Ok(()));
        }
        for bad in ["{{", "{{text}", "{{text}} {{why", "{{{text}}}", "{{sate}}", "{{TEXT}}", "{{}}"]
        {
            assert!(check_template(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn forms_and_event_kinds_are_written_as_words() {
        for word in FORMS.iter().map(|(word, _)| *word).chain(["{{text}}"]) {
            assert_eq!(word.parse::<PayloadFormat>().unwrap().to_string(), word);
        }
        assert!(EventKind::ALL.is_sorted());
        assert_eq!(format!("{:>5}", EventKind::Up), "   up");
    }
}
