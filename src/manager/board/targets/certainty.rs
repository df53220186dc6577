//! Finds out whether the evidence for an outage is complete.
//!
//! Probes are not synchronized, so a target's failure may be detected before that of the agent's
//! uplink. Just after startup, an agent that can reach the target may not have
//! reported yet. And an agent's backlog may show that a target was up after all.

use crate::manager::board::agents::{Agents, LiveAgent};
use crate::manager::board::rows::Rows;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{RowNo, TargetNo};
use crate::manager::evaluate::lost_target::failed_since;
use crate::manager::evaluate::site::SIGNIFICANT;
use crate::manager::gate::delays;
use crate::manager::gate::target::NewState;
use crate::manager::silences::Muted;
use crate::model::Wall;
use crate::model::alert::Condition;
use crate::model::maintenance::Span;

/// What the agents have delivered so far.
#[derive(Clone, Copy)]
pub struct TargetEvidence<'a> {
    pub rows: &'a Rows,
    pub agents: &'a Agents,
}

/// The inputs of an evaluation round.
#[derive(Clone, Copy)]
pub struct Round<'a> {
    pub evidence: TargetEvidence<'a>,
    pub muted: &'a Muted<'a>,
    pub now: Wall,
}

impl<'a> TargetEvidence<'a> {
    pub fn agent_of(&self, row: RowNo) -> &'a LiveAgent {
        &self.agents[self.rows.agent_of(row)]
    }

    /// Collects the facts about the target's ongoing outage for the gate, apart from its excuses.
    pub(super) fn new_outage(&self, target: TargetNo, noticed_at: Wall, now: Wall) -> NewState {
        NewState {
            awaits_results: self.waits_for_report(target, now),
            uncertain_since: (self.certain_state(target) != State::Down).then_some(noticed_at),
            interval: self.rows.rules(target).interval,
            ..NewState::default()
        }
    }

    /// Returns the end of the outage of the manager's site that explains the target's, because other sites
    /// lost the target with it. Their tunnels take time to return, as they do after their own outages.
    pub(super) fn own_cut_end(&self, target: TargetNo) -> Option<Wall> {
        let own = self.agents.built_in()?;
        let incidents = own.history.timeline.incidents();
        let tolerance = SIGNIFICANT + self.rows.rules(target).interval;
        let mut end = None;
        let mut explained = Vec::new();
        for row in self.rows.of_target(target) {
            let timeline = self.rows.timeline(row);
            let cut = match timeline.latest() {
                Some((State::Down, since))
                    if self.rows.agent_of(row) != own.no
                        && (self.rows[row].is_public() || self.needs_line(row, since)) =>
                {
                    incidents
                        .iter()
                        .rfind(|cut| since.since(cut.from).max(cut.from.since(since)) <= tolerance)
                }
                _ => None,
            };
            end = end.max(cut.map(|cut| cut.until));
            explained.extend(cut.map(|_| row));
        }
        end.filter(|_| self.state_without(target, &|row| explained.contains(&row)) != State::Down)
    }

    /// Returns the state that the target would have now without the failures of the rows that are `doubtful`.
    fn state_without(&self, target: TargetNo, doubtful: &dyn Fn(RowNo) -> bool) -> State {
        self.rows.count_votes(target, Wall::LAST, &|row| match self.rows.timeline(row).state() {
            State::Down if doubtful(row) => Some(State::Unknown),
            state => Some(state),
        })
    }

    fn needs_line(&self, row: RowNo, at: Wall) -> bool {
        self.rows.timelines().needs_line(self.rows.layout(), row, at)
    }

    /// Returns the end of the power cut or router's reboot that explains an outage during `span`, because it
    /// hit every site that probes the target. The site's alert then covers the devices that are slower
    /// to start, but no heartbeat, which is only down if its job has failed or missed its turn.
    pub(super) fn power_cut_end(&self, target: TargetNo, span: Span) -> Option<Wall> {
        if self.rows.target_config(target).kind.is_heartbeat() {
            return None;
        }
        // A device's failure begins while it waits for its switch, although it only counts afterwards.
        let from = failed_since(&self.rows.target_timeline(target).changes, span.from);
        let span = Span { from, ..span };
        let unprobed = span.from.before(self.rows.rules(target).interval)..=span.from;
        let mut end = Wall::LAST;
        for row in self.rows.of_target(target) {
            let site = &self.agent_of(row).history.timeline;
            // With a long interval, the first probe after a restart comes late, and none may fall into it.
            let restart = site.restarts().rfind(|it| unprobed.contains(&it.until));
            let from = restart.map_or(span.from, |it| it.until);
            let before = self.rows.timeline(row).at(span.from.offset_by(-1));
            let was_cut_off = before == Some(State::Unknown)
                || restart.is_some_and(|it| unprobed.contains(&it.from));
            end = end.min(site.restart_explaining(Span { from, ..span }, was_cut_off)?);
        }
        Some(end)
    }

    /// Returns whether a manager that started at `started_at` is still waiting for some agent's
    /// first report on a target.
    pub fn awaits_first_reports(&self, started_at: Wall, now: Wall) -> bool {
        now.since(started_at) < delays::FIRST_REPORT
            && self.rows.all().any(|row| self.awaits_first_report(row, now))
    }

    /// Returns whether older results for the target or its dependencies may still arrive. This is
    /// the case while one of their agents is delivering a backlog. It is also the case shortly after
    /// one connects, if another has delivered nothing yet and may be about to.
    pub(super) fn has_backlog(&self, target: TargetNo, now: Wall) -> bool {
        let mut is_any_missing = false;
        let mut has_new_connection = false;
        for row in self.rows_with_dependencies(target) {
            let agent = self.agent_of(row);
            is_any_missing |= !agent.has_delivered;
            if let Some(link) = agent.connected_link() {
                if agent.awaited_record.is_some() {
                    return true;
                }
                has_new_connection |= now.since(link.since) < delays::OTHER_BACKLOGS;
            }
        }
        is_any_missing && has_new_connection
    }

    /// Returns whether an edit of `down_when` has ended `outage`, but an agent that still sees the
    /// target as up may yet confirm it. Such an agent has had no success since the outage began, or
    /// was failing when it ended.
    pub(super) fn may_continue(&self, target: TargetNo, outage: Span) -> bool {
        self.rows.of_target(target).any(|no| {
            let row = &self.rows[no];
            let down_when = |at| row.timeline.rules.at(at).down_when;
            let since = if row.last_probe_failed() { outage.until } else { outage.from };
            down_when(outage.until) != down_when(outage.until.offset_by(-1))
                && self.rows.timeline(no).responds()
                && row.last_success_at < Some(since)
        })
    }

    /// Returns whether an agent that sees the target as up may be about to confirm an outage, because
    /// its latest probe failed, or its backlog is still arriving.
    pub(super) fn may_be_confirming(&self, target: TargetNo) -> bool {
        self.rows.of_target(target).any(|row| {
            let agent = self.agent_of(row);
            self.rows.timeline(row).responds()
                && agent.is_connected()
                && (agent.awaited_record.is_some() || self.rows[row].last_probe_failed())
        })
    }

    /// Returns the target's outages, and the period for which results are still to come.
    pub(super) fn possible_outages(&self, target: TargetNo) -> Vec<Span> {
        let mut complete_until = Wall::LAST;
        for row in self.rows.of_target(target) {
            // The timeline doesn't show any part of a backlog until all of it has arrived.
            if self.agent_of(row).awaited_record.is_some() {
                return vec![Span::ALL];
            }
            complete_until = complete_until.min(self.rows[row].usable_at.unwrap_or(Wall::LAST));
        }
        let mut periods = self.rows.target_timeline(target).outages();
        periods.push(Span { from: complete_until, until: Wall::LAST });
        periods
    }

    /// Returns whether an agent has yet to send its first report on the target, on one of its
    /// dependencies, or on a target that tests the agent's uplink.
    fn waits_for_report(&self, target: TargetNo, now: Wall) -> bool {
        let anchors = self.rows.of_target(target).flat_map(|row| self.anchors_for(row));
        let mut rows = self.rows_with_dependencies(target).chain(anchors.copied());
        rows.any(|row| self.awaits_first_report(row, now))
    }

    fn rows_with_dependencies(&self, target: TargetNo) -> impl Iterator<Item = RowNo> {
        self.rows.layout().parents(target).chain([target]).flat_map(|of| self.rows.of_target(of))
    }

    /// Returns the target's state, based only on reliable evidence. An agent that reports the
    /// target as down is ignored if its latest probe succeeded. It is also ignored if the failures
    /// could be due to an outage of its uplink.
    fn certain_state(&self, target: TargetNo) -> State {
        self.state_without(target, &|row| {
            self.rows[row].last_probe_succeeded() || self.may_be_the_uplink(row)
        })
    }

    /// Returns whether the manager is still waiting for an agent's first report on a recently
    /// assigned target. `row` identifies the agent and the target.
    fn awaits_first_report(&self, row: RowNo, now: Wall) -> bool {
        let is_disconnected = self.agent_of(row).announced.is(Condition::Away);
        let row = &self.rows[row];
        let is_expected = !is_disconnected && !row.is_paused();
        !row.reported && is_expected && now.since(row.created_at) < delays::FIRST_REPORT
    }

    /// Returns whether an outage of the agent's uplink could explain the failures of `row`.
    fn may_be_the_uplink(&self, row: RowNo) -> bool {
        let since = self.rows.timeline(row).latest().map(|(_, since)| since);
        self.may_be_down(self.anchors_for(row).iter().copied(), since)
            || since.is_some_and(|since| self.may_be_the_site(row, since))
    }

    /// Returns whether an outage of the agent's site that is not known yet may explain the failures
    /// of `row` since the time `since`.
    fn may_be_the_site(&self, row: RowNo, since: Wall) -> bool {
        let agent = self.agent_of(row);
        let is_behind = agent.awaited_record.is_some();
        if is_behind && agent.announced.is(Condition::Away) && agent.is_connected() {
            return true;
        }
        if !self.rows.anchors(agent.no).is_empty() || !self.needs_line(row, since) {
            return false;
        }
        // Current results from beyond the manager's network show that the line works.
        if is_behind || agent.is_outside() {
            return is_behind;
        }
        let rows = self.rows.of_agent(agent.no);
        let public = rows.filter(|other| *other != row && self.rows[*other].is_public());
        self.may_be_down(public, Some(since))
    }

    /// Returns the targets that test an agent's uplink, as agent-target pairs. The agent is the one
    /// in the pair `row`.
    ///
    /// The list is empty if the target in `row` doesn't depend on the network.
    fn anchors_for(&self, row: RowNo) -> &[RowNo] {
        if self.rows[row].target.kind.is_heartbeat() {
            return &[];
        }
        self.rows.anchors(self.rows.agent_of(row))
    }

    /// Returns whether the agent-target pairs in `rows` may all be down: at least one is being
    /// probed, and none has had a successful probe since the time `since`.
    fn may_be_down(&self, rows: impl Iterator<Item = RowNo> + Clone, since: Option<Wall>) -> bool {
        rows.clone().any(|row| self.is_probed(row))
            && !rows.clone().any(|row| self.rows[row].last_success_at >= since)
    }

    /// Returns whether the next results of `row` are likely to show whether its target is down.
    pub(super) fn is_probed(&self, row: RowNo) -> bool {
        match self.rows.timeline(row).state() {
            State::Stale => false,
            // The target may be down, but has not yet failed often enough to confirm it.
            State::Unknown => self.rows[row].last_probe_failed(),
            _ => true,
        }
    }
}

/// Returns whether `outage` lies outside the periods in which its target had, or could still turn out to
/// have, an outage `before_edit`. An edit or a restart has then only revealed it.
pub(super) fn is_revealed(before_edit: Option<&[Span]>, outage: Span) -> bool {
    before_edit.is_some_and(|periods| periods.iter().all(|period| period.overlap(outage).is_none()))
}
