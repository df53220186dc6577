//! Runs real agents and a real manager in a [`World`].

use std::fmt::Debug;
use std::net::IpAddr;
use std::time::Duration;

use super::promises::open_alerts;
use super::world::{Additions, END_S, MAIN_LINE, ManagerAt, Object, Server, World, second};
use crate::agent::simulated::{SimAgent, SimSession};
use crate::line::path::{Contact, Dialled};
use crate::manager::history::report::Report;
use crate::manager::simulated::{SimLink, SimManager};
use crate::model::alert::AlertEvent;
use crate::model::{Mono, Name, Target};
use crate::net::backoff::backoff_delay;
use crate::sim::fleet::fleet_path;
use crate::sim::host::Host;
use crate::sim::setting;
use crate::sim::wire::Side;
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::{clock, files};

const SPOOL_BYTES: u64 = 64 << 20;
/// How often the fleet file is edited, which must change neither the report nor the alerts.
const EDIT_INTERVAL_S: u64 = 47;
/// How long a connection attempt to an unreachable manager takes.
const DIAL_TAKES: Duration = Duration::from_secs(5);
/// How long after [`END_S`] an alert may stay open. Some all-clears wait for a long good period.
const OVERTIME_MAX_S: u64 = 2 * 3600;
/// How often a run in overtime checks whether all alerts have ended.
const OVERTIME_STEP_S: u64 = 60;
const MANAGER_PORT: u16 = 65434;

/// What the manager made of a run.
pub struct Outcome {
    pub report: Report,
    /// The events that the receiver got until the report was made, and when.
    pub alerts: Vec<(Mono, AlertEvent)>,
    /// The events that it got afterwards, while an alert was still open.
    later_alerts: Vec<(Mono, AlertEvent)>,
    /// The start and the target of each probe that the world has failed.
    pub failed_probes: Vec<(Mono, Name)>,
}

impl Outcome {
    pub fn all_alerts(&self) -> impl Iterator<Item = &(Mono, AlertEvent)> {
        self.alerts.iter().chain(&self.later_alerts)
    }
}

/// The programs of a simulated fleet.
pub struct Site<'w> {
    world: &'w World,
    dice: SeededRng,
    /// The time of the next step.
    now: Mono,
    /// The number of edits of the fleet file so far.
    edition: u64,
    /// The agent of the site, and then the witnesses.
    stations: Vec<Station<'w>>,
    manager: Host<SimManager>,
    alerts: Vec<(Mono, AlertEvent)>,
    /// Whether to print the programs' logs.
    is_loud: bool,
}

/// An agent and its connection to the manager.
struct Station<'w> {
    world: &'w World,
    /// Whether the agent is at another place, whose line and power never fail.
    is_witness: bool,
    has_power: bool,
    agent: Host<SimAgent>,
    agent_side: Option<Side<SimSession>>,
    manager_side: Option<Side<SimLink>>,
    /// The bytes that each side has sent. As with TCP, they arrive once the path works again.
    to_manager: Vec<u8>,
    to_agent: Vec<u8>,
    dial_at: Mono,
    failed_dials: u32,
    failed_probes: Vec<(Mono, Name)>,
}

impl<'w> Site<'w> {
    pub fn new(world: &'w World, seed: u64) -> Site<'w> {
        time::set_mono(second(1));
        files::ensure_dir(fleet_path(0).parent().unwrap()).unwrap();
        write_fleet(world, 0);
        let mut stations = vec![Station::new(world, "site")];
        stations.extend(world.witnesses().iter().map(|name| Station::new(world, name)));
        Site {
            world,
            dice: SeededRng::new(!seed),
            now: clock::mono(),
            edition: 0,
            stations,
            manager: Host::new("manager"),
            alerts: Vec::new(),
            is_loud: setting("TCPMON_TELL", 0) > 0,
        }
    }

    /// Runs to the end, and returns the manager's report and alerts.
    pub fn run(self) -> Outcome {
        self.run_for(END_S)
    }

    pub fn run_for(mut self, seconds: u64) -> Outcome {
        self.run_until(second(seconds));
        self.outcome()
    }

    /// Runs to the end, and then for as long as an alert is open, but at most [`OVERTIME_MAX_S`].
    pub fn run_until_all_clear(mut self) -> Outcome {
        self.run_until(second(END_S));
        let mut outcome = self.outcome();
        let mut overtime_s = 0;
        let mut is_damped = self.has_damped_target();
        while overtime_s < OVERTIME_MAX_S
            && (is_damped || !open_alerts(outcome.all_alerts()).is_empty())
        {
            // A receiver that has missed such an outage hears of it a step after the damping at most.
            is_damped = self.has_damped_target();
            overtime_s += OVERTIME_STEP_S;
            self.run_until(second(END_S + overtime_s));
            outcome.later_alerts.append(&mut self.alerts);
        }
        outcome
    }

    fn has_damped_target(&self) -> bool {
        self.manager.enter();
        let verdicts = self.manager.program.as_ref().unwrap().verdicts();
        verdicts.iter().any(|(_, _, is_damped)| *is_damped)
    }

    fn outcome(&mut self) -> Outcome {
        self.manager.enter();
        let manager = self.manager.program.as_ref().unwrap();
        manager.save().unwrap();
        let report = manager.report(manager.now());
        let alerts = std::mem::take(&mut self.alerts);
        let failed_probes = self.stations.iter().flat_map(|it| it.failed_probes.clone()).collect();
        Outcome { report, alerts, later_alerts: Vec::new(), failed_probes }
    }

    fn run_until(&mut self, end: Mono) {
        while self.now < end {
            let now = self.now;
            time::set_mono(now);
            if now >= second(EDIT_INTERVAL_S * (self.edition + 1)) && now < second(END_S) {
                self.edition += 1;
                write_fleet(self.world, self.edition);
            }
            for station in &mut self.stations {
                station.switch_agent(now, &mut self.dice);
                station.step_agent(now, self.is_loud && !station.is_witness);
            }
            self.switch_manager(now);
            self.step_manager(now);
            for station in &mut self.stations {
                station.step_agent_side(&self.manager, now, &mut self.dice);
                self.manager.enter();
                station.step_manager_side(now);
            }
            for line in time::logged().iter().filter(|_| self.is_loud) {
                eprintln!("{:.1} {line}", now.0 as f64 / 1e6);
            }
            self.now = self.next_at(now).clamp(now, end);
        }
    }

    fn next_at(&self, now: Mono) -> Mono {
        let mut times = Vec::new();
        times.extend(self.world.next_change(now));
        times.extend(self.manager.program.as_ref().map(SimManager::next_at));
        times.extend(self.stations.iter().filter_map(|station| station.next_at(now)));
        times.into_iter().min().unwrap()
    }

    /// Starts and stops the manager as the world demands.
    fn switch_manager(&mut self, now: Mono) {
        let loses_power =
            self.world.is_down(Object::Power, now) && self.world.manager == ManagerAt::Home;
        let is_stopped = loses_power || self.world.is_down(Object::Manager, now);
        if is_stopped && self.manager.program.is_some() {
            for station in &mut self.stations {
                station.manager_side = None;
            }
            if loses_power {
                self.manager.cut_power(now, &mut self.dice);
            } else {
                self.manager.kill(now);
            }
        } else if !is_stopped && self.manager.program.is_none() {
            self.manager.enter();
            let Host { dir, name, .. } = &self.manager;
            let manager = SimManager::start(dir, name, &fleet_path(0), false, u64::MAX);
            self.manager.program = Some(manager.unwrap());
        }
    }

    fn step_manager(&mut self, now: Mono) {
        self.manager.enter();
        if let Some(manager) = &mut self.manager.program {
            manager.turn(|message| {
                self.alerts.extend(message.events.iter().map(|event| (now, event.clone())));
                Ok(())
            });
            for notice in manager.notices().iter().filter(|_| self.is_loud) {
                eprintln!("{:.1} manager: {notice}", now.0 as f64 / 1e6);
            }
        }
    }
}

impl<'w> Station<'w> {
    fn new(world: &'w World, name: &str) -> Station<'w> {
        Station {
            world,
            is_witness: name != "site",
            has_power: false,
            agent: Host::new(name),
            agent_side: None,
            manager_side: None,
            to_manager: Vec::new(),
            to_agent: Vec::new(),
            dial_at: Mono(0),
            failed_dials: 0,
            failed_probes: Vec::new(),
        }
    }

    /// Returns whether packets reach the manager's host, on an old connection or a new one.
    fn reaches_manager(&self, is_new: bool, now: Mono) -> bool {
        let mut obstacles = self.world.down_at(now).filter(|down| down.cuts_off(Object::Manager));
        self.is_witness
            || self.world.manager == ManagerAt::Home
            || obstacles
                .all(|object| object == Object::Manager || (object == Object::Table && !is_new))
    }

    fn next_at(&self, now: Mono) -> Option<Mono> {
        let mut times = Vec::from_iter(self.agent.program.as_ref().and_then(SimAgent::next_at));
        match &self.agent_side {
            Some(side) => times.extend([side.session.next_at(), side.silent_at()]),
            None if self.agent.program.is_some() => times.push(self.dial_at),
            None => {}
        }
        if let Some(side) = &self.manager_side {
            times.extend([side.session.next_at(), side.silent_at()]);
        }
        if self.reaches_manager(false, now)
            && !self.to_agent.is_empty()
            && self.agent_side.is_some()
        {
            times.push(now);
        }
        times.into_iter().min()
    }

    /// Starts and stops the agent as the world demands.
    fn switch_agent(&mut self, now: Mono, dice: &mut SeededRng) {
        let is_dark = self.world.is_down(Object::Power, now) && !self.is_witness;
        let is_stopped = is_dark || (self.world.is_restarting(false, now) && !self.is_witness);
        if is_dark && self.has_power {
            self.agent.cut_power(now, dice);
        } else if !is_dark && !self.has_power {
            self.agent.boot.1 = now;
        }
        self.has_power = !is_dark;
        if is_stopped {
            self.agent.kill(now);
            self.agent_side = None;
            self.to_manager.clear();
        } else if self.agent.program.is_none() {
            self.agent.enter();
            let agent = SimAgent::start(&self.agent.dir, &self.agent.name, SPOOL_BYTES);
            self.agent.program = Some(agent.unwrap());
            self.dial_at = now;
            self.failed_dials = 0;
        }
    }

    fn step_agent(&mut self, now: Mono, is_loud: bool) {
        let Station { world, is_witness, .. } = *self;
        self.agent.enter();
        let Some(agent) = &mut self.agent.program else { return };
        agent.step_with_connect_times(
            |target| {
                let Server { object, port, .. } = *server_of(world, target);
                let ((took, failure), connect) = if is_witness {
                    world.probe_from_elsewhere(object, now)
                } else {
                    tell(is_loud, &target.name, world.probe(object, port, now))
                };
                if failure.is_some() {
                    self.failed_probes.push((now, target.name.clone()));
                }
                ((took, failure), connect)
            },
            |ping| {
                if is_witness {
                    world.ping_from_elsewhere(ping)
                } else {
                    tell(is_loud, ping, world.ping(ping))
                }
            },
        );
    }

    fn step_agent_side(&mut self, manager: &Host<SimManager>, now: Mono, dice: &mut SeededRng) {
        let is_usable = self.reaches_manager(false, now);
        self.agent.enter();
        let Some(side) = &mut self.agent_side else {
            if self.agent.program.is_some() && self.dial_at <= now {
                self.dial(manager, now, dice);
            }
            return;
        };
        let is_reset = is_usable && self.manager_side.is_none();
        if is_reset || side.silent_at() <= now {
            self.agent_side = None;
            self.to_manager.clear();
            self.failed_dials = 0;
            self.wait_before_dialling(now, dice);
            return;
        }

        if is_usable {
            for line in lines(&std::mem::take(&mut self.to_agent)) {
                side.heard_at = now;
                side.session.receive(line).unwrap();
            }
        }
        while side.session.next_at() <= now {
            let output = side.session.next_output();
            if output.is_empty() {
                break;
            }
            self.to_manager.extend(output);
        }
    }

    fn step_manager_side(&mut self, now: Mono) {
        let is_usable = self.reaches_manager(false, now);
        if let Some(side) = self.manager_side.take_if(|side| side.silent_at() <= now) {
            side.session.end("silent");
        }
        // The kernel closes the connection of a process that was killed.
        if let Some(side) = self
            .manager_side
            .take_if(|_| is_usable && self.agent.program.is_none() && self.has_power)
        {
            side.session.end("closed");
        }
        let Some(side) = &mut self.manager_side else {
            return;
        };

        let arrived = if is_usable { std::mem::take(&mut self.to_manager) } else { Vec::new() };
        for line in lines(&arrived) {
            side.heard_at = now;
            side.session.hear(line).unwrap();
        }
        if !arrived.is_empty() || side.session.next_at() <= now {
            side.session.settle().unwrap();
        }
        while side.session.next_at() <= now {
            let output = side.session.say();
            if output.is_empty() {
                break;
            }
            self.to_agent.extend(output.into_bytes());
        }
    }

    fn dial(&mut self, host: &Host<SimManager>, now: Mono, dice: &mut SeededRng) {
        let peer = self.world.manager_ip();
        let is_usable = self.reaches_manager(true, now);
        let agent = self.agent.program.as_ref().unwrap();
        let dialled = match &host.program {
            _ if !is_usable => Dialled::Unanswered,
            Some(_) => Dialled::Accepted,
            None => Dialled::Refused,
        };
        if let Some(ip) = peer {
            agent.record_contact(ip, Contact::ManagerDialled(MANAGER_PORT, dialled));
        }
        let Some(manager) = host.program.as_ref().filter(|_| is_usable) else {
            self.wait_before_dialling(if is_usable { now } else { now.after(DIAL_TAKES) }, dice);
            return;
        };

        host.enter();
        if let Some(side) = self.manager_side.take() {
            side.session.end("replaced by a newer connection");
        }
        let hello = manager.hello();
        self.agent.enter();
        let (hello, session) = agent.accept_from(&hello, peer).unwrap();
        host.enter();
        let link = manager.begin(&self.agent.name, &hello).unwrap();
        if let Some(ip) = peer {
            let mut witnesses = self.world.witnesses().iter();
            let index = witnesses.position(|name| *name == self.agent.name.as_str());
            let network = index.map_or(0, |index| 1 + index as u8);
            link.set_origin(IpAddr::from([100, 64 + network, 0, 2]), ip);
        }
        self.agent_side = Some(Side { session, heard_at: now });
        self.manager_side = Some(Side { session: link, heard_at: now });
        self.to_agent.clear();
        self.to_manager.clear();
    }

    fn wait_before_dialling(&mut self, from: Mono, dice: &mut SeededRng) {
        self.failed_dials += 1;
        self.dial_at = from.after(backoff_delay(self.failed_dials, dice.next_u64()));
    }
}

/// Writes the fleet file. Its editions differ only in the note on the status page.
fn write_fleet(world: &World, edition: u64) {
    let Additions { fleet_keys, receivers, target_keys } = &world.additions;
    let mut witness_names = String::new();
    let mut witnesses = String::new();
    for (name, port) in world.witnesses().iter().zip(1001..) {
        witness_names += &format!(r#","{name}""#);
        witnesses += &format!(r#",{{"name":"{name}","address":"127.0.0.1:{port}"}}"#);
    }
    let mut targets = Vec::new();
    for Server { name, ip, port, object } in &world.servers {
        let others = if matches!(object, Object::Hoster(_)) { &witness_names } else { "" };
        let keys = target_keys.get(name).unwrap_or(&"");
        targets.push(format!(
            r#"{{"name":"{name}","address":"{ip}:{port}","agents":["site"{others}]{keys}}}"#
        ));
    }
    let fleet = format!(
        r#"{{"page":{{"note":"{edition}"}},"agents":[{{"name":"site","address":"127.0.0.1:1000","main_line":["{MAIN_LINE}"]}}{witnesses}],"alerts":[{{"name":"log","run":["/log"]}}{receivers}],"defaults":{{"interval":"{}s","timeout":"{}s"}},"targets":[{}]{fleet_keys}}}"#,
        world.interval_s,
        world.timeout().as_secs(),
        targets.join(",")
    );
    files::replace(&fleet_path(0), fleet.as_bytes()).unwrap();
}

/// Returns the `outcome` of a probe or ping, after printing it if `is_loud`.
fn tell<T: Debug>(is_loud: bool, request: &impl Debug, outcome: T) -> T {
    if is_loud {
        eprintln!("{:.1} {request:?}: {outcome:?}", clock::mono().0 as f64 / 1e6);
    }
    outcome
}

fn server_of<'w>(world: &'w World, target: &Target) -> &'w Server {
    world.servers.iter().find(|server| server.name == target.name.as_str()).unwrap()
}

fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.split_inclusive(|byte| *byte == b'\n').map(|line| &line[..line.len() - 1])
}
