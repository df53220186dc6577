//! The board: the manager's in-memory view of the current state of all targets and agents.
//!
//! The board has one *row* for each pair of a target and an agent that probes it. Its inputs are
//! the agents' records ([`Board::record`]), the latest results that an agent sends ahead of its
//! backlog ([`Board::apply_latest_results`]) and changes in the agents' connections ([`Board::set_link`]).
//! Records and results only update their rows and mark them dirty.
//!
//! Decisions about targets are made in evaluation rounds. [`Board::settle`] recomputes the
//! timelines of the dirty rows, combines them into a state per target according to its quorum rule,
//! and emits an [`Event`] for each condition that differs from the one last announced. Displays
//! read the outcome as a [`Snapshot`], and alert receivers read it through [`AlertSource`].
//!
//! The board performs no I/O and takes the time as an argument. Unless noted otherwise, times are
//! on the manager's clock: an agent's timestamps are corrected for clock skew on the way in.

mod announce;
mod change_text;
mod conditions;
mod dirty_set;
mod downtime;
mod event;
mod guesses;
mod link_state;
mod live_row;
mod networks;
mod origin;
mod partial_outage;
mod reload;
pub mod rounds;
mod shared_agent;
mod sight;
mod site;
mod snapshot;
mod unassigned;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use crate::base::time_zone::Zone;
use crate::manager::evaluate::fleet_timelines::FleetTimelines;
use crate::manager::evaluate::layout::{AgentNo, FleetLayout, RowNo};
use crate::manager::evaluate::record_router::RecordRouter;
use crate::manager::silences::Cause;
use crate::model::config::{Catalogue, Matcher};
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Id, Name, Sample, Wall};
use crate::net::link::protocol::TargetNow;

pub use crate::manager::evaluate::health::State;
use crate::model::alert::Subject;
pub use crate::model::alert::{Condition, TimedCondition};
use announce::AnnouncedTarget;
pub use announce::FinishedOutage;
pub use change_text::{MAX_LISTED_NAMES, describe_observers, describe_slow_criteria};
pub use conditions::{AlertSource, BoardView};
use dirty_set::DirtySet;
pub use event::{Event, SavedAnnouncements};
pub(crate) use link_state::AWAY_AFTER;
pub use link_state::{LinkState, MAX_CLOCK_SKEW_MS};
pub use live_row::RowState;
use live_row::{LiveRow, RowResult};
pub(crate) use networks::ProbedFrom;
pub(crate) use origin::Origin;
pub use partial_outage::PARTIAL_OUTAGE_DELAY;
pub(crate) use shared_agent::VisibleTrouble;
pub(crate) use sight::{BlindSpot, Visibility};
use site::LiveSite;
pub use snapshot::{
    AgentStatus, MIN_DISCONNECTED_TIME, OverallStatus, RowStatus, Snapshot, TargetStatus,
};
use unassigned::UnassignedTarget;

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_manager_board::*;

/// Maximum number of recent results kept per agent and target, for statistics and the sparkline.
const RECENT_MAX: usize = 128;

/// The state of an agent, excluding its results for individual targets.
#[derive(Debug, Default)]
struct LiveAgent {
    name: Name,
    /// The groups that the agent belongs to.
    groups: Vec<Name>,
    /// The reason why one of the agent's groups is muted, or `None` if none of them is.
    muted: Option<Cause>,
    link: Option<LinkState>,
    /// The condition that was last announced for the agent.
    announced: Option<TimedCondition>,
    /// Determines which target each of the agent's records belongs to.
    matcher: Matcher,
    /// Routes each of the agent's records to the targets that it concerns.
    records: RecordRouter,
    /// The epoch and sequence number of the most recently received record.
    newest: Option<(Epoch, u64)>,
    /// The epoch and sequence number of the last record in the agent's backlog, or `None` once that
    /// record has arrived.
    awaited_record: Option<(Epoch, u64)>,
    /// When the agent's uplink went down. Cleared as soon as one of the targets that test the
    /// uplink is up again.
    uplink_down: Option<Wall>,
    /// Whether the agent has reported a probe result or a skipped probe since it was last
    /// disconnected.
    has_delivered: bool,
    /// When the agent's most recent result arrived.
    result_at: Option<Wall>,
    /// The most recent time at which the agent reconnected, its uplink recovered, or the manager
    /// woke from sleep.
    resumed_at: Wall,
    site: LiveSite,
    guess: Option<guesses::Guess>,
}

/// The current state of all targets and agents, and the most recent events.
#[derive(Debug, Default)]
pub struct Board {
    /// The agents, in fleet file order.
    agents: Vec<LiveAgent>,
    agent_nos: HashMap<Name, AgentNo>,
    /// One entry per agent-target pair, sorted by target name and then by agent name.
    rows: Vec<LiveRow>,
    /// The last announced state of each target, sorted by target name like the targets in `plan`.
    targets: Vec<AnnouncedTarget>,
    /// The targets that no agent probes, sorted by name.
    unassigned: Vec<UnassignedTarget>,
    plan: FleetLayout,
    timelines: FleetTimelines,
    dirty: DirtySet,
    /// The most recent events, oldest first.
    events: VecDeque<Arc<Event>>,
    /// The sequence number that was last assigned to a finished outage. Muted and suppressed
    /// outages are not numbered.
    ended: u64,
    /// The recent events and last announced states that were saved before the manager restarted, if
    /// any. They are kept here until the first fleet configuration is applied.
    saved_state: Option<SavedAnnouncements>,
    catalogue: Arc<Catalogue>,
    /// Finished outages of removed targets, kept so that they are not announced again if the target
    /// is added back.
    removed_outages: Vec<(Name, FinishedOutage)>,
    /// Whether stored results are still being replayed. Evaluation is paused meanwhile, so that
    /// nothing is decided from partial data.
    pub is_loading_history: bool,
    /// The condition of each alert receiver and export, or `None` if it is unknown. The string
    /// gives the reason if the receiver or export is failing.
    pub receivers: BTreeMap<Subject, (Option<TimedCondition>, String)>,
    /// The manager's name while it is storing incoming results, and `None` otherwise. It is used to
    /// report that the manager is healthy.
    pub storing_manager: Option<Name>,
    /// The fleet's time zone.
    zone: Zone,
    /// The time zones of the groups that have their own.
    group_zones: HashMap<Name, Zone>,
    /// When the first fleet configuration was applied, or zero if none has been applied yet.
    started_at: Wall,
    /// When the manager's host last woke from sleep. Zero means never.
    woke_at: Wall,
    /// The arrival time of the last result that showed a target to be up or down, and the shortest
    /// probe interval of the targets that produce such results. Together, they determine when the
    /// next result is overdue.
    last_usable_result: (Wall, Duration),
    /// Whether the records come from a replay of stored history instead of from live agents.
    pub(crate) is_rehearsal: bool,
    /// The time from which the stored history was replayed. The timelines are incomplete before
    /// this time.
    replayed_from: Wall,
    /// Whether any target's `gaps` have changed since [`Board::saved_announcements`] was last
    /// written to disk. A gap is a part of an outage that doesn't count as downtime.
    pub(crate) has_unsaved_gaps: bool,
}

impl Board {
    fn agent_mut(&mut self, name: &Name) -> Option<&mut LiveAgent> {
        Some(&mut self.agents[*self.agent_nos.get(name)?])
    }

    /// Returns the name of the agent that last connected with `id`.
    pub fn agent_name_by_id(&self, id: Id) -> Option<&Name> {
        self.agents
            .iter()
            .find(|agent| agent.link.as_ref().is_some_and(|link| link.id == Some(id)))
            .map(|agent| &agent.name)
    }

    /// Applies an agent's latest result for each target. `seq` is the sequence number of the
    /// agent's newest record when it sent them.
    ///
    /// The results are ignored if newer records have already arrived. If records up to `seq` are
    /// still outstanding, the results are provisional until those records arrive.
    pub fn apply_latest_results(
        &mut self,
        name: &Name,
        epoch: Epoch,
        seq: u64,
        entries: &[TargetNow],
        now: Wall,
    ) {
        let Some(agent) = self.agent_mut(name) else { return };
        let is_behind = match agent.newest {
            Some((newest_epoch, newest)) if newest_epoch == epoch && newest > seq => return,
            newest => newest != Some((epoch, seq)),
        };
        agent.awaited_record = is_behind.then_some((epoch, seq));
        let manager_time = agent.clock(now);
        for entry in entries {
            let matcher = &self.agents[self.agent_nos[name]].matcher;
            let target = matcher.target_at(&entry.target, &entry.address, now);
            if let Some(row) = target.and_then(|target| self.row_of(name, &target.label)) {
                let failure = entry.failure.as_ref().map(|(why, text)| (*why, &**text));
                let latest = RowResult::new(entry.at, entry.us, failure);
                self.rows[row].apply_latest_result(latest, entry.since, &manager_time, is_behind);
                self.dirty.mark_dirty(row, &mut self.rows[row]);
            }
        }
    }

    /// Rewinds the agent's last received sequence number in `epoch` to `seq`. This is needed after
    /// an agent is restored from a snapshot, because its new results would otherwise be ignored as
    /// outdated.
    pub(crate) fn rewind(&mut self, name: &Name, epoch: Epoch, seq: u64) {
        let Some(agent) = self.agent_mut(name) else { return };
        if agent.newest.is_some_and(|(known, newest)| known == epoch && newest > seq) {
            agent.newest = Some((epoch, seq));
        }
    }

    /// Applies a live record from an agent. For a probe result, also records its arrival time.
    ///
    /// `manager_time` converts the agent's timestamps to the manager's clock.
    pub fn record(
        &mut self,
        name: &Name,
        epoch: Epoch,
        record: &Record,
        manager_time: impl Fn(Wall) -> Wall,
        now: Wall,
    ) {
        let row = self.replay_record(name, epoch, record, |at| manager_time(at).min(now), now);
        if let Some(row) = row {
            let link = self.agents[self.plan.agents[row]].link.as_ref();
            let connected = link.is_some_and(|link| link.connected);
            let row = &mut self.rows[row];
            row.reported = true;
            if connected {
                // Use the arrival time rather than the record's timestamp, because the agent's
                // clock may be wrong. A live record shows that the target is being probed right
                // now.
                row.last_seen = row.last_seen.max(Some(now));
            }
        }
        self.record_delivery(name, &record.body, now);
        if let Body::Result(sample) = &record.body {
            let has_uplink = self.agent_mut(name).is_some_and(|agent| agent.uplink_down.is_none());
            if sample.ok() || sample.is_waiting() || (has_uplink && !sample.is_unknown()) {
                self.record_usable_result(row, now);
            }
        }
    }

    /// Applies a record from an agent. The record need not be recent, and may come from the stored
    /// history.
    ///
    /// If the record is a probe result, returns the index of its agent-target pair. If that result
    /// is part of a backlog and newer results have already arrived, returns `None` instead.
    pub fn replay_record(
        &mut self,
        name: &Name,
        epoch: Epoch,
        record: &Record,
        mut manager_time: impl FnMut(Wall) -> Wall,
        now: Wall,
    ) -> Option<RowNo> {
        let agent_no = *self.agent_nos.get(name)?;
        let agent = &mut self.agents[agent_no];
        let layout = &self.plan;
        let recorded_at = manager_time(record.at);
        agent.newest = Some((epoch, record.seq));
        agent.matcher.observe(epoch, record, recorded_at, &mut |_, _| None);

        agent.site.apply_record(epoch, record, recorded_at);

        let mut result_row = None;
        let has_restarted = agent.records.route(
            record,
            manager_time,
            |target: &Name, at| layout.row(agent_no, &agent.matcher.target(target, at)?.label),
            |row| layout.targets[layout.target_of(row)].host,
            &mut |row_no: RowNo, at: Wall, row_record, sample: Option<&Sample>| {
                let row = &mut self.rows[row_no];
                row.apply_record(at.min(now), row_record);
                if let Some(sample) = sample {
                    row.apply_sample(sample);
                    result_row = Some(row_no);
                }
                self.dirty.mark_dirty(row_no, row);
            },
        );

        let was_behind = agent.awaited_record.is_some();
        let has_caught_up = agent
            .awaited_record
            .is_some_and(|(awaited, seq)| awaited == epoch && record.seq >= seq);
        if has_caught_up {
            agent.awaited_record = None;
        }

        if let Body::Note { target, text, .. } = &record.body {
            let matched = agent.matcher.target(target, recorded_at);
            if let Some(row) = matched.and_then(|matched| layout.row(agent_no, &matched.label)) {
                self.rows[row].note = (!text.is_empty()).then(|| text.as_str().into());
            }
        }
        if has_restarted {
            self.update_rows_of(name, |row| {
                row.timeline.mark_stale_if_overdue(recorded_at.min(now))
            });
        }
        if has_caught_up {
            self.update_rows_of(name, LiveRow::caught_up);
        }
        if was_behind { None } else { result_row }
    }

    /// Updates the state of an agent's connection, and emits an event if its condition changed.
    pub fn set_link(&mut self, agent: &Name, link: LinkState, now: Wall) {
        if let Some(agent) = self.agent_nos.get(agent).copied() {
            self.log_repeated_disconnect(agent, &link, now);
            self.agents[agent].track_absence(&link);
            self.agents[agent].has_delivered &= link.connected;
            self.agents[agent].link = Some(link);
            self.update_uplink(agent);
            self.announce_agent(agent, now);
        }
    }

    /// Sets the start of the agent's timelines to `since`. Call this before replaying the agent's
    /// history from that time.
    pub fn set_replay_start(&mut self, agent: &Name, since: Wall) {
        self.replayed_from = self.replayed_from.max(since);
        self.update_rows_of(agent, |row| row.timeline.set_start(since));
    }

    /// Applies `change` to every agent-target pair that involves `agent`, and queues those targets
    /// for re-evaluation.
    fn update_rows_of(&mut self, agent: &Name, change: impl Fn(&mut LiveRow)) {
        let rows = (0..).map(RowNo).zip(&mut self.rows).filter(|(_, row)| row.agent == *agent);
        for (no, row) in rows {
            change(row);
            self.dirty.mark_dirty(no, row);
        }
    }

    /// Restores the state of one target as `agent` saw it at `saved_at`, before the manager
    /// restarted.
    pub fn restore_row(&mut self, agent: &Name, state: &RowState, saved_at: Wall) {
        if let Some(row) = self.row_of(agent, &self.catalogue.current_name(&state.target, saved_at))
        {
            let timeline = &mut self.rows[row].timeline;
            timeline.interval = state.interval_ms.map_or(timeline.interval, Duration::from_millis);
            timeline.restore(state.verdict, state.since);
            self.dirty.mark_dirty(row, &mut self.rows[row]);
        }
    }

    /// Returns the state of each of `agent`'s targets, as that agent sees it. The states are saved
    /// so that [`Board::restore_row`] can restore them after a restart.
    pub fn row_states(&self, agent: &Name) -> Vec<RowState> {
        self.rows
            .iter()
            .filter(|row| row.agent == *agent)
            .filter_map(LiveRow::saved_state)
            .collect()
    }

    /// Shifts the stored timestamps after the manager's clock was stepped by `by_ms` milliseconds,
    /// so that elapsed times stay correct.
    ///
    /// A forward step doesn't affect timestamps from before the manager started. Such a step is
    /// typical of a host without a real-time clock, which boots with its clock in the past and then
    /// corrects it. The timestamps saved before the reboot are already correct.
    pub fn shift_times(&mut self, by_ms: i64) {
        let since = if by_ms > 0 { self.started_at } else { Wall(0) };
        for row in &mut self.rows {
            row.shift_times(since, by_ms);
        }

        let mut times = vec![&mut self.started_at, &mut self.woke_at];
        for agent in &mut self.agents {
            times.extend(agent.announced.as_mut().map(|fact| &mut fact.since));
            times.extend(&mut agent.uplink_down);
            times.extend(&mut agent.result_at);
            times.push(&mut agent.resumed_at);
            times.extend(&mut agent.site.lost_at);
        }
        for target in &mut self.targets {
            times.extend(target.announced.as_mut().map(|fact| &mut fact.since));
            times.extend(&mut target.held_since);
            times.extend(&mut target.lost_at);
            times.extend(&mut target.differs_since);
            times.extend([&mut target.visible_at, &mut target.unmuted_at]);
            // Shift finished outages by the clock step too. If they no longer matched the shifted
            // timelines, they would be mistaken for new outages and announced again.
            for outage in &mut target.finished_outages {
                times.extend([&mut outage.from, &mut outage.until]);
            }
            for gap in &mut target.gaps {
                times.extend([&mut gap.from, &mut gap.until]);
            }
        }
        times.extend(self.unassigned.iter_mut().map(|target| &mut target.since));
        for time in times {
            // Don't shift a zero timestamp, which means "never".
            if *time >= since && *time > Wall(0) {
                *time = time.offset_by(by_ms);
            }
        }
        self.mark_all_dirty();
    }
}

impl LiveAgent {
    /// Returns a function that converts the agent's timestamps to the manager's clock, capped at
    /// `now`.
    ///
    /// Small clock offsets are ignored, so that displayed times match those in the records.
    fn clock(&self, now: Wall) -> impl Fn(Wall) -> Wall + use<> {
        let ahead_ms = self.link.as_ref().and_then(LinkState::clock_skew_ms).unwrap_or(0);
        move |at| at.offset_by(ahead_ms.saturating_neg()).min(now)
    }
}

#[cfg(test)]
mod tests;
