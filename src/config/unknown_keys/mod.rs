//! Says what to do about an unknown key: write a likely one, or look at the list of keys.
//!
//! Removing a key that has a meaning is never advised, because the file would then load without what
//! its author wanted. Nor is a key that the entry would refuse.

mod guesses;
pub mod receiver;

use super::parse_context::{KnownKeys, ParseContext, Problem, parse_with, quoted};
use crate::base::json::Value;
use crate::base::text::closest_match;
use guesses::{Words, exact_remedy, remedies_by_words};

pub use guesses::meant_section;
pub use guesses::{TARGETS_GUESSES, refines_check};

/// A maintenance window that works once it has the name of a target.
pub const WINDOW_EXAMPLE: &str = r#"{ "targets": ["NAME"], "weekly": "Sun 02:00-04:00" }"#;

/// Parts of the keys that people try when they want no alerts about a target.
const MUTING_STEMS: [&str; 6] = ["alert", "alarm", "notif", "mute", "silen", "quiet"];

/// The pages of the reference other than `fleet`, each with keys that only its entries can have.
const PAGES: [(&[&str], &str); 3] = [
    (&["paused", "down_when", "preset", "send"], "checks"),
    (&["group_wait"], "alerts"),
    (&["dials_in"], "sites"),
];

/// Parses a fleet file or a part of one, in which an unknown key gets advice.
pub fn parse_with_advice<T>(
    text: &[u8],
    read: impl FnOnce(&mut ParseContext<'_, '_>) -> T,
) -> Result<T, Vec<Problem>> {
    parse_with(Some(advise), text, read)
}

/// Reports `key`, which is at the offset `at` in an `object` that can have the keys `names`, except
/// for the `excluded` ones.
pub(super) fn report_unknown_key(
    object: &mut ParseContext<'_, '_>,
    at: usize,
    key: &str,
    names: &[&str],
    excluded: &[&str],
) {
    if object.problems.is_full() {
        // The problem is only counted.
        return object.problems.add(at, object.path, String::new);
    }
    let accepted = names.iter().copied().filter(|name| !excluded.contains(name)).collect();
    let known = KnownKeys { accepted, excluded };
    let remedy = match object.problems.adviser {
        Some(advise) => advise(object.value, key, &known),
        None => correction_or_list(key, &known.accepted),
    };
    object.problems.add(at, object.path, || format!("unknown key {}: {remedy}", quoted(key)));
}

/// Says what to do about `key` in an `entry` of a fleet file.
fn advise(entry: Value<'_>, key: &str, known: &KnownKeys<'_>) -> String {
    let names = &known.accepted;
    let mut remedies = Vec::from_iter(match entry.get(key) {
        Some(value) if names.contains(&"hosts") => receiver::remedy_in_fleet(key, value),
        Some(value) if names.contains(&"paused") => receiver::remedy_in_target(key, value),
        _ => None,
    });
    remedies.extend(exact_remedy(key, entry, names));
    remedies.extend(closest_match(key, names.iter().copied()).map(did_you_mean));
    remedies.extend(remedies_by_words(key, entry, names));
    remedies.extend(contained_name(key, names).map(did_you_mean));

    let works = |remedy: &String| !known.excluded.contains(&suggested_key(remedy));
    let fallback = || format!("the keys are in docs/reference/{}.md", page(names));
    remedies.into_iter().find(works).unwrap_or_else(fallback)
}

/// Returns the key that `remedy` suggests, which is the first thing that it quotes.
fn suggested_key(remedy: &str) -> &str {
    remedy.split('"').nth(1).unwrap_or_default()
}

/// Returns the longest of `names` that is a word of `key`, as `interval` is of `checkInterval`.
fn contained_name<'n>(key: &str, names: &[&'n str]) -> Option<&'n str> {
    let words = Words::of(key);
    let contained = names.iter().copied().filter(|name| words.has_any(&[&format!("{name}_")]));
    contained.max_by_key(|name| name.len())
}

/// Returns the page of the reference that lists the keys `names`.
fn page(names: &[&str]) -> &'static str {
    let found = PAGES.iter().find(|(marks, _)| marks.iter().any(|mark| names.contains(mark)));
    found.map_or("fleet", |(_, page)| page)
}

/// Returns the message for `key` in a command that can set the keys `names`.
pub fn unknown_key_message(key: &str, names: &[&str]) -> String {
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
