//! `tcpmon-agent check`: a single probe, for monitoring systems that run plugins. It takes the place
//! of `check_tcp` from monitoring-plugins, with its options, performance data and exit codes, and of
//! the plugins that are links to that. It needs no running agent, no configuration and no data
//! directory.

mod arguments;
mod ask;
mod extra;
mod getopt;

use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use crate::cli;
use crate::clock;
use crate::model::{Wall, Why};
use crate::text;
pub use arguments::PROGRAM;
use arguments::{Check, Invocation, PluginState};
use ask::{Probed, ask, validity};

/// The plugin that the program is called as: `imap` if by a link named `check_imap`.
pub fn plugin() -> Option<String> {
    let program = env::args_os().next()?;
    Some(Path::new(&program).file_stem()?.to_str()?.strip_prefix("check_")?.to_string())
}

/// Runs this plugin with the arguments that follow its name.
pub fn main(plugin: &str, args: Vec<OsString>) -> ExitCode {
    let (text, state) = match arguments::read(plugin, args) {
        Ok(Invocation::Check(check)) => report(&check, &ask(&check), clock::wall()),
        // An -h in place of -H must never pass for ok.
        Ok(Invocation::Print(text)) => (text, PluginState::Unknown),
        Err(mistake) => {
            // Monitoring systems show what is on stdout.
            let (name, mistake) = (PROGRAM.name, text::escape(&mistake));
            (format!("{name}: {mistake}\nsee {name} --help\n"), PluginState::Unknown)
        }
    };
    cli::print(&text);
    ExitCode::from(state as u8)
}

/// The line to print, with the steps below it, and the state that it tells.
fn report(check: &Check, seen: &Probed, now: Wall) -> (String, PluginState) {
    let took_s = seen.took.as_secs_f64();
    let over = |limit: Option<Duration>| limit.is_some_and(|limit| seen.took > limit);
    let by_time = match (over(check.critical), over(check.warning)) {
        (true, _) => PluginState::Critical,
        (false, true) => PluginState::Warning,
        (false, false) => PluginState::Ok,
    };
    let (state, is_timed, said) = match &seen.failure {
        Some(failure) => {
            let state = match failure.why {
                Why::Unsupported | Why::Local => PluginState::Unknown,
                Why::Refused => check.refused,
                Why::Mismatch if by_time != PluginState::Critical => check.mismatch,
                _ => PluginState::Critical,
            };
            (state, failure.why == Why::Mismatch, failure.text.clone())
        }
        None => {
            let (state, ends) = validity(check, seen.tls.as_ref(), now);
            let slow = seen.slow.map(|addr| format!(", {} did not answer quickly", addr.ip()));
            let place = if check.host.starts_with('/') {
                format!("socket {}", check.host)
            } else {
                format!("{} port {}", check.host, check.port)
            };
            let slow = slow.unwrap_or_default();
            let said = format!("{took_s:.3} second response time on {place}{slow}{ends}");
            (if state == PluginState::Ok { by_time } else { state }, true, said)
        }
    };
    // A bar in what the peer says would end the text.
    let said = text::escape(&said).replace('|', "/");
    let times = if is_timed { performance(check, took_s) } else { String::new() };
    (format!("{} {state} - {said}{times}\n{}", check.service, seen.steps), state)
}

/// Without a connection there is none: a time would make graphs show a fast answer.
fn performance(check: &Check, took_s: f64) -> String {
    let limit = |limit: Option<Duration>| {
        limit.map_or(String::new(), |limit| format!("{:.6}", limit.as_secs_f64()))
    };
    let (warning, critical) = (limit(check.warning), limit(check.critical));
    let timeout_s = check.timeout.as_secs_f64();
    format!("|time={took_s:.6}s;{warning};{critical};0.000000;{timeout_s:.6}")
}

#[cfg(test)]
mod tests;
