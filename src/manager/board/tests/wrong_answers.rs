//! Tests the warning about a target that often gives wrong answers.

use std::time::Duration;

use super::*;
use crate::manager::alerts::receiver::Receiver;
use crate::model::alert::Subject;

/// Plays a letter every ten seconds: `+` succeeds, `w` is a wrong answer, `r` a refusal and `x` a timeout.
/// After connecting, `h` hangs and `c` is reset. `s` succeeds and `H` hangs after a lost SYN.
fn answers(play: &mut Play, letters: &str) {
    for letter in letters.chars() {
        answer(play, 10 * (play.seq + 1), letter);
    }
}

fn answer(play: &mut Play, second: u64, letter: char) {
    answer_at(play, "a", second, letter);
}

fn answer_at(play: &mut Play, agent: &str, second: u64, letter: char) {
    play.seq += 1;
    let mut record = record(play.seq, second, "web", 1_000, None);
    let Body::Result(sample) = &mut record.body else { unreachable!() };
    let failure = match letter {
        '+' | 's' => None,
        'w' => Some((FailureKind::Mismatch, "500 Oops")),
        'r' => Some((FailureKind::Refused, "refused")),
        'c' => Some((FailureKind::Reset, "reset")),
        _ => Some((FailureKind::Timeout, "timed out")),
    };
    sample.failure = failure.map(|(why, text)| Failure { why, text: text.into() });
    sample.phases.connect = match letter {
        'r' | 'x' => None,
        's' | 'H' => Some(1_030_000),
        _ => Some(1_000),
    };
    play.board.record(&name(agent), E, &record, |at| at, at(second));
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
fn a_failure_after_connecting_is_a_wrong_answer_unless_connections_lose_packets() {
    let clean = "+".repeat(25);
    for (letters, expected) in [
        ("h+h+h+h+h+", true),
        ("c+c+c+c+c+", true),
        ("w+h+c+h+w+", true),
        ("h+h+h+h+", false),
        ("hhhhhhhh++h+h+", false),
        ("s+h+h+h+h+h+", true),
        ("s+x+h+h+h+h+h+", false),
        ("s+s+c+c+c+c+c+", false),
        ("H+H+h+h+h+h+h+", false),
        ("r+r+h+h+h+h+h+", true),
        ("s+x+w+w+w+w+w+", true),
        // The loss may show only after the first requests have stalled.
        ("h+h+h+h+s+x+w+", false),
        ("h+h+h+h+shx+", false),
        // Requests that stalled during the loss don't begin to count when it is over.
        ("ss++++++++++++++h+h+h+h+++h+", false),
        (&format!("ss{clean}h+h+h+h+h+"), true),
    ] {
        for interval_s in [10, 300] {
            let mut play = Play::new(&["a"], &["web"], MAJORITY);
            play.fleet.targets[0].settings.interval = Some(Duration::from_secs(interval_s));
            play.show(0);
            for letter in clean.chars().chain(letters.chars()) {
                let second = interval_s * (play.seq + 1);
                answer(&mut play, second, letter);
            }
            let row = play.row(interval_s * play.seq, "a", "web");
            assert_eq!(row.wrong_answers.is_some(), expected, "{letters} every {interval_s}s");
        }
    }
}

#[test]
fn the_warning_about_hanging_requests_does_not_claim_that_they_were_answered() {
    let mut play = healthy();
    answers(&mut play, &"h+".repeat(5));
    let warning =
        "web unstable at a: 5 of the last 25 probes got a wrong answer or none: timed out";
    assert_eq!(play.announced(), [warning]);
}

/// Plays a letter per interval at three sites, of which `a` gets `own` once, and the others repeat `others`.
/// Returns after how many of those letters there first is any news about a site's loss of the target.
fn letters_until_loss(interval_s: u64, own: &str, others: [&str; 2]) -> Option<usize> {
    const AGENTS: [&str; 3] = ["a", "b", "c"];
    let text = format!(
        r#"{{"targets": [{{"name": "web", "address": "10.0.0.7:1", "agents": ["a", "b", "c"],
                          "interval": "{interval_s}s"}}],
            "agents": [{{"name": "a", "dials_in": true}}, {{"name": "b", "dials_in": true}},
                       {{"name": "c", "dials_in": true}}],
            "groups": [{{"name": "shops", "agents": ["a", "b", "c"]}}]}}"#
    );
    let mut play = Play::new(&[], &[], MAJORITY);
    play.fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    play.show(0);
    AGENTS.iter().for_each(|agent| play.link(agent, 0, true));

    // The others have had their trouble for a while.
    let lead = 12;
    let own = "+".repeat(lead) + own;
    let mut letters = [own.as_str(), others[0], others[1]].map(|it| it.chars().cycle());
    let web = play.board.rows.find_target(&name("web")).unwrap();
    for count in 1..=own.len() {
        let second = interval_s * count as u64;
        for (agent, letters) in AGENTS.iter().zip(&mut letters) {
            answer_at(&mut play, agent, second, letters.next().unwrap());
        }
        let sites = &play.board.targets[web].partial_outage.sites;
        if sites.has_problem() || sites.all_finished().next().is_some() {
            return Some(count - lead);
        }
    }
    None
}

#[test]
fn wrong_answers_that_others_get_too_are_no_loss_of_a_site() {
    let unlucky = format!("wwww{}++", "+ww".repeat(12));
    let hanging = unlucky.replace('w', "h");
    let short_streaks = "wwwww+++".repeat(10);
    for (own, others) in [
        (&unlucky, ["++w", "++w"]),
        (&unlucky, ["++++w", "+"]),
        (&hanging, ["++h", "++c"]),
        (&short_streaks, ["++w", "++w"]),
    ] {
        assert_eq!(letters_until_loss(10, own, others), None, "{own} {others:?}");
        assert!(letters_until_loss(10, own, ["+", "+"]).is_some(), "{own}");
    }
}

#[test]
fn a_site_loses_a_target_by_failures_that_chance_does_not_explain() {
    let wrong = "w".repeat(30);
    let unlucky = format!("wwww{}", "+ww".repeat(12));
    let one_outage = format!("++++++wwww{}", "+".repeat(60));
    let repaired = format!("++w+w+w+w+w{}", "+".repeat(60));
    for (what, own, others, expected) in [
        ("it alone gets them", &wrong, "+", 13),
        ("three minutes without a success", &wrong, "++w", 18),
        ("it can't connect", &"x".repeat(30), "++w", 13),
        ("its line is lossy", &format!("HH{}", "h".repeat(30)), "++h", 13),
        ("others only lose packets", &unlucky, "++x", 13),
        ("another has had one outage", &unlucky, &one_outage, 13),
        ("the others' wrong answers have stopped", &unlucky, &repaired, 25),
    ] {
        assert_eq!(letters_until_loss(10, own, [others, "+"]), Some(expected), "{what}");
    }
}

#[test]
fn at_five_minutes_a_confirmed_streak_of_wrong_answers_is_a_loss() {
    assert_eq!(letters_until_loss(300, "www", ["++w", "+"]), Some(3));
    assert_eq!(letters_until_loss(300, "ww+ww+ww++", ["++w", "+"]), None);
}

#[test]
fn the_warning_has_the_share_and_the_error_and_ends_after_a_good_hour() {
    let mut play = healthy();
    answers(&mut play, &"w+".repeat(45));
    let warning = "web unstable at a: 5 of the last 25 probes got a wrong answer: 500 Oops";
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
fn the_warning_names_every_agent_that_has_lately_got_a_wrong_answer() {
    let mut play = Play::new(&["a", "b", "c"], &["web"], MAJORITY);
    for (agent, letters) in [("c", "+++++++++++"), ("b", "+++w+++++++"), ("a", "+w+w+w+w+w+")] {
        for (step, letter) in (1..).zip(letters.chars()) {
            answer_at(&mut play, agent, 10 * step, letter);
        }
    }
    let warning = play.announced().pop().unwrap();
    assert!(warning.starts_with("web unstable from a, b (2 of 3): 5 of the last 11"), "{warning}");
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
        ("h+h+h+h+h+", "hhhhhhhh", None, Condition::Flapping),
        ("h+h+h+h+h+", &"h".repeat(19), None, Condition::Down),
        ("h+h+h+h+h+ss", "hhhhhh", None, Condition::Down),
        ("+", "hhh", None, Condition::Down),
    ] {
        let mut play = healthy();
        play.fleet.targets[0].outage_after = outage_after_s.map(Duration::from_secs);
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
