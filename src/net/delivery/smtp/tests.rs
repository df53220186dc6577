//! Tests against a server with prepared replies. The `mail` suite covers TLS, with Postfix.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;

use super::reply::Malformed;
use super::*;
use crate::net::stream::TimedStream;
use crate::sys::clock;
use crate::sys::clock::simulated::SeededRng;

const HELLO: &str = "250-mx\r\n250 AUTH LOGIN PLAIN";
const CONTENT: &str = "Subject: x\r\n\r\n.\r\n.db down\r\n";

/// The settings of a test's client.
#[derive(Default)]
struct Client {
    /// The `user:password` to log in with.
    login: Option<String>,
    cert: Option<CertRule>,
    is_proxied: bool,
}

fn with_login() -> Client {
    Client { login: Some("me@h:t0ken".to_string()), ..Client::default() }
}

/// Sends the greeting, then one reply for each command or message. Returns the lines received.
fn serve(stream: &TcpStream, replies: &[&str]) -> Vec<String> {
    let mut lines = BufReader::new(stream).split(b'\n').map_while(Result::ok);
    let mut received = Vec::new();
    for reply in replies {
        let mut writer = stream;
        writer.write_all(format!("{reply}\r\n").as_bytes()).unwrap();
        for line in lines.by_ref() {
            let line = String::from_utf8_lossy(&line).trim_end().to_string();
            let is_complete = !reply.starts_with("354") || line == ".";
            received.push(line);
            if is_complete {
                break;
            }
        }
    }
    received
}

/// Submits a message to `a@h` and `b@h`. Each script has the replies for one connection.
fn submit(client: &Client, scripts: &[&[&str]]) -> (Result<Receipt, DeliveryError>, Vec<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    thread::scope(|scope| {
        let server = scope.spawn(move || {
            scripts.iter().flat_map(|script| serve(&listener.accept().unwrap().0, script)).collect()
        });
        let login = client.login.as_deref().map(Credentials::parse);
        let outcome = Server {
            url: &format!("smtp://{addr}").parse().unwrap(),
            login: login.as_ref(),
            cert: client.cert,
            is_proxied: client.is_proxied,
            connect: &|| {
                let stream = TcpStream::connect(addr).map_err(|error| error.to_string())?;
                let deadline = clock::mono().after(Duration::from_mins(1));
                Ok(Connection::new(TimedStream::new(stream, deadline)))
            },
        }
        .submit(&Envelope {
            sender: "me@h",
            recipients: &["a@h", "b@h"],
            content: CONTENT,
        });
        (outcome, server.join().unwrap())
    })
}

/// Returns `opening` followed by the replies that accept a message.
fn accepting<'a>(opening: &[&'a str]) -> Vec<&'a str> {
    [opening, &["250 sender", "250 a", "250 b", "354 go", "250 queued"]].concat()
}

#[test]
fn a_message_is_sent_with_its_dots_doubled() {
    let (outcome, lines) = submit(&Client::default(), &[&accepting(&["220-mx\r\n220", HELLO])]);
    assert_eq!(outcome, Ok(Receipt::default()));
    let expected = "EHLO [127.0.0.1]|MAIL FROM:<me@h>|RCPT TO:<a@h>|RCPT TO:<b@h>|DATA|\
                    Subject: x||..|..db down|.|QUIT";
    assert_eq!(lines.join("|"), expected);
}

#[test]
fn the_login_uses_an_offered_mechanism() {
    let long = Client { login: Some(format!("me:{}", "x".repeat(400))), ..Client::default() };
    for (client, opening, expected) in [
        (with_login(), &["220", HELLO, "235"][..], "AUTH PLAIN AG1lQGgAdDBrZW4=|MAIL"),
        (long, &["220", HELLO, "334", "235"], "AUTH PLAIN|AG1lAHh4"),
        (
            with_login(),
            &["220", "250-mx\r\n250 auth=login", "334 VXNlcg==", "334 UGFzcw==", "235"],
            "AUTH LOGIN|bWVAaA==|dDBrZW4=|MAIL",
        ),
    ] {
        let (outcome, lines) = submit(&client, &[&accepting(opening)]);
        assert!(outcome.is_ok() && lines.join("|").contains(expected), "{outcome:?} {lines:?}");
    }
}

#[test]
fn optional_features_may_be_missing_or_broken() {
    let offer = "250-mx\r\n250 STARTTLS";
    for scripts in [
        &[&accepting(&["220", "502 what?", "250 mx"])[..]][..],
        &[&accepting(&["220", offer, "454 no certificate"])],
        &[&["220", offer, "220 go"], &accepting(&["220", offer])],
    ] {
        assert_eq!(submit(&Client::default(), scripts).0, Ok(Receipt::default()), "{scripts:?}");
    }
}

#[test]
fn required_tls_is_never_skipped() {
    let offer = "250-mx\r\n250-STARTTLS\r\n250 AUTH PLAIN";
    let remote = Client { is_proxied: true, ..with_login() };
    let strict = Client { cert: Some(CertRule::Trusted), ..Client::default() };
    for client in [remote, strict] {
        for script in [&["220", HELLO][..], &["220", offer, "454 no"], &["220", offer, "220 go"]] {
            let (outcome, lines) = submit(&client, &[script]);
            assert!(outcome.unwrap_err().error.to_string().contains("TLS"), "{script:?}");
            assert!(!lines.iter().any(|line| line.starts_with("AUTH") || line.starts_with("MAIL")));
        }
    }
}

#[test]
fn each_failure_names_its_step_and_decides_the_retry() {
    let later = Retry::After(Duration::ZERO);
    let to_data = ["220", HELLO, "235", "250", "250", "250", "354"];
    for (kept, replies, retry, expected) in [
        (0, &["554 go away"][..], later, "greeting: 554 go away"),
        (0, &["* OK IMAP"], later, "greeting: the server does not speak SMTP"),
        (1, &["250 mx"], later, "login: the server offers none"),
        (1, &["250-mx\r\n250 AUTH XOAUTH2"], later, "login: the server offers neither"),
        (2, &["454 busy"], later, "login: 454 busy"),
        (2, &["535 t0ken AG1lQGgAdDBrZW4= \x1b"], Retry::Hourly, "login: 535 *** *** \\x1b; check"),
        (3, &["553 not yours"], Retry::SkipMessage, "sender me@h: 553 not yours"),
        (4, &["550 a", "552 b"], Retry::SkipMessage, "recipient a@h: 550 a"),
        (4, &["450 a", "550 b"], later, "recipient a@h: 450 a"),
        (4, &["550 a", "450 b"], later, "recipient b@h: 450 b"),
        (5, &["421 closing"], later, "recipient b@h: 421 closing"),
        (6, &["250 no data?"], later, "message: 250"),
        (7, &["451 later"], later, "message: 451 later"),
        (7, &["552 too large"], Retry::Shorter, "message: 552 too large"),
        (7, &["554 spam"], Retry::SkipMessage, "message: 554 spam"),
        (7, &[], later, "message: closed by the server"),
    ] {
        let script = [&to_data[..kept], replies].concat();
        let failed = submit(&with_login(), &[&script]).0.unwrap_err();
        assert!(failed.error.to_string().starts_with(expected), "{script:?}: {}", failed.error);
        assert_eq!(failed.retry, retry, "{script:?}");
    }
    let failed = submit(&Client::default(), &[&["220", HELLO, "530 log in"]]).0.unwrap_err();
    assert_eq!(failed.retry, Retry::Hourly);
}

#[test]
fn a_server_that_takes_no_passwords_is_told_from_a_wrong_password() {
    for (replies, hint) in [
        (
            &["535 5.7.139 Authentication unsuccessful, basic authentication is disabled"][..],
            "relay",
        ),
        (&["535-5.7.139 SmtpClientAuthentication is\r\n535 disabled for the Tenant"], "relay"),
        (&["550 5.7.30 Basic authentication is not supported"], "relay"),
        (&["235", "550 5.7.30 Basic authentication is not supported"], "relay"),
        (&["535 5.7.139 Authentication unsuccessful, wrong credentials"], "check the user name"),
    ] {
        let script = [&["220", HELLO], replies].concat();
        let failed = submit(&with_login(), &[&script]).0.unwrap_err();
        assert!(failed.error.to_string().contains(hint), "{}", failed.error);
        assert_eq!(failed.retry, Retry::Hourly);
    }
}

#[test]
fn a_refused_recipient_does_not_stop_the_others() {
    for (reason, is_temporary) in [("550 unknown", false), ("450 greylisted", true)] {
        let script = ["220", HELLO, "250", reason, "250", "354", "250"];
        let receipt = submit(&Client::default(), &[&script]).0.unwrap();
        let address = "a@h".to_string();
        let refused = RefusedRecipient { address, reason: reason.to_string(), is_temporary };
        assert_eq!(receipt.refused, [refused]);
    }
}

#[test]
fn replies_are_parsed_in_any_pieces_and_are_bounded() {
    let text = b"250-mx\r\n250-SIZE 10\n250 \xff\r\n";
    let mut input = Vec::new();
    for byte in &text[..text.len() - 1] {
        input.push(*byte);
        assert_eq!(Reply::take_from(&mut input), Ok(None));
    }
    input.extend(b"\n221");
    let reply = Reply::take_from(&mut input).unwrap().unwrap();
    assert_eq!(reply.extension("SIZE"), Some(vec!["10".to_string()]));
    assert_eq!(input, b"221");
    assert_eq!(Reply::take_from(&mut b"250-x\r\n".repeat(10_000)), Err(Malformed));

    let mut random = SeededRng::new(77);
    for _ in 0..5_000 {
        let mut input = text.to_vec();
        for _ in 0..=random.below(4) {
            let at = random.below(input.len() as u64) as usize;
            input[at] = b"25- \r\n+\xc3\xa9"[random.below(9) as usize];
        }
        while let Ok(Some(reply)) = Reply::take_from(&mut input) {
            assert!((200..600).contains(&reply.code) && !reply.lines.is_empty());
        }
    }
}
