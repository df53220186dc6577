//! The manager's interactive menu.
//!
//! The menu is line-based, so it behaves the same on a terminal and on a pipe. Every change is
//! validated against the whole fleet file and saved before it takes effect. User input and external
//! text are escaped on output. `<`, `q`, `quit`, `exit` and end of input all go back one level.

mod commands;
mod edit;
mod import;
mod input;
mod mail;
mod nearby;
mod screen;

use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::secret::HIDDEN;
use crate::base::text::{self, redact::redact_input};
use crate::base::time_zone::Zone;
use crate::manager::command::live::{self, AskManager};
use crate::manager::command::{add, args, control_client, editor};
use crate::manager::fleet_file;
use crate::manager::runtime::Core;
use crate::model::Name;
use crate::model::config::edit::{Section, Selector, Setting};
use crate::model::config::{Fleet, FleetAgent, FleetTarget, KeyRule};
use crate::sys::clock;
use crate::sys::files;
use crate::sys::terminal::Lines;

const MAIN: [&str; 5] = [
    "  1  create or load a configuration",
    "  2  view and modify it",
    "  3  real-time results",
    "  4  exit",
    "  or a command, such as status NAME, silence, report or set --help",
];
const FILE_HELP: &str =
    "Name a fleet file or a list of hosts, or add NAME=HOST:PORT to the file in brackets.";
const TARGETS_HELP: &str =
    "Type one target per line, as NAME=HOST:PORT. Finish with an empty line.";
/// Maximum number of fleet files that item 1 names.
const LISTED_FILES_MAX: usize = 10;
/// Lines that reach a terminal within this time of each other were pasted, because nobody types that fast.
const PASTE_GAP: Duration = Duration::from_millis(50);
const UNSAVED: &str = "No configuration was saved.";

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
}

impl Menu<'_> {
    /// Runs the menu until the user exits or the input ends.
    ///
    /// # Errors
    ///
    /// Fails if the output can't be written, for example because the pipe was closed.
    pub fn run(&self, console: &mut Console<'_>) -> io::Result<()> {
        hint::IS_IN_MENU.set(true);
        let outcome = self.run_items(console);
        hint::IS_IN_MENU.set(false);
        outcome.and_then(|()| self.print_exit_hint(console))
    }

    fn run_items(&self, console: &mut Console<'_>) -> io::Result<()> {
        loop {
            self.print_overview(console)?;
            let choice = self.run_commands_until_choice(console)?;
            let is_loaded = self.core.is_none_or(|core| core.fleet_path().is_some());
            match choice.as_deref() {
                None | Some("4") => return Ok(()),
                Some("2") if is_loaded => self.edit(console)?,
                Some("3") if is_loaded => live::run(self.ask, console.lines, None),
                Some(_) => self.load_or_create(console)?,
            }
        }
    }

    /// Runs the commands that are typed at the first prompt. Returns the number of the item that the
    /// user then chooses, or `None` if the user leaves.
    fn run_commands_until_choice(&self, console: &mut Console<'_>) -> io::Result<Option<String>> {
        loop {
            let words = console.prompt("menu> ", &MAIN, |text| {
                let words = commands::split_words(&commands::normalize(text))?;
                let is_command =
                    words.first().is_some_and(|word| commands::find_program(word).is_some());
                if is_command || matches!(text, "1" | "2" | "3" | "4") {
                    return Ok(words);
                }
                words.first().map_or(Ok(()), |word| commands::refuse_synonym(word))?;
                Err(Error::new("expected a number from 1 to 4, or a command"))
            })?;
            let Some(mut words) = words else { return Ok(None) };
            if commands::find_program(&words[0]).is_none() {
                return Ok(words.pop());
            }
            self.run_command(console, &words)?;
            self.print_notices(console)?;
        }
    }

    /// Prints any new notices, the status summary and the main choices.
    fn print_overview(&self, console: &mut Console<'_>) -> io::Result<()> {
        console.print_line("")?;
        let summary =
            (self.ask)(&[control_client::SUMMARY]).unwrap_or_else(|error| error.to_string());
        // Take the notices last, because the summary may have waited for agents to send their results.
        self.print_notices(console)?;
        console.print_lines(summary.lines().chain(MAIN))
    }

    /// Prints what the manager in this process has logged since the last call.
    fn print_notices(&self, console: &mut Console<'_>) -> io::Result<()> {
        console.print_lines(self.core.map(|core| core.take_notices()).unwrap_or_default())
    }

    /// Tells the user what stops and what continues, and how to resume. Prints nothing if the
    /// manager runs in another process.
    fn print_exit_hint(&self, console: &mut Console<'_>) -> io::Result<()> {
        let Some(core) = self.core else { return Ok(()) };
        let Some(path) = core.fleet_path() else { return Ok(()) };
        let agents = &core.fleet().agents;
        console.print_line(if agents.iter().any(FleetAgent::is_built_in) {
            "The manager has stopped, so it no longer probes targets or sends alerts."
        } else {
            "The manager has stopped, so it no longer sends alerts."
        })?;
        if !agents.iter().all(FleetAgent::is_built_in) {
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

    /// Returns the fleet file in use, or the default one to create.
    fn fleet_path(&self) -> PathBuf {
        self.core.and_then(|core| core.fleet_path()).unwrap_or_else(|| self.path.clone())
    }

    /// Prints the check-in URL of each heartbeat check in `targets`. Returns whether `targets`
    /// contains any heartbeat checks.
    fn print_heartbeat_urls(
        &self,
        console: &mut Console<'_>,
        targets: &[FleetTarget],
    ) -> io::Result<bool> {
        let names = editor::heartbeat_names(targets);
        console.print_outcome(editor::heartbeat_urls(&names, self.ask))?;
        Ok(!names.is_empty())
    }

    /// Prompts for a fleet file and loads it, creating it first if it doesn't exist.
    fn load_or_create(&self, console: &mut Console<'_>) -> io::Result<()> {
        let Some(core) = self.core else {
            console
                .print_line("A manager is already running. Type 2 to change its configuration.")?;
            return self.offer_waiting_agent(console);
        };
        let names = nearby::fleet_files(Path::new("."));
        if !names.is_empty() {
            let names = text::format_list(&names, LISTED_FILES_MAX);
            console.print_line(&format!("Fleet files in this directory: {names}"))?;
        }
        let default = self.fleet_path();
        let prompt = format!("File to load or create [{}]: ", default.display());
        let answer =
            console.prompt(&prompt, &[FILE_HELP], |text| parse_file_answer(text, &default))?;
        let Some((path, target)) = answer else { return Ok(()) };
        if !files::exists(&path) {
            return self.create(console, core, &path, &target);
        }
        if let Some(list) = import::read_list(&path).filter(|_| path != default) {
            return self.import(console, core, &list);
        }

        let added = fleet_file::change(&path, KeyRule::Waived, |fleet| add_line(fleet, &target));
        match added.and_then(|hints| core.load(&path).map(|()| hints)) {
            Ok(hints) => {
                console.print_lines(&hints)?;
                console.print_line(&format!("Loaded {}.", path.display()))?;
                self.offer_waiting_agent(console)
            }
            Err(error) => console.print_error(&error),
        }
    }

    /// Creates a fleet file from the targets that the user types, and then opens the live view.
    ///
    /// `first_target` is the target that the user already typed at the previous prompt, or an empty
    /// string if there is none.
    fn create(
        &self,
        console: &mut Console<'_>,
        core: &Arc<Core>,
        path: &Path,
        first_target: &str,
    ) -> io::Result<()> {
        console.print_line(&format!("{} is a new file.", path.display()))?;
        console.print_line(TARGETS_HELP)?;
        // Save each target immediately, so that nothing is lost if the input ends.
        let save = |line: &str| self.change_file(path, |fleet| add_line(fleet, line));
        console.print_lines(save(first_target).unwrap_or_default())?;
        // The rows of a pasted table only make sense together with its headings.
        let mut table = String::new();
        while let Some(text) = console.prompt_for_lines("Target: ", &[TARGETS_HELP])? {
            if !table.is_empty() || import::starts_list(&text) {
                table += &format!("{text}\n");
            } else {
                for line in text.lines().map(str::trim).filter(|line| !line.starts_with("# ")) {
                    console.print_outcome(save(line).map(|it| it.join("\n")))?;
                }
            }
            if text.ends_with('\n') {
                break;
            }
        }
        if !table.is_empty() {
            let added = self.change_file(path, |fleet| add::add_list(fleet, &table, None));
            console.print_outcome(added.map(|outcome| outcome.to_string()))?;
        }
        if !files::exists(path) {
            return console.print_line(UNSAVED);
        }

        console.print_lines(self.adopt_waiting_agent(path))?;
        console.print_line(&format!("Saved {}.", path.display()))?;
        core.load(path).or_else(|error| console.print_error(&error))?;
        let targets = fleet_file::read(path).map(|fleet| fleet.targets).unwrap_or_default();
        // Don't open the live view after printing heartbeat URLs or notes on a table, because it
        // would clear the screen before the user can read them.
        if !self.print_heartbeat_urls(console, &targets)? && table.is_empty() {
            live::run(self.ask, console.lines, None);
        }
        Ok(())
    }

    /// Changes the fleet file. If this creates it, also sets the time zone to that of this machine.
    fn change_file<T>(&self, path: &Path, change: impl Fn(&mut Fleet) -> Result<T>) -> Result<T> {
        fleet_file::change(path, self.key_rule, |fleet| {
            change(fleet).inspect(|_| editor::set_zone_of_new_file(fleet, path, self.zone.as_ref()))
        })
    }
}

/// Parses the user's answer to the prompt for a fleet file. The answer is either a path, or a
/// target to add to the file at `default`.
///
/// Returns the file's path and the target. The target is empty if the user typed a path.
fn parse_file_answer(text: &str, default: &Path) -> Result<(PathBuf, String)> {
    if text.contains([':', '=']) && !files::exists(text.as_ref()) {
        input::require_target(text)?;
    }
    let is_target = !files::exists(text.as_ref()) && add_line(&mut Fleet::default(), text).is_ok();
    let path = if is_target { default.to_path_buf() } else { PathBuf::from(text) };
    let target = if is_target { text } else { "" };

    let dir = Path::new(".").join(fleet_file::base_dir(&path));
    if !dir.is_dir() {
        return Err(Error::new(format!("there is no directory {}", dir.display())));
    }
    args::check_not_missed(&path)?;
    Ok((path, target.to_string()))
}

/// Parses a line of user input and adds the targets or the agent that it describes. Targets use the
/// syntax of the `add` command, and an agent is written as `agent NAME HOST:PORT`. Returns hints
/// for the user, for example that a new target will only be pinged.
fn add_line(fleet: &mut Fleet, text: &str) -> Result<Vec<String>> {
    if let ["agent", name, address] = text.split_whitespace().collect::<Vec<_>>()[..] {
        let agent = Selector::new(Section::Agent, name.parse::<Name>()?.as_str());
        fleet.set(&agent, &[Setting::new("address", address)], None)?;
        return Ok(Vec::new());
    }
    input::require_target(text)?;
    // Strip a leading `add`, which users often type, so that it doesn't become the target's name.
    let words = match text.strip_prefix("add ") {
        Some(arguments) => commands::split_words(arguments)?,
        None => vec![text.to_string()],
    };
    Ok(add::add_typed(fleet, &words, None)?.hints())
}

/// The menu's line-based input and output.
pub struct Console<'a> {
    pub lines: &'a Lines,
    out: &'a mut dyn Write,
    /// Whether to echo the input. This is off on a terminal, which echoes by itself.
    echoes: bool,
    /// Whether the next input is a password, which must not be echoed.
    hides_input: bool,
}

impl<'a> Console<'a> {
    pub fn new(lines: &'a Lines, out: &'a mut dyn Write) -> Console<'a> {
        Console { lines, out, echoes: !io::stdin().is_terminal(), hides_input: false }
    }

    /// Prints one line, escaping any control characters.
    pub fn print_line(&mut self, line: &str) -> io::Result<()> {
        writeln!(self.out, "{}", text::escape(line))
    }

    fn print_lines(&mut self, lines: impl IntoIterator<Item: AsRef<str>>) -> io::Result<()> {
        lines.into_iter().try_for_each(|line| self.print_line(line.as_ref()))
    }

    /// Prints an error, indented below the input that caused it.
    pub fn print_error(&mut self, error: &Error) -> io::Result<()> {
        error.to_string().lines().try_for_each(|line| self.print_line(&format!("  {line}")))
    }

    fn print_outcome(&mut self, outcome: Result<String>) -> io::Result<()> {
        match outcome {
            Ok(text) => self.print_lines(text.lines()),
            Err(error) => self.print_error(&error),
        }
    }

    /// Asks a question whose default answer is no.
    fn confirm(&mut self, question: &str) -> io::Result<bool> {
        Ok(self.prompt(&format!("{question} [y/N] "), &[], parse_yes_or_no)? == Some(true))
    }

    /// Prints a line of input that no terminal has echoed. The output of a script often ends up in
    /// a log, so likely secrets are left out.
    fn echo(&mut self, line: &str) -> io::Result<()> {
        if self.hides_input {
            self.print_line(HIDDEN)
        } else if line.contains('=') || line.contains("://") {
            self.print_line(&redact_input(line))
        } else {
            self.print_line(line)
        }
    }

    /// Prompts for a line, to which a terminal adds any lines that were pasted with it. Returns `None`
    /// if the user goes back, or enters only an empty line.
    fn prompt_for_lines(&mut self, prompt: &str, help: &[&str]) -> io::Result<Option<String>> {
        let lines = Some(self.lines).filter(|_| !self.echoes);
        let asked_at = clock::mono();
        let text = self.prompt(prompt, help, |first| {
            // An instant answer comes from a script, whose further lines are for later prompts.
            let lines = lines.filter(|_| clock::mono().since(asked_at) >= PASTE_GAP);
            let pasted = std::iter::from_fn(|| lines?.recv_timeout(PASTE_GAP).ok());
            Ok(pasted.fold(first.to_string(), |text, line| text + "\n" + &line))
        })?;
        Ok(text.filter(|text| !text.trim().is_empty()))
    }

    /// Prompts repeatedly until `accept` succeeds. Returns `None` if the user goes back.
    pub fn prompt<T>(
        &mut self,
        prompt: &str,
        help: &[&str],
        mut accept: impl FnMut(&str) -> Result<T>,
    ) -> io::Result<Option<T>> {
        loop {
            write!(self.out, "{}", text::escape(prompt))?;
            self.out.flush()?;
            let Ok(line) = self.lines.recv() else {
                // The input has ended without a newline, so terminate the prompt's line.
                writeln!(self.out)?;
                return Ok(None);
            };
            if self.echoes {
                self.echo(&line)?;
            }

            match &*line.trim().to_lowercase() {
                "<" | "q" | "quit" | "exit" => return Ok(None),
                "?" | "help" => self.print_lines(help)?,
                _ => match accept(line.trim()) {
                    Ok(value) => return Ok(Some(value)),
                    Err(error) => self.print_error(&error)?,
                },
            }
        }
    }
}

/// Parses the answer to a question whose default is no.
pub(super) fn parse_yes_or_no(answer: &str) -> Result<bool> {
    match &*answer.to_lowercase() {
        "y" | "yes" => Ok(true),
        "" | "n" | "no" => Ok(false),
        _ => Err(Error::new("expected y or n")),
    }
}

#[cfg(test)]
mod tests;
