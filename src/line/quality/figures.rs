//! Derives a period's figures about loss from the samples.

use super::count::Count;
use super::heavy_loss::RECOVERY;
use super::hosts::Hosts;
use super::mild_loss;
use super::samples::{GATEWAY, Sample, Source, count_loss, median_us, of_point, sent_from};
use super::sighting::{RouterShare, locate};
use super::symptoms::SymptomWatch;
use super::window::{GAP_MAX, Window, measure_loss};
use crate::model::Mono;
use crate::model::line::{GatewayQuality, LineQuality, LossPlace};

/// Returns the window in which the loss is measured. It ends before a miss that may yet turn out to be
/// loss, or no period would count that.
pub(super) fn window(watch: &SymptomWatch, now: Mono) -> Window {
    let samples = watch.settled(now);
    let of_probes = watch.heavy_loss().and_then(|_| Window::of_lost_probes(&samples));
    let mut window = of_probes.unwrap_or_else(|| Window::new(&samples));
    let pending = sent_from(&samples, now.before(GAP_MAX)).iter().find(|miss| {
        let is_counted =
            miss.is_of_host() && miss.source != Source::SpareProbe && !window.outliers[miss.point];
        is_counted
            && miss.is_lost()
            && sent_from(&window.hosts, miss.sent).iter().all(|later| later.point != miss.point)
    });
    if let Some(miss) = pending {
        window.hosts.retain(|sample| sample.sent < miss.sent);
    }
    window
}

/// Returns the figures about loss for the samples `from` that time on.
pub(super) fn loss(
    window: &Window,
    watch: &SymptomWatch,
    hosts: &Hosts,
    from: Mono,
    now: Mono,
) -> LineQuality {
    let recent = sent_from(&window.hosts, now.before(RECOVERY));
    let points: Vec<usize> = recent.iter().map(|sample| sample.point).collect();
    let has_two_networks = locate(hosts, &points, RouterShare::Unknown, RouterShare::Unknown)
        .is_some_and(|origin| origin.place == LossPlace::Line);
    let is_proven = watch.has_sampled_symptom();
    let is_shared = is_proven || mild_loss::is_shared(window, hosts);

    let mut count = measure_loss(sent_from(&window.hosts, from));
    if !is_shared && has_two_networks {
        count.lost = 0;
    } else if !is_shared {
        count = measure_loss(&window.without_gaps(from).hosts);
    }
    let router = count_loss(sent_from(&window.router, now.before(RECOVERY)));
    let is_router_clean =
        RouterShare::of_loss(router, count_loss(recent).rate(), 1) == RouterShare::Clean;
    let is_confirmed = has_two_networks
        || (router.sent > 0
            && !recent.is_empty()
            && !is_router_clean
            && (is_shared || count.lost == 0));
    if count.sent == 0 && !is_proven {
        // Between rare probes of hosts that ignore pings, the router shows that the line is watched.
        let replies = sent_from(&window.router, from).iter().filter(|sample| !sample.is_missed());
        count = Count { sent: replies.count() as u64, lost: 0 };
    }

    let heavy = watch.heavy_loss();
    LineQuality {
        sent: count.sent,
        lost: count.lost,
        unconfirmed: !is_proven && !is_confirmed,
        degraded_per_mille: heavy.map(|it| it.sighting.amount / 1000).filter(|amount| *amount > 0),
        place: heavy.map_or_default(|it| it.condition.place),
        recovering: watch.is_recovering(now),
        limits_pings: watch.budget.is_limited == Some(true) && watch.budget.regular_rate > 0.99,
        ..LineQuality::default()
    }
}

/// Returns the quality of the way to the gateway, unless that is down or ignores pings to its address.
pub(super) fn gateway(samples: &[Sample]) -> Option<GatewayQuality> {
    let mut pings = of_point(samples, GATEWAY);
    pings.retain(Sample::is_echo);
    Some(GatewayQuality {
        p50_us: median_us(&pings)?,
        lost_per_million: count_loss(&pings).per_million(),
    })
}
