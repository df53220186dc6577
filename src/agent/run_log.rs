//! The `runs.json` file, which stores the last sequence number of each run of the agent.
//!
//! Because the file is separate from the spool, the agent can use it to detect missing records.
//! Records are missing if a spool file was removed, or if a manager is restored from a backup and
//! asks for records that the agent has already deleted.

use std::path::Path;
use std::time::Duration;

use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::model::{Epoch, Mono};
use crate::sys::clock;
use crate::sys::files::StateFile;
use crate::sys::journal::InFlight;

/// Maximum number of agent runs to remember. Beyond this limit, the runs with the fewest records
/// are dropped first. A full list takes about 70 KB.
///
/// Managers apply the same limit to their list of runs whose records have been deleted.
const RUNS_MAX: usize = 1000;
/// Interval at which the current run's last sequence number is saved.
pub const SAVE_EVERY: Duration = Duration::from_secs(60);
/// Maximum number of in-flight (sent but unacknowledged) record ranges to remember per agent run.
/// This allows two ranges per manager: one sent by the current agent process, and one by an earlier
/// process.
const IN_FLIGHT_MAX: usize = 16;

/// One run of the agent, from process start to exit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    pub epoch: Epoch,
    /// The run's ordinal number. Later runs have higher numbers.
    pub order: u64,
    /// The last sequence number that is known to have been written.
    pub last: u64,
    /// The ranges of records that this process has sent, but that managers have not acknowledged
    /// yet.
    in_flight: Vec<InFlight>,
    /// The ranges of records that an earlier agent process had sent, but that were still
    /// unacknowledged when it exited.
    left_over: Vec<InFlight>,
}

object_fields!(InFlight: acknowledged, sent);
object_fields!(Run: epoch, order, last, left_over; in_flight);

/// The agent's runs, as saved in `runs.json`.
pub struct RunLog {
    file: StateFile,
    /// The agent's runs (one for each time it was started), oldest first.
    pub all: Vec<Run>,
    is_dirty: bool,
    save_at: Mono,
}

impl RunLog {
    /// Loads the list of the agent's runs from the data directory. A corrupt file is renamed and
    /// ignored.
    pub fn open(dir: &Path) -> Result<RunLog> {
        let file = StateFile::new(dir.join("runs.json"), "a list of runs");
        let runs = file.load()?.unwrap_or_default();
        Ok(RunLog { file, all: runs, is_dirty: false, save_at: clock::mono() })
    }

    /// Returns the ordinal number for a new run of the agent process.
    pub fn next_order(&self) -> u64 {
        self.all.last().map_or(1, |run| run.order + 1)
    }

    /// Records that a run has reached sequence number `last`, adding the run if it is new. If the
    /// list is then too long, the run with the fewest records is dropped.
    pub fn record_last_seq(&mut self, epoch: Epoch, order: u64, last: u64) {
        if let Some(run) = self.all.iter_mut().find(|run| run.epoch == epoch) {
            self.is_dirty |= last > run.last;
            run.last = last.max(run.last);
            return;
        }
        self.is_dirty = true;
        let index = self.all.partition_point(|run| run.order <= order);
        let run = Run { epoch, order, last, in_flight: Vec::new(), left_over: Vec::new() };
        self.all.insert(index, run);
        if self.all.len() > RUNS_MAX {
            let shortest = (0..RUNS_MAX).min_by_key(|index| self.all[*index].last);
            self.all.remove(shortest.unwrap_or(0));
        }
    }

    /// Records that the spool's files for a run of an earlier process end at `last`.
    ///
    /// The saved ranges can be [`SAVE_EVERY`] old. If the run had a manager, any later record may
    /// have been sent too, so those records count as in flight.
    pub fn record_stored(&mut self, epoch: Epoch, order: u64, last: u64) {
        let run = self.all.iter_mut().find(|run| run.epoch == epoch);
        if let Some(run) = run.filter(|run| run.last < last && !run.left_over.is_empty()) {
            run.left_over.insert(0, InFlight { acknowledged: run.last, sent: last });
        }
        self.record_last_seq(epoch, order, last);
    }

    /// Returns whether the caller should save the list of runs now. If so, marks the list as saved
    /// and schedules the next save.
    pub fn take_save_due(&mut self, now: Mono) -> bool {
        let is_due = self.is_dirty && now >= self.save_at;
        if is_due {
            self.is_dirty = false;
            self.save_at = now.after(SAVE_EVERY);
        }
        is_due
    }

    /// Marks the run log as unsaved, and makes the next save due immediately.
    pub fn mark_unsaved(&mut self) {
        self.is_dirty = true;
        self.save_at = Mono(0);
    }

    /// Sets the ranges of records in `epoch` that have been sent but not yet acknowledged.
    pub fn set_in_flight(&mut self, epoch: Epoch, in_flight: Vec<InFlight>) {
        let Some(run) = self.all.iter_mut().find(|run| run.epoch == epoch) else { return };
        let is_first_manager = run.in_flight.is_empty() && !in_flight.is_empty();
        run.in_flight = in_flight;
        // After a restart, `record_stored` needs to know that the run had a manager.
        if is_first_manager {
            self.mark_unsaved();
        }
    }

    /// Returns the ranges of records in `epoch` that have been sent to managers but not yet
    /// acknowledged.
    pub fn in_flight(&self, epoch: Epoch) -> Vec<InFlight> {
        let run = self.all.iter().find(|run| run.epoch == epoch);
        run.map(Run::all_in_flight).unwrap_or_default()
    }

    /// Returns the file and a snapshot of its content, so that the caller can write it
    /// without holding a lock.
    pub fn snapshot(&self) -> (StateFile, Vec<Run>) {
        let runs = self.all.iter().map(|run| Run { left_over: run.all_in_flight(), ..run.clone() });
        (self.file.clone(), runs.collect())
    }
}

impl Run {
    /// Returns the ranges of records that have been sent but not acknowledged. Ranges from this run
    /// of the agent come first, followed by those left over from earlier runs.
    fn all_in_flight(&self) -> Vec<InFlight> {
        let mut all = self.in_flight.clone();
        all.extend(self.left_over.iter().filter(|range| !self.in_flight.contains(range)));
        all.truncate(IN_FLIGHT_MAX);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(runs: &RunLog) {
        let (file, runs) = runs.snapshot();
        file.save(&runs).unwrap();
    }

    fn ends(runs: &RunLog) -> Vec<(u64, u64)> {
        runs.all.iter().map(|r| (r.epoch.0, r.last)).collect()
    }

    #[test]
    fn the_longest_and_latest_runs_are_kept_with_their_last_numbers() {
        let dir = tempfile::tempdir().unwrap();
        let mut runs = RunLog::open(dir.path()).unwrap();
        assert_eq!(runs.next_order(), 1);
        for (order, last) in [(2, 10), (2, 9), (1, 5)] {
            runs.record_last_seq(Epoch(order + 5), order, last);
        }
        assert_eq!(ends(&runs), [(6, 5), (7, 10)]);
        write(&runs);
        let mut again = RunLog::open(dir.path()).unwrap();
        assert_eq!(again.all, runs.all);
        assert_eq!(again.next_order(), 3);
        // An agent that keeps crashing does not forget the longer runs before.
        for order in 3..1200 {
            again.record_last_seq(Epoch(order + 5), order, 1);
        }
        assert_eq!(again.all.len(), RUNS_MAX);
        assert_eq!(ends(&again)[..3], [(6, 5), (7, 10), (207, 1)]);
        assert_eq!(again.next_order(), 1200);
        write(&again);
        assert_eq!(RunLog::open(dir.path()).unwrap().all, again.all);
    }

    #[test]
    fn records_that_were_being_sent_are_known_after_a_restart() {
        let part = |acknowledged, sent| InFlight { acknowledged, sent };
        let dir = tempfile::tempdir().unwrap();
        let mut runs = RunLog::open(dir.path()).unwrap();
        runs.record_last_seq(Epoch(7), 1, 90);
        runs.set_in_flight(Epoch(7), vec![part(5, 9)]);
        runs.set_in_flight(Epoch(7), vec![part(6, 9)]);
        write(&runs);
        let mut again = RunLog::open(dir.path()).unwrap();
        assert_eq!(again.in_flight(Epoch(7)), [part(6, 9)]);
        // These go to another manager; the first has not connected again.
        again.set_in_flight(Epoch(7), vec![part(20, 30)]);
        assert_eq!(again.in_flight(Epoch(7)), [part(20, 30), part(6, 9)]);
    }

    #[test]
    fn a_damaged_list_of_runs_is_renamed() {
        let dir = tempfile::tempdir().unwrap();
        let mut runs = RunLog::open(dir.path()).unwrap();
        runs.record_last_seq(Epoch(7), 1, 10);
        write(&runs);
        let path = dir.path().join("runs.json");
        let whole = std::fs::read(&path).unwrap();
        for bytes in [&[][..], &whole[..whole.len() / 2], &vec![0; whole.len()]] {
            std::fs::write(&path, bytes).unwrap();
            assert_eq!(RunLog::open(dir.path()).unwrap().all, []);
            assert!(!path.exists() && dir.path().join("runs.json.bad").exists());
        }
    }
}
