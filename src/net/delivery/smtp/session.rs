//! An SMTP session: sending commands, reading replies and formatting errors.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use super::reply::{Malformed, Reply};
use crate::base::crypto::base64_string;
use crate::base::error::Error;
use crate::base::secret::{Credentials, Redactor, RequestPart, redactor_for};
use crate::base::text;
use crate::model::script::CertRule;
use crate::model::{Failure, Trust};
use crate::net::connection::{Connection, evaluate_delivery_tls, io_failure};
use crate::net::http::DeliveryError;

/// Maximum length of a server reply that is quoted in an error message.
const QUOTED_REPLY_BYTES_MAX: usize = 200;
/// How long to wait for the reply to QUIT, which does not affect the outcome.
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection to an SMTP server.
pub(super) struct Session {
    connection: Connection,
    /// Received bytes that are not yet part of a complete reply.
    input: Vec<u8>,
    /// Removes the login from replies.
    redactor: Redactor,
    /// Whether the connection still works, so that QUIT can be sent. An I/O error, a malformed
    /// reply or a failed TLS handshake clears this flag.
    is_usable: bool,
    /// Whether a TLS handshake has failed. A rejected certificate does not count.
    pub(super) has_failed_handshake: bool,
}

impl Session {
    pub(super) fn new(connection: Connection, login: Option<&Credentials>) -> Session {
        let redactor = redactor_for(login.map(RequestPart::from));
        let input = Vec::new();
        Session { connection, input, redactor, is_usable: true, has_failed_handshake: false }
    }

    /// Returns whether the other end of the connection is a loopback address.
    pub(super) fn is_loopback(&self) -> bool {
        self.connection.stream.peer().is_some_and(|ip| ip.to_canonical().is_loopback())
    }

    /// Returns this host's name for EHLO. It is an address literal (RFC 5321, section 4.1.3),
    /// because servers may reject a host name that is not fully qualified.
    pub(super) fn client_name(&self) -> String {
        match self.connection.stream.local().map(|ip| ip.to_canonical()) {
            Some(IpAddr::V4(ip)) => format!("[{ip}]"),
            Some(IpAddr::V6(ip)) => format!("[IPv6:{ip}]"),
            None => "localhost".to_string(),
        }
    }

    /// Sends one line and returns the reply. `step` names the command in errors.
    pub(super) fn command(&mut self, step: &str, line: &str) -> Result<Reply, DeliveryError> {
        let sent = self.connection.send(format!("{line}\r\n").as_bytes());
        // Prefer the server's error reply to a send error, because a server may reject a large
        // message and close the connection before reading all of it.
        match (self.read_reply(step), sent) {
            (Ok(reply), _) if reply.code >= 400 => Ok(reply),
            (_, Err(error)) => Err(self.broken(step, &error)),
            (reply, Ok(())) => reply,
        }
    }

    /// Reads the server's next reply. `step` identifies the stage of the session in error messages.
    pub(super) fn read_reply(&mut self, step: &str) -> Result<Reply, DeliveryError> {
        let error = loop {
            match Reply::take_from(&mut self.input) {
                Ok(Some(reply)) => return Ok(reply),
                Ok(None) => {}
                Err(Malformed) => break io::Error::other("the server does not speak SMTP"),
            }
            match self.connection.receive() {
                Ok(bytes) if bytes.is_empty() => break io::Error::other("closed by the server"),
                Ok(bytes) => self.input.extend(bytes),
                Err(error) => break error,
            }
        };
        Err(self.broken(step, &error))
    }

    fn broken(&mut self, step: &str, error: &io::Error) -> DeliveryError {
        self.is_usable = false;
        temporary(io_failure(step, error).text)
    }

    /// Performs the TLS handshake and applies `rule` to the certificate. Returns whether the
    /// certificate is valid and trusted.
    pub(super) fn start_tls(&mut self, host: &str, rule: CertRule) -> Result<bool, Failure> {
        // Discard plain-text input, so that it is not mistaken for data sent over TLS (RFC 3207,
        // section 4.2).
        self.input.clear();
        let (details, handshake) = self.connection.start_tls(host, rule != CertRule::Warn);
        self.is_usable = handshake.is_ok();
        self.has_failed_handshake = handshake.is_err();
        let certificate = details.as_ref().and_then(|details| details.certificate.as_ref());
        let is_trusted = certificate.is_some_and(|certificate| {
            certificate.flaw.is_none() && certificate.trust == Some(Trust::Trusted)
        });
        handshake.map_err(|error| io_failure("TLS", &error))?;
        evaluate_delivery_tls(details.as_ref(), Ok(()), rule)?;
        Ok(is_trusted)
    }

    /// Returns a reply's code and text, in a form that is safe to display.
    pub(super) fn describe(&self, reply: &Reply) -> String {
        let text = self.redactor.redact(&reply.lines.join(" "));
        let text = text::escape(&text);
        let description =
            format!("{} {}", reply.code, text::truncate(&text, QUOTED_REPLY_BYTES_MAX));
        description.trim_end().to_string()
    }

    /// Ends the session. Errors are ignored, because the outcome of the delivery is already known.
    pub(super) fn close(mut self) {
        if self.is_usable {
            self.connection.stream.set_timeout(QUIT_TIMEOUT);
            let _ = self.command("QUIT", "QUIT");
        }
        let _ = self.connection.shutdown();
        self.connection.stream.finish();
    }
}

/// Returns a failure that is retried with the normal backoff.
pub(super) fn temporary(message: String) -> DeliveryError {
    Error::new(message).into()
}

/// Returns the client's response for AUTH PLAIN (RFC 4616).
pub(super) fn plain_response(login: &Credentials) -> String {
    base64(&format!("\0{}\0{}", login.user.expose(), login.password.expose()))
}

/// Encodes text for the AUTH command.
pub(super) fn base64(text: &str) -> String {
    base64_string(text.as_bytes())
}
