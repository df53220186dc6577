//! Receivers of alerts as the fleet file has them, and the messages that they get.
//!
//! Only types and their text. The manager decides when to send a message, and sends it.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;
use std::time::Duration;

use crate::base::json::object_fields;
use crate::base::keyword::{expected, words};
use crate::base::units::{HostPort, HttpUrl};
use crate::model::maintenance::Pattern;
use crate::model::{FailureKind, Name, Wall};

mod condition;
mod message;

pub use condition::{Condition, Fact};

/// The placeholders of a webhook's template, without `{{` and `}}`. Those about an event are of the
/// message's first one.
pub const PLACEHOLDERS: [&str; 13] = [
    "id", "alert", "manager", "subject", "text", "count", "kind", "target", "state", "was", "why",
    "since", "json",
];

const ALERTMANAGER_REPEAT: Duration = Duration::from_secs(300);
const PAGERDUTY_EVENTS_MAX: usize = 20;

words! {
    /// Kinds of events that a receiver can choose, in the order in which they are written.
    pub enum On {
        /// A target is down, or flapping.
        Down = "down",
        Up = "up",
        Slow = "slow",
        /// A certificate ends soon, can't be used, or is good again.
        Certificate = "certificate",
        /// An agent is away, has a problem, or works again.
        Agent = "agent",
        /// A target is up, but not from all places.
        Partly = "partly",
        /// The manager works, or an agent can't find it.
        Alive = "alive",
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Way {
    /// A program and its arguments, never through a shell.
    Run(Vec<String>),
    Webhook {
        url: HttpUrl,
        body: Form,
    },
    /// The same with the URL in a file of its own, as written in the fleet file.
    WebhookFile {
        file: String,
        body: Form,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Form {
    /// The message as it is written: see [`Notification`].
    #[default]
    Json,
    /// For Slack and compatible services (Mattermost, Rocket.Chat).
    Slack,
    /// For ntfy: the topic is the last part of the URL's path.
    Ntfy,
    Discord,
    /// For the Workflows app of Microsoft Teams.
    Teams,
    Telegram,
    PagerDuty,
    Alertmanager,
    /// A text with `{{placeholders}}`: the message's values are put in their place.
    Template(String),
}

static FORMS: [(&str, Form); 8] = [
    ("json", Form::Json),
    ("slack", Form::Slack),
    ("ntfy", Form::Ntfy),
    ("discord", Form::Discord),
    ("teams", Form::Teams),
    ("telegram", Form::Telegram),
    ("pagerduty", Form::PagerDuty),
    ("alertmanager", Form::Alertmanager),
];

const TEAMS_HOSTS: [&str; 2] = [".logic.azure.com", ".environment.api.powerplatform.com"];

impl Form {
    /// What the service behind a URL understands, if its host's name tells.
    pub fn of(url: &HttpUrl) -> Form {
        let host = url.address.host.to_string();
        if TEAMS_HOSTS.iter().any(|end| host.ends_with(end)) {
            return Form::Teams;
        }
        let form = FORMS.iter().find(|(word, _)| host.contains(word));
        form.map(|(_, form)| form.clone()).unwrap_or_default()
    }

    /// Checks that a URL has what the service wants. Errors: what is missing, and a right URL.
    pub fn check(&self, url: &HttpUrl) -> Result<(), String> {
        let (parts, right) = match self {
            Form::Telegram => (
                ["/sendMessage", "chat_id="],
                "https://api.telegram.org/bot<token>/sendMessage?chat_id=<id>",
            ),
            Form::PagerDuty => (
                ["/v2/enqueue", "routing_key="],
                "https://events.pagerduty.com/v2/enqueue?routing_key=<key>",
            ),
            Form::Alertmanager => (["/api/v2/alerts", ""], "http://localhost:9093/api/v2/alerts"),
            _ => return Ok(()),
        };
        match parts.iter().find(|part| !url.target.contains(**part)) {
            Some(part) => Err(format!("{part} is missing: expected a URL such as {right}")),
            None => Ok(()),
        }
    }
}

impl FromStr for Form {
    type Err = String;

    /// The word of a ready form, or a template, which is known by its first placeholder.
    fn from_str(text: &str) -> Result<Form, String> {
        if let Some((_, form)) = FORMS.iter().find(|(word, _)| *word == text) {
            return Ok(form.clone());
        }
        if text.contains("{{") {
            return check_template(text).map(|()| Form::Template(text.to_string()));
        }
        let words = FORMS.each_ref().map(|(word, _)| *word);
        Err(format!("{}, or a text with {{{{placeholders}}}}", expected(&words)))
    }
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ready = FORMS.iter().find(|(_, form)| form == self).map(|(word, _)| *word);
        let template = if let Form::Template(text) = self { text } else { "" };
        f.write_str(ready.unwrap_or(template))
    }
}

/// Checks that each `{{` of a template begins one of the [`PLACEHOLDERS`] and is closed. A `}}`
/// elsewhere is text. Errors: what is wrong with the first one that is not.
fn check_template(template: &str) -> Result<(), String> {
    for part in template.split("{{").skip(1) {
        let (name, _) = part.split_once("}}").ok_or("expected }} after {{")?;
        if !PLACEHOLDERS.contains(&name) {
            return Err(format!("expected placeholders among {}", PLACEHOLDERS.join(", ")));
        }
    }
    Ok(())
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertRule {
    pub comment: Option<String>,
    pub name: Name,
    /// Each at most once, in order; never empty.
    pub on: Vec<On>,
    /// Only events of these targets. Events of agents are not filtered.
    pub targets: Vec<Pattern>,
    pub way: Way,
    pub timeout: Duration,
    /// How often to send a reminder while it lasts.
    pub repeat: Option<Duration>,
    /// Events within this time after the first one share a message.
    pub group_wait: Duration,
}

impl AlertRule {
    /// What its webhook gets; `None` if it is a program.
    pub fn form(&self) -> Option<&Form> {
        match &self.way {
            Way::Run(_) => None,
            Way::Webhook { body, .. } | Way::WebhookFile { body, .. } => Some(body),
        }
    }

    /// How often to repeat what lasts. Alertmanager keeps alerts only in memory, and wants them again
    /// and again ("Alerts API"). People see them once.
    pub fn reminder(&self) -> Option<Duration> {
        let is_alertmanager = self.form() == Some(&Form::Alertmanager);
        if is_alertmanager { Some(ALERTMANAGER_REPEAT) } else { self.repeat }
    }

    /// Whether it opens incidents that only the end of the problem closes.
    pub fn has_incidents(&self) -> bool {
        matches!(self.form(), Some(Form::PagerDuty | Form::Alertmanager))
    }

    /// For how long to repeat that a problem is over. Alertmanager forgets alerts when it starts, but not whom it has
    /// notified.
    pub fn ends_repeated_for(&self) -> Duration {
        let is_alertmanager = self.form() == Some(&Form::Alertmanager);
        if is_alertmanager { ALERTMANAGER_REPEAT * 3 } else { Duration::ZERO }
    }

    /// Most problems in one message. PagerDuty gets each in a request of its own, and a delivery that
    /// fails begins anew.
    pub fn events_max(&self) -> usize {
        if self.form() == Some(&Form::PagerDuty) { PAGERDUTY_EVENTS_MAX } else { usize::MAX }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    Target(Name),
    Certificate(Name),
    Agent(Name),
    /// Whether a target that is up is so from all places.
    Places(Name),
    Manager(Name),
    /// Whether a receiver of alerts takes any.
    Receiver(Name),
    /// Whether an agent can check the targets that no other agent can.
    Coverage(Name),
}

impl Subject {
    pub fn name(&self) -> &Name {
        match self {
            Subject::Target(name)
            | Subject::Certificate(name)
            | Subject::Agent(name)
            | Subject::Places(name)
            | Subject::Manager(name)
            | Subject::Receiver(name)
            | Subject::Coverage(name) => name,
        }
    }

    pub fn renamed(self, called: impl Fn(&Name) -> Name) -> Subject {
        match self {
            Subject::Target(name) => Subject::Target(called(&name)),
            Subject::Certificate(name) => Subject::Certificate(called(&name)),
            Subject::Places(name) => Subject::Places(called(&name)),
            of => of,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentView {
    pub name: Name,
    /// `up`, `down`, `unknown`, …
    pub state: String,
    pub why: Option<FailureKind>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub on: On,
    pub subject: Subject,
    /// What people were notified of before. In a reminder it is the same.
    pub was: Fact,
    pub is: Fact,
    /// How much of the earlier condition was not measured, or is excluded from reports.
    pub uncounted_ms: u64,
}

object_fields!(Change: on, subject, was, is, uncounted_ms or 0);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertEvent {
    pub change: Change,
    pub address: Option<HostPort>,
    pub why: Option<FailureKind>,
    /// The event in one line. It may contain text from outside: escape it.
    pub text: String,
    /// Each agent's view; empty for events of agents.
    pub agents: Vec<AgentView>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notification {
    /// The same for every attempt to deliver it.
    pub id: String,
    pub at: Wall,
    pub alert: Name,
    pub manager: Name,
    pub test: bool,
    /// At least one, most important first; outages that are over come last.
    pub events: Vec<AlertEvent>,
}

impl Deref for AlertEvent {
    type Target = Change;

    fn deref(&self) -> &Change {
        &self.change
    }
}

impl Change {
    pub fn new(subject: Subject, was: Fact, is: Fact) -> Change {
        Change { on: is.condition.on(&subject), subject, was, is, uncounted_ms: 0 }
    }

    /// An outage that is over, and of which people were not notified.
    pub fn outage(target: Name, from: Wall, until: Wall) -> Change {
        let (subject, was, is) =
            (Subject::Target(target), Condition::Down.since(from), Condition::Fine.since(until));
        Change { on: On::Down, subject, was, is, uncounted_ms: 0 }
    }

    /// How long the earlier condition lasted, if that was a problem and is over.
    pub fn lasted(&self) -> Option<Duration> {
        let (was, is) = (self.was, self.is);
        let is_over = !matches!(was.condition, Condition::Fine | Condition::Gone)
            && is.condition != was.condition;
        is_over.then(|| self.counted())
    }

    /// Returns the time between the two conditions, as a report counts it.
    pub(crate) fn counted(&self) -> Duration {
        let elapsed = self.is.since.since(self.was.since);
        elapsed.saturating_sub(Duration::from_millis(self.uncounted_ms))
    }

    /// Whether it is an outage that is over, and not the state now.
    pub fn is_past(&self) -> bool {
        self.on == On::Down && self.is_well()
    }

    pub fn began(&self) -> Wall {
        match self.lasted() {
            Some(_) => self.was.since.min(self.is.since),
            None => self.is.since,
        }
    }

    /// Whether the problem is over, or its subject is not in the fleet file any more.
    pub fn is_well(&self) -> bool {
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
            assert_eq!(word.parse::<Form>().unwrap().to_string(), word);
        }
        assert!(On::ALL.is_sorted());
        assert_eq!(format!("{:>5}", On::Up), "   up");
    }
}
