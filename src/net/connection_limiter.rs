//! Limits the number of concurrent incoming connections.
//!
//! [`Slots`] decides which connection gets a slot and which is evicted. This module waits for a
//! free slot and closes evicted connections. Its logging is rate limited, so a flood can't fill the
//! log.

use std::collections::HashMap;
use std::fmt;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::{Arc, Condvar, Mutex, Weak};
use std::time::Duration;

use super::connection_slots::Slots;
use crate::model::Mono;
use crate::sys::clock;
use crate::sys::log::LogLimit;
use crate::sys::threads::lock;

/// Maximum number of concurrent unauthenticated links between agents and managers.
const UNAUTHENTICATED_MAX: usize = 64;
/// Number of additional slots reserved for addresses that have authenticated with a key before.
const RESERVED_MAX: usize = 16;
/// Maximum number of threads that serve unauthenticated connections, including connections that are
/// waiting for a slot. Further connections wait in the kernel's backlog.
pub const THREADS_MAX: usize = UNAUTHENTICATED_MAX + RESERVED_MAX + 16;
/// Maximum time that a connection waits for a slot.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// How often a waiting connection checks whether another connection has been idle long enough to be
/// evicted.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Maximum number of lines that the limiter logs per minute.
const LINES_MAX: usize = 32;

/// Admits a limited number of connections, evicting idle ones when it is full.
pub struct ConnectionLimiter {
    state: Mutex<State>,
    /// Notified when a slot is released.
    freed: Condvar,
    logger: Box<dyn Fn(String) + Send + Sync>,
}

struct State {
    slots: Slots,
    /// The peer address and socket of each admitted connection, by slot ID.
    peers: HashMap<u64, (SocketAddr, Weak<TcpStream>)>,
    log: LogLimit,
}

/// A guard that occupies one connection slot until it is dropped.
pub struct Permit {
    limiter: Arc<ConnectionLimiter>,
    pub peer: SocketAddr,
    slot_id: u64,
}

impl ConnectionLimiter {
    /// Creates a limiter with `open_max` slots for any peer, and `reserved_max` more for addresses
    /// that have authenticated before.
    pub fn new(
        open_max: usize,
        reserved_max: usize,
        logger: impl Fn(String) + Send + Sync + 'static,
    ) -> Arc<ConnectionLimiter> {
        let slots = Slots::new(open_max, reserved_max);
        let state = State { slots, peers: HashMap::new(), log: LogLimit::default() };
        Arc::new(ConnectionLimiter {
            state: Mutex::new(state),
            freed: Condvar::new(),
            logger: Box::new(logger),
        })
    }

    /// Creates a limiter for links between agents and managers.
    pub fn for_links(logger: impl Fn(String) + Send + Sync + 'static) -> Arc<ConnectionLimiter> {
        ConnectionLimiter::new(UNAUTHENTICATED_MAX, RESERVED_MAX, logger)
    }

    /// Acquires a slot for a new connection, or returns `None` if none becomes available in time.
    /// If all slots are in use, an idle connection may be closed to free one.
    ///
    /// This blocks instead of refusing immediately, because otherwise the peer that retries most
    /// often would get every slot.
    pub fn admit(self: &Arc<Self>, stream: &Arc<TcpStream>, peer: SocketAddr) -> Option<Permit> {
        let deadline = clock::mono().after(WAIT_MAX);
        let mut state = lock(&self.state);
        loop {
            let now = clock::mono();
            if let Some(grant) = state.slots.acquire(peer.ip(), now) {
                state.peers.insert(grant.id, (peer, Arc::downgrade(stream)));
                let evicted = grant.evicted.and_then(|id| state.peers.remove(&id));
                drop(state);
                if let Some((evicted_peer, evicted_stream)) = evicted {
                    self.close_evicted(evicted_peer, &evicted_stream);
                }
                return Some(Permit { limiter: Arc::clone(self), peer, slot_id: grant.id });
            }
            if now >= deadline {
                drop(state);
                self.log(peer, &" refused: too many unauthenticated connections");
                return None;
            }
            state = self.freed.wait_timeout(state, POLL_INTERVAL).expect("limiter lock poisoned").0;
        }
    }

    fn close_evicted(&self, peer: SocketAddr, stream: &Weak<TcpStream>) {
        if let Some(stream) = stream.upgrade() {
            // Ignore the error, which only means that the connection is already closed.
            let _ = stream.shutdown(Shutdown::Both);
        }
        self.log(peer, &" closed: too many unauthenticated connections");
    }

    fn log(&self, peer: SocketAddr, suffix: &dyn fmt::Display) {
        let line = format!("connection from {peer}{suffix}");
        let allowed = lock(&self.state).log.allow(line, LINES_MAX, clock::mono());
        allowed.into_iter().for_each(&self.logger);
    }
}

impl Permit {
    /// Records when we started waiting for the peer.
    ///
    /// `None` means that the peer is waiting for us, in which case the connection can't be evicted.
    pub fn set_idle(&self, since: Option<Mono>) {
        lock(&self.limiter.state).slots.set_idle(self.slot_id, since);
    }

    /// Records that the peer has authenticated. If it used a key, future connections from its
    /// address may also use the slots reserved for trusted addresses.
    pub fn record_authenticated(&self, has_key: bool) {
        if has_key {
            lock(&self.limiter.state).slots.trust(self.peer.ip());
        }
    }

    /// Logs why authentication failed, unless the connection was evicted. Evictions are logged
    /// elsewhere.
    pub fn log_failure(self, reason: &dyn fmt::Display) {
        if lock(&self.limiter.state).slots.is_held(self.slot_id) {
            self.limiter.log(self.peer, &format_args!(": {reason}"));
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = lock(&self.limiter.state);
        state.slots.release(self.slot_id);
        state.peers.remove(&self.slot_id);
        drop(state);
        self.limiter.freed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::listen;
    use std::io::Read;
    use std::sync::mpsc;

    #[test]
    fn who_loses_a_place_is_disconnected_and_a_flood_logs_only_a_few_lines() {
        let (logger, lines) = mpsc::channel();
        let limiter = ConnectionLimiter::new(2, 0, move |line| logger.send(line).unwrap());
        let from = |ip: &str| SocketAddr::new(ip.parse().unwrap(), 7);
        let enter = |ip: &str| {
            let (ours, theirs) = listen::socket_pair().unwrap();
            let ours = Arc::new(ours);
            (limiter.admit(&ours, from(ip)), ours, theirs)
        };
        let (mut first, second) = (enter("10.0.0.1"), enter("10.0.0.1"));
        let third = enter("10.0.0.2");
        assert!(second.0.is_some() && third.0.is_some());
        assert_eq!(first.2.read(&mut [0]).unwrap(), 0);
        first.0.unwrap().log_failure(&"closed");
        assert!(lines.try_recv().unwrap().starts_with("connection from 10.0.0.1:7 closed: "));
        assert!(lines.try_recv().is_err());
        drop(second);
        for _ in 0..1000 {
            enter("10.0.0.1").0.unwrap().log_failure(&"garbage");
        }
        assert_eq!(lines.try_iter().count(), LINES_MAX - 1);
        drop(third);
        assert!(lock(&limiter.state).peers.is_empty());
    }
}
