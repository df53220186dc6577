//! A connection for a program that talks on it itself and then ends, as `tcpmon-agent check` does.
//! Leaves the server as a probe does.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use super::open_connection::{self, OpenConnection};
use crate::base::error::plain;
use crate::base::units::{Family, HostPort, Reach};
use crate::model::{Failure, FailureKind, Mono};
use crate::net::connection::Connection;
use crate::net::dial::dial;
use crate::net::resolve::Resolver;
use crate::net::stream::TimedStream;

#[derive(Debug)]
pub struct Call {
    pub line: Connection,
    /// Whom it has reached, and how long that took; `None` for a Unix socket.
    pub peer: Option<(SocketAddr, Duration)>,
    /// An address that did not answer quickly, and how long it was waited for.
    pub slow: Option<SocketAddr>,
    pub paused: Duration,
}

impl Call {
    /// Connects once, until then at the latest. Errors: [`FailureKind::Dns`] if there is no address,
    /// [`FailureKind::Timeout`], [`FailureKind::Local`] if this host had no descriptors or memory for it, and
    /// [`FailureKind::Refused`] for whatever else the system says.
    pub fn connect(address: &HostPort, family: Family, until: Mono) -> Result<Call, Failure> {
        let (resolver, reach) = (Resolver::default(), Reach::default());
        let dialled = dial(&resolver, &reach, (address, family), until, 0, open_connection::lose);
        let (tried, exhausted) = (dialled.addr.is_some(), dialled.exhausted);
        let stream = dialled.outcome.map_err(|failure| {
            let why = match failure.why {
                FailureKind::Timeout => FailureKind::Timeout,
                _ if exhausted => FailureKind::Local,
                _ if tried => FailureKind::Refused,
                _ => FailureKind::Dns,
            };
            Failure { why, ..failure }
        })?;
        let peer = dialled.addr.map(|addr| (addr, dialled.connect.unwrap_or_default()));
        Ok(Call { line: Connection::new(stream), peer, slow: dialled.slow, paused: dialled.paused })
    }

    /// The same for a Unix socket.
    pub fn connect_local(path: &str, until: Mono) -> Result<Call, Failure> {
        let stream = local::connect(path, until).map_err(|error| {
            let why = match error.kind() {
                io::ErrorKind::TimedOut => FailureKind::Timeout,
                io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported => FailureKind::Local,
                _ => FailureKind::Refused,
            };
            let cause = plain(&error.to_string());
            Failure { why, text: format!("connect to {path}: {cause}") }
        })?;
        let line = Connection::new(TimedStream::new(stream, until));
        Ok(Call { line, peer: None, slow: None, paused: Duration::ZERO })
    }

    /// Says what is to be said to leave, within this time, and closes.
    pub fn leave_within(mut self, most: Duration) {
        match self.peer {
            Some((addr, connect)) => {
                OpenConnection::new(self.line, addr, connect).as_stranger().leave_within(most);
            }
            // Whether it arrives changes nothing.
            None => drop(self.line.end()),
        }
    }
}

#[cfg(unix)]
mod local {
    use std::os::fd::OwnedFd;
    use std::os::unix::net::UnixStream;
    use std::sync::mpsc;

    use super::*;
    use crate::sys::clock;
    use crate::sys::threads::Pool;

    const STACK_BYTES: usize = 64 * 1024;

    /// On a thread of its own, as the system waits as long as the other side is busy. A stream is
    /// read and written like one of TCP.
    pub fn connect(path: &str, until: Mono) -> io::Result<TcpStream> {
        let ((sender, done), path) = (mpsc::channel(), path.to_string());
        let work = move || drop(sender.send(UnixStream::connect(path)));
        Pool::new("connect", STACK_BYTES, 1).run(work)?;
        let connected = done.recv_timeout(until.since(clock::mono()));
        Ok(OwnedFd::from(connected.map_err(|_| io::ErrorKind::TimedOut)??).into())
    }
}

#[cfg(not(unix))]
mod local {
    use super::*;

    pub fn connect(_: &str, _: Mono) -> io::Result<TcpStream> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
