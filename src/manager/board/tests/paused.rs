//! Tests paused, moved and relocated targets, and the titles in alerts.

use std::time::Duration;

use super::*;
use crate::base::json::{self, Field};
use crate::manager::alerts::receiver::{Receiver, ReceiverState};
use crate::model::alert::{AlertRule, Notification};

/// One agent with the targets `db` and `gateway`, in a fleet whose edits are recorded.
fn play() -> Play {
    let mut play = Play::new(&["a"], &["db", "gateway"], MAJORITY);
    play.edit(0, |_| {});
    play
}

impl Play {
    pub(super) fn edit(&mut self, second: u64, change: impl FnOnce(&mut Fleet)) {
        change(&mut self.fleet);
        self.fleet.update_catalogue(at(second));
        self.show(second);
        self.settle(second);
    }

    fn set_paused(&mut self, second: u64, index: usize, paused: bool) {
        self.edit(second, |fleet| fleet.targets[index].paused = paused);
    }

    /// Returns the message that `receiver` gets now, after it has been saved and read back.
    fn message(&self, receiver: &mut Receiver, second: u64) -> Option<Notification> {
        let now = at(second);
        receiver.observe(&BoardView { board: &self.board, now }, &name("hq"), now, String::new);
        let message = receiver.begin_attempt(now)?;
        receiver.record_attempt(Ok(()), now);
        let line = message.json();
        let saved = Notification::read(&json::parse(line.as_bytes()).unwrap()).unwrap();
        assert_eq!(saved.json(), line);
        Some(saved)
    }

    fn subject(&self, receiver: &mut Receiver, second: u64) -> String {
        self.message(receiver, second).map_or_default(|message| message.subject())
    }
}

fn receiver(selection: Selection) -> Receiver {
    let rule = AlertRule { group_wait: Duration::ZERO, ..AlertRule::default() };
    Receiver::new(rule, selection, ReceiverState::default())
}

#[test]
fn a_pause_closes_the_incident_without_a_recovery() {
    for (after, expected) in [("++ ++ ++", ""), ("x+ x+ x+", "db down")] {
        let mut play = play();
        let mut receiver = receiver(Selection::default());
        play.rows(10, "a", "++ x+ x+ x+");
        assert_eq!(play.subject(&mut receiver, 41), "db down");

        play.set_paused(45, 0, true);
        let sent = play.fleet.targets_to_send(&name("a"), &|_| None);
        assert_eq!(sent.iter().map(|target| target.name.as_str()).collect::<Vec<_>>(), ["gateway"]);
        let message = play.message(&mut receiver, 45).unwrap();
        assert_eq!(message.subject(), "db paused");
        assert!(message.events[0].is_recovery() && message.json().contains(r#""state":"paused""#));
        assert_eq!(
            play.board.ended(&name("db")),
            [FinishedOutage { no: 0, from: at(20), until: at(45), is_reported: false }]
        );

        // The agent may not have heard of the pause yet.
        play.rows(50, "a", &["++ ++ x+ x+ x+", &[".+"; 20].join(" ")].join(" "));
        let row = play.row(295, "a", "db");
        assert_eq!(
            (row.overall.state, row.overall.is_paused(), row.at),
            (State::Unknown, true, None)
        );
        assert_eq!(play.subject(&mut receiver, 295), "");

        play.set_paused(298, 0, false);
        assert_eq!(play.verdict(299, "db"), State::Unknown);
        assert_eq!(play.subject(&mut receiver, 299), "");
        play.rows(300, "a", after);
        let message = play.message(&mut receiver, 321);
        assert_eq!(message.as_ref().map_or_default(Notification::subject), expected);
        assert!(message.is_none_or(|message| message.events[0].is.since == at(300)));
    }
}

#[test]
fn a_new_customer_hears_nothing_of_the_former_address() {
    for (after, expected) in [("++ ++ ++", ""), ("x+ x+ x+", "db down at bolt")] {
        let mut play = play();
        play.edit(1, |fleet| {
            fleet.add_to_group(&name("a"), &name("acme"));
            fleet.add_to_group(&name("a"), &name("bolt"));
            fleet.targets[0].group = Some(name("acme"));
        });
        play.rows(10, "a", "++ x+ x+ x+");

        let address: crate::base::units::HostPort = "10.0.0.8:1".parse().unwrap();
        play.edit(45, |fleet| {
            fleet.targets[0].group = Some(name("bolt"));
            fleet.targets[0].address = address.clone();
        });
        let mut receiver = receiver(play.fleet.select(&["group:bolt".parse().unwrap()]));
        assert_eq!(play.subject(&mut receiver, 45), "");

        // The agent has not heard of the move yet.
        play.rows(50, "a", "x+ x+ x+");
        let row = play.row(70, "a", "db");
        assert_eq!((row.state, row.why), (State::Unknown, Some(FailureKind::Local)));

        play.seq += 1;
        let interval = Duration::from_secs(10);
        let body = Body::Began { target: name("db"), address, interval, resumed: false };
        let began = Record { seq: play.seq, at: at(75), body };
        play.board.record(&name("a"), E, &began, |at| at, at(75));
        play.rows(80, "a", after);
        let message = play.message(&mut receiver, 101);
        assert_eq!(message.as_ref().map_or_default(Notification::subject), expected);
        assert!(message.is_none_or(|message| message.events[0].is.since == at(80)));
    }
}

#[test]
fn results_from_before_a_pause_do_not_return_with_a_restart() {
    let mut play = play();
    play.rows(10, "a", "++ x+ x+ x+");
    let states = play.board.row_states(&name("a"));
    play.set_paused(45, 0, true);
    play.set_paused(55, 0, false);

    let failures = [1, 2, 3].map(|seq| record(seq, 10 + 10 * seq, "db", 1, Some("refused")));
    play.restart_with(60, &failures, |agent| {
        agent.rows.states.clone_from(&states);
        agent.saved_at = at(41);
    });
    assert_eq!(play.verdict(61, "db"), State::Unknown);
}

#[test]
fn after_a_restart_a_result_lasts_as_long_as_the_interval_at_its_time() {
    for (edited_at, expected) in [(5, State::Up), (100, State::Stale)] {
        let mut play = play();
        let hourly = Some(Duration::from_hours(1));
        play.edit(edited_at, |fleet| fleet.defaults.settings.interval = hourly);

        play.restart_with(200, &[record(1, 10, "db", 1, None)], |agent| agent.replay_from = at(8));
        assert_eq!(play.verdict(201, "db"), expected, "{edited_at}");
    }
}

#[test]
fn a_paused_dependency_or_anchor_excuses_nothing_after_two_minutes() {
    let edits: [fn(&mut Fleet); 2] = [
        |fleet| fleet.targets[0].depends_on = vec![name("gateway")],
        |fleet| fleet.agents[0].anchors = vec![name("gateway")],
    ];
    for edit in edits {
        let mut play = play();
        play.edit(1, edit);
        play.rows(10, "a", "++ xx xx xx");
        assert_ne!(play.verdict(41, "db"), State::Down);
        play.set_paused(45, 1, true);
        play.rows(50, "a", &["x."; 12].join(" "));
        assert_eq!(BoardView { board: &play.board, now: at(160) }.failing(), []);
        play.rows(170, "a", "x.");
        let view = BoardView { board: &play.board, now: at(170) };
        assert_eq!(view.failing(), [Subject::Target(name("db"))]);
    }
}

#[test]
fn the_manager_stays_alive_while_everything_is_paused() {
    let mut play = play();
    play.board.storing_manager = Some(name("hq"));
    play.rows(10, "a", "++");
    let is_alive = |play: &Play| {
        BoardView { board: &play.board, now: at(900) }.fact(&Subject::Manager(name("hq"))).is_some()
    };
    play.set_paused(15, 0, true);
    assert!(!is_alive(&play));
    play.set_paused(16, 1, true);
    assert!(is_alive(&play));
}

#[test]
fn alerts_use_titles_but_only_within_their_audience() {
    let mut play = play();
    play.edit(1, |fleet| fleet.targets[0].title = Some("Kasse <Süd>".to_string()));
    let mut receiver = receiver(Selection::default());
    play.rows(10, "a", "++ x+ x+ x+");
    let message = play.message(&mut receiver, 41).unwrap();
    assert_eq!(message.subject(), "Kasse <Süd> down");
    assert_eq!(message.text(), "Kasse <Süd> down at a: connect: timed out; since 13:47 UTC");
    assert!(message.json().contains(r#""target":"db""#));
    assert_eq!(play.announced(), ["db down at a: connect: timed out"]);

    let rule = receiver.rule.clone();
    receiver.set_rule(&rule, play.fleet.select(&["gateway".parse().unwrap()]));
    play.set_paused(45, 0, true);
    let text = play.message(&mut receiver, 45).unwrap().text();
    assert_eq!(text, "db is no longer one of this receiver's targets");
}

#[test]
fn each_group_is_told_its_own_part_of_an_outage() {
    let mut play = play();
    play.edit(1, |fleet| {
        fleet.targets[0].group = Some(name("old"));
        fleet.targets[1].group = Some(name("new"));
    });
    let select = |play: &Play, pattern: &str| play.fleet.select(&[pattern.parse().unwrap()]);
    let patterns = ["group:old", "group:new", "d*"];
    let mut receivers = patterns.map(|pattern| receiver(select(&play, pattern)));
    let mut texts = |play: &Play, second| {
        let mut texts = Vec::new();
        for (receiver, pattern) in receivers.iter_mut().zip(patterns) {
            receiver.set_rule(&receiver.rule.clone(), select(play, pattern));
            texts.push(play.message(receiver, second).map_or_default(|it| it.text()));
        }
        texts
    };
    let down = |since| format!("db down at a: connect: timed out; since {since} UTC");
    let up = |length, since| format!("db up at a after {length}; it failed at {since} UTC");

    play.rows(10, "a", "++ x+ x+ x+ x+ x+ x+ x+ x+ x+");
    assert_eq!(texts(&play, 101), [&down("13:47"), "", &down("13:47")]);
    play.edit(105, |fleet| fleet.targets[0].group = Some(name("new")));
    play.rows(110, "a", "x+");
    let left = "db is no longer one of this receiver's targets";
    assert_eq!(texts(&play, 111), [left, &down("13:48"), ""]);
    play.rows(120, "a", "++ ++");
    assert_eq!(texts(&play, 131), ["", &up("15 s", "13:48"), &up("1 min 40 s", "13:47")]);
}

#[test]
fn after_a_pause_results_are_expected_at_the_pace_of_the_remaining_targets() {
    let mut play = play();
    play.edit(1, |fleet| fleet.targets[1].settings.interval = Some(Duration::from_hours(1)));
    play.board.storing_manager = Some(name("hq"));
    play.rows(10, "a", "++");
    play.set_paused(15, 0, true);
    let is_alive = [900, 20_000].map(|second| {
        let view = BoardView { board: &play.board, now: at(second) };
        view.fact(&Subject::Manager(name("hq"))).is_some()
    });
    assert_eq!(is_alive, [true, false]);
}

#[test]
fn a_partial_outage_that_outlasts_a_pause_is_a_new_one() {
    let mut play = Play::new(&["a", "b", "c"], &["web"], MAJORITY);
    play.edit(0, |_| {});
    for start in [10, 1_000] {
        for second in (start..start + 700).step_by(10) {
            for agent in ["a", "b", "c"] {
                play.one(second, agent, "web", agent != "c");
            }
            let is_due = second == start + 600;
            let expected = is_due.then_some("web up, but not from c: connect: timed out");
            assert_eq!(play.announced(), Vec::from_iter(expected), "{second}");
        }
        play.set_paused(start + 700, 0, true);
        play.set_paused(start + 980, 0, false);
    }
}

#[test]
fn an_outage_continues_across_a_pause_unless_the_target_was_up_afterwards() {
    for (first, is_restarted, told) in
        [("x+", false, "1 min 5 s"), ("x+", true, "1 min 5 s"), ("++", false, "30 s")]
    {
        let mut play = play();
        let mut receiver = receiver(Selection::default());
        play.rows(10, "a", "++ x+ x+ x+");
        assert_eq!(play.subject(&mut receiver, 41), "db down");
        play.set_paused(45, 0, true);
        assert_eq!(play.subject(&mut receiver, 45), "db paused");
        if is_restarted {
            play.restart(100);
            play.link("a", 100, true);
        }
        play.set_paused(298, 0, false);
        play.rows(300, "a", &format!("{first} x+ x+ x+"));
        assert_eq!(play.subject(&mut receiver, 331), "db down");
        play.rows(340, "a", "++ ++");

        let expected = format!("db up at a after {told}");
        let text = play.message(&mut receiver, 351).unwrap().text();
        assert!(text.starts_with(&format!("{expected};")), "{text}");
        assert_eq!(play.announced().last(), Some(&expected));
        let listed = play.board.ended(&name("db")).into_iter().map(|it| [it.from, it.until]);
        let spans = if first == "x+" { &[[20, 340]][..] } else { &[[20, 45], [310, 340]] };
        assert_eq!(Vec::from_iter(listed), Vec::from_iter(spans.iter().map(|span| span.map(at))));
    }
}

impl Play {
    /// Records that the agent begins to probe `db` at `address`, at the interval of the fleet.
    fn begin_at(&mut self, second: u64, address: &str) {
        self.seq += 1;
        let body = Body::Began {
            target: name("db"),
            address: address.parse().unwrap(),
            interval: self.fleet.targets[0].settings.interval.unwrap_or(Duration::from_secs(10)),
            resumed: false,
        };
        let record = Record { seq: self.seq, at: at(second), body };
        self.board.record(&name("a"), E, &record, |at| at, at(second));
    }

    fn move_db(&mut self, second: u64, address: &str) {
        self.edit(second, |fleet| fleet.targets[0].address = address.parse().unwrap());
    }
}

#[test]
fn a_result_is_not_shown_under_an_address_that_was_not_probed() {
    for (step, is_new_address_up) in [(10, true), (10, false), (300, true), (300, false)] {
        let mut play = play();
        play.edit(0, |fleet| fleet.targets[0].settings.interval = Some(Duration::from_secs(step)));
        play.begin_at(0, "10.0.0.7:1");
        play.one(step, "a", "db", true);
        play.move_db(step + 2, "10.0.0.8:1");
        assert_eq!(play.verdict(step + 2, "db"), State::Unknown);
        assert_eq!(play.row(step + 2, "a", "db").at, None);

        // The agent still has the old address. The first of these results was under way.
        for second in [step + 1, 2 * step] {
            play.one(second, "a", "db", true);
            assert_eq!(play.verdict(2 * step, "db"), State::Unknown);
            assert_eq!(play.row(2 * step, "a", "db").at, None);
        }

        play.begin_at(2 * step + 1, "10.0.0.8:1");
        for second in [2 * step + 2, 3 * step, 4 * step] {
            play.one(second, "a", "db", is_new_address_up);
            assert_eq!(play.verdict(second, "db") == State::Up, is_new_address_up);
        }
        assert_eq!(play.verdict(4 * step, "db") == State::Down, !is_new_address_up);
    }
}

#[test]
fn failures_at_a_former_address_are_not_announced_unless_the_edit_is_undone() {
    let mut play = play();
    play.rows(10, "a", "++");
    play.move_db(15, "10.0.0.8:1");
    play.rows(20, "a", "x+ x+ x+ x+");
    assert!(play.announced().iter().all(|text| !text.contains("down")));

    play.move_db(55, "10.0.0.7:1");
    play.rows(60, "a", "x+ x+ x+");
    assert_eq!(play.verdict(80, "db"), State::Down);
}

#[test]
fn a_restarted_manager_learns_the_former_address_from_the_latest_results() {
    let mut play = play();
    play.move_db(15, "10.0.0.8:1");
    play.board = Board::default();
    play.show(7_200);
    play.link("a", 7_200, true);
    play.one(7_200, "a", "db", true);
    play.send_latest_success(7_200);
    assert_eq!(play.verdict(7_201, "db"), State::Unknown);
    play.one(7_210, "a", "db", true);
    assert_eq!(play.verdict(7_210, "db"), State::Unknown);
}

#[test]
fn an_outage_continues_at_a_new_address_that_fails_too() {
    let mut play = play();
    let mut receiver = receiver(Selection::default());
    play.rows(10, "a", "++ x+ x+ x+");
    assert_eq!(play.subject(&mut receiver, 41), "db down");
    play.move_db(45, "10.0.0.8:1");
    assert_eq!(play.subject(&mut receiver, 45), "");
    play.begin_at(46, "10.0.0.8:1");
    play.rows(50, "a", "x+");
    assert_eq!(play.verdict(50, "db"), State::Down);
    assert_eq!(play.subject(&mut receiver, 51), "");
}

impl Play {
    /// Returns a play in which `db` is a URL, and has answered at the second `step`.
    fn with_url(step: u64) -> Play {
        let mut play = play();
        play.edit(0, |fleet| fleet.targets[0].settings.interval = Some(Duration::from_secs(step)));
        play.set_path(0, "/old");
        play.begin_at(1, "10.0.0.7:1");
        play.one(step, "a", "db", true);
        play
    }

    fn set_path(&mut self, second: u64, path: &str) {
        let text = format!(r#"{{"targets": ["db http://10.0.0.7:1{path}"]}}"#);
        let parsed = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap().targets.remove(0);
        self.edit(second, |fleet| fleet.targets[0].exchange = parsed.exchange);
    }

    /// Records that the agent is connected, but hasn't applied its configuration.
    fn reject(&mut self, second: u64) {
        let link = LinkState { connected: true, pending: true, ..LinkState::default() };
        self.board.set_link(&name("a"), link, at(second));
    }

    fn send_latest_success(&mut self, second: u64) {
        let latest = TargetNow {
            target: name("db"),
            address: "10.0.0.7:1".parse().unwrap(),
            ok: true,
            at: at(second),
            us: 1_000,
            since: at(0),
            failure: None,
        };
        self.board.apply_latest_results(&name("a"), E, self.seq, &[latest], at(second));
    }
}

#[test]
fn a_result_is_not_shown_under_a_path_that_was_not_probed() {
    for (step, is_restarted) in [(10, false), (10, true), (300, false), (300, true)] {
        let mut play = Play::with_url(step);
        play.set_path(step + 5, "/new");
        play.reject(step + 5);
        assert_eq!(play.verdict(step + 5, "db"), State::Unknown);
        assert_eq!(play.row(step + 5, "a", "db").at, None);

        if is_restarted {
            play.restart(step + 6);
            play.reject(step + 7);
        }
        play.one(2 * step, "a", "db", true);
        play.send_latest_success(2 * step);
        assert_eq!(play.verdict(2 * step, "db").is_responding(), None);
        (3..6).for_each(|round| play.one(round * step, "a", "db", false));
        assert_eq!(play.row(5 * step, "a", "db").at, None);
        assert!(play.announced().iter().all(|text| !text.contains("down")));

        play.begin_at(5 * step + 1, "10.0.0.7:1");
        play.one(5 * step + 2, "a", "db", true);
        assert_eq!(play.verdict(5 * step + 2, "db"), State::Up);
    }
}

#[test]
fn an_edit_while_the_agent_is_away_hides_no_outage() {
    type Edit = fn(&mut Play, u64);
    let edits: [(Edit, &str); 2] = [
        (|play, second| play.set_path(second, "/new"), "10.0.0.7:1"),
        (|play, second| play.move_db(second, "10.0.0.8:1"), "10.0.0.8:1"),
    ];
    for (edit, address) in edits {
        for (step, edited_in) in [(10, 2), (10, 10), (300, 2), (300, 10)] {
            let [unedited, edited] = [false, true].map(|is_edited| {
                let mut play = Play::with_url(step);
                play.link("a", step + 1, false);
                if is_edited {
                    edit(&mut play, edited_in * step + 1);
                }
                let back = 20 * step + 1;
                play.link("a", back, true);
                for round in 2..=20 {
                    play.seq += 1;
                    let failure = (5..15).contains(&round).then_some("refused");
                    let result = record(play.seq, round * step, "db", 1_000, failure);
                    play.board.record(&name("a"), E, &result, |at| at, at(back));
                }
                assert_eq!(play.verdict(back, "db") == State::Unknown, is_edited);
                play.begin_at(back + 1, if is_edited { address } else { "10.0.0.7:1" });
                play.one(back + 2, "a", "db", true);
                play.ended(back + 3)
            });
            assert_eq!(unedited[1..], [format!("db {}-{}", 5 * step, 15 * step)]);
            assert_eq!(edited, unedited, "{address}, every {step} s, in round {edited_in}");
        }
    }
}

#[test]
fn a_path_that_was_edited_while_the_manager_was_stopped_is_unknown_until_it_is_probed() {
    for is_applied in [false, true] {
        let mut play = Play::with_url(10);
        play.set_path(20, "/new");
        let mut history = vec![record(1, 10, "db", 1_000, None)];
        if is_applied {
            let body = Body::Began {
                target: name("db"),
                address: "10.0.0.7:1".parse().unwrap(),
                interval: Duration::from_secs(10),
                resumed: false,
            };
            history.push(Record { seq: 2, at: at(19), body });
        }
        history.push(record(history.len() as u64 + 1, 22, "db", 1_000, None));
        play.restart_with(25, &history, |agent| {
            agent.rows.pending_edit = None;
            agent.saved_at = at(15);
        });
        assert_eq!(play.verdict(25, "db") == State::Up, is_applied);
    }
}

#[test]
fn results_count_again_once_the_agent_has_the_path_or_the_edit_is_undone() {
    // A second manager may be edited after the agent has begun to probe the new path.
    let apply: fn(&mut Play) = |play| play.link("a", 25, true);
    let undo: fn(&mut Play) = |play| play.set_path(25, "/old");
    for change in [apply, undo] {
        let mut play = Play::with_url(10);
        play.set_path(15, "/new");
        play.reject(15);
        change(&mut play);
        play.rows(30, "a", "x+ x+ x+");
        assert_eq!(play.verdict(50, "db"), State::Down);
    }
}

#[test]
fn an_edit_that_probes_the_same_changes_no_state_and_closes_no_alert() {
    for (results, state) in [("++ ++ ++", State::Up), ("x+ x+ x+", State::Down)] {
        let mut play = Play::with_url(10);
        let mut receiver = receiver(Selection::default());
        play.rows(20, "a", results);
        play.subject(&mut receiver, 41);
        play.edit(45, |fleet| {
            let target = &mut fleet.targets[0];
            target.tags.push(name("shop"));
            target.title = Some("Shop".to_string());
            target.settings.interval = Some(Duration::from_secs(20));
            target.settings.down_after = Some(2);
        });
        play.reject(45);
        assert_eq!(play.verdict(45, "db"), state);
        play.rows(50, "a", results);
        assert_eq!(play.verdict(70, "db"), state);
        assert_eq!(play.subject(&mut receiver, 70), "");
    }
}

#[test]
fn an_outage_continues_at_a_new_path_that_fails_too() {
    let mut play = Play::with_url(10);
    let mut receiver = receiver(Selection::default());
    play.rows(20, "a", "x+ x+ x+");
    assert_eq!(play.subject(&mut receiver, 41), "db down");
    play.set_path(45, "/new");
    assert_eq!(play.subject(&mut receiver, 45), "");
    play.begin_at(46, "10.0.0.7:1");
    play.rows(50, "a", "x+");
    assert_eq!(play.verdict(50, "db"), State::Down);
    assert_eq!(play.subject(&mut receiver, 51), "");
}
