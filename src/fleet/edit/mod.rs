//! The operations that edit a fleet, which the commands and the menu share.
//!
//! A [`Selector`] chooses entries, and each [`Setting`] changes one of their keys. The keys come
//! from the tables that also parse the fleet file, so a new key can be edited without any code here.
//!
//! An operation that fails may leave the fleet half edited, and the caller must then discard it.
//! Rules that span several entries are checked afterwards, when the fleet is saved.

mod draft;
mod remove;
mod rename;
mod select;
mod show;
mod spelling;
mod target;
mod window;

use std::collections::HashSet;

use super::{Contact, Fleet, FleetGroup};
use crate::base::hint;
use crate::base::json::quote;
use crate::base::text::{Join, closest_match};
use crate::config::parse_context::quoted;
use crate::config::schema::{Entry, to_json_line};
use crate::config::unknown_keys::unknown_key_message;
use crate::model::Name;
use draft::Draft;

pub use remove::Removed;
pub use select::{Section, Selector, fail_on_problems};
pub use show::{Change, SettingRow, describe_problem};
pub use target::{is_target_key, may_hold_secret};

/// A key and the value that a user typed for it. An empty value restores the default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    pub key: String,
    pub value: String,
}

impl Setting {
    pub fn new(key: &str, value: &str) -> Setting {
        Setting { key: key.to_string(), value: value.to_string() }
    }

    /// Parses words of the form `KEY=VALUE`.
    pub fn parse_all(words: &[impl AsRef<str>]) -> Result<Vec<Setting>, String> {
        let mut settings: Vec<Setting> = Vec::new();
        for word in words {
            let Some((key, value)) = split_setting(word.as_ref()) else {
                // Don't show a later word, which may be the rest of a secret that lacks its quotes.
                return Err(match settings.last() {
                    Some(previous) => format!(
                        "expected KEY=VALUE after {}; put a value with spaces in quotes",
                        quoted(&previous.key)
                    ),
                    None => {
                        format!("expected KEY=VALUE, found {}", quoted(&up_to_value(word.as_ref())))
                    }
                });
            };
            if has_key(&settings, key) {
                return Err(format!("{} is given twice", quoted(key)));
            }
            if key.ends_with("_file") && value.contains("://") {
                return Err(format!("{}: expected the path of a file, found a URL", quoted(key)));
            }
            settings.push(Setting::new(key, value));
        }
        Ok(settings)
    }
}

/// Splits `KEY=VALUE`. An `=` in brackets belongs to the key, as in `json.checks[name=db].ok=true`.
fn split_setting(word: &str) -> Option<(&str, &str)> {
    let mut ends = word.match_indices('=').map(|(end, _)| end);
    let end = ends.find(|end| word[..*end].rfind('[') <= word[..*end].rfind(']'));
    let end = end.filter(|_| word.trim_prefix("script.").starts_with("json")).or(word.find('='))?;
    Some((&word[..end], &word[end + 1..]))
}

/// Cuts off what may be a secret after a mistyped `=`.
fn up_to_value(word: &str) -> String {
    word.split_once([':', ' ']).map_or_else(|| word.to_string(), |(key, _)| format!("{key}…"))
}

pub fn has_key(settings: &[Setting], key: &str) -> bool {
    settings.iter().any(|setting| setting.key == key)
}

/// Returns whether any of `keys` is set to a value that isn't empty.
pub fn has_value(settings: &[Setting], keys: &[&str]) -> bool {
    settings.iter().any(|setting| keys.contains(&setting.key.as_str()) && !setting.value.is_empty())
}

/// Returns a copy of `entry` with `settings` applied.
pub fn with_settings<T: Entry>(entry: &T, settings: &[Setting]) -> Result<T, String> {
    Draft::of(entry).into_entry(settings)
}

impl Fleet {
    /// Applies `settings` to the entries that `selector` matches, and returns what has changed.
    ///
    /// A group, receiver or export that doesn't exist is created, and so is an agent if the
    /// settings say how to reach it. `loaded` is the fleet that a manager loaded last, if that is
    /// known; a renamed target refers to its name there in order to keep its history.
    pub(crate) fn set(
        &mut self,
        selector: &Selector,
        settings: &[Setting],
        loaded: Option<&Fleet>,
    ) -> Result<Vec<Change>, String> {
        let before = self.clone();
        self.declare_groups(selector);
        match self.find(selector) {
            Ok(indices) => self.set_existing(selector.section, &indices, settings, loaded)?,
            Err(unknown) => self.create(selector, settings, unknown)?,
        }

        // Don't keep an entry for a group that only its targets mentioned, unless it has settings.
        let mut declared = self.groups.split_off(before.groups.len());
        declared.retain(|group| *group != blank_group(&group.name));
        self.groups.append(&mut declared);
        Ok(show::changes(&before, self, selector.section))
    }

    /// Adds an entry for each group that `selector` matches and that so far only targets mention.
    fn declare_groups(&mut self, selector: &Selector) {
        if selector.section != Section::Group {
            return;
        }
        let mut declared: HashSet<Name> =
            self.groups.iter().map(|group| group.name.clone()).collect();
        for group in self.targets.iter().filter_map(|target| target.group.as_ref()) {
            if selector.matches(group.as_str()) && declared.insert(group.clone()) {
                self.groups.push(blank_group(group));
            }
        }
    }

    fn set_existing(
        &mut self,
        section: Section,
        indices: &[usize],
        settings: &[Setting],
        loaded: Option<&Fleet>,
    ) -> Result<(), String> {
        let names = self.names(section);
        if let Some(rename) = settings.iter().find(|setting| setting.key == "name") {
            let [index] = indices else {
                return Err(format!("only one {section} can be renamed at a time"));
            };
            if rename.value != names[*index] && names.contains(&rename.value) {
                return Err(format!("another {section} is already named {}", rename.value));
            }
        }
        for &index in indices {
            self.set_entry(section, index, settings, loaded)
                .map_err(|error| about(&Selector::new(section, &names[index]), &error))?;
        }
        Ok(())
    }

    fn set_entry(
        &mut self,
        section: Section,
        index: usize,
        settings: &[Setting],
        loaded: Option<&Fleet>,
    ) -> Result<(), String> {
        match section {
            Section::Target => {
                let edited = self.edited_target(&self.targets[index], settings)?;
                let old = std::mem::replace(&mut self.targets[index], edited);
                self.follow_target_rename(index, &old);
                if !has_key(settings, "was") {
                    rename::record_former_name(&mut self.targets[index], &old, loaded);
                }
            }
            Section::Agent => self.set_agent(index, settings)?,
            Section::Group => {
                let old = replace(&mut self.groups[index], settings)?;
                self.follow_group_rename(&old.name, &self.groups[index].name.clone());
            }
            Section::Alert => _ = replace(&mut self.alerts[index], settings)?,
            Section::Export => _ = replace(&mut self.export[index], settings)?,
            Section::Window => _ = replace(&mut self.maintenance[index], settings)?,
            Section::Defaults => _ = replace(&mut self.defaults, settings)?,
            Section::Fleet => self.set_fleet_keys(settings)?,
        }
        Ok(())
    }

    fn set_agent(&mut self, index: usize, settings: &[Setting]) -> Result<(), String> {
        if self.agents[index].is_implied {
            let command = hint::manager("set --fleet local=true");
            return Err(format!("this agent isn't enabled; first run: {command}"));
        }
        let old = replace(&mut self.agents[index], settings)?;
        let name = self.agents[index].name.clone();
        if name != old.name && old.contact == Contact::DialsIn {
            // Without its group, the new agent would get the checks that are kept from customers.
            let group = self.groups_of(&old.name).first().map(|group| format!(" --group {group}"));
            return Err(format!(
                "an agent that connects to the manager is known by its name: invite {name}{}, and then revoke {}",
                group.unwrap_or_default(),
                old.name
            ));
        }
        self.follow_agent_rename(&old.name, &name);
        Ok(())
    }

    /// Applies settings to the top level of the file, and to `defaults` and `page`.
    fn set_fleet_keys(&mut self, settings: &[Setting]) -> Result<(), String> {
        let rows = self.setting_rows(Section::Fleet, 0);
        let known: Vec<&str> = rows.iter().map(|row| row.key.as_str()).collect();
        let mut top_level = Vec::new();
        let mut defaults = Vec::new();
        let mut page = Vec::new();
        for Setting { key, value } in settings {
            if !known.contains(&key.as_str()) {
                return Err(unknown_fleet_key_message(key, &known));
            }
            match key.split_once('.') {
                Some(("page", key)) => page.push(Setting::new(key, value)),
                Some((_, key)) => defaults.push(Setting::new(key, value)),
                None => top_level.push(Setting::new(key, value)),
            }
        }

        replace(&mut self.defaults, &defaults)?;
        replace(&mut self.page, &page)?;
        let Fleet { comment, zone, agents, .. } = with_settings(&self.top_level(), &top_level)?;
        let has_built_in = agents.iter().any(|agent| agent.is_built_in());
        if has_built_in && top_level.contains(&Setting::new("local", "false")) {
            let command = hint::manager("remove agent:local");
            return Err(format!("local has settings of its own; to disable it, run: {command}"));
        }
        (self.comment, self.zone, self.agents) = (comment, zone, agents);
        Ok(())
    }

    /// Returns a copy without the lists of entries, except for the agents, on which `local` depends.
    fn top_level(&self) -> Fleet {
        Fleet {
            comment: self.comment.clone(),
            zone: self.zone.clone(),
            agents: self.agents.clone(),
            defaults: self.defaults.clone(),
            page: self.page.clone(),
            ..Fleet::default()
        }
    }

    /// Creates the entry that `selector` names. `unknown` is the error if there can be no such entry.
    fn create(
        &mut self,
        selector: &Selector,
        settings: &[Setting],
        unknown: String,
    ) -> Result<(), String> {
        if selector.name.parse::<Name>().is_err() || has_key(settings, "name") {
            return Err(unknown);
        }
        let mut draft = Draft::default();
        draft.put("name", quote(&selector.name));
        let is_reachable = has_key(settings, "address") || has_key(settings, "dials_in");
        let created = match selector.section {
            Section::Group => draft.into_entry(settings).map(|group| self.groups.push(group)),
            Section::Alert => draft.into_entry(settings).map(|rule| self.alerts.push(rule)),
            Section::Export => draft.into_entry(settings).map(|rule| self.export.push(rule)),
            Section::Agent if is_reachable => {
                draft.into_entry(settings).map(|agent| self.agents.push(agent))
            }
            _ => return Err(unknown),
        };
        created.map_err(|error| format!("{unknown}\n{}", about(&"to create it", &error)))
    }

    /// Applies `settings` to the last `count` targets, which `add` has just created. Returns those of
    /// the targets that were `present` that lack these settings, and leaves them unchanged.
    pub(crate) fn set_added_targets(
        &mut self,
        count: usize,
        present: &[Name],
        settings: &[Setting],
    ) -> Result<Vec<Name>, String> {
        if has_key(settings, "name") {
            return Err("give the name in front of the address, as in NAME=HOST:PORT".into());
        }
        let present: HashSet<&Name> = present.iter().collect();
        let first_new = self.targets.len() - count;
        let mut lacking = Vec::new();
        for index in 0..self.targets.len() {
            let target = &self.targets[index];
            let name = &target.name;
            if index < first_new && !present.contains(name) {
                continue;
            }
            match self.edited_target(target, settings) {
                Ok(edited) if index >= first_new => self.targets[index] = edited,
                Ok(edited) if to_json_line(&edited) == to_json_line(target) => {}
                // Without a new target, only a present one can reveal a mistake in the settings.
                Err(error) if index >= first_new || count == 0 => return Err(about(name, &error)),
                _ => lacking.push(name.clone()),
            }
        }
        Ok(lacking)
    }
}

/// Applies `settings` to `entry`, and returns its previous value.
fn replace<T: Entry>(entry: &mut T, settings: &[Setting]) -> Result<T, String> {
    let edited = with_settings(entry, settings)?;
    Ok(std::mem::replace(entry, edited))
}

fn blank_group(name: &Name) -> FleetGroup {
    FleetGroup { name: name.clone(), ..FleetGroup::default() }
}

/// Puts `subject` in front of each line of `error`.
fn about(subject: &dyn std::fmt::Display, error: &str) -> String {
    error.lines().map(|line| format!("{subject}: {line}")).join("\n")
}

/// Like [`unknown_key_message`], but also suggests `defaults.interval` for `interval`.
fn unknown_fleet_key_message(key: &str, known: &[&str]) -> String {
    let resembles = |name: &&&str| {
        let nested = name.split_once('.').map(|(_, nested)| nested);
        closest_match(key, nested.into_iter()).is_some()
    };
    match known.iter().find(resembles) {
        Some(name) if closest_match(key, known.iter().copied()).is_none() => {
            format!("unknown key {}: did you mean \"{name}\"?", quoted(key))
        }
        _ => unknown_key_message(key, known),
    }
}

#[cfg(test)]
mod tests;
