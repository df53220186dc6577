//! Remembers when the manager was stopped or asleep, since no agent could reach it then.
//!
//! A manager leaves no note when it stops. It saves the current time while an agent is unresponsive,
//! and otherwise the last stored record shows until when it ran.

use std::time::Duration;

use crate::base::json::object_fields;
use crate::manager::evaluate::timeline::keep_latest;
use crate::manager::gate::delays;
use crate::model::Wall;
use crate::model::maintenance::Span;

const PERIODS_MAX: usize = 64;
/// An agent that has sent nothing for this long has missed a keepalive.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stops {
    /// The start and end of each stop, oldest first. The first begins at zero.
    periods: Vec<(Wall, Wall)>,
    /// The latest time at which the manager is known to have been running.
    pub running_at: Wall,
    pub started_at: Wall,
    saved_at: Option<Wall>,
}

times!(Stops: periods, running_at, started_at, saved_at);
object_fields!(Stops: periods, running_at; started_at, saved_at);

impl Stops {
    /// Continues the `saved` stops of an earlier run.
    pub fn start(saved: Stops, now: Wall) -> Stops {
        let mut stops = Stops { started_at: now, saved_at: None, ..saved };
        stops.resume(now);
        stops
    }

    /// Records that the manager has started or woken up.
    pub fn resume(&mut self, now: Wall) {
        self.periods.push((self.running_at.min(now), now));
        keep_latest(&mut self.periods, PERIODS_MAX);
        self.running_at = now;
    }

    /// Records that the previous run of the manager was still in contact with an agent at `at`.
    pub fn shorten_last(&mut self, at: Wall) {
        if let Some((from, until)) = self.periods.last_mut() {
            *from = at.max(*from).min(*until);
        }
    }

    /// Records that the manager is running, and returns whether to save that. The saves become rarer
    /// the longer ago the `contacts` with unresponsive agents are.
    pub fn advance(&mut self, contacts: impl Iterator<Item = Wall>, now: Wall) -> bool {
        self.running_at = now;
        let ages = contacts.map(|at| now.since(at)).filter(|age| *age >= UNRESPONSIVE_AFTER);
        let is_due =
            ages.min().is_some_and(|age| self.saved_at.is_none_or(|at| now.since(at) >= age / 4));
        if is_due {
            self.saved_at = Some(now);
        }
        is_due
    }

    /// Returns for how long the manager was stopped during `span`.
    pub fn within(&self, span: Span) -> Duration {
        let periods = self.periods.iter().map(|&(from, until)| Span { from, until });
        periods.filter_map(|stop| stop.overlap(span)).map(|stop| stop.length()).sum()
    }

    /// Returns whether the manager was stopped for most of `span`, or of its part up to now.
    pub fn cover_most(&self, span: Span) -> bool {
        self.within(span) > span.until.min(self.running_at).since(span.from) / 2
    }

    /// Returns whether a stop explains a disconnection during `span`, given the time to reconnect.
    pub fn explain(&self, span: Span) -> bool {
        let stopped = self.within(span);
        self.cover_most(span) || (!stopped.is_zero() && span.length() < stopped + delays::RECONNECT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::LinkState;
    use crate::manager::board::tests::at;

    /// Returns the stops of a manager that first started at second 0, and was stopped in `periods`.
    fn stopped(periods: &[(u64, u64)]) -> Stops {
        let mut stops = Stops::start(Stops::default(), at(0));
        for &(from, until) in periods {
            stops.advance(std::iter::empty(), at(from));
            stops = Stops::start(stops, at(until));
        }
        stops
    }

    #[test]
    fn an_agent_gets_longer_to_reconnect_the_longer_the_manager_was_stopped() {
        for (what, periods, last_seen, expected) in [
            ("a quick restart during a cut", &[(998, 1000)][..], Some(975), (1022, 975)),
            ("an agent that has been away for long", &[(970, 1000)], Some(100), (1050, 100)),
            ("a long stop", &[(500, 1000)], Some(495), (1060, 1000)),
            ("a quick restart after one", &[(500, 990), (998, 1000)], Some(495), (1060, 1000)),
            ("an agent that has never connected", &[(998, 1000)], None, (1060, 1000)),
        ] {
            let stops = stopped(periods);
            let link =
                LinkState { since: at(1000), last_seen: last_seen.map(at), ..LinkState::default() };
            let first = (1000..1100).find_map(|now| Some((now, link.away_since(&stops, at(now))?)));
            assert_eq!(first, Some((expected.0, at(expected.1))), "{what}");
        }
    }

    #[test]
    fn the_time_is_saved_only_while_an_agent_is_unresponsive_and_ever_more_rarely() {
        let mut stops = stopped(&[]);
        assert!(!(1..1000).any(|now| stops.advance([at(now - now % 10)].into_iter(), at(now))));
        let mut saves = vec![1000];
        for now in 1000..1000 + 86_400 {
            if stops.advance([at(1000), at(now)].into_iter(), at(now)) {
                saves.push(now);
            }
        }
        assert_eq!(saves[1..4], [1015, 1020, 1027]);
        assert_eq!(saves.len(), 31);
    }
}
