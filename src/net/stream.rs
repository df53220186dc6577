//! A TCP stream whose reads and writes are bounded by a deadline.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Shutdown, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use crate::model::Mono;
use crate::sys::clock;

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_net_stream::*;

/// How long [`TimedStream::finish`] waits for the peer to close.
const FINISH_TIMEOUT: Duration = Duration::from_millis(100);
/// Limits how many reads [`TimedStream::finish`] spends on discarding input.
const FINISH_READS_MAX: u32 = 64;

/// A TCP stream whose reads and writes fail with `TimedOut` once `deadline` has passed.
#[derive(Debug)]
pub struct TimedStream {
    stream: Arc<TcpStream>,
    pub deadline: Mono,
    /// When the last byte was received. Any byte shows that the peer is alive.
    pub last_received: Mono,
}

impl TimedStream {
    pub fn new(stream: impl Into<Arc<TcpStream>>, deadline: Mono) -> TimedStream {
        TimedStream { stream: stream.into(), deadline, last_received: clock::mono() }
    }

    pub fn peer(&self) -> Option<IpAddr> {
        self.stream.peer_addr().ok().map(|addr| addr.ip())
    }

    /// Returns the IP address at this end of the connection.
    pub(crate) fn local(&self) -> Option<IpAddr> {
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
        self.deadline = clock::mono().after(FINISH_TIMEOUT);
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
        mut operation: impl FnMut(&TcpStream, Option<Duration>) -> io::Result<usize>,
    ) -> io::Result<usize> {
        loop {
            let remaining = self.deadline.since(clock::mono());
            if remaining.is_zero() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            match operation(&self.stream, Some(remaining)) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result.map_err(normalize_timeout),
            }
        }
    }
}

impl Read for TimedStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.with_deadline(|mut stream, timeout| {
            unless_reset(stream.set_read_timeout(timeout))?;
            stream.read(buffer)
        })?;
        if count > 0 {
            self.last_received = clock::mono();
        }
        Ok(count)
    }
}

impl Write for TimedStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.with_deadline(|mut stream, timeout| {
            unless_reset(stream.set_write_timeout(timeout))?;
            // Send small writes immediately. Not every kind of socket supports this option.
            let _ = stream.set_nodelay(true);
            stream.write(bytes)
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
