//! Replays server traffic against [`GracefulClose`] and checks what it sends before closing.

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
