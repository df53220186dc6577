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

        // A target may still be down after its agent's uplink or its dependency has recovered.
        // Treat that as an outage of the target itself only if the target stays down for another
        // `min_outage`.
        let Rules { interval, down_after, .. } = rules.at(period.from);
        let min_outage = interval.saturating_mul(*down_after);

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
mod tests;
