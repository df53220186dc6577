//! The menu's prompts and output, and what it remembers of the user's answers.

use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::secret::HIDDEN;
use crate::base::text::{self, redact::redact_input};
use crate::sys::clock;
use crate::sys::terminal::Lines;

/// Lines that reach a terminal within this time of each other were pasted, because nobody types that fast.
const PASTE_GAP: Duration = Duration::from_millis(50);

/// The menu's line-based input and output.
pub struct Console<'a> {
    pub lines: &'a Lines,
    out: &'a mut dyn Write,
    /// Whether to echo the input. This is off on a terminal, which echoes by itself.
    pub(super) echoes: bool,
    /// Whether the next input is a password, which must not be echoed.
    pub(super) hides_input: bool,
    /// A line that was typed in the live view, and that the next prompt gets.
    pub(super) typed_ahead: Option<String>,
    /// The directory whose files item 1 lists.
    pub(super) directory: PathBuf,
    /// The fleet files for which the user has declined this host's agent.
    pub(super) without_agent: Vec<PathBuf>,
}

impl<'a> Console<'a> {
    pub fn new(lines: &'a Lines, out: &'a mut dyn Write) -> Console<'a> {
        Console {
            lines,
            out,
            echoes: !io::stdin().is_terminal(),
            hides_input: false,
            typed_ahead: None,
            directory: ".".into(),
            without_agent: Vec::new(),
        }
    }

    /// Prints one line, escaping any control characters.
    pub fn print_line(&mut self, line: &str) -> io::Result<()> {
        writeln!(self.out, "{}", text::escape(line))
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
        Ok(self.prompt(&format!("{question} [y/N] "), &[], parse_yes_or_no)? == Some(true))
    }

    /// Asks a question whose default answer is yes.
    pub(super) fn offer(&mut self, question: &str) -> io::Result<bool> {
        let parse = |answer: &str| Ok(answer.is_empty() || parse_yes_or_no(answer)?);
        Ok(self.prompt(&format!("{question} [Y/n] "), &[], parse)? == Some(true))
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
    ) -> io::Result<Option<String>> {
        let lines = Some(self.lines).filter(|_| !self.echoes);
        let asked_at = clock::mono();
        let text = self.prompt(prompt, help, |first| {
            // An instant answer comes from a script, whose further lines are for later prompts.
            let lines = lines.filter(|_| clock::mono().since(asked_at) >= PASTE_GAP);
            let pasted = std::iter::from_fn(|| lines?.recv_timeout(PASTE_GAP).ok());
            Ok(pasted.fold(first.to_string(), |text, line| text + "\n" + &line))
        })?;
        Ok(text.filter(|text| !text.trim().is_empty()))
    }

    /// Prompts repeatedly until `accept` succeeds. Returns `None` if the user goes back.
    pub fn prompt<T>(
        &mut self,
        prompt: &str,
        help: &[&str],
        mut accept: impl FnMut(&str) -> Result<T>,
    ) -> io::Result<Option<T>> {
        loop {
            write!(self.out, "{}", text::escape(prompt))?;
            self.out.flush()?;
            let typed_ahead = self.typed_ahead.take();
            let is_shown = !self.echoes && typed_ahead.is_none();
            let Some(line) = typed_ahead.or_else(|| self.lines.recv().ok()) else {
                // The input has ended without a newline, so terminate the prompt's line.
                writeln!(self.out)?;
                return Ok(None);
            };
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

/// Parses the answer to a question whose default is no.
pub(in crate::manager::command) fn parse_yes_or_no(answer: &str) -> Result<bool> {
    match &*answer.to_lowercase() {
        "y" | "yes" => Ok(true),
        "" | "n" | "no" => Ok(false),
        _ => Err(Error::new("expected y or n")),
    }
}
