//! Decides what to send to a manager next: answers and beats first, then changed states (`now`),
//! then records and the other states in turn. It never sends more ahead than the link carries
//! quickly ([`crate::net::link::protocol::flow_control`]). So a long backlog does not delay current states.

mod states;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use super::session::Session;
use crate::agent::known_managers::Managers;
use crate::agent::lock;
use crate::agent::spool::FLUSH_DEFAULT;
use crate::model::record::GapReason;
use crate::model::{Epoch, Mono};
use crate::net::link::protocol::{self, Cursor, EpochRange, Message, Status};
use crate::probe::network_state::NetworkState;
use crate::sys::clock;
use crate::sys::journal::Follower;
use crate::sys::log;
use states::States;

/// Bytes of records that are sent before checking for something more urgent.
const BATCH_BYTES: usize = 64 * 1024;
/// Most changed states that are sent at a time while the link takes nothing else.
const NOW_SQUEEZED_MAX: usize = 8;
/// Usually, a manager says within this time which records it has. If its disk is slow, it gets states first.
const RESUMED_WITHIN: Duration = Duration::from_secs(2);

pub struct Sender {
    session: Arc<Session>,
    began: Mono,
    has_resumed: bool,
    beat_at: Mono,
    /// When it last looked for something to send.
    looked_at: Mono,
    /// Whether the last beat reported a problem with the disk.
    told_trouble: bool,
    /// What it said of the network.
    told_network: NetworkState,
    /// Whether the last status listed stale targets.
    reported_stale: bool,
    states: States,
    follower: Option<Follower>,
    /// The epoch of the last records that were sent.
    sent_epoch: Option<Epoch>,
    /// The epochs that beats have listed.
    listed: HashSet<Epoch>,
    catching_up: bool,
}

impl Sender {
    pub fn new(session: Arc<Session>) -> Sender {
        Sender {
            session,
            began: clock::mono(),
            has_resumed: false,
            beat_at: Mono(0),
            looked_at: Mono(0),
            told_trouble: false,
            told_network: NetworkState::default(),
            reported_stale: false,
            states: States::default(),
            follower: None,
            sent_epoch: None,
            listed: HashSet::new(),
            catching_up: false,
        }
    }

    /// Appends what to send next. Appends nothing if there is nothing to send.
    pub fn fill(&mut self, out: &mut Vec<u8>) {
        let agent = Arc::clone(&self.session.agent);
        let now = clock::mono();
        self.looked_at = now;
        for message in std::mem::take(&mut lock(&self.session.shared).outbox) {
            push(out, &message);
        }
        // A problem that begins or ends is reported at once.
        let in_trouble = agent.recorder.spool.trouble().is_some();
        let network = agent.prober.network();
        let asked = lock(&self.session.shared).asks.pop_front();
        let compare = asked.or_else(|| self.question(network.is_open));
        let compare = compare.or_else(|| self.window_probe(now));
        let has_stale = agent.recorder.has_stale_targets();
        let has_news = (in_trouble, network) != (self.told_trouble, self.told_network)
            || has_stale != self.reported_stale;
        if now >= self.beat_at || has_news || compare.is_some() {
            (self.told_trouble, self.told_network) = (in_trouble, network);
            self.reported_stale = has_stale;
            self.beat_at = now.after(Duration::from_secs(protocol::BEAT_EVERY_S));
            let status = Status { compare, ..agent.status(self.session.serial) };
            self.listed.extend(status.epochs.iter().map(|r| r.epoch));
            let (at, status) = (clock::wall(), Some(status));
            push(out, &Message::Beat { at, status });
        }
        if lock(&self.session.shared).resumed && !self.has_resumed {
            // The manager may have given the run another name.
            (self.has_resumed, self.states) = (true, States::default());
        }
        let is_late = now >= self.began.after(RESUMED_WITHIN);
        let may_tell = self.has_resumed || is_late;
        let records = may_tell.then(|| self.fill_results(now, out)).flatten();
        let mut shared = lock(&self.session.shared);
        shared.flow.sent(out.len());
        if let Some((epoch, seq)) = records {
            shared.flow.mark(epoch, seq, now);
        }
    }

    /// While it is open whether the network works, the manager is asked something: any answer tells.
    fn question(&self, is_open: bool) -> Option<Cursor> {
        let epoch = self.session.epoch();
        let sent = lock(&self.session.shared).sent.get(&epoch).copied().filter(|sent| *sent > 0)?;
        (is_open && !self.told_network.is_open).then(|| (epoch, sent).into())
    }

    /// Returns a `compare` request if the send window has been full for too long. Managers answer
    /// it even while their disk fails.
    fn window_probe(&self, now: Mono) -> Option<Cursor> {
        if !lock(&self.session.shared).flow.start_probe(now) {
            return None;
        }
        // Record 0 doesn't exist, so the manager has no checksum to look up.
        Some((self.session.epoch(), 0).into())
    }

    /// When to look again although the bell has not rung.
    pub fn wake_at(&self) -> Mono {
        if self.told_trouble {
            // Nobody writes, so nobody rings.
            return self.beat_at.min(self.looked_at.after(FLUSH_DEFAULT));
        }
        if !self.has_resumed {
            let look_at = self.states.look_at().unwrap_or(self.began.after(RESUMED_WITHIN));
            return look_at.min(self.beat_at);
        }
        let look_at = self.states.look_at().filter(|_| self.behind());
        look_at.map_or(self.beat_at, |at| at.min(self.beat_at))
    }

    /// Whether records lag behind the present.
    fn behind(&self) -> bool {
        self.catching_up || self.told_trouble
    }

    /// Appends states or records. Returns the last record.
    fn fill_results(&mut self, now: Mono, out: &mut Vec<u8>) -> Option<(Epoch, u64)> {
        let first = self.states.look_at().is_none();
        let is_behind = self.behind() || !self.has_resumed;
        let looked = self.states.look(&self.session.agent.recorder, is_behind, now);
        let (room, unmarked) = {
            let flow = &lock(&self.session.shared).flow;
            (if self.has_resumed { flow.room() } else { 0 }, flow.unmarked())
        };
        if first {
            self.push_now(0, protocol::NOW_TARGETS_MAX, out);
            return None;
        }
        if room == 0 {
            self.catching_up = self.lacks_records();
            if looked && self.states.has_urgent() {
                self.push_now(NOW_SQUEEZED_MAX, 0, out);
            }
            return None;
        }
        let to_tell = self.states.are_waiting();
        // Only records are acknowledged, which shows how quick the link is. So there are always
        // some between states.
        if !to_tell || unmarked > room / 2 {
            let records = self.push_records(room, out);
            if records.is_some() {
                return records;
            }
        }
        if to_tell {
            self.push_now(protocol::NOW_TARGETS_MAX, protocol::NOW_TARGETS_MAX, out);
        }
        None
    }

    /// Appends at most this many states: urgent ones first, then the others in turn.
    fn push_now(&mut self, urgent: usize, all: usize, out: &mut Vec<u8>) {
        let epoch = self.session.epoch();
        let (seq, targets) = self.states.take(&self.session.agent.recorder, urgent, all);
        push(out, &Message::Now { epoch, seq, targets });
    }

    /// Whether there are records that were not sent.
    fn lacks_records(&self) -> bool {
        let shared = lock(&self.session.shared);
        let (ranges, _) = self.session.agent.lacking(self.session.serial);
        let sent = |epoch| shared.sent.get(&epoch).copied().unwrap_or(0);
        ranges.iter().any(|range| sent(range.epoch) < range.last)
    }

    /// Appends about this many bytes of records, from the oldest run of which the manager lacks some. Returns the
    /// last record.
    fn push_records(&mut self, room: u64, out: &mut Vec<u8>) -> Option<(Epoch, u64)> {
        let bytes = usize::try_from(room).unwrap_or(usize::MAX).min(BATCH_BYTES);
        self.catching_up = false;
        // The last one is always the current run. Managers store runs in the order in which they come, so it waits if a
        // beat cannot list all earlier ones, or if the manager has not said yet how much it has of one.
        let (lacking, mut current_waits) = self.session.agent.lacking(self.session.serial);
        let current = lacking.last().map(|range| range.epoch);
        for range in lacking {
            let is_current = Some(range.epoch) == current;
            if is_current && current_waits {
                self.catching_up = true;
                return None;
            }
            let Some(sent) = lock(&self.session.shared).sent.get(&range.epoch).copied() else {
                // The manager has not said how much it has. If no beat has asked it, the next one does, at once.
                if !self.listed.contains(&range.epoch) {
                    self.beat_at = clock::mono();
                }
                current_waits = true;
                continue;
            };
            let (through, batch) = self.read(&range, sent, bytes);
            if batch.is_empty() {
                continue;
            }
            self.note_sent(range.epoch, through);
            if self.sent_epoch.replace(range.epoch) != Some(range.epoch) {
                push(out, &Message::Epoch(range.epoch));
            }
            out.extend_from_slice(&batch);
            self.catching_up = through < range.last || !is_current;
            return Some((range.epoch, through));
        }
        None
    }

    /// Reads about so many bytes of a run's records after number `sent`. Returns the last number, and the records.
    fn read(&mut self, range: &EpochRange, sent: u64, bytes: usize) -> (u64, Vec<u8>) {
        let mut batch = Vec::new();
        if sent >= range.last {
            return (sent, batch);
        }
        let (run, after) = lock(&self.session.agent.managers).place_of(range.epoch);
        let goes_on = |known: &Follower| known.epoch == run && known.next == sent + 1;
        let known = self.follower.take().filter(goes_on);
        let follower = self.follower.insert(known.unwrap_or_else(|| Follower::new(run, sent + 1)));
        // An older manager does not know that the epoch begins later.
        follower.give_up(after, GapReason::Deleted, clock::wall(), &mut batch);
        let spool = &self.session.agent.recorder.spool;
        if let Err(error) = spool.read(follower, range.last, bytes, &mut batch) {
            log::line(format_args!("spool: {error}"));
        }
        (follower.next - 1, batch)
    }

    fn note_sent(&self, epoch: Epoch, through: u64) {
        lock(&self.session.shared).sent.insert(epoch, through);
        let serial = self.session.serial;
        self.session.agent.progress(epoch, |m: &mut Managers| m.sent(serial, epoch, through));
    }
}

fn push(out: &mut Vec<u8>, message: &Message) {
    out.extend_from_slice(message.line().as_bytes());
}
