//! Delivers a message with a POST request, and decides whether to retry it. One deadline covers name
//! resolution, connecting and the whole exchange.

use std::io;
use std::time::Duration;

use super::Dialer;
use super::exchange::{self, ClientRequest, ExchangeError};
use super::message::{Headers, MessageError};
use super::reply::describe_status;
use crate::base::error::{Context, Error, ErrorKind, Result, tidy_os_message};
use crate::base::secret::{RequestPart, redactor_for};
use crate::base::text::{self, Join};
use crate::base::units::{HttpUrl, format_duration, micros, parse_http_date, parse_seconds};
use crate::model::Wall;
use crate::net::connection::Connection;
use crate::sys::clock;

/// How long to wait for the rest of an error response, which may contain a reason and a retry delay.
const ERROR_BODY_TIMEOUT: Duration = Duration::from_secs(1);
const ERROR_BODY_BYTES_MAX: usize = 8 * 1024;
/// Maximum length of the reply that an error message quotes.
const QUOTE_BYTES_MAX: usize = 200;
/// The host that serves the output of Google Apps Script.
const APPS_SCRIPT_OUTPUT: &str = "script.googleusercontent.com";
/// Maximum retry delay that a server can request.
const PAUSE_MAX: Duration = Duration::from_hours(1);

/// The delay before the next attempt after a failure of kind [`Retry::Hourly`].
pub const HOURLY: Duration = Duration::from_hours(1);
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
    pub fn reworded(self, reword: impl FnOnce(&str) -> String) -> DeliveryError {
        let error = Error::with_kind(self.error.kind(), reword(&self.error.to_string()));
        DeliveryError { error, retry: self.retry }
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
    /// Status codes which mean that the service won't accept this particular message. They take
    /// precedence over `everything`.
    pub content: &'static [u16],
    /// Status codes indicating that the service will reject every message sent to this URL.
    pub everything: &'static [u16],
}

impl PermanentStatuses {
    fn retry_policy(self, status: u16, pause: Duration) -> Retry {
        match status {
            _ if self.content.contains(&status) => Retry::SkipMessage,
            _ if self.everything.contains(&status) => Retry::Hourly,
            // Status 413 means "Content Too Large" (RFC 9110, section 15.5.14).
            413 => Retry::Shorter,
            _ => Retry::After(pause),
        }
    }
}

/// A request that delivers a message, and the rules for interpreting its response.
#[derive(Clone, Copy)]
pub struct Post<'a> {
    /// `POST`, unless the service requires `PUT`.
    pub method: &'static str,
    pub url: &'a HttpUrl,
    pub headers: &'a [(&'a str, &'a str)],
    pub body: &'a [u8],
    pub timeout: Duration,
    pub refusals: PermanentStatuses,
    /// The parts of the URL's path and query that must not be quoted from a reply.
    pub secret_target: &'a str,
    /// The secrets in the body, which must not be quoted from a reply.
    pub secrets: &'a [RequestPart<'a>],
    /// For a service that reports failures with a 2xx status: returns the status that the body of
    /// such a reply stands for, or `None` if the request succeeded.
    pub hidden_status: Option<fn(&str) -> Option<u16>>,
    /// Whether the service never answers with a web page. One then comes from elsewhere, such as a
    /// login proxy.
    pub expects_no_page: bool,
    /// The words with which a reply with a 4xx status rejects this particular message for good.
    pub refusal_words: &'a [&'a str],
}

impl<'a> Post<'a> {
    /// Creates a `POST` without secrets in its body, for a service that uses HTTP's statuses.
    pub fn new(
        url: &'a HttpUrl,
        headers: &'a [(&'a str, &'a str)],
        body: &'a [u8],
        timeout: Duration,
        refusals: PermanentStatuses,
    ) -> Post<'a> {
        Post {
            method: "POST",
            url,
            headers,
            body,
            timeout,
            refusals,
            secret_target: &url.target,
            secrets: &[],
            hidden_status: None,
            expects_no_page: false,
            refusal_words: &[],
        }
    }

    /// Sends the request directly to its server.
    ///
    /// # Errors
    ///
    /// Fails unless the server returns a 2xx status. The message quotes the start of the reply,
    /// without anything that it repeats of the URL's path and the headers, which may contain secrets.
    pub fn send(self, dialer: &Dialer<'_>) -> Result<(), DeliveryError> {
        let connection = dialer.connect(&self.url.address, clock::mono().after(self.timeout));
        self.send_on(connection, &self.url.target, &format!("post to {}", self.url.origin()))
            .map_err(|failed| dialer.record_failure(failed))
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
            .and_then(|connection| deliver(connection, self, request))
            .context(|| error_context.to_string())?;
        let reply = String::from_utf8_lossy(&response.body);
        let is_foreign_page = self.expects_no_page && is_web_page(&reply);
        let status = match response.status {
            200..=299 if is_foreign_page => Some(response.status),
            200..=299 => self.hidden_status.and_then(|find| find(&reply)),
            _ if is_apps_script_receipt(&response) => None,
            status => Some(status),
        };
        let Some(status) = status else { return Ok(()) };

        let answer = describe_status(response.status);
        let mut text = format!("{error_context}: answered {answer}");
        if status / 100 == 2 {
            text += " with a web page instead of taking the request";
        }
        let quote = self.quote(&reply);
        if response.headers.get("location").is_some() {
            text += &describe_redirect(&response, self.url);
        } else if !answer.contains(&quote) {
            text += &format!(": {quote}");
        }
        if status == 407 {
            text += PROXY_LOGIN_HINT;
        }
        let kind =
            if matches!(status, 400 | 422) { ErrorKind::InvalidRequest } else { ErrorKind::Other };
        let has_refusal_words = self.refusal_words.iter().any(|words| reply.contains(words));
        let retry = if status / 100 == 4 && has_refusal_words && !is_foreign_page {
            Retry::SkipMessage
        } else {
            self.refusals.retry_policy(status, pause(&response, clock::wall()))
        };
        Err(DeliveryError { error: Error::with_kind(kind, text), retry })
    }

    /// Returns one short line of `reply` that is safe to display. Of a web page, that is its title.
    fn quote(self, reply: &str) -> String {
        let headers = self.headers.iter().map(|&(name, value)| RequestPart::Header { name, value });
        let parts =
            headers.chain(secrets_in(self.secret_target)).chain(self.secrets.iter().copied());
        let title = reply.split_once("<title>").and_then(|(_, rest)| rest.split('<').next());
        let reply = redactor_for(parts).redact(title.unwrap_or(reply));
        let line = reply.split_whitespace().join(" ");
        let line = text::escape(&line);
        let ellipsis = if line.len() > QUOTE_BYTES_MAX { "…" } else { "" };
        format!("{}{ellipsis}", text::truncate(&line, QUOTE_BYTES_MAX))
    }
}

/// Returns whether `reply` is an HTML document. Its `Content-Type` doesn't show that, because Slack sends
/// its `ok` as `text/html`.
///
/// A service never acknowledges a message with a page, so such a 2xx comes from a login page or a portal.
fn is_web_page(reply: &str) -> bool {
    const TAGS: [&str; 7] =
        ["<!doctype html", "<html", "<head", "<title", "<meta", "<body", "<script"];
    let reply = reply.trim_start_matches('\u{feff}').trim_start().to_ascii_lowercase();
    reply.starts_with('<') && TAGS.iter().any(|tag| reply.contains(tag))
}

/// Returns the secret parts of a URL's `target`: its whole path, and the values in its query.
pub fn secrets_in(target: &str) -> [RequestPart<'_>; 2] {
    let (path, _) = target.split_once('?').unwrap_or((target, ""));
    [RequestPart::Variable(path), RequestPart::Path(target)]
}

/// The server's response to an HTTP request. The headers and body are read only if they may
/// describe an error.
struct Receipt {
    status: u16,
    headers: Headers,
    /// The first bytes of the response body.
    body: Vec<u8>,
}

/// Starts TLS if the URL of `post` requires it, sends `request` and closes the connection.
///
/// An error status is returned as a receipt, not as an error.
fn deliver(
    mut connection: Connection,
    post: Post<'_>,
    request: ClientRequest<'_>,
) -> Result<Receipt, String> {
    let Post { url, timeout, .. } = post;
    if url.is_secure {
        connection
            .start_trusted_tls(&url.address.host.to_string())
            .map_err(|failure| failure.text)?;
    }
    let mut response = exchange::send(&mut connection, request, None)
        .map_err(|error| describe_exchange_error(&error, timeout))?;

    let mut body = Vec::new();
    if response.status / 100 != 2 || post.hidden_status.is_some() || post.expects_no_page {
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
            match error.kind() {
                io::ErrorKind::TimedOut => format!("timed out after {}", format_duration(timeout)),
                _ => tidy_os_message(&error),
            }
        }
        ExchangeError::Receive(MessageError::Truncated) => "closed without a response".to_string(),
        ExchangeError::Receive(_) | ExchangeError::NotHttp(_) => "expected HTTP".to_string(),
    }
}

/// Returns whether the response is how Google Apps Script confirms a request: it runs the script,
/// and then redirects to its output (see "Redirects" in the guide to its Content service).
fn is_apps_script_receipt(response: &Receipt) -> bool {
    response.status == 302
        && location(response).is_some_and(|url| url.address.host.to_string() == APPS_SCRIPT_OUTPUT)
}

/// Returns the response's `Location`, if that is an absolute URL.
fn location(response: &Receipt) -> Option<HttpUrl> {
    String::from_utf8_lossy(response.headers.get("location")?).parse().ok()
}

/// Describes a redirect as a suffix for an error message. The new path is omitted because it may be
/// a secret.
fn describe_redirect(response: &Receipt, from: &HttpUrl) -> String {
    match location(response) {
        Some(url) if url.origin() != from.origin() => format!(": redirected to {}", url.origin()),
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
mod tests {
    use super::*;
    use crate::base::units::parse_utc;
    use crate::net::resolve::Resolver;
    use std::io::{Read, Write};
    use std::net::{Shutdown, TcpListener, TcpStream};
    use std::thread::JoinHandle;

    const LONG: Duration = Duration::from_secs(20);
    const SHORT: Duration = Duration::from_millis(100);

    /// Serves one connection on a free port: reads the whole request, then calls `act`. The thread
    /// returns the request.
    fn serve(act: impl FnOnce(&mut TcpStream) + Send + 'static) -> (HttpUrl, JoinHandle<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/hook?a=b", listener.local_addr().unwrap());
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let request = request(&mut stream);
            act(&mut stream);
            request
        });
        (url.parse().unwrap(), server)
    }

    /// Reads a request to the end of the body that it announces.
    fn request(stream: &mut TcpStream) -> String {
        let mut got = Vec::new();
        let mut byte = [0];
        while !got.ends_with(b"\r\n\r\n") && stream.read(&mut byte).unwrap() == 1 {
            got.push(byte[0]);
        }
        let head = String::from_utf8(got).unwrap();
        let (_, length) = head.split_once("Content-Length: ").unwrap();
        let mut body = vec![0; length.lines().next().unwrap().parse().unwrap()];
        stream.read_exact(&mut body).unwrap();
        head + &String::from_utf8(body).unwrap()
    }

    fn posted(url: &HttpUrl, body: &[u8], timeout: Duration) -> std::result::Result<(), String> {
        let resolver = Resolver::with(|_| Ok(vec!["127.0.0.1".parse().unwrap()]));
        let headers = [("Content-Type", "application/json")];
        let accepted = Post::new(url, &headers, body, timeout, PermanentStatuses::default())
            .send(&Dialer::new(&resolver));
        accepted.map_err(|failed| {
            let start = format!("post to {}: ", url.origin());
            let error = failed.error.to_string();
            error.strip_prefix(&start).expect(&error).to_string()
        })
    }

    #[test]
    fn a_request_has_all_headers_and_the_body() {
        let (url, server) = serve(|s| s.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap());
        assert_eq!(posted(&url, "{\"é\":1}".as_bytes(), LONG), Ok(()));
        let expected = format!(
            "POST /hook?a=b HTTP/1.1\r\nHost: {}\r\nUser-Agent: tcpmon/{}\r\nConnection: close\r\nContent-Length: 8\r\nContent-Type: application/json\r\n\r\n{{\"é\":1}}",
            url.address,
            env!("CARGO_PKG_VERSION"),
        );
        assert_eq!(server.join().unwrap(), expected);
    }

    #[test]
    fn the_host_header_has_the_port_unless_it_is_80() {
        for (url, host) in [
            ("http://a.example/x", "a.example"),
            ("http://a.example:80/x", "a.example"),
            ("http://a.example:8080/x", "a.example:8080"),
            ("http://[::1]/x", "[::1]"),
            ("http://[::1]:443/x", "[::1]:443"),
        ] {
            assert_eq!(url.parse::<HttpUrl>().unwrap().authority(), host);
        }
    }

    #[test]
    fn an_answer_other_than_2xx_is_an_error() {
        for (answer, expected) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", Ok(())),
            // The status is enough: the client does not wait for the rest.
            ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n", Ok(())),
            ("HTTP/1.1 304 Not Modified\r\n\r\n", Err("answered 304")),
            (
                "HTTP/1.1 500 Internal Server Error\r\n\r\noops",
                Err("answered 500 Internal Server Error: oops"),
            ),
            // What the server says may repeat the path, which may be a secret.
            (
                "HTTP/1.1 404 No hook /hook\r\n\r\nno such hook: /hook",
                Err("answered 404 Not Found: no such ***: ***"),
            ),
            ("HTTP/1.1 599 x\r\n\r\n", Err("answered 599")),
            ("220 mail.example ESMTP\r\n", Err("expected HTTP")),
            // Others may come before the answer that counts.
            ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n", Ok(())),
            (
                "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 100 C\r\n\r\nHTTP/1.1 403 F\r\n\r\n",
                Err("answered 403 Forbidden"),
            ),
            (
                "HTTP/1.1 308 x\r\nlocation: https://a.example/hook?a=b\r\n\r\n",
                Err("answered 308 Permanent Redirect: redirected to https://a.example"),
            ),
            (
                "HTTP/1.1 301 x\r\nLocation: /hook/\r\n\r\n",
                Err("answered 301 Moved Permanently: redirected to another path"),
            ),
        ] {
            let bytes = answer.to_string();
            // The server keeps the connection open until the client closes it.
            let (url, server) = serve(move |s| {
                // A client that has read enough may be gone by now.
                let _ = s.write_all(bytes.as_bytes());
                let _ = s.read(&mut [0]);
            });
            let got = posted(&url, b"{}", LONG);
            assert_eq!(got, expected.map_err(str::to_string), "{answer:?}");
            server.join().unwrap();
        }
    }

    #[test]
    fn a_server_can_ask_for_a_pause() {
        for (answer, seconds) in [
            (
                "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 65\r\n\r\n{\"retry_after\": 64.57}",
                65,
            ),
            (
                "HTTP/1.1 429 Too Many Requests\r\n\r\n{\"retry_after\": 64.57, \"global\": false}",
                65,
            ),
            ("HTTP/1.1 503 Service Unavailable\r\nretry-after:7\r\n\r\n", 7),
            ("HTTP/1.1 429 Too Many Requests\r\nRetry-After: 99999999999999999999\r\n\r\n", 3600),
            (
                "HTTP/1.1 429 Too Many Requests\r\nRetry-After: Fri, 31 Dec 1999 23:59:59 GMT\r\n\r\n",
                9,
            ),
            (
                "HTTP/1.1 429 Too Many Requests\r\nRetry-After: Fri, 31 Dec 1999 23:59:49 GMT\r\n\r\n",
                0,
            ),
            ("HTTP/1.1 429 Too Many Requests\r\nRetry-After: \r\n\r\n", 0),
        ] {
            let now = parse_utc("1999-12-31T23:59:50Z").unwrap();
            let mut response = exchange::Response::read(answer.as_bytes(), "POST").unwrap();
            response.read_headers().unwrap();
            let body = response.body().unwrap().next_piece().unwrap().to_vec();
            let receipt = Receipt { status: response.status, headers: response.headers, body };
            assert_eq!(pause(&receipt, now), Duration::from_secs(seconds), "{answer}");
        }
    }

    #[test]
    fn a_connection_closed_without_an_answer_is_an_error() {
        let (url, server) = serve(|_| {});
        assert_eq!(posted(&url, b"{}", LONG), Err("closed without a response".to_string()));
        server.join().unwrap();
    }

    #[test]
    fn an_answer_during_the_request_is_read() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            stream.read_exact(&mut [0; 64]).unwrap();
            let answer = b"HTTP/1.1 413 Content Too Large\r\nContent-Length: 0\r\n\r\n";
            stream.write_all(answer).unwrap();
            stream.shutdown(Shutdown::Write).unwrap();
            // Reads the rest, so that no reset reaches the client before the answer.
            let _ = io::copy(&mut stream, &mut io::sink());
        });
        let got = posted(&url.parse().unwrap(), &vec![b'x'; 4 << 20], LONG);
        assert_eq!(got, Err("answered 413 Content Too Large".to_string()));
        server.join().unwrap();
    }

    #[test]
    fn the_timeout_covers_sending_and_reading() {
        // One server sends nothing, one a byte at a time, and one reads nothing. Each closes the
        // connection after a long time, which gives a client that still waits a different error.
        let (url, server) = serve(|s| {
            s.set_read_timeout(Some(LONG)).unwrap();
            drop(s.read(&mut [0]));
        });
        let late = Err("timed out after 100ms".to_string());
        assert_eq!(posted(&url, b"{}", SHORT), late);
        server.join().unwrap();

        let (url, server) = serve(|s| {
            s.set_read_timeout(Some(Duration::from_millis(5))).unwrap();
            s.write_all(b"HTTP/1.1 200 ").unwrap();
            let end = clock::mono().after(LONG);
            while clock::mono() < end && s.write_all(b"O").is_ok() && s.read(&mut [0]).is_err() {}
        });
        assert_eq!(posted(&url, b"{}", SHORT), late);
        server.join().unwrap();

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let (_running, ended) = std::sync::mpsc::channel::<()>();
        std::thread::spawn(move || {
            let _ = ended.recv_timeout(LONG);
            drop(listener);
        });
        assert_eq!(posted(&url.parse().unwrap(), &vec![b'x'; 32 << 20], SHORT), late);
    }

    #[test]
    fn an_error_names_the_server_that_cannot_be_reached() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        drop(listener);
        let url = format!("http://{address}/x").parse().unwrap();
        let refused = Err(format!("connect to {address}: refused"));
        assert_eq!(posted(&url, b"{}", LONG), refused);
        let nowhere = Resolver::with(|_| Err(io::Error::other("Name does not resolve")));
        let url: HttpUrl = "http://nowhere.example/x".parse().unwrap();
        let error = Post::new(&url, &[], b"", LONG, PermanentStatuses::default())
            .send(&Dialer::new(&nowhere))
            .unwrap_err()
            .error
            .to_string();
        assert_eq!(
            error,
            "post to http://nowhere.example: resolve nowhere.example: there is no such name"
        );
    }

    #[test]
    fn only_the_redirect_of_google_apps_script_counts_as_delivered() {
        for (status, location, is_delivered) in [
            (
                302,
                "https://script.googleusercontent.com/macros/echo?user_content_key=a-_&lib=b",
                true,
            ),
            (307, "https://script.googleusercontent.com/macros/echo", false),
            (
                302,
                "https://accounts.google.com/ServiceLogin?continue=script.googleusercontent.com",
                false,
            ),
            (302, "https://script.googleusercontent.com.example/", false),
            (302, "/script.googleusercontent.com", false),
        ] {
            let response =
                format!("HTTP/1.1 {status} X\r\nLocation: {location}\r\nContent-Length: 0\r\n\r\n");
            let (url, server) = serve(move |s| s.write_all(response.as_bytes()).unwrap());
            assert_eq!(posted(&url, b"{}", LONG).is_ok(), is_delivered, "{status} {location}");
            server.join().unwrap();
        }
    }

    /// What a service says of itself decides, and else only that something is too large.
    #[test]
    fn what_follows_depends_on_the_status_and_the_service() {
        let service = PermanentStatuses { content: &[400], everything: &[404] };
        let pause = Duration::from_secs(7);
        let again = Retry::After(pause);
        for (status, of_service, of_others) in [
            (400, Retry::SkipMessage, again),
            (404, Retry::Hourly, again),
            (413, Retry::Shorter, Retry::Shorter),
            (429, again, again),
            (502, again, again),
        ] {
            let next = [service, PermanentStatuses::default()]
                .map(|refusals| refusals.retry_policy(status, pause));
            assert_eq!(next, [of_service, of_others], "{status}");
        }
    }
}
