//! Finds *gaps*: three seconds or more in which every reply is lost or late.

use std::time::Duration;

use super::samples::{Sample, runs};
use crate::model::Mono;

/// The time from the first to the last of three samples, with a little tolerance.
pub(super) const SPAN_MIN: Duration = Duration::from_millis(1900);
/// The same for two samples.
const END_SPAN_MIN: Duration = Duration::from_millis(900);
/// The number of samples on each side of a gap that show how much scattered loss there is.
const NEIGHBOURS: usize = 60;
/// A run of misses is no gap if scattered loss starts one at a sample with this probability, which
/// is about once an hour.
const CHANCE_MAX: f64 = 0.0003;
/// A gap that follows another this closely is part of it.
const SAME_GAP_WITHIN: Duration = Duration::from_secs(5);

/// The send times of the first and the last sample of a gap.
#[derive(Debug, Clone, Copy)]
pub(super) struct Gap {
    pub first: Mono,
    pub last: Mono,
}

impl Gap {
    /// Returns whether the time `at` is in the gap, or within `margin` of it.
    pub fn is_near(self, at: Mono, margin: Duration) -> bool {
        (self.first.before(margin)..=self.last.after(margin)).contains(&at)
    }
}

/// Returns the gaps in the hosts' `samples`, oldest first.
pub(super) fn find_gaps(samples: &[Sample]) -> Vec<Gap> {
    find_silences(samples, SPAN_MIN)
}

/// Like [`find_gaps`], but two misses are enough.
pub(super) fn find_short_gaps(samples: &[Sample]) -> Vec<Gap> {
    find_silences(samples, END_SPAN_MIN)
}

/// Returns the runs of misses that span at least `span_min`, unless scattered loss explains them.
fn find_silences(samples: &[Sample], span_min: Duration) -> Vec<Gap> {
    let mut gaps = Vec::new();
    let mut start: usize = 0;
    for run in runs(samples) {
        let end = start + run.len();
        if run[0].is_missed() && span(run) >= span_min {
            let around = start.saturating_sub(NEIGHBOURS)..samples.len().min(end + NEIGHBOURS);
            if scattered_rate(&samples[around], span_min).powi(run.len() as i32) < CHANCE_MAX {
                gaps.push(Gap { first: run[0].sent, last: samples[end - 1].sent });
            }
        }
        start = end;
    }
    gaps.dedup_by(|next, previous| {
        let is_same = next.first.since(previous.last) <= SAME_GAP_WITHIN;
        if is_same {
            previous.last = next.last;
        }
        is_same
    });
    gaps
}

fn span(run: &[Sample]) -> Duration {
    run[run.len() - 1].sent.since(run[0].sent)
}

/// Returns how often a prompt reply is followed by a run of misses that spans less than `span_min`.
pub(super) fn scattered_rate(samples: &[Sample], span_min: Duration) -> f64 {
    let short_runs = runs(samples).filter(|run| run[0].is_missed() && span(run) < span_min).count();
    let replies = samples.iter().filter(|sample| !sample.is_missed()).count();
    short_runs as f64 / replies.max(1) as f64
}
