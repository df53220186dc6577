//! Finds packet loss from about 3 %, which breaks up calls long before it reaches its threshold.
//!
//! A cumulative sum rises with each loss and falls with each reply. A burst counts as one loss, so that
//! a single short cut proves nothing. The sum drifts up above a loss of 1.8 %.

use std::time::Duration;

use super::hosts::Hosts;
use super::samples::{Sample, count_loss, is_loss, last_loss, runs, sent_from};
use super::sighting::{Origin, RouterShare, Sighting, locate, spares_a_host};
use super::window::{Window, measure_loss};
use crate::model::Mono;
use crate::model::line::LossPlace;

/// What a loss or a burst adds to the sum. Each reply takes away one.
const LOSS_WEIGHT: usize = 54;
/// The sum at which loss is suspected. It takes at least eleven losses.
const SUM_MIN: usize = 11 * LOSS_WEIGHT;
/// The share of the packets that must have been lost, in at least the last [`MEASURED_FOR`].
const RATE_MIN: f64 = 0.025;
const MEASURED_FOR: Duration = Duration::from_mins(5);
/// How long the loss must last, which is longer than a speed test.
const LENGTH_MIN: Duration = Duration::from_mins(2);
/// A loss from this rate is first left to the detector of heavy loss, for [`MEASURED_FOR`].
const HEAVY_RATE: f64 = 0.15;
/// How long the few pings of the ISP's router get to show a loss, before the path to the manager is blamed.
const ROUTER_LOSES_WITHIN: Duration = Duration::from_mins(10);
/// The fewest recent losses that prolong the symptom.
const FURTHER_LOST_MIN: u64 = 3;

/// Returns the loss that the samples `from` that time on prove, if any.
pub(super) fn detect(window: &Window, hosts: &Hosts, from: Mono) -> Option<(Sighting, Origin)> {
    let samples = sent_from(&window.hosts, from);
    let since = onset(samples)?;
    let seen_at = last_loss(samples)?;
    let count = measure_loss(sent_from(samples, since));
    let measured = count_loss(sent_from(samples, since.min(seen_at.before(MEASURED_FOR))));
    let length_min = if count.rate() >= HEAVY_RATE { MEASURED_FOR } else { LENGTH_MIN };
    if measured.rate() < RATE_MIN || seen_at.since(since) < length_min {
        return None;
    }
    let origin = origin(window, hosts, since)?;
    let awaits_router = origin.place == LossPlace::ManagerPath
        && !origin.is_beyond_provider
        && !window.router.is_empty();
    if awaits_router && seen_at.since(since) < ROUTER_LOSES_WITHIN {
        return None;
    }
    Some((Sighting { since, seen_at, amount: count.per_million() }, origin))
}

/// Returns the loss that remains of heavy loss which was last seen at `since`, if that is enough to
/// prolong the symptom.
pub(super) fn remainder(window: &Window, since: Mono) -> Option<Sighting> {
    let samples = sent_from(&window.hosts, Mono(since.0 + 1));
    let seen_at = last_loss(samples).filter(|_| prolongs(samples))?;
    Some(Sighting { since, seen_at, amount: measure_loss(samples).per_million() })
}

fn prolongs(samples: &[Sample]) -> bool {
    let count = count_loss(samples);
    count.lost >= FURTHER_LOST_MIN && count.rate() >= RATE_MIN
}

/// Extends `sighting` to the latest loss, unless the losses before that one were few.
pub(super) fn follow(window: &Window, sighting: &mut Sighting) {
    let Some(lost_at) = last_loss(&window.hosts).filter(|at| *at > sighting.seen_at) else {
        return;
    };
    let until_loss = &window.hosts[..window.hosts.partition_point(|it| it.sent <= lost_at)];
    if prolongs(sent_from(until_loss, lost_at.before(MEASURED_FOR))) {
        let first_new = until_loss.partition_point(|sample| sample.sent <= sighting.seen_at);
        sighting.extend_mean(lost_at, measure_loss(&until_loss[first_new..]).per_million());
    }
}

/// Returns whether the window has several losses, which can't be those of a single target.
pub(super) fn is_shared(window: &Window, hosts: &Hosts) -> bool {
    runs(&window.hosts).filter(|run| is_loss(run)).count() > 1
        && origin(window, hosts, Mono(0)).is_some()
}

/// Returns when the cumulative sum last left zero, if it has reached its limit.
fn onset(samples: &[Sample]) -> Option<Mono> {
    let mut sum = 0;
    let mut since = None;
    for run in runs(samples) {
        if is_loss(run) {
            if sum == 0 {
                since = Some(run[0].sent);
            }
            sum += LOSS_WEIGHT;
        } else {
            sum = sum.saturating_sub(run.len());
        }
    }
    if sum >= SUM_MIN { since } else { None }
}

/// Places the loss `since` that time. Returns `None` if a host is spared, or nothing confirms it.
fn origin(window: &Window, hosts: &Hosts, since: Mono) -> Option<Origin> {
    let samples = sent_from(&window.hosts, since);
    let rate = count_loss(samples).rate();
    if spares_a_host(samples, rate) {
        return None;
    }
    let affected: Vec<usize> =
        samples.iter().filter(|it| it.is_lost()).map(|it| it.point).collect();
    // The ISP's router gets few pings. If the loss counts anyway, a single one may decide its place.
    let router_lost_min = if hosts.are_all_managers() { 1 } else { 2 };
    let gateway = RouterShare::of_loss(count_loss(sent_from(&window.gateway, since)), rate, 2);
    let router =
        RouterShare::of_loss(count_loss(sent_from(&window.router, since)), rate, router_lost_min);
    locate(hosts, &affected, gateway, router)
}
