//! The link to one agent. It connects to the agent or waits for it to connect, sends the
//! configuration, stores records, and acknowledges them. It reconnects for as long as the agent is
//! in the fleet file.
//!
//! One thread reads, a second one sends. The board gets each record at once. It is stored beside that, and
//! acknowledged after the next sync, so that a slow disk delays nothing else.

mod admission;
mod config_offer;
mod intake;
mod store;

use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::manager::board;
use crate::manager::shared::Shared;
use crate::manager::store::agent_state::AgentState;
use config_offer::AgentConfig;
use intake::Intake;

use crate::base::error::{Context, Error, Result};
use crate::model::config::{Capabilities, Contact};
use crate::model::key::{Key, Rights};
use crate::model::{Epoch, Id, KeyId, Mono, Name, Revision, Wall};
use crate::net::backoff::back_off;
use crate::net::link::channel::{self, Channel, ChannelWriter};
use crate::net::link::protocol::handshake::{self, Refusal};
use crate::net::link::protocol::{self, Hello, Message, Open, SILENCE_MAX_S};
use crate::sys::clock;
use crate::sys::files::KeyFile;
use crate::sys::notifier::Notifier;
use crate::sys::threads::{self, Lane, STACK_BYTES, lock};

/// Records are made durable and acknowledged within this time, if there are many.
const SYNC_EVERY: Duration = Duration::from_millis(500);
/// The same while there is a backlog, so that the agent soon knows how much the link can carry.
/// Syncs take at most a fifth of the time.
const SYNC_BEHIND_EVERY: Duration = Duration::from_millis(100);
/// An agent may come with a new id so often, as each gets a history of its own.
const NEW_ID_EVERY: Duration = Duration::from_secs(300);
/// An agent that left the fleet has this long to confirm its empty configuration. Then it is cut.
const LEAVE_WITHIN: Duration = Duration::from_secs(5);
/// Most runs of which the link knows what the board has got.
const JUDGED_MAX: usize = 10_000;
const FOR_EVER: Mono = Mono(u64::MAX);
const SILENCE: Duration = Duration::from_secs(SILENCE_MAX_S);

/// What the link's threads share with the core.
#[derive(Default)]
struct Inner {
    state: AgentState,
    /// What the board shows, without what [`Inner::link_state`] adds.
    shown: board::LinkState,
    /// The agent's configuration. The link does nothing before it is set.
    wanted: Option<AgentConfig>,
    /// The capabilities that `wanted` is adapted to.
    capabilities: Capabilities,
    /// The capabilities in the agent's latest hello. Older agents list none.
    listed_capabilities: Option<Capabilities>,
    /// The revision counter of the latest offer.
    offered_counter: u64,
    /// In force on the agent.
    applied: Option<Revision>,
    /// The key allows only reading, so the agent gets no configuration.
    reads_only: bool,
    /// The agent left the fleet: the link ends once it has stopped probing, or after a short time.
    is_leaving: bool,
    /// When to offer the configuration. Once in a session is enough: two managers would replace
    /// each other's for ever. A refused one is offered again, as the reason may have been a full disk.
    offer_at: Mono,
    outbox: VecDeque<Message>,
    /// The last records of runs that the board got. Those that are not stored come again.
    judged: HashMap<Epoch, u64>,
    /// The session ends only to be renewed.
    renews: bool,
    /// The last sync of its history failed: a later one may succeed although data is lost.
    distrusts_disk: bool,
    sync_took: Duration,
    unsaved: bool,
    sessions: u64,
    session: Option<Live>,
    /// When the agent last came with another id than before.
    new_id_at: Option<Mono>,
    /// A connection from the agent that the link's thread has not taken yet.
    arrived: Option<Channel>,
}

/// The connection of the session, to end it from outside, and why it was ended.
struct Live {
    /// `None` in simulations.
    cutter: Option<TcpStream>,
    instance: Id,
    key: Option<KeyId>,
    heard: Mono,
    cut: Option<String>,
}

/// See the module text. Its threads end when it is stopped.
pub struct Link {
    pub name: Name,
    pub contact: Contact,
    /// The keys of the link, if it has any.
    pub key_file: Option<KeyFile>,
    manager: Arc<Shared>,
    inner: Mutex<Inner>,
    /// Locked while the state is saved.
    saving: Mutex<()>,
    /// Does what may have to wait for the disk.
    lane: Arc<Lane>,
    bell: Notifier,
    stopped: AtomicBool,
}

impl Link {
    /// Starts a link with the saved state of its agent.
    pub fn start(
        manager: &Arc<Shared>,
        name: Name,
        contact: Contact,
        key_file: Option<KeyFile>,
        state: AgentState,
    ) -> Result<Arc<Link>> {
        let shown = board::LinkState { since: manager.now(), ..board::LinkState::default() };
        let link = Arc::new(Link {
            name,
            contact,
            key_file,
            manager: Arc::clone(manager),
            inner: Mutex::new(Inner { state, shown, unsaved: true, ..Inner::default() }),
            saving: Mutex::default(),
            lane: Lane::new(&manager.syncers),
            bell: Notifier::default(),
            stopped: AtomicBool::new(false),
        });
        let running = Arc::clone(&link);
        threads::start(&format!("link-{}", link.name), STACK_BYTES, || running.run())?;
        Ok(link)
    }

    /// Ends the link: its threads are on their way out on return.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::SeqCst);
        self.cut("the fleet has changed");
    }

    /// Ends the session, if there is one. The first reason counts.
    fn cut(&self, why: &str) {
        if let Some(live) = &mut lock(&self.inner).session {
            live.cut.get_or_insert_with(|| why.to_string());
            live.cutter.iter().for_each(channel::cut);
        }
        self.bell.ring();
    }

    /// Whether there is no session, or it has to end.
    fn is_cut(&self) -> bool {
        lock(&self.inner).session.as_ref().is_none_or(|live| live.cut.is_some())
    }

    /// Takes a connection from the agent. It replaces an older one.
    pub fn arrive(&self, channel: Channel) {
        self.cut("replaced by a newer connection");
        if let Some(older) = lock(&self.inner).arrived.replace(channel) {
            channel::cut(&older.writer.stream);
        }
        self.bell.ring();
    }

    /// Notes that the board gets a record. Returns whether it is new there.
    pub fn note_judged(&self, epoch: Epoch, seq: u64) -> bool {
        let judged = &mut lock(&self.inner).judged;
        if judged.len() > JUDGED_MAX {
            judged.clear();
        }
        let last = judged.entry(epoch).or_default();
        let is_new = seq > *last;
        *last = seq.max(*last);
        is_new
    }

    /// Works on what its threads share. Meanwhile nothing may wait.
    fn with<T>(&self, work: impl FnOnce(&mut Inner) -> T) -> T {
        work(&mut lock(&self.inner))
    }

    fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::SeqCst)
    }

    /// Whether the link has ended, or is about to. Then nothing more is stored.
    pub fn is_leaving(&self) -> bool {
        self.is_stopped() || lock(&self.inner).is_leaving
    }

    fn run(self: Arc<Link>) {
        let (mut failures, mut turn) = (0, 0);
        let mut reported = String::new();
        self.wait_for(FOR_EVER, |inner| inner.wanted.is_some().then_some(()));
        if self.contact == Contact::DialsIn && self.manager.options.listen.is_none() {
            let why = "it dials in, and this manager does not listen: start it with --listen";
            self.away(why);
            self.manager.notice(format!("agent {}: {why}", self.name));
        }
        while !self.is_stopped() {
            let (turn_before, renewed) = (turn, std::mem::take(&mut lock(&self.inner).renews));
            let channel = match &self.contact {
                Contact::Dial(address) => {
                    let (resolver, me) = (&self.manager.resolver, self.manager.me());
                    channel::dial(resolver, address, self.keys_now(), &mut turn, &me)
                }
                Contact::DialsIn => {
                    // It may not come back although it only has to renew its session.
                    let until = if renewed { clock::mono().after(SILENCE) } else { FOR_EVER };
                    let arrived = self.wait_for(until, |inner| inner.arrived.take());
                    if arrived.is_none() && self.is_stopped() {
                        return;
                    }
                    arrived.ok_or_else(|| Error::new("it has not come back"))
                }
                Contact::BuiltIn => self.manager.greet_built_in(&self.name),
            };
            // `dial` moves on to another key when the agent was reached, but refused this one.
            let is_reached = channel.is_ok() || turn != turn_before;
            let Err(ended) = channel.and_then(|channel| self.session(channel));
            if lock(&self.inner).renews {
                lock(&self.inner).session = None;
                continue;
            }
            let (served, text) = self.away(&ended.to_string());
            if served {
                self.manager.recovered(&format!("agent {}: ", self.name));
            }
            if served || reported.is_empty() {
                // The board makes an event of it.
                reported = text;
            } else if is_reached && text != reported && !self.is_stopped() {
                // Further failed tries are not reported, unless the agent can be reached and its
                // key does not fit.
                self.manager.failed(format!("agent {}: {text}", self.name));
            }
            // An agent that dials in makes its own pauses. This short one is for those that don't.
            let is_short = served || self.contact == Contact::DialsIn;
            failures = if is_short { 1 } else { failures + 1 };
            let until = clock::mono().after(back_off(failures, clock::random()));
            self.wait_for(until, |_| None::<()>);
        }
    }

    /// Waits until `look` finds something. `None` at `until`, or when the link is stopped.
    fn wait_for<T>(&self, until: Mono, look: impl Fn(&mut Inner) -> Option<T>) -> Option<T> {
        loop {
            let heard = self.bell.heard();
            if self.is_stopped() || clock::mono() >= until {
                return None;
            }
            let found = look(&mut lock(&self.inner));
            if found.is_some() {
                return found;
            }
            self.bell.wait(heard, until);
        }
    }

    /// Notes the end of a session. Returns whether the agent had been served, and the reason.
    fn away(&self, text: &str) -> (bool, String) {
        let mut inner = lock(&self.inner);
        let served = std::mem::take(&mut inner.shown.connected);
        if served {
            inner.shown.since = self.manager.now();
        }
        let is_leaving = std::mem::take(&mut inner.is_leaving);
        let live = inner.session.take();
        let text = live.and_then(|live| live.cut).unwrap_or(text.to_string());
        if served {
            let (now, heard) = (self.manager.now(), inner.shown.last_seen);
            inner.state.left(heard.unwrap_or(now), now, &text);
        }
        inner.shown.text.clone_from(&text);
        inner.offer_at = Mono(0);
        inner.unsaved = true;
        drop(inner);
        if is_leaving {
            self.end_after_leaving("it may go on probing");
        }
        self.publish();
        (served, text)
    }

    /// Takes the agent's `hello`: checks its id, and compares the clocks. `at` is this manager's time when it was asked for, and when it came; `cutter` is the connection.
    fn take_hello(
        &self,
        hello: &Hello,
        key: Option<&Key>,
        at: [Wall; 2],
        cutter: Option<TcpStream>,
    ) -> Result<()> {
        self.check_id(hello.id, key)?;
        let mut inner = lock(&self.inner);
        inner.state.greeted(hello.id, hello.at, at);
        inner.reads_only = only_reads(key);
        if inner.reads_only {
            inner.shown.rejected = None;
        }
        inner.session = Some(Live {
            cutter,
            instance: hello.instance,
            key: key.map(Key::id),
            heard: clock::mono(),
            cut: None,
        });
        inner.sessions += 1;
        inner.outbox.clear();
        drop(inner);
        self.publish();
        Ok(())
    }

    /// One session, and why it ended.
    fn session(self: &Arc<Link>, mut channel: Channel) -> Result<Infallible> {
        let at = [channel.asked, channel.heard].map(|mono| lock(&self.manager.time).at(mono));
        let cutter =
            channel.writer.stream.try_clone().context(|| format!("serve {}", self.name))?;
        if let Err(error) = self.take_hello(&channel.peer, channel.key.as_ref(), at, Some(cutter)) {
            channel.refuse(&error.to_string());
            return Err(error);
        }
        lock(&self.inner).listed_capabilities = channel.capabilities.take();
        // `stop` may have come before there was this session to cut.
        if self.is_stopped() {
            self.cut("the fleet has changed");
        }
        let Channel { mut reader, writer, .. } = channel;
        // The connection may have waited until the last session ended. That is no silence of the agent.
        reader.stream().heard = clock::mono();
        let link = Arc::clone(self);
        let sender = threads::start("send", STACK_BYTES, move || link.send(writer))?;
        let mut intake = Intake::new(self);
        let Err(ended) = intake.read(&mut reader);
        intake.finish();
        self.cut(&ended.to_string());
        sender.join();
        Err(ended)
    }

    /// Sends beats, acknowledgements and configurations until the session is over.
    fn send(&self, mut writer: ChannelWriter) {
        let mut beat_at = next_beat();
        loop {
            let heard = self.bell.heard();
            if self.is_cut() {
                break;
            }
            let out = self.to_say(&mut beat_at);
            if out.is_empty() {
                self.bell.wait(heard, beat_at);
            } else if writer.write(out.as_bytes()).is_err() {
                break;
            }
        }
        channel::cut(&writer.stream);
    }

    /// Passes the state of the link to the board, unless another link has taken its place.
    fn publish(&self) {
        if self.is_stopped() {
            return;
        }
        let link = lock(&self.inner).link_state();
        self.manager.board().set_link(&self.name, link, self.manager.now());
        self.manager.bell.ring();
    }

    /// The manager's clock was set by so many milliseconds.
    pub fn move_times(&self, by_ms: i64) {
        self.with(|inner| {
            inner.state.move_times(by_ms);
            inner.shown.since = inner.shown.since.moved(by_ms);
            inner.shown.last_seen = inner.shown.last_seen.map(|at| at.moved(by_ms));
            inner.unsaved = true;
        });
        self.publish();
    }

    pub fn state(&self) -> AgentState {
        lock(&self.inner).state.clone()
    }

    /// The link as the board shows it.
    #[cfg(test)]
    pub fn shown(&self) -> board::LinkState {
        lock(&self.inner).link_state()
    }

    /// Writes the state to disk when it has changed.
    pub fn save_if_changed(&self) -> Result<()> {
        let _one_at_a_time = lock(&self.saving);
        let mut inner = lock(&self.inner);
        if !std::mem::take(&mut inner.unsaved) {
            return Ok(());
        }
        inner.state.states = self.manager.board().known(&self.name);
        inner.state.saved = self.manager.now();
        let state = inner.state.clone();
        // New results need the lock, and a disk may take seconds.
        drop(inner);
        let saved = state.save(self.manager.data(), &self.name);
        saved.inspect_err(|_| lock(&self.inner).unsaved = true)
    }
}

impl Inner {
    /// The link as the board shows it.
    fn link_state(&self) -> board::LinkState {
        let applied = self.applied.as_ref();
        let limitations = match &self.wanted {
            Some(config) if self.shown.connected => Some(Arc::clone(&config.limitations)),
            _ => None,
        };
        board::LinkState {
            id: self.state.id,
            clock_offset_ms: self.state.clock_offset_ms,
            held: self.state.held(),
            revision: applied.map(|applied| applied.counter.to_string()).unwrap_or_default(),
            pending: !self.reads_only && self.is_config_pending(),
            limitations,
            ..self.shown.clone()
        }
    }
}

fn next_beat() -> Mono {
    clock::mono().after(Duration::from_secs(protocol::BEAT_EVERY_S))
}

/// Whether a key lets its manager do no more than receive results.
fn only_reads(key: Option<&Key>) -> bool {
    key.is_some_and(|key| key.rights < Rights::Own)
}

#[cfg(test)]
pub mod simulated;
