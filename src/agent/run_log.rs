//! The `runs.json` file, which stores the last sequence number of each run of the agent.
//!
//! Because the file is separate from the spool, the agent can use it to detect missing records.
//! Records are missing if a spool file was removed, or if a manager is restored from a backup and
//! asks for records that the agent has already deleted.
//!
//! The file is also a write-ahead log of the records that are in flight. A manager may have stored
//! any of those, and a summary that it has in part is lost. After a restart, the agent therefore
//! needs to know them before any manager has connected. Each saved range reaches ahead of what was
//! sent, and is renewed when half of that margin is used, so that sending rarely waits for a save.
//!
//! A run's gap can be too short if the spool drops that run while this file can't be saved, and the
//! agent is then killed.

use std::path::Path;
use std::time::Duration;

use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::model::{Epoch, Mono};
use crate::sys::files::StateFile;
use crate::sys::journal::InFlight;

/// Maximum number of agent runs to remember. Beyond this limit, the runs with the fewest records
/// are dropped first. A full list takes about 70 KB.
///
/// Managers apply the same limit to their list of runs whose records have been deleted.
const RUNS_MAX: usize = 1000;
/// Interval at which the current run's last sequence number is saved, unless all managers keep up
/// with it. They then know that number, and a save would only wear out flash storage.
pub const SAVE_EVERY: Duration = Duration::from_mins(1);
/// How long records wait for their range to be saved. A disk that hangs must not stop delivery.
const SAVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of in-flight (sent but unacknowledged) record ranges to remember per agent run.
/// This allows two ranges per manager: one sent by the current agent process, and one by an earlier
/// process.
const IN_FLIGHT_MAX: usize = 16;

/// One run of the agent, from process start to exit.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Run {
    pub epoch: Epoch,
    /// The run's ordinal number. Later runs have higher numbers.
    pub order: u64,
    /// The last sequence number that is known to have been written.
    pub last: u64,
    /// The ranges of records that this process has sent, but that managers have not acknowledged
    /// yet.
    in_flight: Vec<InFlight>,
    /// The ranges of records that an earlier agent process may have sent without getting an
    /// acknowledgement.
    left_over: Vec<InFlight>,
    /// The number of records by which the saved ranges reach beyond `in_flight`. It is 0 until the
    /// run is about to be sent, because such records can't be summarised after a restart.
    margin: u64,
}

object_fields!(InFlight: acknowledged, sent);
object_fields!(Run: epoch, order, last, left_over; in_flight, margin);

/// The agent's runs, as saved in `runs.json`.
#[derive(Default)]
pub struct RunLog {
    file: StateFile,
    /// The agent's runs (one for each time it was started), oldest first.
    pub all: Vec<Run>,
    /// The runs as they are on disk.
    saved: Vec<Run>,
    is_save_due: bool,
    /// Since when a range of records has been waiting to be saved.
    requested_at: Option<Mono>,
    /// The [margin](Run::margin) of a run that is being sent.
    margin: u64,
    /// The last record of the current run that all managers have acknowledged.
    pub delivered: u64,
    /// The ended runs whose deletion waits for a save of their last sequence numbers.
    postponed: Vec<Epoch>,
    /// When to check next whether the managers keep up, and the record that they must have by then.
    next_check: (Mono, u64),
}

impl RunLog {
    /// Loads the list of the agent's runs from the data directory. A corrupt file is renamed and
    /// ignored. `margin` is the number of records that may be sent after each save.
    pub fn open(dir: &Path, margin: u64) -> Result<RunLog> {
        let file = StateFile::new(dir.join("runs.json"), "a list of runs");
        let all: Vec<Run> = file.load()?.unwrap_or_default();
        Ok(RunLog { file, saved: all.clone(), all, margin, ..RunLog::default() })
    }

    /// Returns the ordinal number for a new run of the agent process.
    pub fn next_order(&self) -> u64 {
        self.all.last().map_or(1, |run| run.order + 1)
    }

    /// Records that a run has reached sequence number `last`, adding the run if it is new. If the
    /// list is then too long, the run with the fewest records is dropped.
    pub fn record_last_seq(&mut self, epoch: Epoch, order: u64, last: u64) {
        if let Some(run) = self.all.iter_mut().find(|run| run.epoch == epoch) {
            run.last = last.max(run.last);
            return;
        }
        self.is_save_due = true;
        let index = self.all.partition_point(|run| run.order <= order);
        let run = Run { epoch, order, last, ..Run::default() };
        self.all.insert(index, run);
        if self.all.len() > RUNS_MAX {
            let shortest = (0..RUNS_MAX).min_by_key(|index| self.all[*index].last);
            self.all.remove(shortest.unwrap_or(0));
        }
    }

    /// Returns whether the file lacks the last sequence number of `epoch`.
    pub fn is_end_unsaved(&self, epoch: Epoch) -> bool {
        let last = |runs| find(runs, epoch).map_or(0, |run| run.last);
        last(&self.saved) < last(&self.all)
    }

    /// Postpones the deletion of a run until its end has been saved.
    pub fn postpone(&mut self, epoch: Epoch) {
        if let Err(index) = self.postponed.binary_search(&epoch) {
            self.postponed.insert(index, epoch);
        }
    }

    /// Returns the runs whose deletion was postponed, once the save has succeeded.
    pub fn take_deletable(&mut self) -> Vec<Epoch> {
        let must_wait = self.postponed.first().is_some_and(|run| self.is_end_unsaved(*run));
        if must_wait { Vec::new() } else { std::mem::take(&mut self.postponed) }
    }

    /// Makes a save due, because a new segment allows the previous one to be deleted.
    pub fn record_new_segment(&mut self) {
        self.is_save_due = true;
    }

    /// Makes a save due if a manager has been behind for [`SAVE_EVERY`]. `last` is the current run's
    /// last durable record.
    pub fn check_delivery(&mut self, last: u64, now: Mono) {
        let (check_at, expected) = self.next_check;
        if now >= check_at {
            self.is_save_due |= self.delivered < expected;
            self.next_check = (now.after(SAVE_EVERY), last);
        }
    }

    /// Sets the ranges of records in `epoch` that have been sent, or are about to be, but are not
    /// yet acknowledged. Returns whether the caller should start a save.
    pub fn set_in_flight(&mut self, epoch: Epoch, in_flight: Vec<InFlight>, now: Mono) -> bool {
        let Some(index) = self.all.iter().position(|run| run.epoch == epoch) else { return false };
        self.all[index].in_flight = in_flight;
        if self.is_covered(epoch, self.margin / 2) {
            return false;
        }
        // The following runs are sent next. Include them, so that short ones don't each need a save.
        self.all[index].margin = self.margin;
        let mut left = self.margin;
        for run in &mut self.all[index + 1..] {
            run.margin = run.margin.max(left);
            left = left.saturating_sub(run.last);
        }
        self.is_save_due = true;
        let is_new = self.requested_at.is_none();
        self.requested_at.get_or_insert(now);
        is_new
    }

    /// Returns whether the saved ranges cover the records of `epoch` that are in flight, and
    /// `ahead` more.
    fn is_covered(&self, epoch: Epoch, ahead: u64) -> bool {
        let saved = find(&self.saved, epoch).map_or(&[][..], |run| &run.left_over);
        let mut in_flight = find(&self.all, epoch).into_iter().flat_map(|run| &run.in_flight);
        in_flight.all(|&InFlight { acknowledged, sent }| {
            let covers =
                |range: &InFlight| range.acknowledged <= acknowledged && sent + ahead <= range.sent;
            acknowledged == sent || saved.iter().any(covers)
        })
    }

    /// Returns whether the records of `epoch` that were last set as in flight may be sent.
    pub fn may_send(&self, epoch: Epoch, now: Mono) -> bool {
        self.is_covered(epoch, 0)
            || self.requested_at.is_some_and(|at| now.since(at) >= SAVE_TIMEOUT)
    }

    /// Returns the ranges of records in `epoch` that have been sent to managers but not yet
    /// acknowledged.
    pub fn in_flight(&self, epoch: Epoch) -> Vec<InFlight> {
        find(&self.all, epoch).map_or_default(|run| run.all_in_flight(0))
    }

    /// Returns the file and a snapshot of its content if a save is due, so that the caller can
    /// write it without holding a lock. The caller must then call [`RunLog::end_save`].
    pub fn begin_save(&mut self) -> Option<(StateFile, Vec<Run>)> {
        let runs = self.all.iter();
        let runs = runs.map(|run| Run { left_over: run.all_in_flight(run.margin), ..run.clone() });
        std::mem::take(&mut self.is_save_due).then(|| (self.file.clone(), runs.collect()))
    }

    /// Records the snapshot that was saved, or `None` if the save failed and has to be repeated.
    pub fn end_save(&mut self, saved: Option<Vec<Run>>) {
        self.is_save_due |= saved.is_none();
        if let Some(saved) = saved {
            self.saved = saved;
            self.requested_at = None;
        }
    }
}

fn find(runs: &[Run], epoch: Epoch) -> Option<&Run> {
    runs.iter().rfind(|run| run.epoch == epoch)
}

impl Run {
    /// Returns the ranges of records that have been sent but not acknowledged. Those of this process
    /// come first, extended by `margin` records, followed by those left over from earlier ones.
    fn all_in_flight(&self, margin: u64) -> Vec<InFlight> {
        let extend = |range: &InFlight| InFlight { sent: range.sent + margin, ..*range };
        let mut all: Vec<InFlight> = self.in_flight.iter().map(extend).collect();
        all.extend(self.left_over.iter().filter(|range| !self.in_flight.contains(range)));
        all.truncate(IN_FLIGHT_MAX.max(self.in_flight.len()));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARGIN: u64 = 10;
    const NOW: Mono = Mono(0);

    fn part(acknowledged: u64, sent: u64) -> InFlight {
        InFlight { acknowledged, sent }
    }

    fn write(runs: &mut RunLog) {
        let (file, snapshot) = runs.begin_save().unwrap();
        file.save(&snapshot).unwrap();
        runs.end_save(Some(snapshot));
    }

    fn ends(runs: &RunLog) -> Vec<(u64, u64)> {
        runs.all.iter().map(|r| (r.epoch.0, r.last)).collect()
    }

    #[test]
    fn the_longest_and_latest_runs_are_kept_with_their_last_numbers() {
        let dir = tempfile::tempdir().unwrap();
        let mut runs = RunLog::open(dir.path(), MARGIN).unwrap();
        assert_eq!(runs.next_order(), 1);
        for (order, last) in [(2, 10), (2, 9), (1, 5)] {
            runs.record_last_seq(Epoch(order + 5), order, last);
        }
        assert_eq!(ends(&runs), [(6, 5), (7, 10)]);
        write(&mut runs);
        let mut again = RunLog::open(dir.path(), MARGIN).unwrap();
        assert_eq!(again.all, runs.all);
        assert_eq!(again.next_order(), 3);
        // An agent that keeps crashing does not forget the longer runs before.
        for order in 3..1200 {
            again.record_last_seq(Epoch(order + 5), order, 1);
        }
        assert_eq!(again.all.len(), RUNS_MAX);
        assert_eq!(ends(&again)[..3], [(6, 5), (7, 10), (207, 1)]);
        assert_eq!(again.next_order(), 1200);
        write(&mut again);
        assert_eq!(RunLog::open(dir.path(), MARGIN).unwrap().all, again.all);
    }

    #[test]
    fn records_that_were_being_sent_are_known_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let mut runs = RunLog::open(dir.path(), MARGIN).unwrap();
        for (order, last) in [(1, 90), (2, 6), (3, 90), (4, 90)] {
            runs.record_last_seq(Epoch(order), order, last);
            runs.set_in_flight(Epoch(order), vec![part(0, 0)], NOW);
        }
        runs.set_in_flight(Epoch(1), vec![part(5, 9)], NOW);
        runs.set_in_flight(Epoch(1), vec![part(6, 9)], NOW);
        write(&mut runs);
        let mut again = RunLog::open(dir.path(), MARGIN).unwrap();
        // One margin is shared by the runs that follow. The rest of the backlog can be summarised.
        let saved = [1, 2, 3, 4].map(|order| again.in_flight(Epoch(order))[0]);
        assert_eq!(saved, [part(6, 19), part(0, 10), part(0, 4), part(0, 0)]);
        // These go to another manager; the first has not connected again.
        again.set_in_flight(Epoch(1), vec![part(20, 30)], NOW);
        assert_eq!(again.in_flight(Epoch(1)), [part(20, 30), part(6, 19)]);
    }

    #[test]
    fn records_wait_only_if_they_are_outside_the_saved_ranges() {
        let dir = tempfile::tempdir().unwrap();
        for (range, starts_save, may_send) in [
            (part(25, 35), false, true),
            (part(25, 36), true, true),
            (part(25, 40), true, true),
            (part(25, 41), true, false),
            // The manager was restored from a backup.
            (part(19, 25), true, false),
            (part(0, 0), false, true),
        ] {
            let mut runs = RunLog::open(dir.path(), MARGIN).unwrap();
            let epoch = Epoch(runs.next_order());
            runs.record_last_seq(epoch, epoch.0, 90);
            runs.set_in_flight(epoch, vec![part(20, 30)], NOW);
            write(&mut runs);
            assert_eq!(runs.set_in_flight(epoch, vec![range], NOW), starts_save, "{range:?}");
            assert_eq!(runs.may_send(epoch, NOW), may_send, "{range:?}");
            assert!(runs.may_send(epoch, NOW.after(SAVE_TIMEOUT)), "{range:?}");
        }
    }

    #[test]
    fn a_damaged_list_of_runs_is_renamed() {
        let dir = tempfile::tempdir().unwrap();
        let mut runs = RunLog::open(dir.path(), MARGIN).unwrap();
        runs.record_last_seq(Epoch(7), 1, 10);
        write(&mut runs);
        let path = dir.path().join("runs.json");
        let whole = std::fs::read(&path).unwrap();
        for bytes in [&[][..], &whole[..whole.len() / 2], &vec![0; whole.len()]] {
            std::fs::write(&path, bytes).unwrap();
            assert_eq!(RunLog::open(dir.path(), MARGIN).unwrap().all, []);
            assert!(!path.exists() && dir.path().join("runs.json.bad").exists());
        }
    }
}
