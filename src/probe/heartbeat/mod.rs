//! The heartbeat check, for jobs that report by HTTP request (a *check-in*) instead of being
//! probed.
//!
//! Check-ins arrive in the [`Inbox`], which has a [`tracker`] and a small state file for each
//! heartbeat. A "probe" only polls the tracker, so heartbeats produce ordinary results on an
//! ordinary schedule. The prober brings a poll forward whenever the result is about to change.

mod tracker;

use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex};
use std::time::Duration;

use super::{ProbeRequest, start_sample};
use crate::base::error::Result;
use crate::model::heartbeat::{JobRun, KnownCheckIn, SecretHash};
use crate::model::{Failure, FailureKind, Mono, Name, QuickHash, Sample, Target};
use crate::sys::clock;
use crate::sys::files::{self, StateFile};
use crate::sys::log::{self, LogLimit};
use crate::sys::threads::lock;

pub use tracker::CheckIn;
use tracker::{Moment, SavedState, Tracker};

/// How long a check-in waits for another thread's write, so that a hung disk doesn't hang every job.
const SAVE_WAIT_MAX: Duration = Duration::from_secs(5);

/// The state of all heartbeat targets whose check-ins this process receives.
#[derive(Default)]
pub struct Inbox {
    /// The directory of the state files, which are named after the hashes of the secrets.
    dir: PathBuf,
    has_listener: AtomicBool,
    table: Mutex<Table>,
    /// Notified whenever a write of a state file ends.
    write_ended: Condvar,
}

#[derive(Default)]
struct Table {
    /// The heartbeats, keyed by the hash of their secret. Unlike the name, the secret survives a
    /// rename. The hasher has no random seed, so that simulations are reproducible.
    entries: HashMap<SecretHash, Entry, BuildHasherDefault<QuickHash>>,
    /// How far the host's uptime is ahead of the monotonic clock. The difference grows while the
    /// host is suspended, because only the uptime keeps running.
    uptime_lead: Duration,
    error_log: LogLimit,
}

struct Entry {
    target: Name,
    tracker: Tracker,
    /// The content of the state file, if there is one.
    on_disk: Option<SavedState>,
    /// Whether a thread is writing the state file.
    is_saving: bool,
}

/// The outcome of a check-in whose secret matches a heartbeat target.
pub struct Receipt {
    pub target: Name,
    /// Whether the target's result has changed and should be recorded right away.
    pub has_news: bool,
}

impl Table {
    fn now(&mut self) -> Moment {
        let mono = clock::mono();
        if let Some(uptime_ms) = files::uptime_ms() {
            let lead = Mono(uptime_ms.saturating_mul(1000)).since(mono);
            self.uptime_lead = self.uptime_lead.max(lead);
        }
        Moment { wall: clock::wall(), steady: mono.after(self.uptime_lead) }
    }
}

impl Inbox {
    /// Creates an empty inbox for the agent whose data directory is `data`.
    pub fn new(data: &Path) -> Inbox {
        let dir = data.join("heartbeats");
        files::remove_leftovers(&dir);
        Inbox { dir, ..Inbox::default() }
    }

    /// Sets whether this process accepts HTTP requests. If it doesn't, no check-in can arrive, so
    /// an overdue heartbeat is not counted as an outage.
    pub fn set_has_listener(&self, has_listener: bool) {
        self.has_listener.store(has_listener, Ordering::Relaxed);
    }

    /// Replaces the heartbeats with those in `targets`.
    ///
    /// A heartbeat whose secret is unchanged keeps its state, and a new heartbeat resumes from its
    /// state file, if any. The state files of removed heartbeats are deleted.
    pub fn replace_targets(&self, targets: &[Target]) {
        let mut table = lock(&self.table);
        let mut previous = std::mem::take(&mut table.entries);
        for target in targets {
            let Some(timing) = target.kind.timing() else { continue };
            let Some(hash) = timing.secret_hash() else { continue };
            let now = table.now();
            let entry = match previous.remove(&hash) {
                Some(mut entry) => {
                    entry.tracker.reconfigure(timing, now);
                    Entry { target: target.name.clone(), ..entry }
                }
                None => {
                    // If the file is unusable, the heartbeat starts afresh.
                    let on_disk = self.file(hash).load_or_log();
                    let tracker = Tracker::new(timing, on_disk.clone(), now);
                    Entry { target: target.name.clone(), tracker, on_disk, is_saving: false }
                }
            };
            table.entries.insert(hash, entry);
        }
        drop(table);

        for hash in previous.into_keys() {
            self.file(hash).remove().unwrap_or_else(log::line);
        }
    }

    /// Passes a job's check-in to the heartbeat target whose secret has this `hash`. Returns `None`
    /// if there is no such target.
    pub fn receive(&self, hash: SecretHash, check_in: CheckIn) -> Option<Receipt> {
        let mut table = lock(&self.table);
        let now = table.now();
        let entry = table.entries.get_mut(&hash)?;
        entry.tracker.receive(check_in, now);
        Some(Receipt { target: entry.target.clone(), has_news: entry.tracker.has_news() })
    }

    /// Replaces each restored state that is older than the check-in that a manager knows.
    pub fn adopt(&self, check_ins: &[KnownCheckIn]) {
        let mut table = lock(&self.table);
        for known in check_ins {
            let now = table.now();
            if let Some(entry) = table.entries.get_mut(&known.secret_hash) {
                entry.tracker.adopt(JobRun { at: known.at, has_failed: known.failed }, now);
            }
        }
    }

    /// Records that a manager has no further check-ins that could replace a restored state.
    pub fn confirm(&self) {
        lock(&self.table).entries.values_mut().for_each(|entry| entry.tracker.confirm());
    }

    /// Returns whether `target` is a heartbeat whose latest poll must not be recorded, because its
    /// state may come from an old backup.
    pub fn is_provisional(&self, target: &Target) -> bool {
        let Some(hash) = target.kind.timing().and_then(|timing| timing.secret_hash()) else {
            return false;
        };
        lock(&self.table).entries.get(&hash).is_some_and(|entry| entry.tracker.is_provisional())
    }

    /// Returns the latest check-in of a heartbeat, if it is known.
    pub fn last_run(&self, hash: SecretHash) -> Option<JobRun> {
        lock(&self.table).entries.get(&hash)?.tracker.last_run()
    }

    /// Returns the time until a heartbeat should next be polled, or `None` if only a check-in can
    /// change its state.
    pub fn next_change_in(&self, hash: SecretHash) -> Option<Duration> {
        let mut table = lock(&self.table);
        let now = table.now();
        table.entries.get(&hash)?.tracker.next_change_in(now)
    }

    /// Writes a heartbeat's state file if it is out of date.
    ///
    /// If another thread is already writing the file, this returns at once and that thread picks up
    /// the change. A failure is logged, and the next call of this method tries again.
    pub fn save(&self, hash: SecretHash) {
        let mut table = lock(&self.table);
        while let Some(entry) = table.entries.get_mut(&hash) {
            let state = entry.tracker.saved_state();
            if entry.is_saving || entry.on_disk.as_ref() == Some(&state) {
                return;
            }
            entry.is_saving = true;

            // Release the lock before writing, because the disk may hang.
            drop(table);
            let outcome = self.write(hash, &state);
            table = lock(&self.table);
            self.write_ended.notify_all();

            let Some(entry) = table.entries.get_mut(&hash) else {
                // The heartbeat was removed during the write. Delete its state file, which the
                // write may have recreated.
                drop(table);
                let _ = self.file(hash).remove();
                return;
            };
            entry.is_saving = false;
            if let Err(error) = outcome {
                let line = format!("{error}; a restart would lose the last heartbeat");
                table.error_log.log(line, 1, clock::mono());
                return;
            }
            entry.on_disk = Some(state);
        }
    }

    /// Waits for the thread to which [`Inbox::save`] has left a change, if there is one, but at most
    /// for [`SAVE_WAIT_MAX`].
    pub fn wait_until_saved(&self, hash: SecretHash) {
        let waited =
            self.write_ended.wait_timeout_while(lock(&self.table), SAVE_WAIT_MAX, |table| {
                table.entries.get(&hash).is_some_and(|entry| entry.is_saving)
            });
        drop(waited.expect("mutex poisoned"));
    }

    fn write(&self, hash: SecretHash, state: &SavedState) -> Result<()> {
        files::ensure_dir(&self.dir)?;
        self.file(hash).save(state)
    }

    fn file(&self, hash: SecretHash) -> StateFile {
        StateFile::new(self.dir.join(format!("{hash}.json")), "the state of a heartbeat")
    }

    fn poll(&self, hash: Option<SecretHash>) -> Option<Failure> {
        let mut table = lock(&self.table);
        let now = table.now();
        match hash.and_then(|hash| table.entries.get_mut(&hash)) {
            Some(entry) => entry.tracker.poll(self.has_listener.load(Ordering::Relaxed), now),
            None => {
                let text = "this heartbeat has no URL".to_string();
                Some(Failure { why: FailureKind::Local, text })
            }
        }
    }
}

/// Returns a heartbeat's current state in the form of a probe result, whose duration is always
/// zero.
#[inline(never)]
pub(super) fn run(request: ProbeRequest<'_>, hash: Option<SecretHash>) -> Sample {
    let failure = request.heartbeats.poll(hash);
    // Report zero attempts for a missed heartbeat. With a non-zero count, the failure would look
    // like a network timeout, and count as evidence that the agent is offline.
    let tries = u32::from(failure.is_none());
    Sample { failure, tries, ..start_sample(request.target, request.due) }
}

#[cfg(test)]
mod tests;
