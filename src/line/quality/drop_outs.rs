//! Detects *drop-outs*, which are repeated [gaps](super::gaps).

use std::time::Duration;

use super::gaps::{Gap, SPAN_MIN, find_short_gaps, scattered_rate};
use super::hosts::Hosts;
use super::samples::{Sample, sent_from};
use super::sighting::{Origin, RouterShare, Sighting, locate, spares_a_host};
use super::window::Window;
use crate::model::Mono;

/// This many gaps within [`GAPS_WITHIN`] make the symptom.
const GAPS_MIN: usize = 3;
pub(super) const GAPS_WITHIN: Duration = Duration::from_mins(15);
/// A first gap that comes this long before the second counts, but doesn't date the symptom.
const ISOLATED_AFTER: Duration = Duration::from_mins(5);
/// Gaps amid this much scattered loss wait for [`LOSS_PROVED_WITHIN`], because loss describes them better.
const LOSSY_RATE: f64 = 0.05;
const LOSS_PROVED_WITHIN: Duration = Duration::from_mins(5);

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
