//! Renders a notification as text and as a line of JSON.
//!
//! The JSON line is both sent to receivers and saved until it is delivered, so it must survive a
//! round trip. Control characters and bidirectional overrides are escaped: in text by
//! [`text::escape`], and in JSON as `\u` sequences.

use std::time::Duration;

use super::{
    AgentView, AlertEvent, Change, Condition, EventKind, Notification, PAUSED, Subject, Urgency,
};
use crate::base::json::{Field, Value, object, object_fields};
use crate::base::text;
use crate::model::symptom::Grade;
use crate::model::wording::Closure;
use crate::model::{Name, Wall, millis};

impl Subject {
    /// Returns the JSON key that holds the name of the target, agent or other entity that an event
    /// is about.
    pub fn key(&self) -> &'static str {
        let found = KINDS.iter().find(|(_, construct)| construct(self.name().clone()) == *self);
        found.map_or("", |(key, _)| *key)
    }
}

type Constructor = fn(Name) -> Subject;
const KINDS: [(&str, Constructor); 11] = [
    ("target", Subject::Target),
    ("certificate", Subject::Certificate),
    ("places", Subject::Locations),
    // Try this before `manager`, because its events have that key too.
    ("fleet", Subject::FleetFile),
    ("manager", Subject::Manager),
    ("receiver", Subject::Receiver),
    ("export", Subject::Export),
    // Try these before `agent`, because their events have that key too.
    ("line", Subject::Line),
    ("backup", Subject::Backup),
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
        object(out, |o| _ = o.field(self.key(), self.name()));
    }
}

impl Notification {
    /// Returns the urgency of the worst event. A test has that of an outage, which is what people
    /// want to try out.
    pub fn urgency(&self) -> Urgency {
        let worst = self.events.iter().map(AlertEvent::urgency).max();
        if self.test { Urgency::Urgent } else { worst.unwrap_or(Urgency::Info) }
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

    /// Returns the page that the message links to, which is that of its most important event.
    pub fn url(&self) -> Option<&str> {
        self.events.first()?.url.as_deref()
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
        let mut message = Notification {
            id: value.field("id")?,
            at: value.field("at")?,
            alert: value.field("alert")?,
            manager: value.field("manager")?,
            test: value.field_or_default("test")?,
            events,
            listed_max: None,
            saved_subject: None,
        };
        let subject: Option<String> = value.field("subject")?;
        message.saved_subject = subject.filter(|subject| *subject != message.subject());
        Ok(message)
    }

    fn write(&self, out: &mut String) {
        object(out, |o| {
            o.field("id", &self.id)
                .field("at", &self.at)
                .field("alert", &self.alert)
                .field("manager", &self.manager)
                .field("subject", &self.subject())
                .field("text", &self.text())
                .field("url", &self.url().map(str::to_string))
                .field("count", &(self.events.len() as u64))
                .field("events", &self.listed_events().to_vec())
                .flag("test", self.test);
        });
    }
}

/// Parses a condition of `subject` that was written by [`Condition::display_name`]. An unrecognised
/// name is parsed as `Fine`. The keys that qualify it begin with `prefix`.
fn read_condition(
    event: &Value<'_>,
    key: &str,
    prefix: &str,
    subject: &Subject,
) -> Result<Condition, String> {
    if event.field(&format!("{prefix}lossy")) == Ok(true) {
        return Ok(Condition::Lossy);
    }
    if event.field(&format!("{prefix}grade")) == Ok(Grade::Mild) {
        return Ok(Condition::MildlyDegraded);
    }
    let word: String = event.field(key)?;
    if word == PAUSED {
        return Ok(Condition::Gone);
    }
    let found = Condition::ALL.iter().find(|condition| condition.display_name(subject) == word);
    Ok(found.copied().unwrap_or(Condition::Fine))
}

impl Field for AlertEvent {
    fn read(value: &Value<'_>) -> Result<AlertEvent, String> {
        let since: Wall = value.field("since")?;
        let lasted_ms: Option<u64> = value.field("lasted_ms")?;
        let uncounted_ms = value.field_or_default("uncounted_ms")?;
        let elapsed_ms = lasted_ms.unwrap_or_default().saturating_add(uncounted_ms);
        let began = since.before(Duration::from_millis(elapsed_ms));
        let subject = match value.field("kind")? {
            EventKind::Certificate => Subject::Certificate(value.field("target")?),
            EventKind::Partly => Subject::Locations(value.field("target")?),
            _ => Subject::read(value)?,
        };
        Ok(AlertEvent {
            change: Change {
                on: value.field("kind")?,
                was: read_condition(value, "was", "was_", &subject)?.since(began),
                is: read_condition(value, "state", "", &subject)?.since(since),
                subject,
                uncounted_ms,
            },
            address: value.field("address")?,
            why: value.field("why")?,
            text: value.field("text")?,
            agents: value.field("agents")?,
            title: value.field("title")?,
            sites: value.field("sites").unwrap_or_default(),
            closure: match value.field::<String>("state")?.as_str() {
                PAUSED => Some(Closure::Paused),
                _ => value.field("closed").unwrap_or_default(),
            },
            urgent: value.field("urgent").unwrap_or_default(),
            // A later release may know more problems.
            problem: value.field("problem").unwrap_or_default(),
            cause: value.field("cause").unwrap_or_default(),
            remark: None,
            group: None,
            symptoms: value.field("symptoms").unwrap_or_default(),
            is_reminder: value.field_or_default("reminder")?,
            url: value.field("url")?,
            labels: value.field("labels")?,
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
            Subject::Coverage(name) | Subject::Line(name) | Subject::Backup(name) => {
                Some(name.clone())
            }
            _ => None,
        };
        let (was_grade, grade) = self.grades();
        let is_fleet_file = matches!(self.subject, Subject::FleetFile(_));
        object(out, |o| {
            o.field("kind", &self.on)
                .field("agent", &agent)
                .field("manager", &is_fleet_file.then(|| self.subject.name().clone()))
                .field(key, self.subject.name())
                .field("title", &self.title)
                .field("sites", &(!self.sites.is_empty()).then(|| self.sites.clone()))
                .field("address", &self.address)
                .str("state", self.state_name())
                .str("was", self.was.condition.display_name(&self.subject))
                .field("since", &self.is.since)
                .field("lasted_ms", &self.lasted().map(millis))
                .field("uncounted_ms", &(self.uncounted_ms > 0).then_some(self.uncounted_ms))
                .field("why", &self.why)
                .field("problem", &self.problem)
                .field("cause", &self.cause)
                .field("symptoms", &(!self.symptoms.is_empty()).then(|| self.symptoms.clone()))
                .field("grade", &grade)
                .field("was_grade", &was_grade)
                .flag("lossy", self.is.condition == Condition::Lossy)
                .flag("was_lossy", self.was.condition == Condition::Lossy)
                .field("closed", &self.closure.filter(|closure| *closure != Closure::Paused))
                .field("urgent", &self.urgent)
                .flag("reminder", self.is_reminder)
                .field("text", &self.text)
                .field("url", &self.url)
                .field("agents", &self.agents)
                .field("labels", &self.labels);
        });
    }
}

object_fields!(AgentView: name, state, why);

#[cfg(test)]
mod tests {
    use super::super::EventKind;
    use super::*;
    use crate::base::json::parse;

    const DB: &str = r#"{"kind":"down","target":"db","address":"10.0.0.7:5432","state":"down","was":"up","since":1763820000123,"why":"refused","text":"db (10.0.0.7:5432) is down","agents":[{"name":"attic","state":"down","why":"refused"},{"name":"cellar","state":"unknown"}]}"#;

    /// A message with these events, each given as JSON.
    fn message(events: &[&str]) -> Notification {
        let (count, events) = (events.len(), events.join(","));
        let line = format!(
            r#"{{"id":"00000000000000ff-7","at":1763820010000,"alert":"ops","manager":"hq","count":{count},"events":[{events}]}}"#
        );
        Notification::read(&parse(line.as_bytes()).unwrap()).expect(&line)
    }

    /// An event as JSON. `more` has further fields, which come after `text`.
    fn event(kind: &str, subject: (&str, &str), (state, was): (&str, &str), more: &str) -> String {
        let (key, name) = subject;
        format!(
            r#"{{"kind":"{kind}","{key}":"{name}","state":"{state}","was":"{was}","since":1,"text":"{name} tells; more",{more}"agents":[]}}"#
        )
    }

    fn target(name: &str, state: &str, was: &str, more: &str) -> String {
        let kind = EventKind::from_word(state).map_or("up", EventKind::as_str);
        event(kind, ("target", name), (state, was), more)
    }

    fn agent(name: &str, state: &str, was: &str, more: &str) -> String {
        event("agent", ("agent", name), (state, was), more)
    }

    fn subject(events: &[String]) -> String {
        let events: Vec<&str> = events.iter().map(String::as_str).collect();
        message(&events).subject()
    }

    #[test]
    fn a_subject_names_the_groups_of_too_many_targets() {
        for (groups, expected) in [
            (
                &[("a", 250, 250), ("b", 249, 250), ("c", 1, 9)][..],
                "all 250 in a, 249 of 250 in b, c0 down",
            ),
            (&[("a", 3, 3), ("b", 3, 3)], "all 3 in a, all 3 in b down"),
            (&[("a", 3, 3)], "a0, a1, a2 down"),
            (&[("a", 6, 50)], "a0, a1, a2, a3, a4 and 1 more down"),
            (&[("a", 11, 50)], "11 of 50 in a down"),
        ] {
            let mut message = message(&[DB]);
            let down = message.events.remove(0);
            for &(title, count, size) in groups {
                let group = Some(super::super::EventGroup { title: title.to_string(), size });
                message.events.extend((0..count).map(|number| AlertEvent {
                    title: Some(format!("{title}{number}")),
                    group: group.clone(),
                    ..down.clone()
                }));
            }
            assert_eq!(message.subject(), expected);
        }
    }

    #[test]
    fn a_subject_groups_names_by_their_new_state() {
        let up = |name: &str| target(name, "up", "down", "");
        let down = |name: &str| target(name, "down", "up", "");
        let pi = agent("pi", "uplink down", "connected", "");

        let certificate = event("certificate", ("target", "web"), ("good", "certificate"), "");
        let many: Vec<String> = ["a", "b", "c", "d", "e", "f", "g"].map(down).into();
        for (events, expected) in [
            (vec![DB.to_string()], "db down"),
            (vec![down("db"), up("mail"), down("web"), pi], "db, web down; mail up; pi tells"),
            (vec![certificate], "web certificate is valid again"),
            (
                vec![agent("pi", "trouble", "connected", r#""problem":"spool","#)],
                "pi cannot store results",
            ),
            (vec![agent("pi", "away", "connected", r#""title":"Mum's","#)], "Mum's: no contact"),
            (
                ["pi", "shed"].map(|name| agent(name, "uplink down", "connected", "")).into(),
                "pi, shed: internet down",
            ),
            (vec![agent("pi", "connected", "trouble", "")], "pi works again"),
            (
                vec![event("agent", ("receiver", "mail"), ("trouble", "good"), "")],
                "mail reaches nobody",
            ),
            (
                vec![event("agent", ("coverage", "none"), ("trouble", "connected"), "")],
                "the manager cannot check targets",
            ),
            (
                vec![event("agent", ("coverage", "others"), ("trouble", "connected"), "")],
                "another agent cannot check targets",
            ),
            (many, "a, b, c, d, e and 2 more down"),
        ] {
            assert_eq!(subject(&events), expected);
        }
        let test = Notification { test: true, ..message(&[DB]) };
        assert_eq!(test.subject(), "test of alert ops by hq");
    }

    #[test]
    fn a_remark_changes_the_subject_which_survives_saving() {
        use crate::model::wording::Remark;

        let agents = ["north", "south"].map(|name| agent(name, "connected", "trouble", ""));
        let lines =
            ["north", "south"].map(|name| event("agent", ("line", name), ("up", "degraded"), ""));
        let targets = ["db", "web"].map(|name| target(name, "up", "down", ""));
        for (events, remark, expected) in [
            (&agents, Remark::NamesResolveAgain, "north, south: name resolution works again"),
            (&lines, Remark::StillPoor, "north, south: better, but still poor"),
            (&lines, Remark::StillUnstable, "north, south: better, but still unstable"),
            (&targets, Remark::StillUnstable, "db, web up, but still unstable"),
        ] {
            let mut message = message(&[&events[0], &events[1]]);
            message.events.iter_mut().for_each(|event| event.remark = Some(remark));
            assert_eq!(message.subject(), expected);
            let line = message.json();
            assert_eq!(Notification::read(&parse(line.as_bytes()).unwrap()).unwrap().json(), line);
        }
    }

    #[test]
    fn words_in_an_events_text_do_not_change_the_subject() {
        let up = target("db", "up", "down", "").replace("more", "still down: still unstable");
        assert_eq!(subject(&[up]), "db up");
    }

    #[test]
    fn a_lines_conditions_are_stored_under_the_words_of_targets() {
        for (key, word, expected) in [
            ("line", "slow", Condition::SeverelyDegraded),
            ("line", "partly up", Condition::MildlyDegraded),
            ("line", "down", Condition::DegradedEarlier),
            ("backup", "partly up", Condition::OnBackup),
            ("backup", "down", Condition::BackupEarlier),
            ("agent", "down", Condition::Down),
            ("target", "slow", Condition::Slow),
            ("places", "partly up", Condition::Partly),
        ] {
            let was = format!(r#""was":["{word}",1]"#);
            let line =
                format!(r#"{{"on":"agent","subject":{{"{key}":"pi"}},{was},"is":["fine",2]}}"#);
            let change = Change::read(&parse(line.as_bytes()).unwrap()).unwrap();
            assert_eq!(change.was.condition, expected);
            assert!(change.json().contains(&was), "{line}");
        }
    }

    #[test]
    fn reminders_are_grouped_apart_from_news_with_the_length_that_all_have_reached() {
        let reminder = |name: &str, minutes: u64| {
            let since = format!(r#""since":{}"#, 1_763_820_010_000 - minutes * 60_000);
            target(name, "down", "down", r#""reminder":true,"#).replace(r#""since":1"#, &since)
        };
        let events = [target("nas", "down", "up", ""), reminder("db", 90), reminder("web", 15)];
        assert_eq!(subject(&events), "nas down; db, web down (still down after 15 min)");
    }

    #[test]
    fn a_message_is_read_back_from_json_unchanged() {
        let hostile = "a\u{1b}[2J \"q\" \\ \n\r\t\0\u{7f}\u{9b}1m \u{202e}fdp\u{2028}é水😀";
        let lasted = target("db", "up", "down", r#""lasted_ms":1,"#);
        let pi = agent("pi", "uplink down", "connected", "");
        for test in [false, true] {
            for events in [vec![DB], vec![&lasted], vec![&pi, DB, &lasted]] {
                let mut message = Notification { test, ..message(&events) };
                message.events[0].text = hostile.to_string();
                message.id = format!("{hostile}7");
                let line = message.json();
                assert_eq!(line, text::escape(&line), "some characters are not escaped");
                let value = parse(line.as_bytes()).unwrap();
                assert_eq!(Notification::read(&value), Ok(message.clone()));
                let shown =
                    [value.get("subject"), value.get("text")].map(|v| v.unwrap().str().unwrap());
                assert_eq!(shown, [message.subject(), message.text()]);
                let count = value.get("count").unwrap().u64();
                assert_eq!(count, Some(events.len() as u64));
                for line in message.text().lines() {
                    assert_eq!(line, text::escape(line));
                }
                assert_eq!(message.text().lines().count(), events.len());
            }
        }
    }

    #[test]
    fn events_about_a_line_name_its_agent_and_are_read_back() {
        for (key, state, was, expected) in [
            ("line", "degraded", "up", "internet poor"),
            ("line", "up", "degraded", "no longer poor"),
            ("line", "up", "degraded earlier", "no longer poor"),
            ("backup", "backup", "main", "on backup"),
            ("backup", "main", "backup", "back on the main line"),
            ("agent", "connected", "down", "was down earlier"),
        ] {
            let events = ["pi", "shed"].map(|name| event("agent", (key, name), (state, was), ""));
            assert_eq!(subject(&events), format!("pi, shed: {expected}"));
            let message = message(&[&events[0]]);
            assert_eq!(message.subject(), "pi tells");
            let line = message.json();
            for part in
                [r#""agent":"pi""#.to_string(), format!(r#""state":"{state}","was":"{was}""#)]
            {
                assert!(line.contains(&part), "{line}");
            }
            assert_eq!(Notification::read(&parse(line.as_bytes()).unwrap()), Ok(message));
        }
    }

    #[test]
    fn invalid_messages_are_rejected() {
        let good = message(&[DB]).json();
        let read = |line: &str| Notification::read(&parse(line.as_bytes()).unwrap());
        assert!(read(&good).is_ok());
        for (part, instead) in [
            (r#""id":"00000000000000ff-7","#, ""),
            (r#""at":1763820010000"#, r#""at":"now""#),
            (r#""alert":"ops""#, r#""alert":"o p s""#),
            (r#""kind":"down""#, r#""kind":"sideways""#),
            (r#""target":"db""#, r#""targets":"db""#),
            (r#""target":"db""#, r#""target":7"#),
            (r#""address":"10.0.0.7:5432""#, r#""address":"10.0.0.7""#),
            (r#""state":"down","was""#, r#""was""#),
            (r#""since":1763820000123"#, r#""since":-1"#),
            (r#""why":"refused","text""#, r#""why":"tired","text""#),
            (r#""name":"attic""#, r#""name":"""#),
        ] {
            let bad = good.replacen(part, instead, 1);
            assert_ne!(bad, good, "{part}");
            assert!(read(&bad).is_err(), "{bad}");
        }
        let (before, _) = good.split_once(r#""events":["#).unwrap();
        assert!(read(&format!(r#"{before}"events":[]}}"#)).is_err());
        assert!(read("null").is_err());
    }
}
