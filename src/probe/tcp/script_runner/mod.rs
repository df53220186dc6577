//! Plays a script: decides what to do next from what has arrived and from the time.
//!
//! Pure. The caller reads and writes the connection as [`ScriptRunner::next`] says.

pub(crate) mod http_framing;

use crate::base::text::cut;
use crate::base::units::duration_text;
use crate::model::script::{Expect, KEPT_BYTES_MAX, Script, StartTls, Step, escape};
use crate::model::{Failure, FailureKind, Mono};
use http_framing::Answers;

/// Most bytes of an unexpected answer that an error shows.
const SHOWN_BYTES_MAX: usize = 80;

/// What the caller has to do.
#[derive(Debug, PartialEq, Eq)]
pub enum RunnerStep<'s> {
    /// Write all of this, then call [`ScriptRunner::step_done`].
    Send(&'s [u8]),
    /// Begin TLS, then call [`ScriptRunner::step_done`].
    Tls(&'s StartTls),
    /// Read, until then at the latest, and pass on what came.
    Read {
        until: Mono,
    },
    Done,
}

#[derive(Debug, Default)]
pub struct ScriptRunner<'s> {
    steps: &'s [Step],
    /// When the whole script has to be finished.
    deadline: Mono,
    /// When the current step began.
    began: Mono,
    /// What has arrived, before `http` has read it.
    arrived: Vec<u8>,
    http: Answers,
    /// What `http` has passed on and was not matched by an earlier step.
    heard: Vec<u8>,
    /// The last match ended within a line, so `heard` does not start at the beginning of one.
    mid_line: bool,
    /// How far it was searched for the current step, so that nothing is searched twice.
    searched: usize,
    closed: bool,
}

impl<'s> ScriptRunner<'s> {
    /// Begins a script at `now`. It has to be finished before `deadline`.
    pub fn new(script: &'s Script, now: Mono, deadline: Mono) -> ScriptRunner<'s> {
        ScriptRunner { steps: &script.steps, deadline, began: now, ..ScriptRunner::default() }
    }

    /// What to do now, or why the probe has failed.
    pub fn next(&mut self, now: Mono) -> Result<RunnerStep<'s>, Failure> {
        loop {
            let Some((step, rest)) = self.steps.split_first() else {
                return Ok(RunnerStep::Done);
            };
            let waiting = match step {
                Step::Send(bytes) => return Ok(RunnerStep::Send(bytes)),
                Step::Tls(tls) => return Ok(RunnerStep::Tls(tls)),
                Step::Expect(expect) => self.judge(expect, now)?,
            };
            if let Some(until) = waiting {
                return Ok(RunnerStep::Read { until });
            }
            self.steps = rest;
            self.begin(now);
        }
    }

    /// The caller has done the step. What arrived before is no answer to it.
    pub fn step_done(&mut self, now: Mono) {
        while self.listen() {}
        match self.steps.first() {
            Some(Step::Send(bytes)) => self.http.sent(bytes),
            _ => self.http = Answers::default(),
        }
        self.steps = self.steps.get(1..).unwrap_or_default();
        self.heard.clear();
        self.mid_line = false;
        self.begin(now);
    }

    fn begin(&mut self, now: Mono) {
        self.began = now;
        self.searched = 0;
    }

    /// Whether nothing more is expected: what is left are last words.
    pub fn is_leaving(&self) -> bool {
        self.steps.iter().all(|step| matches!(step, Step::Send(_)))
    }

    pub fn heard(&mut self, bytes: &[u8]) {
        self.arrived.extend_from_slice(bytes);
    }

    pub fn closed(&mut self) {
        self.closed = true;
    }

    /// Until when to wait for more; `None` when the step is finished.
    fn judge(&mut self, expect: &Expect, now: Mono) -> Result<Option<Mono>, Failure> {
        let is_over = self.closed || now >= self.deadline;
        while !self.search(expect)? {
            let has_more = self.listen() || is_over && self.http.end(&mut self.heard);
            if !has_more {
                return self.wait(expect, now).map(Some);
            }
        }
        Ok(None)
    }

    /// Reads what has arrived, up to where the script has to search. Whether there was anything.
    fn listen(&mut self) -> bool {
        if self.arrived.is_empty() {
            return false;
        }
        self.http.skip_interim(&mut self.heard);
        self.searched = self.searched.min(self.heard.len());
        let count = self.http.read(&self.arrived, &mut self.heard);
        self.arrived.drain(..count);
        true
    }

    /// Whether an expected pattern was found. It is removed, with all before it.
    fn search(&mut self, expect: &Expect) -> Result<bool, Failure> {
        let looked = std::mem::replace(&mut self.searched, self.heard.len());
        let found = end_of(&self.heard, expect, looked);
        let rejected = reject_at(&self.heard, looked, self.mid_line, &expect.reject);
        if let Some(at) = rejected.filter(|at| found.is_none_or(|end| *at < end)) {
            let text = format!("got {}, which is rejected", shown(&self.heard[at..]));
            return Err(Failure { why: FailureKind::Mismatch, text });
        }
        if let Some(end @ 1..) = found {
            self.mid_line = self.heard[end - 1] != b'\n';
            self.heard.drain(..end);
        }
        Ok(found.is_some())
    }

    /// Until when to wait for more, as nothing was found yet.
    fn wait(&self, expect: &Expect, now: Mono) -> Result<Mono, Failure> {
        let fail = |why, what: &str| {
            let text = match describe_error_reply(expect, &self.heard) {
                Some(text) if why == FailureKind::Mismatch => text,
                _ => format!("expected {}, {what}", wanted(expect)),
            };
            Err(Failure { why, text })
        };
        let got = || format!("got {}", shown(&self.heard));
        // More may follow that makes this an expected beginning, or has an expected text.
        let may_begin = expect.start.iter().any(|text| text.starts_with(&self.heard));
        let is_other = !self.heard.is_empty() && !may_begin && expect.anywhere.is_empty();
        if self.heard.len() >= KEPT_BYTES_MAX {
            return fail(FailureKind::Mismatch, &format!("got {KEPT_BYTES_MAX} bytes without it"));
        }
        if is_other && !self.http.may_be_interim() {
            return fail(FailureKind::Mismatch, &got());
        }
        let within = || duration_text(self.deadline.since(self.began));
        match (self.closed, self.heard.is_empty()) {
            (true, true) => fail(FailureKind::Closed, "the connection closed"),
            (true, false) => {
                fail(FailureKind::Mismatch, &format!("{}, then the connection closed", got()))
            }
            _ if now < self.deadline => Ok(self.deadline),
            (false, true) => {
                fail(FailureKind::Timeout, &format!("got nothing within {}", within()))
            }
            (false, false) => {
                fail(FailureKind::Mismatch, &format!("{} within {}", got(), within()))
            }
        }
    }
}

/// Describes an unexpected reply in the terms of its protocol, if that is HTTP or PostgreSQL.
fn describe_error_reply(expect: &Expect, reply: &[u8]) -> Option<String> {
    if let (Some(wanted), Some(status)) = (statuses(expect), http_status(reply)) {
        return Some(format!("answered {}, not {wanted}", escape(status)));
    }
    postgres_error(reply)
}

/// Returns the message and SQLSTATE of a PostgreSQL ErrorResponse, which may follow AuthenticationOk.
fn postgres_error(reply: &[u8]) -> Option<String> {
    let reply =
        reply.strip_prefix(crate::net::graceful_close::POSTGRES_AUTHENTICATED).unwrap_or(reply);
    // After the length come fields, each a letter and a string that ends with a zero byte.
    let fields = reply.strip_prefix(b"E\0\0")?.get(2..)?.split(|byte| *byte == 0);
    let code = fields.clone().find_map(|field| field.strip_prefix(b"C"))?;
    let message = fields.clone().find_map(|field| field.strip_prefix(b"M"))?;
    Some(format!("answered {} (SQLSTATE {})", quoted(message, 2 * SHOWN_BYTES_MAX), escape(code)))
}

/// The status in an HTTP answer, once its line is there: `502 Bad Gateway`.
fn http_status(heard: &[u8]) -> Option<&[u8]> {
    let line = &heard[..heard.iter().position(|byte| *byte == b'\n')?];
    let status = line.strip_prefix(b"HTTP/1.")?.get(2..)?.trim_ascii();
    Some(&status[..status.len().min(SHOWN_BYTES_MAX)])
}

/// Which statuses are expected, if that is all: `2xx or 3xx`.
fn statuses(expect: &Expect) -> Option<String> {
    let digits = expect.start.iter().filter_map(|text| text.strip_prefix(b"HTTP/1.1 "));
    let status = |digits: &[u8]| format!("{:x<3}", String::from_utf8_lossy(digits.trim_ascii()));
    let all: Vec<String> = digits.map(status).collect();
    let is_all = expect.anywhere.is_empty() && expect.start.len() == 2 * all.len();
    (is_all && !all.is_empty()).then(|| all.join(" or "))
}

fn shown(bytes: &[u8]) -> String {
    quoted(bytes, SHOWN_BYTES_MAX)
}

/// Bytes in quotes, escaped and cut.
pub fn quoted(bytes: &[u8], most: usize) -> String {
    let cut = &bytes[..bytes.len().min(most)];
    let more = if cut.len() < bytes.len() { "…" } else { "" };
    let text = escape(cut);
    let text = text.replace('\r', "\\r").replace('\n', "\\n").replace('\t', "\\t");
    format!("\"{text}{more}\"")
}

fn wanted(expect: &Expect) -> String {
    let mut texts = Vec::new();
    for text in expect.anywhere.iter().chain(&expect.start) {
        // A text that may start any line is expected twice, but listed once.
        let is_repeated = expect.start.iter().any(|start| text.strip_prefix(b"\n") == Some(start));
        if !is_repeated {
            texts.push(shown(text));
        }
    }
    cut(&texts.join(" or "), 2 * SHOWN_BYTES_MAX).to_string()
}

/// Where the first expected text ends. The first `looked` bytes were searched before.
fn end_of(heard: &[u8], expect: &Expect, looked: usize) -> Option<usize> {
    let start = expect.start.iter().filter(|text| heard.starts_with(text)).map(Vec::len);
    let anywhere = expect.anywhere.iter().filter_map(|text| {
        let from = looked.saturating_sub(text.len() - 1);
        let at = heard[from..].windows(text.len()).position(|part| part == text)?;
        Some(from + at + text.len())
    });
    start.chain(anywhere).min()
}

/// Where the first line is that begins with a rejected pattern. The first `looked` bytes were
/// searched before.
fn reject_at(heard: &[u8], looked: usize, mid_line: bool, reject: &[Vec<u8>]) -> Option<usize> {
    let longest = reject.iter().map(Vec::len).max()?;
    let begins_line = |at: usize| if at == 0 { !mid_line } else { heard[at - 1] == b'\n' };
    let mut starts = looked.saturating_sub(longest)..heard.len();
    starts.find(|at| begins_line(*at) && reject.iter().any(|r| heard[*at..].starts_with(r)))
}

#[cfg(test)]
pub(crate) mod tests;
