//! The pings and connections that an agent makes to test and measure its own network.

use std::net::IpAddr;
use std::time::Duration;

use crate::model::Mono;

/// The time to wait for a reply that may be late rather than lost.
pub const PATIENT_TIMEOUT: Duration = Duration::from_secs(5);
/// The usual initial TTL, with which a ping reaches any host.
pub const ECHO_TTL: u8 = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Gateway,
    /// Like `Gateway`, sent only to find out where packets are lost.
    ExtraGateway,
    /// Tests whether the gateway answers at its own address. A miss is no evidence of an outage.
    GatewayTrial,
    Outer,
    Search,
    /// A ping that reaches its destination, to measure the line.
    Echo,
    /// Like `Echo`, sent only because the line seems to be losing packets.
    ExtraEcho,
    /// Like `Outer`, sent for the same reason. A miss is no evidence of an outage.
    ExtraOuter,
    /// A ping of a host or the gateway that looks for symptoms. It is no evidence about any failure.
    Sample,
    /// One of many simultaneous pings of a host, which show whether a router limits pings.
    Burst,
    /// A ping of an address that its target has fallen back from.
    Abandoned,
    /// A connection to a manager at this port, which is closed at once.
    Connection(u16),
    Trace,
}

/// A ping or test connection that is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HopPing {
    pub destination: IpAddr,
    pub ttl: u8,
    pub timeout: Duration,
    pub sent: Mono,
    pub purpose: Purpose,
}

impl HopPing {
    /// Returns a ping that reaches `destination`, or a connection to it.
    pub fn direct(destination: IpAddr, purpose: Purpose, sent: Mono) -> HopPing {
        HopPing { destination, ttl: ECHO_TTL, timeout: PATIENT_TIMEOUT, sent, purpose }
    }

    /// Returns whether the ping is meant to reach its destination, rather than a router on the way.
    pub fn is_direct(&self) -> bool {
        self.ttl == ECHO_TTL
    }

    /// Returns the port to connect to, if this is a test connection instead of a ping.
    pub fn port(&self) -> Option<u16> {
        match self.purpose {
            Purpose::Connection(port) => Some(port),
            _ => None,
        }
    }

    pub fn starts_trace(&self) -> bool {
        self.purpose == Purpose::Trace && self.ttl == 1
    }
}

/// The outcome of a [`HopPing`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HopReply {
    TimeExceeded(IpAddr),
    /// The router at this address replied that it has no route to the destination.
    Unreachable(IpAddr),
    /// The destination itself replied, with this round-trip time.
    Echo(Duration),
    /// The destination refused a connection.
    Refused,
    Lost,
    /// The host lacked the resources to send the ping.
    NotSent,
    /// The host has no working `ping` program.
    Unusable,
}
