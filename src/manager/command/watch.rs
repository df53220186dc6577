//! `tcpmon-manager watch`: shows the live view on a terminal, or streams records as JSON lines to
//! any other output.
//!
//! By default the command follows the running manager. If targets are given on the command line, it
//! starts a temporary manager for them instead, and deletes its data on exit.

use std::io::{self, IsTerminal, Write};
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use crate::base::error::Result;
use crate::base::text::Join;
use crate::base::{hint, text};
use crate::config::TARGETS_MAX;
use crate::fleet::{Fleet, KeyRule};
use crate::manager::command::args::{self, DATA};
use crate::manager::command::control_client::FLEET_FILE;
use crate::manager::command::zone::{ZONE, requested_zone};
use crate::manager::command::{add, control_client, control_server, live, owner};
use crate::manager::runtime::Core;
use crate::manager::shared::{HISTORY_LIMIT_MIN, ManagerOptions};
use crate::manager::store::tail::{Tail, positions};
use crate::model::{Epoch, Name, Wall};
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::files::{self, Owner, TempDir};
use crate::sys::terminal::lines;
use crate::sys::{clock, host};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Probe interval for targets on the command line. It is short because the user is watching.
const AD_HOC_INTERVAL: Duration = Duration::from_secs(2);
/// Length in bytes of the checksum field and closing brace at the end of a record.
const CHECKSUM_LEN: usize = 16;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager watch",
    about: "Shows the live view. If the output is a pipe, prints each new record as a line of JSON.",
    usage: &[
        "tcpmon-manager watch [NAME=]HOST:PORT...",
        "tcpmon-manager watch [--zone ZONE] [--data DIR]",
    ],
    opts: &[ZONE, DATA],
    more: "Targets on the command line are probed from this host until you press Enter, and \
           nothing is saved. Without targets, the command shows the running manager's results.",
    positionals_max: TARGETS_MAX,
};

/// Runs the `watch` command. On a terminal, it shows the live view until the user leaves.
/// Otherwise, it prints each new record as a line of JSON until stdout is closed.
pub fn command(args: &Args) -> Result<String, EarlyExit> {
    let zone = requested_zone(args)?;
    let temporary =
        if args.positionals().is_empty() { None } else { Some(start_temporary_manager(args)?) };
    let data = match &temporary {
        Some(dir) => dir.path.clone(),
        None => args::data_dir(args)?,
    };
    let ask = |words: &[&str]| control_client::send_request_or_fail(&data, words);
    ask(&[control_client::SUMMARY])?;

    if !io::stdout().is_terminal() {
        if Owner::controlling(&data).is_some() {
            return owner::run_as_owner(args, command);
        }
        print_records(&data)?;
        return Ok(String::new());
    }

    live::run(&ask, &lines(io::stdin())?, zone.as_ref());
    if temporary.is_none() {
        return Ok(String::new());
    }
    let targets = args.positionals().iter().map(|text| text.replace(char::is_whitespace, "="));
    let add = hint::manager(&format!("add {}", targets.join(" ")));
    Ok(format!("To keep watching: {add} && {}\n", hint::manager("serve")))
}

/// Starts a manager for the targets on the command line, and returns its temporary data directory.
fn start_temporary_manager(args: &Args) -> Result<TempDir, EarlyExit> {
    if args.flag("--data") {
        return Err(EarlyExit::Usage(
            "--data can't be used with targets, because nothing is saved".into(),
        ));
    }
    let mut fleet = Fleet::default();
    fleet.defaults.settings.interval = Some(AD_HOC_INTERVAL);
    let rows = add::parse_typed_targets(args.positionals());
    add::add_rows(&mut fleet, &rows).require_none_skipped().map_err(|error| error.to_string())?;

    let dir = TempDir::new("tcpmon-watch-")?;
    let path = dir.path.join(FLEET_FILE);
    files::replace(&path, fleet.to_json().as_bytes())?;
    let core = Core::start(ManagerOptions {
        data: dir.path.clone(),
        name: host::name("manager"),
        take_over: false,
        flush: Duration::ZERO,
        remote_flush: Duration::ZERO,
        history_limit: HISTORY_LIMIT_MIN,
        key_rule: KeyRule::Required,
        listen: None,
    })?;
    control_server::listen(&core);
    core.load(&path)?;
    Ok(dir)
}

/// Prints each new record as a line of JSON until stdout is closed.
fn print_records(data: &Path) -> Result<()> {
    // `Wall::LAST` starts at the current end of each history, which skips existing records.
    let mut tail = Tail::new(data, positions(data, Wall::LAST)?);
    loop {
        let mut out = String::new();
        tail.poll(usize::MAX, |entry| {
            if let Some(line) = entry.line {
                push_line(&mut out, entry.agent, entry.epoch, line);
            }
            ControlFlow::Continue(())
        })?;
        let mut stdout = io::stdout().lock();
        if stdout.write_all(out.as_bytes()).and_then(|()| stdout.flush()).is_err() {
            return Ok(());
        }
        clock::sleep(POLL_INTERVAL);
    }
}

/// Appends a stored record to `out` as a line of JSON, with `agent` and `epoch` as its first keys.
///
/// The checksum is dropped because it would no longer match. The record comes from an untrusted
/// agent, so characters that could control a terminal are replaced with spaces.
pub fn push_line(out: &mut String, agent: &Name, epoch: Epoch, line: &[u8]) {
    let text = String::from_utf8_lossy(line);
    let Some(fields) = text.get(1..text.len().saturating_sub(CHECKSUM_LEN)) else { return };
    out.push_str(&format!("{{\"agent\":\"{agent}\",\"epoch\":\"{epoch}\","));
    // Nearly all records are printable ASCII, and this test of that is vectorized.
    if fields.bytes().fold(true, |is_plain, byte| is_plain & matches!(byte, b' '..=b'~')) {
        out.push_str(fields);
    } else {
        out.push_str(&fields.replace(text::needs_escaping, " "));
    }
    out.push_str("}\n");
}
