//! Checks that each manager has stored each result of its agents once.

use std::collections::BTreeMap;
use std::time::Duration;

use super::stored::deleted;
use super::{CheckResult, Fleet};
use crate::model::record::{Body, Record};
use crate::model::{Mono, Name, Sample, Wall};
use crate::sys::clock;

/// A crash may lose results that are younger than this.
const CRASH_LOSS_MAX: Duration = Duration::from_secs(1);
/// All managers must have stored a result within this time.
const STORED_WITHIN: Duration = Duration::from_secs(60);

/// Identifies a result among those of one agent.
pub type Key = (Name, Wall, u64);

fn key(result: Sample) -> Key {
    (result.target, result.at, result.us)
}

/// The results of one agent, and when each was recorded.
#[derive(Debug, Clone, Default)]
pub struct AgentResults(pub(super) BTreeMap<Key, Mono>);

impl AgentResults {
    /// Adds results that were recorded now.
    pub fn add(&mut self, results: Vec<Sample>, now: Mono) {
        self.0.extend(results.into_iter().map(|result| (key(result), now)));
    }

    /// Discards the results that a crash at `now` may have lost.
    pub fn crash(&mut self, now: Mono) {
        self.0.retain(|_, made| made.after(CRASH_LOSS_MAX) <= now);
    }
}

/// The number of times that a manager has stored each result of an agent.
#[derive(Debug, Clone, Default)]
pub struct Counts {
    times: BTreeMap<Key, u32>,
    /// The number of records that gaps, summaries and deletions account for.
    accounted: u64,
}

impl Counts {
    /// Counts the result on this line, if it has one.
    pub fn add(&mut self, line: &[u8]) {
        match Record::parse(line) {
            Ok(Record { body: Body::Result(sample), .. }) => {
                *self.times.entry(key(sample)).or_default() += 1;
            }
            Ok(record) if record.body.gap_reason().is_some() => {
                self.accounted += record.span().count()
            }
            _ => {}
        }
    }
}

impl Fleet {
    /// Checks that manager `m` has stored each agent's results since their first connection, unless
    /// the agent may have lost some. Results lost to a full disk must be accounted for.
    pub fn check_stored_results(&self, m: usize, stored: &mut [Counts]) -> CheckResult {
        let now = clock::mono();
        for run in deleted(&self.managers[m].dir) {
            // Below the history limit, only whole runs are deleted, when there are too many.
            let is_due = run.deleted.last >= run.end.last;
            let owner = self.truth.owner.get(&run.run).filter(|_| is_due);
            let owner = owner.and_then(|a| stored.get_mut(*a));
            owner.into_iter().for_each(|stored| stored.accounted += run.deleted.last);
        }
        for (a, (agent, stored)) in self.truth.agents.iter().zip(stored).enumerate() {
            // After a rollback, the agent can't compare records that it has since summarised.
            let was_restored = self
                .truth
                .forgotten
                .iter()
                .any(|(of, epoch)| *of == m && self.truth.owner.get(epoch) == Some(&a));
            let may_lack =
                agent.lossy || self.truth.has_small_spool || agent.was_full && was_restored;
            let Some(since) = agent.met.get(&m).filter(|_| !may_lack) else { continue };
            let is_due = |made: &Mono| made >= since && made.after(STORED_WITHIN) <= now;
            let mut missing = 0;
            for (key, _) in agent.made.0.iter().filter(|(_, made)| is_due(made)) {
                let times = stored.times.get(key).copied().unwrap_or(0);
                missing += u64::from(times == 0);
                if times > 1 || missing > stored.accounted {
                    let accounted = stored.accounted;
                    return Err(format!(
                        "manager {m} has {key:?} of agent {a} {times} times; {missing} are missing, and it tells of {accounted}"
                    ));
                }
            }
        }
        Ok(())
    }
}
