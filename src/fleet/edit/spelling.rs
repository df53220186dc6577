//! Writes an edited fleet so that the values that the edit didn't touch stay as they were written.
//!
//! A fleet has one canonical form, in which `90s` is `1m30s` and defaults are left out. Comparing
//! that form before and after an edit shows which parts are untouched, and those are taken from the
//! original file.

use std::collections::HashMap;

use crate::base::json::{self, Kind, Member, Value};
use crate::base::text::encoding;
use crate::config::parse_context::parse;
use crate::config::schema::{members_of, spaced_list, spaced_object, to_json_line};
use crate::config::synonyms::{TOP_LEVEL_DEFAULTS, canonical_key, find_written};
use crate::fleet::spellings::read_target;
use crate::fleet::{Fleet, KeyRule, format_file, parse_fleet};
use crate::model::http::compact_json;

/// The keys of a target that a URL can set.
const CHECK_KEYS: [&str; 3] = ["address", "tls", "script"];

/// The keys of an object, each with the JSON of its value.
type Members = Vec<(String, String)>;

impl Fleet {
    /// Like [`Fleet::to_json`], but keeps the spelling that the file `original` has for everything
    /// that is the same as in `before`, which is that file's fleet.
    pub(crate) fn to_json_as_written(&self, original: &[u8], before: &Fleet) -> String {
        let canonical = self.to_json();
        let original = encoding::decode_json(original).unwrap_or_default();
        let Ok(written) = json::parse(&original) else { return canonical };
        let text = match &merge_top_level(written, before, self)[..] {
            [(_, targets)] if written.kind() == Kind::Array => targets.replace('\n', "\n  ") + "\n",
            members => format_file(members.iter().map(|(key, json)| (&**key, json.clone()))),
        };

        // An old spelling could mean something else next to the new values.
        let is_equivalent = text == canonical
            || parse_fleet(text.as_bytes(), KeyRule::Waived)
                .is_ok_and(|fleet| fleet.to_json() == canonical);
        if is_equivalent { text } else { canonical }
    }
}

fn merge_top_level(file: Value<'_>, before: &Fleet, after: &Fleet) -> Members {
    let top_level = file.object().unwrap_or_default();
    let old_members: HashMap<_, _> = members_of(before).collect();
    let mut members = Members::new();
    for (key, new) in members_of(after) {
        let Some(old) = old_members.get(key) else {
            members.push((key.to_string(), new));
            continue;
        };
        if key == "defaults" {
            members.extend(merge_defaults(file, old, &new));
            continue;
        }
        let merged = find_written(file, key).and_then(|written| match written.array() {
            Some(entries) if key == "targets" => merge_list(&entries, old, &new, merge_target),
            Some(entries) => merge_list(&entries, old, &new, merge_entry),
            None => merge_entry(written, old, &new),
        });
        let spelling = top_level.iter().map(|it| &*it.key).find(|it| canonical_key(it) == key);
        members.push((spelling.unwrap_or(key).to_string(), merged.unwrap_or(new)));
    }
    members
}

/// Returns the top-level members for `defaults`, of which `file` may have some outside that object.
fn merge_defaults(file: Value<'_>, old: &str, new: &str) -> Members {
    let mut at_top = file.object().unwrap_or_default();
    at_top.retain(|member| TOP_LEVEL_DEFAULTS.contains(&&*member.key));
    let mut written = file.get("defaults").and_then(Value::object).unwrap_or_default();
    written.extend(at_top.iter().cloned());

    let merged = merge_members(&written, old, new).unwrap_or_default();
    let (mut members, nested): (Members, Members) =
        merged.into_iter().partition(|(key, _)| at_top.iter().any(|member| member.key == *key));
    if !nested.is_empty() {
        members.push(("defaults".to_string(), format_object(&nested)));
    }
    members
}

/// Merges each entry of a list. `old` and `new` are its canonical forms before and after the edit.
/// Like the other functions here, it returns `None` if `new` has to be written as it is.
fn merge_list(
    written: &[Value<'_>],
    old: &str,
    new: &str,
    merge_item: fn(Value<'_>, &str, &str) -> Option<String>,
) -> Option<String> {
    let old = entry_lines(old).filter(|old| old.len() == written.len())?;
    let positions: HashMap<&str, usize> = old.iter().copied().zip(0..).collect();
    let mut lines = Vec::new();
    for (index, line) in entry_lines(new)?.into_iter().enumerate() {
        // An edited entry is still at its position, but an untouched one may have moved up.
        let merged = match positions.get(line) {
            Some(position) => Some(one_line(written[*position])),
            None => old.get(index).and_then(|old| merge_item(written[index], old, line)),
        };
        lines.push(merged.unwrap_or_else(|| line.to_string()));
    }
    Some(format!("[ {} ]", lines.join(",\n")))
}

/// Splits the canonical form of a list into its entries. Returns `None` if it is empty.
fn entry_lines(list: &str) -> Option<Vec<&str>> {
    Some(list.strip_circumfix("[ ", " ]")?.split(",\n").collect())
}

/// Like [`merge_entry`], unless that would change a name or title that the parser derives.
///
/// A URL or a type stands for several [`CHECK_KEYS`]. If the edit has changed any of those, they are
/// all written in the canonical form, so that no old path or password stays behind.
fn merge_target(written: Value<'_>, old: &str, new: &str) -> Option<String> {
    let mut members = written.object()?;
    if let Some(merged) = merge_if_same_target(&members, old, new) {
        return Some(merged);
    }
    let canonical = json::parse_object(old.as_bytes()).ok()?;
    members.retain(|member| !CHECK_KEYS.contains(&canonical_key(&member.key)));
    members.extend(canonical.into_iter().filter(|member| CHECK_KEYS.contains(&&*member.key)));
    merge_if_same_target(&members, old, new)
}

fn merge_if_same_target(written: &[Member<'_>], old: &str, new: &str) -> Option<String> {
    let merged = format_object(&merge_members(written, old, new)?);
    let target = parse(merged.as_bytes(), read_target).ok()?;
    (to_json_line(&target) == new).then_some(merged)
}

fn merge_entry(written: Value<'_>, old: &str, new: &str) -> Option<String> {
    Some(format_object(&merge_members(&written.object()?, old, new)?))
}

/// Returns the members of `new`, in which those that equal `old` are replaced by the `written` ones.
/// One value may have been written as several members, or as none.
fn merge_members(written: &[Member<'_>], old: &str, new: &str) -> Option<Members> {
    if old == new {
        return Some(written.iter().map(as_written).collect());
    }
    let old = json::parse(old.as_bytes()).ok()?;
    let mut members = Members::new();
    for Member { key, value, .. } in json::parse_object(new.as_bytes()).ok()? {
        let mut spellings =
            written.iter().filter(|member| member.key == key || canonical_key(&member.key) == key);
        let old_value = old.get(&key);
        if old_value.map(compact_json) == Some(compact_json(value)) {
            members.extend(spellings.map(as_written));
        } else {
            let earlier = spellings.next().zip(old_value);
            let merged = earlier.and_then(|(written, old)| merge(written.value, old, value));
            members.push((key.to_string(), merged.unwrap_or_else(|| one_line(value))));
        }
    }
    Some(members)
}

fn as_written(member: &Member<'_>) -> (String, String) {
    (member.key.to_string(), one_line(member.value))
}

fn format_object(members: &Members) -> String {
    spaced_object(members.iter().map(|(key, json)| (&**key, json.clone())))
}

/// Returns `new` with the spelling of `written` wherever it equals `old`, or `None` if that makes
/// no difference.
fn merge(written: Value<'_>, old: Value<'_>, new: Value<'_>) -> Option<String> {
    let canonical = compact_json(old);
    if compact_json(written) == canonical {
        return None;
    }
    if compact_json(new) == canonical {
        return Some(one_line(written));
    }
    Some(spaced_object(new.object()?.iter().map(|member| {
        let merged = written.get(&member.key).zip(old.get(&member.key));
        let merged = merged.and_then(|(written, old)| merge(written, old, member.value));
        (&*member.key, merged.unwrap_or_else(|| one_line(member.value)))
    })))
}

/// Formats a value on one line, with the spaces of the canonical form.
fn one_line(value: Value<'_>) -> String {
    if let Some(items) = value.array() {
        return spaced_list(items.into_iter().map(one_line));
    }
    let Some(members) = value.object() else { return compact_json(value) };
    spaced_object(members.iter().map(|member| (&*member.key, one_line(member.value))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::edit::Setting;

    #[test]
    fn untouched_values_keep_their_spelling() {
        let original = r#"{"defaults": {"interval": "90s"}, "targets": [
            "gone h:1",
            {"address": "h:2", "name": "a", "slow": "1900ms", "family": "any"},
            {"name": "b", "address": "h:3", "slow": "1500ms", "timeout": "2500ms",
             "script": {"preset": "http", "status": ["200"]}}]}"#;
        let before = parse_fleet(original.as_bytes(), KeyRule::Waived).unwrap();
        let untouched = r#"{ "address": "h:2", "name": "a", "slow": "1900ms", "family": "any" }"#;

        let mut edited = before.clone();
        let settings = [Setting::new("timeout", "3500ms"), Setting::new("body", "x")];
        edited.set(&before.selector("b"), &settings, None).unwrap();
        let text = edited.to_json_as_written(original.as_bytes(), &before);
        for part in [untouched, "90s", "1500ms", "3s500ms", r#""status": ["200"], "body": "x""#] {
            assert!(text.contains(part), "{part}: {text}");
        }

        let mut shorter = before.clone();
        shorter.targets.remove(0);
        let text = shorter.to_json_as_written(original.as_bytes(), &before);
        assert!(text.contains(untouched) && !text.contains("gone"), "{text}");
    }
}
