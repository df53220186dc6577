//! An HTTP client that sends a single POST request. One deadline covers name resolution, connecting
//! and the whole exchange.

use std::io;
use std::time::Duration;

use super::reply::reason_phrase;
use crate::base::error::{Context, Error, Result, tidy_os_message};
use crate::base::units::{HttpUrl, format_duration, micros, parse_http_date, parse_seconds};
use crate::model::Wall;
use crate::net::connection::Connection;
use crate::net::dial::dial_once;
use crate::net::resolve::Resolver;
use crate::sys::clock;

/// How long to wait for the rest of an error response, which may contain a retry delay.
const ERROR_BODY_TIMEOUT: Duration = Duration::from_secs(1);
const RESPONSE_BYTES_MAX: usize = 8 * 1024;
/// Maximum retry delay that a server can request.
const PAUSE_MAX: Duration = Duration::from_secs(3600);

/// Whether and how to retry a failed delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    /// Retry the same message after this delay.
    After(Duration),
    /// The message is too large. A shorter or different one may be accepted.
    Shorter,
    /// The message was permanently rejected. A different one may be accepted.
    SkipMessage,
    /// The receiver no longer exists, so nothing more should be sent.
    Never,
}

/// A delivery that failed or could not be confirmed.
#[derive(Debug, PartialEq, Eq)]
pub struct DeliveryError {
    pub error: Error,
    pub retry: Retry,
}

impl From<Error> for DeliveryError {
    fn from(error: Error) -> DeliveryError {
        DeliveryError { error, retry: Retry::After(Duration::ZERO) }
    }
}

/// The status codes that a service documents as permanent failures.
#[derive(Debug, Clone, Copy, Default)]
pub struct PermanentStatuses {
    /// Codes that reject this particular message.
    pub content: &'static [u16],
    /// Codes that reject every message to this URL.
    pub everything: &'static [u16],
}

impl PermanentStatuses {
    fn retry_policy(self, status: u16, pause: Duration) -> Retry {
        match status {
            _ if self.everything.contains(&status) => Retry::Never,
            // RFC 9110, section 15.5.14.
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
    let operation = || format!("post to {}", url.origin());
    let request = [head(url, headers, body.len()).as_bytes(), body].concat();
    let response = exchange(resolver, url, &request, timeout).context(operation)?;
    let status =
        status(&response).ok_or_else(|| Error::new(format!("{}: expected HTTP", operation())))?;
    if status / 100 == 2 {
        return Ok(());
    }
    let text = format!("{}: answered {status} {}", operation(), reason_phrase(status));
    let error = Error::new(text.trim_end().to_string() + &describe_redirect(&response, url));
    let next = refusals.retry_policy(status, pause(&response, clock::wall()));
    Err(DeliveryError { error, retry: next })
}

fn head(url: &HttpUrl, headers: &[(&str, &str)], body_len: usize) -> String {
    let origin = url.origin();
    let mut out = format!(
        "POST {} HTTP/1.1\r\nHost: {}\r\nUser-Agent: tcpmon/{}\r\nConnection: close\r\nContent-Length: {body_len}\r\n",
        url.target,
        origin.split_once("://").map_or("", |(_, host)| host),
        env!("CARGO_PKG_VERSION"),
    );
    for (name, value) in headers {
        out += &format!("{name}: {value}\r\n");
    }
    out + "\r\n"
}

/// Sends `request` and returns the start of the raw response.
fn exchange(
    resolver: &Resolver,
    url: &HttpUrl,
    request: &[u8],
    timeout: Duration,
) -> Result<Vec<u8>, String> {
    let deadline = clock::mono().after(timeout);
    let dialled = dial_once(resolver, &url.address, deadline);
    let mut connection = Connection::new(dialled.outcome.map_err(|failure| failure.text)?);
    if url.is_secure {
        connection
            .start_trusted_tls(&url.address.host.to_string())
            .map_err(|failure| failure.text)?;
    }
    let sent = connection.send(request);
    let mut response = Vec::new();
    let received = read_until(&mut connection, &mut response, |response| {
        skip_interim_responses(response).contains(&b'\n')
    });
    // A server may reject a request and close before reading all of it, so a response takes
    // precedence over a send error.
    match (received, sent) {
        (Ok(()), _) if !response.is_empty() => {}
        (_, Err(error)) | (Err(error), _) => return Err(describe_io_error(&error, timeout)),
        _ => return Err("closed without a response".to_string()),
    }

    if status(&response).is_some_and(|status| status / 100 != 2) {
        connection.stream.deadline =
            connection.stream.deadline.min(clock::mono().after(ERROR_BODY_TIMEOUT));
        // The status is already known, so a truncated response is good enough.
        let _ = read_until(&mut connection, &mut response, |_| false);
    }
    let _ = connection.shutdown();
    connection.stream.finish();
    Ok(response)
}

fn describe_io_error(error: &io::Error, timeout: Duration) -> String {
    match error.kind() {
        io::ErrorKind::TimedOut => format!("timed out after {}", format_duration(timeout)),
        _ => tidy_os_message(&error.to_string()),
    }
}

/// Skips interim responses such as `100 Continue` (RFC 9110, section 15.2).
fn skip_interim_responses(response: &[u8]) -> &[u8] {
    let is_interim = response.starts_with(b"HTTP/1.") && response.get(8..10) == Some(b" 1");
    if !is_interim {
        return response;
    }
    match response.windows(4).position(|bytes| bytes == b"\r\n\r\n") {
        Some(end) => skip_interim_responses(&response[end + 4..]),
        None => &[],
    }
}

/// Parses the code from a status line such as `HTTP/1.1 200 OK` (RFC 9112, section 4).
fn status(response: &[u8]) -> Option<u16> {
    let digits = skip_interim_responses(response).strip_prefix(b"HTTP/1.")?.get(2..5)?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// Describes a redirect as a suffix for an error message, or returns an empty string if there is no
/// `Location` header. The new path is omitted because it may be a secret.
fn describe_redirect(response: &[u8], from: &HttpUrl) -> String {
    let Some(location) = location_header(response) else {
        return String::new();
    };
    match location.parse::<HttpUrl>() {
        Ok(url) if url.origin() != from.origin() => format!(": redirected to {}", url.origin()),
        _ => ": redirected to another path".to_string(),
    }
}

fn location_header(response: &[u8]) -> Option<&str> {
    let lines = skip_interim_responses(response).split(|byte| *byte == b'\n');
    lines.take_while(|header| header.len() > 1).find_map(|header| {
        let (name, value) = std::str::from_utf8(header).ok()?.split_once(':')?;
        name.eq_ignore_ascii_case("location").then_some(value.trim())
    })
}

/// Returns the retry delay that the server requested, rounded up to whole seconds, or zero.
///
/// The delay comes from `Retry-After`, as seconds or a date (RFC 9110, section 10.2.3), or from the
/// `retry_after` field that Discord and Telegram put in the JSON body. The longest one wins.
fn pause(response: &[u8], now: Wall) -> Duration {
    let text = String::from_utf8_lossy(response).to_ascii_lowercase();
    let mut delay = None;
    if let Some((_, rest)) = text.split_once("\nretry-after:") {
        let date = rest.trim_start().lines().next().and_then(parse_http_date);
        delay = leading_seconds(rest).max(date.map(|date| date.since(now)));
    }
    if let Some((_, rest)) = text.split_once("\"retry_after\":") {
        delay = delay.max(leading_seconds(rest));
    }
    let delay = delay.unwrap_or_default().min(PAUSE_MAX);
    Duration::from_secs(micros(delay).div_ceil(1_000_000))
}

/// Parses the decimal number of seconds at the start of `text`, ignoring leading whitespace.
fn leading_seconds(text: &str) -> Option<Duration> {
    parse_seconds(text.trim_start().split(|c: char| !c.is_ascii_digit() && c != '.').next()?)
}

/// Appends to `response` until it satisfies `enough`, reaches the size limit, or the server closes.
fn read_until(
    connection: &mut Connection,
    response: &mut Vec<u8>,
    enough: impl Fn(&[u8]) -> bool,
) -> io::Result<()> {
    while !enough(response) && response.len() < RESPONSE_BYTES_MAX {
        match connection.receive()? {
            bytes if bytes.is_empty() => break,
            bytes => response.extend(bytes),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
