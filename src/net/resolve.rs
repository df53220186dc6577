//! Name resolution that ends in time, although `to_socket_addrs` can't.
//!
//! Names are looked up on threads of their own, each name once however many wait for it. Who has
//! an address at hand waits for no lookup: see [`cache`]. A thread that is stuck in the system's
//! resolver counts against [`THREADS_MAX`].

pub mod cache;

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use crate::clock;
use crate::model::{Failure, Mono};
use crate::threads::{Pool, STACK_BYTES, lock};
use crate::units::{Host, HostPort};
use cache::CachedName;

/// Most lookups under way at once.
pub const THREADS_MAX: usize = 16;
/// Most names remembered; beyond it those not in flight are forgotten.
const NAMES_MAX: usize = 100_000;

type Lookup = dyn Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync;

/// Looks names up, with a cache; cheap to clone.
#[derive(Clone)]
pub struct Resolver(Arc<ResolverState>);

struct ResolverState {
    lookup: Box<Lookup>,
    names: Mutex<NameCache>,
    /// A lookup ended.
    ended: Condvar,
    pool: Arc<Pool>,
}

type NameCache = HashMap<Box<str>, CachedName>;

impl Default for Resolver {
    fn default() -> Self {
        Resolver::with(|host| Ok((host, 0).to_socket_addrs()?.map(|a| a.ip()).collect()))
    }
}

impl Resolver {
    /// A resolver that asks `lookup` instead of the system.
    pub fn with(lookup: impl Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync + 'static) -> Self {
        Resolver(Arc::new(ResolverState {
            lookup: Box::new(lookup),
            names: Mutex::default(),
            ended: Condvar::new(),
            pool: Pool::new("resolve", STACK_BYTES, THREADS_MAX),
        }))
    }

    /// The addresses of `address`, before `deadline`, the one first that answered last. With old
    /// addresses it waits half the time at most, then returns those. Errors:
    /// [`Why::Dns`](crate::model::Why::Dns) if a name server says that there is none, and
    /// [`Why::Local`](crate::model::Why::Local) if there was never an answer: then nothing is
    /// known.
    pub fn resolve(&self, address: &HostPort, deadline: Mono) -> Result<Vec<SocketAddr>, Failure> {
        let host = match &address.host {
            Host::Ip(ip) => return Ok(vec![SocketAddr::new(*ip, address.port)]),
            Host::Name(host) => host,
        };
        let now = clock::mono();
        let mut names = lock(&self.0.names);
        let entry = names.entry(host.clone()).or_default();
        if !entry.is_at_hand(now) {
            let left = deadline.since(now);
            let patience = if entry.is_known() { left / 2 } else { left };
            names = self.wait(names, host, now, now.after(patience));
        } else if entry.is_due(now) {
            entry.in_flight = self.look_up(host);
        }
        let addrs = names.entry(host.clone()).or_default().addrs(address.port, now);
        addrs.map_err(|(why, text)| Failure { why, text: format!("resolve {host}: {text}") })
    }

    /// Waits for a lookup that ends since then, but only until `until`. Then returns [`CachedName::has_moved`].
    pub fn wait_for_move(
        &self,
        address: &HostPort,
        since: Mono,
        until: Mono,
        has_failed: bool,
    ) -> bool {
        let Host::Name(host) = &address.host else { return false };
        let names = self.wait(lock(&self.0.names), host, since, until);
        names.get(host).is_some_and(|entry| entry.has_moved(since, has_failed))
    }

    /// Somebody has answered at this address of a name: it is tried first from now on.
    pub fn note_answer(&self, address: &HostPort, addr: SocketAddr) {
        if let Host::Name(host) = &address.host {
            lock(&self.0.names).entry(host.clone()).or_default().note_answer(addr);
        }
    }

    /// Waits for a lookup that ends at `since` or later, but only until `until`.
    fn wait<'r>(
        &'r self,
        mut names: MutexGuard<'r, NameCache>,
        host: &str,
        since: Mono,
        until: Mono,
    ) -> MutexGuard<'r, NameCache> {
        loop {
            let left = until.since(clock::mono());
            let entry = names.entry(host.into()).or_default();
            if entry.was_asked(since) || left.is_zero() {
                return names;
            }
            if !entry.in_flight {
                entry.in_flight = self.look_up(host);
            }
            names = self.0.ended.wait_timeout(names, left).expect("names").0;
        }
    }

    /// Begins a lookup. If there is no thread for it, the waiters time out.
    fn look_up(&self, host: &str) -> bool {
        let (resolver, host) = (self.clone(), Box::<str>::from(host));
        let work = move || {
            let found = (resolver.0.lookup)(&host);
            let mut names = lock(&resolver.0.names);
            if names.len() > NAMES_MAX {
                names.retain(|_, entry| entry.in_flight);
            }
            names.entry(host).or_default().take(found, clock::mono());
            drop(names);
            resolver.0.ended.notify_all();
        };
        self.0.pool.run(work).is_ok()
    }
}

#[cfg(test)]
mod tests;
