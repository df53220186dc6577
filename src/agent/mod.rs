//! The `tcpmon-agent` program, which probes targets on a schedule, spools every result to disk, and
//! sends the records to its managers. Its `check` command runs a single probe.
//!
//! The agent has no clean shutdown: all state that a restart needs is already on disk.

mod active_config;
mod control;
pub(crate) mod embedded;
mod handover;
mod heartbeat_body;
pub(crate) mod heartbeat_route;
mod http;
mod join;
mod joined;
mod known_managers;
mod link;
mod manager_watchdog;
pub(crate) mod options;
mod plugin;
mod prober;
mod recorder;
mod replacement;
mod rollbacks;
mod routine;
mod run_log;
mod second_agent;
mod spool;
mod up;

use std::ffi::OsString;
use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};

use crate::base::error::Result;
use crate::base::units::{AddressFilter, pluralize};
use crate::model::key::{Identity, Key};
use crate::model::record::Body;
use crate::model::{Id, Name};
use crate::net::connection_limiter::{self, ConnectionLimiter};
use crate::net::resolve::{Resolver, container_restart};
use crate::net::{control_socket, listen};
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::files::{self, Owner};
use crate::sys::notifier::Notifier;
use crate::sys::threads::{Pool, STACK_BYTES, lock};
use crate::sys::{child_process, clock, environment, host, log, terminal};

use active_config::ActiveConfig;
use known_managers::KnownManagers;
use options::{AgentOptions, PROGRAM};
use prober::Prober;
use recorder::Recorder;
use spool::{RunPart, Spool};

/// A hint that tells the user how to add this agent to a manager's fleet.
const JOIN_HINT: &str =
    "run tcpmon-manager invite NAME on the manager's host (at its menu's prompt: invite NAME)";
/// Maximum number of concurrent connections, authenticated or not. This allows two connections per
/// manager, because the old and new connections can briefly overlap when a manager reconnects.
const CONNECTIONS_MAX: usize = connection_limiter::THREADS_MAX + 2 * known_managers::MANAGERS_MAX;

/// The program and its subcommands, for generating man pages and shell completions.
pub(crate) const PROGRAMS: &[&Program] =
    &[&PROGRAM, &plugin::PROGRAM, &join::PROGRAM, &up::PROGRAM];

/// Runs the program. `args` excludes the program name.
pub fn main(mut args: Vec<OsString>) -> ExitCode {
    child_process::hand_process_one_to_shell();
    terminal::wrap_stderr();
    files::handle_delegation(
        &mut args,
        &[control_socket::CONTROL_REQUEST, join::JOIN, files::STORE_SECRET],
    );
    if let Some(plugin) = plugin::plugin() {
        return plugin::main(&plugin, args);
    }
    match args.first().and_then(|first| first.to_str()) {
        Some(word @ ("help" | "status")) => args[0] = format!("--{word}").into(),
        Some("check") => return plugin::main("tcp", args.split_off(1)),
        Some("join") => return join::main(args.split_off(1), run_joined),
        Some("up") => return up::main(args.split_off(1)),
        _ => {}
    }
    cli::run(&PROGRAM, args, |args| {
        register_commands(&args);
        if args.flag("--status") {
            if args.flag("--forget") {
                return Err(EarlyExit::Usage("--status and --forget: cannot be combined".into()));
            }
            let dir = files::data_dir("agent", args.get("--data"))?;
            cli::print(&control::query_status(&dir, args.flag("--json"))?);
            return Ok(ExitCode::SUCCESS);
        }
        let dir = own_dir(&args)?;
        if !args.flag("--forget") {
            container_restart::watch(&dir).unwrap_or_else(log::line);
            up::join_from_environment(&dir)?;
        }
        let options = AgentOptions::read(&args, joined::load(&dir)?)?;
        if args.flag("--json") {
            return Err(EarlyExit::Usage("--json: requires --status".into()));
        }
        match args.parsed("--forget", |text| text.parse::<Name>())? {
            Some(name) => forget(&dir, &name)?,
            None => run(&dir, options)?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// Makes the commands in hints use the data directory of this command line.
fn register_commands(args: &Args) {
    environment::register_commands("agent", args, PROGRAMS.iter().copied(), |_, _| false);
}

/// Runs the agent with the default options, after it has joined a manager.
fn run_joined(dir: &Path) -> Result<(), EarlyExit> {
    let options = AgentOptions::with_defaults(joined::load(dir)?)?;
    Ok(run(dir, options)?)
}

/// Returns the data directory. If root runs the agent on another user's directory, this re-executes
/// the program as that user instead; see [`Owner`].
fn own_dir(args: &Args) -> Result<PathBuf> {
    let dir = files::data_dir("agent", args.get("--data"))?;
    match Owner::controlling(&dir) {
        Some(owner) => {
            Err(owner
                .continue_as_owner(&args.relocate(&owner.rest, |path| owner.translate_path(path))))
        }
        None => Ok(dir),
    }
}

/// State shared by all threads of a running agent.
struct Agent {
    /// Whether the agent runs inside a manager's process. If so, the agent logs no informational
    /// messages.
    is_built_in: bool,
    identity: Identity,
    /// The managers' keys, or `None` if links are unauthenticated.
    keys: Option<Vec<Key>>,
    name: Name,
    /// A random ID that distinguishes this process from other instances of the same agent.
    instance: Id,
    /// Notified when there is something to send.
    notifier: Arc<Notifier>,
    recorder: Arc<Recorder>,
    prober: Arc<Prober>,
    config: Mutex<ActiveConfig>,
    managers: Mutex<KnownManagers>,
    /// The address to which the HTTP server (`--http`) is bound.
    http_address: OnceLock<SocketAddr>,
}

impl Agent {
    /// Logs an informational message, unless the agent is running inside a manager.
    fn log_info(&self, line: fmt::Arguments<'_>) {
        if !self.is_built_in {
            log::line(line);
        }
    }
}

/// Removes a manager, and the active configuration if that manager owns it. The agent must not be
/// running.
fn forget(dir: &Path, name: &Name) -> Result<()> {
    if !files::is_dir(dir) {
        return Err(control::not_running(dir));
    }
    let _lock = files::lock(dir)?;
    let (mut config, _) = ActiveConfig::open(dir, AddressFilter::default());
    let mut managers = KnownManagers::open(dir, 0)?;
    let id = match (managers.find_id(name), name.as_str().parse()) {
        (Ok(id), _) => id,
        // Also accept the ID of the manager that owns the active configuration, even if that
        // manager isn't in the list of known managers.
        (Err(_), Ok(id)) if config.revision.as_ref().is_some_and(|r| r.owner == id) => id,
        (Err(error), _) => return Err(error),
    };
    let suffix = if config.forget(id)? { " and its configuration" } else { "" };
    managers.forget(id)?;
    cli::print_message(&format!("forgot manager {name}{suffix}\n"));
    if let Ok(Some(joined)) = joined::load(dir) {
        cli::print_message(&format!(
            "this agent has joined {}, and will connect to it again; to end that, revoke the agent there\n",
            joined.manager
        ));
    }
    Ok(())
}

/// Runs the agent until the process is killed. Returns only if startup fails.
fn run(dir: &Path, mut options: AgentOptions) -> Result<()> {
    let dir_lock = files::open_data_dir(dir)
        .map_err(|error| second_agent::explain_directory(error, dir, options.listen))?;
    let listener = match options.listen.map(listen::bind).transpose() {
        Err(error) if options.keys.is_none() && options.listen.is_some_and(is_default_address) => {
            return Err(second_agent::explain_port(error, dir));
        }
        outcome => outcome?,
    };
    let managers = std::mem::take(&mut options.managers);
    let web = options.web.take();
    let alert = options.alert.take();
    let agent = start(dir, options, Resolver::default().with_control())?;
    let resolver = Resolver::default();

    if let Err(error) = control::listen(&agent, dir) {
        log::line(format_args!("{error}; --status will not work"));
    }
    files::watch_data_dir(dir, dir_lock, agent.identity.id, {
        let agent = Arc::clone(&agent);
        let dir = dir.to_path_buf();
        move || control::listen(&agent, &dir)
    })?;

    match &listener {
        Some(listener) => {
            let address = listen::local_addr(listener)?;
            cli::print(&format!("listening on {address}\n"));
            if agent.keys.is_none() {
                log_next_steps(&agent, dir, address);
            }
        }
        None => cli::print("not listening: this agent connects to its managers\n"),
    }

    if let Some(web) = web {
        let bound = http::start(&agent, web)?;
        agent.http_address.get_or_init(|| bound);
        cli::print(&format!("http on {bound}\n"));
    }
    if let Some(receiver) = alert {
        manager_watchdog::start(&agent, resolver.clone(), receiver, dir)?;
    }
    link::accept::start_contact_reports(&agent, !managers.is_empty())?;
    handover::connect_to_managers(&agent, &resolver, dir, managers, listener.is_some())?;

    let Some(listener) = listener else {
        loop {
            std::thread::park();
        }
    };
    let pool = Pool::new("session", STACK_BYTES, CONNECTIONS_MAX);
    let limiter = ConnectionLimiter::for_links(log::line);
    listen::serve_until(&AtomicBool::new(false), &listener, &pool, move |stream, peer| {
        link::accept::serve(&agent, &limiter, stream, peer);
    });
    Ok(())
}

fn is_default_address(address: SocketAddr) -> bool {
    AgentOptions::with_defaults(None).is_ok_and(|options| options.listen == Some(address))
}

/// Tells the user how to give an agent without a key, which listens on `address`, to a manager.
fn log_next_steps(agent: &Agent, dir: &Path, address: SocketAddr) {
    let is_new = lock(&agent.config).revision.is_none();
    if is_new {
        log::line(format_args!("no manager joined yet: {JOIN_HINT}"));
    }
    if !address.ip().is_loopback() {
        return;
    }
    let is_default = is_default_address(address);
    let mut name = agent.name.clone();
    if name == host::name("agent") {
        if is_new {
            let special_port = (!is_default).then_some(address.port());
            second_agent::choose_alias(dir, &name, special_port).unwrap_or_else(log::line);
        }
        name = second_agent::load_alias(dir).unwrap_or(name);
    }
    let command = format!("set agent:{name} address={address}");
    match (is_new, is_default) {
        (true, true) => log::line("for a manager on this host, type 1 in its menu instead"),
        (true, false) => log::line(format_args!(
            "for a manager on this host, type this in its menu instead: {command}"
        )),
        (false, true) if name == agent.name => {}
        (false, _) => log::line(format_args!(
            "if the manager still has another address for this agent, type this in its menu: {command}"
        )),
    }
}

/// Opens the data directory and starts probing with the saved configuration.
fn start(dir: &Path, options: AgentOptions, resolver: Resolver) -> Result<Arc<Agent>> {
    files::remove_leftovers(dir);
    let identity = files::load_or_create_identity(dir)?;
    let spool = Spool::open(dir, identity.id, options.spool)?;
    let (config, targets) = ActiveConfig::open(dir, options.reach.clone());
    let recorder = Arc::new(Recorder::new(spool));
    let version = env!("CARGO_PKG_VERSION").to_string();
    recorder.spool.push(clock::wall(), &Body::Start { version });
    recorder.record_clock(clock::wall(), clock::mono());
    resolver.keep_local_names(dir);
    let prober = Prober::start(resolver, options.reach, Arc::clone(&recorder))?;

    let mut managers = KnownManagers::open(dir, recorder.spool.order)?;
    let runs = recorder.spool.runs();
    managers.retain_forks_of(&runs);
    for RunPart { range, .. } in runs {
        recorder.spool.set_in_flight(range.epoch, managers.in_flight(range.epoch));
    }

    let revision = config.revision.clone();
    let count = pluralize(targets.len(), "target");
    prober.heartbeats.set_has_listener(options.receives_heartbeats);
    prober.replace_targets(targets, true);
    let agent = Agent {
        is_built_in: options.is_built_in,
        identity,
        keys: options.keys,
        name: options.name,
        instance: Id(clock::random()),
        notifier: Arc::clone(&recorder.spool.notifier),
        recorder,
        prober,
        config: Mutex::new(config),
        managers: Mutex::new(managers),
        http_address: OnceLock::new(),
    };
    if let Some(revision) = revision {
        let counter = revision.counter;
        let owner = revision.owner_name;
        agent.log_info(format_args!("configuration {counter} of manager {owner} loaded: {count}"));
    }
    Ok(Arc::new(agent))
}

#[cfg(test)]
#[path = "../sim/fakes/agent.rs"]
pub(crate) mod simulated;
