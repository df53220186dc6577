//! Controls the installed service of a program, through systemd or OpenRC.
//!
//! This is the only module that knows the commands and files of those service managers.

mod variables;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::base::error::{Context, Error, Result};
use crate::base::hint;
use crate::sys::{child_process, clock, files};

/// How long to wait for a service to respond, or for an agent to connect.
pub const WAIT_MAX: Duration = Duration::from_secs(30);
/// How long the error of a service that has failed may take to reach its log.
const LOG_DELAY_MAX: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum size of a service's file of options, and of its init script.
const FILE_BYTES_MAX: usize = 1 << 20;
/// The number of lines of the log that an error quotes.
const QUOTED_LINES: &str = "5";
/// The directories whose subdirectory `systemd/system` may hold a unit.
const UNIT_PREFIXES: [&str; 4] = ["/etc", "/usr/local/lib", "/usr/lib", "/lib"];

#[derive(Clone, Copy, PartialEq)]
enum Init {
    Systemd,
    OpenRc,
}

/// An installed service, with the options that it had when it was found.
pub struct Service {
    init: Init,
    pub name: &'static str,
    /// The variable that holds the options, such as `TCPMON_AGENT_ARGS`.
    pub variable: String,
    /// The file that sets [`Service::variable`].
    pub options_file: PathBuf,
    /// The content of that file, or `None` if it doesn't exist.
    settings: Option<String>,
    /// The text of the unit with its drop-ins, or of the init script.
    definition: String,
}

impl Service {
    /// Finds the service `name`.
    ///
    /// # Errors
    ///
    /// Fails if there is no such service, or if this process is not root. The error says what to
    /// do, which may be to run `foreground_command` instead.
    pub fn find(name: &'static str, foreground_command: &str) -> Result<Service> {
        let script = format!("/etc/init.d/{name}");
        let has_unit = |prefix| exists(&format!("{prefix}/systemd/system/{name}.service"));
        let (init, options_dir, remedy) = if exists("/run/systemd/system") {
            let remedy = "the service is not installed: run sudo make install, or install.sh \
                          from an archive";
            let is_installed = UNIT_PREFIXES.into_iter().any(has_unit);
            (Init::Systemd, "/etc/default", (!is_installed).then(|| remedy.to_string()))
        } else if exists("/run/openrc") {
            let examples = examples_dir();
            let remedy = format!(
                "the service is not installed: run sudo install -m 755 {examples}/openrc {script}"
            );
            (Init::OpenRc, "/etc/conf.d", (!exists(&script)).then_some(remedy))
        } else {
            let examples = examples_dir();
            let remedy = format!(
                "neither systemd nor OpenRC is running: to start at boot, follow launchd.plist \
                 (macOS), rc.d (FreeBSD) or procd (OpenWrt) in {examples}"
            );
            (Init::Systemd, "", Some(remedy))
        };
        if let Some(remedy) = remedy {
            return Err(format!("{remedy}\nto run it in a terminal: {foreground_command}").into());
        }
        if !files::is_root() {
            return Err(format!("this needs root: {}", files::command_line_with("sudo")).into());
        }

        let options_file = Path::new(options_dir).join(name);
        let definition = match init {
            Init::Systemd => child_process::output("systemctl", &["cat", name]),
            Init::OpenRc => read_text(script.as_ref())?,
        };
        Ok(Service {
            init,
            name,
            variable: name.to_ascii_uppercase().replace('-', "_") + "_ARGS",
            settings: read_text(&options_file)?,
            options_file,
            definition: definition.unwrap_or_default(),
        })
    }

    /// Returns the value that the file of options gives to a variable.
    pub fn value_of(&self, variable: &str) -> Option<String> {
        variables::find(self.settings.as_ref()?, variable, self.init).map(|found| found.value)
    }

    /// Returns the options that the user has set. A unit that only repeats `defaults` sets none.
    pub fn own_options(&self, defaults: &str) -> Option<String> {
        self.value_of(&self.variable).or_else(|| {
            let options = variables::find_in_unit(&self.definition, &self.variable)?;
            (options != defaults).then(|| options.to_string())
        })
    }

    /// Returns the value of an option that is part of the service's definition, such as `--config`.
    pub fn fixed_option(&self, name: &str) -> Option<&str> {
        let is_setting = |line: &&str| !line.starts_with('#') && line.contains(name);
        option_value(self.definition.lines().rfind(is_setting)?, name)
    }

    pub fn is_active(&self) -> bool {
        self.control(if self.init == Init::Systemd { "is-active" } else { "status" }).is_ok()
    }

    /// Makes systemd read the service's unit again if that has changed, and returns whether it has.
    pub fn load_changed_unit(&self) -> Result<bool> {
        if self.init != Init::Systemd {
            return Ok(false);
        }
        let args = ["show", "--property=NeedDaemonReload", self.name];
        let property = child_process::output("systemctl", &args).unwrap_or_default();
        let has_changed = property.trim_end().ends_with("yes");
        if has_changed {
            run("systemctl", &["daemon-reload"])?;
        }
        Ok(has_changed)
    }

    /// Makes the service start at boot.
    pub fn enable(&self) -> Result<()> {
        match self.init {
            Init::Systemd => self.control("is-enabled").or_else(|_| self.control("enable")),
            Init::OpenRc => run("rc-update", &["-q", "add", self.name, "default"]),
        }
    }

    /// Starts or restarts the service, and waits until `is_ready` returns true.
    ///
    /// # Errors
    ///
    /// The error quotes the service's log.
    pub fn restart(&self, is_ready: &dyn Fn() -> bool) -> Result<()> {
        let before = self.log_position();
        let restarted = self.control("restart");
        // The command may return before the service fails. The service is then started again every
        // second, so its error also appears after this point, unlike those of its former options.
        let (start, limit) = if restarted.is_ok() {
            (self.log_position(), WAIT_MAX)
        } else {
            (before, LOG_DELAY_MAX)
        };
        let prefix = self.name;
        let has_failed = || self.log_since(start).lines().any(|line| line.starts_with(prefix));
        if wait_until(limit, &|| is_ready() || has_failed()) && is_ready() {
            return Ok(());
        }

        let mut message = format!("{prefix} did not start:");
        let log = match restarted {
            Err(error) if !has_failed() => format!("{}{error}", self.log_since(start)),
            _ => self.log_since(start),
        };
        for line in log.lines() {
            if !message.contains(line) {
                message = format!("{message}\n  {line}");
            }
        }
        Err(Error::new(message))
    }

    /// Like [`Service::restart`], but first saves `options`, which must start with any that the file
    /// has now. If the service then fails to start, it gets its previous options back.
    pub fn restart_with(&self, options: &str, is_ready: &dyn Fn() -> bool) -> Result<()> {
        let file = &self.options_file;
        let settings = self.settings.as_deref().unwrap_or_default();
        let extended = variables::extend(settings, &self.variable, options, self.init);
        files::ensure_dir(file.parent().unwrap_or(file))?;
        files::replace(file, extended.as_bytes())?;
        let Err(error) = self.restart(is_ready) else { return Ok(()) };

        match &self.settings {
            Some(previous) => files::replace(file, previous.as_bytes())?,
            None => files::remove(file)?,
        }
        // The first failure is the one to report.
        let _ = self.control("restart");
        Err(format!("{error}\nit has its previous options again").into())
    }

    /// Returns the command that shows the service's log.
    pub fn log_command(&self) -> String {
        match self.init {
            Init::Systemd => format!("sudo journalctl -u {}", self.name),
            Init::OpenRc => format!("sudo tail {}", self.log_file()),
        }
    }

    /// Returns the command that stops the service.
    pub fn stop_command(&self) -> String {
        match self.init {
            Init::Systemd => format!("sudo systemctl stop {}", self.name),
            Init::OpenRc => format!("sudo rc-service {} stop", self.name),
        }
    }

    fn control(&self, verb: &str) -> Result<()> {
        match self.init {
            Init::Systemd => run("systemctl", &[verb, self.name]),
            Init::OpenRc => run("rc-service", &[self.name, verb]),
        }
    }

    fn log_file(&self) -> String {
        format!("/var/log/{}.log", self.name)
    }

    /// Returns the end of the log: a time in milliseconds for the journal, or the size of the file.
    fn log_position(&self) -> u64 {
        match self.init {
            Init::Systemd => clock::wall().0,
            Init::OpenRc => files::stamp(self.log_file().as_ref()).map_or(0, |stamp| stamp.bytes),
        }
    }

    /// Returns the last few lines that were logged after `position`.
    fn log_since(&self, position: u64) -> String {
        let log = match self.init {
            Init::Systemd => {
                let since = format!("--since=@{position}ms");
                let args = ["-q", "-o", "cat", "-n", QUOTED_LINES, "-t", self.name, &since];
                child_process::output("journalctl", &args)
            }
            Init::OpenRc => {
                let script = format!("tail -c +{} \"$0\" | tail -n {QUOTED_LINES}", position + 1);
                child_process::output("sh", &["-c", &script, &self.log_file()])
            }
        };
        log.unwrap_or_default()
    }
}

/// Returns the shell command that starts the service, now and at boot.
pub fn start_command(program: &str) -> String {
    hint::command(&format!("tcpmon-{program} up"), &[])
}

/// Polls `condition` for at most `limit`, and returns whether it became true.
pub fn wait_until(limit: Duration, condition: &dyn Fn() -> bool) -> bool {
    let deadline = clock::mono().after(limit);
    while !condition() {
        if clock::mono() >= deadline {
            return false;
        }
        clock::sleep(POLL_INTERVAL);
    }
    true
}

/// Returns the value of the option `name` in a command line, without any quotes around it.
pub fn option_value<'a>(options: &'a str, name: &str) -> Option<&'a str> {
    let mut words = options.split_ascii_whitespace().map(variables::unquote);
    while let Some(word) = words.next() {
        match word.strip_prefix(name) {
            Some("") => return words.next(),
            Some(rest) if rest.starts_with('=') => return Some(variables::unquote(&rest[1..])),
            _ => {}
        }
    }
    None
}

/// Runs a command of the service manager. The error includes what the command printed on stderr.
fn run(program: &str, args: &[&str]) -> Result<()> {
    let describe = || format!("{program} {}", args.join(" "));
    let output =
        Command::new(program).args(args).stdin(Stdio::null()).output().context(describe)?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{}: {}", describe(), String::from_utf8_lossy(&output.stderr).trim()).into())
}

fn exists(path: &str) -> bool {
    files::exists(path.as_ref())
}

/// Returns `None` if the file doesn't exist.
fn read_text(path: &Path) -> Result<Option<String>> {
    if !files::exists(path) {
        return Ok(None);
    }
    let text = String::from_utf8(files::read_bounded(path, FILE_BYTES_MAX)?);
    text.map(Some).map_err(|_| format!("read {}: not UTF-8 text", path.display()).into())
}

/// Returns the directory of the installed examples, or else their place in the source tree.
fn examples_dir() -> String {
    let program = std::env::current_exe().unwrap_or_default();
    let prefix = program.ancestors().nth(2).unwrap_or(&program).display();
    let dir = format!("{prefix}/share/doc/tcpmon/examples");
    if exists(&dir) { dir } else { "docs/packaging".to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_is_found_in_every_spelling() {
        for (options, expected) in [
            ("--listen a --http b", Some("b")),
            ("--http=b", Some("b")),
            ("--http \"b\"\t--http-public", Some("b")),
            ("'--http=b'", Some("b")),
            ("--http-public --http-token-file t", None),
            ("", None),
        ] {
            assert_eq!(option_value(options, "--http"), expected, "{options}");
        }
    }

    #[test]
    fn options_are_the_users_own_if_the_file_or_a_drop_in_sets_them() {
        let unit = include_str!("../../../docs/packaging/tcpmon-manager.service");
        let defaults = "--listen 0.0.0.0:65434 --http 127.0.0.1:65430";
        let drop_in = "Environment=\"TCPMON_MANAGER_ARGS=--take-over\"\n";
        for (settings, drop_in, expected) in [
            ("", "", Some("")),
            ("", &format!("Environment=\"TCPMON_MANAGER_ARGS={defaults}\"\n"), None),
            ("PHONE=x\n", drop_in, Some("--take-over")),
            ("TCPMON_MANAGER_ARGS=\n", drop_in, Some("")),
        ] {
            let service = Service {
                init: Init::Systemd,
                name: "tcpmon-manager",
                variable: "TCPMON_MANAGER_ARGS".into(),
                options_file: PathBuf::new(),
                settings: Some(settings.into()),
                definition: format!("{unit}{drop_in}"),
            };
            assert_eq!(service.own_options(defaults).as_deref(), expected);
            assert_eq!(service.fixed_option("--config"), Some("@SYSCONFDIR@/tcpmon/fleet.json"));
        }
    }
}
