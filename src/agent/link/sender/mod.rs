//! Decides what to send to a manager next.
//!
//! Replies and keepalives go first, then changed target states (`now` messages), and then records
//! alternating with the remaining states. [Flow control](protocol::flow_control) keeps the amount
//! of data in flight small, so that a long backlog of records doesn't delay current states.
//!
//! Most of a small site's traffic is the overhead of packets. Routine records for another host
//! therefore wait for the next keepalive, and a keepalive without news is only a blank line.

mod states;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use super::session::Session;
use crate::agent::lock;
use crate::agent::spool::FLUSH_DEFAULT;
use crate::line::path::PathSummary;
use crate::link::protocol::{self, Cursor, EpochRange, Message, Status};
use crate::model::line::{LineQuality, LineStatus};
use crate::model::{Epoch, Mono};
use crate::sys::journal::Follower;
use crate::sys::{clock, log};
use states::StateQueue;

/// Number of bytes of records to send before checking for more urgent messages.
const BATCH_BYTES: usize = 64 * 1024;
/// Maximum number of changed target states to send at a time while the send window is full.
const CONGESTED_STATES_MAX: usize = 8;
/// How long to wait for the manager's `resume` message before sending target states anyway. The
/// message takes longer than this only if the manager's disk is slow.
const RESUME_TIMEOUT: Duration = Duration::from_secs(2);
/// How often an unchanged status is sent, so that the manager can compare clocks and show the
/// line's latency.
const STATUS_INTERVAL: Duration = Duration::from_mins(1);
/// The number of new records that makes a status worth sending earlier. With fewer, it would take
/// as many bytes as they do.
const STATUS_RECORDS: u64 = 16;
/// Minimum time between checksum requests while several runs are being compared. A manager ends the
/// session after 200 keepalives in 10 s.
const REQUEST_SPACING: Duration = Duration::from_millis(100);

/// The sending half of a session.
pub struct Sender {
    session: Arc<Session>,
    /// Whether routine records may wait for the next keepalive.
    is_remote: bool,
    started: Mono,
    /// The last status that was sent, [without its counters](without_counters), and when.
    reported: Status,
    reported_at: Mono,
    /// The current run's last record at the last keepalive. No record up to it waits.
    released: u64,
    /// When the routine records that are being held back must be sent, if there are any.
    held_until: Option<Mono>,
    /// Whether the manager has reported which records it has.
    has_resumed: bool,
    /// When the next keepalive is due.
    next_keepalive: Mono,
    /// When [`Sender::fill`] was last called.
    last_polled: Mono,
    /// The state of the agent's LAN and internet connection when the last keepalive was sent.
    reported_path: PathSummary,
    states: StateQueue,
    /// The read position in the spool, kept between batches.
    follower: Option<Follower>,
    /// The epoch to which the most recently sent records belong.
    sent_epoch: Option<Epoch>,
    /// The epochs that have been reported to the manager in a keepalive.
    announced: HashSet<Epoch>,
    /// Whether there is a backlog of unsent records.
    catching_up: bool,
}

impl Sender {
    pub fn new(session: Arc<Session>) -> Sender {
        Sender {
            is_remote: session.is_remote(),
            session,
            started: clock::mono(),
            reported: Status::default(),
            reported_at: Mono(0),
            released: 0,
            held_until: None,
            has_resumed: false,
            // The first keepalive is due immediately.
            next_keepalive: Mono(0),
            last_polled: Mono(0),
            reported_path: PathSummary::default(),
            states: StateQueue::default(),
            follower: None,
            sent_epoch: None,
            announced: HashSet::new(),
            catching_up: false,
        }
    }

    /// Appends the next messages to `out`, if there are any: queued replies, a keepalive if one is
    /// due, and then records or target states.
    ///
    /// `out` must be empty, because its whole length is counted against the send window.
    pub fn fill(&mut self, out: &mut Vec<u8>) {
        let agent = Arc::clone(&self.session.agent);
        let now = clock::mono();
        self.last_polled = now;
        for message in std::mem::take(&mut lock(&self.session.shared).outbox) {
            push(out, &message);
        }
        let path = agent.prober.path_summary();
        let due = self.request_at().filter(|at| *at <= now);
        let queued = due.and_then(|_| lock(&self.session.shared).compare_requests.pop_front());
        let compare = queued.or_else(|| self.network_probe(path));
        let compare = compare.or_else(|| self.window_probe(now));
        if now >= self.next_keepalive {
            agent.prober.recheck_names();
            agent.retry_saving_config();
        }
        // Report a change of status immediately, instead of waiting for the next keepalive.
        let status_changed = agent.recorder.spool.disk_error().is_some()
            != self.reported.trouble.is_some()
            || path != self.reported_path
            || agent.recorder.stale_targets().is_empty() != self.reported.stale.is_empty();
        let mut keepalive = Vec::new();
        if now >= self.next_keepalive || status_changed || compare.is_some() {
            self.reported_path = path;
            self.push_keepalive(compare, now, &mut keepalive);
        }
        // Held records go before the keepalive that announces them, or they would seem a backlog.
        if self.held_until.take().is_none() {
            out.append(&mut keepalive);
        }

        if lock(&self.session.shared).resumed && !self.has_resumed {
            self.has_resumed = true;
            // Reset the queue so that every target's state is sent again. This is needed because
            // the current run's records may have been given a new epoch while the manager's
            // `resume` message was handled.
            self.states = StateQueue::default();
        }
        let may_send_results = self.has_resumed || now >= self.started.after(RESUME_TIMEOUT);
        let last_record = if may_send_results { self.fill_results(now, out) } else { None };
        out.append(&mut keepalive);

        let mut shared = lock(&self.session.shared);
        shared.flow.sent(out.len());
        if let Some((epoch, seq)) = last_record {
            shared.flow.mark(epoch, seq, now);
        }
    }

    /// Returns when the next queued checksum request may be sent, if there is one.
    fn request_at(&self) -> Option<Mono> {
        let shared = lock(&self.session.shared);
        let spacing = if shared.searches.len() > 1 { REQUEST_SPACING } else { Duration::ZERO };
        shared.compare_requests.front().map(|_| self.reported_at.after(spacing))
    }

    /// Appends the agent's status if the manager needs it, and a blank line if that is due.
    fn push_keepalive(&mut self, compare: Option<Cursor>, now: Mono, out: &mut Vec<u8>) {
        let is_blank_due = self.has_resumed && now >= self.next_keepalive;
        self.next_keepalive = now.after(Duration::from_secs(protocol::KEEPALIVE_INTERVAL_S));
        let mut status = Status { compare, ..self.session.agent.status(self.session.serial) };
        self.session.omit_compared_runs(&mut status);
        self.announced.extend(status.epochs.iter().map(|r| r.epoch));
        self.released = status.epochs.last().map_or(0, |current| current.last);

        let news = without_counters(&status);
        let is_known = news == self.reported && now.since(self.reported_at) < STATUS_INTERVAL;
        if !is_blank_due || !is_known || status.compare.is_some() {
            self.reported = news;
            self.reported_at = now;
            push(out, &Message::Beat { at: clock::wall(), status: Some(Box::new(status)) });
        }
        if is_blank_due {
            out.push(b'\n');
        }
    }

    /// Returns a checksum request to send to the manager if the agent wants to test its network,
    /// for example because it suspects an outage. The checksum itself is irrelevant: any reply
    /// proves that the network works.
    fn network_probe(&self, path: PathSummary) -> Option<Cursor> {
        if path.queries == self.reported_path.queries {
            return None;
        }
        let epoch = self.session.epoch();
        let sent = lock(&self.session.shared).sent.get(&epoch).copied().filter(|sent| *sent > 0)?;
        Some((epoch, sent).into())
    }

    /// Returns a checksum request to send if the send window has been full for too long.
    ///
    /// Like a TCP window probe, the request forces a reply, which proves that all earlier records
    /// have arrived. The manager replies even if a failing disk prevents it from acknowledging
    /// those records.
    fn window_probe(&self, now: Mono) -> Option<Cursor> {
        let has_started = lock(&self.session.shared).flow.start_probe(now);
        // Request the checksum of record 0. That record doesn't exist, so the manager can reply
        // without a lookup.
        has_started.then(|| (self.session.epoch(), 0).into())
    }

    /// Returns when to call [`Sender::fill`] again if no notification arrives first.
    pub fn wake_at(&self) -> Mono {
        if let Some(at) = self.request_at() {
            return at;
        }
        if self.reported.trouble.is_some() {
            // Poll while the disk is failing. Completed writes normally wake this thread, but a
            // failing disk produces none.
            return self.next_keepalive.min(self.last_polled.after(FLUSH_DEFAULT));
        }
        if !self.has_resumed {
            let next_refresh =
                self.states.next_refresh().unwrap_or(self.started.after(RESUME_TIMEOUT));
            return next_refresh.min(self.next_keepalive);
        }
        let refresh_at = self.states.next_refresh().filter(|_| self.is_behind());
        refresh_at.or(self.held_until).map_or(self.next_keepalive, |at| at.min(self.next_keepalive))
    }

    /// Returns whether new records are delayed by a backlog or a failing disk. If so, the targets'
    /// latest states must be sent separately.
    fn is_behind(&self) -> bool {
        self.catching_up || self.reported.trouble.is_some()
    }

    /// Appends either a batch of records or a message with the targets' latest states to `out`.
    /// Returns the epoch and sequence number of the last record appended, if any.
    fn fill_results(&mut self, now: Mono, out: &mut Vec<u8>) -> Option<(Epoch, u64)> {
        let is_first = self.states.next_refresh().is_none();
        let is_behind = self.is_behind() || !self.has_resumed;
        let refreshed = self.states.refresh(&self.session.agent.recorder, is_behind, now);
        let shared = lock(&self.session.shared);
        let window = if self.has_resumed { shared.flow.available() } else { 0 };
        let unmarked = shared.flow.unmarked();
        drop(shared);

        if is_first {
            self.push_states(0, protocol::NOW_TARGETS_MAX, out);
            return None;
        }
        if window == 0 {
            self.catching_up = self.has_unsent_records();
            if refreshed && self.states.has_urgent() {
                self.push_states(CONGESTED_STATES_MAX, 0, out);
            }
            return None;
        }

        let has_pending_states = self.states.has_pending();
        // Send pending target states before records, unless more than half of the send window has
        // been used since the last record. The manager acknowledges only records, so sending
        // nothing but states would fill the window and stall the link.
        if !has_pending_states || unmarked > window / 2 {
            let records = self.push_records(window, out);
            if records.is_some() {
                return records;
            }
        }
        if has_pending_states {
            self.push_states(protocol::NOW_TARGETS_MAX, protocol::NOW_TARGETS_MAX, out);
        }
        None
    }

    /// Appends a `now` message, which carries the latest states of some targets. See
    /// [`StateQueue::take`] for the limits.
    fn push_states(&mut self, urgent_max: usize, total_max: usize, out: &mut Vec<u8>) {
        let epoch = self.session.epoch();
        let (seq, targets) = self.states.take(&self.session.agent.recorder, urgent_max, total_max);
        // The manager treats these states as provisional until it has the records up to `seq`.
        self.session.agent.recorder.spool.expedite();
        push(out, &Message::Now { epoch, seq, targets });
    }

    /// Returns whether the spool has records that this session has not sent.
    fn has_unsent_records(&self) -> bool {
        let shared = lock(&self.session.shared);
        let (ranges, _) = self.session.agent.missing_runs(self.session.serial);
        ranges.iter().any(|range| shared.sent.get(&range.epoch).copied().unwrap_or(0) < range.last)
    }

    /// Appends up to roughly `window` bytes of records to `out`, taken from the oldest agent run
    /// that the manager has not fully received. Returns the epoch and sequence number of the last
    /// record appended, if any.
    fn push_records(&mut self, window: u64, out: &mut Vec<u8>) -> Option<(Epoch, u64)> {
        let bytes_max = usize::try_from(window).unwrap_or(usize::MAX).min(BATCH_BYTES);
        self.catching_up = false;
        // Hold back the current run's records until the manager has reported which records it
        // already has from each earlier run. Managers store runs in order of arrival, so the
        // earlier runs must be sent first.
        let (missing, mut current_waits) = self.session.agent.missing_runs(self.session.serial);
        let current = missing.last().map(|range| range.epoch);
        for range in missing {
            let is_current = Some(range.epoch) == current;
            if is_current && current_waits {
                self.catching_up = true;
                return None;
            }
            let Some(sent) = lock(&self.session.shared).sent.get(&range.epoch).copied() else {
                // Ask the manager which records of this epoch it has, unless it has been asked
                // already.
                if !self.announced.contains(&range.epoch) {
                    self.next_keepalive = clock::mono();
                }
                current_waits = true;
                continue;
            };
            self.held_until = if is_current { self.may_wait_until(sent) } else { None };
            if self.held_until.is_some() {
                return None;
            }
            let (through, batch) = self.read(&range, sent, bytes_max);
            if batch.is_empty() {
                continue;
            }
            if !self.try_record_sent(range.epoch, through) {
                self.catching_up = true;
                return None;
            }
            if is_current && sent + 1 < range.first {
                // The batch begins with a gap.
                self.session.agent.recorder.repeat_clock_step();
            }
            if self.sent_epoch.replace(range.epoch) != Some(range.epoch) {
                push(out, &Message::Epoch(range.epoch));
            }
            out.extend_from_slice(&batch);
            self.catching_up = through < range.last || !is_current;
            return Some((range.epoch, through));
        }
        None
    }

    /// Returns until when the current run's records after `sent` may wait, if they are all routine
    /// and newer than the last keepalive.
    fn may_wait_until(&self, sent: u64) -> Option<Mono> {
        if !self.is_remote || self.reported.trouble.is_some() || sent < self.released {
            return None;
        }
        self.session.agent.recorder.spool.send_by(sent).filter(|at| *at > self.last_polled)
    }

    /// Reads roughly `bytes` bytes of the records after `sent`. Returns the last sequence number
    /// that was read, and the serialized records.
    fn read(&mut self, range: &EpochRange, sent: u64, bytes: usize) -> (u64, Vec<u8>) {
        let mut batch = Vec::new();
        if sent >= range.last {
            return (sent, batch);
        }
        let (run, _) = lock(&self.session.agent.managers).origin_of(range.epoch);
        let follower = match self.follower.take() {
            Some(follower) if follower.epoch == run && follower.next == sent + 1 => follower,
            _ => Follower::new(run, sent + 1),
        };
        let follower = self.follower.insert(follower);
        let spool = &self.session.agent.recorder.spool;
        if let Err(error) = spool.read(follower, range.last, bytes, &mut batch) {
            log::line(format_args!("spool: {error}"));
        }
        (follower.next - 1, batch)
    }

    /// Marks the records of `epoch` up to `through` as sent. Returns `false` if they have to wait
    /// until the spool has saved that they are in flight.
    fn try_record_sent(&self, epoch: Epoch, through: u64) -> bool {
        let Session { agent, serial, shared, .. } = &*self.session;
        agent.update_progress(epoch, |managers| managers.record_sent(*serial, epoch, through));
        let (run, _) = lock(&agent.managers).origin_of(epoch);
        let may_send = agent.recorder.spool.may_send(run);
        if may_send {
            lock(shared).sent.insert(epoch, through);
        }
        may_send
    }
}

/// Returns `status` without the values that change all the time, even if nothing happens.
fn without_counters(status: &Status) -> Status {
    let line = status.line.as_deref().map(|line| {
        let quality =
            line.quality.map(|quality| LineQuality { ms: 0, sent: 0, latency: None, ..quality });
        Arc::new(LineStatus { quality, ..*line })
    });
    let mut epochs = status.epochs.clone();
    if let Some(current) = epochs.last_mut() {
        current.last -= current.last % STATUS_RECORDS;
    }
    Status { epochs, up: None, line, ..status.clone() }
}

fn push(out: &mut Vec<u8>, message: &Message) {
    out.extend_from_slice(message.line().as_bytes());
}
