//! Presets, which are built-in scripts for well-known services.
//!
//! Each preset performs the smallest exchange that proves the service is responding, then ends the
//! session cleanly. It reads each reply completely before sending more, because any unread
//! remainder would be mistaken for the next reply.
//!
//! The manager expands presets into plain steps. The presets `http` and `https` select the HTTP check
//! instead.

use super::{Expect, Script, StartTls, Step};
use crate::model::http::{HttpOptions, StatusPattern};

/// The names of all presets (built-in scripts).
pub const NAMES: [&str; 10] =
    ["http", "https", "smtp", "ssh", "imap", "pop3", "ftp", "redis", "mysql", "postgres"];

/// The presets for mail servers, which announce whether they support STARTTLS.
pub const MAIL_NAMES: [&str; 3] = ["smtp", "imap", "pop3"];

pub const SMTP_STARTTLS: &[u8] = b"STARTTLS\r\n";
/// The first digits of negative replies in SMTP and FTP.
const NEGATIVE_REPLIES: &[&str] = &["4", "5"];

/// PostgreSQL's SSLRequest and GSSENCRequest (protocol 3.0, "Message Formats").
pub const POSTGRES_SSL_REQUEST: &[u8] = b"\0\0\0\x08\x04\xd2\x16\x2f";
pub const POSTGRES_GSS_REQUEST: &[u8] = b"\0\0\0\x08\x04\xd2\x16\x30";
/// Protocol version 3.0, as encoded after the length field of a StartupMessage.
pub const POSTGRES_VERSION: &[u8] = b"\0\x03\0\0";
/// The header of PostgreSQL's ReadyForQuery message.
pub const POSTGRES_READY: &[u8] = b"Z\0\0\0\x05";

/// What follows the user name in the login of the `postgres` and `mysql` presets.
const POSTGRES_LOGIN_END: &str = "\0database\0postgres\0application_name\0tcpmon\0\0";
const MYSQL_LOGIN_END: &[u8] = b"\0\0mysql_native_password\0\x14\x0cprogram_name\x06tcpmon";

/// The name of a built-in script, with its options.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preset {
    pub comment: Option<String>,
    /// One of [`NAMES`].
    pub name: &'static str,
    /// HTTP: the path to request; `None` for `/`.
    pub path: Option<String>,
    /// The expected HTTP status codes. If empty, any 2xx or 3xx status is accepted.
    pub status: Vec<StatusPattern>,
    /// HTTP: text that the response body must contain.
    pub body: Option<String>,
    /// The account to log in as. A password can be given only for HTTP.
    pub user: Option<String>,
    pub http: HttpOptions,
}

impl Default for Preset {
    fn default() -> Preset {
        Preset::new("http")
    }
}

impl Preset {
    pub fn new(name: &'static str) -> Preset {
        Preset {
            comment: None,
            name,
            path: None,
            status: Vec::new(),
            body: None,
            user: None,
            http: HttpOptions::default(),
        }
    }

    pub fn is_http(&self) -> bool {
        self.name.starts_with("http")
    }

    /// Returns the HTTP method, whose default depends on whether there is a request body.
    pub fn method(&self) -> &str {
        let default = if self.http.request_body.is_some() { "POST" } else { "GET" };
        self.http.method.as_deref().unwrap_or(default)
    }

    pub fn accepted_statuses(&self) -> &[StatusPattern] {
        if self.status.is_empty() { &StatusPattern::DEFAULT } else { &self.status }
    }

    /// Returns the preset's steps, of which an HTTP check has none.
    pub fn steps(&self) -> Vec<Step> {
        let dialogue = self.dialogue(false);
        [dialogue.greeting, dialogue.session].concat()
    }

    /// Returns the steps with an upgrade to TLS, or `None` if the protocol has no such upgrade.
    pub fn starttls(&self, tls: StartTls) -> Option<Vec<Step>> {
        let dialogue = self.dialogue(true);
        let upgrade = dialogue.upgrade?;
        Some([dialogue.greeting, upgrade, vec![Step::Tls(tls)], dialogue.session].concat())
    }

    fn dialogue(&self, is_upgraded: bool) -> Dialogue {
        match self.name {
            "smtp" => smtp(),
            "ssh" => ssh(),
            "imap" => imap(),
            "pop3" => pop3(),
            "ftp" => ftp(),
            "redis" => redis(),
            "mysql" => mysql(self.user.as_deref().unwrap_or_default(), is_upgraded),
            "postgres" => postgres(self.user.as_deref(), is_upgraded),
            // An HTTP check is no script.
            _ => Dialogue::default(),
        }
    }
}

/// The steps of a mail preset that starts TLS only if the server offers it.
pub struct OptionalUpgrade {
    /// Reads the greeting, and asks for the server's capabilities.
    pub inquiry: Script,
    /// Follows if they include STARTTLS. It ends with the handshake, so that a server with
    /// unsupported ciphers still passes.
    pub upgrade: Script,
    /// Follows otherwise.
    pub plain: Script,
}

impl OptionalUpgrade {
    /// Returns `None` unless `script` has the plain steps of a mail preset.
    pub fn of(script: &Script, tls: StartTls) -> Option<OptionalUpgrade> {
        let preset =
            MAIL_NAMES.map(Preset::new).into_iter().find(|it| it.steps() == script.steps)?;
        let Dialogue { greeting, inquiry, upgrade, session } = preset.dialogue(false);
        let after_inquiry = |steps: &[Step]| steps.trim_prefix(&inquiry[..]).to_vec();
        Some(OptionalUpgrade {
            upgrade: Script { steps: [after_inquiry(&upgrade?), vec![Step::Tls(tls)]].concat() },
            plain: Script { steps: after_inquiry(&session) },
            inquiry: Script { steps: [greeting, inquiry].concat() },
        })
    }
}

/// Returns whether `bytes` is what a preset sends, and so has no secret. Agents get
/// presets as plain steps, and can't otherwise tell them from hand-written ones.
pub fn is_preset_data(bytes: &[u8]) -> bool {
    if bytes.ends_with(POSTGRES_LOGIN_END.as_bytes()) || bytes.ends_with(MYSQL_LOGIN_END) {
        return true;
    }
    let step = send(bytes);
    NAMES.into_iter().map(Preset::new).any(|preset| {
        let Dialogue { greeting, inquiry, upgrade, session } = preset.dialogue(false);
        [greeting, inquiry, upgrade.unwrap_or_default(), session].concat().contains(&step)
    })
}

/// The steps of a preset, split at the point where TLS can start.
#[derive(Default)]
struct Dialogue {
    /// The steps that read the server's greeting.
    greeting: Vec<Step>,
    /// The steps that ask a mail server for its capabilities, even if it doesn't know the command.
    inquiry: Vec<Step>,
    /// The steps that ask the server to start TLS, or `None` if the protocol has no such upgrade.
    upgrade: Option<Vec<Step>>,
    session: Vec<Step>,
}

fn smtp() -> Dialogue {
    let hello = [vec![send(b"EHLO tcpmon.invalid\r\n")], smtp_reply("250")].concat();
    Dialogue {
        greeting: smtp_reply("220"),
        inquiry: hello.clone(),
        upgrade: Some([hello.clone(), vec![send(SMTP_STARTTLS)], smtp_reply("220")].concat()),
        session: [hello, vec![send(b"QUIT\r\n"), contains(&["221"], &[])]].concat(),
    }
}

/// Reads a whole SMTP reply (RFC 5321, 4.2). Every line starts with the reply code. On the last
/// line, the code is followed by a space or the end of the line.
fn smtp_reply(code: &str) -> Vec<Step> {
    let last_line = [format!("{code} "), format!("{code}\r")];
    vec![line_starts_with(&last_line, NEGATIVE_REPLIES), rest_of_line()]
}

fn ftp() -> Dialogue {
    Dialogue {
        greeting: ftp_reply("220"),
        inquiry: Vec::new(),
        upgrade: Some([vec![send(b"AUTH TLS\r\n")], ftp_reply("234")].concat()),
        session: vec![send(b"QUIT\r\n"), contains(&["221"], &[])],
    }
}

/// Reads a whole FTP reply (RFC 959, 4.2), which may follow a preliminary reply such as 120.
///
/// Until the expected `code` arrives, a line that starts with 4 or 5 is an error reply and fails
/// the probe. Later lines that start with 4 or 5 are allowed, because the middle lines of a
/// multi-line reply can contain any text.
fn ftp_reply(code: &str) -> Vec<Step> {
    let last_line = Expect {
        start: patterns(&[" ", "\r"]),
        anywhere: patterns(&[format!("\n{code} "), format!("\n{code}\r")]),
        reject: Vec::new(),
    };
    vec![line_starts_with(&[code], NEGATIVE_REPLIES), Step::Expect(last_line), rest_of_line()]
}

/// Reads the server's version line, which may come after other lines (RFC 4253, 4.2). Version 1.99
/// means that the server supports both SSH 1 and SSH 2 (section 5.1).
fn ssh() -> Dialogue {
    let version = line_starts_with(&["SSH-2.0-", "SSH-1.99-"], &["SSH-1.3-", "SSH-1.5-"]);
    Dialogue { greeting: vec![version], ..Dialogue::default() }
}

/// Reads the greeting and logs out. IMAP's keywords are case-insensitive (RFC 9051, 9), but script
/// patterns are not, so the common spellings are listed.
fn imap() -> Dialogue {
    let greetings = ["* OK", "* Ok", "* ok", "* PREAUTH", "* Preauth", "* preauth"];
    Dialogue {
        greeting: vec![starts_with(&greetings), rest_of_line()],
        inquiry: vec![send(b"c CAPABILITY\r\n"), line_starts_with(&["c "], &[]), rest_of_line()],
        upgrade: Some(vec![
            send(b"a STARTTLS\r\n"),
            contains(&["a OK", "a Ok", "a ok"], &["a NO", "a BAD"]),
            rest_of_line(),
        ]),
        session: vec![
            send(b"b LOGOUT\r\n"),
            contains(&["b OK", "b Ok", "b ok"], &["b NO", "b BAD"]),
        ],
    }
}

fn pop3() -> Dialogue {
    let end_of_list =
        Expect { start: patterns(&["-ERR"]), anywhere: patterns(&["\n."]), reject: Vec::new() };
    Dialogue {
        greeting: vec![starts_with(&["+OK"]), rest_of_line()],
        inquiry: vec![send(b"CAPA\r\n"), Step::Expect(end_of_list), rest_of_line()],
        upgrade: Some(vec![send(b"STLS\r\n"), starts_with(&["+OK"]), rest_of_line()]),
        session: vec![send(b"QUIT\r\n"), starts_with(&["+OK"])],
    }
}

/// Sends `PING`. A server that requires a password or is in protected mode also counts as up.
fn redis() -> Dialogue {
    let replies = ["+PONG", "-NOAUTH", "-NOPERM", "-DENIED"];
    Dialogue { session: vec![send(b"PING\r\n"), starts_with(&replies)], ..Dialogue::default() }
}

/// Builds a script that reads the MySQL server's greeting (protocol version 10) and logs in. The
/// login is needed because the server counts connections that close without logging in, and
/// eventually blocks the client's host (`max_connect_errors`).
fn mysql(user: &str, is_upgraded: bool) -> Dialogue {
    // MySQL numbers the packets of a handshake, starting with 0 for the greeting. The login is
    // therefore packet 1, or packet 2 if a request for TLS precedes it.
    let login_seq = if is_upgraded { 2 } else { 1 };
    let reply_seq = login_seq + 1;
    let reply = Expect {
        // Accept any of these replies: success, a switch to another authentication method, or an
        // error such as "Access denied".
        anywhere: patterns(&[[reply_seq, 0xff], [reply_seq, 0xfe], [reply_seq, 0]]),
        // Fail on these errors, which the server reports only in reply to the login. Each pattern
        // includes the packet length, because reject patterns are anchored at the start of the
        // reply. The lengths assume English error messages.
        reject: patterns(&[
            // 1040: Too many connections
            [29, 0, 0, reply_seq, 0xff, 0x10, 0x04],
            // MySQL error 1053: "Server shutdown in progress".
            [36, 0, 0, reply_seq, 0xff, 0x1d, 0x04],
        ]),
        start: Vec::new(),
    };
    Dialogue {
        greeting: vec![contains(&["\x00\x0a"], &[])],
        inquiry: Vec::new(),
        upgrade: Some(vec![send(&mysql_starttls())]),
        session: vec![
            send(&mysql_packet(login_seq, &mysql_login(user, is_upgraded))),
            Step::Expect(reply),
            // Send an empty password. Stored configurations have this step, but agents instead answer
            // according to the authentication method that the server requests.
            send(&mysql_packet(login_seq + 2, &[])),
        ],
    }
}

fn postgres(user: Option<&str>, is_upgraded: bool) -> Dialogue {
    let session = match user {
        Some(user) => postgres_login(user),
        None if is_upgraded => Vec::new(),
        None => postgres_encryption_query(),
    };
    let upgrade = vec![send(POSTGRES_SSL_REQUEST), starts_with(&["S"])];
    Dialogue { upgrade: Some(upgrade), session, ..Dialogue::default() }
}

/// Returns the steps that ask a PostgreSQL server whether it supports GSSAPI encryption. This
/// request needs no account, and the server doesn't log it. (Asking for TLS and then not starting
/// it would be logged as an error.)
fn postgres_encryption_query() -> Vec<Step> {
    let reply = Expect {
        start: patterns(&["G", "N"]),
        // Also accept the SQLSTATE codes for "feature not supported" and "protocol violation",
        // which servers before version 12 and older connection poolers send in reply to a
        // GSSENCRequest.
        anywhere: patterns(&["C0A000\0", "C08P01\0"]),
        reject: patterns(&["Ecould not fork"]),
    };
    vec![send(POSTGRES_GSS_REQUEST), Step::Expect(reply)]
}

/// Starts a login, as `pg_isready` does. It takes a login attempt for the server to report that it
/// is starting, shutting down or recovering (SQLSTATE 57P03), or out of connections (53300).
fn postgres_login(user: &str) -> Vec<Step> {
    let parameters = format!("user\0{user}{POSTGRES_LOGIN_END}");
    let len = (4 + POSTGRES_VERSION.len() + parameters.len()) as u32;
    let startup = [&len.to_be_bytes(), POSTGRES_VERSION, parameters.as_bytes()].concat();

    // Don't treat AuthenticationOk as success, because PostgreSQL can still reject the user
    // afterwards if only reserved connection slots are free.
    let reply = Expect {
        // A request for a plaintext password, an MD5 hash, or GSSAPI or SSPI authentication shows
        // that the server is accepting logins.
        start: patterns(&[
            "R\0\0\0\x08\0\0\0\x03",
            "R\0\0\0\x0c\0\0\0\x05",
            "R\0\0\0\x08\0\0\0\x07",
            "R\0\0\0\x08\0\0\0\x09",
        ]),
        anywhere: patterns(&[
            POSTGRES_READY,
            // Accept a request for SASL (authentication code 10). Match only the code, because the
            // message length that precedes it varies with the mechanisms offered.
            b"\0\0\0\x0a",
            // Accept the SQLSTATE codes for a refused login and for a missing or inaccessible
            // database, because they show that the server is working.
            b"\0C28000\0",
            b"\0C28P01\0",
            b"\0C3D000\0",
            b"\0C42501\0",
        ]),
        reject: patterns(&["Ecould not fork"]),
    };
    vec![send(&startup), Step::Expect(reply)]
}

fn send(bytes: &[u8]) -> Step {
    Step::Send(bytes.to_vec())
}

/// Expects a reply that starts with one of `texts`.
fn starts_with(texts: &[impl AsRef<[u8]>]) -> Step {
    Step::Expect(Expect { start: patterns(texts), ..Expect::default() })
}

/// Returns a step that waits for one of `texts` anywhere in the response. The step fails if it
/// first receives a line starting with one of `reject`.
fn contains(texts: &[&str], reject: &[&str]) -> Step {
    Step::Expect(Expect { anywhere: patterns(texts), reject: patterns(reject), start: Vec::new() })
}

/// Returns a step that waits for a line starting with one of `texts`. The step fails if it first
/// receives a line starting with one of `reject`.
fn line_starts_with(texts: &[impl AsRef<[u8]>], reject: &[&str]) -> Step {
    let start = patterns(texts);
    let anywhere = start.iter().map(|text| [b"\n", &text[..]].concat()).collect();
    Step::Expect(Expect { start, anywhere, reject: patterns(reject) })
}

fn rest_of_line() -> Step {
    contains(&["\n"], &[])
}

fn patterns(texts: &[impl AsRef<[u8]>]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_ref().to_vec()).collect()
}

/// Returns the fixed part of HandshakeResponse41 (MySQL client/server protocol, "Connection Phase
/// Packets").
fn mysql_client_header(with_tls: bool) -> Vec<u8> {
    // The flags LONG_PASSWORD, PROTOCOL_41, SECURE_CONNECTION, PLUGIN_AUTH and CONNECT_ATTRS.
    // Without PLUGIN_AUTH, MySQL counts each login as a connection error for the client's host.
    const CAPABILITIES: u32 = 0x18_8201;
    const CAPABILITY_SSL: u32 = 0x800;
    const PACKET_LEN_MAX: u32 = 1 << 24;
    const CHARSET_UTF8: u8 = 33;
    const RESERVED: [u8; 23] = [0; 23];

    let capabilities = if with_tls { CAPABILITIES | CAPABILITY_SSL } else { CAPABILITIES };
    let mut header = capabilities.to_le_bytes().to_vec();
    header.extend(PACKET_LEN_MAX.to_le_bytes());
    header.push(CHARSET_UTF8);
    header.extend(RESERVED);
    header
}

/// Returns the packet that asks a MySQL server to start TLS.
pub fn mysql_starttls() -> Vec<u8> {
    mysql_packet(1, &mysql_client_header(true))
}

/// Returns the payload of a login packet that has no password and identifies this program as the
/// client. If the server wants another authentication plugin, it says so in its reply.
pub fn mysql_login(user: &str, with_tls: bool) -> Vec<u8> {
    [&mysql_client_header(with_tls)[..], user.as_bytes(), MYSQL_LOGIN_END].concat()
}

/// Frames a payload as the MySQL packet with this sequence number.
pub fn mysql_packet(number: u8, payload: &[u8]) -> Vec<u8> {
    let len = (payload.len() as u32).to_le_bytes();
    [&len[..3], &[number], payload].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_service_name_has_a_script() {
        for preset in NAMES.map(Preset::new) {
            assert_eq!(preset.steps().is_empty(), preset.is_http(), "{}", preset.name);
        }
    }

    #[test]
    fn nothing_is_sent_before_the_greeting_has_ended() {
        for preset in ["smtp", "imap", "pop3", "ftp"].map(Preset::new) {
            for steps in [preset.steps(), preset.starttls(StartTls::default()).unwrap()] {
                let first = steps.iter().position(|s| matches!(s, Step::Send(_) | Step::Tls(_)));
                let before = &steps[first.unwrap() - 1];
                assert_eq!(*before, rest_of_line(), "{}", preset.name);
            }
        }
    }

    #[test]
    fn a_mysql_login_names_user_and_plugin() {
        let preset = Preset { user: Some("probe".into()), ..Preset::new("mysql") };
        let Step::Send(login) = &preset.steps()[1] else { panic!("a login") };
        assert_eq!(login[..4], [(login.len() - 4) as u8, 0, 0, 1]);
        assert_eq!(login[4..8], [0x01, 0x82, 0x18, 0]);
        let named = b"\0probe\0\0mysql_native_password\0";
        assert!(login.windows(named.len()).any(|part| part == named));
    }
}
