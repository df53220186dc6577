//! Decides when a ping or DNS probe sends its requests, and what their outcomes amount to. This module
//! performs no I/O.
//!
//! A request is lost only if no reply comes before the deadline. If a retry overtakes an earlier request,
//! the probe therefore keeps waiting, and records the earliest one that is answered.
//!
//! Of a name's several addresses, some may never answer, as with broken IPv6. So requests count as lost only
//! at an address that answers, in this probe or soon after. The *usual* address, which comes first, gets its
//! retries before any other is tried. It keeps its place until it has missed many requests in a row, or a
//! lossy address would soon be left for a good one, although clients go on using it.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use crate::model::{Failure, FailureKind, Mono};
use crate::net::dial::RETRY_PAUSE;

/// Maximum time to wait for a reply before sending the next request. This matches TCP's initial
/// retransmission timeout (RFC 6298).
const RESEND_AFTER_MAX: Duration = Duration::from_secs(1);

/// How many requests in a row the usual address must miss to lose its place, while another one answers.
const MISSED_MAX: u32 = 16;
/// The most of those that are loss if it answers again. More are an outage of that address.
const MISSED_LOST_MAX: u32 = 5;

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
    /// The requests that the usual address has now missed in a row. If a probe succeeds and this is zero, `addr`
    /// is the usual one from then on.
    pub missed: u32,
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
    usual: SocketAddr,
    /// The requests that it has missed in earlier probes.
    missed: u32,
    unsent: VecDeque<SocketAddr>,
    sent: Vec<Request>,
    interval: Duration,
    next_send: Mono,
}

impl Requests {
    /// Plans up to `rounds` requests to each of `addrs`, so that all fit before `deadline`. The first is the
    /// usual one, which has [`missed`](Finding::missed) some requests.
    pub fn new(
        addrs: &[SocketAddr],
        missed: u32,
        rounds: u32,
        deadline: Mono,
        now: Mono,
    ) -> Requests {
        let usual = addrs[0];
        let mut unsent = VecDeque::from_iter((0..rounds).map(|_| usual));
        for _ in 0..rounds {
            unsent.extend(&addrs[1..]);
        }
        let interval = (deadline.since(now) / unsent.len() as u32).min(RESEND_AFTER_MAX);
        Requests { deadline, usual, missed, unsent, sent: Vec::new(), interval, next_send: now }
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
        let mut missed = 0;
        for earlier in self.sent[..index].iter().filter(|it| [*addr, self.usual].contains(&it.addr))
        {
            if earlier.outcome.is_none() && now < self.deadline {
                return None;
            }
            let failure = earlier.outcome.as_ref().and_then(|outcome| outcome.failure.as_ref());
            let why = failure.map_or(FailureKind::Timeout, |failure| failure.why);
            if earlier.addr == *addr {
                tries += u32::from(!why.is_agent_side());
            } else {
                missed += u32::from(why == FailureKind::Timeout);
            }
        }
        if *addr == self.usual && self.missed <= MISSED_LOST_MAX {
            tries += self.missed;
        } else if missed > 0 {
            missed = if self.missed + missed < MISSED_MAX { self.missed + missed } else { 0 };
        }
        Some(Finding { addr: *addr, tries, missed, outcome: outcome.clone()? })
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
        Some(Finding { addr, tries, missed: self.missed, outcome: outcome.clone() })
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
        addrs: &[SocketAddr],
        missed: u32,
        delay: &mut dyn FnMut(SocketAddr) -> u64,
    ) -> (Finding, u64) {
        let mut requests = Requests::new(addrs, missed, 2, Mono(3_000_000), Mono(0));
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
        for (hosts, missed, delays, expected) in [
            // The host, the tries, the missed requests, the round trip and the length of the probe.
            (1, 0, &[10][..], (1, 1, 0, Some(10), 10)),
            (1, 0, &[1_700, 10], (1, 1, 0, Some(1_700), 1_700)),
            (1, 0, &[LOST, 10], (1, 2, 0, Some(10), 3_000)),
            (1, 0, &[3_100, 10], (1, 2, 0, Some(10), 3_000)),
            (1, 0, &[LOST, LOST], (1, 2, 0, None, 3_000)),
            (2, 0, &[LOST, 10], (1, 2, 0, Some(10), 3_000)),
            (2, 0, &[1_700, 1_700, 10], (1, 1, 0, Some(1_700), 1_700)),
            (2, 2, &[LOST; 4], (1, 2, 2, None, 3_000)),
            // The first address's requests count only if it soon answers again.
            (2, 0, &[LOST, LOST, 10], (2, 1, 2, Some(10), 3_000)),
            (2, 2, &[10], (1, 3, 0, Some(10), 10)),
            (2, 6, &[10], (1, 1, 0, Some(10), 10)),
            (2, 14, &[LOST, LOST, 10], (2, 1, 0, Some(10), 3_000)),
        ] {
            let addrs = Vec::from_iter((1..=hosts).map(host));
            let mut remaining = delays.iter();
            let (finding, ms) = probe(&addrs, missed, &mut |_| *remaining.next().unwrap());
            let Finding { addr, tries, missed, outcome } = finding;
            let number = addrs.iter().position(|it| *it == addr).unwrap() + 1;
            let round_trip = outcome.round_trip.map(|time| time.as_millis());
            assert_eq!((number, tries, missed, round_trip, ms), expected, "{delays:?}");
        }
    }

    #[test]
    fn a_second_address_neither_hides_loss_nor_adds_to_it() {
        for (percents, expected) in
            [([33, 33], 33), ([100, 33], 33), ([30, 0], 28), ([100, 0], 0), ([0, 100], 0)]
        {
            let mut dice = crate::sys::clock::simulated::SeededRng::new(1);
            let mut delay = |addr| {
                if dice.below(100) < percents[usize::from(addr == host(2))] { LOST } else { 10 }
            };
            let mut addrs = [host(1), host(2)];
            let mut missed = 0;
            let mut sent = 0;
            let mut answered = 0;
            for _ in 0..3_000 {
                let (finding, _) = probe(&addrs, missed, &mut delay);
                sent += finding.tries;
                missed = finding.missed;
                answered += u32::from(finding.outcome.failure.is_none());
                if finding.outcome.failure.is_none() && missed == 0 && finding.addr != addrs[0] {
                    addrs.reverse();
                }
            }
            let percent = (100 * (sent - answered)).div_ceil(sent);
            assert!(percent.abs_diff(expected) <= expected.min(2), "{percents:?}: {percent}");
        }
    }

    #[test]
    fn a_refusal_ends_the_requests_to_its_address_and_outranks_a_missing_route() {
        let mut requests = Requests::new(&[host(1), host(2)], 0, 2, Mono(3_000_000), Mono(0));
        for (why, text) in
            [(FailureKind::Unreachable, NO_IPV6_ADDRESS), (FailureKind::Refused, "closed")]
        {
            assert!(requests.finding(Mono(0)).is_none());
            let (_, addr) = requests.take_due(Mono(0)).unwrap();
            requests.give_up(addr, &Failure { why, text: text.into() }, Mono(0));
        }
        let finding = requests.finding(Mono(0)).unwrap();
        assert_eq!((finding.addr, finding.tries, finding.missed), (host(2), 1, 0));
    }

    #[test]
    fn a_retry_waits_for_a_reply_but_not_after_a_failure() {
        let deadline = Mono(3_000_000);
        let failure = Failure { why: FailureKind::Unreachable, text: String::new() };
        let mut requests = Requests::new(&[host(1)], 0, 2, deadline, Mono(0));
        requests.take_due(Mono(0)).unwrap();
        assert_eq!(requests.wakes_at(), Mono(0).after(RESEND_AFTER_MAX));

        requests.record(0, Outcome::unanswered(failure), Mono(0));
        let retry_at = requests.wakes_at();
        assert_eq!(retry_at, Mono(0).after(RETRY_PAUSE));
        requests.take_due(retry_at).unwrap();
        assert_eq!(requests.wakes_at(), deadline);

        // Unlike the first request, a retry is not awaited beyond the deadline.
        assert!(requests.finding(retry_at).is_none());
        assert_eq!(requests.finding(deadline).unwrap().tries, 2);
    }
}
