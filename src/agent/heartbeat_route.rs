//! The `/beat/SECRET` route, at which monitored jobs check in. An agent serves the route on its own
//! `--http` address, and a manager serves it for its built-in agent.
//!
//! The secret is the only credential, so the route is exempt from the status page's access control.
//! The path suffixes are compatible with the Healthchecks service.

use std::sync::Arc;

use super::prober::Prober;
use crate::model::heartbeat::PATH_PREFIX;
use crate::net::http::reply::Reply;
use crate::net::http::request::{Method, Request};
use crate::probe::heartbeat::CheckIn;

/// A handle that lets an HTTP server pass check-ins from monitored jobs to an agent.
pub(crate) struct HeartbeatRoute(pub(super) Arc<Prober>);

impl HeartbeatRoute {
    /// Returns whether `request` belongs to this route.
    pub fn matches(request: &Request) -> bool {
        request.path.starts_with(PATH_PREFIX)
    }

    /// Passes a job's check-in to the agent, and returns the HTTP response once the heartbeat's
    /// state has been saved.
    pub fn answer(&self, request: &Request) -> Reply {
        if request.method == Method::Delete {
            return Reply::text(405, "only GET, HEAD and POST are allowed here")
                .with_header("Allow", "GET, HEAD, POST");
        }
        let rest = request.path.strip_prefix(PATH_PREFIX).unwrap_or_default();
        let (secret, suffix) = rest.split_once('/').unwrap_or((rest, ""));
        let call = parse_suffix(suffix);
        // Verify the secret even if the path's suffix is invalid, so that an unknown secret always
        // gets a 404. For an invalid suffix, pass `CheckIn::Start`, which changes no state.
        if !self.0.receive_heartbeat(secret, call.unwrap_or(CheckIn::Start)) {
            return HeartbeatRoute::not_found();
        }
        match call {
            Some(_) => Reply::text(200, "OK"),
            None => Reply::text(400, "expected an exit code, fail or start after the secret"),
        }
    }

    /// Returns the response to a request whose URL contains an unknown secret.
    pub fn not_found() -> Reply {
        Reply::text(404, "no heartbeat has this URL; tcpmon-manager status NAME prints the URL")
    }
}

/// Parses the part of the path that follows the secret and its slash.
fn parse_suffix(suffix: &str) -> Option<CheckIn> {
    match suffix.strip_suffix('/').unwrap_or(suffix) {
        "" => Some(CheckIn::Success),
        "start" => Some(CheckIn::Start),
        "fail" => Some(CheckIn::Failure(None)),
        number => parse_exit_code(number),
    }
}

/// Parses an exit code, which may be negative on Windows.
fn parse_exit_code(text: &str) -> Option<CheckIn> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    match text.parse() {
        Ok(0) => Some(CheckIn::Success),
        code => Some(CheckIn::Failure(code.ok())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_suffix_says_how_the_job_ended() {
        let failure = |code| Some(CheckIn::Failure(code));
        for (suffix, expected) in [
            ("", Some(CheckIn::Success)),
            ("0", Some(CheckIn::Success)),
            ("00/", Some(CheckIn::Success)),
            ("start", Some(CheckIn::Start)),
            ("fail", failure(None)),
            ("1", failure(Some(1))),
            ("256", failure(Some(256))),
            ("-1073741819", failure(Some(-1_073_741_819))),
            ("99999999999999999999", failure(None)),
            ("$?", None),
            ("-", None),
            ("+0", None),
            ("False", None),
            ("failed", None),
            ("0/1", None),
        ] {
            assert_eq!(parse_suffix(suffix), expected, "{suffix}");
        }
    }
}
