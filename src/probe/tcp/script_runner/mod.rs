//! Executes a script as a state machine.
//!
//! This module does no I/O. The caller performs the action that [`ScriptRunner::next`] returns, and
//! reports the outcome back to the runner.

pub mod http_framing;

use std::fmt::Display;

use crate::base::secret::{RequestPart, redactor_for};
use crate::base::text::{Join, truncate};
use crate::base::units::{format_duration, format_size};
use crate::model::script::preset::{SMTP_STARTTLS, is_preset_data};
use crate::model::script::{
    Expect, RESPONSE_BYTES_MAX, SEARCHED_BYTES_MAX, Script, StartTls, Step, TEXT_BYTES_MAX, escape,
};
use crate::model::{Failure, FailureKind, Mono};
use http_framing::ResponseDecoder;

/// Maximum number of bytes of an unexpected response to quote in an error message.
const SHOWN_BYTES_MAX: usize = 80;

/// The action that the caller must perform next.
#[derive(Debug, PartialEq, Eq)]
pub enum RunnerStep<'s> {
    /// Write all of these bytes, then call [`ScriptRunner::step_done`].
    Send(&'s [u8]),
    /// Perform the TLS handshake, then call [`ScriptRunner::step_done`].
    Tls(&'s StartTls),
    /// Read from the connection with `until` as the deadline, and pass any data to
    /// [`ScriptRunner::record_received`].
    Read {
        until: Mono,
    },
    Done,
}

/// The reason why a script failed.
#[derive(Debug, PartialEq, Eq)]
pub enum ScriptError {
    /// The server returned this error of its protocol, such as `502 Bad Gateway`.
    Returned(String),
    Failed(Failure),
}

impl From<Failure> for ScriptError {
    fn from(failure: Failure) -> ScriptError {
        ScriptError::Failed(failure)
    }
}

impl ScriptError {
    /// Returns the failure with the server's address, as in `photos:443 returned 502 Bad Gateway`.
    pub fn with_address(self, address: &dyn Display) -> Failure {
        match self {
            ScriptError::Returned(error) => {
                Failure { why: FailureKind::Mismatch, text: format!("{address} returned {error}") }
            }
            ScriptError::Failed(failure) => with_address(address, failure),
        }
    }
}

/// The state of a running script.
#[derive(Debug, Default)]
pub struct ScriptRunner<'s> {
    /// The whole script, whose `send` steps may contain secrets.
    script: &'s [Step],
    /// The remaining steps, starting with the current one.
    steps: &'s [Step],
    /// The deadline for the whole script.
    deadline: Mono,
    step_started: Mono,
    /// Received bytes that the HTTP response decoder has not processed yet.
    undecoded: Vec<u8>,
    http: ResponseDecoder,
    /// Decoded bytes that no earlier step has consumed.
    response: Vec<u8>,
    /// Whether the last match ended mid-line, in which case the start of `response` is not the
    /// start of a line.
    mid_line: bool,
    /// How many bytes of `response` the current step has already searched.
    searched: usize,
    /// How many searched bytes have been removed from the middle of a long response.
    discarded: usize,
    /// Whether the server has closed the connection.
    closed: bool,
}

impl<'s> ScriptRunner<'s> {
    /// Starts a script that must finish before `deadline`.
    pub fn new(script: &'s Script, now: Mono, deadline: Mono) -> ScriptRunner<'s> {
        ScriptRunner {
            script: &script.steps,
            steps: &script.steps,
            deadline,
            step_started: now,
            ..ScriptRunner::default()
        }
    }

    /// Returns the next action, or the failure if the response doesn't satisfy the script.
    pub fn next(&mut self, now: Mono) -> Result<RunnerStep<'s>, ScriptError> {
        loop {
            let Some((step, rest)) = self.steps.split_first() else {
                return Ok(RunnerStep::Done);
            };
            let waiting = match step {
                Step::Send(bytes) => return Ok(RunnerStep::Send(bytes)),
                Step::Tls(tls) => return Ok(RunnerStep::Tls(tls)),
                Step::Expect(expect) => self.poll_expect(expect, now)?,
            };
            if let Some(until) = waiting {
                return Ok(RunnerStep::Read { until });
            }
            self.steps = rest;
            self.start_step(now);
        }
    }

    /// Completes a `send` or TLS step. Any data that was received before the step is discarded,
    /// since it can't be a response to the step.
    pub fn step_done(&mut self, now: Mono) {
        while self.decode_pending() {}
        match self.steps.first() {
            Some(Step::Send(bytes)) => self.http.sent(bytes),
            _ => self.http = ResponseDecoder::default(),
        }
        self.steps = self.steps.get(1..).unwrap_or_default();
        self.response.clear();
        self.mid_line = false;
        self.start_step(now);
    }

    fn start_step(&mut self, now: Mono) {
        self.step_started = now;
        self.searched = 0;
    }

    /// Returns whether only `send` steps remain. Trailing `send` steps only serve to end the
    /// session, as `QUIT` does.
    pub fn has_only_sends_left(&self) -> bool {
        self.steps.iter().all(|step| matches!(step, Step::Send(_)))
    }

    /// Records bytes received from the server.
    pub fn record_received(&mut self, bytes: &[u8]) {
        self.undecoded.extend_from_slice(bytes);
    }

    /// Records that the server has closed the connection.
    pub fn record_closed(&mut self) {
        self.closed = true;
    }

    /// Evaluates an `expect` step. Returns `None` if it has matched, or else the deadline for
    /// reading more data.
    fn poll_expect(&mut self, expect: &Expect, now: Mono) -> Result<Option<Mono>, ScriptError> {
        let input_ended = self.closed || now >= self.deadline;
        while !self.search(expect)? {
            let has_more =
                self.decode_pending() || (input_ended && self.http.flush(&mut self.response));
            if !has_more {
                self.discard_searched();
                return self.wait_or_fail(expect, now).map(Some);
            }
        }
        Ok(None)
    }

    /// Shortens a long response that has been searched. Its start is kept for error messages, and its
    /// end because a match may begin there.
    fn discard_searched(&mut self) {
        let len = self.response.len();
        if len > RESPONSE_BYTES_MAX && !self.http.may_be_interim() {
            self.discarded += self.response.drain(TEXT_BYTES_MAX..len - TEXT_BYTES_MAX).len();
            self.searched = self.response.len();
        }
    }

    /// Decodes pending input. Returns `false` if there was none.
    ///
    /// Decoding pauses after an interim (1xx) HTTP response, so that the script can match that
    /// response before it is discarded.
    fn decode_pending(&mut self) -> bool {
        if self.undecoded.is_empty() {
            return false;
        }
        self.http.skip_interim(&mut self.response);
        self.searched = self.searched.min(self.response.len());
        let count = self.http.decode(&self.undecoded, &mut self.response);
        self.undecoded.drain(..count);
        true
    }

    /// Searches for an expected pattern, and consumes the response up to the end of the match.
    ///
    /// Returns whether there was a match. Fails if a rejected pattern comes first.
    fn search(&mut self, expect: &Expect) -> Result<bool, Failure> {
        let searched = std::mem::replace(&mut self.searched, self.response.len());
        let match_end = find_match_end(&self.response, expect, searched);
        let rejected = find_rejected(&self.response, searched, self.mid_line, &expect.reject);
        if let Some(at) = rejected.filter(|at| match_end.is_none_or(|end| *at < end)) {
            let mut text = format!("got {}, which is rejected", excerpt(&self.redacted(at)));
            if self.sent().last() == Some(SMTP_STARTTLS) {
                text += "; the server refuses STARTTLS, and tls=false checks it without";
            }
            return Err(Failure { why: FailureKind::Mismatch, text });
        }
        if let Some(end @ 1..) = match_end {
            self.mid_line = self.response[end - 1] != b'\n';
            self.response.drain(..end);
        }
        Ok(match_end.is_some())
    }

    /// Handles a step that has not matched yet. Returns the deadline for reading more data, or the
    /// failure if a match is no longer possible.
    fn wait_or_fail(&self, expect: &Expect, now: Mono) -> Result<Mono, ScriptError> {
        let response = &self.response;
        if self.discarded + response.len() >= SEARCHED_BYTES_MAX {
            let outcome = format!("got {} without it", format_size(SEARCHED_BYTES_MAX as u64));
            return Err(unmet(expect, FailureKind::Unsupported, &outcome));
        }

        let may_still_match = response.is_empty()
            || !expect.anywhere.is_empty()
            || expect.start.iter().any(|pattern| pattern.starts_with(response))
            || self.http.may_be_interim();
        if !may_still_match {
            return Err(self.mismatch(expect, &format!("got {}", excerpt(&self.redacted(0)))));
        }

        if self.closed {
            if response.is_empty() {
                return Err(unmet(expect, FailureKind::Closed, "the connection closed"));
            }
            let outcome = format!("got {}, then the connection closed", excerpt(&self.redacted(0)));
            return Err(self.mismatch(expect, &outcome));
        }
        if now < self.deadline {
            return Ok(self.deadline);
        }

        let waited = format_duration(self.deadline.since(self.step_started));
        if response.is_empty() {
            let outcome = format!("got nothing within {waited}");
            return Err(unmet(expect, FailureKind::Timeout, &outcome));
        }
        Err(self.mismatch(expect, &format!("got {} within {waited}", excerpt(&self.redacted(0)))))
    }

    /// Returns the response from offset `start` on, without the secrets that the script has sent.
    fn redacted(&self, start: usize) -> Vec<u8> {
        let sent = self.sent().filter(|bytes| !is_preset_data(bytes)).map(RequestPart::Send);
        redactor_for(sent).redact_bytes(&self.response[start..])
    }

    /// Returns the data of the `send` steps that are done.
    fn sent(&self) -> impl Iterator<Item = &[u8]> {
        let done = &self.script[..self.script.len() - self.steps.len()];
        done.iter().filter_map(|step| match step {
            Step::Send(bytes) => Some(&bytes[..]),
            _ => None,
        })
    }

    /// Builds the failure for an unexpected response. HTTP and PostgreSQL errors get a
    /// protocol-specific message; for anything else, `outcome` describes what was received.
    fn mismatch(&self, expect: &Expect, outcome: &str) -> ScriptError {
        let response = self.redacted(0);
        match http_error(expect, &response).or_else(|| postgres_error(&response)) {
            Some(error) => ScriptError::Returned(error),
            None => unmet(expect, FailureKind::Mismatch, outcome),
        }
    }
}

/// Prefixes a failure's text with the server's address, as in
/// `mail:25: expected "220 ", got nothing within 9s`.
pub fn with_address(address: &dyn Display, failure: Failure) -> Failure {
    Failure { why: failure.why, text: format!("{address}: {}", failure.text) }
}

/// Builds a failure that lists the expected patterns, followed by what happened instead.
fn unmet(expect: &Expect, why: FailureKind, outcome: &str) -> ScriptError {
    Failure { why, text: format!("expected {}, {outcome}", describe_patterns(expect)) }.into()
}

/// Describes an unexpected HTTP status. The expected statuses are omitted if they are the default.
fn http_error(expect: &Expect, response: &[u8]) -> Option<String> {
    let expected = expected_statuses(expect)?;
    let status = escape(http_status(response)?);
    if expected == ["2xx", "3xx"] {
        return Some(status);
    }
    Some(format!("{status}, expected {}", expected.join(" or ")))
}

/// Returns the message and SQLSTATE of a PostgreSQL ErrorResponse, which may follow
/// AuthenticationOk.
fn postgres_error(reply: &[u8]) -> Option<String> {
    let reply = reply.trim_prefix(crate::net::graceful_close::POSTGRES_AUTHENTICATED);
    // Skip the message type and length. Each field after them is a type letter and a NUL-terminated
    // string.
    let fields = reply.strip_prefix(b"E\0\0")?.get(2..)?.split(|byte| *byte == 0);
    let code = fields.clone().find_map(|field| field.strip_prefix(b"C"))?;
    let message = fields.clone().find_map(|field| field.strip_prefix(b"M"))?;
    let message = quoted(message, 2 * SHOWN_BYTES_MAX);
    Some(format!("{message} (SQLSTATE {})", escape(code)))
}

/// Returns the code and reason phrase, such as `502 Bad Gateway`, once the status line is complete.
fn http_status(response: &[u8]) -> Option<&[u8]> {
    let line = &response[..response.iter().position(|byte| *byte == b'\n')?];
    let status = line.strip_prefix(b"HTTP/1.")?.get(2..)?.trim_ascii();
    Some(&status[..status.len().min(SHOWN_BYTES_MAX)])
}

/// Lists the expected HTTP statuses, such as `2xx` and `3xx`. Returns `None` if the step expects
/// anything other than status lines.
fn expected_statuses(expect: &Expect) -> Option<Vec<String>> {
    let digits = expect.start.iter().filter_map(|pattern| pattern.strip_prefix(b"HTTP/1.1 "));
    let code = |digits: &[u8]| format!("{:x<3}", String::from_utf8_lossy(digits.trim_ascii()));
    let codes: Vec<String> = digits.map(code).collect();
    // Return `None` unless the step expects only status lines. The HTTP preset generates exactly
    // two patterns per status code (HTTP/1.1 and HTTP/1.0), so any other count means that the step
    // expects something else too.
    if codes.is_empty() || !expect.anywhere.is_empty() || expect.start.len() != 2 * codes.len() {
        return None;
    }
    Some(codes)
}

fn excerpt(bytes: &[u8]) -> String {
    quoted(bytes, SHOWN_BYTES_MAX)
}

/// Quotes and escapes `bytes` for a message, truncating them to `max_len`.
pub fn quoted(bytes: &[u8], max_len: usize) -> String {
    let prefix = &bytes[..bytes.len().min(max_len)];
    let ellipsis = if prefix.len() < bytes.len() { "…" } else { "" };
    let text = escape(prefix).replace('\r', "\\r").replace('\n', "\\n").replace('\t', "\\t");
    format!("\"{text}{ellipsis}\"")
}

/// Formats a step's expected patterns for an error message.
fn describe_patterns(expect: &Expect) -> String {
    // Skip duplicates. A pattern that may match at the start of any line is stored twice: in
    // `start`, and with a leading newline in `anywhere`.
    let is_repeated =
        |text: &[u8]| expect.start.iter().any(|it| text.strip_prefix(b"\n") == Some(it));
    let patterns = expect.anywhere.iter().chain(&expect.start).filter(|text| !is_repeated(text));
    let texts = patterns.map(|text| excerpt(text));
    truncate(&texts.join(" or "), 2 * SHOWN_BYTES_MAX).to_string()
}

/// Returns the end offset of the earliest match. The first `searched` bytes are known not to
/// contain one.
fn find_match_end(response: &[u8], expect: &Expect, searched: usize) -> Option<usize> {
    let start = expect.start.iter().filter(|pattern| response.starts_with(pattern)).map(Vec::len);
    let anywhere = expect.anywhere.iter().filter_map(|pattern| {
        let from = searched.saturating_sub(pattern.len() - 1);
        let offset =
            response[from..].windows(pattern.len()).position(|window| window == pattern)?;
        Some(from + offset + pattern.len())
    });
    start.chain(anywhere).min()
}

/// Returns the offset of the first line that starts with a rejected pattern. The first `searched`
/// bytes are known not to contain one.
fn find_rejected(
    response: &[u8],
    searched: usize,
    mid_line: bool,
    reject: &[Vec<u8>],
) -> Option<usize> {
    let longest = reject.iter().map(Vec::len).max()?;
    (searched.saturating_sub(longest)..response.len()).find(|&offset| {
        let starts_line = if offset == 0 { !mid_line } else { response[offset - 1] == b'\n' };
        starts_line && reject.iter().any(|pattern| response[offset..].starts_with(pattern))
    })
}

#[cfg(test)]
pub mod tests;
