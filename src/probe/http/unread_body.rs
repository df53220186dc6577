//! Reads and discards the start of what is left of a response, once the probe has its latency.
//!
//! That reveals a page that breaks off or stalls. It also avoids the reset with which a connection
//! closes if it has unread data, and which many servers log as an error. Reading costs traffic,
//! though, and many agents are on metered links. So a large page is read only if it is nearby.

use std::io::ErrorKind;
use std::time::Duration;

use crate::net::http::exchange::ConnectionReader;
use crate::net::http::message::{Body, Framing, Headers, MessageError};
use crate::probe::tcp::OpenConnection;
use crate::probe::tcp::open_connection::CLOSE_WAIT;
use crate::sys::clock;

/// Maximum number of unneeded bytes to read from any server.
pub(super) const DRAIN_BYTES_MAX: usize = 32 * 1024;
/// Maximum size of a text that is read to its end on this host or in its LAN.
const PAGE_BYTES_MAX: usize = 1024 * 1024;
/// The allowance for the sizes of a page's chunks.
const FRAMING_BYTES_MAX: usize = 64 * 1024;
/// So much of a body travels with its headers, and therefore costs no traffic to read.
const FIRST_BYTES: u64 = 1024;
/// The media types whose bodies have no end.
const STREAM_TYPES: [&[u8]; 2] = [b"text/event-stream", b"multipart/x-mixed-replace"];

/// The plan for the rest of a body.
#[derive(Debug)]
pub(super) struct UnreadBody {
    /// How the end is marked. A stream has none, whatever its headers say.
    framing: Framing,
    /// The number of bytes that may be read.
    drain_limit: usize,
    /// How many of those have been read, unless that has reached the end.
    drained: usize,
}

impl UnreadBody {
    /// `is_begun` is whether a content check reads some of the body first, so that little may be left.
    pub fn new(
        framing: Framing,
        headers: &Headers,
        is_begun: bool,
        is_nearby: &dyn Fn() -> bool,
    ) -> UnreadBody {
        let media_type = headers.get("content-type").unwrap_or_default().to_ascii_lowercase();
        let is_stream = STREAM_TYPES.iter().any(|stream| media_type.starts_with(stream));
        let is_text = media_type.starts_with(b"text/") && !is_stream;
        let fits = |limit: usize| match framing {
            Framing::Length(length) => Some(length <= limit as u64),
            Framing::Chunked | Framing::Unmarked => None,
        };
        let drain_limit = match fits(DRAIN_BYTES_MAX) {
            Some(true) => DRAIN_BYTES_MAX,
            _ if is_text && fits(PAGE_BYTES_MAX) != Some(false) && is_nearby() => {
                PAGE_BYTES_MAX + FRAMING_BYTES_MAX
            }
            Some(false) if !is_begun => 0,
            _ => DRAIN_BYTES_MAX,
        };
        let framing = if is_stream { Framing::Unmarked } else { framing };
        UnreadBody { framing, drain_limit, drained: 0 }
    }

    /// Reads as much of `body` as the plan allows, if its end can be recognised.
    ///
    /// # Errors
    ///
    /// Fails if the body breaks off. One with a length also fails if it stalls within its first
    /// [`DRAIN_BYTES_MAX`], which means that the last third of the probe's `timeout` brought
    /// nothing. A page that is still arriving over a slow line passes.
    pub fn drain(
        &mut self,
        body: &mut Body<&mut ConnectionReader<'_>>,
        timeout: Duration,
    ) -> Result<(), MessageError> {
        if self.framing == Framing::Unmarked {
            return Ok(());
        }
        let start = body.bytes_read();
        let deadline = body.source_mut().connection.stream.deadline;
        while body.bytes_read() < FIRST_BYTES.max(start + self.drain_limit as u64) {
            let is_awaited = body.bytes_read() < DRAIN_BYTES_MAX as u64;
            if !is_awaited {
                let paused_at = clock::mono().after(CLOSE_WAIT);
                body.source_mut().connection.stream.deadline = deadline.min(paused_at);
            }
            match body.next_piece() {
                Ok([]) => return Ok(()),
                Ok(_) => {}
                Err(MessageError::Io(error)) if error.kind() == ErrorKind::TimedOut => {
                    let last_received = body.source_mut().connection.stream.last_received;
                    let has_stalled = is_awaited && deadline.since(last_received) >= timeout / 3;
                    if has_stalled && self.framing != Framing::Chunked {
                        return Err(error.into());
                    }
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        self.drained = (body.bytes_read() - start) as usize;
        Ok(())
    }

    /// Tells `open` how much to read when it is closed.
    pub fn plan_close(&self, open: &mut OpenConnection) {
        open.drain_limit = self.drain_limit.saturating_sub(self.drained);
        if self.drain_limit > DRAIN_BYTES_MAX {
            open.let_server_finish();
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
            let limits = [true, false].map(|is_nearby| {
                let framing = headers.framing().unwrap();
                UnreadBody::new(framing, &headers, false, &|| is_nearby).drain_limit / 1024
            });
            assert_eq!(limits, [nearby_kib, far_kib], "{head}");
        }
    }
}
