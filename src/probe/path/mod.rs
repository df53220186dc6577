//! Determines whether unanswered probes are the fault of their targets, the agent's LAN or its
//! internet connection (called the *line* in the code).
//!
//! [`PathMonitor`] works in three steps:
//!
//! 1. Each probe, ping and exchange with a manager updates the [`evidence`]. The LAN is judged by its
//!    [`peers`], and the line by its [far ends](far_ends). Two [routers](mod@reference) only show where
//!    it fails.
//! 2. [`decision::next_state`] derives the next [`state`] from the evidence, by the [`rules`].
//! 3. [`actions`] follow from the change of state, and [`held`] releases the results of unanswered
//!    probes once the state shows who is to blame.
//!
//! A [`checkpoint`] carries the state across a restart.
//!
//! The agent attributes a failure to its own network (*excuses* it) if the failure is in its LAN, or
//! if the ISP's router has stopped too. Otherwise it reports a [`Doubt`], which the manager settles by
//! comparing places. `agent::prober::unresponsive` stores each [`Action::Report`] as a record, from which
//! `manager::evaluate::site` derives the outages of the site.
//!
//! The same responses describe the [line](mod@line) further: its quality, its addresses, and where
//! the path ends. This module does no I/O and takes the time as an argument.

mod actions;
mod checkpoint;
mod decision;
mod evidence;
mod facts;
mod far_ends;
mod held;
mod inquiry;
mod last_time;
mod line;
mod older_managers;
mod peers;
mod provider;
mod reference;
mod rules;
mod state;
mod stoppage;
mod survey;
mod trace;

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

use crate::base::units::{AddressFilter, AddressScope, Family};
use crate::model::line::{LineAddresses, LineSettings};
use crate::model::{Doubt, Mono, Router, micros};
use crate::probe::hop::{HopPing, HopReply, Purpose};
use crate::probe::quality::{FirstPacket, Quality};
use actions::{MISSES_BEFORE_CROSS_CHECK, Tests};
pub(crate) use checkpoint::Checkpoint;
use checkpoint::Saver;
use decision::Cue;
use evidence::{Answer, Evidence, Reach};
pub(crate) use far_ends::is_web_port;
use far_ends::side_of;
use held::HeldQueues;
use line::AddressTracker;
use peers::{Address, Period, TargetPeer};
pub(crate) use peers::{Contact, Dialled, Response};
use reference::ReferencePoints;
pub(crate) use state::Fault;
use state::{LINE, Part, State};
use trace::Tracer;
pub(crate) use trace::{Subject, TracedPath};

/// Minimum time between reviews of the network's state, each of which takes time proportional to the
/// number of targets.
const REVIEW_SPACING: Duration = Duration::from_millis(100);
/// How often to review the agent's network while the cause of some failed probes is still
/// unknown. This is also the minimum interval between the agent's connectivity test requests to its
/// managers.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often an ongoing network fault is recorded again. This must be under an hour, because a
/// report looks back only one hour before its period to find faults that had already begun.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1800);

/// The monitor's conclusions about the LAN and the internet connection. This is
/// [`crate::model::PathState`] with monotonic times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Findings {
    pub lan: Option<Fault>,
    pub line: Option<Fault>,
    pub doubt: Option<Doubt<Mono>>,
    pub router: Option<Router<Mono>>,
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

    /// Returns whether the line is down, or in doubt for more than a single far end or IP family.
    fn is_about_whole_line(&self) -> bool {
        let is_wide = |doubt: Doubt<Mono>| doubt.family == Family::Any && doubt.networks > 1;
        self.line.is_some() || self.doubt.is_some_and(is_wide)
    }
}

/// A summary of the state of the agent's network. Any change to it must be sent to managers
/// immediately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct PathSummary {
    pub findings: Findings,
    /// Whether the agent has determined the state of its network since it started, or since its LAN
    /// returned.
    pub is_known: bool,
    /// A counter that is incremented to make the agent test its network by contacting its managers.
    pub queries: u64,
    pub settings: LineSettings,
    /// The addresses that were last recorded.
    pub addresses: LineAddresses,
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
    CrossCheck(usize),
    /// Probe the target with this index again now.
    Recheck(usize),
    /// Tells the caller to record a change in the state of the LAN or the internet connection.
    Report(Findings),
    /// Record the quality of the line during the period that has just ended.
    Quality(Quality),
    Addresses(LineAddresses),
    Trace(TracedPath),
    /// Replace the saved checkpoint.
    Save(Box<Checkpoint>),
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
    /// Whether the probe was a ping or a DNS query rather than a connection.
    pub is_datagram: bool,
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

/// Monitors the agent's LAN and internet connection, to tell their failures from those of targets.
/// `T` is a probe result.
#[derive(Debug)]
pub(crate) struct PathMonitor<T> {
    evidence: Evidence,
    state: State,
    review: Throttled,

    held: HeldQueues<T>,
    tests: Tests,
    tracer: Tracer,
    addresses: AddressTracker,
    saver: Saver,

    actions: VecDeque<Action<T>>,
    summary: PathSummary,
    /// When to report an ongoing fault again.
    repeat_at: Option<Mono>,
    /// Asks the agent to test its connections to the managers.
    query: Throttled,
}

impl<T> Default for PathMonitor<T> {
    fn default() -> PathMonitor<T> {
        PathMonitor::new(AddressFilter::default(), |_| false)
    }
}

impl<T> PathMonitor<T> {
    /// Creates a monitor without targets.
    pub fn new(reach: AddressFilter, is_own_address: fn(IpAddr) -> bool) -> PathMonitor<T> {
        PathMonitor {
            evidence: Evidence::new(reach, is_own_address),
            state: State::default(),
            review: Throttled::default(),
            held: HeldQueues::new(),
            tests: Tests::default(),
            tracer: Tracer::default(),
            addresses: AddressTracker::default(),
            saver: Saver::default(),
            actions: VecDeque::new(),
            summary: PathSummary::default(),
            repeat_at: None,
            query: Throttled::default(),
        }
    }

    pub fn summary(&self) -> PathSummary {
        self.summary
    }

    /// Returns whether a fault of the agent's own network explains why no manager is connected.
    pub fn is_cut_off_from_managers(&self) -> bool {
        let scope = self.evidence.peers.manager_scope.unwrap_or(AddressScope::Public);
        let doubt = self.state[Part::leading_to(scope)].phase.doubt();
        self.state.is_cut_off(scope) || doubt.is_some_and(|doubt| doubt.evidence.is_some())
    }

    /// Returns whether the LAN or the whole line is suspected or presumed to be down.
    pub fn may_be_offline(&self) -> bool {
        let doubt = self.state[LINE].phase.doubt();
        self.suspects_own_network() || doubt.is_some_and(|doubt| doubt.evidence.is_some())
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
        let targets = &mut self.evidence.peers.targets;
        if targets.len() <= index {
            targets.resize_with(index + 1, || None);
        }
        targets[index] = is_evidence.then(TargetPeer::default);
        self.evidence.far_ends.remove_target(index);
        self.tracer.cancel(Subject::Target(index));
        self.review.request();
        self.held.take(index)
    }

    /// Sets how often the routers are pinged, based on the shortest probe interval of any target.
    pub fn set_shortest_interval(&mut self, interval: Duration) {
        for routers in &mut self.evidence.routers {
            routers.set_shortest_interval(interval);
        }
        self.evidence.meter.set_shortest_interval(interval);
    }

    /// Submits a probe result, which is later returned to the caller in an [`Action::Record`]. A
    /// failure may be held back until it is known whether the agent's own network caused it.
    pub fn record_result(&mut self, probe: Observation, result: T, now: Mono) {
        let (address, answer) = self.evidence.record_probe(&probe, now);
        if answer.is_some() {
            self.end_trace(Subject::Target(probe.target));
        }
        self.follow_answer(answer, now);
        if let Some(address) = address.filter(|address| address.scope != AddressScope::Own) {
            self.addresses.due.get_or_insert(now);
            if !self.state.is_cut_off(AddressScope::Public) {
                self.evidence.measure_probe(&probe, address, now);
            }
        }
        self.hold_or_record(&probe, address, result);
        self.advance(now);
    }

    /// Records an exchange with the manager or remote agent at `ip`.
    pub fn record_contact(&mut self, ip: IpAddr, contact: Contact, now: Mono) {
        self.record_exchange(ip.to_canonical(), contact, now, now);
        self.advance(now);
    }

    /// Like [`PathMonitor::record_contact`], for an exchange that began at `sent`.
    fn record_exchange(&mut self, ip: IpAddr, contact: Contact, sent: Mono, now: Mono) {
        let known = self.evidence.peers.contact_scope(ip).map(|scope| Address { ip, scope });
        let address = known.unwrap_or_else(|| self.evidence.classify(ip));
        let answer = self.evidence.record_exchange(address, contact, sent, now);
        self.follow_answer(answer, now);
        if address.scope != AddressScope::Own {
            self.addresses.due.get_or_insert(now);
            if let Contact::ManagerDialled(..) = contact {
                self.tests.dialled_at = self.tests.dialled_at.max(Some(sent));
            }
        }
    }

    /// Retracts an internet outage that was only inferred from unresponsive hosts, and disables
    /// this inference for a while. A manager requests this when other agents can't reach those
    /// hosts either, unless it settles doubts itself.
    pub fn overrule_guess(&mut self, now: Mono) {
        self.evidence.overruling = Some(older_managers::Overruling { received_at: now });
        self.evidence.has_news |= self.held.count > 0;
        self.step(Cue::Overruled, now);
        self.advance(now);
    }

    /// Returns the pings and test connections that are due. The outcome of each must be passed to
    /// [`PathMonitor::record_ping`].
    pub fn take_pings(&mut self, now: Mono) -> Vec<HopPing> {
        if self.next_ping_at().is_none_or(|due| due > now) {
            return Vec::new();
        }
        self.evidence.choose_destinations(&self.state);
        let mut pings = Vec::new();
        for routers in &mut self.evidence.routers {
            pings.extend(routers.take_due(&self.evidence.allowed, now));
        }
        pings.extend(self.tracer.take_ping(now));
        pings.extend(self.take_tests(now));
        if self.round_at().is_some_and(|due| due <= now) {
            pings.extend(self.evidence.meter.take_pings(now));
            let extra = self.evidence.references().extra_pings(now).into_iter();
            pings.extend(extra.filter(|ping| self.evidence.meter.wants_router_ping(ping.purpose)));
        }
        pings
    }

    fn next_ping_at(&self) -> Option<Mono> {
        let [v4, v6] = self.evidence.routers.each_ref().map(ReferencePoints::next_at);
        let times = [v4, v6, self.tracer.next_at(), self.round_at(), self.next_test_at()];
        times.into_iter().flatten().min()
    }

    /// Returns when the next pings that measure the line are due. None are sent while it is down.
    fn round_at(&self) -> Option<Mono> {
        self.evidence.meter.round_at().filter(|_| !self.state.is_cut_off(AddressScope::Public))
    }

    /// Records the outcome of a ping from [`PathMonitor::take_pings`].
    pub fn record_ping(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        match ping.purpose {
            Purpose::Echo | Purpose::ExtraEcho | Purpose::Abandoned => {
                let answer = self.evidence.record_echo(ping, reply);
                self.evidence.has_news |= self.state.is_undecided();
                self.follow_answer(answer, now);
            }
            Purpose::Connection(port) => self.record_connection(ping, port, reply, now),
            Purpose::Trace => self.continue_trace(ping.destination, reply, now),
            _ => self.record_router_ping(ping, reply, now),
        }
        self.advance(now);
    }

    /// Records the outcome of a test connection to a manager.
    fn record_connection(&mut self, ping: &HopPing, port: u16, reply: HopReply, now: Mono) {
        let (dialled, packet) = match reply {
            HopReply::Echo(took) => {
                (Dialled::Accepted, Some(FirstPacket::of_handshake(micros(took))))
            }
            HopReply::Refused => (Dialled::Refused, None),
            HopReply::Lost => (Dialled::Unanswered, Some(FirstPacket::Lost)),
            _ => return,
        };
        if let Some(packet) = packet {
            self.evidence.meter.record_connection(ping, packet);
        }
        let contact = Contact::ManagerDialled(port, dialled);
        self.record_exchange(ping.destination, contact, ping.sent, now);
    }

    /// Records the outcome of a router ping. Repeated misses cause other hosts to be probed early.
    fn record_router_ping(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        let answer = self.evidence.record_router_ping(ping, reply, now);
        self.evidence.has_news |= self.state.is_undecided();
        self.follow_answer(answer, now);
        let routers = &self.evidence.routers[side_of(ping.destination)];
        self.tests.wants_line_check |=
            ping.purpose == Purpose::Outer && routers.outer.misses == MISSES_BEFORE_CROSS_CHECK;
        self.tests.wants_lan_check |=
            ping.purpose == Purpose::Gateway && routers.gateway.misses == MISSES_BEFORE_CROSS_CHECK;
        self.measure_router(ping, reply, now);
    }

    /// Returns the next time at which [`PathMonitor::advance`] or [`PathMonitor::take_pings`]
    /// should be called, or `None` if nothing is scheduled.
    pub fn next_at(&self) -> Option<Mono> {
        let Evidence { meter, far_ends, .. } = &self.evidence;
        let records = [self.repeat_at, meter.period_end(), self.addresses.due, far_ends.next_at()];
        let tasks = [self.review.due, self.query.due, self.saver.due, self.next_ping_at()];
        tasks.into_iter().chain(records).flatten().min()
    }

    /// Performs whichever of these tasks are due:
    ///
    /// - Reviewing the state of the LAN and the internet connection.
    /// - Repeating the report of an ongoing outage.
    /// - Recording the line's quality and addresses, and saving a checkpoint.
    /// - Incrementing `summary.queries`, which tells the agent to test its connections to managers.
    pub fn advance(&mut self, now: Mono) {
        self.evidence.has_news |= self.evidence.far_ends.expire_messages(now);
        if std::mem::take(&mut self.evidence.has_news) {
            self.review.request();
        }
        if self.review.take(REVIEW_SPACING, now) {
            self.run_review(now);
            let is_open = self.held.count > 0 || self.state.awaits_far_ends();
            self.review.due = is_open.then(|| now.after(POLL_INTERVAL));
        }
        if self.summary.findings.down_since().is_none() && self.summary.findings.doubt.is_none() {
            self.repeat_at = None;
        } else if now >= *self.repeat_at.get_or_insert(now.after(REPEAT_INTERVAL)) {
            self.repeat_at = Some(now.after(REPEAT_INTERVAL));
            self.actions.push_back(Action::Report(self.summary.findings));
        }
        self.advance_line(now);
        self.advance_checkpoint(now);
        if self.query.take(POLL_INTERVAL, now) {
            self.summary.queries += 1;
        }
    }

    /// Takes the next state, and acts on the change.
    fn step(&mut self, cue: Cue, now: Mono) {
        let next = decision::next_state(&self.state, cue, &self.evidence, now);
        let old = std::mem::replace(&mut self.state, next);
        self.act(&old, cue, now);
    }

    /// Ends the failures that an `answer` disproves, without waiting for the next review.
    fn follow_answer(&mut self, answer: Option<Answer>, now: Mono) {
        let Some(answer) = answer else { return };
        self.step(Cue::Answer(answer), now);
        self.evidence.has_news |= self.held.count > 0;
        self.summary.is_known |= answer.reach > Reach::Lan;
    }

    /// Weighs all the evidence, and releases the held results whose cause is then known.
    fn run_review(&mut self, now: Mono) {
        let evidence = &mut self.evidence;
        evidence.choose_destinations(&self.state);
        let recovered = self.state[Part::Lan].recovered_at;
        let period = Period { answered: evidence.lan_answered, recovered, now };
        evidence.census = evidence.peers.census(period);
        evidence.held = self.held.unanswered();
        evidence.is_out_of_time = self.held.is_full();

        // A manager must learn of a doubt before it sees the failures that it may explain.
        self.step(Cue::Review, now);
        self.release_held(now);
        self.cross_check(AddressScope::Private, now);
        self.cross_check(AddressScope::Public, now);
        let Evidence { lan_answered, peers, .. } = &self.evidence;
        // The line of a router that has just started takes a while, so only its answer settles that.
        let awaits_line = self.evidence.references().is_in_use();
        self.summary.is_known |= self.held.count == 0
            && lan_answered.is_some()
            && peers.are_all_probed()
            && !awaits_line;
    }

    /// Returns whether the LAN or the line will count as down unless a response arrives soon.
    fn suspects_own_network(&self) -> bool {
        self.state.is_suspected(Part::Lan) || self.state.is_suspected(LINE)
    }
}

#[cfg(test)]
mod tests;
