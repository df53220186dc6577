//! Writes an edited fleet so that the values that the edit didn't touch stay as they were written.
//!
//! A fleet has one canonical form, in which `90s` is `1m30s` and defaults are left out. Comparing
//! that form before and after an edit shows which parts are untouched, and those are taken from the
//! original file.

use std::collections::HashMap;

use crate::base::json::{self, Kind, Value};
use crate::base::text::encoding;
use crate::model::config::fleet::format_file;
use crate::model::config::schema::{members_of, spaced_list, spaced_object};
use crate::model::config::{Fleet, KeyRule, parse_fleet};
use crate::model::http::compact_json;

impl Fleet {
    /// Like [`Fleet::to_json`], but keeps the spelling that the file `original` has for everything
    /// that is the same as in `before`, which is that file's fleet.
    pub(crate) fn to_json_as_written(&self, original: &[u8], before: &Fleet) -> String {
        let canonical = self.to_json();
        let original = encoding::normalize_json(original);
        let Ok(written) = json::parse(&original) else { return canonical };
        let old_members: HashMap<_, _> = members_of(before).collect();
        let text = format_file(members_of(self).map(|(key, new)| {
            match (written.get(key), old_members.get(key)) {
                (Some(written), Some(old)) => (key, merge_member(written, old, &new)),
                _ => (key, new),
            }
        }));

        // An old spelling could mean something else next to the new values.
        let is_equivalent = text == canonical
            || parse_fleet(text.as_bytes(), KeyRule::Waived)
                .is_ok_and(|fleet| fleet.to_json() == canonical);
        if is_equivalent { text } else { canonical }
    }
}

/// Merges a top-level value. `old` and `new` are its canonical forms before and after the edit.
fn merge_member(written: Value<'_>, old: &str, new: &str) -> String {
    let Some(written) = written.array() else { return merge_text(written, old, new) };
    let (Some(old), Some(new_lines)) = (entry_lines(old), entry_lines(new)) else {
        return new.to_string();
    };
    if old.len() != written.len() {
        return new.to_string();
    }
    let positions: HashMap<&str, usize> = old.iter().copied().zip(0..).collect();
    let mut lines = Vec::new();
    for (index, line) in new_lines.into_iter().enumerate() {
        // An edited entry is still at its position, but an untouched one may have moved up.
        let index = positions.get(line).copied().unwrap_or(index);
        lines.push(match old.get(index) {
            Some(old) => merge_text(written[index], old, line),
            None => line.to_string(),
        });
    }
    format!("[ {} ]", lines.join(",\n"))
}

/// Splits the canonical form of a list into its entries. Returns `None` if it is empty.
fn entry_lines(list: &str) -> Option<Vec<&str>> {
    Some(list.strip_prefix("[ ")?.strip_suffix(" ]")?.split(",\n").collect())
}

fn merge_text(written: Value<'_>, old: &str, new: &str) -> String {
    let merged = match (json::parse(old.as_bytes()), json::parse(new.as_bytes())) {
        // A shorthand such as "nas 10.0.0.7:445" is always expanded.
        (Ok(old), Ok(new)) if written.kind() == Kind::Object => merge(written, old, new),
        _ => None,
    };
    merged.unwrap_or_else(|| new.to_string())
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
    use crate::model::config::edit::Setting;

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
