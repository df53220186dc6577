//! Tests that an alert needs a newer result after an excuse, with an interval of five minutes.

use std::time::Duration;

use super::*;
use crate::manager::alerts::receiver::Receiver;
use crate::model::alert::Subject;

fn slow_fleet(agents: &[&str], targets: &[&str]) -> Play {
    let mut play = Play::new(agents, targets, MAJORITY);
    play.fleet.defaults.settings.interval = Some(Duration::from_mins(5));
    play.show(0);
    play
}

/// Returns what receivers may be told about `web`.
fn told(play: &mut Play, second: u64) -> Option<Condition> {
    play.settle(second);
    let view = BoardView { board: &play.board, now: at(second) };
    view.fact(&Subject::Target(name("web"))).map(|is| is.condition)
}

#[test]
fn a_failure_at_any_agent_that_votes_down_ends_the_wait() {
    let mut play = slow_fleet(&["a", "b", "c"], &["web"]);
    play.muted = Some(Cause::Silence);
    for (agent, results) in [("c", "+"), ("a", "+ x x x"), ("b", "+ x x x")] {
        play.rows(10, agent, results);
    }
    play.muted = None;
    assert_eq!(told(&mut play, 101), None);
    play.one(111, "c", "web", false);
    assert_eq!(told(&mut play, 112), None);
    play.one(121, "b", "web", false);
    assert_eq!(told(&mut play, 122), Some(Condition::Down));
}

#[test]
fn a_slow_target_needs_a_newer_slow_result() {
    for (latency_us, expected) in [(1_000, None), (900_000, Some(Condition::Slow))] {
        let mut play = slow_fleet(&["a"], &["web"]);
        play.muted = Some(Cause::Maintenance);
        play.sees(10, "a", "web", 900_000, None);
        play.muted = None;
        assert_eq!(told(&mut play, 101), None);
        play.sees(310, "a", "web", latency_us, None);
        assert_eq!(told(&mut play, 609), expected);
    }
}

#[test]
fn an_open_alert_keeps_its_reminders() {
    let text = br#"{"targets": [],
        "alerts": [{"name": "ops", "run": ["/log"], "repeat": "1m", "group_wait": "0s"}]}"#;
    let rule = parse_fleet(text, KeyRule::Waived).unwrap().alerts.remove(0);
    let mut receiver = Receiver::new(rule, Default::default(), Default::default());
    let mut play = slow_fleet(&["a"], &["web"]);
    play.rows(10, "a", "+ x x x");
    for (second, muted) in [(41, None), (110, Some(Cause::Silence)), (120, None)] {
        play.muted = muted;
        play.settle(second);
        let now = at(second);
        receiver.observe(&BoardView { board: &play.board, now }, &name("hq"), now, String::new);
        let is_sent = receiver.begin_attempt(now).is_some();
        assert_eq!(is_sent, muted.is_none(), "{second}");
        if is_sent {
            receiver.record_attempt(Ok(()), now);
        }
    }
}

#[test]
fn outages_that_no_failure_proves_long_enough_still_add_up() {
    let mut play = slow_fleet(&["a"], &["web"]);
    play.fleet.targets[0].outage_after = Some(Duration::from_mins(3));
    play.show(0);
    play.rows(10, "a", "+ x x x");
    play.rows(210, "a", "+ +");
    assert_eq!(told(&mut play, 221), Some(Condition::Fine));
    assert_eq!(play.board.targets.last_outage_no, 0);
    play.rows(260, "a", "x x x");
    assert_eq!(told(&mut play, 281), Some(Condition::Down));
}

#[test]
fn a_daily_target_waits_ten_minutes_at_most_for_its_dependency() {
    let mut play = slow_fleet(&["a"], &["switch", "web"]).depends("web", &["switch"]);
    play.fleet.defaults.settings.interval = Some(Duration::from_hours(24));
    play.show(0);
    play.rows(10, "a", "++ xx .x .x");
    assert_eq!(told(&mut play, 41), Some(Condition::Fine));
    assert_eq!(told(&mut play, 642), Some(Condition::Down));
}

#[test]
fn a_failure_that_overtakes_a_backlog_ends_the_wait() {
    let mut play = slow_fleet(&["a"], &["web"]);
    play.muted = Some(Cause::Silence);
    play.rows(10, "a", "+ x x x");
    play.muted = None;
    assert_eq!(told(&mut play, 101), None);
    let latest = TargetNow {
        target: name("web"),
        address: "10.0.0.7:1".parse().unwrap(),
        ok: false,
        at: at(120),
        us: 3_000_000,
        since: at(20),
        failure: Some((FailureKind::Timeout, "connect: timed out".to_string())),
    };
    play.board.apply_latest_results(&name("a"), E, play.seq + 10, &[latest], at(123));
    assert_eq!(told(&mut play, 124), Some(Condition::Down));
}

#[test]
fn a_later_answer_of_a_dependency_holds_no_open_alert() {
    let mut play = slow_fleet(&["a"], &["switch", "web"]).depends("web", &["switch"]);
    play.rows(10, "a", "++ +x .x");
    play.rows(170, "a", ".x");
    assert_eq!(told(&mut play, 171), Some(Condition::Down));
    play.rows(320, "a", "+.");
    play.show(321);
    assert_eq!(told(&mut play, 322), Some(Condition::Down));
    let web = play.board.rows.find_target(&name("web")).unwrap();
    assert_eq!(play.board.targets[web].hold, None);
}
