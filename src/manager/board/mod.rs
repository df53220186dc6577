//! The board: the manager's in-memory view of the current state of all targets and agents.
//!
//! [`Board`] only coordinates its parts. Each part owns its state, and reads only those before it:
//!
//! | part | state |
//! |---|---|
//! | `rows` | each agent's results for each target, and the timelines that follow from them |
//! | `agents` | connections, positions in the streams of records, uplinks and sites |
//! | `targets` | what has been announced about each target, and its finished outages |
//! | `unassigned` | the targets that no agent probes |
//! | `unwatched` | the problems that an edit has ended |
//! | `event` | the event log |
//!
//! The inputs are the agents' records ([`Board::record`]), the latest results that an agent sends
//! ahead of its backlog ([`Board::apply_latest_results`]) and changes in the agents' connections
//! ([`Board::set_link`]). Decisions are made in evaluation rounds: [`Board::settle`] updates the
//! timelines that have new input, and emits an [`Event`] for each condition that differs from the
//! one last announced. Displays read the outcome as a [`Snapshot`], and alert receivers read the
//! gate's verdicts on it through [`AlertSource`].
//!
//! The board performs no I/O and takes the time as an argument. Unless noted otherwise, times are
//! on the manager's clock: an agent's timestamps are corrected for clock skew on the way in.

mod agents;
mod announced;
mod blind_spots;
mod conditions;
mod devices;
mod evaluation;
mod event;
mod facts;
mod hidden_cause;
mod memory;
mod networks;
mod outages;
mod perspective;
mod queries;
mod restart;
mod result_flow;
pub mod rounds;
mod rows;
mod saved;
mod saving;
mod shared_agent;
mod snapshot;
mod stops;
mod subject;
mod targets;
mod titles;
mod unassigned;
mod unwatched;
mod zones;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use self::agents::Agents;
use self::event::EventLog;
use self::result_flow::ResultFlow;
use self::stops::Stops;
use self::targets::{TargetEvidence, Targets};
use self::titles::Titles;
use self::unassigned::Unassigned;
use self::unwatched::{Unwatched, checks_with_problems};
use self::zones::Zones;
use crate::fleet::{Catalogue, Fleet};
use crate::link::protocol::TargetNow;
use crate::manager::evaluate::clock_step::{ClockStep, Times};
use crate::manager::evaluate::layout::RowNo;
use crate::manager::gate::urgency::minor_subjects;
use crate::manager::silences::Cause;
use crate::model::alert::Subject;
use crate::model::maintenance::Pattern;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Name, Wall};

pub use crate::manager::evaluate::health::State;
pub use crate::model::alert::TimedCondition;
pub use agents::{AWAY_AFTER, LiveAgent, Origin};
pub use agents::{LinkState, MAX_CLOCK_SKEW_MS, MAX_LISTED_NAMES};
pub use blind_spots::{BlindSpot, NOT_DELIVERING, Visibility};
pub use conditions::{AlertSource, BoardView};
pub use conditions::{SiteReach, Wording};
pub use devices::{Devices, is_in_lan};
pub use event::Event;
#[cfg(test)]
pub use memory::RowMemory;
pub use memory::SavedRows;
pub use perspective::Perspective;
pub use restart::{Replay, StoredAgent};
#[cfg(test)]
pub use rows::RowState;
pub use rows::{LiveRow, Role, Rows, latest_failure, latest_result};
pub use saved::SavedAnnouncements;
pub use saved::SiteLoss;
pub use shared_agent::{VisibleTrouble, visible_problem, visible_trouble};
pub use snapshot::{
    AgentStatus, MIN_DISCONNECTED_TIME, OverallStatus, RowStatus, Snapshot, TargetStatus,
};
pub use subject::SubjectIndex;
pub use targets::rows_with_other_certificate;
pub use titles::Names;

/// How far a stored record may be ahead of the clock and count as current, as happens on a host that
/// resumes from its last saved time. A later one is from before the clock was set back.
const AHEAD_MAX: Duration = Duration::from_mins(10);

/// The current state of all targets and agents, and the most recent events.
#[derive(Debug, Default)]
pub struct Board {
    pub(super) rows: Rows,
    pub(super) agents: Agents,
    pub(super) targets: Targets,
    unassigned: Unassigned,
    unwatched: Unwatched,
    /// The subjects whose problems wake nobody.
    minor: HashSet<Subject>,
    events: EventLog,
    results: ResultFlow,
    pub(super) zones: Zones,
    pub(super) titles: Titles,
    /// The address of the status page, with a trailing slash.
    pub(super) page_url: Option<String>,
    pub(super) catalogue: Arc<Catalogue>,
    /// The state that was saved before the manager restarted, until the first fleet is applied.
    saved_state: Option<SavedAnnouncements>,
    /// Whether that state has been restored, and the next evaluation round is the first.
    is_resuming: bool,
    /// The silences and maintenance windows that were active in the last evaluation round. `None`
    /// forces the next round to recompute which targets and agents are muted.
    active_mutes: Option<Vec<(Cause, Vec<Pattern>)>>,
    /// The sites that were members of a silence in that round.
    muted_sites: Vec<Pattern>,
    /// When the first fleet was applied, or zero if none has been applied yet.
    pub started_at: Wall,
    /// Pauses evaluation, so that nothing is decided from a partly replayed history.
    pub is_loading_history: bool,
    /// The condition of each alert receiver and export, or `None` if it is unknown. The string
    /// gives the reason if the receiver or export is failing.
    pub receivers: BTreeMap<Subject, (Option<TimedCondition>, String)>,
    /// The manager's name while it is storing incoming results, and `None` otherwise. It is used to
    /// report that the manager is healthy.
    pub storing_manager: Option<Name>,
    /// Whether [`Board::saved_announcements`] is due to be saved although there is no new event, as
    /// after a clock step, or a change in the parts of outages that don't count as downtime.
    pub has_unsaved_times: bool,
}

times!(Board: rows, agents, targets, unassigned, unwatched, results, started_at; events, minor, zones, titles,
    page_url, catalogue, saved_state, is_resuming, active_mutes, muted_sites,
    is_loading_history, receivers, storing_manager, has_unsaved_times);

/// Setup, saving and restoring.
impl Board {
    /// Creates a board for a replay of stored history.
    pub fn for_rehearsal() -> Board {
        let mut board = Board::default();
        board.agents.is_rehearsal = true;
        board
    }

    /// Applies a new fleet configuration.
    ///
    /// A renamed target keeps its state, but a renamed agent does not.
    pub fn set_fleet(&mut self, fleet: &Fleet, now: Wall) {
        if self.started_at == Wall(0) {
            self.started_at = now;
            let stops = self.saved_state.as_mut().and_then(|saved| saved.stops.take());
            self.agents.stops = Stops::start(stops.unwrap_or_default(), now);
        }
        let catalogue = fleet.catalogue();
        let named_at = std::mem::replace(&mut self.catalogue, Arc::clone(&catalogue)).stamp();
        let rename = |name: &Name| catalogue.current_name(name, named_at);

        self.rows.update_timelines(now);
        self.targets.prepare_for_edit(TargetEvidence { rows: &self.rows, agents: &self.agents });
        let checks = checks_with_problems(self);
        self.zones = Zones::new(fleet);
        self.minor = minor_subjects(fleet);
        self.titles = Titles::new(fleet);
        self.page_url = fleet.page.link_to("");
        self.active_mutes = None;
        self.events.drop_forgotten(&catalogue);
        let relocated = self.rows.set_fleet(fleet, &catalogue, rename, now);
        self.results.set_rows(&self.rows);
        self.agents.set_fleet(fleet, &catalogue);
        self.targets.set_fleet(&self.rows, rename, now);
        let remaining = checks_with_problems(self);
        self.unwatched.record_edit(checks, &remaining, rename, now);
        for target in relocated.iter().filter_map(|name| self.rows.find_target(name)) {
            self.targets.close_problems(target, now);
        }
        self.unassigned.set_fleet(fleet, self.rows.layout(), now);

        if let Some(saved) = self.saved_state.take() {
            let named_at = saved.named_at.unwrap_or_default();
            self.targets.restore(&self.rows, &saved, |name| catalogue.current_name(name, named_at));
            self.is_resuming = true;
            self.agents.restore(&saved);
            crate::base::memory::release(saved.outages);
        }
    }

    /// Sets the start of the agent's timelines to `since`. Call this before replaying the agent's
    /// history from that time.
    pub fn set_replay_start(&mut self, agent: &Name, since: Wall) {
        self.rows.set_replay_start(self.agents.find(agent), since);
    }
}

/// Inputs.
impl Board {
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
        if let Some(agent) = self.agents.get_mut(name) {
            agent.apply_latest_results(&mut self.rows, epoch, seq, entries, now);
        }
    }

    /// Rewinds the agent's last received sequence number in `epoch` to `seq`. This is needed after
    /// an agent is restored from a snapshot, because its new results would otherwise be ignored as
    /// outdated.
    pub fn rewind(&mut self, name: &Name, epoch: Epoch, seq: u64) {
        let Some(LiveAgent { newest: Some((known, newest)), .. }) = self.agents.get_mut(name)
        else {
            return;
        };
        if *known == epoch {
            *newest = seq.min(*newest);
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
        let agent = self.agents.find(name);
        let mut row = None;
        if let Some(agent) = agent {
            let manager_time = &mut |at| manager_time(at).min(now);
            row = self.agents.apply_record(&mut self.rows, agent, epoch, record, manager_time, now);
            self.agents[agent].record_arrival(&mut self.rows, &record.body, row, now);
        }
        if let Body::Result(sample) = &record.body {
            let has_uplink = agent.is_some_and(|agent| self.agents[agent].uplink_down.is_none());
            if sample.ok() || sample.is_waiting() || (has_uplink && !sample.is_unknown()) {
                self.results.record(row.map(|row| self.rows[row].target.interval), now);
            }
        }
    }

    /// Applies a record from an agent. The record need not be recent, and may come from the stored
    /// history.
    ///
    /// If the record is a probe result, returns the index of its agent-target pair. If that result
    /// is part of a backlog and newer results have already arrived, returns `None` instead.
    /// A record that is dated well after `now` is ignored.
    pub fn replay_record(
        &mut self,
        name: &Name,
        epoch: Epoch,
        record: &Record,
        mut manager_time: impl FnMut(Wall) -> Wall,
        now: Wall,
    ) -> Option<RowNo> {
        let agent =
            self.agents.find(name).filter(|_| manager_time(record.at).since(now) < AHEAD_MAX)?;
        self.agents.apply_record(&mut self.rows, agent, epoch, record, &mut manager_time, now)
    }

    /// Updates the state of an agent's connection, and emits an event if its condition changed.
    pub fn set_link(&mut self, agent: &Name, link: LinkState, now: Wall) {
        let Some(agent) = self.agents.find(agent) else { return };
        self.rows.configured_since[agent] = (link.connected && !link.pending).then_some(link.since);
        if let Some(notice) = self.agents.set_link(&self.rows, agent, link) {
            self.log_event(notice, now);
        }
        // Bring the site's timeline up to date first, because a recovery is described from it.
        self.agents.update_site(&self.rows, agent, now);
        self.announce_agent(agent, now);
    }

    /// Shifts the stored timestamps after the manager's clock was stepped by `by_ms` milliseconds,
    /// so that elapsed times stay correct.
    pub fn shift_times(&mut self, by_ms: i64) {
        self.shift(ClockStep::new(by_ms, self.started_at));
        self.active_mutes = None;
        self.has_unsaved_times = true;
        self.rows.mark_all_dirty();
        self.agents.mark_all_dirty();
        self.targets.mark_all_dirty();
    }

    /// Adds an informational event, which is not about a change in the state of a target or agent.
    pub fn log_event(&mut self, text: String, now: Wall) {
        self.events.push(&text, None, now);
    }
}

/// Queries.
impl Board {
    fn agent_of(&self, row: RowNo) -> &LiveAgent {
        self.evidence().agent_of(row)
    }

    fn evidence(&self) -> TargetEvidence<'_> {
        TargetEvidence { rows: &self.rows, agents: &self.agents }
    }
}

#[cfg(test)]
pub(super) mod tests;
