//! Sums up the quality records of a line over any period.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::model::line::{GatewayQuality, LineLatency, LineQuality};
use crate::model::millis;
use crate::model::stats::Ratio;

/// A degraded period ends if the line is not measured for this long.
pub(super) const UNMEASURED_MAX: Duration = Duration::from_mins(10);

/// The latency and the loss to the router from which they are worth pointing out.
const NOTABLE_US: u64 = 30_000;
const NOTABLE_LOSS: f64 = 0.01;
/// The range of the router's figure, relative to that of the far ends, in which it explains most of it.
/// A router that is far worse than the hosts behind it is only bad at replying.
const EXPLAINING: RangeInclusive<f64> = 0.5..=2.0;

/// The quality of a line over any period. Each measurement is weighted by its duration, because the
/// agent pings faster while it suspects loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct QualitySummary {
    /// The lost and the total milliseconds, in periods whose loss was confirmed.
    pub(super) confirmed: Ratio,
    unconfirmed: Ratio,
    min_us: Option<u64>,
    max_us: u64,
    quartiles_us: [WeightedMean; 3],
    jitter_us: WeightedMean,
    gateway_us: WeightedMean,
    gateway_lost_per_million: WeightedMean,
    lookup_us: WeightedMean,
    usual_us: WeightedMean,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct WeightedMean {
    sum: u64,
    weight: u64,
}

impl WeightedMean {
    fn add(&mut self, value: u64, weight: u64) {
        self.merge(WeightedMean { sum: value.saturating_mul(weight), weight });
    }

    fn merge(&mut self, other: WeightedMean) {
        self.sum = self.sum.saturating_add(other.sum);
        self.weight += other.weight;
    }

    fn value(self) -> Option<u64> {
        self.sum.checked_div(self.weight)
    }
}

impl QualitySummary {
    pub fn lan_explains_delay(&self) -> bool {
        let (Some(gateway), Some(all)) = (self.gateway(), self.latency()) else { return false };
        gateway.p50_us >= NOTABLE_US
            && EXPLAINING.contains(&(gateway.p50_us as f64 / all.p50_us as f64))
    }

    pub fn lan_explains_loss(&self) -> bool {
        let Some(gateway) = self.gateway() else { return false };
        let loss = gateway.loss().fraction();
        loss >= NOTABLE_LOSS && EXPLAINING.contains(&(loss / self.loss().fraction()))
    }

    /// The length of the form in which the archive stores a summary.
    pub const NUMBERS: usize = 22;

    pub fn to_numbers(mut self) -> Vec<u64> {
        let min_us = self.min_us.map_or(0, |us| us.saturating_add(1));
        self.sums().map(|sum| *sum).chain([min_us]).collect()
    }

    pub fn from_numbers([sums @ .., min_us]: [u64; QualitySummary::NUMBERS]) -> QualitySummary {
        /// No day has a larger sum, and years of them can't overflow.
        const SUM_MAX: u64 = 1 << 47;
        let mut summary = QualitySummary { min_us: min_us.checked_sub(1), ..Default::default() };
        summary.sums().zip(sums).for_each(|(sum, number)| *sum = number.min(SUM_MAX));
        summary
    }

    /// Iterates over all fields but the minimum, in their stored order.
    fn sums(&mut self) -> impl Iterator<Item = &mut u64> {
        let QualitySummary {
            confirmed,
            unconfirmed,
            min_us: _,
            max_us,
            quartiles_us,
            jitter_us,
            gateway_us,
            gateway_lost_per_million,
            lookup_us,
            usual_us,
        } = self;
        let means = quartiles_us.iter_mut().chain([
            jitter_us,
            gateway_us,
            lookup_us,
            usual_us,
            gateway_lost_per_million,
        ]);
        let losses = [confirmed, unconfirmed].into_iter().flat_map(|Ratio(lost, all)| [lost, all]);
        means.flat_map(|WeightedMean { sum, weight }| [sum, weight]).chain(losses).chain([max_us])
    }

    pub fn add(&mut self, quality: &LineQuality) {
        let ms = quality.ms.clamp(1, millis(UNMEASURED_MAX));
        if quality.sent > 0 {
            let lost = quality.lost.min(quality.sent);
            let lost_ms = u128::from(ms) * u128::from(lost) / u128::from(quality.sent);
            let loss =
                if quality.unconfirmed { &mut self.unconfirmed } else { &mut self.confirmed };
            *loss = Ratio(loss.0 + lost_ms as u64, loss.1 + ms);
        }
        if let Some(gateway) = quality.gateway {
            self.gateway_us.add(gateway.p50_us, ms);
            self.gateway_lost_per_million.add(gateway.lost_per_million, ms);
        }
        if let Some(us) = quality.lookup_us {
            self.lookup_us.add(us, ms);
        }
        let Some(latency) = quality.latency else { return };
        if let Some(us) = quality.usual_us {
            self.usual_us.add(us, ms);
        }
        self.min_us = self.min_us.into_iter().chain([latency.min_us]).min();
        self.max_us = self.max_us.max(latency.max_us);
        let quartiles = [latency.p25_us, latency.p50_us, latency.p75_us];
        for (mean, us) in self.quartiles_us.iter_mut().zip(quartiles) {
            mean.add(us, ms);
        }
        if let Some(us) = latency.jitter_us {
            self.jitter_us.add(us, ms);
        }
    }

    pub fn merge(&mut self, other: &QualitySummary) {
        self.confirmed = [self.confirmed, other.confirmed].into_iter().sum();
        self.unconfirmed = [self.unconfirmed, other.unconfirmed].into_iter().sum();
        self.min_us = self.min_us.into_iter().chain(other.min_us).min();
        self.max_us = self.max_us.max(other.max_us);
        for (mean, other) in self.quartiles_us.iter_mut().zip(other.quartiles_us) {
            mean.merge(other);
        }
        self.jitter_us.merge(other.jitter_us);
        self.gateway_us.merge(other.gateway_us);
        self.gateway_lost_per_million.merge(other.gateway_lost_per_million);
        self.lookup_us.merge(other.lookup_us);
        self.usual_us.merge(other.usual_us);
    }

    /// Returns the quality of the path to the site's router, if that answers pings.
    pub fn gateway(&self) -> Option<GatewayQuality> {
        Some(GatewayQuality {
            p50_us: self.gateway_us.value()?,
            lost_per_million: self.gateway_lost_per_million.value()?,
        })
    }

    /// Returns the latency that the agent has learned to expect.
    pub fn usual_us(&self) -> Option<u64> {
        self.usual_us.value()
    }

    /// Returns the typical time of a name lookup, if the agent has made any.
    pub fn lookup_us(&self) -> Option<u64> {
        self.lookup_us.value()
    }

    /// Returns the packet loss, which is empty if nothing was measured. Unconfirmed measurements
    /// count only if there are no others.
    pub fn loss(&self) -> Ratio {
        if self.is_unconfirmed() { self.unconfirmed } else { self.confirmed }
    }

    /// Replaces the packet loss with one that has been proven.
    pub fn with_loss(self, loss: Ratio) -> QualitySummary {
        QualitySummary { confirmed: loss, ..self }
    }

    /// Replaces the round-trip times, including that to the router, with those of `other`.
    pub(super) fn with_latency_of(self, other: &QualitySummary) -> QualitySummary {
        let QualitySummary { min_us, max_us, quartiles_us, jitter_us, gateway_us, .. } = *other;
        QualitySummary { min_us, max_us, quartiles_us, jitter_us, gateway_us, ..self }
    }

    /// Returns whether there is a figure for the loss, but only one point on the path supports it.
    pub fn is_unconfirmed(&self) -> bool {
        self.confirmed.1 == 0 && self.unconfirmed.1 > 0
    }

    /// Returns the extremes of the round-trip time, and the means of its other statistics.
    pub fn latency(&self) -> Option<LineLatency> {
        let [p25_us, p50_us, p75_us] = self.quartiles_us.map(WeightedMean::value);
        Some(LineLatency {
            min_us: self.min_us?,
            p25_us: p25_us?,
            p50_us: p50_us?,
            p75_us: p75_us?,
            max_us: self.max_us,
            jitter_us: self.jitter_us.value(),
        })
    }
}
