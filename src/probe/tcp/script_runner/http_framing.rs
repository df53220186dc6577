//! Removes HTTP/1 framing (RFC 9112) from a server's responses before a script searches them.
//!
//! Interim (1xx) responses are skipped and chunked bodies are joined, so that a pattern matches no
//! matter how the server frames the content. Data that isn't valid HTTP passes through unchanged,
//! as does an interim response that the script has matched.
//!
//! Each byte is processed once, and the amount of buffered data is bounded.

use std::collections::VecDeque;

use crate::net::http::chunks::{ChunkHeader, ChunkSize};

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
    /// The framing in front of a chunk's data.
    ChunkHeader,
    /// Inside a chunk's data. Holds the number of bytes remaining.
    Chunk(u64),
    /// The trailer fields after the last chunk.
    Trailer,
}

/// An incremental decoder for the HTTP responses on one connection.
#[derive(Debug, Default)]
pub(super) struct ResponseDecoder {
    /// One entry per unanswered request. The entry is `true` if the response will have no body.
    pending_requests: VecDeque<bool>,
    part: HttpPart,
    /// The header line being read.
    line: Vec<u8>,
    /// The framing in front of the next chunk, which is left out of the output if it is valid.
    chunk_header: ChunkHeader,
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
        let has_withheld = !self.chunk_header.bytes().is_empty();
        if has_withheld {
            self.pass_through(output);
        }
        has_withheld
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
        self.emit_chunk_header(output);
        *self = ResponseDecoder::default();
    }

    fn decode_byte(&mut self, byte: u8, output: &mut Vec<u8>) {
        if self.part == HttpPart::ChunkHeader {
            return self.buffer_chunk_size(byte, output);
        }
        self.emit(&[byte], output);
        match self.part {
            HttpPart::Head | HttpPart::Trailer => self.read_header_byte(byte, output),
            HttpPart::Body(1) => self.start_response(),
            HttpPart::Body(remaining) => self.part = HttpPart::Body(remaining - 1),
            HttpPart::Chunk(1) => {
                self.chunk_header = ChunkHeader::after_chunk();
                self.part = HttpPart::ChunkHeader;
            }
            HttpPart::Chunk(remaining) => self.part = HttpPart::Chunk(remaining - 1),
            _ => {}
        }
    }

    fn emit(&mut self, bytes: &[u8], output: &mut Vec<u8>) {
        if !self.is_stale {
            output.extend_from_slice(bytes);
        }
    }

    fn emit_chunk_header(&mut self, output: &mut Vec<u8>) {
        let header = std::mem::take(&mut self.chunk_header);
        self.emit(header.bytes(), output);
    }

    /// Handles a byte that lies between two chunks of the body. Such bytes are buffered until it is
    /// clear whether they form a valid chunk-size line.
    fn buffer_chunk_size(&mut self, byte: u8, output: &mut Vec<u8>) {
        let size = self.chunk_header.push(byte);
        if !self.chunk_header.is_plausible() || self.chunk_header.bytes().len() > LINE_BYTES_MAX {
            return self.pass_through(output);
        }
        match size {
            ChunkSize::Incomplete => {}
            // The final `0` line is kept, because a script may be waiting for it.
            ChunkSize::Known(0) => {
                self.emit_chunk_header(output);
                self.part = HttpPart::Trailer;
            }
            ChunkSize::Known(size) => {
                self.chunk_header = ChunkHeader::default();
                self.part = HttpPart::Chunk(size);
            }
            ChunkSize::Invalid => self.pass_through(output),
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
            (_, true, _) => self.part = HttpPart::ChunkHeader,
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
mod tests {
    use super::*;
    use crate::model::script::{StartTls, Step};
    use crate::probe::tcp::script_runner::tests::{expect, send, start, verdict};
    use crate::sys::clock::simulated::SeededRng;

    const GET: &str = "GET / HTTP/1.1\r\nHost: h\r\n\r\n";
    const HEAD: &str = "HEAD / HTTP/1.1\r\nHost: h\r\n\r\n";
    const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
    const HINTS: &str = "HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n";
    const EMPTY: &str = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
    /// Random answers that are tried.
    const CASES: usize = 2000;

    /// What is passed on of an answer that arrives in these pieces.
    fn decoded<'p>(sent: &[&str], pieces: impl Iterator<Item = &'p [u8]>) -> String {
        let (mut answers, mut heard) = (ResponseDecoder::default(), Vec::new());
        sent.iter().for_each(|request| answers.sent(request.as_bytes()));
        for mut piece in pieces {
            while !piece.is_empty() {
                answers.skip_interim(&mut heard);
                piece = &piece[answers.decode(piece, &mut heard)..];
            }
        }
        answers.flush(&mut heard);
        String::from_utf8(heard).unwrap()
    }

    #[track_caller]
    fn assert_decodes(sent: &[&str], came: &str, expected: &str) {
        let bytes = came.as_bytes();
        assert_eq!(decoded(sent, bytes.chunks(1)), expected, "byte by byte: {came:?}");
        for at in 0..bytes.len() {
            let (first, rest) = bytes.split_at(at);
            assert_eq!(
                decoded(sent, [first, rest].into_iter()),
                expected,
                "split at {at}: {came:?}"
            );
        }
    }

    #[test]
    fn interim_answers_are_skipped() {
        for interim in [
            HINTS,
            "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nA: b\r\n\r\n",
            "HTTP/1.1 100\r\n\r\n",
            "HTTP/1.0 102 Processing\nA: b\n c\n\n",
        ] {
            assert_decodes(&[GET], &format!("{interim}{EMPTY}"), EMPTY);
            // As long as nothing follows, it is all that there is to show.
            let last = interim.rfind("HTTP").unwrap();
            assert_decodes(&[GET], interim, &interim[last..]);
            assert_decodes(&["PING\r\n"], interim, interim);
        }
        let upgrade =
            "HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\n\r\nHTTP/1.1 100 no\r\n\r\nx";
        assert_decodes(&[GET], upgrade, upgrade);
    }

    #[test]
    fn chunks_are_joined() {
        for (body, expected) in [
            ("3\r\nabc\r\n2\r\nde", "abcde"),
            ("3\nabc\n2\nde", "abcde"),
            ("0A;n=\"v\"\r\n0123456789\r\n1 ; x\r\na\r\n1  \r\nb", "0123456789ab"),
            // The last chunk stays.
            ("0\r\n\r\n", "0\r\n\r\n"),
            ("1\r\na\r\n00;x\r\nB: c\r\n\r\n", "a\r\n00;x\r\nB: c\r\n\r\n"),
        ] {
            for head in [
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n",
                "HTTP/1.0 500 \ntransfer-encoding:CHUNKED\n\n",
                "HTTP/1.1 404\r\nTransfer-Encoding: gzip, chunked\r\nA: b\r\n\r\n",
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: a\r\nTransfer-Encoding: Chunked ,\r\n\r\n",
                "HTTP/1.1 200 OK\r\nTRANSFER-ENCODING :\r\n\tchunked\r\nContent-Length: 1\r\n\r\n",
            ] {
                assert_decodes(&[GET], &format!("{head}{body}"), &format!("{head}{expected}"));
            }
        }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn anything_else_passes_as_it_came() {
        let long = format!("{CHUNKED}1;{}\r\na", "x".repeat(LINE_BYTES_MAX));
        for came in [
            "",
            "H",
            "HTTP/2 200\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n",
            "HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n",
            "HTTP/1.1 200 OK\r\n\r\n1\r\na\r\n1\r\nb",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked, gzip\r\n\r\n1\r\na\r\n1\r\nb",
            "HTTP/1.1 200 OK\r\nX-Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n1\r\nb",
            "HTTP/1.1 204 No Content\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n",
            &long,
        ] {
            assert_decodes(&[GET], came, came);
        }
        // Chunks that are none.
        for body in
            ["OK", "face", "face it\r\n", " 1\r\na", "-1\r\na", "+1\r\na", "11111111111111111\r\na"]
        {
            assert_decodes(&[GET], &format!("{CHUNKED}{body}"), &format!("{CHUNKED}{body}"));
            assert_decodes(&[GET], &format!("{CHUNKED}1\r\na{body}"), &format!("{CHUNKED}a{body}"));
        }
    }

    #[test]
    fn the_next_answer_begins_where_the_last_one_ends() {
        let next = format!("{CHUNKED}1\r\na\r\n1\r\nb");
        let joined = format!("{CHUNKED}ab");
        for (request, first) in [
            (GET, EMPTY),
            (GET, "HTTP/1.1 200 OK\r\ncontent-length : 3\r\n\r\nabc"),
            (GET, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nA: b\r\n\r\n"),
            (GET, "HTTP/1.1 204 No Content\r\n\r\n"),
            (GET, "HTTP/1.1 304 Not Modified\r\nContent-Length: 1234\r\n\r\n"),
            (HEAD, "HTTP/1.1 200 OK\r\nContent-Length: 1234\r\n\r\n"),
            (HEAD, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"),
            ("CONNECT h:1 HTTP/1.1\r\n\r\n", "HTTP/1.1 200 Connected\r\n\r\n"),
        ] {
            assert_decodes(&[request, GET], &format!("{first}{next}"), &format!("{first}{joined}"));
        }
    }

    #[test]
    fn requests_are_recognised() {
        for (sent, expected) in [
            (GET, Some("GET")),
            ("\r\nPOST /a?b HTTP/1.0\nA: b\n\nGET / HTTP/1.1", Some("POST")),
            ("OPTIONS * HTTP/1.1", Some("OPTIONS")),
            ("GET /", None),
            ("PRI * HTTP/2.0\r\n\r\n", None),
            ("HTTP/1.1", None),
            ("EHLO x\r\nGET / HTTP/1.1\r\n", None),
            ("", None),
        ] {
            assert_eq!(method(sent.as_bytes()), expected.map(str::as_bytes), "{sent:?}");
        }
    }

    /// The text in pieces of up to `longest` bytes.
    fn split<'t>(mut text: &'t str, longest: usize, dice: &mut SeededRng) -> Vec<&'t str> {
        let mut pieces = Vec::new();
        while !text.is_empty() {
            let len = 1 + dice.below(longest as u64) as usize;
            let (piece, rest) = text.split_at(len.min(text.len()));
            pieces.push(piece);
            text = rest;
        }
        pieces
    }

    fn one(text: &str) -> Step {
        Step::Expect(expect(&[text]))
    }

    /// A script that expects a page with a text in its body.
    fn page(body: &str) -> Vec<Step> {
        let status = start(&["HTTP/1.1 2", "HTTP/1.1 3", "HTTP/1.0 2", "HTTP/1.0 3"]);
        vec![send(GET), status, Step::Expect(expect(&["\n\r\n", "\n\n"])), one(body)]
    }

    /// The verdict when each of these answers arrives as a whole, which has to be the same byte by byte.
    #[track_caller]
    fn outcome(steps: &[Step], answers: &[&str]) -> String {
        let whole: Vec<(&str, u64)> = answers.iter().map(|answer| (*answer, 1)).collect();
        let bytes = answers.iter().flat_map(|answer| match *answer {
            "<end>" => vec!["<end>"],
            answer => (0..answer.len()).map(|at| &answer[at..=at]).collect(),
        });
        let bytes: Vec<(&str, u64)> = bytes.map(|byte| (byte, 1)).collect();
        let outcome = verdict(steps.to_vec(), &whole);
        assert_eq!(verdict(steps.to_vec(), &bytes), outcome, "{answers:?}");
        outcome
    }

    #[test]
    fn interim_answers_and_chunks_do_not_matter() {
        let inside = [&[Step::Tls(StartTls::default())], &page("welcome")[..]].concat();
        for answer in [
            format!("{HINTS}{CHUNKED}2\r\nwe\r\n5\r\nlcome\r\n0\r\n\r\n"),
            format!("HTTP/1.1 100 Continue\r\n\r\n{HINTS}HTTP/1.0 302 Found\r\n\r\nwelcome"),
        ] {
            assert_eq!(outcome(&page("welcome"), &[&answer]), "done");
            assert_eq!(outcome(&inside, &[&answer]), "done");
            let own = [send("GET / HTTP/1.1\r\n"), send("Host: h\r\n\r\n"), one("welcome")];
            assert_eq!(outcome(&own, &[&answer]), "done");
        }
        // A script may wait for the last chunk.
        let last = [send(GET), one("\r\n0\r\n\r\n")];
        assert_eq!(outcome(&last, &[&format!("{CHUNKED}2\r\nwe\r\n0\r\n\r\n")]), "done");
    }

    #[test]
    fn a_script_may_wait_for_an_interim_answer() {
        let post = "POST / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n";
        let (go, done) = ("HTTP/1.1 100 Continue\r\n\r\n", "HTTP/1.1 200 OK\r\n\r\n");
        for (expected, answers) in [
            (vec![one("100 Continue"), send("x"), start(&["HTTP/1.1 200"])], vec![go, done]),
            (vec![start(&["HTTP/1.1 100"]), send("x"), start(&["HTTP/1.1 200"])], vec![go, done]),
            (vec![one("100"), one("\r\n\r\n"), start(&["HTTP/1.1 200"])], vec![go, done]),
            (vec![one("100"), one("Continue\r\n\r\nHTTP/1.1 200")], vec![go, done]),
            (vec![one("Link"), start(&[": </a.css>"])], vec![HINTS, done]),
        ] {
            assert_eq!(outcome(&[&[send(post)], &expected[..]].concat(), &answers), "done");
        }
    }

    #[test]
    fn each_request_gets_its_own_answer() {
        let second = format!("{HINTS}{CHUNKED}2\r\nwe\r\n5\r\nlcome\r\n0\r\n\r\n");
        for (request, first) in [
            (GET, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc"),
            (GET, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"),
            (GET, "HTTP/1.1 204 No Content\r\n\r\n"),
            (HEAD, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n"),
        ] {
            let status = || start(&["HTTP/1.1 2"]);
            let steps = [send(request), status(), send(GET), status(), one("welcome")];
            assert_eq!(outcome(&steps, &[first, &second]), "done");
        }
        // Inside TLS, nothing is left of the answer before.
        let tls = Step::Tls(StartTls::default());
        let steps = [send(GET), one("\r\n\r\n"), tls, send(GET), one("welcome")];
        assert_eq!(
            outcome(&steps, &["HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n", &second]),
            "done"
        );
    }

    #[test]
    fn failures_show_what_has_arrived() {
        let within = |text: &str| format!("mismatch: expected \"ok\", got \"{text}\" within 1s");
        let steps = [send(GET), one("ok")];
        let hints = HINTS.escape_debug().to_string();
        assert_eq!(outcome(&steps, &[HINTS]), within(&hints));
        assert_eq!(outcome(&steps, &[HINTS, "HTTP"]), within("HTTP"));
        let closed = "mismatch: expected \"x\", got \"a\\r\\n12\", then the connection closed";
        let chunk = format!("{CHUNKED}1\r\na\r\n12");
        assert_eq!(outcome(&[send(GET), one("\r\n\r\n"), one("x")], &[&chunk, "<end>"]), closed);
        // Not before the status is known.
        let steps = vec![send(GET), start(&["HTTP/1.1 2"])];
        let wrong = verdict(steps, &[("HTTP/1.1 4", 1), ("04 Not", 2), (" Found", 3)]);
        assert_eq!(wrong, "mismatch: expected \"HTTP/1.1 2\", got \"HTTP/1.1 404 Not\"");
    }

    fn one_of<'t>(dice: &mut SeededRng, texts: &[&'t str]) -> &'t str {
        texts[dice.below(texts.len() as u64) as usize]
    }

    /// A valid answer whose body is `text`.
    fn answer(text: &str, dice: &mut SeededRng) -> String {
        let end = one_of(dice, &["\r\n", "\n"]);
        let mut answer = String::new();
        for _ in 0..dice.below(3) {
            let status = one_of(dice, &["100 Continue", "102 ", "103 Early Hints", "199"]);
            let header =
                one_of(dice, &["", "Link: </a>\n", "Content-Length: 5\r\n", "A: b,\r\n c\r\n"]);
            answer += &format!("HTTP/1.1 {status}{end}{header}{end}");
        }
        answer += &format!("HTTP/1.{} 200 OK{end}Server: x{end}", dice.below(2));
        if dice.once_in(3) {
            let length = format!("content-length: {}", text.len());
            return answer + one_of(dice, &["Connection: close", &length]) + end + end + text;
        }
        let names = ["Transfer-Encoding: ", "transfer-encoding:", "TRANSFER-ENCODING: a,\r\n "];
        answer += &[one_of(dice, &names), one_of(dice, &["chunked", "Chunked"]), end, end].concat();
        let longest = 1 + dice.below(20) as usize;
        for chunk in split(text, longest, dice) {
            let extension = one_of(dice, &["", ";a", " ; a=\"b\"", "  "]);
            answer += &format!("{:x}{extension}{end}{chunk}{end}", chunk.len());
        }
        answer + one_of(dice, &["0", "000;a"]) + end + one_of(dice, &["", "A: b\r\n"]) + end
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn an_answer_may_be_split_anywhere() {
        let mut dice = SeededRng::new(1);
        let ok = ["HTTP/1.1 2", "HTTP/1.0 2"];
        let steps = |text: &str| vec![send(GET), start(&ok), one("Server: x"), one(text)];
        for case in 0..CASES {
            let around = "1\r\nwel\n0\r\n\r\nHTTP/1.1 100 a\r\n\r\n".repeat(dice.below(3) as usize);
            let text = format!("{around}welcome{around}");
            let answer = answer(&text, &mut dice);
            let longest = 1 + dice.below(answer.len() as u64) as usize;
            let pieces = split(&answer, longest, &mut dice);
            let arrives: Vec<(&str, u64)> = pieces.iter().map(|piece| (*piece, 1)).collect();
            assert_eq!(verdict(steps(&text), &arrives), "done", "case {case}: {pieces:?}");
            let other = verdict(steps("welcomed"), &arrives);
            assert!(other.starts_with("mismatch: "), "case {case}: {other}: {pieces:?}");
        }
    }
}
