//! Runs a real agent and a real manager, with default settings, on a line whose quality a test dictates.

use std::cell::RefCell;
use std::net::IpAddr;
use std::time::Duration;

use crate::agent::simulated::{Finding, SimAgent, SimSession, TimedFinding};
use crate::line::path::{Contact, Dialled};
use crate::manager::evaluate::site::DegradedPeriod;
use crate::manager::history::report::Report;
use crate::manager::simulated::{SimLink, SimManager};
use crate::model::alert::AlertEvent;
use crate::model::{CheckKind, FailureKind, Mono, Target, Wall};
use crate::probe::hop::{HopPing, HopReply};
use crate::sim::fleet::fleet_path;
use crate::sim::host::{BEGINS_MS, Host};
use crate::sim::ping_limit::PingLimit;
use crate::sys::clock;
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files;

const GATEWAY: [u8; 4] = [192, 168, 1, 1];
const MANAGER: [u8; 4] = [198, 19, 0, 1];
/// How often the manager runs and exchanges messages. This is coarse, so that a week is quick.
const TURN: Duration = Duration::from_secs(5);
const LINK_TIMEOUT: Duration = Duration::from_secs(30);
const S: u64 = 1_000_000;

/// Returns the milliseconds that a packet in this second takes across the line and back, or `None` if
/// it is lost.
pub type Line<'l> = &'l dyn Fn(u64) -> Option<u64>;

/// An event that a receiver got.
#[derive(Debug)]
pub struct Told {
    pub second: u64,
    pub receiver: String,
    pub event: AlertEvent,
}

pub struct Site {
    fleet: String,
    agent: Host<SimAgent>,
    manager: Host<SimManager>,
    link: Option<(SimSession, SimLink)>,
    turn_at: Mono,
    exchanged_at: Mono,
    is_on_backup: bool,
    pub ping_limit: Option<PingLimit>,
    /// The public hosts that have stopped answering pings.
    pub dead: Vec<IpAddr>,
    /// The hosts that lose a percentage of their pings, and the dice that choose which.
    pub lossy: Vec<(IpAddr, u64)>,
    pub dice: SeededRng,
    /// Whether the receivers refuse their messages.
    pub is_delivery_failing: bool,
    pub told: Vec<Told>,
    /// The number of pings across the line.
    pub pings: u64,
}

impl Site {
    /// Starts a site that has a device in its LAN, and this many public targets. `agent_keys` and
    /// `receiver_keys` go into the fleet file. The receivers are `phone`, and `pager` at PagerDuty.
    pub fn new(public_targets: usize, agent_keys: &str, receiver_keys: &str) -> Site {
        time::set_mono(Mono(S));
        let servers: String =
            (1..=public_targets).map(|no| format!(r#","web{no} 192.{no}.2.10:443""#)).collect();
        let fleet = format!(
            r#"{{"agents":[{{"name":"shop","address":"127.0.0.1:1000","main_line":["100.64.0.0/16"]{agent_keys}}}],
            "alerts":[{{"name":"phone","run":["/log"]{receiver_keys}}},
                {{"name":"pager","webhook":"http://127.0.0.1/v2/enqueue?routing_key=k","body":"pagerduty"}}],
            "targets":["till 192.168.1.10:80"{servers}]}}"#
        );
        files::ensure_dir(fleet_path(0).parent().unwrap()).unwrap();
        files::replace(&fleet_path(0), fleet.as_bytes()).unwrap();
        let mut site = Site {
            fleet,
            agent: Host::new("shop"),
            manager: Host::new("manager"),
            link: None,
            turn_at: Mono(S),
            exchanged_at: Mono(S),
            is_on_backup: false,
            ping_limit: None,
            dead: Vec::new(),
            lossy: Vec::new(),
            dice: SeededRng::new(0),
            is_delivery_failing: false,
            told: Vec::new(),
            pings: 0,
        };
        site.restart_agent();
        site.restart_manager();
        site
    }

    pub fn restart_agent(&mut self) {
        self.disconnect();
        self.agent.kill(clock::mono());
        self.agent.enter();
        let agent = SimAgent::start(&self.agent.dir, &self.agent.name, 64 << 20).unwrap();
        self.agent.program.insert(agent).times_connects = true;
    }

    pub fn restart_manager(&mut self) {
        self.link = None;
        self.manager.kill(clock::mono());
        self.manager.enter();
        let Host { dir, name, .. } = &self.manager;
        let manager = SimManager::start(dir, name, &fleet_path(0), false, u64::MAX);
        self.manager.program = Some(manager.unwrap());
    }

    /// Replaces `old` with `new` in the fleet file of the running manager.
    pub fn edit(&mut self, old: &str, new: &str) {
        self.fleet = self.fleet.replace(old, new);
        files::replace(&fleet_path(0), self.fleet.as_bytes()).unwrap();
    }

    /// Switches between the main and the backup line.
    pub fn switch_line(&mut self) {
        self.disconnect();
        self.is_on_backup = !self.is_on_backup;
    }

    fn disconnect(&mut self) {
        if let Some((_, link)) = self.link.take() {
            link.end("closed");
        }
    }

    /// Returns an address in the network of the line that is in use.
    fn address(&self, host: u8) -> IpAddr {
        [100, 64 + u8::from(self.is_on_backup), 0, host].into()
    }

    pub fn run(&mut self, seconds: u64, line: Line<'_>) {
        let end = clock::mono().after(Duration::from_secs(seconds));
        while clock::mono() < end {
            let now = clock::mono();
            self.step_agent(line, now.0 / S);
            if now >= self.turn_at {
                // Like TCP, the link tries again soon after a loss.
                let is_passable = line(now.0 / S).is_some();
                self.turn_at = now.after(if is_passable { TURN } else { Duration::from_secs(1) });
                if is_passable {
                    self.exchanged_at = now;
                    self.exchange_messages();
                } else if now.since(self.exchanged_at) >= LINK_TIMEOUT {
                    self.disconnect();
                }
                self.step_manager(now.0 / S);
            }
            let agent_at = self.agent.program.as_ref().and_then(SimAgent::next_at).unwrap_or(end);
            time::set_mono(agent_at.min(self.turn_at).min(end).max(now));
        }
    }

    fn step_agent(&mut self, line: Line<'_>, second: u64) {
        let router = self.address(1);
        let agent = self.agent.program.as_mut().unwrap();
        if let Some(ms) = line(second) {
            agent.router_takes = Duration::from_millis(ms.min(5000));
        }
        let limit = RefCell::new(self.ping_limit.as_mut());
        let forwards = |sent| limit.borrow_mut().as_mut().is_none_or(|limit| limit.forwards(sent));
        let dice = RefCell::new(&mut self.dice);
        let answers = |ip| {
            let percent = self.lossy.iter().find(|(host, _)| *host == ip).map(|(_, it)| *it);
            !self.dead.contains(&ip) && percent.is_none_or(|it| dice.borrow_mut().below(100) >= it)
        };
        agent.step_with_connect_times(
            |target| {
                let ip = target.address.literal().map(|addr| addr.ip());
                let is_local = matches!(ip, Some(IpAddr::V4(ip)) if ip.is_private());
                let line: Line<'_> = if is_local { &|_| Some(1) } else { line };
                if let Some(ip) = ip.filter(|_| target.kind == CheckKind::Ping) {
                    return echo(line, target, &|sent| (is_local || forwards(sent)) && answers(ip));
                }
                let (took, failure) = connect(line, second, target.timeout);
                ((took, failure), failure.is_none().then_some(took))
            },
            |ping| {
                let crosses = ping.ttl > 1 && ping.destination != IpAddr::from(GATEWAY);
                self.pings += u64::from(crosses);
                let is_dropped = crosses && ping.port().is_none() && !forwards(clock::mono());
                if is_dropped || (ping.ttl > 2 && !answers(ping.destination)) {
                    return HopReply::Lost;
                }
                reply(line, second, ping, router)
            },
        );
    }

    fn exchange_messages(&mut self) {
        if self.link.is_none() {
            let agent = self.agent.program.as_ref().unwrap();
            let manager = self.manager.program.as_ref().unwrap();
            agent.record_contact(MANAGER.into(), Contact::ManagerDialled(65434, Dialled::Accepted));
            let (hello, session) =
                agent.accept_from(&manager.hello(), Some(MANAGER.into())).unwrap();
            let link = manager.begin(&self.agent.name, &hello).unwrap();
            link.set_origin(self.address(2), MANAGER.into());
            self.link = Some((session, link));
        }
        let (session, link) = self.link.as_mut().unwrap();
        loop {
            let to_manager = String::from_utf8(session.next_output()).unwrap();
            for line in to_manager.lines().filter(|line| !line.is_empty()) {
                link.hear(line.as_bytes()).unwrap();
            }
            link.settle().unwrap();
            let to_agent = link.say();
            for line in to_agent.lines().filter(|line| !line.is_empty()) {
                session.receive(line.as_bytes()).unwrap();
            }
            if to_manager.is_empty() && to_agent.is_empty() {
                return;
            }
        }
    }

    fn step_manager(&mut self, second: u64) {
        self.manager.program.as_mut().unwrap().turn(|message| {
            if self.is_delivery_failing {
                return Err("refused".to_string());
            }
            for event in message.events.iter().cloned() {
                self.told.push(Told { second, receiver: message.alert.to_string(), event });
            }
            Ok(())
        });
    }

    /// Returns the texts that `receiver` got.
    pub fn texts(&self, receiver: &str) -> Vec<&str> {
        let told = self.told.iter().filter(|told| told.receiver == receiver);
        told.map(|told| told.event.text.as_str()).collect()
    }

    pub fn report(&self) -> Report {
        let manager = self.manager.program.as_ref().unwrap();
        manager.save().unwrap();
        manager.report(manager.now())
    }

    /// Returns the targets that screens call lossy.
    pub fn lossy_targets(&self) -> Vec<String> {
        let names = self.manager.program.as_ref().unwrap().lossy_targets();
        names.iter().map(ToString::to_string).collect()
    }

    pub fn degraded_periods(&self) -> Vec<DegradedPeriod> {
        self.report().sites[0].degraded.clone()
    }
}

/// Converts a time in a report to the second of the run.
pub fn second_of(at: Wall) -> u64 {
    at.0.saturating_sub(BEGINS_MS as u64) / 1000
}

/// Returns the outcome of a handshake, which is retransmitted after one second and after three.
fn connect(line: Line<'_>, second: u64, timeout: Duration) -> Finding {
    let took = [0, 1, 3].into_iter().find_map(|wait| Some(1000 * wait + line(second + wait)?));
    match took.map(Duration::from_millis).filter(|took| *took < timeout) {
        Some(took) => (took, None),
        None => (timeout, Some(FailureKind::Timeout)),
    }
}

/// Returns the outcome of a ping target's probe, which is retried once a second. `arrives` tells whether a
/// request that is sent at some time would reach the target on a clean line.
fn echo(line: Line<'_>, target: &Target, arrives: &dyn Fn(Mono) -> bool) -> TimedFinding {
    for wait in (0..=target.retries.into()).map(Duration::from_secs) {
        let sent = clock::mono().after(wait);
        if let (true, Some(took)) = (arrives(sent), line(sent.0 / S).map(Duration::from_millis))
            && wait + took <= target.timeout
        {
            return ((wait + took, None), Some(took));
        }
    }
    ((target.timeout, Some(FailureKind::Timeout)), None)
}

fn reply(line: Line<'_>, second: u64, ping: &HopPing, router: IpAddr) -> HopReply {
    if ping.destination == IpAddr::from(GATEWAY) {
        return HopReply::Echo(Duration::from_millis(1));
    }
    if ping.port().is_some() {
        let (took, failure) = connect(line, second, ping.timeout);
        return if failure.is_some() { HopReply::Lost } else { HopReply::Echo(took) };
    }
    match (ping.ttl, line(second).map(Duration::from_millis).filter(|took| *took < ping.timeout)) {
        (1, _) => HopReply::TimeExceeded(GATEWAY.into()),
        (_, None) => HopReply::Lost,
        (2, Some(_)) => HopReply::TimeExceeded(router),
        (_, Some(took)) => HopReply::Echo(took),
    }
}
