//! The ground truth: which objects exist, when each is down, and what a packet meets on its way.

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
pub const END_S: u64 = 640;
/// Faults begin in these seconds. The agent has found its reference points before.
const FAULTS_BEGIN_S: Range<u64> = 30..360;
const GATEWAY: [u8; 4] = [192, 168, 77, 1];
const PROVIDER: [u8; 4] = [100, 64, 0, 1];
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
    /// The network behind the provider's first router, which itself keeps replying.
    Provider,
    Device(u8),
    /// One /16 network, with all of its servers.
    Hoster(u8),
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
    pub faults: Vec<Fault>,
}

pub fn second(count: u64) -> Mono {
    Mono(count * 1_000_000)
}

impl Object {
    /// Returns whether a fault of this object keeps the agent from reaching `server`.
    pub fn cuts_off(self, server: Object) -> bool {
        match self {
            Object::Power | Object::Switch => true,
            Object::Router | Object::Line | Object::Provider => {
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
            servers.push(Server { name: format!("device{device}"), ip, object });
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
                servers.push(Server { name: format!("hoster{hoster}-{server}"), ip, object });
            }
        }
        let is_manager_remote = dice.once_in(2);
        if is_manager_remote {
            objects.push(Object::Manager);
        }

        let mut faults = Vec::new();
        for _ in 0..2 + dice.below(5) {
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
            faults,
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

    /// Returns the outcome of a connection attempt that starts now. A lost SYN is sent once more.
    pub fn connect(&self, server: Object, now: Mono) -> Finding {
        let round_trip = Duration::from_millis(20);
        for delay in [Duration::ZERO, Duration::from_secs(1)] {
            match self.obstacle(server, now.after(delay)) {
                None => return (delay + round_trip, None),
                Some(Object::Line) if self.router_rejects => {
                    return (delay + round_trip, Some(FailureKind::Unreachable));
                }
                Some(_) => {}
            }
        }
        (TIMEOUT, Some(FailureKind::Timeout))
    }

    pub fn ping(&self, ping: &HopPing) -> HopReply {
        let is_beyond_line = ping.ttl > 1 + self.inner_routers;
        match self.down_at(ping.sent).min() {
            Some(Object::Power | Object::Switch | Object::Router) => HopReply::Lost,
            Some(Object::Line) if self.router_rejects => HopReply::Unreachable(GATEWAY.into()),
            Some(Object::Line) if is_beyond_line => HopReply::Lost,
            _ if is_beyond_line => HopReply::TimeExceeded(PROVIDER.into()),
            _ if ping.ttl == 1 => HopReply::TimeExceeded(GATEWAY.into()),
            _ => HopReply::TimeExceeded([10, 0, 0, ping.ttl].into()),
        }
    }
}

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.servers.iter().map(|server| server.name.as_str()).collect();
        writeln!(
            f,
            "  every {}s, remote manager: {}, router rejects: {}, targets: {}",
            self.interval_s,
            self.is_manager_remote,
            self.router_rejects,
            names.join(" ")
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
