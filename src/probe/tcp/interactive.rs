//! A connection for one-off commands such as `tcpmon-agent check`, which send and receive data
//! themselves and then exit. It is closed gracefully, like a probe's connection.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use super::open_connection::{self, OpenConnection};
use crate::base::error::tidy_os_message;
use crate::base::units::{AddressFilter, Family, HostPort};
use crate::model::{Failure, FailureKind, Mono};
use crate::net::connection::Connection;
use crate::net::dial::dial;
use crate::net::resolve::Resolver;
use crate::net::stream::TimedStream;

#[derive(Debug)]
pub struct InteractiveConnection {
    pub connection: Connection,
    /// The server's address and the connect time; `None` for a Unix socket.
    pub peer: Option<(SocketAddr, Duration)>,
    /// A server address that was tried before `peer`, but did not respond in time.
    pub slow: Option<SocketAddr>,
    /// Waiting time to exclude from the response time, such as a configured delay or the wait for
    /// an unresponsive address.
    pub paused: Duration,
}

impl InteractiveConnection {
    /// Makes one attempt to connect before `until`.
    ///
    /// # Errors
    ///
    /// The failure's kind is:
    ///
    /// - [`FailureKind::Dns`] if the host has no address.
    /// - [`FailureKind::Timeout`] if the attempt timed out.
    /// - [`FailureKind::Local`] if this host is out of resources.
    /// - [`FailureKind::Refused`] in all other cases.
    pub fn connect(
        address: &HostPort,
        family: Family,
        until: Mono,
    ) -> Result<InteractiveConnection, Failure> {
        let resolver = Resolver::default();
        let reach = AddressFilter::default();
        let dialled =
            dial(&resolver, &reach, (address, family), until, 0, open_connection::close_unused);
        let stream = dialled.outcome.map_err(|failure| {
            let why = match failure.why {
                FailureKind::Timeout => FailureKind::Timeout,
                _ if dialled.exhausted => FailureKind::Local,
                _ if dialled.addr.is_some() => FailureKind::Refused,
                _ => FailureKind::Dns,
            };
            Failure { why, ..failure }
        })?;
        let peer = dialled.addr.map(|addr| (addr, dialled.connect.unwrap_or_default()));
        Ok(InteractiveConnection {
            connection: Connection::new(stream),
            peer,
            slow: dialled.slow,
            paused: dialled.paused,
        })
    }

    /// Connects to a Unix socket before `until`.
    pub fn connect_local(path: &str, until: Mono) -> Result<InteractiveConnection, Failure> {
        let stream = local::connect(path, until).map_err(|error| {
            let why = match error.kind() {
                io::ErrorKind::TimedOut => FailureKind::Timeout,
                io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported => FailureKind::Local,
                _ => FailureKind::Refused,
            };
            let cause = tidy_os_message(&error);
            Failure { why, text: format!("connect to {path}: {cause}") }
        })?;
        let connection = Connection::new(TimedStream::new(stream, until));
        Ok(InteractiveConnection { connection, peer: None, slow: None, paused: Duration::ZERO })
    }

    /// Ends the session within `timeout`, and closes the connection.
    pub fn close_within(mut self, timeout: Duration) {
        match self.peer {
            Some((addr, connect)) => {
                OpenConnection::new(self.connection, addr, connect)
                    .allow_greeting()
                    .close_within(timeout);
            }
            // Ignore errors, because the connection is closed even if the shutdown fails.
            None => drop(self.connection.shutdown()),
        }
    }
}

#[cfg(unix)]
mod local {
    use std::os::fd::OwnedFd;
    use std::os::unix::net::UnixStream;
    use std::sync::{Arc, Mutex};

    use super::*;
    use crate::sys::notifier::Notifier;
    use crate::sys::threads::{Pool, SMALL_STACK_BYTES, lock};

    /// Carries the result to the waiting thread. A channel would add 9 KiB to the static agent.
    #[derive(Default)]
    struct Attempt {
        result: Mutex<Option<io::Result<UnixStream>>>,
        finished: Notifier,
    }

    /// Connects to a Unix socket on another thread, because `connect` blocks for as long as the
    /// server's backlog is full. The socket is wrapped in a `TcpStream`, whose reads and writes
    /// work on any stream socket.
    pub fn connect(path: &str, until: Mono) -> io::Result<TcpStream> {
        let attempt = Arc::new(Attempt::default());
        let generation = attempt.finished.generation();
        let shared = Arc::clone(&attempt);
        let path = path.to_string();
        Pool::new("connect", SMALL_STACK_BYTES, 1).run(move || {
            let result = UnixStream::connect(path);
            *lock(&shared.result) = Some(result);
            shared.finished.notify();
        })?;
        attempt.finished.wait(generation, until);
        let result = lock(&attempt.result).take().ok_or(io::ErrorKind::TimedOut)?;
        Ok(OwnedFd::from(result?).into())
    }
}

#[cfg(not(unix))]
mod local {
    use super::*;

    pub fn connect(_: &str, _: Mono) -> io::Result<TcpStream> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
