//! Renders a notification as text and as a line of JSON.
//!
//! The JSON line is both sent to receivers and saved until it is delivered, so it must survive a
//! round trip. Control characters and bidirectional overrides are escaped: in text by
//! [`text::escape`], and in JSON as `\u` sequences.

use std::time::Duration;

use super::{AgentView, AlertEvent, Change, Condition, EventKind, Notification, Subject};
use crate::base::json::{Field, Value, object, object_fields};
use crate::base::text;
use crate::model::{Name, Wall, millis};

/// Maximum number of names listed per state in a subject line.
const NAMES_MAX: usize = 5;

impl Subject {
    /// Returns the JSON key that holds the name of the target, agent or other entity that an event
    /// is about.
    pub fn key(&self) -> &'static str {
        let found = KINDS.iter().find(|(_, construct)| construct(self.name().clone()) == *self);
        found.map_or("", |(key, _)| *key)
    }
}

type Constructor = fn(Name) -> Subject;
const KINDS: [(&str, Constructor); 8] = [
    ("target", Subject::Target),
    ("certificate", Subject::Certificate),
    ("places", Subject::Locations),
    ("manager", Subject::Manager),
    ("receiver", Subject::Receiver),
    ("export", Subject::Export),
    // Try `coverage` before `agent`, because a `coverage` event has both keys.
    ("coverage", Subject::Coverage),
    ("agent", Subject::Agent),
];

/// Serializes the subject of an event, such as a target or agent, as one member of the event's JSON
/// object.
impl Field for Subject {
    fn read(value: &Value<'_>) -> Result<Subject, String> {
        let found = KINDS.iter().find(|(key, _)| value.get(key).is_some());
        let (key, kind) = found.ok_or_else(|| "\"agent\" is missing".to_string())?;
        value.field(key).map(kind)
    }

    fn write(&self, out: &mut String) {
        object(out, |o| {
            o.field(self.key(), self.name());
        });
    }
}

impl Notification {
    /// Returns a one-line summary, most important state first: `db, web down; cache up`.
    pub fn subject(&self) -> String {
        if self.test {
            return format!("test of alert {} by {}", self.alert, self.manager);
        }
        let mut names_by_state: Vec<(&str, Vec<&str>)> = Vec::new();
        for event in &self.events {
            let state = match event.subject {
                Subject::Certificate(_) => "certificate",
                Subject::Coverage(_) if event.is_recovery() => "monitoring again",
                Subject::Coverage(_) => "cannot check targets",
                _ if event.is_past() => "down earlier",
                _ => event.is.condition.display_name(&event.subject),
            };
            let name = event.subject.name().as_str();
            match names_by_state.iter_mut().find(|(other_state, _)| *other_state == state) {
                Some((_, names)) => names.push(name),
                None => names_by_state.push((state, vec![name])),
            }
        }
        let mut parts = Vec::new();
        for (state, names) in &names_by_state {
            parts.push(format!("{} {state}", text::format_list(names, NAMES_MAX)));
        }
        text::escape(&parts.join("; ")).into_owned()
    }

    /// Returns one line for each event. A shortened message ends with the number of omitted events.
    pub fn text(&self) -> String {
        let listed = self.listed_events();
        if listed.is_empty() {
            return self.subject();
        }
        let mut lines: Vec<_> = listed.iter().map(|event| text::escape(&event.text)).collect();
        if listed.len() < self.events.len() {
            lines.push(format!("and {} more", self.events.len() - listed.len()).into());
        }
        lines.join("\n")
    }

    fn listed_events(&self) -> &[AlertEvent] {
        let count = self.listed_max.unwrap_or(usize::MAX).min(self.events.len());
        &self.events[..count]
    }
}

impl Field for Notification {
    fn read(value: &Value<'_>) -> Result<Notification, String> {
        let events: Vec<AlertEvent> = value.field("events")?;
        if events.is_empty() {
            return Err("there are no events".to_string());
        }
        Ok(Notification {
            id: value.field("id")?,
            at: value.field("at")?,
            alert: value.field("alert")?,
            manager: value.field("manager")?,
            test: value.field::<Option<bool>>("test")?.unwrap_or_default(),
            events,
            listed_max: None,
        })
    }

    fn write(&self, out: &mut String) {
        object(out, |o| {
            o.field("id", &self.id)
                .field("at", &self.at)
                .field("alert", &self.alert)
                .field("manager", &self.manager)
                .field("subject", &self.subject())
                .field("text", &self.text())
                .field("count", &(self.events.len() as u64))
                .field("events", &self.listed_events().to_vec())
                .field("test", &self.test.then_some(true));
        });
    }
}

/// Parses a condition that was written by [`Condition::display_name`]. `Fine` has several display
/// names, such as `up` and `connected`, so any unrecognised name is parsed as `Fine`.
fn read_condition(event: &Value<'_>, key: &str) -> Result<Condition, String> {
    let word: String = event.field(key)?;
    Ok(Condition::from_word(&word).unwrap_or(Condition::Fine))
}

impl Field for AlertEvent {
    fn read(value: &Value<'_>) -> Result<AlertEvent, String> {
        let since: Wall = value.field("since")?;
        let lasted_ms: Option<u64> = value.field("lasted_ms")?;
        let uncounted_ms = value.field::<Option<u64>>("uncounted_ms")?.unwrap_or_default();
        let elapsed_ms = lasted_ms.unwrap_or_default().saturating_add(uncounted_ms);
        let began = since.before(Duration::from_millis(elapsed_ms));
        Ok(AlertEvent {
            change: Change {
                on: value.field("kind")?,
                subject: match value.field("kind")? {
                    EventKind::Certificate => Subject::Certificate(value.field("target")?),
                    EventKind::Partly => Subject::Locations(value.field("target")?),
                    _ => Subject::read(value)?,
                },
                was: read_condition(value, "was")?.since(began),
                is: read_condition(value, "state")?.since(since),
                uncounted_ms,
            },
            address: value.field("address")?,
            why: value.field("why")?,
            text: value.field("text")?,
            agents: value.field("agents")?,
        })
    }

    fn write(&self, out: &mut String) {
        // For a certificate event or a partial outage (`Locations`), write the target's name under
        // the JSON key `target` too. The `kind` field distinguishes these from other target events.
        let key = match &self.subject {
            Subject::Certificate(_) | Subject::Locations(_) => "target",
            subject => subject.key(),
        };
        let agent = match &self.subject {
            Subject::Coverage(name) => Some(name.clone()),
            _ => None,
        };
        object(out, |o| {
            o.field("kind", &self.on)
                .field("agent", &agent)
                .field(key, self.subject.name())
                .field("address", &self.address)
                .str("state", self.is.condition.display_name(&self.subject))
                .str("was", self.was.condition.display_name(&self.subject))
                .field("since", &self.is.since)
                .field("lasted_ms", &self.lasted().map(millis))
                .field("uncounted_ms", &(self.uncounted_ms > 0).then_some(self.uncounted_ms))
                .field("why", &self.why)
                .field("text", &self.text)
                .field("agents", &self.agents);
        });
    }
}

object_fields!(AgentView: name, state, why);

#[cfg(test)]
mod tests;
