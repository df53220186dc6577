//! Everything that the agent has observed about its network. Recording an observation decides
//! nothing.

use std::net::IpAddr;
use std::time::Duration;

use super::Observation;
use super::facts::{LanFacts, Reference};
use super::far_ends::{FarEnds, is_web_port, side_of};
use super::last_time::LastTime;
use super::older_managers::Overruling;
use super::peers::{Address, Census, Contact, Dialled, Peers, Response};
use super::reference::{Point, ReferencePoints, Route};
use super::state::{FAMILIES, Fault, State};
use crate::base::units::{AddressFilter, AddressScope};
use crate::model::line::{HostPosition, LineSettings};
use crate::model::{Mono, PathEvidence};
use crate::probe::hop::{HopPing, HopReply, Purpose};
use crate::probe::quality::{FirstPacket, LineMeter};

/// When the network appears to have failed, other hosts are probed to confirm it. This is how long
/// to wait for their responses before treating them as unresponsive. It is longer than it takes to
/// miss a manager's keepalive.
pub(super) const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(16);

/// A response from another host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Answer {
    /// The destination of the request.
    pub ip: IpAddr,
    /// When the request was sent.
    pub sent: Mono,
    pub reach: Reach,
}

/// How far a request has provably got. Each variant includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    Lan,
    /// The ISP's router.
    Provider,
    /// A public address has responded, but a portal or a firewall may have done so in its place.
    Public,
    /// A ping or DNS target has answered, which it may while all connections are blocked.
    Datagram,
    Manager,
    /// A target has accepted a connection where no portal can, or a lost one is back.
    FarEnd,
}

#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// The addresses that may be pinged.
    pub allowed: AddressFilter,
    /// Recognises the addresses of this host. Without it, only loopback addresses count as such.
    is_own_address: Option<fn(IpAddr) -> bool>,
    pub position: HostPosition,
    pub settings: LineSettings,

    pub peers: Peers,
    pub far_ends: FarEnds,
    /// The routers for IPv4 and for IPv6.
    pub routers: [ReferencePoints; 2],
    /// The index of the routers that are pinged regularly.
    pub main_side: usize,
    pub meter: LineMeter,
    /// When the latest request was sent that another host has answered.
    pub lan_answered: Option<Mono>,
    /// The same for a public host. A message on an old connection counts too.
    pub line_answered: Option<Mono>,
    pub overruling: Option<Overruling>,
    /// Whether an observation has arrived that calls for a review.
    pub has_news: bool,

    /// The unresponsive peers, as of the latest review.
    pub census: Census,
    /// The scope and start of each unanswered probe whose result was being held back then.
    pub held: Vec<(AddressScope, Mono)>,
    /// Whether so many results were held back that their cause has to be decided without waiting.
    pub is_out_of_time: bool,
}

impl Evidence {
    pub fn new(allowed: AddressFilter, is_own_address: fn(IpAddr) -> bool) -> Evidence {
        let routers = [ReferencePoints::new(), ReferencePoints::new()];
        Evidence { allowed, is_own_address: Some(is_own_address), routers, ..Evidence::default() }
    }

    /// Classifies `ip`. A public address counts as private if it is on this side of the line, and a
    /// container on this host counts as the host itself.
    pub fn classify(&self, ip: IpAddr) -> Address {
        let is_own = |ip| self.is_own_address.is_some_and(|is_own| is_own(ip));
        let scope = match AddressScope::classify(ip, is_own) {
            _ if self.position.guests.iter().any(|guests| guests.contains(ip)) => AddressScope::Own,
            AddressScope::Public if self.is_near(ip) => AddressScope::Private,
            scope => scope,
        };
        Address { ip, scope }
    }

    /// Returns whether `ip` is in the LAN, or is the site's public address, which the gateway answers.
    fn is_near(&self, ip: IpAddr) -> bool {
        self.position.lans.iter().any(|lan| lan.contains(ip)) || Some(ip) == self.settings.public
    }

    /// Returns whether `address` is outside the LAN, as far as that is known.
    pub fn is_outside_lan(&self, address: Address) -> bool {
        let is_link_local = matches!(address.ip, IpAddr::V4(v4) if v4.is_link_local())
            || matches!(address.ip, IpAddr::V6(v6) if v6.is_unicast_link_local());
        match address.scope {
            AddressScope::Own => false,
            AddressScope::Private if is_link_local || self.position.lans.is_empty() => false,
            AddressScope::Private => !self.is_near(address.ip),
            AddressScope::Public => true,
        }
    }

    /// Returns whether `address` is outside the LAN, and may be pinged.
    pub fn may_trace(&self, address: Address) -> bool {
        self.is_outside_lan(address) && self.allowed.denial_reason(address.ip).is_none()
    }

    /// Returns whether `address` is public, and may be pinged.
    pub fn may_ping(&self, address: Address) -> bool {
        address.scope == AddressScope::Public && self.may_trace(address)
    }

    /// Returns the known routes, with that of the regular pings last.
    pub fn routes(&self) -> impl Iterator<Item = Route> {
        [1 - self.main_side, self.main_side].into_iter().filter_map(|side| self.routers[side].route)
    }

    pub fn restore_route(&mut self, mut route: Route) {
        route.gateway.take_if(|ip| self.allowed.denial_reason(*ip).is_some());
        self.main_side = route.is_ipv6.into();
        self.routers[self.main_side].restore(route);
    }

    pub fn references(&self) -> &ReferencePoints {
        &self.routers[self.main_side]
    }

    /// Records a probe. Returns its address, unless it says nothing about the agent's network, and the
    /// response of another host.
    pub fn record_probe(
        &mut self,
        probe: &Observation,
        now: Mono,
    ) -> (Option<Address>, Option<Answer>) {
        let address = self.update_peer(probe);
        let far_reach = self.update_far_end(probe, address);
        let remote = address.filter(|address| address.scope != AddressScope::Own);
        let Some(remote) = remote.filter(|_| probe.response == Response::Answered) else {
            return (address, None);
        };
        let is_public = remote.scope == AddressScope::Public;
        let reach = far_reach.unwrap_or(if is_public { Reach::Public } else { Reach::Lan });
        self.routers[side_of(remote.ip)].record_target_answer(remote.ip, probe.started);
        let answer = self.record_answer(Answer { ip: remote.ip, sent: probe.started, reach }, now);
        self.search_if_due(remote, now);
        (address, Some(answer))
    }

    fn update_peer(&mut self, probe: &Observation) -> Option<Address> {
        let Observation { target, ip, response, started, .. } = *probe;
        let peer = self.peers.target(target)?;
        let previous = peer.latest.replace(response);
        let known = peer.address;
        let ip = ip.map(|ip| ip.to_canonical()).filter(|_| response != Response::Inconclusive);
        let is_unchanged = previous == Some(response)
            && ip.is_none_or(|ip| known.is_some_and(|address| address.ip == ip));
        self.has_news |= !is_unchanged;
        let Some(ip) = ip else {
            peer.latest = Some(Response::Inconclusive);
            return None;
        };

        // Classify the address again unless the probe was answered. A failure may mean that the
        // address is no longer assigned to this host, which would change its class.
        let address = match known {
            Some(address) if is_unchanged && response == Response::Answered => address,
            _ => self.classify(ip),
        };
        let peer = self.peers.target(target)?;
        peer.address = Some(address);
        if response == Response::Answered {
            peer.counted = 0;
            return Some(address);
        }

        if previous != Some(Response::Unanswered) {
            peer.failing_since = started;
        }
        let is_outdated = peer.counted == 0 && self.lan_answered.happened_since(peer.silent_since);
        if previous != Some(Response::Unanswered) || is_outdated {
            peer.silent_since = started;
        }
        peer.failed_at = started;
        Some(address)
    }

    /// Updates the far ends from a probe of `address`, which is `None` if it tested nothing. Returns
    /// the reach of a success at a public address.
    fn update_far_end(&mut self, probe: &Observation, address: Option<Address>) -> Option<Reach> {
        self.peers.target(probe.target)?;
        let far_ip = address.filter(|address| address.scope == AddressScope::Public).map(|a| a.ip);
        if probe.response != Response::Answered || probe.is_rejected {
            self.far_ends.record_failure(probe, far_ip);
            return None;
        }
        let Some(ip) = far_ip else {
            self.far_ends.remove_target(probe.target);
            return None;
        };
        let is_back = self.far_ends.record_success(probe, ip);
        Some(match probe.is_datagram {
            _ if is_back => Reach::FarEnd,
            true => Reach::Datagram,
            false if is_web_port(probe.port) => Reach::Public,
            false => Reach::FarEnd,
        })
    }

    /// Records an exchange with a manager or remote agent that began at `sent`, and returns its answer.
    pub fn record_exchange(
        &mut self,
        address: Address,
        contact: Contact,
        sent: Mono,
        now: Mono,
    ) -> Option<Answer> {
        let is_known = self.peers.contact_scope(address.ip).is_some();
        self.peers.record_contact(address, contact, now);
        if address.scope == AddressScope::Own {
            return None;
        }
        let is_message = matches!(contact, Contact::ManagerMessage | Contact::AgentMessage);
        self.has_news |= !is_message || !is_known;
        let reach = self.update_contact(address, contact, sent, now);
        if matches!(contact, Contact::ManagerDialled(_, Dialled::Unanswered)) {
            return None;
        }

        let answer = self.record_answer(Answer { ip: address.ip, sent, reach }, now);
        if address.scope == AddressScope::Public {
            self.line_answered.advance_to(sent);
        }
        if contact == Contact::AgentMessage && !self.peers.counts_agents {
            return Some(answer);
        }
        let is_manager = contact == Contact::ManagerMessage;
        if is_message && (self.may_ping(address) || (is_manager && self.may_trace(address))) {
            self.meter.offer_host(address.ip, is_manager, now);
        }
        self.search_if_due(address, now);
        Some(answer)
    }

    /// Updates the far ends from an exchange, and returns how far a response to it reaches. Only new
    /// contact counts beyond the LAN.
    fn update_contact(&mut self, to: Address, contact: Contact, sent: Mono, now: Mono) -> Reach {
        let ip = to.ip;
        let is_public = to.scope == AddressScope::Public;
        let is_reached = match contact {
            _ if !self.is_outside_lan(to) => return Reach::Lan,
            Contact::AgentMessage if is_public => {
                self.far_ends.record_agent_message(ip, sent);
                return Reach::FarEnd;
            }
            Contact::ManagerMessage if self.far_ends.record_manager_message(ip, now) => true,
            Contact::AgentMessage | Contact::ManagerMessage => return Reach::Lan,
            Contact::ManagerSession => true,
            Contact::ManagerDialled(port, dialled) => {
                self.far_ends.set_manager_port(ip, port);
                if dialled != Dialled::Accepted {
                    self.far_ends.record_manager_missed(ip, sent, dialled == Dialled::Refused);
                }
                dialled == Dialled::Accepted && !is_web_port(port)
            }
        };
        if is_public && is_reached {
            self.far_ends.record_manager_reached(ip, sent);
            return Reach::Manager;
        }
        if is_public { Reach::Public } else { Reach::Lan }
    }

    /// Records the outcome of a ping of a router, or of a search for one, and returns its answer.
    pub fn record_router_ping(
        &mut self,
        ping: &HopPing,
        reply: HopReply,
        now: Mono,
    ) -> Option<Answer> {
        let side = side_of(ping.destination);
        let has_replied = self.routers[side].record_outcome(ping, reply, now);
        if self.routers[side].is_in_use() && self.references().route.is_none() {
            self.main_side = side;
        }
        if !has_replied {
            let outer = &self.routers[side].outer;
            if outer.misses > 1 {
                self.far_ends.record_router_missed(outer.first_miss);
            }
            self.has_news = true;
            return None;
        }
        // A router that rejects packets is up, but doesn't show that the line works again.
        let is_provider = matches!(ping.purpose, Purpose::Outer | Purpose::ExtraOuter)
            && !matches!(reply, HopReply::Unreachable(_));
        let reach = if is_provider { Reach::Provider } else { Reach::Lan };
        Some(self.record_answer(Answer { ip: ping.destination, sent: ping.sent, reach }, now))
    }

    /// Records the outcome of a ping of a host. It is only an answer if a lost far end is back.
    pub fn record_echo(&mut self, ping: &HopPing, reply: HopReply) -> Option<Answer> {
        self.meter.record_echo(ping, reply);
        let ip = ping.destination;
        let has_replied = match reply {
            HopReply::Echo(_) => true,
            HopReply::Lost => false,
            HopReply::Unusable => {
                self.far_ends.forget_abandoned();
                return None;
            }
            _ => return None,
        };
        if self.classify(ip).scope != AddressScope::Public {
            return None;
        }
        self.has_news |= !has_replied;
        let is_back = self.far_ends.record_echo(ip, ping.sent, has_replied);
        is_back.then_some(Answer { ip, sent: ping.sent, reach: Reach::FarEnd })
    }

    fn record_answer(&mut self, answer: Answer, now: Mono) -> Answer {
        let Answer { ip, sent, reach } = answer;
        self.lan_answered.advance_to(sent);
        if reach >= Reach::Public {
            self.line_answered.advance_to(sent);
            self.far_ends.record_response(ip, sent);
            self.routers[side_of(ip)].record_public_answer(sent, now);
        } else {
            // The LAN worked at `sent`, so ignore the gateway pings that were missed until then.
            self.routers[self.main_side].gateway.count_from(Mono(sent.0 + 1));
        }
        answer
    }

    /// Passes a probe of `address` on to the meter.
    pub fn measure_probe(&mut self, probe: &Observation, address: Address, now: Mono) {
        let Observation { target, started, response, .. } = *probe;
        if response == Response::Answered && !probe.is_rejected && self.may_ping(address) {
            self.meter.offer_host(address.ip, false, now);
        }
        if let Some(slow) = probe.slow_ip {
            self.meter.record_probe(slow.to_canonical(), target, FirstPacket::Lost, started);
        }
        let Some(packet) = probe.first_packet else { return };
        if self.is_outside_lan(address) {
            self.meter.record_probe(address.ip, target, packet, started);
        } else if response == Response::Answered {
            self.meter.record_device_probe(packet, started);
        }
    }

    fn search_if_due(&mut self, address: Address, now: Mono) {
        let ip = self.vpn_server().unwrap_or(address.ip);
        if self.routers[side_of(ip)].wants_search(ip, now) && self.may_ping(address) {
            self.routers[side_of(ip)].start_search(ip, now);
        }
    }

    fn vpn_server(&self) -> Option<IpAddr> {
        self.position.vpn_server.filter(|ip| self.allowed.denial_reason(*ip).is_none())
    }

    /// Forgets the hosts that are no longer targets or managers, and picks new destinations for the
    /// TTL-limited pings in their place.
    pub fn choose_destinations(&mut self, state: &State) {
        self.peers.expire_contacts(self.line_answered.unwrap_or_default());
        self.peers.choose_stand_ins();
        self.far_ends.counts_agents = self.peers.counts_agents;
        let peers = &self.peers;
        self.far_ends.retain_contacts(|ip| peers.contact_scope(ip).is_some());
        let is_peer = |ip| peers.addresses().any(|address| address.ip == ip);
        self.meter.retain_hosts(is_peer);
        let vpn_server = self.vpn_server();
        let passes_routers = |ip| vpn_server.map_or_else(|| is_peer(ip), |server| ip == server);
        for (side, family) in FAMILIES.into_iter().enumerate() {
            self.routers[side].retain_search(passes_routers);
            let routers = &self.routers[side];
            if routers.route.is_none() || routers.destination.is_some_and(passes_routers) {
                continue;
            }
            let public = peers.addresses().filter(|address| self.may_ping(*address));
            let mut candidates = public.map(|address| vpn_server.unwrap_or(address.ip));
            let replacement = candidates.find(|ip| family.includes(*ip));
            // The routers of a family that all targets have fallen back from are still of interest.
            if replacement.is_some() || self.far_ends.abandoned(family).is_none() {
                self.routers[side].set_destination(replacement);
            }
        }
        let other_side = 1 - self.main_side;
        if !self.references().is_in_use() && self.routers[other_side].is_in_use() {
            self.main_side = other_side;
        }
        for (side, family) in FAMILIES.into_iter().enumerate() {
            self.routers[side].is_standby = side != self.main_side && !state.needs_routers(family);
        }
    }

    /// Returns whether the agent has no router to ping, or `None` while that is still open.
    pub fn is_guessing(&self) -> Option<bool> {
        if self.references().is_in_use() {
            return Some(false);
        }
        let is_learning = self.routers.iter().any(ReferencePoints::is_learning);
        (self.peers.are_all_probed() && !is_learning).then(|| self.peers.can_infer_outage())
    }

    /// Returns how long to wait for hosts that may still respond.
    pub fn patience(&self) -> Duration {
        if self.is_out_of_time { Duration::ZERO } else { CONFIRMATION_TIMEOUT }
    }

    /// Returns what has been observed in the LAN since an unanswered request was sent at `since`.
    pub fn lan_facts(&self, since: Mono, now: Mono) -> LanFacts {
        let mut facts = LanFacts {
            // A router is attached to each of its networks by itself, so nothing is in between.
            has_answer: self.lan_answered.happened_since(since) || self.position.is_router,
            gateway: self.references().gateway_state(since),
            addresses: self.census.addresses,
        };
        if now.since(since) >= self.patience() {
            facts.addresses.awaited = 0;
        }
        if self.is_out_of_time && facts.gateway == Reference::Awaited {
            facts.gateway = Reference::Missing;
        }
        facts
    }

    /// Dates a failure of the LAN for which there is this `evidence`.
    pub fn lan_fault(&self, evidence: PathEvidence, state: &State) -> Option<Fault> {
        let since = match evidence {
            PathEvidence::Gateway => self.cut_at(AddressScope::Private, &self.references().gateway),
            _ => self.census.first_silent?,
        };
        Some(Fault { since: since.max(state.recovered_at(AddressScope::Private)), evidence })
    }

    /// Returns when the path to addresses in `scope` was cut, given the `router` that shows the cut.
    /// That is its first missed ping, or an earlier probe that has gone unanswered.
    pub fn cut_at(&self, scope: AddressScope, router: &Point) -> Mono {
        let is_public = scope == AddressScope::Public;
        let answered = if is_public { self.line_answered } else { self.lan_answered };
        let last_proof = router.replied.max(answered);
        let held =
            self.held.iter().filter(|(to, at)| *to >= scope && !last_proof.happened_since(*at));
        held.map(|(_, started)| *started).fold(router.first_miss, Mono::min)
    }
}
