//! `tcpmon-manager watch`: the live view on a terminal, every record as a line of JSON elsewhere. It
//! shows what the running manager has. With targets on the command line it probes these itself for as
//! long as it runs, and leaves nothing behind.

use std::io::{self, IsTerminal, Write};
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use crate::cli::{Args, Fail, Program};
use crate::clock;
use crate::config::{Fleet, KeyRule, TARGETS_MAX};
use crate::error::Result;
use crate::files::{self, Owner, TempDir};
use crate::manager::command::args::{self, DATA};
use crate::manager::command::control::FLEET_FILE;
use crate::manager::command::{add, answers, control, live, owner};
use crate::manager::core::Core;
use crate::manager::shared::{HISTORY_LIMIT_MIN, ManagerOptions};
use crate::manager::store::tail::{Tail, positions};
use crate::model::{Epoch, Name, Wall};
use crate::term::lines;
use crate::text;

const POLL_EVERY: Duration = Duration::from_millis(100);
/// How often targets on the command line are probed: somebody is looking.
const TRIAL_INTERVAL: Duration = Duration::from_secs(2);
/// The checksum at a record's end. It is removed, as the agent's name is added.
const CHECKSUM_LEN: usize = 16;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager watch",
    about: "The live view; into a pipe, every record as it arrives, one line of JSON each.",
    usage: &["tcpmon-manager watch [NAME=]HOST:PORT...", "tcpmon-manager watch [--data DIR]"],
    opts: &[DATA],
    more: "\
With targets, it probes these from this host until you press Enter, and keeps
nothing. Without, it shows what the running manager has.",
    free_max: TARGETS_MAX,
};

pub fn command(args: &Args) -> Result<String, Fail> {
    let is_seen = io::stdout().is_terminal();
    let trial = if args.free().is_empty() { None } else { Some(trial(args)?) };
    let data = trial.as_ref().map_or_else(|| args::data(args), |dir| Ok(dir.path.clone()))?;
    control::must_ask(&data, &[control::SUMMARY])?;
    if !is_seen && Owner::of(&data).is_some() {
        return owner::owned(args, command);
    }
    if is_seen {
        live::run(&answers::asker(None, &data), &lines(io::stdin())?);
    } else {
        print_records(&data)?;
    }
    let targets = args.free().iter().map(|text| text.replace(char::is_whitespace, "="));
    let targets = targets.collect::<Vec<_>>().join(" ");
    let more = format!("To keep watching: tcpmon-manager add {targets} && tcpmon-manager serve\n");
    Ok(if is_seen && trial.is_some() { more } else { String::new() })
}

/// Monitors the targets on the command line, in a directory of its own.
fn trial(args: &Args) -> Result<TempDir, Fail> {
    if args.flag("--data") {
        return Err(Fail::Usage("--data does not go with targets, as nothing is kept".into()));
    }
    let mut fleet = Fleet::default();
    fleet.defaults.settings.interval = Some(TRIAL_INTERVAL);
    let rows = add::typed(args.free());
    add::add_rows(&mut fleet, &rows).whole().map_err(|error| error.to_string())?;
    let dir = TempDir::new("tcpmon-watch-")?;
    let path = dir.path.join(FLEET_FILE);
    files::replace(&path, fleet.to_json().as_bytes())?;
    let core = Core::start(ManagerOptions {
        data: dir.path.clone(),
        name: files::host_name("manager"),
        take_over: false,
        flush: Duration::ZERO,
        history_limit: HISTORY_LIMIT_MIN,
        key_rule: KeyRule::Required,
        listen: None,
    })?;
    answers::listen(&core);
    core.load(&path)?;
    Ok(dir)
}

/// Every record from now on as a line, until nobody reads them.
fn print_records(data: &Path) -> Result<()> {
    let mut tail = Tail::new(data, positions(data, Wall::LAST)?);
    loop {
        let mut out = String::new();
        tail.poll(usize::MAX, |heard| {
            if let Some(line) = heard.line {
                push_line(&mut out, heard.agent, heard.epoch, line);
            }
            ControlFlow::Continue(())
        })?;
        let mut stdout = io::stdout().lock();
        if stdout.write_all(out.as_bytes()).and_then(|()| stdout.flush()).is_err() {
            return Ok(());
        }
        clock::sleep(POLL_EVERY);
    }
}

/// A record with its agent's name and epoch before its own keys, and without its check. The
/// agent wrote the line, so what disturbs a terminal is a space.
pub fn push_line(out: &mut String, agent: &Name, epoch: Epoch, line: &[u8]) {
    let text = String::from_utf8_lossy(line);
    let Some(keys) = text.get(1..text.len().saturating_sub(CHECKSUM_LEN)) else { return };
    let keys = keys.replace(text::disturbs, " ");
    out.push_str(&format!("{{\"agent\":\"{agent}\",\"epoch\":\"{epoch}\",{keys}}}\n"));
}
