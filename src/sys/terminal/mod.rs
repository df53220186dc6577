//! Terminal support without raw mode: window size, line input and full-screen frames.

mod input;
mod screen;

pub use input::{Lines, lines};
pub use screen::Screen;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size {
    pub columns: usize,
    pub rows: usize,
}

/// Returns the size of the terminal on stdout, or 80 by 24 if it is unknown.
///
/// This runs `stty`, because std cannot query the size without unsafe code.
pub fn size() -> Size {
    query_stty().unwrap_or(Size { columns: 80, rows: 24 })
}

#[cfg(unix)]
fn query_stty() -> Option<Size> {
    use std::os::fd::AsFd;
    use std::process::{Command, Stdio};
    let terminal = std::io::stdout().as_fd().try_clone_to_owned().ok()?;
    let output =
        Command::new("stty").arg("size").stdin(terminal).stderr(Stdio::null()).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let (rows, columns) = text.trim().split_once(' ')?;
    // A serial console reports 0 for an unknown size.
    let dimension = |word: &str| word.parse().ok().filter(|dimension| *dimension > 0);
    Some(Size { columns: dimension(columns)?, rows: dimension(rows)? })
}

#[cfg(not(unix))]
fn query_stty() -> Option<Size> {
    None
}
