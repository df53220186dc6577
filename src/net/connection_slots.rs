//! Decides who gets one of a limited number of places. When all are taken, the address with the
//! most idle ones loses the oldest of them to a newcomer.
//!
//! Pure. Always: an address loses no place to one that has more idle ones. Who has proved a key has
//! places that strangers can't take.

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use crate::model::Mono;

/// Most addresses remembered from which a key was proved: those of a large fleet.
const TRUSTED_MAX: usize = 1000;
/// A place is idle for so long before a newcomer with as many gets it: a distant peer has answered by
/// then.
const GRACE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct Slots {
    /// Most places for everybody, and most more for trusted addresses.
    open_max: usize,
    reserved_max: usize,
    taken: Vec<Slot>,
    /// Addresses from which a key was proved, the latest last.
    trusted: VecDeque<IpAddr>,
    last: u64,
}

#[derive(Debug)]
struct Slot {
    number: u64,
    source: IpAddr,
    is_reserved: bool,
    /// `None` while the peer waits for us, not we for the peer.
    idle_since: Option<Mono>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct GivenSlot {
    pub number: u64,
    /// The place that was taken away for it.
    pub lost: Option<u64>,
}

impl Slots {
    pub fn new(open_max: usize, reserved_max: usize) -> Slots {
        let (taken, trusted) = (Vec::new(), VecDeque::new());
        Slots { open_max, reserved_max, taken, trusted, last: 0 }
    }

    /// Gives a newcomer a place, which is idle at first. `None`: there is none for it now.
    pub fn enter(&mut self, peer: IpAddr, now: Mono) -> Option<GivenSlot> {
        let source = source(peer);
        let is_trusted = self.trusted.contains(&source);
        let kinds = [true, false].into_iter().filter(|is_reserved| is_trusted || !is_reserved);
        let room = |is_reserved| Some((is_reserved, self.room(is_reserved, source, now)?));
        let (is_reserved, lost) = kinds.into_iter().find_map(room)?;
        lost.into_iter().for_each(|lost| self.leave(lost));
        self.last += 1;
        let (number, idle_since) = (self.last, Some(now));
        self.taken.push(Slot { number, source, is_reserved, idle_since });
        Some(GivenSlot { number, lost })
    }

    /// Gives a place back. One that is gone is ignored, here and below.
    pub fn leave(&mut self, number: u64) {
        self.taken.retain(|place| place.number != number);
    }

    /// Notes since when a place is idle; `None`: it is not.
    pub fn set_idle(&mut self, number: u64, since: Option<Mono>) {
        let place = self.taken.iter_mut().find(|place| place.number == number);
        place.into_iter().for_each(|place| place.idle_since = since);
    }

    /// Whether the place was not taken away.
    pub fn has(&self, number: u64) -> bool {
        self.taken.iter().any(|place| place.number == number)
    }

    /// Notes that somebody has proved a key from this address.
    pub fn trust(&mut self, peer: IpAddr) {
        let source = source(peer);
        self.trusted.retain(|known| *known != source);
        self.trusted.push_back(source);
        if self.trusted.len() > TRUSTED_MAX {
            self.trusted.pop_front();
        }
    }

    /// Whether there is room for a newcomer, and which place has to be taken away for it.
    fn room(&self, is_reserved: bool, newcomer: IpAddr, now: Mono) -> Option<Option<u64>> {
        let taken = self.taken.iter().filter(|place| place.is_reserved == is_reserved);
        let max = if is_reserved { self.reserved_max } else { self.open_max };
        if taken.clone().count() < max {
            return Some(None);
        }
        let idle = taken.filter_map(|place| Some((place, place.idle_since?)));
        let mut counts = HashMap::from([(newcomer, 0)]);
        idle.clone().for_each(|(place, _)| *counts.entry(place.source).or_default() += 1);
        let own = counts[&newcomer];
        let may_go = |(place, since): &(&Slot, Mono)| {
            let theirs = counts[&place.source];
            theirs > own + 1 || theirs >= own && now.since(*since) >= GRACE
        };
        let order = |(place, since): &(&Slot, Mono)| {
            (counts[&place.source], Reverse((*since, place.number)))
        };
        idle.filter(may_go).max_by_key(order).map(|(place, _)| Some(place.number))
    }
}

/// What counts as one address: of an IPv6 address its /64, as a host picks the other half as it
/// likes (RFC 4291, section 2.5.1).
fn source(peer: IpAddr) -> IpAddr {
    match peer.to_canonical() {
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << 64)).into(),
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATER: Mono = Mono(1_000_000);

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// Six places, taken in this order: the letter of an address, in upper case if it is busy.
    fn six(taken: &str) -> Slots {
        let mut places = Slots::new(6, 0);
        for letter in taken.chars() {
            let given = places.enter(of(letter), Mono(0)).unwrap();
            if letter.is_uppercase() {
                places.set_idle(given.number, None);
            }
        }
        places
    }

    fn of(letter: char) -> IpAddr {
        IpAddr::from([10, 0, 0, letter.to_ascii_lowercase() as u8])
    }

    #[test]
    fn the_address_with_the_most_idle_places_loses_its_oldest() {
        // The newcomer's address; then the place that it gets at once, and after a while. 0: none.
        for (taken, newcomer, at_once, later) in [
            ("baaaaa", 'c', 2, 2),
            ("baaaaa", 'b', 2, 2),
            ("baaaaa", 'a', 0, 2),
            ("bbaaab", 'c', 1, 1),
            ("bcdefg", 'a', 0, 1),
            // An address with more idle places never gets that of another.
            ("bAAaaa", 'a', 0, 4),
            ("baAAAa", 'a', 0, 2),
            // Busy ones are safe, and do not count.
            ("AAAAbb", 'c', 5, 5),
            ("AAAAAb", 'a', 0, 6),
            ("AAAAAA", 'b', 0, 0),
        ] {
            for (now, expected) in [(Mono(0), at_once), (LATER, later)] {
                let lost = six(taken).enter(of(newcomer), now).and_then(|given| given.lost);
                assert_eq!(lost.unwrap_or(0), expected, "{taken} {newcomer} {now:?}");
            }
        }
    }

    #[test]
    fn a_place_that_was_taken_away_or_given_back_is_free_for_others() {
        let mut places = six("aaaaaa");
        assert_eq!(places.enter(of('b'), Mono(0)), Some(GivenSlot { number: 7, lost: Some(1) }));
        assert!(!places.has(1) && places.has(2));
        places.leave(2);
        assert_eq!(places.enter(of('a'), Mono(0)), Some(GivenSlot { number: 8, lost: None }));
        assert_eq!(places.enter(of('a'), Mono(0)), None);
    }

    #[test]
    fn strangers_cannot_take_the_places_of_trusted_addresses() {
        let mut places = Slots::new(2, 2);
        places.trust(of('a'));
        let mut enter = |letter, now| places.enter(of(letter), now).map(|given| given.lost);
        assert_eq!([enter('x', Mono(0)), enter('y', Mono(0))], [Some(None); 2]);
        assert_eq!([enter('a', Mono(0)), enter('a', Mono(0))], [Some(None); 2]);
        // Strangers only get places of strangers.
        assert_eq!([enter('z', LATER), enter('x', LATER)], [Some(Some(1)), Some(Some(2))]);
        // So do trusted ones, when their own are taken and not idle for long.
        assert_eq!(enter('a', Mono(0)), None);
        assert_eq!(enter('a', LATER), Some(Some(3)));
    }

    #[test]
    fn the_latest_trusted_addresses_are_remembered() {
        let mut places = Slots::new(0, 1);
        let address = |n: usize| IpAddr::from((n as u32).to_be_bytes());
        places.trust(address(0));
        (1..TRUSTED_MAX).for_each(|n| places.trust(address(n)));
        places.trust(address(0));
        places.trust(address(TRUSTED_MAX));
        assert_eq!(places.trusted.len(), TRUSTED_MAX);
        assert!(places.enter(address(1), LATER).is_none());
        assert!(places.enter(address(0), LATER).is_some());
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
