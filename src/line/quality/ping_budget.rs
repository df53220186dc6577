//! Keeps the agent's pings across the line below a router's limit, which may be one a second.
//!
//! Each lost ping causes retries, rechecks and sampling, so a limit that is exceeded once would stay
//! exceeded. Every ping is therefore charged to one bucket, which imitates the strictest router that the
//! regular pings would pass: it regains the next whole number of pings per second above their rate, and
//! allows a *debt* of five. A request that fits into the bucket is *fair*, because no such router can
//! have dropped it.
//!
//! The first request of a regular probe is always sent. While the budget is *enforced*, every other ping
//! has to fit, and those of a failing target come first. That slows the search for loss, so it is only
//! enforced behind a limit, and while a verdict waits for fair requests.
//!
//! When sampling starts, a *burst* of pings tests for a limit. If it loses many, a second one follows at
//! once: a limit has no allowance left for that, whereas a lossy line lets its usual share through. A router
//! that allows large bursts passes this test, and only drops pings once that allowance is used up. The test
//! is therefore repeated after further losses, less and less often while its result stays the same.

use std::net::IpAddr;
use std::time::Duration;

use crate::model::Mono;
use crate::probe::hop::{HopPing, Purpose};

/// The number of pings in a row that a router is assumed to allow, which is the default in Linux.
const DEBT_MAX: u32 = 5;
/// A router that forwards this many regular pings a second is not presumed to have a limit.
const UNLIMITED_RATE: f32 = 3.0;
/// From this many, the retries and rechecks after a few failures can use up a large allowance.
const CROWDED_RATE: f32 = 0.45;

/// The number of pings in a burst, which passes if more than half are answered.
const BURST_PINGS: u32 = 20;
/// If it hasn't passed after this long, the second one is sent.
const REPEATED_AFTER: Duration = Duration::from_millis(500);
/// A router whose allowance is used up answers no more of that one.
const EXHAUSTED_REPLIES_MAX: u32 = 1;
/// For how long before such a burst a limit may have been dropping pings.
const EXHAUSTED_WITHIN: Duration = Duration::from_mins(1);
/// For how long the result of a burst holds, unless losses call for another.
const VALID_FOR: Duration = Duration::from_hours(1);
/// The number of losses that call for one after a new result, or after this long without any.
const LOSSES_MIN: u32 = 3;
const CALM_AFTER: Duration = Duration::from_mins(5);
/// That number doubles while the router passes the test. Beyond this one, the result is trusted, and the
/// number grows much faster unless the bucket is crowded.
const SETTLED_LOSSES: u32 = 12;

/// The requests that the budget has allowed a probe.
#[derive(Debug, Clone, Copy, Default)]
pub struct Grant {
    pub requests: u32,
    /// How many of them are fair.
    pub fair: u32,
    /// Whether a failure of the probe only counts once enough fair requests have gone unanswered.
    pub needs_proof: bool,
}

#[derive(Debug, Default)]
pub struct PingBudget {
    /// The number of regular pings a second.
    pub regular_rate: f32,
    /// Each ping moves this time ahead by its [cost](PingBudget::cost).
    paid_until: Mono,
    /// Whether the verdict on a target waits for fair requests.
    pub is_proof_awaited: bool,

    /// Whether the bursts have shown a limit, or `None` before the first, and when the latest ended.
    pub is_limited: Option<bool>,
    tested_at: Mono,
    /// The number of losses since the latest test, the number that calls for another burst, and the latest loss.
    losses: u32,
    losses_max: u32,
    lost_at: Mono,
    /// The time and the destination of the next burst, and the time of the latest.
    pub next_burst: Option<(Mono, IpAddr)>,
    burst_at: Mono,
    /// How many pings of the test have no outcome yet, and how many of the latest burst were answered.
    pending: u32,
    answered: u32,
}

/// Charging for pings.
impl PingBudget {
    pub fn is_enforced(&self) -> bool {
        self.is_proof_awaited || self.is_limited()
    }

    pub fn is_crowded(&self) -> bool {
        self.regular_rate >= CROWDED_RATE
    }

    /// Returns the time in which the bucket regains one ping.
    fn cost(&self) -> Duration {
        // The margin keeps rounding errors from leaving no room at all.
        Duration::from_secs(1) / (self.regular_rate + 1.01) as u32
    }

    /// Returns when the debt will have fallen to this many pings.
    pub fn falls_to(&self, debt: u32) -> Mono {
        self.paid_until.before(self.cost() * debt)
    }

    /// Returns the earliest time for a ping that can wait.
    pub fn free_at(&self) -> Mono {
        if self.is_enforced() { self.paid_until } else { Mono(0) }
    }

    /// Charges a probe that is starting for as many of its `wanted` requests as it may send. Pass them
    /// to [`PingBudget::settle`] when it has finished.
    ///
    /// Retries only guard against a false failure, so a target that `is_down` is the first to lose them.
    /// Unless a limit is known, only a failure that `may_confirm` an outage needs proof.
    pub fn grant(&mut self, wanted: u32, is_down: bool, may_confirm: bool, now: Mono) -> Grant {
        let room = (0..DEBT_MAX).filter(|debt| self.falls_to(*debt) <= now).count() as u32;
        let requests = match (self.is_enforced(), is_down) {
            (false, _) => wanted,
            (true, false) => room.clamp(1, wanted),
            (true, true) => 1,
        };
        self.paid_until = self.paid_until.max(now).after(self.cost() * requests);
        let is_cautious = self.is_limited() || (may_confirm && self.regular_rate < UNLIMITED_RATE);
        Grant {
            requests,
            fair: requests.min(room),
            needs_proof: room < wanted && !is_down && is_cautious,
        }
    }

    /// Charges for the pings that were `sent`, less those that were `granted` in advance. A router
    /// doesn't count the pings that it drops, which bounds the debt.
    pub fn settle(&mut self, sent: u32, granted: u32, now: Mono) {
        let cost = self.cost();
        let paid_until = self.paid_until.max(now).after(cost * sent).before(cost * granted);
        self.paid_until = paid_until.min(now.after(cost * DEBT_MAX));
    }
}

/// Testing for a limit.
impl PingBudget {
    /// Returns whether the latest test has shown a limit, or the running one may still do so.
    pub fn is_limited(&self) -> bool {
        if self.pending == 0 {
            return self.is_limited == Some(true);
        }
        self.next_burst.is_some() || self.answered <= EXHAUSTED_REPLIES_MAX
    }

    /// Returns whether there have been losses, and no burst shortly before.
    pub fn is_untested(&self) -> bool {
        self.losses > 0
            && (self.is_limited.is_none() || self.lost_at.since(self.tested_at) >= VALID_FOR)
    }

    /// Returns whether there have been losses since a test that isn't trusted yet. A router can pass one with
    /// the last of its allowance.
    pub fn may_have_run_out(&self) -> bool {
        self.losses > 0 && self.losses_max <= SETTLED_LOSSES
    }

    pub(super) fn record_loss(&mut self, sent: Mono) {
        if sent.since(self.lost_at) >= CALM_AFTER {
            self.losses = 0;
            self.losses_max = LOSSES_MIN;
        }
        self.lost_at = sent;
        self.losses = self.losses.saturating_add(1);
    }

    /// Records that the host at `ip` has answered an extra ping. A burst always follows such an answer, so
    /// that it meets neither a dead host nor a gap.
    pub(super) fn record_answer(&mut self, ip: IpAddr) {
        let is_in_doubt = self.losses >= self.losses_max.max(LOSSES_MIN);
        if self.pending == 0 && (self.is_untested() || is_in_doubt) {
            self.next_burst = Some((Mono(0), ip));
        }
    }

    /// Records that the ping target at `ip` has answered a probe. If the probes far exceed a limit, no extra
    /// ping may get through, so the first test doesn't wait for one indefinitely.
    pub fn record_probe_answer(&mut self, ip: IpAddr) {
        if self.is_limited.is_none() && self.losses > 2 * LOSSES_MIN {
            self.record_answer(ip);
        }
    }

    /// Returns the pings of the burst that is due, if any.
    pub(super) fn take_burst(&mut self, now: Mono) -> Option<Vec<HopPing>> {
        let (_, ip) = self.next_burst.take_if(|(at, _)| *at <= now)?;
        if self.pending == 0 {
            self.pending = 2 * BURST_PINGS;
            self.next_burst = Some((now.after(REPEATED_AFTER), ip));
        } else if self.answered == 0 {
            // Either the first burst shows enough, or the line is too slow to take another.
            self.pending -= BURST_PINGS;
            return None;
        }
        self.answered = 0;
        self.burst_at = now;
        Some(vec![HopPing::direct(ip, Purpose::Burst, now); BURST_PINGS as usize])
    }

    /// Records the outcome of a ping of a burst that was `sent` then. If that ends a test which shows a
    /// limit, returns since when this may have caused the losses.
    pub(super) fn record_burst(
        &mut self,
        is_answered: bool,
        sent: Mono,
        now: Mono,
    ) -> Option<Mono> {
        self.pending -= 1;
        self.answered += u32::from(is_answered && sent >= self.burst_at);
        if 2 * self.answered > BURST_PINGS && self.next_burst.take().is_some() {
            self.pending -= BURST_PINGS;
        }
        if self.pending > 0 {
            return None;
        }
        let is_limited = self.answered <= EXHAUSTED_REPLIES_MAX;
        let previous = self.is_limited.replace(is_limited);
        let dropped_from = if previous == Some(true) {
            sent.before(REPEATED_AFTER)
        } else {
            self.tested_at.max(sent.before(EXHAUSTED_WITHIN))
        };
        let growth = if is_limited {
            // Each test displaces the pings that would prove a real loss.
            16
        } else if self.losses_max < SETTLED_LOSSES || self.is_crowded() {
            2
        } else {
            32
        };
        self.losses = 0;
        self.losses_max = if previous == self.is_limited {
            self.losses_max.saturating_mul(growth)
        } else {
            LOSSES_MIN
        };
        self.tested_at = now;
        is_limited.then_some(dropped_from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::ping_limit::PingLimit;
    use crate::sys::clock::simulated::SeededRng;

    const NOW: Mono = Mono(60_000_000);

    #[test]
    fn no_router_drops_a_fair_request() {
        for burst in [5, 6, 50] {
            let mut dice = SeededRng::new(burst.into());
            let mut router = PingLimit::new(1, burst);
            let mut budget = PingBudget::default();
            let mut now = NOW;
            let mut fair = 0;
            let mut dropped = 0;
            for _ in 0..2000 {
                now = now.after(Duration::from_millis(dice.below(1600)));
                let grant = budget.grant(1, false, false, now);
                budget.settle(1, grant.requests, now);
                let is_forwarded = router.forwards(now);
                assert!(is_forwarded || grant.fair == 0, "burst {burst}, {now:?}");
                fair += grant.fair;
                dropped += u32::from(!is_forwarded);
            }
            assert!(fair > 500 && dropped > 100, "burst {burst}: {fair} fair, {dropped} dropped");
        }
    }

    #[test]
    fn only_a_limit_withholds_retries_and_only_a_possible_one_calls_for_proof() {
        for (is_limited, regular_rate, debt, is_down, may_confirm, expected) in [
            (true, 0.7, 3, false, false, (2, 2, false)),
            (true, 0.7, 4, false, false, (1, 1, true)),
            (true, 0.7, 5, false, false, (1, 0, true)),
            (true, 0.7, 0, true, true, (1, 1, false)),
            (false, 0.7, 5, false, false, (2, 0, false)),
            (false, 0.7, 5, false, true, (2, 0, true)),
            (false, 0.7, 5, true, true, (2, 0, false)),
            (false, 20.0, 5, false, true, (2, 0, false)),
        ] {
            let mut budget =
                PingBudget { regular_rate, is_limited: Some(is_limited), ..PingBudget::default() };
            budget.settle(debt, 0, NOW);
            let Grant { requests, fair, needs_proof } = budget.grant(2, is_down, may_confirm, NOW);
            assert_eq!((requests, fair, needs_proof), expected, "{budget:?}");
        }
    }

    #[test]
    fn an_unused_retry_is_refunded() {
        let mut budget = PingBudget::default();
        let grant = budget.grant(2, false, false, NOW);
        assert_eq!(budget.falls_to(2), NOW);
        budget.settle(1, grant.requests, NOW);
        assert_eq!(budget.falls_to(1), NOW);
    }

    /// Loses one ping at that `minute`, and returns whether a burst follows, which the router passes.
    fn is_tested_after_loss(budget: &mut PingBudget, minute: u64) -> bool {
        let now = Mono(0).after(Duration::from_mins(minute));
        budget.record_loss(now);
        budget.record_answer([203, 0, 113, 1].into());
        let Some(pings) = budget.take_burst(now) else { return false };
        for _ in pings {
            budget.record_burst(true, now, now);
        }
        true
    }

    #[test]
    fn single_losses_cause_at_most_one_burst_an_hour() {
        let mut budget = PingBudget::default();
        let tested = [600, 610, 650, 660, 670].map(|at| is_tested_after_loss(&mut budget, at));
        assert_eq!(tested, [true, false, false, true, false]);
    }

    #[test]
    fn only_the_first_test_starts_after_a_probe_and_only_after_many_losses() {
        for (is_limited, losses, expected) in
            [(None, 6, false), (None, 7, true), (Some(false), 7, false)]
        {
            let mut budget = PingBudget { is_limited, losses, ..PingBudget::default() };
            budget.record_probe_answer([203, 0, 113, 1].into());
            assert_eq!(budget.take_burst(NOW).is_some(), expected, "{budget:?}");
        }
    }

    #[test]
    fn a_limit_that_was_known_explains_only_the_losses_during_its_test() {
        for (is_limited, explained) in [(false, EXHAUSTED_WITHIN), (true, REPEATED_AFTER)] {
            let mut budget =
                PingBudget { is_limited: Some(is_limited), pending: 1, ..PingBudget::default() };
            assert_eq!(budget.record_burst(false, NOW, NOW), Some(NOW.before(explained)));
        }
    }
}
