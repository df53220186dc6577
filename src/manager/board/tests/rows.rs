//! Tests how a row's state and statistics are derived from records and the agent's latest states.

use std::num::NonZeroU32;
use std::time::Duration;

use super::*;
use crate::fleet::Settings;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::model::record::ClockDetail;
use crate::model::record::TargetSummary;
use crate::model::stats::{Ratio, RecentStats};

/// One agent and one target.
fn web() -> Play {
    Play::new(&["a"], &["web"], MAJORITY)
}

impl Play {
    /// Results of `web`, one every ten seconds from second `from` on: `+` answers, `~` answers
    /// slowly, `x` fails.
    fn play(&mut self, from: u64, results: &str) {
        for (i, letter) in (0..).zip(results.chars()) {
            let us = if letter == '~' { 312_000 } else { 1_000 };
            self.sees(from + 10 * i, "a", "web", us, (letter == 'x').then_some("refused"));
        }
    }

    /// Takes the agent's latest state of `web`, as of its record `seq`: last probed at `last`, and
    /// the same since `since`.
    fn now(&mut self, seq: u64, ok: bool, last: u64, since: u64, second: u64) {
        let entry = TargetNow {
            target: name("web"),
            address: "10.0.0.7:1".parse().unwrap(),
            ok,
            at: at(last),
            us: 5_000,
            since: at(since),
            failure: (!ok).then(|| (FailureKind::Refused, "refused".to_string())),
        };
        self.board.apply_latest_results(&name("a"), E, seq, &[entry], at(second));
        self.settle(second);
    }

    fn state(&mut self, second: u64) -> (State, Option<Wall>) {
        let row = self.row(second, "a", "web");
        (row.state, row.since)
    }
}

#[test]
fn a_row_has_the_figures_of_its_latest_results() {
    let mut play = web();
    play.play(10, "+xxx");
    let row = play.row(41, "a", "web");
    assert_eq!((row.us, row.why), (Some(1_000), Some(FailureKind::Timeout)));
    assert_eq!((RecentStats::from_results(&row.recent).failed, row.recent.len()), (Ratio(3, 4), 4));
    assert_eq!(row.recent[..2], [NonZeroU32::new(1_000), None]);
}

#[test]
fn one_slow_answer_after_a_cut_is_not_announced() {
    for (letters, count) in [("~++", 0), ("~~~", 1)] {
        let mut play = web();
        play.rows(10, "a", "+ + o o o");
        play.announced();
        for (second, letter) in (60..).step_by(3).zip(letters.chars()) {
            play.play(second, &letter.to_string());
        }
        play.settle(71);
        assert_eq!(play.announced().len(), count, "{letters}");
    }
}

#[test]
fn a_slow_event_says_how_long_the_answer_took() {
    let mut play = web();
    play.play(10, "+~~~++xxx~~");
    assert_eq!(
        play.announced(),
        [
            "web slow at a: 312ms, over 200ms",
            "web up at a after 30 s slow",
            "web down at a: refused",
            "web slow at a: 312ms, over 200ms, after 30 s down",
        ]
    );
    let row = play.row(111, "a", "web");
    assert_eq!((row.state, row.is_lossy), (State::Slow, false));
}

#[test]
fn a_target_that_wavers_around_its_limit_is_one_problem_and_can_still_go_down() {
    for (end, last) in [("+".repeat(31), "web up at a"), ("xxx".to_string(), "web down at a")] {
        let mut play = web();
        play.play(10, &format!("+{}{end}", "~~~+++".repeat(6)));
        let messages = play.announced();
        assert_eq!(messages.len(), 4, "{messages:?}");
        assert!(messages[3].starts_with(last), "{messages:?}");
    }
}

#[test]
fn packet_loss_makes_a_tcp_target_lossy_if_the_fleet_file_says_so() {
    for (loss, expected) in [
        (None, vec![]),
        (
            Some(10),
            vec![
                "web lossy at a: 21% packet loss (14 of the last 66 connections)",
                "web up at a after 19 min 40 s lossy",
            ],
        ),
    ] {
        let mut play = web();
        play.fleet.defaults.settings = Settings { loss, ..Settings::default() };
        play.show(0);
        for no in 1..=400 {
            // One packet in five, for a quarter of an hour.
            let us = if no <= 90 && no % 5 == 0 { 1_001_000 } else { 1_000 };
            play.sees(no * 10, "a", "web", us, None);
        }
        assert_eq!(play.announced(), expected, "{loss:?}");
    }
}

#[test]
fn the_log_has_every_outage_of_a_flapping_target_and_its_warning() {
    let mut play = web();
    let outage = ["web down at a: refused", "web up at a after 30 s"];
    play.play(10, "+++");
    play.play(40, &"xxx+++".repeat(3));
    assert_eq!(play.announced(), outage.repeat(3));
    assert!(play.row(210, "a", "web").flapping);
    play.play(220, "xxx+++");
    let warning =
        "web unstable at a: it keeps dropping out; further short outages are not reported";
    assert_eq!(play.announced(), [outage[0], outage[1], warning]);
    play.play(280, "xxx+++");
    assert_eq!(play.announced(), outage);
    play.play(340, &"+".repeat(360));
    assert_eq!(play.announced(), ["web up at a after 1 min 30 s unstable"]);
}

#[test]
fn after_an_outage_that_lasts_a_flapping_target_is_soon_up() {
    let mut play = web();
    play.play(10, &"+++xxx".repeat(3));
    play.play(190, &format!("+++{}", "x".repeat(60)));
    play.announced();
    play.play(820, "++");
    assert_eq!(play.announced(), ["web up at a after 10 min"]);
}

#[test]
fn a_row_shows_the_latest_state_while_older_records_arrive() {
    let mut play = web();
    play.play(10, "+");
    play.now(40, false, 500, 300, 505);
    assert_eq!(play.announced(), ["web down at a: refused"]);
    assert_eq!(play.state(505), (State::Down, Some(at(300))));
    // The backlog changes nothing until all of it has come.
    for (seq, second, ok) in [(2, 290, true), (3, 300, true), (39, 490, true)] {
        let record = record(seq, second, "web", 1_000, (!ok).then_some("refused"));
        play.board.record(&name("a"), E, &record, |at| at, at(506));
        assert_eq!(play.state(506), (State::Down, Some(at(300))), "{second}");
    }
    let last = record(40, 500, "web", 1_000, Some("refused"));
    play.board.record(&name("a"), E, &last, |at| at, at(507));
    assert_eq!(play.state(507).0, State::Up);
    // A state that is older than the newest record is ignored.
    play.now(39, false, 490, 300, 508);
    assert_eq!(play.state(508).0, State::Up);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn endless_outages_use_a_limited_amount_of_memory() {
    let mut play = web();
    let mut kept = |hours: std::ops::Range<u64>| {
        // An outage every four minutes.
        (hours.start * 15..hours.end * 15).for_each(|n| play.play(10 + n * 240, "xxxx++++++++"));
        let board = &play.board;
        let row = board.rows[RowNo(0)].current().clone().finish();
        let (target, known) =
            (board.rows.timelines().target(TargetNo(0)), board.targets[TargetNo(0)].outages.all());
        [row.changes.len(), target.changes.len(), known.len(), board.events_after(0).len()]
    };
    let full = kept(0..8);
    assert_eq!(kept(8..16), full);
    assert!(full.iter().all(|count| (50..=500).contains(count)), "{full:?}");
}

#[test]
fn endless_state_changes_use_a_limited_amount_of_memory() {
    let mut play = web();
    play.play(10, "+");
    for second in (60..6_000).step_by(60) {
        play.now(5, second % 180 > 0, second, second - 50, second);
    }
    let row = &play.board.rows[RowNo(0)];
    assert!(row.current().clone().finish().changes.len() <= 60);
}

#[test]
fn a_latest_state_counts_as_all_results_since_it_began() {
    // The results every ten seconds from 10 on. The agent's latest state: when it was last probed,
    // and since when it fails. How many failures in a row that makes.
    for (seen, last, since, failures) in [
        ("+", 20, 20, 1),
        ("+", 30, 20, 2),
        ("+", 34, 20, 2),
        ("+", 36, 20, 3),
        // The known failure again, later ones of the same outage, and one of the next outage.
        ("+x", 20, 20, 1),
        ("+x", 30, 20, 2),
        ("+x", 41, 20, 3),
        ("+x", 60, 60, 2),
        ("+xx", 40, 20, 3),
    ] {
        let mut play = web();
        play.play(10, seen);
        play.now(9, false, last, since, last + 1);
        let is_down = play.state(last + 1).0 == State::Down;
        assert_eq!(is_down, failures == 3, "{seen} {last} {since}");
    }
}

#[test]
fn the_state_of_a_row_survives_a_restart() {
    let known = |verdict, since| RowState {
        target: name("web"),
        verdict,
        since: at(since),
        interval_ms: None,
    };
    // The replayed results, the saved state, and the state shown.
    for (results, known, expected) in [
        ("xxx", known(State::Down, 1), (State::Down, Some(at(1)))),
        ("+xxx", known(State::Up, 1), (State::Down, Some(at(20)))),
        ("", known(State::Up, 1), (State::Stale, None)),
    ] {
        let mut play = web();
        for (seq, letter) in (1..).zip(results.chars()) {
            let record = record(seq, 10 * seq, "web", 1, (letter == 'x').then_some("refused"));
            play.board.replay_record(&name("a"), E, &record, |at| at, at(45));
        }
        let saved = crate::manager::board::SavedRows { states: vec![known], ..Default::default() };
        play.board.restore_rows(&name("a"), &saved, Wall(0));
        assert_eq!(play.state(45), expected, "{results}");
    }
}

#[test]
fn a_fleet_change_keeps_all_states_and_repeats_no_event() {
    let mut play = Play::new(&["a"], &["db", "web"], MAJORITY);
    play.rows(10, "a", "++ x+ x+ x+");
    assert_eq!(play.announced().len(), 1);
    play.fleet.targets[1].address = "10.0.0.8:443".parse().unwrap();
    play.show(45);
    play.settle(45);
    assert_eq!(play.announced(), [""; 0]);
    assert_eq!(play.verdict(46, "db"), State::Down);
    // A target with a new address keeps its state, too.
    assert_eq!(play.verdict(46, "web"), State::Up);
    play.one(50, "a", "db", true);
    play.one(60, "a", "db", true);
    assert_eq!(play.announced(), ["db up at a after 30 s"]);
}

#[test]
fn rows_are_listed_worst_first_and_in_pages() {
    let mut play = Play::new(&["x"], &["a", "b", "c", "d"], MAJORITY);
    play.rows(10, "x", "++.x ++.x ++.x");
    let names = |s: &Snapshot| -> String { s.rows.iter().map(|r| r.target.as_str()).collect() };
    assert_eq!(names(&play.board.snapshot(at(31))), "dcab");
    let page = play.board.partial_snapshot(Perspective::Screen, at(31), 1, 2);
    assert_eq!((names(&page).as_str(), page.total), ("ca", 4));
    assert_eq!(play.board.partial_snapshot(Perspective::Screen, at(31), 9, 2).rows, []);
}

#[test]
fn times_from_an_agent_with_a_wrong_clock_are_corrected() {
    let mut play = web();
    let manager_time = |at: Wall| at.offset_by(400_000);
    play.board.record(&name("a"), E, &record(1, 50, "web", 1, None), manager_time, at(460));
    assert_eq!(play.state(460), (State::Up, Some(at(450))));
    // A clock that is ahead never puts a time into the future.
    let mut play = web();
    play.board.record(&name("a"), E, &record(1, 9_000, "web", 1, None), |at| at, at(20));
    assert_eq!(play.state(21).1, Some(at(20)));
}

#[test]
fn a_summary_of_a_removed_target_is_ignored() {
    let mut play = Play::new(&["a"], &["db", "web"], MAJORITY);
    let results: Vec<(Wall, u64)> = (1..20).map(|i| (at(10 * i), 1_000)).collect();
    let of = vec![TargetSummary::from_results(name("db"), &results)];
    let summary = Record { seq: 19, at: at(200), body: Body::Summary { first: 1, of } };
    play.board.record(&name("a"), E, &summary, |at| at, at(300));
    play.fleet.targets.retain(|target| target.name == name("web"));
    play.show(301);
    let start = Body::Start { version: "0.1.0".into() };
    play.board.record(
        &name("a"),
        E,
        &Record { seq: 20, at: at(302), body: start },
        |at| at,
        at(302),
    );
    assert_eq!(play.names(), ["web"]);
}

#[test]
fn results_after_the_clock_is_set_back_follow_older_summaries() {
    let mut play = web();
    let an_hour = Duration::from_hours(1);
    let results: Vec<(Wall, u64)> = (1..20).map(|i| (at(10 * i), 1_000)).collect();
    let of = vec![TargetSummary::from_results(name("web"), &results)];
    let summary = Body::Summary { first: 1, of };
    let clock = Body::Clock { boot: "b".into(), up_ms: 9, detail: ClockDetail::Set };
    play.board.record(
        &name("a"),
        E,
        &Record { seq: 19, at: at(200), body: summary },
        |at| at,
        at(300),
    );
    let manager_time = |at: Wall| at.after(an_hour);
    let set = Record { seq: 20, at: at(210).before(an_hour), body: clock };
    play.board.record(&name("a"), E, &set, manager_time, at(300));
    for i in 0..30 {
        let mut record = record(21 + i, 300 + 10 * i, "web", 1_000, Some("refused"));
        record.at = record.at.before(an_hour);
        if let Body::Result(sample) = &mut record.body {
            sample.at = record.at;
        }
        play.board.record(&name("a"), E, &record, manager_time, at(300 + 10 * i));
        play.settle(300 + 10 * i);
        let expected = if i < 2 { State::Unknown } else { State::Down };
        assert_eq!(play.verdict(300 + 10 * i, "web"), expected, "{i}");
    }
}

#[test]
fn a_round_looks_only_at_what_may_have_changed() {
    let mut play = Play::new(&["a", "b"], &["db", "web"], MAJORITY);
    play.rows(10, "a", "++ ++ ++");
    play.rows(40, "b", "++");
    for (second, target, ok, expected) in [
        // Nothing new.
        (50, "web", true, vec![]),
        (51, "db", true, vec![]),
        // One failure is too few for another state.
        (60, "web", false, vec![]),
        (61, "web", true, vec![]),
        (62, "web", true, vec![]),
    ] {
        let record = record(second, second, target, 1_000, (!ok).then_some("closed"));
        play.board.record(&name("a"), E, &record, |at| at, at(second));
        let looked_at =
            play.board.rows.update_timelines(at(second)).into_iter().collect::<Vec<_>>();
        assert_eq!(looked_at, expected, "{second}");
    }
    // With time alone, rows become stale.
    assert_eq!(play.board.rows.update_timelines(at(70)).len(), 0);
    assert_eq!(play.board.rows.update_timelines(at(100)).len(), 2);
    assert_eq!(play.board.rows.update_timelines(at(110)).len(), 0);
}

#[test]
fn time_within_an_outage_counts_until_the_backlog_shows_that_it_has_no_results() {
    let outage = Span { from: at(20), until: at(400) };
    let mut play = web();
    play.play(10, "+xxx");
    play.settle(300);
    play.now(6, true, 400, 400, 401);
    play.now(6, true, 410, 400, 411);
    assert_eq!(play.board.uncounted_ms(&name("web"), outage), 0);

    for (seq, second) in [(5, 400), (6, 410)] {
        play.board.record(&name("a"), E, &record(seq, second, "web", 1, None), |at| at, at(412));
    }
    play.settle(412);
    assert_eq!(play.board.uncounted_ms(&name("web"), outage), 350_000);
}

#[test]
fn the_latest_state_of_a_restarted_agent_does_not_show_how_long_an_outage_lasted() {
    let mut play = web();
    for seq in 1..=4 {
        let record = record(seq, 10 * seq, "web", 1, (seq > 1).then_some("refused"));
        play.board.record(&name("a"), Epoch(7), &record, |at| at, record.at);
    }
    play.settle(300);
    play.now(6, true, 400, 400, 401);
    play.now(6, true, 410, 400, 411);
    let outage = Span { from: at(20), until: at(400) };
    assert_eq!(play.board.uncounted_ms(&name("web"), outage), 350_000);
}

#[test]
fn a_longer_interval_prolongs_a_valid_result_but_revives_no_stale_one() {
    for (edited_at, expected) in [(15, State::Up), (100, State::Stale)] {
        let mut play = web();
        play.play(10, "+");
        play.fleet.defaults.settings.interval = Some(Duration::from_hours(1));
        play.show(edited_at);
        assert_eq!(play.state(200).0, expected, "{edited_at}");
        play.play(210, "+");
        assert_eq!(play.state(210).0, State::Up);
    }
}
