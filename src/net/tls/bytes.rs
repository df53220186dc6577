//! Bounds-checked reading and writing of the integers and length-prefixed fields in TLS.

/// A cursor over untrusted bytes. Its methods return `None` if too few bytes remain.
#[derive(Debug, Clone, Copy)]
pub struct Bytes<'a>(pub &'a [u8]);

impl<'a> Bytes<'a> {
    pub fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    /// Reads a big-endian integer of `bytes` bytes, at most four.
    pub fn number(&mut self, bytes: usize) -> Option<usize> {
        let digits = self.take(bytes)?;
        Some(digits.iter().fold(0, |number, digit| number << 8 | usize::from(*digit)))
    }

    /// Reads a length-prefixed field. `bytes` is the size of the length prefix.
    pub fn length_prefixed(&mut self, bytes: usize) -> Option<&'a [u8]> {
        let count = self.number(bytes)?;
        self.take(count)
    }
}

/// Appends the output of `fill`, preceded by its length as an integer of `bytes` bytes.
pub fn write_length_prefixed(out: &mut Vec<u8>, bytes: usize, fill: impl FnOnce(&mut Vec<u8>)) {
    let at = out.len();
    out.resize(at + bytes, 0);
    fill(out);
    let count = (out.len() - at - bytes).to_be_bytes();
    out[at..at + bytes].copy_from_slice(&count[count.len() - bytes..]);
}

/// Encodes a handshake message with its type and length.
pub fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    let mut out = vec![kind];
    write_length_prefixed(&mut out, 3, |out| out.extend_from_slice(body));
    out
}

/// Frames `content` as a record without encrypting it. `start` is the record's type and version.
pub fn frame_record(start: [u8; 3], content: &[u8]) -> Vec<u8> {
    let mut record = start.to_vec();
    write_length_prefixed(&mut record, 2, |out| out.extend_from_slice(content));
    record
}
