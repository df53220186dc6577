//! Tests the warning about a target that often gives wrong answers.

use super::*;
use crate::manager::alerts::receiver::Receiver;
use crate::model::alert::Subject;

/// Plays a letter every ten seconds: `+` succeeds, `w` is a wrong answer, `r` a refusal and `x` a timeout.
fn answers(play: &mut Play, letters: &str) {
    for letter in letters.chars() {
        answer(play, 10 * (play.seq + 1), letter);
    }
}

fn answer(play: &mut Play, second: u64, letter: char) {
    play.seq += 1;
    let mut record = record(play.seq, second, "web", 1_000, (letter != '+').then_some("500 Oops"));
    if let Body::Result(Sample { failure: Some(failure), .. }) = &mut record.body {
        failure.why = match letter {
            'w' => FailureKind::Mismatch,
            'r' => FailureKind::Refused,
            _ => FailureKind::Timeout,
        };
    }
    play.board.record(&name("a"), E, &record, |at| at, at(second));
    play.settle(second);
}

fn healthy() -> Play {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    answers(&mut play, &"+".repeat(30));
    play
}

fn has_warning(play: &Play) -> bool {
    let view = BoardView { board: &play.board, now: at(10 * play.seq) };
    view.withheld_fact(&Subject::Target(name("web")))
        .is_some_and(|is| is.condition == Condition::Flapping)
}

#[test]
fn five_wrong_answers_in_25_probes_cause_a_warning() {
    for (letters, expected) in [
        ("w+w+w+w+w+", true),
        ("ww+xw+wx+w+", true),
        ("w+++++w+++++w+++++w+++++w+", true),
        ("w++++++w+++++w+++++w+++++w+", false),
        ("w+w+w+w+", false),
        ("www+www++w+", true),
        ("wwwwwwww++w+w+", false),
        ("x+r+x+r+x+r+x+r+x+r+x+r+", false),
        ("w+w+w+w+wwwwww+w+w+++", false),
        ("w+w+w+w+wwwwww+++w+", true),
        ("w+w+w+w+w+xxxxxxxxxx+++", true),
    ] {
        let mut play = healthy();
        answers(&mut play, letters);
        assert_eq!(has_warning(&play), expected, "{letters}");
    }
}

#[test]
fn the_warning_has_the_share_and_the_error_and_ends_after_a_good_hour() {
    let mut play = healthy();
    answers(&mut play, &"w+".repeat(45));
    let warning = "web flapping from a: 5 of the last 25 probes got a wrong answer: 500 Oops";
    assert_eq!(play.announced(), [warning]);
    let row = play.row(1_200, "a", "web");
    assert!(row.overall.is_unstable() && !row.overall.flapping);
    assert_eq!(row.wrong_answers.unwrap(), "12 of the last 25 probes got a wrong answer: 500 Oops");
    answers(&mut play, &"+".repeat(359));
    assert!(has_warning(&play));
    let now = at(10 * play.seq);
    let web = play.board.rows.find_target(&name("web")).unwrap();
    let share = play.board.rows.wrong_answers(web, now).next().unwrap().describe_share(now);
    assert!(share.starts_with("up to 13 of 25 probes"), "{share}");
    answers(&mut play, "+");
    assert!(!has_warning(&play));
    assert_eq!(play.announced().len(), 1);
    assert_eq!(play.board.timeline(&name("web")).unwrap().outages(), []);
}

#[test]
fn only_a_streak_of_wrong_answers_during_the_warning_has_to_last() {
    let three_minutes = "w".repeat(19);
    for (before, streak, outage_after_s, expected) in [
        ("w+w+w+w+w+", "wwwwwwww", None, Condition::Flapping),
        ("w+w+w+w+w+", &three_minutes, None, Condition::Down),
        ("w+w+w+w+w+", "wwwwwwww", Some(60), Condition::Down),
        ("w+w+w+w+w+", "xxxxxx", None, Condition::Down),
        ("w+w+w+w+w+", "wwwwwwr", None, Condition::Down),
        ("w+", "www", None, Condition::Down),
    ] {
        let mut play = healthy();
        play.fleet.targets[0].outage_after = outage_after_s.map(std::time::Duration::from_secs);
        play.show(300);
        answers(&mut play, &[before, streak].concat());
        let view = BoardView { board: &play.board, now: at(10 * play.seq) };
        let is = view.fact(&Subject::Target(name("web"))).unwrap();
        assert_eq!(is.condition, expected, "{before}{streak}");
    }
}

#[test]
fn a_refusal_ends_the_wait_of_a_streak_at_once() {
    let mut play = healthy();
    answers(&mut play, "w+w+w+w+w+wwwwwwww");
    // In tests, the board evaluates everything every five seconds, which this result must not wait for.
    let second = 10 * play.seq + 2;
    answer(&mut play, second, 'r');
    let view = BoardView { board: &play.board, now: at(second) };
    assert_eq!(view.fact(&Subject::Target(name("web"))).unwrap().condition, Condition::Down);
}

#[test]
fn a_recovery_during_a_silence_keeps_its_time_while_the_target_is_unstable() {
    let text =
        br#"{"targets": [], "alerts": [{"name": "ops", "run": ["/log"], "group_wait": "0s"}]}"#;
    let rule = parse_fleet(text, KeyRule::Waived).unwrap().alerts.remove(0);
    let mut receiver = Receiver::new(rule, Default::default(), Default::default());
    let mut play = healthy();
    let mut events = Vec::new();
    let successes = "+".repeat(14);
    for (letters, muted) in
        [("w+w+w+w+w+xxxxxx", None), (&successes, Some(Cause::Silence)), (&successes, None)]
    {
        play.muted = muted;
        for letter in letters.chars() {
            answers(&mut play, &letter.to_string());
            let now = at(10 * play.seq);
            receiver.observe(&BoardView { board: &play.board, now }, &name("hq"), now, String::new);
            if let Some(message) = receiver.begin_attempt(now) {
                receiver.record_attempt(Ok(()), now);
                events.extend(message.events);
            }
        }
    }
    assert!(has_warning(&play));
    let recovery = events.last().unwrap();
    assert_eq!(recovery.is, Condition::Fine.since(at(470)), "{}", recovery.text);
}

#[test]
fn wrong_answers_in_a_silence_cause_no_warning() {
    let mut play = healthy();
    play.muted = Some(Cause::Silence);
    answers(&mut play, &"w+".repeat(9));
    assert!(!has_warning(&play));
}

#[test]
fn a_jobs_failures_are_no_wrong_answers() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    let text = br#"{"agents": [{"name": "a", "dials_in": true}],
        "targets": [{"name": "web", "heartbeat": "1h", "agents": ["a"]}]}"#;
    play.fleet = parse_fleet(text, KeyRule::Waived).unwrap();
    play.show(0);
    answers(&mut play, &"w+".repeat(9));
    let target = play.board.rows.find_target(&name("web")).unwrap();
    assert!(play.board.rows.wrong_answers(target, at(180)).next().is_none());
}
