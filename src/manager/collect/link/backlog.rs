//! Counts the results that an agent saved while it had no contact with this manager.

use std::time::Duration;

use crate::base::time_zone::Zone;
use crate::base::units::pluralize;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Wall};

/// A backlog is reported only if it began at least this long ago, so that a flapping link doesn't
/// flood the log. That doesn't apply to the first one after the manager has started.
const REPORTED_AGE_MIN: Duration = Duration::from_secs(20);

/// The saved results that have arrived so far. If the link fails, the next session continues the count.
#[derive(Default)]
pub(super) struct Backlog {
    /// The agent's newest record at the time when it connected, until that record arrives.
    pub end: Option<(Epoch, u64)>,
    results: u64,
    /// The times of the first and the last result.
    period: Option<(Wall, Wall)>,
    is_later: bool,
}

impl Backlog {
    /// Counts a new record, whose times `manager_time` converts to the manager's clock. If that
    /// completes a backlog that is worth reporting, returns the words to follow "agent NAME".
    pub(super) fn count(
        &mut self,
        epoch: Epoch,
        record: &Record,
        manager_time: impl Fn(Wall) -> Wall,
        now: Wall,
        zone: &Zone,
    ) -> Option<String> {
        let (last_epoch, last_seq) = self.end?;
        match &record.body {
            _ if epoch == last_epoch && record.span().first > last_seq => {}
            Body::Result(_) => self.add(1, manager_time(record.at), manager_time(record.at)),
            Body::Summary { of, .. } => {
                for summary in of {
                    self.add(summary.count, manager_time(summary.from), manager_time(summary.to));
                }
            }
            _ => {}
        }
        if epoch != last_epoch || record.seq < last_seq {
            return None;
        }

        let done = std::mem::replace(self, Backlog { is_later: true, ..Backlog::default() });
        let (from, to) = done.period?;
        if done.is_later && now.since(from) < REPORTED_AGE_MIN {
            return None;
        }
        let results = pluralize(done.results.try_into().unwrap_or(usize::MAX), "saved result");
        let period = zone.local(from).through(zone.local(to));
        // Today's date would push the end of the period out of the live view.
        let today = format!("{} ", zone.local(now).date());
        Some(format!("sent {results} from {}", period.trim_prefix(&today)))
    }

    fn add(&mut self, results: u64, from: Wall, to: Wall) {
        self.results = self.results.saturating_add(results);
        let (first, last) = self.period.unwrap_or((from, to));
        self.period = Some((first.min(from), last.max(to)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::record::TargetSummary;

    /// Delivers record `seq` of a run at second `now`. It stands for two results at second `at`.
    fn deliver(backlog: &mut Backlog, run: u64, seq: u64, at: u64, now: u64) -> Option<String> {
        let at = Wall(at * 1000);
        let of = vec![TargetSummary::from_results("web".parse().unwrap(), &[(at, 1), (at, 1)])];
        let record = Record { seq, at, body: Body::Summary { first: seq, of } };
        backlog.count(Epoch(run), &record, |at| at, Wall(now * 1000), &Zone::default())
    }

    #[test]
    fn a_backlog_is_reported_once_with_the_results_of_all_runs() {
        let mut backlog = Backlog { end: Some((Epoch(2), 2)), ..Backlog::default() };
        assert_eq!(deliver(&mut backlog, 1, 9, 1, 10), None);
        assert_eq!(deliver(&mut backlog, 2, 1, 3, 10), None);
        let line = deliver(&mut backlog, 2, 2, 5, 10);
        assert_eq!(line.unwrap(), "sent 6 saved results from 00:00:01 to 00:00:05 UTC");
        assert_eq!(deliver(&mut backlog, 2, 3, 11, 11), None);
    }

    #[test]
    fn new_results_and_short_interruptions_are_not_reported() {
        let mut backlog = Backlog { end: Some((Epoch(1), 1)), ..Backlog::default() };
        assert_eq!(deliver(&mut backlog, 1, 2, 10, 10), None);
        for (seq, at, now, is_reported) in [(3, 20, 39, false), (4, 40, 60, true)] {
            backlog.end = Some((Epoch(1), seq));
            assert_eq!(deliver(&mut backlog, 1, seq, at, now).is_some(), is_reported);
        }
    }
}
