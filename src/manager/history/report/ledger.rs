//! Accounts for every millisecond of a report's period during which a target existed.
//!
//! Each moment is in exactly one category, so the parts always add up to the whole. The first
//! matching row determines the category:
//!
//! | condition | category |
//! |---|---|
//! | a maintenance window with `exclude` applies | excluded |
//! | the target is up or slow | up |
//! | the target is down, or inherits the downtime of a dependency outside its group | down |
//! | a target that it depends on is down | unobserved, because a dependency failed |
//! | an [`Explanation`] covers the moment | unobserved, with the cause from the first such explanation |
//! | none of the above | unobserved, because the target could not be checked |

use crate::base::keyword::words;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::timeline::StateChange;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::wording::POWER_CUT_OR_REBOOT;

/// Minimum length of a gap that text and HTML reports mention. Shorter gaps still count in the
/// totals, and are listed in JSON.
pub const LISTED_MIN_MS: u64 = 1_000;

words! {
    /// The reason why a target's state is unknown.
    pub enum UnobservedCause {
        /// The agent's LAN or internet connection was down.
        Line = "line",
        Host = "host",
        /// The agent was stopped, or had not joined yet.
        Agent = "agent",
        Dependency = "dependency",
        /// The agent was running, but its probes could not determine the target's state.
        Uncheckable = "uncheckable",
        /// The results were deleted or lost.
        History = "history",
        /// The agent has not delivered its records for the period yet, so it is too early to tell
        /// why results are missing.
        Pending = "pending",
        /// The agent was replaced or removed before it had delivered its results.
        Lost = "lost",
        Paused = "paused",
    }
}

impl UnobservedCause {
    /// Describes the cause in words that a customer understands too.
    pub fn description(self) -> &'static str {
        match self {
            UnobservedCause::Line => "internet or local network down",
            UnobservedCause::Host => POWER_CUT_OR_REBOOT,
            UnobservedCause::Agent => "monitoring not running",
            UnobservedCause::Dependency => "something that it depends on was down",
            UnobservedCause::Uncheckable => "not checkable",
            UnobservedCause::History => "history no longer kept",
            UnobservedCause::Pending => "results not delivered yet",
            UnobservedCause::Lost => "results never arrived",
            UnobservedCause::Paused => "paused",
        }
    }
}

/// How a period of time is classified in a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TimeUse {
    Up,
    Down,
    Excluded,
    Unobserved(UnobservedCause),
}

/// A possible reason why a target's state was unknown, with the periods to which it applies.
pub struct Explanation {
    pub cause: UnobservedCause,
    pub periods: Spans,
    /// The state that the target must have been in for this explanation to apply. If `None`, it
    /// applies to both unobserved states, `State::Stale` and `State::Unknown`.
    pub state: Option<State>,
}

/// The total time of one or more targets, broken down by [`TimeUse`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TimeTotals {
    pub up_ms: u64,
    pub down_ms: u64,
    pub excluded_ms: u64,
    pub unobserved_ms: u64,
}

impl TimeTotals {
    pub fn total_ms(&self) -> u64 {
        self.up_ms + self.down_ms + self.excluded_ms + self.unobserved_ms
    }

    pub fn merge(&mut self, other: &TimeTotals) {
        self.up_ms += other.up_ms;
        self.down_ms += other.down_ms;
        self.excluded_ms += other.excluded_ms;
        self.unobserved_ms += other.unobserved_ms;
    }
}

/// A target's history, divided into periods of uptime, downtime, excluded time and unobserved time.
/// The periods are sorted and don't overlap.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ledger(Vec<(Span, TimeUse)>);

impl Ledger {
    /// Divides the time during which a target existed into uptime, downtime, excluded time and
    /// unobserved time, based on the state changes in its timeline.
    pub fn new(
        existed: &Spans,
        excluded: &Spans,
        changes: &[StateChange],
        explanations: &[Explanation],
    ) -> Ledger {
        let explained = explanations.iter().flat_map(|explanation| explanation.periods.iter());
        let spans = existed.iter().chain(excluded.iter()).chain(explained);
        let mut edges: Vec<Wall> = spans.flat_map(|span| [span.from, span.until]).collect();
        edges.extend(changes.iter().map(|(at, _)| *at));
        edges.sort_unstable();
        edges.dedup();

        let mut ledger = Ledger::default();
        for &[from, until] in edges.array_windows().filter(|[from, _]| existed.contains(*from)) {
            let span = Span { from, until };
            let time_use = if excluded.contains(span.from) {
                TimeUse::Excluded
            } else {
                classify_moment(span.from, changes, explanations)
            };
            match ledger.0.last_mut() {
                Some((last, last_use)) if last.until == span.from && *last_use == time_use => {
                    last.until = span.until;
                }
                _ => ledger.0.push((span, time_use)),
            }
        }
        ledger
    }

    /// Returns how much time within `periods` the target spent up, down, excluded from uptime, and
    /// unobserved (in an unknown state).
    pub fn totals(&self, periods: impl IntoIterator<Item = Span>) -> TimeTotals {
        let mut totals = TimeTotals::default();
        for period in periods {
            let first = self.0.partition_point(|(span, _)| span.until <= period.from);
            for (span, time_use) in &self.0[first..] {
                let Some(part) = span.overlap(period) else { break };
                let total_ms = match time_use {
                    TimeUse::Up => &mut totals.up_ms,
                    TimeUse::Down => &mut totals.down_ms,
                    TimeUse::Excluded => &mut totals.excluded_ms,
                    TimeUse::Unobserved(_) => &mut totals.unobserved_ms,
                };
                *total_ms += part.length_ms();
            }
        }
        totals
    }

    /// Returns the periods in which the target's state was unknown, with their causes, oldest
    /// first.
    pub fn unobserved(&self) -> impl Iterator<Item = (Span, UnobservedCause)> {
        self.0.iter().filter_map(|(span, time_use)| match time_use {
            TimeUse::Unobserved(cause) => Some((*span, *cause)),
            _ => None,
        })
    }
}

/// Classifies the moment `at` as up, down or unobserved. Maintenance windows with `exclude` set are
/// not considered here, so the caller must check for them first.
fn classify_moment(at: Wall, changes: &[StateChange], explanations: &[Explanation]) -> TimeUse {
    let next_index = changes.partition_point(|(from, _)| *from <= at);
    let state = changes[..next_index].last().map_or(State::Stale, |(_, state)| *state);
    match state {
        State::Up | State::Slow => TimeUse::Up,
        State::Down => TimeUse::Down,
        State::Unreachable => TimeUse::Unobserved(UnobservedCause::Dependency),
        State::Stale | State::Unknown => {
            let matching = explanations.iter().find(|explanation| {
                explanation.state.is_none_or(|required| required == state)
                    && explanation.periods.contains(at)
            });
            TimeUse::Unobserved(
                matching.map_or(UnobservedCause::Uncheckable, |matching| matching.cause),
            )
        }
    }
}
