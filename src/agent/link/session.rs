//! A session with one manager. This module handles incoming messages, and [`super::sender`] decides
//! what to send.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use crate::agent::known_managers::{FORKS_MAX, KnownManagers};
use crate::agent::recorder;
use crate::agent::rollbacks::{self, ForkSearch};
use crate::agent::spool::RunPart;
use crate::agent::{Agent, lock};
use crate::base::text::truncate;
use crate::base::units::pluralize;
use crate::model::config::AGENT_CONFIG_BYTES_MAX;
use crate::model::key::{Key, Rights};
use crate::model::{Epoch, Mono, Revision, TEXT_LEN_MAX};
use crate::net::link::channel::{ChannelReader, LocalEndpoint};
use crate::net::link::protocol::flow_control::SendWindow;
use crate::net::link::protocol::handshake::Refusal;
use crate::net::link::protocol::{
    self, Cursor, EpochRange, Fork, Hello, Message, Offer, Role, Status,
};
use crate::net::listen;
use crate::probe::path::Contact;
use crate::sys::clock;
use crate::sys::log;

/// Maximum number of rejected configurations to log per minute.
const REJECTED_LINES_MAX: usize = 10;
/// Maximum number of queued replies. A peer that sends requests faster than it reads is
/// disconnected.
const OUTBOX_MAX: usize = 64;
/// Limit on creating forks that fill gaps in a manager's history. Such a fork resends existing
/// records under a new epoch ID. The agent stops creating them once it has this many forks of any
/// kind for that manager.
///
/// The rest of `FORKS_MAX` is reserved for restores from a VM snapshot. After a restore, the
/// session can't continue without a new fork.
const REFILL_FORKS_MAX: usize = FORKS_MAX / 2;

/// State shared by a session's reader and writer threads.
#[derive(Default)]
pub(crate) struct SessionState {
    /// Queued replies to the manager. They take priority over all other outgoing messages.
    pub outbox: VecDeque<Message>,
    /// Whether the manager has reported which records it has.
    pub resumed: bool,
    /// The last sequence number sent in each epoch (agent run). An epoch is added only once the
    /// agent knows which of that epoch's records the manager already has.
    pub sent: HashMap<Epoch, u64>,
    /// The searches in progress, one per agent run. Each looks for the point at which the agent's
    /// records diverge from the manager's copy.
    searches: HashMap<Epoch, ForkSearch>,
    /// The records whose checksums the agent still has to request from the manager. Each keepalive
    /// carries at most one request.
    pub compare_requests: VecDeque<Cursor>,
    pub flow: SendWindow,
    /// The part of an incoming configuration that has arrived so far.
    offered: String,
    pub ended: bool,
}

/// An admitted session with a manager. Dropping it marks the manager as disconnected.
pub struct Session {
    pub(crate) agent: Arc<Agent>,
    pub(crate) serial: u64,
    pub(crate) manager: Hello,
    rights: Rights,
    /// The manager's address, or `None` for an in-process connection.
    peer: Option<IpAddr>,
    pub(crate) shared: Mutex<SessionState>,
}

impl Drop for Session {
    fn drop(&mut self) {
        lock(&self.agent.managers).end_session(self.serial);
    }
}

/// Starts a session with an authenticated manager, or refuses it. `peer` is `None` for an
/// in-process connection.
pub fn admit(
    agent: &Arc<Agent>,
    manager: &Hello,
    key: Option<&Key>,
    peer: Option<IpAddr>,
) -> Result<Arc<Session>, Refusal> {
    let admitted = lock(&agent.managers).admit(manager, key, clock::mono());
    let serial = admitted.map_err(Refusal::with_reply)?;
    // If this session replaces an older one, wake the older session's sending thread so that it
    // exits.
    agent.notifier.notify();

    Ok(Arc::new(Session {
        agent: Arc::clone(agent),
        serial,
        manager: manager.clone(),
        rights: key.map_or(Rights::Own, |key| key.rights),
        peer,
        shared: Mutex::default(),
    }))
}

impl Session {
    /// Reads and handles messages until the session ends, and returns the reason that it ended.
    pub(crate) fn read(&self, reader: &mut ChannelReader) -> String {
        loop {
            match reader.wait(Mono(u64::MAX), "manager") {
                Ok(true) => {
                    if let Err(reason) = self.handle_line(reader.line()) {
                        return reason;
                    }
                }
                Ok(false) => {}
                Err(error) => return self.end_reason(&error.to_string()),
            }
        }
    }

    /// Handles one line from the manager. Returns an error with the reason if the session must end.
    pub(crate) fn handle_line(&self, line: &[u8]) -> Result<(), String> {
        // Record the contact with the manager. If this session has already ended or been replaced,
        // stop without handling the message.
        if !lock(&self.agent.managers).record_contact(self.serial, clock::mono()) {
            return Err(self.end_reason("ended"));
        }
        if let Some(ip) = self.peer {
            self.agent.prober.record_contact(ip, Contact::ManagerMessage);
        }
        self.handle_message(Message::parse(line)?)
    }

    /// Returns why the session ended: "replaced by a newer connection" if that is the case, and
    /// otherwise `reason`.
    fn end_reason(&self, reason: &str) -> String {
        if lock(&self.agent.managers).is_current(self.serial) {
            reason.to_string()
        } else {
            "replaced by a newer connection".to_string()
        }
    }

    /// Handles one message from the manager. Returns an error with the reason if the session must
    /// end.
    fn handle_message(&self, message: Message) -> Result<(), String> {
        match message {
            Message::Beat { .. } => Ok(()),
            Message::Resume(cursors) => self.handle_resume(cursors),
            Message::Ack { epoch, seq } => self.handle_ack(epoch, seq),
            Message::Config(offer) => self.handle_offer(offer),
            Message::Overrule => {
                // `Overrule` tells the agent to stop assuming that its internet connection is down.
                // This affects probe results, so ignore the message if the manager has read-only
                // access.
                if self.rights >= Rights::Own {
                    self.agent.prober.overrule_guess();
                }
                Ok(())
            }
            Message::Bye { text } => {
                lock(&self.agent.managers).handle_bye(self.serial);
                Err(format!("closed the session: {}", truncate(&text, TEXT_LEN_MAX)))
            }
            _ => Err("sent a message that only agents send".to_string()),
        }
    }

    /// Handles the manager's report of which records it already has. There is one cursor per epoch
    /// (agent run).
    ///
    /// A cursor is ignored if its epoch is unknown, or if the agent has already determined where to
    /// resume sending that epoch.
    fn handle_resume(&self, cursors: Vec<Cursor>) -> Result<(), String> {
        for cursor in cursors {
            if !lock(&self.shared).sent.contains_key(&cursor.epoch) {
                self.resume_epoch(cursor)?;
            }
        }
        let mut shared = lock(&self.shared);
        shared.resumed |= shared.searches.is_empty();
        shared.flow.end_probe(clock::mono());
        drop(shared);
        self.agent.notifier.notify();
        Ok(())
    }

    /// Determines where to resume sending an epoch.
    ///
    /// If the manager's records differ from ours, this host was restored from a snapshot. Finding
    /// the point of divergence takes several round trips, each of which calls this function again.
    /// The records after that point are sent under a new epoch.
    fn resume_epoch(&self, cursor: Cursor) -> Result<(), String> {
        let epoch = cursor.epoch;
        let parts = self.agent.parts(self.serial);
        let Some(part) = parts.iter().find(|part| part.range.epoch == epoch) else {
            return Ok(());
        };
        let is_current = Some(part) == parts.last();
        if is_current && cursor.record.is_some_and(|record| record > part.range.last) {
            // The manager has records that this process never wrote, so this host must have been
            // restored from a snapshot. Send our future records under a new epoch ID, and compare
            // our existing records with the manager's copies.
            self.fork(epoch, part.range.last, true)?;
            lock(&self.shared).compare_requests.push_back((epoch, cursor.seq).into());
            return Ok(());
        }

        let managers = lock(&self.agent.managers);
        let acknowledged = managers.acknowledged(self.serial, epoch);
        let (run, _) = managers.origin_of(epoch);
        let may_refill = managers.forks(self.serial).len() < REFILL_FORKS_MAX;
        drop(managers);

        // Resume any ongoing search for the point where our records and the manager's diverge.
        // Discard the search if the manager reports having no records of this epoch (its cursor is
        // 0), which happens when a disk failure keeps it from storing anything. In that case, the
        // records are compared again in the manager's next session.
        let ongoing = lock(&self.shared).searches.remove(&epoch);
        let mut search = match ongoing {
            Some(search) if cursor.seq > 0 => search,
            _ => ForkSearch::new(&part.range, cursor.seq, acknowledged, is_current),
        };
        // Compare checksums only if we are still searching for the point where our records and the
        // manager's diverge, and the manager has named a record to compare. Older managers never
        // name one.
        let record_to_compare = if search.next().is_some() { cursor.record } else { None };
        if let Some(record) = record_to_compare {
            let checksum = rollbacks::checksum(&self.agent.recorder.spool, run, record);
            search.compare(record, checksum, cursor.c);
            if let Some(seq) = search.next() {
                let mut shared = lock(&self.shared);
                shared.searches.insert(epoch, search);
                shared.compare_requests.push_back((epoch, seq).into());
                return Ok(());
            }
        }

        // Detect a "refill": the agent has recovered records that it had reported as missing, for
        // example after a power cut, and the manager holds a gap or summary record in their place.
        // A refill is recognised by the agent and the manager having no record of the run in
        // common, not even the first. Restoring a VM snapshot never causes that.
        //
        // Resending the records requires a fork (a new epoch ID) for each affected run. Many runs
        // can be affected at once, so resend them only while this manager has fewer than
        // `REFILL_FORKS_MAX` forks.
        let is_refill = !is_current && search.last_common == 0;
        let should_fork = search.is_forked && (may_refill || !is_refill);
        let seq = if should_fork { search.last_common } else { cursor.seq.min(part.range.last) };
        if should_fork {
            self.fork(epoch, seq, is_current)?;
        }
        self.agent.update_progress(epoch, |managers| {
            managers.record_acknowledged(self.serial, epoch, seq)
        });
        lock(&self.shared).sent.insert(epoch, seq);
        Ok(())
    }

    /// Starts a new epoch for the records of `parent` whose sequence numbers are greater than
    /// `after`. Only this session's manager sees the new epoch.
    fn fork(&self, parent: Epoch, after: u64, is_current: bool) -> Result<(), String> {
        // A VM that is restored twice from one snapshot generates the same random numbers again, so
        // mix the manager's time into the new epoch ID.
        let epoch = Epoch(clock::random() ^ self.manager.at.0);
        lock(&self.agent.managers).fork(self.serial, Fork { epoch, of: parent, after })?;
        if is_current {
            self.agent.recorder.record_clock(clock::wall(), clock::mono());
        }
        let name = &self.manager.name;
        log::line(format_args!(
            "manager {name} has different records for run {parent} after number {after}, so this host was restored to an earlier state; sending the rest as run {epoch}"
        ));
        Ok(())
    }

    /// Shortens a `status` that asks the manager for a checksum, by omitting the agent runs that
    /// are still being compared with the manager's records. The current run and the run whose
    /// checksum is requested are always kept.
    ///
    /// After a power cut, hundreds of deleted runs can reappear on disk, and comparing each one
    /// takes several requests. Listing every run in every request would occupy a slow link for
    /// minutes.
    pub(crate) fn omit_compared_runs(&self, status: &mut Status) {
        let (Some(request), Some(current)) = (&status.compare, status.epochs.last()) else {
            return;
        };
        let needed = [request.epoch, current.epoch];
        let listed = status.epochs.len();
        let searches = &lock(&self.shared).searches;
        let is_listed = |epoch: &Epoch| needed.contains(epoch) || !searches.contains_key(epoch);
        status.epochs.retain(|range| is_listed(&range.epoch));
        status.forks.retain(|fork| is_listed(&fork.epoch));
        status.more |= status.epochs.len() < listed;
    }

    /// Returns the epoch (the ID of the agent's run) with which new records are labelled when they
    /// are sent to this manager.
    pub(crate) fn epoch(&self) -> Epoch {
        let current = self.agent.parts(self.serial).pop();
        current.map_or(self.agent.recorder.spool.epoch, |part| part.range.epoch)
    }

    /// Records that the manager has stored the records of `epoch` up to `seq`, which frees space in
    /// the send window and the spool. The acknowledgement is ignored while the epoch's records are
    /// still being compared with the manager's.
    ///
    /// Fails if the manager has not yet said where sending should resume for `epoch`, or if it
    /// acknowledges records of the current epoch that were never sent.
    fn handle_ack(&self, epoch: Epoch, seq: u64) -> Result<(), String> {
        if lock(&self.shared).searches.contains_key(&epoch) {
            return Ok(());
        }
        let sent = lock(&self.shared).sent.get(&epoch).copied();
        // For an earlier run of the agent, allow the manager to acknowledge more records than we
        // sent it. The manager may have records that this host lost in a power failure.
        let is_earlier = epoch != self.epoch();
        let Some(sent) = sent.filter(|sent| seq <= *sent || is_earlier) else {
            let sent = sent.unwrap_or(0);
            return Err(format!("acknowledged {seq} of epoch {epoch}, but only {sent} was sent"));
        };
        let seq = seq.min(sent);
        self.agent.update_progress(epoch, |managers| {
            managers.record_acknowledged(self.serial, epoch, seq)
        });
        if lock(&self.shared).flow.acknowledge(epoch, seq, clock::mono()) {
            self.agent.notifier.notify();
        }
        Ok(())
    }

    /// Collects the fragments of a configuration. Once the last one has arrived, applies or rejects
    /// the configuration and queues the reply. Returns an error only if the session must end.
    fn handle_offer(&self, offer: Offer) -> Result<(), String> {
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

        if !may_configure {
            return self.reject(&revision, "this manager's key may read results, not configure");
        }
        if text.len() > AGENT_CONFIG_BYTES_MAX {
            return self.reject(&revision, "the configuration is larger than 16 MiB");
        }
        if protocol::content_hash(&text) != revision.hash {
            return Err("offered a configuration that does not match its hash".to_string());
        }
        if leaves {
            lock(&self.agent.managers).record_removed_from_fleet(self.serial);
        }
        self.queue_reply(self.agent.configure(&revision, take_over, text))
    }

    fn reject(&self, revision: &Revision, problem: &str) -> Result<(), String> {
        let current = lock(&self.agent.config).revision.clone();
        let problems = vec![problem.to_string()];
        self.queue_reply(Message::Rejected { hash: revision.hash, problems, current })
    }

    /// Queues a reply. Fails if too many are already waiting.
    fn queue_reply(&self, message: Message) -> Result<(), String> {
        let mut shared = lock(&self.shared);
        if shared.outbox.len() >= OUTBOX_MAX {
            return Err("is not reading replies".to_string());
        }
        shared.outbox.push_back(message);
        drop(shared);
        self.agent.notifier.notify();
        Ok(())
    }

    /// Returns whether the session has ended or been replaced.
    pub(crate) fn has_ended(&self) -> bool {
        lock(&self.shared).ended || !lock(&self.agent.managers).is_current(self.serial)
    }
}

impl Agent {
    /// Returns the identity that this agent presents in a handshake.
    pub(crate) fn me(&self) -> LocalEndpoint<'_> {
        LocalEndpoint {
            identity: &self.identity,
            role: Role::Agent,
            name: &self.name,
            instance: self.instance,
        }
    }

    /// Returns all of the agent's runs, oldest first, as they are presented to the manager in
    /// session `serial`.
    ///
    /// A run normally has one epoch ID. After the agent's host is restored from a snapshot, the
    /// rest of the run may be sent to that manager under a new ID. Such a run is returned as one
    /// part per ID.
    fn parts(&self, serial: u64) -> Vec<RunPart> {
        let runs = self.recorder.spool.runs();
        lock(&self.managers).parts(serial, runs)
    }

    /// Returns the agent runs for which the manager of session `serial` may be missing records. The
    /// list is oldest first, and always ends with the current run. The returned flag is `true` if
    /// the list was truncated to fit in a keepalive.
    pub(crate) fn missing_runs(&self, serial: u64) -> (Vec<EpochRange>, bool) {
        let mut runs = self.parts(serial);
        let current = runs.pop().map(|run| run.range);
        let managers = lock(&self.managers);
        let mut missing = runs.iter().filter(|run| managers.may_lack(serial, run));
        let mut ranges: Vec<EpochRange> =
            missing.by_ref().take(protocol::EPOCHS_MAX - 1).map(|run| run.range).collect();
        ranges.extend(current);
        (ranges, missing.next().is_some())
    }

    /// Builds the status that is sent with each keepalive.
    pub(crate) fn status(&self, serial: u64) -> Status {
        let spool = &self.recorder.spool;
        let (epochs, more) = self.missing_runs(serial);
        let mut forks = lock(&self.managers).forks(serial).to_vec();
        forks.retain(|fork| epochs.iter().any(|range| range.epoch == fork.epoch));
        Status {
            epochs,
            more,
            forks,
            compare: None,
            revision: lock(&self.config).revision.clone(),
            trouble: spool.disk_error().map(|text| truncate(&text, TEXT_LEN_MAX).to_string()),
            offline: self.prober.offline_since(),
            path: Some(self.prober.path_state()),
            unresolved: self.recorder.unresolved(clock::mono()),
            stale: self.recorder.stale_targets(),
            up: Some(recorder::uptime_at(clock::mono())),
            verifies: true,
            http: self.http_address.get().copied().map(listen::advertised_address),
            version: Some(env!("CARGO_PKG_VERSION").to_string()),
        }
    }

    /// Applies a complete configuration, and returns the reply for the manager.
    fn configure(&self, revision: &Revision, take_over: bool, text: String) -> Message {
        let mut config = lock(&self.config);
        let counter = revision.counter;
        let owner = &revision.owner_name;
        match config.offer(revision, take_over, text) {
            Ok(targets) => {
                if let Some(targets) = targets {
                    let count = pluralize(targets.len(), "target");
                    self.prober.replace_targets(targets, false);
                    self.log_info(format_args!(
                        "configuration {counter} of manager {owner} applied: {count}"
                    ));
                }
                Message::Applied(config.revision.clone().unwrap_or_else(|| revision.clone()))
            }
            Err(problems) => {
                let reasons = problems.join("; ");
                let line =
                    format!("configuration {counter} of manager {owner} rejected: {reasons}");
                let line = config.rejected.allow(line, REJECTED_LINES_MAX, clock::mono());
                line.into_iter().for_each(log::line);
                let reported = problems.iter().take(protocol::PROBLEMS_MAX);
                Message::Rejected {
                    hash: revision.hash,
                    problems: reported
                        .map(|text| truncate(text, TEXT_LEN_MAX).to_string())
                        .collect(),
                    current: config.revision.clone(),
                }
            }
        }
    }

    /// Applies `update` to the state of the known managers. Then, in the agent run that `epoch`
    /// belongs to, deletes the records that every manager has acknowledged.
    pub(crate) fn update_progress(&self, epoch: Epoch, update: impl FnOnce(&mut KnownManagers)) {
        let mut managers = lock(&self.managers);
        update(&mut managers);
        let (run, _) = managers.origin_of(epoch);
        let acknowledged = managers.acknowledged_by_all(run);
        let in_flight = managers.in_flight(run);
        drop(managers);
        self.recorder.spool.set_in_flight(run, in_flight);
        if acknowledged > 0 {
            self.recorder.spool.delete_through(run, acknowledged);
        }
    }
}

#[cfg(test)]
mod tests;
