//! The rules that apply only while no manager settles doubts, as older releases don't.
//!
//! The agent then has to decide by itself. A doubt with evidence becomes the fault
//! [`Phase::Blocked`], which excuses refusals as well as unanswered probes. If that fault was only
//! a guess, the manager may *overrule* it, by reporting that other agents can't reach the lost
//! hosts either.

use std::time::Duration;

use super::facts::{LineFacts, Reference};
use super::last_time::LastTime;
use super::state::{Fault, LINE, Part, PartState, Phase, State};
use crate::base::units::Family;
use crate::model::{Doubt, Mono, PathEvidence};

/// How long the agent makes no further guess after a manager has overruled one.
const OVERRULED_FOR: Duration = Duration::from_secs(30);

/// A manager's report that other agents can't reach the lost hosts either.
#[derive(Debug, Clone, Copy)]
pub(super) struct Overruling {
    pub received_at: Mono,
}

impl Overruling {
    pub fn is_current(self, now: Mono) -> bool {
        now < self.received_at.after(OVERRULED_FOR)
    }
}

/// Returns the phase that follows `previous` for a `doubt` that no manager has offered to settle.
pub(super) fn settle_alone(doubt: Doubt<Mono>, previous: Phase) -> Phase {
    // If the doubt had evidence before, a newer manager may already know of it, and will settle it.
    let was_left_to_manager = previous.doubt().is_some_and(|old| old.evidence.is_some());
    match doubt.evidence {
        Some(evidence) if doubt.family == Family::Any && !was_left_to_manager => {
            Phase::Blocked(Fault { since: doubt.since, evidence })
        }
        _ => Phase::Doubted(doubt),
    }
}

pub(super) fn is_blocked(state: &State) -> bool {
    matches!(state[LINE].phase, Phase::Blocked(_))
}

/// Returns the state of a blocked line that has turned out to work at `now`.
pub(super) fn unblock(line: PartState, now: Mono) -> PartState {
    PartState { phase: Phase::Works, recovered_at: Some(now), unblocked_at: Some(now), ..line }
}

/// Returns whether a blocked line explains the refusal of a probe that began at `started`.
pub(super) fn excuses_refusal(state: &State, started: Mono) -> bool {
    is_blocked(state) || state[LINE].unblocked_at.happened_after(started)
}

/// Returns the state of `part` after an [`Overruling`], which retracts a guessed fault of the line.
/// That is no recovery, so it excuses no failure.
pub(super) fn overrule(part: Part, current: PartState) -> PartState {
    let is_guess = current.phase.fault().is_some_and(|fault| fault.evidence == PathEvidence::Guess);
    if part == LINE && is_guess { PartState { phase: Phase::Works, ..current } } else { current }
}

/// Returns whether an [`Overruling`] clears the line. It does only if there is no router to ask.
pub(super) fn is_overruled(facts: &LineFacts) -> bool {
    facts.context.is_overruled && facts.router == Reference::Missing
}
