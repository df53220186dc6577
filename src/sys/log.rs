//! Logging to stderr, one timestamped line per event: `2026-11-24T20:01:02.345Z text`.
//!
//! Each line is a single write, so lines from different threads do not interleave. The text is
//! escaped so that untrusted input cannot forge a log line. On a terminal, long lines may be wrapped and
//! indented. Write errors are ignored.

use std::fmt::Display;
use std::time::Duration;

use crate::base::text;
use crate::base::units;
use crate::model::Mono;
use crate::sys::{clock, terminal};

/// Logs one line, prefixed with the current time.
pub fn line(text: impl Display) {
    write_line(&text.to_string());
}

fn write_line(text: &str) {
    #[cfg(test)]
    if clock::simulated::log(text) {
        return;
    }
    terminal::print_on_stderr(&format!(
        "{} {}",
        units::timestamp(clock::wall()),
        text::escape(text)
    ));
}

/// A rate limiter for log messages that may come in floods.
///
/// It allows a few lines per minute, and the next line that it allows reports how many were
/// suppressed.
#[derive(Debug, Default)]
pub struct LogLimit {
    since: Mono,
    lines: usize,
    skipped: u64,
}

impl LogLimit {
    /// Returns the line to log, or `None` if `max` lines were already logged in the current minute.
    pub fn allow(&mut self, line: String, max: usize, now: Mono) -> Option<String> {
        if now.since(self.since) >= Duration::from_secs(60) {
            self.since = now;
            self.lines = 0;
        }
        if self.lines >= max {
            self.skipped += 1;
            return None;
        }
        self.lines += 1;
        Some(match std::mem::take(&mut self.skipped) {
            0 => line,
            count => format!("{line}; {count} more such lines were skipped"),
        })
    }

    /// Logs `text` if [`LogLimit::allow`] allows it.
    pub(crate) fn log(&mut self, text: String, max: usize, now: Mono) {
        self.allow(text, max, now).into_iter().for_each(line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_above_the_limit_are_counted_and_not_logged() {
        let mut limit = LogLimit::default();
        let mut log = |ms: u64| limit.allow("x".to_string(), 2, Mono(ms * 1000));
        let one = Some("x".to_string());
        assert_eq!([log(0), log(1), log(2), log(59_999)], [one.clone(), one.clone(), None, None]);
        assert_eq!(log(60_000), Some("x; 2 more such lines were skipped".to_string()));
        assert_eq!([log(60_001), log(60_002)], [one, None]);
    }
}
