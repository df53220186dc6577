//! What all workers of a manager share: its identity, data directory and time, the fleet in force,
//! the board, and events. [`crate::manager::runtime`] starts the workers.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use crate::agent::embedded::BuiltIn;
use crate::base::error::{Error, Result};
use crate::base::units::HostPort;
use crate::manager::board::Board;
use crate::manager::silences::{Ask, Silences, all_up};
use crate::manager::store::agent_state;
use crate::manager::store::history::History;
use crate::model::config::{self, Edits, Fleet, KeyRule};
use crate::model::key::Identity;
use crate::model::maintenance::Pattern;
use crate::model::{Id, Mono, Name, Revision, Wall};
use crate::net::link::channel::{self, Channel, Me};
use crate::net::link::protocol::{self, Message, Role};
use crate::net::resolve::Resolver;
use crate::net::stream::TimedStream;
use crate::sys::clock;
use crate::sys::clock::steady::{Reading, Steady};
use crate::sys::files;
use crate::sys::notifier::Notifier;
use crate::sys::threads::{Pool, STACK_BYTES};

/// Least room for all histories together. Less would delete nearly everything: somebody has forgotten
/// the unit.
pub const HISTORY_LIMIT_MIN: u64 = 1024 * 1024;
/// A repeated failure is reported again if it has not occurred for this long.
const FAILING_FOR: Duration = Duration::from_secs(300);
/// What can't be stored is tried again much sooner than this.
const STORES_AFTER: Duration = Duration::from_secs(30);
/// Most repeated failures that are remembered, among them agents that ask to join.
const FAILING_MAX: usize = 100;

/// An agent says at once what it does.
const FIRST_BEAT_WITHIN: Duration = Duration::from_secs(2);
/// Most histories that are synced at once.
const SYNCS_MAX: usize = 1000;
const EVENTS: &str = "events.json";

#[derive(Debug, Clone)]
pub struct ManagerOptions {
    pub data: PathBuf,
    pub name: Name,
    /// Replace configurations that belong to other managers.
    pub take_over: bool,
    /// Results are made durable within this time. Agents keep them until then.
    pub flush: Duration,
    /// All histories together take no more, in bytes.
    pub history_limit: u64,
    /// Whether links that leave this machine must have keys.
    pub key_rule: KeyRule,
    pub listen: Option<SocketAddr>,
}

/// The place of one history in memory; empty while it is not open.
pub type HistorySlot = Arc<Mutex<Option<History>>>;

pub struct Shared {
    pub options: ManagerOptions,
    pub identity: Identity,
    /// Different for every process.
    instance: Id,
    pub resolver: Resolver,
    pub time: Mutex<Steady>,
    board: Mutex<Board>,
    /// Rings when the board has changed.
    pub bell: Notifier,
    fleet: Mutex<Arc<Fleet>>,
    /// What [`Board::last_noted`] was when that was saved.
    events_saved: Mutex<(u64, u64)>,
    /// The number of the last event that [`Shared::take_notices`] has looked at.
    noticed: Mutex<u64>,
    /// Repeated failures, and when each last occurred.
    failing: Mutex<HashMap<String, Mono>>,
    /// Since when something could not be stored, and when that was so last.
    pub unstored: Mutex<Option<(Mono, Mono)>>,
    silences: Mutex<Arc<Silences>>,
    /// Locked while silences change.
    muting: Mutex<()>,
    /// All histories, also those of agents that left the fleet.
    pub histories: Mutex<BTreeMap<Id, HistorySlot>>,
    pub syncers: Arc<Pool>,
    /// Locked while history is deleted.
    pub retaining: Mutex<()>,
    /// What all histories together may take, in bytes.
    pub room: u64,
    /// Where agents can connect, once that is bound.
    pub listens_on: OnceLock<SocketAddr>,
    /// How often older records got their times only after they were stored.
    pub retold: AtomicUsize,
    /// The agent within this process, once it is needed.
    built_in: Mutex<Option<BuiltIn>>,
}

impl Shared {
    /// Goes on from what is in the data directory.
    pub fn load(options: ManagerOptions) -> Result<Shared> {
        let data = &options.data;
        let announced = files::load_surely(&data.join(EVENTS), "a list of events")?;
        let board = announced.map_or_else(Board::default, Board::after);
        Ok(Shared {
            identity: files::own_identity(data)?,
            instance: Id(clock::random()),
            resolver: Resolver::default(),
            time: Mutex::new(Steady::new(reading(), agent_state::last_saved(data)?)),
            events_saved: Mutex::new(board.last_noted()),
            noticed: Mutex::new(board.last_event()),
            board: Mutex::new(board),
            bell: Notifier::default(),
            fleet: Mutex::default(),
            failing: Mutex::default(),
            unstored: Mutex::default(),
            silences: Mutex::new(Arc::new(Silences::load(data)?)),
            muting: Mutex::default(),
            histories: Mutex::default(),
            syncers: Pool::new("sync", STACK_BYTES, SYNCS_MAX),
            retaining: Mutex::default(),
            room: files::room_in(data, options.history_limit),
            listens_on: OnceLock::new(),
            retold: AtomicUsize::default(),
            built_in: Mutex::default(),
            options,
        })
    }

    pub fn data(&self) -> &Path {
        &self.options.data
    }

    pub fn board(&self) -> MutexGuard<'_, Board> {
        self.board.lock().expect("board")
    }

    pub fn me(&self) -> Me<'_> {
        Me {
            identity: &self.identity,
            role: Role::Manager,
            name: &self.options.name,
            instance: self.instance,
        }
    }

    /// Connects to the agent within this process, which starts with the first connection.
    pub fn greet_built_in(&self, name: &Name) -> Result<Channel> {
        let mut built_in = self.built_in.lock().expect("the built-in agent");
        let wire = match &*built_in {
            Some(agent) => agent.connect()?,
            None => {
                // Its results are durable in the history before that.
                let (sync_plain_every, dir) =
                    (self.options.flush * 4, self.data().join(name.as_str()));
                built_in.insert(BuiltIn::start(&dir, name, sync_plain_every)?).connect()?
            }
        };
        channel::greet(TimedStream::new(wire, clock::mono()), &self.me(), None)
    }

    /// The line that adds the agent which listens on this address, if no other manager has it.
    pub fn free_agent(&self, address: HostPort) -> Option<String> {
        let dialled = channel::dial(&self.resolver, &address, None, &mut 0, &self.me());
        let mut channel = dialled.ok()?;
        let _ = channel.reader.wait(clock::mono().after(FIRST_BEAT_WITHIN), "agent");
        channel.refuse("it has only looked for an agent without a manager");
        let beat = Message::parse(channel.reader.line()).ok()?;
        let Message::Beat { status: Some(status), .. } = beat else { return None };
        let nothing = protocol::content_hash(&config::agent_config_json(&[]));
        let is_free = |is: Revision| is.owner == self.identity.id || is.hash == nothing;
        let is_free = status.revision.is_none_or(is_free);
        is_free.then(|| format!("agent {} {address}", channel.peer.name))
    }

    /// The manager's time. It does not jump with the host's clock.
    pub fn now(&self) -> Wall {
        self.time.lock().expect("time").now(clock::mono())
    }

    pub fn fleet(&self) -> Arc<Fleet> {
        Arc::clone(&self.fleet.lock().expect("fleet"))
    }

    pub fn set_fleet(&self, fleet: Fleet) {
        *self.fleet.lock().expect("fleet") = Arc::new(fleet);
    }

    /// The silences, also those that are over.
    pub fn silences(&self) -> Arc<Silences> {
        Arc::clone(&self.silences.lock().expect("silences"))
    }

    /// Carries out a command about silences. Returns a line that says what was done. The event also
    /// says who did it. A silence is on disk before it is in force. Errors: as
    /// [`Silences::change`], a target is up that is to be silenced until then, or the file can't be
    /// written. Then nothing has changed.
    pub fn mute(&self, ask: &Ask, who: &str) -> Result<String> {
        let _one_at_a_time = self.muting.lock().expect("muting");
        let (mut silences, fleet) = (Silences::clone(&self.silences()), self.fleet());
        let done = silences.change(ask, &fleet, self.now())?;
        if let Ask::Silence { targets, from: None, until_up: true, .. } = ask {
            let board = self.board();
            let is_up = |pattern: &&Pattern| all_up(pattern, &fleet, |name| board.is_up(name));
            if let Some(up) = targets.iter().find(is_up) {
                return Err(Error::new(format!("{up} is up: say for how long to silence it")));
            }
        }
        silences.save(self.data())?;
        *self.silences.lock().expect("silences") = Arc::new(silences);
        self.notice(format!("{done}{who}"));
        Ok(done)
    }

    /// Has silences go on for targets that have got other names.
    pub fn follow_names(&self, edits: &Edits) {
        let _one_at_a_time = self.muting.lock().expect("muting");
        let mut silences = Silences::clone(&self.silences());
        if silences.follow(edits) {
            silences.save(self.data()).err().into_iter().for_each(|e| self.failed(e.to_string()));
        }
        *self.silences.lock().expect("silences") = Arc::new(silences);
    }

    /// Ends the silences that last until their targets are up, if these are.
    pub fn end_silences(&self) {
        let (fleet, now) = (self.fleet(), self.now());
        let answered = {
            let board = self.board();
            self.silences().answered(&fleet, now, |name| board.is_up(name))
        };
        for pattern in answered {
            if let Err(error) = self.mute(&Ask::Unsilence(Some(vec![pattern])), ": up again") {
                self.failed(error.to_string());
            }
        }
    }

    /// Notices since the last call.
    pub fn take_notices(&self) -> Vec<String> {
        let mut noticed = self.noticed.lock().expect("notices");
        let board = self.board();
        let events = board.events_after(std::mem::replace(&mut *noticed, board.last_event()));
        let notes = events.iter().filter(|event| event.change.is_none());
        notes.map(|event| event.text.clone()).collect()
    }

    /// Reports something that is no change of a state, as one event of the board: a text from
    /// outside can't look like two.
    pub fn notice(&self, text: String) {
        self.board().note(text, self.now());
        self.bell.ring();
    }

    /// Reports something that failed and is tried again: once, for as long as it goes on.
    pub fn failed(&self, text: String) {
        let now = clock::mono();
        let mut failing = self.failing.lock().expect("failing");
        failing.retain(|_, last| now.since(*last) < FAILING_FOR);
        let has_room = failing.len() < FAILING_MAX || failing.contains_key(&text);
        let is_new = has_room && failing.insert(text.clone(), now).is_none();
        drop(failing);
        if is_new {
            self.notice(text);
        }
    }

    pub fn not_stored(&self) {
        let now = clock::mono();
        let mut unstored = self.unstored.lock().expect("storing");
        let lasting = unstored.filter(|(_, last)| now.since(*last) < STORES_AFTER);
        *unstored = Some((lasting.map_or(now, |(since, _)| since), now));
    }

    pub fn is_storing(&self) -> bool {
        let failed = *self.unstored.lock().expect("storing");
        failed.is_none_or(|(_, last)| clock::mono().since(last) >= STORES_AFTER)
    }

    /// Failures whose text begins like this are over. The next one is reported again.
    pub fn recovered(&self, beginning: &str) {
        self.failing.lock().expect("failing").retain(|text, _| !text.starts_with(beginning));
    }

    /// Removes files of alerts or exports (`kind`) that left the fleet, also while no manager ran.
    pub fn forget_removed(&self, kind: &str, has: impl Fn(&str) -> bool) -> Result<Vec<String>> {
        let dir = self.data().join(format!("{kind}s"));
        let mut notices = Vec::new();
        for file in files::names_in(&dir)? {
            if let Some(name) = file.strip_suffix(".json").filter(|name| !has(name)) {
                let gone = files::remove(&dir.join(&file));
                let removed = || format!("{kind} {name} was removed from the fleet");
                notices.push(gone.map_or_else(|error| error.to_string(), |()| removed()));
            }
        }
        Ok(notices)
    }

    /// Saves what was announced, if something new was noted. On return it is on disk, unless the write
    /// has failed.
    pub fn save_announced(&self) {
        let mut saved = self.events_saved.lock().expect("saving events");
        let mut board = self.board();
        let last = board.last_noted();
        let has_new_gaps = std::mem::take(&mut board.has_unsaved_gaps);
        if last == *saved && !has_new_gaps {
            return;
        }
        let announced = board.announced();
        drop(board);
        match files::keep_surely(&self.data().join(EVENTS), &announced) {
            Ok(_) => *saved = last,
            Err(error) => {
                self.board().has_unsaved_gaps |= has_new_gaps;
                self.failed(error.to_string());
            }
        }
    }
}

/// The host's clocks now.
pub fn reading() -> Reading {
    let (wall, mono) = (clock::wall(), clock::mono());
    let slept_ms = files::up_ms().map_or(0, |up_ms| up_ms.saturating_sub(mono.0 / 1000));
    Reading { wall, mono, slept_ms }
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
        let until = core.now().after(std::time::Duration::from_secs(60));
        let ask = Ask::Silence { targets, from: None, until, until_up: false, note: String::new() };
        let error = core.mute(&ask, "").unwrap_err().to_string();
        assert!(error.starts_with("write "), "{error}");
        assert_eq!(*core.silences(), Silences::default());
        std::fs::remove_dir(&file).unwrap();
        core.mute(&ask, "").unwrap();
        assert_eq!(Silences::load(dir.path()).unwrap(), *core.silences());
    }
}
