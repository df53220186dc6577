//! Item 1 of the menu, which loads a fleet file or creates one.

use std::io;
use std::path::{Path, PathBuf};

use super::host_agent::{Occasion, dropped_agents};
use super::import::{self, Named};
use super::{Console, Menu, commands, first_file, input};
use crate::base::error::{Error, Result};
use crate::base::json::{self, Kind};
use crate::base::sort::CompactSort;
use crate::base::text;
use crate::fleet::edit::{Section, Selector, Setting};
use crate::fleet::{Fleet, FleetAgent, FleetTarget, KeyRule, parse_fleet};
use crate::manager::board::MAX_LISTED_NAMES;
use crate::manager::command::editor::{Caller, FleetEditor};
use crate::manager::command::list_file::{List, describe_problems, lacks_targets};
use crate::manager::command::{add, args, chosen_file, control_client, editor, validate};
use crate::manager::fleet_file::{self, KeyFiles};
use crate::model::Name;
use crate::sys::cli::EarlyExit;
use crate::sys::files;

const FILE_HELP: &str =
    "Name a JSON file or a list of hosts, or add NAME=HOST:PORT to the current file.";
const TARGETS_HELP: &str =
    "Type one target per line, as NAME=HOST:PORT. Finish with an empty line.";
const TARGETS_EXAMPLE: &str =
    "A URL works too: web=https://example.org/health, or tv=ping://192.168.1.9";
pub(super) const UNSAVED: &str = "No configuration was saved.";
/// Maximum number of warnings that are printed about a loaded file.
const WARNINGS_MAX: usize = 8;
/// Maximum number of files that item 1 names.
const LISTED_FILES_MAX: usize = 10;
/// Maximum number of JSON files to read in search of those.
const INSPECTED_FILES_MAX: usize = 200;
/// Maximum size of each of them. Parsing larger ones would delay the prompt.
const INSPECTED_BYTES_MAX: u64 = 1 << 20;

/// The outcome of naming a file in item 1.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    Done,
    /// The file needs a correction.
    Faulty,
}

/// An answer to the prompt for a fleet file.
enum FileAnswer {
    /// A file, and a target to add to it, which is empty if the user typed a path.
    File { path: PathBuf, target: String },
    /// The command that the error about a missing key file suggests.
    Keygen(Vec<String>),
}

impl Menu<'_> {
    /// Prompts for a fleet file or a list, and loads it. A file that doesn't exist is created.
    pub(super) fn load_or_create(&self, console: &mut Console<'_>) -> io::Result<()> {
        if self.core.is_none() {
            console
                .print_line("A manager is already running. Type 2 to change its configuration.")?;
            return self.add_agent_to_current_file(console, Occasion::Loaded);
        }
        let names = loadable_files(&self.directory);
        if !names.is_empty() {
            let list = text::format_list(&names, LISTED_FILES_MAX);
            console.print_line(&format!("Files in this directory: {list}"))?;
        }
        let fleet_path = self.fleet_path();
        let mut default = fleet_path.clone();
        loop {
            let prompt = format!("File to load or create [{}]: ", default.display());
            let answer = console.prompt_or_item(&prompt, &[FILE_HELP], self.confirms, |text| {
                parse_file_answer(text, if text.is_empty() { &default } else { &fleet_path })
            })?;
            let (path, target) = match answer {
                None => return Ok(()),
                Some(FileAnswer::File { path, target }) => (path, target),
                Some(FileAnswer::Keygen(words)) => {
                    self.run_command(console, &words)?;
                    continue;
                }
            };
            if !files::exists(&path) {
                console.print_lines(describe_new_file(&path, &names))?;
                return self.create(console, &path, &target);
            }
            // A script's next line is meant for the first prompt.
            if self.open(console, &path, &target)? == Attempt::Done || !self.confirms {
                return Ok(());
            }
            console
                .print_line("Correct the file and press Enter, or name another. q goes back.")?;
            default = path;
        }
    }

    /// Loads, converts or imports the existing file at `path`.
    fn open(&self, console: &mut Console<'_>, path: &Path, target: &str) -> io::Result<Attempt> {
        match List::read(path).filter(|_| target.is_empty() && !self.is_in_use(path)) {
            Some(list) if !self.confirms => {
                self.import(console, &list, Named::InItem).map(|()| Attempt::Done)
            }
            Some(list) => self.convert(console, &list, Named::InItem),
            None => self.load(console, path, target),
        }
    }

    /// Loads the fleet file at `path`, after adding the `target` that the user has typed, if any.
    pub(super) fn load(
        &self,
        console: &mut Console<'_>,
        path: &Path,
        target: &str,
    ) -> io::Result<Attempt> {
        let checked =
            fleet_file::change(path, None, KeyRule::Waived, |fleet| add_line(fleet, target))
                .and_then(|(lines, _)| Ok((lines, fleet_file::check(path, self.key_rule)?)));
        let (lines, fleet) = match checked {
            Ok(checked) => checked,
            Err(error) => {
                console.print_error(&explain_refusal(error, path))?;
                return Ok(Attempt::Faulty);
            }
        };
        console.print_lines(&lines)?;
        if self.choose_file(console, path, Occasion::Loaded)? {
            console.print_line(&format!("Loaded {}.", path.display()))?;
            if fleet.targets.is_empty() {
                console
                    .print_line("It has no targets yet. To add one, type: add NAME=HOST:PORT")?;
            }
            self.print_caveats(console, path)?;
        }
        Ok(Attempt::Done)
    }

    /// Prints what the user must know about the file at `path`, which has just been loaded: its
    /// warnings, and whether its heartbeats lack a port.
    pub(super) fn print_caveats(&self, console: &mut Console<'_>, path: &Path) -> io::Result<()> {
        self.print_warnings(console, path)?;
        let Some(core) = self.core.filter(|core| core.http_address().is_none()) else {
            return Ok(());
        };
        let built_in = FleetAgent::built_in().name;
        let mut targets = core.fleet().targets.clone();
        targets.retain(|target| target.probed_by(&built_in) && !target.paused);
        let names = editor::heartbeat_names(&targets);
        let Some(list) = text::list_if_any(&names, MAX_LISTED_NAMES) else { return Ok(()) };
        console.print_line(&format!("The manager has no port for the check-ins of {list}."))?;
        console.print_outcome(editor::heartbeat_urls(&names[..1], self.ask))
    }

    /// Prints the warnings that `validate` has for the fleet file at `path`.
    pub(super) fn print_warnings(&self, console: &mut Console<'_>, path: &Path) -> io::Result<()> {
        let bytes = fleet_file::read_bytes(path).unwrap_or_default();
        let Ok(fleet) = fleet_file::parse_and_check(&bytes, path, KeyRule::Waived) else {
            return Ok(());
        };
        if let Some(warning) = fleet_file::exposure_warning(&fleet, path, Some(&self.data)) {
            // An edit gives this warning too, and a notice is printed only once.
            fleet_file::print_notice(&format!("warning: {warning}"));
        }
        let warnings = validate::content_warnings(&fleet, &bytes, Some(&self.data), KeyFiles::Open);
        let mut lines: Vec<_> = warnings.iter().map(|text| format!("warning: {text}")).collect();
        text::limit_lines(&mut lines, WARNINGS_MAX, |count| {
            format!("and {count} more; type validate")
        });
        // The manager logs some of them too.
        self.known_changes.borrow_mut().extend(lines.clone());
        console.print_lines(lines)
    }

    /// Creates a fleet file from the targets that the user types, and then opens the live view.
    ///
    /// `first_target` is the target that the user already typed at the previous prompt, or an empty
    /// string if there is none.
    fn create(&self, console: &mut Console<'_>, path: &Path, first_target: &str) -> io::Result<()> {
        console.print_lines([TARGETS_HELP, TARGETS_EXAMPLE])?;
        // Save each target immediately, so that nothing is lost if the input ends.
        let save = |line: &str| self.change_file(path, |fleet| add_line(fleet, line));
        console.print_lines(save(first_target).unwrap_or_default())?;
        // The rows of a pasted table only make sense together with its headings.
        let mut table = String::new();
        while let Some(text) =
            console.prompt_for_lines("Target: ", &[TARGETS_HELP], self.confirms)?
        {
            if !table.is_empty() || (import::starts_list(&text) && !input::has_add_option(&text)) {
                table += &format!("{text}\n");
            } else {
                for line in text.lines().map(str::trim).filter(|line| !line.starts_with("# ")) {
                    if input::has_add_option(line) {
                        self.add_to_new_file(console, path, line)?;
                    } else {
                        console.print_outcome(save(line).map(|it| it.join("\n")))?;
                    }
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

        let previous = self.core.map(|core| core.fleet());
        console.print_line(&format!("Saved {}.", path.display()))?;
        if !self.choose_file(console, path, Occasion::Created)? {
            return Ok(());
        }
        let targets = fleet_file::read(path).map_or_default(|fleet| fleet.targets);
        let has_urls = self.print_heartbeat_urls(console, &targets)?;
        let fleets = previous.zip(self.core.map(|core| core.fleet()));
        // A script's next line is meant to leave the results.
        let has_warning = self.confirms
            && fleets.is_some_and(|(previous, next)| !dropped_agents(&previous, &next).is_empty());
        // The live view would clear the screen before the user can read a heartbeat's URL,
        // the notes on a table or a warning about agents.
        if !has_urls && !has_warning && table.is_empty() && console.chosen_item.is_none() {
            self.show_results(console);
        }
        Ok(())
    }

    /// Runs `add` with a `line` that has options, for a file that the manager doesn't use yet.
    fn add_to_new_file(
        &self,
        console: &mut Console<'_>,
        path: &Path,
        line: &str,
    ) -> io::Result<()> {
        let editor = FleetEditor {
            path: path.to_path_buf(),
            ask: None,
            caller: Caller::Menu { core: None, zone: self.zone.clone() },
            ..self.editor()
        };
        let outcome = input::add_command(line.trim_prefix("add "))
            .map_err(EarlyExit::from)
            .and_then(|words| add::run(&self.parse_command(&words)?, &editor));
        commands::print_command_outcome(console, "add", outcome)
    }

    /// Adds a target that was typed at the first prompt. If there is no fleet file yet, this creates
    /// one as item 1 does.
    pub(super) fn add_target(&self, console: &mut Console<'_>, line: &str) -> io::Result<()> {
        let path = self.fleet_path();
        if self.core.is_none() || files::exists(&path) {
            return self.run_command(console, &["add", "--", line].map(str::to_string));
        }
        let added = args::check_not_missed(&path)
            .and_then(|()| self.change_file(&path, |fleet| add_line(fleet, line)));
        match added {
            Ok(lines) => console.print_lines(lines)?,
            Err(error) => return console.print_error(&error),
        }
        console.print_line(&format!("Saved {}.", path.display()))?;
        self.use_file(console, &path, Occasion::Created)?;
        self.print_heartbeat_urls(console, &fleet_file::read(&path).unwrap_or_default().targets)?;
        Ok(())
    }

    /// Like [`Menu::use_file`], for a file that item 1 has chosen, and that the menu will resume.
    pub(super) fn choose_file(
        &self,
        console: &mut Console<'_>,
        path: &Path,
        occasion: Occasion,
    ) -> io::Result<bool> {
        let is_loaded = self.use_file(console, path, occasion)?;
        if is_loaded {
            self.remember_choice(console)?;
            if let Some(core) = self.core.filter(|_| self.confirms) {
                chosen_file::save(core.data(), path)
                    .or_else(|error| console.print_error(&error))?;
            }
        }
        Ok(is_loaded)
    }

    pub(super) fn remember_choice(&self, console: &mut Console<'_>) -> io::Result<()> {
        // The data directory of a manager in another process isn't the menu's to write to.
        let Some(core) = self.core else { return Ok(()) };
        first_file::remember_choice(core.data()).or_else(|error| console.print_error(&error))
    }

    /// Makes the manager use the fleet file at `path`, and returns whether it does.
    ///
    /// The file gets this host's agent first. Otherwise, an agent that the previous file had would be
    /// told to stop, and the manager would probe for a moment in its place.
    pub(super) fn use_file(
        &self,
        console: &mut Console<'_>,
        path: &Path,
        occasion: Occasion,
    ) -> io::Result<bool> {
        let previous_path = self.fleet_path();
        let previous = self.core.map(|core| core.fleet());
        let loaded = match fleet_file::check(path, self.key_rule) {
            Err(error) if self.core.is_some() => Err(error),
            Ok(next) if !self.confirm_switch(console, path, &next)? => return Ok(false),
            _ => {
                self.add_host_agent(console, path, occasion)?;
                self.apply_file(path)
            }
        };
        if let Err(error) = loaded {
            return console.print_error(&error).map(|()| false);
        }
        if let Some((core, previous)) = self.core.zip(previous) {
            if !self.is_in_use(&previous_path) {
                // That another file differs is no news.
                self.known_changes.borrow_mut().extend(core.fleet().changes_since(&previous));
            }
            self.warn_of_dropped_agents(console, &previous_path, &previous)?;
        }
        Ok(true)
    }

    /// Has the manager load the file at `path`. One in another process loads its own file again.
    pub(super) fn apply_file(&self, path: &Path) -> Result<()> {
        match self.core {
            Some(core) => core.load(path),
            None => (self.ask)(&[control_client::LOAD]).map(drop),
        }
    }

    /// Changes the fleet file. If this creates it, also sets the time zone to that of this machine.
    pub(super) fn change_file<T>(
        &self,
        path: &Path,
        change: impl Fn(&mut Fleet) -> Result<T>,
    ) -> Result<T> {
        let revised = fleet_file::change(path, Some(&self.data), self.key_rule, |fleet| {
            change(fleet).inspect(|_| editor::set_zone_of_new_file(fleet, path, self.zone.as_ref()))
        });
        revised.map(|(output, _)| output)
    }

    /// Prints the check-in URL of each heartbeat check in `targets`. Returns whether `targets`
    /// contains any heartbeat checks.
    pub(super) fn print_heartbeat_urls(
        &self,
        console: &mut Console<'_>,
        targets: &[FleetTarget],
    ) -> io::Result<bool> {
        let names = editor::heartbeat_names(targets);
        console.print_outcome(editor::heartbeat_urls(&names, self.ask))?;
        Ok(!names.is_empty())
    }
}

/// Says that there is no file at `path`, and which of the existing `names` the user may have meant.
fn describe_new_file(path: &Path, names: &[String]) -> Vec<String> {
    let typed = path.to_string_lossy();
    let mut lines = vec![format!("{typed} is a new file.")];
    if let Some(name) = text::closest_match(&typed, names.iter().map(String::as_str)) {
        lines.push(format!("If you meant {name}, press Enter and start again."));
    }
    lines
}

/// Appends an example to the `error` that has kept the file at `path` from loading, if the file's
/// content is at fault.
pub(in crate::manager::command) fn explain_refusal(error: Error, path: &Path) -> Error {
    match describe_problems(path) {
        Some(problems) => Error::new(format!("{problems}\n{}", add::EXAMPLE)),
        None => error,
    }
}

/// Returns the names of the JSON files in `dir` that are lists or fleet files, even faulty ones.
pub(super) fn loadable_files(dir: &Path) -> Vec<String> {
    let mut names = files::list_dir(dir).unwrap_or_default();
    names.retain(|name| name.ends_with(".json") && is_small_file(&dir.join(name)));
    names.compact_sort();
    names.truncate(INSPECTED_FILES_MAX);
    names.retain(|name| {
        let path = dir.join(name);
        let bytes = fleet_file::read_bytes(&path).unwrap_or_default();
        let bytes = text::encoding::decode_json(&bytes).unwrap_or_default();
        json::parse(&bytes).is_ok_and(|value| value.kind() == Kind::Object && !lacks_targets(value))
            || parse_fleet(&bytes, KeyRule::Waived).is_ok_and(|fleet| fleet != Fleet::default())
            || List::read(&path).is_some()
    });
    names
}

fn is_small_file(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.len() <= INSPECTED_BYTES_MAX)
}

/// Parses the user's answer to the prompt for a fleet file. A target is meant for the file at `default`.
fn parse_file_answer(text: &str, default: &Path) -> Result<FileAnswer> {
    if text.starts_with("keygen --") {
        return Ok(FileAnswer::Keygen(commands::split_words(text)?));
    }
    let named = typed_path(text);
    if text.contains([':', '=']) && !files::exists(&named) {
        input::require_target(text)?;
        if input::has_add_option(text) {
            return Err(Error::new("name the file first; options such as --set come after that"));
        }
    }
    let is_target = !files::exists(&named) && add_line(&mut Fleet::default(), text).is_ok();
    let path = if is_target { default.to_path_buf() } else { named };
    let target = if is_target { text } else { "" };

    let dir = Path::new(".").join(fleet_file::base_dir(&path));
    if !dir.is_dir() {
        return Err(Error::new(format!("there is no directory {}", dir.display())));
    }
    args::check_not_missed(&path)?;
    Ok(FileAnswer::File { path, target: target.to_string() })
}

/// Returns the path that `text` would be in a shell. Spaces need no quotes, because a prompt takes
/// only one name.
fn typed_path(text: &str) -> PathBuf {
    match commands::split_words(text) {
        Ok(words) if !files::exists(text.as_ref()) => words.join(" ").into(),
        _ => text.into(),
    }
}

/// Parses a line of user input and adds the targets or the agent that it describes. Targets use the
/// syntax of the `add` command, and an agent is written as `agent NAME HOST:PORT`. Returns the lines
/// that show the new targets, and hints such as that one of them will only be pinged.
fn add_line(fleet: &mut Fleet, text: &str) -> Result<Vec<String>> {
    if let ["agent", name, address] = text.split_whitespace().collect::<Vec<_>>()[..] {
        let agent = Selector::new(Section::Agent, name.parse::<Name>()?);
        fleet.set(&agent, &[Setting::new("address", address)], None)?;
        return Ok(Vec::new());
    }
    input::require_target(text)?;
    // Strip a leading `add`, which users often type, so that it doesn't become the target's name.
    let words = match text.strip_prefix("add ") {
        Some(arguments) => commands::split_words(arguments)?,
        None => vec![text.to_string()],
    };
    Ok(add::add_typed(fleet, &words, None)?.brief_lines())
}
