//! The ground truth: which objects exist, when each is down, and what a packet meets on its way.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use super::check::EDGE;
use crate::agent::simulated::{Finding, TimedFinding};
use crate::base::sort::CompactSort;
use crate::model::line::LossPlace;
use crate::model::{FailureKind, Mono};
use crate::probe::hop::{HopPing, HopReply};
use crate::sys::clock::simulated::SeededRng;

/// The second in which a run ends. The time before it is free of faults, so that the agent can
/// reconnect and deliver its backlog.
pub const END_S: u64 = 720;
/// A fault of this length must be reported and announced.
pub const LASTING: Duration = Duration::from_mins(1);
/// Faults begin in these seconds. The agent has found its reference points before.
const FAULTS_BEGIN_S: Range<u64> = 30..360;
const GATEWAY: [u8; 4] = [192, 168, 77, 1];
const PROVIDER: [u8; 4] = [100, 64, 0, 1];
const BACKUP_PROVIDER: [u8; 4] = [100, 99, 0, 1];
pub const MAIN_LINE: &str = "100.64.0.0/16";
/// A VPN tunnel survives a shorter cut of the line.
const TUNNEL_SURVIVES: Duration = Duration::from_secs(30);
const ROUND_TRIP: Duration = Duration::from_millis(20);
const PROVIDER_V6: [u16; 8] = [0x2001, 0xdb8, 0xf, 0, 0, 0, 0, 1];
const GATEWAY_V6: [u16; 8] = [0x2001, 0xdb8, 1, 0, 0, 0, 0, 1];
/// When the line is lossy or slow by default, if it is at all.
const IMPAIRED: Range<Mono> = second(60)..second(400);

/// Something that can fail. The variants up to `Provider` are ordered by distance from the agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    /// The power of the whole site, including the agent's host.
    Power,
    Switch,
    Router,
    /// The router's connection table is full: only the existing link to the manager passes.
    Table,
    /// IPv4 on the line, while the manager is reached over IPv6.
    Ipv4,
    Line,
    /// The provider lets nothing pass, and its portal answers the web ports.
    Portal,
    /// The network behind the provider's first router, which itself keeps replying.
    Provider,
    /// A firewall that lets only the manager through.
    Firewall,
    Device(u8),
    /// One /16 network, with all of its servers.
    Hoster(u8),
    /// A server with a private address at the other end of a VPN.
    Vpn,
    /// The manager's process. Its host keeps refusing connections.
    Manager,
}

/// Where the agent reaches its manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ManagerAt {
    /// On its own host.
    Home,
    Ipv4,
    Ipv6,
    /// At a private address beyond the line.
    Vpn,
}

/// Where packets are lost, ordered by distance from the agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hop {
    Lan,
    Line,
    /// Behind the provider's first router.
    Core,
}

#[derive(Debug, Clone, Copy)]
pub struct Loss {
    pub percent: u64,
    pub hop: Hop,
}

#[derive(Debug, Clone)]
pub struct Fault {
    pub object: Object,
    pub from: Mono,
    pub until: Mono,
}

/// A short stop of the site's agent or of the manager.
#[derive(Debug, Clone, Copy)]
pub struct Restart {
    pub is_manager: bool,
    pub from: Mono,
    pub until: Mono,
}

#[derive(Debug, Clone)]
pub struct Server {
    pub name: String,
    pub ip: IpAddr,
    pub port: u16,
    /// The device or hoster that the server depends on.
    pub object: Object,
}

/// What a fleet file has besides the defaults. Each text is JSON, and begins with a comma unless it is empty.
#[derive(Debug, Clone, Default)]
pub struct Additions {
    pub fleet_keys: &'static str,
    pub receivers: &'static str,
    /// The further keys of each target, by its name.
    pub target_keys: BTreeMap<String, &'static str>,
}

#[derive(Debug)]
pub struct World {
    pub servers: Vec<Server>,
    pub additions: Additions,
    /// The devices that respond during their faults, with the percentage of their answers that are wrong.
    pub wrong_answers: BTreeMap<Object, u64>,
    /// The time from which all of those answers are wrong.
    pub all_wrong_from: Option<Mono>,
    /// How those requests fail once they have connected, if they get no error page.
    pub breakage: Option<FailureKind>,
    pub hosters: u8,
    pub interval_s: u64,
    pub manager: ManagerAt,
    /// Whether an agent at another place, whose line never fails, probes the hosters too.
    pub has_witness: bool,
    /// Whether a third agent does so too.
    pub has_second_witness: bool,
    /// Whether the router reports "unreachable" while the line is down, rather than nothing.
    router_rejects: bool,
    /// The number of routers with private addresses between the gateway and the line.
    inner_routers: u8,
    /// The minimum time between two replies of the provider's router.
    pub router_limit: Duration,
    router_replies_at: Cell<Mono>,
    /// How long the VPN takes to reconnect after a cut.
    tunnel_delay: Duration,
    pub impaired: Range<Mono>,
    /// The packet loss while the line is `impaired`.
    pub loss: Option<Loss>,
    /// Whether probes send a request across the line after connecting, which that loss can stall.
    pub sends_requests: bool,
    /// Whether round trips across the line take 2 to 4 seconds while it is `impaired`.
    pub is_slow: bool,
    /// When the router uses its backup line.
    pub backup: Option<Range<Mono>>,
    pub faults: Vec<Fault>,
    pub restarts: Vec<Restart>,
    /// Decides which packets are lost.
    dice: Cell<u64>,
    /// The numbers of packets for far ends that were exposed to the loss, and that it has hit.
    exposed: Cell<(u64, u64)>,
    first_loss: Cell<Option<Mono>>,
}

pub const fn second(count: u64) -> Mono {
    Mono(count * 1_000_000)
}

impl Object {
    /// Returns whether a fault of this object keeps the agent from reaching `server`.
    pub fn cuts_off(self, server: Object) -> bool {
        match self {
            Object::Power | Object::Switch => true,
            Object::Router | Object::Table | Object::Line | Object::Portal | Object::Provider => {
                !matches!(server, Object::Device(_))
            }
            Object::Ipv4 | Object::Firewall => matches!(server, Object::Hoster(_) | Object::Vpn),
            _ => self == server,
        }
    }
}

impl World {
    pub fn random(dice: &mut SeededRng) -> World {
        let mut objects = vec![Object::Power, Object::Switch, Object::Router, Object::Provider];
        objects.extend([Object::Line; 2]);
        let mut servers = Vec::new();
        for device in 0..dice.below(4) as u8 {
            let object = Object::Device(device);
            objects.push(object);
            let ip = [192, 168, 77, 10 + device].into();
            servers.push(Server { name: format!("device{device}"), ip, port: 80, object });
        }
        let hosters = *dice.one_of(&[0, 1, 1, 2, 2, 3, 4]);
        for hoster in 0..hosters {
            let object = Object::Hoster(hoster);
            objects.push(object);
            let count = if hoster == 0 { 1 + dice.below(3) as u8 } else { 1 };
            let [a, b, c] =
                [[192, 0, 2], [198, 18, 0], [198, 19, 0], [198, 51, 100]][hoster as usize];
            for server in 0..count {
                let ip = [a, b, c, 10 + server].into();
                // Only a hoster's further servers use port 80, so a portal affects every network.
                let port = if server == 0 { *dice.one_of(&[22, 443]) } else { 80 };
                servers.push(Server { name: format!("hoster{hoster}-{server}"), ip, port, object });
            }
        }
        use ManagerAt::{Home, Ipv4, Ipv6, Vpn};
        let places = [Ipv4, Ipv4, Vpn, Ipv6, Home, Home];
        let manager = *dice.one_of(if hosters == 0 { &places[..3] } else { &places });
        let is_public = matches!(manager, Ipv4 | Ipv6);
        objects.extend((manager != Home).then_some(Object::Manager));
        objects.extend((hosters + u8::from(is_public) >= 3).then_some(Object::Portal));
        objects.extend((manager == Ipv4).then_some(Object::Table));
        objects.extend((manager == Ipv6).then_some(Object::Ipv4));
        objects.extend((is_public && hosters > 0).then_some(Object::Firewall));
        if hosters == 0 && manager == Vpn {
            // Without a public address the agent finds no gateway, and can only guess about its LAN.
            objects.retain(|object| !matches!(object, Object::Switch | Object::Router));
        }
        if hosters > 0 && dice.once_in(2) {
            let object = Object::Vpn;
            objects.push(object);
            servers.push(Server {
                name: "vpn".into(),
                ip: [10, 50, 0, 10].into(),
                port: 22,
                object,
            });
        }

        let hop = *dice.one_of(&[Hop::Lan, Hop::Line, Hop::Line, Hop::Core]);
        let loss = Loss { percent: 20 + dice.below(17), hop };
        let loss = dice.once_in(4).then_some(loss);
        let is_slow = loss.is_none() && dice.once_in(15);
        if loss.is_some() || is_slow {
            // The agent can't time a fault to within seconds while packets are lost or late.
            objects.retain(|object| matches!(object, Object::Device(_)) && hop != Hop::Lan);
        }
        let backup_from = second(FAULTS_BEGIN_S.start + dice.below(300));
        let backup = backup_from..backup_from.after(Duration::from_secs(90 + dice.below(120)));

        let mut faults = Vec::new();
        let count = if objects.is_empty() { 0 } else { 1 + dice.below(6) };
        for _ in 0..count {
            let begin_ms = dice.below(1000 * (FAULTS_BEGIN_S.end - FAULTS_BEGIN_S.start));
            let from = second(FAULTS_BEGIN_S.start).after(Duration::from_millis(begin_ms));
            let length_s = if dice.once_in(3) { 1 + dice.below(59) } else { 60 + dice.below(120) };
            let until = from.after(Duration::from_secs(length_s));
            faults.push(Fault { object: *dice.one_of(&objects), from, until });
        }
        faults.compact_sort_by_key(|fault| fault.from);
        World {
            servers,
            additions: Additions::default(),
            wrong_answers: BTreeMap::new(),
            all_wrong_from: None,
            breakage: None,
            hosters,
            interval_s: *dice.one_of(&[5, 10, 10, 15]),
            manager,
            has_witness: manager != Home && hosters > 0 && dice.once_in(2),
            has_second_witness: false,
            router_rejects: dice.once_in(3),
            inner_routers: *dice.one_of(&[0, 0, 1]),
            router_limit: Duration::from_secs(*dice.one_of(&[0, 0, 1, 3])),
            router_replies_at: Cell::default(),
            tunnel_delay: Duration::from_secs(dice.below(90)),
            impaired: IMPAIRED,
            loss,
            sends_requests: false,
            is_slow,
            // The agent follows the provider's router in one family, and `main_line` lists IPv4.
            backup: (dice.once_in(4) && manager != Ipv6 && (hosters > 0 || is_public))
                .then_some(backup),
            faults,
            restarts: Vec::new(),
            dice: Cell::new(dice.next_u64()),
            exposed: Cell::default(),
            first_loss: Cell::default(),
        }
    }

    /// Returns an office with default settings, a till, a printer and two websites.
    pub fn office(faults: Vec<Fault>) -> World {
        let server = |name: &str, ip: [u8; 4], port, object| Server {
            name: name.into(),
            ip: ip.into(),
            port,
            object,
        };
        World {
            servers: vec![
                server("till", [192, 168, 77, 10], 80, Object::Device(0)),
                server("printer", [192, 168, 77, 11], 80, Object::Device(1)),
                server("shop", [192, 0, 2, 10], 443, Object::Hoster(0)),
                server("crm", [198, 18, 0, 10], 443, Object::Hoster(1)),
            ],
            hosters: 2,
            interval_s: 10,
            manager: ManagerAt::Ipv4,
            has_witness: false,
            loss: None,
            is_slow: false,
            backup: None,
            faults,
            ..World::random(&mut SeededRng::new(1))
        }
    }

    /// Adds a device to the LAN, whose entry in the fleet file has these further `keys`.
    pub fn add_device(&mut self, name: &str, keys: &'static str) -> Object {
        let number = self.servers.len() as u8;
        let object = Object::Device(number);
        let ip = [192, 168, 77, 10 + number].into();
        self.servers.push(Server { name: name.into(), ip, port: 80, object });
        self.additions.target_keys.insert(name.into(), keys);
        object
    }

    pub fn add_fault(&mut self, object: Object, seconds: Range<u64>) {
        self.faults.push(Fault { object, from: second(seconds.start), until: second(seconds.end) });
    }

    /// Adds one or two restarts each of the agent and the manager, at any time at which faults may last.
    pub fn add_restarts(&mut self, dice: &mut SeededRng) {
        for is_manager in [false, true] {
            for _ in 0..1 + dice.below(2) {
                let from =
                    second(FAULTS_BEGIN_S.start).after(Duration::from_millis(dice.below(420_000)));
                let until = from.after(Duration::from_millis(500 + dice.below(4_500)));
                self.restarts.push(Restart { is_manager, from, until });
            }
        }
    }

    /// Returns whether the manager, or else the site's agent, is being restarted at `at`.
    pub fn is_restarting(&self, is_manager: bool, at: Mono) -> bool {
        let mut restarts = self.restarts.iter().filter(|it| it.is_manager == is_manager);
        restarts.any(|restart| (restart.from..restart.until).contains(&at))
    }

    /// Returns whether the manager is stopped or restarted at some time from `from` to `until`. A stop lasts until
    /// the agent has had time to reconnect.
    pub fn stops_manager_between(&self, from: Mono, until: Mono) -> bool {
        let outages = self.faults.iter().filter(|fault| fault.object == Object::Manager);
        let restarts = self.restarts.iter().filter(|restart| restart.is_manager);
        let mut stops =
            outages.map(|it| it.from..it.until).chain(restarts.map(|it| it.from..it.until));
        stops.any(|stop| stop.start < until && stop.end.after(EDGE) > from)
    }

    /// Returns the manager's address, or `None` if it is on the agent's host.
    pub fn manager_ip(&self) -> Option<IpAddr> {
        match self.manager {
            ManagerAt::Home => None,
            ManagerAt::Ipv4 => Some([203, 0, 113, 99].into()),
            ManagerAt::Ipv6 => Some([0x2001, 0xdb8, 9, 0, 0, 0, 0, 0x99].into()),
            ManagerAt::Vpn => Some([10, 8, 0, 1].into()),
        }
    }

    /// Returns the names of the agents at other places.
    pub fn witnesses(&self) -> &'static [&'static str] {
        match (self.has_witness, self.has_second_witness) {
            (false, _) => &[],
            (true, false) => &["witness"],
            (true, true) => &["witness", "second-witness"],
        }
    }

    pub fn is_manager_public(&self) -> bool {
        matches!(self.manager, ManagerAt::Ipv4 | ManagerAt::Ipv6)
    }

    /// Returns the number of networks that have far ends.
    pub fn networks(&self) -> u8 {
        self.hosters + u8::from(self.is_manager_public())
    }

    /// Returns the timeout of the probes, which allows for a slow line.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(if self.is_slow { 5 } else { 3 })
    }

    /// Returns the [`LASTING`] faults of the site and its targets.
    pub fn lasting_faults(&self) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(|fault| {
            fault.object != Object::Manager && fault.until.since(fault.from) >= LASTING
        })
    }

    /// Returns the objects that are down at `at`.
    pub fn down_at(&self, at: Mono) -> impl Iterator<Item = Object> {
        let active =
            self.faults.iter().filter(move |fault| (fault.from..fault.until).contains(&at));
        let restart = self.is_restarting(true, at).then_some(Object::Manager);
        active.map(|fault| fault.object).chain(restart)
    }

    pub fn is_down(&self, object: Object, at: Mono) -> bool {
        self.down_at(at).any(|down| down == object)
    }

    /// Returns the failed object that is nearest to the agent on the way to `server`, if any.
    pub fn obstacle(&self, server: Object, at: Mono) -> Option<Object> {
        self.down_at(at).filter(|down| down.cuts_off(server)).min()
    }

    /// Returns whether the far ends can't show that `fault` has begun. Either faults beyond the line have
    /// already cut off all hosters, or only IPv4 fails, while the one far end with IPv6 is stopped.
    pub fn lacks_far_ends_for(&self, fault: &Fault) -> bool {
        let is_lost = |hoster| {
            self.faults.iter().any(|other| {
                other.object > Object::Line
                    && other.object.cuts_off(Object::Hoster(hoster))
                    && other.from < fault.from
                    && other.until.after(EDGE) > fault.from
            })
        };
        let loses_manager = self.stops_manager_between(fault.from, fault.from.after(EDGE));
        (self.hosters > 0 && (0..self.hosters).all(is_lost))
            || (fault.object == Object::Ipv4 && loses_manager)
    }

    /// Returns the first time after `now` at which a fault begins or ends.
    pub fn next_change(&self, now: Mono) -> Option<Mono> {
        let edges = self.faults.iter().flat_map(|fault| [fault.from, fault.until]);
        let restarts = self.restarts.iter().flat_map(|restart| [restart.from, restart.until]);
        edges.chain(restarts).filter(|edge| *edge > now).min()
    }

    /// Returns when the loss begins, and where the agent must place it. The place is `None` if a single
    /// network can't confirm the loss.
    pub fn expected_loss(&self) -> Option<(Mono, Option<LossPlace>)> {
        let hop = self.loss?.hop;
        let has_routers = self.networks() > 0;
        let has_devices =
            self.servers.iter().any(|server| matches!(server.object, Object::Device(_)));
        let router_shares =
            has_routers && hop <= Hop::Line && self.router_limit < Duration::from_secs(1);
        let (sent, lost) = self.exposed.get();
        // A manager alone gets three pings a minute, and so few may all be lucky, at least until
        // it is too late to confirm the loss.
        let is_late = self.first_loss.get() > Some(second(310)) && hop == Hop::Core;
        let place = if self.hosters == 0 && (100 * lost < 15 * sent || is_late) {
            None
        } else if hop == Hop::Lan && (has_routers || has_devices) {
            Some(LossPlace::Lan)
        } else if self.networks() >= 2 || router_shares {
            Some(LossPlace::Line)
        } else {
            (self.hosters == 0).then_some(LossPlace::ManagerPath)
        };
        Some((self.impaired.start, place))
    }

    fn roll(&self, below: u64) -> u64 {
        let mut dice = SeededRng::new(self.dice.get());
        self.dice.set(dice.next_u64());
        dice.below(below)
    }

    /// Returns whether a packet that is sent at `at` and gets as far as `hop` is lost, or its reply.
    fn loses_packet(&self, hop: Hop, at: Mono) -> bool {
        let loss = self.loss.filter(|loss| loss.hop <= hop && self.impaired.contains(&at));
        let is_lost = loss.is_some_and(|loss| self.roll(100) < loss.percent);
        if loss.is_some() && hop == Hop::Core {
            let (sent, lost) = self.exposed.get();
            self.exposed.set((sent + 1, lost + u64::from(is_lost)));
            self.first_loss.set(self.first_loss.get().or(is_lost.then_some(at)));
        }
        is_lost
    }

    /// Returns the round-trip time across the line for a packet that is sent at `at`.
    fn round_trip(&self, at: Mono) -> Duration {
        let is_slow = self.is_slow && self.impaired.contains(&at);
        if is_slow { Duration::from_millis(2000 + self.roll(2000)) } else { ROUND_TRIP }
    }

    fn is_tunnel_reconnecting(&self, at: Mono) -> bool {
        self.faults.iter().any(|fault| {
            fault.object == Object::Line
                && fault.until.since(fault.from) > TUNNEL_SURVIVES
                && (fault.until..fault.until.after(self.tunnel_delay)).contains(&at)
        })
    }

    /// Returns for how long in total the line has worked without the tunnel, by the time that the tunnel
    /// is back after `cut`. That includes earlier cuts, unless a probe must have found the tunnel up since.
    pub fn tunnel_wait_after(&self, cut: &Fault) -> Duration {
        let back_s = cut.until.after(self.tunnel_delay).0 / 1_000_000;
        let mut waited_s = 0;
        let mut worked_s = 0;
        for at in (0..back_s).rev().map(second) {
            if self.obstacle(Object::Vpn, at).is_some() {
                worked_s = 0;
            } else if self.is_tunnel_reconnecting(at) {
                worked_s = 0;
                waited_s += 1;
            } else if worked_s == self.interval_s {
                break;
            } else {
                worked_s += 1;
            }
        }
        Duration::from_secs(waited_s)
    }

    /// Returns the outcome of the site's probe of `port` of `object` that starts now.
    pub fn probe(&self, object: Object, port: u16, now: Mono) -> TimedFinding {
        let (took, failure) = self.connect(object, port, now);
        // There is time to send a request three times.
        if self.sends_requests
            && failure.is_none()
            && (0..3).all(|_| self.loses_packet(Hop::Core, now))
        {
            return ((self.timeout(), Some(FailureKind::Timeout)), Some(took));
        }
        self.finish_probe((took, failure))
    }

    /// Adds the connect time to the outcome of a connection, and applies the `breakage` to a wrong answer.
    fn finish_probe(&self, (took, failure): Finding) -> TimedFinding {
        match self.breakage.filter(|_| failure == Some(FailureKind::Mismatch)) {
            Some(FailureKind::Timeout) => ((self.timeout(), self.breakage), Some(took)),
            Some(_) => ((took, self.breakage), Some(took)),
            None => ((took, failure), failure.is_none().then_some(took)),
        }
    }

    /// Returns the failure, if any, of a request to one of the servers with `wrong_answers`.
    fn roll_answer(&self, server: Object, sent: Mono) -> Option<FailureKind> {
        let is_wrong = self.all_wrong_from.is_some_and(|from| from <= sent)
            || self.roll(100) < self.wrong_answers[&server];
        is_wrong.then_some(FailureKind::Mismatch)
    }

    /// Returns the outcome of a connection to `port` of `object` that starts now. A lost SYN is sent
    /// once more.
    fn connect(&self, object: Object, port: u16, now: Mono) -> Finding {
        let crosses_line = Object::Line.cuts_off(object);
        for delay in [Duration::ZERO, Duration::from_secs(1)] {
            let sent = now.after(delay);
            let failure = match self.obstacle(object, sent) {
                _ if self.loses_packet(if crosses_line { Hop::Core } else { Hop::Lan }, sent) => {
                    continue;
                }
                None if object == Object::Vpn && self.is_tunnel_reconnecting(sent) => continue,
                None => None,
                Some(Object::Line) if self.router_rejects => Some(FailureKind::Unreachable),
                Some(Object::Portal) if port == 80 => None,
                Some(Object::Portal) if port == 443 => Some(FailureKind::Mismatch),
                Some(Object::Manager) => Some(FailureKind::Refused),
                Some(device) if self.wrong_answers.contains_key(&device) => {
                    self.roll_answer(device, sent)
                }
                Some(_) => continue,
            };
            return (
                delay + if crosses_line { self.round_trip(sent) } else { ROUND_TRIP },
                failure,
            );
        }
        (self.timeout(), Some(FailureKind::Timeout))
    }

    /// Returns the outcome of a witness's probe of a server.
    pub fn probe_from_elsewhere(&self, server: Object, now: Mono) -> TimedFinding {
        self.finish_probe(if !self.is_down(server, now) {
            (ROUND_TRIP, None)
        } else if self.wrong_answers.contains_key(&server) {
            (ROUND_TRIP, self.roll_answer(server, now))
        } else {
            (self.timeout(), Some(FailureKind::Timeout))
        })
    }

    /// Returns the outcome of the witness's ping or test connection.
    pub fn ping_from_elsewhere(&self, ping: &HopPing) -> HopReply {
        let server = self.servers.iter().find(|server| server.ip == ping.destination);
        match ping.ttl {
            _ if ping.port().is_some() && self.is_down(Object::Manager, ping.sent) => {
                HopReply::Refused
            }
            1 => HopReply::TimeExceeded(GATEWAY.into()),
            2 => HopReply::TimeExceeded(BACKUP_PROVIDER.into()),
            _ if server.is_some_and(|server| self.is_down(server.object, ping.sent)) => {
                HopReply::Lost
            }
            _ => HopReply::Echo(ROUND_TRIP),
        }
    }

    pub fn ping(&self, ping: &HopPing) -> HopReply {
        if let Some(port) = ping.port() {
            return match self.connect(Object::Manager, port, ping.sent) {
                (took, None) => HopReply::Echo(took),
                (_, Some(FailureKind::Refused)) => HopReply::Refused,
                _ => HopReply::Lost,
            };
        }
        let is_ipv6 = ping.destination.is_ipv6();
        let gateway = if is_ipv6 { GATEWAY_V6.into() } else { GATEWAY.into() };
        let provider_ttl = 2 + self.inner_routers;
        let hop = match ping.ttl {
            ttl if ttl < provider_ttl || ping.destination == gateway => Hop::Lan,
            ttl if ttl == provider_ttl => Hop::Line,
            _ => Hop::Core,
        };
        let round_trip = self.round_trip(ping.sent);
        let down = self.down_at(ping.sent).filter(|object| !(is_ipv6 && *object == Object::Ipv4));
        match down.min() {
            Some(Object::Power | Object::Switch | Object::Router) => HopReply::Lost,
            _ if self.loses_packet(hop, ping.sent) => HopReply::Lost,
            _ if ping.destination == gateway => HopReply::Echo(Duration::ZERO),
            Some(Object::Table) => HopReply::Lost,
            Some(Object::Line) if self.router_rejects => HopReply::Unreachable(gateway),
            _ if ping.ttl == 1 => HopReply::TimeExceeded(gateway),
            _ if ping.ttl < provider_ttl => HopReply::TimeExceeded([10, 0, 0, ping.ttl].into()),
            Some(Object::Ipv4 | Object::Line) => HopReply::Lost,
            _ if round_trip > ping.timeout => HopReply::Lost,
            _ if ping.ttl == provider_ttl && is_ipv6 => HopReply::TimeExceeded(PROVIDER_V6.into()),
            _ if ping.ttl == provider_ttl => self.ping_provider(ping.sent),
            _ => {
                let server = self.servers.iter().find(|server| server.ip == ping.destination);
                let object = server.map_or(Object::Manager, |server| server.object);
                match self.obstacle(object, ping.sent) {
                    None | Some(Object::Manager) => HopReply::Echo(round_trip),
                    Some(_) => HopReply::Lost,
                }
            }
        }
    }

    fn ping_provider(&self, sent: Mono) -> HopReply {
        if sent < self.router_replies_at.get() {
            return HopReply::Lost;
        }
        self.router_replies_at.set(sent.after(self.router_limit));
        let is_on_backup = self.backup.as_ref().is_some_and(|backup| backup.contains(&sent));
        HopReply::TimeExceeded(if is_on_backup { BACKUP_PROVIDER } else { PROVIDER }.into())
    }
}

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> =
            self.servers.iter().map(|server| format!("{}:{}", server.name, server.port)).collect();
        writeln!(
            f,
            "  every {}s, manager: {:?}, witness: {}, router rejects: {}, targets: {}",
            self.interval_s,
            self.manager,
            self.has_witness,
            self.router_rejects,
            names.join(" ")
        )?;
        writeln!(
            f,
            "  router limit: {:?}, tunnel delay: {:?}, loss: {:?}, slow: {}, backup: {:?}",
            self.router_limit, self.tunnel_delay, self.loss, self.is_slow, self.backup
        )?;
        for Fault { object, from, until } in &self.faults {
            writeln!(
                f,
                "  truth: {object:?} {:.1}..{:.1}",
                from.0 as f64 / 1e6,
                until.0 as f64 / 1e6
            )?;
        }
        for Restart { is_manager, from, until } in &self.restarts {
            let program = if *is_manager { "manager" } else { "agent" };
            let [from, until] = [from, until].map(|at| at.0 as f64 / 1e6);
            writeln!(f, "  restart: {program} {from:.1}..{until:.1}")?;
        }
        Ok(())
    }
}
