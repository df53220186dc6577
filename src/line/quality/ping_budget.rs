//! Keeps the agent's pings across the line below a router's limit, which may be one a second.
//!
//! Each lost ping causes retries, rechecks and sampling, so a limit that is exceeded once would stay
//! exceeded. All pings therefore draw on one budget: the next whole number per second above the regular
//! rate. Rechecks, sampling and traces wait for it, and regular pings never do.
//!
//! That slows the search for loss, so the budget only applies where it is needed. When sampling starts, a
//! *burst* of pings shows that: a limit drops most of it, whereas a lossy line drops its usual share. A router
//! that allows large bursts passes this test, and only drops pings once that allowance is used up. The test
//! is therefore repeated after further losses, less and less often while its result stays the same.

use std::net::IpAddr;
use std::time::Duration;

use crate::model::Mono;
use crate::probe::hop::{HopPing, Purpose};

/// How many pings the budget can be overdrawn by. A router that allows no more than this in a row, as
/// is the default in Linux, drops any further ones without counting them.
const DEBT_MAX: u32 = 5;
/// The number of pings in a burst, which passes if more than half are answered.
const BURST_PINGS: u32 = 20;
/// A router whose allowance is used up answers no more than this, whereas heavy loss leaves more. That
/// decides if the budget was lifted, or if the last burst was within [`EXHAUSTED_WITHIN`].
const EXHAUSTED_REPLIES_MAX: u32 = 6;
/// For how long before such a burst a limit may have been dropping pings.
const EXHAUSTED_WITHIN: Duration = Duration::from_secs(60);
/// For how long the result of a burst holds, unless losses call for another.
const VALID_FOR: Duration = Duration::from_secs(3600);
/// The number of losses that call for one after a new result, or after this long without any.
const LOSSES_MIN: u32 = 3;
const CALM_AFTER: Duration = Duration::from_secs(300);
/// That number doubles while the result stays the same. Beyond this, a lifted budget is no longer tested.
const LOSSES_MAX: u32 = 12;

#[derive(Debug, Default)]
pub struct PingBudget {
    /// The number of regular pings a second.
    pub regular_rate: f32,
    /// Each ping moves this time ahead by its share of the budget.
    paid_until: Mono,

    /// Whether the bursts have shown a limit, or `None` before the first, and when the latest ended.
    is_limited: Option<bool>,
    tested_at: Mono,
    /// The number of losses since then, the number that calls for another burst, and the latest loss.
    losses: u32,
    losses_max: u32,
    lost_at: Mono,
    /// The destination of the burst that is due.
    pub burst_to: Option<IpAddr>,
    /// How many pings of the latest burst are still in flight, and how many were answered.
    pending: u32,
    answered: u32,
}

impl PingBudget {
    /// Returns the earliest time for a ping that can wait, or `None` if the budget is lifted.
    pub fn free_at(&self) -> Option<Mono> {
        let applies = if self.pending > 0 { !self.has_passed() } else { self.is_limited? };
        applies.then_some(self.paid_until)
    }

    /// Like [`PingBudget::free_at`], for rechecks. They also wait between a loss and its burst, or they
    /// would use up a router's allowance during a short cut, and the targets would fail after it.
    pub fn recheck_at(&self) -> Option<Mono> {
        if self.is_untested() { Some(self.paid_until) } else { self.free_at() }
    }

    /// Returns whether there have been losses, and no burst shortly before.
    fn is_untested(&self) -> bool {
        self.losses > 0
            && (self.is_limited.is_none() || self.lost_at.since(self.tested_at) >= VALID_FOR)
    }

    pub fn charge(&mut self, pings: u32, now: Mono) {
        // The margin keeps rounding errors from leaving no room at all.
        let cost = Duration::from_secs(1) / (self.regular_rate + 1.01) as u32;
        self.paid_until =
            self.paid_until.max(now).after(cost * pings).min(now.after(cost * DEBT_MAX));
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
        let is_settled = self.is_limited == Some(false) && self.losses_max > LOSSES_MAX;
        let is_in_doubt = !is_settled && self.losses >= self.losses_max.max(LOSSES_MIN);
        if self.pending == 0 && (self.is_untested() || is_in_doubt) {
            self.burst_to = Some(ip);
        }
    }

    /// Returns the pings of the burst that is due, if any.
    pub(super) fn take_burst(&mut self, now: Mono) -> Option<Vec<HopPing>> {
        let ping = HopPing::direct(self.burst_to.take()?, Purpose::Burst, now);
        self.pending = BURST_PINGS;
        self.answered = 0;
        Some(vec![ping; BURST_PINGS as usize])
    }

    /// Records the outcome of a ping of the burst that was `sent` then. If that ends a burst which has not
    /// passed, returns since when a limit may have caused the losses.
    pub(super) fn record_burst(
        &mut self,
        is_answered: bool,
        sent: Mono,
        now: Mono,
    ) -> Option<Mono> {
        self.pending -= 1;
        self.answered += u32::from(is_answered);
        if self.pending > 0 {
            return None;
        }
        let was_lifted = self.is_limited == Some(false);
        let exhausted_from = sent.before(EXHAUSTED_WITHIN);
        let is_limited = if was_lifted || self.tested_at > exhausted_from {
            self.answered <= EXHAUSTED_REPLIES_MAX
        } else {
            !self.has_passed()
        };
        let dropped_from =
            if was_lifted && is_limited { self.tested_at.max(exhausted_from) } else { sent };
        let is_repeated = self.is_limited.replace(is_limited) == Some(is_limited);
        self.losses_max = if is_repeated { self.losses_max.saturating_mul(2) } else { LOSSES_MIN };
        self.losses = 0;
        self.tested_at = now;
        (!self.has_passed()).then_some(dropped_from)
    }

    fn has_passed(&self) -> bool {
        2 * self.answered > BURST_PINGS
    }
}
