//! Feeds the parts that describe the line beyond up and down: its [quality](super::meter), its
//! addresses and [traces](super::trace).

use std::net::IpAddr;
use std::time::Duration;

use super::far_ends::{TOGETHER, side_of};
use super::meter::{FirstPacket, Quality};
use super::peers::Address;
use super::provider::Provider;
use super::reference::{HopPing, HopReply, Purpose};
use super::trace::{Subject, TracedPath};
use super::{Action, Observation, PathMonitor, REPEAT_INTERVAL, Response};
use crate::base::json::object_fields;
use crate::base::units::{AddressScope, Family};
use crate::model::Mono;
use crate::model::line::{HostPosition, LineAddresses, LineSettings, LossPlace, LossThreshold};

/// How long a target behind the line, such as one in a VPN, gets to return before it is traced.
const RETURNS_WITHIN: Duration = Duration::from_secs(60);

/// What the agent knows about its line. It is saved, so that a restart doesn't look like a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct LineState {
    pub threshold: LossThreshold,
    pub addresses: LineAddresses,
    pub is_degraded: bool,
    pub place: LossPlace,
    /// Whether the line is in doubt, so that a refusal after a restart may still be its fault.
    pub is_blocked: bool,
    /// The families in which a far end has answered.
    pub families: Option<Family>,
    /// See [`LineSettings::settles_doubts`].
    pub settles_doubts: bool,
}

object_fields!(LineState: threshold, addresses, is_degraded, place or LossPlace::Line,
    is_blocked or false, families, settles_doubts or false);

/// The current addresses of the line, and when to record them next.
#[derive(Debug, Default)]
pub(super) struct AddressTracker {
    provider: Provider,
    public: Option<IpAddr>,
    lan: Option<IpAddr>,
    /// When to record the addresses even if they have not changed, or `None` until a target or
    /// contact is on another host.
    pub due: Option<Mono>,
}

impl<T> PathMonitor<T> {
    /// Restores the state from before the agent restarted.
    pub fn restore_line(&mut self, state: LineState, now: Mono) {
        self.meter.threshold = state.threshold;
        self.addresses.provider = Provider::new(state.addresses.provider);
        self.addresses.public = state.addresses.public;
        if state.is_degraded {
            self.meter.resume_degradation(state.place, now);
        }
        self.before_restart = Some((state, now));
        self.summary.line = state;
    }

    /// Returns whether the agent has just restarted, and doubted its line before that. A single
    /// response then doesn't show that the line works.
    pub(super) fn was_blocked_before_restart(&self) -> bool {
        self.before_restart.is_some_and(|(state, _)| state.is_blocked)
    }

    /// Applies the settings from a manager.
    pub fn configure_line(&mut self, settings: LineSettings, now: Mono) {
        self.meter.threshold = settings.threshold;
        self.addresses.public = settings.public;
        self.summary.line.settles_doubts = settings.settles_doubts;
        self.advance(now);
    }

    /// Sets this host's addresses on its default routes, and where it is in its site's network.
    pub fn set_position(&mut self, addresses: &[IpAddr], position: HostPosition) {
        self.addresses.lan = addresses.iter().copied().find(IpAddr::is_ipv4);
        for routers in &mut self.routers {
            routers.set_router(position.is_router);
        }
        self.position = position;
    }

    /// Returns the quality since the last record, or `None` if no public address is known.
    pub fn quality(&self, now: Mono) -> Option<Quality> {
        self.meter.quality(now)
    }

    /// Classifies `ip`. A public address counts as private if it is on this side of the line.
    pub(super) fn classify(&self, ip: IpAddr) -> Address {
        let scope = AddressScope::classify(ip, self.is_own_address);
        // The site's own public address is answered by the gateway.
        let is_near = self.is_in_lan(ip) || Some(ip) == self.addresses.public;
        Address { ip, scope: if is_near { scope.min(AddressScope::Private) } else { scope } }
    }

    fn is_in_lan(&self, ip: IpAddr) -> bool {
        self.position.lans.iter().any(|lan| lan.contains(ip))
    }

    /// Returns whether `address` is outside the LAN, as far as that is known.
    pub(super) fn is_outside_lan(&self, address: Address) -> bool {
        let is_link_local = matches!(address.ip, IpAddr::V4(v4) if v4.is_link_local())
            || matches!(address.ip, IpAddr::V6(v6) if v6.is_unicast_link_local());
        match address.scope {
            AddressScope::Own => false,
            AddressScope::Private if is_link_local || self.position.lans.is_empty() => false,
            AddressScope::Private => {
                !self.is_in_lan(address.ip) && Some(address.ip) != self.addresses.public
            }
            AddressScope::Public => true,
        }
    }

    /// Offers a manager that has just responded as a point at which to measure the path.
    pub(super) fn offer_manager(&mut self, address: Address, now: Mono) {
        if self.is_outside_lan(address) && self.reach.denial_reason(address.ip).is_none() {
            self.meter.offer_host(address, true, now);
        }
    }

    pub(super) fn measure_probe(&mut self, observation: &Observation, address: Address, now: Mono) {
        let Observation { target, started, response, .. } = *observation;
        if self.is_cut_off(AddressScope::Public) {
            return;
        }
        if response == Response::Answered && !observation.is_rejected && self.may_ping(address) {
            self.meter.offer_host(address, false, now);
        }
        if let Some(slow) = observation.slow_ip {
            self.meter.record_probe(slow.to_canonical(), target, FirstPacket::Lost, started);
        }
        let Some(packet) = observation.first_packet else { return };
        if self.is_outside_lan(address) {
            self.meter.record_probe(address.ip, target, packet, started);
        } else if response == Response::Answered {
            self.meter.record_device_probe(packet, started);
        }
    }

    /// Measures a ping of a router or a search for one, and follows the address of the ISP's router.
    pub(super) fn measure_router(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        if side_of(ping.destination) != self.main_side {
            return;
        }
        let has_replied = matches!(reply, HopReply::TimeExceeded(_) | HopReply::Echo(_));
        if (has_replied || reply == HopReply::Lost) && !self.is_cut_off(AddressScope::Public) {
            match ping.purpose {
                Purpose::Outer | Purpose::ExtraOuter => {
                    self.meter.record_router_ping(ping, has_replied);
                }
                Purpose::Gateway | Purpose::ExtraGateway => {
                    self.meter.record_gateway_ping(ping.sent, has_replied);
                }
                _ => {}
            }
        }
        let routers = &mut self.routers[self.main_side];
        match reply {
            HopReply::TimeExceeded(router) if routers.is_provider(ping, router) => {
                self.summary.cannot_trace = false;
                if self.addresses.provider.record_reply(router) {
                    // On another line, the ISP's first router may be nearer.
                    routers.request_search();
                } else if self.addresses.provider.is_in_doubt() {
                    routers.bring_forward(now);
                }
            }
            _ if ping.purpose == Purpose::Search && routers.has_given_up() => {
                self.addresses.provider = Provider::default();
            }
            _ => {}
        }
    }

    /// Requests a trace for a fault or degradation of the line that has just begun.
    pub(super) fn trace_line(&mut self) {
        let mut addresses = self.peers.addresses().filter(|address| self.may_ping(*address));
        let destination = self.references().destination.or_else(|| Some(addresses.next()?.ip));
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

    pub(super) fn continue_trace(&mut self, destination: IpAddr, reply: HopReply, now: Mono) {
        self.summary.cannot_trace = reply == HopReply::Unusable;
        let provider = self.routers[side_of(destination)].outer.router;
        if let Some(path) = self.tracer.record(reply, provider, now) {
            self.report_trace(path);
        }
    }

    fn report_trace(&mut self, mut path: TracedPath) {
        // A trace that gets through was made after the outage, or over the backup line.
        let is_complete = path.hops.last().is_some_and(|hop| hop.address == path.destination);
        if is_complete && !self.meter.is_degraded() {
            path.subjects.retain(|subject| *subject != Subject::Line);
        }
        // If a lossy line was cut during its trace, the hops would be taken for those of the cut.
        let may_be_cut = self.meter.is_degraded()
            && self.line.fault().is_none()
            && self.references().is_missing_outer();
        if may_be_cut && !is_complete && path.subjects.contains(&Subject::Line) {
            path.subjects.retain(|subject| *subject != Subject::Line);
            self.trace_line();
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
        for routers in &mut self.routers {
            routers.expects_misses =
                self.meter.is_lossy() || self.meter.wants_router_ping(Purpose::ExtraOuter);
            routers.is_slow = self.meter.is_slow;
        }
        // A target may have failed because of the line, whose own trace should not have to wait.
        let is_recovering = self.line.recovered.is_some_and(|at| now.since(at) < RETURNS_WITHIN);
        self.tracer.defers_targets = is_recovering
            || self.is_cut_off(AddressScope::Public)
            || self.references().is_missing_outer();
        self.summary.line.threshold = self.meter.threshold;
        self.summary.line.is_degraded = self.meter.is_degraded();
        self.summary.line.place = self.meter.place().unwrap_or_default();
        self.before_restart.take_if(|(_, at)| now.since(*at) > TOGETHER);
        self.summary.line.is_blocked =
            self.outlook(Family::Any).doubt.is_some() || self.was_blocked_before_restart();

        // An agent that only talks to its own host has no line to describe.
        let Some(due) = self.addresses.due else {
            self.summary.line.addresses.public = self.addresses.public;
            return;
        };
        let AddressTracker { ref provider, public, lan, .. } = self.addresses;
        let addresses = LineAddresses { provider: provider.address, public, lan };
        if addresses != self.summary.line.addresses || now >= due {
            self.summary.line.addresses = addresses;
            self.addresses.due = Some(now.after(REPEAT_INTERVAL));
            self.actions.push_back(Action::Addresses(addresses));
        }
    }
}
