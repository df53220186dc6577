//! Detects and handles an agent being restored from a VM snapshot while it is running.
//!
//! When a virtual machine is restored together with its memory, the agent carries on in the same
//! epoch. It then reuses sequence numbers under which a manager already has different records. The
//! agent detects this by comparing checksums, and [`ForkSearch`] finds the last record that both
//! sides share. All later records are sent to that manager under a new epoch, called a [`Fork`].
//!
//! A fork only changes the epoch under which one manager receives the records. Their sequence
//! numbers, contents and files stay the same. A manager that falsely reports a mismatch therefore
//! can't affect other managers.

use super::spool::{RunPart, Spool};
use crate::base::sort::CompactSort;
use crate::link::protocol::{EpochRange, Fork};
use crate::model::Epoch;
use crate::model::record::{self, GapReason, Record, SEQ_MAX};
use crate::sys::journal::Follower;

/// Returns the epoch ID that an agent run started with, given any of its later IDs. A run gets a
/// new ID at each fork, which happens when the host is restored from a snapshot. The spool's files
/// are named after the original ID.
///
/// In `forks`, each fork must come after its parent.
pub fn run_of(forks: &[Fork], epoch: Epoch) -> Epoch {
    forks.iter().rfold(epoch, |run, fork| if fork.epoch == run { fork.of } else { run })
}

/// Splits an agent run at its forks, and returns the parts, oldest first. A fork is a point at
/// which the run continues under a new epoch ID, because the host was restored from a snapshot.
///
/// For example, if a run has records 1 to 9 and forks after record 4, the original epoch gets
/// records 1 to 4 and the new one gets 5 to 9. An empty part has `first == last + 1`.
pub fn parts(forks: &[Fork], run: RunPart) -> Vec<RunPart> {
    let mut starts = vec![(0, run.range.epoch)];
    let own_forks = forks.iter().filter(|fork| run_of(forks, fork.of) == run.range.epoch);
    starts.extend(own_forks.map(|fork| (fork.after, fork.epoch)));
    // Use a stable sort. If two forks (changes of epoch ID after a snapshot restore) start at the
    // same sequence number, the newer fork must stay last, so that it gets the records that follow.
    starts.compact_sort_by_key(|(after, _)| *after);

    let mut parts = Vec::with_capacity(starts.len());
    for (index, &(after, epoch)) in starts.iter().enumerate() {
        let end = starts.get(index + 1).map_or(u64::MAX, |(next_after, _)| *next_after);
        let last = run.range.last.clamp(after, end);
        let first = run.range.first.clamp(after + 1, last + 1);
        parts.push(RunPart { range: EpochRange { epoch, first, last }, ..run });
    }
    parts
}

/// A binary search for the last record that the agent and a manager have in common.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForkSearch {
    /// The sequence number of the last record that is known to be identical on the agent and the
    /// manager.
    pub last_common: u64,
    /// The sequence number of the first record that is known to differ between the agent and the
    /// manager, or that only one of them has.
    differs: u64,
    /// Whether the agent's and the manager's records are known to have diverged.
    pub is_forked: bool,
    /// The first and the last record between `last_common` and `differs` that could not be compared.
    /// The search continues on both sides of them.
    unknown: Option<(u64, u64)>,
}

impl ForkSearch {
    /// Starts a search for the point at which the agent's records in `range` diverge from a
    /// manager's copy, which ends at `seq`.
    ///
    /// Records up to `acknowledged` are known to be identical on both sides, because the manager
    /// acknowledged them to this agent process. `is_current` says whether `range` belongs to the
    /// current run. If it does, and the manager has records beyond the end of `range`, that alone
    /// proves a divergence.
    pub fn new(range: &EpochRange, seq: u64, acknowledged: u64, is_current: bool) -> ForkSearch {
        let last = seq.min(range.last);
        let last_common = acknowledged.max(range.first - 1).min(last);
        let is_forked = is_current && seq > range.last;
        ForkSearch { last_common, differs: last + 1, is_forked, unknown: None }
    }

    /// Narrows the search for the point where the agent's and the manager's records diverge, by
    /// comparing their checksums of record `seq`.
    ///
    /// A missing checksum does not prove a divergence, because the record may have been summarised
    /// or damaged.
    pub fn compare(&mut self, seq: u64, ours: Option<String>, theirs: Option<String>) {
        if seq <= self.last_common || seq >= self.differs {
            return;
        }
        match (ours, theirs) {
            (Some(ours), Some(theirs)) => self.narrow(seq, ours == theirs),
            // A manager summarises and deletes its oldest records first, so it lacks earlier ones too.
            (_, None) if !self.is_forked => self.narrow(seq, true),
            _ => self.skip(seq),
        }
    }

    fn narrow(&mut self, seq: u64, is_same: bool) {
        if is_same {
            self.last_common = seq;
        } else {
            self.differs = seq;
            self.is_forked = true;
        }
        self.unknown.take_if(|(first, last)| *first <= self.last_common || *last >= self.differs);
    }

    fn skip(&mut self, seq: u64) {
        let (first, last) = self.unknown.unwrap_or((seq, seq));
        self.unknown = Some((first.min(seq), last.max(seq)));
    }

    /// Like [`ForkSearch::next`], but passes over the records of `run` that the spool no longer has.
    pub fn advance(&mut self, spool: &Spool, run: Epoch) -> Option<u64> {
        loop {
            let seq = self.next()?;
            let record = read_line(spool, run, seq).and_then(|line| Record::parse(&line).ok());
            match record.map(|record| record.body.gap_reason()) {
                Some(None) => return Some(seq),
                // The managers acknowledged the record before it could be written.
                Some(Some(GapReason::Deleted)) => self.narrow(seq, true),
                _ => self.skip(seq),
            }
        }
    }

    /// Returns the sequence number of the next record to compare, or `None` if the search is
    /// finished.
    pub fn next(&self) -> Option<u64> {
        if let Some((first, last)) = self.unknown {
            if last + 1 < self.differs {
                return Some(last.midpoint(self.differs));
            }
            // Most holes are short, so look for the start of this one in steps that double.
            let before = first.saturating_sub(last - first + 1);
            let seq = self.last_common.midpoint(first).max(before);
            return (seq > self.last_common).then_some(seq);
        }
        let last = self.differs - 1;
        if self.last_common >= last {
            return None;
        }
        // The agent's and the manager's records rarely diverge, so compare the last record first:
        // if it matches, the search is over. Bisect only after finding a mismatch.
        Some(if self.is_forked { self.last_common.midpoint(self.differs) } else { last })
    }
}

/// Returns the checksum of record `seq` of `run`, if the spool still has the record.
pub fn checksum(spool: &Spool, run: Epoch, seq: u64) -> Option<String> {
    record::checksum_of(&read_line(spool, run, seq)?, seq)
}

/// Returns record `seq` of `run`, or the gap or summary that replaces it.
fn read_line(spool: &Spool, run: Epoch, seq: u64) -> Option<Vec<u8>> {
    let mut follower = Follower::new(run, seq);
    let mut line = Vec::new();
    spool.read(&mut follower, SEQ_MAX, 1, &mut line).ok()?;
    line.truncate(line.iter().position(|byte| *byte == b'\n')?);
    Some(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUN: Epoch = Epoch(1);

    fn fork(epoch: u64, of: u64, after: u64) -> Fork {
        Fork { epoch: Epoch(epoch), of: Epoch(of), after }
    }

    #[test]
    fn a_run_is_divided_where_its_forks_begin() {
        let forks = [fork(2, 1, 10), fork(7, 6, 3), fork(3, 2, 20), fork(4, 2, 15), fork(5, 3, 20)];
        for (first, last, expected) in [
            (1, 30, vec![(1, 1, 10), (2, 11, 15), (4, 16, 20), (3, 21, 20), (5, 21, 30)]),
            (13, 17, vec![(1, 11, 10), (2, 13, 15), (4, 16, 17), (3, 21, 20), (5, 21, 20)]),
            (1, 5, vec![(1, 1, 5), (2, 11, 10), (4, 16, 15), (3, 21, 20), (5, 21, 20)]),
        ] {
            let run = RunPart { order: 9, range: EpochRange { epoch: RUN, first, last } };
            let parts = parts(&forks, run).into_iter();
            let parts = parts.map(|part| (part.range.epoch.0, part.range.first, part.range.last));
            assert_eq!(parts.collect::<Vec<_>>(), expected, "{first}..={last}");
        }
        assert_eq!((run_of(&forks, Epoch(5)), run_of(&forks, Epoch(7))), (RUN, Epoch(6)));
    }

    /// Searches with a manager that has `seq` records and all checksums, except `unknown` ones. Up
    /// to `same`, they are those of the agent, which has `last`. Returns the last record that both
    /// have if there is a fork, and how many questions that took.
    fn search(
        (seq, last, same): (u64, u64, u64),
        acknowledged: u64,
        is_current: bool,
        unknown: impl Fn(u64) -> bool,
    ) -> (Option<u64>, u32) {
        let range = EpochRange { epoch: RUN, first: 1, last };
        let mut search = ForkSearch::new(&range, seq, acknowledged, is_current);
        let sum = |n: u64, side: &str| {
            let text = if n <= same { n.to_string() } else { format!("{n} {side}") };
            (!unknown(n)).then_some(text)
        };
        let mut questions = 0;
        while let Some(n) = search.next() {
            search.compare(n, sum(n, "a"), sum(n, "m"));
            questions += 1;
        }
        (search.is_forked.then_some(search.last_common), questions)
    }

    #[test]
    fn the_last_record_that_both_have_is_found_exactly() {
        for last in 1..40 {
            for seq in 0..40 {
                for same in 0..=seq.min(last) {
                    let is_forked = same < seq;
                    for acknowledged in 0..=same {
                        let (found, questions) =
                            search((seq, last, same), acknowledged, true, |_| false);
                        assert_eq!(found, is_forked.then_some(same), "{seq} {last}");
                        assert!(questions <= 7, "{questions}");
                    }
                }
            }
        }
        // A long backlog takes few questions, too.
        assert_eq!(
            search((9_000_000, 8_000_000, 7_654_321), 5, true, |_| false).0,
            Some(7_654_321)
        );
    }

    #[test]
    fn only_records_that_differ_prove_another_past() {
        // After a power cut, a manager may have more of an earlier run.
        assert_eq!(search((9, 5, 5), 0, false, |_| false), (None, 1));
        assert_eq!(search((9, 5, 4), 0, false, |_| false).0, Some(4));
        // The records may have been summarised since.
        assert_eq!(search((9, 20, 9), 0, true, |_| true), (None, 1));
        assert_eq!(search((9, 20, 9), 9, true, |_| false), (None, 0));
        // What can't be compared is sent again.
        assert_eq!(search((9, 5, 5), 2, true, |n| n > 3).0, Some(3));
    }

    #[test]
    fn records_that_only_the_manager_has_left_neither_hide_nor_prove_a_fork() {
        let range = EpochRange { epoch: RUN, first: 1, last: 30 };
        for kept in 0..30 {
            for same in 0..=30 {
                let mut search = ForkSearch::new(&range, 40, 0, false);
                while let Some(n) = search.next() {
                    search.compare(
                        n,
                        (n <= kept).then(|| n.to_string()),
                        Some(n.min(same).to_string()),
                    );
                }
                let found = search.is_forked.then_some(search.last_common);
                assert_eq!(found, (same < kept).then_some(same), "{kept} {same}");
            }
        }
    }

    #[test]
    fn a_fork_follows_the_last_common_record_on_either_side_of_a_hole() {
        for first in 1..30 {
            for last in first..30 {
                let hole = first..=last;
                for same in 0..30 {
                    let (found, questions) =
                        search((30, 30, same), 0, false, |n| hole.contains(&n));
                    let proven = if hole.contains(&same) { first - 1 } else { same };
                    assert_eq!(found, Some(proven), "{hole:?} {same}");
                    assert!(questions <= 15, "{questions}");
                }
            }
        }
    }
}
