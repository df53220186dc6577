//! Tests which completed outages are recorded, and when.

use super::*;
use crate::manager::board::conditions::{AlertSource, BoardView};
use crate::manager::store::replay::tests::made;

impl Play {
    /// An agent connects again. It reports that all targets answer at `second`, then sends older
    /// results: letters as for [`Play::rows`], from second 0 on.
    fn catches_up(&mut self, agent: &str, second: u64, rows: &str) {
        self.link(agent, second, true);
        let targets = self.names();
        let entry = |target: &String| TargetNow {
            target: name(target),
            address: self.fleet.target(&name(target)).unwrap().address.clone(),
            ok: true,
            at: at(second),
            us: 1_000,
            since: at(second),
            failure: None,
        };
        let entries: Vec<TargetNow> = targets.iter().map(entry).collect();
        let last = self.seq + (targets.len() * rows.split(' ').count()) as u64;
        self.board.apply_latest_results(&name(agent), E, last, &entries, at(second));
        self.settle(second);
        for (i, letters) in (0..).zip(rows.split(' ')) {
            for (target, letter) in targets.iter().zip(letters.chars()) {
                self.seq += 1;
                let text = (letter != '+').then_some("connect: timed out");
                let record = record(self.seq, 10 * i, target, 1_000, text);
                self.board.record(&name(agent), E, &record, |at| at, at(second + 1));
            }
        }
        self.settle(second + 1);
    }

    /// Takes an agent's results of `web`, one every ten seconds, without settling the board.
    fn at_once(&mut self, from: u64, agent: &str, results: &str) {
        for (second, letter) in (from..).step_by(10).zip(results.chars()) {
            self.seq += 1;
            let text = (letter != '+').then_some("connect: timed out");
            let record = record(self.seq, second, "web", 1_000, text);
            self.board.record(&name(agent), E, &record, |at| at, at(second));
        }
    }

    /// Settles the board. Returns the outages that receivers are notified of: `web 10-40`.
    pub(super) fn ended(&mut self, second: u64) -> Vec<String> {
        self.settle(second);
        let ended = BoardView { board: &self.board, now: at(second) }.finished_outages_after(0);
        let second = |at: Wall| (at.0 - 1_000_000_000) / 1000;
        let text = |outage: &crate::model::alert::AlertEvent| {
            let (began, since) = (second(outage.began()), second(outage.is.since));
            format!("{} {began}-{since}", outage.subject.name())
        };
        ended.iter().map(text).collect()
    }
}

#[test]
fn an_outage_known_only_from_a_backlog_is_noted_once() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    play.catches_up("a", 300, "+ x x x + +");
    assert_eq!(play.ended(301), ["web 10-40"]);
    let text = "web was down for 30 s, from 1970-01-12 13:46:50 to 13:47:20 UTC";
    assert_eq!(play.announced(), [text]);
    let days = BoardView { board: &play.board, now: at(40_000) }.log_line(&Change::outage(
        name("web"),
        at(10),
        at(40_000),
    ));
    assert_eq!(
        days,
        "web was down for 11 h 6 min, from 1970-01-12 13:46:50 to 1970-01-13 00:53:20 UTC"
    );
    assert_eq!(play.ended(400).len(), 1);
    // A restart or a new fleet file does not note it again.
    play.show(401);
    play.restart(402);
    play.rows(410, "a", "+ +");
    assert_eq!(play.ended(500), ["web 10-40"]);
    assert_eq!(play.announced(), [""; 0]);
}

#[test]
fn an_earlier_outage_does_not_end_one_that_was_saved_on_a_wrong_clock() {
    let was_down = "web was down for 30 s, from 1970-01-12 13:47:40 to 13:48:10 UTC";
    for (meanwhile, expected) in [
        ("", vec![]),
        ("x", vec![]),
        ("++", vec!["web up at a after 30 s"]),
        ("++xxx", vec![was_down, "web down at a: connect: timed out"]),
    ] {
        let mut play = Play::new(&["a"], &["web"], MAJORITY);
        play.rows(0, "a", "+ x x x + + x x x");
        play.announced();
        play.board.mark_evaluated(at(80));
        play.board.shift_times(-86_400_000);

        let now = 80 + 10 * meanwhile.len() as u64;
        play.restart_with(now, &[], |agent| agent.rows.states.clear());
        play.seq = 0;
        play.at_once(0, "a", &format!("+xxx++xxx{meanwhile}"));
        play.settle(now);
        assert_eq!(play.announced(), expected, "{meanwhile}");
    }
}

#[test]
fn an_outage_that_ended_without_an_event_is_saved_too() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    play.rows(0, "a", "+ x x x");
    let (event, ended) = play.board.last_sequence_numbers();
    play.at_once(40, "a", "++");
    // It has answered, but has not been probed for long, so its state is unknown.
    assert_eq!(play.ended(900), ["web 10-40"]);
    assert_eq!(play.board.last_sequence_numbers(), (event, ended + 1));
}

#[test]
fn an_announced_outage_is_noted_as_soon_as_it_ends() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    play.rows(0, "a", "+ x x x + +");
    assert_eq!(play.ended(50), ["web 10-40"]);
    assert_eq!(play.announced().len(), 2);
    play.muted = Some(Cause::Silence);
    play.rows(60, "a", "x x x + +");
    assert_eq!(play.ended(110), ["web 10-40"]);
}

#[test]
fn an_outage_that_follows_the_announced_one_is_an_event_of_its_own() {
    let down = "web down from a (1 of 2): connect: timed out";
    let was_down = "web was down for 30 s, from 1970-01-12 13:46:50 to 13:47:20 UTC";
    for (is_real, up) in [
        (true, "web up from a (1 of 2) after 30 s"),
        // The outage that is over must not end again.
        (false, "web up from b (1 of 2), and has been all along"),
    ] {
        let mut play = Play::new(&["a", "b"], &["web"], MAJORITY);
        play.rows(0, "a", "+ x x x");
        assert_eq!(play.announced(), [down]);
        // It was up in between, which becomes known at once with the next outage.
        play.at_once(40, "a", "++xxx");
        assert_eq!(play.ended(80), ["web 10-40"]);
        assert_eq!(play.announced(), [was_down, down]);
        if is_real {
            play.rows(90, "a", "+ +");
        } else {
            play.at_once(0, "b", "+xxx+++++");
            play.settle(90);
        }
        assert_eq!(play.announced(), [up]);
        assert_eq!(play.ended(200).len(), 1 + usize::from(is_real));
    }
}

#[test]
fn the_backlog_of_another_agent_can_disprove_an_outage() {
    for (b, expected) in [("+ + + + + +", vec![]), ("+ x x x + +", vec!["web 10-40"])] {
        let mut play = Play::new(&["a", "b"], &["web"], MAJORITY);
        play.catches_up("a", 300, "+ x x x + +");
        play.catches_up("b", 340, b);
        assert_eq!(play.ended(400), expected, "{b}");
    }
}

#[test]
fn an_outage_waits_a_minute_for_a_missing_agent_and_survives_edits() {
    let mut play = Play::new(&["a", "b"], &["db", "web"], MAJORITY);
    play.link("b", 5, false);
    play.catches_up("a", 300, "++ +x +x +x ++ ++");
    play.fleet.targets[0].title = Some("Database".to_string());
    play.show(310);
    play.show(310);
    assert_eq!(play.ended(359), [""; 0]);
    assert_eq!(play.ended(360), ["web 10-40"]);
}

#[test]
fn an_edit_hides_the_outages_that_it_reveals_but_none_that_arrive_with_it() {
    // Agent `c` never has a result.
    for agents in [&["a", "b"][..], &["a", "b", "c"]] {
        let mut play = Play::new(agents, &["web"], MAJORITY);
        play.at_once(0, "a", "+xxx++");
        play.at_once(0, "b", "++++++");
        assert_eq!(play.ended(50), [""; 0], "{agents:?}");
        play.fleet.agents.truncate(1);
        play.show(51);
        play.at_once(60, "a", "+xxx++");
        assert_eq!(play.ended(110), ["web 70-100"], "{agents:?}");
    }
}

#[test]
fn a_revealed_outage_stays_hidden_even_if_another_agent_may_still_have_a_backlog() {
    let mut play = Play::new(&["a", "b", "c"], &["web"], MAJORITY);
    play.at_once(0, "a", "+xxx++");
    play.at_once(0, "b", "++++++");
    play.settle(50);
    play.fleet.agents.remove(1);
    play.show(51);
    play.settle(51);
    play.at_once(60, "a", "++++++");
    assert_eq!(play.ended(110), [""; 0]);
    assert_eq!(play.board.timeline(&name("web")).unwrap().outages().len(), 1);
}

#[test]
fn failures_in_a_backlog_are_suppressed_if_the_uplink_was_down() {
    // db, gateway, web.
    for (rows, expected) in [
        ("+++ xxx xxx xxx +++ +++", vec![]),
        ("+++ x++ x++ x++ +++ +++", vec!["db 10-40"]),
        ("+++ +xx +xx +xx +++ +++", vec![]),
    ] {
        let play = Play::new(&["a"], &["db", "gateway", "web"], MAJORITY);
        let mut play = play.anchored("a", &["gateway"]);
        play.catches_up("a", 300, rows);
        assert_eq!(play.ended(400), expected, "{rows}");
    }
}

#[test]
fn stored_results_from_before_the_clock_was_set_back_are_not_current() {
    for (probed_at, is_current) in [(120, true), (86_400, false)] {
        let mut play = Play::new(&["a"], &["web"], MAJORITY);
        let (agent, probed_at) = (made::name("a"), at(probed_at));
        let record = Record { seq: 1, at: probed_at, body: made::result("web", probed_at, false) };
        let row = play.board.replay_record(&agent, Epoch(1), &record, |at| at, at(10));
        assert_eq!(row.is_some(), is_current);
    }
}

#[test]
fn a_target_that_was_fine_before_a_restart_is_no_new_one() {
    for (is_known, expected) in [(true, vec!["web 10-40"]), (false, vec![])] {
        let mut play = Play::new(&["a"], &["web"], MAJORITY);
        play.rows(0, "a", "+");
        let announced = play.board.saved_announcements();
        assert_eq!(announced.targets, []);
        if is_known {
            play.restart(5);
        } else {
            play.board = Board::default();
            play.show(5);
        }
        play.at_once(0, "a", "+xxx++");
        assert_eq!(play.ended(120), expected);
    }
}

#[test]
fn an_outage_ends_at_the_first_answer_even_if_another_agent_confirms_its_recovery_sooner() {
    let mut play = Play::new(&["a", "b"], &["web"], "2");
    play.at_once(0, "a", "+xxxxxxxxx");
    play.at_once(0, "b", "+xxxxxxxxx");
    play.settle(90);
    play.one(100, "b", "web", true);
    play.one(105, "a", "web", true);
    play.one(106, "a", "web", true);
    assert_eq!(play.ended(106), ["web 10-105"]);
    play.one(116, "b", "web", true);
    assert_eq!(play.ended(116), ["web 10-100"]);
}

#[test]
fn an_edit_ends_a_new_outage_only_if_the_other_agents_do_not_confirm_it() {
    let closed = "the alert about db is closed, because the agents that saw its problem no longer \
                  count: it is reachable";
    for (is_confirmed, expected) in [(true, &["db down"][..]), (false, &["db down", closed])] {
        let mut play = Play::new(&["a", "b"], &["db"], r#""any""#);
        play.fleet.update_catalogue(at(0));
        play.show(0);
        for second in (0..=30).step_by(10) {
            play.one(second, "a", "db", second == 0);
            if second < 30 {
                play.one(second + 2, "b", "db", second == 0 || !is_confirmed);
            }
        }
        play.fleet.defaults.settings.down_when = Some(crate::model::DownWhen::All);
        play.fleet.update_catalogue(at(31));
        play.show(31);
        play.settle(31);
        for second in (32..80).step_by(10) {
            play.one(second, "b", "db", !is_confirmed);
            play.one(second + 8, "a", "db", false);
        }

        let events = play.announced();
        let states: Vec<_> = events.iter().filter_map(|text| text.split(" from").next()).collect();
        assert_eq!(states, expected, "{events:?}");
    }
}

#[test]
fn an_outage_that_an_edit_ends_waits_for_as_long_as_another_agent_may_confirm_it() {
    // The results of agent b, every ten seconds. The edit follows the seventh.
    for (results, recovery) in [
        ("+++++xxxxxxx", None),
        ("+++++xx+++++", Some(73)),
        ("+++++xx.....", Some(93)),
        ("++++++++++++", Some(63)),
    ] {
        let mut play = Play::new(&["a", "b"], &["db"], r#""any""#);
        play.fleet.update_catalogue(at(0));
        play.show(0);
        let mut recovered_at = None;
        for (second, result) in (0..).step_by(10).zip(results.chars()) {
            play.one(second, "a", "db", second == 0);
            if result != '.' {
                play.one(second + 2, "b", "db", result == '+');
            }
            if second == 60 {
                play.fleet.defaults.settings.down_when = Some(crate::model::DownWhen::All);
                play.fleet.update_catalogue(at(63));
                play.show(63);
            }
            play.settle(second + 3);
            if !play.ended(second + 3).is_empty() {
                recovered_at.get_or_insert(second + 3);
            }
        }

        assert_eq!(recovered_at, recovery, "{results}");
    }
}

#[test]
fn a_past_outage_names_the_agents_that_kept_reaching_the_target() {
    let mut play = Play::new(&["a", "b", "c"], &["web"], MAJORITY);
    for (agent, results) in [("a", "+ + + + + +"), ("b", "+ x x x + +"), ("c", "+ x x x + +")] {
        play.catches_up(agent, 300, results);
    }
    assert_eq!(play.ended(301), ["web 10-40"]);
    assert!(play.announced()[0].ends_with(" UTC, but kept answering a"));
}
