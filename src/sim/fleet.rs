//! The simulated fleet: its hosts, its connections and the main loop.
//!
//! Each iteration advances the clock to the next deadline, then lets every agent, manager and
//! connection run the work that is due.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hasher};
use std::path::PathBuf;
use std::time::Duration;

use super::Run;
use super::blinded::Handicap;
use super::check::{Delivery, Truth, Violation, clock_error_ms};
use super::devices::{self, is_device};
use super::extremes::{self, HOSTILE};
use super::fault::Crashes;
use super::host::Host;
use super::operator::{JOB, JOB_PERIOD, Operator, name_of, number};
use super::wire::{Quality, Wire};
use crate::agent::simulated::{Finding, SimAgent};
use crate::manager::simulated::SimManager;
use crate::model::alert::Notification;
use crate::model::{FailureKind, Mono, Name, Target};
use crate::probe::hop::HopReply;
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::{clock, files};

pub const AGENTS: usize = 3;
pub const TARGETS: usize = 5;
/// Maximum duration of a storm, in seconds.
const STORM_MAX_S: u64 = 400;
/// In a calm, the fleet has to recover within this time.
const CALM_WITHIN: Duration = Duration::from_mins(4);
/// A manager must retry a failing receiver within this time.
const TRIED_WITHIN: Duration = Duration::from_secs(310);
/// A failure of the network that begins this soon after a boot may count as part of the power cut.
const POWER_CUT_MARGIN: Duration = Duration::from_secs(30);
/// After its disk is repaired, a manager must save the state of its alerts within this time.
pub const SAVED_WITHIN: Duration = Duration::from_secs(10);
/// How long a calm continues after the recovery, so that all alerts are delivered.
const CALM_DURATION: Duration = Duration::from_secs(90);
/// How long the alert for a repeated outage may be held back.
const REPEAT_HELD_FOR: Duration = Duration::from_mins(3);
/// How long a message may take once no rule holds it back. The receiver's `group_wait` is a second.
const SENT_WITHIN: Duration = Duration::from_secs(2);
/// How much longer the calm lasts while targets may be starting. An outage is held back for two minutes
/// after a power cut or a router's reboot at all of a target's sites, and after its dependency's outage.
const STARTING_UP: Duration = Duration::from_secs(45);
/// The history limit in runs where managers are short of space, in bytes.
const SMALL_HISTORY_LIMIT: u64 = 128 * 1024;
/// The delay before restarting a program that failed to start.
const RESTART_DELAY: Duration = Duration::from_secs(5);
/// How many lines of the log are shown with a violation.
const LOG_MAX: usize = 200;

/// The hosts and connections of one simulated run.
pub struct Fleet {
    pub(crate) dice: SeededRng,
    pub(crate) operator: Operator,
    pub(crate) agents: Vec<Host<SimAgent>>,
    pub(crate) managers: Vec<Host<SimManager>>,
    /// The connections, indexed by agent and then by manager.
    pub(crate) wires: Vec<Vec<Wire>>,
    pub(crate) spool_limit: u64,
    /// An additional agent that sends extreme values.
    pub(crate) hostile: extremes::Agent,
    pub(crate) truth: Truth,
    pub(crate) faults: u64,
    fault_at: Option<Mono>,
    pub(crate) crashes: Option<Crashes>,
    /// When the heartbeat's job next runs, if the fleet has one.
    job_at: Option<Mono>,
    /// The latest deadline that the agent may have restored in place of one that it couldn't save.
    outdated_deadline: Option<Mono>,
    receivers_down_until: Mono,
    /// Until when alerts were held back by a clock step, quiet hours or a power cut.
    held_back_at: Mono,
    /// Until when a loss of the network would count as part of the last power cut at each site.
    power_cut_until: [Mono; AGENTS],
    /// [`STARTING_UP`] after the end of that power cut.
    started_up_at: [Mono; AGENTS],
    /// The same after a loss of the network, which looks like a reboot of the router.
    router_started_at: [Mono; AGENTS],
    /// The quality of all connections, or `None` to choose one at random for each.
    pub(crate) quality: Option<Quality>,
    /// The messages that each manager's receiver has received.
    pub(crate) delivered: Vec<Vec<Notification>>,
    /// Each manager's history limit, in bytes.
    pub(crate) history_limit: u64,
    trace: DefaultHasher,
    log: VecDeque<String>,
    /// 1 prints every event, and 2 also every line that an agent or a manager receives.
    verbosity: u64,
}

fn fails_to_notify(host: &Host<SimManager>) -> bool {
    host.program.as_ref().is_some_and(SimManager::fails_to_notify)
}

impl Fleet {
    /// Creates a fleet in which no program has started yet.
    pub(crate) fn new(seed: u64) -> Fleet {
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
        // The small limit forces agents to summarise results and drop some.
        let limit = *dice.one_of(&[64 << 20, 20 * 1024]);
        let history_limit = *dice.one_of(&[u64::MAX, u64::MAX, SMALL_HISTORY_LIMIT]);
        let wires = (0..AGENTS).map(|_| managers.iter().map(|_| Wire::new()).collect()).collect();
        let mut fleet = Fleet {
            truth: Truth::new(AGENTS, managers.len(), JOB + 1, limit < 1 << 20),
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
            job_at: None,
            outdated_deadline: None,
            receivers_down_until: Mono(0),
            held_back_at: Mono(0),
            power_cut_until: [Mono(0); AGENTS],
            started_up_at: [Mono(0); AGENTS],
            router_started_at: [Mono(0); AGENTS],
            history_limit,
            trace: DefaultHasher::new(),
            log: VecDeque::new(),
            verbosity: super::setting("TCPMON_TELL", 0),
        };
        fleet.change_fleet();
        fleet
    }

    /// Adds a heartbeat, and quiet hours of a few minutes, which begin within twenty.
    pub(crate) fn add_heartbeat_and_quiet_hours(&mut self) {
        self.operator.add_heartbeat();
        self.job_at = Some(clock::mono());
        let from = 1 + self.dice.below(20);
        self.operator.quiet_minutes = Some(from..from + 1 + self.dice.below(5));
        self.save_fleet();
    }

    /// Logs an event. It becomes part of the trace, and is shown with a violation.
    pub(crate) fn log_event(&mut self, text: &str) {
        let now = clock::mono().0 as f64 / 1e6;
        self.trace.write(text.as_bytes());
        if self.log.len() >= LOG_MAX {
            self.log.pop_front();
        }
        if self.verbosity > 0 {
            eprintln!("{now:.3} {text}");
        }
        self.log.push_back(format!("{now:.3} {text}"));
    }

    fn violation(&mut self, text: String) -> Violation {
        Violation::new(text, std::mem::take(&mut self.log).into())
    }

    /// Runs the fleet with faults, for a random time.
    pub(crate) fn storm(&mut self) -> Result<(), Violation> {
        self.log_event("storm");
        let lasts = Duration::from_secs(1 + self.dice.below(STORM_MAX_S));
        let end = clock::mono().after(lasts);
        self.fault_at = Some(self.next_fault_at());
        self.run_until(end)?;
        self.fault_at = None;
        self.crashes = None;
        Ok(())
    }

    /// Repairs everything, waits until the fleet has recovered, and checks it.
    pub(crate) fn calm(&mut self) -> Result<(), Violation> {
        self.log_event("calm");
        let now = clock::mono();
        for a in 0..self.agents.len() {
            self.agents[a].repair_disk();
            self.update_clock(a, true);
            self.agents[a].start_at = now;
            self.agents[a].unresponsive_until = now;
            self.agents[a].dns_fails_until = now;
        }
        for m in 0..self.managers.len() {
            self.managers[m].repair_disk();
            self.managers[m].start_at = now;
        }
        for wire in self.wires.iter_mut().flatten() {
            wire.dead_until = wire.dead_until.min(now);
            wire.dial_at = wire.dial_at.min(now);
        }
        self.repair_fleet();
        let until = now.after(CALM_WITHIN);
        while !self.has_recovered() {
            if clock::mono() >= until {
                let text = self.describe_recovery();
                return Err(self.violation(text));
            }
            self.run_until(clock::mono().after(Duration::from_secs(1)))?;
        }
        self.agents.iter_mut().for_each(|agent| agent.unresponsive_until = Mono(0));
        // After a receiver was unreachable, its manager may back off for minutes.
        let until = clock::mono().after(TRIED_WITHIN);
        while clock::mono() < until && self.managers.iter().any(fails_to_notify) {
            self.run_until(clock::mono().after(Duration::from_secs(1)))?;
        }
        // A manager follows a step of its host's clock only after minutes, so that can happen here,
        // and so can quiet hours.
        let started = (0..AGENTS).map(|a| self.started_up_at[a].max(self.router_started_at[a]));
        let recovered_at = clock::mono().max(started.min().expect("a site"));
        let mut damped = self.wait_for_alerts(recovered_at)?;
        if self.has_target_in_grace() {
            damped =
                self.wait_for_alerts(recovered_at.max(self.held_back_at).after(STARTING_UP))?;
        }
        if self.has_unannounced_repeat() {
            damped = self.wait_for_alerts(clock::mono().after(REPEAT_HELD_FOR - CALM_DURATION))?;
        }
        let found = self.check_calm(&damped);
        found.map_err(|text| self.violation(text))
    }

    /// Runs until the alerts of a fleet that works from `recovered_at` on are due. Returns the
    /// targets that were damped a moment before that, each with its manager.
    fn wait_for_alerts(&mut self, recovered_at: Mono) -> Result<Vec<(usize, Name)>, Violation> {
        let mut damped = Vec::new();
        while clock::mono() < recovered_at.max(self.held_back_at).after(CALM_DURATION) {
            let start = recovered_at.max(self.held_back_at);
            self.run_until(start.after(CALM_DURATION - SENT_WITHIN).max(clock::mono()))?;
            damped.extend(self.damped_targets());
            self.run_until(start.after(CALM_DURATION))?;
        }
        Ok(damped)
    }

    /// Ends the run, and checks all histories.
    pub(crate) fn finish(mut self) -> Result<Run, Violation> {
        let found = self.check_final_state();
        let records = found.map_err(|text| self.violation(text))?;
        Ok(Run { trace: self.trace.finish(), records, faults: self.faults })
    }

    /// Runs the simulation until `end`.
    pub(crate) fn run_until(&mut self, end: Mono) -> Result<(), Violation> {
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
                self.log_event(&line);
            }
        }
    }

    /// Returns the earliest deadline of any program, connection or fault.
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
        all.chain(self.fault_at).chain(crash).chain(self.job_at).min().unwrap_or(Mono(0))
    }

    /// Runs all work that is due.
    fn step(&mut self) -> Result<(), String> {
        let now = clock::mono();
        if self.fault_at.is_some_and(|at| at <= now) {
            self.check_agents()?;
            self.check_acknowledgements()?;
            self.check_boards()?;
            self.fault();
            self.fault_at = Some(self.next_fault_at());
        }
        self.crash();
        for a in 0..self.agents.len() {
            self.update_clock(a, false);
            if self.agents[a].disk_fails_until.is_some_and(|at| at <= now) {
                self.agents[a].repair_disk();
            }
            self.agents[a].enter();
            self.step_agent(a)?;
        }
        self.run_job();
        for m in 0..self.managers.len() {
            if self.managers[m].disk_fails_until.is_some_and(|at| at <= now) {
                self.managers[m].repair_disk();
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

    /// Runs the heartbeat's job if it is due. It checks in with the first agent, unless it is down.
    fn run_job(&mut self) {
        let now = clock::mono();
        let Some(job_at) = self.job_at.as_mut().filter(|at| **at <= now) else { return };
        *job_at = now.after(JOB_PERIOD);
        self.agents[0].enter();
        if let Some(agent) = self.agents[0].program.as_ref().filter(|_| self.truth.up[JOB]) {
            self.truth.secrets.iter().for_each(|secret| agent.check_in(secret));
        }
    }

    fn step_agent(&mut self, a: usize) -> Result<(), String> {
        let now = clock::mono();
        let host = &mut self.agents[a];
        if let Some(agent) = &mut host.program {
            let (dice, up) = (&mut self.dice, &self.truth.up);
            let (times, boot, epoch) = (&mut self.truth.times, host.boot.0, agent.epoch());
            let (unresponsive_until, dns_fails_until) =
                (host.unresponsive_until, host.dns_fails_until);
            agent.is_exhausted = host.handicap == Some(Handicap::Exhausted);
            let is_forbidden = host.handicap == Some(Handicap::Forbidden);
            let lost_probes = &mut self.truth.lost_probes;
            let probe = |target: &Target| {
                times.probed(epoch, boot, &target.name);
                let found = if is_device(&target.name) {
                    devices::probe(&target.address, now)
                } else {
                    finding(&target.name, up, dice)
                };
                if is_forbidden {
                    return (Duration::ZERO, Some(FailureKind::Unsupported));
                }
                if target.address.literal().is_none() && now < dns_fails_until {
                    return (Duration::from_secs(3), Some(FailureKind::Local));
                }
                let is_lost = now < unresponsive_until;
                if let Some(t) = number(&target.name).filter(|t| *t != JOB) {
                    lost_probes.probed(a, t, is_lost);
                }
                if is_lost { (Duration::from_secs(3), Some(FailureKind::Timeout)) } else { found }
            };
            let mut has_lost_router_ping = false;
            let results = agent.step_with_pings(probe, |ping| match ping.ttl {
                ttl if now < unresponsive_until => {
                    has_lost_router_ping |= ttl <= 2;
                    HopReply::Lost
                }
                1 => HopReply::TimeExceeded([10, 0, 0, 1].into()),
                _ => HopReply::TimeExceeded([198, 51, 100, 1].into()),
            });
            if has_lost_router_ping {
                lost_probes.lose_ping(a);
            } else if now >= unresponsive_until {
                lost_probes.end_loss(a);
            }
            if self.outdated_deadline.is_some_and(|deadline| now <= deadline) {
                let mut of_job = results.iter().filter(|of| number(&of.target) == Some(JOB));
                self.truth.has_lost_check_in |= of_job.any(|of| !of.ok() && !of.is_unknown());
            }
            let last = agent.last();
            self.truth.agent_records(a, last, &self.agents[a]);
            self.truth.records(a, results);
            if now < unresponsive_until.min(self.power_cut_until[a]) {
                self.extend_power_cut(a);
            } else if now < unresponsive_until {
                self.router_started_at[a] = now.after(STARTING_UP);
            }
            return Ok(());
        }
        if host.start_at > now {
            return Ok(());
        }
        match SimAgent::start(&host.dir, &host.name, self.spool_limit) {
            Ok(agent) => {
                self.truth.agent_starts(a, agent.epoch());
                self.truth.lost_probes.end_loss(a);
                host.program = Some(agent);
                if host.boot.0 > 0 {
                    self.power_cut_until[a] = now.after(POWER_CUT_MARGIN);
                    self.extend_power_cut(a);
                }
                self.log_event(&format!("agent {a} starts"));
                self.check_agents()
            }
            Err(error) => {
                host.start_at = now.after(RESTART_DELAY);
                self.log_event(&format!("agent {a}: {error}"));
                Ok(())
            }
        }
    }

    /// Records that a power cut at the site of agent `a` may have lasted until now.
    fn extend_power_cut(&mut self, a: usize) {
        self.started_up_at[a] = clock::mono().after(STARTING_UP);
        // Only the first agent has the heartbeat, and every agent has the other targets.
        let sites = if self.job_at.is_some() { 1 } else { AGENTS };
        let first = self.started_up_at[..sites].iter().min().expect("a site");
        self.held_back_at = self.held_back_at.max(*first);
    }

    fn step_manager(&mut self, m: usize) -> Result<(), String> {
        let now = clock::mono();
        let host = &mut self.managers[m];
        if let Some(manager) = &mut host.program {
            let storm = self.fault_at.is_some();
            let (dice, truth) = (&mut self.dice, &mut self.truth);
            let down_until = &mut self.receivers_down_until;
            let delivered = &mut self.delivered[m];
            let mut wrong = Ok(());
            let mut notices = Vec::new();
            let manager_now = manager.now();
            let is_quiet = self.operator.is_quiet(manager_now);
            manager.turn(|message| {
                if storm && dice.once_in(30) {
                    *down_until = now.after(Duration::from_secs(dice.below(STORM_MAX_S)));
                }
                let delivery = match storm {
                    true if now < *down_until || dice.once_in(20) => Delivery::Lost,
                    true if dice.once_in(10) => Delivery::Unanswered,
                    _ => Delivery::Delivered,
                };
                notices.push(format!("manager {m} alerts, {delivery:?}: {}", message.text()));
                let checked = truth.notify(m, message, delivery);
                if wrong.is_ok() {
                    wrong = checked;
                }
                if is_quiet && self.operator.is_quiet(message.at) {
                    wrong = Err(format!("manager {m} alerts in its quiet hours"));
                }
                match delivery {
                    Delivery::Delivered => {
                        delivered.push(message.clone());
                        Ok(())
                    }
                    _ => Err("no answer".into()),
                }
            });
            if !manager.is_waiting_for_disk() {
                host.writes_fail_until.take_if(|until| now.since(*until) >= SAVED_WITHIN);
            }
            if host.writes_fail_until.is_none() {
                self.truth.alerts_saved(m);
                self.truth.times.mark_saved(m);
                host.unsaved_step.take_if(|(at, _)| now.since(*at) >= SAVED_WITHIN);
            }
            notices.extend(manager.notices());
            if notices.iter().any(|notice| notice.starts_with("this host's clock is used again")) {
                self.held_back_at = self.held_back_at.max(now);
                host.unsaved_step = Some((now, clock_error_ms(manager_now)));
            }
            if is_quiet {
                self.held_back_at = self.held_back_at.max(now);
            }
            notices.iter().for_each(|notice| self.log_event(notice));
            return wrong;
        }
        if host.start_at > now {
            return Ok(());
        }
        self.check_histories(m)?;
        // An agent accepts another manager's configuration, or an older revision from a restored
        // manager, only with `take_over`.
        let others = self.managers.len() > 1 || self.truth.is_rolled_back(m);
        let take_over = m == 0 && others;
        let path = fleet_path(m);
        let host = &mut self.managers[m];
        match SimManager::start(&host.dir, &host.name, &path, take_over, self.history_limit) {
            Ok(manager) => {
                self.truth.secrets.extend(manager.heartbeat_secret(&name_of(JOB, 0)));
                host.program = Some(manager);
                self.truth.manager_started(m);
                self.log_event(&format!("manager {m} starts"));
                self.check_outage_numbers(m)?;
            }
            Err(error) => {
                host.start_at = now.after(RESTART_DELAY);
                self.log_event(&format!("manager {m}: {error}"));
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

    /// Runs the manager's side of a connection, which receives and sends, or dials if disconnected.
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
        let mut has_received = false;
        while ended.is_none() {
            let Some(line) = wire.to_manager.arrived(now) else {
                break;
            };
            (side.heard_at, has_received) = (now, true);
            if self.verbosity > 1 {
                eprintln!("{:.3} {a}>{m} {}", now.0 as f64 / 1e6, String::from_utf8_lossy(&line));
            }
            ended = side.session.hear(&line).err().map(|e| e.to_string());
            if ended.is_none() {
                self.truth.record_manager_input(m, &line);
                if line.starts_with(br#"{"msg":"beat""#) {
                    self.truth.times.met(a, self.agents[a].boot.0, m);
                }
            }
        }
        if ended.is_none() && wire.to_manager.is_ended(now) {
            ended = Some("closed by the agent".to_string());
        }
        if ended.is_none() && (has_received || side.session.next_at() <= now) {
            ended = side.session.settle().err().map(|e| e.to_string());
        }
        if ended.is_none() && side.silent_at() <= now {
            ended = Some("silent".to_string());
        }
        while ended.is_none() && side.session.next_at() <= now && wire.to_agent.has_room() {
            let output = side.session.say();
            if output.is_empty() {
                break;
            }
            self.truth.record_manager_output(m, output.as_bytes())?;
            self.trace.write(output.as_bytes());
            let quality = wire.quality;
            wire.to_agent.send(output.as_bytes(), now, &quality, &mut self.dice);
        }
        if let Some(text) = ended {
            self.log_event(&format!("manager {m}, of agent {a}: {text}"));
            Truth::check_manager_close(&text)?;
            // The agent sees the close only if the connection still works.
            self.wires[a][m].to_agent.end(now);
            self.end_link(a, m, &text);
        }
        Ok(())
    }

    /// Ends the manager's side of a connection. It dials again after a random pause.
    pub(crate) fn end_link(&mut self, a: usize, m: usize, why: &str) {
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
                    let wire = &mut self.wires[a][m];
                    let any = Quality::any(&mut self.dice);
                    wire.quality = self.quality.unwrap_or(any);
                    wire.connect(session, link, now);
                    self.log_event(&format!("manager {m} connects to agent {a}"));
                }
                Err(error) => self.log_event(&format!("manager {m} to agent {a}: {error}")),
            },
            Err(text) => self.log_event(&format!("agent {a} refuses manager {m}: {text}")),
        }
        Ok(())
    }

    /// Runs the agent's side of a connection, which receives and then sends.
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
            if self.verbosity > 1 {
                eprintln!("{:.3} {a}<{m} {}", now.0 as f64 / 1e6, String::from_utf8_lossy(&line));
            }
            ended = side.session.receive(&line).err();
        }
        if ended.is_none() && wire.to_agent.is_ended(now) {
            ended = Some("closed by the manager".to_string());
        }
        if ended.is_none() && side.silent_at() <= now {
            ended = Some("silent".to_string());
        }
        while ended.is_none() && side.session.next_at() <= now && wire.to_manager.has_room() {
            let output = side.session.next_output();
            if output.is_empty() {
                break;
            }
            let has_results = || String::from_utf8_lossy(&output).contains("\"target\":");
            if self.agents[a].handicap == Some(Handicap::BlackHole) && has_results() {
                wire.to_manager.close();
            }
            // Don't check output that can't arrive. After a rollback, it may contradict earlier
            // records.
            if wire.to_manager.is_open() {
                self.truth.check_agent_output(a, m, &output, &mut wire.epoch)?;
            }
            self.trace.write(&output);
            let quality = wire.quality;
            wire.to_manager.send(&output, now, &quality, &mut self.dice);
        }
        if let Some(text) = ended {
            self.log_event(&format!("agent {a}, of manager {m}: {text}"));
            Truth::check_agent_close(&text)?;
            self.wires[a][m].agent = None;
            self.wires[a][m].to_manager.end(now);
        }
        Ok(())
    }

    /// Kills an agent, or cuts its host's power if `power` is set.
    pub(crate) fn stop_agent(&mut self, a: usize, start_at: Mono, power: bool) {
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
        let now = clock::mono();
        let fails_until = self.agents[a].writes_fail_until;
        if a == 0 && fails_until.is_some_and(|until| now.since(until) < SAVED_WITHIN) {
            // The grace time is half of the period.
            self.outdated_deadline = Some(now.after(JOB_PERIOD * 3 / 2));
        }
        if power {
            self.agents[a].cut_power(start_at, &mut self.dice)
        } else {
            self.agents[a].kill(start_at)
        }
    }

    /// Kills a manager, or cuts its host's power if `power` is set.
    pub(crate) fn stop_manager(&mut self, m: usize, start_at: Mono, power: bool) {
        self.truth.manager_stopped(m);
        let host = &mut self.managers[m];
        let error_ms = host.program.as_ref().map(|manager| clock_error_ms(manager.now()));
        let saved_error_ms = host.unsaved_step.take().map(|(_, error_ms)| error_ms);
        for error_ms in error_ms.into_iter().chain(saved_error_ms) {
            self.truth.times.stopped(m, error_ms);
        }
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
    pub(crate) fn change_fleet(&mut self) {
        self.operator.edit(&mut self.dice);
        self.save_fleet();
    }

    /// Writes the fleet file with the operator's current settings.
    pub(crate) fn save_fleet(&mut self) {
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
            r#"{{"agents":[{}],"groups":[{}],"targets":[{}],"maintenance":[{}],"alerts":[{{"name":"log","run":["/log"],"on":["down","up"],"group_wait":"1s"{}}}]}}"#,
            agents.join(","),
            self.operator.devices.groups().join(","),
            targets.join(","),
            self.operator.maintenance().join(","),
            self.operator.quiet_hours()
        );
        self.truth.fleet = text;
        self.repair_fleet();
    }

    /// Writes the valid fleet file, replacing one that a fault may have damaged.
    pub(crate) fn repair_fleet(&mut self) {
        let text = self.truth.fleet.clone();
        self.write_fleet(text.as_bytes());
        self.truth.publish(&fleet_path(0), &self.agents);
    }

    /// Writes a truncated fleet file.
    pub(crate) fn break_fleet(&mut self) {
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

    /// Takes a random target down or brings it back up, and returns its index.
    pub(crate) fn flip_target(&mut self) -> usize {
        let t = self.dice.below(self.operator.target_count() as u64) as usize;
        self.flip(t);
        t
    }

    pub(crate) fn flip(&mut self, t: usize) {
        self.truth.up[t] = !self.truth.up[t];
        self.truth.was_down[t] = true;
    }
}

/// Returns the path of manager `m`'s fleet file.
pub fn fleet_path(m: usize) -> PathBuf {
    PathBuf::from(format!("/fleet/{m}.json"))
}

/// Simulates a probe, and returns its duration and the reason if it failed.
pub fn finding(name: &Name, up: &[bool], dice: &mut SeededRng) -> Finding {
    let t = number(name).expect("one of the operator's");
    let quick = Duration::from_micros(500 + dice.below(20_000));
    match up[t] {
        true => (quick, None),
        false if dice.once_in(2) => (Duration::from_secs(3), Some(FailureKind::Refused)),
        false => (quick, Some(FailureKind::Refused)),
    }
}
