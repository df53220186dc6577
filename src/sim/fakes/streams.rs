//! Replaces stdout and stderr in the library's tests.
//!
//! The test harness captures only what the printing macros write, and shows it if the test fails.

use std::io::{self, Write};

pub struct Captured;

impl Write for Captured {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        eprint!("{}", String::from_utf8_lossy(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub fn stdout() -> Captured {
    Captured
}

pub fn stderr() -> Captured {
    Captured
}
