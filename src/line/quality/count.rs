//! Counts lost packets, and tells a difference in loss from chance.

use std::ops::Add;

use crate::model::symptom::PER_MILLION;

/// By how many standard deviations one loss must exceed another to be significantly higher.
const WORSE_Z_MIN: f64 = 3.5;
/// The fewest losses for which the normal approximation of that comparison is good enough.
const WORSE_LOST_MIN: u64 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Count {
    pub sent: u64,
    pub lost: u64,
}

impl Add for Count {
    type Output = Count;

    fn add(self, other: Count) -> Count {
        Count { sent: self.sent + other.sent, lost: self.lost + other.lost }
    }
}

impl Count {
    pub fn record(&mut self, is_lost: bool) {
        self.sent += 1;
        self.lost += u64::from(is_lost);
    }

    pub fn rate(self) -> f64 {
        self.lost as f64 / self.sent.max(1) as f64
    }

    pub fn per_million(self) -> u64 {
        PER_MILLION * self.lost / self.sent.max(1)
    }

    /// Returns the log-likelihood ratio of the observed loss against the lower loss `rate`, or 0 if
    /// the observed loss is not higher. By chance, it exceeds `x` with a probability below `e^-x`.
    pub fn evidence_above(self, rate: f64) -> f64 {
        let observed = self.rate();
        if observed <= rate {
            return 0.0;
        }
        let mut evidence = self.lost as f64 * ln(observed / rate);
        if self.lost < self.sent {
            evidence += (self.sent - self.lost) as f64 * ln((1.0 - observed) / (1.0 - rate));
        }
        evidence
    }
}

/// Returns the natural logarithm of a positive number. [`f64::ln`] would add 5 KiB of tables to the
/// static agent.
fn ln(x: f64) -> f64 {
    // Each square root halves the logarithm. Close to 1, it is about 2 (x - 1) / (x + 1).
    const HALVINGS: u32 = 20;
    let root = (0..HALVINGS).fold(x, |root, _| root.sqrt());
    f64::from(1_u32 << HALVINGS) * (2.0 - 4.0 / (root + 1.0))
}

/// Returns whether the first of two points loses significantly more than the second.
///
/// They are compared minute by minute (the Mantel-Haenszel test). Their totals are not comparable,
/// because some points get extra pings just when the line is losing packets.
pub(super) fn loses_more(minutes: &mut dyn Iterator<Item = [Count; 2]>) -> bool {
    let mut lost = 0;
    let mut expected = 0.0;
    let mut variance = 0.0;
    for [first, second] in minutes.filter(|counts| counts.iter().all(|count| count.sent > 0)) {
        let both = first + second;
        let share = first.sent as f64 / both.sent as f64;
        lost += first.lost;
        expected += share * both.lost as f64;
        variance += share * (1.0 - share) * (both.lost * (both.sent - both.lost)) as f64
            / (both.sent - 1) as f64;
    }
    lost >= WORSE_LOST_MIN && lost as f64 - expected > WORSE_Z_MIN * variance.sqrt()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_logarithm_agrees_with_that_of_std() {
        for x in [1e-9_f64, 0.001, 0.5, 0.999, 1.0, 1.001, 2.0, 10.0, 1e3, 1e9] {
            assert!((ln(x) - x.ln()).abs() < 1e-8, "{x}: {}", ln(x));
        }
    }
}
