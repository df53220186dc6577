//! The keys that people try, and what they usually mean by them.

use super::subject::{Check, Subject};
use super::{MUTING_STEMS, did_you_mean};
use crate::base::json::{Kind, Value};
use crate::base::text::closest_match;
use crate::model::config::synonyms;

/// Rows of stems, as [`Words::has_any`] takes them, and their result. The first match counts.
type Table = &'static [(&'static [&'static str], &'static str)];

/// Keys that people try for the list of targets.
pub(crate) const TARGETS_GUESSES: [&str; 7] =
    ["monitors", "checks", "endpoints", "probes", "devices", "websites", "urls"];
/// Parts of the keys that people try for the receivers of alerts.
const RECEIVER_STEMS: [&str; 11] = [
    "alert", "alarm", "notif", "receiver", "webhook", "mail", "smtp", "ntfy", "slack", "discord",
    "telegram",
];
const MUTING: &str = r#"did you mean "alerts"? "alerts": false turns them off"#;

/// Whole keys that people try in a probed target, for which the most similar key would be bad advice.
const TARGET_KEYS: &[(&[&str], &str)] = &[
    (&["id"], r#"a target is identified by its "name"; other text fits into "comment""#),
    (&["label"], r#"did you mean "name"?"#),
    (&["server", "hostname"], r#"did you mean "host"?"#),
    (&["endpoint", "target", "uri"], r#"put it into "address", which may be a URL"#),
    (&["ports", "services"], r#"write one target for each "port""#),
    (&["check", "kind", "preset", "proto", "scheme"], r#"did you mean "type"?"#),
    (&["ping", "icmp"], r#"write "address": "ping://HOST" instead"#),
    (&["http", "https"], r#"write a URL as the "address" instead"#),
    (&["ssl", "secure"], r#"did you mean "tls"?"#),
    (&["every", "frequency", "period"], r#"did you mean "interval"?"#),
];

const SECTIONS: Table = &[
    (&["setting", "global", "option"], "defaults"),
    (&["page", "statuspage", "dashboard"], "page"),
    (&["maint", "downtime"], "maintenance"),
];

const FLEET: Table = &[
    (&["timezone", "time_zone", "tz_"], r#"did you mean "zone"?"#),
    (&["title", "name_"], r#"for a heading, write "page": { "title": "TEXT" }"#),
    (&["quiet"], r#"give a receiver in "alerts" the key "quiet": "22:00-07:00""#),
];

const LISTENING: Table = &[(
    &["port_", "listen", "bind", "host_", "address", "enable"],
    "the page is served by the manager's option --http HOST:PORT, and not by a key",
)];

/// What both a probed target and `defaults` can set.
const SETTINGS: Table = &[
    (&["expir", "days"], r#"for a warning before a certificate expires, write "cert_days": 30"#),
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
        r#"for a limit on the response time, write "slow" with a unit, such as "200ms""#,
    ),
    (&["loss"], r#"for a limit on packet loss, write "loss" as a percentage, such as 10"#),
    (
        &["recover", "successes", "success_threshold", "rise_"],
        r#"for the number of successes that end an outage, write "up_after": 2"#,
    ),
    (
        &[
            "failure",
            "fails",
            "fail_count",
            "fail_threshold",
            "after_",
            "alert_delay",
            "alert_threshold",
            "consecutive",
        ],
        r#"to wait for several failures, write "down_after": 3; to announce only longer outages, "outage_after": "5m""#,
    ),
    (
        &["priority", "severity", "critical"],
        r#"outages are urgent unless you write "urgent": false"#,
    ),
];

const ANY_TARGET: Table = &[
    (
        &["maint", "downtime", "window"],
        r#"move it to the top of the file, as in "maintenance": [ { "targets": ["NAME"], "weekly": "Mon-Sun 02:00-03:00", "zone": "UTC" } ]"#,
    ),
    (&["depend", "parent", "requires", "behind"], r#"write "depends_on": ["NAME"]"#),
    (&["sla_", "slo_", "uptime"], r#"for an uptime goal, write "goal": 99.9"#),
    (&["labels", "categor"], r#"write "tags": ["NAME"]"#),
    (&["display", "friendly"], r#"did you mean "title"?"#),
    (&["note"], r#"did you mean "comment"?"#),
    (&["quiet_hours"], r#"give a receiver in "alerts" the key "quiet": "22:00-07:00""#),
    (&MUTING_STEMS, MUTING),
];

const CONNECTION: Table = &[
    (&["sni_", "vhost"], r#"did you mean "server_name"?"#),
    (&["starttls"], r#"write "tls": "starttls""#),
    (
        &["insecure", "verify", "self_signed", "cert", "ssl", "tls"],
        r#"with TLS, "cert": "warn" is the default, which accepts any issuer and only warns; "cert": "trusted" fails on a bad certificate; "cert_days": 30 warns of its expiry"#,
    ),
    (
        &["closed", "invert", "upside"],
        r#"for a port that must not be open, write "want": "closed""#,
    ),
    (&["ipv", "ip_version"], r#"write "family": "4" or "6""#),
    (
        &["grace"],
        r#"that is for a job with "heartbeat": "1d" in place of an address; to announce only longer outages, write "outage_after": "5m""#,
    ),
];

const WITHOUT_HTTP: Table = &[
    (
        &["query", "record", "resolve"],
        r#"for DNS, write "address": "dns://SERVER/NAME?type=A", and what you expect as "answer""#,
    ),
    (
        &["send", "banner"],
        r#"write steps, as in "script": [ { "send": "TEXT" }, { "expect": "TEXT" } ]"#,
    ),
];

const DNS: Table = &[
    (
        &["expect", "answer", "result", "value", "contain", "match", "resolves"],
        r#"write the record that you expect as "answer": "TEXT""#,
    ),
    (
        &[
            "query", "record", "type", "qtype", "rr", "domain", "name", "host", "lookup",
            "resolve", "server",
        ],
        r#"put it into the address, as in "dns://SERVER/NAME?type=AAAA""#,
    ),
];

const HEARTBEAT: Table = &[
    (
        &["grace", "timeout", "late_", "toleran"],
        r#"a job takes "grace": "1h", beside "heartbeat": "1d" in place of "type", "address" and "interval""#,
    ),
    (
        &["interval", "every", "period", "frequency", "max_age"],
        r#"give the period once, as "heartbeat": "1d" in place of "address""#,
    ),
    (
        &["schedule", "zone", "timezone", "tz_"],
        r#"for fixed times, write "cron": "30 2 * * *" and its "zone", in place of "address" or "heartbeat""#,
    ),
];

const RECEIVER: Table = &[
    (
        &["type", "kind", "service", "provider", "format"],
        r#"the key "smtp", "webhook" or "run" gives the kind of receiver, and a webhook's "body", such as "ntfy" or "slack", its service"#,
    ),
    (&["pass"], r#"did you mean "password"?"#),
    (
        &["user", "login", "host", "server", "port", "tls", "ssl"],
        r#"put it into the URL, as in "smtp": "smtps://USER@HOST:PORT""#,
    ),
    (
        &["email", "mail", "recipient"],
        r#"write "to": ["me@example.org"], beside "smtp" and "from""#,
    ),
    (&["url", "topic", "chat"], r#"put it into the URL in "webhook""#),
    (&["event", "when", "on_"], r#"write "on": ["down", "up"]"#),
    (&["command", "exec", "script"], r#"write "run": ["PROGRAM", "ARGUMENT"]"#),
    (&["remind", "resend"], r#"write "repeat": "1h""#),
];

const WINDOW: Table = &[(
    &["start", "end", "until", "day", "daily", "time_", "schedule", "cron", "duration"],
    r#"write "weekly": "Mon-Sun 02:00-03:00", or "from" and "to" such as "2026-12-01T22:00Z""#,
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

    fn look_up(&self, tables: &[Table]) -> Option<&'static str> {
        let mut rows = tables.iter().copied().flatten();
        rows.find(|(stems, _)| self.has_any(stems)).map(|(_, result)| *result)
    }
}

/// Returns the option of an HTTP check that `key` seems to mean in `object`.
pub(crate) fn http_option(key: &str, object: Option<Value<'_>>) -> Option<&'static str> {
    let words = Words::of(key);
    let option = words.look_up(&[HTTP_OPTIONS])?;
    if words.look_up(&[SETTINGS, CONNECTION, ANY_TARGET]).is_some() {
        return None;
    }
    if matches!(key, "body" | "json") && object.is_some_and(lacks_request_body) {
        return Some("request_body");
    }
    let is_negated = words.has_any(&["not_", "no_", "absent", "exclude", "forbid", "fail_if"]);
    Some(if option == "body" && is_negated { "body_absent" } else { option })
}

/// Returns whether `object` has a method that sends a body, but no key that is clearly that body.
fn lacks_request_body(object: Value<'_>) -> bool {
    let method = object.get("method").and_then(|method| method.str()).unwrap_or_default();
    matches!(&*method.to_ascii_uppercase(), "POST" | "PUT" | "PATCH")
        && ["request_body", "payload", "data"].iter().all(|key| object.get(key).is_none())
}

/// Returns whether `key` seems to say where alerts should go.
pub(crate) fn is_about_alerts(key: &str) -> bool {
    let key = key.to_lowercase();
    RECEIVER_STEMS.iter().any(|stem| key.contains(stem))
}

/// Returns the section that `key` seems to mean at the top of a file, unless it is a section's name.
pub(crate) fn meant_section(key: &str) -> Option<&'static str> {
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

/// Returns the remedy for a key whose meaning is clear.
pub(super) fn exact_remedy(key: &str, subject: Subject) -> Option<String> {
    let remedy = match (subject, key) {
        (Subject::Fleet, "port" | "ports") => r#"give each target its own "host" and "port""#,
        (Subject::Fleet, _) if TARGETS_GUESSES.contains(&key) => r#"did you mean "targets"?"#,
        (Subject::Receiver, "url") => r#"did you mean "webhook"?"#,
        (_, "alerts") => "alerts=false can only be set on a target",
        (Subject::Target(_), "alert") => MUTING,
        (Subject::Target(_), "disabled") => r#"did you mean "paused"?"#,
        (Subject::Target(_), "active") => r#"did you mean "enabled"?"#,
        (Subject::Target(Check::Tcp | Check::Http | Check::Ping), _) => {
            TARGET_KEYS.iter().find(|(keys, _)| keys.contains(&key))?.1
        }
        _ => return None,
    };
    Some(remedy.to_string())
}

/// Returns the remedy that the words in `key`, which is a member of `object`, suggest.
pub(super) fn remedy_by_words(key: &str, subject: Subject, object: Value<'_>) -> Option<String> {
    let words = Words::of(key);
    let tables: &[Table] = match subject {
        Subject::Fleet => &[FLEET, LISTENING],
        Subject::Defaults => &[SETTINGS],
        Subject::Target(Check::Heartbeat) => &[HEARTBEAT, ANY_TARGET],
        Subject::Target(Check::Dns) => &[SETTINGS, ANY_TARGET, DNS],
        Subject::Target(Check::Http) => &[SETTINGS, CONNECTION, ANY_TARGET],
        Subject::Target(_) => &[SETTINGS, CONNECTION, ANY_TARGET, WITHOUT_HTTP],
        Subject::Receiver => &[RECEIVER],
        Subject::Window => &[WINDOW],
        Subject::Page => &[LISTENING],
        Subject::Preset | Subject::Other => &[],
    };
    let remedy = words.look_up(tables).map(str::to_string);
    let setting_in = |place| Some(format!("{}, {place}", words.look_up(&[SETTINGS])?));
    match subject {
        Subject::Fleet => setting_in("in \"defaults\"")
            .or_else(|| meant_section(key).map(did_you_mean))
            .or(remedy),
        Subject::Preset => {
            setting_in("outside \"script\"").or_else(|| http_option(key, None).map(did_you_mean))
        }
        Subject::Target(check @ (Check::Tcp | Check::Http | Check::Ping)) => {
            remedy.or_else(|| option_remedy(key, check, object))
        }
        _ => remedy,
    }
}

/// Returns the remedy for a key of `target` that resembles an option of an HTTP check.
fn option_remedy(key: &str, check: Check, target: Value<'_>) -> Option<String> {
    let option = http_option(key, Some(target))?;
    let is_text = matches!(target.get(key)?.kind(), Kind::String(_));
    let remedy = match (check, option) {
        (Check::Http, "body") if !is_text => r#"rewrite the whole check to have it in "script""#,
        (Check::Http, "user") => {
            r#"a login goes into "script", as "user" and "password", or in "headers""#
        }
        (Check::Http, _) => {
            return Some(format!(
                r#"rewrite the whole check to have it in "script", as "{option}""#
            ));
        }
        (_, "body") => r#"move it into "script"; without HTTP, that is [ { "expect": "TEXT" } ]"#,
        (_, "method") => r#"move an HTTP method into "script", or a protocol into "type""#,
        (_, "path") => r#"move it into the address's URL, or into "script""#,
        (_, "user") => r#"only HTTP and database checks have a "user", in their "script""#,
        _ => r#"only an HTTP check has such an option, in its "script""#,
    };
    Some(remedy.to_string())
}
