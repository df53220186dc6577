//! Tracks which of an agent's peers are responding.
//!
//! A *peer* is either the address of a target or a *contact*. A contact is a manager or, for a
//! manager's built-in agent, a remote agent. Contacts are not probed, but send a message at least
//! every ten seconds.

use std::net::IpAddr;
use std::time::Duration;

use super::decision::{Tally, WIDESPREAD_MIN};
use crate::base::units::AddressScope;
use crate::model::Mono;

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
pub(super) const WITNESSES_MAX: usize = 3;

/// What a probe reveals about the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Response {
    /// The host responded, even if only with a refusal.
    Answered,
    Unanswered,
    /// No packet was sent, for example because the name did not resolve.
    Inconclusive,
}

/// A message from a manager or a remote agent, or the outcome of an attempt to connect to a
/// manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Contact {
    ManagerMessage,
    /// A manager's host accepted or refused a connection.
    ManagerReached,
    ManagerUnanswered,
    AgentMessage,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Address {
    pub ip: IpAddr,
    pub scope: AddressScope,
}

#[derive(Debug, Default)]
pub(super) struct TargetPeer {
    pub address: Option<Address>,
    /// The outcome of the latest probe, or `None` before the first one.
    pub latest: Option<Response>,
    /// The start time of the first probe in the current streak of unanswered probes. `failed_at` is
    /// the start time of the latest.
    pub silent_since: Mono,
    pub failed_at: Mono,
    /// The number of consecutive unanswered probes that were blamed on the target rather than on
    /// the agent's own network.
    pub counted: u32,
    /// `None` unless the target has worked at a public address. It is boxed, because most
    /// targets of a large fleet are private.
    pub standing: Option<Box<Standing>>,
}

/// Whether a public target that has worked still does.
#[derive(Debug, Clone, Copy)]
pub(super) struct Standing {
    /// The address at which the target last worked. A portal's name server may give out its own.
    pub ip: IpAddr,
    pub port: u16,
    /// When the latest probe started.
    pub probed_at: Mono,
    /// When the first of the consecutive probes started that were unanswered or rejected.
    pub stopped_at: Option<Mono>,
    pub failures: u32,
}

#[derive(Debug)]
struct ContactPeer {
    address: Address,
    is_manager: bool,
    /// When this manager or remote agent starts to count as unresponsive. Each message from it
    /// postpones this time, so it may be in the future.
    silent_since: Mono,
    active_at: Mono,
    /// When its last message arrived.
    heard_at: Option<Mono>,
}

/// The time period over which a [`Census`] counts responding and unresponsive hosts.
#[derive(Debug, Clone, Copy)]
pub(super) struct Period {
    /// The send time of the most recent request that any of the counted hosts answered.
    pub answered: Option<Mono>,
    /// When the LAN or the internet connection last recovered. Failures before this time are
    /// outdated.
    pub recovered: Mono,
    pub now: Mono,
}

/// The number of hosts that have stopped responding, and the number from which a response may still
/// arrive.
///
/// When the LAN is being assessed, both private and public addresses are counted, because both are
/// reached through the LAN. For the internet connection, only public addresses are counted.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Census {
    pub addresses: Tally,
    pub networks: Tally,
    /// The earliest time at which any of the failing hosts stopped responding, but no earlier than
    /// the last response from any host or the end of the last network outage. Unlike
    /// `first_silent`, this includes hosts that were already unresponsive before that last
    /// response.
    pub first_failure: Option<Mono>,
    /// When the first of the unresponsive hosts stopped responding.
    pub first_silent: Option<Mono>,
    /// When the number of unresponsive networks reached three, which suggests an internet outage.
    pub widespread_at: Option<Mono>,
    /// When the latest unanswered probe started, and the index of its target.
    pub last_failure: Option<(Mono, usize)>,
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

    /// Records a message from, or a connection attempt to, a manager or remote agent. Also updates
    /// the time at which that peer starts to count as unresponsive. If `contacts` is full, the
    /// least recently active peer is dropped.
    pub fn record_contact(&mut self, address: Address, contact: Contact, now: Mono) {
        let position = self.contacts.iter().position(|peer| peer.address.ip == address.ip);
        let previous = position.map(|index| self.contacts.swap_remove(index));
        let silent_since = match contact {
            Contact::ManagerMessage | Contact::AgentMessage => now.after(CONTACT_TIMEOUT),
            // Allow `CONTACT_LIFETIME`, rather than the shorter `CONTACT_TIMEOUT`, before this
            // manager counts as unresponsive. It has answered a connection attempt, but regular
            // messages don't necessarily follow. If a later attempt goes unanswered, the manager
            // counts as unresponsive at once.
            Contact::ManagerReached => now.after(CONTACT_LIFETIME),
            Contact::ManagerUnanswered => {
                previous.as_ref().map_or(now, |previous| previous.silent_since.min(now))
            }
        };
        let heard_at = match contact {
            Contact::ManagerMessage | Contact::AgentMessage => Some(now),
            _ => previous.as_ref().and_then(|previous| previous.heard_at),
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
        self.contacts.push(ContactPeer {
            address,
            is_manager,
            silent_since,
            active_at: now,
            heard_at,
        });
    }

    /// Forgets the managers and remote agents that have been out of contact for at least
    /// [`CONTACT_LIFETIME`].
    ///
    /// `answered` is the time of the last response from any public address. It is used instead of
    /// the current time, so that contacts don't expire during an internet outage.
    pub fn expire_contacts(&mut self, answered: Mono) {
        self.contacts.retain(|contact| answered.since(contact.active_at) < CONTACT_LIFETIME);
    }

    /// Returns the addresses of all targets and managers.
    pub fn addresses(&self) -> impl Iterator<Item = Address> {
        let targets = self.targets.iter().flatten().filter_map(|target| target.address);
        let managers = self.contacts.iter().filter(|contact| contact.is_manager);
        targets.chain(managers.map(|contact| contact.address))
    }

    /// Returns the index and standing of each target that has worked at a public address.
    pub fn standings(&self) -> impl Iterator<Item = (usize, Standing)> {
        let targets = self.targets.iter().enumerate();
        targets.filter_map(|(index, target)| Some((index, *target.as_ref()?.standing.as_deref()?)))
    }

    /// Returns the public addresses of managers and remote agents, with the time of the last message
    /// from each, if there was one.
    pub fn public_contacts(&self) -> impl Iterator<Item = (IpAddr, Option<Mono>)> {
        let contacts = self.contacts.iter();
        let public = contacts.filter(|contact| contact.address.scope == AddressScope::Public);
        public.map(|contact| (contact.address.ip, contact.heard_at))
    }

    pub fn are_all_probed(&self) -> bool {
        self.targets.iter().flatten().all(|target| target.latest.is_some())
    }

    /// Returns whether the agent communicates with enough hosts to infer a network outage if they
    /// all stop responding.
    pub fn can_infer_outage(&self) -> bool {
        let mut private = Distinct::default();
        for address in self.addresses() {
            match address.scope {
                AddressScope::Public => return true,
                AddressScope::Private => private.insert(address.ip),
                AddressScope::Own => {}
            }
        }
        private.0.len() >= WIDESPREAD_MIN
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

    /// Counts the hosts that have stopped responding or may still respond, among those whose
    /// address scope is `scope` or a wider one. From narrowest to widest, the scopes are: this
    /// host, private addresses, public addresses.
    pub fn census(&self, scope: AddressScope, period: Period) -> Census {
        let mut count = Count::default();
        let mut has_silent_target = false;
        for (index, target) in self.targets.iter().enumerate() {
            let Some(target) = target else { continue };
            let (Some(latest), Some(address)) = (target.latest, target.address) else {
                count.unprobed += usize::from(target.latest.is_none());
                continue;
            };
            if address.scope < scope || latest == Response::Inconclusive {
                continue;
            }
            if latest == Response::Answered || target.failed_at < period.recovered {
                count.awaited.push(address.ip);
            } else if Some(target.failed_at) > period.answered {
                let is_new = count.add_failure(address.ip, target.silent_since, period);
                has_silent_target |= is_new && address.scope == scope;
                count.last_failure = count.last_failure.max(Some((target.failed_at, index)));
            }
        }

        for contact in self.contacts.iter().filter(|contact| contact.address.scope >= scope) {
            let is_new = Some(contact.silent_since) > period.answered;
            // After a network outage has ended, give managers and remote agents time to reconnect.
            let may_reconnect = is_new
                && period.recovered > Mono(0)
                && period.now < period.recovered.after(CONTACT_TIMEOUT);
            if contact.silent_since > period.now || may_reconnect {
                count.awaited.push(contact.address.ip);
            } else {
                count.add_failure(contact.address.ip, contact.silent_since, period);
            }
        }

        let mut census = count.finish();
        if !has_silent_target {
            // Clear the counts of unresponsive hosts, so that no network outage is inferred, unless
            // a target in exactly this address scope is unresponsive. Other unresponsive hosts are
            // not enough evidence: a manager or agent may have been stopped on purpose, and a
            // target in a more distant scope, such as the internet, can be unreachable while the
            // LAN still works.
            census.addresses.silent = 0;
            census.networks.silent = 0;
        }
        census
    }

    /// Chooses the targets to probe in order to test whether the agent's own network works. Returns
    /// their indices.
    ///
    /// A target qualifies if its address scope is `scope` or wider (public is wider than private).
    /// The search starts at index `start`. It avoids, if possible, networks in which a target has
    /// failed to respond since `recovered`, the time at which the last network outage ended.
    pub fn witnesses(&self, scope: AddressScope, start: usize, recovered: Mono) -> Vec<usize> {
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
                if chosen.len() == WITNESSES_MAX {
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

/// The running totals from which a [`Census`] of responding and unresponsive hosts is computed.
#[derive(Default)]
struct Count {
    /// The hosts that have stopped responding since the last response from any host, each with the
    /// time at which it stopped.
    silent: Vec<(Mono, IpAddr)>,
    awaited: Vec<IpAddr>,
    /// The number of targets that have not been probed yet, and whose addresses are therefore
    /// unknown.
    unprobed: usize,
    first_failure: Option<Mono>,
    last_failure: Option<(Mono, usize)>,
}

impl Count {
    /// Adds a host that has been unresponsive since `silent_since`. Returns `true` if no other host
    /// has responded since that time.
    fn add_failure(&mut self, ip: IpAddr, silent_since: Mono, period: Period) -> bool {
        let after_answer = period.answered.map_or(Mono(0), |answered| Mono(answered.0 + 1));
        let from = silent_since.max(after_answer).max(period.recovered);
        self.first_failure = Some(self.first_failure.map_or(from, |first| first.min(from)));
        let is_new = silent_since >= after_answer;
        if is_new {
            self.silent.push((from, ip));
        }
        is_new
    }

    /// Counts the distinct addresses and networks of the unresponsive hosts, and of the hosts that
    /// may still respond. At most `WIDESPREAD_MIN` distinct addresses and networks are tracked.
    /// Each target that has not been probed yet counts as one more host that may still respond.
    fn finish(mut self) -> Census {
        self.silent.sort_unstable();
        let mut addresses = Distinct::default();
        let mut networks = Distinct::default();
        let mut widespread_at = None;
        for (since, ip) in &self.silent {
            addresses.insert(*ip);
            networks.insert(network_of(*ip));
            if networks.0.len() >= WIDESPREAD_MIN {
                widespread_at.get_or_insert(*since);
            }
        }
        let silent_addresses = addresses.0.len();
        let silent_networks = networks.0.len();

        let mut is_any_awaited = false;
        for ip in &self.awaited {
            // Don't wait for a host that is already unresponsive on another port, because it is
            // unlikely to respond on this one.
            is_any_awaited = is_any_awaited || self.silent.iter().all(|(_, silent)| silent != ip);
            addresses.insert(*ip);
            networks.insert(network_of(*ip));
        }
        let awaited_min = usize::from(is_any_awaited);
        let mut awaited_networks = networks.0.len() - silent_networks;
        if silent_networks >= WIDESPREAD_MIN {
            awaited_networks = awaited_min;
        }
        let awaited_addresses = (addresses.0.len() - silent_addresses).max(awaited_min);
        Census {
            addresses: Tally {
                silent: silent_addresses,
                awaited: awaited_addresses + self.unprobed,
            },
            networks: Tally { silent: silent_networks, awaited: awaited_networks + self.unprobed },
            first_failure: self.first_failure,
            first_silent: self.silent.first().map(|(since, _)| *since),
            widespread_at,
            last_failure: self.last_failure,
        }
    }
}

/// A set of addresses that stops growing at [`WIDESPREAD_MIN`] entries, because that many are
/// enough to indicate a network outage.
#[derive(Default)]
pub(super) struct Distinct(pub Vec<IpAddr>);

impl Distinct {
    pub fn insert(&mut self, ip: IpAddr) {
        if self.0.len() < WIDESPREAD_MIN && !self.0.contains(&ip) {
            self.0.push(ip);
        }
    }
}

/// Returns the /16 network of an IPv4 address, or the /32 network of an IPv6 address.
pub(super) fn network_of(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V4(v4) => IpAddr::V4((u32::from(v4) >> 16 << 16).into()),
        IpAddr::V6(v6) => IpAddr::V6((u128::from(v6) >> 96 << 96).into()),
    }
}
