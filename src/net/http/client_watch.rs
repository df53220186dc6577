//! Finds out whether a client still waits for its response.
//!
//! A client that has gone looks like one that has only closed its sending side, as `nc` does. The two
//! differ once they are sent something, so such a client gets the first bytes of its response early.

use std::cell::Cell;
use std::io::{ErrorKind, Write};
use std::net::TcpStream;
use std::rc::Rc;
use std::sync::Arc;

use crate::sys::cancellation;

/// The start of every response.
const PREFIX: &[u8] = b"HTTP/1.1 ";

pub(super) struct ClientWatch {
    stream: Arc<TcpStream>,
    has_sent_prefix: Cell<bool>,
    was_gone: Cell<bool>,
}

impl ClientWatch {
    pub fn new(stream: Arc<TcpStream>) -> ClientWatch {
        ClientWatch { stream, has_sent_prefix: Cell::new(false), was_gone: Cell::new(false) }
    }

    /// Runs `work`, which is [cancelled](cancellation) if the client goes.
    pub fn watch<T>(self: &Rc<Self>, work: impl FnOnce() -> T) -> T {
        let client = Rc::clone(self);
        cancellation::run(Box::new(move || client.poll()), work)
    }

    /// Checks the connection without blocking, and returns whether the client has gone.
    fn poll(&self) -> bool {
        if !self.was_gone.get() && self.check_connection().is_err() {
            self.was_gone.set(true);
        }
        self.was_gone.get()
    }

    fn check_connection(&self) -> std::io::Result<()> {
        let mut stream = &*self.stream;
        stream.set_nonblocking(true)?;
        let peeked = stream.peek(&mut [0]);
        stream.set_nonblocking(false)?;
        match peeked {
            Ok(0) if !self.has_sent_prefix.replace(true) => stream.write_all(PREFIX)?,
            Err(error)
                if !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) =>
            {
                return Err(error);
            }
            _ => {}
        }
        stream.take_error()?.map_or(Ok(()), Err)
    }

    /// Returns whether the client was found to have gone.
    pub fn was_gone(&self) -> bool {
        self.was_gone.get()
    }

    /// Notes that the caller now sends the response, and returns how many of its bytes to skip.
    pub fn begin_response(&self) -> usize {
        if self.has_sent_prefix.replace(true) { PREFIX.len() } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::{Shutdown, TcpListener};

    use super::*;

    fn connection() -> (TcpStream, ClientWatch) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (client, ClientWatch::new(listener.accept().unwrap().0.into()))
    }

    /// Blocks until the end of the client's data has arrived.
    fn await_end(watch: &ClientWatch) {
        assert_eq!(watch.stream.peek(&mut [0]).unwrap(), 0);
    }

    #[test]
    fn a_client_that_only_stops_sending_still_waits() {
        let (mut client, watch) = connection();
        assert!(!watch.poll());
        client.shutdown(Shutdown::Write).unwrap();
        await_end(&watch);
        assert_eq!([watch.poll(), watch.poll()], [false; 2]);

        let sent_bytes = watch.begin_response();
        drop(watch);
        let mut received = String::new();
        client.read_to_string(&mut received).unwrap();
        assert_eq!((received.as_str(), sent_bytes), ("HTTP/1.1 ", 9));
    }

    #[test]
    fn nothing_is_sent_once_the_response_has_begun() {
        let (mut client, watch) = connection();
        assert_eq!(watch.begin_response(), 0);
        client.shutdown(Shutdown::Write).unwrap();
        await_end(&watch);
        assert!(!watch.poll());
        drop(watch);
        assert_eq!(client.read(&mut [0]).unwrap(), 0);
    }

    #[test]
    fn a_client_that_has_closed_its_socket_is_gone() {
        let (client, watch) = connection();
        drop(client);
        await_end(&watch);
        // The client's reset takes a round trip.
        assert!((0..1_000_000).any(|_| watch.poll()));
        assert!(watch.poll() && watch.was_gone());
    }
}
