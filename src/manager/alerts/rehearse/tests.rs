//! Tests for the detection of missed outages and for the text output.

use super::*;
use crate::fleet::{KeyRule, parse_fleet};
use crate::model::alert::{AlertEvent, Change, Condition};
use crate::model::record::{Body, ClockDetail, Record};
use crate::model::{Epoch, PathEvidence, PathFault, PathState};

const MINUTE: u64 = 60_000;
/// 2026-12-03, 02:00 UTC.
const TWO: Wall = Wall(1_796_263_200_000);

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

/// Builds a notification with one event, sent `at` minutes after [`TWO`].
fn message(at: u64, change: Change, text: &str) -> Notification {
    let event = AlertEvent::new(change, text.into());
    Notification {
        id: String::new(),
        at: after(at),
        alert: name("phone"),
        manager: name("main"),
        test: false,
        listed_max: None,
        saved_subject: None,
        events: vec![event],
    }
}

fn after(minutes: u64) -> Wall {
    Wall(TWO.0 + minutes * MINUTE)
}

fn down(target: &str, from: u64) -> Notification {
    let (was, is) = (Condition::Fine.since(TWO), Condition::Down.since(after(from)));
    message(from + 1, Change::new(Subject::Target(name(target)), was, is), "down: refused")
}

fn up(target: &str, from: u64, until: u64) -> Notification {
    let (was, is) = (Condition::Down.since(after(from)), Condition::Fine.since(after(until)));
    message(until + 1, Change::new(Subject::Target(name(target)), was, is), "up again")
}

fn compared(now: Vec<Notification>, with_file: Vec<Notification>) -> ReceiverComparison {
    ReceiverComparison { receiver: name("phone"), current: Some(now), candidate: Some(with_file) }
}

#[test]
fn unreported_outages_are_missed() {
    let all = || vec![down("db", 0), up("db", 0, 5), down("web", 9), down("db", 20)];
    let missed = |now, with_file| {
        let missed = compared(now, with_file).missed_outages().into_iter();
        missed.map(|outage| (outage.target.to_string(), outage.span.from)).collect::<Vec<_>>()
    };
    let [first, web, second] =
        [("db", 0), ("web", 9), ("db", 20)].map(|(target, at)| (target.to_string(), after(at)));
    assert_eq!(missed(all(), all()), []);
    assert_eq!(missed(all(), Vec::new()), [first.clone(), web.clone(), second.clone()]);
    assert_eq!(missed(Vec::new(), all()), []);
    // An outage counts as reported even if only its end is, or if it is reported later.
    assert_eq!(missed(all(), vec![up("db", 0, 5)]), [web.clone(), second.clone()]);
    assert_eq!(missed(all(), vec![down("db", 3)]), std::slice::from_ref(&web));
    assert_eq!(missed(all(), vec![down("db", 6)]), [first, web.clone()]);
    // A target that was slow has had no outage.
    let (was, is) = (Condition::Slow.since(after(1)), Condition::Fine.since(after(2)));
    let slow = Change::new(Subject::Target(name("db")), was, is);
    assert_eq!(missed(vec![message(9, slow, "")], Vec::new()), []);
    // A change from down to slow ends the outage.
    let (was, is) = (Condition::Down.since(after(9)), Condition::Slow.since(after(10)));
    let slow = Change::new(Subject::Target(name("web")), was, is);
    assert_eq!(missed(vec![down("web", 9), message(10, slow, "")], vec![down("web", 11)]), [web]);
    // This outage had already ended when it was reported.
    let past = Change::outage(name("db"), after(1), after(2));
    assert_eq!(missed(all(), vec![message(9, past, "")]).len(), 2);
}

#[test]
fn a_text_has_counts_messages_and_missed_outages() {
    let now = vec![down("db", 0), up("db", 0, 2), down("web", 9), up("web", 9, 24)];
    let window = Span { from: Wall(0), until: after(60) };
    let receivers = vec![compared(now, vec![down("web", 9)])];
    let rehearsal = Rehearsal { window, first_arrival: Some(TWO), receivers };
    let expected = "\
Messages that a\\x0ab would have sent from 2026-12-03 02:00 UTC to 2026-12-03 03:00 UTC

RECEIVER  NOW  WITH FILE
phone       4          1

Urgent for phone: 1, instead of 2

2026-12-03 02:10 UTC  phone (urgent)  down: refused

phone would not have been notified of 1 outage (longest first):
2026-12-03 02:00 UTC  db  2m
";
    assert_eq!(rehearsal.text(Some(("a\nb", ["NOW", "WITH FILE"])), &Default::default()), expected);
    let nothing = Rehearsal { first_arrival: None, ..rehearsal };
    assert_eq!(nothing.text(None, &Default::default()), "There are no results from that time.\n");
}

#[test]
fn a_cut_of_the_managers_line_is_not_blamed_on_the_branches() {
    let text = r#"{"local": true, "agents": [{"name": "shop", "dials_in": true}], "alerts": [{"name": "phone", "run": ["/log"]}]}"#;
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    let lost = LinkState {
        since: after(11),
        last_seen: Some(after(10)),
        last_error: "no response".into(),
        ..LinkState::default()
    };
    let back = LinkState { connected: true, since: after(21), ..LinkState::default() };
    let link_changes =
        [lost, back].map(|state| LinkChange { at: state.since, agent: name("shop"), state });
    let cut = PathFault { since: after(10), evidence: PathEvidence::Provider };
    let silences = Silences::default();
    for (fault, blamed) in [(Some(cut), "local"), (None, "shop")] {
        let mut manager = ReplayManager::new(&fleet, &silences, &link_changes, TWO);
        for minute in 0..30 {
            let path = PathState {
                line: fault.filter(|_| (10..20).contains(&minute)),
                ..PathState::default()
            };
            let body = Body::Clock {
                boot: "one".into(),
                up_ms: minute * MINUTE,
                detail: ClockDetail::Path(path),
            };
            let record = Record { seq: minute + 1, at: after(minute), body };
            manager.receive(
                &name("local"),
                &Arrival { at: record.at, ahead_ms: 0, epoch: Epoch(1), record },
            );
        }
        let sent = manager.into_sent_since(TWO);
        let events = sent["phone"].iter().flat_map(|message| &message.events);
        let names: Vec<&str> = events.map(|event| event.subject.name().as_str()).collect();
        assert_eq!(names, [blamed; 2], "{sent:#?}");
    }
}

#[test]
fn a_held_outage_of_a_site_is_sent_on_time_although_no_record_arrives() {
    let text = r#"{"agents": [{"name": "shop", "dials_in": true, "outage_after": "10m"}], "alerts": [{"name": "phone", "run": ["/log"]}]}"#;
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    let state = LinkState {
        since: after(11),
        last_seen: Some(after(10)),
        last_error: "no response".into(),
        ..LinkState::default()
    };
    let link_changes = [LinkChange { at: state.since, agent: name("shop"), state }];
    let silences = Silences::default();
    let mut manager = ReplayManager::new(&fleet, &silences, &link_changes, TWO);
    manager.advance_to(after(60));
    let sent = manager.into_sent_since(TWO);
    let times: Vec<Wall> = sent["phone"].iter().map(|message| message.at).collect();
    assert!(matches!(times[..], [at] if (after(20)..after(21)).contains(&at)), "{sent:#?}");
}
