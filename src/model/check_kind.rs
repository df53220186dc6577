//! The kinds of check that a target can have.

use std::sync::Arc;

use super::heartbeat::{CheckInSettings, CronHeartbeat, Timing};
use super::http::HttpCheck;
use super::{DnsCheck, Heartbeat};
use crate::base::keyword::words;

words! {
    /// A kind of check whose requests aren't retransmitted, so that each lost one can be counted.
    pub enum Datagram {
        Ping = "ping",
        Dns = "dns",
    }
}

/// What a probe of a target does.
///
/// Each variant holds the settings that are specific to its kind. Only the code that parses, prints
/// or runs a check matches on this enum. All other code asks for the property that it depends on.
/// The methods match exhaustively, so a new kind doesn't compile until it has answered each one.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum CheckKind {
    /// Connects to a port, and runs the target's script if it has one.
    #[default]
    Tcp,
    /// Sends an ICMP echo request to the host. The port in the target's address is a placeholder.
    Ping,
    /// Sends a query to the name server at the target's address.
    Dns(Box<DnsCheck>),
    /// Connects like `Tcp`, and then sends an HTTP request and follows its redirects.
    Http(Arc<HttpCheck>),
    /// Waits for check-ins (HTTP requests) from an external job. The target's address is a
    /// placeholder.
    Heartbeat(Heartbeat),
    /// A `Heartbeat` whose check-ins are due on a cron schedule instead of once per period.
    Cron(Arc<CronHeartbeat>),
}

impl CheckKind {
    /// Returns whether the target waits for check-ins at a secret URL, which leads to exactly one
    /// agent.
    ///
    /// Its probe only reads a state that the agent keeps. It therefore has no latency, says nothing
    /// about the network, and takes neither settings such as `interval` nor the fleet's defaults.
    pub(crate) fn is_heartbeat(&self) -> bool {
        match self {
            Self::Heartbeat(_) | Self::Cron(_) => true,
            Self::Tcp | Self::Ping | Self::Dns(_) | Self::Http(_) => false,
        }
    }

    /// Returns whether the check can fail with the site's line even if its server is in the LAN.
    pub(crate) fn needs_line(&self) -> bool {
        match self {
            Self::Dns(_) => true,
            Self::Tcp | Self::Ping | Self::Http(_) | Self::Heartbeat(_) | Self::Cron(_) => false,
        }
    }

    /// Returns whether every probe opens a TCP connection to the target's address.
    ///
    /// Such probes are subject to firewalls' connection rate limits, and their connect time reveals
    /// packet loss.
    pub(crate) fn uses_tcp(&self) -> bool {
        match self {
            Self::Tcp | Self::Http(_) => true,
            Self::Ping | Self::Dns(_) | Self::Heartbeat(_) | Self::Cron(_) => false,
        }
    }

    pub(crate) fn datagram(&self) -> Option<Datagram> {
        match self {
            Self::Ping => Some(Datagram::Ping),
            Self::Dns(_) => Some(Datagram::Dns),
            Self::Tcp | Self::Http(_) | Self::Heartbeat(_) | Self::Cron(_) => None,
        }
    }

    /// Returns whether the address has a port that users choose, rather than a placeholder.
    pub(crate) fn has_port(&self) -> bool {
        match self {
            Self::Tcp | Self::Dns(_) | Self::Http(_) => true,
            Self::Ping | Self::Heartbeat(_) | Self::Cron(_) => false,
        }
    }

    /// Returns whether this is the check of `dns://HOST:PORT`, which has no name to look up.
    pub(crate) fn is_unnamed_query(&self) -> bool {
        matches!(self, Self::Dns(check) if !check.is_named)
    }

    /// Returns when a heartbeat's check-ins are due, or `None` for a kind without check-ins.
    pub(crate) fn timing(&self) -> Option<Timing> {
        match self {
            Self::Tcp | Self::Ping | Self::Dns(_) | Self::Http(_) => None,
            Self::Heartbeat(heartbeat) => Some(Timing::Period(*heartbeat)),
            Self::Cron(cron) => Some(Timing::Cron(Arc::clone(cron))),
        }
    }

    /// Returns `None` for a kind without check-ins.
    pub(crate) fn check_in_settings(&mut self) -> Option<CheckInSettings<'_>> {
        match self {
            Self::Tcp | Self::Ping | Self::Dns(_) | Self::Http(_) => None,
            Self::Heartbeat(Heartbeat { grace, secret_hash, .. }) => {
                Some(CheckInSettings { grace, secret_hash })
            }
            Self::Cron(cron) => {
                let CronHeartbeat { grace, secret_hash, .. } = Arc::make_mut(cron);
                Some(CheckInSettings { grace, secret_hash })
            }
        }
    }

    /// Returns the settings of a heartbeat with a cron schedule, or `None` for any other kind.
    pub(crate) fn cron_mut(&mut self) -> Option<&mut CronHeartbeat> {
        match self {
            Self::Cron(cron) => Some(Arc::make_mut(cron)),
            _ => None,
        }
    }
}
