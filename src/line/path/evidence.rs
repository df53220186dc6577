//! Everything that the agent has observed about its network. Recording an observation decides
//! nothing.
//!
//! Only the methods of [`NetworkEvidence`] change it. Other modules get shared references to its parts.

use std::net::IpAddr;
use std::time::Duration;

use super::facts::{LanFacts, Reference};
use super::far_ends::{Answers, FarEnd, FarEnds, is_web_port};
use super::last_time::LastTime;
use super::observation::{Contact, Dialled, Observation, Response};
use super::peers::{Census, Peers, Period, TargetPeer};
use super::reference::{Expectations, Misses, Point, ReferencePoints, Route};
use super::sides::{FAMILIES, family_of, other_side, side_of};
use super::state::{Fault, LINE, Part, Phase, Recovery, State};
use super::surroundings::{Address, Surroundings};
use crate::base::units::{AddressScope, Family};
use crate::model::line::{HostPosition, LineSettings};
use crate::model::{Mono, PathEvidence};
use crate::probe::hop::{HopPing, HopReply, Purpose};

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

/// What an observation has added to the evidence.
#[derive(Debug, Clone, Copy)]
#[must_use]
pub(super) struct Update {
    pub novelty: Novelty,
    pub answer: Option<Answer>,
}

/// Whether an observation could change a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Novelty {
    /// It repeats what was known.
    Routine,
    /// It is the unremarkable outcome of a ping, which matters only to a verdict that is still
    /// open.
    RoutinePing,
    /// A host has appeared, failed or returned.
    Change,
}

/// What a review needs to know from the other parts of the monitor.
#[derive(Debug, Default)]
pub(super) struct ReviewInput {
    /// The scope and start of each unanswered probe whose result is being held back.
    pub unanswered: Vec<(AddressScope, Mono)>,
    /// Whether so many results are held back that their cause has to be decided without waiting.
    pub is_out_of_time: bool,
    pub is_lossy: bool,
}

#[derive(Debug)]
pub(super) struct NetworkEvidence {
    surroundings: Surroundings,
    settings: LineSettings,

    peers: Peers,
    far_ends: FarEnds,
    /// The routers of each [side](super::sides).
    routers: [ReferencePoints; 2],
    /// The side whose routers are pinged regularly.
    main_side: usize,
    lan_answered: Option<Mono>,
    line_answered: Option<Mono>,

    /// The unresponsive peers, as of the latest review.
    census: Census,
    review: ReviewInput,
}

/// Setting up, and continuing after a restart.
impl NetworkEvidence {
    pub fn new(surroundings: Surroundings) -> NetworkEvidence {
        NetworkEvidence {
            surroundings,
            settings: LineSettings::default(),
            peers: Peers::default(),
            far_ends: FarEnds::default(),
            routers: [ReferencePoints::new(), ReferencePoints::new()],
            main_side: 0,
            lan_answered: None,
            line_answered: None,
            census: Census::default(),
            review: ReviewInput::default(),
        }
    }

    pub fn configure(&mut self, settings: LineSettings) {
        self.settings = settings;
        self.surroundings.public = settings.public;
    }

    pub fn set_position(&mut self, position: HostPosition) {
        for routers in &mut self.routers {
            routers.set_router(position.is_router);
        }
        self.surroundings.position = position;
    }

    /// Forgets the target with this `index`. Its successor is tracked only if it `is_evidence`.
    pub fn reset_target(&mut self, index: usize, is_evidence: bool) {
        self.peers.reset_target(index, is_evidence);
        self.far_ends.remove_target(index);
    }

    /// Uses a saved `route`, and makes its routers the ones that are pinged regularly.
    pub fn restore_route(&mut self, mut route: Route) {
        route.gateway = route.gateway.filter(|ip| self.surroundings.is_allowed(*ip));
        self.main_side = route.is_ipv6.into();
        self.routers[self.main_side].restore(route);
    }

    pub fn restore_manager(&mut self, manager: FarEnd, now: Mono) {
        self.far_ends.restore_manager(manager);
        // This makes the manager known, without a claim that it responds or has stopped.
        let contact = Contact::ManagerDialled(manager.port, Dialled::Refused);
        self.peers.record_contact(self.surroundings.classify(manager.ip), contact, now);
    }

    /// Makes the target with this `index` a far end again. Returns `false` if it isn't tracked.
    pub fn restore_target(&mut self, index: usize, end: FarEnd) -> bool {
        let Some(peer) = self.peers.target_mut(index) else { return false };
        peer.address = Some(self.surroundings.classify(end.ip));
        self.far_ends.restore_target(index, end);
        true
    }

    /// Restores the latest `answers`, and the missed pings of the gateway and the ISP's router.
    pub fn restore_failure(&mut self, answers: [Answers; 2], gateway: Misses, outer: Misses) {
        self.far_ends.answers = answers;
        let routers = &mut self.routers[self.main_side];
        routers.gateway.restore(gateway);
        routers.outer.restore(outer);
    }
}

/// Recording observations.
impl NetworkEvidence {
    /// Records a probe. Also returns its address, unless it says nothing about the agent's network.
    pub fn record_probe(&mut self, probe: &Observation, now: Mono) -> (Update, Option<Address>) {
        let Some(peer) = self.peers.target_mut(probe.target) else {
            return (Update { novelty: Novelty::Routine, answer: None }, None);
        };
        let novelty = if peer.is_repeated_by(probe) { Novelty::Routine } else { Novelty::Change };
        let address = peer.record_probe(probe, &self.surroundings, self.lan_answered);
        let reach = self.update_far_end(probe, address);

        let mut update = Update { novelty, answer: None };
        if let (Response::Answered, Some(remote)) =
            (probe.response, address.filter(Address::is_remote))
        {
            let answer = Answer { ip: remote.ip, sent: probe.started, reach };
            self.routers[side_of(remote.ip)].record_target_answer(remote.ip, probe.started);
            self.record_answer(answer, now);
            self.search_if_due(remote, now);
            update.answer = Some(answer);
        }
        (update, address)
    }

    /// Updates the far ends from a probe of `address`, which is `None` if it tested nothing.
    /// Returns how far a response to the probe reaches.
    fn update_far_end(&mut self, probe: &Observation, address: Option<Address>) -> Reach {
        let public_ip = address.filter(Address::is_public).map(|address| address.ip);
        if !probe.is_success() {
            self.far_ends.record_failure(probe, public_ip);
            return if public_ip.is_some() { Reach::Public } else { Reach::Lan };
        }
        let Some(ip) = public_ip else {
            // A target that works at a private address is no far end, even if it used to be one.
            self.far_ends.remove_target(probe.target);
            return Reach::Lan;
        };
        let is_back = self.far_ends.record_success(probe, ip);
        if is_back {
            Reach::FarEnd
        } else if probe.is_datagram {
            Reach::Datagram
        } else if is_web_port(probe.port) {
            Reach::Public
        } else {
            Reach::FarEnd
        }
    }

    /// Records an exchange with a manager or remote agent that began at `sent`.
    pub fn record_exchange(
        &mut self,
        address: Address,
        contact: Contact,
        sent: Mono,
        now: Mono,
    ) -> Update {
        let is_known = self.peers.contact_scope(address.ip).is_some();
        self.peers.record_contact(address, contact, now);
        if !address.is_remote() {
            return Update { novelty: Novelty::Routine, answer: None };
        }
        let is_message = matches!(contact, Contact::ManagerMessage | Contact::AgentMessage);
        let novelty = if is_message && is_known { Novelty::Routine } else { Novelty::Change };
        let reach = self.update_contact(address, contact, sent, now);
        if matches!(contact, Contact::ManagerDialled(_, Dialled::Unanswered)) {
            return Update { novelty, answer: None };
        }

        let answer = Answer { ip: address.ip, sent, reach };
        self.record_answer(answer, now);
        if address.is_public() {
            self.line_answered.advance_to(sent);
        }
        // Remote agents are only pinged if they stand in for public targets.
        if contact != Contact::AgentMessage || self.peers.counts_agents {
            self.search_if_due(address, now);
        }
        Update { novelty, answer: Some(answer) }
    }

    /// Updates the far ends from an exchange, and returns how far a response to it reaches. Only
    /// new contact counts beyond the LAN.
    fn update_contact(&mut self, to: Address, contact: Contact, sent: Mono, now: Mono) -> Reach {
        if !self.surroundings.is_outside_lan(to) {
            return Reach::Lan;
        }
        let reach = match contact {
            Contact::AgentMessage => Reach::FarEnd,
            Contact::ManagerSession => Reach::Manager,
            Contact::ManagerMessage => {
                let is_only_test = self.far_ends.record_manager_message(to.ip, now);
                if is_only_test { Reach::Manager } else { Reach::Lan }
            }
            Contact::ManagerDialled(port, dialled) => {
                self.far_ends.set_manager_port(to.ip, port);
                if dialled != Dialled::Accepted {
                    self.far_ends.record_manager_missed(to.ip, sent, dialled == Dialled::Refused);
                }
                let is_proof = dialled == Dialled::Accepted && !is_web_port(port);
                if is_proof { Reach::Manager } else { Reach::Public }
            }
        };
        // A private address outside the LAN, such as one in a VPN, need not be beyond the line.
        if !to.is_public() {
            return Reach::Lan;
        }
        if contact == Contact::AgentMessage {
            self.far_ends.record_agent_message(to.ip, sent);
        } else if reach == Reach::Manager {
            self.far_ends.record_manager_reached(to.ip, sent);
        }
        reach
    }

    /// Records the outcome of a ping of a router, or of a search for one.
    pub fn record_router_ping(&mut self, ping: &HopPing, reply: HopReply, now: Mono) -> Update {
        let side = side_of(ping.destination);
        let has_replied = self.routers[side].record_outcome(ping, reply, now);
        if self.routers[side].is_in_use() && self.main_routers().route.is_none() {
            self.main_side = side;
        }
        if !has_replied {
            let outer = &self.routers[side].outer;
            if outer.misses > 1 {
                self.far_ends.record_router_missed(outer.first_miss);
            }
            return Update { novelty: Novelty::Change, answer: None };
        }
        // A router that rejects packets is up, but doesn't show that the line works again.
        let is_provider = matches!(ping.purpose, Purpose::Outer | Purpose::ExtraOuter)
            && !matches!(reply, HopReply::Unreachable(_));
        let reach = if is_provider { Reach::Provider } else { Reach::Lan };
        let answer = Answer { ip: ping.destination, sent: ping.sent, reach };
        self.record_answer(answer, now);
        Update { novelty: Novelty::RoutinePing, answer: Some(answer) }
    }

    /// Records the outcome of a ping of a host. Some blocked lines let pings pass, so a reply only
    /// rules out a cut, unless a lost far end is back.
    pub fn record_echo(&mut self, ping: &HopPing, reply: HopReply) -> Update {
        if reply == HopReply::Unusable {
            self.far_ends.forget_abandoned();
        }
        let ip = ping.destination;
        let has_replied = matches!(reply, HopReply::Echo(_));
        let is_conclusive = has_replied || reply == HopReply::Lost;
        if !is_conclusive || !self.surroundings.classify(ip).is_public() {
            return Update { novelty: Novelty::RoutinePing, answer: None };
        }
        let is_back = self.far_ends.record_echo(ip, ping.sent, has_replied);
        let reach = if is_back { Reach::FarEnd } else { Reach::Provider };
        Update {
            novelty: if has_replied { Novelty::RoutinePing } else { Novelty::Change },
            answer: has_replied.then_some(Answer { ip, sent: ping.sent, reach }),
        }
    }

    /// Records that the LAN has carried a request, and the line too if the `answer` reaches that
    /// far.
    fn record_answer(&mut self, answer: Answer, now: Mono) {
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
    }

    /// Records that the managers and remote agents whose messages are overdue have stopped.
    pub fn expire_messages(&mut self, now: Mono) -> Update {
        let has_expired = self.far_ends.expire_messages(now);
        Update {
            novelty: if has_expired { Novelty::Change } else { Novelty::Routine },
            answer: None,
        }
    }

    /// Counts the unresponsive peers for the review that is about to begin, and stores its `input`.
    pub fn begin_review(&mut self, input: ReviewInput, state: &State, now: Mono) {
        let recovered = state[Part::Lan].recovered_at;
        self.census = self.peers.census(Period { answered: self.lan_answered, recovered, now });
        self.review = input;
    }
}

/// Discarding the failures that a verdict has explained.
impl NetworkEvidence {
    /// Discards what the failure that ended with this `recovery` has caused. `state` is the new
    /// one.
    pub fn record_recovery(&mut self, recovery: Recovery, state: &State, now: Mono) {
        match recovery.part {
            Part::Line(family) if !recovery.was_down => {
                // Those failures don't show that a target is down, so its next one is held back
                // too.
                for target in self.far_ends.forgive(family, recovery.since, now) {
                    self.reset_blame(target);
                }
            }
            Part::Line(_) => {
                self.far_ends.forgive(Family::Any, recovery.since, now);
            }
            Part::Lan => {
                // If the line is failing too, the failures of the far ends are the evidence for
                // that.
                if matches!(state[LINE].phase, Phase::Works | Phase::Suspected(_)) {
                    self.far_ends.forgive(Family::Any, recovery.since, now);
                }
                // The LAN explains the missed pings of the ISP's router.
                for routers in &mut self.routers {
                    routers.outer.count_from(now);
                }
            }
        }
    }

    /// Records that a suspected cut from `since` on has ended before it could be confirmed.
    pub fn record_interruption(&mut self, since: Mono) {
        self.far_ends.record_interruption(since);
    }

    /// Records that the failures have outlasted any interruption, which therefore doesn't explain
    /// them.
    pub fn dismiss_interruption(&mut self) {
        self.far_ends.dismiss_interruption();
    }

    /// Discards the failures of an interruption, if `answer` is from a public host. A router's
    /// reply is not enough: one that limits its replies would hide a lasting failure behind it.
    /// The manager's is enough only once, because the line may let nothing else through.
    pub fn forgive_interruption(&mut self, answer: Answer, now: Mono) {
        let is_repeated =
            answer.reach == Reach::Manager && self.far_ends.have_targets_stayed_lost();
        if answer.reach >= Reach::Public && !is_repeated {
            self.far_ends.forgive_interruption(family_of(answer.ip), answer.sent, now);
        }
    }

    /// Ends the series of unanswered probes that were blamed on `target`.
    pub fn reset_blame(&mut self, target: usize) {
        if let Some(peer) = self.peers.target_mut(target) {
            peer.counted = 0;
            peer.fair_misses = 0;
        }
    }

    pub fn target_mut(&mut self, target: usize) -> Option<&mut TargetPeer> {
        self.peers.target_mut(target)
    }
}

/// Pinging the routers.
impl NetworkEvidence {
    /// Pings the routers as often as the most frequent target, which has this `interval`.
    pub fn set_shortest_interval(&mut self, interval: Duration) {
        for routers in &mut self.routers {
            routers.set_shortest_interval(interval);
        }
    }

    pub fn set_expectations(&mut self, expectations: Expectations) {
        for routers in &mut self.routers {
            routers.set_expectations(expectations);
        }
    }

    pub fn next_router_ping_at(&self) -> Option<Mono> {
        self.routers.iter().filter_map(ReferencePoints::next_at).min()
    }

    /// Returns the pings of routers that are due, in both families.
    pub fn take_router_pings(&mut self, now: Mono) -> Vec<HopPing> {
        let mut pings = Vec::new();
        for routers in &mut self.routers {
            pings.extend(routers.take_due(&self.surroundings.allowed, now));
        }
        pings
    }

    /// Pings the main routers ahead of schedule.
    pub fn bring_router_pings_forward(&mut self, now: Mono) {
        self.routers[self.main_side].bring_forward(now);
    }

    /// Searches for the ISP's router again, after the next response from a public address.
    pub fn request_router_search(&mut self) {
        self.routers[self.main_side].request_search();
    }

    /// Starts a search for the routers on the way to `address`, which has just responded, if one is
    /// due.
    fn search_if_due(&mut self, address: Address, now: Mono) {
        let destination = self.surroundings.vpn_server().unwrap_or(address.ip);
        let routers = &mut self.routers[side_of(destination)];
        if routers.wants_search(destination, now) && self.surroundings.may_ping(address) {
            routers.start_search(destination, now);
        }
    }

    /// Forgets the hosts that are no longer targets or managers, and picks new destinations for the
    /// TTL-limited pings in their place.
    pub fn refresh_hosts(&mut self, state: &State) {
        self.peers.expire_contacts(self.line_answered.unwrap_or_default());
        self.peers.choose_stand_ins();
        self.far_ends.counts_agents = self.peers.counts_agents;
        self.far_ends.retain_contacts(|ip| self.peers.contact_scope(ip).is_some());
        for side in 0..FAMILIES.len() {
            self.refresh_destination(side);
        }
        self.choose_main_side(state);
    }

    /// Replaces the address towards which the routers of one `side` are pinged, if it is obsolete.
    fn refresh_destination(&mut self, side: usize) {
        if self.routers[side].search_destination().is_some_and(|ip| !self.is_valid_destination(ip))
        {
            self.routers[side].cancel_search();
        }
        let routers = &self.routers[side];
        if routers.route.is_none()
            || routers.destination.is_some_and(|ip| self.is_valid_destination(ip))
        {
            return;
        }
        let family = FAMILIES[side];
        let vpn_server = self.surroundings.vpn_server();
        let replacement = self
            .pingable_peers()
            .map(|ip| vpn_server.unwrap_or(ip))
            .find(|ip| family.includes(*ip));
        // The routers of a family that all targets have fallen back from are still of interest.
        if replacement.is_some() || self.far_ends.abandoned(family).is_none() {
            self.routers[side].set_destination(replacement);
        }
    }

    /// Returns whether the routers may be pinged towards `ip`.
    fn is_valid_destination(&self, ip: IpAddr) -> bool {
        match self.surroundings.vpn_server() {
            Some(server) => ip == server,
            None => self.peers.contains(ip),
        }
    }

    /// Switches to the other family's routers if only those can be pinged. The ones that aren't the
    /// main routers rest, unless a verdict needs them.
    fn choose_main_side(&mut self, state: &State) {
        let other = other_side(self.main_side);
        if !self.main_routers().is_in_use() && self.routers[other].is_in_use() {
            self.main_side = other;
        }
        for (side, family) in FAMILIES.into_iter().enumerate() {
            self.routers[side].set_standby(side != self.main_side && !state.needs_routers(family));
        }
    }
}

/// Reading the evidence.
impl NetworkEvidence {
    pub fn surroundings(&self) -> &Surroundings {
        &self.surroundings
    }

    pub fn settings(&self) -> LineSettings {
        self.settings
    }

    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    pub fn far_ends(&self) -> &FarEnds {
        &self.far_ends
    }

    /// Returns the routers of one [side](super::sides).
    pub fn routers(&self, side: usize) -> &ReferencePoints {
        &self.routers[side]
    }

    pub fn main_side(&self) -> usize {
        self.main_side
    }

    /// Returns the routers that are pinged regularly.
    pub fn main_routers(&self) -> &ReferencePoints {
        &self.routers[self.main_side]
    }

    /// Returns the known routes, with that of the main routers last.
    pub fn routes(&self) -> impl Iterator<Item = Route> {
        let sides = [other_side(self.main_side), self.main_side];
        sides.into_iter().filter_map(|side| self.routers[side].route)
    }

    /// Returns when the latest request was sent that any other host has answered.
    pub fn lan_answered(&self) -> Option<Mono> {
        self.lan_answered
    }

    /// Returns when the latest request was sent that a public host has answered. A message on an
    /// old connection counts too.
    pub fn line_answered(&self) -> Option<Mono> {
        self.line_answered
    }

    pub fn census(&self) -> &Census {
        &self.census
    }

    /// See [`ReviewInput::is_out_of_time`].
    pub fn is_out_of_time(&self) -> bool {
        self.review.is_out_of_time
    }

    /// Returns whether the line was losing packets when the latest review began.
    pub fn is_lossy(&self) -> bool {
        self.review.is_lossy
    }

    /// Classifies the address of a manager or remote agent. A known one keeps its scope.
    pub fn classify_contact(&self, ip: IpAddr) -> Address {
        match self.peers.contact_scope(ip) {
            Some(scope) => Address { ip, scope },
            None => self.surroundings.classify(ip),
        }
    }

    /// Returns the public peers that may be pinged.
    pub fn pingable_peers(&self) -> impl Iterator<Item = IpAddr> {
        let addresses = self.peers.addresses();
        addresses.filter(|address| self.surroundings.may_ping(*address)).map(|address| address.ip)
    }

    /// Returns whether the agent has to infer outages from its peers, for want of a router to ping.
    /// Returns `None` while that is still open.
    pub fn is_guessing(&self) -> Option<bool> {
        if self.main_routers().is_in_use() {
            return Some(false);
        }
        if self.routers.iter().any(ReferencePoints::is_learning) || !self.peers.are_all_probed() {
            return None;
        }
        Some(self.peers.can_infer_outage())
    }

    /// Returns whether the LAN has answered, and there is no line whose answer is worth waiting
    /// for. Behind a router that has just started, that answer takes a while.
    pub fn is_complete_without_line(&self) -> bool {
        self.lan_answered.is_some()
            && self.peers.are_all_probed()
            && !self.main_routers().is_in_use()
    }

    /// Returns how long to wait for hosts that may still respond.
    pub fn patience(&self) -> Duration {
        if self.is_out_of_time() { Duration::ZERO } else { CONFIRMATION_TIMEOUT }
    }

    /// Returns what has been observed in the LAN since an unanswered request was sent at `since`.
    pub fn lan_facts(&self, since: Mono, now: Mono) -> LanFacts {
        let mut facts = LanFacts {
            // A router is attached to each of its networks by itself, so nothing is in between.
            has_answer: self.lan_answered.happened_since(since)
                || self.surroundings.position.is_router,
            gateway: self.main_routers().gateway_state(since),
            addresses: self.census.addresses,
        };
        if now.since(since) >= self.patience() {
            facts.addresses.awaited = 0;
        }
        if self.is_out_of_time() && facts.gateway == Reference::Awaited {
            facts.gateway = Reference::Missing;
        }
        facts
    }

    /// Dates a failure of the LAN for which there is this `evidence`. Returns `None` if it rests on
    /// the peers alone, and none has stopped since the last response.
    pub fn lan_fault(&self, evidence: PathEvidence, state: &State) -> Option<Fault> {
        let since = if evidence == PathEvidence::Gateway {
            self.cut_at(AddressScope::Private, &self.main_routers().gateway)
        } else {
            self.census.first_silent?
        };
        Some(Fault { since: since.max(state.recovered_at(AddressScope::Private)), evidence })
    }

    /// Returns when the path to addresses in `scope` was cut, given the `router` that shows the
    /// cut. That is its first missed ping, or an earlier probe that has gone unanswered.
    pub fn cut_at(&self, scope: AddressScope, router: &Point) -> Mono {
        let is_public = scope == AddressScope::Public;
        let answered = if is_public { self.line_answered } else { self.lan_answered };
        let last_proof = router.replied.max(answered);
        let mut cut_at = router.first_miss;
        for &(destination, started) in &self.review.unanswered {
            let is_behind_cut = destination >= scope;
            if is_behind_cut && !last_proof.happened_since(started) {
                cut_at = cut_at.min(started);
            }
        }
        cut_at
    }
}
