//! Decides whether a row is *lossy*: whether it loses as many packets as its target's `loss` allows, or more.
//!
//! A share of the latest packets is either slow to rise, or exceeds the limit by chance. So this is a sequential
//! test (CUSUM) between a loss of half the limit and one of a quarter more than the limit. Each packet adds the
//! logarithm of their likelihood ratio to a sum, which can't fall below zero. The row becomes lossy when the sum
//! is full, and recovers when it is empty.
//!
//! With a limit of 10 %, it takes nine more losses than chance explains, and then about 100 replies in a row.

use std::time::Duration;

use crate::base::json::object_fields;
use crate::model::Wall;
use crate::model::stats::Ratio;

/// The sum is in millionths.
const UNIT: f64 = 1e6;
/// A loss of 3 % fills this about once in fifty years, at the default interval and limit.
const FULL: u64 = 8_000_000;
/// The most losses that one probe counts. They are rarely independent, as in a short cut.
const LOST_MAX: u64 = 3;
/// How long the sum must have been raised. That gives the agent time to find that its line is to blame.
const RAISED_FOR: Duration = Duration::from_mins(2);

/// The evidence against a row whose sum is above zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Suspicion {
    sum: u64,
    /// The number of packets since the sum was zero.
    pub packets: u64,
    /// When the sum left zero, which is the likeliest start of the loss.
    pub began_at: Option<Wall>,
    /// When the latest probe in the sum started.
    pub weighed_at: Wall,
    /// When the sum became half full.
    pub raised_at: Option<Wall>,
    pub lossy_since: Option<Wall>,
    /// When the sum was last full. The loss may have stopped since.
    pub confirmed_at: Option<Wall>,
}

times!(Suspicion: began_at, weighed_at, raised_at, lossy_since, confirmed_at; sum, packets);
object_fields!(Suspicion: sum <= FULL, packets, began_at, weighed_at, raised_at, lossy_since, confirmed_at);

impl Suspicion {
    /// Adds the `lost` packets of a probe that started `at` that time, with a limit of `percent`. Returns whether
    /// any suspicion remains.
    pub fn weigh(&mut self, Ratio(lost, sent): Ratio, percent: u32, at: Wall) -> bool {
        let limit = f64::from(percent.min(99)) / 100.0;
        let good = limit / 2.0;
        let bad = (limit * 1.25).min(limit.midpoint(1.0));
        let per_loss = ((bad / good).ln() * UNIT) as u64;
        let per_reply = (((1.0 - good) / (1.0 - bad)).ln() * UNIT) as u64;

        self.began_at.get_or_insert(at);
        self.weighed_at = at;
        self.packets = self.packets.saturating_add(sent);
        self.sum = (self.sum + lost.min(LOST_MAX) * per_loss).min(FULL);
        if self.sum >= FULL / 2 {
            let raised_at = *self.raised_at.get_or_insert(at);
            if self.sum == FULL && at.since(raised_at) >= RAISED_FOR {
                self.lossy_since.get_or_insert(at);
                self.confirmed_at = Some(at);
            }
        }
        self.sum = self.sum.saturating_sub((sent - lost) * per_reply);
        self.sum > 0
    }

    /// Moves any later times back to just before `at`, because a clock was set back.
    pub fn rewind_to(&mut self, at: Wall) {
        let times = [
            &mut self.began_at,
            &mut self.raised_at,
            &mut self.lossy_since,
            &mut self.confirmed_at,
        ];
        for time in times.into_iter().flatten().chain([&mut self.weighed_at]) {
            *time = at.offset_by(-1).min(*time);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_further_loss_confirms_a_lossy_row_but_a_reply_does_not() {
        let minute = |number: u64| Wall(number * 60_000);
        let mut suspicion = Suspicion::default();
        for number in 0..20 {
            suspicion.weigh(Ratio(1, 2), 10, minute(number));
        }
        suspicion.weigh(Ratio(0, 1), 10, minute(20));
        assert!(suspicion.lossy_since.is_some_and(|since| since < minute(19)));
        assert_eq!(suspicion.confirmed_at, Some(minute(19)));
    }
}
