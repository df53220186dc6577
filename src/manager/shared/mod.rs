//! The state that all of a manager's threads share: its identity, data directory and clock, the
//! active fleet, the `Board` of target states and the event log. [`crate::manager::runtime`] starts
//! the threads.

mod options;

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use crate::agent::embedded::EmbeddedAgent;
use crate::agent::heartbeat_route::HeartbeatRoute;
use crate::base::error::{Error, Result};
use crate::base::memory;
use crate::base::units::HostPort;
use crate::config;
use crate::fleet::{Catalogue, Fleet};
use crate::link::channel::{self, Channel, LocalEndpoint};
use crate::link::protocol::{self, Message, Role};
use crate::manager::board::Board;
use crate::manager::silences::{MutePeriod, NewSilence, SilenceRequest, Silences, all_up};
use crate::manager::store::agent_state;
use crate::manager::store::archive::ArchiveStore;
use crate::manager::store::history::History;
use crate::model::budget::Cost;
use crate::model::key::Identity;
use crate::model::{Id, Mono, Name, Wall};
use crate::net::http::access::Access;
use crate::net::resolve::Resolver;
use crate::net::stream::TimedStream;
use crate::sys::clock::steady::{Reading, SteadyClock};
use crate::sys::files::{self, StateFile};
use crate::sys::notifier::Notifier;
use crate::sys::threads::{Pool, STACK_BYTES, lock};
use crate::sys::{boot_time, budget, clock};

pub use options::{FLUSH_DEFAULT, HISTORY_LIMIT_MIN, ManagerOptions, REMOTE_FLUSH_DEFAULT};

/// How long a failure is remembered after it last occurred. If it recurs within this time, it is
/// not logged again.
const FAILING_FOR: Duration = Duration::from_mins(5);
/// How long storage must go without an error before it is considered healthy again. This is much
/// longer than the retry interval for failed writes.
const STORAGE_RECOVERY_DELAY: Duration = Duration::from_secs(30);
/// Maximum number of distinct failures to remember in order to avoid logging them repeatedly.
/// Refused agent connections count as failures too.
const FAILING_MAX: usize = 100;

/// How long to wait for an agent's first keepalive, which it sends right after the handshake.
const FIRST_KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of concurrent history fsyncs.
const SYNCS_MAX: usize = 1000;
/// The descriptors for an agent's link and history, or for a delivery to a receiver.
const DESCRIPTORS_PER_PEER: usize = 4;

/// Holds one agent's history, or `None` while it is not open.
pub type HistorySlot = Arc<Mutex<Option<History>>>;

/// Starts a listener for the page, and returns the bound address.
type PageServer = dyn Fn(Arc<Access>) -> Result<SocketAddr> + Send + Sync;

pub struct Shared {
    pub options: ManagerOptions,
    pub identity: Identity,
    /// A random value that identifies this process.
    instance: Id,
    pub resolver: Resolver,
    pub time: Mutex<SteadyClock>,
    board: Mutex<Board>,
    /// Notified whenever the in-memory state of targets or agents changes.
    pub notifier: Notifier,
    fleet: Mutex<Arc<Fleet>>,
    /// The sequence numbers of the last event and the last finished outage that have been saved.
    /// See [`Board::last_sequence_numbers`].
    events_saved: Mutex<(u64, u64)>,
    /// The sequence number of the last event that [`Shared::take_notices`] has processed.
    noticed: Mutex<u64>,
    /// When each recent failure last occurred, keyed by its message. This is used to log a
    /// recurring failure only once.
    failing: Mutex<HashMap<String, Mono>>,
    /// The times of the first and the latest error in the current streak of storage errors, if any.
    pub unstored: Mutex<Option<(Mono, Mono)>>,
    silences: Mutex<Arc<Silences>>,
    /// A lock that ensures that only one thread changes the silences at a time.
    muting: Mutex<()>,
    /// All histories, including those of agents that left the fleet.
    pub histories: Mutex<HashMap<Id, HistorySlot>>,
    pub archive: ArchiveStore,
    pub syncers: Arc<Pool>,
    /// Ensures that only one thread at a time deletes records from the histories.
    pub retaining: Mutex<()>,
    /// Maximum total size of all histories in bytes. This is lower than the configured limit if the
    /// disk is small.
    pub history_limit: u64,
    /// The address on which the manager listens for connections from agents. It is set once the
    /// listener is bound.
    pub listens_on: OnceLock<SocketAddr>,
    /// The file with the page's token. In a container, `up --share` sets it while the manager runs.
    pub token_file: OnceLock<PathBuf>,
    /// Serves the page on a further address. It is set once the first listener is bound.
    pub serve_page: OnceLock<Box<PageServer>>,
    /// The address of the HTTP listener. This is initially the value of `--http`, and is replaced
    /// by the actual address once the listener is bound.
    http_address: Mutex<Option<SocketAddr>>,
    /// The number of clock corrections that have shifted the times of records already on disk.
    pub retroactive_corrections: AtomicUsize,
    /// The embedded agent, which is started on first use.
    built_in: Mutex<Option<EmbeddedAgent>>,
}

impl Shared {
    /// Restores the state that is saved in the data directory.
    pub fn load(options: ManagerOptions) -> Result<Shared> {
        let data = &options.data;
        let announced = events_file(data).load_with_spare()?;
        let board = announced.map_or_else(Board::default, Board::from_saved);
        Ok(Shared {
            identity: files::load_or_create_identity(data)?,
            instance: Id(clock::random()),
            resolver: Resolver::default(),
            time: Mutex::new(SteadyClock::new(read_clocks(), agent_state::last_saved(data)?)),
            events_saved: Mutex::new(board.last_sequence_numbers()),
            noticed: Mutex::new(board.last_event()),
            board: Mutex::new(board),
            notifier: Notifier::default(),
            fleet: Mutex::default(),
            failing: Mutex::default(),
            unstored: Mutex::default(),
            silences: Mutex::new(Arc::new(Silences::load(data)?)),
            muting: Mutex::default(),
            histories: Mutex::default(),
            archive: ArchiveStore::default(),
            syncers: Pool::new("sync", STACK_BYTES, SYNCS_MAX),
            retaining: Mutex::default(),
            history_limit: files::disk_quota(data, options.history_limit),
            listens_on: OnceLock::new(),
            token_file: OnceLock::new(),
            serve_page: OnceLock::new(),
            http_address: Mutex::default(),
            retroactive_corrections: AtomicUsize::default(),
            built_in: Mutex::default(),
            options,
        })
    }

    pub fn data(&self) -> &Path {
        &self.options.data
    }

    pub fn board(&self) -> MutexGuard<'_, Board> {
        lock(&self.board)
    }

    pub fn me(&self) -> LocalEndpoint<'_> {
        LocalEndpoint {
            identity: &self.identity,
            role: Role::Manager,
            name: &self.options.name,
            instance: self.instance,
        }
    }

    /// Notifies the embedded agent, if it is running, that a remote agent at `ip` has delivered
    /// records.
    pub fn record_delivery(&self, ip: IpAddr) {
        if let Some(agent) = &*lock(&self.built_in) {
            agent.record_delivery(ip);
        }
    }

    /// Connects to the embedded agent, starting it if necessary.
    pub fn connect_embedded_agent(&self, name: &Name) -> Result<Channel> {
        let mut built_in = lock(&self.built_in);
        let wire = match &*built_in {
            Some(agent) => agent.connect()?,
            None => {
                // The embedded agent can fsync less often than the manager, because the manager
                // also stores the same records in its history.
                let sync_plain_every = self.options.flush * 4;
                let dir = self.data().join(name.as_str());
                let serves_http = self.http_address().is_some();
                let agent = EmbeddedAgent::start(&dir, name, sync_plain_every, serves_http)?;
                built_in.insert(agent).connect()?
            }
        };
        let stream = TimedStream::new(wire, clock::mono());
        Ok(channel::initiate_handshake(stream, &self.me(), None)?.in_process())
    }

    /// Returns the embedded agent's HTTP handler for heartbeat check-ins, or `None` if that agent
    /// is not running.
    pub fn heartbeat_route(&self) -> Option<HeartbeatRoute> {
        lock(&self.built_in).as_ref().map(EmbeddedAgent::heartbeat_route)
    }

    pub fn http_address(&self) -> Option<SocketAddr> {
        *lock(&self.http_address)
    }

    /// Stores the listen address given with `--http`. Call this before loading a fleet, because the
    /// embedded agent needs to know whether it can receive heartbeat check-ins.
    pub fn set_http_address(&self, address: Option<SocketAddr>) {
        *lock(&self.http_address) = address;
    }

    /// Checks whether the agent at `address` is available to this manager, and returns the menu
    /// command that adds it. Returns `None` if no agent is listening there, or if another manager
    /// has assigned targets to it.
    pub fn free_agent(&self, address: HostPort) -> Option<String> {
        let dialled =
            channel::dial(&self.resolver, &address, None, &mut 0, &self.me(), &mut |_| {});
        let mut channel = dialled.ok()?;
        let _ = channel.reader.wait(clock::mono().after(FIRST_KEEPALIVE_TIMEOUT), "agent");
        // Give no reason, so that the agent has nothing to log.
        channel.refuse("");
        let message = Message::parse(channel.reader.line()).ok()?;
        let Message::Beat { status: Some(status), .. } = message else { return None };
        let empty_config_hash = protocol::content_hash(&config::agent_config_json(&[]));
        let revision = status.revision.filter(|active| active.hash != empty_config_hash);
        let is_free = revision.is_none_or(|active| active.owner == self.identity.id);
        is_free.then(|| format!("agent {} {address}", channel.peer.name))
    }

    /// Returns the manager's time, which does not jump when the host's clock is stepped.
    pub fn now(&self) -> Wall {
        lock(&self.time).now(clock::mono())
    }

    pub fn fleet(&self) -> Arc<Fleet> {
        Arc::clone(&lock(&self.fleet))
    }

    pub fn set_fleet(&self, fleet: Fleet) {
        // Keep the built-in agent's probes from using what links and alerts need.
        let peers = fleet.agents.len() + fleet.alerts.len();
        budget::ledger().set_aside(Cost::DESCRIPTOR.times(peers * DESCRIPTORS_PER_PEER));
        *lock(&self.fleet) = Arc::new(fleet);
    }

    /// Returns all silences, including expired ones.
    pub fn silences(&self) -> Arc<Silences> {
        Arc::clone(&lock(&self.silences))
    }

    /// Returns the silences and maintenance windows that aren't over at `now`.
    pub fn mute_periods(&self, now: Wall) -> Vec<MutePeriod> {
        self.silences().entries(&self.fleet(), now)
    }

    /// Applies a request to add or lift silences, and returns a one-line confirmation.
    ///
    /// The confirmation is also logged as an event, with `log_suffix` appended. A silence is saved
    /// before it takes effect.
    ///
    /// # Errors
    ///
    /// Fails without changing anything if [`Silences::apply`] fails, if the request is to silence a
    /// target until it recovers but the target is already up, or if the file cannot be written.
    pub fn mute(&self, request: &SilenceRequest, log_suffix: &str) -> Result<String> {
        let _one_at_a_time = lock(&self.muting);
        let mut silences = Silences::clone(&self.silences());
        let fleet = self.fleet();
        let now = self.now();
        let confirmation = silences.apply(request, &fleet, now)?;
        let board = self.board();
        let added = match request {
            SilenceRequest::Silence(new) => new.targets.len(),
            SilenceRequest::Unsilence(_) => 0,
        };
        silences.update_lans(&fleet, now, &|target| board.whereabouts(target));
        let covered = silences.update_members(&fleet, now, |subject| board.is_failing(subject));
        if let SilenceRequest::Silence(NewSilence { targets, from: None, until_up: true, .. }) =
            request
        {
            let recovered = silences.recovered(&fleet, now, |name| board.is_up(name));
            let up = targets.iter().find(|pattern| {
                recovered.contains(pattern)
                    && (pattern.site().is_some()
                        || all_up(pattern, &fleet, |name| board.is_up(name)))
            });
            if let Some(up) = up {
                return Err(Error::new(format!("{up} is up: use --for without --until-up")));
            }
        }
        drop(board);
        let notices = [vec![format!("{confirmation}{log_suffix}")], covered].concat();
        let in_lans = silences.describe_lans(added).map(|line| format!("\n{line}"));
        self.replace_silences(silences, notices)?;
        Ok(confirmation + &in_lans.unwrap_or_default())
    }

    /// Saves and activates `silences`, and logs `notices`. The caller must hold the `muting` lock.
    fn replace_silences(&self, silences: Silences, notices: Vec<String>) -> Result<()> {
        silences.save(self.data())?;
        *lock(&self.silences) = Arc::new(silences);
        notices.into_iter().for_each(|notice| self.notice(notice));
        Ok(())
    }

    /// Updates silences to use the new names of renamed targets. Also deletes the silences of
    /// targets that were removed with `remove --with-data`.
    pub fn apply_renames(&self, catalogue: &Catalogue) {
        let _one_at_a_time = lock(&self.muting);
        let mut silences = Silences::clone(&self.silences());
        if silences.apply_renames(catalogue) {
            self.report_if_failed(silences.save(self.data()));
        }
        *lock(&self.silences) = Arc::new(silences);
    }

    /// Lifts the `--until-up` silences from the targets and sites that have recovered, and updates
    /// what the silences of sites cover.
    pub fn end_silences(&self) {
        let _one_at_a_time = lock(&self.muting);
        let fleet = self.fleet();
        let now = self.now();
        let current = self.silences();
        if !current.awaits_recovery(now) && !current.reaches_lan(now) {
            return;
        }
        let mut silences = Silences::clone(&current);
        let board = self.board();
        if !board.is_loading_history {
            silences.update_lans(&fleet, now, &|target| board.whereabouts(target));
        }
        let mut notices = silences.update_members(&fleet, now, |subject| board.is_failing(subject));
        for pattern in silences.recovered(&fleet, now, |name| board.is_up(name)) {
            notices.push(silences.lift_until_up(&pattern, now) + ": up again");
        }
        drop(board);
        if silences != *current {
            self.report_if_failed(self.replace_silences(silences, notices));
        }
    }

    /// Returns the notices that were logged since the last call.
    pub fn take_notices(&self) -> Vec<String> {
        let mut noticed = lock(&self.noticed);
        let board = self.board();
        let events = board.events_after(std::mem::replace(&mut *noticed, board.last_event()));
        let notes = events.iter().filter(|event| event.change.is_none());
        notes.map(|event| event.text.clone()).collect()
    }

    /// Logs a message that is not about a state change. The message is always stored as a single
    /// event, so untrusted text in it cannot forge another event.
    pub fn notice(&self, text: String) {
        self.board().log_event(text, self.now());
        self.notifier.notify();
    }

    /// Logs a failure that will be retried. The same text is not logged again while the failure
    /// persists.
    pub fn report_failure(&self, text: String) {
        let now = clock::mono();
        let mut failing = lock(&self.failing);
        failing.retain(|_, last| now.since(*last) < FAILING_FOR);
        let has_capacity = failing.len() < FAILING_MAX || failing.contains_key(&text);
        let is_new = has_capacity && failing.insert(text.clone(), now).is_none();
        drop(failing);
        if is_new {
            self.notice(text);
        }
    }

    /// Passes the error of `outcome`, if any, to [`Shared::report_failure`].
    pub fn report_if_failed(&self, outcome: Result<()>) {
        if let Err(error) = outcome {
            self.report_failure(error.to_string());
        }
    }

    /// Records that a write to the data directory has just failed.
    pub fn record_storage_error(&self) {
        let now = clock::mono();
        let mut unstored = lock(&self.unstored);
        let lasting = unstored.filter(|(_, last)| now.since(*last) < STORAGE_RECOVERY_DELAY);
        *unstored = Some((lasting.map_or(now, |(since, _)| since), now));
    }

    pub fn is_storing(&self) -> bool {
        let failed = *lock(&self.unstored);
        failed.is_none_or(|(_, last)| clock::mono().since(last) >= STORAGE_RECOVERY_DELAY)
    }

    /// Forgets the logged failures whose text starts with `prefix`, so that they are logged again
    /// if they recur.
    pub fn clear_failures(&self, prefix: &str) {
        lock(&self.failing).retain(|text, _| !text.starts_with(prefix));
    }

    /// Deletes the state files of alerts or exports (depending on `kind`) that are no longer in the
    /// fleet, including those removed while the manager was stopped. `has` returns whether a name
    /// is still in the fleet. Returns the messages to log.
    pub fn forget_removed(&self, kind: &str, has: impl Fn(&str) -> bool) -> Result<Vec<String>> {
        let dir = self.data().join(format!("{kind}s"));
        let mut notices = Vec::new();
        for file in files::list_dir(&dir)? {
            if let Some(name) = file.strip_suffix(".json").filter(|name| !has(name)) {
                notices.push(match files::remove(&dir.join(&file)) {
                    Ok(()) => format!("{kind} {name} was removed from the fleet"),
                    Err(error) => error.to_string(),
                });
            }
        }
        Ok(notices)
    }

    /// Saves the event log and the most recently announced condition (such as up or down) of each
    /// target, certificate and agent. Does nothing if they are unchanged. Blocks until the write
    /// has finished, and logs any error.
    pub fn save_announced(&self) {
        let mut saved = lock(&self.events_saved);
        let mut board = self.board();
        let latest = board.last_sequence_numbers();
        let has_new_times = std::mem::take(&mut board.has_unsaved_times);
        if latest == *saved && !has_new_times {
            return;
        }
        board.mark_evaluated(self.now());
        let announced = board.saved_announcements();
        drop(board);
        match events_file(self.data()).save_with_spare(&announced) {
            Ok(_) => *saved = latest,
            Err(error) => {
                self.board().has_unsaved_times |= has_new_times;
                self.report_failure(error.to_string());
            }
        }
        memory::release(announced.outages);
    }

    /// Returns the sequence number of the last finished outage that is on disk.
    pub fn last_saved_outage(&self) -> u64 {
        let (_, outage) = *lock(&self.events_saved);
        outage
    }
}

/// Reads the host's wall and monotonic clocks, and the time that it has spent suspended.
pub fn read_clocks() -> Reading {
    let wall = clock::wall();
    let mono = clock::mono();
    let uptime_ms = files::uptime_ms().or_else(|| boot_time::uptime_ms(wall, mono));
    let slept_ms = uptime_ms.map_or(0, |up_ms| up_ms.saturating_sub(mono.0 / 1000));
    Reading { wall, mono, slept_ms }
}

fn events_file(data: &Path) -> StateFile {
    StateFile::new(data.join("events.json"), "a list of events")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silence_that_cannot_be_saved_does_not_begin() {
        let dir = tempfile::tempdir().unwrap();
        let core = Shared::load(ManagerOptions::of_test(dir.path())).unwrap();
        let file = dir.path().join("silences.json");
        std::fs::create_dir(&file).unwrap();
        let targets = vec!["db".parse().unwrap()];
        let until = core.now().after(std::time::Duration::from_mins(1));
        let ask = SilenceRequest::Silence(NewSilence {
            targets,
            from: None,
            until,
            until_up: false,
            note: String::new(),
            ..NewSilence::default()
        });
        let error = core.mute(&ask, "").unwrap_err().to_string();
        assert!(error.starts_with("write "), "{error}");
        assert_eq!(*core.silences(), Silences::default());
        std::fs::remove_dir(&file).unwrap();
        core.mute(&ask, "").unwrap();
        assert_eq!(Silences::load(dir.path()).unwrap(), *core.silences());
    }
}
