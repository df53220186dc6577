//! Fair allocation of a limited number of connection slots.
//!
//! When all slots are taken, the source address with the most idle connections loses its oldest one
//! to the new connection. An address never loses a slot to an address with more idle connections,
//! so a flood from one host can't lock out the others. Addresses that have authenticated with a key
//! can also use a pool of reserved slots.
//!
//! This module does no I/O.

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use crate::base::units::Cidr;
use crate::model::Mono;

/// Maximum number of IP addresses that are remembered as having authenticated. This is enough for a
/// large fleet.
const TRUSTED_MAX: usize = 1000;
/// How long a connection must be idle before a new one may evict it. Even a distant peer responds
/// within this time.
///
/// This grace period doesn't apply if the idle connection's IP address has at least two more idle
/// connections than the new connection's address.
const GRACE: Duration = Duration::from_secs(1);

/// Tracks which connection slots are in use, and which addresses may use the reserved slots.
#[derive(Debug, Default)]
pub struct Slots {
    /// Number of unreserved slots, which any address may use.
    open_max: usize,
    /// Number of additional slots for trusted addresses.
    reserved_max: usize,
    taken: Vec<Slot>,
    /// Addresses that have authenticated with a key, least recent first.
    trusted: VecDeque<IpAddr>,
    last_id: u64,
}

#[derive(Debug)]
struct Slot {
    id: u64,
    source: IpAddr,
    is_reserved: bool,
    /// When we started waiting for the peer to send data, or `None` while the peer is waiting for
    /// us.
    idle_since: Option<Mono>,
}

/// A newly acquired slot.
#[derive(Debug, PartialEq, Eq)]
pub struct SlotGrant {
    pub id: u64,
    /// The slot ID of the connection that was evicted to make room, if any.
    pub evicted: Option<u64>,
}

impl Slots {
    pub fn new(open_max: usize, reserved_max: usize) -> Slots {
        Slots { open_max, reserved_max, ..Slots::default() }
    }

    /// Acquires a slot for a new connection, which initially counts as idle. Returns `None` if no
    /// slot is free and no connection can be evicted.
    pub fn acquire(&mut self, peer: IpAddr, now: Mono) -> Option<SlotGrant> {
        let source = source(peer);
        let is_trusted = self.trusted.contains(&source);
        let reserved = if is_trusted { self.acquire_from_pool(true, source, now) } else { None };
        reserved.or_else(|| self.acquire_from_pool(false, source, now))
    }

    /// Releases a slot. Does nothing if the slot's connection has already been evicted.
    pub fn release(&mut self, id: u64) {
        self.taken.retain(|slot| slot.id != id);
    }

    /// Records when a slot became idle, or marks it busy if `since` is `None`.
    pub fn set_idle(&mut self, id: u64, since: Option<Mono>) {
        if let Some(slot) = self.taken.iter_mut().find(|slot| slot.id == id) {
            slot.idle_since = since;
        }
    }

    /// Returns whether a slot has been neither released nor evicted.
    pub fn is_held(&self, id: u64) -> bool {
        self.taken.iter().any(|slot| slot.id == id)
    }

    /// Records that a peer at this address has authenticated with a key.
    pub fn trust(&mut self, peer: IpAddr) {
        let source = source(peer);
        self.trusted.retain(|known| *known != source);
        self.trusted.push_back(source);
        if self.trusted.len() > TRUSTED_MAX {
            self.trusted.pop_front();
        }
    }

    /// Acquires a slot. If `is_reserved` is set, it comes from the pool for trusted addresses.
    /// Otherwise, it comes from the pool that is open to all.
    ///
    /// If the pool is full, evicts an idle connection, or returns `None` if none may be evicted.
    fn acquire_from_pool(
        &mut self,
        is_reserved: bool,
        source: IpAddr,
        now: Mono,
    ) -> Option<SlotGrant> {
        let capacity = if is_reserved { self.reserved_max } else { self.open_max };
        let in_use = self.taken.iter().filter(|slot| slot.is_reserved == is_reserved).count();
        let mut evicted = None;
        if in_use >= capacity {
            let victim = self.choose_victim(is_reserved, source, now)?;
            self.release(victim);
            evicted = Some(victim);
        }

        self.last_id += 1;
        self.taken.push(Slot { id: self.last_id, source, is_reserved, idle_since: Some(now) });
        Some(SlotGrant { id: self.last_id, evicted })
    }

    /// Returns the slot ID of the connection to evict from a full pool to make room for `newcomer`,
    /// or `None` if no connection may be evicted.
    fn choose_victim(&self, is_reserved: bool, newcomer: IpAddr, now: Mono) -> Option<u64> {
        let pool = self.taken.iter().filter(|slot| slot.is_reserved == is_reserved);
        let idle = pool.filter_map(|slot| Some((slot, slot.idle_since?)));
        let mut idle_counts = HashMap::from([(newcomer, 0)]);
        for (slot, _) in idle.clone() {
            *idle_counts.entry(slot.source).or_default() += 1;
        }

        let newcomer_count = idle_counts[&newcomer];
        let evictable = idle.filter(|(slot, since)| {
            let count = idle_counts[&slot.source];
            count > newcomer_count + 1 || (count >= newcomer_count && now.since(*since) >= GRACE)
        });
        let (victim, _) = evictable
            .max_by_key(|(slot, since)| (idle_counts[&slot.source], Reverse((*since, slot.id))))?;
        Some(victim.id)
    }
}

/// Returns the address under which a peer is counted. For IPv6 this is the /64 prefix, because a
/// host can choose its interface identifier freely (RFC 4291, section 2.5.1).
fn source(peer: IpAddr) -> IpAddr {
    Cidr::new(peer, 64).address()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATER: Mono = Mono(1_000_000);

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// Fills six slots in order. Each letter stands for an address; upper case marks a busy slot.
    fn six_slots(taken: &str) -> Slots {
        let mut slots = Slots::new(6, 0);
        for letter in taken.chars() {
            let given = slots.acquire(address_of(letter), Mono(0)).unwrap();
            if letter.is_uppercase() {
                slots.set_idle(given.id, None);
            }
        }
        slots
    }

    fn address_of(letter: char) -> IpAddr {
        IpAddr::from([10, 0, 0, letter.to_ascii_lowercase() as u8])
    }

    #[test]
    fn the_address_with_the_most_idle_places_loses_its_oldest() {
        // The slot that the newcomer evicts immediately and after the grace period (0 for none).
        for (taken, newcomer, at_once, later) in [
            ("baaaaa", 'c', 2, 2),
            ("baaaaa", 'b', 2, 2),
            ("baaaaa", 'a', 0, 2),
            ("bbaaab", 'c', 1, 1),
            ("bcdefg", 'a', 0, 1),
            // An address with more idle slots never evicts one with fewer.
            ("bAAaaa", 'a', 0, 4),
            ("baAAAa", 'a', 0, 2),
            // Busy slots are never evicted and don't count.
            ("AAAAbb", 'c', 5, 5),
            ("AAAAAb", 'a', 0, 6),
            ("AAAAAA", 'b', 0, 0),
        ] {
            for (now, expected) in [(Mono(0), at_once), (LATER, later)] {
                let evicted = six_slots(taken)
                    .acquire(address_of(newcomer), now)
                    .and_then(|given| given.evicted);
                assert_eq!(evicted.unwrap_or(0), expected, "{taken} {newcomer} {now:?}");
            }
        }
    }

    #[test]
    fn a_place_that_was_taken_away_or_given_back_is_free_for_others() {
        let mut slots = six_slots("aaaaaa");
        assert_eq!(
            slots.acquire(address_of('b'), Mono(0)),
            Some(SlotGrant { id: 7, evicted: Some(1) })
        );
        assert!(!slots.is_held(1) && slots.is_held(2));
        slots.release(2);
        assert_eq!(
            slots.acquire(address_of('a'), Mono(0)),
            Some(SlotGrant { id: 8, evicted: None })
        );
        assert_eq!(slots.acquire(address_of('a'), Mono(0)), None);
    }

    #[test]
    fn strangers_cannot_take_the_places_of_trusted_addresses() {
        let mut slots = Slots::new(2, 2);
        slots.trust(address_of('a'));
        let mut acquire =
            |letter, now| slots.acquire(address_of(letter), now).map(|given| given.evicted);
        assert_eq!([acquire('x', Mono(0)), acquire('y', Mono(0))], [Some(None); 2]);
        assert_eq!([acquire('a', Mono(0)), acquire('a', Mono(0))], [Some(None); 2]);
        // Untrusted addresses can only evict from the open pool.
        assert_eq!([acquire('z', LATER), acquire('x', LATER)], [Some(Some(1)), Some(Some(2))]);
        // Trusted addresses are subject to the grace period too.
        assert_eq!(acquire('a', Mono(0)), None);
        assert_eq!(acquire('a', LATER), Some(Some(3)));
    }

    #[test]
    fn the_latest_trusted_addresses_are_remembered() {
        let mut slots = Slots::new(0, 1);
        let address = |n: usize| IpAddr::from((n as u32).to_be_bytes());
        slots.trust(address(0));
        (1..TRUSTED_MAX).for_each(|n| slots.trust(address(n)));
        slots.trust(address(0));
        slots.trust(address(TRUSTED_MAX));
        assert_eq!(slots.trusted.len(), TRUSTED_MAX);
        assert!(slots.acquire(address(1), LATER).is_none());
        assert!(slots.acquire(address(0), LATER).is_some());
    }

    #[test]
    fn a_network_of_ipv6_addresses_counts_as_one() {
        for (one, other, is_same) in [
            ("10.0.0.1", "::ffff:10.0.0.1", true),
            ("10.0.0.1", "10.0.0.2", false),
            ("2001:db8:0:1::1", "2001:db8:0:1:ffff::2", true),
            ("2001:db8:0:1::1", "2001:db8:0:2::1", false),
        ] {
            assert_eq!(source(ip(one)) == source(ip(other)), is_same, "{one} {other}");
        }
    }
}
