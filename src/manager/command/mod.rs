//! The commands of `tcpmon-manager`, a file for each. Commands that only read need no running
//! manager.

pub mod add;
pub mod alert;
mod answers;
pub mod args;
pub mod audit;
pub mod control;
pub mod export;
mod invite;
pub mod keygen;
pub mod live;
pub mod menu;
mod owner;
pub mod rehearse;
pub mod report;
pub mod run;
pub mod silence;
pub mod status;
pub mod validate;
mod watch;

use std::ffi::OsString;
use std::process::ExitCode;

use crate::cli::{self, Args, Fail, Program};
use crate::files;
use crate::text;

/// Does the work of a command, and returns what it prints.
pub type Command = fn(&Args) -> Result<String, Fail>;

/// The menu comes first. It starts without a command. What works with the files of the data directory
/// itself does so as their owner: see `owner::owned`.
pub const COMMANDS: &[(&Program, Command)] = &[
    (&run::MENU, run::menu),
    (&run::SERVE, |args| owner::owned(args, run::serve)),
    (&watch::PROGRAM, watch::command),
    (&status::PROGRAM, status::command),
    (&report::PROGRAM, |args| owner::owned(args, report::command)),
    (&rehearse::PROGRAM, rehearse::command),
    (&audit::PROGRAM, |args| owner::owned(args, audit::command)),
    (&silence::SILENCE, ask_manager),
    (&silence::UNSILENCE, ask_manager),
    (&alert::PROGRAM, alert::command),
    (&export::PROGRAM, |args| owner::owned(args, export::command)),
    (&add::ADD, add::add),
    (&add::REMOVE, add::remove),
    (&invite::INVITE, invite::invite),
    (&invite::REVOKE, invite::revoke),
    (&validate::PROGRAM, validate::command),
    (&keygen::PROGRAM, keygen::command),
];

/// Runs the program with its arguments (without its own name).
pub fn main(mut args: Vec<OsString>) -> ExitCode {
    files::begin(&mut args, owner::DEEDS);
    if args.first().is_some_and(|word| word == "help") {
        args.remove(0);
        args.push("--help".into());
    }
    let word = args.first().and_then(|a| a.to_str()).filter(|word| !word.starts_with('-'));
    let word = word.unwrap_or_default().to_string();
    let found = COMMANDS.iter().find(|(program, _)| program.command() == word);
    let Some((program, command)) = found else {
        return cli::run(&run::MENU, Vec::new(), |_| Err(unknown(&word)));
    };
    cli::run(program, args.split_off(usize::from(!word.is_empty())), |args| {
        cli::print(&command(&args)?);
        Ok(ExitCode::SUCCESS)
    })
}

fn ask_manager(args: &Args) -> Result<String, Fail> {
    let words = args.words.iter().map(String::as_str);
    let request: Vec<&str> = std::iter::once(args.program.command()).chain(words).collect();
    Ok(control::must_ask(&args::data(args)?, &request)?)
}

fn unknown(word: &str) -> Fail {
    let words: Vec<&str> = COMMANDS[1..].iter().map(|(program, _)| program.command()).collect();
    let hint = match text::nearest(word, words.iter().copied()) {
        Some(near) => format!(": did you mean {near}?"),
        None => format!("; there are {}", words.join(", ")),
    };
    Fail::Usage(format!("unknown command {word}{hint}"))
}
