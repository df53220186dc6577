//! The kinds of check that a target can have.

use std::sync::Arc;

use super::http::HttpCheck;
use super::{DnsCheck, Heartbeat};

/// What a probe of a target does.
///
/// Each variant holds the settings that are specific to its kind. Only the configuration code and
/// `probe::run` match on this enum. All other code either handles results, which are the same for
/// every kind, or calls one of its methods.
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
}

impl CheckKind {
    /// Returns whether every probe opens a TCP connection to the target's address.
    ///
    /// Such probes are subject to firewalls' connection rate limits, and their connect time reveals
    /// packet loss.
    pub(crate) fn uses_tcp(&self) -> bool {
        match self {
            CheckKind::Tcp | CheckKind::Http(_) => true,
            CheckKind::Ping | CheckKind::Dns(_) | CheckKind::Heartbeat(_) => false,
        }
    }

    /// Returns the settings of a heartbeat, or `None` for any other kind.
    pub(crate) fn heartbeat(&self) -> Option<&Heartbeat> {
        match self {
            CheckKind::Heartbeat(heartbeat) => Some(heartbeat),
            _ => None,
        }
    }

    /// Returns whether the target is a heartbeat: a job that checks in with the agent instead of
    /// being probed. A heartbeat has no latency, and its state does not depend on the agent's
    /// uplink.
    pub(crate) fn is_heartbeat(&self) -> bool {
        self.heartbeat().is_some()
    }
}
