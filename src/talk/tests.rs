//! Scripts played against given answers: what is sent, and how the script ends.

use super::*;

fn at(ms: u64) -> Mono {
    Mono(ms * 1000)
}

pub(super) fn expect(patterns: &[&str]) -> Expect {
    let anywhere = patterns.iter().map(|text| text.as_bytes().to_vec()).collect();
    Expect { anywhere, ..Expect::default() }
}

/// An answer that has to begin with one of these.
pub(super) fn start(patterns: &[&str]) -> Step {
    Step::Expect(Expect { start: expect(patterns).anywhere, ..Expect::default() })
}

pub(super) fn send(text: &str) -> Step {
    Step::Send(text.as_bytes().to_vec())
}

/// Plays a script. `arrives` has the texts from the other side, each with its time in ms; the text
/// `<end>` closes the connection. Returns everything that was sent, and the verdict.
fn play(steps: Vec<Step>, arrives: &[(&str, u64)], deadline_ms: u64) -> (String, String) {
    let script = Script { steps };
    let mut talk = Talk::new(&script, at(0), at(deadline_ms));
    let (mut now, mut sent) = (at(0), String::new());
    let mut arrives = arrives.iter();
    loop {
        match talk.next(now) {
            Ok(TalkStep::Send(bytes)) => {
                sent.push_str(std::str::from_utf8(bytes).unwrap());
                talk.step_done(now);
            }
            Ok(TalkStep::Tls(tls)) => {
                sent.push_str(&format!("<TLS {}>", tls.host));
                talk.step_done(now);
            }
            Ok(TalkStep::Read { until }) => match arrives.as_slice().first() {
                Some((text, ms)) if at(*ms) <= until => {
                    arrives.next();
                    now = now.max(at(*ms));
                    match *text {
                        "<end>" => talk.closed(),
                        text => talk.heard(text.as_bytes()),
                    }
                }
                _ => now = until,
            },
            Ok(TalkStep::Done) => return (sent, "done".to_string()),
            Err(failure) => {
                return (sent, format!("{}: {}", failure.why.as_str(), failure.text));
            }
        }
    }
}

pub(super) fn verdict(steps: Vec<Step>, arrives: &[(&str, u64)]) -> String {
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
fn received_bytes_are_limited_and_escaped_in_errors() {
    let flood = "x".repeat(KEPT_BYTES_MAX);
    let steps = vec![Step::Expect(expect(&["y"]))];
    assert_eq!(
        verdict(steps.clone(), &[(flood.as_str(), 1)]),
        "mismatch: expected \"y\", got 65536 bytes without it"
    );
    let shown = verdict(steps, &[("\u{1b}[2J\r\n", 1), ("<end>", 2)]);
    assert_eq!(
        shown,
        "mismatch: expected \"y\", got \"\\x1b[2J\\r\\n\", then the connection closed"
    );
}
