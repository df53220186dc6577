//! Simulates a target whose resolver is wrong, slow, unavailable or inconsistent, and checks that
//! there are neither false alarms nor missed outages.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use super::{scaled, setting};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::row::{RowRecord, RowTimeline};
use crate::model::maintenance::Span;
use crate::model::{FailureKind, Mono, Rules, Wall};
use crate::net::resolve::cache::CachedName;
use crate::sys::clock::simulated::SeededRng;

const INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(3);
/// Minimum duration of a situation, in probes, which is enough to detect it.
const PROBES_MIN: u64 = 12;

/// How the resolver behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Behaviour {
    Right,
    /// The resolver responds after the probe has timed out.
    Late,
    Away,
    /// Every second response wrongly says that the name doesn't exist.
    Lies,
}

#[derive(Debug)]
struct World {
    now: Mono,
    behaviour: Behaviour,
    /// The service's current address.
    home: u8,
    is_up: bool,
    /// Whether the name exists.
    is_named: bool,
    lied: bool,
    /// The pending lookup: when it ends, and whether it gets a response.
    lookup: Option<(Mono, bool)>,
    entry: CachedName,
}

impl World {
    /// Starts a lookup, unless one is pending.
    fn look_up(&mut self) {
        if self.entry.is_pending() {
            return;
        }
        self.entry.begin_lookup(self.now);
        self.lied = self.behaviour == Behaviour::Lies && !self.lied;
        let takes = match self.behaviour {
            Behaviour::Right | Behaviour::Lies => Duration::from_millis(20),
            Behaviour::Late => Duration::from_secs(4),
            Behaviour::Away => Duration::from_secs(10),
        };
        self.lookup = Some((self.now.after(takes), self.behaviour != Behaviour::Away));
    }

    /// Advances the time to `until`.
    fn pass(&mut self, until: Mono) {
        if let Some((at, is_answered)) = self.lookup.take_if(|(at, _)| *at <= until) {
            let found = match is_answered {
                false => Err(io::Error::other("Try again")),
                _ if self.lied || !self.is_named => Err(io::Error::other("Name does not resolve")),
                _ => Ok(vec![IpAddr::from([10, 0, 0, self.home])]),
            };
            self.entry.finish_lookup(found, at);
        }
        self.now = self.now.max(until);
    }

    /// Waits for a lookup that ends at `since` or later, as the resolver does.
    fn wait(&mut self, since: Mono, until: Mono) {
        while !self.entry.was_looked_up_since(since) && self.now < until {
            self.look_up();
            let ends = self.lookup.as_ref().map_or(until, |(at, _)| *at);
            self.pass(ends.min(until));
        }
    }

    /// Makes one connection attempt with the cached lookup result.
    fn once(&mut self) -> Result<(), FailureKind> {
        let asked = self.now;
        if !self.entry.has_recent_addrs(self.now) {
            let timeout = if self.entry.has_addrs() { TIMEOUT / 2 } else { TIMEOUT };
            self.wait(self.now, self.now.after(timeout));
        } else if self.entry.needs_refresh(self.now) {
            self.look_up();
        }
        let addrs = self.entry.addrs(80, asked).map_err(|(why, _)| why)?;
        self.pass(self.now.after(Duration::from_millis(30)));
        let is_home = addrs.iter().any(|addr| addr.ip() == IpAddr::from([10, 0, 0, self.home]));
        if self.is_up && is_home { Ok(()) } else { Err(FailureKind::Refused) }
    }

    /// Runs one probe, with the same logic as [`crate::probe::tcp::probe_tcp`].
    fn probe(&mut self) -> Result<(), FailureKind> {
        let started = self.now;
        let found = self.once();
        if matches!(found, Err(FailureKind::Dns | FailureKind::Local)) {
            return found;
        }
        if found.is_err() {
            self.wait(started, self.now.after(TIMEOUT / 2));
        }
        if self.entry.has_moved(started, found.is_err()) { self.once() } else { found }
    }

    /// Makes a random change to the service or the resolver.
    fn turn(&mut self, dice: &mut SeededRng) {
        self.behaviour =
            *dice.one_of(&[Behaviour::Right, Behaviour::Late, Behaviour::Away, Behaviour::Lies]);
        self.is_up = !dice.once_in(4);
        let can_resolve = matches!(self.behaviour, Behaviour::Right | Behaviour::Lies);
        // An agent could not detect this change without a working resolver.
        if can_resolve {
            self.is_named = !dice.once_in(4);
            self.home = dice.below(3) as u8;
            // A query is retried until it gets a response.
            if let Some((at, is_answered)) = &mut self.lookup {
                (*at, *is_answered) = ((*at).min(self.now.after(Duration::from_secs(1))), true);
            }
        }
    }
}

#[test]
fn a_resolver_causes_no_outage_and_hides_none() {
    for seed in 1..=setting("TCPMON_SEEDS", scaled(200, 10_000)) {
        let mut dice = SeededRng::new(seed);
        let window = Span { from: Wall(0), until: Wall::ONGOING };
        let rules = Rules { interval: INTERVAL, ..Rules::default() };
        let mut row = RowTimeline::new(window, rules.into(), None);
        let mut world = World {
            now: Mono(1_000_000),
            behaviour: Behaviour::Right,
            home: 0,
            is_up: true,
            is_named: true,
            lied: false,
            lookup: None,
            entry: CachedName::default(),
        };
        let mut due = world.now;
        for _ in 0..40 {
            let was_known = world.entry.has_addrs();
            world.turn(&mut dice);
            let before = row.decided().map(|(state, _)| state);
            let mut found = Ok(());
            for _ in 0..PROBES_MIN + dice.below(40) {
                world.pass(due);
                found = world.probe();
                let at = Wall(due.0 / 1000);
                let result = |answered_us| RowRecord::Result { answered_us, packets: None };
                row.apply_record(
                    at,
                    match found {
                        Ok(()) => result(Some(1)),
                        Err(why) if why.is_agent_side() => RowRecord::Unknown,
                        Err(_) => result(None),
                    },
                );
                due = due.after(INTERVAL);
                let state = row.decided().map(|(state, _)| state);
                let is_new = state == Some(State::Down) && before != state;
                let is_fine = world.is_up && world.is_named;
                assert!(!(is_new && is_fine), "seed {seed}: no outage: {found:?} {world:?}");
            }
            let state = row.decided().map(|(state, _)| state);
            // Without a timely response, an agent can't know whether a name was added or removed.
            let can_know = !matches!(world.behaviour, Behaviour::Away | Behaviour::Late);
            let expected = if world.is_up && world.is_named { State::Up } else { State::Down };
            let is_right = state == Some(expected) || !can_know && !was_known;
            assert!(is_right, "seed {seed}: {found:?} {state:?} {world:?}");
        }
    }
}
