//! Item 1 of the menu, for a file that is a list of targets instead of a fleet file.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::{Console, Menu, parse_yes_or_no};
use crate::base::json;
use crate::base::text::{closest_match, encoding};
use crate::manager::command::add;
use crate::manager::fleet_file;
use crate::manager::runtime::Core;
use crate::model::config::{Fleet, is_header_row};

/// The keys that give away a fleet file, even a faulty one.
const FLEET_KEYS: [&str; 5] = ["targets", "agents", "alerts", "defaults", "maintenance"];

/// Returns the text of the file at `path`, unless it is meant as a fleet file.
pub(super) fn read_list(path: &Path) -> Option<String> {
    let bytes = fleet_file::read_bytes(path).ok()?;
    let list = add::read_list(&bytes[..]).ok()?;
    let is_fleet_key = |key: &str| closest_match(key, FLEET_KEYS.into_iter()).is_some();
    let is_fleet = match json::parse(&encoding::normalize_json(&bytes)) {
        Ok(value) => value.object().into_iter().flatten().any(|member| is_fleet_key(&member.key)),
        Err(_) => list.trim_start().starts_with('{') || list.contains("\"targets\""),
    };
    // Only the importer can tell whether any other JSON file is a list.
    let is_json = path.extension().is_some_and(|extension| extension == "json");
    let is_list = || add::add_list(&mut Fleet::default(), &list, None).is_ok();
    (!is_fleet && fleet_file::read(path).is_err() && (!is_json || is_list())).then_some(list)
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
    /// Shows the targets in `list`, and adds them to the fleet file unless the user declines.
    pub(super) fn import(
        &self,
        console: &mut Console<'_>,
        core: &Arc<Core>,
        list: &str,
    ) -> io::Result<()> {
        let path = self.fleet_path();
        match add::dry_run(&path, &|fleet| add::add_list(fleet, list, None)) {
            Ok((outcome, _)) => {
                console.print_lines(format!("This list would give {outcome}").lines())?
            }
            Err(error) => return console.print_error(&error),
        }
        let prompt = format!("Add them to {}? [Y/n] ", path.display());
        let is_accepted = |text: &str| Ok(text.is_empty() || parse_yes_or_no(text)?);
        if console.prompt(&prompt, &[], is_accepted)? != Some(true) {
            return console.print_line("Nothing was added.");
        }
        let added = self.change_file(&path, |fleet| add::add_list(fleet, list, None));
        if let Err(error) = added.and_then(|_| core.load(&path)) {
            return console.print_error(&error);
        }
        console.print_line(&format!("Saved {}.", path.display()))?;
        self.print_heartbeat_urls(console, &core.fleet().targets)?;
        self.offer_waiting_agent(console)
    }
}
