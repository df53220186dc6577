//! Scripted tests: one result per second, and the expected state after each.

use std::time::Duration;

use super::*;

fn at(second: u64) -> Wall {
    Wall(1_000_000_000 + second * 1000)
}

fn rules(down_after: &str, up_after: u32) -> Rules {
    Rules {
        slow: Some(Duration::from_millis(200)),
        down_after: down_after.parse().unwrap(),
        up_after,
        ..Rules::default()
    }
}

/// `+` answers, `~` answers slowly, `x` fails.
fn answer(letter: char) -> Option<u64> {
    match letter {
        '+' => Some(200_000),
        '~' => Some(200_001),
        'x' => None,
        _ => panic!("{letter}"),
    }
}

fn run(letter: char, second: u64) -> Streak {
    Streak { answered_us: answer(letter), packets: None, count: 1, since: at(second) }
}

fn state(health: &Health) -> State {
    health.decided.map_or(State::Unknown, |(state, _)| state)
}

/// The first letter of the state after each of the results, the first at second 1.
fn run_script(rules: &Rules, results: &str) -> String {
    let mut health = Health::default();
    let each = (1..).zip(results.chars()).map(|(second, letter)| {
        health.apply(rules, run(letter, second));
        state(&health).as_str()[..1].to_uppercase()
    });
    each.collect::<Vec<_>>().join(" ")
}

#[test]
fn enough_results_in_a_row_change_the_state() {
    for (down_after, up_after, results, expected) in [
        // The first answer decides at once, the first failure does not.
        ("3", 2, "+", "U"),
        ("3", 2, "~", "S"),
        ("3", 2, "xxx", "U U D"),
        ("3", 2, "xx+", "U U U"),
        // Only failures in a row count.
        ("3", 2, "+xxx", "U U U D"),
        ("3", 2, "+xx+xx", "U U U U U U"),
        ("1", 1, "+x+x", "U D U D"),
        ("2", 1, "+xx+", "U U D U"),
        // Only answers in a row end an outage.
        ("1", 2, "x++", "D D U"),
        ("1", 2, "x+x+xx++", "D D D D D D D U"),
        ("1", 3, "x+++", "D D D U"),
        // Results from before an outage began or ended do not count afterwards.
        ("2", 2, "+xx+x++x", "U U D D D D U U"),
    ] {
        let got = run_script(&rules(down_after, up_after), results);
        assert_eq!(got, expected, "{down_after} {up_after} {results}");
    }
}

#[test]
fn a_target_is_slow_after_enough_answers_over_the_limit() {
    let limit = Duration::from_millis(200);
    for (us, slow, expected) in [
        (200_000, Some(limit), State::Up),
        (200_001, Some(limit), State::Slow),
        (u64::MAX, None, State::Up),
    ] {
        let rules = Rules { slow, ..Rules::default() };
        assert_eq!(State::from_latency(Some(us), &rules), expected);
        assert_eq!(State::from_latency(None, &rules), State::Down);
    }
    for (results, expected) in [
        ("+~+~~", "U U U U S"),
        ("~+~++", "S S S S U"),
        // A failure is neither slow nor fast, and breaks the row.
        ("+~x~", "U U U U"),
        ("~xxx", "S S S D"),
        // Fast and slow answers end an outage. The newest decides which state follows.
        ("xxx+~", "U U D D S"),
        ("xxx~+", "U U D D U"),
        // Two failures before slow answers change nothing.
        ("+xx~~", "U U U U S"),
    ] {
        assert_eq!(run_script(&rules("3", 2), results), expected, "{results}");
    }
}

#[test]
fn a_state_begins_at_the_first_result_that_led_to_it() {
    for (down_after, results, since) in [
        ("3", "+++", 1),
        ("3", "+xxx", 2),
        ("3", "+x+xxxx", 4),
        ("3", "xxx+x++", 6),
        ("3", "+~+~~", 4),
    ] {
        let mut health = Health::default();
        for (second, letter) in (1..).zip(results.chars()) {
            health.apply(&rules(down_after, 2), run(letter, second));
        }
        assert_eq!(
            health.decided.map(|(_, since)| since),
            Some(at(since)),
            "{down_after} {results}"
        );
    }
}

#[test]
fn a_streak_counts_as_several_results() {
    for (times, state) in
        [(1, State::Up), (2, State::Up), (3, State::Down), (u32::MAX, State::Down)]
    {
        let rules = rules("3", 2);
        let mut health = Health::default();
        health.apply(&rules, run('+', 1));
        let failures = Streak { count: times, since: at(2), ..run('x', 90) };
        health.apply(&rules, failures);
        assert_eq!(super::tests::state(&health), state, "{times}");
        let since = if times < 3 { 1 } else { 2 };
        assert_eq!(health.decided.map(|(_, since)| since), Some(at(since)));
    }
}

#[test]
fn stricter_rules_apply_from_the_next_result() {
    let (lax, strict) = (rules("5", 4), rules("2", 1));
    let mut health = Health::default();
    for (second, letter) in (1..).zip("+xxx".chars()) {
        health.apply(&lax, run(letter, second));
    }
    assert_eq!(state(&health), State::Up);
    health.apply(&strict, run('x', 5));
    assert_eq!(state(&health), State::Down);
}

#[test]
fn lost_echoes_count_as_loss_unless_the_target_was_down() {
    for (results, lost) in [("++x++xx+", 3), ("++xxx++", 0), ("++xxxxx+x++", 0), ("+xxx++x+", 1)] {
        let mut health = Health::default();
        for (second, letter) in (1..).zip(results.chars()) {
            let packets = if letter == 'x' { Packets::Unanswered(1) } else { Packets::Answered(0) };
            health.apply(&rules("3", 2), Streak { packets: Some(packets), ..run(letter, second) });
        }
        assert_eq!(health.loss.share().0, lost, "{results}");
    }
}
