//! A fake manager or agent that the test drives line by line.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};

use tcpmon::model::{Id, Wall};
use tcpmon::testing::{
    ContentHash, Hello, Identity, Key, Message, Offer, Opening, Revision, Role, Secrets, Side,
    Status, content_hash, read_opening,
};

use super::SCRIPT_TIMEOUT;

/// One connection to a real program.
pub struct Peer {
    reader: BufReader<TcpStream>,
    /// Set after the handshake, from which point all lines are encrypted.
    secrets: Option<Secrets>,
    /// The status that the agent sent in its greeting.
    pub status: Status,
}

impl Peer {
    /// Connects without sending anything.
    pub fn connect(addr: SocketAddr) -> Peer {
        let stream = TcpStream::connect(addr).expect("connect to the agent");
        stream.set_read_timeout(Some(SCRIPT_TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(SCRIPT_TIMEOUT)).unwrap();
        Peer { reader: BufReader::new(stream), secrets: None, status: Status::default() }
    }

    /// Connects and sends `hello` as process `instance` of the manager with the given number.
    pub fn introduce(addr: SocketAddr, number: u8, instance: u64) -> Peer {
        let identity = manager(number);
        let hello = Hello::new(
            Role::Manager,
            identity.id,
            format!("m{number}").parse().unwrap(),
            Id(instance),
            Wall(0),
        );
        Peer::introduce_as(addr, None, &identity, &hello)
    }

    /// Connects and sends `hello` with the given role, key and identity.
    pub fn introduce_as(
        addr: SocketAddr,
        key: Option<Key>,
        identity: &Identity,
        hello: &Hello,
    ) -> Peer {
        let agent = (hello.role == Role::Agent).then_some(&hello.name);
        let opening = Opening::new(Side::Dialler, agent, key, [hello.instance.0 as u8; 32]);
        // The other side's time limit starts with the connection, so the key is computed first.
        let mut peer = Peer::connect(addr);
        peer.send(opening.line.as_bytes());
        let line = peer.line().expect("the other side closed the connection");
        let theirs = read_opening(line.as_bytes()).expect("an opening");
        let secrets = opening.agree(&theirs, line.as_bytes()).expect("secrets");
        // Tests read the plain form of records.
        let hello = Hello { compact: false, ..hello.clone() };
        let line = Message::Hello(hello, secrets.prove(identity)).line();
        peer.secrets = Some(secrets);
        peer.send(line.as_bytes());
        peer
    }

    /// Connects, sends `hello`, and requests all records from the start.
    pub fn greet(addr: SocketAddr, number: u8, instance: u64) -> Peer {
        let mut peer = Peer::introduce(addr, number, instance);
        peer.hear(|m| matches!(m, Message::Hello(..)));
        let beat = peer.hear(|m| matches!(m, Message::Beat { .. }));
        let Message::Beat { status, .. } = beat else {
            unreachable!("a beat was heard");
        };
        peer.status = *status.expect("an agent's beat has a status");
        let epochs = peer.status.epochs.iter();
        let cursors = epochs.map(|range| (range.epoch, 0).into()).collect();
        peer.say(&Message::Resume(cursors));
        peer
    }

    /// Sends a message.
    pub fn say(&mut self, message: &Message) {
        self.send(message.line().as_bytes());
    }

    /// Sends lines or raw bytes. Returns whether the write succeeded.
    pub fn send(&mut self, bytes: &[u8]) -> bool {
        let mut sealed = Vec::new();
        let bytes = match &mut self.secrets {
            Some(secrets) if bytes.ends_with(b"\n") => {
                for line in bytes[..bytes.len() - 1].split(|b| *b == b'\n') {
                    secrets.sealer.seal(line, &mut sealed);
                }
                &sealed
            }
            _ => bytes,
        };
        self.reader.get_mut().write_all(bytes).is_ok()
    }

    /// Waits for the next line. Returns it without its newline, or `None` once the other side has
    /// closed.
    pub fn line(&mut self) -> Option<String> {
        let mut line = String::new();
        match self.reader.read_line(&mut line) {
            Ok(0) => return None,
            Ok(_) => {}
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => return None,
            Err(error) => panic!("read from the agent: {error}"),
        }
        let line = line.trim_end();
        let Some(secrets) = &mut self.secrets else {
            return Some(line.to_string());
        };
        let mut plain = Vec::new();
        let opened = secrets.opener.open(line.as_bytes(), &mut plain);
        opened.unwrap_or_else(|why| panic!("{line}: {why}"));
        // A blank line is only a keepalive.
        if plain.is_empty() { self.line() } else { Some(String::from_utf8(plain).expect("text")) }
    }

    /// Waits for the next matching message, skipping records and other messages.
    #[track_caller]
    pub fn hear(&mut self, fits: impl Fn(&Message) -> bool) -> Message {
        loop {
            let line = self.line().expect("the agent closed the connection");
            if line.starts_with("{\"seq\":") {
                continue;
            }
            let message = Message::parse(line.as_bytes()).unwrap_or_else(|e| panic!("{line}: {e}"));
            if fits(&message) {
                return message;
            }
        }
    }

    /// Waits for the next record line. Skips messages.
    #[track_caller]
    pub fn record(&mut self) -> String {
        loop {
            let line = self.line().expect("the agent closed the connection");
            if line.starts_with("{\"seq\":") {
                return line;
            }
        }
    }

    /// Offers a configuration as manager `owner`. Returns the agent's answer.
    #[track_caller]
    pub fn configure(&mut self, owner: u8, counter: u64, take_over: bool, text: &str) -> Message {
        let revision = Revision {
            owner: manager(owner).id,
            owner_name: format!("m{owner}").parse().unwrap(),
            counter,
            hash: content_hash(text),
        };
        Offer::messages(&revision, take_over, false, text).for_each(|offer| self.say(&offer));
        self.hear(|m| matches!(m, Message::Applied(_) | Message::Rejected { .. }))
    }

    /// Discards input until the other side closes the connection. Always returns `true`; a timeout
    /// fails the test.
    pub fn closed(&mut self) -> bool {
        while self.line().is_some() {}
        true
    }
}

/// The identity of the manager with this number.
pub fn manager(number: u8) -> Identity {
    Identity::new([number; 32])
}

/// Returns the content hash from a configuration response, and the errors if it was rejected.
pub fn verdict(answer: &Message) -> Result<ContentHash, String> {
    match answer {
        Message::Applied(revision) => Ok(revision.hash),
        Message::Rejected { problems, .. } => Err(problems.join("; ")),
        other => panic!("not an answer: {other:?}"),
    }
}
