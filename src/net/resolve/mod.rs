//! Name resolution with deadlines and a cache.
//!
//! The system's resolver blocks and can't be cancelled, so lookups run on a pool of threads, and
//! concurrent callers share one lookup per name. A caller whose name has recent addresses in the
//! `cache` does not wait at all: the name is refreshed in the background.

pub(crate) mod cache;
mod confirm;
pub(crate) mod container_restart;
mod control;
mod local_names;
mod queue;

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use crate::base::units::{Host, HostPort};
use crate::model::budget::Resource;
use crate::model::{Failure, FailureKind, Mono};
use crate::sys::threads::{Pool, STACK_BYTES, lock};
use crate::sys::{budget, clock};
use cache::CachedName;
use control::Control;
use local_names::LocalNames;
use queue::{LookupQueue, Ticket};

/// The maximum number of concurrent lookups. Threads are only started when they are needed.
pub(crate) const THREADS_MAX: usize = 128;
const THREADS_MIN: usize = 4;
/// The budget for probes has this many descriptors for each concurrent lookup. Lookups, which can't
/// be cancelled and also serve alerts, take theirs from the reserve, and so use up to half of it.
const DESCRIPTORS_PER_LOOKUP: usize = 6;
/// The maximum number of cached names. When the cache is full, all names without a pending lookup
/// are evicted.
const NAMES_MAX: usize = 100_000;
/// How long [`Resolver::refresh`] waits for a name server that may be dead.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of lookups behind their median time.
const LOOKUP_TIMES_MAX: usize = 256;

const MDNS_HINT: &str = "; if the device is on, mDNS doesn't reach it, or a firewall here such as ufw \
    drops the replies from UDP port 5353: allow those, or use its IP address";

type Lookup = dyn Fn(&str, &LocalNames) -> io::Result<Vec<IpAddr>> + Send + Sync;

/// A caching resolver. Clones share the cache and the threads.
#[derive(Clone)]
pub struct Resolver(Arc<Shared>);

struct Shared {
    lookup: Box<Lookup>,
    local_names: LocalNames,
    state: Mutex<ResolverState>,
    lookup_finished: Condvar,
    pool: Arc<Pool>,
}

struct ResolverState {
    names: HashMap<Box<str>, CachedName>,
    queue: LookupQueue,
    /// How long the name server took for the answers since [`Resolver::take_lookup_time`].
    lookup_times: Vec<Duration>,
    /// This is `None` unless the resolver was made [`Resolver::with_control`].
    control: Option<Control>,
}

impl ResolverState {
    fn entry(&mut self, host: &str) -> &mut CachedName {
        self.names.entry(host.into()).or_default()
    }

    fn finish_lookup(&mut self, ticket: &Ticket, result: io::Result<Vec<IpAddr>>) {
        self.queue.finish(ticket);
        if self.names.len() > NAMES_MAX {
            self.names.retain(|_, entry| entry.is_pending());
        }
        self.record_result(&ticket.host, result);
    }

    fn record_result(&mut self, host: &str, result: io::Result<Vec<IpAddr>>) {
        let entry = self.names.entry(host.into()).or_default();
        entry.finish_lookup(result, clock::mono());
        if let Some(control) = self.control.as_ref().filter(|_| !confirm::is_multicast_name(host)) {
            entry.assign_blame(control, clock::mono());
        }
    }
}

impl Default for Resolver {
    /// Returns a resolver that uses the system's resolver for lookups.
    fn default() -> Self {
        let descriptors = budget::ledger().capacity().of(Resource::Descriptors) as usize;
        let threads = (descriptors / DESCRIPTORS_PER_LOOKUP).clamp(THREADS_MIN, THREADS_MAX);
        Resolver::with_threads(Box::new(look_up), threads)
    }
}

impl Resolver {
    /// Returns a resolver that calls `lookup` instead of the system's resolver.
    #[cfg(test)]
    pub(crate) fn with(
        lookup: impl Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync + 'static,
    ) -> Self {
        Resolver::with_threads(Box::new(move |host, _| lookup(host)), THREADS_MAX)
    }

    fn with_threads(lookup: Box<Lookup>, threads: usize) -> Resolver {
        let state = ResolverState {
            names: HashMap::new(),
            queue: LookupQueue::new(threads),
            lookup_times: Vec::new(),
            control: None,
        };
        Resolver(Arc::new(Shared {
            lookup,
            local_names: LocalNames::default(),
            state: Mutex::new(state),
            lookup_finished: Condvar::new(),
            // The control has a thread of its own.
            pool: Pool::new("resolve", STACK_BYTES, threads + 1),
        }))
    }

    /// Resolves `address`, waiting no later than `deadline`. The address that most recently
    /// accepted a connection comes first in the result.
    ///
    /// If the cached addresses are old, this waits up to half of the remaining time for a new
    /// lookup, and then falls back on them.
    ///
    /// # Errors
    ///
    /// Fails with [`FailureKind::Dns`] if a name server reports that the name has no address, or
    /// if the name is broken. Fails with [`FailureKind::Local`] if no name server answers and no addresses are cached.
    pub(crate) fn resolve(
        &self,
        address: &HostPort,
        deadline: Mono,
    ) -> Result<Vec<SocketAddr>, Failure> {
        let host = match &address.host {
            Host::Ip(ip) => return Ok(vec![SocketAddr::new(*ip, address.port)]),
            Host::Name(_) if address.host.zoned().is_some() => return resolve_zone(address),
            Host::Name(host) => host,
        };
        let now = clock::mono();
        let mut state = lock(&self.0.state);
        let entry = state.entry(host);
        if !entry.has_recent_addrs(now) {
            let remaining = deadline.since(now);
            let timeout = if entry.has_addrs() { remaining / 2 } else { remaining };
            state = self.wait_for_lookup(state, host, now, now.after(timeout));
        } else if entry.needs_refresh(now) {
            self.request_lookup(&mut state, host);
        }

        let entry = state.entry(host);
        let addrs = entry.addrs(address.port, now);
        let has_ever_resolved = entry.has_ever_resolved();
        drop(state);
        addrs.map_err(|(why, text)| {
            let is_unknown_device = !has_ever_resolved && confirm::is_multicast_name(host);
            let hint = if is_unknown_device { MDNS_HINT } else { "" };
            Failure { why, text: format!("resolve {host}: {text}{hint}") }
        })
    }

    /// Looks `address` up in the background, so that it can be reached even if no name server
    /// responds when it is needed. Addresses that are younger than `age_max` are left alone.
    pub(crate) fn prefetch(&self, address: &HostPort, age_max: Duration) {
        let Some(host) = dns_name(address) else { return };
        let mut state = lock(&self.0.state);
        let entry = state.entry(host);
        let now = clock::mono();
        let is_young = entry.has_addrs() && entry.age(now).is_some_and(|age| age < age_max);
        if !is_young && entry.needs_refresh(now) {
            self.request_lookup(&mut state, host);
        }
    }

    /// Returns the addresses that are cached for the name in `address`, without a lookup.
    pub(crate) fn cached(&self, address: &HostPort) -> Option<Vec<SocketAddr>> {
        lock(&self.0.state).names.get(dns_name(address)?)?.addrs(address.port, clock::mono()).ok()
    }

    /// Uses `ip` for `address` until a lookup is answered, unless one has been already.
    pub(crate) fn remember(&self, address: &HostPort, ip: IpAddr) {
        self.update(address, |entry| entry.remember(ip));
    }

    /// Keeps the last addresses of `.local` names in the data directory `dir`, and loads those that are
    /// there.
    pub(crate) fn keep_local_names(&self, dir: &Path) {
        self.0.local_names.load(dir);
    }

    /// Waits briefly for a new lookup of `address`, in case it has moved since it was cached. Does
    /// nothing while its lookups fail.
    pub(crate) fn refresh(&self, address: &HostPort) {
        let Some(host) = dns_name(address) else { return };
        let mut state = lock(&self.0.state);
        let entry = state.entry(host);
        if entry.has_addrs() && !entry.last_lookup_failed() {
            let now = clock::mono();
            drop(self.wait_for_lookup(state, host, now, now.after(REFRESH_TIMEOUT)));
        }
    }

    /// Returns whether the latest lookup of `address` has ended with an answer of any kind.
    pub(crate) fn is_answered(&self, address: &HostPort) -> bool {
        self.is_cached_and(address, CachedName::is_answered)
    }

    /// Waits until a fresh DNS lookup finishes or the deadline `until` passes. Returns `true` if
    /// the host's DNS answer has changed in a way that invalidates the result of a probe that
    /// started at `since` (see [`CachedName::has_moved`]).
    pub(crate) fn wait_for_address_change(
        &self,
        address: &HostPort,
        since: Mono,
        until: Mono,
        has_failed: bool,
    ) -> bool {
        let Some(host) = dns_name(address) else { return false };
        let state = self.wait_for_lookup(lock(&self.0.state), host, since, until);
        state.names.get(host).is_some_and(|entry| entry.has_moved(since, has_failed))
    }

    /// Returns the number of addresses that `address` has, or `None` if none are cached.
    pub(crate) fn address_count(&self, address: &HostPort) -> Option<usize> {
        let Some(host) = dns_name(address) else { return Some(1) };
        lock(&self.0.state).names.get(host)?.address_count()
    }

    /// Records that `addr` accepted a connection, so that it is tried first from now on.
    pub(crate) fn prefer_address(&self, address: &HostPort, addr: SocketAddr) {
        self.update(address, |entry| entry.prefer(addr));
    }

    /// Returns how many requests in a row `addr` has missed, while another address of its name answered.
    pub(crate) fn missed_requests(&self, address: &HostPort, addr: SocketAddr) -> u32 {
        let Some(host) = dns_name(address) else { return 0 };
        lock(&self.0.state).names.get(host).map_or(0, |entry| entry.missed_requests(addr))
    }

    pub(crate) fn set_missed_requests(&self, address: &HostPort, addr: SocketAddr, count: u32) {
        self.update(address, |entry| entry.set_missed_requests(addr, count));
    }

    /// Records that the server at `addr` did not work, so that it is tried last from now on.
    pub(crate) fn avoid_address(&self, address: &HostPort, addr: SocketAddr) {
        self.update(address, |entry| {
            let addrs = entry.addrs(address.port, clock::mono()).unwrap_or_default();
            for other in addrs.into_iter().rev().filter(|other| *other != addr) {
                entry.prefer(other);
            }
        });
    }

    /// Returns when the lookups of `address` began to fail, if its cached addresses have gone stale.
    pub(crate) fn stale_since(&self, address: &HostPort) -> Option<Mono> {
        let state = lock(&self.0.state);
        let entry = state.names.get(dns_name(address)?)?;
        entry.unanswered_since.filter(|_| entry.is_stale(clock::mono()))
    }

    /// Returns whether the name in `address` [is about to be judged](CachedName::is_suspect).
    pub(crate) fn is_suspect(&self, address: &HostPort) -> bool {
        let state = lock(&self.0.state);
        let host = dns_name(address).filter(|host| !confirm::is_multicast_name(host));
        let entry = host.and_then(|host| state.names.get(host));
        entry.zip(state.control.as_ref()).is_some_and(|(entry, control)| entry.is_suspect(control))
    }

    pub(crate) fn is_broken(&self, address: &HostPort) -> bool {
        self.is_cached_and(address, CachedName::is_broken)
    }

    /// Returns whether the latest lookup of `address` is pending or has failed, unless its name is broken.
    pub(crate) fn is_unconfirmed(&self, address: &HostPort) -> bool {
        self.is_cached_and(address, CachedName::is_unconfirmed)
    }

    fn is_cached_and(&self, address: &HostPort, test: fn(&CachedName) -> bool) -> bool {
        dns_name(address).is_some_and(|host| lock(&self.0.state).names.get(host).is_some_and(test))
    }

    /// Repeats the lookup of `address` in the background, if the latest one failed. The control
    /// is repeated even while that lookup hangs.
    pub(crate) fn retry_failed_lookup(&self, address: &HostPort) {
        let Some(host) = dns_name(address) else { return };
        let mut state = lock(&self.0.state);
        let entry = state.entry(host);
        if entry.last_lookup_failed() && entry.needs_refresh(clock::mono()) {
            self.request_lookup(&mut state, host);
        }
        if state.entry(host).is_unconfirmed() {
            self.request_control(&mut state, host);
        }
    }

    /// Completes a lookup of `host` with `result`, for tests that run without resolver threads.
    /// Returns whether a lookup was pending.
    #[cfg(test)]
    pub(crate) fn answer(&self, host: &str, result: io::Result<Vec<IpAddr>>) -> bool {
        let mut state = lock(&self.0.state);
        let was_pending = state.entry(host).is_pending();
        state.record_result(host, result);
        was_pending
    }

    /// Like [`Resolver::answer`], for the lookup of an unrelated name.
    #[cfg(test)]
    pub(crate) fn answer_control(&self, is_answered: bool) {
        lock(&self.0.state).control.as_mut().unwrap().finish(is_answered, clock::mono());
    }

    /// Ignores all earlier lookup failures for `address`, so that only new failures can cause its
    /// cached IP addresses to be marked stale.
    pub(crate) fn disregard_failures(&self, address: &HostPort) {
        self.update(address, |entry| entry.disregard_failures(clock::mono()));
    }

    /// Returns the median time of the successful lookups since the last call, if there were any.
    pub(crate) fn take_lookup_time(&self) -> Option<Duration> {
        let mut times = std::mem::take(&mut lock(&self.0.state).lookup_times);
        times.sort_unstable();
        times.get(times.len() / 2).copied()
    }

    /// Returns whether an unrelated name got no answer either, when a lookup last got none. That tells
    /// a dead name server from one broken domain.
    pub(crate) fn resolves_nothing(&self) -> bool {
        lock(&self.0.state).control.as_ref().is_some_and(Control::has_failed)
    }

    /// Makes the resolver find out whether it [resolves nothing](Resolver::resolves_nothing), and which names
    /// are broken. Only probes want that: a link or an alert should still try the last known address.
    pub(crate) fn with_control(self) -> Resolver {
        lock(&self.0.state).control = Some(Control::default());
        self
    }

    /// Changes the cache entry for the name in `address`, if it has a name.
    fn update(&self, address: &HostPort, change: impl FnOnce(&mut CachedName)) {
        if let Some(host) = dns_name(address) {
            change(lock(&self.0.state).entry(host));
        }
    }

    /// Requests a lookup of `host` and waits for it to finish, giving up at `until`. Returns
    /// immediately if one has already finished at or after `since`. The lock is released while
    /// waiting.
    fn wait_for_lookup<'r>(
        &'r self,
        mut state: MutexGuard<'r, ResolverState>,
        host: &str,
        since: Mono,
        until: Mono,
    ) -> MutexGuard<'r, ResolverState> {
        loop {
            let remaining = until.since(clock::mono());
            if remaining.is_zero() || state.entry(host).was_looked_up_since(since) {
                return state;
            }
            self.request_lookup(&mut state, host);
            let woken = self.0.lookup_finished.wait_timeout(state, remaining);
            state = woken.expect("no thread panics while it holds the lock").0;
        }
    }

    /// Queues a lookup of `host`, unless one is already pending.
    fn request_lookup(&self, state: &mut ResolverState, host: &str) {
        let entry = state.entry(host);
        if entry.is_pending() {
            return;
        }
        entry.begin_lookup(clock::mono());
        let is_retry = entry.last_lookup_failed();
        state.queue.push(host, is_retry);
        self.start_queued_lookups(state);
    }

    fn start_queued_lookups(&self, state: &mut ResolverState) {
        while let Some(ticket) = state.queue.start_next() {
            let resolver = self.clone();
            let thread_ticket = ticket.clone();
            if let Err(error) = self.0.pool.run(move || resolver.run_lookup(&thread_ticket)) {
                state.finish_lookup(&ticket, Err(error));
            }
        }
    }

    fn run_lookup(&self, ticket: &Ticket) {
        let began = clock::mono();
        let result = (self.0.lookup)(&ticket.host, &self.0.local_names);
        let took = clock::mono().since(began);
        let uses_name_server = !confirm::is_multicast_name(&ticket.host);
        let mut state = lock(&self.0.state);
        if is_unanswered(&result) {
            self.request_control(&mut state, &ticket.host);
        }
        if uses_name_server && result.is_ok() && state.lookup_times.len() < LOOKUP_TIMES_MAX {
            state.lookup_times.push(took);
        }
        state.finish_lookup(ticket, result);
        self.start_queued_lookups(&mut state);
        drop(state);
        self.0.lookup_finished.notify_all();
        self.0.local_names.save();
    }

    /// Looks up an unrelated name in the background, if that is due, because `host` gets no answer.
    fn request_control(&self, state: &mut ResolverState, host: &str) {
        let Some(control) = &mut state.control else { return };
        if confirm::is_multicast_name(host) || !control.begin_if_due(clock::mono()) {
            return;
        }
        let resolver = self.clone();
        if self.0.pool.run(move || resolver.run_control()).is_err() {
            control.finish(false, clock::mono());
        }
    }

    fn run_control(&self) {
        // The final dot keeps the search domains out of it.
        let result = (self.0.lookup)(&format!("{}.", confirm::control_name()), &self.0.local_names);
        if let Some(control) = &mut lock(&self.0.state).control {
            control.finish(!is_unanswered(&result), clock::mono());
        }
    }
}

fn is_unanswered(result: &io::Result<Vec<IpAddr>>) -> bool {
    result.as_ref().is_err_and(|error| !cache::is_negative_answer(error))
}

/// Looks `host` up without the cache, which may block for a long time.
fn look_up(host: &str, local_names: &LocalNames) -> io::Result<Vec<IpAddr>> {
    let result = if confirm::is_multicast_name(host) {
        local_names.lookup(host)
    } else {
        confirm::system_lookup(host).or_else(|error| confirm::check_failure(host, error))
    };
    if is_unanswered(&result) {
        container_restart::record_unanswered_lookup();
    }
    result
}

/// Returns the name that must be looked up for `address`, or `None` if it is an IP address.
fn dns_name(address: &HostPort) -> Option<&str> {
    match &address.host {
        Host::Name(name) if address.host.zoned().is_none() => Some(name),
        _ => None,
    }
}

/// Resolves a link-local address with a zone, such as `fe80::1%eth0`, by looking up the index of
/// that network interface. No name server is involved. The index is not cached, because it changes
/// when an interface is recreated.
fn resolve_zone(address: &HostPort) -> Result<Vec<SocketAddr>, Failure> {
    match (address.host.to_string(), address.port).to_socket_addrs() {
        Ok(addrs) => Ok(addrs.take(1).collect()),
        Err(_) => Err(Failure {
            why: FailureKind::Local,
            text: format!("connect to {address}: this host has no such network interface"),
        }),
    }
}

#[cfg(test)]
mod tests;
