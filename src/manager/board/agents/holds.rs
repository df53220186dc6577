//! Collects the evidence from which the gate decides whether to hold an agent's problem.

use super::Agents;
use super::live_agent::LiveAgent;
use super::origin::Origin;
use crate::manager::board::rows::Rows;
use crate::manager::evaluate::site::OwnSite;
use crate::manager::gate::site::Problem;
use crate::model::Wall;
use crate::model::alert::Condition;
use crate::model::maintenance::Span;

/// How an agent stopped responding, if no remote place is left in contact.
pub(super) enum Vanished {
    /// There is no other place, or the others were gone before.
    Alone,
    Together,
}

impl Agents {
    /// Collects what is known about the manager's own site. `own` is the built-in agent.
    pub(super) fn own_site(&self, rows: &Rows, own: &LiveAgent, now: Wall) -> OwnSite {
        // This takes time in proportion to the number of rows, so skip it unless it matters.
        let mut absences = self.iter().filter_map(|agent| agent.announced.since(Condition::Away));
        let is_needed = absences.any(|since| now.since(since) < OwnSite::DETECTED_WITHIN);
        OwnSite {
            offline_since: own.uplink_down,
            is_lan_down: own.path().is_some_and(|path| path.lan.is_some()),
            confirmed_at: if is_needed { self.confirmed_at(rows, own) } else { None },
        }
    }

    /// Returns the last time at which anything beyond the manager's line responded, or `None` if the
    /// built-in agent, `own`, has no way to detect an outage of that line.
    fn confirmed_at(&self, rows: &Rows, own: &LiveAgent) -> Option<Wall> {
        let mut public = rows.probed_by(own.no).filter(|row| row.is_public()).peekable();
        let line = own.link.as_ref().and_then(|link| link.line);
        if public.peek().is_none() && line.is_none_or(|line| line.addresses.provider.is_none()) {
            return None;
        }
        let contacts =
            self.iter().filter(|agent| agent.is_outside()).filter_map(LiveAgent::last_seen);
        Some(public.filter_map(|row| row.last_success_at).chain(contacts).max().unwrap_or_default())
    }

    /// Returns how `agent`, which has been away `since` that time, has vanished. Returns `None` if it closed
    /// its connection, or another remote agent has responded since.
    pub(super) fn vanished(&self, agent: &LiveAgent, since: Wall) -> Option<Vanished> {
        // No agent can respond while the manager is stopped.
        let mut away = agent.away(since);
        let stopped = self.stops.within(Span { from: since, until: away.noticed_at });
        away.noticed_at = away.noticed_at.before(stopped);
        let is_remote = |agent: &LiveAgent| {
            self.is_unplaced(agent) || agent.origin().is_some_and(Origin::is_apart_from_manager)
        };
        if !is_remote(agent) || !away.has_timed_out() {
            return None;
        }
        let mut has_other_place = false;
        for other in self.iter().filter(|other| is_remote(other)) {
            // It may have reconnected already.
            let contacts = [other.last_seen(), other.history.last_contacts().next_back()];
            if contacts.into_iter().flatten().any(|at| away.coincides_with(at)) {
                has_other_place |=
                    agent.is_apart_from(other) || (self.is_unplaced(other) && other.no != agent.no);
            } else if other.last_seen() > Some(away.since) {
                return None;
            }
        }
        Some(if has_other_place { Vanished::Together } else { Vanished::Alone })
    }

    /// Returns the facts about the agent's problem, if it has one.
    pub(super) fn problem(&self, agent: &LiveAgent, now: Wall) -> Option<Problem> {
        let is = agent.announced.problem()?;
        let away = agent.away(is.since);
        let own = self.built_in();
        // A line that keeps dropping at the manager's site must not hide another's outage for ever.
        let has_grace = |own: &&LiveAgent| {
            agent.site.down_since().is_none_or(|since| now < own.history.timeline.grace_end(since))
        };
        let resumed_at =
            own.filter(has_grace).map(|own| own.resumed_at).max(self.woke_at).unwrap_or_default();
        let returned_at = own
            .filter(|_| away.is_apart)
            .and_then(|own| own.history.timeline.line_returned_at(is.since));
        // The manager's own sleep loses all places too, but leaves its address alone.
        let vanished_at =
            agent.site.vanished_at.filter(|at| *at >= resumed_at && away.coincides_with(*at));
        let timeline = &agent.history.timeline;
        let grace_end = match is.condition {
            Condition::UplinkDown => agent
                .history
                .timeline
                .restart_explaining(Span { from: is.since, until: now }, true)
                .map(|at| timeline.grace_end(at)),
            // Name servers often return later than the line, and a lossy line drops their answers.
            Condition::Trouble if agent.has_only_unresolved_names() => {
                timeline.lookups_due_at(is.since)
            }
            _ => None,
        };
        Some(Problem {
            is,
            grace_end,
            own_site: self.own,
            resumed_at,
            away,
            new_address_at: returned_at.max(vanished_at),
        })
    }
}
