//! Decides which lookup runs next, so that lookups that hang can't starve the others.
//!
//! A lookup blocks its thread until the system's resolver gives up, typically after ten seconds.
//! Related lookups tend to hang together, such as those for all names behind a VPN. Lookups are
//! therefore grouped by parent domain, with one extra group for names whose previous lookup failed.
//!
//! The groups take turns. A group may start a lookup only while it uses fewer threads than remain
//! free. One group thus gets at most half of the threads, two get a third each, and so on.

use std::collections::{HashMap, VecDeque};

/// A group of lookups that are likely to hang at the same time. A group covers either the names
/// under one parent domain, or all names whose previous lookup failed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Group {
    Domain(Box<str>),
    Retries,
}

/// Permission to run one DNS lookup. Pass the ticket to [`LookupQueue::finish`] when the lookup
/// ends.
#[derive(Debug, Clone)]
pub(super) struct Ticket {
    pub(super) host: Box<str>,
    group: Group,
}

#[derive(Debug, Default)]
struct GroupState {
    waiting: VecDeque<Box<str>>,
    running: usize,
}

/// The lookups that are waiting or running. The caller must not add a name that is already present.
#[derive(Debug)]
pub(super) struct LookupQueue {
    groups: HashMap<Group, GroupState>,
    /// The keys of `groups` that have lookups waiting. These groups take turns to start a lookup,
    /// in this order.
    turns: VecDeque<Group>,
    free_threads: usize,
}

impl LookupQueue {
    pub(super) fn new(threads: usize) -> LookupQueue {
        LookupQueue { groups: HashMap::new(), turns: VecDeque::new(), free_threads: threads }
    }

    /// Adds a lookup. `is_retry` must be set if the previous lookup of this name failed.
    pub(super) fn push(&mut self, host: &str, is_retry: bool) {
        let group = if is_retry {
            Group::Retries
        } else {
            let parent = host.split_once('.').map_or("", |(_, parent)| parent);
            Group::Domain(parent.into())
        };
        let state = self.groups.entry(group.clone()).or_default();
        if state.waiting.is_empty() {
            self.turns.push_back(group);
        }
        state.waiting.push_back(host.into());
    }

    /// Takes the next lookup that may run, if there is one. The lookup counts as occupying a thread
    /// until its ticket is passed to `finish`.
    pub(super) fn start_next(&mut self) -> Option<Ticket> {
        if self.free_threads == 0 {
            return None;
        }
        // A linear search is cheap here. It skips only groups that have a lookup running, and there
        // is at most one such group per thread.
        let turn =
            self.turns.iter().position(|group| self.groups[group].running < self.free_threads)?;
        let group = self.turns.remove(turn)?;
        let state = self.groups.get_mut(&group)?;
        let host = state.waiting.pop_front()?;

        state.running += 1;
        self.free_threads -= 1;
        if !state.waiting.is_empty() {
            self.turns.push_back(group.clone());
        }
        Some(Ticket { host, group })
    }

    /// Records that a lookup has ended, which makes its thread available for another lookup.
    pub(super) fn finish(&mut self, ticket: &Ticket) {
        let state = self.groups.get_mut(&ticket.group).expect("a running lookup has a group");
        state.running -= 1;
        self.free_threads += 1;
        if state.running == 0 && state.waiting.is_empty() {
            self.groups.remove(&ticket.group);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start_all(queue: &mut LookupQueue) -> Vec<Ticket> {
        std::iter::from_fn(|| queue.start_next()).collect()
    }

    #[test]
    fn hanging_domains_and_retries_leave_threads_for_other_names() {
        let mut queue = LookupQueue::new(16);
        for number in 0..1_000 {
            queue.push(&format!("host{number}.vpn.example.org"), false);
        }
        assert_eq!(start_all(&mut queue).len(), 8);

        for number in 0..1_000 {
            queue.push(&format!("www.site{number}.example"), true);
        }
        assert_eq!(start_all(&mut queue).len(), 4);

        queue.push("shop.example.org", false);
        assert_eq!(&*queue.start_next().unwrap().host, "shop.example.org");
    }

    #[test]
    fn every_lookup_runs_once_within_the_thread_limit() {
        let mut queue = LookupQueue::new(4);
        for number in 0..100 {
            queue.push(&format!("host{number}.zone{}", number % 7), number % 5 == 0);
        }

        let mut running = VecDeque::from(start_all(&mut queue));
        let mut finished = std::collections::HashSet::new();
        while let Some(ticket) = running.pop_front() {
            queue.finish(&ticket);
            assert!(finished.insert(ticket.host));
            running.extend(start_all(&mut queue));
            assert!(running.len() <= 4);
        }
        assert_eq!(finished.len(), 100);
        assert!(queue.groups.is_empty() && queue.turns.is_empty());
    }
}
