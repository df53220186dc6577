//! Learns the usual latency to each network that the line is measured by.
//!
//! A single value for the line would make it look slow whenever its nearest host is down.

use std::net::IpAddr;

use crate::base::json::object_fields;
use crate::model::network_of;

/// In each normal minute, a value moves by this part of itself. It can double in a day.
const STEP_DIVISOR: u64 = 2000;
/// After two days of high latency, the line is taken to have changed for good.
const SLOW_MINUTES_MAX: u64 = 2 * 24 * 60;
/// A normal minute cancels this many slow ones, so that bad evenings never add up.
const SLOW_MINUTES_FORGIVEN: u64 = 4;
/// After an hour in which the usual value would count as high, it was learned at a bad time.
const FAST_MINUTES_MAX: u64 = 60;
/// Maximum number of networks. Some names lead to another one with every lookup.
const NETWORKS_MAX: usize = 16;
const US_MAX: u64 = 1 << 40;
/// A restart may forget this much drift, and this many slow minutes. That spares the flash.
const UNSAVED_US_MAX: u64 = 10_000;
const UNSAVED_MINUTES_MAX: u64 = 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Baseline {
    network: IpAddr,
    us: u64,
}

object_fields!(Baseline: network, us <= US_MAX);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct UsualLatency {
    /// In the order in which they were learned.
    baselines: Vec<Baseline>,
    slow_minutes: u64,
    fast_minutes: u64,
}

object_fields!(UsualLatency: baselines <= NETWORKS_MAX, slow_minutes <= SLOW_MINUTES_MAX or 0;
    fast_minutes);

impl UsualLatency {
    /// Returns the usual latency to `ip` in microseconds, if it has been learned.
    pub(super) fn to(&self, ip: IpAddr) -> Option<u64> {
        self.position(ip).map(|index| self.baselines[index].us)
    }

    fn position(&self, ip: IpAddr) -> Option<usize> {
        self.baselines.iter().position(|baseline| baseline.network == network_of(ip))
    }

    /// Sets the first value for the network of `ip`.
    pub(super) fn learn(&mut self, ip: IpAddr, us: u64) {
        if self.baselines.len() == NETWORKS_MAX {
            self.baselines.remove(0);
        }
        self.baselines.push(Baseline { network: network_of(ip), us });
    }

    /// Moves the value for `ip` one step towards a minute's latency, so that it settles at the median.
    pub(super) fn approach(&mut self, ip: IpAddr, us: u64) {
        let Some(index) = self.position(ip) else { return };
        let usual_us = &mut self.baselines[index].us;
        let step = usual_us.div_ceil(STEP_DIVISOR);
        *usual_us = us.clamp(*usual_us - step, *usual_us + step);
    }

    /// Counts a minute of high latency, and forgets everything if that has become the rule.
    pub(super) fn count_slow_minute(&mut self) {
        self.fast_minutes = 0;
        self.slow_minutes += 1;
        if self.slow_minutes >= SLOW_MINUTES_MAX {
            *self = UsualLatency::default();
        }
    }

    /// Counts any other minute, and forgets everything if the line has long been far faster than usual.
    pub(super) fn count_normal_minute(&mut self, is_far_faster: bool) {
        self.slow_minutes = self.slow_minutes.saturating_sub(SLOW_MINUTES_FORGIVEN);
        self.fast_minutes = if is_far_faster { self.fast_minutes + 1 } else { 0 };
        if self.fast_minutes >= FAST_MINUTES_MAX {
            *self = UsualLatency::default();
        }
    }

    /// Returns whether the `saved` copy is still good enough for a restart.
    pub fn is_close_to(&self, saved: &UsualLatency) -> bool {
        self.baselines.len() == saved.baselines.len()
            && self.slow_minutes.abs_diff(saved.slow_minutes) < UNSAVED_MINUTES_MAX
            && self.baselines.iter().zip(&saved.baselines).all(|(current, saved)| {
                current.network == saved.network && current.us.abs_diff(saved.us) < UNSAVED_US_MAX
            })
    }
}
