//! Determines whether unanswered probes are the fault of their targets, the agent's LAN or its
//! internet connection (called the *line* in the code).
//!
//! A failure is attributed to the agent's network (*excused*) only if there is evidence about the
//! network path itself. [`PathMonitor`] collects responses from other hosts ([`peers`]) and from
//! two routers, the gateway and the ISP's first router ([`reference`](mod@reference)).
//! [`decision::decide`] turns that evidence into a verdict, and [`held`] delays the results of
//! unanswered probes until there is one. The LAN and the internet connection are tracked
//! separately. Each is considered to have recovered only when a host that is reached through it
//! responds. A line that is [blocked](blockade) instead of cut is down too.
//!
//! The same responses give the rest of the evidence about the [line](mod@line): its quality, its
//! addresses, and where the path ends. Nothing else in the agent judges the line.
//!
//! This module does no I/O and takes the time as an argument.

mod blockade;
mod decision;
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

use crate::base::units::{AddressFilter, AddressScope};
use crate::model::line::LineAddresses;
use crate::model::{Mono, PathEvidence};
pub(crate) use blockade::is_web_port;
use blockade::{Blockade, Circumstances, Responses};
use decision::{Evidence, Reference, Tally, Verdict, decide};
use held::{Held, HeldQueues};
pub(crate) use line::LineState;
use meter::LineMeter;
pub(crate) use meter::{FirstPacket, Quality};
use peers::{Address, Census, Peers, Period, Standing, TargetPeer};
pub(crate) use peers::{Contact, Response};
use provider::Provider;
pub(crate) use reference::{HopPing, HopReply, Route};
use reference::{Purpose, ReferencePoints};
use trace::Tracer;
pub(crate) use trace::{Subject, TracedPath};

/// When the network appears to have failed, other hosts are probed to confirm it. This is how long
/// to wait for their responses before treating them as unresponsive.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(15);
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

/// The state of one part of the path: the LAN or the internet connection.
#[derive(Debug, Default)]
struct Part {
    /// The send time of the latest request that got a response through this part of the network.
    answered: Option<Mono>,
    fault: Option<Fault>,
    /// A suspected network fault: the one that would be confirmed if none of the pending probes and
    /// pings got a response.
    suspected: Option<Fault>,
    /// When the latest fault ended.
    recovered: Mono,
    interruption: Option<Interruption>,
    /// The end time of the latest brief outage that has been reported.
    reported_until: Mono,
    /// Whether the next evaluation should probe witnesses: other hosts whose responses would show
    /// that the network works.
    wants_witnesses: bool,
}

/// Counts of unresponsive hosts and of hosts from which a response may still arrive. `all` covers
/// every host, and `public` only those with public addresses.
struct Censuses {
    all: Census,
    public: Census,
}

/// Monitors the agent's LAN and internet connection, to tell their failures from those of targets.
/// `T` is a probe result.
#[derive(Debug)]
pub(crate) struct PathMonitor<T> {
    /// The addresses that may be pinged.
    reach: AddressFilter,
    is_own_address: fn(IpAddr) -> bool,
    peers: Peers,
    references: ReferencePoints,
    lan: Part,
    line: Part,
    responses: Responses,
    /// Whether the line's fault is a [blockade], which not every response ends.
    is_blocked: bool,
    /// When the latest blockade ended.
    unblocked_at: Mono,
    /// Whether failures are being held back because the line may be blocked.
    may_be_blocked: bool,
    /// When the agent started, if the line was blocked before and may still be.
    restarted_blocked_at: Option<Mono>,

    meter: LineMeter,
    tracer: Tracer,
    provider: Provider,
    public_address: Option<IpAddr>,
    own_addresses: Vec<IpAddr>,
    /// Whether any target or contact is on another host.
    uses_network: bool,
    /// When to record the addresses even if they have not changed.
    addresses_due: Mono,

    /// The probe results that are being held back until their cause is known, keyed by target
    /// index. Each queue is ordered oldest first.
    held: HeldQueues<T>,
    held_count: usize,
    /// A counter that is incremented whenever the set of held-back probe results changes.
    pub held_changes: u64,
    /// The indexes of the targets for which a probe result has been buffered since the network was
    /// last evaluated. A failure is buffered until it is known whether the agent's own network
    /// caused it.
    newly_held: Vec<usize>,
    /// The index of the target that most recently failed to answer a probe.
    last_failed: usize,
    /// The last failure whose target was probed again because of a late reply of the ISP's router.
    rechecked_failure: Option<(Mono, usize)>,
    actions: VecDeque<Action<T>>,
    summary: PathSummary,
    /// When to report an ongoing fault again.
    repeat_at: Option<Mono>,
    overruled_until: Mono,
    /// The earliest time at which the agent may next test its connections to the managers.
    query_at: Mono,
    wants_query: bool,
    /// When the network's state should next be evaluated. `evaluate_not_before` may delay this, to
    /// limit the rate of evaluations.
    evaluate_at: Option<Mono>,
    evaluate_not_before: Mono,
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
        PathMonitor {
            reach,
            is_own_address,
            peers: Peers::default(),
            references: ReferencePoints::new(saved),
            lan: Part::default(),
            line: Part::default(),
            responses: Responses::default(),
            is_blocked: false,
            unblocked_at: Mono(0),
            may_be_blocked: false,
            restarted_blocked_at: None,
            meter: LineMeter::default(),
            tracer: Tracer::default(),
            provider: Provider::default(),
            public_address: None,
            own_addresses: Vec::new(),
            uses_network: false,
            addresses_due: Mono(0),
            held: HeldQueues::new(),
            held_count: 0,
            held_changes: 0,
            newly_held: Vec::new(),
            last_failed: 0,
            rechecked_failure: None,
            actions: VecDeque::new(),
            summary: PathSummary::default(),
            repeat_at: None,
            overruled_until: Mono(0),
            query_at: Mono(0),
            wants_query: false,
            evaluate_at: None,
            evaluate_not_before: Mono(0),
        }
    }

    pub fn summary(&self) -> PathSummary {
        self.summary
    }

    /// Returns the hop count of the ISP's router and whether the gateway replies to pings, so that
    /// they can be saved across restarts.
    pub fn route(&self) -> Option<Route> {
        self.references.route
    }

    /// Returns whether a fault of the agent's own network explains why no manager is connected.
    pub fn is_cut_off_from_managers(&self) -> bool {
        self.is_cut_off(self.peers.manager_scope.unwrap_or(AddressScope::Public))
    }

    /// Returns whether the LAN or the line will count as down unless a response arrives soon.
    pub fn suspects_own_network(&self) -> bool {
        self.lan.suspected.is_some() || self.line.suspected.is_some()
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
        self.tracer.cancel(Subject::Target(index));
        // Evaluate the network again as soon as possible.
        self.evaluate_at = Some(Mono(0));
        self.take_held(index)
    }

    /// Sets how often the routers are pinged, based on the shortest probe interval of any target.
    pub fn set_shortest_interval(&mut self, interval: Duration) {
        self.references.set_shortest_interval(interval);
    }

    /// Submits a probe result, which is later returned to the caller in an [`Action::Record`]. A
    /// failure may be held back until it is known whether the agent's own network caused it.
    pub fn record_result(&mut self, observation: Observation, result: T, now: Mono) {
        let Observation { target, response, started, .. } = observation;
        let address = self.update_peer(observation);
        if let Some(address) = address.filter(|address| address.scope != AddressScope::Own) {
            self.uses_network = true;
            self.update_standing(&observation, address, now);
            if response == Response::Answered {
                self.end_trace(Subject::Target(target));
                self.references.record_target_answer(address.ip, started);
                self.record_answer(address.scope, started, now);
                self.search_if_due(address, now);
            }
            self.measure_probe(&observation, address, now);
        }
        let response = if address.is_some() { response } else { Response::Inconclusive };
        let scope = address.map_or(AddressScope::Own, |address| address.scope);
        let is_rejected = observation.is_rejected && scope == AddressScope::Public;
        self.hold_or_record(target, Held::new(result, response, is_rejected, scope, started), now);
        self.advance(now);
    }

    /// Updates the evidence about a [blockade] from the result of a probe of `address`.
    fn update_standing(&mut self, observation: &Observation, address: Address, now: Mono) {
        let Observation { target, port, response, is_rejected, started, .. } = *observation;
        let is_measured = address.scope == AddressScope::Public && self.is_outside_lan(address);
        let Some(peer) = self.peers.target(target) else { return };
        let standing =
            Standing { ip: address.ip, port, probed_at: started, stopped_at: None, failures: 0 };
        if response != Response::Answered || is_rejected {
            if is_measured && self.restarted_blocked_at.is_some() {
                peer.standing.get_or_insert_with(|| Box::new(standing));
            }
            if let Some(standing) = &mut peer.standing {
                standing.probed_at = started;
                standing.stopped_at.get_or_insert(started);
                standing.failures = standing.failures.saturating_add(1);
            }
            return;
        }

        if !is_measured {
            return;
        }
        let known = peer.standing.get_or_insert_with(|| Box::new(standing));
        let has_returned = std::mem::replace(&mut **known, standing).failures > 0;
        if !is_web_port(port) {
            self.record_proof(started, now);
        } else if has_returned && self.is_blocked {
            self.end_fault(AddressScope::Public, started, now);
        }
    }

    /// Records a response from a public address that can't have come from a portal or firewall.
    fn record_proof(&mut self, sent: Mono, now: Mono) {
        self.responses.proof = self.responses.proof.max(Some(sent));
        self.restarted_blocked_at = None;
        if self.is_blocked {
            self.end_fault(AddressScope::Public, sent, now);
        }
    }

    /// Updates a target's state from a probe result. Returns the probed address, or `None` if the
    /// result can't be used as evidence of whether the agent's network works.
    fn update_peer(&mut self, observation: Observation) -> Option<Address> {
        let Observation { target, ip, response, started, .. } = observation;
        let peer = self.peers.target(target)?;
        let previous = peer.latest.replace(response);
        let ip = ip.map(|ip| ip.to_canonical()).filter(|_| response != Response::Inconclusive);
        let is_unchanged = previous == Some(response)
            && ip.is_none_or(|ip| peer.address.is_some_and(|address| address.ip == ip));
        if !is_unchanged {
            // Evaluate the network again as soon as possible.
            self.evaluate_at = Some(Mono(0));
        }
        let Some(ip) = ip else {
            peer.latest = Some(Response::Inconclusive);
            return None;
        };

        // Classify the address again (as local, private or public) unless the probe was answered. A
        // failure may mean that the address is no longer assigned to this host, which would change
        // its class.
        let address = match peer.address {
            Some(address) if is_unchanged && response == Response::Answered => address,
            _ => Address { ip, scope: AddressScope::classify(ip, self.is_own_address) },
        };
        peer.address = Some(address);
        if response == Response::Answered {
            peer.counted = 0;
            return Some(address);
        }

        let part = if address.scope == AddressScope::Public { &self.line } else { &self.lan };
        let is_outdated = peer.counted == 0 && Some(peer.silent_since) <= part.answered;
        if previous != Some(Response::Unanswered) || is_outdated {
            peer.silent_since = started;
        }
        peer.failed_at = started;
        Some(address)
    }

    /// Records an exchange with the manager or remote agent at `ip`.
    pub fn record_contact(&mut self, ip: IpAddr, contact: Contact, now: Mono) {
        let ip = ip.to_canonical();
        let known_scope = self.peers.contact_scope(ip);
        let scope = known_scope.unwrap_or_else(|| AddressScope::classify(ip, self.is_own_address));
        let address = Address { ip, scope };
        self.peers.record_contact(address, contact, now);
        if scope == AddressScope::Own {
            return;
        }
        self.uses_network = true;
        let is_message = matches!(contact, Contact::ManagerMessage | Contact::AgentMessage);
        if is_message && scope == AddressScope::Public {
            self.record_proof(now, now);
        }
        if contact == Contact::ManagerMessage {
            self.offer_host(address, now);
        }
        let is_new_manager = known_scope.is_none() && contact != Contact::AgentMessage;
        if is_new_manager || contact == Contact::ManagerUnanswered {
            // Evaluate the network again as soon as possible.
            self.evaluate_at = Some(Mono(0));
        }
        if contact != Contact::ManagerUnanswered {
            self.record_answer(scope, now, now);
        }
        if matches!(contact, Contact::ManagerMessage | Contact::ManagerReached) {
            self.search_if_due(address, now);
        }
        self.advance(now);
    }

    /// Retracts an internet outage that was only inferred from unresponsive hosts, and disables
    /// this inference for a while. A manager requests this when other agents can't reach those
    /// hosts either, which suggests that the hosts themselves are down.
    pub fn overrule_guess(&mut self, now: Mono) {
        self.overruled_until = now.after(OVERRULED_FOR);
        if self.line.fault.take_if(|fault| fault.evidence == PathEvidence::Guess).is_some() {
            self.summary.findings.line = None;
            self.tracer.cancel(Subject::Line);
            let findings = Findings { is_overruled: true, ..self.summary.findings };
            self.actions.push_back(Action::Report(findings));
        }
        if self.held_count > 0 {
            self.evaluate_at = Some(now);
        }
        self.advance(now);
    }

    /// Returns the pings that are due. The outcome of each must be passed to
    /// [`PathMonitor::record_ping`].
    pub fn take_pings(&mut self, now: Mono) -> Vec<HopPing> {
        if self.next_ping_at().is_none_or(|due| due > now) {
            return Vec::new();
        }
        self.choose_destination();
        let mut pings = self.references.take_due(&self.reach, now);
        pings.extend(self.tracer.take_ping(now));
        if self.round_at().is_some_and(|due| due <= now) {
            pings.extend(self.meter.take_pings(now));
            if self.meter.wants_router_pings() {
                pings.extend(self.references.extra_ping(now));
            }
        }
        pings
    }

    fn next_ping_at(&self) -> Option<Mono> {
        [self.references.next_at(), self.tracer.next_at(), self.round_at()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns when the next pings that measure the line are due. None are sent while it is down.
    fn round_at(&self) -> Option<Mono> {
        self.meter.round_at().filter(|_| !self.is_cut_off(AddressScope::Public))
    }

    /// Records the outcome of a ping from [`PathMonitor::take_pings`].
    pub fn record_ping(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        match ping.purpose {
            Purpose::Echo | Purpose::ExtraEcho => {
                if let HopReply::Echo(_) = reply {
                    self.responses.echo = self.responses.echo.max(Some(ping.sent));
                }
                self.meter.record_echo(ping, reply);
            }
            Purpose::Trace => self.continue_trace(reply, now),
            Purpose::Gateway | Purpose::GatewayTrial => self.record_router_ping(ping, reply, now),
            Purpose::Outer | Purpose::ExtraOuter | Purpose::Search => {
                self.record_router_ping(ping, reply, now);
                self.measure_router(ping, reply, now);
            }
        }
        self.advance(now);
    }

    /// Records the outcome of a router ping. A reply may end a network fault, and repeated misses
    /// cause other hosts to be probed early to test the network.
    fn record_router_ping(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        let has_replied = self.references.record_outcome(ping, reply, now);
        if has_replied {
            self.record_answer(AddressScope::Private, ping.sent, now);
        }
        match ping.purpose {
            Purpose::Outer | Purpose::ExtraOuter if has_replied => {
                // A reply from the ISP's router ends an outage only if the outage was detected by
                // pinging that router. If the outage was instead inferred from unresponsive hosts,
                // the fault lies beyond the router, so the reply proves nothing.
                let fault = self.line.fault.or(self.line.suspected);
                if fault.is_some_and(|fault| is_measured(fault.evidence)) {
                    self.end_fault(AddressScope::Public, ping.sent, now);
                }
                self.summary.is_known = true;
            }
            Purpose::Outer if self.references.outer.misses == MISSES_BEFORE_WITNESSES => {
                self.line.wants_witnesses = true;
            }
            Purpose::Gateway if self.references.gateway.misses == MISSES_BEFORE_WITNESSES => {
                self.lan.wants_witnesses = true;
            }
            _ => {}
        }
        if !has_replied || self.line.suspected.is_some() {
            // Evaluate the network again as soon as possible.
            self.evaluate_at = Some(Mono(0));
        }
    }

    /// Returns the next time at which [`PathMonitor::advance`] or [`PathMonitor::take_pings`]
    /// should be called, or `None` if nothing is scheduled.
    pub fn next_at(&self) -> Option<Mono> {
        let evaluation = self.evaluate_at.map(|at| at.max(self.evaluate_not_before));
        let query = self.wants_query.then_some(self.query_at);
        let addresses = self.uses_network.then_some(self.addresses_due);
        let records = [self.repeat_at, self.meter.period_end(), addresses];
        [evaluation, query, self.next_ping_at()].into_iter().chain(records).flatten().min()
    }

    /// Performs whichever of these tasks are due:
    ///
    /// - Re-evaluating the state of the LAN and the internet connection.
    /// - Repeating the report of an ongoing outage.
    /// - Recording the line's quality and addresses.
    /// - Incrementing `summary.queries`, which tells the agent to test its connections to managers.
    pub fn advance(&mut self, now: Mono) {
        if self.evaluate_at.is_some_and(|at| at.max(self.evaluate_not_before) <= now) {
            self.evaluate(now);
            self.evaluate_not_before = now.after(EVALUATION_SPACING);
            self.evaluate_at = (self.held_count > 0).then(|| now.after(POLL_INTERVAL));
        }
        if self.summary.findings.down_since().is_none() {
            self.repeat_at = None;
        } else if now >= *self.repeat_at.get_or_insert(now.after(REPEAT_INTERVAL)) {
            self.repeat_at = Some(now.after(REPEAT_INTERVAL));
            self.actions.push_back(Action::Report(self.summary.findings));
        }
        self.advance_line(now);
        if self.wants_query && now >= self.query_at {
            self.wants_query = false;
            self.query_at = now.after(POLL_INTERVAL);
            self.summary.queries += 1;
        }
    }

    /// Records a response from an address in `scope`, to a request that was sent at `sent`.
    fn record_answer(&mut self, scope: AddressScope, sent: Mono, now: Mono) {
        if scope == AddressScope::Own {
            return;
        }
        self.lan.answered = self.lan.answered.max(Some(sent));
        self.end_fault(AddressScope::Private, sent, now);
        if scope == AddressScope::Public {
            self.line.answered = self.line.answered.max(Some(sent));
            self.references.record_public_answer(sent, now);
            if !self.is_blocked {
                self.end_fault(AddressScope::Public, sent, now);
            }
            self.summary.is_known = true;
        } else {
            // The LAN worked at `sent`, so ignore the gateway pings that were missed until then.
            self.references.gateway.count_from(Mono(sent.0 + 1));
        }
        if self.held_count > 0 {
            // Evaluate the network again as soon as possible.
            self.evaluate_at = Some(Mono(0));
        }
    }

    /// Ends any confirmed or suspected network fault in `scope`, after an address in that scope has
    /// responded to a request sent at `sent`. A fault that began after `sent` is kept, because the
    /// response doesn't show that the fault is over.
    fn end_fault(&mut self, scope: AddressScope, sent: Mono, now: Mono) {
        let is_lan = scope != AddressScope::Public;
        let part = if is_lan { &mut self.lan } else { &mut self.line };
        if let Some(fault) = part.suspected.take_if(|fault| fault.since <= sent) {
            part.interruption = Some(Interruption { fault, until: now, is_lan });
        }
        let Some(fault) = part.fault.take_if(|fault| fault.since <= sent) else {
            return;
        };
        part.recovered = now;
        self.meter.discard_outage(fault.since, now);
        if !is_lan {
            self.end_trace(Subject::Line);
            if std::mem::take(&mut self.is_blocked) {
                self.unblocked_at = now;
            }
        } else {
            // The LAN has recovered. Discard the earlier missed pings to the ISP's router: the LAN
            // fault explains them, so they reveal nothing about the internet connection.
            self.references.outer.count_from(now);
            self.line.suspected = None;
        }
        // The network is back, so ask the agent to contact its managers now instead of waiting for
        // its reconnection backoff to expire.
        self.wants_query = true;
        self.report_findings(self.summary.findings.is_guessing);
    }

    fn search_if_due(&mut self, address: Address, now: Mono) {
        if self.references.wants_search(address.ip, now) && self.may_ping(address) {
            self.references.start_search(address.ip, now);
        }
    }

    fn may_ping(&self, address: Address) -> bool {
        address.scope == AddressScope::Public && self.reach.denial_reason(address.ip).is_none()
    }

    /// Picks a new destination for the TTL-limited pings that test the routers, if the current one
    /// is no longer the address of a target or manager.
    fn choose_destination(&mut self) {
        self.peers.expire_contacts(self.line.answered.unwrap_or_default());
        let peers = &self.peers;
        self.references.retain_search(|ip| peers.addresses().any(|address| address.ip == ip));
        self.meter.retain_hosts(|ip| peers.addresses().any(|address| address.ip == ip));
        let Some(route) = self.references.route else {
            return;
        };
        let current = self.references.destination;
        if peers.addresses().any(|address| Some(address.ip) == current) {
            return;
        }
        let mut addresses = peers.addresses().filter(|address| self.may_ping(*address));
        let replacement = addresses.find(|address| address.ip.is_ipv6() == route.is_ipv6);
        self.references.set_destination(replacement.map(|address| address.ip));
    }

    /// Determines whether the LAN and the internet connection are down. Queues the resulting
    /// actions: recording the held-back results whose cause is now known, probing other hosts to
    /// test the network, and reporting any change of state.
    fn evaluate(&mut self, now: Mono) {
        self.choose_destination();
        for scope in [AddressScope::Private, AddressScope::Public] {
            // End the network outage if there are no routers to ping and no unresponsive hosts are
            // left. This happens when all affected targets have been removed. The outage would
            // otherwise last forever, because no response could arrive to end it.
            if self.part(scope).fault.is_some()
                && !self.is_blocked
                && !self.references.is_in_use()
                && !self.peers.has_unresponsive(scope, now)
            {
                self.end_fault(scope, now, now);
            }
        }

        let censuses = Censuses {
            all: self.census(AddressScope::Private, now),
            public: self.census(AddressScope::Public, now),
        };
        self.judge_part(AddressScope::Private, &censuses, now);
        self.judge_part(AddressScope::Public, &censuses, now);
        self.judge_blockade(now);
        self.release_held(&censuses, now);
        self.ask_witnesses(AddressScope::Private, now);
        self.ask_witnesses(AddressScope::Public, now);
        if !self.is_cut_off(AddressScope::Public) && self.is_router_reply_late(&censuses.public) {
            let failure = censuses.public.last_failure;
            if std::mem::replace(&mut self.rechecked_failure, failure) != failure {
                self.actions.extend(failure.map(|(_, target)| Action::Recheck(target)));
            }
        }

        let mut is_guessing = self.summary.findings.is_guessing;
        if self.references.is_in_use() {
            is_guessing = false;
        } else if self.peers.are_all_probed() && !self.references.is_learning() {
            is_guessing = self.peers.can_infer_outage();
        }
        self.report_findings(is_guessing);
        if self.held_count == 0 && self.lan.answered.is_some() && self.peers.are_all_probed() {
            self.summary.is_known = true;
        }
    }

    fn part(&self, scope: AddressScope) -> &Part {
        if scope == AddressScope::Public { &self.line } else { &self.lan }
    }

    fn part_mut(&mut self, scope: AddressScope) -> &mut Part {
        if scope == AddressScope::Public { &mut self.line } else { &mut self.lan }
    }

    /// Returns the end of the latest fault that made addresses in `scope` unreachable.
    fn recovered(&self, scope: AddressScope) -> Mono {
        self.lan.recovered.max(self.part(scope).recovered)
    }

    fn is_cut_off(&self, scope: AddressScope) -> bool {
        self.lan.fault.is_some() || self.part(scope).fault.is_some()
    }

    fn census(&self, scope: AddressScope, now: Mono) -> Census {
        let answered = self.part(scope).answered;
        self.peers.census(scope, Period { answered, recovered: self.recovered(scope), now })
    }

    /// Collects the evidence about the network's health that has arrived since an unanswered
    /// request was sent at `started`. `scope` says whether the request went to this host, a private
    /// network or the internet.
    fn evidence(
        &self,
        scope: AddressScope,
        started: Mono,
        censuses: &Censuses,
        now: Mono,
    ) -> Evidence {
        let is_public = scope == AddressScope::Public;
        let has_public_answer = self.line.answered >= Some(started);
        // Ignore responses from before the network appeared to fail, because they don't help to
        // locate the failure.
        let mut since = started;
        if is_public && self.references.outer_state(started) == Reference::Silent {
            since = since.max(self.references.outer.first_miss);
        } else if is_public {
            since = since.max(censuses.public.widespread_at.unwrap_or(since));
        }

        let mut evidence = Evidence {
            is_public,
            has_public_answer,
            has_lan_answer: self.lan.answered >= Some(since),
            gateway: self.references.gateway_state(since),
            outer: self.references.outer_state(since),
            addresses: censuses.all.addresses,
            public_addresses: censuses.public.addresses,
            public_networks: censuses.public.networks,
        };
        if evidence.outer == Reference::Answers && self.is_router_reply_late(&censuses.public) {
            evidence.outer = Reference::Awaited;
        }
        if now < self.overruled_until && evidence.outer == Reference::Missing {
            evidence.public_addresses = Tally::default();
        }
        if now.since(since) >= CONFIRMATION_TIMEOUT {
            without_awaited_hosts(evidence)
        } else {
            evidence
        }
    }

    /// Returns whether the ISP's router has replied only after hosts in several networks failed. It
    /// may then just mark the end of a short cut, which it takes another probe to rule out.
    fn is_router_reply_late(&self, public: &Census) -> bool {
        let (Some(first), Some((last, _))) = (public.widespread_at, public.last_failure) else {
            return false;
        };
        let router = &self.references.outer;
        router.replied >= Some(first) && !router.has_replied_during(first, last)
    }

    /// Checks for a fault in the internet connection if `scope` is public, and in the LAN
    /// otherwise. If the evidence doesn't confirm a fault, records whether a fault is suspected.
    fn judge_part(&mut self, scope: AddressScope, censuses: &Censuses, now: Mono) {
        let census = if scope == AddressScope::Public { &censuses.public } else { &censuses.all };
        self.part_mut(scope).suspected = None;
        let Some(started) = census.first_failure.filter(|_| !self.is_cut_off(scope)) else {
            return;
        };
        let evidence = self.evidence(scope, started, censuses, now);
        if let Some(fault) = self.fault_of(scope, decide(&evidence), censuses) {
            self.part_mut(scope).fault = Some(fault);
            return;
        }

        let mut worst_case = without_awaited_hosts(evidence);
        // When checking for an internet outage, assume that the LAN works. Otherwise `decide` would
        // blame the LAN first, and an internet outage that outlasts the LAN outage would be missed.
        worst_case.has_lan_answer |= scope == AddressScope::Public;
        worst_case.gateway = assume_worst(evidence.gateway, self.references.gateway.misses);
        worst_case.outer = assume_worst(evidence.outer, self.references.outer.misses);
        let mut suspected = self.fault_of(scope, decide(&worst_case), censuses);
        if evidence.outer != Reference::Answers {
            suspected = suspected.map(|fault| self.without_router_reply(fault));
        }
        self.part_mut(scope).suspected = suspected;
    }

    /// Corrects a suspected fault that would claim a reply from the ISP's router, although there was
    /// none. It continues the cut that the routers have just shown, or else is only a guess.
    fn without_router_reply(&self, fault: Fault) -> Fault {
        if fault.evidence != PathEvidence::Networks {
            return fault;
        }
        match self.line.interruption {
            Some(cut) if cut.until >= fault.since && is_measured(cut.fault.evidence) => {
                Fault { since: fault.since.min(cut.fault.since), ..cut.fault }
            }
            _ => Fault { evidence: PathEvidence::Guess, ..fault },
        }
    }

    /// Checks whether the line is blocked, and asks for the evidence that is missing.
    fn judge_blockade(&mut self, now: Mono) {
        if self.is_blocked && self.peers.standings().all(|(_, standing)| standing.failures == 0) {
            // The targets that had stopped working have been removed.
            self.end_fault(AddressScope::Public, now, now);
        }
        self.may_be_blocked = false;
        if self.is_cut_off(AddressScope::Public) {
            return;
        }
        let cut = self.line.interruption.filter(|cut| cut.fault.evidence != PathEvidence::Networks);
        let circumstances = Circumstances {
            responses: Responses { any: self.line.answered, ..self.responses },
            recovered: self.recovered(AddressScope::Public),
            brief_cut: cut.map(|cut| cut.fault.since..cut.until),
            failures_min: if self.meter.is_lossy() { LOSSY_MISSES_MIN } else { 1 },
            restarted_at: self.restarted_blocked_at,
        };
        match blockade::assess(&self.peers, &circumstances, now) {
            Blockade::Absent => {}
            Blockade::Possible { witnesses } => {
                self.may_be_blocked = true;
                self.wants_query = true;
                self.meter.request_round();
                self.actions.extend(witnesses.into_iter().map(Action::ProbeWitness));
            }
            Blockade::Certain { since } => {
                self.line.fault = Some(Fault { since, evidence: PathEvidence::Networks });
                self.line.suspected = None;
                self.is_blocked = true;
                self.restarted_blocked_at = None;
            }
        }
    }

    /// Returns the LAN or internet fault that `verdict` implies for addresses in `scope`, if any.
    fn fault_of(
        &self,
        scope: AddressScope,
        verdict: Verdict,
        censuses: &Censuses,
    ) -> Option<Fault> {
        let (evidence, router, census) = match (verdict, scope == AddressScope::Public) {
            (Verdict::Lan(evidence), false) => (evidence, &self.references.gateway, &censuses.all),
            (Verdict::Line(evidence), true) => (evidence, &self.references.outer, &censuses.public),
            _ => return None,
        };
        let since = if is_measured(evidence) {
            let last_proof = router.replied.max(self.part(scope).answered);
            let first_held = self.first_held_after(scope, last_proof);
            first_held.map_or(router.first_miss, |started| started.min(router.first_miss))
        } else {
            census.first_silent?
        };
        Some(Fault { since: since.max(self.recovered(scope)), evidence })
    }

    /// Requests extra probes of a few targets ("witnesses") to test whether this agent can still
    /// reach addresses in `scope`. A response from any witness shows that it can.
    fn ask_witnesses(&mut self, scope: AddressScope, now: Mono) {
        if !std::mem::take(&mut self.part_mut(scope).wants_witnesses) || self.is_cut_off(scope) {
            return;
        }
        let start = self.last_failed + 1;
        let witnesses = self.peers.witnesses(scope, start, self.recovered(scope));
        self.actions.extend(witnesses.into_iter().map(Action::ProbeWitness));
        self.wants_query = true;
        // Ping the routers ahead of schedule, unless the relevant router has missed a ping: the
        // ISP's router if `scope` is public, or else the default gateway. Extra pings could then
        // exceed that router's rate limit, and three missed pings in a row would look like an
        // outage.
        let references = &mut self.references;
        let router =
            if scope == AddressScope::Public { &references.outer } else { &references.gateway };
        if router.misses == 0 {
            references.bring_forward(now);
        }
    }

    fn report_findings(&mut self, is_guessing: bool) {
        let findings = Findings {
            lan: self.lan.fault,
            line: self.line.fault,
            is_guessing,
            is_overruled: false,
        };
        if findings.line.is_some() && self.summary.findings.line.is_none() {
            self.trace_line();
        }
        if findings != self.summary.findings {
            self.summary.findings = findings;
            self.actions.push_back(Action::Report(findings));
        }
    }
}

/// Returns whether an outage was detected by pinging a router, rather than inferred from
/// unresponsive hosts.
fn is_measured(evidence: PathEvidence) -> bool {
    matches!(evidence, PathEvidence::Gateway | PathEvidence::Provider)
}

/// Returns `evidence` as if no responses were still pending, so that the network's state can be
/// decided without waiting for more hosts to respond.
fn without_awaited_hosts(mut evidence: Evidence) -> Evidence {
    evidence.addresses.awaited = 0;
    evidence.public_addresses.awaited = 0;
    evidence.public_networks.awaited = 0;
    evidence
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
