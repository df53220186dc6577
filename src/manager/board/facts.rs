//! Collects the facts about a subject from which the gate reaches its verdict.

use super::Board;
use super::shared_agent::visible_problem;
use super::subject::SubjectIndex;
use crate::fleet::Selection;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{AgentNo, TargetNo};
use crate::manager::gate::Facts;
use crate::manager::gate::target::hold_recovery;
use crate::model::alert::{Condition, Subject};
use crate::model::wording::Problem;
use crate::model::{Name, Wall};

impl Board {
    pub(super) fn facts(&self, subject: &Subject, audience: &Selection, now: Wall) -> Facts {
        let gone = Facts { condition: Some(Condition::Gone.since(now)), ..Facts::default() };
        let mut facts = match self.find_subject(subject) {
            Some(index) if index.target().is_some_and(|target| self.sends_no_alerts(target)) => {
                gone
            }
            Some(SubjectIndex::Target(target)) => self.target_facts(target, audience, now),
            Some(SubjectIndex::Certificate(target)) => self.certificate_facts(target, now),
            Some(SubjectIndex::PartialOutage(target)) => {
                self.partial_outage_facts(target, audience, now)
            }
            Some(SubjectIndex::Agent(agent)) => self.site_facts(subject, agent, audience, now),
            None => {
                let condition = match subject {
                    Subject::Manager(_) => self.alive(now).map(|_| Condition::Alive.since(now)),
                    _ if self.receivers.contains_key(subject) => self.receivers[subject].0,
                    // A target that no agent probes is still in the fleet.
                    _ if subject.names_target()
                        && self.unassigned.get(subject.name()).is_some() =>
                    {
                        None
                    }
                    _ => gone.condition,
                };
                Facts { condition, ..Facts::default() }
            }
        };
        facts.stakes.is_minor |= self.minor.contains(subject);
        if facts.muted.is_none() {
            facts.condition = facts.condition.map(|is| self.unwatched.correct(subject, is));
        }
        if facts.condition.is_some_and(|is| is.condition == Condition::Gone) {
            facts.closure = self.closure(subject, audience);
        }
        facts
    }

    /// Returns the facts about the sites in `audience` that have lost `target`.
    pub(super) fn lost_target_facts(
        &self,
        target: TargetNo,
        audience: &Selection,
        now: Wall,
    ) -> Facts {
        let live = &self.targets[target];
        let subject = Subject::Locations(live.name.clone());
        let mut facts = live.partial_outage.sites.facts(self.evidence(), target, audience, now);
        facts.condition = facts.condition.map(|is| self.unwatched.correct(&subject, is));
        facts.muted = live.muted.or(facts.muted);
        facts.stakes.is_minor = self.minor.contains(&subject);
        facts
    }

    /// Returns the manager's name if it is receiving usable results and storing them.
    pub(super) fn alive(&self, now: Wall) -> Option<&Name> {
        self.storing_manager.as_ref().filter(|_| self.results.is_flowing(now))
    }

    /// Returns whether `target` is paused or has `alerts=false`.
    pub(super) fn sends_no_alerts(&self, target: TargetNo) -> bool {
        self.rows.is_paused(target) || self.rows.has_alerts_off(target)
    }

    fn target_facts(&self, target: TargetNo, audience: &Selection, now: Wall) -> Facts {
        let timeline = self.rows.target_timeline(target);
        let rows = self.rows.of_target(target);
        let state = timeline.state();
        let live = &self.targets[target];
        let mut facts = live.facts(timeline, now);
        facts.loss = self.targets.loss_warning(&self.rows, target, audience, now);
        // The outage is not over for a site that is still cut off, until that has an alert of its own.
        let sites = &live.partial_outage.sites;
        if let Some(hold) =
            hold_recovery(sites.left_behind_at(self.evidence(), target, audience), now)
        {
            facts.condition = facts.condition.filter(|is| is.condition == Condition::Down);
            facts.holds.push(hold);
        }
        facts.condition = self.rows.is_responding(target).and(facts.condition);
        if matches!(state, State::Unknown | State::Unreachable) {
            facts.grace_end = rows.filter_map(|row| self.rows.timelines().grace_end(row)).max();
        }
        let is_cause_back = facts.grace_end.is_some_and(|end| end < Wall::LAST);
        facts.has_failed_dependency = state == State::Unreachable && !is_cause_back;
        self.hide_causes(&mut facts, target, audience, now);
        facts
    }

    fn certificate_facts(&self, target: TargetNo, now: Wall) -> Facts {
        let rows = &self.rows;
        let live = &self.targets[target];
        let mut facts = Facts { muted: live.muted, ..Facts::default() };
        facts.stakes.is_like_outage = live.has_lapsed_certificate;
        if rows.rules(target).cert_days == Some(0) {
            facts.condition = Some(Condition::Gone.since(now));
        } else if rows.certificate(target).is_some() {
            facts.condition = live.certificate.0;
        } else if !rows.target_config(target).script.has_tls()
            && rows.is_responding(target) == Some(true)
        {
            // The target works without TLS, which is enough to resolve an incident.
            facts.condition = Some(Condition::Fine.since(now));
            facts.is_unconfirmed = true;
        }
        facts
    }

    fn partial_outage_facts(&self, target: TargetNo, audience: &Selection, now: Wall) -> Facts {
        let live = &self.targets[target];
        let partial = &live.partial_outage;
        let of_sites = self.lost_target_facts(target, audience, now);
        if of_sites.notice_at.is_some() && !partial.announced.has_problem() {
            return of_sites;
        }
        let holds = of_sites.holds;
        let is_new = holds.is_empty() && !partial.announced.has_problem();
        Facts {
            condition: partial.confirmed(&self.rows, target),
            holds,
            disagreed_since: partial.disagreed_since.filter(|_| is_new),
            muted: live.muted,
            ..Facts::default()
        }
    }

    fn site_facts(
        &self,
        subject: &Subject,
        index: AgentNo,
        audience: &Selection,
        now: Wall,
    ) -> Facts {
        let agent = &self.agents[index];
        let mut facts = match subject {
            Subject::Line(_) => Facts {
                condition: agent.site.line.0,
                holds: Vec::from_iter(agent.site.line_hold(now)),
                is_chronic: agent.site.mild.is_chronic,
                ..Facts::default()
            },
            Subject::Backup(_) => Facts { condition: agent.site.backup.0, ..Facts::default() },
            _ => agent.facts(now),
        };
        facts.muted = agent.muted;
        let (Subject::Agent(_), Some(is), None) = (subject, facts.condition, agent.muted) else {
            return facts;
        };
        if let Some(facts) = self.facts_without_anchors(index, is.condition) {
            return facts;
        }
        facts.stakes.is_minor = facts.awaits_dns_since.is_some();
        let line = agent.connected_link().and_then(|link| link.line);
        facts.stakes.is_like_outage = is.condition == Condition::Trouble
            && line.is_some_and(|line| line.resolves_nothing)
            && visible_problem(self, index, audience) == Some(Problem::Unresolved);
        facts
    }

    /// If an agent has anchors, the state of its uplink needs a result from one of them, and an outage
    /// needs one that is not muted. Returns the facts that remain if that is lacking.
    fn facts_without_anchors(&self, agent: AgentNo, condition: Condition) -> Option<Facts> {
        let anchors = self.rows.anchors(agent);
        if anchors.is_empty() || !matches!(condition, Condition::Fine | Condition::UplinkDown) {
            return None;
        }
        if !anchors.iter().any(|row| self.rows[*row].reported) {
            return Some(Facts::default());
        }
        let mut muted = None;
        for anchor in anchors.iter().map(|row| self.rows.target_of(*row)) {
            let cause = self.targets[anchor].muted.filter(|_| !self.rows.has_alerts_off(anchor))?;
            muted = Some(cause);
        }
        (condition == Condition::UplinkDown).then(|| Facts { muted, ..Facts::default() })
    }
}
