//! Tests the evidence about the line, on a line that loses packets at random or is blocked.
//!
//! `TCPMON_SCALE` sets the number of runs behind each statistical claim.

mod partial;
mod restarts;
mod symptoms;
mod transcripts;

use std::collections::BTreeMap;

use super::*;
use crate::base::json::{self, Field};
use crate::model::line::{LineQuality, LossPlace, LossThreshold};
use crate::model::symptom::SymptomSettings;
use crate::sim::ping_limit::PingLimit;
use crate::sim::scaled;
use crate::sys::clock::simulated::SeededRng;

const MANAGER: &str = "198.19.0.1";
const MANAGER_PORT: u16 = 65434;
const PROVIDER: &str = "198.51.100.1";
const DAY_S: u64 = 86_400;
/// The hop at which the public hosts are.
const DISTANCE: u8 = 5;
/// A receiver's default `group_wait`, which passes before anything is announced.
const GROUP_WAIT_S: u64 = 30;
/// The bytes of an IPv4 ping and a router's reply, which quotes it.
const PING_BYTES: u64 = 44 + 72;
/// The number of pings in a row that a firewall lets through beyond its limit.
const PING_BURST: u32 = 5;
const DEFAULTS: SymptomSettings = SymptomSettings {
    has_defaults: true,
    has_loss_limit: false,
    latency_limit_us: None,
    is_backup: false,
};

/// How far a packet goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Point {
    Gateway,
    Router,
    Manager,
    /// The target with this index.
    Target(usize),
}

#[derive(Debug, Clone, Copy)]
struct Packet {
    to: Point,
    second: u64,
    /// A random number below 1,000.
    dice: u64,
    is_probe: bool,
}

/// Returns the milliseconds by which the trouble delays a packet, or `None` if it is lost.
type Trouble<'t> = &'t dyn Fn(Packet) -> Option<u64>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Block {
    /// A portal accepts connections to port 80, and nothing else passes.
    Portal,
    /// A portal with the wrong certificate answers port 443, too.
    TlsPortal,
    /// A firewall refuses every connection.
    Refusal,
    /// The router drops every new connection and ping, and the link to the manager lives on.
    FullTable,
    /// A firewall lets only the manager's port through.
    OnlyManager,
    /// A firewall drops every connection, and lets pings pass.
    Tcp,
    /// Nothing passes beyond the provider's first router.
    Core,
    /// IPv4 fails on the line.
    Ipv4,
    /// IPv4 fails beyond the provider's first router.
    Ipv4Core,
}

/// Where packets are lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hop {
    Lan,
    Line,
    /// Behind the provider's first router.
    Core,
}

#[derive(Debug, Clone)]
struct Host {
    ip: IpAddr,
    port: u16,
    /// The host's own loss, in percent.
    loss: u64,
    answers_echo: bool,
    /// The IPv6 address that the host is probed at while IPv4 fails, if it has one.
    fallback: Option<IpAddr>,
    down: Range<u64>,
    /// When the host answers with errors.
    broken: Range<u64>,
    /// When the host's name doesn't resolve.
    unresolved: Range<u64>,
    /// The second in which the target is removed from the fleet.
    removed_at: Option<u64>,
}

fn host(address: &str, port: u16) -> Host {
    Host {
        ip: ip(address),
        port,
        loss: 0,
        answers_echo: true,
        fallback: None,
        down: NEVER,
        broken: NEVER,
        unresolved: NEVER,
        removed_at: None,
    }
}

/// An agent behind a line, and the seconds in which things happen to that line.
#[derive(Debug, Clone)]
struct Line {
    hosts: Vec<Host>,
    has_manager: bool,
    manager: &'static str,
    /// The port at which the agent dials the manager, or `None` if the manager dials the agent.
    manager_port: Option<u16>,
    /// When the manager is stopped, while its host keeps running.
    manager_stopped: Range<u64>,
    /// Whether the agent runs on the site's router.
    is_router: bool,
    has_ping: bool,
    interval_s: u64,
    /// Whether a probe takes the default timeout to fail, and is then repeated at once to confirm that.
    has_slow_failures: bool,
    length_s: u64,
    /// The loss in percent, and when it applies.
    loss: (u64, Range<u64>),
    lossy_hop: Hop,
    /// The share of TCP connections to public hosts that are lost, in percent, and in which seconds.
    tcp_loss: (u64, Range<u64>),
    /// When round trips take 2 to 4 seconds.
    slow: Range<u64>,
    cuts: Vec<Range<u64>>,
    lan_cut: Range<u64>,
    block: (Block, Range<u64>),
    /// The minimum time between the provider's replies.
    router_limit_s: u64,
    reports_routers: bool,
    /// Replaces the replies to pings, for routers that behave unusually.
    quirk: fn(&HopPing, HopReply) -> HopReply,
    threshold: LossThreshold,
    symptoms: SymptomSettings,
    /// The number of pings a second that the site's firewall lets out.
    ping_limit: Option<u32>,
    /// When the agent is stopped, in order.
    stops: Vec<Range<u64>>,
    /// Whether its host reboots then.
    reboots: bool,
}

/// What the monitor did on a [`Line`]. Times are in seconds.
#[derive(Debug, Default)]
struct Log {
    outcome: Outcome,
    qualities: Vec<(u64, Quality)>,
    traces: Vec<(u64, TracedPath)>,
    /// The longest time for which a result was held back.
    longest_hold: Duration,
    /// Each target's current number of consecutive failures that count, and the greatest of all.
    streaks: BTreeMap<usize, usize>,
    longest_streak: usize,
    /// The monitor's summary at the end, and the families that it has called dead.
    summary: PathSummary,
    dead_families: Vec<Family>,
    addresses: Vec<(u64, LineAddresses)>,
    /// The numbers of probes that were requested ahead of schedule.
    cross_checks: usize,
    rechecks: usize,
    /// The times at which the monitor began and ceased to suspect its own network, alternately.
    suspicions: Vec<Mono>,
    /// The checkpoints that were saved, as JSON.
    checkpoints: Vec<(Mono, String)>,
}

enum Event {
    Probe(usize),
    Result(Observation),
    Reply(HopPing, HopReply),
    Keepalive,
    Removal(usize),
    /// The agent is stopped until this second.
    Stop(u64),
    Start,
}

struct Run<'l> {
    line: &'l Line,
    trouble: Option<Trouble<'l>>,
    firewall: Option<PingLimit>,
    rng: SeededRng,
    monitor: PathMonitor<(Observation, Mono)>,
    events: Vec<(Mono, Event)>,
    router_replies_at: Mono,
    /// When the manager's last message arrived.
    heard_at: Mono,
    /// The targets whose last probe went to their fallback address.
    fallen_back: Vec<usize>,
    /// Each target's number of unanswered probes in a row.
    misses: Vec<u64>,
    log: Log,
}

impl Line {
    fn new(hosts: &[Host]) -> Line {
        Line {
            hosts: hosts.to_vec(),
            has_manager: false,
            manager: MANAGER,
            manager_port: Some(MANAGER_PORT),
            manager_stopped: NEVER,
            is_router: false,
            has_ping: true,
            interval_s: 10,
            has_slow_failures: false,
            length_s: 900,
            loss: (0, NEVER),
            lossy_hop: Hop::Line,
            tcp_loss: (0, NEVER),
            slow: NEVER,
            cuts: Vec::new(),
            lan_cut: NEVER,
            block: (Block::Portal, NEVER),
            router_limit_s: 0,
            reports_routers: true,
            quirk: |_, reply| reply,
            threshold: LossThreshold::default(),
            symptoms: DEFAULTS,
            ping_limit: None,
            stops: Vec::new(),
            reboots: false,
        }
    }

    fn stopped(mut self, seconds: Range<u64>) -> Line {
        self.stops.push(seconds);
        self
    }

    /// The smallest sites that can confirm loss, and a larger one.
    fn sites() -> [Line; 3] {
        let many = (1..=12).map(|number| host(&format!("192.{number}.2.10"), 443));
        [
            Line::new(&[host(NAS, 80), host(WEB, 443)]),
            Line { has_manager: true, ..Line::new(&[host(NAS, 80)]) },
            Line { has_manager: true, ..Line::new(&many.collect::<Vec<_>>()) },
        ]
    }

    fn run(&self, seed: u64) -> Log {
        self.run_with(seed, None)
    }

    fn run_with(&self, seed: u64, trouble: Option<Trouble<'_>>) -> Log {
        let zeros = vec![0; self.hosts.len()];
        let outcome = Outcome { counted: zeros.clone(), excused: zeros, ..Outcome::default() };
        let mut run = Run {
            line: self,
            trouble,
            firewall: self.ping_limit.map(|per_second| PingLimit::new(per_second, PING_BURST)),
            rng: SeededRng::new(seed),
            monitor: PathMonitor::default(),
            events: Vec::new(),
            router_replies_at: Mono(0),
            heard_at: Mono(0),
            fallen_back: Vec::new(),
            misses: vec![0; self.hosts.len()],
            log: Log { outcome, ..Log::default() },
        };
        run.start(Mono(S));
        run.events.extend(self.stops.iter().map(|stop| (at(stop.start), Event::Stop(stop.end))));
        run.finish()
    }
}

impl Run<'_> {
    /// Starts the agent, from its last checkpoint if it has run before.
    fn start(&mut self, now: Mono) {
        let line = self.line;
        let mut monitor = PathMonitor::default();
        let lans = ["192.168.1.0/24", "2001:db8:1:1::/64"].map(|lan| lan.parse().unwrap()).into();
        let position = HostPosition { lans, is_router: line.is_router, ..HostPosition::default() };
        monitor.set_position(&[ip("192.168.1.5")], position);
        monitor.set_shortest_interval(Duration::from_secs(line.interval_s));
        if let Some((saved_at, text)) = self.log.checkpoints.last() {
            let mut checkpoint = Checkpoint::read(&json::parse(text.as_bytes()).unwrap()).unwrap();
            let resumed_at = checkpoint.resume_after((!line.reboots).then(|| now.since(*saved_at)));
            assert!(resumed_at.is_none_or(|at| at == now));
            monitor.restore(checkpoint, now);
        } else {
            let Line { threshold, symptoms, .. } = *line;
            let settings = LineSettings { threshold, symptoms, ..LineSettings::default() };
            monitor.configure_line(settings, Mono(0));
            if line.has_manager {
                let dialled =
                    line.manager_port.map(|port| Contact::ManagerDialled(port, Dialled::Accepted));
                let contact = dialled.unwrap_or(Contact::ManagerSession);
                monitor.record_contact(ip(line.manager), contact, now);
            }
        }
        for (index, host) in line.hosts.iter().enumerate() {
            monitor.reset_target(index, true);
            monitor.restore_target(index, host_no(&host.ip), host.port);
            let first = Mono(now.0 + self.rng.below(line.interval_s * S));
            self.events.push((first, Event::Probe(index)));
            self.events.extend(host.removed_at.map(|second| (at(second), Event::Removal(index))));
        }
        self.events.extend(line.has_manager.then_some((now, Event::Keepalive)));
        self.monitor = monitor;
    }

    /// Returns the delay that the trouble adds to a packet, or `None` if it loses the packet.
    fn impair(&mut self, to: Point, is_probe: bool, now: Mono) -> Option<Duration> {
        let Some(trouble) = self.trouble else { return Some(Duration::ZERO) };
        trouble(Packet { to, second: now.0 / S, dice: self.rng.below(1000), is_probe }).map(ms)
    }

    /// Returns whether the firewall drops a ping.
    fn limits_ping(&mut self, now: Mono) -> bool {
        self.firewall.as_mut().is_some_and(|firewall| !firewall.forwards(now))
    }

    /// Returns the outcome of `ping`, and how long that takes.
    fn send(&mut self, ping: &HopPing) -> (HopReply, Duration) {
        let delay = self.delay(ping.sent);
        let is_lost = crosses_line(ping)
            && (delay > ping.timeout || (ping.port().is_none() && self.limits_ping(ping.sent)));
        let reply = if is_lost { HopReply::Lost } else { self.reply(ping, delay) };
        let to = match self.line.hosts.iter().position(|host| host.ip == ping.destination) {
            _ if !crosses_line(ping) => Point::Gateway,
            _ if ping.ttl < DISTANCE => Point::Router,
            target => target.map_or(Point::Manager, Point::Target),
        };
        let added = self.impair(to, false, ping.sent).filter(|added| *added < ping.timeout);
        match ((self.line.quirk)(ping, reply), added) {
            (HopReply::Lost, _) | (_, None) => (HopReply::Lost, ping.timeout),
            (HopReply::Echo(took), Some(added)) => (HopReply::Echo(took + added), took + added),
            (reply, Some(added)) => (reply, delay + added),
        }
    }

    /// Sends one packet of a probe. Returns the delay that the trouble adds, or `None` if it gets no reply in time.
    fn attempt(&mut self, target: usize, host: &Host, now: Mono) -> Option<Duration> {
        if (host.port == 0 && self.limits_ping(now)) || !self.reaches(host, now) {
            return None;
        }
        self.impair(Point::Target(target), true, now).filter(|added| *added < ms(3000))
    }

    /// Returns whether a probe's second packet gets a reply. One that is sent at once escapes the trouble.
    fn retry(&mut self, target: usize, host: &Host, now: Mono) -> bool {
        if self.line.has_slow_failures {
            self.attempt(target, host, now).is_some()
        } else {
            self.reaches(host, now)
        }
    }

    fn drops_connection(&mut self, now: Mono) -> bool {
        let (percent, lossy) = &self.line.tcp_loss;
        lossy.contains(&(now.0 / S)) && self.rng.below(100) < *percent
    }

    fn finish(mut self) -> Log {
        let mut now = Mono(S);
        while now.0 < self.line.length_s * S {
            while let Some(index) = self.events.iter().position(|(at, _)| *at <= now) {
                let (_, event) = self.events.swap_remove(index);
                self.handle(event, now);
            }
            self.monitor.advance(now);
            for ping in self.monitor.take_pings(now) {
                let (reply, takes) = self.send(&ping);
                self.events.push((now.after(takes), Event::Reply(ping, reply)));
                self.log.outcome.pings.push(ping);
            }
            while let Some(action) = self.monitor.next_action() {
                self.carry_out(action, now);
            }
            self.log.dead_families.extend(self.monitor.summary().dead_family);
            if self.monitor.state.suspects_own_network() != (self.log.suspicions.len() % 2 == 1) {
                self.log.suspicions.push(now);
            }
            let times = self.events.iter().map(|(at, _)| *at).chain(self.monitor.next_at());
            now = times.min().unwrap().max(now.after(ms(1)));
        }
        self.log.summary = self.monitor.summary();
        self.log.dead_families.dedup();
        self.log
    }

    fn handle(&mut self, event: Event, now: Mono) {
        match event {
            Event::Probe(target) => self.probe(target, now),
            Event::Result(result) => {
                let misses = &mut self.misses[result.target];
                *misses = if result.response == Response::Unanswered { *misses + 1 } else { 0 };
                let is_confirming = self.line.has_slow_failures && (1..3).contains(misses);
                self.monitor.record_result(result, (result, now), now);
                let tick = result.started.after(Duration::from_secs(self.line.interval_s));
                let allowed_at = self.monitor.extra_probe_at(result.target);
                let due = if is_confirming { tick.min(allowed_at) } else { tick };
                self.events.push((due.max(now), Event::Probe(result.target)));
            }
            Event::Reply(ping, reply) => self.monitor.record_ping(&ping, reply, now),
            Event::Keepalive => {
                let manager = ip(self.line.manager);
                let survives = matches!(self.line.block.0, Block::FullTable | Block::OnlyManager);
                let arrives = self.passes(now)
                    && (survives || !self.is_blocked(manager, now))
                    && self.impair(Point::Manager, false, now).is_some();
                let is_overdue = now.since(self.heard_at) > Duration::from_secs(30);
                let is_stopped = self.line.manager_stopped.contains(&(now.0 / S));
                if arrives && !is_stopped {
                    if is_overdue {
                        self.monitor.record_contact(manager, Contact::ManagerSession, now);
                    }
                    self.heard_at = now;
                    self.monitor.record_contact(manager, Contact::ManagerMessage, now);
                } else if is_overdue || is_stopped {
                    let dialled = if arrives { Dialled::Refused } else { Dialled::Unanswered };
                    if let Some(port) = self.line.manager_port {
                        let contact = Contact::ManagerDialled(port, dialled);
                        self.monitor.record_contact(manager, contact, now);
                    }
                }
                let delay = ms(if arrives { 10_000 } else { 1000 });
                self.events.push((now.after(delay), Event::Keepalive));
            }
            Event::Stop(until) => {
                self.monitor = PathMonitor::default();
                self.heard_at = Mono(0);
                self.events.retain(|(_, event)| matches!(event, Event::Stop(_)));
                self.events.push((at(until), Event::Start));
            }
            Event::Start => self.start(now),
            Event::Removal(target) => {
                self.events.retain(|(_, event)| match event {
                    Event::Probe(index) => *index != target,
                    Event::Result(result) => result.target != target,
                    _ => true,
                });
                self.monitor.reset_target(target, false);
            }
        }
    }

    fn carry_out(&mut self, action: Action<(Observation, Mono)>, now: Mono) {
        let log = &mut self.log;
        log.cross_checks += usize::from(matches!(action, Action::CrossCheck(_)));
        log.rechecks += usize::from(matches!(action, Action::Recheck(_)));
        match action {
            Action::Record { result: (result, finished), is_excused } => {
                log.longest_hold = log.longest_hold.max(now.since(finished));
                let streak = log.streaks.entry(result.target).or_default();
                let counts = !is_excused && result.response == Response::Unanswered;
                *streak = if counts { *streak + 1 } else { 0 };
                log.longest_streak = log.longest_streak.max(*streak);
                if is_excused {
                    log.outcome.excused[result.target] += 1;
                } else if counts || result.is_rejected {
                    log.outcome.counted[result.target] += 1;
                    log.outcome.counted_probes.push(result);
                }
            }
            Action::CrossCheck(target) | Action::Recheck(target) => {
                let allowed_at = self.monitor.extra_probe_at(target);
                for (at, event) in &mut self.events {
                    if matches!(event, Event::Probe(index) if *index == target) {
                        *at = allowed_at.min(*at).max(now);
                    }
                }
            }
            Action::Report(findings) => log.outcome.reports.push((now.0 / S, findings)),
            Action::Quality(quality) => log.qualities.push((now.0 / S, *quality)),
            Action::Save(checkpoint) => log.checkpoints.push((now, checkpoint.json())),
            Action::Trace(path) => log.traces.push((now.0 / S, path)),
            Action::Addresses(addresses) => log.addresses.push((now.0 / S, addresses)),
        }
    }

    /// Returns whether the block keeps new contact from reaching `ip`.
    fn is_blocked(&self, ip: IpAddr, now: Mono) -> bool {
        let is_spared = match self.line.block.0 {
            Block::OnlyManager => ip == super::ip(self.line.manager),
            Block::Ipv4 | Block::Ipv4Core => ip.is_ipv6(),
            _ => false,
        };
        !is_spared && self.line.block.1.contains(&(now.0 / S))
    }

    /// Returns the round-trip time across the line.
    fn delay(&mut self, now: Mono) -> Duration {
        ms(if self.line.slow.contains(&(now.0 / S)) { 2000 + self.rng.below(2000) } else { 20 })
    }

    /// Returns whether a packet and its reply get past `hop`.
    fn gets_past(&mut self, hop: Hop, now: Mono) -> bool {
        let (percent, lossy) = &self.line.loss;
        let is_exposed = self.line.lossy_hop as u8 <= hop as u8 && lossy.contains(&(now.0 / S));
        let is_cut = hop != Hop::Lan && self.line.cuts.iter().any(|cut| cut.contains(&(now.0 / S)));
        let is_lost = is_exposed && self.rng.below(100) < *percent;
        !(is_lost || is_cut || self.line.lan_cut.contains(&(now.0 / S)))
    }

    fn passes(&mut self, now: Mono) -> bool {
        self.gets_past(Hop::Core, now)
    }

    fn reaches(&mut self, host: &Host, now: Mono) -> bool {
        let arrives = if is_in_lan(host) {
            self.gets_past(Hop::Lan, now)
        } else {
            let is_spared = self.line.block.0 == Block::Tcp && host.port == 0;
            self.passes(now) && (is_spared || !self.is_blocked(host.ip, now))
        };
        arrives && self.rng.below(100) >= host.loss && !host.down.contains(&(now.0 / S))
    }

    /// Starts a probe, which sends a second packet if the first is lost.
    fn probe(&mut self, target: usize, now: Mono) {
        let mut host = self.line.hosts[target].clone();
        if host.unresolved.contains(&(now.0 / S)) {
            let probe = observation(target, host.ip, false, now);
            let result = Observation { ip: None, response: Response::Inconclusive, ..probe };
            return self.events.push((now.after(ms(20)), Event::Result(result)));
        }
        let has_fallen_back = host.fallback.is_some()
            && self.is_blocked(host.ip, now)
            && !self.fallen_back.contains(&target);
        self.fallen_back.extend(has_fallen_back.then_some(target));
        host.ip = host.fallback.filter(|_| self.fallen_back.contains(&target)).unwrap_or(host.ip);
        let is_intercepted = self.is_blocked(host.ip, now) && !is_in_lan(&host);
        let interception = match (self.line.block.0, host.port) {
            _ if !is_intercepted => None,
            (Block::Refusal, _) | (Block::TlsPortal, 443) => Some(true),
            (Block::Portal | Block::TlsPortal, 80) => Some(false),
            _ => None,
        };
        let is_dropped = !is_in_lan(&host) && self.drops_connection(now);
        let added = match interception {
            _ if is_dropped => None,
            Some(_) => Some(Duration::ZERO),
            None => self.attempt(target, &host, now),
        };
        let is_prompt = added.is_some();
        let may_retry = self.monitor.start_probe(target, 1, now) > 0 && !is_dropped;
        let retry_after = ms(if self.line.has_slow_failures { 1500 } else { 0 });
        let is_answered =
            is_prompt || (may_retry && self.retry(target, &host, now.after(retry_after)));
        let delay =
            if is_in_lan(&host) { ms(20) } else { self.delay(now) + added.unwrap_or_default() };
        let round_trip_us = 1000 * u64::from(host.port % 7) + micros(delay) + self.rng.below(3000);
        let packet = match (is_prompt, is_answered) {
            (true, _) => FirstPacket::of_handshake(round_trip_us),
            (false, true) if self.trouble.is_none() => FirstPacket::of_handshake(S + round_trip_us),
            (false, _) => FirstPacket::Lost,
        };
        let is_broken = is_answered && host.broken.contains(&(now.0 / S));
        let result = Observation {
            port: host.port,
            is_datagram: host.port == 0,
            is_dual_stack: host.fallback.is_some(),
            has_fallen_back,
            is_rejected: interception.unwrap_or(is_broken),
            first_packet: Some(packet),
            pings: if host.port == 0 { 1 + u32::from(may_retry && !is_prompt) } else { 0 },
            ping_rate: if host.port == 0 { 1.0 / self.line.interval_s as f32 } else { 0.0 },
            ..observation(target, host.ip, is_answered, now)
        };
        let takes = match (is_prompt, is_answered) {
            (true, _) => delay,
            _ if !self.line.has_slow_failures => ms(900),
            (false, true) => retry_after + delay,
            (false, false) => 2 * retry_after,
        };
        self.events.push((now.after(takes), Event::Result(result)));
    }

    /// Returns the outcome of a test connection to the manager.
    fn connect(&mut self, ping: &HopPing, delay: Duration) -> HopReply {
        if self.drops_connection(ping.sent) {
            return HopReply::Lost;
        }
        match self.line.block.0 {
            _ if !self.is_blocked(ping.destination, ping.sent) => {}
            Block::Refusal => return HopReply::Refused,
            _ => return HopReply::Lost,
        }
        if self.line.manager_stopped.contains(&(ping.sent.0 / S)) && self.passes(ping.sent) {
            return HopReply::Refused;
        }
        let mut retransmissions = [0, 1, 3].map(Duration::from_secs).into_iter();
        let waited = retransmissions.find(|waited| self.passes(ping.sent.after(*waited)));
        waited.map_or(HopReply::Lost, |waited| HopReply::Echo(waited + delay))
    }

    fn reply(&mut self, ping: &HopPing, delay: Duration) -> HopReply {
        let now = ping.sent;
        if ping.port().is_some() {
            return self.connect(ping, delay);
        }
        if !self.line.has_ping || (!self.line.reports_routers && ping.ttl <= DISTANCE) {
            return HopReply::Unusable;
        }
        if ping.destination == ip(GATEWAY) {
            return if self.gets_past(Hop::Lan, now) {
                HopReply::Echo(ms(1))
            } else {
                HopReply::Lost
            };
        }
        if ping.ttl >= DISTANCE {
            let mut hosts = self.line.hosts.iter();
            let host = hosts.find(|host| host.ip == ping.destination).cloned();
            let host = host.unwrap_or(Host { ip: ping.destination, ..self::host(MANAGER, 0) });
            let host = Host { port: 0, ..host };
            let replies = host.answers_echo && self.reaches(&host, now);
            return if replies { HopReply::Echo(delay + ms(5)) } else { HopReply::Lost };
        }
        let is_blocked = self.is_blocked(ping.destination, now);
        let router = match ping.ttl + u8::from(self.line.is_router) {
            1 if self.gets_past(Hop::Lan, now) => ip(GATEWAY),
            1 => return HopReply::Lost,
            _ if is_blocked && matches!(self.line.block.0, Block::FullTable | Block::Ipv4) => {
                return HopReply::Lost;
            }
            2 if !self.gets_past(Hop::Line, now) || now < self.router_replies_at => {
                return HopReply::Lost;
            }
            2 if ping.destination.is_ipv6() => ip("2001:db8:f::1"),
            2 => {
                self.router_replies_at = now.after(Duration::from_secs(self.line.router_limit_s));
                ip(PROVIDER)
            }
            _ if is_blocked || !self.passes(now) => return HopReply::Lost,
            ttl => IpAddr::from([198, 18, 0, ttl]),
        };
        HopReply::TimeExceeded(router)
    }
}

fn is_in_lan(host: &Host) -> bool {
    DEVICES.map(ip).contains(&host.ip) || host.ip == ip("2001:db8:1:1::10")
}

impl Log {
    /// Returns the seconds at which the line became degraded and recovered, alternately.
    fn changes(&self) -> Vec<u64> {
        let mut changes = Vec::new();
        for (second, quality) in &self.qualities {
            if quality.degraded.is_some() != (changes.len() % 2 == 1) {
                changes.push(*second);
            }
        }
        changes
    }

    fn figures(&self) -> impl Iterator<Item = LineQuality> {
        self.qualities.iter().map(|(_, quality)| quality.figures)
    }

    /// Returns the loss over the whole run, in percent.
    fn loss(&self) -> f64 {
        let measured = || self.figures().filter(|figures| figures.sent > 0);
        let lost_ms: u64 = measured().map(|figures| figures.ms * figures.lost / figures.sent).sum();
        100.0 * lost_ms as f64 / measured().map(|figures| figures.ms).sum::<u64>() as f64
    }

    /// Returns the number of pings across the line beyond the regular ones, which are due every
    /// `interval_s`.
    fn extra_pings(&self, line: &Line) -> u64 {
        let pings = self.outcome.pings.iter().filter(|ping| crosses_line(ping)).count() as u64;
        pings.saturating_sub(line.length_s / line.interval_s)
    }
}

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn seeds(default: u64) -> Range<u64> {
    1..1 + scaled(default, 20)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn loss_is_announced_in_time_and_blames_no_target() {
    for (percent, interval_s, within_s) in [(20, 10, 300), (20, 1, 300), (30, 1, 120)] {
        for (site, line) in Line::sites().into_iter().enumerate() {
            let line = Line { loss: (percent, 400..u64::MAX), interval_s, length_s: 800, ..line };
            let mut delays = Vec::new();
            let mut shown_percents = Vec::new();
            for seed in seeds(4) {
                let log = line.run(seed);
                let context = format!("{percent}% every {interval_s}s, site {site}, seed {seed}");
                assert_eq!(log.changes().len(), 1, "{context}");
                delays.push(log.changes()[0] - 400 + GROUP_WAIT_S);
                // Until the loss is noticed, a few lost packets look like a short cut.
                let faults = log.outcome.faults(|findings| findings.line);
                let is_onset = |seconds: &Range<u64>| {
                    seconds.end - seconds.start < 30 && seconds.end < log.changes()[0]
                };
                assert!(
                    faults.iter().all(|(_, seconds)| is_onset(seconds)),
                    "{context}: {faults:?}"
                );
                assert!(log.longest_streak < 3, "{context}");
                let shown = log.figures().find_map(|figures| figures.degraded_per_mille).unwrap();
                shown_percents.push(shown / 10);
            }
            let shown = shown_percents.iter().sum::<u64>() / shown_percents.len() as u64;
            assert!(shown.abs_diff(percent) <= percent / 3, "{percent}%: {shown_percents:?}");
            delays.sort_unstable();
            let [median, slowest] = [delays[delays.len() / 2], delays[delays.len() - 1]];
            // In a long series, the line sometimes loses nothing for minutes.
            let late = delays.iter().filter(|delay| **delay > within_s).count();
            eprintln!("{percent}% every {interval_s}s, site {site}: {median}s, at most {slowest}s");
            assert!(
                late <= delays.len() / 100,
                "{percent}% every {interval_s}s, site {site}: {delays:?}"
            );
        }
    }
}

#[test]
fn the_router_confirms_the_loss_of_one_network_at_any_interval() {
    for interval_s in [1, 2, 3, 5, 10] {
        for seed in seeds(3) {
            let line = Line { has_manager: true, ..Line::new(&[host(NAS, 80)]) };
            let log = Line { loss: (36, 100..400), interval_s, length_s: 400, ..line }.run(seed);
            assert_eq!(log.place(), Some(LossPlace::Line), "every {interval_s}s, seed {seed}");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_day_at_two_percent_is_measured_within_the_budget_and_is_never_severe() {
    let intervals = if seeds(1).count() > 1 { &[10, 1][..] } else { &[10] };
    for (site, line) in Line::sites().into_iter().enumerate() {
        for &interval_s in intervals {
            let line = Line { loss: (2, ALWAYS), interval_s, length_s: DAY_S, ..line.clone() };
            for seed in seeds(1) {
                let log = line.run(seed);
                let loss = log.loss();
                // The first day may use the budget of two.
                let kilobytes = log.extra_pings(&line) * PING_BYTES / 1000;
                eprintln!("site {site} every {interval_s}s: {loss:.2}%, {kilobytes} kB");
                assert_eq!(log.changes(), [], "site {site}, seed {seed}");
                assert!(
                    (1.6..2.4).contains(&loss) && kilobytes <= 9_000,
                    "site {site}, seed {seed}"
                );
                // A stretch of bad luck may count as mild loss, which adds records.
                assert!((1430..1480).contains(&log.qualities.len()), "{}", log.qualities.len());
            }
        }
    }
}

#[test]
fn a_line_with_rare_probes_is_recorded_rarely_until_it_loses_packets() {
    for (interval_s, calm_ms) in [(10, 60_000), (120, 120_000), (DAY_S, 300_000)] {
        let site = Line { has_manager: true, ..Line::new(&[host(NAS, 80)]) };
        let log = Line { interval_s, loss: (30, 1_000..2_000), length_s: 2_000, ..site }.run(1);
        let lengths = |seconds: Range<u64>| {
            let records = log.qualities.iter().filter(move |(at, _)| seconds.contains(at));
            records.map(|(_, quality)| quality.figures.ms)
        };
        assert_eq!(
            (lengths(60..1_000).min(), lengths(60..1_000).max()),
            (Some(calm_ms), Some(calm_ms))
        );
        assert_eq!(lengths(1_200..2_000).max(), Some(60_000), "every {interval_s} s");
    }
}

#[test]
fn a_line_recovers_five_minutes_after_the_loss_and_the_onset_is_found() {
    for line in Line::sites() {
        let log = Line { loss: (25, 200..800), length_s: 1300, ..line }.run(1);
        let [_, recovered] = log.changes()[..] else { panic!("{:?}", log.changes()) };
        assert!((1070..1130).contains(&recovered), "{recovered}");
        let since = log.qualities.iter().find_map(|(_, quality)| quality.degraded).unwrap();
        assert!((200..320).contains(&(since.0 / S)), "{since:?}");
        let waiting = log.qualities.iter().filter(|(second, _)| (800..recovered).contains(second));
        for (second, quality) in waiting {
            let shown = quality.figures.degraded_per_mille.unwrap();
            assert!((150..350).contains(&shown), "{shown}‰ at {second}s");
        }
        let traces = log.traces.iter().filter(|(_, path)| path.subjects == [Subject::Line]);
        assert_eq!(traces.count(), 1);
    }
}

#[test]
fn the_threshold_can_be_changed_or_turned_off() {
    for (per_mille, percent, changes) in
        crate::sim::sample([(0, 30, 0), (400, 20, 0), (40, 9, 1), (100, 5, 0)])
    {
        let [line, ..] = Line::sites();
        let threshold = LossThreshold { per_mille };
        let symptoms =
            SymptomSettings { has_defaults: per_mille > 0, has_loss_limit: true, ..DEFAULTS };
        let line = Line { threshold, symptoms, loss: (percent, ALWAYS), length_s: 1800, ..line };
        let log = line.run(1);
        assert_eq!(log.changes().len(), changes, "{percent}% against {per_mille}‰");
        assert!((log.loss() - percent as f64).abs() < 6.0, "{percent}%: {}", log.loss());
        assert!(per_mille > 0 || log.extra_pings(&line) < 100, "{}", log.extra_pings(&line));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_limited_router_and_lossy_servers_are_not_a_lossy_line() {
    let lossy = |address| Host { loss: 30, ..host(address, 443) };
    let clean = host("192.0.2.10", 443);
    let deaf = Host { answers_echo: false, ..clean.clone() };
    for interval_s in [1, 10] {
        for (hosts, router_limit_s) in [
            (vec![clean.clone()], 3),
            (vec![lossy(WEB)], 0),
            (vec![lossy(WEB)], 3),
            (vec![lossy(WEB), lossy("203.0.113.20")], 0),
            (vec![lossy(WEB), lossy("198.18.0.10"), clean.clone()], 3),
            (vec![lossy(WEB), lossy("198.18.0.10"), deaf.clone()], 3),
        ] {
            let line = Line { interval_s, router_limit_s, ..Line::new(&hosts) };
            for seed in seeds(2) {
                let log = line.run(seed);
                assert_eq!(log.changes(), [], "seed {seed}: {line:?}");
                // A limited router and one lossy server can look like loss for a minute.
                let last = log.figures().last().unwrap();
                let is_unclear = router_limit_s > 0 && hosts.len() == 1 && hosts[0].loss > 0;
                let is_right = last.lost == 0 || last.unconfirmed || is_unclear;
                assert!(is_right, "seed {seed}: {last:?} {line:?}");
            }
        }
    }
}

#[test]
fn two_hosts_confirm_loss_behind_a_limited_router() {
    let line = Line { has_manager: true, router_limit_s: 3, ..Line::new(&[host(WEB, 443)]) };
    let log = Line { loss: (20, 300..u64::MAX), ..line }.run(1);
    assert!(matches!(log.changes()[..], [300..570]), "{:?}", log.changes());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_single_point_is_unconfirmed() {
    let line = Line { reports_routers: false, loss: (30, ALWAYS), ..Line::new(&[host(WEB, 443)]) };
    let log = line.run(1);
    assert!(log.figures().all(|figures| figures.unconfirmed));
    assert!(log.loss() > 15.0 && log.changes().is_empty());
    assert!(log.extra_pings(&line) < line.length_s, "it is only sampled");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn short_cuts_are_not_heavy_loss_and_are_not_placed_beyond_the_provider() {
    let [smallest, ..] = Line::sites();
    let mail = Line::new(&THREE_NETWORKS.map(|address| host(address, 993)));
    let mut mixed = mail.clone();
    mixed.hosts.push(host("198.51.100.80", 443));
    for (site, line) in [smallest, mail, mixed].into_iter().enumerate() {
        for (interval_s, length_s) in
            [(1, 2), (1, 4), (1, 12), (1, 45), (10, 12), (10, 17), (10, 25), (10, 45), (30, 35)]
        {
            let cuts = (1..10).map(|count| count * 83..count * 83 + length_s).collect();
            let log = Line { cuts, interval_s, ..line.clone() }.run(1);
            let context = format!("site {site}: {length_s}s, every {interval_s}s");
            assert_eq!(log.changes(), [], "{context}");
            // A cut that is reported as an outage isn't counted as loss too.
            let percent_max = if length_s >= 30 { 0.0 } else { 100.0 * length_s as f64 / 83.0 };
            assert!(log.loss() <= percent_max, "{context}: {}", log.loss());
            let faults = log.outcome.faults(|findings| findings.line);
            assert!(faults.iter().all(|fault| fault.0 != Networks), "{context}: {faults:?}");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_short_cut_takes_no_target_down_whichever_packet_ends_it() {
    let beacon = Line::new(&[host(WEB, 0)]);
    let beacons = Line::new(&THREE_NETWORKS.map(|address| host(address, 0)));
    let pair = Line::new(&beacons.hosts[..2]);
    let sites = [beacon, pair, beacons, partial::branch(&[WEB]), partial::branch(&THREE_NETWORKS)];
    let mut blamed = Vec::new();
    for (site, line) in sites.into_iter().enumerate() {
        for length_s in 8..=25 {
            for seed in seeds(3) {
                let cuts = (1..6).map(|count| count * 93..count * 93 + length_s).collect();
                let line = Line { cuts, has_slow_failures: true, length_s: 560, ..line.clone() };
                if line.run(seed).longest_streak >= 3 {
                    blamed.push((site, length_s, seed));
                }
            }
        }
    }
    assert_eq!(blamed, []);
}

#[test]
fn a_server_that_outlasts_a_short_cut_is_down() {
    for length_s in 8..=25 {
        let cuts = std::iter::once(100..100 + length_s).collect();
        let line = Line::new(&[Host { down: 100..300, ..host(WEB, 0) }, host(MANAGER, 0)]);
        let log = Line { cuts, has_slow_failures: true, length_s: 170, ..line }.run(length_s);
        assert!(log.streaks[&0] >= 3, "{length_s}s");
    }
}

#[test]
fn hosts_in_the_lan_are_not_measured() {
    let devices = [host(NAS, 80), host("2001:db8:1:1::10", 80)];
    assert_eq!(Line::new(&devices).run(1).qualities, []);

    let hosts = [devices[1].clone(), host(WEB, 6), host("192.0.2.10", 1)];
    let log = Line { loss: (30, 300..u64::MAX), ..Line::new(&hosts) }.run(1);
    assert_eq!(log.changes().len(), 1);
    // The latency is that of the nearest host beyond the line.
    let latency = log.figures().nth(2).unwrap().latency.unwrap();
    assert!((21_000..24_000).contains(&latency.p50_us), "{latency:?}");
    assert!(latency.min_us < latency.p50_us && latency.p50_us < latency.max_us);
    assert!(latency.jitter_us.is_some_and(|us| (200..3000).contains(&us)), "{latency:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_blocked_line_is_down_and_blames_no_target() {
    let [first, second, third] = THREE_NETWORKS;
    let web = host("198.51.100.80", 80);
    for (block, has_manager, hosts) in [
        (Block::Portal, true, vec![web.clone(), host(first, 993), host(second, 22)]),
        (Block::Portal, false, vec![web, host(first, 443), host(second, 443), host(third, 443)]),
        (Block::Portal, true, vec![host(first, 993), host(second, 443)]),
        (Block::TlsPortal, true, vec![host(first, 443), host(second, 443)]),
        (Block::TlsPortal, false, vec![host(first, 443), host(second, 443), host(third, 443)]),
        (Block::Refusal, true, vec![host(first, 80), host(second, 22)]),
        (Block::Refusal, false, vec![host(first, 80), host(second, 22), host(third, 22)]),
    ] {
        for (seed, interval_s) in [(1, 1), (2, 10), (3, 10), (4, 15)] {
            let line = Line { has_manager, interval_s, length_s: 400, ..Line::new(&hosts) };
            let line = Line { block: (block, 100..250), ..line };
            let log = line.run(seed);
            assert_eq!(log.changes(), []);
            let outcome = log.outcome.settled();
            assert!(!outcome.blame().contains('x'), "{:?} {line:?}", outcome.counted);
            let faults = outcome.faults(|findings| findings.line);
            let is_right =
                matches!(faults[..], [(Networks, Range { start: 100..=115, end: 250..=265 })]);
            assert!(is_right, "{faults:?} {line:?}");

            // The agent restarts while the line is blocked, or after that.
            let outcome = line.clone().stopped(150..152).run(seed).outcome.settled();
            assert!(!outcome.blame().contains('x'), "{:?} {line:?}", outcome.counted);
            let faults = outcome.faults(|findings| findings.line);
            let is_right = matches!(faults[..], [(_, Range { start: 100..=115, end: 250..=267 })]);
            assert!(is_right, "{faults:?} {line:?}");
            let mut line = Line { length_s: 500, ..line.stopped(240..400) };
            line.hosts[1].down = 300..500;
            let mut log = line.run(seed);
            log.outcome.reports.retain(|(second, _)| *second >= 400);
            assert!(log.outcome.counted[1] >= 100 / interval_s as usize - 1, "{line:?}");
            log.outcome.assert_faults(None, None);
        }
    }
}

#[test]
fn failing_hosts_are_not_a_blocked_line() {
    let dead = |address, port| Host { down: 100..250, ..host(address, port) };
    let broken = |address| Host { broken: 100..250, ..host(address, 443) };
    let [first, second, third] = THREE_NETWORKS;
    let web = host("198.51.100.80", 80);
    for (has_manager, hosts, expected) in [
        // Two networks are not enough.
        (false, vec![web.clone(), dead(first, 22), dead(second, 22)], "+xx"),
        // Another port, the manager or a ping proves that the line works.
        (
            false,
            vec![host(MANAGER, 22), dead(first, 22), dead(second, 22), dead(third, 22)],
            "+xxx",
        ),
        (true, vec![web.clone(), dead(first, 22), dead(second, 22), dead(third, 22)], "+xxx"),
        (false, vec![web.clone(), broken(first), broken(second), broken(third)], "+xxx"),
    ] {
        let log = Line { has_manager, length_s: 400, ..Line::new(&hosts) }.run(1);
        assert_eq!(log.outcome.blame(), expected, "{hosts:?}");
        assert!(log.outcome.excused.iter().all(|count| *count == 0), "{hosts:?}");
        log.outcome.assert_faults(None, None);
    }

    let hosts = [broken(first), host(second, 443), host(third, 443), web];
    let log = Line { length_s: 400, ..Line::new(&hosts) }.run(1);
    assert!(log.longest_hold < Duration::from_secs(1), "{:?}", log.longest_hold);
}

fn hops(path: &TracedPath) -> Vec<String> {
    path.hops.iter().map(|hop| format!("{} {}", hop.hop, hop.address)).collect()
}

#[test]
fn each_failure_is_traced_once_and_at_most_one_a_minute() {
    let dead = |address, port| Host { down: 100..600, ..host(address, port) };
    let hosts = [dead(NAS, 80), dead(WEB, 22), dead(WEB, 25), dead("10.50.0.10", 22)];
    let cuts = std::iter::once(700..800).collect();
    let log = Line { has_manager: true, cuts, ..Line::new(&hosts) }.run(1);

    let mut subjects: Vec<Subject> =
        log.traces.iter().flat_map(|(_, path)| path.subjects.clone()).collect();
    assert_eq!(subjects.pop(), Some(Subject::Line));
    subjects.sort_unstable();
    assert_eq!(subjects, [1, 2, 3].map(Subject::Target));
    assert!(log.traces.windows(2).all(|pair| pair[1].0 - pair[0].0 >= 59), "{:?}", log.traces);
    let path = ["1 192.168.1.1", "2 198.51.100.1", "3 198.18.0.3", "4 198.18.0.4"];
    assert_eq!(hops(&log.traces[0].1), path);
    assert_eq!(hops(&log.traces.last().unwrap().1), path[..1]);
    assert!(!log.summary.cannot_trace);
}

#[test]
fn a_trace_that_gets_through_is_not_kept_for_an_outage() {
    for length_s in 15..45 {
        let cuts = std::iter::once(200..200 + length_s).collect();
        let line = Line { cuts, length_s: 400, ..Line::new(&[host(WEB, 22)]) };
        for (_, path) in line.run(1).traces {
            assert_ne!(path.hops.last().unwrap().address, path.destination, "{length_s}s");
        }
    }
}

#[test]
fn a_ping_that_reports_no_routers_cannot_trace() {
    let hosts = [Host { down: 100..600, ..host(WEB, 22) }];
    let log = Line { reports_routers: false, ..Line::new(&hosts) }.run(1);
    assert!(log.summary.cannot_trace && log.traces.is_empty());
}
