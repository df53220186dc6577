//! Reads lines from stdin on a dedicated thread.
//!
//! A blocking read of stdin cannot be cancelled with std alone. A single thread therefore reads for
//! the life of the process. The menu and the live status display take turns receiving its lines, so
//! that neither consumes a line meant for the other.

use std::io::{self, BufRead, BufReader, Read};
use std::sync::mpsc::{Receiver, sync_channel};

use crate::base::error::Result;
use crate::sys::threads::{self, SMALL_STACK_BYTES};

/// Maximum line length in bytes. The rest of a longer line is discarded.
const LINE_LEN_MAX: usize = 4096;
const BUFFERED_LINES_MAX: usize = 16;

/// A channel of lines without their terminators, which disconnects at the end of the input. Invalid
/// UTF-8 is replaced with U+FFFD.
pub type Lines = Receiver<String>;

/// Spawns a thread that reads lines from `stream`, such as stdin or scripted input.
pub fn lines(stream: impl Read + Send + 'static) -> Result<Lines> {
    let (sender, lines) = sync_channel(BUFFERED_LINES_MAX);
    threads::start("stdin", SMALL_STACK_BYTES, move || {
        let mut stream = BufReader::new(stream);
        while let Ok(Some(line)) = read_line(&mut stream) {
            if sender.send(line).is_err() {
                return;
            }
        }
    })?;
    Ok(lines)
}

/// Reads a line, truncated to [`LINE_LEN_MAX`]. Returns `None` at the end of the input.
fn read_line(stream: &mut impl BufRead) -> io::Result<Option<String>> {
    let mut line = Vec::new();
    let limit = LINE_LEN_MAX as u64 + 1;
    if stream.by_ref().take(limit).read_until(b'\n', &mut line)? == 0 {
        return Ok(None);
    }
    if line.len() > LINE_LEN_MAX && line.last() != Some(&b'\n') {
        line.truncate(LINE_LEN_MAX);
        stream.skip_until(b'\n')?;
    }
    let line = line.trim_suffix(b"\n");
    let line = line.trim_suffix(b"\r");
    Ok(Some(String::from_utf8_lossy(line).into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_returned_in_order_and_then_the_end() {
        let lines = lines(&b"1\n\r\nlast \xff"[..]).unwrap();
        assert_eq!(lines.iter().collect::<Vec<_>>(), ["1", "", "last \u{fffd}"]);
        assert!(lines.recv().is_err());
    }

    #[test]
    fn a_long_line_is_cut_and_the_next_is_whole() {
        for extra in [0, 1, 2, 100_000] {
            let text = "x".repeat(LINE_LEN_MAX + extra) + "\nnext\n";
            let mut stream = text.as_bytes();
            let first = read_line(&mut stream).unwrap().unwrap();
            assert_eq!(first.len(), LINE_LEN_MAX, "{extra}");
            assert_eq!(read_line(&mut stream).unwrap().unwrap(), "next");
            assert_eq!(read_line(&mut stream).unwrap(), None);
        }
    }
}
