//! Tests the vote of an agent that probes its own address.

use std::time::Duration;

use super::*;
use crate::model::record::ClockDetail;

/// Returns a board on which `host` and `pc` probe `web`, with the default quorum unless it `is_explicit`.
fn play(host: &str, is_explicit: bool) -> Play {
    let mut play = Play::new(&["pc", "pi"], &["web"], MAJORITY);
    play.fleet.agents[1].name = name(host);
    if !is_explicit {
        play.fleet.defaults.settings.down_when = None;
    }
    play.show(0);
    play.link(host, 0, true);
    play
}

/// Plays a letter of each agent every ten seconds: `x` fails, `+` succeeds, and `o` does so after a note
/// about its own address. `O` and `P` are `o` and `+` after a restart of the agent.
fn run(play: &mut Play, from: u64, results: [(&str, &str); 2]) {
    for index in 0..results[0].1.len() {
        let second = from + 10 * index as u64;
        for (agent, letters) in results {
            let letter = letters.as_bytes()[index];
            let mut bodies = Vec::new();
            if letter.is_ascii_uppercase() {
                let address = "10.0.0.7:1".parse().unwrap();
                let interval = Duration::from_secs(10);
                bodies.push(Body::Began { target: name("web"), address, interval, resumed: true });
            }
            if letter.eq_ignore_ascii_case(&b'o') {
                let text = "reached at the agent's own address".to_string();
                bodies.push(Body::Clock {
                    boot: String::new(),
                    up_ms: 0,
                    detail: ClockDetail::Note { target: name("web"), text },
                });
            }
            for body in bodies {
                play.seq += 1;
                let record = Record { seq: play.seq, at: at(second), body };
                play.board.record(&name(agent), E, &record, |at| at, at(second));
            }
            play.one(second, agent, "web", letter != b'x');
        }
    }
}

#[test]
fn a_machine_does_not_outvote_an_agent_that_used_to_reach_it() {
    for (what, host, is_explicit, own, other, expected) in [
        ("unplugged", "pi", false, "O+++++++", "++xxxx++", Some((30, 70))),
        ("restarted", "pi", false, "O++O++++", "++xxxx++", Some((30, 70))),
        ("upgraded during it", "pi", false, "P++O++++", "++xxxx++", Some((40, 70))),
        ("upgraded after it", "pi", false, "P++++++O", "++xxxx++", None),
        ("moved away", "pi", false, "OP++++++", "++xxxx++", None),
        ("never reached", "pi", false, "O+++++++", "xxxxxx++", None),
        ("each has the address", "pi", false, "O+++++++", "O+xxxx++", None),
        ("explicit quorum", "pi", true, "O+++++++", "++xxxx++", None),
        ("the manager's agent", "local", false, "O+++++++", "++xxxx++", None),
    ] {
        let mut play = play(host, is_explicit);
        run(&mut play, 10, [(host, own), ("pc", other)]);
        let outages = play.board.timeline(&name("web")).unwrap().outages();
        let expected = expected.map(|(from, until)| Span { from: at(from), until: at(until) });
        assert_eq!(outages, Vec::from_iter(expected), "{what}");
        assert_eq!(play.announced().len(), 2 * outages.len(), "{what}");
    }
}

#[test]
fn an_outage_outlasts_a_restart_that_replays_only_failures() {
    let mut before = play("pi", false);
    run(&mut before, 10, [("pi", "O+++"), ("pc", "+xxx")]);
    let mut after = play("pi", false);
    run(&mut after, 9_000, [("pi", "+++o"), ("pc", "xxxx")]);
    let mut saved = before.board.saved_rows(&name("pc"));
    saved.states.clear();
    after.board.restore_rows(&name("pc"), &saved, Wall(0));
    after.settle(9_031);
    assert_eq!(
        after.board.timeline(&name("web")).unwrap().latest(),
        Some((State::Down, at(9_000)))
    );
}

#[test]
fn a_pause_forgets_neither_whose_address_it_is_nor_who_has_reached_it() {
    let mut play = play("pi", false);
    run(&mut play, 10, [("pi", "O+"), ("pc", "++")]);
    for (second, is_paused) in [(25, true), (26, false)] {
        play.fleet.targets[0].paused = is_paused;
        play.show(second);
    }
    run(&mut play, 30, [("pi", "++++"), ("pc", "xxxx")]);
    assert_eq!(play.verdict(61, "web"), State::Down);
}
