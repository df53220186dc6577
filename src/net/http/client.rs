//! Delivers a message with a POST request, and decides whether to retry it. One deadline covers name
//! resolution, connecting and the whole exchange.

use std::io;
use std::time::Duration;

use super::exchange::{self, ClientRequest, ExchangeError};
use super::message::{Headers, MessageError};
use super::reply::reason_phrase;
use crate::base::error::{Context, Error, Result, tidy_os_message};
use crate::base::units::{
    HostPort, HttpUrl, format_duration, micros, parse_http_date, parse_seconds,
};
use crate::model::{Mono, Wall};
use crate::net::connection::Connection;
use crate::net::dial::dial_once;
use crate::net::resolve::Resolver;
use crate::sys::clock;

/// How long to wait for the rest of an error response, which may contain a retry delay.
const ERROR_BODY_TIMEOUT: Duration = Duration::from_secs(1);
const ERROR_BODY_BYTES_MAX: usize = 8 * 1024;
/// Maximum retry delay that a server can request.
const PAUSE_MAX: Duration = Duration::from_secs(3600);

/// The delay before the next attempt after a failure of kind [`Retry::Hourly`].
pub(crate) const HOURLY: Duration = Duration::from_secs(3600);
/// The hint that is appended to the error message for HTTP status 407 (Proxy Authentication
/// Required).
pub(super) const PROXY_LOGIN_HINT: &str = "; check the user:password@ in \"proxy\"";

/// Whether and how to retry a failed delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    /// Retry the same message after this delay.
    After(Duration),
    /// The message is too large. A shorter or different one may be accepted.
    Shorter,
    /// The message was permanently rejected. A different one may be accepted.
    SkipMessage,
    /// Retry only once an hour, because the receiver rejects every message and may penalize
    /// frequent attempts.
    Hourly,
}

/// A delivery that failed or could not be confirmed.
#[derive(Debug, PartialEq, Eq)]
pub struct DeliveryError {
    pub error: Error,
    pub retry: Retry,
}

impl DeliveryError {
    /// Returns the same error with `reword` applied to its message.
    pub(crate) fn reworded(self, reword: impl FnOnce(&str) -> String) -> DeliveryError {
        DeliveryError { error: Error::new(reword(&self.error.to_string())), retry: self.retry }
    }
}

impl From<Error> for DeliveryError {
    fn from(error: Error) -> DeliveryError {
        DeliveryError { error, retry: Retry::After(Duration::ZERO) }
    }
}

/// The status codes that a service documents as permanent failures.
#[derive(Debug, Clone, Copy, Default)]
pub struct PermanentStatuses {
    /// Status codes which mean that the service won't accept this particular message.
    pub content: &'static [u16],
    /// Status codes indicating that the service will reject every message sent to this URL.
    pub everything: &'static [u16],
}

impl PermanentStatuses {
    fn retry_policy(self, status: u16, pause: Duration) -> Retry {
        match status {
            _ if self.everything.contains(&status) => Retry::Hourly,
            // Status 413 means "Content Too Large" (RFC 9110, section 15.5.14).
            413 => Retry::Shorter,
            _ if self.content.contains(&status) => Retry::SkipMessage,
            _ => Retry::After(pause),
        }
    }
}

/// Posts `body` to `url` within `timeout`. `headers` are sent in addition to the standard ones.
///
/// # Errors
///
/// Fails unless the server returns a 2xx status. The message includes neither the URL's path nor
/// any text from the server, since both may contain secrets.
pub fn post(
    resolver: &Resolver,
    url: &HttpUrl,
    headers: &[(&str, &str)],
    body: &[u8],
    timeout: Duration,
    refusals: PermanentStatuses,
) -> Result<(), DeliveryError> {
    Post { method: "POST", url, headers, body, timeout, refusals }.send(resolver)
}

/// A request that delivers a message, and the rules for interpreting its response.
#[derive(Clone, Copy)]
pub(crate) struct Post<'a> {
    /// `POST`, unless the service requires `PUT`.
    pub(crate) method: &'static str,
    pub(crate) url: &'a HttpUrl,
    pub(crate) headers: &'a [(&'a str, &'a str)],
    pub(crate) body: &'a [u8],
    pub(crate) timeout: Duration,
    pub(crate) refusals: PermanentStatuses,
}

impl Post<'_> {
    /// Sends the request directly to its server, as described for [`post`].
    pub(crate) fn send(self, resolver: &Resolver) -> Result<(), DeliveryError> {
        let connection = connect(resolver, &self.url.address, clock::mono().after(self.timeout));
        self.send_on(connection, &self.url.target, &format!("post to {}", self.url.origin()))
    }

    /// Sends the HTTP request on `connection`, with `target` in the request line.
    ///
    /// `connection` is the result of the attempt to connect. If that failed, its error is returned.
    /// Error messages are prefixed with `error_context`.
    pub(super) fn send_on(
        self,
        connection: Result<Connection, String>,
        target: &str,
        error_context: &str,
    ) -> Result<(), DeliveryError> {
        let host = self.url.authority();
        let body = Some(self.body);
        let request = ClientRequest {
            method: self.method,
            target,
            host: &host,
            headers: self.headers,
            cookies: b"",
            body,
        };
        let response = connection
            .and_then(|connection| deliver(connection, self.url, request, self.timeout))
            .context(|| error_context.to_string())?;
        let status = response.status;
        if status / 100 == 2 {
            return Ok(());
        }
        let text = format!("{error_context}: answered {status} {}", reason_phrase(status));
        let mut text = text.trim_end().to_string() + &describe_redirect(&response, self.url);
        if status == 407 {
            text += PROXY_LOGIN_HINT;
        }
        let retry = self.refusals.retry_policy(status, pause(&response, clock::wall()));
        Err(DeliveryError { error: Error::new(text), retry })
    }
}

/// Opens a connection on which all I/O must finish before `deadline`.
pub(crate) fn connect(
    resolver: &Resolver,
    address: &HostPort,
    deadline: Mono,
) -> Result<Connection, String> {
    let stream = dial_once(resolver, address, deadline).outcome.map_err(|failure| failure.text)?;
    Ok(Connection::new(stream))
}

/// The server's response to an HTTP request. The headers and body are read only if the status
/// indicates an error.
struct Receipt {
    status: u16,
    headers: Headers,
    /// The first bytes of the response body.
    body: Vec<u8>,
}

/// Starts TLS if `url` requires it, sends `request` and closes the connection.
///
/// An error status is returned as a receipt, not as an error. `timeout` is only used in error
/// messages, because the connection already has a deadline.
fn deliver(
    mut connection: Connection,
    url: &HttpUrl,
    request: ClientRequest<'_>,
    timeout: Duration,
) -> Result<Receipt, String> {
    if url.is_secure {
        connection
            .start_trusted_tls(&url.address.host.to_string())
            .map_err(|failure| failure.text)?;
    }
    let mut response = exchange::send(&mut connection, request)
        .map_err(|error| describe_exchange_error(&error, timeout))?;

    let mut body = Vec::new();
    if response.status / 100 != 2 {
        let stream = &mut response.connection().stream;
        stream.deadline = stream.deadline.min(clock::mono().after(ERROR_BODY_TIMEOUT));
        // Ignore read errors: the status is already known, so a truncated response is good enough.
        let _ = response
            .read_headers()
            .and_then(|()| response.body()?.read_to_end(&mut body, ERROR_BODY_BYTES_MAX));
    }
    let receipt = Receipt { status: response.status, headers: response.headers, body };
    let _ = connection.shutdown();
    connection.stream.finish();
    Ok(receipt)
}

pub(super) fn describe_exchange_error(error: &ExchangeError, timeout: Duration) -> String {
    match error {
        ExchangeError::Send(error) | ExchangeError::Receive(MessageError::Io(error)) => {
            describe_io_error(error, timeout)
        }
        ExchangeError::Receive(MessageError::Truncated) => "closed without a response".to_string(),
        ExchangeError::Receive(_) | ExchangeError::NotHttp(_) => "expected HTTP".to_string(),
    }
}

fn describe_io_error(error: &io::Error, timeout: Duration) -> String {
    match error.kind() {
        io::ErrorKind::TimedOut => format!("timed out after {}", format_duration(timeout)),
        _ => tidy_os_message(&error.to_string()),
    }
}

/// Describes a redirect as a suffix for an error message, or returns an empty string if there is no
/// `Location` header. The new path is omitted because it may be a secret.
fn describe_redirect(response: &Receipt, from: &HttpUrl) -> String {
    let Some(location) = response.headers.get("location") else {
        return String::new();
    };
    match String::from_utf8_lossy(location).parse::<HttpUrl>() {
        Ok(url) if url.origin() != from.origin() => format!(": redirected to {}", url.origin()),
        _ => ": redirected to another path".to_string(),
    }
}

/// Returns the retry delay that the server requested, rounded up to whole seconds, or zero if it
/// requested none.
///
/// The delay comes from `Retry-After`, as seconds or a date (RFC 9110, section 10.2.3), or from the
/// `retry_after` field that Discord and Telegram put in the JSON body. If there are several values,
/// the longest is used.
fn pause(response: &Receipt, now: Wall) -> Duration {
    let mut delay = None;
    if let Some(value) = response.headers.get("retry-after") {
        let value = String::from_utf8_lossy(value).to_ascii_lowercase();
        delay = leading_seconds(&value).max(parse_http_date(&value).map(|date| date.since(now)));
    }
    if let Some((_, rest)) = String::from_utf8_lossy(&response.body).split_once("\"retry_after\":")
    {
        delay = delay.max(leading_seconds(rest));
    }
    let delay = delay.unwrap_or_default().min(PAUSE_MAX);
    Duration::from_secs(micros(delay).div_ceil(1_000_000))
}

/// Parses the decimal number of seconds at the start of `text`, ignoring leading whitespace.
fn leading_seconds(text: &str) -> Option<Duration> {
    parse_seconds(text.trim_start().split(|c: char| !c.is_ascii_digit() && c != '.').next()?)
}

#[cfg(test)]
mod tests;
