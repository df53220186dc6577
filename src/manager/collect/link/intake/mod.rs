//! The receiving side of a session: passes an agent's records on for evaluation and storage, and
//! tracks the agent's status.
//!
//! This code never waits for the disk. It hands all disk work to [`Store`].

mod unsynced;

use std::collections::{HashSet, VecDeque};
use std::convert::Infallible;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use self::unsynced::Unsynced;
use super::store::Store;
use super::{BACKLOG_SYNC_INTERVAL, Contact, Inner, Link, NEVER, SYNC_INTERVAL, lock};
use crate::base::error::{Error, Result};
use crate::base::text::truncate;
use crate::base::units::{format_count, micros};
use crate::link::channel::ChannelReader;
use crate::link::protocol::{EpochRange, Message, Status};
use crate::manager::store::clock_correction::Clocks;
use crate::model::line::LineAddresses;
use crate::model::record::{self, Record};
use crate::model::{Epoch, Id, Mono, NameInterner, Revision, TEXT_LEN_MAX, Wall};
use crate::sys::clock;

/// Maximum number of keepalives and replies that an agent may send within [`RATE_WINDOW`]. The
/// limit is high because an agent with an intermittently failing disk sends a keepalive whenever
/// the disk's status changes, up to one every 50 ms.
const CONTROL_MESSAGES_MAX: usize = 200;
const RATE_WINDOW: Duration = Duration::from_secs(10);
/// Maximum number of runs that an agent may list in one session. Each start of the agent begins a
/// new run, and roughly this many fit in its on-disk spool.
const RUNS_MAX: usize = 16_384;
/// Maximum number of records in a batch. `BATCH_BYTES` also limits the batch's size in bytes.
const BATCH_LINES: usize = 256;
const BATCH_BYTES: usize = 256 * 1024;
/// The built-in agent is told when data arrives from a remote agent, because that shows that the
/// host's network works. This is the minimum interval between such notifications.
const DELIVERY_SPACING: Duration = Duration::from_millis(500);
/// How long a session over a site's backup line lasts before the agent has to connect again.
const BACKUP_SESSION: Duration = Duration::from_mins(2);

pub(super) struct Intake {
    link: Arc<Link>,
    started_at: Mono,
    store: Arc<Store>,
    /// The epoch to which the incoming records belong.
    epoch: Option<Epoch>,
    /// The IDs of the agent's runs that have been reported in this session.
    listed: HashSet<Epoch>,
    /// The current batch of records. `lines` holds the same records in serialized form.
    batch: Vec<Record>,
    lines: String,
    /// When the next fsync is due.
    sync_at: Option<Mono>,
    /// Whether this session has had an fsync.
    has_synced: bool,
    unsynced: Unsynced,
    /// The arrival times of the agent's recent keepalives and configuration replies, used for rate
    /// limiting.
    control_message_times: VecDeque<Mono>,
    names: NameInterner,
    /// The addresses of the agent's line, from its latest status.
    addresses: LineAddresses,
}

impl Intake {
    pub(super) fn new(link: &Arc<Link>) -> Intake {
        Intake {
            link: Arc::clone(link),
            started_at: clock::mono(),
            store: Store::open(link),
            epoch: None,
            listed: HashSet::new(),
            batch: Vec::new(),
            lines: String::new(),
            sync_at: None,
            has_synced: false,
            unsynced: Unsynced::default(),
            control_message_times: VecDeque::new(),
            names: NameInterner::default(),
            addresses: LineAddresses::default(),
        }
    }

    /// Processes incoming lines until the session ends. Always returns an error, which says why the
    /// session ended.
    pub(super) fn read(&mut self, reader: &mut ChannelReader) -> Result<Infallible> {
        let peer = reader.stream().peer().filter(|ip| !ip.is_loopback());
        let mut record_delivery_at = clock::mono();
        loop {
            if reader.wait(self.next_at(), "agent")? {
                self.line(reader.line())?;
                if let Some(ip) = peer.filter(|_| clock::mono() >= record_delivery_at) {
                    record_delivery_at = clock::mono().after(DELIVERY_SPACING);
                    self.link.manager.record_delivery(ip);
                }
            }
            if !reader.ready() {
                self.flush();
            }
            self.sync_if_due();
            self.renew_on_backup_line()?;
        }
    }

    /// Ends a session that has been using the backup line for a while.
    ///
    /// Many routers leave open connections there when the main line returns. Only a new one shows
    /// the site's current public address.
    fn renew_on_backup_line(&self) -> Result<()> {
        let may_renew = self.link.contact == Contact::DialsIn
            && self.addresses.public.is_some()
            && clock::mono().since(self.started_at) >= BACKUP_SESSION
            && !self.link.awaits_backlog();
        if may_renew && self.addresses.is_backup(&lock(&self.link.inner).main_line) == Some(true) {
            lock(&self.link.inner).renews = true;
            return Err(Error::new("restarted to look for the main line"));
        }
        Ok(())
    }

    /// Returns when the next fsync is due, or the next test write to a failed disk if that is
    /// sooner.
    pub(super) fn next_at(&self) -> Mono {
        self.sync_at.into_iter().chain(self.store.retry_at()).min().unwrap_or(NEVER)
    }

    /// Handles one line from the agent. An error ends the session.
    pub(super) fn line(&mut self, line: &[u8]) -> Result<()> {
        // Stop reading once the session is over, because a socket that was shut down can still
        // deliver data if the peer keeps sending.
        if self.link.is_session_over() {
            return Err(Error::new("ended"));
        }
        if self.link.is_leaving() {
            // The agent was removed from the fleet, so accept only its confirmation that it has
            // applied the final, empty configuration.
            return match Message::parse(line) {
                Ok(reply @ Message::Applied(_)) => self.message(reply),
                _ => Ok(()),
            };
        }
        self.unsynced.add(line.len());
        if line.starts_with(b"{\"seq\":") {
            self.record(line)?;
            if self.batch.len() >= BATCH_LINES || self.lines.len() >= BATCH_BYTES {
                self.flush();
            }
            return Ok(());
        }
        self.flush();
        if line.is_empty() { self.handle_blank() } else { self.message(Message::parse(line)?) }
    }

    /// Handles a blank line, which is a keepalive without a status.
    fn handle_blank(&mut self) -> Result<()> {
        self.count_control_message()?;
        let now = self.link.manager.now();
        self.link.with(|inner| {
            inner.record_keepalive(now);
            inner.owes_blank = true;
        });
        self.link.notifier.notify();
        self.link.publish();
        Ok(())
    }

    /// Fails if the agent exceeds the rate limit for keepalives and replies.
    fn count_control_message(&mut self) -> Result<()> {
        let now = clock::mono();
        self.control_message_times.retain(|at| now.since(*at) < RATE_WINDOW);
        self.control_message_times.push_back(now);
        if self.control_message_times.len() > CONTROL_MESSAGES_MAX {
            return Err(Error::new("the agent sends too many keepalives or replies"));
        }
        Ok(())
    }

    /// Handles a message from the agent that is not a record. An error ends the session, and is
    /// returned if the agent closes the session, exceeds the rate limit or violates the protocol.
    fn message(&mut self, message: Message) -> Result<()> {
        // `Now` and `Epoch` messages accompany probe results, so they are exempt.
        if !matches!(message, Message::Now { .. } | Message::Epoch(_)) {
            self.count_control_message()?;
        }
        let link = &self.link;
        match message {
            Message::Beat { at, status } => return self.handle_keepalive(at, status),
            Message::Epoch(epoch) => self.epoch = Some(epoch),
            Message::Now { epoch, seq, targets } => {
                if self.store.retry_at().is_some() {
                    link.rewind(epoch, seq);
                }
                let now = link.manager.now();
                link.manager.board().apply_latest_results(&link.name, epoch, seq, &targets, now);
                link.manager.notifier.notify();
                lock(&link.inner).unsaved = true;
            }
            Message::Applied(revision) => link.handle_applied(revision),
            Message::Rejected { hash, problems, current } => {
                link.handle_rejected(hash, &problems, current);
            }
            Message::Bye { text } => {
                let text = truncate(&text, TEXT_LEN_MAX);
                return Err(Error::new(format!("the agent closed the session: {text}")));
            }
            _ => return Err(Error::new("the agent sent a message that only managers send")),
        }
        Ok(())
    }

    /// Validates a record line and adds it to the current batch. Fails if the line is damaged, or
    /// if the agent hasn't yet sent the epoch to which it belongs.
    fn record(&mut self, line: &[u8]) -> Result<()> {
        let epoch = self.epoch.ok_or_else(|| Error::new("a record came before its epoch"))?;
        let span = record::span(line).map_err(damaged)?;
        let record = Record::parse_checked(line, &mut self.names).map_err(damaged)?;
        if record.span() != span {
            return Err(Error::new(format!(
                "record {} of epoch {epoch} covers a range but is not a gap or a summary",
                span.seq
            )));
        }
        self.batch.push(record);
        // `from_utf8` is several times as fast as the lossy conversion.
        self.lines +=
            &std::str::from_utf8(line).map_or_else(|_| String::from_utf8_lossy(line), From::from);
        self.lines.push('\n');
        Ok(())
    }

    /// Passes the current batch of records on for evaluation, and queues it for storage.
    pub(super) fn flush(&mut self) {
        // Don't store the batch if this `Link` has been stopped, because another one may now be
        // writing to the agent's history. Nothing is lost, since the agent resends unacknowledged
        // records.
        if self.batch.is_empty() || self.link.is_stopped() {
            return;
        }
        let Some(epoch) = self.epoch else { return };
        let records = std::mem::take(&mut self.batch);
        let lines = std::mem::take(&mut self.lines);

        let mut was_clock_set = false;
        let clocks = self.link.with(|inner| {
            for record in &records {
                was_clock_set |= inner.state.record_clock_evidence(epoch, record);
            }
            inner.unsaved |= was_clock_set;
            Clocks::new(&inner.state, inner.state.id.unwrap_or(Id(0)))
        });
        let now = self.link.manager.now();
        let zone = self.link.awaits_backlog().then(|| self.link.manager.fleet().zone_of(None));
        for record in &records {
            // Skip a resent record that was already evaluated, so that it doesn't count twice.
            if !self.link.advance_board_cursor(epoch, record.seq) {
                continue;
            }
            let manager_time = |at| clocks.manager_time(epoch, record.seq, at);
            if let Some(zone) = &zone {
                let sent =
                    lock(&self.link.inner).backlog.count(epoch, record, manager_time, now, zone);
                if let Some(sent) = sent {
                    self.link.manager.notice(format!("agent {} {sent}", self.link.name));
                }
            }
            // Take the lock for one record at a time, so that other agents' connections are not
            // starved.
            let mut board = self.link.manager.board();
            board.record(&self.link.name, epoch, record, manager_time, now);
        }
        lock(&self.link.inner).shown.last_seen = Some(now);
        self.store.run(move |store| store.write(epoch, &records, &lines, was_clock_set));
        self.schedule_sync();
        self.link.publish();
    }

    /// Returns the regular time between fsyncs.
    ///
    /// A session's first fsync gets no extra time, because an agent that has had no acknowledgement
    /// suspects its path of dropping large packets.
    fn sync_interval(&self) -> Duration {
        let options = &self.link.manager.options;
        let may_wait = self.has_synced && self.link.contact != Contact::BuiltIn;
        if may_wait { options.remote_flush } else { options.flush }
    }

    /// Schedules the next fsync. It is due within the regular interval, or sooner if the agent would
    /// have to wait. While the agent delivers a backlog, fsyncs are more frequent, but are spaced
    /// out so that they normally take at most a fifth of the time.
    fn schedule_sync(&mut self) {
        let inner = lock(&self.link.inner);
        let now = clock::mono();
        if self.link.contact != Contact::BuiltIn {
            self.unsynced.end_batch(now);
        }
        let delay = if inner.shown.to_fetch > 0 {
            BACKLOG_SYNC_INTERVAL.max(inner.sync_took * 4).min(SYNC_INTERVAL)
        } else if self.unsynced.may_fill_window() {
            SYNC_INTERVAL
        } else {
            time_to_common_sync(now, self.sync_interval())
        };
        let at = now.after(delay);
        self.sync_at = Some(self.sync_at.map_or(at, |scheduled| scheduled.min(at)));
    }

    /// Queues the remaining records for storage at the end of the session.
    pub(super) fn finish(&mut self) {
        self.flush();
        self.store.run(|store| store.finish());
    }

    /// Starts an fsync if one is due. The records are acknowledged when it completes.
    pub(super) fn sync_if_due(&mut self) {
        let now = clock::mono();
        self.store.retry_disk_if_due(now);
        if self.sync_at.is_none_or(|at| now < at) {
            return;
        }
        // Write out the pending batch of records first, so that this fsync covers them and they can
        // be acknowledged sooner.
        self.flush();
        if self.store.try_begin_sync() {
            self.sync_at = None;
            self.has_synced = true;
            self.unsynced = Unsynced::default();
            self.store.run(|store| store.sync());
        } else {
            self.sync_at = Some(now.after(SYNC_INTERVAL));
        }
    }

    /// Handles a keepalive, which carries the agent's status and the time `at` on its clock.
    /// Updates the link's state and the clock offset, and queues a comparison of the agent's spool
    /// with the stored history. An error ends the session.
    fn handle_keepalive(&mut self, at: Wall, status: Option<Box<Status>>) -> Result<()> {
        let Some(status) = status else {
            return Err(Error::new("the agent sent a keepalive without its status"));
        };
        let now = self.link.manager.now();
        self.link.check_release(now)?;
        let is_replaced = self.link.is_replaced(status.revision.as_ref());
        let is_first = self.link.with(|inner| {
            let is_first = inner.apply_status(&status, is_replaced, now);
            if let (Some(current), Some(uptime)) = (status.epochs.last(), &status.up) {
                // An agent that was restored from a snapshot may report a lower sequence number
                // than it has already sent. Raise the reported number to that of the last record
                // that this manager evaluated.
                let evaluated = inner.board_cursors.get(&current.epoch).copied().unwrap_or(0);
                let current = EpochRange { last: current.last.max(evaluated), ..*current };
                inner.state.compare_clocks((at, uptime), now, &current, is_first);
            }
            for fork in &status.forks {
                inner.state.record_fork(fork);
            }
            is_first
        });
        self.link.correct_line_settings(&status);
        self.addresses = status.line.as_ref().map_or_default(|line| line.addresses);
        // Never mark records of the agent's current run as lost once we have told it where to
        // resume sending. Doing so would write a gap record that takes up their sequence numbers,
        // and the agent, unaware of the gap, would reuse those numbers for new records.
        let current = status.epochs.last().map(|range| range.epoch);
        let continuing = current.filter(|epoch| self.listed.contains(epoch));
        let compared_run = status.compare.as_ref().map(|request| request.epoch);
        let mut new_runs = status.epochs.clone();
        new_runs
            .retain(|range| self.listed.insert(range.epoch) || compared_run == Some(range.epoch));
        if self.listed.len() > RUNS_MAX {
            let limit = format_count(RUNS_MAX as u64);
            return Err(Error::new(format!("the agent lists more than {limit} runs")));
        }
        self.store.run(move |store| store.compare(&status, &new_runs, continuing, is_first));
        self.link.notifier.notify();
        self.link.publish();
        Ok(())
    }
}

fn damaged(damage: impl Display) -> Error {
    Error::new(format!("record: {damage}"))
}

impl Link {
    /// Rewinds the evaluation of `epoch` to `seq`, the agent's latest sequence number, so that
    /// records with higher numbers are evaluated again.
    ///
    /// An agent that was restored from a snapshot reuses sequence numbers. Normally, a comparison
    /// with the stored history reveals this, and the agent starts a new epoch. That comparison is
    /// impossible while the manager's disk is failing, so without a rewind the new results would be
    /// ignored as duplicates.
    fn rewind(&self, epoch: Epoch, seq: u64) {
        if let Some(last) = lock(&self.inner).board_cursors.get_mut(&epoch) {
            *last = seq.min(*last);
        }
        self.manager.board().rewind(&self.name, epoch, seq);
    }

    /// Returns whether another manager has replaced the agent's configuration.
    ///
    /// Always returns `false` if this manager was started with `--take-over`. Otherwise, two
    /// managers with that option would overwrite each other's configuration forever.
    pub(super) fn is_replaced(&self, applied: Option<&Revision>) -> bool {
        !self.manager.options.take_over
            && applied.is_some_and(|revision| revision.owner != self.manager.identity.id)
    }
}

impl Inner {
    fn record_keepalive(&mut self, now: Wall) {
        if let Some(session) = &mut self.session {
            session.last_keepalive = clock::mono();
        }
        self.shown.last_seen = Some(now);
        self.unsaved = true;
    }

    /// Copies the status from an agent's keepalive into the link's state. Returns `true` if this is
    /// the session's first keepalive.
    ///
    /// `is_replaced` is `true` if another manager has replaced our configuration on the agent.
    pub(super) fn apply_status(&mut self, status: &Status, is_replaced: bool, now: Wall) -> bool {
        self.record_keepalive(now);
        let is_first = !std::mem::replace(&mut self.shown.connected, true);
        if is_first {
            self.shown.since = now;
            self.shown.last_error.clear();
            self.shown.is_outdated = false;
            self.shown.backlog_end = status.epochs.last().map(|run| (run.epoch, run.last));
            self.backlog.end = self.shown.backlog_end;
            self.state.record_reconnect(now);
        }
        // If the agent's active configuration has changed, resend this manager's configuration in
        // two cases:
        //
        // - The agent rejected this manager's configuration earlier, and may accept it now.
        // - Another manager has replaced this manager's configuration. The agent will probably
        //   reject the resent one, but the rejection reveals the other manager's name.
        let may_resend = self.shown.rejected.is_some() || is_replaced;
        if may_resend && self.applied != status.revision {
            self.offer_at = Mono(0); // Due immediately.
        }
        self.applied.clone_from(&status.revision);
        self.shown.spool_error = status.trouble.clone().unwrap_or_default();
        self.shown.offline = status.offline;
        self.shown.http = status.http;
        self.shown.path = status.path;
        self.shown.line = status.line.as_deref().copied();
        self.shown.unresolved = status.unresolved;
        self.shown.stale.clone_from(&status.stale);
        is_first
    }
}

/// Returns the time until the next multiple of `interval`. All histories are synced then, so that they
/// share the commits of the file system's journal.
fn time_to_common_sync(now: Mono, interval: Duration) -> Duration {
    interval - Duration::from_micros(now.0 % micros(interval).max(1))
}

#[cfg(test)]
mod tests;
