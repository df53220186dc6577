//! Item 1 of the menu, for a file that is a list of targets instead of a fleet file.
//!
//! The list is only read. The fleet file is changed so that it monitors what the list says.

use std::io;
use std::path::{Path, PathBuf};

use super::host_agent::Occasion;
use super::{Console, Menu, first_file};
use crate::base::json::{self, Value};
use crate::base::text::{closest_match, encoding};
use crate::manager::command::add::{self, AddOutcome};
use crate::manager::fleet_file;
use crate::model::Name;
use crate::model::config::{Fleet, is_header_row, parse_list};
use crate::sys::{files, terminal};

/// The keys that give away a fleet file, even if they are misspelt.
const FLEET_KEYS: [&str; 5] = ["targets", "agents", "alerts", "defaults", "maintenance"];
/// The keys of a fleet file that a list may have too, unless its entries are under `targets`.
const AMBIGUOUS_KEYS: [&str; 5] = ["groups", "export", "page", "zone", "local"];

/// A file that is a list of targets.
pub(in crate::manager::command) struct List {
    pub path: PathBuf,
    pub(super) text: String,
}

impl List {
    /// Reads the file at `path`, unless it is meant as a fleet file.
    pub(in crate::manager::command) fn read(path: &Path) -> Option<List> {
        let bytes = fleet_file::read_bytes(path).ok()?;
        let text = add::read_list(&bytes[..]).ok()?;
        let is_fleet = match json::parse(&encoding::normalize_json(&bytes)) {
            Ok(value) => has_fleet_keys(&value) && !is_list_under_targets(&value),
            Err(_) => text.trim_start().starts_with('{') || text.contains("\"targets\""),
        };
        if is_fleet || text.trim().is_empty() || fleet_file::read(path).is_ok() {
            return None;
        }
        // Only the importer can tell whether any other JSON file is a list.
        let is_json = path.extension().is_some_and(|extension| extension == "json");
        let has_entries = || {
            json::parse(text.as_bytes()).is_ok()
                && parse_list(&text, &Fleet::default(), None).is_ok()
        };
        let is_usable = || {
            add::add_list(&mut Fleet::default(), &text, None).is_ok_and(|it| !it.added.is_empty())
        };
        let is_list = !is_json || has_entries() || is_usable();
        is_list.then(|| List { path: path.to_path_buf(), text })
    }
}

fn is_fleet_key(key: &str) -> bool {
    closest_match(key, FLEET_KEYS.into_iter()).is_some()
}

fn has_fleet_keys(document: &Value<'_>) -> bool {
    document.object().into_iter().flatten().any(|member| is_fleet_key(&member.key))
}

/// Returns whether `targets` is the only fleet key of `document`, and all its entries have a `host`,
/// which no target of a fleet file has.
fn is_list_under_targets(document: &Value<'_>) -> bool {
    let members = document.object().unwrap_or_default();
    let mut other_keys = members.iter().map(|member| &*member.key).filter(|key| *key != "targets");
    let entries = document.get("targets").and_then(|it| it.array()).unwrap_or_default();
    !other_keys.any(|key| is_fleet_key(key) || AMBIGUOUS_KEYS.contains(&key))
        && !entries.is_empty()
        && entries.iter().all(|entry| entry.get("host").is_some())
}

/// Returns whether `text`, which was typed or pasted, is for the importer. That is so if it has the
/// headings of a table, or rows in which the importer finds more targets than the prompt does.
pub(super) fn starts_list(text: &str) -> bool {
    let mut lines = text.lines().filter(|line| !line.starts_with("# "));
    let typed = lines.clone().map(|line| add::parse_typed_targets(&[line.to_string()]));
    let typed = typed.filter(|rows| rows.iter().all(|row| row.endpoint.is_ok())).flatten().count();
    let mut fleet = Fleet::default();
    let is_list =
        text.contains([',', ';', '|', '\t', '\n']) && add::add_list(&mut fleet, text, None).is_ok();
    (is_list && fleet.targets.len() > typed) || lines.any(is_header_row)
}

impl Menu<'_> {
    /// Shows how `list` differs from the fleet file, and changes that file unless the user declines.
    /// A script doesn't see the differences before it answers, so it only adds targets.
    pub(super) fn import(&self, console: &mut Console<'_>, list: &List) -> io::Result<()> {
        let path = first_file::avoid_list(self.fleet_path());
        let listed_before = self.last_list().map(|list| list.names).unwrap_or_default();
        let apply = |fleet: &mut Fleet| {
            let mut outcome = if self.confirms {
                add::load_list(fleet, &list.text, &listed_before)?
            } else {
                add::add_list(fleet, &list.text, None)?
            };
            outcome.is_from_menu = true;
            outcome.describe_new_targets(fleet, &self.editor().placements(fleet));
            Ok(outcome)
        };
        let preview = match add::dry_run(&path, &apply) {
            Ok((outcome, _)) => outcome,
            Err(error) => return console.print_error(&error),
        };
        console.print_lines(terminal::fit(&format!("This list would give {preview}")).lines())?;
        if let Some(question) = self.question(&preview, &path) {
            if !console.offer(&question)? {
                return console.print_line("Nothing was changed.");
            }
        }

        let outcome = match self.change_file(&path, apply) {
            Ok(outcome) => outcome,
            Err(error) => return console.print_error(&error),
        };
        if !files::exists(&path) {
            return console.print_line("The list has no targets, so nothing was saved.");
        }
        if is_changed(&outcome) {
            console.print_line(&format!("Saved {}.", path.display()))?;
        }
        if !self.use_file(console, &path, Occasion::Loaded)? {
            return Ok(());
        }
        self.remember_list(&list.path, outcome.listed)
            .or_else(|error| console.print_error(&error))?;
        self.print_heartbeat_urls(console, &fleet_file::read(&path).unwrap_or_default().targets)?;
        // Any later edit would discard the copy that undoes the removal.
        self.offer_removal(console, &outcome.unlisted)
    }

    /// Returns what to ask before a list is applied, or `None` if that would change nothing. A script
    /// answers in either case.
    fn question(&self, preview: &AddOutcome, path: &Path) -> Option<String> {
        let path = path.display();
        if !preview.changes.is_empty() {
            return Some(format!("Make these changes in {path}?"));
        }
        (is_changed(preview) || !self.confirms).then(|| format!("Add them to {path}?"))
    }

    fn offer_removal(&self, console: &mut Console<'_>, unlisted: &[Name]) -> io::Result<()> {
        if unlisted.is_empty() {
            return Ok(());
        }
        let path = self.fleet_path();
        console
            .print_line(&format!("{} still has targets that the list lacks.", path.display()))?;
        let mut words = vec!["remove".to_string(), "--".to_string()];
        words.extend(unlisted.iter().map(Name::to_string));
        self.run_command(console, &words)
    }
}

fn is_changed(outcome: &AddOutcome) -> bool {
    !outcome.added.is_empty() || !outcome.changes.is_empty()
}
