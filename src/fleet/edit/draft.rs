//! Turns typed values into the JSON of one entry, and parses the result with the entry's table.
//!
//! Users type values without quotes or brackets, so `7` may be a text, a number, a list or a
//! duration. The table decides: the first reading that the key accepts is used. Combinations of keys
//! are checked only at the end, so the order of the settings doesn't matter.

use super::Setting;
use crate::base::json::{self, quote};
use crate::base::text::Join;
use crate::config::parse_context::{Problem, parse};
use crate::config::schema::{Entry, compact_object, members_of};
use crate::config::unknown_keys::{parse_with_advice, unknown_key_message};
use crate::model::http::compact_json;

/// The keys whose value is an object with free-form keys. `KEY.NAME` stands for one member.
const MAP_KEYS: [&str; 3] = [HEADERS, "json", "json_tests"];
const HEADERS: &str = "headers";

/// A JSON object that is being edited, as a list of keys and their JSON values.
#[derive(Default)]
pub(super) struct Draft(Vec<(String, String)>);

impl Draft {
    pub(super) fn of<T: Entry>(entry: &T) -> Draft {
        Draft(members_of(entry).map(|(key, json)| (key.to_string(), json)).collect())
    }

    /// Splits a JSON object into its members. Returns `None` for any other text.
    pub(super) fn parse(json: &str) -> Option<Draft> {
        let members = json::parse_object(json.as_bytes()).ok()?.into_iter();
        Some(Draft(members.map(|member| (member.key.into(), compact_json(member.value))).collect()))
    }

    pub(super) fn into_members(self) -> Vec<(String, String)> {
        self.0
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.0.iter().find(|(name, _)| name == key).map(|(_, json)| json.as_str())
    }

    pub(super) fn put(&mut self, key: &str, json: String) {
        match self.0.iter_mut().find(|(name, _)| name == key) {
            Some((_, value)) => *value = json,
            None => self.0.push((key.to_string(), json)),
        }
    }

    pub(super) fn remove(&mut self, key: &str) {
        self.0.retain(|(name, _)| name != key);
    }

    pub(super) fn to_json(&self) -> String {
        let mut out = String::new();
        compact_object(&mut out, &self.0);
        out
    }

    /// Applies `settings`, and parses the result.
    pub(super) fn into_entry<T: Entry>(mut self, settings: &[Setting]) -> Result<T, String> {
        self.apply::<T>(settings, &[])?;
        // In double quotes, the shell replaces a variable, usually with nothing.
        self.finish().map_err(|error| match settings.iter().find(|it| it.value.is_empty()) {
            Some(Setting { key, .. }) => {
                format!(
                    "{error}\n{key:?} is empty; if you wrote ${{NAME}}, put it in single quotes"
                )
            }
            None => error,
        })
    }

    /// Applies `settings` to the draft of a `T`. An unknown key is compared with the keys of `T`
    /// and with `other_keys` to find a suggestion.
    pub(super) fn apply<T: Entry>(
        &mut self,
        settings: &[Setting],
        other_keys: &[&'static str],
    ) -> Result<(), String> {
        // Some keys exist only alongside others, so store every value before looking at the table.
        let old_keys: Vec<String> = self.0.iter().map(|(key, _)| key.clone()).collect();
        let whole_keys = || settings.iter().filter(|setting| split_map_key(&setting.key).is_none());
        for Setting { key, value } in whole_keys() {
            if value.is_empty() { self.remove(key) } else { self.put(key, quote(value)) }
        }

        let (known, _) = self.read_keys::<T>();
        for Setting { key, value } in settings {
            let key = table_key(key);
            let is_removal = value.is_empty() && old_keys.iter().any(|old| old == key);
            if !known.contains(&key) && !is_removal {
                let candidates = [&known, other_keys].concat();
                let (head, _) = key.split_once('.').unwrap_or((key, ""));
                let key = if candidates.contains(&head) { key } else { head };
                return Err(unknown_key_message(key, &candidates));
            }
        }

        for setting in whole_keys().filter(|setting| !setting.value.is_empty()) {
            self.put_typed::<T>(setting)?;
        }
        for setting in settings {
            if let Some((map, name)) = split_map_key(&setting.key) {
                self.put_map_member(map, name, &setting.value);
            }
        }
        Ok(())
    }

    /// Parses the draft. The error has one line for each problem.
    pub(super) fn finish<T: Entry>(&self) -> Result<T, String> {
        parse_with_advice(self.to_json().as_bytes(), |cx| cx.entry())
            .map_err(|problems| problems.iter().map(describe).join("\n"))
    }

    /// Stores the first reading of a typed value that its key accepts.
    fn put_typed<T: Entry>(&mut self, Setting { key, value }: &Setting) -> Result<(), String> {
        let mut rejections = Vec::new();
        for json in readings(key, value) {
            self.put(key, json);
            let (_, problems) = self.read_keys::<T>();
            let is_about_key =
                |problem: &Problem| problem.path.split(['.', '[']).next() == Some(key.as_str());
            match problems.into_iter().find(is_about_key) {
                Some(problem) => rejections.push(problem),
                None => return Ok(()),
            }
        }

        // A problem inside the value shows which reading the key wants, and so does typed JSON.
        let inner = rejections.iter().find(|problem| problem.path != *key);
        let is_json = value.starts_with(['{', '[']) && is_json(value);
        let problem = if is_json { &rejections[1] } else { inner.unwrap_or(&rejections[0]) };
        Err(describe(problem))
    }

    fn put_map_member(&mut self, map: &str, name: &str, value: &str) {
        let mut members = self.get(map).and_then(Draft::parse).unwrap_or_default();
        if map == HEADERS {
            members.0.retain(|(other, _)| other == name || !other.eq_ignore_ascii_case(name));
        }
        if value.is_empty() {
            members.remove(name);
        } else if map != HEADERS && is_json(value) {
            members.put(name, value.to_string());
        } else {
            members.put(name, quote(value));
        }
        if members.0.is_empty() { self.remove(map) } else { self.put(map, members.to_json()) }
    }

    /// Returns the keys that a `T` like this one can have, and the problems of individual values.
    pub(super) fn read_keys<T: Entry>(&self) -> (Vec<&'static str>, Vec<Problem>) {
        let mut known = Vec::new();
        let outcome =
            parse(self.to_json().as_bytes(), |cx| known = cx.read_keys(&mut T::default()));
        (known, outcome.err().unwrap_or_default())
    }
}

/// Splits a key such as `headers.Accept` into the key of a map and the name of a member.
fn split_map_key(key: &str) -> Option<(&str, &str)> {
    key.split_once('.').filter(|(map, _)| MAP_KEYS.contains(map))
}

/// Returns the key of the table that a typed key belongs to.
pub(super) fn table_key(key: &str) -> &str {
    split_map_key(key).map_or(key, |(map, _)| map)
}

pub(super) fn is_json(text: &str) -> bool {
    json::parse(text.as_bytes()).is_ok()
}

/// Returns the JSON values that a typed value could mean, in the order in which to try them: text,
/// JSON, a list, and a number of seconds.
fn readings(key: &str, value: &str) -> Vec<String> {
    let mut readings = vec![quote(value)];
    if is_json(value) {
        readings.push(value.to_string());
    }
    for separators in [&[','][..], &[',', ' ']] {
        let items = value.split(separators).map(str::trim).filter(|item| !item.is_empty());
        readings.push(format!("[{}]", items.map(quote).join(",")));
    }
    // `slow` needs a unit, because users are more likely to mean milliseconds than seconds.
    if key != "slow" && value.parse::<u32>().is_ok() {
        readings.push(quote(&format!("{value}s")));
    }
    readings
}

/// Describes a problem in terms of the keys that users type.
fn describe(Problem { path, text, .. }: &Problem) -> String {
    match path.trim_prefix("script.") {
        "" => text.clone(),
        path => format!("{path}: {text}"),
    }
}
