//! The manager's interactive menu.
//!
//! The menu is line-based, so a script can drive it through a pipe. Every change is
//! validated against the whole fleet file and saved before it takes effect. User input and external
//! text are escaped on output. `<`, `q`, `quit`, `exit` and end of input all go back one level.

mod commands;
mod console;
mod convert;
mod converted_file;
mod edit;
pub(super) mod first_file;
mod host_agent;
mod import;
mod input;
mod load;
mod mail;
mod screen;
mod switch;

use std::cell::RefCell;
use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::time_zone::Zone;
use crate::fleet::KeyRule;
use crate::manager::command::list_file::List;
use crate::manager::command::live::{self, AskManager, OtherInput};
use crate::manager::command::{add, control_client, glance};
use crate::manager::fleet_file;
use crate::manager::runtime::Core;
use crate::sys::terminal;

pub use console::Console;
pub(super) use console::parse_yes_or_no;
pub(super) use load::explain_refusal;

const MAIN: [&str; 5] = [
    "  1  create or load a configuration",
    "  2  view and modify it",
    "  3  real-time results",
    "  4  exit",
    "  or a command, such as status NAME, silence, report or set --help",
];

/// The menu, attached to a manager in this process or in another one.
pub struct Menu<'a> {
    /// The fleet file to use if this process hasn't loaded one.
    pub path: PathBuf,
    /// The data directory.
    pub data: PathBuf,
    pub key_rule: KeyRule,
    /// The manager in this process, or `None` if the manager runs in another process.
    pub core: Option<&'a Arc<Core>>,
    pub ask: &'a AskManager<'a>,
    /// Whether to ask the user to confirm changes. This is `false` if stdin is not a terminal,
    /// because a script that supplies the input doesn't expect such prompts.
    pub confirms: bool,
    /// This machine's time zone, which is written into a new fleet file. `None` if it is unknown.
    pub zone: Option<Zone>,
    /// The directory whose files item 1 lists.
    pub directory: PathBuf,
    /// The manager's notices that would only repeat what the user has just done.
    pub known_changes: RefCell<HashSet<String>>,
    /// The fleet files for which the user has declined this host's agent.
    pub without_agent: RefCell<Vec<PathBuf>>,
}

/// A line that was typed at the first prompt.
enum MainInput {
    /// The number of an item.
    Item(String),
    Command(Vec<String>),
    /// A target to add.
    Target(String),
}

impl Menu<'_> {
    /// Offers to load `list`, and runs the menu until the user exits or the input ends.
    ///
    /// # Errors
    ///
    /// Fails if the output can't be written, for example because the pipe was closed.
    pub(super) fn run(&self, list: Option<List>, console: &mut Console<'_>) -> io::Result<()> {
        hint::IS_IN_MENU.set(true);
        let offered = match list {
            Some(list) if self.confirms && self.core.is_some() => {
                self.convert(console, &list, import::Named::AtStart).map(drop)
            }
            Some(list) => self.import(console, &list, import::Named::AtStart),
            None => match self.core.and_then(|core| core.fleet_path()) {
                Some(path) => self.print_caveats(console, &path),
                None => Ok(()),
            },
        };
        let outcome = offered.and_then(|()| self.run_items(console));
        hint::IS_IN_MENU.set(false);
        outcome.and_then(|()| self.print_exit_hint(console))
    }

    fn run_items(&self, console: &mut Console<'_>) -> io::Result<()> {
        loop {
            match console.chosen_item.take() {
                Some(line) => console.unread.push_front(line),
                None => self.print_overview(console)?,
            }
            let choice = self.run_commands_until_choice(console)?;
            let is_loaded = self.is_loaded();
            match choice.as_deref() {
                None | Some("4") => return Ok(()),
                Some("2") if is_loaded => self.edit(console)?,
                Some("3") if is_loaded => {
                    // A fleet without agents is offered a waiting one, unless a script has chosen this item.
                    if self.confirms {
                        self.add_agent_to_current_file(console, host_agent::Occasion::Results)?;
                    }
                    if console.chosen_item.is_none() {
                        self.show_results(console);
                    }
                }
                Some(_) => self.load_or_create(console)?,
            }
        }
    }

    /// Runs the commands that are typed at the first prompt. Returns the number of the item that the
    /// user then chooses, or `None` if the user leaves.
    fn run_commands_until_choice(&self, console: &mut Console<'_>) -> io::Result<Option<String>> {
        loop {
            match console.prompt("menu> ", &MAIN, |text| self.parse_line(text))? {
                None => return Ok(None),
                Some(MainInput::Item(number)) => return Ok(Some(number)),
                Some(MainInput::Command(words)) => self.run_command(console, &words)?,
                Some(MainInput::Target(line)) => self.add_target(console, &line)?,
            }
            self.print_notices(console)?;
        }
    }

    fn parse_line(&self, text: &str) -> Result<MainInput> {
        if console::is_item(text) {
            return Ok(MainInput::Item(text.to_string()));
        }
        let words = commands::split_words(&commands::normalize(text))?;
        let first = words.first().map_or("", String::as_str);
        if commands::find_program(first).is_some() {
            return Ok(MainInput::Command(words));
        }
        commands::refuse_synonym(first)?;
        // A script that has lost its place must not add targets.
        if !self.confirms {
            return Err(Error::new("expected a number from 1 to 4, or a command"));
        }
        if !first.contains(['=', ':']) || add::is_setting(first) {
            return Err(Error::new("expected a number from 1 to 4, a command, or NAME=HOST:PORT"));
        }
        input::require_target(text)?;
        if input::has_add_option(text) {
            return input::add_command(text).map(MainInput::Command);
        }
        Ok(MainInput::Target(text.to_string()))
    }

    /// Shows the live view. On a terminal, a line that the view doesn't understand goes to the first
    /// prompt. In a script, any line only ends the view.
    fn show_results(&self, console: &mut Console<'_>) {
        if !self.confirms || !terminal::can_draw() {
            // The results may be shown only once.
            glance::wait_for_states(self.ask);
        }
        let other_input = if self.confirms { OtherInput::Returned } else { OtherInput::Ignored };
        console.chosen_item = live::show(self.ask, console.lines, None, other_input);
    }

    /// Prints any new notices, the status summary and the main choices.
    fn print_overview(&self, console: &mut Console<'_>) -> io::Result<()> {
        console.print_line("")?;
        let summary =
            (self.ask)(&[control_client::SUMMARY]).unwrap_or_else(|error| error.to_string());
        // Take the notices last, because the summary may have waited for agents to send their results.
        self.print_notices(console)?;
        console.print_lines(summary.lines())?;
        self.mention_absent_agents(console)?;
        if self.core.is_some_and(|core| core.load_error().is_some()) {
            console.print_line("The file has a mistake, so its previous version is in use. Type status for details.")?;
        }
        console.print_lines(MAIN)
    }

    /// Prints what the manager in this process has logged since the last call.
    fn print_notices(&self, console: &mut Console<'_>) -> io::Result<()> {
        let mut notices = self.core.map_or_default(|core| core.take_notices());
        let known_changes = self.known_changes.take();
        notices.retain(|notice| !known_changes.contains(notice));
        console.print_lines(notices)
    }

    /// Tells the user what stops and what continues, and how to resume. Prints nothing if the
    /// manager runs in another process.
    fn print_exit_hint(&self, console: &mut Console<'_>) -> io::Result<()> {
        let Some(core) = self.core else { return Ok(()) };
        let Some(path) = core.fleet_path() else { return Ok(()) };
        let fleet = core.fleet();
        console.print_line(if fleet.has_built_in_agent() {
            "The manager has stopped, so it no longer probes targets or sends alerts."
        } else {
            "The manager has stopped, so it no longer sends alerts."
        })?;
        if fleet.has_separate_agents() {
            console.print_line(
                "Running agents keep probing, and save their results until it is back.",
            )?;
        }
        let command = control_client::start_command(&fleet_file::absolute_path(&path));
        console.print_lines([
            "Open this menu again to resume, or run the manager without it:",
            &format!("  {command}"),
        ])
    }

    fn is_loaded(&self) -> bool {
        self.core.is_none_or(|core| core.fleet_path().is_some())
    }

    fn is_in_use(&self, path: &Path) -> bool {
        self.is_loaded() && fleet_file::is_same_file(path, &self.fleet_path())
    }

    /// Returns the fleet file in use, or the default one to create.
    fn fleet_path(&self) -> PathBuf {
        self.core.and_then(|core| core.fleet_path()).unwrap_or_else(|| self.path.clone())
    }
}

#[cfg(test)]
mod tests;
