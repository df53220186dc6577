//! Command-line options that several commands share, and the rules for their defaults.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::time_zone::Zone;
use crate::fleet::{Fleet, KeyRule, Selection, parse_fleet};
use crate::manager::command::chosen_file;
use crate::manager::command::control_client::{self, FLEET_FILE, LOAD, SERVICE_FLEET_FILE};
use crate::manager::command::list_file::{FLEET_FROM_LIST, List};
use crate::manager::fleet_file::{self, try_read};
use crate::manager::history::report::SINCE_DEFAULT;
use crate::manager::silences;
use crate::manager::store::invitations;
use crate::model::Wall;
use crate::net::http::access;
use crate::sys::cli::{Args, EarlyExit};
use crate::sys::clock;
use crate::sys::files::{self, Owner};

/// How old the marker of a missing fleet file must be to count. The manager takes up to two more
/// seconds to notice.
const MISSED_AFTER: Duration = Duration::from_secs(8);

/// The help text of `--config` for commands that start a manager.
pub const CONFIG: &str = "--config FILE  the fleet file (default: the one chosen in the menu in \
     this directory, then fleet.json here, then the file used last)";
/// The help text of `--config` for commands that work alongside a running manager.
pub const CONFIG_IN_USE: &str = "--config FILE  the fleet file (default: the running manager's, \
     then the one chosen in the menu in this directory, then fleet.json here, then the file used \
     last)";
pub const DATA: &str = "--data DIR  the data directory, which holds the history (default: the \
     service's, or ~/.local/state/tcpmon/manager)";
pub const INSECURE: &str = "--insecure  allow keyless links beyond loopback; anyone on the \
     network path can read them and impersonate an agent";
/// The options of every command that starts a manager.
pub const MONITORING: &[&str] = &[
    CONFIG,
    DATA,
    "--name NAME  the name by which agents know this manager (default: the host name)",
    "--listen ADDR  listen for connections from agents on this IP:PORT, or a port on \
     loopback; port 0 picks a free port",
    "--take-over  replace configurations on agents that belong to another manager",
    "--flush D  maximum delay before received results are synced to disk; agents keep their \
     copy until then (default: 1m, or 15s for the built-in agent)",
    "--history-limit SIZE  maximum size of the history; to stay below it, old results are \
     summarised and eventually deleted (default: 1GiB)",
    access::HTTP,
    access::TOKEN_FILE,
    "--http-public  serve the status page to everyone, without addresses, agents or anything \
     that \"page\" hides, which by default is every group with a token; the API and the metrics \
     still require the token",
    INSECURE,
];
pub const JSON: &str = "--json  print a JSON document instead of a table";
pub const SINCE: &str = "--since WHEN  start of the period, as an age or a time: 7d, 2026-12-01, \
     '2026-12-01 22:00', or in UTC 2026-12-01T22:00Z (default: 24h)";
pub const UNTIL: &str = "--until WHEN  end of the period, in the format of --since (default: now)";

/// Returns whether connections to other hosts require a key, which they do unless `--insecure` is
/// given.
pub fn key_rule(args: &Args) -> KeyRule {
    if args.flag("--insecure") { KeyRule::Waived } else { KeyRule::Required }
}

/// Returns the current fleet and the subset of it that the command's patterns select.
///
/// The fleet is empty if it can't be loaded. Without patterns, everything is selected.
pub fn selected_fleet_part(args: &Args) -> Result<(Fleet, Selection), EarlyExit> {
    let data = existing_data_dir(args)?;
    let now = clock::wall();
    let loaded = fleet_path(args).ok().and_then(|path| {
        // If the fleet file is invalid, fall back to its last valid version, to get the time zone.
        let active = invitations::load_active_fleet(&data, &path).ok();
        active.or_else(|| fleet_file::load_copy(&data, &path, KeyRule::Waived, now))
    });
    let mut fleet = loaded.unwrap_or_default();
    if fleet.catalogue.is_empty() {
        // Load the history of fleet changes even without a fleet file, so that data removed with
        // `remove --with-data` stays hidden.
        fleet_file::attach_catalogue(&mut fleet, &data, now)?;
    }
    let selection = silences::select_past(args.positionals(), &fleet)?;
    Ok((fleet, selection))
}

/// Returns the path of the data directory, which may not exist yet.
///
/// # Errors
///
/// Fails if the user has no data directory of their own, and the manager is installed as a service
/// whose data directory they can't access. The error suggests using `sudo`.
pub fn data_dir(args: &Args) -> Result<PathBuf> {
    let data = files::data_dir("manager", args.get("--data"))?;
    let is_explicit = args.flag("--data") || matches!(args.program.command(), "" | "serve");
    if !is_explicit && !files::exists(&data) && files::is_service_dir_inaccessible("manager") {
        return Err(
            format!("the manager here is a service: {}", files::command_line_with("sudo")).into()
        );
    }
    Ok(data)
}

/// Like [`data_dir`], but fails if the directory doesn't exist because no manager has ever run there.
pub fn existing_data_dir(args: &Args) -> Result<PathBuf, EarlyExit> {
    let data = data_dir(args)?;
    if data.is_dir() { Ok(data) } else { Err(control_client::not_running(&data).into()) }
}

/// Returns the path of the fleet file that was last used with the data directory.
///
/// The path is stored in the data directory, so whoever owns that directory controls it. If this
/// process runs as root and another user owns the directory, the path is therefore checked with
/// [`is_safe_for_root`].
pub(super) fn last_fleet_path(args: &Args) -> Option<PathBuf> {
    let data = data_dir(args).ok()?;
    let path = fleet_file::last_path(&data)?;
    Owner::controlling(&data).is_none_or(|owner| is_safe_for_root(&path, &owner)).then_some(path)
}

/// Returns whether it is safe for root to open a path that the user `supplier` provided. The file
/// must either belong to that user, or belong to root and look like a fleet file.
fn is_safe_for_root(path: &Path, supplier: &Owner) -> bool {
    if let Some(owner) = Owner::controlling(path) {
        return owner.uid == supplier.uid;
    }
    // Reject empty files. This excludes kernel pseudo-files, which report a size of zero and can
    // have side effects when read.
    if !path.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() > 0) {
        return false;
    }
    let text = try_read(path).unwrap_or_default();
    String::from_utf8_lossy(&text).contains("\"targets\"")
        || path == Path::new(SERVICE_FLEET_FILE)
        || parse_fleet(&text, KeyRule::Waived).is_ok_and(|fleet| !fleet.targets.is_empty())
}

/// Returns the fleet file for a command that doesn't start a manager.
///
/// `--config` takes precedence, followed by the running manager's file and then by the defaults of
/// [`startup_fleet_path`].
pub fn fleet_path(args: &Args) -> Result<PathBuf, EarlyExit> {
    match running_fleet_path(args) {
        Some(path) if !args.flag("--config") => {
            mention_superseded_list(args, &path);
            Ok(path)
        }
        _ => startup_fleet_path(args),
    }
}

/// Returns the running manager's fleet file, or `None` if no manager is running.
pub fn running_fleet_path(args: &Args) -> Option<PathBuf> {
    let path = last_fleet_path(args).filter(|path| path.is_file())?;
    let data = data_dir(args).ok()?;
    // Assume that a manager that fails to respond is still running.
    let is_stopped = control_client::send_request(&data, &["status", "--check"]) == Ok(None);
    (!is_stopped).then_some(path)
}

/// Fails if a command would edit the running manager's fleet file, but that file is missing.
///
/// The edit would start from an empty fleet, which the manager would then load in place of its
/// own, and of its backup copy.
pub(super) fn check_running_fleet_exists(args: &Args) -> Result<()> {
    let Ok(data) = data_dir(args) else { return Ok(()) };
    // `last_fleet_path` can't vouch for a missing file of root's, but the service's path is fixed.
    let path = match args.get("--config") {
        Some(named) => fleet_file::absolute_path(Path::new(named)),
        None => last_fleet_path(args).unwrap_or_else(|| SERVICE_FLEET_FILE.into()),
    };
    check_manager_has_file(&data, &path)
}

/// Fails if a manager with any data directory has been missing its fleet file at `path` for about
/// ten seconds. Until then, a deployment may be recreating the file.
pub(super) fn check_not_missed(path: &Path) -> Result<()> {
    let marker = fleet_file::missing_marker(path);
    let is_old = files::modified(&marker).is_some_and(|at| clock::wall().since(at) >= MISSED_AFTER);
    match try_read(&marker).filter(|_| is_old && files::is_trusted(&marker)) {
        Some(data) => check_manager_has_file(Path::new(&*String::from_utf8_lossy(&data)), path),
        None => Ok(()),
    }
}

fn check_manager_has_file(data: &Path, path: &Path) -> Result<()> {
    let is_recorded = |recorded: PathBuf| fleet_file::is_same_file(&recorded, path);
    if files::exists(path) || !fleet_file::last_path(data).is_some_and(is_recorded) {
        return Ok(());
    }
    // This succeeds if no manager is running, or if the menu runs one without a fleet file.
    let Err(error) = control_client::send_request(data, &[LOAD]) else { return Ok(()) };
    let command = control_client::recreate_command(&fleet_file::copy_path(data), path);
    Err(Error::new(format!(
        "{error}\nthe running manager's fleet file is missing; stop the manager to start a new \
         one, or restore it: {command}"
    )))
}

/// Returns the fleet file that a manager would load at startup.
///
/// Without `--config`, it tries the file that was chosen on a terminal in the current directory, then
/// `fleet.json` there, and then the most recently used file.
///
/// When run as root, it also falls back to the system service's fleet file, which is not
/// recorded as used until the service has started once.
pub fn startup_fleet_path(args: &Args) -> Result<PathBuf, EarlyExit> {
    match args.get("--config") {
        Some(path) => Ok(PathBuf::from(path)),
        None => default_fleet_path(args),
    }
}

/// Like [`startup_fleet_path`], but ignores `--config`.
pub(super) fn default_fleet_path(args: &Args) -> Result<PathBuf, EarlyExit> {
    let here = if superseded_list(args).is_some() { FLEET_FROM_LIST } else { FLEET_FILE };
    let chosen = chosen_fleet_path(args);
    if let Some(path) = chosen.filter(|path| !fleet_file::is_same_file(path, here.as_ref())) {
        if files::exists(here.as_ref()) {
            fleet_file::print_notice(&format!(
                "using {}, which was chosen in the menu, instead of {here}",
                path.display()
            ));
        }
        return Ok(path);
    }
    // Never load another user's file implicitly, because a fleet file can specify programs to run.
    if files::exists(here.as_ref()) && !files::is_trusted(here.as_ref()) {
        let message =
            format!("{here} here belongs to another user: if you trust it, name it with --config");
        return Err(EarlyExit::Failed(Error::new(message)));
    }
    mention_superseded_list(args, here.as_ref());

    let mut candidates = vec![PathBuf::from(here)];
    candidates.extend(last_fleet_path(args));
    if files::is_writable(SERVICE_FLEET_FILE.as_ref()) && !args.flag("--data") {
        candidates.push(SERVICE_FLEET_FILE.into());
    }
    if let Some(path) = candidates.into_iter().find(|path| path.is_file()) {
        return Ok(path);
    }

    // No fleet file was found. If the user probably meant the installed service, `data_dir` fails
    // with a hint to use `sudo`. Prefer that hint to the general message below.
    let copy = fleet_file::copy_path(&data_dir(args).map_err(EarlyExit::Failed)?);
    if let Some(last) = last_fleet_path(args).filter(|_| files::exists(&copy)) {
        return Err(EarlyExit::Usage(format!(
            "no fleet file at {} any more: name it with --config, or restore it: {}",
            last.display(),
            control_client::recreate_command(&copy, &last)
        )));
    }
    Err(EarlyExit::Usage(format!(
        "no fleet file: create one with {}, or name one with --config{}",
        hint::manager("add NAME=HOST:PORT"),
        control_client::service_hint("")
    )))
}

/// Returns the file that item 1 has chosen on a terminal in the current directory. Unless that is
/// `fleet.json`, the choice counts only while it is also the file that was used last.
pub(super) fn chosen_fleet_path(args: &Args) -> Option<PathBuf> {
    let chosen = chosen_file::read(&data_dir(args).ok()?)?;
    let mut candidates = [FLEET_FILE.into()].into_iter().chain(last_fleet_path(args));
    candidates.find(|path: &PathBuf| path.is_file() && fleet_file::is_same_file(path, &chosen))
}

/// Returns whether the user has chosen a file other than the conversion of `fleet.json`.
pub(super) fn is_conversion_overruled(args: &Args) -> bool {
    chosen_fleet_path(args)
        .is_some_and(|path| !fleet_file::is_same_file(&path, FLEET_FROM_LIST.as_ref()))
}

/// Returns `fleet.json` in the current directory if it is a list whose conversion is used in its place.
pub(super) fn superseded_list(args: &Args) -> Option<List> {
    let list = Path::new(FLEET_FILE);
    if !Path::new(FLEET_FROM_LIST).is_file()
        || !files::is_trusted(list)
        || is_conversion_overruled(args)
    {
        return None;
    }
    List::read(list)
}

/// Tells the user if the default file at `path` stands in for a [`superseded_list`].
pub(super) fn mention_superseded_list(args: &Args, path: &Path) {
    if fleet_file::is_same_file(path, FLEET_FROM_LIST.as_ref()) && superseded_list(args).is_some() {
        fleet_file::print_notice(&format!(
            "using {FLEET_FROM_LIST}, which was made from the list {FLEET_FILE}; edits of that list have no effect"
        ));
    }
}

/// Returns the start and end of the period given by `--since` and `--until`, which are times
/// in `zone`. The end is clamped to `now`.
pub fn period(args: &Args, now: Wall, zone: &Zone) -> Result<(Wall, Wall), EarlyExit> {
    let until = args.parsed("--until", |text| zone.parse_time(text, now))?;
    let until = until.unwrap_or(now).min(now);
    let since = args.parsed("--since", |text| zone.parse_time(text, now))?;
    let since = since.unwrap_or_else(|| until.before(SINCE_DEFAULT));
    if since >= until {
        let [since, until] = [since, until].map(|at| zone.local(at));
        return Err(EarlyExit::Usage(format!("--since {since} is not before --until {until}")));
    }
    Ok((since, until))
}
