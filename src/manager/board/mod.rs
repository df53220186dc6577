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
mod event;
mod facts;
mod hidden_cause;
mod memory;
mod networks;
mod outages;
mod perspective;
mod restart;
mod result_flow;
pub mod rounds;
mod rows;
mod saved;
mod shared_agent;
mod snapshot;
mod stops;
mod subject;
mod targets;
mod titles;
mod unassigned;
mod unwatched;
mod zones;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crate::fleet::{Catalogue, Fleet, Selection};
use crate::link::protocol::TargetNow;
use crate::manager::evaluate::clock_step::{ClockStep, Times};
use crate::manager::evaluate::layout::{AgentNo, RowNo};
use crate::manager::evaluate::site::{SiteTimeline, Verdict};
use crate::manager::gate::urgency::minor_subjects;
use crate::manager::silences::{Cause, Muted};
use crate::model::alert::{Change, Subject};
use crate::model::maintenance::{Pattern, Span};
use crate::model::record::{Body, Record};
use crate::model::wording::Closure;
use crate::model::{Epoch, Id, Name, Wall};

pub use crate::manager::evaluate::health::State;
pub use crate::model::alert::{Condition, TimedCondition};
use agents::Agents;
pub use agents::{AWAY_AFTER, LiveAgent, Origin};
pub use agents::{LinkState, MAX_CLOCK_SKEW_MS, MAX_LISTED_NAMES};
pub use blind_spots::{BlindSpot, NOT_DELIVERING, Visibility};
pub use conditions::{AlertSource, BoardView};
pub use conditions::{SiteReach, Wording};
pub use devices::{Devices, is_in_lan};
pub use event::Event;
use event::EventLog;
#[cfg(test)]
pub use memory::RowMemory;
pub use memory::SavedRows;
pub use perspective::Perspective;
pub use restart::{Replay, StoredAgent};
use result_flow::ResultFlow;
pub use rows::RowState;
pub use rows::{LiveRow, Role, Rows, latest_failure, latest_result};
pub use saved::SiteLoss;
pub use saved::{FinishedOutage, SavedAnnouncements};
pub use shared_agent::{VisibleTrouble, visible_problem, visible_trouble};
pub use snapshot::{
    AgentStatus, MIN_DISCONNECTED_TIME, OverallStatus, RowStatus, Snapshot, TargetStatus,
};
use stops::Stops;
pub use subject::SubjectIndex;
pub use targets::rows_with_other_certificate;
use targets::{Round, TargetEvidence, Targets};
pub use titles::Names;
use titles::Titles;
use unassigned::Unassigned;
use unwatched::{Unwatched, checks_with_problems};
use zones::Zones;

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

    /// Creates a `Board` from the state that was saved before a restart. It has no fleet yet.
    pub fn from_saved(mut saved: SavedAnnouncements) -> Board {
        let events = EventLog(std::mem::take(&mut saved.events));
        let mut targets = Targets::default();
        targets.last_outage_no = saved.ended;
        Board { events, targets, saved_state: Some(saved), ..Board::default() }
    }

    /// Returns the recent events and announced conditions, to be saved for [`Board::from_saved`].
    pub fn saved_announcements(&self) -> SavedAnnouncements {
        // Start from the announcements that were read from disk at startup, so that they aren't
        // lost if no fleet has been loaded yet.
        let mut saved = self.saved_state.clone().unwrap_or_default();
        saved.events = self.events.after(0);
        if self.target_count() > 0 {
            saved.named_at = Some(self.catalogue.stamp());
        }
        self.targets.save(&mut saved);
        self.agents.save(&mut saved);
        saved
    }

    /// Marks the records so far as evaluated, unless an outage in them may be unrecorded yet. Call
    /// this before [`Board::saved_announcements`].
    pub fn mark_evaluated(&mut self, now: Wall) {
        let is_pending = self.is_resuming || self.has_changes();
        if !is_pending && !self.targets.awaits_backlog(self.evidence(), now) {
            self.agents.mark_evaluated();
        }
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

    /// Returns whether older results of `agent` may have yet to arrive or to be searched for outages,
    /// so that a restart must replay them. Returns `None` while the agent is disconnected.
    pub fn has_backlog(&self, agent: &Name, now: Wall) -> Option<bool> {
        let agent = self.agents.get(agent).filter(|agent| agent.is_connected())?;
        let is_waiting = self.targets.awaits_backlog(self.evidence(), now);
        Some(is_waiting || agent.history.has_open_absence() || !agent.has_caught_up(now))
    }

    /// Returns the state of each of `agent`'s targets, as that agent sees it.
    pub fn row_states(&self, agent: &Name) -> Vec<RowState> {
        let Some(agent) = self.agents.find(agent) else { return Vec::new() };
        self.rows.probed_by(agent).filter_map(LiveRow::saved_state).collect()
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

/// Evaluation.
impl Board {
    /// Evaluates everything that has changed, emits the resulting events, and returns whether there
    /// were any.
    ///
    /// Call this after records have arrived, and at least once a second. Does nothing while stored
    /// history is being loaded.
    pub fn settle(&mut self, now: Wall, muted: &Muted<'_>) -> bool {
        if self.is_loading_history {
            return false;
        }
        let previous_event = self.last_event();
        self.run_round(now, muted);
        // Run the consistency check only occasionally. It re-evaluates everything, so running it in
        // every round would hide bugs in the timers that trigger re-evaluation.
        #[cfg(test)]
        if (now.0 / 1_000).is_multiple_of(5) {
            self.check_round(now, muted);
        }
        self.last_event() > previous_event
    }

    /// Returns whether any agent-target pair is waiting to be re-evaluated.
    pub fn has_changes(&self) -> bool {
        self.rows.has_dirty()
    }

    /// Returns the time until which evaluation can be skipped, provided that no new input arrives.
    /// Returns `None` if an evaluation is needed now.
    pub fn idle_until(&mut self) -> Option<Wall> {
        if self.has_changes() {
            return None;
        }
        let next_timer = self.targets.idle_until()?.min(self.agents.idle_until(&self.rows)?);
        Some(self.rows.next_stale_at().map_or(next_timer, |at| at.min(next_timer)))
    }

    /// Returns the agents whose next results an alert is waiting for: those that probe a failed
    /// target's dependencies, or the targets of an agent that doubts its line.
    pub fn awaited_agents(&self) -> BTreeSet<Name> {
        /// A few results settle a question, and asking hundreds of sites would cost each of them traffic.
        const AGENTS_PER_TARGET_MAX: usize = 8;
        let rows = &self.rows;
        let parents = self.targets.uncertain().flat_map(|target| rows.layout().parents(target));
        let in_doubt = self.agents.iter().filter(|agent| agent.history.doubts.is_pending());
        let doubted = in_doubt.flat_map(|agent| rows.of_agent(agent.no));
        let targets = parents.chain(doubted.map(|row| rows.target_of(row)));
        let views = targets.flat_map(|target| rows.views_of(target).take(AGENTS_PER_TARGET_MAX));
        views.map(|row| row.agent.clone()).collect()
    }

    /// Returns the period of the agent's latest disconnection, if it is assumed to be an outage at
    /// the agent's location that no record explains. Each disconnection is returned only once.
    pub fn take_unexplained_absence(&mut self, agent: &Name) -> Option<Span> {
        self.agents.get_mut(agent)?.history.unsaved.take()
    }

    /// Returns all verdicts on an agent's doubts, if they have changed since the last call.
    pub fn take_changed_verdicts(&mut self, agent: &Name) -> Option<Vec<Verdict>> {
        self.agents.get_mut(agent)?.history.doubts.take_changed()
    }

    /// Restores the verdicts on an agent's doubts from before the manager restarted.
    fn restore_verdicts(&mut self, agent: &Name, verdicts: &[Verdict]) {
        if let Some(agent) = self.agents.get_mut(agent) {
            agent.history.doubts.verdicts = verdicts.to_vec();
            agent.history.mark_dirty();
        }
    }

    /// Evaluates whatever has changed or is due. Each step reads what the earlier ones have decided:
    ///
    /// 1. The sites' faults, then the rows' timelines, because a fault sets aside the failed probes
    ///    of its agent.
    /// 2. The doubts, which are settled by what the timelines of other agents show. A new verdict
    ///    changes the faults, so step 1 is repeated.
    /// 3. The agents and the mutes, then the sites, which announce only what an agent's own
    ///    condition hasn't said, and decide how long its targets' alerts are held back.
    /// 4. After a restart, the outages that the last run may have missed. This needs complete
    ///    timelines, and must precede the first evaluation of a target.
    /// 5. The targets, whose alerts depend on all of the above.
    fn run_round(&mut self, now: Wall, muted: &Muted<'_>) {
        self.has_unsaved_times |= self.agents.record_running(now);
        self.agents.update_faults(&mut self.rows, now);
        let mut targets = self.rows.update_timelines(now);
        if self.agents.settle_doubts(&self.rows, now) {
            self.agents.update_faults(&mut self.rows, now);
            targets.append(&mut self.rows.update_timelines(now));
        }
        for agent in Vec::from_iter(self.agents.active().map(|agent| agent.no)) {
            if let Some(notice) = self.agents.evaluate(&self.rows, agent, now) {
                self.log_event(notice, now);
            }
            self.announce_agent(agent, now);
        }
        self.update_mutes(now, muted);
        for change in self.agents.evaluate_sites(&self.rows, &mut self.targets.last_outage_no, now)
        {
            self.log_change(change, now);
        }
        self.has_unsaved_times |= std::mem::take(&mut self.agents.is_unsaved);
        if std::mem::take(&mut self.is_resuming) {
            self.targets.resume(TargetEvidence { rows: &self.rows, agents: &self.agents });
        }
        targets.append(&mut self.targets.take_due(now));
        for target in targets {
            let evidence = TargetEvidence { rows: &self.rows, agents: &self.agents };
            let evaluation = self.targets.evaluate(target, Round { evidence, muted, now });
            self.has_unsaved_times |= evaluation.is_unsaved;
            for change in evaluation.changes {
                self.log_change(change, now);
            }
        }
        // A rehearsal skips the time in which all agents are at rest, so it can skip single ones too.
        if self.agents.is_rehearsal {
            self.agents.deactivate_resting(&self.rows);
        }
    }

    fn announce_agent(&mut self, agent: AgentNo, now: Wall) {
        if let Some(change) = self.agents.announce(&self.rows, agent, now) {
            self.log_change(change, now);
        }
    }

    /// Updates which targets and agents are muted, if the active silences or maintenance windows
    /// have changed.
    fn update_mutes(&mut self, now: Wall, muted: &Muted<'_>) {
        let active =
            muted.active.iter().map(|(cause, targets)| (*cause, targets.to_vec())).collect();
        if self.active_mutes.as_ref() != Some(&active) || self.muted_sites != muted.sites {
            self.active_mutes = Some(active);
            self.muted_sites.clone_from(&muted.sites);
            self.targets.update_mutes(&self.rows, muted, now);
            self.unassigned.update_mutes(muted, now);
            self.agents.update_mutes(muted);
        }
    }

    /// Adds an event that describes `change` to the event log.
    fn log_change(&mut self, mut change: Change, now: Wall) {
        if change.was.is_fine() && !change.is_recovery() {
            self.unwatched.forget(&change.subject);
        } else if !change.is_past() {
            change.is = self.unwatched.correct(&change.subject, change.is);
        }
        let change = self.without_gaps(change);
        let text = BoardView { board: self, now }.log_line(&change);
        self.events.push(&text, Some(change), now);
    }

    /// Asserts that a full evaluation finds nothing that the incremental round missed.
    #[cfg(test)]
    fn check_round(&mut self, now: Wall, muted: &Muted<'_>) {
        let capture_state = |board: &Board| {
            let agents = board.agents.iter().map(|agent| (agent.announced, agent.uplink_down));
            let targets = board.targets.all().map(|no| {
                let target = &board.targets[no];
                let changes = board.rows.target_timeline(no).changes.clone();
                (target.announced, target.certificate, target.muted, changes)
            });
            (
                board.last_sequence_numbers(),
                board.targets.failing.clone(),
                board.targets.lost.clone(),
                agents.collect::<Vec<_>>(),
                targets.collect::<Vec<_>>(),
            )
        };
        let before = capture_state(self);
        self.active_mutes = None;
        self.rows.mark_all_dirty();
        self.targets.mark_all_dirty();
        self.agents.activate_all();
        self.run_round(now, muted);
        assert_eq!(
            capture_state(self),
            before,
            "the incremental update differs from a full evaluation"
        );
    }
}

/// Queries.
impl Board {
    /// Returns an `[agent name, warning]` pair for each agent whose latest probe of `target`
    /// succeeded with a warning. The warnings must be escaped for display.
    pub fn notes_of(&self, target: &Name) -> Vec<[String; 2]> {
        let mut notes = Vec::new();
        for row in self.rows_named(target).map(|row| &self.rows[row]) {
            if let Some(note) = row.note.as_ref().filter(|_| row.last_probe_succeeded()) {
                notes.push([row.agent.to_string(), note.to_string()]);
            }
        }
        notes
    }

    /// Returns a target's most recent finished outages, in the order in which the manager learned
    /// of them. The parts before and after a pause are one outage.
    pub fn ended(&self, target: &Name) -> Vec<FinishedOutage> {
        let Some(target) = self.rows.find_target(target) else { return Vec::new() };
        let target = &self.targets[target];
        let mut ended: Vec<FinishedOutage> = Vec::new();
        for outage in target.outages.all() {
            let from = target.start_before_pauses(outage.from);
            // The alert about a series has an entry too, which follows those of its outages.
            if ended.iter().any(|part| from < part.from && part.until <= outage.until) {
                continue;
            }
            ended.retain(|earlier| earlier.from != from);
            ended.push(FinishedOutage { from, ..*outage });
        }
        ended
    }

    /// Returns the outage of a target or site that the manager last learned had ended.
    pub fn last_finished_outage(&self, subject: &Subject) -> Option<FinishedOutage> {
        match subject {
            Subject::Target(name) => self.ended(name).pop(),
            Subject::Agent(name) => self.agents.get(name)?.site.last_outage(),
            _ => None,
        }
    }

    /// Returns how many milliseconds of `span` don't count as downtime for `target`, because its
    /// state was unknown or it was in a maintenance window that is excluded from uptime.
    pub fn uncounted_ms(&self, target: &Name, span: Span) -> u64 {
        self.rows
            .find_target(target)
            .map_or(0, |target| self.targets[target].gaps.uncounted_ms(span))
    }

    /// Returns the dependency that the alert about `subject` waits for, if any.
    pub fn awaited_dependency(&self, subject: &Subject) -> Option<&Name> {
        let SubjectIndex::Target(target) = self.find_subject(subject)? else { return None };
        self.targets[target].awaited.as_ref()
    }

    /// Returns the recent outages and other periods of an agent's site, or `None` if there is no such
    /// agent. An ongoing disconnection is not included, nor are the manager's own stops.
    pub fn site_timeline(&self, agent: &Name) -> Option<&SiteTimeline> {
        Some(&self.agents.get(agent)?.history.timeline)
    }

    /// Returns whether a target is currently known to be responding.
    pub fn is_up(&self, target: &Name) -> bool {
        self.rows.find_target(target).and_then(|target| self.rows.is_responding(target))
            == Some(true)
    }

    /// Returns whether the manager started recently and is still waiting for some agent's first
    /// report on a target.
    pub fn has_just_started(&self, now: Wall) -> bool {
        self.evidence().awaits_first_reports(self.started_at, now)
    }

    /// Returns the number of targets that at least one agent probes.
    pub fn target_count(&self) -> usize {
        self.targets.all().len()
    }

    pub fn agent_count(&self) -> usize {
        self.agents.all().len()
    }

    pub fn has_connected_agent(&self) -> bool {
        self.agents.iter().any(LiveAgent::is_connected)
    }

    /// Returns the name of the agent that last connected with `id`.
    pub fn agent_name_by_id(&self, id: Id) -> Option<&Name> {
        self.agents
            .iter()
            .find(|agent| agent.link.as_ref().is_some_and(|link| link.id == Some(id)))
            .map(|agent| &agent.name)
    }

    /// Returns the sequence numbers of the last event and the last finished outage.
    ///
    /// Both are needed to detect changes, because an outage can be recorded without an event.
    pub fn last_sequence_numbers(&self) -> (u64, u64) {
        (self.last_event(), self.targets.last_outage_no)
    }

    /// Returns the sequence number of the last event, or 0 if there is none.
    pub fn last_event(&self) -> u64 {
        self.events.last_no()
    }

    /// Returns the retained events with a sequence number greater than `since_no`, oldest first.
    pub fn events_after(&self, since_no: u64) -> Vec<Arc<Event>> {
        self.events.after(since_no)
    }

    fn agent_of(&self, row: RowNo) -> &LiveAgent {
        self.evidence().agent_of(row)
    }

    fn evidence(&self) -> TargetEvidence<'_> {
        TargetEvidence { rows: &self.rows, agents: &self.agents }
    }

    /// Returns why `subject` is [`Condition::Gone`], unless it has left the fleet or `audience`.
    pub(super) fn closure(&self, subject: &Subject, audience: &Selection) -> Option<Closure> {
        let index = self.find_subject(subject)?;
        let Some(target) = index.target() else {
            return audience.has_agent(subject.name()).then_some(Closure::Unwatched);
        };
        let closure = match index {
            _ if self.rows.is_paused(target) => Closure::Paused,
            _ if self.rows.has_alerts_off(target) => Closure::AlertsOff,
            SubjectIndex::Target(_) => Closure::Unconfirmed,
            _ => Closure::Unwatched,
        };
        audience.has_target(subject.name()).then_some(closure)
    }

    pub(super) fn rows_named(&self, target: &Name) -> impl Iterator<Item = RowNo> {
        self.rows.find_target(target).into_iter().flat_map(|target| self.rows.of_target(target))
    }

    /// If `change` ends a down or slow period, sets its `uncounted_ms` to the part of that period
    /// that doesn't count as downtime. This is the time without measurements, plus the time in
    /// maintenance windows that are excluded from uptime.
    pub(super) fn without_gaps(&self, mut change: Change) -> Change {
        let Subject::Target(target) = &change.subject else { return self.with_site_outage(change) };
        let has_ended = matches!(change.was.condition, Condition::Down | Condition::Slow)
            && change.is.condition != change.was.condition;
        if has_ended {
            change.uncounted_ms = self.uncounted_ms(target, change.previous_span());
        }
        change
    }

    /// If `change` ends an outage of a site, replaces the times at which the manager lost and
    /// regained the agent with those of the outage. They stay if the outage explains less than half
    /// of that period. Flapping ends with its last outage.
    fn with_site_outage(&self, mut change: Change) -> Change {
        let agent = self.agents.get(change.subject.name());
        if change.was.condition == Condition::Flapping && change.is.is_fine() {
            let last_outage = agent.and_then(|agent| agent.site.steadiness.notice.seen_at);
            change.is.since = last_outage.unwrap_or(change.is.since).max(change.was.since);
        }
        let Some(agent) = agent.filter(|_| change.ends_site_outage()) else { return change };
        // The time for which the recovery was held is no part of the outage.
        let back = agent.announced.0.map(|it| agent.site.stable(it));
        if let Some(back) = back.filter(|it| it.is_fine() && it.since > change.was.since) {
            change.is.since = change.is.since.min(back.since);
        }
        let mut incidents = agent.history.timeline.incidents();
        incidents.retain(|incident| incident.overlaps(change.previous_span()));
        if let (Some(first), Some(last)) = (incidents.first(), incidents.last()) {
            let until = last.until.min(change.is.since);
            if until.since(first.from) >= change.counted() / 2 {
                change.was.since = first.from;
                change.is.since = until;
            }
        }
        change
    }
}

#[cfg(test)]
pub(super) mod tests;
