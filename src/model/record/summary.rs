//! The statistics that a summary record stores in place of a target's individual results: their
//! count, time range and latency distribution.

use super::{SUMMARY_RESULTS_MAX, SUMMARY_SPAN_MAX, SUMMARY_TARGETS_MAX, US_MAX};
use crate::base::json::object_fields;
use crate::model::{Name, Wall};

/// Statistics of one or more successful probes of a target. Latencies are in microseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetSummary {
    pub target: Name,
    pub count: u64,
    /// When the first of the summarised probes started.
    pub from: Wall,
    /// When the last of the summarised probes started.
    pub to: Wall,
    pub min_us: u64,
    pub mean_us: u64,
    pub max_us: u64,
    /// The 95th percentile of the latencies.
    pub p95_us: u64,
}

/// The latencies that reconstructed results take in turn, as a percentage of the way from the median to
/// the 95th percentile or, if negative, to the minimum.
///
/// They follow a log-normal distribution. A tenth has the 95th percentile, so that the percentile of many
/// summaries lies amid theirs. High and low values alternate, so that they invent no slow period.
const SPREAD: [i64; 20] =
    [100, 0, 0, -12, 20, -43, 36, -59, 61, -84, 100, -69, 46, -50, 27, -35, 14, -27, 8, -20];

/// Returns the entry of [`SPREAD`] for a result between the first and the last of `count`. A part of one
/// round would be lopsided, so in a short series they all have the median.
fn spread_at(index: u64, count: u64) -> i64 {
    if count < SPREAD.len() as u64 + 2 { 0 } else { SPREAD[index as usize % SPREAD.len()] }
}

impl TargetSummary {
    /// Computes the statistics of `(start time, latency in microseconds)` pairs, which must be
    /// ordered oldest first. Panics if `results` is empty.
    pub fn from_results(target: Name, results: &[(Wall, u64)]) -> TargetSummary {
        let mut latencies: Vec<u64> = results.iter().map(|result| result.1).collect();
        latencies.sort_unstable();
        let count = latencies.len();
        let sum: u128 = latencies.iter().map(|us| u128::from(*us)).sum();
        TargetSummary {
            target,
            count: count as u64,
            from: results[0].0,
            to: results[count - 1].0,
            min_us: latencies[0],
            mean_us: u64::try_from(sum / count as u128).unwrap_or(u64::MAX),
            max_us: latencies[count - 1],
            p95_us: latencies[(count * 95).div_ceil(100) - 1],
        }
    }

    /// Reconstructs a series of results with approximately these statistics.
    ///
    /// The results are evenly spaced in time. The first has the minimum latency, the last has the
    /// maximum, and the rest are spread around a median that is chosen to preserve the mean.
    pub fn results(&self) -> ReconstructedResults {
        let TargetSummary { count, from, to, min_us, max_us, p95_us, .. } = *self;
        ReconstructedResults {
            next: 0,
            count,
            from,
            span_ms: to.0 - from.0,
            min_us,
            typical_us: self.estimate_median(),
            p95_us,
            max_us,
        }
    }

    /// Returns the median with which the reconstructed results have the summary's mean.
    fn estimate_median(&self) -> u64 {
        let inner_count = self.count.saturating_sub(2);
        let mut above = 0;
        let mut below = 0;
        for percent in (1..=inner_count).map(|index| spread_at(index, self.count)) {
            let side = if percent > 0 { &mut above } else { &mut below };
            *side += u128::from(percent.unsigned_abs());
        }
        let [min, mean, p95, max] =
            [self.min_us, self.mean_us, self.p95_us, self.max_us].map(u128::from);
        let fixed = 100 * (min + max) + above * p95 + below * min;
        let rest = (100 * mean * u128::from(self.count)).saturating_sub(fixed);
        let weight = 100 * u128::from(inner_count) - above - below;
        (rest / weight.max(1)).min(p95).max(min) as u64
    }

    /// Checks that the statistics are consistent with each other.
    fn validate(&self) -> Result<(), String> {
        if self.count == 0 {
            return Err("count is 0".to_string());
        }
        if self.to < self.from || self.to.since(self.from) > SUMMARY_SPAN_MAX {
            return Err("\"to\" is before \"from\", or more than half an hour after it".to_string());
        }
        let range = self.min_us..=self.max_us;
        if !range.contains(&self.mean_us) || !range.contains(&self.p95_us) {
            return Err("mean_us and p95_us must be between min_us and max_us".to_string());
        }
        Ok(())
    }
}

object_fields!(TargetSummary: target, count, from, to, min_us, mean_us, max_us <= US_MAX, p95_us);

/// Checks the per-target statistics of a summary record.
pub(super) fn validate(rows: &[TargetSummary]) -> Result<(), String> {
    rows.iter().try_for_each(TargetSummary::validate)?;
    let results = rows.iter().fold(0u64, |sum, row| sum.saturating_add(row.count));
    if rows.len() > SUMMARY_TARGETS_MAX || results > SUMMARY_RESULTS_MAX {
        return Err(format!(
            "the summary has more than {SUMMARY_TARGETS_MAX} rows or a total count above {SUMMARY_RESULTS_MAX}"
        ));
    }
    Ok(())
}

/// An iterator over the `(start time, latency)` pairs reconstructed from a summary, oldest first.
#[derive(Debug, Clone)]
pub struct ReconstructedResults {
    next: u64,
    count: u64,
    from: Wall,
    span_ms: u64,
    min_us: u64,
    typical_us: u64,
    p95_us: u64,
    max_us: u64,
}

impl Iterator for ReconstructedResults {
    type Item = (Wall, u64);

    fn next(&mut self) -> Option<(Wall, u64)> {
        let index = self.next;
        if index == self.count {
            return None;
        }
        self.next += 1;
        let us = if index == self.count - 1 {
            self.max_us
        } else if index == 0 {
            self.min_us
        } else {
            let percent = spread_at(index, self.count);
            let end_us = if percent > 0 { self.p95_us } else { self.min_us };
            let step_us =
                self.typical_us.abs_diff(end_us).saturating_mul(percent.unsigned_abs()) / 100;
            if percent > 0 { self.typical_us + step_us } else { self.typical_us - step_us }
        };
        let offset_ms = self.span_ms * index / (self.count - 1).max(1);
        Some((Wall(self.from.0 + offset_ms), us))
    }
}

impl ReconstructedResults {
    /// Shifts the series so that it starts at `from`, for example to correct clock skew.
    pub fn starting_at(self, from: Wall) -> ReconstructedResults {
        // Clamp the start so that adding offsets cannot overflow.
        let from = from.min(Wall::LAST);
        ReconstructedResults { from, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::clock::simulated::SeededRng;

    fn web() -> Name {
        "web".parse().unwrap()
    }

    #[test]
    fn sums_are_calculated_from_the_results() {
        let results: Vec<(Wall, u64)> = (1..=100).map(|n| (Wall(n * 1000), 101 - n)).collect();
        let sums = TargetSummary::from_results(web(), &results);
        assert_eq!((sums.count, sums.from, sums.to), (100, Wall(1000), Wall(100_000)));
        let latencies = (sums.min_us, sums.mean_us, sums.p95_us, sums.max_us);
        assert_eq!(latencies, (1, 50, 95, 100));
        let one = TargetSummary::from_results(web(), &[(Wall(7), 5)]);
        assert_eq!((one.count, one.from, one.to), (1, Wall(7), Wall(7)));
        assert_eq!((one.min_us, one.mean_us, one.p95_us, one.max_us), (5, 5, 5, 5));
    }

    #[test]
    fn results_rebuilt_from_sums_have_about_the_same_sums() {
        for count in [1, 2, 3, 19, 20, 21, 22, 100, 2500] {
            let results: Vec<(Wall, u64)> =
                (0..count).map(|n| (Wall(5_000 + n * 1000), 1_000 + n * 7919 % 1000)).collect();
            let sums = TargetSummary::from_results(web(), &results);
            let made: Vec<(Wall, u64)> = sums.results().collect();
            let again = TargetSummary::from_results(web(), &made);
            let ends = (again.count, again.from, again.to);
            assert_eq!(ends, (count, sums.from, sums.to));
            let times = made.iter().zip(&results).all(|(a, b)| a.0 == b.0);
            assert!(times, "{count}");
            assert_eq!(again.max_us, sums.max_us, "{count}");
            assert!(again.mean_us.abs_diff(sums.mean_us) < 60, "{count}");
        }
    }

    #[test]
    fn the_percentiles_of_a_day_survive_its_summaries() {
        // The results in half an hour, the width of their distribution, and the evening's slowdown.
        for (count, sigma, evening) in
            [(180, 0.5, 1.0), (180, 0.1, 1.0), (180, 0.5, 2.0), (1800, 0.6, 1.0), (60, 0.3, 1.0)]
        {
            let mut dice = SeededRng::new(1);
            let mut measured = Vec::new();
            let mut rebuilt = Vec::new();
            for half_hour in 0..48 {
                let median_us = if half_hour < 36 { 80_000.0 } else { 80_000.0 * evening };
                let mut results = Vec::new();
                for at in 0..count {
                    let normal =
                        (0..12).map(|_| dice.below(1_000) as f64 / 1_000.0).sum::<f64>() - 6.0;
                    results.push((Wall(at), (median_us * (sigma * normal).exp()) as u64));
                }
                rebuilt.extend(TargetSummary::from_results(web(), &results).results());
                measured.extend(results);
            }
            measured.sort_by_key(|(_, us)| *us);
            rebuilt.sort_by_key(|(_, us)| *us);
            for percent in [50, 95] {
                let [exact, found] =
                    [&measured, &rebuilt].map(|all| all[all.len() * percent / 100].1);
                assert!(
                    exact.abs_diff(found) * 20 <= exact,
                    "{count} {sigma}: {found} for {exact}"
                );
            }
        }
    }
}
