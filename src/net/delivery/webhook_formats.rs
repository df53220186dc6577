//! Builds webhook requests in the format that each service expects.
//!
//! Formatting is deterministic, so a retry sends the same bytes. Untrusted text is escaped so that
//! it cannot create links, mentions or markup. In the comments below, titles in quotation marks
//! refer to sections of each service's documentation.

use std::borrow::Cow;
use std::time::Duration;

use crate::base::html::Html;
use crate::base::json::{self, Field};
use crate::base::text::{self, Join};
use crate::base::units::{HttpUrl, percent_encode, timestamp};
use crate::model::alert::{
    AlertEvent, Condition, Labels, Notification, PayloadFormat, Subject, Urgency,
};
use crate::net::http::reply::{JSON, TEXT};
use crate::net::http::request::query_pairs;

/// Maximum size of the message text for ntfy. This leaves a margin below ntfy's limits of 4,096
/// bytes for the text and 8,192 bytes for the whole JSON body.
const NTFY_BYTES_MAX: usize = 3_500;
const NTFY_TITLE_BYTES_MAX: usize = 250;
/// The headers and query parameters that set ntfy's priority, in its order of precedence.
const NTFY_PRIORITY_NAMES: [&str; 4] = ["x-priority", "priority", "prio", "p"];
/// Maximum length of the message text for Gotify. It fits the 64 KiB of a text column in MySQL.
const GOTIFY_LEN_MAX: usize = 16_000;
/// Maximum length of the message text for Pushover (see "Limitations" in its "Message API").
const PUSHOVER_LEN_MAX: usize = 1_024;
const PUSHOVER_URL_LEN_MAX: usize = 512;
/// Maximum length of a title for Pushover, which is also used for Gotify.
const PUSH_TITLE_LEN_MAX: usize = 250;
/// Maximum length of a PagerDuty summary (see "Send an Alert Event" in its documentation).
const SUMMARY_LEN_MAX: usize = 1_024;
/// Maximum length of the source in a PagerDuty event.
const SOURCE_LEN_MAX: usize = 255;
/// Maximum length of the manager's name in a PagerDuty deduplication key. The key is limited to 255
/// characters, of which up to 140 are needed to identify the affected target or agent.
const KEY_MANAGER_LEN_MAX: usize = 100;
/// How far in the future a firing alert's `endsAt` is set. Reminders renew the alert long before
/// then. Without an `endsAt`, Alertmanager would resolve the alert after a short timeout (see its
/// "Alerts API").
const FIRING_FOR: Duration = Duration::from_hours(1);
/// How long Alertmanager keeps an agent's "manager disconnected" alert firing. The period is long
/// because agents send no reminders to renew the alert.
const MANAGER_OFFLINE_FIRING_FOR: Duration = Duration::from_hours(30 * 24);
/// How far in the past a resolved alert's `endsAt` is set, to allow for clock skew. Alertmanager
/// does not resolve an alert whose `endsAt` is in the future by its own clock.
const CLOCK_SKEW_MARGIN: Duration = Duration::from_secs(30);
/// How long Alertmanager keeps watchdog (`alive`) and test alerts firing. This is twice the
/// interval at which a watchdog alert is resent, so the alert expires if two resends in a row fail
/// to arrive.
const ALIVE_FIRING_FOR: Duration = Duration::from_mins(10);

/// The message format of a chat service.
struct ChatFormat {
    /// Maximum length of the text in UTF-16 code units.
    len_max: usize,
    /// Neutralizes a character that the service would interpret as markup.
    escape: fn(char) -> String,
    /// The part of the JSON payload that precedes the message text.
    prefix: &'static str,
    /// The JSON to insert between lines of text, if the service needs each line as a separate
    /// string.
    line_separator: Option<&'static str>,
    /// The part of the JSON payload that follows the message text.
    suffix: &'static str,
    /// The JSON before and after a link's URL, which then replaces `suffix`. Without it, the URL is
    /// the last line of the text, and the service turns it into a link.
    link_suffix: Option<[&'static str; 2]>,
}

/// Slack's message format. Slack may split a text longer than `len_max` into several messages (see
/// "Truncating really long messages" in its documentation).
const SLACK: ChatFormat = ChatFormat {
    len_max: 4_000,
    escape: escape_slack,
    prefix: r#"{"text":"#,
    line_separator: None,
    suffix: r#","mrkdwn":false}"#,
    link_suffix: None,
};

/// The message format of Discord's "Execute Webhook" endpoint. An empty `parse` list disables
/// mentions, and `"flags":4` disables link previews.
const DISCORD: ChatFormat = ChatFormat {
    len_max: 2_000,
    escape: escape_markdown,
    prefix: r#"{"content":"#,
    line_separator: None,
    suffix: r#","allowed_mentions":{"parse":[]},"flags":4}"#,
    link_suffix: None,
};

/// The same with the flag `SUPPRESS_NOTIFICATIONS`, which is 4096.
const SILENT_DISCORD: ChatFormat =
    ChatFormat { suffix: r#","allowed_mentions":{"parse":[]},"flags":4100}"#, ..DISCORD };

/// The message format of Telegram's `sendMessage` method. It omits `parse_mode`, so that Telegram
/// treats the message as plain text.
const TELEGRAM: ChatFormat = ChatFormat {
    len_max: 4_096,
    escape: String::from,
    prefix: r#"{"text":"#,
    line_separator: None,
    suffix: r#","link_preview_options":{"is_disabled":true}}"#,
    link_suffix: None,
};

/// The same for a notification without sound.
const SILENT_TELEGRAM: ChatFormat =
    ChatFormat { prefix: r#"{"disable_notification":true,"text":"#, ..TELEGRAM };

/// The message format for Microsoft Teams: an Adaptive Card of at most 28 KB. The card's
/// `RichTextBlock` element supports neither line breaks nor Markdown (see "Text features" in the
/// Adaptive Cards documentation).
const TEAMS: ChatFormat = ChatFormat {
    len_max: 4_000,
    escape: String::from,
    prefix: r#"{"type":"message","attachments":[{"contentType":"application/vnd.microsoft.card.adaptive","contentUrl":null,"content":{"$schema":"http://adaptivecards.io/schemas/adaptive-card.json","type":"AdaptiveCard","version":"1.2","body":[{"type":"RichTextBlock","inlines":[{"type":"TextRun","text":"#,
    line_separator: Some(r#"}]},{"type":"RichTextBlock","inlines":[{"type":"TextRun","text":"#),
    suffix: "}]}]}}]}",
    link_suffix: Some([
        r#"}]}],"actions":[{"type":"Action.OpenUrl","title":"Open in tcpmon","url":"#,
        "}]}}]}",
    ]),
};

/// An HTTP POST request to a webhook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WebhookRequest {
    pub url: HttpUrl,
    pub content_type: &'static str,
    pub body: String,
}

/// Builds the requests that deliver `message` to `url`. PagerDuty needs one request per event;
/// every other format needs exactly one. `headers` are the user's own.
pub fn build_requests(
    message: &Notification,
    url: &HttpUrl,
    payload_format: &PayloadFormat,
    headers: &[(&str, &str)],
) -> Vec<WebhookRequest> {
    let default_type = match payload_format.template() {
        Some(template) if !starts_like_json(template) => TEXT,
        _ => JSON,
    };
    let content_type = find_header(headers, "Content-Type").unwrap_or(default_type);
    let mut url = url.clone();
    let is_info = message.urgency() == Urgency::Info;
    let bodies = match payload_format {
        PayloadFormat::Json => vec![message.json()],
        PayloadFormat::Slack => vec![chat(message, SLACK)],
        PayloadFormat::Ntfy => {
            let (root, topic) = topic(&url.target);
            url.target = root.into();
            vec![ntfy(message, &topic, requested_priority(&url, headers))]
        }
        PayloadFormat::Discord => {
            // Request API version 10, because unversioned URLs report retry delays in milliseconds
            // (see "API Versioning" in Discord's documentation).
            url.target = url.target.replace("/api/webhooks/", "/api/v10/webhooks/").into();
            vec![chat(message, if is_info { SILENT_DISCORD } else { DISCORD })]
        }
        PayloadFormat::Teams => vec![chat(message, TEAMS)],
        PayloadFormat::Telegram => {
            let has_own_choice = query_value(&url, "disable_notification").is_some();
            let format = if is_info && !has_own_choice { SILENT_TELEGRAM } else { TELEGRAM };
            let fields = take_query_as_fields(&mut url, &["text"]);
            vec![prepend_fields(&fields, &chat(message, format))]
        }
        PayloadFormat::PagerDuty => {
            let fields = take_query_as_fields(&mut url, &[]);
            // A trigger concerns only one incident. It would reopen the other if somebody has
            // resolved that.
            let is_affected = |(event, labels): &(&AlertEvent, Labels)| {
                let has_two = event.labels.as_ref().is_some_and(|labels| labels.escalated);
                !has_two || event.is_recovery() || labels.escalated == event.urgency().wakes()
            };
            let affected = incidents(message).into_iter().filter(is_affected);
            let bodies = affected.map(|(event, labels)| pagerduty(message, event, &labels));
            bodies.map(|body| prepend_fields(&fields, &body)).collect()
        }
        PayloadFormat::Alertmanager => vec![alertmanager(message)],
        PayloadFormat::Gotify => vec![gotify(message, &url)],
        PayloadFormat::Pushover => {
            let body = pushover(message, &url);
            // With `html`, Pushover would read untrusted text as markup.
            let fields = take_query_as_fields(&mut url, &["message", "priority", "html"]);
            vec![prepend_fields(&fields, &body)]
        }
        PayloadFormat::Template(template) if is_for_pushover(&url, template) => {
            let fields = take_query_as_fields(&mut url, &[]);
            vec![prepend_fields(&fields, &fill(template, message, content_type))]
        }
        PayloadFormat::Template(template) => vec![fill(template, message, content_type)],
    };
    // Without `wait`, Discord confirms a message before it has tried to save it.
    let is_discord = *payload_format == PayloadFormat::Discord
        || url.address.host.to_string().contains("discord");
    if is_discord && !url.target.contains("wait=") {
        let separator = if url.target.contains('?') { '&' } else { '?' };
        url.target = format!("{}{separator}wait=true", url.target).into();
    }
    let request = |body| WebhookRequest { url: url.clone(), content_type: default_type, body };
    bodies.into_iter().map(request).collect()
}

fn find_header<'h>(headers: &[(&str, &'h str)], name: &str) -> Option<&'h str> {
    headers.iter().rfind(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| *value)
}

/// Returns whether `template` is a JSON request for Pushover, in which case the URL's query must be
/// moved into the body. Pushover's "Message API" expects its tokens in the body, but users put them
/// in the URL because templates can't refer to environment variables.
fn is_for_pushover(url: &HttpUrl, template: &str) -> bool {
    let is_object = template.starts_with('{') && starts_like_json(template);
    is_pushover(url) && is_object && template.contains("\"message\"")
}

/// Returns whether `url` is that of Pushover's "Message API". The host may be a relay.
pub(super) fn is_pushover(url: &HttpUrl) -> bool {
    url.path() == "/1/messages.json"
}

/// Inserts zero-width spaces so that chat services don't turn the text into mentions or links,
/// or a line that starts with a target's title into a heading, a quotation or a list.
fn defuse_links(text: &str) -> String {
    let mut lines = Vec::new();
    for line in text.split('\n') {
        let is_markup = line.trim_start().starts_with(['#', '>', '-', '+']);
        lines.push(format!("{}{line}", if is_markup { "\u{200b}" } else { "" }));
    }
    let text = lines.join("\n").replace('@', "@\u{200b}").replace("://", ":\u{200b}//");
    text.replace("](", "]\u{200b}(")
}

/// Returns the line that follows the text. It names the sender, because several may post to the same
/// channel.
pub(super) fn signature(message: &Notification) -> String {
    // Only an agent reports a manager's absence, and it gives its own name as that of the alert.
    let is_from_agent = message.events.iter().any(|event| {
        matches!(event.subject, Subject::Manager(_))
            && [event.was.condition, event.is.condition].contains(&Condition::Away)
    });
    format!("\nSent by {}", if is_from_agent { &message.alert } else { &message.manager })
}

/// Builds a chat message with the subject, one line per event, and the signature.
fn chat(message: &Notification, format: ChatFormat) -> String {
    let text = defuse_links(&format!("{}\n{}", message.subject(), message.text()));
    // A link must leave room for the text.
    let url = message.url().filter(|url| url.len() <= format.len_max / 4);
    let (last_line, suffix) = match (url, format.link_suffix) {
        (None, _) => (String::new(), format.suffix.to_string()),
        (Some(url), None) => (format!("\n{url}"), format.suffix.to_string()),
        (Some(url), Some([before, after])) => {
            (String::new(), format!("{before}{}{after}", json::quote(url)))
        }
    };
    let ending = signature(message).chars().map(format.escape).collect::<String>() + &last_line;
    let text = escape_and_truncate(&text, format.len_max - ending.len(), format.escape) + &ending;
    let quoted = match format.line_separator {
        Some(separator) => text.lines().map(json::quote).join(separator),
        None => json::quote(&text),
    };
    format!("{}{quoted}{suffix}", format.prefix)
}

/// Escapes `text` and truncates it to `len_max` UTF-16 code units. This also satisfies services
/// that count characters, since every character takes at least one unit.
fn escape_and_truncate(text: &str, len_max: usize, escape: fn(char) -> String) -> String {
    let mut out = String::new();
    // Reserve one UTF-16 code unit for the ellipsis.
    let mut remaining = len_max - 1;
    for escaped in text.chars().map(escape) {
        let len = escaped.encode_utf16().count();
        if len > remaining {
            return out + "…";
        }
        remaining -= len;
        out += &escaped;
    }
    out
}

/// Neutralizes the characters that Slack treats as markup (see "Formatting text for app surfaces"
/// in its documentation). HTML entities are avoided because Rocket.Chat, which accepts the same
/// format, would display them literally.
fn escape_slack(char: char) -> String {
    match char {
        '&' => "&\u{200b}".to_string(),
        '<' => "‹".to_string(),
        '>' => "›".to_string(),
        char => char.to_string(),
    }
}

fn escape_markdown(char: char) -> String {
    if r"\*_~`|<[".contains(char) { format!("\\{char}") } else { char.to_string() }
}

/// Removes the query from `url` and returns its parameters as JSON members, each followed by a
/// comma. Several services expect these parameters in the body. Those in `dropped` are left out.
fn take_query_as_fields(url: &mut HttpUrl, dropped: &[&str]) -> String {
    let target = std::mem::take(&mut url.target);
    let (path, query) = target.split_once('?').unwrap_or((&target, ""));
    url.target = path.into();

    let mut fields = String::new();
    for (name, value) in query_pairs(query).unwrap_or_default() {
        // Drop `parse_mode`, because it would make Telegram reject text that is not valid markup.
        if name == "parse_mode" || dropped.contains(&name.as_str()) {
            continue;
        }
        let value = match value.parse::<i64>() {
            Ok(number) => number.to_string(),
            Err(_) => json::quote(&value),
        };
        fields += &format!("{}:{value},", json::quote(&name));
    }
    fields
}

/// Inserts `fields` at the start of a serialized JSON object.
fn prepend_fields(fields: &str, body: &str) -> String {
    format!("{{{fields}{}", &body[1..])
}

/// Returns the incidents that the message opens, updates or closes. Outages that are already over
/// are omitted, so that nobody is paged for them.
fn incidents(message: &Notification) -> Vec<(&AlertEvent, Labels)> {
    let mut incidents = Vec::new();
    for event in message.events.iter().filter(|event| !event.is_past()) {
        let labels = event.labels.clone();
        let labels = labels.unwrap_or_else(|| Labels::plain(&event.subject, &message.manager));
        if labels.escalated {
            incidents.push((event, Labels { escalated: false, ..labels.clone() }));
        }
        incidents.push((event, labels));
    }
    incidents
}

/// Builds the body of a PagerDuty "Send an Alert Event" request. All events about the same target
/// or agent share a deduplication key, so a recovery resolves the incident and a retry does not
/// open a second one.
fn pagerduty(message: &Notification, event: &AlertEvent, labels: &Labels) -> String {
    let manager = text::truncate(labels.manager.as_str(), KEY_MANAGER_LEN_MAX);
    let name = event.subject.name().as_str();
    let key = if message.test {
        // Use a unique key, so that every test notification opens a new incident.
        format!("{manager}/test/{}", message.id)
    } else {
        let serial = labels.serial.map_or_default(|serial| format!("/{serial}"));
        let suffix = if labels.escalated { "/escalated" } else { "" };
        format!("{manager}/{}/{}{serial}{suffix}", event.subject.key(), labels.name)
    };
    let source = event.address.as_ref().map_or(name.to_string(), |address| address.to_string());
    let is_over = matches!(event.is.condition, Condition::Fine | Condition::Gone);
    let action = if is_over && !message.test { "resolve" } else { "trigger" };
    let urgency = if message.test { message.urgency() } else { event.urgency() };
    let severity = match urgency {
        Urgency::Urgent => "critical",
        Urgency::Warning => "warning",
        Urgency::Info => "info",
    };
    let summary = escape_and_truncate(&text::escape(&event.text), SUMMARY_LEN_MAX, String::from);
    json::object_text(|o| {
        o.str("event_action", action).str("dedup_key", &key).object("payload", |o| {
            o.str("summary", &summary)
                .str("source", text::truncate(&source, SOURCE_LEN_MAX))
                .str("severity", severity)
                .str("timestamp", &timestamp(event.is.since));
        });
        if let Some(url) = &event.url {
            o.objects("links", [url], |o, url| {
                o.str("href", url).str("text", "Open in tcpmon");
            });
        }
    })
}

/// Builds a JSON list of alerts for Alertmanager's "Alerts API".
fn alertmanager(message: &Notification) -> String {
    let incidents = incidents(message).into_iter();
    let alerts = incidents.map(|(event, labels)| alertmanager_alert(message, event, labels));
    format!("[{}]", alerts.join(","))
}

/// Builds one Alertmanager alert. Alertmanager identifies alerts by their labels, so the labels
/// say what is affected, but not what state it is in.
fn alertmanager_alert(message: &Notification, event: &AlertEvent, labels: Labels) -> String {
    let since = event.is.since.min(message.at);
    let is_alive = event.is.condition == Condition::Alive;
    let is_about_manager = matches!(event.subject, Subject::Manager(_));
    let (starts_at, ends_at) = if is_alive || message.test {
        (since, message.at.after(ALIVE_FIRING_FOR))
    } else if event.is_recovery() {
        (event.began(), event.is.since.before(CLOCK_SKEW_MARGIN).max(event.began()))
    } else if is_about_manager {
        (since, message.at.after(MANAGER_OFFLINE_FIRING_FOR))
    } else {
        (since, message.at.after(FIRING_FOR))
    };

    let Labels { manager, name, group, tags, serial, escalated, warning } = labels;
    let tags: Vec<&str> = tags.iter().map(|tag| tag.as_str()).collect();
    json::object_text(|o| {
        o.object("labels", |o| {
            o.str("alertname", if is_alive { "Watchdog" } else { "tcpmon" })
                .field("manager", &manager);
            if !is_about_manager {
                o.field(event.subject.key(), &name);
            }
            o.field("group", &group)
                .field("tags", &(!tags.is_empty()).then(|| tags.join(",")))
                .field("incident", &serial.map(|serial| serial.to_string()))
                .field("severity", &(warning && !escalated).then(|| "warning".to_string()))
                .field("escalated", &escalated.then(|| "true".to_string()));
        })
        .object("annotations", |o| {
            o.str("summary", &text::escape(&event.text));
        })
        .str("startsAt", &timestamp(starts_at))
        .str("endsAt", &timestamp(ends_at))
        .field("generatorURL", &event.url);
    })
}

/// Splits the path and query of an ntfy URL into the server's root and the topic: `/a/topic?q`
/// becomes `/a/?q` and `topic`.
fn topic(target: &str) -> (String, String) {
    let path_end = target.find('?').unwrap_or(target.len());
    let (path, query) = target.split_at(path_end);
    let path = path.trim_end_matches('/');
    let (before, topic) = path.rsplit_once('/').unwrap_or_default();
    (format!("{before}/{query}"), topic.to_string())
}

/// Returns the last value of a parameter in the query of `url`.
fn query_value(url: &HttpUrl, name: &str) -> Option<String> {
    let (_, query) = url.target.split_once('?')?;
    let pairs = query_pairs(query)?;
    pairs
        .iter()
        .rfind(|(known, _)| known.eq_ignore_ascii_case(name))
        .map(|(_, value)| value.clone())
}

/// The priorities of a push service.
struct Priorities {
    urgent: i64,
    warning: i64,
    info: i64,
}

impl Priorities {
    /// Returns the priority of `message`. Outages get the one that the user has `requested`, and no
    /// other message gets a higher one.
    fn choose(&self, message: &Notification, requested: Option<i64>) -> i64 {
        let priority = match message.urgency() {
            Urgency::Urgent => requested.unwrap_or(self.urgent),
            Urgency::Warning => self.warning,
            Urgency::Info => self.info,
        };
        priority.min(requested.unwrap_or(priority))
    }
}

/// Returns the valid ntfy priority, if any, that the user has set in a header or in the URL.
fn requested_priority(url: &HttpUrl, headers: &[(&str, &str)]) -> Option<i64> {
    let value = match NTFY_PRIORITY_NAMES.iter().find_map(|name| find_header(headers, name)) {
        Some(value) => value.to_string(),
        None => NTFY_PRIORITY_NAMES.iter().find_map(|name| query_value(url, name))?,
    };
    match value.trim().to_ascii_lowercase().as_str() {
        "1" | "min" => Some(1),
        "2" | "low" => Some(2),
        "3" | "default" => Some(3),
        "4" | "high" => Some(4),
        "5" | "max" | "urgent" => Some(5),
        _ => None,
    }
}

/// Builds an ntfy JSON message, which must be posted to the server's root.
///
/// The priority in the body overrides any other, so the `requested` one must be applied here.
fn ntfy(message: &Notification, topic: &str, requested: Option<i64>) -> String {
    let mut events = message.events.iter();
    let has_good_news =
        events.any(|event| event.closure.is_none() && event.is.condition != Condition::Gone);
    // In ntfy, priority 2 is low, 3 is the default and 4 is high. The tag appears as an emoji.
    let priority = Priorities { urgent: 4, warning: 3, info: 2 }.choose(message, requested);
    let tag = match message.urgency() {
        Urgency::Urgent => "red_circle",
        Urgency::Warning => "warning",
        Urgency::Info if !has_good_news => "white_circle",
        Urgency::Info => "green_circle",
    };
    let title = message.subject();
    let lines = text::truncate(&defuse_links(&message.text()), NTFY_BYTES_MAX).to_string();
    json::object_text(|o| {
        o.str("topic", topic)
            .str("title", text::truncate(&title, NTFY_TITLE_BYTES_MAX))
            .str("message", &(lines + &signature(message)))
            .field("priority", &priority)
            .field("tags", &vec![tag.to_string()])
            .field("click", &message.url().map(str::to_string));
    })
}

/// Builds a Gotify message. Its clients show plain text unless the `extras` ask for Markdown.
fn gotify(message: &Notification, url: &HttpUrl) -> String {
    let requested = numeric_priority(url).filter(|priority| (0..=10).contains(priority));
    // The Android app makes a sound from priority 4, and also vibrates from 8.
    let priority = Priorities { urgent: 8, warning: 5, info: 2 }.choose(message, requested);
    json::object_text(|o| {
        o.str("title", &push_title(message))
            .str("message", &push_text(message, GOTIFY_LEN_MAX))
            .field("priority", &priority);
        if let Some(link) = message.url().map(json::quote) {
            o.raw("extras", &format!(r#"{{"client::notification":{{"click":{{"url":{link}}}}}}}"#));
        }
    })
}

/// Builds a Pushover message, without the fields that the query of `url` supplies.
fn pushover(message: &Notification, url: &HttpUrl) -> String {
    let is_given = |name| query_value(url, name).is_some();
    // Pushover would reject an emergency that doesn't say how to repeat it.
    let highest = if is_given("retry") && is_given("expire") { 2 } else { 1 };
    let requested = numeric_priority(url).filter(|priority| (-2..=highest).contains(priority));
    // Priority 1 overrides the user's quiet hours, and -1 makes no sound.
    let priority = Priorities { urgent: 1, warning: 0, info: -1 }.choose(message, requested);
    let link = message.url().filter(|link| link.len() <= PUSHOVER_URL_LEN_MAX && !is_given("url"));
    json::object_text(|o| {
        if !is_given("title") {
            o.str("title", &push_title(message));
        }
        o.str("message", &push_text(message, PUSHOVER_LEN_MAX)).field("priority", &priority);
        if let Some(link) = link {
            o.str("url", link);
        }
    })
}

fn numeric_priority(url: &HttpUrl) -> Option<i64> {
    query_value(url, "priority")?.parse().ok()
}

fn push_title(message: &Notification) -> String {
    escape_and_truncate(&message.subject(), PUSH_TITLE_LEN_MAX, String::from)
}

fn push_text(message: &Notification, len_max: usize) -> String {
    let signature = signature(message);
    let lines = defuse_links(&message.text());
    escape_and_truncate(&lines, len_max - signature.len(), String::from) + &signature
}

/// Returns whether a template starts with `[`, or with a `{` that does not open a placeholder.
fn starts_like_json(template: &str) -> bool {
    let template = template.trim_start();
    template.starts_with('[') || template.starts_with('{') && !template.starts_with("{{")
}

/// Returns whether a template gives a JSON object or array for every message, or one on each line.
fn is_json(template: &str) -> bool {
    // The other placeholders are text, which is valid only inside a string.
    let text = template.replace("{{json}}", "{}").replace("{{count}}", "0");
    let is_document = |text: &str| {
        // Many receivers accept a line break inside a string.
        starts_like_json(text)
            && json::parse(text.replace(['\n', '\r', '\t'], " ").as_bytes()).is_ok()
    };
    is_document(&text) || text.trim().lines().all(is_document)
}

/// Substitutes the placeholders in a template. Unknown placeholders are left unchanged. Values are
/// escaped as `content_type` requires, unless the template is JSON, which many receivers read under
/// any type. In JSON, all values but `{{json}}` are escaped for use inside a string.
fn fill(template: &str, message: &Notification, content_type: &str) -> String {
    let content_type = if is_json(template) { JSON } else { content_type };
    let media_type = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    let mut out = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("{{") {
        out += before;
        let placeholder = after.split_once("}}");
        let value = placeholder.and_then(|(name, _)| value(message, name));
        let (Some((name, after_name)), Some(value)) = (placeholder, value) else {
            out += "{{";
            rest = after;
            continue;
        };
        match media_type.rsplit(['/', '+']).next() {
            Some("json" | "x-ndjson") if name != "json" => {
                let quoted = json::quote(&value);
                out += &quoted[1..quoted.len() - 1];
            }
            Some("x-www-form-urlencoded") => out += &percent_encode(&value),
            Some("xml" | "html") => out += &Html::text(value).into_string(),
            _ => out += &value,
        }
        rest = after_name;
    }
    out + rest
}

/// Returns the value of a template placeholder, or `None` if `name` is unknown or there are no
/// events.
pub fn value<'m>(message: &'m Notification, name: &str) -> Option<Cow<'m, str>> {
    let event = message.events.first()?;
    Some(match name {
        "id" => text::escape(&message.id),
        "alert" => message.alert.as_str().into(),
        "manager" => message.manager.as_str().into(),
        "subject" => message.subject().into(),
        "text" => message.text().into(),
        "count" => message.events.len().to_string().into(),
        "kind" => event.on.as_str().into(),
        "target" => event.subject.name().as_str().into(),
        "state" => event.state_name().into(),
        "was" => event.was.condition.display_name(&event.subject).into(),
        "why" => event.why.map_or("", |why| why.as_str()).into(),
        "since" => timestamp(event.is.since).into(),
        "url" => message.url().unwrap_or_default().into(),
        "json" => message.json().into(),
        _ => return None,
    })
}

#[cfg(test)]
pub(super) mod tests {
    use std::fs;
    use std::path::PathBuf;

    use super::*;
    use crate::base::json::{Value, parse, quote};
    use crate::model::alert::PLACEHOLDERS;
    use crate::net::delivery::examples::{
        ALIVE, AWAY, DOWN, HOSTILE, MISSED, UP, example, message,
    };

    fn posted(message: &Notification, form: &PayloadFormat) -> WebhookRequest {
        let url = "http://10.0.0.2:8080/ops?chat_id=-1001&parse_mode=HTML&routing_key=01234567890123456789012345678901";
        build_requests(message, &url.parse().unwrap(), form, &[]).remove(0)
    }

    /// A message of one event with this text.
    fn message_with_text(text: &str) -> Notification {
        message(&[&format!(
            r#"{{"kind":"down","target":"web","state":"down","was":"up","since":1764037800000,"text":{},"agents":[]}}"#,
            quote(text)
        )])
    }

    /// A field of a JSON object, by the keys that lead to it. `0` is the first item of a list.
    fn at<'a>(value: &Value<'a>, path: &str) -> Value<'a> {
        path.split('.').fold(*value, |value, key| match value.array() {
            Some(items) => items[key.parse::<usize>().unwrap()],
            None => value.get(key).unwrap_or_else(|| panic!("{path} in {value:?}")),
        })
    }

    /// A text of 1 to `max` UTF-16 units.
    fn text_at(value: &Value<'_>, path: &str, max: usize) -> String {
        let text =
            at(value, path).str().unwrap_or_else(|| panic!("{path}: not a text")).into_owned();
        let len = text.encode_utf16().count();
        assert!((1..=max).contains(&len), "{path}: {len}");
        text
    }

    /// Fails unless a request is as the service's documents want it. Returns the text that people see.
    fn checked(form: &PayloadFormat, post: &WebhookRequest) -> String {
        assert_eq!(post.content_type, JSON);
        let body = parse(post.body.as_bytes()).expect(&post.body);
        match form {
            PayloadFormat::Slack => {
                let text = text_at(&body, "text", 4_000);
                assert!(text.split('&').skip(1).all(|part| part.starts_with('\u{200b}')), "{text}");
                assert!(!text.contains(['<', '>']), "{text}");
                assert_eq!(at(&body, "mrkdwn").bool(), Some(false));
                text.replace('‹', "<").replace('›', ">").replace("&\u{200b}", "&")
            }
            PayloadFormat::Discord => {
                let text = text_at(&body, "content", 2_000);
                let mut text = text.chars();
                assert_eq!(at(&body, "allowed_mentions.parse").array(), Some(Vec::new()));
                // A webhook may set `SUPPRESS_EMBEDS` and `SUPPRESS_NOTIFICATIONS`.
                assert_eq!(at(&body, "flags").u64().unwrap() & !(1 << 12), 1 << 2);
                let mut shown = String::new();
                while let Some(char) = text.next() {
                    assert!(!"*_~`|<[".contains(char), "{shown}{char}");
                    shown.push(if char == '\\' { text.next().unwrap() } else { char });
                }
                shown
            }
            PayloadFormat::Teams => {
                assert!(post.body.len() <= 28 * 1024, "{}", post.body.len());
                assert_eq!(text_at(&body, "type", 9), "message");
                let card = "application/vnd.microsoft.card.adaptive";
                assert_eq!(text_at(&body, "attachments.0.contentType", 99), card);
                assert_eq!(text_at(&body, "attachments.0.content.type", 99), "AdaptiveCard");
                assert_eq!(text_at(&body, "attachments.0.content.version", 9), "1.2");
                let lines = at(&body, "attachments.0.content.body").array().unwrap();
                let line = |line| {
                    assert_eq!(text_at(line, "type", 99), "RichTextBlock");
                    assert_eq!(text_at(line, "inlines.0.type", 99), "TextRun");
                    let text = text_at(line, "inlines.0.text", 4_000);
                    assert!(!text.contains('\n'));
                    text
                };
                lines.iter().map(line).join("\n")
            }
            PayloadFormat::Telegram => {
                assert_eq!(post.url.to_string(), "http://10.0.0.2:8080/ops");
                assert!(post.body.contains(r#""chat_id":-1001,"#), "{}", post.body);
                assert!(body.get("parse_mode").is_none());
                text_at(&body, "text", 4_096)
            }
            PayloadFormat::PagerDuty => {
                assert_eq!(post.url.to_string(), "http://10.0.0.2:8080/ops");
                assert_eq!(text_at(&body, "routing_key", 32).len(), 32);
                assert!(["trigger", "resolve"].contains(&&*text_at(&body, "event_action", 9)));
                text_at(&body, "dedup_key", 255);
                text_at(&body, "payload.source", 255);
                let severities = ["critical", "error", "warning", "info"];
                assert!(severities.contains(&&*text_at(&body, "payload.severity", 9)));
                text_at(&body, "payload.summary", 1_024)
            }
            PayloadFormat::Alertmanager => {
                let alerts = body.array().unwrap();
                for alert in &alerts {
                    text_at(alert, "labels.alertname", 99);
                    let labels = at(alert, "labels").object().unwrap();
                    assert!(
                        labels.iter().all(|label| label.value.str().is_some_and(|v| !v.is_empty()))
                    );
                    let [from, until] = ["startsAt", "endsAt"].map(|key| text_at(alert, key, 24));
                    assert!(from <= until && from.ends_with('Z') && until.ends_with('Z'));
                }
                text_at(&alerts[0], "annotations.summary", 99_999)
            }
            _ => panic!("no documents of {form}"),
        }
    }

    const SERVICES: [PayloadFormat; 6] = [
        PayloadFormat::Slack,
        PayloadFormat::Discord,
        PayloadFormat::Teams,
        PayloadFormat::Telegram,
        PayloadFormat::PagerDuty,
        PayloadFormat::Alertmanager,
    ];

    #[test]
    fn a_title_at_the_start_of_a_line_is_not_markup() {
        let text = defuse_links("hq: # till down\n# till down\n> oven up\nnas up");
        assert_eq!(text, "hq: # till down\n\u{200b}# till down\n\u{200b}> oven up\nnas up");
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn every_request_is_as_the_service_documents_it() {
        for form in SERVICES {
            for text in [
                r#"say "hello" \o/ 'x' {"a":[1]}"#,
                "first\r\nsecond\u{2028}third",
                "🦀 down 👨‍👩‍👧 水",
                "\u{0}\u{1b}[2J\u{7f}\u{202e}",
                "*a* _b_ ~c~ `d` ||e|| # f & <b> ```g```",
            ] {
                let shown = checked(&form, &posted(&message_with_text(text), &form));
                let shown = shown.trim_end_matches("\nSent by hq");
                assert!(shown.ends_with(&*text::escape(text)), "{form}: {shown}");
            }
            for letter in ["x", "🦀", "水", "&", "\"", "*", "@"] {
                let shown =
                    checked(&form, &posted(&message_with_text(&letter.repeat(10_000)), &form));
                let is_whole = form == PayloadFormat::Alertmanager;
                assert!(
                    is_whole || shown.trim_end_matches("\nSent by hq").ends_with('…'),
                    "{form}: {letter}"
                );
            }
            let short = UP.replace("mail up from all 2 agents after 15 min", "a up after 5s");
            for event in [DOWN, &short] {
                checked(&form, &posted(&message(&vec![event; 500]), &form));
            }
        }
    }

    #[test]
    fn nothing_from_outside_mentions_anybody_or_makes_a_link() {
        let text = "@channel @everyone @here <!channel> <@U1> <@&2> [x](http://h/) ![y](https://h/) <http://h|z>";
        for form in [
            PayloadFormat::Slack,
            PayloadFormat::Discord,
            PayloadFormat::Teams,
            PayloadFormat::Telegram,
        ] {
            let shown = checked(&form, &posted(&message_with_text(text), &form));
            for live in ["@channel", "@everyone", "@here", "@U1", "http://", "https://", "]("] {
                assert!(!shown.contains(live), "{form}: {live} in {shown}");
            }
            assert!(shown.replace('\u{200b}', "").contains(text), "{form}: {shown}");
        }
    }

    #[test]
    fn an_incident_is_closed_by_the_end_of_its_problem() {
        let up = DOWN.replace(r#""state":"down","was":"up""#, r#""state":"up","was":"down""#);
        let up = up.replace(r#""kind":"down""#, r#""kind":"up""#);
        let past = up.replace(r#""kind":"up""#, r#""kind":"down""#);
        let url = "http://h/v2/enqueue?routing_key=x".parse().unwrap();
        let pages = |events: &[&str]| -> Vec<(String, String)> {
            let posts = build_requests(&message(events), &url, &PayloadFormat::PagerDuty, &[]);
            let bodies = posts.iter().map(|post| parse(post.body.as_bytes()).unwrap());
            let text = |body: &Value<'_>, key| text_at(body, key, 255);
            bodies.map(|body| (text(&body, "event_action"), text(&body, "dedup_key"))).collect()
        };
        let page = |action: &str, key: &str| (action.to_string(), key.to_string());
        let both = [page("trigger", "hq/target/db"), page("trigger", "hq/agent/shed")];
        assert_eq!(pages(&[DOWN, AWAY]), both);
        assert_eq!(pages(&[&up]), [page("resolve", "hq/target/db")]);
        assert_eq!(pages(&[DOWN, &past]), [page("trigger", "hq/target/db")]);
        assert_eq!(pages(&[&past]), []);

        let alert = |message: &Notification| posted(message, &PayloadFormat::Alertmanager).body;
        let labels = r#""labels":{"alertname":"tcpmon","manager":"hq","target":"db"}"#;
        // It was sent at 02:30:10.
        for (event, times) in [
            (DOWN, r#""startsAt":"2025-11-25T02:30:00.000Z","endsAt":"2025-11-25T03:30:10.000Z""#),
            (&up, r#""startsAt":"2025-11-25T02:30:00.000Z","endsAt":"2025-11-25T02:30:00.000Z""#),
        ] {
            let body = alert(&message(&[event]));
            assert!(body.contains(labels) && body.contains(times), "{body}");
        }
        assert_eq!(alert(&message(&[&past])), "[]");
        // A test is seen, too.
        let test = Notification { test: true, ..message(&[&up]) };
        assert!(alert(&test).contains(r#""endsAt":"2025-11-25T02:40:10.000Z""#));
        assert!(posted(&test, &PayloadFormat::PagerDuty).body.contains("trigger"));
    }

    #[test]
    fn an_incident_is_sent_under_its_own_labels() {
        let labels =
            r#"{"labels":{"manager":"m","name":"old","group":"shop","tags":["a","b"],"serial":2},"#;
        let message = message(&[&DOWN.replacen('{', labels, 1)]);
        let alert = posted(&message, &PayloadFormat::Alertmanager).body;
        let expected = r#"{"alertname":"tcpmon","manager":"m","target":"old","group":"shop","tags":"a,b","incident":"2"}"#;
        assert!(alert.contains(expected), "{alert}");
        let page = posted(&message, &PayloadFormat::PagerDuty).body;
        assert!(page.contains(r#""dedup_key":"m/target/old/2""#), "{page}");
    }

    #[test]
    fn an_escalated_problem_has_two_incidents_until_its_recovery() {
        let (first, second) = ("hq/target/db", "hq/target/db/escalated");
        let url = "http://h/v2/enqueue?routing_key=x".parse().unwrap();
        for (state, action, keys) in [
            ("down", "trigger", vec![second]),
            ("flapping", "trigger", vec![first]),
            ("slow", "trigger", vec![first]),
            ("up", "resolve", vec![first, second]),
        ] {
            let message = message(&[&format!(
                r#"{{"kind":"slow","target":"db","state":"{state}","was":"slow","since":1,"text":"x","agents":[],
                "labels":{{"manager":"hq","name":"db","tags":[],"escalated":true}}}}"#
            )]);
            let pages = build_requests(&message, &url, &PayloadFormat::PagerDuty, &[]);
            assert_eq!(pages.len(), keys.len(), "{state}");
            for (page, key) in pages.iter().zip(keys) {
                let expected = format!(r#""event_action":"{action}","dedup_key":"{key}""#);
                assert!(page.body.contains(&expected), "{}", page.body);
            }
            let alerts = posted(&message, &PayloadFormat::Alertmanager).body;
            for labels in [r#""target":"db"}"#, r#""target":"db","escalated":"true"}"#] {
                assert_eq!(alerts.matches(labels).count(), 1, "{alerts}");
            }
        }
    }

    fn pushed(message: &Notification, format: &str, query: &str) -> WebhookRequest {
        let url = format!("http://h/1/messages.json?token=t{query}").parse().unwrap();
        build_requests(message, &url, &format.parse().unwrap(), &[]).remove(0)
    }

    #[test]
    fn gotify_and_pushover_follow_urgency() {
        let test = Notification { test: true, ..message(&[UP]) };
        let messages = [message(&[DOWN, UP]), test, message(&[HOSTILE]), message(&[UP])];
        for (format, query, expected) in [
            ("gotify", "", [8, 8, 5, 2]),
            ("gotify", "&priority=10", [10, 10, 5, 2]),
            ("gotify", "&priority=3", [3, 3, 3, 2]),
            ("gotify", "&priority=-1", [8, 8, 5, 2]),
            ("pushover", "", [1, 1, 0, -1]),
            ("pushover", "&priority=0", [0, 0, 0, -1]),
            ("pushover", "&priority=-2", [-2, -2, -2, -2]),
            ("pushover", "&priority=2&retry=60&expire=600", [2, 2, 0, -1]),
            ("pushover", "&priority=2&retry=60", [1, 1, 0, -1]),
            ("pushover", "&priority=high", [1, 1, 0, -1]),
        ] {
            for (message, priority) in messages.iter().zip(expected) {
                let body = pushed(message, format, query).body;
                let (_, rest) = body.split_once(r#""priority":"#).unwrap();
                assert_eq!(rest, format!("{priority}}}"), "{format} {query}");
            }
        }
    }

    #[test]
    fn gotify_and_pushover_get_the_reason_and_the_link_within_their_limits() {
        for (format, len_max, link_path) in [
            ("gotify", 65_535 / 3, "extras.client::notification.click.url"),
            ("pushover", 1_024, "url"),
        ] {
            for filler in ["", "x", "🦀", "水", "\"", "http://h/"] {
                let mut message = message_with_text(&format!("disk full{}", filler.repeat(30_000)));
                message.events[0].title = Some(format!("disk{}", filler.repeat(300)));
                message.events[0].url = Some("http://hq/web".to_string());
                let request = pushed(&message, format, "");
                assert_eq!(request.content_type, JSON);
                let body = parse(request.body.as_bytes()).unwrap();
                assert!(text_at(&body, "title", 250).starts_with("disk"));
                let text = text_at(&body, "message", len_max);
                assert!(text.starts_with("disk full") && !text.contains("://"), "{text}");
                assert_eq!(text.ends_with("…\nSent by hq"), !filler.is_empty());
                assert_eq!(text_at(&body, link_path, 512), "http://hq/web");
            }
        }
    }

    #[test]
    fn pushover_gets_each_field_once_and_no_link_that_it_would_reject() {
        let mut message = message_with_text("full");
        for (format, query, link_len, expected) in [
            (
                "pushover",
                "&html=1",
                513,
                r#""title":"web down","message":"full\nSent by hq","priority":1}"#,
            ),
            (
                "pushover",
                "&title=a&url=b",
                9,
                r#""title":"a","url":"b","message":"full\nSent by hq","priority":1}"#,
            ),
            (
                r#"{"message":"{{subject}}"}"#,
                "&priority=1",
                9,
                r#""priority":1,"message":"web down"}"#,
            ),
        ] {
            message.events[0].url = Some("x".repeat(link_len));
            let request = pushed(&message, format, query);
            assert_eq!(&*request.url.target, "/1/messages.json");
            assert_eq!(request.body, format!(r#"{{"token":"t",{expected}"#));
        }
    }

    #[test]
    fn a_requested_ntfy_priority_applies_to_outages_and_tests() {
        let test = Notification { test: true, ..message(&[UP]) };
        let messages = [message(&[AWAY]), test, message(&[HOSTILE]), message(&[UP])];
        for (query, headers, expected) in [
            ("", &[][..], [4, 4, 3, 2]),
            ("?priority=5", &[], [5, 5, 3, 2]),
            ("?auth=x&p=max", &[], [5, 5, 3, 2]),
            ("", &[("X-Priority", "Urgent")], [5, 5, 3, 2]),
            ("?priority=5", &[("Prio", "low")], [2, 2, 2, 2]),
            // ntfy would reject the message if this took effect.
            ("?priority=9", &[], [4, 4, 3, 2]),
        ] {
            let url = format!("http://h/ops{query}").parse().unwrap();
            let priorities = messages.each_ref().map(|message| {
                let body =
                    build_requests(message, &url, &PayloadFormat::Ntfy, headers).remove(0).body;
                at(&parse(body.as_bytes()).unwrap(), "priority").u64().unwrap()
            });
            assert_eq!(priorities, expected, "{query} {headers:?}");
        }
    }

    /// For Alertmanager, a watchdog is an alert that always fires, under this name.
    #[test]
    fn a_manager_is_named_once_and_alive_is_a_watchdog() {
        for (event, expected) in [
            (
                ALIVE,
                r#"[{"labels":{"alertname":"Watchdog","manager":"hq"},"annotations":{"summary":"manager hq is alive"},"startsAt":"2025-11-25T02:30:10.000Z","endsAt":"2025-11-25T02:40:10.000Z"}]"#,
            ),
            (
                MISSED,
                r#"[{"labels":{"alertname":"tcpmon","manager":"hq"},"annotations":{"summary":"no contact with manager hq for 5m, says attic"},"startsAt":"2025-11-25T02:25:10.000Z","endsAt":"2025-12-25T02:30:10.000Z"}]"#,
            ),
        ] {
            assert_eq!(posted(&message(&[event]), &PayloadFormat::Alertmanager).body, expected);
        }
    }

    #[test]
    fn a_webhooks_host_tells_its_form() {
        for (url, form) in [
            ("https://ntfy.sh/topic", PayloadFormat::Ntfy),
            ("https://ntfy.example.org/topic", PayloadFormat::Ntfy),
            ("https://hooks.slack.com/services/T/B/x", PayloadFormat::Slack),
            ("https://discord.com/api/webhooks/1/x", PayloadFormat::Discord),
            ("https://api.telegram.org/bot1:x/sendMessage?chat_id=1", PayloadFormat::Telegram),
            ("https://events.eu.pagerduty.com/v2/enqueue?routing_key=x", PayloadFormat::PagerDuty),
            ("https://hc-ping.com/ntfy", PayloadFormat::Json),
        ] {
            assert_eq!(PayloadFormat::detect(&url.parse().unwrap()), form, "{url}");
        }
    }

    fn template(text: &str) -> PayloadFormat {
        PayloadFormat::Template(text.to_string())
    }

    #[test]
    fn bodies_are_as_documented() {
        let custom = r#"{"title":"{{subject}}","body":"{{text}}","tcpmon":{{json}}}"#;
        for (file, form) in [
            ("json.json", PayloadFormat::Json),
            ("slack.json", PayloadFormat::Slack),
            ("ntfy.json", PayloadFormat::Ntfy),
            ("discord.json", PayloadFormat::Discord),
            ("teams.json", PayloadFormat::Teams),
            ("telegram.json", PayloadFormat::Telegram),
            ("pagerduty.json", PayloadFormat::PagerDuty),
            ("alertmanager.json", PayloadFormat::Alertmanager),
            ("template.json", template(custom)),
        ] {
            let post = posted(&example(), &form);
            golden(file, &post.body);
            assert_eq!(post.content_type, JSON, "{file}");
            let is_shown = form != PayloadFormat::Json || documented().contains(&post.body);
            assert!(is_shown, "{file} is not what docs/reference/alerts.md shows");
        }
    }

    #[test]
    fn every_form_links_to_the_page_in_its_own_way() {
        const URL: &str = "https://example.org/target/db_1";
        let mut message = example();
        message.events[0].url = Some(URL.to_string());
        message.events[1].text = "x".repeat(5_000);
        for (form, before, after) in [
            (PayloadFormat::Json, r#""url":""#, r#"","count""#),
            (PayloadFormat::Slack, r"…\nSent by hq\n", "\""),
            (PayloadFormat::Discord, r"…\nSent by hq\n", "\""),
            (template(r#"{"url":"{{url}}"}"#), r#""url":""#, "\""),
            (PayloadFormat::Ntfy, r#""click":""#, "\""),
            (PayloadFormat::Teams, r#"Action.OpenUrl","title":"Open in tcpmon","url":""#, "\""),
            (PayloadFormat::Telegram, r"…\nSent by hq\n", "\""),
            (PayloadFormat::PagerDuty, r#""links":[{"href":""#, "\""),
            (PayloadFormat::Alertmanager, r#""generatorURL":""#, "\""),
        ] {
            let webhook = "https://example.org/hook".parse().unwrap();
            let body = build_requests(&message, &webhook, &form, &[]).remove(0).body;
            assert!(body.contains(&format!("{before}{URL}{after}")), "{form:?}: {body}");
            parse(body.as_bytes()).expect(&body);
        }
    }

    #[test]
    fn text_from_outside_is_escaped_in_every_form() {
        let message = message(&[HOSTILE]);
        let json_template = template(r#"{"a":"{{text}}","b":{{json}}}"#);
        for form in [PayloadFormat::Json, PayloadFormat::Slack, PayloadFormat::Ntfy, json_template]
        {
            let post = posted(&message, &form);
            assert_eq!(post.body, text::escape(&post.body), "{form:?}");
            parse(post.body.as_bytes()).expect(&post.body);
        }
        let plain = r#"banner \x1b[2J<b>"$(id)"&\x0d\x0a\x00\u{202e}ok\"#;
        let of = |form, key: &str| {
            let body = posted(&message, &form).body;
            parse(body.as_bytes()).unwrap().get(key).unwrap().str().unwrap().to_string()
        };
        assert_eq!(of(PayloadFormat::Ntfy, "message"), format!("{plain}\nSent by hq"));
        let chat = plain.replace('<', "‹").replace('>', "›").replace('&', "&\u{200b}");
        assert_eq!(of(PayloadFormat::Slack, "text"), format!("web slow\n{chat}\nSent by hq"));
        assert_eq!(of(template(r#"{"a":"{{text}}"}"#), "a"), plain);
        assert_eq!(posted(&message, &template("{{text}}")).body, plain);
    }

    #[test]
    fn templates_are_filled() {
        let message = example();
        let whole = message.json();
        for (text, expected) in [
            ("", ""),
            ("plain", "plain"),
            ("{{target}} is {{state}}, was {{was}}", "db is down, was up"),
            ("{{id}} {{alert}} {{manager}}", "8f3a52c10e6d4b97 ops hq"),
            (
                "{{kind}}: {{why}} since {{since}} ({{count}})",
                "down: refused since 2025-11-25T02:30:00.000Z (2)",
            ),
            ("{{subject}}", "db down; mail up"),
            ("{{json}}", &whole),
            ("{{nothing}} {{target", "{{nothing}} {{target"),
            ("{{{{target}}}}", "{{db}}"),
            ("{{ target }} {target} }}", "{{ target }} {target} }}"),
            (" [\"{{target}}\"]", " [\"db\"]"),
            (r#"{"a":{"b":"{{target}}"}}"#, r#"{"a":{"b":"db"}}"#),
            (r#"{"a":{{count}}}"#, r#"{"a":2}"#),
            (r#"{"a":{{json}}}"#, &format!(r#"{{"a":{whole}}}"#)),
        ] {
            assert_eq!(posted(&message, &template(text)).body, expected, "{text}");
        }
        let escaped = posted(&message, &template(r#"["{{text}}"]"#)).body;
        assert!(escaped.contains("refused\\nmail"), "{escaped}");
        for (text, content_type) in [
            ("{\"a\":1}", JSON),
            ("\n [1]", JSON),
            ("{{json}}", TEXT),
            ("{{subject}}", TEXT),
            ("", TEXT),
            ("x{", TEXT),
        ] {
            let post = posted(&message, &template(text));
            assert_eq!(post.content_type, content_type, "{text}");
        }
    }

    #[test]
    fn a_json_template_is_escaped_as_json_under_any_type() {
        const FORM: &str = "application/x-www-form-urlencoded";
        let message = message(&[HOSTILE]);
        for text in [
            r#" {"a": "{{text}}", "n": {{count}}, "all": {{json}}}"#,
            r#"["{{text}}"]"#,
            "{\"a\": \"Alert:\n{{text}}\"}",
            "{\"index\": {}}\n{\"a\": \"{{text}}\"}\n",
            "{{json}}",
        ] {
            for content_type in [TEXT, FORM, "text/html"] {
                assert_eq!(
                    fill(text, &message, content_type),
                    fill(text, &message, JSON),
                    "{text}"
                );
            }
        }
        let plain = message.text();
        for text in [
            "[{{text}}]",
            "[1] {{text}}",
            r#"["{{text}}"] failed"#,
            r#""{{text}}""#,
            "{a: {{text}}}",
        ] {
            assert_eq!(fill(text, &message, TEXT), text.replace("{{text}}", &plain));
            assert_eq!(
                fill(text, &message, FORM),
                text.replace("{{text}}", &percent_encode(&plain))
            );
        }
    }

    #[test]
    fn every_placeholder_has_a_value() {
        let mut message = example();
        message.events[0].url = Some("https://example.org/".to_string());
        for name in PLACEHOLDERS {
            assert!(value(&message, name).is_some_and(|v| !v.is_empty()), "{name}");
        }
        assert_eq!(value(&example(), "address"), None);
    }

    #[test]
    fn an_ntfy_topic_is_the_last_part_of_the_path() {
        for (target, root, name) in [
            ("/ops", "/", "ops"),
            ("/ops/", "/", "ops"),
            ("/a/ops", "/a/", "ops"),
            ("/ops?auth=x/y", "/?auth=x/y", "ops"),
            ("/", "/", ""),
        ] {
            let expected = (root.to_string(), name.to_string());
            assert_eq!(topic(target), expected, "{target}");
        }
        let url = "http://10.0.0.2:8080/ops".parse().unwrap();
        for (form, expected) in [
            (PayloadFormat::Ntfy, "http://10.0.0.2:8080/"),
            (PayloadFormat::Slack, "http://10.0.0.2:8080/ops"),
        ] {
            assert_eq!(build_requests(&example(), &url, &form, &[])[0].url.to_string(), expected);
        }
    }

    #[test]
    fn ntfy_messages_have_a_priority_and_a_size_limit() {
        let many = vec![DOWN; 500];
        for (events, priority, tag) in [
            (vec![DOWN, UP], 4, "red_circle"),
            (vec![UP], 2, "green_circle"),
            (vec![AWAY, UP], 4, "red_circle"),
            (vec![HOSTILE], 3, "warning"),
            (many, 4, "red_circle"),
        ] {
            let body = posted(&message(&events), &PayloadFormat::Ntfy).body;
            let value = parse(body.as_bytes()).unwrap();
            assert_eq!(value.get("priority").unwrap().u64(), Some(priority));
            let tags = value.get("tags").unwrap().array().unwrap();
            assert_eq!((tags[0].str().as_deref(), tags.len()), (Some(tag), 1));
            assert!(value.get("message").unwrap().str().unwrap().len() <= 4096);
            assert!(body.len() <= 2 * 4096);
        }
    }

    /// Compares with a golden file in `tests/data/alerts`; `TCPMON_BLESS=1` rewrites it.
    pub fn golden(file: &str, text: &str) {
        let path = root().join("tests/data/alerts").join(file);
        if std::env::var_os("TCPMON_BLESS").is_some() {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, format!("{text}\n")).unwrap();
        }
        let expected = fs::read_to_string(&path).unwrap_or_default();
        assert!(format!("{text}\n") == expected, "{file} differs; it is now:\n{text}");
    }

    pub fn root() -> PathBuf {
        env!("CARGO_MANIFEST_DIR").into()
    }

    /// The JSON examples in the documentation, without the space between tokens.
    pub fn documented() -> Vec<String> {
        let docs = fs::read_to_string(root().join("docs/reference/alerts.md")).unwrap();
        let blocks = docs.split("```json\n").skip(1);
        let blocks = blocks.map(|block| block.split("\n```").next().unwrap_or_default());
        blocks.map(compact).collect()
    }

    fn compact(json: &str) -> String {
        let (mut quoted, mut escaped) = (false, false);
        let mut out = String::new();
        for char in json.chars() {
            if !quoted && char.is_whitespace() {
                continue;
            }
            quoted ^= char == '"' && !escaped;
            escaped = char == '\\' && !escaped;
            out.push(char);
        }
        out
    }

    #[test]
    fn news_of_a_missing_manager_is_signed_by_the_agent() {
        let back = MISSED.replace(r#""away","was":"connected""#, r#""connected","was":"away""#);
        for (event, sender) in [(MISSED, "attic"), (&back, "attic"), (ALIVE, "hq"), (AWAY, "hq")] {
            let message = Notification { alert: "attic".parse().unwrap(), ..message(&[event]) };
            assert_eq!(signature(&message), format!("\nSent by {sender}"), "{event}");
        }
    }

    #[test]
    fn discord_and_telegram_are_silent_only_if_every_event_is_info() {
        let past = UP.replace(r#""kind":"up""#, r#""kind":"down""#);
        for (message, is_silent) in [
            (message(&[UP]), true),
            (message(&[UP, &past]), true),
            (message(&[DOWN, UP]), false),
            (message(&[HOSTILE, UP]), false),
            (Notification { test: true, ..message(&[UP]) }, false),
        ] {
            for (form, flag) in [
                (PayloadFormat::Discord, r#""flags":4100"#),
                (PayloadFormat::Telegram, r#""disable_notification":true"#),
            ] {
                let body = posted(&message, &form).body;
                parse(body.as_bytes()).expect(&body);
                assert_eq!(body.contains(flag), is_silent, "{body}");
            }
        }
    }

    #[test]
    fn a_choice_of_sound_in_the_url_for_telegram_is_kept() {
        let url = "http://10.0.0.2/?chat_id=1&disable_notification=false".parse().unwrap();
        let body = &build_requests(&message(&[UP]), &url, &PayloadFormat::Telegram, &[])[0].body;
        assert_eq!(body.matches("disable_notification").count(), 1, "{body}");
        assert!(body.contains(r#""disable_notification":"false""#), "{body}");
    }
}
