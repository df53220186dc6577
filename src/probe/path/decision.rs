//! Decides whether the LAN and the line work. Nothing else changes the [`State`].
//!
//! [`next_state`] is the entry point. Failures begin in a periodic review, which applies the tables
//! [`decide_lan`] and [`decide_line`]. They end as soon as an [`Answer`] arrives that reaches far
//! enough. To add a rule, add a row to one of the tables, and any input that it needs to
//! [`super::facts`].

use super::evidence::{Answer, Evidence, Reach};
use super::facts::{Context, LanFacts, LineFacts, Reference, WIDESPREAD_MIN};
use super::far_ends::TOGETHER;
use super::inquiry::Inquiry;
use super::state::{Awaited, Fault, Interruption, LINE, Part, PartState, Phase, State};
use crate::base::units::{AddressScope, Family};
use crate::model::{Doubt, Mono, PathEvidence, Router, RouterState};

/// The number of networks from which their failure puts the line in doubt.
const DOUBTFUL_MIN: usize = 2;

/// The occasion for a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cue {
    /// Another host has just responded.
    Answer(Answer),
    /// The evidence has changed, or time has passed while a verdict is open.
    Review,
    /// A manager has reported that other agents can't reach the lost hosts either.
    Overruled,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LanVerdict {
    Works,
    Wait,
    Down(PathEvidence),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LineVerdict {
    Works,
    Wait(Awaited),
    /// The line is in doubt. With evidence, it is down unless another place shows otherwise.
    Doubt(Option<PathEvidence>),
    /// The far ends and the ISP's router have all stopped responding.
    Down,
}

/// Returns the state that follows from `state` and the `evidence`.
pub(super) fn next_state(state: &State, cue: Cue, evidence: &Evidence, now: Mono) -> State {
    let mut next = *state;
    for part in Part::ALL {
        let current = next[part];
        next[part] = match (cue, part) {
            (Cue::Answer(answer), _) if ends(answer, part, current.phase) => {
                recover(part, state, now)
            }
            (Cue::Overruled, LINE) if is_guess(current.phase) => {
                PartState { phase: Phase::Works, ..current }
            }
            (Cue::Answer(_) | Cue::Overruled, _) => continue,
            (Cue::Review, _) if is_untestable(part, current.phase, evidence, now) => {
                PartState { awaited: None, ..recover(part, state, now) }
            }
            (Cue::Review, Part::Lan) => {
                PartState { phase: review_lan(&next, evidence, now), ..current }
            }
            (Cue::Review, Part::Line(family)) => review_line(family, &next, evidence, now),
        };
    }
    next.router = follow_router(&next, evidence);
    next
}

/// Decides whether the LAN is down. It is if nothing responds, and either the gateway is
/// unresponsive or, without a gateway to ping, three addresses have stopped together.
pub(super) fn decide_lan(facts: &LanFacts) -> LanVerdict {
    let basis = match facts.gateway {
        _ if facts.has_answer => return LanVerdict::Works,
        Reference::Answers => return LanVerdict::Works,
        Reference::Awaited => return LanVerdict::Wait,
        Reference::Silent => PathEvidence::Gateway,
        Reference::Missing if facts.addresses.may_reach(WIDESPREAD_MIN) => PathEvidence::Guess,
        Reference::Missing => return LanVerdict::Works,
    };
    if facts.addresses.awaited > 0 { LanVerdict::Wait } else { LanVerdict::Down(basis) }
}

/// Decides whether the line works, or one IP family of it. The first row that matches applies.
///
/// A router that answers never clears the line. It only shows that the line isn't cut before it.
pub(super) fn decide_line(facts: &LineFacts) -> LineVerdict {
    use LineVerdict::{Doubt, Down, Wait, Works};
    let Context { lan, is_one_family, may_be_over, may_be_one_family, is_overruled } =
        facts.context;
    let is_cut = facts.is_silent && facts.router == Reference::Silent;
    let may_be_cut = facts.is_silent && facts.router == Reference::Awaited;
    match weigh_far_ends(facts) {
        _ if is_overruled && facts.router == Reference::Missing => Works,
        Works if !is_cut && !may_be_cut => Works,
        // The whole line may be returning from a cut, one family after the other.
        _ if is_one_family && may_be_over => Wait(Awaited::Retest),
        Works if may_be_cut => Wait(Awaited::Router),
        _ if may_be_cut || (is_cut && facts.may_respond) => Wait(Awaited::FarEnds),
        Wait(awaited) if !is_cut => Wait(awaited),
        _ if may_be_over => Wait(Awaited::Retest),
        // A dead LAN would explain it all.
        _ if facts.is_silent && decide_lan(&lan) != LanVerdict::Works => Wait(Awaited::FarEnds),
        _ if is_cut => Down,
        Doubt(None) if may_be_one_family => Wait(Awaited::FarEnds),
        // A single far end that has stopped doesn't show that its whole family has.
        Doubt(None) if is_one_family && facts.networks.lost < DOUBTFUL_MIN => Works,
        by_far_ends => by_far_ends,
    }
}

/// Returns what the far ends alone show. The first row that matches applies.
///
/// A far end that accepts a connection where no portal can needs no row, because the failures before
/// that aren't counted as lost.
fn weigh_far_ends(facts: &LineFacts) -> LineVerdict {
    use LineVerdict::{Doubt, Wait, Works};
    let LineFacts { networks, addresses, has_response, has_web_success, has_echo, .. } = *facts;
    let may_guess = facts.router == Reference::Missing
        && !(has_response || has_echo || facts.is_manager_reached);
    let may_be_doubted =
        networks.may_reach(DOUBTFUL_MIN) || (may_guess && addresses.may_reach(WIDESPREAD_MIN));
    let may_be_websites = facts.is_only_web_lost && has_response && has_echo;
    let may_presume = !(facts.is_manager_reached || facts.has_datagram || may_be_websites);
    match networks.lost {
        _ if facts.is_manager_reached && has_web_success => Works,
        _ if may_be_doubted && facts.is_awaiting => Wait(Awaited::FarEnds),
        _ if may_guess && addresses.lost >= WIDESPREAD_MIN => Doubt(Some(PathEvidence::Guess)),
        WIDESPREAD_MIN.. if may_presume => Doubt(Some(PathEvidence::Networks)),
        _ if has_web_success && has_echo => Works,
        DOUBTFUL_MIN.. => Doubt(None),
        _ if facts.is_manager_lost && !has_response && !facts.is_awaiting => Doubt(None),
        _ => Works,
    }
}

/// Returns whether `answer` ends the `phase` of `part`. Its request must have been sent after the
/// failure began, and must have got past whatever was failing.
fn ends(answer: Answer, part: Part, phase: Phase) -> bool {
    let (since, evidence) = match phase {
        Phase::Works => return false,
        Phase::Doubted(doubt) => (doubt.since, doubt.evidence),
        Phase::Suspected(fault) | Phase::Blocked(fault) | Phase::Down(fault) => {
            (fault.since, Some(fault.evidence))
        }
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
fn is_untestable(part: Part, phase: Phase, evidence: &Evidence, now: Mono) -> bool {
    match (phase, part) {
        (Phase::Doubted(_) | Phase::Blocked(_), Part::Line(family)) => {
            !evidence.far_ends.has_failure(family)
        }
        (Phase::Down(_), _) => {
            let scope = if part == LINE { AddressScope::Public } else { AddressScope::Private };
            !evidence.references().is_in_use() && !evidence.peers.has_unresponsive(scope, now)
        }
        _ => false,
    }
}

fn is_guess(phase: Phase) -> bool {
    phase.fault().is_some_and(|fault| fault.evidence == PathEvidence::Guess)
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
        Phase::Blocked(_) => {
            PartState { recovered_at: Some(now), unblocked_at: Some(now), ..works }
        }
        Phase::Down(_) => PartState { recovered_at: Some(now), ..works },
    }
}

/// Returns the state of the site's router during a failure. That changes only with a reply, or after
/// several missed pings.
fn follow_router(state: &State, evidence: &Evidence) -> Option<Router<Mono>> {
    let since = Part::ALL.into_iter().filter_map(|part| state[part].phase.since()).min()?;
    let found = evidence.references().router(since);
    let is_unchanged = found.state == RouterState::Unknown;
    Some(state.router.filter(|known| is_unchanged || known.state == found.state).unwrap_or(found))
}

fn review_lan(state: &State, evidence: &Evidence, now: Mono) -> Phase {
    if let Phase::Down(fault) = state[Part::Lan].phase {
        return Phase::Down(fault);
    }
    let Some(started) = evidence.census.first_failure else { return Phase::Works };
    let facts = evidence.lan_facts(started, now);
    let mut worst_case = facts;
    worst_case.addresses.awaited = 0;
    worst_case.gateway = facts.gateway.at_worst(evidence.references().gateway.misses);
    let phase = match (decide_lan(&facts), decide_lan(&worst_case)) {
        (LanVerdict::Down(basis), _) => evidence.lan_fault(basis, state).map(Phase::Down),
        (_, LanVerdict::Down(basis)) => evidence.lan_fault(basis, state).map(Phase::Suspected),
        _ => None,
    };
    phase.unwrap_or_default()
}

fn review_line(family: Family, state: &State, evidence: &Evidence, now: Mono) -> PartState {
    let part = Part::Line(family);
    let mut next = PartState { awaited: None, ..state[part] };
    if state.is_suspected(part) {
        next.phase = Phase::Works;
    }
    let Some(inquiry) = Inquiry::open(family, state, evidence, now) else { return next };
    let doubt = match decide_line(&inquiry.facts) {
        // A doubt remains even so, because only an answer shows that the lost far ends are back.
        LineVerdict::Works => return next,
        LineVerdict::Wait(awaited) => {
            next.awaited = Some(awaited);
            if part == LINE && next.phase == Phase::Works {
                next.phase = suspect(&inquiry).map_or(Phase::Works, Phase::Suspected);
            }
            None
        }
        LineVerdict::Down if part == LINE => {
            next.phase = Phase::Down(inquiry.cut());
            None
        }
        LineVerdict::Down => inquiry.doubt(Some(PathEvidence::Provider)),
        LineVerdict::Doubt(basis) => inquiry.doubt(basis),
    };
    if let Some(doubt) = doubt {
        next.phase = raise(next.phase, doubt, evidence.settings.settles_doubts);
    }
    PartState { other_responded_at: inquiry.other_responded_at, ..next }
}

/// Returns the fault that would be confirmed if no pending probe or ping got a response.
fn suspect(inquiry: &Inquiry<'_>) -> Option<Fault> {
    let worst_case = inquiry.worst_case();
    match decide_line(&worst_case) {
        LineVerdict::Down => Some(inquiry.cut()),
        LineVerdict::Doubt(Some(basis)) if !worst_case.has_response => inquiry.presumed(basis),
        _ => None,
    }
}

/// Returns the phase after a `new` finding of doubt. A doubt only grows until a far end is back,
/// because the failures that raised it age out of the evidence.
fn raise(phase: Phase, new: Doubt<Mono>, is_settled_by_manager: bool) -> Phase {
    let doubt = match phase.doubt() {
        Some(old) if new.since.since(old.since) <= TOGETHER => Doubt {
            networks: old.networks.max(new.networks),
            manager: old.manager || new.manager,
            evidence: old.evidence.or(new.evidence),
            ..old
        },
        Some(old) if old.evidence.is_some() || new.networks <= 1 => old,
        _ => new,
    };
    // A manager may already know of a doubt that had evidence before, and then settles it.
    let is_left_to_manager = is_settled_by_manager
        || doubt.family != Family::Any
        || phase.doubt().is_some_and(|old| old.evidence.is_some());
    match doubt.evidence {
        Some(evidence) if !is_left_to_manager => {
            Phase::Blocked(Fault { since: doubt.since, evidence })
        }
        _ => Phase::Doubted(doubt),
    }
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
            let phase = raise(Phase::Doubted(first), second, true);
            assert_eq!(phase, Phase::Doubted(expected), "{first:?}, then {second:?}");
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
