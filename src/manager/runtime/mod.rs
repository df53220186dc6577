//! The core of a running manager, which starts the worker threads and owns the connections to
//! agents. The interactive menu and the `watch` and `serve` commands all use it.

pub mod accept_agents;
mod apply_fleet;
mod forget;
mod heartbeats;
mod load_status;
mod private_targets;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use self::load_status::LoadStatus;
use crate::base::error::{Error, Result};
use crate::base::memory;
use crate::base::units::pluralize;
use crate::fleet::{Catalogue, Fleet};
use crate::manager::alerts::dispatcher::Receivers;
use crate::manager::board::rounds::{self, Rounds};
use crate::manager::board::{BoardView, Perspective, Snapshot};
use crate::manager::collect::link::Link;
use crate::manager::evaluate::clock_step::{ClockAge, ClockStep, Times};
use crate::manager::evaluate::site::SiteContext;
use crate::manager::export::Exports;
use crate::manager::fleet_file::{self, CatalogueSource};
use crate::manager::shared::{ManagerOptions, Shared, read_clocks};
use crate::manager::store::invitations;
use crate::model::alert::Subject;
use crate::model::line::LineQuality;
use crate::model::{Name, Wall};
use crate::sys::clock;
use crate::sys::clock::steady::ClockChange;
use crate::sys::files::{self, DirLock, Stamp};
use crate::sys::threads::{self, STACK_BYTES, lock};

/// Time between housekeeping rounds, each of which checks whether the fleet file has changed.
const HOUSEKEEPING_INTERVAL: Duration = Duration::from_secs(2);
/// Number of housekeeping rounds between deletions of old history, and between saves of agents' states.
const RETAIN_ROUNDS: u64 = 60;
/// Number of rounds between saves that only record progress, which a restart recovers from the records.
/// Replacing a file writes about 90 kB to the disk, however small it is.
const PROGRESS_ROUNDS: u64 = 5 * RETAIN_ROUNDS;

/// The state of the file from which the current fleet was loaded.
#[derive(Default)]
struct FleetFile {
    path: Option<PathBuf>,
    stamp: Option<Stamp>,
    /// The contents of the loaded fleet file, held until a copy has been saved for the manager's
    /// next start. `None` after that.
    unsaved: Option<Vec<u8>>,
    /// The catalogue as it was last saved to the data directory.
    saved_catalogue: Option<Arc<Catalogue>>,
}

/// A running manager. It dereferences to the state that is shared with its worker threads.
///
/// # Lock order
///
/// A thread that holds several mutexes of this type, of [`Shared`] or of a [`Link`] takes them in
/// this order. Those that are held while waiting for the disk come before those that every record
/// or request needs.
///
/// 1. `loading`, then `file`: a fleet file is applied before another one is read or saved.
/// 2. `evaluation` or `places`, never both. A fleet is applied under `file`, and excludes rounds.
/// 3. `muting`, `heartbeat_secrets` or `retaining`, each for one change on disk.
/// 4. A history's slot, then its link's `saving`, then its `inner`: records are acknowledged with
///    their history locked, and a link's state is saved by one thread at a time.
/// 5. `events_saved` or `noticed`, which say how much of the board has been handled.
/// 6. `board`. A link reads it while holding `inner`, so release it before using a link. Also
///    release it before [`Shared::notice`] and [`Shared::report_failure`], which lock it.
/// 7. A receiver's state, because receivers observe the locked board.
/// 8. The others, which guard a single value. Only `built_in` is held while taking another of
///    them, `http_address`.
pub struct Core {
    shared: Arc<Shared>,
    /// The lock on the data directory, until [`Core::watch_data_dir`] takes it over.
    lock: Mutex<Option<DirLock>>,
    /// Held from reading the fleet file until it is applied, so that an older version can't
    /// overtake a newer one.
    loading: Mutex<()>,
    file: Mutex<FleetFile>,
    /// This is separate from `file`, whose lock is held while writing to the disk.
    load_status: Mutex<LoadStatus>,
    /// Held during an evaluation round and while a fleet is being applied, so that no round sees a
    /// mixture of two fleets or a partly replayed history.
    evaluation: Mutex<()>,
    links: Mutex<BTreeMap<Name, Arc<Link>>>,
    heartbeat_secrets: Mutex<heartbeats::CurrentSecrets>,
    places: Mutex<private_targets::Places>,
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
    /// Locks the data directory and starts the worker threads. No fleet is loaded yet.
    pub fn start(options: ManagerOptions) -> Result<Arc<Core>> {
        let lock = files::open_data_dir(&options.data)?;
        let core = Core::assemble(options, Some(lock))?;
        let housekeeper = Arc::clone(&core);
        let evaluator = Arc::clone(&core);
        threads::start("keeper", STACK_BYTES, || housekeeper.housekeeping_loop())?;
        threads::start("judge", STACK_BYTES, || evaluator.evaluation_loop())?;
        Ok(core)
    }

    /// Creates a manager without starting its worker threads.
    pub(super) fn assemble(options: ManagerOptions, lock: Option<DirLock>) -> Result<Arc<Core>> {
        for part in ["agents", "alerts", "history"] {
            files::ensure_dir(&options.data.join(part))?;
        }
        Ok(Arc::new(Core {
            heartbeat_secrets: Mutex::new(heartbeats::CurrentSecrets::load(&options.data)?),
            places: Mutex::new(private_targets::Places::load(&options.data)?),
            shared: Arc::new(Shared::load(options)?),
            lock: Mutex::new(lock),
            loading: Mutex::default(),
            file: Mutex::default(),
            load_status: Mutex::default(),
            evaluation: Mutex::default(),
            links: Mutex::default(),
            receivers: Receivers::default(),
            exports: Exports::default(),
        }))
    }

    /// Watches for the data directory being unmounted or remounted. `listen` is called to reopen
    /// the control socket when the directory returns.
    pub fn watch_data_dir(self: &Arc<Core>, listen: fn(&Arc<Core>)) -> Result<()> {
        let core = Arc::clone(self);
        let Some(lock) = lock(&self.lock).take() else {
            return Ok(());
        };
        files::watch_data_dir(self.data(), lock, self.identity.id, move || {
            listen(&core);
            Ok(())
        })
    }

    pub fn link_named(&self, name: &Name) -> Option<Arc<Link>> {
        lock(&self.links).get(name).cloned()
    }

    /// Returns the path of the current fleet file, or `None` if none has been loaded.
    pub fn fleet_path(&self) -> Option<PathBuf> {
        lock(&self.file).path.clone()
    }

    /// Returns the fleet, unless none is loaded or its catalogue has yet to be saved.
    pub fn fleet_with_saved_catalogue(&self) -> Option<Arc<Fleet>> {
        let file = lock(&self.file);
        let fleet = self.fleet();
        Arc::ptr_eq(file.saved_catalogue.as_ref()?, &fleet.catalogue).then_some(fleet)
    }

    /// Reads a fleet file and applies it.
    ///
    /// # Errors
    ///
    /// The error lists every problem, one per line. The current fleet is then unchanged.
    pub fn load(self: &Arc<Core>, path: &Path) -> Result<()> {
        let _loading = lock(&self.loading);
        self.read_and_apply(path)
    }

    /// Does the work of [`Core::load`]. The caller must hold the lock on [`Core::loading`].
    fn read_and_apply(self: &Arc<Core>, path: &Path) -> Result<()> {
        let stamp = files::stamp(path);
        let bytes = fleet_file::read_bytes(path)?;
        let mut fleet = fleet_file::parse_and_check(&bytes, path, self.options.key_rule)?;

        let mut file = lock(&self.file);
        let before = self.fleet();
        if file.path.is_some() {
            fleet.catalogue = Arc::clone(&before.catalogue);
        } else {
            self.load_catalogue(&mut fleet, &mut file)?;
        }
        let previous = file.path.clone().or_else(|| fleet_file::last_path(self.data()));
        fleet.is_other_file = previous.is_some_and(|it| fleet_file::is_switch(&it, path));

        self.apply_from(fleet, Some(path))?;
        if file.path.is_some() {
            for change in self.fleet().changes_since(&before) {
                self.notice(change);
            }
        }
        let path = Some(path.to_path_buf());
        let saved_catalogue = file.saved_catalogue.take();
        *file = FleetFile { path, stamp, unsaved: Some(bytes), saved_catalogue };
        drop(file);
        let now = self.now();
        lock(&self.load_status).update(None, now);
        self.save_fleet_copy();
        Ok(())
    }

    /// Loads the catalogue from the data directory and attaches it to `fleet`. This is only needed
    /// the first time the fleet file is loaded.
    fn load_catalogue(&self, fleet: &mut Fleet, file: &mut FleetFile) -> Result<()> {
        match fleet_file::attach_catalogue(fleet, self.data(), self.now())? {
            CatalogueSource::File => file.saved_catalogue = Some(Arc::clone(&fleet.catalogue)),
            CatalogueSource::DamagedFile(lines) => {
                let backup = match fleet_file::back_up_catalogue(self.data()) {
                    Ok(paths) => format!("a copy is in {paths}"),
                    Err(error) => error.to_string(),
                };
                let lines = pluralize(lines, "damaged line");
                self.notice(format!("the catalogue of past targets has {lines}, so reports may be incomplete; {backup}"));
            }
            CatalogueSource::Created => {}
        }
        Ok(())
    }

    /// Saves the history of fleet changes and a copy of the loaded fleet file, for use at the next
    /// start. If saving fails, for example on a full disk, the next housekeeping round retries it.
    fn save_fleet_copy(&self) {
        self.report_if_failed(self.save_unsaved(&mut lock(&self.file)));
    }

    /// Writes the catalogue and the copy of the fleet file to the data directory, unless they are
    /// already saved. Does nothing if no fleet file has been loaded.
    fn save_unsaved(&self, file: &mut FleetFile) -> Result<()> {
        let Some(path) = &file.path else { return Ok(()) };
        // Without the placements, the next start would take the catalogue for an earlier release's.
        let placements = self.save_placements();
        // Save the catalogue before overwriting the saved copy of the fleet file. After an upgrade
        // from a release without a catalogue, the old copy is needed to create the catalogue.
        let catalogue = &self.fleet().catalogue;
        if !file.saved_catalogue.as_ref().is_some_and(|saved| Arc::ptr_eq(saved, catalogue)) {
            fleet_file::save_catalogue(self.data(), catalogue)?;
            file.saved_catalogue = Some(Arc::clone(catalogue));
        }
        if let Some(bytes) = &file.unsaved {
            fleet_file::save_copy(self.data(), path, bytes)?;
            memory::release(file.unsaved.take().unwrap_or_default());
        }
        placements
    }

    fn housekeeping_loop(self: Arc<Core>) {
        for round in 1..=u64::MAX {
            clock::sleep(HOUSEKEEPING_INTERVAL);
            self.run_housekeeping(round);
            self.retry_held_elsewhere(round);
        }
    }

    /// Runs one housekeeping round: reloads a changed fleet file, lifts the silences of recovered
    /// targets, checks the agents' keys and saves pending state. Every `RETAIN_ROUNDS` rounds, it
    /// also enforces the history limit. Rounds are numbered from 1.
    pub(super) fn run_housekeeping(self: &Arc<Core>, round: u64) {
        self.reload_if_changed();
        self.update_placements(round);
        self.save_fleet_copy();
        self.save_heartbeat_secrets();
        self.end_silences();
        self.save_announced();
        let is_retaining = round.is_multiple_of(RETAIN_ROUNDS);
        let saves_progress = round.is_multiple_of(PROGRESS_ROUNDS);
        for (index, link) in self.all_links().iter().enumerate() {
            link.check_key();
            link.check_clone();
            link.check_outdated();
            // Keep a recent timestamp on disk. After a reboot, a host without a real-time clock uses it as
            // a lower bound for the current time.
            let saves_time = round == 1 || (is_retaining && index == 0);
            if link.update_absences()
                || saves_time
                || saves_progress
                || (is_retaining && link.has_unsaved_news())
            {
                self.report_if_failed(link.save_if_changed());
            }
        }
        if is_retaining {
            self.enforce_retention();
            if saves_progress { self.save_runs() } else { self.save_new_runs() }
        }
    }

    /// Makes every alert receiver save its pending messages and deliver them with `send`. Returns
    /// when the next delivery is due.
    #[cfg(test)]
    pub(super) fn deliver_all(
        &self,
        send: &mut dyn FnMut(&crate::model::alert::Notification) -> Result<(), String>,
    ) -> crate::model::Mono {
        self.receivers.turn_all(self, send)
    }

    /// Returns a copy of the list of agent connections, so that callers can block on one without
    /// holding the list's lock.
    pub(super) fn all_links(&self) -> Vec<Arc<Link>> {
        lock(&self.links).values().cloned().collect()
    }

    /// Returns what the manager has observed of each agent's connection up to `now`.
    pub fn site_contexts(&self, now: Wall) -> Vec<(Name, SiteContext)> {
        self.all_links().iter().map(|link| (link.name.clone(), link.site_context(now))).collect()
    }

    /// Returns the quality of each connected agent's line since its last record.
    pub fn unfinished_minutes(&self) -> Vec<(Name, LineQuality)> {
        let agents = self.board().agent_statuses(self.now());
        let connected = agents.into_iter().filter(|agent| agent.is_connected());
        let minutes = connected.filter_map(|agent| Some((agent.name, agent.link?.line?.quality?)));
        minutes.filter(|(_, quality)| !quality.private).collect()
    }

    /// Returns the size on disk, in bytes, of each agent's history. Histories that are not open are
    /// omitted.
    pub fn history_bytes(&self) -> Vec<(Name, u64)> {
        let mut sizes = Vec::new();
        for link in self.all_links() {
            let Some(id) = link.state().id else { continue };
            let slot = self.history(id);
            if let Some(history) = lock(&slot).as_ref() {
                sizes.push((link.name.clone(), history.bytes()));
            }
        }
        sizes
    }

    /// Returns the error from the last attempt to load the fleet file, or `None` if it succeeded.
    pub fn load_error(&self) -> Option<Error> {
        lock(&self.load_status).error.clone()
    }

    /// If the fleet file is rejected, returns since when, and its problems, one per line.
    pub fn rejection(&self) -> Option<(Wall, String)> {
        let status = lock(&self.load_status);
        status.error.as_ref().map(|error| (status.since, error.to_string()))
    }

    /// Returns a snapshot of the state of all targets and agents, including invited agents that
    /// haven't joined yet.
    pub fn snapshot(&self, now: Wall) -> Snapshot {
        self.snapshot_for(Perspective::Measured, now)
    }

    pub fn snapshot_for(&self, perspective: Perspective, now: Wall) -> Snapshot {
        let mut snapshot = self.board().snapshot_for(perspective, now);
        let can_join = |name| invitations::is_valid(self.data(), name, now);
        let fleet = self.fleet();
        snapshot.invited =
            fleet.invited.iter().map(|it| (it.name.clone(), can_join(&it.name))).collect();
        snapshot.rejection = self.rejection();
        snapshot
    }

    /// The main loop of the evaluation thread. It updates the targets' states whenever results
    /// arrive, and at least once a second. It never blocks on the disk or on an alert receiver
    /// while it holds the lock on those states.
    fn evaluation_loop(self: Arc<Core>) {
        let mut rounds = Rounds::default();
        loop {
            let generation = self.notifier.generation();
            self.evaluate_once(&mut rounds);
            clock::sleep(rounds::MIN_ROUND_INTERVAL);
            self.notifier.wait(generation, clock::mono().after(rounds.time_until_next(self.now())));
        }
    }

    /// Runs one evaluation round, and passes the resulting changes to the receivers.
    pub(super) fn evaluate_once(&self, rounds: &mut Rounds) {
        self.watch_clock();
        let now = self.now();
        let Ok(_evaluation) = self.evaluation.try_lock() else {
            return rounds.detect_sleep(&mut self.board(), now);
        };
        let fleet = self.fleet();
        let silences = self.silences();
        let mut receivers = self.receivers.facts();
        receivers.extend(self.exports.conditions());
        let fleet_file = Subject::FleetFile(self.options.name.clone());
        receivers.insert(fleet_file, lock(&self.load_status).fact(now));

        let mut board = self.board();
        board.receivers = receivers;
        board.storing_manager = self.is_storing().then(|| self.options.name.clone());
        let muted = silences.muted(&fleet, now);
        let has_events = rounds.run_round(&mut board, &muted, now, |view: &BoardView<'_>| {
            self.receivers.observe(&self.options.name, view)
        });
        let awaited = board.awaited_agents();
        drop(board);
        for link in awaited.iter().filter_map(|agent| self.link_named(agent)) {
            link.request_results();
        }
        if has_events {
            self.notifier.notify();
        }
    }

    /// Checks whether the system clock has been stepped. The manager normally ignores a step until
    /// the new time has proved stable. It then adopts the new time and shifts all timestamps in
    /// memory to match.
    fn watch_clock(&self) {
        let set_at = lock(&self.time).set_at();
        let age = ClockAge::new(set_at, self.now());
        let Some(change) = lock(&self.time).update(read_clocks()) else { return };
        if let ClockChange::Set(by_ms) = change {
            let step = ClockStep::new(by_ms, self.board().started_at);
            self.board().shift_times(by_ms);
            self.receivers.follow_clock_step(step);
            lock(&self.load_status).shift(step);
            for link in self.all_links() {
                link.follow_clock_step(step, age);
            }
            self.retroactive_corrections.fetch_add(1, Ordering::Relaxed);
        }
        self.notice(change.to_string());
    }
}

#[cfg(test)]
mod tests;
