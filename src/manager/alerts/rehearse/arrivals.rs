//! The records of all agents in the order in which they came to the manager, and its connections to them.
//!
//! Always: memory does not depend on the size of the histories.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::path::{Path, PathBuf};
use std::thread::{self, Scope};
use std::time::Duration;

use crate::base::error::Result;
use crate::manager::board::LinkState;
use crate::manager::store::agent_state::{AgentState, Away};
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::replay;
use crate::model::config::Fleet;
use crate::model::maintenance::Span;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Name, Wall};

/// A record, and when it came.
pub struct Came {
    pub at: Wall,
    /// How far the agent's clock was ahead then, in ms.
    pub ahead_ms: i64,
    pub epoch: Epoch,
    pub record: Record,
}

struct AgentRecords {
    agent: Name,
    dir: PathBuf,
    clocks: Clocks,
    /// When there was no connection, oldest first.
    away: Vec<Away>,
}

pub struct Arrivals {
    /// When connections came and went, in order.
    pub links: Vec<(Wall, Name, LinkState)>,
    histories: Vec<AgentRecords>,
    read: Span,
}

impl Arrivals {
    /// The records of `read`, of the agents of a fleet.
    pub fn new(data: &Path, fleet: &Fleet, read: Span) -> Result<Arrivals> {
        let mut histories = replay::histories(data)?;
        histories.retain(|(name, ..)| fleet.agents.iter().any(|agent| agent.name == *name));
        let history = |(agent, id, dir)| {
            let state = AgentState::load(data, &agent)?;
            let (clocks, away) = (Clocks::new(&state, id), state.away);
            Ok(AgentRecords { agent, dir, clocks, away })
        };
        let histories =
            histories.into_iter().map(history).collect::<Result<Vec<AgentRecords>>>()?;
        let mut links: Vec<_> = histories.iter().flat_map(AgentRecords::links).collect();
        links.retain(|(at, ..)| *at < read.until);
        links.sort_by(|a, b| (a.0, &a.1).cmp(&(b.0, &b.1)));
        let later = links.split_off(links.partition_point(|(at, ..)| *at < read.from));
        // How each connection was then.
        let earlier = links.into_iter().map(|(_, agent, link)| (agent, link));
        let earlier = earlier.collect::<BTreeMap<Name, LinkState>>().into_iter();
        let earlier = earlier.map(|(agent, link)| (read.from, agent, link));
        let mut links: Vec<_> = earlier.chain(later).collect();
        // Two machines may have had one name.
        links.dedup();
        Ok(Arrivals { links, histories, read })
    }

    /// Passes on all records, each with its agent.
    pub fn read(&self, mut each: impl FnMut(&Name, Came)) -> Result<()> {
        thread::scope(|scope| {
            let all = self.histories.iter().map(|history| history.read(scope, self.read));
            let mut all = all.collect::<Result<Vec<_>>>()?;
            let mut next = Vec::new();
            for records in &mut all {
                next.push(records.next().transpose()?);
            }
            let head = |(no, next): (usize, &Option<Came>)| Some(Reverse((next.as_ref()?.at, no)));
            let mut heads: BinaryHeap<_> = next.iter().enumerate().filter_map(head).collect();
            while let Some(Reverse((_, no))) = heads.pop() {
                let later = all[no].next().transpose()?;
                heads.extend(head((no, &later)));
                let came = std::mem::replace(&mut next[no], later);
                came.into_iter().for_each(|came| each(&self.histories[no].agent, came));
            }
            Ok(())
        })
    }
}

impl AgentRecords {
    fn links(&self) -> impl Iterator<Item = (Wall, Name, LinkState)> {
        self.away.iter().flat_map(|Away { from, until, text, .. }| {
            let (since, text) = (*from, text.clone());
            let gone = LinkState { since, text, ..LinkState::default() };
            let back = |since| LinkState { connected: true, since, ..LinkState::default() };
            let back = until.map(|at| (at, self.agent.clone(), back(at)));
            [(*from, self.agent.clone(), gone)].into_iter().chain(back)
        })
    }

    /// When something came that an agent had `at` then.
    fn came(&self, at: Wall) -> Wall {
        let away = self.away[..self.away.partition_point(|away| away.heard <= at)].last();
        away.and_then(|away| away.until).map_or(at, |until| at.max(until))
    }

    fn read<'s>(
        &'s self,
        scope: &'s Scope<'s, '_>,
        read: Span,
    ) -> Result<impl Iterator<Item = Result<Came>>> {
        let mut last = read.from;
        let mut came = move |(epoch, record): (Epoch, Record)| {
            let made = self.clocks.manager_time(epoch, record.seq, record.at);
            let took_us = if let Body::Result(sample) = &record.body { sample.us } else { 0 };
            let ended = made.after(Duration::from_micros(took_us));
            // What was made before it came before it.
            last = last.max(self.came(ended));
            let ahead_ms = record.at.0 as i64 - made.0 as i64;
            let came = Came { at: last.min(read.until), ahead_ms, epoch, record };
            read.contains(made).then_some(came)
        };
        let found = replay::read_ahead(scope, &self.dir, &self.clocks, read.from)?;
        Ok(found.filter_map(move |found| found.map(&mut came).transpose()))
    }
}
