//! The state of an agent's own path to the internet: whether its LAN or its connection to the ISP
//! is down.
//!
//! The agent writes a [`PathState`] into a record whenever the state changes, and includes the
//! current state in every keepalive. At startup, it assumes that the LAN and the ISP connection are
//! both up.

use std::net::IpAddr;

use super::Wall;
use crate::base::json::object_fields;
use crate::base::keyword::words;
use crate::base::units::Family;

/// The greatest number of networks that a [`Doubt`] counts. Each increase causes a record.
pub const DOUBT_NETWORKS_MAX: usize = 8;

words! {
    /// The evidence from which an agent concluded that its LAN or its internet connection is down.
    pub enum PathEvidence {
        /// The gateway does not respond. This indicates a LAN fault if no other host on the LAN
        /// responds either, and a fault of the internet connection otherwise.
        Gateway = "gateway",
        /// The ISP's first router does not respond, and neither does any public address.
        Provider = "provider",
        /// The ISP's first router responds, but far ends in several public networks do not.
        Networks = "networks",
        /// Three addresses stopped responding at the same time, which suggests that the agent's own
        /// network is at fault. The agent can't confirm this, because it has no gateway or ISP
        /// router to ping.
        Guess = "guess",
    }
}

/// An ongoing failure of the agent's LAN or internet connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PathFault {
    /// When the first unanswered probe or ping started, by the agent's clock.
    pub since: Wall,
    pub evidence: PathEvidence,
}

object_fields!(PathFault: since, evidence);

words! {
    /// Whether the site's own router, the gateway, responds during a fault.
    pub enum RouterState {
        /// It has replied since the fault began, or the agent runs on it.
        Up = "up",
        Down = "down",
        /// It can't be pinged, or has neither replied nor missed enough pings yet.
        Unknown = "unknown",
    }
}

/// The state of the site's router, and when that began by the agent's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Router<Time = Wall> {
    pub state: RouterState,
    pub since: Time,
}

object_fields!(Router: state, since);

/// A failure of all far ends that the agent can't attribute by itself, or that affects only one IP
/// family. The failed probes are stored as they are, and the manager decides whether they count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Doubt<Time = Wall> {
    /// When the first far end stopped, by the agent's clock.
    pub since: Time,
    /// The family that has failed while the other works, or `Any` for the whole line.
    pub family: Family,
    /// The number of networks in which far ends were lost, including the manager's.
    pub networks: u64,
    /// Whether a manager is among the lost far ends.
    pub manager: bool,
    /// Why the line is down unless another place shows otherwise. Without it, it takes another place
    /// to show that the line is down.
    pub evidence: Option<PathEvidence>,
}

object_fields!(Doubt: since, family or Family::Any, networks <= DOUBT_NETWORKS_MAX, manager or false,
    evidence);

impl<Time> Doubt<Time> {
    /// Returns this doubt with another start, which may be on another clock.
    pub fn starting_at<Other>(&self, since: Other) -> Doubt<Other> {
        let Doubt { family, networks, manager, evidence, .. } = *self;
        Doubt { since, family, networks, manager, evidence }
    }
}

/// Returns the /16 network of an IPv4 address, or the /32 network of an IPv6 address.
pub fn network_of(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V4(v4) => IpAddr::V4((u32::from(v4) >> 16 << 16).into()),
        IpAddr::V6(v6) => IpAddr::V6((u128::from(v6) >> 96 << 96).into()),
    }
}

/// The state of an agent's LAN and of its internet connection (`line`). The two fail and recover
/// independently, so both can be down at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PathState {
    pub lan: Option<PathFault>,
    pub line: Option<PathFault>,
    /// Whether the agent has neither a gateway nor an ISP router to ping. If its targets stop
    /// responding, it can then only guess whether its own network is at fault.
    pub guessing: bool,
    /// Whether this record retracts the agent's earlier guess that its internet connection was
    /// down. Only agents up to 0.12.0 wrote such records.
    pub overruled: bool,
    pub doubt: Option<Doubt>,
    /// The state of the router, during any fault or doubt. Agents up to 0.5 don't report it.
    pub router: Option<Router>,
    /// Since when no name server has responded. Only records have this.
    pub unresolved: Option<Wall>,
    /// Whether the fault or doubt of the line began with the loss of this host's route to its router.
    pub unrouted: bool,
}

object_fields!(PathState: lan, line, guessing or false, overruled or false, doubt, router,
    unresolved, unrouted or false);
