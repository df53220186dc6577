//! The record layer (RFC 8446, section 5): reads and decrypts records, and reassembles handshake
//! messages.

use std::io::{self, Read};

use super::bytes::Bytes;
use super::keys::{DATA, TrafficKeys};
use super::protocol_error;
use super::refusal::Alert;

const HEADER_LEN: usize = 5;
/// Maximum length of a record's payload: 2^14 bytes plus the encryption overhead.
const CONTENT_LEN_MAX: usize = (1 << 14) + 256;
/// Maximum length of one handshake message with its header. OpenSSL, and so curl, has the same limit
/// for a list of certificates or of their issuers.
const MESSAGE_LEN_MAX: usize = 4 + 100 * 1024;
/// Maximum total size of the handshake, alert and other control records on one connection. It leaves
/// space for every message that may be long.
const MESSAGES_LEN_MAX: usize = 512 * 1024;

/// Minimum size of a read. A single read then usually returns all the records that the server sent
/// together.
const READ_BYTES_MIN: usize = 4096;

pub const CHANGE_CIPHER: u8 = 20;
pub const ALERT: u8 = 21;
pub const HANDSHAKE: u8 = 22;

pub const CLOSE_NOTIFY: u8 = 0;
/// The `unrecognized_name` alert. If it is only a warning, the server continues with its default
/// certificate.
const UNRECOGNIZED_NAME: u8 = 112;

/// The receiving side of a TLS connection.
#[derive(Debug, Default)]
pub struct RecordLayer {
    /// The bytes that have been received but not processed, starting with the next record.
    raw: Vec<u8>,
    /// The current keys, or `None` before encryption starts.
    keys: Option<TrafficKeys>,
    /// In TLS 1.2, the keys that the next ChangeCipherSpec activates.
    pub pending_keys: Option<TrafficKeys>,
    /// Buffered handshake messages, the last of which may be incomplete.
    messages: Vec<u8>,
    /// The number of bytes received so far, excluding application data.
    overhead: usize,
}

impl RecordLayer {
    /// Returns the next application data or handshake message with its content type, or `None` at
    /// the end of the stream.
    ///
    /// The call can be retried after an I/O error such as a timeout without losing data.
    pub fn next(&mut self, stream: &mut impl Read) -> io::Result<Option<(u8, Vec<u8>)>> {
        loop {
            if let Some(message) = self.message() {
                if message.len() > MESSAGE_LEN_MAX {
                    return Err(protocol_error("TLS handshake message longer than 100 KiB"));
                }
                return Ok(Some((HANDSHAKE, message)));
            }
            let Some((kind, content)) = self.record(stream)? else { return Ok(None) };
            match (kind, &content[..]) {
                (DATA, _) if self.keys.is_some() && !content.is_empty() => {
                    return Ok(Some((DATA, content)));
                }
                (ALERT, [_, CLOSE_NOTIFY]) => return Ok(None),
                // Alert level 1 is a warning.
                (ALERT, [1, UNRECOGNIZED_NAME]) => {}
                (ALERT, [_, alert]) => return Err(Alert(*alert).into()),
                (HANDSHAKE, _) => self.messages.extend_from_slice(&content),
                // Activate the pending TLS 1.2 keys, if any. TLS 1.3 sends ChangeCipherSpec only
                // for middlebox compatibility.
                (CHANGE_CIPHER, [1]) => {
                    if let Some(keys) = self.pending_keys.take() {
                        self.change_keys(keys)?;
                    }
                }
                // Skip empty records, which a server may send to obscure traffic patterns.
                (DATA, []) => {}
                _ => return Err(protocol_error("unexpected TLS record")),
            }
            self.overhead += HEADER_LEN + content.len();
            if self.overhead > MESSAGES_LEN_MAX {
                return Err(protocol_error("TLS handshake longer than 512 KiB"));
            }
        }
    }

    /// Removes and returns the next handshake message if it is complete.
    fn message(&mut self) -> Option<Vec<u8>> {
        let mut rest = Bytes(&self.messages);
        rest.take(1)?;
        rest.length_prefixed(3)?;
        let rest = self.messages.split_off(self.messages.len() - rest.0.len());
        Some(std::mem::replace(&mut self.messages, rest))
    }

    /// Switches to new keys. Fails if a handshake message would span the key change.
    pub fn change_keys(&mut self, keys: TrafficKeys) -> io::Result<()> {
        self.keys = Some(keys);
        if !self.messages.is_empty() {
            return Err(protocol_error("TLS message across a key change"));
        }
        Ok(())
    }

    pub fn update_keys(&mut self) -> io::Result<()> {
        let next = self.keys.as_ref().map(TrafficKeys::next);
        next.map_or(Ok(()), |keys| self.change_keys(keys))
    }

    /// Reads one record, decrypts it if encryption has started, and returns its content type and
    /// content. Returns `None` if the stream ends, even in the middle of a record.
    fn record(&mut self, stream: &mut impl Read) -> io::Result<Option<(u8, Vec<u8>)>> {
        if !self.fill(stream, HEADER_LEN)? {
            return Ok(None);
        }
        let header: [u8; HEADER_LEN] = *self.raw.first_chunk().expect("the header has been read");
        let [kind @ CHANGE_CIPHER..=DATA, 3, _, high, low] = header else {
            return Err(protocol_error("the answer is not TLS"));
        };
        let len = u16::from_be_bytes([high, low]);
        if usize::from(len) > CONTENT_LEN_MAX {
            return Err(protocol_error("TLS record too long"));
        }
        let end = HEADER_LEN + usize::from(len);
        if !self.fill(stream, end)? {
            return Ok(None);
        }
        let content = self.raw[HEADER_LEN..end].to_vec();
        self.raw.drain(..end);
        match &mut self.keys {
            // TLS 1.3 never encrypts ChangeCipherSpec.
            Some(keys) if kind != CHANGE_CIPHER || keys.is_tls12() => {
                let opened = keys.open(&header, content);
                opened.map(Some).ok_or_else(|| protocol_error("TLS record can't be decrypted"))
            }
            _ => Ok(Some((kind, content))),
        }
    }

    /// Reads until at least `len` bytes are buffered. Returns `false` if the stream ends first.
    fn fill(&mut self, stream: &mut impl Read, len: usize) -> io::Result<bool> {
        while self.raw.len() < len {
            let filled = self.raw.len();
            self.raw.resize(len.max(READ_BYTES_MIN), 0);
            let outcome = stream.read(&mut self.raw[filled..]);
            self.raw.truncate(filled + outcome.as_ref().unwrap_or(&0));
            match outcome {
                Ok(0) => return Ok(false),
                Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
        Ok(true)
    }
}
