//! Reduces the evidence about the line, or about one IP family, to the [facts](super::facts) for a
//! decision, and dates the failure that they show.

use std::time::Duration;

use super::evidence::NetworkEvidence;
use super::facts::{Context, LineFacts, Reference};
use super::far_ends::TOGETHER;
use super::last_time::LastTime;
use super::reference::{LOSSY_MISSES_MIN, ReferencePoints};
use super::sides::{FAMILIES, other_side};
use super::state::{Fault, Part, State};
use super::survey::{Circumstances, Survey};
use crate::base::units::{AddressScope, Family};
use crate::model::{Doubt, Mono, PathEvidence};

/// A fault has only seemed to end if no far end has responded for this long before its end.
const SEEMING_END_AFTER: Duration = Duration::from_secs(8);

/// The failures of the far ends in one IP family, or in both, and what else is known about them.
pub(super) struct Inquiry<'m> {
    pub facts: LineFacts,
    pub survey: Survey,
    /// See [`PartState::other_responded_at`](super::state::PartState::other_responded_at).
    pub other_responded_at: Option<Mono>,
    family: Family,
    evidence: &'m NetworkEvidence,
    state: &'m State,
    /// See [`routers_for`].
    routers: Vec<&'m ReferencePoints>,
}

impl<'m> Inquiry<'m> {
    /// Collects the facts about `family`. Returns `None` if there is nothing to decide, because no
    /// far end is failing, the agent is already cut off, or the other family has stopped too.
    pub fn open(
        family: Family,
        state: &'m State,
        evidence: &'m NetworkEvidence,
        now: Mono,
    ) -> Option<Inquiry<'m>> {
        if !evidence.far_ends().has_failure(family) || state.is_cut_off(AddressScope::Public) {
            return None;
        }
        let other_alive_at = match family {
            Family::V4 => evidence.far_ends().alive_at(Family::V6)?,
            Family::V6 => evidence.far_ends().alive_at(Family::V4)?,
            Family::Any => now,
        };
        let routers = routers_for(family, state, evidence);
        let silent = routers.iter().find(|routers| routers.outer_state(now) == Reference::Silent);
        let circumstances = Circumstances {
            failures_min: if evidence.is_lossy() { LOSSY_MISSES_MIN } else { 1 },
            has_unprobed: !evidence.peers().are_all_probed(),
            router_silent_since: silent.map(|routers| routers.outer.first_miss),
            patience: evidence.patience(),
        };
        let survey = Survey::new(evidence.far_ends(), family, circumstances, now);
        let has_other_stopped_too = other_alive_at < survey.questioned_at
            || survey.silent_since.happened_after(other_alive_at);
        if has_other_stopped_too {
            return None;
        }

        let other_responded_at = match state[Part::Line(family)].other_responded_at {
            Some(first) if first >= survey.questioned_at => Some(first),
            _ => Some(other_alive_at),
        };
        let facts = survey.facts;
        let mut inquiry =
            Inquiry { facts, survey, other_responded_at, family, evidence, state, routers };
        inquiry.facts.router = inquiry.router();
        inquiry.facts.context = inquiry.context(now);
        Some(inquiry)
    }

    /// Returns when the far ends stopped responding, or else stopped working. One that has long
    /// been dead doesn't date that, or a reply of the router from before a cut would count.
    fn failing_since(&self) -> Mono {
        let Survey { silent_since, lost_since, questioned_at, .. } = self.survey;
        match (silent_since, lost_since) {
            (Some(silent), Some(lost)) => silent.max(lost),
            (Some(silent), None) => silent,
            (None, _) => questioned_at,
        }
    }

    /// Returns the most hopeful state of the ISP's routers.
    fn router(&self) -> Reference {
        let since = self.failing_since();
        let states: Vec<Reference> =
            self.routers.iter().map(|routers| routers.outer_state(since)).collect();
        if states.contains(&Reference::Answers) {
            Reference::Answers
        } else if states.contains(&Reference::Awaited) {
            // Without time to wait for its reply, the far ends have to decide alone.
            if self.evidence.is_out_of_time() { Reference::Missing } else { Reference::Awaited }
        } else if states.contains(&Reference::Silent) {
            Reference::Silent
        } else {
            Reference::Missing
        }
    }

    /// Collects what else may explain the failures of the far ends.
    fn context(&self, now: Mono) -> Context {
        let is_one_family = self.family != Family::Any;
        let is_family_undecided =
            FAMILIES.into_iter().any(|family| self.state[Part::Line(family)].awaits_far_ends());
        Context {
            lan: self.evidence.lan_facts(self.cut_since(), now),
            is_one_family,
            may_be_over: self.may_be_over(now),
            may_be_one_family: !is_one_family && is_family_undecided,
        }
    }

    /// Returns whether the failures may belong to a short cut that has ended. They may if the ISP's
    /// router, or for a single family the other one, has only responded after the last of them.
    fn may_be_over(&self, now: Mono) -> bool {
        let Some(last_failure) = self.survey.last_failure else { return false };
        let waited = now.since(self.survey.questioned_at);
        if self.family == Family::Any {
            let is_reply_late =
                self.facts.router == Reference::Answers && !self.has_router_replied_during();
            self.facts.is_silent && is_reply_late && waited < self.evidence.patience()
        } else {
            let is_response_late = self.other_responded_at.happened_after(last_failure.started);
            is_response_late && !self.survey.has_fallback && waited < TOGETHER
        }
    }

    /// Returns whether the ISP's router replied while far ends were failing, rather than
    /// afterwards.
    fn has_router_replied_during(&self) -> bool {
        let Some(last) = self.survey.last_failure else { return false };
        self.routers.iter().any(|routers| {
            routers.outer.has_replied_during(self.survey.questioned_at, last.started)
        })
    }

    /// Returns when the far ends began to fail, or when the ISP's router did if that is later.
    /// Responses from before then don't help to locate a cut.
    fn cut_since(&self) -> Mono {
        let missing = self.routers.iter().filter(|routers| routers.outer.misses > 0);
        missing.map(|routers| routers.outer.first_miss).fold(self.failing_since(), Mono::max)
    }

    /// Returns the facts as they would be if no pending probe or ping got a response.
    pub fn worst_case(&self) -> LineFacts {
        let misses = self.routers.first().map_or(0, |routers| routers.outer.misses);
        LineFacts {
            router: self.facts.router.at_worst(misses),
            may_respond: false,
            is_awaiting: false,
            context: Context::default(),
            ..self.facts
        }
    }

    /// Describes the failure as a cut before the ISP's router.
    pub fn cut(&self) -> Fault {
        let routers = self.routers.first().copied().unwrap_or(self.evidence.main_routers());
        let is_at_gateway = routers.is_missing_gateway(self.cut_since());
        let evidence = if is_at_gateway { PathEvidence::Gateway } else { PathEvidence::Provider };
        let since = self.evidence.cut_at(AddressScope::Public, &routers.outer);
        Fault { since: since.max(self.state.recovered_at(AddressScope::Public)), evidence }
    }

    /// Describes the failure as one of the line that no router confirms. It is only placed beyond
    /// the ISP's router if that has replied meanwhile.
    pub fn presumed(&self, basis: PathEvidence) -> Option<Fault> {
        let since = self.survey.lost_since?.max(self.state.recovered_at(AddressScope::Public));
        let evidence = if self.has_router_replied_during() { basis } else { PathEvidence::Guess };
        Some(Fault { since, evidence })
    }

    /// Describes the failure as a doubt.
    pub fn doubt(&self, evidence: Option<PathEvidence>) -> Option<Doubt<Mono>> {
        let since = self.survey.lost_since.or(self.survey.silent_since)?;
        let recovered_at = self.state.recovered_at(AddressScope::Public);
        // A doubt continues a fault if only a router has responded in between.
        let alive_at = self.evidence.far_ends().alive_at(self.family).unwrap_or_default();
        let continues_fault = recovered_at.since(alive_at) > SEEMING_END_AFTER
            && since.since(recovered_at) < TOGETHER;
        Some(Doubt {
            since: if continues_fault { recovered_at } else { since.max(recovered_at) },
            family: self.family,
            networks: self.facts.networks.lost as u64,
            manager: self.facts.is_manager_lost,
            evidence,
        })
    }
}

/// Returns the routers that speak for `family`, with those that are pinged regularly first. The
/// routers of a dead family say nothing about the whole line.
fn routers_for<'m>(
    family: Family,
    state: &State,
    evidence: &'m NetworkEvidence,
) -> Vec<&'m ReferencePoints> {
    let mut found = Vec::new();
    for side in [evidence.main_side(), other_side(evidence.main_side())] {
        let is_relevant = match family {
            Family::Any => state.dead_family() != Some(FAMILIES[side]),
            Family::V4 | Family::V6 => family == FAMILIES[side],
        };
        let routers = evidence.routers(side);
        if is_relevant && routers.is_in_use() {
            found.push(routers);
        }
    }
    found
}
