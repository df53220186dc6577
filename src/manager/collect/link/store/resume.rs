//! Compares an agent's spool with the stored history, to detect lost records and to tell the agent
//! where to resume.

use std::collections::HashMap;

use super::{Store, lock};
use crate::base::error::Result;
use crate::link::protocol::{self, Cursor, EpochRange, Fork, Message, Status};
use crate::manager::store::history::History;
use crate::model::Epoch;
use crate::model::record::GapReason;
use crate::sys::journal::SyncTrust;

/// Maximum number of runs to keep tracking per agent in addition to those listed in its latest
/// keepalive. A keepalive has limited space, so it may not list every run.
pub const UNLISTED_MAX: usize = 4 * protocol::EPOCHS_MAX;

impl Store {
    /// Marks records as lost if the agent previously reported having them, but has since dropped
    /// them without delivering them.
    ///
    /// The agent run identified by `continuing` is exempt, because the agent may still use that
    /// run's sequence numbers for new records.
    ///
    /// Then updates the ranges of records that the agent is believed to have, and the number of
    /// those records that are still to be fetched.
    pub(super) fn account_for(&self, status: &Status, continuing: Option<Epoch>) -> Result<()> {
        let mut announced = self.link.announced_epochs();
        let mut ranges = status.epochs.clone();
        let mut unlisted = Vec::new();
        let ranks = announced.iter().map(|range| range.epoch).zip(0..).collect();
        // An agent that compares many runs omits most of them, and lists them again later.
        let is_shortened = status.more && ranges.len() < protocol::EPOCHS_MAX;
        let now = self.link.manager.now();
        let has_lost = self.with_history(|history| {
            let mut has_lost = false;
            for fork in status.forks.iter().filter(|fork| fork.after < history.cursor(fork.of)) {
                // The agent was restored from a snapshot, and has moved the records written after
                // the snapshot to a new epoch. Stop expecting them in the old epoch.
                for earlier in announced.iter_mut().filter(|earlier| earlier.epoch == fork.of) {
                    earlier.last = earlier.last.min(fork.after);
                }
            }
            for earlier in announced {
                let EpochRange { epoch, last, .. } = earlier;
                let held = ranges.iter_mut().find(|held| held.epoch == epoch);
                let held_last = held.as_ref().map_or(0, |held| held.last);
                let stored_last = history.cursor(epoch);
                let is_omitted = is_shortened && held.is_none();
                if last <= held_last.max(stored_last) && !is_omitted {
                    continue;
                }
                match held {
                    Some(held) if stored_last < held_last || continuing == Some(held.epoch) => {
                        held.last = last;
                    }
                    // The agent did not list this run, but its list of runs was truncated. It may
                    // still have the run's records, so don't mark them as lost.
                    None if status.more => unlisted.push(earlier),
                    _ => {
                        history.append_gap(epoch, last, GapReason::Vanished, now)?;
                        history.store()?;
                        has_lost = true;
                    }
                }
            }
            Ok(has_lost)
        })?;
        if has_lost {
            self.link.manager.enforce_retention();
        }
        let surplus = unlisted.len().saturating_sub(UNLISTED_MAX);
        let ranges = merge(&ranges, &unlisted[surplus..], &ranks, &status.forks);
        let to_fetch = self.with_history(|history| Ok(history.to_fetch(&ranges)))?;
        self.set_held(ranges, to_fetch);
        Ok(())
    }

    /// Tells the agent where to resume sending records. For each agent run in `new_runs`, the
    /// message gives the sequence number of the last record that the manager has stored.
    pub(super) fn resume(&self, status: &Status, new_runs: &[EpochRange]) {
        let announced = self.link.announced_epochs();
        // Mark the disk as untrusted until the resume positions have been read, so that the flag
        // stays set if the read fails. While it is set, a successful fsync doesn't prove that
        // earlier records reached the disk.
        let was_distrusted = std::mem::replace(&mut lock(&self.link.inner).distrusts_disk, true);
        let trust = if was_distrusted { SyncTrust::Lost } else { SyncTrust::Whole };
        let cursors = self.with_history(|history| {
            let cursor = |range| resume_cursor(history, range, status, &announced, trust);
            new_runs.iter().map(cursor).collect()
        });
        let cursors = match cursors {
            Ok(cursors) => {
                lock(&self.link.inner).distrusts_disk = false;
                cursors
            }
            Err(error) => {
                self.handle_disk_error(&error);
                // After a disk error, we can't be sure that any record was stored, so ask the agent
                // to resend each of its runs from the start.
                new_runs.iter().map(|range| (range.epoch, 0).into()).collect()
            }
        };
        self.post(Message::Resume(cursors));
    }
}

/// Merges the ranges in `status` with those that the agent has `announced` before, and drops none.
///
/// This is used if a disk error prevents comparing them with the stored history.
pub(super) fn merge_unchecked(announced: Vec<EpochRange>, status: &Status) -> Vec<EpochRange> {
    let ranks = announced.iter().map(|range| range.epoch).zip(0..).collect();
    let mut listed = status.epochs.clone();
    let mut unlisted = Vec::new();
    for earlier in announced {
        match listed.iter_mut().find(|range| range.epoch == earlier.epoch) {
            Some(range) => range.last = range.last.max(earlier.last),
            None => unlisted.push(earlier),
        }
    }
    merge(&listed, &unlisted, &ranks, &status.forks)
}

/// Inserts the `unlisted` runs among the `listed` ones, by their `ranks` in the previous list.
/// Clock correction relies on that order. The current run stays last.
fn merge(
    listed: &[EpochRange],
    unlisted: &[EpochRange],
    ranks: &HashMap<Epoch, usize>,
    forks: &[Fork],
) -> Vec<EpochRange> {
    let mut unlisted = unlisted.iter().peekable();
    let mut merged = Vec::new();
    for range in &listed[..listed.len().saturating_sub(1)] {
        let parent = || ranks.get(&forks.iter().find(|fork| fork.epoch == range.epoch)?.of);
        let rank = ranks.get(&range.epoch).or_else(parent).unwrap_or(&usize::MAX);
        while let Some(earlier) = unlisted.next_if(|run| ranks.get(&run.epoch) <= Some(rank)) {
            merged.push(*earlier);
        }
        merged.push(*range);
    }
    merged.extend(unlisted.chain(listed.last()));
    merged
}

/// Returns the position from which the agent should resume sending the records in `range`.
///
/// The cursor's `record` field is a sequence number that lets the agent detect whether it was
/// restored from a snapshot:
///
/// - If the agent previously reported a higher sequence number than either side now has, `record`
///   is that number.
/// - Otherwise, `record` refers to a record that both sides should have, and the cursor includes
///   the checksum of the manager's copy.
fn resume_cursor(
    history: &mut History,
    range: &EpochRange,
    status: &Status,
    announced: &[EpochRange],
    trust: SyncTrust,
) -> Result<Cursor> {
    let epoch = range.epoch;
    if let Some(fork) = status.forks.iter().find(|fork| fork.epoch == epoch) {
        history.begin_after(epoch, fork.after)?;
    }
    // A window probe asks about record 0, and needs only an answer.
    let is_probe = status.compare.as_ref().is_some_and(|it| it.epoch == epoch && it.seq == 0);
    let seq = match history.synced_cursor(epoch) {
        Some(seq) if is_probe => seq,
        _ => history.durable_cursor(epoch, trust)?,
    };

    // Check whether this is the agent's current run, which is the last one in its list.
    if status.epochs.last() == Some(range) {
        let earlier = announced.iter().find(|earlier| earlier.epoch == epoch);
        let announced_last = earlier.map_or(0, |earlier| earlier.last);
        if announced_last > range.last.max(seq) {
            return Ok(Cursor { epoch, seq, record: Some(announced_last), c: None });
        }
    }

    let compared = match &status.compare {
        Some(request) if request.epoch == epoch => request.seq,
        _ => seq.min(range.last),
    };
    let record = (compared >= range.first).then_some(compared);
    Ok(Cursor { epoch, seq, record, c: record.and_then(|seq| history.checksum(epoch, seq)) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_runs_keep_their_order() {
        let runs = |epochs: &[u64]| -> Vec<EpochRange> {
            epochs.iter().map(|n| EpochRange { epoch: Epoch(*n), first: 1, last: 1 }).collect()
        };
        let ranks = (1..=4).map(Epoch).zip(0..).collect();
        let forks = [Fork { epoch: Epoch(9), of: Epoch(1), after: 0 }];
        for (listed, unlisted, expected) in [
            (&[2, 4][..], &[1, 3][..], &[1, 2, 3, 4][..]),
            (&[9, 3, 4], &[1, 2], &[1, 9, 2, 3, 4]),
            (&[5, 6], &[3, 4], &[3, 4, 5, 6]),
            (&[2, 1, 3], &[4], &[2, 1, 4, 3]),
            (&[], &[1], &[1]),
        ] {
            assert_eq!(merge(&runs(listed), &runs(unlisted), &ranks, &forks), runs(expected));
        }
    }

    #[test]
    fn omitted_runs_keep_their_order_while_the_disk_fails() {
        let run = |epoch, last| EpochRange { epoch: Epoch(epoch), first: 1, last };
        let status = Status { epochs: vec![run(1, 4), run(3, 8)], ..Status::default() };
        let merged = merge_unchecked(vec![run(1, 5), run(2, 6), run(3, 7)], &status);
        assert_eq!(merged, [run(1, 5), run(2, 6), run(3, 8)]);
    }
}
