//! Reduces the evidence about the line, or about one IP family, to the [facts](super::facts) for a
//! decision, and dates the failure that they show.

use std::time::Duration;

use super::evidence::Evidence;
use super::facts::{Context, LineFacts, Reference};
use super::far_ends::{Circumstances, Survey, TOGETHER};
use super::reference::{LOSSY_MISSES_MIN, ReferencePoints};
use super::state::{Awaited, FAMILIES, Fault, Part, State};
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
    evidence: &'m Evidence,
    state: &'m State,
    /// The routers that speak for the family. Those of a dead family say nothing about the whole line.
    routers: Vec<&'m ReferencePoints>,
}

impl<'m> Inquiry<'m> {
    /// Collects the facts about `family`. Returns `None` if there is nothing to decide, because no far
    /// end is failing, the agent is already cut off, or the other family has stopped too.
    pub fn open(
        family: Family,
        state: &'m State,
        evidence: &'m Evidence,
        now: Mono,
    ) -> Option<Inquiry<'m>> {
        if !evidence.far_ends.has_failure(family) || state.is_cut_off(AddressScope::Public) {
            return None;
        }
        let other_alive_at = match family {
            Family::V4 => evidence.far_ends.alive_at(Family::V6)?,
            Family::V6 => evidence.far_ends.alive_at(Family::V4)?,
            Family::Any => now,
        };
        let mut routers = Vec::new();
        for side in [evidence.main_side, 1 - evidence.main_side] {
            let is_relevant = match family {
                Family::Any => state.dead_family() != Some(FAMILIES[side]),
                _ => family == FAMILIES[side],
            };
            routers
                .extend(Some(&evidence.routers[side]).filter(|it| is_relevant && it.is_in_use()));
        }
        let silent = routers.iter().find(|it| it.outer_state(now) == Reference::Silent);
        let circumstances = Circumstances {
            failures_min: if evidence.meter.is_lossy() { LOSSY_MISSES_MIN } else { 1 },
            has_unprobed: !evidence.peers.are_all_probed(),
            router_silent_since: silent.map(|routers| routers.outer.first_miss),
            patience: evidence.patience(),
        };
        let survey = evidence.far_ends.survey(family, circumstances, now);
        if Some(other_alive_at) < Some(survey.asked_at).max(survey.silent_since) {
            return None;
        }

        let earlier = state[Part::Line(family)].other_responded_at;
        let other_responded_at =
            earlier.filter(|at| *at >= survey.asked_at).or(Some(other_alive_at));
        let facts = survey.facts;
        let mut inquiry =
            Inquiry { facts, survey, other_responded_at, family, evidence, state, routers };
        inquiry.facts.router = inquiry.router();
        inquiry.facts.context = inquiry.context(now);
        Some(inquiry)
    }

    /// Returns when the far ends stopped responding, or else stopped working. One that has long been
    /// dead doesn't date that, or a reply of the router from before a cut would count.
    fn failing_since(&self) -> Mono {
        let Survey { silent_since, lost_since, asked_at, .. } = self.survey;
        silent_since.map_or(asked_at, |since| since.max(lost_since.unwrap_or(since)))
    }

    /// Returns the most hopeful state of the ISP's routers.
    fn router(&self) -> Reference {
        let since = self.failing_since();
        let is_found = |state: &_| self.routers.iter().any(|it| it.outer_state(since) == *state);
        match [Reference::Answers, Reference::Awaited, Reference::Silent].into_iter().find(is_found)
        {
            Some(Reference::Awaited) if self.evidence.is_out_of_time => Reference::Missing,
            found => found.unwrap_or_default(),
        }
    }

    fn context(&self, now: Mono) -> Context {
        let is_one_family = self.family != Family::Any;
        let waited = now.since(self.survey.asked_at);
        let may_be_over = self.survey.last_failure.is_some_and(|(failed_at, _)| {
            if is_one_family {
                let is_confirmed = Some(failed_at) >= self.other_responded_at;
                !is_confirmed && !self.survey.has_fallback && waited < TOGETHER
            } else {
                let is_reply_late =
                    self.facts.router == Reference::Answers && !self.has_router_replied_during();
                self.facts.is_silent && is_reply_late && waited < self.evidence.patience()
            }
        });
        let awaits_far_ends =
            |family| self.state[Part::Line(family)].awaited.is_some_and(|it| it != Awaited::Router);
        Context {
            lan: self.evidence.lan_facts(self.cut_since(), now),
            is_one_family,
            may_be_over,
            may_be_one_family: !is_one_family && FAMILIES.into_iter().any(awaits_far_ends),
            is_overruled: self.evidence.overruled_until.is_some_and(|until| now < until),
        }
    }

    /// Returns whether the ISP's router replied while far ends were failing, rather than afterwards.
    fn has_router_replied_during(&self) -> bool {
        let Some((last, _)) = self.survey.last_failure else { return false };
        self.routers.iter().any(|it| it.outer.has_replied_during(self.survey.asked_at, last))
    }

    /// Returns when the far ends began to fail, or when the ISP's router did if that is later. Responses
    /// from before then don't help to locate a cut.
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
        let routers = self.routers.first().copied().unwrap_or(self.evidence.references());
        let is_at_gateway = routers.is_missing_gateway(self.cut_since());
        let evidence = if is_at_gateway { PathEvidence::Gateway } else { PathEvidence::Provider };
        let since = self.evidence.cut_at(AddressScope::Public, &routers.outer);
        Fault { since: since.max(self.state.recovered_at(AddressScope::Public)), evidence }
    }

    /// Describes the failure as one of the line that no router confirms. It is only placed beyond the
    /// ISP's router if that has replied meanwhile.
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
        let alive_at = self.evidence.far_ends.alive_at(self.family).unwrap_or_default();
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
