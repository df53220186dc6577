//! The simulated fleet: its hosts, its connections and the main loop.
//!
//! Each iteration advances the clock to the next deadline, then lets every agent, manager and
//! connection run the work that is due.

use std::path::PathBuf;
use std::time::Duration;

use super::Run;
use super::blinded::Handicap;
use super::check::{Fate, Truth, Violation};
use super::devices::{self, is_device};
use super::extremes::{self, HOSTILE};
use super::fault::Crashes;
use super::host::Host;
use super::operator::{Operator, number};
use super::wire::{Quality, Wire};
use crate::agent::simulated::{Finding, SimAgent};
use crate::base::crypto::sha256;
use crate::manager::simulated::SimManager;
use crate::model::alert::Notification;
use crate::model::{FailureKind, Mono, Name, Target};
use crate::probe::path::HopReply;
use crate::sys::clock;
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files;

pub const AGENTS: usize = 3;
pub const TARGETS: usize = 5;
/// Longest storm between two calms, in seconds.
const STORM_MAX_S: u64 = 400;
/// In a calm, the fleet has to recover within this time.
const CALM_WITHIN: Duration = Duration::from_secs(240);
/// A manager tries a receiver of alerts again within this time.
const TRIED_WITHIN: Duration = Duration::from_secs(310);
/// How long a calm lasts after that, so that all alerts are delivered.
const CALM_LASTS: Duration = Duration::from_secs(90);
/// The limit of all histories in runs where managers have little room, in bytes.
const ROOM_MIN: u64 = 128 * 1024;
/// Pause before a program that could not start is started again.
const START_AGAIN: Duration = Duration::from_secs(5);
/// How many lines of the log are shown with a violation.
const LOG_MAX: usize = 200;

/// See the module text.
pub struct Fleet {
    pub dice: SeededRng,
    pub operator: Operator,
    pub agents: Vec<Host<SimAgent>>,
    pub managers: Vec<Host<SimManager>>,
    /// By agent, then by manager.
    pub wires: Vec<Vec<Wire>>,
    pub spool_limit: u64,
    /// One more agent, which sends extreme values.
    pub hostile: extremes::Agent,
    pub truth: Truth,
    pub faults: u64,
    fault_at: Option<Mono>,
    pub crashes: Option<Crashes>,
    receivers_away_until: Mono,
    /// Of all connections, if they are not to differ.
    pub quality: Option<Quality>,
    /// What the receiver of each manager got.
    pub delivered: Vec<Vec<Notification>>,
    /// The limit of all histories of a manager, in bytes.
    pub room: u64,
    trace: Vec<u8>,
    hash: u64,
    log: Vec<String>,
    /// Whether to print everything that happens.
    loud: bool,
}

fn fails_to_notify(host: &Host<SimManager>) -> bool {
    host.program.as_ref().is_some_and(SimManager::fails_to_notify)
}

impl Fleet {
    /// A fleet in which no program has started yet.
    pub fn new(seed: u64) -> Fleet {
        let mut dice = SeededRng::new(seed ^ 0x5eed);
        time::set_mono(Mono(1_000_000));
        let managers = 1 + dice.below(2) as usize;
        let mut agents: Vec<Host<SimAgent>> =
            (0..AGENTS).map(|a| Host::new(&format!("agent-{a}"))).collect();
        if dice.once_in(4) {
            // This host has no battery for its clock, so it starts in 1970.
            agents[0].wall_at_zero = 0;
        }
        let managers: Vec<Host<SimManager>> =
            (0..managers).map(|m| Host::new(&format!("manager-{m}"))).collect();
        // With the small limit, agents have to summarise results, and drop some.
        let limit = *dice.one_of(&[64 << 20, 20 * 1024]);
        let room = *dice.one_of(&[u64::MAX, u64::MAX, ROOM_MIN]);
        let wires = (0..AGENTS).map(|_| managers.iter().map(|_| Wire::new()).collect()).collect();
        let mut fleet = Fleet {
            truth: Truth::new(AGENTS, managers.len(), TARGETS, limit < 1 << 20),
            operator: Operator::new(&mut dice),
            dice,
            agents,
            quality: None,
            delivered: managers.iter().map(|_| Vec::new()).collect(),
            managers,
            wires,
            spool_limit: limit,
            hostile: extremes::Agent::new(seed),
            faults: 0,
            fault_at: None,
            crashes: None,
            receivers_away_until: Mono(0),
            room,
            trace: Vec::new(),
            hash: 0,
            log: Vec::new(),
            loud: super::setting("TCPMON_TELL", 0) > 0,
        };
        fleet.change_fleet();
        fleet
    }

    /// Logs what happens. It becomes part of the trace, and is shown with a violation.
    pub fn tell(&mut self, text: &str) {
        let now = clock::mono().0 as f64 / 1e6;
        self.trace.extend_from_slice(text.as_bytes());
        if self.log.len() >= LOG_MAX {
            self.log.remove(0);
        }
        if self.loud {
            eprintln!("{now:.3} {text}");
        }
        self.log.push(format!("{now:.3} {text}"));
    }

    fn violation(&mut self, text: String) -> Violation {
        Violation::new(text, std::mem::take(&mut self.log))
    }

    /// Runs the fleet with faults, for a random time.
    pub fn storm(&mut self) -> Result<(), Violation> {
        self.tell("storm");
        let lasts = Duration::from_secs(1 + self.dice.below(STORM_MAX_S));
        let end = clock::mono().after(lasts);
        self.fault_at = Some(self.next_fault_at());
        self.live(end)?;
        self.fault_at = None;
        self.crashes = None;
        Ok(())
    }

    /// Repairs everything, waits until the fleet has recovered, and checks it.
    pub fn calm(&mut self) -> Result<(), Violation> {
        self.tell("calm");
        let now = clock::mono();
        for a in 0..self.agents.len() {
            self.agents[a].mend_disk();
            self.mind_clock(a, true);
            self.agents[a].start_at = now;
            self.agents[a].silent_until = now;
            self.agents[a].nameless_until = now;
        }
        for m in 0..self.managers.len() {
            self.managers[m].mend_disk();
            self.managers[m].start_at = now;
        }
        for wire in self.wires.iter_mut().flatten() {
            wire.dead_until = wire.dead_until.min(now);
            wire.dial_at = wire.dial_at.min(now);
        }
        self.mend_fleet();
        let until = now.after(CALM_WITHIN);
        while !self.in_order() {
            if clock::mono() >= until {
                let text = self.disorder();
                return Err(self.violation(text));
            }
            self.live(clock::mono().after(Duration::from_secs(1)))?;
        }
        self.agents.iter_mut().for_each(|agent| agent.silent_until = Mono(0));
        // If a receiver was away, it may take minutes until its manager tries it again.
        let until = clock::mono().after(TRIED_WITHIN);
        while clock::mono() < until && self.managers.iter().any(fails_to_notify) {
            self.live(clock::mono().after(Duration::from_secs(1)))?;
        }
        self.live(clock::mono().after(CALM_LASTS))?;
        let found = self.look_at_calm();
        found.map_err(|text| self.violation(text))
    }

    /// Ends the run, and checks all histories.
    pub fn finish(mut self) -> Result<Run, Violation> {
        let found = self.look_at_end();
        let records = found.map_err(|text| self.violation(text))?;
        self.fold();
        Ok(Run { trace: self.hash, records, faults: self.faults })
    }

    /// Adds the trace to the hash, and empties it.
    fn fold(&mut self) {
        self.trace.extend_from_slice(&self.hash.to_be_bytes());
        let hash = sha256(&self.trace);
        self.hash = u64::from_be_bytes(hash[..8].try_into().expect("eight bytes"));
        self.trace.clear();
    }

    /// Lets time pass until `end`.
    pub fn live(&mut self, end: Mono) -> Result<(), Violation> {
        loop {
            let next = self.next_at().max(clock::mono());
            if next > end {
                time::set_mono(end);
                return Ok(());
            }
            time::set_mono(next);
            let done = self.step();
            done.map_err(|text| self.violation(text))?;
            for line in time::logged() {
                self.tell(&line);
            }
            if self.trace.len() > 64 * 1024 {
                self.fold();
            }
        }
    }

    /// When something is due next.
    fn next_at(&self) -> Mono {
        let agents = self.agents.iter().map(|host| match &host.program {
            Some(agent) => agent.next_at().unwrap_or(Mono(u64::MAX)),
            None => host.start_at,
        });
        let managers = self.managers.iter().map(|host| match &host.program {
            Some(manager) => manager.next_at(),
            None => host.start_at,
        });
        let agents_disks = self.agents.iter().filter_map(|h| h.disk_fails_until);
        let clocks = self.agents.iter().flat_map(|h| [h.clock_back_at, h.corrected_at]).flatten();
        let managers_disks = self.managers.iter().filter_map(|h| h.disk_fails_until);
        let wires = self.wires.iter().flatten().map(Wire::next_at);
        let all = agents.chain(managers).chain(agents_disks).chain(clocks);
        let all = all.chain(managers_disks).chain(wires);
        let crash = self.crashes.map(|crashes| crashes.at);
        all.chain(self.fault_at).chain(crash).min().unwrap_or(Mono(0))
    }

    /// Does everything that is due now.
    fn step(&mut self) -> Result<(), String> {
        let now = clock::mono();
        if self.fault_at.is_some_and(|at| at <= now) {
            self.look_at_agents()?;
            self.look_at_sending()?;
            self.look_at_boards()?;
            self.fault();
            self.fault_at = Some(self.next_fault_at());
        }
        self.crash();
        for a in 0..self.agents.len() {
            self.mind_clock(a, false);
            if self.agents[a].disk_fails_until.is_some_and(|at| at <= now) {
                self.agents[a].mend_disk();
            }
            self.agents[a].enter();
            self.step_agent(a)?;
        }
        for m in 0..self.managers.len() {
            if self.managers[m].disk_fails_until.is_some_and(|at| at <= now) {
                self.managers[m].mend_disk();
            }
            self.managers[m].enter();
            self.step_manager(m)?;
        }
        for a in 0..self.agents.len() {
            for m in 0..self.managers.len() {
                self.step_wire(a, m)?;
            }
        }
        Ok(())
    }

    fn step_agent(&mut self, a: usize) -> Result<(), String> {
        let now = clock::mono();
        let host = &mut self.agents[a];
        if let Some(agent) = &mut host.program {
            let (dice, up) = (&mut self.dice, &self.truth.up);
            let (times, boot, epoch) = (&mut self.truth.times, host.boot.0, agent.epoch());
            let (silent_until, nameless_until) = (host.silent_until, host.nameless_until);
            agent.is_exhausted = host.handicap == Some(Handicap::Exhausted);
            let is_forbidden = host.handicap == Some(Handicap::Forbidden);
            let probe = |target: &Target| {
                times.probed(epoch, boot, &target.name);
                let found = if is_device(&target.name) {
                    devices::probe(&target.address, now)
                } else {
                    finding(&target.name, up, dice)
                };
                match target.address.literal() {
                    _ if is_forbidden => (Duration::ZERO, Some(FailureKind::Unsupported)),
                    None if now < nameless_until => {
                        (Duration::from_secs(3), Some(FailureKind::Local))
                    }
                    _ if now < silent_until => (Duration::from_secs(3), Some(FailureKind::Timeout)),
                    _ => found,
                }
            };
            let results = agent.step_with_pings(probe, |ping| match ping.ttl {
                _ if now < silent_until => HopReply::Lost,
                1 => HopReply::TimeExceeded([10, 0, 0, 1].into()),
                _ => HopReply::TimeExceeded([198, 51, 100, 1].into()),
            });
            self.truth.agent_records(a, agent.last());
            self.truth.records(a, results);
            return Ok(());
        }
        if host.start_at > now {
            return Ok(());
        }
        match SimAgent::start(&host.dir, &host.name, self.spool_limit) {
            Ok(agent) => {
                self.truth.agent_starts(a, agent.epoch());
                host.program = Some(agent);
                self.tell(&format!("agent {a} starts"));
                self.look_at_agents()
            }
            Err(error) => {
                host.start_at = now.after(START_AGAIN);
                self.tell(&format!("agent {a}: {error}"));
                Ok(())
            }
        }
    }

    fn step_manager(&mut self, m: usize) -> Result<(), String> {
        let now = clock::mono();
        let path = fleet_path(m);
        let host = &mut self.managers[m];
        if let Some(manager) = &mut host.program {
            let storm = self.fault_at.is_some();
            let (dice, truth) = (&mut self.dice, &mut self.truth);
            let away_until = &mut self.receivers_away_until;
            let delivered = &mut self.delivered[m];
            let mut wrong = Ok(());
            let mut notices = Vec::new();
            manager.turn(|message| {
                if storm && dice.once_in(30) {
                    *away_until = now.after(Duration::from_secs(dice.below(STORM_MAX_S)));
                }
                let fate = match storm {
                    true if now < *away_until || dice.once_in(20) => Fate::Lost,
                    true if dice.once_in(10) => Fate::Unanswered,
                    _ => Fate::Delivered,
                };
                notices.push(format!("manager {m} alerts, {fate:?}: {}", message.text()));
                let checked = truth.notify(m, message, fate);
                if wrong.is_ok() {
                    wrong = checked;
                }
                match fate {
                    Fate::Delivered => {
                        delivered.push(message.clone());
                        Ok(())
                    }
                    _ => Err("no answer".into()),
                }
            });
            notices.extend(manager.notices());
            notices.iter().for_each(|notice| self.tell(notice));
            return wrong;
        }
        if host.start_at > now {
            return Ok(());
        }
        self.look_at_histories(m)?;
        // An agent accepts another manager's configuration, or an older revision from a restored
        // manager, only with `take_over`.
        let others = self.managers.len() > 1 || self.truth.is_rolled_back(m);
        let take_over = m == 0 && others;
        let host = &mut self.managers[m];
        match SimManager::start(&host.dir, &host.name, &path, take_over, self.room) {
            Ok(manager) => {
                host.program = Some(manager);
                self.truth.manager_started(m);
                self.tell(&format!("manager {m} starts"));
            }
            Err(error) => {
                host.start_at = now.after(START_AGAIN);
                self.tell(&format!("manager {m}: {error}"));
            }
        }
        Ok(())
    }

    fn step_wire(&mut self, a: usize, m: usize) -> Result<(), String> {
        self.managers[m].enter();
        self.manager_side(a, m)?;
        self.agents[a].enter();
        self.agent_side(a, m)
    }

    /// The manager's side of a connection: takes what has arrived, sends, or dials.
    fn manager_side(&mut self, a: usize, m: usize) -> Result<(), String> {
        let now = clock::mono();
        let wire = &mut self.wires[a][m];
        if self.managers[m].program.is_none() {
            wire.dial_at = wire.dial_at.max(now.after(Duration::from_millis(100)));
            return Ok(());
        }
        let Some(side) = &mut wire.manager else {
            return self.dial(a, m);
        };
        let mut ended = side.session.why_over();
        let mut heard = false;
        while ended.is_none() {
            let Some(line) = wire.to_manager.arrived(now) else {
                break;
            };
            (side.heard_at, heard) = (now, true);
            ended = side.session.hear(&line).err().map(|e| e.to_string());
            if ended.is_none() {
                self.truth.manager_hears(m, &line);
            }
        }
        if ended.is_none() && wire.to_manager.is_ended(now) {
            ended = Some("closed by the agent".to_string());
        }
        if ended.is_none() && (heard || side.session.next_at() <= now) {
            ended = side.session.settle().err().map(|e| e.to_string());
        }
        if ended.is_none() && side.silent_at() <= now {
            ended = Some("silent".to_string());
        }
        while ended.is_none() && side.session.next_at() <= now && wire.to_agent.has_room() {
            let said = side.session.say();
            if said.is_empty() {
                break;
            }
            self.truth.manager_says(m, said.as_bytes())?;
            self.trace.extend_from_slice(said.as_bytes());
            let quality = wire.quality;
            wire.to_agent.send(said.as_bytes(), now, &quality, &mut self.dice);
        }
        if let Some(text) = ended {
            self.tell(&format!("manager {m}, of agent {a}: {text}"));
            Truth::manager_may_end(&text)?;
            // The agent notices that, if the connection still works.
            self.wires[a][m].to_agent.end(now);
            self.end_link(a, m, &text);
        }
        Ok(())
    }

    /// Ends the manager's side of a connection. It dials again after a random pause.
    pub fn end_link(&mut self, a: usize, m: usize, why: &str) {
        let wire = &mut self.wires[a][m];
        let Some(side) = wire.manager.take() else {
            return;
        };
        let rest = Duration::from_millis(500 + self.dice.below(20_000));
        wire.dial_at = clock::mono().after(rest).max(wire.dead_until);
        self.managers[m].enter();
        side.session.end(why);
    }

    fn dial(&mut self, a: usize, m: usize) -> Result<(), String> {
        let now = clock::mono();
        if self.wires[a][m].dial_at.max(self.wires[a][m].dead_until) > now {
            return Ok(());
        }
        self.wires[a][m].dial_at = now.after(Duration::from_millis(500 + self.dice.below(5000)));
        let Some(manager) = &self.managers[m].program else {
            return Ok(());
        };
        let hello = manager.hello();
        self.agents[a].enter();
        let Some(agent) = &self.agents[a].program else {
            return Ok(());
        };
        let greeted = agent.accept(&hello);
        self.managers[m].enter();
        match greeted {
            Ok((theirs, session)) => match manager.begin(&self.agents[a].name, &theirs) {
                Ok(link) => {
                    self.truth.knows(a, m);
                    self.truth.times.met(a, self.agents[a].boot.0, m);
                    let wire = &mut self.wires[a][m];
                    let any = Quality::any(&mut self.dice);
                    wire.quality = self.quality.unwrap_or(any);
                    wire.connect(session, link, now);
                    self.tell(&format!("manager {m} connects to agent {a}"));
                }
                Err(error) => self.tell(&format!("manager {m} to agent {a}: {error}")),
            },
            Err(text) => self.tell(&format!("agent {a} refuses manager {m}: {text}")),
        }
        Ok(())
    }

    /// The agent's side of a connection: takes what has arrived, and sends.
    fn agent_side(&mut self, a: usize, m: usize) -> Result<(), String> {
        let now = clock::mono();
        let wire = &mut self.wires[a][m];
        let Some(side) = &mut wire.agent else {
            return Ok(());
        };
        let mut ended = side.session.is_over().then(|| "ended from inside".to_string());
        while ended.is_none() {
            let Some(line) = wire.to_agent.arrived(now) else {
                break;
            };
            side.heard_at = now;
            ended = side.session.receive(&line).err();
        }
        if ended.is_none() && wire.to_agent.is_ended(now) {
            ended = Some("closed by the manager".to_string());
        }
        if ended.is_none() && side.silent_at() <= now {
            ended = Some("silent".to_string());
        }
        while ended.is_none() && side.session.next_at() <= now && wire.to_manager.has_room() {
            let said = side.session.next_output();
            if said.is_empty() {
                break;
            }
            let has_results = || String::from_utf8_lossy(&said).contains("\"target\":");
            if self.agents[a].handicap == Some(Handicap::BlackHole) && has_results() {
                wire.to_manager.close();
            }
            // On a dead connection, an agent that was put back may send what it should not.
            if wire.to_manager.is_open() {
                self.truth.agent_says(a, m, &said, &mut wire.epoch)?;
            }
            self.trace.extend_from_slice(&said);
            let quality = wire.quality;
            wire.to_manager.send(&said, now, &quality, &mut self.dice);
        }
        if let Some(text) = ended {
            self.tell(&format!("agent {a}, of manager {m}: {text}"));
            Truth::agent_may_end(&text)?;
            self.wires[a][m].agent = None;
            self.wires[a][m].to_manager.end(now);
        }
        Ok(())
    }

    /// Kills an agent; with `power`, cuts the power of its machine.
    pub fn stop_agent(&mut self, a: usize, start_at: Mono, power: bool) {
        for m in 0..self.managers.len() {
            self.wires[a][m].agent = None;
            if power {
                self.wires[a][m].to_manager.close()
            } else {
                self.wires[a][m].to_manager.end(clock::mono())
            }
        }
        let refused = self.agents[a].program.as_ref();
        let refused = refused.is_some_and(SimAgent::is_refused);
        self.truth.agent_stopped(a, power, refused);
        if power {
            self.agents[a].cut_power(start_at, &mut self.dice)
        } else {
            self.agents[a].kill(start_at)
        }
    }

    /// Kills a manager; with `power`, cuts the power of its machine.
    pub fn stop_manager(&mut self, m: usize, start_at: Mono, power: bool) {
        self.truth.manager_stopped(m);
        for a in 0..self.agents.len() {
            self.wires[a][m].manager = None;
            self.wires[a][m].dial_at = start_at;
            if power {
                self.wires[a][m].to_agent.close()
            } else {
                self.wires[a][m].to_agent.end(clock::mono())
            }
        }
        if power {
            self.managers[m].cut_power(start_at, &mut self.dice)
        } else {
            self.managers[m].kill(start_at)
        }
    }

    /// Edits the fleet file of all managers.
    pub fn change_fleet(&mut self) {
        self.operator.edit(&mut self.dice);
        self.save_fleet();
    }

    /// Writes what the operator has made of it.
    pub fn save_fleet(&mut self) {
        let mut targets = self.operator.targets();
        targets
            .push(format!(r#"{{"name":"web","address":"w.example:80","agents":["{HOSTILE}"]}}"#));
        let names = (0..AGENTS).map(|a| format!("agent-{a}"));
        let agents: Vec<String> = names
            .chain([HOSTILE.to_string()])
            .enumerate()
            .map(|(a, name)| {
                let (port, anchors) = (1000 + a, self.operator.anchors(a));
                format!(r#"{{"name":"{name}","address":"127.0.0.1:{port}","anchors":[{anchors}]}}"#)
            })
            .collect();
        let text = format!(
            r#"{{"agents":[{}],"groups":[{}],"targets":[{}],"maintenance":[{}],"alerts":[{{"name":"log","run":["/log"],"on":["down","up"],"group_wait":"1s"}}]}}"#,
            agents.join(","),
            self.operator.devices.groups().join(","),
            targets.join(","),
            self.operator.maintenance().join(",")
        );
        self.truth.fleet = text;
        self.mend_fleet();
    }

    /// Writes the right fleet file, also over one that a fault has damaged.
    pub fn mend_fleet(&mut self) {
        let text = self.truth.fleet.clone();
        self.write_fleet(text.as_bytes());
        self.truth.publish(&fleet_path(0), &self.agents);
    }

    /// Writes half a fleet file.
    pub fn break_fleet(&mut self) {
        let text = self.truth.fleet.clone();
        self.write_fleet(&text.as_bytes()[..text.len() / 2]);
    }

    fn write_fleet(&mut self, text: &[u8]) {
        for m in 0..self.managers.len() {
            let path = fleet_path(m);
            files::ensure_dir(path.parent().expect("a directory")).expect("a disk that works");
            files::replace(&path, text).expect("a disk that works");
        }
    }

    /// Makes a random target go down, or come up again. Returns its number.
    pub fn flip_target(&mut self) -> usize {
        let t = self.dice.below(TARGETS as u64) as usize;
        self.flip(t);
        t
    }

    pub fn flip(&mut self, t: usize) {
        self.truth.up[t] = !self.truth.up[t];
        self.truth.was_down[t] = true;
    }
}

/// Where manager `m` finds its fleet file.
pub fn fleet_path(m: usize) -> PathBuf {
    PathBuf::from(format!("/fleet/{m}.json"))
}

/// The result of a probe: how long it took, and why it failed.
pub fn finding(name: &Name, up: &[bool], dice: &mut SeededRng) -> Finding {
    let t = number(name).expect("one of the operator's");
    let quick = Duration::from_micros(500 + dice.below(20_000));
    match up[t] {
        true => (quick, None),
        false if dice.once_in(2) => (Duration::from_secs(3), Some(FailureKind::Refused)),
        false => (quick, Some(FailureKind::Refused)),
    }
}
