//! The board: the current state of all targets, rows and agents.
//!
//! Pure. It takes records, the agents' latest states and changes of their links. [`Board::settle`]
//! works out the timelines and makes events of what is new. All times are the manager's: times of
//! an agent whose clock is off are corrected.

mod announce;
mod change_text;
mod conditions;
mod dirty_set;
mod downtime;
mod event;
mod link_state;
mod live_row;
mod partial_outage;
mod reload;
pub mod rounds;
mod sight;
mod snapshot;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use crate::manager::evaluate::fleet_timelines::Verdicts;
use crate::manager::evaluate::layout::{AgentNo, Plan, RowNo};
use crate::manager::evaluate::record_router::RowSorter;
use crate::manager::silences::Cause;
use crate::model::config::Edits;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Id, Name, Sample, Wall};
use crate::net::link::protocol::TargetNow;

pub use crate::manager::evaluate::health::State;
pub use crate::model::alert::{Condition, Fact};
use announce::AnnouncedTarget;
pub use announce::Ended;
pub use change_text::{NAMED_MAX, seen_from, slowness};
pub use conditions::{Facts, Look};
use dirty_set::Agenda;
pub use event::{Announced, Event};
pub use link_state::{CLOCK_OFF_MS, LinkState};
pub use live_row::RowState;
use live_row::{Finding, LiveRow};
pub use partial_outage::PARTLY_AFTER;
pub(crate) use sight::{BlindSpot, Sight};
pub use snapshot::{AWAY_MIN, AgentStatus, Overall, RowStatus, Snapshot, TargetStatus};

/// Latest results of a row, for its figures and its sparkline.
const RECENT_MAX: usize = 128;

/// An agent, beside its rows.
#[derive(Debug, Default)]
struct LiveAgent {
    name: Name,
    /// The groups that it belongs to, and why one of them is muted.
    groups: Vec<Name>,
    muted: Option<Cause>,
    link: Option<LinkState>,
    /// The condition that was announced last.
    announced: Option<Fact>,
    records: RowSorter,
    newest: Option<(Epoch, u64)>,
    /// Its latest states are as of this record, and older records have not come yet.
    behind: Option<(Epoch, u64)>,
    /// Since when its uplink is down. It is up again with the first answer of an anchor.
    uplink_down: Option<Wall>,
    /// Whether the outcome of a probe has arrived since it was last disconnected.
    has_delivered: bool,
    /// When its latest result arrived.
    result_at: Option<Wall>,
    /// When it last came back from being away or without an uplink, or the manager woke from sleep.
    resumed_at: Wall,
}

#[derive(Debug, Default)]
pub struct Board {
    /// In the fleet's order.
    agents: Vec<LiveAgent>,
    agent_nos: HashMap<Name, AgentNo>,
    /// Sorted by target, then agent.
    rows: Vec<LiveRow>,
    /// In the plan's order, which is by name.
    targets: Vec<AnnouncedTarget>,
    plan: Plan,
    verdicts: Verdicts,
    agenda: Agenda,
    /// The latest, oldest first.
    events: VecDeque<Arc<Event>>,
    /// How many outages were noted that are over.
    ended: u64,
    /// What was announced before a restart, until there is a fleet; `None` if nothing is known of that.
    before: Option<Announced>,
    edits: Arc<Edits>,
    /// Noted outages of targets that have left. If one comes back, they are no news.
    left: Vec<(Name, Ended)>,
    /// Histories are being read: nothing is decided from a part of them.
    pub is_filling: bool,
    /// Whether each receiver of alerts takes messages, as far as that is known, and why not.
    pub receivers: BTreeMap<Name, (Option<Fact>, String)>,
    /// The manager's name, while it stores what comes.
    pub storing: Option<Name>,
    /// When it got its first fleet.
    began: Wall,
    /// When the latest result came, and the shortest interval of those before it.
    fed: (Wall, Duration),
    /// The records are replayed from histories instead of arriving live.
    pub(crate) is_rehearsal: bool,
    /// The timelines lack the results from before this time.
    replayed_from: Wall,
    /// Gaps in outages have changed since [`Board::announced`] was last saved.
    pub(crate) has_unsaved_gaps: bool,
}

impl Board {
    fn agent_mut(&mut self, name: &Name) -> Option<&mut LiveAgent> {
        Some(&mut self.agents[*self.agent_nos.get(name)?])
    }

    /// The agent that was last seen with this id.
    pub fn agent_with(&self, id: Id) -> Option<&Name> {
        let has = |agent: &&LiveAgent| agent.link.as_ref().is_some_and(|link| link.id == Some(id));
        self.agents.iter().find(has).map(|agent| &agent.name)
    }

    /// Takes the latest states that an agent knows as of its record `seq`. Does nothing if newer
    /// records have come.
    pub fn now_message(
        &mut self,
        name: &Name,
        epoch: Epoch,
        seq: u64,
        entries: &[TargetNow],
        now: Wall,
    ) {
        let Some(agent) = self.agent_mut(name) else { return };
        let is_behind = match agent.newest {
            Some((same, newest)) if same == epoch && newest > seq => return,
            newest => newest != Some((epoch, seq)),
        };
        agent.behind = is_behind.then_some((epoch, seq));
        let manager_time = agent.clock(now);
        for entry in entries {
            if let Some(row) = self.row_of(name, self.edits.names.now(&entry.target, now)) {
                let failure = entry.failure.as_ref().map(|(why, text)| (*why, &**text));
                let latest = Finding::new(entry.at, entry.us, failure);
                self.rows[row].take_latest(latest, entry.since, &manager_time, is_behind);
                self.agenda.note(row, &mut self.rows[row]);
            }
        }
    }

    /// Forgets that records of `epoch` after `seq` have arrived, so that the agent's current states
    /// count again after it was restored from a snapshot.
    pub(crate) fn rewind(&mut self, name: &Name, epoch: Epoch, seq: u64) {
        let Some(agent) = self.agent_mut(name) else { return };
        if agent.newest.is_some_and(|(known, newest)| known == epoch && newest > seq) {
            agent.newest = Some((epoch, seq));
        }
    }

    /// Takes a new record of an agent. `manager_time` converts the agent's times.
    pub fn record(
        &mut self,
        name: &Name,
        epoch: Epoch,
        record: &Record,
        manager_time: impl Fn(Wall) -> Wall,
        now: Wall,
    ) {
        let row = self.replay(name, epoch, record, |at| manager_time(at).min(now), now);
        if let Some(row) = row {
            let link = self.agents[self.plan.agents[row]].link.as_ref();
            let connected = link.is_some_and(|link| link.connected);
            let row = &mut self.rows[row];
            row.reported = true;
            // It proves the target measured now, whatever the agent's clock says.
            row.seen = row.seen.max(Some(now).filter(|_| connected));
        }
        self.record_delivery(name, &record.body, now);
        if let Body::Result(sample) = &record.body {
            let has_uplink = self.agent_mut(name).is_some_and(|agent| agent.uplink_down.is_none());
            if sample.ok() || (has_uplink && !sample.is_unknown()) {
                self.feed(row, now);
            }
        }
    }

    /// The same for a record from a history. Returns the row of a result, unless newer ones were known.
    pub fn replay(
        &mut self,
        name: &Name,
        epoch: Epoch,
        record: &Record,
        mut manager_time: impl FnMut(Wall) -> Wall,
        now: Wall,
    ) -> Option<RowNo> {
        let of = *self.agent_nos.get(name)?;
        let (rows, plan, agent) = (&mut self.rows, &self.plan, &mut self.agents[of]);
        let (agenda, names, made) = (&mut self.agenda, &self.edits.names, manager_time(record.at));
        agent.newest = Some((epoch, record.seq));
        let mut own = None;
        let mut each = |no: RowNo, at: Wall, said, sample: Option<&Sample>| {
            let row = &mut rows[no];
            row.take_record(at.min(now), said);
            if let Some(sample) = sample {
                row.take_sample(sample);
                own = Some(no);
            }
            agenda.note(no, row);
        };
        let find = |target: &Name, then| plan.row(of, names.now(target, then));
        let host_of = |row| plan.targets[plan.target_of(row)].host;
        let has_restarted = agent.records.take(record, manager_time, find, host_of, &mut each);
        let was_behind = agent.behind.is_some();
        let caught_up = |(of, mark): &mut (Epoch, u64)| *of == epoch && record.seq >= *mark;
        let has_caught_up = agent.behind.take_if(caught_up).is_some();
        if has_restarted {
            self.each_row_of(name, |row| row.timeline.silent_until(made.min(now)));
        }
        if has_caught_up {
            self.each_row_of(name, LiveRow::caught_up);
        }
        own.filter(|_| !was_behind)
    }

    /// Takes the new state of an agent's link, and makes an event of it if that is one.
    pub fn set_link(&mut self, agent: &Name, link: LinkState, now: Wall) {
        if let Some(agent) = self.agent_nos.get(agent).copied() {
            self.agents[agent].has_delivered &= link.connected;
            self.agents[agent].link = Some(link);
            self.update_uplink(agent);
            self.announce_agent(agent, now);
        }
    }

    /// All records that follow of an agent are from `since` or later.
    pub fn covers_from(&mut self, agent: &Name, since: Wall) {
        self.replayed_from = self.replayed_from.max(since);
        self.each_row_of(agent, |row| row.timeline.covers_from(since));
    }

    fn each_row_of(&mut self, agent: &Name, change: impl Fn(&mut LiveRow)) {
        let rows = (0..).map(RowNo).zip(&mut self.rows).filter(|(_, row)| row.agent == *agent);
        for (no, row) in rows {
            change(row);
            self.agenda.note(no, row);
        }
    }

    /// Restores a row's state of `then`, from before a restart.
    pub fn restore(&mut self, agent: &Name, state: &RowState, then: Wall) {
        if let Some(row) = self.row_of(agent, self.edits.names.now(&state.target, then)) {
            let timeline = &mut self.rows[row].timeline;
            timeline.interval = state.interval_ms.map_or(timeline.interval, Duration::from_millis);
            timeline.restore(state.verdict, state.since);
            self.agenda.note(row, &mut self.rows[row]);
        }
    }

    /// The states of an agent's rows, for [`Board::restore`].
    pub fn known(&self, agent: &Name) -> Vec<RowState> {
        self.rows.iter().filter(|row| row.agent == *agent).filter_map(LiveRow::known).collect()
    }

    /// Moves all times by as much as the manager's clock was set, so that ages stay right. A host without a
    /// clock of its own starts with an old time: what was known then is right.
    pub fn move_times(&mut self, by_ms: i64) {
        let since = if by_ms > 0 { self.began } else { Wall(0) };
        self.rows.iter_mut().for_each(|row| row.move_times(since, by_ms));
        let agents = self.agents.iter_mut().flat_map(|agent| {
            let announced = agent.announced.iter_mut().map(|is| &mut is.since);
            let delivery = agent.result_at.iter_mut().chain([&mut agent.resumed_at]);
            announced.chain(&mut agent.uplink_down).chain(delivery)
        });
        let targets = self.targets.iter_mut().flat_map(|target| {
            let announced = target.announced.iter_mut().map(|is| &mut is.since);
            // Else they would count as new.
            let ended = target.ended.iter_mut().flat_map(|o| [&mut o.from, &mut o.until]);
            let gaps = target.gaps.iter_mut().flat_map(|gap| [&mut gap.from, &mut gap.until]);
            let sight = [&mut target.visible_at, &mut target.unmuted_at];
            let sight = target.lost_at.iter_mut().chain(sight);
            announced.chain(&mut target.held_since).chain(ended).chain(gaps).chain(sight)
        });
        let own = agents.chain(targets).chain([&mut self.began]);
        // Zero stands for "never".
        own.filter(|at| **at >= since && **at > Wall(0)).for_each(|at| *at = at.moved(by_ms));
        self.look_at_all();
    }
}

impl LiveAgent {
    /// Turns the agent's time into the manager's, never in the future. Small offsets of its clock
    /// count as none, so that times agree with those in records.
    fn clock(&self, now: Wall) -> impl Fn(Wall) -> Wall + use<> {
        let ahead_ms = self.link.as_ref().and_then(LinkState::clock_off_ms).unwrap_or(0);
        move |at| at.moved(ahead_ms.saturating_neg()).min(now)
    }
}

#[cfg(test)]
mod tests;
