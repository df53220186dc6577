//! Runs scripts against canned responses, and checks what is sent and how each script ends.

use super::*;
use crate::model::script::preset::{Preset, mysql_packet};

fn at(ms: u64) -> Mono {
    Mono(ms * 1000)
}

pub fn expect(patterns: &[&str]) -> Expect {
    let anywhere = patterns.iter().map(|text| text.as_bytes().to_vec()).collect();
    Expect { anywhere, ..Expect::default() }
}

/// An answer that has to begin with one of these.
pub fn start(patterns: &[&str]) -> Step {
    Step::Expect(Expect { start: expect(patterns).anywhere, ..Expect::default() })
}

pub fn send(text: &str) -> Step {
    Step::Send(text.as_bytes().to_vec())
}

/// Plays a script. `arrives` has the texts from the other side, each with its time in ms; the text
/// `<end>` closes the connection. Returns everything that was sent, and the verdict.
fn play(steps: Vec<Step>, arrives: &[(&str, u64)], deadline_ms: u64) -> (String, String) {
    let script = Script { steps };
    let mut runner = ScriptRunner::new(&script, at(0), at(deadline_ms));
    let (mut now, mut sent) = (at(0), String::new());
    let mut arrives = arrives.iter();
    loop {
        match runner.next(now) {
            Ok(RunnerStep::Send(bytes)) => {
                sent.push_str(std::str::from_utf8(bytes).unwrap());
                runner.step_done(now);
            }
            Ok(RunnerStep::Tls(tls)) => {
                sent.push_str(&format!("<TLS {}>", tls.host));
                runner.step_done(now);
            }
            Ok(RunnerStep::Read { until }) => match arrives.as_slice().first() {
                Some((text, ms)) if at(*ms) <= until => {
                    arrives.next();
                    now = now.max(at(*ms));
                    match *text {
                        "<end>" => runner.record_closed(),
                        text => runner.record_received(text.as_bytes()),
                    }
                }
                _ => now = until,
            },
            Ok(RunnerStep::Done) => return (sent, "done".to_string()),
            Err(ScriptError::Returned(error)) => {
                return (sent, format!("mismatch: returned {error}"));
            }
            Err(ScriptError::Failed(failure)) => {
                return (sent, format!("{}: {}", failure.why.as_str(), failure.text));
            }
        }
    }
}

pub fn verdict(steps: Vec<Step>, arrives: &[(&str, u64)]) -> String {
    play(steps, arrives, 1000).1
}

#[test]
fn a_script_runs_to_its_end_or_a_rejected_answer() {
    let smtp = || {
        let reply = Expect { reject: vec![b"5".to_vec()], ..expect(&["250 "]) };
        vec![
            Step::Expect(expect(&["220 "])),
            send("EHLO x\r\n"),
            Step::Expect(reply),
            send("QUIT\r\n"),
        ]
    };
    let good =
        [("22", 1), ("0 mx1 ESMTP 25 5\r\n", 2), ("250-mx1\r\n250-SIZE 500\r", 3), ("\n250 OK", 4)];
    let (sent, verdict) = play(smtp(), &good, 1000);
    assert_eq!((sent.as_str(), verdict.as_str()), ("EHLO x\r\nQUIT\r\n", "done"));
    let bad = [("220 mx1\r\n", 1), ("550 go away\r\n250 OK", 2)];
    let (sent, verdict) = play(smtp(), &bad, 1000);
    assert_eq!(sent, "EHLO x\r\n");
    assert_eq!(verdict, "mismatch: got \"550 go away\\r\\n250 OK\", which is rejected");
}

#[test]
fn patterns_match_across_reads_and_each_byte_only_once() {
    let either = || vec![Step::Expect(expect(&["ab", "yz"]))];
    let one = |text| Step::Expect(expect(&[text]));
    for (steps, arrives, expected) in [
        (either(), vec![("..a", 1), ("b", 2)], "done"),
        (either(), vec![("yz", 1)], "done"),
        (vec![start(&["+OK"])], vec![("+O", 1), ("K", 2)], "done"),
        // The next step sees only what came after the match.
        (vec![one("a"), one("b")], vec![("ab", 1)], "done"),
        (
            vec![one("a"), one("a")],
            vec![("a", 1)],
            "timeout: expected \"a\", got nothing within 999ms",
        ),
        // What arrived before a send is no answer to it.
        (
            vec![one("a"), send("?"), one("b")],
            vec![("ab", 1)],
            "timeout: expected \"b\", got nothing within 999ms",
        ),
    ] {
        assert_eq!(verdict(steps, &arrives), expected);
    }
}

#[test]
fn rejected_patterns_match_only_at_the_start_of_a_line() {
    let rejecting =
        Step::Expect(Expect { reject: vec![b"5".to_vec(), b"421".to_vec()], ..expect(&["ESMTP"]) });
    let one = |text| Step::Expect(expect(&[text]));
    for (steps, arrives, expected) in [
        // The rest of a line does not count as a line, so it is not rejected.
        (vec![one("220 "), rejecting.clone()], vec![("220 5star ESMTP", 1)], "done"),
        (
            vec![one("220 a\n"), rejecting.clone()],
            vec![("220 a\n5star ESMTP", 1)],
            "mismatch: got \"5star ESMTP\", which is rejected",
        ),
        (
            vec![rejecting],
            vec![("220 a\n", 1), ("4", 2), ("21 ESMTP", 3)],
            "mismatch: got \"421 ESMTP\", which is rejected",
        ),
    ] {
        assert_eq!(verdict(steps, &arrives), expected);
    }
}

#[test]
fn a_wrong_beginning_fails_at_once() {
    let either = || vec![start(&["+OK", "* OK"])];
    let mut mixed = expect(&["ready"]);
    mixed.start.push(b"+OK".to_vec());
    for (steps, arrives, expected) in [
        (either(), vec![(" +OK", 1)], "got \" +OK\""),
        (either(), vec![("* ", 1), ("BYE", 2)], "got \"* BYE\""),
        // More may come.
        (either(), vec![("* ", 1)], "got \"* \" within 1s"),
        (either(), vec![("* ", 1), ("<end>", 2)], "got \"* \", then the connection closed"),
        (vec![Step::Expect(mixed)], vec![("-", 1)], "got \"-\" within 1s"),
    ] {
        let verdict = verdict(steps, &arrives);
        assert!(verdict.starts_with("mismatch: expected "), "{verdict}");
        assert!(verdict.ends_with(&format!(", {expected}")), "{verdict}");
    }
}

#[test]
fn timeout_mismatch_and_close_give_different_errors() {
    for (arrives, expected) in [
        (("x", 999), "done"),
        (("x", 1001), "timeout: expected \"x\", got nothing within 1s"),
        (("y", 5), "mismatch: expected \"x\", got \"y\" within 1s"),
        (("<end>", 5), "closed: expected \"x\", the connection closed"),
    ] {
        assert_eq!(verdict(vec![Step::Expect(expect(&["x"]))], &[arrives]), expected);
    }
}

#[test]
fn a_long_response_is_searched_until_a_limit_leaves_the_result_unknown() {
    let steps = vec![Step::Expect(expect(&["yes"]))];
    let filler = "x".repeat(100_000) + "y";
    let after = |count: usize, last: &str| {
        let mut arrives = vec![(filler.as_str(), 1); count];
        arrives.push((last, 2));
        verdict(steps.clone(), &arrives)
    };
    assert_eq!(after(3, "es"), "done");
    assert!(after(3, "<end>").starts_with("mismatch: expected \"yes\", got \"xxx"));
    assert_eq!(after(170, "es"), "unsupported: expected \"yes\", got 16MiB without it");
}

#[test]
fn received_bytes_are_escaped_in_errors() {
    let steps = vec![Step::Expect(expect(&["y"]))];
    let shown = verdict(steps, &[("\u{1b}[2J\r\n", 1), ("<end>", 2)]);
    assert_eq!(
        shown,
        "mismatch: expected \"y\", got \"\\x1b[2J\\r\\n\", then the connection closed"
    );
}

/// Runs a preset against a server that sends each reply in pieces of `piece_len` bytes whenever the
/// script waits, and closes after the last. Returns "up", or the text of the failure.
fn run_preset(preset: &Preset, replies: &[&[u8]], piece_len: usize) -> String {
    let script = Script { steps: preset.steps() };
    let mut runner = ScriptRunner::new(&script, at(0), at(1000));
    let mut replies = replies.iter();
    let mut unread: &[u8] = replies.next().unwrap();
    loop {
        match runner.next(at(0)) {
            Ok(RunnerStep::Done) => return "up".to_string(),
            Err(ScriptError::Returned(error)) => return format!("returned {error}"),
            Err(ScriptError::Failed(failure)) => return failure.text,
            Ok(RunnerStep::Read { .. }) if unread.is_empty() => runner.record_closed(),
            Ok(RunnerStep::Read { .. }) => {
                let (piece, rest) = unread.split_at(piece_len.min(unread.len()));
                runner.record_received(piece);
                unread = rest;
            }
            Ok(_) => {
                if !runner.has_only_sends_left() {
                    assert_eq!(escape(unread), "", "sent before the end of a reply");
                }
                unread = replies.next().copied().unwrap_or_default();
                runner.step_done(at(0));
            }
        }
    }
}

#[test]
fn presets_accept_the_greetings_that_their_protocols_allow() {
    for (name, replies, is_up) in [
        ("ssh", "SSH-1.99-Cisco\r\n", true),
        ("ssh", "Authorized use only\r\n\r\nSSH-2.0-OpenSSH_9.2\r\n", true),
        ("ssh", "Use an SSH-2.0-capable client\r\nSSH-1.5-Old\r\n", false),
        ("ssh", "Exceeded MaxStartups\r\n", false),
        ("ftp", "220 Ready\r\n|221 Bye\r\n", true),
        ("ftp", "220\r\n|221\r\n", true),
        (
            "ftp",
            "220-Welcome\r\n5 users\r\n 220 more fit\r\n450 MB free\r\n220 Ready\r\n|221 Bye\r\n",
            true,
        ),
        ("ftp", "120 Ready in 1 minute\r\n220 Ready\r\n|221 Bye\r\n", true),
        ("ftp", "120 Ready in 1 minute\r\n", false),
        ("ftp", "421 Limit of 220 users\r\n|221 Bye\r\n", false),
        ("ftp", "220-Welcome\r\n421 Too many users\r\n", false),
        ("smtp", "220-mx ESMTP\r\n220\r\n|250-mx\r\n250\r\n|221\r\n", true),
        (
            "smtp",
            "220-room 220 is open\r\n220 mx\r\n|250-SIZE 250 \r\n250 OK\r\n|221 Bye\r\n",
            true,
        ),
        ("smtp", "220-mx ESMTP\r\n421 All server ports are busy\r\n", false),
        ("smtp", "554 No service\r\n|250 OK\r\n|221 Bye\r\n", false),
        ("smtp", "220 mx\r\n|451 Try later\r\n|221 Bye\r\n", false),
        ("imap", "* ok ready\r\n|* bye\r\nb ok done\r\n", true),
        ("imap", "* BYE Too many connections\r\n", false),
        ("pop3", "+OK\r\n|+OK\r\n", true),
        ("pop3", "-ERR Busy\r\n", false),
        ("redis", "|-NOAUTH Authentication required.\r\n", true),
        ("redis", "|-LOADING Redis is loading the dataset in memory\r\n", false),
    ] {
        let replies: Vec<&[u8]> = replies.split('|').map(str::as_bytes).collect();
        for piece_len in [1, usize::MAX] {
            let verdict = run_preset(&Preset::new(name), &replies, piece_len);
            assert_eq!(verdict == "up", is_up, "{name} {:?}: {verdict}", escape(replies[0]));
        }
    }
}

fn postgres_error_response(code: &str) -> Vec<u8> {
    let fields = format!("SFATAL\0VFATAL\0C{code}\0Mno luck\0\0");
    [&b"E"[..], &(4 + fields.len() as u32).to_be_bytes(), fields.as_bytes()].concat()
}

#[test]
fn the_postgres_preset_is_up_only_if_the_server_takes_clients() {
    let error = postgres_error_response;
    let authenticated = crate::net::graceful_close::POSTGRES_AUTHENTICATED;
    let cannot_fork = b"Ecould not fork new process for connection: Out of memory\n\0".to_vec();
    let user = Some("probe");
    for (user, reply, expected) in [
        (None, b"N".to_vec(), "up"),
        (None, error("0A000"), "up"),
        (None, error("53300"), "returned \"no luck\" (SQLSTATE 53300)"),
        (None, cannot_fork.clone(), "could not fork"),
        (None, b"Ekonnte neuen Prozess nicht starten\n\0".to_vec(), "konnte neuen Prozess"),
        (user, cannot_fork, "could not fork"),
        (user, b"R\0\0\0\x0c\0\0\0\x05salt".to_vec(), "up"),
        (user, b"R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0".to_vec(), "up"),
        (user, [authenticated, b"Z\0\0\0\x05I"].concat(), "up"),
        (user, error("28000"), "up"),
        (user, [authenticated, &error("3D000")].concat(), "up"),
        (user, error("57P03"), "SQLSTATE 57P03"),
        (user, error("53300"), "SQLSTATE 53300"),
        (user, [authenticated, &error("53300")].concat(), "SQLSTATE 53300"),
    ] {
        let preset = Preset { user: user.map(String::from), ..Preset::new("postgres") };
        let verdict = run_preset(&preset, &[b"", &reply], usize::MAX);
        let is_right = if expected == "up" { verdict == "up" } else { verdict.contains(expected) };
        assert!(is_right, "{user:?} {}: {verdict}", escape(&reply));
    }
}

#[test]
fn the_mysql_preset_fails_if_the_login_finds_no_free_connection() {
    let greeting = mysql_packet(0, b"\x0a");
    for (error, is_up) in [
        (&b"\xff\x15\x04#28000Access denied for user"[..], true),
        (b"\xff\x10\x04#08004Too many connections", false),
        (b"\xff\x1d\x04#08S01Server shutdown in progress", false),
    ] {
        let replies = [&greeting[..], &mysql_packet(2, error)];
        let verdict = run_preset(&Preset::new("mysql"), &replies, usize::MAX);
        assert_eq!(verdict == "up", is_up, "{verdict}");
    }
}

#[test]
fn an_echo_of_a_hand_written_step_is_redacted() {
    let login = vec![send("AUTH k3y7\r\n"), start(&["+OK"])];
    let expected = r#"mismatch: expected "+OK", got "-ERR AUTH *** is wrong""#;
    assert_eq!(verdict(login, &[("-ERR AUTH k3y7 is wrong", 1)]), expected);

    let preset = vec![send("EHLO tcpmon.invalid\r\n"), start(&["250"])];
    assert!(verdict(preset, &[("550 tcpmon.invalid", 1)]).contains("tcpmon.invalid"));
}
