//! Tests the subjects and JSON encoding of alerts, and the rejection of invalid ones.

use super::super::EventKind;
use super::*;
use crate::base::json::parse;

const DB: &str = r#"{"kind":"down","target":"db","address":"10.0.0.7:5432","state":"down","was":"up","since":1763820000123,"why":"refused","text":"db (10.0.0.7:5432) is down","agents":[{"name":"attic","state":"down","why":"refused"},{"name":"cellar","state":"unknown"}]}"#;

/// A message with these events, each given as JSON.
fn message(events: &[&str]) -> Notification {
    let (count, events) = (events.len(), events.join(","));
    let line = format!(
        r#"{{"id":"00000000000000ff-7","at":1763820010000,"alert":"ops","manager":"hq","count":{count},"events":[{events}]}}"#
    );
    Notification::read(&parse(line.as_bytes()).unwrap()).expect(&line)
}

/// An event as JSON. `more` has further fields, which come after `text`.
fn event(kind: &str, subject: (&str, &str), (state, was): (&str, &str), more: &str) -> String {
    let (key, name) = subject;
    format!(
        r#"{{"kind":"{kind}","{key}":"{name}","state":"{state}","was":"{was}","since":1,"text":"{name} tells",{more}"agents":[]}}"#
    )
}

fn target(name: &str, state: &str, was: &str, more: &str) -> String {
    let kind = EventKind::from_word(state).map_or("up", EventKind::as_str);
    event(kind, ("target", name), (state, was), more)
}

fn agent(name: &str, state: &str, was: &str, more: &str) -> String {
    event("agent", ("agent", name), (state, was), more)
}

fn subject(events: &[String]) -> String {
    let events: Vec<&str> = events.iter().map(String::as_str).collect();
    message(&events).subject()
}

#[test]
fn a_subject_groups_names_by_their_new_state() {
    let up = |name: &str| target(name, "up", "down", "");
    let down = |name: &str| target(name, "down", "up", "");
    let pi = agent("pi", "uplink down", "connected", "");
    let certificate = event("certificate", ("target", "web"), ("good", "certificate"), "");
    let many: Vec<String> = ["a", "b", "c", "d", "e", "f", "g"].map(down).into();
    for (events, expected) in [
        (vec![DB.to_string()], "db down"),
        (vec![down("db"), up("mail"), down("web"), pi], "db, web down; mail up; pi uplink down"),
        (vec![certificate], "web certificate"),
        (many, "a, b, c, d, e and 2 more down"),
    ] {
        assert_eq!(subject(&events), expected);
    }
    let test = Notification { test: true, ..message(&[DB]) };
    assert_eq!(test.subject(), "test of alert ops by hq");
}

#[test]
fn a_message_is_read_back_from_json_unchanged() {
    let hostile = "a\u{1b}[2J \"q\" \\ \n\r\t\0\u{7f}\u{9b}1m \u{202e}fdp\u{2028}é水😀";
    let lasted = target("db", "up", "down", r#""lasted_ms":1,"#);
    let pi = agent("pi", "uplink down", "connected", "");
    for test in [false, true] {
        for events in [vec![DB], vec![&lasted], vec![&pi, DB, &lasted]] {
            let mut message = Notification { test, ..message(&events) };
            message.events[0].text = hostile.to_string();
            message.id = format!("{hostile}7");
            let line = message.json();
            assert_eq!(line, text::escape(&line), "some characters are not escaped");
            let value = parse(line.as_bytes()).unwrap();
            assert_eq!(Notification::read(&value), Ok(message.clone()));
            let shown =
                [value.get("subject"), value.get("text")].map(|v| v.unwrap().str().unwrap());
            assert_eq!(shown, [message.subject(), message.text()]);
            let count = value.get("count").unwrap().u64();
            assert_eq!(count, Some(events.len() as u64));
            for line in message.text().lines() {
                assert_eq!(line, text::escape(line));
            }
            assert_eq!(message.text().lines().count(), events.len());
        }
    }
}

#[test]
fn invalid_messages_are_rejected() {
    let good = message(&[DB]).json();
    let read = |line: &str| Notification::read(&parse(line.as_bytes()).unwrap());
    assert!(read(&good).is_ok());
    for (part, instead) in [
        (r#""id":"00000000000000ff-7","#, ""),
        (r#""at":1763820010000"#, r#""at":"now""#),
        (r#""alert":"ops""#, r#""alert":"o p s""#),
        (r#""kind":"down""#, r#""kind":"sideways""#),
        (r#""target":"db""#, r#""targets":"db""#),
        (r#""target":"db""#, r#""target":7"#),
        (r#""address":"10.0.0.7:5432""#, r#""address":"10.0.0.7""#),
        (r#""state":"down","was""#, r#""was""#),
        (r#""since":1763820000123"#, r#""since":-1"#),
        (r#""why":"refused","text""#, r#""why":"tired","text""#),
        (r#""name":"attic""#, r#""name":"""#),
    ] {
        let bad = good.replacen(part, instead, 1);
        assert_ne!(bad, good, "{part}");
        assert!(read(&bad).is_err(), "{bad}");
    }
    let (before, _) = good.split_once(r#""events":["#).unwrap();
    assert!(read(&format!(r#"{before}"events":[]}}"#)).is_err());
    assert!(read("null").is_err());
}
