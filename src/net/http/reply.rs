//! What is answered: status, headers and body (RFC 9110, RFC 9112). The connection ends with it.
//!
//! Always: browsers do not guess the type of a reply, and a page loads nothing unless it says so
//! itself.

use crate::base::error::Error;
use crate::base::units::http_date;
use crate::model::Wall;

/// What a page may load, be loaded into and send to: nothing.
const POLICY: (&str, &str) =
    ("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'");
const ORIGIN: (&str, &str) = ("Cross-Origin-Resource-Policy", "same-origin");

pub const TEXT: &str = "text/plain; charset=utf-8";
pub const HTML: &str = "text/html; charset=utf-8";
pub const JSON: &str = "application/json";
pub const SVG: &str = "image/svg+xml";
pub const ATOM: &str = "application/atom+xml";
pub const EVENTS: &str = "text/event-stream";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    pub status: u16,
    kind: &'static str,
    pub body: Vec<u8>,
    headers: Vec<(&'static str, String)>,
    /// Why something failed here: for the log, and for whoever may see everything.
    pub cause: Option<String>,
}

impl Reply {
    /// 200, of a media type; never kept by the client.
    pub fn new(kind: &'static str, body: impl Into<Vec<u8>>) -> Reply {
        Reply { status: 200, kind, body: body.into(), headers: Vec::new(), cause: None }
    }

    /// Something failed here. Strangers are told only that, as the cause may name files.
    pub fn failure(status: u16, cause: &Error) -> Reply {
        let text = "this can't be answered now; the log of the program says why";
        Reply { cause: Some(cause.to_string()), ..Reply::text(status, text) }
    }

    /// The same for whoever may see everything: with the cause of a failure.
    pub fn explained(self) -> Reply {
        let body = self.cause.as_ref().map(|cause| format!("{cause}\n").into_bytes());
        Reply { body: body.unwrap_or(self.body), ..self }
    }

    pub fn text(status: u16, text: &str) -> Reply {
        Reply { status, ..Reply::new(TEXT, format!("{text}\n")) }
    }

    /// The same status and headers with another body.
    pub fn saying(self, kind: &'static str, body: String) -> Reply {
        Reply { kind, body: body.into(), ..self }
    }

    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Reply {
        self.headers.push((name, value.into()));
        self
    }

    pub fn head(&self, now: Wall) -> String {
        let mut head = format!(
            "HTTP/1.1 {} {}\r\nDate: {}\r\nConnection: close\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\nContent-Type: {}\r\n",
            self.status,
            reason(self.status),
            http_date(now),
            self.kind,
        );
        if self.kind != EVENTS {
            head += &format!("Content-Length: {}\r\n", self.body.len());
        }
        let has = |name: &str| self.headers.iter().any(|(known, _)| *known == name);
        let usual = [POLICY, ORIGIN].into_iter().filter(|(name, _)| !has(name));
        let own = self.headers.iter().map(|(name, value)| (*name, value.as_str()));
        for (name, value) in usual.chain(own) {
            head += &format!("{name}: {value}\r\n");
        }
        head + "\r\n"
    }
}

/// What a status means (RFC 9110, section 15).
pub fn reason(status: u16) -> &'static str {
    match status {
        200 => "OK",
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
        409 => "Conflict",
        410 => "Gone",
        413 => "Content Too Large",
        422 => "Unprocessable Content",
        429 => "Too Many Requests",
        500 => "Internal Server Error",
        502 => "Bad Gateway",
        504 => "Gateway Timeout",
        503 => "Service Unavailable",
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
        let own = reply.with("Content-Security-Policy", "own").with("X", "y").head(Wall(0));
        assert!(own.ends_with("\r\nContent-Security-Policy: own\r\nX: y\r\n\r\n"));
        assert_eq!(own.matches("Content-Security-Policy").count(), 1);
        assert!(!Reply::new(EVENTS, "").head(Wall(0)).contains("Content-Length"));
    }

    #[test]
    fn only_an_explained_failure_has_its_cause_in_the_body() {
        let failure = Reply::failure(500, &Error::new("open /etc/x: permission denied"));
        let text = |reply: &Reply| String::from_utf8(reply.body.clone()).unwrap();
        assert!(!text(&failure).contains("/etc"), "{}", text(&failure));
        assert_eq!(text(&failure.explained()), "open /etc/x: permission denied\n");
        assert_eq!(text(&Reply::text(404, "x").explained()), "x\n");
    }
}
