//! Exchanges DNS messages with a name server over UDP and TCP (RFC 1035, section 4.2).

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};

use super::{Query, Reply};
use crate::model::Mono;
use crate::net::listen;
use crate::net::stream::{TimedStream, time_left};

/// The size of the receive buffer. Without EDNS the limit is 512 bytes, but some servers exceed it.
const DATAGRAM_BYTES_MAX: usize = 4096;

/// A UDP socket that only receives datagrams from one server.
pub struct UdpClient(UdpSocket);

impl UdpClient {
    pub fn connect(server: SocketAddr) -> io::Result<UdpClient> {
        listen::connect_udp(server).map(UdpClient)
    }

    pub fn send(&self, query: &Query) -> io::Result<()> {
        self.0.send(query.as_bytes()).map(drop)
    }

    /// Returns the next datagram, or `None` if there is none before `deadline`.
    pub fn receive(&self, deadline: Mono) -> io::Result<Option<Vec<u8>>> {
        use io::ErrorKind::{Interrupted, TimedOut, WouldBlock};

        let mut buffer = [0; DATAGRAM_BYTES_MAX];
        loop {
            let Ok(remaining) = time_left(deadline) else { return Ok(None) };
            self.0.set_read_timeout(Some(remaining))?;
            match self.0.recv(&mut buffer) {
                Ok(len) => return Ok(Some(buffer[..len].to_vec())),
                Err(error) if matches!(error.kind(), WouldBlock | TimedOut | Interrupted) => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// Sends `query` over TCP, and returns the header and the bytes of its reply. Other messages are
/// ignored.
pub fn ask_over_tcp(
    server: SocketAddr,
    query: &Query,
    deadline: Mono,
) -> io::Result<(Reply, Vec<u8>)> {
    let remaining = time_left(deadline)?;
    let mut stream = TimedStream::new(TcpStream::connect_timeout(&server, remaining)?, deadline);
    let bytes = query.as_bytes();
    stream.write_all(&[&(bytes.len() as u16).to_be_bytes(), bytes].concat())?;

    loop {
        let mut len = [0; 2];
        read_exact(&mut stream, &mut len)?;
        let mut message = vec![0; usize::from(u16::from_be_bytes(len))];
        read_exact(&mut stream, &mut message)?;
        if let Some(reply) = query.parse_reply(&message) {
            return Ok((reply, message));
        }
    }
}

/// Like [`Read::read_exact`], but with a clearer error message.
fn read_exact(stream: &mut TimedStream, buffer: &mut [u8]) -> io::Result<()> {
    stream.read_exact(buffer).map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof => io::Error::other("the server closed the connection"),
        _ => error,
    })
}
