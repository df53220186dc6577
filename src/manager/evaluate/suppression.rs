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
//! - The target may recover later than the cause. Failures after the cause has recovered count only
//!   if they last for `down_after` intervals, long enough to be an outage on their own.
//!
//! ```text
//! cause     up   up   down down down up   up   up
//! measured  up   down down down down down up   up
//! result    up   ---- ---- ---- ---- ---- up   up     (---- is suppressed)
//! ```

use std::time::Duration;

use super::health::State;
use super::timeline::{StateChange, Timeline};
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

impl Suppression {
    /// Clips this outage to `era`, the period in which the target relied on the uplink or
    /// dependency. Returns `None` if they don't overlap.
    pub fn within(self, era: Span) -> Option<Suppression> {
        let span = self.span.overlap(era)?;
        Some(Suppression { last_answer: self.last_answer.max(era.from), span })
    }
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
            has_answered |= state.is_responding() == Some(true);
            continue;
        }
        let last_answer = match outages.last_mut() {
            Some(last) if last.span.until == span.from => {
                last.span.until = span.until;
                continue;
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

/// Returns how long a target must stay down after its uplink or dependency has recovered, for that to be
/// an outage of its own.
pub(crate) fn min_outage(rules: &Rules) -> Duration {
    rules.interval.saturating_mul(rules.down_after)
}

/// Returns the state changes of `timeline` as of `now`. Wherever an uplink or dependency outage in
/// `causes` explains why the target is down, the state is changed to `replacement`.
///
/// If the target stays down after the uplink or dependency recovers, this counts as the target's
/// own outage after a short delay. The second return value is the time at which that delay ends, if
/// one is running. The caller must call this function again at that time, even if there are no new
/// results.
pub fn suppressed(
    timeline: &Timeline,
    rules: &Versioned<Rules>,
    causes: &[Suppression],
    now: Wall,
    replacement: State,
) -> (Vec<StateChange>, Option<Wall>) {
    let mut changes: Vec<StateChange> = Vec::new();
    let mut recheck_at = None;
    for (period, state) in timeline.periods() {
        changes.push((period.from, state));
        if state != State::Down {
            continue;
        }

        let min_outage = min_outage(rules.at(period.from));

        // The end of the latest uplink or dependency outage found so far that overlaps the target's
        // outage.
        let mut cause_end: Option<Wall> = None;
        let first = causes.partition_point(|cause| cause.span.until <= period.from);
        for Suppression { last_answer, span } in &causes[first..] {
            // If the target went down after the last successful probe of its uplink or dependency,
            // suppress the target's outage from its start. The uplink or dependency was probably
            // down already, and its next probe just hadn't run yet.
            let started_with_cause = cause_end.is_none() && *last_answer < period.from;
            let from = if started_with_cause { period.from } else { span.from.max(period.from) };
            if from >= period.until || from > now {
                break;
            }
            if from == period.from {
                changes.pop();
            }
            if let Some(end) = cause_end.filter(|end| from.since(*end) >= min_outage) {
                changes.push((end, State::Down));
            }
            changes.push((from, replacement));
            cause_end = Some(span.until);
        }

        // If the target stayed down for at least `min_outage` after the agent's uplink and the
        // target's dependencies recovered, count that time as a separate outage.
        let Some(end) = cause_end else { continue };
        if end >= period.until || end > now {
            continue;
        }
        if period.until.min(now).since(end) >= min_outage {
            changes.push((end, State::Down));
        } else if period.until > now {
            recheck_at = Some(end.after(min_outage));
        }
    }
    changes.dedup_by_key(|(_, state)| *state);
    (changes, recheck_at)
}

#[cfg(test)]
mod tests {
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
}
