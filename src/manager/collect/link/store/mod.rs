//! The storing side of one session. It writes records to the history, has them acknowledged when they are
//! durable, and tells the agent from where on to send.
//!
//! All of this may have to wait for the disk. So it is done beside the link's thread, one thing after the
//! other. If the disk fails, nothing more is stored until it works again. Then the session is renewed, and the
//! agent sends what is not stored.

pub(super) mod resume;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::{Inner, Link, lock};
use crate::base::error::{Context, Error, Result};
use crate::base::units::timestamp;
use crate::manager::shared::HistorySlot;
use crate::manager::store::history::History;
use crate::model::record::Record;
use crate::model::{Epoch, Id, Mono};
use crate::net::link::protocol::{EpochRange, Message, Status};
use crate::sys::clock;
use crate::sys::files;
use crate::sys::journal::SyncJob;

/// How often to try whether a disk that has failed takes so many bytes again.
const TRY_EVERY: Duration = Duration::from_secs(5);
const TRY_BYTES: usize = 64 * 1024;

/// Which records an agent holds or has lost, and how many are still to fetch.
type Account = (Vec<EpochRange>, u64);

pub(super) struct Store {
    link: Arc<Link>,
    session: u64,
    id: Id,
    history: HistorySlot,
    /// How the disk has failed, and when to try it again. Until then, nothing is stored.
    trouble: Mutex<Option<(Error, Mono)>>,
    /// A sync is wanted, or under way.
    is_syncing: AtomicBool,
}

impl Store {
    /// Begins to open the history for a session that begins.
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
            let opened = store.link.manager.open_history(store.id, &store.link.name);
            opened.unwrap_or_else(|error| store.in_trouble(&error));
            Ok(())
        });
        store
    }

    /// Has this done after everything before. An error ends the session.
    pub fn run(self: &Arc<Store>, work: impl FnOnce(&Arc<Store>) -> Result<()> + Send + 'static) {
        let store = Arc::clone(self);
        let work = move || work(&store).unwrap_or_else(|error| store.end(&error));
        #[cfg(test)]
        let work = move || crate::sys::files::simulated::beside(work);
        let begun = self.link.lane.run(work).context(|| "store records".to_string());
        begun.unwrap_or_else(|error| self.end(&error));
    }

    fn end(&self, why: &Error) {
        if self.is_current() {
            self.link.cut(&why.to_string());
        }
    }

    /// Whether no other session has begun.
    fn is_current(&self) -> bool {
        lock(&self.link.inner).sessions == self.session
    }

    /// When to try the disk again, if it has failed.
    pub fn try_at(&self) -> Option<Mono> {
        lock(&self.trouble).as_ref().map(|(_, at)| *at)
    }

    /// After a failure, tries now and then whether the disk has room again. If so, renews the session: then the
    /// agent sends what is not stored.
    pub fn try_if_due(self: &Arc<Store>, now: Mono) {
        let error = match &mut *lock(&self.trouble) {
            Some((error, at)) if now >= *at => {
                *at = now.after(TRY_EVERY);
                error.clone()
            }
            _ => return,
        };
        self.run(move |store| {
            let file = store.link.manager.data().join(format!(".{}.tmp", store.link.name));
            let tried = files::jot(&file, &[0; TRY_BYTES]);
            if files::remove(&file).and(tried).is_err() {
                store.link.manager.make_way(&store.link.name, &error);
                return Ok(());
            }
            let is_current = store.is_current();
            lock(&store.link.inner).renews = is_current;
            Err(Error::new("renewed, as the disk had failed"))
        });
    }

    /// The disk has failed: stores nothing more in this session.
    fn in_trouble(&self, error: &Error) {
        let mut trouble = lock(&self.trouble);
        if trouble.is_some() {
            return;
        }
        *trouble = Some((error.clone(), clock::mono().after(TRY_EVERY)));
        drop(trouble);
        self.link.manager.make_way(&self.link.name, error);
        let since = timestamp(self.link.manager.now());
        self.link.with(|inner| {
            let unstored = &mut inner.shown.unstored;
            unstored.get_or_insert_with(|| format!("since {since}: {error}"));
        });
        // What can still be stored is.
        let history = lock(&self.history).take();
        let _ = history.map_or(Ok(()), |mut history| history.store().and(history.save_runs()));
    }

    fn with_history<T>(&self, work: impl FnOnce(&mut History) -> Result<T>) -> Result<T> {
        let mut history = lock(&self.history);
        let history = history.as_mut();
        work(history.ok_or_else(|| Error::new("no history is open"))?)
    }

    /// Writes records of `epoch`, with their lines. If they say that the agent's clock was set, that is saved
    /// first: readers of the history have to know it in advance.
    pub fn write(
        &self,
        epoch: Epoch,
        records: &[Record],
        lines: &str,
        was_clock_set: bool,
    ) -> Result<()> {
        if self.try_at().is_some() || self.link.is_stopped() {
            return Ok(());
        }
        self.with_history(|history| {
            let mut all = records.iter().zip(lines.split_inclusive('\n'));
            all.try_for_each(|(record, line)| history.take(epoch, record, line).map(drop))
        })?;
        let saved = if was_clock_set { self.link.save_if_changed() } else { Ok(()) };
        let written = saved.and_then(|()| self.with_history(History::write));
        match written {
            Ok(true) => self.link.manager.retain(),
            Ok(false) => {}
            Err(error) => self.in_trouble(&error),
        }
        let held = self.link.state().announced_epochs;
        let to_fetch = self.with_history(|history| Ok(history.to_fetch(&held)));
        let before = self.link.with(|inner| {
            let before = inner.shown.to_fetch;
            std::mem::replace(&mut inner.shown.to_fetch, to_fetch.unwrap_or(before))
        });
        if before > 0 {
            self.link.publish();
        }
        Ok(())
    }

    /// Whether to begin a sync: the last one may still be under way.
    pub fn try_begin_sync(&self) -> bool {
        !self.is_syncing.swap(true, Ordering::Relaxed)
    }

    /// Has another thread make durable what was written, and acknowledge it. More is written meanwhile.
    pub fn sync(self: &Arc<Store>) -> Result<()> {
        if self.try_at().is_some() {
            return Ok(());
        }
        let job = self.with_history(|history| Ok(history.begin_sync()))?;
        let store = Arc::clone(self);
        let work = move || {
            let synced = store.acknowledge(job);
            store.is_syncing.store(false, Ordering::Relaxed);
            synced.unwrap_or_else(|error| store.end(&error));
        };
        self.link.manager.syncers.run(work).context(|| "sync the history".to_string())
    }

    fn acknowledge(&self, job: Option<Arc<SyncJob>>) -> Result<()> {
        if let Some(job) = &job {
            let began = clock::mono();
            // Not under the lock: this may take seconds. The history takes the result below.
            let _ = job.run();
            lock(&self.link.inner).sync_took = clock::mono().since(began);
        }
        let mut history = lock(&self.history);
        let Some(history) = history.as_mut().filter(|_| self.is_current()) else {
            return Ok(());
        };
        job.map_or(Ok(()), |job| history.end_sync(&job))?;
        lock(&self.link.inner).shown.unstored = None;
        for (epoch, seq) in history.take_durable() {
            self.post(Message::Ack { epoch, seq });
        }
        Ok(())
    }

    /// Has this sent in its session.
    fn post(&self, message: Message) {
        let mut inner = lock(&self.link.inner);
        if inner.sessions == self.session {
            inner.outbox.push_back(message);
        }
        drop(inner);
        self.link.bell.ring();
    }

    /// Stores what came before the end of the session, and how far the run has come: the agent may not come
    /// back.
    pub fn finish(&self) -> Result<()> {
        if self.try_at().is_none() {
            // Also takes the result of a sync that is under way: it may have failed.
            let stored = self.with_history(|history| history.store().and(history.save_runs()));
            stored.unwrap_or_else(|error| self.in_trouble(&error));
        }
        Ok(())
    }

    /// Compares what the agent says that it holds with what is stored. Tells it how much that is of these
    /// `new` runs, which it has listed for the first time, or asks about.
    pub fn compare(
        &self,
        status: &Status,
        new: &[EpochRange],
        goes_on: Option<Epoch>,
        is_first: bool,
    ) -> Result<()> {
        let account = self.account_for(status, goes_on).unwrap_or_else(|error| {
            self.in_trouble(&error);
            self.link.with(|inner| inner.last_account(status))
        });
        self.link.with(|inner| {
            if inner.state.id == Some(self.id) {
                (inner.state.announced_epochs, inner.shown.to_fetch) = account;
            }
        });
        if !new.is_empty() {
            self.resume(status, new);
        }
        if is_first {
            // An audit reads there what is still to fetch.
            let saved = self.link.save_if_changed();
            saved.unwrap_or_else(|error| self.in_trouble(&error));
        }
        self.link.publish();
        Ok(())
    }
}

impl Inner {
    /// What the agent held before counts until it is stored, or known to be lost.
    fn last_account(&self, status: &Status) -> Account {
        let mut held = self.state.announced_epochs.clone();
        let mut listed = status.epochs.clone();
        for range in &mut listed {
            let at = held.iter().position(|known| known.epoch == range.epoch);
            let before = at.map_or(0, |at| held.remove(at).last);
            range.last = range.last.max(before);
        }
        held.extend(listed);
        (held, self.shown.to_fetch)
    }
}
