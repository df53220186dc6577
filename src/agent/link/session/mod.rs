//! One session with a manager: acts on its messages. [`super::sender`] decides what to send.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use crate::agent::known_managers::Managers;
use crate::agent::recorder;
use crate::agent::rollbacks::{self, ForkSearch};
use crate::agent::spool::RunPart;
use crate::agent::{Agent, lock};
use crate::base::text::cut;
use crate::base::units::{Distance, counted};
use crate::model::config::AGENT_CONFIG_BYTES_MAX;
use crate::model::key::{Key, Rights};
use crate::model::{Epoch, Mono, Revision, TEXT_LEN_MAX};
use crate::net::link::channel::{ChannelReader, Me};
use crate::net::link::protocol::flow_control::Flow;
use crate::net::link::protocol::handshake::Refusal;
use crate::net::link::protocol::{
    self, Cursor, EpochRange, Fork, Hello, Message, Offer, Role, Status,
};
use crate::net::listen;
use crate::sys::clock;
use crate::sys::log;

/// Most rejected configurations that are logged in a minute.
const REJECTED_LINES_MAX: usize = 10;
/// Most answers that wait to be sent. A peer that asks faster than it reads is disconnected.
const OUTBOX_MAX: usize = 64;

/// What the two threads of a session share.
#[derive(Default)]
pub(crate) struct SessionState {
    /// Answers, which are sent first.
    pub outbox: VecDeque<Message>,
    /// The manager has said which records it has.
    pub resumed: bool,
    /// The last number sent of each epoch for which the manager has said what it has.
    pub sent: HashMap<Epoch, u64>,
    /// Epochs of which the manager may have other records.
    searches: HashMap<Epoch, ForkSearch>,
    /// Records to ask about, one in each beat.
    pub asks: VecDeque<Cursor>,
    pub flow: Flow,
    /// The parts that have come of an offered configuration.
    offered: String,
    pub ended: bool,
}

/// A session's place among the agent's managers. Dropping it ends the session.
pub struct Session {
    pub(crate) agent: Arc<Agent>,
    pub(crate) serial: u64,
    pub(crate) manager: Hello,
    rights: Rights,
    /// How far away the manager is, unless it is on this host: its messages prove that the network works.
    distance: Option<Distance>,
    pub(crate) shared: Mutex<SessionState>,
}

impl Drop for Session {
    fn drop(&mut self) {
        lock(&self.agent.managers).left(self.serial);
        self.distance.iter().for_each(|distance| self.agent.prober.note_manager(*distance, false));
    }
}

/// Begins a session with a manager that is authenticated, or refuses it. `peer` is its address, if it has one.
pub fn admit(
    agent: &Arc<Agent>,
    manager: &Hello,
    key: Option<&Key>,
    peer: Option<IpAddr>,
) -> Result<Arc<Session>, Refusal> {
    let admitted = lock(&agent.managers).admit(manager, key, clock::mono());
    let serial = admitted.map_err(Refusal::explained)?;
    // Its older session is over.
    agent.bell.ring();
    let distance = peer.map(|ip| Distance::of(ip, listen::is_own));
    let distance = distance.filter(|distance| *distance != Distance::Own);
    distance.iter().for_each(|at| agent.prober.note_manager(*at, true));
    Ok(Arc::new(Session {
        agent: Arc::clone(agent),
        serial,
        manager: manager.clone(),
        rights: key.map_or(Rights::Own, |key| key.rights),
        distance,
        shared: Mutex::default(),
    }))
}

impl Session {
    /// Reads until the session ends; the text says why.
    pub(crate) fn read(&self, reader: &mut ChannelReader) -> String {
        loop {
            let ended = match reader.wait(Mono(u64::MAX), "manager") {
                Ok(true) => self.line(reader.line()).err(),
                Ok(false) => None,
                Err(error) => Some(self.ending(&error.to_string())),
            };
            if let Some(text) = ended {
                return text;
            }
        }
    }

    /// Acts on a line from the manager. Errors: why the session is over.
    pub(crate) fn line(&self, line: &[u8]) -> Result<(), String> {
        // Ignore what comes after the session was ended.
        if !lock(&self.agent.managers).heard(self.serial, clock::mono()) {
            return Err(self.ending("ended"));
        }
        self.distance.iter().for_each(|distance| self.agent.prober.hear_manager(*distance));
        self.take(Message::parse(line)?)
    }

    /// Why the connection is over, unless we ended it ourselves.
    fn ending(&self, text: &str) -> String {
        let is_current = lock(&self.agent.managers).is_current(self.serial);
        if is_current { text } else { "replaced by a newer connection" }.to_string()
    }

    fn take(&self, message: Message) -> Result<(), String> {
        match message {
            Message::Beat { .. } => Ok(()),
            Message::Resume(cursors) => self.resume(cursors),
            Message::Ack { epoch, seq } => self.acknowledged(epoch, seq),
            Message::Config(offer) => self.offered(offer),
            Message::Bye { text } => {
                lock(&self.agent.managers).said_goodbye(self.serial);
                Err(format!("said goodbye: {}", cut(&text, TEXT_LEN_MAX)))
            }
            _ => Err("sent a message that only agents send".to_string()),
        }
    }

    /// Notes which records the manager has. For each epoch, its first message in a session counts.
    /// Unknown epochs and numbers are ignored.
    fn resume(&self, cursors: Vec<Cursor>) -> Result<(), String> {
        for cursor in cursors {
            if !lock(&self.shared).sent.contains_key(&cursor.epoch) {
                self.settle(cursor)?;
            }
        }
        let mut shared = lock(&self.shared);
        shared.resumed |= shared.searches.is_empty();
        shared.flow.end_probe(clock::mono());
        drop(shared);
        self.agent.bell.ring();
        Ok(())
    }

    /// Finds out from where on the manager lacks records of an epoch. If it has others there, they
    /// are from a time that this process does not know any more: the rest gets a new epoch.
    fn settle(&self, cursor: Cursor) -> Result<(), String> {
        let (epoch, spool) = (cursor.epoch, &self.agent.recorder.spool);
        let parts = self.agent.parts(self.serial);
        let Some(part) = parts.iter().find(|part| part.range.epoch == epoch) else {
            return Ok(());
        };
        let is_current = Some(part) == parts.last();
        if is_current && cursor.record.is_some_and(|record| record > part.range.last) {
            // The manager has heard of records that this process has not made. What it has stored of
            // the run is compared next.
            self.fork(epoch, part.range.last, true)?;
            lock(&self.shared).asks.push_back((epoch, cursor.seq).into());
            return Ok(());
        }
        let managers = lock(&self.agent.managers);
        let acknowledged = managers.acknowledged(self.serial, epoch);
        let (run, _) = managers.place_of(epoch);
        drop(managers);
        // If its disk fails meanwhile, the manager stores nothing, and compares in its next session.
        let search = lock(&self.shared).searches.remove(&epoch).filter(|_| cursor.seq > 0);
        let begin = || ForkSearch::new(&part.range, cursor.seq, acknowledged, is_current);
        let mut search = search.unwrap_or_else(begin);
        if let Some(record) = cursor.record.filter(|_| search.next().is_some()) {
            search.compare(record, rollbacks::checksum(spool, run, record), cursor.c);
            // Managers that send no checksums can't be asked.
            if let Some(seq) = search.next() {
                let mut shared = lock(&self.shared);
                shared.searches.insert(epoch, search);
                shared.asks.push_back((epoch, seq).into());
                return Ok(());
            }
        }
        let seq = if search.is_forked { search.same } else { cursor.seq.min(part.range.last) };
        if search.is_forked {
            self.fork(epoch, seq, is_current)?;
        }
        self.agent.progress(epoch, |managers| managers.reached(self.serial, epoch, seq));
        lock(&self.shared).sent.insert(epoch, seq);
        Ok(())
    }

    /// Gives the records of an epoch after this number a new one.
    fn fork(&self, of: Epoch, after: u64, is_current: bool) -> Result<(), String> {
        // A machine that is put back twice repeats its random numbers, but not the manager's time.
        let epoch = Epoch(clock::random() ^ self.manager.at.0);
        lock(&self.agent.managers).fork(self.serial, Fork { epoch, of, after })?;
        if is_current {
            self.agent.recorder.clock(clock::wall(), clock::mono());
        }
        let name = &self.manager.name;
        log::line(format_args!(
            "manager {name} has other records of run {of} after number {after}: this host was put back to an earlier state; the rest is sent as run {epoch}"
        ));
        Ok(())
    }

    /// The current epoch, as the manager calls it.
    pub(crate) fn epoch(&self) -> Epoch {
        let current = self.agent.parts(self.serial).pop();
        current.map_or(self.agent.recorder.spool.epoch, |part| part.range.epoch)
    }

    fn acknowledged(&self, epoch: Epoch, seq: u64) -> Result<(), String> {
        if lock(&self.shared).searches.contains_key(&epoch) {
            return Ok(());
        }
        let sent = lock(&self.shared).sent.get(&epoch).copied();
        // After a power cut, the manager may have more of an earlier run than is left here.
        let is_earlier = epoch != self.epoch();
        let Some(sent) = sent.filter(|sent| seq <= *sent || is_earlier) else {
            let sent = sent.unwrap_or(0);
            return Err(format!("acknowledged {seq} of epoch {epoch}, but only {sent} was sent"));
        };
        let seq = seq.min(sent);
        let reached = |m: &mut Managers| m.reached(self.serial, epoch, seq);
        self.agent.progress(epoch, reached);
        if lock(&self.shared).flow.acknowledged(epoch, seq, clock::mono()) {
            self.agent.bell.ring();
        }
        Ok(())
    }

    fn offered(&self, offer: Offer) -> Result<(), String> {
        let Offer { revision, take_over, more, leaves, text } = offer;
        if revision.owner != self.manager.id {
            return Err("offered a configuration in another manager's name".to_string());
        }
        let may_configure = self.rights >= Rights::Own;
        let mut shared = lock(&self.shared);
        if may_configure && shared.offered.len() <= AGENT_CONFIG_BYTES_MAX {
            shared.offered.push_str(&text);
        }
        if more {
            return Ok(());
        }
        let text = std::mem::take(&mut shared.offered);
        drop(shared);
        let problem = match text.len() {
            _ if !may_configure => "this manager's key may read results, not configure",
            ..=AGENT_CONFIG_BYTES_MAX => "",
            _ => "it is longer than 16 MiB",
        };
        if !problem.is_empty() {
            return self.post(Message::Rejected {
                hash: revision.hash,
                problems: vec![problem.to_string()],
                current: lock(&self.agent.settings).revision.clone(),
            });
        }
        if protocol::content_hash(&text) != revision.hash {
            return Err("offered a configuration that does not match its hash".to_string());
        }
        if leaves {
            lock(&self.agent.managers).note_left(self.serial);
        }
        self.post(self.agent.configure(&revision, take_over, text))
    }

    fn post(&self, message: Message) -> Result<(), String> {
        let mut shared = lock(&self.shared);
        if shared.outbox.len() >= OUTBOX_MAX {
            return Err("did not read the answers to its messages".to_string());
        }
        shared.outbox.push_back(message);
        drop(shared);
        self.agent.bell.ring();
        Ok(())
    }

    pub(crate) fn over(&self) -> bool {
        lock(&self.shared).ended || !lock(&self.agent.managers).is_current(self.serial)
    }
}

impl Agent {
    /// Who this agent is, for its managers.
    pub(crate) fn me(&self) -> Me<'_> {
        Me {
            identity: &self.identity,
            role: Role::Agent,
            name: &self.name,
            instance: self.instance,
        }
    }

    /// All runs, as a session's manager calls them. The current one comes last.
    fn parts(&self, serial: u64) -> Vec<RunPart> {
        let runs = self.recorder.spool.runs();
        lock(&self.managers).parts(serial, runs)
    }

    /// The runs of which a session's manager may lack records, oldest first: as many as fit in a
    /// beat, and whether there are more.
    pub(crate) fn lacking(&self, serial: u64) -> (Vec<EpochRange>, bool) {
        let mut runs = self.parts(serial);
        let current = runs.pop().map(|run| run.range);
        let managers = lock(&self.managers);
        let mut lacking = runs.iter().filter(|run| managers.may_lack(serial, run));
        let listed = lacking.by_ref().map(|run| run.range);
        let listed = listed.take(protocol::EPOCHS_MAX - 1).collect::<Vec<_>>();
        let more = lacking.next().is_some();
        (listed.into_iter().chain(current).collect(), more)
    }

    pub(crate) fn status(&self, serial: u64) -> Status {
        let spool = &self.recorder.spool;
        let (epochs, more) = self.lacking(serial);
        let mut forks = lock(&self.managers).forks(serial).to_vec();
        forks.retain(|fork| epochs.iter().any(|range| range.epoch == fork.epoch));
        Status {
            epochs,
            more,
            forks,
            compare: None,
            revision: lock(&self.settings).revision.clone(),
            trouble: spool.trouble().map(|text| cut(&text, TEXT_LEN_MAX).to_string()),
            offline: self.prober.offline(),
            unresolved: self.recorder.unresolved(clock::mono()),
            stale: self.recorder.stale_targets(),
            up: Some(recorder::up(clock::mono())),
            verifies: true,
            version: Some(env!("CARGO_PKG_VERSION").to_string()),
        }
    }

    /// Takes a whole configuration. Returns the answer.
    fn configure(&self, revision: &Revision, take_over: bool, text: String) -> Message {
        let mut settings = lock(&self.settings);
        let (counter, owner) = (revision.counter, &revision.owner_name);
        match settings.offer(revision, take_over, text) {
            Ok(targets) => {
                if let Some(targets) = targets {
                    let count = counted(targets.len(), "target");
                    self.prober.replace(targets, false);
                    self.say(format_args!(
                        "configuration {counter} of manager {owner} applied: {count}"
                    ));
                }
                Message::Applied(settings.revision.clone().unwrap_or_else(|| revision.clone()))
            }
            Err(problems) => {
                let why = problems.join("; ");
                let line = format!("configuration {counter} of manager {owner} rejected: {why}");
                let line = settings.rejected.allow(line, REJECTED_LINES_MAX, clock::mono());
                line.into_iter().for_each(log::line);
                let told = problems.iter().take(protocol::PROBLEMS_MAX);
                Message::Rejected {
                    hash: revision.hash,
                    problems: told.map(|text| cut(text, TEXT_LEN_MAX).to_string()).collect(),
                    current: settings.revision.clone(),
                }
            }
        }
    }

    /// Notes how many records of an epoch a manager has, and deletes those that all managers have.
    pub(crate) fn progress(&self, epoch: Epoch, note: impl FnOnce(&mut Managers)) {
        let mut managers = lock(&self.managers);
        note(&mut managers);
        let (run, _) = managers.place_of(epoch);
        let (floor, under_way) = (managers.floor(run), managers.under_way(run));
        drop(managers);
        self.recorder.spool.note_under_way(run, under_way);
        if floor > 0 {
            self.recorder.spool.delete_through(run, floor);
        }
    }
}

#[cfg(test)]
mod tests;
