//! HTTP responses (RFC 9110, RFC 9112).
//!
//! Every response closes the connection and disables MIME sniffing. Its content security policy
//! forbids loading any resources, unless the handler sets its own.

use crate::base::error::Error;
use crate::base::units::http_date;
use crate::model::Wall;

/// Security headers that are sent unless the handler overrides them. They prevent a page from
/// loading anything and from being embedded by another site.
const DEFAULT_HEADERS: [(&str, &str); 2] = [
    ("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'"),
    ("Cross-Origin-Resource-Policy", "same-origin"),
];

pub const TEXT: &str = "text/plain; charset=utf-8";
pub const HTML: &str = "text/html; charset=utf-8";
pub const JSON: &str = "application/json";
pub const SVG: &str = "image/svg+xml";
pub const ATOM: &str = "application/atom+xml";
pub const EVENTS: &str = "text/event-stream";

/// An HTTP response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    pub status: u16,
    media_type: &'static str,
    pub body: Vec<u8>,
    headers: Vec<(&'static str, String)>,
    /// The cause of an internal error. It is logged, and shown only to fully authorized clients.
    pub cause: Option<String>,
}

impl Reply {
    /// Creates an uncacheable 200 response with the given media type.
    pub fn new(media_type: &'static str, body: impl Into<Vec<u8>>) -> Reply {
        Reply { status: 200, media_type, body: body.into(), headers: Vec::new(), cause: None }
    }

    /// Creates a response for an internal error. The body omits the cause, which may name files.
    pub fn failure(status: u16, cause: &Error) -> Reply {
        let text = "this request failed; see the program's log for the cause";
        Reply { cause: Some(cause.to_string()), ..Reply::text(status, text) }
    }

    /// Replaces the body with the error's underlying cause, if there is one. This reveals internal
    /// details, so use it only for fully authorized clients.
    pub fn with_cause_in_body(mut self) -> Reply {
        if let Some(cause) = &self.cause {
            self.body = format!("{cause}\n").into_bytes();
        }
        self
    }

    pub fn text(status: u16, text: &str) -> Reply {
        Reply { status, ..Reply::new(TEXT, format!("{text}\n")) }
    }

    /// Replaces the body and its media type, keeping the status and headers.
    pub fn with_body(self, media_type: &'static str, body: String) -> Reply {
        Reply { media_type, body: body.into(), ..self }
    }

    /// Adds a header.
    pub fn with_header(mut self, name: &'static str, value: impl Into<String>) -> Reply {
        self.headers.push((name, value.into()));
        self
    }

    /// Serializes the status line and headers, including the blank line that ends them.
    pub fn head(&self, now: Wall) -> String {
        let mut head = format!(
            "HTTP/1.1 {} {}\r\nDate: {}\r\nConnection: close\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\nContent-Type: {}\r\n",
            self.status,
            reason_phrase(self.status),
            http_date(now),
            self.media_type,
        );
        if self.media_type != EVENTS {
            head += &format!("Content-Length: {}\r\n", self.body.len());
        }
        for (name, value) in DEFAULT_HEADERS {
            if !self.headers.iter().any(|(custom, _)| *custom == name) {
                head += &format!("{name}: {value}\r\n");
            }
        }
        for (name, value) in &self.headers {
            head += &format!("{name}: {value}\r\n");
        }
        head + "\r\n"
    }
}

/// Formats a status with its standard reason phrase, rather than the server's, which could be any
/// text.
pub fn describe_status(status: u16) -> String {
    format!("{status} {}", reason_phrase(status)).trim_end().to_string()
}

/// Returns the reason phrase of a common status code (RFC 9110, section 15), or an empty string.
pub fn reason_phrase(status: u16) -> &'static str {
    match status {
        200 => "OK",
        201 => "Created",
        202 => "Accepted",
        204 => "No Content",
        301 => "Moved Permanently",
        302 => "Found",
        303 => "See Other",
        307 => "Temporary Redirect",
        308 => "Permanent Redirect",
        400 => "Bad Request",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        406 => "Not Acceptable",
        407 => "Proxy Authentication Required",
        408 => "Request Timeout",
        409 => "Conflict",
        410 => "Gone",
        413 => "Content Too Large",
        415 => "Unsupported Media Type",
        421 => "Misdirected Request",
        422 => "Unprocessable Content",
        429 => "Too Many Requests",
        431 => "Request Header Fields Too Large",
        500 => "Internal Server Error",
        501 => "Not Implemented",
        502 => "Bad Gateway",
        503 => "Service Unavailable",
        504 => "Gateway Timeout",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_has_the_expected_headers() {
        let text = "HTTP/1.1 200 OK\r\nDate: Sat, 22 Nov 2025 14:00:00 GMT\r\nConnection: close\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\nContent-Type: application/json\r\nContent-Length: 2\r\nContent-Security-Policy: default-src 'none'; frame-ancestors 'none'\r\nCross-Origin-Resource-Policy: same-origin\r\n\r\n";
        let reply = Reply::new(JSON, "{}");
        assert_eq!(reply.head(Wall(1_763_820_000_123)), text);
        let own =
            reply.with_header("Content-Security-Policy", "own").with_header("X", "y").head(Wall(0));
        assert!(own.ends_with("\r\nContent-Security-Policy: own\r\nX: y\r\n\r\n"));
        assert_eq!(own.matches("Content-Security-Policy").count(), 1);
        assert!(!Reply::new(EVENTS, "").head(Wall(0)).contains("Content-Length"));
    }

    #[test]
    fn only_an_explained_failure_has_its_cause_in_the_body() {
        let failure = Reply::failure(500, &Error::new("open /etc/x: permission denied"));
        let text = |reply: &Reply| String::from_utf8(reply.body.clone()).unwrap();
        assert!(!text(&failure).contains("/etc"), "{}", text(&failure));
        assert_eq!(text(&failure.with_cause_in_body()), "open /etc/x: permission denied\n");
        assert_eq!(text(&Reply::text(404, "x").with_cause_in_body()), "x\n");
    }
}
