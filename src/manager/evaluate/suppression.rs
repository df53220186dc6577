//! Suppresses failures that another outage explains, so that one fault raises one alert.
//!
//! When a router fails, so does every target behind it. Such a *cause* is either an agent's uplink
//! or a target that others depend on. While a cause is down, the failures of the affected targets
//! are replaced by another state: unknown for an uplink, unreachable for a dependency.
//!
//! The cause and the target are probed at different moments, so their outages never line up
//! exactly. Both edges need some tolerance:
//!
//! - The target may fail before the cause is next probed. An outage that starts after the cause's
//!   last successful probe is therefore suppressed from its start.
//! - The target needs time to start after the cause. Its failure counts again once the cause has worked
//!   for two minutes in total.
//!
//! ```text
//! cause     up   up   down down down up   up   up
//! measured  up   down down down down down up   up
//! result    up   ---- ---- ---- ---- ---- up   up     (---- is suppressed)
//! ```
//!
//! A dependency may also fail without affecting a target, as a file share does with a web server on the same
//! machine. Such an outage explains nothing.

use std::time::Duration;

use super::downtime::{STARTS_WITHIN, WINDOW, deadline, grace_end};
use super::health::State;
use super::timeline::{StateChange, Timeline, periods, periods_in};
use crate::base::sort::CompactSort;
use crate::model::maintenance::Span;
use crate::model::{Rules, Versioned, Wall};

/// An outage of an agent's uplink, or of a target that others depend on. While it lasts, failures
/// of the dependent targets don't count as downtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Suppression {
    /// The estimated time at which the uplink or dependency last responded before its outage. If a
    /// target that relies on it goes down after this time, the failure is attributed to that
    /// outage.
    pub last_answer: Wall,
    pub span: Span,
}

times!(Suppression: last_answer, span);

impl Suppression {
    /// Clips this outage to `era`, the period in which the target relied on the uplink or
    /// dependency. Returns `None` if they don't overlap.
    pub fn within(self, era: Span) -> Option<Suppression> {
        let span = self.span.overlap(era)?;
        Some(Suppression { last_answer: self.last_answer.max(era.from), span })
    }
}

/// Sorts `causes`, and joins those that overlap.
pub(super) fn merged(mut causes: Vec<Suppression>) -> Vec<Suppression> {
    causes.compact_sort_by_key(|cause| cause.span.from);
    causes.dedup_by(|next, previous| {
        let overlaps = next.span.from < previous.span.until;
        if overlaps {
            previous.last_answer = previous.last_answer.min(next.last_answer);
            previous.span = previous.span.hull(next.span);
        }
        overlaps
    });
    causes
}

/// Returns the periods in which an uplink or dependency was down or unreachable. `cause` is the
/// timeline of that uplink or dependency.
///
/// A period without results is not an outage, but doesn't count as a successful probe either.
/// `interval` returns the probe interval at a given time, which is used to estimate when the last
/// probe before an outage succeeded.
pub fn suppressions(cause: &Timeline, interval: impl Fn(Wall) -> Duration) -> Vec<Suppression> {
    let mut outages: Vec<Suppression> = Vec::new();
    let mut has_answered = false;
    for (span, state) in cause.periods() {
        if !matches!(state, State::Down | State::Unreachable) {
            has_answered |= state.responds();
            continue;
        }
        let last_answer = match outages.last_mut() {
            Some(last) if last.span.until == span.from && state == State::Down => {
                last.span.until = span.until;
                continue;
            }
            // Something further up has failed too. That is a new cause, which may affect other targets.
            Some(last) if last.span.until == span.from => {
                span.from.before(interval(span.from)).max(last.span.from)
            }
            // No probe has succeeded since the previous outage; there was only a gap in the
            // results. Reuse that outage's time of the last successful probe.
            Some(last) if !has_answered => last.last_answer,
            // Assume that the last successful probe was one interval before this failure, but no
            // earlier than the end of the previous outage.
            last => {
                let earliest = last.map_or(0, |last| last.span.until.0 + 1);
                span.from.before(interval(span.from)).max(Wall(earliest))
            }
        };
        has_answered = false;
        outages.push(Suppression { last_answer, span });
    }
    outages
}

/// Returns the `outages` of a dependency, each up to the time from which the target of `timeline` went on
/// responding for so long that it evidently doesn't need the part that has failed.
pub(super) fn while_needed(
    outages: &[Suppression],
    timeline: &Timeline,
    rules: &Versioned<Rules>,
) -> Vec<Suppression> {
    let responding = periods_in(&timeline.changes, &[State::Up, State::Slow]);
    let mut needed = Vec::new();
    // A gap in the dependency's results divides its outage into parts with the same last answer.
    for parts in outages.chunk_by(|a, b| a.last_answer == b.last_answer) {
        let whole = parts[0].span.hull(parts[parts.len() - 1].span);
        let unaffected = responding
            .within(whole)
            .find(|span| span.length() >= STARTS_WITHIN + rules.at(span.from).interval);
        let until = unaffected.map_or(whole.until, |span| span.from);
        needed.extend(parts.iter().filter_map(|part| part.within(Span { until, ..Span::ALL })));
    }
    needed
}

/// The length of the cause that [`end_of_gap`] returns, by which it is told from an outage.
const GAP_END: Duration = Duration::from_millis(1);

/// If a dependency's results stop during its `outage`, as in a pause, marks the moment at which its `changes`
/// resume. It may have been down until then, so the gap doesn't use up its dependants' grace.
///
/// The outage can't simply be extended, because a target may have been announced during the gap.
pub(super) fn end_of_gap(
    outage: Span,
    changes: &[StateChange],
    rules: &Versioned<Rules>,
) -> Option<Suppression> {
    let gap = changes.partition_point(|(at, _)| *at <= outage.until).saturating_sub(1);
    let (resumed, _) = periods(&changes[gap..]).find(|(span, state)| match state {
        State::Stale => false,
        // The first results take a while to be confirmed.
        State::Unknown => span.is_ongoing(),
        _ => true,
    })?;
    let until = resumed.from;
    let last_answer = until.before(rules.at(until).interval);
    let span = Span { from: until.before(GAP_END), until };
    (outage.until < until && until.since(outage.until) < WINDOW)
        .then_some(Suppression { last_answer, span })
}

/// The state changes of a timeline in which the failures that have another cause are replaced.
pub(super) struct Excused {
    pub changes: Vec<StateChange>,
    /// If the ongoing failure has or had such a cause, the end of its grace, from which it counts. That
    /// time never comes while the cause lasts.
    pub until: Option<Wall>,
}

/// Returns the state changes of `timeline` as of `now`. Wherever an uplink or dependency outage in
/// `causes` explains why the target is down, the state is changed to `replacement`.
///
/// If the target stays down after the uplink or dependency recovers, this counts as the target's
/// own outage after a grace, whose end is returned too. If that is still to come, the caller must
/// call this function again then, even if there are no new results.
pub(super) fn suppress(
    timeline: &Timeline,
    rules: &Versioned<Rules>,
    causes: &[Suppression],
    now: Wall,
    replacement: State,
) -> Excused {
    let mut changes: Vec<StateChange> = Vec::new();
    let mut until = None;
    let mut answered_at = Wall(0);
    for (period, state) in timeline.periods() {
        changes.push((period.from, state));
        let interval = rules.at(period.from).interval;
        if state.responds() {
            answered_at = period.until.before(interval).max(period.from);
        }
        if state != State::Down {
            continue;
        }

        let mut covered = covered_by(causes, period, answered_at, now);
        let Some(&first) = covered.first() else { continue };
        let later = suspensions(&covered);
        covered.retain(|span| span.length() > GAP_END);
        let deadline = deadline(period, timeline, interval, now, &|grace| {
            grace_end(first.until, later.iter().copied(), grace)
        });
        until = (period.until > now).then_some(deadline);
        if period.until <= deadline || now < deadline {
            covered = vec![Span { from: first.from, ..period }];
        }
        for part in covered.into_iter().filter_map(|span| span.overlap(period)) {
            if changes.last().is_some_and(|(at, _)| *at == part.from) {
                changes.pop();
            }
            changes.push((part.from, replacement));
            changes.extend((part.until < period.until).then_some((part.until, State::Down)));
        }
    }
    changes.dedup_by_key(|(_, state)| *state);
    Excused { changes, until }
}

/// Returns the cuts that suspend the grace after the first of the `covered` periods, in the form that
/// [`grace_end`] takes. A gap in the dependency's results is one of them, unless it has outlasted the grace.
fn suspensions(covered: &[Span]) -> Vec<(Span, bool)> {
    let mut cuts = Vec::new();
    for (previous, &next) in covered.iter().zip(&covered[1..]) {
        let is_bridged = next.length() == GAP_END
            && next.until <= grace_end(covered[0].until, cuts.iter().copied(), STARTS_WITHIN);
        cuts.push((if is_bridged { Span { from: previous.until, ..next } } else { next }, false));
    }
    cuts
}

/// Returns the periods of the `causes` that concern a target's `failure`, and have begun by `now`. The first may
/// have ended shortly before the failure was seen, if that is after the target last answered.
fn covered_by(causes: &[Suppression], failure: Span, answered_at: Wall, now: Wall) -> Vec<Span> {
    let earliest_end = answered_at.max(failure.from.before(STARTS_WITHIN));
    let first = causes.partition_point(|cause| cause.span.until <= earliest_end);
    let mut covered: Vec<Span> = Vec::new();
    for &Suppression { last_answer, mut span } in &causes[first..] {
        let is_first_within = covered.last().is_none_or(|last| last.until <= failure.from);
        if is_first_within && last_answer < failure.from {
            // The cause was probably down already, and its next probe just hadn't run yet.
            span.from = span.from.min(failure.from);
            covered.clear();
        } else if covered.is_empty() && span.length() == GAP_END {
            // The failure began during the gap, and has counted since.
            continue;
        }
        if span.from >= failure.until || span.from > now {
            break;
        }
        covered.push(span);
    }
    covered
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::evaluate::fleet_timelines::combine_rows;
    use crate::manager::evaluate::timeline::tests::{text, timeline};
    use crate::model::DownWhen;

    const MINUTE: Duration = Duration::from_mins(1);

    /// A target is probed every minute, which is one letter in these tests.
    fn rules() -> Versioned<Rules> {
        Rules { interval: MINUTE, down_when: DownWhen::All, ..Rules::default() }.into()
    }

    fn minute(count: u64) -> Wall {
        Wall(count.saturating_mul(60_000))
    }

    fn minutes(letters: &str) -> Timeline {
        let Timeline { changes, scheduled, .. } = timeline(letters);
        let changes = Vec::from_iter(changes.iter().map(|(at, state)| (minute(at.0), *state)));
        let scale = |span: &Span| Span { from: minute(span.from.0), until: minute(span.until.0) };
        Timeline {
            changes: changes.into(),
            scheduled: scheduled.iter().map(scale).collect(),
            ..Timeline::default()
        }
    }

    fn suppressions_of(rows: &[&str]) -> Vec<Suppression> {
        let rows: Vec<Timeline> = rows.iter().map(|letters| minutes(letters)).collect();
        let cause = combine_rows(&rules(), &rows.iter().collect::<Vec<_>>());
        suppressions(&cause, |_| MINUTE)
    }

    /// Returns the letters of what was `seen` after the `causes` are applied, and when to look again.
    fn applied(seen: &str, causes: &[Suppression], now: u64) -> (String, Option<Wall>) {
        let Excused { mut changes, until } =
            suppress(&minutes(seen), &rules(), causes, minute(now), State::Unreachable);
        let recheck_at = until.filter(|end| minute(now) < *end && *end < Wall::LAST);
        changes.iter_mut().for_each(|(at, _)| at.0 /= 60_000);
        (text(&changes, seen.len() as u64), recheck_at)
    }

    #[test]
    fn failures_are_suppressed_while_all_rows_of_the_cause_fail() {
        // The cause's last answer, the beginning of its failures, and their end.
        for (rows, expected) in [
            (&[][..], &[][..]),
            (&["uuuu"], &[]),
            (&["uuddu"], &[(1, 2, 4)]),
            // Also while the cause is unreachable, which is a new cause.
            (&["udddbdu?d."], &[(0, 1, 4), (3, 4, 6), (7, 8, 9)]),
            // Without an answer in between, what fails later has the same cause.
            (&["uudd..dd?du"], &[(1, 2, 4), (1, 6, 8), (1, 9, 10)]),
            (&["uuddd"], &[(1, 2, 5)]),
            (&["uuddduu", "uuuddud"], &[(2, 3, 5)]),
            (&["ududud", "uddddd"], &[(0, 1, 2), (2, 3, 4), (4, 5, 6)]),
            (&["uuddduu", "uuuddud", "uuuuuuu"], &[]),
            // A row that is stale, or that nobody probes, does not count.
            (&["uuddduu", "......."], &[(1, 2, 5)]),
            (&["uuddduu", "       "], &[(1, 2, 5)]),
            (&["uuddduu", "uu   uu"], &[(1, 2, 5)]),
            (&["uuddduu", "uuuu   "], &[(3, 4, 5)]),
            (&["  ddduu"], &[(1, 2, 5)]),
        ] {
            let found: Vec<_> = suppressions_of(rows)
                .iter()
                .map(|it| {
                    [it.last_answer, it.span.from, it.span.until].map(|at| at.0 / 60_000).into()
                })
                .collect::<Vec<(u64, u64, u64)>>();
            assert_eq!(found, expected, "{rows:?}");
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
            // The cause still answered when the failure began.
            ("uuddddu", "uuudddu", "uudbbbu"),
            // A target has two minutes to return, and an interval to be seen.
            ("udddddu", "udduuuu", "ubbbbbu"),
            ("uddddddu", "udduuuuu", "ubbddddu"),
            // Short returns of the cause add up.
            ("udddddddddu", "uddudduuddu", "ubbbbbbbbbu"),
            ("uddddddddddu", "uddudduudduu", "ubbdbbddbbdu"),
            // A gap in the results doesn't end the grace.
            ("udd.du", "udduuu", "ubb.bu"),
            ("udd..du", "udduuuu", "ubb..du"),
            // A target that has answered since has had its time.
            ("uddudu", "udduuu", "ubbudu"),
            // Nobody measured for a while, and then the failure was noticed before its cause.
            ("uddd....dddddu", "uddd......dddu", "ubbb....bbbbbu"),
            // The failure is over before the cause fails.
            ("uuduuuuu", "uuudduuu", "uuduuuuu"),
        ] {
            assert_eq!(applied(seen, &suppressions_of(&[cause]), 99).0, expected, "{seen} {cause}");
        }
    }

    #[test]
    fn a_failure_that_begins_after_the_last_answer_of_its_cause_is_suppressed_from_its_start() {
        let causes = suppressions(&minutes("uuuudddduddduu"), |_| 3 * MINUTE);
        for (seen, expected) in [
            ("uddddddddu", "udddbbbbbu"),
            ("uudddddduu", "uubbbbbbuu"),
            ("uuuduuuuuuu", "uuubuuuuuuu"),
        ] {
            assert_eq!(applied(seen, &causes, 99).0, expected, "{seen}");
        }
    }

    #[test]
    fn a_target_that_was_not_probed_during_an_outage_has_its_grace_too() {
        // The cause is back 30 s before the target's first failure, or just after its last answer.
        for (back_s, expected) in [(150, "uuubbu"), (120, "uuuddu")] {
            let span = Span { from: Wall(100_000), until: Wall(back_s * 1000) };
            let causes = [Suppression { last_answer: Wall(90_000), span }];
            assert_eq!(applied("uuuddu", &causes, 99).0, expected, "{back_s}");
        }
    }

    #[test]
    fn an_ongoing_failure_counts_after_two_minutes() {
        for (seen, cause, now, expected, recheck_at) in [
            ("uddddd", "uddduuuu", 5, "ubbbbb", Some(6)),
            ("uddddd", "uddduuuu", 6, "ubbbdd", None),
            ("uddddddd", "udduddu", 6, "ubbbbbbb", Some(7)),
            ("uddddddd", "udduddu", 7, "ubbdbbdd", None),
            // As of then, the cause has not failed yet.
            ("uddddd", "uuuudd", 2, "uddddd", None),
            // It has returned within an interval after all.
            ("uddddddu", "uddduuuu", 7, "ubbbbbbu", None),
        ] {
            let found = applied(seen, &suppressions_of(&[cause]), now);
            assert_eq!(found, (expected.to_string(), recheck_at.map(minute)), "{seen} {now}");
        }
    }

    #[test]
    fn an_outage_explains_nothing_once_the_target_has_answered_for_two_minutes_and_an_interval() {
        for (seen, cause, expected) in [
            ("uuuddddu", "uddddddu", "uuubbbbu"),
            ("uuuudddu", "uddddddu", "uuuudddu"),
            ("udduuuddu", "udddddddu", "ubbuuuddu"),
            ("uduuduudu", "udddddddu", "ubuubuubu"),
            // The cause's results have a gap, something further up fails, or the cause fails anew.
            ("uuuud..ddu", "udddd..ddu", "uuuud..ddu"),
            ("uuuuuuddu", "udddddbbu", "uuuuuubbu"),
            ("uuuuuuuddu", "udddduuddu", "uuuuuuubbu"),
        ] {
            let causes = while_needed(&suppressions_of(&[cause]), &minutes(seen), &rules());
            assert_eq!(applied(seen, &causes, 99).0, expected, "{seen} {cause}");
        }
    }
}
