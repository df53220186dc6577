//! The receiving side of one session. It passes records to the board, and keeps the agent's status. It
//! never waits for the disk: what is to be stored is the task of [`Store`].

use std::collections::{HashSet, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use super::store::Store;
use super::{FOR_EVER, Inner, Link, SYNC_BEHIND_EVERY, SYNC_EVERY, lock};
use crate::base::error::{Error, Result};
use crate::base::text::cut;
use crate::base::units::count_text;
use crate::manager::store::clock_correction::Clocks;
use crate::model::config::Capabilities;
use crate::model::record::{self, Record};
use crate::model::{Epoch, Id, Mono, NamesSeen, Revision, TEXT_LEN_MAX, Wall};
use crate::net::link::channel::ChannelReader;
use crate::net::link::protocol::{EpochRange, Message, Status};
use crate::sys::clock;

/// Most beats and answers that an agent may send within [`BEATS_WITHIN`]. If its disk fails now and
/// then, it sends a beat for each change, at most every 50 ms.
const BEATS_MAX: usize = 200;
const BEATS_WITHIN: Duration = Duration::from_secs(10);
/// Most runs that an agent may list in one session, about as many as fit its spool.
const RUNS_MAX: usize = 16_384;
/// Most lines that are passed on together, and most bytes.
const BATCH_LINES: usize = 256;
const BATCH_BYTES: usize = 256 * 1024;
/// With so many bytes since the last sync, the next one is due: an agent sends only 12 KiB ahead if the
/// last acknowledgements came late.
const UNSYNCED_MAX: usize = 8 * 1024;

pub(super) struct Intake {
    link: Arc<Link>,
    store: Arc<Store>,
    /// What the records that come are of.
    epoch: Option<Epoch>,
    listed: HashSet<Epoch>,
    /// Records that were not passed on yet, and their lines.
    fresh: Vec<Record>,
    lines: String,
    /// When to make durable what was written.
    sync_at: Option<Mono>,
    unsynced: usize,
    /// When the latest beats and answers came.
    beats: VecDeque<Mono>,
    names: NamesSeen,
}

impl Intake {
    pub(super) fn new(link: &Arc<Link>) -> Intake {
        Intake {
            link: Arc::clone(link),
            store: Store::open(link),
            epoch: None,
            listed: HashSet::new(),
            fresh: Vec::new(),
            lines: String::new(),
            sync_at: None,
            unsynced: 0,
            beats: VecDeque::new(),
            names: NamesSeen::default(),
        }
    }

    /// Reads until something ends the session.
    pub(super) fn read(&mut self, reader: &mut ChannelReader) -> Result<Infallible> {
        loop {
            if reader.wait(self.next_at(), "agent")? {
                self.line(reader.line())?;
            }
            if !reader.ready() {
                self.flush();
            }
            self.sync_if_due();
        }
    }

    /// When something is to be done although no line comes.
    pub(super) fn next_at(&self) -> Mono {
        self.sync_at.into_iter().chain(self.store.try_at()).min().unwrap_or(FOR_EVER)
    }

    pub(super) fn line(&mut self, line: &[u8]) -> Result<()> {
        // Bytes that keep coming can still be read after the connection was cut.
        if self.link.is_cut() {
            return Err(Error::new("ended"));
        }
        if self.link.is_leaving() {
            // Only the answer to its last configuration counts.
            let answer = Message::parse(line).ok().filter(|m| matches!(m, Message::Applied(_)));
            return answer.map_or(Ok(()), |answer| self.message(answer));
        }
        self.unsynced += line.len();
        if line.starts_with(b"{\"seq\":") {
            self.record(line)?;
            if self.fresh.len() >= BATCH_LINES || self.lines.len() >= BATCH_BYTES {
                self.flush();
            }
            return Ok(());
        }
        self.flush();
        self.message(Message::parse(line)?)
    }

    fn message(&mut self, message: Message) -> Result<()> {
        // Only beats and answers to configurations are limited.
        if !matches!(message, Message::Now { .. } | Message::Epoch(_)) {
            let now = clock::mono();
            self.beats.retain(|at| now.since(*at) < BEATS_WITHIN);
            self.beats.push_back(now);
            if self.beats.len() > BEATS_MAX {
                return Err(Error::new("the agent sends too many beats or answers"));
            }
        }
        let link = &self.link;
        match message {
            Message::Beat { at, status } => return self.beat(at, status),
            Message::Epoch(epoch) => self.epoch = Some(epoch),
            Message::Now { epoch, seq, targets } => {
                if self.store.try_at().is_some() {
                    link.rewind(epoch, seq);
                }
                let now = link.manager.now();
                link.manager.board().now_message(&link.name, epoch, seq, &targets, now);
                link.manager.bell.ring();
                lock(&link.inner).unsaved = true;
            }
            Message::Applied(revision) => link.handle_applied(revision),
            Message::Rejected { hash, problems, current } => {
                link.handle_rejected(hash, &problems, current);
            }
            Message::Bye { text } => {
                let text = cut(&text, TEXT_LEN_MAX);
                return Err(Error::new(format!("the agent said goodbye: {text}")));
            }
            _ => return Err(Error::new("the agent sent a message that only managers send")),
        }
        Ok(())
    }

    fn record(&mut self, line: &[u8]) -> Result<()> {
        let damaged = |damage| Error::new(format!("record: {damage}"));
        let epoch = self.epoch.ok_or_else(|| Error::new("a record came before its epoch"))?;
        let span = record::span(line).map_err(damaged)?;
        let record = Record::parse_checked(line, &mut self.names).map_err(damaged)?;
        if record.span() != span {
            return Err(Error::new(format!(
                "record {} of epoch {epoch} stands for others and is neither gap nor summary",
                span.seq
            )));
        }
        self.fresh.push(record);
        self.lines.push_str(&String::from_utf8_lossy(line));
        self.lines.push('\n');
        Ok(())
    }

    /// Passes the records that came to the board, and has them stored.
    pub(super) fn flush(&mut self) {
        // After the link was stopped, another one may write to the history. What is not acknowledged comes again.
        let is_due = !self.fresh.is_empty() && !self.link.is_stopped();
        let (true, Some(epoch)) = (is_due, self.epoch) else { return };
        let (records, lines) = (std::mem::take(&mut self.fresh), std::mem::take(&mut self.lines));
        let mut was_clock_set = false;
        let clocks = self.link.with(|inner| {
            records.iter().for_each(|record| was_clock_set |= inner.state.note(epoch, record));
            inner.unsaved |= was_clock_set;
            Clocks::new(&inner.state, inner.state.id.unwrap_or(Id(0)))
        });
        let now = self.link.manager.now();
        // The board may have had those that come again.
        for record in records.iter().filter(|record| self.link.note_judged(epoch, record.seq)) {
            let manager_time = |at| clocks.manager_time(epoch, record.seq, at);
            // One at a time: others wait for the board.
            let mut board = self.link.manager.board();
            board.record(&self.link.name, epoch, record, manager_time, now);
        }
        lock(&self.link.inner).shown.last_seen = Some(now);
        self.store.run(move |store| store.write(epoch, &records, &lines, was_clock_set));
        self.plan_sync();
        self.link.publish();
    }

    /// Has what came made durable soon: a little by `--flush`, much of it sooner, and a backlog as often as the disk
    /// does that in a fifth of its time.
    fn plan_sync(&mut self) {
        let inner = lock(&self.link.inner);
        let rest = match (inner.shown.to_fetch, self.unsynced) {
            (0, ..UNSYNCED_MAX) => self.link.manager.options.flush,
            (0, _) => SYNC_EVERY,
            _ => SYNC_BEHIND_EVERY.max(inner.sync_took * 4).min(SYNC_EVERY),
        };
        let at = clock::mono().after(rest);
        self.sync_at = Some(self.sync_at.map_or(at, |known| known.min(at)));
    }

    /// Has what came before the end of the session stored.
    pub(super) fn finish(&mut self) {
        self.flush();
        self.store.run(|store| store.finish());
    }

    /// Has what was written made durable and acknowledged, if it is time.
    pub(super) fn sync_if_due(&mut self) {
        let now = clock::mono();
        self.store.try_if_due(now);
        if self.sync_at.is_none_or(|at| now < at) {
            return;
        }
        // What still waits would hold back the acknowledgement of what does not.
        self.flush();
        if self.store.try_begin_sync() {
            (self.sync_at, self.unsynced) = (None, 0);
            self.store.run(|store| store.sync());
        } else {
            self.sync_at = Some(now.after(SYNC_EVERY));
        }
    }

    fn beat(&mut self, at: Wall, status: Option<Status>) -> Result<()> {
        let Some(status) = status else {
            return Err(Error::new("the agent sent a beat without its status"));
        };
        let now = self.link.manager.now();
        let is_replaced = self.link.is_replaced(status.revision.as_ref());
        let is_first = self.link.with(|inner| {
            let is_first = inner.take_status(&status, is_replaced, now);
            if let Some(current) = status.epochs.last() {
                // If the agent was put back, there may be later records than it knows of.
                let judged = inner.judged.get(&current.epoch).copied().unwrap_or(0);
                let current = EpochRange { last: current.last.max(judged), ..*current };
                inner.state.compare_clocks((at, status.up.as_ref()), now, &current, is_first);
            }
            status.forks.iter().for_each(|fork| inner.state.note_fork(fork));
            is_first
        });
        // The agent goes on with this run. Told of a gap too late, it would give its numbers again.
        let current = status.epochs.last().map(|range| range.epoch);
        let goes_on = current.filter(|epoch| self.listed.contains(epoch));
        let asked = status.compare.as_ref().map(|asked| asked.epoch);
        let mut new = status.epochs.clone();
        new.retain(|range| self.listed.insert(range.epoch) || asked == Some(range.epoch));
        if self.listed.len() > RUNS_MAX {
            let most = count_text(RUNS_MAX as u64);
            return Err(Error::new(format!("the agent lists more than {most} runs")));
        }
        self.store.run(move |store| store.compare(&status, &new, goes_on, is_first));
        self.link.bell.ring();
        self.link.publish();
        Ok(())
    }
}

impl Link {
    /// Lets the board accept the records of `epoch` after `seq`, the agent's latest, once more.
    ///
    /// An agent that was restored from a snapshot reuses sequence numbers. Normally it then moves
    /// to a new epoch, but that takes a comparison with the history. While the manager's disk
    /// fails, there is none, and the board would ignore the new results as duplicates.
    fn rewind(&self, epoch: Epoch, seq: u64) {
        if let Some(last) = lock(&self.inner).judged.get_mut(&epoch) {
            *last = seq.min(*last);
        }
        self.manager.board().rewind(&self.name, epoch, seq);
    }

    /// Whether another manager has replaced the agent's configuration. Two that both take over would go
    /// on for ever.
    pub(super) fn is_replaced(&self, applied: Option<&Revision>) -> bool {
        let is_foreign = |applied: &Revision| applied.owner != self.manager.identity.id;
        !self.manager.options.take_over && applied.is_some_and(is_foreign)
    }
}

impl Inner {
    /// Takes a status, except for the records that the agent holds. Returns whether it is the first of a
    /// session.
    pub(super) fn take_status(&mut self, status: &Status, is_replaced: bool, now: Wall) -> bool {
        if let Some(live) = &mut self.session {
            live.heard = clock::mono();
        }
        let first = !std::mem::replace(&mut self.shown.connected, true);
        if first {
            self.shown.since = now;
            self.shown.text.clear();
            self.state.came(now);
        }
        // If ours was refused, the reason may be gone. If another manager has replaced it, the refusal
        // will name that manager.
        let may_try = self.shown.rejected.is_some() || is_replaced;
        if may_try && self.applied != status.revision {
            self.offer_at = Mono(0);
        }
        self.applied.clone_from(&status.revision);
        self.shown.last_seen = Some(now);
        self.shown.spool = status.trouble.clone().unwrap_or_default();
        self.shown.offline = status.offline;
        self.shown.unresolved = status.unresolved;
        self.shown.stale.clone_from(&status.stale);
        let listed = self.listed_capabilities.clone();
        self.set_capabilities(listed.unwrap_or(Capabilities::of_older_agent(status.verifies)));
        let version = status.version.as_deref().unwrap_or("0.1");
        self.shown.version = Some(version.to_string()).filter(|of| of != env!("CARGO_PKG_VERSION"));
        self.unsaved = true;
        first
    }
}

#[cfg(test)]
mod tests;
