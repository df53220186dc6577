//! A simulated connection between an agent and a manager.
//!
//! It delivers whole lines in order, with a delay, and duplicates some of them. A break may be
//! visible to only one side, in which case the other side eventually times out.

use std::collections::VecDeque;
use std::time::Duration;

use crate::agent::simulated::SimSession;
use crate::link::protocol::IDLE_TIMEOUT_S;
use crate::manager::simulated::SimLink;
use crate::model::{Epoch, Mono};
use crate::sys::clock::simulated::SeededRng;

/// The number of bytes in flight at which a sender blocks.
const IN_FLIGHT_MAX: usize = 128 * 1024;
/// The maximum delay and the minimum rate, in bytes per second, of a quick connection.
const QUICK_DELAY: Duration = Duration::from_millis(300);
const QUICK_BYTES: u64 = 1_000_000;

/// One direction of a connection.
#[derive(Debug, Default)]
pub struct Pipe {
    lines: VecDeque<(Mono, Vec<u8>)>,
    bytes: usize,
    /// When the last line has left the sender.
    through: Mono,
    /// Whether data is dropped without the receiver noticing.
    closed: bool,
    /// When the receiver notices that the sender is gone.
    ended_at: Option<Mono>,
}

impl Pipe {
    /// Returns whether the sender may send more.
    pub fn has_room(&self) -> bool {
        self.bytes < IN_FLIGHT_MAX
    }

    /// Sends whole lines.
    pub fn send(&mut self, lines: &[u8], now: Mono, quality: &Quality, dice: &mut SeededRng) {
        if self.closed {
            return;
        }
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            let takes = Duration::from_micros(line.len() as u64 * 1_000_000 / quality.bytes_per_s);
            self.through = self.through.max(now).after(takes);
            let at = self.through.after(quality.delay);
            // TCP never duplicates data, but handling these lines must be idempotent.
            let harmless = [&b"{\"seq\":"[..], b"{\"msg\":\"ack\"", b"{\"msg\":\"beat\""];
            let twice = quality.doubles && harmless.iter().any(|start| line.starts_with(start));
            for _ in 0..1 + usize::from(twice && dice.once_in(8)) {
                self.bytes += line.len();
                self.lines.push_back((at, line.to_vec()));
            }
        }
    }

    /// Returns the next line that has arrived, without its newline.
    pub fn arrived(&mut self, now: Mono) -> Option<Vec<u8>> {
        if self.lines.front()?.0 > now {
            return None;
        }
        let mut line = self.lines.pop_front()?.1;
        self.bytes -= line.len();
        line.pop();
        Some(line)
    }

    /// Returns when the next line arrives, or else when the connection ends.
    pub fn next_at(&self) -> Option<Mono> {
        self.lines.front().map(|line| line.0).or(self.ended_at)
    }

    /// Drops the data in flight, and everything that is sent from now on.
    pub fn close(&mut self) {
        self.lines.clear();
        self.bytes = 0;
        self.closed = true;
    }

    /// Closes the sending end. Data in flight may still arrive.
    pub fn end(&mut self, now: Mono) {
        if !self.closed {
            self.ended_at = Some(self.through.max(now));
        }
    }

    /// Returns whether the receiver has seen the close.
    pub fn is_ended(&self, now: Mono) -> bool {
        self.lines.is_empty() && self.ended_at.is_some_and(|at| at <= now)
    }

    /// Returns whether data that is sent now will arrive.
    pub fn is_open(&self) -> bool {
        !self.closed && self.ended_at.is_none()
    }

    /// Delays all data until `until`.
    fn stall(&mut self, until: Mono) {
        self.through = self.through.max(until);
        for line in &mut self.lines {
            line.0 = line.0.max(until);
        }
    }
}

/// How slow a connection is, and whether it repeats lines.
#[derive(Debug, Clone, Copy)]
pub struct Quality {
    pub delay: Duration,
    pub bytes_per_s: u64,
    /// Whether some lines arrive twice.
    pub doubles: bool,
}

impl Quality {
    /// Chooses a random quality.
    pub fn any(dice: &mut SeededRng) -> Quality {
        let delays = [1, 1, 20, 20, 300, 2000];
        Quality {
            delay: Duration::from_millis(*dice.one_of(&delays)),
            bytes_per_s: *dice.one_of(&[10_000_000, 1_000_000, 10 * 1024]),
            doubles: dice.once_in(4),
        }
    }
}

/// One side of a connection, until it notices that the connection has ended.
pub struct Side<S> {
    pub session: S,
    pub heard_at: Mono,
}

impl<S> Side<S> {
    fn new(session: S, now: Mono) -> Side<S> {
        let heard_at = now;
        Side { session, heard_at }
    }

    /// Returns when this side times out if the peer sends nothing more.
    pub fn silent_at(&self) -> Mono {
        self.heard_at.after(Duration::from_secs(IDLE_TIMEOUT_S))
    }
}

/// The connection between one agent and one manager, and their sessions on it.
pub struct Wire {
    pub agent: Option<Side<SimSession>>,
    pub manager: Option<Side<SimLink>>,
    pub to_manager: Pipe,
    pub to_agent: Pipe,
    pub quality: Quality,
    /// The epoch of the records that the agent sends now.
    pub epoch: Option<Epoch>,
    /// When the manager dials again.
    pub dial_at: Mono,
    /// No connection is possible before this time.
    pub dead_until: Mono,
    connected_at: Mono,
}

impl Wire {
    pub fn new() -> Wire {
        Wire {
            agent: None,
            manager: None,
            to_manager: Pipe::default(),
            to_agent: Pipe::default(),
            quality: Quality {
                delay: Duration::from_millis(1),
                bytes_per_s: 10_000_000,
                doubles: false,
            },
            epoch: None,
            dial_at: Mono(0),
            dead_until: Mono(0),
            connected_at: Mono(0),
        }
    }

    /// Begins a new session on both sides.
    pub fn connect(&mut self, agent: SimSession, manager: SimLink, now: Mono) {
        self.agent = Some(Side::new(agent, now));
        self.manager = Some(Side::new(manager, now));
        self.to_manager = Pipe::default();
        self.to_agent = Pipe::default();
        self.epoch = None;
        self.connected_at = now;
    }

    /// Returns whether the connection has been open and quick since `then`.
    pub fn is_quick_since(&self, then: Mono) -> bool {
        let both = self.agent.is_some() && self.manager.is_some();
        let open = self.to_agent.is_open() && self.to_manager.is_open();
        let quick = self.quality.delay <= QUICK_DELAY && self.quality.bytes_per_s >= QUICK_BYTES;
        both && open && quick && self.connected_at.max(self.dead_until) <= then
    }

    /// Returns the earliest deadline of either side.
    pub fn next_at(&self) -> Mono {
        let never = Mono(u64::MAX);
        let agent = self.agent.as_ref().map_or(never, |side| {
            let say = if self.to_manager.has_room() { side.session.next_at() } else { never };
            let hear = self.to_agent.next_at().unwrap_or(never);
            say.min(hear).min(side.silent_at())
        });
        let dial = self.dial_at.max(self.dead_until);
        let manager = self.manager.as_ref().map_or(dial, |side| {
            let say = if self.to_agent.has_room() { side.session.next_at() } else { never };
            let hear = self.to_manager.next_at().unwrap_or(never);
            say.min(hear).min(side.silent_at())
        });
        agent.min(manager)
    }

    /// Delays all data until `until`. The session survives unless one side times out.
    pub fn stall(&mut self, until: Mono) {
        self.to_manager.stall(until);
        self.to_agent.stall(until);
        self.dead_until = self.dead_until.max(until);
    }
}
