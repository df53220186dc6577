//! The two commands that start a manager: the interactive menu, and `serve`, which logs events to
//! stderr.

use std::cell::RefCell;
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::agent::options::parse_flush_delay;
use crate::base::error::Result;
use crate::base::text::list_if_any;
use crate::base::units::parse_size_at_least;
use crate::fleet::KeyRule;
use crate::manager::board::{AgentStatus, MAX_LISTED_NAMES};
use crate::manager::command::args::{self, MONITORING, key_rule, startup_fleet_path};
use crate::manager::command::menu::first_file::{self, FirstFile, Start};
use crate::manager::command::menu::{Console, Menu, explain_refusal};
use crate::manager::command::{
    control_client, control_server, installed, listening, shared_page, status,
};
use crate::manager::history::archiver::{self, Duties};
use crate::manager::history::pruning::prune_catalogue;
use crate::manager::runtime::{Core, accept_agents};
use crate::manager::shared::{
    FLUSH_DEFAULT, HISTORY_LIMIT_MIN, ManagerOptions, REMOTE_FLUSH_DEFAULT,
};
use crate::manager::view::web;
use crate::model::Name;
use crate::net::http::access::Access;
use crate::net::listen;
use crate::net::resolve::container_restart;
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::files::zoneinfo::machine_zone;
use crate::sys::files::{self, Owner};
use crate::sys::terminal::lines;
use crate::sys::{clock, container, host, log};

/// Maximum value of `--flush`. Agents have to keep their results until the manager flushes them.
const FLUSH_MAX: Duration = Duration::from_hours(1);
/// Maximum time between two checks for new events. A change of state triggers a check sooner.
const EVENT_POLL_MAX: Duration = Duration::from_secs(10);
/// Minimum time between two checks for new events. Without it, every batch of results would trigger
/// a check.
const EVENT_POLL_MIN: Duration = Duration::from_millis(50);
/// Maximum time for which the menu's summary waits for agents to connect and report.
const AGENTS_WAIT_MAX: Duration = Duration::from_secs(3);

pub const MENU: Program = Program {
    name: "tcpmon-manager",
    about: "\
Probes targets, collects agents' results, and sends alerts.

examples:
  tcpmon-manager                          open the menu
  tcpmon-manager add nas=192.168.1.7:445  monitor a target
  tcpmon-manager status                   show what is up and down now",
    usage: &[
        "tcpmon-manager [--config FILE] [--data DIR] [options]",
        "tcpmon-manager COMMAND [options]",
    ],
    opts: MONITORING,
    more: "\
Commands (each with --help):

Run a manager:
  up          start the installed service, and set it up
  serve       monitor without the menu, logging events to stderr

See the results:
  status      show what is up and down now
  watch       show the live view, or stream records as JSON into a pipe
  report      report availability and latency over a period
  export      print a period of the history
  audit       check the history for missing records

Choose what is monitored:
  add         add targets to the fleet file
  set         change the settings of a target, a receiver or the fleet
  remove      remove targets or receivers from the fleet file
  pause       stop probing some targets
  resume      probe paused targets again
  validate    check a fleet file
  reload      make the running manager apply its fleet file now

Control alerts:
  alert       send a test message to an alert receiver
  silence     stop alerts for some targets temporarily
  unsilence   lift a silence
  maintenance plan times in which alerts are silenced
  rehearse    show which alerts other rules would have sent

Manage agents:
  invite      let an agent join
  revoke      remove an agent and revoke its key
  keygen      generate keys for the links to agents

It checks TCP ports, ping, DNS, web pages, certificates, mail servers, databases, SSH and \
scheduled jobs.",
    positionals_max: 0,
};

pub const SERVE: Program = Program {
    name: "tcpmon-manager serve",
    about: "Monitors without the menu, logging events to stderr.",
    usage: &["tcpmon-manager serve [--config FILE] [--data DIR] [options]"],
    opts: MONITORING,
    more: "",
    positionals_max: 0,
};

/// Runs the interactive menu. Attaches to the manager that is using the data directory, or starts a
/// manager in this process if none is running.
pub fn menu(args: &Args) -> Result<String, EarlyExit> {
    let access = Access::read(args)?;
    let options = parse_options(args)?;
    let data = options.data.clone();
    let core = if Owner::controlling(&data).is_some() {
        // We are running as root in another user's data directory, so fail unless a manager is
        // already running. Starting one here would create files that belong to root.
        control_client::send_request_or_fail(&data, &[control_client::SUMMARY])?;
        None
    } else if files::is_locked(&data)? {
        None
    } else {
        Some(start_core(options)?)
    };
    let start = Start { runs_manager: core.is_some(), is_terminal: io::stdin().is_terminal() };
    let FirstFile { path, list } = first_file::find(args, start)?;

    if let Some(core) = &core {
        core.set_http_address(access.as_ref().map(|access| access.listen));
        if !first_file::was_used_last(args, &path) {
            first_file::forget_choice(&data).unwrap_or_else(|error| core.notice_lines(&error));
        }
        if list.is_none()
            && files::exists(&path)
            && let Err(error) = core.load_at_startup(&path)
        {
            core.notice_lines(&explain_refusal(error, &path));
        }
        start_listeners(core, args, access)?;
    } else if access.is_some() || args.flag("--listen") {
        let message = "--http, --listen: another manager is already running on this data directory";
        return Err(EarlyExit::Usage(message.to_string()));
    } else {
        cli::print_message(&format!(
            "A manager is already running on {}.\n\
             This menu shows its results and changes its configuration.\n",
            data.display()
        ));
    }

    let awaited = RefCell::new(Vec::new());
    let ask = |words: &[&str]| {
        let Some(core) = &core else { return control_client::send_request_or_fail(&data, words) };
        if words == [control_client::SUMMARY] {
            let agents = core.fleet().agents.clone();
            if awaited.replace(agents.clone()) != agents {
                wait_for_agents(core);
            }
        }
        control_server::handle_request(core, words)
    };
    let menu = Menu {
        path,
        data: data.clone(),
        key_rule: key_rule(args),
        core: core.as_ref(),
        ask: &ask,
        confirms: start.is_terminal,
        zone: machine_zone(),
        directory: ".".into(),
        known_changes: RefCell::default(),
        without_agent: RefCell::default(),
    };
    // Ignore write errors, so that a closed stdout ends the menu just like the end of input.
    let _ = menu.run(list, &mut Console::on_stdout(&lines(io::stdin())?, &mut io::stdout()));
    Ok(String::new())
}

/// Gives the agents a moment to connect and to send what they have, so that the summary doesn't
/// show healthy targets without data.
fn wait_for_agents(core: &Core) {
    let deadline = clock::mono().after(AGENTS_WAIT_MAX);
    loop {
        let snapshot = core.snapshot(core.now());
        let is_pending = |agent: &&AgentStatus| match &agent.link {
            Some(link) if link.connected => {
                let mut rows = snapshot.rows.iter().filter(|row| row.agent == agent.name);
                rows.any(|row| row.state.is_unmeasured())
                    || core.link_named(&agent.name).is_some_and(|link| link.awaits_backlog())
            }
            link => link.as_ref().is_none_or(|link| link.last_error.is_empty()),
        };
        let pending: Vec<_> = snapshot.agents.iter().filter(is_pending).collect();
        if pending.is_empty() || clock::mono() >= deadline {
            let late = pending.iter().filter(|agent| !agent.is_connected());
            if let Some(names) = list_if_any(late.map(|agent| &agent.name), MAX_LISTED_NAMES) {
                core.notice(format!(
                    "no contact with {names} yet; an agent can take 20s to reconnect"
                ));
            }
            return;
        }
        clock::sleep(EVENT_POLL_MIN);
    }
}

/// Runs the manager without the menu. Returns only if it fails to start.
pub fn serve(args: &Args) -> Result<String, EarlyExit> {
    let mut options = parse_options(args)?;
    let access = if installed::is_service() {
        options.listen.get_or_insert(listening::OFFERED);
        Some(installed::access(args)?)
    } else {
        Access::read(args)?
    };
    let core = start_core(options)?;
    core.set_http_address(access.as_ref().map(|access| access.listen));
    let last_event = core.board().last_event();
    core.watch_data_dir(control_server::listen)?;
    let path = startup_fleet_path(args)?;
    core.load_at_startup(&path)?;
    first_file::forget_choice(core.data()).unwrap_or_else(log::line);
    prune_catalogue(&core);
    container_restart::watch(core.data()).unwrap_or_else(log::line);
    start_listeners(&core, args, access)?;
    log_events(&core, last_event)
}

/// Logs every event whose number is greater than `last_logged`, forever.
fn log_events(core: &Core, mut last_logged: u64) -> ! {
    log::line(status::describe_monitoring(core));
    let mut has_hinted = false;
    loop {
        let generation = core.notifier.generation();
        let events = core.board().events_after(last_logged);
        for event in events {
            // Count the events that were dropped from the in-memory buffer before they could be
            // logged.
            let skipped = event.seq.saturating_sub(last_logged + 1);
            if skipped > 0 {
                log::line(format_args!("{skipped} events were skipped: too many at once"));
            }
            last_logged = event.seq;
            log::line(&event.text);
        }
        if !has_hinted {
            has_hinted = log_local_probing_hint(core);
        }
        clock::sleep(EVENT_POLL_MIN);
        core.notifier.wait(generation, clock::mono().after(EVENT_POLL_MAX));
    }
}

/// If all agents are disconnected, logs a hint on how to probe from this host instead. Returns
/// whether it logged the hint.
fn log_local_probing_hint(core: &Core) -> bool {
    // This runs many times a second, and the agents' statuses are computed from all targets.
    let has_built_in = core.fleet().has_built_in_agent();
    if has_built_in || core.board().has_connected_agent() {
        return false;
    }
    let now = core.now();
    let agents = core.board().agent_statuses(now);
    status::local_probing_hint(core, &agents).map(log::line).is_some()
}

fn parse_options(args: &Args) -> Result<ManagerOptions, EarlyExit> {
    let name = args.parsed("--name", str::parse::<Name>)?;
    let flush = args.parsed("--flush", |text| parse_flush_delay(FLUSH_MAX, text))?;
    Ok(ManagerOptions {
        data: args::data_dir(args)?,
        name: name.unwrap_or_else(|| host::name("manager")),
        take_over: args.flag("--take-over"),
        flush: flush.unwrap_or(FLUSH_DEFAULT),
        remote_flush: flush.unwrap_or(REMOTE_FLUSH_DEFAULT),
        history_limit: args
            .value("--history-limit", |text| parse_size_at_least(HISTORY_LIMIT_MIN, text))?,
        key_rule: key_rule(args),
        listen: args.parsed("--listen", listen::parse_address)?,
    })
}

fn start_core(options: ManagerOptions) -> Result<Arc<Core>> {
    let core = Core::start(ManagerOptions { listen: listening::address(&options)?, ..options })?;
    // Agents can trigger retention before the archiver has started.
    core.archive.is_catching_up.store(true, Ordering::Relaxed);
    Ok(core)
}

/// Starts the control socket and, if they are configured, the listeners for agents and for HTTP.
/// Prints the listeners' addresses.
/// Also starts the archiver.
fn start_listeners(core: &Arc<Core>, args: &Args, access: Option<Arc<Access>>) -> Result<()> {
    if core.options.key_rule == KeyRule::Waived {
        log::line(
            "--insecure: links have no keys, so anyone on the network path can read them and \
             impersonate an agent",
        );
    }
    // An address that the options don't give must not keep the manager from monitoring.
    let listens_on = match core.options.listen.map(|addr| accept_agents::start(core, addr)) {
        Some(Err(error)) if !args.flag("--listen") => {
            log::line(format_args!("{error}, so agents can't connect"));
            None
        }
        outcome => outcome.transpose()?,
    };
    if let Some(file) = access.as_ref().and_then(|access| access.token_file()) {
        core.token_file.get_or_init(|| crate::manager::fleet_file::absolute_path(file));
    }
    let has_page = access.is_some();
    let http_on = match access.map(|access| web::start(core, access)) {
        Some(Err(error)) if !args.flag("--http") => {
            log::line(format_args!("{error}, so there is no page, and jobs can't check in"));
            None
        }
        outcome => outcome.transpose()?,
    };
    let has_token = core.token_file.get().is_some();
    core.set_http_address(http_on.map(|bound| shared_page::published_address(bound, has_token)));
    // Monitoring must not stop because of either of these.
    for outcome in [container::remember_host(), shared_page::open(core)] {
        outcome.unwrap_or_else(log::line);
    }
    if !has_page {
        archiver::start(core, Duties::ArchiveAndLongTermFiles)?;
    }
    // Open the control socket only after the listeners are bound, because invitations and heartbeat
    // URLs contain their addresses.
    control_server::listen(core);
    if let Some(addr) = listens_on {
        cli::print(&format!("listening on {addr}\n"));
    }
    if let Some(addr) = http_on {
        cli::print(&format!("http on {addr}\n"));
    }
    Ok(())
}
