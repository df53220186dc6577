//! Checks how quickly managers display results and acknowledge records.

use std::time::Duration;

use super::super::operator::number;
use super::exactly_once::Key;
use super::{CheckResult, Fleet};
use crate::model::{Mono, micros};
use crate::sys::clock;

/// How long a record may remain unacknowledged on a working connection. A manager syncs successful
/// results once a minute, and a slow disk takes up to 10 s more.
const ACKED_WITHIN: Duration = Duration::from_secs(72);
/// A manager must notice within this time that its disk works again.
const TRIED_WITHIN: Duration = Duration::from_secs(10);
/// A board must show an agent's latest result within this time, whatever the state of the disk.
const SHOWN_WITHIN: Duration = Duration::from_secs(12);
/// How long a connection has to be quick before its board is checked, in microseconds.
const SETTLED_US: u64 = 30_000_000;

impl Fleet {
    /// Checks that boards show the latest results promptly, even while a manager's disk fails or is
    /// slow.
    pub(crate) fn check_boards(&self) -> CheckResult {
        let now = clock::mono();
        for (a, host) in self.agents.iter().enumerate().filter(|(_, host)| host.program.is_some()) {
            let made = &self.truth.agents[a].made;
            for (m, wire) in self.wires[a].iter().enumerate() {
                let settled = Mono(now.0.saturating_sub(SETTLED_US));
                let manager = self.managers[m].program.as_ref();
                let Some(manager) = manager.filter(|_| wire.is_quick_since(settled)) else {
                    continue;
                };
                // Ignore the names, because the board shows a renamed target under its new one.
                let latest = manager.latest(&host.name);
                let is_shown = |(_, at, us): &Key| {
                    latest.iter().any(|(_, shown_at, shown_us)| (shown_at, shown_us) == (at, us))
                };
                let shown =
                    made.0.iter().filter(|(key, _)| is_shown(key)).map(|(_, (_, at))| at).max();
                let overdue = made.0.iter().filter(|(key, (_, at))| {
                    Some(at) > shown
                        && at.after(SHOWN_WITHIN) <= now
                        && !self.is_obsolete(a, key, &latest)
                });
                if let Some(due) = overdue.map(|(_, (_, at))| at).max() {
                    return Err(format!(
                        "the latest result of agent {a} on the board of manager {m} is of {shown:?}, and it has told of one of {due:?}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns whether an edit explains why a result of agent `a` is not among the `latest` that a
    /// board shows.
    fn is_obsolete(&self, a: usize, (name, at, _): &Key, latest: &[Key]) -> bool {
        let Some(t) = number(name) else { return false };
        let Some((_, shown_at, shown_us)) = latest.iter().find(|key| number(&key.0) == Some(t))
        else {
            // A board drops the results of a target that is paused or removed.
            return self.operator.was_withdrawn(t);
        };
        // An edit makes the agent record the results that it was holding back. The simulator misses
        // those, because the agent forgets their target in the same step.
        let mut known = self.truth.agents[a].made.0.keys();
        shown_at > at && !known.any(|(_, at, us)| (at, us) == (shown_at, shown_us))
    }

    /// Checks that a manager with a working disk acknowledges records soon, if its connection has
    /// been quick for a while. This holds even while the agent's disk fails.
    pub(crate) fn check_acknowledgements(&self) -> CheckResult {
        let now = clock::mono();
        for (a, host) in self.agents.iter().enumerate() {
            let Some(agent) = &host.program else { continue };
            for (m, wire) in self.wires[a].iter().enumerate() {
                let acked = |epoch| self.truth.acked_ever.get(&(m, epoch)).copied().unwrap_or(0);
                let disk = &self.managers[m];
                let works = disk.disk_fails_until.is_none()
                    && disk.disk_repaired_at.after(TRIED_WITHIN) <= now;
                let mut ranges = agent.ranges_for(&self.managers[m].name);
                let current = ranges.pop().map(|(range, _)| range.epoch);
                let behind = ranges.iter().any(|(range, _)| acked(range.epoch) < range.last);
                // The wait for a sync begins when a record arrives, which a stalled connection delays.
                let long_ago = Mono(now.0.saturating_sub(micros(ACKED_WITHIN)));
                if !works || behind || !wire.is_quick_since(long_ago) {
                    continue;
                }
                let acked = current.map_or(0, acked);
                let due = self.truth.record_times.last_before(agent.epoch(), long_ago);
                if let Some(due) = due.filter(|due| *due > acked) {
                    return Err(format!(
                        "agent {a} has recorded {due} long ago, and manager {m}, which is connected, has {acked}"
                    ));
                }
            }
        }
        Ok(())
    }
}
