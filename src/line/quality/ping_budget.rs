//! Keeps the agent's pings across the line below a router's limit, which may be one a second.
//!
//! Each lost ping causes retries, rechecks and sampling, so a limit that is exceeded once would stay
//! exceeded. All pings therefore draw on one budget: the next whole number per second above the regular
//! rate. Rechecks, sampling and traces wait for it, and regular pings never do.
//!
//! That slows the search for loss, so the budget only applies where it is needed. When sampling starts, a
//! *burst* of pings shows that. If it loses many, a second one follows at once: a limit has no allowance
//! left for that, whereas a lossy line lets its usual share through. A router that allows large bursts passes
//! this test, and only drops pings once that allowance is used up. The test is therefore repeated after
//! further losses, less and less often while its result stays the same, and before a ping target is
//! blamed for a failure that such a router may have caused.

use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use crate::model::Mono;
use crate::probe::hop::{HopPing, Purpose};

/// How many pings the budget can be overdrawn by. A router that allows no more than this in a row, as
/// is the default in Linux, drops any further ones without counting them.
const DEBT_MAX: u32 = 5;
/// The number of pings in a burst, which passes if more than half are answered.
const BURST_PINGS: u32 = 20;
/// If it hasn't passed after this long, the second one is sent.
const REPEATED_AFTER: Duration = Duration::from_millis(500);
/// A router whose allowance is used up answers no more of that one.
const EXHAUSTED_REPLIES_MAX: u32 = 2;
/// For how long before such a burst a limit may have been dropping pings.
const EXHAUSTED_WITHIN: Duration = Duration::from_mins(1);
/// For how long the result of a burst holds, unless losses call for another.
const VALID_FOR: Duration = Duration::from_hours(1);
/// The number of losses that call for one after a new result, or after this long without any.
const LOSSES_MIN: u32 = 3;
const CALM_AFTER: Duration = Duration::from_mins(5);
/// That number grows while the result stays the same. Beyond this, a lifted budget is no longer tested.
const LOSSES_MAX: u32 = 12;

#[derive(Debug, Default)]
pub struct PingBudget {
    /// The number of regular pings a second.
    pub regular_rate: f32,
    /// Each ping moves this time ahead by its share of the budget.
    paid_until: Mono,
    /// When the debt last reached its maximum.
    overdrawn_at: Mono,

    /// Whether the bursts have shown a limit, or `None` before the first, and when the latest ended.
    pub is_limited: Option<bool>,
    tested_at: Mono,
    /// When a limit last dropped pings, because of a burst or a lifted budget.
    dropping: Range<Mono>,
    /// The number of losses since the latest test, the number that calls for another burst, and the latest loss.
    losses: u32,
    losses_max: u32,
    lost_at: Mono,
    /// Whether a ping target has needed a retry since the latest burst.
    has_retried: bool,
    /// Whether the verdict on a ping target waits for a burst.
    is_test_awaited: bool,
    /// The time and the destination of the next burst, and the time of the latest.
    pub next_burst: Option<(Mono, IpAddr)>,
    burst_at: Mono,
    /// How many pings of the test have no outcome yet, and how many of the latest burst were answered.
    pending: u32,
    answered: u32,
}

impl PingBudget {
    /// Returns the earliest time for a ping that can wait, or `None` if the budget is lifted.
    pub fn free_at(&self) -> Option<Mono> {
        let may_be_limited = self.next_burst.is_some() || self.answered <= EXHAUSTED_REPLIES_MAX;
        let applies = if self.pending > 0 { may_be_limited } else { self.is_limited? };
        applies.then_some(self.paid_until)
    }

    /// Like [`PingBudget::free_at`], for rechecks. They also wait between a loss and its burst, or they
    /// would use up a router's allowance during a short cut, and the targets would fail after it. As a
    /// large allowance passes a burst, they wait for the next one too if a ping target has lost a request.
    pub fn recheck_at(&self) -> Option<Mono> {
        let awaits_test = self.has_retried && self.losses > 0 && self.losses_max <= LOSSES_MAX;
        if awaits_test || self.is_untested() { Some(self.paid_until) } else { self.free_at() }
    }

    /// Returns whether there have been losses, and no burst shortly before.
    fn is_untested(&self) -> bool {
        self.losses > 0
            && (self.is_limited.is_none() || self.lost_at.since(self.tested_at) >= VALID_FOR)
    }

    /// Returns whether further losses no longer call for a burst, because the router has passed several.
    fn is_settled(&self) -> bool {
        self.is_limited == Some(false) && self.losses_max > LOSSES_MAX
    }

    /// Returns whether a router's allowance may have run out when a ping was `sent`, which only another
    /// burst can show.
    pub fn may_have_dropped(&self, sent: Mono) -> bool {
        let is_lifted = self.is_limited == Some(false) && !self.is_settled();
        is_lifted && self.overdrawn_at >= sent && (self.burst_at < sent || self.pending > 0)
    }

    /// Returns until when a limit was dropping pings, if it did during a probe that was `sent` then and `took`
    /// that long.
    pub fn dropped_until(&self, sent: Mono, took: Duration) -> Option<Mono> {
        let Range { start, end } = self.dropping;
        (sent < end && sent.after(took) >= start).then_some(end)
    }

    /// Records that a ping target has failed a probe that was `sent` then, and is not yet down.
    pub fn record_failure(&mut self, sent: Mono) {
        self.is_test_awaited |= self.may_have_dropped(sent);
    }

    pub fn charge(&mut self, pings: u32, now: Mono) {
        self.has_retried |= pings > 1;
        // The margin keeps rounding errors from leaving no room at all.
        let cost = Duration::from_secs(1) / (self.regular_rate + 1.01) as u32;
        let latest = now.after(cost * DEBT_MAX);
        self.paid_until = self.paid_until.max(now).after(cost * pings).min(latest);
        if self.paid_until == latest {
            self.overdrawn_at = now;
        }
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
        let is_in_doubt = !self.is_settled() && self.losses >= self.losses_max.max(LOSSES_MIN);
        if self.pending == 0 && (self.is_untested() || is_in_doubt || self.is_test_awaited) {
            self.next_burst = Some((Mono(0), ip));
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
        let dropped_from = if previous == Some(false) {
            self.tested_at.max(sent.before(EXHAUSTED_WITHIN))
        } else {
            sent.before(REPEATED_AFTER)
        };
        if previous != Some(is_limited) {
            self.losses_max = LOSSES_MIN;
            self.losses = 0;
        } else if self.losses >= self.losses_max || !self.is_test_awaited {
            // Behind a limit, each test displaces the pings that would prove a real loss.
            self.losses_max = self.losses_max.saturating_mul(if is_limited { 8 } else { 2 });
            self.losses = 0;
        }
        if is_limited {
            self.dropping = dropped_from..now;
        }
        self.is_test_awaited = false;
        self.has_retried = false;
        self.tested_at = now;
        is_limited.then_some(dropped_from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
