//! An encrypted connection between a manager and an agent, after the handshake. Either side may
//! have made it.
//!
//! Always: before it is authenticated, a peer can send only [`HELLO_BYTES_MAX`] bytes, within
//! [`HELLO_WITHIN_S`] seconds.

use std::io::{self, ErrorKind::TimedOut, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use crate::clock;
use crate::error::{Context, Error, plain};
use crate::files;
use crate::key::{Identity, Key};
use crate::model::{Id, Mono, Name, TEXT_LEN_MAX};
use crate::net::line::{LineEnd, LineReader};
use crate::net::stream::{TimedStream, timed_out};
use crate::net::{dial::dial_once, resolve::Resolver};
use crate::proto::handshake::{Opening, Refusal, Secrets, Side, read_opening};
use crate::proto::seal::{Direction, sealed_len};
use crate::proto::{
    HELLO_BYTES_MAX, HELLO_WITHIN_S, Hello, LINE_BYTES_MAX, Message, Open, Role, SILENCE_MAX_S,
};
use crate::text;
use crate::units::HostPort;

const DIAL_WITHIN: Duration = Duration::from_secs(5);

/// A write that makes no progress for this long ends the connection.
const WRITE_STALL_MAX: Duration = Duration::from_secs(30);

pub struct Channel {
    /// The other side's hello. Its id is proved; its name only by a key.
    pub peer: Hello,
    pub key: Option<Key>,
    /// A secret that both sides have and nobody else, new in every session.
    pub fresh: [u8; 32],
    /// When the peer was asked for its hello, and when that had come: its clock was
    /// read in between.
    pub asked: Mono,
    pub heard: Mono,
    pub reader: ChannelReader,
    pub writer: ChannelWriter,
}

impl Channel {
    pub fn refuse(&mut self, text: &str) {
        let bye = Message::Bye { text: text.into() };
        // The peer may be gone already; whoever refuses tells of it here, too.
        let _ = self.writer.write(bye.line().as_bytes());
        cut(&self.writer.stream);
    }
}

pub struct ChannelReader {
    lines: LineReader<TimedStream>,
    opener: Direction,
    plain: Vec<u8>,
}

impl ChannelReader {
    /// Waits for the next line, which is then in [`ChannelReader::line`]. Returns false if there is none at
    /// `until`. Errors: why the connection to this `peer` is over: `closed by the agent`.
    pub fn wait(&mut self, until: Mono, peer: &str) -> Result<bool, Error> {
        let silence = Duration::from_secs(SILENCE_MAX_S);
        self.stream().deadline = until.min(self.stream().heard.after(silence));
        match self.lines.step() {
            // One that does not open is an error, after which nothing more is to be read.
            Ok(LineEnd::Whole) => {
                Ok(self.opener.open(self.lines.line(), &mut self.plain).map(|()| true)?)
            }
            Ok(LineEnd::End) => Err(Error::new(format!("closed by the {peer}"))),
            Ok(LineEnd::Torn) => Err(Error::new(format!("closed by the {peer} within a line"))),
            Err(error) if error.kind() != TimedOut => Err(Error::new(plain(&error.to_string()))),
            // A part of a line may have come.
            Err(_) if clock::mono() < self.stream().heard.after(silence) => Ok(false),
            Err(_) => Err(Error::new(format!("silent for {SILENCE_MAX_S} s"))),
        }
    }

    /// The last line, without its newline.
    pub fn line(&self) -> &[u8] {
        &self.plain
    }

    /// Whether a whole line is at hand without reading.
    pub fn ready(&self) -> bool {
        self.lines.ready()
    }

    pub fn stream(&mut self) -> &mut TimedStream {
        self.lines.source()
    }
}

pub struct ChannelWriter {
    pub stream: TcpStream,
    sealer: Direction,
}

impl ChannelWriter {
    /// Writes whole lines, each with its newline.
    pub fn write(&mut self, lines: &[u8]) -> io::Result<()> {
        let mut sealed = Vec::new();
        let mut lines = lines.split_inclusive(|b| *b == b'\n').peekable();
        while let Some(line) = lines.next() {
            self.sealer.seal(line.strip_suffix(b"\n").unwrap_or(line), &mut sealed);
            if lines.peek().is_none() || sealed.len() > LINE_BYTES_MAX {
                self.stream.write_all(&sealed).map_err(timed_out)?;
                sealed.clear();
            }
        }
        Ok(())
    }
}

/// Ends a connection for both sides, whatever their threads wait for.
pub fn cut(stream: &TcpStream) {
    // One that has ended already needs no end.
    let _ = stream.shutdown(Shutdown::Both);
}

#[derive(Debug)]
pub enum NoChannel {
    /// It was closed before a byte came: a port scan, or someone's probe.
    Left,
    Failed(Error),
    /// The peer has proved who it is, but is refused.
    Refused(Error),
}

impl From<Error> for NoChannel {
    fn from(error: Error) -> NoChannel {
        NoChannel::Failed(error)
    }
}

/// Who this side is on a link.
pub struct Me<'m> {
    pub identity: &'m Identity,
    pub role: Role,
    pub name: &'m Name,
    /// Made anew by every process.
    pub instance: Id,
}

impl Me<'_> {
    /// What it says of itself now. With a key, an agent has the name that the key is for.
    pub fn hello(&self, key: Option<&Key>) -> Hello {
        let named = key.and_then(|key| key.agent.as_ref()).filter(|_| self.role == Role::Agent);
        Hello {
            role: self.role,
            id: self.identity.id,
            name: named.unwrap_or(self.name).clone(),
            instance: self.instance,
            at: clock::wall(),
        }
    }
}

/// Connects to the peer at `address` and does the handshake. The peer may know only one of several
/// keys: `turn` says which to try, and moves on when the handshake fails. Without a key, a loopback
/// name such as `localhost` has to resolve to a loopback address.
pub fn dial(
    resolver: &Resolver,
    address: &HostPort,
    keys: Option<Vec<Key>>,
    turn: &mut usize,
    me: &Me<'_>,
) -> Result<Channel, Error> {
    let key = match keys {
        None => None,
        Some(keys) if keys.is_empty() => return Err(Error::new("no key for it")),
        Some(keys) => Some(keys[*turn % keys.len()].clone()),
    };
    let deadline = clock::mono().after(DIAL_WITHIN);
    let dialled = dial_once(resolver, address, deadline);
    let stream = dialled.outcome.map_err(|f| Error::new(f.text))?;
    let strays = |addr: SocketAddr| !addr.ip().to_canonical().is_loopback();
    if key.is_none() && address.is_loopback() && dialled.addr.is_some_and(strays) {
        return Err(Error::new(format!(
            "{address} is not a loopback address here, and the link has no key"
        )));
    }
    greet(stream, me, key)
        .inspect_err(|_| *turn = turn.wrapping_add(1))
        .context(|| format!("handshake with {address}"))
}

/// Does the handshake with a peer that this side has reached.
pub fn greet(stream: TimedStream, me: &Me<'_>, key: Option<Key>) -> Result<Channel, Error> {
    let mut greeting = Greeting::new(stream);
    let hello = me.hello(key.as_ref());
    let agent = (me.role == Role::Agent).then_some(&hello.name);
    let opening = Opening::new(Side::Dialler, agent, key.clone(), files::secret()?);
    greeting.send(&opening.line)?;
    let line = greeting.next()?;
    let agreed = read_opening(&line).and_then(|open| opening.agree(&open, &line));
    greeting.secrets = Some(greeting.or_refuse(agreed)?);
    greeting.introduce(me, key.as_ref())?;
    let peer = greeting.meet(me.role)?;
    greeting.done(peer, key)
}

/// Does the handshake with a peer that has connected. `pick` finds the key that the peer's first
/// line names. `admit` accepts or refuses the peer once it has proved who it is, before it learns
/// anything of this side. It gets the key, and the session's fresh secret.
pub fn answer<T>(
    stream: impl Into<Arc<TcpStream>>,
    me: &Me<'_>,
    pick: impl FnOnce(&Open) -> Result<Option<Key>, Refusal>,
    admit: impl FnOnce(&Hello, Option<&Key>, &[u8; 32]) -> Result<T, Refusal>,
) -> Result<(Channel, T), NoChannel> {
    let mut greeting = Greeting::new(TimedStream::new(stream, clock::mono()));
    let Some(line) = greeting.first()? else {
        return Err(NoChannel::Left);
    };
    let picked = read_opening(&line).and_then(|open| Ok((pick(&open)?, open)));
    let (key, open) = greeting.or_refuse(picked)?;
    let opening = Opening::new(Side::Dialled, None, key.clone(), files::secret()?);
    let our_line = opening.line.clone();
    let secrets = greeting.or_refuse(opening.agree(&open, &line))?;
    greeting.send(&our_line)?;
    greeting.secrets = Some(secrets);
    greeting.asked = clock::mono();
    let peer = greeting.meet(me.role)?;
    let fresh = greeting.secrets().fresh;
    let admitted = admit(&peer, key.as_ref(), &fresh);
    let admitted = greeting.or_refuse(admitted).map_err(NoChannel::Refused)?;
    greeting.introduce(me, key.as_ref())?;
    Ok((greeting.done(peer, key)?, admitted))
}

/// A connection on its way to being a channel.
struct Greeting {
    lines: LineReader<TimedStream>,
    /// Once both sides have opened: lines are sealed from then on.
    secrets: Option<Secrets>,
    asked: Mono,
    heard: Mono,
}

impl Greeting {
    fn new(mut stream: TimedStream) -> Greeting {
        let now = clock::mono();
        stream.deadline = now.after(Duration::from_secs(HELLO_WITHIN_S));
        Greeting {
            // It sends two lines.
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
        self.lines.source().write_all(bytes).context(|| "send the handshake".to_string())
    }

    /// The peer's first line, if it says anything at all.
    fn first(&mut self) -> Result<Option<Vec<u8>>, Error> {
        match self.lines.step() {
            Ok(LineEnd::End) => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => Ok(None),
            step => self.took(step).map(Some),
        }
    }

    fn next(&mut self) -> Result<Vec<u8>, Error> {
        let step = self.lines.step();
        self.took(step)
    }

    fn took(&self, step: io::Result<LineEnd>) -> Result<Vec<u8>, Error> {
        Err(Error::new(match step {
            Ok(LineEnd::Whole) => return Ok(self.lines.line().to_vec()),
            Ok(LineEnd::End | LineEnd::Torn) => "closed before its hello".to_string(),
            Err(error) if error.kind() == TimedOut => format!("no hello within {HELLO_WITHIN_S} s"),
            Err(error) => format!("hello: {}", plain(&error.to_string())),
        }))
    }

    /// Tells the peer of a refusal, as far as it is to know.
    fn or_refuse<T>(&mut self, outcome: Result<T, Refusal>) -> Result<T, Error> {
        outcome.map_err(|refusal| {
            if let Some(text) = refusal.told {
                // It may be gone already; what matters is the reason here.
                let _ = self.send(&Message::Bye { text }.line());
            }
            Error::new(text::cut(&refusal.text, TEXT_LEN_MAX))
        })
    }

    fn introduce(&mut self, me: &Me<'_>, key: Option<&Key>) -> Result<(), Error> {
        let line = self.secrets().introduce(&me.hello(key), me.identity);
        self.asked = clock::mono();
        self.send(&line)
    }

    /// The peer's hello, the first line that it seals.
    fn meet(&mut self, ours: Role) -> Result<Hello, Error> {
        let line = self.next()?;
        self.heard = clock::mono();
        if let Ok(Message::Bye { text }) = Message::parse(&line) {
            return Err(Error::new(text::cut(&format!("refused: {text}"), TEXT_LEN_MAX)));
        }
        let mut plain = Vec::new();
        if self.secrets().opener.open(&line, &mut plain).is_err() {
            // Who has another key could not read a sealed refusal.
            self.secrets = None;
            return self.or_refuse(Err(Refusal::unauthentic(
                "its hello can't be decrypted: it has another key, or its first line was changed on the way",
            )));
        }
        let met = self.secrets().meet(&plain, ours);
        self.or_refuse(met)
    }

    fn secrets(&mut self) -> &mut Secrets {
        self.secrets.as_mut().expect("both sides have opened")
    }

    fn done(mut self, peer: Hello, key: Option<Key>) -> Result<Channel, Error> {
        let doing = || "set up the connection".to_string();
        let stream = self.lines.source().handle().context(doing)?;
        stream.set_write_timeout(Some(WRITE_STALL_MAX)).context(doing)?;
        self.lines.set_max(sealed_len(LINE_BYTES_MAX - 1));
        let Secrets { opener, sealer, fresh, .. } = self.secrets.expect("both sides have opened");
        Ok(Channel {
            peer,
            key,
            fresh,
            asked: self.asked,
            heard: self.heard,
            reader: ChannelReader { lines: self.lines, opener, plain: Vec::new() },
            writer: ChannelWriter { stream, sealer },
        })
    }
}

#[cfg(all(test, unix))]
mod tests;
