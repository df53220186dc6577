//! Tracks whether conclusive results still arrive, which the manager requires before it reports
//! that it is alive.

use std::time::Duration;

use crate::manager::evaluate::row::stale_after;
use crate::model::Wall;

#[derive(Debug, Default)]
pub(super) struct ResultFlow {
    /// When the last result arrived that showed a target to be up or down.
    last_at: Wall,
    /// The shortest probe interval of the targets that produce such results.
    shortest_interval: Duration,
}

impl ResultFlow {
    /// Records the arrival of a conclusive result. `interval` is its target's probe interval, or
    /// `None` if the result is part of a backlog or its target is unknown.
    pub fn record(&mut self, interval: Option<Duration>, now: Wall) {
        if let Some(interval) = interval {
            if interval < self.shortest_interval || !self.is_flowing(now) {
                self.shortest_interval = interval;
            }
        }
        self.last_at = now;
    }

    /// Returns whether results arrive at the expected rate.
    pub fn is_flowing(&self, now: Wall) -> bool {
        now.since(self.last_at) < stale_after(self.shortest_interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::at;

    #[test]
    fn the_fastest_target_sets_the_pace_until_its_results_stop() {
        let hour = Some(Duration::from_secs(3600));
        let mut flow = ResultFlow::default();
        flow.record(Some(Duration::from_secs(10)), at(0));
        flow.record(hour, at(1));
        assert!(flow.is_flowing(at(20)));
        assert!(!flow.is_flowing(at(600)));
        flow.record(hour, at(600));
        assert!(flow.is_flowing(at(4000)));
    }
}
