//! Reads the lines, headers and bodies of HTTP/1.1 messages (RFC 9112), for both client and server.
//!
//! The parser accepts what real devices send, such as lines that end in a bare line feed, folded
//! headers and values in any encoding. It keeps malformed header lines, so that the client can skip
//! them and the server can reject them. All buffers have a limit.

use std::io::{self, BufRead, Read};

use super::chunks::{ChunkHeader, ChunkSize};
use crate::base::text::http::{is_header_value, is_token};

/// The reason that a message could not be read.
#[derive(Debug)]
pub enum MessageError {
    Io(io::Error),
    /// The peer closed the connection before the end of the message.
    Truncated,
    /// A line or the header section exceeds its size limit.
    TooLong,
    /// The body's framing is invalid. The string names the invalid element.
    Malformed(&'static str),
}

impl From<io::Error> for MessageError {
    fn from(error: io::Error) -> MessageError {
        MessageError::Io(error)
    }
}

/// Appends a line to `output`, without its line ending, and subtracts the bytes read from `budget`.
///
/// After an error, `output` contains the part of the line that has arrived.
pub fn read_line(
    source: &mut dyn BufRead,
    output: &mut Vec<u8>,
    budget: &mut usize,
) -> Result<(), MessageError> {
    let count = source.take(*budget as u64).read_until(b'\n', output)?;
    *budget -= count;
    if count == 0 || !output.ends_with(b"\n") {
        return Err(if *budget == 0 { MessageError::TooLong } else { MessageError::Truncated });
    }
    output.pop();
    if count > 1 && output.ends_with(b"\r") {
        output.pop();
    }
    Ok(())
}

/// The header section of a message.
#[derive(Clone, Default)]
pub struct Headers {
    /// One header per line, each followed by a line feed.
    lines: Vec<u8>,
}

/// One header, without the whitespace around its value.
pub struct Header<'a> {
    pub name: &'a [u8],
    pub value: &'a [u8],
}

impl Headers {
    /// Reads headers up to and including the empty line that ends them, in at most `budget` bytes.
    /// The bytes read are deducted from `budget`.
    ///
    /// After an error, the headers that had arrived completely are still available.
    pub fn read_from(
        &mut self,
        source: &mut dyn BufRead,
        budget: &mut usize,
    ) -> Result<(), MessageError> {
        loop {
            let start = self.lines.len();
            if let Err(error) = read_line(source, &mut self.lines, budget) {
                self.lines.truncate(start);
                return Err(error);
            }
            match self.lines.get(start) {
                None => return Ok(()),
                // Join a line that starts with whitespace to the previous header (RFC 9112, section
                // 5.2).
                Some(b' ' | b'\t') if start > 0 => self.lines[start - 1] = b' ',
                Some(_) => {}
            }
            self.lines.push(b'\n');
        }
    }

    /// Returns each header in order, or `None` in place of a malformed line.
    pub fn iter(&self) -> impl Iterator<Item = Option<Header<'_>>> {
        self.lines().map(parse_header)
    }

    /// Returns the values of all well-formed headers with this name, ignoring case.
    pub fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        let candidates = self.lines().filter(|line| line.get(name.len()) == Some(&b':'));
        let is_named = |header: &Header<'_>| header.name.eq_ignore_ascii_case(name.as_bytes());
        candidates.filter_map(parse_header).filter(is_named).map(|header| header.value)
    }

    /// Returns the value of the first header with this name.
    pub fn get<'a>(&'a self, name: &'a str) -> Option<&'a [u8]> {
        self.values(name).next()
    }

    /// Returns the items of a header whose value is a comma-separated list.
    pub fn list<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        let items = self.values(name).flat_map(|value| value.split(|byte| *byte == b','));
        items.map(<[u8]>::trim_ascii).filter(|item| !item.is_empty())
    }

    /// Returns how the end of the body is marked (RFC 9112, section 6.3).
    ///
    /// Fails if the framing depends on `Content-Length` and its values are invalid or disagree.
    pub fn framing(&self) -> Result<Framing, MessageError> {
        if let Some(coding) = self.list("transfer-encoding").last() {
            if coding.eq_ignore_ascii_case(b"chunked") {
                return Ok(Framing::Chunked);
            }
            if !coding.eq_ignore_ascii_case(b"identity") {
                return Ok(Framing::Unmarked);
            }
        }
        let mut framing = Framing::Unmarked;
        for digits in self.list("content-length") {
            match parse_number(digits).map(Framing::Length) {
                Some(length) if framing == Framing::Unmarked || framing == length => {
                    framing = length;
                }
                _ => return Err(MessageError::Malformed("Content-Length")),
            }
        }
        Ok(framing)
    }

    fn lines(&self) -> impl Iterator<Item = &[u8]> {
        self.lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty())
    }
}

fn parse_header(line: &[u8]) -> Option<Header<'_>> {
    let colon = line.iter().position(|byte| *byte == b':')?;
    let name = &line[..colon];
    let value = line[colon + 1..].trim_ascii();
    (is_token(name) && is_header_value(value)).then_some(Header { name, value })
}

/// Parses digits without a sign or whitespace.
fn parse_number(digits: &[u8]) -> Option<u64> {
    let digits = std::str::from_utf8(digits).ok()?;
    if digits.starts_with('+') {
        return None;
    }
    digits.parse().ok()
}

/// How the end of a body is marked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Framing {
    Length(u64),
    Chunked,
    /// The body has no framing. A response body then ends when the server closes the connection,
    /// and a request has no body.
    Unmarked,
}

/// Reads a body piece by piece, without copying it.
pub struct Body<S> {
    source: S,
    framing: Framing,
    bytes_read: u64,
    /// The number of bytes left in the body or in its current chunk.
    remaining: u64,
    /// The length of the slice that was returned last. Those bytes have not yet been consumed from
    /// the source's buffer.
    lent: usize,
    next_chunk: ChunkHeader,
}

impl<S: BufRead> Body<S> {
    pub fn new(source: S, framing: Framing) -> Body<S> {
        let remaining = match framing {
            Framing::Length(length) => length,
            Framing::Chunked => 0,
            Framing::Unmarked => u64::MAX,
        };
        let next_chunk = ChunkHeader::default();
        Body { source, framing, bytes_read: 0, remaining, lent: 0, next_chunk }
    }

    /// Returns the number of bytes that have been read, including the sizes of chunks.
    pub fn bytes_read(&self) -> u64 {
        self.bytes_read
    }

    pub fn source_mut(&mut self) -> &mut S {
        &mut self.source
    }

    /// Returns the next bytes of the body, or an empty slice at its end. Trailers are not read.
    pub fn next_piece(&mut self) -> Result<&[u8], MessageError> {
        self.source.consume(std::mem::take(&mut self.lent));
        if self.remaining == 0 && self.framing == Framing::Chunked {
            self.remaining = self.read_chunk_size()?;
            if self.remaining == 0 {
                // An empty chunk ends the body. Later calls must not read another chunk size.
                self.framing = Framing::Length(0);
            }
        }
        if self.remaining == 0 {
            return Ok(&[]);
        }

        let available = self.source.fill_buf()?;
        if available.is_empty() && self.framing != Framing::Unmarked {
            return Err(MessageError::Truncated);
        }
        self.lent = self.remaining.min(available.len() as u64) as usize;
        self.remaining -= self.lent as u64;
        self.bytes_read += self.lent as u64;
        Ok(&available[..self.lent])
    }

    /// Appends the rest of the body to `output`. If `output` would exceed `len_max`, this appends
    /// as much as fits and fails with [`MessageError::TooLong`].
    pub fn read_to_end(
        &mut self,
        output: &mut Vec<u8>,
        len_max: usize,
    ) -> Result<(), MessageError> {
        loop {
            let piece = self.next_piece()?;
            if piece.is_empty() {
                return Ok(());
            }
            let free = len_max.saturating_sub(output.len());
            output.extend_from_slice(&piece[..piece.len().min(free)]);
            if piece.len() > free {
                return Err(MessageError::TooLong);
            }
        }
    }

    fn read_chunk_size(&mut self) -> Result<u64, MessageError> {
        let mut header = std::mem::replace(&mut self.next_chunk, ChunkHeader::after_chunk());
        for byte in (&mut self.source).bytes() {
            self.bytes_read += 1;
            match header.push(byte?) {
                ChunkSize::Incomplete => {}
                ChunkSize::Known(size) => return Ok(size),
                ChunkSize::Invalid => return Err(MessageError::Malformed("chunk size")),
            }
        }
        Err(MessageError::Truncated)
    }
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use super::*;

    /// Reads headers and a body through a buffer of `capacity` bytes. An error is returned by name.
    fn read_body(message: &[u8], capacity: usize) -> Result<String, String> {
        let mut source = BufReader::with_capacity(capacity, message);
        let mut headers = Headers::default();
        let mut body = Vec::new();
        headers
            .read_from(&mut source, &mut 100)
            .and_then(|()| Body::new(&mut source, headers.framing()?).read_to_end(&mut body, 10))
            .map_err(|error| format!("{error:?}"))?;
        Ok(String::from_utf8(body).unwrap())
    }

    #[test]
    fn bodies_are_read_however_the_input_is_split() {
        let bad_length = Err("Malformed(\"Content-Length\")");
        let bad_chunk = Err("Malformed(\"chunk size\")");
        let long_header = format!("X: {}\r\n\r\n", "x".repeat(100));
        for (message, expected) in [
            ("\r\nall of it", Ok("all of it")),
            ("Content-Length: 2\r\n\r\nokay", Ok("ok")),
            ("content-length:0\n\nx", Ok("")),
            ("Content-Length: 2, 2\r\nContent-Length: 2\r\n\r\nok", Ok("ok")),
            ("Content-Length:\r\n 2\r\nno colon\r\n\r\nokay", Ok("ok")),
            ("Transfer-Encoding: identity\r\nContent-Length: 2\r\n\r\nokay", Ok("ok")),
            (
                "Transfer-Encoding: Chunked\r\n\r\n2;a=b\r\nok\r\n02 \nay\n0\r\nA: b\r\n\r\n",
                Ok("okay"),
            ),
            ("Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n", Ok("ok")),
            ("\r\n0123456789", Ok("0123456789")),
            ("\r\n0123456789a", Err("TooLong")),
            (&long_header, Err("TooLong")),
            ("A: b\r\n", Err("Truncated")),
            ("Content-Length: 3\r\n\r\nok", Err("Truncated")),
            ("Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n", Err("Truncated")),
            ("Content-Length: +2\r\n\r\nok", bad_length),
            ("Content-Length: 1\r\nContent-Length: 2\r\n\r\nok", bad_length),
            ("Content-Length: 18446744073709551616\r\n\r\n", bad_length),
            ("Transfer-Encoding: chunked\r\n\r\n1\r\nok\r\n0\r\n", bad_chunk),
            ("Transfer-Encoding: chunked\r\n\r\n-1\r\n", bad_chunk),
        ] {
            let expected = expected.map(str::to_string).map_err(str::to_string);
            for capacity in 1..=message.len() {
                assert_eq!(read_body(message.as_bytes(), capacity), expected, "{message:?}");
            }
        }
    }

    #[test]
    fn malformed_and_incomplete_headers_are_not_found() {
        let mut text = &b"A: 1\r\nB : 2\r\nC: \x00\r\na:\t\xfc,\t2 \r\nD: incomplete"[..];
        let mut headers = Headers::default();
        assert!(matches!(headers.read_from(&mut text, &mut 100), Err(MessageError::Truncated)));
        assert_eq!(headers.list("a").collect::<Vec<_>>(), [&b"1"[..], b"\xfc", b"2"]);
        assert_eq!(["b", "c", "d"].map(|name| headers.get(name)), [None; 3]);
        let is_valid: Vec<bool> = headers.iter().map(|header| header.is_some()).collect();
        assert_eq!(is_valid, [true, false, false, true]);
    }
}
