//! The agents: their connections, the records that they deliver, and their sites.

mod doubts;
mod holds;
mod link_state;
mod live_agent;
mod origin;
mod site;
mod site_alerts;
mod stops;
mod witnesses;

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::ops::Index;
use std::sync::Arc;

use super::announced::Announced;
use super::rows::Rows;
use super::saved::{SavedSite, SavedStops};
use crate::manager::evaluate::layout::{AgentNo, IndexRange, RowNo};
use crate::manager::evaluate::site::{
    Connectivity, CurrentLine, Guess, SIGNIFICANT, SiteTimeline, Verdict, is_guess,
};
use crate::manager::gate;
use crate::manager::gate::unsteady::Kind;
use crate::manager::silences::Muted;
use crate::model::alert::{Change, Condition, TimedCondition};
use crate::model::config::{BUILT_IN, Catalogue, Fleet};
use crate::model::maintenance::Span;
use crate::model::record::Record;
use crate::model::{ByName, Epoch, Name, Wall};
use crate::net::link::protocol::TargetNow;

use holds::Vanished;
pub(crate) use link_state::AWAY_AFTER;
pub use link_state::{LinkState, MAX_CLOCK_SKEW_MS, MAX_LISTED_NAMES};
pub(crate) use live_agent::LiveAgent;
pub(crate) use origin::Origin;
use site::Sites;
pub(super) use site::has_caught_up;
use stops::Stops;

/// The agents of the fleet.
#[derive(Debug, Default)]
pub(crate) struct Agents {
    /// In fleet file order.
    agents: Vec<LiveAgent>,
    indexes: ByName<AgentNo>,
    sites: Sites,
    /// The agents that each round evaluates: all of them, except those at rest in a rehearsal.
    active: BTreeSet<AgentNo>,
    /// An upper bound on the numbers of each site's finished periods.
    last_period_nos: Vec<u64>,
    is_rehearsal: bool,
    /// Whether a site's state has changed and must be saved, even without an event.
    pub is_unsaved: bool,
}

times!(Agents: agents, sites; indexes, active, last_period_nos, is_rehearsal, is_unsaved);

impl Index<AgentNo> for Agents {
    type Output = LiveAgent;

    fn index(&self, agent: AgentNo) -> &LiveAgent {
        &self.agents[agent]
    }
}

impl Agents {
    /// Creates the agents of a rehearsal, which can't be told that a guess is wrong.
    pub fn for_rehearsal() -> Agents {
        Agents { is_rehearsal: true, ..Agents::default() }
    }

    /// Applies a new fleet. An agent keeps its state as long as it keeps its name.
    pub fn set_fleet(&mut self, fleet: &Fleet, catalogue: &Arc<Catalogue>) {
        let old_names: Vec<Name> = self.iter().map(|agent| agent.name.clone()).collect();
        let mut old: HashMap<&Name, LiveAgent> =
            old_names.iter().zip(self.agents.drain(..)).collect();
        self.indexes.clear();
        for (no, entry) in (0..).map(AgentNo).zip(&fleet.agents) {
            let name = &entry.name;
            let mut agent = old.remove(name).unwrap_or_else(|| LiveAgent::new(name.clone()));
            agent.outage_after = fleet.outage_after(entry.outage_after);
            agent.reconfigure(no, entry, fleet.groups_of(name), catalogue);
            self.agents.push(agent);
            self.indexes.insert(name.clone(), no);
        }
        self.sites.set_agents(&old_names, &self.agents);
        self.activate_all();
        self.last_period_nos = vec![u64::MAX; self.agents.len()];
    }

    /// Records that the manager has started.
    pub fn start(&mut self, saved: SavedStops, now: Wall) {
        self.sites.stops = Stops::start(saved, now);
    }

    pub fn stops(&self) -> &Stops {
        &self.sites.stops
    }

    /// Records that the manager is running, and returns whether its [`Stops`] should be saved.
    pub fn record_running(&mut self, now: Wall) -> bool {
        let links = self.active.iter().filter_map(|agent| self.agents[*agent].link.as_ref());
        self.sites.stops.advance(links.filter_map(|link| link.last_seen), now)
    }

    /// See [`Board::restore_contact`](super::Board::restore_contact).
    pub fn restore_contact(&mut self, agent: AgentNo, saved: Option<Wall>, was_away: bool) {
        let last_contact = saved.max(self.sites.recorded_until(agent));
        let Some(at) = last_contact.filter(|_| self.stops().is_starting()) else { return };
        self.agents[agent].earlier_contact = Some(at.min(self.stops().started_at));
        self.sites.stops.shorten_last(at);
        // The manager may have been about to notice. An older time is no sign of that, because the
        // last contact with a connected agent is saved only now and then.
        let is_recent = self.stops().started_at.since(at) <= SIGNIFICANT * 3 / 2;
        if (was_away || is_recent) && self.agents[agent].name.as_str() != BUILT_IN {
            // The records of an agent that was away may be a backlog, which is no sign of contact.
            let lost_at = if was_away { saved.unwrap_or(at) } else { at };
            self.sites.begin_absence(agent, lost_at);
        }
    }

    pub fn find(&self, name: &Name) -> Option<AgentNo> {
        self.indexes.get(name).copied()
    }

    pub fn built_in(&self) -> Option<AgentNo> {
        self.indexes.get(BUILT_IN).copied()
    }

    pub fn all(&self) -> IndexRange<AgentNo> {
        AgentNo::all(&self.agents)
    }

    pub fn iter(&self) -> std::slice::Iter<'_, LiveAgent> {
        self.agents.iter()
    }

    /// Returns the agents that need evaluation, which include all that have a problem.
    pub fn active(&self) -> impl Iterator<Item = AgentNo> {
        self.active.iter().copied()
    }

    pub fn activate_all(&mut self) {
        self.active = self.all().collect();
    }

    /// Leaves the agents that are at rest out of further rounds, until they have new input.
    pub fn deactivate_resting(&mut self, rows: &Rows) {
        self.active = self.active().filter(|agent| !self.is_at_rest(rows, *agent)).collect();
    }

    /// Returns the finished periods of all sites that have a sequence number greater than `no`.
    pub fn finished_after(&self, no: u64) -> impl Iterator<Item = Change> {
        let agents = self.iter().zip(&self.last_period_nos).filter(move |(_, last)| **last > no);
        agents.flat_map(move |(agent, _)| agent.site.finished_after(&agent.name, no))
    }

    /// Returns whether an agent is fine and has no new input, so that only time could change its state.
    fn is_at_rest(&self, rows: &Rows, index: AgentNo) -> bool {
        let agent = &self.agents[index];
        self.sites.is_settled(index)
            && !agent.site.is_unsettled()
            && agent.connected_link().is_some()
            && agent.announced.is(Condition::Fine)
            && agent.site.line.problem().is_none()
            && agent.site.backup.problem().is_none()
            && agent.hold.is_none()
            && !agent.site.steadiness.has_problem()
            && rows.timelines().uplink_down(index).is_none()
    }

    /// Applies an agent's latest result for each target, as of its record `seq`.
    pub fn apply_latest_results(
        &mut self,
        rows: &mut Rows,
        agent: AgentNo,
        (epoch, seq): (Epoch, u64),
        entries: &[TargetNow],
        now: Wall,
    ) {
        self.agents[agent].apply_latest_results(rows, epoch, seq, entries, now);
    }

    /// Moves the position of an agent's newest record in `epoch` back to `seq`.
    pub fn rewind(&mut self, agent: AgentNo, epoch: Epoch, seq: u64) {
        let newest = &mut self.agents[agent].newest;
        if newest.is_some_and(|(known, newest)| known == epoch && newest > seq) {
            *newest = Some((epoch, seq));
        }
    }

    /// Applies a record to its agent's site and rows. Returns the row of a current result.
    pub fn apply_record(
        &mut self,
        rows: &mut Rows,
        agent: AgentNo,
        epoch: Epoch,
        record: &Record,
        mut manager_time: impl FnMut(Wall) -> Wall,
        now: Wall,
    ) -> Option<RowNo> {
        self.sites.apply_record(agent, epoch, record, manager_time(record.at));
        let row = self.agents[agent].apply_record(rows, epoch, record, manager_time, now);
        if row.is_none_or(|row| rows[row].is_dirty) {
            self.active.insert(agent);
        }
        row
    }

    /// Records that the outages in all records so far are recorded, except in unfinished backlogs.
    pub fn mark_evaluated(&mut self) {
        for agent in self.agents.iter_mut().filter(|agent| agent.awaited_record.is_none()) {
            agent.evaluated = agent.newest.or(agent.evaluated);
        }
    }

    /// Records that `record` has just arrived from an agent. `row` is that of a current result.
    pub fn record_arrival(
        &mut self,
        rows: &mut Rows,
        agent: AgentNo,
        record: &Record,
        row: Option<RowNo>,
        now: Wall,
    ) {
        let agent = &mut self.agents[agent];
        if let Some(row) = row {
            // A live record shows that the target is being probed right now, even if the agent's
            // clock is wrong.
            rows.mark_reported(row, agent.connected_link().map(|_| now));
        }
        agent.record_delivery(rows, &record.body, now);
    }

    /// Updates the state of an agent's connection.
    ///
    /// Returns a line for the event log if the agent has disconnected again before its reconnection
    /// was announced. Its condition doesn't change then, but the reason is often the only clue to
    /// what is wrong with the link.
    pub fn set_link(&mut self, rows: &Rows, index: AgentNo, mut link: LinkState) -> Option<String> {
        let agent = &mut self.agents[index];
        if link.connected {
            if let Some(contact) = agent.earlier_contact.take() {
                self.sites.record_first_return(index, Span { from: contact, until: link.since });
            }
        }
        link.last_seen = link.last_seen.or(agent.earlier_contact);
        self.active.insert(index);
        let mut notice = None;
        if agent.connected_link().is_some() && !link.connected {
            self.sites.begin_absence(index, link.last_contact());
            if agent.announced.is(Condition::Away) {
                notice = Some(format!(
                    "no contact with agent {} again: {}",
                    agent.name, link.last_error
                ));
            }
        }
        let old_id = agent.link.as_ref().and_then(|old| old.id);
        if old_id.zip(link.id).is_some_and(|(old, new)| old != new) {
            self.sites.replace_machine(index);
        }
        agent.has_delivered &= link.connected;
        if agent.link.as_ref().is_none_or(|old| old.connected != link.connected) {
            self.sites.mark_dirty(index);
        }
        agent.link = Some(link);
        agent.refresh_uplink(rows, self.sites.connectivity(agent, index));
        notice
    }

    /// Updates an agent's uplink and site from the current timelines. Returns a line for the event
    /// log if that reveals the cause of a past disconnection.
    pub fn evaluate(&mut self, rows: &Rows, agent: AgentNo, now: Wall) -> Option<String> {
        let reported = if self.is_rehearsal {
            // Keepalives aren't stored, but the records show the same faults.
            self.update_site(rows, agent, now);
            let offline_since = self.sites.timeline(agent).offline_since();
            Some(offline_since.map_or(Connectivity::Online, Connectivity::OfflineSince))
        } else {
            self.sites.connectivity(&self.agents[agent], agent)
        };
        self.agents[agent].refresh_uplink(rows, reported);
        let notice = self.sites.review_absence(&self.agents, rows, agent, now);
        self.update_site(rows, agent, now);
        notice
    }

    /// Rebuilds the timeline of an agent's site if it has new input.
    pub fn update_site(&mut self, rows: &Rows, agent: AgentNo, now: Wall) {
        self.sites.update_timeline(&self.agents, rows, agent, now);
    }

    /// Passes new outages of the agents' networks on to the timelines of their targets.
    pub fn update_faults(&mut self, rows: &mut Rows, now: Wall) {
        for &agent in &self.active {
            self.sites.update_faults(rows, agent, now);
        }
    }

    /// Settles the doubts of the active agents, and returns whether there is a new verdict.
    pub fn settle_doubts(&mut self, rows: &Rows, now: Wall) -> bool {
        let built_in = self.built_in();
        let mut has_changed = false;
        for &agent in &self.active {
            has_changed |=
                self.sites.settle_doubts(&self.agents, rows, agent, witnesses::compare, now);
            has_changed |= built_in.is_some_and(|own| self.sites.settle_symptoms(agent, own, now));
        }
        has_changed
    }

    pub fn take_changed_verdicts(&mut self, agent: AgentNo) -> Option<Vec<Verdict>> {
        self.sites.doubts_mut(agent).take_changed()
    }

    pub fn restore_verdicts(&mut self, agent: AgentNo, verdicts: &[Verdict]) {
        self.sites.doubts_mut(agent).verdicts = verdicts.to_vec();
        self.sites.mark_dirty(agent);
    }

    /// Evaluates the sites of the active agents, after their conditions have been announced,
    /// and returns the further changes to announce. `next_no` numbers the finished periods.
    pub fn evaluate_sites(
        &mut self,
        rows: &Rows,
        next_no: &mut dyn FnMut() -> u64,
        now: Wall,
    ) -> Vec<Change> {
        let built_in = self.built_in();
        let own = built_in.map(|own| holds::own_site(&self.agents, rows, own, now));
        self.sites.own = own.unwrap_or_default();
        let reconnected_at = built_in.map(|own| self[own].resumed_at);
        let own_timeline = built_in.map(|own| self.sites.timeline(own));
        let mut changes = Vec::new();
        let own_line = built_in.filter(|_| !self.active.is_empty()).map(|own| self.line(own, now));
        for &index in &self.active {
            let is_complete = !self.sites.view(&self.agents, rows).awaits_held_results(index, now);
            let agent = &mut self.agents[index];
            let mut alerts = std::mem::take(&mut agent.site);
            alerts.steadiness.kind = Kind::Site;
            alerts.steadiness.outage_after = agent.outage_after;
            let steadiness = alerts.steadiness.clone();
            let mut site = self.sites.current(agent, index, now);
            site.is_current &= is_complete;
            site.own_line = own_line.as_ref().filter(|_| built_in != Some(index));
            changes.extend(alerts.evaluate(&site, next_no, now));
            self.last_period_nos[index] = alerts.last_period_no();
            agent.site = alerts;
            agent.hold = None;
            // A line that keeps dropping at the manager's site must not hide another's outage for ever.
            let is_spent = own_timeline
                .zip(agent.site.down_since())
                .is_some_and(|(own, since)| own.grace_end(since) <= now);
            let resumed_at =
                reconnected_at.filter(|_| !is_spent).max(self.sites.woke_at).unwrap_or_default();
            let timeline = self.sites.timeline(index);
            if let Some(problem) =
                holds::problem(agent, timeline, &self.sites.own, own_timeline, resumed_at, now)
            {
                agent.hold = gate::site::hold(&problem, now);
                let is_of_site = gate::site::hold_for_manager(&problem, now).is_none()
                    && !agent.may_await_dns(now);
                agent.site.follow_verdict(is_of_site, agent.hold.is_some(), now);
            }
            self.is_unsaved |= agent.site.steadiness != steadiness;
        }
        changes
    }

    /// Returns the time until which no site needs to be evaluated without new input, or `None` if
    /// one does now.
    pub fn idle_until(&self) -> Option<Wall> {
        if self.active().any(|agent| self.sites.is_dirty(agent) || self[agent].site.is_unsettled())
        {
            return None;
        }
        let now = self.stops().running_at;
        let ends =
            self.active().filter_map(|agent| gate::hold(&self[agent].facts(now), now)?.until());
        Some(ends.min().unwrap_or(Wall::LAST))
    }

    /// Returns the recent history of an agent's site, as of the last evaluation.
    pub fn site_timeline(&self, agent: AgentNo) -> &SiteTimeline {
        self.sites.timeline(agent)
    }

    pub fn line(&self, agent: AgentNo, now: Wall) -> CurrentLine {
        self.sites.line(&self.agents[agent], agent, now)
    }

    /// Returns an agent's own address in its LAN, if it has recorded one.
    /// Returns whether an outage of its own site or of the manager's keeps `agent` from giving results.
    pub fn is_in_outage(&self, agent: AgentNo) -> bool {
        let agent = &self[agent];
        (agent.connected_link().is_some() && agent.uplink_down.is_some())
            || self.sites.is_manager_offline(agent)
    }

    pub fn lan_address(&self, agent: AgentNo) -> Option<IpAddr> {
        self.sites.lan_address(agent)
    }

    pub fn saved_sites(&self) -> Vec<SavedSite> {
        self.iter().map(|agent| agent.site.save(&agent.name, agent.evaluated)).collect()
    }

    pub fn restore_sites(&mut self, sites: &[SavedSite]) {
        for saved in sites {
            if let Some(agent) = self.find(&saved.agent) {
                self.agents[agent].site.restore(saved);
                self.agents[agent].evaluated = saved.evaluated;
            }
        }
    }

    /// Returns the change to announce for an agent, if any.
    ///
    /// An agent that has reconnected is still reported as disconnected until its results arrive,
    /// because a link can be good enough to connect but too poor to deliver data. The announcement
    /// is also delayed briefly while the cause of a disconnection is being determined, or while
    /// other agents may still disprove a suspected internet outage.
    pub fn announce(&mut self, rows: &Rows, index: AgentNo, now: Wall) -> Option<Change> {
        let agent = &self.agents[index];
        let is_undecided = agent.awaits_results(rows, now)
            || self.sites.view(&self.agents, rows).awaits_cause(index, now)
            || (!self.is_rehearsal && self.awaits_witness(agent, now));
        if is_undecided {
            return None;
        }
        let change = self.agents[index].announce(&self.sites.stops, now)?;
        let TimedCondition { condition, since } = change.is;
        if condition == Condition::Away {
            match holds::vanished(&self.agents, &self.sites, &self.agents[index], since) {
                Some(Vanished::Together) => self.agents[index].site.vanished_at = Some(since),
                // A site that has reported its own outage isn't waiting for DNS.
                Some(Vanished::Alone) if change.was.condition != Condition::UplinkDown => {
                    self.agents[index].site.vanished_alone_at = Some(since)
                }
                _ => {}
            }
        }
        Some(change)
    }

    /// Returns whether the agent has only guessed that it has lost its network, and another agent's
    /// results may soon disprove that.
    fn awaits_witness(&self, agent: &LiveAgent, now: Wall) -> bool {
        agent.connected_link().and_then(|link| link.path).is_some_and(is_guess)
            && !agent.announced.is(Condition::UplinkDown)
            && !agent.guess.is_some_and(|guess| guess.is_settled(now))
            && witnesses::candidates(&self.agents, agent).next().is_some()
    }

    /// Returns whether the timelines show a change of some agent's uplink that has not been
    /// evaluated yet.
    pub fn has_uplink_change(&self, rows: &Rows) -> bool {
        self.active().any(|agent| {
            let is_down = rows.timelines().uplink_down(agent).is_some();
            let was_down = self.agents[agent].uplink_down.is_some();
            !rows.layout().anchors[agent].is_empty() && is_down != was_down
        })
    }

    /// Returns the agents that should now be told that they are wrong to suspect an internet
    /// outage.
    pub fn overrule_guesses(&mut self, rows: &Rows, now: Wall) -> Vec<Name> {
        let mut overruled = Vec::new();
        for index in self.all() {
            let agent = &self.agents[index];
            let path = agent.connected_link().and_then(|link| link.path);
            let mut guess =
                path.and_then(|path| Guess::follow(agent.guess, path, agent.clock(now), now));
            let is_wrong = |since| {
                witnesses::disproves_guess(&self.sites.view(&self.agents, rows), index, since)
            };
            if guess.as_mut().is_some_and(|guess| guess.review(is_wrong, now)) {
                overruled.push(agent.name.clone());
            }
            self.agents[index].guess = guess;
        }
        overruled
    }

    /// Returns the agents whose doubts about their lines wait for witnesses.
    pub fn in_doubt(&mut self) -> Vec<AgentNo> {
        self.all().filter(|agent| self.sites.doubts_mut(*agent).is_pending()).collect()
    }

    pub fn take_unexplained_absence(&mut self, agent: AgentNo) -> Option<Span> {
        self.sites.take_unexplained_absence(agent)
    }

    /// See [`Sites::has_open_absence`].
    pub fn has_open_absence(&self, agent: AgentNo) -> bool {
        self.sites.has_open_absence(agent)
    }

    pub fn update_mutes(&mut self, muted: &Muted<'_>) {
        for agent in &mut self.agents {
            agent.muted = muted.cause_of_site(&agent.name, &agent.groups);
        }
    }

    /// Restarts the grace period that each agent has to deliver its results.
    pub fn wake(&mut self, now: Wall) {
        self.sites.wake(now);
        for agent in &mut self.agents {
            agent.resumed_at = now;
        }
    }

    pub fn mark_all_dirty(&mut self) {
        for agent in self.all() {
            self.sites.mark_dirty(agent);
        }
    }

    /// Returns the agents whose uplink is down, with the time it went down.
    pub fn uplink_outages(&self) -> impl Iterator<Item = (Name, Wall)> {
        self.iter().filter_map(|agent| Some((agent.name.clone(), agent.uplink_down?)))
    }

    /// Restores the uplink outages that had been announced before the manager restarted.
    pub fn restore_uplink_outages(&mut self, outages: &[(Name, Wall)]) {
        for (name, since) in outages {
            let Some(agent) = self.find(name) else { continue };
            self.agents[agent].uplink_down = Some(*since);
            self.agents[agent].announced = Announced(Some(Condition::UplinkDown.since(*since)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::Family;
    use crate::manager::board::tests::{E, agents_of, at, fleet, name, rows_of};
    use crate::model::record::Body;
    use crate::model::{Doubt, PathEvidence, PathState};

    fn link(connected: bool, second: u64) -> LinkState {
        let last_error = if connected { "" } else { "closed" }.to_string();
        LinkState { connected, since: at(second), last_error, ..LinkState::default() }
    }

    #[test]
    fn a_reconnection_is_announced_only_once_results_arrive() {
        let fleet = fleet(&["a"], &["web"], "1");
        let mut rows = rows_of(&fleet, &[("a", "web", "+")]);
        let mut agents = agents_of(&fleet);
        let a = AgentNo(0);
        let mut announce = |rows: &Rows, connected: bool, second: u64| {
            let notice = agents.set_link(rows, a, link(connected, second));
            let change = agents.announce(rows, a, at(second));
            (change.map(|change| change.is.condition), notice)
        };
        assert_eq!(announce(&rows, true, 0), (Some(Condition::Fine), None));
        assert_eq!(announce(&rows, false, 5), (Some(Condition::Away), None));
        assert_eq!(announce(&rows, true, 100), (None, None));
        assert_eq!(
            announce(&rows, false, 105),
            (None, Some("no contact with agent a again: closed".into()))
        );
        rows.mark_reported(RowNo(0), Some(at(110)));
        assert_eq!(announce(&rows, true, 110), (Some(Condition::Fine), None));
    }

    #[test]
    fn an_agent_keeps_its_state_when_the_fleet_is_reordered() {
        let mut agents = agents_of(&fleet(&["a", "b"], &["web"], "1"));
        agents.restore_uplink_outages(&[(name("b"), at(5)), (name("gone"), at(6))]);
        let reordered = fleet(&["b", "c"], &["web"], "1");
        agents.set_fleet(&reordered, &reordered.catalogue());
        assert_eq!(agents.find(&name("b")), Some(AgentNo(0)));
        assert_eq!(agents.find(&name("a")), None);
        assert_eq!(agents.uplink_outages().collect::<Vec<_>>(), [(name("b"), at(5))]);
    }

    #[test]
    fn a_link_update_invalidates_the_site_only_if_the_agent_connects_or_disconnects() {
        let fleet = fleet(&["a"], &["web"], "1");
        let rows = rows_of(&fleet, &[]);
        let mut agents = agents_of(&fleet);
        let a = AgentNo(0);
        for (second, connected, expected) in [
            (0, true, true),
            (1, true, false),
            (2, false, true),
            (3, false, false),
            (4, true, true),
        ] {
            agents.update_site(&rows, a, at(second));
            agents.set_link(&rows, a, link(connected, second));
            assert_eq!(agents.sites.is_dirty(a), expected, "{second}");
        }
    }

    #[test]
    fn an_agent_at_rest_is_inactive_until_it_has_new_input() {
        let fleet = fleet(&["a", "b"], &["web"], "1");
        let mut rows = rows_of(&fleet, &[("a", "web", "+")]);
        let mut agents = agents_of(&fleet);
        let [fine, away] = [AgentNo(0), AgentNo(1)];
        for agent in [fine, away] {
            agents.set_link(&rows, agent, link(agent == fine, 0));
            agents.evaluate(&rows, agent, at(0));
            agents.announce(&rows, agent, at(0));
        }
        agents.evaluate_sites(&rows, &mut || 1, at(0));
        agents.update_faults(&mut rows, at(0));
        agents.deactivate_resting(&rows);
        assert_eq!(agents.active().collect::<Vec<_>>(), [away]);
        agents.set_link(&rows, fine, link(false, 1));
        assert_eq!(agents.active().collect::<Vec<_>>(), [fine, away]);
    }

    #[test]
    fn a_lost_agent_is_held_back_while_the_managers_own_line_is_unconfirmed() {
        for (address, results, second, expected) in [
            ("192.0.2.1:80", "++", 40, Some(at(70))),
            ("192.0.2.1:80", "++", 69, Some(at(70))),
            ("192.0.2.1:80", "++", 70, None),
            ("192.0.2.1:80", "++++", 40, None),
            // Without a public target, waiting would reveal nothing about the line.
            ("10.0.0.7:80", "++", 40, None),
        ] {
            let mut fleet = fleet(&["home", "shop"], &["web"], "1");
            fleet.targets[0].address = address.parse().unwrap();
            let rows = rows_of(&fleet, &[("home", "web", results)]);
            let mut agents = agents_of(&fleet);
            let [home, shop] = [AgentNo(0), AgentNo(1)];
            agents.set_link(&rows, shop, LinkState { last_seen: Some(at(10)), ..link(false, 40) });
            agents.announce(&rows, shop, at(40));
            let own = holds::own_site(&agents.agents, &rows, home, at(second));
            let problem = holds::problem(
                &agents[shop],
                agents.site_timeline(shop),
                &own,
                None,
                at(0),
                at(second),
            )
            .unwrap();
            let hold = gate::site::hold_for_manager(&problem, at(second));
            assert_eq!(hold.and_then(gate::Hold::until), expected, "{address} {results} {second}");
        }
    }

    #[test]
    fn a_doubt_suggests_a_cut_if_the_manager_was_lost_or_it_is_wide_and_without_contact() {
        let fleet = fleet(&["a"], &["web"], "1");
        let rows = rows_of(&fleet, &[]);
        for (manager, networks, evidence, was_in_contact, expected) in [
            (true, 1, None, true, true),
            (false, 1, None, false, false),
            (false, 2, None, false, true),
            (false, 2, None, true, false),
            (false, 1, Some(PathEvidence::Networks), false, true),
        ] {
            let doubt = Doubt { since: at(10), family: Family::Any, networks, manager, evidence };
            let path = PathState { doubt: Some(doubt), ..PathState::default() };
            let body = Body::Path { boot: "one".into(), up_ms: 0, path };
            let mut agents = agents_of(&fleet);
            agents.sites.apply_record(AgentNo(0), E, &Record { seq: 1, at: at(10), body }, at(10));
            let view = agents.sites.view(&agents.agents, &rows);
            let was_cut_off = [5, 20].map(|until| {
                view.was_cut_off(AgentNo(0), Span { from: at(0), until: at(until) }, was_in_contact)
            });
            assert_eq!(was_cut_off, [false, expected], "{doubt:?} {was_in_contact}");
        }
    }
}
