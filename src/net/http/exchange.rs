//! Sends one request on an open connection and reads its response. Checks, webhooks and exports all
//! use this client.
//!
//! The response is read in stages: status, headers, body. A caller that stops after one stage never
//! waits for the next. The connection's deadline bounds all of them.

use std::io::{self, BufRead, Read};

use super::message::{Body, Framing, Headers, MessageError, read_line};
use crate::net::connection::Connection;

/// Maximum size of a response's status line and headers, including any interim responses. curl has
/// the same limit.
pub const RESPONSE_HEAD_BYTES_MAX: usize = 300 * 1024;
const VERSION_PREFIX: &[u8] = b"HTTP/1.";
const USER_AGENT: &str = concat!("tcpmon/", env!("CARGO_PKG_VERSION"));

/// A request to send. The caller must have checked that no part contains a line break.
#[derive(Clone, Copy)]
pub struct ClientRequest<'a> {
    pub method: &'a str,
    /// The path and query.
    pub target: &'a str,
    /// The value of the `Host` header.
    pub host: &'a str,
    /// Additional headers. A `Host`, `User-Agent` or `Connection` header replaces the default one.
    pub headers: &'a [(&'a str, &'a str)],
    /// The value of the `Cookie` header, which is omitted if it is empty. Cookies need not be UTF-8.
    pub cookies: &'a [u8],
    /// The request body. If it is `None`, no `Content-Length` header is sent.
    pub body: Option<&'a [u8]>,
}

impl ClientRequest<'_> {
    /// Serializes the request, so that it can be sent with one write.
    pub fn to_bytes(self) -> Vec<u8> {
        let body = self.body.unwrap_or_default();
        let mut head = String::with_capacity(256 + body.len());
        head.extend([self.method, " ", self.target, " HTTP/1.1\r\n"]);
        // Remove the zone (`%eth0`) from a link-local address, because it has no meaning for the
        // server (RFC 6874, section 4).
        let host = match self.host.split_once('%').zip(self.host.split_once(']')) {
            Some(((address, _), (_, port))) => &format!("{address}]{port}"),
            None => self.host,
        };
        let defaults = [("Host", host), ("User-Agent", USER_AGENT), ("Connection", "close")];
        for (name, default) in defaults {
            let custom = self.headers.iter().find(|header| header.0.eq_ignore_ascii_case(name));
            head.extend([name, ": ", custom.map_or(default, |header| header.1), "\r\n"]);
        }
        if self.body.is_some() {
            head += &format!("Content-Length: {}\r\n", body.len());
        }
        for (name, value) in self.headers {
            if !defaults.iter().any(|default| default.0.eq_ignore_ascii_case(name)) {
                head.extend([name, ": ", value, "\r\n"]);
            }
        }

        let mut bytes = head.into_bytes();
        if !self.cookies.is_empty() {
            bytes.extend([b"Cookie: ", self.cookies, b"\r\n"].concat());
        }
        bytes.extend_from_slice(b"\r\n");

        bytes.extend_from_slice(body);
        bytes
    }
}

/// The reason why no response status was received.
#[derive(Debug)]
pub enum ExchangeError {
    Send(io::Error),
    Receive(MessageError),
    /// The server responded in another protocol. Contains the first line, which may be incomplete.
    NotHttp(Vec<u8>),
}

/// Decides whether to read on, given how many bytes of a response's status line and headers have arrived.
pub type HeadCheck<'c> = &'c dyn Fn(usize) -> io::Result<()>;

/// Sends `request`, and reads the response up to the end of its status line.
pub fn send<'c>(
    connection: &'c mut Connection,
    request: ClientRequest<'_>,
    head_check: Option<HeadCheck<'c>>,
) -> Result<Response<ConnectionReader<'c>>, ExchangeError> {
    let sent = connection.send(&request.to_bytes());
    let reader =
        ConnectionReader { connection, buffer: Vec::new(), consumed: 0, received: 0, head_check };
    // Try to read the response even if sending failed, because a server may reject a request and
    // close the connection before reading all of it. Its response or TLS alert is then more
    // informative than the send error.
    match (Response::read(reader, request.method), sent) {
        (Err(ExchangeError::Receive(error)), Err(send_error)) if !is_unsupported(&error) => {
            Err(ExchangeError::Send(send_error))
        }
        (response, _) => response,
    }
}

fn is_unsupported(error: &MessageError) -> bool {
    matches!(error, MessageError::Io(error) if error.kind() == io::ErrorKind::Unsupported)
}

/// An HTTP response whose status line has been read. The headers and body may still be unread.
pub struct Response<S> {
    pub status: u16,
    /// Empty until [`Response::read_headers`] is called.
    pub headers: Headers,
    source: S,
    /// How many more bytes of headers may be read before the size limit is reached.
    budget: usize,
    has_body: bool,
}

impl<S: BufRead> Response<S> {
    /// Reads the status line of the final response to a `method` request. Interim responses such as
    /// `100 Continue` are skipped (RFC 9110, section 15.2).
    pub fn read(mut source: S, method: &str) -> Result<Response<S>, ExchangeError> {
        let mut budget = RESPONSE_HEAD_BYTES_MAX;
        let mut status = read_status(&mut source, &mut budget)?;
        // Unlike other 1xx responses, 101 (Switching Protocols) is not followed by a final one.
        while status / 100 == 1 && status != 101 {
            let mut interim = Headers::default();
            interim.read_from(&mut source, &mut budget).map_err(ExchangeError::Receive)?;
            status = read_status(&mut source, &mut budget)?;
        }
        let has_body = method != "HEAD" && !matches!(status, 101 | 204 | 304);
        Ok(Response { status, headers: Headers::default(), source, budget, has_body })
    }

    /// Reads the headers. Call this at most once, and before [`Response::body`].
    pub fn read_headers(&mut self) -> Result<(), MessageError> {
        self.headers.read_from(&mut self.source, &mut self.budget)
    }

    /// Returns how the end of the body is marked. The headers must have been read.
    pub fn framing(&self) -> Result<Framing, MessageError> {
        if self.has_body { self.headers.framing() } else { Ok(Framing::Length(0)) }
    }

    /// Returns a reader for the body.
    pub fn body(&mut self) -> Result<Body<&mut S>, MessageError> {
        let framing = self.framing()?;
        Ok(Body::new(&mut self.source, framing))
    }
}

impl Response<ConnectionReader<'_>> {
    /// Returns the connection, for example to change its deadline.
    pub fn connection(&mut self) -> &mut Connection {
        self.source.connection
    }
}

/// Reads a status line and returns its code, subtracting the bytes read from `budget`. The line is
/// accepted even if the server closes the connection before the line ending.
fn read_status(source: &mut dyn BufRead, budget: &mut usize) -> Result<u16, ExchangeError> {
    // Check the first bytes without waiting for a complete line, because a server that speaks
    // another protocol may never send a line feed.
    let start = source.fill_buf().map_err(|error| ExchangeError::Receive(error.into()))?;
    if !start.starts_with(VERSION_PREFIX) && !VERSION_PREFIX.starts_with(start) {
        let line = start.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
        return Err(ExchangeError::NotHttp(line.to_vec()));
    }

    let mut line = Vec::new();
    let outcome = read_line(source, &mut line, budget);
    match (parse_status(&line), outcome) {
        (Some(status), Ok(()) | Err(MessageError::Truncated)) => Ok(status),
        (_, Err(error)) => Err(ExchangeError::Receive(error)),
        (None, Ok(())) => Err(ExchangeError::NotHttp(line)),
    }
}

/// Parses the code from a status line such as `HTTP/1.1 200 OK`. The reason phrase is optional.
fn parse_status(line: &[u8]) -> Option<u16> {
    let after_version = line.strip_prefix(VERSION_PREFIX)?.get(1..)?.strip_prefix(b" ")?;
    let code = after_version.trim_ascii_start().split(|byte| !byte.is_ascii_digit()).next()?;
    let status = std::str::from_utf8(code).ok()?.parse().ok()?;
    (100..=999).contains(&status).then_some(status)
}

/// Buffers the input of a connection.
pub struct ConnectionReader<'c> {
    pub connection: &'c mut Connection,
    buffer: Vec<u8>,
    consumed: usize,
    received: usize,
    /// The reader's owner removes this once it has the headers.
    pub head_check: Option<HeadCheck<'c>>,
}

impl BufRead for ConnectionReader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.consumed == self.buffer.len() {
            if let Some(check) = self.head_check {
                check(self.received)?;
            }
            self.buffer = self.connection.receive()?;
            self.received = self.received.saturating_add(self.buffer.len());
            self.consumed = 0;
        }
        Ok(&self.buffer[self.consumed..])
    }

    fn consume(&mut self, count: usize) {
        self.consumed += count;
    }
}

impl Read for ConnectionReader<'_> {
    fn read(&mut self, output: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(output)?;
        self.consume(count);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_custom_header_replaces_the_default_of_the_same_name() {
        let headers = [("X-Key", "1"), ("host", "shop"), ("USER-AGENT", "me")];
        let request = ClientRequest {
            method: "PUT",
            target: "/a",
            host: "h",
            headers: &headers,
            cookies: b"",
            body: None,
        };
        let head = "PUT /a HTTP/1.1\r\nHost: shop\r\nUser-Agent: me\r\nConnection: close\r\n";
        assert_eq!(request.to_bytes(), format!("{head}X-Key: 1\r\n\r\n").as_bytes());
        let with_body = ClientRequest { body: Some(b"ok"), ..request }.to_bytes();
        assert_eq!(with_body, format!("{head}Content-Length: 2\r\nX-Key: 1\r\n\r\nok").as_bytes());
    }

    #[test]
    fn the_final_status_is_read() {
        let endless = "HTTP/1.1 100 Continue\r\n\r\n".repeat(RESPONSE_HEAD_BYTES_MAX / 20);
        for (text, expected) in [
            ("HTTP/1.1 200 OK\r\n", "200"),
            ("HTTP/1.0 404\n", "404"),
            ("HTTP/1.1  204", "204"),
            (
                "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 100\n\nHTTP/1.1 502 \r\n",
                "502",
            ),
            ("HTTP/1.1 101 Switching Protocols\r\n", "101"),
            ("", "Receive(Truncated)"),
            ("HTTP/1.1 20", "Receive(Truncated)"),
            ("HTTP/1.1 100 Continue\r\n\r\n", "Receive(Truncated)"),
            (&endless, "Receive(TooLong)"),
            ("HTTP/1.1 2000 OK\r\n", "NotHttp"),
            ("HTTP/1.1 OK\r\n", "NotHttp"),
            ("\x15\x03\x01", "NotHttp"),
        ] {
            let outcome = match Response::read(text.as_bytes(), "GET") {
                Ok(response) => response.status.to_string(),
                Err(error) => format!("{error:?}"),
            };
            assert!(outcome.starts_with(expected), "{:?}: {outcome}", text.get(..40));
        }
    }

    #[test]
    fn some_responses_have_no_body_whatever_their_length() {
        for (method, status, expected) in [("GET", 200, "ok"), ("HEAD", 200, ""), ("GET", 304, "")]
        {
            let text = format!("HTTP/1.1 {status}\r\nContent-Length: 2\r\n\r\nok");
            let mut response = Response::read(text.as_bytes(), method).unwrap();
            response.read_headers().unwrap();
            assert_eq!(response.body().unwrap().next_piece().unwrap(), expected.as_bytes());
        }
    }
}
