//! Tracks which of an agent's peers are responding, which shows whether its LAN works.
//!
//! A *peer* is either the address of a target or a *contact*. A contact is a manager or, for a
//! manager's built-in agent, a remote agent. Contacts are not probed, but send a message at least
//! every ten seconds.

use std::net::IpAddr;
use std::time::Duration;

use super::facts::{Tally, WIDESPREAD_MIN};
use super::last_time::LastTime;
use super::observation::{Contact, Dialled, Observation, Response};
use super::surroundings::{Address, Surroundings};
use crate::base::units::AddressScope;
use crate::line::quality::Grant;
use crate::model::{Mono, network_of};

/// A manager or remote agent that has sent nothing for this long is considered unresponsive.
pub(super) const CONTACT_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a manager or remote agent is remembered after the last contact with it. The age of a
/// contact is measured against the latest response from any public address rather than the current
/// time, so that contacts don't expire during an internet outage.
const CONTACT_LIFETIME: Duration = Duration::from_mins(10);
/// Maximum number of managers and remote agents to track. The limit can be low, because it takes
/// only a few hosts to distinguish an internet outage from coincidental failures.
const CONTACTS_MAX: usize = 32;
/// When a target does not respond, up to this many other targets are probed ahead of schedule to
/// test whether the agent's network works.
pub(super) const CROSS_CHECKS_MAX: usize = 3;

#[derive(Debug, Default)]
pub(super) struct TargetPeer {
    pub address: Option<Address>,
    /// The outcome of the latest probe, or `None` before the first one.
    pub latest: Option<Response>,
    /// The start time of the first probe in the current streak of unanswered probes.
    pub failing_since: Mono,
    /// The same, but it starts again if the LAN has answered before any failure has counted.
    pub silent_since: Mono,
    /// The start time of the latest unanswered probe.
    pub failed_at: Mono,
    /// The number of consecutive unanswered probes that were blamed on the target rather than on
    /// the agent's own network.
    pub counted: u32,
    /// The regular pings per second that cross the line. Only the address shows that, not the name.
    pub ping_rate: f32,
    /// What the budget for pings has allowed the running probe.
    pub grant: Grant,
    /// The fair requests among the recorded probes that have gone unanswered in a row.
    pub fair_misses: u32,
}

impl TargetPeer {
    /// Returns whether `probe` got the same response as the previous one, from the same address.
    pub fn is_repeated_by(&self, probe: &Observation) -> bool {
        let known_ip = self.address.map(|address| address.ip);
        self.latest == Some(probe.response)
            && probe.tested_ip().is_none_or(|ip| known_ip == Some(ip))
    }

    /// Records a probe, and returns the address that it has tested, if any. `lan_answered` is when
    /// any host last answered.
    pub fn record_probe(
        &mut self,
        probe: &Observation,
        surroundings: &Surroundings,
        lan_answered: Option<Mono>,
    ) -> Option<Address> {
        let Some(ip) = probe.tested_ip() else {
            self.latest = Some(Response::Inconclusive);
            return None;
        };
        let is_answered = probe.response == Response::Answered;
        // A failure may mean that the address is no longer assigned to this host, which changes its
        // scope.
        if !is_answered || !self.is_repeated_by(probe) {
            self.address = Some(surroundings.classify(ip));
        }
        let is_public = self.address.is_some_and(|address| address.is_public());
        self.ping_rate = if is_public { probe.ping_rate } else { 0.0 };
        if is_answered {
            self.counted = 0;
        } else {
            self.record_miss(probe.started, lan_answered);
        }
        self.latest = Some(probe.response);
        self.address
    }

    /// Starts or extends the streak of unanswered probes. `self.latest` is still the previous
    /// outcome.
    fn record_miss(&mut self, started: Mono, lan_answered: Option<Mono>) {
        if self.latest != Some(Response::Unanswered) {
            self.failing_since = started;
            self.silent_since = started;
        } else if self.counted == 0 && lan_answered.happened_since(self.silent_since) {
            self.silent_since = started;
        }
        self.failed_at = started;
    }
}

#[derive(Debug)]
struct ContactPeer {
    address: Address,
    is_manager: bool,
    /// When this manager or remote agent starts to count as unresponsive. Each message from it
    /// postpones this time, so it may be in the future.
    silent_since: Mono,
    active_at: Mono,
}

/// The time period over which a [`Census`] counts responding and unresponsive hosts.
#[derive(Debug, Clone, Copy)]
pub(super) struct Period {
    /// The send time of the most recent request that any host answered.
    pub answered: Option<Mono>,
    /// When the LAN last recovered. Failures before this time are outdated.
    pub recovered: Option<Mono>,
    pub now: Mono,
}

/// The hosts that have stopped responding, and those from which a response may still arrive.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Census {
    pub addresses: Tally,
    /// The earliest time at which any of the failing hosts stopped responding, but no earlier than
    /// the last response from any host or the end of the last outage. Unlike `first_silent`, this
    /// includes hosts that were already unresponsive before that last response.
    pub first_failure: Option<Mono>,
    /// When the first of the unresponsive hosts stopped responding.
    pub first_silent: Option<Mono>,
}

/// All hosts that an agent communicates with: its targets, its managers and, for the manager's
/// built-in agent, the remote agents.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// The targets by their index in the schedule. An entry is `None` if the target's results
    /// reveal nothing about the network.
    pub targets: Vec<Option<TargetPeer>>,
    contacts: Vec<ContactPeer>,
    /// How far away the manager is that the agent last had contact with.
    pub manager_scope: Option<AddressScope>,
    /// Whether remote agents stand in for public targets, because the built-in agent has none.
    pub counts_agents: bool,
}

impl Peers {
    /// Forgets the target with this `index`. Its successor is tracked only if it `is_evidence`.
    pub fn reset_target(&mut self, index: usize, is_evidence: bool) {
        if self.targets.len() <= index {
            self.targets.resize_with(index + 1, || None);
        }
        self.targets[index] = is_evidence.then(TargetPeer::default);
    }

    pub fn target(&self, index: usize) -> Option<&TargetPeer> {
        self.targets.get(index)?.as_ref()
    }

    pub fn target_mut(&mut self, index: usize) -> Option<&mut TargetPeer> {
        self.targets.get_mut(index)?.as_mut()
    }

    /// Returns the address scope of `ip` if it belongs to a known manager or remote agent.
    pub fn contact_scope(&self, ip: IpAddr) -> Option<AddressScope> {
        let contact = self.contacts.iter().find(|contact| contact.address.ip == ip)?;
        Some(contact.address.scope)
    }

    /// Records an exchange with a manager or remote agent, and updates the time at which that peer
    /// starts to count as unresponsive. If `contacts` is full, the least recently active peer is
    /// dropped.
    pub fn record_contact(&mut self, address: Address, contact: Contact, now: Mono) {
        let position = self.contacts.iter().position(|peer| peer.address.ip == address.ip);
        let previous = position.map(|index| self.contacts.swap_remove(index));
        let silent_since = match contact {
            Contact::ManagerDialled(_, Dialled::Unanswered) => {
                previous.as_ref().map_or(now, |previous| previous.silent_since.min(now))
            }
            // Regular messages don't necessarily follow a connection attempt. If a later attempt
            // goes unanswered, the manager counts as unresponsive at once.
            Contact::ManagerDialled(..) => now.after(CONTACT_LIFETIME),
            _ => now.after(CONTACT_TIMEOUT),
        };
        let was_manager = previous.is_some_and(|previous| previous.is_manager);
        let is_manager = was_manager || contact != Contact::AgentMessage;
        if contact != Contact::AgentMessage {
            self.manager_scope = Some(address.scope);
        }
        if self.contacts.len() >= CONTACTS_MAX {
            let indices = 0..self.contacts.len();
            let oldest = indices.min_by_key(|index| self.contacts[*index].active_at);
            self.contacts.swap_remove(oldest.unwrap_or(0));
        }
        self.contacts.push(ContactPeer { address, is_manager, silent_since, active_at: now });
    }

    /// Forgets the managers and remote agents that have been out of contact for at least
    /// [`CONTACT_LIFETIME`].
    ///
    /// `answered` is the time of the last response from any public address. It is used instead of
    /// the current time, so that contacts don't expire during an internet outage.
    pub fn expire_contacts(&mut self, answered: Mono) {
        self.contacts.retain(|contact| answered.since(contact.active_at) < CONTACT_LIFETIME);
    }

    /// Lets remote agents stand in for public targets, if no target or manager has turned out to be
    /// public.
    pub fn choose_stand_ins(&mut self) {
        // Leave the agents themselves out of the addresses.
        self.counts_agents = false;
        let has_public = self.addresses().any(|address| address.is_public());
        self.counts_agents = !has_public && self.are_all_probed();
    }

    /// Returns the addresses of all targets and managers, and of the agents that stand in for them.
    pub fn addresses(&self) -> impl Iterator<Item = Address> {
        let targets = self.targets.iter().flatten().filter_map(|target| target.address);
        let contacts = self.contacts.iter().filter(|contact| {
            contact.is_manager || (self.counts_agents && contact.address.is_public())
        });
        targets.chain(contacts.map(|contact| contact.address))
    }

    /// Returns whether `ip` is one of the [`Peers::addresses`].
    pub fn contains(&self, ip: IpAddr) -> bool {
        self.addresses().any(|address| address.ip == ip)
    }

    pub fn are_all_probed(&self) -> bool {
        self.targets.iter().flatten().all(|target| target.latest.is_some())
    }

    /// Returns whether the agent communicates with enough hosts to infer a network outage if they
    /// all stop responding.
    pub fn can_infer_outage(&self) -> bool {
        let private = self.addresses().filter(|address| address.scope == AddressScope::Private);
        self.addresses().any(|address| address.is_public())
            || count_distinct(private.map(|address| address.ip)) >= WIDESPREAD_MIN
    }

    /// Returns whether any host in `scope` or a more distant scope is unresponsive. For example,
    /// the internet is more distant than the LAN. A target counts as unresponsive unless its latest
    /// probe was answered, so this includes targets that have not been probed yet.
    pub fn has_unresponsive(&self, scope: AddressScope, now: Mono) -> bool {
        let has_target = self.targets.iter().flatten().any(|target| {
            target.latest != Some(Response::Answered)
                && target.address.is_none_or(|address| address.scope >= scope)
        });
        let mut contacts = self.contacts.iter().filter(|contact| contact.address.scope >= scope);
        has_target || contacts.any(|contact| contact.silent_since <= now)
    }

    /// Counts the other hosts that have stopped responding or may still respond.
    pub fn census(&self, period: Period) -> Census {
        let mut roll_call = RollCall::default();
        for target in self.targets.iter().flatten() {
            roll_call.add_target(target, period);
        }
        for contact in self.contacts.iter().filter(|contact| contact.address.is_remote()) {
            roll_call.add_contact(contact, period);
        }
        let earliest = period.answered.just_after().max(period.recovered.unwrap_or_default());
        Census {
            addresses: roll_call.tally(),
            first_failure: roll_call.first_failure.map(|at| at.max(earliest)),
            first_silent: roll_call.first_silent.map(|at| at.max(earliest)),
        }
    }

    /// Chooses the targets to probe in order to test whether the agent can reach addresses in
    /// `scope`, or in a wider one. Returns their indexes.
    ///
    /// The search starts at index `start`. It avoids, if possible, networks in which a target has
    /// failed to respond since `recovered`, the time at which the last network outage ended.
    pub fn cross_checks(&self, scope: AddressScope, start: usize, recovered: Mono) -> Vec<usize> {
        let mut candidates = Vec::new();
        let mut failed = Vec::new();
        for offset in 0..self.targets.len() {
            let index = (start + offset) % self.targets.len();
            let Some(target) = &self.targets[index] else { continue };
            let Some(address) = target.address.filter(|address| address.scope >= scope) else {
                continue;
            };
            match target.latest {
                Some(Response::Unanswered) if target.failed_at >= recovered => {
                    failed.push(address.ip);
                }
                Some(Response::Inconclusive) => {}
                _ => candidates.push((index, address.ip)),
            }
        }

        choose_diverse(&candidates, failed)
    }
}

/// Returns the indexes of up to [`CROSS_CHECKS_MAX`] `candidates` that differ from each other and
/// from the `taken` addresses: in their network if possible, and otherwise at least in their
/// address.
fn choose_diverse(candidates: &[(usize, IpAddr)], mut taken: Vec<IpAddr>) -> Vec<usize> {
    let mut chosen = Vec::new();
    for group_of in [network_of, std::convert::identity] {
        let mut covered: Vec<IpAddr> = taken.iter().map(|ip| group_of(*ip)).collect();
        covered.sort_unstable();
        for &(index, ip) in candidates {
            if chosen.len() == CROSS_CHECKS_MAX {
                return chosen;
            }
            if let Err(position) = covered.binary_search(&group_of(ip)) {
                covered.insert(position, group_of(ip));
                taken.push(ip);
                chosen.push(index);
            }
        }
    }
    chosen
}

/// Sorts the peers for a [`Census`].
#[derive(Default)]
struct RollCall {
    /// The hosts that have stopped since the last response from any host.
    silent: Vec<IpAddr>,
    has_silent_private_target: bool,
    /// The hosts that may still respond.
    awaited: Vec<IpAddr>,
    /// The number of targets that have not been probed yet.
    unprobed: usize,
    first_failure: Option<Mono>,
    first_silent: Option<Mono>,
}

impl RollCall {
    /// Adds a target, unless it tests nothing, or some host has answered since its last failure.
    fn add_target(&mut self, target: &TargetPeer, period: Period) {
        let Some(latest) = target.latest else {
            self.unprobed += 1;
            return;
        };
        let Some(address) = target.address else { return };
        if !address.is_remote() || latest == Response::Inconclusive {
            return;
        }
        if latest == Response::Answered || period.recovered.happened_after(target.failed_at) {
            self.awaited.push(address.ip);
        } else if !period.answered.happened_since(target.failed_at) {
            let is_silent = self.add_failing(address.ip, target.silent_since, period);
            if is_silent && address.scope == AddressScope::Private {
                self.has_silent_private_target = true;
            }
        }
    }

    /// Adds a manager or remote agent, which is awaited until its next message is overdue.
    fn add_contact(&mut self, contact: &ContactPeer, period: Period) {
        // After an outage has ended, give managers and remote agents time to reconnect.
        let has_just_recovered =
            period.recovered.is_some_and(|at| period.now < at.after(CONTACT_TIMEOUT));
        let may_reconnect =
            has_just_recovered && !period.answered.happened_since(contact.silent_since);
        if contact.silent_since > period.now || may_reconnect {
            self.awaited.push(contact.address.ip);
        } else {
            self.add_failing(contact.address.ip, contact.silent_since, period);
        }
    }

    /// Adds a host that has been failing `since` some time. Returns whether it is one of the silent
    /// ones, because no other host has answered since.
    fn add_failing(&mut self, ip: IpAddr, since: Mono, period: Period) -> bool {
        self.first_failure = Some(self.first_failure.map_or(since, |first| first.min(since)));
        if period.answered.happened_since(since) {
            return false;
        }
        self.first_silent = Some(self.first_silent.map_or(since, |first| first.min(since)));
        self.silent.push(ip);
        true
    }

    /// Counts the distinct addresses that are lost, and the further ones that may still respond.
    fn tally(&self) -> Tally {
        let silent = count_distinct(self.silent.iter().copied());
        let all = count_distinct(self.silent.iter().chain(&self.awaited).copied());
        // Both counts are capped, so their difference can miss a host that may still respond. One
        // that is already silent on another port is unlikely to.
        let is_any_awaited = self.awaited.iter().any(|ip| !self.silent.contains(ip));
        let awaited = (all - silent).max(is_any_awaited.into()) + self.unprobed;
        // A manager or agent may have been stopped on purpose, and a public target can be
        // unreachable while the LAN still works.
        let lost = if self.has_silent_private_target { silent } else { 0 };
        Tally { lost, awaited }
    }
}

/// Counts distinct addresses up to [`WIDESPREAD_MIN`], because that many are enough to indicate a
/// network outage.
fn count_distinct(ips: impl Iterator<Item = IpAddr>) -> usize {
    let mut seen = Vec::new();
    for ip in ips {
        if seen.len() < WIDESPREAD_MIN && !seen.contains(&ip) {
            seen.push(ip);
        }
    }
    seen.len()
}
