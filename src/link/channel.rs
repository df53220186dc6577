//! An authenticated, encrypted connection between a manager and an agent.
//!
//! Either side may initiate it: [`dial`] runs the handshake as the initiator, and [`accept_handshake`] as the
//! responder. An unauthenticated peer is limited to [`HELLO_BYTES_MAX`] bytes and
//! [`HANDSHAKE_TIMEOUT_S`] seconds.

use std::collections::VecDeque;
use std::io::{self, ErrorKind::TimedOut, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use crate::base::error::{Context, Error, ErrorKind, tidy_os_message};
use crate::base::text;
use crate::base::units::HostPort;
use crate::link::protocol::compact::{Compactor, Expander};
use crate::link::protocol::encryption::{CipherState, sealed_len};
use crate::link::protocol::handshake::{Opening, Refusal, Secrets, Side, read_opening};
use crate::link::protocol::{
    HANDSHAKE_TIMEOUT_S, HELLO_BYTES_MAX, Hello, IDLE_TIMEOUT_S, LINE_BYTES_MAX, Message, Open,
    Role,
};
use crate::model::key::{Identity, Key};
use crate::model::{Id, Mono, Name, TEXT_LEN_MAX};
use crate::net::dial::{DialResult, dial_once};
use crate::net::resolve::Resolver;
use crate::net::stream::{TimedStream, normalize_timeout};
use crate::sys::line_reader::{LineEnd, LineReader};
use crate::sys::{clock, files};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The connection is closed if a write makes no progress for this long.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection whose handshake has completed.
pub struct Channel {
    /// The peer's hello message. The ID in it is always verified, but the name is verified only if
    /// the link uses a key.
    pub peer: Hello,
    pub key: Option<Key>,
    /// A secret that is unique to this session and known only to its two ends.
    pub session_secret: [u8; 32],
    /// When we sent the handshake message that the peer answered with its hello.
    pub hello_requested_at: Mono,
    /// When the peer's hello arrived. The timestamp in that hello was taken between
    /// `hello_requested_at` and this time.
    pub hello_received_at: Mono,
    pub reader: ChannelReader,
    pub writer: ChannelWriter,
}

impl Channel {
    /// Turns off encryption and the compact form, for a connection whose two ends are in the same
    /// process. Both ends must call this directly after the handshake.
    pub fn in_process(mut self) -> Channel {
        self.reader.opener = None;
        self.reader.expander = None;
        self.writer.sealer = None;
        self.writer.compactor = None;
        self
    }

    /// Sends the peer a `bye` message with the reason, and closes the connection.
    pub fn refuse(&mut self, text: &str) {
        let bye = Message::Bye { text: text.into() };
        // Ignore a send error, because the peer may already have disconnected. The caller logs the
        // reason in any case.
        let _ = self.writer.write(bye.line().as_bytes());
        shut_down(&self.writer.stream);
    }
}

/// The receiving half of a [`Channel`].
pub struct ChannelReader {
    lines: LineReader<TimedStream>,
    /// The cipher state for decrypting incoming lines, or `None` if the connection is not
    /// encrypted.
    opener: Option<CipherState>,
    plain: Vec<u8>,
    /// Restores compact lines, if the peer is an agent and the connection is encrypted.
    expander: Option<Box<Expander>>,
    /// The remaining lines of the last compact one.
    expanded: VecDeque<String>,
    /// Whether the stream has ended in an orderly way, as opposed to a reset or a timeout.
    pub is_closed: bool,
}

impl ChannelReader {
    /// Reads and decrypts the next line, which [`ChannelReader::line`] then returns.
    ///
    /// Returns `false` if no complete line has arrived by `until`. `peer` names the other side in
    /// errors, as in `closed by the agent`.
    ///
    /// # Errors
    ///
    /// Fails if the connection is closed or idle for too long, or if a line cannot be decrypted.
    /// The channel must not be read again after an error.
    pub fn wait(&mut self, until: Mono, peer: &str) -> Result<bool, Error> {
        if self.expanded.is_empty() {
            if !self.receive(until, peer)? {
                return Ok(false);
            }
            if let Some(expander) = &mut self.expander {
                expander.expand(&self.plain, &mut self.expanded)?;
            }
        }
        if let Some(line) = self.expanded.pop_front() {
            self.plain = line.into_bytes();
        }
        Ok(true)
    }

    /// Like [`ChannelReader::wait`], but leaves a compact line as it is. This suffices for an agent,
    /// which is then built without the code that restores such lines.
    pub fn receive(&mut self, until: Mono, peer: &str) -> Result<bool, Error> {
        let idle_timeout = Duration::from_secs(IDLE_TIMEOUT_S);
        self.stream().deadline = until.min(self.stream().last_received.after(idle_timeout));
        match self.lines.read_line() {
            Ok(LineEnd::Complete) => {
                if let Some(opener) = &mut self.opener {
                    opener.open(self.lines.line(), &mut self.plain)?;
                }
                Ok(true)
            }
            Ok(LineEnd::Eof) => {
                self.is_closed = true;
                Err(Error::new(format!("closed by the {peer}")))
            }
            Ok(LineEnd::Partial) => Err(Error::new(format!("closed by the {peer} within a line"))),
            Err(error) if error.kind() != TimedOut => Err(Error::new(tidy_os_message(&error))),
            // The read timed out, but the peer is not idle: it sent some data recently, even if
            // only part of a line. Keep the connection open.
            Err(_) if clock::mono() < self.stream().last_received.after(idle_timeout) => Ok(false),
            Err(_) => Err(Error::new("no answer")),
        }
    }

    /// Returns the most recently decrypted line, without its newline.
    pub fn line(&self) -> &[u8] {
        if self.opener.is_some() { &self.plain } else { self.lines.line() }
    }

    /// Returns whether a complete line is already buffered.
    pub fn ready(&self) -> bool {
        !self.expanded.is_empty() || self.lines.has_buffered_line()
    }

    pub fn stream(&mut self) -> &mut TimedStream {
        self.lines.source()
    }
}

/// The sending half of a [`Channel`].
pub struct ChannelWriter {
    pub stream: TcpStream,
    /// The cipher state for outgoing lines, or `None` if the connection is not encrypted.
    sealer: Option<CipherState>,
    /// Shortens outgoing lines, if the peer is a manager that can restore them.
    compactor: Option<Box<Compactor>>,
}

impl ChannelWriter {
    /// Encrypts and sends complete lines, each of which ends with a newline.
    pub fn write(&mut self, lines: &[u8]) -> io::Result<()> {
        let Some(sealer) = &mut self.sealer else {
            return self.stream.write_all(lines).map_err(normalize_timeout);
        };
        let compact = self.compactor.as_mut().map(|compactor| compactor.compact(lines));
        let lines = compact.as_deref().unwrap_or(lines);
        let mut sealed = Vec::new();
        let mut lines = lines.split_inclusive(|b| *b == b'\n').peekable();
        while let Some(line) = lines.next() {
            sealer.seal(line.trim_suffix(b"\n"), &mut sealed);
            if lines.peek().is_none() || sealed.len() > LINE_BYTES_MAX {
                self.stream.write_all(&sealed).map_err(normalize_timeout)?;
                sealed.clear();
            }
        }
        Ok(())
    }
}

/// Shuts down a connection in both directions, which wakes any thread that is blocked on it.
pub fn shut_down(stream: &TcpStream) {
    // Ignore the error, which only means that the connection is already closed.
    let _ = stream.shutdown(Shutdown::Both);
}

/// The reason why an incoming connection did not become a channel.
#[derive(Debug)]
pub enum AcceptError {
    /// The peer closed the connection without sending anything, as port scans and TCP probes do.
    ClosedEarly,
    Failed(Error),
    /// The peer authenticated successfully, but this side refused to accept it.
    Refused(Error),
}

impl From<Error> for AcceptError {
    fn from(error: Error) -> AcceptError {
        AcceptError::Failed(error)
    }
}

/// The local end of a link: its identity, role and name.
pub struct LocalEndpoint<'m> {
    pub identity: &'m Identity,
    pub role: Role,
    pub name: &'m Name,
    /// A random value generated at startup, which distinguishes processes that have the same
    /// identity.
    pub instance: Id,
}

impl LocalEndpoint<'_> {
    /// Builds this side's hello message. If an agent has a key, it introduces itself by the name
    /// that the key was issued for.
    pub fn hello(&self, key: Option<&Key>) -> Hello {
        let name = match key.and_then(|key| key.agent.as_ref()) {
            Some(key_owner) if self.role == Role::Agent => key_owner,
            _ => self.name,
        };
        Hello::new(self.role, self.identity.id, name.clone(), self.instance, clock::wall())
    }
}

/// Connects to `address` and runs the handshake as the initiator.
///
/// The peer might know only one of the `keys`, so successive calls try them in turn: `key_index`
/// selects the key, and is advanced when the handshake fails.
///
/// If `keys` is `None`, a loopback name such as `localhost` must resolve to a loopback address.
/// `observe` gets the outcome of the TCP connection attempt.
pub fn dial(
    resolver: &Resolver,
    address: &HostPort,
    keys: Option<Vec<Key>>,
    key_index: &mut usize,
    me: &LocalEndpoint<'_>,
    observe: &mut dyn FnMut(&DialResult),
) -> Result<Channel, Error> {
    let key = match keys {
        None => None,
        Some(keys) if keys.is_empty() => {
            return Err(Error::new("no key is available for this peer"));
        }
        Some(keys) => Some(keys[*key_index % keys.len()].clone()),
    };
    let deadline = clock::mono().after(CONNECT_TIMEOUT);
    let dial_result = dial_once(resolver, address, deadline);
    observe(&dial_result);
    let is_remote = dial_result.addr.is_some_and(|addr| !addr.ip().to_canonical().is_loopback());
    if key.is_none() && address.is_loopback() && is_remote {
        return Err(Error::new(format!(
            "{address} is not a loopback address here, and the link has no key"
        )));
    }
    let stream = dial_result
        .outcome
        .map_err(|failure| Error::with_kind(ErrorKind::ConnectFailed, failure.text))?;
    initiate_handshake(stream, me, key)
        .inspect_err(|_| *key_index = key_index.wrapping_add(1))
        .context(|| format!("handshake with {address}"))
}

/// Runs the handshake as the initiator on an established connection.
pub fn initiate_handshake(
    stream: TimedStream,
    me: &LocalEndpoint<'_>,
    key: Option<Key>,
) -> Result<Channel, Error> {
    let mut handshake = Handshake::new(stream);
    let hello = me.hello(key.as_ref());
    let agent = (me.role == Role::Agent).then_some(&hello.name);
    let opening = Opening::new(Side::Dialler, agent, key.clone(), files::random_secret()?);
    handshake.send(&opening.line)?;
    let line = handshake.read_line()?;
    let agreed = read_opening(&line).and_then(|open| opening.agree(&open, &line));
    handshake.secrets = Some(handshake.or_refuse(agreed)?);
    handshake.send_hello(me, key.as_ref())?;
    let peer = handshake.read_hello(me.role)?;
    handshake.into_channel(peer, key)
}

/// Runs the handshake as the responder on an accepted connection.
///
/// `select_key` looks up the key that the peer's first message refers to. `admit` decides whether
/// to accept the authenticated peer, before the peer learns anything about this side. `admit` is
/// passed the peer's hello, the key and the session secret, and its result is returned with the
/// channel.
pub fn accept_handshake<T>(
    stream: impl Into<Arc<TcpStream>>,
    me: &LocalEndpoint<'_>,
    select_key: impl FnOnce(&Open) -> Result<Option<Key>, Refusal>,
    admit: impl FnOnce(&Hello, Option<&Key>, &[u8; 32]) -> Result<T, Refusal>,
) -> Result<(Channel, T), AcceptError> {
    // The deadline is a placeholder, which `Handshake::new` replaces.
    let mut handshake = Handshake::new(TimedStream::new(stream, clock::mono()));
    let Some(line) = handshake.read_first_line()? else {
        return Err(AcceptError::ClosedEarly);
    };
    let open = handshake.or_refuse(read_opening(&line))?;
    let key = handshake.or_refuse(select_key(&open))?;
    let opening = Opening::new(Side::Dialled, None, key.clone(), files::random_secret()?);
    let our_line = opening.line.clone();
    let secrets = handshake.or_refuse(opening.agree(&open, &line))?;
    handshake.send(&our_line)?;
    handshake.secrets = Some(secrets);
    handshake.asked = clock::mono();
    let peer = handshake.read_hello(me.role)?;
    let session_secret = handshake.secrets().session_secret;
    let admitted = admit(&peer, key.as_ref(), &session_secret);
    let admitted = handshake.or_refuse(admitted).map_err(AcceptError::Refused)?;
    handshake.send_hello(me, key.as_ref())?;
    Ok((handshake.into_channel(peer, key)?, admitted))
}

/// A connection whose handshake is in progress.
struct Handshake {
    lines: LineReader<TimedStream>,
    /// The session's secrets, available once both sides have sent their first line. All later lines
    /// are encrypted.
    secrets: Option<Secrets>,
    asked: Mono,
    heard: Mono,
}

impl Handshake {
    fn new(mut stream: TimedStream) -> Handshake {
        let now = clock::mono();
        stream.deadline = now.after(Duration::from_secs(HANDSHAKE_TIMEOUT_S));
        Handshake {
            // Allow half of the handshake's size limit per line, because the peer sends two lines.
            lines: LineReader::new(stream, HELLO_BYTES_MAX / 2),
            secrets: None,
            asked: now,
            heard: now,
        }
    }

    fn send(&mut self, line: &str) -> Result<(), Error> {
        let mut sealed = Vec::new();
        let bytes = match &mut self.secrets {
            Some(secrets) => {
                secrets.sealer.seal(line.trim_end().as_bytes(), &mut sealed);
                &sealed
            }
            None => line.as_bytes(),
        };
        self.lines.source().write_all(bytes).context(|| "send the handshake")
    }

    /// Reads the peer's first line. Returns `None` if the peer disconnects without sending
    /// anything.
    fn read_first_line(&mut self) -> Result<Option<Vec<u8>>, Error> {
        match self.lines.read_line() {
            Ok(LineEnd::Eof) => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => Ok(None),
            step => self.line_or_error(step).map(Some),
        }
    }

    fn read_line(&mut self) -> Result<Vec<u8>, Error> {
        let step = self.lines.read_line();
        self.line_or_error(step)
    }

    fn line_or_error(&self, step: io::Result<LineEnd>) -> Result<Vec<u8>, Error> {
        let message = match step {
            Ok(LineEnd::Complete) => return Ok(self.lines.line().to_vec()),
            Ok(LineEnd::Eof | LineEnd::Partial) => "closed before its hello".to_string(),
            Err(error) if error.kind() == TimedOut => {
                format!("no hello within {HANDSHAKE_TIMEOUT_S} s")
            }
            Err(error) => format!("hello: {}", tidy_os_message(&error)),
        };
        Err(Error::new(message))
    }

    /// Converts a rejected handshake into an error, after sending the peer the rejection message,
    /// if there is one.
    fn or_refuse<T>(&mut self, outcome: Result<T, Refusal>) -> Result<T, Error> {
        outcome.map_err(|refusal| {
            if let Some(text) = refusal.reply {
                // Ignore a send error, because the peer may already have disconnected. It is more
                // useful to return the reason why the peer was rejected.
                let _ = self.send(&Message::Bye { text }.line());
            }
            Error::with_kind(refusal.kind, text::truncate(&refusal.text, TEXT_LEN_MAX))
        })
    }

    fn send_hello(&mut self, me: &LocalEndpoint<'_>, key: Option<&Key>) -> Result<(), Error> {
        let addr = self.lines.source().local().filter(|_| me.role == Role::Agent);
        let proof = self.secrets().prove(me.identity);
        let line = Message::Hello(Hello { addr, ..me.hello(key) }, proof).line();
        self.asked = clock::mono();
        self.send(&line)
    }

    /// Reads and verifies the peer's hello, which is its first encrypted line.
    fn read_hello(&mut self, our_role: Role) -> Result<Hello, Error> {
        let line = self.read_line()?;
        self.heard = clock::mono();
        if let Ok(Message::Bye { text }) = Message::parse(&line) {
            return self.or_refuse(Err(Refusal::from_peer(&text)));
        }
        let mut plain = Vec::new();
        if self.secrets().opener.open(&line, &mut plain).is_err() {
            // Send the refusal in plaintext, because a peer with another key could not decrypt it.
            self.secrets = None;
            return self.or_refuse(Err(Refusal::unauthenticated(
                "its hello can't be decrypted: it has another key, or its first line was modified in transit",
            )));
        }
        let hello = self.secrets().verify_hello(&plain, our_role);
        self.or_refuse(hello)
    }

    fn secrets(&mut self) -> &mut Secrets {
        self.secrets.as_mut().expect("the openings have been exchanged")
    }

    /// Converts the completed handshake into a channel, setting the write timeout and raising the
    /// line length limit to that for authenticated peers.
    fn into_channel(mut self, peer: Hello, key: Option<Key>) -> Result<Channel, Error> {
        let error_context = || "set up the connection".to_string();
        let stream = self.lines.source().try_clone_socket().context(error_context)?;
        stream.set_write_timeout(Some(WRITE_TIMEOUT)).context(error_context)?;
        self.lines.set_max(sealed_len(LINE_BYTES_MAX - 1));
        let Secrets { opener, sealer, session_secret, .. } =
            self.secrets.expect("the openings have been exchanged");
        let is_agent = peer.role == Role::Agent;
        let compactor = (peer.compact && !is_agent).then(Box::default);
        Ok(Channel {
            key,
            session_secret,
            hello_requested_at: self.asked,
            hello_received_at: self.heard,
            reader: ChannelReader {
                lines: self.lines,
                opener: Some(opener),
                plain: Vec::new(),
                expander: is_agent.then(Box::default),
                expanded: VecDeque::new(),
                is_closed: false,
            },
            writer: ChannelWriter { stream, sealer: Some(sealer), compactor },
            peer,
        })
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    /// A hosts file may give `localhost` another address. Here it is a multicast address, to which TCP
    /// sends nothing.
    #[test]
    fn without_a_key_localhost_must_resolve_to_loopback() {
        let resolver = Resolver::with(|_| Ok(vec![Ipv4Addr::new(224, 0, 0, 1).into()]));
        let address = "localhost:9".parse().unwrap();
        let me = LocalEndpoint {
            identity: &Identity::new([1; 32]),
            role: Role::Agent,
            name: &"attic".parse().unwrap(),
            instance: Id(1),
        };
        let refused = dial(&resolver, &address, None, &mut 0, &me, &mut |_| {});
        let text = refused.err().unwrap().to_string();
        assert!(text.contains("is not a loopback address here"), "{text}");
    }
}
