//! Closes a connection gracefully once its probe has a result.
//!
//! The agent ends the session as [`GracefulClose`](crate::net::graceful_close::GracefulClose)
//! directs, shuts down its side, and waits for the server to close too. If that takes longer than
//! [`CLOSE_WAIT`], a background thread takes over so that no probe is delayed.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::Mutex;
use std::time::Duration;

use crate::model::Mono;
use crate::model::budget::{Class, Cost};
use crate::net::connection::Connection;
use crate::net::graceful_close::CloseStep;
use crate::net::stream::TimedStream;
use crate::sys::budget::Permit;
use crate::sys::clock;
use crate::sys::threads::{self, SMALL_STACK_BYTES, lock};

/// How long a probe waits for its connection to close before leaving it to a background thread. The
/// wait is also limited to a quarter of the probe interval.
pub const CLOSE_WAIT: Duration = Duration::from_millis(100);
/// The time limit for closing a connection. It is long because closing may wait for the server's
/// greeting, which some servers send only after a reverse DNS lookup of the client.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of connections to one server that may be closing in the background. Connections
/// beyond this limit or the budget are dropped after [`CLOSE_WAIT`].
const BACKGROUND_PER_SERVER_MAX: usize = 32;
/// How long to wait for a greeting from a server that is not known to send one. Twice the connect
/// time is added to this wait.
const GREETING_WAIT: Duration = Duration::from_millis(5);
/// Ports whose servers usually speak first: FTP, SSH, SMTP, POP3, IMAP and MySQL, with or without TLS.
const GREETING_PORTS: [u16; 10] = [21, 22, 25, 110, 143, 465, 587, 993, 995, 3306];
/// Maximum number of bytes that are read and discarded while closing.
const DRAIN_BYTES_MAX: usize = 1024 * 1024;
const GREETERS_MAX: usize = 100_000;

/// A sorted list of the servers that are known to send a greeting. Probes without a script wait for
/// that greeting before closing the connection.
static GREETERS: Mutex<Vec<SocketAddr>> = Mutex::new(Vec::new());
/// The server address of each connection that is being closed in the background.
static BACKGROUND: Mutex<Vec<SocketAddr>> = Mutex::new(Vec::new());

/// A connection that a probe has finished with and that still has to be closed.
#[derive(Debug)]
pub struct OpenConnection {
    /// The connection. It is boxed because each function that returns it would otherwise keep
    /// several copies on the stack, and there can be thousands of probe threads.
    pub connection: Box<Connection>,
    addr: SocketAddr,
    connect_time: Duration,
    /// When to stop waiting for the server's greeting, or `None` if no greeting is expected.
    greeting_deadline: Option<Mono>,
    stage: CloseStage,
    drained: usize,
    /// The number of bytes after which the connection is dropped instead of being drained further.
    pub drain_limit: usize,
    /// Whether a redirect has led to this connection from another site.
    pub is_other_site: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CloseStage {
    /// The server is still sending. This ends when it closes, or pauses for [`CLOSE_WAIT`].
    Response,
    /// The client is ending the session at the application level, as the server's protocol
    /// requires.
    Goodbye,
    /// Input is being discarded until the server closes the connection.
    Drain,
    Closed,
}

/// Closes a connection that is not needed, because another address of the same host connected
/// first.
pub fn close_unused(stream: TcpStream, addr: SocketAddr, connect_time: Duration) {
    let connection = Connection::new(TimedStream::new(stream, clock::mono()));
    OpenConnection::new(connection, addr, connect_time).allow_greeting().close(4 * CLOSE_WAIT);
}

impl OpenConnection {
    pub fn new(connection: Connection, addr: SocketAddr, connect_time: Duration) -> OpenConnection {
        OpenConnection {
            connection: Box::new(connection),
            addr,
            connect_time,
            greeting_deadline: None,
            stage: CloseStage::Goodbye,
            drained: 0,
            drain_limit: DRAIN_BYTES_MAX,
            is_other_site: false,
        }
    }

    /// Allows the server a short time to send a greeting before the connection is closed.
    pub fn allow_greeting(mut self) -> OpenConnection {
        let wait = if GREETING_PORTS.contains(&self.addr.port()) {
            CLOSE_TIMEOUT
        } else {
            GREETING_WAIT + 2 * self.connect_time
        };
        self.greeting_deadline = Some(clock::mono().after(wait));
        self
    }

    /// Keeps this side open for as long as the server is sending. A proxy would take an earlier
    /// shutdown for a client that has left, and reset its own connection to the application.
    pub fn let_server_finish(&mut self) {
        self.stage = CloseStage::Response;
    }

    /// Closes the connection, in the background if necessary. Returns how long the caller was blocked.
    pub fn close(mut self, interval: Duration) -> Duration {
        let began = clock::mono();
        if self.connection.graceful_close.has_no_traffic()
            && lock(&GREETERS).binary_search(&self.addr).is_ok()
        {
            self.greeting_deadline = Some(began.after(CLOSE_TIMEOUT));
        }
        if !self.advance(began.after(CLOSE_WAIT.min(interval / 4)), CloseStage::Drain) {
            self.close_in_background(began.after(CLOSE_TIMEOUT));
        }
        clock::mono().since(began)
    }

    /// Closes the connection without using a background thread, for use when the program is about
    /// to exit. Spends up to `timeout` on ending the protocol session (for example with `QUIT`),
    /// then waits briefly for the server to close its end.
    pub fn close_within(mut self, timeout: Duration) {
        if self.advance(clock::mono().after(timeout), CloseStage::Goodbye) {
            self.advance(clock::mono().after(CLOSE_WAIT), CloseStage::Drain);
        }
    }

    /// Continues closing the connection on a new thread until `deadline`. If too many connections
    /// are already closing, or no thread can be started, the connection is dropped instead.
    fn close_in_background(mut self, deadline: Mono) {
        let addr = self.addr;
        let may_send =
            self.stage == CloseStage::Goodbye && self.connection.graceful_close.may_send();
        let class = if may_send { Class::Goodbye } else { Class::Draining };
        let Ok(permit) = Permit::take(class, Cost::THREAD.plus(Cost::DESCRIPTOR)) else {
            return;
        };

        let mut closing = lock(&BACKGROUND);
        let to_this_server = closing.iter().filter(|other| **other == addr).count();
        if to_this_server >= BACKGROUND_PER_SERVER_MAX {
            return;
        }
        closing.push(addr);
        drop(closing);

        let started = threads::start("leave", SMALL_STACK_BYTES, move || {
            self.advance(deadline, CloseStage::Drain);
            release_background_slot(addr);
            drop((self, permit));
        });
        if started.is_err() {
            release_background_slot(addr);
        }
    }

    /// Continues closing the connection until `last_stage` is complete. Returns `false` if
    /// `deadline` passes first.
    fn advance(&mut self, deadline: Mono, last_stage: CloseStage) -> bool {
        while self.stage <= last_stage {
            match self.step(deadline) {
                Err(error) if error.kind() != io::ErrorKind::TimedOut => {
                    self.stage = CloseStage::Closed;
                }
                Err(_) if clock::mono() >= deadline => break,
                _ => {}
            }
        }
        self.update_greeters();
        self.stage > last_stage
    }

    /// Performs the next I/O operation of the graceful close: sending the protocol's closing
    /// message, shutting down this side of the connection, or reading and discarding input.
    fn step(&mut self, deadline: Mono) -> io::Result<()> {
        let Connection { stream, graceful_close, .. } = &mut *self.connection;
        stream.deadline = deadline;
        if self.stage == CloseStage::Drain {
            return self.discard_input();
        }
        if self.stage == CloseStage::Response {
            let paused_at = stream.last_received.after(CLOSE_WAIT);
            if clock::mono() < paused_at {
                stream.deadline = deadline.min(paused_at);
                return self.discard_input();
            }
            // The deadline may have passed, and TLS has to send its closing alert.
            stream.set_timeout(CLOSE_WAIT);
            self.stage = CloseStage::Drain;
            return self.connection.shutdown();
        }

        let is_awaited = |until: &Mono| graceful_close.has_no_traffic() && clock::mono() < *until;
        let greeting_deadline = self.greeting_deadline.filter(is_awaited);
        stream.deadline = greeting_deadline.map_or(deadline, |until| deadline.min(until));
        match graceful_close.next_step() {
            CloseStep::Send(bytes) => {
                // Extend the deadline, which may have passed by now, because this is the only
                // chance to send the message that ends the session.
                stream.set_timeout(CLOSE_WAIT);
                self.connection.send(&bytes)
            }
            CloseStep::Close if greeting_deadline.is_none() => {
                self.stage = CloseStage::Drain;
                self.connection.shutdown()
            }
            CloseStep::Receive | CloseStep::Close => self.discard_input(),
        }
    }

    /// Reads once and discards the data. The connection is treated as closed at EOF, or once
    /// `drain_limit` bytes have been discarded in total.
    fn discard_input(&mut self) -> io::Result<()> {
        let count = if self.drain_limit > 0 { self.connection.receive()?.len() } else { 0 };
        self.drained += count;
        if count == 0 || self.drained >= self.drain_limit {
            self.stage = CloseStage::Closed;
        }
        Ok(())
    }

    /// Records whether this server sends a greeting, so that later connections know whether to wait
    /// for one.
    fn update_greeters(&self) {
        let is_greeted = self.connection.graceful_close.is_greeted;
        let has_waited = self.greeting_deadline.is_some_and(|deadline| clock::mono() >= deadline);
        let mut greeters = lock(&GREETERS);
        match greeters.binary_search(&self.addr) {
            Err(index) if is_greeted && greeters.len() < GREETERS_MAX => {
                greeters.insert(index, self.addr);
            }
            Ok(index) if !is_greeted && has_waited => {
                greeters.remove(index);
            }
            _ => {}
        }
    }
}

fn release_background_slot(addr: SocketAddr) {
    let mut closing = lock(&BACKGROUND);
    if let Some(index) = closing.iter().position(|other| *other == addr) {
        closing.swap_remove(index);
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
        line.graceful_close.record_received(b"SSH-2.0-OpenSSH_10.0\r\n");
        let mut visit = OpenConnection::new(line, addr, Duration::ZERO);
        visit.advance(clock::mono(), CloseStage::Drain);
        drop(visit);
        let mut heard = String::new();
        server.accept().unwrap().0.read_to_string(&mut heard).unwrap();
        assert_eq!(heard, "SSH-2.0-Probe-tcpmon\r\n");
    }
}
