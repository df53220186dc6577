//! Tracks which of an agent's peers are responding, which shows whether its LAN works.
//!
//! A *peer* is either the address of a target or a *contact*. A contact is a manager or, for a
//! manager's built-in agent, a remote agent. Contacts are not probed, but send a message at least
//! every ten seconds.

use std::net::IpAddr;
use std::time::Duration;

use super::facts::{Tally, WIDESPREAD_MIN};
use super::last_time::LastTime;
use crate::base::units::AddressScope;
use crate::model::{Mono, network_of};

/// A manager or remote agent that has sent nothing for this long is considered unresponsive.
pub(super) const CONTACT_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a manager or remote agent is remembered after the last contact with it. The age of a
/// contact is measured against the latest response from any public address rather than the current
/// time, so that contacts don't expire during an internet outage.
const CONTACT_LIFETIME: Duration = Duration::from_secs(600);
/// Maximum number of managers and remote agents to track. The limit can be low, because it takes
/// only a few hosts to distinguish an internet outage from coincidental failures.
const CONTACTS_MAX: usize = 32;
/// When a target does not respond, up to this many other targets are probed ahead of schedule to
/// test whether the agent's network works.
pub(super) const CROSS_CHECKS_MAX: usize = 3;

/// What a probe or a connection reveals about the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Response {
    /// The host responded, even if only with a refusal.
    Answered,
    Unanswered,
    /// No packet was sent, for example because the name did not resolve.
    Inconclusive,
}

/// An exchange with a manager or a remote agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Contact {
    /// A session with a manager has begun, on a new connection.
    ManagerSession,
    ManagerMessage,
    /// This agent has tried to connect to a manager at this port.
    ManagerDialled(u16, Dialled),
    AgentMessage,
}

/// The outcome of an attempt to connect to a manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialled {
    Accepted,
    Refused,
    Unanswered,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Address {
    pub ip: IpAddr,
    /// The scope is private for any address on this side of the line.
    pub scope: AddressScope,
}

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
    pub fn target(&mut self, index: usize) -> Option<&mut TargetPeer> {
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

    pub fn choose_stand_ins(&mut self) {
        self.counts_agents = false;
        let has_public = self.addresses().any(|address| address.scope == AddressScope::Public);
        self.counts_agents = !has_public && self.are_all_probed();
    }

    /// Returns the addresses of all targets and managers, and of the agents that stand in for them.
    pub fn addresses(&self) -> impl Iterator<Item = Address> {
        let targets = self.targets.iter().flatten().filter_map(|target| target.address);
        let contacts = self.contacts.iter().filter(|contact| {
            contact.is_manager
                || (self.counts_agents && contact.address.scope == AddressScope::Public)
        });
        targets.chain(contacts.map(|contact| contact.address))
    }

    pub fn are_all_probed(&self) -> bool {
        self.targets.iter().flatten().all(|target| target.latest.is_some())
    }

    /// Returns whether the agent communicates with enough hosts to infer a network outage if they
    /// all stop responding.
    pub fn can_infer_outage(&self) -> bool {
        let private = self.addresses().filter(|address| address.scope == AddressScope::Private);
        self.addresses().any(|address| address.scope == AddressScope::Public)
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
        let after_answer = period.answered.just_after();
        let mut failing = Vec::new();
        let mut awaited = Vec::new();
        let mut unprobed = 0;
        let mut has_private_target = false;
        for target in self.targets.iter().flatten() {
            let (Some(latest), Some(address)) = (target.latest, target.address) else {
                unprobed += usize::from(target.latest.is_none());
                continue;
            };
            if address.scope == AddressScope::Own || latest == Response::Inconclusive {
                continue;
            }
            if latest == Response::Answered || period.recovered.happened_after(target.failed_at) {
                awaited.push(address.ip);
            } else if !period.answered.happened_since(target.failed_at) {
                failing.push((address.ip, target.silent_since));
                let is_new = target.silent_since >= after_answer;
                has_private_target |= is_new && address.scope == AddressScope::Private;
            }
        }

        for contact in self.contacts.iter().filter(|peer| peer.address.scope != AddressScope::Own) {
            let is_new = !period.answered.happened_since(contact.silent_since);
            // After an outage has ended, give managers and remote agents time to reconnect.
            let may_reconnect =
                is_new && period.recovered.is_some_and(|at| period.now < at.after(CONTACT_TIMEOUT));
            if contact.silent_since > period.now || may_reconnect {
                awaited.push(contact.address.ip);
            } else {
                failing.push((contact.address.ip, contact.silent_since));
            }
        }

        let earliest = after_answer.max(period.recovered.unwrap_or_default());
        let first_failure = failing.iter().map(|(_, since)| earliest.max(*since)).min();
        // Only the hosts that have stopped since the last response from any host count as lost.
        failing.retain(|(_, since)| *since >= after_answer);
        let first_silent = failing.iter().map(|(_, since)| earliest.max(*since)).min();
        let silent: Vec<IpAddr> = failing.into_iter().map(|(ip, _)| ip).collect();
        let lost = count_distinct(silent.iter().copied());
        let all = count_distinct(silent.iter().chain(&awaited).copied());

        // Don't wait for a host that is already unresponsive on another port, because it is unlikely
        // to respond on this one. Each target that has not been probed yet may still respond.
        let is_any_awaited = awaited.iter().any(|ip| !silent.contains(ip));
        let awaited = (all - lost).max(is_any_awaited.into()) + unprobed;
        // A manager or agent may have been stopped on purpose, and a public target can be
        // unreachable while the LAN still works.
        let lost = if has_private_target { lost } else { 0 };
        Census { addresses: Tally { lost, awaited }, first_failure, first_silent }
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

        let mut chosen = Vec::new();
        // In the first pass, choose at most one target per network (IPv4 /16 or IPv6 /32). If that
        // yields too few targets, a second pass allows one per IP address.
        for group_of in [network_of, std::convert::identity] {
            let mut covered: Vec<IpAddr> = failed.iter().map(|ip| group_of(*ip)).collect();
            covered.sort_unstable();
            for (index, ip) in &candidates {
                if chosen.len() == CROSS_CHECKS_MAX {
                    return chosen;
                }
                if let Err(position) = covered.binary_search(&group_of(*ip)) {
                    covered.insert(position, group_of(*ip));
                    failed.push(*ip);
                    chosen.push(*index);
                }
            }
        }
        chosen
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
