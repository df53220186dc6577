//! Says what to do about an unknown key.
//!
//! Removing a key is never advised, because the file would then load without what its author wanted.
//! No table foresees every guess, so the first message about each kind of entry lists its keys.

mod guesses;
mod subject;

use super::parse_context::{ParseContext, Problem, parse_with, quoted};
use crate::base::json::Value;
use crate::base::text::{closest_match, related_match};
use guesses::{Words, exact_remedy, remedy_by_words};
use subject::Subject;

pub(crate) use guesses::TARGETS_GUESSES;
pub(super) use guesses::{http_option, is_about_alerts, meant_section};
pub(super) use subject::Check;

/// Parts of the keys that people try when they want no alerts about a target.
const MUTING_STEMS: [&str; 6] = ["alert", "alarm", "notif", "mute", "silen", "quiet"];

/// Parses a fleet file or a part of one, in which an unknown key gets advice.
pub(super) fn parse_with_advice<T>(
    text: &[u8],
    read: impl FnOnce(&mut ParseContext<'_, '_>) -> T,
) -> Result<T, Vec<Problem>> {
    parse_with(Some(advise), text, read)
}

/// Reports `key`, which is at the offset `at` in an `object` that can have the keys `names`.
pub(super) fn report_unknown_key(
    object: &mut ParseContext<'_, '_>,
    at: usize,
    key: &str,
    names: &[&str],
) {
    if object.problems.is_full() {
        // The problem is only counted.
        return object.problems.add(at, object.path, String::new);
    }
    let remedy = match object.problems.adviser {
        Some(advise) => advise(object, key, names),
        None => correction_or_list(key, names),
    };
    object.problems.add(at, object.path, || format!("unknown key {}: {remedy}", quoted(key)));
}

/// Says what to do about `key` in an `object` of a fleet file that can have the keys `names`.
fn advise(object: &ParseContext<'_, '_>, key: &str, names: &[&str]) -> String {
    let subject = Subject::of(object.value, names);
    let correction = exact_remedy(key, subject)
        .or_else(|| closest_match(key, names.iter().copied()).map(did_you_mean));
    correction.unwrap_or_else(|| {
        let guess = guess(key, subject, object.value, names);
        let list = format!(" ({})", subject.describe_keys(names));
        if object.problems.has_said(&list) { guess } else { guess + &list }
    })
}

/// Returns advice about a key that is more than misspelt.
fn guess(key: &str, subject: Subject, object: Value<'_>, names: &[&str]) -> String {
    if let Some(remedy) = remedy_by_words(key, subject, object) {
        return remedy;
    }
    let warning = "removing it drops what it asks for";
    match related_match(key, names) {
        Some(name) => format!("{warning}; the most similar key is \"{name}\""),
        None => warning.to_string(),
    }
}

/// Returns the message for `key` in a command that can set the keys `names`.
pub(super) fn unknown_key_message(key: &str, names: &[&str]) -> String {
    let remedy = if names.contains(&"paused") && Words::of(key).has_any(&MUTING_STEMS) {
        "did you mean \"alerts\"? alerts=false turns them off".to_string()
    } else if key == "alerts" || key == "defaults.alerts" {
        "alerts=false can only be set on a target".to_string()
    } else if key == "url" && names.contains(&"webhook") {
        did_you_mean("webhook")
    } else {
        correction_or_list(key, names)
    };
    format!("unknown key {}: {remedy}", quoted(key))
}

fn correction_or_list(key: &str, names: &[&str]) -> String {
    match closest_match(key, names.iter().copied()) {
        Some(name) => did_you_mean(name),
        None => format!("expected one of {}", join_distinct(names.iter().copied())),
    }
}

fn did_you_mean(name: &str) -> String {
    format!("did you mean \"{name}\"?")
}

fn join_distinct<'n>(names: impl Iterator<Item = &'n str>) -> String {
    let mut distinct = Vec::new();
    for name in names {
        if !distinct.contains(&name) {
            distinct.push(name);
        }
    }
    distinct.join(", ")
}

#[cfg(test)]
mod tests;
