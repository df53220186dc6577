//! Decides when a ping or DNS probe sends its requests, and what their outcomes amount to. This module
//! performs no I/O.
//!
//! A request is lost only if no reply comes before the deadline. If a retry overtakes an earlier request,
//! the probe therefore keeps waiting, and records the earliest one that is answered.
//!
//! Of a name's several addresses, some may never answer, as with broken IPv6. So requests count as lost only
//! at the address that answers, and at the *usual* one, which answered last. That one gets its retries
//! before any other is tried, or each loss would move the probe to another address.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use crate::model::{Failure, FailureKind, Mono};
use crate::net::dial::RETRY_PAUSE;

/// Maximum time to wait for a reply before sending the next request. This matches TCP's initial
/// retransmission timeout (RFC 6298).
const RESEND_AFTER_MAX: Duration = Duration::from_secs(1);

/// Why a request to an IPv6 address fails on a host that has a route, but no address.
pub(super) const NO_IPV6_ADDRESS: &str = "this host has no IPv6 address to send from";

/// What became of one request.
#[derive(Debug, Clone)]
pub(super) struct Outcome {
    /// The round-trip time, if there was a reply. A wrong reply also has a `failure`.
    pub round_trip: Option<Duration>,
    /// Its text gives only the cause, without the operation or the address.
    pub failure: Option<Failure>,
}

impl Outcome {
    pub fn unanswered(failure: Failure) -> Outcome {
        Outcome { round_trip: None, failure: Some(failure) }
    }

    /// Ranks a failure by how much it reveals about the target.
    fn rank(&self) -> u8 {
        match &self.failure {
            Some(Failure { why: FailureKind::Local, .. }) => 0,
            // A host without IPv6 fails like this for any such address.
            Some(Failure { text, .. })
                if text == "network is unreachable" || text == NO_IPV6_ADDRESS =>
            {
                1
            }
            Some(Failure { why: FailureKind::Timeout, .. }) => 2,
            _ => 3,
        }
    }
}

/// The result of all requests of a probe.
pub(super) struct Finding {
    /// The address whose reply or failure is the `outcome`.
    pub addr: SocketAddr,
    /// The number of lost requests, plus the one that was answered.
    pub tries: u32,
    pub outcome: Outcome,
}

struct Request {
    addr: SocketAddr,
    outcome: Option<Outcome>,
}

impl Request {
    fn is_answered(&self) -> bool {
        self.outcome.as_ref().is_some_and(|outcome| outcome.round_trip.is_some())
    }
}

/// The requests of one probe, which are identified by the order in which they are sent.
pub(super) struct Requests {
    pub deadline: Mono,
    usual: Option<SocketAddr>,
    unsent: VecDeque<SocketAddr>,
    sent: Vec<Request>,
    interval: Duration,
    next_send: Mono,
}

impl Requests {
    /// Plans up to `rounds` requests to each of `addrs`, so that all fit before `deadline`. There must be at
    /// least one.
    pub fn new(
        addrs: &[SocketAddr],
        usual: Option<SocketAddr>,
        rounds: u32,
        deadline: Mono,
        now: Mono,
    ) -> Requests {
        let mut unsent = VecDeque::from_iter((0..rounds).filter_map(|_| usual));
        for _ in 0..rounds {
            unsent.extend(addrs.iter().filter(|addr| Some(**addr) != usual));
        }
        let interval = (deadline.since(now) / unsent.len() as u32).min(RESEND_AFTER_MAX);
        Requests { deadline, usual, unsent, sent: Vec::new(), interval, next_send: now }
    }

    /// Returns the number of requests that have been or may yet be sent.
    pub fn count_max(&self) -> usize {
        self.sent.len() + self.unsent.len()
    }

    /// Returns the index and the address of the request that the caller must send now, if any.
    pub fn take_due(&mut self, now: Mono) -> Option<(usize, SocketAddr)> {
        let addr = self.unsent.pop_front_if(|_| now >= self.next_send)?;
        self.next_send = now.after(self.interval);
        self.sent.push(Request { addr, outcome: None });
        Some((self.sent.len() - 1, addr))
    }

    /// Returns until when there is nothing to do but wait for replies.
    pub fn wakes_at(&self) -> Mono {
        if self.unsent.is_empty() { self.deadline } else { self.next_send.min(self.deadline) }
    }

    /// Records the `outcome` of the request with this `index`, unless it has one.
    pub fn record(&mut self, index: usize, outcome: Outcome, now: Mono) {
        self.sent[index].outcome.get_or_insert(outcome);
        if self.sent[index].is_answered() {
            self.unsent.clear();
        } else if self.sent.iter().all(|request| request.outcome.is_some()) {
            // There is no reply to wait for, so send the next request early.
            self.next_send = self.next_send.min(now.after(RETRY_PAUSE));
        }
    }

    /// Ends the pending requests to `addr` with `failure`, and sends it no more.
    pub fn give_up(&mut self, addr: SocketAddr, failure: &Failure, now: Mono) {
        self.unsent.retain(|unsent| *unsent != addr);
        for request in self.sent.iter_mut().filter(|request| request.addr == addr) {
            request.outcome.get_or_insert_with(|| Outcome::unanswered(failure.clone()));
        }
        self.next_send = now;
    }

    /// Ends all pending requests with `failure`. Nothing more is sent, unless nothing has been.
    pub fn time_out(&mut self, failure: &Failure) {
        self.unsent.truncate(usize::from(self.sent.is_empty()));
        for request in &mut self.sent {
            request.outcome.get_or_insert_with(|| Outcome::unanswered(failure.clone()));
        }
    }

    /// Returns the probe's result, or `None` if it has to go on. All replies up to `now` must have been recorded.
    pub fn finding(&self, now: Mono) -> Option<Finding> {
        let Some(index) = self.sent.iter().position(Request::is_answered) else {
            return self.failure(now);
        };
        let Request { addr, outcome } = &self.sent[index];
        let mut tries = 1;
        for earlier in &self.sent[..index] {
            if earlier.addr != *addr && Some(earlier.addr) != self.usual {
                continue;
            }
            match &earlier.outcome {
                None if now < self.deadline => return None,
                Some(Outcome { failure: Some(failure), .. }) if failure.why.is_agent_side() => {}
                _ => tries += 1,
            }
        }
        Some(Finding { addr: *addr, tries, outcome: outcome.clone()? })
    }

    /// Returns the most informative failure, once no reply can be expected. The first request to each address is
    /// awaited even beyond the deadline, because `ping` may have been slow to start.
    fn failure(&self, now: Mono) -> Option<Finding> {
        let pending = self.sent.iter().filter(|request| request.outcome.is_none());
        for addr in pending.map(|request| &request.addr).chain(&self.unsent) {
            let first = self.sent.iter().find(|request| request.addr == *addr)?;
            if now < self.deadline || first.outcome.is_none() {
                return None;
            }
        }
        // In reverse order, so that the earliest of equal failures is chosen.
        let ended = self.sent.iter().rev().filter_map(|it| Some((it.addr, it.outcome.as_ref()?)));
        let (addr, outcome) = ended.max_by_key(|(_, outcome)| outcome.rank())?;
        let tries = self.sent.iter().filter(|request| request.addr == addr).count() as u32;
        Some(Finding { addr, tries, outcome: outcome.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOST: u64 = u64::MAX;

    fn host(number: u8) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, number], 53))
    }

    /// Runs a probe with one retry and a timeout of 3 s. `delay` returns the milliseconds that the next reply of
    /// a host takes. Returns the finding, and after how many milliseconds it was made.
    fn probe(
        hosts: u8,
        usual: Option<SocketAddr>,
        delay: &mut dyn FnMut(SocketAddr) -> u64,
    ) -> (Finding, u64) {
        let addrs = Vec::from_iter((1..=hosts).map(host));
        let mut requests = Requests::new(&addrs, usual, 2, Mono(3_000_000), Mono(0));
        let mut pending = Vec::new();
        for ms in (0..=3_000).step_by(10) {
            let now = Mono(ms * 1_000);
            pending.extend(requests.take_due(now).map(|(index, addr)| (index, ms, delay(addr))));
            for &(index, sent_ms, delay_ms) in &pending {
                if ms - sent_ms == delay_ms {
                    let round_trip = Some(Duration::from_millis(delay_ms));
                    requests.record(index, Outcome { round_trip, failure: None }, now);
                } else if ms == 3_000 {
                    let failure = Failure { why: FailureKind::Timeout, text: String::new() };
                    requests.record(index, Outcome::unanswered(failure), now);
                }
            }
            if let Some(finding) = requests.finding(now) {
                return (finding, ms);
            }
        }
        panic!("the probe has outlasted its timeout");
    }

    #[test]
    fn a_request_is_lost_only_if_no_reply_comes_in_time() {
        for (hosts, usual, delays, expected) in [
            // The host, the tries, the round trip and the length of the probe.
            (1, Some(1), &[10][..], (1, 1, Some(10), 10)),
            (1, Some(1), &[1_700, 10], (1, 1, Some(1_700), 1_700)),
            (1, None, &[1_700, 10], (1, 1, Some(1_700), 1_700)),
            (1, Some(1), &[LOST, 10], (1, 2, Some(10), 3_000)),
            (1, Some(1), &[3_100, 10], (1, 2, Some(10), 3_000)),
            (1, Some(1), &[LOST, LOST], (1, 2, None, 3_000)),
            // Nothing is known of the first address, so it is neither awaited nor counted.
            (2, None, &[LOST, 10], (2, 1, Some(10), 760)),
            (2, None, &[LOST, LOST, 10], (1, 2, Some(10), 3_000)),
            (2, Some(2), &[LOST, 10], (2, 2, Some(10), 3_000)),
            (2, Some(2), &[LOST, LOST, 10], (1, 3, Some(10), 3_000)),
            (2, Some(2), &[1_700, 1_700, 10], (2, 1, Some(1_700), 1_700)),
            (2, Some(2), &[LOST; 4], (2, 2, None, 3_000)),
        ] {
            let mut remaining = delays.iter();
            let (finding, ms) = probe(hosts, usual.map(host), &mut |_| *remaining.next().unwrap());
            let round_trip = finding.outcome.round_trip.map(|time| time.as_millis());
            let (number, tries, expected_round_trip, expected_ms) = expected;
            assert_eq!(
                (finding.addr, finding.tries, round_trip, ms),
                (host(number), tries, expected_round_trip, expected_ms),
                "{usual:?} {delays:?}"
            );
        }
    }

    #[test]
    fn a_second_address_neither_hides_loss_nor_adds_to_it() {
        for (percents, expected) in [([33, 33], 33), ([100, 33], 33), ([100, 0], 0), ([0, 100], 0)]
        {
            let mut dice = crate::sys::clock::simulated::SeededRng::new(1);
            let mut delay = |addr| {
                if dice.below(100) < percents[usize::from(addr == host(2))] { LOST } else { 10 }
            };
            let mut usual = None;
            let mut sent = 0;
            let mut answered = 0;
            for _ in 0..3_000 {
                let (finding, _) = probe(2, usual, &mut delay);
                sent += finding.tries;
                if finding.outcome.failure.is_none() {
                    answered += 1;
                    usual = Some(finding.addr);
                }
            }
            let percent = (100 * (sent - answered)).div_ceil(sent);
            assert!(percent.abs_diff(expected) <= expected.min(2), "{percents:?}: {percent}");
        }
    }

    #[test]
    fn a_refusal_ends_the_requests_to_its_address_and_outranks_a_missing_route() {
        let mut requests = Requests::new(&[host(1), host(2)], None, 2, Mono(3_000_000), Mono(0));
        for (why, text) in
            [(FailureKind::Unreachable, NO_IPV6_ADDRESS), (FailureKind::Refused, "closed")]
        {
            assert!(requests.finding(Mono(0)).is_none());
            let (_, addr) = requests.take_due(Mono(0)).unwrap();
            requests.give_up(addr, &Failure { why, text: text.into() }, Mono(0));
        }
        let finding = requests.finding(Mono(0)).unwrap();
        assert_eq!((finding.addr, finding.tries), (host(2), 1));
    }
}
