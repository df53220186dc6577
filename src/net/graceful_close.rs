//! Ends a session the way the server's own clients do.
//!
//! Many servers log a client that connects and then just closes, and some eventually block the
//! client's host. [`GracefulClose`] watches the traffic of a connection, recognizes the protocol,
//! and determines what to send before closing.
//!
//! This module does no I/O. The caller reports everything that it sends and receives, and then
//! follows the steps from [`GracefulClose::next_step`].

use crate::model::script::preset::{
    POSTGRES_GSS_REQUEST, POSTGRES_READY, POSTGRES_SSL_REQUEST, POSTGRES_VERSION, mysql_login,
    mysql_packet, mysql_starttls,
};

/// Maximum number of bytes to keep from a server's greeting or reply.
const REPLY_BYTES_MAX: usize = 4096;
/// Maximum number of bytes kept of a MySQL server's greeting.
const MYSQL_GREETING_BYTES_MAX: usize = 512;
/// Maximum number of packets sent in reply to a MySQL server before the connection is closed. A
/// login over TLS needs only three.
const ANSWERS_MAX: u32 = 6;

/// The header that makes an HTTP server close the connection after its response (RFC 9112, section
/// 9.6).
const CONNECTION_CLOSE: &[u8] = b"\nConnection: close\r\n";
/// The start of an SSH server's version line. The leading newline makes it match after any banner
/// lines that the server sends first.
const SSH_VERSION_LINE: &[u8] = b"\nSSH-";
/// PostgreSQL's AuthenticationOk message.
pub const POSTGRES_AUTHENTICATED: &[u8] = b"R\0\0\0\x08\0\0\0\0";
const POSTGRES_TERMINATE: &[u8] = b"X\0\0\0\x04";

/// The caller's next action in closing a connection gracefully.
#[derive(Debug, PartialEq, Eq)]
pub enum CloseStep {
    /// Send these bytes.
    Send(Vec<u8>),
    /// Read from the server, and pass the data to [`GracefulClose::record_received`].
    Receive,
    /// Close the connection.
    Close,
}

/// A line-based protocol in which the server speaks first.
#[derive(Debug)]
struct LineProtocol {
    /// The prefixes that the server's first line can start with.
    greetings: &'static [&'static str],
    /// The line that the client sends to end a session, once the server's greeting or reply is
    /// complete.
    goodbye: &'static str,
    /// The keyword of the command that ends a session, such as `QUIT`. If the check's script has
    /// already sent this command, it is not sent again.
    verb: &'static [u8],
}

/// The SSH version exchange (RFC 4253, 4.2). If the client's software name starts with `Probe-`,
/// OpenSSH ends the connection without logging an error.
const SSH: LineProtocol =
    LineProtocol { greetings: &["SSH-"], goodbye: "SSH-2.0-Probe-tcpmon\r\n", verb: b"SSH-" };

const LINE_PROTOCOLS: [LineProtocol; 4] = [
    // SMTP (RFC 5321, 3.1) and FTP (RFC 959, 5.4).
    LineProtocol { greetings: &["220", "554"], goodbye: "QUIT\r\n", verb: b"QUIT" },
    // POP3.
    LineProtocol { greetings: &["+OK"], goodbye: "QUIT\r\n", verb: b"QUIT" },
    // IMAP.
    LineProtocol { greetings: &["* OK", "* PREAUTH"], goodbye: "z LOGOUT\r\n", verb: b"LOGOUT" },
    SSH,
];

/// Tracks a connection's protocol in order to close it gracefully.
#[derive(Debug, Default)]
pub struct GracefulClose {
    protocol: Protocol,
    /// The first bytes of the server's reply to the latest request, or of its greeting if no
    /// request has been sent.
    received: Vec<u8>,
    has_sent: bool,
    /// Whether the server sent a greeting that must be answered before closing.
    pub is_greeted: bool,
}

#[derive(Debug, Default)]
enum Protocol {
    /// Too little data has arrived to identify the protocol.
    #[default]
    Undecided,
    /// The server sent an unrecognized banner, which may still be followed by an SSH version line.
    Banner,
    Lines(&'static LineProtocol),
    MySql(MySql),
    Postgres,
    /// The server will close the connection after its response. We wait for that, because closing
    /// first might abort the request.
    AwaitingClose,
    /// No protocol-specific shutdown is needed: the session has already ended, or closing the
    /// connection is enough to end it.
    Other,
}

impl GracefulClose {
    /// Records bytes received from the server.
    pub fn record_received(&mut self, bytes: &[u8]) {
        match &mut self.protocol {
            Protocol::AwaitingClose | Protocol::Other => {}
            Protocol::MySql(server) => server.record_received(bytes),
            Protocol::Lines(_) | Protocol::Postgres => {
                append(&mut self.received, bytes, REPLY_BYTES_MAX)
            }
            Protocol::Banner => self.find_ssh_version(bytes),
            Protocol::Undecided => self.identify(bytes),
        }
    }

    /// Identifies the protocol from the server's first bytes, once there are enough of them.
    fn identify(&mut self, bytes: &[u8]) {
        self.received.extend_from_slice(bytes);
        self.protocol = match protocol_of(&self.received) {
            // If the client has already sent data, the server treats that data as the reply to its
            // greeting. Skip the protocol-specific shutdown, which would send a second reply.
            Protocol::MySql(_) | Protocol::Banner if self.has_sent => Protocol::Other,
            Protocol::Lines(lines) if self.has_sent && lines.verb == SSH.verb => Protocol::Other,
            protocol => protocol,
        };
        self.is_greeted = matches!(self.protocol, Protocol::Lines(_) | Protocol::MySql(_));
        if matches!(self.protocol, Protocol::Banner) {
            self.find_ssh_version(&[]);
        }
        self.received.truncate(REPLY_BYTES_MAX);
    }

    /// Skips the lines that an SSH server may send before its version.
    fn find_ssh_version(&mut self, bytes: &[u8]) {
        self.received.extend_from_slice(bytes);
        let mut windows = self.received.windows(SSH_VERSION_LINE.len());
        let Some(line_end) = windows.position(|window| window == SSH_VERSION_LINE) else {
            // Keep enough bytes for a match that spans two reads.
            self.received.drain(..self.received.len().saturating_sub(SSH_VERSION_LINE.len()));
            return;
        };
        self.received.drain(..=line_end);
        self.received.truncate(REPLY_BYTES_MAX);
        self.protocol = Protocol::Lines(&SSH);
        self.is_greeted = true;
    }

    /// Records bytes sent to the server, which may identify the protocol or show that the session
    /// has already been ended.
    pub fn record_sent(&mut self, bytes: &[u8]) {
        self.has_sent = true;
        match &mut self.protocol {
            Protocol::Lines(line_protocol)
                if !contains_ignoring_case(bytes, line_protocol.verb) =>
            {
                self.received.clear();
            }
            Protocol::MySql(server) => server.record_sent(),
            _ if contains_ignoring_case(bytes, CONNECTION_CLOSE) => {
                self.protocol = Protocol::AwaitingClose;
            }
            _ if opens_postgres_session(bytes) => {
                self.protocol = Protocol::Postgres;
                self.received.clear();
            }
            Protocol::Undecided => {}
            _ => self.protocol = Protocol::Other,
        }
    }

    /// Gives up on a graceful close, for example because the TLS handshake failed.
    pub fn abandon(&mut self) {
        self.protocol = Protocol::Other;
    }

    /// Returns whether neither side has sent anything.
    pub fn has_no_traffic(&self) -> bool {
        !self.has_sent && self.received.is_empty() && matches!(self.protocol, Protocol::Undecided)
    }

    /// Returns whether a graceful close may still need to send data, such as a quit command.
    pub fn may_send(&self) -> bool {
        !matches!(self.protocol, Protocol::Banner | Protocol::AwaitingClose | Protocol::Other)
    }

    /// Returns whether the graceful close replaces the final `send` steps of the check's script.
    /// This is the case for MySQL, where the closing messages depend on the server's replies.
    pub fn overrides_script_goodbye(&self) -> bool {
        matches!(self.protocol, Protocol::MySql(_))
    }

    /// Returns whether a mail server's latest reply lists STARTTLS among its capabilities.
    pub fn offers_starttls(&self) -> bool {
        let words = self.received.split(u8::is_ascii_whitespace);
        words.map(|word| word.trim_prefix(b"250-")).any(|word| {
            word.eq_ignore_ascii_case(b"STARTTLS") || word.eq_ignore_ascii_case(b"STLS")
        })
    }

    /// Returns why `request` should not be sent, or `None` if it is safe to send. A request is
    /// unsafe if the server would count it as a connection error against this host. For example, a
    /// MySQL server without TLS support counts a request for TLS as an error.
    pub fn reason_not_to_send(&self, request: &[u8]) -> Option<&'static str> {
        match &self.protocol {
            Protocol::MySql(server) if request == mysql_starttls() && !server.offers_tls() => {
                Some("the server does not offer TLS")
            }
            _ => None,
        }
    }

    /// Advances the graceful close, and returns what the caller has to do next.
    pub fn next_step(&mut self) -> CloseStep {
        let goodbye = match &self.protocol {
            Protocol::MySql(server) => match server.answer() {
                MySqlAnswer::Wait => return CloseStep::Receive,
                MySqlAnswer::Continue(packet) => return CloseStep::Send(packet),
                // Command 1 is `COM_QUIT`. Each command restarts the sequence numbers at 0.
                MySqlAnswer::Quit => Some(mysql_packet(0, &[1])),
                MySqlAnswer::Close => None,
            },
            Protocol::Lines(_) if !is_complete_reply(&self.received) => return CloseStep::Receive,
            Protocol::Lines(line_protocol) => Some(line_protocol.goodbye.into()),
            // Don't send Terminate before authentication has succeeded. PostgreSQL would log that
            // as an error, whereas it logs nothing if the client just disconnects.
            Protocol::Postgres if !self.received.starts_with(POSTGRES_AUTHENTICATED) => None,
            Protocol::Postgres if !is_postgres_ready(&self.received) => return CloseStep::Receive,
            Protocol::Postgres => Some(POSTGRES_TERMINATE.to_vec()),
            Protocol::AwaitingClose => return CloseStep::Receive,
            Protocol::Undecided if !self.received.is_empty() => return CloseStep::Receive,
            Protocol::Undecided | Protocol::Banner | Protocol::Other => return CloseStep::Close,
        };
        self.protocol = Protocol::Other;
        goodbye.map_or(CloseStep::Close, CloseStep::Send)
    }
}

fn contains_ignoring_case(bytes: &[u8], text: &[u8]) -> bool {
    bytes.windows(text.len()).any(|window| window.eq_ignore_ascii_case(text))
}

/// Appends as many of `bytes` as fit into a buffer of `len_max` bytes.
fn append(buffer: &mut Vec<u8>, bytes: &[u8], len_max: usize) {
    buffer.extend(bytes.iter().take(len_max.saturating_sub(buffer.len())));
}

/// Identifies a protocol from the first bytes that the server sent.
fn protocol_of(received: &[u8]) -> Protocol {
    let mut may_become_greeting = false;
    for line_protocol in &LINE_PROTOCOLS {
        for greeting in line_protocol.greetings {
            if received.starts_with(greeting.as_bytes()) {
                return Protocol::Lines(line_protocol);
            }
            may_become_greeting |= greeting.as_bytes().starts_with(received);
        }
    }
    match received {
        // A MySQL greeting starts with the packet's length and sequence number, followed by
        // protocol version 10.
        [_, _, 0, 0, 10, ..] => {
            let mut server = MySql::default();
            server.record_received(received);
            Protocol::MySql(server)
        }
        // Five bytes are enough to rule out a MySQL greeting. If they can't be the start of another
        // known greeting either, treat them as an unrecognised banner.
        [_, _, _, _, _, ..] if !may_become_greeting => Protocol::Banner,
        _ => Protocol::Undecided,
    }
}

/// Returns whether `reply` is complete. In SMTP and FTP, a hyphen after the code (`220-`) starts a
/// multiline reply, which ends at a line whose code has no hyphen.
fn is_complete_reply(reply: &[u8]) -> bool {
    if reply.len() >= REPLY_BYTES_MAX {
        return true;
    }
    let Some(lines) = reply.strip_suffix(b"\n") else {
        return false;
    };
    let last_line = lines.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    let after_code = after_reply_code(last_line).or_else(|| after_reply_code(reply));
    after_code.is_none_or(|rest| !rest.starts_with(b"-"))
}

/// Returns the rest of a line that starts with three digits.
fn after_reply_code(line: &[u8]) -> Option<&[u8]> {
    let (code, rest) = line.split_at_checked(3)?;
    code.iter().all(u8::is_ascii_digit).then_some(rest)
}

/// Returns whether a request is one of the messages with which a PostgreSQL client opens a
/// connection.
fn opens_postgres_session(request: &[u8]) -> bool {
    let Some((len, body)) = request.split_first_chunk() else {
        return false;
    };
    let is_startup =
        u32::from_be_bytes(*len) as usize == request.len() && body.starts_with(POSTGRES_VERSION);
    is_startup || request == POSTGRES_SSL_REQUEST || request == POSTGRES_GSS_REQUEST
}

/// Returns whether a reply ends with ReadyForQuery, whose last byte is the transaction status.
fn is_postgres_ready(reply: &[u8]) -> bool {
    reply.split_last().is_some_and(|(_, rest)| rest.ends_with(POSTGRES_READY))
}

/// The state of a MySQL login without a password (MySQL client/server protocol, "Connection
/// Phase"). The two sides take turns, one packet at a time.
#[derive(Debug, Default)]
struct MySql {
    greeting: Vec<u8>,
    /// The first five bytes of the server's latest packet: its 4-byte header, and the payload's
    /// first byte, which gives the packet's type. Holds fewer until all five have arrived.
    packet_start: Vec<u8>,
    packets_sent: u32,
}

/// What the client should do in response to the MySQL server's latest packet.
enum MySqlAnswer {
    /// The server's next packet has not arrived yet.
    Wait,
    /// Send this packet, and wait for the server's next one.
    Continue(Vec<u8>),
    /// The login succeeded, so send `COM_QUIT` to end the session.
    Quit,
    Close,
}

impl MySql {
    fn record_received(&mut self, bytes: &[u8]) {
        if self.packets_sent == 0 {
            append(&mut self.greeting, bytes, MYSQL_GREETING_BYTES_MAX);
        }
        append(&mut self.packet_start, bytes, 5);
    }

    fn record_sent(&mut self) {
        self.packets_sent += 1;
        self.packet_start.clear();
    }

    /// Returns whether the MySQL server's greeting advertises TLS. The capability flags follow the
    /// version string, a 4-byte connection ID and 9 bytes of authentication challenge.
    fn offers_tls(&self) -> bool {
        let Some(version_len) = self.greeting.iter().skip(5).position(|byte| *byte == 0) else {
            return false;
        };
        let capabilities_at = 5 + version_len + 1 + 4 + 9;
        self.greeting.get(capabilities_at + 1).is_some_and(|high| high & 0x08 != 0)
    }

    /// Decides how to respond to the server's latest packet in order to finish the login.
    fn answer(&self) -> MySqlAnswer {
        let [_, _, _, sequence_id, kind] = self.packet_start[..] else {
            return MySqlAnswer::Wait;
        };
        let sequence_id = sequence_id.wrapping_add(1);
        match kind {
            _ if self.packets_sent >= ANSWERS_MAX => MySqlAnswer::Close,
            // Answer the server's greeting (protocol version 10) by logging in with an empty user
            // name. fail2ban ignores failed logins without a user name, so this doesn't get the
            // agent banned.
            10 => MySqlAnswer::Continue(mysql_packet(sequence_id, &mysql_login("", false))),
            // The server asks for another authentication method or for more data. Reply with an
            // empty packet.
            0xfe | 1 => MySqlAnswer::Continue(mysql_packet(sequence_id, &[])),
            // An OK packet means that the login succeeded.
            0 => MySqlAnswer::Quit,
            _ => MySqlAnswer::Close,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::script::escape;
    use crate::sys::clock::simulated::SeededRng;

    /// Who speaks: `<` the server, `>` a script.
    type Said<'t> = (char, &'t [u8]);

    /// What is said after that. The server gives the `answers` in turn.
    fn closing_messages(said: &[Said<'_>], answers: &[&[u8]]) -> Vec<String> {
        let (mut leave, mut answers) = (GracefulClose::default(), answers.iter());
        for (who, bytes) in said {
            match who {
                '<' => leave.record_received(bytes),
                _ => leave.record_sent(bytes),
            }
        }
        let mut words = Vec::new();
        loop {
            match leave.next_step() {
                CloseStep::Send(bytes) => {
                    leave.record_sent(&bytes);
                    words.push(escape(&bytes));
                }
                CloseStep::Receive => match answers.next() {
                    Some(answer) => leave.record_received(answer),
                    None => {
                        words.push("<listens>".to_string());
                        return words;
                    }
                },
                CloseStep::Close => return words,
            }
        }
    }

    /// A conversation as text: `<` before the server's words, `>` before a script's, `|` between them.
    fn after(talk: &str) -> Vec<String> {
        let parts = talk.split('|').filter(|part| !part.is_empty());
        let said = parts.map(|part| (char::from(part.as_bytes()[0]), &part.as_bytes()[1..]));
        let said: Vec<Said<'_>> = said.collect();
        closing_messages(&said, &[])
    }

    #[test]
    fn servers_that_greet_in_lines_get_the_last_words_of_their_clients() {
        for (talk, expected) in [
            // A server that waits for its client needs no more than a close.
            ("", ""),
            (">GET / HTTP/1.1\r\n\r\n", ""),
            (">GET / HTTP/1.1\r\n\r\n|<HTTP/1.1 200 OK\r\n", ""),
            ("<HTTP/1.1 408 Request Timeout\r\n", ""),
            // It ends by itself.
            (">GET / HTTP/1.1\r\nConnection: close\r\n\r\n|<HTTP/1.1 200 OK\r\n", "<listens>"),
            ("<220 mx ESMTP\r\n", "QUIT\r\n"),
            ("<22|<0 mx ESMTP\r\n", "QUIT\r\n"),
            ("<22", "<listens>"),
            ("<* PRE|<AUTH IMAP4rev1\r\n", "z LOGOUT\r\n"),
            ("<220-mx\r\n220 mx\r\n", "QUIT\r\n"),
            ("<220-mx\r\n", "<listens>"),
            ("<220 m", "<listens>"),
            ("<+OK POP3\r\n", "QUIT\r\n"),
            ("<* OK IMAP4rev1\r\n", "z LOGOUT\r\n"),
            ("<SSH-2.0-OpenSSH_10.0\r\n", "SSH-2.0-Probe-tcpmon\r\n"),
            ("<Keep out\r\nSSH-2.0-x\r\n", "SSH-2.0-Probe-tcpmon\r\n"),
            ("<Keep out\r\nSS|<H-2.0-x\r\n", "SSH-2.0-Probe-tcpmon\r\n"),
            ("<Keep out of SSH-2.0-x\r\n", ""),
            ("<220-Welcome\r\n5 users\r\n", "<listens>"),
            ("<220-Welcome\r\n5 users\r\n220\r\n", "QUIT\r\n"),
            // A script has said something, or everything.
            ("<220 mx\r\n|>EHLO x\r\n|<250 mx\r\n", "QUIT\r\n"),
            ("<220 mx\r\n|>EHLO x\r\n", "<listens>"),
            ("<220 mx\r\n|>quit\r\n|<221 bye\r\n", ""),
            ("<* OK x\r\n|>a1 logout\r\n", ""),
            ("<SSH-2.0-x\r\n|>SSH-2.0-mine\r\n", ""),
            (">SSH-2.0-mine\r\n|<SSH-2.0-x\r\n", ""),
            (">EHLO x\r\n|<220 mx\r\n250 mx\r\n", "QUIT\r\n"),
        ] {
            assert_eq!(after(talk).concat(), expected, "{talk:?}");
        }
    }

    #[test]
    fn nothing_more_is_said_to_a_server_that_closes_by_itself() {
        for (said, may_speak) in
            [("EHLO x\r\n", true), ("GET / HTTP/1.1\r\nConnection: close\r\n\r\n", false)]
        {
            let mut leave = GracefulClose::default();
            leave.record_sent(said.as_bytes());
            assert_eq!(leave.may_send(), may_speak, "{said:?}");
        }
    }

    #[test]
    fn a_postgres_session_is_terminated_only_after_a_successful_login() {
        let startup = b"\0\0\0\x10\0\x03\0\0user\0a\0\0";
        let ready = [POSTGRES_AUTHENTICATED, b"Z\0\0\0\x05I"].concat();
        for (request, reply, expected) in [
            // The connection must not be held open: it occupies a process on the server.
            (POSTGRES_GSS_REQUEST, &b"N"[..], ""),
            (POSTGRES_SSL_REQUEST, b"S", ""),
            (startup, b"R\0\0\0\x0c\0\0\0\x05salt", ""),
            (startup, POSTGRES_AUTHENTICATED, "<listens>"),
            (startup, &ready, "X\\x00\\x00\\x00\\x04"),
        ] {
            assert_eq!(closing_messages(&[('>', request), ('<', reply)], &[]).concat(), expected);
        }
    }

    const GREETING: &[u8] = b"\x0b\0\0\0\x0a5.5.5-10.\0";

    #[test]
    fn a_mysql_server_gets_a_whole_handshake() {
        let login = escape(&mysql_packet(1, &mysql_login("", false)));
        let (refused, switch) = (&b"\x03\0\0\x02\xff\x15\x04"[..], &b"\x02\0\0\x02\xfex"[..]);
        let (accepted, later) = (&b"\x03\0\0\x02\0\0\0"[..], &b"\x03\0\0\x04\0\0\0"[..]);
        let (proof, quit) = ("\\x00\\x00\\x00\\x03", "\\x01\\x00\\x00\\x00\\x01");
        for (answers, expected) in [
            (&[refused][..], &[][..]),
            (&[accepted], &[quit]),
            (&[switch, later], &[proof, quit]),
            (&[switch], &[proof, "<listens>"]),
            (&[], &["<listens>"]),
        ] {
            let expected = [&[login.as_str()], expected].concat();
            assert_eq!(closing_messages(&[('<', GREETING)], answers), expected);
        }
        // A script has logged in, and the server is content.
        let said = [('<', GREETING), ('>', &b"\x01\0\0\x01x"[..]), ('<', accepted)];
        assert_eq!(closing_messages(&said, &[]), [quit]);
    }

    #[test]
    fn a_mysql_server_without_tls_is_not_asked_for_it() {
        for (abilities, expected) in [(0x08, None), (0xf7, Some("the server does not offer TLS"))] {
            let payload = [&b"\x0a5.5.5-10.11\0numb12345678\0\xfe"[..], &[abilities, 33]].concat();
            let mut leave = GracefulClose::default();
            leave.record_received(&mysql_packet(0, &payload));
            assert_eq!(leave.reason_not_to_send(&mysql_starttls()), expected);
            assert_eq!(leave.reason_not_to_send(b"QUIT\r\n"), None);
        }
    }

    #[test]
    fn a_server_that_never_ends_the_login_is_left() {
        let more: &[u8] = b"\x01\0\0\x02\xfe";
        assert_eq!(closing_messages(&[('<', GREETING)], &[more; 9]).len(), ANSWERS_MAX as usize);
    }

    #[test]
    fn it_does_not_matter_how_bytes_are_split() {
        let mut dice = SeededRng::new(7);
        for _ in 0..2000 {
            let mut bytes = match dice.below(3) {
                0 => GREETING.to_vec(),
                1 => b"220-mx one\r\n220 two\r\n".to_vec(),
                _ => b"SSH-2.0-x\r\n".to_vec(),
            };
            let at = dice.below(bytes.len() as u64) as usize;
            bytes[at] = dice.next_u64() as u8;
            bytes.extend((0..dice.below(20)).map(|_| dice.next_u64() as u8));
            let whole = closing_messages(&[('<', &bytes)], &[]);
            let pieces: Vec<Said<'_>> = bytes.chunks(1).map(|byte| ('<', byte)).collect();
            assert_eq!(closing_messages(&pieces, &[]), whole, "{bytes:?}");
        }
    }
}
