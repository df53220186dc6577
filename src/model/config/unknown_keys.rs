//! Says what to do about an unknown key.
//!
//! Removing a key is the last resort, because the file then loads without what its author wanted.

use super::parse_context::quoted;
use crate::base::text::{closest_match, related_match};

/// Keys that people try for the list of targets.
pub(crate) const TARGETS_GUESSES: [&str; 7] =
    ["monitors", "checks", "endpoints", "probes", "devices", "websites", "urls"];
/// Parts of the keys that people try when they want no alerts about a target.
const MUTING_STEMS: [&str; 6] = ["alert", "alarm", "notif", "mute", "silen", "quiet"];
/// Parts of the keys that people try for the receivers of alerts.
const RECEIVER_STEMS: [&str; 11] = [
    "alert", "alarm", "notif", "receiver", "webhook", "mail", "smtp", "ntfy", "slack", "discord",
    "telegram",
];
/// Keys that people try in a target, and for which the most similar key would be bad advice.
const TARGET_REMEDIES: &[(&[&str], &str)] = &[
    (&["id"], "remove it"),
    (&["label"], r#"did you mean "name"?"#),
    (&["server", "hostname"], r#"did you mean "host"?"#),
    (&["endpoint", "target", "uri"], r#"put it into "address", which may be a URL"#),
    (&["ports", "services"], r#"write one target for each "port""#),
    (&["check", "kind", "preset", "proto", "scheme"], r#"did you mean "type"?"#),
    (&["ping", "icmp"], r#"write "address": "ping://HOST" instead"#),
    (&["http", "https"], r#"write a URL as the "address" instead"#),
    (&["ssl", "secure"], r#"did you mean "tls"?"#),
    (&["disabled"], r#"did you mean "paused"?"#),
    (&["active"], r#"did you mean "enabled"?"#),
    (&["every", "frequency", "period"], r#"did you mean "interval"?"#),
    (&["query", "record"], r#"for DNS, write "address": "dns://SERVER/NAME" instead"#),
    (
        &["send", "banner"],
        r#"write steps, as in "script": [ { "send": "TEXT" }, { "expect": "TEXT" } ]"#,
    ),
    (&["expect"], r#"move it into "script"; without HTTP, that is [ { "expect": "TEXT" } ]"#),
    (&["method"], r#"move an HTTP method into "script", or a protocol into "type""#),
];
/// Options of an HTTP check, each with parts of the keys that people try for it. The first match counts.
const OPTION_STEMS: [(&str, &[&str]); 11] = [
    ("path", &["path"]),
    ("status", &["status"]),
    ("headers", &["header"]),
    ("redirects", &["redirect"]),
    ("user", &["user"]),
    ("password", &["password"]),
    ("method", &["method"]),
    ("json_tests", &["json_tests"]),
    ("json", &["json"]),
    ("request_body", &["request_body", "payload"]),
    ("body", &["body", "expect", "keyword", "contains", "match"]),
];

/// Returns the option of an HTTP check that `key` seems to mean in a target.
pub(super) fn http_option(key: &str) -> Option<&'static str> {
    let (option, _) = OPTION_STEMS.into_iter().find(|(_, stems)| has_word(key, stems))?;
    let is_negated = option == "body" && has_word(key, &["not", "absent"]);
    Some(if is_negated { "body_absent" } else { option })
}

/// Returns whether `key` seems to say where alerts should go.
pub(super) fn is_about_alerts(key: &str) -> bool {
    has_stem(key, &RECEIVER_STEMS)
}

/// Returns whether a word of `key`, which may be in camel case, begins with one of `stems`.
fn has_word(key: &str, stems: &[&str]) -> bool {
    let lowercase = key.to_ascii_lowercase();
    let mut matches = stems.iter().flat_map(|stem| lowercase.match_indices(stem));
    matches.any(|(at, _)| {
        key[at..].starts_with(char::is_uppercase) || !key[..at].ends_with(char::is_alphabetic)
    })
}

fn has_stem(key: &str, stems: &[&str]) -> bool {
    let key = key.to_lowercase();
    stems.iter().any(|stem| key.contains(stem))
}

/// Returns the message for `key` in an object that can have the keys `names`.
pub(super) fn unknown_key_message(key: &str, names: &[&str]) -> String {
    let found = quoted(key);
    if let Some(remedy) = known_remedy(key, names) {
        return format!("unknown key {found}: {remedy}");
    }
    if let Some(name) = closest_match(key, names.iter().copied()) {
        return format!("unknown key {found}: did you mean \"{name}\"?");
    }
    match related_match(key, names) {
        Some(name) => format!("unknown key {found}: remove it, unless you meant \"{name}\""),
        None => format!("unknown key {found}: remove it"),
    }
}

fn known_remedy(key: &str, names: &[&str]) -> Option<&'static str> {
    let is_target = names.contains(&"paused");
    if is_target && has_stem(key, &MUTING_STEMS) {
        return Some("did you mean \"alerts\"? alerts=false turns them off");
    }
    if key == "alerts" || key == "defaults.alerts" {
        return Some("alerts=false can only be set on a target");
    }
    if key == "url" && names.contains(&"webhook") {
        return Some("did you mean \"webhook\"?");
    }
    // Only a file has the spellings `ip` and `hosts`. The remaining remedies don't apply to `set`.
    if names.contains(&"ip") {
        return target_remedy(key);
    }
    if !names.contains(&"hosts") {
        return None;
    }
    match key {
        "port" | "ports" => Some("give each target its own \"host\" and \"port\""),
        "settings" | "global" | "options" => Some("did you mean \"defaults\"?"),
        _ if TARGETS_GUESSES.contains(&key) => Some("did you mean \"targets\"?"),
        _ if is_about_alerts(key) => Some("did you mean \"alerts\"?"),
        _ => None,
    }
}

fn target_remedy(key: &str) -> Option<&'static str> {
    if let Some((_, remedy)) = TARGET_REMEDIES.iter().find(|(keys, _)| keys.contains(&key)) {
        return Some(remedy);
    }
    Some(match http_option(key)? {
        "path" => "move it into the address's URL, or into \"script\"",
        "user" => "only HTTP and database checks have a user, in their \"script\"",
        _ => "only an HTTP check has such an option, in its \"script\"",
    })
}
