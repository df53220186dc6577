//! The manager's menu: prompts and lines, the same from a terminal and from a pipe.
//!
//! Always: a change is checked as a whole and saved before it is in force. Answers and text from
//! outside are escaped when shown. `<`, `q`, `quit`, `exit` and the end of the input go back one
//! step.

mod edit;

use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::config::{Contact, Fleet, FleetAgent, KeyRule};
use crate::error::{Error, Result};
use crate::files;
use crate::manager::command::live::{self, AskManager};
use crate::manager::command::{add, control};
use crate::manager::core::Core;
use crate::manager::fleet_file;
use crate::term::Lines;
use crate::text;

const MAIN: [&str; 4] = [
    "  1  create or load a configuration",
    "  2  view and modify it",
    "  3  real-time results",
    "  4  exit",
];
const FILE_HELP: &str = "Type a file, or a target for the file in brackets: NAME=HOST:PORT.";
const TARGETS_HELP: &str = "Type the targets, one a line: NAME=HOST:PORT. An empty line ends.";
/// Where an agent listens if nobody tells it.
const AGENT_LISTENS_ON: &str = "127.0.0.1:65432";
const UNSAVED: &str = "No configuration was saved.";

pub struct Menu<'a> {
    pub path: PathBuf,
    pub data: PathBuf,
    pub key_rule: KeyRule,
    /// What loads the fleet file. `None` if another process does, which notices changes itself.
    pub core: Option<&'a Arc<Core>>,
    pub ask: &'a AskManager<'a>,
    /// Whether somebody is there to answer questions that scripts don't know.
    pub asks: bool,
}

impl Menu<'_> {
    /// Runs the menu until the user exits or the input ends. Errors: the output can't be written, or nobody reads it.
    pub fn run(&self, talk: &mut Console<'_>) -> io::Result<()> {
        loop {
            self.say_state(talk)?;
            let choice = talk.ask("> ", &MAIN, |text| match text {
                "1" | "2" | "3" | "4" => Ok(text.to_string()),
                _ => Err(Error::new("expected a number from 1 to 4")),
            })?;
            let is_loaded = self.core.is_none_or(|core| core.path().is_some());
            match choice.as_deref() {
                None | Some("4") => return self.say_end(talk),
                Some("2") if is_loaded => self.edit(talk)?,
                Some("3") if is_loaded => live::run(self.ask, talk.lines),
                Some(_) => self.configure(talk)?,
            }
        }
    }

    /// Shows new notices, the summary that `status` has, and the choices.
    fn say_state(&self, talk: &mut Console<'_>) -> io::Result<()> {
        talk.say("")?;
        let notices = self.core.map(|core| core.take_notices()).unwrap_or_default();
        notices.iter().try_for_each(|notice| talk.say(notice))?;
        let state = (self.ask)(&[control::SUMMARY]).unwrap_or_else(|error| error.to_string());
        state.lines().chain(MAIN).try_for_each(|line| talk.say(line))
    }

    /// Monitoring ends with the menu, unless another process does it.
    fn say_end(&self, talk: &mut Console<'_>) -> io::Result<()> {
        let Some(path) = self.core.and_then(|core| core.path()) else { return Ok(()) };
        talk.say(&format!("Monitoring ends. To go on: {}", control::start(&path)))
    }

    /// The fleet file in use, or the one to create.
    fn file(&self) -> PathBuf {
        self.core.and_then(|core| core.path()).unwrap_or_else(|| self.path.clone())
    }

    /// Has a file in force that was saved.
    fn saved(&self, talk: &mut Console<'_>, path: &Path) -> io::Result<()> {
        talk.say(&format!("Saved {}.", path.display()))?;
        let load = || (self.ask)(&[control::LOAD]).map(drop);
        let loaded = self.core.map_or_else(load, |core| core.load(path));
        loaded.or_else(|error| talk.refuse(&error))
    }

    /// Loads the file that is named. One that is not there yet is made first.
    fn configure(&self, talk: &mut Console<'_>) -> io::Result<()> {
        let Some(core) = self.core else {
            return talk.say("A manager runs already. Type 2 to change its configuration.");
        };
        let usual = self.file();
        let prompt = format!("File to load or create [{}]: ", usual.display());
        let named = |text: &str| {
            let is_target =
                !files::exists(text.as_ref()) && add_line(&mut Fleet::default(), text).is_ok();
            let (path, typed) = if is_target { (usual.clone(), text) } else { (text.into(), "") };
            let dir = Path::new(".").join(fleet_file::base_of(&path));
            let is_there = dir.is_dir().then_some((path, typed.to_string()));
            is_there.ok_or_else(|| Error::new(format!("there is no directory {}", dir.display())))
        };
        let Some((path, typed)) = talk.ask(&prompt, &[FILE_HELP], named)? else { return Ok(()) };
        if !files::exists(&path) {
            return self.create(talk, &path, &typed);
        }
        let added = fleet_file::change(&path, KeyRule::Waived, |fleet| add_line(fleet, &typed));
        match added.and_then(|()| core.load(&path)) {
            Ok(()) => talk.say(&format!("Loaded {}.", path.display())),
            Err(error) => talk.refuse(&error),
        }
    }

    /// Makes a fleet file of the targets that are typed, and shows them live.
    fn create(&self, talk: &mut Console<'_>, path: &Path, typed: &str) -> io::Result<()> {
        talk.say(&format!("{} is a new file.", path.display()))?;
        talk.say(TARGETS_HELP)?;
        let add = |text: &str| {
            let added = fleet_file::change(path, self.key_rule, |fleet| add_line(fleet, text));
            added.map(|()| !text.is_empty())
        };
        let _ = add(typed);
        while talk.ask("Target: ", &[TARGETS_HELP], add)? == Some(true) {}
        if !files::exists(path) {
            return talk.say(UNSAVED);
        }
        let free = (self.ask)(&[control::FREE_AGENT, AGENT_LISTENS_ON]).unwrap_or_default();
        let use_it = |fleet: &mut Fleet| {
            fleet.agents.clear();
            add_line(fleet, &free)
        };
        if !free.is_empty() && fleet_file::change(path, self.key_rule, use_it).is_ok() {
            talk.say(&format!("Found {free}, which has no manager yet. It will probe them."))?;
        }
        self.saved(talk, path)?;
        live::run(self.ask, talk.lines);
        Ok(())
    }
}

/// Adds a target, `NAME=HOST:PORT`, or several as on a command line; or `agent NAME HOST:PORT`.
fn add_line(fleet: &mut Fleet, text: &str) -> Result<()> {
    if let ["agent", name, address] = text.split_whitespace().collect::<Vec<_>>()[..] {
        let contact = Contact::Dial(address.parse()?);
        fleet.agents.push(FleetAgent::new(name.parse()?, contact));
        return Ok(());
    }
    // People type the command, too. `add 10.0.0.7:80` is no target of that name.
    let text = text.strip_prefix("add ").unwrap_or(text);
    add::add_rows(fleet, &add::typed(&[text.to_string()])).whole().map(drop)
}

pub struct Console<'a> {
    pub lines: &'a Lines,
    out: &'a mut dyn Write,
    /// Whether answers are shown here. A terminal does that itself.
    echoes: bool,
}

impl<'a> Console<'a> {
    pub fn new(lines: &'a Lines, out: &'a mut dyn Write) -> Console<'a> {
        Console { lines, out, echoes: !io::stdin().is_terminal() }
    }

    pub fn say(&mut self, line: &str) -> io::Result<()> {
        writeln!(self.out, "{}", text::escape(line))
    }

    pub fn refuse(&mut self, error: &Error) -> io::Result<()> {
        error.to_string().lines().try_for_each(|line| self.say(&format!("  {line}")))
    }

    /// Asks until `f` takes the answer. `None` if the user goes back.
    pub fn ask<T>(
        &mut self,
        prompt: &str,
        help: &[&str],
        mut f: impl FnMut(&str) -> Result<T>,
    ) -> io::Result<Option<T>> {
        loop {
            write!(self.out, "{}", text::escape(prompt))?;
            self.out.flush()?;
            let Ok(line) = self.lines.recv() else {
                // Begin a new line after the prompt.
                writeln!(self.out)?;
                return Ok(None);
            };
            if self.echoes {
                self.say(&line)?;
            }
            match &*line.trim().to_lowercase() {
                "<" | "q" | "quit" | "exit" => return Ok(None),
                "?" | "help" => help.iter().try_for_each(|line| self.say(line))?,
                _ => match f(line.trim()) {
                    Ok(value) => return Ok(Some(value)),
                    Err(error) => self.refuse(&error)?,
                },
            }
        }
    }
}

#[cfg(test)]
mod tests;
