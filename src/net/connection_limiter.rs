//! Gives new connections their places, and closes those that lose theirs: see [`super::connection_slots`].
//!
//! Always: a flood makes only a few lines in the log.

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

/// Most connections of agents and managers at once that are not authenticated yet, and most more
/// from addresses that have proved a key before.
const STRANGERS_MAX: usize = 64;
const RESERVED_MAX: usize = 16;
/// Most threads for them: some wait for a place. Beyond them, connections wait in the kernel.
pub const THREADS_MAX: usize = STRANGERS_MAX + RESERVED_MAX + 16;
/// Longest wait for a place.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// How often to look whether others have been idle for long enough.
const LOOK_EVERY: Duration = Duration::from_millis(25);
/// Most lines logged in a minute.
const LINES_MAX: usize = 32;

pub struct ConnectionLimiter {
    state: Mutex<Visitors>,
    /// A place may be free.
    freed: Condvar,
    say: Box<dyn Fn(String) + Send + Sync>,
}

struct Visitors {
    places: Slots,
    /// Who has which place.
    peers: HashMap<u64, (SocketAddr, Weak<TcpStream>)>,
    log: LogLimit,
}

/// A place, given back when dropped.
pub struct Pass {
    door: Arc<ConnectionLimiter>,
    pub peer: SocketAddr,
    number: u64,
}

impl ConnectionLimiter {
    /// A door to so many places for everybody, and so many more for those who have proved a key.
    pub fn new(
        open_max: usize,
        reserved_max: usize,
        say: impl Fn(String) + Send + Sync + 'static,
    ) -> Arc<ConnectionLimiter> {
        let places = Slots::new(open_max, reserved_max);
        let state = Visitors { places, peers: HashMap::new(), log: LogLimit::default() };
        Arc::new(ConnectionLimiter {
            state: Mutex::new(state),
            freed: Condvar::new(),
            say: Box::new(say),
        })
    }

    /// A door for connections between agents and managers.
    pub fn of_links(say: impl Fn(String) + Send + Sync + 'static) -> Arc<ConnectionLimiter> {
        ConnectionLimiter::new(STRANGERS_MAX, RESERVED_MAX, say)
    }

    /// Gives a new connection a place. It may have to wait for that: if it were refused, whoever
    /// tries most often would get all places. `None`: it has waited in vain.
    pub fn admit(self: &Arc<Self>, stream: &Arc<TcpStream>, peer: SocketAddr) -> Option<Pass> {
        let until = clock::mono().after(WAIT_MAX);
        let mut state = lock(&self.state);
        loop {
            let now = clock::mono();
            if let Some(given) = state.places.enter(peer.ip(), now) {
                state.peers.insert(given.number, (peer, Arc::downgrade(stream)));
                let lost = given.lost.and_then(|lost| state.peers.remove(&lost));
                drop(state);
                lost.into_iter().for_each(|(peer, stream)| self.close(peer, &stream));
                return Some(Pass { door: Arc::clone(self), peer, number: given.number });
            }
            if now >= until {
                drop(state);
                self.log(peer, &" refused: too many others are not authenticated yet");
                return None;
            }
            state = self.freed.wait_timeout(state, LOOK_EVERY).expect("door").0;
        }
    }

    /// Closes a connection that has lost its place.
    fn close(&self, peer: SocketAddr, stream: &Weak<TcpStream>) {
        // One that has ended already needs no end.
        let _ = stream.upgrade().map(|stream| stream.shutdown(Shutdown::Both));
        self.log(peer, &" closed: it was not authenticated yet, and others need its place");
    }

    fn log(&self, peer: SocketAddr, what: &dyn fmt::Display) {
        let line = format!("connection from {peer}{what}");
        let line = lock(&self.state).log.allow(line, LINES_MAX, clock::mono());
        line.into_iter().for_each(&self.say);
    }
}

impl Pass {
    /// Notes since when we wait for the peer; `None`: the peer waits for us, and keeps its place.
    pub fn set_idle(&self, since: Option<Mono>) {
        lock(&self.door.state).places.set_idle(self.number, since);
    }

    /// The peer is authenticated. If it has proved a key, strangers can't keep it out from now on.
    pub fn proved(&self, has_key: bool) {
        if has_key {
            lock(&self.door.state).places.trust(self.peer.ip());
        }
    }

    /// The peer was not authenticated: logs why, unless it has lost its place.
    pub fn failed(self, why: &dyn fmt::Display) {
        if lock(&self.door.state).places.has(self.number) {
            self.door.log(self.peer, &format_args!(": {why}"));
        }
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        let mut state = lock(&self.door.state);
        state.places.leave(self.number);
        state.peers.remove(&self.number);
        drop(state);
        self.door.freed.notify_all();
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
        let (say, lines) = mpsc::channel();
        let door = ConnectionLimiter::new(2, 0, move |line| say.send(line).unwrap());
        let from = |ip: &str| SocketAddr::new(ip.parse().unwrap(), 7);
        let enter = |ip: &str| {
            let (ours, theirs) = listen::pair().unwrap();
            let ours = Arc::new(ours);
            (door.admit(&ours, from(ip)), ours, theirs)
        };
        let (mut first, second) = (enter("10.0.0.1"), enter("10.0.0.1"));
        let third = enter("10.0.0.2");
        assert!(second.0.is_some() && third.0.is_some());
        assert_eq!(first.2.read(&mut [0]).unwrap(), 0);
        first.0.unwrap().failed(&"closed");
        assert!(lines.try_recv().unwrap().starts_with("connection from 10.0.0.1:7 closed: "));
        assert!(lines.try_recv().is_err());
        drop(second);
        for _ in 0..1000 {
            enter("10.0.0.1").0.unwrap().failed(&"garbage");
        }
        assert_eq!(lines.try_iter().count(), LINES_MAX - 1);
        drop(third);
        assert!(lock(&door.state).peers.is_empty());
    }
}
