//! Logging to stderr, one timestamped line per event: `2026-11-24T20:01:02.345Z text`.
//!
//! Each line is a single write, so lines from different threads do not interleave. The text is
//! escaped so that untrusted input cannot forge a log line. On a terminal, long lines may be wrapped and
//! indented. Write errors are ignored.

use std::fmt::Display;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::base::{text, units};
use crate::model::Mono;
use crate::sys::{clock, terminal};

/// Maximum number of lines that wait for the end of a [`Pause`], which may last for weeks.
const BACKLOG_LINES_MAX: usize = 100;

/// The lines that wait, or `None` if the log is not paused.
static BACKLOG: Mutex<Option<Backlog>> = Mutex::new(None);

/// Logs one line, prefixed with the current time.
pub fn line(text: impl Display) {
    write_line(&text.to_string());
}

fn write_line(text: &str) {
    #[cfg(test)]
    if clock::simulated::log(text) {
        return;
    }
    let line = format!("{} {}", units::timestamp(clock::wall()), text::escape(text));
    match &mut *lock_backlog() {
        Some(backlog) => backlog.push(line),
        None => terminal::print_on_stderr(&line),
    }
}

/// Logs `reason` even during a [`Pause`], and exits with code 1.
pub fn exit_with(reason: impl Display) -> ! {
    resume();
    line(reason);
    std::process::exit(1);
}

/// Holds back the log while something else draws on the terminal. Dropping it prints the lines.
pub struct Pause(());

impl Pause {
    pub fn begin() -> Pause {
        lock_backlog().get_or_insert_default();
        Pause(())
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        resume();
    }
}

pub fn is_paused() -> bool {
    lock_backlog().is_some()
}

fn resume() {
    let mut backlog = lock_backlog();
    for line in backlog.take().unwrap_or_default().into_lines() {
        terminal::print_on_stderr(&line);
    }
}

fn lock_backlog() -> MutexGuard<'static, Option<Backlog>> {
    BACKLOG.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The latest lines of a paused log, and the number of earlier ones.
#[derive(Default)]
struct Backlog {
    lines: Vec<String>,
    skipped: u64,
}

impl Backlog {
    fn push(&mut self, line: String) {
        if self.lines.len() == BACKLOG_LINES_MAX {
            self.lines.remove(0);
            self.skipped += 1;
        }
        self.lines.push(line);
    }

    fn into_lines(mut self) -> Vec<String> {
        if self.skipped > 0 {
            self.lines.insert(0, format!("earlier log lines that were skipped: {}", self.skipped));
        }
        self.lines
    }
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
        if now.since(self.since) >= Duration::from_mins(1) {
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
    pub fn log(&mut self, text: String, max: usize, now: Mono) {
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

    #[test]
    fn a_paused_log_keeps_its_latest_lines_and_counts_the_others() {
        for (count, first) in
            [(100, ["1", "2"]), (150, ["earlier log lines that were skipped: 50", "51"])]
        {
            let mut backlog = Backlog::default();
            (1..=count).for_each(|number| backlog.push(number.to_string()));
            let lines = backlog.into_lines();
            assert_eq!(lines[..2], first);
            assert_eq!(lines.last(), Some(&count.to_string()));
        }
    }
}
