//! The agents: their connections, the records that they deliver, and their sites.

mod absences;
mod doubts;
mod holds;
mod link_state;
mod live_agent;
mod origin;
mod site_alerts;
mod site_history;
mod sites;
mod witnesses;

use std::collections::{BTreeSet, HashMap};
use std::ops::{Index, IndexMut};
use std::sync::Arc;

use super::announced::Announced;
use super::rows::Rows;
use super::saved::SavedAnnouncements;
use super::stops::Stops;
use crate::fleet::{BUILT_IN, Catalogue, Fleet};
use crate::manager::evaluate::layout::{AgentNo, IndexRange, RowNo};
use crate::manager::evaluate::site::{Connectivity, OwnSite, SIGNIFICANT};
use crate::manager::gate;
use crate::manager::silences::Muted;
use crate::model::alert::{Change, Condition, TimedCondition};
use crate::model::maintenance::Span;
use crate::model::record::Record;
use crate::model::{ByName, Epoch, Name, Wall};

use holds::Vanished;
pub use link_state::AWAY_AFTER;
pub use link_state::{LinkState, MAX_CLOCK_SKEW_MS, MAX_LISTED_NAMES};
pub use live_agent::LiveAgent;
pub use origin::Origin;

/// The agents of the fleet.
#[derive(Debug, Default)]
pub struct Agents {
    /// In fleet file order.
    agents: Vec<LiveAgent>,
    indexes: ByName<AgentNo>,
    /// The agents that each round evaluates: all of them, except those at rest in a rehearsal.
    active: BTreeSet<AgentNo>,
    /// An upper bound on the numbers of each site's finished periods.
    last_outage_nos: Vec<u64>,
    /// When the manager's host last woke from sleep.
    woke_at: Option<Wall>,
    pub stops: Stops,
    /// The manager's own site, as of the last evaluation.
    own: OwnSite,
    /// Whether the records come from a replay of stored history instead of from live agents.
    pub is_rehearsal: bool,
    /// Whether a site's state has changed and must be saved, even without an event.
    pub is_unsaved: bool,
}

times!(Agents: agents, woke_at, stops; indexes, active, last_outage_nos, own, is_rehearsal,
    is_unsaved);

impl Index<AgentNo> for Agents {
    type Output = LiveAgent;

    fn index(&self, agent: AgentNo) -> &LiveAgent {
        &self.agents[agent]
    }
}

impl IndexMut<AgentNo> for Agents {
    fn index_mut(&mut self, agent: AgentNo) -> &mut LiveAgent {
        &mut self.agents[agent]
    }
}

impl Agents {
    /// Applies a new fleet. An agent keeps its state as long as it keeps its name.
    pub fn set_fleet(&mut self, fleet: &Fleet, catalogue: &Arc<Catalogue>) {
        let mut old: HashMap<Name, LiveAgent> =
            self.agents.drain(..).map(|agent| (agent.name.clone(), agent)).collect();
        self.indexes.clear();
        for (no, entry) in (0..).map(AgentNo).zip(&fleet.agents) {
            let mut agent = old.remove(&entry.name).unwrap_or_default();
            agent.reconfigure(no, entry, fleet, catalogue);
            self.agents.push(agent);
            self.indexes.insert(entry.name.clone(), no);
        }
        self.last_outage_nos = vec![u64::MAX; self.agents.len()];
        self.activate_all();
    }

    /// Records that the manager is running, and returns whether its [`Stops`] should be saved.
    pub fn record_running(&mut self, now: Wall) -> bool {
        let contacts = self.active.iter().filter_map(|agent| self.agents[*agent].last_seen());
        self.stops.advance(contacts, now)
    }

    /// Restores the last contact with an agent before the manager started, once its history has been
    /// replayed. `was_away` is whether the manager had noticed that the agent was disconnected.
    pub fn restore_contact(&mut self, index: AgentNo, saved: Option<Wall>, was_away: bool) {
        let agent = &mut self.agents[index];
        let at = saved.unwrap_or_default().max(agent.history.records.recorded_until());
        let is_running = self.stops.running_at > self.stops.started_at;
        if at == Wall(0) || is_running {
            return;
        }
        agent.earlier_contact = Some(at.min(self.stops.started_at));
        self.stops.shorten_last(at);
        // The manager may have been about to notice. An older time is no sign of that, because the
        // last contact with a connected agent is saved only now and then.
        let is_recent = self.stops.started_at.since(at) <= SIGNIFICANT * 3 / 2;
        if (was_away || is_recent) && !agent.is_built_in() {
            // The records of an agent that was away may be a backlog, which is no sign of contact.
            agent.history.lost_at.get_or_insert(saved.filter(|_| was_away).unwrap_or(at));
        }
    }

    pub fn find(&self, name: &Name) -> Option<AgentNo> {
        self.indexes.get(name).copied()
    }

    pub fn get(&self, name: &Name) -> Option<&LiveAgent> {
        Some(&self.agents[self.find(name)?])
    }

    pub fn get_mut(&mut self, name: &Name) -> Option<&mut LiveAgent> {
        Some(&mut self.agents[*self.indexes.get(name)?])
    }

    pub fn built_in(&self) -> Option<&LiveAgent> {
        Some(&self.agents[*self.indexes.get(BUILT_IN)?])
    }

    pub fn all(&self) -> IndexRange<AgentNo> {
        AgentNo::all(&self.agents)
    }

    pub fn iter(&self) -> std::slice::Iter<'_, LiveAgent> {
        self.agents.iter()
    }

    /// Returns the agents that need evaluation, which include all that have a problem.
    pub fn active(&self) -> impl Iterator<Item = &LiveAgent> {
        self.active.iter().map(|agent| &self.agents[*agent])
    }

    /// Returns the agents whose sites may have a finished period with a sequence number greater than `no`.
    pub fn recovered_after(&self, no: u64) -> impl Iterator<Item = &LiveAgent> {
        let bounds = self.agents.iter().zip(&self.last_outage_nos);
        bounds.filter(move |(_, last_no)| **last_no > no).map(|(agent, _)| agent)
    }

    pub fn activate_all(&mut self) {
        self.active = self.all().collect();
    }

    /// Leaves the agents that are at rest out of further rounds, until they have new input.
    pub fn deactivate_resting(&mut self, rows: &Rows) {
        self.active.retain(|agent| !self.agents[*agent].is_at_rest(rows));
    }

    /// Applies a record to its agent's site and rows. Returns the row of a current result.
    pub fn apply_record(
        &mut self,
        rows: &mut Rows,
        agent: AgentNo,
        epoch: Epoch,
        record: &Record,
        manager_time: &mut dyn FnMut(Wall) -> Wall,
        now: Wall,
    ) -> Option<RowNo> {
        let row = self[agent].apply_record(rows, epoch, record, manager_time, now);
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

    /// Updates the state of an agent's connection.
    ///
    /// Returns a line for the event log if the agent has disconnected again before its reconnection
    /// was announced. Its condition doesn't change then, but the reason is often the only clue to
    /// what is wrong with the link.
    pub fn set_link(&mut self, rows: &Rows, index: AgentNo, mut link: LinkState) -> Option<String> {
        let agent = &mut self.agents[index];
        // A site is in contact for as long as its agent is refused, but delivers no results.
        if agent.link.as_ref().is_some_and(|old| old.is_outdated) {
            agent.earlier_contact = None;
            agent.history.lost_at = link.is_away().then(|| link.last_contact());
            agent.resumed_at = link.since;
        }
        // The last known contact before the manager's start may not have been the real last one. If the
        // manager's stop can't explain such a late return, the absence therefore counts from its start.
        if let Some(contact) = agent.earlier_contact.take_if(|_| link.connected) {
            let started_at = self.stops.started_at;
            let unheard = Span { from: contact, until: link.since };
            if link.since.since(started_at) >= AWAY_AFTER && !self.stops.explain(unheard) {
                agent.history.lost_at.get_or_insert(started_at);
            }
        }
        link.last_seen = link.last_seen.or(agent.earlier_contact);
        self.active.insert(index);
        let mut notice = None;
        if agent.is_connected() && !link.connected {
            agent.history.lost_at.get_or_insert(link.last_contact());
            if agent.announced.is(Condition::Away) {
                notice = Some(format!(
                    "no contact with agent {} again: {}",
                    agent.name, link.last_error
                ));
            }
        }
        let old_id = agent.link.as_ref().and_then(|old| old.id);
        if old_id.zip(link.id).is_some_and(|(old, new)| old != new) {
            agent.history.records.replace_machine();
        }
        agent.has_delivered &= link.connected;
        if agent.link.as_ref().is_none_or(|old| old.connected != link.connected) {
            agent.history.mark_dirty();
        }
        agent.link = Some(link);
        agent.refresh_uplink(rows, agent.connectivity());
        notice
    }

    /// Updates an agent's uplink and site from the current timelines. Returns a line for the event
    /// log if that reveals the cause of a past disconnection.
    pub fn evaluate(&mut self, rows: &Rows, agent: AgentNo, now: Wall) -> Option<String> {
        let reported = if self.is_rehearsal {
            // Keepalives aren't stored, but the records show the same faults.
            self.update_site(rows, agent, now);
            let offline_since = self[agent].history.timeline.offline_since();
            Some(offline_since.map_or(Connectivity::Online, Connectivity::OfflineSince))
        } else {
            self[agent].connectivity()
        };
        self[agent].refresh_uplink(rows, reported);
        let notice = self.review_absence(rows, agent, now);
        self.update_site(rows, agent, now);
        notice
    }

    /// Returns the time until which no site needs to be evaluated without new input, or `None` if
    /// one does now.
    pub fn idle_until(&self, rows: &Rows) -> Option<Wall> {
        let now = self.stops.running_at;
        let mut until = Wall::LAST;
        for agent in self.active() {
            if agent.history.is_dirty()
                || agent.site.is_unsettled()
                || agent.has_uplink_change(rows)
            {
                return None;
            }
            let hold = gate::hold(&agent.facts(now), now);
            until = until.min(hold.and_then(gate::Hold::until).unwrap_or(until));
            let reminds_at = agent.site.steadiness.reminds_at(agent.site.down_since());
            until = until.min(reminds_at.filter(|at| now < *at).unwrap_or(until));
        }
        Some(until)
    }

    /// Adds what has been announced about the sites to `saved`.
    pub fn save(&self, saved: &mut SavedAnnouncements) {
        for agent in self.iter() {
            // A later loss of contact has replaced that news, and a restart must not bring it back.
            let uplink_down = agent.uplink_down.filter(|_| !agent.announced.is(Condition::Away));
            saved.uplink_down.extend(uplink_down.map(|since| (agent.name.clone(), since)));
            saved.sites.get_or_insert_default().push(agent.site.save(&agent.name, agent.evaluated));
            saved.stops.get_or_insert_with(|| self.stops.clone());
        }
    }

    /// Restores what had been announced before the manager restarted.
    pub fn restore(&mut self, saved: &SavedAnnouncements) {
        for (name, since) in &saved.uplink_down {
            let Some(agent) = self.get_mut(name) else { continue };
            agent.uplink_down = Some(*since);
            agent.announced = Announced(Some(Condition::UplinkDown.since(*since)));
        }
        for site in saved.sites.iter().flatten() {
            let Some(agent) = self.get_mut(&site.agent) else { continue };
            agent.site.restore(site);
            agent.evaluated = site.evaluated;
        }
    }

    /// Returns the change to announce for an agent, if any.
    ///
    /// An agent that has reconnected is still reported as disconnected until its results arrive,
    /// because a link can be good enough to connect but too poor to deliver data. The announcement
    /// is also delayed briefly while the cause of a disconnection is being determined.
    pub fn announce(&mut self, rows: &Rows, index: AgentNo, now: Wall) -> Option<Change> {
        let agent = &self[index];
        if agent.awaits_results(rows, now) || agent.awaits_cause(rows, now) {
            return None;
        }
        let change = self.agents[index].announce(&self.stops, now)?;
        let TimedCondition { condition, since } = change.is;
        if condition == Condition::Away {
            match self.vanished(&self[index], since) {
                Some(Vanished::Together) => self[index].site.vanished_at = Some(since),
                // A site that has reported its own outage isn't waiting for DNS.
                Some(Vanished::Alone) if change.was.condition != Condition::UplinkDown => {
                    self[index].site.vanished_alone_at = Some(since)
                }
                _ => {}
            }
        }
        Some(change)
    }

    /// Returns whether the place of `agent` is unknown, because it has not connected since the manager's start.
    fn is_unplaced(&self, agent: &LiveAgent) -> bool {
        agent.link.as_ref().is_some_and(|it| !it.connected && it.since <= self.stops.started_at)
    }

    pub fn update_mutes(&mut self, muted: &Muted<'_>) {
        for agent in &mut self.agents {
            agent.muted = muted.cause_of_site(&agent.name, &agent.groups);
        }
    }

    /// Records that the manager's host has resumed after being suspended or paused, which restarts the
    /// grace period that each agent has to deliver its results.
    pub fn wake(&mut self, now: Wall) {
        self.woke_at = Some(now);
        self.stops.resume(now);
        for agent in &mut self.agents {
            agent.resumed_at = now;
        }
    }

    pub fn mark_all_dirty(&mut self) {
        for agent in &mut self.agents {
            agent.history.mark_dirty();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::Family;
    use crate::manager::board::tests::{E, agents_of, at, fleet, name, rows_of};
    use crate::model::record::{Body, ClockDetail};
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
        let uplink_down = vec![(name("b"), at(5)), (name("gone"), at(6))];
        agents.restore(&SavedAnnouncements { uplink_down, ..SavedAnnouncements::default() });
        let reordered = fleet(&["b", "c"], &["web"], "1");
        agents.set_fleet(&reordered, &reordered.catalogue());
        assert_eq!(agents.find(&name("b")), Some(AgentNo(0)));
        assert_eq!(agents.find(&name("a")), None);
        let mut saved = SavedAnnouncements::default();
        agents.save(&mut saved);
        assert_eq!(saved.uplink_down, [(name("b"), at(5))]);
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
            assert_eq!(agents[a].history.is_dirty(), expected, "{second}");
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
        agents.evaluate_sites(&rows, &mut 0, at(0));
        agents.update_faults(&mut rows, at(0));
        agents.deactivate_resting(&rows);
        assert_eq!(Vec::from_iter(agents.active.clone()), [away]);
        agents.set_link(&rows, fine, link(false, 1));
        assert_eq!(Vec::from_iter(agents.active.clone()), [fine, away]);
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
            agents.own = agents.own_site(&rows, &agents[home], at(second));
            let problem = agents.problem(&agents[shop], at(second)).unwrap();
            let hold = gate::site::hold_for_manager(&problem, at(second));
            assert_eq!(hold.and_then(gate::Hold::until), expected, "{address} {results} {second}");
        }
    }

    #[test]
    fn a_doubt_suggests_a_cut_if_the_manager_was_lost_or_it_is_wide_and_without_contact() {
        for (manager, networks, evidence, was_in_contact, expected) in [
            (true, 1, None, true, true),
            (false, 1, None, false, false),
            (false, 2, None, false, true),
            (false, 2, None, true, false),
            (false, 1, Some(PathEvidence::Networks), false, true),
        ] {
            let doubt = Doubt { since: at(10), family: Family::Any, networks, manager, evidence };
            let path = PathState { doubt: Some(doubt), ..PathState::default() };
            let body =
                Body::Clock { boot: "one".into(), up_ms: 0, detail: ClockDetail::Path(path) };
            let mut history = site_history::SiteHistory::default();
            history.apply_record(E, &Record { seq: 1, at: at(10), body }, at(10));
            let was_cut_off = [5, 20].map(|until| {
                history.was_cut_off(Span { from: at(0), until: at(until) }, was_in_contact)
            });
            assert_eq!(was_cut_off, [false, expected], "{doubt:?} {was_in_contact}");
        }
    }
}
