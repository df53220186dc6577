//! Describes entries and their changes in the keys and values that users type, without secrets.

use std::fmt;

use super::draft::{Draft, is_json};
use super::{Section, Selector, Setting};
use crate::base::json::{self, Kind};
use crate::base::secret::HIDDEN;
use crate::base::sort::CompactSort;
use crate::config::find_written;
use crate::config::parse_context::Problem;
use crate::config::schema::{Entry, redacted_members, settings};
use crate::fleet::{Fleet, FleetTarget, PageSettings};
use crate::model::script::preset::Preset;

/// The top-level keys that hold lists of entries, each with its section.
const LISTS: [(&str, Section); 6] = [
    ("targets", Section::Target),
    ("agents", Section::Agent),
    ("alerts", Section::Alert),
    ("maintenance", Section::Window),
    ("groups", Section::Group),
    ("export", Section::Export),
];

/// The keys that are listed after all others, in the order in which they were introduced. The menu
/// numbers the keys, and scripts may rely on those numbers.
const LATER_KEYS: [&str; 5] =
    ["alerts", "urgent", "defaults.urgent", "outage_after", "defaults.outage_after"];

/// Entries of the fleet file, each with the settings that are written in it.
type Listing = Vec<(Selector, Vec<Setting>)>;

/// One key of an entry.
#[derive(Debug, Clone)]
pub struct SettingRow {
    pub key: String,
    /// The value in effect, or `-` if there is none.
    pub value: String,
    /// Whether the entry has the key, as opposed to using the default.
    pub is_set: bool,
    pub description: String,
}

/// A key whose value an edit has changed. A value of `None` is the default.
#[derive(Debug, PartialEq, Eq)]
pub struct Change {
    /// The entry, under its name after the edit.
    pub entry: Selector,
    pub key: String,
    pub old: Option<String>,
    pub new: Option<String>,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Change { entry, key, old, new } = self;
        match (old, new) {
            (None, Some(_)) if key == "name" => write!(f, "{entry}: created"),
            (None, Some(new)) => write!(f, "{entry}: {key} = {new}"),
            (Some(old), Some(new)) => write!(f, "{entry}: {key} = {new} (was {old})"),
            (old, None) => {
                write!(f, "{entry}: {key} reset (was {})", old.as_deref().unwrap_or("-"))
            }
        }
    }
}

/// A key that an entry has.
struct WrittenKey {
    key: String,
    /// The value as JSON, including any secret.
    json: String,
    shown: String,
}

impl Fleet {
    /// Returns the keys and values of the entry at `index` that differ from the defaults.
    pub(crate) fn written_settings(&self, section: Section, index: usize) -> Vec<Setting> {
        let keys = self.written_keys(section, index).into_iter();
        keys.map(|written| Setting { key: written.key, value: written.shown }).collect()
    }

    /// Returns the selector and the written settings of each entry of `section` in `indices`.
    pub(crate) fn listed_settings(&self, section: Section, indices: Vec<usize>) -> Listing {
        let names = self.names(section);
        let selector = |index: usize| Selector::new(section, &names[index]);
        let entry = |index| (selector(index), self.written_settings(section, index));
        indices.into_iter().map(entry).collect()
    }

    /// Returns each entry that `selector` matches, with its [settings](Fleet::written_settings).
    pub(crate) fn list_settings(&self, selector: &Selector) -> Result<Listing, String> {
        let mut fleet = self.clone();
        fleet.declare_groups(selector);
        Ok(fleet.listed_settings(selector.section, fleet.find(selector)?))
    }

    /// Returns every key that the entry at `index` has or can have, in the order of its table.
    pub(crate) fn setting_rows(&self, section: Section, index: usize) -> Vec<SettingRow> {
        let mut defaults = self.defaults.clone();
        defaults.settings = self.in_force(&FleetTarget::default()).settings;
        defaults.urgent = Some(self.is_urgent_by_default());
        let mut rows = match section {
            Section::Target => target_rows(&self.in_force(&self.targets[index])),
            Section::Agent => {
                let mut agent = self.agents[index].clone();
                agent.urgent.get_or_insert(self.is_urgent_by_default());
                agent.outage_after = self.outage_after(agent.outage_after);
                table_rows("", &agent)
            }
            Section::Alert => table_rows("", &self.alerts[index]),
            Section::Window => table_rows("", &self.maintenance[index]),
            Section::Defaults => table_rows("", &defaults),
            Section::Group => table_rows("", &self.groups[index]),
            Section::Export => table_rows("", &self.export[index]),
            Section::Fleet => {
                let mut rows = table_rows("", &self.top_level());
                rows.retain(|row| !is_list(&row.key) && !matches!(&*row.key, "defaults" | "page"));
                let page = PageSettings { hide: Some(self.hidden_patterns()), ..self.page.clone() };
                rows.extend(table_rows("page.", &page));
                rows.extend(table_rows("defaults.", &defaults));
                rows
            }
        };
        // Agents have always had `outage_after`.
        let is_later = |key: &str| section != Section::Agent || key != "outage_after";
        rows.compact_sort_by_key(|row| {
            LATER_KEYS.iter().position(|key| *key == row.key && is_later(key))
        });

        for Setting { key, value } in self.written_settings(section, index) {
            match rows.iter_mut().find(|row| row.key == key) {
                Some(row) => (row.value, row.is_set) = (value, true),
                None => {
                    rows.push(SettingRow { key, value, is_set: true, description: String::new() })
                }
            }
        }
        rows
    }

    fn written_keys(&self, section: Section, index: usize) -> Vec<WrittenKey> {
        let mut keys = match section {
            Section::Target => written_keys(&self.targets[index]),
            Section::Agent => written_keys(&self.agents[index]),
            Section::Alert => written_keys(&self.alerts[index]),
            Section::Window => written_keys(&self.maintenance[index]),
            Section::Defaults => written_keys(&self.defaults),
            Section::Group => written_keys(&self.groups[index]),
            Section::Export => written_keys(&self.export[index]),
            Section::Fleet => written_keys(&self.top_level()),
        };
        if section == Section::Fleet {
            keys.retain(|written| !is_list(&written.key));
        }
        keys
    }
}

fn is_list(key: &str) -> bool {
    LISTS.iter().any(|(list, _)| *list == key)
}

fn table_rows<T: Entry>(prefix: &str, entry: &T) -> Vec<SettingRow> {
    let comment = ["comment", "-", "a remark that has no effect"].map(str::to_string);
    let mut rows = Vec::new();
    for [key, value, description] in settings(entry).into_iter().chain([comment]) {
        rows.push(SettingRow { key: format!("{prefix}{key}"), value, is_set: false, description });
    }
    rows
}

fn target_rows(target: &FleetTarget) -> Vec<SettingRow> {
    let mut rows = table_rows("", target);
    if let Some(preset) = target.exchange.http_preset() {
        let options = table_rows("", &Preset::new(preset.name)).into_iter();
        rows.extend(options.filter(|row| !matches!(&*row.key, "preset" | "comment")));
    }
    rows
}

fn written_keys<T: Entry>(entry: &T) -> Vec<WrittenKey> {
    let redacted = redacted_members(entry).into_iter().map(|(key, json)| (key.to_string(), json));
    let redacted = flatten(redacted.collect());
    let mut keys = Vec::new();
    for (key, json) in flatten(Draft::of(entry).into_members()) {
        let shown = match redacted.iter().find(|(other, _)| *other == key) {
            Some((_, json)) => as_typed(&key, json),
            None => HIDDEN.to_string(),
        };
        keys.push(WrittenKey { key, json, shown });
    }
    keys
}

/// Replaces each object among `members` with its own members, under the keys that users type.
fn flatten(members: Vec<(String, String)>) -> Vec<(String, String)> {
    let mut flat = Vec::new();
    for (key, json) in members {
        match Draft::parse(&json).map(Draft::into_members) {
            Some(options) if key == "script" => {
                for (option, json) in flatten(options) {
                    match &*option {
                        "preset" => flat.push((key.clone(), json)),
                        "comment" => flat.push((format!("{key}.{option}"), json)),
                        _ => flat.push((option, json)),
                    }
                }
            }
            Some(inner) => {
                flat.extend(inner.into_iter().map(|(name, json)| (format!("{key}.{name}"), json)));
            }
            None => flat.push((key, json)),
        }
    }
    flat
}

/// Formats a JSON value without the quotes and brackets that users needn't type.
fn as_typed(key: &str, json: &str) -> String {
    let Ok(value) = json::parse(json.as_bytes()) else { return json.to_string() };
    let is_field = key.starts_with("json.");
    match value.kind() {
        Kind::String(text) if !(text.is_empty() || (is_field && is_json(&text))) => text.into(),
        Kind::Array if !is_field => {
            let items =
                value.array().unwrap_or_default().into_iter().map(|item| match item.kind() {
                    Kind::String(text) if !text.contains(',') => Some(text.to_string()),
                    Kind::Number(text) => Some(text.to_string()),
                    _ => None,
                });
            let items = items.collect::<Option<Vec<_>>>().filter(|items| !items.is_empty());
            items.map_or_else(|| json.to_string(), |items| items.join(","))
        }
        _ => json.to_string(),
    }
}

/// Returns the differences between a fleet `before` and `after` entries of the `edited` section
/// were changed or added. Entries are compared by position, because their names may have changed.
pub(super) fn changes(before: &Fleet, after: &Fleet, edited: Section) -> Vec<Change> {
    fn differing<T: PartialEq>(before: &[T], after: &[T]) -> Vec<usize> {
        (0..after.len()).filter(|index| before.get(*index) != after.get(*index)).collect()
    }
    // The edited section comes first, because the others only follow a rename.
    let others = Section::ALL.into_iter().filter(|section| *section != edited);
    let mut changes = Vec::new();
    for section in [edited].into_iter().chain(others) {
        let indices = match section {
            Section::Target => differing(&before.targets, &after.targets),
            // The key `local` adds or removes an agent, and is reported itself.
            Section::Agent if edited == Section::Fleet => continue,
            Section::Agent => differing(&before.agents, &after.agents),
            Section::Alert => differing(&before.alerts, &after.alerts),
            Section::Window => differing(&before.maintenance, &after.maintenance),
            Section::Group => differing(&before.groups, &after.groups),
            Section::Export => differing(&before.export, &after.export),
            Section::Defaults => continue,
            Section::Fleet => vec![0],
        };
        let old_count = before.names(section).len();
        let names = after.names(section);
        for index in indices {
            let old =
                if index < old_count { before.written_keys(section, index) } else { Vec::new() };
            let entry = Selector::new(section, &names[index]);
            changes.extend(key_changes(&entry, &old, &after.written_keys(section, index)));
        }
    }
    // Once the built-in agent has settings, its entry enables it in place of the key `local`.
    changes.retain(|it| !(edited == Section::Agent && it.key == "local" && it.new.is_none()));
    changes
}

fn key_changes(entry: &Selector, old: &[WrittenKey], new: &[WrittenKey]) -> Vec<Change> {
    fn find<'k>(keys: &'k [WrittenKey], key: &str) -> Option<&'k WrittenKey> {
        keys.iter().find(|written| written.key == key)
    }
    let removed = old.iter().filter(|written| find(new, &written.key).is_none());
    let mut changes = Vec::new();
    for WrittenKey { key, .. } in new.iter().chain(removed) {
        let [old, new] = [find(old, key), find(new, key)];
        if old.map(|written| &written.json) != new.map(|written| &written.json) {
            let [old, new] = [old, new].map(|written| Some(written?.shown.clone()));
            changes.push(Change { entry: entry.clone(), key: key.clone(), old, new });
        }
    }
    changes
}

/// Describes a problem of an edited fleet by the entry that has it. A position in `text` would be
/// useless, because that text is never saved.
pub fn describe_problem(text: &str, problem: &Problem) -> String {
    let Problem { path, text: message, .. } = problem;
    match locate(text, path) {
        Some((entry, "")) => format!("{entry}: {message}"),
        Some((entry, key)) => format!("{entry}: {key}: {message}"),
        None if path.is_empty() => message.clone(),
        None => format!("{path}: {message}"),
    }
}

/// Splits a path such as `targets[3].depends_on[0]` into the entry and its key.
fn locate<'p>(text: &str, path: &'p str) -> Option<(Selector, &'p str)> {
    let (list, rest) = path.split_once('[')?;
    let (index, key) = rest.split_once(']')?;
    let index: usize = index.parse().ok()?;
    let (_, section) = LISTS.into_iter().find(|(name, _)| *name == list)?;
    let entries = find_written(json::parse(text.as_bytes()).ok()?, list)?.array()?;
    let name = match entries.get(index)?.get("name") {
        Some(name) => name.str()?.to_string(),
        None => (index + 1).to_string(),
    };
    Some((Selector::new(section, &name), key.trim_start_matches('.').split('[').next()?))
}
