//! Tests agent events and event retention.

use super::*;
use crate::manager::board::event::EVENTS_MAX;

fn linked(second: u64) -> LinkState {
    LinkState { connected: true, since: at(second), ..LinkState::default() }
}

fn away(second: u64, text: &str) -> LinkState {
    LinkState { since: at(second), last_error: text.to_string(), ..LinkState::default() }
}

#[test]
fn only_changes_of_a_link_make_events() {
    let mut b = Board::default();
    b.watch(&[(name("attic"), vec![])]);
    let trouble = |spool: &str, rejected: Option<&str>| LinkState {
        spool_error: spool.to_string(),
        rejected: rejected.map(str::to_string),
        ..linked(200)
    };
    for (second, link) in [
        (0, away(0, "")),
        (1, away(0, "refused")),
        (2, away(0, "timed out")),
        (20, linked(20)),
        (30, linked(20)),
        (31, away(31, "")),
        (32, away(31, "closed by the agent")),
        (200, linked(200)),
        (201, trouble("disk full", Some("targets[0].name: empty"))),
        (202, trouble("disk full", None)),
        (203, trouble("", None)),
        (300, LinkState { unresolved: 12, ..linked(200) }),
        (301, LinkState { unresolved: 9, ..linked(200) }),
        (340, linked(200)),
    ] {
        b.set_link(&name("attic"), link, at(second));
    }
    b.set_link(&name("nobody"), linked(1), at(204));
    let events: Vec<_> = b.events_after(0).iter().map(|e| e.text.clone()).collect();
    assert_eq!(
        events,
        [
            "no contact with agent attic: refused",
            "attic is back after 20 s",
            "no contact with agent attic: closed by the agent",
            "attic is back after 2 min 49 s",
            "agent attic cannot store results: disk full",
            "agent attic works again after 2 s",
            "agent attic cannot resolve the names of 12 targets: no name server responds",
            "agent attic works again after 40 s",
        ]
    );
}

#[test]
fn events_are_numbered_and_only_the_latest_are_kept() {
    let mut b = Board::default();
    for note in 0..EVENTS_MAX as u64 + 50 {
        b.log_event(format!("note {note}"), at(note));
    }
    let events = b.events_after(0);
    assert_eq!(events.len(), EVENTS_MAX);
    let last = events[EVENTS_MAX - 1].seq;
    assert_eq!(events[0].seq, last + 1 - EVENTS_MAX as u64);
    assert_eq!(b.events_after(last - 2).len(), 2);
    assert!(b.events_after(last).is_empty());
}

#[test]
fn stale_addresses_cause_one_event() {
    let mut board = Board::default();
    board.watch(&[(name("attic"), vec![])]);
    let one = LinkState { unresolved: 1, stale: vec![name("shop")], ..linked(0) };
    let two = LinkState { unresolved: 2, stale: vec![name("mail"), name("shop")], ..linked(0) };

    board.set_link(&name("attic"), linked(0), at(0));
    let earlier = board.events_after(0).len();
    for (second, link) in [(30, one), (40, two), (50, linked(0))] {
        board.set_link(&name("attic"), link, at(second));
    }
    let events: Vec<_> = board.events_after(0).iter().map(|event| event.text.clone()).collect();
    assert_eq!(
        events[earlier..],
        [
            "agent attic cannot resolve the names of 1 target: no name server responds; \
             still probing the last known addresses of shop",
            "agent attic works again after 20 s",
        ]
    );
}

#[test]
fn a_site_shows_its_worst_problem_and_when_that_began() {
    use crate::manager::evaluate::site::LineState::{Degraded, Up};
    use crate::model::wording::SiteProblem;

    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    play.settle(0);
    let mut agent = play.board.snapshot(at(0)).agents[0].clone();
    agent.uplink_down = Some(at(2));
    agent.line.since = Some(at(3));
    let degraded = SiteProblem::Poor(agent.line.place());
    for (connected, is_lost, state, is_backup, expected) in [
        (false, true, Degraded, true, Some((SiteProblem::NoContact, Some(at(1))))),
        (true, true, Degraded, true, Some((SiteProblem::InternetDown, Some(at(2))))),
        (true, false, Degraded, true, Some((degraded, Some(at(3))))),
        (true, false, Up, true, Some((SiteProblem::OnBackup, None))),
        (true, false, Up, false, None),
        (false, false, Up, false, None),
    ] {
        agent.link = Some(LinkState { connected, since: at(1), ..LinkState::default() });
        agent.is_lost = is_lost;
        agent.line.state = state;
        agent.line.is_backup = Some(is_backup);
        assert_eq!(agent.site_problem(), expected, "{agent:?}");
    }
}

#[test]
fn a_target_fails_with_its_site_and_recovers_on_its_own() {
    let mut play = Play::new(&["a"], &["printer", "till"], MAJORITY);
    let subjects = [
        Subject::Agent(name("a")),
        Subject::Target(name("printer")),
        Subject::Target(name("till")),
    ];
    let failing = |play: &Play| subjects.each_ref().map(|it| play.board.is_failing(it).unwrap());
    play.rows(10, "a", "++ x+ x+ x+");
    assert_eq!(failing(&play), [false, true, false]);
    // The till's last result is still recent.
    play.link("a", 41, false);
    assert_eq!(failing(&play), [true, true, true]);
    play.link("a", 42, true);
    play.rows(50, "a", "x+ x+ x+ x+");
    assert_eq!(failing(&play), [false, true, false]);
}

#[test]
fn a_clone_is_announced_with_the_remedy() {
    let mut play = Play::new(&["a"], &["till"], MAJORITY);
    play.board.set_link(&name("a"), LinkState { is_cloned: true, ..linked(0) }, at(10));
    let announced = play.announced().concat();
    assert!(announced.starts_with("agent a runs on two machines"), "{announced}");
    assert!(announced.ends_with("invite it under a new name"), "{announced}");
}
