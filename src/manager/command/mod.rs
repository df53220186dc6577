//! The subcommands of `tcpmon-manager`, one module each.
//!
//! Commands that only read the history or the fleet file work without a running manager.

pub mod add;
pub mod alert;
mod alert_status;
pub mod args;
pub mod audit;
mod chosen_file;
pub mod control_client;
mod control_server;
mod editor;
mod empty_group;
pub mod export;
mod glance;
mod installed;
mod invite;
pub mod keygen;
mod list_file;
mod listening;
pub mod live;
mod maintenance;
pub mod menu;
mod owner;
pub mod rehearse;
mod reload;
pub mod remove;
pub mod report;
mod secret_file;
pub mod serve;
mod set;
mod shared_page;
pub mod silence;
mod site_status;
pub mod status;
mod tokens;
mod up;
pub mod validate;
mod watch;
mod zone;

use std::ffi::OsString;
use std::process::ExitCode;

use crate::base::text;
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::{child_process, environment, files, terminal};
use editor::FleetEditor;

/// Runs a command and returns the text to print on stdout.
pub type Command = fn(&Args) -> Result<String, EarlyExit>;

/// Every command with its command-line definition.
///
/// The first entry is the menu, which runs when no command is given. Commands that access the data
/// directory directly are wrapped so that they run as the directory's owner.
pub const COMMANDS: &[(&Program, Command)] = &[
    (&serve::MENU, serve::menu),
    (&up::PROGRAM, up::command),
    (&serve::SERVE, |args| owner::run_as_owner(args, serve::serve)),
    (&watch::PROGRAM, watch::command),
    (&status::PROGRAM, status::command),
    (&report::PROGRAM, |args| owner::run_as_owner(args, report::command)),
    (&rehearse::PROGRAM, rehearse::command),
    (&audit::PROGRAM, |args| owner::run_as_owner(args, audit::command)),
    (&silence::SILENCE, forward_to_manager),
    (&silence::UNSILENCE, forward_to_manager),
    (&alert::PROGRAM, alert::command),
    (&export::PROGRAM, |args| owner::run_as_owner(args, export::command)),
    (&add::ADD, |args| add::run(args, &FleetEditor::open_or_create(args)?)),
    (&set::SET, |args| set::set(args, &FleetEditor::open_or_create(args)?)),
    (&remove::REMOVE, |args| remove::run(args, &FleetEditor::open(args)?)),
    (&set::PAUSE, |args| set::pause(args, &FleetEditor::open(args)?)),
    (&set::RESUME, |args| set::resume(args, &FleetEditor::open(args)?)),
    (&maintenance::PROGRAM, |args| maintenance::command(args, &FleetEditor::open(args)?)),
    (&invite::INVITE, invite::invite),
    (&invite::REVOKE, invite::revoke),
    (&validate::PROGRAM, validate::command),
    (&reload::PROGRAM, reload::command),
    (&keygen::PROGRAM, keygen::command),
];

/// Words that users commonly try as commands, each with the actual command to suggest.
const SYNONYMS: &[(&[&str], &str)] = &[
    (&["mute", "snooze", "ack", "acknowledge"], "silence"),
    (&["unmute"], "unsilence"),
    (&["disable", "suspend"], "pause"),
    (&["enable", "unpause"], "resume"),
    (&["edit", "change", "modify", "update", "config", "get"], "set"),
    (&["delete", "del", "rm"], "remove"),
    (&["list", "ls", "show"], "status"),
    (&["start", "run", "daemon"], "serve"),
    (&["check", "probe", "ping"], "watch"),
    (&["import", "new", "create"], "add"),
    (&["uptime", "history"], "report"),
];

/// Runs `tcpmon-manager`. `args` excludes the program name.
pub fn main(mut args: Vec<OsString>) -> ExitCode {
    child_process::hand_process_one_to_shell();
    terminal::wrap_stderr();
    files::handle_delegation(&mut args, owner::DELEGATED_OPERATIONS);
    if args.first().is_some_and(|word| word == "help") {
        args.remove(0);
        args.push("--help".into());
    }

    zone::expand_local_zone(&mut args);

    let name = match args.first().and_then(|arg| arg.to_str()) {
        Some(word) if !word.starts_with('-') => word.to_string(),
        _ => String::new(),
    };
    let entry = COMMANDS.iter().find(|(program, _)| program.command() == name);
    let Some((program, command)) = entry else {
        return cli::run(&serve::MENU, Vec::new(), |_| Err(unknown_command(&name)));
    };
    if !name.is_empty() {
        args.remove(0);
    }

    cli::run(program, args, |args| {
        register_commands(&args);
        cli::print(&fit_output(&args, command(&args)?, terminal::columns()));
        Ok(ExitCode::SUCCESS)
    })
}

/// Wraps the `output` of a command to a terminal's `columns`, unless it is a table or is data.
fn fit_output(args: &Args, output: String, columns: Option<usize>) -> String {
    let has_own_layout = args.flag("--json")
        || matches!(
            args.program.command(),
            "status" | "watch" | "report" | "rehearse" | "audit" | "export" | "keygen"
        );
    match columns {
        Some(columns) if !has_own_layout => text::wrap_sentences(&output, columns),
        _ => output,
    }
}

/// Makes the commands in hints keep the options of this command line that matter to them.
fn register_commands(args: &Args) {
    let programs = COMMANDS.iter().map(|(program, _)| *program);
    environment::register_commands("manager", args, programs, |program, option| {
        match args.program.command() {
            // Other commands ask a running manager for its fleet file, which can change.
            "" | "serve" => program.command() == "serve",
            // The file may be a draft, which is not the one in use.
            "validate" => false,
            _ => option == "--config",
        }
    });
}

/// Forwards the command line to the running manager and returns its response.
fn forward_to_manager(args: &Args) -> Result<String, EarlyExit> {
    let mut request = vec![args.program.command()];
    request.extend(args.words.iter().map(String::as_str));
    Ok(control_client::send_request_or_fail(&args::data_dir(args)?, &request)?)
}

/// Builds the error for an unknown command, suggesting a similar name if there is one.
fn unknown_command(name: &str) -> EarlyExit {
    let names: Vec<&str> = COMMANDS[1..].iter().map(|(program, _)| program.command()).collect();
    let similar = text::closest_match(name, names.iter().copied());
    let hint = match (synonym_hint(name), similar) {
        (Some(hint), _) => format!(": {hint}"),
        (None, Some(similar)) => format!(": did you mean {similar}?"),
        (None, None) => format!("; the commands are {}", names.join(", ")),
    };
    EarlyExit::Usage(format!("unknown command {}{hint}", text::redact::redact_input(name)))
}

/// Says what to do instead of `word`, if that is commonly tried as a command.
fn synonym_hint(word: &str) -> Option<String> {
    let hint = match word {
        "join" => "run tcpmon-agent join on the agent's host",
        "rename" => "did you mean set? set NAME name=NEW renames a target",
        "stop" => {
            "pause NAME stops probing a target; to stop the manager, press Ctrl-C where it runs, \
             or stop its service"
        }
        "log" | "logs" => {
            "status NAME and report show outages; the manager logs to its stderr, or as a service \
             to journalctl -u tcpmon-manager"
        }
        _ => {
            let (_, command) = SYNONYMS.iter().find(|(words, _)| words.contains(&word))?;
            return Some(format!("did you mean {command}?"));
        }
    };
    Some(hint.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::wording::assert_plain;

    #[test]
    fn no_help_has_a_retired_word() {
        for (program, _) in COMMANDS {
            assert_plain(&cli::help(program));
        }
    }
}
