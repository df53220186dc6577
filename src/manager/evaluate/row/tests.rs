//! Scripted tests: a result every ten seconds, and the expected timeline.

use super::*;
use crate::manager::evaluate::timeline::StateChange;

const TEN: Duration = Duration::from_secs(10);

impl RowTimeline {
    /// Takes the next result: an answer after so many microseconds, or none.
    fn result(&mut self, at: Wall, answered_us: Option<u64>) {
        self.apply_streak(Streak { answered_us, packets: None, count: 1, since: at }, at);
    }
}

/// The timeline of one result every ten seconds from second 0 on: `u` answers, `s` answers slowly,
/// `d` fails, `.` no result, `|` the agent restarts. The window is from second 20 to 1,000.
fn run_script(results: &str, rules: Rules) -> String {
    let window = Span { from: Wall(20_000), until: Wall(1_000_000) };
    let mut row = RowTimeline::new(window, rules.into(), None);
    for (i, c) in results.chars().enumerate() {
        let at = Wall(i as u64 * 10_000);
        match c {
            'u' => row.result(at, Some(1_000)),
            's' => row.result(at, Some(9_000)),
            'd' => row.result(at, None),
            '|' => row.mark_stale(at),
            _ => {}
        }
    }
    render(&row)
}

fn render(row: &RowTimeline) -> String {
    let shown = |(at, state): &StateChange| format!("{}{}", at.0 / 1_000, state.as_str());
    let all: Vec<String> = row.changes.iter().map(shown).collect();
    all.join(" ")
}

#[test]
fn a_change_begins_at_the_first_result_that_led_to_it() {
    for (results, changes) in [
        ("", ""),
        ("uuuuuu", "0up"),
        // One failure too few, then enough.
        ("uuuudduu", "0up"),
        ("uuuuddduu", "0up 40down 70up"),
        // One answer is too few to end an outage.
        ("uuuuddduduu", "0up 40down 90up"),
        // Of the changes before the window, only the last one is kept.
        ("ddddduu", "0down 50up"),
        ("uddduuuu", "10down 40up"),
        ("d.u", "20up"),
        // Too few failures to decide, then enough.
        ("ddu", "20up"),
        ("...ddu", "30unknown 50up"),
        ("...dddd", "30down"),
    ] {
        assert_eq!(run_script(results, Rules::default()), changes, "{results}");
    }
}

#[test]
fn a_long_time_without_results_counts_as_stale() {
    for (results, changes) in [
        // A pause of three intervals changes nothing. After a longer one, the last result counts
        // for one interval.
        ("uuuu..uuu", "0up"),
        ("uuuu...uuu", "0up 40stale 70up"),
        ("uuuuddd....dduu", "0up 40down 70stale 110down 130up"),
        // That a target answered before a pause says nothing of failures after it.
        ("uuuu....d", "0up 40stale 80unknown"),
        ("uuuu....ddd", "0up 40stale 80down"),
        // Otherwise the old state returns, until enough results change it.
        ("uuuuddd....uu", "0up 40down 70stale 110up"),
        ("uuuudd....duu", "0up 40down 60stale 100down 110up"),
        ("uuuudd....uu", "0up 60stale 100up"),
        ("uuu|uuu", "0up 30stale 40up"),
        ("uuud|dduuu", "0up 30down 40stale 50down 70up"),
    ] {
        assert_eq!(run_script(results, Rules::default()), changes, "{results}");
    }
}

#[test]
fn changes_after_the_end_of_the_window_are_ignored() {
    for (until, changes) in
        [(100, "0up 40down 80up"), (70, "0up 40down"), (50, "0up 40down"), (40, "0up")]
    {
        let window = Span { from: Wall(20_000), until: Wall(until * 1_000) };
        let mut row = RowTimeline::new(window, Versioned::default(), None);
        for (i, c) in "uuuudddduuu".chars().enumerate() {
            let at = Wall(i as u64 * 10_000);
            row.result(at, (c == 'u').then_some(1_000));
        }
        assert_eq!(render(&row), changes, "{until}");
    }
}

#[test]
fn each_target_has_its_own_rules() {
    let rules = |down_after: &str, up_after, slow| Rules {
        down_after: down_after.parse().unwrap(),
        up_after,
        slow,
        ..Rules::default()
    };
    let slow = Some(Duration::from_millis(5));
    for (results, rules, changes) in [
        ("uuudu", rules("1", 1, None), "0up 30down 40up"),
        ("uuusssss", rules("1", 1, slow), "0up 30slow"),
        ("uuudsssu", rules("1", 2, slow), "0up 30down 40slow"),
    ] {
        assert_eq!(run_script(results, rules), changes, "{results}");
    }
}

#[test]
fn a_clock_set_back_replaces_only_the_repeated_time() {
    let window = Span { from: Wall(20_000), until: Wall(1_000_000) };
    let rules = Rules { down_after: "1".parse().unwrap(), up_after: 1, ..Rules::default() };
    for (seconds, changes) in [
        (&[(50, true), (60, false), (55, true)][..], "50up"),
        (&[(50, true), (60, false), (5, true)], "50up 60down"),
        (&[(50, false), (60, true), (55, true)], "50down 55up"),
        // The clock is months ahead for a moment.
        (&[(50, true), (9_999_999, true), (60, false)], "50up 60down"),
    ] {
        let mut row = RowTimeline::new(window, rules.into(), None);
        for &(second, ok) in seconds {
            row.result(Wall(second * 1_000), ok.then_some(1_000));
        }
        assert_eq!(render(&row), changes, "{seconds:?}");
    }
}

#[test]
fn only_the_latest_changes_are_kept() {
    let rules = Rules { down_after: 1, up_after: 1, ..Rules::default() };
    let mut row = RowTimeline::new(Span::ALL, rules.into(), None);
    for second in [10, 20, 30, 40] {
        row.result(Wall(second * 1_000), (second % 20 == 0).then_some(1_000));
    }
    row.keep_latest(2);
    assert_eq!(render(&row), "30down 40up");
    for second in 5..9 {
        row.stop_probing(Wall(second * 10_000));
        row.start_probing(Wall(second * 10_000 + 5_000), TEN, false);
    }
    row.keep_latest(2);
    let scheduled: Vec<u64> = row.finish().scheduled.iter().map(|span| span.from.0).collect();
    assert_eq!(scheduled, [65_000, 75_000, 85_000]);
}

#[test]
fn a_state_survives_a_quick_restart_of_the_agent() {
    for (starts, resumed, changes) in
        [(75, true, "50up"), (95, true, "50up 60stale 96up"), (75, false, "50up 60stale 76up")]
    {
        let mut row = RowTimeline::new(Span::ALL, Versioned::default(), None);
        row.result(Wall(50_000), Some(1_000));
        row.mark_stale_if_overdue(Wall(starts * 1_000));
        row.start_probing(Wall(starts * 1_000), TEN, resumed);
        row.result(Wall(starts * 1_000 + 1_000), Some(1_000));
        assert_eq!(render(&row), changes, "{starts}");
    }
}

#[test]
fn a_restored_state_extends_only_the_first_scheduled_time() {
    // The settings have changed: one target ends and another begins.
    let mut row = RowTimeline::new(Span::ALL, Versioned::default(), Some(Wall(100_000)));
    row.result(Wall(110_000), Some(1_000));
    row.stop_probing(Wall(115_000));
    row.start_probing(Wall(115_000), TEN, false);
    row.result(Wall(120_000), Some(1_000));
    row.restore(State::Up, Wall(50_000));
    let span = |from, until| Span { from: Wall(from), until: Wall(until) };
    let scheduled = row.finish().scheduled;
    assert_eq!(scheduled, [span(50_000, 115_000), span(115_000, u64::MAX)]);
}

#[test]
fn after_the_clock_is_set_back_no_times_overlap() {
    let (mut row, at) =
        (RowTimeline::new(Span::ALL, Versioned::default(), None), |s: u64| Wall(s * 1_000));
    row.start_probing(at(10), TEN, false);
    for (second, answers) in
        [(10, true), (20, false), (60, true), (25, false), (35, false), (45, true)]
    {
        row.result(at(second), answers.then_some(1_000));
    }
    row.stop_probing(at(90));
    row.start_probing(at(50), TEN, false);
    let scheduled = row.finish().scheduled;
    assert_eq!(
        scheduled,
        [Span { from: at(10), until: at(50) }, Span { from: at(50), until: Wall(u64::MAX) }]
    );
}

/// A manager may get a time again that it knows already, as after its disk has failed.
#[test]
fn a_time_that_is_told_again_reads_the_same() {
    let results = "uuudddddddduuu";
    let mut row = RowTimeline::new(Span::ALL, Versioned::default(), None);
    for first in [0, 6, 12, 2, 4] {
        for (i, c) in results.chars().enumerate().skip(first) {
            row.result(Wall(i as u64 * 10_000), (c == 'u').then_some(1_000));
        }
        assert_eq!(render(&row), "0up 30down 110up", "{first}");
    }
}
