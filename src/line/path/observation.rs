//! The probes and the exchanges with managers and agents that the monitor is told about.

use std::net::IpAddr;

use crate::line::quality::FirstPacket;
use crate::model::Mono;
use crate::probe::hop::HopReply;

/// What the network monitor needs to know about a finished probe.
#[derive(Debug, Clone, Copy)]
pub struct Observation {
    /// The target's index in the schedule.
    pub target: usize,
    /// The address that was probed, if there was one.
    pub ip: Option<IpAddr>,
    pub port: u16,
    /// Identifies the target's host name or address.
    pub host: u64,
    /// Whether the probe was a ping or a DNS query rather than a connection.
    pub is_datagram: bool,
    /// Whether a failed target has addresses in both IP families.
    pub is_dual_stack: bool,
    /// Whether the probe tried another address, or the same one again, before it got this result.
    pub has_fallen_back: bool,
    pub response: Response,
    /// Whether the response is a failure that a firewall or portal may have caused.
    pub is_rejected: bool,
    /// The fate of the first packet to `ip`, if the result shows it.
    pub first_packet: Option<FirstPacket>,
    /// An address that was tried before `ip`, and did not respond in time.
    pub slow_ip: Option<IpAddr>,
    /// For a ping target, the number of requests that were sent, and its regular probes per second. Both
    /// are zero for any other.
    pub pings: u32,
    pub ping_rate: f32,
    pub started: Mono,
}

impl Observation {
    /// Returns whether the host responded, and not with a rejection.
    pub(super) fn is_success(&self) -> bool {
        self.response == Response::Answered && !self.is_rejected
    }

    /// Returns the address to which a packet was sent, if any was.
    pub(super) fn tested_ip(&self) -> Option<IpAddr> {
        if self.response == Response::Inconclusive {
            return None;
        }
        self.ip.map(|ip| ip.to_canonical())
    }
}

/// What a probe or a connection reveals about the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Response {
    /// The host responded, even if only with a refusal.
    Answered,
    Unanswered,
    /// No packet was sent, for example because the name did not resolve.
    Inconclusive,
}

/// An exchange with a manager or a remote agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contact {
    /// A session with a manager has begun, on a new connection.
    ManagerSession,
    ManagerMessage,
    /// This agent has tried to connect to a manager at this port.
    ManagerDialled(u16, Dialled),
    AgentMessage,
}

/// The outcome of an attempt to connect to a manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialled {
    Accepted,
    Refused,
    Unanswered,
}

impl Dialled {
    /// Returns the outcome of a test connection, or `None` if its `reply` says nothing about the
    /// manager.
    pub(super) fn from_reply(reply: HopReply) -> Option<Dialled> {
        match reply {
            HopReply::Echo(_) => Some(Dialled::Accepted),
            HopReply::Refused => Some(Dialled::Refused),
            HopReply::Lost => Some(Dialled::Unanswered),
            HopReply::TimeExceeded(_)
            | HopReply::Unreachable(_)
            | HopReply::NotSent
            | HopReply::Unusable => None,
        }
    }
}
