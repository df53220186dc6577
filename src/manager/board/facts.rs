//! Collects the facts about a subject from which the gate reaches its verdict.

use super::Board;
use super::shared_agent::visible_problem;
use super::subject::SubjectIndex;
use super::targets::Evidence;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{AgentNo, TargetNo};
use crate::manager::gate::{Facts, Hold, Rule};
use crate::model::alert::{Condition, Subject};
use crate::model::config::Selection;
use crate::model::wording::Problem;
use crate::model::{Name, Wall};

impl Board {
    pub(super) fn facts(&self, subject: &Subject, audience: &Selection, now: Wall) -> Facts {
        let gone = Facts { condition: Some(Condition::Gone.since(now)), ..Facts::default() };
        let mut facts = match self.find_subject(subject) {
            Some(index) if index.target().is_some_and(|target| self.sends_no_alerts(target)) => {
                gone
            }
            Some(SubjectIndex::Target(target)) => self.target_facts(target, now),
            Some(SubjectIndex::Certificate(target)) => self.certificate_facts(target, now),
            Some(SubjectIndex::PartialOutage(target)) => {
                self.partial_outage_facts(target, audience)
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
        let evidence = Evidence { rows: &self.rows, agents: &self.agents };
        let mut facts = live.partial_outage.sites.facts(evidence, target, audience, now);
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

    fn target_facts(&self, target: TargetNo, now: Wall) -> Facts {
        let live = &self.targets[target];
        let timelines = self.rows.timelines();
        let timeline = timelines.target(target);
        let mut rows = self.rows.layout().rows_of(target);
        let rule = match timeline.state() {
            State::Unreachable => Some(Rule::Dependency),
            State::Unknown if rows.any(|row| timelines.is_excused(row)) => Some(Rule::Grace),
            State::Up | State::Slow if timeline.flapping(now).is_some() => Some(Rule::Damping),
            _ => None,
        };
        Facts {
            condition: self.rows.is_responding(target).and(live.announced.0),
            hold: live.hold.or(rule.map(Rule::for_now)),
            muted: live.muted,
            ..Facts::default()
        }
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
            facts.hold = Some(Rule::Unconfirmed.for_now());
        }
        facts
    }

    fn partial_outage_facts(&self, target: TargetNo, audience: &Selection) -> Facts {
        let live = &self.targets[target];
        let partial = &live.partial_outage;
        let of_site = partial.sites.hold(audience).filter(|hold| !hold.rule.mutes());
        let due_at = partial.due_at.filter(|_| partial.announced.problem().is_none());
        Facts {
            condition: partial.confirmed(&self.rows, target),
            hold: of_site.or(due_at.map(|at| Rule::Partial.until(at))),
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
        let (condition, hold) = match subject {
            Subject::Line(_) => (agent.site.line.0, agent.site.line_hold),
            Subject::Backup(_) => (agent.site.backup.0, None),
            _ => (agent.alert_condition(), agent.alert_hold(now)),
        };
        let mut facts = Facts { condition, hold, muted: agent.muted, ..Facts::default() };
        let (Subject::Agent(_), Some(is), None) = (subject, condition, agent.muted) else {
            return facts;
        };
        if let Some(hold) = self.hold_for_anchors(index, is.condition) {
            return Facts { hold: Some(hold), ..Facts::default() };
        }
        facts.stakes.is_minor = agent.may_await_dns(now);
        let line = agent.connected_link().and_then(|link| link.line);
        facts.stakes.is_like_outage = is.condition == Condition::Trouble
            && line.is_some_and(|line| line.resolves_nothing)
            && visible_problem(self, index, audience) == Some(Problem::Unresolved);
        facts
    }

    /// If an agent has anchors, the state of its uplink needs a result from one of them, and an outage
    /// needs one that is not muted.
    fn hold_for_anchors(&self, agent: AgentNo, condition: Condition) -> Option<Hold> {
        let layout = self.rows.layout();
        let anchors = &layout.anchors[agent];
        if anchors.is_empty() || !matches!(condition, Condition::Fine | Condition::UplinkDown) {
            return None;
        }
        if !anchors.iter().any(|row| self.rows[*row].reported) {
            return Some(Rule::Unconfirmed.for_now());
        }
        let mut hold = None;
        for anchor in anchors.iter().map(|row| layout.target_of(*row)) {
            let cause = self.targets[anchor].muted.filter(|_| !self.rows.has_alerts_off(anchor))?;
            hold = Some(Hold::muted(cause));
        }
        hold.filter(|_| condition == Condition::UplinkDown)
    }
}
