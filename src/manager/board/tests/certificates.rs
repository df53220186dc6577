//! Tests certificate events, and targets whose TLS version the agent does not support.

use super::*;
use crate::model::alert::Subject;
use crate::model::stats::RecentStats;
use crate::model::wording::Problem;
use crate::model::{Certificate, Failure, FailureKind, Flaw, Tls, Trust};

const DAY: u64 = 86_400;

/// Takes a result of `web` with a certificate that ends at second `until`. Returns the new events.
fn shows(play: &mut Play, second: u64, until: u64, flaw: Option<Flaw>) -> Vec<String> {
    let certificate = Some(Certificate {
        until: at(until),
        from: None,
        issuer: "CA".to_string(),
        flaw,
        trust: None,
        redirect: None,
    });
    let tls = Tls { version: "TLS 1.3".to_string(), cipher: "X".to_string(), certificate };
    play.seq += 1;
    let mut record = record(play.seq, second, "web", 1_000, None);
    if let Body::Result(sample) = &mut record.body {
        sample.tls = Some(Box::new(tls));
    }
    play.board.record(&name("a"), E, &record, |at| at, at(second));
    play.settle(second);
    play.announced()
}

#[test]
fn events_warn_of_a_certificate_that_ends_soon() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    let end = 20 * DAY;
    assert_eq!(shows(&mut play, 10, end, None), [""; 0]);
    for (second, expected) in [
        (6 * DAY - 1, None),
        (6 * DAY, Some("certificate of web ends in 14 days (1 Feb 1970)")),
        (12 * DAY, None),
        (13 * DAY, Some("certificate of web ends in 7 days (1 Feb 1970)")),
        (end, Some("certificate of web has expired (1 Feb 1970)")),
        (end + DAY, None),
    ] {
        play.settle(second);
        assert_eq!(play.announced(), expected.into_iter().collect::<Vec<_>>(), "{second}");
    }
    // A restart repeats no event.
    play.restart(end + DAY);
    assert_eq!(shows(&mut play, end + DAY, end, Some(Flaw::Expired)), [""; 0]);
    let renewed = shows(&mut play, end + DAY + 10, end + 99 * DAY, None);
    assert_eq!(renewed, ["certificate of web is valid until 11 May 1970"]);
}

#[test]
fn the_expiry_of_a_trusted_certificate_is_announced_only_if_the_check_survives_it() {
    for is_refused in [true, false] {
        let mut play = Play::new(&["a"], &["web"], MAJORITY);
        let mut events = Vec::new();
        for second in (DAY - 25..DAY + 60).step_by(10) {
            let has_expired = second > DAY;
            let certificate = Some(Certificate {
                until: at(DAY),
                from: None,
                issuer: "CA".to_string(),
                flaw: has_expired.then_some(Flaw::Expired),
                trust: Some(Trust::Trusted),
                redirect: None,
            });
            play.seq += 1;
            let mut record = record(play.seq, second, "web", 1_000, None);
            let Body::Result(sample) = &mut record.body else { unreachable!() };
            let tls = Tls { version: String::new(), cipher: String::new(), certificate };
            sample.tls = Some(Box::new(tls));
            let text = "web:443: its certificate has expired".to_string();
            let failure = Failure { why: FailureKind::Mismatch, text };
            sample.failure = (has_expired && is_refused).then_some(failure);
            play.board.record(&name("a"), E, &record, |at| at, at(second));
            play.settle(second);
            play.settle(second + 7);
            events.extend(play.announced());
        }
        let has = |start: &str| events.iter().any(|event| event.starts_with(start));
        assert_eq!(has("certificate of web has expired"), !is_refused, "{events:?}");
        assert_eq!(has("web down"), is_refused, "{events:?}");
    }
}

#[test]
fn a_certificate_for_another_name_is_announced_once() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    let events = shows(&mut play, 10, 99 * DAY, Some(Flaw::OtherName));
    assert_eq!(events, ["certificate of web is for another name"]);
    assert_eq!(shows(&mut play, 20, 99 * DAY, Some(Flaw::OtherName)), [""; 0]);
    let look = BoardView { board: &play.board, now: at(20) };
    assert_eq!(look.failing(), [Subject::Certificate(name("web"))]);
    let fact = look.fact(&Subject::Certificate(name("web")));
    assert_eq!(fact, Some(Condition::Certificate.since(at(10))));
    assert_eq!(play.row(20, "a", "web").state, State::Up);
}

#[test]
fn the_incident_of_a_certificate_ends_when_the_target_works_without_one() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    let subject = Subject::Certificate(name("web"));
    shows(&mut play, 10, 99 * DAY, Some(Flaw::OtherName));
    let withheld =
        |play: &Play| BoardView { board: &play.board, now: at(60) }.withheld_fact(&subject);
    assert_eq!(withheld(&play), Some(Condition::Certificate.since(at(10))));
    play.rows(20, "a", "+ +");
    assert_eq!(withheld(&play), Some(Condition::Fine.since(at(60))));
}

#[test]
fn a_tls_version_that_the_agent_lacks_is_no_outage() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    play.rows(0, "a", "+ +");
    for second in [20, 30, 40, 50] {
        play.seq += 1;
        let mut record =
            record(play.seq, second, "web", 1_000, Some("the server does not support TLS 1.2"));
        if let Body::Result(Sample { failure: Some(failure), .. }) = &mut record.body {
            failure.why = FailureKind::Unsupported;
        }
        play.board.record(&name("a"), E, &record, |at| at, at(second));
        play.settle(second);
    }
    let row = play.row(50, "a", "web");
    assert_eq!((row.state, &*row.text), (State::Unknown, "the server does not support TLS 1.2"));
    assert_eq!(RecentStats::from_results(&row.recent).failed.0, 0);
    assert_eq!(play.announced(), [""; 0]);
    play.rows(60, "a", "x x");
    assert_eq!(play.announced(), [""; 0]);
    play.rows(80, "a", "x");
    assert_eq!(play.announced(), ["web down at a: connect: timed out"]);
}

#[test]
fn a_bad_certificate_that_outlasts_a_pause_is_announced_again() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    for start in [10, 100] {
        let events = shows(&mut play, start, 99 * DAY, Some(Flaw::OtherName));
        assert_eq!(events, ["certificate of web is for another name"], "{start}");
        for (second, paused) in [(start + 10, true), (start + 20, false)] {
            play.fleet.targets[0].paused = paused;
            play.fleet.update_catalogue(at(second));
            play.show(second);
            play.settle(second);
        }
    }
}

#[test]
fn an_edit_keeps_the_certificate_only_if_the_target_may_still_use_tls() {
    for (keys, is_kept) in [
        (r#""tls":true"#, true),
        (r#""script":"https""#, true),
        (r#""script":"http""#, true),
        (r#""slow":"1s""#, false),
    ] {
        let mut play = Play::new(&["a"], &["web"], MAJORITY);
        shows(&mut play, 10, 99 * DAY, None);
        let text = format!(r#"{{"targets":[{{"name":"web","address":"10.0.0.7:1",{keys}}}]}}"#);
        let edited = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        play.fleet.targets = edited.targets;
        play.show(11);
        assert_eq!(play.row(11, "a", "web").certificate.is_some(), is_kept, "{keys}");
    }
}

#[test]
fn an_alert_names_the_worst_problem_of_a_certificate() {
    for (second, flaw, expected) in [
        (DAY - 1, None, Problem::CertificateExpiring),
        (DAY - 1, Some(Flaw::OtherName), Problem::CertificateInvalid),
        (DAY, None, Problem::CertificateExpired),
        (DAY + 1, Some(Flaw::OtherName), Problem::CertificateExpired),
    ] {
        let mut play = Play::new(&["a"], &["web"], MAJORITY);
        shows(&mut play, 10, DAY, flaw);
        let change = Change::new(
            Subject::Certificate(name("web")),
            Condition::Fine.since(at(0)),
            Condition::Certificate.since(at(10)),
        );
        let event =
            BoardView { board: &play.board, now: at(second) }.event(change, &Selection::default());
        assert_eq!(event.problem, Some(expected), "{second} {flaw:?}");
    }
}

#[test]
fn a_bad_certificate_that_comes_back_stands_until_it_has_been_absent_for_an_hour() {
    let (bad, good) = (5 * DAY, 99 * DAY);
    let (warning, all_clear) = ("certificate of web ends in 4 days", "certificate of web is valid");
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    for (second, until, expected) in [
        (10, bad, Some(warning)),
        // This looks like an ordinary renewal.
        (20, good, Some(all_clear)),
        (30, bad, Some(warning)),
        (40, good, None),
        (50, good + DAY, None),
        (3_000, bad, None),
        (3_010, good, None),
        (6_600, good, None),
        (6_610, good, Some(all_clear)),
    ] {
        let events = shows(&mut play, second, until, None);
        assert_eq!(events.len(), usize::from(expected.is_some()), "{second}: {events:?}");
        assert!(events.concat().starts_with(expected.unwrap_or_default()), "{second}: {events:?}");
    }
}

#[test]
fn turning_the_warnings_off_is_not_logged_as_a_renewal() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    assert_eq!(shows(&mut play, 10, 5 * DAY, None).len(), 1);
    play.fleet.targets[0].settings.cert_days = Some(0);
    play.show(20);
    let events = shows(&mut play, 30, 5 * DAY, None);
    assert!(matches!(&events[..], [event] if event.contains("no longer watched")), "{events:?}");
}
