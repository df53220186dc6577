//! The client side of the running manager's control socket.
//!
//! A request is a list of words, and the response is text to print. The server side is in the
//! `control_server` module.

use std::io::{self, Write};
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use crate::base::error::{Error, ErrorKind, Result};
use crate::base::json::Field;
use crate::base::{hint, text};
use crate::manager::fleet_file::absolute_path;
use crate::model::maintenance::AGENT;
use crate::net::control_socket;
use crate::sys::files::{self, Account, Owner};
use crate::sys::threads::{self, STACK_BYTES};
use crate::sys::{clock, service};

/// The default fleet file, relative to the current directory.
pub const FLEET_FILE: &str = "fleet.json";
/// The fleet file of a manager that is installed as a service.
pub const SERVICE_FLEET_FILE: &str = "/etc/tcpmon/fleet.json";

const SERVE: &str = "tcpmon-manager serve";

/// How often a command that waits for a slow request checks that the manager still responds.
const LIVENESS_INTERVAL: Duration = Duration::from_secs(5);
/// How long the manager may fail those checks before the command gives up.
const UNRESPONSIVE_MAX: Duration = Duration::from_secs(35);

/// Request to apply the fleet file now. It fails with the file's problems, one per line.
pub const LOAD: &str = "load";
/// Request for one frame of the live view.
pub const FRAME: &str = "frame";
/// Request for the fleet file's path and the numbers of agents and targets by state.
pub const SUMMARY: &str = "summary";
/// Request to check whether a free agent is listening at an address. An agent is free if no other
/// manager has assigned targets to it. The response is the menu command that adds the agent, or is
/// empty if there is no such agent.
pub const FREE_AGENT: &str = "free agent";
/// Request to check which of the given patterns have recorded data. The response lists each pattern
/// that matches either a removed target or a group that has ever contained a target.
pub const HAS_DATA: &str = "has data";
/// Request to permanently hide the recorded data of targets, groups, agents and receivers that have
/// been removed from the fleet.
pub const FORGET: &str = "forget data";
/// Request for the names of the targets that don't seem to have ever been up, one per line.
pub const NEVER_UP: &str = "never up";
/// Request for the names of the targets without history from before a time, which follows in milliseconds.
pub(super) const NEW_SINCE: &str = "new since";
/// Request for the URLs of the named heartbeats, one per line.
pub const HEARTBEAT_URLS: &str = "heartbeat urls";
/// Request for the address on which the manager accepts agents. The response is empty if it has none.
pub(super) const LISTEN_ADDRESS: &str = "listen address";
/// Request to create an invitation for an agent.
pub const INVITE: &str = "invite";
/// Request to revoke an agent's keys and disconnect it.
pub const REVOKE: &str = "revoke";
/// Request for the path of the manager's `--http-token-file`. The response is empty if it has none.
pub const TOKEN_FILE: &str = "token file";

/// Sends a request to the manager that uses the directory `data`, and returns its response, or
/// `None` if no manager is running.
///
/// The socket may belong to another user, so the response is sanitised for the terminal. Escape
/// sequences are allowed only in a frame of the live view, and only those needed for drawing.
pub fn send_request(data: &Path, words: &[&str]) -> Result<Option<String>> {
    let request = words.iter().map(|word| word.to_string()).collect::<Vec<String>>().json();
    // Testing a receiver, loading a fleet and reading the history of a site can all be slow.
    let is_slow = matches!(words.first(), Some(&("alert" | LOAD)))
        || words.iter().any(|word| word.starts_with(AGENT));
    let response = if is_slow {
        send_slow_request(data, request)?
    } else {
        control_socket::CONTROL_REQUEST.run(data, request.as_bytes())?
    };
    let Some(response) = response else { return Ok(None) };

    let is_frame = words.first() == Some(&FRAME);
    let sanitize = if is_frame { text::sanitize_frame } else { text::escape_lines };
    Ok(Some(sanitize(&String::from_utf8_lossy(&response))))
}

/// Waits for the response to a request for as long as the manager responds to others.
fn send_slow_request(data: &Path, request: String) -> Result<Option<Vec<u8>>> {
    let (sender, receiver) = mpsc::channel();
    let dir = data.to_path_buf();
    threads::start("request", STACK_BYTES, move || {
        let _ = sender.send(control_socket::SLOW_CONTROL_REQUEST.run(&dir, request.as_bytes()));
    })?;
    let manager = format!("the manager on {}", files::display_path(data));
    let mut notice = Some(format!("waiting for {manager}"));
    let mut last_response = clock::mono();
    while clock::mono().since(last_response) < UNRESPONSIVE_MAX {
        if let Ok(response) = receiver.recv_timeout(LIVENESS_INTERVAL) {
            return response;
        }
        if let Some(notice) = notice.take() {
            let _ = writeln!(io::stderr(), "{notice}");
        }
        if send_request(data, &[TOKEN_FILE]).is_ok() {
            last_response = clock::mono();
        }
    }
    let message = format!("{manager} doesn't respond: resume it if it is suspended, or restart it");
    Err(Error::with_kind(ErrorKind::Unresponsive, message))
}

/// Like [`send_request`], but fails if no manager is running.
pub fn send_request_or_fail(data: &Path, words: &[&str]) -> Result<String> {
    send_request(data, words)?.ok_or_else(|| not_running(data))
}

/// Returns a "no manager is running" error, with a hint on how to start or reach one.
pub fn not_running(data: &Path) -> Error {
    let controls_service =
        files::is_writable(SERVICE_FLEET_FILE.as_ref()) && !hint::needs_data_option(SERVE);
    let path = if controls_service { SERVICE_FLEET_FILE } else { FLEET_FILE };
    let log_hint = "; if it stops again, see its log (with systemd: journalctl -u tcpmon-manager)";
    let service_hint = if controls_service { log_hint.into() } else { service_hint("") };
    let data = files::display_path(data);
    let command = start_command(path.as_ref());
    let remedy = match agent_status_command() {
        Some(status) => format!(
            ", but this host has an agent. To see its state: {status}\n\
             Use this command on the manager's host, or start a manager here: {command}"
        ),
        None => format!(": start one with {command}{service_hint}"),
    };
    Error::new(format!("no manager is running on {data}{remedy}"))
}

/// Returns the command that shows the state of this host's agent, if the default data directories
/// hold an agent's data and no manager's.
fn agent_status_command() -> Option<String> {
    let is_readable = |role| files::data_dir(role, None).is_ok_and(|dir| files::is_dir(&dir));
    let has_data = |role| is_readable(role) || files::is_service_dir_inaccessible(role);
    if hint::needs_data_option(SERVE) || has_data("manager") || !has_data("agent") {
        return None;
    }
    let sudo = if files::is_service_dir_inaccessible("agent") { "sudo " } else { "" };
    Some(format!("{sudo}{}", hint::agent("status")))
}

/// Returns the shell command that starts a manager with the given fleet file and the options in use.
pub fn start_command(path: &Path) -> String {
    match path.to_str() {
        Some(SERVICE_FLEET_FILE) if !hint::needs_data_option(SERVE) => {
            service::start_command("manager")
        }
        Some(FLEET_FILE) => hint::command(SERVE, &[]),
        _ => hint::command(SERVE, &["--config", &absolute_path(path).to_string_lossy()]),
    }
}

/// Returns the shell command that replaces the fleet file at `path` with its `copy`.
pub(super) fn restore_command(copy: &Path, path: &Path) -> String {
    let sudo = if absolute_path(path) == Path::new(SERVICE_FLEET_FILE) { "sudo " } else { "" };
    format!("{sudo}cp {} {}", shell_word(copy), shell_word(path))
}

/// Returns the line that says how to undo an edit of the fleet file at `path` with its `copy`.
pub(super) fn describe_undo(copy: &Path, path: &Path) -> String {
    let place = if hint::IS_IN_MENU.get() { " in a shell" } else { "" };
    format!("to undo this before the next edit, run{place}: {}\n", restore_command(copy, path))
}

/// Like [`restore_command`], for a fleet file that is missing. `cp` would make the new file as
/// private as the copy, and so lock out a manager that runs as another user.
pub(super) fn recreate_command(copy: &Path, path: &Path) -> String {
    let is_service = path == Path::new(SERVICE_FLEET_FILE);
    let manager =
        Account::owning(copy).filter(|_| is_service || Owner::controlling(copy).is_some());
    let Some(manager) = manager else {
        let sudo = if is_service { "sudo " } else { "" };
        return format!("{sudo}cp -p {} {}", shell_word(copy), shell_word(path));
    };
    format!("sudo install -m 640 -g {} {} {}", manager.gid, shell_word(copy), shell_word(path))
}

fn shell_word(path: &Path) -> String {
    hint::quote(&absolute_path(path).to_string_lossy())
}

/// Returns a hint that shows how to run the current command against the installed manager service,
/// with `extra_args` appended. The hint is empty if no service is installed.
pub fn service_hint(extra_args: &str) -> String {
    if files::exists(SERVICE_FLEET_FILE.as_ref()) || files::is_service_dir_inaccessible("manager") {
        format!("; for the service: {}{extra_args}", files::command_line_with("sudo"))
    } else {
        String::new()
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_recreated_fleet_file_is_readable_by_the_service_and_exposes_no_secret() {
        let dir = tempfile::tempdir().unwrap();
        let copy = dir.path().join("fleet.copy");
        let gid = Account::owning(dir.path()).unwrap().gid;
        std::fs::write(&copy, "{}").unwrap();
        for (path, command) in [
            (SERVICE_FLEET_FILE, format!("sudo install -m 640 -g {gid}")),
            ("/home/me/fleet.json", "cp -p".to_string()),
        ] {
            let expected = format!("{command} {} {path}", copy.display());
            assert_eq!(recreate_command(&copy, path.as_ref()), expected);
        }
    }

    #[test]
    fn only_the_services_fleet_file_is_restored_with_sudo() {
        for (path, expected) in [
            (SERVICE_FLEET_FILE, "sudo cp /data/fleet.copy /etc/tcpmon/fleet.json"),
            ("/my site/fleet.json", "cp /data/fleet.copy '/my site/fleet.json'"),
        ] {
            assert_eq!(restore_command("/data/fleet.copy".as_ref(), path.as_ref()), expected);
        }
    }
}
