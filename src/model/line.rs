//! The evidence that an agent gathers about its site's internet connection (the *line*), apart from
//! outages, which are in [`super::PathState`].

use std::net::IpAddr;

use super::stats::Ratio;
pub use super::symptom::LossPlace;
use super::symptom::{BySymptom, PER_MILLION, SymptomRecord, SymptomSettings};
use super::{Name, Wall};
use crate::base::json::object_fields;
use crate::base::units::{Cidr, Family};

/// The greatest TTL that a trace tries.
pub const HOPS_MAX: u64 = 30;
/// Maximum number of LANs that an agent records.
pub const LANS_MAX: usize = 128;
const PER_MILLE: u64 = 1000;
/// Maximum round-trip time in microseconds, which is more than the longest timeout.
const US_MAX: u64 = 1 << 40;
/// Maximum length of a period in milliseconds, and of its number of packets. A period lasts for as
/// long as the host is suspended.
const COUNT_MAX: u64 = 1 << 48;

/// The packet loss at which a line is degraded. Zero means that it never is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LossThreshold {
    pub per_mille: u64,
}

object_fields!(LossThreshold: per_mille <= PER_MILLE);

impl Default for LossThreshold {
    fn default() -> LossThreshold {
        LossThreshold { per_mille: 100 }
    }
}

/// What a manager tells an agent about its line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LineSettings {
    pub threshold: LossThreshold,
    /// The address at which the manager sees the agent, or `None` if that is not a public one.
    pub public: Option<IpAddr>,
    pub symptoms: SymptomSettings,
}

object_fields!(LineSettings: threshold or LossThreshold::default(), public,
    symptoms or SymptomSettings::default());

/// The distribution of round-trip times to the nearest host beyond the line, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LineLatency {
    pub min_us: u64,
    pub p25_us: u64,
    pub p50_us: u64,
    pub p75_us: u64,
    pub max_us: u64,
    /// The mean difference between consecutive round-trip times. It takes two of them.
    pub jitter_us: Option<u64>,
}

object_fields!(LineLatency: min_us <= US_MAX, p25_us <= US_MAX, p50_us <= US_MAX, p75_us <= US_MAX,
    max_us <= US_MAX, jitter_us <= US_MAX);

/// The quality of the path to the site's router during one period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GatewayQuality {
    pub p50_us: u64,
    pub lost_per_million: u64,
}

object_fields!(GatewayQuality: p50_us <= US_MAX, lost_per_million <= PER_MILLION or 0);

impl GatewayQuality {
    pub fn loss(self) -> Ratio {
        Ratio(self.lost_per_million, PER_MILLION)
    }
}

/// The quality of a line during one period, which normally lasts a minute.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LineQuality {
    /// The length of the period. It ends at the time of the record or keepalive.
    pub ms: u64,
    /// The number of packets from which the loss is estimated. Those sent during an outage, or to a
    /// point that loses more than the others, are left out.
    pub sent: u64,
    pub lost: u64,
    /// Whether fewer than two points beyond the gateway support the loss.
    pub unconfirmed: bool,
    pub latency: Option<LineLatency>,
    /// When the loss began, if it is above its threshold at the end of the period.
    pub degraded: Option<Wall>,
    /// The loss for which the line is degraded. Unlike `lost`, it covers up to ten minutes, without
    /// the time before the loss began or after it ended.
    pub degraded_per_mille: Option<u64>,
    /// Where the packets are lost, while the line is degraded.
    pub place: LossPlace,
    /// Whether the loss has stopped, although the line is still degraded.
    pub recovering: bool,
    /// Whether the figures are those of the path to a manager at a private address, which need not
    /// cross the line.
    pub private: bool,
    /// The longest round-trip time in microseconds, if the line itself was so slow that a handshake
    /// could be taken for a retransmission.
    pub slow_us: Option<u64>,
    /// Whether a router limits the pings across the line, and the regular ones alone may exceed that.
    pub limits_pings: bool,

    // Keepalives leave out the remaining fields, apart from `unanswered_ms`.
    /// The other symptoms at the end of the period. Managers before 0.7 would take them for loss if they
    /// set `degraded`.
    pub symptoms: BySymptom<SymptomRecord>,
    pub gateway: Option<GatewayQuality>,
    /// The latency that the agent has learned to expect.
    pub usual_us: Option<u64>,
    /// The median time of the name lookups.
    pub lookup_us: Option<u64>,
    /// For how long before the end of the period no far end had responded. A response ends the period.
    pub unanswered_ms: Option<u64>,
}

object_fields!(LineQuality: ms <= COUNT_MAX, sent <= COUNT_MAX, lost <= COUNT_MAX or 0,
    unconfirmed or false, latency, degraded, degraded_per_mille <= PER_MILLE,
    place or LossPlace::Line, recovering or false, private or false, slow_us <= US_MAX,
    limits_pings or false, symptoms or BySymptom::default(), gateway, usual_us <= US_MAX,
    lookup_us <= US_MAX, unanswered_ms <= COUNT_MAX);

/// The last known addresses of a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LineAddresses {
    /// The first router beyond the gateway that has a public or carrier-grade NAT address.
    pub provider: Option<IpAddr>,
    /// See [`LineSettings::public`].
    pub public: Option<IpAddr>,
    /// The agent's own IPv4 address on its default route.
    pub lan: Option<IpAddr>,
}

object_fields!(LineAddresses: provider, public, lan);

impl LineAddresses {
    /// Returns whether a site with these addresses is on its backup line, or `None` if none of them is
    /// in an IP family that `main_line` lists.
    pub fn is_backup(&self, main_line: &[Cidr]) -> Option<bool> {
        let mut known: Vec<IpAddr> = self.provider.into_iter().chain(self.public).collect();
        known.retain(|ip| main_line.iter().any(|net| net.is_ipv6() == ip.to_canonical().is_ipv6()));
        if known.is_empty() {
            return None;
        }
        Some(!known.iter().any(|ip| main_line.iter().any(|net| net.contains(*ip))))
    }
}

/// Where a host is in its site's network. The default means that nothing is known.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HostPosition {
    /// The attached networks that the host reaches without the line. They include the bridges of its
    /// containers, but no VPN, and not the network on a router's uplink.
    pub lans: Vec<Cidr>,
    /// Whether the host is the site's router, so that its first hop is already beyond the site.
    pub is_router: bool,
    /// Those of the `lans` that only lead to this host's own containers and virtual machines.
    pub guests: Vec<Cidr>,
    /// The server of a VPN that carries all traffic. Only the way to it passes the site's routers.
    pub vpn_server: Option<IpAddr>,
}

/// A router or host that replied during a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hop {
    /// The distance from the agent, starting at 1.
    pub hop: u64,
    pub address: IpAddr,
}

object_fields!(Hop: hop <= HOPS_MAX, address);

/// The path to a destination, traced once while it or the line was failing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trace {
    /// The target that stopped responding, or `None` if the line failed or degraded.
    pub target: Option<Name>,
    pub destination: IpAddr,
    /// The hops that replied, nearest first. The last is `destination` if the path is complete.
    pub hops: Vec<Hop>,
}

object_fields!(Trace: target, destination, hops <= HOPS_MAX);

/// The content of a record about the line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LineEvidence {
    Quality(Box<LineQuality>),
    Addresses(LineAddresses),
    /// The agent's [`HostPosition::lans`]. Only agents that can read their routes record them.
    Lans(Vec<Cidr>),
    Trace(Trace),
}

/// The current evidence about the line, which an agent includes in each keepalive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LineStatus {
    /// The period that has no record yet, or `None` if the agent knows no public address to measure.
    pub quality: Option<LineQuality>,
    pub addresses: LineAddresses,
    pub threshold: LossThreshold,
    /// Whether the host's `ping` is missing or doesn't report routers.
    pub cannot_trace: bool,
    /// The IP family that has failed while the other works, even if no target fails because of it.
    pub dead_family: Option<Family>,
    /// See [`LineSettings::symptoms`]. A refused agent may not report it.
    pub symptoms: Option<SymptomSettings>,
    /// Whether an unrelated name got no answer either, when the lookup of a target last got none.
    pub resolves_nothing: bool,
}

object_fields!(LineStatus: quality, addresses or LineAddresses::default(),
    threshold or LossThreshold::default(), cannot_trace or false, dead_family, symptoms,
    resolves_nothing or false);

impl LineStatus {
    /// Returns whether the agent uses `settings`.
    pub fn has_applied(&self, settings: LineSettings) -> bool {
        self.threshold == settings.threshold
            && self.addresses.public == settings.public
            && self.symptoms == Some(settings.symptoms)
    }
}
