//! Classifies unanswered probes from early agents, whose records don't state whether their network
//! worked. Current agents decide that themselves, in `probe::path`. The rule here is frozen, so that
//! old records keep their verdicts.
//!
//! An unanswered result is held until a later probe gets a response, and then counts against its
//! target. If no host is left that could respond, and at least three stopped responding together, the
//! network has failed. A target that failed just before the network recovered is judged by its next
//! result.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::time::Duration;

use crate::base::units::AddressScope;
use crate::model::Mono;

/// So many hosts do not fail together by chance.
pub const HOSTS_MIN: usize = 3;
/// If nothing has answered for so long, it does not matter who was not probed since.
const DOUBT_MAX: Duration = Duration::from_secs(15);
/// Most results that wait. So many do not fall silent by chance either.
const WAITING_MAX: usize = 4096;

/// A probe that nothing answered, not even with a refusal.
#[derive(Debug, Clone)]
pub struct Silence<K> {
    pub target: K,
    /// See [`crate::probe::schedule::host_no`].
    pub host: u64,
    pub distance: AddressScope,
    pub began: Mono,
}

#[derive(Debug)]
struct Waiting<K, T> {
    silence: Silence<K>,
    /// The network may have failed only for a moment: the target's next result tells.
    is_doubted: bool,
    /// It is that next result.
    is_next: bool,
    is_asked: bool,
    /// Whether the network worked, once that is known.
    worked: Option<bool>,
    result: T,
}

impl<K, T> Waiting<K, T> {
    /// Whether it waits for an answer of others.
    fn is_open(&self) -> bool {
        self.worked.is_none() && !self.is_doubted
    }
}

/// What is known of the network up to some distance.
#[derive(Debug, Clone, Copy, Default)]
struct Route {
    /// When the latest probe began that something answered there or farther away.
    heard: Option<Mono>,
    /// Since when nothing does.
    fails: Option<Mono>,
    /// What was silent before then says nothing of a target.
    doubted_until: Mono,
}

/// What is known of a host's network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NetworkState {
    /// Since when nothing answers any more.
    pub fails: Option<Mono>,
    /// A result waits for others to answer.
    pub is_open: bool,
    /// Something has answered since the start.
    pub has_worked: bool,
}

/// The network as the results of a host show it: see the module text. `K` names a target, and `T` is a result.
#[derive(Debug)]
pub struct Network<K, T> {
    /// By distance.
    ways: [Route; 3],
    /// Oldest first.
    waiting: Vec<Waiting<K, T>>,
    /// Targets whose silence is known to be their own.
    known_silent: HashSet<K>,
    /// How often what waits was changed.
    pub changes: u64,
}

impl<K, T> Default for Network<K, T> {
    fn default() -> Network<K, T> {
        let (ways, waiting, known_silent) = Default::default();
        Network { ways, waiting, known_silent, changes: 0 }
    }
}

impl<K: Clone + Eq + Hash, T> Network<K, T> {
    /// Something at this distance answered a probe that began then, or sent a message.
    pub fn answered(&mut self, distance: AddressScope, began: Mono, now: Mono) {
        let mut was_down = false;
        for way in &mut self.ways[..=distance as usize] {
            // The probe may have begun before the network failed.
            if way.fails.is_none_or(|since| since <= began) {
                way.heard = way.heard.max(Some(began));
                was_down |= way.fails.take().is_some();
            }
        }
        let is_about = |waiting: &Waiting<K, T>| {
            let Silence { distance: theirs, began: theirs_began, .. } = waiting.silence;
            waiting.is_open() && theirs <= distance && theirs_began <= began
        };
        let new = self.waiting.iter().filter(|waiting| is_about(waiting) && !waiting.is_next);
        let is_doubtful = was_down || hosts(new) >= HOSTS_MIN;
        for waiting in self.waiting.iter_mut().filter(|waiting| is_about(waiting)) {
            waiting.is_doubted = is_doubtful && !waiting.is_next;
            waiting.worked = (!waiting.is_doubted).then_some(true);
        }
        if is_doubtful {
            // Whether it works farther away is open again, too.
            for way in &mut self.ways {
                (way.fails, way.doubted_until) = (None, now);
            }
        }
    }

    /// A target has answered. What is still in doubt of it was the network.
    pub fn answers(&mut self, target: &K) {
        self.known_silent.remove(target);
        for waiting in self.waiting.iter_mut().filter(|w| w.silence.target == *target) {
            waiting.worked.get_or_insert(false);
        }
    }

    /// Takes the result of a probe that nothing answered.
    pub fn silent(&mut self, silence: Silence<K>, result: T) {
        let way = self.ways[silence.distance as usize];
        let is_known = self.known_silent.contains(&silence.target);
        let is_next =
            self.waiting.iter().any(|w| w.is_doubted && w.silence.target == silence.target);
        let is_doubted = !is_known && !is_next && silence.began < way.doubted_until;
        let worked = match way.fails {
            Some(_) => Some(false),
            None if is_doubted => None,
            None => (is_known || way.heard >= Some(silence.began)).then_some(true),
        };
        self.changes += 1;
        self.waiting.push(Waiting {
            silence,
            is_doubted,
            is_next,
            is_asked: false,
            worked,
            result,
        });
    }

    /// Decides whether the targets or the network were silent, if nobody is left who could answer. `may_answer` says
    /// whether somebody is, at this distance or farther away.
    pub fn settle(&mut self, may_answer: impl Fn(AddressScope) -> bool, now: Mono) {
        for distance in AddressScope::ALL {
            let waits = |w: &Waiting<K, T>| w.is_open() && w.silence.distance >= distance;
            let all = self.waiting.iter().filter(|waiting| waits(waiting));
            let Some(first) = all.clone().map(|waiting| waiting.silence.began).min() else {
                return;
            };
            if self.ways[distance as usize].heard >= Some(first) {
                // Up to here it works.
                continue;
            }
            let is_late = now.since(first) >= DOUBT_MAX || self.waiting.len() >= WAITING_MAX;
            if is_late || !may_answer(distance) {
                let works = hosts(all) < HOSTS_MIN;
                let from_here = &mut self.ways[distance as usize..];
                from_here.iter_mut().for_each(|way| way.fails = (!works).then_some(first));
                let all = self.waiting.iter_mut().filter(|waiting| waits(waiting));
                all.for_each(|waiting| waiting.worked = Some(works));
            }
            // Before it is known whether it works up to here, nothing can be told of what is farther away.
            return;
        }
    }

    /// Takes the results that are decided, the oldest first, and whether the network worked.
    pub fn decided(&mut self) -> Vec<(T, bool)> {
        if self.waiting.iter().all(|waiting| waiting.worked.is_none()) {
            return Vec::new();
        }
        // A later result of a target also decides the ones before.
        let mut later: HashMap<K, bool> = HashMap::new();
        for Waiting { silence, worked, .. } in self.waiting.iter_mut().rev() {
            *worked = worked.or(later.get(&silence.target).copied());
            later.extend(worked.map(|worked| (silence.target.clone(), worked)));
        }
        let (decided, waiting): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.waiting).into_iter().partition(|w| w.worked.is_some());
        self.waiting = waiting;
        self.changes += 1;
        let mut out = Vec::with_capacity(decided.len());
        for Waiting { silence, worked, result, .. } in decided {
            let worked = worked == Some(true);
            if worked {
                self.known_silent.insert(silence.target);
            } else {
                self.known_silent.remove(&silence.target);
            }
            out.push((result, worked));
        }
        out
    }

    /// The targets that are to be probed again now, each once.
    pub fn to_probe_again(&mut self) -> Vec<K> {
        let doubted = self.waiting.iter_mut().filter(|w| w.is_doubted && w.worked.is_none());
        let new = doubted.filter_map(|waiting| {
            (!std::mem::replace(&mut waiting.is_asked, true))
                .then(|| waiting.silence.target.clone())
        });
        new.collect()
    }

    /// Forgets targets. Returns their results that wait.
    pub fn forget(&mut self, is_gone: impl Fn(&K) -> bool) -> Vec<T> {
        self.known_silent.retain(|target| !is_gone(target));
        let all = std::mem::take(&mut self.waiting).into_iter();
        let (gone, waiting): (Vec<_>, Vec<_>) = all.partition(|w| is_gone(&w.silence.target));
        self.waiting = waiting;
        gone.into_iter().map(|waiting| waiting.result).collect()
    }

    pub fn waiting(&self) -> impl Iterator<Item = &T> {
        self.waiting.iter().map(|waiting| &waiting.result)
    }

    pub fn has_waiting(&self, target: &K) -> bool {
        self.waiting.iter().any(|waiting| waiting.silence.target == *target)
    }

    /// Whether a result waits for others to answer.
    pub fn is_open(&self) -> bool {
        self.waiting.iter().any(Waiting::is_open)
    }

    pub fn state(&self) -> NetworkState {
        NetworkState {
            fails: self.ways.iter().filter_map(|way| way.fails).min(),
            is_open: self.is_open(),
            has_worked: self.ways[0].heard.is_some(),
        }
    }
}

/// How many hosts these are on.
fn hosts<'w, K: 'w, T: 'w>(waiting: impl Iterator<Item = &'w Waiting<K, T>>) -> usize {
    waiting.map(|waiting| waiting.silence.host).collect::<HashSet<u64>>().len()
}

#[cfg(test)]
mod tests;
