//! Checks that each manager has stored each result of its agents once.

use std::collections::BTreeMap;
use std::time::Duration;

use super::stored::deleted;
use super::{CheckResult, Fleet};
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Mono, Name, Sample, Wall};
use crate::sys::clock;

/// A crash may lose results that are younger than this.
const CRASH_LOSS_MAX: Duration = Duration::from_secs(1);
/// All managers must have stored a result within this time.
const STORED_WITHIN: Duration = Duration::from_mins(1);

/// Identifies a result among those of one agent.
pub type Key = (Name, Wall, u64);

fn key(result: Sample) -> Key {
    (result.target, result.at, result.us)
}

/// The results of one agent, with the run and the time in which each was recorded.
#[derive(Debug, Clone, Default)]
pub struct AgentResults(
    pub(super) BTreeMap<Key, (Epoch, Mono)>,
    /// The number of further results of that run with the same key. A heartbeat's poll takes no
    /// time, so two can be alike.
    BTreeMap<Key, u32>,
);

impl AgentResults {
    /// Adds results that were recorded now.
    pub fn add(&mut self, results: Vec<Sample>, run: Epoch, now: Mono) {
        for key in results.into_iter().map(key) {
            if self.0.insert(key.clone(), (run, now)).is_some_and(|(earlier, _)| earlier == run) {
                *self.1.entry(key).or_default() += 1;
            }
        }
    }

    /// Adds a result that a rollback erases. The erased period takes no simulated time, so a probe
    /// that starts just afterwards can have the same key.
    pub fn add_erased(&mut self, result: Sample) {
        *self.1.entry(key(result)).or_default() += 1;
    }

    /// Discards the results that a crash at `now` may have lost.
    pub fn crash(&mut self, now: Mono) {
        self.0.retain(|_, (_, made)| made.after(CRASH_LOSS_MAX) <= now);
    }
}

/// The number of times that a manager has stored each result of a run.
#[derive(Debug, Clone, Default)]
pub struct Counts {
    times: BTreeMap<Key, u32>,
    /// The number of records that gaps, summaries and deletions account for.
    accounted: u64,
    /// The number of results that are not stored, although no fault has lost them.
    missing: u64,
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
    /// Checks that manager `m` has stored each agent's results once, from their first connection
    /// on. A result may be missing only if a fault has lost it, or its run accounts for it.
    pub(crate) fn check_stored_results(
        &self,
        m: usize,
        mut stored: BTreeMap<Epoch, Counts>,
    ) -> CheckResult {
        let (now, truth) = (clock::mono(), &self.truth);
        for run in deleted(&self.managers[m].dir) {
            // Below the history limit, only whole runs are deleted, when there are too many.
            if self.history_limit < u64::MAX || run.deleted.last >= run.end.last {
                let counts = stored.entry(truth.record_times.run_of(run.run)).or_default();
                counts.accounted += run.deleted.last;
            }
        }
        let lost = &truth.managers[m].lost;
        for (a, agent) in truth.agents.iter().enumerate() {
            let Some(since) = agent.met.get(&m) else { continue };
            let is_due = |made: Mono| made >= *since && made.after(STORED_WITHIN) <= now;
            for (key, &(run, made)) in agent.made.0.iter().filter(|(_, (_, made))| is_due(*made)) {
                let counts = stored.entry(run).or_default();
                // Whether the agent and the manager may have been unable to compare their copies.
                let is_ambiguous = truth.has_small_spool
                    || Some(made) <= agent.full_at
                    || agent.lost.has_file_of(run)
                    || self.history_limit < u64::MAX
                    || lost.has(run, made);
                let may_repeat =
                    || is_ambiguous && truth.record_times.forks_of(run).next().is_some();
                let may_lack = agent.lost.has(run, made)
                    || (lost.has_file_of(run) && lost.has(run, made))
                    || (is_ambiguous && truth.forgotten.contains(&(m, run)));
                let times = counts.times.get(key).copied().unwrap_or(0);
                counts.missing += u64::from(times == 0 && !may_lack);
                let Counts { missing, accounted, .. } = *counts;
                let recorded = 1 + agent.made.1.get(key).copied().unwrap_or(0);
                if (times > recorded && !may_repeat()) || missing > accounted {
                    return Err(format!(
                        "manager {m} has {key:?} of epoch {run} of agent {a}, made at {made:?}, {times} times; {missing} are missing, and it accounts for {accounted}"
                    ));
                }
            }
        }
        Ok(())
    }
}

#[test]
fn an_erased_result_allows_one_more_copy_of_its_own_key_and_requires_none() {
    let _time = clock::simulated::start(1);
    let [erased, other] = ["db", "web"].map(|name| {
        crate::agent::simulated::sample(
            &name.parse().unwrap(),
            Duration::ZERO,
            None,
            Duration::ZERO,
        )
    });
    let mut results = AgentResults::default();
    results.add_erased(erased.clone());
    assert!(results.0.is_empty());
    results.add(vec![erased.clone(), other.clone()], Epoch(1), Mono(0));
    assert_eq!(results.1.get(&key(erased)), Some(&1));
    assert_eq!(results.1.get(&key(other)), None);
}
