//! Makes the body of a webhook's request, in the form that the receiving service understands.
//!
//! Always: a repeated message has the same bytes. Text from outside is escaped, and stays text: it makes
//! no link and mentions nobody.

use std::borrow::Cow;
use std::time::Duration;

use crate::alert::{AlertEvent, Condition, Form, Notification, On, Subject};
use crate::http::request::query_pairs;
use crate::json::{self, Field, Object};
use crate::text;
use crate::units::{HttpUrl, timestamp};

/// ntfy takes 4,096 bytes of text, and twice that of JSON.
const NTFY_BYTES_MAX: usize = 3_500;
const NTFY_TITLE_BYTES_MAX: usize = 250;
/// PagerDuty's limit for a summary ("Send an Alert Event"). A key has 255, of which a subject's name and
/// kind take 140.
const SUMMARY_LEN_MAX: usize = 1_024;
const KEY_MANAGER_LEN_MAX: usize = 100;
/// Alertmanager ends an alert at its `endsAt`, or soon if it has none ("Alerts API"). Reminders come much
/// more often than this.
const FIRING_FOR: Duration = Duration::from_secs(3_600);
/// An agent does not send reminders of a manager that is away.
const AWAY_FIRING_FOR: Duration = Duration::from_secs(30 * 86_400);
/// An end that is still to come by Alertmanager's clock would be ignored.
const CLOCKS_DIFFER: Duration = Duration::from_secs(30);
/// `alive` is an alert that fires until two reminders are missing, and so is a test.
const ALIVE_FIRING_FOR: Duration = Duration::from_secs(600);

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

/// What a chat takes: the longest text, how its markup is escaped, and what is before the text, between
/// its lines and after it. If there is nothing between them, they are one text.
type Chat = (usize, fn(char) -> String, [&'static str; 3]);

/// Slack may break longer texts into several messages ("Truncating really long messages").
const SLACK: Chat = (4_000, without_markup, [r#"{"text":"#, "", r#","mrkdwn":false}"#]);
/// "Execute Webhook": nobody is mentioned, and no link gets a preview (flag 4).
const DISCORD: Chat = (
    2_000,
    without_markdown,
    [r#"{"content":"#, "", r#","allowed_mentions":{"parse":[]},"flags":4}"#],
);
/// `sendMessage`. Without a `parse_mode`, it is plain text.
const TELEGRAM: Chat =
    (4_096, String::from, [r#"{"text":"#, "", r#","link_preview_options":{"is_disabled":true}}"#]);
/// A message with an Adaptive Card has 28 KB. Its `RichTextBlock` knows no Markdown ("Text features"), and
/// no line ends.
const TEAMS: Chat = (
    4_000,
    String::from,
    [
        r#"{"type":"message","attachments":[{"contentType":"application/vnd.microsoft.card.adaptive","contentUrl":null,"content":{"$schema":"http://adaptivecards.io/schemas/adaptive-card.json","type":"AdaptiveCard","version":"1.2","body":[{"type":"RichTextBlock","inlines":[{"type":"TextRun","text":"#,
        r#"}]},{"type":"RichTextBlock","inlines":[{"type":"TextRun","text":"#,
        "}]}]}}]}",
    ],
);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Post {
    pub url: HttpUrl,
    pub content_type: &'static str,
    pub body: String,
}

/// The message as `form` has it, for the webhook at `url`: one request, but for PagerDuty.
pub fn posts(message: &Notification, url: &HttpUrl, form: &Form) -> Vec<Post> {
    let mut url = url.clone();
    let bodies = match form {
        Form::Json => vec![message.json()],
        Form::Slack => vec![chat(message, SLACK)],
        Form::Ntfy => {
            let (root, topic) = topic(&url.target);
            url.target = root.into();
            vec![ntfy(message, &topic)]
        }
        Form::Discord => {
            // Without a version, it is one that tells pauses in milliseconds ("API Versioning").
            url.target = url.target.replace("/api/webhooks/", "/api/v10/webhooks/").into();
            vec![chat(message, DISCORD)]
        }
        Form::Teams => vec![chat(message, TEAMS)],
        Form::Telegram => vec![with_query(&mut url)(chat(message, TELEGRAM))],
        Form::PagerDuty => {
            let events = incidents(message).map(|event| pagerduty(message, event));
            events.map(with_query(&mut url)).collect()
        }
        Form::Alertmanager => vec![alertmanager(message)],
        Form::Template(template) => vec![fill(template, message)],
    };
    let is_json = !matches!(form, Form::Template(template) if !is_json(template));
    let content_type = if is_json { JSON } else { TEXT };
    bodies.into_iter().map(|body| Post { url: url.clone(), content_type, body }).collect()
}

/// An invisible space parts what would be a mention or a link.
fn inert(text: &str) -> String {
    let text = text.replace('@', "@\u{200b}").replace("://", ":\u{200b}//");
    text.replace("](", "]\u{200b}(")
}

/// Which manager says what: others may write to the same place.
fn title(message: &Notification) -> String {
    if message.test {
        message.subject()
    } else {
        format!("{}: {}", message.manager, message.subject())
    }
}

/// The title, and a line an event.
fn chat(message: &Notification, (len_max, escape, [before, between, after]): Chat) -> String {
    let text = inert(&format!("{}\n{}", title(message), message.text()));
    let text = fit(&text, len_max, escape);
    let texts = if between.is_empty() { vec![&*text] } else { text.lines().collect() };
    let texts: Vec<String> = texts.into_iter().map(json::quote).collect();
    format!("{before}{}{after}", texts.join(between))
}

/// `text` with each character escaped, or as much of it as fits. Some services count characters, others
/// UTF-16 units, which are never fewer: so these count.
fn fit(text: &str, len_max: usize, escape: fn(char) -> String) -> String {
    let (mut out, mut left) = (String::new(), len_max - 1);
    for escaped in text.chars().map(escape) {
        let len = escaped.encode_utf16().count();
        if len > left {
            return out + "…";
        }
        left -= len;
        out += &escaped;
    }
    out
}

/// Slack's markup stands between angles, and `&` begins an entity ("Formatting text for app surfaces"). Rocket.Chat
/// shows entities as they are, so there are none.
fn without_markup(char: char) -> String {
    match char {
        '&' => "&\u{200b}".to_string(),
        '<' => "‹".to_string(),
        '>' => "›".to_string(),
        char => char.to_string(),
    }
}

fn without_markdown(char: char) -> String {
    if r"\*_~`|<[".contains(char) { format!("\\{char}") } else { char.to_string() }
}

/// Takes the query from a URL, and returns what puts it into a body: there these services want it.
fn with_query(url: &mut HttpUrl) -> impl Fn(String) -> String + use<> {
    let target = std::mem::take(&mut url.target);
    let (path, query) = target.split_once('?').unwrap_or((&target, ""));
    url.target = path.into();
    let mut fields = String::new();
    let pairs = query_pairs(query).unwrap_or_default().into_iter();
    // Telegram would refuse texts that are no markup.
    for (name, value) in pairs.filter(|(name, _)| name != "parse_mode") {
        let number = value.parse::<i64>().map(|number| number.to_string());
        fields += &format!("{}:{},", json::quote(&name), number.unwrap_or(json::quote(&value)));
    }
    move |body| format!("{{{fields}{}", &body[1..])
}

/// The events that open or close an incident. Nobody is called for an outage that is over.
fn incidents(message: &Notification) -> impl Iterator<Item = &AlertEvent> {
    message.events.iter().filter(|event| !event.is_past())
}

/// As "Send an Alert Event" describes it. All events of a subject have one key, so its end closes the
/// incident, and a repeated event opens no other.
fn pagerduty(message: &Notification, event: &AlertEvent) -> String {
    let manager = text::cut(message.manager.as_str(), KEY_MANAGER_LEN_MAX);
    let (kind, name) = (event.subject.key(), event.subject.name().as_str());
    // Each test calls somebody.
    let (kind, id) = if message.test { ("test", &*message.id) } else { (kind, name) };
    let key = format!("{manager}/{kind}/{id}");
    let source = event.address.as_ref().map_or(name.to_string(), |address| address.to_string());
    let (action, severity) = match event.is.condition {
        _ if message.test => ("trigger", "critical"),
        Condition::Fine | Condition::Gone => ("resolve", "info"),
        Condition::Down => ("trigger", "critical"),
        Condition::Away | Condition::UplinkDown | Condition::Trouble => ("trigger", "error"),
        _ => ("trigger", "warning"),
    };
    object(|o| {
        o.str("event_action", action).str("dedup_key", &key).object("payload", |o| {
            o.str("summary", &fit(&text::escape(&event.text), SUMMARY_LEN_MAX, String::from))
                .str("source", &source)
                .str("severity", severity)
                .str("timestamp", &timestamp(event.is.since));
        });
    })
}

/// As "Alerts API" describes it. The labels tell alerts apart, so they are those of the subject alone.
fn alertmanager(message: &Notification) -> String {
    let alert = |event: &AlertEvent| {
        let since = event.is.since.min(message.at);
        let is_alive = event.is.condition == Condition::Alive;
        let (from, until) = match event.is_well() {
            _ if is_alive || message.test => (since, message.at.after(ALIVE_FIRING_FOR)),
            true => (event.began(), event.is.since.before(CLOCKS_DIFFER).max(event.began())),
            false if matches!(event.subject, Subject::Manager(_)) => {
                (since, message.at.after(AWAY_FIRING_FOR))
            }
            false => (since, message.at.after(FIRING_FOR)),
        };
        object(|o| {
            o.object("labels", |o| {
                o.str("alertname", if is_alive { "Watchdog" } else { "tcpmon" })
                    .str("manager", message.manager.as_str());
                if !matches!(event.subject, Subject::Manager(_)) {
                    o.str(event.subject.key(), event.subject.name().as_str());
                }
            })
            .object("annotations", |o| {
                o.str("summary", &text::escape(&event.text));
            })
            .str("startsAt", &timestamp(from))
            .str("endsAt", &timestamp(until));
        })
    };
    format!("[{}]", incidents(message).map(alert).collect::<Vec<_>>().join(","))
}

fn object(fill: impl FnOnce(&mut Object<'_>)) -> String {
    let mut out = String::new();
    json::object(&mut out, fill);
    out
}

/// The path that a topic's JSON is posted to, and the topic: `/a/topic?q` is posted to `/a/?q`.
fn topic(target: &str) -> (String, String) {
    let path_end = target.find('?').unwrap_or(target.len());
    let (path, query) = target.split_at(path_end);
    let path = path.trim_end_matches('/');
    let (before, topic) = path.rsplit_once('/').unwrap_or_default();
    (format!("{before}/{query}"), topic.to_string())
}

/// As ntfy publishes JSON: posted to the server's root.
fn ntfy(message: &Notification, topic: &str) -> String {
    let well = message.events.iter().all(|event| event.is_well());
    let down = message.events.iter().any(|event| event.on == On::Down && !event.is_well());
    let (priority, tag) = match (well, down) {
        (true, _) => (2, "green_circle"),
        (_, true) => (4, "red_circle"),
        _ => (3, "warning"),
    };
    let title = title(message);
    object(|o| {
        o.str("topic", topic)
            .str("title", text::cut(&title, NTFY_TITLE_BYTES_MAX))
            .str("message", text::cut(&inert(&message.text()), NTFY_BYTES_MAX))
            .u64("priority", priority)
            .field("tags", &vec![tag.to_string()]);
    })
}

/// Whether a template makes JSON: it begins with `{` or `[`, but not with a placeholder.
fn is_json(template: &str) -> bool {
    let template = template.trim_start();
    template.starts_with('[') || template.starts_with('{') && !template.starts_with("{{")
}

/// The template with its placeholders replaced. Other text between braces stays as it is.
fn fill(template: &str, message: &Notification) -> String {
    let is_json = is_json(template);
    let mut out = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("{{") {
        out += before;
        let named = after.split_once("}}");
        let value = named.and_then(|(name, _)| value(message, name));
        let (Some((name, after_name)), Some(value)) = (named, value) else {
            out += "{{";
            rest = after;
            continue;
        };
        let quoted = json::quote(&value);
        out += if is_json && name != "json" { &quoted[1..quoted.len() - 1] } else { &value };
        rest = after_name;
    }
    out + rest
}

/// The value of a placeholder, for each of [`crate::alert::PLACEHOLDERS`].
pub fn value<'m>(message: &'m Notification, name: &str) -> Option<Cow<'m, str>> {
    let event = message.events.first()?;
    let plain = |text: &'m str| text::escape(text);
    Some(match name {
        "id" => plain(&message.id),
        "alert" => message.alert.as_str().into(),
        "manager" => message.manager.as_str().into(),
        "subject" => message.subject().into(),
        "text" => message.text().into(),
        "count" => message.events.len().to_string().into(),
        "kind" => event.on.as_str().into(),
        "target" => event.subject.name().as_str().into(),
        "state" => event.is.condition.word(&event.subject).into(),
        "was" => event.was.condition.word(&event.subject).into(),
        "why" => event.why.map_or("", |why| why.as_str()).into(),
        "since" => timestamp(event.is.since).into(),
        "json" => message.json().into(),
        _ => return None,
    })
}

#[cfg(test)]
pub(super) mod tests;
