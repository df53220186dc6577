//! A TCP stream whose reads and writes are bounded by a deadline.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Shutdown, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use crate::model::Mono;
use crate::sys::clock;

/// How long [`TimedStream::finish`] waits for the peer to close.
const FINISH_TIMEOUT: Duration = Duration::from_millis(100);
/// Limit on the number of reads that [`TimedStream::finish`] performs to discard remaining input.
const FINISH_READS_MAX: u32 = 64;

/// How far past the deadline the socket's read timeout may extend. This slack avoids a system call
/// to reset the timeout before each of several quick reads, and is shorter than one timer tick on
/// most kernels.
const READ_TIMEOUT_SLACK: Duration = Duration::from_millis(2);
/// The number of bytes that fit into the send buffer of a new socket on any system.
const NEW_SOCKET_CAPACITY: usize = 1024;

/// A TCP stream whose reads and writes fail with `TimedOut` once `deadline` has passed.
#[derive(Debug)]
pub struct TimedStream {
    stream: Arc<TcpStream>,
    pub deadline: Mono,
    /// When the last byte was received. Any byte shows that the peer is alive.
    pub last_received: Mono,
    /// The read timeout that was last set on the socket, cached to avoid a system call on every
    /// read.
    read_timeout: Duration,
    /// The number of bytes that are guaranteed to fit in the socket's send buffer. A write of up to
    /// this size can't block, so no write timeout is set for it.
    free_capacity: usize,
    has_set_nodelay: bool,
}

impl TimedStream {
    pub fn new(stream: impl Into<Arc<TcpStream>>, deadline: Mono) -> TimedStream {
        TimedStream {
            stream: stream.into(),
            deadline,
            last_received: clock::mono(),
            read_timeout: Duration::ZERO,
            free_capacity: 0,
            has_set_nodelay: false,
        }
    }

    /// Wraps a socket that has not been written to yet. Its send buffer is empty, so the first
    /// small writes can't block and need no timeout.
    pub fn newly_connected(stream: TcpStream, deadline: Mono) -> TimedStream {
        TimedStream { free_capacity: NEW_SOCKET_CAPACITY, ..TimedStream::new(stream, deadline) }
    }

    /// Moves the deadline to `timeout` from now.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.deadline = clock::mono().after(timeout);
    }

    pub fn peer(&self) -> Option<IpAddr> {
        self.stream.peer_addr().ok().map(|addr| addr.ip())
    }

    /// Returns the IP address at this end of the connection.
    pub fn local(&self) -> Option<IpAddr> {
        self.stream.local_addr().ok().map(|addr| addr.ip())
    }

    /// Returns another handle to the socket. The deadline does not apply to it.
    pub fn try_clone_socket(&self) -> io::Result<TcpStream> {
        self.stream.try_clone()
    }

    /// Shuts down the write half of the connection.
    pub fn shutdown_write(&self) -> io::Result<()> {
        self.stream.shutdown(Shutdown::Write)
    }

    /// Shuts down the write half, drains input briefly, and closes the connection.
    ///
    /// Closing with unread input would reset the connection, and the peer could lose what was sent.
    pub fn finish(mut self) {
        self.set_timeout(FINISH_TIMEOUT);
        if self.shutdown_write().is_err() {
            return;
        }
        let mut discarded = [0; 1024];
        for _ in 0..=FINISH_READS_MAX {
            if !matches!(self.read(&mut discarded), Ok(1..)) {
                break;
            }
        }
    }

    /// Runs `operation` with the remaining time as its timeout, retrying if a signal interrupts it.
    fn with_deadline(
        &mut self,
        mut operation: impl FnMut(&mut TimedStream, Duration) -> io::Result<usize>,
    ) -> io::Result<usize> {
        loop {
            let remaining = time_left(self.deadline)?;
            match operation(self, remaining) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result.map_err(normalize_timeout),
            }
        }
    }
}

impl Read for TimedStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.with_deadline(|this, timeout| {
            if !(timeout..timeout + READ_TIMEOUT_SLACK).contains(&this.read_timeout) {
                unless_reset(this.stream.set_read_timeout(Some(timeout)))?;
                this.read_timeout = timeout;
            }
            (&*this.stream).read(buffer)
        })?;
        if count > 0 {
            self.last_received = clock::mono();
        }
        Ok(count)
    }
}

impl Write for TimedStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.with_deadline(|this, timeout| {
            if bytes.len() > this.free_capacity {
                unless_reset(this.stream.set_write_timeout(Some(timeout)))?;
            }
            // Disable Nagle's algorithm, which delays small writes. It never delays a connection's
            // first write, so save the system call if this is the first write and it is small.
            if !this.has_set_nodelay
                && (this.free_capacity < NEW_SOCKET_CAPACITY || bytes.len() > this.free_capacity)
            {
                // Ignore errors, because not every kind of socket supports `TCP_NODELAY`.
                let _ = this.stream.set_nodelay(true);
                this.has_set_nodelay = true;
            }
            this.free_capacity = this.free_capacity.saturating_sub(bytes.len());
            (&*this.stream).write(bytes)
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Ignores the error with which macOS rejects socket options after a connection was reset.
///
/// Data that arrived before the reset can still be read, and no operation can block any more.
fn unless_reset(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        result => result,
    }
}

/// Normalizes a socket timeout to `TimedOut`. Unix reports it as `WouldBlock`.
pub fn normalize_timeout(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::WouldBlock => io::ErrorKind::TimedOut.into(),
        _ => error,
    }
}

/// Returns the time until `deadline`, or fails with `TimedOut` if it has passed.
pub(super) fn time_left(deadline: Mono) -> io::Result<Duration> {
    let remaining = deadline.since(clock::mono());
    if remaining.is_zero() { Err(io::ErrorKind::TimedOut.into()) } else { Ok(remaining) }
}
