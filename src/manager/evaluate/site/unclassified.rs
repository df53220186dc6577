//! Determines whether the target or the agent's network is to blame for an unanswered probe. This
//! is only needed for the records of early releases, which lack the cause. Current agents determine
//! it themselves, in `line::path`. The rule here must not change, so that old records keep their
//! classification.
//!
//! An unanswered probe is buffered until its cause is known:
//! - If a later probe gets a response, the network works, so the target is to blame.
//! - If at least three hosts stopped responding together, and no other host might still respond,
//!   the network is to blame.
//! - If the probe failed just before the network recovered, the target's next result decides.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::time::Duration;

use crate::base::units::AddressScope;
use crate::model::Mono;

/// Minimum number of hosts that must stop responding together before the agent's network is
/// considered down.
pub const HOSTS_MIN: usize = 3;
/// How long an unanswered probe stays buffered, waiting for another host to respond and so show
/// that the agent's network works. After this time, the probe is classified without that evidence.
const UNDECIDED_MAX: Duration = Duration::from_secs(15);
/// Maximum number of unanswered probes that are buffered until their cause is known.
const WAITING_MAX: usize = 4096;

/// A probe that got no response, not even a refusal.
#[derive(Debug, Clone)]
pub struct Unanswered<K> {
    pub target: K,
    /// An identifier for the probed host, as returned by [`crate::probe::schedule::host_no`].
    pub host: u64,
    pub distance: AddressScope,
    pub began: Mono,
}

#[derive(Debug)]
struct Waiting<K, T> {
    probe: Unanswered<K>,
    /// Whether this failure may have been caused by a brief network outage. If so, neither the
    /// target nor the agent's network is blamed for it until the target's next result arrives.
    is_deferred: bool,
    /// Whether an earlier failure of the same target is marked `is_deferred`, meaning that a brief
    /// network outage may have caused it. If so, both failures are attributed to the same cause:
    /// either the target or the agent's network.
    is_next: bool,

    /// Whether the agent's network was working during the probe, or `None` if that is not known
    /// yet.
    worked: Option<bool>,
    result: T,
}

impl<K, T> Waiting<K, T> {
    /// Returns whether classifying this failure has to wait for a response from another host, which
    /// would prove that the agent's network was working.
    ///
    /// Returns `false` if the cause is already known, or if the target's next result will decide
    /// it.
    fn is_open(&self) -> bool {
        self.worked.is_none() && !self.is_deferred
    }
}

/// The state of the agent's connectivity to one address scope, such as the LAN or the internet.
#[derive(Debug, Clone, Copy, Default)]
struct Route {
    /// The start time of the latest probe that got a response from this address scope, such as the
    /// LAN, or from beyond it. For example, a response from the internet also shows that the LAN
    /// works.
    heard: Option<Mono>,
    /// When the agent lost connectivity to this address scope (such as the LAN or the internet), or
    /// `None` if no loss is known.
    fails: Option<Mono>,
    /// Failures of probes that started before this time may have been caused by a network outage.
    deferred_until: Mono,
}

/// Infers the state of an agent's network from the agent's probe results. `K` identifies a target,
/// and `T` is a probe result.
#[derive(Debug)]
pub struct Network<K, T> {
    /// The agent's connectivity to each address scope, in this order: its own host, private
    /// networks and the internet.
    ways: [Route; 3],
    /// The unanswered probes, oldest first, that are buffered until it is known whether the target
    /// or the agent's network is at fault.
    waiting: Vec<Waiting<K, T>>,
    /// The targets that failed to respond while the network was known to be working.
    known_silent: HashSet<K>,
    /// A counter that is incremented whenever unanswered probes are added to or removed from
    /// `waiting`.
    pub changes: u64,
}

impl<K, T> Default for Network<K, T> {
    fn default() -> Network<K, T> {
        let (ways, waiting, known_silent) = Default::default();
        Network { ways, waiting, known_silent, changes: 0 }
    }
}

impl<K: Clone + Eq + Hash, T> Network<K, T> {
    /// Records that a host answered a probe. `distance` is the host's address scope (this host, the
    /// LAN or the internet), and `began` is when the probe started.
    ///
    /// The answer shows that the network worked, so buffered failures are blamed on their targets,
    /// unless the network may just have recovered from an outage. This applies only to failed
    /// probes that started no later than `began`, and whose address scope is `distance` or a nearer
    /// one.
    pub fn answered(&mut self, distance: AddressScope, began: Mono, now: Mono) {
        let mut was_down = false;
        for route in &mut self.ways[..=distance as usize] {
            // Ignore a probe that began before the network failed, because it doesn't show that the
            // network has recovered.
            if route.fails.is_none_or(|since| since <= began) {
                route.heard = route.heard.max(Some(began));
                was_down |= route.fails.take().is_some();
            }
        }
        if self.waiting.is_empty() && !was_down {
            return;
        }
        let is_affected = |waiting: &Waiting<K, T>| {
            let Unanswered { distance: failed_distance, began: failed_began, .. } = waiting.probe;
            waiting.is_open() && failed_distance <= distance && failed_began <= began
        };
        let first_failures =
            self.waiting.iter().filter(|waiting| is_affected(waiting) && !waiting.is_next);
        let may_follow_outage = was_down || hosts(first_failures) >= HOSTS_MIN;
        for waiting in self.waiting.iter_mut().filter(|waiting| is_affected(waiting)) {
            waiting.is_deferred = may_follow_outage && !waiting.is_next;
            waiting.worked = (!waiting.is_deferred).then_some(true);
        }
        if may_follow_outage {
            // A network outage may have just ended, so treat every failure up to now as possibly
            // caused by it. Do this for all address scopes (this host, the LAN and the internet),
            // whichever one the response came from.
            for route in &mut self.ways {
                (route.fails, route.deferred_until) = (None, now);
            }
        }
    }

    /// Records that `target` has responded. Any of its earlier failures that are still unexplained
    /// are blamed on the agent's network, because the target was probably up all along.
    pub fn answers(&mut self, target: &K) {
        // Check for an empty set first, to avoid hashing the key in `remove`. This code runs for
        // every probe result.
        if !self.known_silent.is_empty() {
            self.known_silent.remove(target);
        }
        for waiting in self.waiting.iter_mut().filter(|w| w.probe.target == *target) {
            waiting.worked.get_or_insert(false);
        }
    }

    /// Records the result of a probe that got no response. The result is buffered until `decided`
    /// returns it.
    pub fn silent(&mut self, probe: Unanswered<K>, result: T) {
        let route = self.ways[probe.distance as usize];
        let is_known_unresponsive = self.known_silent.contains(&probe.target);
        let is_next = self.waiting.iter().any(|w| w.is_deferred && w.probe.target == probe.target);
        let is_deferred = !is_known_unresponsive && !is_next && probe.began < route.deferred_until;
        let worked = match route.fails {
            Some(_) => Some(false),
            None if is_deferred => None,
            None => (is_known_unresponsive || route.heard >= Some(probe.began)).then_some(true),
        };
        self.changes += 1;
        self.waiting.push(Waiting { probe, is_deferred, is_next, worked, result });
    }

    /// Decides whether the agent's network caused the buffered failures. The decision is deferred
    /// for a limited time while a response could still show that the network works.
    ///
    /// `may_answer(scope)` returns whether a host in that address scope, or in a more distant one,
    /// might still respond. From nearest to farthest, the scopes are the agent's own addresses,
    /// private addresses and public addresses.
    pub fn settle(&mut self, may_answer: impl Fn(AddressScope) -> bool, now: Mono) {
        for distance in AddressScope::ALL {
            let is_pending = |w: &Waiting<K, T>| w.is_open() && w.probe.distance >= distance;
            let pending = self.waiting.iter().filter(|waiting| is_pending(waiting));
            let Some(first_began) = pending.clone().map(|waiting| waiting.probe.began).min() else {
                return;
            };
            if self.ways[distance as usize].heard >= Some(first_began) {
                // A host in this address scope or beyond has responded since the failures began, so
                // move on to the next scope. The order is this host, private networks, then the
                // internet.
                continue;
            }
            let is_late =
                now.since(first_began) >= UNDECIDED_MAX || self.waiting.len() >= WAITING_MAX;
            if is_late || !may_answer(distance) {
                let network_works = hosts(pending) < HOSTS_MIN;
                let affected_routes = &mut self.ways[distance as usize..];
                affected_routes
                    .iter_mut()
                    .for_each(|route| route.fails = (!network_works).then_some(first_began));
                let pending = self.waiting.iter_mut().filter(|waiting| is_pending(waiting));
                pending.for_each(|waiting| waiting.worked = Some(network_works));
            }
            // Don't go on to more distant address scopes. Failures there can't be classified until
            // the network is known to work in the current scope. For example, the internet is only
            // reachable if the LAN works.
            return;
        }
    }

    /// Removes and returns the classified results, oldest first. Each is paired with `true` if the
    /// network was working.
    pub fn decided(&mut self) -> Vec<(T, bool)> {
        if self.waiting.iter().all(|waiting| waiting.worked.is_none()) {
            return Vec::new();
        }
        // If we know whether the network worked during a probe, apply the same answer to any
        // earlier probes of that target that are still unclassified.
        let mut later_outcomes: HashMap<K, bool> = HashMap::new();
        for Waiting { probe, worked, .. } in self.waiting.iter_mut().rev() {
            *worked = worked.or(later_outcomes.get(&probe.target).copied());
            later_outcomes.extend(worked.map(|worked| (probe.target.clone(), worked)));
        }
        let (decided, waiting): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.waiting).into_iter().partition(|w| w.worked.is_some());
        self.waiting = waiting;
        self.changes += 1;
        let mut results = Vec::with_capacity(decided.len());
        for Waiting { probe, worked, result, .. } in decided {
            let worked = worked == Some(true);
            if worked {
                self.known_silent.insert(probe.target);
            } else {
                self.known_silent.remove(&probe.target);
            }
            results.push((result, worked));
        }
        results
    }

    /// Returns whether no results are buffered.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub fn has_waiting(&self, target: &K) -> bool {
        self.waiting.iter().any(|waiting| waiting.probe.target == *target)
    }
}

/// Returns the number of distinct hosts that the results belong to.
fn hosts<'w, K: 'w, T: 'w>(waiting: impl Iterator<Item = &'w Waiting<K, T>>) -> usize {
    waiting.map(|waiting| waiting.probe.host).collect::<HashSet<u64>>().len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::clock::simulated::SeededRng;

    const S: u64 = 1_000_000;

    /// Plays rows. The first letter of each is its host: `a` to `m` are private, `n` to `y` public, `z` is the
    /// host itself. Then each probe: `+` is answered, `x` is not, a space is no probe. Returns what was recorded:
    /// `+` and `x` again, `o` for a failure of the network, `?` while that is open.
    fn played(rows: &[&str]) -> Vec<String> {
        let distance = |row: usize| match rows[row].as_bytes()[0] {
            b'a'..=b'm' => AddressScope::Private,
            b'z' => AddressScope::Own,
            _ => AddressScope::Public,
        };
        let mut network: Network<usize, (usize, usize)> = Network::default();
        let mut out: Vec<Vec<u8>> =
            rows.iter().map(|row| row[1..].replace('x', "?").into_bytes()).collect();
        let mut heard = vec![true; rows.len()];
        for second in 0..rows[0].len() - 1 {
            let now = Mono((100 + second as u64) * S);
            for (target, row) in rows.iter().enumerate() {
                let began = Mono(now.0 + target as u64);
                match row.as_bytes()[second + 1] {
                    b'+' => {
                        network.answered(distance(target), began, began);
                        network.answers(&target);
                        heard[target] = true;
                    }
                    b'x' => {
                        let host = u64::from(row.as_bytes()[0]);
                        let distance = distance(target);
                        network
                            .silent(Unanswered { target, host, distance, began }, (target, second));
                        heard[target] = false;
                    }
                    _ => continue,
                }
                let may_answer = |from: AddressScope| {
                    (0..rows.len()).any(|row| heard[row] && distance(row) >= from)
                };
                network.settle(may_answer, began);
                for ((target, second), worked) in network.decided() {
                    out[target][second] = if worked { b'x' } else { b'o' };
                }
            }
        }
        out.into_iter().map(|row| String::from_utf8(row).unwrap()).collect()
    }

    #[test]
    fn a_failure_is_the_networks_if_nothing_answers_on_three_hosts_or_more() {
        for (what, rows) in [
            ("one fails", &[("a+xx+", "+xx+"), ("b++++", "++++"), ("c++++", "++++")][..]),
            ("all fail", &[("a+xx+", "+oo+"), ("b+xx+", "+oo+"), ("c+xx+", "+oo+")]),
            (
                "all but one, which was probed late",
                &[
                    ("a+xxxxx", "+xxxxx"),
                    ("b+xxxxx", "+xxxxx"),
                    ("c+xxxxx", "+xxxxx"),
                    ("d+  +++", "+  +++"),
                ],
            ),
            (
                "one after the other",
                &[("a+xxx+", "+ooo+"), ("b+ xx+", "+ oo+"), ("c+  x+", "+  o+")],
            ),
            ("two hosts", &[("a+xx+", "+xx+"), ("b+xx+", "+xx+")]),
            ("one host", &[("a+xx+", "+xx+"), ("a+xx+", "+xx+"), ("a+xx+", "+xx+")]),
            (
                "two had failed before",
                &[("axxxx", "xxxx"), ("bxxxx", "xxxx"), ("c++xx", "++xx"), ("d++xx", "++xx")],
            ),
            (
                "one is down afterwards",
                &[
                    ("a+xxxx", "+ooox"),
                    ("b+xx++", "+oo++"),
                    ("c+xx++", "+oo++"),
                    ("d+xx++", "+oo++"),
                ],
            ),
            ("for a moment", &[("a+x+", "+o+"), ("b+x+", "+o+"), ("c+x+", "+o+"), ("d+ +", "+ +")]),
            ("twice", &[("a+x+x+", "+o+o+"), ("b+x+x+", "+o+o+"), ("c+x+x+", "+o+o+")]),
            ("they never answered", &[("axx", "oo"), ("bxx", "oo"), ("cxx", "oo")]),
            (
                "only this host answers",
                &[("a+xx+", "+oo+"), ("b+xx+", "+oo+"), ("c+xx+", "+oo+"), ("z++++", "++++")],
            ),
            (
                "the line to the internet",
                &[
                    ("a+++++", "+++++"),
                    ("n+xxx+", "+ooo+"),
                    ("o+xxx+", "+ooo+"),
                    ("p+xxx+", "+ooo+"),
                ],
            ),
            (
                "a site, while a public host answers",
                &[
                    ("a+xxx+", "+xxx+"),
                    ("b+xxx+", "+xxx+"),
                    ("c+xxx+", "+xxx+"),
                    ("n+++++", "+++++"),
                ],
            ),
            (
                "the own cable, with few hosts of each kind",
                &[("a+xxx+", "+ooo+"), ("n+xxx+", "+ooo+"), ("o+xxx+", "+ooo+")],
            ),
            ("two public hosts", &[("a+++++", "+++++"), ("n+xxx+", "+xxx+"), ("o+xxx+", "+xxx+")]),
            (
                "the own cable, and then a public host is still down",
                &[("a+xx+++", "+oo+++"), ("b+xx+++", "+oo+++"), ("n+xxxxx", "+ooxxx")],
            ),
        ] {
            let (seen, expected): (Vec<&str>, Vec<&str>) = rows.iter().copied().unzip();
            assert_eq!(played(&seen), expected, "{what}");
        }
    }

    /// Sites, the line, the cable and single hosts fail at random, for some seconds each.
    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn each_failure_is_put_down_to_what_failed() {
        let (mut own, mut theirs) = (0, 0);
        for seed in 0..2_000 {
            let mut dice = SeededRng::new(seed);
            let seconds = 60;
            let mut outage = |is_there: bool| {
                let from = if is_there { 5 + dice.below(40) } else { 99 };
                from..from + 4 + dice.below(10)
            };
            let (site, host, line, cable) = (
                outage(seed % 2 == 0),
                outage(seed % 3 == 0),
                outage(seed % 5 == 0),
                outage(seed % 7 == 0),
            );
            // Four hosts at home, four at a site on the internet, and three others there.
            let rows = b"abcdnopqrst";
            let fails = |name: u8, at: u64| {
                let is_far = name >= b'n';
                let is_own = cable.contains(&at) || is_far && line.contains(&at);
                let is_theirs = (b'n'..=b'q').contains(&name) && site.contains(&at)
                    || name == b'b' && host.contains(&at);
                (is_own, is_theirs)
            };
            let row = |name: &u8| {
                let letter = |at: u64| match fails(*name, at) {
                    (false, false) => '+',
                    _ => 'x',
                };
                char::from(*name).to_string() + &(0..seconds).map(letter).collect::<String>()
            };
            let seen: Vec<String> = rows.iter().map(row).collect();
            let found = played(&seen.iter().map(String::as_str).collect::<Vec<_>>());
            for (name, (seen, found)) in rows.iter().zip(seen.iter().zip(&found)) {
                for at in 0..seconds {
                    let letter = found.as_bytes()[at as usize];
                    match fails(*name, at) {
                        (false, false) => assert_eq!(letter, b'+', "{seed} {seen} {found}"),
                        // Nobody can tell when a target came back that was down before.
                        (true, false)
                            if seen.as_bytes()[1 + at as usize - 1] == b'x'
                                && found.as_bytes()[at as usize - 1] == b'x' => {}
                        (true, false) => {
                            own += 1;
                            assert_eq!(letter, b'o', "{seed} second {at}: {seen} {found}");
                        }
                        (true, true) => {}
                        // At the edges of a failure of the network, nobody can tell.
                        (false, true)
                            if fails(*name, at.saturating_sub(2)).0 || fails(*name, at + 1).0 => {}
                        (false, true) => {
                            theirs += 1;
                            assert_eq!(letter, b'x', "{seed} second {at}: {seen} {found}");
                        }
                    }
                }
            }
        }
        assert!(own > 10_000 && theirs > 10_000, "{own} {theirs}");
    }
}
