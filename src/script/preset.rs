//! Scripts for well-known services, by name: the least that shows that the service itself answers,
//! with a proper goodbye. Nothing is sent before a greeting has ended, as its rest would be taken
//! for an answer.

use super::{Expect, StartTls, Step};
use crate::units::HostPort;

pub const NAMES: [&str; 10] =
    ["http", "https", "smtp", "ssh", "imap", "pop3", "ftp", "redis", "mysql", "postgres"];

/// A name that stands for a script, with what it is to ask for and to expect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preset {
    pub comment: Option<String>,
    /// One of [`NAMES`].
    pub name: &'static str,
    /// HTTP: the path asked for; `None` for `/`.
    pub path: Option<String>,
    /// HTTP: the status; `None` for any 2xx or 3xx.
    pub status: Option<u16>,
    /// HTTP: a text somewhere after the headers.
    pub body: Option<String>,
    /// MySQL: the account to log in with, without a password; `None` for nobody's.
    pub user: Option<String>,
}

impl Default for Preset {
    fn default() -> Preset {
        Preset::new("http")
    }
}

impl Preset {
    pub fn new(name: &'static str) -> Preset {
        Preset { comment: None, name, path: None, status: None, body: None, user: None }
    }

    pub fn is_http(&self) -> bool {
        self.name.starts_with("http")
    }

    pub fn steps(&self, address: &HostPort) -> Vec<Step> {
        let (greeting, _, rest) = self.parts(address, false);
        [greeting, rest].concat()
    }

    /// The same with an upgrade to TLS; `None` if the service has none.
    pub fn starttls(&self, address: &HostPort, tls: StartTls) -> Option<Vec<Step>> {
        let (greeting, upgrade, rest) = self.parts(address, true);
        Some([greeting, upgrade?, vec![Step::Tls(tls)], rest].concat())
    }

    /// What the server says first, how it is asked for TLS, if it can be, and the rest.
    fn parts(
        &self,
        address: &HostPort,
        is_upgraded: bool,
    ) -> (Dialogue, Option<Dialogue>, Dialogue) {
        match self.name {
            "smtp" => {
                let hello = [send(b"EHLO tcpmon.invalid\r\n"), line("250 ", &["4", "5"])];
                let ask = [send(b"STARTTLS\r\n"), line("220 ", &["4", "5"]), line("\n", &[])];
                (
                    vec![line("220 ", &["4", "5"]), line("\n", &[])],
                    Some([&hello[..], &ask].concat()),
                    [&hello[..], &[send(b"QUIT\r\n"), line("221", &[])]].concat(),
                )
            }
            "ssh" => (vec![opens_with(&[b"SSH-2.0-", b"SSH-1.99-"])], None, Vec::new()),
            "imap" => (
                vec![opens_with(&[b"* OK", b"* PREAUTH"]), line("\n", &[])],
                Some(vec![
                    send(b"a STARTTLS\r\n"),
                    line("a OK", &["a NO", "a BAD"]),
                    line("\n", &[]),
                ]),
                vec![send(b"b LOGOUT\r\n"), line("b OK", &["b NO", "b BAD"])],
            ),
            "pop3" => (
                vec![opens_with(&[b"+OK"]), line("\n", &[])],
                Some(vec![send(b"STLS\r\n"), opens_with(&[b"+OK"]), line("\n", &[])]),
                vec![send(b"QUIT\r\n"), opens_with(&[b"+OK"])],
            ),
            "ftp" => (
                vec![line("220 ", &["4", "5"]), line("\n", &[])],
                Some(vec![send(b"AUTH TLS\r\n"), line("234", &["4", "5"]), line("\n", &[])]),
                vec![send(b"QUIT\r\n"), line("221", &[])],
            ),
            // A server that refuses the command is there, too. Without a password it refuses strangers.
            "redis" => {
                let answers: [&[u8]; 4] = [b"+PONG", b"-NOAUTH", b"-NOPERM", b"-DENIED"];
                (Vec::new(), None, vec![send(b"PING\r\n"), opens_with(&answers)])
            }
            // A greeting of protocol 10, then a login: who leaves before that is counted against the
            // host, which the server blocks in the end (`max_connect_errors`).
            "mysql" => {
                let login = if is_upgraded { 2 } else { 1 };
                let answer = |kind| [login + 1, kind];
                let user = self.user.as_deref().unwrap_or_default();
                (
                    vec![has(&[b"\x00\x0a"], &[])],
                    Some(vec![send(&mysql_starttls())]),
                    vec![
                        send(&mysql_packet(login, &mysql_login(user, is_upgraded))),
                        // An error, a question for another proof, or success.
                        has(&[&answer(0xff), &answer(0xfe), &answer(0)], &[]),
                        // No proof. Agents that know how to leave say instead what the answer asks for.
                        send(&mysql_packet(login + 2, &[])),
                    ],
                )
            }
            // Whether it encrypts (PostgreSQL protocol 3.0, "Message Formats"). It logs an error if a
            // client asks for TLS and then begins none, but not if it asks for GSSAPI. Before version 12
            // it does not know that question, and says so.
            "postgres" if is_upgraded => {
                let ask = send(&[0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f]);
                (vec![ask, opens_with(&[b"S"])], Some(Vec::new()), Vec::new())
            }
            "postgres" => {
                let ask = send(&[0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x30]);
                (Vec::new(), Some(Vec::new()), vec![ask, opens_with(&[b"G", b"N", b"E"])])
            }
            _ => (Vec::new(), None, http(self, address)),
        }
    }
}

type Dialogue = Vec<Step>;

/// A GET (RFC 9112), and the answer that `http` expects.
fn http(http: &Preset, target: &HostPort) -> Vec<Step> {
    let path = http.path.as_deref().unwrap_or("/");
    let usual = if http.name == "https" { ":443" } else { ":80" };
    let host = target.to_string();
    let host = host.strip_suffix(usual).unwrap_or(&host);
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: tcpmon\r\nAccept: */*\r\nConnection: close\r\n\r\n"
    );
    let statuses: Vec<String> = match http.status {
        Some(status) => vec![format!("{status} ")],
        None => vec!["2".to_string(), "3".to_string()],
    };
    let lines = ["HTTP/1.1 ", "HTTP/1.0 "].iter();
    let lines: Vec<String> =
        lines.flat_map(|version| statuses.iter().map(move |s| format!("{version}{s}"))).collect();
    let lines: Vec<&[u8]> = lines.iter().map(|line| line.as_bytes()).collect();
    let mut steps = vec![send(request.as_bytes()), opens_with(&lines)];
    if let Some(body) = &http.body {
        // The end of the headers. Some servers end lines without a carriage return.
        steps.push(has(&[b"\n\r\n", b"\n\n"], &[]));
        steps.push(line(body, &[]));
    }
    steps
}

fn send(bytes: &[u8]) -> Step {
    Step::Send(bytes.to_vec())
}

fn opens_with(any: &[&[u8]]) -> Step {
    Step::Expect(Expect { start: texts(any), ..Expect::default() })
}

fn line(text: &str, reject: &[&str]) -> Step {
    has(&[text.as_bytes()], reject)
}

fn has(any: &[&[u8]], reject: &[&str]) -> Step {
    Step::Expect(Expect { anywhere: texts(any), reject: texts(reject), start: Vec::new() })
}

fn texts<T: AsRef<[u8]>>(texts: &[T]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_ref().to_vec()).collect()
}

/// The start of HandshakeResponse41 (MySQL client/server protocol, "Connection Phase Packets").
fn mysql_client(with_tls: bool) -> Vec<u8> {
    // LONG_PASSWORD, PROTOCOL_41, SECURE_CONNECTION, PLUGIN_AUTH, CONNECT_ATTRS, and SSL. A login
    // without PLUGIN_AUTH is an error that MySQL counts against the host.
    let abilities = 0x18_8201u32 | if with_tls { 0x800 } else { 0 };
    let mut client = abilities.to_le_bytes().to_vec();
    client.extend((1u32 << 24).to_le_bytes());
    // utf8, and 23 bytes that are reserved.
    client.push(33);
    client.extend([0; 23]);
    client
}

pub fn mysql_starttls() -> Vec<u8> {
    mysql_packet(1, &mysql_client(true))
}

/// A login without a password, with the program's name. A server that wants another plugin asks for it.
pub fn mysql_login(user: &str, with_tls: bool) -> Vec<u8> {
    let rest = b"\0\0mysql_native_password\0\x14\x0cprogram_name\x06tcpmon";
    [&mysql_client(with_tls)[..], user.as_bytes(), rest].concat()
}

pub fn mysql_packet(number: u8, payload: &[u8]) -> Vec<u8> {
    let len = (payload.len() as u32).to_le_bytes();
    [&len[..3], &[number], payload].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> HostPort {
        text.parse().unwrap()
    }

    #[test]
    fn every_service_name_has_a_script() {
        for name in NAMES {
            assert!(!Preset::new(name).steps(&address("h:80")).is_empty(), "{name}");
        }
    }

    #[test]
    fn an_http_request_has_the_right_host_and_path() {
        let first = |to: &str, want: &Preset| match &want.steps(&address(to))[0] {
            Step::Send(bytes) => String::from_utf8(bytes.clone()).unwrap(),
            step => panic!("{step:?}"),
        };
        let plain = first("www.example.org:80", &Preset::new("http"));
        assert!(plain.starts_with("GET / HTTP/1.1\r\nHost: www.example.org\r\n"));
        assert!(plain.ends_with("\r\n\r\n"));
        let want = Preset { path: Some("/health".into()), ..Preset::new("http") };
        let other = first("[::1]:8080", &want);
        assert!(other.starts_with("GET /health HTTP/1.1\r\nHost: [::1]:8080\r\n"));
    }

    #[test]
    fn the_expected_body_must_follow_the_headers() {
        let want = Preset { body: Some("OK".into()), ..Preset::new("http") };
        let steps = want.steps(&address("h:80"));
        let texts = steps[2..].iter().map(|step| match step {
            Step::Expect(expect) => &expect.anywhere[0][..],
            step => panic!("{step:?}"),
        });
        assert_eq!(texts.collect::<Vec<_>>(), [&b"\n\r\n"[..], b"OK"]);
    }

    #[test]
    fn nothing_is_sent_before_the_greeting_has_ended() {
        for preset in ["smtp", "imap", "pop3", "ftp"].map(Preset::new) {
            let to = address("h:25");
            for steps in [preset.steps(&to), preset.starttls(&to, StartTls::default()).unwrap()] {
                let first = steps.iter().position(|s| matches!(s, Step::Send(_) | Step::Tls(_)));
                let before = &steps[first.unwrap() - 1];
                assert_eq!(*before, line("\n", &[]), "{}", preset.name);
            }
        }
    }

    #[test]
    fn a_mysql_login_names_user_and_plugin() {
        let preset = Preset { user: Some("probe".into()), ..Preset::new("mysql") };
        let Step::Send(login) = &preset.steps(&address("h:3306"))[1] else { panic!("a login") };
        assert_eq!(login[..4], [(login.len() - 4) as u8, 0, 0, 1]);
        assert_eq!(login[4..8], [0x01, 0x82, 0x18, 0]);
        let named = b"\0probe\0\0mysql_native_password\0";
        assert!(login.windows(named.len()).any(|part| part == named));
    }
}
