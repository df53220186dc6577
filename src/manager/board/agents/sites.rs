//! Evaluates the agents' sites: their faults, their doubts, their lines, and what is announced about them.

use super::live_agent::LiveAgent;
use super::origin::Origin;
use super::site_alerts::SiteNow;
use super::{Agents, witnesses};
use crate::manager::board::rows::Rows;
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::{
    Connectivity, CurrentLine, LineLink, SiteContext, network_faults,
};
use crate::manager::gate;
use crate::manager::gate::unsteady::Kind;
use crate::model::Wall;
use crate::model::alert::Change;
use crate::model::symptom::LineCondition;

impl Agents {
    /// Passes new outages of the agents' networks on to the timelines of their targets.
    pub fn update_faults(&mut self, rows: &mut Rows, now: Wall) {
        for &index in &self.active {
            let history = &mut self.agents[index].history;
            if history.take_new_faults(now) {
                // No target is blamed while the comparison with other places is pending.
                let context = history.doubts.context(true);
                rows.set_faults(index, network_faults(&[&history.records], &context, now));
            }
        }
    }

    /// Settles the doubts of the active agents, and returns whether there is a new verdict.
    pub fn settle_doubts(&mut self, rows: &Rows, now: Wall) -> bool {
        let mut has_changed = false;
        for index in self.active.clone() {
            if self.compare_places(rows, index, now) | self.settle_symptoms(index, now) {
                self[index].history.mark_dirty();
                has_changed = true;
            }
        }
        has_changed
    }

    /// Settles the doubts of an agent that has delivered its records. Returns whether there is a new verdict.
    fn compare_places(&mut self, rows: &Rows, index: AgentNo, now: Wall) -> bool {
        let agent = &mut self[index];
        let is_behind = agent.is_connected() && !agent.has_caught_up(now);
        if is_behind || agent.awaited_record.is_some() {
            return false;
        }
        let mut has_changed = false;
        for period in agent.history.doubts.take_due(agent.history.records.doubts(), now) {
            let comparison = witnesses::compare(self, rows, index, period);
            has_changed |= self[index].history.doubts.settle(&period, &comparison, now);
        }
        has_changed
    }

    /// Decides which symptoms on a site's path to the manager are those of the manager's own line, which
    /// the built-in agent measures. Returns whether there is a new verdict.
    fn settle_symptoms(&mut self, index: AgentNo, now: Wall) -> bool {
        let path = self[index].history.records.line.on_manager_path(now);
        let Some(own) = self.built_in().filter(|_| !path.is_empty()) else { return false };
        let degraded = own.history.timeline.degraded.clone();
        self[index].history.doubts.settle_symptoms(&path, &degraded)
    }

    /// Rebuilds the timeline of an agent's site if it has new input.
    pub fn update_site(&mut self, rows: &Rows, index: AgentNo, now: Wall) {
        let agent = &self[index];
        let mut context = SiteContext::default();
        rows.timelines().add_anchors(rows.layout(), index, &mut context);
        if agent.history.is_built_with(&context.anchors_down) {
            return;
        }
        let mut timeline = self.build_timeline(rows, agent, now);
        if agent.is_built_in() {
            timeline.forget_own_stops(&agent.history.records);
        }
        self[index].history.set_timeline(timeline, context.anchors_down, now);
    }

    /// Evaluates the sites of the active agents, after their conditions have been announced,
    /// and returns the further changes to announce. `last_no` numbers the finished periods.
    pub fn evaluate_sites(&mut self, rows: &Rows, last_no: &mut u64, now: Wall) -> Vec<Change> {
        self.own = self.built_in().map_or_default(|own| self.own_site(rows, own, now));
        let own = self.built_in().filter(|_| !self.active.is_empty());
        let own_line = own.map(|own| self.line(own.no, now));
        let mut changes = Vec::new();
        for &index in &self.active {
            let mut alerts = std::mem::take(&mut self.agents[index].site);
            alerts.steadiness.kind = Kind::Site;
            alerts.steadiness.outage_after = self[index].outage_after;
            let steadiness = alerts.steadiness.clone();
            let site = self.current(rows, &self[index], own_line.as_ref(), now);
            changes.extend(alerts.evaluate(&site, last_no, now));
            self.agents[index].site = alerts;
            self.last_outage_nos[index] = *last_no;

            let problem = self.problem(&self[index], now);
            let agent = &mut self.agents[index];
            agent.hold = None;
            if let Some(problem) = problem {
                agent.hold = gate::site::hold(&problem, now);
                let is_of_site = gate::site::hold_for_manager(&problem, now).is_none()
                    && !agent.may_await_dns(now);
                agent.site.follow_verdict(is_of_site, agent.hold.is_some(), now);
            }
            self.is_unsaved |=
                agent.site.steadiness != steadiness || agent.site.episodes.copied_at == Some(now);
        }
        changes
    }

    /// Collects what is known about the site of `agent`. `own_line` is the manager's.
    fn current<'a>(
        &self,
        rows: &Rows,
        agent: &'a LiveAgent,
        own_line: Option<&'a CurrentLine>,
        now: Wall,
    ) -> SiteNow<'a> {
        let line = self.line(agent.no, now);
        SiteNow {
            name: &agent.name,
            timeline: &agent.history.timeline,
            announced: agent.announced,
            is_current: agent.has_caught_up(now)
                && !agent.is_down()
                && agent.history.lost_at.is_none()
                && agent.uplink_down.is_none()
                && !agent.awaits_held_results(rows, now),
            is_online: matches!(agent.connectivity(), Some(Connectivity::Online)),
            recorded_until: agent.history.records.recorded_until(),
            has_heavy_loss: line.condition().is_some_and(LineCondition::is_heavy_loss),
            is_calm: line.is_calm(agent.symptoms),
            own_line: own_line.filter(|_| !agent.is_built_in()),
            is_on_main_line: agent.main_line.now.is_empty() || line.is_backup == Some(false),
            is_overdue: agent.is_overdue(now),
            is_muted: agent.muted.is_some(),
        }
    }

    pub fn line(&self, index: AgentNo, now: Wall) -> CurrentLine {
        let agent = &self[index];
        let mut status = agent.link.as_ref().and_then(|link| link.line);
        if let Some(quality) = status.as_mut().and_then(|status| status.quality.as_mut()) {
            quality.degraded = quality.degraded.map(agent.clock(now));
        }
        let link = LineLink {
            is_manager_offline: self.is_manager_offline(agent),
            is_connected: agent.is_connected(),
            offline_since: agent.uplink_down,
            is_lan_down: agent.path().is_some_and(|path| path.lan.is_some() || path.unrouted),
            status,
            origin: agent.origin().and_then(Origin::public_address),
        };
        let mut line =
            CurrentLine::new(&agent.history.records.line, link, &agent.main_line.now, now);
        // An outage leaves no sign in the line's quality.
        if let Some(outage) = agent.history.timeline.outages.last() {
            line.good_since = line.good_since.map(|since| since.max(outage.until.min(now)));
        }
        line
    }

    /// Returns whether an outage of its own site or of the manager's keeps `agent` from giving results.
    pub fn is_in_outage(&self, agent: &LiveAgent) -> bool {
        (agent.is_connected() && agent.uplink_down.is_some()) || self.is_manager_offline(agent)
    }

    /// Returns whether an outage of the manager's own site is why `agent` is disconnected.
    fn is_manager_offline(&self, agent: &LiveAgent) -> bool {
        let lost = agent.link.as_ref().filter(|link| !link.connected);
        lost.is_some_and(|link| self.own.explains(agent.away(link.last_contact())))
    }
}
