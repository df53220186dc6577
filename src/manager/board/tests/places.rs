//! Tests targets that are up from only some locations.

use std::time::Duration;

use super::*;
use crate::model::alert::Subject;
use crate::model::{Certificate, Tls};

const MINUTE: u64 = 60;

/// Results of all agents every minute: a letter for each, `+` answers, `x` fails.
fn minutes(play: &mut Play, minutes: std::ops::Range<u64>, letters: &str) {
    for minute in minutes {
        for (agent, letter) in ["a", "b", "c"].iter().zip(letters.chars()) {
            play.one(minute * MINUTE, agent, "web", letter == '+');
        }
    }
}

fn three() -> Play {
    let mut play = Play::new(&["a", "b", "c"], &["web"], MAJORITY);
    play.fleet.defaults.settings.interval = Some(Duration::from_secs(MINUTE));
    play.show(0);
    play
}

#[test]
fn a_target_that_a_place_cannot_reach_for_ten_minutes_is_partly_up() {
    let mut play = three();
    minutes(&mut play, 1..5, "+++");
    minutes(&mut play, 5..15, "++x");
    assert_eq!(play.announced(), [""; 0]);
    minutes(&mut play, 15..65, "++x");
    assert_eq!(play.announced(), ["web up, but not from c: connect: timed out"]);
    let now = at(65 * MINUTE);
    let snapshot = play.board.snapshot(now);
    let overall = snapshot.rows[0].overall;
    assert_eq!((overall.state, overall.partial_outage_since), (State::Up, Some(at(5 * MINUTE))));

    // It is a fact of its own: who is notified of outages gets nothing.
    let places = Subject::Locations(name("web"));
    let look = BoardView { board: &play.board, now };
    assert_eq!(look.failing(), std::slice::from_ref(&places));
    assert_eq!(look.fact(&places), Some(Condition::Partly.since(at(5 * MINUTE))));
    assert_eq!(look.fact(&Subject::Target(name("web"))).unwrap().condition, Condition::Fine);

    // An audience that may not see the agent isn't told its name.
    let change = Change::new(places, Condition::Fine.since(at(0)), Condition::Partly.since(now));
    let event = look.event(change, &Selection::of_group(&name("shop")));
    assert_eq!((&*event.text, event.agents.len()), ("web up, but not from others: no answer", 0));

    // A restart repeats nothing.
    let mut again = three();
    let mut agents = play.board.stored_agents(at(65 * MINUTE));
    // The states of rows only supplement a history.
    agents.iter_mut().for_each(|agent| agent.rows.states.clear());
    again.board = play.board.restarted(&play.fleet, &agents, &|_| Vec::new(), at(65 * MINUTE));
    minutes(&mut again, 65..80, "++x");
    assert_eq!(again.announced(), [""; 0]);

    minutes(&mut play, 65..70, "+++");
    assert_eq!(play.announced(), ["web up from all 3 agents after 1 h 1 min"]);
    assert_eq!(play.board.snapshot(now).rows[0].overall.partial_outage_since, None);
}

#[test]
fn an_agent_that_has_left_says_nothing_of_a_target() {
    for (failing, expected) in [(5, &[][..]), (25, &["web up, but not from c: connect: timed out"])]
    {
        let mut play = three();
        minutes(&mut play, 1..5, "+++");
        minutes(&mut play, 5..5 + failing, "++x");
        minutes(&mut play, 5 + failing..60, "++");
        assert_eq!(play.announced(), expected);
        let now = at(60 * MINUTE);
        assert_eq!(play.board.snapshot(now).rows[0].overall.partial_outage_since, None);
        // So nobody is reminded of it.
        let fact = BoardView { board: &play.board, now }.fact(&Subject::Locations(name("web")));
        assert!(fact.is_none_or(|fact| fact.condition == Condition::Fine), "{fact:?}");
    }
}

#[test]
fn a_target_that_is_down_is_not_partly_up() {
    let mut play = three();
    minutes(&mut play, 1..5, "+++");
    minutes(&mut play, 5..20, "++x");
    play.announced();
    minutes(&mut play, 20..40, "xxx");
    let [down] = &play.announced()[..] else { panic!("one event") };
    assert!(down.starts_with("web down from "), "{down}");
    assert_eq!(play.board.snapshot(at(40 * MINUTE)).rows[0].overall.partial_outage_since, None);
    let look = BoardView { board: &play.board, now: at(40 * MINUTE) };
    assert_eq!(look.fact(&Subject::Locations(name("web"))), None);
}

/// A result of an agent that sees a certificate of this issuer. That of `www` is behind a redirect.
fn shows(play: &mut Play, minute: u64, agent: &str, issuer: &str) {
    let certificate = Certificate {
        until: at(99 * 86_400),
        from: None,
        issuer: issuer.to_string(),
        flaw: None,
        trust: None,
        redirect: (issuer == "www").then(|| "www.web".to_string()),
    };
    let (version, cipher) = ("TLS 1.3".to_string(), "X".to_string());
    play.seq += 1;
    let mut record = record(play.seq, minute * MINUTE, "web", 1_000, None);
    if let Body::Result(sample) = &mut record.body {
        sample.tls = Some(Box::new(Tls { version, cipher, certificate: Some(certificate) }));
    }
    play.board.record(&name(agent), E, &record, |at| at, at(minute * MINUTE));
    play.settle(minute * MINUTE);
}

#[test]
fn certificates_of_different_servers_in_a_redirect_chain_are_not_compared() {
    let mut play = three();
    for minute in 1..30 {
        for (agent, issuer) in [("a", "own"), ("b", "www"), ("c", "own")] {
            shows(&mut play, minute, agent, issuer);
        }
        assert_eq!(play.announced(), [""; 0], "{minute}");
    }
}

#[test]
fn different_certificates_at_one_time_are_told() {
    let mut play = three();
    for minute in 1..30 {
        // A renewed one comes to each place with its next probe.
        let renewed = if minute < 10 { "old" } else { "new" };
        shows(&mut play, minute, "a", renewed);
        shows(&mut play, minute, "b", if minute < 15 { renewed } else { "proxy" });
        shows(&mut play, minute, "c", renewed);
        let expected = ["web up, but with a different certificate from b"];
        let is_due = minute == 25;
        assert_eq!(play.announced(), expected[..usize::from(is_due)], "{minute}");
    }
}

#[test]
fn a_clock_step_does_not_shorten_the_wait_for_different_certificates() {
    let mut play = three();
    for minute in [1, 2, 63] {
        if minute == 63 {
            play.board.shift_times(3_600_000);
        }
        for (agent, issuer) in [("a", "own"), ("b", "proxy"), ("c", "own")] {
            shows(&mut play, minute, agent, issuer);
        }
        assert_eq!(play.announced(), [""; 0], "{minute}");
    }
}
