//! Security tests with the real programs: access rights, tamper detection, key file validation and
//! escaping of untrusted text. The test itself plays any peer that has to misbehave.

mod dial_in;
#[cfg(unix)]
mod files;
mod hostile;
mod huge;
mod keys;
#[cfg(unix)]
mod owner;
mod pages;
mod places;
mod revoked;
mod rights;
#[cfg(unix)]
mod secrets;
mod strangers;
mod tamper;

use std::net::SocketAddr;

use super::support::{Running, Site};

/// An agent for the fleet file that the manager dials, with this key file if any.
fn dialled(name: &str, addr: SocketAddr, key_file: Option<&str>) -> String {
    agent(name, &format!(r#""address":"{addr}""#), key_file)
}

/// An agent for the fleet file that dials in, with this key file if any.
fn dials_in(name: &str, key_file: Option<&str>) -> String {
    agent(name, r#""dials_in":true"#, key_file)
}

fn agent(name: &str, reach: &str, key_file: Option<&str>) -> String {
    let key_file = key_file.map(|file| format!(r#","key_file":"{file}""#));
    let key_file = key_file.unwrap_or_default();
    format!(r#"{{"name":"{name}",{reach}{key_file}}}"#)
}

const LISTEN: [&str; 2] = ["--listen", "127.0.0.1:0"];
const INTERVAL: &str = r#""interval":"200ms""#;

/// How often this text is in what a program has logged so far.
fn times(program: &mut Running, text: &str) -> usize {
    program.stderr.seen().matches(text).count()
}

/// The most memory that a process has used, or 0 where the system does not say.
fn peak_kib(pid: u32) -> u64 {
    memory_kib(pid, "VmHWM:")
}

fn memory_kib(pid: u32, what: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"));
    let status = status.unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(what));
    line.map_or(0, |line| line.trim().trim_end_matches(" kB").parse().unwrap())
}

/// Lets the agent `guest` dial in and leave again. It belongs to the fleet, so it must get in
/// whatever others did before.
fn welcome_a_guest(site: &Site, manager: &mut Running, at: SocketAddr) {
    let at = at.to_string();
    let mut guest = site.agent_with("guest", &["--key-file", "guest.key", "--manager", &at]);
    manager.stderr.connection_of("guest");
    guest.kill();
    manager.stderr.line("no contact with agent guest");
}
