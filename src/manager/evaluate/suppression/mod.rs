//! Suppresses failures that have another cause: those of an agent whose uplink was down (all its
//! anchors were), and those of a target while something that it depends on was down.
//!
//! Pure. Failures that go on after the cause is over count only when they are enough for an outage
//! by themselves. Failures that began just before the cause was noticed are suppressed, too.

use std::time::Duration;

use super::health::State;
use super::timeline::{StateChange, Timeline};
use crate::model::maintenance::Span;
use crate::model::{Rules, Timed, Wall};

/// A time in which failures are suppressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Suppression {
    /// The last time when a cause is known to have answered. What began to fail after this has the
    /// same cause.
    pub last_answer: Wall,
    pub span: Span,
}

impl Suppression {
    /// What is left of it if its cause was one only for some time.
    pub fn within(self, era: Span) -> Option<Suppression> {
        let (last_answer, span) = (self.last_answer.max(era.from), self.span.overlap(era)?);
        Some(Suppression { last_answer, span })
    }
}

/// The times when a cause failed. Times without results are neither failures nor answers. `interval` says how often the
/// cause was probed.
pub fn suppressions(cause: &Timeline, interval: impl Fn(Wall) -> Duration) -> Vec<Suppression> {
    let mut all: Vec<Suppression> = Vec::new();
    let mut has_answered = false;
    for (span, state) in cause.stretches() {
        if !matches!(state, State::Down | State::Unreachable) {
            has_answered |= state.answers() == Some(true);
            continue;
        }
        let last_answer = match all.last_mut() {
            Some(last) if last.span.until == span.from => {
                last.span.until = span.until;
                continue;
            }
            Some(last) if !has_answered => last.last_answer,
            // It is taken to have answered one interval before this failure, but after the last suppression.
            last => {
                let earliest = last.map_or(0, |last| last.span.until.0 + 1);
                span.from.before(interval(span.from)).max(Wall(earliest))
            }
        };
        has_answered = false;
        all.push(Suppression { last_answer, span });
    }
    all
}

/// The changes until `now`, with `state` wherever an outage is suppressed; and when to ask again
/// although no new results have come.
pub fn suppressed(
    timeline: &Timeline,
    rules: &Timed<Rules>,
    causes: &[Suppression],
    now: Wall,
    state: State,
) -> (Vec<StateChange>, Option<Wall>) {
    let (mut out, mut again_at): (Vec<StateChange>, _) = (Vec::new(), None);
    for (outage, measured) in timeline.stretches() {
        out.push((outage.from, measured));
        if measured != State::Down {
            continue;
        }
        // What lies between or behind causes has to last for so long to be an outage by itself.
        let Rules { interval, down_after, .. } = rules.at(outage.from);
        let enough = interval.saturating_mul(*down_after);
        let mut over_at = None;
        let first = causes.partition_point(|cause| cause.span.until <= outage.from);
        for Suppression { last_answer, span } in &causes[first..] {
            // The outage began when the cause had answered for the last time. That it fails was noticed only later.
            let began_with_it = over_at.is_none() && *last_answer < outage.from;
            let from = if began_with_it { outage.from } else { span.from.max(outage.from) };
            if from >= outage.until || from > now {
                break;
            }
            if from == outage.from {
                out.pop();
            }
            out.extend(over_at.filter(|at| from.since(*at) >= enough).map(|at| (at, measured)));
            out.push((from, state));
            over_at = Some(span.until);
        }
        let Some(rest) = over_at.filter(|at| *at < outage.until && *at <= now) else { continue };
        if outage.until.min(now).since(rest) >= enough {
            out.push((rest, measured));
        } else if outage.until > now {
            again_at = Some(rest.after(enough));
        }
    }
    out.dedup_by_key(|(_, state)| *state);
    (out, again_at)
}

#[cfg(test)]
mod tests;
