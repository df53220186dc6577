//! `tcpmon-agent check`: a single probe, for monitoring systems that run Nagios-style plugins.
//!
//! This is a drop-in replacement for `check_tcp` from monitoring-plugins and for the plugins that
//! are symlinks to it, with the same options, performance data and exit codes. It needs no running
//! agent, configuration or data directory.

mod arguments;
mod extra_opts;
mod getopt;
mod probe;

use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use crate::base::text;
use crate::model::{FailureKind, Wall};
use crate::sys::cli;
use crate::sys::clock;
pub use arguments::PROGRAM;
use arguments::{Check, Invocation, PluginState};
use probe::{CheckResult, check_expiry, run_probe};

/// Returns the plugin's name if the program was invoked as `check_NAME`, for example through a
/// symlink. For `check_imap`, the name is `imap`.
pub fn plugin() -> Option<String> {
    let program = env::args_os().next()?;
    Some(Path::new(&program).file_stem()?.to_str()?.strip_prefix("check_")?.to_string())
}

/// Runs a plugin. `args` excludes the program and subcommand names.
pub fn main(plugin: &str, args: Vec<OsString>) -> ExitCode {
    let (text, state) = match arguments::read(plugin, args) {
        Ok(Invocation::Check(check)) => report(&check, &run_probe(&check), clock::wall()),
        // Exit with the UNKNOWN status after printing help, so that mistyping -H as -h does not
        // look like a passing check.
        Ok(Invocation::Print(text)) => (text, PluginState::Unknown),
        Err(error) => {
            // Print the error to stdout, because that is what monitoring systems display.
            let name = PROGRAM.name;
            (format!("{name}: {}\nsee {name} --help\n", text::escape(&error)), PluginState::Unknown)
        }
    };
    cli::print(&text);
    ExitCode::from(state as u8)
}

/// Returns the plugin's output (a status line followed by any verbose trace) and its state.
fn report(check: &Check, result: &CheckResult, now: Wall) -> (String, PluginState) {
    let elapsed_s = result.took.as_secs_f64();
    let latency_state = if check.critical.is_some_and(|limit| result.took > limit) {
        PluginState::Critical
    } else if check.warning.is_some_and(|limit| result.took > limit) {
        PluginState::Warning
    } else {
        PluginState::Ok
    };

    let (state, message) = match &result.failure {
        Some(failure) => {
            let state = match failure.why {
                FailureKind::Unsupported | FailureKind::Local => PluginState::Unknown,
                FailureKind::Refused => check.refused,
                FailureKind::Mismatch if latency_state != PluginState::Critical => check.mismatch,
                _ => PluginState::Critical,
            };
            (state, failure.text.clone())
        }
        None => {
            let (cert_state, cert_text) = check_expiry(check, result.tls.as_ref(), now);
            let slow = result.slow.map(|addr| format!(", {} did not answer quickly", addr.ip()));
            let slow = slow.unwrap_or_default();
            let endpoint = if check.host.starts_with('/') {
                format!("socket {}", check.host)
            } else {
                format!("{} port {}", check.host, check.port)
            };
            let state = if cert_state == PluginState::Ok { latency_state } else { cert_state };
            (state, format!("{elapsed_s:.3} second response time on {endpoint}{slow}{cert_text}"))
        }
    };

    // Replace `|`, which monitoring systems would take as the start of the performance data.
    let message = text::escape(&message).replace('|', "/");
    // Omit the performance data if there was no response. Otherwise, graphs would show the failure
    // as a fast response.
    let has_response =
        result.failure.as_ref().is_none_or(|failure| failure.why == FailureKind::Mismatch);
    let data = if has_response { performance_data(check, elapsed_s) } else { String::new() };
    (format!("{} {state} - {message}{data}\n{}", check.service, result.steps), state)
}

/// Formats the response time as `|time=VALUE;WARNING;CRITICAL;MIN;MAX`.
fn performance_data(check: &Check, elapsed_s: f64) -> String {
    let [warning, critical] = [check.warning, check.critical].map(|limit: Option<Duration>| {
        limit.map_or_default(|limit| format!("{:.6}", limit.as_secs_f64()))
    });
    let timeout_s = check.timeout.as_secs_f64();
    format!("|time={elapsed_s:.6}s;{warning};{critical};0.000000;{timeout_s:.6}")
}

#[cfg(test)]
mod tests;
