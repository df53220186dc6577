//! Determines whether unanswered probes are the fault of their targets, the agent's LAN or its
//! internet connection (called the *line* in the code).
//!
//! [`PathMonitor`] only coordinates its parts, each of which owns its state. It works in three
//! steps:
//!
//! 1. Each probe, ping and exchange with a manager updates the [`evidence`]. The LAN is judged by its
//!    [`peers`], and the line by its [far ends](far_ends). Two [routers](mod@reference) only show where
//!    it fails.
//! 2. [`decision::next_state`] derives the next [`state`]. An [`inquiry`] reduces the evidence to
//!    [`facts`], and the [`rules`] turn those into a verdict.
//! 3. Actions follow. [`checks`] asks for missing evidence, [`findings`] reports the state, and the
//!    [`held`] results of unanswered probes are released once it is clear whom to [`blame`].
//!
//! A [`checkpoint`] carries the state across a restart.
//!
//! The agent attributes a failure to its own network (*excuses* it) if the failure is in its LAN,
//! or if the ISP's router has stopped too. Otherwise it reports a [doubt](crate::model::Doubt),
//! which the manager settles by comparing places. `agent::prober::unresponsive` stores each
//! [`Action::Report`] as a record, from which `manager::evaluate::site` derives the outages of the
//! site.
//!
//! The same responses are [`samples`] of the line's quality, and show its [`addresses`]. A
//! [`trace`] finds where the path ends. This module does no I/O and takes the time as an argument.

mod addresses;
mod blame;
mod checkpoint;
mod checks;
mod decision;
mod evidence;
mod facts;
mod far_ends;
mod findings;
mod held;
mod inquiry;
mod last_time;
mod observation;
mod peers;
mod provider;
mod reference;
mod rules;
mod samples;
mod sides;
mod state;
mod stoppage;
mod surroundings;
mod survey;
mod throttled;
mod trace;

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

use crate::base::units::{AddressFilter, AddressScope, Family};
use crate::line::quality::{LineMeter, Quality};
use crate::model::Mono;
use crate::model::line::{HostPosition, LineAddresses, LineSettings};
use crate::probe::hop::{HopPing, HopReply, Purpose};
use addresses::AddressTracker;
use blame::{CONFIRMED_AFTER, Cause, Judge, Ruling};
pub use checkpoint::Checkpoint;
use checkpoint::{Saver, Situation};
use checks::{Checks, Requests};
use decision::{Cue, Transition};
use evidence::{NetworkEvidence, Novelty, Reach, ReviewInput, Update};
pub use far_ends::is_web_port;
use findings::Reporter;
pub use findings::{Findings, PathSummary};
use held::{HeldProbe, HeldResults};
pub use observation::{Contact, Dialled, Observation, Response};
use provider::Sighting;
use reference::Expectations;
use sides::side_of;
pub use state::Fault;
use state::{LINE, Part, Recovery, State};
use surroundings::{Address, Surroundings};
use throttled::Throttled;
use trace::Tracer;
pub use trace::{Subject, TracedPath};

/// Minimum time between reviews of the network's state, each of which takes time proportional to
/// the number of targets.
const REVIEW_SPACING: Duration = Duration::from_millis(100);
/// How often to review the agent's network while the cause of some failed probes is still unknown.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// While its verdict is open, a target may be probed again at a debt of one ping for each failure, up to
/// this. The one that is most likely down thus gets its proof first. Other extra pings wait until there is no debt.
const RECHECK_DEBT_MAX: u32 = 3;
/// A target with this many regular pings a second loses little time if it has to wait for the next.
const FREQUENT_RATE: f32 = 0.05;

/// An action that the network monitor asks its caller to perform. Actions must be performed in
/// order.
#[derive(Debug, PartialEq, Eq)]
pub enum Action<T> {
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
    Quality(Box<Quality>),
    Addresses(LineAddresses),
    Trace(TracedPath),
    /// Replace the saved checkpoint.
    Save(Box<Checkpoint>),
}

/// Monitors the agent's LAN and internet connection, to tell their failures from those of targets.
/// `T` is a probe result.
#[derive(Debug)]
pub struct PathMonitor<T> {
    evidence: NetworkEvidence,
    state: State,
    /// See [`PathSummary::is_known`].
    is_known: bool,
    review: Throttled,

    held: HeldResults<T>,
    checks: Checks,
    reporter: Reporter,
    meter: LineMeter,
    tracer: Tracer,
    addresses: AddressTracker,
    saver: Saver,

    actions: VecDeque<Action<T>>,
}

impl<T> Default for PathMonitor<T> {
    fn default() -> PathMonitor<T> {
        PathMonitor::new(AddressFilter::default(), |_| false)
    }
}

/// Setting up, and continuing after a restart.
impl<T> PathMonitor<T> {
    /// Creates a monitor without targets, which only pings the addresses within `reach`.
    pub fn new(reach: AddressFilter, is_own_address: fn(IpAddr) -> bool) -> PathMonitor<T> {
        PathMonitor {
            evidence: NetworkEvidence::new(Surroundings::new(reach, is_own_address)),
            state: State::default(),
            is_known: false,
            review: Throttled::default(),
            held: HeldResults::new(),
            checks: Checks::default(),
            reporter: Reporter::default(),
            meter: LineMeter::default(),
            tracer: Tracer::default(),
            addresses: AddressTracker::default(),
            saver: Saver::default(),
            actions: VecDeque::new(),
        }
    }

    /// Applies the settings from a manager.
    pub fn configure_line(&mut self, settings: LineSettings, now: Mono) {
        self.evidence.configure(settings);
        self.meter.configure(settings);
        self.advance(now);
    }

    /// Sets this host's addresses on its default routes, and where it is in its site's network.
    pub fn set_position(&mut self, addresses: &[IpAddr], position: HostPosition) {
        self.addresses.set_own(addresses);
        self.evidence.set_position(position);
    }

    /// Sets how often the routers are pinged, based on the shortest probe interval of any target.
    pub fn set_shortest_interval(&mut self, interval: Duration) {
        self.evidence.set_shortest_interval(interval);
        self.meter.set_shortest_interval(interval);
    }

    /// Resets the slot at `index` for a new target. Returns the previous target's unanswered probes
    /// that were still buffered because the cause of their failure was unknown.
    ///
    /// `is_evidence` is true if probes of the new target can show whether the agent's network is
    /// up. It is false for a loopback address, for example.
    pub fn reset_target(&mut self, index: usize, is_evidence: bool) -> Vec<T> {
        self.evidence.reset_target(index, is_evidence);
        self.tracer.cancel(Subject::Target(index));
        self.review.request();
        self.held.take(index)
    }

    /// Continues from the `checkpoint` of the previous run. Pass each target to
    /// [`PathMonitor::restore_target`] next.
    pub fn restore(&mut self, checkpoint: Checkpoint, now: Mono) {
        checkpoint.restore_evidence(&mut self.evidence, now);
        checkpoint.restore_meter(&mut self.meter);
        self.state = checkpoint.state();
        self.addresses.restore(checkpoint.addresses());
        self.saver = Saver::new(checkpoint, now);
        self.review.request();
    }

    /// Makes the target with this `index` a far end, if the checkpoint has its `host` and `port`.
    /// Returns its last address then.
    pub fn restore_target(&mut self, index: usize, host: u64, port: u16) -> Option<IpAddr> {
        let end = self.saver.saved().far_end(host, port)?;
        let is_restored = self.evidence.restore_target(index, end);
        is_restored.then_some(end.ip)
    }
}

/// Reading the monitor's conclusions.
impl<T> PathMonitor<T> {
    pub fn next_action(&mut self) -> Option<Action<T>> {
        self.actions.pop_front()
    }

    pub fn summary(&self) -> PathSummary {
        PathSummary {
            findings: self.reporter.findings(),
            is_known: self.is_known,
            queries: self.checks.queries(),
            settings: self.evidence.settings(),
            addresses: self.addresses.recorded(),
            cannot_trace: self.tracer.is_unusable(),
            dead_family: self.reporter.dead_family(),
        }
    }

    /// Returns the quality since the last record, or `None` if no public address is known.
    pub fn quality(&self, now: Mono) -> Option<Quality> {
        self.meter.quality(now)
    }

    /// Returns the last address of the manager that the agent dials at `port`, unless it has
    /// several.
    pub fn manager_address(&self, port: u16) -> Option<IpAddr> {
        self.saver.saved().manager_address(port)
    }

    /// Returns whether a fault of the agent's own network explains why no manager is connected.
    pub fn is_cut_off_from_managers(&self) -> bool {
        let scope = self.evidence.peers().manager_scope.unwrap_or(AddressScope::Public);
        self.state.is_cut_off(scope) || self.state.is_presumed_down(Part::leading_to(scope))
    }

    /// Returns whether the LAN or the whole line is suspected or presumed to be down.
    pub fn may_be_offline(&self) -> bool {
        self.state.suspects_own_network() || self.state.is_presumed_down(LINE)
    }

    /// Returns the IPv4 gateway and a public address behind it, while the ISP's router misses its pings.
    pub fn failing_route(&self) -> Option<(IpAddr, IpAddr)> {
        let routers = self.evidence.routers(0);
        let is_failing =
            routers.is_missing_outer() && !self.evidence.surroundings().position.is_router;
        routers.gateway.router.zip(routers.destination).filter(|_| is_failing)
    }

    /// Returns the probe results that are held back until their cause is known.
    pub fn held(&self) -> impl Iterator<Item = &T> {
        self.held.results()
    }

    /// Returns a value that changes with the set of held results, and when the agent's own network
    /// becomes or ceases to be their suspected cause.
    pub fn held_version(&self) -> (u64, bool) {
        (self.held.version(), !self.held.is_empty() && self.state.suspects_own_network())
    }

    /// Returns whether there is evidence that the agent's own network has caused the held failures.
    /// That is their verdict if an edit or a restart cuts the wait short.
    pub fn may_excuse_held(&self) -> bool {
        self.state.suspects_own_network()
            || self.held.probes().any(|probe| self.judge().may_excuse(probe))
    }
}

/// Keeping the probes of ping targets within the budget for pings.
impl<T> PathMonitor<T> {
    /// Returns the earliest time for a probe of `target` ahead of its schedule.
    ///
    /// Such probes also wait between a loss and the test for a limit. Otherwise they would take what is left
    /// of a router's allowance, and so much would fail that the line would seem to be cut.
    pub fn extra_probe_at(&self, target: usize) -> Mono {
        let budget = self.meter.budget();
        let Some(peer) = self.evidence.peers().target(target) else { return Mono(0) };
        let is_paced = budget.is_enforced()
            || budget.is_untested()
            || (budget.may_have_run_out()
                && budget.is_crowded()
                && peer.ping_rate >= FREQUENT_RATE);
        if !is_paced || peer.ping_rate == 0.0 {
            return Mono(0);
        }
        let is_urgent =
            peer.latest == Some(Response::Unanswered) && peer.counted <= CONFIRMED_AFTER;
        budget.falls_to(if is_urgent { self.failures(target).min(RECHECK_DEBT_MAX) } else { 0 })
    }

    /// Counts the latest results of `target` that were blamed on it or are still held.
    fn failures(&self, target: usize) -> u32 {
        let held = self.held.probes_of(target).map_or(0, VecDeque::len) as u32;
        self.judge().counted(target).saturating_add(held)
    }

    /// Records that a probe of `target` is starting, and returns how many of its `retries` it may make.
    pub fn start_probe(&mut self, target: usize, retries: u32, now: Mono) -> u32 {
        let may_confirm = self.failures(target) >= CONFIRMED_AFTER;
        match self.evidence.target_mut(target) {
            Some(peer) if peer.ping_rate > 0.0 => {
                let is_down = peer.counted > CONFIRMED_AFTER;
                peer.grant = self.meter.budget_mut().grant(retries + 1, is_down, may_confirm, now);
                peer.grant.requests - 1
            }
            _ => retries,
        }
    }
}

/// Recording observations.
impl<T> PathMonitor<T> {
    /// Submits a probe result, which is later returned to the caller in an [`Action::Record`]. A
    /// failure may be held back until it is known whether the agent's own network caused it.
    pub fn record_result(&mut self, mut probe: Observation, result: T, now: Mono) {
        let peer = self.evidence.target_mut(probe.target);
        let grant = peer.map_or_default(|peer| std::mem::take(&mut peer.grant));
        let (update, address) = self.evidence.record_probe(&probe, now);
        if update.answer.is_some() {
            self.end_trace(Subject::Target(probe.target));
        }
        self.follow_update(update, now);
        if let Some(address) = address.filter(Address::is_remote) {
            self.addresses.start(now);
            if probe.pings > 0 && address.is_public() {
                self.meter.budget_mut().settle(probe.pings, grant.requests, now);
                if probe.is_success() {
                    self.meter.budget_mut().record_probe_answer(address.ip);
                }
                if grant.fair == 0 && self.meter.budget().is_limited() {
                    // Its loss would say nothing about the line.
                    probe.first_packet = None;
                } else if grant.fair == 0 && probe.pings > 1 && probe.is_success() {
                    self.meter.record_unfair_loss(address.ip, probe.started);
                }
            }
            if self.is_measuring() {
                samples::add_probe(
                    &mut self.meter,
                    &probe,
                    address,
                    self.evidence.surroundings(),
                    now,
                );
            }
        }
        self.hold_or_release(HeldProbe::new(&probe, address, grant, now), result);
        self.advance(now);
    }

    /// Records an exchange with the manager or remote agent at `ip`.
    pub fn record_contact(&mut self, ip: IpAddr, contact: Contact, now: Mono) {
        self.record_exchange(ip.to_canonical(), contact, now, now);
        self.advance(now);
    }

    /// Like [`PathMonitor::record_contact`], for an exchange that began at `sent`.
    fn record_exchange(&mut self, ip: IpAddr, contact: Contact, sent: Mono, now: Mono) {
        let address = self.evidence.classify_contact(ip);
        let update = self.evidence.record_exchange(address, contact, sent, now);
        samples::add_contact(&mut self.meter, contact, address, &self.evidence, now);
        self.follow_update(update, now);
        if address.is_remote() {
            self.addresses.start(now);
            if let Contact::ManagerDialled(..) = contact {
                self.checks.record_dial(sent);
            }
        }
    }

    /// Records the outcome of a ping from [`PathMonitor::take_pings`].
    pub fn record_ping(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        match ping.purpose {
            Purpose::Echo | Purpose::ExtraEcho | Purpose::Abandoned => {
                self.meter.record_ping(ping, reply, now);
                let update = self.evidence.record_echo(ping, reply);
                self.follow_update(update, now);
            }
            Purpose::Connection(port) => {
                samples::add_connection(&mut self.meter, ping, reply);
                if let Some(dialled) = Dialled::from_reply(reply) {
                    let contact = Contact::ManagerDialled(port, dialled);
                    self.record_exchange(ping.destination, contact, ping.sent, now);
                }
            }
            Purpose::Sample | Purpose::Burst => {
                // A sample must not even change when failures are judged.
                self.meter.record_ping(ping, reply, now);
                return;
            }
            Purpose::Trace => {
                let provider = self.evidence.routers(side_of(ping.destination)).outer.router;
                if let Some(path) = self.tracer.record(reply, provider, now) {
                    self.report_trace(path);
                }
            }
            Purpose::Gateway
            | Purpose::ExtraGateway
            | Purpose::GatewayTrial
            | Purpose::Outer
            | Purpose::ExtraOuter
            | Purpose::Search => self.record_router_ping(ping, reply, now),
        }
        self.advance(now);
    }

    /// Records the outcome of a ping of a router, or of a search for one. Only the main routers
    /// count for the line's quality and addresses.
    fn record_router_ping(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        let update = self.evidence.record_router_ping(ping, reply, now);
        self.follow_update(update, now);
        self.checks.follow_router_ping(ping, &self.evidence);
        if side_of(ping.destination) == self.evidence.main_side() {
            if self.is_measuring() {
                self.meter.record_ping(ping, reply, now);
            }
            self.follow_provider(ping, reply, now);
        }
    }

    /// Updates the address of the ISP's router from the outcome of a `ping`.
    fn follow_provider(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        let routers = self.evidence.main_routers();
        if let Some(router) = routers.provider_in(ping, reply) {
            self.tracer.mark_usable();
            match self.addresses.record_provider(router) {
                Sighting::Known => {}
                Sighting::Stranger => self.evidence.bring_router_pings_forward(now),
                // On another line, the ISP's first router may be nearer.
                Sighting::Replacement => self.evidence.request_router_search(),
            }
        } else if ping.purpose == Purpose::Search && routers.has_given_up() {
            self.addresses.forget_provider();
        }
    }

    /// Reacts to new evidence. An answer ends the failures that it disproves at once, and anything
    /// else that may change a verdict is left to a review.
    fn follow_update(&mut self, update: Update, now: Mono) {
        if self.has_news(update) {
            self.review.request();
        }
        if let Some(answer) = update.answer {
            if answer.reach >= Reach::Public {
                self.meter.record_response(answer.ip, true, answer.sent);
            }
            self.step(Cue::Answer(answer), now);
            if answer.reach > Reach::Lan {
                self.is_known = true;
            }
        }
    }

    /// Returns whether an `update` calls for a review.
    fn has_news(&self, update: Update) -> bool {
        let may_change_verdict = match update.novelty {
            Novelty::Routine => false,
            Novelty::RoutinePing => self.state.is_undecided(),
            Novelty::Change => true,
        };
        let may_release_results = update.answer.is_some() && !self.held.is_empty();
        may_change_verdict || may_release_results
    }
}

/// Running the tasks that are due.
impl<T> PathMonitor<T> {
    /// Returns the next time at which [`PathMonitor::advance`] or [`PathMonitor::take_pings`]
    /// should be called, or `None` if nothing is scheduled.
    pub fn next_at(&self) -> Option<Mono> {
        let times = [
            self.evidence.far_ends().next_at(),
            self.review.due(),
            self.reporter.repeat_at(),
            self.meter.period_end(),
            self.addresses.due(),
            self.saver.due(),
            self.checks.next_query_at(),
            self.next_ping_at(),
        ];
        times.into_iter().flatten().min()
    }

    /// Reviews the state, queues records and a checkpoint, and queries the managers, as far as each
    /// of these is due.
    pub fn advance(&mut self, now: Mono) {
        let update = self.evidence.expire_messages(now);
        self.follow_update(update, now);
        if self.review.take(REVIEW_SPACING, now) {
            self.run_review(now);
        }
        if let Some(findings) = self.reporter.take_repetition(now) {
            self.actions.push_back(Action::Report(findings));
        }
        self.advance_meter(now);
        self.tracer.defer_targets(trace::has_line_priority(&self.state, &self.evidence, now));
        if let Some(addresses) = self.addresses.take_record(self.evidence.settings().public, now) {
            self.actions.push_back(Action::Addresses(addresses));
        }
        self.advance_checkpoint(now);
        self.checks.issue_query(now);
    }

    /// Queues a checkpoint if one is due. This is never inlined, to keep the probes' stacks small.
    #[inline(never)]
    fn advance_checkpoint(&mut self, now: Mono) {
        let situation = Situation {
            state: &self.state,
            evidence: &self.evidence,
            meter: &self.meter,
            summary: self.summary(),
        };
        if let Some(checkpoint) = self.saver.take_due(&situation, now) {
            self.actions.push_back(Action::Save(checkpoint));
        }
    }

    fn next_ping_at(&self) -> Option<Mono> {
        let times = [
            self.evidence.next_router_ping_at(),
            self.tracer.next_at().map(|due| due.max(self.meter.budget().free_at())),
            self.checks.next_ping_at(&self.state, &self.evidence, &self.meter),
            self.next_meter_ping_at(),
            self.meter.sample_at().filter(|_| self.is_measuring()),
        ];
        times.into_iter().flatten().min()
    }

    /// Returns the pings and test connections that are due. The outcome of each must be passed to
    /// [`PathMonitor::record_ping`].
    pub fn take_pings(&mut self, now: Mono) -> Vec<HopPing> {
        if self.next_ping_at().is_none_or(|due| due > now) {
            return Vec::new();
        }
        self.refresh_hosts();
        let mut pings = self.evidence.take_router_pings(now);
        if now >= self.meter.budget().free_at() {
            pings.extend(self.tracer.take_ping(now));
        }
        pings.extend(self.checks.take_connection(&self.state, &self.evidence, &self.meter, now));
        pings.extend(self.checks.take_abandoned_ping(&self.state, &self.evidence, now));
        pings.extend(self.take_meter_pings(now));
        if self.is_measuring() {
            pings.extend(self.meter.take_samples(now));
        }
        self.charge(&pings, now);
        pings
    }

    /// Charges the budget for those of the `pings` that cross the line, and updates its size.
    fn charge(&mut self, pings: &[HopPing], now: Mono) {
        let budget = self.meter.budget_mut();
        budget.regular_rate = self.evidence.main_routers().period.as_secs_f32().recip();
        for target in self.evidence.peers().targets.iter().flatten() {
            budget.regular_rate += target.ping_rate;
        }
        for ping in pings.iter().filter(|ping| ping.port().is_none() && ping.ttl > 1) {
            if self.evidence.surroundings().classify(ping.destination).is_public() {
                budget.settle(1, 0, now);
            }
        }
    }

    /// Stops pinging the hosts that are no longer targets or managers.
    fn refresh_hosts(&mut self) {
        self.evidence.refresh_hosts(&self.state);
        self.meter.retain_hosts(|ip| self.evidence.peers().contains(ip));
    }
}

/// Measuring the line's quality.
impl<T> PathMonitor<T> {
    /// Returns whether packets say anything about the line's quality. They don't while it is down.
    fn is_measuring(&self) -> bool {
        !self.state.is_cut_off(AddressScope::Public)
    }

    fn next_meter_ping_at(&self) -> Option<Mono> {
        if self.is_measuring() { self.meter.round_at() } else { None }
    }

    /// Returns the pings of hosts and routers that the meter wants sent now.
    fn take_meter_pings(&mut self, now: Mono) -> Vec<HopPing> {
        if self.next_meter_ping_at().is_none_or(|due| due > now) {
            return Vec::new();
        }
        let mut pings = self.meter.take_pings(now);
        for ping in self.evidence.main_routers().extra_pings(now) {
            if self.meter.wants_router_ping(ping.purpose) {
                pings.push(ping);
            }
        }
        pings
    }

    /// Queues the record of the line's quality if it is due, traces a line that has become
    /// degraded, and updates what is expected of the routers.
    fn advance_meter(&mut self, now: Mono) {
        let had_heavy_loss = self.meter.has_heavy_loss();
        self.meter.set_cut_off(!self.is_measuring() || self.state.is_presumed_down(LINE));
        if let Some(quality) = self.meter.advance(now) {
            self.actions.push_back(Action::Quality(quality));
        }
        if self.meter.has_heavy_loss() && !had_heavy_loss {
            self.tracer.request_line(&self.evidence);
        }
        self.evidence.set_expectations(Expectations {
            has_misses: self.meter.is_lossy() || self.meter.wants_router_ping(Purpose::ExtraOuter),
            is_slow: self.meter.is_slow(),
        });
    }
}

/// Deciding, and acting on the decision.
impl<T> PathMonitor<T> {
    /// Weighs all the evidence, releases the held results whose cause is then known, and tests the
    /// network for the others.
    fn run_review(&mut self, now: Mono) {
        self.refresh_hosts();
        let input = ReviewInput {
            unanswered: self.held.unanswered(),
            is_out_of_time: self.held.is_full(),
            is_lossy: self.meter.is_lossy(),
        };
        self.evidence.begin_review(input, &self.state, now);

        // A manager must learn of a doubt before it sees the failures that it may explain.
        self.step(Cue::Review, now);
        self.held.remember_interruptions(&self.state);
        self.meter.budget_mut().is_proof_awaited = false;
        for target in self.held.targets() {
            self.release_decided(target, now);
        }
        self.cross_check(now);

        if self.held.is_empty() && self.evidence.is_complete_without_line() {
            self.is_known = true;
        }
        let is_open = !self.held.is_empty() || self.state.awaits_far_ends();
        self.review.reschedule(is_open.then(|| now.after(POLL_INTERVAL)));
    }

    /// Takes the next state, acts on what has changed, and reports it.
    fn step(&mut self, cue: Cue, now: Mono) {
        let old = self.state;
        self.state = decision::next_state(&old, cue, &self.evidence, now);
        let mut has_recovered = false;
        for part in Part::ALL {
            match Transition::of(part, &old, &self.state, cue) {
                Some(Transition::Recovered(recovery)) => {
                    self.follow_recovery(recovery, now);
                    has_recovered = true;
                }
                Some(Transition::Interrupted { since }) => self.evidence.record_interruption(since),
                Some(Transition::Doubted) => self.evidence.dismiss_interruption(),
                None => {}
            }
        }
        match cue {
            Cue::Answer(answer) => self.evidence.forgive_interruption(answer, now),
            Cue::Review => self.request_awaited(now),
        }
        if cue == Cue::Review || has_recovered || self.state.router != old.router {
            self.report_findings(cue);
        }
    }

    /// Passes the end of a fault or doubt on to the parts of the monitor.
    fn follow_recovery(&mut self, recovery: Recovery, now: Mono) {
        self.evidence.record_recovery(recovery, &self.state, now);
        self.meter.discard_outage(recovery.since, now);
        match recovery.part {
            Part::Lan => {
                if self.evidence.main_routers().is_in_use() {
                    // The line has yet to show that it is back too.
                    self.is_known = false;
                }
            }
            Part::Line(Family::Any) => self.end_trace(Subject::Line),
            Part::Line(Family::V4 | Family::V6) => {}
        }
        if !recovery.was_down {
            // Far ends that had stopped before the doubt are still failing, and may raise another.
            self.review.request();
        }
        // Contact the managers now, instead of waiting for the reconnection backoff to expire.
        self.checks.request_query();
    }

    /// Reports the findings if they have changed, and traces a line that has just failed.
    fn report_findings(&mut self, cue: Cue) {
        let previous = self.reporter.findings();
        // This looks at every target, so it is left to reviews.
        let is_guessing = if cue == Cue::Review { self.evidence.is_guessing() } else { None };
        self.reporter.update(&self.state, &self.evidence, is_guessing);
        let findings = self.reporter.findings();
        if findings.is_about_whole_line() && !previous.is_about_whole_line() {
            if self.meter.has_heavy_loss() {
                // The hops that the trace of the loss has found would be taken for those of the failure.
                self.tracer.cancel(Subject::Line);
            }
            self.tracer.request_line(&self.evidence);
        }
        if findings != previous {
            self.actions.push_back(Action::Report(findings));
        }
    }

    /// Asks for the evidence that the verdicts on the line and its families are waiting for.
    fn request_awaited(&mut self, now: Mono) {
        for family in [Family::V4, Family::V6, Family::Any] {
            let requests = self.checks.request_awaited(family, &self.state, &self.evidence, now);
            self.dispatch(requests, now);
        }
    }

    /// Tests the LAN and the line, if unanswered probes or pings have called them into question.
    fn cross_check(&mut self, now: Mono) {
        for probe in self.held.take_new_failures() {
            self.checks.follow_failure(&probe, &self.evidence);
        }
        let last_failed = self.held.last_failed();
        for scope in [AddressScope::Private, AddressScope::Public] {
            let requests =
                self.checks.take_cross_check(scope, last_failed, &self.state, &self.evidence);
            self.dispatch(requests, now);
        }
    }

    /// Passes each of the `requests` on to the part that can carry it out.
    fn dispatch(&mut self, requests: Requests, now: Mono) {
        self.actions.extend(requests.recheck.map(Action::Recheck));
        self.actions.extend(requests.cross_checks.into_iter().map(Action::CrossCheck));
        if requests.wants_echoes {
            self.meter.request_round();
        }
        if requests.wants_router_pings {
            self.evidence.bring_router_pings_forward(now);
        }
    }

    /// Ends the trace for a failure that is over, and reports it if it had found where the path
    /// ends.
    fn end_trace(&mut self, subject: Subject) {
        if let Some(path) = self.tracer.cancel(subject) {
            self.report_trace(path);
        }
    }

    /// Queues the record of a finished trace, unless it explains no failure.
    fn report_trace(&mut self, path: TracedPath) {
        let is_degraded = self.meter.has_heavy_loss();
        if let Some(path) = self.tracer.conclude(path, &self.state, &self.evidence, is_degraded) {
            self.actions.push_back(Action::Trace(path));
        }
    }
}

/// Holding and releasing results.
impl<T> PathMonitor<T> {
    fn judge(&self) -> Judge<'_> {
        Judge { state: &self.state, evidence: &self.evidence, meter: &self.meter }
    }

    /// Releases a new `result` at once if its cause is obvious and no earlier one of its target is
    /// held. Otherwise holds it for a review.
    fn hold_or_release(&mut self, probe: HeldProbe, result: T) {
        if self.held.probes_of(probe.target).is_none()
            && !(probe.grant.needs_proof && probe.is_unanswered())
            && let Some(cause) = self.judge().obvious_cause(&probe)
        {
            self.release(&probe, result, cause);
            return;
        }
        self.held.push(probe, result);
        self.review.request();
    }

    /// Releases the held results of `target` in order, up to the first whose cause is still
    /// unknown.
    fn release_decided(&mut self, target: usize, now: Mono) {
        while let Some(queue) = self.held.probes_of(target) {
            match self.judge().rule_on_oldest(queue, now) {
                Ruling::Release(cause) => {
                    let Some((probe, result)) = self.held.pop(target) else { return };
                    self.release(&probe, result, cause);
                }
                ruling @ (Ruling::Recheck | Ruling::Prove) => {
                    self.meter.budget_mut().is_proof_awaited |= ruling == Ruling::Prove;
                    if self.held.claim_recheck(target) {
                        self.actions.push_back(Action::Recheck(target));
                    }
                    return;
                }
                Ruling::Wait => return,
            }
        }
    }

    /// Queues the record of a `result` whose `cause` is known, and traces a target that it shows to
    /// be down.
    fn release(&mut self, probe: &HeldProbe, result: T, cause: Cause) {
        if cause == Cause::Interruption {
            self.report_interruptions(probe);
        }
        let is_excused = cause != Cause::Target;
        if probe.is_unanswered()
            && matches!(cause, Cause::Target | Cause::PingLimit)
            && let Some(peer) = self.evidence.target_mut(probe.target)
        {
            peer.counted = peer.counted.saturating_add((!is_excused).into());
            peer.fair_misses = peer.fair_misses.saturating_add(probe.grant.fair);
            if !is_excused && self.judge().is_newly_down(probe.target) {
                self.tracer.request_target(probe.target, &self.evidence);
            }
        } else {
            self.evidence.reset_blame(probe.target);
        }
        self.actions.push_back(Action::Record { result, is_excused });
    }

    /// Reports the start and the end of each interruption that made `probe` fail, unless that has
    /// been done. Its lost packets then no longer count against the line's quality.
    fn report_interruptions(&mut self, probe: &HeldProbe) {
        let current = self.reporter.findings();
        let length_min = self.judge().shortest_interruption(probe);
        for interruption in probe.interruptions(&self.state) {
            if let Some(unreported) = self.reporter.take_unreported(interruption, length_min) {
                self.meter.discard_outage(unreported.fault.since, unreported.until);
                self.actions.push_back(Action::Report(current.during(unreported)));
                self.actions.push_back(Action::Report(current));
            }
        }
    }
}

#[cfg(test)]
mod tests;
