//! The menu's prompts and output.

use std::collections::VecDeque;
use std::io::{self, IsTerminal, Write};
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::secret::HIDDEN;
use crate::base::text::{self, redact::redact_input};
use crate::sys::clock;
use crate::sys::terminal::{self, Lines};

/// Lines that reach a terminal within this time of each other were pasted, because nobody types that fast.
const PASTE_GAP: Duration = Duration::from_millis(50);
/// How long to wait for a script's next line when reading ahead. The script may be waiting for output.
const READ_AHEAD_WAIT: Duration = Duration::from_secs(1);
/// Maximum number of lines that are read ahead.
const READ_AHEAD_MAX: usize = 100;
/// The columns that a prompt leaves for an answer such as `yes`.
const ANSWER_COLUMNS: usize = 4;

/// The menu's line-based input and output.
pub struct Console<'a> {
    pub lines: &'a Lines,
    out: &'a mut dyn Write,
    /// Whether to echo the input. This is off on a terminal, which echoes by itself.
    pub(super) echoes: bool,
    /// Whether the next input is a password, which must not be echoed.
    pub(super) hides_input: bool,
    /// The width of the terminal that shows the output, if there is one.
    pub(super) columns: Option<usize>,
    /// A line for the first prompt that was typed elsewhere, such as in the live view.
    pub(super) chosen_item: Option<String>,
    /// Lines that have been received, and that the next prompts get.
    pub(super) unread: VecDeque<String>,
}

impl<'a> Console<'a> {
    pub fn new(lines: &'a Lines, out: &'a mut dyn Write) -> Console<'a> {
        Console {
            lines,
            out,
            echoes: !io::stdin().is_terminal(),
            hides_input: false,
            columns: None,
            chosen_item: None,
            unread: VecDeque::new(),
        }
    }

    /// Like [`Console::new`], but wraps messages if stdout is a terminal.
    pub fn on_stdout(lines: &'a Lines, out: &'a mut io::Stdout) -> Console<'a> {
        Console { columns: terminal::columns(), ..Console::new(lines, out) }
    }

    /// Prints one line, escaping any control characters.
    pub fn print_line(&mut self, line: &str) -> io::Result<()> {
        writeln!(self.out, "{}", self.fit(line, 0))
    }

    /// Prints text that has its own layout, such as JSON, without wrapping it.
    pub(super) fn print_unwrapped(&mut self, text: &str) -> io::Result<()> {
        text.lines().try_for_each(|line| writeln!(self.out, "{}", text::escape(line)))
    }

    /// Escapes `line`, and wraps it so that `margin` columns of the terminal stay free.
    fn fit(&self, line: &str, margin: usize) -> String {
        let line = text::escape(line);
        let Some(columns) = self.columns else { return line.into_owned() };
        let wrapped = text::wrap_sentences(&line, columns.saturating_sub(margin));
        // A prompt ends with a space.
        wrapped.trim_end().to_string() + &line[line.trim_end().len()..]
    }

    pub(super) fn print_lines(
        &mut self,
        lines: impl IntoIterator<Item: AsRef<str>>,
    ) -> io::Result<()> {
        lines.into_iter().try_for_each(|line| self.print_line(line.as_ref()))
    }

    /// Prints an error, indented below the input that caused it.
    pub fn print_error(&mut self, error: &Error) -> io::Result<()> {
        error.to_string().lines().try_for_each(|line| self.print_line(&format!("  {line}")))
    }

    pub(super) fn print_outcome(&mut self, outcome: Result<String>) -> io::Result<()> {
        match outcome {
            Ok(text) => self.print_lines(text.lines()),
            Err(error) => self.print_error(&error),
        }
    }

    /// Asks a question whose default answer is no.
    pub(super) fn confirm(&mut self, question: &str) -> io::Result<bool> {
        Ok(self.ask(question, false)? == Some(true))
    }

    /// Asks a question with the answers yes and no. Returns `None` if the user goes back.
    pub(super) fn ask(&mut self, question: &str, default: bool) -> io::Result<Option<bool>> {
        let choices = if default { "[Y/n]" } else { "[y/N]" };
        self.prompt(&format!("{question} {choices} "), &[], |answer| match answer {
            "" => Ok(default),
            _ => parse_yes_or_no(answer),
        })
    }

    /// Prints a line of input that no terminal has echoed. The output of a script often ends up in
    /// a log, so likely secrets are left out.
    fn echo(&mut self, line: &str) -> io::Result<()> {
        if self.hides_input {
            self.print_line(HIDDEN)
        } else if line.contains('=') || line.contains("://") {
            self.print_line(&redact_input(line))
        } else {
            self.print_line(line)
        }
    }

    /// Prompts for a line, to which a terminal adds any lines that were pasted with it. Returns `None`
    /// if the user goes back, or enters only an empty line.
    pub(super) fn prompt_for_lines(
        &mut self,
        prompt: &str,
        help: &[&str],
        accepts_items: bool,
    ) -> io::Result<Option<String>> {
        let lines = (!self.echoes).then_some(self.lines);
        let asked_at = clock::mono();
        let text = self.prompt_or_item(prompt, help, accepts_items, |first| {
            // An instant answer comes from a script, whose further lines are for later prompts.
            let lines = lines.filter(|_| clock::mono().since(asked_at) >= PASTE_GAP);
            let pasted = std::iter::from_fn(|| lines?.recv_timeout(PASTE_GAP).ok());
            Ok(pasted.fold(first.to_string(), |text, line| text + "\n" + &line))
        })?;
        Ok(text.filter(|text| !text.trim().is_empty()))
    }

    /// Like [`Console::prompt`]. If it `accepts_items`, the number of one goes back too, and becomes
    /// the [`Console::chosen_item`].
    pub(super) fn prompt_or_item<T>(
        &mut self,
        prompt: &str,
        help: &[&str],
        accepts_items: bool,
        mut accept: impl FnMut(&str) -> Result<T>,
    ) -> io::Result<Option<T>> {
        let mut item = None;
        let answer = self.prompt(prompt, help, |text| {
            if accepts_items && is_item(text) {
                item = Some(text.to_string());
                return Ok(None);
            }
            accept(text).map(Some)
        })?;
        self.chosen_item = item;
        Ok(answer.flatten())
    }

    /// Returns whether the rest of the input is `expected`, apart from empty lines. If it isn't, or
    /// doesn't arrive at once, the next prompts still get all of it.
    pub(super) fn skip_rest_if(&mut self, mut expected: &[&str]) -> bool {
        while self.unread.len() < READ_AHEAD_MAX {
            let line = match self.lines.recv_timeout(READ_AHEAD_WAIT) {
                Ok(line) => line,
                Err(RecvTimeoutError::Disconnected) if expected.is_empty() => {
                    self.unread.clear();
                    return true;
                }
                Err(_) => return false,
            };
            self.unread.push_back(line.clone());
            match (line.trim(), expected) {
                ("", _) => {}
                (line, [next, later @ ..]) if line == *next => expected = later,
                _ => return false,
            }
        }
        false
    }

    /// Prompts repeatedly until `accept` succeeds. Returns `None` if the user goes back.
    pub fn prompt<T>(
        &mut self,
        prompt: &str,
        help: &[&str],
        mut accept: impl FnMut(&str) -> Result<T>,
    ) -> io::Result<Option<T>> {
        loop {
            write!(self.out, "{}", self.fit(prompt, ANSWER_COLUMNS))?;
            self.out.flush()?;
            let typed_ahead = self.unread.pop_front();
            let is_shown = !self.echoes && typed_ahead.is_none();
            let Some(line) = typed_ahead.or_else(|| self.lines.recv().ok()) else {
                // The input has ended without a newline, so terminate the prompt's line.
                writeln!(self.out)?;
                return Ok(None);
            };
            // The terminal may have been resized meanwhile.
            self.columns = self.columns.and_then(|_| terminal::columns());
            if !is_shown {
                self.echo(&line)?;
            }

            match &*line.trim().to_lowercase() {
                "<" | "q" | "quit" | "exit" => return Ok(None),
                "?" | "help" => self.print_lines(help)?,
                _ => match accept(line.trim()) {
                    Ok(value) => return Ok(Some(value)),
                    Err(error) => self.print_error(&error)?,
                },
            }
        }
    }
}

/// Returns whether `text` is the number of one of the menu's items.
pub(super) fn is_item(text: &str) -> bool {
    matches!(text, "1" | "2" | "3" | "4")
}

/// Parses the answer to a question whose default is no.
pub(in crate::manager::command) fn parse_yes_or_no(answer: &str) -> Result<bool> {
    match &*answer.to_lowercase() {
        "y" | "yes" => Ok(true),
        "" | "n" | "no" => Ok(false),
        _ => Err(Error::new("expected y or n")),
    }
}
