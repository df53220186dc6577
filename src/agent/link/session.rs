//! A session with one manager. This module handles incoming messages, and [`super::sender`] decides
//! what to send.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use crate::agent::known_managers::{Activity, FORKS_MAX, KnownManagers};
use crate::agent::rollbacks::{self, ForkSearch};
use crate::agent::spool::RunPart;
use crate::agent::{Agent, lock, recorder};
use crate::base::text::truncate;
use crate::base::units::pluralize;
use crate::config::AGENT_CONFIG_BYTES_MAX;
use crate::line::path::Contact;
use crate::link::channel::{ChannelReader, LocalEndpoint};
use crate::link::protocol::flow_control::SendWindow;
use crate::link::protocol::handshake::Refusal;
use crate::link::protocol::{
    self, Cursor, EpochRange, Fork, Hello, Message, Offer, Release, Role, Status,
};
use crate::model::key::{Key, Rights};
use crate::model::{Epoch, Mono, Revision, TEXT_LEN_MAX};
use crate::net::listen;
use crate::sys::{clock, log};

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
pub struct SessionState {
    /// Queued replies to the manager. They take priority over all other outgoing messages.
    pub outbox: VecDeque<Message>,
    /// Whether the manager has reported which records it has.
    pub resumed: bool,
    /// The last sequence number sent in each epoch. An epoch is added only once the agent knows
    /// which of that epoch's records the manager already has.
    pub sent: HashMap<Epoch, u64>,
    /// The searches in progress, one per agent run. Each looks for the point at which the agent's
    /// records diverge from the manager's copy.
    pub searches: HashMap<Epoch, ForkSearch>,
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
    pub agent: Arc<Agent>,
    pub serial: u64,
    pub manager: Hello,
    rights: Rights,
    /// The manager's address, or `None` for an in-process connection.
    peer: Option<IpAddr>,
    pub shared: Mutex<SessionState>,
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
    // A manager that is too old stays among the known ones, so that the spool keeps its records.
    let oldest = Release::OLDEST_PEER;
    if manager.release < Some(oldest) {
        let name = &manager.name;
        let text = format!("manager {name} is older than {oldest}: upgrade tcpmon-manager there");
        return Err(Refusal::with_reply(text));
    }
    let admitted = lock(&agent.managers).admit(manager, key, clock::mono());
    let serial = admitted.map_err(Refusal::with_reply)?;
    // If this session replaces an older one, wake the older session's sending thread so that it
    // exits.
    agent.notifier.notify();

    // The records that announced slowed intervals may have been dropped while this manager was away.
    agent.prober.repeat_slowed_intervals();
    let rights = key.map_or(Rights::Own, |key| key.rights);
    if let Some(ip) = peer {
        agent.prober.record_contact(ip, Contact::ManagerSession);
    }
    Ok(Arc::new(Session {
        agent: Arc::clone(agent),
        serial,
        manager: manager.clone(),
        rights,
        peer,
        shared: Mutex::default(),
    }))
}

impl Session {
    /// Reads and handles messages until the session ends, and returns the reason that it ended.
    /// The reason is empty if the manager only looked at the agent. `observe` sees each line first.
    pub fn read(&self, reader: &mut ChannelReader, mut observe: impl FnMut(&[u8])) -> String {
        loop {
            match reader.receive(Mono(u64::MAX), "manager") {
                Ok(true) => {
                    observe(reader.line());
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
    pub fn handle_line(&self, line: &[u8]) -> Result<(), String> {
        // Record the contact with the manager. If this session has already ended or been replaced,
        // stop without handling the message.
        if !lock(&self.agent.managers).record_contact(self.serial, clock::mono()) {
            return Err(self.end_reason("ended"));
        }
        if let Some(ip) = self.peer {
            self.agent.prober.record_contact(ip, Contact::ManagerMessage);
        }
        // A blank line is a keepalive.
        if line.is_empty() {
            return Ok(());
        }
        let message = Message::parse(line)?;
        match message {
            _ if self.rights < Rights::Own => {}
            Message::Beat { .. } => {
                self.agent.prober.heartbeats.adopt(&Message::parse_check_ins(line)?)
            }
            // A manager sends its check-ins before this message.
            Message::Resume(_) => self.agent.prober.heartbeats.confirm(),
            _ => {}
        }
        self.handle_message(message)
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
            Message::Beat { .. } => {}
            Message::Resume(cursors) => self.handle_resume(cursors)?,
            Message::Ack { epoch, seq } => self.handle_ack(epoch, seq)?,
            Message::Config(offer) => self.handle_offer(offer)?,
            // These affect the results, which a manager with a read-only key must not.
            Message::LineSettings { .. } | Message::SlowLimits { .. }
                if self.rights < Rights::Own => {}
            Message::LineSettings { settings, .. } => self.agent.prober.configure_line(settings),
            Message::SlowLimits { us, .. } => self.agent.recorder.set_slow_limits(us),
            Message::Bye { text } => {
                lock(&self.agent.managers).handle_bye(self.serial);
                if text.is_empty() {
                    return Err(text);
                }
                return Err(format!("closed the session: {}", truncate(&text, TEXT_LEN_MAX)));
            }
            _ => return Err("sent a message that only agents send".to_string()),
        }
        Ok(())
    }

    /// Handles the manager's report of which records it already has. There is one cursor per epoch.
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
        let (run, forked_after) = managers.origin_of(epoch);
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
        // manager's diverge, and the manager has named a record to compare.
        let record_to_compare = if search.next().is_some() { cursor.record } else { None };
        if let Some(record) = record_to_compare {
            let checksum = rollbacks::checksum(&self.agent.recorder.spool, run, record);
            search.compare(record, checksum, cursor.c);
            if let Some(seq) = search.advance(&self.agent.recorder.spool, run) {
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
        let stored = cursor.seq.min(part.range.last);
        // A manager whose disk fails asks for every epoch from its start, which is later for a fork.
        let seq = if should_fork { search.last_common } else { stored.max(forked_after) };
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
        let mut epoch = Epoch(clock::random() ^ self.manager.at.0);
        // Restoring a backup can undo the fork but keep its records. If the first one exists, derive
        // the ID from it, so that the manager recognises the records when they are forked again.
        let (run, _) = lock(&self.agent.managers).origin_of(parent);
        if let Some(checksum) = rollbacks::checksum(&self.agent.recorder.spool, run, after + 1) {
            let origin = format!("{} {parent} {after} {checksum}", self.manager.id);
            epoch = Epoch(protocol::content_hash(&origin).0);
        }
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

    /// Shortens a `status` while runs are being compared, by omitting those that the manager already
    /// knows. The current run and the run whose checksum is requested are always kept.
    ///
    /// After a power cut, hundreds of deleted runs can reappear on disk, and comparing each one
    /// takes several requests. Listing every run in every request would occupy a slow link for
    /// minutes.
    pub fn omit_compared_runs(&self, status: &mut Status) {
        let SessionState { searches, sent, .. } = &*lock(&self.shared);
        let Some(current) = status.epochs.last().filter(|_| !searches.is_empty()) else {
            return;
        };
        let requested = status.compare.as_ref().map_or(current.epoch, |request| request.epoch);
        let needed = [requested, current.epoch];
        let listed = status.epochs.len();
        let is_listed = |epoch: &Epoch| {
            needed.contains(epoch) || !(searches.contains_key(epoch) || sent.contains_key(epoch))
        };
        status.epochs.retain(|range| is_listed(&range.epoch));
        status.forks.retain(|fork| is_listed(&fork.epoch));
        status.more |= status.epochs.len() < listed;
    }

    /// Returns the epoch with which new records are labelled when they are sent to this manager.
    pub fn epoch(&self) -> Epoch {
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

    /// Returns whether the manager is on another host, so that its traffic may cost money.
    pub(super) fn is_remote(&self) -> bool {
        self.peer.is_some_and(|ip| !listen::is_local_address(ip))
    }

    /// Returns whether the link to this manager keeps failing, so that the log only summarises it.
    pub(super) fn is_flapping(&self) -> bool {
        lock(&self.agent.managers).contact_log(self.manager.id).is_some_and(|log| log.is_flapping())
    }

    /// Returns whether the session has ended or been replaced.
    pub fn has_ended(&self) -> bool {
        lock(&self.shared).ended || !lock(&self.agent.managers).is_current(self.serial)
    }
}

impl Agent {
    /// Returns the identity that this agent presents in a handshake.
    pub fn me(&self) -> LocalEndpoint<'_> {
        LocalEndpoint {
            identity: &self.identity,
            role: Role::Agent,
            name: &self.name,
            instance: self.instance,
        }
    }

    /// Returns the current state for the log about a manager, to which the agent connects if `dials`.
    pub(super) fn activity(&self, dials: bool) -> Activity {
        let load = self.prober.load();
        Activity { now: clock::mono(), targets: load.rows, results: load.late.count(), dials }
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
    pub fn missing_runs(&self, serial: u64) -> (Vec<EpochRange>, bool) {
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
    pub fn status(&self, serial: u64) -> Status {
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
            line: Some(self.prober.line_status().into()),
            unresolved: self.recorder.unresolved(clock::mono()),
            stale: self.recorder.stale_targets(),
            up: Some(recorder::uptime_at(clock::mono())),
            http: self.http_address.get().copied().map(listen::advertised_address),
        }
    }

    /// Tries again to save a configuration that could not be saved when it was applied.
    pub fn retry_saving_config(&self) {
        // The first failure was logged.
        let _ = lock(&self.config).save();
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
                    // Save first, so that a restart resumes the targets that the records name.
                    if let Err(error) = config.save() {
                        log::line(format_args!("{error}; the configuration will be saved later"));
                    }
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
                config.rejected.log(line, REJECTED_LINES_MAX, clock::mono());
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
    /// belongs to and in those whose deletion was postponed, deletes the records that every manager
    /// has acknowledged.
    pub fn update_progress(&self, epoch: Epoch, update: impl FnOnce(&mut KnownManagers)) {
        let mut managers = lock(&self.managers);
        update(&mut managers);
        let (run, _) = managers.origin_of(epoch);
        let in_flight = managers.in_flight(run);
        drop(managers);
        self.recorder.spool.set_in_flight(run, in_flight);
        for run in self.recorder.spool.take_deletable().chain([run]) {
            let acknowledged = lock(&self.managers).acknowledged_by_all(run);
            if acknowledged > 0 {
                self.recorder.spool.delete_through(run, acknowledged);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::ops::Range;
    use std::path::Path;

    use crate::agent::simulated::{FLUSH_DEFAULT, SimAgent, SimSession};
    use crate::config::agent_config_json;
    use crate::link::protocol::{
        self, Cursor, EpochRange, Fork, Hello, Message, Offer, Role, Status,
    };
    use crate::model::record::{Body, GapReason, Record, SEQ_MAX};
    use crate::model::{Epoch, FailureKind, Id, Mono, Name, ProbeSettings, Revision, Target, Wall};
    use crate::probe::hop::HopReply;
    use crate::sys::clock;
    use crate::sys::clock::simulated::{self as time, SeededRng};
    use crate::sys::files::{self, simulated as disk};
    use crate::sys::journal::{Appender, SegmentHeader};
    use std::time::Duration;

    const MS: u64 = 1000;

    /// What a manager knows from `now` messages and from the records after them.
    #[derive(Default)]
    struct Known {
        up: BTreeMap<Name, bool>,
        /// The number in the latest `now` message. Only later records change a state.
        mark: u64,
        epoch: Option<Epoch>,
        /// The number of the last record received.
        last: u64,
    }

    impl Known {
        fn take(&mut self, line: &[u8]) {
            if let Ok(record) = Record::parse(line) {
                assert_eq!(record.seq, self.last + 1, "records are missing or repeated");
                self.last = record.seq;
                if let (Body::Result(sample), true) = (record.body, record.seq > self.mark) {
                    self.up.insert(sample.target, sample.failure.is_none());
                }
                return;
            }
            match Message::parse(line).unwrap() {
                Message::Now { seq, targets, .. } => {
                    assert!(seq >= self.mark);
                    self.mark = seq;
                    let states = targets.into_iter().map(|now| (now.target, now.ok));
                    self.up.extend(states);
                }
                Message::Epoch(epoch) => self.epoch = Some(epoch),
                _ => {}
            }
        }
    }

    fn hello() -> Hello {
        Hello::new(Role::Manager, Id(1), "main".parse().unwrap(), Id(2), Wall(0))
    }

    /// An agent that has just started, and its session with a manager.
    fn connected_agent() -> (SimAgent, SimSession) {
        let agent = SimAgent::start(Path::new("/a"), &"a".parse().unwrap(), 64 << 20).unwrap();
        let (_, session) = agent.accept(&hello()).unwrap();
        (agent, session)
    }

    fn configure(session: &mut SimSession, targets: usize) {
        configure_every(session, targets, Duration::from_secs(5));
    }

    fn configure_every(session: &mut SimSession, targets: usize, interval: Duration) {
        let targets: Vec<Target> = (0..targets)
            .map(|n| {
                let terms = ProbeSettings::every(interval, Duration::from_secs(1));
                Target::new(
                    format!("t{n}").parse().unwrap(),
                    format!("192.0.2.{}:80", 1 + n % 3).parse().unwrap(),
                    terms,
                )
            })
            .collect();
        let text = agent_config_json(&targets);
        let revision = Revision {
            owner: Id(1),
            owner_name: "main".parse().unwrap(),
            counter: 1,
            hash: protocol::content_hash(&text),
        };
        for offer in Offer::messages(&revision, false, false, &text) {
            session.receive(offer.line().as_bytes().trim_ascii_end()).unwrap();
        }
    }

    /// Runs an agent for half a minute without a manager, then for two minutes with one whose
    /// acknowledgements come up to `late` ms late. Whenever the manager has all records, it must know
    /// every current state. Returns how often that was checked, and how many targets it knows.
    fn play(seed: u64, targets: usize, late: u64) -> (u32, usize) {
        let _time = time::start(seed);
        let _disk = disk::start();
        let mut dice = SeededRng::new(seed);
        let (mut agent, mut session) = connected_agent();
        configure(&mut session, targets);
        let mut down: BTreeMap<Name, bool> = BTreeMap::new();
        let mut known = Known::default();
        let mut acks: Vec<(u64, u64)> = Vec::new();
        let mut checks = 0;
        for ms in (0..150_000).step_by(10) {
            time::set_mono(Mono(ms * MS));
            if dice.once_in(20) {
                let name: Name = format!("t{}", dice.below(targets as u64)).parse().unwrap();
                let is_down = down.entry(name).or_default();
                *is_down = !*is_down;
            }
            agent.step(|target| {
                let is_down = down.get(&target.name).copied().unwrap_or(false);
                (Duration::from_millis(1), is_down.then_some(FailureKind::Refused))
            });
            if ms == 30_000 {
                let cursors = agent.ranges().into_iter().map(|range| (range.epoch, 0).into());
                let resume = Message::Resume(cursors.collect()).line();
                session.receive(resume.as_bytes().trim_ascii_end()).unwrap();
            }
            if ms < 30_000 {
                continue;
            }
            let before = known.last;
            // In one step, the link takes one to four writes.
            let mut is_idle = false;
            for _ in 0..=dice.below(4) {
                let out = session.next_output();
                is_idle = out.is_empty();
                for line in out.split(|b| *b == b'\n').filter(|line| !line.is_empty()) {
                    known.take(line);
                }
            }
            if known.last > before {
                acks.push((ms + dice.below(late), known.last));
            }
            let due = acks.iter().filter(|(at, _)| *at <= ms);
            if let (Some(seq), Some(epoch)) = (due.map(|ack| ack.1).max(), known.epoch) {
                acks.retain(|(_, last)| *last > seq);
                let ack = Message::Ack { epoch, seq }.line();
                session.receive(ack.as_bytes().trim_ascii_end()).unwrap();
            }
            let has_all = is_idle && agent.last() == known.last;
            if has_all {
                checks += 1;
                for (name, up) in agent.states() {
                    assert_eq!(known.up.get(&name), Some(&up), "{name} at {ms} ms, seed {seed}");
                }
            }
        }
        (checks, known.up.len())
    }

    #[test]
    fn a_long_flush_delay_holds_back_no_record_that_a_now_message_refers_to() {
        const FLUSH: Duration = Duration::from_secs(10);
        let (_time, _disk) = (time::start(1), disk::start());
        let name = "a".parse().unwrap();
        let mut agent =
            SimAgent::start_with_flush(Path::new("/a"), &name, 64 << 20, Some(FLUSH)).unwrap();
        let (_, mut session) = agent.accept(&hello()).unwrap();
        configure(&mut session, 1);
        let succeed = |_: &Target| (Duration::from_millis(1), None);
        // Probe until a routine result is waiting.
        let mut now = Mono(0);
        while now < Mono(60_000 * MS) || agent.step(succeed).is_empty() {
            agent.step(succeed);
            now = agent.next_at().unwrap();
            time::set_mono(now);
        }

        let resume = Message::Resume(vec![(agent.epoch(), 0).into()]).line();
        session.receive(resume.as_bytes().trim_ascii_end()).unwrap();
        let mut known = Known::default();
        for (at, missing) in [(now, 1), (now.after(FLUSH_DEFAULT), 0)] {
            time::set_mono(at);
            lines(&drain(&agent, &mut session)).for_each(|line| known.take(line));
            assert_eq!(known.mark - known.last, missing);
        }
    }

    /// Advances an agent whose probes all succeed.
    fn run_for(agent: &mut SimAgent, time: Duration) {
        let until = clock::mono().after(time);
        while clock::mono() < until {
            time::set_mono(clock::mono().after(Duration::from_millis(10)));
            agent.step(|_| (Duration::from_millis(1), None));
        }
    }

    fn hear(session: &mut SimSession, message: Message) -> Result<(), String> {
        session.receive(message.line().as_bytes().trim_ascii_end())
    }

    /// Returns all that the agent sends without any time passing.
    fn drain(agent: &SimAgent, session: &mut SimSession) -> Vec<u8> {
        let mut sent = Vec::new();
        loop {
            let before = sent.len();
            sent.extend(session.next_output());
            agent.write_spool();
            sent.extend(session.next_output());
            if sent.len() == before {
                return sent;
            }
        }
    }

    fn lines(output: &[u8]) -> impl Iterator<Item = &[u8]> {
        output.split(|byte| *byte == b'\n').filter(|line| !line.is_empty())
    }

    const SECOND: Duration = Duration::from_secs(1);

    /// An agent and a manager that acknowledges everything at once. Only deadlines and notifications
    /// wake the sender.
    struct Site {
        agent: SimAgent,
        session: SimSession,
        /// The target that refuses connections.
        down: Option<Name>,
    }

    /// What the agent has sent in some time.
    #[derive(Debug, Default)]
    struct Traffic {
        /// The number of times at which it sent anything.
        packets: u32,
        statuses: u32,
        blanks: u32,
        results: u64,
        /// The longest time from the start of a probe until its result was sent.
        delay: Duration,
    }

    impl Site {
        /// Starts the agent, and runs it until its results are routine.
        fn new(manager: &str, flush: Option<Duration>, targets: usize, interval_s: u32) -> Site {
            let name = "a".parse().unwrap();
            let agent =
                SimAgent::start_with_flush(Path::new("/a"), &name, 64 << 20, flush).unwrap();
            let (_, mut session) = agent.accept_from(&hello(), manager.parse().ok()).unwrap();
            configure_every(&mut session, targets, SECOND * interval_s);
            hear(&mut session, Message::Resume(vec![(agent.epoch(), 0).into()])).unwrap();
            let mut site = Site { agent, session, down: None };
            site.run(SECOND * interval_s * 10);
            site
        }

        fn run(&mut self, time: Duration) -> Traffic {
            let until = clock::mono().after(time);
            let mut traffic = Traffic::default();
            while clock::mono() < until {
                self.agent.step(|target| {
                    let is_down = self.down.as_ref() == Some(&target.name);
                    (Duration::from_millis(1), is_down.then_some(FailureKind::Refused))
                });
                let is_due = self.session.next_at() <= clock::mono();
                let sent = if is_due { drain(&self.agent, &mut self.session) } else { Vec::new() };
                traffic.packets += u32::from(!sent.is_empty());
                for line in sent.split_inclusive(|byte| *byte == b'\n') {
                    self.receive(line.trim_ascii_end(), &mut traffic);
                }
                let next = self.agent.next_at().unwrap_or(until).min(self.session.next_at());
                time::set_mono(next.min(until).max(clock::mono()));
            }
            traffic
        }

        fn receive(&mut self, line: &[u8], traffic: &mut Traffic) {
            if line.is_empty() {
                traffic.blanks += 1;
                return self.session.receive(line).unwrap();
            }
            let Ok(record) = Record::parse(line) else {
                traffic.statuses += u32::from(line.starts_with(br#"{"msg":"beat""#));
                return;
            };
            if let Body::Result(sample) = record.body {
                traffic.results += 1;
                traffic.delay = traffic.delay.max(clock::wall().since(sample.at));
            }
            let ack = Message::Ack { epoch: self.agent.epoch(), seq: record.seq };
            hear(&mut self.session, ack).unwrap();
        }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn routine_results_wait_only_for_a_manager_on_another_host_and_only_by_default() {
        const REMOTE: &str = "10.0.0.9";
        let at_once = Duration::from_millis(60);
        // The bounds are for 100 s, in which the line's quality is recorded up to twice.
        for (manager, flush, targets, interval_s, packets_max, delay_max) in [
            (REMOTE, None, 20, 10, 12, SECOND * 10),
            (REMOTE, None, 20, 60, 12, SECOND * 10),
            (REMOTE, None, 4, 2, 62, SECOND * 2),
            (REMOTE, None, 200, 10, 42, SECOND * 5),
            (REMOTE, Some(FLUSH_DEFAULT), 20, 10, 212, at_once),
            (REMOTE, Some(SECOND * 3), 20, 10, 45, SECOND * 3 + at_once),
            ("127.0.0.1", None, 20, 10, 212, at_once),
            ("in-process", None, 20, 10, 212, at_once),
        ] {
            let (_time, _disk) = (time::start(1), disk::start());
            let traffic = Site::new(manager, flush, targets, interval_s).run(SECOND * 100);
            let case = format!("{manager}, {flush:?}, {targets} every {interval_s} s: {traffic:?}");
            assert!(traffic.packets <= packets_max && traffic.delay <= delay_max, "{case}");
            // The status has the number of the last record, which must not lag far behind.
            assert!(u64::from(traffic.statuses) >= (traffic.results / 16).min(10), "{case}");
            assert!(u64::from(traffic.statuses) <= traffic.results / 16 + 2, "{case}");
            assert!(traffic.results >= targets as u64 * u64::from(90 / interval_s), "{case}");
        }
    }

    #[test]
    fn results_that_wait_to_be_sent_survive_a_kill() {
        let (_time, _disk) = (time::start(1), disk::start());
        let mut site = Site::new("10.0.0.9", None, 20, 10);
        site.run(SECOND);
        let before = site.agent.last();
        assert_eq!(site.run(SECOND * 7).results, 0);
        let last = site.agent.last();
        assert!(last > before + 10);
        time::set_mono(clock::mono().after(FLUSH_DEFAULT));
        site.agent.write_spool();
        drop(site);
        assert_eq!(connected_agent().0.ranges()[0].last, last);
    }

    #[test]
    fn a_restart_recovers_held_results_but_none_that_were_released_on_a_full_disk() {
        for are_released in [false, true] {
            let (_time, _disk) = (time::start(1), disk::start());
            let (mut agent, mut session) = connected_agent();
            configure(&mut session, 3);
            run_for(&mut agent, Duration::from_secs(20));
            let waiting = Path::new("/a/waiting");
            while disk::metadata(waiting).map_or(0, |file| file.bytes) == 0 {
                assert!(clock::mono() < Mono(60_000 * MS), "no result was held");
                time::set_mono(clock::mono().after(Duration::from_millis(10)));
                agent.step(|_| (Duration::from_secs(1), Some(FailureKind::Timeout)));
            }
            if are_released {
                disk::with(|disk| disk.fail(Path::new("/a"), Some((0, disk::Failing::Taken))));
                run_for(&mut agent, Duration::from_mins(1));
                disk::with(|disk| disk.fail(Path::new("/a"), None));
            }
            drop((agent, session));

            let (agent, mut session) = connected_agent();
            hear(&mut session, Message::Resume(vec![(agent.epoch(), 0).into()])).unwrap();
            time::set_mono(clock::mono().after(FLUSH_DEFAULT));
            agent.write_spool();
            let (_, records) = session.memory().unwrap();
            let has_failure = String::from_utf8_lossy(&records).contains(r#""ok":false"#);
            assert_eq!(has_failure, !are_released);
        }
    }

    #[test]
    fn held_results_are_saved_as_excused_only_while_the_network_is_suspect() {
        for is_cut in [false, true] {
            let (_time, _disk) = (time::start(1), disk::start());
            let (mut agent, mut session) = connected_agent();
            configure(&mut session, 1);
            let mut last_saved = String::new();
            for ms in (0..120_000).step_by(100) {
                time::set_mono(Mono(ms * MS));
                let why = (ms >= 60_000).then_some(FailureKind::Timeout);
                agent.step_with_pings(
                    |_| (Duration::from_millis(500), why),
                    |ping| match ping.ttl {
                        1 => HopReply::TimeExceeded([10, 0, 0, 1].into()),
                        _ if is_cut && why.is_some() => HopReply::Lost,
                        _ => HopReply::TimeExceeded([198, 51, 100, 1].into()),
                    },
                );
                let saved = files::read_bounded(Path::new("/a/waiting"), 1 << 20);
                if let Some(saved) = saved.ok().filter(|saved| !saved.is_empty()) {
                    last_saved = String::from_utf8(saved).unwrap();
                }
            }
            assert!(last_saved.contains(r#""ok":false"#));
            assert_eq!(last_saved.contains(r#""network":false"#), is_cut, "{last_saved}");
        }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn the_changed_targets_are_found_however_many_there_are() {
        let (_time, _disk) = (time::start(1), disk::start());
        let (mut agent, mut session) = connected_agent();
        configure(&mut session, 1_500);
        run_for(&mut agent, Duration::from_secs(6));
        assert_eq!(agent.changed_after(0).len(), 1_500);

        let mark = agent.last();
        assert_eq!(agent.changed_after(mark), []);
        for _ in 0..1_200 {
            time::set_mono(clock::mono().after(Duration::from_millis(10)));
            agent.step(|target| {
                let why = (target.name.as_str() == "t7").then_some(FailureKind::Refused);
                (Duration::from_millis(1), why)
            });
        }
        assert_eq!(agent.changed_after(mark), [("t7".parse().unwrap(), true)]);
    }

    #[test]
    fn no_result_waits_after_a_failure_or_when_the_manager_asks() {
        let at_once = Duration::from_millis(60);
        let (_time, _disk) = (time::start(1), disk::start());
        let mut site = Site::new("10.0.0.9", None, 20, 10);
        site.run(SECOND * 5);
        hear(&mut site.session, Message::SlowLimits { at: Wall(0), us: Vec::new() }).unwrap();
        assert!(site.run(at_once).results > 5);
        assert!(site.run(SECOND * 20).delay <= at_once);

        site.run(SECOND * 100);
        for down in [Some("t3".parse().unwrap()), None] {
            site.down = down;
            site.run(SECOND * 10 + at_once);
            assert!(site.run(SECOND * 40).delay <= at_once);
        }
    }

    #[test]
    fn an_idle_agent_sends_its_status_once_a_minute_and_otherwise_blank_lines() {
        let (_time, _disk) = (time::start(1), disk::start());
        let traffic = Site::new("10.0.0.9", None, 0, 10).run(SECOND * 600);
        // Two more packets have the line's quality.
        assert_eq!((traffic.packets, traffic.blanks, traffic.statuses), (62, 60, 10));
    }

    #[test]
    fn a_manager_before_0_13_is_refused() {
        let (_time, _disk) = (time::start(1), disk::start());
        let (agent, _) = connected_agent();
        let old = Hello { release: None, ..hello() };
        assert!(agent.accept(&old).err().unwrap().contains("upgrade tcpmon-manager"));
        assert!(agent.accept(&hello()).is_ok());
    }

    /// The agent stops in the middle of a backlog. Without a link, its next run fills the spool.
    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn a_stop_during_a_backlog_costs_no_result_that_the_manager_lacks() {
        const LIMIT: u64 = 1 << 20;
        let start = || SimAgent::start(Path::new("/a"), &"a".parse().unwrap(), LIMIT).unwrap();
        for (acknowledged_batches, is_power_cut) in [(0, false), (1, true), (2, false), (2, true)] {
            let (_time, _disk) = (time::start(1), disk::start());
            let mut agent = start();
            let (_, mut session) = agent.accept(&hello()).unwrap();
            configure(&mut session, 200);
            run_for(&mut agent, Duration::from_secs(140));
            let epoch = agent.epoch();

            hear(&mut session, Message::Resume(vec![(epoch, 0).into()])).unwrap();
            let mut known = Known::default();
            for batch in 0..=acknowledged_batches {
                if batch > 0 {
                    hear(&mut session, Message::Ack { epoch, seq: known.last }).unwrap();
                }
                let before = known.last;
                while known.last == before {
                    agent.write_spool();
                    lines(&session.next_output()).for_each(|line| known.take(line));
                }
            }
            // The end of the last batch is lost on its way.
            let stored = known.last - 7;
            drop((agent, session));
            if is_power_cut {
                disk::with(|disk| disk.cut_power(Path::new("/a"), &mut SeededRng::new(1)));
            }

            let mut agent = start();
            run_for(&mut agent, Duration::from_mins(5));
            let (_, mut session) = agent.accept(&hello()).unwrap();
            hear(&mut session, Message::Resume(vec![(epoch, stored).into()])).unwrap();
            let last = agent.ranges()[0].last;
            let (mut next, mut results, mut summaries) = (stored + 1, 0, 0);
            while next <= last {
                for record in lines(&drain(&agent, &mut session)).flat_map(Record::parse) {
                    next = record.seq + 1;
                    match record.body {
                        Body::Summary { of, .. } => {
                            summaries += 1;
                            results += of.iter().map(|target| target.count).sum::<u64>();
                        }
                        Body::Gap { why, .. } => panic!("a gap ({why}) after {stored}"),
                        _ => results += 1,
                    }
                }
                hear(&mut session, Message::Ack { epoch, seq: next - 1 }).unwrap();
            }
            assert!(summaries > 0, "the spool never reached its limit");
            assert_eq!(results, last - stored);
        }
    }

    #[test]
    fn the_agent_ignores_unknown_runs_in_a_resume_and_gives_a_new_epoch_for_unknown_numbers() {
        let (_time, _disk) = (time::start(1), disk::start());
        let (mut agent, mut session) = connected_agent();
        let epoch = agent.ranges()[0].epoch;
        let cursors = vec![(epoch, SEQ_MAX).into(), (Epoch(epoch.0 ^ 1), 5).into()];
        let resume = Message::Resume(cursors).line();
        session.receive(resume.as_bytes().trim_ascii_end()).unwrap();
        // It never sent such a number. So the manager knows another past of it, and gets a new epoch.
        let said = session.next_output();
        let beat = Message::parse(said.split(|byte| *byte == b'\n').next().unwrap()).unwrap();
        let Message::Beat { status: Some(status), .. } = beat else {
            panic!("{beat:?}");
        };
        let Status { epochs, forks, .. } = *status;
        assert_eq!(forks, [Fork { epoch: epochs[0].epoch, of: epoch, after: 0 }]);
        let resume = Message::Resume(vec![(epochs[0].epoch, 0).into()]).line();
        session.receive(resume.as_bytes().trim_ascii_end()).unwrap();
        // The agent's first records are written only now.
        time::set_mono(Mono(1_000 * MS));
        agent.step(|_| unreachable!("there are no targets"));
        let mut known = Known::default();
        lines(&drain(&agent, &mut session)).for_each(|line| known.take(line));
        assert!(known.last > 0 && known.last == agent.last());
    }

    /// Tells the agent what the manager has of a run. Returns the status in the agent's next beat.
    fn resume(session: &mut SimSession, cursor: Cursor) -> Status {
        let resume = Message::Resume(vec![cursor]).line();
        session.receive(resume.as_bytes().trim_ascii_end()).unwrap();
        let said = session.next_output();
        let mut messages = said.split(|byte| *byte == b'\n').map(Message::parse);
        let status = messages.find_map(|message| match message {
            Ok(Message::Beat { status, .. }) => status.map(|status| *status),
            _ => None,
        });
        status.unwrap()
    }

    #[test]
    fn a_run_is_divided_if_its_manager_has_heard_of_records_that_are_unknown_here() {
        let (_time, _disk) = (time::start(1), disk::start());
        let (agent, mut session) = connected_agent();
        let EpochRange { epoch, last, .. } = agent.ranges()[0];
        let status = resume(&mut session, Cursor { record: Some(last + 3), ..(epoch, 0).into() });
        let [fork] = status.forks[..] else { panic!("{status:?}") };
        assert_eq!((fork.of, fork.after), (epoch, last));
        // What the manager has of the run may differ, too.
        assert_eq!(status.compare, Some((epoch, 0).into()));
    }

    #[test]
    fn a_run_is_not_divided_while_its_manager_can_not_read_what_it_has() {
        let (_time, _disk) = (time::start(1), disk::start());
        let (mut agent, mut session) = connected_agent();
        configure(&mut session, 3);
        for ms in (0..30_000).step_by(10) {
            time::set_mono(Mono(ms * MS));
            agent.step(|_| (Duration::from_millis(1), None));
        }
        let EpochRange { epoch, last, .. } = agent.ranges()[0];
        assert!(last > 9, "{last}");
        let other = Some("00000000".to_string());
        let cursor = Cursor { record: Some(9), c: other, ..(epoch, 9).into() };
        let status = resume(&mut session, cursor);
        assert_eq!(status.compare.map(|asked| asked.epoch), Some(epoch));
        // Its disk has failed. It gets everything until it asks again.
        let cursors = vec![(epoch, 0).into()];
        let again = Message::Resume(cursors).line();
        session.receive(again.as_bytes().trim_ascii_end()).unwrap();
        let mut known = Known::default();
        lines(&drain(&agent, &mut session)).for_each(|line| known.take(line));
        assert_eq!((known.epoch, known.last), (Some(epoch), last));
    }

    /// Adds earlier runs of `records` records each to the spool. Each run's number is also its epoch.
    fn write_earlier_runs(runs: Range<u64>, records: u64) {
        write_earlier_runs_at(runs, records, Wall(0));
    }

    fn write_earlier_runs_at(runs: Range<u64>, records: u64, at: Wall) {
        let id = connected_agent().0.hello().id;
        for run in runs {
            let epoch = Epoch(run);
            let base = SegmentHeader::new(id, epoch, run);
            let mut spool = Appender::new(Path::new("/a/spool"), base, 1 << 20);
            for seq in 1..=records {
                let mut line = String::new();
                let record = Record { seq, at, body: Body::Start { version: "1".into() } };
                record.write(&mut line);
                spool.add(&line, record.span(), None);
            }
            spool.write().unwrap();
            spool.sync().unwrap();
        }
    }

    #[test]
    fn an_agent_that_is_restored_again_sends_the_same_records_under_the_same_epoch() {
        let (_time, _disk) = (time::start(1), disk::start());
        write_earlier_runs(2..3, 1);
        let (dir, backup) = (Path::new("/a"), Path::new("/backup"));
        disk::with(|disk| disk.copy(dir, backup));
        let fork_for = |manager: &Hello| {
            disk::with(|disk| disk.copy(backup, dir));
            let agent = SimAgent::start(dir, &"a".parse().unwrap(), 1 << 20).unwrap();
            let (_, mut session) = agent.accept(manager).unwrap();
            let other = Some("00000000".to_string());
            let cursor = Cursor { epoch: Epoch(2), seq: 1, record: Some(1), c: other };
            resume(&mut session, cursor).forks[0]
        };
        let first = fork_for(&hello());
        assert_eq!(fork_for(&Hello { at: Wall(77), ..hello() }), first);
        assert_ne!(fork_for(&Hello { id: Id(77), ..hello() }).epoch, first.epoch);
    }

    #[test]
    fn different_records_are_forked_under_different_epochs() {
        let epochs = [Wall(1), Wall(2)].map(|at| {
            let (_time, _disk) = (time::start(1), disk::start());
            write_earlier_runs_at(2..3, 1, at);
            let agent = SimAgent::start(Path::new("/a"), &"a".parse().unwrap(), 1 << 20).unwrap();
            let (_, mut session) = agent.accept(&hello()).unwrap();
            let other = Some("00000000".to_string());
            let cursor = Cursor { epoch: Epoch(2), seq: 1, record: Some(1), c: other };
            resume(&mut session, cursor).forks[0].epoch
        });
        assert_ne!(epochs[0], epochs[1]);
    }

    #[test]
    fn a_checksum_request_does_not_list_the_other_runs_that_are_being_compared() {
        let (_time, _disk) = (time::start(1), disk::start());
        write_earlier_runs(2..122, 7);
        let (agent, mut session) = connected_agent();
        let differing = (2..121).map(|run| Cursor {
            epoch: Epoch(run),
            seq: 7,
            record: Some(7),
            c: Some("00000000".to_string()),
        });
        let message = Message::Resume(differing.collect()).line();
        session.receive(message.as_bytes().trim_ascii_end()).unwrap();

        // Run 121 is not being compared, so it must still be listed.
        for run in 2..121 {
            time::set_mono(clock::mono().after(SECOND / 10));
            let output = session.next_output();
            let keepalive = output.split(|byte| *byte == b'\n').next().unwrap();
            let Ok(Message::Beat { status: Some(status), .. }) = Message::parse(keepalive) else {
                panic!("no request for run {run}");
            };
            let listed: Vec<Epoch> = status.epochs.iter().map(|range| range.epoch).collect();
            assert_eq!(listed[listed.len() - 3..], [Epoch(run), Epoch(121), agent.epoch()]);
            assert!(listed.len() <= 4 && status.more, "{listed:?}");
        }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn gaps_for_many_runs_that_have_reappeared_do_not_lock_a_manager_out() {
        let (_time, _disk) = (time::start(1), disk::start());
        let runs = 2..152;
        write_earlier_runs(runs.clone(), 1);
        let (agent, mut session) = connected_agent();
        for run in runs {
            let gap_checksum = Some("00000000".to_string());
            let cursor = Cursor { epoch: Epoch(run), seq: 1, record: Some(1), c: gap_checksum };
            let message = Message::Resume(vec![cursor]).line();
            session.receive(message.as_bytes().trim_ascii_end()).unwrap();
        }

        // A snapshot rollback must still get its fork.
        let current = agent.epoch();
        let cursor = Cursor { record: Some(agent.last() + 3), ..(current, 0).into() };
        let forks = resume(&mut session, cursor).forks;
        assert_eq!(forks.len(), super::REFILL_FORKS_MAX + 1);
        assert_eq!(forks.last().map(|fork| fork.of), Some(current));
    }

    #[test]
    fn runs_are_sent_in_order_even_if_a_beat_has_no_room_for_all() {
        let (_time, _disk) = (time::start(1), disk::start());
        write_earlier_runs(2..302, 1);
        let (mut agent, mut session) = connected_agent();
        let (mut resumed, mut sent) = (Vec::new(), Vec::new());
        for second in 0..20 {
            time::set_mono(Mono(second * 1_000 * MS));
            agent.step(|_| unreachable!("there are no targets"));
            for line in lines(&drain(&agent, &mut session)) {
                let answer = match (Record::parse(line), Message::parse(line)) {
                    (Ok(record), _) => {
                        Message::Ack { epoch: sent[sent.len() - 1], seq: record.seq }
                    }
                    (_, Ok(Message::Epoch(epoch))) => {
                        sent.push(epoch);
                        continue;
                    }
                    (_, Ok(Message::Beat { status: Some(status), .. })) => {
                        let mut new: Vec<Epoch> = status.epochs.iter().map(|r| r.epoch).collect();
                        new.retain(|epoch| !resumed.contains(epoch));
                        resumed.extend(&new);
                        Message::Resume(new.into_iter().map(|epoch| (epoch, 0).into()).collect())
                    }
                    _ => continue,
                };
                session.receive(answer.line().as_bytes().trim_ascii_end()).unwrap();
            }
        }
        let made: Vec<Epoch> = agent.ranges().into_iter().map(|range| range.epoch).collect();
        assert!(made.len() > 300 && sent == made, "{sent:?}");
    }

    #[test]
    fn a_repeated_resume_is_ignored_and_an_ack_of_an_unknown_run_fails() {
        let (_time, _disk) = (time::start(1), disk::start());
        let (mut agent, mut session) = connected_agent();
        time::set_mono(Mono(1_000 * MS));
        agent.step(|_| unreachable!("there are no targets"));
        let epoch = agent.epoch();
        let mut sent = Known::default();
        for _ in 0..3 {
            hear(&mut session, Message::Resume(vec![(epoch, 0).into()])).unwrap();
            lines(&drain(&agent, &mut session)).for_each(|line| sent.take(line));
            assert_eq!(sent.last, agent.last());
        }
        let unknown = Epoch(epoch.0 ^ 1);
        let ended = hear(&mut session, Message::Ack { epoch: unknown, seq: 0 });
        assert_eq!(ended, Err(format!("acknowledged 0 of epoch {unknown}, but only 0 was sent")));
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn a_manager_that_got_all_records_knows_every_current_state() {
        let plays = [(1, 50, 600), (2, 200, 600), (3, 100, 3_000), (4, 100, 8_000)];
        for (seed, targets, late) in plays.into_iter().take(crate::sim::runs(4) as usize) {
            let (checks, known) = play(seed, targets, late);
            assert_eq!(known, targets);
            assert!(
                checks > 100 || late > 600,
                "{checks} checks with {targets} targets and {late} ms"
            );
        }
    }

    #[test]
    fn a_manager_may_have_more_of_an_earlier_run_than_its_agent() {
        let (_time, _disk) = (time::start(1), disk::start());
        let (mut agent, _) = connected_agent();
        time::set_mono(Mono(1_000 * MS));
        agent.step(|_| unreachable!("there are no targets"));
        let (earlier, last) = (agent.epoch(), agent.last());
        drop(agent);
        let (agent, mut session) = connected_agent();
        let mut hear =
            |message: Message| session.receive(message.line().as_bytes().trim_ascii_end());
        hear(Message::Resume(vec![(earlier, last + 2).into(), (agent.epoch(), 0).into()])).unwrap();
        assert_eq!(hear(Message::Ack { epoch: earlier, seq: last + 2 }), Ok(()));
        let current = agent.epoch();
        let ended = hear(Message::Ack { epoch: current, seq: 9 });
        assert_eq!(ended, Err(format!("acknowledged 9 of epoch {current}, but only 0 was sent")));
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn a_configuration_that_is_too_long_is_rejected() {
        let (_time, _disk) = (time::start(1), disk::start());
        let (_agent, mut session) = connected_agent();
        let revision = Revision {
            owner: Id(1),
            owner_name: "main".parse().unwrap(),
            counter: 1,
            hash: protocol::content_hash(""),
        };
        let mut part = Offer {
            revision,
            take_over: false,
            more: true,
            leaves: false,
            text: " ".repeat(60_000),
        };
        let line = Message::Config(part.clone()).line();
        (0..300).for_each(|_| session.receive(line.trim_end().as_bytes()).unwrap());
        part.more = false;
        session.receive(Message::Config(part).line().trim_end().as_bytes()).unwrap();
        let said = String::from_utf8(session.next_output()).unwrap();
        assert!(said.contains("is larger than 16 MiB"), "{said}");
    }

    /// A manager whose disk has failed answers `compare`, but acknowledges nothing.
    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn results_keep_arriving_at_a_manager_that_cannot_store_them() {
        let _time = time::start(1);
        let _disk = disk::start();
        let (mut agent, mut session) = connected_agent();
        configure(&mut session, 50);
        let resume = Message::Resume(vec![(agent.epoch(), 0).into()]).line();
        session.receive(resume.as_bytes().trim_ascii_end()).unwrap();

        let mut known = Known::default();
        for ms in (0..300_000).step_by(100) {
            time::set_mono(Mono(ms * MS));
            agent.step(|_| (Duration::from_millis(1), None));
            let out = session.next_output();
            for line in out.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
                known.take(line);
                if matches!(Message::parse(line), Ok(Message::Beat { status: Some(status), .. }) if status.compare.is_some())
                {
                    session.receive(resume.as_bytes().trim_ascii_end()).unwrap();
                }
            }
            assert!(agent.last() - known.last <= 100, "more than 10 s behind after {ms} ms");
        }
    }

    #[test]
    fn an_ended_run_is_deleted_only_once_its_last_number_is_saved() {
        for is_killed in [true, false] {
            let (_time, _disk) = (time::start(1), disk::start());
            write_earlier_runs(2..3, 7);
            let (mut agent, mut session) = connected_agent();
            hear(&mut session, Message::Resume(vec![(Epoch(2), 7).into()])).unwrap();
            if !is_killed {
                run_for(&mut agent, SECOND);
                hear(&mut session, Message::Resume(vec![(agent.epoch(), 0).into()])).unwrap();
            }
            drop((agent, session));
            let first = if is_killed { 1 } else { 8 };
            assert_eq!(
                connected_agent().0.ranges()[0],
                EpochRange { epoch: Epoch(2), first, last: 7 }
            );
        }
    }

    #[test]
    fn a_fork_has_a_gap_for_lost_records_but_none_for_delivered_ones() {
        for (why, after) in [(GapReason::Deleted, 8), (GapReason::Disk, 0)] {
            let (_time, _disk) = (time::start(1), disk::start());
            let mut text = SegmentHeader::new(connected_agent().0.hello().id, Epoch(2), 2).line();
            Record { seq: 8, at: Wall(0), body: Body::Gap { first: 1, why } }.write(&mut text);
            Record { seq: 9, at: Wall(0), body: Body::Start { version: "1".into() } }
                .write(&mut text);
            let name = SegmentHeader::new(Id(0), Epoch(2), 2).file_name();
            files::replace(&Path::new("/a/spool").join(name), text.as_bytes()).unwrap();

            let (_agent, mut session) = connected_agent();
            let differing = |seq| Cursor {
                epoch: Epoch(2),
                seq: 9,
                record: Some(seq),
                c: Some("00000000".into()),
            };
            let mut status = resume(&mut session, differing(9));
            while let Some(request) = status.compare {
                time::set_mono(clock::mono().after(SECOND * 10));
                status = resume(&mut session, differing(request.seq));
            }
            assert_eq!(status.forks[0].after, after);
        }
    }

    #[test]
    fn comparing_many_runs_takes_short_requests_within_the_rate_limit() {
        let (_time, _disk) = (time::start(1), disk::start());
        write_earlier_runs(2..42, 7);
        let (agent, mut session) = connected_agent();
        drain(&agent, &mut session);
        let differing =
            |run| Cursor { epoch: Epoch(run), seq: 7, record: Some(7), c: Some("00000000".into()) };
        let to_fetch = (22..42).map(|run| (Epoch(run), 0).into());
        hear(&mut session, Message::Resume((2..22).map(differing).chain(to_fetch).collect()))
            .unwrap();
        for run in 2..22 {
            let due = clock::mono().after(SECOND / 10);
            assert!(session.next_at() <= due);
            time::set_mono(due);
            let mut listed = Vec::new();
            for line in lines(&drain(&agent, &mut session)) {
                if let Ok(Message::Beat { status: Some(status), .. }) = Message::parse(line) {
                    listed.extend(status.epochs.iter().map(|range| range.epoch));
                }
            }
            assert_eq!(listed, [Epoch(run), agent.epoch()]);
        }
    }
}
