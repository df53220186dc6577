//! `tcpmon-manager status`: what the running manager knows now.

use std::io::{self, IsTerminal};

use crate::alert::Subject;
use crate::cli::{Args, Fail, Program};
use crate::config::settings;
use crate::error::{Error, Result};
use crate::manager::alerts::receiver::Receiver;
use crate::manager::board::{Ended, Snapshot, State, TargetStatus};
use crate::manager::command::args::{self, DATA, JSON};
use crate::manager::command::control;
use crate::manager::core::Core;
use crate::manager::fleet_file;
use crate::manager::show::json;
use crate::manager::show::view::{tables, targets_table};
use crate::model::Wall;
use crate::term;
use crate::text::columns::below;
use crate::units::{age_text, counted, utc_text};

/// Outages of one target.
const OUTAGES_MAX: usize = 10;
/// Targets in the menu's summary, and the width of their table.
const WRONG_MAX: usize = 8;
const WRONG_COLUMNS: usize = 80;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager status",
    about: "Tells what is up and what is down now.",
    usage: &[
        "tcpmon-manager status [--json | --check] [--data DIR]",
        "tcpmon-manager status TARGET [--data DIR]",
    ],
    opts: &[
        DATA,
        JSON,
        "--columns N  make the tables so wide (default: as the terminal is)",
        "--check  only tell whether a manager runs; exit code 1 if none does, or if its targets have no agent",
    ],
    more: "AGENTS 1/3: of the target's 3 agents, 1 sees it in this STATE.\nEach place has a column: what it gets from the target, or why it gets nothing.",
    free_max: 1,
};

/// Asks the running manager for tables that fit the terminal.
pub fn command(args: &Args) -> Result<String, Fail> {
    let columns = if io::stdout().is_terminal() { term::size().columns } else { usize::MAX };
    let fitting = format!("--columns={columns}");
    let fitting = Some(fitting.as_str()).filter(|_| args.get("--columns").is_none());
    let words = args.words.iter().map(String::as_str);
    let request: Vec<&str> = ["status"].into_iter().chain(fitting).chain(words).collect();
    Ok(control::must_ask(&args::data(args)?, &request)?)
}

/// What the manager monitors, in a line. Locks the board first: a manager that hangs can't answer.
pub fn at_work(core: &Core) -> String {
    drop(core.board());
    let fleet = core.fleet();
    let (targets, agents) = (fleet.targets.len(), fleet.agents.len());
    let path = core.path().filter(|_| core.trouble().is_none());
    let file = path.map(|path| format!(", as {} says", path.display())).unwrap_or_default();
    format!("monitoring {} from {}{file}", counted(targets, "target"), counted(agents, "agent"))
}

/// The fleet file, how many agents are connected and how many targets are up, and what is wrong.
pub fn summary(core: &Core) -> String {
    let Some(path) = core.path() else {
        return format!("No configuration is loaded{}.", control::or_service(""));
    };
    let now = core.snapshot(core.now());
    let wrong = now.listed().into_iter().filter(|of| of.is_wrong()).take(WRONG_MAX);
    let (agents, connected) = (counted(now.agents.len(), "agent"), now.connected().count());
    let (targets, up, slow, down) = (counted(now.total, "target"), now.up, now.slow, now.down);
    format!(
        "Configuration: {}\n{agents} ({connected} connected), {targets} ({up} up, {slow} slow, {down} down)\n{}",
        path.display(),
        targets_table(&now, &wrong.collect::<Vec<_>>(), WRONG_COLUMNS)
    )
}

/// The running manager's answer. Errors: with `--check`, nothing probes the targets.
pub fn answer(core: &Core, args: &Args) -> Result<String> {
    let unprobed = core.fleet().unprobed();
    if args.flag("--check") {
        return unprobed.map_or(Ok(at_work(core) + "\n"), |text| Err(Error::new(text)));
    }
    let snapshot = core.snapshot(core.now());
    let (receivers, exports) = (core.receivers.all(), core.exports.rows());
    if args.flag("--json") {
        return Ok(json::status(&snapshot, &receivers, &exports));
    }
    let problems = core.trouble().map_or_else(String::new, |error| {
        let [copy, file] = [fleet_file::copy_place(core.data()), core.path().unwrap_or_default()];
        let [copy, file] = [&copy, &file].map(|path| fleet_file::whole(path).display().to_string());
        format!(
            "{error}\nThis file is not loaded, the old fleet stays in force. To go back to that:\n  cp {copy} {file}\n\n"
        )
    });
    let number = |text: &str| text.parse().map_err(|_| "expected a number".into());
    let columns = args.parsed("--columns", number)?.unwrap_or(usize::MAX);
    if let [name] = args.free() {
        return target(core, &snapshot, name, columns);
    }
    let unprobed = unprobed.map_or(String::new(), |text| text + "\n\n");
    Ok(problems + &unprobed + &tables(&snapshot, &receivers, &exports, columns))
}

/// All of one target: who sees what, its settings, the last outages, and who is notified.
fn target(core: &Core, now: &Snapshot, name: &str, columns: usize) -> Result<String> {
    let fleet = core.fleet();
    let all = now.listed();
    let is_it = |of: &&TargetStatus<'_>| of.name.as_str() == name || of.address.to_string() == name;
    let found = all.iter().find(is_it).ok_or_else(|| Error::new(fleet.unknown(name)))?;
    let own = fleet.target(found.name).map(|target| settings(&fleet.in_force(target)));
    let rules = own.unwrap_or_default().into_iter().filter(|[_, value, _]| value != "-");
    let ago = |at: Wall| format!("{} ago", age_text(now.now.since(at)));
    let outage =
        |of: &Ended| [utc_text(of.from), utc_text(of.until), age_text(of.until.since(of.from))];
    let outages = core.board().ended(found.name);
    let outages = outages.iter().rev().take(OUTAGES_MAX).map(outage).collect();
    let receiver = |of: &Receiver| {
        let known = of.kept.notified.get(&Subject::Target(found.name.clone()));
        let waits =
            of.waits_until().map(|at| format!("waits {} for others", age_text(at.since(now.now))));
        let held = match found.muted {
            Some(cause) => format!("muted by {cause}"),
            None if found.state == State::Unreachable => "unreachable: see depends_on".to_string(),
            None => waits.or(of.kept.failing.clone().map(|(_, why)| why)).unwrap_or_default(),
        };
        let known = known.map(|known| format!("{} {}", known.condition, ago(known.at)));
        [of.rule.name.to_string(), known.unwrap_or_else(|| "-".to_string()), held]
    };
    let receivers = core.receivers.all().iter().map(receiver).collect();
    Ok(targets_table(now, std::slice::from_ref(found), columns)
        + &below(["OUTAGE (UTC)", "UNTIL", "LASTED"], outages)
        + &below(["ALERT", "NOTIFIED", "HELD BACK"], receivers)
        + &below(["SETTING", "VALUE", "MEANING"], rules.collect()))
}
