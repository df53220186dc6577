//! Decides whether the LAN and the line work. Nothing else changes the [`State`].
//!
//! [`next_state`] is the entry point. Failures begin in a periodic review, which applies the
//! [rules](super::rules). They end as soon as an [`Answer`] arrives that reaches far enough.

use super::evidence::{Answer, NetworkEvidence, Reach};
use super::far_ends::TOGETHER;
use super::inquiry::Inquiry;
use super::rules::{LanVerdict, LineVerdict, decide_lan, decide_line};
use super::state::{Fault, Interruption, LINE, Part, PartState, Phase, Recovery, State};
use crate::base::units::{AddressScope, Family};
use crate::model::{Doubt, Mono, PathEvidence, Router, RouterState};

/// The occasion for a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cue {
    /// Another host has just responded.
    Answer(Answer),
    /// The evidence has changed, or time has passed while a verdict is open.
    Review,
}

/// A change of phase that the other parts of the monitor have to follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Transition {
    /// A doubt has begun or grown.
    Doubted,
    /// An answer has ended a suspected cut of the line before it could be confirmed.
    Interrupted {
        since: Mono,
    },
    Recovered(Recovery),
}

impl Transition {
    /// Returns how `part` has changed from the `old` state to the `new` one, for which `cue` was
    /// the occasion. Returns `None` if nothing follows from that.
    pub fn of(part: Part, old: &State, new: &State, cue: Cue) -> Option<Transition> {
        let from = old[part].phase;
        let to = new[part].phase;
        if from == to {
            return None;
        }
        match (from, to) {
            (Phase::Suspected(fault), Phase::Works) if part == LINE && cue != Cue::Review => {
                Some(Transition::Interrupted { since: fault.since })
            }
            (Phase::Doubted(Doubt { since, .. }), Phase::Works) => {
                Some(Transition::Recovered(Recovery { part, since, was_down: false }))
            }
            (Phase::Down(Fault { since, .. }), Phase::Works) => {
                Some(Transition::Recovered(Recovery { part, since, was_down: true }))
            }
            (_, Phase::Doubted(_)) => Some(Transition::Doubted),
            (_, Phase::Works | Phase::Suspected(_) | Phase::Down(_)) => None,
        }
    }
}

/// Returns the state that follows from `state` and the `evidence`.
pub(super) fn next_state(state: &State, cue: Cue, evidence: &NetworkEvidence, now: Mono) -> State {
    let mut next = *state;
    for part in Part::ALL {
        let current = next[part];
        next[part] = match (cue, part) {
            (Cue::Answer(answer), _) if ends(answer, part, current.phase) => {
                recover(part, state, now)
            }
            (Cue::Answer(_), _) => current,
            (Cue::Review, _) if is_untestable(part, current.phase, evidence, now) => {
                PartState { awaited: None, ..recover(part, state, now) }
            }
            (Cue::Review, Part::Lan) => {
                PartState { phase: review_lan(&next, evidence, now), ..current }
            }
            (Cue::Review, Part::Line(family)) => {
                let reviewed = review_line(family, &next, evidence, now);
                follow_suspicion(part, reviewed, &next, now)
            }
        };
    }
    next.router = follow_router(&next, evidence);
    next
}

/// Returns whether `answer` ends the `phase` of `part`. Its request must have been sent after the
/// failure began, and must have got past whatever was failing.
fn ends(answer: Answer, part: Part, phase: Phase) -> bool {
    let (since, evidence) = match phase {
        Phase::Works => return false,
        Phase::Doubted(doubt) => (doubt.since, doubt.evidence),
        Phase::Suspected(fault) | Phase::Down(fault) => (fault.since, Some(fault.evidence)),
    };
    let needed = match (part, evidence) {
        (Part::Lan, _) => Reach::Lan,
        (Part::Line(family), _) if !family.includes(answer.ip) => return false,
        // The far ends then decide from scratch.
        (_, Some(PathEvidence::Gateway | PathEvidence::Provider)) => Reach::Provider,
        (_, Some(_)) => Reach::Datagram,
        (_, None) if phase.doubt().is_some_and(|doubt| doubt.manager) => Reach::Manager,
        // The line may let only the manager through.
        (_, None) => Reach::FarEnd,
    };
    answer.sent >= since && answer.reach >= needed
}

/// Returns whether no answer could ever end the `phase` of `part`, because the targets that had
/// stopped have been removed.
fn is_untestable(part: Part, phase: Phase, evidence: &NetworkEvidence, now: Mono) -> bool {
    match (phase, part) {
        (Phase::Doubted(_), Part::Line(family)) => !evidence.far_ends().has_failure(family),
        (Phase::Down(_), _) => {
            let scope = if part == LINE { AddressScope::Public } else { AddressScope::Private };
            !evidence.main_routers().is_in_use() && !evidence.peers().has_unresponsive(scope, now)
        }
        _ => false,
    }
}

/// Returns the state of a `part` that has turned out to work at `now`.
fn recover(part: Part, state: &State, now: Mono) -> PartState {
    let current = state[part];
    let works = PartState { phase: Phase::Works, ..current };
    match current.phase {
        Phase::Works | Phase::Doubted(_) => works,
        Phase::Suspected(fault) => {
            let interruption = Interruption { part, fault, until: now, router: state.router };
            PartState { interruption: Some(interruption), ..works }
        }
        Phase::Down(_) => PartState { recovered_at: Some(now), ..works },
    }
}

/// Returns the state of the site's router during a failure. That changes only with a reply, or
/// after several missed pings.
fn follow_router(state: &State, evidence: &NetworkEvidence) -> Option<Router<Mono>> {
    let since = Part::ALL.into_iter().filter_map(|part| state[part].phase.since()).min()?;
    let found = evidence.main_routers().router(since);
    match state.router {
        Some(known) if found.state == known.state || found.state == RouterState::Unknown => {
            Some(known)
        }
        _ => Some(found),
    }
}

/// Applies the rules to the LAN. It is suspected if it would be down without any further response.
/// Once it is down, only an answer changes that.
fn review_lan(state: &State, evidence: &NetworkEvidence, now: Mono) -> Phase {
    if let Phase::Down(fault) = state[Part::Lan].phase {
        return Phase::Down(fault);
    }
    let Some(started) = evidence.census().first_failure else { return Phase::Works };
    let facts = evidence.lan_facts(started, now);
    let mut worst_case = facts;
    worst_case.addresses.awaited = 0;
    worst_case.gateway = facts.gateway.at_worst(evidence.main_routers().gateway.misses);
    let phase = match (decide_lan(&facts), decide_lan(&worst_case)) {
        (LanVerdict::Down(basis), _) => evidence.lan_fault(basis, state).map(Phase::Down),
        (_, LanVerdict::Down(basis)) => evidence.lan_fault(basis, state).map(Phase::Suspected),
        _ => None,
    };
    phase.unwrap_or_default()
}

/// Applies the rules to the line, or to one `family` of it.
fn review_line(family: Family, state: &State, evidence: &NetworkEvidence, now: Mono) -> PartState {
    let part = Part::Line(family);
    let mut next = PartState { awaited: None, ..state[part] };
    // Unlike a doubt or a fault, a suspicion has to be raised again by each review.
    if state.is_suspected(part) {
        next.phase = Phase::Works;
    }
    let Some(inquiry) = Inquiry::open(family, state, evidence, now) else { return next };
    let mut new_doubt = None;
    match decide_line(&inquiry.facts).verdict() {
        // A doubt remains even so, because only an answer shows that the lost far ends are back.
        LineVerdict::Works => return next,
        LineVerdict::Wait(awaited) => {
            next.awaited = Some(awaited);
            if part == LINE && next.phase == Phase::Works {
                next.phase = suspect(&inquiry).map_or(Phase::Works, Phase::Suspected);
            }
        }
        LineVerdict::Down if part == LINE => next.phase = Phase::Down(inquiry.cut()),
        // A single family is never down, because targets may fall back to the other.
        LineVerdict::Down => new_doubt = inquiry.doubt(Some(PathEvidence::Provider)),
        LineVerdict::Doubt(basis) => new_doubt = inquiry.doubt(basis),
    }
    if let Some(new_doubt) = new_doubt {
        next.phase = Phase::Doubted(merge_doubts(next.phase.doubt(), new_doubt));
    }
    next.other_responded_at = inquiry.other_responded_at;
    next
}

/// Keeps a `reviewed` part from forgetting the cut that was suspected in `state`. The first sign of its
/// end may be one that proves nothing, such as a message on an old connection. The probes that failed
/// until then would otherwise count against their targets.
fn follow_suspicion(part: Part, mut reviewed: PartState, state: &State, now: Mono) -> PartState {
    let Phase::Suspected(earlier) = state[part].phase else { return reviewed };
    match &mut reviewed.phase {
        Phase::Suspected(fault) | Phase::Down(fault) => {
            fault.since = fault.since.min(earlier.since)
        }
        Phase::Works if !state.is_cut_off(AddressScope::Public) => {
            reviewed.interruption = recover(part, state, now).interruption;
        }
        _ => {}
    }
    reviewed
}

/// Returns the fault that would be confirmed if no pending probe or ping got a response.
fn suspect(inquiry: &Inquiry<'_>) -> Option<Fault> {
    let worst_case = inquiry.worst_case();
    match decide_line(&worst_case).verdict() {
        LineVerdict::Down => Some(inquiry.cut()),
        LineVerdict::Doubt(Some(basis)) if !worst_case.has_response => inquiry.presumed(basis),
        _ => None,
    }
}

/// Combines the `ongoing` doubt with a `new` finding. A doubt only grows until a far end is back,
/// because the failures that raised it age out of the evidence.
fn merge_doubts(ongoing: Option<Doubt<Mono>>, new: Doubt<Mono>) -> Doubt<Mono> {
    let Some(old) = ongoing else { return new };
    let is_same_failure = new.since <= old.since.after(TOGETHER);
    if is_same_failure {
        return Doubt {
            networks: old.networks.max(new.networks),
            manager: old.manager || new.manager,
            evidence: old.evidence.or(new.evidence),
            ..old
        };
    }
    // Only a doubt without evidence yields to a later failure, and only to one of several networks.
    if old.evidence.is_none() && new.networks > 1 { new } else { old }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn doubt(second: u64, networks: u64, evidence: Option<PathEvidence>) -> Doubt<Mono> {
        let since = Mono(1).after(Duration::from_secs(second));
        Doubt { since, family: Family::Any, networks, manager: false, evidence }
    }

    #[test]
    fn a_doubt_grows_and_only_an_unproven_one_yields_to_a_later_loss_of_several_networks() {
        let evidence = Some(PathEvidence::Provider);
        let weak = doubt(0, 1, None);
        let strong = Doubt { manager: true, ..doubt(0, 3, evidence) };
        for (first, second, expected) in [
            (weak, Doubt { manager: true, ..doubt(60, 3, evidence) }, strong),
            (strong, doubt(60, 1, None), strong),
            (weak, doubt(61, 1, None), weak),
            (weak, doubt(61, 2, None), doubt(61, 2, None)),
            (strong, doubt(61, 4, None), strong),
        ] {
            assert_eq!(merge_doubts(Some(first), second), expected, "{first:?}, then {second:?}");
        }
    }

    #[test]
    fn reaching_the_manager_ends_a_doubt_unless_the_line_may_let_only_the_manager_through() {
        let answer = Answer { ip: [198, 19, 0, 1].into(), sent: Mono(9), reach: Reach::Manager };
        for (manager, evidence, is_ended) in
            [(false, None, false), (true, None, true), (false, Some(PathEvidence::Networks), true)]
        {
            let phase = Phase::Doubted(Doubt { manager, ..doubt(0, 2, evidence) });
            let ended = [Family::Any, Family::V4, Family::V6]
                .map(|family| ends(answer, Part::Line(family), phase));
            assert_eq!(ended, [is_ended, is_ended, false], "{phase:?}");
        }
    }
}
