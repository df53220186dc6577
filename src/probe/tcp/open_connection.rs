//! A connection after its probe's verdict: leaves the server as [`GracefulClose`](crate::net::graceful_close::GracefulClose)
//! says, closes, and waits until the other side has closed, too. What takes longer than a moment goes
//! on on a thread of its own, so that it holds up no probe.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::Mutex;
use std::time::Duration;

use crate::model::Mono;
use crate::net::connection::Connection;
use crate::net::graceful_close::CloseStep;
use crate::net::stream::TimedStream;
use crate::sys::clock;
use crate::sys::threads::{self, lock};

/// What a probe waits for itself; also at most a quarter of the interval.
pub const MOMENT: Duration = Duration::from_millis(100);
/// What the slowest servers need: some look up the client's name before they greet.
const LEAVE_WITHIN: Duration = Duration::from_secs(30);
/// Most visits that end on threads of their own, in all and to one server. Others end after a moment.
const LEAVING_MAX: usize = 256;
const LEAVING_ONE_MAX: usize = 32;
/// How long an unknown server has to greet, beyond twice the time that connecting took.
const FIRST_LISTEN: Duration = Duration::from_millis(5);
/// Here servers usually greet: FTP, SSH, SMTP, POP3, IMAP and MySQL, some of them inside TLS.
const GREETING_PORTS: [u16; 10] = [21, 22, 25, 110, 143, 465, 587, 993, 995, 3306];
/// Most bytes read and ignored after the last words.
const DRAIN_BYTES_MAX: usize = 1024 * 1024;
const GREETERS_MAX: usize = 100_000;
const STACK_BYTES: usize = 64 * 1024;

/// Servers that have greeted, in order. Who connects there and says nothing waits for that.
static GREETERS: Mutex<Vec<SocketAddr>> = Mutex::new(Vec::new());
/// The servers of visits that end on threads of their own.
static LEAVING: Mutex<Vec<SocketAddr>> = Mutex::new(Vec::new());

#[derive(Debug)]
pub struct OpenConnection {
    pub line: Connection,
    addr: SocketAddr,
    connect: Duration,
    /// Until when the server may begin to greet.
    listens_until: Mono,
    stage: CloseStage,
    drained: usize,
}

/// How far it has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CloseStage {
    /// Something may be said.
    ScriptRunner,
    /// What still comes is ignored, until the other side closes.
    Drain,
    Over,
}

/// Leaves a server that was reached at another address before.
pub(crate) fn lose(stream: TcpStream, addr: SocketAddr, connect: Duration) {
    let line = Connection::new(TimedStream::new(stream, clock::mono()));
    OpenConnection::new(line, addr, connect).as_stranger().leave(4 * MOMENT);
}

impl OpenConnection {
    pub(crate) fn new(line: Connection, addr: SocketAddr, connect: Duration) -> OpenConnection {
        OpenConnection {
            line,
            addr,
            connect,
            listens_until: Mono(0),
            stage: CloseStage::ScriptRunner,
            drained: 0,
        }
    }

    /// It may be the first one to this server, which then gets time to greet.
    pub fn as_stranger(mut self) -> OpenConnection {
        let is_greeter = GREETING_PORTS.contains(&self.addr.port());
        let patience = if is_greeter { LEAVE_WITHIN } else { FIRST_LISTEN + 2 * self.connect };
        self.listens_until = clock::mono().after(patience);
        self
    }

    /// Leaves. Returns how long that took, a moment at most.
    pub fn leave(mut self, interval: Duration) -> Duration {
        let began = clock::mono();
        if self.line.leave.is_silent() && lock(&GREETERS).binary_search(&self.addr).is_ok() {
            self.listens_until = began.after(LEAVE_WITHIN);
        }
        if !self.go_on(began.after(MOMENT.min(interval / 4)), CloseStage::Drain) {
            self.leave_later(began.after(LEAVE_WITHIN));
        }
        clock::mono().since(began)
    }

    /// The same for a program that ends afterwards: says what is to be said within this time, and then
    /// waits a moment.
    pub fn leave_within(mut self, most: Duration) {
        if self.go_on(clock::mono().after(most), CloseStage::ScriptRunner) {
            self.go_on(clock::mono().after(MOMENT), CloseStage::Drain);
        }
    }

    fn leave_later(mut self, until: Mono) {
        let addr = self.addr;
        let mut visits = lock(&LEAVING);
        let here = visits.iter().filter(|other| **other == addr).count();
        // Half of the threads are for those to whom something is to be said.
        let may_speak = self.stage == CloseStage::ScriptRunner && self.line.leave.may_speak();
        let most = if may_speak { LEAVING_MAX } else { LEAVING_MAX / 2 };
        if here >= LEAVING_ONE_MAX || visits.len() >= most {
            return;
        }
        let work = move || {
            self.go_on(until, CloseStage::Drain);
            note_left(addr);
        };
        visits.push(addr);
        drop(visits);
        if threads::start("leave", STACK_BYTES, work).is_err() {
            note_left(addr);
        }
    }

    /// Goes on to the end of this stage, until then at the latest. Returns whether it has ended.
    fn go_on(&mut self, until: Mono, last: CloseStage) -> bool {
        let has_ended = loop {
            if self.stage > last {
                break true;
            }
            match self.step(until) {
                Err(error) if error.kind() != io::ErrorKind::TimedOut => {
                    self.stage = CloseStage::Over
                }
                Err(_) if clock::mono() >= until => break false,
                _ => {}
            }
        };
        self.remember();
        has_ended
    }

    fn step(&mut self, until: Mono) -> io::Result<()> {
        let Connection { stream, leave, .. } = &mut self.line;
        stream.deadline = until;
        if self.stage == CloseStage::Drain {
            return self.ignore_more();
        }
        let is_listening = leave.is_silent() && clock::mono() < self.listens_until;
        if is_listening {
            stream.deadline = until.min(self.listens_until);
        }
        match leave.go_on() {
            CloseStep::Say(words) => {
                // The time may be up since the server spoke, but nobody says these words again.
                stream.deadline = clock::mono().after(MOMENT);
                self.line.send(&words)?;
            }
            CloseStep::Close if !is_listening => {
                self.stage = CloseStage::Drain;
                self.line.end()?;
            }
            CloseStep::Listen | CloseStep::Close => self.ignore_more()?,
        }
        Ok(())
    }

    /// Reads what still comes. The visit is over at the end of that, or if it is too much.
    fn ignore_more(&mut self) -> io::Result<()> {
        let count = self.line.hear()?.len();
        self.drained += count;
        if count == 0 || self.drained >= DRAIN_BYTES_MAX {
            self.stage = CloseStage::Over;
        }
        Ok(())
    }

    /// Notes whether the server greets, for the next visit.
    fn remember(&self) {
        let is_greeted = self.line.leave.is_greeted;
        let has_waited = self.listens_until != Mono(0) && clock::mono() >= self.listens_until;
        let mut known = lock(&GREETERS);
        match known.binary_search(&self.addr) {
            Err(place) if is_greeted && known.len() < GREETERS_MAX => {
                known.insert(place, self.addr);
            }
            Ok(place) if !is_greeted && has_waited => drop(known.remove(place)),
            _ => {}
        }
    }
}

fn note_left(addr: SocketAddr) {
    let mut visits = lock(&LEAVING);
    if let Some(place) = visits.iter().position(|other| *other == addr) {
        visits.swap_remove(place);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn last_words_are_said_even_if_the_time_is_up_after_the_greeting() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = server.local_addr().unwrap();
        let stream = TcpStream::connect(addr).unwrap();
        let mut line = Connection::new(TimedStream::new(stream, clock::mono()));
        line.leave.heard(b"SSH-2.0-OpenSSH_10.0\r\n");
        let mut visit = OpenConnection::new(line, addr, Duration::ZERO);
        visit.go_on(clock::mono(), CloseStage::Drain);
        drop(visit);
        let mut heard = String::new();
        server.accept().unwrap().0.read_to_string(&mut heard).unwrap();
        assert_eq!(heard, "SSH-2.0-Probe-tcpmon\r\n");
    }
}
