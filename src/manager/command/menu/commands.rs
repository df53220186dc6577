//! Runs the manager's commands at the menu's prompts.

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::process::{Command, Stdio};

use super::{Console, Menu};
use crate::base::error::{Context, Error, Result};
use crate::base::text::format_list;
use crate::fleet::KeyRule;
use crate::manager::command::editor::{Caller, EditCommand, FleetEditor, heartbeat_names};
use crate::manager::command::{
    COMMANDS, add, fit_output, invite, listening, live, maintenance, remove, set, synonym_hint,
    zone,
};
use crate::manager::fleet_file;
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::environment;
use crate::sys::files::Owner;

/// The commands that edit the fleet file. They use the menu's own file and manager.
const EDIT_COMMANDS: [(&Program, EditCommand); 6] = [
    (&add::ADD, add::run),
    (&set::SET, set::set),
    (&remove::REMOVE, remove::run),
    (&set::PAUSE, set::pause),
    (&set::RESUME, set::resume),
    (&maintenance::PROGRAM, maintenance::command),
];

/// Returns the definition of the command called `name`.
pub(super) fn find_program(name: &str) -> Option<&'static Program> {
    let mut programs = COMMANDS[1..].iter().map(|(program, _)| *program);
    programs.find(|program| program.command() == name)
}

/// Fails with the right command if `word` is one that people commonly try instead.
pub(super) fn refuse_synonym(word: &str) -> Result<()> {
    let Some(hint) = synonym_hint(word) else { return Ok(()) };
    Err(Error::new(format!("unknown command {word}: {hint}")))
}

pub(super) fn find_edit_command(name: &str) -> Option<EditCommand> {
    let entry = EDIT_COMMANDS.into_iter().find(|(program, _)| program.command() == name);
    entry.map(|(_, command)| command)
}

impl Menu<'_> {
    /// Returns the editor of the menu's fleet file.
    pub(super) fn editor(&self) -> FleetEditor<'_> {
        FleetEditor {
            path: self.fleet_path(),
            data: Some(self.data.clone()),
            key_rule: self.key_rule,
            ask: Some(Box::new(self.ask)),
            caller: Caller::Menu { core: self.core, zone: self.zone.clone() },
        }
    }

    /// Runs a command line, whose first word is the name of a command, and prints the outcome.
    pub(super) fn run_command(
        &self,
        console: &mut Console<'_>,
        words: &[String],
    ) -> io::Result<()> {
        let outcome = match self.parse_command(words) {
            Ok(args) if !self.offer_to_listen(console, &args)? => return Ok(()),
            Ok(args) => match self.confirmation(&args) {
                Ok(Some(question)) if !console.confirm(&question)? => return Ok(()),
                Ok(_) => self
                    .dispatch(console, &args)
                    .map(|output| fit_output(&args, output, console.columns)),
                Err(error) => Err(error.into()),
            },
            Err(exit) => Err(exit),
        };
        print_command_outcome(console, &words[0], outcome)
    }

    /// Offers to accept agents, if `args` is an invitation that lacks only that. Returns whether the
    /// command should still run.
    fn offer_to_listen(&self, console: &mut Console<'_>, args: &Args) -> io::Result<bool> {
        let Some(core) = self.core.filter(|_| self.confirms) else { return Ok(true) };
        let is_own_invitation = args.program.command() == "invite"
            && args.get("--data") == self.data.to_str()
            && invite::agent_name(args).is_ok();
        if !is_own_invitation || core.listens_on.get().is_some() || self.key_rule == KeyRule::Waived
        {
            return Ok(true);
        }
        if core.fleet_path().is_none() {
            console.print_line("Type 1 first, to create or load a configuration.")?;
            return Ok(false);
        }

        let port = listening::OFFERED.port();
        console
            .print_line("Agents connect to this manager, which lets in only those with a key.")?;
        if !console
            .confirm(&format!("Open TCP port {port} to other machines, now and at later starts?"))?
        {
            console.print_line("The port stays closed, and nobody was invited.")?;
            return Ok(false);
        }
        if let Err(error) = listening::open(core, listening::OFFERED) {
            console.print_error(&error)?;
            console.print_lines([
                "For another port, start the manager with --listen 0.0.0.0:PORT, or run:",
                "  make run-manager LISTEN=0.0.0.0:PORT",
            ])?;
            return Ok(false);
        }
        console.print_lines([
            &format!("Port {port} is open. To close it, delete this file and restart the manager:"),
            &format!("  {}", listening::file(&self.data).path().display()),
            "",
        ])?;
        Ok(true)
    }

    /// Parses a command line, and adds the options that point the command at this manager.
    pub(super) fn parse_command(&self, words: &[String]) -> Result<Args, EarlyExit> {
        let program = find_program(&words[0]).ok_or_else(|| Error::new("expected a command"))?;
        let mut words: Vec<OsString> = words[1..].iter().map(OsString::from).collect();
        zone::expand_local_zone(&mut words);
        let typed = cli::parse(program, words.clone())?;

        let accepts =
            |option| program.options().any(|opt| opt.name == option) && !typed.flag(option);
        if accepts("--data") {
            words.splice(0..0, ["--data".into(), self.data.clone().into()]);
        }
        if accepts("--insecure") && self.key_rule == KeyRule::Waived {
            words.insert(0, "--insecure".into());
        }
        if program.command() == "validate" && typed.positionals().is_empty() && accepts("--config")
        {
            words.push(self.fleet_path().into());
        }
        cli::parse(program, words)
    }

    /// Returns the question to ask before a command that removes something. Fails if the removal
    /// would fail, so that nobody confirms it in vain.
    fn confirmation(&self, args: &Args) -> Result<Option<String>> {
        let words = args.positionals();
        if !self.confirms || words.is_empty() {
            return Ok(None);
        }
        let list = |names: &[String]| format_list(names, remove::LISTED_NAMES_MAX);
        Ok(match args.program.command() {
            "remove" if args.flag("--with-data") => {
                Some(format!("Remove {}, and delete the history for good?", list(words)))
            }
            "remove" if args.flag("--config") => Some(format!("Remove {}?", list(words))),
            "remove" => {
                let mut fleet = fleet_file::read(&self.fleet_path())?;
                let removed = remove::remove_entries(&mut fleet, words)?;
                let mut warning = String::new();
                if !removed.locked_out.is_empty() {
                    warning += "A removed agent is locked out until you invite it again. ";
                }
                if !heartbeat_names(&removed.targets).is_empty() {
                    warning += "A removed heartbeat loses its URL for good. ";
                }
                Some(format!("{warning}Remove {}?", list(&removed.names())))
            }
            "revoke" => Some(format!("Remove {}, and revoke its key?", list(words))),
            "maintenance" if words[1..] == ["none"] => {
                Some(format!("Remove the maintenance windows of {}?", words[0]))
            }
            _ => None,
        })
    }

    fn dispatch(&self, console: &mut Console<'_>, args: &Args) -> Result<String, EarlyExit> {
        let name = args.program.command();
        let refuse = |message: &str| Err(EarlyExit::Failed(Error::new(message)));
        match (name, args.positionals()) {
            ("serve", _) => return refuse("a manager is already running"),
            ("up", _) => return refuse("set up the service from a shell"),
            ("add", [word]) if word == "-" => return refuse("import a list from a shell"),
            ("watch", [_, ..]) => return refuse("to watch new targets, add them first"),
            ("watch", []) => {
                live::run(self.ask, console.lines, zone::requested_zone(args)?.as_ref());
                return Ok(String::new());
            }
            _ => {}
        }

        let is_own_fleet = !args.flag("--config") && args.get("--data") == self.data.to_str();
        if let Some(command) = find_edit_command(name) {
            if is_own_fleet {
                let before = self.core.map(|core| core.fleet());
                let outcome = command(args, &self.editor());
                if let Some((core, before)) = self.core.zip(before) {
                    self.known_changes.borrow_mut().extend(core.fleet().changes_since(&before));
                }
                return outcome;
            }
        } else if args.get("--data").is_some_and(|data| Owner::controlling(data.as_ref()).is_some())
        {
            return Ok(run_in_child(args)?);
        }
        let entry = COMMANDS.iter().find(|(program, _)| program.command() == name);
        entry.map_or_else(|| refuse("expected a command"), |(_, command)| command(args))
    }
}

/// Prints the output or the error of the command `name`.
pub(super) fn print_command_outcome(
    console: &mut Console<'_>,
    name: &str,
    outcome: Result<String, EarlyExit>,
) -> io::Result<()> {
    match outcome {
        Ok(text) | Err(EarlyExit::Printed(text, _)) => console.print_unwrapped(&text),
        Err(EarlyExit::Failed(error)) => console.print_error(&error),
        Err(EarlyExit::Usage(message)) => {
            console.print_error(&Error::new(format!("{message}\nsee {name} --help")))
        }
    }
}

/// Runs a command in a new process, and returns any output that it hasn't printed. Some commands become the owner of the
/// data directory by replacing their process, which would end the menu.
fn run_in_child(args: &Args) -> Result<String> {
    let program = std::env::current_exe().context(|| "locate this program")?;
    let mut command = Command::new(program);
    command.arg(args.program.command()).args(&args.words).stdin(Stdio::null());
    if io::stdout().is_terminal() {
        // The command fits its tables to the terminal.
        command.stdout(Stdio::inherit());
    }
    let output = command.output().context(|| format!("run {}", args.program.name))?;
    Ok(String::from_utf8_lossy_owned([output.stdout, output.stderr].concat()))
}

/// Splits a line into words as a shell would, but expands only `~/`. A backslash is an
/// ordinary character, as in Windows paths, unless it precedes a quote or a space that it protects.
pub(super) fn split_words(line: &str) -> Result<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut chars = line.chars().peekable();
    while let Some(char) = chars.next() {
        let escapable: &[char] = match quote {
            None => &['\'', '"', ' ', '$', '*'],
            Some('"') => &['"', '$'],
            Some(_) => &[],
        };
        let escaped =
            if char == '\\' { chars.next_if(|next| escapable.contains(next)) } else { None };
        match (escaped, quote, char) {
            (Some(escaped), ..) => word.get_or_insert_default().push(escaped),
            (None, None, '\'' | '"') => {
                quote = Some(char);
                word.get_or_insert_default();
            }
            (None, None, '~') if word.is_none() && chars.peek() == Some(&'/') => {
                word = Some(environment::variable("HOME").unwrap_or_else(|| "~".to_string()));
            }
            (None, Some(open), _) if char == open => quote = None,
            (None, None, _) if char.is_whitespace() => words.extend(word.take()),
            _ => word.get_or_insert_default().push(char),
        }
    }
    if let Some(open) = quote {
        return Err(Error::new(format!("a closing {open} is missing")));
    }
    words.extend(word);
    Ok(words)
}

/// Returns the line without a leading program name, so that examples can be pasted as they are.
/// `help COMMAND` becomes `COMMAND --help`.
pub(super) fn normalize(line: &str) -> String {
    let line = line.trim_prefix("sudo tcpmon-manager ");
    let line = match line.split_once(' ') {
        Some((program, rest)) if program.ends_with("tcpmon-manager") && !program.contains('=') => {
            rest.trim_start()
        }
        _ => line,
    };
    match line.strip_prefix("help ").map(str::trim) {
        Some(name) if find_program(name).is_some() => format!("{name} --help"),
        _ => line.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_split_as_in_a_shell() {
        for (line, expected) in [
            ("set  a body='Family Wiki' slow=", &["set", "a", "body=Family Wiki", "slow="][..]),
            (r#"title="Anna's \"PC\"" ''"#, &[r#"title=Anna's "PC""#, ""]),
            (r"run=C:\tools\a.exe a\ b cam\*", &[r"run=C:\tools\a.exe", "a b", "cam*"]),
            (r#"h='Bearer ${T}' "\${T}" '\"'"#, &["h=Bearer ${T}", "${T}", r#"\""#]),
        ] {
            assert_eq!(split_words(line).unwrap(), expected, "{line}");
        }
        let home = environment::variable("HOME").unwrap_or_else(|| "~".to_string());
        let words = split_words("~/a '~/b' c~/d ~e").unwrap();
        assert_eq!(words, [&format!("{home}/a"), "~/b", "c~/d", "~e"]);
        assert_eq!(split_words("title=Anna's").unwrap_err().to_string(), "a closing ' is missing");
    }
}
