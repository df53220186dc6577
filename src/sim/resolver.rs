//! Simulates a target whose resolver is wrong, slow, unavailable or inconsistent, and checks that
//! there are neither false alarms nor missed outages.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use super::setting;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::row::{RowRecord, RowTimeline};
use crate::model::maintenance::Span;
use crate::model::{FailureKind, Mono, Rules, Wall};
use crate::net::resolve::cache::CachedName;
use crate::sys::clock::simulated::SeededRng;

const INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(3);
/// A situation lasts so many probes at least: enough to notice it.
const PROBES_MIN: u64 = 12;

/// How the resolver behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Manner {
    Right,
    /// It answers after a probe has given up.
    Late,
    Away,
    /// Every other time it says that there is no such name.
    Lies,
}

#[derive(Debug)]
struct World {
    now: Mono,
    manner: Manner,
    /// Where the service is, and whether it answers.
    home: u8,
    is_up: bool,
    /// Whether the name exists.
    is_named: bool,
    lied: bool,
    /// A lookup under way: when it ends, and whether it gets an answer.
    lookup: Option<(Mono, bool)>,
    entry: CachedName,
}

impl World {
    /// Begins a lookup, if there is none.
    fn look_up(&mut self) {
        if self.entry.is_pending() {
            return;
        }
        self.entry.begin_lookup(self.now);
        self.lied = self.manner == Manner::Lies && !self.lied;
        let takes = match self.manner {
            Manner::Right | Manner::Lies => Duration::from_millis(20),
            Manner::Late => Duration::from_secs(4),
            Manner::Away => Duration::from_secs(10),
        };
        self.lookup = Some((self.now.after(takes), self.manner != Manner::Away));
    }

    /// Lets time pass.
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

    /// What an agent finds with what is known of the name.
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

    /// The same as [`crate::probe::tcp::probe_tcp`].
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

    /// Something changes.
    fn turn(&mut self, dice: &mut SeededRng) {
        self.manner = *dice.one_of(&[Manner::Right, Manner::Late, Manner::Away, Manner::Lies]);
        self.is_up = !dice.once_in(4);
        let can_tell = matches!(self.manner, Manner::Right | Manner::Lies);
        // Nobody could know that without a resolver.
        if can_tell {
            self.is_named = !dice.once_in(4);
            self.home = dice.below(3) as u8;
            // A question is asked again until there is an answer.
            if let Some((at, is_answered)) = &mut self.lookup {
                (*at, *is_answered) = ((*at).min(self.now.after(Duration::from_secs(1))), true);
            }
        }
    }
}

#[test]
fn a_resolver_causes_no_outage_and_hides_none() {
    for seed in 1..=setting("TCPMON_SEEDS", 200) {
        let mut dice = SeededRng::new(seed);
        let window = Span { from: Wall(0), until: Wall(u64::MAX) };
        let rules = Rules { interval: INTERVAL, ..Rules::default() };
        let mut row = RowTimeline::new(window, rules.into(), None);
        let mut world = World {
            now: Mono(1_000_000),
            manner: Manner::Right,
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
            // Without a resolver in time, nobody knows of a new name, or whether one is gone.
            let can_know = !matches!(world.manner, Manner::Away | Manner::Late);
            let expected = if world.is_up && world.is_named { State::Up } else { State::Down };
            let is_right = state == Some(expected) || !can_know && !was_known;
            assert!(is_right, "seed {seed}: {found:?} {state:?} {world:?}");
        }
    }
}
