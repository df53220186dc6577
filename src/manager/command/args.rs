//! Options that several commands take, and what they mean.

use std::path::PathBuf;

use crate::cli::{Args, Fail};
use crate::config::{Fleet, KeyRule, Part};
use crate::error::{Error, Result};
use crate::files::{self, Owner};
use crate::http::access;
use crate::manager::command::control::{self, FLEET_FILE, SERVICE_FLEET_FILE, SUMMARY};
use crate::manager::fleet_file::{self, READ};
use crate::manager::past::report::SINCE_DEFAULT;
use crate::manager::silences;
use crate::manager::store::invitations;
use crate::model::Wall;
use crate::units::{parse_moment, timestamp};

/// Of commands that run the manager.
pub const CONFIG: &str =
    "--config FILE  the fleet file (default: fleet.json here, else the one used last)";
/// Of commands beside it.
pub const CONFIG_IN_USE: &str = "--config FILE  the fleet file (default: the running manager's, \
     else fleet.json here, else the one used last)";
pub const DATA: &str = "--data DIR  where the history is kept (default: the service's, else \
     ~/.local/state/tcpmon/manager)";
pub const INSECURE: &str = "--insecure  allow links beyond loopback without a key: anyone on the way may read them, and \
     pose as an agent";
/// Options of every command that runs the manager.
pub const MONITORING: &[&str] = &[
    CONFIG,
    DATA,
    "--name NAME  what the manager calls itself to agents (default: the host's name)",
    "--listen ADDR  IP:PORT to listen on for agents that dial in; port 0 picks a free one",
    "--take-over  replace configurations on agents that belong to another manager",
    "--flush D  write results to the disk at most this long after they come; until then, agents \
     keep them (default: 15s)",
    "--history-limit SIZE  beyond this, old results are summarised, later deleted (default: 1GiB)",
    access::HTTP,
    access::TOKEN_FILE,
    "--http-public  HTTP shows the status page to everyone, without addresses, agents and what \
     \"page\" hides; the rest only with the token, if there is one",
    INSECURE,
];
pub const JSON: &str = "--json  one JSON document instead of a table";
pub const SINCE: &str = "--since WHEN  how far back to look, or from when: 7d, 2026-12-01, 2026-12-01T22:00Z (UTC) \
     (default: 24h)";
pub const UNTIL: &str = "--until WHEN  up to when, written like --since (default: now)";

pub fn key_rule(args: &Args) -> KeyRule {
    if args.flag("--insecure") { KeyRule::Waived } else { KeyRule::Required }
}

/// The fleet in force, if there is one, and what the PATTERNs of a command mean in it. Without any, all is meant,
/// whatever the fleet is.
pub fn part(args: &Args) -> Result<(Fleet, Part), Fail> {
    if args.free().is_empty() {
        return Ok(Default::default());
    }
    let (data, path) = (used_data(args)?, fleet_path(args).ok());
    let fleet = path.and_then(|path| invitations::fleet_in_force(&data, &path).ok());
    let fleet = fleet.unwrap_or_default();
    let part = silences::part(args.free(), &fleet)?;
    Ok((fleet, part))
}

/// The data directory. Errors: this user has none, and so means the service's, which only root can enter.
pub fn data(args: &Args) -> Result<PathBuf> {
    let data = files::data_dir("manager", args.get("--data"))?;
    let is_named = args.flag("--data") || matches!(args.program.command(), "" | "serve");
    if !is_named && !files::exists(&data) && files::is_service_closed("manager") {
        return Err(format!("the manager here is a service: {}", files::typed("sudo")).into());
    }
    Ok(data)
}

/// The same where a manager has to have run.
pub fn used_data(args: &Args) -> Result<PathBuf, Fail> {
    let data = data(args)?;
    if data.is_dir() { Ok(data) } else { Err(control::not_running(&data).into()) }
}

/// The fleet file that was used last with the data directory. Another user can lead root there only
/// to a fleet file that is root's or that user's own.
fn last_fleet_path(args: &Args) -> Option<PathBuf> {
    let data = data(args).ok()?;
    let path = READ.on(&fleet_file::path_place(&data), b"").ok()??;
    let path = PathBuf::from(String::from_utf8(path).ok()?);
    let may_lead_to = |owner: Owner| match Owner::of(&path) {
        Some(other) => other.uid == owner.uid,
        // The kernel's files are empty, and some of them do something when they are read.
        None if path.metadata().is_ok_and(|found| found.is_file() && found.len() > 0) => {
            let text = READ.on(&path, b"").ok().flatten().unwrap_or_default();
            String::from_utf8_lossy(&text).contains("\"targets\"")
        }
        None => false,
    };
    Owner::of(&data).is_none_or(may_lead_to).then_some(path)
}

/// The fleet file for a command beside the manager: the one that is named, else that of the manager
/// that runs, else the one that a manager would start with.
pub fn fleet_path(args: &Args) -> Result<PathBuf, Fail> {
    let in_use = in_use(args).filter(|_| !args.flag("--config"));
    in_use.map_or_else(|| own_fleet_path(args), Ok)
}

/// The fleet file of the manager that runs.
pub fn in_use(args: &Args) -> Option<PathBuf> {
    let runs = |data: PathBuf| !matches!(control::ask(&data, &[SUMMARY]), Ok(None));
    let last = last_fleet_path(args).filter(|path| path.is_file());
    last.filter(|_| data(args).is_ok_and(runs))
}

/// The fleet file for a manager that starts: the one that is named, else the one in this directory,
/// else the one used last, else the service's for root, which may not have started yet.
pub fn own_fleet_path(args: &Args) -> Result<PathBuf, Fail> {
    if let Some(path) = args.get("--config") {
        return Ok(PathBuf::from(path));
    }
    // It may name programs to run.
    if files::exists(FLEET_FILE.as_ref()) && !files::is_trusted(FLEET_FILE.as_ref()) {
        let text =
            "fleet.json here belongs to another user: if you trust it, name it with --config";
        return Err(Fail::Failed(Error::new(text)));
    }
    let service = files::may_change(SERVICE_FLEET_FILE.as_ref()) && !args.flag("--data");
    let service = service.then(|| SERVICE_FLEET_FILE.into());
    let usual = [Some(FLEET_FILE.into()), last_fleet_path(args), service];
    let found = usual.into_iter().flatten().find(|path: &PathBuf| path.is_file());
    let none = "no fleet file: create one with tcpmon-manager add NAME=HOST:PORT, or name one with \
                --config";
    let none = || Fail::Usage(none.to_string() + &control::or_service(""));
    found.ok_or_else(|| data(args).map_or_else(Fail::Failed, |_| none()))
}

/// The period from `--since` to `--until`, which ends `now` at the latest.
pub fn period(args: &Args, now: Wall) -> Result<(Wall, Wall), Fail> {
    let moment = |text: &str| parse_moment(text, now);
    let until = args.parsed("--until", moment)?.unwrap_or(now).min(now);
    let since = args.parsed("--since", moment)?.unwrap_or_else(|| until.before(SINCE_DEFAULT));
    if since >= until {
        let (since, until) = (timestamp(since), timestamp(until));
        return Err(Fail::Usage(format!("--since {since} is not before --until {until}")));
    }
    Ok((since, until))
}
