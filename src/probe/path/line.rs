//! Feeds the parts that describe the line beyond up and down: its [quality](super::meter), its
//! addresses and [traces](super::trace).

use std::net::IpAddr;
use std::time::Duration;

use super::blockade::TOGETHER;
use super::meter::{FirstPacket, Quality};
use super::peers::Address;
use super::provider::Provider;
use super::reference::{HopPing, HopReply, Purpose, is_provider_address};
use super::trace::{Subject, TracedPath};
use super::{Action, Observation, PathMonitor, REPEAT_INTERVAL, Response};
use crate::base::json::object_fields;
use crate::base::units::AddressScope;
use crate::model::Mono;
use crate::model::line::{LineAddresses, LineSettings, LossThreshold};

/// How long a target behind the line, such as one in a VPN, gets to return before it is traced.
const RETURNS_WITHIN: Duration = Duration::from_secs(60);

/// What the agent knows about its line. It is saved, so that a restart doesn't look like a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct LineState {
    pub threshold: LossThreshold,
    pub addresses: LineAddresses,
    pub is_degraded: bool,
    pub is_blocked: bool,
}

object_fields!(LineState: threshold, addresses, is_degraded, is_blocked or false);

impl<T> PathMonitor<T> {
    /// Restores the state from before the agent restarted.
    pub fn restore_line(&mut self, state: LineState, now: Mono) {
        self.meter.threshold = state.threshold;
        self.provider = Provider::new(state.addresses.provider);
        self.public_address = state.addresses.public;
        if state.is_degraded {
            self.meter.resume_degradation(now);
        }
        self.restarted_blocked_at = state.is_blocked.then_some(now);
        self.summary.line = state;
    }

    /// Applies the settings from a manager.
    pub fn configure_line(&mut self, settings: LineSettings, now: Mono) {
        self.meter.threshold = settings.threshold;
        self.public_address = settings.public;
        self.advance(now);
    }

    /// Sets this host's addresses on its default routes, whose subnets are the LAN.
    pub fn set_own_addresses(&mut self, addresses: Vec<IpAddr>) {
        self.own_addresses = addresses;
    }

    /// Returns the quality since the last record, or `None` if no public address is known.
    pub fn quality(&self, now: Mono) -> Option<Quality> {
        self.meter.quality(now)
    }

    /// Returns whether `address` is outside the LAN, as far as that is known.
    pub(super) fn is_outside_lan(&self, address: Address) -> bool {
        let own = self.own_addresses.iter().find(|own| own.is_ipv6() == address.ip.is_ipv6());
        let is_link_local = matches!(address.ip, IpAddr::V4(v4) if v4.is_link_local())
            || matches!(address.ip, IpAddr::V6(v6) if v6.is_unicast_link_local());
        match own {
            _ if address.scope == AddressScope::Own || is_link_local => false,
            Some(own) => subnet_of(*own) != subnet_of(address.ip),
            None => address.scope == AddressScope::Public,
        }
    }

    /// Offers a host that has just responded as a point at which to measure the line.
    pub(super) fn offer_host(&mut self, address: Address, now: Mono) {
        // The site's own public address is answered by the gateway.
        let is_beyond = self.is_outside_lan(address) && Some(address.ip) != self.public_address;
        if is_beyond && self.may_ping(address) {
            self.meter.offer_host(address.ip, now);
        }
    }

    pub(super) fn measure_probe(&mut self, observation: &Observation, address: Address, now: Mono) {
        if address.scope != AddressScope::Public || self.is_cut_off(AddressScope::Public) {
            return;
        }
        if observation.response == Response::Answered && !observation.is_rejected {
            self.offer_host(address, now);
        }
        let Observation { target, started, .. } = *observation;
        if let Some(slow) = observation.slow_ip {
            self.meter.record_probe(slow.to_canonical(), target, FirstPacket::Lost, started);
        }
        if let Some(packet) = observation.first_packet {
            self.meter.record_probe(address.ip, target, packet, started);
        }
    }

    /// Measures a ping of the ISP's router or a search for it, and follows that router's address.
    pub(super) fn measure_router(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        let has_replied = matches!(reply, HopReply::TimeExceeded(_));
        let is_measured = matches!(ping.purpose, Purpose::Outer | Purpose::ExtraOuter)
            && (has_replied || reply == HopReply::Lost);
        if is_measured && !self.is_cut_off(AddressScope::Public) {
            self.meter.record_router_ping(ping, has_replied);
        }
        match reply {
            HopReply::TimeExceeded(router) if ping.ttl > 1 && is_provider_address(router) => {
                self.summary.cannot_trace = false;
                if self.provider.record_reply(router) {
                    // On another line, the ISP's first router may be nearer.
                    self.references.request_search();
                } else if self.provider.is_in_doubt() {
                    self.references.bring_forward(now);
                }
            }
            _ if ping.purpose == Purpose::Search && self.references.has_given_up() => {
                self.provider = Provider::default();
            }
            _ => {}
        }
    }

    /// Requests a trace for a fault or degradation of the line that has just begun.
    pub(super) fn trace_line(&mut self) {
        let mut addresses = self.peers.addresses().filter(|address| self.may_ping(*address));
        let destination = self.references.destination.or_else(|| Some(addresses.next()?.ip));
        drop(addresses);
        if let Some(destination) = destination {
            self.tracer.request(Subject::Line, destination);
        }
    }

    /// Requests a trace for a target that has stopped responding, unless it is in the LAN.
    pub(super) fn trace_target(&mut self, target: usize) {
        let Some(address) = self.peers.target(target).and_then(|peer| peer.address) else {
            return;
        };
        if self.is_outside_lan(address) && self.reach.denial_reason(address.ip).is_none() {
            self.tracer.request(Subject::Target(target), address.ip);
        }
    }

    /// Ends the trace for a failure that is over.
    pub(super) fn end_trace(&mut self, subject: Subject) {
        if let Some(path) = self.tracer.cancel(subject) {
            self.report_trace(path);
        }
    }

    pub(super) fn continue_trace(&mut self, reply: HopReply, now: Mono) {
        self.summary.cannot_trace = reply == HopReply::Unusable;
        if let Some(path) = self.tracer.record(reply, now) {
            self.report_trace(path);
        }
    }

    fn report_trace(&mut self, mut path: TracedPath) {
        // A trace that gets through was made after the outage, or over the backup line.
        let is_complete = path.hops.last().is_some_and(|hop| hop.address == path.destination);
        if is_complete && !self.meter.is_degraded() {
            path.subjects.retain(|subject| *subject != Subject::Line);
        }
        if !path.hops.is_empty() && !path.subjects.is_empty() {
            self.actions.push_back(Action::Trace(path));
        }
    }

    /// Queues the records about the line that are due.
    pub(super) fn advance_line(&mut self, now: Mono) {
        let was_degraded = self.meter.is_degraded();
        if let Some(quality) = self.meter.advance(now) {
            self.actions.push_back(Action::Quality(quality));
        }
        if self.meter.is_degraded() && !was_degraded {
            self.trace_line();
        }
        self.references.expects_misses = self.meter.is_lossy() || self.meter.wants_router_pings();
        // A target may have failed because of the line, whose own trace should not have to wait.
        let is_recovering =
            self.line.recovered > Mono(0) && now.since(self.line.recovered) < RETURNS_WITHIN;
        self.tracer.defers_targets = is_recovering
            || self.is_cut_off(AddressScope::Public)
            || self.references.is_missing_outer();
        self.summary.line.threshold = self.meter.threshold;
        self.summary.line.is_degraded = self.meter.is_degraded();
        self.restarted_blocked_at.take_if(|at| now.since(*at) > TOGETHER);
        self.summary.line.is_blocked = self.is_blocked || self.restarted_blocked_at.is_some();

        // An agent that only talks to its own host has no line to describe.
        if !self.uses_network {
            self.summary.line.addresses.public = self.public_address;
            return;
        }
        let addresses = LineAddresses {
            provider: self.provider.address,
            public: self.public_address,
            lan: self.own_addresses.iter().copied().find(IpAddr::is_ipv4),
        };
        if addresses != self.summary.line.addresses || now >= self.addresses_due {
            self.summary.line.addresses = addresses;
            self.addresses_due = now.after(REPEAT_INTERVAL);
            self.actions.push_back(Action::Addresses(addresses));
        }
    }
}

/// Returns the /24 network of an IPv4 address, or the /64 network of an IPv6 address.
fn subnet_of(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V4(v4) => IpAddr::V4((u32::from(v4) >> 8 << 8).into()),
        IpAddr::V6(v6) => IpAddr::V6((u128::from(v6) >> 64 << 64).into()),
    }
}
