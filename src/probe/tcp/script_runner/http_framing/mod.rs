//! Follows the answers of an HTTP/1 server, so that a script sees their text and not how it is
//! packed (RFC 9112): interim answers are skipped, and chunks are joined. Whatever is no valid HTTP
//! passes as it came, and so does an interim answer in which the script has found something.
//!
//! Always: each byte is read once, and what is held back has a limit.

use std::collections::VecDeque;

/// Longest header, or line with a chunk's size, that is kept. Servers send less than 100 bytes.
const LINE_BYTES_MAX: usize = 4096;

/// What comes next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum HttpPart {
    /// Another protocol, or a body whose end is unknown.
    #[default]
    Other,
    Head,
    /// The next answer, as this one was interim. It is skipped when that begins.
    AfterInterim,
    /// This many bytes of a body.
    Body(u64),
    Size,
    /// This many bytes of a chunk.
    Chunk(u64),
    ChunkEnd,
    /// The lines after the last chunk.
    Trailer,
}

/// The answers on one connection, of which one is current.
#[derive(Debug, Default)]
pub struct Answers {
    /// Whether the answer has no body, for each request that was not answered yet.
    asked: VecDeque<bool>,
    part: HttpPart,
    /// The current header. Or what is held back: a chunk's size, and the line end before it.
    line: Vec<u8>,
    /// How much of its head has come.
    head_len: usize,
    status: Option<u16>,
    length: Option<u64>,
    is_chunked: bool,
    /// It began before the last request was sent, so it is no answer to that.
    is_old: bool,
}

impl Answers {
    pub fn sent(&mut self, bytes: &[u8]) {
        let Some(method) = method(bytes) else {
            // It may be the body that `100 Continue` has asked for.
            self.is_old |= self.is_interim();
            return;
        };
        if self.part == HttpPart::Other {
            self.begin();
        }
        self.is_old |= self.head_len > 0;
        self.asked.push_back(matches!(method, b"HEAD" | b"CONNECT"));
    }

    /// Passes on what has arrived to `heard`, up to the end of an interim answer. Returns how many
    /// bytes it has read.
    pub fn read(&mut self, bytes: &[u8], heard: &mut Vec<u8>) -> usize {
        for (at, byte) in bytes.iter().enumerate() {
            if self.part == HttpPart::AfterInterim {
                return at;
            }
            self.take(*byte, heard);
        }
        bytes.len()
    }

    /// Removes an interim answer from the end of `heard`, unless the script has taken some of it.
    /// To be called when more has arrived: until then, it is all that a failure can show.
    pub fn skip_interim(&mut self, heard: &mut Vec<u8>) {
        if self.part == HttpPart::AfterInterim {
            heard.truncate(heard.len().checked_sub(self.head_len).unwrap_or(heard.len()));
            self.begin();
        }
    }

    /// Whether the current answer is interim, as far as is known.
    pub fn may_be_interim(&self) -> bool {
        self.head_len > 0 && (self.status.is_none() || self.is_interim())
    }

    /// Nothing more will come: passes on what was held back, if anything.
    pub fn end(&mut self, heard: &mut Vec<u8>) -> bool {
        let has_held = self.is_between_chunks() && !self.line.is_empty();
        if has_held {
            self.give_up(heard);
        }
        has_held
    }

    fn is_between_chunks(&self) -> bool {
        matches!(self.part, HttpPart::Size | HttpPart::ChunkEnd)
    }

    /// 1xx, but not 101: that is final (RFC 9110, 15.2).
    fn is_interim(&self) -> bool {
        self.status.is_some_and(|status| status / 100 == 1 && status != 101)
    }

    /// The next answer is the current one.
    fn begin(&mut self) {
        let asked = std::mem::take(&mut self.asked);
        *self = Answers { asked, part: HttpPart::Head, ..Answers::default() };
    }

    /// Everything passes as it comes, until another request is sent.
    fn give_up(&mut self, heard: &mut Vec<u8>) {
        if self.is_between_chunks() {
            self.pass_line(heard);
        }
        *self = Answers::default();
    }

    fn take(&mut self, byte: u8, heard: &mut Vec<u8>) {
        if self.is_between_chunks() {
            return self.hold(byte, heard);
        }
        self.pass(&[byte], heard);
        match self.part {
            HttpPart::Head | HttpPart::Trailer => self.read_header(byte, heard),
            HttpPart::Body(1) => self.begin(),
            HttpPart::Body(left) => self.part = HttpPart::Body(left - 1),
            HttpPart::Chunk(1) => self.part = HttpPart::ChunkEnd,
            HttpPart::Chunk(left) => self.part = HttpPart::Chunk(left - 1),
            _ => {}
        }
    }

    fn pass(&mut self, bytes: &[u8], heard: &mut Vec<u8>) {
        if !self.is_old {
            heard.extend_from_slice(bytes);
        }
    }

    fn pass_line(&mut self, heard: &mut Vec<u8>) {
        let line = std::mem::take(&mut self.line);
        self.pass(&line, heard);
    }

    /// Holds back a chunk's size, until it is known whether it is one.
    fn hold(&mut self, byte: u8, heard: &mut Vec<u8>) {
        let is_first = self.line.trim_ascii_start().is_empty();
        self.line.push(byte);
        match (self.part, byte) {
            _ if self.line.len() > LINE_BYTES_MAX => self.give_up(heard),
            (HttpPart::ChunkEnd, b'\r') if self.line.len() == 1 => {}
            (HttpPart::ChunkEnd, b'\n') => self.part = HttpPart::Size,
            (HttpPart::Size, b'\n') if !is_first => self.begin_chunk(heard),
            (HttpPart::Size, _) if !is_first || byte.is_ascii_hexdigit() => {}
            _ => self.give_up(heard),
        }
    }

    /// Drops the line with its size. That of the last chunk stays, as a script may wait for it.
    fn begin_chunk(&mut self, heard: &mut Vec<u8>) {
        let digits = self.line.split(|byte| *byte == b';').next().unwrap_or_default();
        let digits = std::str::from_utf8(digits).unwrap_or_default().trim();
        match u64::from_str_radix(digits, 16) {
            Ok(0) => {
                self.pass_line(heard);
                self.part = HttpPart::Trailer;
            }
            Ok(size) => {
                self.line.clear();
                self.part = HttpPart::Chunk(size);
            }
            Err(_) => self.give_up(heard),
        }
    }

    /// Reads on in the lines before or after a body.
    fn read_header(&mut self, byte: u8, heard: &mut Vec<u8>) {
        self.head_len += 1;
        // A line that begins with a space continues the one before it.
        if self.line.ends_with(b"\n") && !matches!(byte, b' ' | b'\t') {
            self.header();
            self.line.clear();
        }
        // The end of a line is noticed in any case.
        self.line.truncate(LINE_BYTES_MAX);
        self.line.push(byte);
        if self.status.is_none() {
            match self.line.len() {
                len @ ..8 if !b"HTTP/1.".starts_with(&self.line[..len]) => self.give_up(heard),
                12 => self.status = Some(number(&self.line[9..]).unwrap_or_default()),
                _ => {}
            }
        } else if matches!(&self.line[..], b"\n" | b"\r\n") {
            self.end_head(heard);
        }
    }

    /// Reads what a header says about the body.
    fn header(&mut self) {
        let mut parts = self.line.splitn(2, |byte| *byte == b':');
        let name = parts.next().unwrap_or_default().trim_ascii().to_ascii_lowercase();
        let value = parts.next().unwrap_or_default();
        match &name[..] {
            b"content-length" => self.length = number(value),
            b"transfer-encoding" => {
                let mut codings = value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii);
                if let Some(last) = codings.rfind(|coding| !coding.is_empty()) {
                    self.is_chunked = last.eq_ignore_ascii_case(b"chunked");
                }
            }
            _ => {}
        }
    }

    fn end_head(&mut self, heard: &mut Vec<u8>) {
        self.line.clear();
        if self.part == HttpPart::Trailer {
            return self.begin();
        }
        if self.is_interim() {
            self.part = HttpPart::AfterInterim;
            return;
        }
        let has_no_body = self.asked.pop_front().unwrap_or_default();
        match (self.status, self.is_chunked, self.length) {
            (Some(101), ..) => self.give_up(heard),
            (Some(204 | 304), ..) | (_, false, Some(0)) => self.begin(),
            _ if has_no_body => self.begin(),
            (_, true, _) => self.part = HttpPart::Size,
            (_, false, Some(length)) => self.part = HttpPart::Body(length),
            _ => self.give_up(heard),
        }
    }
}

/// The method, if a request begins here.
fn method(sent: &[u8]) -> Option<&[u8]> {
    let line = sent.trim_ascii_start().split(|byte| *byte == b'\n').next()?.trim_ascii_end();
    let (request, version) = line.split_last_chunk::<9>()?;
    let method = request.split(|byte| *byte == b' ').next()?;
    version.starts_with(b" HTTP/1.").then_some(method)
}

fn number<N: std::str::FromStr>(digits: &[u8]) -> Option<N> {
    std::str::from_utf8(digits).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests;
