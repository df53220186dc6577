//! How to leave a server so that nothing stays behind there. Many servers log a client that connects
//! and closes, and some lock its host out in the end. So whoever greets is answered as its own clients
//! answer, before the connection is closed.
//!
//! Pure. The caller reads and writes the connection as [`Leave::go_on`] says, and passes on everything
//! that was said on it.

use crate::script::preset::{mysql_login, mysql_packet, mysql_starttls};

/// Longest text of a greeting that is kept, in bytes.
const GREETING_BYTES_MAX: usize = 4096;
/// What is kept of a MySQL server's greeting.
const MYSQL_GREETING_BYTES_MAX: usize = 512;
/// Most answers to one MySQL server: a login inside TLS takes three.
const ANSWERS_MAX: u32 = 6;

/// With this, an HTTP server closes after its answer (RFC 9112, 9.6).
const LAST_REQUEST: &[u8] = b"\nConnection: close\r\n";

/// What the caller has to do.
#[derive(Debug, PartialEq, Eq)]
pub enum LeaveStep {
    Say(Vec<u8>),
    /// Read, and pass on what came.
    Listen,
    /// Nothing is left to say.
    Close,
}

/// How the clients of a protocol leave.
#[derive(Debug)]
struct Manner {
    /// What a server's first line begins with.
    greetings: &'static [&'static str],
    /// Said after a whole greeting or answer.
    last_words: &'static str,
    /// Whoever has said this has said them, in a spelling of its own.
    verb: &'static [u8],
}

/// The protocols in which the server speaks first, in lines.
const MANNERS: [Manner; 4] = [
    // SMTP (RFC 5321, 3.1) and FTP (RFC 959, 5.4).
    Manner { greetings: &["220", "554"], last_words: "QUIT\r\n", verb: b"QUIT" },
    Manner { greetings: &["+OK"], last_words: "QUIT\r\n", verb: b"QUIT" },
    Manner { greetings: &["* OK", "* PREAUTH"], last_words: "z LOGOUT\r\n", verb: b"LOGOUT" },
    // RFC 4253, 4.2. OpenSSH takes a name that begins with `Probe-` for what it is, and ends the
    // connection without an error in its log.
    Manner { greetings: &["SSH-"], last_words: "SSH-2.0-Probe-tcpmon\r\n", verb: b"SSH-" },
];

#[derive(Debug, Default)]
pub struct Leave {
    protocol: Protocol,
    /// The server's first bytes, then what it has said since it was last answered.
    heard: Vec<u8>,
    has_spoken: bool,
    /// The server has greeted, and wants more than a close.
    pub is_greeted: bool,
}

#[derive(Debug, Default)]
enum Protocol {
    /// Not enough was heard.
    #[default]
    Undecided,
    Lines(&'static Manner),
    MySql(MySql),
    /// The server closes when it has answered. A close before that can end its work.
    Answering,
    /// All is said, or it needs no more than a close.
    Other,
}

impl Leave {
    pub fn heard(&mut self, bytes: &[u8]) {
        match &mut self.protocol {
            Protocol::Answering | Protocol::Other => {}
            Protocol::MySql(server) => server.heard(bytes),
            Protocol::Lines(_) => self.keep(bytes),
            Protocol::Undecided => {
                self.keep(bytes);
                self.protocol = match protocol_of(&self.heard) {
                    // Who speaks first there has introduced itself.
                    Protocol::MySql(_) if self.has_spoken => Protocol::Other,
                    Protocol::Lines(manner) if self.has_spoken && manner.verb == b"SSH-" => {
                        Protocol::Other
                    }
                    protocol => protocol,
                };
                self.is_greeted = matches!(self.protocol, Protocol::Lines(_) | Protocol::MySql(_));
            }
        }
    }

    fn keep(&mut self, bytes: &[u8]) {
        let room = GREETING_BYTES_MAX - self.heard.len();
        self.heard.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    pub fn said(&mut self, bytes: &[u8]) {
        self.has_spoken = true;
        match &mut self.protocol {
            Protocol::Lines(manner) if !has(bytes, manner.verb) => self.heard.clear(),
            Protocol::MySql(server) => server.said(),
            _ if has(bytes, LAST_REQUEST) => self.protocol = Protocol::Answering,
            Protocol::Undecided => {}
            _ => self.protocol = Protocol::Other,
        }
    }

    /// Nothing more can be said, as TLS has failed.
    pub fn fall_silent(&mut self) {
        self.protocol = Protocol::Other;
    }

    /// Whether nothing was said on either side.
    pub fn is_silent(&self) -> bool {
        !self.has_spoken && self.heard.is_empty() && matches!(self.protocol, Protocol::Undecided)
    }

    /// Whether something may still be said to the server.
    pub fn may_speak(&self) -> bool {
        !matches!(self.protocol, Protocol::Answering | Protocol::Other)
    }

    /// Whether the last words depend on what the server has said, so that a script can't know them.
    pub fn knows_better(&self) -> bool {
        matches!(self.protocol, Protocol::MySql(_))
    }

    /// Why saying this would be an error that the server counts, if it would.
    pub fn objection(&self, words: &[u8]) -> Option<&'static str> {
        let Protocol::MySql(server) = &self.protocol else {
            return None;
        };
        let lacks_tls = words == mysql_starttls() && !server.offers_tls();
        lacks_tls.then_some("the server does not offer TLS")
    }

    pub fn go_on(&mut self) -> LeaveStep {
        let (words, is_last) = match &self.protocol {
            Protocol::MySql(server) => match server.answer() {
                Some(answer) => answer,
                None => return LeaveStep::Listen,
            },
            Protocol::Lines(_) if !is_whole(&self.heard) => return LeaveStep::Listen,
            Protocol::Lines(manner) => (manner.last_words.into(), true),
            Protocol::Answering => return LeaveStep::Listen,
            Protocol::Undecided if !self.heard.is_empty() => return LeaveStep::Listen,
            Protocol::Undecided | Protocol::Other => return LeaveStep::Close,
        };
        if is_last {
            self.protocol = Protocol::Other;
        }
        if words.is_empty() { LeaveStep::Close } else { LeaveStep::Say(words) }
    }
}

/// Whether the text is there, in capitals or not.
fn has(bytes: &[u8], text: &[u8]) -> bool {
    bytes.windows(text.len()).any(|part| part.eq_ignore_ascii_case(text))
}

fn protocol_of(heard: &[u8]) -> Protocol {
    let has = |greeting: &&str| heard.starts_with(greeting.as_bytes());
    if let Some(manner) = MANNERS.iter().find(|manner| manner.greetings.iter().any(has)) {
        return Protocol::Lines(manner);
    }
    let mut greetings = MANNERS.iter().flat_map(|manner| manner.greetings);
    let may_follow = greetings.any(|greeting| greeting.as_bytes().starts_with(heard));
    match heard {
        // A packet's length and number, then the protocol's version.
        [_, _, 0, 0, 10, ..] => {
            let mut server = MySql::default();
            server.heard(heard);
            Protocol::MySql(server)
        }
        [_, _, _, _, _, ..] if !may_follow => Protocol::Other,
        _ => Protocol::Undecided,
    }
}

/// Whether an answer has ended: `220-` begins a line that others follow.
fn is_whole(heard: &[u8]) -> bool {
    let Some(lines) = heard.strip_suffix(b"\n") else {
        return heard.len() >= GREETING_BYTES_MAX;
    };
    let last = lines.rsplit(|b| *b == b'\n').next().unwrap_or_default();
    !(last.len() > 3 && last[..3].iter().all(u8::is_ascii_digit) && last[3] == b'-')
}

/// What a MySQL server has said, and what a client without a password answers (MySQL client/server
/// protocol, "Connection Phase"). Each side says one packet at a time.
#[derive(Debug, Default)]
struct MySql {
    greeting: Vec<u8>,
    /// The header of the last packet and its first byte, as far as they have come.
    head: Vec<u8>,
    answers: u32,
}

impl MySql {
    fn heard(&mut self, bytes: &[u8]) {
        if self.answers == 0 {
            let room = MYSQL_GREETING_BYTES_MAX - self.greeting.len();
            self.greeting.extend_from_slice(&bytes[..bytes.len().min(room)]);
        }
        let room = 5 - self.head.len();
        self.head.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    fn said(&mut self) {
        self.answers += 1;
        self.head.clear();
    }

    /// What its greeting says after the version's text: a number of 4 bytes, a scramble of 9, and
    /// what the server can do.
    fn offers_tls(&self) -> bool {
        let version = self.greeting.iter().skip(5).position(|byte| *byte == 0);
        let abilities = version.and_then(|len| self.greeting.get(5 + len + 1 + 4 + 9 + 1));
        abilities.is_some_and(|high| high & 0x08 != 0)
    }

    /// What to say to the last packet, and whether no answer to that matters; `None` if there is none yet.
    fn answer(&self) -> Option<(Vec<u8>, bool)> {
        let [_, _, _, number, kind] = self.head[..] else {
            return None;
        };
        let number = number.wrapping_add(1);
        Some(match kind {
            _ if self.answers >= ANSWERS_MAX => (Vec::new(), true),
            // Nobody's name: fail2ban's filter counts refused logins that have one.
            10 => (mysql_packet(number, &mysql_login("", false)), false),
            // It asks for another proof, or for more.
            0xfe | 1 => (mysql_packet(number, &[]), false),
            // It is content, and waits for a command: quit.
            0 => (mysql_packet(0, &[1]), true),
            _ => (Vec::new(), true),
        })
    }
}

#[cfg(test)]
mod tests;
