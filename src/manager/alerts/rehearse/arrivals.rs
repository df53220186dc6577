//! Reconstructs the order in which records and connection changes reached the manager.
//!
//! Arrival times are not stored, so they are estimated: a record arrives when its probe ends, or,
//! if its agent was disconnected at the time, when the agent reconnects. The histories are merged
//! as streams, so memory use does not depend on their size.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::path::{Path, PathBuf};
use std::thread::{self, Scope};
use std::time::Duration;

use crate::base::error::Result;
use crate::base::sort::CompactSort;
use crate::fleet::Fleet;
use crate::manager::board::LinkState;
use crate::manager::store::agent_state::{AgentState, Disconnection};
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::replay;
use crate::model::maintenance::Span;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Name, Wall};

/// A record with the estimated time of its arrival at the manager.
pub struct Arrival {
    pub at: Wall,
    /// How far the agent's clock was ahead of the manager's, in milliseconds.
    pub ahead_ms: i64,
    pub epoch: Epoch,
    pub record: Record,
}

/// A change in the state of an agent's connection.
#[derive(PartialEq)]
pub struct LinkChange {
    pub at: Wall,
    pub agent: Name,
    pub state: LinkState,
}

/// The stored history of one agent.
struct AgentHistory {
    agent: Name,
    dir: PathBuf,
    clocks: Clocks,
    /// The periods without a connection, oldest first.
    disconnections: Vec<Disconnection>,
}

/// The records and connection changes that the manager received during a period.
pub struct Arrivals {
    /// The agents' connections and disconnections, in chronological order.
    pub link_changes: Vec<LinkChange>,
    histories: Vec<AgentHistory>,
    span: Span,
}

impl Arrivals {
    /// Finds the histories of the fleet's agents, and prepares to read the records within `span`.
    pub fn new(data: &Path, fleet: &Fleet, span: Span) -> Result<Arrivals> {
        let mut histories = Vec::new();
        for (agent, id, dir) in replay::histories(data)? {
            if fleet.agent(&agent).is_none() {
                continue;
            }
            let state = AgentState::load(data, &agent)?;
            let clocks = Clocks::new(&state, id);
            histories.push(AgentHistory { agent, dir, clocks, disconnections: state.away });
        }
        let link_changes = link_changes_within(&histories, span);
        Ok(Arrivals { link_changes, histories, span })
    }

    /// Calls `visit` with every record and the name of its agent, in order of arrival.
    pub fn for_each(&self, mut visit: impl FnMut(&Name, Arrival)) -> Result<()> {
        thread::scope(|scope| {
            let mut streams = Vec::new();
            for history in &self.histories {
                streams.push(history.read(scope, self.span)?);
            }

            // Merge the streams by arrival time (a k-way merge). `heads` holds the next record of
            // each stream, and `queue` orders the streams by that record.
            let mut heads = Vec::new();
            let mut queue = BinaryHeap::new();
            for (index, stream) in streams.iter_mut().enumerate() {
                let head = stream.next().transpose()?;
                if let Some(arrival) = &head {
                    queue.push(Reverse((arrival.at, index)));
                }
                heads.push(head);
            }

            while let Some(Reverse((_, index))) = queue.pop() {
                let next = streams[index].next().transpose()?;
                if let Some(arrival) = &next {
                    queue.push(Reverse((arrival.at, index)));
                }
                if let Some(arrival) = std::mem::replace(&mut heads[index], next) {
                    visit(&self.histories[index].agent, arrival);
                }
            }
            Ok(())
        })
    }
}

/// Returns the connection changes within `span`, in chronological order. To provide each agent's
/// initial state, its last change before `span` is included too, dated at the start of `span`.
fn link_changes_within(histories: &[AgentHistory], span: Span) -> Vec<LinkChange> {
    let mut all: Vec<_> = histories.iter().flat_map(AgentHistory::link_changes).collect();
    all.retain(|change| change.at < span.until);
    all.compact_sort_by(|a, b| (a.at, &a.agent).cmp(&(b.at, &b.agent)));
    let within = all.split_off(all.partition_point(|change| change.at < span.from));

    let mut initial = BTreeMap::new();
    for change in all {
        initial.insert(change.agent.clone(), LinkChange { at: span.from, ..change });
    }
    let mut changes: Vec<LinkChange> = initial.into_values().chain(within).collect();
    // Remove duplicates. They occur if several machines have used the same agent name, because each
    // of their histories lists the same connection changes.
    changes.dedup();
    changes
}

impl AgentHistory {
    /// Returns the agent's disconnects and reconnects, oldest first.
    fn link_changes(&self) -> Vec<LinkChange> {
        let mut changes = Vec::new();
        for Disconnection { heard, from, until, text, .. } in &self.disconnections {
            let state = LinkState {
                since: *from,
                last_seen: Some(*heard),
                last_error: text.clone(),
                ..LinkState::default()
            };
            changes.push(LinkChange { at: *from, agent: self.agent.clone(), state });
            if let Some(at) = *until {
                let state = LinkState { connected: true, since: at, ..LinkState::default() };
                changes.push(LinkChange { at, agent: self.agent.clone(), state });
            }
        }
        changes
    }

    /// Estimates when the manager received a record that was ready to be sent at `ready_at`.
    fn arrival_time(&self, ready_at: Wall) -> Wall {
        let begun = self.disconnections.partition_point(|period| period.heard <= ready_at);
        let reconnected_at = self.disconnections[..begun].last().and_then(|period| period.until);
        reconnected_at.map_or(ready_at, |at| at.max(ready_at))
    }

    /// Streams the records that were created within `span`, reading ahead on a thread in `scope`.
    fn read<'s>(
        &'s self,
        scope: &'s Scope<'s, '_>,
        span: Span,
    ) -> Result<impl Iterator<Item = Result<Arrival>>> {
        let period = Span::starting_at(span.from);
        let records = replay::read_ahead(scope, &self.dir, &self.clocks, period)?;
        let mut latest_arrival = span.from;
        Ok(records.filter_map(move |entry| {
            let (epoch, record) = match entry {
                Ok(entry) => entry,
                Err(error) => return Some(Err(error)),
            };
            let created_at = self.clocks.manager_time(epoch, record.seq, record.at);
            let duration_us = if let Body::Result(sample) = &record.body { sample.us } else { 0 };
            let ready_at = created_at.after(Duration::from_micros(duration_us));

            // Keep the arrival times monotonic, because an agent sends its records in order.
            latest_arrival = latest_arrival.max(self.arrival_time(ready_at));
            if !span.contains(created_at) {
                return None;
            }
            let ahead_ms = record.at.0 as i64 - created_at.0 as i64;
            Some(Ok(Arrival { at: latest_arrival.min(span.until), ahead_ms, epoch, record }))
        }))
    }
}
