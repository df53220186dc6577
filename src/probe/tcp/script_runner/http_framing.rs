//! Removes HTTP/1 framing (RFC 9112) from a server's responses before a script searches them.
//!
//! Interim (1xx) responses are skipped and chunked bodies are joined, so that a pattern matches no
//! matter how the server frames the content. Data that isn't valid HTTP passes through unchanged,
//! as does an interim response that the script has matched.
//!
//! Each byte is processed once, and the amount of buffered data is bounded.

use std::collections::VecDeque;

/// Maximum number of buffered bytes per header or chunk-size line. The lines that affect decoding
/// are typically shorter than 100 bytes.
const LINE_BYTES_MAX: usize = 4096;

/// The part of a response that the next byte belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum HttpPart {
    /// Data that is not HTTP, or an HTTP body of unknown length.
    #[default]
    Other,
    Head,
    /// An interim (1xx) response has just ended. It is discarded when the next response starts.
    AfterInterim,
    /// Inside a body of known length. Holds the number of bytes remaining.
    Body(u64),
    /// A chunk-size line.
    Size,
    /// Inside a chunk's data. Holds the number of bytes remaining.
    Chunk(u64),
    /// The line break after a chunk's data.
    ChunkEnd,
    /// The trailer fields after the last chunk.
    Trailer,
}

/// An incremental decoder for the HTTP responses on one connection.
#[derive(Debug, Default)]
pub(super) struct ResponseDecoder {
    /// One entry per unanswered request. The entry is `true` if the response will have no body.
    pending_requests: VecDeque<bool>,
    part: HttpPart,
    /// The header line being read. In a chunked body, this instead buffers the framing between two
    /// chunks (a line break and the next chunk's size), which is left out of the output.
    line: Vec<u8>,
    /// How many bytes of the current response's status line and headers have been received so far.
    head_len: usize,
    status: Option<u16>,
    length: Option<u64>,
    is_chunked: bool,
    /// Whether the current response started before the last request was sent, and so can't be the
    /// response to it.
    is_stale: bool,
}

impl ResponseDecoder {
    /// Records bytes sent to the server, which may start a new request.
    pub fn sent(&mut self, bytes: &[u8]) {
        let Some(method) = method(bytes) else {
            // These bytes don't start a request, but may be a request body sent after `100
            // Continue`. If an interim (1xx) response has already started to arrive, set `is_stale`
            // so that this response isn't mistaken for the reply to the body.
            self.is_stale |= self.is_interim();
            return;
        };
        if self.part == HttpPart::Other {
            self.start_response();
        }
        self.is_stale |= self.head_len > 0;
        self.pending_requests.push_back(matches!(method, b"HEAD" | b"CONNECT"));
    }

    /// Removes the HTTP framing from `bytes` and appends the result to `output`. Stops early at the
    /// end of an interim (1xx) response, and returns the number of bytes consumed.
    pub fn decode(&mut self, bytes: &[u8], output: &mut Vec<u8>) -> usize {
        for (at, byte) in bytes.iter().enumerate() {
            if self.part == HttpPart::AfterInterim {
                return at;
            }
            self.decode_byte(*byte, output);
        }
        bytes.len()
    }

    /// Removes an interim (1xx) response from the end of `output`, unless the script has consumed
    /// part of it.
    ///
    /// Call this only after more data has arrived. Until then, the interim response must be kept,
    /// so that the error message can quote it if the server sends nothing else.
    pub fn skip_interim(&mut self, output: &mut Vec<u8>) {
        if self.part == HttpPart::AfterInterim {
            output.truncate(output.len().checked_sub(self.head_len).unwrap_or(output.len()));
            self.start_response();
        }
    }

    /// Returns whether the current response has an interim (1xx) status, or may have one because
    /// its status has not arrived yet.
    pub fn may_be_interim(&self) -> bool {
        self.head_len > 0 && (self.status.is_none() || self.is_interim())
    }

    /// If the input ended between two chunks with an incomplete line still buffered, writes that
    /// line to `output`. Call this at the end of the input. Returns whether anything was written.
    pub fn flush(&mut self, output: &mut Vec<u8>) -> bool {
        let has_withheld = self.is_between_chunks() && !self.line.is_empty();
        if has_withheld {
            self.pass_through(output);
        }
        has_withheld
    }

    fn is_between_chunks(&self) -> bool {
        matches!(self.part, HttpPart::Size | HttpPart::ChunkEnd)
    }

    /// Returns whether this is an interim response, meaning any 1xx status other than 101 (RFC
    /// 9110, section 15.2). Status 101 is treated as final.
    fn is_interim(&self) -> bool {
        self.status.is_some_and(|status| status / 100 == 1 && status != 101)
    }

    /// Resets the state for the next response.
    fn start_response(&mut self) {
        let pending_requests = std::mem::take(&mut self.pending_requests);
        *self = ResponseDecoder {
            pending_requests,
            part: HttpPart::Head,
            ..ResponseDecoder::default()
        };
    }

    /// Stops decoding, and passes all data through until the next request is sent.
    fn pass_through(&mut self, output: &mut Vec<u8>) {
        if self.is_between_chunks() {
            self.emit_line(output);
        }
        *self = ResponseDecoder::default();
    }

    fn decode_byte(&mut self, byte: u8, output: &mut Vec<u8>) {
        if self.is_between_chunks() {
            return self.buffer_chunk_size(byte, output);
        }
        self.emit(&[byte], output);
        match self.part {
            HttpPart::Head | HttpPart::Trailer => self.read_header_byte(byte, output),
            HttpPart::Body(1) => self.start_response(),
            HttpPart::Body(remaining) => self.part = HttpPart::Body(remaining - 1),
            HttpPart::Chunk(1) => self.part = HttpPart::ChunkEnd,
            HttpPart::Chunk(remaining) => self.part = HttpPart::Chunk(remaining - 1),
            _ => {}
        }
    }

    fn emit(&mut self, bytes: &[u8], output: &mut Vec<u8>) {
        if !self.is_stale {
            output.extend_from_slice(bytes);
        }
    }

    fn emit_line(&mut self, output: &mut Vec<u8>) {
        let line = std::mem::take(&mut self.line);
        self.emit(&line, output);
    }

    /// Handles a byte that lies between two chunks of the body. Such bytes are buffered until it is
    /// clear whether they form a valid chunk-size line.
    fn buffer_chunk_size(&mut self, byte: u8, output: &mut Vec<u8>) {
        let is_first = self.line.trim_ascii_start().is_empty();
        self.line.push(byte);
        match (self.part, byte) {
            _ if self.line.len() > LINE_BYTES_MAX => self.pass_through(output),
            (HttpPart::ChunkEnd, b'\r') if self.line.len() == 1 => {}
            (HttpPart::ChunkEnd, b'\n') => self.part = HttpPart::Size,
            (HttpPart::Size, b'\n') if !is_first => self.begin_chunk(output),
            (HttpPart::Size, _) if !is_first || byte.is_ascii_hexdigit() => {}
            _ => self.pass_through(output),
        }
    }

    /// Parses and discards a chunk-size line. The final `0` line is kept, because a script may be
    /// waiting for it.
    fn begin_chunk(&mut self, output: &mut Vec<u8>) {
        let digits = self.line.split(|byte| *byte == b';').next().unwrap_or_default();
        let digits = std::str::from_utf8(digits).unwrap_or_default().trim();
        match u64::from_str_radix(digits, 16) {
            Ok(0) => {
                self.emit_line(output);
                self.part = HttpPart::Trailer;
            }
            Ok(size) => {
                self.line.clear();
                self.part = HttpPart::Chunk(size);
            }
            Err(_) => self.pass_through(output),
        }
    }

    /// Processes one byte of the status line, the headers or the trailer.
    fn read_header_byte(&mut self, byte: u8, output: &mut Vec<u8>) {
        self.head_len += 1;
        // Parse the buffered header unless the next line starts with whitespace, which makes it a
        // continuation.
        if self.line.ends_with(b"\n") && !matches!(byte, b' ' | b'\t') {
            self.parse_header();
            self.line.clear();
        }
        // Truncate before pushing, so that the newest byte is always kept. Otherwise the line feed
        // that ends an overlong line would be missed.
        self.line.truncate(LINE_BYTES_MAX);
        self.line.push(byte);
        if self.status.is_none() {
            match self.line.len() {
                len @ ..8 if !b"HTTP/1.".starts_with(&self.line[..len]) => {
                    self.pass_through(output)
                }
                // The status code is the last three bytes of a prefix such as `HTTP/1.1 200`.
                12 => self.status = Some(parse_number(&self.line[9..]).unwrap_or_default()),
                _ => {}
            }
        } else if matches!(&self.line[..], b"\n" | b"\r\n") {
            self.end_head(output);
        }
    }

    /// Parses the buffered header line if it is one that determines the length of the body.
    fn parse_header(&mut self) {
        let mut parts = self.line.splitn(2, |byte| *byte == b':');
        let name = parts.next().unwrap_or_default().trim_ascii().to_ascii_lowercase();
        let value = parts.next().unwrap_or_default();
        match &name[..] {
            b"content-length" => self.length = parse_number(value),
            b"transfer-encoding" => {
                let mut codings = value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii);
                if let Some(last) = codings.rfind(|coding| !coding.is_empty()) {
                    self.is_chunked = last.eq_ignore_ascii_case(b"chunked");
                }
            }
            _ => {}
        }
    }

    /// Handles the blank line that ends a response's headers or trailer. Determines whether a body
    /// follows and how it is framed (RFC 9112, section 6.3).
    fn end_head(&mut self, output: &mut Vec<u8>) {
        self.line.clear();
        if self.part == HttpPart::Trailer {
            return self.start_response();
        }
        if self.is_interim() {
            self.part = HttpPart::AfterInterim;
            return;
        }
        let has_no_body = self.pending_requests.pop_front().unwrap_or_default();
        match (self.status, self.is_chunked, self.length) {
            (Some(101), ..) => self.pass_through(output),
            (Some(204 | 304), ..) | (_, false, Some(0)) => self.start_response(),
            _ if has_no_body => self.start_response(),
            (_, true, _) => self.part = HttpPart::Size,
            (_, false, Some(length)) => self.part = HttpPart::Body(length),
            _ => self.pass_through(output),
        }
    }
}

/// Returns the method if `sent` starts with an HTTP/1 request line.
fn method(sent: &[u8]) -> Option<&[u8]> {
    let line = sent.trim_ascii_start().split(|byte| *byte == b'\n').next()?.trim_ascii_end();
    let (request, version) = line.split_last_chunk::<9>()?;
    let method = request.split(|byte| *byte == b' ').next()?;
    version.starts_with(b" HTTP/1.").then_some(method)
}

fn parse_number<N: std::str::FromStr>(digits: &[u8]) -> Option<N> {
    std::str::from_utf8(digits).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests;
