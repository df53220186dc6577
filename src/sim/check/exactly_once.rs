//! Checks that each manager has stored each result of its agents once.

use std::collections::BTreeMap;
use std::time::Duration;

use super::stored::deleted;
use super::{Fleet, Found};
use crate::model::record::{Body, Record};
use crate::model::{Mono, Name, Sample, Wall};
use crate::sys::clock;

/// A crash may cost the results of this time.
const CRASH_COSTS: Duration = Duration::from_secs(1);
/// A result is stored by all managers after this time.
const STORED_WITHIN: Duration = Duration::from_secs(60);

/// What tells a result from others of the same agent.
pub type Key = (Name, Wall, u64);

fn key(result: Sample) -> Key {
    (result.target, result.at, result.us)
}

/// The results of one agent, and when each was recorded.
#[derive(Debug, Clone, Default)]
pub struct Made(pub(super) BTreeMap<Key, Mono>);

impl Made {
    /// Adds results that were recorded now.
    pub fn add(&mut self, results: Vec<Sample>, now: Mono) {
        self.0.extend(results.into_iter().map(|result| (key(result), now)));
    }

    /// The agent has ended.
    pub fn crash(&mut self, now: Mono) {
        self.0.retain(|_, made| made.after(CRASH_COSTS) <= now);
    }
}

/// How often a manager has each result of an agent.
#[derive(Debug, Clone, Default)]
pub struct Counts {
    times: BTreeMap<Key, u32>,
    /// So many records are in gaps and summaries, or were deleted.
    told: u64,
}

impl Counts {
    /// Counts the result on this line, if it has one.
    pub fn add(&mut self, line: &[u8]) {
        match Record::parse(line) {
            Ok(Record { body: Body::Result(sample), .. }) => {
                *self.times.entry(key(sample)).or_default() += 1;
            }
            Ok(record) if record.body.gap_reason().is_some() => self.told += record.span().count(),
            _ => {}
        }
    }
}

impl Fleet {
    /// Checks the results that manager `m` has stored of each agent. It has to have all since it met
    /// the agent, unless the agent may have lost some. If the disk of either was full, it has to tell how
    /// many are missing.
    pub fn look_at_results(&self, m: usize, stored: &mut [Counts]) -> Found {
        let now = clock::mono();
        for run in deleted(&self.managers[m].dir) {
            // There may be too many runs, but nothing else is a reason to delete below the limit.
            let is_due = run.deleted.last >= run.end.last;
            let owner = self.truth.owner.get(&run.run).filter(|_| is_due);
            let owner = owner.and_then(|a| stored.get_mut(*a));
            owner.into_iter().for_each(|stored| stored.told += run.deleted.last);
        }
        for (a, (agent, stored)) in self.truth.agents.iter().zip(stored).enumerate() {
            // If it was put back, it can't compare what it has summarised since then.
            let was_put_back = self
                .truth
                .forgotten
                .iter()
                .any(|(of, epoch)| *of == m && self.truth.owner.get(epoch) == Some(&a));
            let may_lack = agent.lossy || self.truth.little_room || agent.was_full && was_put_back;
            let Some(since) = agent.met.get(&m).filter(|_| !may_lack) else { continue };
            let is_due = |made: &Mono| made >= since && made.after(STORED_WITHIN) <= now;
            let mut missing = 0;
            for (key, _) in agent.made.0.iter().filter(|(_, made)| is_due(made)) {
                let times = stored.times.get(key).copied().unwrap_or(0);
                missing += u64::from(times == 0);
                if times > 1 || missing > stored.told {
                    let told = stored.told;
                    return Err(format!(
                        "manager {m} has {key:?} of agent {a} {times} times; {missing} are missing, and it tells of {told}"
                    ));
                }
            }
        }
        Ok(())
    }
}
