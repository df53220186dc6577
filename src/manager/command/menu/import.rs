//! Adds a list to the current fleet file, as `add -` does.
//!
//! This is what item 1 does with a list in a script, and what `--config LIST` does while the manager
//! runs in another process. On a terminal, item 1 [converts](super::convert) the list instead.

use std::io;
use std::path::{Path, PathBuf};

use super::host_agent::Occasion;
use super::{Console, MainInput, Menu, first_file, parse_yes_or_no};
use crate::fleet::{Fleet, is_header_row};
use crate::manager::command::add;
use crate::manager::command::control_client::FLEET_FILE;
use crate::manager::command::list_file::{FLEET_FROM_LIST, List};
use crate::manager::fleet_file;
use crate::sys::files;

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

/// Where the user has named a list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Named {
    AtStart,
    InItem,
}

/// The answer to the question whether to add a list.
enum Answer {
    Yes,
    No,
    /// A line for the first prompt, from a script that expects no question.
    NextStep(String),
}

impl Menu<'_> {
    /// Offers to add the targets of `list` to the fleet file. If the list is a fleet file too, a
    /// script may go on with another item instead, which loads the file as it is.
    pub(super) fn import(
        &self,
        console: &mut Console<'_>,
        list: &List,
        named: Named,
    ) -> io::Result<()> {
        let path = self.import_destination();
        let is_superseded = named == Named::AtStart
            && list.path.ends_with(FLEET_FILE)
            && path.ends_with(FLEET_FROM_LIST)
            && files::exists(&path);
        let can_load = self.core.is_some() && (list.is_fleet_file || is_superseded);
        let apply = |fleet: &mut Fleet| {
            let mut outcome = add::add_list(fleet, &list.text, None)?;
            outcome.is_from_menu = true;
            outcome.describe_new_targets(fleet, &self.editor().placements(fleet));
            Ok(outcome)
        };
        let loadable = if is_superseded { &path } else { &list.path };
        let preview = match add::dry_run(&path, &apply) {
            Ok((outcome, _)) => outcome,
            Err(_) if can_load => return self.load_as_it_is(console, loadable, named),
            Err(error) => return console.print_error(&error),
        };
        if let Some(problems) = list.problems() {
            console.print_error(&problems)?;
        }
        console.print_lines(format!("This list would give {preview}").lines())?;
        match self.ask_to_add(console, &path, can_load)? {
            Answer::Yes => {}
            Answer::No => return console.print_line("Nothing was changed."),
            Answer::NextStep(line) => {
                self.load_as_it_is(console, loadable, named)?;
                console.chosen_item = Some(line);
                return Ok(());
            }
        }

        let outcome = match self.change_file(&path, apply) {
            Ok(outcome) => outcome,
            Err(error) => return console.print_error(&error),
        };
        if !files::exists(&path) {
            return console.print_line("The list has no targets, so nothing was saved.");
        }
        if !outcome.added.is_empty() {
            console.print_line(&format!("Saved {}.", path.display()))?;
        }
        if self.use_file(console, &path, Occasion::Loaded)? {
            if path.ends_with(FLEET_FROM_LIST) {
                // The next start must not ask about the list again.
                self.remember_choice(console)?;
            }
            self.print_heartbeat_urls(
                console,
                &fleet_file::read(&path).unwrap_or_default().targets,
            )?;
        }
        Ok(())
    }

    /// Returns the current fleet file, unless that is only a list, which must not be overwritten.
    fn import_destination(&self) -> PathBuf {
        let path = self.fleet_path();
        let is_list = List::read(&path).is_some();
        if is_list && !self.is_loaded() { path.with_file_name(FLEET_FROM_LIST) } else { path }
    }

    fn ask_to_add(
        &self,
        console: &mut Console<'_>,
        path: &Path,
        can_load: bool,
    ) -> io::Result<Answer> {
        let prompt = format!("Add them to {}? [Y/n] ", path.display());
        let answer = console.prompt(&prompt, &[], |text| {
            let is_next_step = matches!(text, "2" | "3" | "4")
                || matches!(self.parse_line(text), Ok(MainInput::Command(_)));
            if can_load && is_next_step {
                return Ok(Answer::NextStep(text.to_string()));
            }
            Ok(if text.is_empty() || parse_yes_or_no(text)? { Answer::Yes } else { Answer::No })
        })?;
        Ok(answer.unwrap_or(Answer::No))
    }

    fn load_as_it_is(
        &self,
        console: &mut Console<'_>,
        path: &Path,
        named: Named,
    ) -> io::Result<()> {
        if named == Named::InItem {
            return self.load(console, path, "").map(drop);
        }
        first_file::forget_choice(&self.data)
            .and_then(|()| self.apply_file(path))
            .or_else(|error| console.print_error(&error))
    }
}
