//! Compares what an agent holds with what is stored here: what is lost, and from where on to send.

use super::{Account, Store, lock};
use crate::base::error::Result;
use crate::model::Epoch;
use crate::model::record::GapReason;
use crate::net::link::protocol::{self, Cursor, EpochRange, Message, Status};
use crate::sys::journal::SyncTrust;

/// Most runs that are remembered although the last beat had no room for them.
pub const UNLISTED_MAX: usize = 4 * protocol::EPOCHS_MAX;

impl Store {
    /// Finds records that the agent held before and does not have any more. If they are not stored here,
    /// they are lost: a gap record is written for them. `goes_on` is a run whose numbers may still come.
    /// Returns what to remember, and how many records are still to come.
    pub(super) fn account_for(&self, status: &Status, goes_on: Option<Epoch>) -> Result<Account> {
        let mut announced = self.link.state().announced_epochs;
        let (mut ranges, mut unlisted) = (status.epochs.clone(), Vec::new());
        let now = self.link.manager.now();
        let has_lost = self.with_history(|history| {
            let mut has_lost = false;
            for fork in status.forks.iter().filter(|fork| fork.after < history.cursor(fork.of)) {
                // It has the others under its new epoch.
                let of = announced.iter_mut().filter(|before| before.epoch == fork.of);
                of.for_each(|before| before.last = before.last.min(fork.after));
            }
            for before in announced {
                let held = ranges.iter_mut().find(|held| held.epoch == before.epoch);
                let last = held.as_ref().map_or(0, |held| held.last);
                let cursor = history.cursor(before.epoch);
                if before.last <= last.max(cursor) {
                    continue;
                }
                match held {
                    Some(held) if cursor < last || goes_on == Some(held.epoch) => {
                        held.last = before.last;
                    }
                    None if status.more => unlisted.push(before),
                    _ => {
                        history.give_up(before.epoch, before.last, GapReason::Vanished, now)?;
                        history.store()?;
                        has_lost = true;
                    }
                }
            }
            Ok(has_lost)
        })?;
        if has_lost {
            self.link.manager.retain();
        }
        let surplus = unlisted.len().saturating_sub(UNLISTED_MAX);
        ranges.splice(0..0, unlisted.drain(surplus..));
        let to_fetch = self.with_history(|history| Ok(history.to_fetch(&ranges)))?;
        Ok((ranges, to_fetch))
    }

    /// Tells the agent how much is stored of each of these runs. The checksum of a record shows it whether
    /// both have the same past. So does the number of a record that it has announced, and does not know any
    /// more.
    pub(super) fn resume(&self, status: &Status, new: &[EpochRange]) {
        let asked = |epoch| status.compare.as_ref().filter(|asked| asked.epoch == epoch);
        let announced = self.link.state().announced_epochs;
        let forgotten = |range: &EpochRange| {
            let is_current = status.epochs.last() == Some(range);
            let known = announced.iter().find(|known| is_current && known.epoch == range.epoch);
            known.map(|known| known.last).filter(|last| *last > range.last)
        };
        // It stays set if this fails.
        let distrusts = std::mem::replace(&mut lock(&self.link.inner).distrusts_disk, true);
        let trust = if distrusts { SyncTrust::Lost } else { SyncTrust::Whole };
        let cursors = self.with_history(|history| {
            let cursor = |range: &EpochRange| {
                let epoch = range.epoch;
                let fork = status.forks.iter().find(|fork| fork.epoch == epoch);
                fork.map_or(Ok(()), |fork| history.begin_after(epoch, fork.after))?;
                let seq = history.durable_cursor(epoch, trust)?;
                if let Some(record) = forgotten(range).filter(|record| *record > seq) {
                    return Ok(Cursor { record: Some(record), ..(epoch, seq).into() });
                }
                let record = asked(epoch).map_or(seq.min(range.last), |asked| asked.seq);
                let record = Some(record).filter(|record| *record >= range.first);
                let c = record.and_then(|record| history.checksum(epoch, record));
                Ok(Cursor { epoch, seq, record, c })
            };
            new.iter().map(cursor).collect::<Result<Vec<_>>>()
        });
        let cursors = match cursors {
            Ok(cursors) => {
                lock(&self.link.inner).distrusts_disk = false;
                cursors
            }
            Err(error) => {
                self.in_trouble(&error);
                // Nothing is known to be durable.
                new.iter().map(|range| (range.epoch, 0).into()).collect()
            }
        };
        self.post(Message::Resume(cursors));
    }
}
