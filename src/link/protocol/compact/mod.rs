//! The compact form of what an agent sends most: successful results, and keepalives in which little
//! has changed.
//!
//! This is a lossless encoding of the session's lines. The agent's [`Compactor`] shortens a line only
//! if the manager's [`Expander`] will restore exactly its bytes, and passes every other line through.
//! The layers above the channel therefore never see the compact form. Both sides keep state, so
//! they must handle the same lines in the same order, and last for one session.

mod keepalive;
mod results;

use std::collections::VecDeque;

use super::{Message, Status};
use crate::base::json;
use results::{ResultsReader, ResultsWriter};

/// Shortens the lines that an agent sends.
#[derive(Default)]
pub struct Compactor {
    results: ResultsWriter,
    /// The status in the last keepalive that was sent whole.
    status: Option<Status>,
}

impl Compactor {
    /// Returns the compact form of `lines`, each of which ends with a newline.
    pub fn compact(&mut self, lines: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            if self.results.push(line, &mut out) {
                continue;
            }
            self.results.finish(&mut out);
            let short = self.shorten_keepalive(line);
            out.extend_from_slice(short.as_ref().map_or(line, String::as_bytes));
        }
        self.results.finish(&mut out);
        out
    }

    /// Returns the `same` message for `line`, or `None` if the line must be sent as it is.
    fn shorten_keepalive(&mut self, line: &[u8]) -> Option<String> {
        let status = status_in(line)?;
        let short = self.status.as_ref().and_then(|previous| keepalive::shorten(line, previous));
        if short.is_none() {
            self.status = Some(status);
        }
        short
    }
}

/// Restores the lines that a [`Compactor`] has shortened.
#[derive(Default)]
pub struct Expander {
    results: ResultsReader,
    /// The status in the last keepalive that arrived whole.
    status: Option<Status>,
}

impl Expander {
    /// If `line` is a compact message, appends the lines that it stands for to `out`, and returns
    /// `true`. There is at least one such line. None of the lines has a newline.
    ///
    /// # Errors
    ///
    /// Fails if a compact message is malformed, after which the session must end. The values in the
    /// restored lines are not checked against their limits, because the lines' reader does that.
    pub fn expand(&mut self, line: &[u8], out: &mut VecDeque<String>) -> Result<bool, String> {
        let not_json = |error| format!("not JSON: {error}");
        if line.starts_with(results::PREFIX.as_bytes()) {
            let members = json::parse_object(line).map_err(not_json)?;
            self.results.read(&members, out).map_err(|text| format!("results: {text}"))?;
        } else if line.starts_with(keepalive::PREFIX.as_bytes()) {
            let previous = self.status.as_ref().ok_or("same: no keepalive came before it")?;
            let whole = keepalive::restore(&json::parse(line).map_err(not_json)?, previous);
            out.push_back(without_newline(whole.map_err(|text| format!("same: {text}"))?));
        } else {
            self.status = status_in(line).or(self.status.take());
            return Ok(false);
        }
        Ok(true)
    }
}

/// Returns the status in `line`, if that is an agent's keepalive.
fn status_in(line: &[u8]) -> Option<Status> {
    if !line.starts_with(br#"{"msg":"beat","#) {
        return None;
    }
    match Message::parse(line) {
        Ok(Message::Beat { status, .. }) => status.map(|status| *status),
        _ => None,
    }
}

fn without_newline(mut line: String) -> String {
    line.pop();
    line
}

#[cfg(test)]
mod tests;
