//! A second account of where each run of the agent ended, beside the spool: `runs.json`.
//!
//! It shows that records are gone when somebody has removed a file of the spool, or when a manager
//! was restored from a backup and asks for deleted records.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::model::{Epoch, Mono};
use crate::sys::clock;
use crate::sys::files;
use crate::sys::journal::UnderWay;

/// Most runs that are remembered, as many as a manager remembers of those that it has deleted. They take
/// 70 KB. Short runs are forgotten before long ones.
const RUNS_MAX: usize = 1000;
/// The last number of the current run is saved within this time.
pub const SAVE_EVERY: Duration = Duration::from_secs(60);
/// Most parts of a run that are remembered as being sent: two for each manager.
const UNDER_WAY_MAX: usize = 16;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    pub epoch: Epoch,
    /// Its place among the runs, oldest first.
    pub order: u64,
    /// The last number known to have been written.
    pub last: u64,
    /// Records that are being sent, as far as this process knows.
    under_way: Vec<UnderWay>,
    /// Records that were being sent when an earlier process ended.
    left_over: Vec<UnderWay>,
}

object_fields!(UnderWay: acknowledged, sent);
object_fields!(Run: epoch, order, last, left_over; under_way);

pub struct OwnRuns {
    path: PathBuf,
    /// Oldest first.
    pub all: Vec<Run>,
    is_changed: bool,
    save_at: Mono,
}

impl OwnRuns {
    /// Reads the file in the data directory `dir`. A damaged one is renamed.
    pub fn open(dir: &Path) -> Result<OwnRuns> {
        let path = dir.join("runs.json");
        let runs = files::load_own(&path, "a list of runs")?;
        let runs = runs.unwrap_or_default();
        Ok(OwnRuns { path, all: runs, is_changed: false, save_at: clock::mono() })
    }

    /// The order number for a run that begins now.
    pub fn next_order(&self) -> u64 {
        self.all.last().map_or(1, |run| run.order + 1)
    }

    /// Notes the last number of a run.
    pub fn reached(&mut self, epoch: Epoch, order: u64, last: u64) {
        if let Some(run) = self.all.iter_mut().find(|run| run.epoch == epoch) {
            self.is_changed |= last > run.last;
            run.last = last.max(run.last);
            return;
        }
        self.is_changed = true;
        let at = self.all.partition_point(|run| run.order <= order);
        let run = Run { epoch, order, last, under_way: Vec::new(), left_over: Vec::new() };
        self.all.insert(at, run);
        if self.all.len() > RUNS_MAX {
            let shortest = (0..RUNS_MAX).min_by_key(|at| self.all[*at].last);
            self.all.remove(shortest.unwrap_or(0));
        }
    }

    /// Whether to save the list now. Then the next time is later.
    pub fn take_save_due(&mut self, now: Mono) -> bool {
        let is_due = self.is_changed && now >= self.save_at;
        if is_due {
            (self.is_changed, self.save_at) = (false, now.after(SAVE_EVERY));
        }
        is_due
    }

    /// The list could not be saved.
    pub fn note_unsaved(&mut self) {
        (self.is_changed, self.save_at) = (true, Mono(0));
    }

    /// Notes which records of a run are being sent.
    pub fn note_under_way(&mut self, epoch: Epoch, under_way: Vec<UnderWay>) {
        if let Some(run) = self.all.iter_mut().find(|run| run.epoch == epoch) {
            run.under_way = under_way;
        }
    }

    /// Records of a run that were sent to managers and not acknowledged yet.
    pub fn under_way(&self, epoch: Epoch) -> Vec<UnderWay> {
        let run = self.all.iter().find(|run| run.epoch == epoch);
        run.map(Run::all_under_way).unwrap_or_default()
    }

    /// The file's path and new content, to be written without a lock.
    pub fn file(&self) -> (PathBuf, Vec<Run>) {
        let kept = |run: &Run| Run { left_over: run.all_under_way(), ..run.clone() };
        (self.path.clone(), self.all.iter().map(kept).collect())
    }
}

impl Run {
    fn all_under_way(&self) -> Vec<UnderWay> {
        let mut all = self.under_way.clone();
        let others = self.left_over.iter().filter(|part| !all.contains(part));
        let others: Vec<UnderWay> = others.copied().collect();
        all.extend(others);
        all.truncate(UNDER_WAY_MAX);
        all
    }
}

#[cfg(test)]
mod tests;
