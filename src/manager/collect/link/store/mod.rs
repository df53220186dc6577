//! The storage side of a session: writes records to the history, acknowledges them once they are
//! durable, and tells the agent where to resume sending.
//!
//! These operations can block on the disk, so they run in order on a queue that is separate from
//! the link's thread. After a disk error, nothing more is stored until a test write succeeds. The
//! session is then restarted, and the agent resends everything that was not stored.

pub(super) mod resume;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::{Link, lock};
use crate::base::error::{Context, Error, Result};

use crate::link::protocol::{EpochRange, Message, Status};
use crate::manager::shared::HistorySlot;
use crate::manager::store::history::History;
use crate::model::record::Record;
use crate::model::{Epoch, Id, Mono};
use crate::sys::journal::SyncJob;
use crate::sys::{clock, files};

/// How often to attempt a test write after a disk failure, to detect when the disk has recovered.
const TEST_WRITE_INTERVAL: Duration = Duration::from_secs(5);
const TEST_WRITE_BYTES: usize = 64 * 1024;

pub(super) struct Store {
    link: Arc<Link>,
    session: u64,
    id: Id,
    history: HistorySlot,
    /// The disk error and the time of the next test write, if the disk is failing. No records are
    /// stored while this is `Some`.
    trouble: Mutex<Option<(Error, Mono)>>,
    /// Whether an fsync is queued or running.
    is_syncing: AtomicBool,
}

impl Store {
    /// Creates the store for a new session, and queues a job that opens the agent's history.
    pub fn open(link: &Arc<Link>) -> Arc<Store> {
        let (session, id) = link.with(|inner| (inner.sessions, inner.state.id.unwrap_or(Id(0))));
        let store = Arc::new(Store {
            link: Arc::clone(link),
            session,
            id,
            history: link.manager.history(id),
            trouble: Mutex::default(),
            is_syncing: AtomicBool::default(),
        });
        store.run(|store| {
            if let Err(error) = store.link.manager.open_history(store.id, &store.link.name) {
                store.handle_disk_error(&error);
            }
            Ok(())
        });
        store
    }

    /// Queues `work` behind all earlier operations. An error ends the session.
    pub fn run(self: &Arc<Store>, work: impl FnOnce(&Arc<Store>) -> Result<()> + Send + 'static) {
        let store = Arc::clone(self);
        let work = move || work(&store).unwrap_or_else(|error| store.end(&error));
        #[cfg(test)]
        let work = move || crate::sys::files::simulated::beside(work);
        let queued = self.link.disk_queue.run(work).context(|| "store records");
        if let Err(error) = queued {
            self.end(&error);
        }
    }

    fn end(&self, why: &Error) {
        if self.is_current() {
            self.link.end_session(&why.to_string());
        }
    }

    /// Returns whether this store belongs to the most recent session with the agent.
    fn is_current(&self) -> bool {
        lock(&self.link.inner).sessions == self.session
    }

    /// Returns the time of the next test write, which checks whether the disk has recovered.
    /// Returns `None` if the disk is working.
    pub fn retry_at(&self) -> Option<Mono> {
        lock(&self.trouble).as_ref().map(|(_, at)| *at)
    }

    /// Makes a test write if the disk has failed and a retry is due. If the write succeeds, the
    /// session is restarted so that the agent resends the records that were not stored.
    pub fn retry_disk_if_due(self: &Arc<Store>, now: Mono) {
        let error = match &mut *lock(&self.trouble) {
            Some((error, at)) if now >= *at => {
                *at = now.after(TEST_WRITE_INTERVAL);
                error.clone()
            }
            _ => return,
        };
        self.run(move |store| {
            let file = store.link.manager.data().join(format!(".{}.tmp", store.link.name));
            let written = files::write_unsynced(&file, &[0; TEST_WRITE_BYTES]);
            if files::remove(&file).and(written).is_err() {
                store.link.manager.handle_storage_error(&store.link.name, &error);
                return Ok(());
            }
            let is_current = store.is_current();
            lock(&store.link.inner).renews = is_current;
            // The disk works again. Return an error anyway to restart the session, so that the
            // agent resends the records that were not stored.
            Err(Error::new("restarted after a disk error"))
        });
    }

    /// Reports a disk error, and stops storing records for the rest of the session.
    fn handle_disk_error(&self, error: &Error) {
        let mut trouble = lock(&self.trouble);
        if trouble.is_some() {
            return;
        }
        *trouble = Some((error.clone(), clock::mono().after(TEST_WRITE_INTERVAL)));
        drop(trouble);
        self.link.manager.handle_storage_error(&self.link.name, error);
        let zone = self.link.manager.fleet().zone_of(None);
        let since = zone.local(self.link.manager.now()).compact();
        lock(&self.link.inner).shown.unstored.get_or_insert(format!("since {since}: {error}"));
        // Close the history. Try to save it first, even though the disk is failing.
        let history = lock(&self.history).take();
        if let Some(mut history) = history {
            let _ = history.store().and(history.save_runs());
        }
    }

    fn with_history<T>(&self, work: impl FnOnce(&mut History) -> Result<T>) -> Result<T> {
        let mut history = lock(&self.history);
        let history = history.as_mut();
        work(history.ok_or_else(|| Error::new("no history is open"))?)
    }

    /// Appends records of `epoch` and their serialized lines to the history, and keeps their check-ins.
    ///
    /// If the records show that the agent's clock was set, the agent's state is saved first,
    /// because readers of the history need that state to correct the timestamps.
    ///
    /// Writes nothing if the disk is failing or the link has been stopped. A failed write is not
    /// returned as an error, but suspends storage for the rest of the session.
    pub fn write(
        &self,
        epoch: Epoch,
        records: &[Record],
        lines: &str,
        was_clock_set: bool,
    ) -> Result<()> {
        self.link.with(|inner| records.iter().for_each(|of| inner.remember_check_in(&of.body)));
        if self.retry_at().is_some() || self.link.is_stopped() {
            return Ok(());
        }
        self.with_history(|history| {
            for (record, line) in records.iter().zip(lines.split_inclusive('\n')) {
                history.push(epoch, record, line)?;
            }
            Ok(())
        })?;
        if was_clock_set {
            self.link.with(|inner| inner.state.mark_stored(epoch, records));
        }
        let saved = if was_clock_set { self.link.save_if_changed() } else { Ok(()) };
        let written = saved.and_then(|()| self.with_history(History::write));
        match written {
            Ok(true) => {
                self.link.manager.archive.work.notify();
                self.link.manager.enforce_retention();
            }
            Ok(false) => {}
            Err(error) => self.handle_disk_error(&error),
        }
        let held = self.link.announced_epochs();
        let to_fetch = self.with_history(|history| Ok(history.to_fetch(&held)));
        let previous_to_fetch = self.link.with(|inner| {
            let previous_to_fetch = inner.shown.to_fetch;
            std::mem::replace(&mut inner.shown.to_fetch, to_fetch.unwrap_or(previous_to_fetch))
        });
        if previous_to_fetch > 0 {
            self.link.publish();
        }
        Ok(())
    }

    /// Marks an fsync as started. Returns false if the previous one is still running.
    pub fn try_begin_sync(&self) -> bool {
        !self.is_syncing.swap(true, Ordering::Relaxed)
    }

    /// Starts a background job that fsyncs the written records and then acknowledges them to the
    /// agent. Writing continues meanwhile. Does nothing while the disk is failing.
    pub fn sync(self: &Arc<Store>) -> Result<()> {
        if self.retry_at().is_some() {
            return Ok(());
        }
        let job = self.with_history(|history| Ok(history.begin_sync()))?;
        let store = Arc::clone(self);
        let started = self.link.manager.syncers.run(move || {
            let synced = store.acknowledge(job);
            store.is_syncing.store(false, Ordering::Relaxed);
            if let Err(error) = synced {
                store.end(&error);
            }
        });
        started.context(|| "sync the history")
    }

    /// Runs the fsync `job`, if there is one, and then acknowledges all durable records to the
    /// agent. Nothing is acknowledged if the history has been closed or a newer session has
    /// started.
    fn acknowledge(&self, job: Option<Arc<SyncJob>>) -> Result<()> {
        if let Some(job) = &job {
            let began = clock::mono();
            // Run the fsync before locking the history, because it can take seconds. The result can
            // be ignored here, because `end_sync` checks it later.
            let _ = job.run();
            lock(&self.link.inner).sync_took = clock::mono().since(began);
        }
        let mut history = lock(&self.history);
        let Some(history) = history.as_mut() else { return Ok(()) };
        if !self.is_current() {
            return Ok(());
        }
        if let Some(job) = job {
            history.end_sync(&job)?;
        }
        lock(&self.link.inner).shown.unstored = None;
        for (epoch, seq) in history.take_durable() {
            self.post(Message::Ack { epoch, seq });
        }
        Ok(())
    }

    /// Queues a message for the agent, unless a newer session has started.
    fn post(&self, message: Message) {
        let mut inner = lock(&self.link.inner);
        if inner.sessions == self.session {
            inner.outbox.push_back(message);
        }
        drop(inner);
        self.link.notifier.notify();
    }

    /// Writes the remaining records and the last sequence number to disk. Called at the end of
    /// every session, because the agent may never reconnect.
    pub fn finish(&self) -> Result<()> {
        if self.retry_at().is_none() {
            // Write and sync the remaining records. If an earlier fsync is still in progress, this
            // waits for it and returns its error too.
            let stored = self.with_history(|history| history.store().and(history.save_runs()));
            if let Err(error) = stored {
                self.handle_disk_error(&error);
            }
        }
        Ok(())
    }

    /// Compares the records in the agent's spool with those that the manager has stored. For each
    /// agent run in `new_runs`, tells the agent where to resume sending.
    ///
    /// `new_runs` holds the runs that the agent has just reported for the first time, and those for
    /// which it has requested a comparison. `continuing` is the agent's current run if the agent
    /// already reported that run earlier in this session, and `None` otherwise. `is_first` is
    /// `true` for the session's first keepalive.
    pub fn compare(
        &self,
        status: &Status,
        new_runs: &[EpochRange],
        continuing: Option<Epoch>,
        is_first: bool,
    ) -> Result<()> {
        if let Err(error) = self.account_for(status, continuing) {
            self.handle_disk_error(&error);
            let to_fetch = lock(&self.link.inner).shown.to_fetch;
            self.set_held(resume::merge_unchecked(self.link.announced_epochs(), status), to_fetch);
        }
        if !new_runs.is_empty() {
            self.resume(status, new_runs);
        }
        if is_first {
            // Save the agent's state, because the `audit` command reads it to find out which
            // records have not been fetched yet.
            if let Err(error) = self.link.save_if_changed() {
                self.handle_disk_error(&error);
            }
        }
        self.link.publish();
        Ok(())
    }

    /// Records the `ranges` that the agent has in its spool, and the number of its records that the
    /// manager has not stored yet.
    fn set_held(&self, ranges: Vec<EpochRange>, to_fetch: u64) {
        let mut inner = lock(&self.link.inner);
        if inner.state.id == Some(self.id) {
            inner.state.announced_epochs = ranges;
            inner.shown.to_fetch = to_fetch;
        }
    }
}
