//! Parses the agent's command line and loads the files that it refers to.

use std::net::SocketAddr;
use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use super::joined::Joined;
use super::known_managers::MANAGERS_MAX;
use super::manager_watchdog::{AlertReceiver, DELIVERY_TIMEOUT};
use super::{JOIN_HINT, http, spool};
use crate::base::error::{Error, Result};
use crate::base::text::Join;
use crate::base::units::{
    AddressFilter, HostPort, HttpUrl, format_duration, parse_duration, parse_size_at_least,
};
use crate::config::{self, MODULE_DEFAULT, MODULES_BYTES_MAX, ProbeModule};
use crate::model::Name;
use crate::model::alert::{Endpoint, PayloadFormat};
use crate::model::key::Key;
use crate::net::delivery::Webhook;
use crate::net::http::access::{self, Access};
use crate::net::listen;
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::files::{self, KeyFile, KeyHolder};
use crate::sys::{host, log};

/// Maximum value of `--flush`, the time for which records are batched before being written. Without
/// that option, they are written at once, but wait this long to be sent to another host.
const FLUSH_MAX: Duration = Duration::from_secs(10);

pub const PROGRAM: Program = Program {
    name: "tcpmon-agent",
    about: "\
Probes targets, and keeps each result until its manager has it.

examples:
  tcpmon-agent                    wait for a manager on this host
  tcpmon-agent join 'tcpmon:...'  join a manager that has invited this host
  tcpmon-agent --status           show what the running agent is doing",
    usage: &[
        "tcpmon-agent up ['tcpmon:...'] [--share]",
        "tcpmon-agent join 'tcpmon:...' [--data DIR] [--no-run]",
        "tcpmon-agent [--listen ADDR] [--key-file FILE] [--data DIR] [options]",
        "tcpmon-agent --manager HOST:PORT [--key-file FILE] [--data DIR] [options]",
        "tcpmon-agent --forget NAME [--data DIR]",
        "tcpmon-agent --status [--json] [--data DIR]",
        "tcpmon-agent check -H HOST -p PORT [options]",
    ],
    opts: &[
        "--listen ADDR  listen for managers on this IP:PORT, or a port on loopback; port 0 picks a free port; with \
         --manager, the agent only listens if this is given (default: 127.0.0.1:65432)",
        "--manager HOST:PORT...  connect to this manager; may be repeated; for a manager on another \
         host, join is simpler (run tcpmon-manager invite NAME there)",
        "--key-file FILE...  authenticate and encrypt the link with the key in this file (create one \
         with tcpmon-manager keygen --agent); may be repeated, once for each manager",
        "--name NAME  name of this agent; with a key, managers use the name in the key (default: \
         the host name)",
        "--data DIR  directory for the configuration and results (default: the \
         service's directory, or ~/.local/state/tcpmon/agent)",
        "--spool-limit SIZE  disk space for results that managers have not fetched; at the limit, \
         results are summarised, then the oldest are dropped and the gap is recorded (default: 64MiB)",
        "--flush D  write and send routine successes within this time, at most 10s; without this \
         option, they are written at once, and sent to a manager on another host within 10s; \
         failures and recoveries never wait",
        "--allow CIDR...  only probe addresses in this network, such as 10.0.0.0/8 or 2001:db8::/32, \
         whatever a manager configures; may be repeated (default: anything)",
        "--deny CIDR...  never probe addresses in this network; overrides --allow; may be repeated",
        "--alert FILE|URL  run this program or post to this webhook when no manager has been \
         connected for 150s, and when one reconnects; to hide the URL from other users, put it in a \
         file with mode 600",
        access::HTTP,
        access::TOKEN_FILE,
        "--modules FILE  modules that define what on-demand probes over HTTP send and expect \
         (default: only tcp_connect)",
        "--insecure  allow non-loopback links without a key; anyone who connects can read results \
         and configure the agent",
        "--forget NAME  remove this manager and its configuration, stop keeping results for it, and \
         exit; stop the agent first",
        "--status  print the status of the running agent and exit",
        "--json  with --status: print all statistics as one line of JSON",
    ],
    more: "Commands (each with --help):\n  up        start the installed service, and join a manager with it\n  join      join a manager, and run in this terminal\n  check     run one probe, with the options and exit codes of check_tcp",
    positionals_max: 0,
};

pub struct AgentOptions {
    /// Whether the agent runs inside a manager. See [`super::embedded`].
    pub is_built_in: bool,
    /// The address on which to accept managers, or `None` if the agent only dials out.
    pub listen: Option<SocketAddr>,
    pub managers: Vec<HostPort>,
    pub keys: Option<Vec<Key>>,
    pub name: Name,
    pub spool: spool::SpoolOptions,
    /// The addresses that may be probed.
    pub reach: AddressFilter,
    pub web: Option<http::WebOptions>,
    /// Whether this process serves HTTP, and can therefore receive check-ins from monitored jobs.
    pub receives_heartbeats: bool,
    /// The receiver to notify when no manager has been connected for a while.
    pub alert: Option<AlertReceiver>,
}

impl AgentOptions {
    /// Returns the options of an agent that is started without arguments.
    pub fn with_defaults(joined: Option<Joined>) -> Result<AgentOptions, EarlyExit> {
        AgentOptions::read(&cli::parse(&PROGRAM, Vec::new())?, joined)
    }

    /// Returns the options of the manager's built-in agent.
    pub fn built_in(name: &Name, sync_plain_every: Duration) -> AgentOptions {
        let mut defaults =
            AgentOptions::with_defaults(None).expect("the default options are valid");
        defaults.spool.sync_plain_every = sync_plain_every.max(defaults.spool.sync_plain_every);
        AgentOptions { is_built_in: true, listen: None, name: name.clone(), ..defaults }
    }

    /// Builds the options from `args` and loads the key files. If the agent has joined a manager,
    /// that manager and its key are added to those on the command line.
    pub fn read(args: &Args, joined: Option<Joined>) -> Result<AgentOptions, EarlyExit> {
        let mut managers = manager_addresses(args)?;
        let joined_manager = joined.as_ref().map(|joined| joined.manager.clone());
        // Don't add the manager if it is already on the command line. Two connections to the same
        // manager would keep replacing each other.
        managers.extend(joined_manager.filter(|manager| !managers.contains(manager)));
        let listen = if managers.is_empty() {
            Some(args.value("--listen", listen::parse_address)?)
        } else {
            args.parsed("--listen", listen::parse_address)?
        };
        let mut key_files: Vec<PathBuf> = args.all("--key-file").map(PathBuf::from).collect();
        key_files.extend(joined.map(|joined| joined.key_file));
        check_exposure(!key_files.is_empty(), args.flag("--insecure"), listen, &managers)?;
        let keys = read_keys(key_files)?;

        let name_in_key = keys.iter().flatten().find_map(|key| key.agent.clone());
        let name = args.parsed("--name", str::parse)?.or(name_in_key);
        let name = name.unwrap_or_else(|| host::name("agent"));
        let flush = args.parsed("--flush", |text| parse_flush_delay(FLUSH_MAX, text))?;
        let alert = read_alert(args)?;
        let limit =
            args.value("--spool-limit", |text| parse_size_at_least(spool::LIMIT_MIN, text))?;
        let reach = AddressFilter::parse(args.all("--allow"), args.all("--deny"))?;
        Ok(AgentOptions {
            is_built_in: false,
            listen,
            managers,
            keys,
            alert,
            name,
            spool: spool::SpoolOptions {
                limit,
                flush: flush.unwrap_or(spool::FLUSH_DEFAULT),
                send_within: if flush.is_some() { Duration::ZERO } else { FLUSH_MAX },
                sync_plain_every: spool::SYNC_PLAIN_EVERY,
            },
            web: read_web(args, &reach)?,
            reach,
            receives_heartbeats: args.flag("--http"),
        })
    }
}

/// Reads `--alert`. Error messages omit the value, because it may be a secret URL.
fn read_alert(args: &Args) -> Result<Option<AlertReceiver>, String> {
    let Some(text) = args.get("--alert") else { return Ok(None) };
    parse_alert(text).map(Some).map_err(|error| format!("--alert: {error}"))
}

/// Parses the path of an executable, a webhook URL, or the path of a file that contains such a URL.
/// The payload format of a webhook is inferred from its URL.
fn parse_alert(text: &str) -> Result<AlertReceiver, String> {
    let path = absolute(text).ok().filter(|path| files::is_executable(path));
    if let Some(path) = path.and_then(|path| path.into_os_string().into_string().ok()) {
        return Ok(AlertReceiver::Program(path));
    }
    let expected = "expected a program that can be run, or a URL";
    let endpoint: Endpoint<HttpUrl> = if text.contains("://") {
        text.parse()?
    } else if files::exists(text.as_ref()) {
        files::read_url(text.as_ref()).map_err(|error| format!("{expected} ({error})"))?
    } else {
        return Err(format!("{expected} that starts with https:// or http:// (no such file)"));
    };
    let format = PayloadFormat::detect(&endpoint.url);
    format.check(&endpoint.url)?;
    let headers = Vec::new();
    Ok(AlertReceiver::Webhook(Webhook { endpoint, format, headers, timeout: DELIVERY_TIMEOUT }))
}

/// Reads the options of the HTTP server. Returns `None` without `--http`.
fn read_web(args: &Args, reach: &AddressFilter) -> Result<Option<http::WebOptions>, EarlyExit> {
    let file = args.get("--modules");
    let Some(access) = Access::read(args)? else {
        return match file {
            Some(_) => Err(EarlyExit::Usage("--modules: requires --http".into())),
            None => Ok(None),
        };
    };
    let mut modules = file.map(read_modules).transpose()?.unwrap_or_default();
    if modules.iter().all(|m| m.name.as_str() != MODULE_DEFAULT) {
        let name = MODULE_DEFAULT.parse().expect("the default module's name is valid");
        modules.push(ProbeModule { name, ..ProbeModule::default() });
    }
    let allowed = args.flag("--allow").then(|| reach.clone());
    Ok(Some(http::WebOptions { access, modules, allowed }))
}

const EXAMPLE: &str =
    r#"modules are JSON, such as { "modules": [ { "name": "ssh_banner", "script": "ssh" } ] }"#;

fn read_modules(path: &str) -> Result<Vec<ProbeModule>> {
    let bytes = files::read_bounded(Path::new(path), MODULES_BYTES_MAX)?;
    config::parse_modules(&bytes).map_err(|problems| {
        let lines = problems.iter().map(|problem| format!("{path}:{problem}"));
        Error::new(lines.chain([EXAMPLE.to_string()]).join("\n"))
    })
}

/// Parses the `--manager` options. Fails if an address is invalid or repeated, or if there are too
/// many.
fn manager_addresses(args: &Args) -> Result<Vec<HostPort>, EarlyExit> {
    let mut managers: Vec<HostPort> = Vec::new();
    for text in args.all("--manager") {
        let address = text
            .parse()
            .map_err(|expected: String| cli::invalid_value_error("--manager", &expected, text))?;
        if managers.contains(&address) {
            return Err(EarlyExit::Usage(format!("--manager {address}: given twice")));
        }
        managers.push(address);
    }
    if managers.len() > MANAGERS_MAX {
        return Err(EarlyExit::Usage(format!("--manager: at most {MANAGERS_MAX} are allowed")));
    }
    Ok(managers)
}

/// Reads all keys in `files`. Returns `None` if there are none.
fn read_keys(files: Vec<PathBuf>) -> Result<Option<Vec<Key>>> {
    let mut keys = Vec::new();
    for path in files {
        keys.extend(KeyFile::open(path, KeyHolder::Agent)?.reread().0);
    }
    Ok(if keys.is_empty() { None } else { Some(keys) })
}

/// Fails if the agent would listen on or connect to a non-loopback address without a key, unless
/// `--insecure` is given. Also rejects `--insecure` if the agent has a key.
fn check_exposure(
    has_key: bool,
    insecure: bool,
    listen: Option<SocketAddr>,
    managers: &[HostPort],
) -> Result<(), EarlyExit> {
    if has_key && insecure {
        let text = "--insecure: this agent has a key, and never connects without it";
        return Err(EarlyExit::Usage(text.into()));
    }
    if has_key {
        return Ok(());
    }

    let (option, exposed) = if let Some(addr) = listen.filter(|addr| !addr.ip().is_loopback()) {
        ("--listen", addr.to_string())
    } else if let Some(manager) = managers.iter().find(|manager| !manager.is_loopback()) {
        ("--manager", manager.to_string())
    } else {
        return Ok(());
    };
    if insecure {
        log::line(format_args!(
            "--insecure: anyone who can reach or pose as {exposed} may read and configure this agent"
        ));
        return Ok(());
    }
    Err(EarlyExit::Usage(format!(
        "{option} {exposed}: a non-loopback link needs a key, or anyone could read and configure this agent; {JOIN_HINT}, and follow its advice without {option}; for a manager on this host, use 127.0.0.1; or use --key-file or --insecure"
    )))
}

/// Parses the value of `--flush`: `0`, or a duration of at most `max`.
pub fn parse_flush_delay(max: Duration, text: &str) -> Result<Duration, String> {
    let delay = if text == "0" { Duration::ZERO } else { parse_duration(text)? };
    if delay > max { Err(format!("expected at most {}", format_duration(max))) } else { Ok(delay) }
}

#[cfg(all(test, unix))]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::model::key::Key;

    #[test]
    fn an_alert_is_a_program_a_url_or_a_private_file_with_one() {
        let dir = tempfile::tempdir().unwrap();
        let url = "https://ntfy.sh/secret";
        for (name, mode) in [("run.sh", 0o700), ("url", 0o600), ("open", 0o644)] {
            let path = dir.path().join(name);
            fs::write(&path, url).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        }
        let way = parse_alert;
        let file = |name: &str| dir.path().join(name).display().to_string();
        let posts = way(url);
        assert!(matches!(posts, Ok(AlertReceiver::Webhook(_))));
        assert_eq!(way(&file("url")), posts);
        assert_eq!(way(&file("run.sh")), Ok(AlertReceiver::Program(file("run.sh"))));
        for (name, why) in [("open", "others may read it"), ("none", "no such file")] {
            let wrong = way(&file(name)).unwrap_err();
            assert!(wrong.contains(why) && !wrong.contains("secret"), "{wrong}");
        }
    }

    #[test]
    fn an_invalid_alert_is_not_repeated() {
        for value in
            ["h/t0ken", "htps://h/t0ken", "https://h/t0ken x", "https://telegram.example/t0ken"]
        {
            let args = cli::parse(&PROGRAM, vec!["--alert".into(), value.into()]).unwrap();
            let error = read_alert(&args).unwrap_err();
            assert!(error.starts_with("--alert: ") && !error.contains("t0ken"), "{error}");
        }
    }

    #[test]
    fn a_joined_manager_is_listed_only_once() {
        let dir = tempfile::tempdir().unwrap();
        let key_file = dir.path().join("manager.key");
        fs::write(&key_file, Key::new("attic".parse().unwrap(), [7; 32]).line()).unwrap();
        fs::set_permissions(&key_file, fs::Permissions::from_mode(0o600)).unwrap();
        let manager: HostPort = "10.0.0.7:65434".parse().unwrap();
        let args =
            cli::parse(&PROGRAM, vec!["--manager".into(), manager.to_string().into()]).unwrap();
        let joined = Joined { manager: manager.clone(), key_file };
        assert_eq!(AgentOptions::read(&args, Some(joined)).unwrap().managers, [manager]);
    }
}
