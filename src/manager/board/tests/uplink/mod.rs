//! Tests an agent that loses its uplink, including across a manager restart. In the scripts, `o`
//! means that the agent reports having no network.

mod messages;
mod power_cuts;
mod promises;
mod repeats;
mod transcripts;
mod tunnels;

use super::*;

impl Play {
    /// Each target is on a host of its own.
    fn spread(mut self) -> Play {
        for (target, host) in self.fleet.targets.iter_mut().zip(1..) {
            target.address = format!("10.0.2.{host}:80").parse().unwrap();
        }
        self.show(0);
        self
    }

    fn restart_and_connect(&mut self, second: u64) {
        self.restart(second);
        self.link("a", second, true);
        self.announced();
    }
}

#[test]
fn a_restart_reports_nothing_behind_a_target_that_is_still_down() {
    // db and nas depend on the router. Their results come first.
    let mut play = Play::new(&["a"], &["db", "nas", "router"], MAJORITY)
        .depends("db", &["router"])
        .depends("nas", &["router"]);
    play.rows(10, "a", "+++ xxx xxx xxx");
    assert_eq!(play.announced(), ["router down at a: connect: timed out"]);
    play.restart_and_connect(60);
    for second in [61, 63, 66] {
        play.rows(second, "a", "xx.");
    }
    for second in [67, 69, 72, 77] {
        play.rows(second, "a", "xxx");
    }
    assert_eq!(play.announced(), [""; 0]);
    assert_eq!(play.verdict(78, "db"), State::Unreachable);
    play.rows(80, "a", "+++ +++");
    // Without a history, most of the minute counts as not measured.
    assert_eq!(play.announced(), ["router up at a after 23 s"]);
}

#[test]
fn a_restart_reports_nothing_while_an_anchor_is_still_down() {
    // db, gateway.
    let mut play = Play::new(&["a"], &["db", "gateway"], MAJORITY).anchored("a", &["gateway"]);
    play.rows(10, "a", "++ xx xx xx");
    assert_eq!(play.announced(), ["Internet at a is down; no answer from gateway"]);
    play.restart_and_connect(60);
    for second in [61, 63, 66] {
        play.rows(second, "a", "x.");
    }
    play.rows(67, "a", "xx xx xx");
    assert_eq!(play.announced(), [""; 0]);
}

#[test]
fn what_fails_while_an_agent_has_no_network_is_no_outage() {
    for (what, rows, expected) in [
        ("the network fails, and is back", "++++ oooo oooo oooo oooo ++++ ++++", &[][..]),
        (
            "one target is down afterwards",
            "++++ oooo oooo oooo x+++ x+++ x+++",
            &["db down at a: connect: timed out"],
        ),
        (
            "one was down before",
            "++++ x+++ x+++ x+++ oooo oooo oooo ++++ ++++",
            &["db down at a: connect: timed out", "db up at a after 30 s"],
        ),
        (
            "a site",
            "++++ xx++ xx++ xx++",
            &["db down at a: connect: timed out", "mail down at a: connect: timed out"],
        ),
    ] {
        let mut play = Play::new(&["a"], &["db", "mail", "nas", "web"], MAJORITY).spread();
        play.rows(10, "a", rows);
        assert_eq!(play.announced(), expected, "{what}");
        play.restart_and_connect(200);
        assert_eq!(play.announced(), [""; 0], "{what}");
    }
}

/// Earlier agents do not say whether it was their network.
#[test]
fn what_an_earlier_agent_sees_fail_at_once_is_no_outage() {
    for (what, rows, expected) in [
        ("the network fails, and is back", "++++ ???? ???? ???? ???? ++++ ++++", &[][..]),
        ("for a moment", "++++ ???? ++++ ++++", &[]),
        (
            "a target is down afterwards",
            "++++ ???? ???? ???? ?+++ ?+++ ?+++ ?+++",
            &["db down at a: connect: timed out"],
        ),
        (
            "half of a site",
            "++++ ??++ ??++ ??++",
            &["db down at a: connect: timed out", "mail down at a: connect: timed out"],
        ),
        (
            "three of four",
            "++++ ???+ ???+ ???+ ???+",
            &[
                "db down at a: connect: timed out",
                "mail down at a: connect: timed out",
                "nas down at a: connect: timed out",
            ],
        ),
    ] {
        let mut play = Play::new(&["a"], &["db", "mail", "nas", "web"], MAJORITY).spread();
        play.rows(10, "a", rows);
        assert_eq!(play.announced(), expected, "{what}");
    }
}

#[test]
fn with_anchors_only_these_tell_of_the_uplink() {
    for (rows, expected) in [
        // The gateway answers, whatever the agent makes of the others.
        (
            "+++ o+o o+o o+o",
            &[
                "db down at a: no network: connect: timed out",
                "web down at a: no network: connect: timed out",
            ][..],
        ),
        ("+++ xxx xxx xxx", &["Internet at a is down; no answer from gateway"]),
        ("+++ ??? ??? ???", &["Internet at a is down; no answer from gateway"]),
    ] {
        let play = Play::new(&["a"], &["db", "gateway", "web"], MAJORITY).spread();
        let mut play = play.anchored("a", &["gateway"]);
        play.rows(10, "a", rows);
        assert_eq!(play.announced(), expected, "{rows}");
    }
}

#[test]
fn an_agent_says_since_when_it_has_no_network() {
    let mut play = Play::new(&["a", "b"], &["db", "nas", "web"], MAJORITY).spread();
    play.rows(10, "a", "+++ oo+");
    let mut says = |second: u64, offline: Option<Wall>| {
        let link = LinkState { connected: true, since: at(0), offline, ..LinkState::default() };
        play.board.set_link(&name("a"), link, at(second));
        play.settle(second);
        play.announced()
    };
    assert_eq!(says(20, Some(at(12))), ["Internet at a is down; no answer from db, nas"]);
    // It was restarted.
    assert_eq!(says(30, None), [""; 0]);
    assert_eq!(says(42, Some(Wall(0))), ["a is back after 30 s"]);
}

#[test]
fn a_restored_state_is_no_fact_for_alerts_until_an_agent_confirms_it() {
    for letters in ["+ + +", "x x x"] {
        let mut play = Play::new(&["a"], &["web"], MAJORITY);
        play.rows(10, "a", letters);
        let failure = letters.contains('x').then_some("no");
        play.restart_with(
            35,
            &[1, 2, 3].map(|seq| record(seq, 10 * seq, "web", 1_000, failure)),
            |_| {},
        );
        play.link("a", 35, true);
        let is_fact = |play: &mut Play, second| {
            play.settle(second);
            let view = BoardView { board: &play.board, now: at(second) };
            view.fact(&Subject::Target(name("web"))).is_some()
        };
        assert!(!is_fact(&mut play, 36) && !play.board.is_up(&name("web")), "{letters}");
        play.rows(40, "a", &letters[..1]);
        assert!(is_fact(&mut play, 41), "{letters}");
    }
}
