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

mod alerts;
mod end;
mod exactly_once;
mod latency;
mod stored;
mod times;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::path::Path;

pub use alerts::Fate;
use alerts::Notified;
use exactly_once::{Counts, Made};
use latency::ACKED_WITHIN;
use stored::stored_last;
use times::Times;

use super::devices::is_device;
use super::extremes::{HOSTILE, HOSTILE_ID};
use super::fleet::Fleet;
use super::host::Host;
use super::operator::{first_name, number};
use crate::agent::simulated::{FLUSH_DEFAULT, SimAgent};
use crate::base::json;
use crate::manager::command::audit::{self, EpochAudit};
use crate::manager::evaluate::health::State;
use crate::manager::fleet_file;
use crate::manager::simulated::RowState;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::replay;
use crate::manager::store::run_log::{self, Runs};
use crate::model::alert::{AlertEvent, Condition, Notification as Alert, Subject};
use crate::model::config::{self, KeyRule};
use crate::model::record::{self, Body, GapReason, Record};
use crate::model::{ContentHash, Epoch, Mono, Name, Sample, Wall};
use crate::net::link::protocol::{self, EpochRange, Message};
use crate::sys::clock;
use crate::sys::files;
use crate::sys::journal::{DamagedLines, SegmentHeader};

/// What did not hold, and the log of what happened before.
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

/// The last record of each epoch that each manager has, as far as it has said so.
type Acked = BTreeMap<(usize, Epoch), u64>;

/// What was known of an agent at its last backup.
#[derive(Debug, Clone, Default)]
struct AgentPast {
    known: BTreeSet<usize>,
}

#[derive(Debug, Clone, Default)]
struct AgentTruth {
    /// The managers that it knows.
    known: BTreeSet<usize>,
    /// When it met each manager first.
    met: BTreeMap<usize, Mono>,
    made: Made,
    /// The last number of each epoch that it had at the last check.
    held: BTreeMap<Epoch, u64>,
    /// The last number of its current run, and when it came. Earlier ones may be there, too.
    recorded: VecDeque<(Mono, u64)>,
    /// Whether it may have lost records that it had reported.
    lossy: bool,
    /// Its disk has been full. So it may have summarised good results.
    was_full: bool,
    /// Whether a fault has removed or damaged files of its spool.
    robbed: bool,
    /// The epoch of its current run.
    current: Option<Epoch>,
    backup: Option<AgentPast>,
    /// The configurations that it may have: their hashes, and how many targets each has.
    published: BTreeMap<ContentHash, usize>,
}

#[derive(Debug, Clone, Default)]
struct ManagerTruth {
    notified: Notified,
    /// Somebody has set its clock. So it may take results of different times for simultaneous.
    clock_was_set: bool,
    /// Whether it was restored from a backup or lost files. Then it may lack records that agents
    /// have deleted.
    rolled_back: bool,
    /// If files of its histories were removed: where each run ended then, according to its lists
    /// of runs.
    robbed_at: Option<BTreeMap<Epoch, u64>>,
    /// Runs of which a file was removed. They are not checked when it starts, as an
    /// acknowledgement may have been on its way.
    robbed_of: BTreeSet<Epoch>,
    backup: Option<ManagerPast>,
}

/// What was known of a manager at its last backup.
#[derive(Debug, Clone)]
struct ManagerPast {
    acked: Acked,
    notified: Notified,
}

/// What the simulation knows of the fleet, to compare it with what the programs say.
pub struct Truth {
    /// Whether each target answers.
    pub up: Vec<bool>,
    /// Whether it ever did not.
    pub was_down: Vec<bool>,
    /// The right fleet file.
    pub fleet: String,
    agents: Vec<AgentTruth>,
    managers: Vec<ManagerTruth>,
    /// By number, the checksums of each record's line, as sent to each manager. There are several if the
    /// agent was put back and the manager did not have the earlier ones.
    lines: BTreeMap<(usize, Epoch), Vec<Vec<u32>>>,
    /// The agent of each epoch.
    owner: BTreeMap<Epoch, usize>,
    acked: Acked,
    /// The same, but never less than before: managers may have lost some of it since.
    acked_ever: Acked,
    /// What each manager said last of an epoch when a session began. It is 0 while its disk fails.
    resumed: Acked,
    /// The last record of each epoch that an agent has reported to each running manager.
    announced: Acked,
    /// Epochs of agents that were put back, by manager.
    forgotten: BTreeSet<(usize, Epoch)>,
    /// Whether agents have so little room that they summarise and drop records.
    little_room: bool,
    pub times: Times,
}

type Found = Result<(), String>;

impl Truth {
    /// With `little_room`, agents may summarise and drop records.
    pub fn new(agents: usize, managers: usize, targets: usize, little_room: bool) -> Truth {
        Truth {
            up: vec![true; targets],
            was_down: vec![false; targets],
            fleet: String::new(),
            agents: vec![AgentTruth::default(); agents],
            managers: vec![ManagerTruth::default(); managers],
            lines: BTreeMap::new(),
            owner: BTreeMap::new(),
            acked: Acked::new(),
            acked_ever: Acked::new(),
            resumed: Acked::new(),
            announced: Acked::new(),
            forgotten: BTreeSet::new(),
            little_room,
            times: Times::default(),
        }
    }

    /// Notes the configurations that agents may get from now on.
    pub fn publish(&mut self, path: &Path, agents: &[Host<SimAgent>]) {
        let fleet = fleet_file::check(path, KeyRule::Required).expect("a fleet file that is right");
        for (truth, host) in self.agents.iter_mut().zip(agents) {
            let targets = fleet.targets_for(&host.name);
            let hash = protocol::content_hash(&config::agent_config_json(&targets));
            truth.published.insert(hash, targets.len());
        }
    }

    /// Agent `a` has met manager `m`.
    pub fn knows(&mut self, a: usize, m: usize) {
        self.agents[a].known.insert(m);
        self.agents[a].met.entry(m).or_insert(clock::mono());
    }

    /// Agent `a` has recorded these results.
    pub fn records(&mut self, a: usize, results: Vec<Sample>) {
        self.agents[a].made.add(results, clock::mono());
    }

    /// Checks the lines that agent `a` sends to manager `m`. Their records belong to `epoch`.
    pub fn agent_says(
        &mut self,
        a: usize,
        m: usize,
        said: &[u8],
        epoch: &mut Option<Epoch>,
    ) -> Found {
        for line in said.split(|byte| *byte == b'\n').filter(|l| !l.is_empty()) {
            if !line.starts_with(b"{\"seq\":") {
                if let Ok(Message::Epoch(of)) = Message::parse(line) {
                    *epoch = Some(of);
                    self.owner.insert(of, a);
                }
                continue;
            }
            let epoch = epoch.ok_or("a record is sent before its epoch")?;
            let record = Record::parse(line).map_err(|damage| {
                let line = String::from_utf8_lossy(line);
                format!("sent: {damage}: {line}")
            })?;
            if let Some(why) = record.body.gap_reason() {
                let record::SeqSpan { first, seq } = record.span();
                // During a run, an agent knows what it has sent, unless it was put back. So each
                // manager gets all of a summary or nothing.
                let is_cut =
                    matches!(record.body, Body::Gap { .. }) && why == GapReason::Summarised;
                let is_known =
                    self.agents[a].current == Some(epoch) && !self.forgotten.contains(&(m, epoch));
                if is_cut && is_known && !self.managers[m].rolled_back {
                    return Err(format!(
                        "manager {m} is sent only part of summary {first}..{seq} of epoch {epoch} of agent {a}"
                    ));
                }
                // What a manager had acknowledged may be gone with a broken disk.
                let acked = self.acked_ever.get(&(m, epoch)).is_some_and(|acked| *acked >= seq);
                if why == GapReason::Vanished && acked {
                    continue;
                }
                self.gap_is_due(a, why)
                    .map_err(|text| format!("gap {first}..{seq} of epoch {epoch}: {text}"))?;
                continue;
            }
            let at = record.seq as usize;
            // If the agent was put back, and the manager does not have the other record, or was put
            // back, too, neither knows that there were two. While its disk fails, a manager does not
            // compare records, and stores none.
            let has_it = |acked: &u64| *acked >= record.seq;
            let has_it = self.acked_ever.get(&(m, epoch)).is_some_and(has_it);
            let compares = self.resumed.get(&(m, epoch)).is_some_and(|seq| *seq > 0);
            let is_known = has_it && compares && !self.managers[m].rolled_back;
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

    /// Whether agent `a` may send a gap with this reason.
    fn gap_is_due(&self, a: usize, why: GapReason) -> Found {
        let agent = &self.agents[a];
        let fine = match why {
            // All other managers have them, this one had them before a restore, or room was short.
            GapReason::Deleted => true,
            GapReason::Disk => false,
            GapReason::Damaged => agent.robbed,
            GapReason::Summarised => self.little_room || agent.was_full,
            GapReason::Vanished => agent.lossy,
        };
        if fine { Ok(()) } else { Err(format!("no fault explains the reason {}", why.as_str())) }
    }

    /// Notes what manager `m` acknowledges with these lines.
    pub fn manager_says(&mut self, m: usize, said: &[u8]) -> Found {
        for line in said.split(|byte| *byte == b'\n').filter(|l| !l.is_empty()) {
            // To an agent, a `resume` acknowledges everything up to its numbers.
            let acks = match Message::parse(line) {
                Ok(Message::Ack { epoch, seq }) => vec![(epoch, seq)],
                Ok(Message::Resume(cursors)) => {
                    let said = cursors.into_iter().map(|cursor| (cursor.epoch, cursor.seq));
                    let said = said.collect::<Vec<_>>();
                    self.resumed.extend(said.iter().map(|(epoch, seq)| ((m, *epoch), *seq)));
                    said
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

    /// Notes what an agent reports to manager `m` in a beat.
    pub fn manager_hears(&mut self, m: usize, line: &[u8]) {
        if !line.starts_with(b"{\"msg\":\"beat\"") {
            return;
        }
        if let Ok(Message::Beat { status: Some(status), .. }) = Message::parse(line) {
            for range in status.epochs {
                let announced = self.announced.entry((m, range.epoch)).or_default();
                *announced = range.last.max(*announced);
            }
            let has = |of| self.acked_ever.get(&(m, of)).copied().unwrap_or(0);
            for fork in status.forks.iter().filter(|fork| fork.after < has(fork.of)) {
                let announced = self.announced.entry((m, fork.of)).or_default();
                *announced = fork.after.min(*announced);
            }
        }
    }

    /// Manager `m` has heard of records of this epoch that the agent does not know any more.
    pub fn forgets(&mut self, m: usize, epoch: Epoch) {
        self.forgotten.insert((m, epoch));
    }

    /// Manager `m` has ended. It may forget what agents had reported.
    pub fn manager_stopped(&mut self, m: usize) {
        self.announced.retain(|(of, _), _| *of != m);
    }

    /// Fails if a manager ends a session for a reason that only a bug can cause.
    pub fn manager_may_end(text: &str) -> Found {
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

    /// The same for an agent.
    pub fn agent_may_end(text: &str) -> Found {
        let bad = ["acknowledged", "only agents send", "in another manager's name", "its hash"];
        match bad.iter().find(|bad| text.contains(*bad)) {
            Some(_) => Err(format!("an agent ends its session: {text}")),
            None => Ok(()),
        }
    }

    /// Checks an alert that manager `m` tries to deliver. Of a target that has always answered, there is
    /// nothing to report, whatever happened to agents and managers.
    pub fn notify(&mut self, m: usize, message: &Alert, fate: Fate) -> Found {
        let was_down = |name: &Name| number(name).is_none_or(|t| self.was_down[t]);
        let is_wrong = |event: &&AlertEvent| {
            let is_outage = event.is.condition == Condition::Down || event.is_past();
            let is_outage = is_outage && !self.managers[m].clock_was_set;
            is_outage && matches!(&event.subject, Subject::Target(name) if !was_down(name))
        };
        if let Some(wrong) = message.events.iter().find(is_wrong) {
            return Err(format!("manager {m}: it was never down: {}", wrong.text));
        }
        self.managers[m].notified.tried(message, fate)
    }

    /// Agent `a` was killed, or its `power` was cut: then it may have lost what was not durable. If
    /// its disk had `refused` records, these are lost in both cases. Otherwise it may have lost only
    /// the last moment.
    pub fn agent_stopped(&mut self, a: usize, power: bool, refused: bool) {
        let agent = &mut self.agents[a];
        agent.made.crash(clock::mono());
        let recorded = std::mem::take(&mut agent.recorded);
        if refused || power {
            agent.lossy = true;
            agent.held.clear();
            return;
        }
        let now = clock::mono();
        let mut in_time = recorded.iter().rev().filter(|(at, _)| at.after(FLUSH_DEFAULT) < now);
        if let (Some(epoch), Some((_, last))) = (agent.current, in_time.next()) {
            let held = agent.held.entry(epoch).or_default();
            *held = (*held).max(*last);
        }
    }

    /// Agent `a` has recorded so much in its current run. This must survive if it is killed later than
    /// [`FLUSH_DEFAULT`].
    pub fn agent_records(&mut self, a: usize, last: u64) {
        let (now, recorded) = (clock::mono(), &mut self.agents[a].recorded);
        if recorded.back().is_some_and(|(_, before)| *before == last) {
            return;
        }
        // Of those that are old enough, the latest is enough.
        while recorded.get(1).is_some_and(|(at, _)| at.after(ACKED_WITHIN) < now) {
            recorded.pop_front();
        }
        recorded.push_back((now, last));
    }

    /// Agent `a` begins a new run.
    pub fn agent_starts(&mut self, a: usize, epoch: Epoch) {
        self.agents[a].current = Some(epoch);
    }

    /// A fault has removed or damaged a file of agent `a`.
    pub fn agent_robbed(&mut self, a: usize) {
        self.agents[a].robbed = true;
        self.agents[a].lossy = true;
    }

    /// Manager `m` has started. It may not remember that its last alert arrived.
    pub fn manager_started(&mut self, m: usize) {
        self.managers[m].notified.doubt_latest();
    }

    /// Somebody has set the clock of manager `m`.
    pub fn clock_set(&mut self, m: usize) {
        self.managers[m].clock_was_set = true;
    }

    /// The disk of manager `m` fails. So the manager may forget which alerts it has sent.
    pub fn disk_failed(&mut self, m: usize) {
        self.managers[m].notified.forgetful = true;
    }

    /// The disk of agent `a` is full.
    pub fn agents_disk_filled(&mut self, a: usize) {
        self.agents[a].was_full = true;
    }

    pub fn agent_backed_up(&self, a: usize) -> bool {
        self.agents[a].backup.is_some()
    }

    pub fn back_up_agent(&mut self, a: usize) {
        let known = self.agents[a].known.clone();
        self.agents[a].backup = Some(AgentPast { known });
    }

    pub fn agent_rolled_back(&mut self, a: usize) {
        let agent = &mut self.agents[a];
        if let Some(past) = &agent.backup {
            agent.known = past.known.clone();
        }
        agent.held.clear();
        agent.lossy = true;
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
        self.managers[m].rolled_back
    }

    /// A file of manager `m`'s histories was removed. Records that it has acknowledged may be gone,
    /// but its lists of runs still know where each run ended.
    pub fn manager_lost_file(&mut self, m: usize, data: &Path, file: &Path) {
        let manager = &mut self.managers[m];
        let name = file.file_name().and_then(|name| name.to_str());
        let run = name.and_then(SegmentHeader::parse_name);
        manager.robbed_of.extend(run.map(|(_, epoch, _)| epoch));
        manager.rolled_back = true;
        let ends = manager.robbed_at.get_or_insert_default();
        let ids = run_log::agents(data).unwrap_or_default().into_iter();
        for id in ids.filter(|id| *id != HOSTILE_ID) {
            if let Ok((runs, _)) = Runs::read(&run_log::path(data, id)) {
                let runs = runs.oldest_first().into_iter();
                ends.extend(runs.map(|run| (run.run, run.end.last)));
            }
        }
        self.acked.retain(|(of, _), _| *of != m);
    }

    pub fn manager_rolled_back(&mut self, m: usize) {
        let manager = &mut self.managers[m];
        let Some(past) = manager.backup.clone() else {
            return;
        };
        manager.rolled_back = true;
        // Its lists of runs were restored, too.
        manager.robbed_at = manager.robbed_at.take().map(|_| BTreeMap::new());
        // It knows the alerts from before the backup. What was being delivered then is sent
        // again.
        manager.notified = past.notified;
        self.acked.retain(|(of, _), _| *of != m);
        self.acked.extend(past.acked);
        self.times.roll_back(m);
    }
}

impl Fleet {
    /// Checks that no agent has lost or deleted records that one of its managers may lack, and that
    /// each uses a whole configuration.
    pub fn look_at_agents(&mut self) -> Found {
        for (a, host) in self.agents.iter().enumerate() {
            let Some(agent) = &host.program else { continue };
            let truth = &self.truth.agents[a];
            if truth.robbed {
                continue;
            }
            let ranges = agent.ranges();
            let acked = |m: usize, epoch| self.truth.acked_ever.get(&(m, epoch)).copied();
            let lacking = |epoch: Epoch, through: u64| {
                let lacking = |m: &&usize| acked(**m, epoch).unwrap_or(0) < through;
                truth.known.iter().find(lacking).copied()
            };
            // After a power cut, or for lack of room, all records of a run may be gone. The agent
            // still knows where it ended.
            let little_room = self.truth.little_room;
            let may_go = truth.lossy || little_room;
            let gone = |range: &&EpochRange| may_go && range.first > range.last;
            // With little room, the oldest records may go.
            let known = truth.known.iter().filter(|_| !little_room);
            for m in known.copied() {
                let held = agent.ranges_for(&self.managers[m].name).into_iter();
                for (range, after) in held.filter(|(range, _)| !gone(&range)) {
                    let (epoch, first) = (range.epoch, range.first);
                    if acked(m, epoch).unwrap_or(0).max(after) < first - 1 {
                        return Err(format!(
                            "agent {a} holds epoch {epoch} from {first} on, and manager {m} may lack what is before: it has acknowledged {:?}",
                            acked(m, epoch)
                        ));
                    }
                }
            }
            for (epoch, last) in &truth.held {
                let found = ranges.iter().find(|r| r.epoch == *epoch);
                let short = found.is_none_or(|r| r.last < *last);
                if let (true, Some(m)) = (short, lacking(*epoch, *last)) {
                    return Err(format!(
                        "agent {a} held epoch {epoch} up to {last}, now {found:?}, and manager {m} may lack it"
                    ));
                }
            }
            if let Some(hash) = agent.config() {
                let rows = truth.published.get(&hash);
                if rows != Some(&agent.rows()) {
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
    pub fn look_at_histories(&mut self, m: usize) -> Found {
        self.look_at_outages(m)?;
        let last = stored_last(&self.managers[m].dir)?;
        let robbed_of = &self.truth.managers[m].robbed_of;
        let acked = self.truth.acked.iter();
        for ((_, epoch), acked) in acked.filter(|((of, e), _)| *of == m && !robbed_of.contains(e)) {
            let holds = last.get(epoch).copied().unwrap_or(0);
            if holds < *acked {
                return Err(format!(
                    "manager {m} acknowledged epoch {epoch} up to {acked} and holds {holds}"
                ));
            }
        }
        Ok(())
    }

    /// Checks, before manager `m` starts, that it knows all the outages that its receiver was notified
    /// of. Otherwise it would give their numbers to others.
    fn look_at_outages(&self, m: usize) -> Found {
        let dir = &self.managers[m].dir;
        let number = |file: &str, key: &str| {
            let text = files::read_bounded(&dir.join(file), 1 << 24).ok()?;
            json::parse(&text).ok()?.field::<Option<u64>>(key).ok()?
        };
        let known = number("events.json", "ended").unwrap_or(0);
        let notified = ["ended_notified", "ended_in_flight"];
        let notified = notified.into_iter().filter_map(|key| number("alerts/log.json", key));
        let notified = notified.max().unwrap_or(0);
        if notified > known && !self.truth.managers[m].notified.forgetful {
            return Err(format!(
                "manager {m} knows {known} past outages, and its receiver was notified of {notified}"
            ));
        }
        Ok(())
    }

    /// Whether the fleet has recovered: all agents are connected and configured, and all their
    /// records are fetched.
    pub fn in_order(&self) -> bool {
        self.disorders().next().is_none()
    }

    /// What is still missing for that.
    pub fn disorder(&self) -> String {
        let all: Vec<String> = self.disorders().collect();
        format!("in a calm: {}", all.join("; "))
    }

    fn disorders(&self) -> impl Iterator<Item = String> {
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

    /// Checks that each manager has the right states, and has sent the right alerts.
    pub fn look_at_calm(&mut self) -> Found {
        self.look_at_agents()?;
        for (m, host) in self.managers.iter().enumerate() {
            host.enter();
            let Some(manager) = &host.program else {
                continue;
            };
            let is_up = |name: &Name| self.truth.up[number(name).expect("one of the operator's")];
            // It fails with something that it depends on.
            let is_hidden = |name: &Name| {
                let depends = number(name).is_some_and(|t| self.operator.depends(t));
                depends && !self.truth.up[0] && !is_up(name)
            };
            for agent in &self.agents {
                let ours = manager.now();
                agent.enter();
                let theirs = clock::wall();
                host.enter();
                let known = manager.clock_offset_ms(&agent.name).unwrap_or(0);
                let off = theirs.0 as i64 - ours.0 as i64 - known;
                // To a manager, a late beat looks like a clock that is behind. So the offset may be
                // 30 s too high, and beats come only every 10 s.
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
                    State::Unreachable => is_hidden(&target),
                    _ => (state == State::Up) == due && (state == State::Down) != due,
                };
                if !is_right {
                    let is = state.as_str();
                    return Err(format!("manager {m}: {target} is {is} by {agent}, up: {due}"));
                }
            }
            let ours =
                |(target, ..): &(Name, State, bool)| number(target).is_some() && !is_hidden(target);
            for (target, state, is_flapping) in manager.verdicts().into_iter().filter(ours) {
                let due = is_up(&target);
                let notified = &self.truth.managers[m].notified;
                let reported = notified.state(&Subject::Target(first_name(&target)));
                // A flapping target is reported once, until it is steady.
                let is_flapping = is_flapping || reported == "flapping";
                let is_right = notified.forgetful || is_flapping || (reported == "up") == due;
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
