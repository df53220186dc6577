//! Decides how much of a response to read and discard once the probe has its result.
//!
//! Closing a connection with unread data resets it, which many servers log as an error. Reading costs
//! traffic, though, and many agents are on metered links. So a large page is read only if it is nearby.

use crate::net::http::message::{Framing, Headers};
use crate::net::position;
use crate::probe::tcp::OpenConnection;

/// Maximum number of unneeded bytes to read from any server.
pub(super) const DRAIN_BYTES_MAX: usize = 32 * 1024;
/// Maximum size of a text that is read to its end on this host or in its LAN.
const PAGE_BYTES_MAX: usize = 1024 * 1024;
/// The allowance for the sizes of a page's chunks.
const FRAMING_BYTES_MAX: usize = 64 * 1024;

/// What the headers say about a body.
#[derive(Debug, Default)]
pub(super) struct UnreadBody {
    length: Option<u64>,
    is_text: bool,
    /// Whether a content check has read some of it, so that little may be left.
    is_begun: bool,
}

impl UnreadBody {
    pub fn new(headers: &Headers, is_begun: bool) -> UnreadBody {
        let length = match headers.framing() {
            Ok(Framing::Length(length)) => Some(length),
            _ => None,
        };
        let media_type = headers.get("content-type").unwrap_or_default().to_ascii_lowercase();
        // An event stream has no end.
        let is_text =
            media_type.starts_with(b"text/") && !media_type.starts_with(b"text/event-stream");
        UnreadBody { length, is_text, is_begun }
    }

    /// Tells `open` how much to read when it is closed.
    pub fn plan_close(&self, open: &mut OpenConnection) {
        let stream = &open.connection.stream;
        let is_nearby = || {
            let ends = stream.local().zip(stream.peer());
            ends.is_some_and(|(local, peer)| position::is_nearby(local, peer))
        };
        open.drain_limit = self.drain_limit(&is_nearby);
        if open.drain_limit > DRAIN_BYTES_MAX {
            open.let_server_finish();
        }
    }

    fn drain_limit(&self, is_nearby: &dyn Fn() -> bool) -> usize {
        let fits = |limit: usize| self.length.map(|length| length <= limit as u64);
        match fits(DRAIN_BYTES_MAX) {
            Some(true) => DRAIN_BYTES_MAX,
            _ if self.is_text && fits(PAGE_BYTES_MAX) != Some(false) && is_nearby() => {
                PAGE_BYTES_MAX + FRAMING_BYTES_MAX
            }
            Some(false) if !self.is_begun => 0,
            _ => DRAIN_BYTES_MAX,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_nearby_text_is_read_beyond_the_usual_limit() {
        for (media_type, framing, nearby_kib, far_kib) in [
            ("text/html", "Content-Length: 32768", 32, 32),
            ("Text/HTML", "Content-Length: 1048576", 1088, 0),
            ("text/html", "Content-Length: 1048577", 0, 0),
            ("text/plain; version=0.0.4", "Transfer-Encoding: chunked", 1088, 32),
            ("text/event-stream", "Transfer-Encoding: chunked", 32, 32),
            ("image/jpeg", "Content-Length: 32769", 0, 0),
        ] {
            let head = format!("Content-Type: {media_type}\r\n{framing}\r\n\r\n");
            let mut headers = Headers::default();
            headers.read_from(&mut head.as_bytes(), &mut 1000).unwrap();
            let body = UnreadBody::new(&headers, false);
            let limits = [true, false].map(|is_nearby| body.drain_limit(&|| is_nearby) / 1024);
            assert_eq!(limits, [nearby_kib, far_kib], "{head}");
        }
    }
}
