//! The `tcpmon-agent` program: probes on schedule, records every result on disk, and sends records
//! to its managers. `check` makes a single probe.
//!
//! There is no clean shutdown. Everything that a restart needs is on disk.

mod active_config;
mod control;
pub mod embedded;
mod http;
mod join;
mod known_managers;
mod link;
mod manager_watchdog;
pub mod options;
mod plugin;
mod prober;
mod recorder;
mod rollbacks;
mod run_log;
mod spool;

use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use crate::base::error::Result;
use crate::base::units::{Reach, counted};
use crate::model::key::{Identity, Key};
use crate::model::record::Body;
use crate::model::{Id, Name};
use crate::net::connection_limiter::{self, ConnectionLimiter};
use crate::net::control_socket;
use crate::net::listen;
use crate::net::resolve::Resolver;
use crate::sys::cli::{self, Args, Fail, Program};
use crate::sys::clock;
use crate::sys::files::{self, Owner};
use crate::sys::log;
use crate::sys::notifier::Notifier;
use crate::sys::threads::{Pool, STACK_BYTES, lock};

use active_config::InForce;
use known_managers::Managers;
use options::{AgentOptions, PROGRAM};
use prober::Prober;
use recorder::Recorder;
use spool::{RunPart, Spool};

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_agent::*;

/// How to join a manager.
const INVITE: &str = "run tcpmon-manager invite NAME on the manager's host";
/// Most connections at once, of whatever kind. A manager may have another one when it reconnects.
const CONNECTIONS_MAX: usize = connection_limiter::THREADS_MAX + 2 * known_managers::MANAGERS_MAX;

/// The program and its command, for manuals and completions.
pub const PROGRAMS: &[&Program] = &[&PROGRAM, &plugin::PROGRAM, &join::PROGRAM];

/// Runs the program with its arguments (without its own name).
pub fn main(mut args: Vec<OsString>) -> ExitCode {
    files::begin(&mut args, &[control_socket::ASK]);
    if let Some(plugin) = plugin::plugin() {
        return plugin::main(&plugin, args);
    }
    match args.first().and_then(|first| first.to_str()) {
        Some(word @ ("help" | "status")) => args[0] = format!("--{word}").into(),
        Some("check") => return plugin::main("tcp", args.split_off(1)),
        Some("join") => {
            let run = |dir: &Path| Ok(run(dir, AgentOptions::usual(join::joined(dir)?)?)?);
            return join::main(args.split_off(1), run);
        }
        _ => {}
    }
    cli::run(&PROGRAM, args, |args| {
        if args.flag("--status") {
            if args.get("--forget").is_some() {
                return Err(Fail::Usage("--status and --forget: one at a time".into()));
            }
            let dir = files::data_dir("agent", args.get("--data"))?;
            cli::print(&control::ask_status(&dir, args.flag("--json"))?);
            return Ok(ExitCode::SUCCESS);
        }
        let dir = own_dir(&args)?;
        let options = AgentOptions::read(&args, join::joined(&dir)?)?;
        if args.flag("--json") {
            return Err(Fail::Usage("--json: goes with --status".into()));
        }
        match args.parsed("--forget", |text| text.parse::<Name>())? {
            Some(name) => forget(&dir, &name)?,
            None => run(&dir, options)?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// The data directory. Root goes on as its owner: see [`Owner`].
fn own_dir(args: &Args) -> Result<PathBuf> {
    let dir = files::data_dir("agent", args.get("--data"))?;
    match Owner::of(&dir) {
        Some(owner) => {
            Err(owner.take_over(&args.from_elsewhere(&owner.rest, |path| owner.sees(path))))
        }
        None => Ok(dir),
    }
}

/// What every part of the running agent shares.
struct Agent {
    /// Whether it runs within the manager. That logs what happens, so this agent does not.
    is_built_in: bool,
    identity: Identity,
    /// Those of its managers; `None` if it uses no keys.
    keys: Option<Vec<Key>>,
    name: Name,
    /// Different for every process.
    instance: Id,
    /// Rings when there is something to send.
    bell: Arc<Notifier>,
    recorder: Arc<Recorder>,
    prober: Arc<Prober>,
    settings: Mutex<InForce>,
    managers: Mutex<Managers>,
}

impl Agent {
    /// Logs what is no problem.
    fn say(&self, line: fmt::Arguments<'_>) {
        if !self.is_built_in {
            log::line(line);
        }
    }
}

/// Forgets a manager, and its configuration if that is in force. The agent must not be running.
fn forget(dir: &Path, name: &Name) -> Result<()> {
    if !files::is_dir(dir) {
        return Err(control::not_running(dir));
    }
    let _lock = files::lock(dir)?;
    let (mut settings, _) = InForce::open(dir, Reach::default());
    let mut managers = Managers::open(dir, 0)?;
    let id = match (managers.meant(name), name.as_str().parse()) {
        (Ok(id), _) => id,
        // A manager may be known only as the owner of the configuration.
        (Err(_), Ok(id)) if settings.revision.as_ref().is_some_and(|r| r.owner == id) => id,
        (Err(error), _) => return Err(error),
    };
    let more = if settings.forget(id)? { " and its configuration" } else { "" };
    managers.forget(id)?;
    cli::print(&format!("forgot manager {name}{more}\n"));
    Ok(())
}

fn run(dir: &Path, mut options: AgentOptions) -> Result<()> {
    let held = files::take_dir(dir)?;
    let listener = options.listen.map(listen::bind).transpose()?;
    let managers = std::mem::take(&mut options.managers);
    let (web, alert) = (options.web.take(), options.alert.take());
    let resolver = Resolver::default();
    let agent = start(dir, options, resolver.clone())?;
    if let Err(error) = control::listen(&agent, dir) {
        log::line(format_args!("{error}; --status will not work"));
    }
    let (same, own) = (Arc::clone(&agent), dir.to_path_buf());
    files::stay(dir, held, agent.identity.id, move || control::listen(&same, &own))?;
    match &listener {
        Some(listener) => {
            let address = listen::local_addr(listener)?;
            cli::print(&format!("listening on {address}\n"));
            if agent.keys.is_none() && lock(&agent.settings).revision.is_none() {
                log::line(format_args!(
                    "no manager joined yet: {INVITE}; if that is this one, type 1 in its menu"
                ));
            }
        }
        None => cli::print("not listening: dials its managers\n"),
    }
    if let Some(web) = web {
        let bound = http::start(&agent, web)?;
        cli::print(&format!("http on {bound}\n"));
    }
    if let Some(rule) = alert {
        manager_watchdog::start(&agent, resolver.clone(), rule, dir)?;
    }
    for address in managers {
        crate::agent::link::reconnect::start(&agent, resolver.clone(), address)?;
    }
    let Some(listener) = listener else {
        loop {
            std::thread::park();
        }
    };
    let pool = Pool::new("session", STACK_BYTES, CONNECTIONS_MAX);
    let door = ConnectionLimiter::of_links(log::line);
    let handler =
        move |stream, peer| crate::agent::link::accept::serve(&agent, &door, stream, peer);
    listen::serve_until(&AtomicBool::new(false), &listener, &pool, handler);
    Ok(())
}

/// Opens the data directory and starts probing from the last good configuration.
fn start(dir: &Path, options: AgentOptions, resolver: Resolver) -> Result<Arc<Agent>> {
    files::remove_leftovers(dir);
    let identity = files::own_identity(dir)?;
    let spool = Spool::open(dir, identity.id, options.spool)?;
    let (settings, targets) = InForce::open(dir, options.reach.clone());
    let recorder = Arc::new(Recorder::new(spool));
    let version = env!("CARGO_PKG_VERSION").to_string();
    recorder.spool.push(clock::wall(), &Body::Start { version });
    recorder.clock(clock::wall(), clock::mono());
    let prober = Prober::start(resolver, options.reach, Arc::clone(&recorder))?;
    let mut managers = Managers::open(dir, recorder.spool.order)?;
    let runs = recorder.spool.runs();
    managers.keep_runs(&runs);
    for RunPart { range, .. } in runs {
        recorder.spool.note_under_way(range.epoch, managers.under_way(range.epoch));
    }
    let revision = settings.revision.clone();
    let count = counted(targets.len(), "target");
    prober.replace(targets, true);
    let agent = Agent {
        is_built_in: options.is_built_in,
        identity,
        keys: options.keys,
        name: options.name,
        instance: Id(clock::random()),
        bell: Arc::clone(&recorder.spool.bell),
        recorder,
        prober,
        settings: Mutex::new(settings),
        managers: Mutex::new(managers),
    };
    if let Some(revision) = revision {
        let (counter, owner) = (revision.counter, revision.owner_name);
        agent.say(format_args!("configuration {counter} of manager {owner} loaded: {count}"));
    }
    Ok(Arc::new(agent))
}

#[cfg(test)]
pub mod simulated;
