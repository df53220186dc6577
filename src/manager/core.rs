//! The running manager: starts the workers and owns the links. It is the same for the menu, the
//! live view and `serve`.

mod force;
pub mod joining;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::clock::{self, steady::ClockChange};
use crate::config::FleetAgent;
use crate::error::{Error, Result};
use crate::files::{self, DirLock, Stamp};
use crate::manager::alerts::running::Receivers;
use crate::manager::board::rounds::{self, Rounds};
use crate::manager::board::{Look, Snapshot};
use crate::manager::collect::link::Link;
use crate::manager::exporter::Exports;
use crate::manager::fleet_file;
use crate::manager::shared::{ManagerOptions, Shared, reading};
use crate::manager::store::invitations;
use crate::model::{Name, Wall};
use crate::threads::{self, STACK_BYTES, lock};

/// How often to check whether the fleet file has changed.
const WATCH_EVERY: Duration = Duration::from_secs(2);
/// Such checks between two rounds of retention. These also save what is known of agents: more often, that would
/// be half of what is written to the disk.
const RETAIN_ROUNDS: u64 = 60;

/// The file that the fleet in force was loaded from.
#[derive(Clone, Default)]
struct FleetFile {
    path: Option<PathBuf>,
    stamp: Option<Stamp>,
    /// Why it could not be loaded last. It is tried again.
    trouble: Option<Error>,
    /// What was loaded, until it is kept for the next start.
    unkept: Option<Vec<u8>>,
}

pub struct Core {
    shared: Arc<Shared>,
    /// That of the data directory, until [`Core::stay`] takes it.
    lock: Mutex<Option<DirLock>>,
    file: Mutex<FleetFile>,
    links: Mutex<BTreeMap<Name, Arc<Link>>>,
    pub receivers: Receivers,
    pub exports: Exports,
}

impl Deref for Core {
    type Target = Arc<Shared>;

    fn deref(&self) -> &Arc<Shared> {
        &self.shared
    }
}

impl Core {
    /// Takes the data directory and starts, without a fleet yet.
    pub fn start(options: ManagerOptions) -> Result<Arc<Core>> {
        let lock = files::take_dir(&options.data)?;
        let core = Core::assemble(options, Some(lock))?;
        let (keeper, judge) = (Arc::clone(&core), Arc::clone(&core));
        threads::start("keeper", STACK_BYTES, || keeper.keep())?;
        threads::start("judge", STACK_BYTES, || judge.judge())?;
        Ok(core)
    }

    /// A manager without running workers.
    pub(super) fn assemble(options: ManagerOptions, lock: Option<DirLock>) -> Result<Arc<Core>> {
        for part in ["agents", "alerts", "history"] {
            files::ensure_dir(&options.data.join(part))?;
        }
        Ok(Arc::new(Core {
            shared: Arc::new(Shared::load(options)?),
            lock: Mutex::new(lock),
            file: Mutex::default(),
            links: Mutex::default(),
            receivers: Receivers::default(),
            exports: Exports::default(),
        }))
    }

    /// Follows what becomes of the data directory. `listen` answers commands again.
    pub fn stay(self: &Arc<Core>, listen: fn(&Arc<Core>)) -> Result<()> {
        let (core, lock) = (Arc::clone(self), lock(&self.lock).take());
        let back = move || {
            listen(&core);
            Ok(())
        };
        lock.map_or(Ok(()), |lock| files::stay(self.data(), lock, self.identity.id, back))
    }

    pub fn link_named(&self, name: &Name) -> Option<Arc<Link>> {
        lock(&self.links).get(name).cloned()
    }

    /// The file that the fleet in force was loaded from.
    pub fn path(&self) -> Option<PathBuf> {
        lock(&self.file).path.clone()
    }

    /// Reads a fleet file and puts it in force. Errors: all problems, a line each. Then nothing has
    /// changed.
    pub fn load(self: &Arc<Core>, path: &Path) -> Result<()> {
        let stamp = files::stamp(path);
        let bytes = fleet_file::bytes_of(path)?;
        let mut fleet = fleet_file::checked(&bytes, path, self.options.key_rule)?;
        let (mut file, before) = (lock(&self.file), self.fleet());
        let mut changes = Vec::new();
        if file.path.is_some() {
            let edits = fleet.edits_since(&before, self.now());
            fleet_file::set_edits(&mut fleet, edits);
            changes = fleet.changes_since(&before);
        } else {
            fleet_file::remember(&mut fleet, &bytes, self.data(), self.now());
        }
        self.apply(fleet)?;
        changes.into_iter().for_each(|change| self.notice(change));
        let path = Some(path.to_path_buf());
        *file = FleetFile { path, stamp, trouble: None, unkept: Some(bytes) };
        drop(file);
        self.keep_loaded();
        Ok(())
    }

    /// Keeps what was loaded for the next start. If that fails, as on a full disk, it is tried again.
    fn keep_loaded(&self) {
        let mut file = lock(&self.file);
        if let (Some(path), Some(bytes)) = (&file.path, &file.unkept) {
            match fleet_file::keep(self.data(), path, bytes, &self.fleet().edits.text) {
                Ok(()) => file.unkept = None,
                Err(error) => self.failed(error.to_string()),
            }
        }
    }

    fn keep(self: Arc<Core>) {
        for round in 1.. {
            clock::sleep(WATCH_EVERY);
            self.keep_once(round);
        }
    }

    /// One round, of which the first is 1.
    pub(super) fn keep_once(self: &Arc<Core>, round: u64) {
        self.watch_file();
        self.keep_loaded();
        self.end_silences();
        self.save_announced();
        let is_retaining = round % RETAIN_ROUNDS == 0;
        // The first save tells a host without a clock what time it was at the latest start.
        let is_saving = is_retaining || round == 1;
        for link in self.all_links() {
            link.check_key();
            let saved = if is_saving { link.save_if_changed() } else { Ok(()) };
            saved.err().into_iter().for_each(|error| self.failed(error.to_string()));
        }
        if is_retaining {
            self.retain();
            self.save_runs();
        }
    }

    /// Has every receiver save and deliver its messages with `send`. Returns when to do so again.
    #[cfg(test)]
    pub(super) fn deliver_all(
        &self,
        send: &mut dyn FnMut(&crate::alert::Notification) -> Result<(), String>,
    ) -> crate::model::Mono {
        self.receivers.turn_all(self, send)
    }

    /// All links. A link may be locked for a while.
    pub(super) fn all_links(&self) -> Vec<Arc<Link>> {
        lock(&self.links).values().cloned().collect()
    }

    /// The bytes that each open history takes on disk.
    pub fn history_bytes(&self) -> Vec<(Name, u64)> {
        let bytes = |link: Arc<Link>| {
            let slot = self.history(link.state().id?);
            let history = lock(&slot);
            Some((link.name.clone(), history.as_ref()?.bytes()))
        };
        self.all_links().into_iter().filter_map(bytes).collect()
    }

    /// Why the fleet file could not be loaded last; `None` once it is loaded.
    pub fn trouble(&self) -> Option<Error> {
        lock(&self.file).trouble.clone()
    }

    /// The board at `now`, with the agents that have not joined yet.
    pub fn snapshot(&self, now: Wall) -> Snapshot {
        let mut snapshot = self.board().snapshot(now);
        let invited = |FleetAgent { name, .. }: &FleetAgent| {
            (name.clone(), invitations::is_good(self.data(), name, now))
        };
        snapshot.invited = self.fleet().invited.iter().map(invited).collect();
        snapshot
    }

    /// The judge's thread. It updates the board as results come in, and at least once a second. It
    /// never waits for the disk or a receiver while it has the board locked.
    fn judge(self: Arc<Core>) {
        let mut rounds = Rounds::default();
        loop {
            let heard = self.bell.heard();
            self.judge_once(&mut rounds);
            clock::sleep(rounds::GAP);
            self.bell.wait(heard, clock::mono().after(rounds.rest(self.now())));
        }
    }

    pub(super) fn judge_once(&self, rounds: &mut Rounds) {
        self.watch_clock();
        let now = self.now();
        let (fleet, silences) = (self.fleet(), self.silences());
        let receivers = self.receivers.facts();
        let mut board = self.board();
        board.receivers = receivers;
        board.storing = self.is_storing().then(|| self.options.name.clone());
        let muted = silences.muted(&fleet, now);
        let observe = |look: &Look<'_>| self.receivers.observe(&self.options.name, look);
        let has_events = rounds.turn(&mut board, &muted, now, observe);
        drop(board);
        if has_events {
            self.bell.ring();
        }
    }

    /// Follows the host's clock slowly: the manager's own time does not jump when that is set.
    fn watch_clock(&self) {
        let change = lock(&self.time).look(reading());
        if let Some(ClockChange::Set(by_ms)) = change {
            self.board().move_times(by_ms);
            self.receivers.move_times(by_ms);
            self.all_links().iter().for_each(|link| link.move_times(by_ms));
            self.retold.fetch_add(1, Ordering::Relaxed);
        }
        change.into_iter().for_each(|change| self.notice(change.to_string()));
    }
}

#[cfg(test)]
mod tests;
