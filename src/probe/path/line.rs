//! Feeds the parts that describe the line beyond up and down: its [quality](crate::probe::quality), its
//! addresses and [traces](super::trace).

use std::net::IpAddr;
use std::time::Duration;

use super::far_ends::side_of;
use super::provider::Provider;
use super::state::LINE;
use super::trace::{Subject, TracedPath};
use super::{Action, PathMonitor, REPEAT_INTERVAL};
use crate::base::units::AddressScope;
use crate::model::Mono;
use crate::model::line::{HostPosition, LineAddresses, LineSettings};
use crate::probe::hop::{HopPing, HopReply, Purpose};
use crate::probe::quality::Quality;

/// How long a target behind the line, such as one in a VPN, gets to return before it is traced.
const RETURNS_WITHIN: Duration = Duration::from_secs(60);

/// The current addresses of the line, and when to record them next.
#[derive(Debug, Default)]
pub(super) struct AddressTracker {
    pub provider: Provider,
    lan: Option<IpAddr>,
    /// When to record the addresses even if they have not changed, or `None` until a target or
    /// contact is on another host.
    pub due: Option<Mono>,
}

impl<T> PathMonitor<T> {
    /// Applies the settings from a manager.
    pub fn configure_line(&mut self, settings: LineSettings, now: Mono) {
        self.set_settings(settings);
        self.advance(now);
    }

    pub(super) fn set_settings(&mut self, settings: LineSettings) {
        self.evidence.meter.configure(settings);
        self.evidence.settings = settings;
        self.summary.settings = settings;
    }

    /// Sets this host's addresses on its default routes, and where it is in its site's network.
    pub fn set_position(&mut self, addresses: &[IpAddr], position: HostPosition) {
        self.addresses.lan = addresses.iter().copied().find(IpAddr::is_ipv4);
        for routers in &mut self.evidence.routers {
            routers.set_router(position.is_router);
        }
        self.evidence.position = position;
    }

    /// Returns the quality since the last record, or `None` if no public address is known.
    pub fn quality(&self, now: Mono) -> Option<Quality> {
        self.evidence.meter.quality(now)
    }

    /// Measures a ping of a router or a search for one, and follows the address of the ISP's router.
    pub(super) fn measure_router(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        if side_of(ping.destination) != self.evidence.main_side {
            return;
        }
        if !self.state.is_cut_off(AddressScope::Public) {
            self.evidence.meter.record_router_ping(ping, reply);
        }
        let routers = &mut self.evidence.routers[self.evidence.main_side];
        match reply {
            HopReply::TimeExceeded(router) if routers.is_provider(ping, router) => {
                self.summary.cannot_trace = false;
                if self.addresses.provider.record_reply(router) {
                    // On another line, the ISP's first router may be nearer.
                    routers.request_search();
                } else if self.addresses.provider.is_undecided() {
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
        let evidence = &self.evidence;
        let peer = evidence.peers.addresses().find(|address| evidence.may_ping(*address));
        if let Some(destination) = evidence.references().destination.or(peer.map(|peer| peer.ip)) {
            self.tracer.request(Subject::Line, destination);
        }
    }

    /// Requests a trace for a target that has stopped responding, unless it is in the LAN.
    pub(super) fn trace_target(&mut self, target: usize) {
        let address = self.evidence.peers.target(target).and_then(|peer| peer.address);
        if let Some(address) = address.filter(|address| self.evidence.may_trace(*address)) {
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
        let provider = self.evidence.routers[side_of(destination)].outer.router;
        if let Some(path) = self.tracer.record(reply, provider, now) {
            self.report_trace(path);
        }
    }

    fn report_trace(&mut self, mut path: TracedPath) {
        // A trace that gets through was made after the outage, or over the backup line.
        let is_complete = path.hops.last().is_some_and(|hop| hop.address == path.destination);
        if is_complete && !self.evidence.meter.is_degraded() {
            path.subjects.retain(|subject| *subject != Subject::Line);
        }
        // If a lossy line was cut during its trace, the hops would be taken for those of the cut.
        let may_be_cut = self.evidence.meter.is_degraded()
            && self.state[LINE].phase.fault().is_none()
            && self.evidence.references().is_missing_outer();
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
        let was_degraded = self.evidence.meter.is_degraded();
        self.actions.extend(self.evidence.meter.advance(now).map(Action::Quality));
        if self.evidence.meter.is_degraded() && !was_degraded {
            self.trace_line();
        }
        for routers in &mut self.evidence.routers {
            routers.expects_misses = self.evidence.meter.is_lossy()
                || self.evidence.meter.wants_router_ping(Purpose::ExtraOuter);
            routers.is_slow = self.evidence.meter.is_slow();
        }
        // A target may have failed because of the line, whose own trace should not have to wait.
        let is_recovering =
            self.state[LINE].recovered_at.is_some_and(|at| now.since(at) < RETURNS_WITHIN);
        self.tracer.defers_targets = is_recovering
            || self.state.is_cut_off(AddressScope::Public)
            || self.evidence.references().is_missing_outer();

        // An agent that only talks to its own host has no line to describe.
        let Some(due) = self.addresses.due else {
            self.summary.addresses.public = self.evidence.settings.public;
            return;
        };
        let AddressTracker { ref provider, lan, .. } = self.addresses;
        let public = self.evidence.settings.public;
        let addresses = LineAddresses { provider: provider.address, public, lan };
        if addresses != self.summary.addresses || now >= due {
            self.summary.addresses = addresses;
            self.addresses.due = Some(now.after(REPEAT_INTERVAL));
            self.actions.push_back(Action::Addresses(addresses));
        }
    }
}
