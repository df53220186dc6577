//! A man-in-the-middle proxy that forwards and records lines in both directions, tampering with at
//! most one line per connection.

use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use super::until;

/// Maximum number of lines recorded per direction of a connection.
const KEPT_MAX: usize = 200;

/// The direction of a line. Up is from the side that connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    Up,
    Down,
}

/// A way to tamper with a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trick {
    /// Flips one bit.
    Flip,
    Drop,
    Repeat,
    /// Swaps the line with the next one.
    Swap,
    /// Truncates the line to half and closes the connection.
    Truncate,
    /// Replaces the line with the same-numbered line of an earlier connection, or else with the
    /// previous line.
    Replay,
}

/// Tampering applied to line number `line` (1-based) in direction `way`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Step {
    pub way: Way,
    pub line: usize,
    pub trick: Trick,
}

/// The proxy. Each new connection consumes the next step, if there is one.
pub struct Meddler {
    pub addr: SocketAddr,
    shared: Arc<Shared>,
}

struct Shared {
    to: SocketAddr,
    steps: Mutex<VecDeque<Step>>,
    seen: Mutex<Vec<Seen>>,
}

/// The lines of one connection, before tampering.
#[derive(Default)]
struct Seen {
    /// The local port of the connection to the other side.
    port: u16,
    up: Vec<Vec<u8>>,
    down: Vec<Vec<u8>>,
    /// Directions that have ended.
    ended: usize,
}

impl Seen {
    fn lines(&mut self, way: Way) -> &mut Vec<Vec<u8>> {
        match way {
            Way::Up => &mut self.up,
            Way::Down => &mut self.down,
        }
    }
}

impl Meddler {
    /// Listens on a free port and forwards connections to `to`.
    pub fn start(to: SocketAddr, steps: Vec<Step>) -> Meddler {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap();
        let shared =
            Arc::new(Shared { to, steps: Mutex::new(steps.into()), seen: Mutex::default() });
        let accepting = Arc::clone(&shared);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                // The other side may be away for a while.
                if let Ok(server) = TcpStream::connect(accepting.to) {
                    accepting.join(client, server);
                }
            }
        });
        Meddler { addr, shared }
    }

    /// Waits until the `n`th connection, counted from 0, has ended. Returns the port that the other
    /// side saw.
    pub fn over(&self, n: usize) -> u16 {
        until(&format!("the end of connection {n}"), || {
            let seen = self.shared.seen();
            let seen = seen.get(n)?;
            (seen.ended == 2).then_some(seen.port)
        })
    }

    /// Waits for `count` lines in the given direction on the `n`th connection, and returns all
    /// lines received so far.
    pub fn lines(&self, n: usize, way: Way, count: usize) -> Vec<Vec<u8>> {
        until(&format!("{count} lines on connection {n}"), || {
            let mut seen = self.shared.seen();
            let lines = seen.get_mut(n)?.lines(way);
            (lines.len() >= count).then(|| lines.clone())
        })
    }

    /// Returns all recorded traffic as text.
    pub fn text(&self) -> String {
        let seen = self.shared.seen();
        let lines = seen.iter().flat_map(|s| s.up.iter().chain(&s.down));
        lines.map(|line| String::from_utf8_lossy(line)).collect()
    }
}

impl Shared {
    fn seen(&self) -> MutexGuard<'_, Vec<Seen>> {
        self.seen.lock().unwrap()
    }

    fn join(self: &Arc<Shared>, client: TcpStream, server: TcpStream) {
        let step = self.steps.lock().unwrap().pop_front();
        let mut seen = self.seen();
        let n = seen.len();
        seen.push(Seen { port: server.local_addr().unwrap().port(), ..Seen::default() });
        drop(seen);
        let ends = [&client, &server].map(|s| s.try_clone().unwrap());
        let [back, forth] = ends;
        for (way, from, to) in [(Way::Up, client, forth), (Way::Down, server, back)] {
            let shared = Arc::clone(self);
            let trick = step.filter(|s| s.way == way).map(|s| (s.line, s.trick));
            std::thread::spawn(move || {
                shared.pass(n, way, trick, from, &to);
                // What was sent before still arrives; the other direction ends with it.
                let _ = to.shutdown(Shutdown::Write);
                shared.seen()[n].ended += 1;
            });
        }
    }

    /// Forwards lines until one side closes or the tampering ends the connection.
    fn pass(
        &self,
        n: usize,
        way: Way,
        trick: Option<(usize, Trick)>,
        from: TcpStream,
        mut to: &TcpStream,
    ) {
        let mut from = BufReader::new(from);
        let mut held: Option<Vec<u8>> = None;
        for number in 1.. {
            let mut line = Vec::new();
            if from.read_until(b'\n', &mut line).unwrap_or(0) == 0 {
                return;
            }
            let before = self.keep(n, way, number, &line);
            let trick = trick.filter(|(at, _)| *at == number).map(|(_, trick)| trick);
            let mut out = match trick {
                None => line,
                Some(Trick::Flip) => flipped(line),
                Some(Trick::Drop) => Vec::new(),
                Some(Trick::Repeat) => line.repeat(2),
                Some(Trick::Swap) => {
                    held = Some(line);
                    continue;
                }
                Some(Trick::Truncate) => line[..line.len() / 2].to_vec(),
                Some(Trick::Replay) => before,
            };
            out.extend(held.take().unwrap_or_default());
            if to.write_all(&out).is_err() || trick == Some(Trick::Truncate) {
                return;
            }
        }
    }

    /// Records a line, and returns an earlier one that can be replayed in its place.
    fn keep(&self, n: usize, way: Way, number: usize, line: &[u8]) -> Vec<u8> {
        let mut seen = self.seen();
        let earlier = seen[..n].iter_mut().rev().find_map(|seen| {
            let lines = seen.lines(way);
            lines.get(number - 1).cloned()
        });
        let lines = seen[n].lines(way);
        let before = earlier.or_else(|| lines.last().cloned());
        if lines.len() < KEPT_MAX {
            lines.push(line.to_vec());
        }
        before.unwrap_or_default()
    }
}

/// Returns the line with one bit flipped in the middle.
fn flipped(mut line: Vec<u8>) -> Vec<u8> {
    let at = line.len() / 2;
    line[at] ^= 1;
    line
}
