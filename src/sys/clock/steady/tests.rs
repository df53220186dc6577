//! Tests of the steady clock when the host's clock jumps or is unset, and when the host suspends.

use super::*;

/// The wall time at which the tests begin, and a day, in milliseconds.
const T0: u64 = 1_800_000_000_000;
const DAY: i64 = 86_400_000;

fn reading(second: u64, wall: u64, slept_ms: u64) -> Reading {
    Reading { wall: Wall(wall), mono: Mono(second * 1_000_000), slept_ms }
}

/// Looks at the host's clock every second. Each entry of `plan` says from which second on that
/// clock is off, and by how many milliseconds. Returns each change with its second, and by how much
/// the steady time is off at the end.
fn play(past: u64, plan: &[(u64, i64)], lasts: u64) -> (Vec<(u64, ClockChange)>, i64) {
    let wall = |second: u64| {
        let off = plan.iter().rev().find(|(from, _)| *from <= second);
        (T0 + second * 1000).saturating_add_signed(off.map_or(0, |(_, off)| *off))
    };
    let mut steady = SteadyClock::new(reading(0, wall(0), 0), Wall(past));
    let look = |second| Some((second, steady.update(reading(second, wall(second), 0))?));
    let changes = (1..=lasts).filter_map(look).collect();
    let right = T0 + lasts * 1000;
    let off = steady.at(Mono(lasts * 1_000_000)).0 as i64 - right as i64;
    (changes, off)
}

#[test]
fn a_clock_jump_is_adopted_after_five_minutes() {
    use ClockChange::{Back, Jumped, Set};
    let since_1970 = T0 as i64;
    let hour = 3_600_000;
    for (what, past, plan, lasts, changes, off) in [
        ("nothing", T0, &[(0, 0)][..], 900, vec![], 0),
        ("adjusted", T0, &[(0, 0), (5, 400), (9, 800)], 900, vec![], 800),
        (
            "70 s ahead by 40 days",
            T0,
            &[(0, 0), (10, 40 * DAY), (80, 0)],
            900,
            vec![(10, Jumped(40 * DAY)), (80, Back)],
            0,
        ),
        (
            "set for good",
            T0,
            &[(0, 0), (10, -hour)],
            900,
            vec![(10, Jumped(-hour)), (310, Set(-hour))],
            -hour,
        ),
        (
            "another time each minute: reported once",
            T0,
            &[(0, 0), (60, hour), (120, -hour), (180, 2 * hour), (240, 0)],
            900,
            vec![(60, Jumped(hour)), (240, Back)],
            0,
        ),
        (
            "1970 for good: it was never set",
            T0,
            &[(0, 0), (10, -since_1970)],
            900,
            vec![(10, Jumped(-since_1970))],
            0,
        ),
        (
            "started in 1970, after it had run a day ago",
            T0 - DAY as u64,
            &[(0, -since_1970), (50, 0)],
            900,
            vec![(1, Jumped(DAY - since_1970)), (50, Set(DAY))],
            0,
        ),
        (
            "started in 1970 for the first time",
            0,
            &[(0, -since_1970), (50, 0)],
            900,
            vec![(50, Set(since_1970))],
            0,
        ),
        (
            "started with a clock that is an hour before the last write, and set 10 minutes later",
            T0 - DAY as u64,
            &[(0, -DAY - hour), (600, 0)],
            900,
            vec![(1, Jumped(-hour)), (301, Set(-hour)), (600, Set(DAY + hour))],
            0,
        ),
        ("a little behind", T0 + 9_000, &[(0, 0)], 900, vec![], 0),
    ] {
        assert_eq!(play(past, plan, lasts), (changes, off), "{what}");
    }
}

#[test]
fn time_passes_while_the_host_sleeps() {
    let mut steady = SteadyClock::new(reading(0, T0, 40), Wall(T0));
    let woke = reading(5, T0 + 5_000 + 3_600_000, 3_600_050);
    assert_eq!(steady.update(woke), None);
    assert_eq!(steady.at(woke.mono), woke.wall);
}

/// Otherwise what has just ended would go on for a moment.
#[test]
fn time_never_goes_back_unless_it_says_so() {
    let mut steady = SteadyClock::new(reading(0, T0, 0), Wall(T0));
    let second = |no: u64| Mono(no * 1_000_000);
    assert_eq!(steady.now(second(1)), Wall(T0 + 1_000));
    assert_eq!(steady.update(reading(1, T0 + 700, 0)), None);
    assert_eq!(steady.now(second(1)), Wall(T0 + 1_000));
    assert_eq!(steady.now(second(2)), Wall(T0 + 1_700));
    for no in 2..400 {
        steady.update(reading(no, T0 + no * 1_000 - 90_000, 0));
    }
    assert_eq!(steady.now(second(400)), Wall(T0 + 310_000));
}

#[test]
fn clock_changes_are_described_in_words() {
    for (change, text) in [
        (ClockChange::Jumped(40 * DAY), "this host's clock is 40d ahead, and is ignored for now"),
        (ClockChange::Back, "this host's clock is correct again"),
        (ClockChange::Set(-10_000), "this host's clock is used again: time moves 10s back"),
    ] {
        assert_eq!(change.to_string(), text);
    }
}
