//! The manager that runs: with its menu, or as a service that prints each event on stderr.

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::Duration;

use crate::agent::options::flush_within;
use crate::cli::{self, Args, Fail, Program};
use crate::clock;
use crate::config::KeyRule;
use crate::error::Result;
use crate::files::{self, Owner};
use crate::http::access::Access;
use crate::log;
use crate::manager::command::args::{self, MONITORING, fleet_path, key_rule, own_fleet_path};
use crate::manager::command::control::FLEET_FILE;
use crate::manager::command::menu::{Console, Menu};
use crate::manager::command::{answers, control, status};
use crate::manager::core::Core;
use crate::manager::core::joining;
use crate::manager::shared::{HISTORY_LIMIT_MIN, ManagerOptions};
use crate::manager::web;
use crate::model::Name;
use crate::net::listen;
use crate::term::lines;
use crate::units::size_from;

/// Longest time for `--flush`. Agents keep what came since.
const FLUSH_MAX: Duration = Duration::from_secs(3600);
/// Longest time between two looks for events. The bell ends it sooner.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// Shortest time between two looks for events, as the bell rings for every batch of results.
const LOOK_GAP: Duration = Duration::from_millis(50);

pub const MENU: Program = Program {
    name: "tcpmon-manager",
    about: "Monitors TCP services through its agents; without a command, a menu.",
    usage: &[
        "tcpmon-manager [--config FILE] [--data DIR] [options]",
        "tcpmon-manager COMMAND [options]",
    ],
    opts: MONITORING,
    more: "Commands (each with --help):\n  serve     monitor without prompts; events go to stderr\n  watch     the live view; into a pipe, every record as a line of JSON\n  status    what is up and down now\n  report    availability and latency over a period\n  rehearse  alerts that other rules would have sent\n  audit     whether any record is missing\n  silence   mute targets for a while\n  unsilence lift a silence\n  alert     send a receiver of alerts a test\n  export    print a period of the history\n  add       add targets to the fleet file\n  remove    remove targets from it\n  invite    let an agent join\n  revoke    remove an agent\n  validate  check a fleet file\n  keygen    make keys for links",
    free_max: 0,
};
pub const SERVE: Program = Program {
    name: "tcpmon-manager serve",
    about: "Monitors without prompts; events go to stderr.",
    usage: &["tcpmon-manager serve [--config FILE] [--data DIR] [options]"],
    opts: MONITORING,
    more: "",
    free_max: 0,
};

/// The menu: of a manager that runs here, or beside another on the same data directory.
pub fn menu(args: &Args) -> Result<String, Fail> {
    let access = Access::read(args)?;
    let options = options(args)?;
    let data = options.data.clone();
    let core = if Owner::of(&data).is_some() {
        // Root can't start one there: what it writes would be root's.
        control::must_ask(&data, &[control::SUMMARY]).map(|_| None)?
    } else if files::is_locked(&data)? {
        None
    } else {
        Some(Core::start(options)?)
    };
    let path = if core.is_some() { own_fleet_path(args) } else { fleet_path(args) };
    let path = match path {
        Err(Fail::Usage(_)) => FLEET_FILE.into(),
        path => path?,
    };
    if let Some(core) = &core {
        let loaded = if files::exists(&path) { core.start_with(&path) } else { Ok(()) };
        if let Err(error) = loaded {
            error.to_string().lines().for_each(|line| core.notice(line.to_string()));
        }
        open(core, access)?;
    } else if access.is_some() || args.flag("--listen") {
        let text = "--http, --listen: another manager runs on this data directory already";
        return Err(Fail::Usage(text.to_string()));
    } else {
        cli::print(&format!(
            "A manager runs on {} already.\nThis menu shows its results and changes its configuration.\n",
            data.display()
        ));
    }
    let menu = Menu {
        path,
        data: data.clone(),
        key_rule: key_rule(args),
        core: core.as_ref(),
        ask: &answers::asker(core.as_ref(), &data),
        asks: io::stdin().is_terminal(),
    };
    // A reader who is gone ends the menu as the end of input does.
    let _ = menu.run(&mut Console::new(&lines(io::stdin())?, &mut io::stdout()));
    Ok(String::new())
}

pub fn serve(args: &Args) -> Result<String, Fail> {
    let access = Access::read(args)?;
    let core = Core::start(options(args)?)?;
    let printed = core.board().last_event();
    core.stay(answers::listen)?;
    let path = own_fleet_path(args)?;
    core.start_with(&path)?;
    open(&core, access)?;
    print_events(&core, printed)
}

/// Prints events for ever, from the one after number `printed` on.
fn print_events(core: &Core, mut printed: u64) -> ! {
    log::line(status::at_work(core));
    loop {
        let heard = core.bell.heard();
        let events = core.board().events_after(printed);
        for event in events {
            // Only so many are kept for those who look.
            let lost = event.no.saturating_sub(printed + 1);
            if lost > 0 {
                log::line(format_args!("{lost} events were skipped: too many at once"));
            }
            printed = event.no;
            log::line(&event.text);
        }
        clock::sleep(LOOK_GAP);
        core.bell.wait(heard, clock::mono().after(LOOK_EVERY));
    }
}

fn options(args: &Args) -> Result<ManagerOptions, Fail> {
    let name = args.parsed("--name", str::parse::<Name>)?;
    Ok(ManagerOptions {
        data: args::data(args)?,
        name: name.unwrap_or_else(|| files::host_name("manager")),
        take_over: args.flag("--take-over"),
        flush: args.value("--flush", |text| flush_within(FLUSH_MAX, text))?,
        history_limit: args.value("--history-limit", |text| size_from(HISTORY_LIMIT_MIN, text))?,
        key_rule: key_rule(args),
        listen: args.parsed("--listen", listen::address)?,
    })
}

/// Begins to accept agents and to answer HTTP, if that is configured, and to answer commands.
fn open(core: &Arc<Core>, access: Option<Arc<Access>>) -> Result<()> {
    if core.options.key_rule == KeyRule::Waived {
        log::line(
            "--insecure: links have no keys, so anyone on the way may read them, and pose as an agent",
        );
    }
    let listens_on = core.options.listen.map(|addr| joining::start(core, addr)).transpose()?;
    // `invite` needs this address.
    answers::listen(core);
    if let Some(addr) = listens_on {
        cli::print(&format!("listening on {addr}\n"));
    }
    if let Some(access) = access {
        cli::print(&format!("http on {}\n", web::start(core, access)?));
    }
    Ok(())
}
