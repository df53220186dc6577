//! Starts the programs with the arguments and the environment of the shipped systemd units.
//!
//! Only names, paths and addresses are the test's own. The units' sandbox and limits don't apply.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Command;

use crate::support::{Running, Site, program};

const AGENT_UNIT: &str = include_str!("../../../docs/packaging/tcpmon-agent.service");
const MANAGER_UNIT: &str = include_str!("../../../docs/packaging/tcpmon-manager.service");

/// Starts agent `name` on `listen`. Returns it and its address.
pub fn start_agent(site: &Site, name: &str, listen: &str) -> (Running, SocketAddr) {
    let mut command = command_of(AGENT_UNIT, site);
    command.args(["--listen", listen, "--name", name, "--data"]).arg(site.path(name));
    let mut agent = Running::start(&mut command);
    let address = agent.listening();
    (agent, address)
}

/// Starts the manager. Returns it and its HTTP address.
pub fn start_manager(site: &Site) -> (Running, SocketAddr) {
    let mut command = command_of(MANAGER_UNIT, site);
    command.args(["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
    command.args(["--name", "main", "--data"]).arg(site.path("manager"));
    let mut manager = Running::start(&mut command);
    let line = manager.stdout.line("http on ");
    (manager, line.trim_start_matches("http on ").parse().unwrap())
}

/// Builds the command that a unit runs, with the site's files.
fn command_of(unit: &str, site: &Site) -> Command {
    let environment: BTreeMap<&str, &str> = values(unit, "Environment=")
        .map(|value| value.trim_matches('"').split_once('=').expect("NAME=VALUE"))
        .collect();
    let mut words = Vec::new();
    for word in values(unit, "ExecStart=").flat_map(str::split_whitespace) {
        match word.strip_prefix('$') {
            Some(name) => words.extend(environment.get(name).unwrap_or(&"").split_whitespace()),
            None => words.push(word),
        }
    }

    let mut command = program(words[0].trim_start_matches("@BINDIR@/"));
    command.env_remove("MALLOC_ARENA_MAX").envs(&environment);
    for word in &words[1..] {
        if let Some(file) = word.strip_prefix("@SYSCONFDIR@/tcpmon/") {
            command.arg(site.path(file));
        } else {
            command.arg(word);
        }
    }
    command
}

/// Returns the rest of each line that starts with `key`.
fn values<'a>(unit: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    unit.lines().filter_map(move |line| line.strip_prefix(key))
}
