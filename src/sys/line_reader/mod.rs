//! Bounded lines from a byte source: a socket or a segment file.
//!
//! A line is at most `max` bytes, newline included, whatever arrives. What came before an error or the end of
//! input is kept, so reading can go on after a timeout or when a file has grown.

use std::io::{self, BufRead, BufReader, ErrorKind::InvalidData, Read};

/// Bytes that are read at a time.
const BUFFER_BYTES: usize = 4 * 1024;

/// Reads lines of at most `max` bytes.
#[derive(Debug)]
pub struct LineReader<R> {
    source: BufReader<R>,
    /// The current line, as far as it has come.
    line: Vec<u8>,
    max: usize,
}

/// Where a step to the next line came to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineEnd {
    /// A whole line: [`LineReader::line`] is it.
    Whole,
    /// The input ended after a whole line (for a file: for now).
    End,
    /// The input ended within a line.
    Torn,
}

impl<R: Read> LineReader<R> {
    /// A reader of lines of at most `max` bytes, newline included.
    pub fn new(source: R, max: usize) -> LineReader<R> {
        LineReader { source: BufReader::with_capacity(BUFFER_BYTES, source), line: Vec::new(), max }
    }

    /// Reads as much at a time as the longest line takes: a long input takes fewer reads then. To be called before
    /// the first step.
    pub fn reading_ahead(self) -> LineReader<R> {
        let source = BufReader::with_capacity(self.max, self.source.into_inner());
        LineReader { source, ..self }
    }

    /// Changes the bound for the lines to come.
    pub fn set_max(&mut self, max: usize) {
        self.max = max;
    }

    /// The source, to set its deadline.
    pub fn source(&mut self) -> &mut R {
        self.source.get_mut()
    }

    /// Whether a whole line is at hand without reading.
    pub fn ready(&self) -> bool {
        self.source.buffer().contains(&b'\n')
    }

    /// The line the last [`LineEnd::Whole`] stands for, without its newline.
    pub fn line(&self) -> &[u8] {
        self.line.strip_suffix(b"\n").unwrap_or(&self.line)
    }

    /// Goes to the next line. Blocks as long as the source does. What is too long is dropped, with an
    /// error of the kind `InvalidData`.
    pub fn step(&mut self) -> io::Result<LineEnd> {
        if self.line.ends_with(b"\n") || self.line.len() >= self.max {
            self.line.clear();
        }
        let room = self.max - self.line.len();
        let mut source = self.source.by_ref().take(room as u64);
        source.read_until(b'\n', &mut self.line)?;
        match self.line.len() {
            _ if self.line.ends_with(b"\n") => Ok(LineEnd::Whole),
            0 => Ok(LineEnd::End),
            len if len == self.max => Err(io::Error::new(InvalidData, "line too long")),
            _ => Ok(LineEnd::Torn),
        }
    }
}

#[cfg(test)]
mod tests;
