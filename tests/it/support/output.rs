//! Captures an output stream of a running program. A thread drains the pipe continuously, so the
//! program never blocks on the test.

use std::io::Read;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use super::{SCRIPT_TIMEOUT, failed_program, until};

/// How often a waiting test checks that its other programs are still running.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// An output stream of a running program. Each wait resumes after the previous match.
pub struct Output {
    name: &'static str,
    chunks: Receiver<Vec<u8>>,
    seen: Vec<u8>,
    /// Where the next search starts.
    at: usize,
}

impl Output {
    pub(super) fn follow(name: &'static str, mut pipe: impl Read + Send + 'static) -> Output {
        let (send, chunks) = mpsc::channel();
        std::thread::spawn(move || {
            let mut buffer = [0; 16 * 1024];
            while let Ok(len @ 1..) = pipe.read(&mut buffer) {
                if send.send(buffer[..len].to_vec()).is_err() {
                    break;
                }
            }
        });
        Output { name, chunks, seen: Vec::new(), at: 0 }
    }

    /// Waits for the next whole line that contains `what`. Returns it without its newline.
    #[track_caller]
    pub fn line(&mut self, what: &str) -> String {
        self.line_where(&format!("a line with {what:?}"), |line| line.contains(what))
    }

    /// Waits for the line that a manager logs when `agent` connects, whether or not it was missed.
    #[track_caller]
    pub fn connection_of(&mut self, agent: &str) {
        let texts = [format!("agent {agent} connected"), format!("{agent} is back")];
        self.line_where(&texts.join(" or "), |line| texts.iter().any(|text| line.contains(text)));
    }

    /// Waits for the next whole line for which `fits` is true. Returns it without its newline.
    #[track_caller]
    pub fn line_where(&mut self, what: &str, fits: impl Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + SCRIPT_TIMEOUT;
        loop {
            while let Some(len) = self.seen[self.at..].iter().position(|b| *b == b'\n') {
                let line = lossy(&self.seen[self.at..self.at + len]);
                self.at += len + 1;
                if fits(&line) {
                    return line;
                }
            }
            self.more(what, deadline);
        }
    }

    /// Waits for the text `what`, which may be a prompt without a trailing newline.
    #[track_caller]
    pub fn text(&mut self, what: &str) {
        let deadline = Instant::now() + SCRIPT_TIMEOUT;
        loop {
            let new = &self.seen[self.at..];
            let found = new.windows(what.len()).position(|w| w == what.as_bytes());
            if let Some(found) = found {
                self.at += found + what.len();
                return;
            }
            self.more(&format!("{what:?}"), deadline);
        }
    }

    /// Waits until `what` has appeared `count` times anywhere in the output, and asserts that it has
    /// not appeared more often. Unlike the other waits, this neither skips nor consumes output.
    #[track_caller]
    pub fn has_times(&mut self, what: &str, count: usize) {
        let found = until(&format!("{what:?} {count} times on {}", self.name), || {
            Some(self.seen().matches(what).count()).filter(|found| *found >= count)
        });
        assert_eq!(found, count, "{what:?} on {}", self.name);
    }

    /// All output so far. It may lag behind what the program has done, so wait for any text that
    /// must be there.
    pub fn seen(&mut self) -> String {
        self.seen.extend(self.chunks.try_iter().flatten());
        lossy(&self.seen)
    }

    /// Waits until the stream ends. Returns all output.
    #[track_caller]
    pub fn rest(&mut self) -> String {
        loop {
            match self.chunks.recv_timeout(SCRIPT_TIMEOUT) {
                Ok(chunk) => self.seen.extend(chunk),
                Err(RecvTimeoutError::Disconnected) => return lossy(&self.seen),
                Err(RecvTimeoutError::Timeout) => panic!("{} does not end", self.name),
            }
        }
    }

    /// Waits for the next chunk.
    #[track_caller]
    fn more(&mut self, what: &str, deadline: Instant) {
        let failed = failed_program();
        assert!(Instant::now() < deadline, "waited in vain for {what} on {}", self.name);
        match self.chunks.recv_timeout(LOOK_EVERY) {
            Ok(chunk) => self.seen.extend(chunk),
            Err(RecvTimeoutError::Disconnected) => panic!("{} ended before {what}", self.name),
            Err(RecvTimeoutError::Timeout) => {
                if let Some(program) = failed {
                    panic!("waited for {what} on {}, but this has failed: {program}", self.name);
                }
            }
        }
    }
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
