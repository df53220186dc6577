//! The agent's control socket, over which `--status` queries a running agent. See
//! [`control_socket`].

use std::path::Path;
use std::sync::Arc;

use super::{Agent, handover, joined, lock};
use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::json::document;
use crate::base::text;
use crate::base::units::{format_latency, format_size, pluralize};
use crate::model::Id;
use crate::net::control_socket;
use crate::sys::files;
use crate::sys::service;

/// The request for full statistics as JSON.
const JSON: &str = "status --json";
/// The requests for the agent's [`Readiness`], without and with the need for an HTTP server.
const READINESS: &str = "readiness";
const HTTP_READINESS: &str = "readiness with http";
/// The request for the ID of the manager that owns the configuration.
const OWNER: &str = "owner";

/// How far a service has got towards what `up` wants of it. It is sent as its number.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Readiness {
    /// The agent isn't running, or has started before it got its key or its HTTP server.
    NeedsRestart = 0,
    Disconnected = 1,
    Connected = 2,
}

/// Starts serving the control socket in `dir` in the background.
pub fn listen(agent: &Arc<Agent>, dir: &Path) -> Result<()> {
    let agent = Arc::clone(agent);
    let own_dir = dir.to_path_buf();
    control_socket::serve(dir, 1, move |request| match request {
        READINESS | HTTP_READINESS => {
            Ok((readiness(&agent, &own_dir, request == HTTP_READINESS) as u8).to_string())
        }
        OWNER => Ok(handover::owner(&agent).map_or_default(|id| id.to_string())),
        JSON => Ok(json_line(&agent)),
        _ => Ok(status_text(&agent)),
    })
}

/// Queries the status of the agent that uses `dir`, as human-readable text or one line of JSON.
pub fn query_status(dir: &Path, as_json: bool) -> Result<String> {
    let request = if as_json { JSON } else { "status" };
    let status = control_socket::CONTROL_REQUEST
        .run(dir, request.as_bytes())?
        .ok_or_else(|| not_running(dir))?;
    // Escape control characters in the response. It is untrusted, because anyone who can write to
    // `dir` could have replaced the socket.
    Ok(text::escape_lines(&String::from_utf8_lossy(&status)))
}

pub(super) fn query_readiness(dir: &Path, needs_http: bool) -> Readiness {
    let request = if needs_http { HTTP_READINESS } else { READINESS };
    match control_socket::CONTROL_REQUEST.run(dir, request.as_bytes()).ok().flatten().as_deref() {
        Some(b"1") => Readiness::Disconnected,
        Some(b"2") => Readiness::Connected,
        _ => Readiness::NeedsRestart,
    }
}

pub(super) fn query_owner(dir: &Path) -> Option<Id> {
    let response = control_socket::CONTROL_REQUEST.run(dir, OWNER.as_bytes()).ok()??;
    String::from_utf8_lossy(&response).parse().ok()
}

fn readiness(agent: &Agent, dir: &Path, needs_http: bool) -> Readiness {
    let saved_key = joined::saved_key(dir).filter(|_| joined::has_address(dir));
    let lacks_key = saved_key
        .is_some_and(|saved| agent.keys.iter().flatten().all(|key| key.id() != saved.id()));
    if lacks_key || (needs_http && agent.http_address.get().is_none()) {
        Readiness::NeedsRestart
    } else if handover::is_undecided(agent, dir) {
        Readiness::Disconnected
    } else if lock(&agent.managers).links().any(|(_, is_connected)| is_connected) {
        Readiness::Connected
    } else {
        Readiness::Disconnected
    }
}

/// Returns the error for when no agent is running, with a hint on how to start or reach one.
pub fn not_running(dir: &Path) -> Error {
    let is_service = files::service_dir("agent").is_some_and(|service| service == dir);
    let start = if is_service {
        service::start_command("agent")
    } else {
        hint::command("tcpmon-agent", &[])
    };
    let sudo =
        files::is_service_dir_inaccessible("agent").then(|| files::command_line_with("sudo"));
    let sudo_hint = sudo.map_or_default(|command| format!("; for the service: {command}"));
    let dir = files::display_path(dir);
    Error::new(format!("no agent is running on {dir}: start one with {start}{sudo_hint}"))
}

/// Formats the output of `--status`: the connections to managers, probe statistics and the state of
/// the spool.
fn status_text(agent: &Agent) -> String {
    let load = agent.prober.load();
    let spool = &agent.recorder.spool;
    let mut out = format!("agent {} probes {}\n", agent.name, pluralize(load.rows, "target"));
    for (manager, is_connected) in lock(&agent.managers).links() {
        let state = if is_connected { "connected" } else { "no contact" };
        out += &format!("manager {manager}: {state}\n");
    }
    let probes = usize::try_from(load.late.count()).unwrap_or(usize::MAX);
    out += &format!("{} since startup, {} skipped", pluralize(probes, "probe"), load.skipped);
    if let Some(us) = load.late.quantile(0.99) {
        out += &format!("; 99% of them started at most {} late", format_latency(us));
    }
    let size = format_size(spool.bytes());
    let dropped = spool.dropped();
    out += &format!("\nresults on disk: {size}; dropped: {dropped}\n");
    out + &spool.disk_error().map_or_default(|error| error + "\n")
}

/// Formats the output of `--status --json` as one line.
fn json_line(agent: &Agent) -> String {
    let load = agent.prober.load();
    let spool = &agent.recorder.spool;
    document(|o| {
        o.field("name", &agent.name)
            .field("id", &agent.identity.id)
            .u64("rows", load.rows as u64)
            .u64("workers", load.workers as u64)
            .u64("busy", load.busy as u64)
            .u64("probes", load.late.count())
            .u64("skipped", load.skipped)
            .object("late_us", |o| {
                let quantiles = [("p50", 0.5), ("p99", 0.99), ("p999", 0.999), ("max", 1.0)];
                for (key, quantile) in quantiles {
                    o.field(key, &load.late.quantile(quantile));
                }
            })
            .field("late_counts", &load.late.counts().collect::<Vec<_>>())
            .u64("spool_bytes", spool.bytes())
            .u64("dropped", spool.dropped())
            .objects("managers", lock(&agent.managers).links(), |o, (name, is_connected)| {
                o.field("name", name).field("connected", &is_connected);
            })
            .field("trouble", &spool.disk_error());
    })
}
