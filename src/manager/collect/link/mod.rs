//! The manager's link to one agent.
//!
//! A link dials the agent or waits for it to connect. It then sends the agent's configuration, and
//! stores and acknowledges the agent's records. It reconnects for as long as the agent is in the
//! fleet file.
//!
//! One thread reads and another writes. Each record is evaluated immediately. It is stored in the
//! background and acknowledged after the next fsync, so a slow disk delays nothing else.

mod absences;
mod admission;
mod backlog;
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
use crate::manager::evaluate::clock_step::{ClockAge, ClockStep, Times};
use crate::manager::shared::Shared;
use crate::manager::store::agent_state::AgentState;
use crate::manager::store::invitations;
use config_offer::AgentConfig;
use intake::Intake;

use crate::base::error::{Context, Error, Result};
use crate::base::memory;
use crate::base::units::Cidr;
use crate::fleet::Contact;
use crate::link::channel::{self, Channel, ChannelWriter};
use crate::link::protocol::handshake::{self, Refusal};
use crate::link::protocol::{self, EpochRange, Hello, IDLE_TIMEOUT_S, Message, Open, Release};
use crate::model::key::{Key, Rights};
use crate::model::line::LineSettings;
use crate::model::{Epoch, Id, KeyId, Mono, Name, Revision, Wall};
use crate::net::backoff::backoff_delay;
use crate::sys::clock;
use crate::sys::files::KeyFile;
use crate::sys::notifier::Notifier;
use crate::sys::threads::{self, STACK_BYTES, SerialQueue, lock};

/// Time between fsyncs while many records are arriving.
const SYNC_INTERVAL: Duration = Duration::from_millis(500);
/// Minimum time between fsyncs while an agent delivers a backlog of records. It is short because
/// each fsync triggers an acknowledgement, and frequent acknowledgements let the agent measure the
/// bandwidth quickly.
const BACKLOG_SYNC_INTERVAL: Duration = Duration::from_millis(100);
/// Minimum time between changes of an agent's ID, each of which creates a new history.
const ID_CHANGE_INTERVAL_MIN: Duration = Duration::from_mins(5);
/// How long to wait for a removed agent to confirm that it has stopped probing, before
/// disconnecting it.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of entries in `board_cursors`, which holds the sequence number of the last
/// evaluated record for each run of the agent.
const BOARD_CURSORS_MAX: usize = 10_000;
const NEVER: Mono = Mono(u64::MAX);
const IDLE_TIMEOUT: Duration = Duration::from_secs(IDLE_TIMEOUT_S);

/// The mutable state that a link's threads share with the rest of the manager.
#[derive(Default)]
struct Inner {
    state: AgentState,
    /// The connection state for display, except for the fields that [`Inner::link_state`] computes.
    shown: board::LinkState,
    /// The configuration that the agent should have. The link is idle until this is set.
    wanted: Option<AgentConfig>,
    /// The revision counter of the configuration that was last sent to the agent.
    offered_counter: u64,
    /// The revision of the configuration that the agent is currently using.
    applied: Option<Revision>,
    /// Whether the link's key only allows the manager to receive results. If so, no configuration
    /// is sent to the agent.
    reads_only: bool,
    /// Whether the agent was removed from the fleet. The link then ends once the agent has stopped
    /// probing, or after a short timeout.
    is_leaving: bool,
    /// When the agent's configuration is next due to be sent. It is normally sent only once per
    /// session, so that two managers don't keep overwriting each other's configuration. A rejected
    /// configuration is sent again, because the cause may have been temporary, such as a full disk.
    offer_at: Mono,
    line_settings: LineSettings,
    main_line: Vec<Cidr>,
    /// The targets that have a latency above which they are slow.
    slow_limits: Vec<(Name, Duration)>,
    /// Whether the agent has yet to get [`Message::SlowLimits`].
    are_slow_limits_due: bool,
    /// Whether the agent has yet to get the latest check-ins in this session.
    are_check_ins_due: bool,
    /// When [`Link::request_results`] may send the next request.
    request_at: Mono,
    /// Whether the agent has sent a blank keepalive that is yet to be answered.
    owes_blank: bool,
    outbox: VecDeque<Message>,
    /// For each run of the agent, the sequence number of the last record that was evaluated. The
    /// agent resends records that were not stored, and they must not be counted twice.
    board_cursors: HashMap<Epoch, u64>,
    backlog: backlog::Backlog,
    /// Whether the session is being restarted deliberately, in which case its end is not reported
    /// as a disconnect.
    renews: bool,
    /// Whether the last fsync of the history failed. If so, a later fsync may report success even
    /// though data was lost.
    distrusts_disk: bool,
    sync_took: Duration,
    /// Whether `state` has changed since it was last saved.
    unsaved: bool,
    /// The [checksum](AgentState::checksum_without_progress) of the state on disk.
    saved_checksum: Option<u32>,
    /// Whether `state` must be saved promptly, because reports read the change from disk. That
    /// applies to a new or reclassified disconnection, and to a step of the manager's clock.
    is_save_due: bool,
    /// The number of sessions so far, which also serves as the ID of the current session.
    sessions: u64,
    session: Option<ActiveSession>,
    /// The recent refusals of other processes that connect as this agent.
    rivalry: Option<admission::Rivalry>,
    /// When the agent was last refused for its release.
    refused_at: Mono,
    /// When the agent's ID last changed.
    new_id_at: Option<Mono>,
    /// An incoming connection that the link's thread has not picked up yet.
    arrived: Option<Channel>,
}

/// The current session, with a handle that lets other threads end it.
struct ActiveSession {
    /// A clone of the connection's socket, or `None` in simulations.
    socket: Option<TcpStream>,
    instance: Id,
    /// The release in the agent's hello.
    release: Option<Release>,
    key: Option<KeyId>,
    last_keepalive: Mono,
    /// Why the session was ended, if it was.
    end_reason: Option<String>,
}

/// The manager's link to one agent. Its threads run until [`Link::stop`] is called.
pub struct Link {
    pub name: Name,
    pub contact: Contact,
    /// The file with the keys that authenticate this agent's connections, or `None` if no key is
    /// used.
    pub key_file: Option<KeyFile>,
    manager: Arc<Shared>,
    inner: Mutex<Inner>,
    /// Held while the agent's state is written to disk, to prevent concurrent saves.
    saving: Mutex<()>,
    /// Runs the link's disk operations in order, so that they don't block the thread that reads
    /// from the agent.
    disk_queue: Arc<SerialQueue>,
    notifier: Notifier,
    stopped: AtomicBool,
}

impl Link {
    /// Starts the link to an agent, restoring the saved state of that agent.
    pub fn start(
        manager: &Arc<Shared>,
        name: Name,
        contact: Contact,
        key_file: Option<KeyFile>,
        state: AgentState,
    ) -> Result<Arc<Link>> {
        let dials_name = invitations::has_host_name(manager.data(), &name);
        let shown =
            board::LinkState { since: manager.now(), dials_name, ..board::LinkState::default() };
        let link = Arc::new(Link {
            name,
            contact,
            key_file,
            manager: Arc::clone(manager),
            inner: Mutex::new(Inner { state, shown, unsaved: true, ..Inner::default() }),
            saving: Mutex::default(),
            disk_queue: SerialQueue::new(&manager.syncers),
            notifier: Notifier::default(),
            stopped: AtomicBool::new(false),
        });
        let running = Arc::clone(&link);
        threads::start(&format!("link-{}", link.name), STACK_BYTES, || running.run())?;
        Ok(link)
    }

    /// Signals the link's threads to exit, without waiting for them.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::SeqCst);
        self.end_session("the fleet has changed");
    }

    /// Ends the session, if there is one. Only the first reason is kept.
    fn end_session(&self, reason: &str) {
        if let Some(session) = &mut lock(&self.inner).session {
            session.end_reason.get_or_insert_with(|| reason.to_string());
            if let Some(socket) = &session.socket {
                channel::shut_down(socket);
            }
        }
        self.notifier.notify();
    }

    /// Returns whether there is no session, or the session is being ended.
    fn is_session_over(&self) -> bool {
        lock(&self.inner).session.as_ref().is_none_or(|session| session.end_reason.is_some())
    }

    /// Hands an incoming connection to the link, replacing any previous connection.
    pub fn accept_connection(&self, channel: Channel) {
        self.end_session("replaced by a newer connection");
        if let Some(older) = lock(&self.inner).arrived.replace(channel) {
            channel::shut_down(&older.writer.stream);
        }
        self.notifier.notify();
    }

    /// Records that the records of `epoch` up to `seq` have been applied to the live monitoring
    /// state (the `Board`). Returns `false` if record `seq` had already been applied, as happens
    /// when the agent resends it.
    pub fn advance_board_cursor(&self, epoch: Epoch, seq: u64) -> bool {
        let cursors = &mut lock(&self.inner).board_cursors;
        if cursors.len() > BOARD_CURSORS_MAX {
            cursors.clear();
        }
        let last = cursors.entry(epoch).or_default();
        let is_new = seq > *last;
        *last = seq.max(*last);
        is_new
    }

    /// Returns whether results that the agent saved before it connected may still arrive.
    pub fn awaits_backlog(&self) -> bool {
        self.contact != Contact::BuiltIn && lock(&self.inner).backlog.end.is_some()
    }

    /// Runs `work` with the shared state locked. `work` must not block.
    fn with<T>(&self, work: impl FnOnce(&mut Inner) -> T) -> T {
        work(&mut lock(&self.inner))
    }

    fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::SeqCst)
    }

    /// Returns whether the link to the agent has stopped or is about to stop. If so, no more of the
    /// agent's records are stored.
    pub fn is_leaving(&self) -> bool {
        self.is_stopped() || lock(&self.inner).is_leaving
    }

    /// Connects, runs a session and reconnects with backoff until the link is stopped.
    fn run(self: Arc<Link>) {
        let mut failures = 0;
        let mut key_index = 0;
        let mut initial_error = String::new();
        // Don't connect until the agent's configuration has been set.
        self.wait_for(NEVER, |inner| inner.wanted.is_some().then_some(()));
        let listens_on = self.manager.listens_on.get().copied().or(self.manager.options.listen);
        if self.contact == Contact::DialsIn && listens_on.is_none() {
            let why = "it dials in, and this manager does not listen: start it with --listen, or with LISTEN= if you use make";
            self.record_disconnect(why);
            self.manager.notice(format!("agent {}: {why}", self.name));
        }
        self.check_key();
        while !self.is_stopped() {
            let previous_key_index = key_index;
            let renewed = std::mem::take(&mut lock(&self.inner).renews);
            let channel = match &self.contact {
                Contact::Dial(address) => {
                    let resolver = &self.manager.resolver;
                    let me = self.manager.me();
                    channel::dial(
                        resolver,
                        address,
                        self.current_keys(),
                        &mut key_index,
                        &me,
                        &mut |_| {},
                    )
                }
                Contact::DialsIn => {
                    // If the manager ended the last session deliberately (`renewed`), give the
                    // agent `IDLE_TIMEOUT` to reconnect before reporting it as disconnected.
                    let until = if renewed { clock::mono().after(IDLE_TIMEOUT) } else { NEVER };
                    let arrived = self.wait_for(until, |inner| inner.arrived.take());
                    if arrived.is_none() && self.is_stopped() {
                        return;
                    }
                    arrived.ok_or_else(|| Error::new("it has not reconnected"))
                }
                Contact::BuiltIn => self.manager.connect_embedded_agent(&self.name),
            };
            // The agent was reachable if the connection succeeded or if `key_index` changed,
            // because `dial` moves on to another key only after the agent has refused one.
            let is_reached = channel.is_ok() || key_index != previous_key_index;
            let Err(error) = channel.and_then(|channel| self.session(channel));
            if lock(&self.inner).renews {
                lock(&self.inner).session = None;
                continue;
            }
            let (was_connected, reason) = self.record_disconnect(&error.to_string());
            if was_connected {
                self.manager.clear_failures(&format!("agent {}: ", self.name));
            }
            if was_connected || initial_error.is_empty() {
                // Don't log a lost connection or the first failure to connect, because both are
                // already reported as events.
                initial_error = reason;
            } else if is_reached && reason != initial_error && !self.is_stopped() {
                // Log a later failure only if its reason differs from the first and the agent was
                // reachable. If a reachable agent fails to establish a session, it usually has the
                // wrong key.
                self.manager.report_failure(format!("agent {}: {reason}", self.name));
            }
            // Use the shortest reconnect delay after a successful connection. Also use it if the
            // agent connects to the manager, because the agent then applies its own backoff and
            // this delay is only a safeguard.
            let uses_shortest_delay = was_connected || self.contact == Contact::DialsIn;
            failures = if uses_shortest_delay { 1 } else { failures + 1 };
            let until = clock::mono().after(backoff_delay(failures, clock::random()));
            self.wait_for(until, |_| None::<()>);
        }
    }

    /// Waits until `poll` returns a value. Returns `None` if the deadline `until` passes or the
    /// link is stopped first.
    fn wait_for<T>(&self, until: Mono, poll: impl Fn(&mut Inner) -> Option<T>) -> Option<T> {
        loop {
            let generation = self.notifier.generation();
            if self.is_stopped() || clock::mono() >= until {
                return None;
            }
            let value = poll(&mut lock(&self.inner));
            if value.is_some() {
                return value;
            }
            self.notifier.wait(generation, until);
        }
    }

    /// Records the end of a session, or a failed attempt to start one. Returns whether the agent
    /// had been connected, and the reason for the disconnect.
    ///
    /// The returned reason is the one given to `end_session`, if any, and otherwise `reason`. If
    /// the agent was being removed from the fleet, this also stops the link.
    fn record_disconnect(&self, reason: &str) -> (bool, String) {
        let mut inner = lock(&self.inner);
        let was_connected = std::mem::take(&mut inner.shown.connected);
        let is_leaving = std::mem::take(&mut inner.is_leaving);
        let session = inner.session.take();
        let reason = session.and_then(|session| session.end_reason).unwrap_or(reason.to_string());
        if was_connected {
            let now = self.manager.now();
            inner.shown.since = now;
            let last_seen = inner.shown.last_seen.unwrap_or(now);
            inner.state.record_disconnect(last_seen, now, &reason);
            inner.is_save_due = true;
        }
        inner.shown.last_error.clone_from(&reason);
        // Reset the send time, so that any pending configuration is sent as soon as the agent
        // reconnects.
        inner.offer_at = Mono(0);
        inner.unsaved = true;
        drop(inner);
        if is_leaving {
            self.end_after_leaving("it may still be probing");
        }
        self.publish();
        (was_connected, reason)
    }

    /// Starts a session from the agent's `hello`, after checking its ID.
    ///
    /// `hello_times` holds the manager's clock readings from when the `hello` was requested and
    /// when it arrived. They are used to estimate the clock skew.
    fn begin_session(
        &self,
        hello: &Hello,
        key: Option<&Key>,
        hello_times: [Wall; 2],
        socket: Option<TcpStream>,
    ) -> Result<()> {
        self.check_id(hello.id, key)?;
        let dials_name = invitations::has_host_name(self.manager.data(), &self.name);
        let mut inner = lock(&self.inner);
        inner.state.record_hello(hello.id, hello.at, hello_times);
        inner.reads_only = only_reads(key);
        inner.shown.is_revoked = false;
        inner.shown.dials_name = dials_name;
        if inner.reads_only {
            inner.shown.rejected = None;
        }
        inner.session = Some(ActiveSession {
            socket,
            instance: hello.instance,
            release: hello.release,
            key: key.map(Key::id),
            last_keepalive: clock::mono(),
            end_reason: None,
        });
        inner.sessions += 1;
        inner.outbox.clear();
        inner.owes_blank = false;
        inner.are_check_ins_due = true;
        inner.are_slow_limits_due |= !inner.slow_limits.is_empty();
        drop(inner);
        self.publish();
        Ok(())
    }

    /// Runs one session. Always returns an error, which says why the session ended.
    fn session(self: &Arc<Link>, mut channel: Channel) -> Result<Infallible> {
        let hello_times = [channel.hello_requested_at, channel.hello_received_at]
            .map(|mono| lock(&self.manager.time).at(mono));
        let socket =
            channel.writer.stream.try_clone().context(|| format!("serve {}", self.name))?;
        if let Err(error) =
            self.begin_session(&channel.peer, channel.key.as_ref(), hello_times, Some(socket))
        {
            channel.refuse(&error.to_string());
            return Err(error);
        }
        lock(&self.inner).shown.origin =
            board::Origin::of(&channel.writer.stream, channel.peer.addr);
        // End the new session if `stop` was called before the session was registered.
        if self.is_stopped() {
            self.end_session("the fleet has changed");
        }
        let Channel { mut reader, writer, .. } = channel;
        // Restart the idle timer, because the time that this connection spent queued behind the
        // previous session must not count towards the timeout.
        reader.stream().last_received = clock::mono();
        let link = Arc::clone(self);
        let sender = threads::start("send", STACK_BYTES, move || link.send(writer))?;
        let mut intake = Intake::new(self);
        let Err(end_reason) = intake.read(&mut reader);
        intake.finish();
        if reader.is_closed && !self.is_session_over() {
            // Update `last_seen`, because an agent that closed the connection itself was still
            // reachable just now.
            lock(&self.inner).shown.last_seen = Some(self.manager.now());
        }
        self.end_session(&end_reason.to_string());
        sender.join();
        Err(end_reason)
    }

    /// Sends keepalives, acknowledgements and configurations until the session is over.
    fn send(&self, mut writer: ChannelWriter) {
        let mut keepalive_at = next_keepalive();
        loop {
            let generation = self.notifier.generation();
            if self.is_session_over() {
                break;
            }
            let out = self.take_outgoing(&mut keepalive_at);
            if out.is_empty() {
                self.notifier.wait(generation, keepalive_at);
            } else if writer.write(out.as_bytes()).is_err() {
                break;
            }
            memory::release(out.into_bytes());
        }
        channel::shut_down(&writer.stream);
    }

    /// Publishes the state of this connection for evaluation and display. Does nothing if this link
    /// has been stopped, for example because another link has replaced it.
    fn publish(&self) {
        if !self.is_stopped() {
            self.publish_even_if_stopped();
        }
    }

    fn publish_even_if_stopped(&self) {
        let mut link = self.shown();
        if link.is_revoked {
            link.connected = false;
            link.last_error = admission::REVOKED.to_string();
        }
        self.manager.board().set_link(&self.name, link, self.manager.now());
        self.manager.notifier.notify();
    }

    pub fn follow_clock_step(&self, step: ClockStep, age: ClockAge) {
        let now = self.manager.now();
        self.with(|inner| {
            inner.state.follow_clock_step(step, age, now);
            let current = inner.state.announced_epochs.last().filter(|_| inner.shown.connected);
            if let Some(&EpochRange { epoch, last, .. }) = current {
                let evaluated = inner.board_cursors.get(&epoch).copied().unwrap_or(0);
                inner.state.apply_latest_offset(epoch, last.max(evaluated) + 1);
            }
            inner.shown.shift(step);
            inner.is_save_due = true;
            inner.unsaved = true;
        });
        self.publish();
    }

    pub fn state(&self) -> AgentState {
        lock(&self.inner).state.clone()
    }

    /// Returns the ranges of records that the agent stores, according to its latest report.
    fn announced_epochs(&self) -> Vec<EpochRange> {
        lock(&self.inner).state.announced_epochs.clone()
    }

    /// Returns the state of the connection, for evaluation and display.
    pub fn shown(&self) -> board::LinkState {
        lock(&self.inner).link_state()
    }

    /// Returns whether the agent's state has changed in a way that its stored records don't show.
    pub fn has_unsaved_news(&self) -> bool {
        let inner = lock(&self.inner);
        // Without targets, no records show that the agent was connected.
        let is_idle = self.manager.board().row_states(&self.name).is_empty();
        is_idle
            || inner.state.has_backlog
            || inner.shown.unstored.is_some()
            || inner.saved_checksum != Some(inner.state.clone().checksum_without_progress())
    }

    /// Saves the agent's state file if the state has changed.
    pub fn save_if_changed(&self) -> Result<()> {
        let _one_at_a_time = lock(&self.saving);
        let mut inner = lock(&self.inner);
        if !std::mem::take(&mut inner.unsaved) {
            return Ok(());
        }
        let now = self.manager.now();
        let board = self.manager.board();
        let rows = board.saved_rows(&self.name);
        if let Some(has_backlog) = board.has_backlog(&self.name, now) {
            inner.state.has_backlog = has_backlog;
            if !has_backlog {
                inner.state.evaluated_until = inner.shown.last_seen.or(Some(now));
            }
        }
        drop(board);
        inner.state.saved = now;
        let state = AgentState { rows, ..inner.state.clone() };
        inner.saved_checksum = Some(inner.state.clone().checksum_without_progress());
        let was_due = std::mem::take(&mut inner.is_save_due);
        // Release the lock, because saving can take seconds and would block incoming results.
        drop(inner);
        let saved = state.save(self.manager.data(), &self.name);
        memory::release(state.rows.states);
        if saved.is_err() {
            let mut inner = lock(&self.inner);
            inner.unsaved = true;
            inner.saved_checksum = None;
            inner.is_save_due |= was_due;
        }
        saved
    }
}

impl Inner {
    /// Returns the state of the connection, for evaluation and display.
    fn link_state(&self) -> board::LinkState {
        let applied = self.applied.as_ref();
        board::LinkState {
            id: self.state.id,
            is_cloned: self.state.is_cloned,
            clock_offset_ms: self.state.clock_offset_ms,
            held: self.state.announced_count(),
            revision: applied.map_or_default(|applied| applied.counter.to_string()),
            pending: !self.reads_only && self.is_config_pending(),
            ..self.shown.clone()
        }
    }
}

fn next_keepalive() -> Mono {
    clock::mono().after(Duration::from_secs(protocol::KEEPALIVE_INTERVAL_S))
}

/// Returns whether `key` is read-only, so that the manager can receive results but not configure
/// the agent.
fn only_reads(key: Option<&Key>) -> bool {
    key.is_some_and(|key| key.rights < Rights::Own)
}

#[cfg(test)]
#[path = "../../../sim/fakes/link.rs"]
pub mod simulated;
