//! Reads length-limited lines from a socket or file.
//!
//! A partial line is kept across errors and the end of input, so reading can resume after a timeout
//! or once a file has grown.

use std::io::{self, BufRead, BufReader, ErrorKind::InvalidData, Read};

/// Default size of the read buffer.
const BUFFER_BYTES: usize = 4 * 1024;

/// Reads lines of at most `max` bytes, including the newline.
#[derive(Debug)]
pub struct LineReader<R> {
    source: BufReader<R>,
    /// The length of the current line, including its newline, if the whole line is at the start of
    /// the read buffer. Such a line is not copied. The length is 0 if the line is in `copied`.
    buffered_len: usize,
    /// The current line, if it spans several reads. It may be incomplete.
    copied: Vec<u8>,
    max: usize,
}

/// The outcome of [`LineReader::read_line`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineEnd {
    /// A complete line is available from [`LineReader::line`].
    Complete,
    /// The input ended at a line boundary. A file may still grow.
    Eof,
    /// The input ended in the middle of a line.
    Partial,
}

impl<R: Read> LineReader<R> {
    /// Creates a reader for lines of at most `max` bytes, including the newline.
    pub fn new(source: R, max: usize) -> LineReader<R> {
        let source = BufReader::with_capacity(BUFFER_BYTES, source);
        LineReader { source, buffered_len: 0, copied: Vec::new(), max }
    }

    /// Resizes the buffer to the maximum line length, so that a large input takes fewer reads.
    ///
    /// Call this before the first read, because it discards buffered data.
    pub fn with_large_buffer(self) -> LineReader<R> {
        let source = BufReader::with_capacity(self.max, self.source.into_inner());
        LineReader { source, buffered_len: 0, ..self }
    }

    /// Changes the length limit for subsequent lines.
    pub fn set_max(&mut self, max: usize) {
        self.max = max;
    }

    /// Returns the underlying source, for example to set its deadline.
    pub fn source(&mut self) -> &mut R {
        self.source.get_mut()
    }

    /// Returns whether a complete line is buffered, so that the next read won't block.
    pub fn has_buffered_line(&self) -> bool {
        find_newline(&self.source.buffer()[self.buffered_len..]).is_some()
    }

    /// Returns the current line without its newline.
    pub fn line(&self) -> &[u8] {
        match self.buffered_len.checked_sub(1) {
            Some(newline) => &self.source.buffer()[..newline],
            None => self.copied.trim_suffix(b"\n"),
        }
    }

    /// Reads the next line, blocking if the source does.
    ///
    /// # Errors
    ///
    /// Fails if the source does, or with `InvalidData` if the line is too long. In that case the
    /// bytes read so far are discarded.
    pub fn read_line(&mut self) -> io::Result<LineEnd> {
        self.source.consume(std::mem::take(&mut self.buffered_len));
        // Discard the previous line if it was complete or too long. Keep a partial line, so that
        // this call can read the rest of it.
        if self.copied.ends_with(b"\n") || self.copied.len() >= self.max {
            self.copied.clear();
        }
        if self.copied.is_empty() {
            let newline = find_newline(self.source.buffer());
            if let Some(newline) = newline.filter(|newline| *newline < self.max) {
                self.buffered_len = newline + 1;
                return Ok(LineEnd::Complete);
            }
        }

        let remaining = self.max - self.copied.len();
        let mut source = self.source.by_ref().take(remaining as u64);
        source.read_until(b'\n', &mut self.copied)?;
        if self.copied.ends_with(b"\n") {
            Ok(LineEnd::Complete)
        } else if self.copied.is_empty() {
            Ok(LineEnd::Eof)
        } else if self.copied.len() == self.max {
            Err(io::Error::new(InvalidData, "line too long"))
        } else {
            Ok(LineEnd::Partial)
        }
    }
}

/// Returns the position of the first newline. On short lines, this is about three times as fast as
/// std's search, because the compiler vectorizes the test of a whole chunk.
fn find_newline(bytes: &[u8]) -> Option<usize> {
    const CHUNK_BYTES: usize = 16;
    let (chunks, _) = bytes.as_chunks::<CHUNK_BYTES>();
    let chunks_without_newline = chunks
        .iter()
        .take_while(|chunk| !chunk.iter().fold(false, |found, byte| found | (*byte == b'\n')))
        .count();
    let start = chunks_without_newline * CHUNK_BYTES;
    bytes[start..].iter().position(|byte| *byte == b'\n').map(|offset| start + offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives its pieces one read at a time; an empty piece is a timeout.
    struct Pieces(Vec<Vec<u8>>);

    impl Read for Pieces {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let Some(piece) = self.0.first_mut() else {
                return Ok(0);
            };
            if piece.is_empty() {
                self.0.remove(0);
                return Err(io::ErrorKind::TimedOut.into());
            }
            let count = piece.len().min(buffer.len());
            buffer[..count].copy_from_slice(&piece[..count]);
            piece.drain(..count);
            if piece.is_empty() {
                self.0.remove(0);
            }
            Ok(count)
        }
    }

    fn lines(pieces: &[&str], max: usize) -> Vec<String> {
        let pieces = pieces.iter().map(|p| p.as_bytes().to_vec()).collect();
        let mut reader = LineReader::new(Pieces(pieces), max);
        let mut out = Vec::new();
        loop {
            match reader.read_line() {
                Ok(LineEnd::Complete) => {
                    out.push(String::from_utf8_lossy(reader.line()).into_owned())
                }
                Ok(LineEnd::Eof) => return out,
                Ok(LineEnd::Partial) => {
                    out.push("torn".into());
                    return out;
                }
                Err(error) if error.kind() == InvalidData => {
                    out.push("too long".into());
                    return out;
                }
                Err(error) => out.push(format!("{}", error.kind() == io::ErrorKind::TimedOut)),
            }
        }
    }

    #[test]
    fn lines_are_whole_however_their_bytes_arrive() {
        assert_eq!(lines(&["a\nb\n\nc\n"], 10), ["a", "b", "", "c"]);
        assert_eq!(lines(&["a", "bc", "d\ne", "f\n"], 10), ["abcd", "ef"]);
        assert_eq!(lines(&["abc\nde"], 10), ["abc", "torn"]);
        assert_eq!(lines(&["ab", "", "c\n", "", ""], 10), ["true", "abc", "true", "true"]);
        assert_eq!(lines(&["012345678\n", "0123456789\n"], 10), ["012345678", "too long"]);
        assert_eq!(lines(&["0123456789", "0123456789"], 10), ["too long"]);
        let long = "x".repeat(100_000);
        assert_eq!(lines(&[&long, "\n"], 100_001), [long.as_str()]);
        assert_eq!(lines(&[&long, "\n"], 100_000), ["too long"]);
    }

    #[test]
    fn text_split_anywhere_gives_the_same_lines() {
        let text = "one\ntwo two\n\nthree\n";
        for at in 0..=text.len() {
            let pieces: Vec<&str> =
                [&text[..at], &text[at..]].into_iter().filter(|p| !p.is_empty()).collect();
            assert_eq!(lines(&pieces, 9), ["one", "two two", "", "three"], "split at {at}");
        }
    }
}
