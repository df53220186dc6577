//! Decodes the message of a stored failure.
//!
//! Records and the link hold only a failure's kind and its message. The words that this module looks for
//! are therefore part of their format, and must never change. Nothing else looks into a message.

use super::{FailureKind, heartbeat};

/// What a failure's message adds to its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureDetail {
    /// The agent blames its own network.
    NoNetwork,
    /// The agent could not look up the host name.
    Unresolved,
    /// A heartbeat has not had its first check-in.
    Waiting,
    HttpStatus(u16),
    /// The check has refused the server's certificate.
    Certificate,
}

impl FailureDetail {
    /// The prefix with which an agent marks a failure as that of its own network.
    pub const EXCUSE: &str = "no network: ";

    /// Decodes the message `text` of a failure of the kind `why`.
    pub fn decode(why: FailureKind, text: &str) -> Option<FailureDetail> {
        match why {
            FailureKind::Local if text.starts_with("no network") => Some(FailureDetail::NoNetwork),
            FailureKind::Local if text.starts_with("resolve") => Some(FailureDetail::Unresolved),
            FailureKind::Local if text == heartbeat::WAITING => Some(FailureDetail::Waiting),
            FailureKind::Mismatch if blames_certificate(text) => Some(FailureDetail::Certificate),
            FailureKind::Mismatch => http_status(text).map(FailureDetail::HttpStatus),
            _ => None,
        }
    }

    /// Returns a message as it was before the agent blamed its own network.
    pub fn without_excuse(text: &str) -> &str {
        text.trim_prefix(FailureDetail::EXCUSE)
    }

    /// Removes `connect to 10.0.0.7:443: ` from a message, or from a line that quotes one.
    pub fn without_destination(text: &str) -> String {
        let Some((before, rest)) = text.split_once("connect to ") else { return text.to_string() };
        rest.split_once(": ").map_or(text.to_string(), |(_, cause)| format!("{before}{cause}"))
    }

    /// Removes the operation on `host` with which a message begins, such as `ping HOST: `.
    pub fn without_operation<'t>(text: &'t str, host: &str) -> &'t str {
        match text.split_once(": ") {
            Some((operation, cause)) if operation.contains(host) => cause,
            _ => text,
        }
    }
}

fn blames_certificate(text: &str) -> bool {
    text.split_once(": ").is_some_and(|(_address, rest)| rest.starts_with("its certificate "))
}

/// Returns the HTTP status with which a failure's message begins.
fn http_status(text: &str) -> Option<u16> {
    // Older records have `HOST:PORT returned 502 Bad Gateway`.
    let after_address = text.split_once(' ').and_then(|(_, rest)| rest.strip_prefix("returned "));
    let word = after_address.unwrap_or(text).split([' ', ',']).next()?;
    word.parse().ok().filter(|status| word.len() == 3 && *status >= 100)
}
