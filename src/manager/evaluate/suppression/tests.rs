//! Tests which failures a cause suppresses. Timelines are written as one letter per second.

use super::*;
use crate::manager::evaluate::fleet_timelines::combine_rows;
use crate::manager::evaluate::timeline::tests::{text, timeline};
use crate::model::DownWhen;

/// Two failures make an outage. It is probed every second, which is a millisecond here.
fn rules() -> Versioned<Rules> {
    let interval = Duration::from_millis(1);
    Rules { interval, down_after: 2, down_when: DownWhen::All, ..Rules::default() }.into()
}

fn suppressions_of(texts: &[&str]) -> Vec<Suppression> {
    let rows: Vec<Timeline> = texts.iter().map(|text| timeline(text)).collect();
    let cause = combine_rows(&rules(), &rows.iter().collect::<Vec<_>>());
    suppressions(&cause, |at| rules().at(at).interval)
}

#[test]
fn failures_are_suppressed_while_all_rows_of_the_cause_fail() {
    // The cause's last answer, the beginning of its failures, and their end.
    for (texts, expected) in [
        (&[][..], &[][..]),
        (&["uuuu"], &[]),
        (&["uuddu"], &[(1, 2, 4)]),
        // Also while the cause is unreachable.
        (&["udbdu?d."], &[(0, 1, 4), (5, 6, 7)]),
        // Without an answer in between, what fails later has the same cause.
        (&["uudd..dd?du"], &[(1, 2, 4), (1, 6, 8), (1, 9, 10)]),
        (&["uuddd"], &[(1, 2, 5)]),
        (&["uuddduu", "uuuddud"], &[(2, 3, 5)]),
        (&["ududud", "uddddd"], &[(0, 1, 2), (3, 3, 4), (5, 5, 6)]),
        (&["uuddduu", "uuuddud", "uuuuuuu"], &[]),
        // A row that is stale, or that nobody probes, does not count.
        (&["uuddduu", "......."], &[(1, 2, 5)]),
        (&["uuddduu", "       "], &[(1, 2, 5)]),
        (&["uuddduu", "uu   uu"], &[(1, 2, 5)]),
        (&["uuddduu", "uuuu   "], &[(3, 4, 5)]),
        (&["  ddduu"], &[(1, 2, 5)]),
    ] {
        let got: Vec<_> = suppressions_of(texts)
            .iter()
            .map(|e| (e.last_answer.0, e.span.from.0, e.span.until.0))
            .collect();
        assert_eq!(got, expected, "{texts:?}");
    }
}

#[test]
fn only_failures_with_another_cause_are_suppressed() {
    for (seen, cause, expected) in [
        ("uddddu", "uuuuuu", "uddddu"),
        ("uddddu", "uddddu", "ubbbbu"),
        ("uddddu", "uuuddu", "uddbbu"),
        ("uddddu", "dddddd", "ubbbbu"),
        ("u.d?du", "dddddd", "u.b?bu"),
        (" dddd ", "dddddd", " bbbbb"),
        // The cause may be noticed up to an interval later.
        ("uuddddu", "uuudddu", "uudbbbu"),
        ("uudddddu", "uuu ddddu", "uuddbbbu"),
        // Failures after the end of the cause count only if they are enough for an outage.
        ("udddddu", "udddduu", "ubbbbbu"),
        ("udddddu", "udddu uu", "ubbbddu"),
        ("uddddddddu", "udduudduuu", "ubbddbbddu"),
        ("udddddddu", "uddudduuu", "ubbbbbddu"),
        ("udddddddu", "uddudddu", "ubbbbbbbu"),
        // Nobody measured for a while, and then the failure was noticed before its cause.
        ("uddd....dddddu", "uddd......dddu", "ubbb....bbbbbu"),
        // The failure is over before the cause fails.
        ("uuduuuuu", "uuudduuu", "uuduuuuu"),
    ] {
        let causes = suppressions_of(&[cause]);
        let end = Wall(seen.len() as u64);
        let (got, _) = suppressed(&timeline(seen), &rules(), &causes, end, State::Unreachable);
        let got = text(&got, seen.len() as u64);
        assert_eq!(got, expected, "{seen} {cause}");
    }
    // A failure is suppressed if it began after the cause's last answer, not at the same time.
    let cause = timeline("uuuudddduddduu");
    for (seen, expected) in [
        ("uuuuuuuudddduu", "uuuuuuuudbbbuu"),
        ("uddddddddu", "udddbbbbbu"),
        ("uudddddduu", "uubbbbbbuu"),
        ("uuudddddduu", "uuubbbbbbuu"),
        ("uuuduuuuuuu", "uuubuuuuuuu"),
    ] {
        let causes = suppressions(&cause, |_| Duration::from_millis(3));
        let end = Wall(seen.len() as u64);
        let (got, _) = suppressed(&timeline(seen), &rules(), &causes, end, State::Unreachable);
        assert_eq!(text(&got, end.0), expected, "{seen}");
    }
}

#[test]
fn failures_are_checked_again_after_their_cause_ends() {
    // Two failures make an outage. The cause ends at second 4.
    let causes = suppressions_of(&["uddduuuu"]);
    for (seen, end, expected, again_at) in [
        ("udddd", 3, "ubb", None),
        ("udddd", 5, "ubbbb", Some(6)),
        ("udddd", 6, "ubbbdd", None),
        ("uddddu", 6, "ubbbbu", None),
    ] {
        let (got, again) =
            suppressed(&timeline(seen), &rules(), &causes, Wall(end), State::Unreachable);
        assert_eq!(
            (text(&got, end).as_str(), again),
            (expected, again_at.map(Wall)),
            "{seen} {end}"
        );
    }
}
