//! The spool: the agent's on-disk buffer of records that some manager has not yet acknowledged.
//!
//! Each start of the agent begins a run with a random epoch, in which records are numbered
//! consecutively. A record passes through four stages. [`Spool::push`] numbers it and adds it to
//! the in-memory queue, so probing never waits for the disk. The writer thread appends it to a
//! segment file, after which it may be sent. The sync thread makes it durable, and only then does
//! it leave the queue, because a failed sync requires writing it again to a new segment. Finally,
//! its segment is deleted once every manager has acknowledged it.
//!
//! Writing late would lose records in a crash, but sending late loses nothing. So a routine record
//! is written at once, and gets a second deadline by which to send it to a manager on another host.
//!
//! Writing and syncing use separate threads because an fsync can take seconds. Successful results
//! are synced less often than other records, to reduce wear on flash storage.
//!
//! While the disk is failing, records stay in the queue and are sent from there. If the queue
//! overflows, a gap record accounts for the dropped numbers. The `size_limit` module enforces the
//! size limit and deals with a full disk.

mod queue;
mod size_limit;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use queue::{QUEUE_MAX, Queue, span_of};
use size_limit::SpaceLimits;

use super::run_log::RunLog;
use crate::base::error::{Error, Result};
use crate::link::protocol::EpochRange;
use crate::model::record::{Body, GapReason};
use crate::model::{Epoch, Id, Mono, Wall};
use crate::sys::journal::{
    Appender, Depth, Follower, InFlight, Index, SegmentHeader, SyncJob, gap_of, list_segments,
};
use crate::sys::notifier::Notifier;
use crate::sys::threads::{self, STACK_BYTES, lock};
use crate::sys::{clock, files, log};

/// Maximum delay between creating a record and writing it. A longer [`SpoolOptions::flush`] applies
/// only to routine results.
pub const FLUSH_DEFAULT: Duration = Duration::from_millis(50);
/// Maximum delay between writing a record and starting its sync.
pub const SYNC_EVERY: Duration = Duration::from_secs(1);
/// The default maximum delay before a successful probe result is fsynced. The delay is longer than
/// for other records, because each sync writes about 20 KiB and wears out flash storage.
pub const SYNC_PLAIN_EVERY: Duration = Duration::from_secs(15);
/// Successful probe results are normally synced less often than other records. Once this many bytes
/// are unsynced, they too are synced within [`SYNC_EVERY`].
const PLAIN_BYTES_MAX: usize = 64 * 1024;
/// Delay between attempts to write to a failing disk.
pub const RETRY_EVERY: Duration = Duration::from_secs(1);
/// Minimum spool limit, in bytes.
pub const LIMIT_MIN: u64 = 256 * 1024;
/// The typical size of two records. Saving the run log allows half a segment to be sent.
const TWO_RECORDS_BYTES: u64 = 256;

/// The size limit and timing of a spool.
pub struct SpoolOptions {
    /// Maximum size of all segments, in bytes.
    pub limit: u64,
    /// Maximum delay between creating a routine result and writing it.
    pub flush: Duration,
    /// Maximum delay between creating a routine result and sending it to another host, once it is
    /// written.
    pub send_within: Duration,
    /// Maximum delay between writing a successful probe result and syncing it to disk. Urgent
    /// records are synced sooner.
    pub sync_plain_every: Duration,
}

/// The agent's buffer of records. See the module documentation.
pub struct Spool {
    queue: Mutex<Queue>,
    /// Wakes the writer thread.
    wake_writer: Condvar,
    /// Wakes the sync thread.
    wake_syncer: Condvar,
    index: Mutex<Index>,
    appender: Mutex<Appender>,
    runs: Mutex<RunLog>,
    room: Mutex<SpaceLimits>,
    /// Wakes the threads that send to managers, when there are new records or other messages to
    /// send.
    pub notifier: Arc<Notifier>,
    /// The data directory.
    pub data: PathBuf,
    /// The ID of the current run of the agent.
    pub epoch: Epoch,
    /// The position of the current run in the sequence of this agent's runs. Later runs have higher
    /// numbers.
    pub order: u64,
    options: SpoolOptions,
    #[cfg(test)]
    threads: Mutex<tests::Threads>,
}

/// The records of one agent run, or a consecutive part of them. A run is split into parts when a
/// restored VM snapshot makes the agent reuse sequence numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunPart {
    pub order: u64,
    /// The sequence numbers of the records that are available to send. The range is empty if the
    /// records have been deleted.
    pub range: EpochRange,
}

impl RunPart {
    fn new(order: u64, epoch: Epoch, first: u64, last: u64) -> RunPart {
        RunPart { order, range: EpochRange { epoch, first, last } }
    }
}

impl Spool {
    /// Opens the spool in the data directory, begins a new epoch for the records of this process,
    /// and starts the writer and sync threads.
    pub fn open(data: &Path, agent: Id, options: SpoolOptions) -> Result<Arc<Spool>> {
        let dir = &data.join("spool");
        files::ensure_dir(dir)?;
        files::remove_leftovers(dir);
        let (mut index, mut notes) = Index::open(dir, Depth::Everything)?;
        if size_limit::recover(data, &index) {
            (index, notes) = Index::open(dir, Depth::Everything)?;
        }
        for note in notes {
            log::line(format_args!("spool: {note}"));
        }
        let limits = SpaceLimits::new(data, options.limit);
        let mut runs = RunLog::open(data, limits.segment_bytes / TWO_RECORDS_BYTES)?;
        for stored in index.epochs() {
            runs.record_last_seq(stored.epoch, stored.order, stored.last());
        }
        // A file that was emptied or zeroed held at least the record that it is named after.
        for file in list_segments(dir)? {
            runs.record_last_seq(file.epoch, file.order, file.first);
        }
        let order = index.next_order().max(runs.next_order());
        let header = SegmentHeader::new(agent, Epoch(clock::random()), order);
        runs.record_last_seq(header.epoch, order, 0);
        limits.create_reserves();
        let appender = Appender::new(dir, header, limits.segment_bytes);
        let spool = Arc::new(Spool {
            queue: Mutex::default(),
            wake_writer: Condvar::new(),
            wake_syncer: Condvar::new(),
            index: Mutex::new(index),
            appender: Mutex::new(appender),
            runs: Mutex::new(runs),
            room: Mutex::new(limits),
            notifier: Arc::default(),
            data: data.to_path_buf(),
            epoch: header.epoch,
            order: header.order,
            options,
            #[cfg(test)]
            threads: Mutex::default(),
        });

        let writing = Arc::clone(&spool);
        let syncing = Arc::clone(&spool);
        threads::start("spool", STACK_BYTES, move || writing.run_writer())?;
        threads::start("sync", STACK_BYTES, move || syncing.run_syncs())?;
        Ok(spool)
    }

    /// Queues a record and returns its sequence number. Never waits for the disk.
    pub fn push(&self, at: Wall, body: &Body) -> u64 {
        self.push_within(at, body, Duration::ZERO)
    }

    /// Like [`Spool::push`], for a routine record, which need not be sent before `patience` is over.
    pub fn push_within(&self, at: Wall, body: &Body, patience: Duration) -> u64 {
        let now = clock::mono();
        let write_by = now.after(patience.max(FLUSH_DEFAULT).min(self.options.flush));
        let send_by = now.after(patience.min(self.options.send_within));
        let (seq, is_due) = lock(&self.queue).push(at, body, write_by, send_by);
        if is_due {
            self.wake_writer.notify_one();
        }
        seq
    }

    /// Has all records so far written within [`FLUSH_DEFAULT`] and then sent, even routine ones.
    pub fn expedite(&self) {
        lock(&self.queue).expedite(clock::mono().after(FLUSH_DEFAULT));
        self.wake_writer.notify_one();
    }

    /// Returns until when the current run's records after `sent` may wait to be sent to another host.
    pub fn send_by(&self, sent: u64) -> Option<Mono> {
        lock(&self.queue).send_by(sent)
    }

    /// Returns the sequence number of the latest record.
    pub fn last(&self) -> u64 {
        lock(&self.queue).last
    }

    /// Returns all known runs, oldest first, including those whose records have been deleted. The
    /// current run is last.
    pub fn runs(&self) -> Vec<RunPart> {
        let ready = lock(&self.queue).ready();
        let mut all: Vec<RunPart> = lock(&self.index)
            .epochs()
            .map(|stored| RunPart::new(stored.order, stored.epoch, stored.first(), stored.last()))
            .collect();

        let runs = lock(&self.runs);
        let others = runs.all.iter().filter(|run| run.epoch != self.epoch);
        for ended in others {
            match find_run(&all, ended.order, ended.epoch) {
                Ok(index) => all[index].range.last = all[index].range.last.max(ended.last),
                Err(index) => {
                    let empty = RunPart::new(ended.order, ended.epoch, ended.last + 1, ended.last);
                    all.insert(index, empty);
                }
            }
        }
        drop(runs);

        let first = match find_run(&all, self.order, self.epoch) {
            Ok(index) => all.remove(index).range.first,
            Err(_) => 1,
        };
        all.push(RunPart::new(self.order, self.epoch, first.min(ready + 1), ready));
        all
    }

    /// Appends records to `out`, stopping at sequence number `until` or after roughly `bytes`
    /// bytes. The records come from the spool's files or its in-memory queue. Any that no longer
    /// exist are replaced with a gap record, which marks them as missing.
    pub fn read(
        &self,
        follower: &mut Follower,
        until: u64,
        bytes: usize,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let now = clock::wall();
        let initial_len = out.len();
        let (written, durable) = if follower.epoch == self.epoch {
            let queue = lock(&self.queue);
            (queue.written, queue.durable)
        } else {
            (u64::MAX, u64::MAX)
        };
        follower.read(&self.index, until.min(written), bytes, now, out)?;
        if out.len() > initial_len || follower.next > until {
            return Ok(());
        }
        if follower.next <= durable {
            // The next record was synced to disk, but its segment file is gone. If other segments
            // from the same epoch remain, assume that another program removed the file. Otherwise,
            // assume that the agent itself deleted the whole epoch.
            let has_segments = lock(&self.index).epoch(follower.epoch).is_some();
            let why = if has_segments { GapReason::Vanished } else { GapReason::Deleted };
            follower.give_up(until.min(durable), why, now, out);
        } else {
            let queue = lock(&self.queue);
            // Check `written` again under the lock, because the record may have been written to the
            // segment file in the meantime. If so, skip the in-memory queue, and let the next call
            // read the record from the file.
            if follower.next > queue.written {
                follower.read_lines(queue.lines.as_bytes(), until, bytes, now, out);
            }
        }
        Ok(())
    }

    /// Returns the disk space used by the segments, in bytes.
    pub fn bytes(&self) -> u64 {
        lock(&self.index).bytes()
    }

    /// Returns the disk error, if writes are failing. If existing files are still writable but new
    /// ones can't be created, the error can take up to a minute to appear.
    pub fn disk_error(&self) -> Option<String> {
        let queue = lock(&self.queue);
        queue.disk_error.as_ref().or(queue.unsaved.as_ref()).cloned()
    }

    /// Returns the number of records dropped since the start because the queue was full.
    pub fn dropped(&self) -> u64 {
        lock(&self.queue).dropped
    }

    /// Sets which records of `epoch` have been sent to managers, or are about to be, but are not
    /// acknowledged. Compaction must leave those records unchanged, even after a restart.
    pub fn set_in_flight(&self, epoch: Epoch, in_flight: Vec<InFlight>) {
        let now = clock::mono();
        let needs_save = lock(&self.runs).set_in_flight(epoch, in_flight, now);
        if needs_save {
            lock(&self.queue).sync_at = Some(now);
            self.wake_syncer.notify_one();
        }
    }

    /// Returns whether the records of `epoch` that are set as in flight may be sent, because the disk
    /// has that information or can't take it. Otherwise, the notifier signals the end of the save.
    pub fn may_send(&self, epoch: Epoch) -> bool {
        self.disk_error().is_some() || lock(&self.runs).may_send(epoch, clock::mono())
    }

    /// Deletes the records of `epoch` up to `through`, which every manager has acknowledged.
    ///
    /// An ended run keeps its newest segment until its last sequence number is saved. Otherwise, a
    /// manager that is restored from a backup might never learn how many records it has lost.
    pub fn delete_through(&self, epoch: Epoch, through: u64) {
        let mut kept = self.epoch;
        if epoch == self.epoch {
            lock(&self.queue).drop_through(through);
            lock(&self.runs).delivered = through;
        } else if lock(&self.runs).is_end_unsaved(epoch) {
            lock(&self.runs).postpone(epoch);
            kept = epoch;
        }
        let removed = lock(&self.index).remove_through(epoch, through, Some(kept));
        removed.unwrap_or_else(size_limit::log_error);
    }

    /// Returns the runs that [`Spool::delete_through`] had to keep, and can now delete.
    pub fn take_deletable(&self) -> impl Iterator<Item = Epoch> + use<> {
        lock(&self.runs).take_deletable().into_iter()
    }

    /// Blocks until the deadline that `due` computes. The deadline is recomputed whenever `wakes`
    /// is notified.
    fn wait(&self, wakes: &Condvar, due: impl Fn(&Queue) -> Option<Mono>) {
        let mut queue = lock(&self.queue);
        loop {
            queue = match due(&queue).map(|at| at.since(clock::mono())) {
                Some(Duration::ZERO) => return,
                Some(left) => wakes.wait_timeout(queue, left).expect("spool state").0,
                None => wakes.wait(queue).expect("spool state"),
            };
        }
    }

    /// The writer thread's main loop.
    fn run_writer(&self) {
        loop {
            self.wait(&self.wake_writer, Queue::write_at);
            self.write();
        }
    }

    /// Writes one batch of queued records and schedules its sync.
    fn write(&self) {
        let mut appender = lock(&self.appender);
        let (lines, is_urgent) = lock(&self.queue).take_batch(appender.taken.last);
        match self.append(&mut appender, &lines) {
            Ok(()) => self.schedule_sync(&appender, is_urgent),
            Err(error) => self.handle_disk_error(&mut appender, &error),
        }
    }

    /// Writes `lines` to the current segment file without syncing it, updates the index, and wakes
    /// the threads that send records to managers.
    fn append(&self, appender: &mut Appender, lines: &str) -> Result<()> {
        if lines.is_empty() {
            return Ok(());
        }
        if appender.begins_segment() {
            files::check_dir_identity(&self.data, appender.durable.agent)?;
        }
        for line in lines.split_inclusive('\n') {
            let span = span_of(line);
            appender.add(line, span, gap_of(span, line.as_bytes()));
        }
        let written = appender.write()?;
        let mut index = lock(&self.index);
        if let Some(segment) = written.fresh {
            index.add(segment);
        }
        index.grow(&appender.taken, written.bytes);
        drop(index);
        lock(&self.queue).written = appender.taken.last;
        self.notifier.notify();
        Ok(())
    }

    /// Schedules an fsync of the records written so far, unless one is already scheduled for an
    /// earlier time.
    fn schedule_sync(&self, appender: &Appender, is_urgent: bool) {
        let mut queue = lock(&self.queue);
        // Don't delay the first sync, because it also saves the last sequence number of each
        // earlier run of the agent. Those numbers are needed to detect that an earlier run's files
        // have been lost.
        let is_first = queue.durable == 0;
        let is_pressing = is_first || queue.disk_error.is_some() || queue.count > QUEUE_MAX / 2;
        let delay = match appender.unsynced_bytes {
            0 => return,
            _ if is_pressing || appender.has_full() => Duration::ZERO,
            bytes if is_urgent || bytes >= PLAIN_BYTES_MAX => SYNC_EVERY,
            _ => self.options.sync_plain_every,
        };
        let at = clock::mono().after(delay);
        if queue.sync_at.is_none_or(|scheduled| at < scheduled) {
            queue.sync_at = Some(at);
            self.wake_syncer.notify_one();
        }
    }

    /// The sync thread's main loop.
    fn run_syncs(&self) {
        loop {
            self.wait(&self.wake_syncer, |queue| queue.sync_at);
            if let Some(job) = self.begin_sync() {
                let _ = job.run();
                self.end_sync(&job);
            }
        }
    }

    /// Returns the job that syncs the written records. If there is none, only saves the run log.
    fn begin_sync(&self) -> Option<Arc<SyncJob>> {
        lock(&self.queue).sync_at = None;
        let job = lock(&self.appender).begin_sync();
        if job.is_none() {
            self.save_runs();
        }
        job
    }

    /// Applies the result of a sync, then does the slow housekeeping that must not delay the
    /// writer.
    fn end_sync(&self, job: &Arc<SyncJob>) {
        let mut appender = lock(&self.appender);
        match appender.end_sync(job) {
            Ok(true) => {}
            // Ignore the result of this sync, because a write failed while it was running and the
            // segments that it covered were abandoned.
            Ok(false) => return,
            Err(error) => return self.handle_disk_error(&mut appender, &error),
        }
        drop(appender);
        let last = job.end.last;
        let mut queue = lock(&self.queue);
        queue.durable = last;
        queue.drop_through(last);
        if queue.disk_error.take().is_some() {
            log::line("spool: writing again");
            self.notifier.notify();
        }
        drop(queue);
        self.wake_writer.notify_one();
        let mut runs = lock(&self.runs);
        runs.record_last_seq(self.epoch, self.order, last);
        runs.check_delivery(last, clock::mono());
        if job.has_fresh {
            runs.record_new_segment();
        }
        drop(runs);
        // Save each run's last sequence number before `keep_within_limit` can delete the run's
        // files, which are the only other place where it is recorded.
        self.save_runs();
        if job.has_fresh {
            lock(&self.room).create_reserves();
        }
        self.keep_within_limit(last);
    }

    /// Writes the run log to disk if a save is due. A failed save is reported as a disk error until
    /// a later one succeeds.
    fn save_runs(&self) {
        let Some((file, snapshot)) = lock(&self.runs).begin_save() else { return };
        let outcome = file.save(&snapshot);
        lock(&self.runs).end_save(outcome.is_ok().then_some(snapshot));
        let unsaved = outcome.err().map(|error| error.to_string());
        let mut queue = lock(&self.queue);
        if let (Some(error), None) = (&unsaved, &queue.unsaved) {
            log::line(format_args!("spool: {error}"));
        }
        queue.unsaved = unsaved;
        self.notifier.notify();
    }

    /// Handles a failed write or sync. All records that are not durable are written again later.
    fn handle_disk_error(&self, appender: &mut Appender, error: &Error) {
        appender.give_up();
        let mut queue = lock(&self.queue);
        queue.mark_unwritten();
        if queue.disk_error.is_none() {
            log::line(format_args!(
                "spool: {error}; records are queued in memory and sent to managers from there"
            ));
        }
        queue.disk_error = Some(error.to_string());
        drop(queue);
        self.notifier.notify();
        if error.is_disk_full() {
            self.handle_full_disk(&appender.durable);
        }
    }
}

/// Binary-searches `runs`, which must be sorted by `(order, epoch)`.
fn find_run(runs: &[RunPart], order: u64, epoch: Epoch) -> std::result::Result<usize, usize> {
    runs.binary_search_by_key(&(order, epoch), |run| (run.order, run.range.epoch))
}

#[cfg(test)]
mod tests;
