//! The invariants of a simulated fleet.
//!
//! At all times, a retransmitted record is byte-identical to the original, and every acknowledged
//! record is in the manager's history. An agent never deletes a record that one of its managers may
//! still need, never loses durable data in a crash, and never applies a partial configuration. Each
//! alert is consistent with the previous one.
//!
//! During a calm phase, all records get fetched and all states and alerts become correct.
//!
//! At the end of a run, each history covers every sequence number exactly once, either with the
//! line that the agent sent or with a gap. This includes records that a manager had before it was
//! restored from a backup.
//!
//! # Exemptions
//!
//! The following is not checked. Each exemption covers only the records or subjects that its fault
//! can affect, and a clock step excuses no alert.
//!
//! - After a manager stops while its disk fails, or within 10 s of the repair (longer while the
//!   disk is slow): the last reported state of the subjects of alerts sent during the failure, each
//!   until its next alert. Those alerts may also be repeated.
//! - After a delivery gets no response, or a manager stops: whether the next alert on the subjects
//!   of that message repeats it. Without a response, also their reported state until then, if they
//!   were ever paused or removed.
//! - After a target has failed repeatedly: whether its recovery is announced, for up to ten minutes.
//! - After a delivery fails: whether the next alert on its subjects starts from the last confirmed
//!   state or from that of a failed message.
//! - After an agent loses its network before anything has answered it, or for under 10 s without
//!   missing a router's ping: whether a target was really down, if its outage begins within about a
//!   minute of a lost probe.
//! - After a target is paused or removed: how soon its results are shown, while the board has none
//!   for it.
//! - After an edit makes an agent record results that it was holding back: whether those are stored
//!   once, and whether the board shows that target's earlier results instead.
//! - After a manager stops while its clock is wrong: results from before the fleet next recovers
//!   may keep that error, but no other.
//! - After a manager is restored: gaps in place of earlier records, whether those return under
//!   their epoch or a fork of it, and alerts sent since the backup. If the agent is restored too,
//!   a fork's records may return under its parent.
//! - After a manager loses a history file: that run's records, from the file's first until 30 s
//!   after the loss, and the audit's count of its missing records.
//! - After an agent loses power, or is killed while its disk fails: its records of the last 30 s,
//!   or from 30 s before a recent start or disk fault. After a power cut, also the last records of
//!   killed runs, which the simulated disk never writes by itself.
//! - After an agent is restored: its records since the backup.
//! - After an agent's spool file is damaged: that run's records, from the file's first until 30 s
//!   after the damage.
//! - After an agent is restored with its memory: that run's `vanished` gaps, and two versions of
//!   its records if the manager can't compare them.
//! - After the rest of a run is sent as a new run: its results may be stored twice if they can't be
//!   compared, and after a memory snapshot they may then be missing.
//! - After an agent is killed: its results of the last second.
//! - After a manager has acknowledged records: whether the agent later reports them as `deleted` or
//!   as `vanished`.
//! - After an agent stops while its disk fails, or within 10 s of the repair, and records a missed
//!   heartbeat within 30 s: whether that heartbeat was really down, until the fleet next recovers.
//! - After an agent's disk is full: summaries of its records until 30 s after the repair, provided
//!   that they account for the missing results.
//! - After a run starts with a small spool or history limit: summaries and deletions, provided that
//!   they account for the missing results of their run.
//! - After a gap in a history: the times of the following results, until the next clock record.
//!   Estimated times before it may be off by a later clock step in that run.
//! - After a boot from which the manager got no keepalive, got one only before a restore, or had no
//!   10 s with a working disk to save before it stopped: the times of its results. If the host had
//!   no clock, they may be off by 200 s. If the manager missed the next boot too, or a restore of
//!   the agent erased it, they may be off by the time until it next saw one, plus the error of a
//!   missed boot's clock.
//!
//! The checks never cover the hostile agent's history, the alert state of a flapping target or of
//! one whose dependency is down, or delays on a link that is slow or has been up for less than 30
//! s. Acknowledgements may also be late while a manager's disk is slow or failing, or while it
//! fetches earlier runs. Three combinations of faults are never injected: a stop after a failed
//! fsync, a broken disk in a manager with a small history limit, and two agents without a network.

mod alerts;
mod end;
mod exactly_once;
mod latency;
mod losses;
mod lost_probes;
mod stored;
mod times;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::sync::Arc;

pub use alerts::Delivery;
use alerts::Notified;
use exactly_once::{AgentResults, Counts};
use losses::{Losses, RecordTimes, SYNCED_WITHIN, WRITTEN_WITHIN};
use lost_probes::LostProbes;
use stored::stored_last;
use times::Times;
pub use times::clock_error_ms;

use super::devices::is_device;
use super::extremes::{HOSTILE, HOSTILE_ID};
use super::fleet::Fleet;
use super::host::Host;
use super::operator::{JOB, first_name, number};
use crate::agent::simulated::SimAgent;
use crate::base::json;
use crate::config;
use crate::fleet::KeyRule;
use crate::link::protocol::{self, Message};
use crate::manager::command::audit::{self, EpochAudit};
use crate::manager::evaluate::health::State;
use crate::manager::fleet_file;
use crate::manager::gate::Rule;
use crate::manager::simulated::{RowState, SimManager};
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::replay;
use crate::manager::store::run_log::{self, Runs};
use crate::model::alert::{AlertEvent, Condition, Notification as Alert, Subject};
use crate::model::heartbeat::SecretHash;
use crate::model::record::{self, Body, GapReason, Record};
use crate::model::{ContentHash, Epoch, Mono, Name, Sample, Target, Wall, micros};
use crate::sys::journal::{DamagedLines, SegmentHeader};
use crate::sys::{clock, files};

/// A violated invariant, and the log of the events that led to it.
#[derive(Debug)]
pub struct Violation {
    text: String,
    log: Vec<String>,
}

impl Violation {
    pub fn new(text: String, log: Vec<String>) -> Violation {
        Violation { text, log }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n  {}\n{}", self.text, self.log.join("\n  "), self.text)
    }
}

/// The last acknowledged sequence number, by manager and epoch.
type Acked = BTreeMap<(usize, Epoch), u64>;

/// The expected state of an agent at its last backup.
#[derive(Debug, Clone, Default)]
struct AgentPast {
    at: Mono,
    known: BTreeSet<usize>,
}

#[derive(Debug, Clone, Default)]
struct AgentTruth {
    /// The managers that the agent knows.
    known: BTreeSet<usize>,
    /// When each manager first connected.
    met: BTreeMap<usize, Mono>,
    made: AgentResults,
    /// The last sequence number of each epoch at the previous check.
    held: BTreeMap<Epoch, u64>,
    /// The records that the agent may have lost, even if it had announced them.
    lost: Losses,
    /// The last records of killed runs. A real host writes them within seconds, but the simulated
    /// disk doesn't, so a later power cut can lose them.
    never_synced: Losses,
    /// The time before which all its other records are durable.
    synced_until: Mono,
    /// When its disk was last short of space. It may have summarised earlier successful results.
    full_at: Option<Mono>,
    started_at: Mono,
    /// The epoch of its current run.
    current: Option<Epoch>,
    backup: Option<AgentPast>,
    /// The hash and the number of targets of each configuration that the agent may have received.
    published: BTreeMap<ContentHash, usize>,
    /// The targets of those configurations, without the heartbeat's secret.
    assigned: Vec<Vec<Target>>,
}

#[derive(Debug, Clone, Default)]
struct ManagerTruth {
    notified: Notified,
    /// Whether the manager was restored from a backup.
    is_restored: bool,
    /// The records that a restore or the removal of a file may have taken from the manager.
    lost: Losses,
    /// If history files were removed, the last sequence number of each run at that time, according
    /// to the run logs.
    run_ends_at_loss: Option<BTreeMap<Epoch, u64>>,
    backup: Option<ManagerPast>,
}

/// The expected state of a manager at its last backup.
#[derive(Debug, Clone)]
struct ManagerPast {
    acked: Acked,
    notified: Notified,
}

/// The true state of the fleet, against which the programs are checked.
pub struct Truth {
    /// Whether each target answers.
    pub up: Vec<bool>,
    /// Whether each target has ever been down.
    pub was_down: Vec<bool>,
    /// Whether a check-in that the agent couldn't save has counted as missed, since the last calm.
    pub has_lost_check_in: bool,
    pub lost_probes: LostProbes,
    /// The text of the valid fleet file.
    pub fleet: String,
    /// Every secret that a manager has issued for the heartbeat. Its job calls all their URLs.
    pub secrets: BTreeSet<String>,
    agents: Vec<AgentTruth>,
    managers: Vec<ManagerTruth>,
    /// The checksums of the lines sent to each manager, indexed by sequence number. A record has
    /// several if the agent was rolled back and the manager lacked the earlier version.
    lines: BTreeMap<(usize, Epoch), Vec<Vec<u32>>>,
    /// The agent of each epoch.
    owner: BTreeMap<Epoch, usize>,
    acked: Acked,
    /// The highest number ever acknowledged, even if the manager has since lost those records.
    acked_ever: Acked,
    /// The lowest position that each manager has given for each epoch in its latest session. It is 0
    /// if its disk failed.
    resumed: Acked,
    /// The last record of each epoch that an agent has reported to each running manager.
    announced: Acked,
    /// The epochs that a rollback has forked, by manager.
    forgotten: BTreeSet<(usize, Epoch)>,
    /// Whether the spool limit is so small that agents summarise and drop records.
    has_small_spool: bool,
    record_times: RecordTimes,
    pub times: Times,
}

type CheckResult = Result<(), String>;

impl Truth {
    /// With `has_small_spool`, agents may summarise and drop records.
    pub fn new(agents: usize, managers: usize, targets: usize, has_small_spool: bool) -> Truth {
        Truth {
            up: vec![true; targets],
            was_down: vec![false; targets],
            has_lost_check_in: false,
            lost_probes: LostProbes::default(),
            fleet: String::new(),
            secrets: BTreeSet::new(),
            agents: vec![AgentTruth::default(); agents],
            managers: vec![ManagerTruth::default(); managers],
            lines: BTreeMap::new(),
            owner: BTreeMap::new(),
            acked: Acked::new(),
            acked_ever: Acked::new(),
            resumed: Acked::new(),
            announced: Acked::new(),
            forgotten: BTreeSet::new(),
            has_small_spool,
            record_times: RecordTimes::default(),
            times: Times::default(),
        }
    }

    /// Records the configurations that agents may receive from now on.
    pub fn publish(&mut self, path: &Path, agents: &[Host<SimAgent>]) {
        let fleet = fleet_file::check(path, KeyRule::Required).expect("a fleet file that is right");
        for (truth, host) in self.agents.iter_mut().zip(agents) {
            truth.assigned.push(fleet.targets_to_send(&host.name, &|_| None));
        }
    }

    /// Returns the number of targets in the configuration `hash` of agent `a`, or `None` if it was
    /// never published.
    fn published(&mut self, a: usize, hash: ContentHash) -> Option<usize> {
        let agent = &mut self.agents[a];
        for targets in agent.assigned.iter_mut().rev() {
            if agent.published.contains_key(&hash) {
                break;
            }
            let secret_hashes = self.secrets.iter().map(|secret| Some(SecretHash::of(secret)));
            for secret_hash in secret_hashes.chain([None]) {
                for target in targets.iter_mut() {
                    if let Some(job) = Arc::make_mut(&mut target.settings).kind.check_in_settings()
                    {
                        *job.secret_hash = secret_hash;
                    }
                }
                let hash = protocol::content_hash(&config::agent_config_json(targets));
                agent.published.insert(hash, targets.len());
            }
        }
        agent.published.get(&hash).copied()
    }

    /// Records that agent `a` has connected to manager `m`.
    pub fn knows(&mut self, a: usize, m: usize) {
        self.agents[a].known.insert(m);
        self.resumed.retain(|(by, epoch), _| *by != m || self.owner.get(epoch) != Some(&a));
        self.agents[a].met.entry(m).or_insert(clock::mono());
    }

    /// Adds results that agent `a` has recorded.
    pub fn records(&mut self, a: usize, results: Vec<Sample>) {
        let agent = &mut self.agents[a];
        agent.made.add(results, agent.current.expect("a running agent"), clock::mono());
    }

    /// Adds a result that agent `a` has sent in a period that a rollback erases.
    pub fn records_erased(&mut self, a: usize, result: Sample) {
        self.agents[a].made.add_erased(result);
    }

    /// Returns whether `losses` include record `seq` of `epoch`.
    fn is_among(&self, losses: &Losses, epoch: Epoch, seq: u64) -> bool {
        let run = self.record_times.run_of(epoch);
        let mut versions = self.record_times.erased_at(epoch, seq);
        losses.has(run, self.record_times.made_at(run, seq))
            || versions.any(|at| losses.has(run, at))
    }

    /// Returns the last record of `run` that manager `m` has acknowledged, under any of its epochs.
    fn acked_of_run(&self, m: usize, run: Epoch) -> u64 {
        let own = self.acked_ever.get(&(m, run));
        let forks =
            self.record_times.forks_of(run).filter_map(|fork| self.acked_ever.get(&(m, fork)));
        forks.chain(own).max().copied().unwrap_or(0)
    }

    /// Returns whether agent `a` may have summarised record `seq` of `epoch` for lack of space.
    fn may_summarise(&self, a: usize, epoch: Epoch, seq: u64) -> bool {
        let made = self.record_times.made_at(self.record_times.run_of(epoch), seq);
        self.has_small_spool || Some(made) <= self.agents[a].full_at
    }

    /// Checks the lines that agent `a` sends to manager `m`. Their records belong to `epoch`.
    pub fn check_agent_output(
        &mut self,
        a: usize,
        m: usize,
        output: &[u8],
        epoch: &mut Option<Epoch>,
    ) -> CheckResult {
        for line in output.split(|byte| *byte == b'\n').filter(|l| !l.is_empty()) {
            if line.starts_with(b"{\"msg\":\"epoch\"")
                && let Ok(Message::Epoch(of)) = Message::parse(line)
            {
                *epoch = Some(of);
                self.owner.insert(of, a);
            }
            if !line.starts_with(b"{\"seq\":") {
                continue;
            }
            let epoch = epoch.ok_or("a record is sent before its epoch")?;
            let record = Record::parse(line).map_err(|damage| {
                let line = String::from_utf8_lossy(line);
                format!("sent: {damage}: {line}")
            })?;
            if let Some(why) = record.body.gap_reason() {
                let record::SeqSpan { first, seq } = record.span();
                // Unless it was rolled back, an agent knows what it has sent in the current run, so
                // it sends each manager all of a summary or none of it.
                let is_cut =
                    matches!(record.body, Body::Gap { .. }) && why == GapReason::Summarised;
                let is_known =
                    self.agents[a].current == Some(epoch) && !self.forgotten.contains(&(m, epoch));
                if is_cut && is_known && !self.is_among(&self.managers[m].lost, epoch, first) {
                    return Err(format!(
                        "manager {m} is sent only part of summary {first}..{seq} of epoch {epoch} of agent {a}"
                    ));
                }
                // Acknowledged records may have been lost with a broken disk.
                let acked = self.acked_of_run(m, self.record_times.run_of(epoch));
                if why == GapReason::Vanished && acked >= seq {
                    continue;
                }
                self.check_gap(a, (epoch, first), why)
                    .map_err(|text| format!("gap {first}..{seq} of epoch {epoch}: {text}"))?;
                continue;
            }
            let at = record.seq as usize;
            // After an agent's rollback, nobody can detect a second version of a record if the
            // manager lacks the first or was rolled back too. A manager with a failing disk neither
            // compares nor stores records.
            let has_it = |acked: &u64| *acked >= record.seq;
            let has_it = self.acked_ever.get(&(m, epoch)).is_some_and(has_it);
            let compares = self.resumed.get(&(m, epoch)).is_some_and(|seq| *seq > 0);
            let is_known =
                has_it && compares && !self.is_among(&self.managers[m].lost, epoch, record.seq);
            let is_unknown = self.forgotten.contains(&(m, epoch)) && !is_known;
            let lines = self.lines.entry((m, epoch)).or_default();
            lines.resize(lines.len().max(at + 1), Vec::new());
            let check = crate::base::crc32::crc32(line);
            if lines[at].contains(&check) {
                continue;
            }
            if !lines[at].is_empty() && !is_unknown {
                return Err(format!("record {at} of epoch {epoch} had other content before"));
            }
            lines[at].push(check);
        }
        Ok(())
    }

    /// Checks that a fault explains why agent `a` sends a gap that starts at record `first`.
    fn check_gap(&self, a: usize, (epoch, first): (Epoch, u64), why: GapReason) -> CheckResult {
        let lost = &self.agents[a].lost;
        let fine = match why {
            // This is checked if the manager stores the gap, because it may have the records.
            GapReason::Deleted => true,
            GapReason::Disk => false,
            GapReason::Damaged => lost.has_file_of(self.record_times.run_of(epoch)),
            GapReason::Summarised => self.may_summarise(a, epoch, first),
            GapReason::Vanished => self.is_among(lost, epoch, first),
        };
        if fine { Ok(()) } else { Err(format!("no fault explains the reason {}", why.as_str())) }
    }

    /// Records the acknowledgements in the lines that manager `m` sends.
    pub fn record_manager_output(&mut self, m: usize, output: &[u8]) -> CheckResult {
        for line in output.split(|byte| *byte == b'\n').filter(|l| !l.is_empty()) {
            // To an agent, a `resume` acknowledges everything up to its numbers.
            let acks = match Message::parse(line) {
                Ok(Message::Ack { epoch, seq }) => vec![(epoch, seq)],
                Ok(Message::Resume(cursors)) => {
                    let output = cursors.into_iter().map(|cursor| (cursor.epoch, cursor.seq));
                    let output = output.collect::<Vec<_>>();
                    // An agent that was told to start from zero compares nothing in that session.
                    for (epoch, seq) in &output {
                        let lowest = self.resumed.entry((m, *epoch)).or_insert(*seq);
                        *lowest = (*lowest).min(*seq);
                    }
                    output
                }
                _ => Vec::new(),
            };
            for (epoch, seq) in acks {
                for acked in [&mut self.acked, &mut self.acked_ever] {
                    let before = acked.entry((m, epoch)).or_default();
                    *before = seq.max(*before);
                }
            }
        }
        Ok(())
    }

    /// Records the sequence numbers that an agent announces to manager `m` in a keepalive.
    pub fn record_manager_input(&mut self, m: usize, line: &[u8]) {
        if !line.starts_with(b"{\"msg\":\"beat\"") {
            return;
        }
        if let Ok(Message::Beat { status: Some(status), .. }) = Message::parse(line) {
            for range in status.epochs {
                let announced = self.announced.entry((m, range.epoch)).or_default();
                *announced = range.last.max(*announced);
            }
            status.forks.iter().for_each(|fork| self.record_times.add_fork(fork));
            let has = |of| self.acked_ever.get(&(m, of)).copied().unwrap_or(0);
            for fork in status.forks.iter().filter(|fork| fork.after < has(fork.of)) {
                let announced = self.announced.entry((m, fork.of)).or_default();
                *announced = fork.after.min(*announced);
            }
        }
    }

    /// Records that manager `m` knows of records in this epoch that a rollback has erased, up to
    /// number `last`.
    pub fn forgets(&mut self, m: usize, epoch: Epoch, last: u64) {
        self.record_times.add_erased(epoch, last);
        self.forgotten.insert((m, epoch));
    }

    /// Records that manager `m` has stopped, and lost the state that it had not saved.
    pub fn manager_stopped(&mut self, m: usize) {
        self.announced.retain(|(of, _), _| *of != m);
        self.managers[m].notified.forget_unsaved();
        self.times.forget_unsaved(m);
    }

    /// Fails if a manager ends a session for a reason that only a bug can cause.
    pub fn check_manager_close(text: &str) -> CheckResult {
        let bad = [
            "came after",
            "record:",
            "neither gap",
            "only managers send",
            "its epoch",
            "it waited",
        ];
        match bad.iter().find(|bad| text.contains(*bad)) {
            Some(_) => Err(format!("a manager ends its session: {text}")),
            None => Ok(()),
        }
    }

    /// Fails if an agent ends a session for a reason that only a bug can cause.
    pub fn check_agent_close(text: &str) -> CheckResult {
        let bad = ["acknowledged", "only agents send", "in another manager's name", "its hash"];
        match bad.iter().find(|bad| text.contains(*bad)) {
            Some(_) => Err(format!("an agent ends its session: {text}")),
            None => Ok(()),
        }
    }

    /// Checks an alert that manager `m` tries to deliver. A target that has always responded must
    /// never be reported as down, whatever happened to agents and managers.
    pub fn notify(&mut self, m: usize, message: &Alert, delivery: Delivery) -> CheckResult {
        let was_down = |name: &Name, began| {
            number(name).is_none_or(|t| {
                self.was_down[t]
                    || (t == JOB && self.has_lost_check_in)
                    || self.lost_probes.may_cause(t, began)
            })
        };
        let is_wrong = |event: &&AlertEvent| {
            let is_outage = event.is.condition == Condition::Down || event.is_past();
            is_outage
                && matches!(&event.subject, Subject::Target(name) if !was_down(name, event.began()))
        };
        if let Some(wrong) = message.events.iter().find(is_wrong) {
            return Err(format!("manager {m}: it was never down: {}", wrong.text));
        }
        self.managers[m].notified.tried(message, delivery)
    }

    /// Records that agent `a` has stopped. A power cut may lose any records that were not synced,
    /// and records that the disk `refused` are always lost. Otherwise, only the most recent ones
    /// may be lost.
    pub fn agent_stopped(&mut self, a: usize, power: bool, refused: bool) {
        let agent = &mut self.agents[a];
        agent.made.crash(clock::mono());
        let current = agent.current.take();
        let in_time = Mono(clock::mono().0.saturating_sub(micros(WRITTEN_WITHIN)));
        if refused || power {
            agent.lost.add_since(agent.synced_until);
        }
        if power {
            agent.lost.append(&mut agent.never_synced);
        }
        if let Some(run) = current {
            agent.never_synced.add_since(agent.synced_until);
            let held = agent.held.entry(run).or_default();
            *held = self.record_times.last_before(run, in_time).unwrap_or(0).max(*held);
            self.record_times.end(run);
        }
    }

    /// Records that agent `a`, which runs on `host`, has reached sequence number `last`.
    pub fn agent_records(&mut self, a: usize, last: u64, host: &Host<SimAgent>) {
        let (now, agent) = (clock::mono(), &mut self.agents[a]);
        self.record_times.add(agent.current.expect("a running agent"), last);
        let works_since = agent.started_at.max(host.disk_repaired_at);
        if host.disk_fails_until.is_none() && works_since.after(SYNCED_WITHIN) <= now {
            agent.synced_until = Mono(now.0 - micros(SYNCED_WITHIN));
        } else if agent.full_at >= Some(agent.synced_until) {
            // The shortage lasts until the agent has caught up.
            agent.full_at = Some(now);
        }
    }

    /// Records that agent `a` has started a new run.
    pub fn agent_starts(&mut self, a: usize, epoch: Epoch) {
        self.agents[a].current = Some(epoch);
        self.agents[a].started_at = clock::mono();
    }

    /// Records that a fault has removed or damaged a spool file of agent `a`.
    pub fn spool_damaged(&mut self, a: usize, file: &Path) {
        if let Some((run, first)) = segment_start(file) {
            self.agents[a].lost.add_file(run, self.record_times.made_at(run, first));
        }
    }

    /// Records that manager `m` has started. It may not know that its last alert arrived.
    pub fn manager_started(&mut self, m: usize) {
        self.managers[m].notified.mark_latest_uncertain();
    }

    /// Records that manager `m` has had the chance to save which alerts it has sent.
    pub fn alerts_saved(&mut self, m: usize) {
        self.managers[m].notified.mark_saved();
    }

    /// Records that the disk of agent `a` is full.
    pub fn agents_disk_filled(&mut self, a: usize) {
        self.agents[a].full_at = Some(clock::mono());
    }

    pub fn agent_backed_up(&self, a: usize) -> bool {
        self.agents[a].backup.is_some()
    }

    pub fn back_up_agent(&mut self, a: usize) {
        let known = self.agents[a].known.clone();
        self.agents[a].backup = Some(AgentPast { at: clock::mono(), known });
    }

    pub fn agent_rolled_back(&mut self, a: usize) {
        let agent = &mut self.agents[a];
        if let Some(past) = &agent.backup {
            agent.known = past.known.clone();
            agent.lost.add_since(past.at);
            self.times.roll_back_agent(a, past.at);
            let epochs = self.owner.iter().filter(|(_, owner)| **owner == a);
            self.record_times.undo_forks(epochs.map(|(epoch, _)| *epoch));
        }
    }

    pub fn manager_backed_up(&self, m: usize) -> bool {
        self.managers[m].backup.is_some()
    }

    pub fn back_up_manager(&mut self, m: usize) {
        let of_it = self.acked.iter().filter(|((of, _), _)| *of == m);
        let acked = of_it.map(|(key, seq)| (*key, *seq)).collect();
        let manager = &mut self.managers[m];
        manager.backup = Some(ManagerPast { acked, notified: manager.notified.clone() });
        self.times.back_up(m);
    }

    pub fn is_rolled_back(&self, m: usize) -> bool {
        self.managers[m].is_restored
    }

    /// Records that a history file of manager `m` was removed. Acknowledged records may be lost,
    /// but the run logs still show where each run ended.
    pub fn manager_lost_file(&mut self, m: usize, data: &Path, file: &Path) {
        let manager = &mut self.managers[m];
        if let Some((epoch, first)) = segment_start(file) {
            let run = self.record_times.run_of(epoch);
            let made = self.record_times.made_at(run, first);
            manager
                .lost
                .add_file(run, self.record_times.erased_at(epoch, first).fold(made, Mono::min));
        }
        let ends = manager.run_ends_at_loss.get_or_insert_default();
        let ids = run_log::agents(data).unwrap_or_default().into_iter();
        for id in ids.filter(|id| *id != HOSTILE_ID) {
            if let Ok((runs, _)) = Runs::read(&run_log::path(data, id)) {
                let runs = runs.oldest_first().into_iter();
                ends.extend(runs.map(|run| (run.run, run.end.last)));
            }
        }
    }

    pub fn manager_rolled_back(&mut self, m: usize) {
        let manager = &mut self.managers[m];
        let Some(past) = manager.backup.clone() else {
            return;
        };
        manager.is_restored = true;
        manager.lost.add_since(Mono(0));
        // The run logs were restored too.
        manager.run_ends_at_loss = manager.run_ends_at_loss.take().map(|_| BTreeMap::new());
        // The manager knows only the alerts from before the backup, and resends the one that was in
        // flight.
        manager.notified = past.notified;
        self.acked.retain(|(of, _), _| *of != m);
        self.acked.extend(past.acked);
        self.times.roll_back(m);
    }
}

/// Returns the epoch and the first sequence number of a segment file.
fn segment_start(file: &Path) -> Option<(Epoch, u64)> {
    let (_, epoch, first) = SegmentHeader::parse_name(file.file_name()?.to_str()?)?;
    Some((epoch, first))
}

impl Fleet {
    /// Checks that no agent has lost or deleted records that one of its managers may lack, and that
    /// each uses a whole configuration.
    pub(crate) fn check_agents(&mut self) -> CheckResult {
        for (a, host) in self.agents.iter().enumerate() {
            let Some(agent) = &host.program else { continue };
            let truth = &self.truth.agents[a];
            let is_lost = |epoch, seq| self.truth.is_among(&truth.lost, epoch, seq);
            let ranges = agent.ranges();
            let acked = |m: usize, epoch| self.truth.acked_ever.get(&(m, epoch)).copied();
            let lacking = |epoch: Epoch, through: u64| {
                let lacking = |m: &&usize| self.truth.acked_of_run(**m, epoch) < through;
                truth.known.iter().find(lacking).copied()
            };
            let has_small_spool = self.truth.has_small_spool;
            // A small spool may drop its oldest records.
            let known = truth.known.iter().filter(|_| !has_small_spool);
            for m in known.copied() {
                let held = agent.ranges_for(&self.managers[m].name).into_iter();
                for (range, (run, after)) in held {
                    let (epoch, first) = (range.epoch, range.first);
                    let needed = acked(m, epoch).unwrap_or(0).max(after) + 1;
                    // A fork may be so new that no keepalive has named its run yet.
                    let is_excused = |seq| is_lost(epoch, seq) || is_lost(run, seq);
                    if needed < first && !is_excused(needed) && !is_excused(first - 1) {
                        return Err(format!(
                            "agent {a} holds epoch {epoch} from {first} on, and manager {m} may lack what is before: it has acknowledged {:?}",
                            acked(m, epoch)
                        ));
                    }
                }
            }
            for (epoch, last) in &truth.held {
                let found = ranges.iter().find(|r| r.epoch == *epoch);
                let short = found.is_none_or(|r| r.last < *last) && !is_lost(*epoch, *last);
                if let (true, Some(m)) = (short, lacking(*epoch, *last)) {
                    return Err(format!(
                        "agent {a} held epoch {epoch} up to {last}, now {found:?}, and manager {m} may lack it"
                    ));
                }
            }
            if let Some(hash) = agent.config() {
                let rows = self.truth.published(a, hash);
                if rows != Some(agent.rows()) {
                    let probed = agent.rows();
                    return Err(format!("agent {a} probes {probed} targets of {rows:?}"));
                }
            }
            let held = ranges.iter().map(|r| (r.epoch, r.last)).collect();
            self.truth.agents[a].held = held;
        }
        Ok(())
    }

    /// Checks, before manager `m` starts, that its disk has everything that it has acknowledged.
    pub(crate) fn check_histories(&mut self, m: usize) -> CheckResult {
        let last = stored_last(&self.managers[m].dir)?;
        let lost = &self.truth.managers[m].lost;
        for ((_, epoch), acked) in self.truth.acked.iter().filter(|((of, _), _)| *of == m) {
            let holds = last.get(epoch).copied().unwrap_or(0);
            let has_lost_file = lost.has_file_of(self.truth.record_times.run_of(*epoch));
            if holds < *acked && !(has_lost_file && self.truth.is_among(lost, *epoch, *acked)) {
                return Err(format!(
                    "manager {m} acknowledged epoch {epoch} up to {acked} and holds {holds}"
                ));
            }
        }
        Ok(())
    }

    /// Checks, just after manager `m` has started, that its receivers are not ahead of the saved
    /// outages. They would skip the next outages, which get numbers that they regard as reported.
    pub(crate) fn check_outage_numbers(&self, m: usize) -> CheckResult {
        let host = &self.managers[m];
        let saved_number = |file: &str| {
            let text = files::read_bounded(&host.dir.join(file), 1 << 24).ok()?;
            let line = text.split(|byte| *byte == b'\n').next()?;
            json::parse(line).ok()?.field::<Option<u64>>("ended").ok()?
        };
        let saved = saved_number("events.spare").or(saved_number("events.json")).unwrap_or(0);
        let notified = host.program.as_ref().map_or(0, SimManager::last_notified_outage);
        if notified > saved {
            return Err(format!(
                "manager {m} has saved {saved} past outages, but its receiver is at number {notified}"
            ));
        }
        Ok(())
    }

    /// Whether the fleet has recovered: all agents are connected and configured, and all their
    /// records are fetched.
    pub(crate) fn has_recovered(&self) -> bool {
        self.recovery_problems().next().is_none()
    }

    /// Describes how the fleet has not recovered yet.
    pub(crate) fn describe_recovery(&self) -> String {
        let all: Vec<String> = self.recovery_problems().collect();
        format!("in a calm: {}", all.join("; "))
    }

    fn recovery_problems(&self) -> impl Iterator<Item = String> {
        let pairs =
            (0..self.managers.len()).flat_map(|m| (0..self.agents.len()).map(move |a| (m, a)));
        pairs.filter_map(|(m, a)| {
            let manager = match &self.managers[m].program {
                Some(manager) => manager,
                None => return Some(format!("manager {m} does not run")),
            };
            // Agents get their configurations from the first manager.
            let lacks = manager.lacks_of(&self.agents[a].name, m == 0);
            lacks.map(|lacks| format!("manager {m} of agent {a}: {lacks}"))
        })
    }

    /// Returns the targets whose recovery has to wait, each with its manager.
    pub(crate) fn damped_targets(&self) -> Vec<(usize, Name)> {
        let mut damped = Vec::new();
        for (m, host) in self.managers.iter().enumerate() {
            host.enter();
            let verdicts = host.program.iter().flat_map(SimManager::verdicts);
            damped.extend(verdicts.filter(|verdict| verdict.2).map(|verdict| (m, verdict.0)));
        }
        damped
    }

    /// Returns whether a target is down, and still reported as up because its outage is a repeat.
    pub(crate) fn has_unannounced_repeat(&self) -> bool {
        self.managers.iter().zip(&self.truth.managers).any(|(host, truth)| {
            host.enter();
            host.program.iter().any(|manager| {
                manager.verdicts().into_iter().any(|(target, state, _)| {
                    state == State::Down
                        && truth.notified.state(&Subject::Target(first_name(&target))) == "up"
                        && manager.is_held_by(&Subject::Target(target), Rule::Unsteady)
                })
            })
        })
    }

    /// Returns whether the target `name` is down together with its dependency.
    fn is_hidden(&self, name: &Name) -> bool {
        let is_dependency_down = !self.truth.up[0] && !self.operator.is_paused(0);
        is_dependency_down
            && number(name).is_some_and(|t| self.operator.depends(t) && !self.truth.up[t])
    }

    /// Returns whether a target that is down still has time to return after its dependency's outage.
    pub(crate) fn has_target_in_grace(&self) -> bool {
        self.managers.iter().any(|host| {
            host.enter();
            let Some(manager) = &host.program else { return false };
            manager.rows().into_iter().any(|(target, _, state)| match state {
                // The dependency has returned, or was paused or taken from the target.
                State::Unreachable => !self.is_hidden(&target),
                // The target has failed just after the dependency's return.
                State::Down => {
                    number(&target).is_some_and(|t| self.operator.depends(t))
                        && manager.is_held_by(&Subject::Target(target), Rule::Grace)
                }
                _ => false,
            })
        })
    }

    /// Checks that each manager has the right states, and has sent the right alerts. Those of the
    /// targets that were `damped` a moment ago may still be on their way.
    pub(crate) fn check_calm(&mut self, damped: &[(usize, Name)]) -> CheckResult {
        self.check_agents()?;
        self.truth.times.recovered();
        self.truth.has_lost_check_in = false;
        for (m, host) in self.managers.iter().enumerate() {
            host.enter();
            let Some(manager) = &host.program else {
                continue;
            };
            let is_up = |name: &Name| self.truth.up[number(name).expect("one of the operator's")];
            let is_paused = |name: &Name| number(name).is_some_and(|t| self.operator.is_paused(t));
            for agent in &self.agents {
                let ours = manager.now();
                agent.enter();
                let theirs = clock::wall();
                host.enter();
                let known = manager.clock_offset_ms(&agent.name).unwrap_or(0);
                let off = theirs.0 as i64 - ours.0 as i64 - known;
                // To a manager, a late keepalive looks like a slow clock. Keepalives may be 30 s
                // late, and are sent only every 10 s.
                if !(-41_000..=8_000).contains(&off) {
                    let name = &agent.name;
                    return Err(format!(
                        "manager {m} takes the clock of {name} to be {known} ms ahead, {off} less than it is"
                    ));
                }
            }
            let of_ours =
                |(target, agent, _): &RowState| agent.as_str() != HOSTILE && !is_device(target);
            for (target, agent, state) in manager.rows().into_iter().filter(of_ours) {
                let due = is_up(&target);
                let is_right = match state {
                    _ if is_paused(&target) => state == State::Unknown,
                    State::Unreachable => self.is_hidden(&target),
                    _ => (state == State::Up) == due && (state == State::Down) != due,
                };
                if !is_right {
                    let is = state.as_str();
                    return Err(format!("manager {m}: {target} is {is} by {agent}, up: {due}"));
                }
            }
            let ours = |(target, ..): &(Name, State, bool)| {
                number(target).is_some() && (is_paused(target) || !self.is_hidden(target))
            };
            for (target, state, is_damped) in manager.verdicts().into_iter().filter(ours) {
                let due = is_up(&target);
                let notified = &self.truth.managers[m].notified;
                let subject = Subject::Target(first_name(&target));
                let reported = notified.state(&subject);
                // A manager can't correct an alert that it doesn't know it has sent, and doesn't
                // report the removal or pause of a target whose alert may not have arrived.
                let is_withdrawn = number(&target).is_some_and(|t| self.operator.was_withdrawn(t));
                let is_unknown = notified.is_forgotten(&subject)
                    || (is_withdrawn && notified.is_unanswered(&subject));
                if is_paused(&target) {
                    if reported != "up" && !is_unknown {
                        return Err(format!("manager {m}: {target} is paused, and {reported}"));
                    }
                    continue;
                }
                // A target that keeps failing is reported once, until it is steady.
                let is_flapping =
                    is_damped || reported == "flapping" || damped.contains(&(m, target.clone()));
                let is_right = is_flapping || is_unknown || (reported == "up") == due;
                if (state == State::Up) != due || !is_right {
                    let is = state.as_str();
                    return Err(format!(
                        "manager {m}: {target} is {is}, reported as {reported}, up: {due}"
                    ));
                }
            }
        }
        Ok(())
    }
}
