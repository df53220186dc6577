//! Determines whether unanswered probes are the fault of their targets, the agent's LAN or its
//! internet connection (called the *line* in the code).
//!
//! The LAN is down if no [peer](peers) responds. Whether the line works is decided by its
//! [far ends](far_ends), and two [routers](mod@reference) only show where it fails. [`decision`] has
//! both rules, and [`held`] delays the results of unanswered probes until they give a verdict.
//!
//! The agent attributes a failure to its own network (*excuses* it) only if a router confirms that.
//! Otherwise it records a [`doubt`], which the manager settles by comparing places.
//!
//! The same responses give the rest of the evidence about the [line](mod@line): its quality, its
//! addresses, and where the path ends. Nothing else in the agent judges the line.
//!
//! This module does no I/O and takes the time as an argument.

mod decision;
mod doubt;
mod far_ends;
mod held;
mod line;
mod loss;
mod meter;
mod peers;
mod provider;
mod reference;
mod trace;

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

use crate::base::units::{AddressFilter, AddressScope, Family};
use crate::model::line::{HostPosition, LineAddresses};
use crate::model::{Doubt, Mono, PathEvidence};
use decision::{LanEvidence, LanVerdict, Reference, decide_lan};
use doubt::{LineTests, Outlook};
pub(crate) use far_ends::is_web_port;
use far_ends::{FarEnds, side_of};
use held::HeldQueues;
use line::AddressTracker;
pub(crate) use line::LineState;
use meter::LineMeter;
pub(crate) use meter::{FirstPacket, Quality};
use peers::{Address, Census, Peers, Period, TargetPeer};
pub(crate) use peers::{Contact, Dialled, Response};
pub(crate) use reference::{HopPing, HopReply, Route};
use reference::{Purpose, ReferencePoints};
use trace::Tracer;
pub(crate) use trace::{Subject, TracedPath};

/// When the network appears to have failed, other hosts are probed to confirm it. This is how long
/// to wait for their responses before treating them as unresponsive. It is longer than it takes to
/// miss a manager's keepalive.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(16);
/// Minimum time between evaluations of the network's state, each of which takes time proportional
/// to the number of targets.
const EVALUATION_SPACING: Duration = Duration::from_millis(100);
/// How often to re-evaluate the agent's network while the cause of some failed probes is still
/// unknown. This is also the minimum interval between the agent's connectivity test requests to its
/// managers.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the agent stops treating unresponsive hosts as a sign of an internet outage, after a
/// manager has overruled its diagnosis of such an outage. A manager does that if other agents can't
/// reach those hosts either.
const OVERRULED_FOR: Duration = Duration::from_secs(30);
/// How often an ongoing network fault is recorded again. This must be under an hour, because a
/// report looks back only one hour before its period to find faults that had already begun.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1800);
/// Number of pings that a router must leave unanswered before other hosts are probed ahead of
/// schedule, to test whether the network is down.
const MISSES_BEFORE_WITNESSES: u32 = 2;
/// On a lossy line, it takes this many unanswered probes or pings in a row to show a failure.
const LOSSY_MISSES_MIN: u32 = 6;

/// A failure of the LAN or the internet connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fault {
    pub since: Mono,
    pub evidence: PathEvidence,
}

/// The monitor's conclusions about the LAN and the internet connection. This is
/// [`crate::model::PathState`] with monotonic times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Findings {
    pub lan: Option<Fault>,
    pub line: Option<Fault>,
    pub doubt: Option<Doubt<Mono>>,
    pub is_guessing: bool,
    /// Whether the agent is retracting an internet outage that it had only guessed at, because a
    /// manager has evidence that the connection works.
    pub is_overruled: bool,
}

impl Findings {
    /// Returns when the LAN or the internet connection went down, if either is down.
    pub fn down_since(&self) -> Option<Mono> {
        self.lan.into_iter().chain(self.line).map(|fault| fault.since).min()
    }
}

/// A summary of the state of the agent's network. Any change to it must be sent to managers
/// immediately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct PathSummary {
    pub findings: Findings,
    /// Whether the agent has determined the state of its network since it started.
    pub is_known: bool,
    /// A counter that is incremented to make the agent test its network by contacting its managers.
    pub queries: u64,
    pub line: LineState,
    /// Whether this host's `ping` has turned out to be missing, or not to report routers.
    pub cannot_trace: bool,
    /// The IP family that has failed while the other works.
    pub dead_family: Option<Family>,
}

/// An action that the network monitor asks its caller to perform. Actions must be performed in
/// order.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Action<T> {
    /// Store a result. `is_excused` is set if the LAN or the internet connection caused the
    /// failure.
    Record {
        result: T,
        is_excused: bool,
    },
    /// Probe the target with this index soon, to test the network. A response would show that the
    /// network works.
    ProbeWitness(usize),
    /// Probe the target with this index again now.
    Recheck(usize),
    /// Tells the caller to record a change in the state of the LAN or the internet connection.
    Report(Findings),
    /// Record the quality of the line during the period that has just ended.
    Quality(Quality),
    Addresses(LineAddresses),
    Trace(TracedPath),
}

/// What the network monitor needs to know about a finished probe.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Observation {
    /// The target's index in the schedule.
    pub target: usize,
    /// The address that was probed, if there was one.
    pub ip: Option<IpAddr>,
    pub port: u16,
    /// Identifies the target's host name or address.
    pub host: u64,
    /// Whether a failed target has addresses in both IP families.
    pub is_dual_stack: bool,
    /// Whether the probe tried another address, or the same one again, before it got this result.
    pub has_fallen_back: bool,
    pub response: Response,
    /// Whether the response is a failure that a firewall or portal may have caused.
    pub is_rejected: bool,
    /// The fate of the first packet to `ip`, if the result shows it.
    pub first_packet: Option<FirstPacket>,
    /// An address that was tried before `ip`, and did not respond in time.
    pub slow_ip: Option<IpAddr>,
    pub started: Mono,
}

/// A suspected outage of the LAN or the internet connection that ended before it could be
/// confirmed.
#[derive(Debug, Clone, Copy)]
struct Interruption {
    fault: Fault,
    until: Mono,
    is_lan: bool,
}

/// Whether one part of the path works.
#[derive(Debug, Clone, Copy, Default)]
enum Health {
    #[default]
    Up,
    /// The fault would be confirmed if none of the pending probes and pings got a response.
    Suspected(Fault),
    Down(Fault),
}

/// A task that runs on request, but not too often.
#[derive(Debug, Default)]
struct Throttled {
    due: Option<Mono>,
    not_before: Mono,
}

impl Throttled {
    fn request(&mut self) {
        self.due = Some(self.not_before);
    }

    /// Returns whether the task has to run now. If so, it won't run again within `spacing`.
    fn take(&mut self, spacing: Duration, now: Mono) -> bool {
        let is_due = self.due.take_if(|due| *due <= now).is_some();
        if is_due {
            self.not_before = now.after(spacing);
        }
        is_due
    }
}

/// The state of one part of the path: the LAN or the internet connection.
#[derive(Debug, Default)]
struct Part {
    /// The send time of the latest request that got a response through this part of the network. For
    /// the line, a message on an old connection counts too.
    answered: Option<Mono>,
    health: Health,
    /// When the latest fault ended.
    recovered: Option<Mono>,
    interruption: Option<Interruption>,
    /// The end time of the latest brief outage that has been reported.
    reported_until: Mono,
    /// Whether the next evaluation should probe witnesses: other hosts whose responses would show
    /// that the network works.
    wants_witnesses: bool,
}

impl Part {
    fn fault(&self) -> Option<Fault> {
        if let Health::Down(fault) = self.health { Some(fault) } else { None }
    }

    fn is_suspected(&self) -> bool {
        matches!(self.health, Health::Suspected(_))
    }

    fn clear_suspicion(&mut self) {
        if self.is_suspected() {
            self.health = Health::Up;
        }
    }
}

/// Monitors the agent's LAN and internet connection, to tell their failures from those of targets.
/// `T` is a probe result.
#[derive(Debug)]
pub(crate) struct PathMonitor<T> {
    /// The addresses that may be pinged.
    reach: AddressFilter,
    is_own_address: fn(IpAddr) -> bool,
    peers: Peers,
    far_ends: FarEnds,
    /// The routers for IPv4 and for IPv6.
    routers: [ReferencePoints; 2],
    /// The index of the routers that are pinged regularly.
    main_side: usize,
    lan: Part,
    line: Part,
    /// What is known about the whole line, about IPv4 and about IPv6, indexed by [`Family`].
    outlooks: [Outlook; 3],
    /// When the latest fault ended that excused refusals too.
    unblocked_at: Option<Mono>,
    /// The start of a suspected cut after which only the ISP's router has responded.
    interrupted_since: Option<Mono>,
    /// What the agent knew before it started, and when it started, for the first minute.
    before_restart: Option<(LineState, Mono)>,
    tests: LineTests,

    meter: LineMeter,
    tracer: Tracer,
    addresses: AddressTracker,
    position: HostPosition,

    held: HeldQueues<T>,
    actions: VecDeque<Action<T>>,
    summary: PathSummary,
    /// When to report an ongoing fault again.
    repeat_at: Option<Mono>,
    overruled_until: Option<Mono>,
    /// Asks the agent to test its connections to the managers.
    query: Throttled,
    evaluation: Throttled,
}

impl<T> Default for PathMonitor<T> {
    fn default() -> PathMonitor<T> {
        PathMonitor::new(AddressFilter::default(), |_| false, None)
    }
}

impl<T> PathMonitor<T> {
    /// Creates a monitor without targets. `saved` is the route to the internet that was discovered
    /// before the agent restarted, if any.
    pub fn new(
        reach: AddressFilter,
        is_own_address: fn(IpAddr) -> bool,
        saved: Option<Route>,
    ) -> PathMonitor<T> {
        let main_side = saved.map_or(0, |route| route.is_ipv6.into());
        PathMonitor {
            reach,
            is_own_address,
            peers: Peers::default(),
            far_ends: FarEnds::default(),
            routers: [0, 1].map(|side| ReferencePoints::new(saved.filter(|_| side == main_side))),
            main_side,
            lan: Part::default(),
            line: Part::default(),
            outlooks: Default::default(),
            unblocked_at: None,
            interrupted_since: None,
            before_restart: None,
            tests: LineTests::default(),
            meter: LineMeter::default(),
            tracer: Tracer::default(),
            addresses: AddressTracker::default(),
            position: HostPosition::default(),
            held: HeldQueues::new(),

            actions: VecDeque::new(),
            summary: PathSummary::default(),
            repeat_at: None,
            overruled_until: None,
            query: Throttled::default(),
            evaluation: Throttled::default(),
        }
    }

    pub fn summary(&self) -> PathSummary {
        self.summary
    }

    /// Returns the hop count of the ISP's router and whether the gateway replies to pings, so that
    /// they can be saved across restarts.
    pub fn route(&self) -> Option<Route> {
        self.references().route
    }

    fn references(&self) -> &ReferencePoints {
        &self.routers[self.main_side]
    }

    /// Returns whether a fault of the agent's own network explains why no manager is connected.
    pub fn is_cut_off_from_managers(&self) -> bool {
        let scope = self.peers.manager_scope.unwrap_or(AddressScope::Public);
        let doubt = self.outlook(Family::Any).doubt.filter(|_| scope == AddressScope::Public);
        self.is_cut_off(scope) || doubt.is_some_and(|doubt| doubt.evidence.is_some())
    }

    /// Returns whether the LAN or the line will count as down unless a response arrives soon.
    fn suspects_own_network(&self) -> bool {
        self.lan.is_suspected() || self.line.is_suspected()
    }

    pub fn next_action(&mut self) -> Option<Action<T>> {
        self.actions.pop_front()
    }

    /// Resets the slot at `index` for a new target. Returns the previous target's unanswered probes
    /// that were still buffered because the cause of their failure was unknown.
    ///
    /// `is_evidence` is true if probes of the new target can show whether the agent's network is
    /// up. It is false for a loopback address, for example.
    pub fn reset_target(&mut self, index: usize, is_evidence: bool) -> Vec<T> {
        if self.peers.targets.len() <= index {
            self.peers.targets.resize_with(index + 1, || None);
        }
        self.peers.targets[index] = is_evidence.then(TargetPeer::default);
        self.far_ends.remove_target(index);
        self.tracer.cancel(Subject::Target(index));
        self.evaluation.request();
        self.take_held(index)
    }

    /// Sets how often the routers are pinged, based on the shortest probe interval of any target.
    pub fn set_shortest_interval(&mut self, interval: Duration) {
        for routers in &mut self.routers {
            routers.set_shortest_interval(interval);
        }
        self.meter.shortest_interval = interval;
    }

    /// Submits a probe result, which is later returned to the caller in an [`Action::Record`]. A
    /// failure may be held back until it is known whether the agent's own network caused it.
    pub fn record_result(&mut self, observation: Observation, result: T, now: Mono) {
        let Observation { target, response, started, .. } = observation;
        let address = self.update_peer(observation);
        self.update_far_end(&observation, address, now);
        if let Some(address) = address.filter(|address| address.scope != AddressScope::Own) {
            self.addresses.due.get_or_insert(now);
            if response == Response::Answered {
                self.end_trace(Subject::Target(target));
                self.routers[side_of(address.ip)].record_target_answer(address.ip, started);
                self.record_answer(address, started, now);
                self.search_if_due(address, now);
            }
            self.measure_probe(&observation, address, now);
        }
        self.hold_or_record(&observation, address, result);
        self.advance(now);
    }

    /// Updates a target's state from a probe result. Returns the probed address, or `None` if the
    /// result can't be used as evidence of whether the agent's network works.
    fn update_peer(&mut self, observation: Observation) -> Option<Address> {
        let Observation { target, ip, response, started, .. } = observation;
        let peer = self.peers.target(target)?;
        let previous = peer.latest.replace(response);
        let known = peer.address;
        let ip = ip.map(|ip| ip.to_canonical()).filter(|_| response != Response::Inconclusive);
        let is_unchanged = previous == Some(response)
            && ip.is_none_or(|ip| known.is_some_and(|address| address.ip == ip));
        if !is_unchanged {
            self.evaluation.request();
        }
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

        let is_outdated = peer.counted == 0 && Some(peer.silent_since) <= self.lan.answered;
        if previous != Some(Response::Unanswered) || is_outdated {
            peer.silent_since = started;
        }
        peer.failed_at = started;
        Some(address)
    }

    /// Records an exchange with the manager or remote agent at `ip`.
    pub fn record_contact(&mut self, ip: IpAddr, contact: Contact, now: Mono) {
        self.record_exchange(ip.to_canonical(), contact, now, now);
        self.advance(now);
    }

    /// Like [`PathMonitor::record_contact`], for an exchange that began at `sent`.
    fn record_exchange(&mut self, ip: IpAddr, contact: Contact, sent: Mono, now: Mono) {
        let known_scope = self.peers.contact_scope(ip);
        let address = known_scope.map_or_else(|| self.classify(ip), |scope| Address { ip, scope });
        self.peers.record_contact(address, contact, now);
        if address.scope == AddressScope::Own {
            return;
        }
        self.addresses.due.get_or_insert(now);
        let is_message = matches!(contact, Contact::ManagerMessage | Contact::AgentMessage);
        if !is_message || (known_scope.is_none() && contact == Contact::ManagerMessage) {
            self.evaluation.request();
        }
        if let Contact::ManagerDialled(..) = contact {
            self.tests.dialled_at = self.tests.dialled_at.max(Some(sent));
        }
        let is_new_contact =
            self.is_outside_lan(address) && self.update_contact(address, contact, sent, now);
        if matches!(contact, Contact::ManagerDialled(_, Dialled::Unanswered)) {
            return;
        }

        let scope = if is_new_contact { address.scope } else { AddressScope::Private };
        self.record_answer(Address { ip, scope }, sent, now);
        if address.scope == AddressScope::Public {
            self.line.answered = self.line.answered.max(Some(sent));
        }
        if contact == Contact::ManagerMessage {
            self.offer_manager(address, now);
        }
        if contact != Contact::AgentMessage {
            self.search_if_due(address, now);
        }
    }

    /// Retracts an internet outage that was only inferred from unresponsive hosts, and disables
    /// this inference for a while. A manager requests this when other agents can't reach those
    /// hosts either, unless it settles doubts itself.
    pub fn overrule_guess(&mut self, now: Mono) {
        self.overruled_until = Some(now.after(OVERRULED_FOR));
        if self.line.fault().is_some_and(|fault| fault.evidence == PathEvidence::Guess) {
            self.line.health = Health::Up;
            self.outlooks[Family::Any as usize].doubt = None;
            self.summary.findings.line = None;
            self.tracer.cancel(Subject::Line);
            let findings = Findings { is_overruled: true, ..self.summary.findings };
            self.actions.push_back(Action::Report(findings));
        }
        if self.held.count > 0 {
            self.evaluation.request();
        }
        self.advance(now);
    }

    /// Returns the pings and test connections that are due. The outcome of each must be passed to
    /// [`PathMonitor::record_ping`].
    pub fn take_pings(&mut self, now: Mono) -> Vec<HopPing> {
        if self.next_ping_at().is_none_or(|due| due > now) {
            return Vec::new();
        }
        self.choose_destinations();
        let mut pings = Vec::new();
        for routers in &mut self.routers {
            pings.extend(routers.take_due(&self.reach, now));
        }
        pings.extend(self.tracer.take_ping(now));
        pings.extend(self.take_tests(now));
        if self.round_at().is_some_and(|due| due <= now) {
            pings.extend(self.meter.take_pings(now));
            let extra = self.references().extra_pings(now).into_iter();
            pings.extend(extra.filter(|ping| self.meter.wants_router_ping(ping.purpose)));
        }
        pings
    }

    fn next_ping_at(&self) -> Option<Mono> {
        let [v4, v6] = self.routers.each_ref().map(ReferencePoints::next_at);
        let connection = self.next_connection().map(|(at, _)| at);
        let times =
            [v4, v6, self.tracer.next_at(), self.round_at(), connection, self.tests.abandoned_at];
        times.into_iter().flatten().min()
    }

    /// Returns when the next pings that measure the line are due. None are sent while it is down.
    fn round_at(&self) -> Option<Mono> {
        self.meter.round_at().filter(|_| !self.is_cut_off(AddressScope::Public))
    }

    /// Records the outcome of a ping from [`PathMonitor::take_pings`].
    pub fn record_ping(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        match ping.purpose {
            Purpose::Echo | Purpose::ExtraEcho | Purpose::Abandoned => {
                self.record_echo(ping, reply, now);
            }
            Purpose::Connection(port) => self.record_connection(ping, port, reply, now),
            Purpose::Trace => self.continue_trace(ping.destination, reply, now),
            _ => {
                self.record_router_ping(ping, reply, now);
                self.measure_router(ping, reply, now);
            }
        }
        self.advance(now);
    }

    /// Records the outcome of a router ping. A reply may end a network fault, and repeated misses
    /// cause other hosts to be probed early to test the network.
    fn record_router_ping(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        let side = side_of(ping.destination);
        let has_replied = self.routers[side].record_outcome(ping, reply, now);
        if self.routers[side].is_in_use() && self.references().route.is_none() {
            self.main_side = side;
        }
        if has_replied {
            let router = Address { ip: ping.destination, scope: AddressScope::Private };
            self.record_answer(router, ping.sent, now);
        }
        let routers = &self.routers[side];
        match ping.purpose {
            Purpose::Outer | Purpose::ExtraOuter if has_replied => {
                // A router that rejects packets is up, but doesn't show that the line works again.
                if !matches!(reply, HopReply::Unreachable(_)) {
                    self.end_cut(ping.destination, ping.sent, now);
                }
                self.summary.is_known |= !self.was_blocked_before_restart();
            }
            Purpose::Outer if routers.outer.misses == MISSES_BEFORE_WITNESSES => {
                self.line.wants_witnesses = true;
            }
            Purpose::Gateway if routers.gateway.misses == MISSES_BEFORE_WITNESSES => {
                self.lan.wants_witnesses = true;
            }
            _ => {}
        }
        if !has_replied || self.has_open_question() {
            self.evaluation.request();
        }
    }

    /// Returns the next time at which [`PathMonitor::advance`] or [`PathMonitor::take_pings`]
    /// should be called, or `None` if nothing is scheduled.
    pub fn next_at(&self) -> Option<Mono> {
        let records =
            [self.repeat_at, self.meter.period_end(), self.addresses.due, self.far_ends.next_at()];
        let tasks = [self.evaluation.due, self.query.due, self.next_ping_at()];
        tasks.into_iter().chain(records).flatten().min()
    }

    /// Performs whichever of these tasks are due:
    ///
    /// - Re-evaluating the state of the LAN and the internet connection.
    /// - Repeating the report of an ongoing outage.
    /// - Recording the line's quality and addresses.
    /// - Incrementing `summary.queries`, which tells the agent to test its connections to managers.
    pub fn advance(&mut self, now: Mono) {
        if self.far_ends.expire_messages(now) {
            self.evaluation.request();
        }
        if self.evaluation.take(EVALUATION_SPACING, now) {
            self.evaluate(now);

            let is_open = self.held.count > 0 || self.awaits_far_ends();
            self.evaluation.due = is_open.then(|| now.after(POLL_INTERVAL));
        }
        if self.summary.findings.down_since().is_none() && self.summary.findings.doubt.is_none() {
            self.repeat_at = None;
        } else if now >= *self.repeat_at.get_or_insert(now.after(REPEAT_INTERVAL)) {
            self.repeat_at = Some(now.after(REPEAT_INTERVAL));
            self.actions.push_back(Action::Report(self.summary.findings));
        }
        self.advance_line(now);
        if self.query.take(POLL_INTERVAL, now) {
            self.summary.queries += 1;
        }
    }

    /// Records a response from `address`, to new contact that began at `sent`.
    fn record_answer(&mut self, address: Address, sent: Mono, now: Mono) {
        self.lan.answered = self.lan.answered.max(Some(sent));
        self.end_fault(AddressScope::Private, sent, now);
        if address.scope == AddressScope::Public {
            self.line.answered = self.line.answered.max(Some(sent));
            self.far_ends.record_response(address.ip, sent);
            self.routers[side_of(address.ip)].record_public_answer(sent, now);
            self.end_cut(address.ip, sent, now);
            self.forgive_interruption(family_of(address.ip), sent, now);
            self.summary.is_known |= !self.was_blocked_before_restart();
            self.summary.line.families = match self.summary.line.families {
                Some(known) if !known.includes(address.ip) => Some(Family::Any),
                known => known.or(Some(family_of(address.ip))),
            };
        } else {
            // The LAN worked at `sent`, so ignore the gateway pings that were missed until then.
            self.routers[self.main_side].gateway.count_from(Mono(sent.0 + 1));
        }
        if self.held.count > 0 {
            self.evaluation.request();
        }
    }

    /// Ends any confirmed or suspected network fault in `scope`, after an address in that scope has
    /// responded to a request sent at `sent`. A fault that began after `sent` is kept, because the
    /// response doesn't show that the fault is over.
    fn end_fault(&mut self, scope: AddressScope, sent: Mono, now: Mono) {
        let is_lan = scope != AddressScope::Public;
        let part = if is_lan { &mut self.lan } else { &mut self.line };
        let fault = match part.health {
            Health::Down(fault) if fault.since <= sent => fault,
            Health::Suspected(fault) if fault.since <= sent => {
                part.health = Health::Up;
                part.interruption = Some(Interruption { fault, until: now, is_lan });
                if !is_lan {
                    self.interrupted_since.get_or_insert(fault.since);
                }
                return;
            }
            _ => return,
        };
        part.health = Health::Up;
        part.recovered = Some(now);
        self.meter.discard_outage(fault.since, now);
        if !is_lan {
            self.end_trace(Subject::Line);
        } else {
            // The LAN has recovered. Discard the earlier missed pings to the ISP's router: the LAN
            // fault explains them, so they reveal nothing about the internet connection.
            for routers in &mut self.routers {
                routers.outer.count_from(now);
            }
            self.line.clear_suspicion();
        }
        if self.line.fault().is_none() && self.outlook(Family::Any).doubt.is_none() {
            self.far_ends.forgive(Family::Any, fault.since, now);
        }
        // The network is back, so ask the agent to contact its managers now instead of waiting for
        // its reconnection backoff to expire.
        self.query.request();
        self.report_findings(self.summary.findings.is_guessing);
    }

    fn search_if_due(&mut self, address: Address, now: Mono) {
        let side = side_of(address.ip);
        if self.routers[side].wants_search(address.ip, now) && self.may_ping(address) {
            self.routers[side].start_search(address.ip, now);
        }
    }

    fn may_ping(&self, address: Address) -> bool {
        address.scope == AddressScope::Public && self.reach.denial_reason(address.ip).is_none()
    }

    /// Picks new destinations for the TTL-limited pings that test the routers, if the current ones
    /// are no longer the addresses of targets or managers.
    fn choose_destinations(&mut self) {
        self.peers.expire_contacts(self.line.answered.unwrap_or_default());
        let peers = &self.peers;
        self.far_ends.retain_managers(|ip| peers.contact_scope(ip).is_some());
        let is_peer = |ip| peers.addresses().any(|address| address.ip == ip);
        self.meter.retain_hosts(is_peer);
        for (side, family) in [Family::V4, Family::V6].into_iter().enumerate() {
            self.routers[side].retain_search(is_peer);
            let routers = &self.routers[side];
            if routers.route.is_none() || routers.destination.is_some_and(is_peer) {
                continue;
            }
            let mut addresses = peers.addresses().filter(|address| self.may_ping(*address));
            let replacement = addresses.find(|address| family.includes(address.ip));
            let replacement = replacement.map(|address| address.ip);
            // The routers of a family that all targets have fallen back from are still of interest.
            if replacement.is_some() || self.far_ends.abandoned(family).is_none() {
                self.routers[side].set_destination(replacement);
            }
        }
        let other_side = 1 - self.main_side;
        if !self.references().is_in_use() && self.routers[other_side].is_in_use() {
            self.main_side = other_side;
        }
        for side in 0..self.routers.len() {
            let is_standby = side != self.main_side && !self.needs_router(side);
            self.routers[side].set_standby(is_standby);
        }
    }

    /// Determines whether the LAN and the internet connection are down. Queues the resulting
    /// actions: recording the held-back results whose cause is now known, probing other hosts to
    /// test the network, and reporting any change of state.
    fn evaluate(&mut self, now: Mono) {
        self.choose_destinations();
        for scope in [AddressScope::Private, AddressScope::Public] {
            // End the network outage if there are no routers to ping and no unresponsive hosts are
            // left. This happens when all affected targets have been removed. The outage would
            // otherwise last forever, because no response could arrive to end it.
            if self.part(scope).fault().is_some()
                && !self.is_blocked()
                && !self.references().is_in_use()
                && !self.peers.has_unresponsive(scope, now)
            {
                self.end_fault(scope, now, now);
            }
        }

        let Part { answered, recovered, .. } = self.lan;
        let census = self.peers.census(Period { answered, recovered, now });
        self.judge_lan(&census, now);
        self.judge_line(&census, now);

        let mut is_guessing = self.summary.findings.is_guessing;
        let is_learning = self.routers.iter().any(ReferencePoints::is_learning);
        if self.references().is_in_use() {
            is_guessing = false;
        } else if self.peers.are_all_probed() && !is_learning {
            is_guessing = self.peers.can_infer_outage();
        }
        // A manager must learn of a doubt before it sees the failures that it may explain.
        self.report_findings(is_guessing);
        self.release_held(&census, now);
        self.ask_witnesses(AddressScope::Private, now);
        self.ask_witnesses(AddressScope::Public, now);
        if self.held.count == 0 && self.lan.answered.is_some() && self.peers.are_all_probed() {
            self.summary.is_known = true;
        }
    }

    fn part(&self, scope: AddressScope) -> &Part {
        if scope == AddressScope::Public { &self.line } else { &self.lan }
    }

    /// Returns the end of the latest fault that made addresses in `scope` unreachable.
    fn recovered(&self, scope: AddressScope) -> Mono {
        self.lan.recovered.max(self.part(scope).recovered).unwrap_or_default()
    }

    fn is_cut_off(&self, scope: AddressScope) -> bool {
        self.lan.fault().is_some() || self.part(scope).fault().is_some()
    }

    /// Returns how long to wait for hosts that may still respond.
    fn patience(&self) -> Duration {
        if self.is_full() { Duration::ZERO } else { CONFIRMATION_TIMEOUT }
    }

    /// Collects the evidence about the LAN that has arrived since an unanswered request was sent at
    /// `since`.
    fn lan_evidence(&self, since: Mono, census: &Census, now: Mono) -> LanEvidence {
        let mut evidence = LanEvidence {
            // A router is attached to each of its networks by itself, so nothing is in between.
            has_answer: self.lan.answered >= Some(since) || self.position.is_router,
            gateway: self.references().gateway_state(since),
            addresses: census.addresses,
        };
        if now.since(since) >= self.patience() {
            evidence.addresses.awaited = 0;
        }
        if self.is_full() && evidence.gateway == Reference::Awaited {
            evidence.gateway = Reference::Missing;
        }
        evidence
    }

    /// Checks for a fault of the LAN. If the evidence doesn't confirm one, records whether one is
    /// suspected.
    fn judge_lan(&mut self, census: &Census, now: Mono) {
        self.lan.clear_suspicion();
        let Some(started) = census.first_failure.filter(|_| self.lan.fault().is_none()) else {
            return;
        };
        let mut evidence = self.lan_evidence(started, census, now);
        if let Some(fault) = self.lan_fault(&evidence, census) {
            self.lan.health = Health::Down(fault);
            return;
        }
        evidence.addresses.awaited = 0;
        evidence.gateway = assume_worst(evidence.gateway, self.references().gateway.misses);
        self.lan.health = self.lan_fault(&evidence, census).map_or(Health::Up, Health::Suspected);
    }

    fn lan_fault(&self, evidence: &LanEvidence, census: &Census) -> Option<Fault> {
        let LanVerdict::Down(evidence) = decide_lan(evidence) else { return None };
        let since = match evidence {
            PathEvidence::Gateway => self.cut_at(AddressScope::Private, &self.references().gateway),
            _ => census.first_silent?,
        };
        Some(Fault { since: since.max(self.recovered(AddressScope::Private)), evidence })
    }

    /// Returns when the path to addresses in `scope` was cut, given the `router` that shows the cut.
    fn cut_at(&self, scope: AddressScope, router: &reference::Point) -> Mono {
        let last_proof = router.replied.max(self.part(scope).answered);
        let first_held = self.first_held_after(scope, last_proof);
        first_held.map_or(router.first_miss, |started| started.min(router.first_miss))
    }

    /// Requests extra probes of a few targets ("witnesses") to test whether this agent can still
    /// reach addresses in `scope`. A response from any witness shows that it can.
    fn ask_witnesses(&mut self, scope: AddressScope, now: Mono) {
        let is_public = scope == AddressScope::Public;
        let part = if is_public { &mut self.line } else { &mut self.lan };
        if !std::mem::take(&mut part.wants_witnesses) || self.is_cut_off(scope) {
            return;
        }
        let start = self.held.last_failed + 1;
        let witnesses = self.peers.witnesses(scope, start, self.recovered(scope));
        self.actions.extend(witnesses.into_iter().map(Action::ProbeWitness));
        self.query.request();
        // Ping the routers ahead of schedule, unless the relevant router has missed a ping: the
        // ISP's router if `scope` is public, or else the default gateway. Extra pings could then
        // exceed that router's rate limit, and three missed pings in a row would look like an
        // outage.
        let routers = &mut self.routers[self.main_side];
        let misses = if is_public { routers.outer.misses } else { routers.gateway.misses };
        if misses == 0 {
            routers.bring_forward(now);
        }
        // Without targets, only new contact with a manager can confirm what the router shows.
        self.tests.wants_connection |= is_public && misses >= MISSES_BEFORE_WITNESSES;
    }

    fn report_findings(&mut self, is_guessing: bool) {
        let findings = Findings {
            lan: self.lan.fault(),
            line: self.line.fault(),
            doubt: self.doubt_to_report(),
            is_guessing,
            is_overruled: false,
        };
        let previous = self.summary.findings;
        // The failure of a single far end is traced as that of its target.
        let is_wide = |doubt: Doubt<Mono>| doubt.family == Family::Any && doubt.networks > 1;
        let is_traced =
            |findings: Findings| findings.line.is_some() || findings.doubt.is_some_and(is_wide);
        if is_traced(findings) && !is_traced(previous) {
            self.trace_line();
        }
        self.summary.dead_family = self.dead_family();
        if findings != previous {
            self.summary.findings = findings;
            self.actions.push_back(Action::Report(findings));
        }
    }
}

fn family_of(ip: IpAddr) -> Family {
    if ip.is_ipv6() { Family::V6 } else { Family::V4 }
}

/// Predicts a router's state without waiting for further pings: `Silent` if it missed the latest
/// ping, and `Answers` otherwise. `Missing`, which means that no router is known, is returned
/// unchanged.
fn assume_worst(state: Reference, misses: u32) -> Reference {
    match state {
        Reference::Missing => state,
        _ if misses > 0 => Reference::Silent,
        _ => Reference::Answers,
    }
}

#[cfg(test)]
mod tests;
