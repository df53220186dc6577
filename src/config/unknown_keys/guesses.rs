//! The keys that people try, and what they usually mean by them.
//!
//! An entry's kind is recognised by a *mark*, a key that only such entries can have. That works even
//! if the entry is invalid.
//!
//! A remedy has no example value, because whoever pastes it would lose their own. A maintenance
//! window is the exception, because its form can't be guessed.

use super::{MUTING_STEMS, WINDOW_EXAMPLE, did_you_mean};
use crate::base::json::{Kind, Value};
use crate::base::text::closest_match;
use crate::config::parse_context::scalar;
use crate::config::synonyms;
use crate::model::http::compact_json;

/// Rows of stems, as [`Words::has_any`] takes them, and their result. The first match that works counts.
type Table = &'static [(&'static [&'static str], &'static str)];

/// Keys that people try for the list of targets.
pub const TARGETS_GUESSES: [&str; 7] =
    ["monitors", "checks", "endpoints", "probes", "devices", "websites", "urls"];
/// Parts of the keys that people try for the receivers of alerts.
const RECEIVER_STEMS: [&str; 11] = [
    "alert", "alarm", "notif", "receiver", "webhook", "mail", "smtp", "ntfy", "slack", "discord",
    "telegram",
];
/// What people write as the `type` of a receiver when they mean its delivery method.
const DELIVERY_TYPES: [&str; 7] = ["webhook", "email", "mail", "smtp", "command", "script", "exec"];
const MUTING: &str = r#"to send no alerts, write "alerts": false"#;
const QUERY: &str = r#"give the address as "dns://SERVER/NAME?type=TYPE""#;
const WINDOW_STEMS: [&str; 3] = ["maint", "downtime", "window"];
const SERVING: &str = "start the manager with --http HOST:PORT";
const RUNNING: &str = r#"write "run": ["PROGRAM", "ARGUMENT"]"#;
const QUIET: &str = r#"give a receiver "quiet": "HH:MM-HH:MM""#;

/// Whole keys for which the most similar key would be bad advice, each after the mark of its entry.
const WHOLE_KEYS: &[(&str, &[&str], &str)] = &[
    ("hosts", &["port", "ports"], r#"give each target its own "host" and "port""#),
    ("hosts", &TARGETS_GUESSES, r#"did you mean "targets"?"#),
    ("hosts", &["metrics"], SERVING),
    ("webhook", &["url"], r#"did you mean "webhook"?"#),
    ("group_wait", &["command"], RUNNING),
    ("targets", &["group", "groups"], r#"write "targets": ["group:NAME"]"#),
    ("weekly", &["daily"], r#"write "weekly": "daily HH:MM-HH:MM""#),
    ("group_wait", &["delay", "after"], r#"set "outage_after" outside the receiver, on targets"#),
    ("key_file", &["key"], r#"did you mean "key_file"?"#),
    ("paused", &["alert"], MUTING),
    ("paused", &["disabled"], r#"did you mean "paused"?"#),
    ("paused", &["active"], r#"did you mean "enabled"?"#),
    ("paused", &["id"], r#"write it as the "name", or as a "comment""#),
    ("paused", &["label"], r#"write it as the "name", or as the "title""#),
    ("family", &["server", "hostname"], r#"did you mean "host"?"#),
    ("family", &["endpoint", "target", "uri"], r#"did you mean "address"?"#),
    ("family", &["ports", "services"], r#"write one target for each "port""#),
    ("family", &["check", "kind", "preset", "proto", "scheme"], r#"did you mean "type"?"#),
    ("family", &["ping", "icmp"], r#"give the address as "ping://HOST""#),
    ("family", &["http", "https"], "give the address as a URL"),
    ("family", &["ssl", "secure"], r#"did you mean "tls"?"#),
    ("family", &["every", "frequency", "period"], r#"did you mean "interval"?"#),
    ("status", &["match"], r#"did you mean "body"?"#),
];

/// The tables of remedies, each after the mark of the entries that it applies to.
const TABLES: [(&str, Table); 10] = [
    ("hosts", FLEET),
    ("hosts", LISTENING),
    ("hide", LISTENING),
    ("grace", HEARTBEAT),
    ("down_when", SETTINGS),
    ("family", CONNECTION),
    ("paused", ANY_TARGET),
    ("status", &[(&["regex"], r#"write plain text as "body" or "body_absent""#)]),
    ("group_wait", RECEIVER),
    ("weekly", WINDOW),
];

const SECTIONS: Table = &[
    (&["setting", "global", "option"], "defaults"),
    (&["page", "statuspage", "dashboard"], "page"),
    (&["maint", "downtime"], "maintenance"),
];

const FLEET: Table = &[
    (&["timezone", "time_zone", "tz_"], r#"did you mean "zone"?"#),
    (&["title", "name_"], r#"write "page": { "title": "TEXT" }"#),
    (&["quiet"], QUIET),
];

const LISTENING: Table = &[(&["port_", "listen", "bind", "host_", "address", "enable"], SERVING)];

/// What both a probed target and `defaults` can set.
const SETTINGS: Table = &[
    (&["expir", "days"], r#"write the days as "cert_days""#),
    (
        &[
            "latency",
            "slow",
            "rtt",
            "response_time_",
            "response_ms",
            "max_time_",
            "max_ms",
            "warn_ms",
            "threshold_ms",
            "degraded",
        ],
        r#"write the time and its unit as "slow""#,
    ),
    (&["loss"], r#"write the percentage as "loss""#),
    (
        &["retry_delay", "retry_interval", "retry_wait"],
        r#"write the time and its unit as "retry_interval""#,
    ),
    (&["retry", "attempts"], r#"write the number as "retries""#),
    (
        &["recover", "successes", "success_threshold", "rise_", "up_after"],
        r#"write the number as "up_after""#,
    ),
    (&["alert_delay", "outage"], r#"write the time and its unit as "outage_after""#),
    (
        &[
            "failure",
            "fails",
            "fail_count",
            "fail_threshold",
            "after_",
            "alert_threshold",
            "consecutive",
        ],
        r#"write the number as "down_after""#,
    ),
    (&["priority", "severity", "critical"], r#"write "urgent": true or false"#),
];

const ANY_TARGET: Table = &[
    (&["depend", "parent", "requires", "behind"], r#"did you mean "depends_on"?"#),
    (&["sla_", "slo_", "uptime"], r#"write the percentage as "goal""#),
    (&["labels", "categor"], r#"did you mean "tags"?"#),
    (&["display", "friendly"], r#"did you mean "title"?"#),
    (&["note", "desc_"], r#"did you mean "comment"?"#),
    (&["quiet_hours"], QUIET),
    (&MUTING_STEMS, MUTING),
];

const CONNECTION: Table = &[
    (&["sni_", "vhost"], r#"did you mean "server_name"?"#),
    (&["starttls"], r#"write "tls": "starttls""#),
    (
        &["insecure", "verify", "self_signed", "cert", "ssl", "tls"],
        r#"write "cert": "warn" to allow any, "trusted" to verify"#,
    ),
    (&["sni_", "vhost", "verify", "cert", "ssl", "tls"], r#"first write "tls": true"#),
    (&["closed", "invert", "upside"], r#"write "want": "closed""#),
    (&["ipv", "ip_version"], r#"write "family": "4" or "6""#),
    (&["grace"], r#"that is for a job with a "heartbeat""#),
];

const WITHOUT_HTTP: Table = &[
    (&["query", "record", "resolve"], QUERY),
    (&["send"], r#"write "script": [ { "send": "TEXT" } ]"#),
    (&["expect_", "banner"], r#"write "script": [ { "expect": "TEXT" } ]"#),
    (
        &["user_", "username"],
        r#"a login needs HTTP; for a database, give only "HOST:PORT" and "script": { "preset": "mysql", "user": "NAME" }"#,
    ),
];

const DNS: Table = &[
    (
        &["expect", "answer", "result", "value", "contain", "match", "resolves"],
        r#"did you mean "answer"?"#,
    ),
    (
        &[
            "query", "record", "type", "qtype", "rr", "domain", "name", "host", "lookup",
            "resolve", "server",
        ],
        QUERY,
    ),
];

const HEARTBEAT: Table = &[
    (&["grace", "timeout", "late_", "toleran"], r#"write the time and its unit as "grace""#),
    (
        &["interval", "every", "period", "frequency", "max_age"],
        r#"give the period once, as "heartbeat""#,
    ),
    (&["schedule", "zone", "timezone", "tz_"], r#"write only "cron" and its "zone""#),
];

const RECEIVER: Table = &[
    (&["type", "kind", "service", "provider", "format"], r#"name a webhook's service as "body""#),
    (&["pass"], r#"did you mean "password"?"#),
    (
        &["user", "login", "host", "server", "port", "tls", "ssl"],
        r#"write "smtp": "smtp://USER@HOST:PORT""#,
    ),
    (&["email", "mail", "recipient"], r#"write it as "to", beside "smtp" and "from""#),
    (&["url", "topic", "chat", "token", "user", "key_"], r#"put it into the URL in "webhook""#),
    (&["event", "when", "on_"], r#"list the events as "on""#),
    (&["command", "exec", "script"], RUNNING),
    (&["hours"], r#"write the hours without messages as "quiet""#),
    (&["remind", "resend"], r#"write the time and its unit as "repeat""#),
];

const WINDOW: Table = &[(
    &["start", "end", "until", "day", "time_", "schedule", "cron", "duration"],
    r#"write "from" and "to", or "weekly": "DAY HH:MM-HH:MM""#,
)];

/// The options of an HTTP check.
const HTTP_OPTIONS: Table = &[
    (&["json_tests"], "json_tests"),
    (&["request_body", "payload", "post_", "data_"], "request_body"),
    (&["json"], "json"),
    (&["path"], "path"),
    (&["status", "expected_code", "expect_code", "http_code", "response_code"], "status"),
    (
        &[
            "header",
            "token",
            "bearer",
            "api_key",
            "authorization",
            "cookie",
            "user_agent",
            "content_type",
        ],
        "headers",
    ),
    (&["redirect"], "redirects"),
    (&["password", "pass_"], "password"),
    (&["user", "auth_", "authentication", "login", "credential"], "user"),
    (&["method"], "method"),
    (&["body", "expect", "keyword", "contain_", "contains", "content", "match", "text"], "body"),
];

/// The words of a key in lowercase, each between underscores.
pub(super) struct Words(String);

impl Words {
    pub(super) fn of(key: &str) -> Words {
        let mut words = String::from('_');
        let mut follows_lowercase = false;
        for char in key.chars() {
            if follows_lowercase && char.is_uppercase() {
                words.push('_');
            }
            words.push(if char.is_alphabetic() { char.to_ascii_lowercase() } else { '_' });
            follows_lowercase = char.is_lowercase();
        }
        Words(words + "_")
    }

    /// Returns whether a word begins with one of `stems`. A stem that ends in `_` is a whole word.
    pub(super) fn has_any(&self, stems: &[&str]) -> bool {
        let mut rests = self.0.match_indices('_').map(|(at, _)| &self.0[at + 1..]);
        rests.any(|rest| stems.iter().any(|stem| rest.starts_with(stem)))
    }

    /// Returns the results of the rows of `table` that have one of these words.
    fn matches(&self, table: Table) -> impl Iterator<Item = &'static str> {
        table.iter().filter(|(stems, _)| self.has_any(stems)).map(|(_, result)| *result)
    }

    fn look_up(&self, tables: &[Table]) -> Option<&'static str> {
        tables.iter().find_map(|table| self.matches(table).next())
    }
}

/// Returns the option of an HTTP check that `key` seems to mean. Its `value` tells `"expect": 200`
/// from a text.
fn http_option(key: &str, value: Value<'_>) -> Option<&'static str> {
    let words = Words::of(key);
    let is_other = words.look_up(&[SETTINGS, CONNECTION, ANY_TARGET]).is_some();
    if is_other || words.has_any(&WINDOW_STEMS) {
        return None;
    }
    let is_negated = words.has_any(&["not_", "no_", "absent", "exclude", "forbid", "fail_if"]);
    Some(match words.look_up(&[HTTP_OPTIONS])? {
        "body" if is_negated => "body_absent",
        "body" if value.u64().is_some() => "status",
        option => option,
    })
}

/// Returns whether a target with this member asks for more than its address would check. In an
/// inventory, members such as `"status": "active"` and `"user"` don't.
pub fn refines_check(key: &str, value: Value<'_>) -> bool {
    let json = compact_json(value);
    if matches!(key, "script" | "tls" | "ssl" | "cert" | "want") {
        return !matches!(&*json, "null" | "false");
    }
    match http_option(key, value) {
        None | Some("user" | "password") => false,
        Some("status") => json.contains(|char: char| char.is_ascii_digit()),
        Some("method") => matches!(
            json.to_ascii_uppercase().trim_matches('"'),
            "GET" | "HEAD" | "POST" | "PUT" | "PATCH" | "DELETE" | "OPTIONS"
        ),
        Some(_) => !matches!(&*json, "null" | "\"\""),
    }
}

/// Returns whether `key` seems to say where alerts should go.
pub(super) fn is_about_alerts(key: &str) -> bool {
    let key = key.to_lowercase();
    RECEIVER_STEMS.iter().any(|stem| key.contains(stem))
}

/// Returns the section that `key` seems to mean at the top of a file, unless it is a section's name.
pub fn meant_section(key: &str) -> Option<&'static str> {
    let sections =
        ["targets", "agents", "defaults", "groups", "maintenance", "alerts", "export", "page"];
    if sections.contains(&synonyms::canonical_key(key)) {
        return None;
    }
    if TARGETS_GUESSES.contains(&key) {
        return Some("targets");
    }
    closest_match(key, sections.into_iter())
        .or_else(|| is_about_alerts(key).then_some("alerts"))
        .or_else(|| Words::of(key).look_up(&[SECTIONS]))
}

/// Returns the remedy for a key whose meaning is clear, in an `entry` that can have the keys `names`.
pub(super) fn exact_remedy(key: &str, entry: Value<'_>, names: &[&str]) -> Option<String> {
    if key == "alerts" {
        return Some("alerts=false can only be set on a target".to_string());
    }
    if matches!(key, "server" | "hostname") && is_dns(entry) {
        return Some(QUERY.to_string());
    }
    let names_method = |value| DELIVERY_TYPES.contains(&&*scalar(value));
    if key == "type" && names.contains(&"group_wait") && entry.get(key).is_some_and(names_method) {
        return Some("its other keys already say that; remove it".to_string());
    }
    // Other services take their token in the URL.
    if key == "token" && entry.get("webhook").is_some_and(|url| scalar(url).contains("ntfy")) {
        return Some(r#"write "headers": { "Authorization": "Bearer TOKEN" }"#.to_string());
    }
    let row = WHOLE_KEYS.iter().find(|(mark, keys, _)| names.contains(mark) && keys.contains(&key));
    row.map(|(.., remedy)| remedy.to_string())
}

/// Returns the remedies that the words in `key` suggest, in an `entry` that can have the keys `names`.
/// The most likely one comes first.
pub(super) fn remedies_by_words(key: &str, entry: Value<'_>, names: &[&str]) -> Vec<String> {
    let words = Words::of(key);
    let setting = words.look_up(&[SETTINGS]);
    let mut remedies = Vec::new();
    if names.contains(&"hosts") {
        remedies.extend(setting.map(|setting| format!("{setting} in \"defaults\"")));
        remedies.extend(meant_section(key).map(did_you_mean));
    }
    if names.contains(&"preset") {
        remedies.extend(setting.map(|setting| format!("{setting} outside \"script\"")));
    }
    if names.contains(&"paused") && words.has_any(&WINDOW_STEMS) {
        remedies
            .push(format!("at the top of the file, write \"maintenance\": [ {WINDOW_EXAMPLE} ]"));
    }

    for (_, table) in TABLES.iter().filter(|(mark, _)| names.contains(mark)) {
        remedies.extend(words.matches(table).map(str::to_string));
    }
    remedies.extend(check_remedy(key, entry, names));
    remedies
}

/// Returns whether a target is meant to be a DNS check, even if it is invalid.
fn is_dns(target: Value<'_>) -> bool {
    let members = target.object().unwrap_or_default();
    let mut parts = members.iter().filter(|it| synonyms::canonical_key(&it.key) == "address");
    parts.any(|part| match &*scalar(part.value) {
        "dns" => synonyms::PROTOCOL.contains(&&*part.key),
        address => address.starts_with("dns://"),
    })
}

/// Returns the remedy for a key that seems to say what a target or preset should send or expect.
fn check_remedy(key: &str, entry: Value<'_>, names: &[&str]) -> Option<String> {
    let words = Words::of(key);
    let is_probed = names.contains(&"family");
    if is_probed && is_dns(entry) {
        return words.look_up(&[DNS]).map(str::to_string);
    }
    let value = entry.get(key)?;
    let option = http_option(key, value);
    if names.contains(&"status") {
        return option.map(|option| option_remedy(option, value));
    }
    let needs_http = option.map(|_| "that needs an http:// or https:// URL as the address");
    words.look_up(&[WITHOUT_HTTP]).or(needs_http).filter(|_| is_probed).map(str::to_string)
}

/// Says how to write an `option` of an HTTP check, which has this `value` under another name.
fn option_remedy(option: &str, value: Value<'_>) -> String {
    let remedy = match option {
        "headers" => r#"write "headers": { "NAME": "VALUE" }"#,
        "redirects" => r#"write "redirects": "any" or "none""#,
        "user" => r#"write a login as "user" and "password""#,
        "body" if value.kind() == Kind::Object => {
            r#"write "status", "body" or "json" in its place"#
        }
        _ => return did_you_mean(option),
    };
    remedy.to_string()
}
