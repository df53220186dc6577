//! The ground truth: which objects exist, when each is down, and what a packet meets on its way.

use std::cell::Cell;
use std::fmt;
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use crate::agent::simulated::Finding;
use crate::model::{FailureKind, Mono};
use crate::probe::path::{HopPing, HopReply};
use crate::sys::clock::simulated::SeededRng;

/// The second in which a run ends. The time before it is free of faults, so that the agent can
/// reconnect and deliver its backlog.
pub const END_S: u64 = 720;
/// Faults begin in these seconds. The agent has found its reference points before.
const FAULTS_BEGIN_S: Range<u64> = 30..360;
const GATEWAY: [u8; 4] = [192, 168, 77, 1];
const PROVIDER: [u8; 4] = [100, 64, 0, 1];
const BACKUP_PROVIDER: [u8; 4] = [100, 99, 0, 1];
pub const MAIN_LINE: &str = "100.64.0.0/16";
/// A VPN tunnel survives a shorter cut of the line.
const TUNNEL_SURVIVES: Duration = Duration::from_secs(30);
const ROUND_TRIP: Duration = Duration::from_millis(20);
pub const MANAGER: [u8; 4] = [203, 0, 113, 99];
pub const TIMEOUT: Duration = Duration::from_secs(3);

/// Something that can fail. The variants up to `Provider` are ordered by distance from the agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    /// The power of the whole site, including the agent's host.
    Power,
    Switch,
    Router,
    Line,
    /// The provider lets nothing pass, and its portal answers the web ports.
    Portal,
    /// The network behind the provider's first router, which itself keeps replying.
    Provider,
    Device(u8),
    /// One /16 network, with all of its servers.
    Hoster(u8),
    /// A server with a private address at the other end of a VPN.
    Vpn,
    /// The manager's process. Its host keeps refusing connections.
    Manager,
}

#[derive(Debug, Clone)]
pub struct Fault {
    pub object: Object,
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

#[derive(Debug)]
pub struct World {
    pub servers: Vec<Server>,
    pub hosters: u8,
    pub interval_s: u64,
    /// Whether the manager is on the internet, rather than on the agent's host.
    pub is_manager_remote: bool,
    /// Whether the router reports "unreachable" while the line is down, rather than nothing.
    router_rejects: bool,
    /// The number of routers with private addresses between the gateway and the line.
    inner_routers: u8,
    /// The minimum time between two replies of the provider's router.
    router_limit: Duration,
    router_replies_at: Cell<Mono>,
    /// How long the VPN takes to reconnect after a cut.
    tunnel_delay: Duration,
    /// The line's packet loss in percent, and when it applies.
    pub loss: Option<(u64, Range<Mono>)>,
    /// When the router uses its backup line.
    pub backup: Option<Range<Mono>>,
    pub faults: Vec<Fault>,
    /// Decides which packets are lost.
    dice: Cell<u64>,
}

pub fn second(count: u64) -> Mono {
    Mono(count * 1_000_000)
}

impl Object {
    /// Returns whether a fault of this object keeps the agent from reaching `server`.
    pub fn cuts_off(self, server: Object) -> bool {
        match self {
            Object::Power | Object::Switch => true,
            Object::Router | Object::Line | Object::Portal | Object::Provider => {
                !matches!(server, Object::Device(_))
            }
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
        let hosters = 1 + dice.below(4) as u8;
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
        let is_manager_remote = dice.once_in(2);
        if is_manager_remote {
            objects.push(Object::Manager);
        }
        if hosters + u8::from(is_manager_remote) >= 3 {
            objects.push(Object::Portal);
        }
        if dice.once_in(2) {
            let object = Object::Vpn;
            objects.push(object);
            servers.push(Server {
                name: "vpn".into(),
                ip: [10, 50, 0, 10].into(),
                port: 22,
                object,
            });
        }

        let loss = dice.once_in(5).then(|| (20 + dice.below(11), second(60)..second(400)));
        if loss.is_some() {
            // The agent can't time a fault to within seconds while packets are being lost.
            objects.retain(|object| matches!(object, Object::Device(_)));
        }
        let backup_from = second(FAULTS_BEGIN_S.start + dice.below(300));
        let backup = backup_from..backup_from.after(Duration::from_secs(90 + dice.below(120)));

        let mut faults = Vec::new();
        let count = if objects.is_empty() { 0 } else { 2 + dice.below(5) };
        for _ in 0..count {
            let begin_ms = dice.below(1000 * (FAULTS_BEGIN_S.end - FAULTS_BEGIN_S.start));
            let from = second(FAULTS_BEGIN_S.start).after(Duration::from_millis(begin_ms));
            let length_s = if dice.once_in(3) { 1 + dice.below(59) } else { 60 + dice.below(120) };
            let until = from.after(Duration::from_secs(length_s));
            faults.push(Fault { object: *dice.one_of(&objects), from, until });
        }
        faults.sort_by_key(|fault| fault.from);
        World {
            servers,
            hosters,
            interval_s: *dice.one_of(&[5, 10, 10, 15]),
            is_manager_remote,
            router_rejects: dice.once_in(3),
            inner_routers: *dice.one_of(&[0, 0, 1]),
            router_limit: Duration::from_secs(*dice.one_of(&[0, 0, 1, 3])),
            router_replies_at: Cell::default(),
            tunnel_delay: Duration::from_secs(dice.below(90)),
            loss,
            backup: dice.once_in(4).then_some(backup),
            faults,
            dice: Cell::new(dice.next_u64()),
        }
    }

    /// Returns the objects that are down at `at`.
    pub fn down_at(&self, at: Mono) -> impl Iterator<Item = Object> {
        let active =
            self.faults.iter().filter(move |fault| (fault.from..fault.until).contains(&at));
        active.map(|fault| fault.object)
    }

    pub fn is_down(&self, object: Object, at: Mono) -> bool {
        self.down_at(at).any(|down| down == object)
    }

    /// Returns the failed object that is nearest to the agent on the way to `server`, if any.
    pub fn obstacle(&self, server: Object, at: Mono) -> Option<Object> {
        self.down_at(at).filter(|down| down.cuts_off(server)).min()
    }

    /// Returns the first time after `now` at which a fault begins or ends.
    pub fn next_change(&self, now: Mono) -> Option<Mono> {
        let edges = self.faults.iter().flat_map(|fault| [fault.from, fault.until]);
        edges.filter(|edge| *edge > now).min()
    }

    /// Returns whether two points beyond the gateway can measure the line's loss.
    pub fn can_confirm_loss(&self) -> bool {
        let hosts = self.servers.iter().filter(|server| matches!(server.object, Object::Hoster(_)));
        let has_router = self.router_limit < Duration::from_secs(1);
        hosts.count() + usize::from(self.is_manager_remote) + usize::from(has_router) >= 2
    }

    /// Returns whether the line loses a packet that is sent at `at`, or its reply.
    fn loses_packet(&self, at: Mono) -> bool {
        let Some((percent, _)) = self.loss.as_ref().filter(|(_, lossy)| lossy.contains(&at)) else {
            return false;
        };
        let mut dice = SeededRng::new(self.dice.get());
        self.dice.set(dice.next_u64());
        dice.below(100) < *percent
    }

    fn is_tunnel_reconnecting(&self, at: Mono) -> bool {
        self.faults.iter().any(|fault| {
            fault.object == Object::Line
                && fault.until.since(fault.from) > TUNNEL_SURVIVES
                && (fault.until..fault.until.after(self.tunnel_delay)).contains(&at)
        })
    }

    /// Returns the outcome of a connection attempt that starts now. A lost SYN is sent once more.
    pub fn connect(&self, server: &Server, now: Mono) -> Finding {
        let crosses_line = Object::Line.cuts_off(server.object);
        for delay in [Duration::ZERO, Duration::from_secs(1)] {
            let sent = now.after(delay);
            let failure = match self.obstacle(server.object, sent) {
                _ if crosses_line && self.loses_packet(sent) => continue,
                None if server.object == Object::Vpn && self.is_tunnel_reconnecting(sent) => {
                    continue;
                }
                None => None,
                Some(Object::Line) if self.router_rejects => Some(FailureKind::Unreachable),
                Some(Object::Portal) if server.port == 80 => None,
                Some(Object::Portal) if server.port == 443 => Some(FailureKind::Mismatch),
                Some(_) => continue,
            };
            return (delay + ROUND_TRIP, failure);
        }
        (TIMEOUT, Some(FailureKind::Timeout))
    }

    pub fn ping(&self, ping: &HopPing) -> HopReply {
        let provider_ttl = 2 + self.inner_routers;
        match self.down_at(ping.sent).min() {
            Some(Object::Power | Object::Switch | Object::Router) => HopReply::Lost,
            _ if ping.destination == IpAddr::from(GATEWAY) => HopReply::Echo(Duration::ZERO),
            Some(Object::Line) if self.router_rejects => HopReply::Unreachable(GATEWAY.into()),
            _ if ping.ttl == 1 => HopReply::TimeExceeded(GATEWAY.into()),
            _ if ping.ttl < provider_ttl => HopReply::TimeExceeded([10, 0, 0, ping.ttl].into()),
            Some(Object::Line) => HopReply::Lost,
            _ if self.loses_packet(ping.sent) => HopReply::Lost,
            _ if ping.ttl == provider_ttl => self.ping_provider(ping.sent),
            _ => {
                let server = self.servers.iter().find(|server| server.ip == ping.destination);
                let object = server.map_or(Object::Manager, |server| server.object);
                match self.obstacle(object, ping.sent) {
                    None | Some(Object::Manager) => HopReply::Echo(ROUND_TRIP),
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
            "  every {}s, remote manager: {}, router rejects: {}, targets: {}",
            self.interval_s,
            self.is_manager_remote,
            self.router_rejects,
            names.join(" ")
        )?;
        writeln!(
            f,
            "  router limit: {:?}, tunnel delay: {:?}, loss: {:?}, backup: {:?}",
            self.router_limit, self.tunnel_delay, self.loss, self.backup
        )?;
        for Fault { object, from, until } in &self.faults {
            writeln!(
                f,
                "  truth: {object:?} {:.1}..{:.1}",
                from.0 as f64 / 1e6,
                until.0 as f64 / 1e6
            )?;
        }
        Ok(())
    }
}
