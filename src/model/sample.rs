//! The result of one probe.

use std::net::{IpAddr, SocketAddr};

use super::{FailureDetail, Name, TEXT_LEN_MAX, Target, Tls, Wall};
use crate::base::json::object_fields;
use crate::base::keyword::words;

words! {
    /// The reason that a probe failed, as stored in records.
    pub enum FailureKind {
        Refused = "refused",
        Timeout = "timeout",
        Unreachable = "unreachable",
        Reset = "reset",
        Dns = "dns",
        Mismatch = "mismatch",
        Closed = "closed",
        /// The agent could not attempt the probe, for example because it ran out of file
        /// descriptors or ports, or is not allowed to connect to the address.
        Local = "local",
        /// The target requires a TLS version or feature that the agent does not support.
        Unsupported = "unsupported",
    }
}

impl FailureKind {
    /// Returns whether the failure is on the agent's side, in which case the target may be healthy.
    pub(crate) fn is_agent_side(self) -> bool {
        matches!(self, FailureKind::Local | FailureKind::Unsupported)
    }

    /// Returns whether the remote host responded, although not in the expected way.
    pub(crate) fn is_response(self) -> bool {
        use FailureKind::{Closed, Mismatch, Refused, Reset, Unsupported};
        matches!(self, Refused | Reset | Mismatch | Closed | Unsupported)
    }
}

/// The reason for a failed probe, with a human-readable message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub why: FailureKind,
    pub text: String,
}

/// The result of one probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sample {
    pub target: Name,
    /// When the probe started.
    pub at: Wall,
    /// Duration of the probe in microseconds, excluding pauses between attempts.
    pub us: u64,
    pub phases: Phases,
    /// The failure, or `None` if the target responded as expected.
    pub failure: Option<Failure>,
    /// Whether the agent's own network was working during the probe. This is set only for probes
    /// that got no response, and older records never have it.
    pub network: Option<bool>,
    /// Number of connection attempts, across all addresses and retries. For ping and DNS, it is the
    /// number of lost requests, plus the one that was answered.
    pub tries: u32,
    /// How late the probe started, in microseconds. Delays below 100 ms are not recorded.
    pub late_us: u64,
    /// The resolved address that produced this result, if the target has a host name.
    pub addr: Option<Box<SocketAddr>>,
    /// Another address of the target that was tried first but did not respond quickly. The time
    /// spent waiting for it is not included in the probe's duration (`us`).
    pub slow_addr: Option<Box<SocketAddr>>,
    /// What another address of the name has answered since the previous probe, if that was wrong.
    pub other_server: Option<Box<ServerFailure>>,
    /// Details of the TLS handshake, if there was one.
    pub tls: Option<Box<Tls>>,
}

/// A wrong answer from an address other than the one at which a target is probed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerFailure {
    /// The number of consecutive tries that have failed there. The agent counts them, because at a long
    /// interval they span more history than a manager reads at startup.
    pub count: u64,
    pub why: FailureKind,
    /// The message, which names the address.
    pub text: String,
}

object_fields!(ServerFailure: count, why, text <= TEXT_LEN_MAX);

/// Duration of each phase of a probe, in microseconds. Phases that were not reached are `None`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Phases {
    pub dns: Option<u64>,
    pub connect: Option<u64>,
    pub tls: Option<u64>,
    /// Time from the end of the TCP or TLS handshake to the first byte received. For ping and DNS,
    /// it is the round-trip time.
    pub first_byte: Option<u64>,
    /// Microseconds from the end of the TCP or TLS handshake to the end of the probe's send/expect
    /// script.
    pub matched: Option<u64>,
    /// Microseconds spent closing the connection gracefully, after the result was determined.
    pub close: Option<u64>,
}

/// TCP's initial retransmission timeout, in microseconds (RFC 6298).
pub const INITIAL_RTO_US: u64 = 1_000_000;

/// What a probe measured about the path to its target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Measurement {
    /// A TCP connection was established in this many microseconds.
    Connected(u64),
    /// A ping or DNS request was answered, after the given number of lost requests.
    Answered(u32),
    /// The probe got no response in the given number of attempts.
    Unanswered(u32),
}

impl Measurement {
    /// Returns how many packets were lost before the target responded.
    ///
    /// A handshake that takes a second or more has probably retransmitted its SYN, because that is
    /// the initial retransmission timeout (RFC 6298).
    pub fn retransmissions(self) -> u32 {
        match self {
            Measurement::Connected(us) => u32::from(us >= INITIAL_RTO_US),
            Measurement::Answered(lost) => lost,
            Measurement::Unanswered(_) => 0,
        }
    }
}

impl Sample {
    /// Returns the result of a probe that succeeded at its first try, without any measurements.
    #[inline]
    pub(crate) fn new(target: Name, at: Wall) -> Sample {
        Sample {
            target,
            at,
            us: 0,
            phases: Phases::default(),
            failure: None,
            network: None,
            tries: 1,
            late_us: 0,
            addr: None,
            slow_addr: None,
            other_server: None,
            tls: None,
        }
    }

    /// Returns whether the probe succeeded without any TLS handshake. A target that is checked without
    /// TLS has a certificate only as long as it redirects to HTTPS.
    pub(crate) fn succeeded_without_tls(&self) -> bool {
        self.ok() && self.phases.tls.is_none() && self.tls.is_none()
    }

    /// Returns what the probe measured, or `None` if it reveals nothing about the path, as with a
    /// refused connection, a failed lookup or a heartbeat.
    ///
    /// Records don't store the kind of check, so this is the one place that derives the measurement
    /// from the phases that a record has.
    pub(crate) fn measurement(&self) -> Option<Measurement> {
        if let Some(us) = self.phases.connect {
            return Some(Measurement::Connected(us));
        }
        if self.phases.first_byte.is_some() {
            return Some(Measurement::Answered(self.tries.saturating_sub(1)));
        }
        self.is_unresponsive().then_some(Measurement::Unanswered(self.tries))
    }

    /// Returns whether the probe established a TCP connection.
    pub(crate) fn has_connected(&self) -> bool {
        self.phases.connect.is_some()
    }

    /// Returns the address that was probed. The sample holds it only if `target` has a host name.
    pub(crate) fn probed_ip(&self, target: &Target) -> Option<IpAddr> {
        self.addr.as_deref().copied().or_else(|| target.address.literal()).map(|addr| addr.ip())
    }

    /// Returns why the probe failed, or `None` if it succeeded.
    pub(crate) fn failure_kind(&self) -> Option<FailureKind> {
        self.failure.as_ref().map(|failure| failure.why)
    }

    /// Returns whether the probe failed on the agent's side, leaving the target's state unknown.
    pub(crate) fn is_unknown(&self) -> bool {
        self.failure_kind().is_some_and(FailureKind::is_agent_side)
    }

    /// Returns whether the target is a heartbeat that has not received its first check-in yet.
    pub(crate) fn is_waiting(&self) -> bool {
        self.detail() == Some(FailureDetail::Waiting)
    }

    fn detail(&self) -> Option<FailureDetail> {
        let Failure { why, text } = self.failure.as_ref()?;
        FailureDetail::decode(*why, text)
    }

    /// Returns whether the server has answered `429 Too Many Requests`.
    pub(crate) fn is_rate_limited(&self) -> bool {
        self.detail() == Some(FailureDetail::HttpStatus(429))
    }

    /// Returns whether the lookup of the target's host name got no response from any name server.
    ///
    /// This is inferred from the probe having failed on the agent's side without a completed
    /// lookup. The return value is therefore meaningless for a target that is given as an IP
    /// address, which needs no lookup.
    pub(crate) fn is_unresolved(&self) -> bool {
        self.failure_kind() == Some(FailureKind::Local) && self.phases.dns.is_none()
    }

    /// Returns whether the remote host responded at all, even if only to refuse the connection.
    pub(crate) fn has_response(&self) -> bool {
        self.has_connected() || self.failure_kind().is_none_or(FailureKind::is_response)
    }

    /// Returns whether the probe tried to connect and got no response, not even a refusal.
    pub(crate) fn is_unresponsive(&self) -> bool {
        let is_silent =
            matches!(self.failure_kind(), Some(FailureKind::Timeout | FailureKind::Unreachable));
        is_silent && !self.has_connected() && self.tries > 0
    }

    /// Returns whether the SYN was probably retransmitted, which indicates packet loss.
    pub(crate) fn is_syn_retransmitted(&self) -> bool {
        self.has_connected() && self.retransmissions() > 0
    }

    /// Returns how many packets were lost before the target responded.
    pub(crate) fn retransmissions(&self) -> u32 {
        self.measurement().map_or(0, Measurement::retransmissions)
    }

    pub fn ok(&self) -> bool {
        self.failure.is_none()
    }
}
