//! Terminal support without raw mode: window size, line input and full-screen frames.

mod input;
mod screen;
#[cfg(test)]
#[path = "../../sim/fakes/streams.rs"]
pub mod streams;

use std::env;
use std::io::{self, IsTerminal, Write};
use std::sync::OnceLock;

use crate::base::text::wrap_sentences;

pub use input::{Lines, lines};
pub use screen::Screen;
#[cfg(not(test))]
pub use std::io as streams;

const COLUMNS_DEFAULT: usize = 80;
const ROWS_DEFAULT: usize = 24;
/// The variable in which a process that relays a child's output passes on its terminal's width.
pub(super) const RELAYED_COLUMNS: &str = "TCPMON_RELAYED_COLUMNS";

static STDERR_WRAPPER: OnceLock<fn(&str) -> String> = OnceLock::new();

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size {
    pub columns: usize,
    pub rows: usize,
}

/// Returns the size of the terminal on stdout, or 80 by 24 if it is unknown.
///
/// This runs `stty`, or `mode` on Windows, because std cannot query the size without unsafe code.
pub fn size() -> Size {
    query_size(&io::stdout()).unwrap_or(Size { columns: COLUMNS_DEFAULT, rows: ROWS_DEFAULT })
}

/// Returns the width of the terminal that shows stdout, or `None` if the output goes elsewhere.
pub fn columns() -> Option<usize> {
    if io::stdout().is_terminal() {
        return Some(size().columns);
    }
    env::var(RELAYED_COLUMNS).ok()?.parse().ok()
}

/// Wraps the sentences in `text` if stdout is shown on a terminal. Each line ends with a newline.
pub fn fit(text: &str) -> String {
    wrap_sentences(text, columns().unwrap_or(usize::MAX))
}

/// Makes [`print_on_stderr`] wrap its text if stderr is a terminal.
///
/// A program has to ask for this, because the code would make `tcpmon-server` a fifth larger.
pub fn wrap_stderr() {
    if io::stderr().is_terminal() {
        STDERR_WRAPPER.get_or_init(|| fit_to_stderr);
    }
}

fn fit_to_stderr(text: &str) -> String {
    // Asking for the width starts a process, which is too slow for each line of a log.
    static COLUMNS: OnceLock<usize> = OnceLock::new();
    let columns = || query_size(&io::stderr()).map_or(COLUMNS_DEFAULT, |size| size.columns);
    wrap_sentences(text, *COLUMNS.get_or_init(columns))
}

/// Prints `text` and a newline on stderr in a single write. Write errors are ignored.
pub fn print_on_stderr(text: &str) {
    let lines = STDERR_WRAPPER.get().map_or_else(|| format!("{text}\n"), |wrap| wrap(text));
    let _ = streams::stderr().write_all(lines.as_bytes());
}

/// Returns whether stdout is a terminal that interprets escape sequences.
pub fn can_draw() -> bool {
    let term = env::var_os("TERM");
    if !io::stdout().is_terminal() || term.as_ref().is_some_and(|term| term == "dumb") {
        return false;
    }
    // On Windows, assume that escape sequences work only if Windows Terminal, an editor or ssh has
    // set one of these environment variables. The classic console sets none of them, and needs a
    // system call to enable escape sequences.
    let is_set = |name| env::var_os(name).is_some();
    !cfg!(windows) || ["WT_SESSION", "TERM_PROGRAM", "TERM"].into_iter().any(is_set)
}

#[cfg(unix)]
fn query_size(stream: &dyn std::os::fd::AsFd) -> Option<Size> {
    use std::process::{Command, Stdio};
    let terminal = stream.as_fd().try_clone_to_owned().ok()?;
    let output =
        Command::new("stty").arg("size").stdin(terminal).stderr(Stdio::null()).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let (rows, columns) = text.trim().split_once(' ')?;
    // Reject 0, which a serial console reports when its size is unknown.
    let dimension = |word: &str| word.parse().ok().filter(|dimension| *dimension > 0);
    Some(Size { columns: dimension(columns)?, rows: dimension(rows)? })
}

#[cfg(not(unix))]
fn query_size(_stream: &dyn Write) -> Option<Size> {
    // Parse the output of `mode` by position, because its labels are localized. The line and column
    // counts always come first.
    let text = super::child_process::output("mode.com", &["con"])?;
    let mut numbers = text.split_whitespace().filter_map(|word| word.parse::<usize>().ok());
    let lines = numbers.next()?;
    let columns = numbers.next()?;
    // The classic Windows console reports the length of its scrollback buffer instead of its
    // height, so ignore large values.
    let rows = if lines > 200 { ROWS_DEFAULT } else { lines };
    (rows > 0 && columns > 0).then_some(Size { columns, rows })
}
