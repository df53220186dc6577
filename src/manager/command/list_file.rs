//! Recognises the files that the menu can import as lists of targets.
//!
//! Some of them are valid fleet files too. They still count as lists here, because scripts that pipe
//! their answers into the menu expect its question about exactly these files.

use std::path::{Path, PathBuf};

use crate::base::error::Error;
use crate::base::json::{self, Kind, Value};
use crate::base::text::{closest_match, encoding};
use crate::config::{TARGETS_GUESSES, TARGETS_KEYS, settings};
use crate::fleet::{Defaults, DisabledRows, Fleet, KeyRule, is_json, parse_fleet, parse_list};
use crate::manager::fleet_file;

/// The fleet file that has the targets of a list with the default name, `fleet.json`.
pub(super) const FLEET_FROM_LIST: &str = "fleet-from-list.json";
/// The keys that give away a fleet file, even if they are misspelt.
const FLEET_KEYS: [&str; 4] = ["targets", "agents", "alerts", "maintenance"];
/// The keys of a fleet file that a list may have too, unless its entries are under `targets`.
const AMBIGUOUS_KEYS: [&str; 6] = ["defaults", "groups", "export", "page", "zone", "local"];

/// A file that is a list of targets.
pub(super) struct List {
    pub path: PathBuf,
    pub text: String,
    /// Whether it is also a valid fleet file.
    pub is_fleet_file: bool,
}

impl List {
    /// Reads the file at `path`, unless it can only be a fleet file, or is no text.
    pub(super) fn read(path: &Path) -> Option<List> {
        let bytes = fleet_file::read_bytes(path).ok()?;
        let text = encoding::decode(&bytes).ok()?.into_owned();
        let is_fleet = match json::parse(&encoding::decode_json(&bytes).ok()?) {
            Ok(value) => has_fleet_keys(&value) && !is_list_under_targets(&value),
            Err(_) => text.trim_start().starts_with('{') || text.contains("\"targets\""),
        };
        if is_fleet || text.trim().is_empty() {
            return None;
        }
        let fleet = fleet_file::read(path).ok();
        let is_json = path.extension().is_some_and(|extension| extension == "json");
        let is_list = match &fleet {
            Some(fleet) => !fleet.targets.is_empty() && has_entries(&text),
            None => !is_json || has_entries(&text),
        };
        is_list.then(|| List { path: path.to_path_buf(), text, is_fleet_file: fleet.is_some() })
    }

    /// Returns what keeps a list in JSON from being a fleet file, which its author may want to correct.
    pub(super) fn problems(&self) -> Option<Error> {
        describe_problems(&self.path).filter(|_| is_json(&self.text))
    }
}

/// Returns what keeps the content of the file at `path` from being a fleet file, if anything does.
pub(super) fn describe_problems(path: &Path) -> Option<Error> {
    let bytes = fleet_file::read_bytes(path).ok()?;
    let problems = parse_fleet(&bytes, KeyRule::Waived).err()?;
    // Correcting a file of another shape key by key would only lead to further errors.
    let has_unknown_keys = problems.iter().any(|problem| problem.path.is_empty());
    let text = encoding::decode_json(&bytes).unwrap_or_default();
    if has_unknown_keys && json::parse(&text).is_ok_and(lacks_targets) {
        return Some(Error::new(format!(
            "{} has another shape: rewrite it as a list called \"targets\", with one name and address for each port, and leave out its other keys",
            path.display()
        )));
    }
    Some(fleet_file::list_problems(path, problems))
}

/// Returns whether `document` has no list of targets, not even under a misspelt key.
pub(super) fn lacks_targets(document: Value<'_>) -> bool {
    let Some(members) = document.object() else { return false };
    !members.iter().any(|member| {
        member.value.kind() == Kind::Array
            && closest_match(&member.key, TARGETS_KEYS.into_iter().chain(TARGETS_GUESSES)).is_some()
    })
}

/// Returns whether the importer understands `text` as JSON, or else finds a target in it.
fn has_entries(text: &str) -> bool {
    let Ok(list) = parse_list(text, &Fleet::default(), None, DisabledRows::Probe) else {
        return false;
    };
    json::parse(text.as_bytes()).is_ok() || list.services.iter().any(|row| row.endpoint.is_ok())
}

fn is_fleet_key(key: &str) -> bool {
    closest_match(key, FLEET_KEYS.into_iter()).is_some()
}

fn has_fleet_keys(document: &Value<'_>) -> bool {
    document.object().into_iter().flatten().any(|member| is_fleet_key(&member.key))
        || has_fleet_defaults(document)
}

/// Returns whether `document` has `defaults` as a fleet file does: beside a list of targets, and with
/// no keys or a known one. Other monitors have such an object too.
fn has_fleet_defaults(document: &Value<'_>) -> bool {
    let Some(members) = document.get("defaults").and_then(Value::object) else { return false };
    let known = settings(&Defaults::default());
    let is_known = |key: &str| closest_match(key, known.iter().map(|[name, ..]| &**name)).is_some();
    TARGETS_KEYS.iter().any(|key| document.get(key).is_some())
        && (members.is_empty() || members.iter().any(|member| is_known(&member.key)))
}

/// Returns whether `targets` is the only fleet key of `document`, and all its entries have a `host`.
fn is_list_under_targets(document: &Value<'_>) -> bool {
    let members = document.object().unwrap_or_default();
    let mut other_keys = members.iter().map(|member| &*member.key).filter(|key| *key != "targets");
    let entries = document.get("targets").and_then(|it| it.array()).unwrap_or_default();
    !other_keys.any(|key| is_fleet_key(key) || AMBIGUOUS_KEYS.contains(&key))
        && !entries.is_empty()
        && entries.iter().all(|entry| entry.get("host").is_some())
}
