//! Determines why a server aborted a handshake.
//!
//! An alert number alone doesn't show whether the server is broken. A server sends
//! `handshake_failure` if it has lost its certificate, if it shares no cipher with us, or if it
//! requires a client certificate. Two pieces of context separate these cases:
//!
//! - If the server requested a client certificate and received none, that explains the refusal,
//!   whichever alert it uses. OpenSSL sends 40 or 116, Java 42, and GnuTLS 50 or 116.
//! - If the server refuses even [`Offer::Full`], it is incompatible with every ordinary client.

use std::error::Error;
use std::fmt;
use std::io::{self, ErrorKind};

use super::hello::Offer;
use super::unsupported;
use crate::base::text::display_as;

const HANDSHAKE_FAILURE: u8 = 40;
const INTERNAL_ERROR: u8 = 80;

/// Alerts (RFC 8446, section 6) with which a working server rejects an incompatible client.
const MISMATCH_ALERTS: [(u8, &str); 7] = [
    (HANDSHAKE_FAILURE, "handshake_failure"),
    (47, "illegal_parameter"),
    (70, "protocol_version"),
    (71, "insufficient_security"),
    (109, "missing_extension"),
    (116, "certificate_required"),
    (120, "no_application_protocol"),
];

/// A fatal alert from the server, as the payload of an [`io::Error`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Alert(pub u8);

impl Alert {
    fn from_error(error: &io::Error) -> Option<Alert> {
        error.get_ref()?.downcast_ref().copied()
    }

    fn mismatch_name(self) -> Option<&'static str> {
        let entry = MISMATCH_ALERTS.iter().find(|(code, _)| *code == self.0);
        entry.map(|(_, name)| *name)
    }
}

impl fmt::Display for Alert {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.mismatch_name() {
            Some(name) => write!(f, "the server refuses this client: {name}"),
            None => write!(f, "the server ends TLS with alert {}", self.0),
        }
    }
}

impl Error for Alert {}

impl From<Alert> for io::Error {
    fn from(alert: Alert) -> io::Error {
        let kind = alert.mismatch_name().map_or(ErrorKind::InvalidData, |_| ErrorKind::Unsupported);
        io::Error::new(kind, alert)
    }
}

/// The inner error of the `io::Error` that is returned when the server rejects a handshake.
#[derive(Debug)]
struct Refusal(String);

display_as!(Refusal: "{}", 0);

impl Error for Refusal {}

/// Returns whether the server rejected the handshake, in which case a retry with more cipher suites
/// (see [`Offer`]) might succeed.
pub fn is_refusal(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|payload| payload.is::<Refusal>())
}

/// The client's state when a handshake failed.
pub(super) struct FailedHandshake {
    pub offer: Offer,
    /// Whether the server may require SNI: our ClientHello had no server name, and the server did
    /// not reply with a ServerHello.
    pub may_need_name: bool,
    pub withheld_certificate: bool,
}

impl FailedHandshake {
    /// Turns a handshake error into a more specific one, based on how far the handshake got.
    pub fn explain(&self, error: io::Error) -> io::Error {
        let alert = Alert::from_error(&error);
        // Treat a closed connection like a TLS alert. Some servers, such as those on Windows,
        // reject a handshake by simply closing the connection.
        let is_closed =
            matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset);
        if alert.is_none() && !is_closed {
            return error;
        }
        if self.withheld_certificate {
            if is_closed {
                return client_certificate_required();
            }
            return blame_client_certificate(error);
        }

        let mut kind = error.kind();
        let mut text = crate::base::error::tidy_os_message(&error);
        if self.offer == Offer::Full && matches!(alert, Some(Alert(HANDSHAKE_FAILURE))) {
            kind = ErrorKind::InvalidData;
            text = "the server refuses every cipher: handshake_failure".to_string();
        }
        if self.may_need_name {
            text.push_str("; if it needs a name, set \"server_name\"");
        }
        io::Error::new(kind, Refusal(text))
    }
}

/// If `error` is a TLS alert other than `internal_error`, replaces it with an error saying that the
/// server wants a client certificate.
///
/// Other errors are returned unchanged, because many servers request a certificate without
/// requiring it, and may fail for unrelated reasons.
pub(super) fn blame_client_certificate(error: io::Error) -> io::Error {
    match Alert::from_error(&error) {
        None | Some(Alert(INTERNAL_ERROR)) => error,
        Some(_) => client_certificate_required(),
    }
}

fn client_certificate_required() -> io::Error {
    unsupported("the server wants a client certificate")
}
