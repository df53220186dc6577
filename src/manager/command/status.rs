//! `tcpmon-manager status`: what the running manager knows now.

use std::io::{self, IsTerminal};
use std::time::Duration;

use crate::alert::Subject;
use crate::cli::{Args, Fail, Program};
use crate::config::{Fleet, settings};
use crate::error::{Error, Result};
use crate::manager::alerts::receiver::Receiver;
use crate::manager::board::{Ended, Snapshot, State, TargetStatus};
use crate::manager::command::args::{self, DATA, JSON};
use crate::manager::command::control;
use crate::manager::core::Core;
use crate::manager::show::json;
use crate::manager::show::view::{tables, targets_table};
use crate::manager::{fleet_file, silences};
use crate::model::Wall;
use crate::term;
use crate::text::columns::below;
use crate::units::{age_text, counted, utc_text};

/// Outages of one target.
const OUTAGES_MAX: usize = 10;
const SECOND: Duration = Duration::from_secs(1);
/// Targets in the menu's summary, and the width of their table.
const WRONG_MAX: usize = 8;
const WRONG_COLUMNS: usize = 80;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager status",
    about: "Tells what is up and what is down now.",
    usage: &[
        "tcpmon-manager status [--json | --check] [--data DIR]",
        "tcpmon-manager status TARGET|PATTERN [--data DIR]",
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
        return of_some(core, snapshot, name, columns);
    }
    let unprobed = unprobed.map_or(String::new(), |text| text + "\n\n");
    Ok(problems + &unprobed + &tables(&snapshot, &receivers, &exports, columns))
}

/// All of the target with this name or address, or the tables of what a pattern means.
fn of_some(core: &Core, mut now: Snapshot, text: &str, columns: usize) -> Result<String> {
    let is_it = |of: &TargetStatus<'_>| of.name.as_str() == text || of.address.to_string() == text;
    if let Some(found) = now.listed().into_iter().find(is_it) {
        return Ok(of_target(core, &now, &found, columns));
    }
    let part = silences::part(&[text.to_string()], &core.fleet())?;
    now.rows.retain(|row| part.has_target(&row.target) && part.has_agent(&row.agent));
    now.agents.retain(|agent| part.has_agent(&agent.name));
    now.invited.retain(|(agent, _)| part.has_agent(agent));
    Ok(tables(&now, &[], &[], columns))
}

/// Who sees what of a target, its last outages, who is notified, and its settings.
fn of_target(core: &Core, now: &Snapshot, target: &TargetStatus<'_>, columns: usize) -> String {
    let outage =
        |of: &Ended| [utc_text(of.from), utc_text(of.until), age_text(of.until.since(of.from))];
    let outages =
        core.board().ended(target.name).iter().rev().take(OUTAGES_MAX).map(outage).collect();
    let mut receivers = core.receivers.all();
    receivers.retain(|of| of.concerns(&Subject::Target(target.name.clone())));
    let fleet = core.fleet();
    let receivers = receivers.iter().map(|of| notified(of, target, &fleet, now.now)).collect();
    let own = fleet.target(target.name).map(|target| settings(&fleet.in_force(target)));
    let rules = own.unwrap_or_default().into_iter().filter(|[_, value, _]| value != "-");
    let failing = target.rows.iter().filter(|row| row.why.is_some()).map(|row| {
        let lasts =
            row.since.filter(|_| row.state == State::Down).map(|at| age_text(now.now.since(at)));
        [row.agent.to_string(), lasts.unwrap_or_else(|| "-".to_string()), row.text.to_string()]
    });
    targets_table(now, std::slice::from_ref(target), columns)
        + &below(["FAILS FROM", "FOR", "WHY"], failing.collect())
        + &below(["OUTAGE (UTC)", "UNTIL", "LASTED"], outages)
        + &below(["ALERT", "NOTIFIED", "HELD BACK"], receivers)
        + &below(["SETTING", "VALUE", "MEANING"], rules.collect())
}

/// A receiver, what it heard of a target last, and what holds a message back now.
fn notified(of: &Receiver, target: &TargetStatus<'_>, fleet: &Fleet, now: Wall) -> [String; 3] {
    let heard = of.latest_of(target.name).map(|said| {
        let word = said.condition.word(&Subject::Target(target.name.clone()));
        format!("{word} {} ago", age_text(now.since(said.at)))
    });
    let parents = fleet.target(target.name).map_or(&[][..], |own| &own.depends_on);
    let held = match (target.muted, of.waits_until()) {
        (Some(cause), _) => format!("muted by {cause}"),
        _ if target.state == State::Unreachable => format!("behind {}", parents.join(", ")),
        (_, Some(at)) => format!("waits {} for others", age_text(at.since(now).max(SECOND))),
        _ => of.kept.failing.clone().map(|(_, why)| why).unwrap_or_default(),
    };
    [of.rule.name.to_string(), heard.unwrap_or_else(|| "-".to_string()), held]
}
