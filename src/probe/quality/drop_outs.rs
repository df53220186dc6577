//! Finds repeated *gaps*: three seconds or more in which every reply is lost or late.

use std::time::Duration;

use super::hosts::Hosts;
use super::samples::{Sample, runs, sent_from};
use super::sighting::{Origin, RouterShare, Sighting, locate, spares_a_host};
use super::window::Window;
use crate::model::Mono;

/// This many gaps within [`GAPS_WITHIN`] make the symptom.
const GAPS_MIN: usize = 3;
pub(super) const GAPS_WITHIN: Duration = Duration::from_secs(900);
/// A first gap that comes this long before the second counts, but doesn't date the symptom.
const ISOLATED_AFTER: Duration = Duration::from_secs(300);
/// The time from the first to the last of three samples, with a little tolerance.
const SPAN_MIN: Duration = Duration::from_millis(1900);
/// The same for two samples.
const END_SPAN_MIN: Duration = Duration::from_millis(900);
/// The number of samples on each side of a gap that show how much scattered loss there is.
const NEIGHBOURS: usize = 60;
/// A run of misses is no gap if scattered loss starts one at a sample with this probability, which
/// is about once an hour.
const CHANCE_MAX: f64 = 0.0003;
/// Gaps amid this much scattered loss wait for [`LOSS_PROVED_WITHIN`], because loss describes them better.
const LOSSY_RATE: f64 = 0.05;
const LOSS_PROVED_WITHIN: Duration = Duration::from_secs(300);
/// A gap that follows another this closely is part of it.
const SAME_GAP_WITHIN: Duration = Duration::from_secs(5);

/// The send times of the first and the last sample of a gap.
#[derive(Debug, Clone, Copy)]
pub(super) struct Gap {
    first: Mono,
    pub last: Mono,
}

impl Gap {
    /// Returns whether the time `at` is in the gap, or within `margin` of it.
    pub fn is_near(self, at: Mono, margin: Duration) -> bool {
        (self.first.before(margin)..=self.last.after(margin)).contains(&at)
    }
}

/// Returns the drop-outs that the `gaps` prove `from` that time on, if any.
pub(super) fn detect(
    window: &Window,
    gaps: &[Gap],
    hosts: &Hosts,
    from: Mono,
) -> Option<(Sighting, Origin)> {
    let seen_at = gaps.last()?.last;
    let from = from.max(seen_at.before(GAPS_WITHIN));
    let gaps = &gaps[gaps.partition_point(|gap| gap.first < from)..];
    if gaps.len() < GAPS_MIN {
        return None;
    }
    let is_first_isolated = gaps[1].first.since(gaps[0].first) >= ISOLATED_AFTER;
    let since = gaps[usize::from(is_first_isolated)].first;

    let samples = sent_from(&window.hosts, since);
    let rate = scattered_rate(samples, SPAN_MIN);
    let may_be_loss = rate >= LOSSY_RATE && samples.last()?.sent.since(since) < LOSS_PROVED_WITHIN;
    if may_be_loss || spares_a_host(samples, rate) {
        return None;
    }

    let affected: Vec<usize> = within(&window.hosts, gaps).map(|sample| sample.point).collect();
    let gateway = share_of(&window.gateway, gaps);
    let origin = locate(hosts, &affected, gateway, share_of(&window.router, gaps))?;
    Some((Sighting { since, seen_at, amount: gaps.len() as u64 }, origin))
}

/// Adds to `sighting` the gaps that came after it. The relaxed sampling often sees only the end of a
/// gap, so two misses are enough.
pub(super) fn follow(window: &Window, sighting: &mut Sighting) {
    for gap in find_short_gaps(&window.hosts) {
        if gap.first > sighting.seen_at {
            sighting.amount = sighting.amount.saturating_add(1);
        }
        sighting.seen_at = sighting.seen_at.max(gap.last);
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
fn scattered_rate(samples: &[Sample], span_min: Duration) -> f64 {
    let short_runs = runs(samples).filter(|run| run[0].is_missed() && span(run) < span_min).count();
    let replies = samples.iter().filter(|sample| !sample.is_missed()).count();
    short_runs as f64 / replies.max(1) as f64
}

/// Returns those of the `samples` that were sent during one of the `gaps`.
fn within<'s>(samples: &'s [Sample], gaps: &[Gap]) -> impl Iterator<Item = &'s Sample> {
    samples.iter().filter(|sample| gaps.iter().any(|gap| gap.is_near(sample.sent, Duration::ZERO)))
}

/// Judges a router by its `samples` during the `gaps`.
fn share_of(samples: &[Sample], gaps: &[Gap]) -> RouterShare {
    let sent = within(samples, gaps).count();
    let missed = within(samples, gaps).filter(|sample| sample.is_missed()).count();
    if 2 * missed > sent {
        RouterShare::Shares
    } else if missed == 0 && sent >= GAPS_MIN {
        RouterShare::Clean
    } else {
        RouterShare::Unknown
    }
}
