//! Decodes the framing of a chunked body (RFC 9112, section 7.1), without doing any I/O.

/// Maximum length of the line that announces a chunk, including its extensions.
const LINE_BYTES_MAX: usize = 4096;

/// The bytes in front of a chunk's data: the line break that ends the previous chunk, if there is
/// one, and the line with the size.
#[derive(Debug, Default)]
pub struct ChunkHeader {
    bytes: Vec<u8>,
    /// The offset of the current line in `bytes`.
    line_start: usize,
    /// Whether the current line is the one that ends the previous chunk.
    ends_chunk: bool,
}

/// What the bytes of a [`ChunkHeader`] amount to so far.
pub enum ChunkSize {
    Incomplete,
    /// The number of bytes that follow. Zero ends the body.
    Known(u64),
    Invalid,
}

impl ChunkHeader {
    /// Starts the header of any chunk but the first.
    pub fn after_chunk() -> ChunkHeader {
        ChunkHeader { ends_chunk: true, ..ChunkHeader::default() }
    }

    /// Adds the next byte. A line is judged only when it ends, or when it becomes too long.
    pub fn push(&mut self, byte: u8) -> ChunkSize {
        self.bytes.push(byte);
        match &self.bytes[self.line_start..] {
            b"\n" | b"\r\n" if self.ends_chunk => {
                self.ends_chunk = false;
                self.line_start = self.bytes.len();
                ChunkSize::Incomplete
            }
            [.., b'\n'] if self.ends_chunk => ChunkSize::Invalid,
            [line @ .., b'\n'] => parse_size(line).map_or(ChunkSize::Invalid, ChunkSize::Known),
            line if line.len() >= LINE_BYTES_MAX => ChunkSize::Invalid,
            _ => ChunkSize::Incomplete,
        }
    }

    /// Returns whether the current line starts as the grammar requires. This is for callers that
    /// can't wait for the end of a line, because the body may not be chunked after all.
    pub fn is_plausible(&self) -> bool {
        match &self.bytes[self.line_start..] {
            [] => true,
            line if self.ends_chunk => line == b"\r",
            [first, ..] => first.is_ascii_hexdigit(),
        }
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

fn parse_size(line: &[u8]) -> Option<u64> {
    let digits = line.split(|byte| *byte == b';').next()?.trim_ascii();
    if digits.starts_with(b"+") {
        return None;
    }
    u64::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
}
