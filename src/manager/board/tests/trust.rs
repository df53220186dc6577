//! Tests the warning about a certificate that is no longer trusted.

use super::*;
use crate::model::{Certificate, Failure, FailureKind, Flaw, Tls, Trust};

const LOST: &str = "certificate of web is no longer trusted, because it is self-signed";

/// Plays a word every ten seconds, with a letter for each agent: `t` is trusted, `e` also expires soon, `p`
/// is trusted for another name, `s` is self-signed, `i` lacks its intermediate, `n` finds no root store,
/// `f` is trusted in a failed probe, `S` is self-signed and refused, `c` is a refused connection, `=` is a success that omits the unchanged certificate, and `.` is no
/// result. Returns the events about the certificate.
fn shows(play: &mut Play, from: u64, words: &str) -> Vec<String> {
    for (second, word) in (from..).step_by(10).zip(words.split(' ')) {
        for (agent, letter) in ["a", "b"].into_iter().zip(word.chars()) {
            let trust = match letter {
                '.' => continue,
                's' | 'S' => Trust::SelfSigned,
                'i' => Trust::Incomplete,
                'n' => Trust::NoAuthorities,
                _ => Trust::Trusted,
            };
            let certificate = Some(Certificate {
                until: at(86_400 * if letter == 'e' { 5 } else { 99 }),
                from: None,
                issuer: "CA".to_string(),
                flaw: (letter == 'p').then_some(Flaw::OtherName),
                trust: Some(trust),
                redirect: None,
            });
            play.seq += 1;
            let mut record = record(play.seq, second, "web", 1_000, None);
            if let Body::Result(sample) = &mut record.body {
                sample.tls = Some(Box::new(Tls {
                    version: String::new(),
                    cipher: String::new(),
                    certificate,
                }));
                if letter == 'f' {
                    sample.failure =
                        Some(Failure { why: FailureKind::Timeout, text: String::new() });
                } else if letter == 'S' {
                    let text = "web:443: its certificate is self-signed".to_string();
                    sample.failure = Some(Failure { why: FailureKind::Mismatch, text });
                } else if letter == 'c' {
                    sample.tls = None;
                    sample.failure =
                        Some(Failure { why: FailureKind::Refused, text: String::new() });
                } else if letter == '=' {
                    sample.tls = None;
                    sample.phases.tls = Some(500);
                }
            }
            play.board.record(&name(agent), E, &record, |at| at, at(second));
            play.settle(second);
        }
    }
    play.announced().into_iter().filter(|text| text.starts_with("certificate")).collect()
}

fn play() -> Play {
    Play::new(&["a", "b"], &["web"], MAJORITY)
}

#[test]
fn only_a_loss_of_trust_that_no_agent_contradicts_is_announced() {
    for (words, expected) in [
        ("t s s n t", &[LOST, "is valid"][..]),
        ("t i", &["an intermediate certificate is missing"]),
        ("e s s", &["ends in 4 days", LOST]),
        ("t s t s t s t", &[LOST, "is valid", LOST]),
        ("tt st ss ss", &[LOST]),
        ("tn sn", &[LOST]),
        ("tt s. s. s. s. ss", &[LOST]),
        ("tt ss .t .t", &[LOST, "is valid"]),
        ("f = s", &[LOST]),
        ("f s", &[]),
        // A target that is down for its certificate needs no warning about it.
        ("t S S S S c c t t", &[]),
        ("tt S. .S SS SS SS t. .t tt", &[]),
        ("t S t t", &[]),
        // One of several servers is bad, or the user has set `cert=warn`.
        ("t S t S t t", &[LOST]),
        ("t S S S S s", &[LOST]),
        // An agent behind a proxy doesn't hide the warning that another one finds.
        ("tt St St Se", &["ends in 4 days"]),
        ("s s i t", &[]),
        ("s p s", &["another name", "is valid"]),
        ("t n t", &[]),
        ("tt st st s. s. s. s. s.", &[]),
    ] {
        let events = shows(&mut play(), 10, words);
        let is_match = events.iter().zip(expected).all(|(event, part)| event.contains(part));
        assert!(is_match && events.len() == expected.len(), "{words}: {events:?}");
    }
}

#[test]
fn no_trust_is_lost_without_warnings_or_at_a_new_address() {
    let edits: [fn(&mut FleetTarget); 2] = [
        |target| target.settings.cert_days = Some(0),
        |target| target.address = "10.0.0.8:1".parse().unwrap(),
    ];
    for edit in edits {
        let mut play = play();
        play.fleet.update_catalogue(at(0));
        play.show(0);
        shows(&mut play, 10, "t");
        edit(&mut play.fleet.targets[0]);
        play.fleet.update_catalogue(at(15));
        play.show(15);
        assert_eq!(shows(&mut play, 20, "s s"), [""; 0]);
    }
}

#[test]
fn a_restart_neither_forgets_the_trust_nor_repeats_the_warning() {
    for (earlier, expected) in [("t", &[LOST][..]), ("t s", &[])] {
        let mut play = play();
        shows(&mut play, 10, earlier);
        play.restart(9_000);
        assert_eq!(shows(&mut play, 9_000, "s s"), expected, "{earlier}");
    }
}
