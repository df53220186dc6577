//! A connection whose every read and write ends at a deadline, which is set before it.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Shutdown, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use crate::model::Mono;
use crate::sys::clock;

/// Longest wait for the other side after the last byte was sent, and most reads meanwhile.
const FINISH_WITHIN: Duration = Duration::from_millis(100);
const FINISH_READS_MAX: u32 = 64;

#[derive(Debug)]
pub struct TimedStream {
    stream: Arc<TcpStream>,
    pub deadline: Mono,
    /// When the last byte came: any byte counts as life.
    pub heard: Mono,
}

impl TimedStream {
    pub fn new(stream: impl Into<Arc<TcpStream>>, deadline: Mono) -> TimedStream {
        TimedStream { stream: stream.into(), deadline, heard: clock::mono() }
    }

    pub fn peer(&self) -> Option<IpAddr> {
        self.stream.peer_addr().ok().map(|addr| addr.ip())
    }

    /// Another handle to the connection, which knows nothing of the deadline.
    pub fn handle(&self) -> io::Result<TcpStream> {
        self.stream.try_clone()
    }

    /// Says that nothing more will be sent.
    pub fn end_writing(&self) -> io::Result<()> {
        self.stream.shutdown(Shutdown::Write)
    }

    /// Closes properly: says that nothing more will be sent, waits a moment for the other side, and
    /// closes. Otherwise what was sent may get lost.
    pub fn finish(mut self) {
        self.deadline = clock::mono().after(FINISH_WITHIN);
        let (mut sink, mut rounds) = ([0; 1024], 0..FINISH_READS_MAX);
        if self.end_writing().is_ok() {
            while matches!(self.read(&mut sink), Ok(1..)) && rounds.next().is_some() {}
        }
    }

    /// Does it in the time that is left, again where a signal interrupts it.
    fn in_time(
        &mut self,
        mut work: impl FnMut(&TcpStream, Option<Duration>) -> io::Result<usize>,
    ) -> io::Result<usize> {
        loop {
            let left = self.deadline.since(clock::mono());
            if left.is_zero() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            match work(&self.stream, Some(left)) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                done => return done.map_err(timed_out),
            }
        }
    }
}

impl Read for TimedStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.in_time(|mut stream, left| {
            stream.set_read_timeout(left)?;
            stream.read(buffer)
        })?;
        if count > 0 {
            self.heard = clock::mono();
        }
        Ok(count)
    }
}

impl Write for TimedStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.in_time(|mut stream, left| {
            stream.set_write_timeout(left)?;
            // Small pieces are sent at once, if the system can do that.
            let _ = stream.set_nodelay(true);
            stream.write(bytes)
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The error of a socket with a timeout of its own: that the time is up shows as `WouldBlock` on
/// Unix and `TimedOut` on Windows.
pub fn timed_out(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::WouldBlock => io::ErrorKind::TimedOut.into(),
        _ => error,
    }
}
