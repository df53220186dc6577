//! Tracks whether conclusive results still arrive, which the manager requires before it reports
//! that it is alive.

use std::time::Duration;

use super::rows::Rows;
use crate::manager::evaluate::row::stale_after;
use crate::model::Wall;

#[derive(Debug, Default)]
pub(super) struct ResultFlow {
    /// When the last result arrived that showed a target to be up or down.
    last_at: Wall,
    /// The shortest probe interval of the targets that produce such results.
    shortest_interval: Duration,
    /// Whether every target is paused, so that no results are expected.
    is_paused: bool,
}

times!(ResultFlow: last_at; shortest_interval, is_paused);

impl ResultFlow {
    /// Stops expecting results from the targets that are paused.
    pub fn set_rows(&mut self, rows: &Rows) {
        let all = rows.all().map(|row| &rows[row]);
        let has_paused = all.clone().any(|row| row.is_paused());
        let shortest = all.filter(|row| !row.is_paused()).map(|row| row.target.interval).min();
        self.is_paused = has_paused && shortest.is_none();
        if let Some(shortest) = shortest.filter(|_| has_paused) {
            self.shortest_interval = self.shortest_interval.max(shortest);
        }
    }

    /// Records the arrival of a conclusive result. `interval` is its target's probe interval, or
    /// `None` if the result is part of a backlog or its target is unknown.
    pub fn record(&mut self, interval: Option<Duration>, now: Wall) {
        if let Some(interval) = interval
            && (interval < self.shortest_interval || !self.is_flowing(now))
        {
            self.shortest_interval = interval;
        }
        self.last_at = now;
    }

    /// Returns whether results arrive at the expected rate.
    pub fn is_flowing(&self, now: Wall) -> bool {
        self.is_paused || now.since(self.last_at) < stale_after(self.shortest_interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::at;

    #[test]
    fn the_fastest_target_sets_the_pace_until_its_results_stop() {
        let hour = Some(Duration::from_hours(1));
        let mut flow = ResultFlow::default();
        flow.record(Some(Duration::from_secs(10)), at(0));
        flow.record(hour, at(1));
        assert!(flow.is_flowing(at(20)));
        assert!(!flow.is_flowing(at(600)));
        flow.record(hour, at(600));
        assert!(flow.is_flowing(at(4000)));
    }
}
