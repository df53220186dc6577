//! Tests of timelines, which are written as one letter per second.

use super::*;

/// The changes in a text with one letter a second: `u` up, `d` down, `b` unreachable, `?` and `!` unknown,
/// `.` stale; `x` up, and `r` down, whatever the result is. A space changes nothing.
pub fn changes(text: &str) -> Vec<StateChange> {
    let mut changes: Vec<StateChange> = Vec::new();
    for (second, c) in text.chars().enumerate().filter(|(_, c)| *c != ' ') {
        let state = match c {
            'u' | 'x' => State::Up,
            'd' | 'r' => State::Down,
            'b' => State::Unreachable,
            '?' | '!' => State::Unknown,
            _ => State::Stale,
        };
        if changes.last().is_none_or(|(_, last)| *last != state) {
            changes.push((Wall(second as u64), state));
        }
    }
    changes
}

pub fn text(changes: &[StateChange], len: u64) -> String {
    let at = |second| {
        let so_far = changes.partition_point(|(from, _)| from.0 <= second);
        match so_far.checked_sub(1).map(|last| changes[last].1) {
            None => ' ',
            Some(State::Up | State::Slow) => 'u',
            Some(State::Down) => 'd',
            Some(State::Unreachable) => 'b',
            Some(State::Unknown) => '?',
            Some(State::Stale) => '.',
        }
    };
    (0..len).map(at).collect()
}

/// A timeline that is probed every second, except at spaces.
pub fn timeline(text: &str) -> Timeline {
    Timeline { changes: changes(text).into(), scheduled: spans(text, |c| c != ' ') }
}

/// The seconds with such letters.
fn spans(text: &str, is_in: impl Fn(char) -> bool) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    for (second, _) in text.chars().enumerate().filter(|(_, c)| is_in(*c)) {
        let (from, until) = (Wall(second as u64), Wall(second as u64 + 1));
        match spans.last_mut() {
            Some(last) if last.until == from => last.until = until,
            _ => spans.push(Span { from, until }),
        }
    }
    spans
}

#[test]
fn an_outage_ends_with_the_next_answer() {
    const MAX: u64 = u64::MAX;
    for (seen, outages, latest) in [
        ("", &[][..], None),
        ("uuu", &[], Some((State::Up, 0))),
        ("uudduu", &[(2, 4)], Some((State::Up, 4))),
        ("dduudd", &[(0, 2), (4, MAX)], Some((State::Down, 4))),
        // Stale, unknown and unreachable times do not end it.
        ("udd..ddu", &[(1, 7)], Some((State::Up, 7))),
        ("udd?bdd.", &[(1, MAX)], Some((State::Down, 1))),
        ("uu..uu??", &[], Some((State::Up, 0))),
        ("?.b", &[], None),
    ] {
        let timeline = timeline(seen);
        let found: Vec<_> = timeline.outages().iter().map(|o| (o.from.0, o.until.0)).collect();
        assert_eq!(found, outages, "{seen}");
        let found = timeline.latest().map(|(verdict, since)| (verdict, since.0));
        assert_eq!(found, latest, "{seen}");
    }
}

#[test]
fn six_changes_within_ten_minutes_count_as_flapping() {
    for (seen, now, since) in [
        ("uduuduudu", 9, Some(1)),
        ("uduuduud", 9, None),
        // It stops when it has been steady for as long as the six changes took.
        ("uduuduudu", 14, Some(1)),
        ("uduuduudu", 15, None),
        // Changes to stale or unreachable do not count.
        ("u.u.u.u.u.u.u", 13, None),
        ("ububububububu", 13, None),
        ("dududud", 7, Some(1)),
    ] {
        let found = timeline(seen).flapping(Wall(now)).map(|at| at.0);
        assert_eq!(found, since, "{seen} {now}");
    }
    let flaps_within = |ms| {
        let mut slow = timeline("uduuduudu");
        Arc::make_mut(&mut slow.changes).iter_mut().for_each(|(at, _)| at.0 *= ms);
        slow.flapping(slow.changes[6].0).is_some()
    };
    assert!(flaps_within(600_000 / 7) && !flaps_within(600_000 / 7 + 1));
}

#[test]
fn slow_periods_make_room_before_outages_do() {
    let outage = [(Wall(0), State::Up), (Wall(1), State::Down), (Wall(2), State::Up)];
    let mut changes = outage.to_vec();
    for at in (10..1_000).step_by(10) {
        changes.extend([(Wall(at), State::Slow), (Wall(at + 1), State::Up)]);
        merge_old_slow_periods(&mut changes, 20);
    }
    assert_eq!(changes.len(), 19);
    assert_eq!(changes[..3], outage);
    assert_eq!(changes[17..], [(Wall(990), State::Slow), (Wall(991), State::Up)]);
}
